/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader's replication state for one member (etcd's tracker.Progress).
 *
 *   PROBE      The last common entry is unknown. The leader sends one MsgApp and waits for its
 *              response or a heartbeat response.
 *   REPLICATE  Messages are pipelined and `next` advances as they are sent. Sending pauses when the
 *              in-flight window is full.
 *   SNAPSHOT   A snapshot is in flight. No MsgApp is sent.
 *
 * `match` and `next` are matchIndex and nextIndex of the Raft paper (5.3). `match` is proven and
 * only increases. `next` is optimistic and falls back, at most to match + 1, after a rejection or a
 * probable message loss. Responses may be delayed or duplicated; those below `match` are stale. See
 * peer-protocol 5.5.
 *
 * Invariants:
 * I1  match < next.
 * I2  In SNAPSHOT, next == pending_snapshot + 1 unless a response advanced it. In other states
 *     pending_snapshot is 0.
 * I3  The in-flight window is used only in REPLICATE.
 */
#ifndef RAFT_PROGRESS_H
#define RAFT_PROGRESS_H

#include "raft/inflights.h"
#include "raft/raft.h"

struct raft_progress {
    uint64_t id;
    raft_index match;            /* highest index known to match the leader's log */
    raft_index next;             /* next index to send; (match, next) is in flight */
    raft_index sent_commit;      /* highest commit index sent; lowered after message loss */
    raft_index pending_snapshot; /* index of the snapshot in flight */
    enum raft_progress_state state;
    bool recent_active; /* responded since the last quorum check; true for the leader */
    /* Set after a probe or when the window is full. A heartbeat response clears it. */
    bool flow_paused;
    bool is_learner;
    bool is_reading; /* paused while its next entries are read from the WAL */
    struct raft_inflights inflights;
};

/* Enters PROBE. Probing resumes after `match`, or after the snapshot that was sent. */
void raft_progress_become_probe(struct raft_progress *pr);
/* Enters REPLICATE with next = match + 1. */
void raft_progress_become_replicate(struct raft_progress *pr);
/* Enters SNAPSHOT for the snapshot at `snapshot_index`. */
void raft_progress_become_snapshot(struct raft_progress *pr, raft_index snapshot_index);
/* Records that a MsgApp with `count` entries and `bytes` of payload was sent, starting at
 * `next`. */
void raft_progress_sent_entries(struct raft_progress *pr, size_t count, uint64_t bytes);
/* Returns true if sending `commit` could advance the follower's commit index. */
bool raft_progress_can_bump_commit(const struct raft_progress *pr, raft_index commit);
/* Handles an acknowledgement up to `index`. Returns false if it does not advance `match`. */
bool raft_progress_maybe_update(struct raft_progress *pr, raft_index index);
/* Handles the rejection of a MsgApp whose previous index was `rejected`. `hint` is the highest
 * index that may still match. Returns false if the rejection is stale. */
bool raft_progress_maybe_decrease(struct raft_progress *pr, raft_index rejected, raft_index hint);
/* Returns true if no MsgApp may be sent now. */
bool raft_progress_is_paused(const struct raft_progress *pr);
/* Resets to PROBE after a term or role change. Keeps `id`, `is_learner` and the window's memory. */
void raft_progress_reset(struct raft_progress *pr, raft_index match, raft_index next);
/* Asserts the invariants. */
void raft_progress_check(const struct raft_progress *pr);

#endif
