/* SPDX-License-Identifier: Apache-2.0
 *
 * A member's gRPC services (KV, Watch, Lease, Maintenance, Cluster, Auth, Lock, Election, Health
 * and Cairn's extensions) and the logic of its peer HTTP endpoints.
 *
 * A message is validated in place and becomes a core_request, and the core's reply becomes the
 * response. Requests come from a pool, so a Put allocates nothing in steady state. Small range
 * responses are written at once. Large ones are produced as HTTP/2 flow control allows
 * (architecture.md, Read path). Errors are sent to the client (api/errors.def).
 *
 * Call order: service_create, service_register, service_start, service_stop, service_drain,
 * service_destroy. The service must outlive the last call of the grpc_server.
 *
 * Limits: LIMIT_PENDING_REQUESTS, LIMIT_PLAN_CHUNK_BYTES, LIMIT_PLAN_HOLD_MS.
 *
 * Thread: main. Source: client-api 2, 3. Tests: test/e2e.
 */
#ifndef SERVICE_SERVICE_H
#define SERVICE_SERVICE_H

#include "driver/driver.h"
#include "grpc/grpc.h"
#include "health/conditions.h"
#include "schema/compat_version.h"

struct service;

/* ---- HTTP requests to other members ---- */

struct service_peer_request {
    const struct strv *urls; /* peer URLs, tried in order */
    const char *method;      /* "GET" or "POST"; a static string */
    const char *path;        /* borrowed during `send`, like body and token */
    struct slice body;       /* JSON, unless it is empty or is_protobuf is set */
    struct slice token;      /* Authorization header; empty for none */
    uint64_t timeout_ms;     /* per URL */
    bool is_protobuf;
    bool accepts_any_status; /* otherwise only 200, 404 and 412 end the attempts */
    bool is_idempotent;      /* may be sent twice, which allows connection reuse */
};

struct service_peer_response {
    int err; /* 0 if some URL responded */
    unsigned status;
    struct slice body; /* borrowed during on_reply */
};

/* HTTP client for peer requests, provided by the server. */
struct service_peers {
    /* Starts a request and returns a handle for `cancel`. Calls on_reply once, asynchronously,
     * unless the request is canceled first. */
    void *(*send)(void *arg, const struct service_peer_request *request,
                  void (*on_reply)(void *user, const struct service_peer_response *r), void *user);
    void (*cancel)(void *arg, void *handle);
    /* Sends a message over the Raft streams. It may be lost. */
    void (*send_message)(void *arg, const struct raft_message *m);
    void *arg;
};

/* Mode of automatic compaction, which gives the unit of compaction_retention. */
enum service_compaction {
    SERVICE_COMPACT_OFF,
    SERVICE_COMPACT_PERIODIC, /* nanoseconds */
    SERVICE_COMPACT_REVISION, /* revisions */
};

enum service_standby_method {
    SERVICE_STANDBY_STATUS,
    SERVICE_STANDBY_VERIFY,
    SERVICE_STANDBY_RESEED,
    SERVICE_STANDBY_PROMOTE
};

/* A standby, or a member that was promoted from one. */
struct service_standby {
    /* Starts a linearizable read on the source, and waits until the member has its revision. Calls
     * `done` once, possibly before returning; a revision of 0 means failure. Never called while
     * another read is in flight, or after a promotion. */
    void (*read)(void *arg, void (*done)(void *user, int64_t revision, uint64_t end_ms),
                 void *user);
    /* Handles a method of api/standby.proto, and appends its response. */
    void (*handle)(void *arg, enum service_standby_method method, bool is_forced, struct buf *out);
    void *arg;
    bool withholds_keys; /* from all clients. Call service_on_auth_changed after a change. */
};

