/* SPDX-License-Identifier: Apache-2.0
 *
 * The uploader's state machine: timer, requests, change log uploads and shutdown. uploader_search.c
 * chooses the timeline, and uploader_base.c uploads base backups. See backup/uploader/uploader.h
 * for the design.
 *
 * Invariants, in addition to those of the design:
 * - At most one job or request is in flight (is_busy). The state is reset only between them.
 * - Only the elected member writes. It has a hold, a base backup or a position only while ACTIVE.
 * - A stop is requested once and completes once. Nothing starts or completes after it.
 */
#include "backup/uploader/internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/log.h"
#include "base/thread_role.h"

uint64_t uploader_now_ms(const struct backup_uploader *s)
{
    return env_mono_ms(s->options.env);
}

bool uploader_is_current(const struct backup_uploader *s)
{
    return uploader_now_ms(s) - s->read_done_ms <= UPLOADER_STALL_MS;
}

/* ---- holds and views ---- */

static void hold_move(struct backup_uploader *s)
{
    ensure(s->state == UPLOADER_ACTIVE);
    uploader_release_hold(s);
    mvcc_hold_add(s->mvcc, &s->hold, s->rev);
    s->has_hold = true;
    s->hold_ms = uploader_now_ms(s);
}

void uploader_release_hold(struct backup_uploader *s)
{
    if (s->has_hold) {
        mvcc_hold_remove(&s->hold);
        s->has_hold = false;
    }
}

struct backend_view *uploader_acquire_view(const struct backup_uploader *s, int64_t *rev)
{
    int64_t first;
    struct backend_view *view = s->options.source.acquire_view(s->options.source.arg, &first);
    *rev = first == INT64_MAX ? mvcc_rev(s->mvcc) : first - 1;
    return view;
}

static void state_reset(struct backup_uploader *s)
{
    ensure(!s->is_busy);
    uploader_release_hold(s);
    uploader_base_release(s);
    rcbuf_unref(s->segment.object);
    s->segment.object = NULL;
    if (s->state == UPLOADER_WRITE_ORIGIN) {
        s->timeline_note[0] = '\0'; /* that timeline was not started */
    }
    s->state = UPLOADER_IDLE;
    uploader_search_reset(s);
    s->must_restart = s->wants_restart = false;
    s->segment_waits = 0;
    s->cut_ms = 0;
    s->has_read_clock = false;
    s->lacks_key = false;
    s->unordered_rev = 0;
    s->lost_votes = 0;
    s->vote_ms = 0;
    s->vote = UPLOADER_VOTE_DUE;
    s->abandoned.piece = 0; /* retention deletes them after a day (backup/repository/retention.h) */
    s->is_full = false;
    s->next_base_ms = s->base_backoff_ms = 0;
    s->has_log = false;
    s->has_base = false;
}

/* ---- requests and jobs ---- */

static void job_done(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    ensure(s->is_busy && s->is_in_job);
    s->is_in_job = false;
    s->on_job_done(job);
}

void uploader_submit_job(struct backup_uploader *s, void (*run)(struct env_job *job),
                         void (*done)(struct env_job *job))
{
    ensure(!s->is_busy && !s->is_in_job && !s->is_stopped);
    s->is_busy = true;
    s->is_in_job = true;
    s->job.run = run;
    s->job.done = job_done;
    s->on_job_done = done;
    s->options.env->exec->ops->submit(s->options.env->exec, ENV_THREAD_WORKER, &s->job);
}

/* The timeout must detect a route that drops all packets early enough for another member to take
 * over. */
void uploader_call_prepare(struct backup_uploader *s, void (*on_done)(struct objstore_call *c),
                           size_t bytes)
{
    ensure(!s->is_busy && !s->is_in_job && !s->is_stopped);
    uint64_t ms = UPLOADER_CALL_TIMEOUT_MS + bytes / UPLOADER_MIN_BYTES_PER_MS;
    s->is_busy = true;
    s->call_ms = uploader_now_ms(s);
    s->call_kind = UPLOADER_CALL_OTHER;
    s->call.on_done = on_done;
    s->call.arg = s;
    if (s->is_stopping) {
        s->call.timeout_ms = UPLOADER_STOP_TIMEOUT_MS;
    } else if (ms < LIMIT_OBJECT_CALL_MS) {
        s->call.timeout_ms = ms;
    } else {
        s->call.timeout_ms = LIMIT_OBJECT_CALL_MS;
    }
}

