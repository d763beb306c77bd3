/* SPDX-License-Identifier: Apache-2.0
 *
 * The requests that the core accepts. Each kind has its own struct, which starts with struct
 * core_request.
 *
 * Call core_request_init, fill in the input fields and submit the request (driver_submit). The
 * output fields are valid when the reply arrives.
 *
 * The caller owns the memory, but must not modify a request between submission and reply.
 * Everything that it points to must stay valid for that time, unless the field is marked "copied".
 * Any request can fail with ERR_RPC_TOO_MANY_REQUESTS, ERR_RPC_STOPPED or ERR_RPC_CONTEXT_CANCELED.
 * On a fenced member, all but CORE_VIEW fail with the error of CORE_EV_FENCE. On a read-only member,
 * writes fail with ERR_RPC_READ_ONLY. For a standby, see core_standby_check.
 *
 * Thread: main.
 */
#ifndef CORE_REQUEST_H
#define CORE_REQUEST_H

#include "state_machine/state_machine.h"

struct core;
struct core_client_queue;

/* Each comment starts with the struct that the kind uses. */
enum core_kind {
    CORE_PROPOSE,  /* core_proposal: replicated through Raft; completes when applied */
    CORE_RANGE,    /* core_read: a range request; yields a plan */
    CORE_TXN_READ, /* core_read: a read-only transaction; yields a response */
    CORE_BARRIER,  /* core_read: only waits for the read index (MemberList, health) */
    CORE_HASH,     /* core_hash: Maintenance.Hash */
    CORE_HASH_KV,  /* core_hash: Maintenance.HashKV at `rev` */
    CORE_VIEW,     /* core_view: a view of all applied state (snapshot save) */
    CORE_DEFRAG,   /* core_defrag: shrinks the file to its contents */
    /* core_request: waits until the current commit index is applied; ERR_RPC_TIMEOUT_WAIT_APPLIED
     * after 1 s */
    CORE_CATCH_UP,
    CORE_CONF_CHANGE,     /* core_member_change; no timeout */
    CORE_TRANSFER_LEADER, /* core_transfer */
    /* core_request: raises the compatibility version to one minor version above the cluster version
     * (architecture.md, Compatibility version) */
    CORE_RAISE_COMPAT_VERSION,
    CORE_LEASE_RENEW, /* core_renewal; no timeout while it waits for a revocation */
    CORE_INTERNAL,    /* private: proposed by the member itself */
    CORE_FORWARDED,   /* private: a peer's proposal, without a local waiter */
};

/* The encoded entry of a queued proposal. Private to the core. */
struct core_entry {
    struct slice data;
    struct rcbuf *owner;
    bool is_conf_change;
};

struct core_request {
    struct list_node node;
    enum core_kind kind;

    /* Output. */
    int err;
    int64_t header_rev;
    uint64_t log_index;     /* index of an applied proposal; otherwise 0 */
    uint64_t read_start_ms; /* when a read's index was applied; otherwise 0 */

    /* Input. The driver calls on_reply on the main thread. */
    void (*on_reply)(struct core_request *r);
    void *user;
    /* reject it: the core is overloaded and this client exceeds its fair share */
    bool is_over_fair_share;
    /* exempt from the limits of pending requests, so that a busy member is not restarted */
    bool is_liveness_probe;
    uint64_t client; /* client ID; its proposals keep their order. 0: none */

    /* Private. */
    uint8_t stage;
    bool has_job; /* a job uses it, so the reply must wait */
    bool is_canceled;
    /* The proposal can commit only in proposed_term, and would be applied here if it did. */
    bool is_bound;
    uint64_t id;
    uint64_t deadline_ms;
    /* Depends on the stage. For a read: the round ID, then the read index. For maintenance: a
     * position in the database file. For a proposal: its sequence number in the queue, then its
     * backpressure window. */
    uint64_t wait;
    uint64_t submitted_ns;                  /* set by the driver for latency tracing */
    struct core_client_queue *client_queue; /* of a queued proposal; NULL: the shared queue */
    raft_term proposed_term;                /* term in which Raft accepted the proposal */
    /* leader at that time; 0: it was replaced and the outcome is unknown */
    uint64_t proposed_to;
    /* Continuation to call when the wait ends. NULL: the request completes normally. */
    void (*resume)(struct core *c, struct core_request *r);
    struct core_entry entry;
};

