/* SPDX-License-Identifier: Apache-2.0
 *
 * One simulator run: a cluster, its clients, the injected faults and the checkers.
 *
 * Many cluster bugs depend on the order of events. A run derives that order from one seed and
 * checks a member after each of its steps, so every failure can be replayed. This header declares
 * the state of a run and the functions that its parts share:
 *
 *     options        the run's parameters, from the seed or from a scenario
 *     slots          member slots: start, stop, crash, join, remove
 *     clients        send requests and compare each response with the model
 *     watches        streams whose events must match the model exactly
 *     faults         the nemesis: injects faults and ends them
 *     state checker  safety checks after each step; feeds committed entries to the model
 *     trace          one line per event, and a state hash every RUN_HASH_STEPS steps
 *
 *     start -> clients and faults -> heal -> check liveness -> compare -> stop
 *
 * Checkers report through run_fail. The first failure ends the run, and run_execute returns false.
 *
 * Invariant: every random choice derives from the seed. Nothing is read from the real machine.
 * Thread: the simulator is single-threaded. See docs/internals/simulator.md and sim/README.md.
 */
#ifndef SIM_RUN_H
#define SIM_RUN_H

#include <stdio.h>

#include "base/map.h"
#include "base/prng.h"
#include "sim/checkers/auth_model.h"
#include "sim/world/machine.h"
#include "sim/checkers/model.h"
#include "sim/world/sim.h"

enum {
    RUN_SLOTS_MAX = 7,
    RUN_CLIENTS_MAX = 6,
    RUN_GREEDY_MAX = 3,
    RUN_WATCHES_MAX = 4, /* per stream */
    RUN_LEASES_MAX = 32,
    RUN_TOKENS_MAX = 12,
    RUN_UNDO_MAX = 64,
    RUN_VOTES_MAX = 4096,
    RUN_FILE_NAME_BYTES = 48,
    SLOT_SCRUB_MS = 3000, /* duration of one scrub of the whole database */
    RUN_HASH_STEPS = 1000,
    RUN_CHECK_STEPS = 4000, /* steps between two full invariant checks of a member */
    RUN_START_MS = 120000,
    RUN_FIRST_BACKUP_MS = 20000,
    RUN_FINAL_PUTS = 3,   /* attempts per member */
    RUN_HEAL_MS = 180000, /* liveness deadline after the last fault */
    RUN_SETTLE_MS = 120000,
    RUN_STOP_MS = 120000,
    RUN_RECONNECT_MS = 3000, /* time for connections to recover after a fault */
    RUN_PEER_DOWN_MAX = 32,
};

/* Fault types, used as bit numbers in run_options.faults. fault_inject relies on this order. */
enum run_fault {
    FAULT_POWER,     /* power loss, usually in the middle of disk I/O */
    FAULT_KILL,      /* the process is killed; the machine stays up */
    FAULT_STOP,      /* graceful shutdown */
    FAULT_PAUSE,     /* the process is suspended */
    FAULT_ISOLATE,   /* partitions one member from all others */
    FAULT_SPLIT,     /* partitions the cluster into two random groups */
    FAULT_ONE_WAY,   /* cuts one direction of one link */
    FAULT_SLOW_LINK, /* adds latency to one link */
    FAULT_RESET,     /* resets the connections between two members */
    FAULT_MESSAGES,  /* drops, duplicates and reorders Raft messages for a while */
    FAULT_SLOW_DISK,
    FAULT_DISK_STALL,  /* the WAL thread blocks */
    FAULT_DISK_ERROR,  /* a read, write, sync, create or rename fails */
    FAULT_DISK_FULL,   /* the disk is full for a while */
    FAULT_CLOCK_DRIFT, /* changes the rate of the monotonic clock */
    FAULT_CLOCK_JUMP,  /* steps the wall clock */
    FAULT_MEMBERSHIP,  /* adds, promotes or removes a member */
    FAULT_TRANSFER,
    FAULT_DEFRAG,
    FAULT_COMPAT_VERSION,  /* upgrades or downgrades the cluster */
    FAULT_CORRUPTION,      /* corrupts a member's files */
    FAULT_FALSE_PEER_DOWN, /* reports to followers that a live leader's process has died */
    FAULT_COUNT,
};

