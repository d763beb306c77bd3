/* SPDX-License-Identifier: Apache-2.0 */
#include "httpapi/websocket_handshake.h"

#include <strings.h>

#include "base/base64.h"
#include "base/hash.h"

enum { KEY_BYTES = 16 };

/* ---- handshake ---- */

bool websocket_is_requested(const struct net_http_req *req)
{
    return net_http_header_has_token(req, "Connection", "upgrade") &&
           net_http_header_has_token(req, "Upgrade", "websocket");
}

static bool is_valid_key(struct slice key)
{
    struct buf raw = BUF_INIT;
    size_t bad_at = 0;
    bool is_valid = base64_decode(&raw, key, BASE64_STD, &bad_at) == 0 && raw.len == KEY_BYTES;
    buf_deinit(&raw);
    return is_valid;
}

/* A body could not be distinguished from the first frames. */
static bool has_body(const struct net_http_req *req)
{
    struct slice length = net_http_header(req, "Content-Length");
    return net_http_header(req, "Transfer-Encoding").data != NULL ||
           (length.data != NULL && !slice_equal_cstr(length, "0"));
}

static void append_accept_value(struct buf *out, struct slice key)
{
    struct buf text = BUF_INIT;
    uint8_t digest[SHA1_BYTES];
    buf_append_slice(&text, key);
    buf_append_cstr(&text, "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"); /* RFC 6455 section 1.3 */
    sha1(text.data, text.len, digest);
    base64_encode(out, slice_make(digest, sizeof(digest)), BASE64_STD);
    buf_deinit(&text);
}

/* Returns false on HTTP/2. */
static bool upgrade(struct net_http_req *req, struct slice key)
{
    struct buf accept = BUF_INIT;
    append_accept_value(&accept, key);
    const struct net_http_header headers[] = {
        {"Upgrade", SLICE_LIT("websocket")},
        {"Connection", SLICE_LIT("Upgrade")},
        {"Sec-WebSocket-Accept", buf_slice(&accept)},
        {"Sec-WebSocket-Protocol", SLICE_LIT("Bearer")},
    };
    bool has_bearer =
        slice_has_prefix(net_http_header(req, "Sec-WebSocket-Protocol"), SLICE_LIT("Bearer"));
    bool is_upgraded = net_http_upgrade(req, headers, ARRAY_LEN(headers) - (has_bearer ? 0 : 1));
    buf_deinit(&accept);
    return is_upgraded;
}

bool websocket_accept(struct net_http_req *req)
{
    static const struct net_http_header error_headers[] = {
        {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
        {"Sec-Websocket-Version", SLICE_LIT("13")},
        {"X-Content-Type-Options", SLICE_LIT("nosniff")},
    };
    struct slice key = net_http_header(req, "Sec-WebSocket-Key");
    bool is_get = slice_equal_cstr(net_http_method(req), "GET");
    if (is_get && net_http_header_has_token(req, "Sec-WebSocket-Version", "13") &&
        is_valid_key(key) && !has_body(req) && upgrade(req, key)) {
        return true;
    }
    net_http_respond(req, is_get ? 400 : 405, error_headers, ARRAY_LEN(error_headers),
                     slice_cstr(is_get ? "Bad Request\n" : "Method Not Allowed\n"));
    return false;
}

/* ---- token ---- */

static struct slice trim(struct slice s, uint8_t c)
{
    while (s.len > 0 && s.data[0] == c) {
        s = slice_skip(s, 1);
    }
    while (s.len > 0 && s.data[s.len - 1] == c) {
        s.len--;
    }
    return s;
}

/* `rest` is the value of a Cookie header, such as `a=1; token="abc"`. */
static struct slice find_cookie_token(struct slice rest)
{
    static const struct slice prefix = SLICE_LIT("token=");
    while (rest.len > 0) {
        const uint8_t *end = memchr(rest.data, ';', rest.len);
        size_t len = end == NULL ? rest.len : (size_t)(end - rest.data);
        struct slice pair = trim(slice_make(rest.data, len), ' ');
        if (slice_has_prefix(pair, prefix)) {
            return trim(slice_skip(pair, prefix.len), '"');
        }
        rest = slice_skip(rest, end == NULL ? len : len + 1);
    }
    return SLICE_NULL;
}

/* HTTP/2 may split the cookies into several fields (RFC 9113 section 8.2.3). */
struct slice websocket_token_cookie(const struct net_http_req *req)
{
    struct slice name, value, token = SLICE_NULL;
    for (size_t i = 0; token.data == NULL && net_http_header_at(req, i, &name, &value); i++) {
        if (name.len == 6 && strncasecmp((const char *)name.data, "Cookie", 6) == 0) {
            token = find_cookie_token(value);
        }
    }
    return token;
}

static struct slice find_protocol_token(struct slice protocols)
{
    static const struct slice marker = SLICE_LIT("Bearer,");
    const uint8_t *at =
        protocols.len == 0 ? NULL : memmem(protocols.data, protocols.len, marker.data, marker.len);
    if (at == NULL) {
        return SLICE_NULL;
    }
    return trim(slice_skip(protocols, (size_t)(at - protocols.data) + marker.len), ' ');
}

bool websocket_authorization(const struct net_http_req *req, struct buf *out)
{
    struct slice protocols = net_http_header(req, "Sec-WebSocket-Protocol");
    struct slice token = websocket_token_cookie(req);
    if (token.data == NULL) {
        token = find_protocol_token(protocols);
    }
    if (token.data != NULL) {
        buf_append_cstr(out, "Bearer ");
        buf_append_slice(out, token);
    }
    return token.data != NULL || protocols.len > 0;
}
