/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver's blocking work: WAL writes, database commits, uncached reads, hashes, snapshot
 * installation and purging.
 *
 * The main thread must never block on the disk, and durable steps must keep their order. Each kind
 * of ordered work (WAL, commit, preallocation, purge, installation) therefore has one reusable job,
 * and work that arrives while it runs goes into its next run. Each read has its own job.
 *
 * Invariants:
 * - J1 Between submission and completion, a job's struct belongs to the thread that runs it.
 * - J2 After a failed write, nothing is written or reported as durable.
 *
 * Thread: the *_run functions run on their background thread, everything else on the main thread.
 */
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "core/conditions.h"
#include "driver/internal.h"
#include "membership/v2store.h"
#include "snap/snap.h"

enum { SLOW_SYNC_NS = 1000000000 }; /* etcd's threshold for the warning */

enum {
    HASH_RUN_RECORDS = 100000,
    HASH_SLICE_BYTES = 1 << 20, /* of a compaction's hash, per worker run */
    HASH_BUDGET_UNIT_BYTES = 64 << 10,
    HASH_BUDGET_RETRY_MS = 20,
    PREALLOC_RETRY_MS = 1000,
    COMMIT_RETRY_MS = 1000,
    LOG_READ_RETRY_MS = 1000,
    LAZY_FLUSH_MS = 5, /* delay before a deferred commit index is written to the WAL */
};

/* ---- WAL thread ---- */

/* Records a snapshot from the leader. Its database is already stored as .snap.db (storage-formats
 * 4.4). */
static int log_install(struct driver *d, const struct replica_install *in)
{
    ensure(in->meta.index > 0);
    FAILPOINT(raftBeforeSaveSnap);
    int err =
        snap_save(d->env->disk, d->snap_dir, buf_slice(&in->v2_json), &in->meta, d->log.emission);
    if (err == 0) {
        FAILPOINT(raftBeforeWALSaveSnaphot);
        err = wal_append_snapshot(d->wal, &in->meta);
    }
    FAILPOINT(raftAfterSaveSnap);
    return err;
}

/* Returns true if nothing waits for this append, which only advances the commit index. It is
 * written with the next append or after LAZY_FLUSH_MS. Otherwise a single client would wait for two
 * WAL jobs per write. */
static bool is_deferrable(const struct replica_append *a)
{
    return !a->must_sync && !a->needs_ack && a->message_count == 0;
}

/* Merges a deferrable hard state into the next append, which saves a call. Returns true if it
 * did. */
static bool merge_into_next(const struct driver *d, const struct replica_append *a)
{
    if (!is_deferrable(a) || a->entry_count > 0 || a->install != NULL ||
        &a->node == list_last(&d->log.appends)) {
        return false;
    }
    struct replica_append *next = LIST_ENTRY(a->node.next, struct replica_append, node);
    if (next->install != NULL || next->is_probe) {
        return false;
    }
    next->hard = next->has_hard ? next->hard : a->hard;
    next->has_hard |= a->has_hard;
    return true;
}

static int log_append_all(struct driver *d, bool *must_sync)
{
    int err = 0;
    LIST_FOREACH (&d->log.appends, n) {
        struct replica_append *a = LIST_ENTRY(n, struct replica_append, node);
        ensure(!a->is_probe || a->entry_count == 0);
        if (merge_into_next(d, a)) {
            continue;
        }
        if (err == 0 && a->install != NULL) {
            err = log_install(d, a->install);
        }
        if (err == 0) {
            err = a->is_probe ? wal_touch(d->wal)
                              : wal_append(d->wal, a->entries, a->entry_count,
                                           a->has_hard ? &a->hard : NULL);
        }
        *must_sync |= a->must_sync;
    }
    if (err != 0) {
        return err;
    }
    return wal_write(d->wal);
}

/* After a snapshot installation is synced, releases the WAL segments that it made obsolete. */
static void log_release(struct driver *d)
{
    ensure(d->log.append_err == 0);
    LIST_FOREACH (&d->log.appends, n) {
        const struct replica_append *a = LIST_ENTRY(n, struct replica_append, node);
        if (a->install != NULL) {
            FAILPOINT(raftBeforeApplySnap);
            /* Raft's copy is in memory, so both failpoints are at one place */
            FAILPOINT(raftAfterApplySnap);
            wal_release_to(d->wal, a->install->meta.index);
            FAILPOINT(raftAfterWALRelease);
        }
    }
}

