/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of os/conn, os/connect and os/listener over loopback TCP and Unix sockets.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/limits.h"
#include "os/net_internal.h"
#include "os/os.h"
#include "test/unit/os/tests.h"

enum { BIG_BYTES = 8 << 20, TIMEOUT_MS = 5000 };

static struct env *env;

/* One side of a connection, with a record of its events. */
struct endpoint {
    struct env_conn *conn;
    struct buf got;
    size_t got_bytes; /* counted even if `got` is not kept */
    int drains, eofs, closes;
    int close_err;
    bool is_echo; /* writes received bytes back */
    bool keeps_bytes;
    bool closes_on_eof;
    size_t stop_at_bytes;
    int *stop_at_closes; /* the loop stops when this counter reaches 0 */
};

static void end_data(void *arg, struct slice bytes)
{
    struct endpoint *e = arg;
    assert_int_equal(e->closes, 0);
    e->got_bytes += bytes.len;
    if (e->keeps_bytes) {
        buf_append_slice(&e->got, bytes);
    }
    if (e->is_echo) {
        e->conn->ops->write(e->conn, &bytes, 1);
    }
    if (e->stop_at_bytes > 0 && e->got_bytes >= e->stop_at_bytes) {
        os_loop_stop(env);
    }
}

static void end_eof(void *arg)
{
    struct endpoint *e = arg;
    e->eofs++;
    if (e->closes_on_eof) {
        e->conn->ops->close(e->conn, 100);
    }
}

static void end_drain(void *arg)
{
    ((struct endpoint *)arg)->drains++;
}

static void end_close(void *arg, int err)
{
    struct endpoint *e = arg;
    e->closes++;
    e->close_err = err;
    e->conn = NULL;
    if (e->stop_at_closes != NULL && --*e->stop_at_closes == 0) {
        os_loop_stop(env);
    }
}

static const struct env_conn_events end_events = {end_data, end_eof, end_drain, end_close};

static struct endpoint client, server;
static struct env_listener *listener;
static bool rejects_connections;

static void on_accept(void *arg, struct env_conn *conn)
{
    assert_ptr_equal(arg, &server);
    if (rejects_connections) {
        return; /* a connection without event handlers is dropped */
    }
    assert_null(server.conn);
    server.conn = conn;
    conn->events = &end_events;
    conn->arg = &server;
}

static int setup(void **state)
{
    (void)state;
    test_dir_make();
    memset(&client, 0, sizeof(client));
    memset(&server, 0, sizeof(server));
    client.keeps_bytes = server.keeps_bytes = true;
    listener = NULL;
    rejects_connections = false;
    return os_env_create(NULL, &env);
}

static int teardown(void **state)
{
    (void)state;
    os_env_destroy(env);
    buf_deinit(&client.got);
    buf_deinit(&server.got);
    test_dir_remove();
    return 0;
}

/* ---- deferrable connections ---- */

enum { BURST = 12, WORK_MS = LIMIT_LOOP_ITERATION_MS / 2 + 1 };

struct burst {
    struct env_listener *listener;
    size_t count;
    size_t handled;      /* deferrable connections handled so far */
    size_t in_iteration; /* of these, in the current loop iteration */
    size_t iteration_max;
    size_t before; /* number handled before the urgent connection */
    bool has_urgent;
};

static struct burst burst;

static void iteration_done(void *arg)
{
    (void)arg;
    burst.in_iteration = 0;
}

static void burst_data(void *arg, struct slice bytes)
{
    bool may_wait = *(bool *)arg;
    assert_int_equal(bytes.len, 1);
    if (!may_wait) {
        burst.has_urgent = true;
        burst.before = burst.handled;
        return;
    }
    if (burst.in_iteration++ == 0) {
        env->exec->ops->defer(env->exec, iteration_done, NULL);
    }
    burst.iteration_max =
        burst.in_iteration > burst.iteration_max ? burst.in_iteration : burst.iteration_max;
    for (uint64_t end_ns = os_mono_ns() + WORK_MS * 1000000; os_mono_ns() < end_ns;) {
    }
    if (++burst.handled == BURST) {
        os_loop_stop(env);
    }
}

static void burst_event(void *arg)
{
    (void)arg;
}

static void burst_close(void *arg, int err)
{
    (void)arg;
    (void)err;
}

static const struct env_conn_events burst_events = {burst_data, burst_event, burst_event,
                                                    burst_close};

