/* SPDX-License-Identifier: Apache-2.0
 *
 * The Raft consensus algorithm as a pure state machine, compatible with etcd 3.5 to 3.7 members.
 *
 * raft_step() processes one event and accumulates the resulting work. raft_ready() returns all of
 * it at once, like etcd's Ready, so a batch of events costs one storage write and one round of
 * messages. There is no I/O and no clock; ticks are events. Election timeouts come from a seeded
 * PRNG, so the simulator can replay any run.
 *
 * Storage writes are asynchronous. `messages` may be sent before the write. The caller persists
 * `snapshot`, `entries` and `hard` of each Ready in order. When that write and all earlier ones are
 * durable, the caller:
 * 1. delivers `messages_synced`. Messages addressed to this member are stepped as RAFT_EV_MESSAGE.
 * 2. steps RAFT_EV_APPENDED with `ack`, if `needs_ack` is set.
 * Committed entries are returned only once they are durable locally. The caller applies them in
 * order and steps RAFT_EV_APPLIED.
 *
 * The in-memory log is bounded by `log_bytes_max`, or an eighth of it in a single-member cluster.
 * Unapplied entries may use `backlog_bytes_max` more.
 * Durable entries are evicted oldest first and read back on demand (`log_reads`,
 * RAFT_EV_ENTRIES_READ). After raft_log_compact(), followers that need them receive a snapshot.
 *
 * Invariants: the term and the commit index never decrease. A member votes once per term. It
 * acknowledges only entries in its log. Committed entries are returned without gaps. These hold
 * whatever peers send, because messages are validated and only local state is asserted. See also
 * S1-S5 in internal.h.
 *
 * Ownership: entry payloads live in rcbufs, and raft takes its own references to those it keeps.
 * Events are borrowed for the call. Everything a Ready points to is valid until the next call that
 * takes a non-const raft; `committed` also survives raft_apply_conf_change() unless it was read
 * from the WAL. `messages_synced` contains no pointers and may be copied by value.
 *
 * Limits: LIMIT_RAFT_LOG_BYTES, RAFT_MEMBERS_MAX, RAFT_CONTEXT_BYTES_MAX, RAFT_PENDING_READS_MAX,
 * config.inflight_max.
 * Thread: main.
 * See peer-protocol 5, test/unit/raft and the golden scripts (README.md, Tests).
 */
#ifndef RAFT_RAFT_H
#define RAFT_RAFT_H

#include "base/err.h"
#include "raft/types.h"

enum { RAFT_PENDING_READS_MAX = 65536 }; /* reads waiting for a quorum or the first commit */

struct raft;
struct raft_trace_line;

enum raft_role {
    RAFT_FOLLOWER,
    RAFT_CANDIDATE,
    RAFT_LEADER,
    RAFT_PRE_CANDIDATE,
};

enum raft_read_mode {
    RAFT_READ_SAFE,        /* a heartbeat quorum confirms leadership (thesis 6.4) */
    RAFT_READ_LEASE_BASED, /* relies on clocks (thesis 6.4.1); requires check_quorum */
};

