/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a requested membership change and proposes it as a ConfChange entry (peer-protocol 4.5,
 * 6.6).
 *
 * As in etcd, the quorum safety checks use the local view of the member that received the request.
 * Rules that depend only on the member list are checked by all members when the entry is applied
 * (cluster.c).
 */
#include <inttypes.h>

#include "base/failpoint.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "core/internal.h"

static size_t quorum(size_t voters)
{
    ensure(voters > 0);
    return voters / 2 + 1;
}

static uint64_t healthy_since(const struct core *c)
{
    return c->now_ms > CORE_HEALTHY_MS ? c->now_ms - CORE_HEALTHY_MS : 0;
}

static int reject(const struct core *c, const struct core_member_change *r, int err,
                  const char *what)
{
    ensure(err_is_rpc(err));
    /* etcd uses this field name for a promotion too. */
    log_warn(what, LOG_HEX("local-member-id", c->member_id),
             LOG_HEX("requested-member-remove-id", r->member_id), LOG_ERR(err));
    return err;
}

static int reject_add(const struct core *c, const struct core_member_change *r, int err,
                      const char *what)
{
    ensure(err_is_rpc(err));
    struct buf member = BUF_INIT;
    buf_printf(&member, "{ID:%" PRIx64 " RaftAttributes:{PeerURLs:[",
               member_id_compute(r->peer_urls, "", r->unix_s));
    strv_join(&member, r->peer_urls, " ");
    buf_printf(&member, "] IsLearner:%s} Attributes:{Name: ClientURLs:[]}}",
               r->op == CORE_MEMBER_ADD_LEARNER ? "true" : "false");
    log_warn(what, LOG_HEX("local-member-id", c->member_id),
             LOG_STR("requested-member-add", buf_cstr(&member)), LOG_ERR(err));
    buf_deinit(&member);
    return err;
}

static int reject_lagging_learner(const struct core_member_change *r, double ready)
{
    struct buf text = BUF_INIT;
    gocompat_json_float(&text, ready);
    log_error("rejecting promote learner: learner is not ready",
              LOG_JSON("learner-ready-percent", buf_cstr(&text)),
              LOG_JSON("ready-percent-threshold", "0.9"), LOG_HEX("learner-id", r->member_id));
    buf_deinit(&text);
    return ERR_RPC_LEARNER_NOT_READY;
}

static int check_add(const struct core *c, const struct core_member_change *r)
{
    ensure(r->op == CORE_MEMBER_ADD || r->op == CORE_MEMBER_ADD_LEARNER);
    const struct membership *ms = state_machine_members(c->machine);
    if (r->op == CORE_MEMBER_ADD && !membership_is_ready_to_add_voter(ms)) {
        return reject_add(c, r, ERR_RPC_MEMBER_NOT_ENOUGH_STARTED,
                          "rejecting member add request; not enough healthy members");
    }
    size_t voters = membership_voter_count(ms);
    if (voters > 1 && replica_connected_voters(c->replica, healthy_since(c)) < quorum(voters + 1)) {
        return reject_add(c, r, ERR_RPC_UNHEALTHY,
                          "rejecting member add request; local member has not been connected to "
                          "majority peers, reconfigure breaks active quorum");
    }
    return 0;
}

static int check_remove(const struct core *c, const struct core_member_change *r)
{
    ensure(r->op == CORE_MEMBER_REMOVE);
    const struct membership *ms = state_machine_members(c->machine);
    const struct member *m = membership_find(ms, r->member_id);
    if (m != NULL && m->is_learner) {
        return 0;
    }
    if (!membership_is_ready_to_remove_voter(ms, r->member_id)) {
        return reject(c, r, ERR_RPC_MEMBER_NOT_ENOUGH_STARTED,
                      "rejecting member remove request; not enough healthy members");
    }
    if (r->member_id != c->member_id && replica_active_since_ms(c->replica, r->member_id) == 0) {
        return 0; /* a member that is down does not contribute to the quorum */
    }
    size_t left = 1 + (membership_voter_count(ms) - 1) / 2;
    size_t active = replica_connected_voters(c->replica, healthy_since(c));
    if (active < left + 1) {
        log_warn("rejecting member remove request; local member has not been connected to "
                 "all peers, reconfigure breaks active quorum",
                 LOG_HEX("local-member-id", c->member_id),
                 LOG_HEX("requested-member-remove", r->member_id), LOG_U64("active-peers", active),
                 LOG_ERR(ERR_RPC_UNHEALTHY));
        return ERR_RPC_UNHEALTHY;
    }
    return 0;
}

