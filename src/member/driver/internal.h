/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver's state and jobs. Private to the driver module.
 */
#ifndef DRIVER_INTERNAL_H
#define DRIVER_INTERNAL_H

#include "base/rate_limiter.h"
#include "bolt/whole_file.h"
#include "driver/driver.h"
#include "driver/latency_trace.h"
#include "mvcc/watch.h"
#include "wal/wal.h"

enum { DRIVER_CURSORS_MAX = 2 * RAFT_MEMBERS_MAX };

/* The only job of the WAL thread: the appends in order, one sync, then a Raft snapshot if there is
 * one. */
struct wal_job {
    struct env_job job;
    struct list appends;
    struct replica_save *save;
    enum raftpb_encoding emission; /* in: protobuf encoding to write */
    bool has_prealloc;        /* in: the preallocation has finished; pass it to the WAL first */
    bool is_fenced;           /* in: write nothing */
    bool checks_all;          /* in: verify the older segments too */
    uint64_t keep_free_bytes; /* in: for wal_keep_free_set */
    int lost_err;             /* out: of wal_verify_active */
    bool has_lost_segment;    /* out, with checks_all */
    int append_err;
    int save_err;
    uint64_t write_ns;
    uint64_t sync_ns;
    uint64_t save_ns;
    bool may_prealloc; /* in: a new preallocation may start */
    int prealloc_err;
    bool did_sync;
    bool wants_prealloc;  /* out: a preallocation was prepared and must be submitted */
    bool is_low_on_space; /* out, like is_exhausted: the WAL's disk space */
    bool is_exhausted;
    bool is_running;
    bool has_failed; /* a write failed, so no later append may be reported as durable */
};

struct prealloc_job {
    struct env_job job;
    struct wal_prealloc_job segment;
    bool is_running; /* from wal_prealloc_begin to wal_prealloc_end */
    bool is_done;    /* the worker has finished; wal_prealloc_end is pending */
};

struct commit_job {
    struct env_job job;
    struct backend_batch *batch;
    uint64_t ns;
    int err;
    bool is_low_on_space; /* the file cannot grow; logged once */
    unsigned failures;    /* ENOSPC failures of this batch */
    uint64_t free_bytes;  /* of the disk, after the commit */
    uint64_t retry_ms;    /* nonzero: the batch waits until then, and no job is running */
};

/* The periodic check of the data files (data_dir_monitor.c). */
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

/* Replaces the database with a received one. */
struct install_job {
    struct env_job job;
    struct replica_install *install; /* NULL: no installation is running */
    struct db_generation *db;
    uint64_t seed;
    int err;
    struct buf error;
};

/* The background scrub (scrub.c). */
struct scrub_job {
    struct env_job job;
    struct env_timer pause;
    struct bolt_scrub position;
    struct backend_view *view; /* NULL: no step is running */
    bool is_abandoned;         /* the pass of the running step was abandoned */
    bool is_accelerated;       /* corruption was found, so a fast pass is running */
    uint64_t step_bytes;
    uint64_t began_ms;
    uint64_t took_ms;
    int err;
    uint64_t reported;       /* bolt_corruption.detected at the last report */
    uint64_t oldest_missing; /* as in struct bolt_corruption */
    uint64_t progress_ms;    /* last time that oldest_missing changed or no page was missing */
    bool is_repair_stuck;    /* no progress for REPAIR_TIMEOUT_MS */
    bool has_reported_freelist;
};

/* The observed state of the running compaction. */
struct compaction_stats {
    uint64_t begin_ns; /* 0: none is running */
    uint64_t removed;  /* records removed by all earlier compactions */
    int64_t done_rev;  /* revision of the last finished compaction */
};

