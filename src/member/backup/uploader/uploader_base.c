/* SPDX-License-Identifier: Apache-2.0
 *
 * Uploads a base backup piece by piece, interleaved with the segments of the change log.
 *
 * A routine base backup is throttled to a fifth of a core. The first one, and one after a gap, uses
 * half a core, because nothing new can be restored until it completes. None pauses while the file
 * grows by more than an eighth of what it has read.
 *
 * Invariant I1: pages that the view holds make the database file grow. The base backup is therefore
 * abandoned if it has held the view for UPLOADER_BASE_TIMEOUT_MS and the file has grown, or if
 * uploads have failed for UPLOADER_HOLD_MS. After a timeout, the next one copies the database to a
 * file first and has no time limit.
 *
 * Further invariants: one base backup is open at a time, and none while the pieces of an abandoned
 * one remain to be deleted. A piece is built only after the previous one is stored.
 */
#include "backup/uploader/internal.h"
#include "base/backoff.h"
#include "base/err.h"
#include "base/log.h"
#include "base/thread_role.h"

static struct bolt_corruption corruption_stats(const struct backup_uploader *s)
{
    return s->options.source.corruption(s->options.source.arg);
}

/* Returns true if corruption was found after the last base backup began and has been repaired
 * since. That base backup may contain it. */
static bool base_may_be_corrupt(const struct backup_uploader *s)
{
    const struct bolt_corruption d = corruption_stats(s);
    return d.detected > s->base_corruption_count && d.missing == 0 && d.repairable == 0;
}

static bool base_is_in_future(const struct backup_uploader *s)
{
    return s->base_s > uploader_repo_time_s(s) + BACKUP_CLOCK_TOLERANCE_S;
}

/* Restores find a time by the base backups, so a clock that went backward needs a new one too. */
static bool base_is_outdated(const struct backup_uploader *s)
{
    int64_t max_age_s =
        s->options.base_max_age_s != 0 ? s->options.base_max_age_s : UPLOADER_BASE_AGE_S;
    return uploader_repo_time_s(s) - s->base_s >= max_age_s ||
           (base_is_in_future(s) && uploader_now_ms(s) >= s->next_clock_base_ms);
}

bool uploader_base_is_due(const struct backup_uploader *s)
{
    uint64_t bytes = (uint64_t)s->base_bytes > UPLOADER_LOG_BYTES ? (uint64_t)s->base_bytes
                                                                  : (uint64_t)UPLOADER_LOG_BYTES;
    bool is_wanted = !s->has_log || !s->has_base || base_may_be_corrupt(s) ||
                     s->log_segments >= UPLOADER_LOG_OBJECTS || s->log_bytes >= bytes ||
                     base_is_outdated(s);
    /* Without its source, a standby takes one only if nothing else can restore its data (R3). */
    bool is_last_resort =
        !s->has_base &&
        uploader_now_ms(s) > u64_max(s->current_ms, s->elected_ms) + UPLOADER_UNCONFIRMED_MS;
    return is_wanted && uploader_now_ms(s) >= s->next_base_ms && s->read_done > 0 &&
           uploader_is_current(s) && (!s->is_unconfirmed || is_last_resort);
}

/* ---- the temporary copy ---- */

/* Deleting gigabytes is slow, so it has its own job. Only the next copy and shutdown wait for
 * it. */
static void cleanup_run(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, cleanup_job);
    assert_thread(THREAD_WORKER);
    (void)s->options.env->disk->ops->unlink(s->options.env->disk, s->copy_path);
    s->old_copy->ops->close(s->old_copy);
}

static void cleanup_done(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, cleanup_job);
    s->old_copy = NULL;
    uploader_step(s);
}

static void copy_drop(struct backup_uploader *s)
{
    struct env_exec *exec = s->options.env->exec;
    if (s->base.writer.copy != NULL) {
        ensure(s->old_copy == NULL);
        s->old_copy = s->base.writer.copy;
        s->base.writer.copy = NULL;
        s->cleanup_job = (struct env_job){.run = cleanup_run, .done = cleanup_done};
        exec->ops->submit(exec, ENV_THREAD_WORKER, &s->cleanup_job);
    }
}

