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
 * - A read-only Txn sees no write or compaction that follows its creation.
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
/* Returns true if any branch, at any depth, has a delete or a compare with a range_end. */
bool mvcc_txn_has_replicated_scan(const struct wire_txn_req *req);

/* Runs one step of a Txn, which may be read-only, like mvcc_apply_delete. If `body` is NULL, ranges
 * are not executed. Further errors, all without effect: those of mvcc_apply_put, ERR_RPC_FUTURE_REV
 * and ERR_RPC_COMPACTED. */
MUST_USE int mvcc_apply_txn(struct mvcc_store *s, const struct wire_txn_req *req, struct buf *body);
/* Returns whether the compares of the last mvcc_apply_txn held. Valid until the next write. */
bool mvcc_txn_has_succeeded(const struct mvcc_store *s);

/* Starts a Txn for which mvcc_txn_is_read_only holds, at mvcc_rev. `body` receives the TxnResponse
 * without its header. The caller keeps `req` and `body` alive until mvcc_txn_destroy.
 * `stream` is as in mvcc_write_stream_to. */
struct mvcc_txn *mvcc_txn_read_create(struct mvcc_store *s, const struct wire_txn_req *req,
                                      struct buf *body, struct mvcc_plan *stream);
/* Runs one step. Arguments and results are as for mvcc_plan_build, with the errors of
 * mvcc_plan_begin. The body is valid only after a step has returned 0. */
MUST_USE int mvcc_txn_read_step(struct mvcc_txn *t, struct mvcc_fetch *fetch, uint64_t work);
/* Releases the revision and frees `t`, which may be NULL. */
void mvcc_txn_destroy(struct mvcc_txn *t);

/* Like mvcc_put_check_lease_size, for the puts of both branches. */
MUST_USE int mvcc_txn_check_lease_sizes(const struct mvcc_store *s, const struct wire_txn_req *req);

/* Like mvcc_put_grows, for the branch that would be taken now. If the index cannot predict the
 * branch, returns true if either one grows. */
bool mvcc_txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t slack_bytes);

struct mvcc_txn_cost {
    uint64_t work;        /* in the unit of MVCC_STEP_WORK */
    uint64_t write_bytes; /* memory for changes whose size the request does not limit */
};

/* Estimates the cost of applying `req` now, from the index alone. Always counts the more expensive
 * branch, because an earlier write can change the result of any compare.
 *
 * has_unreadable  the client may delete keys that it may not read. A range delete without prev_kv
 *                 counts as the whole index, so the result does not reveal its contents.
 *
 * `work` is UINT64_MAX if even the estimate is too expensive, or if so many compares overlap that
 * writes which are not applied yet could make the Txn far more expensive than themselves. */
struct mvcc_txn_cost mvcc_txn_cost(const struct mvcc_store *s, const struct wire_txn_req *req,
                                   bool has_unreadable);

enum txn_branch { TXN_SUCCESS, TXN_FAILURE, TXN_EITHER };
enum { TXN_BRANCH_BUDGET = 4096 };
/* Predicts the branch that would be taken now, without reading values.
 *
 * budget  work that may still be done; decremented. One request, including its
 *         nested Txns, starts with TXN_BRANCH_BUDGET.
 *
 * Returns TXN_EITHER for a VALUE compare or once the budget is exhausted. */
enum txn_branch mvcc_txn_branch(struct mvcc_store *s, const struct wire_txn_req *req,
                                uint64_t *budget);

#endif
