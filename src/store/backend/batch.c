/* SPDX-License-Identifier: Apache-2.0
 *
 * backend/batch: hand-over of sealed segments to the backend thread and back.
 *
 * Problem     The main loop goes on changing the tail while another thread writes a part of it.
 * Design      A batch is the part of the tail up to a mark, which does
 *             not move and is not dropped before the batch is done. Index and term of the mark go
 *             into the same transaction (on_batch).
 * Invariants  H1 the mark is at or below the durable WAL index: the file is never ahead of the
 *             log. H2 one batch runs; the next begins where it ended.
 * Thread      take and done: main loop; commit: backend lane (asserted).
 * See         test/crash, whose mutant SEAL_PAST_DURABLE breaks H1 and must be caught.
 */
#include <string.h>

#include "backend/internal.h"
#include "base/array.h"
#include "base/failpoint.h"
#include "base/lane.h"
#include "base/pace.h"

/* The last mark at or below durable_index that is not handed over yet, or NULL. */
static const struct tail_mark *mark_to_take(const struct backend *b, uint64_t durable_index)
{
    const struct tail_ring *marks = &b->tail.marks;
    ensure(b->taken_index >= b->committed_index);
    for (uint64_t seq = marks->end; seq > marks->first; seq--) {
        const struct tail_mark *m = tail_ring_at(marks, seq - 1);
        if (m->index <= durable_index) {
            return m->index > b->taken_index || m->record_end > b->taken_records ||
                           m->op_end > b->taken_ops
                       ? m
                       : NULL;
        }
    }
    return NULL;
}

static bool is_due(const struct backend *b, uint64_t now_ms)
{
    uint64_t ops = (b->tail.records.end - b->taken_records) + (b->tail.ops.end - b->taken_ops);
    ensure(b->tail.records.end >= b->taken_records);
    ensure(b->tail.ops.end >= b->taken_ops);
    return ops >= b->batch_ops ||
           (b->first_seal_ms != 0 && now_ms + 1 >= b->first_seal_ms + b->batch_interval_ms);
}

/* ---- the index of the records ---- */

void backend_index_set(struct backend *b, const struct bolt_index *index)
{
    struct index_names *n = &b->names;
    struct bolt_index named = bolt_tx_index(b->view->tx);
    ensure_lane(LANE_LOOP);
    if (b->taken_records == 0 && b->taken_ops == 0 && index->rev == named.rev &&
        memcmp(index->id, named.id, sizeof(named.id)) == 0) { /* a start goes on with its own */
        n->now = *index;
        n->has_next = false;
        return;
    }
    n->next = *index;
    n->has_next = true;
    n->from_records = index->rev == 0 ? 0 : b->tail.records.end;
    n->from_ops = index->rev == 0 ? 0 : b->tail.ops.end; /* what left the index leaves the file */
}

struct bolt_index backend_index(const struct backend *b)
{
    return b->names.now;
}

uint64_t backend_index_commits(const struct backend *b)
{
    return b->names.has_next ? 0 : b->names.commits;
}

static bool can_name_next(const struct backend *b, uint64_t records, uint64_t ops)
{
    const struct index_names *n = &b->names;
    return n->has_next && records >= n->from_records && ops >= n->from_ops;
}

static struct bolt_index names_join(struct backend *b, const struct tail_mark *m)
{
    struct index_names *n = &b->names;
    if (can_name_next(b, m->record_end, m->op_end)) {
        n->now = n->next;
        n->has_next = false;
        n->commits = 0;
    }
    return n->now;
}

static struct backend_batch *batch_create(struct backend *b, const struct tail_mark *m,
                                          uint64_t now_ms)
{
    ensure(m->record_end >= b->taken_records);
    ensure(m->op_end >= b->taken_ops);
    struct backend_batch *batch = mem_zalloc(sizeof(*batch));
    batch->backend = b;
    batch->db = b->file->db;
    batch->mark = *m;
    batch->arena = mem_alloc(sizeof(*batch->arena));
    arena_init(batch->arena, 4096);
    batch->records = tail_part(&b->tail.records, b->taken_records, m->record_end);
    batch->ops = tail_part(&b->tail.ops, b->taken_ops, m->op_end);
    space_join(b, &batch->space, now_ms);
    batch->index = names_join(b, m);
    return batch;
}

