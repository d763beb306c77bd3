/* SPDX-License-Identifier: Apache-2.0
 *
 * Proposals: a leader appends them to its log (Raft paper 5.3), and a follower forwards them to the
 * leader (thesis 6.2).
 *
 * An ordinary proposal may be forwarded again, so it can commit in any later term. A *bound* one,
 * which is a Cairn extension, names a term in `log_term`. Only the leader of that term appends it,
 * and no member passes it on. Its sender can therefore tell when it has been lost.
 *
 * A leader offers this by repeating its term in the `log_term` of its heartbeats. Its machine may
 * restart as etcd before a bound proposal arrives. The proposal therefore carries the
 * previous term as its `term`, which makes those ignore it as stale.
 */
#include "raft/internal.h"

static int propose_as_leader(struct raft *r, const struct raft_message *m);

int raft_on_propose(struct raft *r, const struct raft_message *m)
{
    ensure(m->entry_count > 0);
    if (r->role == RAFT_LEADER) {
        return propose_as_leader(r, m);
    }
    if (r->role != RAFT_FOLLOWER || r->leader == 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_DROP_NO_LEADER, r->config.id, r->term);
        return raft_drop(r, RAFT_DROP_NO_LEADER);
    }
    struct raft_message forward = *m;
    forward.to = r->leader;
    forward.term = 0;
    for (size_t i = 0; i < m->entry_count; i++) {
        raft_outbox_retain(&r->outbox, m->entries[i].owner);
    }
    raft_send(r, &forward);
    return 0;
}

bool raft_can_bind(const struct raft *r)
{
    return r->role == RAFT_LEADER || (r->role == RAFT_FOLLOWER && r->leader != 0 &&
                                      r->binding_term == r->term && r->term > 1);
}

int raft_on_bound_proposal(struct raft *r, const struct raft_message *m)
{
    return r->role == RAFT_LEADER && m->log_term == r->term ? propose_as_leader(r, m) : 0;
}

/* Copies `entries` into reserved slots and assigns the current term and the next indexes. */
static void fill_slots(const struct raft *r, struct raft_entry *slots,
                       const struct raft_entry *entries, size_t count)
{
    raft_index last = raft_log_last(&r->log);
    ensure(count > 0);
    for (size_t i = 0; i < count; i++) {
        slots[i] = entries[i];
        slots[i].term = r->term;
        slots[i].index = last + 1 + i;
    }
}

/* Adds the filled slots to the log unless they would exceed uncommitted_bytes_max. A batch of any
 * size is accepted if nothing is outstanding. Entries without a payload (a new leader's no-op, an
 * automatic leave) are always accepted. */
static bool publish_slots(struct raft *r, const struct raft_entry *slots, size_t count)
{
    uint64_t payload = 0;
    ensure(r->role == RAFT_LEADER); /* S2 */
    for (size_t i = 0; i < count; i++) {
        payload += slots[i].data.len;
    }
    uint64_t max = r->config.uncommitted_bytes_max;
    if (r->uncommitted_bytes > 0 && payload > 0 &&
        (payload > max || r->uncommitted_bytes > max - payload)) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_DROP_UNCOMMITTED, r->config.id);
        return false;
    }
    r->uncommitted_bytes += payload;
    raft_log_publish(&r->log, count);
    /* Thesis 10.2.1: the leader acknowledges its own entries once they are durable. */
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_APP_RESP,
                                        .to = r->config.id,
                                        .index = raft_log_last(&r->log)});
    return true;
}

bool raft_append_entries(struct raft *r, const struct raft_entry *entries, size_t count)
{
    ensure(r->role == RAFT_LEADER);
    struct raft_entry *slots = raft_log_reserve(&r->log, count);
    fill_slots(r, slots, entries, count);
    return publish_slots(r, slots, count);
}

/* Replaces conf changes that are not allowed now with empty entries, so that the other entries keep
 * their indexes. */
static int check_conf_changes(struct raft *r, struct raft_entry *slots, size_t count)
{
    ensure(r->role == RAFT_LEADER);
    for (size_t i = 0; i < count; i++) {
        bool keep = true;
        if (slots[i].type == RAFT_ENTRY_NORMAL) {
            continue;
        }
        int rv = raft_conf_proposal_check(r, &slots[i], slots[i].index, &keep);
        if (rv != 0) {
            return rv;
        }
        if (!keep) {
            slots[i] = (struct raft_entry){.term = slots[i].term, .index = slots[i].index};
        }
    }
    return 0;
}

static int propose_as_leader(struct raft *r, const struct raft_message *m)
{
    ensure(r->leader == r->config.id);
    if (raft_members_get(&r->tracker.members, r->config.id) == NULL) {
        return raft_drop(r, RAFT_DROP_NOT_A_MEMBER);
    }
    /* Thesis 3.10: the leader accepts no proposals during a leadership transfer. */
    if (r->transferee != 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_DROP_TRANSFERRING, r->config.id, r->term, r->transferee);
        return raft_drop(r, RAFT_DROP_TRANSFERRING);
    }
    struct raft_entry *slots = raft_log_reserve(&r->log, m->entry_count);
    fill_slots(r, slots, m->entries, m->entry_count);
    int rv = check_conf_changes(r, slots, m->entry_count);
    if (rv != 0) {
        return rv;
    }
    if (!publish_slots(r, slots, m->entry_count)) {
        return raft_drop(r, RAFT_DROP_UNCOMMITTED);
    }
    raft_broadcast_append(r);
    return 0;
}
