/* SPDX-License-Identifier: Apache-2.0
 *
 * `bootstrap`, which `install` also uses. Not available as etcdctl.
 *
 * Thread: main. See docs/internals/join.md; test/e2e/members/bootstrap_test.py.
 */
#ifndef CTL_MACHINE_BOOTSTRAP_H
#define CTL_MACHINE_BOOTSTRAP_H

#include "ctl/ctl.h"
#include "membership/join_list.h"

#define CTL_BOOTSTRAP_WAIT_FLAG                                                                    \
    {                                                                                              \
        "wait", 0, CLI_DURATION, "5m", "how long to wait until the cluster runs"                   \
    }

/* Requests a new cluster at c->endpoints until one runs, or --wait has passed. Prints the progress
 * and the result. The cluster must have all entries of `expected` as members, unless that is NULL.
 * Returns 0, or an exit status with ctl.fail set. */
MUST_USE int ctl_bootstrap(struct ctl *c, const struct join_list *expected);
/* Runs `bootstrap`. */
int ctl_run_bootstrap(struct cli_ctx *ctx);

#endif
