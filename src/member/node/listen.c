/* SPDX-License-Identifier: Apache-2.0
 *
 * node/listen: the member's sockets: who may speak what where, and who waits until the member
 * serves.
 */
#include <stdio.h>
#include <string.h>

#include "node/internal.h"
#include "base/log.h"
#include "base/url.h"

static int bind_failed(const struct assembly_config *c, int err, const char *addr, char *text)
{
    bool is_unix = strncmp(addr, "unix:", 5) == 0;
    (void)snprintf(text, DRIVER_TEXT_BYTES, "listen %s %s: bind: %s", is_unix ? "unix" : "tcp",
                   is_unix ? addr + 5 : addr,
                   c->machine != NULL ? c->machine->error_text() : err_text(err));
    return err;
}

/* http and https of the same address are one listener: the first bytes decide. */
struct url_mix {
    bool has_plain, has_tls;
    bool is_first; /* of the URLs with its address */
};

static struct url_mix mix_of(const struct assembly_urls *urls, size_t at)
{
    struct url_mix mix = {.is_first = true};
    for (size_t i = 0; i < urls->count; i++) {
        bool is_tls = url_is_secure(urls->items[i]);
        if (slice_equal(url_address(urls->items[i]), url_address(urls->items[at]))) {
            mix.has_plain |= !is_tls;
            mix.has_tls |= is_tls;
            mix.is_first &= i >= at;
        }
    }
    return mix;
}

/* ---- before anything is touched ---- */

static void refused_close(void *arg, int err)
{
    (void)arg;
    (void)err;
}

static void refuse_conn(void *arg, struct env_conn *conn)
{
    static const struct env_conn_events none = {.on_close = refused_close};
    (void)arg;
    conn->events = &none;
    conn->ops->close(conn, 0);
}

static int probe_urls(const struct assembly_config *c, const struct assembly_urls *urls, char *text)
{
    struct env_listener *bound[ASSEMBLY_URLS_MAX] = {NULL};
    struct env_net *net = c->env->net;
    int err = 0;
    for (size_t i = 0; err == 0 && i < urls->count; i++) {
        struct buf addr = BUF_INIT;
        if (!mix_of(urls, i).is_first) {
            continue;
        }
        url_net_address(urls->items[i], &addr);
        err = net->ops->listen(net, buf_cstr(&addr), &c->net, refuse_conn, NULL, &bound[i]);
        if (err != 0) {
            err = bind_failed(c, err, buf_cstr(&addr), text);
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

int assembly_probe(const struct assembly_config *c, char text[DRIVER_TEXT_BYTES])
{
    int err = probe_urls(c, &c->peer_urls, text);
    if (err != 0) {
        log_error("creating peer listener failed", LOG_STR("error", text));
        return err;
    }
    const struct assembly_urls *others[] = {&c->client_urls, &c->client_http_urls,
                                            &c->metrics_urls};
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(others); i++) {
        err = probe_urls(c, others[i], text);
    }
    return err;
}

/* ---- for good ---- */

/* a: remembers the listeners as its doors; NULL: nobody does. */
static int listen_urls(const struct assembly_config *c, struct net_server *net,
                       const struct assembly_urls *urls, const struct net_listen_options *lo,
                       struct assembly *a, char *text)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < urls->count; i++) {
        struct url_mix mix = mix_of(urls, i);
        struct net_listen_options one = *lo;
        struct net_listener *l;
        struct buf addr = BUF_INIT;
        if (!mix.is_first) {
            continue;
        }
        one.has_plain = mix.has_plain;
        one.tls = mix.has_tls ? lo->tls : NULL;
        url_net_address(urls->items[i], &addr);
        err = net_server_listen(net, buf_cstr(&addr), &one, &l);
        if (err != 0) {
            err = bind_failed(c, err, buf_cstr(&addr), text);
        } else if (a != NULL) {
            a->doors[a->door_count++] = l;
        }
        buf_deinit(&addr);
    }
    return err;
}

int assembly_listen_peers(const struct assembly_config *c, struct net_server *net,
                          const struct peer_transport *transport, char *text)
{
    struct net_listen_options lo = {
        .accept = NET_ACCEPT_HTTP,
        .is_peer = true,
        .tls = c->peer_tls,
        .address_has_name = c->machine != NULL ? c->machine->address_has_name : NULL,
        .net = c->net,
    };
    lo.handlers = peer_handlers(transport, &lo.handler_count);
    return listen_urls(c, net, &c->peer_urls, &lo, NULL, text);
}

