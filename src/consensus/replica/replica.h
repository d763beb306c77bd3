/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives Raft for one member: write ordering, Raft snapshots, peer connectivity and leadership
 * transfer. It does not interpret entries and performs no I/O.
 *
 * Each step starts with replica_begin_step(). The caller then reports events, collects Raft's
 * results with replica_ready(), and gets the writes and messages to perform from
 * replica_take_work(). The state machine (state_machine/state_machine.h) applies committed entries.
 *
 *   replica_propose -> append (write, fsync) -> replica_appended
 *                   -> replica_ready.committed -> replica_applied
 *
 * Invariants:
 * I1  Appends become durable in the order in which they were returned.
 * I2  A Raft snapshot at index i is written only after the database file contains i. The log is
 *     compacted only after that.
 * I3  A message that depends on durable state is sent only when that state is durable.
 *
 * Ownership: the caller returns each append with replica_appended() or replica_append_failed(), and
 * each save with replica_saved(). The arrays in a Ready and outgoing messages are borrowed until
 * the next call that is not a query or replica_take_work(). `committed` also survives
 * replica_change_members().
 *
 * ERR_CORRUPT means that the local log conflicts with what the cluster committed. The member must
 * stop. Times ending in _ms use the monotonic clock.
 * Thread: main.
 * See docs/internals/consensus.md; peer-protocol 5; storage-formats 4; test/unit/replica.
 */
#ifndef REPLICA_REPLICA_H
#define REPLICA_REPLICA_H

#include "base/buf.h"
#include "base/list.h"
#include "raft/raft.h"

struct replica;

struct replica_config {
    uint64_t member_id;
    uint32_t heartbeat_ms; /* duration of one tick */
    uint32_t election_ticks;
    uint64_t snapshot_count;   /* applied entries between Raft snapshots */
    uint64_t snapshot_catchup; /* entries kept before a snapshot for slow followers */
    uint64_t raft_seed;        /* seeds the election timeouts of this run */
    size_t log_bytes_max;      /* memory for the log; 0 = LIMIT_RAFT_LOG_BYTES */
    /* Memory for unapplied entries. Half of it may be in the apply queue, and half may be in flight
     * to each follower. 0 = REPLICA_BACKLOG_BYTES. */
    uint64_t backlog_bytes_max;
    uint64_t message_bytes_max; /* entry bytes per MsgApp; 0 = REPLICA_MESSAGE_BYTES */
    bool advance_ticks;         /* --initial-election-tick-advance */
    bool pre_vote;
};

enum { REPLICA_MESSAGE_BYTES = 1 << 20, REPLICA_BACKLOG_BYTES = 256 << 20 };

/* ---- work for the caller ---- */

/* A snapshot received from the leader (MsgSnap). Its database is already stored as
 * snap/%016x.snap.db. The caller writes the `.snap` file, then the WAL record. */
struct replica_install {
    struct list_node node;
    struct raft_snapshot_meta meta;
    struct buf v2_json;
};

/* Frees an install that replica_appended() returned. */
void replica_install_free(struct replica_install *install);

/* One storage write, and the messages that wait for it. */
struct replica_append {
    struct list_node node;
    struct raft_entry *entries; /* adjacent entries with one owner share a reference */
    size_t entry_count;
    size_t entry_cap;
    struct raft_hard_state hard;
    bool has_hard;
    bool must_sync;
    bool is_probe; /* empty write that tests the disk (wal_touch) */
    bool needs_ack;
    struct raft_append_ack ack;
    struct replica_install *install; /* written before the entries; may be NULL */
    struct raft_message *messages;   /* delivered by replica_appended() */
    size_t message_count;
    size_t message_cap;
};

/* A local Raft snapshot to save. The caller writes the `.snap` file, then the WAL record
 * (storage-formats 4.2). */
struct replica_save {
    struct raft_snapshot_meta meta;
    struct buf v2_json;
    bool keeps_log; /* a follower still needs older entries, so the WAL must not be released */
};

struct replica_work {
    struct list appends;                 /* of replica_append; submit to the WAL thread in order */
    struct replica_save *save;           /* submit to the WAL thread; may be NULL */
    const struct raft_message *messages; /* send to peers now */
    size_t message_count;
    const struct raft_message *synced; /* send to peers now; their write is durable */
    size_t synced_count;
};

