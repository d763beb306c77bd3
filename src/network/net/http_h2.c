/* SPDX-License-Identifier: Apache-2.0
 *
 * The HTTP/2 backend for handler requests, which share a TLS connection with gRPC.
 *
 * A struct h2_req exists from the start of its stream until on_close. Its net_http_req can end
 * earlier.
 */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/limits.h"
#include "base/trim.h"
#include "http/h1_head.h"
#include "http/h2.h"
#include "net/internal.h"

enum { H2_REQ_HEADERS_MAX = 1024 };

struct span {
    size_t name_at, name_len, value_at, value_len;
};

struct h2_req {
    struct net_conn *conn;
    struct h2_stream *stream; /* NULL: closed */
    struct net_http_req *req; /* NULL before the headers end and after the response */
    struct buf text;          /* names and values of the request headers */
    struct span *spans;
    struct h1_header *headers;
    size_t count;
    size_t cap;
    struct buf out;
    size_t out_offset;
    size_t out_counted; /* this stream's part of conn->h2_response_bytes */
    bool is_head;
    bool is_finished; /* the response is complete */
    bool is_paused;
    size_t unconsumed;
    struct net_request_memory memory;
    struct env_timer idle_timer; /* runs while the request is incomplete */
    size_t progress_bytes;       /* received since the timer started */
};

/* Updates the connection's total of queued response bytes. */
static void count_output(struct h2_req *r)
{
    size_t queued = r->out.len - r->out_offset;
    r->conn->h2_response_bytes += queued - r->out_counted;
    r->out_counted = queued;
}

/* ---- request ---- */

static struct env_exec *exec_of(const struct h2_req *r)
{
    return r->conn->server->env->exec;
}

/* Starts the idle timeout, or restarts it after enough progress. */
static void idle_timer_update(struct h2_req *r, size_t bytes)
{
    r->progress_bytes += bytes;
    if (!r->idle_timer.is_active || r->progress_bytes >= LIMIT_REQUEST_PROGRESS_BYTES) {
        r->progress_bytes = 0;
        exec_of(r)->ops->timer_start(exec_of(r), &r->idle_timer, LIMIT_REQUEST_STALL_MS);
    }
}

static void idle_timer_stop(struct h2_req *r)
{
    if (r->idle_timer.is_active) {
        exec_of(r)->ops->timer_stop(exec_of(r), &r->idle_timer);
    }
}

static void on_idle_timeout(struct env_timer *t)
{
    struct h2_req *r = container_of(t, struct h2_req, idle_timer);
    if (r->is_paused) {
        idle_timer_update(r, 0); /* the handler causes the delay */
        return;
    }
    client_quota_log_rejection(&r->conn->quota, CLIENT_QUOTA_PARTIAL_BYTES, CLIENT_QUOTA_STALLED,
                               env_mono_ms(r->conn->server->env));
    h2_stream_reset(r->stream, H2_CANCEL);
    net_conn_mark_dirty(r->conn);
}

static void on_header(void *user, struct h2_stream *st, struct slice name, struct slice value)
{
    (void)st;
    struct h2_req *r = user;
    if (r->headers != NULL || r->count >= H2_REQ_HEADERS_MAX) {
        return; /* ignore trailers and excess headers */
    }
    ARRAY_RESERVE(r->spans, r->count, r->cap, 16);
    r->spans[r->count++] = (struct span){r->text.len, name.len, r->text.len + name.len, value.len};
    buf_append_slice(&r->text, name);
    buf_append_slice(&r->text, value);
}

static struct slice header_at(const struct h2_req *r, size_t i, struct slice *out_value)
{
    const struct span *s = &r->spans[i];
    *out_value = slice_make(r->text.data + s->value_at, s->value_len);
    return slice_make(r->text.data + s->name_at, s->name_len);
}

static const struct net_http_backend h2_backend;

