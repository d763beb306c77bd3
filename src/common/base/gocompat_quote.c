/* SPDX-License-Identifier: Apache-2.0
 *
 * Quoting and unquoting of Go string literals.
 */
#include "base/err.h"
#include "base/gocompat.h"
#include "base/hex.h"
#include "base/utf8.h"

static const char lower_hex[] = "0123456789abcdef";

bool gocompat_is_print(uint32_t rune)
{
    static const struct {
        uint32_t first;
        uint32_t last;
    } ranges[] = {
#define R(first, last) {first, last},
#include "base/gocompat_print.def"
#undef R
    };
    if (rune < 0x7f) {
        return rune >= 0x20;
    }
    size_t lo = 0, hi = ARRAY_LEN(ranges);
    while (lo < hi) {
        size_t mid = (lo + hi) / 2;
        if (rune > ranges[mid].last) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo < ARRAY_LEN(ranges) && rune >= ranges[lo].first;
}

static void append_hex(struct buf *out, char kind, uint32_t v, int digits)
{
    buf_append_byte(out, '\\');
    buf_append_byte(out, (uint8_t)kind);
    for (int i = digits - 1; i >= 0; i--) {
        buf_append_byte(out, (uint8_t)lower_hex[v >> (4 * i) & 0xf]);
    }
}

static void quote_rune(struct buf *out, uint32_t rune, const uint8_t *p, size_t n)
{
    static const char escapes[] = "abtnvfr"; /* for the control characters 7 to 13 */
    if (rune == '"' || rune == '\\') {
        buf_append_byte(out, '\\');
        buf_append_byte(out, (uint8_t)rune);
    } else if (gocompat_is_print(rune)) {
        buf_append(out, p, n);
    } else if (rune >= 7 && rune <= 13) {
        buf_append_byte(out, '\\');
        buf_append_byte(out, (uint8_t)escapes[rune - 7]);
    } else if (rune < 0x20 || rune == 0x7f) {
        append_hex(out, 'x', rune, 2);
    } else if (rune < 0x10000) {
        append_hex(out, 'u', rune, 4);
    } else {
        append_hex(out, 'U', rune, 8);
    }
}

void gocompat_quote(struct buf *out, struct slice s)
{
    uint32_t rune;
    buf_append_byte(out, '"');
    while (s.len > 0) {
        size_t n = utf8_decode(s.data, s.len, &rune);
        if (n == 0) {
            append_hex(out, 'x', s.data[0], 2);
            n = 1;
        } else {
            quote_rune(out, rune, s.data, n);
        }
        s = slice_skip(s, n);
    }
    buf_append_byte(out, '"');
}

/* The value of one character or escape sequence: a rune, or a single byte if is_byte is set. */
struct unquoted {
    uint32_t value;
    bool is_byte;
};

static int parse_hex(struct slice *s, size_t digits, uint32_t *out)
{
    uint64_t v = 0;
    if (s->len < digits || hex_parse(slice_make(s->data, digits), &v) != 0) {
        return ERR_MALFORMED;
    }
    *s = slice_skip(*s, digits);
    *out = (uint32_t)v;
    return 0;
}

static int parse_octal(struct slice *s, uint8_t first, uint32_t *out)
{
    uint32_t v = first - (uint32_t)'0';
    if (s->len < 2) {
        return ERR_MALFORMED;
    }
    for (size_t i = 0; i < 2; i++) {
        if (s->data[i] < '0' || s->data[i] > '7') {
            return ERR_MALFORMED;
        }
        v = v << 3 | (uint32_t)(s->data[i] - '0');
    }
    *s = slice_skip(*s, 2);
    *out = v;
    return v > 255 ? ERR_MALFORMED : 0;
}

static int parse_numeric(struct slice *s, uint8_t c, struct unquoted *out)
{
    int err;
    out->is_byte = c != 'u' && c != 'U';
    if (c >= '0' && c <= '7') {
        return parse_octal(s, c, &out->value);
    }
    size_t digits = 8;
    if (c == 'x') {
        digits = 2;
    } else if (c == 'u') {
        digits = 4;
    }
    err = parse_hex(s, digits, &out->value);
    if (err == 0 && !out->is_byte && (out->value > 0x10ffff || utf16_is_surrogate(out->value))) {
        err = ERR_MALFORMED;
    }
    return err;
}

/* Parses an escape sequence. *s starts after the backslash. */
static int parse_escape(struct slice *s, uint8_t quote, struct unquoted *out)
{
    static const char names[] = "abtnvfr";
    if (s->len == 0) {
        return ERR_MALFORMED;
    }
    uint8_t c = s->data[0];
    *s = slice_skip(*s, 1);
    *out = (struct unquoted){.value = c};
    if (c == '\\') {
        return 0;
    }
    if (c == '"' || c == '\'') {
        return c == quote ? 0 : ERR_MALFORMED;
    }
    const char *name = c == 0 ? NULL : strchr(names, c);
    if (name != NULL) {
        out->value = (uint32_t)(7 + (name - names));
        return 0;
    }
    if (c == 'x' || c == 'u' || c == 'U' || (c >= '0' && c <= '7')) {
        return parse_numeric(s, c, out);
    }
    return ERR_MALFORMED;
}

/* Parses one character inside quotes. *s must not be at the closing quote. */
static int parse_char(struct slice *s, uint8_t quote, struct unquoted *out)
{
    uint8_t c = s->data[0];
    if (c == '\n') {
        return ERR_MALFORMED;
    }
    if (c == '\\') {
        *s = slice_skip(*s, 1);
        return parse_escape(s, quote, out);
    }
    size_t n = utf8_decode(s->data, s->len, &out->value);
    out->is_byte = false;
    if (n == 0) {
        out->value = UTF8_ERROR_RUNE;
        n = 1;
    }
    *s = slice_skip(*s, n);
    return 0;
}

static void append_unquoted(struct buf *out, const struct unquoted *c)
{
    if (c->is_byte) {
        buf_append_byte(out, (uint8_t)c->value);
    } else {
        buf_append_rune(out, c->value);
    }
}

static int parse_raw(struct slice s, struct buf *out, size_t *len)
{
    const uint8_t *end = s.len < 2 ? NULL : memchr(s.data + 1, '`', s.len - 1);
    if (end == NULL) {
        return ERR_MALFORMED;
    }
    *len = (size_t)(end - s.data) + 1;
    for (size_t i = 1; i < *len - 1; i++) {
        if (s.data[i] != '\r') {
            buf_append_byte(out, s.data[i]);
        }
    }
    return 0;
}

/* Parses the literal at the start of `s`. Appends its value, and sets *len to its length. */
static int parse_literal(struct slice s, struct buf *out, size_t *len)
{
    struct slice rest = s;
    struct unquoted c;
    size_t count = 0;
    if (s.len < 2 || (s.data[0] != '"' && s.data[0] != '\'' && s.data[0] != '`')) {
        return ERR_MALFORMED;
    }
    uint8_t quote = s.data[0];
    if (quote == '`') {
        return parse_raw(s, out, len);
    }
    for (rest = slice_skip(rest, 1); rest.len > 0 && rest.data[0] != quote; count++) {
        int err = parse_char(&rest, quote, &c);
        if (err != 0 || (quote == '\'' && count == 1)) {
            return ERR_MALFORMED;
        }
        append_unquoted(out, &c);
    }
    if (rest.len == 0) { /* unterminated; Go accepts an empty '' too */
        return ERR_MALFORMED;
    }
    *len = s.len - rest.len + 1;
    return 0;
}

int gocompat_unquote(struct slice s, struct buf *out)
{
    size_t start = out->len, len = 0;
    int err = parse_literal(s, out, &len);
    if (err == 0 && len != s.len) {
        err = ERR_MALFORMED;
    }
    if (err != 0) {
        out->len = start;
    }
    return err;
}
