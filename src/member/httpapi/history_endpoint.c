/* SPDX-License-Identifier: Apache-2.0
 *
 * Samples the counters of history.h, and serves them at /console/history for `cairnctl console`.
 *
 * They are earlier values of /metrics, so the endpoint grants no additional access.
 */
#include "core/db_access.h"
#include "httpapi/internal.h"

static struct history_sample sample_now(const struct httpapi *api)
{
    const struct mvcc_counts *ops = core_op_counts(driver_core(api->o.driver));
    const struct metric_series *fsync =
        metrics_at(api->o.metrics, METRIC_DISK_WAL_FSYNC_DURATION_SECONDS);
    struct history_sample sample = {.mono_ms = env_mono_ms(api->o.env),
                                    .writes = ops->puts + ops->deletes,
                                    .reads = ops->ranges,
                                    .fsync_us = (uint64_t)(fsync->value * 1e6)};
    for (size_t i = 0; i <= fsync->bound_count; i++) {
        sample.fsyncs += fsync->counts[i];
    }
    return sample;
}

static void on_history_timer(struct env_timer *t)
{
    struct httpapi *api = container_of(t, struct httpapi, history_timer);
    const struct history_sample sample = sample_now(api);
    history_add(&api->history, &sample);
    api->o.env->exec->ops->timer_start(api->o.env->exec, t, HISTORY_INTERVAL_MS);
}

void httpapi_start(struct httpapi *api)
{
    ensure(!api->history_timer.is_active);
    api->history_timer.fire = on_history_timer;
    on_history_timer(&api->history_timer);
}

void httpapi_history(void *arg, struct net_http_req *req)
{
    const struct httpapi *api = arg;
    if (httpapi_reject_non_get(req)) {
        return;
    }
    const struct net_http_header type = {"Content-Type", SLICE_LIT("application/json")};
    const struct history_sample now = sample_now(api);
    struct buf body = BUF_INIT;
    history_write_json(&api->history, &now, &body);
    net_http_respond(req, 200, &type, 1, buf_slice(&body));
    buf_deinit(&body);
}
