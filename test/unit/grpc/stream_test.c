/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of gRPC streams between our client and our server: flow control, memory budgets, idle
 * timeouts, draining and keepalive.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/limits.h"
#include "bed.h"
#include "grpc/internal.h"

/* ---- streams ---- */

static void bidi_stream_runs_to_completion(void **state)
{
    (void)state;
    for (size_t step = 1; step < 40; step += 6) {
        struct bed b;
        struct result r;
        bed_make(&b, step);
        struct grpc_client_call *call = start(&b, "/t.S/Bidi", &r, 0);
        settle(&b);
        assert_string_equal(buf_cstr(&b.svc.log), "start;");
        grpc_client_call_send(call, SLICE_LIT("a"));
        grpc_client_call_send(call, SLICE_LIT("bc"));
        settle(&b);
        assert_string_equal(buf_cstr(&r.got), "abc");
        grpc_client_call_send(call, SLICE_LIT("d"));
        grpc_client_call_half_close(call);
        settle(&b);
        assert_string_equal(buf_cstr(&r.got), "abcd");
        assert_string_equal(buf_cstr(&b.svc.log), "start;a;bc;d;half;");
        expect(&r, GRPC_OK, "");
        buf_deinit(&r.got);
        bed_free(&b);
    }
}

static void server_can_fail_a_stream(void **state)
{
    (void)state;
    struct bed b;
    struct result r;
    bed_make(&b, 10);
    struct grpc_client_call *call = start(&b, "/t.S/Bidi", &r, 0);
    grpc_client_call_send(call, SLICE_LIT("a"));
    settle(&b);
    grpc_client_call_send(call, SLICE_LIT("die"));
    settle(&b);
    expect(&r, GRPC_UNAVAILABLE, "etcdserver: no leader");
    assert_string_equal(buf_cstr(&r.got), "a");
    assert_int_equal(grpc_server_stats(b.server)->streams_open, 0);
    buf_deinit(&r.got);
    bed_free(&b);
}

static void a_paused_stream_closes_its_window(void **state)
{
    (void)state;
    struct bed b;
    struct result r;
    bed_make(&b, 5000);
    struct grpc_client_call *call = start(&b, "/t.S/Bidi", &r, 0);
    grpc_client_call_send(call, SLICE_LIT("pause"));
    static uint8_t big[200000];
    memset(big, 'x', sizeof(big));
    grpc_client_call_send(call, slice_make(big, sizeof(big)));
    grpc_client_call_half_close(call);
    settle(&b);
    assert_string_equal(buf_cstr(&b.svc.log), "start;pause;");
    assert_in_range(grpc_client_call_queued(call), 200000 - 65535, 200000);
    grpc_call_unpause(b.svc.held);
    settle(&b);
    expect(&r, GRPC_OK, "");
    assert_int_equal(r.got.len, 200000);
    buf_deinit(&r.got);
    bed_free(&b);
}

static void responses_are_flow_controlled(void **state)
{
    (void)state;
    struct bed b;
    struct result r;
    bed_make(&b, 60000);
    struct grpc_client_call *call = unary(&b, "/t.S/Down", SLICE_LIT("go"), &r);
    grpc_client_call_pause(call);
    settle(&b);
    static uint8_t msg[10000];
    size_t sent = 0;
    for (int round = 0; round < 200; round++) {
        while (grpc_call_can_send(b.svc.held)) {
            grpc_call_send(b.svc.held, slice_make(msg, sizeof(msg)));
            sent++;
        }
        settle(&b);
    }
    /* At most the client's window plus the server's per-call queue is accepted. */
    size_t all = (1 << 20) + GRPC_CALL_OUT_BYTES;
    assert_in_range(sent * 10005, all - 10005, all + 10005);
    int before = b.svc.writables;
    grpc_client_call_unpause(call);
    settle(&b);
    assert_true(b.svc.writables > before);
    assert_int_equal(r.messages, sent);
    grpc_call_finish(b.svc.held);
    settle(&b);
    expect(&r, GRPC_OK, "");
    buf_deinit(&r.got);
    bed_free(&b);
}

