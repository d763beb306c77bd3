/* SPDX-License-Identifier: Apache-2.0
 *
 * The `grpc-proxy start` command. Its errors go to stderr, as in etcd.
 */
#include "base/log.h"
#include "cmd/proxy/cmd_discovery.h"
#include "cmd/proxy/cmd_tls.h"
#include "base/url.h"
#include "os/log_sink.h"
#include "os/os.h"
#include "proxy/proxy.h"
#include "process/server.h"

struct grpc_proxy {
    struct proxy_program *program;
    struct proxy *proxy;
    struct proxy_tls tls;
};

/* ---- flags ---- */

static const struct {
    const char *flag;
    const char *hint;
} unsupported_flags[] = {
    {"experimental-serializable-ordering", "use linearizable reads, which are the default"},
    {"experimental-leasing-prefix", "remove the flag; the proxy forwards all reads to the cluster"},
    {"experimental-enable-grpc-logging",
     "members log slow requests, and /proxy/metrics counts all requests"},
    {"enable-pprof", "Go profiles are not available; use perf and /proxy/metrics"},
};

/* Rejects unsupported etcd flags instead of ignoring them. */
static int check_unsupported(struct proxy_program *p)
{
    for (size_t i = 0; i < ARRAY_LEN(unsupported_flags); i++) {
        const struct cli_value *v = cli_value(p->cli, unsupported_flags[i].flag);
        if (v->bool_value || v->text.len > 0) {
            buf_printf(&p->cli->err, "--%s is not supported by this release: %s\n",
                       unsupported_flags[i].flag, unsupported_flags[i].hint);
            return PROXY_RC_ERROR;
        }
    }
    return 0;
}

static int check_resolver(struct proxy_program *p)
{
    const char *prefix = proxy_flag_text(p, "resolver-prefix");
    int64_t ttl = cli_number(p->cli, "resolver-ttl");
    struct buf *err = &p->cli->err;
    if (prefix[0] != 0 && ttl < 1) {
        buf_printf(err, "invalid resolver-ttl %lld\n", (long long)ttl);
    } else if (prefix[0] == 0 && ttl > 0) {
        buf_append_cstr(err, "invalid resolver-prefix \"\"\n");
    } else if (prefix[0] != 0 && proxy_flag_text(p, "advertise-client-url")[0] == 0) {
        buf_append_cstr(err, "invalid advertise-client-url \"\"\n");
    } else {
        return 0;
    }
    return PROXY_RC_ERROR;
}

static uint64_t duration_ms(const struct proxy_program *p, const char *flag)
{
    int64_t ns = cli_number(p->cli, flag);
    if (ns <= 0) {
        return 0;
    }
    return ns < 1000000 ? 1 : (uint64_t)ns / 1000000;
}

static size_t size_of(const struct proxy_program *p, const char *flag)
{
    int64_t n = cli_number(p->cli, flag);
    return n > 0 ? (size_t)n : 0;
}

static struct grpc_server_options server_options(const struct proxy_program *p)
{
    enum { NEVER_MS = INT32_MAX };
    uint64_t interval_ms = duration_ms(p, "grpc-keepalive-interval");
    uint32_t streams = (uint32_t)cli_number(p->cli, "max-concurrent-streams");
    return (struct grpc_server_options){
        .max_concurrent_streams = streams == UINT32_MAX ? 0 : streams,
        .ping_min_interval_ms = duration_ms(p, "grpc-keepalive-min-time"),
        .ping_interval_ms = interval_ms == 0 ? NEVER_MS : interval_ms,
        .ping_timeout_ms = duration_ms(p, "grpc-keepalive-timeout")};
}

/* Returns the host:port of the metrics URL, or prints an error and returns NULL. */
static const char *metrics_address(struct proxy_program *p, const char *url)
{
    struct buf normalized = BUF_INIT, addr = BUF_INIT;
    const char *out = NULL;
    if (strstr(url, "://") != NULL && url_check(slice_cstr(url), &normalized, NULL) == 0) {
        url_net_address(buf_cstr(&normalized), &addr);
        out = arena_strndup(&p->cli->arena, addr.data, addr.len);
    } else {
        buf_printf(&p->cli->err, "cannot parse \"%s\"\n", url);
    }
    buf_deinit(&normalized);
    buf_deinit(&addr);
    return out;
}

/* ---- running ---- */

static void on_stopped(void *arg)
{
    os_loop_stop(arg);
}

static void on_watch_stopped(void *arg)
{
    struct grpc_proxy *g = arg;
    proxy_stop(g->proxy, on_stopped, g->program->env);
}

static void stop(void *arg)
{
    struct grpc_proxy *g = arg;
    server_tls_watch_stop(&g->tls.watch, on_watch_stopped, g);
}

static int create_failed(struct proxy_program *p, const char *addr, int err)
{
    if (addr != NULL) {
        return proxy_listen_failed(p, addr);
    }
    buf_append_cstr(&p->cli->err, err == ERR_UNSUPPORTED
                                      ? "an https:// endpoint follows an http:// endpoint; use the "
                                        "same scheme for all endpoints\n"
                                      : "etcdclient: no available endpoints\n");
    return PROXY_RC_ERROR;
}

