/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the source's watch, and proposes each revision as one entry.
 *
 * Every attempt starts from the store's revision R, so there is no position to keep in step (S1).
 * Before it accepts R + 1, it proves that the source still has the same history (S3):
 *
 *     WAITING -> DIGEST              hashes the local records of R
 *             -> CHECKING, PROBING   reads the source's cluster ID and revision, then reads at R - 1
 *             -> WATCHING            from R; the source's events for R must have the same hash
 *
 * A compaction at R may remove some records of R. If the read at R - 1 fails, only the last record is
 * compared, and only if R has no delete: what survives of a deleted key depends on etcd's release.
 * Such a compaction can also come after the read, so a mismatch of all records is final only when
 * the next attempt can still read at R - 1.
 *
 * etcd needs quadratic time to split a response: minutes of CPU for a delete of 200,000 keys. The
 * watch therefore asks for fragments only after a response was too large, until it has caught up.
 */
#include <inttypes.h>

#include "base/backoff.h"
#include "base/log.h"
#include "standby/internal.h"

enum {
    RETRY_MS = 500,
    RETRY_MAX_MS = 64000,
    OUTAGE_MS = 2000,
    REPLAY_BYTES = 128 << 10, /* per step */
    ENTRIES_MAX = 4096,       /* in flight; the watch then pauses */
    STALL_MS = 10000, /* doubles with each stall, because etcd is silent while it reads history */
    STALL_MAX_MS = 640000,
};

struct entry {
    struct core_proposal proposal;
    struct buf body;
};

/* ---- ending an attempt ---- */

/* The call's on_done sees another stage and does nothing. */
static void attempt_end(struct standby *s, enum follow_stage next)
{
    struct follow *f = &s->follow;
    f->stage = next;
    f->is_verified = f->is_paused = false;
    if (f->call != NULL) {
        client_call_cancel(f->call);
    }
    standby_source_request_end(&f->check);
    standby_assembler_deinit(&f->assembler);
    standby_history_reset(s, s->history.matched_rev);
}

void standby_follow_retry(struct standby *s, const char *format, ...)
{
    struct follow *f = &s->follow;
    va_list args;
    if (f->stage == FOLLOW_WAITING || f->stage == FOLLOW_ENDED) {
        return; /* later failures are consequences of the first */
    }
    va_start(args, format);
    standby_vreason(f->failure, format, args);
    va_end(args);
    /* Every watch makes the source read and send its backlog. */
    unsigned failures = f->stage == FOLLOW_WATCHING ? ++f->failures : 1;
    f->retry_ms = env_mono_ms(s->env) + backoff_ms(failures, RETRY_MS, RETRY_MAX_MS);
    attempt_end(s, FOLLOW_WAITING);
}

void standby_follow_suspend(struct standby *s)
{
    if (s->follow.stage != FOLLOW_ENDED) {
        s->follow.retry_ms = UINT64_MAX;
        attempt_end(s, FOLLOW_WAITING);
    }
}

void standby_follow_resume(struct standby *s)
{
    s->follow.retry_ms = 0;
}

bool standby_follow_is_off(const struct standby *s)
{
    return s->follow.stage == FOLLOW_ENDED || s->follow.retry_ms == UINT64_MAX;
}

void standby_follow_end(struct standby *s)
{
    attempt_end(s, FOLLOW_ENDED);
}

/* ---- proposals ---- */

static void backpressure_update(struct standby *s)
{
    struct follow *f = &s->follow;
    bool is_full = f->entry_count >= ENTRIES_MAX || f->entry_bytes >= s->response_bytes_max / 2;
    if (f->stage == FOLLOW_WATCHING && is_full != f->is_paused) {
        f->is_paused = is_full;
        (is_full ? client_call_pause : client_call_resume)(f->call);
    }
}