struct backend_batch *backend_batch_take(struct backend *b, uint64_t durable_index, uint64_t now_ms,
                                         bool force)
{
    ensure_lane(LANE_LOOP);
    if (b->running != NULL || !(force || is_due(b, now_ms))) {
        return NULL;
    }
    const struct tail_mark *m = mark_to_take(b, durable_index);
    if (m == NULL) {
        return NULL;
    }
#ifndef CAIRN_MUTANT_SEAL_PAST_DURABLE /* test/crash proves that this rule matters */
    ensure(m->index <= durable_index);
#endif
    pace_wrote(b->pace, m->byte_end - b->tail.dropped);
    struct backend_batch *batch = batch_create(b, m, now_ms);
    b->taken_records = m->record_end;
    b->taken_ops = m->op_end;
    b->taken_index = m->index;
    bool is_rest = b->tail.records.end > b->taken_records || b->tail.ops.end > b->taken_ops;
    b->first_seal_ms = is_rest ? now_ms + 1 : 0;
    b->running = batch;
    FAILPOINT(commitBeforePreCommitHook);
    if (b->on_batch != NULL) {
        b->on_batch(b->on_batch_arg, batch, batch->mark.index, batch->mark.term);
    }
    FAILPOINT(commitAfterPreCommitHook);
    return batch;
}

struct backend_batch *backend_batch_move(struct backend *b, uint64_t now_ms)
{
    ensure_lane(LANE_LOOP);
    bool is_wanted =
        space_wants_batch(b, now_ms) || can_name_next(b, b->taken_records, b->taken_ops);
    if (b->running != NULL || !is_wanted) {
        return NULL;
    }
    const struct tail_mark same = {
        .index = b->taken_index, .record_end = b->taken_records, .op_end = b->taken_ops};
    b->running = batch_create(b, &same, now_ms);
    return b->running;
}

void backend_batch_put(struct backend_batch *batch, unsigned bucket, struct slice key,
                       struct slice value)
{
    ensure(bucket < batch->backend->bucket_count);
    ensure(bucket != BACKEND_BUCKET_KEY);
    ARRAY_ROOM(batch->extra, batch->extra_count, batch->extra_cap, 8);
    struct tail_op *op = &batch->extra[batch->extra_count++];
    *op = (struct tail_op){
        .kind = TAIL_PUT,
        .bucket = bucket,
        .key = slice_cstr(arena_strndup(batch->arena, key.data, key.len)),
        .value = slice_make(arena_strndup(batch->arena, value.data, value.len), value.len),
    };
    op->key.len = key.len;
}

static int op_run(struct backend *b, struct bolt_bucket *const *buckets, const struct tail_op *op)
{
    ensure(buckets[op->bucket] != NULL);
    switch (op->kind) {
    case TAIL_PUT:
        return deferred_hold_put(b, op)
                   ? 0
                   : bolt_bucket_put_ref(buckets[op->bucket], op->key, op->value);
    case TAIL_DELETE: return bolt_bucket_delete_key(buckets[op->bucket], op->key);
    case TAIL_REMOVE_RECORD: return deferred_remove(b, buckets[op->bucket], op->rev);
    }
    return ERR_INVALID;
}

static int records_run(struct bolt_bucket *key_bucket, struct backend_batch *batch)
{
    int err = 0;
    for (uint64_t i = batch->records.first; err == 0 && i < batch->records.end; i++) {
        const struct tail_record *r = tail_ring_at(&batch->records, i);
        uint8_t *key = arena_alloc(batch->arena, BACKEND_TOMBSTONE_BYTES);
        size_t len = backend_rev_encode(r->rev, key);
        err = bolt_bucket_put_ref(key_bucket, slice_make(key, len), r->value);
    }
    return err;
}

