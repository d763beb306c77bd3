/* SPDX-License-Identifier: Apache-2.0
 *
 * The two questions of a machine without data, as tables; and machines that answer them together,
 * come late, are killed and lose their disks, by many seeds.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "backup/rollcall.h"
#include "base/err.h"
#include "base/prng.h"

enum { OURS = 0x1, OTHER = 0x2, ME = 0x77 };

/* ---- the first question ---- */

struct first_row {
    const char *what;
    enum rollcall_setting setting;
    enum rollcall_store store;
    struct rollcall_living living;
    bool is_existing;
    enum rollcall_way way;
    const char *why; /* a part of it */
};

#define LIVING(...)                                                                                \
    {                                                                                              \
        .url = "http://m2:2380", __VA_ARGS__                                                       \
    }

static const struct first_row first_rows[] = {
    /* nobody lives */
    {"a new cluster", ROLLCALL_ASK, ROLLCALL_STORE_EMPTY, {0}, false, ROLLCALL_START, NULL},
    {"a restore from an empty mount point",
     ROLLCALL_RESTORE,
     ROLLCALL_STORE_EMPTY,
     {0},
     false,
     ROLLCALL_STOP,
     "file:///b is empty"},
    {"a restore from unusable objects",
     ROLLCALL_RESTORE,
     ROLLCALL_STORE_UNUSABLE,
     {0},
     false,
     ROLLCALL_STOP,
     "no usable recovery point"},
    {"a new cluster beside unusable objects",
     ROLLCALL_ASK,
     ROLLCALL_STORE_UNUSABLE,
     {0},
     false,
     ROLLCALL_STOP,
     "no usable recovery point"},
    {"the worst day", ROLLCALL_RESTORE, ROLLCALL_STORE_FULL, {0}, false, ROLLCALL_RESTORES, NULL},
    {"the worst day of one that had joined",
     ROLLCALL_RESTORE,
     ROLLCALL_STORE_FULL,
     {0},
     true,
     ROLLCALL_RESTORES,
     NULL},
    {"nothing was asked for",
     ROLLCALL_ASK,
     ROLLCALL_STORE_FULL,
     {0},
     false,
     ROLLCALL_STOP,
     "file:///b holds a backup up to revision 7.  To bring it back: ETCD_RESTORE=latest"},
    {"a new cluster beside an old history",
     ROLLCALL_NONE,
     ROLLCALL_STORE_FULL,
     {0},
     false,
     ROLLCALL_START,
     NULL},
    {"the store is away",
     ROLLCALL_ASK,
     ROLLCALL_STORE_AWAY,
     {0},
     false,
     ROLLCALL_STOP,
     "not mounted.  To begin a new cluster without looking: ETCD_RESTORE=none"},
    {"the store is away on the worst day",
     ROLLCALL_RESTORE,
     ROLLCALL_STORE_AWAY,
     {0},
     false,
     ROLLCALL_STOP,
     "not mounted"},
    {"the store is away, and that is fine",
     ROLLCALL_NONE,
     ROLLCALL_STORE_AWAY,
     {0},
     false,
     ROLLCALL_START,
     NULL},
    /* somebody lives */
    {"the last of a new cluster, whose backup has begun", ROLLCALL_ASK, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OURS, .member_id = ME, .is_named = true, .is_serving = true), false,
     ROLLCALL_START, NULL},
    {"the same with the line in the file", ROLLCALL_RESTORE, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OURS, .member_id = ME, .is_named = true, .is_serving = true), false,
     ROLLCALL_START, NULL},
    {"would give an empty cluster its quorum beside unusable objects", ROLLCALL_ASK,
     ROLLCALL_STORE_UNUSABLE, LIVING(.cluster_id = OURS, .member_id = ME, .is_named = true), false,
     ROLLCALL_STOP, "is starting a new, empty cluster"},
    {"would give an empty cluster its quorum beside a backup", ROLLCALL_ASK, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OURS, .member_id = ME, .is_named = true), false, ROLLCALL_STOP,
     "is starting a new, empty cluster"},
    {"the same instead of a restore", ROLLCALL_RESTORE, ROLLCALL_STORE_EMPTY,
     LIVING(.cluster_id = OURS, .member_id = ME, .is_named = true), false, ROLLCALL_STOP,
     "is set to restore a backup"},
    {"added, and its mount point is empty", ROLLCALL_RESTORE, ROLLCALL_STORE_EMPTY,
     LIVING(.cluster_id = OTHER, .member_id = ME), true, ROLLCALL_START, NULL},
    {"added, never started", ROLLCALL_RESTORE, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OTHER, .member_id = ME), true, ROLLCALL_START, NULL},
    {"added, the store is away", ROLLCALL_ASK, ROLLCALL_STORE_AWAY,
     LIVING(.cluster_id = OTHER, .member_id = ME), true, ROLLCALL_START, NULL},
    {"not added: a join has its own words", ROLLCALL_ASK, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OTHER), true, ROLLCALL_START, NULL},
    {"lost only its own disk", ROLLCALL_ASK, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OURS, .member_id = ME, .is_named = true, .is_published = true), false,
     ROLLCALL_STOP, "cairnctl member replace m1; it prints"},
    {"the same with the line in the file", ROLLCALL_RESTORE, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OURS, .member_id = ME, .is_named = true, .is_published = true), false,
     ROLLCALL_STOP, "its disk is lost, not the cluster"},
    {"the same as one that had joined", ROLLCALL_RESTORE, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OTHER, .member_id = ME, .is_named = true, .is_published = true), true,
     ROLLCALL_STOP, "member replace m1"},
    {"lost its disk again behind the restore", ROLLCALL_RESTORE, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OTHER, .member_id = ME, .is_named = true), false, ROLLCALL_STOP,
     "member replace m1"},
    {"comes late, and was left out", ROLLCALL_RESTORE, ROLLCALL_STORE_FULL,
     LIVING(.cluster_id = OTHER), false, ROLLCALL_STOP,
     "is not a member.  With the endpoints of the others: cairnctl member add m1"},
};

