/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that run before a request's handler: the Host check for plain HTTP, CORS, the Origin check
 * for cookies and WebSocket, OPTIONS and redirects to canonical paths (client-api 5.1).
 */
#include "base/echo.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "base/url.h"
#include "membership/member.h"
#include "httpapi/internal.h"
#include "httpapi/path.h"
#include "httpapi/websocket_handshake.h"

static bool allows_any(const struct httpapi *api, const struct strv *l)
{
    return l == NULL || l->count == 0 ? !api->o.rejects_other_sites : strv_contains(l, "*");
}

static bool list_has(const struct strv *l, struct slice s)
{
    for (size_t i = 0; l != NULL && i < l->count; i++) {
        if (slice_equal_cstr(s, l->items[i])) {
            return true;
        }
    }
    return false;
}

/* ---- Host ---- */

/* Strips the port like net.SplitHostPort. Returns the input unchanged if it has no port. */
static struct slice host_name(struct slice host)
{
    const uint8_t *colon = host.len == 0 ? NULL : memrchr(host.data, ':', host.len);
    if (colon == NULL) {
        return host;
    }
    size_t at = (size_t)(colon - host.data);
    if (host.data[0] == '[') {
        return at > 1 && host.data[at - 1] == ']' ? slice_make(host.data + 1, at - 2) : host;
    }
    bool has_more_colons = memchr(host.data, ':', at) != NULL;
    return has_more_colons ? host : slice_make(host.data, at);
}

static void reject_host(struct net_http_req *req, struct slice host)
{
    struct buf body = BUF_INIT;
    buf_append_cstr(&body, "\netcd received your request, but the Host header was unrecognized.\n\n"
                           "To fix this, choose one of the following options:\n"
                           "- Enable TLS, then any HTTPS request will be allowed.\n"
                           "- Add the hostname you want to use to the whitelist in settings.\n"
                           "  - e.g. etcd --host-whitelist ");
    gocompat_quote(&body, host);
    buf_append_cstr(&body, "\n\nThis requirement has been added to help prevent \"DNS Rebinding\" "
                           "attacks (CVE-2018-5702).\n\n");
    if (net_http_may_log_rejection(req)) {
        log_warn("rejecting HTTP request to prevent DNS rebinding attacks",
                 LOG_SLICE("host", host));
    }
    httpapi_respond_text(req, 421, buf_slice(&body), true);
    buf_deinit(&body);
}

/* DNS rebinding cannot affect an IP address. */
static bool is_ip_address(struct slice host)
{
    bool is_v4 = host.len > 0;
    for (size_t i = 0; i < host.len; i++) {
        uint8_t c = host.data[i];
        if (c == ':') {
            return true;
        }
        is_v4 = is_v4 && (c == '.' || (c >= '0' && c <= '9'));
    }
    return is_v4;
}

/* Trusts IP addresses, localhost, names in --host-whitelist and names that a member advertises. A
 * DNS rebinding attack uses none of these. Over TLS, the certificate authenticates the name. */
static bool is_trusted_host(const struct httpapi *api, struct net_http_req *req)
{
    struct slice host = host_name(net_http_header(req, "Host"));
    bool is_trusted = net_http_is_tls(req) || is_ip_address(host) ||
                      slice_equal_cstr(host, "localhost") || list_has(api->o.host_whitelist, host);
    const struct membership *ms = core_members(driver_core(api->o.driver));
    for (size_t i = 0; !is_trusted && i < ms->count; i++) {
        const struct strv *urls = &ms->members[i].client_urls;
        for (size_t k = 0; !is_trusted && k < urls->count; k++) {
            is_trusted = slice_equal(host, host_name(url_address(urls->items[k])));
        }
    }
    return is_trusted;
}

static bool is_host_allowed(const struct httpapi *api, struct net_http_req *req)
{
    const struct strv *l = api->o.host_whitelist;
    return net_http_is_tls(req) || allows_any(api, l) ||
           (api->o.rejects_other_sites && is_trusted_host(api, req)) ||
           list_has(l, host_name(net_http_header(req, "Host")));
}

/* ---- certificates ---- */

/* A gateway call does not carry the client's certificate. A client that relies on its common name
 * for authentication gets an error (client-api 2.6.3). */
