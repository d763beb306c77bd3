/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/run: one run of the simulator: a cluster, its clients, its faults, what must hold.
 *
 * Problem     Bugs of a cluster hide in the order of things.  A run draws that order from one seed,
 *             looks at every member after every step, and can be repeated.
 * Design      options  what this run is like, drawn from the seed, or given by a scenario
 *             slots    places of members: started, killed, joined, removed
 *             clients  ask, time out, ask again; each answer is compared with the model
 *             watches  streams whose events must be exactly the model's
 *             faults   the nemesis: what goes wrong, and when it ends
 *             truth    after each step: what is committed, by whom; the model follows it
 *             trace    a line an event, a hash of everything each RUN_HASH_STEPS steps
 *
 *                 start -> faults and clients -> heal -> must make progress -> compare -> stop
 *
 * Invariants  Every choice comes from run.prng or the world's; nothing of the real machine is read.
 * Ownership   run_create .. run_destroy. Thread one.
 * Limits      RUN_*.
 * Failure     run_fail: the first broken rule ends the run; run_execute says false.
 * See         docs/simulator.md; sim/README.md.
 */
#ifndef SIM_RUN_H
#define SIM_RUN_H

#include <stdio.h>

#include "base/map.h"
#include "base/prng.h"
#include "sim/auth_model.h"
#include "sim/member.h"
#include "sim/model.h"
#include "sim/sim.h"

enum {
    RUN_SLOTS_MAX = 7,
    RUN_CLIENTS_MAX = 6,
    RUN_GREEDY_MAX = 3,
    RUN_WATCHES_MAX = 4, /* of one stream */
    RUN_LEASES_MAX = 32,
    RUN_TOKENS_MAX = 12,
    RUN_UNDO_MAX = 64,
    RUN_VOTES_MAX = 4096,
    RUN_FILE_NAME_BYTES = 48,
    SLOT_SCRUB_MS = 3000, /* all of a database is read in that time */
    RUN_HASH_STEPS = 1000,
    RUN_CHECK_STEPS = 4000, /* between two walks of all invariants of a member */
    RUN_START_MS = 120000,
    RUN_FINAL_PUTS = 3,   /* a member's, at most */
    RUN_HEAL_MS = 180000, /* behind the last fault there must be progress */
    RUN_SETTLE_MS = 120000,
    RUN_STOP_MS = 120000,
    RUN_RECONNECT_MS = 3000, /* behind a fault, until connections are whole again */
    RUN_PEER_DOWN_MAX = 32,
};

/* What may go wrong; bits of run_options.faults. */
enum run_fault {
    FAULT_POWER,     /* power cut, in the middle of what the disk does */
    FAULT_KILL,      /* the process dies, the machine does not */
    FAULT_STOP,      /* orderly */
    FAULT_PAUSE,     /* the process stands still */
    FAULT_ISOLATE,   /* one member from all others */
    FAULT_SPLIT,     /* two halves */
    FAULT_ONE_WAY,   /* one direction of one link */
    FAULT_SLOW_LINK, /* one link */
    FAULT_RESET,     /* connections between two members */
    FAULT_MESSAGES,  /* raft messages are lost, doubled, reordered for a while */
    FAULT_SLOW_DISK,
    FAULT_DISK_STALL,  /* the log lane stands still */
    FAULT_DISK_ERROR,  /* a read, write or sync fails */
    FAULT_DISK_FULL,   /* no space left for a while */
    FAULT_CLOCK_DRIFT, /* the monotonic clock */
    FAULT_CLOCK_JUMP,  /* the wall clock */
    FAULT_MEMBERSHIP,  /* add, promote, remove */
    FAULT_TRANSFER,
    FAULT_DEFRAG,
    FAULT_COMPAT_VERSION,  /* the level of all is raised */
    FAULT_CORRUPTION,      /* a bit of a stopped member's files turns */
    FAULT_FALSE_PEER_DOWN, /* members are told that the leader's process has ended, and it lives */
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
    OP_LOGIN, /* drawn as needed, no weight */
    OP_AUTH,  /* users, roles, permissions, on and off; weight 0: there is no authentication */
    OP_COUNT,
};

