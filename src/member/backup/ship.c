/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship: the turn of the timer, the log, failures, the end.  Taking over is in ship_find.c,
 * images are in ship_image.c.
 */
#include "backup/ship_internal.h"

#include <inttypes.h>

#include "base/err.h"
#include "base/log.h"

uint64_t ship_now_ms(const struct backup_ship *s)
{
    return env_mono_ms(s->o.env);
}

int64_t ship_store_s(const struct backup_ship *s)
{
    int64_t ms = s->store_ms != 0 ? s->store_ms + (int64_t)(ship_now_ms(s) - s->store_heard_ms)
                                  : s->o.env->clock->ops->wall_ns(s->o.env->clock) / 1000000;
    return ms < 0 ? 0 : ms / 1000;
}

/* ---- what is held ---- */

static void pin_move(struct backup_ship *s)
{
    ship_unpin(s);
    mvcc_pin_add(s->mvcc, &s->pin, s->rev);
    s->has_pin = true;
    s->pin_ms = ship_now_ms(s);
}

void ship_unpin(struct backup_ship *s)
{
    if (s->has_pin) {
        mvcc_pin_remove(&s->pin);
        s->has_pin = false;
    }
}

struct backend_view *ship_view(const struct backup_ship *s, int64_t *rev)
{
    struct backend *b = s->o.source.backend(s->o.source.arg);
    int64_t first = backend_tail_first(b);
    *rev = first == INT64_MAX ? mvcc_rev(s->mvcc) : first - 1;
    return backend_view_pin(b);
}

static void drop_all(struct backup_ship *s)
{
    ship_unpin(s);
    ship_image_drop(s);
    rcbuf_unref(s->log.object);
    s->log.object = NULL;
    s->state = SHIP_AWAY;
    s->mark_count = 0;
    s->proof = (struct backup_proof){0};
    s->rest.piece = 0; /* backup/keep.h: it is old in a day */
    s->is_full = false;
    s->image_ms = s->image_pause_ms = 0;
    s->has_log = false;
    s->has_base = false;
}

/* ---- calls and jobs ---- */

void ship_job(struct backup_ship *s, void (*run)(struct env_job *job),
              void (*done)(struct env_job *job))
{
    s->is_busy = true;
    s->job.run = run;
    s->job.done = done;
    s->o.env->exec->ops->submit(s->o.env->exec, ENV_LANE_WORK, &s->job);
}

/* A route that swallows everything must be noticed in time for another member to go on. */
void ship_call_begins(struct backup_ship *s, void (*on_done)(struct object_call *c), size_t bytes)
{
    uint64_t ms = SHIP_CALL_MS + bytes / SHIP_SLOWEST_BYTES;
    s->is_busy = true;
    s->call_ms = ship_now_ms(s);
    s->call_kind = SHIP_CALL_OTHER;
    s->call.on_done = on_done;
    s->call.arg = s;
    s->call.timeout_ms = s->is_stopping              ? SHIP_LAST_MS
                         : ms < LIMIT_OBJECT_CALL_MS ? ms
                                                     : LIMIT_OBJECT_CALL_MS;
}

void ship_put(struct backup_ship *s, const char *name, struct rcbuf *body,
              void (*on_done)(struct object_call *c))
{
    ship_call_begins(s, on_done, body->len);
    s->call_kind = SHIP_CALL_LOG;
    object_put(s->o.store, name, body, &s->call);
}

bool ship_call_ended(struct backup_ship *s)
{
    uint64_t now = ship_now_ms(s);
    s->is_busy = false;
    if (s->call.err == 0) {
        ship_failure_clear(s, SHIP_CALL_OTHER);
        if (s->call_kind == SHIP_CALL_LOG) {
            ship_failure_clear(s, SHIP_CALL_LOG);
        }
        if (s->call.store_ms > 0) {
            s->store_ms = s->call.store_ms;
            s->store_heard_ms = now;
        }
        s->failing_ms = 0;
        s->pause_ms = 0;
        s->is_full = false;
        return true;
    }
    uint64_t spread;
    s->o.env->rand->ops->fill(s->o.env->rand, &spread, sizeof(spread));
    s->stats.failures++;
    s->failing_ms = s->failing_ms == 0 ? s->call_ms : s->failing_ms;
    s->pause_ms = s->pause_ms == 0 ? SHIP_RETRY_MS : 2 * s->pause_ms;
    s->pause_ms = s->pause_ms > SHIP_RETRY_MAX_MS ? SHIP_RETRY_MAX_MS : s->pause_ms;
    s->retry_ms = now + s->pause_ms / 2 + spread % (s->pause_ms / 2 + 1);
    ship_failure_set(s, s->call_kind, s->call.why);
    if (s->call.err == ERR_NO_SPACE) {
        ship_image_full(s);
    }
    return false;
}