static void on_headers_end(void *user, struct h2_stream *st, bool is_end)
{
    (void)is_end;
    struct h2_req *r = user;
    if (r->headers != NULL) {
        return;
    }
    r->headers = mem_alloc_array(r->count + 1, sizeof(*r->headers));
    struct slice method = SLICE_LIT("GET");
    struct slice target = SLICE_LIT("/");
    size_t n = 0;
    for (size_t i = 0; i < r->count; i++) {
        struct slice value;
        struct slice name = header_at(r, i, &value);
        if (slice_equal(name, SLICE_LIT(":method"))) {
            method = value;
        } else if (slice_equal(name, SLICE_LIT(":path"))) {
            target = value;
        } else if (slice_equal(name, SLICE_LIT(":authority"))) {
            r->headers[n++] = (struct h1_header){SLICE_LIT("host"), value};
        } else if (name.len > 0 && name.data[0] != ':') {
            r->headers[n++] = (struct h1_header){name, value};
        }
    }
    r->is_head = slice_equal(method, SLICE_LIT("HEAD"));
    r->req = net_http_req_create(r->conn, &h2_backend, method, target, r->headers, n);
    r->req->stream = r;
    r->req->memory = &r->memory;
    r->memory.headers = r->text.cap + r->cap * (sizeof(*r->spans) + sizeof(*r->headers));
    /* A tiny request can produce a 100 KB response, so reject new requests while much output is
     * queued. */
    if (!net_request_memory_charge(r->conn, &r->memory) ||
        r->conn->h2_response_bytes >= LIMIT_CONN_OUT_BYTES) {
        h2_stream_reset(st, H2_REFUSED_STREAM);
        return;
    }
    net_http_req_start(r->req);
}

static void consume(struct h2_req *r)
{
    if (r->stream != NULL) {
        h2_stream_consume(r->stream, r->unconsumed);
        r->unconsumed = 0;
    }
}

static void on_data(void *user, struct h2_stream *st, struct slice bytes)
{
    struct h2_req *r = user;
    if (r->req != NULL && bytes.len > 0 &&
        !net_request_memory_add(r->conn, &r->memory, bytes.len)) {
        h2_stream_reset(st, H2_REFUSED_STREAM);
        return;
    }
    r->unconsumed += bytes.len;
    idle_timer_update(r, bytes.len);
    if (r->req != NULL) {
        net_http_req_body(r->req, bytes);
    }
    if (!r->is_paused) {
        consume(r);
    }
    grpc_conn_account_time(r->conn->h2, "HTTP requests");
}

static void on_end(void *user, struct h2_stream *st)
{
    (void)st;
    struct h2_req *r = user;
    idle_timer_stop(r);
    (void)net_request_memory_add(r->conn, &r->memory, 0);
    if (r->req != NULL) {
        net_http_req_end(r->req);
    }
    grpc_conn_account_time(r->conn->h2, "HTTP requests");
}

static enum h2_pull on_pull(void *user, struct h2_stream *st, struct h2_sink *sink)
{
    (void)st;
    struct h2_req *r = user;
    size_t available = r->out.len - r->out_offset;
    size_t n = available < sink->max ? available : sink->max;
    h2_sink_append(sink, slice_make(r->out.data + r->out_offset, n));
    r->out_offset += n;
    buf_trim_consumed(&r->out, &r->out_offset);
    count_output(r);
    if (n < available) {
        return H2_PULL_MORE;
    }
    if (r->is_finished) {
        return H2_PULL_END;
    }
    if (r->req != NULL && r->req->is_blocked) {
        net_http_req_maybe_writable(r->req);
    }
    if (r->out.len > 0) {
        return H2_PULL_MORE;
    }
    return r->is_finished ? H2_PULL_END : H2_PULL_AGAIN;
}

static void on_close(void *user, struct h2_stream *st, uint32_t code)
{
    (void)st;
    (void)code;
    struct h2_req *r = user;
    r->stream = NULL;
    idle_timer_stop(r);
    if (r->req != NULL) {
        struct net_http_req *req = r->req;
        r->req = NULL;
        net_http_req_disconnected(req);
    }
    r->memory.headers = r->memory.buffered = 0;
    (void)net_request_memory_add(r->conn, &r->memory, 0);
    buf_deinit(&r->text);
    buf_deinit(&r->out);
    r->out_offset = 0;
    count_output(r);
    mem_free(r->spans);
    mem_free(r->headers);
    mem_free(r);
}

static const struct h2_stream_ops stream_ops = {
    .on_header = on_header,
    .on_headers_end = on_headers_end,
    .on_data = on_data,
    .on_end = on_end,
    .on_pull = on_pull,
    .on_close = on_close,
};

void net_h2_request_begin(struct net_conn *c, struct h2_stream *st)
{
    struct h2_req *r = mem_zalloc(sizeof(*r));
    r->conn = c;
    r->stream = st;
    r->idle_timer.fire = on_idle_timeout;
    idle_timer_update(r, 0);
    h2_stream_set_ops(st, &stream_ops, r);
}

/* ---- response ---- */

enum { H2_RESPONSE_HEADERS_MAX = 56 };

