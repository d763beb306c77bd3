/* SPDX-License-Identifier: Apache-2.0
 *
 * Views (reference-counted bolt read transactions) and the reads that use them.
 *
 * A very large response, a hash or a snapshot may read one state while hundreds of later commits
 * happen. All readers that start at the same state share one view. The last of them ends the
 * transaction, which lets its pages be reused. A view may outlive its role as the backend's newest
 * view, but not the file, to which it holds a reference.
 */
#include <string.h>

#include "backend/internal.h"
#include "base/thread_role.h"

int backend_view_open(struct backend *b, struct backend_file *file, uint64_t index,
                      struct backend_view **out)
{
    struct backend_view *v = mem_zalloc(sizeof(*v));
    ensure(file->db != NULL);
    int err = bolt_tx_begin(file->db, false, &v->tx);
    if (err != 0) {
        mem_free(v);
        return err;
    }
    for (size_t i = 0; err == 0 && i < b->bucket_count; i++) {
        err = bolt_bucket_open(v->tx, NULL, 0, slice_cstr(b->bucket_names[i]), &v->buckets[i]);
    }
    if (err != 0) {
        bolt_tx_rollback(v->tx);
        mem_free(v);
        return err;
    }
    atomic_init(&v->refs, 1);
    atomic_fetch_add(&file->refs, 1);
    atomic_fetch_add(&b->open_views, 1);
    v->file = file;
    v->index = index;
    v->backend = b;
    *out = v;
    return 0;
}

struct backend_view *backend_view_acquire(struct backend *b)
{
    assert_thread(THREAD_MAIN);
    atomic_fetch_add(&b->view->refs, 1);
    return b->view;
}

void backend_view_release(struct backend_view *v)
{
    ensure(atomic_load(&v->refs) > 0);
    if (atomic_fetch_sub(&v->refs, 1) == 1) {
        bolt_tx_rollback(v->tx);
        atomic_fetch_sub(&v->backend->open_views, 1);
        backend_file_unref(v->file);
        mem_free(v);
    }
}

struct bolt_tx *backend_view_tx(struct backend_view *v)
{
    return v->tx;
}

uint64_t backend_view_index(const struct backend_view *v)
{
    return v->index;
}

void backend_record_multi_get(struct backend *b, const struct backend_rev *revs, size_t count,
                              struct backend_record *out)
{
    uint8_t bytes[BOLT_MULTI_GET_MAX][BACKEND_TOMBSTONE_BYTES];
    struct slice keys[BOLT_MULTI_GET_MAX];
    struct bolt_value values[BOLT_MULTI_GET_MAX];
    size_t file_slots[BOLT_MULTI_GET_MAX], file_count = 0;
    assert_thread(THREAD_MAIN); /* reads the write buffer */
    ensure(count <= BOLT_MULTI_GET_MAX);
    for (size_t i = 0; i < count; i++) {
        const struct write_buffer_record *r = write_buffer_find(&b->write_buffer, revs[i]);
        out[i] = (struct backend_record){.value = r != NULL ? r->value : SLICE_NULL};
        if (r == NULL) {
            uint8_t *key = bytes[file_count];
            keys[file_count] = slice_make(key, backend_rev_encode(revs[i], key));
            file_slots[file_count++] = i;
        }
    }
    if (file_count == 0) {
        return;
    }
    bolt_bucket_multi_get(b->view->buckets[BACKEND_BUCKET_KEY], keys, file_count, values);
    for (size_t i = 0; i < file_count; i++) {
        out[file_slots[i]] = (struct backend_record){.value = values[i].value, .page = values[i]};
    }
}

int backend_record_get(struct backend *b, struct backend_rev rev, struct backend_record *out)
{
    const struct write_buffer_record *r = write_buffer_find(&b->write_buffer, rev);
    assert_thread(THREAD_MAIN);
    if (r != NULL) {
        *out = (struct backend_record){.value = r->value};
        return 0;
    }
    uint8_t bytes[BACKEND_TOMBSTONE_BYTES];
    struct slice key = slice_make(bytes, backend_rev_encode(rev, bytes));
    struct bolt_bucket *bucket = b->view->buckets[BACKEND_BUCKET_KEY];
    struct bolt_value value;
    bolt_bucket_multi_get(bucket, &key, 1, &value);
    int err = 0;
    if (value.value.data == NULL) {
        bolt_value_release(&value);
        err = bolt_bucket_get(bucket, BOLT_READ_CACHED, key, &value);
    }
    if (err == 0) {
        *out = (struct backend_record){.value = value.value, .page = value};
    }
    return err;
}

