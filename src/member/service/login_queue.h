/* SPDX-License-Identifier: Apache-2.0
 *
 * service/login_queue: schedules password hashing fairly and rate-limits it per client.
 *
 * Problem     One bcrypt run takes tens of milliseconds, and anyone who can connect can request one.
 * Design      Two-level round robin: over clients (an address, or a verified name at it), and within a
 *             client over its connections. A client runs one job at a time. Connections whose last
 *             login failed are served after the client's other connections, and no sooner than
 *             LOGIN_RETRY_MS after the client's last failure. On any connection, a login also waits
 *             that long after the client's last failure for the same account, so reconnecting does
 *             not help. Other accounts are not delayed. When the queue is full, the newest job of
 *             the longest connection of the longest client is evicted.
 * Invariants  Each count equals the number of waiting jobs below it. A connection is listed only while
 *             it has waiting jobs.
 * Ownership   Jobs are embedded in the caller's state. The queue allocates the rest.
 * Thread      main loop.
 * Limits      LOGIN_WAITING_MAX, which also bounds the linear searches.
 * See         test/unit/service/login_queue_test.c.
 */
#ifndef SERVICE_LOGIN_QUEUE_H
#define SERVICE_LOGIN_QUEUE_H

#include <stdint.h>

#include "base/list.h"

enum { LOGIN_WAITING_MAX = 1024, LOGIN_RETRY_MS = 100 };

struct login_client;
struct login_conn;

struct login_job {
    struct list_node node;
    struct login_conn *conn;     /* not NULL: waiting */
    struct login_client *client; /* not NULL: waiting or running */
    uint32_t account;
};

struct login_queue {
    struct list clients; /* the next to be served first */
    size_t count;        /* waiting jobs */
};

struct login_source {
    uint64_t client;
    uint64_t conn;
    uint32_t account; /* hash of the user name; 0: the job checks no password */
    bool has_failed;  /* the last login on this connection had a wrong password */
};

void login_queue_init(struct login_queue *q);
/* No job may be waiting or running. */
void login_queue_deinit(struct login_queue *q);

/* Adds a job. Returns the job that was evicted to make room, which may be `job` itself, or NULL. */
struct login_job *login_queue_push(struct login_queue *q, struct login_job *job,
                                   struct login_source source);
/* Removes a waiting job. */
void login_queue_remove(struct login_queue *q, struct login_job *job);
/* Returns the next job to run, or NULL if none may start at `now_ms` (monotonic). The job counts as
 * running until login_queue_done. */
struct login_job *login_queue_pop(struct login_queue *q, uint64_t now_ms);
/* Ends a running job. `source` is read only if source.has_failed: the job had a wrong password. */
void login_queue_done(struct login_job *job, struct login_source source, uint64_t now_ms);
/* Returns any waiting job without removing it, or NULL. For shutdown. */
struct login_job *login_queue_any(const struct login_queue *q);

#endif
