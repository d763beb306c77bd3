/* SPDX-License-Identifier: Apache-2.0
 *
 * Relays RPCs between clients and the cluster, one upstream call per client call.
 *
 * Messages are forwarded without decoding, except for --namespace (namespace.h):
 *
 *   client --request, metadata, deadline, cancel--> client_call --> member
 *          <---------- response, status -----------
 *
 * Backpressure works in both directions: when one side stops accepting messages, the other side is
 * paused. A unary response cannot be paused, so a client above its share of unread responses gets
 * errors instead of large responses (README.md, Limits per client).
 *
 * Invariant I1: when one of the two calls ends, so does the other. A relay lives until both have
 * ended.
 * Limits: RELAY_METADATA_MAX headers and RELAY_QUEUE_BYTES of queued requests per call.
 * Thread: main. See cli.md 1.11; test/e2e/protocol/proxy_test.py.
 */
#ifndef PROXY_RELAY_H
#define PROXY_RELAY_H

#include "grpc/server.h"
#include "proxy/cluster.h"

enum { RELAY_METADATA_MAX = 48, RELAY_QUEUE_BYTES = 256 << 10 };

struct relays {
    struct proxy_cluster *cluster;
    struct list list;
};

/* Adds all methods of methods.def to `server`. `r` must outlive the server's calls. */
void relays_init(struct relays *r, struct proxy_cluster *cluster, struct grpc_server *server);
/* Cancels the remaining upstream calls. The server must have no calls left. */
void relays_deinit(struct relays *r);
/* Charges the client for a call that needs a stream to a member. Returns false if the client is
 * over its share; the call has then been failed. */
MUST_USE bool relay_quota_acquire(struct grpc_call *call, struct env *env);
/* Releases the charge of relay_quota_acquire. Call it before the call is finished. */
void relay_quota_release(struct grpc_call *call);
/* Fails a call whose request cannot be parsed, with INTERNAL and gRPC-Go's message. */
void relay_fail_malformed(struct grpc_call *call);

#endif