void uploader_origin_get(struct backup_uploader *s, void (*on_done)(struct objstore_call *c))
{
    char name[BACKUP_NAME_BYTES];
    backup_timeline_path(&s->timeline, BACKUP_ORIGIN_NAME, name);
    uploader_call_prepare(s, on_done, 0);
    objstore_get(s->options.repo->store, name, &s->call);
}

bool uploader_origin_matches(const struct backup_uploader *s, const struct objstore_call *c)
{
    return c->err == 0 && c->bytes->len <= BACKUP_ORIGIN_BYTES_MAX &&
           backup_timeline_id(rcbuf_slice(c->bytes)) == s->timeline_id;
}

static void on_upload_origin(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    ensure(s->is_busy && s->state == UPLOADER_ACTIVE);
    const struct uploader_pending_put *u = &s->upload;
    enum uploader_call_kind kind = s->call_kind;
    uint64_t start_ms = s->call_ms;
    if (uploader_origin_matches(s, c)) {
        s->is_busy = false;
        uploader_call_prepare(s, u->on_done, u->body->len);
        s->call_kind = kind;
        s->call_ms = start_ms;
        objstore_put(s->options.repo->store, u->name, u->body, c);
    } else if (c->err == 0 || c->err == ERR_NOT_FOUND || c->err == ERR_TOO_LARGE) {
        log_error("the timeline that this cluster was writing is no longer in the backup "
                  "repository; check that the right file system is mounted",
                  LOG_STR("repository", s->options.repo->store->url),
                  LOG_U64("timeline", s->timeline.number));
        /* Without a base backup it may just have lost a race to create this timeline. */
        s->vanished_id = s->vanished_id != 0 || s->base_s == 0 ? s->vanished_id : s->timeline_id;
        s->is_busy = false;
        s->must_restart = true;
        s->retry_ms = uploader_now_ms(s) + UPLOADER_RETRY_MS;
        uploader_step(s);
    } else {
        u->on_done(c);
    }
}

void uploader_put(struct backup_uploader *s, const char *name, struct rcbuf *body,
                  void (*on_done)(struct objstore_call *c))
{
    ensure(s->state == UPLOADER_ACTIVE && s->term != 0 && s->timeline_id != 0);
    s->upload = (struct uploader_pending_put){.body = body, .on_done = on_done};
    (void)snprintf(s->upload.name, sizeof(s->upload.name), "%s", name);
    uploader_origin_get(s, on_upload_origin); /* R5 */
    s->call_kind = UPLOADER_CALL_LOG;
}

bool uploader_call_finish(struct backup_uploader *s)
{
    ensure(s->is_busy && !s->is_in_job);
    uint64_t now = uploader_now_ms(s);
    s->is_busy = false;
    s->call_end_ms = now;
    if (s->call.err == 0) {
        uploader_failure_clear(s, UPLOADER_CALL_OTHER);
        if (s->call_kind == UPLOADER_CALL_LOG) {
            uploader_failure_clear(s, UPLOADER_CALL_LOG);
        }
        if (s->call.server_time_ms > 0) {
            uploader_clock_update(s, s->call.server_time_ms);
        }
        s->failing_ms = 0;
        s->backoff_ms = 0;
        s->is_full = false;
        return true;
    }
    uint64_t jitter;
    s->options.env->rand->ops->fill(s->options.env->rand, &jitter, sizeof(jitter));
    s->stats.failures++;
    s->failing_ms = s->failing_ms == 0 ? s->call_ms : s->failing_ms;
    s->backoff_ms = s->backoff_ms == 0 ? UPLOADER_RETRY_MS : 2 * s->backoff_ms;
    s->backoff_ms = s->backoff_ms > UPLOADER_RETRY_MAX_MS ? UPLOADER_RETRY_MAX_MS : s->backoff_ms;
    s->retry_ms = now + s->backoff_ms / 2 + jitter % (s->backoff_ms / 2 + 1);
    uploader_failure_set(s, s->call_kind, s->call.error);
    if (s->call.err == ERR_NO_SPACE) {
        uploader_on_no_space(s);
    }
    return false;
}

/* ---- the change log ---- */

