/* SPDX-License-Identifier: Apache-2.0
 *
 * The gRPC API for services: method tables, calls and responses.
 *
 * A service receives whole messages and responds with messages, sources or a status. This layer
 * handles HTTP/2, framing, flow control, compression, deadlines, memory budgets and etcd's exact
 * protocol errors.
 *
 * A service registers a table of methods. For each accepted call, the layer invokes:
 *
 *     on_start? -> on_message* -> on_half_close? -> (final response | on_cancel)
 *
 * The final response is exactly one of grpc_call_finish_unary, grpc_call_fail and
 * grpc_call_respond_source. A stream instead makes any number of grpc_call_send* calls and ends
 * with grpc_call_finish or grpc_call_fail. After the final response or on_cancel, the service must
 * not use the call. Responding never fails: output for a disconnected client is dropped.
 *
 * Invariants:
 * - I1: on_cancel runs at most once, and never after the final response. The only function that can
 *   run it inside a call by the service is grpc_call_unpause.
 * - I2: a unary or server-streaming method gets at most one on_message, and a unary method no
 *   on_half_close. Extra messages are dropped, as in grpc-go.
 * - I3: a source is closed exactly once.
 *
 * Ownership: a message slice is valid until on_message returns (see grpc_call_take_message).
 * Responses are copied unless stated otherwise.
 * Limits: grpc_server_options.recv_bytes_max per request message; GRPC_CALL_OUT_BYTES of queued
 * output per stream and LIMIT_RESPONSE_BUFFER_BYTES over all calls.
 * Thread: main.
 * See client-api 3.3, 4.3-4.5; architecture.md, Read path.
 */
#ifndef GRPC_GRPC_H
#define GRPC_GRPC_H

#include "base/err.h"
#include "base/rcbuf.h"
#include "base/slice.h"

struct grpc_call;
struct grpc_server;
struct client_quota;

enum grpc_kind {
    GRPC_KIND_UNARY,
    GRPC_KIND_SERVER_STREAM, /* one message in, a stream out */
    GRPC_KIND_CLIENT_STREAM,
    GRPC_KIND_BIDI,
};

enum {
    /* The server ends a call this long after its grpc-timeout. It must never end it before the
     * client's own timer does: etcd's Go client would then send the request again, even a write
     * that is still going to commit. The margin covers the millisecond resolution of our timers,
     * and clock rates that differ by 0.1 % during the 7 s that a write can wait. */
    GRPC_DEADLINE_MARGIN_MS = 10,
    GRPC_CALL_USER_BYTES = 96,       /* size of grpc_call_user */
    GRPC_CALL_OUT_BYTES = 256 << 10, /* soft limit on the queued output of one stream */
    GRPC_SUMMARY_BYTES = 160,
    GRPC_CONN_HOOK_SLOTS = 3,
};

/* One RPC method. All callbacks except on_message may be NULL. */
struct grpc_method {
    const char *service; /* "etcdserverpb.KV" */
    const char *name;    /* "Put" */
    enum grpc_kind kind;
    /* The request headers have arrived. */
    void (*on_start)(struct grpc_call *call);
    /* A complete request message has arrived. */
    void (*on_message)(struct grpc_call *call, struct slice msg);
    /* The client has ended its side of the stream. Not called for unary methods. */
    void (*on_half_close)(struct grpc_call *call);
    /* This layer has ended the call. `err` is ERR_RPC_CONTEXT_CANCELED (the client reset the stream
     * or disconnected), ERR_RPC_CONTEXT_DEADLINE, or another ERR_* for a malformed or oversized
     * request. The layer sends the status. */
    void (*on_cancel)(struct grpc_call *call, int err);
    /* The stream has capacity again after grpc_call_can_send returned false. */
    void (*on_writable)(struct grpc_call *call);
};

/* ---- registration ---- */

/* Registers methods of one or more services. The table must outlive the server. grpc_call_service
 * returns `service_arg`. Registering a method twice fails an assertion. */
void grpc_server_add(struct grpc_server *s, const struct grpc_method *methods, size_t count,
                     void *service_arg);

/* ---- call properties ---- */

/* Returns the method that was called. */
const struct grpc_method *grpc_call_method(const struct grpc_call *call);
/* Returns the `service_arg` given to grpc_server_add. */
void *grpc_call_service(const struct grpc_call *call);
/* Returns GRPC_CALL_USER_BYTES of per-call storage for the service, 16-byte aligned and initially
 * zero. */
void *grpc_call_user(struct grpc_call *call);
/* Sets a function that runs when the call ends, whether the service or this layer ends it. It must
 * not use the call. A later call replaces the function, and NULL removes it. */
void grpc_call_on_finished(struct grpc_call *call, void (*fn)(void *arg), void *arg);
/* Returns the first value of the request header `name` (lower case, such as "token" or
 * "hasleader"). `data` is NULL if the header is absent. "-bin" values are base64-decoded. Headers
 * that this layer consumes, such as grpc-timeout and te, may be absent. The slice is valid as long
 * as the call. */
