/* SPDX-License-Identifier: Apache-2.0
 *
 * Serves a member's own web console.
 *
 * The console fetches its data from the JSON gateway and /metrics like any other client.
 * /console/history holds only earlier values of /metrics, so this file grants no additional access.
 */
#include "core/db_access.h"
#include "httpapi/console_assets.h"
#include "httpapi/internal.h"

bool httpapi_is_console(struct net_http_req *req)
{
    struct slice path = net_http_path(req);
    return slice_equal_cstr(path, "/console") || slice_has_prefix(path, SLICE_LIT("/console/"));
}

/* ---- history ---- */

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
    history_add(api->history, &sample);
    api->o.env->exec->ops->timer_start(api->o.env->exec, t, HISTORY_INTERVAL_MS);
}

void httpapi_start(struct httpapi *api)
{
    ensure(!api->history_timer.is_active);
    if (api->history != NULL) {
        api->history_timer.fire = on_history_timer;
        on_history_timer(&api->history_timer);
    }
}

static void respond_history(const struct httpapi *api, struct net_http_req *req)
{
    const struct history_sample now = sample_now(api);
    struct buf body = BUF_INIT;
    history_write_json(api->history, &now, &body);
    console_respond(req, 200, "application/json", buf_slice(&body));
    buf_deinit(&body);
}

/* ---- access checks ---- */

static bool reject_untrusted(const struct httpapi *api, struct net_http_req *req)
{
    if (!httpapi_is_trusted_host(api, req)) {
        httpapi_respond_text(
            req, 421,
            SLICE_LIT("The console rejects this host name to prevent DNS rebinding attacks.\n"
                      "Use HTTPS, an IP address, localhost, or a name from --advertise-client-urls "
                      "or --host-whitelist.\n"),
            true);
        return true;
    }
    if (net_http_is_cross_origin(req)) {
        httpapi_respond_text(
            req, 403,
            SLICE_LIT("The console rejects cross-origin requests. Open its URL directly.\n"), true);
        return true;
    }
    return false;
}

void httpapi_console(void *arg, struct net_http_req *req)
{
    const struct httpapi *api = arg;
    if (httpapi_reject_non_get(req) || reject_untrusted(api, req)) {
        return;
    }
    if (slice_equal_cstr(net_http_path(req), "/console/history")) {
        respond_history(api, req);
    } else {
        console_respond_asset(req, net_http_path(req), api->o.console == HTTPAPI_CONSOLE_WRITE,
                              false);
    }
}
