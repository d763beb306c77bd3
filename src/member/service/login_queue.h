/* SPDX-License-Identifier: Apache-2.0
 *
 * Queue that schedules password hashing fairly and rate-limits it per client.
 *
 * One bcrypt run takes tens of milliseconds, and any client that can connect can request one. The
 * queue is a two-level round robin: over clients (an address, or a verified name at an address),
 * and within a client over its connections. A client runs one job at a time.
 *
 * Connections whose last login failed are served after the client's other connections, and no
 * sooner than LOGIN_RETRY_MS after the client's last failure. On any connection, a login also waits
 * that long after the client's last failure for the same account, so reconnecting does not help.
 * Other accounts are not delayed.
 *
 * The queue holds LOGIN_WAITING_MAX jobs, which also bounds its linear searches. When it is full,
 * it finds the client with the most jobs and evicts the newest job of that client's busiest
 * connection. Jobs are embedded in the caller's state.
 *
 * Invariants:
 * - Each count equals the number of waiting jobs below it.
 * - A connection is listed only while it has waiting jobs.
 *
 * Thread: main. Tests: test/unit/service/login_queue_test.c.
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
    struct login_conn *conn;     /* set while the job is waiting */
    struct login_client *client; /* set while the job is waiting or running */
    uint32_t account;
};

struct login_queue {
    struct list clients; /* in round-robin order */
    size_t count;        /* waiting jobs */
};

struct login_source {
    uint64_t client;
    uint64_t conn;
    uint32_t account; /* hash of the user name; 0: the job checks no password */
    bool has_failed;  /* the last login on this connection had a wrong password */
};

/* Initializes an empty queue. */
void login_queue_init(struct login_queue *q);
/* Frees the queue. No job may be waiting or running. */
void login_queue_deinit(struct login_queue *q);

/* Adds a job. If the queue was full, returns the evicted job, which may be `job` itself. Otherwise
 * returns NULL. */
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
