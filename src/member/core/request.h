/* SPDX-License-Identifier: Apache-2.0
 *
 * core/request: what a member is asked for.  Each kind has a struct with what it needs; all begin
 * with struct core_request, which is what the core and its caller hand to each other.
 *
 * Use         core_request_init (all of the kind's struct becomes zero), fill in what is named
 *             "in", submit; what is named "out" is valid with the reply.
 * Ownership   A request belongs to the caller, to the core between core_step and its reply.  What
 *             it points to stays valid meanwhile, unless its field says "copied".
 */
#ifndef CORE_REQUEST_H
#define CORE_REQUEST_H

#include "state_machine/state_machine.h"

struct core;
struct core_client_queue;

enum core_kind {
    CORE_PROPOSE,   /* core_proposal: through the log; answered when it is applied */
    CORE_RANGE,     /* core_read: range -> plan */
    CORE_TXN_READ,  /* core_read: read-only txn -> response */
    CORE_BARRIER,   /* core_read: nothing but the point (MemberList, health) */
    CORE_HASH,      /* core_hash: Maintenance.Hash */
    CORE_HASH_KV,   /* core_hash: of the keys at rev */
    CORE_VIEW,      /* core_view: everything that is applied now (snapshot save) */
    CORE_DEFRAG,    /* core_defrag: the file as small as its contents */
    CORE_SET_QUOTA, /* core_quota_set: of this member, from now on */
    CORE_CATCH_UP,  /* core_request: applied >= what is committed now; ERR_RPC_TIMEOUT_WAIT_APPLIED
                      after 1 s */
    CORE_CONF_CHANGE,     /* core_member_change; no time-out */
    CORE_TRANSFER_LEADER, /* core_transfer; no time-out */
    CORE_RAISE_COMPAT_VERSION, /* core_request: this member reports one minor more (architecture.md, Levels)
                       */
    CORE_LEASE_RENEW,          /* core_renewal; no time-out while its revocation is waited for */
    CORE_INTERNAL,             /* private: what the member itself proposes */
    CORE_FORWARDED,            /* private: another member's proposal, for which nobody waits here */
};

/* The bytes of an entry on its way to raft.  Private to core. */
struct core_entry {
    struct slice data;
    struct rcbuf *owner;
    bool is_conf_change;
};

struct core_request {
    struct list_node node;
    enum core_kind kind;

    /* Out. */
    int err;
    int64_t header_rev;
    uint64_t log_index;     /* of a proposal that was applied: its entry's; else 0 */
    uint64_t read_start_ms; /* of a read: its point was reached; else 0 */

    /* The caller's: what the driver calls with the reply, on the main loop. */
    void (*on_reply)(struct core_request *r);
    void *user;
    bool
        is_over_fair_share; /* its client has more than his part, and core_is_overloaded: it is refused */
    uint64_t client; /* a number for whoever asks; proposals of one go in order.  0: nobody */

    /* Private. */
    uint8_t stage;
    bool has_job; /* a job uses it: the reply waits for that */
    bool is_canceled;
    uint64_t id;
    uint64_t deadline_ms;
    /* Read round, applied index, position in the file; of a proposal its place in the queue, then
     * the round in which raft got it. */
    uint64_t wait;
    uint64_t submitted_ns; /* driver's (latency_stages.c) */
    struct core_client_queue
        *client_queue;       /* a proposal that waits for raft: its client's own, or NULL */
    raft_term proposed_term; /* a proposal: when raft got it */
    uint64_t proposed_to;    /* the leader then; 0: it leads no more, and the outcome is unknown */
    /* Goes on with it when what it waits for is there; NULL: it is answered then. */
    void (*resume)(struct core *c, struct core_request *r);
    struct core_entry entry;
};

struct core_proposal {
    struct core_request req;
    /* In. */
    uint32_t which;         /* enum wire_internal_field */
    struct slice body;      /* the request's own bytes; copied */
    uint64_t quota_cost;    /* client-api 2.5.1; 0 = none */
    int reject_err;         /* not 0: it is refused with that, unless the quota refuses it */
    bool wants_physical;    /* a compaction: answered when the records are out of the file */
    struct slice username;  /* in whose name, into the entry; copied */
    uint64_t auth_revision; /* the same */
    /* Out. */
    struct buf *response; /* the body behind the header is appended; NULL: not wanted */
    /* Private. */
    size_t counted_bytes; /* of the body, counted */
    bool is_finished;     /* physical: records are gone, the commit is not there */
};

/* At a linearizable point, or at once. */
struct core_read {
    struct core_request req;
    /* In. */
    bool is_serializable; /* no ReadIndex round */
    /* Who asks, and must have the keys (BARRIER: must be somebody).  Looked at when the point is
     * reached.  NULL: the member itself. */
    const struct auth_credentials *caller;
    const struct wire_range_req *range;
    const struct wire_txn_req *txn;
    /* Out. */
    struct mvcc_plan *plan; /* RANGE: the caller's; built when err == 0, to be ended by it */
    struct buf *response;   /* TXN_READ: the body behind the header is appended */
    /* Private. */
    uint64_t auth_revision;         /* under which it was permitted */
    uint32_t db_generation;         /* of the database that it reads */
    struct mvcc_values *values;     /* RANGE */
    struct mvcc_txn_read *txn_read; /* TXN_READ */
};