static void burst_accept(void *arg, struct env_conn *conn)
{
    (void)arg;
    conn->events = &burst_events;
    struct os_conn *c = container_of(conn, struct os_conn, base);
    assert_true(c->can_postpone);
    c->can_postpone = burst.count != BURST; /* the last connection is urgent */
    conn->arg = &c->can_postpone;
    burst.count++;
    if (burst.count == BURST + 1) {
        os_loop_stop(env);
    }
}

/* All connections send at once, and each takes half of the iteration budget. Each iteration must
 * handle only a few of them, and the urgent connection must not wait for all the others. */
static void burst_is_spread_over_iterations(void **state)
{
    (void)state;
    int fds[BURST + 1];
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    memset(&burst, 0, sizeof(burst));
    assert_int_equal(
        env->net->ops->listen(env->net, "127.0.0.1:0", NULL, burst_accept, NULL, &burst.listener),
        0);
    const char *name = burst.listener->ops->local_name(burst.listener);
    to.sin_port = htons((uint16_t)atoi(strrchr(name, ':') + 1));
    for (size_t i = 0; i <= BURST; i++) {
        fds[i] = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(fds[i], (struct sockaddr *)&to, sizeof(to)), 0);
    }
    os_loop_run(env);
    for (size_t i = 0; i <= BURST; i++) {
        assert_int_equal(write(fds[i], "x", 1), 1);
    }
    os_loop_run(env);
    assert_int_equal(burst.handled, BURST);
    assert_true(burst.has_urgent && burst.before < BURST / 2);
    assert_true(burst.iteration_max < BURST / 2);
    for (size_t i = 0; i <= BURST; i++) {
        (void)close(fds[i]);
    }
    burst.listener->ops->close(burst.listener);
}

static void listen_at(const char *addr)
{
    assert_int_equal(env->net->ops->listen(env->net, addr, NULL, on_accept, &server, &listener), 0);
}

static void connect_to(const char *addr, uint64_t timeout_ms)
{
    assert_int_equal(
        env->net->ops->connect(env->net, addr, timeout_ms, &end_events, &client, &client.conn), 0);
}

static void connect_pair(const char *addr)
{
    listen_at(addr);
    char where[300];
    snprintf(where, sizeof(where), "%s%s", addr[0] == 'u' ? "unix:" : "",
             listener->ops->local_name(listener));
    connect_to(where, TIMEOUT_MS);
    for (int i = 0; i < 500 && (server.conn == NULL || client.drains == 0); i++) {
        os_loop_run_for(env, 10);
    }
    assert_non_null(server.conn);
    assert_int_equal(client.drains, 1);
}

static void write_text(struct endpoint *e, const char *text)
{
    struct slice s = slice_cstr(text);
    e->conn->ops->write(e->conn, &s, 1);
}

static void run_until_closes(int count)
{
    int left = count;
    client.stop_at_closes = server.stop_at_closes = &left;
    os_loop_run_for(env, TIMEOUT_MS);
    client.stop_at_closes = server.stop_at_closes = NULL;
    assert_int_equal(left, 0);
}

static void echo_over(const char *addr)
{
    connect_pair(addr);
    server.is_echo = true;
    const struct slice parts[] = {SLICE_LIT("hello "), SLICE_NULL, SLICE_LIT("world")};
    client.stop_at_bytes = 11;
    client.conn->ops->write(client.conn, parts, 3);
    assert_int_equal(client.conn->ops->queued(client.conn), 0);
    os_loop_run_for(env, TIMEOUT_MS);
    assert_true(slice_equal_cstr(buf_slice(&client.got), "hello world"));
    server.closes_on_eof = true;
    client.conn->ops->close(client.conn, 1000);
    assert_non_null(client.conn); /* on_close is never called from within close */
    run_until_closes(2);
    assert_int_equal(server.eofs, 1);
    assert_int_equal(server.close_err, 0);
    assert_int_equal(client.close_err, 0);
    assert_int_equal(client.drains, 1);
}

static void paused_listener_accepts_later(void **state)
{
    (void)state;
    listen_at("127.0.0.1:0");
    listener->ops->set_paused(listener, true);
    connect_to(listener->ops->local_name(listener), TIMEOUT_MS);
    for (int i = 0; i < 500 && client.drains == 0; i++) {
        os_loop_run_for(env, 10);
    }
    write_text(&client, "early");
    os_loop_run_for(env, 10);
    assert_null(server.conn);
    server.stop_at_bytes = 5;
    listener->ops->set_paused(listener, false);
    os_loop_run_for(env, TIMEOUT_MS);
    assert_true(slice_equal_cstr(buf_slice(&server.got), "early"));
}

