/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills etcd's metric families from the counters of the member's components, at each scrape.
 */
#include <stdio.h>

#include "apply/apply.h"
#include "core/db_access.h"
#include "backup/uploader/agent.h"
#include "base/limits.h"
#include "lease/lessor.h"
#include "mvcc/watch.h"
#include "os/os.h"
#include "config/flags.h"
#include "os/symptoms.h"
#include "process/internal.h"
#include "certificates/expiry_metrics.h"

static void on_timing(void *arg, enum driver_timing timing, uint64_t ns)
{
    static const enum metric_id ids[] = {
        [DRIVER_WAL_SYNC] = METRIC_DISK_WAL_FSYNC_DURATION_SECONDS,
        [DRIVER_WAL_WRITE] = METRIC_DISK_WAL_WRITE_DURATION_SECONDS,
        [DRIVER_COMMIT] = METRIC_DISK_BACKEND_COMMIT_DURATION_SECONDS,
        [DRIVER_DEFRAG] = METRIC_DISK_BACKEND_DEFRAG_DURATION_SECONDS,
        [DRIVER_SNAP_SAVE] = METRIC_DEBUGGING_SNAP_SAVE_TOTAL_DURATION_SECONDS,
        [DRIVER_HASH_ALL] = METRIC_MVCC_HASH_DURATION_SECONDS,
        [DRIVER_HASH_REV] = METRIC_MVCC_HASH_REV_DURATION_SECONDS,
    };
    struct server *s = arg;
    if (timing == DRIVER_COMPACTION) {
        struct env_clock *clock = driver_env(s->parts->driver)->clock;
        int64_t now_s = clock->ops->wall_ns(clock) / 1000000000;
        metrics_observe(s->parts->metrics,
                        METRIC_DEBUGGING_MVCC_DB_COMPACTION_TOTAL_DURATION_MILLISECONDS,
                        (double)ns / 1e6);
        metrics_set(s->parts->metrics, METRIC_DEBUGGING_MVCC_DB_COMPACTION_LAST, (double)now_s);
        return;
    }
    if (timing == DRIVER_WAL_SYNC && ns / 1000000 > HEALTH_FSYNC_MS) {
        os_symptom_add(OS_SLOW_FSYNC, ns / 1000000, "");
    }
    metrics_observe(s->parts->metrics, ids[timing], (double)ns / 1e9);
}

static void on_stage(void *arg, enum driver_stage stage, uint64_t ns, uint64_t count)
{
    static const char *const names[DRIVER_STAGE_COUNT] = {"queue", "log", "peers", "apply",
                                                          "answer"};
    struct server *s = arg;
    if (s->stage_series[stage] == NULL) {
        s->stage_series[stage] =
            metrics_with(s->parts->metrics, METRIC_REQUEST_STAGE_SECONDS, &names[stage]);
    }
    metric_observe_many(s->stage_series[stage], (double)ns / 1e9, count);
}

static void collect_watch(const struct server *s, struct metrics *m)
{
    const struct watchable_store *hub = driver_watch_hub(s->parts->driver);
    metrics_set(m, METRIC_DEBUGGING_MVCC_WATCHER_TOTAL, (double)watchable_watcher_count(hub));
    metrics_set(m, METRIC_DEBUGGING_MVCC_SLOW_WATCHER_TOTAL, (double)watchable_unsynced_count(hub));
    metrics_set(m, METRIC_DEBUGGING_MVCC_EVENTS_TOTAL, (double)watchable_events_sent(hub));
    metrics_set(m, METRIC_DEBUGGING_MVCC_WATCH_STREAM_TOTAL,
                (double)service_watch_stream_count(s->parts->service));
}

static void collect_disk(struct server *s, struct metrics *m)
{
    uint64_t ms = core_disk_stall_ms(driver_core(s->parts->driver));
    const char *labels[] = {s->config.member.driver.data_dir};
    if (s->disk_series == NULL && ms > 0) {
        s->disk_series = metrics_with(m, METRIC_DISK_STALLED_SECONDS, labels);
    }
    if (s->disk_series != NULL) {
        metric_set(s->disk_series, (double)ms / 1e3);
    }
}

static void collect_loop(const struct server *s, struct metrics *m)
{
    const struct os_loop_stalls *loop = os_loop_stalls(driver_env(s->parts->driver));
    const char *labels[] = {s->config.member.driver.data_dir};
    if (loop->stalls > 0) {
        metric_set(metrics_with(m, METRIC_LOOP_STALLS_TOTAL, labels), (double)loop->stalls);
        metric_set(metrics_with(m, METRIC_LOOP_BUSY_STALLS_TOTAL, labels),
                   (double)loop->busy_stalls);
    }
}