static bool is_common_name_ignored(const struct httpapi *api, struct net_http_req *req)
{
    return api->gateway != NULL && api->o.has_client_cert_auth &&
           net_http_peer_common_name(req)[0] != 0 &&
           slice_has_prefix(net_http_path(req), SLICE_LIT("/v3/")) &&
           service_auth_enabled(api->o.service);
}

/* ---- CORS ---- */

void httpapi_cors_init(struct httpapi *api)
{
    const struct strv *l = api->o.cors;
    api->is_any_origin = allows_any(api, l);
    if (api->is_any_origin) {
        api->origin_count = 1;
    } else if (l == NULL) {
        api->origin_count = 0;
    } else {
        api->origin_count = l->count;
    }
    api->origins = mem_alloc_array(api->origin_count + 1, sizeof(*api->origins));
    for (size_t i = 0; i < api->origin_count; i++) {
        struct slice origin = api->is_any_origin ? SLICE_LIT("*") : slice_cstr(l->items[i]);
        const struct net_http_header headers[] = {
            {"Access-Control-Allow-Methods", SLICE_LIT("POST, GET, OPTIONS, PUT, DELETE")},
            {"Access-Control-Allow-Origin", origin},
            {"Access-Control-Allow-Headers", SLICE_LIT("accept, content-type, authorization")},
        };
        _Static_assert(sizeof(headers) == sizeof(api->origins[i].headers), "one slot a header");
        memcpy(api->origins[i].headers, headers, sizeof(headers));
    }
}

const struct net_http_header *httpapi_cors_headers(void *arg, struct net_http_req *req,
                                                   size_t *out_count)
{
    const struct httpapi *api = arg;
    struct slice origin = net_http_header(req, "Origin");
    bool is_allowed = is_host_allowed(api, req) && !is_common_name_ignored(api, req);
    size_t count = is_allowed ? api->origin_count : 0;
    for (size_t i = 0; i < count; i++) {
        const struct httpapi_origin *o = &api->origins[i];
        if (api->is_any_origin || slice_equal(origin, o->headers[1].value)) {
            *out_count = ARRAY_LEN(o->headers);
            return o->headers;
        }
    }
    *out_count = 0;
    return NULL;
}

/* ---- Origin ---- */

bool httpapi_is_trusted_origin(void *arg, struct slice origin)
{
    const struct httpapi *api = arg;
    /* "*" names no origin, and any page can obtain the origin "null". */
    return slice_has_prefix(origin, SLICE_LIT("http")) && list_has(api->o.cors, origin);
}

/* Browsers do not apply CORS to WebSocket, so the server enforces what they would: another origin
 * must be in --cors, and may not use credentials that the browser adds by itself, because we never
 * send Access-Control-Allow-Credentials. A client without Origin is not a browser (RFC 6455 section
 * 10.2). Returns the text of the rejection, or NULL if the request may proceed. */
static const char *websocket_origin_error(const struct httpapi *api, struct net_http_req *req)
{
    struct slice origin = net_http_header(req, "Origin");
    if (!websocket_is_requested(req) || !net_http_is_cross_origin(req)) {
        return NULL;
    }
    if (!api->is_any_origin && !list_has(api->o.cors, origin)) {
        return "WebSocket rejected: the Origin is not allowed. Add it to --cors.\n";
    }
    if (net_http_is_verified(req) || websocket_token_cookie(req).data != NULL) {
        return "WebSocket rejected: another origin may not use a client certificate or the cookie "
               "\"token\". In a browser, send the token in Sec-WebSocket-Protocol. In another "
               "client, omit the Origin header.\n";
    }
    return NULL;
}

/* Returns the text of the rejection, or NULL if the request may proceed. The network server has
 * already applied the same rule to client certificates. */
static const char *origin_error_of(const struct httpapi *api, struct net_http_req *req)
{
    /* CORS hides only the response, and does not prevent a request such as a defragmentation. */
    if (api->o.rejects_other_sites && !api->is_any_origin && net_http_is_cross_site(req)) {
        return "Request rejected: the Origin is not allowed.\n";
    }
    if (net_http_is_cross_site(req) && websocket_token_cookie(req).data != NULL) {
        return "Request rejected: another origin may not use the cookie \"token\". Send the token "
               "in "
               "Authorization or Sec-WebSocket-Protocol, or omit the Origin header.\n";
    }
    return websocket_origin_error(api, req);
}

