/* SPDX-License-Identifier: Apache-2.0
 *
 * Zero-copy protobuf codec for the hot messages: KeyValue, Range, Put, DeleteRange, Txn, Compaction
 * and InternalRaftRequest.
 *
 * protobuf-c allocates every field, but a put must not allocate at all. These decoders validate the
 * whole message and return slices into the input, which must outlive the result. As protobuf
 * specifies, unknown fields are skipped and the last value of a scalar wins.
 *
 * Encoders write ascending field numbers and minimal varints, and omit zero and empty fields. The
 * exact bytes matter, because HashKV covers them (storage-formats 2.2).
 *
 * Decoders return 0, ERR_MALFORMED, ERR_TRUNCATED, or ERR_LIMIT for excessive nesting, and leave
 * *out unchanged on failure. Struct fields are named as in etcd's API.
 *
 * Thread: any. See client-api 1.2; peer-protocol 4.3; test/unit/wire/kv_test.c.
 */
#ifndef WIRE_KV_H
#define WIRE_KV_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/slice.h"
#include "base/wire_scan.h"

/* Returns the range_end that selects all keys with `prefix`: the prefix up to its last byte below
 * 0xff, with that byte incremented. The result is stored in `to`, which needs prefix.len bytes. If
 * there is no such byte, returns "\0" (no upper bound). */
struct slice wire_prefix_end(struct slice prefix, uint8_t *to);

enum {
    /* twice the nesting that --max-txn-ops 128 allows; see README.md */
    WIRE_TXN_DEPTH_MAX = 256,
    /* memory per decoded Txn; a 2-byte operation expands to 150 bytes */
    WIRE_TXN_ARENA_MAX = 64 << 20,
};

struct wire_kv {
    struct slice key;
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
    struct slice value;
    int64_t lease;
};

/* Returns the encoded size of a KeyValue. */
size_t wire_kv_size(const struct wire_kv *kv);
/* Encodes a KeyValue into exactly wire_kv_size bytes at `out`. */
void wire_kv_encode(const struct wire_kv *kv, uint8_t *out);
/* Decodes a KeyValue. */
MUST_USE int wire_kv_decode(struct slice in, struct wire_kv *out);

enum wire_sort_order { WIRE_SORT_NONE, WIRE_SORT_ASCEND, WIRE_SORT_DESCEND };
enum wire_sort_target {
    WIRE_SORT_KEY,
    WIRE_SORT_VERSION,
    WIRE_SORT_CREATE,
    WIRE_SORT_MOD,
    WIRE_SORT_VALUE,
};

struct wire_range_req {
    struct slice key;
    struct slice range_end; /* data != NULL if the field was present, even if empty */
    int64_t limit;
    int64_t revision;
    int32_t sort_order; /* not validated; may be an unknown value */
    int32_t sort_target;
    bool serializable;
    bool keys_only;
    bool count_only;
    int64_t min_mod_revision;
    int64_t max_mod_revision;
    int64_t min_create_revision;
    int64_t max_create_revision;
};

struct wire_put_req {
    struct slice key;
    struct slice value;
    int64_t lease;
    bool prev_kv;
    bool ignore_value;
    bool ignore_lease;
};

struct wire_delete_req {
    struct slice key;
    struct slice range_end;
    bool prev_kv;
};

struct wire_compaction_req {
    int64_t revision;
    bool physical;
};

enum wire_compare_result { WIRE_EQUAL, WIRE_GREATER, WIRE_LESS, WIRE_NOT_EQUAL };
enum wire_compare_target {
    WIRE_COMPARE_VERSION,
    WIRE_COMPARE_CREATE,
    WIRE_COMPARE_MOD,
    WIRE_COMPARE_VALUE,
    WIRE_COMPARE_LEASE,
};

struct wire_compare {
    int32_t result; /* not validated; may be an unknown value */
    int32_t target;
    struct slice key;
    struct slice range_end;
    /* Field number (4 to 8) of the oneof member that was set last, or 0 for none. An integer
     * operand is in `number`, and a bytes operand in `value`. */
    uint32_t operand_field;
    int64_t number;
    struct slice value;
};

enum wire_op_kind { WIRE_OP_NONE, WIRE_OP_RANGE, WIRE_OP_PUT, WIRE_OP_DELETE, WIRE_OP_TXN };

