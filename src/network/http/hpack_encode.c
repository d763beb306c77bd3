/* SPDX-License-Identifier: Apache-2.0
 *
 * HPACK encoder.
 *
 * Invariant E1: the peer's dynamic table holds exactly the dynamic entries of `sent`, in that
 * order. It never overflows, so the peer evicts nothing.
 */
#include "http/hpack.h"

enum { ENTRY_OVERHEAD = 32, INDEXED_VALUE_MAX = 256 };

void hpack_encoder_init(struct hpack_encoder *e)
{
    *e = (struct hpack_encoder){.size_max = HPACK_TABLE_BYTES};
}

static void table_clear(struct hpack_encoder *e)
{
    for (uint32_t i = 0; i < e->sent_count; i++) {
        if (e->sent[i].is_owned) {
            mem_free((void *)(uintptr_t)e->sent[i].value.data);
        }
    }
    e->sent_count = e->count = e->size = 0;
}

void hpack_encoder_deinit(struct hpack_encoder *e)
{
    table_clear(e);
}

void hpack_encoder_set_table_size(struct hpack_encoder *e, uint32_t size_max)
{
    size_max = size_max < HPACK_TABLE_BYTES ? size_max : HPACK_TABLE_BYTES;
    if (size_max != e->size_max) {
        table_clear(e);
        e->size_max = size_max;
        e->has_size_update = true;
    }
}

/* ---- wire format ---- */

static void put_integer(struct buf *out, uint8_t first, unsigned prefix_bits, size_t v)
{
    size_t full = ((size_t)1 << prefix_bits) - 1;
    if (v < full) {
        buf_append_byte(out, (uint8_t)(first | v));
        return;
    }
    buf_append_byte(out, (uint8_t)(first | full));
    for (v -= full; v >= 0x80; v >>= 7) {
        buf_append_byte(out, (uint8_t)(v | 0x80));
    }
    buf_append_byte(out, (uint8_t)v);
}

static void put_string(struct buf *out, struct slice s)
{
    put_integer(out, 0, 7, s.len);
    buf_append_slice(out, s);
}

/* ---- fields ---- */

static bool is_same(struct slice a, struct slice b, bool compare_bytes)
{
    return a.len == b.len && (a.data == b.data || (compare_bytes && slice_equal(a, b)));
}

static const struct hpack_sent *find_sent(const struct hpack_encoder *e, const struct h2_header *h)
{
    for (uint32_t i = 0; i < e->sent_count; i++) {
        const struct hpack_sent *s = &e->sent[i];
        /* Static fields are compared by address. Equal constants at different addresses only cost
         * an extra entry. */
        if (is_same(s->value, h->value, s->is_owned) && is_same(s->name, h->name, s->is_owned)) {
            return s;
        }
    }
    return NULL;
}

/* Returns the static table index of the field, else of the first entry with its name, else 0. */
static uint8_t find_static(const struct h2_header *h, bool *out_is_exact)
{
    uint8_t named = 0;
    *out_is_exact = false;
    for (uint8_t i = 1; i <= (uint8_t)HPACK_STATIC_COUNT; i++) {
        if (slice_equal(hpack_static_table[i].name, h->name)) {
            named = named == 0 ? i : named;
            if (slice_equal(hpack_static_table[i].value, h->value)) {
                *out_is_exact = true;
                return i;
            }
        }
    }
    return named;
}

/* Indexes static fields, and those that a client repeats in every request. */
static bool should_index(const struct h2_header *h, uint8_t static_index)
{
    static const uint8_t repeated[] = {1, 4, 58}; /* :authority, :path, user-agent */
    return h->is_static || (h->value.len <= INDEXED_VALUE_MAX && static_index != 0 &&
                            memchr(repeated, static_index, sizeof(repeated)) != NULL);
}

static void table_add(struct hpack_encoder *e, const struct h2_header *h, uint8_t static_index,
                      bool is_exact)
{
    struct hpack_sent *s = &e->sent[e->sent_count++];
    *s = (struct hpack_sent){.name = h->name, .value = h->value};
    if (!h->is_static) {
        s->is_owned = true;
        s->name = static_index != 0 ? hpack_static_table[static_index].name : h->name;
        s->value.data = (const uint8_t *)mem_strndup((const char *)h->value.data, h->value.len);
    }
    if (is_exact) {
        s->static_index = static_index;
        return;
    }
    s->dynamic_index = (uint8_t)e->count++;
    e->size += (uint32_t)(h->name.len + h->value.len + ENTRY_OVERHEAD);
}

static void put_new(struct hpack_encoder *e, struct buf *out, const struct h2_header *h)
{
    bool is_exact;
    uint8_t static_index = find_static(h, &is_exact);
    bool fits = e->sent_count < HPACK_SENT_MAX &&
                e->size + h->name.len + h->value.len + ENTRY_OVERHEAD <= e->size_max;
    bool is_indexed = fits && should_index(h, static_index);
    if (is_exact) {
        buf_append_byte(out, 0x80 | static_index);
    } else {
        put_integer(out, is_indexed ? 0x40 : 0, is_indexed ? 6 : 4, static_index);
        if (static_index == 0) {
            put_string(out, h->name);
        }
        put_string(out, h->value);
    }
    if (is_indexed) {
        table_add(e, h, static_index, is_exact);
    }
}

void hpack_encode(struct hpack_encoder *e, struct buf *out, const struct h2_header *headers,
                  size_t count)
{
    if (e->has_size_update) {
        e->has_size_update = false;
        put_integer(out, 0x20, 5, 0); /* size 0 empties the peer's table */
        put_integer(out, 0x20, 5, e->size_max);
    }
    for (size_t i = 0; i < count; i++) {
        const struct hpack_sent *s = find_sent(e, &headers[i]);
        if (s == NULL) {
            put_new(e, out, &headers[i]);
        } else {
            uint32_t index = s->static_index != 0
                                 ? s->static_index
                                 : HPACK_STATIC_COUNT + e->count - s->dynamic_index;
            buf_append_byte(out, (uint8_t)(0x80 | index));
        }
    }
}
