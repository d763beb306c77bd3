/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the headers of an HTTP/1 message from parser fragments, and writes headers and chunks.
 *
 * All text goes into one buffer, which moves as it grows. Fields are therefore stored as offsets
 * and become slices in h1_head_finish. A zeroed reader is empty.
 */
#ifndef HTTP_H1_HEAD_H
#define HTTP_H1_HEAD_H

#include "http/h1.h"

struct h1_head_span {
    size_t name_at, name_len;
    size_t value_at, value_len;
};

struct h1_head_reader {
    struct buf text;
    struct h1_head_span *spans;
    struct h1_header *headers; /* one per span; filled by h1_head_finish */
    size_t count;
    size_t cap;
    size_t target_len; /* the request target is at the start of `text` */
    bool is_in_value;  /* the last fragment was part of a value */
};

/* Frees the reader's memory and leaves it empty. */
void h1_head_reader_deinit(struct h1_head_reader *r);
/* Resets the reader for the next message, keeping small buffers. */
void h1_head_reader_clear(struct h1_head_reader *r);
/* Appends a fragment of the request target. Like the next two functions, returns ERR_TOO_LARGE
 * above LIMIT_HTTP1_HEADER_BYTES. */
MUST_USE int h1_head_add_target(struct h1_head_reader *r, struct slice piece);
/* Appends a fragment of a header name. After a value, it starts a new header. */
MUST_USE int h1_head_add_name(struct h1_head_reader *r, struct slice piece);
/* Appends a fragment of a header value. Returns ERR_MALFORMED if no name precedes it. */
MUST_USE int h1_head_add_value(struct h1_head_reader *r, struct slice piece);
/* Sets the target and headers of *out. They point into the reader. */
void h1_head_finish(struct h1_head_reader *r, struct h1_head *out);

/* Appends header lines. CR, LF and NUL are replaced with spaces. */
void h1_write_headers(struct buf *out, const struct h1_header *headers, size_t count);
/* Appends one chunk of a chunked body, or nothing if `bytes` is empty. */
void h1_write_chunk(struct buf *out, struct slice bytes);
/* Compares header names, ignoring case. */
bool h1_name_equal(struct slice name, const char *other);
/* Returns whether the headers include Content-Length. */
bool h1_has_length(const struct h1_header *headers, size_t count);

#endif