static void echo_over_ipv4(void **state)
{
    (void)state;
    echo_over("127.0.0.1:0");
    assert_memory_equal(listener->ops->local_name(listener), "127.0.0.1:", 10);
}

static void echo_over_ipv6(void **state)
{
    (void)state;
    struct env_listener *probe;
    if (env->net->ops->listen(env->net, "[::1]:0", NULL, on_accept, &server, &probe) != 0) {
        print_message("skipped: no IPv6 here\n");
        skip();
    }
    probe->ops->close(probe);
    echo_over("[::1]:0");
}

static void echo_over_localhost(void **state)
{
    (void)state;
    echo_over("localhost:0");
}

static void echo_over_unix(void **state)
{
    (void)state;
    char addr[300];
    snprintf(addr, sizeof(addr), "unix:%s", test_path("sock"));
    echo_over(addr);
    assert_string_equal(listener->ops->local_name(listener), test_path("sock"));
    listener->ops->close(listener);
    assert_int_equal(access(test_path("sock"), F_OK), -1);
}

static void a_host_name_is_resolved(void **state)
{
    (void)state;
    listen_at("127.0.0.1:0");
    char addr[64];
    snprintf(addr, sizeof(addr), "localhost:%s",
             strrchr(listener->ops->local_name(listener), ':') + 1);
    connect_to(addr, TIMEOUT_MS);
    write_text(&client, "early"); /* before the connection is established */
    server.stop_at_bytes = 5;
    os_loop_run_for(env, TIMEOUT_MS);
    assert_true(slice_equal_cstr(buf_slice(&server.got), "early"));
    assert_memory_equal(server.conn->ops->peer_name(server.conn), "127.0.0.1:", 10);
    assert_string_equal(client.conn->ops->peer_name(client.conn),
                        listener->ops->local_name(listener));
}