static int listen_clients(struct assembly *a, char *text)
{
    const struct assembly_config *c = &a->config;
    struct net_server *net = a->parts.net;
    bool is_split = c->client_http_urls.count > 0;
    struct net_listen_options lo = {
        .accept = NET_ACCEPT_GRPC | (is_split ? 0u : (unsigned)NET_ACCEPT_HTTP),
        .tls = c->client_tls,
        .address_has_name = c->machine != NULL ? c->machine->address_has_name : NULL,
        .http_filter = web_filter,
        .http_extra_headers = web_cors_headers,
        .arg = a->web,
        .net = c->net,
    };
    lo.handlers = web_handlers(a->web, &lo.handler_count);
    int err = listen_urls(c, net, &c->client_urls, &lo, a, text);
    lo.accept = NET_ACCEPT_HTTP;
    lo.tls = c->client_http_tls;
    if (err == 0) {
        err = listen_urls(c, net, &c->client_http_urls, &lo, a, text);
    }
    lo.tls = c->metrics_tls;
    lo.handlers = web_metrics_handlers(a->web, &lo.handler_count);
    lo.http_filter = web_metrics_filter;
    lo.http_extra_headers = NULL;
    return err == 0 ? listen_urls(c, net, &c->metrics_urls, &lo, NULL, text) : err;
}

int assembly_listen(struct assembly *a, char text[DRIVER_TEXT_BYTES])
{
    ensure(a->stage == ASSEMBLY_OPEN);
    int err = assembly_listen_peers(&a->config, a->peer_rpc, a->parts.transport, text);
    if (err == 0) {
        err = listen_clients(a, text);
    }
    if (err == 0) {
        assembly_doors_hold(a, true);
        a->stage = ASSEMBLY_LISTENING;
    }
    return err;
}

/* ---- before there is a member ---- */

int assembly_listen_early(const struct assembly_config *c, struct net_server *net,
                          const struct net_http_handler *peer_page,
                          const struct net_http_handler *checks, size_t check_count,
                          char text[DRIVER_TEXT_BYTES])
{
    const struct {
        const struct assembly_urls *urls;
        const struct net_tls_factory *tls;
    } others[] = {{&c->client_urls, c->client_tls},
                  {&c->client_http_urls, c->client_http_tls},
                  {&c->metrics_urls, c->metrics_tls}};
    struct net_listen_options lo = {
        .accept = NET_ACCEPT_HTTP,
        .is_peer = true,
        .tls = c->peer_tls,
        .address_has_name = c->machine != NULL ? c->machine->address_has_name : NULL,
        .handlers = peer_page,
        .handler_count = 1,
        .net = c->net,
    };
    int err = listen_urls(c, net, &c->peer_urls, &lo, NULL, text);
    lo.is_peer = false;
    lo.accept = NET_ACCEPT_HTTP | NET_ACCEPT_GRPC; /* a probe over TLS takes HTTP/2 if it may */
    lo.handlers = checks;
    lo.handler_count = check_count;
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(others); i++) {
        lo.tls = others[i].tls;
        err = listen_urls(c, net, others[i].urls, &lo, NULL, text);
    }
    return err;
}

void assembly_doors_hold(struct assembly *a, bool is_held)
{
    for (size_t i = 0; i < a->door_count; i++) {
        net_listener_hold(a->doors[i], is_held);
    }
}

static void tell(const struct assembly *a, const struct assembly_urls *urls, const char *traffic,
                 size_t *door)
{
    for (size_t i = 0; i < urls->count; i++) {
        struct url_mix mix = mix_of(urls, i);
        if (!mix.is_first) {
            continue;
        }
        const char *address = net_listener_name(a->doors[(*door)++]);
        if (mix.has_plain) {
            log_info("serving client traffic insecurely; this is strongly discouraged!",
                     LOG_STR("traffic", traffic), LOG_STR("address", address));
        }
        if (mix.has_tls) {
            log_info("serving client traffic securely", LOG_STR("traffic", traffic),
                     LOG_STR("address", address));
        }
    }
}

void assembly_doors_tell(const struct assembly *a)
{
    size_t door = 0;
    bool is_split = a->config.client_http_urls.count > 0;
    tell(a, &a->config.client_urls, is_split ? "grpc" : "grpc+http", &door);
    tell(a, &a->config.client_http_urls, "http", &door);
}
