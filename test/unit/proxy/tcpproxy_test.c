/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the TCP proxy on a simulated network with one client host and two members.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "proxy/tcpproxy.h"
#include "sim/world/sim.h"

enum { ENDS_MAX = 8, RETRY_MS = 1000, WINDOW = 1000 };

struct end {
    struct env_conn *conn;
    struct buf got;
    int eofs, closes, close_err;
};

static struct sim *sim;
static struct sim_host *client_host, *proxy_host, *member_hosts[2];
static struct tcpproxy *forward;
static struct env_listener *listeners[2];
static struct end clients[ENDS_MAX];
static struct end served[2][ENDS_MAX]; /* accepted by each member */
static size_t served_count[2];
static int stops;

static void end_data(void *arg, struct slice bytes)
{
    buf_append_slice(&((struct end *)arg)->got, bytes);
}

static void end_eof(void *arg)
{
    ((struct end *)arg)->eofs++;
}

static void end_drain(void *arg)
{
    (void)arg;
}

static void end_close(void *arg, int err)
{
    struct end *e = arg;
    e->conn = NULL;
    e->closes++;
    e->close_err = err;
}

static const struct env_conn_events end_events = {end_data, end_eof, end_drain, end_close};

static void on_accept(void *arg, struct env_conn *conn)
{
    size_t i = (size_t)((struct sim_host **)arg - member_hosts);
    struct end *e = &served[i][served_count[i]++];
    e->conn = conn;
    conn->events = &end_events;
    conn->arg = e;
}

static void listen_member(size_t i)
{
    struct env *env = sim_host_env(member_hosts[i]);
    assert_int_equal(env->net->ops->listen(env->net, "0.0.0.0:2379", NULL, on_accept,
                                           &member_hosts[i], &listeners[i]),
                     0);
}

static int setup(void **state)
{
    (void)state;
    memset(clients, 0, sizeof(clients));
    memset(served, 0, sizeof(served));
    memset(served_count, 0, sizeof(served_count));
    stops = 0;
    sim = sim_create(3);
    struct sim_net_options net = {.window_bytes = WINDOW};
    sim_net_options_set(sim, &net);
    client_host = sim_host_add(sim, "client");
    proxy_host = sim_host_add(sim, "proxy");
    member_hosts[0] = sim_host_add(sim, "m0");
    member_hosts[1] = sim_host_add(sim, "m1");
    listen_member(0);
    listen_member(1);
    struct proxy_targets t = {0};
    proxy_targets_add(&t, SLICE_LIT("m0:2379"), 0, 0);
    proxy_targets_add(&t, SLICE_LIT("m1:2379"), 0, 0);
    struct tcpproxy_options o = {.env = sim_host_env(proxy_host),
                                 .listen_addr = "0.0.0.0:23790",
                                 .targets = &t,
                                 .retry_delay_ms = RETRY_MS,
                                 .connections_max = 3};
    int err = tcpproxy_create(&o, &forward);
    proxy_targets_deinit(&t);
    return err;
}

static void on_stopped(void *arg)
{
    (void)arg;
    stops++;
}

static int teardown(void **state)
{
    (void)state;
    if (stops == 0) {
        tcpproxy_stop(forward, on_stopped, NULL);
        sim_advance_ms(sim, TCPPROXY_FLUSH_MS + 1000);
    }
    assert_int_equal(stops, 1);
    tcpproxy_destroy(forward);
    sim_destroy(sim);
    for (size_t i = 0; i < ENDS_MAX; i++) {
        buf_deinit(&clients[i].got);
        buf_deinit(&served[0][i].got);
        buf_deinit(&served[1][i].got);
    }
    return 0;
}

static void open_client_from(struct sim_host *host, size_t i)
{
    struct env_net *net = sim_host_env(host)->net;
    assert_int_equal(
        net->ops->connect(net, "proxy:23790", 5000, &end_events, &clients[i], &clients[i].conn), 0);
    sim_advance_ms(sim, 10);
}