struct run_options {
    uint64_t seed;
    unsigned generation; /* 1: restored from a snapshot of 0 */
    uint64_t steps_max;  /* of the phase with faults; 0: duration_ms decides */
    uint64_t duration_ms;
    unsigned members;
    unsigned clients;
    unsigned watchers; /* clients that watch besides */
    unsigned greedy;   /* clients that take much and end nothing; members have small bounds then */
    enum compat_version compat_version;
    uint32_t heartbeat_ms;
    uint32_t election_ms;
    uint64_t snapshot_count;
    uint64_t snapshot_catchup;
    size_t log_bytes_max;
    uint64_t message_bytes_max; /* of entries in a raft message; 0: the usual */
    uint64_t wal_segment_bytes;
    unsigned files_max; /* segments and snapshots that a purge leaves */
    uint64_t batch_interval_ms;
    uint32_t batch_ops;
    size_t page_cache_bytes;
    uint32_t range_refill_items;
    uint32_t write_keys;
    int64_t quota_bytes; /* 0: the default, which nobody comes to */
    bool
        is_compact_only; /* nobody defragments or disarms; small quotas have zones (core/quota.c) */
    uint32_t compaction_batch;
    uint64_t corrupt_check_ms;      /* 0: off */
    uint64_t compact_hash_check_ms; /* 0: off */
    bool pre_vote;
    bool lease_checkpoints;
    uint32_t lease_checkpoint_ms;
    bool no_fast_keep_alive;
    unsigned keys;
    unsigned value_bytes_max;
    uint64_t think_max_ms;
    uint64_t timeout_max_ms; /* of a client's request */
    unsigned weights[OP_COUNT];
    uint32_t faults;                     /* bits 1 << enum run_fault */
    const char *error_file_pattern;      /* pattern of files that have errors; NULL: all */
    uint64_t fault_min_ms, fault_max_ms; /* between two */
    uint64_t net_min_ns, net_max_ns;
    bool split;             /* deliveries are cut at random places */
    bool isolates_leaders;  /* faults_isolate_leader */
    bool kills_new_leaders; /* some are killed as soon as they are elected */
    bool destroys_db;       /* rot is that of a whole database, each time */
    bool
        corrupts_while_lagging; /* rot is that of leaves, while members are paused; txns compare values */
    bool is_single_fault;       /* one fault at a time, to a whole cluster (failover.c) */
    bool notifies_one_follower; /* one follower alone is told of FAULT_FALSE_PEER_DOWN */
    bool has_backup;            /* members back up into a store, which is judged at the end */
    bool
        rolls_back_disks; /* in the end members come back with older copies of their disks (disk_rollback.c) */
    bool saves_snapshots; /* snapshots are saved, and at the end a cluster is restored from one */
    bool
        has_disaster; /* ships, and at the end all disks are lost: machines come back by themselves */
    uint64_t disk_min_ns, disk_max_ns;
};

struct run;

/* A place for a member. */
struct run_slot {
    struct run *run;
    unsigned index;
    char name[8];
    char peer_url[32];
    char client_url[32];
    struct sim_host *host;
    struct sim_member *member;          /* NULL: not running */
    enum compat_version compat_version; /* of its new directory */
    unsigned final_puts;                /* tried when all was healed */
    bool is_used;
    bool is_joiner;                         /* its next start joins */
    bool is_add_unconfirmed;                /* to be added, and the answer was lost */
    raft_index add_applied_index;           /* of who was asked, then */
    bool is_removed;                        /* told so: its disk goes when it has ended */
    bool has_started;                       /* it has a directory */
    bool must_kill;                         /* it is killed when the step is over */
    bool has_failed;                        /* it stops because it cannot go on */
    bool has_disk_fault;                    /* faults of the disk are pending */
    char corrupt_file[RUN_FILE_NAME_BYTES]; /* the file that has a turned bit; "": none has */
    uint64_t corrupted_ms;       /* env_mono_ms when its disk lost leaves; 0: it did not */
    uint64_t repair_deadline_ms; /* by then it has them back */
    struct sim_disk *clean_disk; /* as it was, until something has run on it; NULL: none */
    bool is_unstartable;         /* it cannot be started with that */
    struct run_resync *resync;   /* under way; NULL: none */
    uint64_t start_ns;           /* when it is started again; 0: not planned */
    uint64_t id;
    uint64_t transferee;        /* shutdown_checker.c: who can take its leadership; 0: nobody */
    raft_index applied_at_stop; /* applied when it had stopped in order; 0: it had not */
    struct membership existing; /* of a joiner */
    uint64_t cluster_id;        /* the same */
    char initial[RUN_SLOTS_MAX * 48];

