/* SPDX-License-Identifier: Apache-2.0
 *
 * Memory accounting for the buffers of a range plan, which can grow while the plan is sent.
 */
#ifndef MVCC_PLAN_MEMORY_H
#define MVCC_PLAN_MEMORY_H

#include "mvcc/mvcc.h"

/* Raises plan->charged_bytes to the size of the plan's buffers. The sender calls it before it waits
 * for the client. Only very long keys and large RangeStream chunks need more than the build charged.
 *
 * Returns ERR_RPC_TOO_MANY_REQUESTS or ERR_RPC_RESPONSE_NEEDS_MEMORY; the caller must then end the
 * plan. Never fails for the response of a Txn or a write. Thread: main. */
MUST_USE int mvcc_plan_charge(struct mvcc_plan *plan);

#endif