/* Configuration for raft_create(). It is copied. */
struct raft_config {
    uint64_t id;
    uint32_t election_ticks; /* election timeout E; must exceed heartbeat_ticks */
    uint32_t heartbeat_ticks;
    uint64_t seed;          /* for election timeouts, which are uniform in [E, 2E) */
    uint64_t msg_bytes_max; /* encoded entry bytes per MsgApp; 0 = one entry */
    /* Encoded bytes returned for applying but not yet applied; 0 = msg_bytes_max. */
    uint64_t applying_bytes_max;
    /* Payload bytes that a leader has appended but not yet applied; 0 = unlimited. */
    uint64_t uncommitted_bytes_max;
    uint64_t log_bytes_max;      /* memory for the log; 0 = LIMIT_RAFT_LOG_BYTES */
    uint64_t backlog_bytes_max;  /* additional memory for unapplied entries; 0 = unlimited */
    uint32_t inflight_max;       /* MsgApp in flight per follower; must be positive */
    uint64_t inflight_bytes_max; /* 0 = unlimited, otherwise >= msg_bytes_max */
    bool check_quorum;
    bool pre_vote;
    enum raft_read_mode read_mode;
    bool no_conf_validation; /* accept conf changes that are invalid in the current state */
    bool step_down_on_removal;
    /* Return committed entries before they are durable locally. Only for callers that write before
     * they apply, such as the synchronous golden scripts. */
    bool apply_unstable;
    /* Send MsgVote before the new term is durable. This is unsafe. It exists because etcd's raft
     * does so with asynchronous writes, and its golden scripts expect it. */
    bool unsafe_early_vote_requests;
    /* As the leader, announce in heartbeats that proposals may be bound to a term (propose.c). */
    bool offers_bound_proposals;
    /* Receives every trace event (trace.h), for logging and golden scripts. Runs inside the call
     * that causes the event, including raft_create(). May be NULL. */
    void (*trace)(void *arg, const struct raft *r, const struct raft_trace_line *line);
    void *trace_arg;
};

/* Persistent state loaded at startup. */
struct raft_boot {
    struct raft_hard_state hard;
    struct raft_conf_state conf; /* configuration at the applied index */
    struct raft_entry_id base;   /* last compacted entry; {0, 0} if there is none */
    /* from base.index + 1; raft takes its own references */
    const struct raft_entry *entries;
    size_t entry_count;
    /* If not 0, the log ends at this index and starts out evicted. `entries` then needs to contain
     * only the conf changes and the first entry of each term. Their payloads are not used. */
    raft_index outline_last;
    raft_index applied;            /* >= base.index; 0 means base.index */
    struct raft_snapshot snapshot; /* newest snapshot to send; index 0 = none */
};

/* Identifies the storage write of one Ready. Passed back in RAFT_EV_APPENDED. */
struct raft_append_ack {
    raft_term term;            /* term when the Ready was created */
    struct raft_entry_id last; /* last entry written; index 0 = none */
    raft_index snapshot_index; /* 0 = no snapshot */
};

/* The comments name the fields of struct raft_event that each type uses. */
enum raft_event_type {
    RAFT_EV_TICK,
    RAFT_EV_MESSAGE,         /* message */
    RAFT_EV_PROPOSE,         /* entries (type and data); raft assigns term and index */
    RAFT_EV_CAMPAIGN,        /* starts an election now */
    RAFT_EV_READ_INDEX,      /* context; returned in raft_ready.reads */
    RAFT_EV_APPENDED,        /* ack */
    RAFT_EV_APPLIED,         /* index */
    RAFT_EV_ENTRIES_READ,    /* read, entries; with no entries, raft sends a snapshot */
    RAFT_EV_UNREACHABLE,     /* member */
    RAFT_EV_SNAPSHOT_STATUS, /* member, failed */
    RAFT_EV_TRANSFER_LEADER, /* member = the transferee */
    RAFT_EV_FORGET_LEADER,
    RAFT_EV_PEER_DOWN, /* member; its process appears to have exited (fast_election.c) */
};

/* Request to read evicted entries [lo, hi) from the WAL for follower `to`, or for applying if `to`
 * is this member. The caller reads at least one entry and stops at `bytes_max`. */
struct raft_log_read {
    uint64_t to;
    raft_index lo;
    raft_index hi;
    uint64_t bytes_max; /* encoded size; 0 = one entry */
    raft_term term;     /* current term, to detect a stale result; 0 for applying */
};

struct raft_event {
    enum raft_event_type type;
    union {
        const struct raft_message *message;
        struct {
            const struct raft_entry *entries;
            size_t entry_count;
            struct raft_log_read read; /* ENTRIES_READ: the original request */
            bool is_bound; /* PROPOSE: to the current term; needs raft_status.can_bind */
        };
        struct raft_context context;
        struct raft_append_ack ack;
        raft_index index;
        struct {
            uint64_t member;
            bool failed;
        };
    };
};

