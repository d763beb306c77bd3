/* SPDX-License-Identifier: Apache-2.0
 *
 * Fixture of the service tests: the gRPC services over a fake core, called in memory by Cairn's own
 * gRPC client.
 */
#ifndef SERVICE_FIXTURE_H
#define SERVICE_FIXTURE_H

#include "../grpc/bed.h"
#include "fake_core.h"
#include "wire/kv.h"

struct service_fixture {
    struct bed grpc;
    struct service *service;
    struct result r;
    struct grpc_client_call *call;
};

extern struct service_fixture fx;

/* cmocka setup: initializes `fx` and the fake core, and registers the services. */
int service_fixture_setup(void **state);
/* cmocka teardown: stops and frees the service. */
int service_fixture_teardown(void **state);
/* The options that setup created the service with: fake_peers and a request timeout of 7 s. */
extern struct service_options service_fixture_options;

/* Sends a unary request. The response, once there is one, is in fx.r. */
void rpc(const char *method, const struct buf *msg);
/* Like rpc, with an empty request message. */
void rpc_empty(const char *method);
/* Completes a core request with `err` and delivers the resulting response. */
void core_respond(struct core_request *r, int err);
/* Expects an OK response whose fields render as `want`. The format is `field:value`, with numbers
 * in decimal, strings verbatim and nested messages in braces. */
void expect_fields(const char *want);

#endif
