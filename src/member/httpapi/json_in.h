/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts a JSON value to a message in protobuf wire format.
 *
 * The accepted input and the error texts depend on the etcd version. etcd 3.5 uses jsonpb under
 * grpc-gateway v1: fields are written in order of number, and the last duplicate wins. etcd 3.6 and
 * later use protojson under v2: fields are written in input order.
 *
 * Messages may nest JSON_IN_DEPTH_MAX levels deep (etcd: 10,000), because the cost grows with the
 * depth. The v1 dialect scans each level again, and also fails when it has scanned 16 times the
 * input plus 1 MiB.
 *
 * Thread: any. Source: client-api 5.1, 5.2. Tests: test/unit/httpapi/json_in_test.c.
 */
#ifndef HTTPAPI_JSON_IN_H
#define HTTPAPI_JSON_IN_H

#include "base/err.h"
#include "httpapi/desc.h"

enum { JSON_IN_DEPTH_MAX = 64 };

/* grpc-gateway v1 (etcd 3.5) or v2 (etcd 3.6 and later). */
enum json_dialect { JSON_DIALECT_V1, JSON_DIALECT_V2 };

/* Appends `value`, encoded as message `m`, to `out`. `value` must have passed json_scan and have no
 * surrounding whitespace. On failure, returns ERR_MALFORMED and appends Go's error text to `error`;
 * `out` may then hold partial output. */
MUST_USE int json_to_proto(enum json_dialect dialect, const struct json_message *m,
                           struct slice value, struct buf *out, struct buf *error);

#endif