/* ---- lifecycle ---- */

/* Creates a replica from the persistent state in `boot`. `snapshot_index` is the index of the
 * newest Raft snapshot. Returns the errors of raft_create(). */
MUST_USE int replica_create(const struct replica_config *config, const struct raft_boot *boot,
                            raft_index snapshot_index, struct replica **out);
/* Frees the replica and any work that the caller has not taken. */
void replica_destroy(struct replica *r);
/* Initializes a new cluster with the ConfChange entries of all members (peer-protocol 6.1). Call
 * before the first step. Returns the errors of raft_bootstrap(). */
MUST_USE int replica_bootstrap(struct replica *r, const struct raft_entry *entries, size_t count);
/* Starts a step at `now_ms`. Call before reporting any event. Invalidates the messages of the
 * previous step. */
void replica_begin_step(struct replica *r, uint64_t now_ms);
/* Marks the member as stopping. It takes and accepts no more snapshots, ignores MsgTimeoutNow,
 * starts no fast election or disk probe, and neither starts nor waits for a transfer for
 * shutdown. */
void replica_stop(struct replica *r);
/* Asserts the invariants of the replica and of raft. */
void replica_check(const struct replica *r);

/* ---- Raft input and output ---- */

/* Advances Raft's timers. Call every heartbeat_ms. */
void replica_tick(struct replica *r);
/* Steps a message from a peer. Returns the result of raft_step(), or ERR_AGAIN for a forwarded
 * proposal during an election or leadership transfer. MsgSnap returns ERR_MALFORMED; use
 * replica_snapshot_received(). */
int replica_message(struct replica *r, const struct raft_message *m);
/* Returns the conflict that caused the last ERR_CORRUPT from a message or snapshot. */
struct raft_log_conflict replica_log_conflict(const struct replica *r);
/* Proposes `count` > 0 entries. Returns ERR_AGAIN during an election or leadership transfer; the
 * caller keeps the entries and retries. Returns ERR_DROPPED if raft rejects them for another
 * reason. For `is_bound`, see raft_status.can_bind. */
MUST_USE int replica_propose(struct replica *r, const struct raft_entry *entries, size_t count,
                             bool is_bound);
/* See raft_set_heartbeat_note(). */
void replica_set_heartbeat_note(struct replica *r, uint64_t note);
/* Starts a ReadIndex request. The non-empty `context` is returned in replica_ready.reads. Returns
 * ERR_DROPPED if there is no leader or too many reads are pending. */
MUST_USE int replica_read_index(struct replica *r, const struct raft_context *context);
/* Reports that the state machine has applied all entries up to `index`, which must not exceed
 * replica_durable_index(). */
void replica_applied(struct replica *r, raft_index index);
/* Applies a committed membership change. See raft_apply_conf_change(). */
MUST_USE int replica_change_members(struct replica *r, const struct raft_conf_change_v2 *cc);
/* Starts an election without waiting for the timeout if this member is the only voter and has no
 * leader. Has an effect at most once. Call when all committed entries are applied. */
void replica_campaign_if_sole_voter(struct replica *r);

/* The parts of Raft's Ready that the caller handles directly. */
struct replica_ready {
    const struct raft_entry *committed; /* entries to apply, in order */
    size_t committed_count;
    raft_index appliable; /* see raft_ready */
    const struct raft_read_state *reads;
    size_t read_count;
    const struct raft_log_read *log_reads; /* complete with replica_entries_read() */
    size_t log_read_count;
    /* Set if raft accepted a snapshot. Entries before it must no longer be applied. Valid until
     * replica_appended() returns it. */
    const struct replica_install *install;
    /* Also returned by replica_take_work(). The caller attaches a database to each MsgSnap. */
    const struct raft_message *messages;
    size_t message_count;
    bool soft_changed;   /* the role or leader changed; the next two are valid */
    bool has_new_leader; /* a leader is known and differs from the previous Ready */
    bool was_leader;     /* this member was the leader before the change */
};

/* Returns true if replica_ready() would return true. */
bool replica_has_ready(const struct replica *r);
/* Collects Raft's Ready into `out` and queues its storage write. Returns false if there is none. */
bool replica_ready(struct replica *r, struct replica_ready *out);
/* Returns true if the last Ready has outgoing messages. Until they are sent and the next step
 * begins, the caller must not call anything that steps raft. */
