/* SPDX-License-Identifier: Apache-2.0
 *
 * Word wrapping for help texts. Widths are in columns, and the text is assumed to be ASCII. A word
 * that is wider than the line is never split, so that URLs and flags can be copied.
 *
 * Thread: any. Tests: test/unit/cli/cli_test.c, test/e2e/commands/help_test.py.
 */
#ifndef BASE_WRAP_H
#define BASE_WRAP_H

#include <stddef.h>

#include "base/buf.h"

enum { CLI_WIDTH_MIN = 40, CLI_WIDTH_DEFAULT = 80, CLI_WIDTH_MAX = 1000 };

/* Returns the width at which help wraps, between CLI_WIDTH_MIN and CLI_WIDTH_MAX.
 *
 * terminal_columns  width of the terminal on stdout, or 0 if stdout is not a terminal.
 * columns_variable  value of $COLUMNS, or NULL. Used only if there is no terminal. If it is not a
 *                   positive number, the result is CLI_WIDTH_DEFAULT. */
size_t wrap_width(unsigned terminal_columns, const char *columns_variable);

/* Appends the words of `text`, continuing the last line of `out`. Spaces and newlines separate
 * words. Each new line starts with `indent` spaces. Appends no final newline. */
void wrap_words(struct buf *out, const char *text, size_t indent, size_t width);

/* Appends a description. Consecutive unindented lines are one paragraph, which is filled. Empty
 * lines are kept. An indented line stays on its own line; if it has the form "  TERM  text", the
 * text wraps in its own column. Appends no final newline. */
void wrap_text(struct buf *out, const char *text, size_t width);

/* Appends shell examples, one command or "# comment" per line of `text`, indented by two spaces. A
 * long command is continued with a backslash, never inside quotes, so it can be pasted into a
 * shell. Appends no final newline. */
void wrap_example(struct buf *out, const char *text, size_t width);

#endif
