/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the startup decision: a golden script with every row, and the invariants on all inputs.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "script.h"
#include "restore/coordinator_decide.h"
#include "startup/decide.h"

/* ---- the golden script ---- */

static const char *const actions[] = {
    [STARTUP_OBSERVE] = "read the repository and poll the peers",
    [STARTUP_ASK_LIST] = "ask the listed machines, for at most 2 s",
    [STARTUP_START] = "start",
    [STARTUP_RESYNC] = "resync",
    [STARTUP_AWAIT_DATA] = "wait for up to five minutes",
    [STARTUP_SET_ASIDE] = "move its data aside, and decide as for an empty machine",
    [STARTUP_UPDATE_MARKER] = "write or remove its marker",
    [STARTUP_LEAVE_OLD_CLUSTER] = "move its data aside",
    [STARTUP_INSTALL_RESTORE] = "move its data aside, and install the restored member",
    [STARTUP_OPEN_STANDBY] = "start as a standby",
    [STARTUP_SEED] = "seed",
    [STARTUP_CREATE] = "create, after etcd's checks",
    [STARTUP_JOIN] = "join, after etcd's checks",
    [STARTUP_REQUEST_ADMISSION] = "join, once the leader admits it",
    [STARTUP_BOOTSTRAP] = "create, together with the others",
    [STARTUP_AWAIT_BARRIER] = "start when all machines have staged it",
    [STARTUP_WAIT] = "wait",
    [STARTUP_REFUSE] = "refuse",
};

/* Returns the position of the argument's value in `words`, or 0 if the argument is absent. */
static unsigned choice(const struct script_cmd *cmd, const char *key, const char *words)
{
    const char *value = script_value(cmd, key);
    unsigned n = 0;
    for (const char *at = words; value != NULL; n++) {
        size_t len = strcspn(at, " ");
        if (slice_equal_cstr(slice_make(at, len), value)) {
            break;
        }
        if (at[len] == '\0') {
            script_fail(cmd, "%s must be one of: %s", key, words);
        }
        at += len + 1;
    }
    return n;
}

static void on_decide(void *is_listed, const struct script_cmd *cmd, struct buf *out)
{
    static const struct startup_details details = {.name = "m1",
                                                   .peer_urls = "http://m1:2380",
                                                   .data_dir = "DIR",
                                                   .stored = "STORED",
                                                   .restore_id = "ID",
                                                   .coordinator = "m2",
                                                   .other_list = "LIST",
                                                   .repo_url = "REPOSITORY",
                                                   .repo_detail = "DETAIL",
                                                   .newest = "revision 7",
                                                   .peer_url = "http://m2:2380",
                                                   .added_settings = "m1=...,m2=...",
                                                   .clusters = "CLUSTERS",
                                                   .failure = "FAILURE"};
    const struct startup_facts f = {
        .is_set_to_restore = script_has(cmd, "restore"),
        .has_join_list = script_has(cmd, "join"),
        .is_existing_cluster = script_has(cmd, "join") || script_has(cmd, "existing"),
        .marker = choice(cmd, "marker", "none held committed"),
        .is_marker_outdated = script_has(cmd, "outdated"),
        .has_asked_list = !script_has(cmd, "unasked"),
        .is_data_arriving = script_has(cmd, "arriving"),
        .has_other_list = script_has(cmd, "other-list"),
        .identity = choice(cmd, "identity", "unknown own other-entry moved unlisted removed"),
        .has_repository = !script_has(cmd, "no-repository"),
        .has_standby_source = script_has(cmd, "standby-of"),
        .state = choice(cmd, "disk", "empty staged member standby wal database"),
        .database = choice(cmd, "database", "untried marked unusable"),
        .may_resync = !script_has(cmd, "no-resync"),
        .is_observed = script_has(cmd, "repo") || script_has(cmd, "peers"),
        .repo = choice(cmd, "repo", "empty backup unreachable unusable"),
        .peers = choice(cmd, "peers", "silent some-empty all-empty running several-clusters"),
        .standing = choice(cmd, "standing", "unknown added founder late-founder lost-disk"),
        .has_name_in_cluster = script_has(cmd, "named"),
        .is_bootstrap_wanted = script_has(cmd, "requested"),
        .is_bootstrap_opposed = script_has(cmd, "opposed"),
    };
    enum startup_row row = startup_decide(&f);
    ((bool *)is_listed)[row] = true;
    buf_printf(out, "%s\n", actions[startup_action_of(row)]);
    size_t len = out->len;
    startup_explain(row, &f, &details, out);
    buf_append_cstr(out, out->len > len ? "\n" : "");
}

