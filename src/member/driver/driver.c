/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/driver.h"

#include <stdio.h>

#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/lane.h"
#include "base/log.h"
#include "driver/boot.h"
#include "driver/repair.h"
#include "driver/internal.h"
#include "snap/snap.h"

enum {
    DRIVER_TAKES_MAX = 64, /* in one turn, then the loop breathes */
    DRIVER_TAKES_MS = 2,   /* the same; the simulator's clock stands still meanwhile */
    HUNGER_LOOK_MS = 5000, /* a pause of the loop alone is none */
    NS_PER_MS = 1000000
};

static void turn(void *arg);

void driver_schedule(struct driver *d)
{
    ensure_lane(LANE_LOOP);
    if (!d->is_scheduled && !d->is_closed) {
        d->is_scheduled = true;
        d->env->exec->ops->defer(d->env->exec, turn, d);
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
    char where[BOLT_ERROR_TEXT_BYTES] = "", all[DRIVER_TEXT_BYTES + sizeof(where)];
    if (err == ERR_CORRUPT && backend_damage(core_backend(d->core)).lost > 0) {
        backend_error_text(core_backend(d->core), where, sizeof(where));
    }
    (void)snprintf(all, sizeof(all), "%s%s%s", text, where[0] != 0 ? ": " : "", where);
    d->is_failed = true;
    d->config.on_fatal(d->config.arg, err, all);
}

static void give_replies(struct driver *d, struct core_update *u)
{
    LIST_FOREACH (&u->replies, n) {
        list_remove(n);
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(!r->has_job);
        driver_stages_answer(d, r);
        r->on_reply(r);
    }
    driver_stages_answered(d);
}

static void send_snapshot(struct driver *d, struct core_send *s)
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
        core_send_free(s);
        return;
    }
    const struct driver_snapshot out = {&m, &s->meta, buf_slice(&s->v2_json), s->view,
                                        s->is_for_repair};
    s->view = NULL; /* the callee's */
    d->config.on_send_snapshot(d->config.arg, &out);
    core_send_free(s);
}

