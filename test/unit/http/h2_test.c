/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of HTTP/2 sessions (http/h2): a client and a server connected in memory, with
 * fragmentation, flow control, limits and handcrafted frames.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/prng.h"
#include "http/h2.h"

/* One side of the connection: a session and the events of its streams. */
struct endpoint {
    struct h2_session *s;
    struct endpoint *other;
    struct buf log;
    struct buf data; /* received body bytes */
    size_t to_send;  /* body bytes left to send */
    uint8_t next;    /* next byte of the body pattern */
    bool is_server;
    bool no_consume;
    bool pauses; /* pause the session after each header block or DATA frame */
    int resumes;
    size_t unconsumed;
    struct h2_stream *st;
    uint32_t close_code;
    int closes, pings, goaways;
    uint64_t now_ms;
};

static void e_header(void *user, struct h2_stream *st, struct slice name, struct slice value)
{
    (void)st;
    struct endpoint *e = user;
    buf_append_slice(&e->log, name);
    buf_append_byte(&e->log, '=');
    buf_append_slice(&e->log, value);
    buf_append_byte(&e->log, '\n');
}

static void e_headers_end(void *user, struct h2_stream *st, bool is_end)
{
    (void)st;
    struct endpoint *e = user;
    buf_append_cstr(&e->log, is_end ? "end.\n" : "end\n");
    if (e->pauses) {
        h2_session_pause(e->s);
    }
}

static void e_data(void *user, struct h2_stream *st, struct slice bytes)
{
    struct endpoint *e = user;
    buf_append_slice(&e->data, bytes);
    if (e->pauses) {
        h2_session_pause(e->s);
    }
    if (e->no_consume) {
        e->unconsumed += bytes.len;
    } else {
        h2_stream_consume(st, bytes.len);
    }
}

static const struct h2_header response_headers[] = {
    H2_HEADER_LIT(":status", "200"),
    {{(const uint8_t *)"x-copied", 8}, {(const uint8_t *)"v", 1}, false},
};
static const struct h2_header trailer_headers[] = {H2_HEADER_LIT("t", "0")};

static void e_end(void *user, struct h2_stream *st)
{
    struct endpoint *e = user;
    buf_append_cstr(&e->log, "fin\n");
    if (e->is_server) {
        assert_int_equal(h2_stream_respond(st, response_headers, 2, true), 0);
    }
}

static enum h2_pull e_pull(void *user, struct h2_stream *st, struct h2_sink *sink)
{
    struct endpoint *e = user;
    size_t n = e->to_send < sink->max ? e->to_send : sink->max;
    uint8_t *p = h2_sink_reserve(sink, n);
    for (size_t i = 0; i < n; i++) {
        p[i] = e->next++;
    }
    e->to_send -= n;
    if (e->to_send > 0) {
        return H2_PULL_MORE;
    }
    if (e->is_server) {
        assert_int_equal(h2_stream_trailers(st, trailer_headers, 1), 0);
    }
    return H2_PULL_END;
}

static void e_close(void *user, struct h2_stream *st, uint32_t code)
{
    (void)st;
    struct endpoint *e = user;
    e->closes++;
    e->close_code = code;
    e->st = NULL;
}

static const struct h2_stream_ops stream_ops = {e_header, e_headers_end, e_data,
                                                e_end,    e_pull,        e_close};

static void e_begin(void *arg, struct h2_stream *st)
{
    struct endpoint *e = arg;
    e->st = st;
    h2_stream_set_ops(st, &stream_ops, e);
}

static void e_ping(void *arg, bool is_ack, const uint8_t opaque[8])
{
    (void)is_ack;
    (void)opaque;
    ((struct endpoint *)arg)->pings++;
}

static void e_goaway(void *arg, int32_t last_id, uint32_t code, struct slice debug)
{
    struct endpoint *e = arg;
    e->goaways++;
    buf_printf(&e->log, "goaway %d %u %.*s\n", last_id, code, (int)debug.len,
               (const char *)debug.data);
}

static const struct h2_session_ops session_ops = {e_begin, e_ping, e_goaway, NULL};

struct pair {
    struct pool *pool;
    struct endpoint c, s;
    size_t step;
};

static void pair_make(struct pair *p, size_t step, struct h2_options server)
{
    memset(p, 0, sizeof(*p));
    p->step = step;
    p->pool = pool_create();
    p->s.is_server = server.is_server = true;
    struct h2_options client = {0};
    assert_int_equal(h2_session_create(&server, p->pool, &session_ops, &p->s, &p->s.s), 0);
    assert_int_equal(h2_session_create(&client, p->pool, &session_ops, &p->c, &p->c.s), 0);
    p->c.other = &p->s;
    p->s.other = &p->c;
}

