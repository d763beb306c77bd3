/* SPDX-License-Identifier: Apache-2.0
 *
 * Segment rotation ("cut") and preallocation of the next segment (storage-formats 3.7).
 *
 * A cut truncates and syncs the active segment. It then writes the CRC, metadata and hard state
 * records to the preallocated file, syncs it, renames it and syncs the directory. The lock belongs
 * to the open file, so it survives the rename.
 *
 * Allocating and zeroing 64 MB takes longer than a sync, so it runs in the worker pool. Zeroing
 * matters because a sync into unwritten blocks also commits the file system journal, which doubles
 * the latency of 30 KB batches. For that reason a segment that was not zeroed (the first one, or
 * the one found at startup) is cut early once a zeroed one is ready.
 *
 * If a segment is due for purging, it is recycled. Freeing blocks stalls some disks for 1 s
 * (discard), but overwriting them does not.
 *
 * On a full disk, the allocated blocks of the active segment are the reserve for an orderly stop:
 * writes that consume space stop first, and those that free space stop last. A cut without a next
 * segment is postponed, and the active segment grows beyond its nominal size.
 *
 * Invariants:
 * C1  The old segment is durable before the new one gets its name.
 * C2  A preallocated segment never exists while a preallocation is in flight.
 * C3  A recycled segment is zeroed before it is named 0.tmp or 1.tmp. etcd would otherwise start
 *     its next segment on top of old records.
 */
#include <inttypes.h>
#include <stdatomic.h>

#include "base/bytes.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "wal/internal.h"

enum {
    ZERO_BYTES = ENV_BACKGROUND_CHUNK_BYTES,
    DISK_RESERVE_DIVISOR = 64,   /* all writes stop below 1/64 segment of free disk space */
    SEGMENT_RESERVE_DIVISOR = 4, /* the last quarter of a segment is reserved for the WAL itself */
};

#define REUSED_NAME "reused.tmp" /* a recycled segment while it is being zeroed */

static int header_write(struct wal *w, struct env_file *f);
static int publish(struct wal *w, struct wal_name name);

/* ---- preallocation ---- */

void wal_keep_free_set(struct wal *w, uint64_t bytes)
{
    assert_thread(THREAD_WAL);
    w->keep_free_bytes = bytes;
}

bool wal_prealloc_begin(struct wal *w, struct wal_prealloc_job *job)
{
    assert_thread(THREAD_WAL);
    if (w->prealloc_file != NULL || w->prealloc_in_flight || w->failed != 0 ||
        w->mode != WAL_MODE_APPEND) {
        return false;
    }
    /* Alternate between two names, because the previous file may still be in use under its old
     * name. */
    const char *name = w->prealloc_count % 2 == 0 ? "0.tmp" : "1.tmp";
    *job = (struct wal_prealloc_job){
        .disk = w->disk,
        .dir = w->dir,
        .path = env_path_join(w->dir, name),
        .bytes = w->segment_bytes,
        .keep_free_bytes = w->keep_free_bytes,
        .zero = w->zero_segments,
        .is_closing = &w->is_closing,
        /* Do not recycle the first time: the snapshot record found at startup may not be durable
         * yet. */
        .max_segments = w->zero_segments && w->prealloc_count > 0 ? w->max_segments : 0,
    };
    w->prealloc_in_flight = true;
    return true;
}

void wal_prepare_close(struct wal *w)
{
    atomic_store(&w->is_closing, true);
}

/* Zeroes [off, end) in small chunks and syncs each, because one large sync would delay concurrent
 * appends. Returns ERR_CLOSED if interrupted by wal_prepare_close(). */
static int zero_range(const struct wal_prealloc_job *job, struct env_file *f, const uint8_t *zeros,
                      uint64_t off, uint64_t end)
{
    int err = 0;
    ensure(off <= end);
    while (err == 0 && off < end) {
        if (atomic_load(job->is_closing)) {
            return ERR_CLOSED;
        }
        uint64_t n = u64_min(end - off, ZERO_BYTES);
        struct slice part = slice_make(zeros, (size_t)n);
        err = f->ops->write_at(f, &part, 1, off);
        if (err == 0) {
            err = f->ops->sync_data(f);
        }
        off += n;
    }
    return err;
}

/* Uses direct I/O, because the zeros would pollute the page cache and copying them would cost as
 * much as the WAL's own writes. The unaligned remainder is written through `f`. */
