/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON gateway: serves requests under /v3/ by calling the member's own gRPC services.
 *
 * A request becomes a grpc/local call of the method that its path names. Unary and server-streaming
 * calls start when the body is complete. In a bidirectional call, each JSON value is forwarded as
 * soon as it is complete. Responses are transcoded as they are produced, no faster than the client
 * reads them.
 *
 * A body, or one value of a stream, is limited to HTTPAPI_BODY_FACTOR times the maximum message
 * size. Buffered input counts against the client's quota (net_http_charge_memory). Exceeding either
 * limit fails the call with RESOURCE_EXHAUSTED, or aborts the response if it has already begun.
 *
 * Over WebSocket, the client's messages form the body, and each line of the response is one message.
 * That body never ends, so a unary or server-streaming call starts at its first JSON value. The end
 * of the call closes the connection, as in etcd without a close frame.
 *
 * Thread: main. Source: client-api 5. Tests: test/e2e/protocol/gateway_test.py, test/e2e/protocol/websocket_test.py,
 * test/interop/gateway_comparison_test.py.
 */
#ifndef HTTPAPI_GATEWAY_H
#define HTTPAPI_GATEWAY_H

#include "env/env.h"
#include "httpapi/json_in.h"
#include "grpc/local.h"
#include "net/http.h"

struct httpapi_gateway;

enum { HTTPAPI_BODY_FACTOR = 2 /* allows for base64 and field names */ };

struct httpapi_gateway_options {
    struct env *env;
    struct grpc_server *grpc;
    size_t message_bytes_max;
    /* Returns the dialect for the member's current compatibility version. */
    enum json_dialect (*dialect)(void *arg);
    void *arg;
};

/* Creates a gateway. Copies the options. The gateway must outlive the net_server that uses its
 * handlers. */
struct httpapi_gateway *httpapi_gateway_create(const struct httpapi_gateway_options *o);
/* Frees the gateway. */
void httpapi_gateway_destroy(struct httpapi_gateway *gateway);
/* Returns a handler for all paths below `prefix`, which is "/v3/" or "/v3beta/". */
struct net_http_handler httpapi_gateway_handler(struct httpapi_gateway *gateway,
                                                const char *prefix);

#endif