static int log_save(struct driver *d, const struct replica_save *s)
{
    ensure(d->log.append_err == 0); /* J2 */
    int err =
        snap_save(d->env->disk, d->snap_dir, buf_slice(&s->v2_json), &s->meta, d->log.emission);
    if (err == ERR_NO_SPACE) {
        return ERR_AGAIN; /* safe to retry: the WAL does not reference the file yet */
    }
    if (err == 0) {
        FAILPOINT(raftBeforeWALSaveSnaphot);
        err = wal_append_snapshot(d->wal, &s->meta);
    }
    if (err == 0) {
        if (!s->keeps_log) {
            wal_release_to(d->wal, s->meta.index);
        }
        err = snap_release_dbs(d->env->disk, d->snap_dir, s->meta.index);
    }
    return err;
}

static void log_write_and_save(struct driver *d)
{
    struct wal_job *l = &d->log;
    bool must_sync = false;
    wal_set_encoding(d->wal, l->emission);
    uint64_t t0 = driver_now_ns(d);
    io_priority_wal_begin(&d->env->disk->io_priority);
    if (!list_is_empty(&l->appends)) {
        FAILPOINT(raftBeforeSave);
    }
    l->append_err = log_append_all(d, &must_sync);
    uint64_t t1 = driver_now_ns(d);
    if (l->append_err == 0 && must_sync) {
        l->append_err = wal_sync(d->wal);
    }
    io_priority_wal_end(&d->env->disk->io_priority);
    if (!list_is_empty(&l->appends)) {
        FAILPOINT(raftAfterSave);
    }
    if (l->append_err == 0) {
        log_release(d);
    }
    uint64_t t2 = driver_now_ns(d);
    l->write_ns = t1 - t0;
    l->did_sync = must_sync;
    l->sync_ns = t2 - t1;
    l->save_err = l->append_err;
    if (l->save != NULL && l->append_err == 0) {
        l->save_err = log_save(d, l->save);
        l->save_ns = driver_now_ns(d) - t2;
    }
}

/* The WAL is verified before every write, so no request that arrives after a removal is
 * acknowledged. It is verified again after an error, which a removal during the job would cause. */
static void log_run(struct env_job *job)
{
    assert_thread(THREAD_WAL);
    struct driver *d = container_of(job, struct driver, log.job);
    struct wal_job *l = &d->log;
    ensure(l->is_running);
    l->prealloc_err = l->has_prealloc ? wal_prealloc_end(d->wal, &d->prealloc.segment) : 0;
    wal_keep_free_set(d->wal, l->keep_free_bytes);
    l->lost_err = l->is_fenced ? 0 : wal_verify_active(d->wal);
    if (l->is_fenced || l->lost_err != 0) {
        l->append_err = l->save_err = ERR_CLOSED;
        l->did_sync = false;
    } else {
        log_write_and_save(d);
        l->lost_err = l->save_err != 0 ? wal_verify_active(d->wal) : 0;
    }
    l->has_lost_segment = l->checks_all && wal_has_lost_segment(d->wal);
    l->wants_prealloc = l->may_prealloc && l->append_err == 0 &&
                        (!d->prealloc.is_running || l->has_prealloc) &&
                        wal_prealloc_begin(d->wal, &d->prealloc.segment);
    l->is_low_on_space = wal_is_short_of_space(d->wal);
    l->is_exhausted = wal_is_out_of_space(d->wal);
}

static void purge_start(struct driver *d);

static void log_saved(struct driver *d, struct replica_save *save)
{
    ensure(!d->log.is_running);
    raft_index index = save->meta.index;
    struct core_event ev = {.type = CORE_EV_SNAPSHOT_SAVED, .save = save, .err = d->log.save_err};
    if (d->log.save_err == 0) {
        log_info("saved snapshot to disk", LOG_U64("snapshot-index", index));
        driver_observe(d, DRIVER_SNAP_SAVE, d->log.save_ns);
        purge_start(d);
    }
    driver_step(d, &ev);
}

static void log_report_appended(struct driver *d)
{
    ensure(!d->log.is_running);
    struct list done;
    list_init(&done);
    LIST_FOREACH (&d->log.appends, n) {
        list_remove(n);
        list_push_back(&done, n);
    }
    LIST_FOREACH (&done, n) {
        list_remove(n);
        struct core_event ev = {.type = CORE_EV_APPENDED,
                                .append = LIST_ENTRY(n, struct replica_append, node),
                                .err = d->log.append_err};
        driver_step(d, &ev);
    }
}

static void prealloc_submit(struct driver *d);

/* Reports changes of the disk space state to the core. The WAL and the database may be on different
 * disks, and either one counts. */
