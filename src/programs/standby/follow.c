/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the source's watch, and proposes each revision as one entry.
 *
 * Every attempt starts from the store's revision R, so there is no position to keep in step (S1).
 * Before it accepts R + 1, it proves that the source still has the same history (S3):
 *
 *     WAITING -> DIGEST     hashes the local records of R
 *             -> CHECKING   reads the source's cluster ID and revision, then reads at R - 1
 *             -> WATCHING   from R; the source's events for R must have the same hash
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
#include <stdarg.h>
#include <stdio.h>

#include "standby/internal.h"

enum {
    RETRY_MS = 500,
    ENTRIES_MAX = 4096, /* in flight; the watch pauses at either limit */
    ENTRY_BYTES_MAX = 64 << 20,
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
    assembler_deinit(&f->assembler);
}

void follow_retry(struct standby *s, const char *format, ...)
{
    struct follow *f = &s->follow;
    va_list args;
    if (f->stage == FOLLOW_WAITING || f->stage == FOLLOW_ENDED) {
        return; /* later failures are consequences of the first */
    }
    va_start(args, format);
    (void)vsnprintf(f->failure, sizeof(f->failure), format, args);
    va_end(args);
    f->retry_ms = env_mono_ms(s->env) + RETRY_MS;
    attempt_end(s, FOLLOW_WAITING);
}

void follow_suspend(struct standby *s)
{
    if (s->follow.stage != FOLLOW_ENDED) {
        s->follow.retry_ms = UINT64_MAX;
        attempt_end(s, FOLLOW_WAITING);
    }
}

void follow_resume(struct standby *s)
{
    s->follow.retry_ms = 0;
}

bool follow_is_off(const struct standby *s)
{
    return s->follow.stage == FOLLOW_ENDED || s->follow.retry_ms == UINT64_MAX;
}

void follow_end(struct standby *s)
{
    attempt_end(s, FOLLOW_ENDED);
}

static void call_failed(struct standby *s, const struct client_status *status)
{
    char reason[STANDBY_REASON_BYTES];
    source_failure(s, status, reason);
    follow_retry(s, "%s", reason);
}

/* ---- proposals ---- */

static void backpressure_update(struct follow *f)
{
    bool is_full = f->entry_count >= ENTRIES_MAX || f->entry_bytes >= ENTRY_BYTES_MAX;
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
        standby_give_up(s, "the source's revision %" PRId64 " does not fit the standby's data",
                        standby_rev(s) + 1);
    } else if (err != 0 && err != ERR_RPC_COMPACTED) {
        follow_retry(s, "cannot store revision %" PRId64 ": %s", standby_rev(s) + 1, err_text(err));
    }
    poll_applied(s);
    backpressure_update(&s->follow);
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
    if (s->follow.is_verified && revision > 0 && revision < standby_rev(s)) {
        struct buf body = BUF_INIT;
        wire_standby_encode(&body, &(struct wire_standby){.compact_revision = revision});
        propose(s, &body, 0);
        s->poll.compact_rev = 0;
    }
}

/* ---- the watch ---- */

static void mismatch_report(struct standby *s)
{
    standby_give_up(s,
                    "the source was restored: its revision %" PRId64 " differs from the standby's",
                    s->follow.start_rev);
}

static int on_overlap(void *arg, uint64_t digest)
{
    struct standby *s = arg;
    struct follow *f = &s->follow;
    if (!f->is_verified && digest != (f->assembler.is_last_only ? f->last_digest : f->digest)) {
        f->mismatch_rev = f->start_rev;
        if (f->assembler.is_last_only) {
            mismatch_report(s);
        }
        return ERR_RPC_HISTORY_DIFFERS;
    }
    f->is_verified = true;
    standby_wake(s);
    compaction_copy(s); /* it may free the space that the next revision needs */
    return 0;
}

static int on_revision(void *arg, int64_t revision, struct buf *body)
{
    struct standby *s = arg;
    (void)revision;
    s->follow.stall_ms = STALL_MS;
    propose(s, body, body->len);
    return 0;
}

