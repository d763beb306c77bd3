/* SPDX-License-Identifier: Apache-2.0 */
#include "backend/backend.h"

#include <string.h>

#include "backend/internal.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "bolt/whole_file.h"

static int open_file(const struct backend_options *o, struct backend_file **out)
{
    const struct bolt_options file = {
        .disk = o->disk,
        .path = o->path,
        .create = true,
        .no_sync = o->no_sync,
        .page_cache_bytes = o->page_cache_bytes,
        .on_lock_wait = o->on_lock_wait,
        .on_lock_wait_arg = o->on_lock_wait_arg,
        .items = o->items,
        .force_freelist_scan = o->force_freelist_scan,
        .record_bucket = o->bucket_names[BACKEND_BUCKET_KEY],
        .error = o->error,
    };
    struct bolt_db *db;
    assert_thread(THREAD_BACKEND | THREAD_WORKER | THREAD_WAL);
    int err = bolt_db_open(&file, &db);
    if (err != 0) {
        return err;
    }
    struct backend_file *f = mem_zalloc(sizeof(*f));
    atomic_init(&f->refs, 1);
    f->db = db;
    *out = f;
    return 0;
}

void backend_file_unref(struct backend_file *f)
{
    ensure(atomic_load(&f->refs) > 0);
    if (atomic_fetch_sub(&f->refs, 1) == 1) {
        bolt_db_close(f->db);
        mem_free(f);
    }
}

/* Creates the buckets that are missing. A file that has all of them is not written. */
static int create_buckets(struct backend *b)
{
    struct bolt_tx *tx;
    bool is_complete = true;
    int err = bolt_tx_begin(b->file->db, false, &tx);
    if (err != 0) {
        return err;
    }
    for (size_t i = 0; err == 0 && i < b->bucket_count; i++) {
        struct bolt_bucket *bucket;
        err = bolt_bucket_open(tx, NULL, 0, slice_cstr(b->bucket_names[i]), &bucket);
        if (err == ERR_NOT_FOUND) {
            is_complete = false;
            err = 0;
        }
    }
    bolt_tx_rollback(tx);
    if (err != 0 || is_complete) {
        return err;
    }
    err = bolt_tx_begin(b->file->db, true, &tx);
    if (err != 0) {
        return err;
    }
    for (size_t i = 0; err == 0 && i < b->bucket_count; i++) {
        struct bolt_bucket *bucket;
        err = bolt_bucket_create_if_missing(tx, NULL, slice_cstr(b->bucket_names[i]), &bucket);
    }
    if (err != 0) {
        bolt_tx_rollback(tx);
        return err;
    }
    return bolt_tx_commit(tx);
}

static void apply_options(struct backend *b, const struct backend_options *o)
{
    b->bucket_names = o->bucket_names;
    b->bucket_count = o->bucket_count;
    b->batch_interval_ms = o->batch_interval_ms ? o->batch_interval_ms : LIMIT_BATCH_INTERVAL_MS;
    b->batch_ops = o->batch_ops ? o->batch_ops : LIMIT_BATCH_OPS;
    b->write_buffer_bytes =
        o->write_buffer_bytes ? o->write_buffer_bytes : LIMIT_WRITE_BUFFER_BYTES;
    b->rate_limiter = o->rate_limiter;
    b->compaction_end_key = o->compaction_end_key;
    b->compaction_end_bucket = o->compaction_end_bucket;
    b->on_batch = o->on_batch;
    b->on_batch_arg = o->on_batch_arg;
}

int backend_open(const struct backend_options *opts, struct backend **out)
{
    ensure(opts->bucket_count > 0);
    ensure(opts->bucket_count <= BACKEND_BUCKETS_MAX);
    struct backend *b = mem_zalloc(sizeof(*b));
    apply_options(b, opts);
    write_buffer_init(&b->write_buffer);
    int err = open_file(opts, &b->file);
    if (err != 0) {
        goto free_backend;
    }
    err = create_buckets(b);
    if (err != 0) {
        goto close_file;
    }
    err = backend_view_open(b, b->file, 0, &b->view);
    if (err != 0) {
        goto close_file;
    }
    online_defrag_init(b, opts);
    /* no reference counts as written: the next batch writes none, whatever the file has now */
    b->index_refs.commits = 1;
    *out = b;
    return 0;

close_file:
    backend_file_unref(b->file);
free_backend:
    write_buffer_deinit(&b->write_buffer);
    mem_free(b);
    return err;
}

