/* SPDX-License-Identifier: Apache-2.0
 *
 * The member's listeners: which protocols and handlers each URL serves. Client listeners stay
 * paused until the member serves.
 */
#include <string.h>

#include "base/error_text.h"
#include "node/internal.h"
#include "base/log.h"
#include "base/url.h"

static enum error_cause tcp_cause_of(int err)
{
    switch (err) {
    case ERR_EXISTS: return CAUSE_PORT_IN_USE;
    case ERR_NO_ADDRESS: return CAUSE_NO_SUCH_ADDRESS;
    case ERR_ACCESS: return CAUSE_PORT_PRIVILEGED;
    case ERR_INVALID: return CAUSE_PORT_INVALID;
    default: return CAUSE_NONE;
    }
}

static int bind_failed(const struct node_config *c, int err, const char *addr, struct buf *error)
{
    bool is_unix = strncmp(addr, "unix:", 5) == 0;
    buf_printf(error, "listen %s %s: bind: ", is_unix ? "unix" : "tcp", is_unix ? addr + 5 : addr);
    if (c->host != NULL) {
        c->host->append_errno(error);
    } else {
        buf_append_cstr(error, err_text(err));
    }
    error_facts_set(is_unix ? CAUSE_NONE : tcp_cause_of(err), addr);
    return err;
}

/* http and https URLs with the same address share a listener, which detects TLS from the first
 * bytes. */
struct url_schemes {
    bool has_plain, has_tls;
    bool is_first; /* this is the first URL with its address */
};

static struct url_schemes schemes_at(const struct node_urls *urls, size_t at)
{
    struct url_schemes schemes = {.is_first = true};
    for (size_t i = 0; i < urls->count; i++) {
        bool is_tls = url_is_secure(urls->items[i]);
        if (slice_equal(url_address(urls->items[i]), url_address(urls->items[at]))) {
            schemes.has_plain |= !is_tls;
            schemes.has_tls |= is_tls;
            schemes.is_first &= i >= at;
        }
    }
    return schemes;
}

/* ---- probing the addresses ---- */

static void on_probe_close(void *arg, int err)
{
    (void)arg;
    (void)err;
}

static void reject_conn(void *arg, struct env_conn *conn)
{
    static const struct env_conn_events none = {.on_close = on_probe_close};
    (void)arg;
    conn->events = &none;
    conn->ops->close(conn, 0);
}

static int probe_urls(const struct node_config *c, const struct node_urls *urls, struct buf *error)
{
    struct env_listener *bound[NODE_URLS_MAX] = {NULL};
    struct env_net *net = c->env->net;
    int err = 0;
    for (size_t i = 0; err == 0 && i < urls->count; i++) {
        struct buf addr = BUF_INIT;
        if (!schemes_at(urls, i).is_first) {
            continue;
        }
        url_net_address(urls->items[i], &addr);
        err = net->ops->listen(net, buf_cstr(&addr), &c->net, reject_conn, NULL, &bound[i]);
        if (err != 0) {
            err = bind_failed(c, err, buf_cstr(&addr), error);
        }
        buf_deinit(&addr);
    }
    for (size_t i = 0; i < urls->count; i++) {
        if (bound[i] != NULL) {
            bound[i]->ops->close(bound[i]);
        }
    }
    return err;
}

int node_probe_ports(const struct node_config *c, struct buf *error)
{
    int err = probe_urls(c, &c->peer_urls, error);
    if (err != 0) {
        log_error("creating peer listener failed", LOG_STR("error", buf_cstr(error)));
        return err;
    }
    const struct node_urls *others[] = {&c->client_urls, &c->client_http_urls, &c->metrics_urls};
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(others); i++) {
        err = probe_urls(c, others[i], error);
    }
    return err;
}

/* ---- listening ---- */

/* If `n` is not NULL, the listeners are added to its client listeners, which can be paused. */
static int listen_urls(const struct node_config *c, struct net_server *net,
                       const struct node_urls *urls, const struct net_listen_options *lo,
                       struct node *n, struct buf *error)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < urls->count; i++) {
        struct url_schemes schemes = schemes_at(urls, i);
        struct net_listen_options one = *lo;
        struct net_listener *l;
        struct buf addr = BUF_INIT;
        if (!schemes.is_first) {
            continue;
        }
        one.has_plain = schemes.has_plain;
        one.tls = schemes.has_tls ? lo->tls : NULL;
        url_net_address(urls->items[i], &addr);
        err = net_server_listen(net, buf_cstr(&addr), &one, &l);
        if (err != 0) {
            err = bind_failed(c, err, buf_cstr(&addr), error);
        } else if (n != NULL) {
            n->listeners[n->listener_count++] = l;
        }
        buf_deinit(&addr);
    }
    return err;
}

