/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the Go-compatible text functions. Quoting, base64 and float formatting must round-trip,
 * and parsers must agree with their error texts.
 */
#include <math.h>
#include <stdlib.h>
#include <stdint.h>

#include "base/base64.h"
#include "base/err.h"
#include "base/gocompat.h"
#include "base/json.h"
#include "base/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_quote(struct slice in)
{
    struct buf quoted = BUF_INIT, decoded = BUF_INIT;
    gocompat_quote(&quoted, in);
    ensure(gocompat_unquote(buf_slice(&quoted), &decoded) == 0);
    ensure(slice_equal(buf_slice(&decoded), in));
    buf_clear(&decoded);
    int err = gocompat_unquote(in, &decoded);
    ensure(err == 0 || decoded.len == 0);
    buf_deinit(&quoted);
    buf_deinit(&decoded);
}

static void check_base64(struct slice in, unsigned form)
{
    struct buf text = BUF_INIT, decoded = BUF_INIT;
    base64_encode(&text, in, form);
    ensure(base64_decode(&decoded, buf_slice(&text), form, NULL) == 0);
    ensure(slice_equal(buf_slice(&decoded), in));
    (void)!base64_decode(&decoded, in, form, NULL);
    buf_clear(&text);
    json_put_go_string(&text, in);
    ensure(utf8_valid(text.data, text.len));
    buf_deinit(&text);
    buf_deinit(&decoded);
}

static void check_numbers(struct slice in)
{
    struct buf text = BUF_INIT;
    int64_t i, ns;
    uint64_t u;
    if (gocompat_parse_int(in, 0, 64, &i) == 0 && i >= 0 && in.data[0] != '+' &&
        in.data[0] != '-') {
        ensure(gocompat_parse_uint(in, 0, 64, &u) == 0 && u == (uint64_t)i);
    }
    int err = gocompat_parse_duration(in, &ns);
    gocompat_duration_error(&text, in);
    ensure((err == 0) == (text.len == 0));
    buf_deinit(&text);
}

static void check_float(struct slice in)
{
    struct buf text = BUF_INIT;
    double v = 0;
    memcpy(&v, in.data, in.len < sizeof(v) ? in.len : sizeof(v));
    gocompat_float(&text, v);
    ensure(isnan(v) || strtod(buf_cstr(&text), NULL) == v);
    if (isfinite(v)) {
        buf_clear(&text);
        gocompat_json_float(&text, v);
        ensure(strtod(buf_cstr(&text), NULL) == v);
    }
    buf_deinit(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice in = slice_make(data, size);
    check_quote(in);
    for (unsigned form = 0; form < 8; form++) {
        check_base64(in, form);
    }
    check_numbers(in);
    if (size > 0) {
        check_float(in);
    }
    return 0;
}