static void on_command(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    static const struct script_command table[] = {
        {"decide", 0,
         "arriving other-list identity restore join existing no-repository standby-of disk "
         "database marker outdated "
         "no-resync unasked "
         "repo peers standing named requested opposed",
         on_decide},
        {0}};
    script_dispatch(table, arg, cmd, out);
}

static void the_script_lists_every_row(void **state)
{
    (void)state;
    bool is_listed[STARTUP_ROW_COUNT] = {0};
    assert_int_equal(
        script_run(SOURCE_ROOT "/test/data/startup/decision.txt", true, on_command, is_listed), 0);
    for (int row = 0; row < STARTUP_ROW_COUNT; row++) {
        if (!is_listed[row]) {
            fail_msg("row %d of rows.def is not in the script", row + 1);
        }
    }
}

/* ---- all inputs ---- */

/* Returns the invariant that a machine without data violates by taking `action`, or NULL. */
static const char *violation_without_data(const struct startup_facts *f, enum startup_action action)
{
    bool is_running = f->peers >= STARTUP_PEERS_RUNNING;
    bool is_repo_empty = f->is_observed && f->repo == STARTUP_REPO_EMPTY;
    /* With etcd's settings alone, the flags are the administrator's word. */
    bool is_waived = !f->is_set_to_restore && !f->has_repository;
    if (f->has_standby_source != (action == STARTUP_SEED)) {
        return "an empty standby is seeded, and nothing else is";
    }
    if (f->has_other_list && !f->has_standby_source) {
        return action == STARTUP_REFUSE ? NULL : "it follows one of two different lists";
    }
    if (f->is_marker_outdated && !f->has_standby_source) {
        return action == STARTUP_UPDATE_MARKER ? NULL : "it ignores a restore";
    }
    switch ((int)action) {
    case STARTUP_CREATE:
        return f->has_join_list || f->is_existing_cluster ? "it creates although it is set to join"
               : is_waived                                ? NULL
               : !is_repo_empty || f->is_set_to_restore   ? "it creates beside a backup"
               : !is_running && f->peers != STARTUP_PEERS_SILENT ? "it creates beside a restore"
                                                                 : NULL;
    case STARTUP_BOOTSTRAP:
        return f->has_join_list && is_repo_empty && f->peers == STARTUP_PEERS_ALL_EMPTY &&
                       f->is_bootstrap_wanted && !f->is_bootstrap_opposed
                   ? NULL
                   : "it bootstraps beside a backup or a member, or without a request";
    case STARTUP_JOIN:
        return f->has_join_list ? "it joins without an admission"
               : f->is_existing_cluster ||
                       (f->is_observed && is_running && f->standing == STARTUP_LATE_FOUNDER)
                   ? NULL
                   : "it uses the flags of a new cluster that does not serve";
    case STARTUP_REQUEST_ADMISSION:
        return f->has_join_list && f->is_observed && f->peers == STARTUP_PEERS_RUNNING
                   ? NULL
                   : "it asks for admission without exactly one running cluster";
    case STARTUP_AWAIT_BARRIER:
        return f->state == STARTUP_STAGED && f->has_join_list
                   ? NULL
                   : "it follows a plan that today's settings would not make";
    case STARTUP_OBSERVE: return f->is_observed ? "it observes for ever" : NULL;
    case STARTUP_WAIT: return f->has_join_list ? NULL : "it waits without --join";
    case STARTUP_REFUSE: return f->has_join_list ? "it exits although it could join later" : NULL;
    case STARTUP_SEED: return NULL;
    default: return "it opens data that it does not have";
    }
}

