/* SPDX-License-Identifier: Apache-2.0
 *
 * server/memory: the process gives back what it no longer needs, and stays below --memory-limit.
 *
 * Problem     After a burst of large answers hundreds of megabytes stay with the allocator.  And a
 *             container whose memory is used up is killed, whoever of its clients it was.
 * Design      What all clients may hold together is a part of the limit from the start
 *             (http/client_quota.h).  Once a second the process looks at itself:
 *               - it has grown, and has little to do: free memory goes back to the system;
 *               - it is large, busy and far from the limit: what it will need next is fetched ahead;
 *               - it is above the limit: free memory goes back at once.  If that is not enough, the
 *                 page cache goes, and until there is room again clients that hold much get no
 *                 more: new watches and large answers are refused to them, and who does not read
 *                 what he has asked for is closed, the greediest first.
 *             Keys, their index and what was not written to the file yet never give way.
 * Thread      main loop; giving back and fetching: a work thread.
 * Limits      --memory-limit; 0: three quarters of what the machine or the control group has.
 * See         docs/operations.md, Memory; test/e2e/memory_test.py
 */
#ifndef SERVER_MEMORY_H
#define SERVER_MEMORY_H

#include "env/env.h"

struct node_parts;

struct server_memory {
    struct env *env; /* NULL: not started */
    const struct node_parts *parts;
    struct env_timer timer;
    struct env_job job;
    uint64_t limit;
    uint64_t low_bytes; /* bytes of the process, since memory was given back last */
    uint64_t cpu_ns;    /* at the last look */
    uint64_t last_log_ms;
    bool is_running;     /* job */
    bool is_prefaulting; /* it does not give back */
    bool has_trimmed;    /* giving back was not enough */
    bool is_under_pressure;
    void (*on_stopped)(void *arg); /* NULL: it goes on */
    void *arg;
};

void server_memory_start(struct server_memory *m, struct env *env, const struct node_parts *parts,
                         uint64_t limit);
/* on_stopped(arg) once, perhaps at once: then the parts may go.  Also when it was never started. */
void server_memory_stop(struct server_memory *m, void (*on_stopped)(void *arg), void *arg);

#endif