static void collect_space(const struct server *s, struct metrics *m)
{
    uint64_t moved = driver_stats(s->parts->driver)->moved_bytes;
    const char *labels[] = {s->config.member.driver.data_dir};
    if (moved > 0) {
        metric_set(metrics_with(m, METRIC_DB_MOVED_BYTES_TOTAL, labels), (double)moved);
    }
}

static void collect_quota(struct server *s, struct metrics *m, const struct core_status *st)
{
    uint64_t quota = st->quota > 0 ? (uint64_t)st->quota : UINT64_MAX;
    const char *labels[] = {s->config.member.driver.data_dir};
    if (s->used_series == NULL && st->db_used >= quota - quota / 5) {
        s->used_series = metrics_with(m, METRIC_DB_USED_BYTES, labels);
    }
    if (s->used_series != NULL) {
        metric_set(s->used_series, (double)st->db_used);
    }
}

static void collect_scrub(const struct server *s, struct metrics *m)
{
    const struct driver_stats *st = driver_stats(s->parts->driver);
    const char *labels[] = {s->config.member.driver.data_dir};
    if (st->corrupt_pages > 0) {
        metric_set(metrics_with(m, METRIC_DB_CORRUPT_PAGES_TOTAL, labels),
                   (double)st->corrupt_pages);
        metric_set(metrics_with(m, METRIC_DB_UNREPAIRED_PAGES, labels),
                   (double)st->unrepaired_pages);
    }
    if (st->scrubbed_ms > 0) {
        uint64_t age_ms = env_mono_ms(driver_env(s->parts->driver)) - st->scrubbed_ms;
        metric_set(metrics_with(m, METRIC_SCRUB_AGE_SECONDS, labels), (double)age_ms / 1e3);
    }
}

static void collect_driver(const struct server *s, struct metrics *m)
{
    const struct driver_stats *st = driver_stats(s->parts->driver);
    metrics_set(m, METRIC_DISK_WAL_WRITE_BYTES_TOTAL, (double)st->wal_bytes);
    metrics_set(m, METRIC_DISK_DEFRAG_INFLIGHT, driver_is_defragmenting(s->parts->driver));
    metrics_set(m, METRIC_SERVER_SLOW_APPLY_TOTAL, (double)st->slow_applies);
    metrics_set(m, METRIC_SERVER_HEARTBEAT_SEND_FAILURES_TOTAL, (double)st->late_heartbeats);
    metrics_set(m, METRIC_SERVER_LEARNER_PROMOTE_SUCCESSES,
                (double)service_promotion_count(s->parts->service));
}

