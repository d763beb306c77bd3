/* SPDX-License-Identifier: Apache-2.0
 *
 * In-process gRPC calls, without a connection, framing or another thread.
 *
 * The JSON gateway uses them to reach the member's own services, which see ordinary calls. Call
 * grpc_local_open, add metadata, call grpc_local_start, then send messages. The service's output is
 * queued and delivered at the end of the loop iteration, never from inside a function that the
 * caller or the service has called:
 *
 *     on_message(len) -> on_bytes* (len bytes in total) -> ... -> on_end
 *
 * A response source is pulled only while on_bytes returns true.
 *
 * Ownership: the server outlives the grpc_local, which outlives its calls. A call is invalid after
 * on_end or grpc_local_cancel.
 * Limits: the server's receive limit per message; GRPC_CALL_OUT_BYTES of queued output;
 * GRPC_LOCAL_BACKLOG_BYTES of input for a paused service.
 * Errors: grpc_local_open reports an unknown method. Everything else is a status in on_end.
 * Thread: the server's.
 * See grpc.h; test/unit/grpc/local_test.c.
 */
#ifndef GRPC_LOCAL_H
#define GRPC_LOCAL_H

#include "grpc/grpc.h"
#include "grpc/status.h"

struct grpc_local;
struct grpc_local_call;

enum { GRPC_LOCAL_BACKLOG_BYTES = 64 << 10 };

struct grpc_local_ops {
    /* A response message of `len` bytes begins. */
    void (*on_message)(void *arg, uint64_t len);
    /* Delivers part of that message. Return false to stop delivery until grpc_local_resume. */
    bool (*on_bytes)(void *arg, struct slice bytes);
    /* The final callback. With GRPC_INTERNAL the last message may be truncated, because its source
     * failed. */
    void (*on_end)(void *arg, enum grpc_code code, struct slice text);
    /* Sending is possible again after grpc_local_can_send returned false. May be NULL. */
    void (*on_sendable)(void *arg);
};

struct grpc_local_options {
    struct slice path; /* "/etcdserverpb.KV/Range" */
    const char *peer;  /* copied */
    bool is_verified;  /* the originating connection has a verified client certificate */
    /* of the originating connection; outlives the call; may be NULL */
    struct client_quota *quota;
    uint64_t deadline_ms; /* on the env_mono_ms clock; 0: none */
    const struct grpc_local_ops *ops;
    void *arg;
};

/* Creates a dispatcher for in-process calls to `s`. */
struct grpc_local *grpc_local_create(struct grpc_server *s);
/* Frees the dispatcher. No call may be open. Delivery is a deferred call, so none may be pending if
 * the event loop runs again. */
void grpc_local_destroy(struct grpc_local *l);

/* Creates a call. If the method is unknown, returns NULL and sets *e to the error that a remote
 * client would get. */
struct grpc_local_call *grpc_local_open(struct grpc_local *l, const struct grpc_local_options *o,
                                        struct grpc_error *e);
/* Adds a copy of a request header before grpc_local_start. `name` must be lower case. */
void grpc_local_metadata(struct grpc_local_call *lc, struct slice name, struct slice value);
/* Returns the memory held for metadata and for messages that the service has not processed yet. The
 * caller charges it to the client. */
size_t grpc_local_input_bytes(const struct grpc_local_call *lc);
/* Passes the call to its service. */
void grpc_local_start(struct grpc_local_call *lc);
/* Delivers a request message, or buffers a copy if the service has paused the call. */
void grpc_local_send(struct grpc_local_call *lc, struct slice msg);
/* Returns false if GRPC_LOCAL_BACKLOG_BYTES are buffered for the service. on_sendable then
 * follows. */
bool grpc_local_can_send(struct grpc_local_call *lc);
/* Ends the request stream. May be called once. */
void grpc_local_half_close(struct grpc_local_call *lc);
/* Resumes delivery after on_bytes returned false. */
void grpc_local_resume(struct grpc_local_call *lc);
/* Cancels the call. The service gets on_cancel, and the caller gets no further callbacks. */
void grpc_local_cancel(struct grpc_local_call *lc);

/* For services: returns whether `call` is an in-process call that was opened with is_verified. */
bool grpc_local_is_verified(struct grpc_call *call);

#endif
