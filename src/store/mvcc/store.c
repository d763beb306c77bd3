/* SPDX-License-Identifier: Apache-2.0
 *
 * Lifecycle of the store: creation, restore, holds and consistency checks.
 */
#include "mvcc/index_file.h"
#include "mvcc/internal.h"

#include <limits.h>

#include "base/err.h"
#include "base/thread_role.h"
#include "lease/lessor.h"
#include "mvcc/txn.h"
#include "schema/compat_version.h"

struct mvcc_store *mvcc_create(const struct mvcc_options *opts)
{
    struct mvcc_store *s = mem_zalloc(sizeof(*s));
    s->opts = *opts;
    if (s->opts.compat == NULL) {
        s->opts.compat = compat_fixed(COMPAT_LATEST);
    }
    s->opts.refill_items = opts->refill_items == 0 ? MVCC_REFILL_ITEMS : opts->refill_items;
    s->opts.write_keys = opts->write_keys == 0 ? MVCC_STEP_WORK / WORK_CHANGE : opts->write_keys;
    s->opts.request_memory_max =
        opts->request_memory_max == 0 ? UINT64_MAX : opts->request_memory_max;
    s->steps.txn = mvcc_txn_create(s, true);
    s->current_rev = 1;
    s->compact_rev = -1;
    s->scheduled_rev = -1;
    s->finished_rev = -1;
    keyindex_init(&s->index);
    list_init(&s->holds);
    mvcc_compact_init(s);
    return s;
}

void mvcc_destroy(struct mvcc_store *s)
{
    if (s == NULL) {
        return;
    }
    ensure(list_is_empty(&s->holds));
    ensure(s->unattached_hashes == 0);
    keyindex_deinit(&s->index);
    mvcc_compact_deinit(s);
    mvcc_txn_destroy(s->steps.txn);
    ensure(s->charged_bytes == 0);
    mvcc_fetch_clear(&s->steps.fetch);
    map_deinit(&s->steps.last_events);
    buf_deinit(&s->steps.key);
    buf_deinit(&s->key_buf);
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

void mvcc_hold_add(struct mvcc_store *s, struct mvcc_hold *hold, int64_t rev)
{
    assert_thread(THREAD_MAIN);
    ensure(rev <= s->current_rev);
    hold->rev = rev;
    list_push_back(&s->holds, &hold->node);
}

void mvcc_hold_remove(struct mvcc_hold *hold)
{
    assert_thread(THREAD_MAIN);
    list_remove(&hold->node);
}

bool mvcc_has_holds(const struct mvcc_store *s)
{
    return !list_is_empty(&s->holds);
}

/* ---- restore ---- */

/* Attaches each key to the lease of its newest put (storage-formats 6.3). */
static void leases_attach(struct mvcc_store *s)
{
    struct keyindex_pos pos;
    (void)keyindex_seek(&s->index, SLICE_NULL, &pos);
    for (;; (void)keyindex_next(&s->index, &pos)) {
        (void)keyindex_skip(&s->index, &pos, KEYINDEX_LEASED, UINT_MAX);
        if (!pos.is_found) {
            break;
        }
        int64_t lease = pos.view.lease;
        if (lease != 0 &&
            !lessor_attach(s->opts.lessor, lease, keyview_key(&pos.view, &s->key_buf))) {
            s->has_missing_leases = true;
        }
    }
}

static void restore_begin(struct mvcc_store *s)
{
    assert_thread(THREAD_MAIN);
    ensure(list_is_empty(&s->holds));
    ensure(s->txn_main == 0);
    ensure(s->unattached_hashes == 0);
    keyindex_deinit(&s->index);
    keyindex_init(&s->index);
    mvcc_compact_deinit(s);
    mvcc_compact_init(s);
    s->has_missing_leases = false;
    s->hashes_len = 0;
}

/* Completes a restore whose index is built, or resets the store if `err` is set. */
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
    mvcc_compact_resume(s, scheduled);
    return 0;
}