/* ---- paths ---- */

static bool needs_trailing_slash(const struct httpapi *api, struct slice path)
{
    return api->gateway != NULL && slice_equal_cstr(path, "/v3");
}

/* Percent-encodes characters that could end the URL or change its host. Browsers read a backslash
 * as a slash and drop tabs, so "/\host" would otherwise redirect to that host. Existing escapes are
 * kept. */
static void append_url_part(struct buf *out, struct slice part)
{
    for (size_t i = 0; i < part.len; i++) {
        uint8_t c = part.data[i];
        if (c <= ' ' || c >= 0x7f || strchr("\\\"<>^`{|}#", c) != NULL) {
            buf_printf(out, "%%%02X", c);
        } else {
            buf_append_byte(out, c);
        }
    }
}

/* url has passed append_url_part, which leaves only two characters to escape in HTML. */
static void append_link(struct buf *out, struct slice url)
{
    buf_append_cstr(out, "<a href=\"");
    for (size_t i = 0; i < url.len; i++) {
        if (url.data[i] == '&' || url.data[i] == '\'') {
            buf_append_cstr(out, url.data[i] == '&' ? "&amp;" : "&#39;");
        } else {
            buf_append_byte(out, url.data[i]);
        }
    }
    buf_append_cstr(out, "\">Temporary Redirect</a>.\n\n");
}

/* Redirects to the canonical path with 307, like ServeMux. Returns false if the path is already
 * canonical. */
static bool redirect(const struct httpapi *api, struct net_http_req *req)
{
    struct slice path = net_http_path(req), query = net_http_query(req);
    struct buf clean = BUF_INIT, url = BUF_INIT, body = BUF_INIT;
    path_clean(path, &clean);
    if (needs_trailing_slash(api, buf_slice(&clean))) {
        buf_append_byte(&clean, '/');
    }
    bool needs_redirect = !slice_equal(path, buf_slice(&clean));
    if (needs_redirect) {
        append_url_part(&url, buf_slice(&clean));
        if (query.len > 0) {
            buf_append_byte(&url, '?');
            append_url_part(&url, query);
        }
        bool has_body = slice_equal_cstr(net_http_method(req), "GET") ||
                        slice_equal_cstr(net_http_method(req), "HEAD");
        struct net_http_header headers[] = {
            {"Location", buf_slice(&url)},
            {"Content-Type", SLICE_LIT("text/html; charset=utf-8")},
        };
        if (has_body) {
            append_link(&body, buf_slice(&url));
        }
        if (url.len + body.len > LIMIT_TARGET_BYTES) { /* escaping has multiplied it */
            httpapi_respond_text(req, 414, SLICE_LIT("http: request target too long\n"), true);
        } else {
            net_http_respond(req, 307, headers, has_body ? 2 : 1, buf_slice(&body));
        }
    }
    buf_deinit(&clean);
    buf_deinit(&url);
    buf_deinit(&body);
    return needs_redirect;
}

bool httpapi_filter(void *arg, struct net_http_req *req)
{
    const struct httpapi *api = arg;
    if (!is_host_allowed(api, req)) {
        reject_host(req, echo_truncate(host_name(net_http_header(req, "Host"))));
        return true;
    }
    if (is_common_name_ignored(api, req)) {
        httpapi_respond_text(
            req, 400,
            SLICE_LIT("CommonName of client sending a request against gateway will be "
                      "ignored and not used as expected\n"),
            true);
        return true;
    }
    const char *origin_error = origin_error_of(api, req);
    if (origin_error != NULL) {
        httpapi_respond_text(req, 403, slice_cstr(origin_error), true);
        return true;
    }
    if (slice_equal_cstr(net_http_method(req), "OPTIONS")) {
        net_http_respond(req, 200, NULL, 0, SLICE_NULL);
        return true;
    }
    return redirect(api, req);
}

bool httpapi_metrics_filter(void *arg, struct net_http_req *req)
{
    return redirect(arg, req);
}
