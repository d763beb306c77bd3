/* SPDX-License-Identifier: Apache-2.0
 *
 * Streams a snapshot of the source into a file.
 *
 * The event loop collects chunks while a job hashes and writes the previous ones. The last 32 bytes
 * received are always held back, because at the end they are the snapshot's SHA-256 hash.
 */
#include <inttypes.h>

#include "base/hash.h"
#include "standby/internal.h"

enum { FILE_MODE = 0600, STALL_MS = 60000, WRITE_BYTES = 1 << 20, RECEIVED_BYTES_MAX = 8 << 20 };
enum { SNAPSHOT_REMAINING = 2, SNAPSHOT_BLOB = 3 };

/* ---- the job ---- */

static int disk_failed(struct standby *s, int err, struct buf *error)
{
    if (err != 0) {
        buf_printf(error, "cannot write %s: ", s->download.path);
        env_disk_error(s->env->disk, error);
    }
    return err;
}

static int file_create(struct standby *s, struct buf *error)
{
    struct download *d = &s->download;
    struct env_disk *disk = s->env->disk;
    uint64_t free_bytes;
    if (disk->ops->free_space(disk, s->data_dir, &free_bytes) == 0 &&
        free_bytes < d->needed_bytes) {
        buf_printf(error,
                   "the disk has %" PRIu64 " MiB free, but the source's snapshot needs %" PRIu64
                   " MiB. Free space, for example by removing " STANDBY_OLD_PREFIX "* in %s",
                   free_bytes >> 20, (d->needed_bytes >> 20) + 1, s->data_dir);
        return ERR_NO_SPACE;
    }
    unsigned flags = ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC | ENV_OPEN_BACKGROUND;
    d->sha = sha256_create();
    return disk_failed(s, disk->ops->open(disk, d->path, flags, FILE_MODE, &d->file), error);
}

/* Leaves the hash of the written bytes in `digest`. */
static void file_close(struct download *d, uint8_t digest[SHA256_BYTES])
{
    if (d->sha != NULL) {
        sha256_finish(d->sha, digest);
    }
    if (d->file != NULL) {
        d->file->ops->close(d->file);
    }
    d->sha = NULL;
    d->file = NULL;
}

static int file_write(struct standby *s, struct buf *error)
{
    struct download *d = &s->download;
    struct slice data = slice_make(d->writing.data, d->writing.len - SHA256_BYTES);
    int err = d->file != NULL ? 0 : file_create(s, error);
    if (err == 0 && data.len > 0) {
        sha256_update(d->sha, data.data, data.len);
        err = disk_failed(s, d->file->ops->write_at(d->file, &data, 1, d->written_bytes), error);
        d->written_bytes += data.len;
    }
    return err != 0 || !d->is_last ? err : disk_failed(s, d->file->ops->sync(d->file), error);
}

static int job_run(struct standby *s, struct buf *error)
{
    struct download *d = &s->download;
    uint8_t digest[SHA256_BYTES] = {0};
    int err = d->is_aborted ? ERR_CLOSED : file_write(s, error);
    if (err != 0 || d->is_last) {
        file_close(d, digest);
    }
    if (err == 0 && d->is_last &&
        memcmp(digest, d->writing.data + d->writing.len - SHA256_BYTES, SHA256_BYTES) != 0) {
        buf_append_cstr(error, "the source's snapshot does not match its checksum");
        err = ERR_CHECKSUM;
    }
    if (err != 0) {
        (void)env_remove_large(s->env->disk, d->path);
    }
    return err;
}

/* ---- the stream ---- */

static void fail(struct download *d, int err, const char *reason)
{
    if (d->err == 0) {
        d->err = err;
        standby_reason(d->failure, "%s", reason);
    }
    if (d->call != NULL) {
        client_call_cancel(d->call);
    }
}