    /* What was seen of it (state_checker.c). */
    raft_index checked_index; /* committed entries that were compared */
    raft_index last_index;    /* of its log */
    raft_term last_term;
    raft_term *terms; /* of its log, by index */
    size_t term_count;
    raft_index applied;
    unsigned start_count;               /* how often it was started */
    raft_index commit_at_start;         /* committed, as its own log said at the start */
    raft_index min_read_index;          /* no client sees a state before it */
    raft_index prev_min_read_index;     /* when its life before this one ended */
    uint64_t started_ns;                /* its newest start */
    struct sim_disk *old_disk;          /* an older copy of its disk; NULL: none */
    bool is_rolled_back;                /* it runs on such a copy, or beside those who do */
    uint32_t db_generation;             /* snapshots that it has put in place */
    raft_index base_index;              /* of its start, or its newest such snapshot */
    const struct auth_state *auth_seen; /* compared with what it has */
    raft_term acked_term;               /* newest one in which it has voted or stored */
    struct raft_entry_id acked_entry;   /* newest entry that it has said to have stored */
    uint64_t next_check;

    /* db_checker.c */
    struct {
        struct backend_view *view; /* NULL: none is held */
        uint32_t hash;             /* of its contents, when it was pinned */
        unsigned check_count;
        struct bolt_index_ref index_files[2]; /* index files that its states have named */
    } pages;
};

struct run_vote {
    uint64_t from;
    uint64_t to;
    raft_term term;
};

/* A login's: any client may show it, to any member. */
struct run_token {
    char text[48];
    struct auth_token info;
};

/* Who asks whom, and what of the log may decide the answer. */
struct run_auth_client {
    struct run_token token;
    const struct run_slot *slot;
    unsigned start_count;
    raft_index applied;      /* by that member, when it was asked */
    raft_index commit_index; /* committed then */
};

struct run_lease {
    int64_t id;
    int64_t ttl_s;
    uint64_t since_ns; /* it lives at least ttl_s from here on */
    uint64_t ended_ns; /* 0: not yet */
    bool is_renewed;   /* since_ns is a renewal's */
    bool is_revoked;   /* a client asked for it */
};

/* What comes next. */
enum run_quota_stage {
    QUOTA_MONITORING,
    QUOTA_COMPACT,
    QUOTA_DEFRAG,
    QUOTA_DISARM,
    QUOTA_MANUAL_ALARM
};

struct run_undo {
    uint64_t at_ns;
    enum run_fault fault;
    unsigned a, b;
};

