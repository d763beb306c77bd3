/* SPDX-License-Identifier: Apache-2.0
 *
 * Codec for complete responses of the KV service.
 *
 * It is used by the client library, for Txn results and in tests. The server streams a plain Range
 * response from stored bytes instead, with the wire_append_* functions of kv.h.
 *
 * Decoded byte fields are slices into the input, and arrays are allocated in the arena. A range may
 * legitimately be large, so only the input length bounds the allocation. In a ResponseOp the last
 * member replaces earlier ones without merging, since no server splits one. Errors are as in kv.h,
 * plus ERR_NOMEM.
 *
 * Thread: any. See client-api 1.2; test/unit/wire/response_test.c.
 */
#ifndef WIRE_RESPONSE_H
#define WIRE_RESPONSE_H

#include "wire/kv.h"

struct wire_range_resp {
    bool has_header;
    bool more;
    struct wire_header header;
    struct wire_kv *kvs;
    size_t kv_count;
    int64_t count;
};

struct wire_put_resp {
    bool has_header;
    bool has_prev_kv;
    struct wire_header header;
    struct wire_kv prev_kv;
};

struct wire_delete_resp {
    bool has_header;
    struct wire_header header;
    int64_t deleted;
    struct wire_kv *prev_kvs;
    size_t prev_kv_count;
};

struct wire_txn_resp;

struct wire_op_resp {
    enum wire_op_kind kind;
    union {
        struct wire_range_resp range;
        struct wire_put_resp put;
        struct wire_delete_resp del;
        struct wire_txn_resp *txn;
    };
};

struct wire_txn_resp {
    bool has_header;
    bool succeeded;
    struct wire_header header;
    struct wire_op_resp *responses;
    size_t response_count;
};

/* Decodes a RangeResponse. */
MUST_USE int wire_range_resp_decode(struct slice in, struct arena *a, struct wire_range_resp *out);
/* Decodes the RangeResponse inside a RangeStreamResponse (etcd 3.7). */
MUST_USE int wire_range_stream_resp_decode(struct slice in, struct arena *a,
                                           struct wire_range_resp *out);
/* Decodes a PutResponse. */
MUST_USE int wire_put_resp_decode(struct slice in, struct wire_put_resp *out);
/* Decodes a DeleteRangeResponse. */
MUST_USE int wire_delete_resp_decode(struct slice in, struct arena *a,
                                     struct wire_delete_resp *out);
/* Decodes a TxnResponse, including nested transactions. */
MUST_USE int wire_txn_resp_decode(struct slice in, struct arena *a, struct wire_txn_resp *out);

/* Appends an encoded RangeResponse. */
void wire_range_resp_encode(struct buf *out, const struct wire_range_resp *r);
/* Appends an encoded PutResponse. */
void wire_put_resp_encode(struct buf *out, const struct wire_put_resp *r);
/* Appends an encoded DeleteRangeResponse. */
void wire_delete_resp_encode(struct buf *out, const struct wire_delete_resp *r);
/* Appends an encoded TxnResponse. */
void wire_txn_resp_encode(struct buf *out, const struct wire_txn_resp *r);
/* Appends `kv` as the sub-message `field`. Appends nothing if `kv` is NULL. */
void wire_append_kv(struct buf *out, uint32_t field, const struct wire_kv *kv);

#endif
