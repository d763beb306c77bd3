/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds KV requests from the flags and arguments of `get`, `put` and `del`, for those commands and
 * for the lines of `txn`.
 *
 * The slices of a request live as long as `ctx`. The functions return 0, or an exit status with the
 * text in `fail`.
 *
 * Thread: any.
 */
#ifndef CTL_KV_REQ_H
#define CTL_KV_REQ_H

#include "cli/cli.h"
#include "ctl/txn.h"
#include "wire/kv.h"

extern const struct cli_flag ctl_get_flags[];
extern const struct cli_flag ctl_put_flags[];
extern const struct cli_flag ctl_del_flags[];

/* Builds the request of `get`. */
MUST_USE int ctl_get_req(struct cli_ctx *ctx, struct wire_range_req *out, struct cli_failure *fail);
/* Builds the request of `put`. If the value is not an argument, read_value(arg, out) provides it,
 * or returns false if there is none. */
MUST_USE int ctl_put_req(struct cli_ctx *ctx, bool (*read_value)(void *arg, struct slice *out),
                         void *arg, struct wire_put_req *out, struct cli_failure *fail);
/* Builds the request of `del`. For a range_end argument without --range, it also sets
 * fail->is_delayed_del and puts a warning in fail->preamble. */
MUST_USE int ctl_del_req(struct cli_ctx *ctx, struct wire_delete_req *out,
                         struct cli_failure *fail);

/* Parses --consistency: sets *out to true for "s" (serializable) and false for "l". `shown` is the
 * value that the error message quotes. */
MUST_USE int ctl_parse_consistency(struct slice text, struct slice shown, bool *out,
                                   struct cli_failure *fail);
/* Returns the range end for all keys with the prefix `key`, allocated in `a`. */
struct slice ctl_prefix_end(struct arena *a, struct slice key);

#endif
