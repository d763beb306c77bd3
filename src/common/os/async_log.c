/* SPDX-License-Identifier: Apache-2.0 */
#include "os/async_log.h"

#include <errno.h>
#include <limits.h>
#include <time.h>

#include "os/internal.h"
#include "os/log_file.h"

#define NS_PER_MS INT64_C(1000000)

struct os_async_log {
    struct os_log_file *file;      /* used only by the writer thread; NULL for stdout */
    struct buf writing;            /* spare buffer, used only by the writer thread */
    struct os_async_log_options o; /* `path` is not valid */
    pthread_t thread;
    pthread_mutex_t mutex;        /* protects all fields below */
    pthread_cond_t wake;          /* wakes the writer thread */
    pthread_cond_t state_changed; /* signals is_opened, is_done and batches */
    struct buf queue;
    size_t tried_bytes; /* the part of `queue` that came from os_async_log_try_write */
    uint64_t lost;      /* lost lines that no marker line reports yet */
    uint64_t lost_total;
    uint64_t batches; /* twice the number written, plus 1 while one is being written */
    uint64_t batch_start_ns;
    uint64_t sync_after_ns;
    int open_errno;
    bool is_check_requested;
    bool is_opened; /* the first open has been attempted */
    bool is_idle;   /* the writer thread is waiting for a line */
    bool is_stopping;
    bool is_done;      /* the writer thread has finished */
    bool is_abandoned; /* close timed out, so the writer thread frees this struct */
};

/* ---- writer thread ---- */

/* A step of the wall clock must not lengthen or shorten a timed wait. */
static void init_monotonic(pthread_cond_t *c)
{
    pthread_condattr_t attr;
    ensure(pthread_condattr_init(&attr) == 0);
    ensure(pthread_condattr_setclock(&attr, CLOCK_MONOTONIC) == 0);
    ensure(pthread_cond_init(c, &attr) == 0);
    (void)pthread_condattr_destroy(&attr);
}

/* The caller holds the mutex. Returns false on timeout. */
static bool wait_ms(struct os_async_log *f, pthread_cond_t *c, uint64_t ms)
{
    struct timespec end;
    ensure(clock_gettime(CLOCK_MONOTONIC, &end) == 0);
    int64_t ns = end.tv_nsec + (int64_t)ms * NS_PER_MS;
    end.tv_sec += ns / (1000 * NS_PER_MS);
    end.tv_nsec = ns % (1000 * NS_PER_MS);
    return pthread_cond_timedwait(c, &f->mutex, &end) == 0;
}

static uint64_t count_lines(struct slice s)
{
    uint64_t count = 0;
    for (const uint8_t *p = s.data, *end = p + s.len;
         p < end && (p = memchr(p, '\n', (size_t)(end - p))) != NULL; p++) {
        count++;
    }
    return count;
}

/* Returns as many complete lines as fit in `bytes_max`, but at least one. */
static struct slice next_chunk(struct slice lines, size_t bytes_max)
{
    if (lines.len <= bytes_max) {
        return lines;
    }
    ensure(lines.data != NULL);
    const uint8_t *end = memrchr(lines.data, '\n', bytes_max);
    end = end != NULL ? end : memchr(lines.data, '\n', lines.len);
    return slice_make(lines.data, end == NULL ? lines.len : (size_t)(end + 1 - lines.data));
}

/* Returns the number of lines that could not be written. */
static uint64_t write_lines(const struct os_async_log *f, struct slice lines)
{
    struct os_log_file *file = f->file;
    uint64_t lost = 0;
    while (lines.len > 0) {
        /* Other writers may share a pipe, where only PIPE_BUF bytes are written atomically. */
        struct slice chunk = next_chunk(lines, file != NULL ? ASYNC_LOG_CHUNK_BYTES : PIPE_BUF);
        size_t left;
        if (f->o.write != NULL) {
            left = f->o.write(f->o.arg, chunk);
        } else if (file != NULL) {
            left = os_log_file_append(file, chunk);
        } else {
            left = os_log_write(OS_STDOUT, chunk);
        }
        lost += count_lines(slice_skip(chunk, chunk.len - left));
        lines = slice_skip(lines, chunk.len);
    }
    return lost;
}

static int file_ensure_open(struct os_async_log *f)
{
    return f->file != NULL ? os_log_file_ensure_open(f->file) : 0;
}