static void end_free(struct endpoint *e)
{
    h2_session_destroy(e->s);
    buf_deinit(&e->log);
    buf_deinit(&e->data);
}

static void pair_free(struct pair *p)
{
    end_free(&p->c);
    end_free(&p->s);
    pool_destroy(p->pool);
}

/* Delivers the pending output of `from` to the other side. Returns its size in bytes. */
static size_t transfer(struct pair *p, struct endpoint *from)
{
    struct http_out o;
    http_out_init(&o);
    assert_int_equal(h2_session_send(from->s, &o, 100000), 0);
    struct buf flat = BUF_INIT;
    for (size_t i = 0; i < o.count; i++) {
        buf_append_slice(&flat, o.parts[i]);
    }
    http_out_deinit(&o);
    struct slice rest = buf_slice(&flat);
    size_t total = rest.len;
    while (rest.len > 0) {
        size_t n = rest.len < p->step ? rest.len : p->step;
        int err = h2_session_recv(from->other->s, slice_make(rest.data, n), 1000);
        if (err != 0) {
            break;
        }
        rest = slice_skip(rest, n);
    }
    buf_deinit(&flat);
    return total;
}

static size_t resume(struct endpoint *e)
{
    if (!h2_session_has_pending_input(e->s)) {
        return 0;
    }
    e->resumes++;
    assert_int_equal(h2_session_resume(e->s, 1000), 0);
    return 1;
}

static void settle(struct pair *p)
{
    while (transfer(p, &p->c) + transfer(p, &p->s) + resume(&p->s) > 0) {
    }
}

static const struct h2_header request_headers[] = {
    H2_HEADER_LIT(":method", "POST"),
    H2_HEADER_LIT(":scheme", "http"),
    H2_HEADER_LIT(":path", "/a/b"),
    H2_HEADER_LIT(":authority", "h"),
};

static void request(struct pair *p)
{
    assert_int_equal(
        h2_session_request(p->c.s, request_headers, 4, true, &stream_ops, &p->c, &p->c.st), 0);
}

static void check_pattern(const struct buf *b, size_t len)
{
    assert_int_equal(b->len, len);
    for (size_t i = 0; i < len; i++) {
        assert_int_equal(b->data[i], (uint8_t)i);
    }
}

static void transfers_any_size_and_fragmentation(void **state)
{
    (void)state;
    static const size_t sizes[] = {0, 1, 9, 16383, 16384, 16385, 65535, 65536, 200000};
    static const size_t steps[] = {1, 2, 9, 1000, 1 << 20};
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        for (size_t k = 0; k < ARRAY_LEN(steps); k++) {
            struct pair p;
            pair_make(&p, steps[k], (struct h2_options){0});
            p.c.to_send = sizes[i];
            p.s.to_send = sizes[ARRAY_LEN(sizes) - 1 - i];
            request(&p);
            settle(&p);
            check_pattern(&p.s.data, sizes[i]);
            check_pattern(&p.c.data, sizes[ARRAY_LEN(sizes) - 1 - i]);
            assert_string_equal(buf_cstr(&p.s.log), ":method=POST\n:scheme=http\n:path=/a/b\n"
                                                    ":authority=h\nend\nfin\n");
            assert_string_equal(buf_cstr(&p.c.log),
                                ":status=200\nx-copied=v\nend\nt=0\nend.\nfin\n");
            assert_int_equal(p.c.closes, 1);
            assert_int_equal(p.s.closes, 1);
            assert_int_equal(p.s.close_code, H2_NO_ERROR);
            assert_int_equal(h2_session_stream_count(p.s.s), 0);
            pair_free(&p);
        }
    }
}

/* Sends a request with the given authority and one extra field, and returns the stream's close
 * code. The server's event log must contain `seen`. */
