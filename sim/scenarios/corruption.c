/* SPDX-License-Identifier: Apache-2.0
 *
 * Injects disk corruption and simulates the operator's response.
 *
 * There are three kinds:
 * - A bit flips while the member is down. If the member starts, its state must be correct.
 *   Otherwise it must fail, at startup or later, with an error that names the file. The operator
 *   then restores the clean disk (if the member has not run since), resyncs the database from a
 *   peer (slot_resync) or replaces the member.
 * - Both meta pages are zeroed, so the database cannot be opened.
 * - Leaf pages of a serving member are corrupted, as by lost, torn or misdirected writes. The
 *   member repairs them from its cache or from its peers. If a compaction has changed the peers'
 *   records, the operator restarts it for a full resync.
 *
 * Only detectable bits are flipped: the checksummed data of WAL records, `.snap` files, and
 * database pages, whose checksums are stored in their parents (bolt.h I6). WAL record lengths have
 * no checksum.
 */
#include <inttypes.h>

#include "bolt/bolt.h"
#include "bolt/meta.h"
#include "bolt/page.h"
#include "bolt/whole_file.h"
#include "core/components.h"
#include "driver/driver.h"
#include "core/internal.h"
#include "sim/world/disk.h"
#include "sim/run.h"
#include "wal/record.h"

enum {
    FILE_BYTES_MAX = 1 << 28,
    FILES_MAX = 64,
    TRIES = 200,
    DOWN_MAX_MS = 3000,
    LEAVES_MAX = 12,
    REPAIR_MAX_MS = 25000, /* repair deadline while the peers are healthy */
    RESTART_MS = 12000,    /* two rounds of requests to the peers */
    META_PAGES = 2,
};

#define SNAP_DIR "d/member/snap"
#define WAL_DIR "d/member/wal"

/* ---- bit flips ---- */

struct names {
    char of[FILES_MAX][RUN_FILE_NAME_BYTES];
    size_t count;
};

static int on_name(void *arg, const char *name)
{
    struct names *n = arg;
    if (n->count < FILES_MAX && strlen(name) < RUN_FILE_NAME_BYTES) {
        (void)snprintf(n->of[n->count++], RUN_FILE_NAME_BYTES, "%s", name);
    }
    return 0;
}

static bool ends_with(const char *text, const char *end)
{
    size_t n = strlen(text), m = strlen(end);
    return n >= m && strcmp(text + n - m, end) == 0;
}

/* Reads a random file whose name ends with `end` into `out` and sets s->corrupt_file. Returns false
 * if there is none. */
static bool file_draw(struct run *r, struct run_slot *s, const char *dir, const char *end,
                      char path[64], struct buf *out)
{
    struct env_disk *disk = sim_disk_env(sim_host_disk(s->host));
    struct names n = {.count = 0};
    if (disk->ops->list(disk, dir, on_name, &n) != 0) {
        return false;
    }
    for (size_t i = 0; i < n.count;) {
        if (ends_with(n.of[i], end)) {
            i++;
        } else {
            memcpy(n.of[i], n.of[--n.count], RUN_FILE_NAME_BYTES);
        }
    }
    if (n.count == 0) {
        return false;
    }
    (void)snprintf(s->corrupt_file, sizeof(s->corrupt_file), "%s",
                   n.of[prng_below(&r->prng, n.count)]);
    (void)snprintf(path, 64, "%s/%s", dir, s->corrupt_file);
    return env_read_file(disk, path, FILE_BYTES_MAX, out) == 0 && out->len > 0;
}

static uint64_t bit_within(struct run *r, size_t from, size_t len)
{
    return (from + prng_below(&r->prng, len)) * 8 + prng_below(&r->prng, 8);
}

/* Returns a random bit in the data of a record, or 0 if there is none. Skips records with a sector
 * of zeros, which recovery would treat as a torn write. */
static uint64_t wal_bit(struct run *r, struct slice file)
{
    uint64_t bit = 0, seen = 0;
    for (size_t at = 0; at + WAL_FRAME_BYTES <= file.len;) {
        uint64_t len, pad;
        struct wal_record rec;
        wal_frame_decode(load_le64(file.data + at), &len, &pad);
        at += WAL_FRAME_BYTES;
        if (len == 0 || len + pad > file.len - at) {
            break;
        }
        struct slice framed = slice_make(file.data + at, (size_t)(len + pad));
        if (wal_record_parse(slice_make(framed.data, (size_t)len), &rec) == 0 && rec.data.len > 0 &&
            rec.type != WAL_RECORD_CRC && !wal_record_is_torn(framed, at) &&
            prng_below(&r->prng, ++seen) == 0) {
            bit = bit_within(r, (size_t)(rec.data.data - file.data), rec.data.len);
        }
        at += framed.len;
    }
    return bit;
}