static void file_close(struct os_async_log *f)
{
    if (f->file != NULL) {
        os_log_file_close(f->file);
    }
}

/* The caller holds the mutex, which is released during the I/O. */
static void write_queue(struct os_async_log *f)
{
    struct buf batch = f->queue, notice = BUF_INIT;
    uint64_t lost = f->lost;
    f->queue = f->writing;
    f->tried_bytes = 0;
    f->is_check_requested = false;
    f->batches++;
    f->batch_start_ns = os_mono_ns();
    pthread_mutex_unlock(&f->mutex);
    int open_errno = file_ensure_open(f);
    uint64_t unwritten = write_lines(f, buf_slice(&batch)), recorded = 0;
    lost += unwritten;
    if (lost > 0) {
        f->o.format_lost(f->o.arg, &notice, lost);
        recorded = write_lines(f, buf_slice(&notice)) == 0 ? lost : 0;
        buf_deinit(&notice);
    }
    buf_clear(&batch);
    f->writing = batch;
    pthread_mutex_lock(&f->mutex);
    f->lost = f->lost + unwritten - recorded;
    f->lost_total += unwritten;
    f->open_errno = open_errno;
    f->batches++;
    pthread_cond_broadcast(&f->state_changed);
}

static void destroy(struct os_async_log *f)
{
    buf_deinit(&f->queue);
    buf_deinit(&f->writing);
    pthread_cond_destroy(&f->wake);
    pthread_cond_destroy(&f->state_changed);
    pthread_mutex_destroy(&f->mutex);
    mem_free(f);
}

static void *writer_main(void *arg)
{
    struct os_async_log *f = arg;
    int open_errno = file_ensure_open(f);
    pthread_mutex_lock(&f->mutex);
    f->open_errno = open_errno;
    f->is_opened = true;
    pthread_cond_signal(&f->state_changed);
    while (f->queue.len > 0 || !f->is_stopping) {
        if (f->queue.len == 0 && !f->is_check_requested) {
            f->is_idle = true;
            pthread_cond_wait(&f->wake, &f->mutex);
            f->is_idle = false;
        } else if (f->is_stopping || f->o.write != NULL ||
                   !wait_ms(f, &f->wake, ASYNC_LOG_BATCH_MS)) {
            write_queue(f);
        }
    }
    if (f->lost > 0) {
        write_queue(f); /* last chance to record the lost lines */
    }
    pthread_mutex_unlock(&f->mutex);
    file_close(f);
    pthread_mutex_lock(&f->mutex);
    f->is_done = true;
    pthread_cond_signal(&f->state_changed);
    bool is_abandoned = f->is_abandoned;
    pthread_mutex_unlock(&f->mutex);
    if (is_abandoned) {
        destroy(f);
    }
    return NULL;
}

/* ---- public functions ---- */

/* Explains an errno that means the path is unusable. Returns NULL for errors that may be
 * transient. */
static const char *permanent_error_text(int error)
{
    switch (error) {
    case ELOOP: return "it is a symbolic link; specify the file itself, or - for standard output";
    case EMLINK: return "it has more than one hard link; remove the others";
    case EISDIR: return "it is a directory; specify a file in it";
    case ENOTSUP:
    case ENXIO: return "it is not a regular file";
    case EPERM: return "it belongs to another user; move it away";
    case EACCES: return "permission denied; make this user the owner of the directory";
    case ENOTDIR: return "a component of the path is not a directory";
    default: return NULL;
    }
}

