/* SPDX-License-Identifier: Apache-2.0
 *
 * Exit codes and command errors of cairnctl and cairnutl. The codes are etcd's (cli.md 2.3).
 *
 * Thread: any.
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
    CLI_RC_COMMANDS_PRINTED = 10, /* Cairn's own: `restore` has changed nothing yet */
    CLI_RC_BAD_ARGS = 128,
};

/* The error of a command: exit code `rc` (CLI_RC_*) and message `text`. `preamble` is printed
 * before the message and holds usage text or a warning. */
struct cli_failure {
    int rc;
    struct buf text;
    struct buf preamble;
    bool is_delayed_del; /* a range `del` lacks --range; the caller warns and waits 2 s */
};

/* Initializes `f` to "no error". */
void cli_failure_init(struct cli_failure *f);
/* Frees both buffers. */
void cli_failure_deinit(struct cli_failure *f);
/* Sets the exit code and replaces the message. Returns `rc`. */
PRINTF_LIKE(3, 4) int cli_fail(struct cli_failure *f, int rc, const char *fmt, ...);

#endif
