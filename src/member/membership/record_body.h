/* SPDX-License-Identifier: Apache-2.0
 *
 * Protobuf bodies of Cairn's own peer endpoints for page repair and divergence checks.
 *
 * /cairn/records returns a range of the `key` bucket to a member whose copy is corrupt:
 *
 *   request    1 from (bytes) | 2 to (bytes; empty = to the end)
 *   response   repeated 1 record { 1 key (bytes) | 2 value (bytes) }, in order
 *
 * /members/digest/v1 (integrity/divergence_check.h) uses only varints:
 *
 *   request    1 first revision | 2 its sub-revision | 3 last revision | 4 algorithm
 *   response   1 member ID | 2 Raft index | 3 revision | 4 compaction | 5 hash | 6 algorithm
 *
 * The algorithm is always 1, GMAC. A message with another one is malformed, so hashes of different
 * algorithms are never compared.
 *
 * Encoders append to `out`. Decoders return slices into the body, or ERR_MALFORMED or ERR_TRUNCATED
 * for invalid bytes or values. The caller limits the body size.
 * Thread: any. See integrity/page_repair.h; test/fuzz/peer_body_fuzz.c.
 */
#ifndef MEMBER_RECORD_BODY_H
#define MEMBER_RECORD_BODY_H

#include "base/buf.h"

/* Encodes a request for the records with bucket keys in [from, to). */
void record_range_encode(struct buf *out, struct slice from, struct slice to);
/* Decodes such a request. `from` must not be empty. */
MUST_USE int record_range_decode(struct slice body, struct slice *from, struct slice *to);

/* Appends one record to a response. */
void record_body_add(struct buf *out, struct slice key, struct slice value);
/* Decodes the next record and advances *rest. Returns ERR_END after the last one. */
MUST_USE int record_body_next(struct slice *rest, struct slice *key, struct slice *value);

struct digest_request {
    int64_t from_main;
    int64_t from_sub;
    int64_t last_rev;
};

/* One member's mvcc_digest, and the Raft index of the state that it was read from. */
struct digest_response {
    uint64_t member_id;
    uint64_t index;
    int64_t rev;
    int64_t compaction;
    uint64_t hash;
};

/* Encodes a digest request. */
void digest_request_encode(struct buf *out, const struct digest_request *r);
/* Decodes a digest request. from_main must be positive. */
MUST_USE int digest_request_decode(struct slice body, struct digest_request *out);
/* Encodes a digest response. */
void digest_response_encode(struct buf *out, const struct digest_response *r);
/* Decodes a digest response. member_id must not be 0. */
MUST_USE int digest_response_decode(struct slice body, struct digest_response *out);

#endif
