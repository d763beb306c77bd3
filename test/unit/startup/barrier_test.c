/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the restore barrier.
 *
 * Tables cover each decision. A randomized model then runs three machines that start late, crash
 * and lose their disks.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/prng.h"
#include "startup/barrier.h"
#include "startup/decide.h"

enum { OURS = 0x1, OTHER = 0x2 };

/* ---- the restore barrier ---- */

#define MEMBERS "m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380"
#define PLAN(id, rev, time)                                                                        \
    {                                                                                              \
        id, rev, time,                                                                             \
        {                                                                                          \
            (const uint8_t *)(MEMBERS), sizeof(MEMBERS) - 1                                        \
        }                                                                                          \
    }

struct barrier_row {
    const char *what;
    struct restore_barrier_peer m2;
    struct restore_barrier_peer m3;
    uint64_t quiet_ms;
    enum restore_barrier_decision verdict;
    const char *message;
};

#define AGREES                                                                                     \
    {                                                                                              \
        .state = BARRIER_PEER_WAITING, .plan = PLAN(9, 100, 50)                                    \
    }
#define STARTED                                                                                    \
    {                                                                                              \
        .state = BARRIER_PEER_RUNNING, .plan = {.cluster_id = 9 }                                  \
    }
#define OTHER_CLUSTER                                                                              \
    {                                                                                              \
        .state = BARRIER_PEER_RUNNING, .plan = {.cluster_id = 8 }                                  \
    }
#define SILENT                                                                                     \
    {                                                                                              \
        .state = BARRIER_PEER_UNREACHABLE                                                          \
    }

static const struct barrier_row barrier_rows[] = {
    {"all machines have the same plan", AGREES, AGREES, 30, BARRIER_PROCEED, NULL},
    {"one is unreachable", AGREES, SILENT, 30, BARRIER_WAIT,
     "m3 (http://m3:2380): no response; check the network and this address in the settings. "
     "If that machine is down but its disk survives, inspect the disk with `cairnutl recover` "
     "first, because it may be newer than the backup. Only if its data is permanently lost, set "
     "CAIRN_RESTORE_WITHOUT=m3 on the others"},
    {"one denies access to non-members",
     AGREES,
     {.state = BARRIER_PEER_FORBIDDEN},
     30,
     BARRIER_WAIT,
     "CAIRN_PEER_ALLOW_INSECURE_EXTENSIONS=true"},
    {"one is excluded", AGREES, {.role = BARRIER_ROLE_OTHER}, 30, BARRIER_PROCEED, NULL},
    {"one is only in --join, and silent",
     AGREES,
     {.role = BARRIER_ROLE_LISTED},
     30,
     BARRIER_WAIT,
     "CAIRN_RESTORE_WITHOUT=m3"},
    {"one is only in --join, and empty",
     AGREES,
     {.role = BARRIER_ROLE_LISTED, .state = BARRIER_PEER_WAITING},
     30,
     BARRIER_PROCEED,
     NULL},
    {"one is excluded but has data",
     AGREES,
     {.role = BARRIER_ROLE_OTHER, .state = BARRIER_PEER_RUNNING, .plan = {.cluster_id = 8}},
     30,
     BARRIER_REFUSE,
     "m3 (http://m3:2380): is running in cluster 8"},
    {"one still restores",
     AGREES,
     {.state = BARRIER_PEER_WAITING, .objects_done = 3, .objects_total = 8},
     30,
     BARRIER_WAIT,
     "m3 (http://m3:2380): still restoring, 3 of 8 objects"},
    {"another point",
     {.state = BARRIER_PEER_WAITING, .plan = PLAN(7, 90, 40)},
     AGREES,
     30,
     BARRIER_WAIT,
     "m2 (http://m2:2380): is restoring revision 90 (1970-01-01T00:00:40Z), but this machine is "
     "restoring revision 100 "
     "(1970-01-01T00:00:50Z)"},
    {"the same revision, other users",
     {.state = BARRIER_PEER_WAITING, .plan = PLAN(9, 100, 40)},
     AGREES,
     30,
     BARRIER_WAIT,
     "set the same CAIRN_RESTORE on all"},
    {"other members",
     {.state = BARRIER_PEER_WAITING, .plan = PLAN(7, 100, 50)},
     AGREES,
     30,
     BARRIER_WAIT,
     "set the same CAIRN_RESTORE_WITHOUT and ETCD_INITIAL_CLUSTER"},
    {"the old cluster may still upload", AGREES, AGREES, 28, BARRIER_WAIT, "another 1 s"},
    {"one has started", STARTED, AGREES, 30, BARRIER_PROCEED, NULL},
    {"one has started, the other is unreachable", STARTED, SILENT, 0, BARRIER_PROCEED, NULL},
    {"a member has only rebooted", OTHER_CLUSTER, AGREES, 30, BARRIER_REFUSE,
     "Part of the old cluster has survived"},
    {"two histories", STARTED, OTHER_CLUSTER, 30, BARRIER_REFUSE, "is running in cluster 8"},
};

