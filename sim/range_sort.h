/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/range_sort: reads whose answer is not the whole range in the order of its keys.
 *
 * Thread      One.
 * See         client-api 2.1.1, 2.1.2.
 */
#ifndef SIM_RANGE_SORT_H
#define SIM_RANGE_SORT_H

#include "sim/model.h"
#include "sim/run.h"
#include "wire/kv.h"

/* An order, and bounds of revisions; or neither. */
void range_sort_draw(struct run *r, struct wire_range_req *req);

/* What passes the bounds of req, in its order; the new number of records. */
size_t range_sort_apply(const struct wire_range_req *req, const struct model_record **records,
                        size_t n);

#endif
