/* SPDX-License-Identifier: Apache-2.0
 *
 * Idle timeout for calls whose request has stopped arriving.
 *
 * A stream with no message, or half of one, would otherwise hold memory and one of LIMIT_STREAMS
 * indefinitely. Such calls are listed in order of their last progress, so one timer per server
 * checks only the front of the list. A request that arrives at once costs one list insertion and
 * removal.
 *
 * A request must deliver LIMIT_REQUEST_PROGRESS_BYTES every LIMIT_REQUEST_STALL_MS. A call that
 * streams from the client may wait LIMIT_FIRST_MESSAGE_MS for its first message, because clients
 * open such streams in advance. While the server withholds a call's window, progress on its
 * connection counts instead.
 *
 * Thread: the event loop of `env`.
 * See test/unit/grpc/stream_test.c.
 */
#ifndef GRPC_IDLE_TIMEOUT_H
#define GRPC_IDLE_TIMEOUT_H

#include "base/list.h"
#include "env/env.h"

struct grpc_call;

struct grpc_idle_tracker {
    struct env *env;
    struct env_timer timer;
    /* calls subject to LIMIT_REQUEST_STALL_MS */
    struct list requests;
    /* calls subject to LIMIT_FIRST_MESSAGE_MS */
    struct list streams;
};

/* Initializes an empty tracker. */
void grpc_idle_tracker_init(struct grpc_idle_tracker *s, struct env *env);
/* Stops the timer. No call may be tracked. */
void grpc_idle_tracker_deinit(struct grpc_idle_tracker *s);
/* Starts or restarts the call's timeout. */
void grpc_idle_timeout_start(struct grpc_call *call);
/* Records `bytes` of request data. `is_partial` is true if a message is still incomplete. The
 * timeout restarts with each new message and after every LIMIT_REQUEST_PROGRESS_BYTES, so a trickle
 * does not count as progress. */
void grpc_idle_timeout_progress(struct grpc_call *call, size_t bytes, bool is_partial);
/* Stops the call's timeout if it is running. */
void grpc_idle_timeout_stop(struct grpc_call *call);

#endif