static void copy_run(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    assert_thread(THREAD_WORKER);
    s->job_err = backup_base_writer_copy(&s->base.writer, s->options.env->disk, s->copy_path);
}

static void copy_done(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    struct uploader_base *i = &s->base;
    ensure(i->is_open && i->is_copying);
    s->is_busy = false;
    i->is_copying = s->job_err == 0;
    if (s->job_err == ERR_END) {
        backend_view_release(i->view);
        i->view = NULL;
    } else if (s->job_err != 0) {
        log_warn("cannot create a temporary copy of the database for the base backup; uploading "
                 "from the live file, which may grow until the upload ends",
                 LOG_STR("path", s->copy_path), LOG_ERR(s->job_err));
        s->must_copy = false;
        copy_drop(s);
    }
    uploader_step(s);
}

/* ---- lifecycle ---- */

void uploader_base_release(struct backup_uploader *s)
{
    struct uploader_base *i = &s->base;
    ensure(!s->is_in_job); /* a job may be reading the view */
    if (i->is_open) {
        copy_drop(s);
        backup_base_writer_end(&i->writer);
        if (i->view != NULL) {
            backend_view_release(i->view);
        }
        rcbuf_unref(i->piece);
        i->view = NULL;
        i->piece = NULL;
        i->is_open = false;
    }
}

static void base_start(struct backup_uploader *s)
{
    struct uploader_base *i = &s->base;
    ensure(!i->is_open && s->abandoned.piece == 0 && !s->is_stopping);
    struct backup_base_writer *m = &i->writer;
    uint64_t random;
    int64_t rev;
    s->options.env->rand->ops->fill(s->options.env->rand, &random, sizeof(random));
    *i = (struct uploader_base){.is_open = true,
                                .start_ms = uploader_now_ms(s),
                                .corruption_count = corruption_stats(s).detected};
    i->progress_log_ms = i->start_ms;
    s->vote = UPLOADER_VOTE_DUE;
    i->view = uploader_acquire_view(s, &rev);
    m->header = (struct backup_header){.cluster_id = s->options.cluster_id,
                                       .member_id = s->options.member_id,
                                       .from = rev,
                                       .to = rev};
    /* The time is rounded up, because a restore to it must contain no later write. */
    m->name = (struct backup_base){
        .revision = rev, .time_s = uploader_repo_time_s(s) + 1, .random = (uint32_t)random};
    m->piece_bytes = s->options.piece_bytes;
    int err = backup_base_writer_begin(m, i->view);
    if (err != 0) {
        uploader_failure_set(s, UPLOADER_CALL_BASE, "the database is too large for a base backup");
        uploader_base_release(s);
        s->retry_ms = i->start_ms + UPLOADER_BASE_TIMEOUT_MS;
        return;
    }
    bool is_large = s->options.copy_above_bytes != 0 && m->file_bytes > s->options.copy_above_bytes;
    i->is_copying = s->must_copy || is_large;
    if (!s->has_log) { /* the change log restarts at this base backup */
        s->has_log = true;
        s->rev = rev;
        s->gapless_from = rev;
        s->log_ms = 0; /* due at once: a takeover needs a head to compare with */
        s->wants_hold = true;
        s->head = (struct backup_link){0};
        s->marks_sent_ms = i->start_ms;
        s->sent = (struct backup_state_hashes){0};
    }
    /* The base backup may have a lease that comes and goes between two segments. */
    s->sent.leases = 0;
    i->seal = (struct backup_seal){.timeline_id = s->timeline_id,
                                   .previous = s->head,
                                   .recipients_id = cms_recipients_id(s->options.recipients),
                                   .raft_index = m->header.index};
}

void uploader_prune(struct backup_uploader *s, int64_t now_s)
{
    if (s->options.prune != NULL && !s->is_stopping) { /* pruning has already stopped */
        s->options.prune(s->options.arg, s->timeline_id, now_s);
    }
}

