/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/http_handlers.h"

#include "base/json.h"
#include "http/client_quota.h"
#include "metrics/grpc.h"
#include "net/http_request.h"

static const struct net_http_header text_headers[] = {
    {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
    {"X-Content-Type-Options", SLICE_LIT("nosniff")},
};

static const struct net_http_header metrics_headers[] = {
    {"Content-Type", SLICE_LIT("text/plain; version=0.0.4; charset=utf-8; escaping=underscores")},
};

static void respond_error(struct net_http_req *req, int status, struct slice text)
{
    net_http_respond(req, status, text_headers, ARRAY_LEN(text_headers), text);
}

static void on_unknown(void *arg, struct net_http_req *req)
{
    (void)arg;
    respond_error(req, 404, SLICE_LIT("404 page not found\n"));
}

/* ---- health ---- */

struct health {
    struct net_http_req *req; /* NULL after a disconnect */
    struct client_call *call;
};

static void respond_health(struct net_http_req *req, struct slice reason)
{
    struct buf body = BUF_INIT;
    bool is_healthy = reason.len == 0;
    buf_printf(&body, "{\"health\":\"%s\",\"reason\":", is_healthy ? "true" : "false");
    json_put_go_string(&body, reason);
    buf_append_byte(&body, '}');
    net_http_respond(req, is_healthy ? 200 : 503, text_headers, 1, buf_slice(&body));
    buf_deinit(&body);
}

static void on_read(void *arg, struct slice msg)
{
    (void)arg;
    (void)msg;
}

static void on_probed(void *arg, const struct client_status *status)
{
    struct health *h = arg;
    struct buf reason = BUF_INIT;
    /* PERMISSION_DENIED also proves that the cluster works. */
    if (status->code != GRPC_OK && status->code != GRPC_PERMISSION_DENIED) {
        buf_append_cstr(&reason, "GET ERROR:");
        client_status_text(status, &reason);
    }
    if (h->req != NULL) {
        respond_health(h->req, buf_slice(&reason));
    }
    buf_deinit(&reason);
    mem_free(h);
}

static void probe(struct client *client, struct net_http_req *req)
{
    static const uint8_t range[] = {0x0a, 1, 'a'}; /* RangeRequest{key: "a"} */
    struct health *h = mem_zalloc(sizeof(*h));
    h->req = req;
    net_http_set_user(req, h);
    h->call = client_call_start(
        client, &(struct client_call_options){.method = "/etcdserverpb.KV/Range",
                                              .body = slice_make(range, sizeof(range)),
                                              .is_read = true,
                                              .timeout_ms = PROXY_HTTP_HEALTH_MS,
                                              .on_message = on_read,
                                              .on_done = on_probed,
                                              .arg = h});
    ensure(h->call != NULL); /* fails only if a small allocation does */
}

static void on_health_gone(void *arg, struct net_http_req *req)
{
    struct health *h = net_http_user(req);
    (void)arg;
    if (h != NULL) {
        h->req = NULL;
        client_call_cancel(h->call);
    }
}

static void on_health(void *arg, struct net_http_req *req)
{
    struct proxy_http *p = arg;
    probe(p->cluster->client, req);
}

static void on_proxy_health(void *arg, struct net_http_req *req)
{
    struct proxy_http *p = arg;
    if (p->self == NULL) {
        respond_health(req, SLICE_LIT("no connection to proxy"));
    } else {
        probe(p->self, req);
    }
}

/* ---- metrics ---- */

struct fetch {
    struct proxy_http *http;
    struct net_http_req *req;
    struct net_request_handle *request;
};

static void fetch_free(struct fetch *f)
{
    net_http_set_user(f->req, NULL);
    f->http->fetch_count--;
    mem_free(f);
}

static void on_member_metrics(void *arg, const struct net_response *a)
{
    struct fetch *f = arg;
    struct net_http_req *req = f->req;
    fetch_free(f);
    if (a->err != 0) {
        respond_error(req, 500, SLICE_LIT("no member returned its metrics\n"));
    } else {
        net_http_respond(req, a->status, metrics_headers, 1, a->body);
    }
}

static void add_url(const struct proxy_http *p, const char *endpoint, struct strv *urls)
{
    struct buf url = BUF_INIT;
    if (strstr(endpoint, "://") == NULL && strncmp(endpoint, "unix", 4) != 0) {
        buf_append_cstr(&url, p->cluster->conf.tls != NULL ? "https://" : "http://");
    }
    buf_append_cstr(&url, endpoint);
    strv_add(urls, buf_slice(&url));
    buf_deinit(&url);
}

static void on_metrics(void *arg, struct net_http_req *req)
{
    struct proxy_http *p = arg;
    const struct strv *endpoints = &p->cluster->endpoints;
    struct strv urls = {0};
    if (p->fetch_count >= PROXY_HTTP_FETCHES_MAX ||
        (p->fetch_count >= PROXY_HTTP_FETCHES_MAX / 2 &&
         client_quota_exceeds_fair_share(net_http_quota(req), CLIENT_QUOTA_STREAMS,
                                         PROXY_HTTP_FETCHES_MAX / 2))) {
        respond_error(req, 429,
                      SLICE_LIT("too many concurrent requests for /metrics; retry later\n"));
        return;
    }
    struct fetch *f = mem_alloc(sizeof(*f));
    *f = (struct fetch){.http = p, .req = req};
    p->fetch_count++;
    size_t first = p->next++;
    for (size_t i = 0; i < endpoints->count; i++) {
        add_url(p, endpoints->items[(first + i) % endpoints->count], &urls);
    }
    struct net_request q = {.env = p->cluster->env,
                            .tls = p->cluster->conf.tls,
                            .urls = &urls,
                            .method = "GET",
                            .path = "/metrics",
                            .url_timeout_ms = PROXY_HTTP_METRICS_MS,
                            .on_response = on_member_metrics,
                            .arg = f};
    net_http_set_user(req, f);
    f->request = net_request_start(&q);
    strv_deinit(&urls);
}

static void on_metrics_gone(void *arg, struct net_http_req *req)
{
    struct fetch *f = net_http_user(req);
    (void)arg;
    if (f != NULL) {
        net_request_cancel(f->request);
        fetch_free(f);
    }
}

static void fill_calls(const struct grpc_server *server, struct metrics *m)
{
    static const char *const types[] = {[GRPC_KIND_UNARY] = "unary",
                                        [GRPC_KIND_SERVER_STREAM] = "server_stream",
                                        [GRPC_KIND_CLIENT_STREAM] = "client_stream",
                                        [GRPC_KIND_BIDI] = "bidi_stream"};
    for (size_t i = 0; i < grpc_server_method_count(server); i++) {
        const struct grpc_method *method = grpc_server_method_at(server, i);
        const struct grpc_method_stats *st = grpc_server_method_stats(server, i);
        struct metrics_grpc_method series;
        metrics_grpc_init(m, method->service, method->name, types[method->kind], false, &series);
        metric_set(series.started, (double)st->started);
        metric_set(series.received, (double)st->msg_received);
        metric_set(series.sent, (double)st->msg_sent);
        for (size_t code = 0; code < METRICS_GRPC_CODES; code++) {
            metric_set(series.handled[code], (double)st->handled[code]);
        }
    }
}

static void render_own_metrics(const struct proxy_http *p, struct buf *out)
{
    struct metrics *m = metrics_create();
    fill_calls(p->grpc, m);
    struct proxy_watches_stats w = proxy_watches_count(p->watches);
    metrics_set(m, METRIC_GRPC_PROXY_WATCHERS_COALESCING_TOTAL,
                w.watches > w.feeds ? (double)(w.watches - w.feeds) : 0);
    metrics_set(m, METRIC_GRPC_PROXY_EVENTS_COALESCING_TOTAL, (double)w.events_shared);
    if (p->on_scrape != NULL) {
        p->on_scrape(p->scrape_arg, m);
    }
    metrics_write(m, out);
    metrics_destroy(m);
}

static void on_proxy_metrics(void *arg, struct net_http_req *req)
{
    struct proxy_http *p = arg;
    struct buf *body = net_response_cache_get(&p->own_metrics, p->cluster->env);
    if (body->len == 0) {
        render_own_metrics(p, body);
    }
    net_http_respond(req, 200, metrics_headers, 1, buf_slice(body));
}

/* ---- route table ---- */

void proxy_http_init(struct proxy_http *p)
{
    const struct net_http_handler handlers[PROXY_HTTP_HANDLERS] = {
        {.prefix = "/metrics", .on_request = on_metrics, .on_disconnect = on_metrics_gone},
        {.prefix = "/health", .on_request = on_health, .on_disconnect = on_health_gone},
        {.prefix = "/proxy/metrics", .on_request = on_proxy_metrics},
        {.prefix = "/proxy/health", .on_request = on_proxy_health, .on_disconnect = on_health_gone},
        {.prefix = "/", .on_request = on_unknown},
    };
    for (size_t i = 0; i < PROXY_HTTP_HANDLERS; i++) {
        p->handlers[i] = handlers[i];
        p->handlers[i].buffers_body = true;
        p->handlers[i].arg = p;
    }
}
