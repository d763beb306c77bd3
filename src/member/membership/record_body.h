/* SPDX-License-Identifier: Apache-2.0
 *
 * membership/record_body: the bodies of /cairn/records: what one member has stored in a range of keys of
 * its record bucket, for another whose disk has lost them.
 *
 *   question   1 from bytes | 2 to bytes, none: to the end
 *   answer     1 record { 1 key bytes | 2 value bytes }, again and again, in order
 *
 * And of /members/digest/v1 (integrity/divergence_check.h), all varints:
 *
 *   request    1 first revision | 2 its sub-revision | 3 last revision
 *   response   1 member ID | 2 Raft index | 3 revision | 4 compaction | 5 hash
 *
 * Ownership   What is read lies in the body. Thread any. Limits the caller's, on the body.
 * Failure     ERR_MALFORMED.
 * See         test/fuzz/peer_body_fuzz.c; integrity/page_repair.h
 */
#ifndef MEMBER_RECORD_BODY_H
#define MEMBER_RECORD_BODY_H

#include "base/buf.h"

void record_range_encode(struct buf *out, struct slice from, struct slice to);
MUST_USE int record_range_decode(struct slice body, struct slice *from, struct slice *to);

void record_body_add(struct buf *out, struct slice key, struct slice value);
/* Takes the first one off *rest; ERR_END. */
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

/* Encoders append to `out`. Decoders return ERR_MALFORMED for bad bytes or values out of range. */
void digest_request_encode(struct buf *out, const struct digest_request *r);
MUST_USE int digest_request_decode(struct slice body, struct digest_request *out);
void digest_response_encode(struct buf *out, const struct digest_response *r);
MUST_USE int digest_response_decode(struct slice body, struct digest_response *out);

#endif
