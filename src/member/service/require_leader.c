/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends streams opened with `hasleader` when no leader has been known for three consecutive election
 * timeouts (client-api 2.0.5). This is the server side of etcd's WithRequireLeader.
 */
#include "service/internal.h"

enum { LEADERLESS_ROUNDS = 3 };

bool service_requires_leader(struct grpc_call *call)
{
    return slice_equal_cstr(grpc_call_metadata(call, "hasleader"), "true");
}

static void schedule_check(struct service *s)
{
    struct env_exec *exec = driver_env(s->driver)->exec;
    exec->ops->timer_start(exec, &s->leader.timer, s->o.election_ms);
}

static void on_check_timer(struct env_timer *t)
{
    struct service *s = container_of(t, struct service, leader.timer);
    struct core_status st;
    core_status(s->core, &st);
    /* A member that notices its leader's end early must not give up earlier than etcd does. */
    bool is_leaderless = st.leader == 0 && !st.is_replacing_leader;
    s->leader.leaderless_checks = is_leaderless ? s->leader.leaderless_checks + 1 : 0;
    if (s->leader.leaderless_checks >= LEADERLESS_ROUNDS) {
        s->leader.leaderless_checks = 0;
        while (!list_is_empty(&s->leader.streams)) {
            struct require_leader *w =
                LIST_ENTRY(list_first(&s->leader.streams), struct require_leader, node);
            require_leader_remove(w);
            w->on_lost(w);
        }
    }
    if (!list_is_empty(&s->leader.streams)) {
        schedule_check(s);
    }
}

void require_leader_init(struct service *s)
{
    list_init(&s->leader.streams);
    s->leader.timer.fire = on_check_timer;
}

void require_leader_stop(struct service *s)
{
    struct env_exec *exec = driver_env(s->driver)->exec;
    exec->ops->timer_stop(exec, &s->leader.timer);
}

void require_leader_add(struct service *s, struct grpc_call *call, struct require_leader *w,
                        void (*on_lost)(struct require_leader *w))
{
    *w = (struct require_leader){.on_lost = on_lost};
    if (!service_requires_leader(call)) {
        return;
    }
    if (list_is_empty(&s->leader.streams)) {
        s->leader.leaderless_checks = 0;
        schedule_check(s);
    }
    w->is_registered = true;
    list_push_back(&s->leader.streams, &w->node);
}

void require_leader_remove(struct require_leader *w)
{
    if (w->is_registered) {
        w->is_registered = false;
        list_remove(&w->node);
    }
}