struct wire_txn_req;

struct wire_op {
    enum wire_op_kind kind; /* the oneof member that was set last */
    union {
        struct wire_range_req range;
        struct wire_put_req put;
        struct wire_delete_req del;
        struct wire_txn_req *txn;
    };
};

struct wire_txn_req {
    struct wire_compare *compares;
    struct wire_op *success;
    struct wire_op *failure;
    size_t compare_count;
    size_t success_count;
    size_t failure_count;
};

/* Decodes a RangeRequest. */
MUST_USE int wire_range_req_decode(struct slice in, struct wire_range_req *out);
/* Decodes a PutRequest. */
MUST_USE int wire_put_req_decode(struct slice in, struct wire_put_req *out);
/* Decodes a DeleteRangeRequest. */
MUST_USE int wire_delete_req_decode(struct slice in, struct wire_delete_req *out);
/* Decodes a CompactionRequest. */
MUST_USE int wire_compaction_req_decode(struct slice in, struct wire_compaction_req *out);
/* Decodes a TxnRequest, allocating its arrays in `a`. Also returns ERR_LIMIT above
 * WIRE_TXN_ARENA_MAX, and ERR_NOMEM. Allocations stay in the arena on failure. */
MUST_USE int wire_txn_req_decode(struct slice in, struct arena *a, struct wire_txn_req *out);

/* Appends an encoded RangeRequest. The request encoders serve the client library, and normalize
 * requests that were not encoded as etcd encodes them. */
void wire_range_req_encode(struct buf *out, const struct wire_range_req *r);
/* Appends an encoded PutRequest. */
void wire_put_req_encode(struct buf *out, const struct wire_put_req *r);
/* Appends an encoded DeleteRangeRequest. */
void wire_delete_req_encode(struct buf *out, const struct wire_delete_req *r);
/* Appends an encoded CompactionRequest. */
void wire_compaction_req_encode(struct buf *out, const struct wire_compaction_req *r);
/* Appends an encoded TxnRequest. */
void wire_txn_req_encode(struct buf *out, const struct wire_txn_req *r);

/* Returns the size of the request's shortest encoding. A received message has this size only if
 * each field occurs once and in its shortest form, with no empty or unknown fields. */
size_t wire_put_req_size_min(const struct wire_put_req *r);
/* Like wire_put_req_size_min, for a DeleteRangeRequest. */
size_t wire_delete_req_size_min(const struct wire_delete_req *r);
/* Like wire_put_req_size_min, for a CompactionRequest. */
size_t wire_compaction_req_size_min(const struct wire_compaction_req *r);
/* Like wire_put_req_size_min, for a TxnRequest. */
size_t wire_txn_req_size_min(const struct wire_txn_req *r);

struct wire_header {
    uint64_t cluster_id;
    uint64_t member_id;
    int64_t revision;
    uint64_t raft_term;
};

/* Returns the encoded size of a ResponseHeader. */
size_t wire_header_size(const struct wire_header *h);
/* Encodes a ResponseHeader into exactly wire_header_size bytes at `out`. */
void wire_header_encode(const struct wire_header *h, uint8_t *out);

/* Appends a ResponseHeader as field 1, with which every response that has a header starts. */
void wire_append_header(struct buf *out, const struct wire_header *h);
/* Appends a varint field, unless `v` is 0. */
void wire_append_u64(struct buf *out, uint32_t field, uint64_t v);
/* Appends a length-delimited field, unless `s` is empty. */
void wire_append_bytes(struct buf *out, uint32_t field, struct slice s);
/* Appends a length-delimited field even if `s` is empty, as sub-messages require. */
void wire_append_message(struct buf *out, uint32_t field, struct slice s);
/* Appends the tag and length of a sub-message. The caller appends its `len` bytes next. */
void wire_append_message_head(struct buf *out, uint32_t field, size_t len);
/* Turns the bytes of `out` from offset `start` onward into a sub-message, by inserting a tag and
 * length before them. */
void wire_close_message(struct buf *out, size_t start, uint32_t field);

