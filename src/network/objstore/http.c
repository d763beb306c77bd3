/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP client for the S3 store and its credential provider.
 */
#include "objstore/http.h"

#include <stdio.h>
#include <time.h>

#include "base/gocompat.h"
#include "net/conn_pool.h"

enum { RESPONSE_MIN_BYTES = 4096 };

struct objstore_http {
    struct env *env;
    const char *addr;
    const char *host;
    const struct net_tls_factory *tls;
    const struct objstore_proxy *proxy;
    struct net_conn_pool *pool;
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
    /* NOLINTNEXTLINE(cert-err34-c): the field widths rule out overflow. */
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

/* ---- request ---- */

static void body_send(void *arg)
{
    struct objstore_http_request *req = arg;
    struct env_exec *exec = req->http->env->exec;
    size_t left = req->body.len - req->sent;
    if (left == 0 || !net_http_client_can_write(req->client)) {
        return;
    }
    size_t n = left < OBJSTORE_HTTP_CHUNK_BYTES ? left : OBJSTORE_HTTP_CHUNK_BYTES;
    net_http_client_write(req->client, slice_make(req->body.data + req->sent, n));
    req->sent += n;
    if (req->sent == req->body.len) {
        net_http_client_finish(req->client);
    } else {
        exec->ops->timer_start(exec, &req->chunk_timer, 0);
    }
}

static void on_chunk_timer(struct env_timer *t)
{
    body_send(container_of(t, struct objstore_http_request, chunk_timer));
}

static void request_begin(struct objstore_http_request *req)
{
    const struct objstore_http *h = req->http;
    req->sent = 0;
    struct h1_header *headers = mem_alloc_array(req->count + 1, sizeof(*headers));
    size_t count = 0;
    for (; count < req->count; count++) {
        headers[count] = req->headers[count];
    }
    if (h->tls == NULL && h->proxy->authorization != NULL) {
        headers[count++] = (struct h1_header){SLICE_LIT("Proxy-Authorization"),
                                              slice_cstr(h->proxy->authorization)};
    }
    net_http_client_begin(req->client, req->method, req->target, headers, count,
                          (int64_t)req->body.len);
    mem_free(headers);
    if (req->body.len == 0) {
        net_http_client_finish(req->client);
    } else {
        body_send(req);
    }
}

/* Stops sending and returns the connection, which the caller then owns. */
static struct net_http_client *request_detach(struct objstore_http_request *req)
{
    struct net_http_client *client = req->client;
    struct env_exec *exec = req->http->env->exec;
    exec->ops->timer_stop(exec, &req->chunk_timer);
    req->client = NULL;
    return client;
}

/* ---- response ---- */

static void on_response(void *arg, const struct h1_head *head)
{
    struct objstore_http_request *req = arg;
    uint64_t len = 0;
    req->has_response = true;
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
    struct objstore_http_request *req = arg;
    if (bytes.len == 0) {
        return;
    }
    if (!response_reserve(req, bytes.len)) {
        objstore_http_cancel(req);
        req->on_end(req, ERR_TOO_LARGE);
        return;
    }
    memcpy(req->response->data + req->response->len, bytes.data, bytes.len);
    req->response->len += bytes.len;
}

static void on_end(void *arg)
{
    struct objstore_http_request *req = arg;
    net_conn_pool_put(req->http->pool, req->http->addr, request_detach(req));
    req->on_end(req, 0);
}

static int request_start(struct objstore_http_request *req, struct net_conn_pool *pool);

static void on_down(void *arg, int err)
{
    struct objstore_http_request *req = arg;
    bool was_stale = req->is_reused && !req->has_response;
    (void)snprintf(req->tls_error, sizeof(req->tls_error), "%s",
                   net_http_client_tls_error(req->client));
    objstore_http_cancel(req);
    if (!was_stale || request_start(req, NULL) != 0) {
        req->on_end(req, err);
    }
}

static const struct net_http_client_events client_events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_writable = body_send,
    .on_down = on_down,
};

/* ---- lifecycle ---- */

/* Sends the request on a connection from `pool`, which may be NULL, or else on a new one. */
static int request_start(struct objstore_http_request *req, struct net_conn_pool *pool)
{
    const struct objstore_http *h = req->http;
    const struct net_http_client_options o = {.env = h->env,
                                              .addr = h->addr,
                                              .host = h->host,
                                              .tls = h->tls,
                                              .proxy_addr = h->proxy->addr,
                                              .proxy_authorization = h->proxy->authorization,
                                              .events = &client_events,
                                              .arg = req};
    req->client = net_conn_pool_take(pool, h->addr, &client_events, req);
    req->is_reused = req->client != NULL;
    int err = req->is_reused ? 0 : net_http_client_open(&o, &req->client);
    if (err == 0) {
        request_begin(req);
    }
    return err;
}

int objstore_http_send(struct objstore_http *h, struct objstore_http_request *req)
{
    ensure(req->client == NULL);
    objstore_http_request_deinit(req);
    req->status = 0;
    req->date_s = 0;
    req->tls_error[0] = req->region[0] = '\0';
    req->http = h;
    req->chunk_timer.fire = on_chunk_timer;
    req->has_response = false;
    return request_start(req, h->pool);
}

void objstore_http_cancel(struct objstore_http_request *req)
{
    if (req->client != NULL) {
        net_http_client_destroy(request_detach(req));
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
    h->pool = net_conn_pool_create(env, OBJSTORE_HTTP_IDLE, OBJSTORE_HTTP_IDLE_MS);
    return h;
}

void objstore_http_destroy(struct objstore_http *h)
{
    net_conn_pool_destroy(h->pool);
    mem_free(h);
}
