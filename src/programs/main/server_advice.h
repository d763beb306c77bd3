/* SPDX-License-Identifier: Apache-2.0
 *
 * main/server_advice: what to write instead, when `cairn` does not take its command line.
 *
 * Design      The text of the error in, one sentence out.  Errors of a start that begins have theirs in server/ending.
 * Thread      main.   Ownership   Appends to the caller's buffer; nothing for an error that nobody has thought of.
 * See         test/e2e/say_test.py
 */
#ifndef MAIN_SERVER_ADVICE_H
#define MAIN_SERVER_ADVICE_H

#include "base/buf.h"

void server_advise(const char *error, struct buf *next);

#endif