static const char *violation_with_data(const struct startup_facts *f, enum startup_action action)
{
    bool is_standby = f->state == STARTUP_STANDBY;
    bool is_misplaced = f->has_standby_source && !is_standby;
    if (f->is_data_arriving) {
        return action == STARTUP_AWAIT_DATA ? NULL : "it uses data that may be incomplete";
    }
    if (f->identity == STARTUP_IDENTITY_OTHER_ENTRY || f->identity == STARTUP_IDENTITY_UNLISTED) {
        return action == STARTUP_REFUSE ? NULL : "it uses another machine's disk";
    }
    if ((f->identity == STARTUP_IDENTITY_REMOVED) != (action == STARTUP_SET_ASIDE)) {
        return "a marked member is set aside, and nothing else is";
    }
    switch ((int)action) {
    case STARTUP_SET_ASIDE: return NULL;
    case STARTUP_ASK_LIST:
        return f->has_join_list && !f->has_asked_list ? NULL
                                                      : "it asks for ever, or without a list";
    case STARTUP_START:
        if (f->has_join_list && !f->has_asked_list) {
            return "it starts although its cluster may have been replaced";
        }
        return is_misplaced || (is_standby && !f->is_standby_open) ? "it mistakes its role"
               : f->database == STARTUP_DATABASE_UNUSABLE          ? "it opens for ever"
                                                                   : NULL;
    case STARTUP_OPEN_STANDBY: return is_standby && !f->is_standby_open ? NULL : "it is no standby";
    case STARTUP_RESYNC:
        return f->may_resync && f->database != STARTUP_DATABASE_UNTRIED
                   ? NULL
                   : "it replaces a database without evidence or permission";
    case STARTUP_REFUSE:
        return is_misplaced || f->database == STARTUP_DATABASE_UNUSABLE ? NULL
                                                                        : "it refuses intact data";
    default: return "it waits for others, or replaces its data";
    }
}

static const char *violation_with_marker(const struct startup_facts *f, enum startup_action action)
{
    bool is_running = f->is_observed && f->peers == STARTUP_PEERS_RUNNING;
    switch ((int)action) {
    case STARTUP_INSTALL_RESTORE:
        return f->marker == STARTUP_MARKED_COMMITTED ? NULL : "it installs before the commit";
    case STARTUP_LEAVE_OLD_CLUSTER:
        return is_running ? NULL : "it moves data before the restored cluster runs";
    case STARTUP_REQUEST_ADMISSION:
        return is_running && !startup_has_data(f->state) ? NULL : "it joins with old data";
    case STARTUP_REFUSE: return f->has_join_list ? "it exits although the restore needs it" : NULL;
    case STARTUP_OBSERVE: return f->is_observed ? "it observes for ever" : NULL;
    case STARTUP_UPDATE_MARKER:
        return f->is_marker_outdated ? NULL : "it changes its marker on its own";
    case STARTUP_WAIT: return is_running ? "it does not join the restored cluster" : NULL;
    default: return "it votes, serves, bootstraps or restores";
    }
}

/* Takes one digit with `count` values from the number *n. */
static unsigned digit(uint32_t *n, unsigned count)
{
    unsigned d = *n % count;
    *n /= count;
    return d;
}

/* Each of these two sets its fields to combination `n`, and returns false after the last one. */
static bool local_facts_set(uint32_t n, struct startup_facts *f)
{
    f->state = digit(&n, STARTUP_DATABASE_ONLY + 1);
    f->database = digit(&n, STARTUP_DATABASE_UNUSABLE + 1);
    f->identity = digit(&n, STARTUP_IDENTITY_REMOVED + 1);
    f->marker = digit(&n, STARTUP_MARKED_COMMITTED + 1);
    bool *flags[] = {&f->is_marker_outdated, &f->is_data_arriving,    &f->has_other_list,
                     &f->has_join_list,      &f->is_existing_cluster, &f->has_repository,
                     &f->has_standby_source, &f->may_resync,          &f->is_standby_open,
                     &f->is_set_to_restore,  &f->has_asked_list};
    for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
        *flags[i] = digit(&n, 2);
    }
    return n == 0;
}

