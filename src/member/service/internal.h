/* SPDX-License-Identifier: Apache-2.0
 *
 * State and helpers shared by the gRPC services. Private to service.
 *
 * A typical handler decodes its message, calls service_call_begin, fills in the core request and
 * submits it. Its on_reply callback responds and calls service_call_end.
 *
 * Thread: main.
 */
#ifndef SERVICE_INTERNAL_H
#define SERVICE_INTERNAL_H

#include "apply/apply.h"
#include "base/arena.h"
#include "core/db_access.h"
#include "membership/peer_body.h"
#include "mvcc/watch.h"
#include "service/service.h"
#include "usage/key.h"
#include "usage/usage.h"

#define UPGRADE_SERVICE "cairnpb.Upgrade"
#define BACKUP_SERVICE "cairnpb.Backup"
#define STANDBY_SERVICE "cairnpb.Standby"
#define TOP_SERVICE "cairnpb.Top"
#define CONDITIONS_SERVICE "cairnpb.Health"

enum {
    /* range responses up to this size are written at once */
    SERVICE_INLINE_BYTES = 64 * 1024,
    SERVICE_POOL_MAX = 4096,            /* idle calls kept for reuse */
    SERVICE_BUF_KEEP_BYTES = 64 * 1024, /* idle calls free buffers larger than this */
    SERVICE_ARENA_BYTES = 4096,         /* fits a Txn of a few operations; idle calls keep it */
};

/* The user whose token a long-lived call presented. It stands in for the token, which may expire or
 * be invalidated by a new password. Zero it, and free `name` at the end. */
struct pinned_user {
    struct buf name; /* empty: no user is pinned */
};

/* Registration of a waiting call with recheck.c. Unlink `node` when the call ends. */
struct recheck {
    struct list_node node;
    uint64_t epoch; /* service.rechecks.epoch at its last check */
    /* Checks the call again, and subtracts any extra work from `budget`. Unless it has used that
     * up, it must call recheck_mark_current or unlink `node`. */
    void (*run)(struct recheck *r, size_t *budget);
};

/* State of one client request, from on_message to the response. */
struct service_call {
    union {
        struct core_request req; /* common prefix of the other members */
        struct core_proposal proposal;
        struct core_read read;
        struct core_hash hash;
        struct core_view view;
        struct core_member_change change;
        struct core_transfer transfer;
    };
    struct service *service;
    struct grpc_call *call; /* NULL after the client has disconnected */
    struct rcbuf *msg;      /* the request message, if retained for slices into it */
    /* Encoded response without its header. */
    struct buf response;
    /* Called with the core's reply. Must end the call. */
    void (*on_reply)(struct service_call *sc);
    /* Optional checks of a proposal that depend on stored data. Runs once the caller is authorized.
     * Returns 0 or the error for the client. */
    int (*check_cost)(struct service_call *sc, const struct auth_info *identity);
    union {
        struct wire_range_req range;
        struct wire_txn_req txn;
    };
    struct mvcc_plan plan;
    struct arena arena;
    struct auth_credentials caller; /* points into `credentials` */
    struct buf credentials;
    bool has_arena;
    bool needs_read_index;   /* check_cost must see every committed change */
    struct pinned_user *pin; /* of a long-lived call; may be NULL */
    bool is_canceled;
    void *owner; /* if not NULL, on_reply runs even after a disconnect */
    uint64_t method_data;
    struct strv urls; /* MemberAdd, MemberUpdate */
    struct service_call *next_free;
};

/* How usage accounting finds the key in a method's requests. */
struct service_key_info {
    enum usage_form form;
    bool deletes; /* the response contains the number of deleted keys */
};

