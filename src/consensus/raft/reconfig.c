/* SPDX-License-Identifier: Apache-2.0
 *
 * Membership changes: validates proposed conf changes and activates applied ones (thesis chapter
 * 4).
 *
 * As in etcd, a configuration takes effect when its entry is applied. In the thesis it takes effect
 * when the entry is appended.
 */
#include "base/thread_role.h"
#include "raft/internal.h"

enum { SINGLE_MEMBER_LOG_DIVISOR = 8 };

static void catch_up_members(struct raft *r);

enum raft_changer_error raft_members_restore(const struct raft *r, const struct raft_conf_state *cs,
                                             raft_index last_index, struct raft_members *out)
{
    struct raft_changer changer = {out, last_index, r->config.inflight_max,
                                   r->config.inflight_bytes_max};
    *out = (struct raft_members){0};
    return raft_changer_restore(&changer, cs);
}

int raft_apply_conf_change(struct raft *r, const struct raft_conf_change_v2 *cc,
                           struct raft_conf_state *out_conf)
{
    struct raft_members changed = r->tracker.members;
    struct raft_changer changer = {&changed, raft_log_last(&r->log), r->config.inflight_max,
                                   r->config.inflight_bytes_max};
    enum raft_changer_error err;
    bool auto_leave = false;
    assert_thread(THREAD_MAIN);
    ensure(cc->count <= RAFT_MEMBERS_MAX);
    raft_outbox_recycle(&r->outbox);
    if (raft_conf_change_leaves_joint(cc)) {
        err = raft_changer_leave_joint(&changer);
    } else if (raft_conf_change_enters_joint(cc, &auto_leave)) {
        err = raft_changer_enter_joint(&changer, auto_leave, cc->changes, cc->count);
    } else {
        err = raft_changer_simple(&changer, cc->changes, cc->count);
    }
    if (err != RAFT_CHANGER_OK) {
        return ERR_INVALID;
    }
    raft_switch_config(r, &changed);
    *out_conf = r->tracker.members.conf;
    return 0;
}

void raft_conf_state(const struct raft *r, struct raft_conf_state *out_conf)
{
    *out_conf = r->tracker.members.conf;
}

/* A single-member cluster never sends old entries, so it needs less memory for the log. */
static void update_log_limit(struct raft *r)
{
    const struct raft_members *m = &r->tracker.members;
    bool is_single_member = m->count == 1 && m->list[0].id == r->config.id;
    r->log.bytes_max = r->config.log_bytes_max / (is_single_member ? SINGLE_MEMBER_LOG_DIVISOR : 1);
}

void raft_switch_config(struct raft *r, const struct raft_members *members)
{
    ensure(raft_members_are_consistent(members));
    raft_tracker_replace(&r->tracker, members);
    update_log_limit(r);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_CONFIG, r->config.id);
    const struct raft_progress *self = raft_members_get(&r->tracker.members, r->config.id);
    r->is_learner = self != NULL && self->is_learner;
    if (r->role != RAFT_LEADER) {
        return;
    }
    if (self == NULL || r->is_learner) {
        /* The leader was removed or demoted (Raft paper 6, thesis 4.2.2). Without
         * step_down_on_removal it continues to lead a cluster in which it has no vote. */
        if (r->config.step_down_on_removal) {
            raft_become_follower(r, r->term, 0);
        }
        return;
    }
    if (r->tracker.members.conf.voters.count > 0) {
        catch_up_members(r);
    }
}

/* The new quorum may commit more entries. New members are probed without waiting for a
 * heartbeat. */
static void catch_up_members(struct raft *r)
{
    struct raft_members *m = &r->tracker.members;
    ensure(r->role == RAFT_LEADER);
    if (raft_maybe_commit(r)) {
        raft_broadcast_append(r);
    } else {
        for (uint32_t i = 0; i < m->count; i++) {
            if (m->list[i].id != r->config.id) {
                (void)raft_maybe_send_append(r, &m->list[i], false);
            }
        }
    }
    if (r->transferee != 0 && !raft_members_is_voter(m, r->transferee)) {
        r->transferee = 0;
    }
}

int raft_conf_proposal_check(struct raft *r, const struct raft_entry *e, raft_index index,
                             bool *out_keep)
{
    struct raft_conf_change_v2 cc;
    ensure(e->type != RAFT_ENTRY_NORMAL);
    ensure(index > raft_log_last(&r->log));
    if (raft_conf_change_decode(e->type, e->data, &cc) != 0) {
        return raft_drop(r, RAFT_DROP_BAD_CONF_CHANGE);
    }
    /* Thesis 4.1: only one configuration change may be in progress at a time. */
    bool is_pending = r->pending_conf_index > r->log.applied;
    bool is_joint = r->tracker.members.conf.voters_outgoing.count > 0;
    bool wants_leave = cc.count == 0;
    bool is_rejected = is_pending || is_joint != wants_leave;
    *out_keep = !is_rejected || r->config.no_conf_validation;
    if (*out_keep) {
        r->pending_conf_index = index;
    } else if (is_pending) {
        RAFT_TRACE_WITH_SUBJECT(&r->tracer, RAFT_TRACE_CONF_PENDING, &cc, r->config.id,
                                r->pending_conf_index, r->log.applied);
    } else {
        RAFT_TRACE_WITH_SUBJECT(&r->tracer,
                                is_joint ? RAFT_TRACE_CONF_JOINT : RAFT_TRACE_CONF_EMPTY, &cc,
                                r->config.id);
    }
    return 0;
}

/* Raft paper 6: the second phase of joint consensus, proposed as an empty ConfChangeV2. */
void raft_maybe_auto_leave(struct raft *r)
{
    struct raft_entry leave = {.type = RAFT_ENTRY_CONF_CHANGE_V2};
    if (!r->tracker.members.conf.auto_leave || r->log.applied < r->pending_conf_index ||
        r->role != RAFT_LEADER) {
        return;
    }
    struct raft_message m = {
        .type = RAFT_MSG_PROP, .from = r->config.id, .entries = &leave, .entry_count = 1};
    if (raft_on_propose(r, &m) == 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_AUTO_LEAVE, 0);
    } else {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_AUTO_LEAVE_DROPPED, 0);
    }
}