static void test_first(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(first_rows); i++) {
        const struct first_row *row = &first_rows[i];
        struct buf why = BUF_INIT;
        const struct rollcall_start s = {.setting = row->setting,
                                         .store = row->store,
                                         .store_url = "file:///b",
                                         .store_why = "not mounted",
                                         .newest = "revision 7",
                                         .living = row->living,
                                         .cluster_id = OURS,
                                         .is_existing = row->is_existing,
                                         .name = "m1",
                                         .peer_urls = "http://m1:2380"};
        enum rollcall_way way = rollcall_first(&s, &why);
        bool is_told = row->why == NULL ? why.len == 0 : strstr(buf_cstr(&why), row->why) != NULL;
        if (way != row->way || !is_told) {
            fail_msg("%s: %d, %s", row->what, (int)way, buf_cstr(&why));
        }
        buf_deinit(&why);
    }
}

/* ---- the roll call ---- */

#define MEMBERS "m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380"
#define PLAN(id, rev, time)                                                                        \
    {                                                                                              \
        id, rev, time,                                                                             \
        {                                                                                          \
            (const uint8_t *)(MEMBERS), sizeof(MEMBERS) - 1                                        \
        }                                                                                          \
    }

struct judge_row {
    const char *what;
    struct rollcall_other m2;
    struct rollcall_other m3;
    uint64_t quiet_ms;
    enum rollcall_word word;
    const char *say;
};

#define AGREES                                                                                     \
    {                                                                                              \
        .state = ROLLCALL_WAITS, .plan = PLAN(9, 100, 50)                                          \
    }
#define GONE                                                                                       \
    {                                                                                              \
        .state = ROLLCALL_LIVES, .plan = {.cluster_id = 9 }                                        \
    }
#define ALIVE                                                                                      \
    {                                                                                              \
        .state = ROLLCALL_LIVES, .plan = {.cluster_id = 8 }                                        \
    }
#define SILENT                                                                                     \
    {                                                                                              \
        .state = ROLLCALL_SILENT                                                                   \
    }

