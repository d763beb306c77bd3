/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the adaptive rate limiter for background I/O: the granted rate under a given fsync
 * latency, loop time and client load.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rate_limiter.h"

enum { MIB = 1 << 20, PAGE = 4096, STEP_US = 100 };

/* Conditions during one simulated second, in which one consumer requests the whole budget. */
struct conditions {
    unsigned sync_us;      /* latency of each WAL fsync */
    unsigned iteration_us; /* longest loop iteration */
    unsigned fill_percent;
    uint64_t client_bytes; /* written by clients */
};

static uint64_t run_second(struct rate_limiter *p, uint64_t *now_ms, enum rate_limiter_user use,
                           const struct conditions *s)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < 100; i++) {
        *now_ms += 10;
        rate_limiter_on_client(p, *now_ms);
        rate_limiter_on_wal_sync(p, s->sync_us * UINT64_C(1000));
        rate_limiter_on_loop_time(p, s->iteration_us * UINT64_C(1000));
        rate_limiter_on_client_write(p, s->client_bytes / 100);
        rate_limiter_on_quota_usage(p, s->fill_percent);
        bytes += PAGE * rate_limiter_request(p, use, MIB, PAGE, *now_ms);
    }
    return bytes;
}

static uint64_t run_seconds(struct rate_limiter *p, uint64_t *now_ms, unsigned secs,
                            const struct conditions *s)
{
    uint64_t bytes = 0;
    while (secs-- > 0) {
        bytes = run_second(p, now_ms, RATE_LIMITER_COMPACTION, s);
    }
    return bytes;
}

static void rate_adapts_to_conditions(void **state)
{
    (void)state;
    static const struct {
        struct conditions after;
        /* granted in the tenth second of `after`, which follows ten idle seconds */
        uint64_t min_bytes, max_bytes;
    } rows[] = {
        {{.sync_us = STEP_US}, 60 * MIB, 65 * MIB},
        {{.sync_us = 10 * STEP_US}, MIB / 2, 2 * MIB},
        {{.sync_us = 2 * STEP_US}, 60 * MIB, 65 * MIB}, /* doubled, but still negligible */
        {{.sync_us = STEP_US, .iteration_us = 1900}, 60 * MIB, 65 * MIB},
        {{.sync_us = STEP_US, .iteration_us = 5000}, MIB / 2, 2 * MIB},
        {{.sync_us = STEP_US, .iteration_us = 5000, .client_bytes = 4 * MIB}, 15 * MIB, 17 * MIB},
        {{.sync_us = STEP_US, .iteration_us = 5000, .client_bytes = 50 * MIB}, 60 * MIB, 65 * MIB},
        {{.sync_us = STEP_US, .iteration_us = 5000, .fill_percent = 76}, 2 * MIB, 8 * MIB},
        {{.sync_us = STEP_US, .iteration_us = 5000, .fill_percent = 95}, 60 * MIB, 65 * MIB},
    };
    const struct conditions quiet = {.sync_us = STEP_US};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct rate_limiter p;
        uint64_t now_ms = 5;
        rate_limiter_init(&p, 64 * MIB);
        uint64_t first = run_second(&p, &now_ms, RATE_LIMITER_COMPACTION, &quiet);
        assert_true(first >= 4 * MIB);
        assert_true(first <= 8 * MIB);
        assert_true(run_seconds(&p, &now_ms, 9, &quiet) > 60 * MIB);
        uint64_t bytes = run_seconds(&p, &now_ms, 10, &rows[i].after);
        if (bytes < rows[i].min_bytes || bytes > rows[i].max_bytes) {
            fail_msg("row %zu: %llu KiB", i, (unsigned long long)bytes >> 10);
        }
    }
}

/* With a fixed limit, the file would grow without end under a high enough write rate. */
static void the_default_maximum_yields_to_the_write_rate(void **state)
{
    (void)state;
    struct rate_limiter p;
    uint64_t now_ms = 0;
    rate_limiter_init(&p, 0);
    const struct conditions busy = {.sync_us = STEP_US, .client_bytes = 50 * MIB};
    assert_in_range(run_seconds(&p, &now_ms, 10, &busy), 195 * MIB, 205 * MIB);
    assert_in_range(run_seconds(&p, &now_ms, 10, &(struct conditions){.sync_us = STEP_US}),
                    60 * MIB, 65 * MIB);
}

/* If a disk becomes permanently slower, its new latency eventually becomes the baseline. */
static void baseline_follows_sustained_latency(void **state)
{
    (void)state;
    struct rate_limiter p;
    uint64_t now_ms = 0;
    rate_limiter_init(&p, 64 * MIB);
    (void)run_seconds(&p, &now_ms, 10, &(struct conditions){.sync_us = 1000});
    assert_true(run_seconds(&p, &now_ms, 2, &(struct conditions){.sync_us = 3000}) < 2 * MIB);
    assert_true(run_seconds(&p, &now_ms, 120, &(struct conditions){.sync_us = 3000}) > 60 * MIB);
}

/* P1: every consumer gets a share, even next to a greedy one and under the worst conditions. A
 * small first request is granted immediately. */
