/* SPDX-License-Identifier: Apache-2.0
 *
 * Promotes a learner to a voter. The request goes to the local core, and is forwarded to the
 * leader's peer port if this member is not the leader (peer-protocol 2.13).
 *
 *     local core --NOT_LEADER--> leader --failure--> pause, retry until the request timeout
 *
 * A retry goes to the local core again if this member has become the leader.
 * A promotion that is canceled while the core has its request lives until the core replies.
 */
#include <inttypes.h>
#include <stdio.h>

#include "service/internal.h"

enum { PROMOTE_RETRY_MS = 100, PROMOTE_PATH_MAX = 48 };

struct promotion {
    struct list_node node;
    struct core_member_change change;
    struct service *service;
    uint64_t id;
    struct buf token;
    uint64_t deadline_ms; /* for forwarding and retries; 0 before the first NOT_LEADER */
    struct env_timer timer;
    void *peer_request;
    bool is_in_core;
    /* NULL once canceled */
    void (*on_done)(void *user, int err, const struct membership *members);
    void *user;
};

static void send_to_leader(struct promotion *p);
static void submit_to_core(struct promotion *p);

static struct env *env_of(const struct promotion *p)
{
    return driver_env(p->service->driver);
}

static void finish(struct promotion *p, int err, const struct membership *members)
{
    struct env_exec *exec = env_of(p)->exec;
    if (p->on_done != NULL) {
        p->on_done(p->user, err, members);
    }
    exec->ops->timer_stop(exec, &p->timer);
    list_remove(&p->node);
    buf_deinit(&p->token);
    mem_free(p);
}

static void on_timer(struct env_timer *t)
{
    struct promotion *p = container_of(t, struct promotion, timer);
    struct core_status st;
    core_status(p->service->core, &st);
    if (st.leader == core_member_id(p->service->core) && env_mono_ms(env_of(p)) < p->deadline_ms) {
        submit_to_core(p);
    } else {
        send_to_leader(p);
    }
}

static void retry_later(struct promotion *p)
{
    struct env_exec *exec = env_of(p)->exec;
    exec->ops->timer_start(exec, &p->timer, PROMOTE_RETRY_MS);
}

static void on_reply(void *user, const struct service_peer_response *r)
{
    struct promotion *p = user;
    struct membership members;
    p->peer_request = NULL;
    int err = r->err != 0 ? ERR_AGAIN : member_promote_response_parse(r->status, r->body, &members);
    if (err == ERR_AGAIN) {
        retry_later(p);
        return;
    }
    finish(p, err, err == 0 ? &members : NULL);
    if (err == 0) {
        membership_deinit(&members);
    }
}

/* Returns the leader's peer URLs, or NULL if there is no leader or this member is the leader. */
static const struct strv *leader_urls(const struct promotion *p)
{
    struct core_status st;
    core_status(p->service->core, &st);
    const struct member *m = membership_find(core_members(p->service->core), st.leader);
    return m == NULL || m->id == core_member_id(p->service->core) ? NULL : &m->peer_urls;
}

static void send_to_leader(struct promotion *p)
{
    const struct service_peers *peers = p->service->o.peers;
    uint64_t now = env_mono_ms(env_of(p));
    if (now >= p->deadline_ms) {
        finish(p, ERR_RPC_TIMEOUT, NULL);
        return;
    }
    const struct strv *urls = leader_urls(p);
    if (urls == NULL || urls->count == 0) {
        retry_later(p);
        return;
    }
    char path[PROMOTE_PATH_MAX];
    (void)snprintf(path, sizeof(path), "/members/promote/%" PRIu64, p->id);
    const struct service_peer_request q = {
        .urls = urls,
        .method = "POST",
        .path = path,
        .token = buf_slice(&p->token),
        .timeout_ms = p->deadline_ms - now,
    };
    p->peer_request = peers->send(peers->arg, &q, on_reply, p);
}

static void on_core_reply(struct core_request *r)
{
    struct promotion *p = container_of(r, struct promotion, change.req);
    struct service *s = p->service;
    p->is_in_core = false;
    if (r->err == ERR_RPC_NOT_LEADER && s->o.peers != NULL && p->on_done != NULL) {
        if (p->deadline_ms == 0) {
            p->deadline_ms = env_mono_ms(env_of(p)) + s->o.request_timeout_ms;
        }
        send_to_leader(p);
        return;
    }
    s->promotions_done += r->err == 0;
    finish(p, r->err, core_members(s->core));
}

static void submit_to_core(struct promotion *p)
{
    core_request_init(&p->change.req, CORE_CONF_CHANGE);
    p->change.op = CORE_MEMBER_PROMOTE;
    p->change.member_id = p->id;
    p->change.req.on_reply = on_core_reply;
    p->is_in_core = true;
    driver_submit(p->service->driver, &p->change.req);
}

struct promotion *
promotion_start(struct service *s, uint64_t id, struct slice token,
                void (*on_done)(void *user, int err, const struct membership *members), void *user)
{
    struct promotion *p = mem_zalloc(sizeof(*p));
    p->service = s;
    p->id = id;
    p->timer.fire = on_timer;
    p->on_done = on_done;
    p->user = user;
    buf_append_slice(&p->token, token);
    list_push_back(&s->promotions, &p->node);
    submit_to_core(p);
    return p;
}

uint64_t service_promotion_count(const struct service *s)
{
    return s->promotions_done;
}

void promotion_cancel(struct promotion *p)
{
    const struct service_peers *peers = p->service->o.peers;
    p->on_done = NULL;
    if (p->is_in_core) {
        driver_cancel(p->service->driver, &p->change.req);
        return;
    }
    if (p->peer_request != NULL) {
        peers->cancel(peers->arg, p->peer_request);
    }
    finish(p, ERR_RPC_CONTEXT_CANCELED, NULL);
}

void promotions_stop(struct service *s)
{
    const struct service_peers *peers = s->o.peers;
    LIST_FOREACH (&s->promotions, n) {
        struct promotion *p = LIST_ENTRY(n, struct promotion, node);
        if (p->is_in_core) {
            continue; /* completes when the core stops */
        }
        if (p->peer_request != NULL) {
            peers->cancel(peers->arg, p->peer_request);
        }
        finish(p, ERR_RPC_STOPPED, NULL);
    }
}