static void watch_canceled(struct standby *s, const struct wire_watch_resp *r)
{
    const struct follow *f = &s->follow;
    int64_t newest = f->assembler.complete_rev != 0 ? f->assembler.complete_rev : f->start_rev;
    if (r->compact_revision > newest) {
        replace_reseed(s,
                       "the source has compacted to revision %" PRId64
                       ", past the standby's %" PRId64 ", or was restored with a revision bump",
                       r->compact_revision, newest);
    } else {
        (void)client_token_renew(s->client); /* a rejected token shows only in this text */
        follow_retry(s, "the source canceled the watch: %.*s", (int)r->cancel_reason.len,
                     r->cancel_reason.len > 0 ? (const char *)r->cancel_reason.data : "");
    }
}

static void on_watch_progress(void *arg, size_t message_bytes)
{
    struct standby *s = arg;
    (void)message_bytes;
    s->follow.progress_ms = env_mono_ms(s->env);
}

static void on_watch_response(void *arg, struct slice response)
{
    struct standby *s = arg;
    struct follow *f = &s->follow;
    struct wire_watch_resp r;
    on_watch_progress(s, 0);
    int err = standby_is_running(s) ? wire_watch_resp_decode(response, NULL, &r) : ERR_CLOSED;
    if (err == 0 && !source_check(s, &r.header, INT64_MIN)) {
        return;
    }
    if (err == 0 && r.canceled) {
        watch_canceled(s, &r);
        return;
    }
    err = err != 0 ? err : assembler_add(&f->assembler, response, r.fragment);
    if (err == ERR_TOO_LARGE) {
        replace_reseed(s, "the source's revision %" PRId64 " is larger than %d MiB",
                       f->assembler.complete_rev + 1, STANDBY_REVISION_BYTES_MAX >> 20);
    } else if (err != 0) {
        follow_retry(s, "cannot use the source's events: %s", err_text(err));
    }
    backpressure_update(f);
}

static void on_watch_done(void *arg, const struct client_status *status)
{
    struct standby *s = arg;
    s->follow.call = NULL;
    if (s->follow.stage == FOLLOW_WATCHING) {
        if (status->code == GRPC_RESOURCE_EXHAUSTED) {
            s->follow.oversized_ms = env_mono_ms(s->env);
        }
        call_failed(s, status);
    }
}

static void watch_start(struct standby *s, bool is_compacted)
{
    struct follow *f = &s->follow;
    if (!is_compacted && f->mismatch_rev == f->start_rev) {
        mismatch_report(s);
        return;
    }
    f->stage = FOLLOW_WATCHING;
    f->is_verified = is_compacted && f->last_digest == 0; /* nothing can be compared */
    f->progress_ms = env_mono_ms(s->env);
    f->assembler = (struct assembler){.overlap_rev = f->start_rev,
                                      .is_last_only = is_compacted,
                                      .bytes_max = STANDBY_REVISION_BYTES_MAX,
                                      .on_overlap = on_overlap,
                                      .on_revision = on_revision,
                                      .on_lease = leases_on_put,
                                      .arg = s};
    f->call =
        source_watch(s, f->start_rev, f->oversized_ms != 0 ? WATCH_ALL_IN_FRAGMENTS : WATCH_ALL,
                     (struct client_call_options){.on_message = on_watch_response,
                                                  .on_partial = on_watch_progress,
                                                  .on_done = on_watch_done,
                                                  .arg = s});
}

/* ---- checking the source ---- */

static void on_check_response(void *arg, struct slice response)
{
    ((struct standby *)arg)->follow.header = source_header(response);
}

static void check_start(struct standby *s, int64_t revision,
                        void (*on_done)(void *arg, const struct client_status *status))
{
    s->follow.stage = FOLLOW_CHECKING;
    s->follow.header = (struct wire_header){0};
    s->follow.call = source_range(s, revision,
                                  (struct client_call_options){.timeout_ms = STANDBY_CALL_MS,
                                                               .on_message = on_check_response,
                                                               .on_done = on_done,
                                                               .arg = s});
}