static void no_consumer_starves(void **state)
{
    (void)state;
    struct rate_limiter p;
    uint64_t now_ms = 0, bytes[RATE_LIMITER_USERS] = {0};
    rate_limiter_init(&p, RATE_LIMITER_MIN_BYTES);
    for (unsigned i = 0; i < 1000; i++) {
        now_ms += 10;
        rate_limiter_on_client(&p, now_ms);
        rate_limiter_on_loop_time(&p, UINT64_C(1000000000));
        uint64_t first =
            PAGE * rate_limiter_request(&p, RATE_LIMITER_COMPACTION, MIB, PAGE, now_ms);
        assert_true(i > 0 || first > 0);
        bytes[RATE_LIMITER_COMPACTION] += first;
        for (unsigned use = RATE_LIMITER_INDEX; use < RATE_LIMITER_USERS && i % 10 == 0; use++) {
            bytes[use] +=
                PAGE * rate_limiter_request(&p, (enum rate_limiter_user)use, MIB, PAGE, now_ms);
        }
    }
    static const uint64_t min_kib[RATE_LIMITER_USERS] = {7000, 1700, 430, 120};
    uint64_t all = 0;
    for (unsigned use = 0; use < RATE_LIMITER_USERS; use++) {
        assert_true(bytes[use] >> 10 > min_kib[use]);
        all += bytes[use];
    }
    assert_true(all < 11 * MIB); /* P2 */
}

static void only_clients_cause_a_limit(void **state)
{
    (void)state;
    struct rate_limiter p;
    rate_limiter_init(&p, 0);
    rate_limiter_on_client(&p, 5000);
    assert_true(rate_limiter_request(&p, RATE_LIMITER_DEFRAG, MIB, PAGE, 5249) < MIB / PAGE);
    assert_int_equal(rate_limiter_request(&p, RATE_LIMITER_DEFRAG, MIB, PAGE, 5250), MIB);
    rate_limiter_refund(&p, RATE_LIMITER_DEFRAG, 100 * MIB);
    rate_limiter_on_client(&p, 5251);
    assert_true(rate_limiter_request(&p, RATE_LIMITER_DEFRAG, MIB, PAGE, 5251) < MIB / PAGE);
}

/* Without clients, slow loop iterations delay no one. The operator's maximum still applies. */
static void an_idle_member_reaches_a_fixed_maximum(void **state)
{
    (void)state;
    struct rate_limiter p;
    uint64_t bytes = 0;
    rate_limiter_init(&p, 16 * MIB);
    for (uint64_t now_ms = 0; now_ms < 10000; now_ms += 10) {
        rate_limiter_on_loop_time(&p, UINT64_C(1000000000));
        uint64_t pages = rate_limiter_request(&p, RATE_LIMITER_DEFRAG, MIB, PAGE, now_ms);
        bytes += now_ms >= 9000 ? pages * PAGE : 0;
    }
    assert_in_range(bytes, 15 * MIB, 17 * MIB);
}

static void refunded_budget_is_available_again(void **state)
{
    (void)state;
    struct rate_limiter p;
    rate_limiter_init(&p, 64 * MIB);
    uint64_t all = rate_limiter_request(&p, RATE_LIMITER_DEFRAG, MIB, PAGE, 1);
    assert_true(all > 0);
    assert_int_equal(rate_limiter_request(&p, RATE_LIMITER_DEFRAG, 1, PAGE, 1), 0);
    rate_limiter_refund(&p, RATE_LIMITER_DEFRAG, all * PAGE);
    assert_int_equal(rate_limiter_request(&p, RATE_LIMITER_DEFRAG, MIB, PAGE, 1), all);
    assert_int_equal(rate_limiter_request(NULL, RATE_LIMITER_DEFRAG, 77, PAGE, 1), 77);
}

/* Returns when a member whose event loop is always slow has been granted `bytes`. */
static uint64_t compact_while_congested(struct rate_limiter *p, uint64_t bytes, uint64_t now_ms)
{
    for (; bytes > 0; now_ms += 10) {
        rate_limiter_on_client(p, now_ms);
        rate_limiter_on_loop_time(p, 10000000);
        (void)rate_limiter_request(p, RATE_LIMITER_SCRUB, MIB, PAGE, now_ms);
        bytes -=
            PAGE * rate_limiter_request(p, RATE_LIMITER_COMPACTION, bytes / PAGE, PAGE, now_ms);
    }
    return now_ms;
}

static void a_compaction_ends_in_half_of_its_interval(void **state)
{
    (void)state;
    const uint64_t size = 512 * MIB;
    struct rate_limiter p;
    rate_limiter_init(&p, 0);
    rate_limiter_on_compaction(&p, size, 1);
    assert_in_range(compact_while_congested(&p, 2 * size, 1), 140000, 151000);
    rate_limiter_on_compaction(&p, size, 200000);
    assert_in_range(compact_while_congested(&p, 2 * size, 200000), 290000, 301000);
    rate_limiter_init(&p, 2 * MIB); /* the operator's maximum wins */
    rate_limiter_on_compaction(&p, size, 1);
    assert_true(compact_while_congested(&p, 2 * size, 1) > 512000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rate_adapts_to_conditions),
        cmocka_unit_test(the_default_maximum_yields_to_the_write_rate),
        cmocka_unit_test(baseline_follows_sustained_latency),
        cmocka_unit_test(a_compaction_ends_in_half_of_its_interval),
        cmocka_unit_test(no_consumer_starves),
        cmocka_unit_test(only_clients_cause_a_limit),
        cmocka_unit_test(an_idle_member_reaches_a_fixed_maximum),
        cmocka_unit_test(refunded_budget_is_available_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
