/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver's lifecycle, and the execution of Readys in each loop iteration. driver.h describes
 * the design.
 */
#include "driver/driver.h"

#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "core/components.h"
#include "driver/boot.h"
#include "driver/resync_marker.h"
#include "driver/internal.h"
#include "snap/snap.h"

enum {
    READYS_MAX = 64, /* per iteration, before yielding to the event loop */
    /* time limit for the same; the simulator's clock does not advance here */
    READYS_MS = 2,
    STARVATION_WINDOW_MS = 5000, /* long enough that one short stall does not count */
    NS_PER_MS = 1000000
};

static void run_iteration(void *arg);

void driver_schedule(struct driver *d)
{
    assert_thread(THREAD_MAIN);
    if (!d->is_scheduled && !d->is_closed) {
        d->is_scheduled = true;
        d->env->exec->ops->defer(d->env->exec, run_iteration, d);
    }
}

static int step(struct driver *d, const struct core_event *ev)
{
    ensure(!d->is_closed);
    int err = core_step(d->core, ev);
    driver_schedule(d);
    return err;
}

int driver_step(struct driver *d, struct core_event *ev)
{
    ev->now_ms = env_mono_ms(d->env);
    return step(d, ev);
}

uint64_t driver_random(struct driver *d)
{
    uint8_t bytes[8];
    d->env->rand->ops->fill(d->env->rand, bytes, sizeof(bytes));
    return load_le64(bytes);
}

static void fatal(struct driver *d, int err, const char *text)
{
    ensure(err != 0);
    if (d->is_failed) {
        return;
    }
    struct buf where = BUF_INIT, all = BUF_INIT;
    if (err == ERR_CORRUPT && backend_corruption(core_backend(d->core)).missing > 0) {
        backend_error(core_backend(d->core), &where);
    }
    buf_printf(&all, "%s%s%s", text, where.len > 0 ? ": " : "", buf_cstr(&where));
    d->is_failed = true;
    d->config.on_fatal(d->config.arg, err, buf_cstr(&all));
    buf_deinit(&all);
    buf_deinit(&where);
}

static void deliver_replies(struct driver *d, struct core_ready *rd)
{
    LIST_FOREACH (&rd->replies, n) {
        list_remove(n);
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(!r->has_job);
        driver_stages_reply(d, r);
        r->on_reply(r);
    }
    driver_stages_replied(d);
}

static void send_snapshot(struct driver *d, struct core_snapshot_send *s)
{
    ensure(s->view != NULL);
    const struct raft_snapshot snapshot = {.meta = s->meta};
    const struct raft_message m = {
        .type = RAFT_MSG_SNAP,
        .to = s->to,
        .from = core_member_id(d->core),
        .term = s->term,
        .snapshot = &snapshot,
    };
    if (d->config.on_send_snapshot == NULL) {
        driver_snapshot_status(d, s->to, true);
        core_snapshot_send_free(s);
        return;
    }
    const struct driver_snapshot out = {&m, &s->meta, buf_slice(&s->v2_json), s->view,
                                        s->is_for_resync};
    s->view = NULL; /* the callee owns it now */
    d->config.on_send_snapshot(d->config.arg, &out);
    core_snapshot_send_free(s);
}

/* Sends peer messages first, so that replication runs in parallel with the local WAL write (Raft
 * thesis 10.2.1). */
static void send_messages(struct driver *d, struct core_ready *rd)
{
    const struct driver_config *dc = &d->config;
    const struct replica_work *log = &rd->log;
    /* etcd passes these failpoints for every Ready of Raft, even in a single-member cluster. */
    if (log->message_count + log->synced_count == 0 && list_is_empty(&log->appends)) {
        /* Raft has no work */
    } else if (core_is_leader(d->core)) {
        FAILPOINT(raftBeforeLeaderSend);
    } else {
        FAILPOINT(raftBeforeFollowerSend);
    }
    if (dc->on_messages != NULL && log->message_count > 0) {
        dc->on_messages(dc->arg, log->messages, log->message_count);
    }
    if (dc->on_messages != NULL && log->synced_count > 0) {
        dc->on_messages(dc->arg, log->synced, log->synced_count);
    }
    LIST_FOREACH (&rd->snapshots, n) {
        list_remove(n);
        send_snapshot(d, LIST_ENTRY(n, struct core_snapshot_send, node));
    }
}

