/* SPDX-License-Identifier: Apache-2.0
 *
 * Explains why a call to the cluster failed: what happened, at which endpoint, and what to do next.
 * It does no I/O; error_report.c gathers the facts.
 *
 * etcdctl prints "context deadline exceeded" for a stopped server, a wrong certificate and a lost
 * quorum alike. This file has two tables: causes of connection errors,
 * and errors returned by the server. A server's error text is kept. A connection error is replaced
 * by an explanation, with the original in parentheses.
 *
 * Thread: any. Tests: test/unit/ctl/error_hints_test.c.
 */
#ifndef CTL_ERROR_HINTS_H
#define CTL_ERROR_HINTS_H

#include <stdbool.h>

#include "base/buf.h"

struct error_hint_endpoint {
    const char *addr;
    int cause;          /* ERR_* of its latest connection */
    const char *reason; /* the text of that error, or "" */
    bool is_up;
    const char *client_urls; /* comma-separated, if `addr` is known to be a peer port; else NULL */
};

struct error_hint_input {
    const struct error_hint_endpoint *endpoints;
    size_t count;
    int err;                 /* the server's ERR_RPC_*, or 0 if none is recognized */
    bool is_deadline;        /* the call timed out */
    bool has_no_leader;      /* a reachable member reports no leader */
    bool targets_one_member; /* do not suggest another member */
};

/* Clears both buffers and fills them. `text` gets the cause as one line without a newline, or stays
 * empty if the original error should be kept. `advice` gets complete lines. */
void error_hint_explain(const struct error_hint_input *t, struct buf *text, struct buf *advice);
/* Appends the advice for the server's ERR_RPC_* code `err`, if there is any, as complete lines. */
void error_hint_server_error(int err, struct buf *advice);
/* Returns true if a peer port can cause this connection error. */
bool error_hint_may_be_peer_port(int cause);

#endif
