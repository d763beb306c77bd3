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
#include "base/url.h"
#include "http/h1_head.h"
#include "net/http.h"

enum { HEX_MAX = 17, DATE_MAX = 40 };

struct net_request_handle {
    struct net_request request;
    struct strv urls;
    char *path;
    struct buf body;
    struct buf token;
    struct net_http_client *client;
    struct env_timer timer; /* attempt timeout; also triggers the next step */
    struct buf response_body;
    int status;
    uint64_t cluster_id;
    char date[DATE_MAX];
    size_t date_len;
    size_t url_index;
    int err;              /* result of the finished attempt */
    bool is_attempt_done; /* the timer will handle the result */
    bool is_reused;       /* `client` came from the pool */
};

static void timer_start(struct net_request_handle *a, uint64_t ms)
{
    a->request.env->exec->ops->timer_start(a->request.env->exec, &a->timer, ms);
}

static void attempt_done(struct net_request_handle *a, int err)
{
    if (!a->is_attempt_done) {
        a->is_attempt_done = true;
        a->err = err;
        timer_start(a, 0);
    }
}

/* ---- connection events ---- */

static void on_response(void *arg, const struct h1_head *head)
{
    struct net_request_handle *a = arg;
    a->status = head->status;
    struct slice cluster = h1_head_get(head, "X-Etcd-Cluster-Id");
    if (hex_parse(cluster, &a->cluster_id) != 0) {
        a->cluster_id = 0;
    }
    struct slice date = h1_head_get(head, "Date");
    a->date_len = date.len < sizeof(a->date) ? date.len : 0;
    if (a->date_len > 0) {
        memcpy(a->date, date.data, a->date_len);
    }
}

static void on_body(void *arg, struct slice bytes)
{
    struct net_request_handle *a = arg;
    if (a->response_body.len + bytes.len > LIMIT_HTTP_RESPONSE_BYTES) {
        attempt_done(a, ERR_TOO_LARGE);
    } else if (!a->is_attempt_done) {
        buf_append_slice(&a->response_body, bytes);
    }
}

static void on_end(void *arg)
{
    struct net_request_handle *a = arg;
    bool is_accepted =
        a->request.accepts_any_status || a->status == 200 || a->status == 404 || a->status == 412;
    attempt_done(a, is_accepted ? 0 : ERR_REJECTED);
}

static void on_down(void *arg, int err)
{
    attempt_done(arg, err);
}

static const struct net_http_client_events events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_down = on_down,
};

/* ---- attempts ---- */

static void handle_free(struct net_request_handle *a)
{
    net_http_client_destroy(a->client);
    strv_deinit(&a->urls);
    mem_free(a->path);
    buf_deinit(&a->body);
    buf_deinit(&a->token);
    buf_deinit(&a->response_body);
    mem_free(a);
}

static void send_request(struct net_request_handle *a)
{
    struct h1_header headers[3];
    char cluster[HEX_MAX];
    size_t n = 0;
    if (a->request.content_type != NULL) {
        headers[n++] =
            (struct h1_header){SLICE_LIT("Content-Type"), slice_cstr(a->request.content_type)};
    }
    if (a->request.cluster_id != 0) {
        snprintf(cluster, sizeof(cluster), "%llx", (unsigned long long)a->request.cluster_id);
        headers[n++] = (struct h1_header){SLICE_LIT("X-Etcd-Cluster-Id"), slice_cstr(cluster)};
    }
    if (a->token.len > 0) {
        headers[n++] = (struct h1_header){SLICE_LIT("Authorization"), buf_slice(&a->token)};
    }
    net_http_client_request(a->client, a->request.method, a->path, headers, n, buf_slice(&a->body));
}

/* Sends the request on a connection from `pool`, which may be NULL, or else on a new one. */
static int attempt(struct net_request_handle *a, struct net_conn_pool *pool)
{
    const struct net_request *r = &a->request;
    const char *url = a->urls.items[a->url_index];
    int err = 0;
    a->client = net_conn_pool_take(pool, url, &events, a);
    a->is_reused = a->client != NULL;
    if (!a->is_reused) {
        err = net_http_client_dial(r->env, r->tls, url, r->url_timeout_ms, &events, a, &a->client);
    }
    if (err == 0) {
        send_request(a);
    }
    return err;
}

static void finish(struct net_request_handle *a)
{
    struct net_response response = {
        .err = a->err,
        .status = a->status,
        .cluster_id = a->cluster_id,
        .body = buf_slice(&a->response_body),
        .date = slice_make(a->date, a->date_len),
        .url_index = a->url_index,
    };
    a->request.on_response(a->request.arg, &response);
    handle_free(a);
}

static void next_attempt(struct net_request_handle *a, struct net_conn_pool *pool)
{
    a->is_attempt_done = false;
    a->status = 0;
    a->cluster_id = 0;
    a->date_len = 0;
    buf_clear(&a->response_body);
    timer_start(a, a->request.url_timeout_ms);
    int err = attempt(a, pool);
    if (err != 0) {
        attempt_done(a, err);
    }
}

static void conn_end(struct net_request_handle *a, bool has_response)
{
    if (has_response) {
        net_conn_pool_put(a->request.pool, a->urls.items[a->url_index], a->client);
    } else {
        net_http_client_destroy(a->client);
    }
    a->client = NULL;
}

/* The attempt has finished or timed out. */
static void timer_fire(struct env_timer *timer)
{
    struct net_request_handle *a = container_of(timer, struct net_request_handle, timer);
    bool has_response = a->is_attempt_done && a->err == 0;
    bool was_stale = a->is_attempt_done && a->err != 0 && a->status == 0 && a->is_reused;
    a->err = a->is_attempt_done ? a->err : ERR_TIMED_OUT;
    conn_end(a, has_response);
    if (was_stale) {
        next_attempt(a, NULL); /* the other pooled connections may be stale too */
        return;
    }
    if (!has_response && a->url_index + 1 < a->urls.count) {
        a->url_index++;
        next_attempt(a, a->request.pool);
        return;
    }
    finish(a);
}

struct net_request_handle *net_request_start(const struct net_request *request)
{
    struct net_request_handle *a = mem_zalloc(sizeof(*a));
    a->request = *request;
    strv_copy(&a->urls, request->urls);
    a->path = mem_strdup(request->path);
    buf_append_slice(&a->body, request->body);
    buf_append_slice(&a->token, request->token);
    a->timer.fire = timer_fire;
    if (a->urls.count == 0) {
        attempt_done(a, ERR_NOT_FOUND);
    } else {
        next_attempt(a, a->request.pool);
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
