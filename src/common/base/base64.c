/* SPDX-License-Identifier: Apache-2.0
 *
 * Base64 codec. Error positions match Go's decoder.
 */
#include "base/base64.h"

#include "base/err.h"

#define DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

void base64_encode(struct buf *out, struct slice s, unsigned form)
{
    const char *digits = (form & BASE64_URL) != 0 ? DIGITS "-_" : DIGITS "+/";
    size_t used =
        (form & BASE64_RAW) != 0 ? s.len / 3 * 4 + (s.len % 3 * 4 + 2) / 3 : (s.len + 2) / 3 * 4;
    size_t end = out->len + used;
    for (size_t i = 0; i < s.len; i += 3) {
        size_t n = s.len - i < 3 ? s.len - i : 3;
        uint32_t v = (uint32_t)s.data[i] << 16;
        v |= n > 1 ? (uint32_t)s.data[i + 1] << 8 : 0;
        v |= n > 2 ? s.data[i + 2] : 0;
        uint8_t *p = buf_extend(out, 4);
        p[0] = (uint8_t)digits[v >> 18];
        p[1] = (uint8_t)digits[v >> 12 & 63];
        p[2] = n > 1 ? (uint8_t)digits[v >> 6 & 63] : '=';
        p[3] = n > 2 ? (uint8_t)digits[v & 63] : '=';
    }
    out->len = end;
}

/* Returns the 6-bit value of a digit, or -1 for any other byte. */
static int digit_value(uint8_t c, unsigned form)
{
    if (c >= 'A' && c <= 'Z') {
        return c - 'A';
    }
    if (c >= 'a' && c <= 'z') {
        return c - 'a' + 26;
    }
    if (c >= '0' && c <= '9') {
        return c - '0' + 52;
    }
    bool is_url = (form & BASE64_URL) != 0;
    if (c == (is_url ? '-' : '+')) {
        return 62;
    }
    return c == (is_url ? '_' : '/') ? 63 : -1;
}

static size_t skip_line_ends(struct slice s, size_t i, unsigned form)
{
    while ((form & BASE64_ONE_LINE) == 0 && i < s.len && (s.data[i] == '\n' || s.data[i] == '\r')) {
        i++;
    }
    return i;
}

/* A group of four digits. The last group may have fewer. */
struct quantum {
    uint8_t digits[4];
    size_t count;
    bool is_last;
};

static int corrupt(size_t *bad_at, size_t at)
{
    *bad_at = at;
    return ERR_MALFORMED;
}

/* Validates the padding that starts at `at`, after `count` digits. It must end the input. */
static int parse_padding(struct slice s, unsigned form, size_t at, size_t count, size_t *bad_at)
{
    size_t i = at + 1;
    if (count < 2) {
        return corrupt(bad_at, at);
    }
    if (count == 2) {
        i = skip_line_ends(s, i, form);
        if (i == s.len) {
            return corrupt(bad_at, s.len);
        }
        if (s.data[i] != '=') {
            return corrupt(bad_at, i - 1);
        }
        i++;
    }
    i = skip_line_ends(s, i, form);
    return i == s.len ? 0 : corrupt(bad_at, i);
}

static int parse_quantum(struct slice s, unsigned form, size_t *at, struct quantum *q,
                         size_t *bad_at)
{
    bool is_padded = (form & BASE64_RAW) == 0;
    *q = (struct quantum){.count = 0};
    while (q->count < 4) {
        *at = skip_line_ends(s, *at, form);
        if (*at == s.len) {
            q->is_last = true;
            bool is_truncated = q->count > 0 && (q->count == 1 || is_padded);
            return is_truncated ? corrupt(bad_at, *at - q->count) : 0;
        }
        uint8_t c = s.data[*at];
        int v = digit_value(c, form);
        if (v < 0 && c == '=' && is_padded) {
            q->is_last = true;
            return parse_padding(s, form, *at, q->count, bad_at);
        }
        if (v < 0) {
            return corrupt(bad_at, *at);
        }
        q->digits[q->count++] = (uint8_t)v;
        ++*at;
    }
    return 0;
}

static void append_quantum(const struct quantum *q, struct buf *out)
{
    const uint8_t *d = q->digits;
    uint8_t bytes[3] = {(uint8_t)(d[0] << 2 | d[1] >> 4), (uint8_t)(d[1] << 4 | d[2] >> 2),
                        (uint8_t)(d[2] << 6 | d[3])};
    buf_append(out, bytes, q->count == 0 ? 0 : q->count - 1);
}

int base64_decode(struct buf *out, struct slice s, unsigned form, size_t *out_bad_at)
{
    size_t start = out->len;
    size_t bad_at = 0;
    struct quantum q = {.count = 0};
    buf_reserve(out, s.len / 4 * 3 + 3);
    for (size_t at = 0; !q.is_last;) {
        int err = parse_quantum(s, form, &at, &q, &bad_at);
        if (err != 0) {
            out->len = start;
            if (out_bad_at != NULL) {
                *out_bad_at = bad_at;
            }
            return err;
        }
        append_quantum(&q, out);
    }
    return 0;
}