/* Reads history for unsynced watchers. */
struct watch_work {
    struct env_job job;
    struct watchable_store *hub;
    struct watch_job *read; /* NULL: no read is running */
    struct env_timer pause; /* before the next read */
    struct env_timer retry; /* after a read hit a corrupt page */
    unsigned tries;
    uint64_t auth_state; /* as last reported to on_auth_changed */
    bool is_pausing;
    int64_t rev;         /* store revision at the last iteration */
    uint64_t changed_ms; /* when it last changed */
};

/* Where the last read of old entries for a follower ended. */
struct wal_read_cursor {
    raft_term term; /* of the last read */
    uint64_t to;    /* follower ID; 0: unused slot */
    struct wal_cursor at;
    bool has_failed;
};

struct driver {
    struct driver_config config;
    struct env *env;
    struct core *core;
    struct wal *wal; /* written on the WAL thread */
    char *wal_dir;
    /* with --wal-dir, WAL latency and space do not reflect the database's disk */
    bool has_separate_wal_dir;
    int64_t quota_bytes; /* see driver_quota_bytes */
    char *snap_dir;
    struct db_generation_options db_options; /* shared by all db generations */
    struct db_generation *db;
    struct list old_dbs;        /* replaced databases that still have readers */
    struct compat_state compat; /* compatibility version; main thread only */
    struct wal_read_cursor cursors[DRIVER_CURSORS_MAX];
    struct buf conf_written; /* the JSON last written to meta/confState */

    struct list appends; /* waiting for the next WAL job */
    struct replica_save *save;
    struct wal_job log;
    struct prealloc_job prealloc;
    struct commit_job commit;
    struct purge_job purge;
    struct files_job files;
    struct install_job install;
    struct scrub_job scrub;
    struct watch_work watch;
    struct list jobs; /* running worker jobs */

    struct env_timer tick;
    struct env_timer wake;
    struct env_timer lazy_flush; /* writes the appends that have no waiter */
    bool is_scheduled;
    bool is_failed;
    bool is_fenced;
    bool is_leaving; /* a stop has begun, so on_ready is suppressed */
    bool is_stopping;
    bool is_closed;
    bool is_wal_low; /* as reported by the last WAL job */
    bool is_wal_exhausted;
    bool reported_low; /* as last reported to the core */
    bool reported_exhausted;
    bool wants_wal_job;         /* run a WAL job even if nothing is urgent */
    uint64_t prealloc_retry_ms; /* earliest time of the next preallocation */
    uint64_t ticked_ms;         /* time of the last tick; 0: none yet */
    struct {
        uint64_t span_ms; /* length of the current window */
        uint64_t late_ms; /* total tick delay in that window */
        bool is_starved;  /* result of the last window */
    } starvation;
    struct rate_limiter limiter; /* for all background I/O on the database */
    struct compaction_stats compaction;
    struct backend_defrag_stats defrag; /* of the current database, as last reported */
    struct driver_stats stats;
    struct latency_trace trace;
    void (*timing)(void *arg, enum driver_timing what, uint64_t ns);
    void *timing_arg;
    void (*applied)(void *arg, const struct core_apply_count *kinds, size_t count, uint64_t ns);
    void *applied_arg;
    struct driver_stages *stages; /* NULL: stage latency is not measured */
};

/* Returns the monotonic time. */
static inline uint64_t driver_now_ns(const struct driver *d)
{
    return d->env->clock->ops->mono_ns(d->env->clock);
}

/* Reports a duration to the timing hook, if there is one. */
static inline void driver_observe(struct driver *d, enum driver_timing timing, uint64_t ns)
{
    if (d->timing != NULL) {
        d->timing(d->timing_arg, timing, ns);
    }
}

/* Schedules one run of the driver at the end of this loop iteration. */
void driver_schedule(struct driver *d);
/* Stamps `ev` with the current time, passes it to the core and schedules a run. */
int driver_step(struct driver *d, struct core_event *ev);
/* Returns 64 random bits from the env. */
uint64_t driver_random(struct driver *d);

