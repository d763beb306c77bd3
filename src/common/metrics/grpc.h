/* SPDX-License-Identifier: Apache-2.0
 *
 * The grpc_server_* series of one gRPC method, cached as pointers for the hot path.
 *
 * Alerts compute ratios of these counters. Every method except those of Lock and Election must
 * therefore export 0 for all 17 status codes from startup.
 *
 * Thread: main.
 */
#ifndef METRICS_GRPC_H
#define METRICS_GRPC_H

#include "base/err.h"
#include "metrics/metrics.h"

enum { METRICS_GRPC_CODES = GRPC_UNAUTHENTICATED + 1 };

struct metrics_grpc_method {
    struct metric_series *started;
    struct metric_series *received;
    struct metric_series *sent;
    struct metric_series *handled[METRICS_GRPC_CODES];
    struct metric_series *handling_seconds; /* NULL unless --metrics=extensive */
};

/* Creates the series of a method and stores them in *out. The registry owns them.
 *
 * service    for example "etcdserverpb.KV"
 * method     for example "Range"
 * type       "unary", "server_stream" or "bidi_stream"
 * extensive  also create the latency histogram */
void metrics_grpc_init(struct metrics *m, const char *service, const char *method, const char *type,
                       bool extensive, struct metrics_grpc_method *out);
/* Returns the value of the grpc_code label, such as "OK" or "InvalidArgument". */
const char *metrics_grpc_code(enum grpc_code code);

#endif
