/* SPDX-License-Identifier: Apache-2.0
 *
 * Distributed tracing (--enable-distributed-tracing): turns sampled gRPC calls into spans.
 *
 * The sampling decision is made when a call starts. All its spans are built when it ends, from the
 * times that the gRPC server and the driver measure anyway:
 *
 *     etcdserverpb.KV/Put              the RPC, as in etcd
 *       put                            the operation, as in etcd 3.7 (tracing/operation.h)
 *         queue, wal, replication, apply    the stages of a write; `read_index` for a read
 *
 * With tracing off, no tracer exists and the node's callbacks do not refer to it.
 *
 * Invariant: keys are exported only if the call succeeded or authentication is off.
 * Limits: a sampled call holds about 1 KiB until it ends. The client's quota bounds its calls.
 * Thread: main. See docs/how-to/tracing.md; test/e2e/server/tracing_test.py.
 */
#ifndef TRACING_TRACER_H
#define TRACING_TRACER_H

#include "driver/driver.h"
#include "service/service.h"
#include "tracing/span_exporter.h"

struct tracer;

struct tracer_options {
    const struct tracing_config *config;
    struct env *env;
    struct driver *driver;
    struct service *service;
    bool has_stages_hook; /* the driver already measures the stages of a write, for metrics */
};

/* Starts tracing. Copies `o` and borrows what it points to. Call it before node_start. */
struct tracer *tracer_create(const struct tracer_options *o);
/* Frees `t`, which may be NULL. All calls must have ended, and the exporter must have stopped. */
void tracer_destroy(struct tracer *t);
/* Returns the exporter, which `t` owns. */
struct span_exporter *tracer_exporter(const struct tracer *t);

/* Decides whether a new call is sampled. The arguments are those of node_events.on_call. */
void tracer_begin(struct tracer *t, struct grpc_call *call, struct slice msg);
/* Queues the spans of a sampled call. The arguments are those of node_events.on_handled. */
void tracer_end(struct tracer *t, struct grpc_call *call, enum grpc_code code,
                uint64_t duration_ns);

#endif