enum raft_drop_reason {
    RAFT_DROP_NONE,
    RAFT_DROP_NO_LEADER,
    RAFT_DROP_NOT_A_MEMBER,    /* this leader was removed from the cluster */
    RAFT_DROP_TRANSFERRING,    /* a leadership transfer is in progress */
    RAFT_DROP_UNCOMMITTED,     /* uncommitted_bytes_max would be exceeded */
    RAFT_DROP_BAD_CONF_CHANGE, /* the conf change cannot be decoded */
    RAFT_DROP_TOO_MANY_READS,  /* RAFT_PENDING_READS_MAX is reached */
};

/* An entry on which the leader's log and this member's committed or acknowledged log disagree. */
struct raft_log_conflict {
    uint64_t from;         /* the leader's ID; 0 = no conflict has occurred */
    raft_index index;      /* index of the entry */
    raft_term local_term;  /* 0 if the entry is missing or compacted */
    raft_term leader_term; /* 0 if the message did not include it */
};

/* Result of a ReadIndex request. */
struct raft_read_state {
    raft_index index; /* serve the read once applied >= index */
    struct raft_context context;
};

/* The work that has accumulated since the previous raft_ready() call. */
struct raft_ready {
    /* True if `role` or `leader` differs from the previous Ready. */
    bool soft_changed;
    enum raft_role role;
    uint64_t leader; /* 0 = none */

    /* The following fields describe one storage write. If `has_append` is false, there is nothing
     * to write or wait for. */
    bool has_append;
    /* False if only the commit index changed or only messages are queued. The write then needs no
     * fsync, and `messages_synced` and `ack` wait only for earlier writes. */
    bool must_sync;
    bool hard_changed;
    struct raft_hard_state hard;
    const struct raft_entry *entries; /* replace the log from entries[0].index on */
    size_t entry_count;
    const struct raft_snapshot *snapshot;       /* install before the entries; NULL = none */
    const struct raft_message *messages_synced; /* MsgVote, MsgAppResp and vote responses */
    size_t messages_synced_count;
    bool needs_ack;
    struct raft_append_ack ack;

    const struct raft_message *messages; /* may be sent before the write */
    size_t message_count;

    const struct raft_entry *committed; /* entries to apply, in order */
    size_t committed_count;
    raft_index appliable; /* last committed, durable entry; 0 while a snapshot is pending */

    const struct raft_read_state *reads;
    size_t read_count;
    const struct raft_log_read *log_reads;
    size_t log_read_count;
};

/* Creates a follower from the persistent state in `boot`. Free it with raft_destroy().
 *
 * Returns ERR_INVALID for an invalid config and ERR_CORRUPT if `boot` is inconsistent. */
MUST_USE int raft_create(const struct raft_config *config, const struct raft_boot *boot,
                         struct raft **out_raft);
/* Frees `r` and releases its entries. Accepts NULL. */
void raft_destroy(struct raft *r);

/* Initializes a new cluster. `entries` are RAFT_ENTRY_CONF_CHANGE entries that add the initial
 * members. They are committed immediately at term 1 (peer-protocol 5.1).
 *
 * Returns ERR_INVALID if the log is not empty or the entries are missing or invalid. */
MUST_USE int raft_bootstrap(struct raft *r, const struct raft_entry *entries, size_t count);

/* Processes one event. Returns 0 or:
 *   ERR_DROPPED    A proposal or read was rejected; see raft_drop_reason().
 *   ERR_NOT_FOUND  The message is a response from a member outside the configuration.
 *   ERR_MALFORMED  No correct member sends this message. Close the connection.
 *   ERR_CORRUPT    The local log conflicts with the leader's committed log, because a disk was
 *                  rolled back or lost data; see raft_log_conflict(). Also returned if entries read
 *                  from the WAL do not match the log, or are missing and needed for applying.
 *                  The member must stop. */
MUST_USE int raft_step(struct raft *r, const struct raft_event *ev);
/* Returns the reason for the last ERR_DROPPED. */
enum raft_drop_reason raft_drop_reason(const struct raft *r);
/* Returns the conflict that caused the last ERR_CORRUPT from a message. */
struct raft_log_conflict raft_log_conflict(const struct raft *r);
/* Returns true if raft_ready() would return any work. */
bool raft_has_ready(const struct raft *r);
/* Returns the accumulated work and invalidates the previous Ready. The caller must process all of
 * it. */
