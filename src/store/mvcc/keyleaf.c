/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/keyleaf.h"

enum {
    FANOUT = KEYTREE_FANOUT,
    ENTRY_MAX = PACKED_FIELDS_MAX + PACKED_KEY_MAX,
    RECORD_BYTES = PACKED_BITS + sizeof(struct keyrec *),
    SKIP_MAX = PACKED_KEY_MAX,
    ROOM_SHARE = 8, /* of a leaf that grows: an eighth more, and */
    ROOM_MIN = 32,
    LANES = 8,
};

_Static_assert(SKIP_MAX + FANOUT * ENTRY_MAX <= UINT16_MAX, "positions have 16 bits");

/* The key behind the shared bytes. */
static struct slice tail_at(const struct keyleaf *l, unsigned i)
{
    const uint8_t *name = l->data + l->at[i];
    const uint8_t *end = keyleaf_end(l, i);
    ensure(i < l->node.count);
    if (packed_is_record(end)) {
        return slice_skip(keyrec_key(keyleaf_record(end)), l->node.skip);
    }
    return slice_make(name, (size_t)(end - name) - packed_fields_bytes(end));
}

/* ---- looking ---- */

static bool is_shared(const struct keyleaf *l, struct slice key)
{
    return slice_has_prefix(key, slice_make(l->data, l->node.skip));
}

/* The key has the shared bytes. */
static struct slice tail_of(const struct keyleaf *l, struct slice key)
{
    return l->node.skip == 0 ? key : slice_skip(key, l->node.skip);
}

/* tail: behind what is shared. */
static bool is_key_at(const struct keyleaf *l, unsigned i, struct slice tail, struct keyview *out)
{
    const uint8_t *name = l->data + l->at[i];
    const uint8_t *end = keyleaf_end(l, i);
    if (!packed_is_record(end) && !slice_has_prefix(slice_make(name, (size_t)(end - name)), tail)) {
        return false;
    }
    keyleaf_view(l, i, out);
    return out->rec == NULL ? out->tail.len == tail.len
                            : slice_equal(slice_skip(out->tail, l->node.skip), tail);
}

bool keyleaf_find(const struct keyleaf *l, struct slice key, unsigned *out_at, struct keyview *out)
{
    const struct keynode *n = &l->node;
    uint32_t head = keyhead_of(key, n->skip);
    unsigned i = keyheads_bound(n->heads, n->count, head);
    if (i == n->count || n->heads[i] != head || !is_shared(l, key)) {
        return false;
    }
    struct slice tail = tail_of(l, key);
    for (; i < n->count && n->heads[i] == head; i++) {
        if (is_key_at(l, i, tail, out)) {
            *out_at = i;
            return true;
        }
    }
    return false;
}