static void report_space(struct driver *d)
{
    bool is_low = d->is_wal_low || d->commit.is_low_on_space;
    if (is_low != d->reported_low || d->is_wal_exhausted != d->reported_exhausted) {
        d->reported_low = is_low;
        d->reported_exhausted = d->is_wal_exhausted;
        struct core_event ev = {.type = CORE_EV_NO_SPACE,
                                .is_low_on_space = d->reported_low,
                                .is_exhausted = d->reported_exhausted};
        driver_step(d, &ev);
    }
}

static void log_done(struct env_job *job)
{
    assert_thread(THREAD_MAIN);
    struct driver *d = container_of(job, struct driver, log.job);
    struct wal_job *l = &d->log;
    ensure(l->is_running);
    if (l->lost_err != 0) {
        driver_fence(d, "the active WAL segment", d->wal_dir, l->lost_err);
    } else if (l->save != NULL && l->append_err == 0 && l->save_err == ERR_NOT_FOUND) {
        /* before data_dir_monitor.c has noticed */
        driver_fence(d, "a data file", d->snap_dir, l->save_err);
    }
    l->is_running = false;
    if (l->has_prealloc) {
        l->has_prealloc = false;
        d->prealloc.is_running = false;
        d->prealloc.is_done = false;
        d->stats.wal_preallocation_err = l->prealloc_err;
        if (l->prealloc_err != 0) {
            d->prealloc_retry_ms = env_mono_ms(d->env) + PREALLOC_RETRY_MS;
        }
    }
    if (l->checks_all) {
        d->stats.has_lost_wal_segment = l->has_lost_segment;
    }
    if (l->append_err != 0 && !d->is_fenced) {
        l->has_failed = true;
        struct buf cause = BUF_INIT;
        wal_error(d->wal, &cause);
        log_error("failed to write the WAL", LOG_STR("dir", d->wal_dir), LOG_ERR(l->append_err),
                  LOG_STR("detail", buf_cstr(&cause)));
        buf_deinit(&cause);
    }
    if (l->did_sync) {
        d->stats.wal_syncs++;
        driver_observe(d, DRIVER_WAL_SYNC, l->sync_ns);
        rate_limiter_on_wal_sync(&d->limiter, l->sync_ns);
        driver_observe(d, DRIVER_WAL_WRITE, l->write_ns);
    }
    if (l->did_sync && l->sync_ns > SLOW_SYNC_NS) {
        log_warn("slow fdatasync", LOG_NS("took", l->sync_ns),
                 LOG_NS("expected-duration", SLOW_SYNC_NS));
    }
    d->stats.wal_bytes = wal_bytes_written(d->wal);
    driver_stages_durable(d);
    log_report_appended(d);
    if (l->save != NULL) {
        struct replica_save *save = l->save;
        l->save = NULL;
        log_saved(d, save);
    }
    d->is_wal_low = l->is_low_on_space;
    d->is_wal_exhausted = l->is_exhausted;
    report_space(d);
    if (l->wants_prealloc) {
        prealloc_submit(d);
    }
    driver_wal_start(d);
    driver_schedule(d);
}

/* After a failure, fails the waiting appends and the snapshot without writing them (J2). */
static void log_fail_pending(struct driver *d)
{
    ensure(d->is_failed || d->log.has_failed);
    LIST_FOREACH (&d->appends, n) {
        list_remove(n);
        struct core_event ev = {.type = CORE_EV_APPENDED,
                                .append = LIST_ENTRY(n, struct replica_append, node),
                                .err = ERR_CLOSED};
        driver_step(d, &ev);
    }
    if (d->save != NULL) {
        struct core_event ev = {.type = CORE_EV_SNAPSHOT_SAVED, .save = d->save, .err = ERR_CLOSED};
        d->save = NULL;
        driver_step(d, &ev);
    }
}

static bool has_wal_work(const struct driver *d)
{
    LIST_FOREACH (&d->appends, n) {
        if (d->is_leaving || !is_deferrable(LIST_ENTRY(n, struct replica_append, node))) {
            return true;
        }
    }
    return d->save != NULL || d->prealloc.is_done || d->wants_wal_job || d->files.wants_wal_check;
}

void driver_wal_lazy_flush(struct env_timer *t)
{
    struct driver *d = container_of(t, struct driver, lazy_flush);
    if (!list_is_empty(&d->appends)) {
        d->wants_wal_job = true;
        driver_wal_start(d);
    }
}

