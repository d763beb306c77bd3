/* SPDX-License-Identifier: Apache-2.0
 *
 * Suggests a correction when `cairn` rejects its command line. Hints for later startup errors are
 * in process/startup_error.c.
 *
 * See test/e2e/commands/user_messages_test.py.
 */
#ifndef CMD_COMMAND_LINE_HINTS_H
#define CMD_COMMAND_LINE_HINTS_H

#include "base/buf.h"

/* Appends a one-sentence hint for error_facts() to `hint`, or nothing if it has none. Thread:
 * main. */
void server_error_hint(struct buf *hint);

#endif