static void on_applied(struct core_request *r)
{
    struct entry *e = container_of(core_proposal_of(r), struct entry, proposal);
    struct standby *s = r->user;
    int err = r->err;
    s->follow.entry_count--;
    s->follow.entry_bytes -= e->body.len;
    buf_deinit(&e->body);
    mem_free(e);
    if (err == ERR_RPC_HISTORY_DIFFERS) {
        standby_history_broken(s, standby_rev(s) + 1, standby_rev(s) > s->history.matched_rev);
    } else if (err != 0 && err != ERR_RPC_COMPACTED) {
        standby_follow_retry(s, "cannot store revision %" PRId64 ": %s", standby_rev(s) + 1,
                             err_text(err));
    }
    s->follow.failures = err == 0 ? 0 : s->follow.failures;
    if (s->follow.stage == FOLLOW_REPLAYING && s->follow.entry_count == 0) {
        standby_wake(s);
    }
    standby_poll_applied(s);
    backpressure_update(s);
}

/* Takes over the memory of `body`. */
static void propose(struct standby *s, struct buf *body, uint64_t quota_cost)
{
    struct entry *e = mem_alloc(sizeof(*e));
    core_request_init(&e->proposal.req, CORE_PROPOSE);
    e->body = *body;
    buf_init(body);
    e->proposal.req.on_reply = on_applied;
    e->proposal.req.user = s;
    e->proposal.which = WIRE_INTERNAL_STANDBY;
    e->proposal.body = buf_slice(&e->body);
    e->proposal.quota_cost = quota_cost;
    s->follow.entry_count++;
    s->follow.entry_bytes += e->body.len;
    driver_submit(s->driver, &e->proposal.req);
}

/* The newest revision stays uncompacted, so that the next attempt can compare it. */
static void compaction_copy(struct standby *s)
{
    int64_t revision = s->poll.compact_rev;
    /* The source's member that a verification asks may not have compacted yet. */
    if (s->verify.stage < VERIFY_SOURCE && revision > 0 && revision < standby_rev(s)) {
        struct buf body = BUF_INIT;
        wire_standby_encode(&body, &(struct wire_standby){.compact_revision = revision});
        propose(s, &body, 0);
        s->poll.compact_rev = 0;
    }
}

/* ---- the watch ---- */

PRINTF_LIKE(2, 3) static void reseed_require(struct standby *s, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    standby_vreason(s->replace.cause, format, args);
    va_end(args);
    standby_follow_suspend(s);
    standby_save(s); /* a forced promotion needs the source's highest revision */
    s->log_ms = 0;
}

static int on_overlap(void *arg, uint64_t digest)
{
    struct standby *s = arg;
    struct follow *f = &s->follow;
    if (!f->is_verified && digest != (f->assembler.is_last_only ? f->last_digest : f->digest)) {
        f->mismatch_rev = f->start_rev;
        if (f->assembler.is_last_only) {
            standby_history_broken(s, f->start_rev, false);
        }
        return ERR_RPC_HISTORY_DIFFERS;
    }
    f->is_verified = true;
    standby_wake(s);
    return 0;
}

static int on_revision(void *arg, int64_t revision, struct buf *body)
{
    struct standby *s = arg;
    const struct follow *f = &s->follow;
    if (f->stage == FOLLOW_WATCHING) {
        ensure(revision == f->assembler.complete_rev && !f->assembler.is_open); /* S2 */
        ensure(f->is_verified && revision > f->start_rev);                      /* S3 */
    }
    s->follow.stall_ms = STALL_MS;
    propose(s, body, body->len);
    return 0;
}

static void watch_canceled(struct standby *s, const struct wire_watch_resp *r)
{
    const struct follow *f = &s->follow;
    int64_t newest = f->assembler.complete_rev != 0 ? f->assembler.complete_rev : f->start_rev;
    if (r->compact_revision > newest) {
        reseed_require(s,
                       "the source has compacted to revision %" PRId64
                       ", past the standby's %" PRId64 ", or was restored with a revision bump",
                       r->compact_revision, newest);
    } else {
        (void)client_token_renew(s->client); /* a rejected token shows only in this text */
        standby_follow_retry(s, "the source canceled the watch: %.*s", (int)r->cancel_reason.len,
                             r->cancel_reason.len > 0 ? (const char *)r->cancel_reason.data : "");
    }
}

