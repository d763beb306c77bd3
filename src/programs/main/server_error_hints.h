/* SPDX-License-Identifier: Apache-2.0
 *
 * main/server_error_hints: what to write instead, when `cairn` does not take its command line.
 *
 * Design      The text of the error in, one sentence out.  Errors of a start that begins have theirs in server/startup_error.
 * Thread      main.   Ownership   Appends to the caller's buffer; nothing for an error that nobody has thought of.
 * See         test/e2e/user_messages_test.py
 */
#ifndef MAIN_SERVER_ERROR_HINTS_H
#define MAIN_SERVER_ERROR_HINTS_H

#include "base/buf.h"

void server_error_hint(const char *error, struct buf *hint);

#endif
