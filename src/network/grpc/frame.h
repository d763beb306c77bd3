/* SPDX-License-Identifier: Apache-2.0
 *
 * gRPC message framing: splits the bytes of DATA frames into length-prefixed messages.
 *
 *     byte 0      flag: 0 uncompressed, 1 compressed with the stream's grpc-encoding
 *     bytes 1-4   length, big-endian
 *     bytes 5-    message
 *
 * A message that is complete in the input is returned in place. A fragmented one is gathered in an
 * rcbuf that grows with the data received, so a five-byte prefix cannot reserve megabytes. Errors
 * have grpc-go's texts and end the stream.
 *
 * To start, zero a struct grpc_deframer and set bytes_max and encoding.
 * See client-api 3.3, 4.3; test/unit/grpc/frame_test.c.
 */
#ifndef GRPC_FRAME_H
#define GRPC_FRAME_H

#include "base/rcbuf.h"
#include "grpc/status.h"

enum {
    GRPC_PREFIX_BYTES = 5,
    GRPC_GATHER_FIRST_BYTES = 64 << 10, /* initial capacity for a fragmented message */
    GRPC_GZIP_MAX = 64 << 10,           /* larger messages are sent uncompressed */
};

enum grpc_encoding { GRPC_ENCODING_NONE, GRPC_ENCODING_IDENTITY, GRPC_ENCODING_GZIP };

struct grpc_deframer {
    size_t bytes_max;            /* per message, also after decompression */
    enum grpc_encoding encoding; /* the peer's grpc-encoding */
    uint8_t prefix[GRPC_PREFIX_BYTES];
    uint8_t prefix_len;
    bool is_gathered;   /* the current message is in `body` */
    size_t message_len; /* from the prefix of the current message */
    struct rcbuf *body; /* gathered so far, or the decompressed message */
};

enum grpc_deframe {
    GRPC_DEFRAME_NEED_MORE,  /* the input is consumed and the message is incomplete */
    GRPC_DEFRAME_MESSAGE,    /* *out_msg is valid until the next call */
    GRPC_DEFRAME_COMPRESSED, /* a gzip message; only from grpc_deframer_next_raw */
    GRPC_DEFRAME_ERROR,
};

/* Discards the current message and frees its buffer. The deframer remains usable. */
void grpc_deframer_deinit(struct grpc_deframer *d);
/* Consumes bytes from *in until one message is complete, and decompresses it if necessary. On
 * GRPC_DEFRAME_ERROR, *out_err is set. */
enum grpc_deframe grpc_deframer_next(struct grpc_deframer *d, struct slice *in,
                                     struct slice *out_msg, struct grpc_error *out_err);
/* Like grpc_deframer_next, but leaves decompression to the caller. */
enum grpc_deframe grpc_deframer_next_raw(struct grpc_deframer *d, struct slice *in,
                                         struct slice *out_msg, struct grpc_error *out_err);
/* Copies the current message `msg` into the deframer unless it is there already, so that it
 * outlives the input. Returns the retained bytes. */
struct slice grpc_deframer_retain(struct grpc_deframer *d, struct slice msg);
/* Replaces the current message with its decompressed form. Takes over the reference to `plain` and
 * returns its bytes. */
struct slice grpc_deframer_set_decompressed(struct grpc_deframer *d, struct rcbuf *plain);
/* Returns a new reference to the message `msg` that was just returned. Copies it only if it still
 * points into the input. */
struct rcbuf *grpc_deframer_ref_message(struct grpc_deframer *d, struct slice msg);
/* Returns the capacity in bytes of the buffer for the current message, or 0 if there is none. */
size_t grpc_deframer_buffered_bytes(const struct grpc_deframer *d);
/* Returns whether some, but not all, bytes of a message have arrived. */
bool grpc_deframer_is_partial(const struct grpc_deframer *d);
/* Returns whether the prefix is complete and the message body is not. */
bool grpc_deframer_is_in_message(const struct grpc_deframer *d);

/* Writes the prefix for a message of `len` bytes. */
void grpc_prefix_write(uint8_t out[GRPC_PREFIX_BYTES], bool is_compressed, size_t len);
/* Parses a grpc-encoding value. Returns false if the encoding is unsupported. */
bool grpc_encoding_parse(struct slice s, enum grpc_encoding *out);

#endif