int backend_view_record_get(struct backend_view *v, struct backend_rev rev,
                            struct backend_record *out)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    size_t len = backend_rev_encode(rev, key);
    return backend_view_get(v, BACKEND_BUCKET_KEY, slice_make(key, len), out);
}

void backend_view_record_prefetch(struct backend_view *v, struct backend_rev rev)
{
    uint8_t bytes[BACKEND_TOMBSTONE_BYTES];
    struct slice key = slice_make(bytes, backend_rev_encode(rev, bytes));
    struct bolt_value value;
    if (bolt_bucket_get(v->buckets[BACKEND_BUCKET_KEY], BOLT_READ_CACHED, key, &value) == 0) {
        bolt_value_release(&value);
    }
}

int backend_view_get(struct backend_view *v, unsigned bucket, struct slice key,
                     struct backend_record *out)
{
    ensure(bucket < BACKEND_BUCKETS_MAX);
    ensure(v->buckets[bucket] != NULL);
    struct bolt_value value;
    int err = bolt_bucket_get(v->buckets[bucket], 0, key, &value);
    if (err == 0) {
        *out = (struct backend_record){.value = value.value, .page = value};
    }
    return err;
}

void backend_record_release(struct backend_record *r)
{
    bolt_value_release(&r->page);
    *r = (struct backend_record){0};
}

size_t backend_leaves(struct backend *b, struct backend_rev rev, struct backend_leaf *out,
                      size_t max)
{
    enum { LEAVES_MAX = 64 };
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    struct bolt_leaf leaves[LEAVES_MAX];
    struct bolt_cursor c;
    assert_thread(THREAD_MAIN);
    bolt_cursor_init(&c, b->view->tx, b->view->buckets[BACKEND_BUCKET_KEY], BOLT_READ_CACHED);
    size_t n = bolt_cursor_leaves(&c, slice_make(key, backend_rev_encode(rev, key)), leaves,
                                  max < LEAVES_MAX ? max : LEAVES_MAX);
    for (size_t i = 0; i < n; i++) {
        struct backend_rev end = {.main = INT64_MAX};
        if (leaves[i].end.len > 0 && backend_rev_decode(leaves[i].end, &end) != 0) {
            n = i; /* not a revision key */
        }
        out[i] = (struct backend_leaf){.end = end.main, .bytes = leaves[i].bytes};
    }
    bolt_cursor_release(&c);
    return n;
}

/* ---- history ---- */

int64_t backend_buffer_first_rev(const struct backend *b)
{
    const struct seq_ring *r = &b->write_buffer.records;
    return r->first == r->end
               ? INT64_MAX
               : ((const struct write_buffer_record *)seq_ring_at(r, r->first))->rev.main;
}

bool backend_buffer_next(const struct backend *b, struct backend_rev from, struct backend_rev *out,
                         struct slice *value)
{
    const struct write_buffer_record *r = write_buffer_lower_bound(&b->write_buffer, from);
    assert_thread(THREAD_MAIN);
    if (r != NULL) {
        *out = r->rev;
        *value = r->value;
    }
    return r != NULL;
}

int backend_view_scan(struct backend_view *v, int64_t from,
                      int (*each)(void *arg, struct backend_rev rev, struct slice value), void *arg)
{
    ensure(from >= 0);
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    struct backend_rev rev = {.main = from};
    struct bolt_cursor c;
    struct bolt_item item;
    bolt_cursor_init(&c, v->tx, v->buckets[BACKEND_BUCKET_KEY], BOLT_READ_SCAN);
    int err = bolt_cursor_seek(&c, slice_make(key, backend_rev_encode(rev, key)), &item);
    while (err == 0) {
        err = backend_rev_decode(item.key, &rev);
        if (err != 0) {
            goto out;
        }
        err = each(arg, rev, item.value);
        if (err != 0) {
            goto out;
        }
        err = bolt_cursor_next(&c, &item);
    }
out:
    bolt_cursor_release(&c);
    return err;
}
