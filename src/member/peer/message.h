/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes and decodes Raft messages as raftpb.Message.
 *
 * etcd 3.5 and 3.6 write every scalar field, while 3.7 writes only those that are set, and some
 * fields exist in only some versions. The decoder accepts all forms, and the encoder follows the
 * compatibility version. On the wire a ReadIndex carries its context as its only entry; this file
 * translates that to raft_message.context (raft/types.h).
 *
 * Ownership: a decoded message borrows from the input. After peer_decoded_copy_data, entry data is
 * in a reference-counted buffer.
 * Thread: any. Limits: PEER_ENTRIES_MAX, RAFT_CONTEXT_BYTES_MAX, RAFT_MEMBERS_MAX.
 * See peer-protocol 3; test/unit/peer/message_test.c; test/fuzz/peer_message_fuzz.c.
 */
#ifndef PEER_MESSAGE_H
#define PEER_MESSAGE_H

#include "raft/types.h"
#include "schema/compat_version.h"

enum { PEER_ENTRIES_MAX = 1 << 18 }; /* per message */

/* The parts of a MsgSnap that struct raft_message does not hold. */
struct peer_snapshot_part {
    const struct raft_snapshot_meta *meta;
    struct slice v2_json;
};

/* Appends the encoded message. `snapshot` is NULL except for MsgSnap. */
void peer_message_encode(struct buf *out, const struct raft_message *m,
                         const struct peer_snapshot_part *snapshot,
                         const struct compat_rules *rules);
/* Returns an approximate upper bound of the encoded size, for queue limits. */
size_t peer_message_size_hint(const struct raft_message *m);

struct peer_entries {
    struct raft_entry *items;
    size_t count;
    size_t cap;
};

struct peer_decoded {
    struct raft_message m; /* m.entries and m.snapshot point into this struct */
    struct peer_entries entries;
    struct raft_snapshot snapshot;
    struct slice v2_json;
    struct rcbuf *owner;
};

/* Initializes an empty, reusable decoding target. */
void peer_decoded_init(struct peer_decoded *d);
/* Frees it. */
void peer_decoded_deinit(struct peer_decoded *d);
/* Discards the message and its data, but keeps a small entry array for reuse. */
void peer_decoded_clear(struct peer_decoded *d);
/* Decodes an Entry and appends it. Errors: ERR_MALFORMED, ERR_LIMIT, ERR_NOMEM. */
MUST_USE int peer_entries_add(struct peer_entries *e, struct slice bytes);
/* Copies `in` into one rcbuf and points the entries' data into it, so that Raft can retain them.
 * Allocates nothing if no entry has data. Returns 0 or ERR_NOMEM. */
MUST_USE int peer_decoded_copy_data(struct peer_decoded *d, struct slice in);
/* Decodes a message into `d`. Errors: ERR_MALFORMED, ERR_LIMIT, ERR_NOMEM.
 *
 * ERR_UNSUPPORTED means a message to ignore: a type that Raft does not send over the network, a
 * ReadIndex without exactly one entry, or an oversized context. */
MUST_USE int peer_message_decode(struct slice in, struct peer_decoded *d);

#endif