static void barrier_verdicts_match_the_table(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(barrier_rows); i++) {
        const struct barrier_row *row = &barrier_rows[i];
        struct restore_barrier_peer others[] = {row->m2, row->m3};
        struct buf message = BUF_INIT;
        others[0].name = "m2";
        others[0].url = "http://m2:2380";
        others[1].name = "m3";
        others[1].url = "http://m3:2380";
        const struct restore_barrier r = {.plan = PLAN(9, 100, 50),
                                          .peers = others,
                                          .count = 2,
                                          .quiet_ms = row->quiet_ms,
                                          .quiet_min_ms = 30};
        enum restore_barrier_decision verdict = restore_barrier_evaluate(&r, &message);
        bool has_message = row->message == NULL ? message.len == 0
                                                : strstr(buf_cstr(&message), row->message) != NULL;
        if (verdict != row->verdict || !has_message) {
            fail_msg("%s: %d, %s", row->what, (int)verdict, buf_cstr(&message));
        }
        buf_deinit(&message);
    }
}

static void differing_plans_are_detected(void **state)
{
    (void)state;
    struct restore_barrier_peer others[] = {
        AGREES, {.state = BARRIER_PEER_WAITING, .plan = PLAN(9, 100, 60)}};
    struct restore_barrier r = {.plan = PLAN(9, 100, 50), .peers = others, .count = 2};
    assert_true(restore_barrier_is_split(&r));
    assert_ptr_equal(restore_barrier_newer_plan(&r), &others[1].plan);
    /* A clone compares users and leases instead of the time. */
    r.plan.state_hash = others[0].plan.state_hash = others[1].plan.state_hash = 1;
    assert_false(restore_barrier_is_split(&r));
    assert_null(restore_barrier_newer_plan(&r));
    others[1].plan.state_hash = 3;
    assert_true(restore_barrier_is_split(&r));
    assert_ptr_equal(restore_barrier_newer_plan(&r), &others[1].plan);
    /* A silent machine may have started with the local plan. */
    others[0].state = BARRIER_PEER_UNREACHABLE;
    assert_false(restore_barrier_is_split(&r));
}

static void outdated_plans_are_detected(void **state)
{
    (void)state;
    static const struct {
        struct backup_timeline_info made_from, end;
        bool is_outdated;
    } rows[] = {
        /* the plan has revision 100 and second 50 */
        {{{1, 7}, 100, 50}, {{1, 7}, 100, 50}, false},
        {{{1, 7}, 100, 50}, {{1, 7}, 100, 62}, true},  /* the old cluster still runs */
        {{{1, 7}, 100, 50}, {{1, 7}, 120, 54}, true},  /* and accepts writes */
        {{{1, 7}, 100, 55}, {{1, 7}, 100, 55}, false}, /* corrupt newest base backup */
        {{{1, 7}, 120, 54}, {{1, 7}, 120, 54}, true},  /* an incomplete listing */
        {{{0}}, {{1, 7}, 100, 50}, false},             /* made by an earlier start */
    };
    const struct restore_barrier_plan plan = PLAN(9, 100, 50);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(restore_barrier_is_outdated(&plan, &rows[i].made_from, &rows[i].end),
                         rows[i].is_outdated);
    }
}

/* ---- the status endpoint ---- */

static void status_round_trips(void **state)
{
    (void)state;
    const struct restore_barrier_status status = {.name = SLICE_LIT("m1"),
                                                  .settings = SLICE_LIT("latest without "),
                                                  .timeline = 2,
                                                  .plan = PLAN(UINT64_MAX, BACKUP_REV_MAX - 1, 50),
                                                  .objects_done = 3,
                                                  .objects_total = 8};
    struct restore_barrier_status parsed;
    struct buf text = BUF_INIT;
    restore_barrier_status_encode(&status, &text);
    buf_append_cstr(&text, "later what a later release says\n");
    assert_int_equal(restore_barrier_status_decode(buf_slice(&text), &parsed), 0);
    assert_true(slice_equal(parsed.name, status.name) &&
                slice_equal(parsed.settings, status.settings));
    assert_true(slice_equal(parsed.plan.members, status.plan.members));
    assert_true(parsed.plan.cluster_id == UINT64_MAX && parsed.plan.revision == BACKUP_REV_MAX - 1);
    assert_true(parsed.plan.time_s == 50 && parsed.timeline == 2 && parsed.objects_done == 3 &&
                parsed.objects_total == 8);
    static const char *const bad[] = {"",
                                      "name\n",
                                      "name m1",
                                      "cluster 9\n",
                                      "name m1\ncluster g\n",
                                      "name m1\nrevision -1\n",
                                      "name m1\nrevision 9007199254740992\n",
                                      "name m1\nlife 65536\n"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(restore_barrier_status_decode(slice_cstr(bad[i]), &parsed), ERR_MALFORMED);
    }
    buf_deinit(&text);
}

