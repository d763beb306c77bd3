/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the initial, periodic and compact hash checks, with peers that are healthy, corrupt,
 * lagging or unreachable, or that respond twice.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "integrity/hash_check.h"

enum { SELF = 1 };

static void members(struct membership *ms, size_t count)
{
    membership_init(ms);
    for (uint64_t id = SELF; id <= count; id++) {
        struct member m;
        member_init(&m);
        m.id = id;
        strv_add(&m.peer_urls, SLICE_LIT("http://h:1"));
        (void)membership_add(ms, &m);
    }
}

static struct hash_check begin(enum hash_check_kind kind, size_t count)
{
    struct membership ms;
    struct hash_check c;
    members(&ms, count);
    hash_check_begin(&c, kind, SELF, &ms);
    membership_deinit(&ms);
    return c;
}

static struct member_hash hash(int64_t rev, uint32_t value, int64_t compact_rev)
{
    return (struct member_hash){
        .rev = rev, .hash = value, .compact_rev = compact_rev, .hash_rev = rev};
}

static void local(struct hash_check *c, struct member_hash h)
{
    int64_t rev;
    assert_int_equal(hash_check_step(c, &rev), HASH_CHECK_NEED_LOCAL);
    hash_check_on_local(c, 0, &h);
}

static void peer(struct hash_check *c, uint64_t id, struct member_hash h)
{
    hash_check_on_peer(c, id, 0, &h);
}

static void expect_peer_request(const struct hash_check *c, int64_t want)
{
    int64_t rev = -7;
    assert_int_equal(hash_check_step(c, &rev), HASH_CHECK_NEED_PEERS);
    assert_int_equal(rev, want);
}

static void expect_done(const struct hash_check *c)
{
    int64_t rev;
    assert_int_equal(hash_check_step(c, &rev), HASH_CHECK_DONE);
}

/* ---- initial ---- */

