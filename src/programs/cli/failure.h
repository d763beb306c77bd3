/* SPDX-License-Identifier: Apache-2.0
 *
 * cli/failure: exit statuses of the tools (cli.md 2.3).
 */
#ifndef CLI_FAILURE_H
#define CLI_FAILURE_H

#include "base/buf.h"

enum {
    CLI_RC_OK = 0,
    CLI_RC_ERROR = 1,
    CLI_RC_BAD_CONNECTION = 2,
    CLI_RC_INVALID_INPUT = 3,
    CLI_RC_BAD_FEATURE = 4,
    CLI_RC_INTERRUPTED = 5,
    CLI_RC_BAD_ARGS = 128,
};

struct cli_failure {
    int rc;
    struct buf text;
    struct buf preamble;
    bool is_delayed_del; /* a `del` of a range without --range was seen: caller waits 2 s */
};

void cli_failure_init(struct cli_failure *f);
void cli_failure_deinit(struct cli_failure *f);
/* Sets rc and text; returns rc. */
PRINTF_LIKE(3, 4) int cli_fail(struct cli_failure *f, int rc, const char *fmt, ...);

#endif
