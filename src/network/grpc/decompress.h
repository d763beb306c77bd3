/* SPDX-License-Identifier: Apache-2.0
 *
 * Schedules the decompression of request messages across loop iterations.
 *
 * 2 KB of gzip can expand to 2 MB and block the main thread for milliseconds before the request is
 * even checked. Each loop iteration therefore produces at most LIMIT_GUNZIP_BYTES_PER_ITER,
 * stopping inside a message if necessary. Further messages wait, and their calls parse no more
 * input. Connections are served round-robin, one message each, so a light user does not wait for a
 * heavy user's whole queue.
 *
 * Invariants:
 * - I1: a waiting call is in its connection's queue, and that connection is in `conns`.
 * - I2: at most one message is partly decompressed: that of the first call of the first connection.
 *
 * Thread: the event loop of `env`.
 * See test/unit/grpc/protocol_violation_test.c; test/e2e/limits/fairness_test.py.
 */
#ifndef GRPC_DECOMPRESS_H
#define GRPC_DECOMPRESS_H

#include "base/list.h"
#include "env/env.h"
#include "grpc/frame.h"

struct grpc_call;
struct grpc_gunzip;

struct grpc_decompressor {
    struct env *env;
    struct env_timer timer; /* fires in the next loop iteration */
    struct list conns;
    size_t bytes;               /* budget used in this iteration */
    struct grpc_gunzip *gunzip; /* state of the partly decompressed message, or NULL */
    struct grpc_call *call;     /* the call that `gunzip` belongs to */
};

/* Initializes an idle decompressor. */
void grpc_decompressor_init(struct grpc_decompressor *u, struct env *env);
/* Stops the timer. No call may be waiting. */
void grpc_decompressor_deinit(struct grpc_decompressor *u);
/* Decompresses *msg now or later. Returns:
 * - GRPC_DEFRAME_MESSAGE: *msg is now the decompressed message.
 * - GRPC_DEFRAME_NEED_MORE: deferred. grpc_request_on_decompressed follows, unless the call ends
 *   first.
 * - GRPC_DEFRAME_ERROR: *e is set. */
enum grpc_deframe grpc_decompress(struct grpc_call *call, struct slice *msg, struct grpc_error *e);
/* Removes the call from the queue if it is waiting. */
void grpc_decompress_cancel(struct grpc_call *call);

#endif