enum run_op_kind {
    OP_PUT,
    OP_GET,
    OP_DELETE,
    OP_TXN,
    OP_COMPACT,
    OP_GRANT,
    OP_REVOKE,
    OP_KEEPALIVE,
    OP_LOGIN, /* generated as needed; has no weight */
    OP_AUTH,  /* user, role and permission changes; weight 0 keeps authentication off */
    OP_COUNT,
};

/* Parameters of a run. Fields without a comment are passed to the members' configuration or bound
 * the clients' workload. */
struct run_options {
    uint64_t seed;
    unsigned generation; /* 0: the original cluster; 1: the cluster restored from it */
    uint64_t steps_max;  /* ends the fault phase at this step; 0: after duration_ms */
    uint64_t duration_ms;
    unsigned members;
    unsigned clients;
    unsigned watchers; /* watch clients, in addition to `clients` */
    unsigned greedy;   /* abusive clients; if nonzero, members run with low limits */
    enum compat_version compat_version;
    uint32_t heartbeat_ms;
    uint32_t election_ms;
    uint64_t snapshot_count;
    uint64_t snapshot_catchup;
    size_t log_bytes_max;
    uint64_t message_bytes_max; /* entry bytes per Raft message; 0: default */
    uint64_t wal_segment_bytes;
    unsigned files_max; /* WAL segments and snapshots that a purge retains */
    uint64_t batch_interval_ms;
    uint32_t batch_ops;
    size_t page_cache_bytes;
    uint32_t range_refill_items;
    uint32_t write_keys;
    int64_t quota_bytes; /* 0: the default, which a run never reaches */
    /* the operator only compacts */
    bool is_compact_only;
    uint32_t compaction_batch;
    uint64_t corrupt_check_ms;      /* 0: disabled */
    uint64_t compact_hash_check_ms; /* 0: disabled */
    bool pre_vote;
    bool has_priorities; /* the members have the leader priorities 0, 1 and 2 */
    bool lease_checkpoints;
    uint32_t lease_checkpoint_ms;
    bool no_fast_keep_alive;
    unsigned keys;
    unsigned value_bytes_max;
    uint64_t think_max_ms;
    uint64_t timeout_max_ms; /* longest client request timeout */
    unsigned weights[OP_COUNT];
    uint32_t faults;                     /* bit mask of 1 << enum run_fault */
    const char *error_file_pattern;      /* fnmatch pattern for FAULT_DISK_ERROR; NULL: all files */
    uint64_t fault_min_ms, fault_max_ms; /* interval between faults */
    uint64_t net_min_ns, net_max_ns;
    bool split;             /* fragments network deliveries at random offsets */
    bool isolates_leaders;  /* enables faults_isolate_leader */
    bool kills_new_leaders; /* kills some leaders right after their election */
    bool destroys_db;       /* corruption always destroys both meta pages */
    /* corrupts leaf pages while members are paused; transactions compare values */
    bool corrupts_while_lagging;
    bool is_single_fault; /* one fault at a time, and only in a healthy cluster (failover.c) */
    bool notifies_one_follower; /* FAULT_FALSE_PEER_DOWN reaches only one follower */
    bool has_join_list;         /* members use --join, and FAULT_MEMBERSHIP wipes one */
    bool has_backup;            /* members back up to a repository, which is verified at the end */
    /* at the end, members restart from older copies of their disks (disk_rollback.c) */
    bool rolls_back_disks;
    bool saves_snapshots; /* saves snapshots, and restores a new cluster from the last one */
    uint64_t disk_min_ns, disk_max_ns;
};

struct run;

