/* SPDX-License-Identifier: Apache-2.0 */
#include "objstore/http.h"

#include <stdio.h>
#include <time.h>

#include "base/gotext.h"

enum { ANSWER_MIN_BYTES = 4096 };

struct object_http {
    struct env *env;
    const char *addr;
    const char *host;
    const struct net_tls_factory *tls;
    const struct object_proxy *proxy;
    struct list idle; /* the last used first */
    size_t idle_count;
};

struct object_http_conn {
    struct list_node node; /* of idle */
    struct object_http *http;
    struct net_http_client *client;
    struct object_ask *ask; /* NULL: idle */
    struct env_timer more;  /* the next piece of the body, in the next turn */
    uint64_t idle_ms;       /* since when */
    bool is_old;            /* it has answered before */
    bool is_heard;          /* this ask has had a head */
};

/* ---- the date ---- */

int64_t http_date_read(struct slice text)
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

static void conn_unlist(struct object_http_conn *c)
{
    list_remove(&c->node);
    c->http->idle_count--;
}

static void conn_destroy(struct object_http_conn *c)
{
    c->http->env->exec->ops->timer_stop(c->http->env->exec, &c->more);
    net_http_client_destroy(c->client);
    mem_free(c);
}

/* The ask is over for the connection, which is kept if it can be. */
static struct object_ask *conn_release(struct object_http_conn *c)
{
    struct object_http *h = c->http;
    struct object_ask *a = c->ask;
    a->conn = NULL;
    c->ask = NULL;
    if (!net_http_client_can_begin(c->client) || h->idle_count == OBJECT_HTTP_IDLE) {
        conn_destroy(c);
        return a;
    }
    h->env->exec->ops->timer_stop(h->env->exec, &c->more);
    c->is_old = true;
    c->idle_ms = env_mono_ms(h->env);
    list_push_front(&h->idle, &c->node);
    h->idle_count++;
    return a;
}

/* ---- the request ---- */

static void body_send(struct object_http_conn *c)
{
    struct object_ask *a = c->ask;
    size_t left = a->body.len - a->sent;
    if (left == 0 || !net_http_client_can_write(c->client)) {
        return;
    }
    size_t n = left < OBJECT_PIECE_BYTES ? left : OBJECT_PIECE_BYTES;
    net_http_client_write(c->client, slice_make(a->body.data + a->sent, n));
    a->sent += n;
    if (a->sent == a->body.len) {
        net_http_client_finish(c->client);
    } else {
        c->http->env->exec->ops->timer_start(c->http->env->exec, &c->more, 0);
    }
}

static void on_more(struct env_timer *t)
{
    body_send(container_of(t, struct object_http_conn, more));
}

static void on_writable(void *arg)
{
    struct object_http_conn *c = arg;
    if (c->ask != NULL) {
        body_send(c);
    }
}

static void ask_begin(struct object_http_conn *c, struct object_ask *a)
{
    c->ask = a;
    c->is_heard = false;
    a->conn = c;
    a->sent = 0;
    struct h1_header *headers = mem_alloc_array(a->count + 1, sizeof(*headers));
    size_t count = 0;
    for (; count < a->count; count++) {
        headers[count] = a->headers[count];
    }
    if (c->http->tls == NULL && c->http->proxy->authorization != NULL) {
        headers[count++] = (struct h1_header){SLICE_LIT("Proxy-Authorization"),
                                              slice_cstr(c->http->proxy->authorization)};
    }
    net_http_client_begin(c->client, a->method, a->target, headers, count, (int64_t)a->body.len);
    mem_free(headers);
    if (a->body.len == 0) {
        net_http_client_finish(c->client);
    } else {
        body_send(c);
    }
}

/* ---- the answer ---- */

static void on_response(void *arg, const struct h1_head *head)
{
    struct object_http_conn *c = arg;
    struct object_ask *a = c->ask;
    uint64_t len = 0;
    c->is_heard = true;
    a->status = head->status;
    a->date_s = http_date_read(h1_head_get(head, "Date"));
    struct slice region = h1_head_get(head, "x-amz-bucket-region");
    (void)snprintf(a->region, sizeof(a->region), "%.*s", (int)region.len,
                   region.len == 0 ? "" : (const char *)region.data);
    if (gotext_parse_uint(h1_head_get(head, "Content-Length"), 10, 64, &len) == 0 && len > 0 &&
        len <= a->answer_max) {
        a->answer = rcbuf_try_create((size_t)len);
    }
}

