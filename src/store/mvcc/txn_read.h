/* SPDX-License-Identifier: Apache-2.0
 *
 * Executes a read-only Txn in bounded steps.
 *
 * A hundred ranges or compares over 100,000 keys each take seconds. Blocking the main thread that
 * long would cost a leader its leadership. The Txn therefore holds the oldest revision that it may
 * read, and works in steps: first the compares, then the plans of the chosen branch, then the
 * response. The result equals that of mvcc_apply_txn at the revision at which it begins.
 *
 * Invariant I1: later writes and compactions are not visible.
 * Ownership: the caller keeps the request and the response buffer alive until end.
 * Thread: main. Limit: LIMIT_RESPONSE_BYTES.
 * See client-api 2.1.5; test/unit/mvcc/store_model.c runs each such Txn both ways.
 */
#ifndef MVCC_TXN_READ_H
#define MVCC_TXN_READ_H

#include "mvcc/mvcc.h"

struct mvcc_txn_read;

/* Starts a Txn for which mvcc_txn_is_read_only holds. The TxnResponse is appended to `response`
 * without its header, and is valid only after a step has returned 0. */
struct mvcc_txn_read *mvcc_txn_read_begin(struct mvcc_store *s, const struct wire_txn_req *req,
                                          struct buf *response);
/* Runs one step that visits up to `keys_max` > 0 keys.
 *
 * Returns 0 when done, or ERR_AGAIN to continue. On ERR_COLD, first run a job: mvcc_plan_sort_run
 * on mvcc_txn_read_sort or, if that is NULL, an mvcc_fetch for mvcc_txn_read_values. Any other
 * error is the result of the Txn. */
MUST_USE int mvcc_txn_read_step(struct mvcc_txn_read *t, uint64_t keys_max);
/* Returns the plan that is waiting to be sorted on the worker pool, or NULL. */
struct mvcc_plan *mvcc_txn_read_sort(const struct mvcc_txn_read *t);
/* Returns the value set to fetch into after ERR_COLD. */
struct mvcc_values *mvcc_txn_read_values(const struct mvcc_txn_read *t);
/* Returns the revision for the response header. */
int64_t mvcc_txn_read_rev(const struct mvcc_txn_read *t);
/* Releases the hold and frees `t`, which may be NULL. */
void mvcc_txn_read_end(struct mvcc_txn_read *t);

#endif
