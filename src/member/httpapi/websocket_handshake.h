/* SPDX-License-Identifier: Apache-2.0
 *
 * The WebSocket opening handshake, and the auth token that it carries.
 *
 * Thread: main. Source: RFC 6455 section 4.2; client-api 5.1. Tests: test/e2e/protocol/websocket_test.py.
 */
#ifndef HTTPAPI_WEBSOCKET_HANDSHAKE_H
#define HTTPAPI_WEBSOCKET_HANDSHAKE_H

#include "net/http.h"

/* Returns true if the request asks for an upgrade to WebSocket. It may still be invalid. */
bool websocket_is_requested(const struct net_http_req *req);
/* Responds with 101 and returns true. If the handshake is invalid, ends the request with 400 or 405
 * and returns false. Does not check Origin; httpapi_filter has done that. */
bool websocket_accept(struct net_http_req *req);

/* Returns the value of the cookie "token", borrowed from the request. `data` is NULL if it is
 * absent. */
struct slice websocket_token_cookie(const struct net_http_req *req);
/* Appends the value for the metadata key "authorization" to `out`. The token comes from the cookie,
 * or else from "Sec-WebSocket-Protocol: Bearer, TOKEN". Returns false if the request has neither.
 * As in etcd, other subprotocols yield an empty value, and the Authorization header is ignored. */
bool websocket_authorization(const struct net_http_req *req, struct buf *out);

#endif
