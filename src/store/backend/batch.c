/* SPDX-License-Identifier: Apache-2.0
 *
 * Batches: hands sealed segments to the backend thread, commits them, and publishes the result.
 *
 * A batch is the part of the write buffer up to a mark. That part neither moves nor is dropped
 * until the batch is finished, so the main thread can keep appending. The mark's index and term are
 * written in the same transaction (on_batch).
 *
 * Invariants:
 * - H1: The mark is at or below the durable WAL index, so the file is never ahead of the log.
 * - H2: One batch is in flight at a time, and the next starts where it ended.
 *
 * Thread: prepare and finish on the main thread, commit on the backend thread (asserted).
 * The mutant SEAL_PAST_DURABLE in test/crash breaks H1 and must be detected.
 */
#include <string.h>

#include "backend/internal.h"
#include "base/array.h"
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "base/rate_limiter.h"
#include "bolt/shrink.h"

/* Returns the last mark at or below durable_index, or NULL if there is none or it is already in a
 * batch. */
static const struct write_buffer_mark *last_durable_mark(const struct backend *b,
                                                         uint64_t durable_index)
{
    const struct seq_ring *marks = &b->write_buffer.marks;
    ensure(b->batched_index >= b->committed_index);
    for (uint64_t seq = marks->end; seq > marks->first; seq--) {
        const struct write_buffer_mark *m = seq_ring_at(marks, seq - 1);
        if (m->index <= durable_index) {
            return m->index > b->batched_index || m->record_end > b->batched_records ||
                           m->op_end > b->batched_ops
                       ? m
                       : NULL;
        }
    }
    return NULL;
}

static bool is_due(const struct backend *b, uint64_t now_ms)
{
    uint64_t ops = (b->write_buffer.records.end - b->batched_records) +
                   (b->write_buffer.ops.end - b->batched_ops);
    ensure(b->write_buffer.records.end >= b->batched_records);
    ensure(b->write_buffer.ops.end >= b->batched_ops);
    return ops >= b->batch_ops ||
           (b->first_seal_ms != 0 && now_ms + 1 >= b->first_seal_ms + b->batch_interval_ms);
}

/* ---- index file reference ---- */

void backend_index_set(struct backend *b, const struct bolt_index_ref *index)
{
    struct index_refs *n = &b->index_refs;
    struct bolt_index_ref stored = bolt_tx_index(b->view->tx);
    assert_thread(THREAD_MAIN);
    if (b->batched_records == 0 && b->batched_ops == 0 && index->rev == stored.rev &&
        /* at startup, keep the reference that the file already has */
        memcmp(index->id, stored.id, sizeof(stored.id)) == 0) {
        n->current = *index;
        n->has_next = false;
        return;
    }
    n->next = *index;
    n->has_next = true;
    n->from_records = index->rev == 0 ? 0 : b->write_buffer.records.end;
    /* records removed from the index must be removed from the file first */
    n->from_ops = index->rev == 0 ? 0 : b->write_buffer.ops.end;
}

struct bolt_index_ref backend_index(const struct backend *b)
{
    return b->index_refs.current;
}

uint64_t backend_index_commits(const struct backend *b)
{
    return b->index_refs.has_next ? 0 : b->index_refs.commits;
}

static bool can_switch_index_ref(const struct backend *b, uint64_t records, uint64_t ops)
{
    const struct index_refs *n = &b->index_refs;
    return n->has_next && records >= n->from_records && ops >= n->from_ops;
}

static struct bolt_index_ref index_ref_for_batch(struct backend *b,
                                                 const struct write_buffer_mark *m)
{
    struct index_refs *n = &b->index_refs;
    if (can_switch_index_ref(b, m->record_end, m->op_end)) {
        n->current = n->next;
        n->has_next = false;
        n->commits = 0;
    }
    return n->current;
}