int mvcc_restore(struct mvcc_store *s, const struct mvcc_source *records, int64_t finished,
                 int64_t scheduled)
{
    int64_t last_main = 1;
    restore_begin(s);
    int err = mvcc_rebuild_from(&s->index, records, false, &last_main);
    return restore_end(s, err, last_main, finished, scheduled);
}

/* ---- loader ---- */

struct mvcc_loader *mvcc_loader_create(struct env_disk *disk, const char *index_dir)
{
    struct mvcc_loader *r = mem_zalloc(sizeof(*r));
    keyindex_init(&r->index);
    mvcc_rebuild_init(&r->rebuild, &r->index, 1, false);
    r->disk = disk;
    r->dir = index_dir != NULL ? mem_strdup(index_dir) : NULL;
    return r;
}

void mvcc_loader_destroy(struct mvcc_loader *r)
{
    if (r != NULL) {
        mvcc_rebuild_deinit(&r->rebuild);
        keyindex_deinit(&r->index);
        mem_free(r->dir);
        mem_free(r);
    }
}

bool mvcc_loader_needs_records(void *loader, const struct bolt_index_ref *index)
{
    struct mvcc_loader *r = loader;
    if (r->dir == NULL || index->rev <= 0) {
        return true;
    }
    r->load_err = mvcc_index_file_load(r->disk, r->dir, index, &r->index);
    if (r->load_err == 0) {
        r->loaded = *index;
        r->rebuild.last_main = index->rev;
    }
    return r->load_err != 0;
}

void mvcc_loader_add_record(void *loader, const struct bolt_item *item)
{
    struct mvcc_loader *r = loader;
    ensure(r->loaded.rev == 0);
    if (item->is_bucket) {
        mvcc_rebuild_fail(&r->rebuild);
    } else {
        mvcc_rebuild_add(&r->rebuild, item->key, item->value);
    }
}

struct bolt_index_ref mvcc_loader_index_used(const struct mvcc_loader *r, int *out_err,
                                             struct mvcc_written *out_replayed)
{
    *out_err = r->load_err;
    *out_replayed = r->replayed;
    return r->loaded;
}

bool mvcc_loader_found_gap(const struct mvcc_loader *r, const struct mvcc_store *s)
{
    int64_t absent = r->rebuild.last_absent;
    return absent > 0 && absent > s->scheduled_rev && absent > s->compact_rev;
}

int mvcc_restore_from_loader(struct mvcc_store *s, struct mvcc_loader *r, int64_t finished,
                             int64_t scheduled)
{
    restore_begin(s);
    int err = mvcc_rebuild_finish(&r->rebuild);
    if (err == 0) {
        struct keyindex empty = s->index;
        s->index = r->index;
        r->index = empty;
    }
    return restore_end(s, err, r->rebuild.last_main, finished, scheduled);
}

/* ---- consistency checks ---- */

void mvcc_check(const struct mvcc_store *s)
{
    ensure(s->current_rev >= 1);
    ensure(s->compact_rev >= -1);
    ensure(s->compact_rev <= s->current_rev);
    ensure(s->txn_main == 0 || s->steps.is_suspended);
    ensure(s->txn_sub == 0 || s->steps.is_suspended);
    ensure(s->revoking_lease == 0 || s->steps.is_suspended);
    keyindex_check(&s->index);
    struct keyindex_pos pos;
    (void)keyindex_seek(&s->index, SLICE_NULL, &pos);
    for (; pos.is_found; (void)keyindex_next(&s->index, &pos)) {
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
    /* During a compaction the index and the records differ in what it drops, so ignore that
     * part. */
    int64_t compacted = s->compaction.target >= 0 ? s->compact_rev : -1;
    bool is_equal = mvcc_rebuild_from(&x, records, false, &last_main) == 0 &&
                    keyindex_equal(&s->index, &x, compacted);
    keyindex_deinit(&x);
    return is_equal;
}