static void notify_changes(struct driver *d, const struct core_ready *rd)
{
    const struct driver_config *dc = &d->config;
    if (rd->db_replaced) {
        watchable_attach(d->watch.hub, core_store(d->core));
    }
    if (rd->db_replaced && dc->on_db_replaced != NULL) {
        dc->on_db_replaced(dc->arg);
    }
    if (rd->members_changed && dc->on_members_changed != NULL) {
        dc->on_members_changed(dc->arg);
    }
    if (rd->wants_versions && dc->on_want_versions != NULL) {
        dc->on_want_versions(dc->arg);
    }
    if (rd->is_removed && dc->on_removed != NULL) {
        dc->on_removed(dc->arg);
    }
}

static void execute_ready(struct driver *d, struct core_ready *rd)
{
    send_messages(d, rd);
    notify_changes(d, rd);
    list_splice_back(&d->appends, &rd->log.appends);
    if (rd->log.save != NULL) {
        ensure(d->save == NULL);
        d->save = rd->log.save;
    }
    driver_wal_start(d);
    if (rd->batch != NULL) {
        driver_commit_start(d, rd->batch);
    }
    if (rd->install != NULL) {
        driver_install_start(d, rd->install);
    }
    LIST_FOREACH (&rd->jobs, n) {
        list_remove(n);
        driver_job_start(d, LIST_ENTRY(n, struct core_job, node));
    }
    FAILPOINT(raftBeforeAdvance);
    deliver_replies(d, rd);
}

static void set_wake(struct driver *d, uint64_t wake_ms)
{
    struct env_exec *x = d->env->exec;
    if (wake_ms == UINT64_MAX) {
        x->ops->timer_stop(x, &d->wake);
        return;
    }
    uint64_t now = env_mono_ms(d->env);
    x->ops->timer_start(x, &d->wake, wake_ms > now ? wake_ms - now : 0);
}

/* Calls core_ready and times it, because a slow apply delays all requests. etcd warns per request;
 * here the entries of a Ready are timed together. */
static void fetch_ready(struct driver *d, struct core_ready *rd)
{
    uint64_t limit_ns = d->config.slow_apply_ns;
    bool is_timed = limit_ns > 0 || d->applied != NULL || d->stages != NULL;
    uint64_t t0 = is_timed ? driver_now_ns(d) : 0;
    raft_index before = core_applied_index(d->core);
    core_ready(d->core, env_mono_ms(d->env), rd);
    raft_index after = core_applied_index(d->core);
    ensure(after >= before);
    struct env_lap lap = env_record_lap(d->env, after == before ? "reads" : "applying entries");
    latency_trace_add(&d->trace, lap.now_ns, core_log_positions(d->core));
    if (!is_timed || after == before) {
        return;
    }
    uint64_t took_ns = driver_now_ns(d) - t0;
    driver_stages_applied(d, t0, t0 + took_ns);
    size_t kind_count;
    const struct core_apply_count *kinds = core_apply_counts(d->core, &kind_count);
    if (d->applied != NULL && kind_count > 0) {
        d->applied(d->applied_arg, kinds, kind_count, took_ns);
    }
    if (limit_ns > 0 && took_ns > limit_ns) {
        d->stats.slow_applies++;
        /* The time covers a batch of entries, so there is no single request or response. */
        log_warn("apply request took too long", LOG_NS("took", took_ns),
                 LOG_NS("expected-duration", limit_ns), LOG_STR("prefix", ""),
                 LOG_STR("request", ""), LOG_STR("response", ""),
                 LOG_U64("first-index", before + 1), LOG_U64("last-index", after));
    }
}

