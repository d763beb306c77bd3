/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP request with failover across URLs.
 *
 *     url 0 --failed--> url 1 --failed--> ... --> on_response(err)
 *        `--accepted status--> on_response(status, body)
 *
 * Every transition runs from a timer, so that neither the callback nor the destruction of the
 * client happens inside a client event.
 */
#include "net/http_request.h"

#include <stdio.h>

#include "base/hex.h"
#include "base/limits.h"
#include "net/http_exchange.h"

enum { HEX_MAX = 17 };

struct net_request_handle {
    struct net_request request;
    struct strv urls;
    char *path;
    struct buf body;
    struct buf token;
    char cluster_id[HEX_MAX];
    struct h1_header headers[3];
    struct net_exchange exchange;
    struct env_timer timer; /* attempt timeout; also triggers the next step */
    size_t url_index;
    bool is_waiting; /* for net_conn_pool_admit */
    uint64_t waited_ms;
    int err; /* result of the attempt, once it has ended */
};

static void timer_start(struct net_request_handle *a, uint64_t ms)
{
    a->request.env->exec->ops->timer_start(a->request.env->exec, &a->timer, ms);
}

static void attempt_done(struct net_exchange *x, int err)
{
    struct net_request_handle *a = container_of(x, struct net_request_handle, exchange);
    bool is_accepted =
        a->request.accepts_any_status || x->status == 200 || x->status == 404 || x->status == 412;
    a->err = err == 0 && !is_accepted ? ERR_REJECTED : err;
    timer_start(a, 0);
}

static void attempt(struct net_request_handle *a)
{
    bool is_last = a->url_index + 1 == a->urls.count;
    a->exchange.url = a->urls.items[a->url_index];
    /* An earlier URL may refuse connections, and must then fail over at any rate of requests. */
    a->is_waiting = is_last && a->waited_ms < a->request.url_timeout_ms / 2 &&
                    !net_conn_pool_admit(a->request.pool, a->exchange.url);
    if (a->is_waiting) {
        a->waited_ms += NET_DIAL_INTERVAL_MS;
        timer_start(a, NET_DIAL_INTERVAL_MS);
        return;
    }
    /* A URL that drops packets must leave time for the next within the caller's own deadline. */
    a->exchange.server.connect_timeout_ms = a->request.url_timeout_ms / (is_last ? 1 : 4);
    timer_start(a, a->request.url_timeout_ms);
    int err = net_exchange_send(&a->exchange);
    if (err != 0) {
        attempt_done(&a->exchange, err);
    }
}

static void handle_free(struct net_request_handle *a)
{
    net_exchange_deinit(&a->exchange);
    strv_deinit(&a->urls);
    mem_free(a->path);
    buf_deinit(&a->body);
    buf_deinit(&a->token);
    mem_free(a);
}

/* The attempt has finished, has timed out or is still to start. */
static void timer_fire(struct env_timer *timer)
{
    struct net_request_handle *a = container_of(timer, struct net_request_handle, timer);
    struct net_exchange *x = &a->exchange;
    if (a->is_waiting) {
        attempt(a);
        return;
    }
    if (net_http_client_has_progressed(x->client)) {
        timer_start(a, a->request.url_timeout_ms);
        return;
    }
    a->err = x->client != NULL ? net_http_client_timeout_err(x->client) : a->err;
    net_exchange_cancel(x);
    if (a->err != 0 && a->url_index + 1 < a->urls.count) {
        a->url_index++;
        attempt(a);
        return;
    }
    struct net_response response = {.err = a->err,
                                    .status = x->status,
                                    .body = net_exchange_body(x),
                                    .date_s = x->date_s,
                                    .tls_error = x->tls_error,
                                    .url_index = a->url_index};
    if (hex_parse(slice_cstr(x->header), &response.cluster_id) != 0) {
        response.cluster_id = 0;
    }
    a->request.on_response(a->request.arg, &response);
    handle_free(a);
}

static void header_add(struct net_request_handle *a, const char *name, struct slice value)
{
    a->headers[a->exchange.count++] = (struct h1_header){slice_cstr(name), value};
}

struct net_request_handle *net_request_start(const struct net_request *r)
{
    struct net_request_handle *a = mem_zalloc(sizeof(*a));
    a->request = *r;
    strv_copy(&a->urls, r->urls);
    a->path = mem_strdup(r->path);
    buf_append_slice(&a->body, r->body);
    buf_append_slice(&a->token, r->token);
    a->timer.fire = timer_fire;
    a->exchange = (struct net_exchange){
        .server = {.env = r->env, .tls = r->tls},
        .pool = r->pool,
        .method = r->method,
        .is_idempotent = r->is_idempotent,
        .target = a->path,
        .headers = a->headers,
        .body = buf_slice(&a->body),
        .response_max = LIMIT_HTTP_RESPONSE_BYTES,
        .header_name = "X-Etcd-Cluster-Id",
        .on_end = attempt_done,
    };
    if (r->content_type != NULL) {
        header_add(a, "Content-Type", slice_cstr(r->content_type));
    }
    if (r->cluster_id != 0) {
        snprintf(a->cluster_id, sizeof(a->cluster_id), "%llx", (unsigned long long)r->cluster_id);
        header_add(a, "X-Etcd-Cluster-Id", slice_cstr(a->cluster_id));
    }
    if (a->token.len > 0) {
        header_add(a, "Authorization", buf_slice(&a->token));
    }
    if (a->urls.count == 0) {
        attempt_done(&a->exchange, ERR_NOT_FOUND);
    } else {
        attempt(a);
    }
    return a;
}

void net_request_cancel(struct net_request_handle *a)
{
    if (a == NULL) {
        return;
    }
    if (a->timer.is_active) {
        a->request.env->exec->ops->timer_stop(a->request.env->exec, &a->timer);
    }
    handle_free(a);
}

struct blocking_request {
    struct env_wait wait;
    struct arena *arena;
    struct net_response response; /* tls_error is NULL until the request has ended */
};

static void on_blocking_response(void *arg, const struct net_response *response)
{
    struct blocking_request *b = arg;
    b->response = *response;
    b->response.body = slice_make(arena_strndup(b->arena, response->body.data, response->body.len),
                                  response->body.len);
    b->response.tls_error =
        arena_strndup(b->arena, response->tls_error, strlen(response->tls_error));
    b->wait.stop(b->wait.arg);
}

struct net_response net_request_run(struct net_request request, const char *url,
                                    struct env_wait wait, struct arena *arena)
{
    struct blocking_request b = {.wait = wait, .arena = arena};
    struct strv urls = {0};
    strv_add(&urls, slice_cstr(url));
    request.urls = &urls;
    request.on_response = on_blocking_response;
    request.arg = &b;
    (void)net_request_start(&request);
    strv_deinit(&urls);
    while (b.response.tls_error == NULL) {
        wait.run(wait.arg);
    }
    return b.response;
}