static void on_chunk(void *standby, struct slice response)
{
    struct standby *s = standby;
    struct download *d = &s->download;
    struct wire_scan scan;
    uint64_t remaining = 0;
    /* The hash detects a malformed chunk. */
    for (wire_scan_init(&scan, response); wire_scan_next(&scan);) {
        if (scan.field == SNAPSHOT_REMAINING) {
            remaining = scan.number;
        } else if (scan.field == SNAPSHOT_BLOB && scan.type == WIRE_LEN) {
            buf_append_slice(&d->received, scan.bytes);
            d->bytes += scan.bytes.len;
        }
    }
    d->total_bytes = d->bytes + remaining;
    d->progress_ms = env_mono_ms(s->env);
    if (d->received.len >= RECEIVED_BYTES_MAX && !d->is_paused) {
        d->is_paused = true;
        client_call_pause(d->call);
    }
    if (d->received.len >= WRITE_BYTES && !d->job.is_busy) {
        standby_wake(s);
    }
}

static void on_done(void *standby, const struct client_status *status)
{
    struct standby *s = standby;
    struct download *d = &s->download;
    d->call = NULL;
    if (d->err == 0 && (d->err = source_error(status)) != 0) {
        source_failure(s, status, d->failure);
    } else if (d->bytes <= SHA256_BYTES) {
        fail(d, ERR_TRUNCATED, "the source sent an empty snapshot");
    }
    standby_wake(s);
}

void download_start(struct standby *s, const char *path)
{
    struct download *d = &s->download;
    ensure(!d->is_active);
    download_deinit(d);
    d->is_active = true;
    d->path = mem_strdup(path);
    d->progress_ms = env_mono_ms(s->env);
    d->call = source_start(
        s, SOURCE_SNAPSHOT,
        (struct client_call_options){.on_message = on_chunk, .on_done = on_done, .arg = s});
}

void download_start_copy(struct standby *s)
{
    char *path = data_dir_path(s->data_dir, DATA_DIR_SOURCE_COPY);
    download_start(s, path);
    mem_free(path);
}

static void job_start(struct standby *s)
{
    struct download *d = &s->download;
    struct buf spare = d->writing;
    d->is_aborted = d->err != 0;
    d->is_last = d->call == NULL;
    d->needed_bytes = d->total_bytes + (s->node != NULL ? STANDBY_RESERVE_BYTES : 0);
    d->writing = d->received;
    d->received = spare;
    buf_clear(&d->received);
    if (!d->is_aborted) {
        buf_append(&d->received, d->writing.data + d->writing.len - SHA256_BYTES, SHA256_BYTES);
    }
    standby_job_run(s, &d->job, job_run);
    if (d->is_paused && d->call != NULL) {
        d->is_paused = false;
        d->progress_ms = env_mono_ms(s->env);
        client_call_resume(d->call);
    }
}

void download_tick(struct standby *s)
{
    struct download *d = &s->download;
    if (!d->is_active || d->job.is_busy) {
        return;
    }
    if (d->job.err != 0) {
        fail(d, d->job.err, buf_cstr(&d->job.error));
    }
    if (d->job.err != 0 || d->is_last) {
        d->is_active = false;
        buf_deinit(&d->received);
        buf_deinit(&d->writing);
    } else if (d->call == NULL || d->received.len >= WRITE_BYTES) {
        job_start(s);
    } else if (env_mono_ms(s->env) - d->progress_ms >= STALL_MS) {
        fail(d, ERR_TIMED_OUT, "the source has sent nothing of its snapshot for 60 s");
    }
}

void download_cancel(struct standby *s)
{
    if (s->download.call != NULL) {
        fail(&s->download, ERR_CLOSED, "the download was canceled");
    }
}

void download_deinit(struct download *d)
{
    uint8_t digest[SHA256_BYTES];
    ensure(!d->job.is_busy && d->call == NULL);
    file_close(d, digest);
    buf_deinit(&d->received);
    buf_deinit(&d->writing);
    buf_deinit(&d->job.error);
    mem_free(d->path);
    *d = (struct download){0};
}