struct core_proposal {
    struct core_request req;
    /* Input. */
    uint32_t which;         /* enum wire_internal_field */
    struct slice body;      /* the encoded request; copied */
    uint64_t quota_cost;    /* bytes (client-api 2.5.1); 0: needs no space */
    int reject_err;         /* nonzero: fail with this error, unless the quota rejects it first */
    bool wants_physical;    /* compaction: reply when the records are removed from the file */
    struct slice username;  /* stored in the entry; copied */
    uint64_t auth_revision; /* stored in the entry */
    /* Output. */
    /* the response body, without header, is appended; NULL: discard it */
    struct buf *response;
    struct mvcc_plan *plan; /* the rest of a large response (mvcc_write_stream_to); may be NULL */
    /* Private. */
    size_t counted_bytes; /* counted in core_inflight.bytes */
    /* physical compaction: the records are removed but not yet committed */
    bool is_finished;
};

/* A linearizable or serializable read. */
struct core_read {
    struct core_request req;
    /* Input. */
    bool is_serializable; /* no ReadIndex round */
    /* The client, which needs permission for the keys (for CORE_BARRIER: must be authenticated).
     * Checked when the read index is applied. NULL: an internal read. */
    const struct auth_credentials *caller;
    const struct wire_range_req *range;
    const struct wire_txn_req *txn;
    /* Output. */
    /* CORE_RANGE: the caller's storage; on success the caller must end the plan.
     * CORE_TXN_READ: as in core_proposal. */
    struct mvcc_plan *plan;
    struct buf *response; /* CORE_TXN_READ: the response body, without header, is appended */
    /* Private. */
    uint64_t auth_revision; /* at which it was authorized */
    uint32_t db_generation; /* of the database that it reads */
    uint64_t wanted_bytes;  /* of memory, if it had to wait for that */
    struct mvcc_fetch fetch;
    struct mvcc_txn *txn_read; /* TXN_READ */
};

struct core_hash {
    struct core_request req;
    int64_t rev;         /* input, CORE_HASH_KV */
    bool is_for_client;  /* input, CORE_HASH_KV: a compaction's cached hash may be returned */
    int64_t compact_rev; /* input, CORE_HASH_KV: see mvcc_hash_assume_compaction; 0: none */
    struct mvcc_hash_value hash; /* output */
    struct mvcc_hash *run;       /* private */
};

struct core_view {
    struct core_request req;
    struct backend_view *view; /* output: on success the caller must release it */
};

struct core_defrag {
    struct core_request req;
    uint64_t ticket; /* private: from state_machine_defrag_request; 0: not started */
};

enum core_member_op {
    CORE_MEMBER_ADD,
    CORE_MEMBER_ADD_LEARNER,
    CORE_MEMBER_PROMOTE,
    CORE_MEMBER_REMOVE,
    CORE_MEMBER_UPDATE, /* changes peer_urls */
};

/* A membership change (peer-protocol 6.6). The reply arrives when the change is applied locally and
 * Raft accepts the next one. core_members() then returns the new list.
 *
 * Errors before proposing, with strict_reconfig_check: ERR_RPC_MEMBER_NOT_ENOUGH_STARTED,
 * ERR_RPC_UNHEALTHY. A promotion can also fail with ERR_RPC_NOT_LEADER (forward it to the leader),
 * ERR_RPC_MEMBER_NOT_FOUND, ERR_RPC_LEARNER_NOT_READY or ERR_RPC_TIMEOUT_WAIT_APPLIED.
 *
 * Errors when applying: ERR_RPC_MEMBER_EXISTS, ERR_RPC_PEER_URL_EXISTS, ERR_RPC_MEMBER_NOT_FOUND,
 * ERR_RPC_MEMBER_NOT_LEARNER, ERR_RPC_TOO_MANY_LEARNERS. ERR_RPC_TIMEOUT_LEADER_FAIL means that a
 * newer leader overwrote the entry. */
struct core_member_change {
    struct core_request req;
    enum core_member_op op;
    uint64_t member_id;           /* input; for an add, output */
    const struct strv *peer_urls; /* add, update; already validated by urls_check */
    int64_t unix_s;               /* add: wall clock, from which the ID is derived */
};

