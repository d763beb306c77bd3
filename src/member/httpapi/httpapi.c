/* SPDX-License-Identifier: Apache-2.0 */
#include "httpapi/httpapi.h"

#include "httpapi/internal.h"

static const struct net_http_header text_headers[] = {
    {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
};

static const struct net_http_header error_headers[] = {
    {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
    {"X-Content-Type-Options", SLICE_LIT("nosniff")},
};

static const struct net_http_header allow_headers[] = {
    {"Allow", SLICE_LIT("GET")},
    {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
    {"X-Content-Type-Options", SLICE_LIT("nosniff")},
};

static const struct net_http_header json_headers[] = {
    {"Content-Type", SLICE_LIT("application/json")},
};

static const struct net_http_header metrics_headers[] = {
    {"Content-Type", SLICE_LIT("text/plain; version=0.0.4; charset=utf-8; escaping=underscores")},
};

bool httpapi_reject_non_get(struct net_http_req *req)
{
    if (slice_equal_cstr(net_http_method(req), "GET")) {
        return false;
    }
    net_http_respond(req, 405, allow_headers, ARRAY_LEN(allow_headers),
                     SLICE_LIT("Method Not Allowed\n"));
    return true;
}

void httpapi_respond_text(struct net_http_req *req, int status, struct slice body, bool is_error)
{
    if (is_error) {
        net_http_respond(req, status, error_headers, ARRAY_LEN(error_headers), body);
    } else {
        net_http_respond(req, status, text_headers, ARRAY_LEN(text_headers), body);
    }
}

void httpapi_respond_not_found(struct net_http_req *req)
{
    httpapi_respond_text(req, 404, SLICE_LIT("404 page not found\n"), true);
}

bool httpapi_query_has(struct net_http_req *req, const char *name, const char *value)
{
    struct buf n = BUF_INIT, v = BUF_INIT;
    bool has = false;
    for (struct slice rest = net_http_query(req); !has && net_http_query_next(&rest, &n, &v);) {
        has = slice_equal_cstr(buf_slice(&n), name) &&
              (value == NULL || slice_equal_cstr(buf_slice(&v), value));
    }
    buf_deinit(&n);
    buf_deinit(&v);
    return has;
}

/* ---- /version, /metrics ---- */

static void append_version(struct buf *out, const char *key, struct semver v, const char *unknown)
{
    char text[SEMVER_TEXT_MAX];
    semver_format(v, text);
    buf_printf(out, ",\"%s\":\"%s\"", key, semver_is_none(v) ? unknown : text);
}

static void handle_version(void *arg, struct net_http_req *req)
{
    struct httpapi *api = arg;
    if (httpapi_reject_non_get(req)) {
        return;
    }
    const struct core *core = driver_core(api->o.driver);
    struct core_status st;
    core_status(core, &st);
    struct buf out = BUF_INIT;
    buf_printf(&out, "{\"etcdserver\":\"%s\"",
               driver_compat_version(api->o.driver)->rules->server_version);
    append_version(&out, "etcdcluster", core_cluster_version(core), "not_decided");
    if (compat_rules(st.compat_version)->version_has_storage) {
        append_version(&out, "storage", core_storage_version(core), "unknown");
    }
    buf_append_byte(&out, '}');
    net_http_respond(req, 200, json_headers, ARRAY_LEN(json_headers), buf_slice(&out));
    buf_deinit(&out);
}

static void handle_metrics(void *arg, struct net_http_req *req)
{
    struct httpapi *api = arg;
    struct buf *out = net_response_cache_get(&api->metrics_cache, driver_env(api->o.driver));
    static const char *const ok[] = {"200"};
    metrics_set(api->o.metrics, METRIC_PROMHTTP_METRIC_HANDLER_REQUESTS_IN_FLIGHT, 1);
    if (out->len == 0) {
        metrics_write(api->o.metrics, out);
    }
    metric_add(metrics_with(api->o.metrics, METRIC_PROMHTTP_METRIC_HANDLER_REQUESTS_TOTAL, ok), 1);
    net_http_respond(req, 200, metrics_headers, ARRAY_LEN(metrics_headers), buf_slice(out));
}

static void handle_unknown(void *arg, struct net_http_req *req)
{
    (void)arg;
    httpapi_respond_not_found(req);
}

/* ---- handler tables ---- */

static void add_handler(struct httpapi *api, struct net_http_handler h, bool is_on_metrics_port)
{
    ensure(api->handler_count < HTTPAPI_HANDLERS_MAX);
    api->handlers[api->handler_count++] = h;
    if (is_on_metrics_port) {
        api->metrics_handlers[api->metrics_handler_count++] = h;
    }
}

static void add_endpoint(struct httpapi *api, const char *prefix, bool is_on_metrics_port,
                         void (*on_request)(void *arg, struct net_http_req *req))
{
    struct net_http_handler h = {
        .prefix = prefix, .buffers_body = true, .on_request = on_request, .arg = api};
    add_handler(api, h, is_on_metrics_port);
}

/* These handlers respond asynchronously, so they must learn of a disconnect. */
static void add_health_endpoint(struct httpapi *api, const char *prefix,
                                void (*on_request)(void *arg, struct net_http_req *req))
{
    struct net_http_handler h = {.prefix = prefix,
                                 .buffers_body = true,
                                 .on_request = on_request,
                                 .on_disconnect = httpapi_health_on_gone,
                                 .arg = api};
    add_handler(api, h, true);
}

static enum json_dialect current_dialect(void *arg)
{
    const struct httpapi *api = arg;
    return driver_compat_version(api->o.driver)->rules->compat_version >= COMPAT_3_6
               ? JSON_DIALECT_V2
               : JSON_DIALECT_V1;
}

static void add_gateway(struct httpapi *api)
{
    struct httpapi_gateway_options o = {
        .env = api->o.env,
        .grpc = api->o.grpc,
        .message_bytes_max = api->o.message_bytes_max,
        .dialect = current_dialect,
        .arg = api,
    };
    if (o.grpc != NULL) {
        api->gateway = httpapi_gateway_create(&o);
        add_handler(api, httpapi_gateway_handler(api->gateway, "/v3/"), false);
        add_handler(api, httpapi_gateway_handler(api->gateway, "/v3beta/"), false);
    }
}

struct httpapi *httpapi_create(const struct httpapi_options *opts)
{
    struct httpapi *api = mem_zalloc(sizeof(*api));
    api->o = *opts;
    list_init(&api->serializable_probe.waiters);
    list_init(&api->linearizable_probe.waiters);
    httpapi_cors_init(api);
    add_endpoint(api, "/", true, handle_unknown);
    add_endpoint(api, "/metrics", true, handle_metrics);
    add_health_endpoint(api, "/health", httpapi_health);
    add_health_endpoint(api, "/livez", httpapi_livez);
    add_health_endpoint(api, "/livez/", httpapi_livez);
    add_health_endpoint(api, "/readyz", httpapi_readyz);
    add_health_endpoint(api, "/readyz/", httpapi_readyz);
    add_endpoint(api, "/version", false, handle_version);
    add_endpoint(api, "/console/history", false, httpapi_history);
    if (api->o.process != NULL) {
        add_endpoint(api, "/debug/vars", false, httpapi_debug_vars);
    }
    if (api->o.process != NULL && api->o.has_pprof) {
        add_endpoint(api, "/debug/pprof/", false, httpapi_debug_pprof);
    }
    add_gateway(api);
    return api;
}

void httpapi_destroy(struct httpapi *api)
{
    if (api->gateway != NULL) {
        httpapi_gateway_destroy(api->gateway);
    }
    if (api->history_timer.is_active) {
        api->o.env->exec->ops->timer_stop(api->o.env->exec, &api->history_timer);
    }
    net_response_cache_deinit(&api->metrics_cache);
    mem_free(api->origins);
    mem_free(api);
}

const struct net_http_handler *httpapi_handlers(struct httpapi *api, size_t *out_count)
{
    *out_count = api->handler_count;
    return api->handlers;
}

const struct net_http_handler *httpapi_metrics_handlers(struct httpapi *api, size_t *out_count)
{
    *out_count = api->metrics_handler_count;
    return api->metrics_handlers;
}
