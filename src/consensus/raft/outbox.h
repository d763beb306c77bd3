/* SPDX-License-Identifier: Apache-2.0
 *
 * Output that accumulates between two raft_ready() calls: messages, read states and WAL read
 * requests.
 *
 * The arrays are emptied and reused, so the outbox does not allocate in steady state. They may move
 * while they grow. Messages therefore refer to their entries and snapshots by offset until
 * raft_outbox_resolve() converts the offsets to pointers.
 *
 * Messages copy entry structs but take no payload references, which would cost more than the append
 * itself. If an entry is truncated or evicted while messages are queued, its reference moves to
 * `deferred_refs` and is released when the Ready expires. A Ready borrows from the outbox until the
 * next mutating call.
 *
 * Invariants:
 * O1  Nothing is added while `is_borrowed` is set. Every mutating call recycles first.
 * O2  Messages in `synced` contain no pointers.
 * O3  refs[i] holds the offsets of messages[i].
 */
#ifndef RAFT_OUTBOX_H
#define RAFT_OUTBOX_H

#include "base/array.h"
#include "raft/raft.h"

/* Declares a growable array of `type`. */
#define RAFT_VEC(type)                                                                             \
    struct {                                                                                       \
        type *data;                                                                                \
        size_t len;                                                                                \
        size_t cap;                                                                                \
    }

struct raft_message_refs { /* offsets into `entries` and `snapshots` */
    size_t entry_offset;
    size_t snapshot_offset;
};

struct raft_outbox {
    RAFT_VEC(struct raft_message) messages;
    RAFT_VEC(struct raft_message_refs) refs;
    RAFT_VEC(struct raft_message) synced; /* sent after the storage write */
    RAFT_VEC(struct raft_entry) entries;  /* entries of `messages` */
    RAFT_VEC(struct raft_snapshot) snapshots;
    RAFT_VEC(struct raft_read_state) reads;
    RAFT_VEC(struct raft_log_read) log_reads;
    RAFT_VEC(struct raft_entry) committed; /* read from the WAL for applying */
    RAFT_VEC(struct rcbuf *) deferred_refs;
    bool is_borrowed; /* a Ready points into the arrays */
};

/* Releases the deferred references and frees the arrays. */
void raft_outbox_deinit(struct raft_outbox *o);
/* Empties the outbox if a Ready borrows it, which invalidates that Ready. Call before any state
 * change. */
void raft_outbox_recycle(struct raft_outbox *o);
/* Returns true if there is no output for the next Ready. */
bool raft_outbox_is_empty(const struct raft_outbox *o);

/* Queues a message that may be sent immediately. Copies its entry structs and snapshot. */
void raft_outbox_push(struct raft_outbox *o, const struct raft_message *m);
/* Queues a message that must wait until the storage write is durable. */
void raft_outbox_push_synced(struct raft_outbox *o, const struct raft_message *m);
/* Queues the result of a local ReadIndex request. */
void raft_outbox_push_read(struct raft_outbox *o, raft_index index,
                           const struct raft_context *context);
/* Queues a request to read evicted entries from the WAL. */
void raft_outbox_push_log_read(struct raft_outbox *o, const struct raft_log_read *read);
/* Takes a new reference to `owner` (may be NULL) and holds it until the next Ready expires. */
void raft_outbox_retain(struct raft_outbox *o, struct rcbuf *owner);
/* Takes over a reference to `owner` and releases it once no queued message can point into it. */
void raft_outbox_defer_release(struct raft_outbox *o, struct rcbuf *owner);
/* Fills the messages, reads and log reads of `out` and marks the outbox as borrowed. */
void raft_outbox_resolve(struct raft_outbox *o, struct raft_ready *out);

/* Appends `value` to a RAFT_VEC. */
#define RAFT_VEC_PUSH(vec, value)                                                                  \
    do {                                                                                           \
        ARRAY_RESERVE((vec)->data, (vec)->len, (vec)->cap, 8);                                     \
        (vec)->data[(vec)->len++] = (value);                                                       \
    } while (0)

#endif
