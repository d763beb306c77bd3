/* SPDX-License-Identifier: Apache-2.0 */
#include "backend/write_buffer.h"

#include <string.h>

enum {
    CHUNK_ELEMENTS = 256,
    CHUNKS_MIN = 8,
    SLAB_BYTES = 256 * 1024,
};

void *seq_ring_at(const struct seq_ring *r, uint64_t seq)
{
    ensure(seq >= r->first);
    ensure(seq < r->end);
    return r->chunks[(size_t)(seq / CHUNK_ELEMENTS) & (r->cap - 1)] +
           (size_t)(seq % CHUNK_ELEMENTS) * r->elem_size;
}

/* Returns the number of chunks that [from, to) touches. */
static size_t chunk_count(uint64_t from, uint64_t to)
{
    return (size_t)((to + CHUNK_ELEMENTS - 1) / CHUNK_ELEMENTS - from / CHUNK_ELEMENTS);
}

/* Copies the pointers to the chunks of [from, to) into a new ring with capacity `cap`. */
static uint8_t **chunks_copy(const struct seq_ring *r, uint64_t from, uint64_t to, size_t cap)
{
    uint8_t **chunks = mem_alloc_array(cap, sizeof(*chunks));
    ensure((cap & (cap - 1)) == 0);
    uint64_t first = from / CHUNK_ELEMENTS;
    for (uint64_t p = first; p < first + chunk_count(from, to); p++) {
        chunks[(size_t)p & (cap - 1)] = r->chunks[(size_t)p & (r->cap - 1)];
    }
    return chunks;
}

static void chunk_add(struct seq_ring *r)
{
    ensure(r->elem_size > 0);
    if (chunk_count(r->first, r->end) == r->cap) {
        size_t cap = r->cap == 0 ? CHUNKS_MIN : r->cap * 2;
        uint8_t **chunks = chunks_copy(r, r->first, r->end, cap);
        mem_free(r->chunks);
        r->chunks = chunks;
        r->cap = cap;
    }
    r->chunks[(size_t)(r->end / CHUNK_ELEMENTS) & (r->cap - 1)] =
        mem_alloc_array(CHUNK_ELEMENTS, r->elem_size);
}

void *seq_ring_push(struct seq_ring *r)
{
    if (r->end % CHUNK_ELEMENTS == 0) {
        chunk_add(r);
    }
    r->end++;
    return seq_ring_at(r, r->end - 1);
}

static void ring_drop(struct seq_ring *r, uint64_t first)
{
    ensure(first >= r->first);
    ensure(first <= r->end);
    for (uint64_t p = r->first / CHUNK_ELEMENTS; p < first / CHUNK_ELEMENTS; p++) {
        mem_free(r->chunks[(size_t)p & (r->cap - 1)]);
    }
    r->first = first;
}

struct seq_ring seq_ring_slice(const struct seq_ring *r, uint64_t from, uint64_t to)
{
    ensure(from >= r->first);
    ensure(to <= r->end);
    struct seq_ring part = *r;
    part.first = from;
    part.end = to;
    part.cap = 1;
    while (part.cap < chunk_count(from, to)) {
        part.cap *= 2;
    }
    part.chunks = chunks_copy(r, from, to, part.cap);
    return part;
}

void seq_ring_slice_deinit(struct seq_ring *part)
{
    mem_free(part->chunks);
    part->chunks = NULL;
}

static void ring_deinit(struct seq_ring *r)
{
    ring_drop(r, r->end);
    if (r->end % CHUNK_ELEMENTS != 0) {
        mem_free(r->chunks[(size_t)(r->end / CHUNK_ELEMENTS) & (r->cap - 1)]);
    }
    mem_free(r->chunks);
}

static void ring_init(struct seq_ring *r, size_t elem_size)
{
    *r = (struct seq_ring){.elem_size = elem_size};
}

void write_buffer_init(struct write_buffer *t)
{
    *t = (struct write_buffer){0};
    ring_init(&t->records, sizeof(struct write_buffer_record));
    ring_init(&t->ops, sizeof(struct write_buffer_op));
    ring_init(&t->marks, sizeof(struct write_buffer_mark));
    ring_init(&t->slabs, sizeof(struct write_buffer_slab));
}

static void slab_release(struct write_buffer *t, struct write_buffer_slab *s)
{
    ensure(t->bytes >= s->len);
    t->bytes -= s->len;
    if (!HAS_ASAN && s->cap == SLAB_BYTES && t->spare == NULL) {
        t->spare = s->data;
    } else {
        mem_free(s->data);
    }
}

void write_buffer_deinit(struct write_buffer *t)
{
    for (uint64_t i = t->slabs.first; i < t->slabs.end; i++) {
        slab_release(t, seq_ring_at(&t->slabs, i));
    }
    mem_free(t->spare);
    ring_deinit(&t->records);
    ring_deinit(&t->ops);
    ring_deinit(&t->marks);
    ring_deinit(&t->slabs);
}

