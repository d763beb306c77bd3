/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON bodies of the peer endpoints /members, /members/promote, /members/hashkv and /version.
 *
 * Encoders append exactly the bytes that Go writes. Parsers accept every etcd version and do not
 * trust the peer: keys may have any order and case, unknown keys are skipped, and all lists are
 * bounded. The handlers are in peer/endpoints.h.
 *
 * Ownership: parsed results own their memory. Thread: any.
 * Limits: SCHEMA_MEMBERS_MAX members, MEMBER_BODY_MAX bytes per list.
 * Errors: ERR_MALFORMED, ERR_LIMIT; ERR_RPC_* for a recognized error response.
 * See peer-protocol 2.13; test/unit/membership/peer_body_test.c, test/fuzz/peer_body_fuzz.c.
 */
#ifndef MEMBER_PEER_BODY_H
#define MEMBER_PEER_BODY_H

#include "membership/member.h"

enum {
    MEMBER_BODY_MAX = 8 << 20,   /* bytes in a peer's response */
    MEMBER_VERSION_TEXT_MAX = 64 /* longer strings are truncated */
};

/* ---- /members ---- */

/* Appends the members as a JSON array without a newline. An empty list is `null`, as in Go. */
void member_list_json(struct buf *out, const struct membership *ms);
/* Parses a member list; `[]` and `null` are empty. The result has no removed IDs. */
MUST_USE int member_list_parse(struct slice json, struct membership *out);

/* ---- /version ---- */

struct member_versions {
    char server[MEMBER_VERSION_TEXT_MAX];
    /* "not_decided" until the cluster has a version */
    char cluster[MEMBER_VERSION_TEXT_MAX];
    /* "" before etcd 3.6; "unknown" if it cannot be determined */
    char storage[MEMBER_VERSION_TEXT_MAX];
};

/* Appends the body of /version. An unset `cluster` is written as "not_decided", and an unset
 * `storage` as "unknown". `has_storage` (from compat_rules) includes the storage field. */
void member_versions_json(struct buf *out, const char *server, struct semver cluster,
                          bool has_storage, struct semver storage);
/* Parses the body of /version. Absent fields are "". */
MUST_USE int member_versions_parse(struct slice json, struct member_versions *out);

/* ---- /members/hashkv ---- */

/* Error text for a hash that must not be compared (mvcc/hash.h). etcd treats it as no response. */
#define MEMBER_HASH_NOT_COMPARABLE                                                                 \
    "no key lives at this revision: its hash depends on how far a member has compacted"

struct member_hash {
    int64_t rev; /* the member's current revision */
    uint32_t hash;
    int64_t compact_rev;        /* -1 if never compacted */
    int64_t hash_rev;           /* revision of the hash; 0 from etcd 3.5, which omits it */
    bool depends_on_compaction; /* set for local hashes only: do not compare */
};

/* Returns one of `hashes`, all of one revision, that more than half of `member_count` members have, or NULL.
 * That count includes members that did not respond. */
const struct member_hash *member_hash_majority(const struct member_hash *hashes, size_t count,
                                               size_t member_count);
/* Appends the request for the hash at `rev` (0 = current). */
void member_hash_request_json(struct buf *out, int64_t rev);
/* Parses a response with HTTP status `status`.
 *
 * Errors: ERR_RPC_COMPACTED, ERR_RPC_FUTURE_REV, ERR_RPC_CLUSTER_ID_MISMATCH, ERR_AGAIN for
 * MEMBER_HASH_NOT_COMPARABLE, and ERR_MALFORMED for anything else that is not a hash. */
MUST_USE int member_hash_response_parse(unsigned status, struct slice body,
                                        struct member_hash *out);

/* ---- /members/promote/{id} ---- */

/* Parses the leader's response to a forwarded promotion into the new member list.
 *
 * ERR_RPC_MEMBER_NOT_FOUND, ERR_RPC_MEMBER_NOT_LEARNER and ERR_RPC_LEARNER_NOT_READY are final. Any
 * other failure returns ERR_AGAIN, and the caller should try the next URL. */
MUST_USE int member_promote_response_parse(unsigned status, struct slice body,
                                           struct membership *out);

#endif