static void on_watch_progress(void *arg, size_t message_bytes)
{
    struct standby *s = arg;
    (void)message_bytes;
    s->follow.progress_ms = s->follow.received_ms = env_mono_ms(s->env);
}

static void on_watch_response(void *arg, struct slice response)
{
    struct standby *s = arg;
    struct follow *f = &s->follow;
    struct wire_watch_resp r;
    const struct wire_header header = standby_source_header(response);
    on_watch_progress(s, 0);
    standby_history_on_response(s);
    int err = standby_is_running(s) ? wire_watch_resp_decode(response, NULL, &r) : ERR_CLOSED;
    /* etcd's grpc-proxy omits the cluster ID in the responses that it makes itself. */
    if (err == 0 && header.cluster_id == 0 && r.created && !r.canceled) {
        return;
    }
    if (err == 0 && !standby_source_check(s, &header, INT64_MIN)) {
        return;
    }
    if (err == 0 && r.canceled) {
        watch_canceled(s, &r);
        return;
    }
    if (err == 0) {
        err = standby_assembler_add(&f->assembler, response, r.fragment);
    }
    if (err == ERR_TOO_LARGE) {
        reseed_require(s, "the source's revision %" PRId64 " is larger than %d MiB",
                       f->assembler.complete_rev + 1, STANDBY_REVISION_BYTES_MAX >> 20);
    } else if (err != 0) {
        standby_follow_retry(s, "cannot use the source's events: %s", err_text(err));
    }
    backpressure_update(s);
}

static void on_watch_done(void *arg, const struct client_status *status)
{
    struct standby *s = arg;
    char reason[STANDBY_REASON_BYTES];
    s->follow.call = NULL;
    if (s->follow.stage == FOLLOW_WATCHING) {
        if (status->code == GRPC_RESOURCE_EXHAUSTED) {
            s->follow.oversized_ms = env_mono_ms(s->env);
        }
        standby_source_failure(s, status, reason);
        standby_follow_retry(s, "%s", reason);
    }
}

static void watch_start(struct standby *s, bool is_compacted)
{
    struct follow *f = &s->follow;
    if (!is_compacted && f->mismatch_rev == f->start_rev) {
        standby_history_broken(s, f->start_rev, false);
        return;
    }
    ensure(f->stage != FOLLOW_WATCHING); /* S8 */
    f->stage = FOLLOW_WATCHING;
    f->is_verified = is_compacted && f->last_digest == 0; /* nothing can be compared */
    f->progress_ms = f->received_ms = env_mono_ms(s->env);
    standby_history_reset(s, f->start_rev);
    f->assembler = (struct assembler){.overlap_rev = f->start_rev,
                                      .is_last_only = is_compacted,
                                      .bytes_max = STANDBY_REVISION_BYTES_MAX,
                                      .on_overlap = on_overlap,
                                      .on_revision = on_revision,
                                      .on_lease = standby_leases_on_put,
                                      .on_last_event = standby_history_on_event,
                                      .arg = s};
    f->call = standby_source_watch(s->client, f->start_rev,
                                   f->oversized_ms != 0 ? WATCH_ALL_IN_FRAGMENTS : WATCH_ALL,
                                   (struct client_call_options){.on_message = on_watch_response,
                                                                .on_partial = on_watch_progress,
                                                                .on_done = on_watch_done,
                                                                .arg = s});
}

/* ---- checking the source ---- */

static void check_start(struct standby *s, enum follow_stage stage, int64_t revision)
{
    const Etcdserverpb__RangeRequest range = standby_source_range(revision);
    s->follow.stage = stage;
    standby_source_request(s, &s->follow.check, SOURCE_RANGE, &range.base);
}

