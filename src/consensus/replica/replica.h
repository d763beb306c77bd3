/* SPDX-License-Identifier: Apache-2.0
 *
 * replica/replica: this member's part in the replicated log, whatever the entries mean: raft, what
 * is to be written for it and in which order, raft snapshots, who can be reached, who leads.
 *
 * Problem     raft says what must be durable before what; a disk that hangs, peers that come and go
 *             and a stop want leadership elsewhere.  None of it depends on keys.
 * Design      A pure function of its events like raft itself: calls bring in what happened,
 *             replica_ready() says what raft has decided, replica_take_work() what is to be done.
 *             Somebody else applies what is committed (state_machine/state_machine.h) and says how far he is.
 *
 *               propose -> append (write, sync) -> appended -> news.committed -> applied
 *
 * Invariants  I1 appends are durable in the order in which they were given out. I2 a raft snapshot
 *             at i is written only when the state's own file holds i; the log is cut behind it
 *             only. I3 what speaks of durable state leaves when it is durable.
 * Ownership   What replica_take_work gives out comes back by replica_appended and replica_saved.
 *             news and messages are raft's: borrowed until the next call that is not a query.
 * Thread      core.
 * Failure     ERR_CORRUPT: the own log contradicts what the cluster committed; the member must
 *             stop.
 * See         architecture.md, Among others; peer-protocol 5; storage-formats 4; test/unit/replica.
 */
#ifndef REPLICA_REPLICA_H
#define REPLICA_REPLICA_H

#include "base/buf.h"
#include "base/list.h"
#include "raft/raft.h"

struct replica;

struct replica_config {
    uint64_t member_id;
    uint32_t heartbeat_ms; /* one tick */
    uint32_t election_ticks;
    uint64_t snapshot_count;    /* entries between two raft snapshots */
    uint64_t snapshot_catchup;  /* entries that stay behind one */
    uint64_t raft_seed;         /* of this start */
    size_t log_bytes_max;       /* of the log in memory; 0 = LIMIT_RAFT_LOG_BYTES */
    uint64_t message_bytes_max; /* of entries in a raft message; 0 = REPLICA_MESSAGE_BYTES */
    bool advance_ticks;         /* --initial-election-tick-advance */
    bool pre_vote;
};

enum { REPLICA_MESSAGE_BYTES = 1 << 20 };

/* ---- what is to be written ---- */

/* A snapshot of the leader (MsgSnap); its database is in place as snap/%016x.snap.db.  To be
 * written: `.snap`, then the WAL record. */
struct replica_install {
    struct list_node node;
    struct raft_snapshot_meta meta;
    struct buf v2_json;
};

void replica_install_free(struct replica_install *install);

/* One storage write: entries, hard state, messages that wait for it. */
struct replica_append {
    struct list_node node;
    struct raft_entry *entries; /* neighbours with the same owner share a reference */
    size_t entry_count;
    size_t entry_cap;
    struct raft_hard_state hard;
    bool has_hard;
    bool must_sync;
    bool is_probe; /* nothing to write: does the disk take a write and a sync? (wal_touch) */
    bool needs_ack;
    struct raft_append_ack ack;
    struct replica_install *install; /* before the entries; or NULL */
    struct raft_message *messages;   /* to be sent (or stepped, to ourselves) once durable */
    size_t message_count;
    size_t message_cap;
};

/* A raft snapshot to save: `.snap`, then the WAL record (storage-formats 4.2). */
struct replica_save {
    struct raft_snapshot_meta meta;
    struct buf v2_json;
};

struct replica_work {
    struct list appends;                 /* replica_append.node: to the log lane, in order */
    struct replica_save *save;           /* to the log lane, or NULL */
    const struct raft_message *messages; /* to peers, at once */
    size_t message_count;
    const struct raft_message *synced; /* to peers: what they speak of is durable now */
    size_t synced_count;
};

/* ---- life ---- */

/* snapshot_index: of the newest raft snapshot. */
MUST_USE int replica_create(const struct replica_config *config, const struct raft_boot *boot,
                            raft_index snapshot_index, struct replica **out);
