/* SPDX-License-Identifier: Apache-2.0
 *
 * cli/commit: which commit a program was built from.  A library of its own: it alone changes with
 * every commit, and only the programs are linked anew then.
 */
#ifndef CLI_COMMIT_H
#define CLI_COMMIT_H

#include "base/buf.h"

/* "Commit: 0123456789ab", with "-dirty" when files had been changed; nothing when it is not known.
 */
void cli_commit_line(struct buf *out);

#endif