static uint32_t close_code_of(struct h2_header authority, struct h2_header more, const char *seen)
{
    struct h2_header headers[5];
    memcpy(headers, request_headers, sizeof(request_headers));
    headers[3] = authority;
    headers[4] = more;
    struct pair p;
    pair_make(&p, 7, (struct h2_options){0});
    p.c.to_send = 10;
    assert_int_equal(h2_session_request(p.c.s, headers, 5, true, &stream_ops, &p.c, &p.c.st), 0);
    settle(&p);
    assert_int_equal(p.c.closes, 1);
    assert_int_equal(p.s.closes, 1);
    assert_int_equal(h2_session_stream_count(p.s.s), 0);
    assert_int_equal(strstr(buf_cstr(&p.s.log), seen) != NULL, 1);
    uint32_t code = p.c.close_code;
    /* The connection must remain usable. */
    request(&p);
    settle(&p);
    assert_int_equal(p.s.closes, 2);
    assert_int_equal(p.s.close_code, H2_NO_ERROR);
    pair_free(&p);
    return code;
}

static bool e_same_headers(void *user, struct h2_stream *st)
{
    (void)st;
    buf_append_cstr(&((struct endpoint *)user)->log, "same\n");
    return true;
}

static void e_begin_with_header_cache(void *arg, struct h2_stream *st)
{
    static struct h2_stream_ops ops;
    ops = stream_ops;
    ops.on_same_headers = e_same_headers;
    h2_stream_set_ops(st, &ops, arg);
}

/* Sends a request for `path` and returns the server's event log. */
static const char *server_events_for(struct pair *p, const char *path)
{
    struct h2_header headers[4];
    memcpy(headers, request_headers, sizeof(headers));
    headers[2] = (struct h2_header){SLICE_LIT(":path"), slice_cstr(path), false};
    buf_clear(&p->s.log);
    assert_int_equal(h2_session_request(p->c.s, headers, 4, true, &stream_ops, &p->c, &p->c.st), 0);
    settle(p);
    assert_int_equal(p->s.close_code, H2_NO_ERROR);
    return buf_cstr(&p->s.log);
}

static void identical_header_blocks_are_reported(void **state)
{
    (void)state;
    static const struct h2_session_ops ops = {.on_begin = e_begin_with_header_cache};
    const char *a = ":method=POST\n:scheme=http\n:path=/a\n:authority=h\nend\nfin\n";
    const char *b = ":method=POST\n:scheme=http\n:path=/b\n:authority=h\nend\nfin\n";
    const char *same = "same\nend\nfin\n";
    struct pair p;
    pair_make(&p, 1 << 20, (struct h2_options){0});
    h2_session_destroy(p.s.s);
    struct h2_options server = {.is_server = true};
    assert_int_equal(h2_session_create(&server, p.pool, &ops, &p.s, &p.s.s), 0);
    assert_string_equal(server_events_for(&p, "/a"), a); /* added to the dynamic table */
    assert_string_equal(server_events_for(&p, "/a"), a);
    assert_string_equal(server_events_for(&p, "/a"), same);
    /* the table changes, so the same bytes now decode differently */
    assert_string_equal(server_events_for(&p, "/b"), b);
    assert_string_equal(server_events_for(&p, "/a"), a);
    assert_string_equal(server_events_for(&p, "/b"), b);
    assert_string_equal(server_events_for(&p, "/b"), same);
    assert_string_equal(server_events_for(&p, "/b"), same);
    pair_free(&p);
}

static void malformed_requests_are_reset(void **state)
{
    (void)state;
    const struct h2_header host = H2_HEADER_LIT(":authority", "h"), x = H2_HEADER_LIT("x", "y");
    const struct h2_header endpoint = H2_HEADER_LIT(":authority", "http://127.0.0.1:2379");
    const struct h2_header name = H2_HEADER_LIT("a b", "v");
    const struct h2_header ten = H2_HEADER_LIT("content-length", "10");
    const struct h2_header nine = H2_HEADER_LIT("content-length", "9");
    const struct h2_header eleven = H2_HEADER_LIT("content-length", "11");
    const struct h2_header path = H2_HEADER_LIT(":path", "/");
    const struct h2_header value = H2_HEADER_LIT("x", "a\r\nb: c");
    assert_int_equal(close_code_of(host, x, "x=y"), H2_NO_ERROR);
    assert_int_equal(close_code_of(endpoint, x, ":authority=http://127.0.0.1:2379"), H2_NO_ERROR);
    assert_int_equal(close_code_of(host, name, ":authority=h"), H2_PROTOCOL_ERROR);
    assert_int_equal(close_code_of(host, value, ":authority=h"), H2_PROTOCOL_ERROR);
    assert_int_equal(close_code_of(host, ten, "fin"), H2_NO_ERROR);
    assert_int_equal(close_code_of(host, path, ":path"), H2_PROTOCOL_ERROR);
    assert_int_equal(close_code_of(host, nine, "end"), H2_PROTOCOL_ERROR);
    assert_int_equal(close_code_of(host, eleven, "end"), H2_PROTOCOL_ERROR);
    assert_int_equal(close_code_of(x, host, ":path"), H2_PROTOCOL_ERROR);
}

