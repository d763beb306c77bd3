/* SPDX-License-Identifier: Apache-2.0
 *
 * Who gives way to the log does so for one job of it, and for none when there is none.  Steps follow the log's
 * syncs, and who reads gently keeps to them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "env/env.h"

enum { JOBS = 20000, STEPS = 20000 };

static void *give_often(void *arg)
{
    for (unsigned i = 0; i < STEPS; i++) {
        env_way_give(arg);
    }
    return NULL;
}

/* It would hang here if a wake-up could be lost. */
static void both_come_to_their_end(void **state)
{
    (void)state;
    struct env_way way = {0};
    pthread_t others[2];
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&others[i], NULL, give_often, &way), 0);
    }
    for (unsigned i = 0; i < JOBS; i++) {
        env_way_take(&way);
        env_way_leave(&way);
    }
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_join(others[i], NULL), 0);
    }
    assert_int_equal(way.jobs, 2 * JOBS);
    assert_int_equal(way.waiting, 0);
}

static void *give_once(void *arg)
{
    env_way_give(arg);
    return NULL;
}

static void one_job_is_waited_for(void **state)
{
    (void)state;
    struct env_way way = {0};
    pthread_t other;
    env_way_give(&way); /* nobody has it */
    env_way_take(&way);
    assert_int_equal(pthread_create(&other, NULL, give_once, &way), 0);
    while (way.waiting == 0) {
    }
    env_way_leave(&way);
    env_way_take(&way); /* the next one: he does not wait for it */
    assert_int_equal(pthread_join(other, NULL), 0);
    env_way_leave(&way);
}

enum { QUICK_NS = 200000, SLOW_NS = 10000000, PUT_BYTES = 1000, ROUNDS = 100 };

static size_t step_behind(struct env_way *w, unsigned syncs, uint64_t bytes, uint64_t ns)
{
    for (unsigned i = 0; i < syncs; i++) {
        env_way_synced(w, bytes, ns);
    }
    return env_way_step(w);
}

static void steps_follow_the_log(void **state)
{
    (void)state;
    struct env_way w = {0};
    assert_int_equal(env_way_step(&w), ENV_WAY_STEP_MOST);
    assert_int_equal(step_behind(&w, 1, PUT_BYTES, QUICK_NS), ENV_WAY_STEP_LEAST);
    assert_int_equal(step_behind(&w, 3, PUT_BYTES, UINT64_MAX), ENV_WAY_STEP_LEAST); /* a hiccup */
    assert_int_equal(step_behind(&w, ROUNDS, PUT_BYTES, SLOW_NS), ENV_WAY_STEP_MOST);
    assert_int_equal(step_behind(&w, ROUNDS, PUT_BYTES, 1100000), 4 * ENV_WAY_STEP_LEAST);
    /* Each fifth sync waits for a step: that is no slow disk. */
    for (unsigned i = 0; i < ROUNDS; i++) {
        (void)step_behind(&w, 1, PUT_BYTES, SLOW_NS);
        (void)step_behind(&w, 4, PUT_BYTES, QUICK_NS);
    }
    assert_int_equal(env_way_step(&w), ENV_WAY_STEP_LEAST);
    env_way_idle(&w);
    assert_int_equal(env_way_step(&w), ENV_WAY_STEP_MOST);
    assert_int_equal(step_behind(&w, 1, PUT_BYTES, QUICK_NS), ENV_WAY_STEP_LEAST);
    assert_int_equal(step_behind(&w, ROUNDS, 100 * (uint64_t)PUT_BYTES, QUICK_NS),
                     ENV_WAY_STEP_MOST);
}

enum { FILE_BYTES = 10 * ENV_WAY_STEP_LEAST };

/* Byte i is i / 251. */
struct watched {
    struct env_file file;
    uint64_t expected_off;
    size_t expected_len;
    size_t largest;
    unsigned surprises; /* reads of something else than was expected */
};

static void watched_expect(struct env_file *f, uint64_t off, size_t len)
{
    struct watched *w = container_of(f, struct watched, file);
    w->expected_off = off;
    w->expected_len = len;
}

static int watched_read(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n)
{
    struct watched *w = container_of(f, struct watched, file);
    w->surprises += off != w->expected_off || len != w->expected_len;
    w->largest = (size_t)u64_max(w->largest, len);
    *out_n = (size_t)u64_min(len, FILE_BYTES - off);
    for (size_t i = 0; i < *out_n; i++) {
        ((uint8_t *)dst)[i] = (uint8_t)((off + i) / 251);
    }
    return 0;
}

static struct watched read_gently(uint64_t sync_ns, uint64_t off, size_t len)
{
    static const struct env_file_ops ops = {.read_at = watched_read, .expect = watched_expect};
    static uint8_t got[2 * FILE_BYTES];
    struct env_disk disk = {0};
    struct watched w = {.file = {&ops}};
    size_t n = 0;
    env_way_synced(&disk.way, PUT_BYTES, sync_ns);
    assert_int_equal(env_read_gently(&disk, &w.file, got, len, off, &n), 0);
    assert_int_equal(n, u64_min(len, FILE_BYTES - off));
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(got[i], (uint8_t)((off + i) / 251));
    }
    return w;
}

static void reading_gently(void **state)
{
    (void)state;
    for (uint64_t off = 0; off < 2; off++) { /* the end with a step, and within one */
        struct watched w = read_gently(QUICK_NS, off, 2 * (size_t)FILE_BYTES);
        assert_int_equal(w.largest, ENV_WAY_STEP_LEAST);
        assert_int_equal(w.surprises, 0);
    }
    assert_int_equal(read_gently(QUICK_NS, 7, 100).largest, 100);
    struct watched slow = read_gently(SLOW_NS, 0, FILE_BYTES);
    assert_int_equal(slow.largest, ENV_WAY_STEP_MOST);
    assert_int_equal(slow.expected_len, 0); /* there it is the kernel that knows better */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_come_to_their_end),
        cmocka_unit_test(one_job_is_waited_for),
        cmocka_unit_test(steps_follow_the_log),
        cmocka_unit_test(reading_gently),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
