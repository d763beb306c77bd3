/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the repository's clock, and performs the linearizable read for each time mark
 * (backup/time_marks.h). Runs on every member.
 *
 * Invariant: at most one read is in flight, and the uploader does not stop before it completes.
 */
#include "backup/internal.h"

enum {
    CLOCK_TOLERANCE_MS = 2000, /* S3 reports whole seconds */
    READ_MS_MAX = 1000,        /* a slower read does not show when the revision was reached */
};

int64_t uploader_clock_offset_ms(const struct backup_uploader *s)
{
    struct env_clock *clock = s->options.env->clock;
    int64_t own = clock->ops->wall_ns(clock) / 1000000 - (int64_t)uploader_now_ms(s);
    int64_t store = s->repo_clock_ms != 0 ? s->repo_clock_ms - (int64_t)s->repo_clock_seen_ms : own;
    return own - store > CLOCK_TOLERANCE_MS || store - own > CLOCK_TOLERANCE_MS ? store : own;
}

int64_t uploader_repo_time_s(const struct backup_uploader *s)
{
    int64_t ms = (int64_t)uploader_now_ms(s) + uploader_clock_offset_ms(s);
    return ms < 0 ? 0 : ms / 1000;
}

static void on_read(void *user, int err, const struct backup_applied_state *at)
{
    struct backup_uploader *s = user;
    ensure(s->is_read_in_flight && s->read_done < s->reads_started && !s->is_stopped);
    struct backup_mark_history *h = &s->marks;
    uint64_t now = uploader_now_ms(s);
    s->is_read_in_flight = false;
    if (err == 0) {
        s->read_done = s->reads_started;
        s->applied_index = at->raft_index;
    }
    if (err == 0 && h->count > 0 && at->revision < h->samples[h->count - 1].revision) {
        backup_marks_deinit(h); /* the member's database was replaced */
    }
    if (err == 0 && now - s->read_start_ms <= READ_MS_MAX) {
        backup_marks_add(h, (struct backup_sample){now, at->revision, at->auth_version});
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

/* Marks have whole seconds, so they are taken when a second begins. */
void uploader_marks_schedule(struct backup_uploader *s)
{
    int64_t ms = (int64_t)uploader_now_ms(s) + uploader_clock_offset_ms(s);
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