void driver_wal_start(struct driver *d)
{
    struct wal_job *l = &d->log;
    if (has_wal_work(d)) {
        driver_stages_waiting(d);
    }
    if (l->is_running) {
        return;
    }
    ensure(list_is_empty(&l->appends));
    ensure(l->save == NULL);
    if (d->is_failed || l->has_failed) {
        log_fail_pending(d);
    }
    if (!has_wal_work(d)) {
        if (!list_is_empty(&d->appends) && !d->lazy_flush.is_active) {
            d->env->exec->ops->timer_start(d->env->exec, &d->lazy_flush, LAZY_FLUSH_MS);
        }
        return;
    }
    LIST_FOREACH (&d->appends, n) {
        list_remove(n);
        list_push_back(&l->appends, n);
        if (LIST_ENTRY(n, struct replica_append, node)->entry_count > 0) {
            rate_limiter_on_client(&d->limiter, env_mono_ms(d->env));
        }
    }
    /* this job writes the deferred appends too */
    d->env->exec->ops->timer_stop(d->env->exec, &d->lazy_flush);
    driver_stages_writing(d, &l->appends);
    l->save = d->save;
    d->save = NULL;
    l->has_prealloc = d->prealloc.is_done;
    l->may_prealloc = !d->is_failed && env_mono_ms(d->env) >= d->prealloc_retry_ms;
    l->is_fenced = d->is_fenced;
    l->checks_all = d->files.wants_wal_check;
    l->keep_free_bytes = d->has_separate_wal_dir ? 0 : core_disk_reserve_bytes(d->core);
    d->wants_wal_job = d->files.wants_wal_check = false;
    l->emission = d->compat.rules->encoding;
    l->is_running = true;
    l->job.run = log_run;
    l->job.done = log_done;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WAL, &l->job);
}

/* ---- WAL segment preallocation ---- */

static void prealloc_run(struct env_job *job)
{
    assert_thread(THREAD_WORKER);
    wal_prealloc_run(&container_of(job, struct prealloc_job, job)->segment);
}

static void prealloc_done(struct env_job *job)
{
    struct driver *d = container_of(job, struct driver, prealloc.job);
    ensure(d->prealloc.is_running);
    ensure(!d->prealloc.is_done);
    d->prealloc.is_done = true;
    driver_wal_start(d);
    driver_schedule(d);
}

static void prealloc_submit(struct driver *d)
{
    ensure(!d->prealloc.is_running);
    d->prealloc.is_running = true;
    d->prealloc.job.run = prealloc_run;
    d->prealloc.job.done = prealloc_done;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WORKER, &d->prealloc.job);
}

/* While writes are rejected for lack of space, only a new attempt can detect that space is
 * available again. */
void driver_prealloc_retry(struct driver *d)
{
    bool is_missing = d->is_wal_low || d->stats.wal_preallocation_err != 0;
    if (is_missing && !d->is_fenced && !d->prealloc.is_running &&
        env_mono_ms(d->env) >= d->prealloc_retry_ms) {
        d->wants_wal_job = true;
        driver_wal_start(d);
    }
}

void driver_prealloc_start(struct driver *d)
{
    if (wal_prealloc_begin(d->wal, &d->prealloc.segment)) {
        prealloc_submit(d);
    }
}

/* ---- backend thread ---- */

static void commit_run(struct env_job *job)
{
    struct driver *d = container_of(job, struct driver, commit.job);
    assert_thread(THREAD_BACKEND);
    ensure(d->commit.batch != NULL);
    uint64_t t0 = driver_now_ns(d);
    d->commit.err = backend_batch_commit(d->commit.batch);
    d->commit.ns = driver_now_ns(d) - t0;
    d->commit.free_bytes = driver_free_bytes(d);
}

/* Keeps the batch for a retry after ENOSPC. Its entries are safe in the WAL meanwhile. */
static void commit_wait(struct driver *d)
{
    if (!d->commit.is_low_on_space) {
        log_error("no disk space for the database file; writes are blocked until space is freed",
                  LOG_STR("dir", d->snap_dir));
    }
    d->commit.is_low_on_space = true;
    d->commit.retry_ms = env_mono_ms(d->env) + COMMIT_RETRY_MS;
    report_space(d);
    if (d->commit.failures++ == 0) {
        purge_start(d);
    }
    driver_disk_report(d, d->commit.free_bytes);
}

