/* SPDX-License-Identifier: Apache-2.0
 *
 * Serves the web console: the files of console/, embedded at build time, with headers that isolate
 * the page from other sites.
 *
 * The console fetches its data from the JSON gateway and /metrics like any other client.
 * /console/history holds only earlier values of /metrics, so this file grants no additional access.
 */
#include "base/url.h"
#include "base/version.h"
#include "core/db_access.h"
#include "membership/member.h"
#include "httpapi/internal.h"

enum { CSP_SOURCES_MAX = 4096 /* bytes; browsers and proxies reject long headers */ };

struct asset {
    const char *name;
    const char *type;
    struct slice bytes;
};

static const struct asset assets[] = {
#define ASSET(name, type, ...)                                                                     \
    {name, type, {(const uint8_t[]){__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__})}},
#include "httpapi/console.def"
#undef ASSET
};

/* Returns the path after "/console/". An empty name means index.html. */
static struct slice asset_name(struct slice path)
{
    struct slice rest = slice_skip(path, strlen("/console"));
    return rest.len > 0 ? slice_skip(rest, 1) : rest;
}

static const struct asset *asset_find(struct slice name)
{
    if (name.len == 0) {
        return &assets[0];
    }
    for (size_t i = 1; i < ARRAY_LEN(assets); i++) {
        if (slice_equal_cstr(name, assets[i].name)) {
            return &assets[i];
        }
    }
    return NULL;
}

bool httpapi_is_console(struct net_http_req *req)
{
    struct slice path = net_http_path(req);
    return slice_equal_cstr(path, "/console") || slice_has_prefix(path, SLICE_LIT("/console/"));
}

/* ---- headers ---- */

/* Any other character in a URL could end the Content-Security-Policy directive. */
static bool is_valid_csp_source(const char *url)
{
    if (url_is_unix(url)) {
        return false;
    }
    struct slice address = url_address(url);
    for (size_t i = 0; i < address.len; i++) {
        uint8_t c = address.data[i];
        bool is_valid = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                        (c >= '0' && c <= '9') || c == '.' || c == '-' || c == ':';
        if (!is_valid) {
            return false;
        }
    }
    return address.len > 0;
}

/* The page may connect only to the members, because it queries each one for its state. */
static void append_csp(const struct httpapi *api, struct buf *out)
{
    buf_append_cstr(out,
                    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                    "require-trusted-types-for 'script'; trusted-types 'none'; connect-src 'self'");
    const struct membership *ms = core_members(driver_core(api->o.driver));
    for (size_t i = 0; i < ms->count; i++) {
        const struct strv *urls = &ms->members[i].client_urls;
        for (size_t k = 0; k < urls->count && out->len < CSP_SOURCES_MAX; k++) {
            if (is_valid_csp_source(urls->items[k])) {
                struct slice address = url_address(urls->items[k]);
                buf_append_cstr(out, url_is_secure(urls->items[k]) ? " https://" : " http://");
                buf_append_slice(out, address);
            }
        }
    }
}

static void respond(const struct httpapi *api, struct net_http_req *req, const char *type,
                    struct slice body)
{
    struct buf policy = BUF_INIT;
    append_csp(api, &policy);
    const struct net_http_header headers[] = {
        {"Content-Type", slice_cstr(type)},
        {"Content-Security-Policy", buf_slice(&policy)},
        {"X-Frame-Options", SLICE_LIT("DENY")},
        {"X-Content-Type-Options", SLICE_LIT("nosniff")},
        {"Referrer-Policy", SLICE_LIT("no-referrer")},
        {"Cross-Origin-Opener-Policy", SLICE_LIT("same-origin")},
        {"Cross-Origin-Resource-Policy", SLICE_LIT("same-origin")},
        {"Cache-Control", SLICE_LIT("no-store")},
    };
    net_http_respond(req, 200, headers, ARRAY_LEN(headers), body);
    buf_deinit(&policy);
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
    respond(api, req, "application/json", buf_slice(&body));
    buf_deinit(&body);
}

/* ---- access checks ---- */

/* Browsers send Origin with requests made by scripts. Only the console's own origin is accepted. */
static bool is_same_origin(struct net_http_req *req)
{
    struct slice origin = net_http_header(req, "Origin"), host = net_http_header(req, "Host");
    struct slice scheme = net_http_is_tls(req) ? SLICE_LIT("https://") : SLICE_LIT("http://");
    return origin.data == NULL ||
           (slice_has_prefix(origin, scheme) && slice_equal(slice_skip(origin, scheme.len), host));
}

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
    if (!is_same_origin(req)) {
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
    struct slice name = asset_name(net_http_path(req));
    const struct asset *a = asset_find(name);
    if (slice_equal_cstr(name, "about")) {
        bool writes = api->o.console == HTTPAPI_CONSOLE_WRITE;
        respond(api, req, "application/json",
                writes ? SLICE_LIT("{\"version\":\"" VERSION_CAIRN "\",\"writes\":true}")
                       : SLICE_LIT("{\"version\":\"" VERSION_CAIRN "\",\"writes\":false}"));
    } else if (slice_equal_cstr(name, "history")) {
        respond_history(api, req);
    } else if (a != NULL) {
        respond(api, req, a->type, a->bytes);
    } else {
        httpapi_respond_not_found(req);
    }
}
