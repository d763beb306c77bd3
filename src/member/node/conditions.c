/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the active conditions (health/conditions.def) from the member's components. It runs on
 * the main thread for every probe, scrape and Status call, so it only reads state.
 */
#include <inttypes.h>

#include "apply/apply.h"
#include "node/internal.h"
#include "core/conditions.h"

/* Connections between members are reestablished within this time after a start or a restart. */
enum { PEER_SETTLE_MS = 5000 };
enum { SNAPSHOT_SLOW_MS = 10000 };

static void collect_alarms(struct core *core, struct condition_set *set)
{
    const struct apply *state = core_apply(core);
    for (size_t i = 0; i < apply_alarm_count(state); i++) {
        struct schema_alarm alarm = apply_alarm_at(state, i);
        enum condition_id id = CONDITION_ALARM_UNKNOWN;
        if (alarm.type == SCHEMA_ALARM_NOSPACE) {
            id = CONDITION_ALARM_NOSPACE;
        } else if (alarm.type == SCHEMA_ALARM_CORRUPT) {
            id = CONDITION_ALARM_CORRUPT;
        }
        condition_raise(set, id, "for member %" PRIx64, alarm.member_id);
    }
}

static void collect_quota(const struct node *n, struct condition_set *set)
{
    const struct core *core = driver_core(n->parts.driver);
    int64_t quota = driver_quota_bytes(n->parts.driver), flag = n->config.driver.quota_bytes;
    if (quota != (flag == 0 ? LIMIT_QUOTA_BYTES_DEFAULT : flag)) {
        condition_raise(set, CONDITION_QUOTA_STORED, "%" PRId64 " bytes", quota);
    }
    uint64_t percent = quota > 0 ? core_used_bytes(core) * 100 / (uint64_t)quota : 0;
    if (percent >= HEALTH_QUOTA_PERCENT && !core_is_at_quota(core)) {
        condition_raise(set,
                        n->config.driver.is_standby ? CONDITION_STANDBY_QUOTA_LOW
                                                    : CONDITION_QUOTA_USAGE_HIGH,
                        "%" PRIu64 " %% is used", percent);
    }
}

static void collect_raft(const struct node *n, struct condition_set *set)
{
    struct core_status st;
    core_status(driver_core(n->parts.driver), &st);
    if (st.leader != 0 && st.applied >= st.committed) {
        service_stale_watches_raise(n->parts.service, set);
    }
    condition_raise_if(set, CONDITION_NO_LEADER, st.leader == 0);
    condition_raise_if(set, CONDITION_LEARNER, st.raft.is_learner);
}

bool node_is_joining(const struct node *n)
{
    const struct core *core = driver_core(n->parts.driver);
    const struct member *self = membership_find(core_members(core), core_member_id(core));
    return n->config.has_join_list && (self == NULL || self->is_learner);
}

static void collect_join(const struct node *n, struct condition_set *set)
{
    const struct core *core = driver_core(n->parts.driver);
    const struct member *self = membership_find(core_members(core), core_member_id(core));
    const char *listed = n->config.driver.advertise_peer_urls;
    condition_raise_if(set, CONDITION_JOINING, node_is_joining(n));
    if (n->config.has_join_list && self != NULL && self->peer_urls.count > 0 &&
        !strv_contains(&self->peer_urls, listed)) {
        condition_raise(set, CONDITION_PEER_URL_MISMATCH, "the cluster has %s, and --join has %s",
                        self->peer_urls.items[0], listed);
    }
    uint64_t other = peer_other_cluster(n->parts.transport);
    if (n->config.has_join_list && other != 0) {
        condition_raise(set, CONDITION_TWO_CLUSTERS,
                        "%s is in cluster %" PRIx64 " at revision %" PRId64
                        ", and the other one is %" PRIx64,
                        n->config.driver.name, core_cluster_id(core), core_rev(core), other);
    }
    if (n->autopilot != NULL && autopilot_promotion_problem(n->autopilot) != NULL) {
        condition_raise(set, CONDITION_PROMOTION_REFUSED, "%s",
                        autopilot_promotion_problem(n->autopilot));
    }
}

