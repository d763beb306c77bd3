/* SPDX-License-Identifier: Apache-2.0
 *
 * server/startup_error: why a start has ended, said to a person: what is wrong, where, what to do next.
 *
 * Problem     "discovery failed: listen tcp 127.0.0.1:2379: bind: address already in use" names
 *             everything but who has taken the port, and begins with something that did not happen.
 * Design      Facts in, text out.  A table of signs in the texts of errors (Go's and our own), each
 *             with a plain sentence and the next step.  The error itself stays in the line.
 * Ownership   Appends to the caller's buffers.   Thread main, at a start: it may look into /proc.
 * See         test/e2e/user_messages_test.py
 */
#ifndef SERVER_STARTUP_ERROR_H
#define SERVER_STARTUP_ERROR_H

#include "base/buf.h"

/* Of the configuration; none may be NULL. */
struct startup_error {
    const char *error;
    const char *name;
    const char *data_dir;
    const char *initial_cluster;
    const char *advertise_peer; /* with commas */
};

/* Both stay empty for an error that nobody has thought of. */
void startup_error_explain(const struct startup_error *f, struct buf *problem, struct buf *next);

#endif