/* Field numbers of InternalRaftRequest (peer-protocol 4.3). */
enum wire_internal_field {
    WIRE_INTERNAL_V2 = 2,
    WIRE_INTERNAL_RANGE = 3,
    WIRE_INTERNAL_PUT = 4,
    WIRE_INTERNAL_DELETE_RANGE = 5,
    WIRE_INTERNAL_TXN = 6,
    WIRE_INTERNAL_COMPACTION = 7,
    WIRE_INTERNAL_LEASE_GRANT = 8,
    WIRE_INTERNAL_LEASE_REVOKE = 9,
    WIRE_INTERNAL_ALARM = 10,
    WIRE_INTERNAL_LEASE_CHECKPOINT = 11,
    WIRE_INTERNAL_HEADER = 100,
    WIRE_INTERNAL_AUTH_ENABLE = 1000,
    WIRE_INTERNAL_AUTH_DISABLE = 1011,
    WIRE_INTERNAL_AUTHENTICATE = 1012,
    WIRE_INTERNAL_AUTH_STATUS = 1013,
    WIRE_INTERNAL_AUTH_USER_ADD = 1100,
    WIRE_INTERNAL_AUTH_USER_DELETE = 1101,
    WIRE_INTERNAL_AUTH_USER_GET = 1102,
    WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD = 1103,
    WIRE_INTERNAL_AUTH_USER_GRANT_ROLE = 1104,
    WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE = 1105,
    WIRE_INTERNAL_AUTH_USER_LIST = 1106,
    WIRE_INTERNAL_AUTH_ROLE_LIST = 1107,
    WIRE_INTERNAL_AUTH_ROLE_ADD = 1200,
    WIRE_INTERNAL_AUTH_ROLE_DELETE = 1201,
    WIRE_INTERNAL_AUTH_ROLE_GET = 1202,
    WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION = 1203,
    WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION = 1204,
    WIRE_INTERNAL_CLUSTER_VERSION_SET = 1300,
    WIRE_INTERNAL_MEMBER_ATTR_SET = 1301,
    WIRE_INTERNAL_DOWNGRADE_INFO_SET = 1302,
    WIRE_INTERNAL_DOWNGRADE_VERSION_TEST = 9900,
    WIRE_INTERNAL_STANDBY = 20000, /* Cairn's own (struct wire_standby); never sent to a peer */
};

struct wire_internal {
    uint64_t id;        /* header.ID, or the legacy field 1 */
    bool has_legacy_id; /* field 1 was present, as in every v2 Request */
    struct slice username;
    uint64_t auth_revision;
    uint32_t which;    /* the request's enum wire_internal_field, or 0 for none */
    struct slice body; /* the encoded request, not yet validated */
};

/* Decodes an InternalRaftRequest. More than one request field is ERR_MALFORMED. */
MUST_USE int wire_internal_decode(struct slice in, struct wire_internal *out);
/* Returns the encoded size of an InternalRaftRequest. */
size_t wire_internal_size(const struct wire_internal *r);
/* Encodes an InternalRaftRequest into exactly wire_internal_size bytes. Fields are in numeric
 * order, so the header (100) may precede or follow the request. */
void wire_internal_encode(const struct wire_internal *r, uint8_t *out);

/* The body of WIRE_INTERNAL_STANDBY: one revision, compaction, change of leases or copy of users
 * from the standby's source. The events come last, so decoding does not scan them. */
struct wire_standby {
    int64_t revision;         /* field 1; 0 unless it has events */
    int64_t compact_revision; /* field 2 */
    struct slice leases;      /* field 3: fields 1 with a leasepb.Lease each; TTL 0: it has ended */
    struct slice users;       /* field 4: from auth_export */
    struct slice events;      /* fields WIRE_WATCH_EVENTS, as in a WatchResponse; not validated */
};

/* Decodes the body of WIRE_INTERNAL_STANDBY. The slices point into `in`. */
MUST_USE int wire_standby_decode(struct slice in, struct wire_standby *out);
/* Appends the body of WIRE_INTERNAL_STANDBY. More events may be appended afterward. */
void wire_standby_encode(struct buf *out, const struct wire_standby *r);

/* The legacy v2 Request that etcd 3.5 writes (storage-formats 3.11). */
struct wire_v2_request {
    uint64_t id;
    struct slice method;
    struct slice path;
    struct slice val;
};

/* Returns true and fills *out if the entry data is a v2 Request by the rule of storage-formats
 * 3.11. */
bool wire_v2_request_decode(struct slice in, struct wire_v2_request *out);

#endif