/* A slot for one member: its host, its lifecycle state and what the checkers know about it. */
struct run_slot {
    struct run *run;
    unsigned index;
    char name[8];
    char peer_url[32];
    char client_url[32];
    struct sim_host *host;
    struct sim_process *process;        /* NULL if not running */
    struct sim_process *member;         /* the same, once its startup has opened the member */
    enum compat_version compat_version; /* used when the data directory is created */
    unsigned final_puts;                /* attempts of the final write after healing */
    bool is_used;
    bool has_join_list;           /* starts with --join */
    bool is_joiner;               /* starts by joining the existing cluster */
    bool is_add_unconfirmed;      /* the outcome of its MemberAdd is unknown */
    raft_index add_applied_index; /* of the member that received the MemberAdd, at that time */
    bool is_removed;              /* removed from the cluster; the slot is cleared when it exits */
    bool has_started;             /* has a data directory */
    bool must_kill;               /* is killed after the current step */
    bool has_failed;              /* is stopping after a fatal error */
    bool has_disk_fault;          /* an injected disk fault may cause a fatal error */
    char corrupt_file[RUN_FILE_NAME_BYTES]; /* name of the corrupted file, or "" */
    uint64_t corrupted_ms;                  /* env_mono_ms when leaf pages were corrupted, or 0 */
    uint64_t repair_deadline_ms;            /* the pages must be repaired by then */
    /* copy from before the corruption, kept until the next start; or NULL */
    struct sim_disk *clean_disk;
    bool is_unstartable; /* its disk is unusable, so it is not restarted */
    enum { RESYNC_NONE, RESYNC_MAY_FAIL, RESYNC_MUST_SUCCEED } resync; /* of this start */
    uint64_t start_ns; /* time of the next start; 0: not scheduled */
    uint64_t id;
    uint64_t transferee;        /* member that can take over leadership at shutdown, or 0 */
    raft_index applied_at_stop; /* applied index at the last clean shutdown, or 0 */
    struct membership existing; /* joiner only: the cluster's members */
    uint64_t cluster_id;        /* joiner only */
    char initial[RUN_SLOTS_MAX * 48];

    /* Observations of the state checker (state_checker.c). */
    raft_index checked_index; /* committed entries are checked up to this index */
    raft_index last_index;    /* of its Raft log */
    raft_term last_term;
    raft_term *terms; /* term of each log entry, by index */
    size_t term_count;
    raft_index applied;
    unsigned start_count;
    raft_index commit_at_start;     /* commit index in its own log at startup */
    raft_index min_read_index;      /* no client may read a state older than this index */
    raft_index prev_min_read_index; /* min_read_index before the last restart */
    uint64_t started_ns;            /* time of the last start */
    struct sim_disk *old_disk;      /* older copy of its disk, or NULL */
    bool is_rolled_back;            /* runs on old_disk, or in a cluster whose majority does */
    uint32_t db_generation;         /* changes when it installs a snapshot */
    raft_index base_index; /* applied index at startup, or index of the last installed snapshot */
    /* model state that its auth store was last compared with */
    const struct auth_state *auth_seen;
    /* highest term in which it voted, led or acknowledged entries */
    raft_term acked_term;
    struct raft_entry_id acked_entry; /* latest entry that it acknowledged to a leader */
    uint64_t next_check;

    /* State of db_checker.c. */
    struct {
        struct backend_view *view; /* open read transaction, or NULL */
        uint32_t hash;             /* hash of the view's contents when it was acquired */
        unsigned check_count;
        /* the last two index files that its commits referenced */
        struct bolt_index_ref index_files[2];
    } pages;
};

/* A granted vote. */
struct run_vote {
    uint64_t from;
    uint64_t to;
    raft_term term;
};

/* An auth token. Any client may send it to any member. */
struct run_token {
    char text[48];
    struct auth_token info;
};

/* The credentials and target of a request, and the log positions at which it was sent. */
struct run_auth_client {
    struct run_token token;
    const struct run_slot *slot;
    unsigned start_count;
    raft_index applied;      /* applied index of the target member */
    raft_index commit_index; /* commit index of the cluster */
};

/* A lease that a client was granted. */
struct run_lease {
    int64_t id;
    int64_t ttl_s;
    uint64_t since_ns; /* it must live for at least ttl_s from this time */
    uint64_t ended_ns; /* time of revocation, or 0 */
    bool is_renewed;   /* since_ns is the time of a renewal */
    bool is_revoked;   /* a client requested its revocation */
};

