/* SPDX-License-Identifier: Apache-2.0 */
#include "usage/key.h"

#include "base/bytes.h"

enum {
    WIRE_TYPE_LEN = 2, /* wire type of length-delimited fields */
    COMPARE_KEY = 3,
    OP_REQUEST_MAX = 3, /* RequestOp: range, put, delete */
    FIELDS_MAX = 8,     /* fields examined per message */
    NUMBER_BYTES = 4,   /* a digit in this many leading bytes makes a component an ID */
};

/* ---- requests ---- */

/* Reads the next field of a possibly truncated message and returns its number. Sets `*out` for a
 * length-delimited field. Returns 0 at the end or for unsupported input. */
static uint64_t next_field(struct slice *in, struct slice *out)
{
    uint64_t tag = 0, len = 0;
    *out = SLICE_NULL;
    if (in->len == 0) {
        return 0; /* its data may be NULL */
    }
    size_t n = varint_get(in->data, in->len, &tag);
    *in = slice_skip(*in, n);
    size_t m = n == 0 ? 0 : varint_get(in->data, in->len, &len);
    *in = slice_skip(*in, m);
    if (m == 0 || ((tag & 7) != 0 && (tag & 7) != WIRE_TYPE_LEN)) {
        return 0;
    }
    if ((tag & 7) == WIRE_TYPE_LEN) {
        *out = slice_make(in->data, len < in->len ? (size_t)len : in->len);
        *in = slice_skip(*in, out->len);
    }
    return tag >> 3;
}

static struct slice find_field(struct slice in, uint64_t first, uint64_t last)
{
    struct slice bytes;
    for (int i = 0; i < FIELDS_MAX; i++) {
        uint64_t number = next_field(&in, &bytes);
        if (number == 0) {
            break;
        }
        if (number >= first && number <= last && bytes.data != NULL) {
            return bytes;
        }
    }
    return SLICE_NULL;
}

static struct slice txn_key(struct slice head)
{
    struct slice part;
    uint64_t number = next_field(&head, &part);
    if (number == 1) {
        return find_field(part, COMPARE_KEY, COMPARE_KEY);
    }
    return find_field(find_field(part, 1, OP_REQUEST_MAX), 1, 1);
}

struct slice usage_key(enum usage_form form, struct slice head)
{
    /* Fast path: a one-byte tag, a one-byte length and the whole key. */
    if (form == USAGE_FORM_KEY && head.len > 2 && head.data[0] == (1 << 3 | WIRE_TYPE_LEN) &&
        head.data[1] < 0x80 && head.data[1] <= head.len - 2) {
        return slice_make(head.data + 2, head.data[1]);
    }
    switch (form) {
    case USAGE_FORM_KEY: return find_field(head, 1, 1);
    case USAGE_FORM_TXN: return txn_key(head);
    case USAGE_FORM_NONE: break;
    }
    return SLICE_NULL;
}

/* ---- groups ---- */

static bool is_digit(uint8_t c)
{
    return (uint8_t)(c - '0') < 10;
}

static bool is_number(const uint8_t *p, const uint8_t *end)
{
    for (int i = 0; i < NUMBER_BYTES && p < end; i++, p++) {
        if (is_digit(*p)) {
            return true;
        }
    }
    return false;
}

static const uint8_t *find(const uint8_t *p, const uint8_t *end, int c)
{
    return p < end ? memchr(p, c, (size_t)(end - p)) : NULL;
}

struct slice usage_group(struct slice key, bool *out_is_complete)
{
    const uint8_t *begin = key.data;
    const uint8_t *end = begin + (key.len < USAGE_GROUP_MAX ? key.len : USAGE_GROUP_MAX);
    int separator = '/';
    *out_is_complete = false;
    const uint8_t *first = find(begin + 1, end, separator);
    if (first == NULL) {
        separator = ':';
        first = find(begin + 1, end, separator);
    }
    if (first == NULL) {
        const uint8_t *p = begin;
        while (p < end && !is_digit(*p)) {
            p++;
        }
        return slice_make(begin, (size_t)(p - begin));
    }
    const uint8_t *second = find(first + 1, end, separator);
    if (second == NULL || is_number(first + 1, second)) {
        return slice_make(begin, (size_t)(first + 1 - begin));
    }
    *out_is_complete = separator == '/';
    return slice_make(begin, (size_t)(second + 1 - begin));
}