struct core_hash {
    struct core_request req;
    int64_t rev;                 /* in, HASH_KV */
    bool is_for_client;          /* in, HASH_KV: a compaction's cached hash may answer it */
    struct mvcc_hash_value hash; /* out */
    struct mvcc_hash *run;       /* private */
};

struct core_view {
    struct core_request req;
    struct backend_view *view; /* out: a reference for the caller when err == 0 */
};

struct core_defrag {
    struct core_request req;
    uint64_t ticket; /* private: of the machine; 0: it has not begun */
};

struct core_quota_set {
    struct core_request req;
    int64_t bytes;     /* in; as the flag: 0 default, negative none */
    bool is_persisted; /* out: the next start has it, too, if the flag stays what it is */
};

enum core_member_op {
    CORE_MEMBER_ADD,
    CORE_MEMBER_ADD_LEARNER,
    CORE_MEMBER_PROMOTE,
    CORE_MEMBER_REMOVE,
    CORE_MEMBER_UPDATE, /* peer_urls */
};

/* The members are as asked (peer-protocol 6.6).  The reply comes when the change is applied here
 * and raft takes the next one; core_members() is then the new list.  Refused before anything is
 * proposed: ERR_RPC_MEMBER_NOT_ENOUGH_STARTED and ERR_RPC_UNHEALTHY (strict_reconfig_check); a
 * promotion also with ERR_RPC_NOT_LEADER (ask the leader), ERR_RPC_MEMBER_NOT_FOUND,
 * ERR_RPC_LEARNER_NOT_READY, ERR_RPC_TIMEOUT_WAIT_APPLIED.  Refused where it is applied:
 * ERR_RPC_MEMBER_EXISTS, ERR_RPC_PEER_URL_EXISTS, ERR_RPC_MEMBER_NOT_FOUND,
 * ERR_RPC_MEMBER_NOT_LEARNER, ERR_RPC_TOO_MANY_LEARNERS. */
struct core_member_change {
    struct core_request req;
    enum core_member_op op;
    uint64_t member_id;           /* out of an add: its id */
    const struct strv *peer_urls; /* add, update; checked by urls_check */
    int64_t unix_s;               /* add; the wall clock, for the id */
};

/* Answered when member_id leads. */
struct core_transfer {
    struct core_request req;
    uint64_t member_id;
};

/* ERR_RPC_LEASE_NOT_FOUND (an expired one: after it was revoked), ERR_RPC_TIMEOUT_WAIT_APPLIED;
 * ERR_RPC_NOT_LEADER: ask whoever leads, or again; ERR_RPC_NOT_PRIMARY_LESSOR: leadership could not
 * be confirmed, or is_from_peer and not leader. */
struct core_renewal {
    struct core_request req;
    /* In. */
    int64_t lease_id;
    const struct auth_credentials *caller; /* as of core_read */
    bool is_from_peer;                     /* by the peer port, after catching up */
    /* Out. */
    int64_t ttl_s;
    /* Private. */
    uint64_t auth_revision;
    uint64_t clears; /* lessor_renew's */
};

/* Whoever asks for different things one after the other has room for the largest. */
union core_any_request {
    struct core_request req;
    struct core_proposal proposal;
    struct core_read read;
    struct core_hash hash;
    struct core_view view;
    struct core_defrag defrag;
    struct core_quota_set quota;
    struct core_member_change change;
    struct core_transfer transfer;
    struct core_renewal renewal;
};

/* r is the head of the kind's struct. */
void core_request_init(struct core_request *r, enum core_kind kind);
/* Would it change keys, leases, users, members, or the member itself?  Some proposals only ask:
 * etcd answers them behind all writes. */
bool core_request_is_write(struct core_request *r);

/* ---- the kind's struct of a request ---- */

static inline struct core_proposal *core_proposal_of(struct core_request *r)
{
    ensure(r->kind == CORE_PROPOSE);
    return container_of(r, struct core_proposal, req);
}

static inline struct core_read *core_read_of(struct core_request *r)
{
    ensure(r->kind == CORE_RANGE || r->kind == CORE_TXN_READ || r->kind == CORE_BARRIER);
    return container_of(r, struct core_read, req);
}

static inline struct core_hash *core_hash_of(struct core_request *r)
{
    ensure(r->kind == CORE_HASH || r->kind == CORE_HASH_KV);
    return container_of(r, struct core_hash, req);
}

static inline struct core_defrag *core_defrag_of(struct core_request *r)
{
    ensure(r->kind == CORE_DEFRAG);
    return container_of(r, struct core_defrag, req);
}

static inline struct core_quota_set *core_quota_set_of(struct core_request *r)
{
    ensure(r->kind == CORE_SET_QUOTA);
    return container_of(r, struct core_quota_set, req);
}

static inline struct core_view *core_view_of(struct core_request *r)
{
    ensure(r->kind == CORE_VIEW);
    return container_of(r, struct core_view, req);
}

static inline struct core_member_change *core_member_change_of(struct core_request *r)
{
    ensure(r->kind == CORE_CONF_CHANGE);
    return container_of(r, struct core_member_change, req);
}

static inline struct core_transfer *core_transfer_of(struct core_request *r)
{
    ensure(r->kind == CORE_TRANSFER_LEADER);
    return container_of(r, struct core_transfer, req);
}

static inline struct core_renewal *core_renewal_of(struct core_request *r)
{
    ensure(r->kind == CORE_LEASE_RENEW);
    return container_of(r, struct core_renewal, req);
}

#endif
