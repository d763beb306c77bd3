/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the input lines of `txn`: comparisons and requests (cli.md 2.4 txn).
 *
 * Keys and values are slices, because they may contain any byte ("\x00"). Results point into the
 * line or the arena. Functions that can fail return 0 or an exit status. The text for `Error: ` is
 * then in fail->text, and any usage text that precedes it is in fail->preamble.
 *
 * Thread: any. Tests: test/unit/ctl/txn_test.c, test/fuzz/ctl_txn_fuzz.c.
 */
#ifndef CTL_TXN_H
#define CTL_TXN_H

#include "cli/cli.h"
#include "cli/failure.h"
#include "wire/kv.h"

enum { CTL_WORDS_MAX = 4096 };

/* Splits a line into at most `max` words, as `txn` and `watch -i` do. A word is "..." with escapes,
 * '...' without escapes, or a run of other characters. Fails with exit status 3 for a bad escape or
 * too many words. */
MUST_USE int ctl_split_words(struct slice line, struct arena *a, struct slice *out, size_t max,
                             size_t *out_count, struct cli_failure *fail);

/* Parses a comparison such as mod("key") > "0". `line` must be trimmed. */
MUST_USE int ctl_txn_compare(struct slice line, struct arena *a, struct wire_compare *out,
                             struct cli_failure *fail);
/* Parses a `get`, `put` or `del` line. */
MUST_USE int ctl_txn_op(struct slice line, struct arena *a, struct wire_op *out,
                        struct cli_failure *fail);

#endif
