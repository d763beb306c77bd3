/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the repository's clock, and performs the linearizable read for each time mark
 * (backup/repository/time_marks.h). Runs on every member.
 *
 * Invariant: at most one read is in flight, and the uploader does not stop before it completes.
 */
#include "backup/uploader/internal.h"
#include "base/err.h"
#include "base/log.h"

enum {
    READ_MS_MAX = 1000,  /* a slower read does not show when the revision was reached */
    READ_LEAD_MS = 100,  /* marks are rounded up, so reads start this long before a second begins */
    FILE_TIME_MS = 10,   /* file times advance with the kernel's tick */
    DRIFT_DIVISOR = 5000 /* two clocks drift apart by at most 200 ppm */
};

/* ---- the repository's clock ---- */

static void skew_update(struct backup_uploader *s)
{
    struct backup_repo *repo = s->options.repo;
    struct env_clock *clock = s->options.env->clock;
    int64_t skew_s = uploader_repo_time_s(s) - clock->ops->wall_ns(clock) / 1000000000;
    bool is_tolerated = skew_s >= -BACKUP_CLOCK_TOLERANCE_S && skew_s <= BACKUP_CLOCK_TOLERANCE_S;
    if (!is_tolerated && repo->clock_skew_s == 0) {
        log_warn("the clocks of this member and the backup repository differ by more than an hour; "
                 "no backup is deleted until the wrong one is corrected",
                 LOG_STR("repository", repo->store->url),
                 LOG_I64("repository-ahead-seconds", skew_s));
    }
    repo->clock_skew_s = is_tolerated ? 0 : skew_s;
}

/* The repository read its clock during the request and rounded it down, which bounds the offset.
 * The lowest upper bound is kept: with it no time is too early, so no restore is late. */
void uploader_clock_update(struct backup_uploader *s, int64_t time_ms)
{
    uint64_t now = uploader_now_ms(s);
    int64_t lowest = time_ms - (int64_t)now;
    int64_t highest = time_ms + (time_ms % 1000 == 0 ? 1000 : FILE_TIME_MS) - (int64_t)s->call_ms;
    int64_t old = uploader_clock_offset_ms(s);
    if (s->clock_seen_ms == 0 || old < lowest || old > highest) {
        s->clock_offset_ms = highest;
        s->clock_seen_ms = now;
    }
    skew_update(s);
}

int64_t uploader_clock_offset_ms(const struct backup_uploader *s)
{
    struct env_clock *clock = s->options.env->clock;
    uint64_t now = uploader_now_ms(s);
    return s->clock_seen_ms == 0
               ? clock->ops->wall_ns(clock) / 1000000 - (int64_t)now
               : s->clock_offset_ms + (int64_t)((now - s->clock_seen_ms) / DRIFT_DIVISOR);
}

int64_t uploader_repo_time_at_s(const struct backup_uploader *s, uint64_t mono_ms)
{
    int64_t ms = (int64_t)mono_ms + uploader_clock_offset_ms(s);
    return ms < 0 ? 0 : ms / 1000;
}

int64_t uploader_repo_time_s(const struct backup_uploader *s)
{
    return uploader_repo_time_at_s(s, uploader_now_ms(s));
}

static void on_clock(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    c->err = c->err == ERR_EXISTS ? 0 : c->err;
    s->has_read_clock = uploader_call_finish(s);
    uploader_step(s);
}

/* A file repository shows its clock only when a file is written. */
void uploader_clock_read(struct backup_uploader *s)
{
    struct rcbuf *empty = rcbuf_from(SLICE_LIT(""));
    uploader_call_prepare(s, on_clock, 0);
    objstore_put(s->options.repo->store, BACKUP_PROBE_NAME, empty, &s->call);
    rcbuf_unref(empty);
}

/* ---- linearizable reads ---- */

static void sample_add(struct backup_uploader *s, const struct backup_applied_state *at)
{
    struct backup_mark_history *h = &s->marks;
    if (h->count > 0 && at->revision < h->samples[h->count - 1].revision) {
        backup_marks_deinit(h); /* the member's database was replaced */
    }
    if (at->end_ms - s->read_start_ms <= READ_MS_MAX) {
        backup_marks_add(h, (struct backup_sample){at->end_ms, at->revision, at->auth_version,
                                                   at->raft_index, s->read_start_ms});
    }
}

static void on_read(void *user, int err, const struct backup_applied_state *at)
{
    struct backup_uploader *s = user;
    ensure(s->is_read_in_flight && s->read_done < s->reads_started && !s->is_stopped);
    s->is_read_in_flight = false;
    if (err == 0) {
        s->read_done = s->reads_started;
        s->applied_index = at->raft_index;
        s->read_done_ms = uploader_now_ms(s);
        s->is_unconfirmed = at->revision == 0;
    }
    if (err == 0 && !s->is_unconfirmed) {
        s->current_ms = s->read_start_ms;
        sample_add(s, at);
    }
    if (s->state == UPLOADER_AWAIT_READ || s->is_stopping) {
        uploader_step(s);
    }
}

void uploader_read_start(struct backup_uploader *s)
{
    if (!s->is_read_in_flight && !s->is_leaving &&
        s->options.source.linearizable_read(s->options.source.arg, on_read, s)) {
        s->is_read_in_flight = true;
        s->reads_started++;
        s->read_start_ms = uploader_now_ms(s);
    }
}

void uploader_marks_schedule(struct backup_uploader *s)
{
    int64_t ms = (int64_t)uploader_now_ms(s) + uploader_clock_offset_ms(s) + READ_LEAD_MS;
    uint64_t delay_ms = 1000 - (uint64_t)(ms < 0 ? 0 : ms) % 1000;
    s->options.env->exec->ops->timer_start(s->options.env->exec, &s->mark_timer,
                                           delay_ms < 100 ? delay_ms + 1000 : delay_ms);
}

void uploader_on_mark_timer(struct env_timer *t)
{
    struct backup_uploader *s = container_of(t, struct backup_uploader, mark_timer);
    ensure(!s->is_stopped);
    uploader_read_start(s);
    uploader_marks_schedule(s);
}