struct service {
    struct service_options o;
    struct driver *driver;
    struct core *core;
    struct buf scratch; /* buffer for the response being built */
    struct pool *pool;  /* allocates struct service_call */
    struct service_call *free_calls;
    size_t free_count;
    uint64_t calls_started;          /* total since startup */
    struct list promotions;          /* in-flight learner promotions */
    uint64_t promotions_done;        /* completed by this member as the leader */
    struct list lease_forwards;      /* in-flight renewals and TTL lookups */
    size_t lease_forwards_in_flight; /* HTTP requests to the leader */
    uint64_t lease_stream_leader;    /* it renews over the Raft stream; 0 = none */
    struct lease_lists *lease_lists;
    struct logins *logins;
    struct token_waits *token_waits;
    struct watches *watches;
    struct sessions *sessions;
    struct list health_watches; /* Health.Watch streams for the service name "" */
    unsigned defrags_in_flight;
    int fence_err;               /* from service_fence; 0: not fenced */
    size_t jobs_in_flight;       /* jobs on the worker pool */
    size_t open_calls;           /* begun and not yet ended */
    void (*on_ended)(void *arg); /* set by service_drain */
    void *ended_arg;
    struct compactor *compactor; /* NULL if automatic compaction is off */
    struct usage *usage;
    struct service_key_info key_info[USAGE_METHODS_MAX]; /* by method index */
    const struct grpc_server *server;                    /* set by service_register */
    uint64_t start_id;                                   /* distinguishes restarts of the member */
    struct {
        struct list streams;        /* struct require_leader */
        struct env_timer timer;     /* runs while the list is not empty */
        unsigned leaderless_checks; /* consecutive checks that found no leader */
    } leader;
    struct {
        struct list in_round; /* core_request.node; the read on the source began after them */
        struct list waiting;  /* for the next read */
        size_t count;
    } standby_reads;
    struct {
        uint64_t epoch;             /* counts the changes of users, roles and the auth setting */
        struct list current, stale; /* struct recheck */
        struct env_timer timer;
    } rechecks;
};

/* Registration of a stream opened with `hasleader`. Embedded in the stream's state, and either
 * zeroed or initialized by require_leader_add. */
struct require_leader {
    struct list_node node;
    bool is_registered;
    void (*on_lost)(struct require_leader *w); /* must end the stream; `w` is already removed */
};

/* ---- calls ---- */

/* Takes a service_call from the pool and initializes its core request. If `call` is not NULL,
 * stores the result in the call's first user slot. */
struct service_call *service_call_begin(struct service *s, struct grpc_call *call,
                                        enum core_kind kind,
                                        void (*on_reply)(struct service_call *sc));
/* Reinitializes the core request as another kind. Its fields are reset. */
void service_call_set_kind(struct service_call *sc, enum core_kind kind);
/* Returns `sc` to the pool. Does not respond. */
void service_call_end(struct service_call *sc);
/* Keeps the request message alive until the call ends. Use the returned bytes, not `msg`: only
 * slices into them stay valid. */
struct slice service_call_retain_message(struct service_call *sc, struct slice msg);
/* Ends the core request with `err` instead of submitting it. Calls its on_reply at once. */
void service_call_reject(struct service_call *sc, int err);
/* Submits the core request without checking permissions. */
void service_call_submit(struct service_call *sc);
/* Submits a read with the caller's credentials. The core checks the permissions. */
void service_call_read(struct service_call *sc);
/* Authorizes a proposal and submits it in the caller's name (authorize.c). Copies the body. For a
 * valid Txn, sc->txn must be the decoded body. A rejection arrives through on_reply, possibly
 * before this function returns. */
void service_call_propose(struct service_call *sc);
/* Frees the decoded Txn and everything else in sc->arena. */
void service_call_arena_reset(struct service_call *sc);
/* Returns true if the client has more open streams than its fair share of `bound`, and `used` has
 * reached `bound`. Reserves the upper half of a table of 2 * bound entries for other clients. */
bool service_exceeds_share(const struct grpc_call *call, size_t used, size_t bound);
/* Returns true if authentication is on, no user has used the call's connection, and the connection
 * has other open streams. A single call is exempt, so that a new client can log in. */
bool service_is_anonymous_burst(struct grpc_call *call);
/* Returns true if the core's queue has reached CORE_FAIR_SHARE_THRESHOLD and this call may not use
 * the reserve above it. False if call is NULL. */
