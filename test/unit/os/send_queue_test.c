/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the send queue: bytes are sent in write order, whichever thread sends them, and each
 * zero-copy buffer is released exactly once.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/prng.h"
#include "os/net_internal.h"
#include "os/os.h"
#include "test/unit/os/tests.h"

enum {
    WRITES = 400,
    LARGEST = LIMIT_SENDER_BYTES + (100 << 10),
    QUEUED_MAX = 2 << 20,
    IDLE_MAX = 5000
};

static struct env *env;
static struct env_conn *conn;
static int peer;
static int live_buffers, closes;
static uint64_t written, received;

static void ignore_event(void *arg)
{
    (void)arg;
}

static void on_data(void *arg, struct slice bytes)
{
    (void)arg;
    (void)bytes;
    fail();
}

static void on_close(void *arg, int err)
{
    (void)arg;
    (void)err;
    closes++;
    conn = NULL;
}

static const struct env_conn_events events = {on_data, ignore_event, ignore_event, on_close};

static void on_accept(void *arg, struct env_conn *c)
{
    (void)arg;
    conn = c;
    c->events = &events;
}

static int setup(void **state)
{
    (void)state;
    int fds[2];
    struct sockaddr_storage unnamed = {.ss_family = AF_UNIX};
    live_buffers = closes = 0;
    written = received = 0;
    assert_int_equal(os_env_create(NULL, &env), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
    peer = fds[1];
    struct os_net *net = container_of(env->net, struct os_net, base);
    return os_conn_accept(net, fds[0], &unnamed, sizeof(sa_family_t), on_accept, NULL);
}

/* May run with sends in flight. Every buffer must be released by the time the environment is
 * destroyed. */
static int teardown(void **state)
{
    (void)state;
    os_env_destroy(env);
    (void)close(peer);
    assert_int_equal(live_buffers, 0);
    return 0;
}

/* ---- test data: each byte is a function of its stream offset ---- */

static uint8_t byte_at(uint64_t at)
{
    return (uint8_t)(at * 7 + at / 251 + at / 65536);
}

struct send_buffer {
    struct env_lent_buf base;
    struct slice parts[3];
    uint8_t bytes[];
};

static void buffer_release(struct env_lent_buf *base)
{
    live_buffers--;
    mem_free(container_of(base, struct send_buffer, base));
}

static struct send_buffer *buffer_create(size_t len)
{
    struct send_buffer *k = mem_alloc(sizeof(*k) + len);
    k->base.release = buffer_release;
    for (size_t i = 0; i < len; i++) {
        k->bytes[i] = byte_at(written + i);
    }
    k->parts[0] = slice_make(k->bytes, len / 3);
    k->parts[1] = slice_make(k->bytes + len / 3, 0);
    k->parts[2] = slice_make(k->bytes + len / 3, len - len / 3);
    written += len;
    live_buffers++;
    return k;
}

static void write_some(struct prng *rng)
{
    bool is_zero_copy = prng_below(rng, 2) == 0;
    struct send_buffer *k = buffer_create(1 + prng_below(rng, is_zero_copy ? LARGEST : 3000));
    if (is_zero_copy) {
        conn->ops->write_zero_copy(conn, k->parts, 3, &k->base);
    } else {
        conn->ops->write(conn, k->parts, 3);
        buffer_release(&k->base);
    }
}

static size_t read_some(size_t max)
{
    static uint8_t bytes[1 << 20];
    ssize_t n = read(peer, bytes, max < sizeof(bytes) ? max : sizeof(bytes));
    assert_true(n >= 0 || errno == EAGAIN);
    for (ssize_t i = 0; i < n; i++) {
        assert_int_equal(bytes[i], byte_at(received + (uint64_t)i));
    }
    received += n < 0 ? 0 : (uint64_t)n;
    return n < 0 ? 0 : (size_t)n;
}

static void read_the_rest(void)
{
    for (int i = 0; i < IDLE_MAX && received < written; i++) {
        os_loop_run_for(env, read_some(SIZE_MAX) == 0);
    }
    assert_int_equal(received, written);
}

static void run_until_closed(void)
{
    for (int i = 0; i < IDLE_MAX && closes == 0; i++) {
        os_loop_run_for(env, 1);
    }
    assert_int_equal(closes, 1);
}

/* ---- tests ---- */

static void bytes_are_sent_in_write_order(void **state)
{
    (void)state;
    struct prng rng;
    prng_init(&rng, 19);
    for (int i = 0; i < WRITES; i++) {
        write_some(&rng);
        do {
            os_loop_run_for(env, 0);
            (void)read_some(1 + prng_below(&rng, 1 << 20));
        } while (conn->ops->queued(conn) > QUEUED_MAX);
    }
    read_the_rest();
    os_loop_run_for(env, 5);
    assert_int_equal(live_buffers, 0);
    assert_int_equal(conn->ops->queued(conn), 0);
}

static void close_waits_for_sender_thread(void **state)
{
    (void)state;
    struct send_buffer *k = buffer_create(LIMIT_SENDER_BYTES);
    conn->ops->write_zero_copy(conn, k->parts, 3, &k->base);
    conn->ops->close(conn, 0);
    run_until_closed();
    assert_int_equal(live_buffers, 0);
}

static void close_flushes_queued_data(void **state)
{
    (void)state;
    for (int i = 0; i < 3; i++) {
        struct send_buffer *k = buffer_create(LARGEST / 2);
        conn->ops->write_zero_copy(conn, k->parts, 3, &k->base);
    }
    conn->ops->close(conn, IDLE_MAX);
    read_the_rest();
    assert_int_equal(shutdown(peer, SHUT_WR), 0);
    run_until_closed();
}

static void shutdown_during_offloaded_send(void **state)
{
    (void)state;
    struct send_buffer *k = buffer_create(LIMIT_SENDER_BYTES);
    conn->ops->write_zero_copy(conn, k->parts, 3, &k->base);
}

static void shutdown_after_close_during_offloaded_send(void **state)
{
    shutdown_during_offloaded_send(state);
    conn->ops->close(conn, 0);
    os_loop_run_for(env, 0);
}

static void closed_peer_ends_the_connection(void **state)
{
    (void)state;
    assert_int_equal(shutdown(peer, SHUT_RDWR), 0);
    struct send_buffer *k = buffer_create(LIMIT_SENDER_BYTES);
    conn->ops->write_zero_copy(conn, k->parts, 3, &k->base);
    run_until_closed();
}

int os_send_queue_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(bytes_are_sent_in_write_order, setup, teardown),
        cmocka_unit_test_setup_teardown(close_waits_for_sender_thread, setup, teardown),
        cmocka_unit_test_setup_teardown(close_flushes_queued_data, setup, teardown),
        cmocka_unit_test_setup_teardown(shutdown_during_offloaded_send, setup, teardown),
        cmocka_unit_test_setup_teardown(shutdown_after_close_during_offloaded_send, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(closed_peer_ends_the_connection, setup, teardown),
    };
    return cmocka_run_group_tests_name("os/send_queue", tests, NULL, NULL);
}
