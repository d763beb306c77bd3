/* SPDX-License-Identifier: Apache-2.0
 *
 * Faults and checks for leader failover.
 *
 * False notifications: members that see the leader's connections close start an election at once
 * (peer/failure_detector.c, raft/fast_election.c). Killing the leader triggers that legitimately.
 * This file triggers it while the leader is alive, sometimes late and only on some members. All
 * safety checks must still pass, and a notification to a single follower must not depose the
 * leader.
 *
 * Single-fault runs inject one fault at a time into a healthy cluster. There, graceful shutdowns
 * and leadership transfers must not fail any write, and a killed leader must be replaced within
 * half an election timeout.
 */
#include <inttypes.h>

#include "core/internal.h"
#include "grpc/client.h"
#include "sim/clients/op.h"

enum {
    PEER_DOWN_DELAY_MAX_MS = 3000,
    HEALTHY_MS = 1000, /* time for connections to be established and used */
    WRITE_MS = 1000,   /* a write that takes this long counts as disrupted */
};

/* ---- false peer-down notifications ---- */

static void peer_down_deliver(struct run *r, const struct run_peer_down *g)
{
    struct run_slot *s = &r->slots[g->slot];
    if (slot_is_ready(s) && node_stage(s->member->node) < NODE_DRAINING && s->id != g->id) {
        trace(r, "%s is told that %" PRIx64 " has ended", s->name, g->id);
        driver_peer_down(s->member->parts->driver, g->id);
    }
}

static void peer_down_schedule(struct run *r, unsigned slot, uint64_t id, uint64_t ms)
{
    struct run_failover *f = &r->failover;
    const struct run_peer_down g = {sim_now_ns(r->sim) + ms * 1000000, slot, id};
    if (ms == 0) {
        peer_down_deliver(r, &g);
    } else if (f->peer_down_count < RUN_PEER_DOWN_MAX) {
        f->peer_downs[f->peer_down_count++] = g;
    }
}

void failover_inject_peer_down(struct run *r)
{
    const struct run_slot *leader = slot_leader(r);
    if (leader == NULL) {
        return;
    }
    unsigned follower = (leader->index + 1 + (unsigned)prng_below(&r->prng, 2)) % r->slot_count;
    if (r->o.notifies_one_follower && r->failover.term == 0) {
        r->failover.term = core_term(slot_core(leader));
    }
    bool is_late = !r->o.notifies_one_follower && run_chance(r, 30);
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->o.notifies_one_follower ? i == follower : i != leader->index && run_chance(r, 80)) {
            peer_down_schedule(r, i, leader->id,
                               is_late ? run_draw(r, 1, PEER_DOWN_DELAY_MAX_MS) : 0);
        }
    }
}

static void peer_down_deliver_due(struct run *r)
{
    struct run_failover *f = &r->failover;
    for (size_t i = 0; i < f->peer_down_count;) {
        if (f->peer_downs[i].at_ns <= sim_now_ns(r->sim)) {
            struct run_peer_down g = f->peer_downs[i];
            f->peer_downs[i] = f->peer_downs[--f->peer_down_count];
            peer_down_deliver(r, &g);
        } else {
            i++;
        }
    }
}

/* ---- single-fault runs ---- */

static bool is_healthy(struct run *r)
{
    const struct run_slot *leader = slot_leader(r);
    for (unsigned i = 0; i < r->slot_count && leader != NULL; i++) {
        const struct run_slot *s = &r->slots[i];
        if (!slot_is_ready(s) || node_stage(s->member->node) >= NODE_DRAINING) {
            return false;
        }
        const struct replica *log = slot_core(s)->replica;
        if (replica_leader(log) != leader->id ||
            replica_connected_voters(log, UINT64_MAX) < r->slot_count) {
            return false;
        }
    }
    return leader != NULL;
}

bool failover_allows_fault(const struct run *r)
{
    uint64_t since = r->failover.healthy_since_ns;
    return !r->o.is_single_fault ||
           (since != 0 && sim_now_ns(r->sim) - since >= HEALTHY_MS * UINT64_C(1000000));
}

void failover_on_kill(const struct run_slot *s)
{
    struct run *r = s->run;
    if (r->o.is_single_fault && slot_leader(r) == s) {
        r->failover.died_ns = sim_now_ns(r->sim);
        r->failover.died_term = core_term(slot_core(s));
    }
}

static void check_failover_time(struct run *r)
{
    struct run_failover *f = &r->failover;
    const struct run_slot *leader = slot_leader(r);
    if (f->died_ns == 0) {
        return;
    }
    if (leader != NULL && core_term(slot_core(leader)) > f->died_term) {
        r->stats.fast_failovers++;
        f->died_ns = 0;
    } else if (sim_now_ns(r->sim) - f->died_ns > r->o.election_ms * UINT64_C(500000)) {
        run_fail(r, "a crashed leader was not replaced within %u ms", r->o.election_ms / 2);
    }
}

void failover_tick(struct run *r)
{
    struct run_failover *f = &r->failover;
    const struct run_slot *leader = slot_leader(r);
    peer_down_deliver_due(r);
    if (!r->has_faults) {
        return;
    }
    if (r->o.is_single_fault) {
        uint64_t now = sim_now_ns(r->sim);
        if (!is_healthy(r)) {
            f->healthy_since_ns = 0;
        } else if (f->healthy_since_ns == 0) {
            f->healthy_since_ns = now;
        }
        check_failover_time(r);
    }
    if (f->term != 0 && leader != NULL && core_term(slot_core(leader)) != f->term) {
        run_fail(r, "one follower's false report deposed the leader: %s leads term %" PRIu64,
                 leader->name, core_term(slot_core(leader)));
    }
}

void failover_check_error(struct run *r, const struct run_op *op, const struct grpc_status *status,
                          bool was_connected)
{
    uint32_t graceful = 1u << FAULT_STOP | 1u << FAULT_TRANSFER;
    uint64_t took_ms = (sim_now_ns(r->sim) - op->sent_ns) / 1000000;
    if (!r->o.is_single_fault || (r->o.faults & ~graceful) != 0 || !r->has_faults ||
        op->which == 0) {
        return;
    }
    bool is_lost = status->code == GRPC_UNAVAILABLE && status->is_sent && was_connected;
    bool is_late = status->code == GRPC_DEADLINE_EXCEEDED && took_ms >= WRITE_MS;
    if (is_lost || is_late) {
        run_fail(r, "graceful stop failed a write: %s %u of client %u, after %" PRIu64 " ms: %.*s",
                 op_name(op->kind), op->number, op->client, took_ms, (int)status->message.len,
                 (const char *)status->message.data);
    }
}