static void addresses_alternate_between_families(void **state)
{
    (void)state;
    static const char *const rows[][3] = {
        {"::1 ::2 ::3 1.0.0.1 1.0.0.2", "", "::1 1.0.0.1 ::2 1.0.0.2 ::3"},
        {"::1 ::2 1.0.0.1 1.0.0.2", "1.0.0.2", "1.0.0.2 ::1 1.0.0.1 ::2"},
        {"1.0.0.1 1.0.0.1 1.0.0.2", "1.0.0.9", "1.0.0.1 1.0.0.2"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct strv ips = {0}, ordered = {0};
        struct buf text = BUF_INIT;
        strv_split(&ips, rows[i][0], ' ');
        os_ips_order(&ips, rows[i][1], &ordered);
        strv_join(&text, &ordered, " ");
        assert_string_equal(buf_cstr(&text), rows[i][2]);
        buf_deinit(&text);
        strv_deinit(&ordered);
        strv_deinit(&ips);
    }
}

static bool was_name_match;

static void on_name_checked(struct env_name_check *check, bool is_match)
{
    (void)check;
    was_name_match = is_match;
    os_loop_stop(env);
}

static bool has_name(const char *ip, const char *list)
{
    struct env_name_check check = {.on_done = on_name_checked};
    struct strv names = {0};
    strv_split(&names, list, ' ');
    assert_int_equal(env->net->ops->name_check_start(env->net, ip, &names, &check), 0);
    strv_deinit(&names);
    os_loop_run(env);
    assert_null(check.state);
    return was_name_match;
}

/* Relies only on localhost, which every machine resolves. */
static void addresses_are_checked_against_names(void **state)
{
    (void)state;
    assert_true(has_name("127.0.0.1", "nowhere.invalid localhost"));
    assert_false(has_name("127.0.0.1", "nowhere.invalid *.nowhere.invalid ocalhost *.localhost"));
    assert_false(has_name("no address", "localhost"));
    assert_false(has_name("@", "localhost"));
    assert_false(has_name("127.0.0.1", ""));
    assert_false(has_name("192.0.2.1", "localhost"));
}

static void wildcard_listener_accepts_ipv4(void **state)
{
    (void)state;
    listen_at("0.0.0.0:0");
    char addr[64];
    snprintf(addr, sizeof(addr), "127.0.0.1:%s",
             strrchr(listener->ops->local_name(listener), ':') + 1);
    connect_to(addr, TIMEOUT_MS);
    write_text(&client, "x");
    server.stop_at_bytes = 1;
    os_loop_run_for(env, TIMEOUT_MS);
    assert_memory_equal(server.conn->ops->peer_name(server.conn), "127.0.0.1:", 10);
}

static void connects_from_source_address(void **state)
{
    (void)state;
    assert_int_equal(os_env_source_set(env, "localhost"), ERR_INVALID);
    assert_int_equal(os_env_source_set(env, "127.0.0.7"), 0);
    connect_pair("127.0.0.1:0");
    assert_memory_equal(server.conn->ops->peer_name(server.conn), "127.0.0.7:", 10);
}

static void a_source_of_another_family_is_not_used(void **state)
{
    (void)state;
    assert_int_equal(os_env_source_set(env, "2001:db8::1"), 0);
    connect_pair("127.0.0.1:0");
    assert_memory_equal(server.conn->ops->peer_name(server.conn), "127.0.0.1:", 10);
}

static void non_local_source_address_fails(void **state)
{
    (void)state;
    assert_int_equal(os_env_source_set(env, "203.0.113.1"), 0);
    listen_at("127.0.0.1:0");
    connect_to(listener->ops->local_name(listener), TIMEOUT_MS);
    run_until_closes(1);
    assert_int_not_equal(client.close_err, 0);
}

static void writes_beyond_socket_buffer_are_queued(void **state)
{
    (void)state;
    connect_pair("127.0.0.1:0");
    uint8_t *big = mem_alloc(BIG_BYTES);
    for (size_t i = 0; i < BIG_BYTES; i++) {
        big[i] = (uint8_t)(i * 31 + i / 4096);
    }
    server.conn->ops->read_pause(server.conn);
    struct slice halves[2] = {slice_make(big, BIG_BYTES / 2),
                              slice_make(big + BIG_BYTES / 2, BIG_BYTES / 2)};
    client.conn->ops->write(client.conn, halves, 2);
    size_t queued = client.conn->ops->queued(client.conn);
    assert_true(queued > 0 && queued < BIG_BYTES);
    write_text(&client, "tail");
    assert_int_equal(client.conn->ops->queued(client.conn), queued + 4);
    os_loop_run_for(env, 20);
    assert_int_equal(server.got_bytes, 0);
    assert_int_equal(client.drains, 1);
    server.conn->ops->read_resume(server.conn);
    server.stop_at_bytes = BIG_BYTES + 4;
    os_loop_run_for(env, TIMEOUT_MS);
    assert_int_equal(server.got.len, BIG_BYTES + 4);
    assert_memory_equal(server.got.data, big, BIG_BYTES);
    assert_memory_equal(server.got.data + BIG_BYTES, "tail", 4);
    assert_int_equal(client.conn->ops->queued(client.conn), 0);
    assert_int_equal(client.drains, 2);
    mem_free(big);
}

static void close_flushes_what_is_queued(void **state)
{
    (void)state;
    connect_pair("127.0.0.1:0");
    uint8_t *big = mem_zalloc(BIG_BYTES);
    struct slice all = slice_make(big, BIG_BYTES);
    server.keeps_bytes = false;
    server.closes_on_eof = true;
    client.conn->ops->write(client.conn, &all, 1);
    client.conn->ops->close(client.conn, TIMEOUT_MS);
    /* dropped, because it follows the close */
    client.conn->ops->write(client.conn, &all, 1);
    run_until_closes(2);
    assert_int_equal(server.got_bytes, BIG_BYTES);
    assert_int_equal(server.eofs, 1);
    assert_int_equal(client.close_err, 0);
    mem_free(big);
}

static void flush_on_close_times_out(void **state)
{
    (void)state;
    connect_pair("127.0.0.1:0");
    uint8_t *big = mem_zalloc(BIG_BYTES);
    struct slice all = slice_make(big, BIG_BYTES);
    server.conn->ops->read_pause(server.conn);
    client.conn->ops->write(client.conn, &all, 1);
    uint64_t begin = env_mono_ms(env);
    client.conn->ops->close(client.conn, 50);
    run_until_closes(1);
    assert_int_equal(client.closes, 1);
    assert_true(env_mono_ms(env) - begin >= 49);
    mem_free(big);
}

static void response_survives_close_with_unread_input(void **state)
{
    (void)state;
    connect_pair("127.0.0.1:0");
    /* The server responds and closes with unread input. Unless it waits for the client's FIN, the
     * kernel sends a reset, which may discard the response. */
    server.conn->ops->read_pause(server.conn);
    write_text(&client, "request that nobody reads");
    os_loop_run_for(env, 5);
    write_text(&server, "answer");
    server.conn->ops->close(server.conn, 1000);
    client.closes_on_eof = true;
    run_until_closes(2);
    assert_true(slice_equal_cstr(buf_slice(&client.got), "answer"));
    assert_int_equal(client.close_err, 0);
    assert_int_equal(server.got_bytes, 0);
}

static void response_arrives_after_half_close(void **state)
{
    (void)state;
    static uint8_t big[BIG_BYTES];
    struct slice bytes = slice_make(big, sizeof(big));
    connect_pair("127.0.0.1:0");
    server.keeps_bytes = false;
    client.conn->ops->write(client.conn, &bytes, 1);
    assert_true(client.conn->ops->queued(client.conn) > 0);
    client.conn->ops->half_close(client.conn);
    write_text(&client, "too late");
    for (int i = 0; i < 500 && server.eofs == 0; i++) {
        os_loop_run_for(env, 10);
    }
    assert_int_equal(server.eofs, 1);
    assert_int_equal(server.got_bytes, BIG_BYTES); /* EOF follows the queued data */
    write_text(&server, "answer");
    server.conn->ops->close(server.conn, 1000);
    client.closes_on_eof = true;
    run_until_closes(2);
    assert_true(slice_equal_cstr(buf_slice(&client.got), "answer"));
}

static void a_reset_is_an_error(void **state)
{
    (void)state;
    connect_pair("127.0.0.1:0");
    server.conn->ops->read_pause(server.conn);
    write_text(&client, "unread");
    os_loop_run_for(env, 5);
    server.conn->ops->close(server.conn, 0); /* unread input makes the kernel send a reset */
    run_until_closes(2);
    assert_int_equal(client.close_err, ERR_RESET);
    assert_int_equal(server.close_err, 0);
}

static void connect_errors_are_distinguished(void **state)
{
    (void)state;
    listen_at("127.0.0.1:0");
    char addr[64];
    snprintf(addr, sizeof(addr), "%s", listener->ops->local_name(listener));
    listener->ops->close(listener);
    os_loop_run_for(env, 5);
    connect_to(addr, TIMEOUT_MS);
    run_until_closes(1);
    assert_int_equal(client.close_err, ERR_REFUSED);
    assert_int_equal(client.drains, 0);

    char path[300];
    snprintf(path, sizeof(path), "unix:%s", test_path("nobody"));
    connect_to(path, TIMEOUT_MS);
    run_until_closes(1);
    assert_int_equal(client.close_err, ERR_NOT_FOUND);

    struct env_conn *c;
    static const char *const bad[] = {"",      "host",  "host:", "host:x", "1.2.3.4:70000",
                                      "::1:5", "unix:", "[::1]"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(env->net->ops->connect(env->net, bad[i], 1, &end_events, &client, &c),
                         ERR_INVALID);
    }
}

static void connect_times_out(void **state)
{
    (void)state;
    /* A listener with a full backlog ignores further SYNs. */
    struct sockaddr_in in = {.sin_family = AF_INET};
    in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t len = sizeof(in);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (const void *)&in, len), 0);
    assert_int_equal(listen(fd, 0), 0);
    assert_int_equal(getsockname(fd, (void *)&in, &len), 0);
    int fill[4];
    for (int i = 0; i < 4; i++) {
        fill[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        (void)!connect(fill[i], (const void *)&in, len);
    }
    os_loop_run_for(env, 5);
    char addr[64];
    snprintf(addr, sizeof(addr), "127.0.0.1:%u", ntohs(in.sin_port));
    connect_to(addr, 50);
    run_until_closes(1);
    assert_int_equal(client.close_err, ERR_CONNECT_TIMED_OUT);
    for (int i = 0; i < 4; i++) {
        close(fill[i]);
    }
    close(fd);
}