static int serve(struct grpc_proxy *g, const struct proxy_options *o)
{
    struct proxy_program *p = g->program;
    const char *addr;
    int err = proxy_create(o, &g->proxy, &addr);
    if (err != 0) {
        return create_failed(p, addr, err);
    }
    log_info("listening for gRPC proxy client requests", LOG_STR("address", o->listen_addr));
    if (o->metrics_addr != NULL) {
        log_info("gRPC proxy listening for metrics",
                 LOG_STR("address", proxy_flag_text(p, "metrics-addr")));
    }
    log_info("started gRPC proxy", LOG_STR("address", o->listen_addr));
    server_notify_init();
    server_tls_watch_start(&g->tls.watch, p->env, &g->tls.files);
    proxy_loop(p, stop, g);
    os_loop_run_for(p->env, 0); /* run deferred callbacks */
    proxy_destroy(g->proxy);
    os_loop_run_for(p->env, 0); /* let the loop free the connections */
    return 0;
}

static int start(struct grpc_proxy *g, const struct slice *endpoints, size_t count)
{
    struct proxy_program *p = g->program;
    const char *metrics_url = proxy_flag_text(p, "metrics-addr");
    char host[OS_HOST_NAME_MAX];
    os_hostname(host, sizeof(host));
    struct proxy_options o = {
        .env = p->env,
        .listen_addr = proxy_flag_text(p, "listen-addr"),
        .tls = proxy_tls_factory(&g->tls.clients),
        .metrics_tls = proxy_tls_factory(&g->tls.metrics),
        .on_scrape = proxy_tls_collect,
        .scrape_arg = &g->tls,
        .grpc = server_options(p),
        .connections_max = proxy_connections_max(1),
        .cluster = {.env = p->env,
                    .endpoints = endpoints,
                    .endpoint_count = count,
                    .ping_interval_ms = duration_ms(p, "dial-keepalive-time"),
                    .ping_timeout_ms = duration_ms(p, "dial-keepalive-timeout"),
                    .ping_without_stream = cli_bool(p->cli, "permit-without-stream"),
                    .send_bytes_max = size_of(p, "max-send-bytes"),
                    .recv_bytes_max = size_of(p, "max-recv-bytes"),
                    .tls = proxy_tls_factory(&g->tls.cluster)},
        .sync_interval_ms = duration_ms(p, "endpoints-auto-sync-interval"),
        .prefix = cli_text(p->cli, "namespace"),
        .host = host,
        .advertise = proxy_flag_text(p, "advertise-client-url"),
        .self_tls = proxy_tls_factory(&g->tls.self),
        .resolver_prefix = proxy_flag_text(p, "resolver-prefix"),
        .resolver_ttl_s = cli_number(p->cli, "resolver-ttl"),
    };
    if (metrics_url[0] != 0) {
        o.metrics_addr = metrics_address(p, metrics_url);
        o.is_metrics_secure = url_is_secure(metrics_url);
        if (o.metrics_addr == NULL) {
            return PROXY_RC_ERROR;
        }
    }
    return serve(g, &o);
}

/* Returns the endpoints found by --discovery-srv, or else those of --endpoints. */
static int select_endpoints(struct proxy_program *p, const struct slice **out, size_t *out_count)
{
    const struct cli_value *given = cli_value(p->cli, "endpoints");
    struct proxy_discovered found = {0};
    int rc = proxy_discover(p, proxy_flag_text(p, "cacert"), &found);
    struct slice *urls = arena_alloc(&p->cli->arena, (found.urls.count + 1) * sizeof(*urls));
    for (size_t i = 0; i < found.urls.count; i++) {
        const char *url = found.urls.items[i];
        urls[i] = slice_cstr(arena_strndup(&p->cli->arena, url, strlen(url)));
    }
    bool is_found = found.urls.count > 0;
    *out = is_found ? urls : given->list;
    *out_count = is_found ? found.urls.count : given->list_count;
    proxy_discovered_deinit(&found);
    return rc;
}

int proxy_grpc_run(struct cli_ctx *cli)
{
    struct proxy_program *p = cli->user;
    struct grpc_proxy g = {.program = p};
    const struct slice *endpoints = NULL;
    size_t count = 0;
    if (cli_bool(cli, "debug")) {
        os_log_sink_install(p->sink, LOG_DEBUG);
    }
    int rc = check_resolver(p);
    if (rc != 0) {
        goto out;
    }
    rc = proxy_tls_check(p);
    if (rc != 0) {
        goto out;
    }
    rc = check_unsupported(p);
    if (rc != 0) {
        goto out;
    }
    rc = proxy_tls_open_clients(&g.tls, p);
    if (rc != 0) {
        goto out;
    }
    rc = select_endpoints(p, &endpoints, &count);
    if (rc != 0) {
        goto out;
    }
    bool is_secure = count > 0 && slice_has_prefix(endpoints[0], SLICE_LIT("https://"));
    rc = proxy_tls_open_cluster(&g.tls, p, is_secure);
    if (rc != 0) {
        goto out;
    }
    rc = start(&g, endpoints, count);
out:
    proxy_tls_close(&g.tls);
    return rc;
}