/* ---- the log ---- */

static void mark(struct backup_ship *s)
{
    struct backup_mark m = {ship_store_s(s), mvcc_rev(s->mvcc)};
    const struct backup_mark *last = s->mark_count == 0 ? NULL : &s->marks[s->mark_count - 1];
    int64_t least_s = last == NULL ? s->point_s : last->time_s;
    if (m.time_s <= least_s) {
        return;
    }
    if (s->mark_count == BACKUP_MARKS_MAX - 1) {
        for (size_t i = 0; i < s->mark_count / 2; i++) {
            s->marks[i] = s->marks[2 * i + 1];
        }
        s->mark_count /= 2;
    }
    s->marks[s->mark_count++] = m;
}

static void marks_forget(struct backup_ship *s)
{
    size_t n = 0;
    while (n < s->mark_count && s->marks[n].revision <= s->rev) {
        n++;
    }
    memmove(s->marks, s->marks + n, (s->mark_count - n) * sizeof(s->marks[0]));
    s->mark_count -= n;
}

static void log_hole(struct backup_ship *s)
{
    s->has_log = false;
    s->has_base = false;
    s->stats.holes++;
    ship_unpin(s);
    log_warn("a compaction removed what was not in the backup yet: a new image follows, points "
             "before it are missing",
             LOG_I64("revision", s->rev), LOG_I64("compacted", mvcc_history_rev(s->mvcc)));
}

static void on_log_put(struct object_call *c)
{
    struct backup_ship *s = c->arg;
    struct backup_log_make *m = &s->log;
    size_t bytes = m->object->len;
    rcbuf_unref(m->object);
    m->object = NULL;
    /* The one that is there may be another's: it has the same records, not our users. */
    bool is_there = c->err == ERR_EXISTS;
    c->err = is_there ? 0 : c->err;
    if (ship_call_ended(s)) {
        s->rev = m->name.to;
        s->point_s = m->name.time_s;
        s->log_ms = m->name.to < m->newest ? 0 : s->cut_ms; /* 0: the next one at once */
        s->point_ms = s->has_base ? s->cut_ms : s->point_ms;
        s->log_bytes += bytes;
        s->log_objects++;
        s->stats.bytes += bytes;
        s->stats.objects++;
        if (!is_there) {
            memcpy(s->sent, m->state, sizeof(s->sent));
            s->stats.proofs += m->head.proof.revision != 0 ? 1 : 0;
            /* A proof that arrived during the upload goes with the next object. */
            if (m->head.proof.revision == s->proof.revision) {
                s->proof = (struct backup_proof){0};
            }
        }
        marks_forget(s);
        s->wants_pin = true;
    }
    ship_next(s);
}

static void log_run(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    s->job_err = backup_log_make(&s->log);
    s->job_err = s->job_err != 0 ? s->job_err : cms_encrypt(s->o.readers, &s->log.object);
}

static void log_done(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    struct backup_log_make *m = &s->log;
    backend_view_unpin(m->view);
    m->view = NULL;
    s->is_busy = false;
    if (s->job_err == 0) {
        char name[BACKUP_NAME_BYTES];
        backup_log_name(&s->life, &m->name, name);
        ship_put(s, name, m->object, on_log_put);
        return;
    }
    if (s->job_err == ERR_TOO_LARGE) {
        log_hole(s);
    } else {
        log_error("the database cannot be read for the backup", LOG_ERR(s->job_err));
        ship_failure_set(s, SHIP_CALL_LOG, "the member cannot read its database");
        s->retry_ms = ship_now_ms(s) + SHIP_RETRY_MAX_MS;
    }
    ship_next(s);
}