static void a_stream_that_is_not_consumed_stops_at_its_window(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 5000, (struct h2_options){.conn_window = 1 << 20});
    p.s.no_consume = true;
    p.c.to_send = 300000;
    request(&p);
    settle(&p);
    assert_int_equal(p.s.data.len, 65535);
    h2_stream_consume(p.s.st, p.s.unconsumed);
    p.s.no_consume = false;
    settle(&p);
    check_pattern(&p.s.data, 300000);
    pair_free(&p);
}

static void resets_reach_the_other_side(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 1000, (struct h2_options){0});
    p.c.to_send = 1000000;
    p.s.no_consume = true;
    request(&p);
    settle(&p);
    h2_stream_reset(p.c.st, H2_CANCEL);
    settle(&p);
    assert_int_equal(p.s.closes, 1);
    assert_int_equal(p.s.close_code, H2_CANCEL);
    pair_free(&p);
}

static void early_response_ends_stream_without_error(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 1000, (struct h2_options){0});
    p.c.to_send = 1000000;
    p.s.no_consume = true;
    request(&p);
    settle(&p);
    assert_int_equal(h2_stream_respond(p.s.st, response_headers, 1, false), 0);
    settle(&p);
    assert_int_equal(p.s.closes, 1);
    assert_int_equal(p.s.close_code, H2_NO_ERROR);
    assert_int_equal(p.c.closes, 1);
    pair_free(&p);
}

static void graceful_shutdown_sends_two_goaways(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 3, (struct h2_options){0});
    p.c.no_consume = true;
    p.s.to_send = 100000;
    request(&p);
    settle(&p);
    h2_session_shutdown_notice(p.s.s, SLICE_LIT("graceful_stop"));
    settle(&p);
    assert_int_equal(p.c.goaways, 1);
    assert_non_null(strstr(buf_cstr(&p.c.log), "goaway 2147483647 0 graceful_stop\n"));
    h2_session_goaway(p.s.s, H2_NO_ERROR, SLICE_NULL);
    settle(&p);
    assert_non_null(strstr(buf_cstr(&p.c.log), "goaway 1 0 \n"));
    assert_false(h2_session_is_done(p.s.s));
    h2_stream_consume(p.c.st, p.c.unconsumed);
    p.c.no_consume = false;
    settle(&p);
    check_pattern(&p.c.data, 100000);
    assert_true(h2_session_is_done(p.s.s));
    pair_free(&p);
}

static void a_request_after_goaway_is_refused(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 1000, (struct h2_options){0});
    request(&p);
    settle(&p);
    h2_session_goaway(p.s.s, H2_NO_ERROR, SLICE_NULL);
    settle(&p);
    struct h2_stream *st = NULL;
    int before = p.c.closes;
    int err = h2_session_request(p.c.s, request_headers, 4, true, &stream_ops, &p.c, &st);
    settle(&p);
    assert_true(err != 0 || p.c.closes == before + 1);
    if (err == 0) {
        assert_int_equal(p.c.close_code, H2_REFUSED_STREAM);
    }
    pair_free(&p);
}

/* Frames of requests that were in flight when the server sent GOAWAY must not disturb the accepted
 * streams, which may still be active. */
static void frames_after_goaway_do_not_affect_open_streams(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 1000, (struct h2_options){0});
    p.s.no_consume = true;
    p.c.to_send = 100000;
    request(&p);
    settle(&p);
    h2_session_goaway(p.s.s, H2_NO_ERROR, SLICE_NULL);
    request(&p); /* the client has not seen the GOAWAY yet */
    struct h2_stream *late = p.c.st;
    transfer(&p, &p.c);
    h2_stream_reset(late, H2_CANCEL);
    transfer(&p, &p.c);
    assert_int_equal(p.s.closes, 0);
    h2_stream_consume(p.s.st, p.s.unconsumed);
    p.s.no_consume = false;
    settle(&p);
    assert_int_equal(p.s.closes, 1);
    assert_int_equal(p.s.close_code, H2_NO_ERROR);
    assert_int_equal(p.c.close_code, H2_NO_ERROR);
    assert_true(h2_session_is_done(p.s.s));
    pair_free(&p);
}