struct service_options {
    struct driver *driver;
    const struct compat_rules *pin; /* --compatibility-version; NULL: not pinned */
    uint64_t request_bytes_max;
    uint32_t txn_ops_max;
    const struct service_peers *peers; /* NULL if there are no peers */
    uint64_t request_timeout_ms;       /* the request timeout, T in client-api 2.0.4 */
    uint64_t election_ms;       /* interval at which `hasleader` streams check for a leader */
    uint64_t watch_progress_ms; /* --watch-progress-notify-interval */
    bool stops_on_defrag;       /* Health reports NOT_SERVING during defragmentation */
    enum service_compaction compaction;
    int64_t compaction_retention; /* positive */
    const char *standby_source;   /* named when a standby rejects a write; otherwise NULL */
    const struct service_standby *standby; /* NULL if the member never was a standby */
    bool client_cert_auth;                 /* --client-cert-auth: the common name is the user */
    unsigned bcrypt_cost;                  /* --bcrypt-cost; 0 selects the default */
    /* Appends a cairnpb.BackupStatusResponse (api/backup.proto). Returns false, or is NULL, if
     * backup is not configured. */
    bool (*backup)(void *arg, uint64_t requests, struct buf *out);
    void *backup_arg;
    /* Called when a watch or a RangeStream requests a key range. `rejection` is the reason why a
     * watch was not created, or NULL. May be NULL. */
    void (*on_range)(void *arg, struct grpc_call *call, struct slice key, struct slice end,
                     const char *rejection);
    /* Called when a call has submitted the proposal with this request ID (core_observe_applied). ID
     * 0 means that its last proposal was canceled before it reached Raft and will never be applied.
     * May be NULL. */
    void (*on_proposal)(void *arg, struct grpc_call *call, uint64_t id);
    /* Appends the fields of HealthStatusResponse that follow the conditions. May be NULL. */
    void (*append_health)(void *arg, struct grpc_call *call, struct buf *out);
    void *observer_arg; /* for on_range, on_proposal and append_health */
    /* Adds the member's active conditions to an empty set. May be NULL. */
    void (*conditions)(void *arg, struct condition_set *set);
    void *conditions_arg;
};

/* Creates the service. Copies the options and borrows what they point to. */
struct service *service_create(const struct service_options *opts);
/* Frees the service. No call or job may be in flight; see service_drain. */
void service_destroy(struct service *s);
/* Registers all methods with `server`. */
void service_register(struct service *s, struct grpc_server *server);

/* Callback for grpc_server_options.admit, with the service as `arg`. Rejects the call and returns
 * false if a diverged member, a fenced member or a learner cannot serve the method, the cluster
 * version is unknown, `client-api-version` is not UTF-8, or a required leader is missing
 * (client-api 2.0.1, 2). */
bool service_admit(void *arg, struct grpc_call *call, struct slice msg);
/* Starts automatic compaction and token expiry. Call it from on_ready. */
void service_start(struct service *s);
/* Stops background work, cancels requests to peers, and ends watch, lock and election streams. Call
 * it before driver_stop. */
void service_stop(struct service *s);
/* Fences the member, whose calls fail with `err` from now on. Ends all streams as
 * service_stop does, and rejects every later call except those that `snapshot save` and `doctor`
 * need. Allowed only before service_stop, which must still follow. */
void service_fence(struct service *s, int err);
/* Waits for the jobs and core requests of calls that have already ended, because they still use the
 * driver. Call it after the last gRPC call. on_ended runs once, possibly before this function
 * returns or from inside the driver. After that, the driver and the service may be destroyed. */
void service_drain(struct service *s, void (*on_ended)(void *arg), void *arg);

/* Ends the open watch, lock and election streams of a member that has diverged
 * (core_is_diverged). */
void service_on_diverged(struct service *s);
/* Authorizes the long-lived calls again (driver_config.on_auth_changed). */
void service_on_auth_changed(struct service *s);

/* ---- peer HTTP endpoints (peer-protocol 2.13); on_done runs once, possibly at once ---- */

/* Appends the JSON array for /members. */
void service_peer_members(struct service *s, struct buf *out);
/* Appends the JSON object for /version. */
void service_peer_version(struct service *s, struct buf *out);
/* Promotes learner `id`, through the leader if necessary. If authentication is on, `token` must belong
 * to root, or be empty in a request from a verified member. On success, `json` is the new member list,
 * borrowed during on_done. */