unsigned keyleaf_bound(const struct keyleaf *l, struct slice key)
{
    const struct keynode *n = &l->node;
    if (!is_shared(l, key)) {
        return slice_compare(key, slice_make(l->data, n->skip)) < 0 ? 0 : n->count;
    }
    struct slice tail = tail_of(l, key);
    uint32_t head = keyhead_of(tail, 0);
    unsigned lo = keyheads_bound(n->heads, n->count, head);
    unsigned hi = lo;
    while (hi < n->count && n->heads[hi] == head) {
        hi++;
    }
    while (lo < hi) {
        unsigned mid = lo + (hi - lo) / 2;
        if (slice_compare(tail_at(l, mid), tail) < 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo;
}

unsigned keyleaf_next(const struct keyleaf *l, unsigned i, unsigned bits)
{
    while (i < l->node.count && (load_le16(keyleaf_end(l, i) - PACKED_BITS) & bits) == 0) {
        i++;
    }
    return i;
}

struct keysum keyleaf_sum(const struct keyleaf *l, unsigned end)
{
    struct keysum sum = {0, 0};
    ensure(end <= l->node.count);
    for (unsigned i = 0; i < end; i++) {
        const uint8_t *p = keyleaf_end(l, i);
        struct keysum one;
        if (packed_is_record(p)) {
            struct keyview v;
            keyview_of_record(&v, keyleaf_record(p));
            one = keyview_sum(&v);
        } else {
            one = keysum_of(packed_len(p));
        }
        sum.count += one.count;
        sum.bytes += one.bytes;
    }
    return sum;
}

/* ---- memory ---- */

static struct keyleaf *leaf_alloc(size_t cap)
{
    struct keyleaf *l = mem_alloc(sizeof(*l) + cap + PACKED_SPARE);
    l->node.skip = 0;
    l->node.count = 0;
    l->node.is_leaf = true;
    l->used = 0;
    l->cap = (uint16_t)cap;
    ensure(l->cap == cap);
    return l;
}

struct keyleaf *keyleaf_create(void)
{
    return leaf_alloc(0);
}

void keyleaf_destroy(struct keyleaf *l)
{
    for (unsigned i = 0; i < l->node.count; i++) {
        const uint8_t *end = keyleaf_end(l, i);
        if (packed_is_record(end)) {
            keyrec_destroy(keyleaf_record(end));
        }
    }
    mem_free(l);
}

static struct keyleaf *leaf_resize(struct keyleaf *l, size_t cap)
{
    ensure(cap >= l->used);
    l = mem_realloc(l, sizeof(*l) + cap + PACKED_SPARE);
    l->cap = (uint16_t)cap;
    ensure(l->cap == cap);
    return l;
}

typedef uint16_t lanes __attribute__((vector_size(LANES * 2), aligned(2), may_alias));

/* at[i] += n for all from `next` on; what stands behind the last entry means nothing. */
static void at_add(struct keyleaf *l, unsigned next, int n)
{
    unsigned i = next;
    for (; i % LANES != 0; i++) {
        l->at[i] = (uint16_t)(l->at[i] + n);
    }
    for (; i < l->node.count; i += LANES) {
        *(lanes *)(void *)&l->at[i] += (uint16_t)n;
    }
}

/* What begins at `from` moves by n bytes; entries from `next` on do so. */
static struct keyleaf *leaf_shift(struct keyleaf *l, size_t from, unsigned next, int n)
{
    size_t need = (size_t)((int)l->used + n);
    ensure(from <= l->used);
    if (need > l->cap) {
        size_t room = need / ROOM_SHARE + ROOM_MIN;
        l = leaf_resize(l, need + room < UINT16_MAX ? need + room : need);
    }
    memmove(l->data + from + n, l->data + from, l->used - from);
    at_add(l, next, n);
    l->used = (uint16_t)need;
    return l;
}

/* ---- entries ---- */

static void record_put(const struct keyrec *rec, uint8_t *out)
{
    memcpy(out, &rec, sizeof(rec));
    store_le16(out + sizeof(rec), PACKED_IS_RECORD);
}

/* What stands behind the name; a history that no entry can hold gets a record. */
static size_t fields_encode(struct keyview *v, uint8_t *out)
{
    if (v->rec == NULL && packed_fits(v)) {
        return packed_encode(v, out);
    }
    keyview_to_record(v);
    record_put(v->rec, out);
    return RECORD_BYTES;
}

static void name_put(uint8_t *out, struct slice name)
{
    if (name.len > 0) {
        memcpy(out, name.data, name.len);
    }
}

/* Entries [from, to) of src come behind those of l, which may share more or less. */
static void entries_copy(struct keyleaf *l, const struct keyleaf *src, unsigned from, unsigned to)
{
    size_t skip = l->node.skip;
    size_t old = src->node.skip;
    size_t more = skip < old ? old - skip : 0;
    size_t less = skip > old ? skip - old : 0;
    for (unsigned i = from; i < to; i++) {
        const uint8_t *p = src->data + src->at[i];
        const uint8_t *end = keyleaf_end(src, i);
        uint8_t *out = l->data + l->used;
        unsigned slot = l->node.count++;
        l->at[slot] = l->used;
        if (!packed_is_record(end)) {
            memcpy(out, src->data + skip, more);
            out += more;
            p += less;
        }
        memcpy(out, p, (size_t)(end - p));
        l->used = (uint16_t)(out + (end - p) - l->data);
        ensure(l->used <= l->cap);
        l->node.heads[slot] = keyhead_of(tail_at(l, slot), 0);
    }
}

/* Bytes of [from, to) in a leaf that shares skip. */
static size_t entries_bytes(const struct keyleaf *l, unsigned from, unsigned to, size_t skip)
{
    size_t packed = 0;
    for (unsigned i = from; i < to; i++) {
        packed += !packed_is_record(keyleaf_end(l, i));
    }
    size_t bytes = from < to ? (size_t)(keyleaf_end(l, to - 1) - l->data) - l->at[from] : 0;
    return bytes + packed * l->node.skip - packed * skip;
}

/* A leaf without keys that shares the first skip bytes of a key. */
static struct keyleaf *leaf_for(struct slice head, struct slice tail, size_t skip, size_t bytes)
{
    struct keyleaf *l = leaf_alloc(skip + bytes);
    size_t n = head.len < skip ? head.len : skip;
    if (n > 0) {
        memcpy(l->data, head.data, n);
    }
    if (skip > n) {
        memcpy(l->data + n, tail.data, skip - n);
    }
    l->node.skip = (uint32_t)skip;
    l->used = (uint16_t)skip;
    return l;
}

/* [from, to) as a leaf of their own, as small as it can be. */
static struct keyleaf *leaf_part(const struct keyleaf *l, unsigned from, unsigned to)
{
    struct slice head = slice_make(l->data, l->node.skip);
    struct slice first = tail_at(l, from);
    size_t skip = head.len + shared_prefix(first, tail_at(l, to - 1));
    skip = skip < SKIP_MAX ? skip : SKIP_MAX;
    struct keyleaf *part = leaf_for(head, first, skip, entries_bytes(l, from, to, skip));
    entries_copy(part, l, from, to);
    return part;
}

/* ---- changes ---- */

/* The new key shares less. */
static struct keyleaf *leaf_unshare(struct keyleaf *l, size_t skip)
{
    struct slice head = slice_make(l->data, l->node.skip);
    size_t bytes = entries_bytes(l, 0, l->node.count, skip);
    ensure(skip < l->node.skip);
    struct keyleaf *n = leaf_for(head, SLICE_NULL, skip, bytes);
    entries_copy(n, l, 0, l->node.count);
    mem_free(l);
    return n;
}

struct keyleaf *keyleaf_insert(struct keyleaf *l, unsigned i, struct keyview *v)
{
    uint8_t fields[PACKED_FIELDS_MAX + PACKED_SPARE];
    struct slice key = v->tail; /* in one piece: nobody has it yet */
    ensure(v->head.len == 0);
    ensure(l->node.count < FANOUT);
    if (l->node.count == 0) {
        mem_free(l);
        l = leaf_for(key, SLICE_NULL, key.len < SKIP_MAX ? key.len : SKIP_MAX, ROOM_MIN);
    } else if (!is_shared(l, key)) {
        l = leaf_unshare(l, shared_prefix(slice_make(l->data, l->node.skip), key));
    }
    struct slice tail = tail_of(l, key);
    size_t len = fields_encode(v, fields);
    size_t name = v->rec == NULL ? tail.len : 0;
    size_t at = i < l->node.count ? l->at[i] : l->used;
    l = leaf_shift(l, at, i, (int)(name + len));
    name_put(l->data + at, slice_make(tail.data, name));
    memcpy(l->data + at + name, fields, len);
    size_t behind = l->node.count - i;
    memmove(&l->at[i + 1], &l->at[i], behind * sizeof(l->at[0]));
    memmove(&l->node.heads[i + 1], &l->node.heads[i], behind * sizeof(l->node.heads[0]));
    l->at[i] = (uint16_t)at;
    l->node.heads[i] = keyhead_of(tail, 0);
    l->node.count++;
    return l;
}

struct keyleaf *keyleaf_replace(struct keyleaf *l, unsigned i, struct keyview *v)
{
    uint8_t fields[PACKED_FIELDS_MAX + PACKED_SPARE];
    const uint8_t *end = keyleaf_end(l, i);
    size_t behind = (size_t)(end - l->data);
    bool was_record = packed_is_record(end);
    size_t len = fields_encode(v, fields);
    struct slice name = SLICE_NULL;
    if (v->rec == NULL && was_record) { /* which may be gone: the view knows its key */
        ensure(v->head.len == 0);
        name = tail_of(l, v->tail);
    } else if (v->rec == NULL) {
        name = tail_at(l, i);
    }
    size_t at = l->at[i];
    int more = (int)(at + name.len + len) - (int)behind;
    if (more != 0) {
        l = leaf_shift(l, behind, i + 1, more);
    }
    if (was_record) {
        name_put(l->data + at, name); /* an entry has it there */
    }
    memcpy(l->data + at + name.len, fields, len);
    return l;
}

void keyleaf_remove(struct keyleaf *l, unsigned i)
{
    size_t end = (size_t)(keyleaf_end(l, i) - l->data);
    size_t behind = l->node.count - i - 1u;
    (void)leaf_shift(l, end, i + 1, (int)l->at[i] - (int)end); /* less: it stays where it is */
    memmove(&l->at[i], &l->at[i + 1], behind * sizeof(l->at[0]));
    memmove(&l->node.heads[i], &l->node.heads[i + 1], behind * sizeof(l->node.heads[0]));
    l->node.count--;
}

struct keyleaf *keyleaf_split(struct keyleaf *l, unsigned from, struct keyleaf **out_right)
{
    ensure(from > 0);
    if (from == l->node.count) {
        *out_right = keyleaf_create();
        return leaf_resize(l, l->used); /* keys in order: nothing more comes here */
    }
    struct keyleaf *left = leaf_part(l, 0, from);
    *out_right = leaf_part(l, from, l->node.count);
    mem_free(l);
    return left;
}

struct keyleaf *keyleaf_merge(struct keyleaf *left, struct keyleaf *right)
{
    struct slice a = slice_make(left->data, left->node.skip);
    struct slice b = slice_make(right->data, right->node.skip);
    size_t skip = shared_prefix(a, b);
    size_t bytes = entries_bytes(left, 0, left->node.count, skip) +
                   entries_bytes(right, 0, right->node.count, skip);
    ensure(left->node.count + right->node.count <= FANOUT);
    struct keyleaf *l = leaf_for(a, SLICE_NULL, skip, bytes);
    entries_copy(l, left, 0, left->node.count);
    entries_copy(l, right, 0, right->node.count);
    mem_free(left);
    mem_free(right);
    return l;
}

/* ---- in a file ---- */

/* keys u8 | shared bytes u16 | bytes of the entries in memory u16 | shared bytes, then each key: an
 * entry's length u16 and the entry, or IS_HISTORY and its record. */
enum { SAVED_HEAD = 5, IS_HISTORY = UINT16_MAX };

static void head_save(unsigned keys, struct slice shared, size_t bytes, struct buf *out)
{
    uint8_t *p = buf_extend(out, SAVED_HEAD);
    p[0] = (uint8_t)keys;
    store_le16(p + 1, (uint16_t)shared.len);
    store_le16(p + 3, (uint16_t)bytes);
    buf_append_slice(out, shared);
}

void keyleaf_save(const struct keyleaf *l, unsigned from, unsigned to, struct buf *out)
{
    size_t skip = l->node.skip;
    ensure(from < to && to <= l->node.count);
    size_t bytes = (size_t)(keyleaf_end(l, to - 1) - l->data) - l->at[from];
    buf_reserve(out, SAVED_HEAD + l->used + 2u * FANOUT);
    head_save(to - from, slice_make(l->data, skip), bytes, out);
    for (unsigned i = from; i < to; i++) {
        const uint8_t *end = keyleaf_end(l, i);
        const uint8_t *entry = l->data + l->at[i];
        bool is_history = packed_is_record(end);
        size_t len = is_history ? 0 : (size_t)(end - entry);
        uint8_t *p = buf_extend(out, 2 + len);
        store_le16(p, (uint16_t)(is_history ? IS_HISTORY : len));
        memcpy(p + 2, entry, len);
        if (is_history) {
            keyrec_save(keyleaf_record(end), skip, out);
        }
    }
}

unsigned keyleaf_long(const struct keyleaf *l, unsigned i, uint32_t revs)
{
    for (; i < l->node.count; i++) {
        const uint8_t *end = keyleaf_end(l, i);
        if (packed_is_record(end) && keyleaf_record(end)->count > revs) {
            return i;
        }
    }
    return i;
}

void keyleaf_save_long(const struct keyrec *rec, struct buf *out)
{
    head_save(1, SLICE_NULL, RECORD_BYTES, out);
    store_le16(buf_extend(out, 2), IS_HISTORY);
    keyrec_save_head(rec, 0, out);
}

/* The next key comes into the leaf as it stands in the file; *out_tail: its name behind what is shared.  An entry is
 * looked at in the file where it can be (packed P1): who reads what he has just copied waits for the copy. */
static size_t entry_load(struct keyleaf *l, struct slice *in, struct slice *out_tail)
{
    uint8_t *out = l->data + l->used;
    size_t room = (size_t)l->cap - l->used;
    size_t len = in->len >= 2 ? load_le16(in->data) : 0;
    if (len == 0) {
        return 0;
    }
    *in = slice_skip(*in, 2);
    if (len == IS_HISTORY) {
        struct keyrec *rec =
            room < RECORD_BYTES ? NULL : keyrec_load(slice_make(l->data, l->node.skip), in);
        if (rec == NULL) {
            return 0;
        }
        record_put(rec, out);
        *out_tail = slice_skip(keyrec_key(rec), l->node.skip);
        return RECORD_BYTES;
    }
    if (len > room || len > in->len) {
        return 0;
    }
    const uint8_t *entry = in->len - len >= PACKED_SPARE ? in->data : out;
    memcpy(out, in->data, len);
    *in = slice_skip(*in, len);
    if (!packed_is_valid(slice_make(entry, len), l->node.skip)) {
        return 0;
    }
    *out_tail = slice_make(entry, len - packed_fields_bytes(entry + len));
    return len;
}

/* *last: the tail of the key before, then this one's. */
static bool key_load(struct keyleaf *l, struct slice *in, struct slice *last)
{
    struct slice before = *last;
    size_t len = entry_load(l, in, last);
    if (len == 0) {
        return false;
    }
    unsigned i = l->node.count++;
    l->at[i] = l->used;
    l->used = (uint16_t)(l->used + len);
    uint32_t head = keyhead_of(*last, 0);
    l->node.heads[i] = head;
    return i == 0 || l->node.heads[i - 1] < head || slice_compare(before, *last) < 0;
}

struct keyleaf *keyleaf_load(struct slice *in)
{
    if (in->len < SAVED_HEAD) {
        return NULL;
    }
    unsigned count = in->data[0];
    size_t skip = load_le16(in->data + 1);
    size_t bytes = load_le16(in->data + 3);
    if (count == 0 || count > FANOUT || skip > SKIP_MAX || skip + bytes > UINT16_MAX ||
        in->len < SAVED_HEAD + skip) {
        return NULL;
    }
    struct keyleaf *l = leaf_for(slice_make(in->data + SAVED_HEAD, skip), SLICE_NULL, skip, bytes);
    *in = slice_skip(*in, SAVED_HEAD + skip);
    struct slice last = SLICE_NULL;
    for (unsigned i = 0; i < count; i++) {
        if (!key_load(l, in, &last)) {
            keyleaf_destroy(l);
            return NULL;
        }
    }
    return l;
}

/* ---- check ---- */

void keyleaf_check(const struct keyleaf *l)
{
    struct buf last = BUF_INIT;
    ensure(l->node.count <= FANOUT);
    ensure(l->used <= l->cap);
    ensure(l->node.count == 0 || l->at[0] == l->node.skip);
    for (unsigned i = 0; i < l->node.count; i++) {
        struct keyview v;
        const uint8_t *p = l->data + l->at[i];
        size_t len = (size_t)(keyleaf_end(l, i) - p);
        keyleaf_view(l, i, &v);
        ensure(i == 0 || keyview_compare(&v, buf_slice(&last)) > 0);
        keyview_key_to(&v, &last);
        ensure(is_shared(l, buf_slice(&last)));
        ensure(l->node.heads[i] == keyhead_of(buf_slice(&last), l->node.skip));
        if (v.rec != NULL) {
            ensure(len == RECORD_BYTES);
            ensure(keyrec_is_valid(v.rec));
        } else {
            ensure(packed_is_valid(slice_make(p, len), l->node.skip));
        }
    }
    buf_deinit(&last);
}