static void gap_record(struct backup_uploader *s)
{
    ensure(s->has_log);
    s->has_log = false;
    s->has_base = false;
    s->stats.gaps++;
    uploader_release_hold(s);
    log_warn("compaction removed revisions before they were backed up; the backup has a gap until "
             "the next base backup, which starts now",
             LOG_I64("revision", s->rev), LOG_I64("compacted-revision", mvcc_history_rev(s->mvcc)));
}

static void head_advance(struct backup_uploader *s)
{
    const struct backup_segment_writer *m = &s->segment;
    ensure(m->name.from == s->rev && m->name.to >= s->rev);
    s->rev = m->name.to;
    s->point_s = m->name.time_s;
    s->digest = m->digest;
    s->head = (struct backup_link){.hash = s->segment_seal.hash,
                                   .raft_index = s->segment_seal.raft_index};
    backup_segment_name(&s->timeline, &m->name, s->head.name);
    uploader_known_advance(s, s->timeline_id, s->rev);
}

static void on_segment_put(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    struct backup_segment_writer *m = &s->segment;
    ensure(s->state == UPLOADER_ACTIVE && s->has_log);
    size_t bytes = m->object->len;
    rcbuf_unref(m->object);
    m->object = NULL;
    /* An existing segment may be from another uploader. It has the same records, but possibly not
     * the same users. */
    bool already_exists = c->err == ERR_EXISTS;
    c->err = already_exists ? 0 : c->err;
    bool is_stored = uploader_call_finish(s);
    /* A failed upload may have stored its leases too, so the next segment must replace them. */
    s->sent.leases = 0;
    if (is_stored) {
        head_advance(s);
        s->log_ms = m->is_partial ? 0 : s->segment_due_ms; /* 0: the next one is due at once */
        s->point_ms = m->is_partial ? s->point_ms : s->segment_due_ms;
        uint64_t now = uploader_now_ms(s);
        s->base_priority_ms = now + u64_min(now - s->job_start_ms, s->options.interval_ms);
        s->log_bytes += bytes;
        s->log_segments++;
        s->stats.bytes += bytes;
        s->stats.objects++;
        if (!already_exists) {
            s->sent = m->hashes;
            s->marks_sent_ms = s->log_marks_ms;
        }
        s->is_flush_requested = s->is_flush_requested || already_exists;
        s->wants_hold = true;
    }
    uploader_step(s);
}

static void on_unordered_put(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    rcbuf_unref(s->segment.object);
    s->segment.object = NULL;
    c->err = c->err == ERR_EXISTS ? 0 : c->err;
    if (uploader_call_finish(s)) {
        s->unordered_rev = s->rev;
        s->is_flush_requested = true;
    }
    uploader_step(s);
}

/* Returns true if the segment would sort well before an older object of its revision, where a
 * listing could skip it (backup/repository/log_range.h). */
static bool segment_is_unordered(const struct backup_uploader *s, const struct backup_segment *name)
{
    const struct backup_base *open = &s->base.writer.name;
    int64_t limit_s = name->time_s + UPLOADER_UNORDERED_S;
    return name->from == name->to &&
           (s->point_s > limit_s || (s->base_rev == name->to && s->base_s > limit_s) ||
            (s->base.is_open && open->revision == name->to && open->time_s > limit_s));
}

/* If the segment needs an `unordered` record, stores that instead. It is then built again. */
static void segment_put(struct backup_uploader *s)
{
    struct backup_segment_writer *m = &s->segment;
    char name[BACKUP_NAME_BYTES];
    if (segment_is_unordered(s, &m->name) && s->unordered_rev != s->rev) {
        rcbuf_unref(m->object);
        m->object = rcbuf_from(SLICE_LIT(""));
        backup_unordered_name(&s->timeline, s->rev, name);
        uploader_put(s, name, m->object, on_unordered_put);
        return;
    }
    backup_segment_name(&s->timeline, &m->name, name);
    uploader_put(s, name, m->object, on_segment_put);
}

