/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of os/thread: a second event loop that serves connections, and one whose setup fails.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "os/os.h"
#include "test/unit/os/tests.h"

enum { TIMEOUT_MS = 20000 };

static struct env *env;

static int setup(void **state)
{
    (void)state;
    return os_env_create(NULL, &env);
}

static int teardown(void **state)
{
    (void)state;
    os_env_destroy(env);
    return 0;
}

/* ---- failed setup ---- */

static int failing_setup(void *arg, struct env *thread_env)
{
    (void)thread_env;
    ++*(int *)arg;
    return ERR_LIMIT;
}

static void never_teardown(void *arg)
{
    *(int *)arg = 100;
}

static void failed_setup_skips_teardown(void **state)
{
    (void)state;
    int calls = 0;
    struct os_thread_options o = {"test-net", failing_setup, never_teardown, &calls};
    struct os_thread *t;
    assert_int_equal(os_thread_start(&o, &t), ERR_LIMIT);
    assert_int_equal(calls, 1);
}

/* ---- echo server on a second loop ---- */

static struct {
    pthread_t thread;
    struct env_listener *listener;
    char name[64]; /* written before os_thread_start returns */
    int accepted;  /* owned by the second thread until it is joined */
} echo_server;

static void echo_data(void *arg, struct slice bytes)
{
    struct env_conn *c = arg;
    assert_false(pthread_equal(pthread_self(), echo_server.thread));
    c->ops->write(c, &bytes, 1);
}

static void echo_eof(void *arg)
{
    struct env_conn *c = arg;
    c->ops->close(c, 1000);
}

static void echo_nothing(void *arg)
{
    (void)arg;
}

static void echo_closed(void *arg, int err)
{
    (void)arg;
    (void)err;
}

static const struct env_conn_events echo_events = {echo_data, echo_eof, echo_nothing, echo_closed};

static void on_accept(void *arg, struct env_conn *conn)
{
    assert_ptr_equal(arg, &echo_server);
    echo_server.accepted++;
    conn->events = &echo_events;
    conn->arg = conn;
}

static int echo_server_setup(void *arg, struct env *thread_env)
{
    static const struct env_listen_options lo;
    int err = thread_env->net->ops->listen(thread_env->net, "127.0.0.1:0", &lo, on_accept, arg,
                                           &echo_server.listener);
    if (err == 0) {
        (void)snprintf(echo_server.name, sizeof(echo_server.name), "%s",
                       echo_server.listener->ops->local_name(echo_server.listener));
    }
    return err;
}

static void echo_server_teardown(void *arg)
{
    (void)arg;
    echo_server.listener->ops->close(echo_server.listener);
}

struct caller {
    struct env_conn *conn;
    size_t got;
    int *left;
};

static void caller_data(void *arg, struct slice bytes)
{
    struct caller *c = arg;
    c->got += bytes.len;
    if (c->got == 5) {
        c->conn->ops->close(c->conn, 1000);
    }
}

static void caller_up(void *arg)
{
    struct caller *c = arg;
    if (c->got == 0) {
        struct slice hello = SLICE_LIT("hello");
        c->conn->ops->write(c->conn, &hello, 1);
    }
}

static void caller_closed(void *arg, int err)
{
    struct caller *c = arg;
    assert_int_equal(err, 0);
    if (--*c->left == 0) {
        os_loop_stop(env);
    }
}

static const struct env_conn_events caller_events = {caller_data, echo_nothing, caller_up,
                                                     caller_closed};

static void another_loop_serves_streams(void **state)
{
    (void)state;
    enum { CALLERS = 50 };
    static struct caller callers[CALLERS];
    int left = CALLERS;
    memset(&echo_server, 0, sizeof(echo_server));
    memset(callers, 0, sizeof(callers));
    echo_server.thread = pthread_self();
    struct os_thread_options o = {"test-net", echo_server_setup, echo_server_teardown,
                                  &echo_server};
    struct os_thread *t;
    assert_int_equal(os_thread_start(&o, &t), 0);
    for (int i = 0; i < CALLERS; i++) {
        callers[i].left = &left;
        assert_int_equal(env->net->ops->connect(env->net, echo_server.name, TIMEOUT_MS,
                                                &caller_events, &callers[i], &callers[i].conn),
                         0);
    }
    os_loop_run_for(env, TIMEOUT_MS);
    assert_int_equal(left, 0);
    os_thread_join(t);
    assert_int_equal(echo_server.accepted, CALLERS);
    for (int i = 0; i < CALLERS; i++) {
        assert_int_equal(callers[i].got, 5);
    }
}

int os_thread_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(failed_setup_skips_teardown, setup, teardown),
        cmocka_unit_test_setup_teardown(another_loop_serves_streams, setup, teardown),
    };
    return cmocka_run_group_tests_name("os/thread", tests, NULL, NULL);
}
