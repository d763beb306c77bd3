/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/grpc_mapping: what the JSON gateway says besides results: errors in the form of each line of
 * etcd, the headers that go from a request to its call.
 *
 * Thread      main loop.
 * See         client-api 5.1, 5.2.
 */
#ifndef HTTPAPI_GRPC_MAPPING_H
#define HTTPAPI_GRPC_MAPPING_H

#include "httpapi/json_in.h"
#include "grpc/local.h"
#include "net/http.h"

int gateway_http_status(enum json_dialect dialect, enum grpc_code code);
/* {"code":3,"message":"..."} and the like: the whole answer. */
void gateway_respond_error(struct net_http_req *req, enum json_dialect dialect, enum grpc_code code,
                           struct slice text);
/* The error of a stream, as its line. */
void gateway_append_stream_error(struct buf *out, enum json_dialect dialect, enum grpc_code code,
                                 struct slice text);
/* What grpc-gateway's router says: 404 or 405. */
void gateway_respond_routing_error(struct net_http_req *req, enum json_dialect dialect, int status);
/* "Grpc-Timeout": 0 = none, UINT64_MAX as *out_ns: over before it began.  Else
 * GRPC_INVALID_ARGUMENT's text in why. */
MUST_USE int gateway_parse_timeout(struct net_http_req *req, uint64_t *out_ns, struct buf *error);
/* The request's headers as metadata of the call. */
MUST_USE int gateway_copy_metadata(struct net_http_req *req, struct grpc_local_call *lc,
                                   struct buf *error);

#endif
