/* SPDX-License-Identifier: Apache-2.0
 *
 * Backup faults in a healthy cluster.
 *
 * Each fault is injected alone, with an otherwise reliable repository, and has its own deadline.
 *
 * - B2: if any member can reach the repository, writes are backed up within seconds, even when the
 *   uploader changes.
 * - B3: compactions complete during a repository outage.
 * - B7: when clocks jump by days, no recent object is pruned, and recovery points use the
 *   repository's time.
 * - B8: two members upload at once. backup_checker.c verifies the result.
 */
#include <inttypes.h>

#include "core/components.h"
#include "backup/uploader/agent_internal.h"
#include "base/rate_limiter.h"
#include "sim/world/bucket.h"
#include "sim/run.h"

enum {
    LAG_MAX_MS = 15000, /* an idle cluster uploads a heartbeat every 12 s */
    CATCH_UP_MS = 200000,
    UPLOAD_MS = 10000, /* one backup interval, a database commit and the upload */
    /* a hung request, two status exchanges and a base backup in progress */
    FAILOVER_MS = 40000,
    BACKOFF_MS = 90000,
    COMPACTED_MS = 60000, /* twice the lifetime of a hold */
    OVERLAP_MS = 150000,
    OVERLAP_ANSWER_MS = 1000,
    CLOCK_MS = 150000, /* long enough for several base backups */
    CLOCK_SKEW_MAX_MS = 20000,
};
#define TEN_DAYS_MS INT64_C(864000000)

static const struct backup_agent *backup_of(const struct run_slot *s)
{
    return s->is_used && s->member != NULL ? s->member->parts->backup : NULL;
}

static struct run_slot *uploader(struct run *r)
{
    struct backup_uploader_stats st;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct backup_agent *b = backup_of(&r->slots[i]);
        if (b != NULL && &r->slots[i] != r->failed_uploader) {
            backup_uploader_stats(b->uploader, &st);
            if (st.is_uploading && st.has_point) {
                return &r->slots[i];
            }
        }
    }
    return NULL;
}

/* ---- B2 ---- */

static bool is_up_to_date(struct run *r)
{
    const struct run_slot *s = uploader(r);
    struct backup_uploader_stats st = {0};
    if (s != NULL) {
        backup_uploader_stats(backup_of(s)->uploader, &st);
    }
    return s != NULL && st.revision >= model_rev(r->model) && st.lag_ms < LAG_MAX_MS;
}

void backup_expect_up_to_date(struct run *r, uint64_t ms, const char *when)
{
    if (!r->is_failed && !run_until(r, is_up_to_date, ms)) {
        run_fail(r, "B2: the backup is up to date within %" PRIu64 " simulated seconds %s",
                 ms / 1000, when);
    }
}

static void write_and_expect(struct run *r, uint64_t ms, const char *when)
{
    admin_put(r, when);
    (void)run_until(r, admin_is_idle, ms);
    backup_expect_up_to_date(r, ms, when);
}

/* A member whose uploads failed recently is ranked lower for a while. */
static bool has_no_backoff(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct backup_agent *b = backup_of(&r->slots[i]);
        if (b != NULL && (b->monitor.probe.is_failing || !b->monitor.probe.has_listed ||
                          env_mono_ms(b->monitor.probe.env) < b->election.holdoff_until_ms)) {
            return false;
        }
    }
    return true;
}

static size_t candidates(const struct run *r)
{
    size_t n = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        n += backup_of(s) != NULL && !core_is_learner(slot_core(s)) ? 1 : 0;
    }
    return n;
}

enum failure { CUT_OFF, PAUSED, KILLED, FAILURES_COUNT };

static void fail_set(struct run_slot *s, enum failure how, bool is_failing)
{
    if (how == CUT_OFF) {
        sim_bucket_cut(backup_of(s)->store, is_failing);
    } else if (how == PAUSED) {
        sim_host_pause(s->host, is_failing);
    } else if (is_failing) {
        slot_crash(s, false, FAILOVER_MS + UPLOAD_MS);
    }
}

