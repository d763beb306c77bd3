/* SPDX-License-Identifier: Apache-2.0
 *
 * Linearizable reads with the ReadIndex protocol (Raft paper 8, thesis 6.4).
 *
 * The leader records its commit index, confirms with a round of heartbeats that it still leads, and
 * returns that index. The requesting member serves the read once it has applied the index.
 * Followers forward their requests to the leader.
 */
#include "raft/internal.h"

static int read_as_leader(struct raft *r, const struct raft_message *m);
static void respond(struct raft *r, const struct raft_read_request *req, raft_index index);
static void start_read(struct raft *r, const struct raft_read_request *req);

int raft_on_read_index(struct raft *r, const struct raft_message *m)
{
    if (r->role == RAFT_LEADER) {
        return read_as_leader(r, m);
    }
    if (r->role != RAFT_FOLLOWER || r->leader == 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_READ_NO_LEADER, r->config.id, r->term);
        return raft_drop(r, RAFT_DROP_NO_LEADER);
    }
    struct raft_message forward = *m; /* keeps `from`, so the requester gets the response */
    forward.to = r->leader;
    forward.term = 0;
    forward.entry_count = 0;
    raft_send(r, &forward);
    return 0;
}

int raft_on_read_index_resp(struct raft *r, const struct raft_message *m)
{
    ensure(m->term == r->term);
    /* An unverified leader may belong to a diverged history (follower.c), and local state must not
     * be served under its index. The caller retries reads that get no response. */
    bool is_same_history = r->leader_log_verified || m->index > r->log.committed;
    if (r->role == RAFT_FOLLOWER && is_same_history) {
        raft_outbox_push_read(&r->outbox, m->index, &m->context);
    }
    return 0;
}

/* Called after the commit index advanced. */
void raft_release_deferred_reads(struct raft *r)
{
    struct raft_readonly *ro = &r->reads;
    size_t n = ro->before_first_commit.len;
    ensure(r->role == RAFT_LEADER);
    if (n == 0 || raft_log_term_or_zero(&r->log, r->log.committed) != r->term) {
        return;
    }
    ro->before_first_commit.len = 0;
    for (size_t i = 0; i < n; i++) {
        start_read(r, &ro->before_first_commit.data[i]);
    }
}

void raft_reads_confirm(struct raft *r, uint64_t from, const struct raft_context *context)
{
    size_t n;
    ensure(r->role == RAFT_LEADER);
    if (r->config.read_mode != RAFT_READ_SAFE || context->len == 0) {
        return;
    }
    raft_readonly_ack(&r->reads, from, context);
    const struct raft_read_request *req =
        raft_readonly_advance(&r->reads, &r->tracker.members.conf, &n);
    for (size_t i = 0; i < n; i++) {
        respond(r, &req[i], req[i].index);
    }
}

/* etcd responds immediately in a single-voter cluster. That can be a stale read in two cases, which
 * are excluded here: before the first commit of the term (the commit index is saved lazily, so it
 * may be too low after a restart), and on a leader that is not the remaining voter. */
static int read_as_leader(struct raft *r, const struct raft_message *m)
{
    struct raft_read_request req = {m->from, 0, m->context};
    ensure(r->leader == r->config.id);
    if (raft_readonly_is_full(&r->reads)) {
        return raft_drop(r, RAFT_DROP_TOO_MANY_READS);
    }
    /* Thesis 6.4, step 1: wait until an entry of the current term is committed. */
    if (raft_log_term_or_zero(&r->log, r->log.committed) != r->term) {
        raft_readonly_defer(&r->reads, &req);
    } else {
        start_read(r, &req);
    }
    return 0;
}

static void respond(struct raft *r, const struct raft_read_request *req, raft_index index)
{
    ensure(index <= r->log.committed);
    if (req->from == 0 || req->from == r->config.id) {
        raft_outbox_push_read(&r->outbox, index, &req->context);
        return;
    }
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_READ_INDEX_RESP,
                                        .to = req->from,
                                        .index = index,
                                        .context = req->context});
}

static void start_read(struct raft *r, const struct raft_read_request *req)
{
    struct raft_read_request pending = *req;
    ensure(r->role == RAFT_LEADER);
    bool is_only_voter = raft_tracker_is_singleton(&r->tracker) &&
                         raft_members_is_voter(&r->tracker.members, r->config.id);
    /* A sole voter is its own quorum. A lease replaces the heartbeats (thesis 6.4.1). */
    if (is_only_voter || r->config.read_mode == RAFT_READ_LEASE_BASED) {
        respond(r, req, r->log.committed);
        return;
    }
    /* Thesis 6.4, steps 2 and 3: record the commit index, then confirm leadership. */
    pending.index = r->log.committed;
    raft_readonly_add(&r->reads, &pending);
    struct raft_context context = raft_readonly_context(&r->reads);
    raft_readonly_ack(&r->reads, r->config.id, &context); /* the leader's own confirmation */
    raft_broadcast_heartbeat(r);
}
