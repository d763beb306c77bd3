/* SPDX-License-Identifier: Apache-2.0
 *
 * Validates the headers and body length of an HTTP/2 request (RFC 9113 8.1-8.3).
 *
 * One exception is made: :authority may be any text, because etcd clients up to 3.4 send their
 * whole endpoint ("http://127.0.0.1:2379") and etcd accepts it.
 *
 * Each stream has a zeroed struct h2_check that is given the fields in order and then the body
 * lengths. Every function returns false for a malformed message, and the caller resets the stream
 * with PROTOCOL_ERROR.
 *
 * Thread: any.
 * See client-api 4.2; test/unit/http/h2_check_test.c.
 */
#ifndef HTTP_H2_CHECK_H
#define HTTP_H2_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct h2_check {
    uint64_t body_bytes;     /* received */
    uint64_t content_length; /* only if has_length */
    uint8_t pseudo;          /* enum h2_pseudo bits of the pseudo-headers seen */
    bool has_length;
    bool has_host;
    bool has_regular_field; /* no pseudo-header may follow a regular field */
    bool is_connect;        /* :method CONNECT: neither :scheme nor :path */
    bool is_options;        /* :path may be an asterisk */
    bool is_asterisk;
    bool is_trailer; /* the headers are complete; further fields are trailers */
};

/* Checks one request field, as etcd's HTTP/2 library does. `is_validated` skips the character
 * checks for a field that passed them before. */
bool h2_check_field(struct h2_check *c, struct slice name, struct slice value, bool is_validated);
/* Checks only the characters of a field. Sufficient for responses. */
bool h2_check_text(struct slice name, struct slice value);
/* Checks the end of a header or trailer block. */
bool h2_check_block_end(struct h2_check *c, bool is_stream_end);
/* Counts body bytes and checks that they do not exceed content-length. */
bool h2_check_data(struct h2_check *c, uint64_t bytes);
/* Checks at END_STREAM that the body length equals content-length. */
bool h2_check_stream_end(const struct h2_check *c);

#endif