static void run_iteration(void *arg)
{
    struct driver *d = arg;
    ensure(d->is_scheduled); /* only one run is deferred at a time */
    d->is_scheduled = false;
    if (d->is_closed) {
        return;
    }
    struct core_ready rd;
    int readys = 0;
    uint64_t begin_ns = driver_now_ns(d);
    uint64_t end_ns = begin_ns + READYS_MS * NS_PER_MS;
    do {
        fetch_ready(d, &rd);
        execute_ready(d, &rd);
        env_record_lap(d->env, "sending responses");
        if (rd.became_ready && !d->is_leaving && !d->is_fenced) {
            d->config.on_ready(d->config.arg);
        }
        if (rd.fatal != 0) {
            fatal(d, rd.fatal, rd.fatal_text);
        }
    } while (rd.has_more && ++readys < READYS_MAX && driver_now_ns(d) < end_ns);
    int err = driver_watch_flush(d);
    env_record_lap(d->env, "sending watch events");
    if (rd.has_more || err == ERR_AGAIN) {
        driver_schedule(d);
    } else if (err != 0) {
        fatal(d, err, "reading old revisions for watchers");
    }
    driver_close_unused_dbs(d);
    driver_compaction_poll(d, begin_ns);
    env_record_lap(d->env, "compaction");
    rate_limiter_on_loop_time(&d->limiter, driver_now_ns(d) - begin_ns);
    set_wake(d, rd.wake_ms);
    if (rd.is_stopped && d->is_fenced && !d->is_leaving && !d->files.is_flushed &&
        d->config.on_fenced_flushed != NULL) {
        d->files.is_flushed = true;
        d->config.on_fenced_flushed(d->config.arg);
    }
    if (rd.is_stopped && d->is_stopping && d->files.backend == NULL && !d->log.is_running &&
        !d->prealloc.is_running && !d->purge.is_running && d->watch.read == NULL &&
        d->scrub.view == NULL) {
        struct env_exec *x = d->env->exec;
        x->ops->timer_stop(x, &d->tick); /* no run may be pending at close */
        x->ops->timer_stop(x, &d->wake);
        x->ops->timer_stop(x, &d->lazy_flush);
        driver_watch_end(d);
        driver_scrub_end(d);
        driver_files_end(d);
        d->is_stopping = false;
        d->config.on_stopped(d->config.arg);
    }
}

/* Detects CPU starvation from the accumulated tick delay. A starved member looks healthy between
 * its stalls. */
static void starvation_check(struct driver *d, uint64_t took_ms)
{
    uint64_t due_ms = d->config.heartbeat_ms;
    d->starvation.span_ms += took_ms;
    d->starvation.late_ms += took_ms > due_ms ? took_ms - due_ms : 0;
    if (d->starvation.span_ms < STARVATION_WINDOW_MS) {
        return;
    }
    bool is_starved = 2 * d->starvation.late_ms > d->starvation.span_ms;
    if (is_starved != d->starvation.is_starved) {
        log_warn(is_starved
                     ? "this member is starved of CPU or memory and runs less than half of the time"
                     : "this member is no longer starved of CPU or memory",
                 LOG_NS("window", d->starvation.span_ms * NS_PER_MS),
                 LOG_NS("starved-time", d->starvation.late_ms * NS_PER_MS));
    }
    d->starvation.is_starved = is_starved;
    d->starvation.span_ms = d->starvation.late_ms = 0;
}

bool driver_is_cpu_starved(const struct driver *d)
{
    return d->starvation.is_starved;
}

/* Warns about a late tick on the leader. Heartbeats are sent on ticks, so a late one risks an
 * election. */
