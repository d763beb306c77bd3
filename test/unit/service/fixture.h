/* SPDX-License-Identifier: Apache-2.0
 *
 * test/unit/service/fixture: the services over a fake core, asked by our own gRPC client in memory.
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

int service_fixture_setup(void **state);
int service_fixture_teardown(void **state);
/* Options of the service are set before the first ask; the default has fake_peers and T = 7 s. */
extern struct service_options service_fixture_options;

/* Sends a unary request; the answer, when there is one, is in sb.r. */
void rpc(const char *method, const struct buf *msg);
/* The same for a request without fields. */
void rpc_empty(const char *method);
/* Lets the core's answer come through. */
void core_respond(struct core_request *r, int err);
/* The answer's bytes as `field:value` text: numbers in decimal, texts as they are, messages in
 * braces. */
void expect_fields(const char *want);

#endif
