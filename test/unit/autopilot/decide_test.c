/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the leader's decision to admit an empty machine.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "autopilot/decide.h"

struct row {
    /* One letter per member, which has the ID n, the name mn and the URL un: V is a voter and L a
     * learner. A lowercase letter has no name. */
    const char *members;
    struct autopilot_facts facts;
    const char *reason; /* a part of it; NULL: admitted */
};

static void members_make(const char *roles, struct membership *out)
{
    membership_init(out);
    for (size_t i = 0; roles[i] != '\0'; i++) {
        char name[32], url[32];
        (void)snprintf(name, sizeof(name), "m%zu", i + 1);
        (void)snprintf(url, sizeof(url), "u%zu", i + 1);
        struct member m = {.id = i + 1,
                           .name = mem_strdup(roles[i] < 'a' ? name : ""),
                           .is_learner = roles[i] == 'L' || roles[i] == 'l'};
        strv_add(&m.peer_urls, slice_cstr(url));
        (void)membership_add(out, &m);
    }
}

#define MACHINE(n) .name = "m" #n, .url = "u" #n, .max_learners = 1
#define REPLACING(n) MACHINE(n), .old_id = n

static const struct row rows[] = {
    {"VVV", {REPLACING(3), .stable_voters = 2}, NULL},
    {"VVv", {REPLACING(3), .stable_voters = 2}, NULL},
    {"VVl", {REPLACING(3), .stable_voters = 2}, NULL},
    {"VVL", {REPLACING(3), .stable_voters = 2}, NULL},
    {"VV", {MACHINE(3), .stable_voters = 2}, NULL},
    {"V", {MACHINE(2), .stable_voters = 1}, NULL},
    {"Vl", {REPLACING(2), .stable_voters = 1}, NULL},
    {"VVVVV", {REPLACING(5), .stable_voters = 3}, NULL},
    {"VV", {MACHINE(3), .stable_voters = 2, .is_removal_paused = true}, NULL},

    {"VVV", {REPLACING(3), .stable_voters = 1}, "2 voters must have been connected"},
    {"VV", {REPLACING(2), .stable_voters = 1}, "2 voters must have been connected"},
    {"VVVV", {REPLACING(4), .stable_voters = 2}, "3 voters must have been connected"},
    {"VVVVV", {REPLACING(5), .stable_voters = 2}, "3 voters must have been connected"},
    {"VVV", {MACHINE(4), .stable_voters = 2}, "3 voters must have been connected"},
    {"VVV", {REPLACING(3), .stable_voters = 3, .is_old_connected = true}, "still connected"},
    {"VVV", {REPLACING(3), .stable_voters = 2, .is_removal_paused = true}, "replaced a voter"},
    {"VVl", {REPLACING(3), .stable_voters = 2, .is_removal_paused = true}, "replaced a learner"},
    {"VVVVL", {REPLACING(4), .stable_voters = 3}, "the learner m5 at u5 must be promoted first"},
    {"VVVVl", {REPLACING(4), .stable_voters = 3}, "the learner at u5 must be promoted first"},
    {"VVV", {MACHINE(3), .stable_voters = 2}, "the membership changed"},
    {"VVV", {MACHINE(3), .old_id = 9, .stable_voters = 2}, "the membership changed"},
    {"VV", {REPLACING(3), .stable_voters = 2}, "the membership changed"},
    {"VVV",
     {.name = "m3", .url = "u4", .max_learners = 1, .stable_voters = 3},
     "the name m3 belongs to the member at u3"},
    {"VVV",
     {.name = "m2", .url = "u3", .old_id = 3, .max_learners = 1, .stable_voters = 2},
     "the name m2 belongs"},
    {"VVV",
     {.name = "x", .url = "u3", .old_id = 3, .max_learners = 1, .stable_voters = 2},
     "u3 is the peer URL of the member m3"},
    {"VVV", {.name = "m3", .url = "u3", .old_id = 3, .stable_voters = 2}, "--max-learners"},
};

static void test_decisions(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct membership members;
        struct buf reason = BUF_INIT;
        struct autopilot_facts facts = rows[i].facts;
        members_make(rows[i].members, &members);
        facts.members = &members;
        bool is_admitted = autopilot_decide(&facts, &reason);
        if (rows[i].reason == NULL
                ? !is_admitted || reason.len > 0
                : is_admitted || strstr(buf_cstr(&reason), rows[i].reason) == NULL) {
            fail_msg("row %zu: admitted %d, reason \"%s\"", i, is_admitted, buf_cstr(&reason));
        }
        membership_deinit(&members);
        buf_deinit(&reason);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_decisions)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
