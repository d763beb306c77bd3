/* SPDX-License-Identifier: Apache-2.0
 *
 * State of one in-flight Lock or Election call: the KV and Lease operations that it runs for its
 * caller, and the watch on which it waits. Private to service.
 *
 * etcd implements these services with an in-process client and one goroutine per call. Here each
 * call is a state machine, so a waiting call costs only a struct and a watcher.
 *
 *     begin -> [operation -> on_result | watch -> on_wake]* -> respond, end
 *
 * The last action of each step is to start one operation (session_txn, session_grant,
 * session_delete) or one watch (session_watch). Operations act as the caller (struct pinned_user).
 * A rejected operation may call on_result, and so end the session, before the function that starts
 * it returns. Watchers cannot be added or removed during event delivery, so on_wake is deferred to
 * the end of the loop iteration.
 *
 * As in etcd, a failed operation is reported with the code UNKNOWN and its usual text. Limits:
 * LIMIT_SESSIONS, LIMIT_WATCHES.
 *
 * Thread: main. Source: client-api 2.7. Tests: test/unit/service/lock_test.c,
 * test/e2e/commands/lock_test.py.
 */
#ifndef SERVICE_SESSION_H
#define SERVICE_SESSION_H

#include "mvcc/watch.h"
#include "service/internal.h"
#include "wire/response.h"

enum {
    SESSION_TTL_S = 60,        /* TTL of a lease that the server grants for the caller */
    SESSION_ARENA_BYTES = 512, /* holds a decoded request, whose bytes are borrowed */
};

struct session;

struct session_result {
    int err;
    int64_t rev; /* revision of the response header */
    /* response of a completed Txn; valid during on_result */
    const struct wire_txn_resp *txn;
};

struct session_ops {
    void (*on_result)(struct session *session, const struct session_result *result);
    /* The awaited event has occurred, or the watch has failed with `err`. The watch is already
     * removed. */
    void (*on_wake)(struct session *session, int err);
    /* Receives watch events. Returns true to end the wait. If NULL, any event ends it. */
    bool (*on_events)(struct session *session, const struct watch_delivery *d);
    /* The client has disconnected. Returning true keeps the in-flight operation: on_result then runs with
     * a NULL call and must end the session. */
    bool (*on_disconnect)(struct session *session);
};

struct session {
    struct list_node node; /* in the list of all sessions */
    const struct session_ops *ops;
    struct service *service;
    struct grpc_call *call; /* NULL after the client has disconnected */
    /* The request. `name` and `value` point into it. */
    struct rcbuf *msg;
    struct slice name;
    struct slice value;
    int64_t lease;
    struct buf key;
    int64_t rev;                  /* revision of `key` */
    int64_t header_rev;           /* for the response header */
    unsigned step;                /* state of the method's state machine */
    struct require_leader leader; /* used by Observe */
    int64_t mod_rev;              /* at which this call wrote `key` */
    bool is_queued;               /* this call created `key`, or has seen an older one */
    bool owns_key;                /* a wait also needs the permission to write `key` */

    /* Private to session.c. */
    struct service_call *op; /* the operation in flight or being built */
    struct pinned_user pin;
    struct recheck recheck; /* registered while it is watching */
    struct watch_stream stream;
    struct watcher watcher;
    struct list_node in_woken;
    bool is_watching;
    int wake_err;
};

/* Creates a session in on_message. *msg receives the request, valid until the session ends. Returns
 * NULL after rejecting the call. */
struct session *session_begin(struct grpc_call *call, const struct session_ops *ops,
                              struct slice *msg);
/* Like session_begin, but also sets the session's name, lease and value from a LockRequest,
 * CampaignRequest or LeaderRequest. */
struct session *session_begin_named(struct grpc_call *call, const struct session_ops *ops);
/* Frees the session after the call's last response. No operation may be in flight. */
void session_end(struct session *session);
/* on_cancel of the methods that use a session. */
void session_on_cancel(struct grpc_call *call, int err);
/* Resumes event delivery after backpressure. */
void session_on_writable(struct grpc_call *call);

/* Fails the call with the text of `err` and ends the session. The code is UNKNOWN, except for a
 * deadline or a cancellation. */
void session_fail(struct session *session, int err);
/* Fails the call with UNKNOWN and `text`, and ends the session. */
void session_fail_text(struct session *session, const char *text);
/* Fails the call as undecodable and ends the session. */
void session_malformed(struct session *session, int err);

/* ---- operations: one at a time ---- */

/* A Txn under construction. It lives in the operation's arena. */
struct session_txn {
    struct wire_txn_req req;
    struct wire_compare compare;
    struct wire_op success[2];
    struct wire_op failure[2];
};

/* Begins an operation and returns its empty Txn. */
struct session_txn *session_txn_new(struct session *session);
/* Sets the comparison: the create revision of `key` equals `rev`. */
void session_txn_if(struct session_txn *t, struct slice key, int64_t rev);
/* Adds an operation to the success branch. A branch holds at most two. */
void session_txn_then(struct session_txn *t, const struct wire_op *op);
/* Adds an operation to the failure branch. */
void session_txn_else(struct session_txn *t, const struct wire_op *op);
/* Submits the Txn. */
void session_txn(struct session *session, struct session_txn *t);
/* Grants a lease of SESSION_TTL_S and stores its ID in session->lease. Returns false and starts
 * nothing if the session already has one. */
bool session_grant(struct session *session);
/* Deletes `key`. */
void session_delete(struct session *session, struct slice key);
/* Returns the key range of the prefix name + "/", allocated in the operation's arena. */
void session_prefix(struct session *session, struct slice *key, struct slice *end);

/* Returns a Range operation for a copy of `key`. */
struct wire_op session_op_get(struct session *session, struct slice key);
/* Returns a Put operation for the session's key, value and lease. */
struct wire_op session_op_put(const struct session *session);
/* Returns a Range operation for the oldest key under the prefix. */
struct wire_op session_op_first(struct session *session);
/* Returns a Range operation for the newest key under the prefix that was created at or before
 * `rev_max`. */
struct wire_op session_op_last(struct session *session, int64_t rev_max);

/* Proposes to delete the session's key if the session is queued and wrote it last, without waiting
 * for the result. It acts as root, because the caller may have lost its permission. */
void session_release(struct session *session);

/* ---- waiting ---- */

enum session_event { SESSION_PUTS = 1, SESSION_DELETES = 2 };

/* Watches [key, end) from revision `rev`. `events` is a mask of enum session_event. on_wake may
 * receive ERR_RPC_COMPACTED, a permission error, or ERR_RPC_TOO_MANY_REQUESTS at LIMIT_WATCHES. */
void session_watch(struct session *session, struct slice key, struct slice end, int64_t rev,
                   unsigned events);

/* ---- leader loss and method handlers ---- */

/* Ends the call when the leader is lost, if it was opened with `hasleader`. */
void session_require_leader(struct session *session);

/* Handles Lock.Lock (lock.c). */
void lock_on_message(struct grpc_call *call, struct slice msg);
/* Handles Election.Campaign (lock.c). */
void campaign_on_message(struct grpc_call *call, struct slice msg);
/* Handles Election.Observe (election_observe.c). */
void observe_on_message(struct grpc_call *call, struct slice msg);

#endif
