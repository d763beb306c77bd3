/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship: the turn of the timer, the log, failures, the end.  Taking over is in ship_find.c,
 * images are in ship_image.c.
 */
#include "backup/ship_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"

uint64_t ship_now_ms(const struct backup_ship *s)
{
    return env_mono_ms(s->o.env);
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
    ship_find_drop(s);
    s->must_restart = s->wants_restart = false;
    s->lacks_key = false;
    s->proof = (struct backup_proof){0};
    s->rest.piece = 0; /* backup/keep.h: it is old in a day */
    s->is_full = false;
    s->image_ms = s->image_pause_ms = 0;
    s->has_log = false;
    s->has_base = false;
}

/* ---- calls and jobs ---- */

static void job_done(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    s->is_in_job = false;
    s->on_job_done(job);
}

void ship_job(struct backup_ship *s, void (*run)(struct env_job *job),
              void (*done)(struct env_job *job))
{
    s->is_busy = true;
    s->is_in_job = true;
    s->job.run = run;
    s->job.done = job_done;
    s->on_job_done = done;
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

void ship_origin_get(struct backup_ship *s, void (*on_done)(struct object_call *c))
{
    char name[BACKUP_NAME_BYTES];
    backup_life_under(&s->life, BACKUP_ORIGIN_NAME, name);
    ship_call_begins(s, on_done, 0);
    object_get(s->o.repo->store, name, &s->call);
}

bool ship_origin_matches(const struct backup_ship *s, const struct object_call *c)
{
    return c->err == 0 && c->bytes->len <= BACKUP_ORIGIN_BYTES_MAX &&
           backup_timeline_id(rcbuf_slice(c->bytes)) == s->timeline_id;
}

static void on_upload_origin(struct object_call *c)
{
    struct backup_ship *s = c->arg;
    const struct ship_upload *u = &s->upload;
    enum ship_call_kind kind = s->call_kind;
    uint64_t begun_ms = s->call_ms;
    if (ship_origin_matches(s, c)) {
        ship_call_begins(s, u->on_done, u->body->len);
        s->call_kind = kind;
        s->call_ms = begun_ms;
        object_put(s->o.repo->store, u->name, u->body, c);
    } else if (c->err == 0 || c->err == ERR_NOT_FOUND || c->err == ERR_TOO_LARGE) {
        log_error("the timeline that this cluster was writing is no longer in the backup "
                  "repository; check that the right file system is mounted",
                  LOG_STR("store", s->o.repo->store->url), LOG_U64("timeline", s->life.number));
        /* Without a base backup it may just have lost a race to create this timeline. */
        s->vanished_id = s->vanished_id != 0 || s->image_s == 0 ? s->vanished_id : s->timeline_id;
        s->is_busy = false;
        s->must_restart = true;
        s->retry_ms = ship_now_ms(s) + SHIP_RETRY_MS;
        ship_next(s);
    } else {
        u->on_done(c);
    }
}

void ship_put(struct backup_ship *s, const char *name, struct rcbuf *body,
              void (*on_done)(struct object_call *c))
{
    ensure(s->state == SHIP_GO && s->turn != 0 && s->timeline_id != 0);
    s->upload = (struct ship_upload){.body = body, .on_done = on_done};
    (void)snprintf(s->upload.name, sizeof(s->upload.name), "%s", name);
    ship_origin_get(s, on_upload_origin); /* R5 */
    s->call_kind = SHIP_CALL_LOG;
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

static void head_advance(struct backup_ship *s)
{
    const struct backup_log_make *m = &s->log;
    ensure(m->name.from == s->rev && m->name.to >= s->rev);
    s->rev = m->name.to;
    s->point_s = m->name.time_s;
    s->digest = m->digest;
    s->head = (struct backup_link){.hash = s->log_seal.hash, .raft_index = m->head.index};
    backup_log_name(&s->life, &m->name, s->head.name);
    ship_known_advance(s, s->timeline_id, s->rev);
}

/* If the upload revealed that the clock was wrong, the next object repeats the marks. */
static void marks_advance(struct backup_ship *s)
{
    int64_t error_ms = ship_clock_offset_ms(s) - s->log_offset_ms;
    if (error_ms > -2 * SHIP_MARK_SLACK_MS && error_ms < 2 * SHIP_MARK_SLACK_MS) {
        s->marks_sent_ms = s->log_marks_ms;
    }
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
        bool is_partial = s->is_log_partial || m->name.to < m->newest;
        head_advance(s);
        s->log_ms = is_partial ? 0 : s->cut_ms; /* 0: the next one at once */
        s->point_ms = s->has_base ? s->cut_ms : s->point_ms;
        s->log_bytes += bytes;
        s->log_objects++;
        s->stats.bytes += bytes;
        s->stats.objects++;
        if (!is_there) {
            /* A partial object's users are newer than its records, so the next one repeats them. */
            if (!is_partial) {
                memcpy(s->sent, m->state, sizeof(s->sent));
            }
            marks_advance(s);
            s->stats.proofs += m->head.proof.revision != 0 ? 1 : 0;
            /* A proof that arrived during the upload goes with the next object. */
            if (m->head.proof.revision == s->proof.revision) {
                s->proof = (struct backup_proof){0};
            }
        }
        s->wants_pin = true;
    }
    ship_next(s);
}

static void log_run(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    s->job_err = backup_log_make(&s->log);
    s->job_err = s->job_err != 0 ? s->job_err : cms_encrypt(s->o.readers, &s->log.object);
    if (s->job_err == 0) {
        char name[BACKUP_NAME_BYTES];
        backup_log_name(&s->life, &s->log.name, name);
        s->log_seal = (struct backup_seal){.timeline_id = s->timeline_id,
                                           .previous = s->head,
                                           .recipients_id = cms_readers_id(s->o.readers),
                                           .raft_index = s->log.head.index,
                                           .digest = s->log.digest};
        backup_seal_attach(&s->o.repo->trust, name, &s->log_seal, &s->log.object);
    }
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
        ship_read_failed(s, SHIP_CALL_LOG);
    }
    ship_next(s);
}

