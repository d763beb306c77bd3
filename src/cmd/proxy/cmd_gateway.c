/* SPDX-License-Identifier: Apache-2.0
 *
 * The `gateway start` command. Its errors go to stdout, as in etcd.
 */
#include "base/gocompat.h"
#include "base/limits.h"
#include "base/log.h"
#include "cmd/proxy/cmd_discovery.h"
#include "base/url.h"
#include "os/os.h"
#include "proxy/tcpproxy.h"
#include "process/server.h"

/* Appends the endpoint's host:port, without scheme and path. Returns false if it is invalid. */
static bool address_of(struct slice endpoint, struct buf *out)
{
    struct buf url = BUF_INIT, normalized = BUF_INIT;
    struct slice scheme, host;
    if (gocompat_url_host(endpoint, &scheme, &host) && host.len > 0) {
        endpoint = host;
    }
    buf_append_cstr(&url, "http://");
    buf_append_slice(&url, endpoint);
    bool is_valid = url_check(buf_slice(&url), &normalized, NULL) == 0;
    buf_append_slice(out, endpoint);
    buf_deinit(&url);
    buf_deinit(&normalized);
    return is_valid;
}

static int parse_endpoints(struct cli_ctx *cli, struct proxy_targets *out)
{
    const struct cli_value *v = cli_value(cli, "endpoints");
    for (size_t i = 0; i < v->list_count; i++) {
        struct buf addr = BUF_INIT;
        bool is_valid = address_of(v->list[i], &addr);
        if (is_valid) {
            proxy_targets_add(out, buf_slice(&addr), 0, 0);
        } else {
            buf_append_cstr(&cli->out, "error parsing endpoint ");
            gocompat_quote(&cli->out, buf_slice(&addr));
        }
        buf_deinit(&addr);
        if (!is_valid) {
            return PROXY_RC_ERROR;
        }
    }
    return 0;
}

/* Resolves host:port to an address. The host must not be empty. */
static int resolve(struct cli_ctx *cli, const char *role, const char *addr, struct buf *out)
{
    int host_len = (int)(strrchr(addr, ':') - addr);
    if (host_len > 0 && os_resolve(addr, out) == 0) {
        return 0;
    }
    buf_printf(&cli->out, "failed to resolve %s host: %.*s\n", role, host_len, addr);
    return PROXY_RC_ERROR;
}

/* Rejects an endpoint that resolves to the listen address, which would loop forever. */
static int check_loop(struct cli_ctx *cli, const char *listen, const struct proxy_targets *t)
{
    struct buf own = BUF_INIT;
    int rc = resolve(cli, "listen", listen, &own);
    for (size_t i = 0; rc == 0 && i < t->count; i++) {
        struct buf addr = BUF_INIT;
        rc = resolve(cli, "endpoint", t->items[i].addr, &addr);
        if (rc == 0 && slice_equal(buf_slice(&addr), buf_slice(&own))) {
            buf_printf(&cli->out,
                       "SRV or endpoint (%s->%s) should not resolve to the gateway listen addr "
                       "(%s)\n",
                       t->items[i].addr, buf_cstr(&addr), listen);
            rc = PROXY_RC_ERROR;
        }
        buf_deinit(&addr);
    }
    if (rc == 0 && t->count == 0) {
        buf_append_cstr(&cli->out, "no endpoints found\n");
        rc = PROXY_RC_ERROR;
    }
    buf_deinit(&own);
    return rc;
}

static void on_stopped(void *arg)
{
    os_loop_stop(arg);
}

struct gateway {
    struct proxy_program *program;
    struct tcpproxy *proxy;
};

static void stop(void *arg)
{
    struct gateway *g = arg;
    tcpproxy_stop(g->proxy, on_stopped, g->program->env);
}

static void log_ready(const struct proxy_targets *t)
{
    const char **names = mem_alloc_array(t->count, sizeof(*names));
    for (size_t i = 0; i < t->count; i++) {
        names[i] = t->items[i].addr;
    }
    log_info("ready to proxy client requests", LOG_STRS("endpoints", names, t->count));
    mem_free(names);
}

static int serve(struct proxy_program *p, const char *listen, const struct proxy_targets *targets)
{
    struct gateway g = {.program = p};
    int64_t delay_ms = cli_number(p->cli, "retry-delay") / 1000000;
    struct tcpproxy_options o = {.env = p->env,
                                 .listen_addr = listen,
                                 .targets = targets,
                                 .retry_delay_ms = delay_ms > 0 ? (uint64_t)delay_ms : 1,
                                 .connections_max = (uint32_t)proxy_connections_max(2)};
    if (tcpproxy_create(&o, &g.proxy) != 0) {
        return proxy_listen_failed(p, listen);
    }
    server_notify_init();
    log_ready(targets);
    proxy_loop(p, stop, &g);
    tcpproxy_destroy(g.proxy);
    return 0;
}

int proxy_gateway_run(struct cli_ctx *cli)
{
    struct proxy_program *p = cli->user;
    struct proxy_discovered found = {0};
    const char *listen = proxy_flag_text(p, "listen-addr");
    log_info("Running: ", LOG_STRS("args", p->argv, (size_t)p->argc));
    int rc = proxy_discover(p, proxy_flag_text(p, "trusted-ca-file"), &found);
    if (rc == 0 && found.targets.count == 0) {
        rc = parse_endpoints(cli, &found.targets);
    }
    if (rc == 0 && strrchr(listen, ':') == NULL) {
        buf_printf(&cli->out, "failed to validate listen address: %s\n", listen);
        rc = PROXY_RC_ERROR;
    }
    if (rc != 0) {
        goto out;
    }
    rc = check_loop(cli, listen, &found.targets);
    if (rc != 0) {
        goto out;
    }
    rc = serve(p, listen, &found.targets);
out:
    proxy_discovered_deinit(&found);
    return rc;
}