void backend_close(struct backend *b)
{
    ensure(b->in_flight == NULL);
    assert_thread(THREAD_MAIN);
    backend_view_release(b->view);
    ensure(atomic_load(&b->open_views) == 0);
    online_defrag_deinit(b);
    deferred_deinit(&b->deferred);
    backend_file_unref(b->file);
    write_buffer_deinit(&b->write_buffer);
    mem_free(b);
}

uint8_t *backend_record_add(struct backend *b, struct backend_rev rev, size_t len)
{
    struct write_buffer *t = &b->write_buffer;
    ensure(rev.main > 0);
    ensure(rev.sub >= 0);
    if (t->records.end > t->records.first) {
        const struct write_buffer_record *last = seq_ring_at(&t->records, t->records.end - 1);
        ensure(last->rev.main < rev.main ||
               (last->rev.main == rev.main && last->rev.sub < rev.sub));
    }
    uint8_t *p = write_buffer_alloc(t, len);
    struct write_buffer_record *r = seq_ring_push(&t->records);
    *r = (struct write_buffer_record){rev, slice_make(p, len)};
    return p;
}

void backend_record_remove(struct backend *b, struct backend_rev rev, uint64_t leaf_bytes)
{
    struct write_buffer_op *op = seq_ring_push(&b->write_buffer.ops);
    const struct index_refs *n = &b->index_refs;
    /* A record removed above the index file's revision would remain in the index file only. */
    ensure(n->current.rev == 0 || rev.main <= n->current.rev || (n->has_next && n->next.rev == 0));
    /* etcd never writes revision 0, but a file may contain it and be compacted */
    ensure(rev.main >= 0);
    *op = (struct write_buffer_op){
        .kind = WRITE_BUFFER_REMOVE_RECORD, .bucket = BACKEND_BUCKET_KEY, .rev = rev};
    b->write_buffer.leaf_bytes += leaf_bytes;
}

void backend_put(struct backend *b, unsigned bucket, struct slice key, struct slice value)
{
    ensure(bucket < b->bucket_count);
    ensure(bucket != BACKEND_BUCKET_KEY);
    struct slice k = write_buffer_copy(&b->write_buffer, key);
    struct slice v = write_buffer_copy(&b->write_buffer, value);
    struct write_buffer_op *op = seq_ring_push(&b->write_buffer.ops);
    *op =
        (struct write_buffer_op){.kind = WRITE_BUFFER_PUT, .bucket = bucket, .key = k, .value = v};
}

void backend_delete(struct backend *b, unsigned bucket, struct slice key)
{
    ensure(bucket < b->bucket_count);
    ensure(bucket != BACKEND_BUCKET_KEY);
    struct slice k = write_buffer_copy(&b->write_buffer, key);
    struct write_buffer_op *op = seq_ring_push(&b->write_buffer.ops);
    *op = (struct write_buffer_op){.kind = WRITE_BUFFER_DELETE, .bucket = bucket, .key = k};
}

/* Returns `last` if it is not in a batch yet and has no changes, so that its index can be advanced
 * in place. A mark with changes keeps its index: if every empty step advanced it, a lagging WAL
 * would never reach it. */
static struct write_buffer_mark *empty_mark(const struct backend *b, struct write_buffer_mark *last)
{
    const struct seq_ring *marks = &b->write_buffer.marks;
    if (last == NULL || last->index <= b->batched_index) {
        return NULL;
    }
    uint64_t records = b->batched_records, ops = b->batched_ops;
    if (marks->end - marks->first > 1) {
        const struct write_buffer_mark *before = seq_ring_at(marks, marks->end - 2);
        records = before->record_end;
        ops = before->op_end;
    }
    return last->record_end == records && last->op_end == ops ? last : NULL;
}