void service_peer_promote(struct service *s, uint64_t id, struct slice token, bool is_from_member,
                          void (*on_done)(void *arg, int err, struct slice json), void *arg);
struct service_hash {
    int64_t rev; /* current revision of the store */
    struct mvcc_hash_value value;
};
/* Computes the KV hash up to `rev` for /members/hashkv. Fails with ERR_AGAIN if the hash is not
 * comparable with that of other members (mvcc_hash_value.depends_on_compaction). */
void service_peer_hash(struct service *s, int64_t rev,
                       void (*on_done)(void *arg, int err, const struct service_hash *h),
                       void *arg);
/* Result of a lease renewal or TTL lookup. */
struct service_lease {
    int64_t ttl_s;
    int64_t granted_ttl_s;
    struct rcbuf *keys; /* encoded as in LeaseTimeToLiveResponse; NULL unless requested */
};
/* Handles a lease renewal, or its result, that a peer sent over the Raft streams. Returns false if
 * `m` is any other message. */
bool service_on_peer_message(struct service *s, const struct raft_message *m);
/* Renews a lease (/leases) or looks up its TTL (/leases/internal) on the leader. `l` is borrowed
 * during on_done, and valid only if `err` is 0. Errors include ERR_RPC_LEASE_NOT_FOUND,
 * ERR_RPC_NOT_PRIMARY_LESSOR, and ERR_TIMED_OUT if this member does not catch up. */
void service_peer_lease(struct service *s, int64_t id, bool is_renewal, bool wants_keys,
                        void (*on_done)(void *arg, int err, const struct service_lease *l),
                        void *arg);
/* Reports whether a downgrade is enabled, with a linearizable read (/downgrade/enabled). */
void service_peer_downgrade(struct service *s, void (*on_done)(void *arg, int err, bool is_enabled),
                            void *arg);

/* Callback for grpc_server_options.on_handled, with the service as `arg`. Accounts for the cost of
 * a unary call. */
void service_on_handled(void *arg, struct grpc_call *call, enum grpc_code code, uint64_t took_ns);
/* Callback for grpc_server_options.on_streamed. Accounts for one stream message of `len` bytes. */
void service_on_streamed(void *arg, struct grpc_call *call, bool is_sent, uint64_t len);
/* Result of a completed call. */
struct service_outcome {
    int64_t revision;
    bool has_branch; /* the call is a Txn and is_success is known */
    bool is_success; /* the Txn's comparisons succeeded */
};
/* Fills `out` for a call that has just been answered. Returns false if the response has no
 * revision. */
bool service_outcome(struct grpc_call *call, struct service_outcome *out);
/* How far a call's request got. The fields are those of struct core_request. */
struct service_progress {
    uint64_t log_index;
    uint64_t read_start_ms;
};
/* Returns the progress of a call that has just been answered. It is all 0 for a call that is not
 * one request to the core, such as a stream. */
struct service_progress service_call_progress(struct grpc_call *call);
/* Returns the authenticated user of a call. It is empty if there is none or authentication is off.
 * Borrowed until the tokens change. */
struct slice service_user(struct grpc_call *call);

/* Returns true if authentication is enabled. */
bool service_auth_enabled(const struct service *s);

/* Fills `out` with the conditions that are active now. Never blocks. */
void service_conditions(const struct service *s, struct condition_set *out);

/* Returns the number of open Watch streams. */
size_t service_watch_stream_count(const struct service *s);
/* Raises stale_caches if a watch has waited for a future revision for 5 s. Call it only on a member
 * that is up to date. */
void service_stale_watches_raise(struct service *s, struct condition_set *set);
/* Returns the number of learners that this member has promoted as the leader. */
uint64_t service_promotion_count(const struct service *s);

/* Reads one key for a health check, serializably or linearizably. On a fenced member, a
 * serializable probe succeeds without a read. Calls on_done once, possibly before returning. */
void service_probe(struct service *s, bool is_serializable, void (*on_done)(void *arg, int err),
                   void *arg);

#endif