static struct backend_batch *batch_create(struct backend *b, const struct write_buffer_mark *m,
                                          uint64_t now_ms)
{
    ensure(m->record_end >= b->batched_records);
    ensure(m->op_end >= b->batched_ops);
    struct backend_batch *batch = mem_zalloc(sizeof(*batch));
    batch->backend = b;
    batch->db = b->file->db;
    batch->mark = *m;
    batch->arena = mem_alloc(sizeof(*batch->arena));
    arena_init(batch->arena, 4096);
    batch->records = seq_ring_slice(&b->write_buffer.records, b->batched_records, m->record_end);
    batch->ops = seq_ring_slice(&b->write_buffer.ops, b->batched_ops, m->op_end);
    online_defrag_plan(b, &batch->defrag, now_ms);
    batch->index = index_ref_for_batch(b, m);
    return batch;
}

struct backend_batch *backend_batch_prepare(struct backend *b, uint64_t durable_index,
                                            uint64_t now_ms, bool force)
{
    assert_thread(THREAD_MAIN);
    if (b->in_flight != NULL || !(force || is_due(b, now_ms))) {
        return NULL;
    }
    const struct write_buffer_mark *m = last_durable_mark(b, durable_index);
    if (m == NULL) {
        return NULL;
    }
/* test/crash verifies that breaking this rule is detected */
#ifndef CAIRN_MUTANT_SEAL_PAST_DURABLE
    ensure(m->index <= durable_index);
#endif
    rate_limiter_on_client_write(b->rate_limiter, m->byte_end - b->write_buffer.dropped);
    struct backend_batch *batch = batch_create(b, m, now_ms);
    b->batched_records = m->record_end;
    b->batched_ops = m->op_end;
    b->batched_index = m->index;
    bool has_remainder = b->write_buffer.records.end > b->batched_records ||
                         b->write_buffer.ops.end > b->batched_ops;
    b->first_seal_ms = has_remainder ? now_ms + 1 : 0;
    b->in_flight = batch;
    FAILPOINT(commitBeforePreCommitHook);
    if (b->on_batch != NULL) {
        b->on_batch(b->on_batch_arg, batch, batch->mark.index, batch->mark.term);
    }
    FAILPOINT(commitAfterPreCommitHook);
    return batch;
}

struct backend_batch *backend_batch_prepare_maintenance(struct backend *b, uint64_t now_ms)
{
    assert_thread(THREAD_MAIN);
    bool is_wanted = online_defrag_wants_batch(b, now_ms) ||
                     can_switch_index_ref(b, b->batched_records, b->batched_ops);
    if (b->in_flight != NULL || !is_wanted) {
        return NULL;
    }
    const struct write_buffer_mark unchanged = {
        .index = b->batched_index, .record_end = b->batched_records, .op_end = b->batched_ops};
    b->in_flight = batch_create(b, &unchanged, now_ms);
    return b->in_flight;
}

void backend_batch_put(struct backend_batch *batch, unsigned bucket, struct slice key,
                       struct slice value)
{
    ensure(bucket < batch->backend->bucket_count);
    ensure(bucket != BACKEND_BUCKET_KEY);
    ARRAY_RESERVE(batch->extra, batch->extra_count, batch->extra_cap, 8);
    struct write_buffer_op *op = &batch->extra[batch->extra_count++];
    *op = (struct write_buffer_op){
        .kind = WRITE_BUFFER_PUT,
        .bucket = bucket,
        .key = slice_cstr(arena_strndup(batch->arena, key.data, key.len)),
        .value = slice_make(arena_strndup(batch->arena, value.data, value.len), value.len),
    };
    op->key.len = key.len;
}

static int apply_op(struct backend *b, struct bolt_bucket *const *buckets,
                    const struct write_buffer_op *op)
{
    ensure(buckets[op->bucket] != NULL);
    switch (op->kind) {
    case WRITE_BUFFER_PUT:
        return deferred_hold_put(b, op)
                   ? 0
                   : bolt_bucket_put_ref(buckets[op->bucket], op->key, op->value);
    case WRITE_BUFFER_DELETE: return bolt_bucket_delete_key(buckets[op->bucket], op->key);
    case WRITE_BUFFER_REMOVE_RECORD: return deferred_remove(b, buckets[op->bucket], op->rev);
    }
    return ERR_INVALID;
}