/* Makes the uploader fail. Another member must take over. */
static void uploader_failure(struct run *r)
{
    static const char *const descriptions[] = {"does not reach the store", "stands still", "dies"};
    enum failure how = (enum failure)prng_below(&r->prng, FAILURES_COUNT);
    if (!run_until(r, has_no_backoff, BACKOFF_MS)) {
        run_fail(r, "B2: members still back off from a healthy repository");
        return;
    }
    struct run_slot *s = uploader(r);
    /* A cluster of two has no quorum without one of them. */
    if (s == NULL || candidates(r) < (how == CUT_OFF ? 2 : 3)) {
        return;
    }
    trace(r, "%s uploads, and %s", s->name, descriptions[how]);
    r->failed_uploader = s;
    fail_set(s, how, true);
    uint64_t end_ms = run_now_ms(r) + FAILOVER_MS;
    write_and_expect(r, FAILOVER_MS, "when the uploader fails");
    /* A member that had just started uploading concurrently may yield once more before it takes
     * over. */
    uint64_t left_ms = end_ms > run_now_ms(r) + UPLOAD_MS ? end_ms - run_now_ms(r) : UPLOAD_MS;
    write_and_expect(r, left_ms, "when another member uploads");
    fail_set(s, how, false);
    r->failed_uploader = NULL;
}

/* ---- B3 ---- */

static bool is_compacted(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (s->is_used && s->member != NULL &&
            mvcc_compact_state(core_store(slot_core(s))) != MVCC_COMPACT_IDLE) {
            return false;
        }
    }
    return true;
}

/* The members run with the minimum rate of background I/O. A compaction reads the file twice, and
 * pauses after each batch of records. */
static uint64_t compaction_work_ms(struct run *r)
{
    enum { RECORD_BYTES_MIN = 40 };
    uint64_t bytes = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (slot_is_ready(&r->slots[i])) {
            bytes = u64_max(bytes, backend_size_bytes(core_backend(slot_core(&r->slots[i]))));
        }
    }
    uint64_t batches = bytes / RECORD_BYTES_MIN / r->o.compaction_batch;
    return 2 * bytes * 1000 / RATE_LIMITER_MIN_BYTES + batches * LIMIT_COMPACTION_SLEEP_MS;
}

/* Writes and compacts while nothing can be uploaded. */
static void repository_outage(struct run *r)
{
    struct buf body = BUF_INIT;
    trace(r, "the store is down");
    sim_bucket_down_set(r->bucket, true);
    admin_put(r, "not-uploaded");
    (void)run_until(r, admin_is_idle, COMPACTED_MS);
    const struct wire_compaction_req req = {.revision = model_rev(r->model)};
    wire_compaction_req_encode(&body, &req);
    admin_propose(r, WIRE_INTERNAL_COMPACTION, buf_slice(&body));
    (void)run_until(r, admin_is_idle, COMPACTED_MS);
    buf_deinit(&body);
    uint64_t limit_ms = COMPACTED_MS + compaction_work_ms(r);
    if (!r->is_failed && !run_until(r, is_compacted, limit_ms)) {
        run_fail(
            r, "B3: a compaction ends within %" PRIu64 " simulated seconds of a repository outage",
            limit_ms / 1000);
    }
    sim_bucket_down_set(r->bucket, false);
    backup_expect_up_to_date(r, CATCH_UP_MS, "after a repository outage");
}

/* ---- B7 ---- */

static uint64_t pruned_objects(const struct run *r)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct backup_agent *b = backup_of(&r->slots[i]);
        n += b != NULL ? b->prune.removed : 0;
    }
    return n;
}

static void check_point_time(struct run *r)
{
    const struct run_slot *s = uploader(r);
    struct backup_uploader_stats st;
    if (s != NULL) {
        backup_uploader_stats(backup_of(s)->uploader, &st);
        int64_t skew_ms = sim_bucket_now_ms(r->bucket) - st.point_s * 1000;
        if (skew_ms > CLOCK_SKEW_MAX_MS || skew_ms < -CLOCK_SKEW_MAX_MS) {
            run_fail(r, "B7: a recovery point's time is %" PRId64 " s off", skew_ms / 1000);
        }
    }
}