/* jobs.c */
/* Starts a WAL job if there is work and none is running. */
void driver_wal_start(struct driver *d);
/* Timer callback: writes the appends that were deferred. */
void driver_wal_lazy_flush(struct env_timer *t);
/* Starts to preallocate the next WAL segment. */
void driver_prealloc_start(struct driver *d);
/* Called on each tick: retries a failed preallocation. */
void driver_prealloc_retry(struct driver *d);
/* Commits `batch` on the backend thread. */
void driver_commit_start(struct driver *d, struct backend_batch *batch);
/* Called on each tick: retries a commit that waits for disk space. */
void driver_commit_retry(struct driver *d);
/* Called at close: abandons a commit that waits for disk space. */
void driver_commit_drop(struct driver *d);
/* Runs a core job on the worker pool. */
void driver_job_start(struct driver *d, struct core_job *job);
/* latency_stages.c. These functions do nothing without a stages hook. This one records that appends
 * wait for the WAL thread. */
void driver_stages_waiting(struct driver *d);
/* The WAL thread starts to write `appends`. */
void driver_stages_writing(struct driver *d, const struct list *appends);
/* The running WAL job has finished. */
void driver_stages_durable(struct driver *d);
/* A Ready applied entries between these times. */
void driver_stages_applied(struct driver *d, uint64_t begin_ns, uint64_t end_ns);
/* The reply to `r` is about to be delivered. */
void driver_stages_reply(struct driver *d, const struct core_request *r);
/* All replies of the Ready were delivered. */
void driver_stages_replied(struct driver *d);
/* Frees the measurement state. */
void driver_stages_end(struct driver *d);
/* data_dir_monitor.c */
/* Starts the timer of the file check. */
void driver_files_start(struct driver *d);
/* Stops the timer of the file check. */
void driver_files_end(struct driver *d);
/* Fences the member, because `file` in `dir` has failed its check with `err`. Does nothing if the
 * member is already fenced or has failed. */
void driver_fence(struct driver *d, const char *file, const char *dir, int err);
/* Returns the free bytes on the database's disk, or UINT64_MAX if unknown. Thread: backend. */
uint64_t driver_free_bytes(const struct driver *d);
/* Sends CORE_EV_DISK_SPACE to the core. */
void driver_disk_report(struct driver *d, uint64_t free_bytes);
/* Fills d->db_options once the directories are known. */
void driver_db_options_init(struct driver *d);
/* Resets the compaction statistics for a newly opened database, before the core runs on it. */
void driver_compaction_opened(struct driver *d);
/* Resets the defragmentation statistics for a newly opened database. */
void driver_defrag_opened(struct driver *d);
/* Called after each commit: reports a finished defragmentation pass. */
void driver_defrag_report(struct driver *d);
/* Initializes the scrub state. */
void driver_scrub_init(struct driver *d);
/* Frees the scrub state. */
void driver_scrub_deinit(struct driver *d);
/* Schedules the first scrub step. */
void driver_scrub_start(struct driver *d);
/* Stops the scrub timer. */
void driver_scrub_end(struct driver *d);
/* Restarts the pass on a newly opened database. */
void driver_scrub_opened(struct driver *d);
/* Called on each tick: logs and counts corrupt and repaired pages. */
void driver_scrub_report(struct driver *d);
/* Called in each iteration, which began at `iteration_ns`: detects the start and end of
 * compactions. */
void driver_compaction_poll(struct driver *d, uint64_t iteration_ns);
/* Installs a received database on the backend thread. */
void driver_install_start(struct driver *d, struct replica_install *in);
/* Delivers this iteration's watch events and advances unsynced watchers. Returns ERR_AGAIN if more
 * work is possible now; other errors are fatal. */
MUST_USE int driver_watch_flush(struct driver *d);
/* Creates the watch state. */
void driver_watch_init(struct driver *d);
/* Stops the watch pacing timer. */
void driver_watch_end(struct driver *d);
/* Closes the replaced databases that have no readers left. */
void driver_close_unused_dbs(struct driver *d);

#endif
