/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state of a replica.
 *
 * Each part of struct replica belongs to the file named in its comment. No other file accesses its
 * fields, which tools/check/layers.py enforces.
 */
#ifndef REPLICA_INTERNAL_H
#define REPLICA_INTERNAL_H

#include "replica/replica.h"

enum {
    REPLICA_INFLIGHT = 512,
    REPLICA_FREE_APPENDS_MAX = 8, /* append objects kept for reuse */
    REPLICA_PEERS_MAX = 2 * RAFT_MEMBERS_MAX,
    REPLICA_ADVANCE_WINDOW_MS = 5000, /* time after startup in which ticks may be fast-forwarded */
};

struct replica_appends {
    struct list queued; /* returned by the next replica_take_work() */
    struct list free;
    size_t free_count;
    size_t in_flight;
    uint64_t progress_ms;   /* when an append last completed, or began on an idle WAL */
    uint64_t slow_until_ms; /* see replica_votes_are_slow */
    raft_index durable;
    struct raft_message *synced; /* durable messages for the next replica_take_work() */
    size_t synced_count;
    size_t synced_cap;
    bool synced_taken;
};

struct replica_disk {
    uint64_t last_tick_ms;     /* 0 = no tick yet */
    uint64_t stalled_since_ms; /* 0 = not stalled */
    uint64_t last_log_ms;
    raft_index trial_index; /* the entry whose acknowledgement is being timed; 0 = none */
    uint64_t trial_ms;      /* start of the last trial */
    uint64_t transferee;    /* the voter that passed the last trial */
    uint64_t transfer_until_ms;
    unsigned trials; /* recent ones */
};

enum replica_save_stage { REPLICA_SAVE_NONE, REPLICA_SAVE_WAITING, REPLICA_SAVE_WRITING };

struct replica_snapshots {
    struct replica_save *save; /* owned here until replica_take_work() returns it */
    enum replica_save_stage stage;
    raft_index index; /* index of the newest snapshot */
    bool is_forced;
    bool compact_all;     /* keep no catch-up entries after the next snapshot */
    struct list received; /* passed to raft, which has not accepted them yet */
    bool is_installing;   /* raft accepted a snapshot that is not installed yet */
};

struct replica_peer {
    uint64_t id;
    uint64_t active_since_ms;
};

struct replica_peers {
    struct replica_peer active[REPLICA_PEERS_MAX];
    size_t count;
    uint64_t leader_wait_until_ms; /* see replica_can_reach_leader */
};

struct replica_leadership {
    uint64_t leader;
    enum raft_role role;
    uint64_t changes;
    uint64_t elected_ms;
    uint64_t lost_ms;
    uint64_t expected_until_ms; /* see replica_is_replacing_leader */
    uint64_t transfer_started_ms;
    bool has_campaigned;
    uint64_t step_down_deadline_ms; /* end of the transfer at shutdown; 0 = none in progress */
    uint64_t transferee;
    unsigned transfer_attempts; /* transfers started for this shutdown */
    bool has_resigned;
};

struct replica {
    struct replica_config config;
    struct raft *raft;
    struct raft_conf_state conf;
    uint64_t started_ms;
    uint64_t now_ms;
    bool is_stopping;
    bool has_advanced_ticks;
    const struct raft_message *messages;
    size_t message_count;
    struct replica_appends appends;       /* append.c */
    struct replica_disk disk;             /* disk_stall.c */
    struct replica_snapshots snapshots;   /* snapshot.c */
    struct replica_peers peers;           /* peers.c */
    struct replica_leadership leadership; /* leadership.c */
};

/* append.c */
/* Initializes the append queue. `durable` is the last index in the WAL. */
void replica_appends_init(struct replica *r, raft_index durable);
/* Returns true during a slow write, and afterward for as long as an equally slow voter needs to
 * finish one write and make its vote durable. */
bool replica_votes_are_slow(const struct replica *r);
/* Frees the queued and pooled appends. */
void replica_appends_deinit(struct replica *r);
/* Discards the durable messages that the previous step returned. */
void replica_appends_begin(struct replica *r);
/* Queues the storage write of `ready`. Takes ownership of `install`, which may be NULL. */
void replica_append_push(struct replica *r, const struct raft_ready *ready,
                         struct replica_install *install);
/* Queues an empty write to test the disk if there has been no write for `idle_ms`. */
void replica_append_probe(struct replica *r, uint64_t idle_ms);
/* Moves the queued appends and durable messages to `out`. */
void replica_appends_take(struct replica *r, struct replica_work *out);
/* Returns when the in-flight appends last made progress, or UINT64_MAX if there are none. */
uint64_t replica_appends_since_ms(const struct replica *r);
/* Excludes `pause_ms` from the time that appends have been waiting. */
void replica_appends_pause(struct replica *r, uint64_t pause_ms);

/* snapshot.c */
/* Initializes the snapshot state. `index` is that of the newest snapshot. */
void replica_snapshots_init(struct replica *r, raft_index index);
/* Frees the received snapshots and a pending save. */
void replica_snapshots_deinit(struct replica *r);
/* Starts installing the received snapshot that raft accepted. The caller owns the result. */
struct replica_install *replica_install_accept(struct replica *r, const struct raft_snapshot *s);
/* Frees the received snapshots that raft did not accept. */
void replica_received_clear(struct replica *r);
/* Returns the snapshot that is ready to be written, once, or NULL. */
struct replica_save *replica_save_take(struct replica *r);

/* peers.c */
/* Records that peer `id` connected or disconnected. */
void replica_peer_record(struct replica *r, uint64_t id, bool is_active);
/* Returns the number of connected peers. */
size_t replica_active_count(const struct replica *r);
/* Returns the voter other than `except_id` that has been connected longest, or 0. */
uint64_t replica_longest_connected(const struct replica *r, uint64_t except_id);

/* Logs a Raft trace event. Used as raft_config.trace (logging.c). */
void replica_on_trace(void *arg, const struct raft *r, const struct raft_trace_line *line);
/* Logs a leader change, if there is one. An ID of 0 means no leader. */
void replica_log_leader_change(const struct replica *r, uint64_t old_leader, uint64_t new_leader);
/* leadership.c */
/* Returns true after replica_step_down_begin(). */
bool replica_has_resigned(const struct replica *r);
/* Records the role and leader of `ready` and reports the change in `out`. */
void replica_update_soft_state(struct replica *r, const struct raft_ready *ready,
                               struct replica_ready *out);
/* Sets the time since which no leader is known. Called at startup. */
void replica_leader_unknown_since(struct replica *r, uint64_t now_ms);
/* Returns the target that replica_transfer_to_best_voter would choose, or 0, and its match index. */
uint64_t replica_best_voter(const struct replica *r, const struct raft_ids *excluded,
                            raft_index *out_match);
/* Extends the period of replica_is_replacing_leader() if `m` is from the leader. */
void replica_note_leader_contact(struct replica *r, const struct raft_message *m);

#endif