static void initial_fails_on_mismatch(void **state)
{
    (void)state;
    static const struct {
        int err;
        struct member_hash response;
        int want;
    } rows[] = {
        {0, {20, 77, 5, 10}, 0},
        {0, {20, 78, 5, 10}, ERR_CORRUPT},
        {0, {20, 78, 6, 10}, 0}, /* different compact revision: not compared */
        {ERR_RPC_FUTURE_REV, {0}, 0},
        {ERR_RPC_COMPACTED, {0}, 0},
        {ERR_RPC_CLUSTER_ID_MISMATCH, {0}, 0},
        {ERR_REFUSED, {0}, 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct hash_check c = begin(HASH_CHECK_INITIAL, 3);
        local(&c, hash(10, 77, 5));
        expect_peer_request(&c, 10);
        peer(&c, 2, hash(10, 77, 5));
        expect_peer_request(&c, 10);
        hash_check_on_peer(&c, 3, rows[i].err, &rows[i].response);
        expect_done(&c);
        assert_int_equal(c.verdict.err, rows[i].want);
        assert_int_equal(c.verdict.alarm_count, 0);
    }
}

static void initial_without_peers(void **state)
{
    (void)state;
    struct hash_check c = begin(HASH_CHECK_INITIAL, 1);
    local(&c, hash(10, 77, 5));
    expect_done(&c);
    assert_int_equal(c.verdict.err, 0);
    c = begin(HASH_CHECK_INITIAL, 3);
    hash_check_on_local(&c, ERR_IO, NULL);
    expect_done(&c);
    assert_int_equal(c.verdict.err, ERR_IO);
}

/* ---- periodic ---- */

static struct hash_check periodic(struct member_hash two, struct member_hash three,
                                  struct member_hash second)
{
    int64_t rev;
    struct hash_check c = begin(HASH_CHECK_PERIODIC, 3);
    local(&c, hash(10, 77, 5));
    expect_peer_request(&c, 10);
    peer(&c, 2, two);
    peer(&c, 3, three);
    assert_int_equal(hash_check_step(&c, &rev), HASH_CHECK_NEED_READ);
    hash_check_on_read(&c, 0);
    local(&c, second);
    expect_done(&c);
    assert_int_equal(c.verdict.err, 0);
    return c;
}

static void periodic_alarms(void **state)
{
    (void)state;
    const struct member_hash good = hash(10, 77, 5), now = hash(12, 99, 5);
    struct hash_check c = periodic(good, good, now);
    assert_int_equal(c.verdict.alarm_count, 0);
    c = periodic(good, hash(10, 78, 5), now); /* hash mismatch */
    assert_int_equal(c.verdict.alarm_count, 1);
    assert_int_equal(c.verdict.alarms[0], 3);
    c = periodic(good, hash(13, 77, 5), now); /* ahead of the leader */
    assert_int_equal(c.verdict.alarms[0], 3);
    c = periodic(hash(10, 77, 6), good, now); /* compacted further than the leader */
    assert_int_equal(c.verdict.alarms[0], 2);
    c = periodic(good, hash(10, 78, 4), now); /* compaction lags: not compared */
    assert_int_equal(c.verdict.alarm_count, 0);
    c = periodic(good, good, hash(10, 76, 5)); /* the local hash changed */
    assert_int_equal(c.verdict.alarms[0], SELF);
    /* all at once: one alarm */
    c = periodic(hash(10, 1, 5), hash(13, 2, 9), hash(10, 76, 5));
    assert_int_equal(c.verdict.alarm_count, 1);
    assert_int_equal(c.verdict.alarms[0], SELF);
}

static void periodic_ignores_silent_peers(void **state)
{
    (void)state;
    int64_t rev;
    struct hash_check c = begin(HASH_CHECK_PERIODIC, 3);
    local(&c, hash(10, 77, 5));
    hash_check_on_peer(&c, 2, ERR_TIMED_OUT, NULL);
    hash_check_on_peer(&c, 2, 0, &(struct member_hash){10, 1, 5, 10}); /* too late */
    hash_check_on_peer(&c, 9, 0, &(struct member_hash){10, 1, 5, 10}); /* not a member */
    expect_peer_request(&c, 10);
    hash_check_on_peer(&c, 3, ERR_TIMED_OUT, NULL);
    assert_int_equal(hash_check_step(&c, &rev), HASH_CHECK_NEED_READ);
    hash_check_on_peer(&c, 3, 0, &(struct member_hash){10, 1, 5, 10});
    hash_check_on_read(&c, ERR_RPC_TIMEOUT);
    expect_done(&c);
    assert_int_equal(c.verdict.err, ERR_RPC_TIMEOUT);
    assert_int_equal(c.verdict.alarm_count, 0);
}

/* At a revision without live keys, identical data can have several hashes, so they are not
 * compared. */
static void empty_store_is_not_compared(void **state)
{
    (void)state;
    int64_t rev;
    struct member_hash own = hash(10, 77, 5);
    own.depends_on_compaction = true;
    struct hash_check c = begin(HASH_CHECK_INITIAL, 2);
    local(&c, own);
    peer(&c, 2, hash(10, 78, 5));
    expect_done(&c);
    assert_int_equal(c.verdict.err, 0);
    c = begin(HASH_CHECK_PERIODIC, 2);
    local(&c, own);
    peer(&c, 2, hash(10, 78, 5));
    assert_int_equal(hash_check_step(&c, &rev), HASH_CHECK_NEED_READ);
    hash_check_on_read(&c, 0);
    local(&c, hash(10, 79, 5));
    expect_done(&c);
    assert_int_equal(c.verdict.alarm_count, 0);
    c = begin(HASH_CHECK_COMPACT, 2);
    hash_check_set_hashes(&c, &own, 1, 0);
    expect_done(&c);
}

/* ---- compact ---- */

static struct hash_check compact(size_t count, int64_t checked_rev)
{
    /* Three compactions as {rev, hash, compact_rev, hash_rev}, oldest first as in the store's
     * cache. */
    static const struct member_hash cached[] = {{0, 30, 1, 10}, {0, 31, 10, 20}, {0, 32, 20, 30}};
    struct hash_check c = begin(HASH_CHECK_COMPACT, count);
    hash_check_set_hashes(&c, cached, ARRAY_LEN(cached), checked_rev);
    return c;
}

static void compact_hashes_match(void **state)
{
    (void)state;
    struct hash_check c = compact(3, 0);
    expect_peer_request(&c, 30);
    peer(&c, 2, hash(40, 32, 20));
    peer(&c, 3, hash(41, 32, 20));
    expect_done(&c);
    assert_int_equal(c.verdict.checked_rev, 30);
    assert_int_equal(c.verdict.alarm_count, 0);
    c = compact(3, 30); /* nothing new */
    expect_done(&c);
    assert_int_equal(c.verdict.checked_rev, 30);
    c = compact(1, 0); /* no peers */
    expect_done(&c);
}

static void compact_tries_older_hashes(void **state)
{
    (void)state;
    struct hash_check c = compact(3, 0);
    peer(&c, 2, hash(40, 32, 20));
    hash_check_on_peer(&c, 3, ERR_RPC_FUTURE_REV, NULL);
    expect_peer_request(&c, 20);
    peer(&c, 2, hash(40, 31, 10));
    peer(&c, 3, hash(40, 99, 9)); /* covers different records: skipped */
    expect_peer_request(&c, 10);
    peer(&c, 2, hash(40, 30, 1));
    peer(&c, 3, hash(40, 30, 1));
    expect_done(&c);
    assert_int_equal(c.verdict.checked_rev, 10);
    c = compact(3, 20);
    hash_check_on_peer(&c, 2, ERR_REFUSED, NULL);
    hash_check_on_peer(&c, 3, ERR_REFUSED, NULL);
    expect_done(&c); /* 20 was checked before */
    assert_int_equal(c.verdict.checked_rev, 20);
    assert_int_equal(c.verdict.alarm_count, 0);
}

static void compact_alarms_on_minority(void **state)
{
    (void)state;
    struct hash_check c = compact(3, 0);
    peer(&c, 2, hash(40, 32, 20));
    peer(&c, 3, hash(40, 66, 20));
    expect_done(&c);
    assert_int_equal(c.verdict.alarm_count, 1);
    assert_int_equal(c.verdict.alarms[0], 3);
    assert_int_equal(c.verdict.checked_rev, 0);
    c = compact(3, 0); /* the leader is corrupt */
    peer(&c, 2, hash(40, 66, 20));
    peer(&c, 3, hash(40, 66, 20));
    assert_int_equal(c.verdict.alarm_count, 1);
    assert_int_equal(c.verdict.alarms[0], SELF);
    c = compact(5, 0); /* two corrupt members agree */
    peer(&c, 2, hash(40, 66, 20));
    peer(&c, 3, hash(40, 66, 20));
    peer(&c, 4, hash(40, 32, 20));
    peer(&c, 5, hash(40, 32, 20));
    assert_int_equal(c.verdict.alarm_count, 2);
    assert_int_equal(c.verdict.alarms[0], 2);
    assert_int_equal(c.verdict.alarms[1], 3);
}

/* If no hash has a majority, the alarm is raised for the whole cluster (member 0). */
static void compact_no_majority(void **state)
{
    (void)state;
    struct hash_check c = compact(3, 0);
    peer(&c, 2, hash(40, 66, 20));
    hash_check_on_peer(&c, 3, ERR_REFUSED, NULL);
    expect_done(&c);
    assert_int_equal(c.verdict.alarm_count, 1);
    assert_int_equal(c.verdict.alarms[0], 0);
    c = compact(2, 0);
    peer(&c, 2, hash(40, 66, 20));
    assert_int_equal(c.verdict.alarms[0], 0);
}

/* Compares the compact check with a naive count, for every combination of 2 to 4 members in which
 * each peer returns one of three hashes or does not respond. */
static void compact_matches_model(void **state)
{
    (void)state;
    enum { SILENT = 3 };
    for (size_t n = 2; n <= 4; n++) {
        size_t combinations = n == 2 ? 4 : n == 3 ? 16 : 64;
        for (size_t w = 0; w < combinations; w++) {
            uint32_t kind[5] = {0, 0};
            struct hash_check c = compact(n, 20); /* only the newest compaction */
            for (size_t id = 2, x = w; id <= n; id++, x /= 4) {
                kind[id] = (uint32_t)(x % 4);
                if (kind[id] == SILENT) {
                    hash_check_on_peer(&c, id, ERR_REFUSED, NULL);
                } else {
                    peer(&c, id, hash(40, 32 + kind[id], 20));
                }
            }
            size_t count[3] = {1, 0, 0}, silent = 0; /* the leader has hash 0 */
            for (size_t id = 2; id <= n; id++) {
                silent += kind[id] == SILENT ? 1 : 0;
                for (uint32_t k = 0; k < 3; k++) {
                    count[k] += kind[id] == k ? 1 : 0;
                }
            }
            expect_done(&c);
            bool is_equal = count[1] + count[2] == 0;
            uint32_t majority = 0;
            bool has_majority = false;
            for (uint32_t k = 0; k < 3; k++) {
                if (count[k] > n / 2) {
                    majority = k;
                    has_majority = true;
                }
            }
            size_t want = is_equal ? 0 : !has_majority ? 1 : n - silent - count[majority];
            assert_int_equal(c.verdict.alarm_count, want);
            assert_int_equal(c.verdict.checked_rev, is_equal && silent == 0 ? 30 : 20);
            for (size_t i = 0; has_majority && i < want; i++) {
                uint64_t id = c.verdict.alarms[i];
                assert_true((id == SELF ? 0 : kind[id]) != majority);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(initial_fails_on_mismatch),
        cmocka_unit_test(initial_without_peers),
        cmocka_unit_test(periodic_alarms),
        cmocka_unit_test(periodic_ignores_silent_peers),
        cmocka_unit_test(compact_hashes_match),
        cmocka_unit_test(compact_tries_older_hashes),
        cmocka_unit_test(compact_alarms_on_minority),
        cmocka_unit_test(compact_no_majority),
        cmocka_unit_test(compact_matches_model),
        cmocka_unit_test(empty_store_is_not_compared),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