static bool observed_facts_set(uint32_t n, struct startup_facts *f)
{
    f->repo = digit(&n, STARTUP_REPO_UNUSABLE + 1);
    f->peers = digit(&n, STARTUP_PEERS_SEVERAL_CLUSTERS + 1);
    f->standing = digit(&n, STARTUP_LOST_DISK + 1);
    f->is_observed = digit(&n, 2);
    f->has_name_in_cluster = digit(&n, 2);
    f->is_bootstrap_wanted = digit(&n, 2);
    f->is_bootstrap_opposed = digit(&n, 2);
    return n == 0;
}

/* --join implies an existing cluster, and the facts about a member's files need such files. A marked
 * machine does not identify its data, and an unmarked one with data does not poll. */
static bool is_possible(const struct startup_facts *f)
{
    bool is_identified = f->identity != STARTUP_IDENTITY_UNKNOWN || f->is_data_arriving;
    if (f->marker != STARTUP_UNMARKED ? is_identified || f->database != STARTUP_DATABASE_UNTRIED
                                      : f->is_marker_outdated && startup_has_data(f->state)) {
        return false;
    }
    return (f->has_join_list ? f->is_existing_cluster : !is_identified && !f->has_other_list) &&
           (startup_has_data(f->state) ||
            (!is_identified && f->database == STARTUP_DATABASE_UNTRIED));
}

static void invariants_hold_for_all_inputs(void **state)
{
    (void)state;
    struct startup_facts f = {0};
    uint64_t count = 0;
    for (uint32_t local = 0; local_facts_set(local, &f); local++) {
        for (uint32_t observed = 0; is_possible(&f) && observed_facts_set(observed, &f);
             observed++, count++) {
            enum startup_row row = startup_decide(&f);
            const char *violation =
                f.marker != STARTUP_UNMARKED ? violation_with_marker(&f, startup_action_of(row))
                : startup_has_data(f.state)  ? violation_with_data(&f, startup_action_of(row))
                                             : violation_without_data(&f, startup_action_of(row));
            if (violation != NULL) {
                fail_msg("inputs %u and %u, row %d: %s", local, observed, row + 1, violation);
            }
        }
    }
    print_message("%llu inputs\n", (unsigned long long)count);
}

static void the_coordinator_changes_nothing_unasked_and_commits_last(void **state)
{
    (void)state;
    struct coordinator_facts f;
    bool *needed[] = {&f.is_observed,    &f.is_verified, &f.is_confirmed, &f.is_marker_current,
                      &f.are_all_marked, &f.is_resolved, &f.is_staged,    &f.is_revision_recorded};
    bool *obstacles[] = {&f.has_competitor, &f.is_excluded_serving, &f.excludes_quorum,
                         &f.is_revision_too_low, &f.lacks_newest_data};
    assert_int_equal(ARRAY_LEN(needed) + ARRAY_LEN(obstacles), sizeof(f));
    for (uint32_t input = 0; input < 1U << sizeof(f); input++) {
        uint32_t n = input;
        for (size_t i = 0; i < ARRAY_LEN(needed); i++) {
            *needed[i] = !digit(&n, 2);
        }
        for (size_t i = 0; i < ARRAY_LEN(obstacles); i++) {
            *obstacles[i] = digit(&n, 2);
        }
        enum coordinator_step step = coordinator_decide(&f);
        assert_int_equal(step == COORDINATOR_COMMIT, input == 0);
        assert_true(step < COORDINATOR_MARK ||
                    (f.is_verified && f.is_confirmed && !f.has_competitor && !f.excludes_quorum));
        assert_true(step < COORDINATOR_MARK || !f.lacks_newest_data);
        assert_true(step < COORDINATOR_RESOLVE || f.are_all_marked);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_script_lists_every_row),
        cmocka_unit_test(invariants_hold_for_all_inputs),
        cmocka_unit_test(the_coordinator_changes_nothing_unasked_and_commits_last),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