static void base_complete(struct backup_uploader *s)
{
    const struct uploader_base *i = &s->base;
    ensure(i->is_open && i->piece == NULL && i->writer.name.piece == i->writer.name.piece_count);
    if (i->writer.name.time_s < s->base_s) {
        s->next_clock_base_ms = uploader_now_ms(s) + UPLOADER_CLOCK_BASE_MS;
    }
    s->base_s = i->writer.name.time_s;
    s->base_rev = i->writer.name.revision;
    s->base_corruption_count = i->corruption_count;
    s->base_bytes = i->bytes;
    s->stats.bases++;
    s->base_backoff_ms = 0;
    s->log_bytes = 0;
    s->log_segments = 0;
    if (!s->has_base && s->has_log && i->writer.name.revision >= s->gapless_from) {
        s->has_base = true;
    }
    log_info("base backup completed", LOG_I64("revision", i->writer.name.revision),
             LOG_U64("compressed-bytes", i->bytes), LOG_U64("parts", i->writer.name.piece_count),
             LOG_NS("took", (uploader_now_ms(s) - i->start_ms) * 1000000));
    uploader_base_release(s);
    uploader_prune(s, uploader_repo_time_s(s));
}

/* Schedules the uploaded pieces for deletion. Retention would delete them only after a day. */
static void base_abandon(struct backup_uploader *s)
{
    ensure(s->base.is_open && s->abandoned.piece == 0);
    s->abandoned = s->base.writer.name;
    uploader_base_release(s);
}

static void base_time_out(struct backup_uploader *s)
{
    const struct uploader_base *i = &s->base;
    log_warn("base backup canceled because it blocked the reuse of database pages for too long; a "
             "new one will start",
             LOG_STR("repository", s->options.repo->store->url),
             LOG_U64("part", i->writer.name.piece),
             LOG_U64("total-parts", i->writer.name.piece_count));
    base_abandon(s);
}

void uploader_on_no_space(struct backup_uploader *s)
{
    const struct uploader_base *i = &s->base;
    s->is_full = true;
    s->base_backoff_ms = s->base_backoff_ms == 0 ? UPLOADER_NO_SPACE_MS : 2 * s->base_backoff_ms;
    s->base_backoff_ms = s->base_backoff_ms > UPLOADER_NO_SPACE_MAX_MS ? UPLOADER_NO_SPACE_MAX_MS
                                                                       : s->base_backoff_ms;
    s->next_base_ms = uploader_now_ms(s) + s->base_backoff_ms;
    if (i->is_open) {
        log_warn("base backup canceled because the repository is full; change log upload "
                 "continues. Free space in the repository, or shorten --backup-retention",
                 LOG_STR("repository", s->options.repo->store->url),
                 LOG_U64("part", i->writer.name.piece),
                 LOG_U64("total-parts", i->writer.name.piece_count));
        base_abandon(s);
    }
    uploader_prune(s, uploader_repo_time_s(s));
}

static void on_abandoned_deleted(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    ensure(s->abandoned.piece > 0);
    if (c->err == ERR_ACCESS) { /* append-only repository: skip the remaining pieces */
        c->err = 0;
        s->abandoned.piece = 1;
    }
    if (uploader_call_finish(s)) {
        s->abandoned.piece--;
    }
    uploader_step(s);
}

void uploader_delete_abandoned(struct backup_uploader *s)
{
    ensure(s->state == UPLOADER_ACTIVE && !s->base.is_open);
    char name[BACKUP_NAME_BYTES];
    backup_base_name(&s->timeline, &s->abandoned, name);
    uploader_call_prepare(s, on_abandoned_deleted, 0);
    objstore_remove(s->options.repo->store, name, &s->call);
}

/* Successful segment uploads reset the shared backoff, so pieces have their own. They wait as long
 * as they have been failing. */
static void piece_record(struct backup_uploader *s, bool is_stored)
{
    const struct backup_base *name = &s->base.writer.name;
    const struct uploader_failure *f = &s->failures[UPLOADER_CALL_BASE];
    if (!is_stored) {
        uint64_t ms = f->why[0] == '\0' ? 0 : uploader_now_ms(s) - f->since_ms;
        s->base_retry_ms =
            uploader_now_ms(s) + (ms < UPLOADER_RETRY_MAX_MS ? ms : UPLOADER_RETRY_MAX_MS);
        s->failed_piece = name->piece > s->failed_piece ? name->piece : s->failed_piece;
    } else if (name->piece >= s->failed_piece || name->piece == name->piece_count) {
        s->failed_piece = 0;
        uploader_failure_clear(s, UPLOADER_CALL_BASE);
    }
}

