/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/trouble: why a call to the cluster failed, said to a person: what happened, at which
 * endpoint, what to do next.
 *
 * Problem     "context deadline exceeded" is the same for a server that is not started, a wrong
 *             certificate and a lost quorum.
 * Design      Facts in, text out.  Two tables: signs in the reasons of connections that failed (the
 *             texts are ours, and Go's), and errors that the server itself has answered.  The
 *             server's own words stay; what a connection says is replaced, with its reason in
 *             brackets.
 * Ownership   Appends to the caller's buffers.   Thread any.
 * See         trouble_report.c, which gathers the facts; test/unit/ctl/trouble_test.c.
 */
#ifndef CTL_TROUBLE_H
#define CTL_TROUBLE_H

#include <stdbool.h>

#include "base/buf.h"

struct trouble_endpoint {
    const char *addr;
    const char *failure; /* why its newest connection failed; "": none did */
    bool is_up;
};

struct trouble {
    const struct trouble_endpoint *endpoints;
    size_t count;
    int err;            /* what the server has answered: ERR_RPC_*; 0: nothing that is known */
    bool is_deadline;   /* the time limit was over */
    bool has_no_leader; /* a member that answers says so */
    bool is_about_one;  /* no other member would do */
};

/* One line without its end in text, empty when the words that are there already say it best; and
 * whole lines in advice.  Both are cleared first. */
void trouble_tell(const struct trouble *t, struct buf *text, struct buf *advice);
/* "nothing listens there (connection refused)": one connection's failure. */
void trouble_reason(const char *failure, struct buf *out);

#endif