static void collect_core(struct server *s, struct metrics *m)
{
    struct core_status st;
    core_status(driver_core(s->parts->driver), &st);
    metrics_set(m, METRIC_SERVER_HAS_LEADER, st.leader != 0);
    metrics_set(m, METRIC_SERVER_IS_LEADER, st.raft.role == RAFT_LEADER);
    metrics_set(m, METRIC_SERVER_IS_LEARNER, st.raft.is_learner);
    metrics_set(m, METRIC_DEBUGGING_AUTH_REVISION,
                (double)core_auth_revision(driver_core(s->parts->driver)));
    metrics_set(m, METRIC_DEBUGGING_LEASE_GRANTED_TOTAL, (double)st.leases_granted);
    metrics_set(m, METRIC_DEBUGGING_LEASE_REVOKED_TOTAL, (double)st.leases_revoked);
    metrics_set(m, METRIC_DEBUGGING_LEASE_RENEWED_TOTAL, (double)st.leases_renewed);
    metrics_set(m, METRIC_DEBUGGING_SERVER_LEASE_EXPIRED_TOTAL, (double)st.leases_expired);
    metrics_set(m, METRIC_SERVER_LEADER_CHANGES_SEEN_TOTAL, (double)st.leader_changes);
    metrics_set(m, METRIC_SERVER_PROPOSALS_COMMITTED_TOTAL, (double)st.committed);
    metrics_set(m, METRIC_SERVER_PROPOSALS_APPLIED_TOTAL, (double)st.applied);
    metrics_set(m, METRIC_SERVER_PROPOSALS_PENDING, (double)st.pending_proposals);
    metrics_set(m, METRIC_SERVER_PROPOSALS_FAILED_TOTAL, (double)st.proposals_failed);
    metrics_set(m, METRIC_SERVER_SLOW_READ_INDEXES_TOTAL, (double)st.slow_reads);
    metrics_set(m, METRIC_SERVER_READ_INDEXES_FAILED_TOTAL, (double)st.failed_reads);
    metrics_set(m, METRIC_SERVER_QUOTA_BACKEND_BYTES, (double)st.quota);
    metrics_set(m, METRIC_MVCC_DB_TOTAL_SIZE_IN_BYTES, (double)st.db_size);
    metrics_set(m, METRIC_MVCC_DB_TOTAL_SIZE_IN_USE_IN_BYTES, (double)st.db_size_in_use);
    metrics_set(m, METRIC_DEBUGGING_MVCC_CURRENT_REVISION, (double)st.rev);
    metrics_set(m, METRIC_DEBUGGING_MVCC_COMPACT_REVISION, (double)st.compact_rev);
    struct core *core = driver_core(s->parts->driver);
    metrics_set(m, METRIC_DEBUGGING_MVCC_KEYS_TOTAL, (double)core_key_count(core));
    collect_watch(s, m);
    const struct mvcc_counts *n = core_op_counts(core);
    metrics_set(m, METRIC_MVCC_RANGE_TOTAL, (double)n->ranges);
    metrics_set(m, METRIC_DEBUGGING_MVCC_RANGE_TOTAL, (double)n->ranges);
    metrics_set(m, METRIC_MVCC_PUT_TOTAL, (double)n->puts);
    metrics_set(m, METRIC_MVCC_DELETE_TOTAL, (double)n->deletes);
    metrics_set(m, METRIC_MVCC_TXN_TOTAL, (double)n->txns);
    metrics_set(m, METRIC_DEBUGGING_MVCC_TOTAL_PUT_SIZE_IN_BYTES, (double)n->put_bytes);
    metrics_set(m, METRIC_MVCC_DB_OPEN_READ_TRANSACTIONS, (double)core_open_views(core));
    metrics_set(m, METRIC_DEBUGGING_MVCC_DB_COMPACTION_KEYS_TOTAL, (double)n->compacted);
    collect_driver(s, m);
    collect_quota(s, m, &st);
    collect_disk(s, m);
    collect_loop(s, m);
    collect_space(s, m);
    collect_scrub(s, m);
}

static void collect_cluster_version(struct server *s, struct metrics *m)
{
    struct semver v = core_cluster_version(driver_core(s->parts->driver));
    if (semver_is_none(v)) {
        return;
    }
    char text[SEMVER_TEXT_MAX];
    (void)snprintf(text, sizeof(text), "%u.%u", v.major, v.minor);
    const char *labels[] = {text};
    struct metric_series *now = metrics_with(m, METRIC_CLUSTER_VERSION, labels);
    if (s->cluster_version_series != NULL && s->cluster_version_series != now) {
        metric_set(s->cluster_version_series, 0);
    }
    metric_set(now, 1);
    s->cluster_version_series = now;
}

/* Dashboards query the Go runtime's metrics, so these report the closest equivalents. */
static void collect_runtime(struct server *s, struct metrics *m, const struct os_usage *u)
{
    uint64_t calls = 0;
    size_t count = grpc_server_method_count(s->parts->grpc);
    for (size_t i = 0; i < count; i++) {
        const struct grpc_method_stats *ms = grpc_server_method_stats(s->parts->grpc, i);
        calls += ms->started;
        for (size_t code = 0; code < METRICS_GRPC_CODES; code++) {
            calls -= ms->handled[code];
        }
    }
    uint64_t idle = u->data_bytes > u->anonymous_bytes ? u->data_bytes - u->anonymous_bytes : 0;
    metrics_set(m, METRIC_GO_GOROUTINES, (double)(u->threads + calls));
    metrics_set(m, METRIC_GO_THREADS, (double)u->threads);
    metrics_set(m, METRIC_GO_MEMSTATS_ALLOC_BYTES, (double)u->anonymous_bytes);
    metrics_set(m, METRIC_GO_MEMSTATS_HEAP_ALLOC_BYTES, (double)u->anonymous_bytes);
    metrics_set(m, METRIC_GO_MEMSTATS_HEAP_INUSE_BYTES, (double)u->anonymous_bytes);
    metrics_set(m, METRIC_GO_MEMSTATS_HEAP_IDLE_BYTES, (double)idle);
    metrics_set(m, METRIC_GO_MEMSTATS_HEAP_SYS_BYTES, (double)u->data_bytes);
    metrics_set(m, METRIC_GO_MEMSTATS_SYS_BYTES, (double)u->data_bytes);
}