bool replica_has_messages(const struct replica *r);
/* Returns the writes and messages to perform. Call once per step. */
void replica_take_work(struct replica *r, struct replica_work *out);

/* ---- write completion (append.c) ---- */

/* Reports that `a` is durable, delivers its messages and takes it back. Returns its snapshot, which
 * the caller must install and free, or NULL. Call it before replica_take_work() in a step. */
MUST_USE struct replica_install *replica_appended(struct replica *r, struct replica_append *a);
/* Takes back an append that could not be written. The member must stop. */
void replica_append_failed(struct replica *r, struct replica_append *a);
/* Returns the last index that is durable in the local WAL. */
raft_index replica_durable_index(const struct replica *r);
/* Returns the number of appends that are queued or being written. */
size_t replica_appends_in_flight(const struct replica *r);

/* ---- snapshots (snapshot.c) ---- */

/* Returns true if a snapshot is due at index `applied` and none is being saved or installed. */
bool replica_should_save(const struct replica *r, raft_index applied);
/* Makes the next snapshot due regardless of snapshot_count. With `compact_all`, no catch-up entries
 * are kept after it. */
void replica_force_save(struct replica *r, bool compact_all);
/* Starts a snapshot at (`applied`, `term`). Takes over the contents of `v2_json`. Requires
 * replica_should_save(). With `is_log_held` it compacts nothing, unless `compact_all` was requested. */
void replica_save_begin(struct replica *r, raft_index applied, raft_term term, struct buf *v2_json,
                        bool is_log_held);
/* Reports that the database file contains all entries up to `db_index`. Releases a waiting snapshot
 * for writing once its index is reached. After replica_stop() it discards that snapshot instead. */
void replica_save_step(struct replica *r, raft_index db_index);
/* Returns true while a snapshot waits for the database commit. */
bool replica_save_is_waiting(const struct replica *r);
/* Returns true while a snapshot is being written. */
bool replica_save_is_writing(const struct replica *r);
/* Completes and frees `save`. If `err` is 0 and no newer snapshot has arrived, compacts the log. */
void replica_saved(struct replica *r, struct replica_save *save, int err);
/* Returns the index of the newest Raft snapshot. */
raft_index replica_snapshot_index(const struct replica *r);

/* Steps a MsgSnap whose database is stored on disk. Copies `v2_json`. Returns the result of
 * raft_step(), ERR_MALFORMED for an invalid message, or ERR_DROPPED while another snapshot is being
 * installed or the member is stopping. */
int replica_snapshot_received(struct replica *r, const struct raft_message *m,
                              struct slice v2_json);
/* Reports that the state machine now has the state of the received snapshot. */
void replica_installed(struct replica *r, const struct raft_snapshot_meta *meta);
/* Reports the outcome of sending a MsgSnap to member `to`. */
void replica_snapshot_status(struct replica *r, uint64_t to, bool has_failed);
/* Completes a request from replica_ready.log_reads. `count` is 0 if the entries are no longer in
 * the WAL. Returns ERR_CORRUPT if they do not match the log. */
MUST_USE int replica_entries_read(struct replica *r, const struct raft_log_read *read,
                                  const struct raft_entry *entries, size_t count);

/* ---- peers (peers.c) ---- */

/* Reports that peer `id` connected or disconnected. May fast-forward the first election timer
 * (advance_ticks). */
void replica_peer_active(struct replica *r, uint64_t id, bool is_active);
/* Reports that a message to peer `id` could not be sent. */
void replica_unreachable(struct replica *r, uint64_t id);
/* Reports that the process of peer `id` appears to have exited: it closed all connections and
 * refuses new ones. If it was the leader, an election starts before the timeout
 * (raft/fast_election.c). */
void replica_peer_down(struct replica *r, uint64_t id);
/* True when a proposal should be sent now. False without a leader, and while the connection to the
 * leader is broken: a proposal that has not left this member can still go to the next leader. That
 * wait ends after one election timeout, because a half-broken link may still carry messages. */
