/* SPDX-License-Identifier: Apache-2.0
 *
 * No operation may need more than twice the requests or listed names because a repository is old.
 *
 * A member uploads for one simulated day. Each operation then runs on that repository, and on
 * copies with a generated past. The test prints the counts.
 */
#include <inttypes.h>

#include "age_fixture.h"

enum operation {
    LATEST,
    REVISION,
    TIME,
    LOG,
    UNDELETE,
    TAKEOVER,
    STATUS,
    RETENTION,
    OPERATION_COUNT
};
static const char *const operation_names[] = {"restore latest", "restore revision", "restore time",
                                              "backup log",     "undelete",         "takeover",
                                              "status",         "retention"};

enum { HOUR_S = 3600, PIECE_BYTES = 4096, FOUND = 1 };

struct repository {
    const char *name;
    struct age_history history;
    const char *retention;
    bool denies_removal;
    bool has_expired; /* retention must try to delete */
    struct age_cost costs[OPERATION_COUNT];
};

/* A recovery point of the real day. On a busy cluster, the next revision deletes a key. */
struct point {
    int64_t revision;
    int64_t time_s;
};

static void hours_run(struct age_fixture *a, int hours, bool is_busy)
{
    for (int i = 1; i <= hours * HOUR_S / AGE_INTERVAL_S; i++) {
        if (is_busy && age_write(a) % 200 == 0) {
            assert_int_equal(mf_compact(&a->member, age_revision(a) - 100, false), 0);
        }
        /* The periodic check writes nothing, and would take most of the test's time. */
        a->agent.monitor.presence_check.next_ms = UINT64_MAX;
        mf_wait_ms(&a->member, AGE_INTERVAL_S * 1000);
    }
}

static struct point day_run(struct age_fixture *a, bool is_busy)
{
    char *filler = mem_zalloc(AGE_PIECES * PIECE_BYTES);
    memset(filler, 'x', (AGE_PIECES - 16) * PIECE_BYTES);
    assert_int_equal(mf_put(&a->member, "filler", filler), 0);
    mem_free(filler);
    assert_int_equal(mf_put(&a->member, "deleted", "1"), 0);
    (void)age_write(a);
    a->piece_bytes = PIECE_BYTES;
    age_agent_start(a, AGE_DEFAULT_RETENTION);
    hours_run(a, 1, is_busy);
    age_verify(a);
    hours_run(a, 12, is_busy);
    age_verify(a);
    const struct point point = {age_revision(a), sim_bucket_now_ms(a->bucket) / 1000};
    if (is_busy) {
        assert_int_equal(mf_delete(&a->member, "deleted"), 0);
    }
    /* An idle cluster's second base backup must not fall between the measurements. */
    hours_run(a, is_busy ? 11 : 10, is_busy);
    age_agent_stop(a);
    return point;
}

static struct age_cost cost_take(struct age_cost *counter)
{
    struct age_cost cost = *counter;
    *counter = (struct age_cost){0};
    return cost;
}

static struct age_cost restore_measure(struct age_fixture *a, struct backup_target target,
                                       int64_t revision)
{
    if (age_restore(a, target) != revision) {
        fail_msg("target of kind %d was not restored: %s", target.kind, buf_cstr(&a->error));
    }
    return cost_take(&a->reader);
}

static int on_version(void *arg, const struct backup_key_version *v)
{
    *(int64_t *)arg = v->rev.main;
    return FOUND;
}

/* Returns the revision of the key's newest change, or 0 if the change log has none. */
static int64_t newest_change(struct age_fixture *a, const char *key)
{
    const struct backup_key_query query = {.key = slice_cstr(key)};
    struct backup_log_start start;
    int64_t revision = 0;
    int err = backup_key_history(&a->fetch, a->timeline, &query, on_version, &revision, &start,
                                 &a->error);
    assert_int_equal(err, revision == 0 ? 0 : FOUND);
    return revision;
}

static void readers_measure(struct age_fixture *a, struct point p, struct age_cost *costs)
{
    const struct backup_target by_revision = {BACKUP_TO_REVISION, p.revision};
    int64_t newest = age_revision(a);
    bool is_busy = newest > p.revision;
    costs[LATEST] = restore_measure(a, (struct backup_target){BACKUP_LATEST}, newest);
    costs[REVISION] = restore_measure(a, by_revision, p.revision);
    costs[TIME] = restore_measure(a, (struct backup_target){BACKUP_TO_TIME, p.time_s}, p.revision);
    assert_int_equal(newest_change(a, "revision"), is_busy ? newest : 0);
    costs[LOG] = cost_take(&a->reader);
    assert_int_equal(newest_change(a, "deleted"), is_busy ? p.revision + 1 : 0);
    costs[UNDELETE] = restore_measure(a, by_revision, p.revision);
}