static void commit_done(struct env_job *job)
{
    assert_thread(THREAD_MAIN);
    struct driver *d = container_of(job, struct driver, commit.job);
    if (d->commit.err == ERR_AGAIN && !d->is_stopping && !d->is_failed) {
        commit_wait(d);
        return;
    }
    if (d->commit.is_low_on_space && d->commit.err == 0) {
        log_info("disk space for the database file is available again");
        d->commit.is_low_on_space = false;
        report_space(d);
    }
    if (d->commit.err != 0) {
        struct buf cause = BUF_INIT;
        backend_error(d->db->backend, &cause);
        log_error("failed to commit to the database file", LOG_ERR(d->commit.err),
                  LOG_STR("detail", buf_cstr(&cause)));
        buf_deinit(&cause);
    }
    d->stats.commits++;
    driver_observe(d, DRIVER_COMMIT, d->commit.ns);
    struct core_event ev = {
        .type = CORE_EV_COMMITTED, .batch = d->commit.batch, .err = d->commit.err};
    d->commit.batch = NULL;
    driver_step(d, &ev);
    d->commit.failures = 0;
    driver_disk_report(d, d->commit.free_bytes);
    rate_limiter_on_quota_usage(&d->limiter, core_quota_percent(d->core));
    driver_defrag_report(d);
}

static void commit_submit(struct driver *d)
{
    ensure(d->commit.batch != NULL);
    d->commit.retry_ms = 0;
    d->commit.job.run = commit_run;
    d->commit.job.done = commit_done;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_BACKEND, &d->commit.job);
}

void driver_commit_start(struct driver *d, struct backend_batch *batch)
{
    ensure(d->commit.batch == NULL);
    d->commit.batch = batch;
    commit_submit(d);
}

void driver_commit_retry(struct driver *d)
{
    if (d->commit.retry_ms != 0 &&
        (env_mono_ms(d->env) >= d->commit.retry_ms || d->is_stopping || d->is_failed)) {
        commit_submit(d);
    }
}

void driver_commit_drop(struct driver *d)
{
    if (d->commit.retry_ms != 0) {
        (void)!backend_batch_finish(d->db->backend, d->commit.batch, ERR_CLOSED);
    }
}

/* ---- worker pool ---- */

/* The hash of a compaction is read in slices, within the background I/O budget. */
struct hash_progress {
    int64_t budget_bytes; /* negative after a record that was larger than the rest */
    uint8_t next_key[BACKEND_TOMBSTONE_BYTES];
    size_t next_key_len; /* 0: the first record */
};

struct work_job {
    struct env_job job;
    struct list_node node;
    struct driver *driver;
    struct core_job *core_job;
    struct wal_cursor cursor;  /* LOG_READ */
    struct hash_progress hash; /* HASH of a compaction */
    uint64_t ns;
    /* FETCH: hit a corrupt page; LOG_READ: failed repeatedly; HASH: no budget */
    struct env_timer retry;
    unsigned tries;
    const struct db_generation *db; /* the database that the job reads; its view keeps it open */
};

struct view_records {
    struct bolt_cursor cursor;
    bool is_started;
    struct hash_progress *progress; /* NULL: no rate limit */
};

static bool is_compaction_hash(const struct core_job *job)
{
    return job->kind == CORE_JOB_HASH && job->request == NULL;
}

/* Charges a record to the budget. ERR_AGAIN: the next slice starts with this record. */
static int record_charge(struct hash_progress *p, const struct bolt_item *item)
{
    if (p->budget_bytes > 0) {
        p->budget_bytes -= (int64_t)(item->key.len + item->value.len);
        return 0;
    }
    if (item->key.len == 0 || item->key.len > sizeof(p->next_key)) {
        return ERR_MALFORMED;
    }
    memcpy(p->next_key, item->key.data, item->key.len);
    p->next_key_len = item->key.len;
    return ERR_AGAIN;
}

static int next_record(void *arg, struct slice *key, struct slice *value)
{
    struct view_records *v = arg;
    struct hash_progress *p = v->progress;
    struct bolt_item item;
    int err;
    if (v->is_started) {
        err = bolt_cursor_next(&v->cursor, &item);
    } else if (p != NULL && p->next_key_len > 0) {
        err = bolt_cursor_seek(&v->cursor, slice_make(p->next_key, p->next_key_len), &item);
    } else {
        err = bolt_cursor_first(&v->cursor, &item);
    }
    v->is_started = true;
    if (err == 0 && p != NULL) {
        err = record_charge(p, &item);
    }
    if (err == 0) {
        *key = item.key;
        *value = item.value;
    }
    return err;
}

/* ERR_AGAIN: the hash of a compaction has used up its budget. */
static int run_hash(struct work_job *w)
{
    struct core_job *job = w->core_job;
    ensure(job->hash != NULL);
    struct bolt_tx *tx = backend_view_tx(job->view);
    struct bolt_bucket *bucket;
    int err = bolt_bucket_open(tx, NULL, BOLT_READ_SCAN, slice_cstr("key"), &bucket);
    if (err != 0) {
        return err;
    }
    bool is_background = is_compaction_hash(job);
    struct view_records records = {.progress = is_background ? &w->hash : NULL};
    bolt_cursor_init(&records.cursor, tx, bucket, BOLT_READ_SCAN);
    struct mvcc_source source = {next_record, &records};
    do {
        err = mvcc_hash_run(job->hash, &source, is_background ? SIZE_MAX : HASH_RUN_RECORDS);
    } while (err == ERR_AGAIN && !is_background);
    bolt_cursor_release(&records.cursor);
    return err;
}