static int ops_run(struct bolt_bucket *const *buckets, const struct backend_batch *batch)
{
    int err = deferred_retry(batch->backend, buckets);
    for (uint64_t i = batch->ops.first; err == 0 && i < batch->ops.end; i++) {
        err = op_run(batch->backend, buckets, tail_ring_at(&batch->ops, i));
    }
    for (size_t i = 0; err == 0 && i < batch->extra_count; i++) {
        err = op_run(batch->backend, buckets, &batch->extra[i]);
    }
    return err;
}

static int finish(struct backend_batch *batch)
{
    FAILPOINT(beforeCommit);
    int err = bolt_tx_commit_patiently(batch->tx);
    FAILPOINT(afterCommit);
    if (err == ERR_AGAIN) {
        return err;
    }
    batch->tx = NULL;
    bolt_db_numbers(batch->db, &batch->space.numbers);
    return err != 0 ? err
                    : backend_view_open(batch->backend, batch->backend->file, batch->mark.index,
                                        &batch->view);
}

/* Most of it is what a compaction removes, or a sweep moves. */
static bool is_upkeep(const struct backend_batch *batch)
{
    uint64_t records = batch->records.end - batch->records.first;
    return batch->space.sweep != NULL || batch->ops.end - batch->ops.first > records;
}

int backend_batch_commit(struct backend_batch *batch)
{
    ensure_lane(LANE_BACKEND);
    if (batch->tx != NULL) {
        return finish(batch);
    }
    struct backend *b = batch->backend;
    struct bolt_bucket *buckets[BACKEND_BUCKETS_MAX] = {NULL};
    struct bolt_tx *tx;
    FAILPOINT(beforeStartDBTxn);
    int err = bolt_tx_begin(batch->db, true, &tx);
    if (err != 0) {
        return err;
    }
    FAILPOINT(afterStartDBTxn);
    if (is_upkeep(batch) && !batch->space.is_urgent) {
        bolt_tx_gentle(tx, batch->space.is_disk_quick);
    }
    for (size_t i = 0; err == 0 && i < b->bucket_count; i++) {
        err = bolt_bucket_open(tx, NULL, 0, slice_cstr(b->bucket_names[i]), &buckets[i]);
    }
    if (err == 0) {
        bolt_bucket_pack(buckets[BACKEND_BUCKET_KEY]); /* revisions arrive in order */
        err = records_run(buckets[BACKEND_BUCKET_KEY], batch);
    }
    if (err == 0) {
        err = ops_run(buckets, batch);
    }
    if (err != 0) {
        bolt_tx_rollback(tx);
        return err;
    }
    space_run(&batch->space, tx);
    if (b->deferred.count == 0) { /* a new index file would omit records that are still stored */
        bolt_tx_index_set(tx, &batch->index);
    }
    batch->tx = tx;
    return finish(batch);
}

static void batch_destroy(struct backend_batch *batch)
{
    ensure(batch->view == NULL);
    arena_deinit(batch->arena);
    mem_free(batch->arena);
    tail_part_deinit(&batch->records);
    tail_part_deinit(&batch->ops);
    mem_free(batch->extra);
    mem_free(batch);
}

int backend_batch_done(struct backend *b, struct backend_batch *batch, int err)
{
    ensure(b->running == batch);
    ensure_lane(LANE_LOOP);
    ensure(batch->mark.index >= b->committed_index);
    b->running = NULL;
    if (batch->tx != NULL) {
        bolt_tx_give_up(batch->tx);
        err = ERR_NO_SPACE;
    }
    if (err == 0) {
        backend_view_unpin(b->view);
        b->view = batch->view;
        batch->view = NULL;
        b->committed_index = batch->mark.index;
        b->names.commits++;
        b->has_deferred = b->deferred.count > 0;
        tail_drop(&b->tail, &batch->mark);
        space_done(b, &batch->space);
    }
    if (batch->view != NULL) {
        backend_view_unpin(batch->view);
        batch->view = NULL;
    }
    batch_destroy(batch);
    return err;
}