static inline struct slice grpc_call_metadata(const struct grpc_call *call, const char *name);
/* Iterates over the request headers, including repeated ones and excluding pseudo-headers. Start
 * with *cursor = 0. Returns false at the end. */
bool grpc_call_metadata_each(const struct grpc_call *call, size_t *cursor, struct slice *out_name,
                             struct slice *out_value);
/* Returns when the server will end the call, on the env_mono_ms clock, or 0 if the client set no
 * deadline. Includes GRPC_DEADLINE_MARGIN_MS. */
uint64_t grpc_call_deadline_ms(const struct grpc_call *call);
/* Returns the client's address, in the format of env_conn's peer_name. */
const char *grpc_call_peer(const struct grpc_call *call);
/* Returns the connection's quota (http/client_quota.h), which may be NULL. A service may charge
 * resources to it and must release them before the call ends. */
struct client_quota *grpc_call_quota(const struct grpc_call *call);
/* Charges `bytes` that the service is about to allocate to the client's in-flight quota, until the
 * call finishes. Returns false, and charges nothing, if the client is already over that quota. One
 * request of any size is therefore admitted. */
MUST_USE bool grpc_call_reserve(struct grpc_call *call, uint64_t bytes);
/* Returns the common name of the verified client certificate, "" if there is none, or NULL without
 * TLS and for an in-process call. */
const char *grpc_call_peer_common_name(const struct grpc_call *call);
/* Summary of a call for logs and metrics. Sizes are in bytes. */
struct grpc_summary {
    size_t request_len;
    uint64_t response_len;
    uint64_t busy_ns; /* main thread time spent on this call alone */
    uint64_t end_ns;  /* monotonic time at which the call finished */
    size_t prefix_len;
    uint8_t prefix[GRPC_SUMMARY_BYTES]; /* the first prefix_len bytes of the request */
};
/* Returns the call's summary. It is complete only if the server has an on_handled hook. */
const struct grpc_summary *grpc_call_summary(const struct grpc_call *call);
/* Returns GRPC_CONN_HOOK_SLOTS per-connection values for the server's hooks, initially 0. Returns
 * NULL for an in-process call. */
uint64_t *grpc_call_conn_hook_state(const struct grpc_call *call);
/* Returns a per-call pointer slot for the server's hooks. It starts as NULL and must be NULL again
 * when on_handled returns. */
void **grpc_call_hook_data(struct grpc_call *call);
/* Returns the percent-encoded grpc-message of a finished call. It may be empty. */
struct slice grpc_call_status_message(const struct grpc_call *call);
/* Returns the current message as an rcbuf, with one reference owned by the caller. A fragmented
 * message is not copied again. Valid only inside on_message. */
struct rcbuf *grpc_call_take_message(struct grpc_call *call);
/* Stops on_message on a stream. Input is buffered until the client's window is exhausted. */
void grpc_call_pause(struct grpc_call *call);
/* Resumes on_message. on_message, on_half_close and on_cancel may run before this returns, so the
 * call may have ended by then. */
void grpc_call_unpause(struct grpc_call *call);

/* ---- responses ---- */

enum { GRPC_RESPONSE_SMALL = 64 << 10, GRPC_RESPONSE_TINY = 2 << 10 };
/* Any connection can free response quota, so no single event announces it. */
enum { GRPC_QUOTA_POLL_MS = 50 };
/* Returns whether the client's unsent responses have used up its fair share of
 * LIMIT_RESPONSE_BUFFER_BYTES. The service should then reject, before executing it, any request
 * whose response would exceed GRPC_RESPONSE_SMALL (GRPC_RESPONSE_TINY if the connection also has a
 * backlog). The response to an executed request is always sent. */
bool grpc_call_is_over_response_quota(const struct grpc_call *call);
/* Returns whether the connection has so much queued output that the service should respond with a
 * source if it can. */
bool grpc_call_has_response_backlog(const struct grpc_call *call);

/* Sends one message and status OK. This is the hot path. */
void grpc_call_finish_unary(struct grpc_call *call, struct slice msg);
/* Like grpc_call_finish_unary, but takes over one reference to `msg` and avoids copying a large
 * message. */
void grpc_call_finish_unary_rc(struct grpc_call *call, struct rcbuf *msg);
/* Ends the call with the gRPC code for `err` (an ERR_* value), after any queued messages. A NULL
 * `text` selects the standard text for `err`. */
COLD void grpc_call_fail(struct grpc_call *call, int err, const char *text);
/* Like grpc_call_fail with an explicit code, which must not be OK. `text` is required. */
COLD void grpc_call_fail_code(struct grpc_call *call, enum grpc_code code, const char *text);
/* Ends a stream with OK, after any queued messages. */
void grpc_call_finish(struct grpc_call *call);

/* Queues a copy of one message on a stream. */
void grpc_call_send(struct grpc_call *call, struct slice msg);