/* Next action of the simulated operator (nospace_operator.c). */
enum run_quota_stage {
    QUOTA_MONITORING,
    QUOTA_COMPACT,
    QUOTA_DEFRAG,
    QUOTA_DISARM,
    QUOTA_MANUAL_ALARM
};

/* A fault that is scheduled to end at `at_ns`. `a` and `b` are slot indexes. */
struct run_undo {
    uint64_t at_ns;
    enum run_fault fault;
    unsigned a, b;
};

/* A delayed notification to `slot` that the process of member `id` has died. */
struct run_peer_down {
    uint64_t at_ns;
    unsigned slot;
    uint64_t id;
};

struct backup_fetch;
struct run_request;
struct run_snapshot_client;
struct run_client;
struct run_greedy;
struct run_watch;

struct run {
    struct run_options o;
    struct sim *sim;
    struct prng prng;
    struct sim_host *control; /* runs the timers of the harness */
    struct run_slot slots[RUN_SLOTS_MAX];
    unsigned slot_count;
    unsigned last_leader; /* slot index */
    struct sim_processes processes;
    char initial[RUN_SLOTS_MAX * 48];

    struct run_client *clients[RUN_CLIENTS_MAX];
    struct run_greedy *greedy[RUN_GREEDY_MAX];
    struct run_watch *watches[RUN_CLIENTS_MAX];
    struct sim_bucket *bucket;                   /* backup repository, or NULL */
    struct run_slot *failed_uploader;            /* uploader that is being made to fail, or NULL */
    struct run_snapshot_client *snapshot_client; /* NULL unless saves_snapshots is set */
    struct buf snapshot; /* the last saved snapshot, or the one this run was restored from */
    raft_index snapshot_applied; /* the snapshot must include at least this index */
    int64_t bump;                /* --bump-revision of the restore */
    bool is_quiet;               /* clients send no new requests */

    struct env_timer fault_timer;
    struct env_timer supervisor_timer;
    struct run_request *change; /* membership change in flight, or NULL */
    uint64_t change_end_ns;     /* time at which it is canceled */
    uint64_t next_isolation_ns; /* earliest time of the next leader isolation */
    bool has_faults;            /* the nemesis is active */
    struct run_undo undo[RUN_UNDO_MAX];
    size_t undo_count;
    uint64_t undone_ns; /* time at which the last fault ended */
    unsigned loss_permille, duplicate_permille, reorder_permille; /* faults of Raft messages */
    unsigned requests_in_flight; /* membership changes and other admin requests */
    struct run_failover {        /* state of failover.c */
        struct run_peer_down peer_downs[RUN_PEER_DOWN_MAX];
        size_t peer_down_count;
        raft_term term; /* leader's term at the first single-follower notification, or 0 */
        uint64_t healthy_since_ns; /* 0 while the cluster is not healthy */
        uint64_t died_ns;          /* time at which the leader was killed; 0 once it is replaced */
        raft_term died_term;       /* the killed leader's term */
    } failover;
    enum run_quota_stage quota_stage;
    unsigned quota_in_flight; /* the operator's requests */
    uint64_t quota_next_ns;
    uint64_t manual_alarm_id;       /* member ID of the manually set NOSPACE alarm */
    bool has_set_manual_alarm;      /* happens at most once per run */
    bool is_manual_alarm_on;        /* the alarm was acknowledged, so it must be active */
    bool is_manual_alarm_uncertain; /* the request failed, but may still take effect */
    bool is_forked; /* a majority was rolled back; the model holds only the first history */
    struct run_slot *witness; /* if is_forked: the member that still has the first history */