static void on_checked(struct standby *s)
{
    struct follow *f = &s->follow;
    const struct wire_header header = standby_source_header(buf_slice(&f->check.response));
    if (f->stage == FOLLOW_PROBING && (f->check.err == 0 || f->check.err == ERR_RPC_COMPACTED)) {
        watch_start(s, f->check.err != 0);
    } else if (f->check.err != 0) {
        standby_follow_retry(s, "%s", f->check.failure);
    } else if (!standby_source_check(s, &header, f->start_rev)) {
        return;
    } else if (f->start_rev == 1 || standby_compact_rev(s) >= f->start_rev) {
        watch_start(s, true);
    } else {
        check_start(s, FOLLOW_PROBING, f->start_rev - 1);
    }
}

/* ---- the revisions that arrived during the download ---- */

/* Returns ERR_END, and removes the file, when nothing is left. A read error removes it too. */
static int backlog_read(struct standby *s, struct buf *error)
{
    struct follow *f = &s->follow;
    char *path = data_dir_path(s->data_dir, DATA_DIR_BACKLOG);
    struct env_file *file;
    size_t n = 0;
    (void)error;
    int err = s->env->disk->ops->open(s->env->disk, path, ENV_OPEN_READ, 0, &file);
    if (err == 0) {
        buf_reserve(&f->backlog, REPLAY_BYTES);
        err = file->ops->read_at(file, f->backlog.data + f->backlog.len, REPLAY_BYTES,
                                 f->backlog_offset, &n);
        file->ops->close(file);
    }
    f->backlog.len += n;
    f->backlog_offset += n;
    if (err != 0 || n == 0 || f->backlog.len > STANDBY_REVISION_BYTES_MAX + 2 * REPLAY_BYTES) {
        (void)env_remove_large(s->env->disk, path);
        if (err == 0) {
            err = ERR_END;
        }
    }
    mem_free(path);
    return err;
}

/* The file begins before the snapshot's revision. If it has a gap, the watch supplies the rest. */
static void on_backlog_read(struct standby *s)
{
    struct follow *f = &s->follow;
    struct wire_scan scan;
    struct wire_standby entry;
    int64_t next = standby_rev(s) + 1;
    size_t used = 0;
    for (wire_scan_init(&scan, buf_slice(&f->backlog)); wire_scan_next(&scan);) {
        used = (size_t)(scan.p - f->backlog.data);
        if (scan.type == WIRE_LEN && wire_standby_decode(scan.bytes, &entry) == 0 &&
            entry.revision == next) {
            struct buf body = BUF_INIT;
            buf_append_slice(&body, scan.bytes);
            (void)on_revision(s, next++, &body);
        }
    }
    buf_consume(&f->backlog, used);
    if (f->job.err != 0 && f->job.err != ERR_END) {
        log_warn("cannot read the revisions that arrived during the download; the source must send "
                 "them again",
                 LOG_STR("error", err_text(f->job.err)));
    }
    f->has_backlog = f->job.err == 0;
    if (f->has_backlog) {
        standby_job_run(s, &f->job, backlog_read);
    } else if (f->stage == FOLLOW_REPLAYING) {
        f->stage = FOLLOW_WAITING;
        standby_wake(s);
    }
}

/* ---- the local records ---- */

static int digest_add(void *arg, struct backend_rev rev, struct slice record)
{
    struct follow *f = arg;
    struct wire_kv kv;
    if (rev.main != f->start_rev) {
        return ERR_END;
    }
    if (wire_kv_decode(record, &kv) != 0) {
        return ERR_CORRUPT;
    }
    if (kv.key.len == 0) {
        return 0; /* the record of a revision bump, which is no event */
    }
    f->has_delete = f->has_delete || rev.is_tombstone;
    f->digest = standby_assembler_digest(f->digest, rev.is_tombstone, &kv);
    f->last_digest = f->has_delete ? 0 : standby_assembler_digest(0, false, &kv);
    return 0;
}