/* One part of a message. If `owner` is NULL, the bytes are copied. Otherwise they point into
 * *owner, and the call takes over one reference until they are written. */
struct grpc_part {
    struct slice bytes;
    struct rcbuf *owner;
};

/* Queues one message made of several parts. Used for watch events that many streams share. */
void grpc_call_send_parts(struct grpc_call *call, const struct grpc_part *parts, size_t count);
/* Returns false if the stream has GRPC_CALL_OUT_BYTES or a source queued, or the global budget is
 * exhausted. on_writable then follows when there is capacity. The limit is advisory: small, rare
 * messages may still be sent. */
bool grpc_call_can_send(struct grpc_call *call);
/* As grpc_call_can_send, for `bytes` in parts that many streams share. An in-process call has to
 * copy them, so it also waits while its client is over its share of unsent responses. */
bool grpc_call_can_send_parts(struct grpc_call *call, size_t bytes);
/* Returns the bytes of responses that wait in the stream's queue. */
size_t grpc_call_queued(const struct grpc_call *call);

/* ---- sources: response bytes generated on demand ---- */

struct grpc_source;

struct grpc_source_ops {
    /* Writes at most `max` (> 0) bytes to `dst` and sets *out_n, which may be 0 only with an
     * error. Returns 0 to be pulled again, or ERR_AGAIN to wait for grpc_call_resume. Any other
     * error resets the stream, and the client sees INTERNAL. The total must equal the announced
     * length. */
    int (*pull)(struct grpc_source *src, uint8_t *dst, size_t max, size_t *out_n);
    /* Called exactly once, after completion, failure or cancellation. May free `src`. */
    void (*close)(struct grpc_source *src);
};

/* Embedded in the service's own struct. */
struct grpc_source {
    const struct grpc_source_ops *ops;
};

/* Final response for any kind of method: one message of exactly `total_len` bytes from `src`, then
 * OK. Above LIMIT_RESPONSE_BYTES, closes the source and fails the call with etcd's
 * RESOURCE_EXHAUSTED text. */
void grpc_call_finish_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src);
/* The same for a read. It rejects a large response to a local call that is over its response quota. */
void grpc_call_respond_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src);
/* Queues one stream message of exactly `total_len` bytes from `src`. Requires total_len <=
 * LIMIT_RESPONSE_BYTES. Only one source may be active, and later messages follow it. on_writable is
 * called when it has been consumed. */
void grpc_call_send_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src);
/* Resumes pulling a source that returned ERR_AGAIN. Valid until the source is closed. */
void grpc_call_resume(struct grpc_call *call);
/* Resets the stream because its source has expired while the client was not reading. The source is
 * closed afterward. An in-process call is only resumed, so the next pull must fail. */
void grpc_call_expire(struct grpc_call *call);

/* ---- statistics ---- */

struct grpc_method_stats {
    uint64_t started;
    uint64_t handled[17]; /* by gRPC code */
    uint64_t msg_received;
    uint64_t msg_sent;
};

struct grpc_server_stats {
    /* message bytes, as in etcd_network_client_grpc_received_bytes_total */
    uint64_t bytes_received;
    uint64_t bytes_sent;
    uint64_t streams_open;
    uint64_t response_bytes_queued; /* limited by LIMIT_RESPONSE_BUFFER_BYTES */
};

/* Returns the number of registered methods. */
size_t grpc_server_method_count(const struct grpc_server *s);
/* Returns method `i`, in registration order. */
const struct grpc_method *grpc_server_method_at(const struct grpc_server *s, size_t i);
/* Returns the index of the call's method in registration order. */
size_t grpc_call_method_index(const struct grpc_call *call);
/* Returns the counters of method `i`. */
const struct grpc_method_stats *grpc_server_method_stats(const struct grpc_server *s, size_t i);
/* Returns the server-wide counters. */
const struct grpc_server_stats *grpc_server_stats(const struct grpc_server *s);

/* ---- inline metadata lookup: each call is queried for about six names, mostly absent ---- */

/* Hashes a header name to one bit of a 64-bit Bloom filter. */
static inline uint64_t grpc_name_bit(struct slice name)
{
    return name.len == 0 ? 1 : UINT64_C(1) << ((name.data[0] + name.len) % 64);
}

/* Returns the Bloom filter of the call's header names. */
uint64_t grpc_call_name_bits(const struct grpc_call *call);
/* Searches the headers linearly. Use grpc_call_metadata instead. */
struct slice grpc_call_metadata_find(const struct grpc_call *call, struct slice name);

static inline struct slice grpc_call_metadata(const struct grpc_call *call, const char *name)
{
    /* Most lookups end at the Bloom filter. */
    struct slice s = slice_cstr(name);
    bool may_exist = (grpc_call_name_bits(call) & grpc_name_bit(s)) != 0;
    return may_exist ? grpc_call_metadata_find(call, s) : SLICE_NULL;
}

#endif