static int zero_fill(const struct wal_prealloc_job *job, const char *path, struct env_file *f)
{
    struct env_file *direct;
    int err =
        job->disk->ops->open(job->disk, path, ENV_OPEN_WRITE | ENV_OPEN_DIRECT, 0600, &direct);
    if (err != 0) {
        return err;
    }
    uint64_t aligned_bytes = job->bytes - job->bytes % ENV_DIRECT_ALIGN;
    uint8_t *memory = mem_zalloc(ZERO_BYTES + ENV_DIRECT_ALIGN);
    const uint8_t *zeros =
        memory + (ENV_DIRECT_ALIGN - (uintptr_t)memory % ENV_DIRECT_ALIGN) % ENV_DIRECT_ALIGN;
    ensure((uintptr_t)zeros % ENV_DIRECT_ALIGN == 0);
    ensure(aligned_bytes % ENV_DIRECT_ALIGN == 0);
    err = zero_range(job, direct, zeros, 0, aligned_bytes);
    if (err == 0) {
        err = zero_range(job, f, zeros, aligned_bytes, job->bytes);
    }
    direct->ops->close(direct);
    mem_free(memory);
    return err;
}

static int zero_recycled(const struct wal_prealloc_job *job, const char *path, struct env_file *f)
{
    int err = f->ops->truncate(f, job->bytes);
    /* it may have been cut early */
    if (err != 0) {
        return err;
    }
    err = f->ops->preallocate(f, job->bytes);
    if (err != 0) {
        return err;
    }
    return zero_fill(job, path, f);
}

/* Returns a recycled, zeroed segment or NULL. Errors are ignored, because the caller then creates a
 * new file, which reports any that persist. */
static struct env_file *recycle_oldest(const struct wal_prealloc_job *job)
{
    struct env_disk *disk = job->disk;
    char *path = env_path_join(job->dir, REUSED_NAME);
    (void)env_remove_large(disk, path); /* left by a crash */
    struct env_file *f = wal_claim_oldest(disk, job->dir, job->max_segments, path);
    if (f != NULL &&
        (zero_recycled(job, path, f) != 0 || disk->ops->rename(disk, path, job->path) != 0)) {
        (void)disk->ops->unlink(disk, path);
        f->ops->close(f);
        f = NULL;
    }
    mem_free(path);
    return f;
}

/* Checks the free space first, because a failing fallocate briefly takes all of it from the
 * database. */
static int allocate_blocks(struct wal_prealloc_job *job, struct env_file *f)
{
    const struct env_disk_ops *ops = job->disk->ops;
    uint64_t reserve_bytes = job->bytes / DISK_RESERVE_DIVISOR, free_bytes;
    if (ops->free_space != NULL && ops->free_space(job->disk, job->dir, &free_bytes) == 0 &&
        free_bytes < job->bytes + job->keep_free_bytes) {
        job->is_out_of_space = free_bytes < reserve_bytes;
        return ERR_NO_SPACE;
    }
    int err = f->ops->preallocate(f, job->bytes);
    job->is_out_of_space = err == ERR_NO_SPACE && f->ops->preallocate(f, reserve_bytes) != 0;
    return err;
}

static void create_segment_file(struct wal_prealloc_job *job)
{
    struct env_file *f;
    int err = job->disk->ops->open(job->disk, job->path,
                                   ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE, 0600, &f);
    if (err != 0) {
        job->err = err;
        return;
    }
    err = f->ops->lock(f, ENV_LOCK_OFD);
    if (err == 0) {
        err = f->ops->truncate(f, 0); /* a crash during a cut may have left records */
    }
    if (err == 0) {
        err = allocate_blocks(job, f);
    }
    if (err == 0 && job->zero) {
        err = zero_fill(job, job->path, f);
        /* unlike a recycled segment, a new file reads as zeros */
        err = err == ERR_CLOSED ? 0 : err;
    }
    if (err != 0) {
        if (err != ERR_LOCKED) {
            (void)job->disk->ops->unlink(job->disk, job->path); /* free its blocks */
        }
        f->ops->close(f);
        f = NULL;
    }
    job->file = f;
    job->err = err;
}

void wal_prealloc_run(struct wal_prealloc_job *job)
{
    assert_thread(THREAD_WORKER | THREAD_WAL);
    ensure(job->file == NULL);
    ensure(job->path != NULL);
    job->file = recycle_oldest(job);
    if (job->file == NULL) {
        create_segment_file(job);
    }
}

int wal_prealloc_end(struct wal *w, struct wal_prealloc_job *job)
{
    ensure(w->prealloc_in_flight);
    ensure(w->prealloc_file == NULL);
    assert_thread(THREAD_WAL);
    ensure((job->err == 0) == (job->file != NULL));
    int err = job->err;
    w->prealloc_in_flight = false;
    if (err == 0) {
        w->prealloc_file = job->file;
        w->prealloc_path = job->path;
        w->prealloc_count++;
        w->is_short_of_space = w->is_out_of_space = false;
    } else if (err == ERR_NO_SPACE) {
        w->is_short_of_space = true;
        w->is_out_of_space = job->is_out_of_space;
    }
    if (err != 0 && err != w->prealloc_err) { /* log once; it is retried every second */
        log_error("failed to preallocate space when creating a new WAL", LOG_STR("path", job->path),
                  LOG_U64("size", w->segment_bytes), LOG_ERR(err));
    }
    if (err != 0) {
        mem_free(job->path);
    }
    w->prealloc_err = err;
    job->file = NULL;
    job->path = NULL;
    return err;
}

