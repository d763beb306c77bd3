/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/pages.h"

#include "base/json.h"
#include "http/share.h"
#include "metrics/grpc.h"
#include "net/ask.h"

static const struct net_http_header text_headers[] = {
    {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
    {"X-Content-Type-Options", SLICE_LIT("nosniff")},
};

static const struct net_http_header metrics_headers[] = {
    {"Content-Type", SLICE_LIT("text/plain; version=0.0.4; charset=utf-8; escaping=underscores")},
};

static void answer_error(struct net_http_req *req, int status, struct slice text)
{
    net_http_respond(req, status, text_headers, ARRAY_LEN(text_headers), text);
}

static void on_unknown(void *arg, struct net_http_req *req)
{
    (void)arg;
    answer_error(req, 404, SLICE_LIT("404 page not found\n"));
}

/* ---- health ---- */

struct health {
    struct net_http_req *req; /* NULL: gone */
    struct client_call *call;
};

static void health_answer(struct net_http_req *req, struct slice reason)
{
    struct buf body = BUF_INIT;
    bool is_good = reason.len == 0;
    buf_printf(&body, "{\"health\":\"%s\",\"reason\":", is_good ? "true" : "false");
    json_put_go_string(&body, reason);
    buf_append_byte(&body, '}');
    net_http_respond(req, is_good ? 200 : 503, text_headers, 1, buf_slice(&body));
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
    /* Who may not read has been answered by a cluster that works. */
    if (status->code != GRPC_OK && status->code != GRPC_PERMISSION_DENIED) {
        buf_append_cstr(&reason, "GET ERROR:");
        client_status_text(status, &reason);
    }
    if (h->req != NULL) {
        health_answer(h->req, buf_slice(&reason));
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
                                              .timeout_ms = PAGES_HEALTH_MS,
                                              .on_message = on_read,
                                              .on_done = on_probed,
                                              .arg = h});
    ensure(h->call != NULL); /* a request of a few bytes: as any other allocation */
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
    struct proxy_pages *p = arg;
    probe(p->cluster->client, req);
}

static void on_proxy_health(void *arg, struct net_http_req *req)
{
    struct proxy_pages *p = arg;
    if (p->self == NULL) {
        health_answer(req, SLICE_LIT("no connection to proxy"));
    } else {
        probe(p->self, req);
    }
}

/* ---- metrics ---- */

struct fetch {
    struct proxy_pages *pages;
    struct net_http_req *req;
    struct net_ask *ask;
};

static void fetch_free(struct fetch *f)
{
    net_http_set_user(f->req, NULL);
    f->pages->fetch_count--;
    mem_free(f);
}

static void on_page(void *arg, const struct net_answer *a)
{
    struct fetch *f = arg;
    struct net_http_req *req = f->req;
    fetch_free(f);
    if (a->err != 0) {
        answer_error(req, 500, SLICE_LIT("no member gives its metrics\n"));
    } else {
        net_http_respond(req, a->status, metrics_headers, 1, a->body);
    }
}

static void add_url(const struct proxy_pages *p, const char *endpoint, struct strs *urls)
{
    struct buf url = BUF_INIT;
    if (strstr(endpoint, "://") == NULL && strncmp(endpoint, "unix", 4) != 0) {
        buf_append_cstr(&url, p->cluster->conf.tls != NULL ? "https://" : "http://");
    }
    buf_append_cstr(&url, endpoint);
    strs_add(urls, buf_slice(&url));
    buf_deinit(&url);
}

static void on_metrics(void *arg, struct net_http_req *req)
{
    struct proxy_pages *p = arg;
    const struct strs *endpoints = &p->cluster->endpoints;
    struct strs urls = {0};
    if (p->fetch_count >= PAGES_FETCHES_MAX ||
        (p->fetch_count >= PAGES_FETCHES_MAX / 2 &&
         http_share_has_most(net_http_share(req), HTTP_SHARE_STREAMS, PAGES_FETCHES_MAX / 2))) {
        answer_error(req, 429,
                     SLICE_LIT("too many concurrent requests for /metrics; retry later\n"));
        return;
    }
    struct fetch *f = mem_alloc(sizeof(*f));
    *f = (struct fetch){.pages = p, .req = req};
    p->fetch_count++;
    size_t first = p->next++;
    for (size_t i = 0; i < endpoints->count; i++) {
        add_url(p, endpoints->items[(first + i) % endpoints->count], &urls);
    }
    struct net_question q = {.env = p->cluster->env,
                             .tls = p->cluster->conf.tls,
                             .urls = &urls,
                             .method = "GET",
                             .path = "/metrics",
                             .url_timeout_ms = PAGES_METRICS_MS,
                             .on_answer = on_page,
                             .arg = f};
    net_http_set_user(req, f);
    f->ask = net_ask_start(&q);
    strs_deinit(&urls);
}

static void on_metrics_gone(void *arg, struct net_http_req *req)
{
    struct fetch *f = net_http_user(req);
    (void)arg;
    if (f != NULL) {
        net_ask_cancel(f->ask);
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

static void render_own_metrics(const struct proxy_pages *p, struct buf *out)
{
    struct metrics *m = metrics_create();
    fill_calls(p->grpc, m);
    struct proxy_watches_stats w = proxy_watches_count(p->watches);
    metrics_set(m, METRIC_GRPC_PROXY_WATCHERS_COALESCING_TOTAL,
                w.watches > w.feeds ? (double)(w.watches - w.feeds) : 0);
    metrics_set(m, METRIC_GRPC_PROXY_EVENTS_COALESCING_TOTAL, (double)w.events_shared);
    metrics_write(m, out);
    metrics_destroy(m);
}

static void on_proxy_metrics(void *arg, struct net_http_req *req)
{
    struct proxy_pages *p = arg;
    struct buf *body = net_page_cache_get(&p->own_metrics, p->cluster->env);
    if (body->len == 0) {
        render_own_metrics(p, body);
    }
    net_http_respond(req, 200, metrics_headers, 1, buf_slice(body));
}

/* ---- all ---- */

void pages_init(struct proxy_pages *p)
{
    const struct net_http_handler handlers[PAGES_HANDLERS] = {
        {.prefix = "/metrics", .on_request = on_metrics, .on_gone = on_metrics_gone},
        {.prefix = "/health", .on_request = on_health, .on_gone = on_health_gone},
        {.prefix = "/proxy/metrics", .on_request = on_proxy_metrics},
        {.prefix = "/proxy/health", .on_request = on_proxy_health, .on_gone = on_health_gone},
        {.prefix = "/", .on_request = on_unknown},
    };
    for (size_t i = 0; i < PAGES_HANDLERS; i++) {
        p->handlers[i] = handlers[i];
        p->handlers[i].is_whole = true;
        p->handlers[i].arg = p;
    }
}
