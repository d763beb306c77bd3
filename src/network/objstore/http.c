/* SPDX-License-Identifier: Apache-2.0
 *
 * Pooled HTTP client for the S3 store and its credential provider.
 */
#include "objstore/http.h"

#include <stdio.h>
#include <time.h>

#include "base/gocompat.h"

enum { RESPONSE_MIN_BYTES = 4096 };

struct objstore_http {
    struct env *env;
    const char *addr;
    const char *host;
    const struct net_tls_factory *tls;
    const struct objstore_proxy *proxy;
    struct list idle; /* most recently used first */
    size_t idle_count;
};

struct objstore_http_conn {
    struct list_node node; /* in http->idle */
    struct objstore_http *http;
    struct net_http_client *client;
    struct objstore_http_request *request; /* NULL: idle */
    struct env_timer chunk_timer; /* sends the next body chunk in the next loop iteration */
    uint64_t idle_since_ms;
    bool is_reused;    /* has served an earlier request */
    bool has_response; /* the current response's headers have arrived */
};

/* ---- Date header ---- */

int64_t http_date_parse(struct slice text)
{
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    char copy[32], month[4];
    struct tm tm = {0};
    if (text.len != 29) {
        return 0;
    }
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    if (sscanf(copy + 5, "%2d %3s %4d %2d:%2d:%2d GMT", &tm.tm_mday, month, &tm.tm_year,
               &tm.tm_hour, &tm.tm_min, &tm.tm_sec) != 6) {
        return 0;
    }
    const char *at = strlen(month) == 3 ? strstr(months, month) : NULL;
    if (at == NULL || (at - months) % 3 != 0 || tm.tm_year < 1970) {
        return 0;
    }
    tm.tm_mon = (int)(at - months) / 3;
    tm.tm_year -= 1900;
    return (int64_t)timegm(&tm);
}

/* ---- connections ---- */

static void idle_remove(struct objstore_http_conn *c)
{
    list_remove(&c->node);
    c->http->idle_count--;
}

static void conn_destroy(struct objstore_http_conn *c)
{
    c->http->env->exec->ops->timer_stop(c->http->env->exec, &c->chunk_timer);
    net_http_client_destroy(c->client);
    mem_free(c);
}

/* Detaches and returns the request. The connection becomes idle if it can be reused, and is closed
 * otherwise. */
static struct objstore_http_request *conn_release(struct objstore_http_conn *c)
{
    struct objstore_http *h = c->http;
    struct objstore_http_request *req = c->request;
    req->conn = NULL;
    c->request = NULL;
    if (!net_http_client_can_begin(c->client) || h->idle_count == OBJSTORE_HTTP_IDLE) {
        conn_destroy(c);
        return req;
    }
    h->env->exec->ops->timer_stop(h->env->exec, &c->chunk_timer);
    c->is_reused = true;
    c->idle_since_ms = env_mono_ms(h->env);
    list_push_front(&h->idle, &c->node);
    h->idle_count++;
    return req;
}

/* ---- request ---- */

static void body_send(struct objstore_http_conn *c)
{
    struct objstore_http_request *req = c->request;
    size_t left = req->body.len - req->sent;
    if (left == 0 || !net_http_client_can_write(c->client)) {
        return;
    }
    size_t n = left < OBJSTORE_HTTP_CHUNK_BYTES ? left : OBJSTORE_HTTP_CHUNK_BYTES;
    net_http_client_write(c->client, slice_make(req->body.data + req->sent, n));
    req->sent += n;
    if (req->sent == req->body.len) {
        net_http_client_finish(c->client);
    } else {
        c->http->env->exec->ops->timer_start(c->http->env->exec, &c->chunk_timer, 0);
    }
}

static void on_chunk_timer(struct env_timer *t)
{
    body_send(container_of(t, struct objstore_http_conn, chunk_timer));
}

static void on_writable(void *arg)
{
    struct objstore_http_conn *c = arg;
    if (c->request != NULL) {
        body_send(c);
    }
}

static void request_begin(struct objstore_http_conn *c, struct objstore_http_request *req)
{
    c->request = req;
    c->has_response = false;
    req->conn = c;
    req->sent = 0;
    struct h1_header *headers = mem_alloc_array(req->count + 1, sizeof(*headers));
    size_t count = 0;
    for (; count < req->count; count++) {
        headers[count] = req->headers[count];
    }
    if (c->http->tls == NULL && c->http->proxy->authorization != NULL) {
        headers[count++] = (struct h1_header){SLICE_LIT("Proxy-Authorization"),
                                              slice_cstr(c->http->proxy->authorization)};
    }
    net_http_client_begin(c->client, req->method, req->target, headers, count,
                          (int64_t)req->body.len);
    mem_free(headers);
    if (req->body.len == 0) {
        net_http_client_finish(c->client);
    } else {
        body_send(c);
    }
}

/* ---- response ---- */

static void on_response(void *arg, const struct h1_head *head)
{
    struct objstore_http_conn *c = arg;
    struct objstore_http_request *req = c->request;
    uint64_t len = 0;
    c->has_response = true;
    req->status = head->status;
    req->date_s = http_date_parse(h1_head_get(head, "Date"));
    struct slice region = h1_head_get(head, "x-amz-bucket-region");
    (void)snprintf(req->region, sizeof(req->region), "%.*s", (int)region.len,
                   region.len == 0 ? "" : (const char *)region.data);
    if (gocompat_parse_uint(h1_head_get(head, "Content-Length"), 10, 64, &len) == 0 && len > 0 &&
        len <= req->response_max) {
        req->response = rcbuf_try_create((size_t)len);
    }
}

