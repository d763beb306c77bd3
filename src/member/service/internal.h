/* SPDX-License-Identifier: Apache-2.0
 *
 * service/internal: one call under way, and what the services share.  Private to service.
 */
#ifndef SERVICE_INTERNAL_H
#define SERVICE_INTERNAL_H

#include "apply/apply.h"
#include "base/arena.h"
#include "membership/corrupt_check.h"
#include "service/service.h"
#include "usage/key.h"
#include "usage/usage.h"

#define UPGRADE_SERVICE "cairnpb.Upgrade"
#define BACKUP_SERVICE "cairnpb.Backup"
#define SPACE_SERVICE "cairnpb.Space"
#define TOP_SERVICE "cairnpb.Top"
#define CONDITIONS_SERVICE "cairnpb.Health"

enum {
    SERVICE_INLINE_BYTES = 64 * 1024,   /* range answers up to this are written at once */
    SERVICE_POOL_MAX = 4096,            /* idle calls kept */
    SERVICE_BUF_KEEP_BYTES = 64 * 1024, /* buffers of idle calls are cut to this */
    SERVICE_ARENA_BYTES = 4096, /* enough for a txn of a few operations; idle calls keep it */
};

/* One request of a client, from on_message to the answer. */
struct service_call {
    union {
        struct core_request req; /* the head of each of them */
        struct core_proposal proposal;
        struct core_read read;
        struct core_hash hash;
        struct core_view view;
        struct core_member_change change;
        struct core_quota_set quota;
        struct core_transfer transfer;
    };
    struct service *service;
    struct grpc_call *call; /* NULL when the client has gone */
    struct rcbuf *msg;      /* kept where slices into it live on */
    struct buf response;
    void (*on_reply)(struct service_call *sc);
    /* Of a proposal, or NULL: checks that depend on stored data. Runs once the caller is authorized.
     * Returns 0 or the error for the client. */
    int (*check_cost)(struct service_call *sc, const struct auth_info *identity);
    union {
        struct wire_range_req range;
        struct wire_txn_req txn;
    };
    struct mvcc_plan plan;
    struct arena arena;
    struct auth_credentials caller; /* its bytes are in credentials */
    struct buf credentials;
    bool has_arena;
    bool is_canceled;
    void *owner;          /* told of the reply also when the client has gone; or NULL */
    uint64_t method_data; /* of the method's own */
    struct strv urls;     /* MemberAdd, MemberUpdate */
    struct service_call *next_free;
};

/* What the requests of a method say of keys. */
struct service_key_info {
    enum usage_form form;
    bool deletes; /* the answer says how many */
};

struct service {
    struct service_options o;
    struct driver *driver;
    struct core *core;
    struct buf scratch; /* of the answer being written */
    struct pool *pool;  /* of calls */
    struct service_call *free_calls;
    size_t free_count;
    uint64_t calls_started;          /* begun, ever */
    struct list promotions;          /* that go to the leader */
    uint64_t promotions_done;        /* by this member as the leader */
    struct list lease_forwards;      /* renewals and looks under way */
    size_t lease_forwards_in_flight; /* questions to the leader */
    struct lease_lists *lease_lists;
    struct logins *logins;
    struct token_waits *token_waits;
    struct corruption_checker *checker;
    struct watches *watches;
    struct sessions *sessions;
    struct list health_watches; /* of "" */
    unsigned defrags_in_flight;
    bool is_fenced;              /* service_fence */
    size_t jobs_in_flight;       /* of the work lane, that read for calls */
    size_t open_calls;           /* begun, not ended */
    void (*on_ended)(void *arg); /* service_drain has been called */
    void *ended_arg;
    struct compactor *compactor; /* NULL: off */
    struct usage *usage;
    struct service_key_info key_info[USAGE_METHODS_MAX]; /* by number of the method */
    const struct grpc_server *server;                    /* where it is registered */
    uint64_t start_id;                                   /* of this life of the member */
    struct {
        struct list streams;        /* streams that want a leader */
        struct env_timer timer;     /* runs while there are any */
        unsigned leaderless_checks; /* looks in a row that saw none */
    } leader;
};

/* Part of a stream's own state, zeroed or added. */
struct require_leader {
    struct list_node node;
    bool is_registered;
    void (*on_lost)(struct require_leader *w); /* dropped already; ends the stream */
};

/* ---- calls ---- */

struct service_call *service_call_begin(struct service *s, struct grpc_call *call,
                                        enum core_kind kind,
                                        void (*on_reply)(struct service_call *sc));
