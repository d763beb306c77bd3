/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/internal: the driver's state and its jobs.  Private to core.
 */
#ifndef DRIVER_INTERNAL_H
#define DRIVER_INTERNAL_H

#include "base/rate_limiter.h"
#include "driver/driver.h"
#include "driver/latency_trace.h"
#include "mvcc/watch.h"
#include "wal/wal.h"

enum { DRIVER_CURSORS_MAX = 2 * RAFT_MEMBERS_MAX };

/* The one job of the log lane: appends in order, one sync, then a raft snapshot if there is one. */
struct wal_job {
    struct env_job job;
    struct list appends;
    struct replica_save *save;
    enum raftpb_encoding emission; /* in: of what is written */
    bool has_prealloc;             /* the spare job ended: give it back first */
    bool is_fenced;                /* in: write nothing */
    bool checks_all;               /* in: verify the older segments too */
    uint64_t keep_free_bytes;      /* in: wal_keep_free_set */
    int lost_err;                  /* out: of wal_verify_active */
    bool has_lost_segment;         /* out, with checks_all */
    int append_err;
    int save_err;
    uint64_t write_ns;
    uint64_t sync_ns;
    uint64_t save_ns;
    bool may_prealloc; /* in: a new spare may be begun */
    int prealloc_err;
    bool did_sync;
    bool wants_prealloc;  /* out: spare.job was begun */
    bool is_low_on_space; /* out, as is_out: of space */
    bool is_exhausted;
    bool is_running;
    bool has_failed; /* a write did: what comes behind it must not be told to be durable */
};

struct prealloc_job {
    struct env_job job;
    struct wal_prealloc_job segment;
    bool is_running; /* from begin to end */
    bool is_done;    /* run is over, end is not */
};

struct commit_job {
    struct env_job job;
    struct backend_batch *batch;
    uint64_t ns;
    int err;
    bool is_low_on_space; /* the disk has no room for the file; told once */
    unsigned failures;    /* with ENOSPC, of this batch */
    uint64_t free_bytes;  /* of the disk, after the commit */
    uint64_t retry_ms;    /* not 0: the batch waits until then, and no job has it */
};

/* file_check.c */
struct files_job {
    struct env_job job;
    struct env_timer timer;
    struct backend *backend; /* NULL: the job is not running */
    int err;
    uint64_t free_bytes;
    bool wants_wal_check;
    bool is_flushed; /* on_fenced_flushed was called */
    char lost_text[DRIVER_TEXT_BYTES];
};

struct purge_job {
    struct env_job job;
    unsigned wals_kept;
    bool is_running;
    bool is_wanted;
};

/* The received database over the old one. */
struct install_job {
    struct env_job job;
    struct replica_install *install; /* NULL: none is under way */
    struct db_generation *db;
    uint64_t seed;
    int err;
    char text[DRIVER_TEXT_BYTES];
};

/* Reads the database file to see whether the disk still has it. */
struct scrub_job {
    struct env_job job;
    struct env_timer pause;
    struct bolt_scrub position;
    struct backend_view *view; /* NULL: no step is under way */
    bool is_abandoned;         /* of a way that was given up meanwhile */
    bool is_accelerated;       /* damage was found: all of the file is read now */
    uint64_t step_bytes;
    uint64_t began_ms;
    uint64_t took_ms;
    int err;
    uint64_t reported;    /* of bolt_corruption.found */
    uint64_t progress_ms; /* when nothing was lost, or something came back */
    bool is_repair_stuck; /* and that is long ago */
    bool has_reported_freelist;
};

/* What is seen of the compaction under way. */
struct compaction_stats {
    uint64_t begin_ns; /* 0: there is none */
    uint64_t removed;  /* records, of all before it */
    int64_t done_rev;  /* of the last one that ended */
};

/* Old history for watchers. */
struct watch_work {
    struct env_job job;
    struct watchable_store *hub;
    struct watch_job *read; /* NULL: none is under way */
    struct env_timer pause; /* before the next one */
    struct env_timer retry; /* a lost page was met */
    unsigned tries;
    bool is_pausing;
    bool has_paused;     /* the pause is over, the read not begun */
    int64_t rev;         /* of the store, at the last turn */
    uint64_t changed_ms; /* when it was another */
};

/* Where the last read of old entries for a member ended. */
struct wal_read_cursor {
    uint64_t to; /* 0: free */
    struct wal_cursor at;
    bool has_failed;
};

struct driver {
    struct driver_config config;
    struct env *env;
    struct core *core;
    struct wal *wal; /* log lane */
    char *wal_dir;
    bool has_separate_wal_dir; /* --wal-dir: its syncs say nothing of the database's disk */
    char *snap_dir;
    struct db_generation_options db_options; /* of every epoch */
    struct db_generation *db;
    struct list old_dbs;        /* that are still read */
    struct compat_state compat; /* main loop */
    struct wal_read_cursor cursors[DRIVER_CURSORS_MAX];
    struct buf conf_written; /* the JSON that was put into meta/confState last */