int node_listen_peers(const struct node_config *c, struct net_server *net,
                      const struct peer_transport *transport, struct buf *error)
{
    struct net_listen_options lo = {
        .accept = NET_ACCEPT_HTTP,
        .is_peer = true,
        .tls = c->peer_tls,
        .net = c->net,
    };
    lo.handlers = peer_handlers(transport, &lo.handler_count);
    return listen_urls(c, net, &c->peer_urls, &lo, NULL, error);
}

static int listen_clients(struct node *n, struct buf *error)
{
    const struct node_config *c = &n->config;
    struct net_server *net = n->parts.net;
    bool is_split = c->client_http_urls.count > 0;
    struct net_listen_options lo = {
        .accept = NET_ACCEPT_GRPC | (is_split ? 0u : (unsigned)NET_ACCEPT_HTTP),
        .tls = c->client_tls,
        .http_filter = httpapi_filter,
        .is_trusted_origin = httpapi_is_trusted_origin,
        .http_extra_headers = httpapi_cors_headers,
        .arg = n->httpapi,
        .net = c->net,
    };
    lo.handlers = httpapi_handlers(n->httpapi, &lo.handler_count);
    int err = listen_urls(c, net, &c->client_urls, &lo, n, error);
    lo.accept = NET_ACCEPT_HTTP;
    lo.tls = c->client_http_tls;
    if (err == 0) {
        err = listen_urls(c, net, &c->client_http_urls, &lo, n, error);
    }
    lo.tls = c->metrics_tls;
    lo.handlers = httpapi_metrics_handlers(n->httpapi, &lo.handler_count);
    lo.http_filter = httpapi_metrics_filter;
    lo.http_extra_headers = NULL;
    if (err != 0) {
        return err;
    }
    return listen_urls(c, net, &c->metrics_urls, &lo, NULL, error);
}

int node_listen(struct node *n, struct buf *error)
{
    ensure(n->stage == NODE_OPEN);
    int err = node_listen_peers(&n->config, n->peer_server, n->parts.transport, error);
    if (err == 0) {
        err = listen_clients(n, error);
    }
    if (err == 0) {
        node_listeners_pause(n, true);
        n->stage = NODE_LISTENING;
    }
    return err;
}

/* ---- listening before the member exists ---- */

int node_listen_early(const struct node_config *c, struct net_server *net,
                      const struct net_http_handler *peer_handler,
                      const struct net_http_handler *checks, size_t check_count, struct buf *error)
{
    const struct {
        const struct node_urls *urls;
        const struct net_tls_factory *tls;
    } others[] = {{&c->client_urls, c->client_tls},
                  {&c->client_http_urls, c->client_http_tls},
                  {&c->metrics_urls, c->metrics_tls}};
    struct net_listen_options lo = {
        .accept = NET_ACCEPT_HTTP,
        .is_peer = true,
        .tls = c->peer_tls,
        .handlers = peer_handler,
        .handler_count = 1,
        .net = c->net,
    };
    int err = listen_urls(c, net, &c->peer_urls, &lo, NULL, error);
    lo.is_peer = false;
    lo.handlers = checks;
    lo.handler_count = check_count;
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(others); i++) {
        /* As on a member, only the client URLs serve gRPC. */
        lo.accept = NET_ACCEPT_HTTP | (i == 0 ? (unsigned)NET_ACCEPT_GRPC : 0u);
        lo.tls = others[i].tls;
        err = listen_urls(c, net, others[i].urls, &lo, NULL, error);
    }
    return err;
}

void node_listeners_pause(struct node *n, bool is_paused)
{
    for (size_t i = 0; i < n->listener_count; i++) {
        net_listener_set_paused(n->listeners[i], is_paused);
    }
}

static void log_listeners(const struct node *n, const struct node_urls *urls, const char *traffic,
                          size_t *next)
{
    for (size_t i = 0; i < urls->count; i++) {
        struct url_schemes schemes = schemes_at(urls, i);
        if (!schemes.is_first) {
            continue;
        }
        const char *address = net_listener_name(n->listeners[(*next)++]);
        if (schemes.has_plain) {
            log_info("serving client traffic insecurely; this is strongly discouraged!",
                     LOG_STR("traffic", traffic), LOG_STR("address", address));
        }
        if (schemes.has_tls) {
            log_info("serving client traffic securely", LOG_STR("traffic", traffic),
                     LOG_STR("address", address));
        }
    }
}

void node_listeners_log(const struct node *n)
{
    size_t next = 0;
    bool is_split = n->config.client_http_urls.count > 0;
    log_listeners(n, &n->config.client_urls, is_split ? "grpc" : "grpc+http", &next);
    log_listeners(n, &n->config.client_http_urls, "http", &next);
}