    /* State of state_checker.c. */
    struct model *model;
    struct map log; /* (term, index) -> struct seen_entry */
    struct seen_entry **seen;
    size_t seen_count, seen_cap;
    struct map leaders; /* term -> member ID */
    struct run_committed {
        raft_term term;
        uint64_t digest;
    } * committed;
    size_t committed_count, committed_cap;
    struct run_vote votes[RUN_VOTES_MAX];
    size_t vote_count; /* total count; `votes` is a ring buffer */
    struct run_lease leases[RUN_LEASES_MAX];
    size_t lease_count;
    struct run_token tokens[RUN_TOKENS_MAX];
    size_t token_count;
    /* number of the last password requested for each user */
    unsigned passwords[AUTH_MODEL_USERS];
    struct map puts;     /* value tag -> index of the entry that wrote it */
    struct map rejected; /* value tags of writes rejected for lack of space */
    int64_t acked_rev;   /* highest revision that any client has seen */

    /* State of trace.c. */
    FILE *trace;
    uint64_t trace_hash;
    uint64_t trace_lines;
    uint64_t steps;
    struct run_stats {
        uint64_t ops[OP_COUNT];
        uint64_t failed;
        uint64_t rejected; /* by authentication or authorization */
        uint64_t events;
        uint64_t faults[FAULT_COUNT];
        uint64_t starts;
        uint64_t snapshots;
        uint64_t checks;
        uint64_t leader_transfers; /* verified at graceful shutdowns */
        uint64_t fast_failovers;   /* killed leaders that were replaced in time */
    } stats;

    bool had_db_corruption; /* base backups from that time may contain the corruption */
    bool is_failed;
    char failure[512];
};

/* Creates a run with a copy of `o`. `trace` is borrowed and may be NULL. Free the run with
 * run_destroy. */
struct run *run_create(const struct run_options *o, FILE *trace);
/* Runs all phases. Returns false if a check failed; run.failure then holds the message. */
bool run_execute(struct run *r);
/* Frees a run. Call it only if run_execute returned true: a failed run may still have work in
 * flight. */
void run_destroy(struct run *r);

/* ---- options.c ---- */
/* Derives all options from the seed. */
void run_options_draw(struct run_options *o, uint64_t seed);

/* ---- run.c ---- */
/* Marks the run as failed. Only the first message is kept. */
PRINTF_LIKE(2, 3) void run_fail(struct run *r, const char *fmt, ...);
/* Returns the simulated time. */
uint64_t run_now_ms(const struct run *r);
/* Runs until `pred` holds, `ms` of simulated time have passed or the run fails. Returns true if
 * `pred` holds. `pred` is evaluated at most every 5 ms. */
bool run_until(struct run *r, bool (*pred)(struct run *r), uint64_t ms);
/* Runs for `ms` of simulated time, or until the run fails. */
void run_for(struct run *r, uint64_t ms);
/* Returns a random number in [lo, hi]. */
static inline uint64_t run_draw(struct run *r, uint64_t lo, uint64_t hi)
{
    return lo + prng_below(&r->prng, hi - lo + 1);
}
/* Returns true with the given probability. */
static inline bool run_chance(struct run *r, unsigned percent)
{
    return prng_chance(&r->prng, percent, 100) != 0;
}

/* ---- trace.c ---- */
/* Appends a line, prefixed with the step and time, to the trace and to its hash. Changing the text
 * changes the hash of every seed. */
PRINTF_LIKE(2, 3) void trace(struct run *r, const char *fmt, ...);
/* Counts a step and adds its time and host to the trace hash. */
void trace_step(struct run *r);

/* ---- slots.c ---- */
/* Takes a free slot and creates its host. Returns NULL if all slots are in use. */
struct run_slot *slot_add(struct run *r);
/* Starts the member, which must not be running. A startup error fails the run unless injected
 * corruption explains it. */