/* A session that pauses after its time budget processes the remaining input later, including input
 * that arrived in the meantime. */
static void pausing_loses_no_input(void **state)
{
    (void)state;
    static const size_t steps[] = {1, 9, 1000, 100000};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        struct pair p;
        pair_make(&p, steps[i], (struct h2_options){0});
        p.s.pauses = true;
        p.s.to_send = 100000;
        for (int k = 0; k < 3; k++) {
            p.c.to_send = 0;
            request(&p);
        }
        p.c.to_send = 50000;
        request(&p);
        settle(&p);
        assert_true(steps[i] < 1000 || p.s.resumes > 3);
        assert_int_equal(p.s.closes, 4);
        assert_int_equal(p.c.closes, 4);
        assert_int_equal(p.c.data.len, 100000);
        check_pattern(&p.s.data, 50000);
        pair_free(&p);
    }
}

/* ---- handcrafted frames ---- */

static void inject_frame(struct endpoint *e, unsigned type, unsigned id, struct slice payload)
{
    uint8_t head[9] = {0, 0, (uint8_t)payload.len, (uint8_t)type, 0, 0, 0, 0, (uint8_t)id};
    assert_int_equal(h2_session_recv(e->s, slice_make(head, sizeof(head)), 1000), 0);
    assert_int_equal(h2_session_recv(e->s, payload, 1000), 0);
}

static void inject_initial_window(struct endpoint *e, uint32_t window)
{
    uint8_t setting[6] = {0, 4};
    store_be32(setting + 2, window);
    inject_frame(e, 4, 0, slice_make(setting, sizeof(setting)));
}

static void inject_window_update(struct endpoint *e, unsigned id, uint32_t more)
{
    uint8_t bytes[4];
    store_be32(bytes, more);
    inject_frame(e, 8, id, slice_make(bytes, sizeof(bytes)));
}

/* Drains the session's output and returns the number of DATA payload bytes in it. */
static size_t body_sent(struct endpoint *e)
{
    struct http_out o;
    struct buf flat = BUF_INIT;
    size_t body = 0;
    http_out_init(&o);
    assert_int_equal(h2_session_send(e->s, &o, 1 << 20), 0);
    for (size_t i = 0; i < o.count; i++) {
        buf_append_slice(&flat, o.parts[i]);
    }
    for (size_t at = 0; at < flat.len;) {
        size_t len = load_be32(flat.data + at) >> 8;
        body += flat.data[at + 3] == 0 ? len : 0;
        at += 9 + len;
    }
    buf_deinit(&flat);
    http_out_deinit(&o);
    return body;
}

static void settings_change_the_windows_of_open_streams(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 100000, (struct h2_options){0});
    p.s.to_send = 1000000;
    p.c.no_consume = true;
    request(&p);
    settle(&p);
    assert_int_equal(p.c.data.len, 65535);
    inject_window_update(&p.s, 0, 1000000);
    assert_int_equal(body_sent(&p.s), 0);
    inject_initial_window(&p.s, 70000);
    assert_int_equal(body_sent(&p.s), 70000 - 65535);
    inject_initial_window(&p.s, 10); /* the stream window becomes -69,990 */
    inject_window_update(&p.s, 1, 69990);
    assert_int_equal(body_sent(&p.s), 0);
    inject_window_update(&p.s, 1, 5);
    assert_int_equal(body_sent(&p.s), 5);
    inject_initial_window(&p.s, 100);
    inject_initial_window(&p.s, 9); /* shrinks again before anything was sent */
    assert_int_equal(body_sent(&p.s), 0);
    assert_false(h2_session_wants_write(p.s.s));
    inject_window_update(&p.s, 1, 1);
    inject_initial_window(&p.s, 10);
    assert_int_equal(body_sent(&p.s), 1);
    pair_free(&p);
}

static void streams_above_the_limit_are_refused(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 100000, (struct h2_options){.streams_max = 3});
    p.s.no_consume = true;
    p.c.to_send = 1000000000; /* shared by all streams, so none of them ends */
    for (int i = 0; i < 5; i++) {
        request(&p);
    }
    settle(&p);
    assert_int_equal(h2_session_stream_count(p.s.s), 3);
    assert_int_equal(p.c.closes, 2);
    assert_int_equal(p.c.close_code, H2_REFUSED_STREAM);
    pair_free(&p);
}

