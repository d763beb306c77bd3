/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the uploader election. Members that see the same states must elect the same uploader.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/uploader/uploader_election.h"
#include "base/err.h"
#include "base/prng.h"

enum { MEMBERS = 3 };

/* Flags: w healthy, f failing, s uploading, l leader, h history compacted past the uploaded
 * revision. */
static struct backup_member_state member_state(uint64_t id, const char *flags)
{
    struct backup_member_state w = {
        .member_id = id, .timeline = 1, .revision = 100, .history_rev = 50};
    w.is_eligible = strchr(flags, 'w') != NULL;
    w.is_failing = strchr(flags, 'f') != NULL;
    w.is_uploading = strchr(flags, 's') != NULL;
    w.is_leader = strchr(flags, 'l') != NULL;
    w.history_rev = strchr(flags, 'h') != NULL ? 150 : 50;
    return w;
}

static void election_matches_the_table(void **state)
{
    static const struct {
        const char *flags[MEMBERS]; /* members 1, 2, 3 */
        uint64_t winner;            /* 0: none */
    } rows[] = {
        {{"w", "w", "w"}, 1},     /* the lowest ID wins */
        {{"wl", "w", "w"}, 2},    /* followers are preferred */
        {{"w", "w", "wsl"}, 3},   /* the uploader continues, even as leader */
        {{"w", "ws", "wsl"}, 2},  /* two uploaders: the follower continues */
        {{"w", "w", "wsf"}, 1},   /* the uploader cannot reach the repository */
        {{"wf", "wf", "wsf"}, 3}, /* repository down: the uploader keeps trying */
        {{"wf", "wl", "wsf"}, 2}, /* only the leader reaches the repository */
        {{"w", "w", "wsh"}, 1},   /* no gap while any member has the history */
        {{"wh", "wh", "wsh"}, 3}, /* no member has the history */
        {{"wh", "wl", "wh"}, 2},  /* only the leader has the history */
        {{"", "wl", "s"}, 2},     /* never a leaderless, lagging or corrupt member */
        {{"", "s", "f"}, 0},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct backup_member_state states[MEMBERS];
        for (size_t m = 0; m < MEMBERS; m++) {
            states[m] = member_state(m + 1, rows[i].flags[m]);
        }
        size_t got = backup_elect_uploader(states, MEMBERS);
        if ((got == MEMBERS ? 0 : states[got].member_id) != rows[i].winner) {
            fail_msg("row %zu: %zu", i, got);
        }
    }
    assert_int_equal(backup_elect_uploader(NULL, 0), 0);
}

/* The end of the change log comes from the newest timeline that any member reports. */
static void newest_timeline_defines_the_log_end(void **state)
{
    (void)state;
    struct backup_member_state states[2] = {member_state(1, "w"), member_state(2, "w")};
    states[0].history_rev = 60;
    states[1].history_rev = 10;
    assert_int_equal(backup_elect_uploader(states, 2), 0);
    states[1].timeline = 2;
    states[1].revision = 20; /* the cluster was rolled back */
    assert_int_equal(backup_elect_uploader(states, 2), 1);
}

static void election_is_independent_of_order(void **state)
{
    (void)state;
    struct prng p;
    prng_init(&p, 1);
    for (int i = 0; i < 20000; i++) {
        struct backup_member_state states[MEMBERS];
        for (size_t m = 0; m < MEMBERS; m++) {
            states[m] = (struct backup_member_state){.member_id = m + 1,
                                                     .is_eligible = prng_below(&p, 4) > 0,
                                                     .is_failing = prng_below(&p, 2) > 0,
                                                     .is_uploading = prng_below(&p, 2) > 0,
                                                     .is_leader = prng_below(&p, 2) > 0,
                                                     .timeline = (uint32_t)prng_below(&p, 3),
                                                     .revision = (int64_t)prng_below(&p, 3),
                                                     .history_rev = (int64_t)prng_below(&p, 3)};
        }
        size_t first = backup_elect_uploader(states, MEMBERS);
        uint64_t id = first == MEMBERS ? 0 : states[first].member_id;
        struct backup_member_state other[MEMBERS] = {states[2], states[0], states[1]};
        size_t again = backup_elect_uploader(other, MEMBERS);
        assert_int_equal(again == MEMBERS ? 0 : other[again].member_id, id);
        assert_true(first == MEMBERS || states[first].is_eligible);
    }
}

static void member_state_round_trips(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    struct backup_member_state got;
    const struct backup_member_state w = {UINT64_MAX,
                                          7,
                                          true,
                                          false,
                                          true,
                                          true,
                                          9,
                                          100,
                                          99,
                                          1766,
                                          3,
                                          true,
                                          {90, 1700, BACKUP_INTACT},
                                          3,
                                          512};
    backup_report_encode(&(struct backup_report){.state = w}, &b);
    struct backup_report report;
    assert_int_equal(backup_report_decode(buf_slice(&b), &report), 0);
    got = report.state;
    assert_true(got.member_id == w.member_id && got.repo_id == 7 && got.is_eligible);
    assert_true(!got.is_failing && got.is_uploading && got.is_leader && got.timeline == 9);
    assert_true(got.revision == 100 && got.history_rev == 99 && got.point_s == 1766);
    assert_true(got.lag_ms == 3 && got.has_point);
    assert_true(got.verification.revision == 90 && got.verification.time_s == 1700 &&
                got.verification.outcome == BACKUP_INTACT);
    assert_true(got.pieces == 3 && got.pieces_total == 512);
    assert_int_equal(backup_report_decode(slice_make(b.data, b.len - 1), &report), ERR_MALFORMED);
    assert_int_equal(backup_report_decode(SLICE_NULL, &report), ERR_MALFORMED); /* no member ID */
    buf_deinit(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(election_matches_the_table),
        cmocka_unit_test(newest_timeline_defines_the_log_end),
        cmocka_unit_test(election_is_independent_of_order),
        cmocka_unit_test(member_state_round_trips),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
