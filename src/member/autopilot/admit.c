/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader's handling of /cairn/join, one request at a time.
 *
 *     linearizable read -> verify the machine -> decide -> remove the old ID -> add a learner
 *                       -> promote, if the caller is a learner
 *
 * Any failure ends the request with a reason. Invariants (docs/internals/join.md):
 * - J1 A new ID leaves this member only in the response to the request that added it.
 * - J2 Only the ID that was noted before the machine was verified is removed.
 */
#include <inttypes.h>
#include <stdarg.h>

#include "autopilot/decide.h"
#include "autopilot/internal.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "core/conditions.h"
#include "membership/machine_status.h"

enum { PROBE_TIMEOUT_MS = 2000 };

static struct autopilot *owner_of(struct core_request *r)
{
    return container_of(r, struct autopilot, admission.step.req);
}

/* ---- responses ---- */

static void reply(struct peer_request *request, const Cairnpb__JoinResponse *response)
{
    struct buf body = BUF_INIT;
    wire_pb_append(&body, &response->base);
    peer_reply_protobuf(request, buf_slice(&body));
    buf_deinit(&body);
}

static void finish(struct autopilot *a, uint64_t member_id, struct slice reason)
{
    struct autopilot_admission *d = &a->admission;
    ensure(d->request != NULL && !d->is_in_core && d->probe == NULL);
    ensure((member_id == 0) != (reason.len == 0));
    Cairnpb__JoinResponse response = CAIRNPB__JOIN_RESPONSE__INIT;
    response.member_id = member_id;
    response.reason = wire_pb_string(&d->arena, reason);
    reply(d->request, &response);
    d->request = NULL;
    strv_deinit(&d->urls);
    arena_reset(&d->arena);
}

PRINTF_LIKE(2, 3) static void refuse(struct autopilot *a, const char *format, ...)
{
    struct buf reason = BUF_INIT;
    va_list ap;
    va_start(ap, format);
    buf_vprintf(&reason, format, ap);
    va_end(ap);
    finish(a, 0, buf_slice(&reason));
    buf_deinit(&reason);
}

/* ---- requests to the core ---- */

/* A membership change has no timeout of its own, and Raft drops one while another is pending. */
static void on_deadline(struct env_timer *t)
{
    struct autopilot *a = container_of(t, struct autopilot, admission.timer);
    ensure(a->admission.is_in_core);
    driver_cancel(a->options.driver, &a->admission.step.req);
}

static void step_submit(struct autopilot *a, void (*on_reply)(struct core_request *r))
{
    struct autopilot_admission *d = &a->admission;
    ensure(!d->is_in_core);
    if (a->is_stopped || !core_is_leader(a->core)) {
        refuse(a, "the leader changed during the request");
        return;
    }
    d->is_in_core = true;
    d->step.req.on_reply = on_reply;
    a->env->exec->ops->timer_start(a->env->exec, &d->timer, a->options.request_timeout_ms);
    driver_submit(a->options.driver, &d->step.req);
}

static void step_end(struct autopilot *a)
{
    int *err = &a->admission.step.req.err;
    *err = *err == ERR_RPC_CONTEXT_CANCELED ? ERR_TIMED_OUT : *err; /* by on_deadline */
    a->admission.is_in_core = false;
    a->env->exec->ops->timer_stop(a->env->exec, &a->admission.timer);
}

static void change_submit(struct autopilot *a, enum core_member_op op, uint64_t member_id,
                          void (*on_reply)(struct core_request *r))
{
    struct core_member_change *change = &a->admission.step.change;
    uint64_t salt;
    core_request_init(&change->req, CORE_CONF_CHANGE);
    change->op = op;
    change->member_id = member_id;
    change->peer_urls = &a->admission.urls;
    /* With the time instead, two admissions in one second would yield the same ID. */
    a->env->rand->ops->fill(a->env->rand, &salt, sizeof(salt));
    change->unix_s = (int64_t)(salt >> 1);
    step_submit(a, on_reply);
}

/* Records the outcome of a change. Returns false if it failed, which ends the request. */
static bool change_end(struct autopilot *a, const char *verb)
{
    struct autopilot_admission *d = &a->admission;
    const struct core_member_change *change = &d->step.change;
    step_end(a);
    int err = change->req.err;
    if (change->req.id != 0) { /* it was proposed */
        const struct autopilot_change record = {.op = change->op,
                                                .member_id = change->member_id,
                                                .name = d->in.name,
                                                .peer_url = d->in.peer_url,
                                                .from = d->from,
                                                .certificate = d->certificate,
                                                .is_applied = err == 0};
        a->options.on_change(a->options.arg, &record);
        log_info("membership change for --join", LOG_STR("change", verb),
                 LOG_HEX("member-id", change->member_id), LOG_STR("name", d->in.name),
                 LOG_STR("peer-url", d->in.peer_url), LOG_STR("remote-addr", d->from),
                 LOG_STR("result", err == 0 ? "applied" : err_text(err)));
    }
    if (err != 0) {
        refuse(a, "the leader could not %s the member: %s", verb, err_text(err));
    }
    return err == 0;
}

