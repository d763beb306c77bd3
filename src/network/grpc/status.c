/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodings of gRPC header values; see status.h.
 */
#include "grpc/status.h"

#include <stdio.h>

#include "base/base64.h"
#include "base/echo.h"
#include "base/gocompat.h"
#include "base/hex.h"

static const char hex_upper[] = "0123456789ABCDEF";

void grpc_message_encode(struct buf *out, struct slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c >= 0x20 && c <= 0x7e && c != '%') {
            buf_append_byte(out, c);
            continue;
        }
        buf_append_byte(out, '%');
        buf_append_byte(out, (uint8_t)hex_upper[c >> 4]);
        buf_append_byte(out, (uint8_t)hex_upper[c & 15]);
    }
}

void grpc_message_decode(struct buf *out, struct slice wire)
{
    for (size_t i = 0; i < wire.len; i++) {
        int c = hex_percent(slice_skip(wire, i));
        buf_append_byte(out, c >= 0 ? (uint8_t)c : wire.data[i]);
        i += c >= 0 ? 2 : 0;
    }
}

static int timeout_error(struct buf *error, const char *what, struct slice s)
{
    buf_append_cstr(error, what);
    gocompat_quote(error, echo_truncate(s));
    return ERR_MALFORMED;
}

static uint64_t timeout_unit_ns(uint8_t unit)
{
    switch (unit) {
    case 'H': return 3600000000000u;
    case 'M': return 60000000000u;
    case 'S': return 1000000000u;
    case 'm': return 1000000u;
    case 'u': return 1000u;
    case 'n': return 1u;
    default: return 0;
    }
}

int grpc_timeout_parse(struct slice s, uint64_t *out_ns, struct buf *error)
{
    if (s.len < 2) {
        return timeout_error(error, "transport: timeout string is too short: ", s);
    }
    if (s.len > 9) {
        return timeout_error(error, "transport: timeout string is too long: ", s);
    }
    uint64_t unit = timeout_unit_ns(s.data[s.len - 1]);
    if (unit == 0) {
        return timeout_error(error, "transport: timeout unit is not recognized: ", s);
    }
    uint64_t n = 0;
    for (size_t i = 0; i + 1 < s.len; i++) {
        if (s.data[i] < '0' || s.data[i] > '9') {
            timeout_error(error, "strconv.ParseUint: parsing ", slice_make(s.data, s.len - 1));
            buf_append_cstr(error, ": invalid syntax");
            return ERR_MALFORMED;
        }
        n = n * 10 + (uint64_t)(s.data[i] - '0');
    }
    *out_ns = n > UINT64_MAX / unit ? UINT64_MAX : n * unit;
    return 0;
}

void grpc_timeout_format(char out[GRPC_TIMEOUT_BYTES], uint64_t ms)
{
    static const struct {
        uint64_t ms;
        char unit;
    } units[] = {{1, 'm'}, {1000, 'S'}, {60000, 'M'}, {3600000, 'H'}};
    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        uint64_t n = ms / units[i].ms + (ms % units[i].ms != 0 ? 1 : 0);
        if (n <= 99999999 || i + 1 == ARRAY_LEN(units)) {
            n = n <= 99999999 ? n : 99999999;
            snprintf(out, GRPC_TIMEOUT_BYTES, "%u%c", (unsigned)n, units[i].unit);
            return;
        }
    }
}

enum grpc_code grpc_code_parse(struct slice s)
{
    unsigned n = 0;
    if (s.len == 0 || s.len > 2) {
        return GRPC_UNKNOWN;
    }
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] < '0' || s.data[i] > '9') {
            return GRPC_UNKNOWN;
        }
        n = n * 10 + (unsigned)(s.data[i] - '0');
    }
    return n <= GRPC_UNAUTHENTICATED ? (enum grpc_code)n : GRPC_UNKNOWN;
}

enum grpc_code grpc_code_from_http(int status)
{
    switch (status) {
    case 400: return GRPC_INTERNAL;
    case 401: return GRPC_UNAUTHENTICATED;
    case 403: return GRPC_PERMISSION_DENIED;
    case 404: return GRPC_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504: return GRPC_UNAVAILABLE;
    default: return GRPC_UNKNOWN;
    }
}

int grpc_base64_decode(struct buf *out, struct slice s, size_t *out_bad_at)
{
    return base64_decode(out, s, s.len % 4 == 0 ? BASE64_STD : BASE64_RAW, out_bad_at);
}

void grpc_error_set(struct grpc_error *e, enum grpc_code code, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    e->code = code;
    vsnprintf(e->text, sizeof(e->text), fmt, ap);
    va_end(ap);
}