static void heartbeat_check(struct driver *d)
{
    uint64_t now = env_mono_ms(d->env), due_ms = 2 * (uint64_t)d->config.heartbeat_ms;
    uint64_t took_ms = d->ticked_ms == 0 ? 0 : now - d->ticked_ms;
    bool is_late = took_ms > due_ms;
    d->ticked_ms = now;
    starvation_check(d, took_ms);
    const struct membership *members = core_members(d->core);
    if (!is_late || !core_is_leader(d->core) || members->count <= 1) {
        return;
    }
    d->stats.late_heartbeats++;
    for (size_t i = 0; i < members->count; i++) {
        if (members->members[i].id == core_member_id(d->core)) {
            continue;
        }
        log_warn("leader failed to send out heartbeat on time; took too long, leader is overloaded "
                 "likely from slow disk",
                 LOG_HEX("to", members->members[i].id),
                 LOG_NS("heartbeat-interval", d->config.heartbeat_ms * NS_PER_MS),
                 LOG_NS("expected-duration", due_ms * NS_PER_MS),
                 LOG_NS("exceeded-duration", (took_ms - due_ms) * NS_PER_MS));
    }
}

static void on_tick(struct env_timer *t)
{
    struct driver *d = container_of(t, struct driver, tick);
    heartbeat_check(d);
    struct core_event ev = {.type = CORE_EV_TICK};
    driver_step(d, &ev);
    driver_prealloc_retry(d);
    driver_commit_retry(d);
    driver_scrub_report(d);
    struct env_exec *x = d->env->exec;
    x->ops->timer_start(x, &d->tick, d->config.heartbeat_ms);
}

static void on_wake(struct env_timer *t)
{
    driver_schedule(container_of(t, struct driver, wake));
}

int driver_open(const struct driver_config *config, struct driver **out, struct buf *error)
{
    assert_thread(THREAD_MAIN);
    struct driver *d = mem_zalloc(sizeof(*d));
    d->config = *config;
    d->env = config->env;
    list_init(&d->appends);
    list_init(&d->log.appends);
    list_init(&d->jobs);
    list_init(&d->old_dbs);
    rate_limiter_init(&d->limiter, config->background_io_bytes);
    driver_watch_init(d);
    driver_scrub_init(d);
    int err = boot_open(d, error);
    if (err != 0) {
        watchable_destroy(d->watch.hub);
        driver_scrub_deinit(d);
        mem_free(d);
        return err;
    }
    watchable_attach(d->watch.hub, core_store(d->core));
    driver_compaction_opened(d);
    driver_defrag_opened(d);
    driver_scrub_opened(d);
    d->stats.corrupt_pages += resync_has_old_file(d->env->disk, config->data_dir);
    d->tick.fire = on_tick;
    d->wake.fire = on_wake;
    d->lazy_flush.fire = driver_wal_lazy_flush;
    *out = d;
    return 0;
}

void driver_start(struct driver *d)
{
    ensure(d->config.on_ready != NULL);
    ensure(d->config.on_fatal != NULL);
    ensure(d->config.on_stopped != NULL);
    struct env_exec *x = d->env->exec;
    x->ops->timer_start(x, &d->tick, d->config.heartbeat_ms);
    driver_prealloc_start(d);
    driver_scrub_start(d);
    driver_files_start(d);
    driver_schedule(d);
}

void driver_submit(struct driver *d, struct core_request *r)
{
    ensure(r->on_reply != NULL);
    r->log_index = 0;
    r->submitted_ns = driver_now_ns(d);
    const struct core_event ev = {
        .type = CORE_EV_REQUEST, .now_ms = r->submitted_ns / NS_PER_MS, .request = r};
    rate_limiter_on_client(&d->limiter, ev.now_ms);
    (void)step(d, &ev);
}

void driver_cancel(struct driver *d, struct core_request *r)
{
    struct core_event ev = {.type = CORE_EV_CANCEL, .request = r};
    driver_step(d, &ev);
}

int64_t driver_quota_bytes(const struct driver *d)
{
    return d->quota_bytes;
}

int driver_message(struct driver *d, const struct raft_message *m)
{
    struct core_event ev = {.type = CORE_EV_MESSAGE, .message = m};
    if (m->type == RAFT_MSG_READ_INDEX) { /* a follower's client waits for this member */
        rate_limiter_on_client(&d->limiter, env_mono_ms(d->env));
    }
    return driver_step(d, &ev);
}

