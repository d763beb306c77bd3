/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader's queue of ReadIndex requests that wait for a quorum to confirm its leadership.
 *
 * A deposed leader that has not noticed yet would serve stale data, so every read needs a round of
 * heartbeats (thesis 6.4). One round can confirm many reads. Requests get sequence numbers in
 * arrival order. A heartbeat carries the newest number as its context (8 bytes, little-endian), and
 * the response echoes it. When a quorum has echoed n, all requests up to n are released, each with
 * the commit index at the time it was queued.
 *
 * Until the leader has committed an entry of its own term, its commit index may be too low.
 * Requests wait in `before_first_commit` during that time. RAFT_PENDING_READS_MAX limits both lists
 * together. See peer-protocol 5.7.
 *
 * Invariants:
 * R1  Requests are released in order, each once.
 * R2  An echo above the newest sequence number is ignored.
 * R3  A change of term or role discards all sequence numbers and echoes.
 */
#ifndef RAFT_READONLY_H
#define RAFT_READONLY_H

#include "raft/outbox.h"
#include "raft/tracker.h"

struct raft_read_request {
    uint64_t from; /* requesting member; 0 or the local ID for a local read */
    raft_index index;
    struct raft_context context;
};

/* The highest sequence number that member `id` has echoed. */
struct raft_read_ack {
    uint64_t id;
    uint64_t seq;
};

struct raft_readonly {
    RAFT_VEC(struct raft_read_request) waiting;
    size_t waiting_head; /* first request that is not released yet */
    RAFT_VEC(struct raft_read_request) before_first_commit;
    uint64_t confirmed; /* sequence number of the last released request */
    uint32_t ack_count;
    struct raft_read_ack acks[RAFT_PROGRESS_MAX];
};

/* Frees both lists. */
void raft_readonly_deinit(struct raft_readonly *ro);
/* Discards the waiting requests and all echoes. Keeps `before_first_commit`, whose requests have no
 * index or sequence number yet. */
void raft_readonly_reset(struct raft_readonly *ro);
/* Returns the number of requests in both lists. */
size_t raft_readonly_count(const struct raft_readonly *ro);
/* Returns true if RAFT_PENDING_READS_MAX is reached. */
bool raft_readonly_is_full(const struct raft_readonly *ro);
/* Stores a request until the first commit of the term. The queue must not be full. */
void raft_readonly_defer(struct raft_readonly *ro, const struct raft_read_request *req);
/* Queues a request under the next sequence number. The queue must not be full. */
void raft_readonly_add(struct raft_readonly *ro, const struct raft_read_request *req);
/* Returns the context for the next heartbeat. It is empty if no request is waiting. */
struct raft_context raft_readonly_context(const struct raft_readonly *ro);
/* Records the context that member `from` echoed. Ignores contexts that this queue cannot have
 * issued. */
void raft_readonly_ack(struct raft_readonly *ro, uint64_t from, const struct raft_context *context);
/* Removes and returns the `*out_count` requests that a quorum of `conf` has confirmed. They are
 * valid until the next raft_readonly_add(). */
const struct raft_read_request *raft_readonly_advance(struct raft_readonly *ro,
                                                      const struct raft_conf_state *conf,
                                                      size_t *out_count);
/* Asserts the size limit and R2. */
void raft_readonly_check(const struct raft_readonly *ro);

#endif
