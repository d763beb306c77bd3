/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/txn: the client's Txn: validity, compares, precheck, execution, response.
 *
 * Problem     A Txn must have all of its effects or none, on every member the same ones, also
 *             where etcd 3.5, 3.6 and 3.7 refuse in another order; and in its midst nothing may be
 *             missing that only the disk has.
 * Design      Validity is a pure function of the request. Execution follows 3.7: all compares of
 *             the txn and of the nested txns on the chosen path see the state before it; then the
 *             path is prechecked, and only then is anything changed.
 * Invariants  After a prefetch that returned 0 execution meets no cold value; a refused txn leaves
 *             the revision as it was (asserted by apply).
 * Thread      main loop.
 * Failure     Errors of the precheck leave no effect.
 * See         client-api 2.1.5; peer-protocol 4.8, 4.11; test/unit/mvcc/txn_test.c.
 */
#ifndef MVCC_TXN_H
#define MVCC_TXN_H

#include "mvcc/mvcc.h"

/* Steps 2-5 of client-api 2.1.5.  scratch: memory for the overlap rules. */
MUST_USE int mvcc_txn_validate(const struct wire_txn_req *req, const struct compat_rules *rules,
                               size_t ops_max, struct arena *scratch);
/* Every top-level op of both branches is a range: does not go through raft. */
bool mvcc_txn_is_read_only(const struct wire_txn_req *req);
/* All ranges are serializable (also true without any op): no ReadIndex round. */
bool mvcc_txn_is_serializable(const struct wire_txn_req *req);

/* As mvcc_prefetch_put; may need several rounds (compares first, then the chosen path). */
MUST_USE int mvcc_prefetch_txn(struct mvcc_store *s, const struct wire_txn_req *req,
                               bool has_waiter, struct mvcc_values *v);
/* Appends the TxnResponse behind its header to body; body NULL: nobody waits, ranges are not
 * executed.  out_rev: the header's revision.  Errors as mvcc_apply_put, and ERR_RPC_FUTURE_REV,
 * ERR_RPC_COMPACTED.  A read-only txn changes nothing and may be given here too. */
MUST_USE int mvcc_apply_txn(struct mvcc_store *s, const struct wire_txn_req *req,
                            struct mvcc_values *v, struct buf *body, int64_t *out_rev);
/* Returns whether the compares of the last mvcc_apply_txn held.  Valid until the next txn begins. */
bool mvcc_txn_has_succeeded(const struct mvcc_store *s);
/* As mvcc_delete_response_bytes. */
uint64_t mvcc_txn_response_bytes(struct mvcc_store *s, const struct wire_txn_req *req);

/* As mvcc_put_grows, for the branch that would be taken now. If the index cannot tell which, true if
 * either branch grows. */
bool mvcc_txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t slack_bytes);

struct mvcc_txn_cost {
    uint64_t work;           /* in visits of an index entry, about 0.1 us each */
    uint64_t response_bytes; /* an estimate, not a bound */
};

/* Estimates the cost of applying `req` now, from the index alone. It always counts the more expensive
 * branch: a write that is applied first can change the result of any compare.
 *
 * has_unreadable  the caller may delete keys that it may not read. Each range delete then counts as
 *                 the whole index, so that the result does not reveal what the range contains.
 *
 * `work` is UINT64_MAX if even the estimate is too expensive. Thread: main loop. */
struct mvcc_txn_cost mvcc_txn_cost(const struct mvcc_store *s, const struct wire_txn_req *req,
                                   bool has_unreadable);

/* Predicts the branch that would be taken now, without reading values.
 *
 * budget  index entries that may still be visited; decremented. One request, including its nested
 *         transactions, starts with TXN_BRANCH_BUDGET. TXN_EITHER once it is exhausted. */
enum txn_branch { TXN_SUCCESS, TXN_FAILURE, TXN_EITHER };
enum { TXN_BRANCH_BUDGET = 4096 };
enum txn_branch txn_branch(struct mvcc_store *s, const struct wire_txn_req *req, uint64_t *budget);

#endif
