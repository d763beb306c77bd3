/* SPDX-License-Identifier: Apache-2.0 */
#include "backend/tail.h"

#include <string.h>

enum {
    TAIL_PIECE = 256, /* elements */
    TAIL_PIECES_MIN = 8,
    TAIL_SLAB_BYTES = 256 * 1024,
};

void *tail_ring_at(const struct tail_ring *r, uint64_t seq)
{
    ensure(seq >= r->first);
    ensure(seq < r->end);
    return r->pieces[(size_t)(seq / TAIL_PIECE) & (r->cap - 1)] +
           (size_t)(seq % TAIL_PIECE) * r->elem;
}

/* Pieces of [from, to); the last one may have room. */
static size_t pieces_of(uint64_t from, uint64_t to)
{
    return (size_t)((to + TAIL_PIECE - 1) / TAIL_PIECE - from / TAIL_PIECE);
}

/* Those of [from, to) into a ring of cap of them. */
static uint8_t **pieces_copy(const struct tail_ring *r, uint64_t from, uint64_t to, size_t cap)
{
    uint8_t **pieces = mem_alloc_array(cap, sizeof(*pieces));
    ensure((cap & (cap - 1)) == 0);
    uint64_t first = from / TAIL_PIECE;
    for (uint64_t p = first; p < first + pieces_of(from, to); p++) {
        pieces[(size_t)p & (cap - 1)] = r->pieces[(size_t)p & (r->cap - 1)];
    }
    return pieces;
}

static void piece_add(struct tail_ring *r)
{
    ensure(r->elem > 0);
    if (pieces_of(r->first, r->end) == r->cap) {
        size_t cap = r->cap == 0 ? TAIL_PIECES_MIN : r->cap * 2;
        uint8_t **pieces = pieces_copy(r, r->first, r->end, cap);
        mem_free(r->pieces);
        r->pieces = pieces;
        r->cap = cap;
    }
    r->pieces[(size_t)(r->end / TAIL_PIECE) & (r->cap - 1)] = mem_alloc_array(TAIL_PIECE, r->elem);
}

void *tail_ring_push(struct tail_ring *r)
{
    if (r->end % TAIL_PIECE == 0) {
        piece_add(r);
    }
    r->end++;
    return tail_ring_at(r, r->end - 1);
}

static void ring_drop(struct tail_ring *r, uint64_t first)
{
    ensure(first >= r->first);
    ensure(first <= r->end);
    for (uint64_t p = r->first / TAIL_PIECE; p < first / TAIL_PIECE; p++) {
        mem_free(r->pieces[(size_t)p & (r->cap - 1)]);
    }
    r->first = first;
}

struct tail_ring tail_part(const struct tail_ring *r, uint64_t from, uint64_t to)
{
    ensure(from >= r->first);
    ensure(to <= r->end);
    struct tail_ring part = *r;
    part.first = from;
    part.end = to;
    part.cap = 1;
    while (part.cap < pieces_of(from, to)) {
        part.cap *= 2;
    }
    part.pieces = pieces_copy(r, from, to, part.cap);
    return part;
}

void tail_part_deinit(struct tail_ring *part)
{
    mem_free(part->pieces);
    part->pieces = NULL;
}

static void ring_deinit(struct tail_ring *r)
{
    ring_drop(r, r->end);
    if (r->end % TAIL_PIECE != 0) {
        mem_free(r->pieces[(size_t)(r->end / TAIL_PIECE) & (r->cap - 1)]);
    }
    mem_free(r->pieces);
}

static void ring_init(struct tail_ring *r, size_t elem)
{
    *r = (struct tail_ring){.elem = elem};
}

void tail_init(struct tail *t)
{
    *t = (struct tail){0};
    ring_init(&t->records, sizeof(struct tail_record));
    ring_init(&t->ops, sizeof(struct tail_op));
    ring_init(&t->marks, sizeof(struct tail_mark));
    ring_init(&t->slabs, sizeof(struct tail_slab));
}

static void slab_release(struct tail *t, struct tail_slab *s)
{
    ensure(t->bytes >= s->len);
    t->bytes -= s->len;
    if (s->cap == TAIL_SLAB_BYTES && t->spare == NULL) {
        t->spare = s->data;
    } else {
        mem_free(s->data);
    }
}