static void open_client(size_t i)
{
    open_client_from(client_host, i);
}

static void write_text(struct end *e, const char *text)
{
    struct slice s = slice_cstr(text);
    e->conn->ops->write(e->conn, &s, 1);
    sim_advance_ms(sim, 10);
}

static void close_end(struct end *e)
{
    e->conn->ops->close(e->conn, 1000);
    sim_advance_ms(sim, 10);
}

static void assert_got(const struct end *e, const char *text)
{
    assert_true(slice_equal_cstr(buf_slice(&e->got), text));
}

static void connections_are_proxied_round_robin(void **state)
{
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        open_client(i);
        write_text(&clients[i], "question");
    }
    assert_int_equal(served_count[0], 2);
    assert_int_equal(served_count[1], 1);
    assert_got(&served[1][0], "question");
    write_text(&served[1][0], "answer");
    assert_got(&clients[1], "answer");
    assert_int_equal(clients[0].got.len, 0);
    close_end(&clients[1]);
    assert_int_equal(served[1][0].eofs, 1);
    assert_int_equal(served[1][0].closes, 0); /* it may still respond */
    close_end(&served[1][0]);
    assert_int_equal(tcpproxy_count(forward), 2);
}

static void half_close_is_forwarded(void **state)
{
    (void)state;
    open_client(0);
    write_text(&clients[0], "all of it");
    clients[0].conn->ops->half_close(clients[0].conn);
    sim_advance_ms(sim, 10);
    struct end *member = &served[0][0];
    assert_int_equal(member->eofs, 1);
    assert_int_equal(clients[0].eofs, 0);
    write_text(member, "late answer");
    assert_got(&clients[0], "late answer");
    close_end(member);
    assert_int_equal(clients[0].eofs, 1);
    close_end(&clients[0]);
    assert_int_equal(tcpproxy_count(forward), 0);
}

/* The data in flight is limited to the windows of both connections plus the proxy's queue. */
static void slow_reader_applies_backpressure(void **state)
{
    (void)state;
    static uint8_t piece[TCPPROXY_QUEUE_BYTES / 4];
    struct slice bytes = slice_make(piece, sizeof(piece));
    open_client(0);
    struct env_conn *from = clients[0].conn;
    struct end *member = &served[0][0];
    member->conn->ops->read_pause(member->conn);
    size_t sent = 0;
    for (int i = 0; i < 100; i++) {
        if (from->ops->queued(from) == 0) {
            from->ops->write(from, &bytes, 1);
            sent += bytes.len;
        }
        sim_advance_ms(sim, 100);
    }
    assert_true(sent >= TCPPROXY_QUEUE_BYTES);
    assert_true(sent <= 2 * TCPPROXY_QUEUE_BYTES);
    member->conn->ops->read_resume(member->conn);
    sim_advance_ms(sim, 1000);
    assert_int_equal(member->got.len, sent);
    assert_int_equal(from->ops->queued(from), 0);
}

static void dead_member_is_skipped_until_it_recovers(void **state)
{
    (void)state;
    listeners[0]->ops->close(listeners[0]);
    open_client(0); /* m0 refuses, so m1 gets the connection */
    assert_int_equal(served_count[1], 1);
    open_client(1);
    assert_int_equal(served_count[1], 2);
    listen_member(0);
    open_client(2); /* m0 is still skipped */
    assert_int_equal(served_count[0], 0);
    assert_int_equal(served_count[1], 3);
    sim_advance_ms(sim, RETRY_MS);
    assert_int_equal(served_count[0], 1); /* the retry probe succeeded */
    close_end(&clients[2]);
    close_end(&served[1][2]);
    open_client(3);
    open_client(4);
    assert_int_equal(served_count[0], 2);
}