void replica_destroy(struct replica *r);
/* First start of a cluster: the ConfChange entries of all members (peer-protocol 6.1). */
MUST_USE int replica_bootstrap(struct replica *r, const struct raft_entry *entries, size_t count);
/* Before anything else that happens at now_ms.  What was given out last is dead. */
void replica_begin_step(struct replica *r, uint64_t now_ms);
/* The member ends: no more snapshots, and nobody is asked to lead. */
void replica_stop(struct replica *r);
void replica_check(const struct replica *r);

/* ---- to and from raft ---- */

void replica_tick(struct replica *r);
/* 0, or as raft_step; ERR_AGAIN: proposals of another member that nobody can take now. */
int replica_message(struct replica *r, const struct raft_message *m);
/* Of the last ERR_CORRUPT of a message or a received snapshot. */
struct raft_log_conflict replica_log_conflict(const struct replica *r);
/* 0; ERR_AGAIN: keep them, there is an election or leadership is being handed over; ERR_DROPPED. */
MUST_USE int replica_propose(struct replica *r, const struct raft_entry *entries, size_t count);
/* The context comes back in news.reads; ERR_DROPPED. */
MUST_USE int replica_read_index(struct replica *r, const struct raft_context *context);
/* The state holds everything up to index. */
void replica_applied(struct replica *r, raft_index index);
/* A committed membership change, as raft_apply_conf_change. */
MUST_USE int replica_change_members(struct replica *r, const struct raft_conf_change_v2 *cc);
/* Nobody else can vote: do not wait for the election time-out.  Everything is applied. */
void replica_campaign_if_sole_voter(struct replica *r);

/* What raft has decided. */
struct replica_ready {
    const struct raft_entry *committed; /* to apply, in order */
    size_t committed_count;
    const struct raft_read_state *reads;
    size_t read_count;
    const struct raft_log_read *log_reads; /* old entries; replica_entries_read */
    size_t log_read_count;
    /* Raft has taken a snapshot: nothing below it is to be applied any more; until replica_appended
     * gives it back. */
    const struct replica_install *install;
    const struct raft_message *messages; /* also in the work; MsgSnap among them want a database */
    size_t message_count;
    bool soft_changed;   /* the next three count */
    bool has_new_leader; /* another one than the last that was known */
    bool was_leader;     /* this member, until now */
};

bool replica_has_ready(const struct replica *r);
/* False: nothing. */
bool replica_ready(struct replica *r, struct replica_ready *out);
/* Messages are to leave before the next call, which would end them. */
bool replica_has_messages(const struct replica *r);
void replica_take_work(struct replica *r, struct replica_work *out);

/* ---- durable (append.c) ---- */

/* Durable; the install that went with it is the caller's, or NULL. */
MUST_USE struct replica_install *replica_appended(struct replica *r, struct replica_append *a);
/* It failed: the member must stop. */
void replica_append_failed(struct replica *r, struct replica_append *a);
raft_index replica_durable_index(const struct replica *r);
size_t replica_appends_in_flight(const struct replica *r);

/* ---- snapshots (snapshot.c) ---- */

/* Enough was applied since the last one. */
bool replica_should_save(const struct replica *r, raft_index applied);
/* The next one is due at once; is_whole: with it nothing of the log stays. */
void replica_force_save(struct replica *r, bool compact_all);
/* v2_json is taken over. */
void replica_save_begin(struct replica *r, raft_index applied, raft_term term, struct buf *v2_json);
/* It waits for the file, which holds everything up to in_file. */
void replica_save_step(struct replica *r, raft_index db_index);
bool replica_save_is_waiting(const struct replica *r);
bool replica_save_is_writing(const struct replica *r);
void replica_saved(struct replica *r, struct replica_save *save, int err);
raft_index replica_snapshot_index(const struct replica *r);

/* A MsgSnap whose database is there.  As raft_step; ERR_DROPPED also while another is under way. */
int replica_snapshot_received(struct replica *r, const struct raft_message *m,
                              struct slice v2_json);
