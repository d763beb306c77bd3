/* SPDX-License-Identifier: Apache-2.0
 *
 * The response of a Txn, DeleteRange or Put while it is built. Private to mvcc.
 *
 * A write cannot wait for memory, and cannot be repeated. If the caller can stream, a large response
 * therefore holds only the location of each record, and ends as a plan:
 *
 *     body    [succeeded][head of range 1]      [count][head of range 2]   [count]
 *     items              literal          r r r literal                  r literal
 *
 * Invariant: charged_bytes covers the body and the items of all operations that have begun.
 * Thread: main, inside a step.
 */
#ifndef MVCC_TXN_RESPONSE_H
#define MVCC_TXN_RESPONSE_H

#include "mvcc/internal.h"

struct txn_response {
    struct mvcc_store *store;
    struct buf *body;         /* NULL if no client is waiting, or after an error */
    struct mvcc_plan *stream; /* see mvcc_write_stream_to; NULL: all records are copied */
    int err;
    struct mvcc_item *items;
    size_t item_count;
    size_t item_cap;
    size_t head_len;           /* this start of the body stays out of the plan */
    size_t literal_at;         /* the body up to here is in the head or in `items` */
    uint64_t referenced_bytes; /* encoded size of the records in `items` */
    int64_t oldest_rev;        /* that must stay readable for them */
    uint64_t charged_bytes;
};

/* Where the response of a nested Txn begins. */
struct txn_response_mark {
    size_t body_at;
    size_t item_at;
    uint64_t referenced_bytes;
};

/* Returns true if `bytes` of records are to be referenced instead of copied. */
static inline bool txn_response_should_reference(const struct txn_response *r, uint64_t bytes)
{
    return r->stream != NULL && r->body->len + bytes > MVCC_RESPONSE_INLINE_BYTES;
}

/* Charges and reserves `copied_bytes` more in the body. `referenced` is the count and size of the
 * records that will only be referenced. Errors: ERR_RPC_RESPONSE_TOO_LARGE, those of mvcc_memory_charge. */
MUST_USE int mvcc_txn_response_reserve(struct txn_response *r, uint64_t copied_bytes,
                                       struct keysum referenced);
/* Appends a record by reference. It is field 3 if `is_prev_kvs`, and otherwise field 2. */
void mvcc_txn_response_reference(struct txn_response *r, struct mvcc_item item, bool is_prev_kvs);
/* Marks the start of a nested TxnResponse. */
struct txn_response_mark mvcc_txn_response_nested_begin(struct txn_response *r);
/* Wraps everything since `mark` as a ResponseOp, by inserting tags and lengths. */
void mvcc_txn_response_nested_end(struct txn_response *r, const struct txn_response_mark *mark);
/* Moves a complete response and its charge into r->stream, if it is large. */
void mvcc_txn_response_finish(struct txn_response *r);
/* Frees the items and releases the charge. */
void mvcc_txn_response_release(struct txn_response *r);

#endif
