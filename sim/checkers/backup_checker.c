/* SPDX-License-Identifier: Apache-2.0
 *
 * Verifies continuous backup.
 *
 * Members upload to an unreliable repository (sim/world/bucket.h) during all other faults. After healing,
 * recovery points are restored and compared with the model.
 *
 * - B1: every recovery point that a plan offers equals the committed state at its revision.
 * - B3: a repository outage blocks nothing. The liveness deadlines are the same as in other runs.
 * - B7: the latest point can be restored, regardless of clock faults.
 * - B8: whichever members uploaded, even two at once, the repository has one history, complete base
 *   backups, and the data of a majority of the members. The one exception is a first timeline
 *   that ends within TIMELINE_LEARNED_S, so that its peers may not know its ID. The cluster must
 *   report that conflict.
 *
 * B2 and the rest of B3 and B7 are in backup_faults.c.
 */
#include <inttypes.h>

#include "backup/uploader/agent_internal.h"
#include "backup/reader/fetch.h"
#include "schema/schema.h"
#include "sim/world/bucket.h"
#include "sim/run.h"

#define FILE_NAME "point"

enum { KEYS_MAX = 512, POINTS = 6, REVISIONS = 5000, BASE_BACKUPS = 6 };
/* Peers poll the uploader's timeline ID every 2 s, and the repository's times are rounded. */
enum { TIMELINE_LEARNED_S = 3 };

void backup_checker_open(struct run *r)
{
    const struct sim_bucket_faults bad = {.rejected = 50,
                                          .lost = 20,
                                          .late = 20,
                                          .late_ms = 60000,
                                          .latency_min_ms = 1,
                                          .latency_max_ms = 500,
                                          .list_lag_ms = 3000};
    r->bucket = sim_bucket_create(r->sim, r->o.seed);
    if (run_chance(r, 70)) {
        sim_bucket_faults_set(r->bucket, &bad);
    }
    sim_bucket_down_set(r->bucket, run_chance(r, 10)); /* stays down until healing */
}

void backup_checker_close(struct run *r)
{
    if (r->bucket != NULL) {
        sim_bucket_destroy(r->bucket);
    }
}

/* ---- reading the repository ---- */

/* Advances the simulation, with its usual checks, while a read blocks. */
static void fetch_run(void *arg)
{
    struct run *r = arg;
    if (r->is_failed) {
        sim_advance_ms(r->sim, 5);
    } else {
        run_for(r, 5);
    }
}

static void fetch_stop(void *arg)
{
    (void)arg;
}

void backup_checker_fetch_open(struct run *r, bool is_reliable, struct backup_fetch *out)
{
    struct env *env = sim_host_env(r->control);
    *out = (struct backup_fetch){.disk = env->disk,
                                 .store = sim_bucket_open(r->bucket, env, is_reliable),
                                 .key_setting = "",
                                 .wait = {fetch_run, fetch_stop, NULL, r}};
}

void backup_checker_fetch_close(struct backup_fetch *f)
{
    backup_fetch_deinit(f);
    objstore_close(f->store);
}

/* ---- B1 ---- */

struct checker {
    struct run *r;
    struct backup_fetch f;
    /* The last record of each key in the restored file. */
    struct buf keys[KEYS_MAX];
    struct buf newest[KEYS_MAX]; /* empty if the key is deleted */
    size_t key_count;
};

static int on_record(void *arg, struct slice at, struct slice value)
{
    struct checker *e = arg;
    struct backend_rev rev;
    struct wire_kv kv;
    size_t i = 0;
    if (backend_rev_decode(at, &rev) != 0 || wire_kv_decode(value, &kv) != 0) {
        return ERR_CORRUPT;
    }
    while (i < e->key_count && !slice_equal(buf_slice(&e->keys[i]), kv.key)) {
        i++;
    }
    ensure(i < KEYS_MAX);
    if (i == e->key_count) {
        e->key_count++;
        buf_append_slice(&e->keys[i], kv.key);
    }
    buf_clear(&e->newest[i]);
    if (!rev.is_tombstone) {
        buf_append_slice(&e->newest[i], value);
    }
    return 0;
}