/* Another kind than it was begun as; what was filled in of the request is gone. */
void service_call_set_kind(struct service_call *sc, enum core_kind kind);
void service_call_end(struct service_call *sc);
/* Keeps the message alive until the call ends; slices decoded from the result stay valid. */
struct slice service_call_retain_message(struct service_call *sc, struct slice msg);
void service_call_submit(struct service_call *sc);
/* The same for a read, in the name of who makes the call: the core asks whether he may. */
void service_call_read(struct service_call *sc);
/* Authorizes a proposal and submits it in the caller's name (authorize.c). Copies the body. For a
 * valid Txn, sc->txn is the decoded body. A rejection arrives through on_reply, possibly before this
 * function returns. */
void service_call_propose(struct service_call *sc);
/* Frees the decoded Txn and all else in sc->arena. */
void service_call_arena_reset(struct service_call *sc);
/* Returns true if the client has more open streams than its fair share of `bound`, and `used` has
 * reached `bound`. Reserves the upper half of a table of 2 * bound entries for other clients. */
bool service_exceeds_share(const struct grpc_call *call, size_t used, size_t bound);
/* Returns true if authentication is on, no user has used the call's connection, and the connection
 * has other open streams. A single call is exempt, so that a new client can log in. */
bool service_is_anonymous_burst(struct grpc_call *call);
/* Returns true if the core's queue has reached CORE_FAIR_SHARE_THRESHOLD and this call may not use the reserve
 * above it. False if call is NULL. */
bool service_exceeds_queue_share(const struct service *s, struct grpc_call *call);
/* To the work lane; its done ends with service_job_end: until then the service is there. */
void service_job_start(struct service *s, struct env_job *job);
void service_job_end(struct service *s);
/* on_cancel of every method that uses service_call. */
void service_on_cancel(struct grpc_call *call, int err);
/* Of a call of such a method, which the core has seen; else NULL. */
const struct service_call *service_call_of(struct grpc_call *call);
/* service_options.on_proposal, if r is a proposal that driver_submit has just accepted.  call may be
 * NULL. */
void service_report_proposal(struct grpc_call *call, const struct core_request *r);
/* service_options.on_range */
void service_report_range(struct grpc_call *call, struct slice key, struct slice end,
                          const char *rejection);
/* Answers err without a service_call, with the code of this member's level. */
COLD void service_reject(struct grpc_call *call, int err);
/* The same for a call of whatever service. */
void service_reject_at_version(enum compat_version level, struct grpc_call *call, int err);
/* A message that is no message: etcd's words. */
COLD void service_reject_malformed(struct grpc_call *call, int err);

/* ---- who makes a call (auth_info.c) ---- */

enum service_access {
    SERVICE_ANY_USER, /* any user */
    SERVICE_ROOT,     /* one with the role root */
};

/* That the call came with; data NULL: none. */
struct slice service_token(const struct grpc_call *call);
/* Borrowed of the call. */
void service_caller_of(struct grpc_call *call, struct auth_credentials *out);
/* Out: borrowed until tokens change. ERR_RPC_INVALID_AUTH_TOKEN. */
MUST_USE int service_identify(struct grpc_call *call, struct auth_info *out);
/* 0, or why not. */
MUST_USE int service_check_access(struct grpc_call *call, enum service_access access);
/* False: refused, the call is over. */
MUST_USE bool service_authorize(struct grpc_call *call, enum service_access access);

/* As SERVICE_ROOT, for the methods where 3.5 forgot to translate its errors. */
MUST_USE bool service_authorize_root_raw(struct grpc_call *call);

/* ---- answers ---- */

struct wire_header service_header(const struct service *s, int64_t rev);
/* Header + sc->response, status OK; or the error of the reply.  Ends sc. */
void service_respond(struct service_call *sc);
/* One message, of which the rest (or NULL) goes by reference; or the refusal of a large one. */
void service_respond_rc(struct grpc_call *call, const struct buf *head, struct rcbuf *rest);
/* The same without header or body. */
void service_respond_empty(struct service_call *sc);
/* "3.7.0", or empty where this level has none. */
struct slice service_storage_version(const struct service *s, char text[SEMVER_TEXT_MAX]);
/* Of the level that the member has now. */
const struct compat_rules *service_rules(const struct service *s);
/* scratch, empty. */
struct buf *service_scratch(struct service *s);

/* ---- the services ---- */

