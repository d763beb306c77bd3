/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/pages: all keys with a prefix as they are at one revision, one after the other.
 *
 * Ownership   ctl_pages_init .. ctl_pages_deinit.
 * Failure     non-zero: exit status with ctl->fail set.
 */
#ifndef CTL_PAGES_H
#define CTL_PAGES_H

#include "ctl/run.h"

struct ctl_pages {
    struct ctl_run *run;
    int64_t revision; /* of all of them; 0 before the first */
    /* Private. */
    struct wire_range_req req;
    struct wire_range_resp page;
    size_t at;
    struct arena arena;
    struct buf raw;
    struct buf from;
    bool is_over; /* there is no page behind this one */
};

/* prefix is borrowed; keys_max: of a page, which is in memory. */
void ctl_pages_init(struct ctl_pages *p, struct ctl_run *run, struct slice prefix,
                    int64_t keys_max);
void ctl_pages_deinit(struct ctl_pages *p);
/* In order; *out is NULL behind the last one, and else valid until the next call. */
MUST_USE int ctl_pages_next(struct ctl_pages *p, const struct wire_kv **out);

#endif