static const struct judge_row judge_rows[] = {
    {"all wait for the same", AGREES, AGREES, 30, ROLLCALL_GO, NULL},
    {"one is silent", AGREES, SILENT, 30, ROLLCALL_WAIT,
     "m3 (http://m3:2380): no answer; if that machine is lost for good: ETCD_RESTORE_WITHOUT=m3 on "
     "the others"},
    {"one tells only members",
     AGREES,
     {.state = ROLLCALL_CLOSED},
     30,
     ROLLCALL_WAIT,
     "ETCD_BACKUP_PLAIN_PEERS=true"},
    {"one was left out", AGREES, {.is_left_out = true}, 30, ROLLCALL_GO, NULL},
    {"one was left out and has data",
     AGREES,
     {.is_left_out = true, .state = ROLLCALL_LIVES, .plan = {.cluster_id = 8}},
     30,
     ROLLCALL_REFUSE,
     "m3 (http://m3:2380): lives in cluster 8"},
    {"one still restores",
     AGREES,
     {.state = ROLLCALL_WAITS, .done = 3, .of = 8},
     30,
     ROLLCALL_WAIT,
     "m3 (http://m3:2380): still restores, 3 of 8 objects"},
    {"another point",
     {.state = ROLLCALL_WAITS, .plan = PLAN(7, 90, 40)},
     AGREES,
     30,
     ROLLCALL_WAIT,
     "m2 (http://m2:2380): restores revision 90 of 1970-01-01T00:00:40Z, this machine revision 100 "
     "of 1970-01-01T00:00:50Z"},
    {"the same revision, other users",
     {.state = ROLLCALL_WAITS, .plan = PLAN(9, 100, 40)},
     AGREES,
     30,
     ROLLCALL_WAIT,
     "ETCD_RESTORE must be the same"},
    {"other members",
     {.state = ROLLCALL_WAITS, .plan = PLAN(7, 100, 50)},
     AGREES,
     30,
     ROLLCALL_WAIT,
     "ETCD_RESTORE_WITHOUT and ETCD_INITIAL_CLUSTER must be the same"},
    {"the old cluster may ship", AGREES, AGREES, 28, ROLLCALL_WAIT, "1 s more"},
    {"one has gone", GONE, AGREES, 30, ROLLCALL_GO, NULL},
    {"one has gone, and the other burns", GONE, SILENT, 0, ROLLCALL_GO, NULL},
    {"a member has only rebooted", ALIVE, AGREES, 30, ROLLCALL_REFUSE, "not all of it was lost"},
    {"two histories", GONE, ALIVE, 30, ROLLCALL_REFUSE, "lives in cluster 8"},
};

static void test_judge(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(judge_rows); i++) {
        const struct judge_row *row = &judge_rows[i];
        struct rollcall_other others[] = {row->m2, row->m3};
        struct buf say = BUF_INIT;
        others[0].name = "m2";
        others[0].url = "http://m2:2380";
        others[1].name = "m3";
        others[1].url = "http://m3:2380";
        const struct rollcall r = {.plan = PLAN(9, 100, 50),
                                   .others = others,
                                   .count = 2,
                                   .quiet_ms = row->quiet_ms,
                                   .quiet_min_ms = 30};
        enum rollcall_word word = rollcall_judge(&r, &say);
        bool is_told = row->say == NULL ? say.len == 0 : strstr(buf_cstr(&say), row->say) != NULL;
        if (word != row->word || !is_told) {
            fail_msg("%s: %d, %s", row->what, (int)word, buf_cstr(&say));
        }
        buf_deinit(&say);
    }
}

static void test_split(void **state)
{
    (void)state;
    struct rollcall_other others[] = {AGREES, {.state = ROLLCALL_WAITS, .plan = PLAN(9, 100, 60)}};
    struct rollcall r = {.plan = PLAN(9, 100, 50), .others = others, .count = 2};
    assert_true(rollcall_is_split(&r));
    assert_ptr_equal(rollcall_newer_plan(&r), &others[1].plan);
    /* A clone compares users and leases instead of the time. */
    r.plan.state_hash = others[0].plan.state_hash = others[1].plan.state_hash = 1;
    assert_false(rollcall_is_split(&r));
    assert_null(rollcall_newer_plan(&r));
    others[1].plan.state_hash = 3;
    assert_true(rollcall_is_split(&r));
    assert_ptr_equal(rollcall_newer_plan(&r), &others[1].plan);
    /* A silent machine may have started with the local plan. */
    others[0].state = ROLLCALL_SILENT;
    assert_false(rollcall_is_split(&r));
}

static void test_outdated(void **state)
{
    (void)state;
    static const struct {
        struct backup_end made_from, end;
        bool is_outdated;
    } rows[] = {
        /* the plan is of revision 100, second 50 */
        {{{1, 7}, 100, 50}, {{1, 7}, 100, 50}, false},
        {{{1, 7}, 100, 50}, {{1, 7}, 100, 62}, true},  /* it still lives */
        {{{1, 7}, 100, 50}, {{1, 7}, 120, 54}, true},  /* and writes */
        {{{1, 7}, 100, 55}, {{1, 7}, 100, 55}, false}, /* the newest image was damaged */
        {{{1, 7}, 120, 54}, {{1, 7}, 120, 54}, true},  /* a list without the newest names */
        {{{0}}, {{1, 7}, 100, 50}, false},             /* made by an earlier start */
    };
    const struct rollcall_plan plan = PLAN(9, 100, 50);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(rollcall_is_outdated(&plan, &rows[i].made_from, &rows[i].end),
                         rows[i].is_outdated);
    }
}

/* ---- the page ---- */

