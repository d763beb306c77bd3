/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http_exchange.h"

#include <stdio.h>
#include <time.h>

#include "base/gocompat.h"

enum {
    RESPONSE_MIN_BYTES = 4096,
    CHUNK_BYTES = 128 << 10, /* of the request body, written per loop iteration */
};

/* Converts "Sun, 20 Dec 2026 04:51:49 GMT" to Unix seconds. Returns 0 for any other format. */
static int64_t date_parse(struct slice text)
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

static struct net_conn_pool *pool_of(const struct net_exchange *x)
{
    return x->is_idempotent || strcmp(x->method, "POST") != 0 ? x->pool : NULL;
}

static const char *pool_key(const struct net_exchange *x)
{
    return x->url != NULL ? x->url : x->server.addr;
}

static void body_send(void *arg)
{
    struct net_exchange *x = arg;
    struct env_exec *exec = x->server.env->exec;
    size_t left = x->body.len - x->sent;
    if (left == 0 || !net_http_client_can_write(x->client)) {
        return;
    }
    size_t n = left < CHUNK_BYTES ? left : CHUNK_BYTES;
    net_http_client_write(x->client, slice_make(x->body.data + x->sent, n));
    x->sent += n;
    if (x->sent == x->body.len) {
        net_http_client_finish(x->client);
    } else {
        exec->ops->timer_start(exec, &x->chunk_timer, 0);
    }
}

static void on_chunk_timer(struct env_timer *t)
{
    body_send(container_of(t, struct net_exchange, chunk_timer));
}

static void request_begin(struct net_exchange *x)
{
    x->sent = 0;
    struct h1_header *headers = mem_alloc_array(x->count + 1, sizeof(*headers));
    size_t count = 0;
    for (; count < x->count; count++) {
        headers[count] = x->headers[count];
    }
    if (x->server.tls == NULL && x->server.proxy_authorization != NULL) {
        headers[count++] = (struct h1_header){SLICE_LIT("Proxy-Authorization"),
                                              slice_cstr(x->server.proxy_authorization)};
    }
    net_http_client_begin(x->client, x->method, x->target, headers, count, (int64_t)x->body.len);
    mem_free(headers);
    if (x->body.len == 0) {
        net_http_client_finish(x->client);
    } else {
        body_send(x);
    }
}

/* Stops sending and returns the connection, which the caller then owns. */
static struct net_http_client *request_detach(struct net_exchange *x)
{
    struct net_http_client *client = x->client;
    struct env_exec *exec = x->server.env->exec;
    exec->ops->timer_stop(exec, &x->chunk_timer);
    x->client = NULL;
    return client;
}

/* ---- response ---- */

static void on_response(void *arg, const struct h1_head *head)
{
    struct net_exchange *x = arg;
    uint64_t len = 0;
    x->status = head->status;
    x->date_s = date_parse(h1_head_get(head, "Date"));
    struct slice value = x->header_name == NULL ? SLICE_NULL : h1_head_get(head, x->header_name);
    (void)snprintf(x->header, sizeof(x->header), "%.*s", (int)value.len,
                   value.len == 0 ? "" : (const char *)value.data);
    if (gocompat_parse_uint(h1_head_get(head, "Content-Length"), 10, 64, &len) == 0 && len > 0 &&
        len <= x->response_max) {
        x->response = rcbuf_try_create((size_t)len);
    }
}

/* Ensures capacity for `more` body bytes. Returns false above response_max or if out of memory. */
static bool response_reserve(struct net_exchange *x, size_t more)
{
    size_t len = x->response == NULL ? 0 : x->response->len;
    if (more > x->response_max - len) {
        return false;
    }
    if (x->response != NULL && x->response->cap - len >= more) {
        return true;
    }
    size_t cap = 2 * (len + more) < RESPONSE_MIN_BYTES ? RESPONSE_MIN_BYTES : 2 * (len + more);
    struct rcbuf *larger = rcbuf_try_create(cap);
    if (larger == NULL) {
        return false;
    }
    if (len > 0) {
        memcpy(larger->data, x->response->data, len);
    }
    larger->len = len;
    rcbuf_unref(x->response);
    x->response = larger;
    return true;
}

static void on_body(void *arg, struct slice bytes)
{
    struct net_exchange *x = arg;
    if (bytes.len == 0) {
        return;
    }
    if (!response_reserve(x, bytes.len)) {
        net_exchange_cancel(x);
        x->on_end(x, ERR_TOO_LARGE);
        return;
    }
    memcpy(x->response->data + x->response->len, bytes.data, bytes.len);
    x->response->len += bytes.len;
}

static void on_end(void *arg)
{
    struct net_exchange *x = arg;
    net_conn_pool_put(pool_of(x), pool_key(x), request_detach(x));
    x->on_end(x, 0);
}

static int request_start(struct net_exchange *x, struct net_conn_pool *pool);

static void on_down(void *arg, int err)
{
    struct net_exchange *x = arg;
    bool was_stale = x->is_reused && x->status == 0;
    (void)snprintf(x->tls_error, sizeof(x->tls_error), "%s", net_http_client_tls_error(x->client));
    net_exchange_cancel(x);
    if (!was_stale || request_start(x, NULL) != 0) {
        x->on_end(x, err);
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
static int request_start(struct net_exchange *x, struct net_conn_pool *pool)
{
    struct net_http_client_options o = x->server;
    o.events = &client_events;
    o.arg = x;
    x->client = net_conn_pool_take(pool, pool_key(x), o.events, x);
    x->is_reused = x->client != NULL;
    int err = 0;
    if (!x->is_reused) {
        err = x->url == NULL ? net_http_client_open(&o, &x->client)
                             : net_http_client_dial(o.env, o.tls, x->url, o.connect_timeout_ms,
                                                    o.events, x, &x->client);
    }
    if (err == 0) {
        request_begin(x);
    }
    return err;
}

int net_exchange_send(struct net_exchange *x)
{
    ensure(x->client == NULL);
    net_exchange_deinit(x);
    x->status = 0;
    x->date_s = 0;
    x->tls_error[0] = x->header[0] = '\0';
    x->chunk_timer.fire = on_chunk_timer;
    return request_start(x, pool_of(x));
}

void net_exchange_cancel(struct net_exchange *x)
{
    if (x->client != NULL) {
        net_http_client_destroy(request_detach(x));
    }
}

void net_exchange_deinit(struct net_exchange *x)
{
    net_exchange_cancel(x);
    rcbuf_unref(x->response);
    x->response = NULL;
}