/* To be given: the process of this member has ended. */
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
    struct sim_host *control; /* has the timers of the harness */
    struct run_slot slots[RUN_SLOTS_MAX];
    unsigned slot_count;
    unsigned last_leader; /* slot */
    struct run_retired {
        struct sim_member *member;
    } * retired;
    size_t retired_count, retired_cap;
    char initial[RUN_SLOTS_MAX * 48];

    struct run_client *clients[RUN_CLIENTS_MAX];
    struct run_greedy *greedy[RUN_GREEDY_MAX];
    struct run_watch *watches[RUN_CLIENTS_MAX];
    struct sim_bucket *bucket;                   /* NULL: there is no store */
    struct run_slot *failed_uploader;            /* does not reach it; NULL: all do */
    struct run_snapshot_client *snapshot_client; /* NULL: nobody saves snapshots */
    struct buf snapshot;         /* the last one saved, or what this run was restored from */
    raft_index snapshot_applied; /* it must have at least that */
    int64_t bump;                /* --bump-revision of the restore */
    struct run_disaster {        /* what came out of the store (disaster_recovery.c) */
        bool is_done;
        int64_t revision;                      /* the old cluster's, that it goes on from */
        int64_t bumped_revision;               /* its own are above */
        struct sim_disk *disks[RUN_SLOTS_MAX]; /* of the new run, until it begins */
    } disaster;
    bool is_quiet; /* clients begin nothing new */

    struct env_timer fault_timer;
    struct env_timer supervisor_timer;
    struct run_request *change; /* of the members, under way; NULL: none */
    uint64_t change_end_ns;     /* its client goes then */
    uint64_t next_isolation_ns; /* not before */
    bool has_faults;            /* the nemesis is at work */
    struct run_undo undo[RUN_UNDO_MAX];
    size_t undo_count;
    uint64_t undone_ns;                                           /* the last one */
    unsigned loss_permille, duplicate_permille, reorder_permille; /* of raft messages, in 1000 */
    unsigned requests_in_flight;                                  /* membership changes under way */
    struct run_failover {                                         /* failover.c */
        struct run_peer_down peer_downs[RUN_PEER_DOWN_MAX];
        size_t peer_down_count;
        raft_term term;            /* of the leader of whom a lone sign was given; 0: none yet */
        uint64_t healthy_since_ns; /* since when the cluster is whole; 0: it is not */
        uint64_t died_ns;          /* when the leader was killed; 0: there is another one */
        raft_term died_term;       /* that it led */
    } failover;
    enum run_quota_stage quota_stage;
    unsigned quota_in_flight; /* requests under way */
    uint64_t quota_next_ns;
    uint64_t manual_alarm_id;       /* the member whose NOSPACE was set by hand */
    bool has_set_manual_alarm;      /* once a run */
    bool is_manual_alarm_on;        /* it must be there */
    bool is_manual_alarm_uncertain; /* it was asked for, and the answer was lost */
    bool is_forked;           /* most have gone back: what the model knows is one history of two */
    struct run_slot *witness; /* then: who still has it */

    /* state_checker.c */
    struct model *model;
    struct map log; /* (term, index) -> struct seen_entry */
    struct seen_entry **seen;
    size_t seen_count, seen_cap;
    struct map leaders; /* term -> id */
    struct run_committed {
        raft_term term;
        uint64_t digest;
    } * committed;
    size_t committed_count, committed_cap;
    struct run_vote votes[RUN_VOTES_MAX];
    size_t vote_count; /* a ring */
    struct run_lease leases[RUN_LEASES_MAX];
    size_t lease_count;
    struct run_token tokens[RUN_TOKENS_MAX];
    size_t token_count;
    unsigned passwords[AUTH_MODEL_USERS]; /* numbers: the last ones that were asked for */
    struct map puts;                      /* tags of values that the log has */
    struct map rejected;                  /* tags of writes that were refused for space */
    int64_t acked_rev;                    /* some client has seen it */

    /* trace.c */
    FILE *trace;
    uint64_t trace_hash;
    uint64_t trace_lines;
    uint64_t steps;
    struct run_stats {
        uint64_t ops[OP_COUNT];
        uint64_t failed;
        uint64_t rejected; /* for reasons of users and roles */
        uint64_t events;
        uint64_t faults[FAULT_COUNT];
        uint64_t starts;
        uint64_t snapshots;
        uint64_t checks;
        uint64_t leader_transfers; /* at stops, judged */
        uint64_t fast_failovers;   /* of killed leaders, in time */
    } stats;

    bool had_db_corruption; /* a database: images of that time may have it, too */
    bool is_failed;
    char failure[512];
};

struct run *run_create(const struct run_options *o, FILE *trace);
/* The whole life; false: run.rule says what was broken. */
bool run_execute(struct run *r);
void run_destroy(struct run *r);

/* options.c */
void run_options_draw(struct run_options *o, uint64_t seed);

/* run.c */
PRINTF_LIKE(2, 3) void run_fail(struct run *r, const char *fmt, ...);
uint64_t run_now_ms(const struct run *r);
/* Until pred holds, at most ms, or the run has failed; true: it holds. */
bool run_until(struct run *r, bool (*pred)(struct run *r), uint64_t ms);
void run_for(struct run *r, uint64_t ms);
static inline uint64_t run_draw(struct run *r, uint64_t lo, uint64_t hi)
{
    return lo + prng_below(&r->prng, hi - lo + 1);
}
static inline bool run_chance(struct run *r, unsigned percent)
{
    return prng_chance(&r->prng, percent, 100) != 0;
}

/* trace.c: a line, with step and time in front. */
PRINTF_LIKE(2, 3) void trace(struct run *r, const char *fmt, ...);
void trace_step(struct run *r);