static void large_parts_are_sent_without_copying(void **state)
{
    (void)state;
    struct bed b;
    struct result r;
    bed_make(&b, 60000);
    unary(&b, "/t.S/Down", SLICE_LIT("go"), &r);
    settle(&b);
    struct rcbuf *big = rcbuf_create(100000);
    big->len = 100000;
    memset(big->data, 'r', big->len);
    for (int i = 0; i < 20; i++) {
        struct grpc_part parts[] = {
            {SLICE_LIT("head"), NULL},
            {slice_make(big->data + i, 3000), rcbuf_ref(big)},
            {slice_make(big->data, 10), rcbuf_ref(big)}, /* small enough to be copied */
            {SLICE_LIT("tail"), NULL},
        };
        grpc_call_send_parts(b.svc.held, parts, ARRAY_LEN(parts));
    }
    assert_int_equal(atomic_load(&big->refs), 21);
    the_source.src.ops = &pattern_ops;
    grpc_call_send_source(b.svc.held, 1000, &the_source.src);
    assert_false(grpc_call_can_send(b.svc.held));
    grpc_call_send(b.svc.held, SLICE_LIT("last"));
    grpc_call_finish(b.svc.held);
    settle(&b);
    assert_int_equal(atomic_load(&big->refs), 1);
    rcbuf_unref(big);
    expect(&r, GRPC_OK, "");
    assert_int_equal(r.messages, 22);
    assert_int_equal(r.got.len, 20 * 3018 + 1000 + 4);
    buf_deinit(&r.got);
    bed_free(&b);
}

/* A client that leaves the last bytes unread keeps the whole buffer alive. */
static void a_partly_sent_reference_counts_in_full(void **state)
{
    (void)state;
    enum { BYTES = 8 << 20 };
    struct bed b;
    struct result r;
    bed_make(&b, 60000);
    unary(&b, "/t.S/Down", SLICE_LIT("go"), &r);
    settle(&b);
    struct rcbuf *big = rcbuf_create(BYTES);
    big->len = BYTES;
    memset(big->data, 'r', big->len);
    grpc_call_send_parts(b.svc.held, &(struct grpc_part){rcbuf_slice(big), big}, 1);
    assert_true(server_to_client(&b) > 0);
    assert_int_equal(grpc_server_stats(b.server)->response_bytes_queued, BYTES);
    grpc_call_finish(b.svc.held);
    settle(&b);
    assert_int_equal(grpc_server_stats(b.server)->response_bytes_queued, 0);
    assert_int_equal(r.got.len, BYTES);
    buf_deinit(&r.got);
    bed_free(&b);
}

/* Responses queued for slow clients share one limit across all calls. */
static void response_budget_is_global(void **state)
{
    (void)state;
    enum { PIECE = 4 << 20 };
    struct bed b;
    struct result r[3];
    bed_make(&b, 60000);
    unary(&b, "/t.S/Down", SLICE_LIT("go"), &r[0]);
    settle(&b);
    struct grpc_call *down = b.svc.held;
    unary(&b, "/t.S/Hold", SLICE_LIT("x"), &r[1]);
    settle(&b);
    struct grpc_call *held = b.svc.held;
    struct rcbuf *big = rcbuf_create(PIECE);
    big->len = PIECE;
    memset(big->data, 'b', PIECE);
    while (grpc_server_stats(b.server)->response_bytes_queued < LIMIT_RESPONSE_BUFFER_BYTES) {
        struct grpc_part part = {rcbuf_slice(big), rcbuf_ref(big)};
        grpc_call_send_parts(down, &part, 1);
    }
    assert_false(grpc_call_can_send(down));
    grpc_call_finish_unary(held, slice_make(big->data, 100000));
    unary(&b, "/t.S/Echo", SLICE_LIT("small ones always go"), &r[2]);
    client_to_server(&b);
    grpc_call_fail(down, ERR_RPC_NO_LEADER, NULL);
    settle(&b);
    expect(&r[1], GRPC_OK, ""); /* the result of a completed request is still delivered */
    assert_int_equal(r[1].got.len, 100000);
    expect(&r[2], GRPC_OK, "");
    expect(&r[0], GRPC_UNAVAILABLE, "etcdserver: no leader");
    assert_true(r[0].got.len >= LIMIT_RESPONSE_BUFFER_BYTES - 1000);
    assert_int_equal(grpc_server_stats(b.server)->response_bytes_queued, 0);
    assert_int_equal(atomic_load(&big->refs), 1);
    rcbuf_unref(big);
    for (size_t i = 0; i < ARRAY_LEN(r); i++) {
        buf_deinit(&r[i].got);
    }
    bed_free(&b);
}

