/* SPDX-License-Identifier: Apache-2.0
 *
 * A learner requests its own promotion when it has caught up.
 *
 *     pause -> linearizable read -> request, if one is due -> pause
 *
 * A linearizable read completes only when the learner has applied everything that was committed
 * when the read began. Its duration therefore measures the lag, regardless of the log's length.
 *
 * A learner that was removed before it received the member list has no peer that could report the
 * removal. After a failed read, the learner therefore contacts one of the listed machines.
 */
#include "autopilot/internal.h"
#include "base/log.h"
#include "membership/initial_cluster.h"

enum {
    PAUSE_MS = 250,
    READ_MS_MAX = 1000,
    CAUGHT_UP_MS = 3000, /* for this long, every read must complete within READ_MS_MAX */
    REFUSALS_MIN = 8,    /* fewer consecutive refusals are not reported */
};

static const struct member *self_of(const struct autopilot *a)
{
    return membership_find(core_members(a->core), core_member_id(a->core));
}

static void pause_start(struct autopilot *a)
{
    if (!a->is_stopped) {
        a->env->exec->ops->timer_start(a->env->exec, &a->promotion.timer, PAUSE_MS);
    }
}

static void problem_clear(struct autopilot_promotion *p)
{
    mem_free(p->problem);
    p->problem = NULL;
    p->refusals = 0;
}

static void refusal_record(struct autopilot_promotion *p, const char *reason)
{
    if (p->refusals < REFUSALS_MIN) {
        p->refusals++;
    } else if (p->problem == NULL || strcmp(p->problem, reason) != 0) {
        mem_free(p->problem);
        p->problem = mem_strdup(reason);
        log_warn("this learner has caught up, but is not promoted", LOG_STR("reason", reason));
    }
}

static void on_response(void *arg, const struct net_response *response)
{
    struct autopilot *a = arg;
    struct autopilot_promotion *p = &a->promotion;
    Cairnpb__JoinResponse r;
    struct arena arena;
    p->request = NULL;
    arena_init(&arena, 0);
    autopilot_response_decode(response, p->urls.items[0], &arena, &r);
    bool has_reached_cluster = response->err == 0 && response->status == 200;
    if (r.is_removed) {
        a->options.on_removed(a->options.arg);
    } else if (r.member_id == 0 && p->is_caught_up) {
        refusal_record(p, r.reason);
    } else if (!has_reached_cluster && self_of(a) == NULL && autopilot_leader(a) == NULL) {
        log_warn(
            "this machine was admitted, but has not received the member list. If its cluster was "
            "lost or restored, stop it, move its data directory aside, and start it again",
            LOG_STR("last-response", r.reason));
    }
    arena_deinit(&arena);
    pause_start(a);
}

static void request_send(struct autopilot *a, const char *url)
{
    struct autopilot_promotion *p = &a->promotion;
    Cairnpb__JoinRequest request = CAIRNPB__JOIN_REQUEST__INIT;
    request.member_id = core_member_id(a->core);
    request.is_caught_up = p->is_caught_up;
    strv_deinit(&p->urls);
    strv_add(&p->urls, slice_cstr(url));
    struct buf body = BUF_INIT;
    struct net_request q = autopilot_request_encode(&request, core_cluster_id(a->core), &body);
    q.env = a->env;
    q.tls = a->options.tls;
    q.urls = &p->urls;
    q.url_timeout_ms = a->options.request_timeout_ms;
    q.on_response = on_response;
    q.arg = a;
    p->request = net_request_start(&q);
    buf_deinit(&body);
}

static void removal_check(struct autopilot *a)
{
    struct initial_cluster listed;
    ensure(!a->promotion.is_caught_up);
    ensure(initial_cluster_parse(a->options.listed, &listed, NULL) == 0 && listed.count > 0);
    request_send(a, listed.items[a->promotion.next_listed++ % listed.count].urls.items[0]);
    initial_cluster_deinit(&listed);
}

static void on_read(struct core_request *r)
{
    struct autopilot *a = container_of(r, struct autopilot, promotion.read.req);
    struct autopilot_promotion *p = &a->promotion;
    if (a->is_stopped) {
        return;
    }
    const struct member *self = self_of(a), *leader = autopilot_leader(a);
    uint64_t now_ms = env_mono_ms(a->env);
    if (!p->is_caught_up) {
        p->caught_up_ms = p->read_start_ms;
    }
    p->is_caught_up = r->err == 0 && now_ms - p->read_start_ms <= READ_MS_MAX && self != NULL &&
                      member_is_started(self);
    if (r->err != 0) {
        removal_check(a);
    } else if (p->is_caught_up && now_ms - p->caught_up_ms >= CAUGHT_UP_MS && leader != NULL) {
        request_send(a, leader->peer_urls.items[0]);
    } else {
        problem_clear(p);
        pause_start(a);
    }
}

/* A voter never becomes a learner again, so the work ends for good. */
static void on_pause_end(struct env_timer *t)
{
    struct autopilot *a = container_of(t, struct autopilot, promotion.timer);
    struct autopilot_promotion *p = &a->promotion;
    const struct member *self = self_of(a);
    if (self != NULL && !self->is_learner) {
        problem_clear(p);
        if (a->options.on_voter != NULL &&
            !a->options.on_voter(a->options.arg, membership_voter_count(core_members(a->core)))) {
            pause_start(a);
        }
        return;
    }
    p->read_start_ms = env_mono_ms(a->env);
    core_request_init(&p->read.req, CORE_BARRIER);
    p->read.req.on_reply = on_read;
    driver_submit(a->options.driver, &p->read.req);
}

void autopilot_start(struct autopilot *a)
{
    a->promotion.timer.fire = on_pause_end;
    pause_start(a);
}

const char *autopilot_promotion_problem(const struct autopilot *a)
{
    return a->promotion.problem;
}

/* The core completes a pending read when it stops. */
void autopilot_promotion_stop(struct autopilot *a)
{
    a->env->exec->ops->timer_stop(a->env->exec, &a->promotion.timer);
    net_request_cancel(a->promotion.request);
    a->promotion.request = NULL;
}

void autopilot_promotion_deinit(struct autopilot *a)
{
    strv_deinit(&a->promotion.urls);
    mem_free(a->promotion.problem);
}