static void without_any_member_connections_are_closed(void **state)
{
    (void)state;
    listeners[0]->ops->close(listeners[0]);
    listeners[1]->ops->close(listeners[1]);
    open_client(0);
    assert_int_equal(clients[0].eofs, 1);
    assert_int_equal(tcpproxy_count(forward), 0);
    sim_advance_ms(sim, 10 * RETRY_MS); /* the probes keep failing */
    listen_member(1);
    sim_advance_ms(sim, 2 * RETRY_MS);
    open_client(1);
    write_text(&clients[1], "x");
    assert_got(&served[1][1], "x");
}

static void member_reset_closes_only_its_client(void **state)
{
    (void)state;
    open_client(0);
    open_client(1);
    write_text(&served[0][0], "last words");
    sim_conn_reset(served[0][0].conn);
    sim_advance_ms(sim, 10);
    assert_got(&clients[0], "last words");
    assert_int_equal(clients[0].eofs, 1);
    assert_int_equal(tcpproxy_count(forward), 1);
    write_text(&clients[1], "still here");
    assert_got(&served[1][0], "still here");
}

static void client_reset_during_dial_frees_the_connection(void **state)
{
    (void)state;
    sim_net_cut(sim, "proxy", "m0", true);
    open_client(0);
    assert_int_equal(tcpproxy_count(forward), 1);
    sim_conn_reset(clients[0].conn);
    sim_advance_ms(sim, TCPPROXY_CONNECT_MS + 10);
    assert_int_equal(tcpproxy_count(forward), 0);
}

static void above_the_maximum_addresses_get_a_fair_share(void **state)
{
    (void)state;
    for (size_t i = 0; i < 5; i++) {
        open_client(i);
    }
    assert_int_equal(tcpproxy_count(forward), 3);
    assert_int_equal(served_count[0] + served_count[1], 3);
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(clients[i].eofs + clients[i].closes > 0, i >= 3);
    }

    struct sim_host *other = sim_host_add(sim, "other");
    open_client_from(other, 5); /* replaces the newest connection of the first address */
    write_text(&clients[5], "admitted");
    assert_got(&served[1][1], "admitted");
    assert_true(clients[2].eofs + clients[2].closes > 0);
    open_client_from(other, 6); /* exceeds its share of 3 / 2 */
    assert_true(clients[6].eofs + clients[6].closes > 0);
    assert_int_equal(tcpproxy_count(forward), 3);
    write_text(&clients[0], "oldest");
    assert_got(&served[0][0], "oldest");
}

static void stopping_flushes_what_was_received(void **state)
{
    (void)state;
    static uint8_t big[10 * WINDOW];
    struct slice bytes = slice_make(big, sizeof(big));
    open_client(0);
    struct env_conn *from = served[0][0].conn;
    clients[0].conn->ops->read_pause(clients[0].conn);
    from->ops->write(from, &bytes, 1);
    sim_advance_ms(sim, 10);
    tcpproxy_stop(forward, on_stopped, NULL);
    sim_advance_ms(sim, 10);
    assert_int_equal(stops, 0);
    clients[0].conn->ops->read_resume(clients[0].conn);
    sim_advance_ms(sim, 10);
    assert_int_equal(stops, 1);
    assert_int_equal(clients[0].got.len, sizeof(big));
    assert_int_equal(clients[0].eofs, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(connections_are_proxied_round_robin, setup, teardown),
        cmocka_unit_test_setup_teardown(half_close_is_forwarded, setup, teardown),
        cmocka_unit_test_setup_teardown(slow_reader_applies_backpressure, setup, teardown),
        cmocka_unit_test_setup_teardown(dead_member_is_skipped_until_it_recovers, setup, teardown),
        cmocka_unit_test_setup_teardown(without_any_member_connections_are_closed, setup, teardown),
        cmocka_unit_test_setup_teardown(member_reset_closes_only_its_client, setup, teardown),
        cmocka_unit_test_setup_teardown(client_reset_during_dial_frees_the_connection, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(above_the_maximum_addresses_get_a_fair_share, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(stopping_flushes_what_was_received, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
