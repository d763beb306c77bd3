/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the HTTP connection pool against a hand-driven server.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fixture.h"

#define OK "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

enum { IDLE_MAX = 8, MANY = IDLE_MAX + 2 };

struct outcome {
    bool must_not_repeat; /* input */
    int err, status;
    unsigned count;
};

static void on_response(void *arg, const struct net_response *a)
{
    struct outcome *g = arg;
    g->err = a->err;
    g->status = a->status;
    g->count++;
}

static struct net_request_handle *request_start(struct peer_fixture *b, struct net_conn_pool *pool,
                                                struct outcome *g)
{
    struct strv urls = {NULL, 0};
    strv_add(&urls, SLICE_LIT("http://them:2380"));
    struct net_request q = {.env = b->local_env,
                            .pool = pool,
                            .urls = &urls,
                            .method = "POST",
                            .is_idempotent = !g->must_not_repeat,
                            .path = "/leases",
                            .body = SLICE_LIT("x"),
                            .url_timeout_ms = 1000,
                            .on_response = on_response,
                            .arg = g};
    struct net_request_handle *a = net_request_start(&q);
    strv_deinit(&urls);
    return a;
}

static unsigned requests_in(const struct raw_conn *r)
{
    unsigned n = 0;
    for (size_t i = 0; i + 5 <= r->got.len; i++) {
        n += memcmp(r->got.data + i, "POST ", 5) == 0 ? 1 : 0;
    }
    return n;
}

/* Completes one request and asserts that it used accepted connection number `at`. */
static void exchange(struct peer_fixture *b, struct net_conn_pool *pool, size_t at,
                     const char *response)
{
    struct outcome g = {.err = -1};
    (void)request_start(b, pool, &g);
    sim_advance_ms(b->sim, 20);
    assert_int_equal(b->accepted_count, at + 1);
    raw_send(b, &b->accepted[at], response);
    sim_advance_ms(b->sim, 20);
    assert_true(g.count == 1 && g.err == 0 && g.status == 200);
}

static struct net_conn_pool *peer_pool_create(struct peer_fixture *b)
{
    return net_conn_pool_create(b->local_env, IDLE_MAX, NET_REQUEST_IDLE_MS);
}

static void connection_is_reused(void **state)
{
    struct peer_fixture *b = *state;
    struct net_conn_pool *pool = peer_pool_create(b);
    for (unsigned i = 0; i < 5; i++) {
        exchange(b, pool, 0, OK);
    }
    assert_int_equal(requests_in(&b->accepted[0]), 5);
    sim_advance_ms(b->sim, 1000);
    assert_false(b->accepted[0].is_eof);
    sim_advance_ms(b->sim, 2000);
    assert_true(b->accepted[0].is_eof); /* closed when idle */
    exchange(b, pool, 1, OK);
    net_conn_pool_stop(pool);
    sim_advance_ms(b->sim, 20);
    assert_true(b->accepted[1].is_eof);
    exchange(b, pool, 2, OK); /* a stopped pool keeps no connection */
    sim_advance_ms(b->sim, 20);
    assert_true(b->accepted[2].is_eof);
    net_conn_pool_destroy(pool);
}

static void no_reuse_without_a_pool(void **state)
{
    struct peer_fixture *b = *state;
    exchange(b, NULL, 0, OK);
    exchange(b, NULL, 1, OK);
}

