/* SPDX-License-Identifier: Apache-2.0
 *
 * Client library for Cairn and etcd (API v3).
 *
 *     struct cairn_options o = {.endpoints = "10.0.0.1:2379,10.0.0.2:2379"};
 *     struct cairn_client *c;
 *     struct cairn_result *r;
 *     if (cairn_client_open(&o, &c) != 0) ...
 *     if (cairn_get(c, &(struct cairn_get){.key = cairn_text("foo")}, &r) == 0) {
 *         for (size_t i = 0; i < r->kv_count; i++) ... r->kvs[i].value ...
 *         cairn_result_free(r);
 *     } else {
 *         fprintf(stderr, "%s\n", cairn_client_error(c));
 *     }
 *     cairn_client_close(c);
 *
 * Calls block until the response arrives or the timeout expires. Endpoints are used round-robin,
 * skipping unreachable ones. Reads fail over to another endpoint. A write is retried only if it
 * certainly was not applied, so after a timeout or a lost connection its outcome is unknown.
 *
 * Functions that return int return 0, a gRPC status code (1 to 16), or a negative CAIRN_E_* code.
 * The status is the server's, or the library's own, such as DEADLINE_EXCEEDED (4) for a timeout.
 * cairn_client_error then has the message that etcdctl would print. A response that does not fit in
 * memory fails, usually with CAIRN_E_MEMORY or RESOURCE_EXHAUSTED (8), and never aborts the
 * program.
 *
 * Requests are borrowed only during the call. A struct cairn_result owns everything that it points
 * to. It is returned only on success, and the caller frees it with cairn_result_free.
 *
 * A client may be used only by the thread that opened it. Open one client per thread.
 */
#ifndef CAIRN_CLIENT_H
#define CAIRN_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define CAIRN_API __attribute__((visibility("default")))
#else
#define CAIRN_API
#endif

enum cairn_error {
    CAIRN_E_ARGUMENT = -1, /* an endpoint or argument is invalid */
    CAIRN_E_MEMORY = -2,
    CAIRN_E_REPLY = -3, /* the response is malformed */
    /* a certificate file is invalid, or an https:// endpoint follows a first endpoint without
     * TLS */
    CAIRN_E_TLS = -4,
    CAIRN_E_SYSTEM = -5,
    CAIRN_E_STOPPED = -6, /* the caller's callback canceled the call */
};

struct cairn_bytes {
    const void *data;
    size_t len;
};

/* Returns a view of a C string, without its NUL. */
static inline struct cairn_bytes cairn_text(const char *s)
{
    struct cairn_bytes b = {s, strlen(s)};
    return b;
}

/* ---- client ---- */

struct cairn_client;

struct cairn_options {
    /* Comma-separated list of host:port, http://host:port, https://host:port or unix:path. The
     * scheme of the first endpoint applies to all. Without a scheme, TLS is used if ca_file,
     * cert_file or skips_verify is set. */
    const char *endpoints;
    const char *user; /* NULL: do not authenticate */
    const char *password;
    const char *token;         /* auth token to send instead of authenticating */
    uint32_t timeout_ms;       /* per call; 0 means 5000 */
    uint32_t login_timeout_ms; /* 0 means 2000 */
    size_t send_bytes_max;     /* largest request; 0 means 2 MiB */
    size_t recv_bytes_max;     /* largest response; 0 means 2^31-1 */
    const char *ca_file;       /* CA bundle that verifies the server; NULL uses the system's */
    const char *cert_file;     /* client certificate, which requires key_file; NULL for none */
    const char *key_file;
    bool skips_verify; /* accept any server certificate (insecure; for tests) */
};

/* Creates a client. With a user and a non-empty password it connects and authenticates now;
 * otherwise the first call connects. Signal handlers are not changed, and a closed connection
 * raises no SIGPIPE.
 *
 * On failure *out is NULL, unless authentication failed or a certificate file is invalid. In those
 * cases cairn_client_error has the reason, and the caller must close the client. */
