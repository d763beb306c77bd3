/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/proxy.h"

#include "proxy/members.h"
#include "proxy/http_handlers.h"
#include "proxy/relay.h"
#include "proxy/watch.h"
#include "net/server.h"

struct proxy {
    struct proxy_options opts;
    struct grpc_server *grpc;
    struct net_server *net;
    struct proxy_cluster cluster;
    struct relays relays;
    struct proxy_watches watches;
    struct proxy_members members;
    struct proxy_http http;
};

static int listen_at(struct proxy *p, const char *addr, bool is_http_only)
{
    struct net_listener *listener;
    const struct net_tls_factory *tls = is_http_only ? p->opts.metrics_tls : p->opts.tls;
    bool is_secure = is_http_only ? p->opts.is_metrics_secure : tls != NULL;
    if (is_secure && tls == NULL) {
        return ERR_UNSUPPORTED;
    }
    struct net_listen_options lo = {
        .accept = is_http_only ? NET_ACCEPT_HTTP : NET_ACCEPT_HTTP | NET_ACCEPT_GRPC,
        .has_plain = !is_secure,
        .tls = is_secure ? tls : NULL,
        .handlers = p->http.handlers,
        .handler_count = PROXY_HTTP_HANDLERS,
    };
    return net_server_listen(p->net, addr, &lo, &listener);
}

/* Creates the client that /proxy/health uses to read through the proxy's own port. */
static int dial_self(struct proxy *p)
{
    struct slice addr = slice_cstr(p->opts.advertise);
    struct client_conf conf = {
        .env = p->opts.env, .endpoints = &addr, .endpoint_count = 1, .tls = p->opts.self_tls};
    return addr.len == 0 ? 0 : client_create(&conf, &p->http.self);
}

static void parts_init(struct proxy *p)
{
    p->cluster.env = p->opts.env;
    relays_init(&p->relays, &p->cluster, p->grpc);
    proxy_watches_init(&p->watches, &p->cluster, p->grpc);
    p->members = (struct proxy_members){.cluster = &p->cluster,
                                        .host = p->opts.host,
                                        .advertise = p->opts.advertise,
                                        .prefix = p->opts.resolver_prefix,
                                        .ttl_s = p->opts.resolver_ttl_s};
    p->http.cluster = &p->cluster;
    p->http.grpc = p->grpc;
    p->http.watches = &p->watches;
    p->http.on_scrape = p->opts.on_scrape;
    p->http.scrape_arg = p->opts.scrape_arg;
    proxy_http_init(&p->http);
}

int proxy_create(const struct proxy_options *o, struct proxy **out, const char **out_addr)
{
    struct proxy *p = mem_zalloc(sizeof(*p));
    p->opts = *o;
    p->opts.grpc.recv_bytes_max = PROXY_RECV_BYTES;
    p->grpc = grpc_server_create(o->env, &p->opts.grpc);
    struct net_server_options ro = {
        .env = o->env,
        .grpc = p->grpc,
        .quota = {.connections_max = o->connections_max,
                  .streams_max = o->grpc.max_concurrent_streams,
                  .request_bytes_max = PROXY_RECV_BYTES},
    };
    p->net = net_server_create(&ro);
    parts_init(p);
    p->cluster.prefix = o->prefix;
    *out_addr = o->listen_addr;
    int err = listen_at(p, o->listen_addr, false);
    if (err == 0 && o->metrics_addr != NULL) {
        *out_addr = o->metrics_addr;
        err = listen_at(p, o->metrics_addr, true);
    }
    if (err == 0) {
        *out_addr = NULL;
        err = cluster_open(&p->cluster, &o->cluster, o->sync_interval_ms);
    }
    if (err == 0) {
        err = dial_self(p);
    }
    if (err != 0) {
        proxy_destroy(p);
        return err;
    }
    members_start(&p->members, p->grpc);
    *out = p;
    return 0;
}

void proxy_stop(struct proxy *p, void (*on_stopped)(void *arg), void *arg)
{
    members_stop(&p->members);
    proxy_watches_stop(&p->watches);
    net_server_stop(p->net, PROXY_GRACE_MS, on_stopped, arg);
}

void proxy_destroy(struct proxy *p)
{
    net_server_destroy(p->net);
    net_response_cache_deinit(&p->http.own_metrics);
    relays_deinit(&p->relays);
    if (p->http.self != NULL) {
        client_destroy(p->http.self);
    }
    if (p->cluster.client != NULL) {
        cluster_close(&p->cluster);
    }
    grpc_server_destroy(p->grpc);
    mem_free(p);
}
