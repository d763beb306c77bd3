/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/store: life of a store: create, restore, destroy, check.
 */
#include "mvcc/index_file.h"
#include "mvcc/store.h"

#include <limits.h>

#include "base/err.h"
#include "base/lane.h"
#include "lease/lessor.h"
#include "schema/level.h"

struct mvcc_store *mvcc_create(const struct mvcc_options *opts)
{
    struct mvcc_store *s = mem_zalloc(sizeof(*s));
    s->opts = *opts;
    if (s->opts.level == NULL) {
        s->opts.level = level_fixed(LEVEL_NEW);
    }
    s->opts.refill_items = opts->refill_items == 0 ? MVCC_REFILL_ITEMS : opts->refill_items;
    s->opts.write_keys = opts->write_keys == 0 ? MVCC_WRITE_KEYS : opts->write_keys;
    s->current_rev = 1;
    s->compact_rev = -1;
    s->scheduled_rev = -1;
    s->finished_rev = -1;
    keyindex_init(&s->index);
    list_init(&s->pins);
    compact_init(s);
    return s;
}

void mvcc_destroy(struct mvcc_store *s)
{
    if (s == NULL) {
        return;
    }
    ensure(list_is_empty(&s->pins));
    ensure(s->txn_main == 0);
    ensure(s->holds == 0);
    keyindex_deinit(&s->index);
    compact_deinit(s);
    buf_deinit(&s->path);
    buf_deinit(&s->steps.key);
    buf_deinit(&s->name);
    mem_free(s);
}

int64_t mvcc_rev(const struct mvcc_store *s)
{
    ensure(s->current_rev >= 1);
    return s->current_rev;
}

int64_t mvcc_compact_rev(const struct mvcc_store *s)
{
    ensure(s->compact_rev <= s->current_rev);
    return s->compact_rev;
}

uint64_t mvcc_key_count(const struct mvcc_store *s)
{
    ensure(s->index.tree.live.count <= s->index.tree.key_count);
    return s->index.tree.live.count;
}

const struct mvcc_counts *mvcc_counts(const struct mvcc_store *s)
{
    return &s->counts;
}

void mvcc_pin_add(struct mvcc_store *s, struct mvcc_pin *pin, int64_t rev)
{
    ensure_lane(LANE_LOOP);
    ensure(rev <= store_read_rev(s));
    pin->rev = rev;
    list_push_back(&s->pins, &pin->node);
}

void mvcc_pin_remove(struct mvcc_pin *pin)
{
    ensure_lane(LANE_LOOP);
    list_remove(&pin->node);
}

bool mvcc_is_pinned(const struct mvcc_store *s)
{
    return !list_is_empty(&s->pins);
}

/* ---- restore ---- */

/* The newest put of every key decides (storage-formats 6.3). */
static void leases_attach(struct mvcc_store *s)
{
    struct keyindex_pos pos;
    (void)keyindex_seek(&s->index, SLICE_NULL, &pos);
    for (;; (void)keyindex_next(&s->index, &pos)) {
        (void)keyindex_skip(&s->index, &pos, KEYINDEX_LEASED, UINT_MAX);
        if (!pos.is_known) {
            break;
        }
        int64_t lease = pos.view.lease;
        if (lease != 0 && !lessor_attach(s->opts.lessor, lease, keyview_key(&pos.view, &s->name))) {
            s->has_stray_leases = true;
        }
    }
}

static void restore_begin(struct mvcc_store *s)
{
    ensure_lane(LANE_LOOP);
    ensure(list_is_empty(&s->pins));
    ensure(s->txn_main == 0);
    ensure(s->holds == 0);
    keyindex_deinit(&s->index);
    keyindex_init(&s->index);
    compact_deinit(s);
    compact_init(s);
    s->has_stray_leases = false;
    s->hashes_len = 0;
}

