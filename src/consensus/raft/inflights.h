/* SPDX-License-Identifier: Apache-2.0
 *
 * Sliding window of the MsgApp messages that one follower has not acknowledged yet.
 *
 * The window provides flow control for pipelined replication (thesis 10.2.2). Without it, the whole
 * log could queue up for a stalled follower. It is a ring buffer limited by message count
 * (config.inflight_max; etcd uses 512) and by bytes (config.inflight_bytes_max). The byte limit is
 * soft: the message that reaches it is still sent.
 *
 * The ring doubles on demand, because a fixed array of 512 slots would take 8 KiB per member. It
 * keeps its memory when emptied. That memory belongs to the enclosing raft_progress and is shared
 * by copies of a configuration (see raft_tracker_replace).
 *
 * Invariants:
 * W1  Indexes ascend from `start`.
 * W2  count <= cap <= count_max, and `bytes` is the sum over the window.
 */
#ifndef RAFT_INFLIGHTS_H
#define RAFT_INFLIGHTS_H

#include "raft/types.h"

/* One unacknowledged message: the index of its last entry and its payload size. */
struct raft_inflight {
    raft_index index;
    uint64_t bytes;
};

struct raft_inflights {
    uint32_t start;
    uint32_t count;
    uint32_t count_max;
    uint32_t cap;       /* allocated slots in `ring` */
    uint64_t bytes;     /* payload bytes in the window */
    uint64_t bytes_max; /* 0 = unlimited */
    struct raft_inflight *ring;
};

/* Initializes an empty window without allocating. `count_max` must be positive. */
void raft_inflights_init(struct raft_inflights *in, uint32_t count_max, uint64_t bytes_max);
/* Frees the ring. */
void raft_inflights_deinit(struct raft_inflights *in);
/* Empties the window and keeps its memory. */
void raft_inflights_reset(struct raft_inflights *in);
/* Returns true if the count or byte limit is reached. */
bool raft_inflights_is_full(const struct raft_inflights *in);
/* Records a sent message. The window must not be full, and `index` must exceed all indexes in
 * it. */
void raft_inflights_add(struct raft_inflights *in, raft_index index, uint64_t bytes);
/* Removes the messages whose last index is <= `to`. */
void raft_inflights_free_to(struct raft_inflights *in, raft_index to);
/* Asserts W1 and W2. */
void raft_inflights_check(const struct raft_inflights *in);

#endif
