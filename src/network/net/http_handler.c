/* SPDX-License-Identifier: Apache-2.0
 *
 * Dispatches HTTP requests to handlers, independently of the HTTP version: routing, buffered bodies
 * and common response headers.
 *
 * A request is freed when it has finished (by a response or a disconnect) and no handler callback
 * is running.
 */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/limits.h"
#include "http/h1_head.h"
#include "net/internal.h"

enum { REQ_HEADERS_MAX = 48 };

static void split_target(struct net_http_req *req, struct slice target)
{
    /* A server must accept the absolute form "http://host/path" (RFC 9112 3.2.2). */
    if (slice_has_prefix(target, SLICE_LIT("http://")) ||
        slice_has_prefix(target, SLICE_LIT("https://"))) {
        const uint8_t *host = memmem(target.data, target.len, "//", 2);
        struct slice rest = slice_skip(target, (size_t)(host + 2 - target.data));
        const uint8_t *slash = rest.len == 0 ? NULL : memchr(rest.data, '/', rest.len);
        target = slash == NULL ? SLICE_LIT("/") : slice_skip(rest, (size_t)(slash - rest.data));
    }
    const uint8_t *mark = target.len == 0 ? NULL : memchr(target.data, '?', target.len);
    req->path = target;
    if (mark != NULL) {
        req->path.len = (size_t)(mark - target.data);
        req->query = slice_skip(target, req->path.len + 1);
    }
}

struct net_http_req *net_http_req_create(struct net_conn *c, const struct net_http_backend *b,
                                         struct slice method, struct slice target,
                                         const struct h1_header *headers, size_t count)
{
    struct net_http_req *req = mem_zalloc(sizeof(*req));
    req->backend = b;
    req->conn = c;
    req->method = method;
    req->target = target;
    req->headers = headers;
    req->header_count = count;
    split_target(req, target);
    return req;
}

void net_http_req_free(struct net_http_req *req)
{
    buf_deinit(&req->body);
    mem_free(req);
}

/* ---- dispatch ---- */

static const struct net_listen_options *options_of(const struct net_http_req *req)
{
    const struct net_conn *c = req->conn;
    return &c->listener->opts;
}

static bool prefix_matches(const char *prefix, struct slice path)
{
    struct slice p = slice_cstr(prefix);
    if (p.len > 0 && p.data[p.len - 1] == '/') {
        return slice_has_prefix(path, p);
    }
    return slice_equal(path, p);
}

static const struct net_http_handler *handler_find(const struct net_listen_options *o,
                                                   struct slice path)
{
    const struct net_http_handler *best = NULL;
    size_t best_len = 0;
    for (size_t i = 0; i < o->handler_count; i++) {
        size_t len = strlen(o->handlers[i].prefix);
        if (prefix_matches(o->handlers[i].prefix, path) && (best == NULL || len > best_len)) {
            best = &o->handlers[i];
            best_len = len;
        }
    }
    return best;
}

static void maybe_free(struct net_http_req *req)
{
    if (req->is_finished && !req->is_in_callback) {
        net_http_req_free(req);
    }
}

static void enter(struct net_http_req *req)
{
    req->is_in_callback = true;
}

static void leave(struct net_http_req *req)
{
    req->is_in_callback = false;
    maybe_free(req);
}

