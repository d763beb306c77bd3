/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks which peers are connected and since when.
 *
 * Safety checks for membership changes, and the choice of timeout error, depend on how long a
 * quorum has been connected. raft does not record that. The transport reports every change.
 *
 * Invariant: the list contains each connected peer once, and never this member.
 */
#include "base/log.h"
#include "replica/internal.h"

static size_t find_peer(const struct replica_peers *peers, uint64_t id)
{
    size_t i = 0;
    while (i < peers->count && peers->active[i].id != id) {
        i++;
    }
    return i;
}

void replica_peer_record(struct replica *r, uint64_t id, bool is_active)
{
    struct replica_peers *peers = &r->peers;
    ensure(peers->count <= REPLICA_PEERS_MAX);
    size_t at = find_peer(peers, id);
    if (!is_active && at < peers->count) {
        if (id == replica_leader(r)) {
            peers->leader_wait_until_ms = r->now_ms + replica_election_timeout_ms(r);
        }
        peers->active[at] = peers->active[--peers->count];
    } else if (is_active && at == peers->count && at < REPLICA_PEERS_MAX) {
        peers->active[peers->count++] = (struct replica_peer){id, r->now_ms};
    }
}

void replica_unreachable(struct replica *r, uint64_t id)
{
    ensure(!replica_has_messages(r));
    struct raft_event ev = {.type = RAFT_EV_UNREACHABLE, .member = id};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0);
}

void replica_peer_down(struct replica *r, uint64_t id)
{
    ensure(!replica_has_messages(r));
    ensure(id != 0);
    if (id == replica_leader(r)) {
        log_warn("the leader's process has exited; starting an election",
                 LOG_HEX("local-member-id", r->config.member_id), LOG_HEX("leader-member-id", id));
    }
    if (r->is_stopping || replica_has_resigned(r)) {
        return; /* leave the election to the other members */
    }
    struct raft_event ev = {.type = RAFT_EV_PEER_DOWN, .member = id};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0);
}

bool replica_can_reach_leader(const struct replica *r)
{
    uint64_t leader = replica_leader(r);
    return leader != 0 &&
           (r->now_ms >= r->peers.leader_wait_until_ms || leader == r->config.member_id ||
            replica_active_since_ms(r, leader) != 0);
}

size_t replica_active_count(const struct replica *r)
{
    return r->peers.count;
}

uint64_t replica_active_since_ms(const struct replica *r, uint64_t id)
{
    size_t at = find_peer(&r->peers, id);
    return at < r->peers.count ? r->peers.active[at].active_since_ms : 0;
}

size_t replica_connected_voters(const struct replica *r, uint64_t since_ms)
{
    const struct raft_ids *voters = &r->conf.voters;
    size_t n = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        uint64_t active = replica_active_since_ms(r, voters->ids[i]);
        bool is_self = voters->ids[i] == r->config.member_id;
        n += is_self || (active != 0 && active < since_ms);
    }
    ensure(n <= voters->count);
    return n;
}

uint64_t replica_longest_connected(const struct replica *r, uint64_t except_id)
{
    const struct raft_ids *voters = &r->conf.voters;
    uint64_t longest = 0, oldest = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        uint64_t since = replica_active_since_ms(r, voters->ids[i]);
        if (since != 0 && voters->ids[i] != except_id && (oldest == 0 || since < oldest)) {
            oldest = since;
            longest = voters->ids[i];
        }
    }
    return longest;
}
