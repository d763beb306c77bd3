/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/gateway: requests under /v3/: JSON in, a call of the member's own services, JSON out.
 *
 * Design      A request becomes a grpc/local call of the method that its path names. Unary calls
 *             and server streams begin when the body is there; of a bidirectional one every JSON
 *             value goes on as soon as it is whole. Answers are transcoded as they come and no
 *             faster than the client takes them.
 * Ownership   The hub outlives the net_server that has the handlers.
 * Thread      main loop.
 * Limits      a body, and a value of a stream: HTTPAPI_BODY_FACTOR times what a message may have;
 *             buffered input: the client's share (net_http_charge_memory).  Above: RESOURCE_EXHAUSTED.
 * See         client-api 5; test/e2e/gateway_test.py,
 *             test/interop/gateway_test.py.
 */
#ifndef HTTPAPI_GATEWAY_H
#define HTTPAPI_GATEWAY_H

#include "env/env.h"
#include "httpapi/json_in.h"
#include "grpc/local.h"
#include "net/http.h"

struct httpapi_gateway;

enum { HTTPAPI_BODY_FACTOR = 2 /* base64 and names in JSON */ };

struct httpapi_gateway_options {
    struct env *env;
    struct grpc_server *grpc;
    size_t message_bytes_max;
    /* Of the level that the member runs at now. */
    enum json_dialect (*dialect)(void *arg);
    void *arg;
};

struct httpapi_gateway *httpapi_gateway_create(const struct httpapi_gateway_options *o);
void httpapi_gateway_destroy(struct httpapi_gateway *gateway);
/* A handler for everything below prefix, "/v3/" or "/v3beta/". */
struct net_http_handler httpapi_gateway_handler(struct httpapi_gateway *gateway,
                                                const char *prefix);

#endif