static bool is_equal(struct slice stored, const struct model_record *want)
{
    struct wire_kv a;
    const struct wire_kv *b = want == NULL ? NULL : &want->kv;
    if (stored.len == 0 || want == NULL) {
        return stored.len == 0 && want == NULL;
    }
    return wire_kv_decode(stored, &a) == 0 && slice_equal(a.value, b->value) &&
           a.create_revision == b->create_revision && a.mod_revision == b->mod_revision &&
           a.version == b->version && a.lease == b->lease;
}

static bool file_matches_model(struct checker *e, int64_t rev)
{
    const struct model_record *want[KEYS_MAX];
    struct bolt_tx *tx;
    if (bolt_open_readonly(e->f.disk, FILE_NAME, NULL, &tx) != 0) {
        return false;
    }
    int err = schema_bucket_walk(tx, SCHEMA_KEY, on_record, e);
    bolt_close_readonly(tx);
    size_t alive = 0;
    bool matches = err == 0;
    for (size_t i = 0; i < e->key_count; i++) {
        struct slice key = buf_slice(&e->keys[i]);
        alive += e->newest[i].len > 0 ? 1 : 0;
        matches = matches && is_equal(buf_slice(&e->newest[i]), model_get(e->r->model, key, rev));
        buf_deinit(&e->keys[i]);
        buf_deinit(&e->newest[i]);
    }
    e->key_count = 0;
    struct slice all = slice_make("", 1);
    return matches && alive == model_range(e->r->model, SLICE_NULL, all, rev, want, KEYS_MAX);
}

static void check_recovery_point(struct checker *e, struct backup_timeline timeline,
                                 struct backup_target t)
{
    struct run *r = e->r;
    struct backup_point p;
    struct buf error = BUF_INIT;
    int err = backup_fetch_point(&e->f, timeline, t, FILE_NAME, &p, &error);
    trace(r, "point %" PRId64 ": %s", t.at, err == 0 ? "built" : err_name(err));
    /* A base backup taken before corruption was detected contains it, and the points that build on
     * it are lost. A new base backup follows as soon as the corruption is repaired. */
    bool may_be_corrupt = r->had_db_corruption && t.kind != BACKUP_LATEST && err == ERR_CORRUPT;
    if (err == 0 && !file_matches_model(e, p.revision)) {
        run_fail(r, "B1: revision %" PRId64 " was restored with wrong contents", p.revision);
    } else if (err != 0 && !may_be_corrupt && (err != ERR_NOT_FOUND || t.kind == BACKUP_LATEST)) {
        run_fail(r, "B1: cannot restore a recovery point: %s", buf_cstr(&error));
    }
    (void)e->f.disk->ops->unlink(e->f.disk, FILE_NAME);
    buf_deinit(&error);
}

/* Checks each base backup individually, because a normal restore would skip a corrupt one. */
static void check_base_backups(struct checker *e, struct backup_timeline timeline)
{
    struct backup_list l;
    struct buf error = BUF_INIT;
    int err = backup_fetch_list_bases(&e->f, timeline, &l, &error);
    ensure(err == 0);
    e->f.is_verifying = true;
    for (size_t i = l.base_count, n = 0; i > 0 && n < BASE_BACKUPS && !e->r->is_failed; i--) {
        const struct backup_listed_base *base_backup = &l.bases[i - 1];
        if (backup_is_complete(base_backup)) {
            const struct backup_target t = {.kind = BACKUP_TO_TIME, .at = base_backup->name.time_s};
            check_recovery_point(e, timeline, t);
            n++;
        }
    }
    e->f.is_verifying = false;
    backup_list_deinit(&l);
    buf_deinit(&error);
}

static void check_quorum_hash(struct checker *e, struct backup_timeline timeline)
{
    struct backup_verify_result v;
    struct buf error = BUF_INIT;
    int err = backup_verify(&e->f, timeline, FILE_NAME, &v, &error);
    trace(e->r, "check: %s, %d", err_name(err), (int)v.outcome);
    if (err != ERR_NOT_FOUND && (err != 0 || v.outcome != BACKUP_EQUAL)) {
        run_fail(e->r, "B8: the backup differs from the majority's data: %s", buf_cstr(&error));
    }
    buf_deinit(&error);
}

