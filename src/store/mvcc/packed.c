/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/packed.h"

enum { REV_BYTES = sizeof(struct keyrev), MAIN_WIDTH_MAX = 7 };

_Static_assert(REV_BYTES == 16, "revision size");
_Static_assert(KEYVIEW_REVS_MAX - 1 < PACKED_IS_POINTER >> 13,
               "the count identifies the record type");

const uint64_t packed_masks[9] = {
    0,
    0xff,
    0xffff,
    0xffffff,
    0xffffffff,
    0xffffffffff,
    0xffffffffffff,
    0xffffffffffffff,
    0xffffffffffffffff,
};

static unsigned width_code(uint64_t v)
{
    if (v == 0) {
        return 0;
    }
    if (v <= UINT8_MAX) {
        return 1;
    }
    if (v <= UINT16_MAX) {
        return 2;
    }
    return 3;
}

static unsigned byte_width(uint64_t v)
{
    return v == 0 ? 0 : (71u - (unsigned)__builtin_clzll(v)) / 8;
}

bool packed_fits(const struct keyview *v)
{
    const struct keyrev *last = keyview_last(v);
    return v->history == NULL && v->prefix.len + v->suffix.len <= PACKED_KEY_MAX &&
           (uint64_t)last->main <= packed_masks[MAIN_WIDTH_MAX] && v->create_rev >= 0 &&
           v->create_rev <= last->main && v->version <= UINT32_MAX;
}

static uint8_t *put(uint8_t *p, uint64_t v, unsigned width)
{
    store_le64(p, v);
    return p + width;
}

size_t packed_encode(const struct keyview *v, uint8_t *out)
{
    const struct keyrev *last = &v->revs[v->count - 1];
    uint64_t distance = (uint64_t)(last->main - v->create_rev);
    uint64_t versions = (uint64_t)v->version - 1;
    uint64_t sub = (uint64_t)keyrev_sub(last);
    unsigned len = last->len == 0 ? 1 : byte_width(last->len);
    unsigned flags = (len - 1) | byte_width((uint64_t)last->main) << 2 | byte_width(distance) << 5 |
                     width_code(versions) << 8 | width_code(sub) << 10 |
                     (v->lease != 0 ? 1u << 12 : 0) | (v->count - 1) << 13;
    uint8_t *p = out;
    ensure(v->history == NULL);
    ensure(v->count <= KEYVIEW_REVS_MAX);
    for (uint32_t i = 0; i + 1 < v->count; i++) {
        keyrev_store(&v->revs[i], p);
        p += REV_BYTES;
    }
    p = put(p, (uint64_t)v->lease, v->lease != 0 ? 8 : 0);
    p = put(p, sub, packed_width(flags >> 10));
    p = put(p, versions, packed_width(flags >> 8));
    p = put(p, distance, flags >> 5 & 7);
    p = put(p, (uint64_t)last->main, flags >> 2 & 7);
    p = put(p, last->len, len);
    store_le16(p, (uint16_t)flags);
    return (size_t)(p - out) + PACKED_FLAGS_BYTES;
}

const uint8_t *packed_decode_older(const uint8_t *p, unsigned count, struct keyrev *out)
{
    ensure(count < KEYVIEW_REVS_MAX);
    p -= (size_t)count * REV_BYTES;
    for (unsigned i = 0; i < count; i++) {
        out[i] = keyrev_load(p + (size_t)i * REV_BYTES);
    }
    return p;
}

bool packed_is_valid(struct slice entry, size_t prefix_len)
{
    const uint8_t *end = entry.data + entry.len;
    if (entry.len < PACKED_FLAGS_BYTES ||
        load_le16(end - PACKED_FLAGS_BYTES) >> 13 >= KEYVIEW_REVS_MAX) {
        return false;
    }
    size_t fields = packed_fields_bytes(end);
    if (fields > entry.len || prefix_len + (entry.len - fields) > PACKED_KEY_MAX) {
        return false;
    }
    struct keyview v;
    (void)packed_decode(end, &v);
    if (v.count == 1) { /* fast path for the common case */
        return v.create_rev >= 0;
    }
    for (uint32_t i = 1; i < v.count; i++) {
        if (keyrev_is_tombstone(&v.revs[i - 1]) || !keyrev_is_before(&v.revs[i - 1], &v.revs[i])) {
            return false;
        }
    }
    return v.revs[0].main >= 0 && v.create_rev >= 0 && v.create_rev <= v.revs[0].main &&
           v.version >= v.count;
}