    struct list appends; /* wait for the log lane */
    struct replica_save *save;
    struct wal_job log;
    struct prealloc_job prealloc;
    struct commit_job commit;
    struct purge_job purge;
    struct files_job files;
    struct install_job install;
    struct scrub_job scrub;
    struct watch_work watch;
    struct list jobs; /* running work jobs */

    struct env_timer tick;
    struct env_timer wake;
    struct env_timer lazy_flush; /* what the log lane is to write, and nobody waits for */
    bool is_scheduled;
    bool is_failed;
    bool is_fenced;
    bool is_leaving; /* it may come to no more clients */
    bool is_stopping;
    bool is_closed;
    bool is_wal_low; /* of space, as its last job said */
    bool is_wal_exhausted;
    bool reported_low; /* as the core was told */
    bool reported_exhausted;
    bool wants_wal_job;         /* an empty one, to begin a spare */
    uint64_t prealloc_retry_ms; /* no new spare before */
    uint64_t ticked_ms;         /* the last tick; 0: none yet */
    struct {
        uint64_t span_ms; /* since this look began */
        uint64_t late_ms; /* of it, between a tick's due time and the tick */
        bool is_starved;  /* as the last look found */
    } starvation;
    struct rate_limiter limiter; /* of the database's upkeep, whichever it is */
    struct compaction_stats compaction;
    struct backend_defrag_stats defrag; /* of the database in use, as they were told */
    struct driver_stats stats;
    struct latency_trace trace;
    void (*timing)(void *arg, enum driver_timing what, uint64_t ns);
    void *timing_arg;
    void (*applied)(void *arg, const struct core_apply_count *kinds, size_t count, uint64_t ns);
    void *applied_arg;
    struct driver_stages *stages; /* latency_stages.c; NULL: nobody wants to know */
};

static inline uint64_t driver_now_ns(const struct driver *d)
{
    return d->env->clock->ops->mono_ns(d->env->clock);
}

static inline void driver_observe(struct driver *d, enum driver_timing timing, uint64_t ns)
{
    if (d->timing != NULL) {
        d->timing(d->timing_arg, timing, ns);
    }
}

void driver_schedule(struct driver *d);
int driver_step(struct driver *d, struct core_event *ev);
uint64_t driver_random(struct driver *d);

/* jobs.c */
void driver_wal_start(struct driver *d);
void driver_wal_lazy_flush(struct env_timer *t);
void driver_prealloc_start(struct driver *d);
void driver_prealloc_retry(struct driver *d);
void driver_commit_start(struct driver *d, struct backend_batch *batch);
/* With each tick: a batch that waits for room on the disk is tried again. */
void driver_commit_retry(struct driver *d);
/* At the end: nobody tries it any more. */
void driver_commit_drop(struct driver *d);
void driver_job_start(struct driver *d, struct core_job *job);
/* latency_stages.c, each free when nobody wants to know: appends wait for the lane; it begins with these;
 * they are durable. */
void driver_stages_waiting(struct driver *d);
void driver_stages_writing(struct driver *d, const struct list *appends);
void driver_stages_durable(struct driver *d);
/* The turn has applied something; it is about to answer r; it has answered all. */
void driver_stages_applied(struct driver *d, uint64_t begin_ns, uint64_t end_ns);
void driver_stages_reply(struct driver *d, const struct core_request *r);
void driver_stages_replied(struct driver *d);
void driver_stages_end(struct driver *d);
/* file_check.c */
void driver_files_start(struct driver *d);
void driver_files_end(struct driver *d);
/* Fences the member, because the file `what` in `dir` has failed its check with `err`. Later calls do nothing. */
void driver_fence(struct driver *d, const char *file, const char *dir, int err);
/* Of the database's disk; UINT64_MAX: unknown. Backend lane. */
uint64_t driver_free_bytes(const struct driver *d);
void driver_disk_report(struct driver *d, uint64_t free_bytes);
/* db_options.c: once the directories are known. */
void driver_db_options_init(struct driver *d);
/* compaction_stats.c: another database is there, no turn of it has been taken. */
void driver_compaction_opened(struct driver *d);
/* defrag_stats.c: another database is there; and behind each commit. */
void driver_defrag_opened(struct driver *d);
void driver_defrag_report(struct driver *d);
/* scrub.c: begins and ends with the driver, stops when the driver does; another database is there;
 * what was found is told. */
void driver_scrub_init(struct driver *d);
void driver_scrub_deinit(struct driver *d);
void driver_scrub_start(struct driver *d);
void driver_scrub_end(struct driver *d);
void driver_scrub_opened(struct driver *d);
void driver_scrub_report(struct driver *d);
/* Each turn. */
void driver_compaction_poll(struct driver *d, uint64_t iteration_ns);
void driver_install_start(struct driver *d, struct replica_install *in);
/* watch.c: hands out what was changed in this turn, and reads on for who is behind. */
MUST_USE int driver_watch_flush(struct driver *d);
void driver_watch_init(struct driver *d);
void driver_watch_end(struct driver *d);
/* Old epochs that nobody reads any more go. */
void driver_close_unused_dbs(struct driver *d);

#endif
