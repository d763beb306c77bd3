/* SPDX-License-Identifier: Apache-2.0
 *
 * HPACK decoder and its dynamic table.
 *
 * Invariants:
 * - D1: `size` is the sum of name, value and ENTRY_OVERHEAD over all entries, and at most size_max.
 * - D2: the entries' bytes are contiguous and end at the end of `bytes`.
 */
#include "http/hpack.h"

#include "base/err.h"

enum {
    ENTRY_OVERHEAD = 32,
    ENTRIES_FIRST = 8,
    INTEGER_SHIFT_MAX = 21, /* allows values above any block size */
    SCRATCH_KEPT = 512,
};

void hpack_decoder_init(struct hpack_decoder *d)
{
    *d = (struct hpack_decoder){.size_max = HPACK_TABLE_BYTES};
}

void hpack_decoder_deinit(struct hpack_decoder *d)
{
    mem_free(d->entries);
    buf_deinit(&d->bytes);
    buf_deinit(&d->scratch);
}

/* ---- table ---- */

static struct hpack_entry *entry_at(struct hpack_decoder *d, uint32_t n)
{
    return &d->entries[(d->first + n) & (d->cap - 1)];
}

static uint32_t entry_size(const struct hpack_entry *e)
{
    return (uint32_t)e->name_len + e->value_len + ENTRY_OVERHEAD;
}

static void evict_to(struct hpack_decoder *d, uint32_t size)
{
    while (d->size > size) {
        ensure(d->count > 0);
        d->size -= entry_size(entry_at(d, 0));
        d->first = (d->first + 1) & (d->cap - 1);
        d->count--;
    }
}

static void entries_grow(struct hpack_decoder *d)
{
    uint32_t cap = d->cap == 0 ? ENTRIES_FIRST : d->cap * 2;
    struct hpack_entry *all = mem_alloc_array(cap, sizeof(*all));
    for (uint32_t i = 0; i < d->count; i++) {
        all[i] = *entry_at(d, i);
    }
    mem_free(d->entries);
    d->entries = all;
    d->cap = cap;
    d->first = 0;
}

/* Reclaims the bytes of evicted entries if `n` more would not fit and at least half of the buffer
 * is dead. */
static void bytes_compact(struct hpack_decoder *d, size_t n)
{
    size_t dead = d->count == 0 ? d->bytes.len : entry_at(d, 0)->offset - d->base;
    if (d->bytes.cap - d->bytes.len < n && dead >= d->bytes.len - dead && dead > 0) {
        memmove(d->bytes.data, d->bytes.data + dead, d->bytes.len - dead);
        d->bytes.len -= dead;
        d->base += (uint32_t)dead;
    }
}

/* Adds an entry. If it is larger than the table, empties the table and returns NULL. */
static struct hpack_entry *table_add(struct hpack_decoder *d, struct slice name, struct slice value)
{
    size_t size = name.len + value.len + ENTRY_OVERHEAD;
    d->changes++;
    evict_to(d, size > d->size_max ? 0 : d->size_max - (uint32_t)size);
    if (size > d->size_max) {
        return NULL;
    }
    if (d->count == d->cap) {
        entries_grow(d);
    }
    bytes_compact(d, name.len + value.len);
    struct hpack_entry *e = entry_at(d, d->count++);
    *e = (struct hpack_entry){.offset = d->base + (uint32_t)d->bytes.len,
                              .name_len = (uint16_t)name.len,
                              .value_len = (uint16_t)value.len};
    buf_append_slice(&d->bytes, name);
    buf_append_slice(&d->bytes, value);
    d->size += (uint32_t)size;
    return e;
}

/* Returns false if the index is out of range. */
static bool field_at(struct hpack_decoder *d, uint32_t index, struct hpack_field *out)
{
    if (index == 0 || index > HPACK_STATIC_COUNT + d->count) {
        return false;
    }
    if (index <= HPACK_STATIC_COUNT) {
        const struct hpack_static_entry *s = &hpack_static_table[index];
        *out = (struct hpack_field){s->name, s->value, HPACK_TAG_STATIC, NULL};
        return true;
    }
    struct hpack_entry *e = entry_at(d, d->count - (index - HPACK_STATIC_COUNT));
    struct slice name = slice_skip(buf_slice(&d->bytes), (uint32_t)(e->offset - d->base));
    struct slice value = slice_skip(name, e->name_len);
    *out = (struct hpack_field){slice_make(name.data, e->name_len),
                                slice_make(value.data, e->value_len), e->tag, &e->tag};
    return true;
}

