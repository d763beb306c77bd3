/* SPDX-License-Identifier: Apache-2.0
 *
 * Sorting and revision filters of Range requests, for the workload and the reference model.
 *
 * Thread: single-threaded. See client-api 2.1.1 and 2.1.2.
 */
#ifndef SIM_CHECKERS_RANGE_SORT_H
#define SIM_CHECKERS_RANGE_SORT_H

#include "sim/checkers/model.h"
#include "sim/run.h"
#include "wire/kv.h"

/* Randomly adds a sort order, a revision filter, both or neither to `req`. */
void range_sort_draw(struct run *r, struct wire_range_req *req);

/* Filters and sorts `n` records in place as `req` specifies. They must be in key order. Returns the
 * remaining count. */
size_t range_sort_apply(const struct wire_range_req *req, const struct model_record **records,
                        size_t n);

#endif