/* The first object of a chain also covers some revisions of the base backup in its digest, so that
 * the next uploader has something to compare even if nothing is written. */
static void digest_prepare(const struct backup_ship *s, struct backup_log_make *m)
{
    int64_t from = s->rev > SHIP_DIGEST_REVISIONS ? s->rev - SHIP_DIGEST_REVISIONS : 0;
    int64_t history = mvcc_history_rev(s->mvcc);
    bool is_first = s->head.name[0] == '\0';
    m->digest =
        is_first ? (struct backup_digest){.from = history > from ? history : from} : s->digest;
    m->digest_to = is_first ? m->digest.from : s->rev;
}

static void times_prepare(struct backup_ship *s, struct backup_log_make *m)
{
    int64_t newest = m->newest;
    s->log_offset_ms = ship_clock_offset_ms(s);
    s->log_marks_ms =
        backup_marks_fill(&s->marks, s->marks_sent_ms, s->log_offset_ms, &m->newest, &m->head);
    s->is_log_partial = m->newest < newest;
    m->now_s = s->is_log_partial ? m->head.marks[m->head.mark_count - 1].time_s : ship_store_s(s);
    /* Two objects without records would have the same name within one second. */
    if (m->newest == s->rev && m->now_s <= s->point_s &&
        m->now_s >= s->point_s - BACKUP_TIME_PRECISION_S) {
        m->now_s = s->point_s + 1;
    }
}

/* False: there is nothing to send. */
static bool log_begin(struct backup_ship *s)
{
    struct backup_log_make *m = &s->log;
    int64_t newest;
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
    m->head.cluster_id = s->o.cluster_id;
    m->head.member_id = s->o.member_id;
    m->head.from = s->rev;
    m->head.proof = s->proof;
    m->head.interval_s = (s->o.interval_ms + 999) / 1000;
    times_prepare(s, m);
    digest_prepare(s, m);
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
    /* Other readers hold compactions too; uploading in a loop would not release those. */
    bool is_waited_for = s->has_pin && mvcc_compact_state(s->mvcc) == MVCC_COMPACT_HELD &&
                         s->rev < mvcc_compact_target(s->mvcc);
    return is_waited_for || s->is_stopping || (s->is_hurried && age >= SHIP_TICK_MS) ||
           age >= s->o.interval_ms * (is_idle ? SHIP_IDLE_INTERVALS : 1);
}

/* ---- turns ---- */

static void stop_now(struct backup_ship *s)
{
    drop_all(s);
    if (s->old_copy != NULL || s->is_in_barrier) {
        return; /* once more behind it */
    }
    s->o.env->exec->ops->timer_stop(s->o.env->exec, &s->mark_timer);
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
    bool restarts = s->must_restart || (s->wants_restart && !s->image.is_open && !s->is_leaving);
    if (turn != s->turn || mvcc != s->mvcc || restarts) {
        drop_all(s);
        s->failing_ms = turn != s->turn ? 0 : s->failing_ms;
        s->retry_ms = turn != s->turn ? 0 : s->retry_ms;
        s->pause_ms = turn != s->turn ? 0 : s->pause_ms;
        s->turn = turn;
        s->mvcc = mvcc;
        s->state = turn == 0 ? SHIP_AWAY : SHIP_FIND;
        s->point_ms = ship_now_ms(s);
    }
    if (s->state == SHIP_AWAY && s->known.ids[0] == 0 && ship_now_ms(s) >= s->passive_ms) {
        s->state = SHIP_FIND;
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
    if (s->known.is_dirty && !s->is_stopping) {
        ship_known_save(s);
    } else if (s->state != SHIP_AWAY && ship_now_ms(s) >= s->retry_ms) {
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
    if (s->is_busy && !s->is_in_job) {
        object_cancel(s->o.repo->store, &s->call);
        ship_find_drop(s);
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
    s->mark_timer.fire = ship_on_mark_timer;
    s->copy_path = env_path_join(o->snap_dir, SHIP_COPY_NAME);
    ship_known_load(s);
    return s;
}

void backup_ship_start(struct backup_ship *s)
{
    s->o.env->exec->ops->timer_start(s->o.env->exec, &s->tick, SHIP_TICK_MS);
    s->passive_ms = ship_now_ms(s) + SHIP_PASSIVE_MS;
    ship_marks_schedule(s);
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
    ship_find_drop(s);
    backup_marks_deinit(&s->marks);
    buf_deinit(&s->known.fingerprints);
    mem_free(s->copy_path);
    mem_free(s);
}

void backup_ship_stats(const struct backup_ship *s, struct backup_ship_stats *out)
{
    *out = s->stats;
    out->is_shipping = s->state != SHIP_AWAY && s->turn != 0;
    out->timeline_note =
        ship_now_ms(s) - s->timeline_note_ms < SHIP_NOTE_MS ? s->timeline_note : "";
    out->now_s = ship_store_s(s);
    out->has_vanished = s->vanished_id != 0;
    out->lacks_key = s->lacks_key;
    out->known_id = s->known.ids[0];
    out->known_revision = s->known.revision;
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