static void a_conn_may_be_closed_while_it_connects(void **state)
{
    (void)state;
    listen_at("127.0.0.1:0");
    connect_to(listener->ops->local_name(listener), TIMEOUT_MS);
    client.conn->ops->close(client.conn, 100);
    run_until_closes(1);
    connect_to("localhost:1", TIMEOUT_MS); /* closed during name resolution */
    client.conn->ops->close(client.conn, 0);
    run_until_closes(1);
    assert_int_equal(client.close_err, 0);
    connect_to("localhost:1", TIMEOUT_MS); /* left to os_env_destroy */
}

static void listen_errors_are_distinguished(void **state)
{
    (void)state;
    struct env_listener *l;
    listen_at("127.0.0.1:0");
    assert_int_equal(env->net->ops->listen(env->net, listener->ops->local_name(listener), NULL,
                                           on_accept, &server, &l),
                     ERR_EXISTS);
    struct buf error = BUF_INIT;
    os_append_errno(&error);
    assert_string_equal(buf_cstr(&error), "address already in use");
    buf_deinit(&error);
    assert_int_equal(env->net->ops->listen(env->net, "192.0.2.1:0", NULL, on_accept, &server, &l),
                     ERR_NO_ADDRESS);
    assert_int_equal(env->net->ops->listen(env->net, "127.0.0.1", NULL, on_accept, &server, &l),
                     ERR_INVALID);
}

