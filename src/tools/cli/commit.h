/* SPDX-License-Identifier: Apache-2.0
 *
 * The Git commit that the program was built from.
 *
 * This is a separate library, so that a new commit only relinks the programs.
 */
#ifndef CLI_COMMIT_H
#define CLI_COMMIT_H

#include "base/buf.h"

/* Appends the line "Commit: 0123456789ab", with "-dirty" if there were uncommitted changes. Appends
 * nothing if the commit is unknown. Thread: any. */
void cli_commit_line(struct buf *out);

#endif