static void unusable_connection_is_not_pooled(void **state)
{
    struct peer_fixture *b = *state;
    struct outcome g = {.err = -1};
    struct net_conn_pool *pool = peer_pool_create(b);
    exchange(b, pool, 0, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
    exchange(b, pool, 1, OK);
    raw_close(&b->accepted[1]); /* detected before the next request */
    sim_advance_ms(b->sim, 100);
    exchange(b, pool, 2, OK);
    net_request_cancel(
        request_start(b, pool, &g)); /* its late response must not reach the next request */
    exchange(b, pool, 3, OK);
    assert_int_equal(g.count, 0);
    net_conn_pool_destroy(pool);
}

/* A pooled connection closes with a request in flight. The request is retried once on a new one. */
static void closed_connection_is_retried_once(void **state)
{
    struct peer_fixture *b = *state;
    struct outcome g = {.err = -1};
    struct net_conn_pool *pool = peer_pool_create(b);
    exchange(b, pool, 0, OK);
    raw_close(&b->accepted[0]);
    (void)request_start(b, pool, &g);
    sim_advance_ms(b->sim, 20);
    assert_int_equal(b->accepted_count, 2);
    assert_int_equal(g.count, 0);
    raw_send(b, &b->accepted[1], OK);
    sim_advance_ms(b->sim, 20);
    assert_true(g.count == 1 && g.err == 0);
    /* If the new connection closes too, the request fails. */
    raw_close(&b->accepted[1]);
    (void)request_start(b, pool, &g);
    sim_advance_ms(b->sim, 20);
    assert_int_equal(b->accepted_count, 3);
    raw_close(&b->accepted[2]);
    sim_advance_ms(b->sim, 20);
    assert_true(g.count == 2 && g.err != 0);
    /* A timeout is not retried. */
    exchange(b, pool, 3, OK);
    (void)request_start(b, pool, &g);
    sim_advance_ms(b->sim, 1100);
    assert_true(g.count == 3 && g.err == ERR_TIMED_OUT);
    assert_int_equal(b->accepted_count, 4);
    net_conn_pool_destroy(pool);
}

static void other_requests_are_sent_at_most_once(void **state)
{
    struct peer_fixture *b = *state;
    struct outcome g = {.must_not_repeat = true};
    struct net_conn_pool *pool = peer_pool_create(b);
    exchange(b, pool, 0, OK);
    (void)request_start(b, pool, &g);
    sim_advance_ms(b->sim, 20);
    assert_int_equal(requests_in(&b->accepted[0]), 1); /* the pooled connection could be stale */
    assert_int_equal(requests_in(&b->accepted[1]), 1);
    raw_close(&b->accepted[1]);
    sim_advance_ms(b->sim, 20);
    assert_true(g.count == 1 && g.err != 0);
    assert_int_equal(b->accepted_count, 2);
    net_conn_pool_destroy(pool);
}

static void pool_size_is_limited(void **state)
{
    struct peer_fixture *b = *state;
    struct outcome g[MANY] = {{0}};
    struct net_conn_pool *pool = peer_pool_create(b);
    for (size_t i = 0; i < MANY; i++) {
        (void)request_start(b, pool, &g[i]);
    }
    sim_advance_ms(b->sim, 200);
    assert_int_equal(b->accepted_count, MANY);
    for (size_t i = 0; i < MANY; i++) {
        raw_send(b, &b->accepted[i], OK);
    }
    sim_advance_ms(b->sim, 20);
    unsigned open = 0;
    for (size_t i = 0; i < MANY; i++) {
        assert_true(g[i].count == 1 && g[i].err == 0);
        open += b->accepted[i].is_eof ? 0 : 1;
    }
    assert_int_equal(open, IDLE_MAX);
    net_conn_pool_destroy(pool);
}

/* A connection for each would mean as many TLS handshakes in one iteration of the event loop. */
static void burst_shares_a_few_connections(void **state)
{
    enum { BURST = 20 };
    struct peer_fixture *b = *state;
    struct outcome g = {0};
    unsigned answered[BURST] = {0};
    struct net_conn_pool *pool = peer_pool_create(b);
    for (size_t i = 0; i < BURST; i++) {
        (void)request_start(b, pool, &g);
    }
    net_request_cancel(request_start(b, pool, &g));
    for (int ms = 0; ms < 200; ms++) {
        sim_advance_ms(b->sim, 1);
        for (size_t i = 0; i < b->accepted_count; i++) {
            for (; answered[i] < requests_in(&b->accepted[i]); answered[i]++) {
                raw_send(b, &b->accepted[i], OK);
            }
        }
    }
    assert_true(g.count == BURST && g.err == 0);
    assert_true(b->accepted_count >= 2 && b->accepted_count <= BURST / 2);
    net_conn_pool_destroy(pool);
}

#define CASE(f) cmocka_unit_test_setup_teardown(f, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(connection_is_reused),
        CASE(no_reuse_without_a_pool),
        CASE(unusable_connection_is_not_pooled),
        CASE(closed_connection_is_retried_once),
        CASE(other_requests_are_sent_at_most_once),
        CASE(burst_shares_a_few_connections),
        CASE(pool_size_is_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