bool replica_can_reach_leader(const struct replica *r);
/* Returns since when peer `id` has been continuously connected, or 0 if it is disconnected. */
uint64_t replica_active_since_ms(const struct replica *r, uint64_t id);
/* Returns the number of voters that have been connected since before `since_ms`, including this
 * member if it is a voter. */
size_t replica_connected_voters(const struct replica *r, uint64_t since_ms);

/* ---- leadership (leadership.c) ---- */

/* Returns true while no leader is known, but the previous one was heard from, or this member began
 * a leadership transfer, less than one election timeout ago. After a crash, etcd keeps reporting
 * the old leader for that long. */
bool replica_is_replacing_leader(const struct replica *r);
/* Returns the leader's ID as of the last Ready, or 0 if none is known. */
uint64_t replica_leader(const struct replica *r);
/* Returns true if this member was the leader as of the last Ready. */
bool replica_is_leader(const struct replica *r);
/* Returns true if raft is the leader now, including changes since the last Ready. */
bool replica_raft_is_leader(const struct replica *r);
/* Returns the number of leader changes seen since startup. */
uint64_t replica_leader_changes(const struct replica *r);
/* Returns when this member last became the leader, or 0 if it never did. */
uint64_t replica_elected_ms(const struct replica *r);
/* Returns when the leader was last lost, or the startup time. */
uint64_t replica_leader_lost_ms(const struct replica *r);
/* Returns the minimum election timeout. */
uint64_t replica_election_timeout_ms(const struct replica *r);

/* Starts a leadership transfer to member `to`. */
void replica_transfer_leadership(struct replica *r, uint64_t to);
/* Returns the target of the leadership transfer in progress, or 0. */
uint64_t replica_transferee(const struct replica *r);
/* Logs etcd's "leadership transfer finished" line. */
void replica_log_transfer_finished(const struct replica *r);
/* Logs `reason` and transfers leadership to the active voter with the longest matching log, except
 * those in `excluded`, which may be NULL. Does nothing if this member is not the leader, is already
 * transferring, or has no such voter. */
void replica_transfer_to_best_voter(struct replica *r, const struct raft_ids *excluded,
                                    const char *reason);
/* Prepares for shutdown. From now on the member ignores MsgTimeoutNow and starts no fast election.
 * If it is the leader and another voter is connected, it starts a transfer that may take up to
 * `timeout_ms`. The first attempt goes to `preferred`, unless that is 0. */
void replica_step_down_begin(struct replica *r, uint64_t preferred, uint64_t timeout_ms);
/* Returns true while the transfer for shutdown is in progress. */
bool replica_is_stepping_down(const struct replica *r);
/* Checks the transfer for shutdown and retries it once if it failed. Returns false when it has
 * finished, failed or timed out. */
bool replica_step_down_poll(struct replica *r);
/* Stops waiting for the transfer for shutdown. */
void replica_step_down_cancel(struct replica *r);

/* ---- disk stall detection (disk_stall.c) ---- */

/* Detects that this process was suspended and returns for how long: the time since the last call if
 * that is at least one election timeout and the disk is not stalled, otherwise 0. That time does
 * not count as a disk stall, so the caller adds it to its own wait timestamps. Call on every tick,
 * before replica_disk_tick(). */
uint64_t replica_detect_pause_ms(struct replica *r);
/* Checks for a disk stall, transfers leadership during one, and probes an idle disk.
 * `db_pending_since_ms` is since when an overdue database write has been pending, or UINT64_MAX if
 * none is. Returns true if the caller must propose an entry without effect, with which a stalled
 * leader measures the other disks. */
MUST_USE bool replica_disk_tick(struct replica *r, uint64_t db_pending_since_ms);
/* Returns the duration of the current disk stall, or 0 if there is none. */
uint64_t replica_disk_stall_ms(const struct replica *r);

/* ---- queries ---- */

/* See raft_status(). */
void replica_status(const struct replica *r, struct raft_status *out);
/* See raft_member_statuses(). */
size_t replica_progress(const struct replica *r, struct raft_member_status *out, size_t max);
/* Returns the configuration at the applied index. */
const struct raft_conf_state *replica_conf(const struct replica *r);
/* Returns the underlying raft, so that the simulator can compare logs. */
const struct raft *replica_raft(const struct replica *r);

#endif
