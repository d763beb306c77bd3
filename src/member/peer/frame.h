/* SPDX-License-Identifier: Apache-2.0
 *
 * Framing of the two Raft streams, "message" and "msgapp" (etcd's msgappv2).
 *
 *   message   u64be length, Message
 *   msgapp    00                                                link heartbeat
 *             01 u64be n, n x (u64be length, Entry), u64be commit
 *                                                               continues at the position
 *             02 u64be length, Message                          sets the position
 *
 * The decoder parses frames in place and buffers only incomplete ones. It resumes scanning an 01
 * frame where it stopped, so a frame that arrives in small reads costs linear time.
 *
 * Ownership: on_message borrows the message for the call. Entry data is reference-counted.
 * Thread: any, one at a time. Limits: LIMIT_PEER_FRAME_BYTES, PEER_ENTRIES_MAX.
 * See peer-protocol 2.6, 2.7; test/unit/peer/frame_test.c; test/fuzz/peer_*_fuzz.c.
 */
#ifndef PEER_FRAME_H
#define PEER_FRAME_H

#include "peer/message.h"
#include "peer/peer.h"

/* The log position that both ends of a msgapp stream track. It starts at zero. */
struct peer_position {
    raft_term term;
    raft_index index;
};

/* Appends a frame of the message stream. */
void peer_frame_message(struct buf *out, const struct raft_message *m,
                        const struct compat_rules *rules);
/* Appends a MsgApp as a frame of the msgapp stream, and updates *pos. */
void peer_frame_msgapp(struct buf *out, struct peer_position *pos, const struct raft_message *m,
                       const struct compat_rules *rules);
/* Appends the keepalive frame for `channel`. */
void peer_frame_link_heartbeat(struct buf *out, enum peer_channel channel,
                               const struct compat_rules *rules);

struct peer_decoder {
    enum peer_channel channel;
    uint64_t from; /* sender and recipient of 01 frames, which omit them */
    uint64_t to;
    struct peer_position pos;
    struct buf partial;
    struct peer_decoded message;
    /* A nonzero result stops decoding and is returned by peer_decoder_feed. */
    int (*on_message)(void *arg, const struct raft_message *m);
    void *arg;
    /* Scan state of an incomplete 01 frame: byte offset and remaining entries. */
    size_t scan_at;
    uint64_t scan_left;
};

/* Initializes a decoder. Set from, to, on_message and arg afterwards. */
void peer_decoder_init(struct peer_decoder *d, enum peer_channel channel);
/* Frees the decoder's buffers. */
void peer_decoder_deinit(struct peer_decoder *d);
/* Calls on_message for each complete frame, except link heartbeats and unsupported message types.
 * Any error ends the stream: ERR_MALFORMED, ERR_TOO_LARGE, ERR_LIMIT, ERR_NOMEM. */
MUST_USE int peer_decoder_feed(struct peer_decoder *d, struct slice bytes);

#endif