static void segment_run(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    assert_thread(THREAD_WORKER);
    s->job_err = backup_segment_write(&s->segment);
    if (s->job_err == 0) {
        s->job_err = cms_encrypt(s->options.recipients, &s->segment.object);
    }
    if (s->job_err == 0) {
        char name[BACKUP_NAME_BYTES];
        backup_segment_name(&s->timeline, &s->segment.name, name);
        s->segment_seal = (struct backup_seal){
            .timeline_id = s->timeline_id,
            .previous = s->head,
            .run_id = s->known.run_id,
            .recipients_id = cms_recipients_id(s->options.recipients),
            .raft_index = s->segment.is_partial ? s->head.raft_index : s->segment.header.index,
            .digest = s->segment.digest};
        backup_seal_attach(&s->options.repo->trust, name, &s->segment_seal, &s->segment.object);
    }
}

static void segment_done(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    struct backup_segment_writer *m = &s->segment;
    backend_view_release(m->view);
    m->view = NULL;
    s->is_busy = false;
    if (s->job_err == 0) {
        segment_put(s);
        return;
    }
    rcbuf_unref(m->object); /* set if only the encryption failed */
    m->object = NULL;
    if (s->job_err == ERR_TOO_LARGE) {
        gap_record(s);
    } else {
        uploader_read_failed(s, UPLOADER_CALL_LOG);
    }
    uploader_step(s);
}

/* The digest of a chain's first segment also covers some revisions of the base backup, so that the
 * next uploader has something to compare even if nothing is written. */
static void digest_prepare(const struct backup_uploader *s, struct backup_segment_writer *m)
{
    int64_t from = s->rev > UPLOADER_DIGEST_REVISIONS ? s->rev - UPLOADER_DIGEST_REVISIONS : 0;
    int64_t history = mvcc_history_rev(s->mvcc);
    bool is_first = s->head.name[0] == '\0';
    m->digest =
        is_first ? (struct backup_digest){.from = history > from ? history : from} : s->digest;
    m->digest_to = is_first ? m->digest.from : s->rev;
}

static void times_prepare(struct backup_uploader *s, struct backup_segment_writer *m)
{
    int64_t newest = m->newest;
    s->log_marks_ms = backup_marks_fill(&s->marks, s->marks_sent_ms, uploader_clock_offset_ms(s),
                                        &m->newest, &m->header);
    m->header.has_clock_skew = s->options.repo->clock_skew_s != 0;
    m->is_partial = m->newest < newest;
    m->now_s = m->is_partial
                   ? m->header.marks[m->header.mark_count - 1].time_s
                   : uploader_repo_time_at_s(
                         s, u64_min(s->job_start_ms, s->current_ms + UPLOADER_CURRENT_MS));
    /* A standby that has restarted without its source knows no later time than its last one. */
    m->now_s = s->is_unconfirmed && m->now_s < s->point_s ? s->point_s : m->now_s;
    /* Two segments without records would have the same name within one second. */
    if (m->newest == s->rev && m->now_s <= s->point_s &&
        m->now_s >= s->point_s - BACKUP_TIME_PRECISION_S) {
        m->now_s = s->point_s + 1;
    }
}

static uint64_t applied_index(const struct backup_uploader *s)
{
    return s->options.source.applied_index(s->options.source.arg);
}

/* Returns true once the file has all entries that were applied when the segment became due. */
static bool cut_is_ready(struct backup_uploader *s)
{
    uint64_t now = uploader_now_ms(s);
    if (s->cut_ms == 0) {
        s->cut_ms = now;
        s->cut_index = applied_index(s);
    }
    if (s->is_stopping || now - s->cut_ms >= UPLOADER_CUT_MS ||
        s->options.source.poll_committed(s->options.source.arg, s->cut_index)) {
        s->segment_due_ms = s->cut_ms;
        s->cut_ms = 0;
        return true;
    }
    uploader_schedule_tick(s);
    return false;
}

/* A segment without changes only shows that the cluster had none up to now (R3). At shutdown, one
 * is enough. */
static bool may_upload_heartbeat(const struct backup_uploader *s, const struct backend_view *view)
{
    return backend_view_index(view) >= s->cut_index &&
           uploader_now_ms(s) <= s->current_ms + UPLOADER_CURRENT_MS &&
           !(s->is_stopping && s->job_start_ms + UPLOADER_STOP_TIMEOUT_MS >= s->stop_ms);
}

