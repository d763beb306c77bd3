/* SPDX-License-Identifier: Apache-2.0
 *
 * Leadership transfers that clients request (Maintenance.MoveLeader; Raft thesis 3.10).
 *
 * Raft completes or aborts a transfer within one election timeout, but reports neither. The waiting
 * requests are therefore checked on each tick and each leader change. A request fails as soon as the
 * transfer has another outcome, where etcd waits until the client cancels it. If no leader is
 * elected at all, it fails after the request timeout.
 *
 * Invariant: only a member that was leader when a request arrived queues it.
 */
#include "core/internal.h"

void core_transfers_init(struct core *c)
{
    list_init(&c->transfers.waiting);
}

void core_transfer(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    uint64_t to = core_transfer_of(r)->member_id;
    const struct member *m = membership_find(core_members(c), to);
    r->deadline_ms = c->now_ms + core_request_timeout_ms(c);
    r->header_rev = state_machine_rev(c->machine);
    if (!replica_is_leader(c->replica)) {
        core_reply(c, r, ERR_RPC_NOT_LEADER);
    } else if (m == NULL || m->is_learner) {
        core_reply(c, r, ERR_RPC_BAD_TRANSFEREE);
    } else if (to == c->member_id) {
        core_reply(c, r, 0);
    } else {
        replica_transfer_leadership(c->replica, to);
        r->stage = CORE_STAGE_TRANSFER;
        list_push_back(&c->transfers.waiting, &r->node);
    }
}

/* Returns true if a transfer to `to`, which is not the leader, has ended. */
static bool has_failed(const struct core *c, uint64_t to, bool is_tick)
{
    uint64_t leader = replica_leader(c->replica);
    if (leader != c->member_id) {
        return leader != 0; /* a third member won */
    }
    /* Raft aborted the transfer, or this member was elected again. */
    return is_tick && replica_raft_is_leader(c->replica) && replica_transferee(c->replica) != to;
}

void core_transfers_check(struct core *c, bool is_tick)
{
    LIST_FOREACH (&c->transfers.waiting, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_TRANSFER);
        uint64_t to = core_transfer_of(r)->member_id;
        if (replica_leader(c->replica) == to) {
            replica_log_transfer_finished(c->replica);
            core_reply(c, r, 0);
        } else if (has_failed(c, to, is_tick) || c->now_ms >= r->deadline_ms) {
            core_reply(c, r, ERR_RPC_TIMEOUT_LEADER_TRANSFER);
        }
    }
}

void core_transfers_stop(struct core *c)
{
    ensure(c->is_stopping);
    core_abort_all(c, &c->transfers.waiting, ERR_RPC_STOPPED);
    ensure(list_is_empty(&c->transfers.waiting));
}
