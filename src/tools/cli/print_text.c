/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/print_text.h"

#include "base/utf8.h"

size_t text_rune(struct slice s, uint32_t *out_rune, bool *out_ok)
{
    size_t n = utf8_decode(s.data, s.len, out_rune);
    *out_ok = n > 0;
    if (n == 0) {
        *out_rune = UTF8_ERROR_RUNE;
        return 1;
    }
    return n;
}

void text_quote_rune(struct buf *out, uint32_t rune)
{
    struct buf bytes = BUF_INIT;
    struct buf quoted = BUF_INIT;
    buf_append_rune(&bytes, rune);
    gocompat_quote(&quoted, buf_slice(&bytes));
    /* Reuse the string escapes; only the two quote characters differ. */
    buf_append_byte(out, '\'');
    if (rune == '"') {
        buf_append_byte(out, '"');
    } else if (rune == '\'') {
        buf_append_cstr(out, "\\'");
    } else {
        buf_append(out, quoted.data + 1, quoted.len - 2);
    }
    buf_append_byte(out, '\'');
    buf_deinit(&bytes);
    buf_deinit(&quoted);
}

void text_hex_bytes(struct buf *out, struct slice s)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < s.len; i++) {
        const char four[4] = {'\\', 'x', digits[s.data[i] >> 4], digits[s.data[i] & 15]};
        buf_append(out, four, sizeof(four));
    }
}

size_t text_width(struct slice s)
{
    size_t width = 0;
    for (; s.len > 0; width++) {
        uint32_t r;
        bool is_ok;
        s = slice_skip(s, text_rune(s, &r, &is_ok));
    }
    return width;
}

int text_parse_i64(struct slice s, int base, int64_t *out, struct buf *error)
{
    int err = gocompat_parse_int(s, base, 64, out);
    if (err != 0) {
        gocompat_num_error(error, "ParseInt", s, err);
        return ERR_INVALID;
    }
    return 0;
}

int text_parse_u64(struct slice s, int base, uint64_t *out, struct buf *error)
{
    int err = gocompat_parse_uint(s, base, 64, out);
    if (err != 0) {
        gocompat_num_error(error, "ParseUint", s, err);
        return ERR_INVALID;
    }
    return 0;
}

int text_parse_bool(struct slice s, bool *out, struct buf *error)
{
    int err = gocompat_parse_bool(s, out);
    if (err != 0) {
        gocompat_num_error(error, "ParseBool", s, err);
        return ERR_INVALID;
    }
    return 0;
}

int text_parse_duration(struct slice s, int64_t *out_ns, struct buf *error)
{
    int err = gocompat_parse_duration(s, out_ns);
    if (err != 0) {
        gocompat_duration_error(error, s);
        return ERR_INVALID;
    }
    return 0;
}

void text_escape(struct buf *out, struct slice text)
{
    struct buf quoted = BUF_INIT;
    gocompat_quote(&quoted, text);
    buf_append(out, quoted.data + 1, quoted.len - 2);
    buf_deinit(&quoted);
}
