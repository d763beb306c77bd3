/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON pull parser and string escaping. See json.h.
 */
#include "base/json.h"

#include "base/err.h"
#include "base/hex.h"
#include "base/utf8.h"

static bool string_body(struct json_reader *r, struct buf *out);

void json_init(struct json_reader *r, struct slice in)
{
    *r = (struct json_reader){.p = in.data, .end = in.len == 0 ? in.data : in.data + in.len};
}

bool json_fail(struct json_reader *r, int err)
{
    if (r->err == 0) {
        r->err = err;
    }
    r->p = r->end;
    return false;
}

static bool fail_malformed(struct json_reader *r)
{
    return json_fail(r, ERR_MALFORMED);
}

static void skip_whitespace(struct json_reader *r)
{
    while (r->p < r->end && (*r->p == ' ' || *r->p == '\t' || *r->p == '\n' || *r->p == '\r')) {
        r->p++;
    }
}

/* Skips whitespace and returns the next byte without consuming it, or 0 at the end. */
static uint8_t peek_byte(struct json_reader *r)
{
    skip_whitespace(r);
    return r->p < r->end ? *r->p : 0;
}

static bool literal(struct json_reader *r, const char *text)
{
    size_t n = strlen(text);
    if ((size_t)(r->end - r->p) < n || memcmp(r->p, text, n) != 0) {
        return fail_malformed(r);
    }
    r->p += n;
    return true;
}

int json_end(struct json_reader *r)
{
    if (r->err == 0) {
        skip_whitespace(r);
        if (r->p != r->end || r->depth != 0) {
            (void)fail_malformed(r);
        }
    }
    return r->err;
}

enum json_kind json_peek(struct json_reader *r)
{
    if (r->err != 0) {
        return JSON_NONE;
    }
    uint8_t c = peek_byte(r);
    switch (c) {
    case '{': return JSON_OBJECT;
    case '[': return JSON_ARRAY;
    case '"': return JSON_STRING;
    case 't':
    case 'f': return JSON_BOOL;
    case 'n': return JSON_NULL;
    default: return c == '-' || (c >= '0' && c <= '9') ? JSON_NUMBER : JSON_NONE;
    }
}

/* ---- objects and arrays ---- */

static bool level_begin(struct json_reader *r, uint8_t open)
{
    if (r->err != 0) {
        return false;
    }
    if (json_peek(r) == JSON_NULL) {
        (void)literal(r, "null");
        return false;
    }
    if (peek_byte(r) != open) {
        return fail_malformed(r);
    }
    if (r->depth == JSON_DEPTH_MAX) {
        return json_fail(r, ERR_LIMIT);
    }
    r->p++;
    r->depth++;
    r->is_first[r->depth] = true;
    return true;
}

/* Advances to the next item. At the closing bracket, consumes it and returns false. */
static bool level_next(struct json_reader *r, uint8_t close)
{
    if (r->err != 0) {
        return false;
    }
    ensure(r->depth > 0);
    uint8_t c = peek_byte(r);
    bool is_first = r->is_first[r->depth];
    r->is_first[r->depth] = false;
    if (c == close) {
        r->p++;
        r->depth--;
        return false;
    }
    if (!is_first) {
        if (c != ',') {
            return fail_malformed(r);
        }
        r->p++;
        if (peek_byte(r) == close) {
            return fail_malformed(r); /* trailing comma */
        }
    }
    return true;
}

bool json_object_begin(struct json_reader *r)
{
    return level_begin(r, '{');
}

bool json_object_next(struct json_reader *r, struct buf *key)
{
    if (!level_next(r, '}')) {
        return false;
    }
    if (peek_byte(r) != '"' || !string_body(r, key)) {
        return fail_malformed(r);
    }
    if (peek_byte(r) != ':') {
        return fail_malformed(r);
    }
    r->p++;
    return true;
}

bool json_array_begin(struct json_reader *r)
{
    return level_begin(r, '[');
}

bool json_array_next(struct json_reader *r)
{
    return level_next(r, ']');
}

/* ---- scalars ---- */

static bool is_null(struct json_reader *r)
{
    return json_peek(r) == JSON_NULL && literal(r, "null");
}

static bool is_digit(const struct json_reader *r)
{
    return r->p < r->end && *r->p >= '0' && *r->p <= '9';
}