static void collect_storage(struct driver *driver, struct condition_set *set)
{
    const struct core *core = driver_core(driver);
    const struct driver_stats *stats = driver_stats(driver);
    uint64_t stalled_ms = core_disk_stall_ms(core);
    if (stalled_ms > 0) {
        condition_raise(set, CONDITION_DISK_STALLED, "no write has completed for %" PRIu64 " s",
                        stalled_ms / 1000);
    }
    if (core_is_commit_blocked(core)) {
        condition_raise(set, CONDITION_DISK_FULL,
                        "commits fail, so deleting keys cannot help; free space on the disk");
    }
    condition_raise_if(set, CONDITION_DISK_FULL, core_is_short_of_space(core));
    condition_raise_if(set, CONDITION_DISK_NEARLY_FULL,
                       core_disk_is_full(core) && !set->is_active[CONDITION_DISK_FULL]);
    condition_raise_if(set, CONDITION_WAL_SEGMENT_MISSING, stats->has_lost_wal_segment);
    if (driver_has_unrepaired_pages(driver)) {
        condition_raise(set, CONDITION_CORRUPT_PAGES_UNREPAIRED,
                        driver_lost_files(driver) != NULL
                            ? "do not restart this member; it holds the last open copy of its data"
                            : "use another member and restart this one");
    }
    condition_raise_if(set, CONDITION_CORRUPT_PAGES_FOUND, stats->corrupt_pages > 0);
    condition_raise_if(set, CONDITION_DATA_DIVERGED, core_is_diverged(core));
    condition_raise_if(set, CONDITION_REVISIONS_MISSING, driver_lacks_revisions(driver));
    condition_raise_if(set, CONDITION_WAL_CORRUPT, core_is_wal_corrupt(core));
    condition_raise_if(set, CONDITION_WAL_RECORDS_REMOVED, stats->has_removed_wal_records);
    if (stats->wal_preallocation_err != 0 && stats->wal_preallocation_err != ERR_NO_SPACE) {
        condition_raise(set, CONDITION_WAL_PREALLOCATION_FAILING, "%s",
                        err_text(stats->wal_preallocation_err));
    }
    if (core_is_at_quota(core)) {
        condition_raise(set, CONDITION_QUOTA_NEARLY_FULL,
                        "new keys are rejected; deletes and compactions continue");
    }
}

/* A snapshot needs space for a second database, so it can fail on a disk that is far from full. */
static void collect_snapshot(const struct node *n, struct condition_set *set)
{
    struct core_status st;
    core_status(driver_core(n->parts.driver), &st);
    int err = peer_snapshot_save_error(n->parts.transport, st.applied);
    if (err != 0) {
        condition_raise(set, CONDITION_SNAPSHOT_SAVE_FAILING, "%s", err_text(err));
    }
}

/* A member without a name has never been started. `doctor` has its own check for that. */
static void collect_peers(const struct node *n, struct condition_set *set)
{
    const struct membership *members = core_members(driver_core(n->parts.driver));
    if (env_mono_ms(n->config.env) < n->peers_changed_ms + PEER_SETTLE_MS) {
        return;
    }
    for (size_t i = 0; i < members->count; i++) {
        const struct member *m = &members->members[i];
        struct peer_status st;
        if (m->name[0] == '\0' || peer_status(n->parts.transport, m->id, &st) != 0) {
            continue;
        }
        uint64_t sending_ms =
            st.snapshot_since_ms == 0 ? 0 : env_mono_ms(n->config.env) - st.snapshot_since_ms;
        if (st.is_active && sending_ms > SNAPSHOT_SLOW_MS) {
            condition_raise(set, CONDITION_SNAPSHOT_SLOW, "%s, for %" PRIu64 " s", m->name,
                            sending_ms / 1000);
        } else if (!st.is_active) {
            condition_raise(set, CONDITION_PEER_UNREACHABLE, "from %s to %s: %s",
                            n->config.driver.name, m->name,
                            st.last_error[0] != '\0' ? st.last_error : "no response");
        }
    }
}

/* The backup has its own table of causes (backup/uploader/problems.def). The detail is the most
 * severe one. */
static void collect_backup(const struct node *n, struct condition_set *set)
{
    struct backup_agent_status *s = mem_alloc(sizeof(*s));
    if (backup_agent_evaluate(n->parts.backup, s) && s->status.severity >= BACKUP_WARNING) {
        condition_raise(set, CONDITION_BACKUP_PROBLEM, "%s",
                        backup_causes[s->status.findings[0].id].summary);
    }
    mem_free(s);
}

void node_conditions(void *arg, struct condition_set *set)
{
    const struct node *n = arg;
    struct driver *driver = n->parts.driver;
    if (driver_lost_files(driver) != NULL) { /* the rest of its state is frozen or a consequence */
        condition_raise(set, CONDITION_DATA_FILES_LOST, "%s", driver_lost_files(driver));
        condition_raise_if(set, CONDITION_DATA_DIVERGED, core_is_diverged(driver_core(driver)));
        return;
    }
    if (node_is_replaced(n)) {
        struct buf detail = BUF_INIT;
        node_replacement_describe(n, &detail);
        condition_raise(set, CONDITION_CLUSTER_REPLACED, "%s", buf_cstr(&detail));
        buf_deinit(&detail);
        return;
    }
    collect_alarms(driver_core(driver), set);
    collect_raft(n, set);
    collect_quota(n, set);
    if (core_is_diverged(driver_core(driver)) && n->page_repair.marker != RESYNC_MARKER_DIVERGED) {
        condition_raise(set, CONDITION_DATA_DIVERGED,
                        "do not restart it yet: this is not recorded on its disk, so a restart "
                        "would serve the data again. Free space on the disk");
    }
    collect_join(n, set);
    collect_storage(driver, set);
    collect_snapshot(n, set);
    collect_peers(n, set);
    collect_backup(n, set);
    condition_raise_if(set, CONDITION_DATA_DISPUTED, n->divergence.is_disputed);
    condition_raise_if(set, CONDITION_DATA_OUTVOTED,
                       backup_agent_is_outvoted(n->parts.backup) &&
                           !core_is_diverged(driver_core(driver)));
    condition_raise_if(set, CONDITION_CPU_STARVED, driver_is_cpu_starved(driver));
    if (n->config.events->on_conditions != NULL) {
        n->config.events->on_conditions(n->config.arg, set);
    }
}