/* Starts building the next segment. Returns false if there is nothing to upload. */
static bool segment_start(struct backup_uploader *s)
{
    struct backup_segment_writer *m = &s->segment;
    ensure(s->has_log && m->view == NULL);
    int64_t newest;
    struct backend_view *view = uploader_acquire_view(s, &newest);
    bool has_changes =
        newest > s->rev || (backend_view_index(view) > s->head.raft_index && !s->is_unconfirmed);
    if (mvcc_history_rev(s->mvcc) > s->rev) { /* R1: checked after the view is acquired */
        backend_view_release(view);
        gap_record(s);
        return false;
    }
    if (newest < s->rev || (!has_changes && !may_upload_heartbeat(s, view))) {
        backend_view_release(view);
        return false;
    }
    s->job_start_ms = uploader_now_ms(s);
    s->is_flush_requested = false;
    *m = (struct backup_segment_writer){.view = view, .newest = newest, .hashes = s->sent};
    m->header.index = backend_view_index(view);
    m->header.cluster_id = s->options.cluster_id;
    m->header.member_id = s->options.member_id;
    m->header.from = s->rev;
    m->header.interval_s = (s->options.interval_ms + 999) / 1000;
    times_prepare(s, m);
    digest_prepare(s, m);
    uploader_submit_job(s, segment_run, segment_done);
    return true;
}

static bool segment_is_due(const struct backup_uploader *s)
{
    if (!s->has_log) {
        return false;
    }
    uint64_t age = uploader_now_ms(s) - s->log_ms;
    /* Users and leases change without a revision. */
    bool is_idle = mvcc_rev(s->mvcc) <= s->rev && applied_index(s) <= s->head.raft_index;
    /* Other readers hold compactions too; uploading in a loop would not release those. */
    bool blocks_compaction = s->has_hold && mvcc_compact_state(s->mvcc) == MVCC_COMPACT_BLOCKED &&
                             s->rev < mvcc_compact_target(s->mvcc);
    return s->log_ms == 0 || blocks_compaction || s->is_stopping ||
           (s->is_flush_requested && age >= UPLOADER_TICK_MS) ||
           age >= s->options.interval_ms * (is_idle ? UPLOADER_IDLE_INTERVALS : 1);
}

/* ---- the state machine ---- */

static void stop_now(struct backup_uploader *s)
{
    ensure(s->is_stopping && !s->is_stopped);
    state_reset(s);
    if (s->old_copy != NULL || s->is_read_in_flight) {
        return; /* uploader_step runs again when that completes */
    }
    s->options.env->exec->ops->timer_stop(s->options.env->exec, &s->mark_timer);
    s->options.env->exec->ops->timer_stop(s->options.env->exec, &s->tick);
    s->is_stopped = true;
    s->on_stopped(s->stopped_arg);
}

/* Resets the uploader if its election term or the member's MVCC store has changed, or a restart was
 * requested. */
static void role_update(struct backup_uploader *s)
{
    const struct backup_source *source = &s->options.source;
    uint64_t term = s->is_leaving ? s->term : source->term(source->arg);
    struct mvcc_store *mvcc = source->store(source->arg);
    if (term != s->term && term != 0) {
        memset(s->failures, 0, sizeof(s->failures));
        s->base_retry_ms = 0;
        s->failed_piece = 0;
        s->elected_ms = uploader_now_ms(s);
    }
    bool restarts = s->must_restart || (s->wants_restart && !s->base.is_open && !s->is_leaving);
    if (term != s->term || mvcc != s->mvcc || restarts) {
        state_reset(s);
        s->failing_ms = term != s->term ? 0 : s->failing_ms;
        s->retry_ms = term != s->term ? 0 : s->retry_ms;
        s->backoff_ms = term != s->term ? 0 : s->backoff_ms;
        s->term = term;
        s->mvcc = mvcc;
        s->state = term == 0 ? UPLOADER_IDLE : UPLOADER_LIST_TIMELINES;
        s->point_ms = uploader_now_ms(s);
    }
    if (s->state == UPLOADER_IDLE && s->known.ids[0] == 0 && uploader_now_ms(s) >= s->passive_ms) {
        s->state = UPLOADER_LIST_TIMELINES;
    }
}

/* Starts the next job or request of a base backup, if there is one. */
static void base_work_step(struct backup_uploader *s)
{
    if (s->is_stopping) {
        return;
    }
    if (s->abandoned.piece > 0) {
        uploader_delete_abandoned(s);
    } else if (s->base.is_open || uploader_base_is_due(s)) {
        uploader_base_step(s);
    }
}

