/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends spans to an OpenTelemetry collector, with OTLP over plaintext gRPC as etcd does.
 *
 * Requests only append to a bounded queue (tracing/span_queue.h). A timer resolves the collector's
 * name, connects and exports. Spans stay queued while there is no connection. A batch that fails is
 * not retried, because the collector may have stored it. After a failure the exporter closes the
 * connection and backs off.
 *
 * Invariants:
 * - E1 At most one connection and one export exist at a time.
 * - E2 Every span is queued, in flight, or counted in exactly one field of span_counts.
 *
 * Thread: main.
 */
#ifndef TRACING_SPAN_EXPORTER_H
#define TRACING_SPAN_EXPORTER_H

#include "base/slice.h"
#include "env/env.h"

enum { SPAN_EXPORTER_STOP_MS = 200 }; /* the longest wait for the collector at shutdown */

/* The flags of distributed tracing. The strings are owned by the flags. */
struct tracing_config {
    bool is_enabled;
    const char *address;
    const char *service_name;
    const char *instance_id;
    uint32_t sampling_rate; /* per million */
};

struct span_exporter;

struct span_counts {
    uint64_t exported;
    uint64_t dropped; /* the queue was full */
    uint64_t failed;  /* sent, but not accepted by the collector */
};

/* Creates an exporter, which connects when it has spans. `config` must outlive it. */
struct span_exporter *span_exporter_create(struct env *env, const struct tracing_config *config);
/* Frees an exporter that has stopped or has never had spans. */
void span_exporter_destroy(struct span_exporter *e);

/* Queues or drops the spans of one call. The arguments are those of span_queue_push. */
void span_exporter_add(struct span_exporter *e, uint64_t client_id, struct slice spans,
                       size_t count);
/* Returns the counters, borrowed until span_exporter_destroy. */
const struct span_counts *span_exporter_counts(const struct span_exporter *e);

/* Exports the queued spans for up to SPAN_EXPORTER_STOP_MS, unless the collector is already
 * failing. Then disconnects and calls on_stopped, from a timer. */
void span_exporter_stop(struct span_exporter *e, void (*on_stopped)(void *arg), void *arg);

#endif