void slot_start(struct run_slot *s);
/* Starts a stopped member so that it fetches a peer's database. The power may fail meanwhile. */
void slot_resync(struct run_slot *s);
/* Crashes the machine and replaces its disk. It then joins as a new member. */
void slot_wipe(struct run_slot *s);
/* Begins a graceful shutdown if the member is running. */
void slot_stop(struct run_slot *s);
/* Cuts the power (`is_power`) or kills the process, and schedules a restart after `down_ms`. */
void slot_crash(struct run_slot *s, bool is_power, uint64_t down_ms);
/* Removes the host and its disk and frees the slot. The member must not be running. */
void slot_clear(struct run_slot *s);
/* Handles exits, power cuts and pending kills on `host`, which ran the last step. */
void slots_reap(struct run *r, struct sim_host *host);
/* Returns the slot of this host, or NULL. */
struct run_slot *slot_of_host(struct run *r, const struct sim_host *host);
/* Returns the slot with this member ID, or NULL. */
struct run_slot *slot_of_id(struct run *r, uint64_t id);
/* Returns the slot of the leader with the highest term, or NULL. */
struct run_slot *slot_leader(struct run *r);
/* Returns true if the member is serving and has had no fatal error. */
bool slot_is_ready(const struct run_slot *s);
/* Returns a random running member, or NULL. */
struct run_slot *slot_any_running(struct run *r);
/* Returns the core of a running member. */
static inline struct core *slot_core(const struct run_slot *s)
{
    return driver_core(s->member->parts->driver);
}
/* Returns the member's configuration. Its strings point into the slot and the run. */
struct driver_config slot_driver_config(const struct run_slot *s);
/* Returns true if no process is left, including crashed ones. */
bool slots_all_ended(struct run *r);
/* Writes each member's status to the trace, to help diagnose a failure. */
void slots_trace(struct run *r);

/* ---- shutdown_checker.c ---- */
/* Records which member can take over leadership. Call before stopping the member. */
void shutdown_begin(struct run_slot *s);
/* Checks that a stopping leader has transferred leadership. Call after each of its steps. */
void shutdown_check_transfer(struct run_slot *s);
/* Records the applied index. Call before destroying the member. */
void shutdown_end(struct run_slot *s);
/* Checks that the database has everything applied before the shutdown. Call after a restart. */
void shutdown_check_restart(struct run_slot *s);

/* ---- db_checker.c ---- */
/* Checks the database of a serving member, and acquires a view for the following checks. */
void db_checker_check(struct run_slot *s);
/* Releases the checker's view. Must be called before the member stops or crashes. */
void db_checker_release(struct run_slot *s);
/* Releases all views. Returns true if every database file has shrunk to about its used size. */
bool db_checker_files_are_small(struct run *r);
/* Returns true if no serving member is compacting. */
bool db_checker_compactions_are_done(struct run *r);
/* Checks before a start that the pages and index files of both meta pages exist. */
void db_checker_check_metas(struct run *r, const struct run_slot *s, const char *path);

/* ---- state_checker.c ---- */
/* Creates the model and the checker's tables. */
void state_checker_init(struct run *r);
/* Frees them. */
void state_checker_deinit(struct run *r);
/* Checks a member after one of its steps, and applies newly committed entries to the model. */
void state_checker_check(struct run *r, struct run_slot *s);
/* Checks that a member that just started still has all that it acknowledged. */
void state_checker_on_start(struct run *r, struct run_slot *s);
/* Forgets the member's votes and acknowledgments, because its disk was rolled back. */
void state_checker_forget_acks(struct run *r, struct run_slot *s);
/* Records and checks the vote or acknowledgment in an outgoing Raft message. */
void state_checker_on_send(struct run *r, struct run_slot *s, const struct raft_message *m);
/* Records that the write of `value` was rejected for lack of space. It must never be applied. */
void state_checker_on_no_space(struct run *r, struct slice value);
/* Records an acknowledged lease renewal whose request was sent at `sent_ns`. */
void state_checker_on_renew(struct run *r, int64_t id, uint64_t sent_ns);
/* Compares every member's live keys with the model. All members must have applied the whole log.
 * Returns false if they differ. */
bool state_checker_compare(struct run *r);
/* Checks the consistency of a stopped member's database file. */
void state_checker_check_files(struct run *r, struct run_slot *s);
/* Adds the state of all members and of the model to the hash `*h`. */
void state_checker_hash(struct run *r, uint64_t *h);
/* Returns the committed entry at `index`. The run owns it. */
const struct raft_entry *state_checker_entry(const struct run *r, raft_index index);
/* For a restored cluster: treats the bootstrap entries up to `index` as committed. */
void state_checker_restart(struct run *r, raft_index index);