static void active_step(struct backup_uploader *s)
{
    if (s->wants_hold) {
        s->wants_hold = false;
        hold_move(s);
    }
    bool is_base_first = uploader_now_ms(s) < s->base_priority_ms || /* R6 */
                         (s->abandoned.piece > 0 && s->is_full);     /* R4 */
    if (is_base_first) {
        base_work_step(s);
    }
    if (s->is_busy || (segment_is_due(s) && cut_is_ready(s) && segment_start(s))) {
        return;
    }
    if (!is_base_first) {
        base_work_step(s);
    }
}

static void assert_invariants(const struct backup_uploader *s)
{
    bool is_writing = s->state == UPLOADER_WRITE_ORIGIN || s->state == UPLOADER_CONFIRM_ORIGIN ||
                      s->state == UPLOADER_ACTIVE;
    ensure(!is_writing || s->term != 0);
    ensure(s->state == UPLOADER_ACTIVE || (!s->has_hold && !s->base.is_open && !s->has_log));
    ensure(!s->has_base || s->has_log);
    ensure(!s->base.is_open || s->abandoned.piece == 0); /* R4 */
    ensure(!s->is_stopping || s->is_leaving);
}

void uploader_step(struct backup_uploader *s)
{
    assert_thread(THREAD_MAIN);
    if (s->is_busy || s->is_stopped) {
        return;
    }
    assert_invariants(s);
    role_update(s);
    if (s->known.is_dirty && (!s->is_stopping || s->known.needs_distrust)) {
        uploader_known_save(s);
    } else if (s->state != UPLOADER_IDLE && uploader_now_ms(s) >= s->retry_ms) {
        if (s->state == UPLOADER_ACTIVE) {
            active_step(s);
        } else if (!s->is_stopping && s->term != 0 && !s->has_read_clock) {
            uploader_clock_read(s);
        } else if (!s->is_stopping) {
            uploader_search_run(s);
        }
    }
    if (s->is_stopping && !s->is_busy) {
        stop_now(s);
    }
}

/* A hanging network file system must not delay shutdown, and its response must not arrive
 * afterward. */
static void calls_cancel(struct backup_uploader *s)
{
    if (s->is_busy && !s->is_in_job) {
        objstore_cancel(s->options.repo->store, &s->call);
        uploader_search_reset(s);
        s->is_busy = false;
        s->retry_ms = UINT64_MAX;
    }
}

static uint64_t tick_delay(const struct backup_uploader *s)
{
    uint64_t now = uploader_now_ms(s);
    bool awaits_commit = s->cut_ms != 0 && now - s->cut_ms < UPLOADER_CUT_MS;
    uint64_t next = now + (awaits_commit ? UPLOADER_CUT_POLL_MS : UPLOADER_TICK_MS);
    uint64_t segment_due_ms =
        s->state == UPLOADER_ACTIVE && s->has_log ? s->log_ms + s->options.interval_ms : next;
    uint64_t piece_due_ms = s->base.is_open ? s->base.next_ms : next;
    next = segment_due_ms > now && segment_due_ms < next ? segment_due_ms : next;
    next = piece_due_ms > now && piece_due_ms < next ? piece_due_ms : next;
    return next - now;
}

void uploader_schedule_tick(struct backup_uploader *s)
{
    s->options.env->exec->ops->timer_start(s->options.env->exec, &s->tick, tick_delay(s));
}

static void on_tick(struct env_timer *t)
{
    struct backup_uploader *s = container_of(t, struct backup_uploader, tick);
    ensure(!s->is_stopped);
    uint64_t now = uploader_now_ms(s);
    /* The time for which the whole process was paused does not make a request overdue. */
    s->call_end_ms = now - s->tick_ms > UPLOADER_STALL_MS ? now : s->call_end_ms;
    s->tick_ms = now;
    if (s->has_hold && now - s->hold_ms > UPLOADER_HOLD_MS) {
        uploader_release_hold(s);
    }
    if (s->is_stopping && now >= s->stop_ms) {
        calls_cancel(s);
    }
    uploader_step(s);
    if (!s->is_stopped) {
        uploader_schedule_tick(s);
    }
}

/* ---- lifecycle ---- */