static void collect_process(struct server *s, struct metrics *m)
{
    struct os_usage u;
    os_usage_get(&u);
    metrics_set(m, METRIC_PROCESS_RESIDENT_MEMORY_BYTES, (double)u.rss_bytes);
    metrics_set(m, METRIC_PROCESS_VIRTUAL_MEMORY_BYTES, (double)u.virtual_bytes);
    metrics_set(m, METRIC_PROCESS_VIRTUAL_MEMORY_MAX_BYTES, (double)u.virtual_max_bytes);
    metrics_set(m, METRIC_PROCESS_NETWORK_RECEIVE_BYTES_TOTAL, (double)u.net_in_bytes);
    metrics_set(m, METRIC_PROCESS_NETWORK_TRANSMIT_BYTES_TOTAL, (double)u.net_out_bytes);
    metrics_set(m, METRIC_PROCESS_CPU_SECONDS_TOTAL, (double)u.cpu_ns / 1e9);
    metrics_set(m, METRIC_PROCESS_OPEN_FDS, (double)u.open_fds);
    metrics_set(m, METRIC_PROCESS_MAX_FDS, (double)u.max_fds);
    metrics_set(m, METRIC_PROCESS_START_TIME_SECONDS, (double)u.start_time_s);
    metrics_set(m, METRIC_OS_FD_USED, (double)u.open_fds);
    metrics_set(m, METRIC_OS_FD_LIMIT, (double)u.max_fds);
    collect_runtime(s, m, &u);
}

static const char *kind_text(enum grpc_kind kind)
{
    switch (kind) {
    case GRPC_KIND_UNARY: return "unary";
    case GRPC_KIND_SERVER_STREAM: return "server_stream";
    case GRPC_KIND_CLIENT_STREAM: return "client_stream";
    case GRPC_KIND_BIDI: return "bidi_stream";
    }
    return "unary";
}

static void init_method(struct server *s, size_t i)
{
    const struct grpc_method *gm = grpc_server_method_at(s->parts->grpc, i);
    metrics_grpc_init(s->parts->metrics, gm->service, gm->name, kind_text(gm->kind),
                      s->config.is_metrics_extensive, &s->grpc_metrics[i]);
}

/* As in etcd, Lock and Election have no series before their first call. The same holds for Cairn's
 * own services. */
static bool has_series_at_start(const struct grpc_method *gm)
{
    return strncmp(gm->service, "etcdserverpb.", 13) == 0 ||
           strncmp(gm->service, "grpc.health.", 12) == 0;
}

static void collect_grpc(struct server *s, struct metrics *m)
{
    const struct grpc_server_stats *st = grpc_server_stats(s->parts->grpc);
    metrics_set(m, METRIC_NETWORK_CLIENT_GRPC_RECEIVED_BYTES_TOTAL, (double)st->bytes_received);
    metrics_set(m, METRIC_NETWORK_CLIENT_GRPC_SENT_BYTES_TOTAL, (double)st->bytes_sent);
    size_t count = grpc_server_method_count(s->parts->grpc);
    for (size_t i = 0; i < count && i < SERVER_METHODS_MAX; i++) {
        const struct grpc_method_stats *ms = grpc_server_method_stats(s->parts->grpc, i);
        struct metrics_grpc_method *gm = &s->grpc_metrics[i];
        if (gm->started == NULL && ms->started > 0) {
            init_method(s, i);
        }
        if (gm->started == NULL) {
            continue;
        }
        metric_set(gm->started, (double)ms->started);
        metric_set(gm->received, (double)ms->msg_received);
        metric_set(gm->sent, (double)ms->msg_sent);
        for (size_t code = 0; code < METRICS_GRPC_CODES; code++) {
            metric_set(gm->handled[code], (double)ms->handled[code]);
        }
    }
}

static void collect_alarms(struct server *s, struct metrics *m)
{
    static const char *const names[] = {"NONE", "NOSPACE", "CORRUPT"};
    const struct apply *a = core_apply(driver_core(s->parts->driver));
    for (size_t i = 0; i < s->alarm_count; i++) {
        metric_set(s->alarms[i], 0);
    }
    s->alarm_count = 0;
    for (size_t i = 0; i < apply_alarm_count(a) && i < SERVER_KNOWN_MAX; i++) {
        struct schema_alarm alarm = apply_alarm_at(a, i);
        char id[24];
        (void)snprintf(id, sizeof(id), "%llx", (unsigned long long)alarm.member_id);
        bool is_named = alarm.type >= 0 && (size_t)alarm.type < ARRAY_LEN(names);
        const char *labels[] = {is_named ? names[alarm.type] : "", id};
        s->alarms[s->alarm_count] = metrics_with(m, METRIC_DEBUGGING_SERVER_ALARMS, labels);
        metric_set(s->alarms[s->alarm_count++], 1);
    }
}