int driver_snapshot_received(struct driver *d, const struct raft_message *m, struct slice v2_json)
{
    struct core_event ev = {.type = CORE_EV_SNAPSHOT, .message = m, .v2_json = v2_json};
    return driver_step(d, &ev);
}

int driver_serve_resync(struct driver *d, uint64_t id, raft_index min_index)
{
    struct core_event ev = {.type = CORE_EV_RESYNC_REQUEST, .peer = id, .min_index = min_index};
    return driver_step(d, &ev);
}

void driver_unreachable(struct driver *d, uint64_t id)
{
    struct core_event ev = {.type = CORE_EV_UNREACHABLE, .peer = id};
    driver_step(d, &ev);
}

void driver_snapshot_status(struct driver *d, uint64_t id, bool has_failed)
{
    struct core_event ev = {.type = CORE_EV_SNAPSHOT_STATUS, .peer = id, .has_failed = has_failed};
    driver_step(d, &ev);
}

void driver_peer_active(struct driver *d, uint64_t id, bool is_active)
{
    struct core_event ev = {.type = CORE_EV_PEER_ACTIVE, .peer = id, .is_active = is_active};
    driver_step(d, &ev);
}

void driver_peer_down(struct driver *d, uint64_t id)
{
    struct core_event ev = {.type = CORE_EV_PEER_DOWN, .peer = id};
    driver_step(d, &ev);
}

void driver_versions(struct driver *d, const struct core_member_version *versions, size_t count)
{
    struct core_event ev = {.type = CORE_EV_VERSIONS, .versions = versions, .version_count = count};
    driver_step(d, &ev);
}

const char *driver_snap_dir(const struct driver *d)
{
    ensure(d->snap_dir != NULL);
    return d->snap_dir;
}

void driver_diverged(struct driver *d)
{
    struct core_event ev = {.type = CORE_EV_DIVERGED};
    driver_step(d, &ev);
}

void driver_prepare_stop(struct driver *d)
{
    d->is_leaving = true;
    wal_prepare_close(d->wal);
    struct core_event ev = {.type = CORE_EV_PREPARE_STOP};
    driver_step(d, &ev);
}

void driver_stop(struct driver *d)
{
    d->is_leaving = true;
    wal_prepare_close(d->wal);
    d->is_stopping = true;
    struct core_event ev = {.type = CORE_EV_STOP};
    driver_step(d, &ev);
}

void driver_close(struct driver *d)
{
    assert_thread(THREAD_MAIN);
    ensure(!d->is_closed);
    struct env_exec *x = d->env->exec;
    d->is_closed = true;
    x->ops->timer_stop(x, &d->tick);
    x->ops->timer_stop(x, &d->wake);
    x->ops->timer_stop(x, &d->lazy_flush);
    driver_watch_end(d);
    driver_scrub_end(d);
    driver_files_end(d);
    driver_scrub_deinit(d);
    watchable_destroy(d->watch.hub);
    driver_commit_drop(d);
    boot_close(d);
    driver_stages_end(d);
    mem_free(d);
}

struct core *driver_core(struct driver *d)
{
    ensure(d->core != NULL);
    return d->core;
}

struct env *driver_env(struct driver *d)
{
    return d->env;
}

const struct compat_state *driver_compat_version(const struct driver *d)
{
    return &d->compat;
}

struct core_log_positions driver_entry_times(const struct driver *d, uint64_t index)
{
    return latency_trace_lookup(&d->trace, index);
}

bool driver_lacks_revisions(const struct driver *d)
{
    return d->db->lacks_revisions;
}

const struct driver_stats *driver_stats(const struct driver *d)
{
    return &d->stats;
}

void driver_applied_hook(struct driver *d,
                         void (*hook)(void *arg, const struct core_apply_count *kinds, size_t count,
                                      uint64_t ns),
                         void *arg)
{
    d->applied = hook;
    d->applied_arg = arg;
}

void driver_timing_hook(struct driver *d,
                        void (*hook)(void *arg, enum driver_timing timing, uint64_t ns), void *arg)
{
    d->timing = hook;
    d->timing_arg = arg;
}