static void ask_fail(struct object_http_conn *c, int err)
{
    struct object_ask *a = c->ask;
    a->conn = NULL;
    conn_destroy(c);
    a->on_end(a, err);
}

/* Room for more bytes behind those that are there. */
static bool answer_reserve(struct object_ask *a, size_t more)
{
    size_t len = a->answer == NULL ? 0 : a->answer->len;
    if (more > a->answer_max - len) {
        return false;
    }
    if (a->answer != NULL && a->answer->cap - len >= more) {
        return true;
    }
    size_t cap = 2 * (len + more) < ANSWER_MIN_BYTES ? ANSWER_MIN_BYTES : 2 * (len + more);
    struct rcbuf *larger = rcbuf_try_create(cap);
    if (larger == NULL) {
        return false;
    }
    if (len > 0) {
        memcpy(larger->data, a->answer->data, len);
    }
    larger->len = len;
    rcbuf_unref(a->answer);
    a->answer = larger;
    return true;
}

static void on_body(void *arg, struct slice bytes)
{
    struct object_http_conn *c = arg;
    struct object_ask *a = c->ask;
    if (a == NULL || bytes.len == 0) {
        return;
    }
    if (!answer_reserve(a, bytes.len)) {
        ask_fail(c, ERR_TOO_LARGE);
        return;
    }
    memcpy(a->answer->data + a->answer->len, bytes.data, bytes.len);
    a->answer->len += bytes.len;
}

static void on_end(void *arg)
{
    struct object_ask *a = conn_release(arg);
    a->on_end(a, 0);
}

static int conn_open(struct object_http *h, struct object_ask *a);

static void on_down(void *arg, int err)
{
    struct object_http_conn *c = arg;
    struct object_ask *a = c->ask;
    if (a == NULL) {
        conn_unlist(c);
        conn_destroy(c);
        return;
    }
    (void)snprintf(a->why, sizeof(a->why), "%s", net_http_client_tls_error(c->client));
    if (c->is_old && !c->is_heard && conn_open(c->http, a) == 0) {
        conn_destroy(c); /* closed while it was idle: the ask goes on elsewhere */
        return;
    }
    ask_fail(c, err);
}

static const struct net_http_client_events client_events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_writable = on_writable,
    .on_down = on_down,
};

/* ---- life ---- */

static int conn_open(struct object_http *h, struct object_ask *a)
{
    struct object_http_conn *c = mem_zalloc(sizeof(*c));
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
    c->more.fire = on_more;
    ask_begin(c, a);
    return 0;
}

int object_http_ask(struct object_http *h, struct object_ask *a)
{
    object_ask_deinit(a);
    a->status = 0;
    a->date_s = 0;
    a->why[0] = a->region[0] = '\0';
    while (!list_is_empty(&h->idle)) {
        struct object_http_conn *c =
            LIST_ENTRY(list_first(&h->idle), struct object_http_conn, node);
        conn_unlist(c);
        if (env_mono_ms(h->env) - c->idle_ms < OBJECT_HTTP_IDLE_MS &&
            net_http_client_can_begin(c->client)) {
            ask_begin(c, a);
            return 0;
        }
        conn_destroy(c);
    }
    return conn_open(h, a);
}

void object_http_cancel(struct object_ask *a)
{
    struct object_http_conn *c = a->conn;
    if (c != NULL) {
        a->conn = NULL;
        conn_destroy(c);
    }
}

void object_ask_deinit(struct object_ask *a)
{
    rcbuf_unref(a->answer);
    a->answer = NULL;
}

struct object_http *object_http_create(struct env *env, const char *addr, const char *host,
                                       const struct net_tls_factory *tls,
                                       const struct object_proxy *proxy)
{
    struct object_http *h = mem_zalloc(sizeof(*h));
    *h = (struct object_http){.env = env, .addr = addr, .host = host, .tls = tls, .proxy = proxy};
    list_init(&h->idle);
    return h;
}

void object_http_destroy(struct object_http *h)
{
    while (!list_is_empty(&h->idle)) {
        struct object_http_conn *c =
            LIST_ENTRY(list_first(&h->idle), struct object_http_conn, node);
        conn_unlist(c);
        conn_destroy(c);
    }
    mem_free(h);
}