static void reuse_port_lets_two_listen(void **state)
{
    (void)state;
    struct env_listen_options opts = {.reuse_port = true};
    struct env_listener *a, *b;
    assert_int_equal(env->net->ops->listen(env->net, "127.0.0.1:0", &opts, on_accept, &server, &a),
                     0);
    assert_int_equal(
        env->net->ops->listen(env->net, a->ops->local_name(a), &opts, on_accept, &server, &b), 0);
}

static void a_stale_unix_socket_is_replaced_a_live_one_not(void **state)
{
    (void)state;
    char addr[300];
    snprintf(addr, sizeof(addr), "unix://%s", test_path("s"));
    struct sockaddr_un un = {.sun_family = AF_UNIX};
    snprintf(un.sun_path, sizeof(un.sun_path), "%s", test_path("s"));
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (const void *)&un, sizeof(un)), 0);
    close(fd); /* never listened, so connecting to it is refused */
    listen_at(addr);
    struct env_listener *l;
    assert_int_equal(env->net->ops->listen(env->net, addr, NULL, on_accept, &server, &l),
                     ERR_EXISTS);
}

static void a_rejected_conn_is_dropped(void **state)
{
    (void)state;
    rejects_connections = true;
    listen_at("127.0.0.1:0");
    client.closes_on_eof = true;
    connect_to(listener->ops->local_name(listener), TIMEOUT_MS);
    run_until_closes(1);
    assert_int_equal(client.eofs, 1);
}

static void accepting_survives_running_out_of_descriptors(void **state)
{
    (void)state;
    listen_at("127.0.0.1:0");
    struct sockaddr_in in = {.sin_family = AF_INET};
    in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    in.sin_port = htons((uint16_t)atoi(strrchr(listener->ops->local_name(listener), ':') + 1));
    struct rlimit old, low;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &old), 0);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (const void *)&in, sizeof(in)), 0);
    low = old;
    low.rlim_cur = 0;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &low), 0);
    os_loop_run_for(env, 30);
    bool was_accepted = server.conn != NULL;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &old), 0);
    assert_false(was_accepted);
    assert_int_equal(write(fd, "x", 1), 1);
    server.stop_at_bytes = 1;
    os_loop_run_for(env, TIMEOUT_MS);
    assert_non_null(server.conn);
    close(fd);
}

/* ---- many connections ---- */

enum { MANY = 200 };

static struct endpoint many_clients[MANY], many_servers[MANY];
static int accepted;

static void on_accept_many(void *arg, struct env_conn *conn)
{
    (void)arg;
    struct endpoint *e = &many_servers[accepted++];
    e->conn = conn;
    e->is_echo = true;
    e->closes_on_eof = true;
    conn->events = &end_events;
    conn->arg = e;
}