/* Returns true if timelines[i] is a timeline of this cluster or an ancestor of one. */
static bool is_in_lineage(const struct backup_timeline_info *timelines, size_t count, size_t i,
                          uint64_t cluster_id)
{
    for (size_t k = i; k < count; k++) {
        if (timelines[k].timeline.cluster_id == cluster_id &&
            backup_timeline_descends(timelines, count, &timelines[k], &timelines[i])) {
            return true;
        }
    }
    return false;
}

/* Returns true if the first uploader stopped before its peers could learn the ID of its timeline,
 * so that the next one started an unrelated timeline (docs/reference/backup-format.md). */
static bool is_first_timeline_orphaned(const struct backup_timeline_info *timelines, size_t count)
{
    return count > 1 && timelines[0].origin.parent.number == 0 &&
           timelines[1].origin.parent.number == 0 && timelines[0].revision > 0 &&
           timelines[0].time_s - timelines[0].origin.time_s <= TIMELINE_LEARNED_S;
}

/* Returns the end of this cluster's timeline. The repository may also hold unrelated clusters. */
static struct backup_timeline_info own_timeline_end(struct checker *e)
{
    struct run *r = e->r;
    uint64_t cluster_id = core_cluster_id(slot_core(slot_any_running(r)));
    struct backup_timeline_info *ends = NULL, own = {0};
    size_t count = 0, own_count = 0, chosen;
    struct buf error = BUF_INIT;
    int err = backup_fetch_timelines(&e->f, &ends, &count, &error);
    struct backup_timeline_info *lineage = mem_alloc((count + 1) * sizeof(*lineage));
    for (size_t i = 0; i < count; i++) {
        if (is_in_lineage(ends, count, i, cluster_id)) {
            lineage[own_count++] = ends[i];
        }
    }
    /* The administrator follows the advice of `doctor`, and removes the orphaned timeline. */
    if (is_first_timeline_orphaned(lineage, own_count)) {
        backup_expect_timeline_conflict(r);
        memmove(lineage, lineage + 1, --own_count * sizeof(*lineage));
    }
    /* A new timeline starts where a compaction has removed the proof that the head belongs to this
     * cluster. It is a child of the old one or, right after a restore, its sibling. */
    if (err == 0) {
        err = backup_timeline_choose(lineage, own_count, 0, &chosen, &error);
    }
    own = err == 0 ? lineage[chosen] : own;
    if (own.revision != model_rev(r->model)) {
        run_fail(r, "B8: `latest` is the cluster's current revision, not %" PRId64 ": %s",
                 own.revision, buf_cstr(&error));
    }
    mem_free(lineage);
    mem_free(ends);
    buf_deinit(&error);
    return own;
}

static void check_repository(struct checker *e)
{
    struct run *r = e->r;
    const struct backup_timeline_info end = own_timeline_end(e);
    int64_t first = end.revision > REVISIONS ? end.revision - REVISIONS : 1;
    for (int i = 0; i < POINTS && !r->is_failed; i++) {
        struct backup_target t = {.kind = i == 0 ? BACKUP_LATEST : BACKUP_TO_REVISION};
        t.at = i == 0 ? 0 : (int64_t)run_draw(r, (uint64_t)first, (uint64_t)end.revision);
        check_recovery_point(e, end.timeline, t);
    }
    if (!r->is_failed) {
        check_base_backups(e, end.timeline);
    }
    if (!r->is_failed) {
        check_quorum_hash(e, end.timeline);
    }
}

void backup_checker_run(struct run *r)
{
    if (r->bucket == NULL || r->is_failed) {
        return;
    }
    sim_bucket_faults_set(r->bucket, &(struct sim_bucket_faults){0});
    sim_bucket_down_set(r->bucket, false);
    backup_faults_run(r);
    if (r->is_failed) {
        return;
    }
    struct checker *e = mem_zalloc(sizeof(*e));
    e->r = r;
    backup_checker_fetch_open(r, true, &e->f);
    check_repository(e);
    backup_checker_fetch_close(&e->f);
    mem_free(e);
}
