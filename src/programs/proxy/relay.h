/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/relay: calls that go through the proxy as they are: one of a client, one to the cluster.
 *
 * Problem     A call of any kind must look as if the client had made it at a member itself, while
 *             either side may be slow or go.
 * Design      Message by message, without decoding (but for --namespace, see namespace.h):
 *
 *                 client --request, metadata, deadline, cancel--> client_call --> member
 *                        <--------- answer, status --------------
 *
 *             An answer that the client does not take stops the reading of the member's stream, and
 *             requests that the member does not take that of the client's.
 * Invariants  I1  with the end of one call the other ends too.
 * Ownership   A relay belongs to its call and lives until the later of both ends.
 * Thread      the loop of the proxy.
 * Limits      RELAY_METADATA_MAX headers; RELAY_QUEUE_BYTES of requests wait; answers as grpc.h.
 * See         cli.md 1.11; test/e2e/proxy_test.py.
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

/* All methods of methods.def; r outlives the server. */
void relays_init(struct relays *r, struct proxy_cluster *cluster, struct grpc_server *server);
/* The server has no calls any more. */
void relays_deinit(struct relays *r);
/* What is no request at all: INTERNAL. */
void relay_fail_malformed(struct grpc_call *call);

#endif
