/* SPDX-License-Identifier: Apache-2.0
 *
 * Compaction: the logical part is immediate, and the physical part runs in steps.
 *
 * A compaction may remove millions of records, but a step may block the main thread for at most 5
 * ms. mvcc_compact advances the compact revision and writes scheduledCompactRev. The physical part
 * scans the index. The revisions that it drops are exactly the records to remove, so the file is
 * not scanned. They are removed in file order (removal_queue.h), and the last step writes
 * finishedCompactRev.
 *
 *   IDLE -> [HASH] -> BLOCKED <-> RUN ... -> IDLE or the next compaction
 *
 * A crash leaves scheduled > finished and an arbitrary subset of the records; mvcc_compact_resume drops
 * the rest. Of the compactions requested while one is running, only the newest is executed. The
 * others would have no further effect and get no hash.
 *
 * Invariants:
 * - I1: removal starts when no hold is below the target, and no such hold can be added later.
 * - I2: finishedCompactRev is written after all removals.
 * - I3: no record that is visible at the target or later is removed.
 *
 * Limits per step: MVCC_STEP_KEYS visited, LIMIT_COMPACTION_BATCH removed, MVCC_STEP_BYTES read.
 * See storage-formats 6.4, 8 (C1-C4).
 */
#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "mvcc/internal.h"
#include "schema/schema.h"

enum { REVS_PER_LEAF_GUESS = 8 }; /* used when the backend does not know the leaf boundaries */
/* Scan costs relative to visiting one key or queuing one revision. Dropping revisions from 512 keys
 * takes about 0.5 ms. */
enum { DROP_COST = 7, LEAF_COST = 8 /* skipping a leaf with nothing to drop */ };

void mvcc_compact_init(struct mvcc_store *s)
{
    s->compaction = (struct mvcc_compaction){.target = -1, .prev = -1, .next = -1};
}

void mvcc_compact_deinit(struct mvcc_store *s)
{
    buf_deinit(&s->compaction.key);
    removal_queue_deinit(&s->compaction.removals);
}

static void meta_put(struct mvcc_store *s, const char *name, int64_t rev)
{
    uint8_t value[BACKEND_TOMBSTONE_BYTES];
    size_t len = backend_rev_encode((struct backend_rev){rev, 0, false}, value);
    ensure(rev >= 0);
    backend_put(s->opts.backend, s->opts.bucket_meta, slice_cstr(name), slice_make(value, len));
}

static void start(struct mvcc_store *s, int64_t target, int64_t prev, bool needs_hash)
{
    struct mvcc_compaction *c = &s->compaction;
    ensure(target > prev);
    ensure(c->removals.len == 0 && c->queued == 0);
    c->target = target;
    c->prev = prev;
    c->needs_hash = needs_hash;
    c->has_begun = false;
    c->has_dropped = false;
    c->is_collected = false;
    c->is_scan_done = false;
    buf_clear(&c->key);
}

int mvcc_compact(struct mvcc_store *s, int64_t rev)
{
    assert_thread(THREAD_MAIN);
    ensure(s->txn_main == 0);
    if (rev <= s->compact_rev) {
        return ERR_RPC_COMPACTED;
    }
    if (rev > s->current_rev) {
        return ERR_RPC_FUTURE_REV;
    }
    int64_t prev = s->compact_rev;
    bool was_finished = s->scheduled_rev == s->finished_rev;
    s->compact_rev = rev;
    s->scheduled_rev = rev;
    FAILPOINT(compactBeforeCommitScheduledCompact);
    meta_put(s, SCHEMA_META_SCHEDULED_COMPACT, rev);
    FAILPOINT(compactAfterCommitScheduledCompact);
    if (s->compaction.target >= 0) {
        s->compaction.next = rev;
        s->compaction.next_prev = prev;
    } else {
        /* A cached hash for revision 0 would be returned for every later HashKV(0) (client-api
         * 8.1). */
        start(s, rev, prev, was_finished && rev > 0);
    }
    return 0;
}

void mvcc_compact_resume(struct mvcc_store *s, int64_t scheduled)
{
    ensure(s->compaction.target < 0);
    if (scheduled > s->compact_rev) {
        int64_t prev = s->compact_rev;
        s->compact_rev = scheduled;
        start(s, scheduled, prev, false);
        s->compaction.has_begun = true;
    }
}