/* Reads the snapshot's index, term, members and v2 JSON from its view. */
static int send_fill(struct core_snapshot_send *s)
{
    ensure(s->view != NULL);
    struct schema_boot schema;
    struct membership ms;
    membership_init(&ms);
    int err = schema_boot_load(backend_view_tx(s->view), &schema);
    if (err == 0) {
        err = membership_load(&ms, &schema);
    }
    if (err == 0) {
        err = membership_conf_state(&ms, &s->meta.conf);
    }
    if (err == 0 && schema.consistent_index == 0) {
        err = ERR_AGAIN; /* no entry has been committed to the file yet */
    }
    if (err == 0) {
        s->meta.index = schema.consistent_index;
        s->meta.term = schema.term;
        v2store_encode(&s->v2_json, &ms, schema.cluster_version);
    }
    schema_boot_deinit(&schema);
    membership_deinit(&ms);
    return err;
}

static int run_log_read(struct work_job *w)
{
    struct driver *d = w->driver;
    struct core_job *job = w->core_job;
    const struct raft_log_read *read = &job->read;
    ensure(job->entries == NULL);
    ensure(read->lo < read->hi);
    struct buf cause = BUF_INIT;
    struct wal_options o = {.disk = d->env->disk, .dir = d->wal_dir, .error = &cause};
    struct wal_contents c;
    wal_contents_init(&c);
    int err = wal_read_range(&o, read->lo, read->hi, (size_t)read->bytes_max, &w->cursor, &c);
    if (err == 0) {
        job->entries = c.entries;
        job->entry_count = c.count;
    } else {
        log_warn("failed to read old entries from the WAL", LOG_HEX("to", read->to),
                 LOG_U64("index", read->lo), LOG_ERR(err), LOG_STR("detail", buf_cstr(&cause)));
        buf_deinit(&cause);
        wal_contents_deinit(&c);
    }
    return err;
}

static void work_run(struct env_job *j)
{
    struct work_job *w = container_of(j, struct work_job, job);
    struct core_job *job = w->core_job;
    assert_thread(THREAD_WORKER);
    uint64_t t0 = driver_now_ns(w->driver);
    switch (job->kind) {
    case CORE_JOB_FETCH: job->err = mvcc_fetch_run(job->fetch, job->view); break;
    case CORE_JOB_HASH: job->err = run_hash(w); break;
    case CORE_JOB_HASH_ALL:
        job->err = mvcc_hash_all(backend_view_tx(job->view), &job->hash_all);
        break;
    case CORE_JOB_SNAPSHOT_META: job->err = send_fill(job->send); break;
    case CORE_JOB_LOG_READ: job->err = run_log_read(w); break;
    case CORE_JOB_INDEX_FILE: job->err = state_machine_index_run(job->index); break;
    }
    w->ns = driver_now_ns(w->driver) - t0;
}

/* Returns the follower's cursor. Otherwise takes an unused slot, or evicts one. */
static struct wal_read_cursor *cursor_of(struct driver *d, uint64_t to)
{
    ensure(to != 0);
    struct wal_read_cursor *slot = &d->cursors[to % DRIVER_CURSORS_MAX];
    for (size_t i = 0; i < DRIVER_CURSORS_MAX; i++) {
        if (d->cursors[i].to == to) {
            return &d->cursors[i];
        }
        slot = d->cursors[i].to == 0 ? &d->cursors[i] : slot;
    }
    *slot = (struct wal_read_cursor){.to = to};
    return slot;
}

static void work_observe(struct driver *d, const struct work_job *w)
{
    if (w->core_job->kind == CORE_JOB_HASH_ALL) {
        driver_observe(d, DRIVER_HASH_ALL, w->ns);
    } else if (w->core_job->kind == CORE_JOB_HASH && w->core_job->request != NULL) {
        driver_observe(d, DRIVER_HASH_REV, w->ns);
    }
}

static void work_retry(struct env_timer *t)
{
    struct work_job *w = container_of(t, struct work_job, retry);
    struct core_job *job = w->core_job;
    w->tries++;
    /* A corrupt page that a commit has replaced is never repaired. The values that a committed entry
     * needs are in the newest view too. */
    if (job->kind == CORE_JOB_FETCH && job->request == NULL && w->db == w->driver->db) {
        backend_view_release(job->view);
        job->view = backend_view_acquire(w->db->backend);
    }
    w->driver->env->exec->ops->submit(w->driver->env->exec, ENV_THREAD_WORKER, &w->job);
}

