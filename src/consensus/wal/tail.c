/* SPDX-License-Identifier: Apache-2.0
 *
 * Classifies and removes the bytes after the last readable record of the last segment.
 *
 * A power cut keeps any subset of the sectors that were not synced yet. The resulting hole looks
 * like a synced sector that the disk has lost, but only the first may be removed: a member that
 * forgets acknowledged entries can elect a leader without them. The hole is corruption if a sync
 * mark follows it (record.h), or if the database has applied an entry that cannot be read.
 *
 * A later hard state is no proof. One write may hold entries and a commit index that covers them,
 * because the other members can commit without this one.
 *
 * Invariants:
 * T1  Nothing is changed if the hole is corruption.
 * T2  Intact records are durable in another file before they are zeroed.
 *
 * Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018,
 * section 3.3.3; storage-formats 3.10.
 */
#include <inttypes.h>

#include "base/bytes.h"
#include "base/log.h"
#include "wal/internal.h"

enum { CHUNK_BYTES = 1 << 20, REMOVED_FILES_MAX = 1000 };

#define REMOVED_SUFFIX ".removed-"

/* ---- classifying ---- */

/* `bytes` starts at offset `off` of the segment. Examines the words in its first `len` bytes. */
static void scan_chunk(struct wal_remains *r, struct slice bytes, size_t len, uint64_t off)
{
    for (size_t at = 0; at < len; at += WAL_FRAME_BYTES) {
        struct slice rest = slice_skip(bytes, at);
        if (rest.len >= WAL_FRAME_BYTES && load_le64(rest.data) == 0) {
            continue;
        }
        r->end = off + at + u64_min(rest.len, WAL_FRAME_BYTES);
        uint32_t crc;
        enum wal_record_kind kind = wal_record_recognize(rest, off + at, &crc);
        /* The record at r->start is the unreadable one. */
        r->has_records = r->has_records || (kind != WAL_NO_RECORD && off + at > r->start);
        r->was_synced = r->was_synced || (kind == WAL_SYNC_MARK && off + at > r->start);
    }
}

/* Tries every aligned offset, because no length field after the hole can be trusted. */
int wal_remains_scan(const struct wal_source *tail, struct wal_remains *r)
{
    size_t cap = (size_t)u64_min(tail->size - r->start, CHUNK_BYTES) + WAL_RECOGNIZE_BYTES;
    uint8_t *chunk = mem_alloc(cap);
    int err = 0;
    for (uint64_t off = r->start; err == 0 && off < tail->size; off += CHUNK_BYTES) {
        size_t n = 0;
        err = tail->file->ops->read_at(tail->file, chunk, cap, off, &n);
        if (err == 0 && !slice_is_zero(slice_make(chunk, n))) {
            scan_chunk(r, slice_make(chunk, n), (size_t)u64_min(n, CHUNK_BYTES), off);
        }
    }
    mem_free(chunk);
    return err;
}

static int tail_error(struct wal *w, int err, const char *what)
{
    char name[WAL_NAME_MAX];
    wal_name_format(name, wal_tail(w)->name);
    buf_printf(&w->error, "wal: %s: in file '%s' at position: %" PRIu64, what, name, w->offset);
    return err;
}

static int disk_error(struct wal *w, int err, const char *what)
{
    (void)tail_error(w, err, what);
    buf_append_cstr(&w->error, ": ");
    env_disk_error(w->disk, &w->error);
    return err;
}

int wal_remains_inspect(struct wal *w, raft_index last, struct wal_remains *out)
{
    ensure(w->offset <= wal_tail(w)->size);
    *out = (struct wal_remains){.start = w->offset, .end = w->offset};
    int err = wal_remains_scan(wal_tail(w), out);
    if (err != 0) {
        return disk_error(w, err, "cannot read the end of the last segment");
    }
    /* A segment gets its name only after its header is durable. */
    if (out->was_synced || out->start == 0) {
        return tail_error(w, ERR_CORRUPT, "a record is unreadable although it had been synced");
    }
    if (out->end > out->start && last < w->applied) {
        return tail_error(w, ERR_CORRUPT,
                          "a record is unreadable although the database has applied its entry");
    }
    return 0;
}

/* ---- removing ---- */

static int copy_range(struct env_file *from, uint64_t start, uint64_t end, struct env_file *to)
{
    uint8_t *chunk = mem_alloc(CHUNK_BYTES);
    int err = 0;
    for (uint64_t off = start; err == 0 && off < end; off += CHUNK_BYTES) {
        size_t n = 0;
        err = from->ops->read_at(from, chunk, (size_t)u64_min(end - off, CHUNK_BYTES), off, &n);
        const struct slice part = slice_make(chunk, n);
        if (err == 0) {
            err = to->ops->write_at(to, &part, 1, off - start);
        }
    }
    mem_free(chunk);
    return err;
}

