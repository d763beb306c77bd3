/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/marks: how far the log was, and when: tells later where the time of a slow write went.
 *
 * Problem     Which request will have been slow is known at its end; noting the time of each step
 *             of each request would cost all of them.
 * Design      A ring of moments, one a turn of the driver at most. The time at which an entry
 *             reached a stage is that of the first mark that is at or behind it.
 * Thread      main loop.   Time comes as an argument.
 * Limits      MARKS_MAX moments, MARKS_NS_MIN apart under load: a second at least.
 */
#ifndef DRIVER_MARKS_H
#define DRIVER_MARKS_H

#include "core/core.h"

enum { MARKS_MAX = 2048, MARKS_NS_MIN = 500000 };

struct mark {
    uint64_t ns;
    struct core_reach reach;
};

struct marks {
    uint64_t count; /* ever made: the last ones are there */
    struct mark ring[MARKS_MAX];
};

void marks_add(struct marks *m, uint64_t now_ns, struct core_reach reach);
/* Each field: when the entry was so far; 0: before the first mark, or not yet. */
struct core_reach marks_of(const struct marks *m, uint64_t index);

#endif