/* Submits the next slice of a compaction's hash as soon as the budget allows. */
static void hash_continue(struct env_timer *t)
{
    struct work_job *w = container_of(t, struct work_job, retry);
    struct driver *d = w->driver;
    /* A stop cancels the hash, which only its next slice notices. Near the quota, the limit would
     * delay the removal that frees space, and it could make a waiting client time out. */
    bool is_unlimited = d->is_stopping || d->is_failed || rate_limiter_is_urgent(&d->limiter) ||
                        core_is_compaction_awaited(d->core);
    struct rate_limiter *limiter = is_unlimited ? NULL : &d->limiter;
    uint64_t units = (uint64_t)(HASH_SLICE_BYTES - w->hash.budget_bytes) / HASH_BUDGET_UNIT_BYTES;
    units = rate_limiter_request(limiter, RATE_LIMITER_COMPACTION, units, HASH_BUDGET_UNIT_BYTES,
                                 env_mono_ms(d->env));
    w->hash.budget_bytes += (int64_t)(units * HASH_BUDGET_UNIT_BYTES);
    if (w->hash.budget_bytes < HASH_SLICE_BYTES / 2) { /* each slice reads one leaf again */
        w->retry.fire = hash_continue;
        d->env->exec->ops->timer_start(d->env->exec, &w->retry, HASH_BUDGET_RETRY_MS);
        return;
    }
    /* An old view would block free pages. The newest one has the same records up to the compaction
     * revision, because the compaction removes nothing until its hash ends. */
    if (w->db == d->db) {
        backend_view_release(w->core_job->view);
        w->core_job->view = backend_view_acquire(w->db->backend);
    }
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WORKER, &w->job);
}

static void work_done(struct env_job *j)
{
    assert_thread(THREAD_MAIN);
    struct work_job *w = container_of(j, struct work_job, job);
    struct driver *d = w->driver;
    if (is_compaction_hash(w->core_job) && w->core_job->err == ERR_AGAIN) {
        hash_continue(&w->retry);
        return;
    }
    if (w->core_job->kind == CORE_JOB_FETCH &&
        driver_waits_for_page(d, w->core_job->err, w->tries)) {
        w->retry.fire = work_retry;
        d->env->exec->ops->timer_start(d->env->exec, &w->retry, DRIVER_REPAIR_WAIT_MS);
        return;
    }
    if (w->core_job->kind == CORE_JOB_LOG_READ) {
        struct wal_read_cursor *cursor = cursor_of(d, w->core_job->read.to);
        bool has_failed_again = cursor->has_failed && w->core_job->err != 0;
        cursor->at = w->cursor;
        cursor->term = w->core_job->read.term;
        cursor->has_failed = w->core_job->err != 0;
        /* A failed read for applying stops the member, which a temporary shortage must not do. */
        bool must_retry = cursor->to == core_member_id(d->core) &&
                          (w->core_job->err == ERR_TOO_MANY_FILES || w->core_job->err == ERR_NOMEM);
        if ((must_retry || (has_failed_again && w->tries == 0)) && !d->is_stopping &&
            !d->is_failed) {
            w->retry.fire = work_retry; /* Raft would repeat the read with every heartbeat */
            d->env->exec->ops->timer_start(d->env->exec, &w->retry, LOG_READ_RETRY_MS);
            return;
        }
    }
    work_observe(d, w);
    struct core_event ev = {.type = CORE_EV_JOB_DONE, .job = w->core_job};
    list_remove(&w->node);
    mem_free(w);
    driver_step(d, &ev);
}

void driver_job_start(struct driver *d, struct core_job *job)
{
    ensure(!list_node_is_linked(&job->node));
    struct work_job *w = mem_zalloc(sizeof(*w));
    w->driver = d;
    w->core_job = job;
    w->db = d->db;
    w->hash.budget_bytes = HASH_SLICE_BYTES; /* a small database is hashed without a delay */
    if (job->kind == CORE_JOB_LOG_READ) {
        const struct wal_read_cursor *cursor = cursor_of(d, job->read.to);
        w->cursor = cursor->at;
        if (cursor->term != job->read.term) {
            w->cursor.final_index = 0; /* another leader may have overwritten entries */
        }
    }
    w->job.run = work_run;
    w->job.done = work_done;
    list_push_back(&d->jobs, &w->node);
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WORKER, &w->job);
}

/* ---- snapshot installation (storage-formats 4.4 step 3) ---- */

