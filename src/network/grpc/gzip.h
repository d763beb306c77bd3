/* SPDX-License-Identifier: Apache-2.0
 *
 * grpc/gzip: one message into gzip, and out of it, at once or a piece a step.
 *
 * Problem     A few bytes of gzip can be megabytes, and nobody has looked at them yet.
 * Design      Memory grows with what has come out, up to a bound; so does the time of a step.
 * Ownership   What comes out is the caller's.
 * Thread      any.
 * Failure     grpc-go's texts.
 * See         decompress.h; test/unit/grpc/frame_test.c.
 */
#ifndef GRPC_GZIP_H
#define GRPC_GZIP_H

#include "base/rcbuf.h"
#include "grpc/status.h"

/* Appended to out.  False when zlib has no memory. */
MUST_USE bool grpc_gzip(struct buf *out, struct slice in);

/* NULL with *out_err set: not gzip, cut, or above bytes_max. */
MUST_USE struct rcbuf *grpc_gunzip(struct slice in, size_t bytes_max, struct grpc_error *out_err);

/* The same in steps. */
struct grpc_gunzip;
struct grpc_gunzip *grpc_gunzip_create(size_t bytes_max);
void grpc_gunzip_destroy(struct grpc_gunzip *g); /* NULL is allowed */
/* At most `bytes` more come out.  in: the whole message each time, wherever it lies by now.
 * 0: *out_plain is all of it; ERR_AGAIN: more steps; else *out_err says why there are none. */
MUST_USE int grpc_gunzip_step(struct grpc_gunzip *g, struct slice in, size_t bytes,
                              struct rcbuf **out_plain, struct grpc_error *out_err);
/* Bytes that have come out so far. */
size_t grpc_gunzip_output_bytes(const struct grpc_gunzip *g);

#endif
