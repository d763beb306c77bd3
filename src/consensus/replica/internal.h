/* SPDX-License-Identifier: Apache-2.0
 *
 * replica/internal: the parts of a replica.  Private to replica.
 *
 * Each part belongs to the file that is named beside it, and nobody else touches its fields
 * (tools/layers.py looks).
 */
#ifndef REPLICA_INTERNAL_H
#define REPLICA_INTERNAL_H

#include "replica/replica.h"

enum {
    REPLICA_INFLIGHT = 512,
    REPLICA_FREE_APPENDS_MAX = 8, /* appends kept for reuse */
    REPLICA_PEERS_MAX = 2 * RAFT_MEMBERS_MAX,
    REPLICA_ADVANCE_WINDOW_MS = 5000, /* a start within which peers shorten the first election */
};

struct replica_appends {
    struct list queued; /* with the next work */
    struct list free;
    size_t free_count;
    size_t in_flight;
    uint64_t progress_ms; /* since when the oldest is waited for; or the last ended */
    raft_index durable;
    struct raft_message *synced; /* to peers, with the next work */
    size_t synced_count;
    size_t synced_cap;
    bool synced_taken;
};

struct replica_disk {
    uint64_t last_tick_ms;     /* when it was looked at; 0: never */
    uint64_t stalled_since_ms; /* 0: it works */
    uint64_t last_log_ms;
};

enum replica_save_stage { REPLICA_SAVE_NONE, REPLICA_SAVE_WAITING, REPLICA_SAVE_WRITING };

struct replica_snapshots {
    struct replica_save *save; /* until it is given out */
    enum replica_save_stage stage;
    raft_index index; /* of the newest */
    bool is_forced;
    bool compact_all;     /* with the next one nothing of the log stays */
    struct list received; /* stepped, not known yet whether raft takes it */
    bool is_installing;   /* raft took one, the state is not there yet */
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
    bool has_campaigned;
    uint64_t step_down_deadline_ms; /* stopping: until then for the transferee to lead; 0: not */
    uint64_t transferee;
    unsigned transfer_attempts; /* to the transferee */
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
void replica_appends_init(struct replica *r, raft_index durable);
void replica_appends_deinit(struct replica *r);
void replica_appends_begin(struct replica *r);
void replica_append_push(struct replica *r, const struct raft_ready *ready,
                         struct replica_install *install);
/* An append of nothing, so that the disk is heard, when there was none for idle_ms. */
void replica_append_probe(struct replica *r, uint64_t idle_ms);
void replica_appends_take(struct replica *r, struct replica_work *out);
/* Since when the oldest append is waited for; UINT64_MAX: none. */
uint64_t replica_appends_since_ms(const struct replica *r);
/* Time that does not count. */
void replica_appends_pause(struct replica *r, uint64_t pause_ms);

/* snapshot.c */
void replica_snapshots_init(struct replica *r, raft_index index);
void replica_snapshots_deinit(struct replica *r);
/* Raft takes this one. */
struct replica_install *replica_install_accept(struct replica *r, const struct raft_snapshot *s);
/* All that raft did not take. */
void replica_received_clear(struct replica *r);
struct replica_save *replica_save_take(struct replica *r);

/* peers.c */
void replica_peer_record(struct replica *r, uint64_t id, bool is_active);
size_t replica_active_count(const struct replica *r);
/* The active voter that has been connected for longest; 0: there is none. */
uint64_t replica_longest_connected(const struct replica *r, uint64_t except_id);

/* logging.c: for raft_config.trace; and when the leader is another (0: none). */
void replica_on_trace(void *arg, const struct raft *r, const struct raft_trace_line *line);
void replica_log_leader_change(const struct replica *r, uint64_t old_leader, uint64_t new_leader);
/* leadership.c */
bool replica_has_resigned(const struct replica *r);
void replica_update_soft_state(struct replica *r, const struct raft_ready *ready,
                               struct replica_ready *out);
void replica_leader_unknown_since(struct replica *r, uint64_t now_ms);
void replica_note_leader_contact(struct replica *r, const struct raft_message *m);

#endif
