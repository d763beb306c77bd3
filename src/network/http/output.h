/* SPDX-License-Identifier: Apache-2.0
 *
 * Scatter-gather buffer that collects a connection's output for one vectored write.
 *
 * Small pieces are copied into blocks, where adjacent ones merge into one slice. Large pieces are
 * referenced, and their rcbuf is held until reset. All connections of a server use one http_out
 * in sequence, so an idle one needs no output buffer. Each client has its own.
 *
 * Invariant: `bytes` is the total length of `parts`. The slices are valid until http_out_reset.
 * Thread: the event loop that owns the buffer.
 */
#ifndef HTTP_OUTPUT_H
#define HTTP_OUTPUT_H

#include "base/rcbuf.h"
#include "base/slice.h"

enum {
    /* Largest single reservation: four full DATA frames with their headers. */
    HTTP_OUT_BLOCK_BYTES = 4 * (9 + 16384),
    HTTP_OUT_BLOCKS_KEPT = 4,
};

struct http_out_block {
    struct http_out_block *next;
    size_t used;
    uint8_t data[HTTP_OUT_BLOCK_BYTES];
};

struct http_out {
    struct slice *parts;
    size_t count;
    size_t cap;
    size_t bytes;
    struct rcbuf **refs;
    size_t ref_count;
    size_t ref_cap;
    struct http_out_block *first;
    struct http_out_block *cur; /* block being filled */
    bool has_borrowed;
};

/* A saved position for http_out_rollback. */
struct http_out_mark {
    size_t count;
    size_t last_len;
    size_t bytes;
    size_t ref_count;
    struct http_out_block *cur;
    size_t used;
};

/* Initializes an empty buffer. */
void http_out_init(struct http_out *o);
/* Releases all references and memory. */
void http_out_deinit(struct http_out *o);
/* Empties the buffer and releases its references. Keeps up to HTTP_OUT_BLOCKS_KEPT blocks. */
void http_out_reset(struct http_out *o);
/* Appends `n` <= HTTP_OUT_BLOCK_BYTES contiguous bytes for the caller to fill and returns their
 * address. */
uint8_t *http_out_reserve(struct http_out *o, size_t n);
/* Removes the last `n` bytes of the latest reservation. */
void http_out_shrink(struct http_out *o, size_t n);
/* Appends a copy of `s`, of any length. */
void http_out_append(struct http_out *o, struct slice s);
/* Appends `s` without copying and takes a new reference to `owner`. */
void http_out_append_ref(struct http_out *o, struct slice s, struct rcbuf *owner);
/* Appends `s` without copying. The caller must keep it valid until it is written. */
void http_out_append_borrowed(struct http_out *o, struct slice s);
/* Returns the current position. */
struct http_out_mark http_out_mark(const struct http_out *o);
/* Discards everything appended since the mark `m`. */
void http_out_rollback(struct http_out *o, struct http_out_mark m);

#endif
