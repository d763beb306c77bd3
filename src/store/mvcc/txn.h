/* SPDX-License-Identifier: Apache-2.0
 *
 * The Txn request: validation, compares, execution and cost estimates.
 *
 * A Txn is atomic and has the same effect on every member. etcd 3.5, 3.6 and 3.7 check for errors
 * in different orders, and the compatibility version selects the order. All compares, including
 * those of nested Txns on the chosen path, see the state before the Txn. The chosen path is then
 * prechecked, and only then applied.
 *
 * Invariants:
 * - After a successful prefetch, execution needs no uncached value.
 * - A Txn that fails its precheck has no effect.
 *
 * Thread: main. Functions without a store argument are pure.
 * See client-api 2.1.5; peer-protocol 4.8, 4.11; test/unit/mvcc/txn_test.c.
 */
#ifndef MVCC_TXN_H
#define MVCC_TXN_H

#include "mvcc/mvcc.h"

/* Validates a Txn (client-api 2.1.5, steps 2-5). `ops_max` is --max-txn-ops, and `scratch` provides
 * memory for the overlap check.
 *
 * Returns 0, ERR_RPC_TOO_MANY_OPS, ERR_RPC_EMPTY_KEY (in a compare), ERR_RPC_DUPLICATE_KEY or the
 * first invalid operation's error, which is ERR_RPC_KEY_NOT_FOUND for an empty operation. */
MUST_USE int mvcc_txn_validate(const struct wire_txn_req *req, const struct compat_rules *rules,
                               size_t ops_max, struct arena *scratch);
/* Returns true if all top-level operations of both branches are ranges. Such a Txn bypasses the
 * Raft log. */
bool mvcc_txn_is_read_only(const struct wire_txn_req *req);
/* Returns true if all operations are serializable ranges, or there are none. Such a Txn needs no
 * ReadIndex. */
bool mvcc_txn_is_serializable(const struct wire_txn_req *req);

/* Like mvcc_prefetch_put. May return ERR_COLD several times: for compares, then for the chosen
 * path. */
MUST_USE int mvcc_prefetch_txn(struct mvcc_store *s, const struct wire_txn_req *req,
                               bool has_waiter, struct mvcc_values *v);
/* Applies a Txn, which may be read-only, as at most one revision.
 *
 * body     receives the TxnResponse without its header. If NULL, ranges are not executed.
 * out_rev  receives the revision for the header.
 *
 * Errors: those of mvcc_apply_put, ERR_RPC_FUTURE_REV, ERR_RPC_COMPACTED, and ERR_AGAIN like
 * mvcc_apply_delete. A branch with a nested Txn is always applied in one step. *out_rev is not set
 * after ERR_AGAIN, or after an error in the compares or the precheck. */
MUST_USE int mvcc_apply_txn(struct mvcc_store *s, const struct wire_txn_req *req,
                            struct mvcc_values *v, struct buf *body, int64_t *out_rev);
/* Returns whether the compares of the last mvcc_apply_txn held. Valid until the next Txn is
 * prefetched or applied. */
bool mvcc_txn_has_succeeded(const struct mvcc_store *s);
/* Like mvcc_put_response_bytes, for a Txn. */
uint64_t mvcc_txn_response_bytes(struct mvcc_store *s, const struct wire_txn_req *req);

/* Like mvcc_put_grows, for the branch that would be taken now. If the index cannot predict the
 * branch, returns true if either one grows. */
bool mvcc_txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t slack_bytes);

struct mvcc_txn_cost {
    uint64_t work;           /* in visits of an index entry, about 0.1 us each */
    uint64_t response_bytes; /* an estimate, not a bound */
};

/* Estimates the cost of applying `req` now, from the index alone. Always counts the more expensive
 * branch, because an earlier write can change the result of any compare.
 *
 * has_unreadable  the client may delete keys that it may not read. A range delete without prev_kv
 *                 counts as the whole index, so the result does not reveal its contents.
 *
 * `work` is UINT64_MAX if even the estimate is too expensive. */
struct mvcc_txn_cost mvcc_txn_cost(const struct mvcc_store *s, const struct wire_txn_req *req,
                                   bool has_unreadable);

enum txn_branch { TXN_SUCCESS, TXN_FAILURE, TXN_EITHER };
enum { TXN_BRANCH_BUDGET = 4096 };
/* Predicts the branch that would be taken now, without reading values.
 *
 * budget  index entries that may still be visited; decremented. One request, including its
 *         nested Txns, starts with TXN_BRANCH_BUDGET.
 *
 * Returns TXN_EITHER for a VALUE compare or once the budget is exhausted. */
enum txn_branch txn_branch(struct mvcc_store *s, const struct wire_txn_req *req, uint64_t *budget);

#endif
