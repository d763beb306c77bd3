/* SPDX-License-Identifier: Apache-2.0
 *
 * The HTTP/1.1 backend for handler requests. A connection has one request at a time, conn->req.
 */
#include "net/internal.h"

/* Clears conn->req. This must precede ending the response, because the session may start the next
 * request immediately. */
static struct h1_server *detach(struct net_http_req *req)
{
    if (req->conn->req == req) {
        req->memory->buffered = 0;
        req->conn->req = NULL;
    }
    return req->conn->h1;
}

static void h1_respond(struct net_http_req *req, int status, const struct h1_header *headers,
                       size_t count, struct slice body)
{
    h1_server_respond(detach(req), status, headers, count, body);
}

static void h1_begin(struct net_http_req *req, int status, const struct h1_header *headers,
                     size_t count)
{
    h1_server_begin(req->conn->h1, status, headers, count);
}

static void h1_write(struct net_http_req *req, struct slice bytes)
{
    h1_server_write(req->conn->h1, bytes);
}

static void h1_finish(struct net_http_req *req)
{
    h1_server_finish(detach(req));
}

static void h1_abort(struct net_http_req *req)
{
    h1_server_abort(detach(req));
}

static void h1_truncate(struct net_http_req *req)
{
    h1_server_truncate(detach(req));
}

static size_t h1_queued(const struct net_http_req *req)
{
    return h1_server_queued(req->conn->h1) + net_transport_queued(&req->conn->transport);
}

static void h1_body_pause(struct net_http_req *req, bool paused)
{
    if (paused) {
        h1_server_body_pause(req->conn->h1);
    } else {
        h1_server_body_resume(req->conn->h1);
    }
}

static bool h1_upgrade(struct net_http_req *req, const struct h1_header *headers, size_t count)
{
    h1_server_upgrade(req->conn->h1, headers, count);
    return true;
}

static const struct net_http_backend h1_backend = {
    .respond = h1_respond,
    .begin = h1_begin,
    .write = h1_write,
    .finish = h1_finish,
    .abort = h1_abort,
    .truncate = h1_truncate,
    .queued = h1_queued,
    .body_pause = h1_body_pause,
    .upgrade = h1_upgrade,
};

static void on_request(void *arg, const struct h1_head *head)
{
    struct net_conn *c = arg;
    ensure(c->req == NULL);
    c->header_deadline_ms = 0;
    c->last_request_ms = env_mono_ms(c->server->env);
    c->req =
        net_http_req_create(c, &h1_backend, head->method, head->target, head->headers, head->count);
    c->req->memory = &c->request_memory;
    net_http_req_start(c->req);
}

static void on_body(void *arg, struct slice bytes)
{
    struct net_conn *c = arg;
    if (c->req != NULL) {
        net_http_req_body(c->req, bytes);
    }
}

static void on_end(void *arg)
{
    struct net_conn *c = arg;
    if (c->req != NULL) {
        net_http_req_end(c->req);
    }
}

static void on_want_write(void *arg)
{
    net_conn_mark_dirty(arg);
}

const struct h1_server_ops net_h1_ops = {
    .on_request = on_request,
    .on_body = on_body,
    .on_end = on_end,
    .on_want_write = on_want_write,
};