static void collect_leases(struct server *s, struct metrics *m)
{
    const struct lease_ttls *t = core_lease_ttls(driver_core(s->parts->driver));
    metric_set_histogram(metrics_at(m, METRIC_DEBUGGING_LEASE_TTL_TOTAL), t->counts,
                         (double)t->sum_s);
}

/* Hides the metrics that etcd does not have at the current compatibility version. */
static void hide_by_version(struct server *s, struct metrics *m)
{
    static const struct {
        enum metric_id id;
        enum compat_version since;
    } rows[] = {
        {METRIC_NETWORK_KNOWN_PEERS, COMPAT_3_6},
        {METRIC_SERVER_FEATURE_ENABLED, COMPAT_3_6},
        {METRIC_SERVER_RANGE_DURATION_SECONDS, COMPAT_3_6},
        {METRIC_DEBUGGING_SERVER_ALARMS, COMPAT_3_6},
        {METRIC_PROCESS_NETWORK_RECEIVE_BYTES_TOTAL, COMPAT_3_6},
        {METRIC_PROCESS_NETWORK_TRANSMIT_BYTES_TOTAL, COMPAT_3_6},
        {METRIC_SERVER_REQUEST_DURATION_SECONDS, COMPAT_3_7},
        {METRIC_DEBUGGING_SERVER_WATCH_SEND_LOOP_CONTROL_STREAM_DURATION_SECONDS, COMPAT_3_7},
        {METRIC_DEBUGGING_SERVER_WATCH_SEND_LOOP_PROGRESS_DURATION_SECONDS, COMPAT_3_7},
        {METRIC_DEBUGGING_SERVER_WATCH_SEND_LOOP_WATCH_STREAM_DURATION_PER_EVENT_SECONDS,
         COMPAT_3_7},
        {METRIC_DEBUGGING_SERVER_WATCH_SEND_LOOP_WATCH_STREAM_DURATION_SECONDS, COMPAT_3_7},
    };
    enum compat_version compat_version =
        driver_compat_version(s->parts->driver)->rules->compat_version;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        metrics_hide(m, rows[i].id, compat_version < rows[i].since);
    }
    metrics_hide(m, METRIC_DEBUGGING_MVCC_RANGE_TOTAL, compat_version >= COMPAT_3_6);
}

/* Returns true for the gates that etcd 3.7 added. */
static bool is_new_gate(const char *name)
{
    return strcmp(name, "FastLeaseKeepAlive") == 0 || strcmp(name, "PriorityRequest") == 0;
}

static void collect_features(struct server *s, struct metrics *m)
{
    const char *list = s->config.feature_gates == NULL ? "" : s->config.feature_gates;
    bool has_new = driver_compat_version(s->parts->driver)->rules->compat_version >= COMPAT_3_7;
    struct gate_state g;
    for (size_t i = 0; gate_at(list, i, &g); i++) {
        const char *labels[] = {g.name, g.stage};
        if (has_new || !is_new_gate(g.name)) {
            metric_set(metrics_with(m, METRIC_SERVER_FEATURE_ENABLED, labels), g.is_on);
        }
    }
}

static void collect_conditions(struct server *s, struct metrics *m)
{
    struct condition_set set;
    service_conditions(s->parts->service, &set);
    for (size_t id = 0; id < CONDITION_COUNT; id++) {
        const struct condition *c = &conditions[id];
        const char *labels[] = {c->action, c->name, condition_severity_name(c->severity),
                                c->summary};
        if (set.is_active[id] && s->condition_series[id] == NULL) {
            s->condition_series[id] = metrics_with(m, METRIC_CONDITION, labels);
        }
        if (s->condition_series[id] != NULL) {
            metric_set(s->condition_series[id], set.is_active[id]);
        }
    }
}

static void collect_audit(const struct server *s, struct metrics *m)
{
    const char *labels[] = {s->config.audit_log};
    if (s->audit.file != NULL) {
        metric_set(metrics_with(m, METRIC_AUDIT_LOST_LINES_TOTAL, labels),
                   (double)s->audit.lost_lines);
        metric_set(metrics_with(m, METRIC_AUDIT_SUPPRESSED_LINES_TOTAL, labels),
                   (double)s->audit.suppressed_lines);
    }
}