static void respond_text(struct net_http_req *req, int status, const char *text)
{
    static const struct net_http_header headers[] = {
        {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
        {"X-Content-Type-Options", SLICE_LIT("nosniff")},
    };
    net_http_respond(req, status, headers, ARRAY_LEN(headers), slice_cstr(text));
}

void net_http_req_start(struct net_http_req *req)
{
    const struct net_listen_options *o = options_of(req);
    enter(req);
    if (req->target.len > LIMIT_TARGET_BYTES) {
        respond_text(req, 414, "http: request target too long\n");
    } else if (net_http_is_verified(req) && net_http_is_cross_site(req)) {
        respond_text(req, 403,
                     "Request rejected: another origin may not use a client certificate. Omit the "
                     "Origin header, or call the client port of a member whose --cors names the "
                     "origin.\n");
    } else if (o->http_filter != NULL && o->http_filter(o->arg, req)) {
        ensure(req->is_finished);
    } else if ((req->handler = handler_find(o, req->path)) == NULL) {
        respond_text(req, 404, "404 page not found\n");
    } else if (!req->handler->buffers_body) {
        req->handler->on_request(req->handler->arg, req);
    }
    leave(req);
}

void net_http_req_body(struct net_http_req *req, struct slice bytes)
{
    if (req->is_finished || req->handler == NULL) {
        return;
    }
    enter(req);
    if (!req->handler->buffers_body || req->is_upgraded) {
        if (req->handler->on_body != NULL) {
            req->handler->on_body(req->handler->arg, req, bytes);
        }
    } else if (req->body.len + bytes.len > LIMIT_HTTP1_BODY_BYTES) {
        respond_text(req, 413, "http: request body too large\n");
    } else {
        buf_append_slice(&req->body, bytes);
        if (!net_http_charge_memory(req, req->body.len)) {
            respond_text(req, 429, "http: too many bytes of unfinished requests\n");
        }
    }
    leave(req);
}

void net_http_req_end(struct net_http_req *req)
{
    if (req->is_finished || req->handler == NULL) {
        return;
    }
    enter(req);
    if (req->handler->buffers_body) {
        req->handler->on_request(req->handler->arg, req);
    } else if (req->handler->on_end != NULL) {
        req->handler->on_end(req->handler->arg, req);
    }
    leave(req);
}

void net_http_req_disconnected(struct net_http_req *req)
{
    ensure(!req->is_finished);
    req->is_finished = true;
    if (req->handler != NULL && req->handler->on_disconnect != NULL) {
        enter(req);
        req->handler->on_disconnect(req->handler->arg, req);
        req->is_in_callback = false;
    }
    maybe_free(req);
}

void net_http_req_maybe_writable(struct net_http_req *req)
{
    if (!req->is_blocked || req->backend->queued(req) >= net_conn_output_max(req->conn) / 2) {
        return;
    }
    req->is_blocked = false;
    if (req->handler != NULL && req->handler->on_writable != NULL) {
        enter(req);
        req->handler->on_writable(req->handler->arg, req);
        leave(req);
    }
}

/* ---- request properties ---- */

struct slice net_http_method(const struct net_http_req *req)
{
    return req->method;
}

struct slice net_http_path(const struct net_http_req *req)
{
    return req->path;
}

struct slice net_http_query(const struct net_http_req *req)
{
    return req->query;
}

struct slice net_http_header(const struct net_http_req *req, const char *name)
{
    struct h1_head head = {.headers = req->headers, .count = req->header_count};
    return h1_head_get(&head, name);
}

bool net_http_header_has_token(const struct net_http_req *req, const char *name, const char *token)
{
    struct h1_head head = {.headers = req->headers, .count = req->header_count};
    return h1_head_has_token(&head, name, token);
}

bool net_http_header_at(const struct net_http_req *req, size_t i, struct slice *out_name,
                        struct slice *out_value)
{
    if (i >= req->header_count) {
        return false;
    }
    *out_name = req->headers[i].name;
    *out_value = req->headers[i].value;
    return true;
}

struct slice net_http_body(const struct net_http_req *req)
{
    return buf_slice(&req->body);
}

bool net_http_may_log_rejection(const struct net_http_req *req)
{
    return net_server_may_log(req->conn->server, req->conn->peer);
}

const char *net_http_peer(const struct net_http_req *req)
{
    return req->conn->peer;
}

struct client_quota *net_http_quota(const struct net_http_req *req)
{
    return &req->conn->quota;
}

bool net_http_charge_memory(struct net_http_req *req, size_t bytes)
{
    ensure(!req->is_finished);
    req->memory->buffered = bytes;
    return net_request_memory_charge(req->conn, req->memory);
}

const char *net_http_peer_common_name(const struct net_http_req *req)
{
    struct net_tls *tls = req->conn->transport.tls;
    return tls == NULL ? "" : tls->ops->peer_common_name(tls);
}

bool net_http_is_tls(const struct net_http_req *req)
{
    return req->conn->transport.tls != NULL;
}

bool net_http_is_verified(const struct net_http_req *req)
{
    return net_conn_is_verified(req->conn);
}

bool net_http_peer_may_be_client(const struct net_http_req *req)
{
    const struct net_tls *tls = req->conn->transport.tls;
    ensure(net_http_is_verified(req));
    return tls->ops->may_be_client(tls);
}

bool net_http_peer_is_valid_for(const struct net_http_req *req, const char *address)
{
    const struct net_tls *tls = req->conn->transport.tls;
    ensure(net_http_is_verified(req));
    return tls->ops->is_valid_for(tls, address);
}

void net_http_set_user(struct net_http_req *req, void *user)
{
    req->user = user;
}

void *net_http_user(const struct net_http_req *req)
{
    return req->user;
}

/* ---- responses ---- */

/* Formats "Mon, 02 Jan 2006 15:04:05 GMT". Avoids strftime, which depends on the locale. */
static size_t date_write(char out[32], int64_t wall_ns)
{
    static const char days[7][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
    static const char months[12][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                       "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    time_t t = (time_t)(wall_ns / 1000000000);
    struct tm tm;
    if (gmtime_r(&t, &tm) == NULL) {
        return 0;
    }
    int n =
        snprintf(out, 32, "%s, %02d %s %04d %02d:%02d:%02d GMT", days[tm.tm_wday], tm.tm_mday,
                 months[tm.tm_mon], (tm.tm_year + 1900) % 10000, tm.tm_hour, tm.tm_min, tm.tm_sec);
    return (size_t)n;
}

static size_t headers_convert(struct net_http_req *req, const struct net_http_header *headers,
                              size_t count, char date[32], struct h1_header *out)
{
    const struct net_listen_options *o = options_of(req);
    size_t extra_count = 0;
    const struct net_http_header *extra =
        o->http_extra_headers == NULL ? NULL : o->http_extra_headers(o->arg, req, &extra_count);
    ensure(count + extra_count + 1 <= REQ_HEADERS_MAX);
    size_t n = 0;
    for (size_t i = 0; i < extra_count; i++) {
        out[n++] = (struct h1_header){slice_cstr(extra[i].name), extra[i].value};
    }
    for (size_t i = 0; i < count; i++) {
        out[n++] = (struct h1_header){slice_cstr(headers[i].name), headers[i].value};
    }
    struct env_clock *clock = req->conn->server->env->clock;
    size_t date_len = date_write(date, clock->ops->wall_ns(clock));
    if (date_len > 0) {
        out[n++] = (struct h1_header){SLICE_LIT("Date"), slice_make(date, date_len)};
    }
    return n;
}

static void mark_finished(struct net_http_req *req)
{
    req->is_finished = true;
    maybe_free(req);
}

void net_http_req_respond(struct net_http_req *req, int status, const struct h1_header *headers,
                          size_t count, struct slice body)
{
    ensure(!req->is_finished && !req->is_response_started);
    req->is_response_started = true;
    req->backend->respond(req, status, headers, count, body);
    mark_finished(req);
}

void net_http_respond(struct net_http_req *req, int status, const struct net_http_header *headers,
                      size_t count, struct slice body)
{
    if (!net_conn_reserve_response(req->conn, body.len)) {
        respond_text(req, 429, "http: too many bytes of unread responses\n");
        return;
    }
    struct h1_header all[REQ_HEADERS_MAX];
    char date[32];
    size_t n = headers_convert(req, headers, count, date, all);
    net_http_req_respond(req, status, all, n, body);
}

void net_http_begin(struct net_http_req *req, int status, const struct net_http_header *headers,
                    size_t count)
{
    ensure(!req->is_finished && !req->is_response_started);
    struct h1_header all[REQ_HEADERS_MAX];
    char date[32];
    size_t n = headers_convert(req, headers, count, date, all);
    req->is_response_started = true;
    req->backend->begin(req, status, all, n);
}

void net_http_write(struct net_http_req *req, struct slice bytes)
{
    ensure(!req->is_finished && req->is_response_started);
    (void)net_conn_charge_output(req->conn, bytes.len);
    req->backend->write(req, bytes);
}

bool net_http_can_write(struct net_http_req *req)
{
    if (req->backend->queued(req) < net_conn_output_max(req->conn)) {
        return true;
    }
    req->is_blocked = true;
    return false;
}

bool net_http_has_progressed(struct net_http_req *req)
{
    return net_transport_has_progressed(&req->conn->transport);
}

void net_http_finish(struct net_http_req *req)
{
    ensure(!req->is_finished && req->is_response_started);
    req->backend->finish(req);
    mark_finished(req);
}

void net_http_abort(struct net_http_req *req)
{
    ensure(!req->is_finished);
    req->backend->abort(req);
    mark_finished(req);
}

void net_http_truncate(struct net_http_req *req)
{
    ensure(!req->is_finished && req->is_response_started);
    req->backend->truncate(req);
    mark_finished(req);
}

void net_http_body_pause(struct net_http_req *req)
{
    req->backend->body_pause(req, true);
}

void net_http_body_resume(struct net_http_req *req)
{
    req->backend->body_pause(req, false);
}

bool net_http_upgrade(struct net_http_req *req, const struct net_http_header *headers, size_t count)
{
    ensure(!req->is_finished && !req->is_response_started);
    struct h1_header all[REQ_HEADERS_MAX];
    ensure(count <= REQ_HEADERS_MAX);
    for (size_t i = 0; i < count; i++) {
        all[i] = (struct h1_header){slice_cstr(headers[i].name), headers[i].value};
    }
    if (!req->backend->upgrade(req, all, count)) {
        return false;
    }
    req->is_response_started = req->is_upgraded = true;
    return true;
}