static void install_run(struct env_job *job)
{
    assert_thread(THREAD_BACKEND);
    struct driver *d = container_of(job, struct driver, install.job);
    struct install_job *in = &d->install;
    raft_index index = in->install->meta.index;
    FAILPOINT(applyBeforeOpenSnapshot);
    in->err = snap_db_install(d->env->disk, d->snap_dir, index);
    if (in->err == 0) {
        in->err = db_generation_open(in->db, &in->error);
    }
    if (in->err == 0) {
        log_info("applySnapshot: opened snapshot backend", LOG_U64("snapshot-index", index));
        FAILPOINT(applyAfterOpenSnapshot);
    }
    if (in->err == 0 && in->db->schema.consistent_index != index) {
        in->err = ERR_MISMATCH;
    }
    if (in->err == 0) {
        backend_committed_index_init(in->db->backend, index, in->db->schema.term);
        in->err = db_generation_load(in->db, in->seed, &in->error);
    }
    if (in->err == 0) {
        in->err = snap_release_dbs(d->env->disk, d->snap_dir, index);
    }
}

static void install_done(struct env_job *job)
{
    assert_thread(THREAD_MAIN);
    struct driver *d = container_of(job, struct driver, install.job);
    struct install_job *in = &d->install;
    struct db_generation *e = in->db;
    ensure(e != d->db);
    struct core_event ev = {.type = CORE_EV_INSTALLED, .installed = e, .err = in->err};
    if (in->err != 0) {
        log_error("failed to install the leader's database snapshot", LOG_ERR(in->err),
                  LOG_STR("detail", buf_cstr(&in->error)));
        driver_step(d, &ev);
        list_push_back(&d->old_dbs, &e->node);
    } else {
        driver_step(d, &ev);
        list_push_back(&d->old_dbs, &d->db->node);
        d->db = e;
        driver_compaction_opened(d);
        driver_defrag_opened(d);
        driver_scrub_opened(d);
        buf_clear(&d->conf_written);
    }
    db_generation_schema_drop(e);
    buf_deinit(&in->error);
    in->db = NULL;
    in->install = NULL;
    purge_start(d);
}

void driver_install_start(struct driver *d, struct replica_install *install)
{
    struct install_job *in = &d->install;
    ensure(in->install == NULL);
    ensure(d->commit.batch == NULL); /* no commit is running */
    in->install = install;
    in->db = mem_alloc(sizeof(*in->db));
    db_generation_init(in->db, &d->db_options);
    in->seed = driver_random(d);
    in->job.run = install_run;
    in->job.done = install_done;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_BACKEND, &in->job);
}

void driver_close_unused_dbs(struct driver *d)
{
    LIST_FOREACH (&d->old_dbs, n) {
        struct db_generation *e = LIST_ENTRY(n, struct db_generation, node);
        ensure(e != d->db);
        if (e->store == NULL || e->backend == NULL || !db_generation_has_readers(e)) {
            list_remove(n);
            db_generation_close(e);
            mem_free(e);
        }
    }
}

/* ---- purging old files ---- */

static void purge_run(struct env_job *job)
{
    assert_thread(THREAD_WORKER);
    struct driver *d = container_of(job, struct driver, purge.job);
    struct env_disk *disk = d->env->disk;
    int err = wal_purge(disk, d->wal_dir, d->purge.wals_kept);
    if (err == 0) {
        err = snap_purge(disk, d->snap_dir, d->config.max_snapshots);
    }
    if (err != 0) {
        /* Leftover files are harmless, and the next purge retries. */
        log_warn("failed to purge old files", LOG_STR("dir", d->wal_dir), LOG_ERR(err));
    }
}

static void purge_done(struct env_job *job)
{
    struct driver *d = container_of(job, struct driver, purge.job);
    ensure(d->purge.is_running);
    d->purge.is_running = false;
    driver_schedule(d);
    if (d->purge.is_wanted) {
        purge_start(d);
    }
}

static void purge_start(struct driver *d)
{
    if (d->is_fenced) {
        return;
    }
    if (d->purge.is_running) {
        d->purge.is_wanted = true;
        return;
    }
    /* On a full disk only the segments that a restart needs stay. --max-wals=0 keeps all of them. */
    bool is_low = d->is_wal_low || (d->commit.is_low_on_space && !d->has_separate_wal_dir);
    d->purge.wals_kept = is_low && d->config.max_wals > 0 ? 1 : d->config.max_wals;
    d->purge.is_wanted = false;
    d->purge.is_running = true;
    d->purge.job.run = purge_run;
    d->purge.job.done = purge_done;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WORKER, &d->purge.job);
}