static void test_page(void **state)
{
    (void)state;
    const struct rollcall_page page = {.name = SLICE_LIT("m1"),
                                       .asked = SLICE_LIT("latest without "),
                                       .life = 2,
                                       .plan = PLAN(UINT64_MAX, BACKUP_REV_MAX - 1, 50),
                                       .done = 3,
                                       .of = 8};
    struct rollcall_page back;
    struct buf text = BUF_INIT;
    rollcall_page_write(&page, &text);
    buf_append_cstr(&text, "later what a later release says\n");
    assert_int_equal(rollcall_page_read(buf_slice(&text), &back), 0);
    assert_true(slice_equal(back.name, page.name) && slice_equal(back.asked, page.asked));
    assert_true(slice_equal(back.plan.members, page.plan.members));
    assert_true(back.plan.cluster_id == UINT64_MAX && back.plan.revision == BACKUP_REV_MAX - 1);
    assert_true(back.plan.time_s == 50 && back.life == 2 && back.done == 3 && back.of == 8);
    static const char *const bad[] = {"",
                                      "name\n",
                                      "name m1",
                                      "cluster 9\n",
                                      "name m1\ncluster g\n",
                                      "name m1\nrevision -1\n",
                                      "name m1\nrevision 9007199254740992\n",
                                      "name m1\nlife 65536\n"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(rollcall_page_read(slice_cstr(bad[i]), &back), ERR_MALFORMED);
    }
    buf_deinit(&text);
}

/* ---- together ---- */

enum { MACHINES = 3, STEPS = 400, SEEDS = 3000, PLANS = 64, QUIET_MIN = 2, NEW_LIFE = 32 };

enum disk { DISK_EMPTY, DISK_OLD, DISK_WAITS, DISK_MEMBER };

enum mutant {
    NO_MUTANT,
    SILENT_IS_LOST,    /* whoever does not answer is not waited for */
    LOST_TWICE_IS_NEW, /* who was in the new cluster is let in again without his log */
    ID_WITHOUT_PLAN,   /* ids do not say which point was restored */
    MUTANTS_COUNT,
};

struct machine {
    enum disk disk;
    bool is_up;
    uint64_t plan; /* WAITS, MEMBER: the end of the backup that was restored */
    struct rollcall_other views[MACHINES];
    size_t asked;
    uint64_t quiet;
};

struct world {
    struct prng prng;
    enum mutant mutant;
    struct machine machines[MACHINES];
    uint64_t end;                     /* of the old cluster's backup */
    uint64_t newest;                  /* of all lives */
    bool has_served[PLANS][MACHINES]; /* as the members of that cluster know */
    const char *broken;
};

static uint64_t cluster_of(const struct world *w, uint64_t plan)
{
    return 100 + (w->mutant == ID_WITHOUT_PLAN ? 0 : plan);
}

static void view_take(const struct world *w, size_t of, size_t by, struct rollcall_other *out)
{
    const struct machine *m = &w->machines[of];
    *out = (struct rollcall_other){.name = "x", .url = "x"};
    out->is_left_out = w->mutant == SILENT_IS_LOST;
    if (!m->is_up || m->disk == DISK_EMPTY) {
        return;
    }
    out->state = m->disk == DISK_WAITS ? ROLLCALL_WAITS : ROLLCALL_LIVES;
    out->plan.cluster_id = m->disk == DISK_OLD ? 1 : cluster_of(w, m->plan);
    out->plan.revision = w->mutant == ID_WITHOUT_PLAN ? 0 : (int64_t)m->plan;
    out->has_served_us =
        m->disk == DISK_MEMBER && w->has_served[m->plan][by] && w->mutant != LOST_TWICE_IS_NEW;
}

static void go(struct world *w, size_t i)
{
    struct machine *m = &w->machines[i];
    bool is_first = true;
    for (size_t k = 0; k < MACHINES; k++) {
        is_first = is_first && w->machines[k].disk != DISK_MEMBER;
    }
    for (size_t k = 0; k < MACHINES; k++) {
        const struct machine *o = &w->machines[k];
        if (is_first && o->disk == DISK_OLD) {
            w->broken = "B6: gone beside a member of the old cluster";
        }
        if (o->disk == DISK_MEMBER && o->plan != m->plan &&
            cluster_of(w, o->plan) == cluster_of(w, m->plan)) {
            w->broken = "B5: one cluster of two points";
        }
    }
    if (w->has_served[m->plan][i]) {
        w->broken = "B5: a raft id begins twice";
    }
    m->disk = DISK_MEMBER;
}

static void restart(struct machine *m)
{
    m->asked = 0;
    m->quiet = 0;
}