/* Durably saves [start, end) of the last segment in a new file. */
static int save_range(struct wal *w, const char *path, uint64_t start, uint64_t end)
{
    struct env_file *f;
    int err = w->disk->ops->open(w->disk, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL,
                                 0600, &f);
    if (err != 0) {
        return err;
    }
    err = copy_range(wal_tail(w)->file, start, end, f);
    if (err == 0 && !w->no_sync) {
        err = f->ops->sync(f);
    }
    f->ops->close(f);
    if (err != 0) {
        (void)w->disk->ops->unlink(w->disk, path);
    }
    if (err != 0 || w->no_sync) {
        return err;
    }
    return w->disk->ops->sync_dir(w->disk, w->dir);
}

static int save_records(struct wal *w, const char *segment, const struct wal_remains *r)
{
    struct buf path = BUF_INIT;
    int err = ERR_EXISTS;
    for (unsigned i = 1; err == ERR_EXISTS && i <= REMOVED_FILES_MAX; i++) {
        buf_clear(&path);
        buf_printf(&path, "%s" REMOVED_SUFFIX "%u", segment, i);
        err = save_range(w, buf_cstr(&path), r->start, r->end);
    }
    if (err == 0) {
        log_warn("removing WAL records that follow an unreadable one; they were either interrupted "
                 "by a power cut, or acknowledged and then damaged by the disk",
                 LOG_STR("path", segment), LOG_U64("offset", r->start),
                 LOG_STR("saved-in", buf_cstr(&path)));
    } else {
        buf_printf(&w->error, "wal: cannot save the end of the last segment in %s: %s",
                   buf_cstr(&path), err_text(err));
    }
    buf_deinit(&path);
    return err;
}

/* Keeps etcd's copy of a segment with a torn record. A full disk must not prevent the start. */
static void save_broken(struct wal *w, const char *segment, const struct wal_remains *r)
{
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s.broken", segment);
    (void)w->disk->ops->unlink(w->disk, buf_cstr(&path));
    int err = save_range(w, buf_cstr(&path), 0, r->end);
    if (err != 0) {
        log_warn("failed to copy", LOG_STR("from", segment), LOG_STR("to", buf_cstr(&path)),
                 LOG_ERR(err));
    }
    buf_deinit(&path);
}

/* Overwrites instead of truncating. On a full disk, freed blocks could not be allocated again. */
static int zero_remains(struct wal *w, const struct wal_remains *r)
{
    struct env_file *f = wal_tail(w)->file;
    uint8_t *zeros = mem_zalloc(CHUNK_BYTES);
    int err = 0;
    for (uint64_t off = r->start; err == 0 && off < r->end; off += CHUNK_BYTES) {
        const struct slice part = slice_make(zeros, (size_t)u64_min(r->end - off, CHUNK_BYTES));
        err = f->ops->write_at(f, &part, 1, off);
    }
    mem_free(zeros);
    if (err == 0 && !w->no_sync) {
        err = f->ops->sync_data(f);
    }
    return err == 0 ? 0 : disk_error(w, err, "cannot zero the end of the last segment");
}

static int remove_remains(struct wal *w, const struct wal_remains *r)
{
    char *path = wal_name_path(w->dir, wal_tail(w)->name);
    int err = 0;
    log_info("repairing", LOG_STR("path", path));
    if (r->has_records) {
        err = save_records(w, path, r); /* T2 */
    } else {
        save_broken(w, path, r);
    }
    if (err == 0) {
        err = zero_remains(w, r);
    }
    if (err == 0) {
        log_info("repaired", LOG_STR("path", path), LOG_STR("error", "unexpected EOF"));
    }
    mem_free(path);
    return err;
}

int wal_remains_remove(struct wal *w, const struct wal_remains *r)
{
    ensure(w->mode == WAL_MODE_REPLAY);
    ensure(!r->was_synced); /* T1 */
    struct wal_source *tail = wal_tail(w);
    int err = r->end > r->start ? remove_remains(w, r) : 0;
    if (err != 0) {
        return err;
    }
    /* etcd's repair and an interrupted cut leave a short file, and a copy may be sparse. XFS can
     * report a full disk even if all blocks are allocated. */
    err = tail->file->ops->preallocate(tail->file, w->segment_bytes);
    bool is_ok = err == 0 || (err == ERR_NO_SPACE && tail->size >= w->segment_bytes);
    return is_ok ? 0 : disk_error(w, err, "cannot allocate the rest of the last segment");
}

/* ---- earlier removals ---- */

static int on_name(void *arg, const char *name)
{
    (void)arg;
    return strstr(name, ".wal" REMOVED_SUFFIX) != NULL;
}

bool wal_has_removed_records(struct env_disk *disk, const char *dir)
{
    return disk->ops->list(disk, dir, on_name, NULL) == 1;
}