static int digest_run(struct standby *s, struct buf *error)
{
    struct follow *f = &s->follow;
    (void)error;
    f->digest = f->last_digest = 0;
    f->has_delete = false;
    int err = backend_view_scan(f->view.view, f->start_rev, digest_add, f);
    backend_view_release(f->view.view);
    return err;
}

static void on_view(struct core_request *r)
{
    struct standby *s = r->user;
    s->follow.is_viewing = false;
    s->follow.job.err = r->err;
    if (r->err == 0) {
        standby_job_run(s, &s->follow.job, digest_run);
    }
}

/* ---- attempts ---- */

static void attempt_start(struct standby *s)
{
    struct follow *f = &s->follow;
    s->users.is_proven = false;
    s->history.matched_rev = f->start_rev = standby_rev(s);
    f->stall_ms = f->stall_ms == 0 ? STALL_MS : f->stall_ms;
    f->backlog_offset = 0;
    buf_deinit(&f->backlog);
    if (core_disk_is_full(driver_core(s->driver))) {
        standby_reason(f->failure, "its disk is full");
        compaction_copy(s);
    } else if (f->has_backlog) {
        f->stage = FOLLOW_REPLAYING;
        standby_job_run(s, &f->job, backlog_read);
    } else {
        f->stage = FOLLOW_DIGEST;
        f->is_viewing = true;
        core_request_init(&f->view.req, CORE_VIEW);
        f->view.req.on_reply = on_view;
        f->view.req.user = s;
        driver_submit(s->driver, &f->view.req);
    }
}

/* Pings detect a dead connection, but neither a member that has stopped applying, nor the loss of
 * the source behind a proxy. What returns there must pass the checks of a new attempt. */
static void watch_tick(struct standby *s)
{
    struct follow *f = &s->follow;
    uint64_t now = env_mono_ms(s->env);
    bool is_behind = s->poll.source_rev > standby_rev(s) || !f->is_verified;
    f->progress_ms = !is_behind || f->entry_count > 0 ? now : f->progress_ms;
    if (f->oversized_ms != 0 && s->poll.current_ms > f->oversized_ms) {
        f->oversized_ms = 0;
        standby_follow_retry(s, "it has caught up, and restarts its watch without fragments");
    } else if (now - f->progress_ms >= f->stall_ms) {
        standby_follow_retry(s, "the source's watch has been silent for %" PRIu64 " s",
                             f->stall_ms / 1000);
        f->stall_ms *= f->stall_ms < STALL_MAX_MS ? 2 : 1;
    } else if (!is_behind && s->poll.failure[0] != '\0' && now - f->received_ms >= OUTAGE_MS) {
        standby_follow_retry(s, "%s", s->poll.failure);
    } else if (f->is_verified) {
        compaction_copy(s);
        standby_history_tick(s);
    }
}

void standby_follow_tick(struct standby *s)
{
    struct follow *f = &s->follow;
    if (f->stage == FOLLOW_WATCHING) {
        watch_tick(s);
    } else if (f->entry_count > 0 || f->is_viewing || f->job.is_busy || f->check.call != NULL) {
        return;
    } else if (f->stage == FOLLOW_WAITING && env_mono_ms(s->env) >= f->retry_ms) {
        attempt_start(s);
    } else if (f->stage == FOLLOW_REPLAYING) {
        on_backlog_read(s);
    } else if (f->stage == FOLLOW_DIGEST && f->job.err != ERR_END) {
        standby_follow_retry(s, "cannot read the standby's database: %s", err_text(f->job.err));
    } else if (f->stage == FOLLOW_DIGEST) {
        check_start(s, FOLLOW_CHECKING, 0);
    } else if (f->stage == FOLLOW_CHECKING || f->stage == FOLLOW_PROBING) {
        on_checked(s);
    }
}
