/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/keyleaf.h"

enum {
    FANOUT = KEYTREE_FANOUT,
    ENTRY_MAX = PACKED_FIELDS_MAX + PACKED_KEY_MAX,
    POINTER_ENTRY_BYTES = PACKED_FLAGS_BYTES + sizeof(struct keyhistory *),
    PREFIX_MAX = PACKED_KEY_MAX,
    GROW_DIVISOR = 8, /* a growing leaf reserves an extra 1/8 plus GROW_MIN bytes */
    GROW_MIN = 32,
    SIMD_WIDTH = 8,
};

_Static_assert(PREFIX_MAX + FANOUT * ENTRY_MAX <= UINT16_MAX, "positions have 16 bits");

/* Returns key i without the leaf's prefix. */
static struct slice suffix_at(const struct keyleaf *l, unsigned i)
{
    const uint8_t *entry = l->data + l->offsets[i];
    const uint8_t *end = keyleaf_entry_end(l, i);
    ensure(i < l->node.count);
    if (packed_is_pointer(end)) {
        return slice_skip(keyhistory_key(keyleaf_history(end)), l->node.prefix_len);
    }
    return slice_make(entry, (size_t)(end - entry) - packed_fields_bytes(end));
}

/* ---- lookup ---- */

static bool has_leaf_prefix(const struct keyleaf *l, struct slice key)
{
    return slice_has_prefix(key, slice_make(l->data, l->node.prefix_len));
}

/* Strips the leaf's prefix from a key that has it. */
static struct slice suffix_of(const struct keyleaf *l, struct slice key)
{
    return l->node.prefix_len == 0 ? key : slice_skip(key, l->node.prefix_len);
}

/* Returns true and decodes entry i if its key has this suffix. */
static bool is_key_at(const struct keyleaf *l, unsigned i, struct slice suffix, struct keyview *out)
{
    const uint8_t *entry = l->data + l->offsets[i];
    const uint8_t *end = keyleaf_entry_end(l, i);
    if (!packed_is_pointer(end) &&
        !slice_has_prefix(slice_make(entry, (size_t)(end - entry)), suffix)) {
        return false;
    }
    keyleaf_view(l, i, out);
    return out->history == NULL ? out->suffix.len == suffix.len
                                : slice_equal(slice_skip(out->suffix, l->node.prefix_len), suffix);
}

bool keyleaf_find(const struct keyleaf *l, struct slice key, unsigned *out_at, struct keyview *out)
{
    const struct keynode *n = &l->node;
    uint32_t head = keyhead_of(key, n->prefix_len);
    unsigned i = keyheads_lower_bound(n->heads, n->count, head);
    if (i == n->count || n->heads[i] != head || !has_leaf_prefix(l, key)) {
        return false;
    }
    struct slice suffix = suffix_of(l, key);
    for (; i < n->count && n->heads[i] == head; i++) {
        if (is_key_at(l, i, suffix, out)) {
            *out_at = i;
            return true;
        }
    }
    return false;
}