bool wal_is_short_of_space(const struct wal *w)
{
    return w->is_short_of_space;
}

bool wal_is_out_of_space(const struct wal *w)
{
    uint64_t reserve_bytes = w->segment_bytes / SEGMENT_RESERVE_DIVISOR;
    return w->is_short_of_space &&
           (w->is_out_of_space || w->offset + reserve_bytes > w->segment_bytes);
}

void wal_prealloc_discard(struct wal *w)
{
    if (w->prealloc_file == NULL) {
        return;
    }
    ensure(w->prealloc_path != NULL);
    /* otherwise the name belongs to another file */
    if (!wal_is_unlinked(w->prealloc_file, w->prealloc_path, NULL)) {
        (void)w->disk->ops->unlink(w->disk, w->prealloc_path);
    }
    w->prealloc_file->ops->close(w->prealloc_file);
    mem_free(w->prealloc_path);
    w->prealloc_file = NULL;
    w->prealloc_path = NULL;
}

/* ---- cut ---- */

/* Preallocates the next segment synchronously if there is none. Returns ERR_BUSY if a job is in
 * flight. */
static int ensure_preallocated(struct wal *w)
{
    struct wal_prealloc_job job;
    ensure(w->failed == 0);
    if (w->prealloc_file != NULL && wal_is_unlinked(w->prealloc_file, w->prealloc_path, NULL)) {
        wal_prealloc_discard(w);
    }
    if (w->prealloc_file != NULL || !wal_prealloc_begin(w, &job)) {
        return w->prealloc_file != NULL ? 0 : ERR_BUSY;
    }
    wal_prealloc_run(&job);
    return wal_prealloc_end(w, &job);
}

int wal_cut(struct wal *w)
{
    ensure(w->failed == 0);
    ensure(w->mode == WAL_MODE_APPEND);
    int err = wal_verify_active(w); /* the cut would hide the problem */
    if (err != 0) {
        return wal_fail(w, err, "the active segment was removed or replaced");
    }
    err = ensure_preallocated(w);
    if (err == ERR_NO_SPACE || err == ERR_BUSY) {
        return 0; /* postponed; the next write retries */
    }
    if (err != 0) {
        return wal_fail(w, err, "cannot create the next segment");
    }
    ensure(w->prealloc_file != NULL);
    struct wal_source *tail = wal_tail(w);
    err = tail->file->ops->truncate(tail->file, w->offset);
    if (err != 0) {
        return wal_fail(w, err, "truncate failed");
    }
    w->is_dirty = true;
    err = wal_sync(w);
    if (err != 0) {
        return err;
    }
    ensure(!w->is_dirty); /* C1 */
    struct wal_name name = {tail->name.seq + 1, w->last_index + 1};
    err = header_write(w, w->prealloc_file);
    if (err != 0) {
        return err;
    }
    return publish(w, name);
}

static int header_write(struct wal *w, struct env_file *f)
{
    ensure(w->metadata.len > 0);
    w->padded_to = 0;
    w->offset = 0;
    wal_record_put_crc(&w->write_buf, w->crc);
    wal_record_put(&w->write_buf, WAL_RECORD_METADATA, buf_slice(&w->metadata), SLICE_NULL,
                   &w->crc);
    if (!raft_hard_state_is_empty(&w->hard_state)) {
        struct buf hs = BUF_INIT;
        raftpb_hard_state_encode(&hs, &w->hard_state);
        wal_record_put(&w->write_buf, WAL_RECORD_STATE, buf_slice(&hs), SLICE_NULL, &w->crc);
        buf_deinit(&hs);
    }
    int err = wal_write_buffer(w, f);
    if (err == 0 && !w->no_sync) {
        err = f->ops->sync_data(f);
        err = err == 0 ? 0 : wal_fail(w, err, "fdatasync failed");
    }
    return err;
}

/* Renames the preallocated segment, whose header is durable, and makes it the active one. */
static int publish(struct wal *w, struct wal_name name)
{
    ensure(w->prealloc_file != NULL);
    ensure(w->prealloc_path != NULL);
    char *path = wal_name_path(w->dir, name);
    int err = w->disk->ops->rename(w->disk, w->prealloc_path, path);
    if (err == 0 && !w->no_sync) {
        err = w->disk->ops->sync_dir(w->disk, w->dir);
    }
    if (err != 0) {
        err = wal_fail(w, err, "cannot rename the next segment into place");
        mem_free(path);
        return err;
    }
    wal_segment_push(w, (struct wal_source){.file = w->prealloc_file, .name = name});
    mem_free(w->prealloc_path);
    w->prealloc_file = NULL;
    w->prealloc_path = NULL;
    w->tail_is_zeroed = w->zero_segments;
    w->is_dirty = false;
    log_info("created a new WAL segment", LOG_STR("path", path));
    mem_free(path);
    return 0;
}