void kv_register(struct service *s, struct grpc_server *server);
void lease_register(struct service *s, struct grpc_server *server);
void maintenance_register(struct service *s, struct grpc_server *server);
void cluster_register(struct service *s, struct grpc_server *server);
void auth_register(struct service *s, struct grpc_server *server);
void health_register(struct service *s, struct grpc_server *server);
/* A defragmentation begins or ends. */
void health_on_defrag(struct service *s, bool is_starting);
void downgrade_on_message(struct grpc_call *call, struct slice msg);
void move_leader_on_message(struct grpc_call *call, struct slice msg);
void watch_register(struct service *s, struct grpc_server *server);
void election_register(struct service *s, struct grpc_server *server);
void upgrade_register(struct service *s, struct grpc_server *server);
void backup_register(struct service *s, struct grpc_server *server);
void space_register(struct service *s, struct grpc_server *server);
void conditions_register(struct service *s, struct grpc_server *server);
void top_register(struct service *s, struct grpc_server *server);

/* The heaviest prefixes (mvcc_largest_prefixes) as field `field`: space.c, and TopSize of api/. */
void service_append_prefixes(const struct service *s, struct buf *out, uint32_t field, size_t max);
/* Members as field `field` of a response. */
void service_append_members(struct buf *out, uint32_t field, const struct membership *ms);
/* The one integer, or text, of a small request. */
MUST_USE int service_varint_field(struct slice msg, uint32_t field, uint64_t *out);
MUST_USE int service_bytes_field(struct slice msg, uint32_t field, struct slice *out);

/* promote.c: CORE_MEMBER_PROMOTE, here or at the leader.  on_done once, later; members are borrowed
 * and NULL when err is not 0. */
struct promotion;
struct promotion *
promotion_start(struct service *s, uint64_t id, struct slice token,
                void (*on_done)(void *user, int err, const struct membership *members), void *user);
/* The client has gone: no on_done. */
void promotion_cancel(struct promotion *p);
/* Ends those that wait for the leader. */
void promotions_stop(struct service *s);
/* require_leader.c: `hasleader`. */
void require_leader_init(struct service *s);
void require_leader_stop(struct service *s);
bool service_requires_leader(struct grpc_call *call);
/* Waits for the loss when the client asked for that. */
void require_leader_add(struct service *s, struct grpc_call *call, struct require_leader *w,
                        void (*on_lost)(struct require_leader *w));
void require_leader_remove(struct require_leader *w);
/* token_wait.c: on_start of every method that looks at a token: waits until it can be judged.  The
 * last eight bytes of the call's own are hold's. */
void service_on_start(struct grpc_call *call);
/* In on_cancel of the same, and with an answer that does not wait for a message. */
void service_token_wait_end(struct grpc_call *call);
void token_waits_create(struct service *s);
/* All go on. */
void token_waits_stop(struct service *s);
void token_waits_destroy(struct service *s);
/* login.c: what needs bcrypt. */
void logins_create(struct service *s);
/* Tokens that nobody uses go. */
void logins_start(struct service *s);
/* Those that wait for their turn are refused. */
void logins_stop(struct service *s);
void logins_destroy(struct service *s);
void authenticate_on_message(struct grpc_call *call, struct slice msg);
void user_add_on_message(struct grpc_call *call, struct slice msg);
void change_password_on_message(struct grpc_call *call, struct slice msg);
void login_on_cancel(struct grpc_call *call, int err);
/* corruption_checker.c */
void corruption_checker_create(struct service *s);
void corruption_checker_destroy(struct service *s);
void corruption_checker_start(struct service *s);
void corruption_checker_stop(struct service *s);

/* Frees the pooled calls. */
void calls_destroy(struct service *s);
/* watch.c */
void watches_create(struct service *s);
/* Ends all streams. */
void watches_stop(struct service *s);
void watches_destroy(struct service *s);
/* session.c: calls of Lock and Election */
void sessions_create(struct service *s);
/* Ends all. */
void sessions_stop(struct service *s);
void sessions_destroy(struct service *s);
/* compactor.c */
void compactor_create(struct service *s);
void compactor_start(struct service *s);
void compactor_stop(struct service *s);
void compactor_destroy(struct service *s);
/* lease.c: a new lease's id, as a server chooses it. */
int64_t service_new_lease_id(struct service *s);
/* range.c: the reply of a CORE_RANGE request, unary and streamed. */
void range_respond(struct service_call *sc);
void range_stream_respond(struct service_call *sc);
void range_stream_on_writable(struct grpc_call *call);
void range_stream_on_cancel(struct grpc_call *call, int err);
/* usage.c: the methods are registered. */
void service_usage_create(struct service *s, const struct grpc_server *server);
void service_usage_destroy(struct service *s);
/* snapshot.c */
void snapshot_on_message(struct grpc_call *call, struct slice msg);
void snapshot_on_writable(struct grpc_call *call);
void snapshot_on_cancel(struct grpc_call *call, int err);

#endif