/* ---- randomized model ---- */

enum { MACHINES = 3, STEPS = 400, SEEDS = 3000, PLANS = 64, QUIET_MIN = 2, NEW_TIMELINE = 32 };

enum disk { DISK_EMPTY, DISK_OLD, DISK_WAITS, DISK_MEMBER };

enum mutant {
    NO_MUTANT,
    SILENT_IS_LOST,    /* does not wait for an unresponsive machine */
    LOST_TWICE_IS_NEW, /* readmits a member of the new cluster that lost its WAL */
    ID_WITHOUT_PLAN,   /* IDs do not depend on the restored recovery point */
    MUTANTS_COUNT,
};

struct machine {
    enum disk disk;
    bool is_up;
    uint64_t plan; /* WAITS, MEMBER: the end of the backup that was restored */
    struct restore_barrier_peer views[MACHINES];
    size_t polled;
    uint64_t quiet;
};

struct world {
    struct prng prng;
    enum mutant mutant;
    struct machine machines[MACHINES];
    uint64_t end;                     /* of the old cluster's backup */
    uint64_t newest;                  /* across all timelines */
    bool has_served[PLANS][MACHINES]; /* as known to that cluster's members */
    const char *violation;
};

static uint64_t cluster_of(const struct world *w, uint64_t plan)
{
    return 100 + (w->mutant == ID_WITHOUT_PLAN ? 0 : plan);
}

static void view_poll(const struct world *w, size_t of, size_t by, struct restore_barrier_peer *out)
{
    const struct machine *m = &w->machines[of];
    *out = (struct restore_barrier_peer){.name = "x", .url = "x"};
    out->role = w->mutant == SILENT_IS_LOST ? BARRIER_ROLE_OTHER : BARRIER_ROLE_PLANNED;
    if (!m->is_up || m->disk == DISK_EMPTY) {
        return;
    }
    out->state = m->disk == DISK_WAITS ? BARRIER_PEER_WAITING : BARRIER_PEER_RUNNING;
    out->plan.cluster_id = m->disk == DISK_OLD ? 1 : cluster_of(w, m->plan);
    out->plan.revision = w->mutant == ID_WITHOUT_PLAN ? 0 : (int64_t)m->plan;
    out->has_seen_us_serve =
        m->disk == DISK_MEMBER && w->has_served[m->plan][by] && w->mutant != LOST_TWICE_IS_NEW;
}

static void cluster_join(struct world *w, size_t i)
{
    struct machine *m = &w->machines[i];
    bool is_first = true;
    for (size_t k = 0; k < MACHINES; k++) {
        is_first = is_first && w->machines[k].disk != DISK_MEMBER;
    }
    for (size_t k = 0; k < MACHINES; k++) {
        const struct machine *o = &w->machines[k];
        if (is_first && o->disk == DISK_OLD) {
            w->violation = "B6: started while a member of the old cluster has its data";
        }
        if (o->disk == DISK_MEMBER && o->plan != m->plan &&
            cluster_of(w, o->plan) == cluster_of(w, m->plan)) {
            w->violation = "B5: one cluster has two recovery points";
        }
    }
    if (w->has_served[m->plan][i]) {
        w->violation = "B5: a Raft ID is reused";
    }
    m->disk = DISK_MEMBER;
}

static void restart(struct machine *m)
{
    m->polled = 0;
    m->quiet = 0;
}

static void startup_step(struct world *w, size_t i)
{
    struct startup_facts f = {.mode = STARTUP_MODE_RESTORE,
                              .has_repository = true,
                              .is_observed = true,
                              .repo = STARTUP_REPO_HAS_BACKUP,
                              .standing = STARTUP_LOST_DISK};
    for (size_t k = 0; k < MACHINES; k++) {
        struct restore_barrier_peer o;
        view_poll(w, k, i, &o);
        if (k != i && o.state == BARRIER_PEER_RUNNING) {
            f.peers = STARTUP_PEERS_RUNNING;
        }
    }
    if (startup_decide(&f) == STARTUP_ROW_RESTORE) {
        w->machines[i].disk = DISK_WAITS;
        w->machines[i].plan = w->newest;
        restart(&w->machines[i]);
    }
}