int os_async_log_open(const struct os_async_log_options *o, struct os_async_log **out,
                      struct buf *error)
{
    const struct os_log_rotation rotation = {
        .bytes_max = o->file_bytes_max, .files_max = o->files_max, .is_private = true};
    struct os_async_log *f = mem_zalloc(sizeof(*f));
    f->file =
        o->write != NULL || strcmp(o->path, "-") == 0 ? NULL : os_log_file_open(o->path, &rotation);
    f->o = *o;
    pthread_mutex_init(&f->mutex, NULL);
    init_monotonic(&f->wake);
    init_monotonic(&f->state_changed);
    int err = os_pthread_create(&f->thread, o->write != NULL ? "cairn-output" : "cairn-audit",
                                writer_main, f);
    if (err != 0) {
        buf_printf(error, "cannot create a thread for %s: ", o->path);
        os_append_errno(error);
        file_close(f);
        destroy(f);
        return err;
    }
    pthread_mutex_lock(&f->mutex);
    while (!f->is_opened && wait_ms(f, &f->state_changed, ASYNC_LOG_TIMEOUT_MS)) {
    }
    const char *reason = f->is_opened ? permanent_error_text(f->open_errno) : NULL;
    if (!f->is_opened) {
        buf_append_cstr(error, "its disk is not responding");
    } else if (f->open_errno != 0 && reason == NULL) {
        (void)os_fail_with(f->open_errno);
        os_append_errno(error);
    }
    pthread_mutex_unlock(&f->mutex);
    if (reason != NULL) {
        buf_printf(error, "cannot write %s: %s", o->path, reason);
        os_async_log_close(f);
        return ERR_INVALID;
    }
    *out = f;
    return 0;
}

static bool enqueue(struct os_async_log *f, struct slice line, bool is_try)
{
    pthread_mutex_lock(&f->mutex);
    bool must_wake = f->is_idle;
    size_t used = is_try ? f->tried_bytes : f->queue.len - f->tried_bytes;
    /* checked before appending, so an oversized line fits too */
    bool fits = used < f->o.queue_bytes_max;
    if (fits) {
        buf_append_slice(&f->queue, line);
        f->tried_bytes += is_try ? line.len : 0;
        f->is_idle = false; /* signal the thread only once */
    } else {
        f->lost += is_try ? 0 : 1;
        f->lost_total++;
    }
    pthread_mutex_unlock(&f->mutex);
    if (must_wake) {
        pthread_cond_signal(&f->wake);
    }
    return fits;
}

void os_async_log_write(struct os_async_log *f, struct slice line)
{
    (void)enqueue(f, line, false);
}

bool os_async_log_try_write(struct os_async_log *f, struct slice line)
{
    return enqueue(f, line, true);
}

void os_async_log_sync(struct os_async_log *f)
{
    pthread_mutex_lock(&f->mutex);
    uint64_t batches = f->batches + f->batches % 2 + (f->queue.len > 0 ? 2 : 0);
    while (f->batches < batches && os_mono_ns() >= f->sync_after_ns) {
        if (!wait_ms(f, &f->state_changed, ASYNC_LOG_SYNC_MS)) {
            f->sync_after_ns = os_mono_ns() + ASYNC_LOG_TIMEOUT_MS * NS_PER_MS;
        }
    }
    pthread_mutex_unlock(&f->mutex);
}

void os_async_log_check(struct os_async_log *f)
{
    pthread_mutex_lock(&f->mutex);
    bool must_wake = f->is_idle;
    f->is_check_requested = true;
    f->is_idle = false;
    pthread_mutex_unlock(&f->mutex);
    if (must_wake) {
        pthread_cond_signal(&f->wake);
    }
}

void os_async_log_get_status(struct os_async_log *f, struct os_async_log_status *out)
{
    pthread_mutex_lock(&f->mutex);
    const char *reason = permanent_error_text(f->open_errno);
    const char *fallback =
        f->open_errno != 0 ? "it cannot be opened" : "writes fail or are too slow";
    *out = (struct os_async_log_status){
        .lost_lines = f->lost_total,
        .blocked_ms = f->batches % 2 * (os_mono_ns() - f->batch_start_ns) / NS_PER_MS,
        .is_failing = f->open_errno != 0 || f->lost > 0,
        .reason = reason != NULL ? reason : fallback,
    };
    pthread_mutex_unlock(&f->mutex);
}

bool os_async_log_close(struct os_async_log *f)
{
    pthread_t thread = f->thread;
    pthread_mutex_lock(&f->mutex);
    f->is_stopping = true;
    pthread_cond_signal(&f->wake);
    while (!f->is_done && wait_ms(f, &f->state_changed, ASYNC_LOG_TIMEOUT_MS)) {
    }
    f->is_abandoned = !f->is_done;
    bool is_abandoned = f->is_abandoned;
    pthread_mutex_unlock(&f->mutex);
    if (is_abandoned) {
        (void)pthread_detach(thread);
    } else {
        pthread_join(thread, NULL);
        destroy(f);
    }
    return !is_abandoned;
}