void raft_ready(struct raft *r, struct raft_ready *out_ready);

/* Applies a committed membership change and stores the new configuration in `out_conf`. If the
 * state machine rejected the change, pass it with node_id 0.
 *
 * Returns ERR_INVALID, and changes nothing, if the change is impossible in the current
 * configuration. */
MUST_USE int raft_apply_conf_change(struct raft *r, const struct raft_conf_change_v2 *cc,
                                    struct raft_conf_state *out_conf);
/* Sets the snapshot that is sent to followers that need compacted entries. Its index must be
 * committed. */
void raft_set_snapshot(struct raft *r, const struct raft_snapshot *snapshot);
/* Discards the entries up to `index`. They must be applied, durable and covered by a snapshot (Raft
 * paper 7). Does nothing if they are already compacted. */
void raft_log_compact(struct raft *r, raft_index index);

/* Decodes the payload of a conf change entry of either version. `out_cc->context` points into
 * `data`.
 *
 * Returns ERR_MALFORMED, ERR_LIMIT (too many changes) or ERR_INVALID (`type` is not a conf
 * change). */
MUST_USE int raft_conf_change_decode(enum raft_entry_type type, struct slice data,
                                     struct raft_conf_change_v2 *out_cc);
/* Decodes a RAFT_ENTRY_CONF_CHANGE payload, including its request ID. Returns 0 or
 * ERR_MALFORMED. */
MUST_USE int raft_conf_change_v1_decode(struct slice data, struct raft_conf_change *out_cc);

/* Returns the first index that is not compacted. */
raft_index raft_log_first_index(const struct raft *r);
/* Returns the last index, which is first - 1 if the log is empty. */
raft_index raft_log_last_index(const struct raft *r);
/* Looks up the term of entry `index`. Returns ERR_NOT_FOUND outside [first - 1, last]. */
MUST_USE int raft_log_term(const struct raft *r, raft_index index, raft_term *out_term);
/* Returns entries [lo, hi), or NULL if the range is empty or not entirely in memory. The
 * pointer is valid until the next mutating call. */
const struct raft_entry *raft_log_entries(const struct raft *r, raft_index lo, raft_index hi);

enum raft_progress_state {
    RAFT_PROGRESS_PROBE,
    RAFT_PROGRESS_REPLICATE,
    RAFT_PROGRESS_SNAPSHOT,
};

/* The leader's view of one member. The fields are described in progress.h. */
struct raft_member_status {
    uint64_t id;
    enum raft_progress_state state;
    raft_index match;
    raft_index next;
    raft_index pending_snapshot;
    uint32_t inflight_count;
    bool is_learner;
    bool is_paused;
    bool recent_active;
};

struct raft_status {
    uint64_t id;
    struct raft_hard_state hard;
    enum raft_role role;
    uint64_t leader;
    uint64_t transferee; /* target of a leadership transfer; 0 = none */
    raft_index applied;
    raft_index last_index;
    bool is_learner;
    bool can_bind;    /* a proposal can be bound, so that it commits in this term or never */
    size_t log_bytes; /* memory used by the log */
    size_t pending_reads;
};

/* Sets the `index` of this member's heartbeat responses, which Raft itself does not use. It lets
 * the caller pass a number to the leader's caller. */
void raft_set_heartbeat_note(struct raft *r, uint64_t note);

/* Fills `out_status` with the current state. */
void raft_status(const struct raft *r, struct raft_status *out_status);
/* Copies the active configuration to `out_conf`. */
void raft_conf_state(const struct raft *r, struct raft_conf_state *out_conf);
/* Writes the status of up to `max` members, sorted by ID, and returns the total number of members.
 * The replication fields are meaningful only on the leader. */
size_t raft_member_statuses(const struct raft *r, struct raft_member_status *out, size_t max);

/* Asserts all invariants. For tests and the simulator. */
void raft_check(const struct raft *r);

#endif