static void request_fail(struct objstore_http_conn *c, int err)
{
    struct objstore_http_request *req = c->request;
    req->conn = NULL;
    conn_destroy(c);
    req->on_end(req, err);
}

/* Ensures capacity for `more` body bytes. Returns false above response_max or if out of memory. */
static bool response_reserve(struct objstore_http_request *req, size_t more)
{
    size_t len = req->response == NULL ? 0 : req->response->len;
    if (more > req->response_max - len) {
        return false;
    }
    if (req->response != NULL && req->response->cap - len >= more) {
        return true;
    }
    size_t cap = 2 * (len + more) < RESPONSE_MIN_BYTES ? RESPONSE_MIN_BYTES : 2 * (len + more);
    struct rcbuf *larger = rcbuf_try_create(cap);
    if (larger == NULL) {
        return false;
    }
    if (len > 0) {
        memcpy(larger->data, req->response->data, len);
    }
    larger->len = len;
    rcbuf_unref(req->response);
    req->response = larger;
    return true;
}

static void on_body(void *arg, struct slice bytes)
{
    struct objstore_http_conn *c = arg;
    struct objstore_http_request *req = c->request;
    if (req == NULL || bytes.len == 0) {
        return;
    }
    if (!response_reserve(req, bytes.len)) {
        request_fail(c, ERR_TOO_LARGE);
        return;
    }
    memcpy(req->response->data + req->response->len, bytes.data, bytes.len);
    req->response->len += bytes.len;
}

static void on_end(void *arg)
{
    struct objstore_http_request *req = conn_release(arg);
    req->on_end(req, 0);
}

static int conn_open(struct objstore_http *h, struct objstore_http_request *req);

static void on_down(void *arg, int err)
{
    struct objstore_http_conn *c = arg;
    struct objstore_http_request *req = c->request;
    if (req == NULL) {
        idle_remove(c);
        conn_destroy(c);
        return;
    }
    (void)snprintf(req->tls_error, sizeof(req->tls_error), "%s",
                   net_http_client_tls_error(c->client));
    if (c->is_reused && !c->has_response && conn_open(c->http, req) == 0) {
        conn_destroy(c); /* stale: the request now runs on a new connection */
        return;
    }
    request_fail(c, err);
}

static const struct net_http_client_events client_events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_writable = on_writable,
    .on_down = on_down,
};

/* ---- lifecycle ---- */

static int conn_open(struct objstore_http *h, struct objstore_http_request *req)
{
    struct objstore_http_conn *c = mem_zalloc(sizeof(*c));
    struct net_http_client_options o = {.env = h->env,
                                        .addr = h->addr,
                                        .host = h->host,
                                        .tls = h->tls,
                                        .proxy_addr = h->proxy->addr,
                                        .proxy_authorization = h->proxy->authorization,
                                        .events = &client_events,
                                        .arg = c};
    int err = net_http_client_open(&o, &c->client);
    if (err != 0) {
        mem_free(c);
        return err;
    }
    c->http = h;
    c->chunk_timer.fire = on_chunk_timer;
    request_begin(c, req);
    return 0;
}

int objstore_http_send(struct objstore_http *h, struct objstore_http_request *req)
{
    objstore_http_request_deinit(req);
    req->status = 0;
    req->date_s = 0;
    req->tls_error[0] = req->region[0] = '\0';
    while (!list_is_empty(&h->idle)) {
        struct objstore_http_conn *c =
            LIST_ENTRY(list_first(&h->idle), struct objstore_http_conn, node);
        idle_remove(c);
        if (env_mono_ms(h->env) - c->idle_since_ms < OBJSTORE_HTTP_IDLE_MS &&
            net_http_client_can_begin(c->client)) {
            request_begin(c, req);
            return 0;
        }
        conn_destroy(c);
    }
    return conn_open(h, req);
}

void objstore_http_cancel(struct objstore_http_request *req)
{
    struct objstore_http_conn *c = req->conn;
    if (c != NULL) {
        req->conn = NULL;
        conn_destroy(c);
    }
}

void objstore_http_request_deinit(struct objstore_http_request *req)
{
    rcbuf_unref(req->response);
    req->response = NULL;
}

struct objstore_http *objstore_http_create(struct env *env, const char *addr, const char *host,
                                           const struct net_tls_factory *tls,
                                           const struct objstore_proxy *proxy)
{
    struct objstore_http *h = mem_zalloc(sizeof(*h));
    *h = (struct objstore_http){.env = env, .addr = addr, .host = host, .tls = tls, .proxy = proxy};
    list_init(&h->idle);
    return h;
}

void objstore_http_destroy(struct objstore_http *h)
{
    while (!list_is_empty(&h->idle)) {
        struct objstore_http_conn *c =
            LIST_ENTRY(list_first(&h->idle), struct objstore_http_conn, node);
        idle_remove(c);
        conn_destroy(c);
    }
    mem_free(h);
}