CAIRN_API int cairn_client_open(const struct cairn_options *options, struct cairn_client **out);
/* Closes all connections and frees the client. Accepts NULL. Results stay valid. */
CAIRN_API void cairn_client_close(struct cairn_client *c);
/* Returns the error message of the last call, or "" if it succeeded. Valid until the next call. */
CAIRN_API const char *cairn_client_error(const struct cairn_client *c);

/* ---- results ---- */

struct cairn_header {
    uint64_t cluster_id;
    uint64_t member_id;
    int64_t revision;
    uint64_t raft_term;
};

struct cairn_kv {
    struct cairn_bytes key;
    struct cairn_bytes value;
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
    int64_t lease;
};

struct cairn_member {
    uint64_t id;
    const char *name; /* "" until the member has started */
    const char *const *peer_urls;
    size_t peer_url_count;
    const char *const *client_urls;
    size_t client_url_count;
    bool is_learner;
};

struct cairn_alarm {
    uint64_t member_id;
    int32_t type; /* 1 NOSPACE, 2 CORRUPT */
};

/* The result of a call. Fields that do not apply to the call are zero. */
struct cairn_result {
    struct cairn_header header;
    /* get: the matching pairs; put and delete: the previous pairs */
    const struct cairn_kv *kvs;
    size_t kv_count;
    int64_t count;  /* get: total number of matching keys; delete: keys deleted */
    bool is_more;   /* get: the limit truncated the result */
    bool succeeded; /* txn: all compares were true */
    const struct cairn_result *responses; /* txn: one result per executed operation */
    size_t response_count;
    const struct cairn_member *members; /* member list */
    size_t member_count;
    const struct cairn_alarm *alarms; /* alarm list */
    size_t alarm_count;
};

/* Frees a result and everything in it. Accepts NULL. Do not call it on an element of
 * `responses`. */
CAIRN_API void cairn_result_free(struct cairn_result *r);

/* ---- keys ---- */

enum cairn_order { CAIRN_ORDER_NONE, CAIRN_ORDER_ASCEND, CAIRN_ORDER_DESCEND };
enum cairn_target {
    CAIRN_BY_KEY,
    CAIRN_BY_VERSION,
    CAIRN_BY_CREATE,
    CAIRN_BY_MOD,
    CAIRN_BY_VALUE,
};

struct cairn_get {
    struct cairn_bytes key;
    /* exclusive; empty selects only `key`, and "\0" all keys from `key` onward */
    struct cairn_bytes range_end;
    bool is_prefix; /* select all keys that start with `key`; an empty key selects all */
    /* Maximum number of pairs; 0 means no limit. */
    int64_t limit;
    /* Revision to read at; 0 means the latest. */
    int64_t revision;
    enum cairn_order order;
    enum cairn_target sort_by;
    /* Read the member's local state, which may be stale, instead of a linearizable read. */
    bool is_serializable;
    bool is_keys_only;
    bool is_count_only;
};

struct cairn_put {
    struct cairn_bytes key;
    struct cairn_bytes value;
    /* ID of the lease to attach, or 0. */
    int64_t lease;
    bool want_previous;
    /* Keep the key's current value (etcd's ignore_value). */
    bool is_value_kept;
    /* Keep the key's current lease (etcd's ignore_lease). */
    bool is_lease_kept;
};

struct cairn_delete {
    struct cairn_bytes key;
    struct cairn_bytes range_end;
    bool is_prefix;
    bool want_previous;
};

enum cairn_compare_target {
    CAIRN_COMPARE_VERSION,
    CAIRN_COMPARE_CREATE,
    CAIRN_COMPARE_MOD,
    CAIRN_COMPARE_VALUE,
    CAIRN_COMPARE_LEASE,
};
enum cairn_compare_result { CAIRN_EQUAL, CAIRN_GREATER, CAIRN_LESS, CAIRN_NOT_EQUAL };

struct cairn_compare {
    enum cairn_compare_target target;
    enum cairn_compare_result result;
    struct cairn_bytes key;
    int64_t number;           /* operand for all targets except VALUE */
    struct cairn_bytes value; /* operand for VALUE */
};

/* One operation of a transaction. Set exactly one pointer. */
struct cairn_op {
    const struct cairn_get *get;
    const struct cairn_put *put;
    const struct cairn_delete *del;
};

