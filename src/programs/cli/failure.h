/* SPDX-License-Identifier: Apache-2.0
 *
 * cli/failure: exit statuses of the tools (cli.md 2.3).
 */
#ifndef CLI_FAILURE_H
#define CLI_FAILURE_H

#include "base/buf.h"

enum {
    CTL_RC_OK = 0,
    CTL_RC_ERROR = 1,
    CTL_RC_BAD_CONNECTION = 2,
    CTL_RC_INVALID_INPUT = 3,
    CTL_RC_BAD_FEATURE = 4,
    CTL_RC_INTERRUPTED = 5,
    CTL_RC_BAD_ARGS = 128,
};

struct ctl_fail {
    int rc;
    struct buf text;
    struct buf before;
    bool is_delayed_del; /* a `del` of a range without --range was seen: caller waits 2 s */
};

void ctl_fail_init(struct ctl_fail *f);
void ctl_fail_deinit(struct ctl_fail *f);
/* Sets rc and text; returns rc. */
PRINTF_LIKE(3, 4) int ctl_fail(struct ctl_fail *f, int rc, const char *fmt, ...);

#endif