uint8_t *write_buffer_alloc(struct write_buffer *t, size_t len)
{
    struct write_buffer_slab *s = NULL;
    if (t->slabs.end > t->slabs.first) {
        s = seq_ring_at(&t->slabs, t->slabs.end - 1);
    }
    if (s == NULL || s->cap - s->len < len) {
        s = seq_ring_push(&t->slabs);
        bool is_standard = len <= SLAB_BYTES;
        *s = (struct write_buffer_slab){.cap = is_standard ? SLAB_BYTES : len};
        if (is_standard && t->spare != NULL) {
            s->data = t->spare;
            t->spare = NULL;
        } else {
            s->data = mem_alloc(s->cap);
        }
    }
    ensure(len <= s->cap - s->len);
    uint8_t *p = s->data + s->len;
    s->len += len;
    t->bytes += len;
    t->written += len;
    return p;
}

struct slice write_buffer_copy(struct write_buffer *t, struct slice s)
{
    if (s.len == 0) {
        return SLICE_NULL;
    }
    uint8_t *p = write_buffer_alloc(t, s.len);
    memcpy(p, s.data, s.len);
    return slice_make(p, s.len);
}

static int rev_compare(struct backend_rev a, struct backend_rev b)
{
    if (a.main != b.main) {
        return a.main < b.main ? -1 : 1;
    }
    if (a.sub == b.sub) {
        return 0;
    }
    return a.sub < b.sub ? -1 : 1;
}

const struct write_buffer_record *write_buffer_lower_bound(const struct write_buffer *t,
                                                           struct backend_rev rev)
{
    uint64_t lo = t->records.first, hi = t->records.end;
    while (lo < hi) {
        uint64_t mid = lo + (hi - lo) / 2;
        const struct write_buffer_record *r = seq_ring_at(&t->records, mid);
        if (rev_compare(r->rev, rev) < 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo < t->records.end ? seq_ring_at(&t->records, lo) : NULL;
}

const struct write_buffer_record *write_buffer_find(const struct write_buffer *t,
                                                    struct backend_rev rev)
{
    const struct write_buffer_record *r = write_buffer_lower_bound(t, rev);
    bool is_match =
        r != NULL && rev_compare(r->rev, rev) == 0 && r->rev.is_tombstone == rev.is_tombstone;
    return is_match ? r : NULL;
}

void write_buffer_drop(struct write_buffer *t, const struct write_buffer_mark *upto)
{
    struct write_buffer_mark m = *upto;
    ring_drop(&t->records, m.record_end);
    ring_drop(&t->ops, m.op_end);
    /* byte_end is 0 for a maintenance batch */
    t->dropped = m.byte_end > t->dropped ? m.byte_end : t->dropped;
    t->leaf_bytes_dropped = m.leaf_end > t->leaf_bytes_dropped ? m.leaf_end : t->leaf_bytes_dropped;
    ensure(t->dropped <= t->written);
    while (t->marks.first < t->marks.end) {
        const struct write_buffer_mark *front = seq_ring_at(&t->marks, t->marks.first);
        if (front->index > m.index || front->record_end > m.record_end ||
            front->op_end > m.op_end) {
            break;
        }
        ring_drop(&t->marks, t->marks.first + 1);
    }
    /* The slab that was open at the mark may also hold later data, so it is kept. */
    while (t->slabs.first + 1 < m.slab_end) {
        slab_release(t, seq_ring_at(&t->slabs, t->slabs.first));
        ring_drop(&t->slabs, t->slabs.first + 1);
    }
    bool is_empty = t->records.first == t->records.end && t->ops.first == t->ops.end;
    while (is_empty && t->slabs.first < t->slabs.end) {
        slab_release(t, seq_ring_at(&t->slabs, t->slabs.first));
        ring_drop(&t->slabs, t->slabs.first + 1);
    }
}

void write_buffer_check(const struct write_buffer *t)
{
    struct backend_rev last = {0, -1, false};
    for (uint64_t i = t->records.first; i < t->records.end; i++) {
        const struct write_buffer_record *r = seq_ring_at(&t->records, i);
        ensure(rev_compare(last, r->rev) < 0);
        last = r->rev;
    }
    uint64_t index = 0, record_end = 0, op_end = 0;
    for (uint64_t i = t->marks.first; i < t->marks.end; i++) {
        const struct write_buffer_mark *m = seq_ring_at(&t->marks, i);
        ensure(m->index >= index);
        ensure(m->record_end >= record_end);
        ensure(m->op_end >= op_end);
        ensure(m->record_end <= t->records.end);
        ensure(m->op_end <= t->ops.end);
        index = m->index;
        record_end = m->record_end;
        op_end = m->op_end;
    }
}