void tail_deinit(struct tail *t)
{
    for (uint64_t i = t->slabs.first; i < t->slabs.end; i++) {
        slab_release(t, tail_ring_at(&t->slabs, i));
    }
    mem_free(t->spare);
    ring_deinit(&t->records);
    ring_deinit(&t->ops);
    ring_deinit(&t->marks);
    ring_deinit(&t->slabs);
}

uint8_t *tail_bytes(struct tail *t, size_t len)
{
    struct tail_slab *s = NULL;
    if (t->slabs.end > t->slabs.first) {
        s = tail_ring_at(&t->slabs, t->slabs.end - 1);
    }
    if (s == NULL || s->cap - s->len < len) {
        s = tail_ring_push(&t->slabs);
        bool is_usual = len <= TAIL_SLAB_BYTES;
        *s = (struct tail_slab){.cap = is_usual ? TAIL_SLAB_BYTES : len};
        if (is_usual && t->spare != NULL) {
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

struct slice tail_copy(struct tail *t, struct slice s)
{
    if (s.len == 0) {
        return SLICE_NULL;
    }
    uint8_t *p = tail_bytes(t, s.len);
    memcpy(p, s.data, s.len);
    return slice_make(p, s.len);
}

static int rev_compare(struct backend_rev a, struct backend_rev b)
{
    if (a.main != b.main) {
        return a.main < b.main ? -1 : 1;
    }
    return a.sub == b.sub ? 0 : (a.sub < b.sub ? -1 : 1);
}

const struct tail_record *tail_from(const struct tail *t, struct backend_rev rev)
{
    uint64_t lo = t->records.first, hi = t->records.end;
    while (lo < hi) {
        uint64_t mid = lo + (hi - lo) / 2;
        const struct tail_record *r = tail_ring_at(&t->records, mid);
        if (rev_compare(r->rev, rev) < 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo < t->records.end ? tail_ring_at(&t->records, lo) : NULL;
}

const struct tail_record *tail_find(const struct tail *t, struct backend_rev rev)
{
    const struct tail_record *r = tail_from(t, rev);
    bool is_it =
        r != NULL && rev_compare(r->rev, rev) == 0 && r->rev.is_tombstone == rev.is_tombstone;
    return is_it ? r : NULL;
}

void tail_drop(struct tail *t, const struct tail_mark *upto)
{
    struct tail_mark m = *upto;
    ring_drop(&t->records, m.record_end);
    ring_drop(&t->ops, m.op_end);
    t->dropped = m.byte_end > t->dropped ? m.byte_end : t->dropped; /* a batch that only moves: 0 */
    t->leaves_dropped = m.leaf_end > t->leaves_dropped ? m.leaf_end : t->leaves_dropped;
    ensure(t->dropped <= t->written);
    while (t->marks.first < t->marks.end) {
        const struct tail_mark *front = tail_ring_at(&t->marks, t->marks.first);
        if (front->index > m.index || front->record_end > m.record_end ||
            front->op_end > m.op_end) {
            break;
        }
        ring_drop(&t->marks, t->marks.first + 1);
    }
    /* The slab that was open at the mark may hold bytes of what came later: it stays. */
    while (t->slabs.first + 1 < m.slab_end) {
        slab_release(t, tail_ring_at(&t->slabs, t->slabs.first));
        ring_drop(&t->slabs, t->slabs.first + 1);
    }
    bool is_empty = t->records.first == t->records.end && t->ops.first == t->ops.end;
    while (is_empty && t->slabs.first < t->slabs.end) {
        slab_release(t, tail_ring_at(&t->slabs, t->slabs.first));
        ring_drop(&t->slabs, t->slabs.first + 1);
    }
}

void tail_check(const struct tail *t)
{
    struct backend_rev last = {0, -1, false};
    for (uint64_t i = t->records.first; i < t->records.end; i++) {
        const struct tail_record *r = tail_ring_at(&t->records, i);
        ensure(rev_compare(last, r->rev) < 0);
        last = r->rev;
    }
    uint64_t index = 0, record_end = 0, op_end = 0;
    for (uint64_t i = t->marks.first; i < t->marks.end; i++) {
        const struct tail_mark *m = tail_ring_at(&t->marks, i);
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