static bool has_hold_below(const struct mvcc_store *s, int64_t rev)
{
    const struct list_node *end = &s->holds.head;
    for (const struct list_node *n = end->next; n != end; n = n->next) {
        if (LIST_ENTRY(n, struct mvcc_hold, node)->rev < rev) {
            return true;
        }
    }
    return false;
}

enum mvcc_compact_state mvcc_compact_state(const struct mvcc_store *s)
{
    const struct mvcc_compaction *c = &s->compaction;
    if (c->target < 0) {
        return MVCC_COMPACT_IDLE;
    }
    if (c->needs_hash) {
        return MVCC_COMPACT_HASH;
    }
    return s->unattached_hashes > 0 || has_hold_below(s, c->target) ? MVCC_COMPACT_BLOCKED
                                                                    : MVCC_COMPACT_RUN;
}

int64_t mvcc_compact_target(const struct mvcc_store *s)
{
    return s->compaction.target;
}

bool mvcc_compact_has_dropped(const struct mvcc_store *s)
{
    return s->compaction.target >= 0 && s->compaction.has_dropped;
}

int64_t mvcc_compact_finished_rev(const struct mvcc_store *s)
{
    return s->finished_rev;
}

int64_t mvcc_history_rev(const struct mvcc_store *s)
{
    const struct mvcc_compaction *c = &s->compaction;
    return c->target >= 0 && c->has_begun ? c->target : s->finished_rev;
}

static void finish(struct mvcc_store *s)
{
    struct mvcc_compaction *c = &s->compaction;
    int64_t done = c->target;
    ensure(c->target >= 0);
    ensure(c->is_scan_done && c->removals.len == 0); /* I2 */
    ensure(done > s->finished_rev && done <= s->compact_rev);
    FAILPOINT(compactBeforeSetFinishedCompact);
    meta_put(s, SCHEMA_META_FINISHED_COMPACT, done);
    FAILPOINT(compactAfterSetFinishedCompact);
    s->finished_rev = done;
    c->target = -1;
    if (c->next >= 0) {
        int64_t next = c->next;
        c->next = -1;
        /* Removal is rate-limited here, so etcd has usually finished the previous compaction and
         * does cache a hash for this one. The value does not depend on the progress of removal. */
        start(s, next, c->next_prev, true);
    }
}

/* Queues as many of the key's oldest `count` revisions as one step and the queue allow. Returns
 * the number that it added. */
static uint32_t key_queue(struct mvcc_compaction *c, const struct keyview *key, uint32_t count)
{
    const struct keyrev *revs = keyview_revs(key);
    uint64_t max = u64_min(removal_queue_capacity_left(&c->removals), MVCC_STEP_KEYS);
    ensure(c->queued < count);
    uint32_t added = (uint32_t)u64_min(count - c->queued, max);
    for (uint32_t i = 0; i < added; i++) {
        removal_queue_add(&c->removals, &revs[c->queued++]);
    }
    return added;
}

/* Drops the key's queued revisions from the index. That moves all of its other revisions, so it is
 * not done in every step. Returns false if it removed the key and invalidated `pos`. */
static bool key_drop(struct mvcc_store *s, struct keyindex_pos *pos)
{
    const struct keyrev *revs = keyview_revs(&pos->view);
    uint32_t count = s->compaction.queued;
    /* I3: the newest dropped revision is a deletion, or a later one replaces it by the target. */
    int64_t target = s->compaction.target;
    ensure(keyrev_is_tombstone(&revs[count - 1])
               ? revs[count - 1].main < target
               : count < pos->view.count && revs[count].main <= target);
    s->compaction.queued = 0;
    return keyindex_drop(&s->index, pos, count);
}

/* Scans part of the index. Sets is_collected at the end of the index or when the queue is full. */
static void collect(struct mvcc_store *s)
{
    struct mvcc_compaction *c = &s->compaction;
    struct keyindex_pos pos;
    ensure(c->target >= 0);
    ensure(!c->is_collected);
    c->has_dropped = true;
    (void)keyindex_seek(&s->index, buf_slice(&c->key), &pos);
    for (unsigned cost = 0; pos.is_found; cost++) {
        size_t capacity = removal_queue_capacity_left(&c->removals);
        if (cost >= MVCC_STEP_KEYS || capacity == 0) {
            keyview_copy_key(&pos.view, &c->key);
            c->is_collected = capacity == 0;
            return;
        }
        cost += LEAF_COST * keyindex_skip(&s->index, &pos, KEYINDEX_HISTORY,
                                          (MVCC_STEP_KEYS - cost) / LEAF_COST + 1);
        if (!pos.is_found) {
            break;
        }
        uint32_t count = keyview_drop_count(&pos.view, c->target);
        if (count == 0) {
            (void)keyindex_next(&s->index, &pos);
            continue;
        }
        keyview_copy_key(&pos.view, &c->key);
        cost += DROP_COST + key_queue(c, &pos.view, count);
        bool is_partial = c->queued < count;
        if (is_partial && removal_queue_capacity_left(&c->removals) > 0) {
            return; /* the next step continues with this key */
        }
        if (!key_drop(s, &pos)) {
            (void)keyindex_seek(&s->index, buf_slice(&c->key), &pos);
        } else if (!is_partial) {
            (void)keyindex_next(&s->index, &pos);
        }
    }
    c->is_collected = true;
    c->is_scan_done = true;
}

