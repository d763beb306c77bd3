/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/range_pager: all keys with a prefix as they are at one revision, one after the other.
 *
 * Ownership   ctl_range_pager_init .. ctl_range_pager_deinit.
 * Failure     non-zero: exit status with ctl->fail set.
 */
#ifndef CTL_RANGE_PAGER_H
#define CTL_RANGE_PAGER_H

#include "ctl/runtime.h"

struct ctl_range_pager {
    struct ctl_runtime *run;
    int64_t revision; /* of all of them; 0 before the first */
    /* Private. */
    struct wire_range_req req;
    struct wire_range_resp page;
    size_t next_index;
    struct arena arena;
    struct buf raw;
    struct buf next_key;
    bool is_last_page; /* there is no page behind this one */
};

/* prefix is borrowed; keys_max: of a page, which is in memory. */
void ctl_range_pager_init(struct ctl_range_pager *p, struct ctl_runtime *run, struct slice prefix,
                          int64_t page_keys_max);
void ctl_range_pager_deinit(struct ctl_range_pager *p);
/* In order; *out is NULL behind the last one, and else valid until the next call. */
MUST_USE int ctl_range_pager_next(struct ctl_range_pager *p, const struct wire_kv **out);

#endif