/* A unary response is sent whatever its size. While it is queued, services can see the backlog. */
static void unary_responses_are_never_rejected(void **state)
{
    (void)state;
    struct bed b;
    struct result r[2];
    struct grpc_client_call *calls[2];
    bed_make(&b, 60000);
    struct rcbuf *big = rcbuf_create(LIMIT_RESPONSE_BUFFER_BYTES + 1);
    big->len = big->cap;
    memset(big->data, 'w', big->len);
    for (size_t i = 0; i < 2; i++) {
        calls[i] = unary(&b, "/t.S/Hold", SLICE_LIT("x"), &r[i]);
        grpc_client_call_pause(calls[i]);
        settle(&b);
        grpc_call_finish_unary_rc(b.svc.held, rcbuf_ref(big));
        settle(&b);
    }
    struct result small;
    unary(&b, "/t.S/Hold", SLICE_LIT("x"), &small);
    settle(&b);
    assert_true(grpc_call_is_over_response_quota(b.svc.held));
    grpc_client_call_cancel(calls[0]); /* the client abandons this call */
    grpc_client_call_unpause(calls[1]);
    settle(&b);
    expect(&r[1], GRPC_OK, "");
    assert_int_equal(r[1].got.len, big->len);
    assert_false(grpc_call_is_over_response_quota(b.svc.held));
    grpc_call_finish_unary(b.svc.held, SLICE_LIT("x"));
    settle(&b);
    expect(&small, GRPC_OK, "");
    assert_int_equal(atomic_load(&big->refs), 1);
    rcbuf_unref(big);
    buf_deinit(&r[1].got);
    buf_deinit(&small.got);
    bed_free(&b);
}

/* Every partially received message must be able to complete, however many there are. */
static void many_large_requests_share_the_budget(void **state)
{
    (void)state;
    enum { N = 20, LEN = 1000000 };
    struct bed b;
    static struct result r[N];
    static uint8_t big[LEN];
    bed_make(&b, 60000);
    size_t peak = 0;
    for (int i = 0; i < N; i++) {
        unary(&b, "/t.S/Echo", slice_make(big, LEN), &r[i]);
    }
    while (client_to_server(&b) + server_to_client(&b) > 0) {
        peak = b.conn->partial_bytes > peak ? b.conn->partial_bytes : peak;
    }
    /* The held bytes count buffer capacity, which doubles on growth, so they are at most twice the
     * data. */
    assert_in_range(peak, LIMIT_CONN_IN_BYTES, LIMIT_CONN_IN_BYTES + LEN + N * 65536 * 4);
    for (int i = 0; i < N; i++) {
        expect(&r[i], GRPC_OK, "");
        assert_int_equal(r[i].got.len, LEN);
        buf_deinit(&r[i].got);
    }
    assert_int_equal(b.conn->partial_bytes, 0);
    bed_free(&b);
}

/* A client with too many request bytes in flight is rejected, and other clients are still
 * admitted. */
static void large_requests_are_charged_until_finished(void **state)
{
    (void)state;
    /* 12 MiB is the minimum quota */
    enum { LEN = 16000, ADMITTED = (12 << 20) / LEN, N = ADMITTED + 2 };
    static uint8_t big[LEN];
    static struct result r[N];
    struct bed b;
    struct result again;
    struct client_quota mine, others;
    struct client_quota_table *all =
        client_quota_table_create(&(struct client_quota_options){.memory_max = 1 << 20});
    assert_int_equal(client_quota_join(&mine, all, "10.0.0.1:1"), CLIENT_QUOTA_OK);
    assert_int_equal(client_quota_join(&others, all, "10.0.0.1:2"), CLIENT_QUOTA_OK);
    bed_make_shared(&b, 60000, &(struct grpc_server_options){0}, &mine);
    for (int i = 0; i < N; i++) {
        unary(&b, "/t.S/Hold", slice_make(big, LEN), &r[i]);
        settle(&b);
        if (i >= ADMITTED) {
            expect(&r[i], GRPC_UNKNOWN, "etcdserver: too many requests");
        }
        assert_int_equal(client_quota_table_used(all, CLIENT_QUOTA_INFLIGHT_BYTES),
                         (uint64_t)LEN * (uint64_t)(i < ADMITTED ? i + 1 : ADMITTED));
    }
    assert_int_equal(client_quota_acquire(&others, CLIENT_QUOTA_INFLIGHT_BYTES, LEN),
                     CLIENT_QUOTA_OK);
    client_quota_leave(&others);
    grpc_call_finish_unary(b.svc.held, SLICE_LIT("x"));
    settle(&b);
    expect(&r[ADMITTED - 1], GRPC_OK, "");
    unary(&b, "/t.S/Echo", slice_make(big, LEN), &again); /* fits into the released quota */
    settle(&b);
    expect(&again, GRPC_OK, "");
    buf_deinit(&again.got);
    buf_deinit(&r[ADMITTED - 1].got);
    grpc_conn_destroy(b.conn);
    b.conn = NULL;
    assert_int_equal(client_quota_table_used(all, CLIENT_QUOTA_INFLIGHT_BYTES), 0);
    bed_free(&b);
    client_quota_leave(&mine);
    client_quota_table_destroy(all);
}