bool service_exceeds_queue_share(const struct service *s, struct grpc_call *call);
/* Submits a job to the worker pool. Its `done` callback must finish with service_job_end. The
 * service stays alive until then. */
void service_job_start(struct service *s, struct env_job *job);
/* Marks a job as finished. May run the callback of service_drain. */
void service_job_end(struct service *s);
/* on_cancel of every method that uses service_call. */
void service_on_cancel(struct grpc_call *call, int err);
/* Returns the service_call of a method that uses service_on_cancel. Returns NULL for other methods,
 * or if none was begun. */
const struct service_call *service_call_of(struct grpc_call *call);
/* Calls service_options.on_proposal if `r` is a proposal that driver_submit has just accepted.
 * `call` may be NULL. */
void service_report_proposal(struct grpc_call *call, const struct core_request *r);
/* Calls service_options.on_range. */
void service_report_range(struct grpc_call *call, struct slice key, struct slice end,
                          const char *rejection);
/* Fails the call with `err`, using the gRPC code of the member's compatibility version. Does not
 * end a service_call. */
COLD void service_reject(struct grpc_call *call, int err);
/* Like service_reject, for a call that may belong to another service object. */
void service_reject_at_version(enum compat_version compat_version, struct grpc_call *call, int err);
/* Fails the call with etcd's error for a message that cannot be decoded. */
COLD void service_reject_malformed(struct grpc_call *call, int err);

/* ---- caller identity (authenticate.c) ---- */

enum service_access {
    SERVICE_ANY_USER,  /* any authenticated user */
    SERVICE_ROOT,      /* a user with the root role */
    SERVICE_ROOT_KEYS, /* root, for a response that names keys; see standby_check_keys */
};

/* Returns the call's auth token. Its data is NULL if there is none. */
struct slice service_token(const struct grpc_call *call);
/* Extracts the call's credentials. They are borrowed from the call. */
void service_caller_of(struct grpc_call *call, struct auth_credentials *out);
/* Authenticates the caller. *out is borrowed until the tokens change. May return
 * ERR_RPC_INVALID_AUTH_TOKEN. */
MUST_USE int service_identify(struct grpc_call *call, struct auth_info *out);
/* Pins the user of the call's token, if that is valid and current, and no valid pin exists. Returns
 * whether `pin` is valid. */
bool service_pin(struct grpc_call *call, struct pinned_user *pin);
/* Like service_identify, but uses service_pin, unless `pin` is NULL. */
MUST_USE int service_identify_pinned(struct grpc_call *call, struct pinned_user *pin,
                                     struct auth_info *out);

/* recheck.c */
/* Initializes s->rechecks. */
void rechecks_init(struct service *s);
/* Stops the timer. */
void rechecks_stop(struct service *s);
/* Initializes `r` without registering it. */
void recheck_init(struct recheck *r, void (*run)(struct recheck *r, size_t *budget));
/* Registers a call that is authorized now, until the next change. */
void recheck_mark_current(struct service *s, struct recheck *r);
/* Returns 0 if the user may read the watcher's range, or the error of auth_check_read. */
MUST_USE int service_check_watcher(struct service *s, const struct auth_info *identity,
                                   const struct watcher *w);
/* Returns 0 if the caller has the given access or authentication is off. Otherwise returns the
 * error. */
MUST_USE int service_check_access(struct grpc_call *call, enum service_access access);
/* Like service_check_access, but fails the call and returns false if access is denied. */
MUST_USE bool service_authorize(struct grpc_call *call, enum service_access access);

/* service_authorize with SERVICE_ROOT, for methods in which etcd 3.5 returns its internal errors
 * untranslated. */
MUST_USE bool service_authorize_root_raw(struct grpc_call *call);

/* ---- responses ---- */

/* Returns a response header with revision `rev`. */
struct wire_header service_header(const struct service *s, int64_t rev);
/* Responds with the header and sc->response, or with the core's error. Ends `sc`. */
void service_respond(struct service_call *sc);
/* Responds with `head` followed by `rest`, which is sent by reference and may be NULL. Rejects the
 * call instead if `rest` is large and the client has a backlog of responses. */