static uint64_t db_bit(struct run *r, struct slice file)
{
    size_t pages = file.len / BOLT_PAGE_SIZE_DEFAULT;
    for (int i = 0; i < TRIES && pages > META_PAGES; i++) {
        size_t at = prng_below(&r->prng, run_chance(r, 30) ? META_PAGES : pages);
        size_t off = at * BOLT_PAGE_SIZE_DEFAULT;
        const uint8_t *p = file.data + off;
        if (at < META_PAGES) {
            return bit_within(r, off + PAGE_HEADER_BYTES, META_PAGE_BYTES - PAGE_HEADER_BYTES);
        }
        if (page_id(p) == at && (page_flags(p) == PAGE_LEAF || page_flags(p) == PAGE_BRANCH)) {
            return bit_within(r, off, BOLT_PAGE_SIZE_DEFAULT);
        }
    }
    return 0;
}

static void flip_random_bit(struct run *r, struct run_slot *s)
{
    struct buf file = BUF_INIT;
    char path[64];
    uint64_t bit = 0, kind = prng_below(&r->prng, 5);
    if (kind < 2 && file_draw(r, s, WAL_DIR, ".wal", path, &file)) {
        bit = wal_bit(r, buf_slice(&file));
    } else if (kind < 4 && file_draw(r, s, SNAP_DIR, "db", path, &file)) {
        bit = db_bit(r, buf_slice(&file));
    } else if (kind == 4 && file_draw(r, s, SNAP_DIR, ".snap", path, &file)) {
        bit = bit_within(r, 0, file.len);
    }
    buf_deinit(&file);
    if (bit == 0) {
        s->corrupt_file[0] = 0;
        return;
    }
    s->clean_disk = sim_disk_clone(sim_host_disk(s->host));
    r->had_db_corruption = r->had_db_corruption || ends_with(s->corrupt_file, "db");
    int err = sim_disk_flip_bit(sim_host_disk(s->host), path, bit);
    ensure(err == 0);
    trace(r, "%s: bit %" PRIu64 " of byte %" PRIu64 " of %s turns", s->name, bit % 8, bit / 8,
          path);
}

static void zero_meta_pages(struct run *r, struct run_slot *s)
{
    static const uint8_t zeros[META_PAGES * BOLT_PAGE_SIZE_DEFAULT];
    const struct slice part = {zeros, sizeof(zeros)};
    struct env_disk *disk = sim_disk_env(sim_host_disk(s->host));
    struct env_file *f;
    if (disk->ops->open(disk, SNAP_DIR "/db", ENV_OPEN_WRITE, 0, &f) != 0) {
        return;
    }
    int err = f->ops->write_at(f, &part, 1, 0);
    ensure(err == 0 && f->ops->sync(f) == 0);
    f->ops->close(f);
    (void)snprintf(s->corrupt_file, sizeof(s->corrupt_file), "db");
    trace(r, "%s: its disk loses the head of the database", s->name);
}

/* ---- corrupt leaf pages ---- */

static bool can_spare_member(struct run *r);

static bool is_leaf_of_records(const uint8_t *p, size_t at)
{
    return page_id(p) == at && page_flags(p) == PAGE_LEAF && page_count(p) > 0 &&
           page_leaf_flags(p, 0) == 0 && page_leaf_key(p, 0).len >= BACKEND_REV_BYTES;
}

/* Writes garbage whose CRC32C equals that of a single flipped bit, as happens for 1 in 500 bad
 * sectors of a 1 MB value. Adding the CRC's generator polynomial at any position leaves the
 * checksum unchanged. */
static void mimic_bit_flip(struct run *r, uint8_t *page)
{
    static const uint8_t polynomial[] = {0xf1, 0x76, 0xec, 0x05, 0x01};
    enum { SECTOR = 512 };
    uint8_t *sector = page + BOLT_PAGE_SIZE_DEFAULT - SECTOR;
    for (size_t at = 0; at + sizeof(polynomial) <= SECTOR; at += run_draw(r, 1, 8)) {
        for (size_t i = 0; i < sizeof(polynomial); i++) {
            sector[at + i] ^= polynomial[i];
        }
    }
    sector[prng_below(&r->prng, SECTOR)] ^= 1;
}

