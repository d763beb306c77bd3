/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the priority of WAL writes over background I/O.
 *
 * A background thread waits for at most one WAL write, and does not wait if none is in progress.
 * The chunk size follows WAL fsync latency, and background reads respect it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "env/env.h"

enum { JOBS = 20000, STEPS = 20000 };

static void *yield_repeatedly(void *arg)
{
    for (unsigned i = 0; i < STEPS; i++) {
        io_priority_yield(arg);
    }
    return NULL;
}

/* Hangs if a wakeup can be lost. */
static void no_wakeup_is_lost(void **state)
{
    (void)state;
    struct io_priority priority = {0};
    pthread_t others[2];
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&others[i], NULL, yield_repeatedly, &priority), 0);
    }
    for (unsigned i = 0; i < JOBS; i++) {
        io_priority_wal_begin(&priority);
        io_priority_wal_end(&priority);
    }
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_join(others[i], NULL), 0);
    }
    assert_int_equal(priority.wal_seq, 2 * JOBS);
    assert_int_equal(priority.waiters, 0);
}

static void *yield_once(void *arg)
{
    io_priority_yield(arg);
    return NULL;
}

static void yield_waits_for_one_wal_write(void **state)
{
    (void)state;
    struct io_priority priority = {0};
    pthread_t other;
    io_priority_yield(&priority); /* no WAL write is in progress */
    io_priority_wal_begin(&priority);
    assert_int_equal(pthread_create(&other, NULL, yield_once, &priority), 0);
    while (priority.waiters == 0) {
    }
    io_priority_wal_end(&priority);
    io_priority_wal_begin(&priority); /* the other thread does not wait for this second write */
    assert_int_equal(pthread_join(other, NULL), 0);
    io_priority_wal_end(&priority);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_wakeup_is_lost),
        cmocka_unit_test(yield_waits_for_one_wal_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