static struct write_buffer_mark current_mark(const struct write_buffer *t)
{
    return (struct write_buffer_mark){.record_end = t->records.end,
                                      .op_end = t->ops.end,
                                      .slab_end = t->slabs.end,
                                      .byte_end = t->written,
                                      .leaf_end = t->leaf_bytes};
}

void backend_entry_begin(struct backend *b)
{
    b->entry_start = current_mark(&b->write_buffer);
}

void backend_multistep_begin(struct backend *b)
{
    ensure(!b->in_multistep);
    b->in_multistep = true;
    b->multistep_start = b->entry_start;
}

void backend_multistep_end(struct backend *b)
{
    ensure(b->in_multistep);
    b->in_multistep = false;
    b->multistep_end = current_mark(&b->write_buffer);
}

static uint64_t overlap(uint64_t first, uint64_t from, uint64_t to)
{
    from = from > first ? from : first;
    return to > from ? to - from : 0;
}

void backend_seal(struct backend *b, uint64_t index, uint64_t term, uint64_t now_ms)
{
    struct write_buffer *t = &b->write_buffer;
    struct write_buffer_mark end = b->in_multistep ? b->multistep_start : current_mark(t);
    ensure(index >= b->sealed_index);
    assert_thread(THREAD_MAIN);
    struct write_buffer_mark *last = NULL;
    if (t->marks.end > t->marks.first) {
        last = seq_ring_at(&t->marks, t->marks.end - 1);
    }
    bool is_change = end.record_end > (last ? last->record_end : b->batched_records) ||
                     end.op_end > (last ? last->op_end : b->batched_ops);
    b->sealed_index = index;
    b->sealed_term = term;
    struct write_buffer_mark *empty = is_change ? NULL : empty_mark(b, last);
    if (empty != NULL) {
        empty->index = index;
        empty->term = term;
        return;
    }
    if (!is_change && index == (last != NULL ? last->index : b->batched_index)) {
        return;
    }
    struct write_buffer_mark *m = seq_ring_push(&t->marks);
    end.index = index;
    end.term = term;
    if (!is_change) {
        *m = end; /* as in etcd, an entry that changes nothing reaches no failpoint */
        return;
    }
    FAILPOINT(beforeWritebackBuf);
    *m = end;
    FAILPOINT(afterWritebackBuf);
    if (b->first_seal_ms == 0) {
        b->first_seal_ms = now_ms + 1;
    }
}

void backend_shrink_cache(struct backend *b)
{
    bolt_db_shrink_cache(b->file->db);
}

bool backend_is_full(const struct backend *b)
{
    const struct write_buffer *t = &b->write_buffer;
    uint64_t buffered = (t->records.end - t->records.first) + (t->ops.end - t->ops.first);
    uint64_t bytes = t->bytes;
    /* one large entry does not block the entries after it */
    if (b->multistep_end.record_end > t->records.first) {
        buffered -=
            overlap(t->records.first, b->multistep_start.record_end, b->multistep_end.record_end);
        uint64_t multistep_bytes =
            overlap(t->dropped, b->multistep_start.byte_end, b->multistep_end.byte_end);
        bytes -= multistep_bytes < bytes ? multistep_bytes : bytes;
    }
    return bytes > b->write_buffer_bytes ||
           buffered > (uint64_t)b->batch_ops * LIMIT_WRITE_BUFFER_BATCHES;
}

/* Client records do not count. Otherwise a heavy write load would starve the compaction that it
 * depends on. */
bool backend_compaction_must_wait(const struct backend *b)
{
    const struct write_buffer *t = &b->write_buffer;
    uint64_t ops_max =
        (uint64_t)b->batch_ops * LIMIT_WRITE_BUFFER_BATCHES / LIMIT_BACKGROUND_OPS_DIVISOR;
    return b->has_deferred || t->ops.end - t->ops.first > ops_max ||
           t->leaf_bytes - t->leaf_bytes_dropped >=
               u64_min(b->defrag.leaf_bytes_max, b->write_buffer_bytes);
}