void service_respond_rc(struct grpc_call *call, const struct buf *head, struct rcbuf *rest);
/* Like service_respond, with an empty message. */
void service_respond_empty(struct service_call *sc);
/* Returns the storage version, such as "3.7.0", formatted in `text`. It is empty before 3.6. */
struct slice service_storage_version(const struct service *s, char text[SEMVER_TEXT_MAX]);
/* Returns the rules of the member's current compatibility version. */
const struct compat_rules *service_rules(const struct service *s);
/* Clears and returns the shared response buffer. */
struct buf *service_scratch(struct service *s);

/* ---- services ---- */

/* Registers etcdserverpb.KV. */
void kv_register(struct service *s, struct grpc_server *server);
/* Registers etcdserverpb.Lease. */
void lease_register(struct service *s, struct grpc_server *server);
/* Registers etcdserverpb.Maintenance. */
void maintenance_register(struct service *s, struct grpc_server *server);
/* Registers etcdserverpb.Cluster. */
void cluster_register(struct service *s, struct grpc_server *server);
/* Registers etcdserverpb.Auth. */
void auth_register(struct service *s, struct grpc_server *server);
/* Registers grpc.health.v1.Health. */
void health_register(struct service *s, struct grpc_server *server);
/* Updates the health status when a defragmentation starts or ends. */
void health_on_defrag(struct service *s, bool is_starting);
/* Handles Maintenance.Downgrade. */
void downgrade_on_message(struct grpc_call *call, struct slice msg);
/* Handles Maintenance.MoveLeader. */
void move_leader_on_message(struct grpc_call *call, struct slice msg);
/* Registers etcdserverpb.Watch. */
void watch_register(struct service *s, struct grpc_server *server);
/* Registers v3lockpb.Lock and v3electionpb.Election. */
void election_register(struct service *s, struct grpc_server *server);
/* Registers cairnpb.Upgrade. */
void upgrade_register(struct service *s, struct grpc_server *server);
/* Registers cairnpb.Backup. */
void backup_register(struct service *s, struct grpc_server *server);
/* Registers cairnpb.Health. */
void conditions_register(struct service *s, struct grpc_server *server);
/* Returns ERR_RPC_STANDBY_USERS if no client may read keys, even without authentication; or 0. */
MUST_USE int standby_check_keys(const struct service *s);
/* Registers cairnpb.Standby. */
void standby_register(struct service *s, struct grpc_server *server);
/* Submits a linearizable read of keys once the standby has its source's current revision. A
 * failure arrives through on_reply, possibly before this function returns. */
void standby_read_submit(struct service_call *sc);
/* Registers cairnpb.Top. */
void top_register(struct service *s, struct grpc_server *server);

/* Appends the members as a repeated field. */
void service_append_members(struct buf *out, uint32_t field, const struct membership *ms);
/* Reads the last occurrence of a varint field, or 0. Fails if the message is malformed. */
MUST_USE int service_varint_field(struct slice msg, uint32_t field, uint64_t *out);
/* Like service_varint_field, for a string or bytes field. *out points into `msg`. */
MUST_USE int service_bytes_field(struct slice msg, uint32_t field, struct slice *out);

/* ---- learner promotion (promote.c) ---- */
struct promotion;
/* Promotes learner `id`, on this member or through the leader. Calls on_done once, asynchronously.
 * `members` is borrowed, and valid only if err is 0. */
struct promotion *
promotion_start(struct service *s, uint64_t id, struct slice token,
                void (*on_done)(void *user, int err, const struct membership *members), void *user);
/* Cancels a promotion. on_done is not called. */
void promotion_cancel(struct promotion *p);
/* Fails the promotions that wait for the leader. */
void promotions_stop(struct service *s);
/* Initializes the `hasleader` state (require_leader.c). */
void require_leader_init(struct service *s);
/* Stops polling for a leader. */
void require_leader_stop(struct service *s);
/* Returns true if the call has the metadata `hasleader: true`. */
bool service_requires_leader(struct grpc_call *call);
/* Initializes `w`. If the call requires a leader, on_lost is called when the leader is lost. */
void require_leader_add(struct service *s, struct grpc_call *call, struct require_leader *w,
                        void (*on_lost)(struct require_leader *w));