unsigned keyleaf_lower_bound(const struct keyleaf *l, struct slice key)
{
    const struct keynode *n = &l->node;
    if (!has_leaf_prefix(l, key)) {
        return slice_compare(key, slice_make(l->data, n->prefix_len)) < 0 ? 0 : n->count;
    }
    struct slice suffix = suffix_of(l, key);
    uint32_t head = keyhead_of(suffix, 0);
    unsigned lo = keyheads_lower_bound(n->heads, n->count, head);
    unsigned hi = lo;
    while (hi < n->count && n->heads[hi] == head) {
        hi++;
    }
    while (lo < hi) {
        unsigned mid = lo + (hi - lo) / 2;
        if (slice_compare(suffix_at(l, mid), suffix) < 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo;
}

unsigned keyleaf_next_flagged(const struct keyleaf *l, unsigned i, unsigned bits)
{
    while (i < l->node.count &&
           (load_le16(keyleaf_entry_end(l, i) - PACKED_FLAGS_BYTES) & bits) == 0) {
        i++;
    }
    return i;
}

struct keysum keyleaf_sum(const struct keyleaf *l, unsigned end)
{
    struct keysum sum = {0};
    ensure(end <= l->node.count);
    for (unsigned i = 0; i < end; i++) {
        const uint8_t *p = keyleaf_entry_end(l, i);
        struct keysum one;
        if (packed_has_history(p)) {
            struct keyview v;
            keyleaf_view(l, i, &v);
            one = keyview_sum(&v);
        } else {
            size_t suffix_len = (size_t)(p - l->data) - l->offsets[i] - packed_fields_bytes(p);
            one = keysum_of(l->node.prefix_len + suffix_len, packed_record_len(p));
        }
        sum = keysum_add(sum, one);
    }
    return sum;
}

/* ---- memory ---- */

static struct keyleaf *leaf_alloc(size_t cap)
{
    struct keyleaf *l = mem_alloc(sizeof(*l) + cap + PACKED_PADDING);
    l->node.prefix_len = 0;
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
        const uint8_t *end = keyleaf_entry_end(l, i);
        if (packed_is_pointer(end)) {
            keyhistory_destroy(keyleaf_history(end));
        }
    }
    mem_free(l);
}

static struct keyleaf *leaf_resize(struct keyleaf *l, size_t cap)
{
    ensure(cap >= l->used);
    l = mem_realloc(l, sizeof(*l) + cap + PACKED_PADDING);
    l->cap = (uint16_t)cap;
    ensure(l->cap == cap);
    return l;
}

typedef uint16_t offset_vector __attribute__((vector_size(SIMD_WIDTH * 2), aligned(2), may_alias));

/* Adds n to offsets[next..], using SIMD. May also change the unused slots after the last entry. */
static void offsets_add(struct keyleaf *l, unsigned next, int n)
{
    unsigned i = next;
    for (; i % SIMD_WIDTH != 0; i++) {
        l->offsets[i] = (uint16_t)(l->offsets[i] + n);
    }
    for (; i < l->node.count; i += SIMD_WIDTH) {
        *(offset_vector *)(void *)&l->offsets[i] += (uint16_t)n;
    }
}

/* Moves the bytes from offset `from` onward by n, and adjusts offsets[next..]. */
static struct keyleaf *leaf_shift(struct keyleaf *l, size_t from, unsigned next, int n)
{
    size_t need = (size_t)((ptrdiff_t)l->used + n);
    ensure(from <= l->used);
    if (need > l->cap) {
        size_t extra = need / GROW_DIVISOR + GROW_MIN;
        l = leaf_resize(l, need + extra < UINT16_MAX ? need + extra : need);
    }
    memmove(l->data + from + n, l->data + from, l->used - from);
    offsets_add(l, next, n);
    l->used = (uint16_t)need;
    return l;
}

/* ---- entries ---- */

static void pointer_put(const struct keyhistory *history, uint8_t *out)
{
    memcpy(out, &history, sizeof(history));
    store_le16(out + sizeof(history), PACKED_IS_POINTER);
}

/* Encodes the part of an entry after its suffix. Creates a keyhistory if the view cannot be
 * packed. */
static size_t fields_encode(struct keyview *v, uint8_t *out)
{
    if (v->history == NULL && packed_fits(v)) {
        return packed_encode(v, out);
    }
    keyview_to_history(v);
    pointer_put(v->history, out);
    return POINTER_ENTRY_BYTES;
}

static void suffix_put(uint8_t *out, struct slice suffix)
{
    if (suffix.len > 0) {
        memcpy(out, suffix.data, suffix.len);
    }
}

/* Appends entries [from, to) of `src` to `l`, whose prefix may be shorter or longer. */
static void entries_copy(struct keyleaf *l, const struct keyleaf *src, unsigned from, unsigned to)
{
    size_t prefix_len = l->node.prefix_len;
    size_t old = src->node.prefix_len;
    size_t added = prefix_len < old ? old - prefix_len : 0;
    size_t removed = prefix_len > old ? prefix_len - old : 0;
    for (unsigned i = from; i < to; i++) {
        const uint8_t *p = src->data + src->offsets[i];
        const uint8_t *end = keyleaf_entry_end(src, i);
        uint8_t *out = l->data + l->used;
        unsigned slot = l->node.count++;
        l->offsets[slot] = l->used;
        if (!packed_is_pointer(end)) {
            memcpy(out, src->data + prefix_len, added);
            out += added;
            p += removed;
        }
        memcpy(out, p, (size_t)(end - p));
        l->used = (uint16_t)(out + (end - p) - l->data);
        ensure(l->used <= l->cap);
        l->node.heads[slot] = keyhead_of(suffix_at(l, slot), 0);
    }
}

/* Returns the size of entries [from, to) in a leaf with a prefix of `prefix_len` bytes. */
static size_t entries_bytes(const struct keyleaf *l, unsigned from, unsigned to, size_t prefix_len)
{
    size_t packed = 0;
    for (unsigned i = from; i < to; i++) {
        packed += !packed_is_pointer(keyleaf_entry_end(l, i));
    }
    size_t bytes =
        from < to ? (size_t)(keyleaf_entry_end(l, to - 1) - l->data) - l->offsets[from] : 0;
    return bytes + packed * l->node.prefix_len - packed * prefix_len;
}

/* Allocates an empty leaf whose prefix is the first `prefix_len` bytes of key_start + key_rest. */
static struct keyleaf *leaf_with_prefix(struct slice key_start, struct slice key_rest,
                                        size_t prefix_len, size_t bytes)
{
    struct keyleaf *l = leaf_alloc(prefix_len + bytes);
    size_t n = key_start.len < prefix_len ? key_start.len : prefix_len;
    if (n > 0) {
        memcpy(l->data, key_start.data, n);
    }
    if (prefix_len > n) {
        ensure(key_rest.data != NULL);
        memcpy(l->data + n, key_rest.data, prefix_len - n);
    }
    l->node.prefix_len = (uint32_t)prefix_len;
    l->used = (uint16_t)prefix_len;
    return l;
}

/* Copies entries [from, to) into a new leaf with the longest possible prefix. */
static struct keyleaf *leaf_copy_range(const struct keyleaf *l, unsigned from, unsigned to)
{
    struct slice prefix = slice_make(l->data, l->node.prefix_len);
    struct slice first = suffix_at(l, from);
    size_t prefix_len = prefix.len + common_prefix_len(first, suffix_at(l, to - 1));
    prefix_len = prefix_len < PREFIX_MAX ? prefix_len : PREFIX_MAX;
    struct keyleaf *part =
        leaf_with_prefix(prefix, first, prefix_len, entries_bytes(l, from, to, prefix_len));
    entries_copy(part, l, from, to);
    return part;
}

/* ---- changes ---- */

/* Rebuilds the leaf with a shorter prefix, for a new key that lacks the current one. */
static struct keyleaf *leaf_shorten_prefix(struct keyleaf *l, size_t prefix_len)
{
    struct slice prefix = slice_make(l->data, l->node.prefix_len);
    size_t bytes = entries_bytes(l, 0, l->node.count, prefix_len);
    ensure(prefix_len < l->node.prefix_len);
    struct keyleaf *n = leaf_with_prefix(prefix, SLICE_NULL, prefix_len, bytes);
    entries_copy(n, l, 0, l->node.count);
    mem_free(l);
    return n;
}

struct keyleaf *keyleaf_insert(struct keyleaf *l, unsigned i, struct keyview *v)
{
    uint8_t fields[PACKED_FIELDS_MAX + PACKED_PADDING];
    struct slice key = v->suffix; /* a new key is not split yet */
    ensure(v->prefix.len == 0);
    ensure(l->node.count < FANOUT);
    if (l->node.count == 0) {
        mem_free(l);
        l = leaf_with_prefix(key, SLICE_NULL, key.len < PREFIX_MAX ? key.len : PREFIX_MAX,
                             GROW_MIN);
    } else if (!has_leaf_prefix(l, key)) {
        l = leaf_shorten_prefix(l, common_prefix_len(slice_make(l->data, l->node.prefix_len), key));
    }
    struct slice suffix = suffix_of(l, key);
    size_t len = fields_encode(v, fields);
    size_t suffix_len = v->history == NULL ? suffix.len : 0;
    size_t at = i < l->node.count ? l->offsets[i] : l->used;
    l = leaf_shift(l, at, i, (int)(suffix_len + len));
    suffix_put(l->data + at, slice_make(suffix.data, suffix_len));
    memcpy(l->data + at + suffix_len, fields, len);
    size_t after = l->node.count - i;
    memmove(&l->offsets[i + 1], &l->offsets[i], after * sizeof(l->offsets[0]));
    memmove(&l->node.heads[i + 1], &l->node.heads[i], after * sizeof(l->node.heads[0]));
    l->offsets[i] = (uint16_t)at;
    l->node.heads[i] = keyhead_of(suffix, 0);
    l->node.count++;
    return l;
}

struct keyleaf *keyleaf_replace(struct keyleaf *l, unsigned i, struct keyview *v)
{
    uint8_t fields[PACKED_FIELDS_MAX + PACKED_PADDING];
    const uint8_t *end = keyleaf_entry_end(l, i);
    size_t old_end = (size_t)(end - l->data);
    bool was_pointer = packed_is_pointer(end);
    size_t len = fields_encode(v, fields);
    struct slice suffix = SLICE_NULL;
    /* the old history may be freed, so take the key from the view */
    if (v->history == NULL && was_pointer) {
        ensure(v->prefix.len == 0);
        suffix = suffix_of(l, v->suffix);
    } else if (v->history == NULL) {
        suffix = suffix_at(l, i);
    }
    size_t at = l->offsets[i];
    int delta = (int)(at + suffix.len + len) - (int)old_end;
    if (delta != 0) {
        l = leaf_shift(l, old_end, i + 1, delta);
    }
    if (was_pointer) {
        suffix_put(l->data + at, suffix); /* a packed entry already has its suffix */
    }
    memcpy(l->data + at + suffix.len, fields, len);
    return l;
}

void keyleaf_remove(struct keyleaf *l, unsigned i)
{
    size_t end = (size_t)(keyleaf_entry_end(l, i) - l->data);
    size_t after = l->node.count - i - 1u;
    /* shrinking never reallocates */
    (void)leaf_shift(l, end, i + 1, (int)l->offsets[i] - (int)end);
    memmove(&l->offsets[i], &l->offsets[i + 1], after * sizeof(l->offsets[0]));
    memmove(&l->node.heads[i], &l->node.heads[i + 1], after * sizeof(l->node.heads[0]));
    l->node.count--;
}

struct keyleaf *keyleaf_split(struct keyleaf *l, unsigned from, struct keyleaf **out_right)
{
    ensure(from > 0);
    if (from == l->node.count) {
        *out_right = keyleaf_create();
        return leaf_resize(l, l->used); /* ascending inserts: this leaf will not grow */
    }
    struct keyleaf *left = leaf_copy_range(l, 0, from);
    *out_right = leaf_copy_range(l, from, l->node.count);
    mem_free(l);
    return left;
}

struct keyleaf *keyleaf_merge(struct keyleaf *left, struct keyleaf *right)
{
    struct slice a = slice_make(left->data, left->node.prefix_len);
    struct slice b = slice_make(right->data, right->node.prefix_len);
    size_t prefix_len = common_prefix_len(a, b);
    size_t bytes = entries_bytes(left, 0, left->node.count, prefix_len) +
                   entries_bytes(right, 0, right->node.count, prefix_len);
    ensure(left->node.count + right->node.count <= FANOUT);
    struct keyleaf *l = leaf_with_prefix(a, SLICE_NULL, prefix_len, bytes);
    entries_copy(l, left, 0, left->node.count);
    entries_copy(l, right, 0, right->node.count);
    mem_free(left);
    mem_free(right);
    return l;
}

/* ---- index file format ---- */

/* key count u8 | prefix length u16 | size of the entries in memory u16 | prefix | keys
 *
 * Each key is a u16 length and a packed entry, or IS_HISTORY and a saved keyhistory. */
enum { SAVED_HEADER_BYTES = 5, IS_HISTORY = UINT16_MAX };

static void header_save(unsigned keys, struct slice prefix, size_t bytes, struct buf *out)
{
    uint8_t *p = buf_extend(out, SAVED_HEADER_BYTES);
    p[0] = (uint8_t)keys;
    store_le16(p + 1, (uint16_t)prefix.len);
    store_le16(p + 3, (uint16_t)bytes);
    buf_append_slice(out, prefix);
}

void keyleaf_save(const struct keyleaf *l, unsigned from, unsigned to, struct buf *out)
{
    size_t prefix_len = l->node.prefix_len;
    ensure(from < to && to <= l->node.count);
    size_t bytes = (size_t)(keyleaf_entry_end(l, to - 1) - l->data) - l->offsets[from];
    buf_reserve(out, SAVED_HEADER_BYTES + l->used + 2u * FANOUT);
    header_save(to - from, slice_make(l->data, prefix_len), bytes, out);
    for (unsigned i = from; i < to; i++) {
        const uint8_t *end = keyleaf_entry_end(l, i);
        const uint8_t *entry = l->data + l->offsets[i];
        bool is_history = packed_is_pointer(end);
        size_t len = is_history ? 0 : (size_t)(end - entry);
        uint8_t *p = buf_extend(out, 2 + len);
        store_le16(p, (uint16_t)(is_history ? IS_HISTORY : len));
        memcpy(p + 2, entry, len);
        if (is_history) {
            keyhistory_save(keyleaf_history(end), prefix_len, out);
        }
    }
}

unsigned keyleaf_next_long_history(const struct keyleaf *l, unsigned i, uint32_t revs)
{
    for (; i < l->node.count; i++) {
        const uint8_t *end = keyleaf_entry_end(l, i);
        if (packed_is_pointer(end) && keyleaf_history(end)->count > revs) {
            return i;
        }
    }
    return i;
}

void keyleaf_save_long_header(const struct keyhistory *history, struct buf *out)
{
    header_save(1, SLICE_NULL, POINTER_ENTRY_BYTES, out);
    store_le16(buf_extend(out, 2), IS_HISTORY);
    keyhistory_save_header(history, 0, out);
}

/* Copies the next entry into the leaf and returns its size, or 0 if it is corrupt. Validates the
 * input rather than the copy where the padding allows it (packed.h, P1), because reading freshly
 * written bytes stalls the CPU. */
static size_t entry_load(struct keyleaf *l, struct slice *in, struct slice *out_suffix)
{
    uint8_t *out = l->data + l->used;
    size_t capacity = (size_t)l->cap - l->used;
    size_t len = in->len >= 2 ? load_le16(in->data) : 0;
    if (len == 0) {
        return 0;
    }
    *in = slice_skip(*in, 2);
    if (len == IS_HISTORY) {
        struct keyhistory *history =
            capacity < POINTER_ENTRY_BYTES
                ? NULL
                : keyhistory_load(slice_make(l->data, l->node.prefix_len), in);
        if (history == NULL) {
            return 0;
        }
        pointer_put(history, out);
        *out_suffix = slice_skip(keyhistory_key(history), l->node.prefix_len);
        return POINTER_ENTRY_BYTES;
    }
    if (len > capacity || len > in->len) {
        return 0;
    }
    const uint8_t *entry = in->len - len >= PACKED_PADDING ? in->data : out;
    memcpy(out, in->data, len);
    *in = slice_skip(*in, len);
    if (!packed_is_valid(slice_make(entry, len), l->node.prefix_len)) {
        return 0;
    }
    *out_suffix = slice_make(entry, len - packed_fields_bytes(entry + len));
    return len;
}

/* Loads the next key and checks its order. *last is the previous key's suffix on entry and this
 * key's on return. */
static bool key_load(struct keyleaf *l, struct slice *in, struct slice *last)
{
    struct slice before = *last;
    size_t len = entry_load(l, in, last);
    if (len == 0) {
        return false;
    }
    unsigned i = l->node.count++;
    l->offsets[i] = l->used;
    l->used = (uint16_t)(l->used + len);
    uint32_t head = keyhead_of(*last, 0);
    l->node.heads[i] = head;
    return i == 0 || l->node.heads[i - 1] < head || slice_compare(before, *last) < 0;
}

struct keyleaf *keyleaf_load(struct slice *in)
{
    if (in->len < SAVED_HEADER_BYTES) {
        return NULL;
    }
    unsigned count = in->data[0];
    size_t prefix_len = load_le16(in->data + 1);
    size_t bytes = load_le16(in->data + 3);
    if (count == 0 || count > FANOUT || prefix_len > PREFIX_MAX ||
        prefix_len + bytes > UINT16_MAX || in->len < SAVED_HEADER_BYTES + prefix_len) {
        return NULL;
    }
    struct keyleaf *l = leaf_with_prefix(slice_make(in->data + SAVED_HEADER_BYTES, prefix_len),
                                         SLICE_NULL, prefix_len, bytes);
    *in = slice_skip(*in, SAVED_HEADER_BYTES + prefix_len);
    struct slice last = SLICE_NULL;
    for (unsigned i = 0; i < count; i++) {
        if (!key_load(l, in, &last)) {
            keyleaf_destroy(l);
            return NULL;
        }
    }
    return l;
}

/* ---- consistency check ---- */

void keyleaf_check(const struct keyleaf *l)
{
    struct buf last = BUF_INIT;
    ensure(l->node.count <= FANOUT);
    ensure(l->used <= l->cap);
    ensure(l->node.count == 0 || l->offsets[0] == l->node.prefix_len);
    for (unsigned i = 0; i < l->node.count; i++) {
        struct keyview v;
        const uint8_t *p = l->data + l->offsets[i];
        size_t len = (size_t)(keyleaf_entry_end(l, i) - p);
        keyleaf_view(l, i, &v);
        ensure(i == 0 || keyview_compare(&v, buf_slice(&last)) > 0);
        keyview_copy_key(&v, &last);
        ensure(has_leaf_prefix(l, buf_slice(&last)));
        ensure(l->node.heads[i] == keyhead_of(buf_slice(&last), l->node.prefix_len));
        if (v.history != NULL) {
            ensure(len == POINTER_ENTRY_BYTES);
            ensure(keyhistory_is_valid(v.history));
        } else {
            ensure(packed_is_valid(slice_make(p, len), l->node.prefix_len));
        }
    }
    buf_deinit(&last);
}
