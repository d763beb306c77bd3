/* SPDX-License-Identifier: Apache-2.0
 *
 * The Origin check, which prevents cross-site request forgery (CSRF).
 *
 * A browser presents its client certificate for any page, and CORS only hides the response. The
 * server must therefore reject the request itself. Browsers send Origin with every WebSocket and
 * with every method except GET and HEAD (Fetch standard, "Origin header"), and those two change
 * nothing. A request without Origin is accepted.
 */
#include "net/internal.h"

/* Over TLS, http:// is another origin, because an attacker on the network can forge its pages. Over
 * plain HTTP, https:// is the origin of a proxy that terminates TLS. */
static bool is_own_origin(const struct net_conn *c, struct slice origin, struct slice host)
{
    bool is_plain = c->transport.tls == NULL && slice_has_prefix(origin, SLICE_LIT("http://"));
    struct slice scheme = slice_cstr(is_plain ? "http://" : "https://");
    return slice_has_prefix(origin, scheme) && slice_equal(slice_skip(origin, scheme.len), host);
}

bool net_conn_is_cross_site(const struct net_conn *c, struct slice origin, struct slice host)
{
    const struct net_listen_options *o = &c->listener->opts;
    return !is_own_origin(c, origin, host) &&
           (o->is_trusted_origin == NULL || !o->is_trusted_origin(o->arg, origin));
}

bool net_http_is_cross_origin(const struct net_http_req *req)
{
    struct slice origin = net_http_header(req, "Origin");
    return origin.data != NULL && !is_own_origin(req->conn, origin, net_http_header(req, "Host"));
}

bool net_http_is_cross_site(const struct net_http_req *req)
{
    struct slice origin = net_http_header(req, "Origin");
    return origin.data != NULL &&
           net_conn_is_cross_site(req->conn, origin, net_http_header(req, "Host"));
}