static void on_piece_put(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    struct uploader_base *i = &s->base;
    ensure(i->is_open && i->piece != NULL);
    uint64_t now = uploader_now_ms(s);
    c->err = c->err == ERR_EXISTS ? 0 : c->err; /* an earlier attempt succeeded */
    piece_record(s, c->err == 0);
    if (uploader_call_finish(s)) {
        s->stats.bytes += i->piece->len;
        s->stats.objects++;
        i->bytes += (int64_t)i->piece->len;
        rcbuf_unref(i->piece);
        i->piece = NULL;
        if (i->writer.name.piece == i->writer.name.piece_count) {
            base_complete(s);
        }
    } else if (i->view != NULL && now - s->failing_ms >= UPLOADER_HOLD_MS) {
        base_time_out(s);
    }
    uploader_step(s);
}

static void piece_put(struct backup_uploader *s)
{
    char name[BACKUP_NAME_BYTES];
    backup_base_name(&s->timeline, &s->base.writer.name, name);
    uploader_put(s, name, s->base.piece, on_piece_put);
    s->call_kind = UPLOADER_CALL_BASE;
}

static void piece_run(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    assert_thread(THREAD_WORKER);
    ensure(s->base.is_open && !s->base.is_copying && s->base.piece == NULL);
    s->job_err = backup_base_writer_next(&s->base.writer, &s->base.piece);
    if (s->job_err == 0) {
        s->job_err = cms_encrypt(s->options.recipients, &s->base.piece);
    }
    if (s->job_err == 0) {
        struct backup_seal *seal = &s->base.seal;
        char name[BACKUP_NAME_BYTES];
        backup_base_name(&s->timeline, &s->base.writer.name, name);
        backup_seal_attach(&s->options.repo->trust, name, seal, &s->base.piece);
        memcpy(seal->previous.name, name, sizeof(name));
        seal->previous.hash = seal->hash;
        seal->bytes_before += s->base.piece->len;
    }
}

/* Logs progress only while there is no recovery point, when an operator may be waiting. */
static void progress_log(struct backup_uploader *s, uint64_t now)
{
    struct uploader_base *i = &s->base;
    if (!s->has_base && now - i->progress_log_ms >= UPLOADER_PROGRESS_MS) {
        i->progress_log_ms = now;
        log_info("uploading base backup; the current state cannot be restored until it completes",
                 LOG_U64("part", i->writer.name.piece),
                 LOG_U64("total-parts", i->writer.name.piece_count));
    }
}

/* Returns the bytes by which the file has grown while the base backup holds its view. */
static uint64_t growth_bytes(const struct backup_uploader *s)
{
    int64_t rev;
    if (s->base.view == NULL) {
        return 0;
    }
    struct backend_view *newest = uploader_acquire_view(s, &rev);
    uint64_t bytes = bolt_tx_size_bytes(backend_view_tx(newest));
    backend_view_release(newest);
    return bytes > s->base.writer.file_bytes ? bytes - s->base.writer.file_bytes : 0;
}

static uint64_t pause_factor(const struct backup_uploader *s)
{
    uint64_t read_bytes = (uint64_t)s->base.writer.name.piece * s->base.writer.piece_bytes;
    if (growth_bytes(s) > read_bytes / UPLOADER_BASE_GROWTH_DIVISOR) {
        return 0;
    }
    return s->has_base ? UPLOADER_PAUSE_FACTOR : UPLOADER_URGENT_PAUSE_FACTOR;
}

static void piece_done(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    uint64_t now = uploader_now_ms(s);
    uint64_t elapsed_ms = now - s->job_start_ms;
    uint64_t work_ms = elapsed_ms < UPLOADER_PIECE_MS ? elapsed_ms : UPLOADER_PIECE_MS;
    s->is_busy = false;
    s->base.next_ms = now + pause_factor(s) * work_ms;
    if (s->job_err != 0) {
        uploader_read_failed(s, UPLOADER_CALL_BASE);
        s->failed_piece = UINT32_MAX;
        uploader_base_release(s);
    }
    progress_log(s, now);
    uploader_step(s);
}