/* A leadership transfer. It completes when `member_id` is the leader. Errors: ERR_RPC_NOT_LEADER,
 * ERR_RPC_BAD_TRANSFEREE (not a voter), ERR_RPC_TIMEOUT_LEADER_TRANSFER (Raft aborted it, another
 * member was elected, or none was elected within the request timeout). */
struct core_transfer {
    struct core_request req;
    uint64_t member_id;
};

/* A lease renewal. Besides permission errors and those of a linearizable read (ERR_RPC_TIMEOUT,
 * ERR_RPC_LEADER_CHANGED), it can fail with:
 * - ERR_RPC_LEASE_NOT_FOUND: for an expired lease, only after its revocation.
 * - ERR_RPC_TIMEOUT_WAIT_APPLIED: the member did not catch up in time.
 * - ERR_RPC_NOT_LEADER: forward it to the leader, or retry.
 * - ERR_RPC_NOT_PRIMARY_LESSOR: this member lost leadership during the ReadIndex round, or a peer
 *   forwarded it to a member that is not the leader. */
struct core_renewal {
    struct core_request req;
    /* Input. */
    int64_t lease_id;
    const struct auth_credentials *caller; /* as in core_read */
    bool is_from_peer;                     /* forwarded over the peer port */
    /* Output. */
    int64_t ttl_s;
    /* Private. */
    uint64_t auth_revision;
    uint64_t clears; /* state of lessor_renew */
};

/* Storage for a request of any kind. */
union core_any_request {
    struct core_request req;
    struct core_proposal proposal;
    struct core_read read;
    struct core_hash hash;
    struct core_view view;
    struct core_defrag defrag;
    struct core_member_change change;
    struct core_transfer transfer;
    struct core_renewal renewal;
};

/* Zeroes the whole struct of `kind`, which must start at `r`, and sets its kind. */
void core_request_init(struct core_request *r, enum core_kind kind);
/* Returns true if `r` would change keys, leases, users, members or the member itself. Some
 * proposals only read; etcd sends them through Raft to order them after all writes. */
bool core_request_is_write(struct core_request *r);
/* Returns 0 if a standby accepts `r`. Otherwise returns ERR_RPC_STANDBY_WRITE, or
 * ERR_RPC_STANDBY_READ for a client's linearizable read of keys. The service confirms such a read
 * with the source, and then submits it as serializable. */
MUST_USE int core_standby_check(struct core_request *r);

/* ---- downcasts; each asserts the kind ---- */

/* Returns the proposal that contains `r`. */
static inline struct core_proposal *core_proposal_of(struct core_request *r)
{
    ensure(r->kind == CORE_PROPOSE);
    return container_of(r, struct core_proposal, req);
}

/* Returns the read that contains `r`. */
static inline struct core_read *core_read_of(struct core_request *r)
{
    ensure(r->kind == CORE_RANGE || r->kind == CORE_TXN_READ || r->kind == CORE_BARRIER);
    return container_of(r, struct core_read, req);
}

/* Returns the hash request that contains `r`. */
static inline struct core_hash *core_hash_of(struct core_request *r)
{
    ensure(r->kind == CORE_HASH || r->kind == CORE_HASH_KV);
    return container_of(r, struct core_hash, req);
}

/* Returns the defragmentation request that contains `r`. */
static inline struct core_defrag *core_defrag_of(struct core_request *r)
{
    ensure(r->kind == CORE_DEFRAG);
    return container_of(r, struct core_defrag, req);
}

/* Returns the view request that contains `r`. */
static inline struct core_view *core_view_of(struct core_request *r)
{
    ensure(r->kind == CORE_VIEW);
    return container_of(r, struct core_view, req);
}

/* Returns the membership change that contains `r`. */
static inline struct core_member_change *core_member_change_of(struct core_request *r)
{
    ensure(r->kind == CORE_CONF_CHANGE);
    return container_of(r, struct core_member_change, req);
}

/* Returns the transfer request that contains `r`. */
static inline struct core_transfer *core_transfer_of(struct core_request *r)
{
    ensure(r->kind == CORE_TRANSFER_LEADER);
    return container_of(r, struct core_transfer, req);
}

/* Returns the renewal that contains `r`. */
static inline struct core_renewal *core_renewal_of(struct core_request *r)
{
    ensure(r->kind == CORE_LEASE_RENEW);
    return container_of(r, struct core_renewal, req);
}

#endif