/* To the other members first: nothing of it waits for the own disk. */
static void give_messages(struct driver *d, struct core_update *u)
{
    const struct driver_config *dc = &d->config;
    const struct replica_work *log = &u->log;
    /* etcd passes here with everything that raft has ready, alone too. */
    if (log->message_count + log->synced_count == 0 && list_is_empty(&log->appends)) {
        /* nothing of raft's */
    } else if (core_leads(d->core)) {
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
    LIST_FOREACH (&u->sends, n) {
        list_remove(n);
        send_snapshot(d, LIST_ENTRY(n, struct core_send, node));
    }
}

static void give_news(struct driver *d, const struct core_update *u)
{
    const struct driver_config *dc = &d->config;
    if (u->epoch_changed) {
        watch_hub_attach(d->watch.hub, core_store(d->core));
    }
    if (u->epoch_changed && dc->on_epoch_changed != NULL) {
        dc->on_epoch_changed(dc->arg);
    }
    if (u->members_changed && dc->on_members_changed != NULL) {
        dc->on_members_changed(dc->arg);
    }
    if (u->wants_versions && dc->on_want_versions != NULL) {
        dc->on_want_versions(dc->arg);
    }
    if (u->is_removed && dc->on_removed != NULL) {
        dc->on_removed(dc->arg);
    }
}

static void carry_out(struct driver *d, struct core_update *u)
{
    give_messages(d, u);
    give_news(d, u);
    list_splice_back(&d->appends, &u->log.appends);
    if (u->log.save != NULL) {
        ensure(d->save == NULL);
        d->save = u->log.save;
    }
    driver_log_start(d);
    if (u->batch != NULL) {
        driver_commit_start(d, u->batch);
    }
    if (u->install != NULL) {
        driver_install_start(d, u->install);
    }
    LIST_FOREACH (&u->jobs, n) {
        list_remove(n);
        driver_job_start(d, LIST_ENTRY(n, struct core_job, node));
    }
    FAILPOINT(raftBeforeAdvance);
    give_replies(d, u);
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

/* What applies for long keeps everybody waiting.  etcd tells it of each request; here requests are
 * applied in one go with their neighbours. */
static void take(struct driver *d, struct core_update *u)
{
    uint64_t limit_ns = d->config.slow_apply_ns;
    bool is_timed = limit_ns > 0 || d->applied != NULL || d->stages != NULL;
    uint64_t t0 = is_timed ? driver_now_ns(d) : 0;
    raft_index before = core_applied_index(d->core);
    core_take(d->core, env_mono_ms(d->env), u);
    raft_index after = core_applied_index(d->core);
    ensure(after >= before);
    struct env_lap lap = env_spent(d->env, after == before ? "reads" : "applying entries");
    marks_add(&d->marks, lap.now_ns, core_reach(d->core));
    if (!is_timed || after == before) {
        return;
    }
    uint64_t took_ns = driver_now_ns(d) - t0;
    driver_stages_applied(d, t0, t0 + took_ns);
    size_t kind_count;
    const struct core_applied *kinds = core_applied_kinds(d->core, &kind_count);
    if (d->applied != NULL && kind_count > 0) {
        d->applied(d->applied_arg, kinds, kind_count, took_ns);
    }
    if (limit_ns > 0 && took_ns > limit_ns) {
        d->stats.slow_applies++;
        log_warn("apply request took too long", LOG_NS("took", took_ns),
                 LOG_NS("expected-duration", limit_ns), LOG_U64("first-index", before + 1),
                 LOG_U64("last-index", after));
    }
}

static void turn(void *arg)
{
    struct driver *d = arg;
    ensure(d->is_scheduled); /* one at a time is deferred */
    d->is_scheduled = false;
    if (d->is_closed) {
        return;
    }
    struct core_update u;
    int takes = 0;
    uint64_t begin_ns = driver_now_ns(d);
    uint64_t end_ns = begin_ns + DRIVER_TAKES_MS * NS_PER_MS;
    do {
        take(d, &u);
        carry_out(d, &u);
        env_spent(d->env, "answers to requests");
        if (u.became_ready && !d->is_leaving && !d->is_fenced) {
            d->config.on_ready(d->config.arg);
        }
        if (u.fatal != 0) {
            fatal(d, u.fatal, u.fatal_text);
        }
    } while (u.has_more && ++takes < DRIVER_TAKES_MAX && driver_now_ns(d) < end_ns);
    int err = driver_watch_turn(d);
    env_spent(d->env, "events for watchers");
    if (u.has_more || err == ERR_AGAIN) {
        driver_schedule(d);
    } else if (err != 0) {
        fatal(d, err, "reading old revisions for watchers");
    }
    driver_epochs_sweep(d);
    driver_compaction_turn(d, begin_ns);
    env_spent(d->env, "compaction");
    pace_turned(&d->pace, driver_now_ns(d) - begin_ns);
    set_wake(d, u.wake_ms);
    if (u.is_stopped && d->is_fenced && !d->is_leaving && !d->files.is_flushed &&
        d->config.on_fenced_flushed != NULL) {
        d->files.is_flushed = true;
        d->config.on_fenced_flushed(d->config.arg);
    }
    if (u.is_stopped && d->is_stopping && d->files.backend == NULL && !d->log.is_running &&
        !d->spare.is_running && !d->purge.is_running && d->watch.read == NULL &&
        d->scrub.view == NULL) {
        struct env_exec *x = d->env->exec;
        x->ops->timer_stop(x, &d->tick); /* no turn may be pending when it is closed */
        x->ops->timer_stop(x, &d->wake);
        x->ops->timer_stop(x, &d->late);
        driver_watch_end(d);
        driver_scrub_end(d);
        driver_files_end(d);
        d->is_stopping = false;
        d->config.on_stopped(d->config.arg);
    }
}

/* Whoever is seldom let to work looks healthy between two of its pauses. */
static void hunger_check(struct driver *d, uint64_t took_ms)
{
    uint64_t due_ms = d->config.heartbeat_ms;
    d->hunger.span_ms += took_ms;
    d->hunger.late_ms += took_ms > due_ms ? took_ms - due_ms : 0;
    if (d->hunger.span_ms < HUNGER_LOOK_MS) {
        return;
    }
    bool is_there = 2 * d->hunger.late_ms > d->hunger.span_ms;
    if (is_there != d->hunger.is_there) {
        log_warn(is_there ? "this member starves: it gets to its work less than half of the time"
                          : "this member gets to its work again",
                 LOG_NS("of", d->hunger.span_ms * NS_PER_MS),
                 LOG_NS("lost", d->hunger.late_ms * NS_PER_MS));
    }
    d->hunger.is_there = is_there;
    d->hunger.span_ms = d->hunger.late_ms = 0;
}

bool driver_starves(const struct driver *d)
{
    return d->hunger.is_there;
}

/* Heartbeats leave with the turn of a tick: when that is late, elections are near. */
static void heartbeat_check(struct driver *d)
{
    uint64_t now = env_mono_ms(d->env), due_ms = 2 * (uint64_t)d->config.heartbeat_ms;
    uint64_t took_ms = d->ticked_ms == 0 ? 0 : now - d->ticked_ms;
    bool is_late = took_ms > due_ms;
    d->ticked_ms = now;
    hunger_check(d, took_ms);
    if (is_late && core_leads(d->core) && core_members(d->core)->count > 1) {
        d->stats.late_heartbeats++;
        log_warn("leader failed to send out heartbeat on time; took too long, leader is overloaded "
                 "likely from slow disk",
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
    driver_spare_retry(d);
    driver_commit_retry(d);
    driver_scrub_look(d);
    struct env_exec *x = d->env->exec;
    x->ops->timer_start(x, &d->tick, d->config.heartbeat_ms);
}

static void on_wake(struct env_timer *t)
{
    driver_schedule(container_of(t, struct driver, wake));
}

int driver_open(const struct driver_config *config, struct driver **out, char *text)
{
    ensure_lane(LANE_LOOP);
    struct driver *d = mem_zalloc(sizeof(*d));
    d->config = *config;
    d->env = config->env;
    list_init(&d->appends);
    list_init(&d->log.appends);
    list_init(&d->jobs);
    list_init(&d->old_epochs);
    text[0] = 0;
    pace_init(&d->pace, config->upkeep_bytes != 0 ? config->upkeep_bytes : PACE_MOST_BYTES);
    driver_watch_init(d);
    driver_scrub_init(d);
    int err = boot_open(d, text);
    if (err != 0) {
        watch_hub_destroy(d->watch.hub);
        driver_scrub_deinit(d);
        if (text[0] == 0) {
            (void)snprintf(text, DRIVER_TEXT_BYTES, "%s", err_text(err));
        }
        mem_free(d);
        return err;
    }
    watch_hub_attach(d->watch.hub, core_store(d->core));
    driver_compaction_opened(d);
    driver_space_opened(d);
    driver_scrub_opened(d);
    d->stats.damaged_runs += repair_has_kept(d->env->disk, config->data_dir);
    d->tick.fire = on_tick;
    d->wake.fire = on_wake;
    d->late.fire = driver_log_late;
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
    driver_spare_start(d);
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
    (void)step(d, &ev);
}

void driver_cancel(struct driver *d, struct core_request *r)
{
    struct core_event ev = {.type = CORE_EV_CANCEL, .request = r};
    driver_step(d, &ev);
}

void driver_quota_flag_set(struct driver *d, int64_t quota_bytes)
{
    d->config.quota_bytes = quota_bytes;
}

int64_t driver_quota_flag(const struct driver *d)
{
    return d->config.quota_bytes;
}

int driver_message(struct driver *d, const struct raft_message *m)
{
    struct core_event ev = {.type = CORE_EV_MESSAGE, .message = m};
    return driver_step(d, &ev);
}

int driver_snapshot_received(struct driver *d, const struct raft_message *m, struct slice v2_json)
{
    struct core_event ev = {.type = CORE_EV_SNAPSHOT, .message = m, .v2_json = v2_json};
    return driver_step(d, &ev);
}

int driver_snapshot_wanted(struct driver *d, uint64_t id, raft_index least)
{
    struct core_event ev = {.type = CORE_EV_SNAPSHOT_WANTED, .peer = id, .least = least};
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

void driver_peer_gone(struct driver *d, uint64_t id)
{
    struct core_event ev = {.type = CORE_EV_PEER_GONE, .peer = id};
    driver_step(d, &ev);
}

void driver_versions(struct driver *d, const struct core_version *versions, size_t count)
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

void driver_leave(struct driver *d)
{
    d->is_leaving = true;
    wal_prepare_close(d->wal);
    struct core_event ev = {.type = CORE_EV_LEAVE};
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
    ensure_lane(LANE_LOOP);
    ensure(!d->is_closed);
    struct env_exec *x = d->env->exec;
    d->is_closed = true;
    x->ops->timer_stop(x, &d->tick);
    x->ops->timer_stop(x, &d->wake);
    x->ops->timer_stop(x, &d->late);
    driver_watch_end(d);
    driver_scrub_end(d);
    driver_files_end(d);
    driver_scrub_deinit(d);
    watch_hub_destroy(d->watch.hub);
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

const struct level_now *driver_level(const struct driver *d)
{
    return &d->level;
}

struct core_reach driver_reached(const struct driver *d, uint64_t index)
{
    return marks_of(&d->marks, index);
}

const struct driver_stats *driver_stats(const struct driver *d)
{
    return &d->stats;
}

void driver_applied_hook(struct driver *d,
                         void (*hook)(void *arg, const struct core_applied *kinds, size_t count,
                                      uint64_t ns),
                         void *arg)
{
    d->applied = hook;
    d->applied_arg = arg;
}

void driver_timing_hook(struct driver *d,
                        void (*hook)(void *arg, enum driver_timing what, uint64_t ns), void *arg)
{
    d->timing = hook;
    d->timing_arg = arg;
}