static void barrier_step(struct world *w, size_t i)
{
    struct machine *m = &w->machines[i];
    struct restore_barrier_peer others[MACHINES];
    struct buf message = BUF_INIT;
    size_t n = 0;
    if (m->polled < MACHINES) { /* polls one at a time, so views may be stale */
        view_poll(w, m->polled, i, &m->views[m->polled]);
        m->polled++;
        return;
    }
    m->polled = 0;
    for (size_t k = 0; k < MACHINES; k++) {
        if (k != i) {
            others[n++] = m->views[k];
        }
    }
    const struct restore_barrier r = {
        .plan = {.cluster_id = cluster_of(w, m->plan),
                 .revision = w->mutant == ID_WITHOUT_PLAN ? 0 : (int64_t)m->plan},
        .peers = others,
        .count = n,
        .quiet_ms = m->quiet,
        .quiet_min_ms = QUIET_MIN};
    enum restore_barrier_decision verdict = restore_barrier_evaluate(&r, &message);
    buf_deinit(&message);
    if (verdict == BARRIER_PROCEED) {
        cluster_join(w, i);
    } else if (verdict == BARRIER_REFUSE) {
        m->disk = DISK_EMPTY;
    } else if (m->plan < NEW_TIMELINE && m->plan != w->end) {
        m->plan = w->end;
        restart(m);
    } else {
        m->quiet++;
    }
}

/* A cluster with two running members serves clients and uploads its backup. */
static void member_step(struct world *w, size_t i)
{
    const struct machine *m = &w->machines[i];
    size_t together = 0;
    for (size_t k = 0; k < MACHINES; k++) {
        const struct machine *o = &w->machines[k];
        together += o->is_up && o->disk == m->disk && (m->disk == DISK_OLD || o->plan == m->plan);
    }
    if (together < 2) {
        return;
    }
    if (m->disk == DISK_MEMBER) {
        w->has_served[m->plan][i] = true;
        if (prng_chance(&w->prng, 1, 4) && w->newest < NEW_TIMELINE) {
            w->newest = NEW_TIMELINE + m->plan;
        }
    } else if (w->end + 1 < NEW_TIMELINE) {
        w->end++;
        w->newest = w->newest < NEW_TIMELINE ? w->end : w->newest;
    }
}

static void step(struct world *w, unsigned *losses)
{
    size_t i = (size_t)prng_below(&w->prng, MACHINES);
    struct machine *m = &w->machines[i];
    if (prng_chance(&w->prng, 1, 20)) {
        m->is_up = !m->is_up;
        restart(m);
    } else if (*losses > 0 && prng_chance(&w->prng, 1, 60)) {
        m->disk = DISK_EMPTY;
        m->is_up = false;
        (*losses)--;
    } else if (m->is_up && m->disk == DISK_EMPTY) {
        startup_step(w, i);
    } else if (m->is_up && m->disk == DISK_WAITS) {
        barrier_step(w, i);
    } else if (m->is_up) {
        member_step(w, i);
    }
}

/* Returns the number of runs that restored a cluster. Stops at the first invariant violation. */
static unsigned run_all(enum mutant mutant, const char **violation, uint64_t *seed)
{
    unsigned restored = 0;
    *violation = NULL;
    for (*seed = 1; *seed <= SEEDS && *violation == NULL; (*seed)++) {
        struct world w = {.mutant = mutant, .end = 1, .newest = 1};
        unsigned losses = 2;
        prng_init(&w.prng, *seed);
        for (size_t i = 0; i < MACHINES; i++) {
            w.machines[i].disk = prng_chance(&w.prng, 1, 8) ? DISK_OLD : DISK_EMPTY;
        }
        for (unsigned n = 0; n < STEPS && w.violation == NULL; n++) {
            step(&w, &losses);
        }
        *violation = w.violation;
        restored += w.newest >= NEW_TIMELINE;
    }
    return restored;
}

static void concurrent_restores_keep_the_invariants(void **state)
{
    (void)state;
    const char *violation;
    uint64_t seed;
    unsigned restored = run_all(NO_MUTANT, &violation, &seed);
    if (violation != NULL) {
        fail_msg("seed %llu: %s", (unsigned long long)seed - 1, violation);
    }
    assert_true(restored > SEEDS / 4);
    for (int m = NO_MUTANT + 1; m < MUTANTS_COUNT; m++) {
        (void)run_all((enum mutant)m, &violation, &seed);
        if (violation == NULL) {
            fail_msg("mutant %d was not found", m);
        }
        print_message("mutant %d: seed %llu: %s\n", m, (unsigned long long)seed - 1, violation);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(barrier_verdicts_match_the_table),
        cmocka_unit_test(outdated_plans_are_detected),
        cmocka_unit_test(status_round_trips),
        cmocka_unit_test(concurrent_restores_keep_the_invariants),
        cmocka_unit_test(differing_plans_are_detected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