/* ---- stalled requests ---- */

enum { SWEEP_MS = 5000 }; /* interval of the idle check */

static void incomplete_request_times_out(void **state)
{
    (void)state;
    static uint8_t big[200000];
    struct bed b;
    struct result silent, half, whole;
    bed_make(&b, 70000);
    (void)start(&b, "/t.S/Echo", &silent, 0);
    (void)unary(&b, "/t.S/Hold", SLICE_LIT("x"), &whole);
    settle(&b);
    (void)unary(&b, "/t.S/Echo", slice_make(big, sizeof(big)), &half);
    (void)client_to_server(&b); /* sends one flow-control window */
    assert_true(b.conn->partial_bytes > 0);
    fake_env_advance(b.f, LIMIT_REQUEST_STALL_MS - SWEEP_MS);
    assert_true(b.conn->partial_bytes > 0);
    fake_env_advance(b.f, 2 * SWEEP_MS);
    assert_int_equal(b.conn->partial_bytes, 0);
    settle(&b);
    expect(&silent, GRPC_DEADLINE_EXCEEDED, "grpc: timed out waiting for the rest of the request");
    expect(&half, GRPC_DEADLINE_EXCEEDED, "grpc: timed out waiting for the rest of the request");
    assert_false(whole.is_done); /* no timeout applies while the server owes the response */
    grpc_call_finish_unary(b.svc.held, SLICE_LIT("y"));
    settle(&b);
    expect(&whole, GRPC_OK, "");
    buf_deinit(&whole.got);
    bed_free(&b);
}

/* Sends a request in fragments of `piece` bytes, pausing for almost LIMIT_REQUEST_STALL_MS after
 * each, and checks the status. */
static void send_slow_request(size_t piece, enum grpc_code code, const char *text)
{
    enum { LEN = 3 * LIMIT_REQUEST_PROGRESS_BYTES, HEAD = 2000 };
    static uint8_t body[LEN];
    struct bed b;
    struct result r;
    struct http_out o;
    struct buf all = BUF_INIT;
    bed_make(&b, 70000);
    settle(&b);
    (void)unary(&b, "/t.S/Echo", slice_make(body, LEN), &r);
    http_out_init(&o);
    assert_int_equal(grpc_client_send(b.client, &o, 50000), 0);
    for (size_t i = 0; i < o.count; i++) {
        buf_append_slice(&all, o.parts[i]);
    }
    http_out_deinit(&o);
    for (size_t at = 0, n = HEAD; at < all.len; at += n, n = piece) {
        n = n < all.len - at ? n : all.len - at;
        assert_int_equal(grpc_conn_recv(b.conn, slice_make(all.data + at, n)), 0);
        if (at > 0 && b.conn->partial_bytes == 0) {
            break;
        }
        fake_env_advance(b.f, LIMIT_REQUEST_STALL_MS - SWEEP_MS - 1);
    }
    while (server_to_client(&b) > 0) {
    }
    expect(&r, code, text);
    buf_deinit(&r.got);
    buf_deinit(&all);
    bed_free(&b);
}

/* An occasional byte does not count as progress. A large message that arrives at the minimum rate
 * gets the time that it needs. */
static void a_trickle_is_no_progress(void **state)
{
    (void)state;
    send_slow_request(LIMIT_REQUEST_PROGRESS_BYTES, GRPC_OK, "");
    send_slow_request(1, GRPC_DEADLINE_EXCEEDED,
                      "grpc: timed out waiting for the rest of the request");
}