static void serves_many_concurrent_connections(void **state)
{
    (void)state;
    memset(many_clients, 0, sizeof(many_clients));
    memset(many_servers, 0, sizeof(many_servers));
    accepted = 0;
    struct env_listener *l;
    assert_int_equal(env->net->ops->listen(env->net, "127.0.0.1:0", NULL, on_accept_many, NULL, &l),
                     0);
    int left = 2 * MANY;
    for (int i = 0; i < MANY; i++) {
        struct endpoint *e = &many_clients[i];
        e->stop_at_closes = many_servers[i].stop_at_closes = &left;
        assert_int_equal(env->net->ops->connect(env->net, l->ops->local_name(l), TIMEOUT_MS,
                                                &end_events, e, &e->conn),
                         0);
        write_text(e, "ping");
    }
    for (int round = 0; round < 200; round++) {
        os_loop_run_for(env, 5);
        int echoed = 0;
        for (int i = 0; i < MANY; i++) {
            struct endpoint *e = &many_clients[i];
            echoed += e->got_bytes == 4;
            if (e->got_bytes == 4 && e->conn != NULL) {
                e->conn->ops->close(e->conn, 1000);
            }
        }
        if (echoed == MANY) {
            break;
        }
    }
    os_loop_run_for(env, TIMEOUT_MS);
    assert_int_equal(left, 0);
    assert_int_equal(accepted, MANY);
    for (int i = 0; i < MANY; i++) {
        assert_int_equal(many_clients[i].got_bytes, 4);
        assert_int_equal(many_clients[i].closes, 1);
        assert_int_equal(many_servers[i].closes, 1);
    }
}

static void network_errors_keep_their_cause(void **state)
{
    (void)state;
    static const int errnums[] = {ECONNRESET, ECONNABORTED, ENOTCONN, EHOSTUNREACH,
                                  EHOSTDOWN,  ENETUNREACH,  ENETDOWN, EADDRNOTAVAIL};
    for (size_t i = 0; i < ARRAY_LEN(errnums); i++) {
        int err = os_err_from_errno(errnums[i]);
        assert_true(err_is_network(err));
        assert_int_equal(strcasecmp(err_text(err), strerror(errnums[i])), 0);
    }
}

int os_net_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(network_errors_keep_their_cause),
        cmocka_unit_test_setup_teardown(paused_listener_accepts_later, setup, teardown),
        cmocka_unit_test_setup_teardown(burst_is_spread_over_iterations, setup, teardown),
        cmocka_unit_test_setup_teardown(echo_over_ipv4, setup, teardown),
        cmocka_unit_test_setup_teardown(echo_over_ipv6, setup, teardown),
        cmocka_unit_test_setup_teardown(echo_over_localhost, setup, teardown),
        cmocka_unit_test_setup_teardown(echo_over_unix, setup, teardown),
        cmocka_unit_test_setup_teardown(a_host_name_is_resolved, setup, teardown),
        cmocka_unit_test(addresses_alternate_between_families),
        cmocka_unit_test_setup_teardown(addresses_are_checked_against_names, setup, teardown),
        cmocka_unit_test_setup_teardown(wildcard_listener_accepts_ipv4, setup, teardown),
        cmocka_unit_test_setup_teardown(connects_from_source_address, setup, teardown),
        cmocka_unit_test_setup_teardown(a_source_of_another_family_is_not_used, setup, teardown),
        cmocka_unit_test_setup_teardown(non_local_source_address_fails, setup, teardown),
        cmocka_unit_test_setup_teardown(writes_beyond_socket_buffer_are_queued, setup, teardown),
        cmocka_unit_test_setup_teardown(close_flushes_what_is_queued, setup, teardown),
        cmocka_unit_test_setup_teardown(flush_on_close_times_out, setup, teardown),
        cmocka_unit_test_setup_teardown(response_survives_close_with_unread_input, setup, teardown),
        cmocka_unit_test_setup_teardown(response_arrives_after_half_close, setup, teardown),
        cmocka_unit_test_setup_teardown(a_reset_is_an_error, setup, teardown),
        cmocka_unit_test_setup_teardown(connect_errors_are_distinguished, setup, teardown),
        cmocka_unit_test_setup_teardown(connect_times_out, setup, teardown),
        cmocka_unit_test_setup_teardown(a_conn_may_be_closed_while_it_connects, setup, teardown),
        cmocka_unit_test_setup_teardown(listen_errors_are_distinguished, setup, teardown),
        cmocka_unit_test_setup_teardown(reuse_port_lets_two_listen, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stale_unix_socket_is_replaced_a_live_one_not, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_rejected_conn_is_dropped, setup, teardown),
        cmocka_unit_test_setup_teardown(accepting_survives_running_out_of_descriptors, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(serves_many_concurrent_connections, setup, teardown),
    };
    return cmocka_run_group_tests_name("os/net", tests, NULL, NULL);
}