/* slots.c */
struct run_slot *slot_add(struct run *r);
void slot_start(struct run_slot *s);
void slot_stop(struct run_slot *s);
/* Power cut (is_silent) or death of the process; started again after down_ms. */
void slot_crash(struct run_slot *s, bool is_power, uint64_t down_ms);
/* Empty, ready for another member. */
void slot_clear(struct run_slot *s);
/* Looks at who has ended on the host of the last step. */
void slots_reap(struct run *r, struct sim_host *host);
struct run_slot *slot_of_host(struct run *r, const struct sim_host *host);
struct run_slot *slot_of_id(struct run *r, uint64_t id);
/* The slot whose member leads in the highest term, or NULL. */
struct run_slot *slot_leader(struct run *r);
/* Its member runs, serves, and has not given up. */
bool slot_is_ready(const struct run_slot *s);
/* A running member by chance, or NULL. */
struct run_slot *slot_any_running(struct run *r);
static inline struct core *slot_core(const struct run_slot *s)
{
    return driver_core(s->member->parts->driver);
}
struct driver_config slot_driver_config(const struct run_slot *s);
bool slots_all_ended(struct run *r);
/* What each of them is at: for whoever reads a failure. */
void slots_trace(struct run *r);

/* shutdown_checker.c */
void shutdown_begin(struct run_slot *s);          /* before it is told to */
void shutdown_check_transfer(struct run_slot *s); /* after each of its steps */
void shutdown_end(struct run_slot *s);            /* before it is destroyed */
void shutdown_check_restart(struct run_slot *s);  /* it has been opened again */

/* db_checker.c */
void db_checker_check(struct run_slot *s);   /* it serves */
void db_checker_release(struct run_slot *s); /* before it ends, however it does */
bool db_checker_files_are_small(struct run *r);
bool db_checker_compactions_are_done(struct run *r);
/* At each start: the file's length, and the index files that it names. */
void db_checker_check_metas(struct run *r, const struct run_slot *s, const char *path);

/* state_checker.c */
void state_checker_init(struct run *r);
void state_checker_deinit(struct run *r);
void state_checker_check(struct run *r, struct run_slot *s);
void state_checker_on_start(struct run *r, struct run_slot *s); /* it has started */
/* Its disk is an older one: what it had promised is gone with the newer. */
void state_checker_forget_acks(struct run *r, struct run_slot *s);
void state_checker_on_send(struct run *r, struct run_slot *s, const struct raft_message *m);
/* The write with this value was refused for space. */
void state_checker_on_no_space(struct run *r, struct slice value);
/* A client was told so; it had asked then. */
void state_checker_on_renew(struct run *r, int64_t id, uint64_t sent_ns);
/* Everything of a member against the model and each other; all have applied the same. */
bool state_checker_compare(struct run *r);
/* Files of a member that is not running: the database checks clean, the log can be read. */
void state_checker_check_files(struct run *r, struct run_slot *s);
void state_checker_hash(struct run *r, uint64_t *h);
/* As it was committed. */
const struct raft_entry *state_checker_entry(const struct run *r, raft_index index);
/* A restored cluster: so many entries are there that nobody sees. */
void state_checker_restart(struct run *r, raft_index index);

/* state_checker_auth.c: users and roles of a member, at what it has applied. */
void state_checker_check_auth(struct run *r, struct run_slot *s);

/* client.c */
struct run_client *run_client_start(struct run *r, unsigned number);
bool run_client_is_idle(const struct run_client *c);
void run_client_free(struct run_client *c);

/* greedy_client.c */
struct run_greedy *greedy_start(struct run *r, unsigned number);
void greedy_free(struct run_greedy *g);

/* watch_client.c */
struct run_watch *watch_start(struct run *r, unsigned number);
/* All events up to rev were delivered. */
bool watch_is_complete(const struct run_watch *w, int64_t rev);
void watch_stop(struct run_watch *w);
void watch_free(struct run_watch *w);

/* backup_checker.c */
void backup_checker_open(struct run *r);
/* All is healed: what is in the store is right. */
void backup_checker_run(struct run *r);
void backup_checker_close(struct run *r);
/* Reads the store from beside the cluster, which goes on meanwhile; is_reliable: nothing goes wrong. */
void backup_checker_fetch_open(struct run *r, bool is_reliable, struct backup_fetch *out);
void backup_checker_fetch_close(struct backup_fetch *f);

/* backup_faults.c */
/* All that is written is in the store, and was told there a moment ago, within so many ms. */
void backup_expect_up_to_date(struct run *r, uint64_t ms, const char *when);
/* One thing after another goes wrong with the store, and nothing else. */
void backup_faults_run(struct run *r);