/* False: there is nothing to send. */
static bool log_begin(struct backup_ship *s)
{
    struct backup_log_make *m = &s->log;
    int64_t newest;
    int64_t now_s = ship_store_s(s);
    struct backend_view *view = ship_view(s, &newest);
    bool is_idle = newest == s->rev;
    if (mvcc_history_rev(s->mvcc) > s->rev) { /* R1, behind the pinning */
        backend_view_unpin(view);
        log_hole(s);
        return false;
    }
    /* Idle: not while something waits for the file, and once at the end: users may have changed. */
    bool is_told = s->is_stopping && s->cut_ms + SHIP_LAST_MS >= s->stop_ms;
    if (newest < s->rev || (is_idle && (is_told || mvcc_rev(s->mvcc) > s->rev))) {
        backend_view_unpin(view);
        return false;
    }
    s->cut_ms = ship_now_ms(s);
    s->is_hurried = false;
    *m = (struct backup_log_make){.view = view, .newest = newest};
    /* Also when the store's clock went back: that we live is told under a name of its own. */
    int64_t least_s = s->point_s + (is_idle ? 1 : 0);
    m->now_s = now_s > least_s ? now_s : least_s;
    m->head.cluster_id = s->o.cluster_id;
    m->head.member_id = s->o.member_id;
    m->head.from = s->rev;
    m->head.proof = s->proof;
    m->head.mark_count = s->mark_count;
    memcpy(m->head.marks, s->marks, s->mark_count * sizeof(s->marks[0]));
    memcpy(m->state, s->sent, sizeof(m->state));
    ship_job(s, log_run, log_done);
    return true;
}

static bool log_is_due(const struct backup_ship *s)
{
    if (!s->has_log) {
        return false;
    }
    uint64_t age = ship_now_ms(s) - s->log_ms;
    bool is_idle = mvcc_rev(s->mvcc) <= s->rev;
    bool is_waited_for = s->has_pin && mvcc_compact_state(s->mvcc) == MVCC_COMPACT_HELD;
    return is_waited_for || s->is_stopping || (s->is_hurried && age >= SHIP_TICK_MS) ||
           age >= s->o.interval_ms * (is_idle ? SHIP_IDLE_INTERVALS : 1);
}

/* ---- turns ---- */

static void stop_now(struct backup_ship *s)
{
    drop_all(s);
    if (s->old_copy != NULL) {
        return; /* once more behind it */
    }
    s->o.env->exec->ops->timer_stop(s->o.env->exec, &s->tick);
    s->is_stopped = true;
    s->on_stopped(s->stopped_arg);
}

/* It is our turn as long as turn and store stay the same. */
static void look_around(struct backup_ship *s)
{
    const struct backup_source *from = &s->o.source;
    uint64_t turn = s->is_leaving ? s->turn : from->turn(from->arg);
    struct mvcc_store *mvcc = from->store(from->arg);
    if (turn != s->turn && turn != 0) {
        memset(s->failures, 0, sizeof(s->failures));
        s->base_retry_ms = 0;
        s->failed_piece = 0;
        s->turn_ms = ship_now_ms(s);
    }
    if (turn != s->turn || mvcc != s->mvcc) {
        drop_all(s);
        s->failing_ms = turn != s->turn ? 0 : s->failing_ms;
        s->retry_ms = turn != s->turn ? 0 : s->retry_ms;
        s->pause_ms = turn != s->turn ? 0 : s->pause_ms;
        s->turn = turn;
        s->mvcc = mvcc;
        s->state = turn == 0 ? SHIP_AWAY : SHIP_FIND;
        s->point_ms = ship_now_ms(s);
    }
}

static void go(struct backup_ship *s)
{
    if (s->wants_pin) {
        s->wants_pin = false;
        pin_move(s);
    }
    bool has_rest = s->rest.piece > 0 && !s->is_stopping;
    if (!(has_rest && s->is_full) && log_is_due(s) && log_begin(s)) {
        return;
    }
    if (has_rest) {
        ship_rest_remove(s);
    } else if (!s->is_stopping && (s->image.is_open || ship_image_is_due(s))) {
        ship_image_next(s);
    }
}

void ship_next(struct backup_ship *s)
{
    if (s->is_busy || s->is_stopped) {
        return;
    }
    look_around(s);
    if (s->state != SHIP_AWAY && ship_now_ms(s) >= s->retry_ms) {
        if (s->state == SHIP_GO) {
            go(s);
        } else if (!s->is_stopping) {
            ship_find(s);
        }
    }
    if (s->is_stopping && !s->is_busy) {
        stop_now(s);
    }
}