bool json_u64(struct json_reader *r, uint64_t *out)
{
    if (r->err != 0) {
        return false;
    }
    if (is_null(r)) {
        return true;
    }
    skip_whitespace(r);
    if (!is_digit(r)) {
        return fail_malformed(r);
    }
    const uint8_t *start = r->p;
    uint64_t v = 0;
    for (; is_digit(r); r->p++) {
        uint64_t digit = (uint64_t)(*r->p - '0');
        if (v > (UINT64_MAX - digit) / 10) {
            return fail_malformed(r);
        }
        v = v * 10 + digit;
    }
    if (*start == '0' && r->p != start + 1) {
        return fail_malformed(r);
    }
    if (r->p < r->end && (*r->p == '.' || *r->p == 'e' || *r->p == 'E')) {
        return fail_malformed(r);
    }
    *out = v;
    return true;
}

bool json_i64(struct json_reader *r, int64_t *out)
{
    if (r->err != 0) {
        return false;
    }
    if (is_null(r)) {
        return true;
    }
    skip_whitespace(r);
    bool is_negative = r->p < r->end && *r->p == '-';
    r->p += is_negative ? 1 : 0;
    uint64_t v = 0;
    if (!is_digit(r)) {
        return fail_malformed(r);
    }
    if (!json_u64(r, &v)) {
        return false;
    }
    if (v > (uint64_t)INT64_MAX + (is_negative ? 1 : 0)) {
        return fail_malformed(r);
    }
    *out = is_negative ? (int64_t)(0 - v) : (int64_t)v;
    return true;
}

static bool number_skip(struct json_reader *r)
{
    if (r->p < r->end && *r->p == '-') {
        r->p++;
    }
    if (!is_digit(r)) {
        return fail_malformed(r);
    }
    if (*r->p == '0') {
        r->p++;
    } else {
        while (is_digit(r)) {
            r->p++;
        }
    }
    if (r->p < r->end && *r->p == '.') {
        r->p++;
        if (!is_digit(r)) {
            return fail_malformed(r);
        }
        while (is_digit(r)) {
            r->p++;
        }
    }
    if (r->p < r->end && (*r->p == 'e' || *r->p == 'E')) {
        r->p++;
        if (r->p < r->end && (*r->p == '+' || *r->p == '-')) {
            r->p++;
        }
        if (!is_digit(r)) {
            return fail_malformed(r);
        }
        while (is_digit(r)) {
            r->p++;
        }
    }
    return true;
}

bool json_bool(struct json_reader *r, bool *out)
{
    if (r->err != 0) {
        return false;
    }
    if (is_null(r)) {
        return true;
    }
    bool v = peek_byte(r) == 't';
    if (!literal(r, v ? "true" : "false")) {
        return false;
    }
    *out = v;
    return true;
}

bool json_string(struct json_reader *r, struct buf *out)
{
    if (r->err != 0) {
        return false;
    }
    if (is_null(r)) {
        return true;
    }
    return peek_byte(r) == '"' ? string_body(r, out) : fail_malformed(r);
}

/* ---- strings ---- */

/* Parses four hexadecimal digits. */
static bool hex4(struct json_reader *r, uint32_t *out)
{
    uint64_t v = 0;
    if (r->end - r->p < 4 || hex_parse(slice_make(r->p, 4), &v) != 0) {
        return fail_malformed(r);
    }
    r->p += 4;
    *out = (uint32_t)v;
    return true;
}

/* Parses the digits after "\u". A surrogate pair is one character, and a lone surrogate becomes
 * U+FFFD. */
static bool escape_u(struct json_reader *r, struct buf *out)
{
    uint32_t c;
    if (!hex4(r, &c)) {
        return false;
    }
    if (utf16_is_surrogate(c) && r->end - r->p >= 6 && r->p[0] == '\\' && r->p[1] == 'u') {
        const uint8_t *back = r->p;
        uint32_t low;
        r->p += 2;
        if (!hex4(r, &low)) {
            return false;
        }
        uint32_t rune = utf16_decode_pair(c, low);
        if (rune != UTF8_ERROR_RUNE) {
            buf_append_rune(out, rune);
            return true;
        }
        r->p = back;
    }
    buf_append_rune(out, c);
    return true;
}

static bool escape(struct json_reader *r, struct buf *out)
{
    static const char from[] = "\"\\/bfnrt";
    static const char to[] = "\"\\/\b\f\n\r\t";
    if (r->p == r->end) {
        return fail_malformed(r);
    }
    uint8_t c = *r->p++;
    if (c == 'u') {
        return escape_u(r, out);
    }
    const char *at = c == 0 ? NULL : strchr(from, c);
    if (at == NULL) {
        return fail_malformed(r);
    }
    buf_append_byte(out, (uint8_t)to[at - from]);
    return true;
}

