/* SPDX-License-Identifier: Apache-2.0
 *
 * Latency statistics for `check`, and a member's memory usage from its /metrics.
 */
#include <math.h>
#include <stdlib.h>

#include "client/endpoint.h"
#include "ctl/etcd/check.h"
#include "ctl/peer_port.h"
#include "metrics/parse.h"

enum { METRICS_WAIT_MS = 30000 };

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

double ctl_check_resident_bytes(struct ctl *c)
{
    struct client_endpoint e = {0};
    if (c->endpoint_count == 0 || client_endpoint_parse(c->endpoints[0], &e) != 0) {
        return 0;
    }
    const struct net_response r = ctl_http_get(
        c, ctl_http_url(c, e.addr, e.tls == CLIENT_TLS_REQUIRED), "/metrics", METRICS_WAIT_MS);
    double value = metrics_parse_max(r.body, "process_resident_memory_bytes");
    if (r.err != 0) {
        buf_printf(&c->out, "fetch error: Get \"http://%s/metrics\": %s\n", e.addr, "no response");
    } else if (isnan(value)) {
        buf_append_cstr(&c->out, "could not find: process_resident_memory_bytes\n");
    }
    client_endpoint_deinit(&e);
    return fmax(value, 0);
}