/* Runs only on the leader, because only it knows a learner's progress. */
static int check_promote(const struct core *c, const struct core_member_change *r)
{
    ensure(r->op == CORE_MEMBER_PROMOTE);
    struct raft_member_status st[2 * RAFT_MEMBERS_MAX];
    if (!replica_is_leader(c->replica)) {
        return ERR_RPC_NOT_LEADER;
    }
    size_t count = replica_progress(c->replica, st, ARRAY_LEN(st));
    bool is_found = false;
    raft_index match = 0, own = 0;
    for (size_t i = 0; i < count && i < ARRAY_LEN(st); i++) {
        if (st[i].id == r->member_id) {
            is_found = true;
            match = st[i].match;
        }
        own = st[i].id == c->member_id ? st[i].match : own;
    }
    if (!is_found) {
        return ERR_RPC_MEMBER_NOT_FOUND;
    }
    if ((double)match < (double)own * 0.9) {
        return reject_lagging_learner(r, (double)match / (double)own);
    }
    if (c->config.strict_reconfig_check &&
        !membership_is_ready_to_promote(state_machine_members(c->machine))) {
        return reject(c, r, ERR_RPC_MEMBER_NOT_ENOUGH_STARTED,
                      "rejecting member promote request; not enough healthy members");
    }
    return 0;
}

static int check_change(const struct core *c, const struct core_member_change *r)
{
    FAILPOINT(afterIsMemberExist);
    switch (r->op) {
    case CORE_MEMBER_ADD:
    case CORE_MEMBER_ADD_LEARNER: return c->config.strict_reconfig_check ? check_add(c, r) : 0;
    case CORE_MEMBER_REMOVE: return c->config.strict_reconfig_check ? check_remove(c, r) : 0;
    case CORE_MEMBER_PROMOTE: return check_promote(c, r);
    case CORE_MEMBER_UPDATE: return 0;
    }
    return ERR_INVALID;
}

/* ---- the entry ---- */

/* Encodes the JSON context of the change. For an add, it also computes the new member's ID. */
static void encode_context(struct core_member_change *r, struct buf *json)
{
    ensure(r->op != CORE_MEMBER_REMOVE); /* a removal has no context */
    struct member m;
    bool is_add = r->op == CORE_MEMBER_ADD || r->op == CORE_MEMBER_ADD_LEARNER;
    if (r->op == CORE_MEMBER_PROMOTE) {
        member_promote_json(json, r->member_id);
        return;
    }
    member_init(&m);
    strv_copy(&m.peer_urls, r->peer_urls);
    if (is_add) {
        r->member_id = member_id_compute(r->peer_urls, "", r->unix_s);
        m.is_learner = r->op == CORE_MEMBER_ADD_LEARNER;
    }
    m.id = r->member_id;
    member_json(json, &m);
    member_deinit(&m);
}

static enum raft_conf_change_type change_type(enum core_member_op op)
{
    switch (op) {
    case CORE_MEMBER_ADD:
    case CORE_MEMBER_PROMOTE: return RAFT_CONF_ADD_NODE;
    case CORE_MEMBER_ADD_LEARNER: return RAFT_CONF_ADD_LEARNER;
    case CORE_MEMBER_REMOVE: return RAFT_CONF_REMOVE_NODE;
    case CORE_MEMBER_UPDATE: return RAFT_CONF_UPDATE_NODE;
    }
    ensure(false);
    return RAFT_CONF_ADD_NODE;
}

static int entry_propose(struct core *c, struct core_member_change *r)
{
    struct buf json = BUF_INIT, bytes = BUF_INIT;
    if (r->op != CORE_MEMBER_REMOVE) {
        encode_context(r, &json);
    }
    r->req.id = core_new_id(c);
    const struct raft_conf_change cc = {
        .id = r->req.id,
        .type = change_type(r->op),
        .node_id = r->member_id,
        .context = buf_slice(&json),
    };
    raftpb_conf_change_encode(&bytes, &cc, c->config.compat->rules->encoding);
    int err = membership_limits_check(core_members(c), &cc);
    if (err == 0) {
        err = core_propose_change(c, &r->req, buf_slice(&bytes));
    } else {
        log_warn("rejecting membership change; a cluster needs 1 to 64 voters and at most 64 "
                 "learners",
                 LOG_HEX("member-id", r->member_id));
    }
    buf_deinit(&json);
    buf_deinit(&bytes);
    return err;
}

static void propose(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    struct core_member_change *change = core_member_change_of(r);
    int err = check_change(c, change);
    if (err == 0) {
        r->deadline_ms = UINT64_MAX; /* no timeout, as in etcd */
        err = entry_propose(c, change);
    }
    if (err != 0) {
        core_reply_with_rev(c, r, err);
    }
}

void core_conf_request(struct core *c, struct core_request *r)
{
    if (core_member_change_of(r)->op == CORE_MEMBER_PROMOTE) {
        core_catch_up(c, r, propose); /* the learner's addition may not be applied yet */
    } else {
        propose(c, r);
    }
}
