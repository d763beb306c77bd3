/* SPDX-License-Identifier: Apache-2.0
 *
 * One member in a Raft interaction script, and the copy of its Ready. Private to
 * raft_interaction.c.
 */
#ifndef TEST_LIB_RAFT_NODE_H
#define TEST_LIB_RAFT_NODE_H

#include "test/lib/raft_envelope.h"
#include "test/lib/raft_text.h"

enum { NODES_MAX = 16 };

struct node {
    struct raft *raft;
    struct raft_config config;
    struct raft_store store;
    bool is_async;
    struct raft_snapshot latest; /* applied state; sent to followers as snapshot */
    struct envelope_queue append_work;
    struct envelope_queue apply_work;
    struct raft_hard_state prev_hard;
    struct raft_log_read reads[NODES_MAX];
    size_t read_count;
    struct interaction *env;
    unsigned partition; /* messages pass only between nodes with the same value */
};

/* A copy of a Ready, because the next Raft step invalidates the original. */
struct ready {
    bool soft_changed;
    enum raft_role role;
    uint64_t leader;
    bool must_sync;
    bool hard_changed;
    struct raft_hard_state hard;
    struct store_entries entries;
    bool has_snapshot;
    struct raft_snapshot snapshot;
    struct store_entries committed;
    struct envelope_queue messages;
    struct envelope_queue self; /* self-addressed; delivered after the write */
    bool needs_ack;
    struct raft_append_ack ack;
    struct raft_read_state *reads;
    size_t read_count;
};

/* Copies the node's next Ready into `rd`, which must be zeroed. The caller frees its arrays. */
void node_take_ready(struct node *n, struct ready *rd);
/* Formats a Ready as etcd does. */
void text_ready(struct buf *out, const struct ready *rd);
/* Formats only what the state machine of member `id` sees: entries to apply and reads to serve. */
void text_ready_brief(struct buf *out, uint64_t id, const struct ready *rd);

#endif
