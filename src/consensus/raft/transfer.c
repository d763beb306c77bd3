/* SPDX-License-Identifier: Apache-2.0
 *
 * Leadership transfer (thesis 3.10).
 *
 * The leader stops accepting proposals, brings the transferee's log up to date and sends it
 * MsgTimeoutNow. The transferee then starts an election immediately.
 */
#include "raft/internal.h"

static void transfer_as_leader(struct raft *r, uint64_t to);
static void start_transfer(struct raft *r, struct raft_progress *pr);

/* `m->from` is the transferee, not the sender. */
int raft_on_transfer_leader(struct raft *r, const struct raft_message *m)
{
    if (r->role == RAFT_LEADER) {
        transfer_as_leader(r, m->from);
    } else if (r->role == RAFT_FOLLOWER && r->leader == 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_NO_LEADER, r->config.id, r->term);
    } else if (r->role == RAFT_FOLLOWER) {
        raft_send(r, &(struct raft_message){
                         .type = RAFT_MSG_TRANSFER_LEADER, .from = m->from, .to = r->leader});
    }
    return 0;
}

void raft_send_timeout_now(struct raft *r, uint64_t to)
{
    ensure(r->role == RAFT_LEADER);
    ensure(to == r->transferee);
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_TIMEOUT_NOW, .to = to});
}

static void transfer_as_leader(struct raft *r, uint64_t to)
{
    uint64_t id = r->config.id;
    struct raft_progress *pr = raft_leader_progress(r, to);
    ensure(r->leader == id);
    if (pr == NULL) {
        return;
    }
    if (pr->is_learner) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_LEARNER, id);
        return;
    }
    if (r->transferee == to) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_SAME, id, r->term, to);
        return;
    }
    if (r->transferee != 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_ABORTED, id, r->term, r->transferee);
        r->transferee = 0;
    }
    if (to == id) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_SELF, id);
        return;
    }
    start_transfer(r, pr);
}

/* Restarts the election timer, because the transfer is aborted after one election timeout. */
static void start_transfer(struct raft *r, struct raft_progress *pr)
{
    ensure(pr->id != r->config.id);
    ensure(!pr->is_learner);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_STARTED, r->config.id, r->term, pr->id);
    r->election_elapsed = 0;
    r->transferee = pr->id;
    /* Thesis 3.10: the transferee needs the complete log before it can campaign. */
    if (pr->match == raft_log_last(&r->log)) {
        raft_send_timeout_now(r, pr->id);
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_IMMEDIATE, r->config.id, pr->id);
    } else {
        (void)raft_maybe_send_append(r, pr, true);
    }
}