/* snapshot_client.c */
struct run_snapshot_client *snapshot_client_start(struct run *r);
void snapshot_client_free(struct run_snapshot_client *b);

/* disaster_recovery.c */
/* All members lose their disks, and come back out of the store: then revival.is_done. */
void disaster_recovery_run(struct run *r);
/* Of a life in which nobody of this run has taken part. */
#define DISASTER_EARLIER_TIMELINE_REV INT64_C(2500000000)

/* restore.c */
/* A run of a new cluster, restored from what the old one has saved or shipped; NULL: nothing was.
 */
struct run *restore_begin(struct run *from, FILE *trace);
/* Its data directory, if this is such a run. */
void restore_member(struct run_slot *s);

/* quorum_loss.c */
/* If everything ended now, and most disks were left: what would be got out of them? */
void quorum_loss_check(struct run *r);

/* faults.c */
void faults_start(struct run *r);
void faults_end(struct run *r);
/* A term has got its leader, or a follower has stored an old entry for it. */
void faults_isolate_leader(struct run *r, const struct run_slot *leader, raft_term term,
                           bool is_elected);
size_t faults_messages(struct run *r, struct run_slot *s, const struct raft_message *in,
                       size_t count, struct raft_message *out, size_t max);
const char *fault_name(enum run_fault f);
/* Once, now (scenarios). */
void fault_inject(struct run *r, enum run_fault f);
/* Pauses the process for a few seconds. */
void fault_pause(struct run *r, struct run_slot *s);

/* failover.c */
/* Some members are told that the leader's process has ended. */
void failover_inject_peer_down(struct run *r);
void failover_on_kill(const struct run_slot *s); /* it is about to be */
void failover_tick(struct run *r);
/* The next fault may come. */
bool failover_allows_fault(const struct run *r);

/* Gone for good: removed, and another one is added in its place. */
void member_replace(struct run *r, struct run_slot *s);

/* compat_version.c: one up or down. */
void compat_version_change(struct run *r);
/* All run, and no downgrade is under way; else members are started again for it. */
bool compat_version_is_settled(struct run *r);

/* quota_admin.c */
int64_t quota_for(const struct run_options *o);
/* Called every now and then: the next step, if it is time. */
void quota_admin_tick(struct run *r);
/* No alarm, and no member is near its quota. */
bool quota_has_free_space(struct run *r);

/* disk_rollback.c */
/* Faults for a while; then copies are taken, and there are no more faults. */
void disk_rollback_copy(struct run *r);
/* One of them comes back with its copy, all others as they were. */
void disk_rollback_one(struct run *r);
/* All have stopped; most come back with their copies. */
void disk_rollback_majority(struct run *r);
/* It gives up for that; false: it has no reason. */
bool disk_rollback_on_fatal(struct run_slot *s, const char *text);
void disk_rollback_free(struct run_slot *s);

/* corruption.c */
/* Ends it, and turns a bit; nothing when the others could not do without it. */
void corruption_inject(struct run *r, struct run_slot *s);
bool corruption_exists(struct run *r);
/* Returns true when no member has a corrupt database any more. */
bool corruption_is_repaired(struct run *r);
/* It refuses to start or gives up with this text; false: its files are good. */
bool corruption_on_fatal(struct run_slot *s, const char *text);
void corruption_drop_clean_disk(struct run_slot *s);
void corruption_tick(struct run *r);

/* ---- db_resync.c ---- */

/* s is down, and damaged until look has seen the end. */
void resync_begin(struct run *r, struct run_slot *s);
void resync_poll(struct run *r, struct run_slot *s);

/* admin_request.c: requests by the core's own face */
/* on_done once; q is gone then. */
struct run_request {
    union {
        struct core_request req;
        union core_any_request as;
    };
    struct run *run;
    struct run_slot *slot;
    struct sim_member *member; /* who was asked */
    struct strv urls;
    struct buf body;
    struct buf response;
    void (*on_done)(struct run_request *q);
    unsigned number;
};
struct run_request *admin_request_new(struct run_slot *s, enum core_kind kind,
                                      void (*on_done)(struct run_request *q));
void admin_request_submit(struct run_request *q);
/* A proposal to whoever leads, unless another request is open; admin_is_idle when it is over,
 * whatever came of it. */
void admin_propose(struct run *r, uint32_t which, struct slice body);
void admin_put(struct run *r, const char *value);
bool admin_is_idle(struct run *r);

#endif