/* Submits the response headers in lower case, without those that HTTP/2 forbids. */
static void submit(struct h2_req *r, int status, const struct h1_header *headers, size_t count,
                   bool has_body)
{
    struct h2_header h[H2_RESPONSE_HEADERS_MAX];
    char status_text[16];
    struct buf names = BUF_INIT;
    size_t total = 0;
    ensure(count < H2_RESPONSE_HEADERS_MAX);
    for (size_t i = 0; i < count; i++) {
        total += headers[i].name.len;
    }
    buf_reserve(&names, total + 1);
    int len = snprintf(status_text, sizeof(status_text), "%d", status);
    h[0] = (struct h2_header){SLICE_LIT(":status"), slice_make(status_text, (size_t)len), false};
    size_t n = 1;
    for (size_t i = 0; i < count; i++) {
        if (h1_name_equal(headers[i].name, "Connection") ||
            h1_name_equal(headers[i].name, "Transfer-Encoding")) {
            continue;
        }
        size_t at = names.len;
        for (size_t k = 0; k < headers[i].name.len; k++) {
            buf_append_byte(&names, (uint8_t)tolower(headers[i].name.data[k]));
        }
        h[n++] = (struct h2_header){slice_make(names.data + at, headers[i].name.len),
                                    headers[i].value, false};
    }
    if (h2_stream_respond(r->stream, h, n, has_body) != 0) {
        h2_stream_reset(r->stream, H2_INTERNAL_ERROR);
    }
    buf_deinit(&names);
    net_conn_mark_dirty(r->conn);
}

static struct h2_req *detach(struct net_http_req *req)
{
    struct h2_req *r = req->stream;
    r->req = NULL;
    r->memory.buffered = 0;
    (void)net_request_memory_charge(r->conn, &r->memory);
    return r;
}

static void backend_op_begin(struct net_http_req *req, int status, const struct h1_header *headers,
                             size_t count)
{
    submit(req->stream, status, headers, count, true);
}

static void backend_op_write(struct net_http_req *req, struct slice bytes)
{
    struct h2_req *r = req->stream;
    if (!r->is_head) {
        buf_append_slice(&r->out, bytes);
        count_output(r);
        h2_stream_resume(r->stream);
        net_conn_mark_dirty(r->conn);
    }
}

static void backend_op_finish(struct net_http_req *req)
{
    struct h2_req *r = detach(req);
    r->is_finished = true;
    h2_stream_resume(r->stream);
    net_conn_mark_dirty(r->conn);
}

static void backend_op_respond(struct net_http_req *req, int status,
                               const struct h1_header *headers, size_t count, struct slice body)
{
    struct h2_req *r = detach(req);
    struct h1_header all[H2_RESPONSE_HEADERS_MAX];
    char length[24];
    ensure(count + 1 < H2_RESPONSE_HEADERS_MAX);
    memcpy(all, headers, count * sizeof(*all));
    int len = snprintf(length, sizeof(length), "%zu", body.len);
    all[count++] = (struct h1_header){SLICE_LIT("content-length"), slice_make(length, (size_t)len)};
    r->is_finished = true;
    bool has_body = !r->is_head && body.len > 0;
    if (has_body) {
        buf_append_slice(&r->out, body);
        count_output(r);
    }
    submit(r, status, all, count, has_body);
}

static void backend_op_abort(struct net_http_req *req)
{
    struct h2_req *r = detach(req);
    h2_stream_reset(r->stream, H2_INTERNAL_ERROR);
    net_conn_mark_dirty(r->conn);
}

static size_t backend_op_queued(const struct net_http_req *req)
{
    const struct h2_req *r = req->stream;
    /* Once the connection has a backlog, each of its streams may queue only one piece. */
    size_t queued = r->out.len - r->out_offset;
    return queued > 0 ? r->conn->h2_response_bytes : 0;
}

static void backend_op_body_pause(struct net_http_req *req, bool paused)
{
    struct h2_req *r = req->stream;
    r->is_paused = paused;
    if (!paused) {
        consume(r);
        net_conn_mark_dirty(r->conn);
    }
}

static bool backend_op_upgrade(struct net_http_req *req, const struct h1_header *headers,
                               size_t count)
{
    (void)req;
    (void)headers;
    (void)count;
    return false;
}

static const struct net_http_backend h2_backend = {
    .respond = backend_op_respond,
    .begin = backend_op_begin,
    .write = backend_op_write,
    .finish = backend_op_finish,
    .abort = backend_op_abort,
    .truncate = backend_op_abort,
    .queued = backend_op_queued,
    .body_pause = backend_op_body_pause,
    .upgrade = backend_op_upgrade,
};