static void large_header_lists_are_rejected(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 100000, (struct h2_options){.header_list_max = 4000});
    static char big[5000];
    memset(big, 'a', sizeof(big));
    struct h2_header h[5];
    memcpy(h, request_headers, sizeof(request_headers));
    h[4] = (struct h2_header){SLICE_LIT("x"), slice_make(big, sizeof(big)), false};
    assert_int_equal(h2_session_request(p.c.s, h, 5, true, &stream_ops, &p.c, &p.c.st), 0);
    settle(&p);
    assert_int_equal(p.c.closes, 1);
    assert_int_not_equal(p.c.close_code, H2_NO_ERROR);
    assert_int_equal(h2_session_stream_count(p.s.s), 0);
    pair_free(&p);
}

static void rapid_resets_end_the_connection(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 100000, (struct h2_options){0});
    p.s.no_consume = true;
    int i = 0;
    for (; i < 2 * H2_RESET_BURST && p.c.goaways == 0; i++) {
        p.c.to_send = 10;
        request(&p);
        transfer(&p, &p.c);
        if (p.c.st != NULL) {
            h2_stream_reset(p.c.st, H2_CANCEL);
        }
        settle(&p);
    }
    assert_in_range(i, H2_RESET_BURST, H2_RESET_BURST + 3);
    assert_non_null(strstr(buf_cstr(&p.c.log), " 11 "));
    pair_free(&p);
}

static void pings_and_acks_are_reported(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 1, (struct h2_options){0});
    static const uint8_t opaque[8] = {1, 2, 3};
    h2_session_ping(p.c.s, opaque);
    settle(&p);
    assert_int_equal(p.s.pings, 1);
    assert_int_equal(p.c.pings, 1);
    pair_free(&p);
}

static void a_ping_flood_is_an_error(void **state)
{
    (void)state;
    struct pair p;
    pair_make(&p, 100000, (struct h2_options){0});
    settle(&p);
    uint8_t ping[17] = {0, 0, 8, 6, 0};
    int err = 0;
    int i = 0;
    for (; i < 100000 && err == 0; i++) {
        err = h2_session_recv(p.s.s, slice_make(ping, sizeof(ping)), 1);
    }
    assert_int_equal(err, ERR_LIMIT);
    pair_free(&p);
}

static void survives_corrupt_input(void **state)
{
    (void)state;
    struct prng r;
    prng_init(&r, 5);
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    for (int i = 0; i < 2000; i++) {
        struct pair p;
        pair_make(&p, 100, (struct h2_options){0});
        /* Corrupt a few bytes of a valid client stream. */
        p.c.to_send = 50;
        request(&p);
        struct http_out o;
        http_out_init(&o);
        assert_int_equal(h2_session_send(p.c.s, &o, 100000), 0);
        struct buf flat = BUF_INIT;
        for (size_t k = 0; k < o.count; k++) {
            buf_append_slice(&flat, o.parts[k]);
        }
        for (uint64_t k = prng_below(&r, 6); k > 0; k--) {
            size_t at = sizeof(preface) - 1 + prng_below(&r, flat.len - sizeof(preface) + 1);
            flat.data[at] = (uint8_t)prng_next(&r);
        }
        http_out_reset(&o);
        int recv_err = h2_session_recv(p.s.s, buf_slice(&flat), 1);
        int send_err = h2_session_send(p.s.s, &o, 100000);
        assert_true(recv_err <= 0 && send_err <= 0);
        http_out_deinit(&o);
        buf_deinit(&flat);
        pair_free(&p);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(transfers_any_size_and_fragmentation),
        cmocka_unit_test(identical_header_blocks_are_reported),
        cmocka_unit_test(malformed_requests_are_reset),
        cmocka_unit_test(a_stream_that_is_not_consumed_stops_at_its_window),
        cmocka_unit_test(resets_reach_the_other_side),
        cmocka_unit_test(early_response_ends_stream_without_error),
        cmocka_unit_test(graceful_shutdown_sends_two_goaways),
        cmocka_unit_test(a_request_after_goaway_is_refused),
        cmocka_unit_test(frames_after_goaway_do_not_affect_open_streams),
        cmocka_unit_test(pausing_loses_no_input),
        cmocka_unit_test(settings_change_the_windows_of_open_streams),
        cmocka_unit_test(streams_above_the_limit_are_refused),
        cmocka_unit_test(large_header_lists_are_rejected),
        cmocka_unit_test(rapid_resets_end_the_connection),
        cmocka_unit_test(pings_and_acks_are_reported),
        cmocka_unit_test(a_ping_flood_is_an_error),
        cmocka_unit_test(survives_corrupt_input),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