/* Parses a string. r->p is at the opening quote. */
static bool string_body(struct json_reader *r, struct buf *out)
{
    buf_clear(out);
    r->p++;
    while (r->p < r->end) {
        uint8_t c = *r->p;
        uint32_t rune;
        if (c == '"') {
            r->p++;
            return true;
        }
        if (c < 0x20) {
            return fail_malformed(r);
        }
        if (c == '\\') {
            r->p++;
            if (!escape(r, out)) {
                return false;
            }
            continue;
        }
        size_t n = utf8_decode(r->p, (size_t)(r->end - r->p), &rune);
        if (n == 0) {
            buf_append_rune(out, UTF8_ERROR_RUNE);
            n = 1;
        } else {
            buf_append(out, r->p, n);
        }
        r->p += n;
    }
    return fail_malformed(r);
}

/* ---- skip ---- */

static bool scalar_skip(struct json_reader *r, enum json_kind kind)
{
    bool flag;
    struct buf text = BUF_INIT;
    bool ok;
    switch (kind) {
    case JSON_NULL: return literal(r, "null");
    case JSON_BOOL: return json_bool(r, &flag);
    case JSON_NUMBER: return number_skip(r);
    case JSON_STRING:
        ok = string_body(r, &text);
        buf_deinit(&text);
        return ok;
    case JSON_NONE:
    case JSON_ARRAY:
    case JSON_OBJECT:
    default: return fail_malformed(r);
    }
}

bool json_skip(struct json_reader *r)
{
    struct buf key = BUF_INIT;
    enum json_kind kind = json_peek(r);
    if (kind == JSON_OBJECT) {
        for (json_object_begin(r); json_object_next(r, &key);) {
            json_skip(r);
        }
    } else if (kind == JSON_ARRAY) {
        for (json_array_begin(r); json_array_next(r);) {
            json_skip(r);
        }
    } else {
        (void)scalar_skip(r, kind);
    }
    buf_deinit(&key);
    return r->err == 0;
}

bool json_key_is(const struct buf *key, const char *name)
{
    size_t n = strlen(name);
    if (key->len != n) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        uint8_t a = key->data[i];
        uint8_t b = (uint8_t)name[i];
        a = a >= 'A' && a <= 'Z' ? (uint8_t)(a + 32) : a;
        b = b >= 'A' && b <= 'Z' ? (uint8_t)(b + 32) : b;
        if (a != b) {
            return false;
        }
    }
    return true;
}

/* ---- writer ---- */

static void put_escape(struct buf *out, uint8_t c, enum json_escaping form)
{
    /* zap has no short escape for the last two */
    static const char from[] = "\"\\\n\r\t\b\f";
    static const char to[] = "\"\\nrtbf";
    const char *at = c == 0 ? NULL : strchr(from, c);
    if (at == NULL || (form == JSON_ZAP && at - from >= 5)) {
        buf_printf(out, "\\u%04x", c);
        return;
    }
    buf_append_byte(out, '\\');
    buf_append_byte(out, (uint8_t)to[at - from]);
}

static bool must_escape(uint8_t c, enum json_escaping form)
{
    switch (c) {
    case '"':
    case '\\': return true;
    case '<':
    case '>':
    case '&': return form == JSON_GO;
    case 0x7f: return form == JSON_ZAP;
    default: return c < 0x20;
    }
}

void json_put_string(struct buf *out, struct slice s, enum json_escaping form)
{
    size_t flushed = 0; /* input bytes already written; unescaped runs are copied in bulk */
    buf_append_byte(out, '"');
    for (size_t i = 0; i < s.len;) {
        uint32_t rune = 0;
        size_t n = utf8_decode(s.data + i, s.len - i, &rune);
        bool is_line_separator = form == JSON_GO && (rune == 0x2028 || rune == 0x2029);
        if (n > 1 ? !is_line_separator : n == 1 && !must_escape((uint8_t)rune, form)) {
            i += n;
            continue;
        }
        buf_append(out, s.data + flushed, i - flushed);
        if (n == 1) {
            put_escape(out, (uint8_t)rune, form);
        } else if (is_line_separator) {
            buf_printf(out, "\\u%04x", rune);
        } else if (form == JSON_PROTO) {
            buf_append_rune(out, UTF8_ERROR_RUNE);
        } else {
            buf_append_cstr(out, "\\ufffd");
        }
        i += n == 0 ? 1 : n;
        flushed = i;
    }
    if (flushed < s.len) {
        buf_append(out, s.data + flushed, s.len - flushed);
    }
    buf_append_byte(out, '"');
}
