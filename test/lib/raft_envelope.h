/* SPDX-License-Identifier: Apache-2.0
 *
 * test/lib/raft_envelope: messages that own all they point to, and queues of them.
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
    struct raft_append_ack ack; /* of a MsgStorageAppendResp */
    struct envelope *responses;
    struct text_message *response_texts;
};

struct envelope_queue {
    struct envelope *items[ENVELOPE_QUEUE_MAX];
    size_t len;
};

struct envelope *envelope_create(const struct raft_message *m);
void envelope_destroy(struct envelope *p);
/* Attaches a copy, to be delivered when the post was dealt with; ack may be NULL. */
void envelope_add_response(struct envelope *p, const struct raft_message *m,
                           const struct raft_append_ack *ack);

void envelope_queue_push(struct envelope_queue *q, struct envelope *p);
struct envelope *envelope_queue_take(struct envelope_queue *q, size_t i);
void envelope_queue_deinit(struct envelope_queue *q);

#endif