/* The index is there, unless err. */
static int restore_end(struct mvcc_store *s, int err, int64_t last_main, int64_t finished,
                       int64_t scheduled)
{
    if (err != 0) {
        keyindex_deinit(&s->index);
        keyindex_init(&s->index);
        s->current_rev = 1;
        s->compact_rev = -1;
        return err;
    }
    s->compact_rev = finished;
    s->finished_rev = finished;
    s->scheduled_rev = scheduled;
    s->current_rev = last_main > finished ? last_main : finished;
    s->current_rev = s->current_rev > scheduled ? s->current_rev : scheduled;
    ensure(s->compact_rev <= s->current_rev);
    leases_attach(s);
    compact_resume(s, scheduled);
    return 0;
}

int mvcc_restore(struct mvcc_store *s, const struct mvcc_source *records, int64_t finished,
                 int64_t scheduled)
{
    int64_t last_main = 1;
    restore_begin(s);
    int err = rebuild_from(&s->index, records, false, &last_main);
    return restore_end(s, err, last_main, finished, scheduled);
}

/* ---- what is known when the file is open ---- */

struct mvcc_records *mvcc_records_create(struct env_disk *disk, const char *index_dir)
{
    struct mvcc_records *r = mem_zalloc(sizeof(*r));
    keyindex_init(&r->index);
    rebuild_init(&r->told, &r->index, 1, false);
    r->disk = disk;
    r->dir = index_dir != NULL ? mem_strdup(index_dir) : NULL;
    return r;
}

void mvcc_records_destroy(struct mvcc_records *r)
{
    if (r != NULL) {
        rebuild_deinit(&r->told);
        keyindex_deinit(&r->index);
        mem_free(r->dir);
        mem_free(r);
    }
}

bool mvcc_records_are_wanted(void *records, const struct bolt_index *named)
{
    struct mvcc_records *r = records;
    if (r->dir == NULL || named->rev <= 0) {
        return true;
    }
    r->load_err = mvcc_index_file_load(r->disk, r->dir, named, &r->index);
    if (r->load_err == 0) {
        r->loaded = *named;
        r->told.last_main = named->rev;
    }
    return r->load_err != 0;
}

void mvcc_records_add(void *records, const struct bolt_item *item)
{
    struct mvcc_records *r = records;
    ensure(r->loaded.rev == 0);
    if (item->is_bucket) {
        rebuild_refuse(&r->told);
    } else {
        rebuild_add(&r->told, item->key, item->value);
    }
}

struct bolt_index mvcc_records_index(const struct mvcc_records *r, int *out_err,
                                     struct mvcc_written *out_later)
{
    *out_err = r->load_err;
    *out_later = r->later;
    return r->loaded;
}

int restore_taken(struct mvcc_store *s, struct mvcc_records *r, int64_t finished, int64_t scheduled)
{
    restore_begin(s);
    int err = rebuild_finish(&r->told);
    if (err == 0) {
        struct keyindex empty = s->index;
        s->index = r->index;
        r->index = empty;
    }
    return restore_end(s, err, r->told.last_main, finished, scheduled);
}

/* ---- check ---- */

void mvcc_check(const struct mvcc_store *s)
{
    ensure(s->current_rev >= 1);
    ensure(s->compact_rev >= -1);
    ensure(s->compact_rev <= s->current_rev);
    ensure(s->txn_main == 0 || s->steps.is_resting);
    ensure(s->txn_sub == 0 || s->steps.is_resting);
    ensure(s->revoking == 0 || s->steps.is_resting);
    keyindex_check(&s->index);
    struct keyindex_pos pos;
    (void)keyindex_seek(&s->index, SLICE_NULL, &pos);
    for (; pos.is_known; (void)keyindex_next(&s->index, &pos)) {
        ensure(keyview_last(&pos.view)->main <= store_index_rev(s));
    }
    for (size_t i = 1; i < s->hashes_len; i++) {
        ensure(s->hashes[i - 1].rev <= s->hashes[i].rev);
    }
}

bool mvcc_check_records(const struct mvcc_store *s, const struct mvcc_source *records)
{
    struct keyindex x;
    keyindex_init(&x);
    int64_t last_main = 1;
    /* Of one under way some records are gone, and some revisions have left the index. */
    int64_t compacted = s->compaction.target >= 0 ? s->compact_rev : -1;
    bool is_equal = rebuild_from(&x, records, false, &last_main) == 0 &&
                    keyindex_equal(&s->index, &x, compacted);
    keyindex_deinit(&x);
    return is_equal;
}