static int apply_records(struct bolt_bucket *key_bucket, struct backend_batch *batch)
{
    int err = 0;
    for (uint64_t i = batch->records.first; err == 0 && i < batch->records.end; i++) {
        const struct write_buffer_record *r = seq_ring_at(&batch->records, i);
        uint8_t *key = arena_alloc(batch->arena, BACKEND_TOMBSTONE_BYTES);
        size_t len = backend_rev_encode(r->rev, key);
        err = bolt_bucket_put_ref(key_bucket, slice_make(key, len), r->value);
    }
    return err;
}

static int apply_ops(struct bolt_bucket *const *buckets, const struct backend_batch *batch)
{
    int err = deferred_retry(batch->backend, buckets);
    for (uint64_t i = batch->ops.first; err == 0 && i < batch->ops.end; i++) {
        err = apply_op(batch->backend, buckets, seq_ring_at(&batch->ops, i));
    }
    for (size_t i = 0; err == 0 && i < batch->extra_count; i++) {
        err = apply_op(batch->backend, buckets, &batch->extra[i]);
    }
    return err;
}

static int commit_and_open_view(struct backend_batch *batch)
{
    FAILPOINT(beforeCommit);
    int err = bolt_tx_try_commit(batch->tx);
    FAILPOINT(afterCommit);
    if (err == ERR_AGAIN) {
        return err;
    }
    batch->tx = NULL;
    bolt_db_stats(batch->db, &batch->defrag.stats);
    if (err != 0) {
        return err;
    }
    return backend_view_open(batch->backend, batch->backend->file, batch->mark.index, &batch->view);
}

/* Returns true if the batch relocates pages or consists mostly of compaction removals. */
static bool is_background_batch(const struct backend_batch *batch)
{
    uint64_t records = batch->records.end - batch->records.first;
    return batch->defrag.relocation != NULL || batch->ops.end - batch->ops.first > records;
}

int backend_batch_commit(struct backend_batch *batch)
{
    assert_thread(THREAD_BACKEND);
    if (batch->tx != NULL) {
        return commit_and_open_view(batch);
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
    if (is_background_batch(batch) && !batch->defrag.is_urgent) {
        bolt_tx_set_low_priority(tx);
    }
    for (size_t i = 0; err == 0 && i < b->bucket_count; i++) {
        err = bolt_bucket_open(tx, NULL, 0, slice_cstr(b->bucket_names[i]), &buckets[i]);
    }
    if (err == 0) {
        bolt_bucket_pack(buckets[BACKEND_BUCKET_KEY]); /* revisions arrive in order */
        err = apply_records(buckets[BACKEND_BUCKET_KEY], batch);
    }
    if (err == 0) {
        err = apply_ops(buckets, batch);
    }
    if (err != 0) {
        bolt_tx_rollback(tx);
        return err;
    }
    online_defrag_run(&batch->defrag, tx);
    if (b->deferred.count == 0) { /* a new index file would omit records that are still stored */
        bolt_tx_index_set(tx, &batch->index);
    }
    batch->tx = tx;
    return commit_and_open_view(batch);
}

static void batch_destroy(struct backend_batch *batch)
{
    ensure(batch->view == NULL);
    arena_deinit(batch->arena);
    mem_free(batch->arena);
    seq_ring_slice_deinit(&batch->records);
    seq_ring_slice_deinit(&batch->ops);
    mem_free(batch->extra);
    mem_free(batch);
}

int backend_batch_finish(struct backend *b, struct backend_batch *batch, int err)
{
    ensure(b->in_flight == batch);
    assert_thread(THREAD_MAIN);
    ensure(batch->mark.index >= b->committed_index);
    b->in_flight = NULL;
    if (batch->tx != NULL) {
        bolt_tx_abort_commit(batch->tx);
        err = ERR_NO_SPACE;
    }
    if (err == 0) {
        backend_view_release(b->view);
        b->view = batch->view;
        batch->view = NULL;
        b->committed_index = batch->mark.index;
        b->index_refs.commits++;
        b->has_deferred = b->deferred.count > 0;
        write_buffer_drop(&b->write_buffer, &batch->mark);
        online_defrag_on_commit(b, &batch->defrag);
    }
    if (batch->view != NULL) {
        backend_view_release(batch->view);
        batch->view = NULL;
    }
    batch_destroy(batch);
    return err;
}