/* Deleting costs the removals, the listing of their names, and the verification of the base
 * backups that replace them. A young repository has none of these. */
static struct age_cost without_deletions(struct age_cost cost)
{
    cost.requests -= cost.removals + cost.removals / LIMIT_OBJECT_NAMES + cost.piece_reads;
    cost.names -= cost.removals < cost.names ? cost.removals : cost.names;
    return cost;
}

static void agent_measure(struct age_fixture *a, struct repository *r)
{
    struct buf response = BUF_INIT;
    age_agent_start(a, r->retention);
    mf_wait_ms(&a->member, 60000);
    assert_int_equal(backup_agent_timeline(&a->agent), 1);
    r->costs[TAKEOVER] = cost_take(&a->uploader);
    /* `backup status`, and one period of the checks that keep the status current. */
    assert_true(backup_agent_status(&a->agent, BACKUP_REQUEST_ACCESS, &response));
    buf_deinit(&response);
    mf_wait_ms(&a->member, PRESENCE_CHECK_PERIOD_MS);
    r->costs[STATUS] = cost_take(&a->uploader);
    age_retention_await(a);
    r->costs[RETENTION] = without_deletions(a->retention);
    if (age_is_green(a) == r->denies_removal ||
        (strstr(buf_cstr(&a->error), "[retention-overdue]") != NULL) != r->denies_removal) {
        fail_msg("%s: wrong status: %s", r->name, buf_cstr(&a->error));
    }
    assert_true(a->retention.requests > 0);
    assert_true(a->retention.removals > 0 || !r->has_expired);
    age_agent_stop(a);
}

/* Prints the costs of `r`, and returns the number of operations that exceed their budget. */
static size_t costs_compare(const struct repository *r, const struct repository *young)
{
    size_t exceeded = 0;
    print_message("%-38s %8s %8s\n", r->name, "requests", "names");
    for (size_t i = 0; i < OPERATION_COUNT; i++) {
        const struct age_cost *cost = &r->costs[i];
        bool is_over = cost->requests > 2 * young->costs[i].requests ||
                       cost->names > 2 * young->costs[i].names;
        print_message("  %-36s %8" PRIu64 " %8" PRIu64 "%s\n", operation_names[i], cost->requests,
                      cost->names, is_over ? "  OVER BUDGET" : "");
        exceeded += is_over;
    }
    print_message("    plus %" PRIu64 " removals and %" PRIu64 " verified pieces\n",
                  r->costs[RETENTION].removals, r->costs[RETENTION].piece_reads);
    return exceeded;
}

/* The first repository sets the budget. */
static void repositories_check(struct repository *repositories, size_t count, bool is_busy)
{
    struct age_fixture *a = age_create();
    struct sim_bucket *one_day = a->bucket;
    const struct point point = day_run(a, is_busy);
    size_t exceeded = 0;
    for (struct repository *r = repositories; r < repositories + count; r++) {
        struct sim_bucket *old = age_generate(a, r->history);
        sim_bucket_faults_set(old,
                              &(struct sim_bucket_faults){.denies_removal = r->denies_removal});
        age_bucket_use(a, old);
        a->reader = a->uploader = a->retention = (struct age_cost){0};
        readers_measure(a, point, r->costs);
        agent_measure(a, r);
        exceeded += costs_compare(r, repositories);
        age_bucket_use(a, one_day);
        sim_bucket_destroy(old);
    }
    age_destroy(a);
    assert_int_equal(exceeded, 0);
}

static void a_busy_cluster_stays_within_budget(void **state)
{
    (void)state;
    enum { DAYS = (1 << 20) * AGE_INTERVAL_S / AGE_DAY_S + 1 };
    struct repository repositories[] = {
        {"one day", {0}, AGE_DEFAULT_RETENTION},
        {"one year, default retention", {365, 7}, AGE_DEFAULT_RETENTION, .has_expired = true},
        {"over 2^20 names, retention 60d", {DAYS, DAYS}, "60d"},
        {"over 2^20 names, deletion denied",
         {DAYS, DAYS},
         AGE_DEFAULT_RETENTION,
         .denies_removal = true,
         .has_expired = true},
    };
    repositories_check(repositories, ARRAY_LEN(repositories), true);
}

static void an_idle_cluster_stays_within_budget(void **state)
{
    (void)state;
    struct repository repositories[] = {
        {"one day, idle", {0}, AGE_DEFAULT_RETENTION},
        {"one year, idle for four weeks", {365, 8, 28}, AGE_DEFAULT_RETENTION, .has_expired = true},
    };
    repositories_check(repositories, ARRAY_LEN(repositories), false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_busy_cluster_stays_within_budget),
        cmocka_unit_test(an_idle_cluster_stays_within_budget),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