static void first_turn(struct world *w, size_t i)
{
    struct buf why = BUF_INIT;
    struct rollcall_start s = {.setting = ROLLCALL_RESTORE,
                               .store = ROLLCALL_STORE_FULL,
                               .store_url = "",
                               .newest = "",
                               .cluster_id = 1,
                               .name = "",
                               .peer_urls = ""};
    for (size_t k = 0; k < MACHINES; k++) {
        struct rollcall_other o;
        view_take(w, k, i, &o);
        if (k != i && o.state == ROLLCALL_LIVES) {
            s.living = (struct rollcall_living){"x", o.plan.cluster_id, ME, true,
                                                o.has_served_us || o.plan.cluster_id == 1};
        }
    }
    if (rollcall_first(&s, &why) == ROLLCALL_RESTORES) {
        w->machines[i].disk = DISK_WAITS;
        w->machines[i].plan = w->newest;
        restart(&w->machines[i]);
    }
    buf_deinit(&why);
}

static void call_turn(struct world *w, size_t i)
{
    struct machine *m = &w->machines[i];
    struct rollcall_other others[MACHINES];
    struct buf say = BUF_INIT;
    size_t n = 0;
    if (m->asked < MACHINES) { /* one after the other: what was seen may be old by now */
        view_take(w, m->asked, i, &m->views[m->asked]);
        m->asked++;
        return;
    }
    m->asked = 0;
    for (size_t k = 0; k < MACHINES; k++) {
        if (k != i) {
            others[n++] = m->views[k];
        }
    }
    const struct rollcall r = {
        .plan = {.cluster_id = cluster_of(w, m->plan),
                 .revision = w->mutant == ID_WITHOUT_PLAN ? 0 : (int64_t)m->plan},
        .others = others,
        .count = n,
        .quiet_ms = m->quiet,
        .quiet_min_ms = QUIET_MIN};
    enum rollcall_word word = rollcall_judge(&r, &say);
    buf_deinit(&say);
    if (word == ROLLCALL_GO) {
        go(w, i);
    } else if (word == ROLLCALL_REFUSE) {
        m->disk = DISK_EMPTY;
    } else if (m->plan < NEW_LIFE && m->plan != w->end) {
        m->plan = w->end;
        restart(m);
    } else {
        m->quiet++;
    }
}

/* Two of a cluster are up: it serves, and ships. */
static void member_turn(struct world *w, size_t i)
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
        if (prng_chance(&w->prng, 1, 4) && w->newest < NEW_LIFE) {
            w->newest = NEW_LIFE + m->plan;
        }
    } else if (w->end + 1 < NEW_LIFE) {
        w->end++;
        w->newest = w->newest < NEW_LIFE ? w->end : w->newest;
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
        first_turn(w, i);
    } else if (m->is_up && m->disk == DISK_WAITS) {
        call_turn(w, i);
    } else if (m->is_up) {
        member_turn(w, i);
    }
}

/* How many runs came back, and what broke. */
static unsigned run_all(enum mutant mutant, const char **broken, uint64_t *seed)
{
    unsigned revived = 0;
    *broken = NULL;
    for (*seed = 1; *seed <= SEEDS && *broken == NULL; (*seed)++) {
        struct world w = {.mutant = mutant, .end = 1, .newest = 1};
        unsigned losses = 2;
        prng_init(&w.prng, *seed);
        for (size_t i = 0; i < MACHINES; i++) {
            w.machines[i].disk = prng_chance(&w.prng, 1, 8) ? DISK_OLD : DISK_EMPTY;
        }
        for (unsigned n = 0; n < STEPS && w.broken == NULL; n++) {
            step(&w, &losses);
        }
        *broken = w.broken;
        revived += w.newest >= NEW_LIFE;
    }
    return revived;
}

static void test_together(void **state)
{
    (void)state;
    const char *broken;
    uint64_t seed;
    unsigned revived = run_all(NO_MUTANT, &broken, &seed);
    if (broken != NULL) {
        fail_msg("seed %llu: %s", (unsigned long long)seed - 1, broken);
    }
    assert_true(revived > SEEDS / 4);
    for (int m = NO_MUTANT + 1; m < MUTANTS_COUNT; m++) {
        (void)run_all((enum mutant)m, &broken, &seed);
        if (broken == NULL) {
            fail_msg("mutant %d was not found", m);
        }
        print_message("mutant %d: seed %llu: %s\n", m, (unsigned long long)seed - 1, broken);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_first),    cmocka_unit_test(test_judge),
        cmocka_unit_test(test_outdated), cmocka_unit_test(test_page),
        cmocka_unit_test(test_together), cmocka_unit_test(test_split),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
