/* SPDX-License-Identifier: Apache-2.0
 *
 * The protobuf messages of OTLP, the OpenTelemetry protocol, for traces.
 *
 * Functions append to `out` and borrow their other arguments. A collector rejects a whole request
 * if one string is not UTF-8, so invalid bytes become U+FFFD.
 *
 * Thread: any. Source: opentelemetry-proto, trace/v1 and collector/trace/v1.
 */
#ifndef TRACING_OTLP_H
#define TRACING_OTLP_H

#include "base/buf.h"
#include "tracing/context.h"

#define OTLP_EXPORT_PATH "/opentelemetry.proto.collector.trace.v1.TraceService/Export"

enum { OTLP_TEXT_BYTES_MAX = 256 }; /* longer attribute values and messages are truncated */

struct otlp_span {
    const struct trace_context *context;
    struct slice trace_state;
    const char *name;
    uint64_t id;
    uint64_t parent_id; /* 0: a root span */
    bool is_server;     /* its kind is SERVER and its parent is remote; otherwise INTERNAL */
    uint64_t start_unix_ns;
    uint64_t end_unix_ns;
    struct slice attributes; /* output of the otlp_attribute_* functions */
    bool is_error;
    struct slice error_message;
};

/* Appends a string attribute of a span. */
void otlp_attribute_text(struct buf *out, const char *key, struct slice value);
/* Appends an integer attribute of a span. */
void otlp_attribute_int(struct buf *out, const char *key, int64_t value);
/* Appends a boolean attribute of a span. */
void otlp_attribute_bool(struct buf *out, const char *key, bool value);

/* Appends a span, as an element of the list that otlp_request_append takes. */
void otlp_span_append(struct buf *out, const struct otlp_span *span);

/* Appends an ExportTraceServiceRequest. `spans` is the output of any number of otlp_span_append
 * calls. An empty `instance_id` is omitted. */
void otlp_request_append(struct buf *out, const char *service_name, const char *instance_id,
                         struct slice spans);

struct otlp_response {
    uint64_t rejected_spans;
    struct slice message; /* points into the input; may be empty */
};

/* Decodes an ExportTraceServiceResponse. Returns 0 or an error of wire_scan_next. */
MUST_USE int otlp_response_decode(struct slice in, struct otlp_response *out);

#endif