/* ---- admission ---- */

static void on_added(struct core_request *r)
{
    struct autopilot *a = owner_of(r);
    if (change_end(a, "add")) {
        FAILPOINT(joinAfterAdd);
        finish(a, a->admission.step.change.member_id, SLICE_NULL); /* J1 */
    }
}

static void on_removed(struct core_request *r)
{
    struct autopilot *a = owner_of(r);
    if (change_end(a, "remove")) {
        FAILPOINT(joinAfterRemove);
        change_submit(a, CORE_MEMBER_ADD_LEARNER, 0, on_added);
    }
}

static size_t stable_voter_count(const struct autopilot *a, uint64_t now_ms)
{
    const struct membership *members = core_members(a->core);
    size_t count = 0;
    for (size_t i = 0; i < members->count; i++) {
        const struct member *m = &members->members[i];
        uint64_t since_ms = core_peer_connected_since_ms(a->core, m->id);
        count += !m->is_learner && (m->id == core_member_id(a->core) ||
                                    (since_ms != 0 && since_ms + AUTOPILOT_STABLE_MS < now_ms));
    }
    return count;
}

static void decide(struct autopilot *a)
{
    struct autopilot_admission *d = &a->admission;
    const struct member *old = membership_find(core_members(a->core), d->old_id);
    struct autopilot_removal *last = &d->last_removal[old != NULL && old->is_learner];
    uint64_t now_ms = env_mono_ms(a->env);
    struct buf reason = BUF_INIT;
    const struct autopilot_facts facts = {
        .members = core_members(a->core),
        .name = d->in.name,
        .url = d->in.peer_url,
        .old_id = d->old_id,
        .is_old_connected = d->old_id == core_member_id(a->core) ||
                            core_peer_connected_since_ms(a->core, d->old_id) != 0,
        .is_removal_paused = last->member_id != 0 && last->member_id != d->old_id &&
                             now_ms < last->at_ms + AUTOPILOT_REMOVAL_PAUSE_MS,
        .stable_voters = stable_voter_count(a, now_ms),
        .max_learners = u64_min(a->options.max_learners, d->in.max_learners),
    };
    if (!autopilot_decide(&facts, &reason)) {
        finish(a, 0, buf_slice(&reason));
    } else if (old == NULL) {
        change_submit(a, CORE_MEMBER_ADD_LEARNER, 0, on_added);
    } else {
        *last = (struct autopilot_removal){d->old_id, now_ms};
        change_submit(a, CORE_MEMBER_REMOVE, d->old_id, on_removed); /* J2 */
    }
    buf_deinit(&reason);
}

static bool is_caller(const struct autopilot_admission *d, const struct net_response *response)
{
    struct machine_status status;
    return machine_status_decode(response->body, &status) == 0 &&
           slice_equal_cstr(status.name, d->in.name) && status.request_nonce == d->in.nonce;
}

static void on_probed(void *arg, const struct net_response *response)
{
    struct autopilot *a = arg;
    struct autopilot_admission *d = &a->admission;
    d->probe = NULL;
    if (response->err != 0 || response->status == 403) {
        struct buf cause = BUF_INIT;
        autopilot_failure_describe(response, &cause);
        refuse(a, "the leader cannot reach this machine at %s: %s", d->in.peer_url,
               buf_cstr(&cause));
        buf_deinit(&cause);
    } else if (!is_caller(d, response)) {
        refuse(a,
               "the leader reaches another process at %s. Check this machine's name and its "
               "address in --join, and whether DNS is outdated",
               d->in.peer_url);
    } else {
        decide(a);
    }
}

/* Only a machine without data publishes a nonce, and only the caller knows this one. */
static void probe(struct autopilot *a)
{
    struct autopilot_admission *d = &a->admission;
    const struct member *old = autopilot_member_at(core_members(a->core), d->in.peer_url);
    d->old_id = old == NULL ? 0 : old->id;
    strv_add(&d->urls, slice_cstr(d->in.peer_url));
    d->probe = net_request_start(&(struct net_request){.env = a->env,
                                                       .tls = a->options.tls,
                                                       .urls = &d->urls,
                                                       .method = "GET",
                                                       .path = MACHINE_STATUS_PATH,
                                                       .url_timeout_ms = PROBE_TIMEOUT_MS,
                                                       .accepts_any_status = true,
                                                       .on_response = on_probed,
                                                       .arg = a});
}

/* ---- promotion ---- */