static void collect_tracing(const struct server *s, struct metrics *m)
{
    static const char *const results[] = {"exported", "dropped", "failed"};
    if (s->tracing == NULL) {
        return;
    }
    const struct span_counts *c = span_exporter_counts(tracer_exporter(s->tracing));
    const uint64_t counts[] = {c->exported, c->dropped, c->failed};
    for (size_t i = 0; i < ARRAY_LEN(results); i++) {
        metric_set(metrics_with(m, METRIC_TRACING_SPANS_TOTAL, &results[i]), (double)counts[i]);
    }
}

void server_certificate_roles(const struct server *s,
                              struct certificate_role roles[SERVER_CERTIFICATE_ROLES])
{
    /* In the order of server_tls.contexts. Label values are stable, unlike the names in the log. */
    static const char *const names[SERVER_TLS_CONTEXTS] = {"server", "peer", "peer-client",
                                                           "standby"};
    const struct server_tls *tls = s->config.tls;
    roles[SERVER_TLS_CONTEXTS] =
        (struct certificate_role){"backup", backup_agent_tls_context(s->parts->backup)};
    for (size_t i = 0; i < SERVER_TLS_CONTEXTS; i++) {
        roles[i] = (struct certificate_role){names[i], tls == NULL ? NULL : tls->contexts[i]};
    }
}

static void collect_certificates(const struct server *s, struct metrics *m)
{
    struct certificate_role roles[SERVER_CERTIFICATE_ROLES];
    server_certificate_roles(s, roles);
    certificate_metrics_collect(m, roles, ARRAY_LEN(roles));

    struct tls_client_report clients;
    server_client_certificates(s, &clients);
    metrics_mark_stale(m, METRIC_CLIENT_CERTIFICATE_EXPIRY_TIMESTAMP_SECONDS);
    for (size_t i = 0; i < clients.count; i++) {
        const char *labels[] = {clients.certs[i].name};
        metric_set(metrics_with(m, METRIC_CLIENT_CERTIFICATE_EXPIRY_TIMESTAMP_SECONDS, labels),
                   (double)clients.certs[i].not_after_s);
    }
}

static void collect(void *arg, struct metrics *m)
{
    struct server *s = arg;
    hide_by_version(s, m);
    collect_features(s, m);
    collect_core(s, m);
    collect_alarms(s, m);
    collect_conditions(s, m);
    collect_leases(s, m);
    server_metrics_collect_peers(s, m);
    backup_agent_collect(s->parts->backup, m);
    if (s->config.standby != NULL) {
        standby_collect(s->config.standby, m);
    }
    collect_cluster_version(s, m);
    collect_process(s, m);
    collect_grpc(s, m);
    collect_audit(s, m);
    collect_tracing(s, m);
    collect_certificates(s, m);
}

void server_metrics_init(struct server *s)
{
    size_t count = grpc_server_method_count(s->parts->grpc);
    ensure(count <= SERVER_METHODS_MAX);
    for (size_t i = 0; i < count; i++) {
        if (has_series_at_start(grpc_server_method_at(s->parts->grpc, i))) {
            init_method(s, i);
        }
    }
    char id[24];
    (void)snprintf(id, sizeof(id), "%llx",
                   (unsigned long long)core_member_id(driver_core(s->parts->driver)));
    const char *id_label[] = {id};
    metric_set(metrics_with(s->parts->metrics, METRIC_SERVER_ID, id_label), 1);
    const char *version[] = {driver_compat_version(s->parts->driver)->rules->server_version};
    metric_set(metrics_with(s->parts->metrics, METRIC_SERVER_VERSION, version), 1);
    /* There is no Go version, so report the C compiler. */
    const char *compiler[] = {"gcc-compatible " __VERSION__};
    metric_set(metrics_with(s->parts->metrics, METRIC_SERVER_GO_VERSION, compiler), 1);
    metric_set(metrics_with(s->parts->metrics, METRIC_GO_INFO, compiler), 1);
    driver_timing_hook(s->parts->driver, on_timing, s);
    driver_applied_hook(s->parts->driver, server_applied, s);
    if (s->config.is_metrics_extensive) {
        driver_stages_hook(s->parts->driver, on_stage, s);
    }
    metrics_on_scrape(s->parts->metrics, collect, s);
}