/* First the members' clocks jump by days, which must have no effect. Then the repository's clock
 * jumps and returns. Objects that look expired may be pruned, but never the latest, and an idle
 * cluster must keep uploading heartbeats. */
static void clocks_jump(struct run *r)
{
    uint64_t before = pruned_objects(r);
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used) {
            sim_wall_offset_set(sim_host_env(r->slots[i].host), TEN_DAYS_MS * INT64_C(1000000));
        }
    }
    admin_put(r, "when all clocks are wrong");
    run_for(r, CLOCK_MS);
    if (pruned_objects(r) != before) {
        run_fail(r, "B7: recent objects were pruned after the members' clocks jumped");
    }
    check_point_time(r);
    sim_bucket_clock_set(r->bucket, TEN_DAYS_MS);
    run_for(r, CLOCK_MS);
    check_point_time(r);
    trace(r, "removed behind the jump of the store's clock: %" PRIu64, pruned_objects(r) - before);
    sim_bucket_clock_set(r->bucket, 0);
    run_for(r, CLOCK_MS);
    backup_expect_up_to_date(r, LAG_MAX_MS, "after the repository's clock went back");
}

/* ---- B8 ---- */

/* Partitions the uploader from the other followers, so that one of them uploads too. Both slowly
 * upload base backups of the same revision at the same time. */
static void concurrent_uploaders(struct run *r)
{
    const struct sim_bucket_faults slow = {.latency_min_ms = 1,
                                           .latency_max_ms = OVERLAP_ANSWER_MS};
    const struct run_slot *one = uploader(r), *leader = slot_leader(r);
    if (one == NULL || one == leader) {
        return;
    }
    trace(r, "%s uploads, and the other followers do not hear it", one->name);
    sim_bucket_faults_set(r->bucket, &slow);
    for (int is_cut = 1; is_cut >= 0; is_cut--) {
        for (unsigned i = 0; i < r->slot_count; i++) {
            const struct run_slot *s = &r->slots[i];
            if (s->is_used && s != one && s != leader) {
                sim_net_cut(r->sim, one->name, s->name, is_cut != 0);
            }
        }
        run_for(r, is_cut != 0 ? OVERLAP_MS : 0);
    }
    sim_bucket_faults_set(r->bucket, &(struct sim_bucket_faults){0});
    backup_expect_up_to_date(r, CATCH_UP_MS, "after concurrent uploads");
}

static bool reports_timeline_conflict(struct run *r)
{
    const struct run_slot *s = uploader(r);
    if (s == NULL) {
        return false;
    }
    struct backup_agent_status *a = mem_alloc(sizeof(*a));
    bool is_reported = backup_agent_evaluate(backup_of(s), a) &&
                       backup_status_has_finding(&a->status, BACKUP_CAUSE_TIMELINE_CONFLICT);
    mem_free(a);
    return is_reported;
}

void backup_expect_timeline_conflict(struct run *r)
{
    if (!r->is_failed && !run_until(r, reports_timeline_conflict, CATCH_UP_MS)) {
        run_fail(r, "B8: the cluster does not report that its first timeline is unrelated");
    }
}

/* ---- entry point ---- */

void backup_faults_run(struct run *r)
{
    static const struct {
        void (*inject)(struct run *r);
        unsigned percent;
    } all[] = {{repository_outage, 40},
               {uploader_failure, 60},
               {concurrent_uploaders, 40},
               {clocks_jump, 20}};
    backup_expect_up_to_date(r, CATCH_UP_MS, "after healing");
    for (size_t i = 0; i < ARRAY_LEN(all) && !r->is_failed; i++) {
        if (run_chance(r, all[i].percent)) {
            all[i].inject(r);
        }
    }
}
