/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of unsynced watchers on a simulated member. They catch up at full speed on an idle member,
 * are throttled during writes, and do not block a graceful stop.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster_fixture.h"
#include "mvcc/watch.h"

enum {
    PUTS = 16000,
    FILE_MS = 1000, /* long enough to commit all writes */
    WRITING_MS = 8,
    DONE_MS = 50,
};

static struct cluster_fixture f;
static struct watch_stream stream;
static struct watcher watcher;
static int64_t delivered_rev;
static size_t delivered;
static size_t deliveries;

static bool on_deliver(struct watcher *w, const struct watch_delivery *d)
{
    (void)w;
    assert_true(d->header_rev >= delivered_rev);
    delivered_rev = d->header_rev;
    delivered += d->count;
    deliveries++;
    return true;
}

static void on_canceled(struct watcher *w, int64_t resume_rev, int cause)
{
    (void)w;
    (void)resume_rev;
    (void)cause;
    fail();
}

static const struct watch_stream_ops ops = {on_deliver, on_canceled};

static struct watchable_store *hub(void)
{
    return driver_watch_hub(f.members[0].driver);
}

static void put_many(int count)
{
    for (int i = 0; i < count; i++) {
        assert_int_equal(cf_put(&f, 0, "k", "v"), 0);
    }
}

/* Starts a member whose history is in the database file. */
static int setup(void **state)
{
    (void)state;
    delivered = deliveries = 0;
    delivered_rev = 0;
    cf_init(&f, 1, 5);
    cf_start_all(&f);
    put_many(PUTS);
    cf_run(&f, FILE_MS);
    return 0;
}

/* Starts a watcher at revision 1. */
static void watch(void)
{
    watch_stream_init(&stream, &ops);
    watcher = (struct watcher){.no_put = false};
    watcher_add(hub(), &stream, &watcher, SLICE_LIT("k"), SLICE_NULL, 1);
    driver_watch_kick(f.members[0].driver);
}

static void watch_end(void)
{
    watcher_remove(hub(), &watcher);
    watcher.stream = NULL;
}

static int teardown(void **state)
{
    (void)state;
    if (watcher.stream != NULL) { /* the test has failed */
        watch_end();
    }
    cf_deinit(&f);
    return 0;
}

/* Work without timers completes within one simulated millisecond. */
static void idle_member_catches_up_at_full_speed(void **state)
{
    (void)state;
    watch();
    cf_run(&f, 1);
    assert_int_equal(delivered, PUTS);
    assert_int_equal(watchable_unsynced_count(hub()), 0);
    watch_end();
}

/* At most one chunk per millisecond is delivered during writes, and the rest afterward. */
static void catch_up_is_throttled_during_writes(void **state)
{
    (void)state;
    assert_int_equal(cf_put(&f, 0, "other", "v"), 0);
    watch();
    for (int i = 0; i < WRITING_MS; i++) {
        struct cf_request q;
        cf_put_begin(&f, 0, &q, "other", "v");
        cf_run(&f, 1);
        assert_true(q.is_done);
    }
    assert_in_range(deliveries, 1, WRITING_MS);
    assert_true(delivered <= WRITING_MS * WATCH_RESPONSE_REVS);
    cf_run(&f, DONE_MS);
    assert_int_equal(delivered, PUTS);
    watch_end();
}

static void member_stops_during_a_throttled_catch_up(void **state)
{
    (void)state;
    assert_int_equal(cf_put(&f, 0, "other", "v"), 0);
    watch();
    cf_run(&f, 1);
    assert_true(delivered < PUTS);
    watch_end();
    cf_stop(&f, 0);
    assert_int_equal(cf_start(&f, 0), 0);
    assert_true(cf_wait_ready(&f));
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(idle_member_catches_up_at_full_speed),
        TEST(catch_up_is_throttled_during_writes),
        TEST(member_stops_during_a_throttled_catch_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