/* ---- wire format ---- */

static bool read_integer(struct slice *in, unsigned prefix_bits, uint32_t *out)
{
    uint32_t full = (1u << prefix_bits) - 1;
    uint32_t v = in->data[0] & full;
    *in = slice_skip(*in, 1);
    if (v < full) {
        *out = v;
        return true;
    }
    for (unsigned shift = 0; shift <= INTEGER_SHIFT_MAX && in->len > 0; shift += 7) {
        uint8_t byte = in->data[0];
        *in = slice_skip(*in, 1);
        v += (uint32_t)(byte & 0x7f) << shift;
        if ((byte & 0x80) == 0) {
            *out = v;
            return true;
        }
    }
    return false;
}

/* The result points into the block or into `scratch`, which the caller has reserved. */
static bool read_string(struct hpack_decoder *d, struct slice *in, struct slice *out)
{
    if (in->len == 0) {
        return false;
    }
    bool is_huffman = (in->data[0] & 0x80) != 0;
    uint32_t len;
    if (!read_integer(in, 7, &len) || len > in->len) {
        return false;
    }
    *out = slice_make(in->data, len);
    *in = slice_skip(*in, len);
    if (is_huffman) {
        size_t at = d->scratch.len;
        if (!hpack_huffman_decode(*out, &d->scratch)) {
            return false;
        }
        *out = slice_make(d->scratch.data + at, d->scratch.len - at);
    }
    return true;
}

static bool read_literal(struct hpack_decoder *d, struct slice *in, unsigned prefix_bits,
                         bool is_indexed, struct hpack_field *f)
{
    uint32_t index;
    *f = (struct hpack_field){SLICE_NULL, SLICE_NULL, 0, NULL};
    if (!read_integer(in, prefix_bits, &index) || (index != 0 && !field_at(d, index, f))) {
        return false;
    }
    buf_clear(&d->scratch);
    /* A Huffman code has at least 5 bits, so decoding less than doubles the size and `scratch` will
     * not move. */
    buf_reserve(&d->scratch, 2 * in->len + f->name.len);
    if (index == 0 && !read_string(d, in, &f->name)) {
        return false;
    }
    if (index != 0 && is_indexed) { /* the new entry may evict the one that holds its name */
        buf_append_slice(&d->scratch, f->name);
        f->name = slice_make(d->scratch.data, f->name.len);
    }
    if (!read_string(d, in, &f->value)) {
        return false;
    }
    struct hpack_entry *e = is_indexed ? table_add(d, f->name, f->value) : NULL;
    f->tag = 0;
    f->tag_slot = e != NULL ? &e->tag : NULL;
    return true;
}

static bool read_size_update(struct hpack_decoder *d, struct slice *in)
{
    uint32_t size;
    if (!read_integer(in, 5, &size) || size > HPACK_TABLE_BYTES) {
        return false;
    }
    d->size_max = size;
    d->changes++;
    evict_to(d, size);
    return true;
}

static bool read_field(struct hpack_decoder *d, struct slice *in, struct hpack_field *f)
{
    uint8_t first = in->data[0];
    uint32_t index;
    if ((first & 0x80) != 0) {
        return read_integer(in, 7, &index) && field_at(d, index, f);
    }
    if ((first & 0x40) != 0) {
        return read_literal(d, in, 6, true, f);
    }
    return (first & 0x20) == 0 && read_literal(d, in, 4, false, f);
}

int hpack_decode(struct hpack_decoder *d, struct slice block,
                 void (*fn)(void *arg, const struct hpack_field *f), void *arg)
{
    /* size updates must come first */
    while (block.len > 0 && (block.data[0] & 0xe0) == 0x20) {
        if (!read_size_update(d, &block)) {
            return ERR_MALFORMED;
        }
    }
    while (block.len > 0) {
        struct hpack_field f;
        if (!read_field(d, &block, &f)) {
            return ERR_MALFORMED;
        }
        fn(arg, &f);
    }
    if (d->scratch.cap > SCRATCH_KEPT) {
        buf_deinit(&d->scratch);
    }
    return 0;
}
