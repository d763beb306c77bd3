/* SPDX-License-Identifier: Apache-2.0
 *
 * Protocol tests of the gRPC server. A raw HTTP/2 client sends what a conforming gRPC client never
 * would.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "bed.h"
#include "grpc/frame.h"
#include "grpc/gzip.h"

/* ---- raw HTTP/2 client ---- */

struct raw_client {
    struct fake_env *f;
    struct svc svc;
    struct grpc_server *server;
    struct grpc_conn *conn;
    struct pool *pool;
    struct h2_session *h2;
    struct h2_stream *st;
    struct buf log, out;
    size_t out_at;
    bool ends; /* end the request body after `out` */
    uint32_t code;
    bool is_closed;
};

static void x_header(void *user, struct h2_stream *st, struct slice n, struct slice v)
{
    (void)st;
    struct raw_client *x = user;
    buf_append_slice(&x->log, n);
    buf_append_byte(&x->log, '=');
    buf_append_slice(&x->log, v);
    buf_append_byte(&x->log, '\n');
}

static void x_headers_end(void *user, struct h2_stream *st, bool is_end)
{
    (void)st;
    struct raw_client *x = user;
    buf_append_cstr(&x->log, is_end ? "END\n" : "-\n");
}

static void x_data(void *user, struct h2_stream *st, struct slice b)
{
    struct raw_client *x = user;
    buf_append_slice(&x->log, b);
    h2_stream_consume(st, b.len);
}

static void x_end(void *user, struct h2_stream *st)
{
    (void)user;
    (void)st;
}

static enum h2_pull x_pull(void *user, struct h2_stream *st, struct h2_sink *sink)
{
    (void)st;
    struct raw_client *x = user;
    size_t n = x->out.len - x->out_at < sink->max ? x->out.len - x->out_at : sink->max;
    h2_sink_append(sink, slice_make(x->out.data + x->out_at, n));
    x->out_at += n;
    return x->out_at < x->out.len ? H2_PULL_MORE : x->ends ? H2_PULL_END : H2_PULL_AGAIN;
}

static void x_close(void *user, struct h2_stream *st, uint32_t code)
{
    (void)st;
    struct raw_client *x = user;
    x->is_closed = true;
    x->code = code;
    x->st = NULL;
}

static const struct h2_stream_ops x_ops = {x_header, x_headers_end, x_data, x_end, x_pull, x_close};

static void x_begin(void *arg, struct h2_stream *st)
{
    (void)arg;
    (void)st;
}

static void x_goaway(void *arg, int32_t last, uint32_t code, struct slice debug)
{
    (void)last;
    struct raw_client *x = arg;
    buf_printf(&x->log, "GOAWAY %u %.*s\n", code, (int)debug.len, (const char *)debug.data);
}

static const struct h2_session_ops x_session = {x_begin, NULL, x_goaway, NULL};

static void raw_make(struct raw_client *x)
{
    memset(x, 0, sizeof(*x));
    x->f = fake_env_create();
    struct grpc_server_options opts = {0};
    x->server = grpc_server_create(&x->f->env, &opts);
    grpc_server_add(x->server, bed_methods, BED_METHODS, &x->svc);
    struct grpc_conn_options co = {.peer = "p"};
    assert_int_equal(grpc_conn_create(x->server, &co, &bed_conn_ops, x, &x->conn), 0);
    x->pool = pool_create();
    struct h2_options o = {0};
    assert_int_equal(h2_session_create(&o, x->pool, &x_session, x, &x->h2), 0);
}

static void raw_free(struct raw_client *x)
{
    h2_session_destroy(x->h2);
    grpc_conn_destroy(x->conn);
    grpc_server_destroy(x->server);
    pool_destroy(x->pool);
    buf_deinit(&x->log);
    buf_deinit(&x->out);
    buf_deinit(&x->svc.log);
    fake_env_destroy(x->f);
}

static void raw_settle(struct raw_client *x)
{
    size_t moved = 1;
    while (moved > 0) {
        struct http_out o;
        http_out_init(&o);
        moved = 0;
        assert_int_equal(h2_session_send(x->h2, &o, 1 << 20), 0);
        for (size_t i = 0; i < o.count; i++) {
            moved += o.parts[i].len;
            assert_int_equal(grpc_conn_recv(x->conn, o.parts[i]), 0);
        }
        http_out_reset(&o);
        assert_int_equal(grpc_conn_send(x->conn, &o, 1 << 20), 0);
        for (size_t i = 0; i < o.count; i++) {
            moved += o.parts[i].len;
            assert_int_equal(h2_session_recv(x->h2, o.parts[i], 1), 0);
        }
        http_out_deinit(&o);
    }
}

