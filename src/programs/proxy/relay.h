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
 * paused.
 *
 * Invariant I1: when one of the two calls ends, so does the other. A relay lives until both have
 * ended.
 * Limits: RELAY_METADATA_MAX headers and RELAY_QUEUE_BYTES of queued requests per call.
 * Thread: main. See cli.md 1.11; test/e2e/proxy_test.py.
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
/* Fails a call whose request cannot be parsed, with INTERNAL and gRPC-Go's message. */
void relay_fail_malformed(struct grpc_call *call);

#endif