/* Zeroed, torn, garbage, or the contents of another page. */
static void corrupt_leaf(struct run *r, uint8_t *page, const uint8_t *other)
{
    size_t half = BOLT_PAGE_SIZE_DEFAULT / 2;
    switch (prng_below(&r->prng, 4)) {
    case 0: memset(page, 0, BOLT_PAGE_SIZE_DEFAULT); break;
    case 1: memmove(page + half, other + half, half); break;
    case 2: mimic_bit_flip(r, page); break;
    default: memmove(page + 8, other + 8, BOLT_PAGE_SIZE_DEFAULT - 8); break;
    }
}

static void corrupt_leaves(struct run *r, struct run_slot *s)
{
    struct env_disk *disk = sim_disk_env(sim_host_disk(s->host));
    struct buf file = BUF_INIT;
    struct env_file *f;
    unsigned lost = 0;
    if (env_read_file(disk, SNAP_DIR "/db", FILE_BYTES_MAX, &file) != 0 ||
        disk->ops->open(disk, SNAP_DIR "/db", ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f) != 0) {
        buf_deinit(&file);
        return;
    }
    size_t pages = file.len / BOLT_PAGE_SIZE_DEFAULT;
    for (int i = 0; i < TRIES && pages > META_PAGES && lost < LEAVES_MAX; i++) {
        size_t at = META_PAGES + prng_below(&r->prng, pages - META_PAGES);
        size_t other = META_PAGES + prng_below(&r->prng, pages - META_PAGES);
        uint8_t *p = file.data + at * BOLT_PAGE_SIZE_DEFAULT;
        if (is_leaf_of_records(p, at)) {
            corrupt_leaf(r, p, file.data + other * BOLT_PAGE_SIZE_DEFAULT);
            struct slice part = slice_make(p, BOLT_PAGE_SIZE_DEFAULT);
            lost += f->ops->write_at(f, &part, 1, at * BOLT_PAGE_SIZE_DEFAULT) == 0;
        }
    }
    f->ops->close(f);
    buf_deinit(&file);
    if (lost > 0) {
        (void)snprintf(s->corrupt_file, sizeof(s->corrupt_file), "db");
        r->had_db_corruption = true;
        s->corrupted_ms = env_mono_ms(sim_host_env(s->host));
        s->repair_deadline_ms = s->corrupted_ms + REPAIR_MAX_MS;
        trace(r, "%s: its disk loses %u leaves", s->name, lost);
    }
}

static bool is_file_clean(struct backend *b)
{
    struct backend_view *view = backend_view_acquire(b);
    int err = bolt_check(backend_view_tx(view), NULL, NULL);
    backend_view_release(view);
    return err == 0;
}

static void restart_for_resync(struct run *r, struct run_slot *s)
{
    trace(r, "%s is restarted to get a whole database", s->name);
    slot_crash(s, false, 1);
    s->is_unstartable = true;
}

/* After two scrub periods, at least one full scrub has covered the file. A throttled scrub may
 * never catch up with the clients, so after the faults have ended the operator checks the file. */
static void check_leaf_repair(struct run *r, struct run_slot *s)
{
    struct driver *d = s->member->parts->driver;
    struct backend *b = core_backend(driver_core(d));
    const struct bolt_corruption found = backend_corruption(b);
    uint64_t now_ms = env_mono_ms(sim_host_env(s->host));
    bool is_scrubbed = driver_stats(d)->scrubbed_ms > s->corrupted_ms + 2 * SLOT_SCRUB_MS;
    bool is_checked = !r->has_faults && !backend_is_busy(b) && !bolt_corruption_is_on_disk(found);
    if ((is_scrubbed && !bolt_corruption_is_on_disk(found)) || (is_checked && is_file_clean(b))) {
        trace(r, "%s has mended its database", s->name);
        s->corrupt_file[0] = 0;
        s->corrupted_ms = 0;
        return;
    }
    bool may_need_resync = found.missing > 0 && model_compact_rev(r->model) > 0;
    if (!can_spare_member(r)) {
        s->repair_deadline_ms = now_ms + REPAIR_MAX_MS;
    } else if (is_checked || (may_need_resync && now_ms > s->corrupted_ms + RESTART_MS)) {
        restart_for_resync(r, s);
    } else if (now_ms >
               s->repair_deadline_ms + (found.missing + found.repairable > 0 ? 0 : REPAIR_MAX_MS)) {
        /* The extra time is for a scrub that disk stalls have slowed down. */
        run_fail(r, "page repair timed out: %s has %u unrepaired leaves, %u to rewrite", s->name,
                 (unsigned)found.missing, (unsigned)found.repairable);
    }
}

