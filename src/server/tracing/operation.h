/* SPDX-License-Identifier: Apache-2.0
 *
 * The span that etcd 3.7 adds below the RPC span of a KV or lease request, such as "put" or "txn".
 *
 * Only keys, IDs, counts and options are recorded, never values. Requests are described before they
 * are authorized, so the work is bounded and a Txn is not decoded in full.
 *
 * Thread: any. Source: the spans of etcd 3.7.1, as a collector receives them.
 */
#ifndef TRACING_OPERATION_H
#define TRACING_OPERATION_H

#include "base/buf.h"

/* Returns the span's name, a static string, or NULL if the method has no such span.
 *
 * service     a full name, such as "etcdserverpb.KV".
 * request     untrusted, and may be malformed.
 * attributes  receives the span's attributes (tracing/otlp.h), less than 1 KiB. Nothing is appended
 *             if the request is malformed or has too many fields. */
const char *trace_operation_describe(const char *service, const char *method, struct slice request,
                                     struct buf *attributes);

#endif
