/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/access: what happens to a request before its handler: the Host check of plain HTTP, CORS,
 * OPTIONS, canonical paths (client-api 5.1).
 */
#include "base/gotext.h"
#include "base/log.h"
#include "base/url.h"
#include "membership/member.h"
#include "httpapi/internal.h"
#include "httpapi/path.h"

static bool is_any(const struct strs *l)
{
    return l == NULL || l->count == 0 || strs_contains(l, "*");
}

static bool list_has(const struct strs *l, struct slice s)
{
    for (size_t i = 0; i < l->count; i++) {
        if (slice_equal_cstr(s, l->items[i])) {
            return true;
        }
    }
    return false;
}

/* ---- Host ---- */

/* net.SplitHostPort's host, or all of it. */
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
    bool has_other = memchr(host.data, ':', at) != NULL;
    return has_other ? host : slice_make(host.data, at);
}

static void refuse_host(struct net_http_req *req, struct slice host)
{
    struct buf body = BUF_INIT;
    buf_append_cstr(&body, "\netcd received your request, but the Host header was unrecognized.\n\n"
                           "To fix this, choose one of the following options:\n"
                           "- Enable TLS, then any HTTPS request will be allowed.\n"
                           "- Add the hostname you want to use to the whitelist in settings.\n"
                           "  - e.g. etcd --host-whitelist ");
    gotext_quote(&body, host);
    buf_append_cstr(&body, "\n\nThis requirement has been added to help prevent \"DNS Rebinding\" "
                           "attacks (CVE-2018-5702).\n\n");
    log_warn("rejecting HTTP request to prevent DNS rebinding attacks", LOG_SLICE("host", host));
    web_text(req, 421, buf_slice(&body), true);
    buf_deinit(&body);
}

static bool is_host_allowed(const struct web *g, struct net_http_req *req)
{
    const struct strs *l = g->o.host_whitelist;
    return net_http_is_tls(req) || is_any(l) ||
           list_has(l, host_name(net_http_header(req, "Host")));
}

/* What no name server can point elsewhere. */
static bool is_address(struct slice host)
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

/* An address, localhost, a name of --host-whitelist or one that a member advertises: whoever makes
 * his own name point here (DNS rebinding) has none of them.  Over TLS the certificate says it. */
bool web_is_host_own(const struct web *g, struct net_http_req *req)
{
    struct slice host = host_name(net_http_header(req, "Host"));
    bool is_own = net_http_is_tls(req) || is_address(host) || slice_equal_cstr(host, "localhost") ||
                  (g->o.host_whitelist != NULL && list_has(g->o.host_whitelist, host));
    const struct membership *ms = core_members(driver_core(g->o.driver));
    for (size_t i = 0; !is_own && i < ms->count; i++) {
        const struct strs *urls = &ms->members[i].client_urls;
        for (size_t k = 0; !is_own && k < urls->count; k++) {
            is_own = slice_equal(host, host_name(url_address(urls->items[k])));
        }
    }
    return is_own;
}

/* ---- certificates ---- */

/* A gateway's call has no certificate: who counts on it is told (client-api 2.6.3). */
static bool is_name_ignored(const struct web *g, struct net_http_req *req)
{
    return g->calls != NULL && g->o.has_client_cert_auth &&
           net_http_peer_common_name(req)[0] != 0 &&
           slice_has_prefix(net_http_path(req), SLICE_LIT("/v3/")) &&
           service_auth_enabled(g->o.service);
}

/* ---- CORS ---- */

void web_cors_init(struct web *g)
{
    const struct strs *l = g->o.cors;
    g->is_any_origin = is_any(l);
    g->origin_count = g->is_any_origin ? 1 : l->count;
    g->origins = mem_alloc_array(g->origin_count, sizeof(*g->origins));
    for (size_t i = 0; i < g->origin_count; i++) {
        struct slice origin = g->is_any_origin ? SLICE_LIT("*") : slice_cstr(l->items[i]);
        const struct net_http_header headers[] = {
            {"Access-Control-Allow-Methods", SLICE_LIT("POST, GET, OPTIONS, PUT, DELETE")},
            {"Access-Control-Allow-Origin", origin},
            {"Access-Control-Allow-Headers", SLICE_LIT("accept, content-type, authorization")},
        };
        _Static_assert(sizeof(headers) == sizeof(g->origins[i].headers), "one slot a header");
        memcpy(g->origins[i].headers, headers, sizeof(headers));
    }
}

const struct net_http_header *web_cors_headers(void *arg, struct net_http_req *req,
                                               size_t *out_count)
{
    const struct web *g = arg;
    struct slice origin = net_http_header(req, "Origin");
    bool is_let_in = is_host_allowed(g, req) && !is_name_ignored(g, req) && !web_is_console(req);
    size_t count = is_let_in ? g->origin_count : 0;
    for (size_t i = 0; i < count; i++) {
        const struct web_origin *o = &g->origins[i];
        if (g->is_any_origin || slice_equal(origin, o->headers[1].value)) {
            *out_count = ARRAY_LEN(o->headers);
            return o->headers;
        }
    }
    *out_count = 0;
    return NULL;
}

/* ---- paths ---- */

static bool is_served_at_slash(const struct web *g, struct slice path)
{
    return g->calls != NULL && slice_equal_cstr(path, "/v3");
}

/* Percent-encodes what could end the URL or change its host.  Browsers read a backslash as a slash and
 * drop tabs, so "/\host" would otherwise be a redirect to that host.  Existing escapes are kept. */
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

/* 307 to the canonical path, as ServeMux; false: it is canonical. */
static bool redirect(const struct web *g, struct net_http_req *req)
{
    struct slice path = net_http_path(req), query = net_http_query(req);
    struct buf clean = BUF_INIT, url = BUF_INIT, body = BUF_INIT;
    path_clean(path, &clean);
    if (is_served_at_slash(g, buf_slice(&clean))) {
        buf_append_byte(&clean, '/');
    }
    bool is_other = !slice_equal(path, buf_slice(&clean));
    if (is_other) {
        append_url_part(&url, buf_slice(&clean));
        if (query.len > 0) {
            buf_append_byte(&url, '?');
            append_url_part(&url, query);
        }
        bool shows = slice_equal_cstr(net_http_method(req), "GET") ||
                     slice_equal_cstr(net_http_method(req), "HEAD");
        struct net_http_header headers[] = {
            {"Location", buf_slice(&url)},
            {"Content-Type", SLICE_LIT("text/html; charset=utf-8")},
        };
        if (shows) {
            append_link(&body, buf_slice(&url));
        }
        net_http_respond(req, 307, headers, shows ? 2 : 1, buf_slice(&body));
    }
    buf_deinit(&clean);
    buf_deinit(&url);
    buf_deinit(&body);
    return is_other;
}

bool web_filter(void *arg, struct net_http_req *req)
{
    const struct web *g = arg;
    if (!is_host_allowed(g, req)) {
        refuse_host(req, host_name(net_http_header(req, "Host")));
        return true;
    }
    if (is_name_ignored(g, req)) {
        web_text(req, 400,
                 SLICE_LIT("CommonName of client sending a request against gateway will be "
                           "ignored and not used as expected\n"),
                 true);
        return true;
    }
    if (slice_equal_cstr(net_http_method(req), "OPTIONS")) {
        net_http_respond(req, 200, NULL, 0, SLICE_NULL);
        return true;
    }
    return redirect(g, req);
}

bool web_metrics_filter(void *arg, struct net_http_req *req)
{
    return redirect(arg, req);
}