/* ---- injection ---- */

static struct run_slot *corrupt_slot(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used && r->slots[i].corrupt_file[0] != 0) {
            return &r->slots[i];
        }
    }
    return NULL;
}

bool corruption_exists(struct run *r)
{
    return corrupt_slot(r) != NULL;
}

bool corruption_is_repaired(struct run *r)
{
    const struct run_slot *s = corrupt_slot(r);
    return s == NULL || strcmp(s->corrupt_file, "db") != 0;
}

/* The other members must be able to continue and to replace this one. */
static bool can_spare_member(struct run *r)
{
    unsigned voters = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (s->is_used && !slot_is_ready(s)) {
            return false;
        }
        voters += s->is_used && !core_is_learner(slot_core(s));
    }
    return voters >= 3 && r->requests_in_flight == 0;
}

/* Pauses the member with the corrupt leaves, some of its peers, or both. */
static void pause_some(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used && run_chance(r, 35)) {
            trace(r, "%s is paused", r->slots[i].name);
            fault_pause(r, &r->slots[i]);
        }
    }
}

void corruption_inject(struct run *r, struct run_slot *s)
{
    if (corruption_exists(r) || !can_spare_member(r)) {
        return;
    }
    if (r->o.corrupts_while_lagging) {
        corrupt_leaves(r, s);
        pause_some(r);
    } else if (!r->o.destroys_db && run_chance(r, 40)) {
        corrupt_leaves(r, s);
    } else {
        slot_crash(s, run_chance(r, 50), run_draw(r, 1, DOWN_MAX_MS));
        (r->o.destroys_db ? zero_meta_pages : flip_random_bit)(r, s);
    }
}

/* ---- operator response ---- */

bool corruption_on_fatal(struct run_slot *s, const char *text)
{
    if (s->corrupt_file[0] == 0) {
        return false;
    }
    s->is_unstartable = true;
    if (strstr(text, s->corrupt_file) == NULL) {
        run_fail(s->run, "error omits the corrupt file: %s, file %s: %s", s->name, s->corrupt_file,
                 text);
    }
    trace(s->run, "%s: %s", s->name, text);
    return true;
}

void corruption_drop_clean_disk(struct run_slot *s)
{
    if (s->clean_disk != NULL) {
        sim_disk_destroy(s->clean_disk);
        s->clean_disk = NULL;
    }
}

static void restore_clean_disk(struct run_slot *s)
{
    trace(s->run, "%s gets its disk back as it was", s->name);
    sim_host_disk_set(s->host, s->clean_disk);
    s->clean_disk = NULL;
    s->corrupt_file[0] = 0;
    s->corrupted_ms = 0;
    s->is_unstartable = false;
    s->start_ns = 1;
}

/* The member has not noticed the corruption, but the operator's monitoring may. The final checks
 * assume that all members stay up, so the operator begins no replacement during them. */
static void maybe_detect(struct run *r, struct run_slot *s)
{
    if (!r->is_quiet && can_spare_member(r) && run_chance(r, 3)) {
        slot_crash(s, false, 1);
        s->is_unstartable = true;
    }
}

/* Uses the leader's member list, because the replacement may already have begun. */
static bool is_member(struct run *r, const struct run_slot *s)
{
    const struct run_slot *leader = slot_leader(r);
    return leader != NULL && membership_find(core_members(slot_core(leader)), s->id) != NULL;
}

void corruption_tick(struct run *r)
{
    struct run_slot *s = corrupt_slot(r);
    if (s == NULL) {
        return;
    }
    if (!s->is_unstartable && s->corrupted_ms > 0) {
        if (slot_is_ready(s)) {
            check_leaf_repair(r, s);
        }
        return;
    }
    if (!s->is_unstartable) {
        maybe_detect(r, s);
        return;
    }
    if (s->process != NULL || r->requests_in_flight > 0) {
        return;
    }
    if (s->clean_disk != NULL && run_chance(r, 50)) {
        restore_clean_disk(s);
    } else if (strcmp(s->corrupt_file, "db") == 0 && is_member(r, s) && run_chance(r, 70)) {
        slot_resync(s);
    } else if (run_chance(r, 10)) { /* retried later if it fails with "unhealthy cluster" */
        member_replace(r, s);
    }
}