/* A share that hangs must not hold up the end; nor may its answer come behind it. */
static void give_up_calls(struct backup_ship *s)
{
    if (s->call.pending != NULL || s->look.call.pending != NULL) {
        object_cancel(s->o.store, &s->call);
        backup_look_cancel(&s->look);
        s->is_busy = false;
        s->retry_ms = UINT64_MAX;
    }
}

static uint64_t tick_delay(const struct backup_ship *s)
{
    uint64_t now = ship_now_ms(s);
    uint64_t next = now + SHIP_TICK_MS;
    uint64_t log = s->state == SHIP_GO && s->has_log ? s->log_ms + s->o.interval_ms : next;
    uint64_t image = s->image.is_open ? s->image.next_ms : next;
    next = log > now && log < next ? log : next;
    next = image > now && image < next ? image : next;
    return next - now;
}

void ship_wake(struct backup_ship *s)
{
    s->o.env->exec->ops->timer_start(s->o.env->exec, &s->tick, tick_delay(s));
}

static void on_tick(struct env_timer *t)
{
    struct backup_ship *s = container_of(t, struct backup_ship, tick);
    uint64_t now = ship_now_ms(s);
    if (s->state == SHIP_GO && s->o.source.store(s->o.source.arg) == s->mvcc) {
        mark(s);
    }
    if (s->has_pin && now - s->pin_ms > SHIP_PIN_MS) {
        ship_unpin(s);
    }
    if (s->is_stopping && now >= s->stop_ms) {
        give_up_calls(s);
    }
    ship_next(s);
    if (!s->is_stopped) {
        ship_wake(s);
    }
}

/* ---- life ---- */

struct backup_ship *backup_ship_create(const struct backup_ship_options *o)
{
    struct backup_ship *s = mem_zalloc(sizeof(*s));
    s->o = *o;
    s->tick.fire = on_tick;
    s->copy_path = o->snap_dir == NULL ? NULL : env_path_join(o->snap_dir, SHIP_COPY_NAME);
    return s;
}

void backup_ship_start(struct backup_ship *s)
{
    s->o.env->exec->ops->timer_start(s->o.env->exec, &s->tick, SHIP_TICK_MS);
}

void backup_ship_leave(struct backup_ship *s)
{
    s->is_leaving = true;
}

void backup_ship_stop(struct backup_ship *s, void (*on_stopped)(void *arg), void *arg)
{
    s->on_stopped = on_stopped;
    s->stopped_arg = arg;
    s->is_leaving = true;
    s->is_stopping = true;
    s->stop_ms = ship_now_ms(s) + SHIP_LAST_MS;
    s->o.env->exec->ops->timer_start(s->o.env->exec, &s->tick, 0);
}

void backup_ship_destroy(struct backup_ship *s)
{
    if (s == NULL) {
        return;
    }
    ensure(!s->is_busy && !s->has_pin && !s->image.is_open && s->old_copy == NULL);
    object_call_deinit(&s->call);
    backup_look_deinit(&s->look);
    mem_free(s->copy_path);
    mem_free(s);
}

void backup_ship_stats(const struct backup_ship *s, struct backup_ship_stats *out)
{
    *out = s->stats;
    out->is_shipping = s->state != SHIP_AWAY;
    out->life = s->life.number;
    out->has_point = ship_has_point(s);
    out->revision = s->rev;
    out->failing_ms = s->failing_ms == 0 ? 0 : ship_now_ms(s) - s->failing_ms;
    out->point_s = s->point_s > 0 ? s->point_s : s->image_s; /* no log object behind it yet */
    out->image_s = s->image_s;
    out->log_error = s->failures[SHIP_CALL_LOG].why;
    out->log_error = out->log_error[0] != '\0' ? out->log_error : s->failures[SHIP_CALL_OTHER].why;
    out->base_error = s->failures[SHIP_CALL_BASE].why;
    out->uploading_ms = out->is_shipping ? ship_now_ms(s) - s->turn_ms : 0;
    out->lag_ms = out->is_shipping ? ship_now_ms(s) - s->point_ms : 0;
    if (s->image.is_open && !s->has_base) {
        out->pieces_of = s->image.make.name.of;
        out->pieces = s->image.make.name.piece - (s->image.piece != NULL ? 1 : 0);
    }
}