bool backend_is_dirty(const struct backend *b)
{
    const struct seq_ring *marks = &b->write_buffer.marks;
    ensure(b->sealed_index >= b->batched_index);
    if (b->in_multistep) {
        return true;
    }
    if (marks->end == marks->first) {
        return b->sealed_index > b->batched_index;
    }
    const struct write_buffer_mark *last = seq_ring_at(marks, marks->end - 1);
    return last->record_end > b->batched_records || last->op_end > b->batched_ops ||
           b->sealed_index > b->batched_index;
}

bool backend_is_busy(const struct backend *b)
{
    return b->in_flight != NULL;
}

uint64_t backend_position(const struct backend *b)
{
    return b->write_buffer.records.end + b->write_buffer.ops.end;
}

uint64_t backend_committed_position(const struct backend *b)
{
    ensure(b->write_buffer.records.first <= b->batched_records);
    return b->write_buffer.records.first + b->write_buffer.ops.first;
}

uint64_t backend_due_ms(const struct backend *b)
{
    uint64_t due = b->first_seal_ms == 0 ? UINT64_MAX : b->first_seal_ms - 1 + b->batch_interval_ms;
    return u64_min(due, online_defrag_due_ms(b));
}

uint64_t backend_committed_index(const struct backend *b)
{
    ensure(b->committed_index <= b->batched_index);
    return b->committed_index;
}

void backend_committed_index_init(struct backend *b, uint64_t index, uint64_t term)
{
    ensure(b->committed_index == 0);
    ensure(b->sealed_index == 0);
    b->committed_index = b->sealed_index = b->batched_index = index;
    b->sealed_term = term;
    b->view->index = index;
}

uint64_t backend_size_bytes(const struct backend *b)
{
    return bolt_db_size_bytes(b->file->db);
}

uint64_t backend_reported_size_bytes(const struct backend *b)
{
    enum { SLACK_BYTES = 32 << 20 };
    uint64_t size = backend_size_bytes(b), file = bolt_db_file_bytes(b->file->db);
    return file > size + SLACK_BYTES && b->defrag.stage != DEFRAG_TRUNCATING ? file : size;
}

int backend_check_file(struct backend *b)
{
    assert_thread(THREAD_BACKEND);
    return bolt_db_check_file(b->file->db);
}

uint64_t backend_size_in_use_bytes(const struct backend *b)
{
    return bolt_db_in_use_bytes(b->file->db);
}

bool backend_has_record_mismatch(const struct backend *b)
{
    return b->defrag.stats.has_record_mismatch;
}

struct bolt_corruption backend_corruption(const struct backend *b)
{
    return bolt_db_corruption(b->file->db);
}

enum bolt_freelist_state backend_freelist_state(const struct backend *b)
{
    return bolt_db_freelist_state(b->file->db);
}

int backend_page_repair(struct backend *b, const struct bolt_missing_page *missing,
                        const struct bolt_item *items, size_t count)
{
    return bolt_page_repair(b->file->db, missing, items, count);
}

bool backend_has_deferred_removals(const struct backend *b)
{
    return b->has_deferred;
}

uint32_t backend_open_views(const struct backend *b)
{
    return atomic_load(&b->open_views);
}

bool backend_has_readers(const struct backend *b)
{
    /* The backend itself holds one reference to the newest view. */
    return atomic_load(&b->open_views) > 1 || atomic_load(&b->view->refs) > 1;
}

void backend_error(struct backend *b, struct buf *error)
{
    bolt_db_error(b->file->db, error);
}

void backend_check(const struct backend *b)
{
    write_buffer_check(&b->write_buffer);
    ensure(b->committed_index <= b->batched_index);
    ensure(b->batched_index <= b->sealed_index);
    ensure(b->batched_records <= b->write_buffer.records.end);
    ensure(b->batched_ops <= b->write_buffer.ops.end);
}
