/* SPDX-License-Identifier: Apache-2.0
 *
 * raft/outbox: what accumulates between two raft_ready(): messages, reads, and references that must
 * outlive them.
 *
 * Problem     One update carries what many events caused, and its entries may be cut from the log
 *             or evicted before it is taken. Copying data, or a reference an entry and message,
 *             would cost more than the append.
 * Design      Arrays that are emptied and reused, so a warm outbox costs no malloc. Messages refer
 *             to their entries and snapshots by position while the arrays may still move;
 *             raft_outbox_resolve() turns positions into pointers when the update is taken.
 *             Entries of messages are copies of the structs, without references of their own: an
 *             entry that leaves the log meanwhile gives its reference to the graveyard, which is
 *             emptied when the update dies.
 * Invariants  O1 nothing is added while an update is out (is_taken): every change begins with
 *             recycle. O2 what waits for the write (synced) has no pointers. O3 each message has
 *             its positions beside it.
 * Ownership   raft owns it; an update borrows from it until the next mutating call.
 */
#ifndef RAFT_OUTBOX_H
#define RAFT_OUTBOX_H

#include "base/array.h"
#include "raft/raft.h"

/* A growing array of one type. */
#define RAFT_VEC(type)                                                                             \
    struct {                                                                                       \
        type *data;                                                                                \
        size_t len;                                                                                \
        size_t cap;                                                                                \
    }

struct raft_message_refs { /* beside each message */
    size_t entry_offset;
    size_t snapshot_offset;
};

struct raft_outbox {
    RAFT_VEC(struct raft_message) messages;
    RAFT_VEC(struct raft_message_refs) refs;
    RAFT_VEC(struct raft_message) synced; /* without pointers */
    RAFT_VEC(struct raft_entry) entries;  /* of messages */
    RAFT_VEC(struct raft_snapshot) snapshots;
    RAFT_VEC(struct raft_read_state) reads;
    RAFT_VEC(struct raft_log_read) log_reads;
    RAFT_VEC(struct rcbuf *) deferred_refs;
    bool is_borrowed; /* an update points here */
};

void raft_outbox_deinit(struct raft_outbox *o);
/* Before anything is changed: ends the life of the update that was taken. */
void raft_outbox_recycle(struct raft_outbox *o);
bool raft_outbox_is_empty(const struct raft_outbox *o);

/* A message that may leave at once, with a copy of its entries and snapshot. */
void raft_outbox_push(struct raft_outbox *o, const struct raft_message *m);
/* A message that waits for the write. */
void raft_outbox_push_synced(struct raft_outbox *o, const struct raft_message *m);
void raft_outbox_push_read(struct raft_outbox *o, raft_index index,
                           const struct raft_context *context);
void raft_outbox_push_log_read(struct raft_outbox *o, const struct raft_log_read *read);
/* Keeps data of a borrowed entry alive until the update dies. */
void raft_outbox_retain(struct raft_outbox *o, struct rcbuf *owner);
/* Takes over a reference: released when no message can need it any more. */
void raft_outbox_defer_release(struct raft_outbox *o, struct rcbuf *owner);
/* Fills the message and read parts of an update. */
void raft_outbox_resolve(struct raft_outbox *o, struct raft_ready *out);

/* For RAFT_VEC. */
#define RAFT_VEC_PUSH(vec, value)                                                                  \
    do {                                                                                           \
        ARRAY_RESERVE((vec)->data, (vec)->len, (vec)->cap, 8);                                     \
        (vec)->data[(vec)->len++] = (value);                                                       \
    } while (0)

#endif
