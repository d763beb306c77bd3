/* SPDX-License-Identifier: Apache-2.0
 *
 * gzip compression and decompression of one gRPC message.
 *
 * A few untrusted bytes can expand to megabytes. The output buffer therefore grows only with the
 * actual output, up to a limit, and decompression can run in bounded steps. The caller owns all
 * output. Errors have grpc-go's texts.
 *
 * Thread: any.
 * See decompress.h; test/unit/grpc/frame_test.c.
 */
#ifndef GRPC_GZIP_H
#define GRPC_GZIP_H

#include "base/rcbuf.h"
#include "grpc/status.h"

/* Appends the compressed form of `in` (at most GRPC_GZIP_MAX bytes) to `out`. Returns false if zlib
 * is out of memory. */
MUST_USE bool grpc_gzip(struct buf *out, struct slice in);

/* Decompresses `in`. Returns NULL and sets *out_err if it is invalid or truncated, expands beyond
 * `bytes_max`, or memory runs out. */
MUST_USE struct rcbuf *grpc_gunzip(struct slice in, size_t bytes_max, struct grpc_error *out_err);

/* State of an incremental decompression. */
struct grpc_gunzip;
/* Starts decompressing a message that may expand to `bytes_max`. */
struct grpc_gunzip *grpc_gunzip_create(size_t bytes_max);
/* Frees the state, which may be NULL. */
void grpc_gunzip_destroy(struct grpc_gunzip *g);
/* Produces at most `bytes` (> 0) more output. `in` is the whole compressed message on every call;
 * its address may change. Returns 0 and sets *out_plain when done, ERR_AGAIN if more steps are
 * needed, or another error with *out_err set. */
MUST_USE int grpc_gunzip_step(struct grpc_gunzip *g, struct slice in, size_t bytes,
                              struct rcbuf **out_plain, struct grpc_error *out_err);
/* Returns the number of bytes decompressed so far. */
size_t grpc_gunzip_output_bytes(const struct grpc_gunzip *g);

#endif