/* Compares the member's users and roles with the model at its applied index
 * (state_checker_auth.c). */
void state_checker_check_auth(struct run *r, struct run_slot *s);

/* ---- client.c ---- */
/* Starts a key-value client on a new host. */
struct run_client *run_client_start(struct run *r, unsigned number);
/* Returns true if no request is in flight. */
bool run_client_is_idle(const struct run_client *c);
/* Frees an idle client. */
void run_client_free(struct run_client *c);

/* ---- greedy_client.c ---- */
/* Starts an abusive client on a new host. */
struct run_greedy *greedy_start(struct run *r, unsigned number);
/* Closes the client's connections and frees it. */
void greedy_free(struct run_greedy *g);

/* ---- watch_client.c ---- */
/* Starts a watch client on a new host. */
struct run_watch *watch_start(struct run *r, unsigned number);
/* Returns true if all events up to `rev` were delivered. */
bool watch_is_complete(const struct run_watch *w, int64_t rev);
/* Cancels the stream and does not reopen it. */
void watch_stop(struct run_watch *w);
/* Frees a stopped watch client. */
void watch_free(struct run_watch *w);

/* ---- backup_checker.c ---- */
/* Creates the backup repository, unless one was inherited, and chooses its faults. */
void backup_checker_open(struct run *r);
/* After healing: runs the backup faults, then verifies the repository against the model. */
void backup_checker_run(struct run *r);
/* Destroys the repository, if any. */
void backup_checker_close(struct run *r);
/* Opens the repository for reading from the control host. The cluster keeps running while a read
 * blocks. `is_reliable` bypasses the repository's faults. */
void backup_checker_fetch_open(struct run *r, bool is_reliable, struct backup_fetch *out);
/* Closes what backup_checker_fetch_open opened. */
void backup_checker_fetch_close(struct backup_fetch *f);

/* ---- backup_faults.c ---- */
/* Fails the run unless the backup has the current revision and a small lag within `ms`. `when` is
 * appended to the failure message. */
void backup_expect_up_to_date(struct run *r, uint64_t ms, const char *when);
/* Fails the run unless the uploader's status soon has the finding `timeline-conflict`. */
void backup_expect_timeline_conflict(struct run *r);
/* Injects backup faults, one at a time, into an otherwise healthy cluster. */
void backup_faults_run(struct run *r);

/* ---- snapshot_client.c ---- */
/* Starts a client that periodically saves a snapshot into run.snapshot. */
struct run_snapshot_client *snapshot_client_start(struct run *r);
/* Frees the client. Accepts NULL. */
void snapshot_client_free(struct run_snapshot_client *b);

/* ---- restore.c ---- */
/* Creates the run of a new cluster, restored from the snapshot of `from`. Returns NULL if
 * there is nothing to restore. The caller owns the new run. */
struct run *restore_begin(struct run *from, FILE *trace);
/* Gives the slot its restored data directory. Does nothing in a run that was not restored. */
void restore_member(struct run_slot *s);

/* ---- quorum_loss.c ---- */
/* Checks, on copies of the disks, that `cairnutl recover` would get every committed entry from a
 * surviving majority. */
void quorum_loss_check(struct run *r);

/* ---- faults.c ---- */
/* Starts the nemesis and the supervisor timer, which restarts members. */
void faults_start(struct run *r);
/* Stops the nemesis and undoes all active faults. The supervisor keeps running. */
void faults_end(struct run *r);
/* If isolates_leaders is set, may partition the leader of `term`. Called when it is elected
 * (`is_elected`), and when an entry of an older term reaches a majority. */
void faults_isolate_leader(struct run *r, const struct run_slot *leader, raft_term term,
                           bool is_elected);
/* Copies `count` Raft messages to `out` (capacity `max`), dropping, duplicating and reordering
 * some. Returns the new count. */
size_t faults_messages(struct run *r, struct run_slot *s, const struct raft_message *in,
                       size_t count, struct raft_message *out, size_t max);
/* Returns the name used in traces and statistics. */
const char *fault_name(enum run_fault f);
/* Injects one fault now, at a random running member. */
void fault_inject(struct run *r, enum run_fault f);
/* Pauses the process for up to 5 s. */
void fault_pause(struct run *r, struct run_slot *s);

