/* SPDX-License-Identifier: Apache-2.0
 *
 * Iterates over all keys with a prefix at one revision, fetching them in pages.
 *
 * Thread: main.
 */
#ifndef CTL_RANGE_PAGER_H
#define CTL_RANGE_PAGER_H

#include "ctl/runtime.h"

struct ctl_range_pager {
    struct ctl_runtime *run;
    int64_t revision; /* of all pages; 0 before the first fetch */
    /* Private. */
    struct wire_range_req req;
    struct wire_range_resp page;
    size_t next_index;
    struct arena arena;
    struct buf raw;
    struct buf next_key;
    bool is_last_page;
};

/* Initializes a pager. `prefix` is borrowed, and an empty one selects all keys. One page of up to
 * `page_keys_max` keys is kept in memory. */
void ctl_range_pager_init(struct ctl_range_pager *p, struct ctl_runtime *run, struct slice prefix,
                          int64_t page_keys_max);
/* Frees the pager's memory. */
void ctl_range_pager_deinit(struct ctl_range_pager *p);
/* Sets *out to the next key-value pair in key order, or to NULL at the end. It is valid until the
 * next call. Returns 0, or an exit status with ctl.fail set. */
MUST_USE int ctl_range_pager_next(struct ctl_range_pager *p, const struct wire_kv **out);

#endif
