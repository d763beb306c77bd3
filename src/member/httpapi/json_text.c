/* SPDX-License-Identifier: Apache-2.0 */
#include "httpapi/json_text.h"

#include "base/gocompat.h"
#include "base/hex.h"
#include "base/utf8.h"

/* ---- strings ---- */

/* Parses the four hex digits of a \u escape. Returns 0 if they are invalid, which can happen only
 * where the second half of a surrogate pair is expected. */
static uint32_t hex4(const uint8_t *p)
{
    uint64_t v = 0;
    return hex_parse(slice_make(p, 4), &v) == 0 ? (uint32_t)v : 0;
}

static uint8_t simple_escape(uint8_t c)
{
    switch (c) {
    case 'b': return '\b';
    case 'f': return '\f';
    case 'n': return '\n';
    case 'r': return '\r';
    case 't': return '\t';
    default: return c;
    }
}

static bool strict_escape_error(struct slice at, struct buf *error)
{
    buf_append_cstr(error, "invalid escape code ");
    gocompat_quote(error, slice_make(at.data, at.len < 6 ? at.len : 6));
    buf_append_cstr(error, " in string");
    return false;
}

/* `at` runs from the backslash of \uXXXX to the end of the input. Sets *used to the bytes
 * consumed. */
static bool strict_unicode(struct slice at, struct buf *out, size_t *used, struct buf *error,
                           bool *is_eof)
{
    uint32_t r = hex4(at.data + 2);
    *used = 6;
    if (!utf16_is_surrogate(r)) {
        buf_append_rune(out, r);
        return true;
    }
    struct slice next = slice_skip(at, 6);
    if (next.len < 6) {
        *is_eof = true;
        buf_append_cstr(error, "unexpected EOF");
        return false;
    }
    uint32_t lo = hex4(next.data + 2);
    uint32_t rune = utf16_decode_pair(r, lo);
    if (next.data[0] != '\\' || next.data[1] != 'u' || rune == UTF8_ERROR_RUNE) {
        return strict_escape_error(next, error);
    }
    buf_append_rune(out, rune);
    *used = 12;
    return true;
}

bool json_unquote_strict(struct slice raw, struct slice rest, struct buf *out, struct buf *error,
                         bool *is_eof)
{
    size_t i = 1, end = raw.len - 1;
    *is_eof = false;
    while (i < end) {
        uint8_t c = raw.data[i];
        size_t used = 1;
        if (c == '\\' && raw.data[i + 1] == 'u') {
            if (!strict_unicode(slice_skip(rest, i), out, &used, error, is_eof)) {
                return false;
            }
        } else if (c == '\\') {
            buf_append_byte(out, simple_escape(raw.data[i + 1]));
            used = 2;
        } else if (c < 0x80) {
            buf_append_byte(out, c);
        } else {
            uint32_t rune;
            used = utf8_decode(raw.data + i, end - i, &rune);
            if (used == 0) {
                buf_append_cstr(error, "invalid UTF-8 in string");
                return false;
            }
            buf_append(out, raw.data + i, used);
        }
        i += used;
    }
    return true;
}

/* `at` runs from the backslash to the end of the string. Returns the bytes consumed. */
static size_t lenient_unicode(struct slice at, struct buf *out)
{
    uint32_t r = hex4(at.data + 2);
    if (!utf16_is_surrogate(r)) {
        buf_append_rune(out, r);
        return 6;
    }
    if (at.len >= 12 && at.data[6] == '\\' && at.data[7] == 'u') {
        uint32_t rune = utf16_decode_pair(r, hex4(at.data + 8));
        if (rune != UTF8_ERROR_RUNE) {
            buf_append_rune(out, rune);
            return 12;
        }
    }
    buf_append_rune(out, UTF8_ERROR_RUNE);
    return 6;
}

void json_unquote_lenient(struct slice raw, struct buf *out)
{
    size_t i = 1, end = raw.len - 1;
    while (i < end) {
        uint8_t c = raw.data[i];
        if (c == '\\' && raw.data[i + 1] == 'u') {
            i += lenient_unicode(slice_make(raw.data + i, end - i), out);
        } else if (c == '\\') {
            buf_append_byte(out, simple_escape(raw.data[i + 1]));
            i += 2;
        } else {
            uint32_t rune;
            size_t n = utf8_decode(raw.data + i, end - i, &rune);
            buf_append_rune(out, n == 0 ? UTF8_ERROR_RUNE : rune);
            i += n == 0 ? 1 : n;
        }
    }
}