static void on_promoted(struct core_request *r)
{
    struct autopilot *a = owner_of(r);
    if (change_end(a, "promote")) {
        finish(a, a->admission.in.member_id, SLICE_NULL);
    }
}

/* The name is checked again, because a learner has none until it has started. */
static void promote(struct autopilot *a)
{
    struct autopilot_admission *d = &a->admission;
    const struct member *m = membership_find(core_members(a->core), d->in.member_id);
    struct buf reason = BUF_INIT;
    if (m == NULL || !member_is_started(m) || m->peer_urls.count == 0) {
        refuse(a, "member %" PRIx64 " has not published its name", d->in.member_id);
    } else if (!m->is_learner) {
        finish(a, m->id, SLICE_NULL);
    } else if (!autopilot_is_name_free(core_members(a->core), m->name, m->id, &reason)) {
        finish(a, 0, buf_slice(&reason));
    } else {
        d->in.name = wire_pb_string(&d->arena, slice_cstr(m->name));
        d->in.peer_url = wire_pb_string(&d->arena, slice_cstr(m->peer_urls.items[0]));
        FAILPOINT(joinBeforePromote);
        change_submit(a, CORE_MEMBER_PROMOTE, m->id, on_promoted);
    }
    buf_deinit(&reason);
}

/* ---- a new request ---- */

/* The read proves that the leader has a quorum and that its member list is current. */
static void on_read(struct core_request *r)
{
    struct autopilot *a = owner_of(r);
    step_end(a);
    if (a->is_stopped) {
        refuse(a, "the leader is stopping");
    } else if (r->err != 0) {
        refuse(a, "the leader cannot confirm its quorum (%s). " AUTOPILOT_NO_QUORUM_ADVICE,
               err_text(r->err));
    } else if (a->admission.in.member_id != 0) {
        promote(a);
    } else {
        probe(a);
    }
}

static void begin(struct autopilot *a, struct slice body, struct peer_request *request)
{
    struct autopilot_admission *d = &a->admission;
    ensure(d->request == NULL);
    d->request = request;
    ensure(autopilot_request_decode(body, &d->arena, &d->in) == 0); /* it was decoded before */
    d->from = wire_pb_string(&d->arena, slice_cstr(peer_request_address(request)));
    d->certificate = wire_pb_string(&d->arena, slice_cstr(peer_request_common_name(request)));
    core_request_init(&d->step.req, CORE_BARRIER);
    step_submit(a, on_read);
}

/* Returns why this member does not handle the request now, or NULL if it does. */
static const char *redirect(struct autopilot *a, const Cairnpb__JoinRequest *in,
                            Cairnpb__JoinResponse *out)
{
    const struct member *leader = autopilot_leader(a);
    if (in->member_id != 0 && membership_is_removed(core_members(a->core), in->member_id)) {
        out->is_removed = true;
        return "this member was removed";
    }
    if (in->member_id != 0 && !in->is_caught_up) {
        return "this member has not caught up";
    }
    if (leader == NULL) {
        return "the cluster has no leader. " AUTOPILOT_NO_QUORUM_ADVICE;
    }
    if (!core_is_leader(a->core)) {
        out->leader_url = leader->peer_urls.items[0];
        return "the leader has changed";
    }
    if (a->is_stopped) {
        return "the leader is stopping";
    }
    return a->admission.request != NULL ? "the leader is handling another machine's request" : NULL;
}

void autopilot_respond(struct autopilot *a, struct slice body, struct peer_request *request)
{
    Cairnpb__JoinRequest in;
    Cairnpb__JoinResponse out = CAIRNPB__JOIN_RESPONSE__INIT;
    struct arena arena;
    arena_init(&arena, 0);
    int err = autopilot_request_decode(body, &arena, &in);
    const char *reason = err == 0 ? redirect(a, &in, &out) : NULL;
    if (err != 0) {
        peer_request_fail(request, err);
    } else if (reason != NULL) {
        out.reason = wire_pb_string(&arena, slice_cstr(reason));
        reply(request, &out);
    } else {
        begin(a, body, request);
    }
    arena_deinit(&arena);
}

/* ---- lifecycle ---- */

void autopilot_admission_init(struct autopilot *a)
{
    arena_init(&a->admission.arena, 0);
    a->admission.timer.fire = on_deadline;
}

/* A step in the core keeps its deadline, and then ends the request. */
void autopilot_admission_stop(struct autopilot *a)
{
    struct autopilot_admission *d = &a->admission;
    if (d->probe != NULL) {
        net_request_cancel(d->probe);
        d->probe = NULL;
        refuse(a, "the leader is stopping");
    }
}

void autopilot_admission_deinit(struct autopilot *a)
{
    ensure(a->admission.request == NULL);
    arena_deinit(&a->admission.arena);
}
