/* SPDX-License-Identifier: Apache-2.0
 *
 * Deep copies of Raft messages (envelopes), and queues of them, for interaction scripts.
 */
#ifndef LIB_RAFT_ENVELOPE_H
#define LIB_RAFT_ENVELOPE_H

#include "test/lib/raft_store.h"
#include "test/lib/raft_text.h"

enum { ENVELOPE_QUEUE_MAX = 4096 };

/* An owned copy of a message with its entries, snapshot and responses. */
struct envelope {
    struct text_message t;
    struct store_entries entries;
    struct raft_snapshot snapshot;
    struct raft_append_ack ack; /* set for a MsgStorageAppendResp */
    struct envelope *responses;
    struct text_message *response_texts;
};

struct envelope_queue {
    struct envelope *items[ENVELOPE_QUEUE_MAX];
    size_t len;
};

/* Copies `m`. The caller owns the result. */
struct envelope *envelope_create(const struct raft_message *m);
/* Frees the envelope and its responses. Accepts NULL. */
void envelope_destroy(struct envelope *p);
/* Attaches a copy of `m` as a response, to be delivered after `p` is processed. `ack` may be
 * NULL. */
void envelope_add_response(struct envelope *p, const struct raft_message *m,
                           const struct raft_append_ack *ack);

/* Appends `p` and takes ownership of it. Aborts if the queue is full. */
void envelope_queue_push(struct envelope_queue *q, struct envelope *p);
/* Removes item `i` and returns it. The caller owns it. */
struct envelope *envelope_queue_take(struct envelope_queue *q, size_t i);
/* Frees all queued envelopes. */
void envelope_queue_deinit(struct envelope_queue *q);

#endif
