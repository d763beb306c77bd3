/* SPDX-License-Identifier: Apache-2.0
 *
 * Authorizes waiting calls again after users, roles or the authentication setting have changed.
 *
 * The driver reports a change before it delivers the watch events of that loop iteration. All
 * registered calls are then stale, and are checked within a budget per iteration. A stale call must
 * send no data.
 *
 * Calls that send all the time, such as Snapshot, do not register. They compare the auth epoch
 * before each message.
 */
#include "service/internal.h"

enum { CHECKS_PER_ITERATION = 2048 };

static struct env_exec *exec_of(const struct service *s)
{
    return driver_env(s->driver)->exec;
}

static void check_some(struct env_timer *t)
{
    struct service *s = container_of(t, struct service, rechecks.timer);
    size_t budget = CHECKS_PER_ITERATION;
    while (budget > 0 && !list_is_empty(&s->rechecks.stale)) {
        struct recheck *r = LIST_ENTRY(list_first(&s->rechecks.stale), struct recheck, node);
        budget--;
        r->run(r, &budget);
    }
    if (!list_is_empty(&s->rechecks.stale)) {
        exec_of(s)->ops->timer_start(exec_of(s), t, 0);
    }
}

void service_on_auth_changed(struct service *s)
{
    s->rechecks.epoch++;
    list_splice_back(&s->rechecks.stale, &s->rechecks.current);
    check_some(&s->rechecks.timer);
}

void rechecks_init(struct service *s)
{
    list_init(&s->rechecks.current);
    list_init(&s->rechecks.stale);
    s->rechecks.timer.fire = check_some;
}

void rechecks_stop(struct service *s)
{
    exec_of(s)->ops->timer_stop(exec_of(s), &s->rechecks.timer);
}

void recheck_init(struct recheck *r, void (*run)(struct recheck *r, size_t *budget))
{
    *r = (struct recheck){.run = run};
    list_node_init(&r->node);
}

void recheck_mark_current(struct service *s, struct recheck *r)
{
    r->epoch = s->rechecks.epoch;
    list_remove(&r->node);
    list_push_back(&s->rechecks.current, &r->node);
}

int service_check_watcher(struct service *s, const struct auth_info *identity,
                          const struct watcher *w)
{
    const struct watch_interval *i = w->interval;
    if (i == NULL) {
        return 0; /* it was canceled */
    }
    struct slice end;
    if (i->is_single) {
        end = SLICE_NULL;
    } else if (i->is_open_end) {
        end = SLICE_LIT("\0");
    } else {
        end = slice_make(i->bytes + i->key_len, i->end_len);
    }
    return core_auth_check_read(s->core, identity, slice_make(i->bytes, i->key_len), end);
}