/* ---- numbers ---- */

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

static size_t skip_digits(struct slice s, size_t i)
{
    while (i < s.len && is_digit(s.data[i])) {
        i++;
    }
    return i;
}

static bool continues_token(uint8_t c)
{
    uint8_t lower = c | 0x20;
    return is_digit(c) || (lower >= 'a' && lower <= 'z') || c == '-' || c == '+' || c == '.' ||
           c == '_';
}

/* The parts of a number. `int_part` has no leading zero, and `fraction` has no trailing zeros. */
struct number {
    bool is_negative;
    struct slice int_part, fraction, exponent;
    size_t len;
};

static bool number_parse(struct slice s, struct number *n)
{
    size_t i = 0;
    memset(n, 0, sizeof(*n));
    if (i < s.len && s.data[i] == '-') {
        n->is_negative = true;
        i++;
    }
    if (i == s.len || !is_digit(s.data[i])) {
        return false;
    }
    size_t from = i;
    i = s.data[i] == '0' ? i + 1 : skip_digits(s, i);
    n->int_part = s.data[from] == '0' ? SLICE_NULL : slice_make(s.data + from, i - from);
    if (s.len - i >= 2 && s.data[i] == '.' && is_digit(s.data[i + 1])) {
        from = i + 1;
        i = skip_digits(s, from);
        n->fraction = slice_make(s.data + from, i - from);
        while (n->fraction.len > 0 && n->fraction.data[n->fraction.len - 1] == '0') {
            n->fraction.len--;
        }
    }
    if (s.len - i >= 2 && (s.data[i] | 0x20) == 'e') {
        from = ++i;
        if (s.data[i] == '+' || s.data[i] == '-') {
            i++;
            if (i == s.len) {
                return false;
            }
        }
        i = skip_digits(s, i);
        n->exponent = slice_make(s.data + from, i - from);
    }
    n->len = i;
    return i == s.len || !continues_token(s.data[i]);
}

size_t json_number_length(struct slice s)
{
    struct number n;
    return number_parse(s, &n) ? n.len : 0;
}

enum { NUMBER_DIGITS_MAX = 20 }; /* digits of UINT64_MAX */

/* Appends the number as a signed decimal integer. Returns false if it is not an integer or has too
 * many digits. */
static bool number_digits(const struct number *n, struct buf *out)
{
    int64_t exp = 0;
    if (n->int_part.len == 0 && n->fraction.len == 0) {
        buf_append_byte(out, '0');
        return true;
    }
    if (n->exponent.len > 0 && gocompat_parse_int(n->exponent, 10, 32, &exp) != 0) {
        return false;
    }
    if (n->is_negative) {
        buf_append_byte(out, '-');
    }
    if (exp >= 0) {
        size_t shift = (size_t)exp;
        if (n->fraction.len > shift || n->int_part.len + shift > NUMBER_DIGITS_MAX) {
            return false;
        }
        buf_append_slice(out, n->int_part);
        buf_append_slice(out, n->fraction);
        for (size_t i = n->fraction.len; i < shift; i++) {
            buf_append_byte(out, '0');
        }
        return true;
    }
    size_t drop = (size_t)-exp;
    if (n->fraction.len > 0 || drop > n->int_part.len) {
        return false;
    }
    size_t keep = n->int_part.len - drop;
    for (size_t i = keep; i < n->int_part.len; i++) {
        if (n->int_part.data[i] != '0') {
            return false;
        }
    }
    buf_append_slice(out, slice_make(n->int_part.data, keep));
    return true;
}

static bool number_normalize(struct slice s, struct buf *digits)
{
    struct number n;
    return number_parse(s, &n) && number_digits(&n, digits);
}

bool json_number_int(struct slice number, int bits, int64_t *out)
{
    struct buf digits = BUF_INIT;
    bool ok = number_normalize(number, &digits) &&
              gocompat_parse_int(buf_slice(&digits), 10, bits, out) == 0;
    buf_deinit(&digits);
    return ok;
}

bool json_number_uint(struct slice number, int bits, uint64_t *out)
{
    struct buf digits = BUF_INIT;
    bool ok = number_normalize(number, &digits) &&
              gocompat_parse_uint(buf_slice(&digits), 10, bits, out) == 0;
    buf_deinit(&digits);
    return ok;
}