/* Unregisters `w`, if it is registered. */
void require_leader_remove(struct require_leader *w);
/* A row of a method table, for a unary method that service_on_start admits. */
#define SERVICE_UNARY(service_name, method_name, message_fn, cancel_fn)                            \
    {                                                                                              \
        .service = (service_name), .name = (method_name), .kind = GRPC_KIND_UNARY,                 \
        .on_start = service_on_start, .on_message = (message_fn), .on_cancel = (cancel_fn)         \
    }
/* on_start of every method that reads a token (token_wait.c). Pauses the call until the token's
 * login is applied on this member. The wait ends with the call (grpc_call_on_finished). */
void service_on_start(struct grpc_call *call);
/* Creates s->token_waits. */
void token_waits_create(struct service *s);
/* Resumes all waiting calls. */
void token_waits_stop(struct service *s);
/* Frees s->token_waits. */
void token_waits_destroy(struct service *s);
/* Creates the state for the methods that need bcrypt (login.c). */
void logins_create(struct service *s);
/* Starts accepting logins and expiring unused tokens. */
void logins_start(struct service *s);
/* Rejects the queued logins. */
void logins_stop(struct service *s);
/* Frees s->logins. */
void logins_destroy(struct service *s);
/* Handles Auth.Authenticate. */
void authenticate_on_message(struct grpc_call *call, struct slice msg);
/* Handles Auth.UserAdd. */
void user_add_on_message(struct grpc_call *call, struct slice msg);
/* Handles Auth.UserChangePassword. */
void change_password_on_message(struct grpc_call *call, struct slice msg);
/* on_cancel of the three methods above. */
void login_on_cancel(struct grpc_call *call, int err);

/* Frees the pooled calls. */
void calls_destroy(struct service *s);
/* watch.c */
/* Creates s->watches. */
void watches_create(struct service *s);
/* Ends all Watch streams. */
void watches_stop(struct service *s);
/* Frees s->watches. All streams must have ended. */
void watches_destroy(struct service *s);
/* Creates the state for Lock and Election calls (session.c). */
void sessions_create(struct service *s);
/* Ends all Lock and Election calls. */
void sessions_stop(struct service *s);
/* Frees s->sessions. All sessions must have ended. */
void sessions_destroy(struct service *s);
/* compactor.c */
/* Creates s->compactor, if automatic compaction is configured. */
void compactor_create(struct service *s);
/* Starts automatic compaction, if it is configured. */
void compactor_start(struct service *s);
/* Stops scheduling compactions. */
void compactor_stop(struct service *s);
/* Frees s->compactor. */
void compactor_destroy(struct service *s);
/* Returns a new lease ID chosen by the server (lease.c). */
int64_t service_new_lease_id(struct service *s);
/* on_reply of Range (range_response.c). */
void range_respond(struct service_call *sc);
/* Like service_respond, for a response that may continue in sc->plan. */
void kv_respond(struct service_call *sc);
/* on_reply of RangeStream. */
void range_stream_respond(struct service_call *sc);
/* Sends the next chunk, or ends the stream. */
void range_stream_on_writable(struct grpc_call *call);
/* on_cancel of RangeStream. */
void range_stream_on_cancel(struct grpc_call *call, int err);
/* Sets up usage accounting (usage.c). Call it after all methods are registered. */
void service_usage_create(struct service *s, const struct grpc_server *server);
/* Frees the usage counters. */
void service_usage_destroy(struct service *s);
/* snapshot.c */
/* Handles Maintenance.Snapshot. */
void snapshot_on_message(struct grpc_call *call, struct slice msg);
/* Continues sending the snapshot. */
void snapshot_on_writable(struct grpc_call *call);
/* on_cancel of Snapshot. */
void snapshot_on_cancel(struct grpc_call *call, int err);

#endif
