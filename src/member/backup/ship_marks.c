/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship_marks: the repository's clock, and the linearizable read behind each time mark
 * (backup/marks.h).  Runs on every member.
 */
#include "backup/ship_internal.h"

enum {
    CLOCK_TOLERANCE_MS = 2000, /* S3 reports whole seconds */
    BARRIER_MS_MAX = 1000,     /* a slower read does not tell when the revision was reached */
};

int64_t ship_clock_offset_ms(const struct backup_ship *s)
{
    struct env_clock *clock = s->o.env->clock;
    int64_t own = clock->ops->wall_ns(clock) / 1000000 - (int64_t)ship_now_ms(s);
    int64_t store = s->store_ms != 0 ? s->store_ms - (int64_t)s->store_heard_ms : own;
    return own - store > CLOCK_TOLERANCE_MS || store - own > CLOCK_TOLERANCE_MS ? store : own;
}

int64_t ship_store_s(const struct backup_ship *s)
{
    int64_t ms = (int64_t)ship_now_ms(s) + ship_clock_offset_ms(s);
    return ms < 0 ? 0 : ms / 1000;
}

static void on_barrier(void *user, int err, const struct backup_position *at)
{
    struct backup_ship *s = user;
    struct backup_mark_history *h = &s->marks;
    uint64_t now = ship_now_ms(s);
    s->is_in_barrier = false;
    if (err == 0) {
        s->barrier_done = s->barriers_started;
        s->applied_index = at->raft_index;
    }
    if (err == 0 && h->count > 0 && at->revision < h->samples[h->count - 1].revision) {
        backup_marks_deinit(h); /* the member's database was replaced */
    }
    if (err == 0 && now - s->barrier_ms <= BARRIER_MS_MAX) {
        backup_marks_add(h, (struct backup_sample){now, at->revision, at->auth_version});
    }
    if (s->state == SHIP_BARRIER || s->is_stopping) {
        ship_next(s);
    }
}

void ship_barrier_start(struct backup_ship *s)
{
    if (!s->is_in_barrier && !s->is_leaving &&
        s->o.source.barrier(s->o.source.arg, on_barrier, s)) {
        s->is_in_barrier = true;
        s->barriers_started++;
        s->barrier_ms = ship_now_ms(s);
    }
}

/* Marks have whole seconds, so they are taken when a second begins. */
void ship_marks_schedule(struct backup_ship *s)
{
    int64_t ms = (int64_t)ship_now_ms(s) + ship_clock_offset_ms(s);
    uint64_t delay_ms = 1000 - (uint64_t)(ms < 0 ? 0 : ms) % 1000;
    s->o.env->exec->ops->timer_start(s->o.env->exec, &s->mark_timer,
                                     delay_ms < 100 ? delay_ms + 1000 : delay_ms);
}

void ship_on_mark_timer(struct env_timer *t)
{
    struct backup_ship *s = container_of(t, struct backup_ship, mark_timer);
    ship_barrier_start(s);
    ship_marks_schedule(s);
}
