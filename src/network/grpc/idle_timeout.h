/* SPDX-License-Identifier: Apache-2.0
 *
 * grpc/idle_timeout: calls whose request was begun and goes on no more.
 *
 * Problem     A stream that is open without a message, or with half of one, costs memory and a
 *             place among LIMIT_STREAMS for as long as its client likes.
 * Design      Such calls stand in a list, who has moved last at its end, so that a timer a server
 *             looks at the first ones only; a request that is there whole at once passes through at
 *             the price of two pointers. A call that may have many messages may wait long for the
 *             first: clients open such streams ahead. Who waits for a window that we hold back is
 *             measured by what its connection sends.
 * Thread      the loop of env.
 * Limits      LIMIT_REQUEST_STALL_MS, LIMIT_REQUEST_PROGRESS_BYTES, LIMIT_FIRST_MESSAGE_MS.
 * See         test/unit/grpc/stream_test.c
 */
#ifndef GRPC_IDLE_TIMEOUT_H
#define GRPC_IDLE_TIMEOUT_H

#include "base/list.h"
#include "env/env.h"

struct grpc_call;

struct grpc_idle_tracker {
    struct env *env;
    struct env_timer timer;
    struct list requests;
    struct list streams;
};

void grpc_idle_tracker_init(struct grpc_idle_tracker *s, struct env *env);
/* No call is left. */
void grpc_idle_tracker_deinit(struct grpc_idle_tracker *s);
/* More of the request is expected from now on. */
void grpc_idle_timeout_start(struct grpc_call *call);
/* Bytes of it have come; is_partial: of a message that is not complete.  Its time begins anew when
 * they are LIMIT_REQUEST_PROGRESS_BYTES together, and with each message: a byte a minute is nothing. */
void grpc_idle_timeout_progress(struct grpc_call *call, size_t bytes, bool is_partial);
/* No more.  Nothing when it was not watched. */
void grpc_idle_timeout_stop(struct grpc_call *call);

#endif