static void raw_request(struct raw_client *x, const char *method, const char *path,
                        const char *type, const char *name, const char *value, bool has_body)
{
    struct h2_header h[6] = {
        {SLICE_LIT(":method"), slice_cstr(method), false},
        H2_HEADER_LIT(":scheme", "http"),
        {SLICE_LIT(":path"), slice_cstr(path), false},
        H2_HEADER_LIT(":authority", "h"),
    };
    size_t n = 4;
    if (type != NULL) {
        h[n++] = (struct h2_header){SLICE_LIT("content-type"), slice_cstr(type), false};
    }
    if (name != NULL) {
        h[n++] = (struct h2_header){slice_cstr(name), slice_cstr(value), false};
    }
    assert_int_equal(h2_session_request(x->h2, h, n, has_body, &x_ops, x, &x->st), 0);
}

static void invalid_headers_are_rejected(void **state)
{
    (void)state;
    static const struct {
        const char *method, *path, *type, *name, *value;
        const char *want;
    } rows[] = {
        {"POST", "/t.S/Echo", "application/json", NULL, NULL,
         ":status=415\ncontent-type=application/grpc\ngrpc-status=3\n"
         "grpc-message=invalid gRPC request content-type \"application/json\"\nEND\n"},
        {"POST", "/t.S/Echo", NULL, NULL, NULL,
         ":status=415\ncontent-type=application/grpc\ngrpc-status=3\n"
         "grpc-message=invalid gRPC request content-type \"\"\nEND\n"},
        {"POST", "/t.S/Echo", "application/grpcx", NULL, NULL,
         ":status=415\ncontent-type=application/grpc\ngrpc-status=3\n"
         "grpc-message=invalid gRPC request content-type \"application/grpcx\"\nEND\n"},
        {"GET", "/t.S/Echo", "application/grpc", NULL, NULL,
         ":status=405\ncontent-type=application/grpc\ngrpc-status=13\n"
         "grpc-message=Received a HEADERS frame with :method \"GET\" which should be POST\nEND\n"},
        {"POST", "/t.S/Echo", "application/grpc+proto", "grpc-timeout", "1x",
         ":status=400\ncontent-type=application/grpc+proto\ngrpc-status=13\n"
         "grpc-message=malformed grpc-timeout: transport: timeout unit is not recognized: "
         "\"1x\"\nEND\n"},
        {"POST", "/t.S/Echo", "application/grpc", "x-bin", "!",
         ":status=400\ncontent-type=application/grpc\ngrpc-status=13\n"
         "grpc-message=malformed binary metadata \"!\" in header \"x-bin\": illegal base64 "
         "data at input byte 0\nEND\n"},
        {"POST", "/t.S/Echo", "application/grpc", "grpc-encoding", "snappy",
         ":status=200\ncontent-type=application/grpc\ngrpc-status=12\n"
         "grpc-message=grpc: Decompressor is not installed for grpc-encoding \"snappy\"\nEND\n"},
        /* A subtype in a second content-type must not be written into the shorter first one. */
        {"POST", "/t.S/Echo", "application/grp", "content-type", "application/grpc+proto",
         ":status=200\ncontent-type=application/grpc\ngrpc-status=2\ngrpc-message=EOF\nEND\n"},
        {"POST", "/t.S/Echo", "application/grpc", NULL, NULL, /* no message at all */
         ":status=200\ncontent-type=application/grpc\ngrpc-status=2\ngrpc-message=EOF\nEND\n"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct raw_client x;
        raw_make(&x);
        for (int again = 0; again < 4; again++) {
            buf_clear(&x.log);
            x.is_closed = false;
            raw_request(&x, rows[i].method, rows[i].path, rows[i].type, rows[i].name, rows[i].value,
                        false);
            raw_settle(&x);
            assert_string_equal(buf_cstr(&x.log), rows[i].want);
            assert_true(x.is_closed);
        }
        raw_free(&x);
    }
}

/* etcd's Go client repeats a write that fails with DEADLINE_EXCEEDED before its own deadline, so
 * the write can commit twice. The request may arrive at the end of a millisecond, and the client's
 * clock may be 0.1 % slower. Found by etcd's robustness suite. */
static void deadline_is_never_reported_early(void **state)
{
    (void)state;
    struct raw_client x;
    raw_make(&x);
    x.ends = true;
    buf_append(&x.out, "\0\0\0\0\1a", 6);
    raw_request(&x, "POST", "/t.S/Hold", "application/grpc", "grpc-timeout", "7S", true);
    raw_settle(&x);
    fake_env_advance(x.f, 7000 + 1 + 7);
    raw_settle(&x);
    assert_null(strstr(buf_cstr(&x.log), "grpc-status"));
    fake_env_advance(x.f, GRPC_DEADLINE_MARGIN_MS);
    raw_settle(&x);
    assert_non_null(strstr(buf_cstr(&x.log), "grpc-status=4\n"));
    raw_free(&x);
}

/* The server reuses the parsed headers of the previous call if they are identical. The deadline
 * must still be computed per call. */
static void cached_headers_yield_fresh_deadlines(void **state)
{
    (void)state;
    struct raw_client x;
    raw_make(&x);
    x.ends = true;
    buf_append(&x.out, "\0\0\0\0\1a", 6);
    for (int i = 0; i < 8; i++) {
        const char *timeout = i == 5 ? "200m" : "100m";
        uint64_t ms = (i == 5 ? 200 : 100) + GRPC_DEADLINE_MARGIN_MS;
        x.out_at = 0;
        buf_clear(&x.log);
        raw_request(&x, "POST", "/t.S/Hold", "application/grpc", "grpc-timeout", timeout, true);
        raw_settle(&x);
        assert_int_equal(grpc_call_deadline_ms(x.svc.held), x.f->now_ms + ms);
        fake_env_advance(x.f, ms);
        raw_settle(&x);
        assert_non_null(strstr(buf_cstr(&x.log), "grpc-status=4\n"));
    }
    raw_free(&x);
}

static void body_run(const void *body, size_t len, const char *encoding, const char *want)
{
    struct raw_client x;
    raw_make(&x);
    buf_append(&x.out, body, len);
    x.ends = true;
    raw_request(&x, "POST", "/t.S/Echo", "application/grpc",
                encoding == NULL ? NULL : "grpc-encoding", encoding, true);
    raw_settle(&x);
    assert_non_null(memmem(x.log.data, x.log.len, want, strlen(want)));
    assert_true(x.is_closed);
    raw_free(&x);
}

static void invalid_bodies_are_rejected(void **state)
{
    (void)state;
    body_run("", 0, NULL, "grpc-status=2\ngrpc-message=EOF\n");
    body_run("\0\0\0", 3, NULL, "grpc-status=2\ngrpc-message=EOF\n");
    body_run("\0\0\0\0\5abc", 8, NULL, "grpc-status=2\ngrpc-message=unexpected EOF\n");
    body_run("\1\0\0\0\1a", 6, NULL,
             "grpc-message=grpc: compressed flag set with identity or empty encoding\n");
    body_run("\1\0\0\0\1\x1f", 6, "gzip",
             "grpc-message=grpc: failed to decompress the message: unexpected EOF\n");
    body_run("\7\0\0\0\1a", 6, NULL, "grpc-message=grpc: received unexpected payload format 7\n");
    /* Extra messages are dropped. */
    body_run("\0\0\0\0\1a\0\0\0\0\1b", 12, NULL, "grpc-status=0\ngrpc-message=\nEND\n");
}

static void gzip_request_gets_gzip_response(void **state)
{
    (void)state;
    struct buf compressed = BUF_INIT;
    struct buf body = BUF_INIT;
    uint8_t head[5];
    assert_true(grpc_gzip(&compressed, SLICE_LIT("hello hello hello")));
    grpc_prefix_write(head, true, compressed.len);
    buf_append(&body, head, 5);
    buf_append_slice(&body, buf_slice(&compressed));
    struct raw_client x;
    raw_make(&x);
    buf_append_slice(&x.out, buf_slice(&body));
    x.ends = true;
    raw_request(&x, "POST", "/t.S/Echo", "application/grpc", "grpc-encoding", "gzip", true);
    raw_settle(&x);
    struct buf want = BUF_INIT;
    buf_append_cstr(&want, ":status=200\ncontent-type=application/grpc\ngrpc-encoding=gzip\n-\n");
    buf_append_slice(&want, buf_slice(&body));
    buf_append_cstr(&want, "grpc-status=0\ngrpc-message=\nEND\n");
    assert_true(slice_equal(buf_slice(&x.log), buf_slice(&want)));
    raw_free(&x);
    buf_deinit(&compressed);
    buf_deinit(&body);
    buf_deinit(&want);
}

enum { GZIP_MESSAGES = 10, GZIP_MESSAGE_BYTES = 60000 };

/* Starts a stream with more gzip data than one loop iteration decompresses. Returns the number of
 * messages delivered in the first iteration. */
static size_t gzip_begin(struct raw_client *x)
{
    static uint8_t plain[GZIP_MESSAGE_BYTES];
    raw_make(x);
    for (int i = 0; i < GZIP_MESSAGES; i++) {
        struct buf compressed = BUF_INIT;
        uint8_t head[5];
        memset(plain, 'a' + i, sizeof(plain));
        assert_true(grpc_gzip(&compressed, slice_make(plain, sizeof(plain))));
        grpc_prefix_write(head, true, compressed.len);
        buf_append(&x->out, head, sizeof(head));
        buf_append_slice(&x->out, buf_slice(&compressed));
        buf_deinit(&compressed);
    }
    x->ends = true;
    raw_request(x, "POST", "/t.S/Bidi", "application/grpc", "grpc-encoding", "gzip", true);
    raw_settle(x);
    return x->svc.log.len / GZIP_MESSAGE_BYTES;
}

static void decompression_spans_loop_iterations(void **state)
{
    (void)state;
    struct raw_client x;
    size_t first = gzip_begin(&x);
    assert_in_range(first, 1, GZIP_MESSAGES - 1);
    fake_env_advance(x.f, 0);
    const char *at = buf_cstr(&x.svc.log);
    assert_memory_equal(at, "start;", 6);
    at += 6;
    for (int i = 0; i < GZIP_MESSAGES; i++, at += GZIP_MESSAGE_BYTES + 1) {
        assert_true(at[0] == 'a' + i && at[GZIP_MESSAGE_BYTES - 1] == 'a' + i);
    }
    assert_string_equal(at, "half;");
    raw_settle(&x);
    raw_free(&x);
}

static void cancel_stops_decompression(void **state)
{
    (void)state;
    struct raw_client x;
    (void)gzip_begin(&x);
    h2_stream_reset(x.st, H2_CANCEL);
    raw_settle(&x);
    assert_int_equal(x.svc.cancels, 1);
    size_t len = x.svc.log.len;
    fake_env_advance(x.f, 0);
    assert_int_equal(x.svc.log.len, len);
    raw_free(&x);
}

static void frequent_pings_cause_goaway(void **state)
{
    (void)state;
    struct raw_client x;
    raw_make(&x);
    static const uint8_t opaque[8];
    raw_request(&x, "POST", "/t.S/Bidi", "application/grpc", NULL, NULL, true);
    raw_settle(&x);
    for (int i = 0; i < 3; i++) {
        h2_session_ping(x.h2, opaque);
        raw_settle(&x);
        assert_int_equal(x.log.len, 0);
    }
    h2_session_ping(x.h2, opaque);
    raw_settle(&x);
    assert_non_null(strstr(buf_cstr(&x.log), "GOAWAY 11 too_many_pings\n"));
    assert_true(grpc_conn_is_done(x.conn));
    raw_free(&x);
}

static void spaced_pings_are_allowed(void **state)
{
    (void)state;
    struct raw_client x;
    raw_make(&x);
    static const uint8_t opaque[8];
    raw_request(&x, "POST", "/t.S/Bidi", "application/grpc", NULL, NULL, true);
    raw_settle(&x);
    for (int i = 0; i < 20; i++) {
        h2_session_ping(x.h2, opaque);
        raw_settle(&x);
        x.f->now_ms += 5000;
    }
    assert_int_equal(x.log.len, 0);
    /* Without an open stream, etcd's minimum is 2 h. */
    h2_stream_reset(x.st, H2_CANCEL);
    raw_settle(&x);
    for (int i = 0; i < 20; i++) {
        assert_null(strstr(buf_cstr(&x.log), "too_many_pings"));
        h2_session_ping(x.h2, opaque);
        raw_settle(&x);
        x.f->now_ms += i < 16 ? 5000 : 4999;
    }
    assert_non_null(strstr(buf_cstr(&x.log), "too_many_pings"));
    raw_free(&x);
}

/* Nothing is sent before the first response message, not even HEADERS (client-api 4.4). */
static void headers_are_sent_with_the_first_message(void **state)
{
    (void)state;
    struct raw_client x;
    raw_make(&x);
    raw_request(&x, "POST", "/t.S/Bidi", "application/grpc", NULL, NULL, true);
    raw_settle(&x);
    assert_int_equal(x.log.len, 0);
    assert_string_equal(buf_cstr(&x.svc.log), "start;");
    raw_free(&x);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invalid_headers_are_rejected),
        cmocka_unit_test(deadline_is_never_reported_early),
        cmocka_unit_test(cached_headers_yield_fresh_deadlines),
        cmocka_unit_test(invalid_bodies_are_rejected),
        cmocka_unit_test(gzip_request_gets_gzip_response),
        cmocka_unit_test(decompression_spans_loop_iterations),
        cmocka_unit_test(cancel_stops_decompression),
        cmocka_unit_test(frequent_pings_cause_goaway),
        cmocka_unit_test(spaced_pings_are_allowed),
        cmocka_unit_test(headers_are_sent_with_the_first_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