static void stream_may_idle_between_messages(void **state)
{
    (void)state;
    struct bed b;
    struct result r, never;
    bed_make(&b, 1000);
    struct grpc_client_call *call = start(&b, "/t.S/Bidi", &r, 0);
    (void)start(&b, "/t.S/Bidi", &never, 0);
    settle(&b);
    fake_env_advance(b.f, LIMIT_FIRST_MESSAGE_MS / 2);
    grpc_client_call_send(call, SLICE_LIT("a"));
    settle(&b);
    assert_string_equal(buf_cstr(&r.got), "a");
    fake_env_advance(b.f, LIMIT_FIRST_MESSAGE_MS);
    settle(&b);
    expect(&never, GRPC_DEADLINE_EXCEEDED, "grpc: timed out waiting for the rest of the request");
    grpc_client_call_send(call, SLICE_LIT("b")); /* no timeout applies between messages */
    grpc_client_call_half_close(call);
    settle(&b);
    expect(&r, GRPC_OK, "");
    assert_string_equal(buf_cstr(&r.got), "ab");
    buf_deinit(&r.got);
    bed_free(&b);
}

/* ---- connection ---- */

static void drain_lets_calls_finish(void **state)
{
    (void)state;
    struct bed b;
    struct result r[2];
    bed_make(&b, 100);
    unary(&b, "/t.S/Hold", SLICE_LIT("x"), &r[0]);
    settle(&b);
    grpc_conn_drain(b.conn);
    settle(&b);
    assert_false(grpc_client_can_start(b.client));
    assert_false(grpc_conn_is_done(b.conn));
    unary(&b, "/t.S/Echo", SLICE_LIT("x"), &r[1]);
    fake_env_advance(b.f, 1);
    expect(&r[1], GRPC_UNAVAILABLE, "grpc: the client connection is closing");
    assert_false(r[1].is_sent);
    grpc_call_finish_unary(b.svc.held, SLICE_LIT("y"));
    settle(&b);
    expect(&r[0], GRPC_OK, "");
    assert_true(grpc_conn_is_done(b.conn));
    buf_deinit(&r[0].got);
    bed_free(&b);
}

static void server_keepalive_detects_dead_client(void **state)
{
    (void)state;
    struct bed b;
    struct grpc_server_options opts = {.ping_interval_ms = 1000, .ping_timeout_ms = 200};
    bed_make_with(&b, 100, &opts);
    settle(&b);
    uint64_t t0 = b.f->now_ms;
    assert_int_equal(grpc_conn_tick(b.conn, t0), t0 + 1000);
    b.f->now_ms = t0 + 1000;
    assert_int_equal(grpc_conn_tick(b.conn, b.f->now_ms), t0 + 1200);
    b.f->now_ms = t0 + 1100;
    settle(&b); /* the client acknowledges the ping */
    b.f->now_ms = t0 + 1200;
    assert_int_equal(grpc_conn_tick(b.conn, b.f->now_ms), t0 + 2100);
    b.f->now_ms = t0 + 2100;
    assert_int_equal(grpc_conn_tick(b.conn, b.f->now_ms), t0 + 2300);
    b.f->now_ms = t0 + 2300; /* no acknowledgment */
    assert_int_equal(grpc_conn_tick(b.conn, b.f->now_ms), 0);
    bed_free(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bidi_stream_runs_to_completion),
        cmocka_unit_test(server_can_fail_a_stream),
        cmocka_unit_test(a_paused_stream_closes_its_window),
        cmocka_unit_test(responses_are_flow_controlled),
        cmocka_unit_test(large_parts_are_sent_without_copying),
        cmocka_unit_test(a_partly_sent_reference_counts_in_full),
        cmocka_unit_test(response_budget_is_global),
        cmocka_unit_test(unary_responses_are_never_rejected),
        cmocka_unit_test(many_large_requests_share_the_budget),
        cmocka_unit_test(large_requests_are_charged_until_finished),
        cmocka_unit_test(incomplete_request_times_out),
        cmocka_unit_test(a_trickle_is_no_progress),
        cmocka_unit_test(stream_may_idle_between_messages),
        cmocka_unit_test(drain_lets_calls_finish),
        cmocka_unit_test(server_keepalive_detects_dead_client),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