/* The state is that of the snapshot now. */
void replica_installed(struct replica *r, const struct raft_snapshot_meta *meta);
/* What became of a MsgSnap that this member was to send. */
void replica_snapshot_status(struct replica *r, uint64_t to, bool has_failed);
/* Old entries that raft asked for; none: they are gone.  ERR_CORRUPT. */
MUST_USE int replica_entries_read(struct replica *r, const struct raft_log_read *read,
                                  const struct raft_entry *entries, size_t count);

/* ---- the others (peers.c) ---- */

void replica_peer_active(struct replica *r, uint64_t id, bool is_active);
void replica_unreachable(struct replica *r, uint64_t id);
/* Its process has ended, as far as can be seen from here: it has closed all connections and takes
 * no new one.  Of the leader: another one is elected before the time-out (raft/fast_election.c). */
void replica_peer_down(struct replica *r, uint64_t id);
/* True when a proposal should be sent now. False without a leader, and while the connection to the
 * leader is broken: a proposal that has not left this member can still go to the next leader. That
 * wait ends after one election timeout, because a half-broken link may still carry messages. */
bool replica_can_reach_leader(const struct replica *r);
/* When the peer could be reached last without a break until now; 0: it cannot be. */
uint64_t replica_active_since_ms(const struct replica *r, uint64_t id);
/* Voters that were connected before since_ms; this one counts. */
size_t replica_connected_voters(const struct replica *r, uint64_t since_ms);

/* ---- leadership (leadership.c) ---- */

/* True while no leader is known but the previous one was heard, or began a leadership transfer,
 * less than one election timeout ago. After a crash etcd still reports that leader for so long. */
bool replica_is_replacing_leader(const struct replica *r);
/* 0: none is known. */
uint64_t replica_leader(const struct replica *r);
/* As the last news said; raft itself may be further. */
bool replica_is_leader(const struct replica *r);
bool replica_raft_is_leader(const struct replica *r);
uint64_t replica_leader_changes(const struct replica *r);
/* When this member became the leader; 0: never. */
uint64_t replica_elected_ms(const struct replica *r);
/* When there was no leader any more, or the start. */
uint64_t replica_leader_lost_ms(const struct replica *r);
uint64_t replica_election_timeout_ms(const struct replica *r);

void replica_transfer_leadership(struct replica *r, uint64_t to);
/* 0: leadership is not being handed over. */
uint64_t replica_transferee(const struct replica *r);
void replica_log_transfer_finished(const struct replica *r);
/* To whoever has most of the log, if anybody.  why: a log line. */
void replica_transfer_to_best_voter(struct replica *r, const char *reason);
/* Before a stop: this member takes no office any more, and hands over if it leads and somebody can
 * take it. */
void replica_step_down_begin(struct replica *r, uint64_t timeout_ms);
/* Between begin and the end of it, which is when step is false. */
bool replica_is_stepping_down(const struct replica *r);
bool replica_step_down_poll(struct replica *r);
void replica_step_down_cancel(struct replica *r);

/* ---- the own disk (disk_stall.c) ---- */

/* Time in which this member itself stood still says nothing about its disk: what others are waited
 * for since moves by it.  Each tick, before replica_disk_tick; mostly 0. */
uint64_t replica_detect_pause_ms(struct replica *r);
/* db_pending_since_ms: since when the state's file is waited for too long; UINT64_MAX: it is not. */
void replica_disk_tick(struct replica *r, uint64_t db_pending_since_ms);
/* For how long nothing has become durable that should have; 0: the disk works. */
uint64_t replica_disk_stall_ms(const struct replica *r);

/* ---- queries ---- */

void replica_status(const struct replica *r, struct raft_status *out);
size_t replica_progress(const struct replica *r, struct raft_member_status *out, size_t max);
/* Of what is applied. */
const struct raft_conf_state *replica_conf(const struct replica *r);
/* For who compares logs (the simulator). */
const struct raft *replica_raft(const struct replica *r);

#endif
