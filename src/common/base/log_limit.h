/* SPDX-License-Identifier: Apache-2.0
 *
 * Per-client rate limit for log lines that a remote party can trigger.
 *
 * Time is divided into fixed windows of LOG_LIMIT_WINDOW_MS. In each window a client gets up to
 * client_max lines, and all clients together get total_max. A client's first line is exempt from
 * total_max, so that a flood does not hide other clients. Clients beyond LOG_LIMIT_CLIENTS share
 * one slot, named "other".
 *
 * Invariant: log_limit_report reports every suppressed line exactly once.
 *
 * To initialize a struct log_limit, zero it and set the two limits. It needs no cleanup.
 * Thread: one at a time. Tests: test/unit/base/log_limit_test.c.
 */
#ifndef BASE_LOG_LIMIT_H
#define BASE_LOG_LIMIT_H

#include "base/slice.h"

enum {
    LOG_LIMIT_WINDOW_MS = 60000,
    LOG_LIMIT_CLIENTS = 64,
    LOG_LIMIT_NAME_BYTES = 128, /* longer client names are truncated */
};

struct log_limit_slot {
    char name[LOG_LIMIT_NAME_BYTES];
    uint32_t lines;      /* admitted in this window */
    uint64_t suppressed; /* since the last report */
};

struct log_limit {
    uint32_t client_max; /* lines per window */
    uint32_t total_max;

    /* Private. */
    uint64_t window_end_ms;
    uint32_t lines;
    size_t count;
    struct log_limit_slot slots[LOG_LIMIT_CLIENTS];
    struct log_limit_slot other;
};

/* Returns whether a line about this client may be written now.  If not, the line is counted.
 *
 * address  "host:port" of the connection.  The port is ignored, so reconnecting does not help.
 * user     the authenticated user, or empty.  Each user at an address is a separate client.
 * cost     how many lines of the budget this line uses; at least 1.
 * now_ms   monotonic clock. */
bool log_limit_admit(struct log_limit *l, const char *address, struct slice user, uint32_t cost,
                     uint64_t now_ms);

/* Calls on_client for each client with suppressed lines and resets its count.  client is "host",
 * "host user" or "other", and is borrowed for the call. */
void log_limit_report(struct log_limit *l,
                      void (*on_client)(void *arg, const char *client, uint64_t lines), void *arg);

#endif