struct cairn_txn {
    const struct cairn_compare *compares;
    size_t compare_count;
    const struct cairn_op *success;
    size_t success_count;
    const struct cairn_op *failure;
    size_t failure_count;
};

/* Reads a key or a range of keys (etcd's Range). */
CAIRN_API int cairn_get(struct cairn_client *c, const struct cairn_get *req,
                        struct cairn_result **out);
/* Writes a key. `out` may be NULL. */
CAIRN_API int cairn_put(struct cairn_client *c, const struct cairn_put *req,
                        struct cairn_result **out);
/* Deletes a key or a range of keys. `out` may be NULL. */
CAIRN_API int cairn_delete(struct cairn_client *c, const struct cairn_delete *req,
                           struct cairn_result **out);
/* Atomically runs `success` if all compares are true, and `failure` otherwise. Always retried like
 * a write. Returns CAIRN_E_ARGUMENT if an operation has no pointer set. */
CAIRN_API int cairn_txn(struct cairn_client *c, const struct cairn_txn *req,
                        struct cairn_result **out);
/* Discards the history before `revision`. With `is_physical`, waits until it has been removed from
 * the database. */
CAIRN_API int cairn_compact(struct cairn_client *c, int64_t revision, bool is_physical);

/* ---- cluster and maintenance ---- */

/* Status of one member. Sizes are in bytes. */
struct cairn_status {
    struct cairn_header header;
    char version[32];
    char storage_version[32]; /* "" before etcd 3.6 */
    uint64_t leader;
    uint64_t raft_index;
    uint64_t raft_term;
    uint64_t raft_applied_index;
    int64_t db_size;
    int64_t db_size_in_use;
    int64_t db_size_quota;
    bool is_learner;
};

/* Gets the status of the member that serves the call. To select the member, open the client with
 * one endpoint. */
CAIRN_API int cairn_status(struct cairn_client *c, struct cairn_status *out);

struct cairn_hashkv {
    struct cairn_header header;
    uint32_t hash;
    int64_t compact_revision;
    int64_t hash_revision;
};

/* Gets the serving member's hash of the key-value store up to `revision`; 0 means the latest. */
CAIRN_API int cairn_hashkv(struct cairn_client *c, int64_t revision, struct cairn_hashkv *out);
/* Lists the cluster's members. With `is_serializable` the list may be stale, but needs no
 * quorum. */
CAIRN_API int cairn_member_list(struct cairn_client *c, bool is_serializable,
                                struct cairn_result **out);
/* Lists the active alarms. */
CAIRN_API int cairn_alarm_list(struct cairn_client *c, struct cairn_result **out);
/* Disarms one alarm, as returned by cairn_alarm_list. */
CAIRN_API int cairn_alarm_disarm(struct cairn_client *c, const struct cairn_alarm *alarm);
/* Defragments the database of the member that serves the call. timeout_ms applies, so raise it for
 * a large database. */
CAIRN_API int cairn_defragment(struct cairn_client *c);
/* Returns 0 if the cluster serves a linearizable read and has no alarm. A read that is denied
 * permission counts as served. With an alarm, returns FAILED_PRECONDITION (9). */
CAIRN_API int cairn_health(struct cairn_client *c);

/* Streams a snapshot of the database, followed by its 32-byte SHA-256, with no timeout. Each chunk
 * is valid only during on_chunk. A nonzero result of on_chunk cancels the call with
 * CAIRN_E_STOPPED. */
CAIRN_API int cairn_snapshot(struct cairn_client *c,
                             int (*on_chunk)(void *arg, struct cairn_bytes chunk), void *arg);

/* Calls any unary gRPC method, such as "/etcdserverpb.Lease/LeaseGrant", with an encoded
 * protobuf request. Set `is_read` only if the call is safe to retry. Free *out_reply with
 * cairn_bytes_free. */
CAIRN_API int cairn_call(struct cairn_client *c, const char *method, struct cairn_bytes request,
                         bool is_read, struct cairn_bytes *out_reply);
/* Frees a response returned by cairn_call. */
CAIRN_API void cairn_bytes_free(struct cairn_bytes b);

#ifdef __cplusplus
}
#endif

#endif