static void on_history_checked(void *arg, const struct client_status *status)
{
    struct standby *s = arg;
    int err = source_error(status);
    s->follow.call = NULL;
    if (s->follow.stage != FOLLOW_CHECKING) {
        return;
    }
    if (err == 0 || err == ERR_RPC_COMPACTED) {
        watch_start(s, err != 0);
    } else {
        call_failed(s, status);
    }
}

static void on_revision_checked(void *arg, const struct client_status *status)
{
    struct standby *s = arg;
    struct follow *f = &s->follow;
    f->call = NULL;
    if (f->stage != FOLLOW_CHECKING) {
        return;
    }
    if (source_error(status) != 0) {
        call_failed(s, status);
    } else if (!source_check(s, &f->header, f->start_rev)) {
        return;
    } else if (f->start_rev == 1 || standby_compact_rev(s) >= f->start_rev) {
        watch_start(s, true);
    } else {
        check_start(s, f->start_rev - 1, on_history_checked);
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
    f->digest = assembler_digest(f->digest, rev.is_tombstone, &kv);
    f->last_digest = f->has_delete ? 0 : assembler_digest(0, false, &kv);
    return 0;
}

static void digest_run(struct env_job *job)
{
    struct follow *f = container_of(job, struct follow, job);
    f->digest = f->last_digest = 0;
    f->has_delete = false;
    f->job_err = backend_view_scan(f->view.view, f->start_rev, digest_add, f);
    backend_view_release(f->view.view);
}

static void digest_end(struct standby *s, int err)
{
    s->follow.is_in_job = false;
    if (err != ERR_END) {
        follow_retry(s, "cannot read the standby's database: %s", err_text(err));
    } else if (s->follow.stage == FOLLOW_DIGEST) {
        check_start(s, 0, on_revision_checked);
    }
}

static void digest_done(struct env_job *job)
{
    struct standby *s = container_of(job, struct standby, follow.job);
    digest_end(s, s->follow.job_err);
    standby_job_end(s);
}

static void on_view(struct core_request *r)
{
    struct standby *s = r->user;
    if (r->err != 0) {
        digest_end(s, r->err);
        return;
    }
    s->follow.job = (struct env_job){.run = digest_run, .done = digest_done};
    standby_job_start(s, &s->follow.job);
}

static void attempt_start(struct standby *s)
{
    struct follow *f = &s->follow;
    f->stage = FOLLOW_DIGEST;
    s->users.is_proven = false;
    f->start_rev = standby_rev(s);
    f->stall_ms = f->stall_ms == 0 ? STALL_MS : f->stall_ms;
    f->is_in_job = true;
    core_request_init(&f->view.req, CORE_VIEW);
    f->view.req.on_reply = on_view;
    f->view.req.user = s;
    driver_submit(s->driver, &f->view.req);
}

/* Pings detect a dead connection, but not a member that responds and has stopped applying. */
static void stall_check(struct standby *s)
{
    struct follow *f = &s->follow;
    uint64_t now = env_mono_ms(s->env);
    bool is_behind = s->poll.source_rev > standby_rev(s) || !f->is_verified;
    if (!is_behind || f->entry_count > 0) {
        f->progress_ms = now;
    } else if (now - f->progress_ms >= f->stall_ms) {
        follow_retry(s, "the source's watch has been silent for %" PRIu64 " s", f->stall_ms / 1000);
        f->stall_ms *= f->stall_ms < STALL_MAX_MS ? 2 : 1;
    }
}

void follow_tick(struct standby *s)
{
    struct follow *f = &s->follow;
    if (f->stage == FOLLOW_WATCHING && f->oversized_ms != 0 &&
        s->poll.current_ms > f->oversized_ms) {
        f->oversized_ms = 0;
        follow_retry(s, "it has caught up, and restarts its watch without fragments");
    } else if (f->stage == FOLLOW_WATCHING) {
        compaction_copy(s);
        stall_check(s);
    } else if (f->stage == FOLLOW_WAITING && f->entry_count == 0 && !f->is_in_job &&
               env_mono_ms(s->env) >= f->retry_ms) {
        attempt_start(s);
    }
}