/* ---- the vote on the hash (R7) ---- */

void backup_uploader_hash_done(struct backup_uploader *s, const struct backup_quorum_hash *hash)
{
    if (s->vote == UPLOADER_VOTE_RUNNING) {
        s->vote = hash != NULL ? UPLOADER_VOTE_WON : UPLOADER_VOTE_LOST;
        s->base.writer.header.quorum_hash = hash != NULL ? *hash : (struct backup_quorum_hash){0};
        s->lost_votes = hash != NULL ? 0 : s->lost_votes + 1;
        s->options.env->exec->ops->timer_start(s->options.env->exec, &s->tick, 0);
    }
}

/* A vote is repeated once at the same revision, for voters that lagged. After that the revision may
 * be compacted. Each vote reads the whole database on all voters, so there is a backoff. */
bool uploader_vote_step(struct backup_uploader *s, int64_t revision)
{
    const struct backup_source *source = &s->options.source;
    uint64_t now = uploader_now_ms(s);
    bool is_repeated = s->lost_votes % 2 == 1;
    if (s->vote == UPLOADER_VOTE_DUE && now >= s->vote_ms) {
        s->vote = UPLOADER_VOTE_RUNNING;
        s->vote_ms = now;
        s->vote_rev = is_repeated && !s->base.is_open ? s->vote_rev : revision;
        if (!source->compare_hash(source->arg, s->vote_rev)) {
            s->vote = UPLOADER_VOTE_DUE;
        }
    } else if (s->vote == UPLOADER_VOTE_LOST) {
        s->vote = UPLOADER_VOTE_DUE;
        s->vote_ms = now +
                     backoff_ms(s->lost_votes, UPLOADER_VOTE_RETRY_MS, UPLOADER_RETRY_MAX_MS) +
                     (is_repeated ? 0 : UPLOADER_PAUSE_FACTOR * (now - s->vote_ms));
        if (s->lost_votes > 2) {
            uploader_failure_set(s, UPLOADER_CALL_BASE,
                                 "no majority of the voters confirms this member's hash; start all "
                                 "members and run `cairnctl doctor`");
        }
        return is_repeated;
    }
    return true;
}

/* A large database takes longer than the timeout on any machine. That is harmless while the file
 * grows much less than a copy would take, and has room to grow. */
static bool is_view_too_costly(const struct backup_uploader *s, uint64_t now)
{
    const struct uploader_base *i = &s->base;
    if (i->view == NULL || now - i->start_ms <= UPLOADER_BASE_TIMEOUT_MS) {
        return false;
    }
    bool is_short = s->options.source.is_short_of_space(s->options.source.arg);
    return growth_bytes(s) > (is_short ? 0 : i->writer.file_bytes / UPLOADER_BASE_GROWTH_DIVISOR);
}

void uploader_base_step(struct backup_uploader *s)
{
    struct uploader_base *i = &s->base;
    uint64_t now = uploader_now_ms(s);
    if (!i->is_open) {
        base_start(s);
    } else if (is_view_too_costly(s, now)) {
        s->must_copy = true;
        base_time_out(s);
    }
    if (!i->is_open) {
        return;
    }
    if (s->vote != UPLOADER_VOTE_WON) {
        if (!uploader_vote_step(s, i->writer.name.revision)) {
            s->next_base_ms = s->vote_ms;
            uploader_base_release(s);
        }
    } else if (i->piece != NULL) {
        if (now >= s->base_retry_ms) {
            piece_put(s);
        }
    } else if (i->is_copying) {
        if (s->old_copy == NULL) {
            uploader_submit_job(s, copy_run, copy_done);
        }
    } else if (now >= i->next_ms) {
        s->job_start_ms = now;
        uploader_submit_job(s, piece_run, piece_done);
    } else {
        uploader_schedule_tick(s); /* resume when the pause ends, not at the next tick */
    }
}
