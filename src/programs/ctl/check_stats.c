/* SPDX-License-Identifier: Apache-2.0
 *
 * Latency statistics for `check`, and a member's memory usage from its /metrics.
 */
#include <math.h>
#include <stdlib.h>

#include "client/endpoint.h"
#include "ctl/check.h"
#include "os/os.h"
#include "net/http_client.h"

enum { METRICS_MAX = 16 << 20, METRICS_WAIT_MS = 30000 };

void ctl_check_record_latency(struct ctl_check_stats *s, double seconds)
{
    s->count++;
    s->sum += seconds;
    s->sum_squares += seconds * seconds;
    s->slowest = seconds > s->slowest ? seconds : s->slowest;
}

static double stddev(const struct ctl_check_stats *s)
{
    if (s->count == 0) {
        return 0;
    }
    double mean = s->sum / (double)s->count;
    double variance = s->sum_squares / (double)s->count - mean * mean;
    return variance > 0 ? sqrt(variance) : 0;
}

bool ctl_check_verdict(const struct ctl_check_stats *s, size_t rate, bool has_failed,
                       struct buf *out)
{
    double per_second = s->seconds > 0 ? (double)s->count / s->seconds : 0;
    double deviation = stddev(s);
    bool is_fast = per_second / (double)rate > 0.9;
    bool is_max_latency_ok = s->slowest <= 0.5, is_steady = deviation <= 0.1;
    buf_printf(out,
               is_fast ? "PASS: Throughput is %lld writes/s\n"
                       : "FAIL: Throughput too low: %lld writes/s\n",
               (long long)per_second + 1);
    buf_printf(out,
               is_max_latency_ok ? "PASS: Slowest request took %fs\n"
                                 : "Slowest request took too long: %fs\n",
               s->slowest);
    buf_printf(out, is_steady ? "PASS: Stddev is %fs\n" : "Stddev too high: %fs\n", deviation);
    bool is_ok = is_fast && is_max_latency_ok && is_steady && !has_failed;
    buf_append_cstr(out, is_ok ? "PASS\n" : "FAIL\n");
    return is_ok;
}

/* ---- /metrics ---- */

struct metrics_fetch {
    struct env *env;
    struct buf body;
    struct env_timer timeout;
    bool is_done;
    bool has_failed;
};

static void fetch_end(struct metrics_fetch *p, bool has_failed)
{
    p->is_done = true;
    p->has_failed = p->has_failed || has_failed;
    os_loop_stop(p->env);
}

static void on_body(void *arg, struct slice bytes)
{
    struct metrics_fetch *p = arg;
    if (p->body.len + bytes.len > METRICS_MAX) {
        fetch_end(p, true);
    } else {
        buf_append_slice(&p->body, bytes);
    }
}

static void on_end(void *arg)
{
    fetch_end(arg, false);
}

static void on_down(void *arg, int err)
{
    struct metrics_fetch *p = arg;
    (void)err;
    if (!p->is_done) {
        fetch_end(p, true);
    }
}

static void on_timeout(struct env_timer *t)
{
    fetch_end(container_of(t, struct metrics_fetch, timeout), true);
}

static const struct net_http_client_events fetch_events = {
    .on_body = on_body, .on_end = on_end, .on_down = on_down};

static bool fetch(struct ctl *c, const char *addr, const struct net_tls_factory *tls,
                  struct metrics_fetch *p)
{
    struct net_http_client *http;
    struct env_exec *exec = c->env->exec;
    struct net_http_client_options opts = {
        .env = c->env, .addr = addr, .tls = tls, .events = &fetch_events, .arg = p};
    *p = (struct metrics_fetch){.env = c->env, .body = BUF_INIT, .timeout = {.fire = on_timeout}};
    if (net_http_client_open(&opts, &http) != 0) {
        return false;
    }
    net_http_client_request(http, "GET", "/metrics", NULL, 0, SLICE_NULL);
    exec->ops->timer_start(exec, &p->timeout, METRICS_WAIT_MS);
    while (!p->is_done) {
        os_loop_run(c->env);
    }
    exec->ops->timer_stop(exec, &p->timeout);
    net_http_client_destroy(http);
    return !p->has_failed;
}

double ctl_check_resident_bytes(struct ctl *c)
{
    static const char name[] = "\nprocess_resident_memory_bytes ";
    struct client_endpoint e = {0};
    struct metrics_fetch p;
    double value = 0;
    if (c->endpoint_count == 0 || client_endpoint_parse(c->endpoints[0], &e) != 0) {
        return 0;
    }
    const struct net_tls_factory *tls =
        e.tls == CLIENT_TLS_REQUIRED ? &c->tls.profile.factory : NULL;
    if (!fetch(c, e.addr, tls, &p)) {
        buf_printf(&c->out, "fetch error: Get \"http://%s/metrics\": %s\n", e.addr, "no response");
    } else {
        const char *at = strstr(buf_cstr(&p.body), name);
        if (at == NULL) {
            buf_append_cstr(&c->out, "could not find: process_resident_memory_bytes\n");
        } else {
            value = strtod(at + sizeof(name) - 1, NULL);
        }
    }
    buf_deinit(&p.body);
    client_endpoint_deinit(&e);
    return value;
}
