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

bool web_get_only(struct net_http_req *req)
{
    if (slice_equal_cstr(net_http_method(req), "GET")) {
        return false;
    }
    net_http_respond(req, 405, allow_headers, ARRAY_LEN(allow_headers),
                     SLICE_LIT("Method Not Allowed\n"));
    return true;
}

void web_text(struct net_http_req *req, int status, struct slice body, bool is_error)
{
    if (is_error) {
        net_http_respond(req, status, error_headers, ARRAY_LEN(error_headers), body);
    } else {
        net_http_respond(req, status, text_headers, ARRAY_LEN(text_headers), body);
    }
}

void web_not_found(struct net_http_req *req)
{
    web_text(req, 404, SLICE_LIT("404 page not found\n"), true);
}

bool web_query_has(struct net_http_req *req, const char *name, const char *value)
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

static void version_page(void *arg, struct net_http_req *req)
{
    struct web *g = arg;
    if (web_get_only(req)) {
        return;
    }
    const struct core *core = driver_core(g->o.driver);
    struct core_status st;
    core_status(core, &st);
    struct buf out = BUF_INIT;
    buf_printf(&out, "{\"etcdserver\":\"%s\"", driver_level(g->o.driver)->rules->server_version);
    append_version(&out, "etcdcluster", core_cluster_version(core), "not_decided");
    if (level_rules(st.level)->version_has_storage) {
        append_version(&out, "storage", core_storage_version(core), "unknown");
    }
    buf_append_byte(&out, '}');
    net_http_respond(req, 200, json_headers, ARRAY_LEN(json_headers), buf_slice(&out));
    buf_deinit(&out);
}

static void metrics_page(void *arg, struct net_http_req *req)
{
    struct web *g = arg;
    struct buf *out = net_page_cache_get(&g->metrics_page, driver_env(g->o.driver));
    static const char *const ok[] = {"200"};
    metrics_set(g->o.metrics, METRIC_PROMHTTP_METRIC_HANDLER_REQUESTS_IN_FLIGHT, 1);
    if (out->len == 0) {
        metrics_write(g->o.metrics, out);
    }
    metric_add(metrics_with(g->o.metrics, METRIC_PROMHTTP_METRIC_HANDLER_REQUESTS_TOTAL, ok), 1);
    net_http_respond(req, 200, metrics_headers, ARRAY_LEN(metrics_headers), buf_slice(out));
}

static void unknown_page(void *arg, struct net_http_req *req)
{
    (void)arg;
    web_not_found(req);
}

/* ---- tables ---- */

static void add(struct web *g, struct net_http_handler h, bool is_of_metrics)
{
    ensure(g->handler_count < WEB_HANDLERS_MAX);
    g->handlers[g->handler_count++] = h;
    if (is_of_metrics) {
        g->metrics_handlers[g->metrics_handler_count++] = h;
    }
}

static void add_page(struct web *g, const char *prefix, bool is_of_metrics,
                     void (*on_request)(void *arg, struct net_http_req *req))
{
    struct net_http_handler h = {
        .prefix = prefix, .is_whole = true, .on_request = on_request, .arg = g};
    add(g, h, is_of_metrics);
}

/* Answers later: the client may go meanwhile. */
static void add_checks(struct web *g, const char *prefix,
                       void (*on_request)(void *arg, struct net_http_req *req))
{
    struct net_http_handler h = {.prefix = prefix,
                                 .is_whole = true,
                                 .on_request = on_request,
                                 .on_gone = web_health_gone,
                                 .arg = g};
    add(g, h, true);
}

static enum json_form form_of_level(void *arg)
{
    const struct web *g = arg;
    return driver_level(g->o.driver)->rules->level >= LEVEL_3_6 ? JSON_FORM_NEW : JSON_FORM_OLD;
}

static void add_json(struct web *g)
{
    struct web_calls_options o = {
        .env = g->o.env,
        .grpc = g->o.grpc,
        .message_bytes_max = g->o.message_bytes_max,
        .form = form_of_level,
        .arg = g,
    };
    if (o.grpc != NULL) {
        g->calls = web_calls_create(&o);
        add(g, web_calls_handler(g->calls, "/v3/"), false);
        add(g, web_calls_handler(g->calls, "/v3beta/"), false);
    }
    if (o.grpc != NULL && g->o.console != WEB_CONSOLE_OFF) {
        add_page(g, "/console", false, web_console);
        add_page(g, "/console/", false, web_console);
    }
}

struct web *web_create(const struct web_options *opts)
{
    struct web *g = mem_zalloc(sizeof(*g));
    g->o = *opts;
    list_init(&g->serializable_probe.waiters);
    list_init(&g->linearizable_probe.waiters);
    web_cors_init(g);
    add_page(g, "/", true, unknown_page);
    add_page(g, "/metrics", true, metrics_page);
    add_checks(g, "/health", web_health);
    add_checks(g, "/livez", web_livez);
    add_checks(g, "/livez/", web_livez);
    add_checks(g, "/readyz", web_readyz);
    add_checks(g, "/readyz/", web_readyz);
    add_page(g, "/version", false, version_page);
    if (g->o.process != NULL) {
        add_page(g, "/debug/vars", false, web_vars);
    }
    if (g->o.process != NULL && g->o.has_pprof) {
        add_page(g, "/debug/pprof/", false, web_pprof);
    }
    add_json(g);
    return g;
}

void web_destroy(struct web *g)
{
    if (g->calls != NULL) {
        web_calls_destroy(g->calls);
    }
    net_page_cache_deinit(&g->metrics_page);
    mem_free(g->origins);
    mem_free(g);
}

const struct net_http_handler *web_handlers(struct web *g, size_t *out_count)
{
    *out_count = g->handler_count;
    return g->handlers;
}

const struct net_http_handler *web_metrics_handlers(struct web *g, size_t *out_count)
{
    *out_count = g->metrics_handler_count;
    return g->metrics_handlers;
}