struct backup_uploader *backup_uploader_create(const struct backup_uploader_options *o)
{
    struct backup_uploader *s = mem_zalloc(sizeof(*s));
    s->options = *o;
    s->tick.fire = on_tick;
    s->mark_timer.fire = uploader_on_mark_timer;
    s->copy_path = env_path_join(o->snap_dir, UPLOADER_COPY_NAME);
    uploader_known_load(s);
    return s;
}

void backup_uploader_start(struct backup_uploader *s)
{
    ensure(!s->tick.is_active && !s->is_stopping);
    s->options.env->exec->ops->timer_start(s->options.env->exec, &s->tick, UPLOADER_TICK_MS);
    s->passive_ms = uploader_now_ms(s) + UPLOADER_PASSIVE_MS;
    s->read_done_ms = uploader_now_ms(s);
    uploader_marks_schedule(s);
}

void backup_uploader_prepare_stop(struct backup_uploader *s)
{
    s->is_leaving = true;
}

void backup_uploader_stop(struct backup_uploader *s, void (*on_stopped)(void *arg), void *arg)
{
    ensure(!s->is_stopping);
    s->on_stopped = on_stopped;
    s->stopped_arg = arg;
    s->is_leaving = true;
    s->is_stopping = true;
    s->stop_ms = uploader_now_ms(s) + UPLOADER_STOP_TIMEOUT_MS;
    s->options.env->exec->ops->timer_start(s->options.env->exec, &s->tick, 0);
}

void backup_uploader_destroy(struct backup_uploader *s)
{
    if (s == NULL) {
        return;
    }
    ensure(!s->is_busy && !s->has_hold && !s->base.is_open && s->old_copy == NULL);
    ensure(!s->tick.is_active && !s->mark_timer.is_active && !s->is_read_in_flight);
    objstore_call_deinit(&s->call);
    uploader_search_reset(s);
    backup_marks_deinit(&s->marks);
    buf_deinit(&s->known.fingerprints);
    mem_free(s->copy_path);
    mem_free(s);
}

/* An active uploader makes a request at least every third interval, unless its disk hangs. */
static uint64_t failing_for_ms(const struct backup_uploader *s)
{
    uint64_t now = uploader_now_ms(s);
    uint64_t due_ms =
        s->call_end_ms + UPLOADER_IDLE_INTERVALS * s->options.interval_ms + UPLOADER_STALL_MS;
    bool is_overdue =
        s->state == UPLOADER_ACTIVE && (!s->is_busy || s->is_in_job) && s->tick_ms > due_ms;
    if (s->failing_ms != 0) {
        return now - s->failing_ms;
    }
    return is_overdue ? now - due_ms : 0;
}

void backup_uploader_stats(const struct backup_uploader *s, struct backup_uploader_stats *out)
{
    *out = s->stats;
    out->is_uploading = s->state != UPLOADER_IDLE && s->term != 0;
    out->timeline_note =
        uploader_now_ms(s) - s->timeline_note_ms < UPLOADER_NOTE_MS ? s->timeline_note : "";
    out->lacks_parent_writes = s->lacks_parent_writes;
    out->now_s = uploader_repo_time_s(s);
    out->has_vanished = s->vanished_id != 0;
    out->needs_distrust = s->known.needs_distrust;
    out->lacks_key = s->lacks_key;
    out->known_id = s->known.ids[0];
    out->run_id = s->known.run_id;
    out->known_revision = s->known.revision;
    out->timeline = s->timeline.number;
    out->has_point = uploader_has_point(s);
    out->revision = s->rev;
    out->failing_ms = failing_for_ms(s);
    out->is_current = uploader_is_current(s);
    /* no segment has been uploaded yet */
    out->point_s = s->point_s > 0 ? s->point_s : s->base_s;
    out->base_s = s->base_s;
    out->log_error = s->failures[UPLOADER_CALL_LOG].why;
    out->log_error =
        out->log_error[0] != '\0' ? out->log_error : s->failures[UPLOADER_CALL_OTHER].why;
    out->base_error = s->failures[UPLOADER_CALL_BASE].why;
    out->uploading_ms = out->is_uploading ? uploader_now_ms(s) - s->elected_ms : 0;
    out->lag_ms = out->is_uploading ? uploader_now_ms(s) - s->point_ms : 0;
    if (s->base.is_open && !s->has_base) {
        out->pieces_total = s->base.writer.name.piece_count;
        out->pieces = s->base.writer.name.piece - (s->base.piece != NULL ? 1 : 0);
    }
}