/* Advances to the database leaf that holds `rev` and returns its size in bytes. */
static uint64_t leaf_enter(struct mvcc_store *s, struct backend_rev rev)
{
    struct compact_leaves *l = &s->compaction.leaves;
    while (l->at < l->len && rev.main >= l->items[l->at].end) {
        l->at++;
    }
    if (l->at == l->len) {
        l->at = 0;
        l->len = backend_leaves(s->opts.backend, rev, l->items, ARRAY_LEN(l->items));
    }
    if (l->len == 0) {
        l->items[l->len++] = (struct backend_leaf){rev.main + REVS_PER_LEAF_GUESS, MVCC_LEAF_BYTES};
    }
    return l->items[l->at].bytes;
}

/* Charges the removal of one record to *bytes, and returns the bytes read for it.
 *
 * The first removal from a leaf is charged for rewriting the leaf, and each removed record is
 * refunded. The distance between revisions is no substitute, because the survivors of earlier
 * compactions are adjacent in the file. */
static uint64_t leaf_charge(struct mvcc_store *s, struct backend_rev rev, uint64_t len,
                            uint64_t *bytes)
{
    struct compact_leaves *l = &s->compaction.leaves;
    uint64_t leaf = 0;
    if (l->at == l->len || rev.main >= l->items[l->at].end) {
        leaf = leaf_enter(s, rev);
        l->charged_bytes = u64_min(leaf, MVCC_LEAF_BYTES);
        *bytes -= l->charged_bytes;
    }
    uint64_t refund = u64_min(len, l->charged_bytes);
    l->charged_bytes -= refund;
    *bytes += refund;
    /* the leaf size may be a guess */
    return len > MVCC_LEAF_BYTES ? u64_max(leaf, len) : leaf;
}

static size_t remove_batch(struct mvcc_store *s, size_t records_max, uint64_t *bytes)
{
    struct mvcc_compaction *c = &s->compaction;
    struct keyrev r;
    size_t removed = 0;
    uint64_t read = 0;
    ensure(c->is_collected);
    for (; removed < records_max && *bytes >= MVCC_LEAF_BYTES && read < MVCC_STEP_BYTES;
         removed++) {
        if (!removal_queue_pop(&c->removals, &r)) {
            c->is_collected = false;
            if (c->is_scan_done) {
                finish(s);
            }
            break;
        }
        struct backend_rev rev = {r.main, keyrev_sub(&r), keyrev_is_tombstone(&r)};
        uint64_t leaf = leaf_charge(s, rev, r.len, bytes);
        backend_record_remove(s->opts.backend, rev, leaf);
        read += leaf;
    }
    return removed;
}

size_t mvcc_compact_step(struct mvcc_store *s, size_t records_max, uint64_t *bytes)
{
    uint64_t unlimited = UINT64_MAX / 2;
    assert_thread(THREAD_MAIN);
    if (mvcc_compact_state(s) != MVCC_COMPACT_RUN) {
        return 0;
    }
    struct mvcc_compaction *c = &s->compaction;
    c->has_begun = true;
    if (!c->is_collected) {
        collect(s);
        if (!c->is_collected) {
            return 0;
        }
        removal_queue_sort(&c->removals);
        c->leaves.at = c->leaves.len = 0;
    }
    FAILPOINT(compactAfterAcquiredBatchTxLock);
    FAILPOINT(compactBeforeCommitBatch);
    size_t removed = remove_batch(s, records_max, bytes != NULL ? bytes : &unlimited);
    s->counts.compacted += removed;
    FAILPOINT(compactAfterCommitBatch);
    return removed;
}
