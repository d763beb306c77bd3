/* SPDX-License-Identifier: Apache-2.0
 *
 * grpc/decompress: compressed messages are unpacked in turns.
 *
 * Problem     2 KB of gzip can be 2 MB, which cost the main loop milliseconds before anybody has
 *             looked at them.  Ten connections full of such messages hold up everybody.
 * Design      In one turn of the loop LIMIT_GUNZIP_BYTES_PER_ITER come out, also in the middle of a
 *             message.  Whatever is there beyond that stays packed and its call takes no more;
 *             connections have their turn one after the other, a message each.  Who sends little
 *             of it waits for nobody.
 * Invariants  I1 a call that waits stands in its connection's list, and that in the server's.
 *             I2 one message at most is half unpacked: that of the first call of the first one.
 * Thread      the loop of env.
 * Limits      LIMIT_GUNZIP_BYTES_PER_ITER.
 * See         test/unit/grpc/protocol_test.c; test/e2e/fairness_test.py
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
    struct env_timer timer; /* the next turn */
    struct list conns;
    size_t bytes;               /* out in this turn */
    struct grpc_gunzip *gunzip; /* of the message that is half unpacked, or NULL */
    struct grpc_call *call;     /* whose it is */
};

void grpc_decompressor_init(struct grpc_decompressor *u, struct env *env);
/* No call is left. */
void grpc_decompressor_deinit(struct grpc_decompressor *u);
/* MESSAGE: *msg is unpacked now.  NEED: not in this turn; grpc_request_on_decompressed follows, unless the
 * call ends before.  ERROR: *e says why. */
enum grpc_deframe grpc_decompress(struct grpc_call *call, struct slice *msg, struct grpc_error *e);
/* The call is over.  Nothing when it does not wait. */
void grpc_decompress_cancel(struct grpc_call *call);

#endif
