/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/error_hints: why a call to the cluster failed, said to a person: what happened, at which
 * endpoint, what to do next.
 *
 * Problem     "context deadline exceeded" is the same for a server that is not started, a wrong
 *             certificate and a lost quorum.
 * Design      Facts in, text out.  Two tables: signs in the reasons of connections that failed (the
 *             texts are ours, and Go's), and errors that the server itself has answered.  The
 *             server's own words stay; what a connection says is replaced, with its reason in
 *             brackets.
 * Ownership   Appends to the caller's buffers.   Thread any.
 * See         error_report.c, which gathers the facts; test/unit/ctl/error_hints_test.c.
 */
#ifndef CTL_ERROR_HINTS_H
#define CTL_ERROR_HINTS_H

#include <stdbool.h>

#include "base/buf.h"

struct error_hint_endpoint {
    const char *addr;
    const char *failure; /* why its newest connection failed; "": none did */
    bool is_up;
};

struct error_hint_input {
    const struct error_hint_endpoint *endpoints;
    size_t count;
    int err;                 /* what the server has answered: ERR_RPC_*; 0: nothing that is known */
    bool is_deadline;        /* the time limit was over */
    bool has_no_leader;      /* a member that answers says so */
    bool targets_one_member; /* no other member would do */
};

/* One line without its end in text, empty when the words that are there already say it best; and
 * whole lines in advice.  Both are cleared first. */
void error_hint_explain(const struct error_hint_input *t, struct buf *text, struct buf *advice);
/* "nothing listens there (connection refused)": one connection's failure. */
void error_hint_connection_failure(const char *failure, struct buf *out);

#endif