/* ---- failover.c ---- */
/* Falsely notifies some members that the leader's process has died. */
void failover_inject_peer_down(struct run *r);
/* Starts the failover deadline if `s` is the leader. Call just before killing it. */
void failover_on_kill(const struct run_slot *s);
/* Delivers due notifications and runs the failover checks. Called by the supervisor. */
void failover_tick(struct run *r);
/* Returns true if the next fault may be injected. */
bool failover_allows_fault(const struct run *r);

/* Removes a permanently lost member and adds a new one (faults.c). */
void member_replace(struct run *r, struct run_slot *s);

/* Requests an upgrade, or a downgrade by one minor version (compat_version.c). */
void compat_version_change(struct run *r);
/* Returns true if all members are serving and no downgrade is in progress. Otherwise it advances a
 * downgrade by restarting a member, or cancels an impossible one. */
bool compat_version_is_settled(struct run *r);

/* ---- nospace_operator.c ---- */
/* Returns a quota in bytes that is small, but at least three times the live data. */
int64_t quota_for(const struct run_options *o);
/* Performs the operator's next action if it is due. Called by the supervisor. */
void quota_admin_tick(struct run *r);
/* Returns true if no alarm is active and no member is near its quota. */
bool quota_has_free_space(struct run *r);

/* ---- disk_rollback.c ---- */
/* Runs half of the fault phase, ends the faults and copies every disk. */
void disk_rollback_copy(struct run *r);
/* Restarts one member from its old disk and checks the outcome. */
void disk_rollback_one(struct run *r);
/* Restarts all members but one from their old disks and checks the outcome. All members must be
 * stopped. */
void disk_rollback_majority(struct run *r);
/* Handles a member's fatal error. Returns true if a rollback explains it. */
bool disk_rollback_on_fatal(struct run_slot *s, const char *text);
/* Frees the slot's old disk, if any. */
void disk_rollback_free(struct run_slot *s);

/* ---- corruption.c ---- */
/* Corrupts a file of the member. Does nothing if corruption already exists or the cluster cannot
 * tolerate losing the member. */
void corruption_inject(struct run *r, struct run_slot *s);
/* Returns true if any member has a corrupted file. */
bool corruption_exists(struct run *r);
/* Returns true when no member has a corrupt database any more. */
bool corruption_is_repaired(struct run *r);
/* Handles a startup failure or fatal error, whose text must name the corrupted file. Returns false
 * if the member has no injected corruption. */
bool corruption_on_fatal(struct run_slot *s, const char *text);
/* Frees the clean copy of the disk, which is stale once the member has run. */
void corruption_drop_clean_disk(struct run_slot *s);
/* Checks the progress of repairs and acts as the operator. Called by the supervisor. */
void corruption_tick(struct run *r);

/* ---- admin_request.c ---- */
/* A request that the harness submits directly to a member's driver. It is freed after on_done,
 * which is called once. */
struct run_request {
    union {
        struct core_request req;
        union core_any_request as;
    };
    struct run *run;
    struct run_slot *slot;
    struct sim_process *member; /* the recipient */
    struct strv urls;
    struct buf body;
    struct buf response;
    void (*on_done)(struct run_request *q);
    unsigned number;
};
/* Allocates a request for a running member. Fill it in and pass it to admin_request_submit. */
struct run_request *admin_request_new(struct run_slot *s, enum core_kind kind,
                                      void (*on_done)(struct run_request *q));
/* Submits the request. If authentication is enabled, proposals are made as root. */
void admin_request_submit(struct run_request *q);
/* Proposes `body` to the leader; `which` is an enum wire_internal_field. Does nothing if there is
 * no leader or another request is in flight. The result is ignored. */
void admin_propose(struct run *r, uint32_t which, struct slice body);
/* Writes `value` to key k000 with admin_propose. */
void admin_put(struct run *r, const char *value);
/* Returns true if no admin request is in flight. */
bool admin_is_idle(struct run *r);

#endif
