/* SPDX-License-Identifier: Apache-2.0 */
#include "os/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "os/internal.h"

enum {
    NEW_FILE_MODE = 0600,
    NEW_DIR_MODE = 0755,
    NAME_TRIES_MAX = 100, /* each try adds 1 ms to the timestamp */
    PRUNE_NICENESS = 10,
};

struct os_log_file {
    char *path;
    struct os_log_rotation rotation;
    pthread_mutex_t mutex; /* protects all fields below */
    int fd;                /* -1 if not open */
    int open_errno;        /* result of the last open */
    uint64_t size;
    uint64_t rotate_at; /* rotation.bytes_max, or more after a failed rotation */
    bool is_torn;       /* the file's last line has no newline */
    pthread_t thread;
    pthread_cond_t wake;
    bool has_thread;
    bool is_prune_requested;
    atomic_bool is_stopping;
};

static int64_t wall_ns(void)
{
    struct timespec now;
    ensure(clock_gettime(CLOCK_REALTIME, &now) == 0);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

/* ---- retention thread ---- */

static void *prune_main(void *arg)
{
    struct os_log_file *f = arg;
    /* On Linux these affect only this thread, which must not delay the member's threads. */
    os_thread_slice_set(OS_SLICE_DEFAULT);
    (void)setpriority(PRIO_PROCESS, 0, PRUNE_NICENESS);
    pthread_mutex_lock(&f->mutex);
    while (!f->is_stopping) {
        if (!f->is_prune_requested) {
            pthread_cond_wait(&f->wake, &f->mutex);
            continue;
        }
        f->is_prune_requested = false;
        pthread_mutex_unlock(&f->mutex);
        os_log_retention_prune(f->path, &f->rotation, wall_ns(), &f->is_stopping);
        pthread_mutex_lock(&f->mutex);
    }
    pthread_mutex_unlock(&f->mutex);
    return NULL;
}

/* The caller holds the mutex. If the thread cannot be started, pruning waits for the next
 * rotation. */
static void request_prune(struct os_log_file *f)
{
    const struct os_log_rotation *r = &f->rotation;
    if (r->files_max == 0 && r->days_max == 0 && !r->is_compressed) {
        return;
    }
    f->is_prune_requested = true;
    if (!f->has_thread) {
        f->has_thread = os_pthread_create(&f->thread, "cairn-logfile", prune_main, f) == 0;
    }
    pthread_cond_signal(&f->wake);
}

/* ---- current file ---- */

/* Checks that only this user can read the file, and corrects its mode if necessary. Returns 0 or an
 * errno. */
static int private_check(int fd)
{
    struct stat st;
    if (fstat(fd, &st) != 0) {
        return errno;
    }
    if (!S_ISREG(st.st_mode)) {
        return ENOTSUP;
    }
    if (st.st_nlink > 1) {
        return EMLINK;
    }
    if (st.st_uid != geteuid()) {
        return EPERM;
    }
    return (st.st_mode & 0777) == NEW_FILE_MODE || fchmod(fd, NEW_FILE_MODE) == 0 ? 0 : errno;
}

static int open_append(const struct os_log_file *f, mode_t mode)
{
    bool is_private = f->rotation.is_private;
    /* O_NONBLOCK avoids blocking on a FIFO that has no reader. */
    int extra_flags = is_private ? O_NOFOLLOW | O_NONBLOCK : 0;
    int fd = open(f->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | extra_flags, mode);
    int err = fd >= 0 && is_private ? private_check(fd) : 0;
    if (err != 0) {
        (void)close(fd);
        errno = err;
        return -1;
    }
    return fd;
}

/* The caller holds the mutex. */
static void open_first(struct os_log_file *f)
{
    struct stat st;
    struct os_disk disk;
    os_disk_init(&disk, true);
    char *dir = env_path_dir(f->path);
    int err = env_mkdir_all(&disk.base, dir, NEW_DIR_MODE);
    f->fd = err == 0 ? open_append(f, NEW_FILE_MODE) : -1;
    if (f->fd >= 0) {
        f->open_errno = 0;
    } else if (err == ERR_NOT_DIR) {
        f->open_errno = ENOTDIR;
    } else {
        f->open_errno = errno;
    }
    mem_free(dir);
    if (f->fd < 0) {
        return;
    }
    bool is_regular = fstat(f->fd, &st) == 0 && S_ISREG(st.st_mode);
    f->size = is_regular ? (uint64_t)st.st_size : 0;
    f->rotate_at = is_regular ? f->rotation.bytes_max : UINT64_MAX;
    if (is_regular) {
        request_prune(f);
    }
}

/* Returns a name that no rotated file uses, compressed or not, or NULL if none was found. */
static char *unused_rotated_path(const struct os_log_file *f)
{
    int64_t now = wall_ns();
    for (int i = 0; i < NAME_TRIES_MAX; i++) {
        char stamp[LOG_STAMP_BYTES + 1];
        struct stat st;
        os_log_stamp(now + (int64_t)i * 1000000, f->rotation.is_local_time, stamp);
        char *rotated = os_log_rotated_path(f->path, stamp);
        struct buf gz = BUF_INIT;
        buf_printf(&gz, "%s.gz", rotated);
        bool is_free =
            lstat(rotated, &st) != 0 && errno == ENOENT && lstat(buf_cstr(&gz), &st) != 0;
        buf_deinit(&gz);
        if (is_free) {
            return rotated;
        }
        mem_free(rotated);
    }
    return NULL;
}

/* Renames the current file and creates an empty one with the same mode and owner. Returns its
 * descriptor, or -1 with nothing changed. */
static int replace(const struct os_log_file *f)
{
    struct stat st;
    char *rotated = unused_rotated_path(f);
    int fd = -1;
    /* ENOENT means that another process has already moved the file. */
    if (rotated != NULL && fstat(f->fd, &st) == 0 &&
        (rename(f->path, rotated) == 0 || errno == ENOENT)) {
        fd = open_append(f, st.st_mode & 0777);
        if (fd < 0) {
            (void)rename(rotated, f->path);
        } else if (os_log_copy_owner(fd, &st) != 0) {
            /* Ignored: the file stays ours and logging continues. */
        }
    }
    mem_free(rotated);
    return fd;
}

static void rotate(struct os_log_file *f)
{
    int fd = replace(f);
    if (fd < 0) {
        f->rotate_at = f->size + LOG_RETRY_BYTES;
        return;
    }
    (void)close(f->fd);
    f->fd = fd;
    f->size = 0;
    f->is_torn = false;
    f->rotate_at = f->rotation.bytes_max;
    request_prune(f);
}

/* Removes an incomplete last line after a short write. Returns the number of bytes removed. */
static size_t truncate_partial_line(const struct os_log_file *f, struct slice written)
{
    const uint8_t *end = written.len == 0 ? NULL : memrchr(written.data, '\n', written.len);
    size_t partial = end == NULL ? written.len : (size_t)(written.data + written.len - (end + 1));
    struct stat st;
    bool is_truncated =
        partial > 0 && fstat(f->fd, &st) == 0 && ftruncate(f->fd, st.st_size - (off_t)partial) == 0;
    return is_truncated ? partial : 0;
}

/* The caller holds the mutex. Returns the number of bytes that were not written. */
static size_t append(struct os_log_file *f, struct slice line)
{
    if (f->fd < 0 || (f->is_torn && os_log_write(f->fd, SLICE_LIT("\n")) > 0)) {
        return line.len;
    }
    size_t left = os_log_write(f->fd, line);
    if (left > 0 && f->rotation.is_private) {
        left += truncate_partial_line(f, slice_make(line.data, line.len - left));
    }
    f->size += line.len - left;
    f->is_torn = left > 0 && left < line.len;
    return left;
}

size_t os_log_file_append(struct os_log_file *f, struct slice lines)
{
    pthread_mutex_lock(&f->mutex);
    if (f->fd < 0) {
        open_first(f);
    }
    if (f->fd >= 0 && f->size > 0 && f->size + lines.len > f->rotate_at) {
        rotate(f);
    }
    size_t left = append(f, lines);
    pthread_mutex_unlock(&f->mutex);
    return left;
}

/* Follows an external rotation: closes a file that was renamed or removed, and updates the size of
 * one that was truncated. The caller holds the mutex. */
static void follow_path(struct os_log_file *f)
{
    struct stat open_file, at_path;
    if (fstat(f->fd, &open_file) == 0 && stat(f->path, &at_path) == 0 &&
        open_file.st_dev == at_path.st_dev && open_file.st_ino == at_path.st_ino) {
        f->size = (uint64_t)open_file.st_size;
        return;
    }
    (void)close(f->fd);
    f->fd = -1;
    f->is_torn = false;
}

int os_log_file_ensure_open(struct os_log_file *f)
{
    pthread_mutex_lock(&f->mutex);
    if (f->fd >= 0) {
        follow_path(f);
    }
    if (f->fd < 0) {
        open_first(f);
    }
    int err = f->open_errno;
    pthread_mutex_unlock(&f->mutex);
    return err;
}

void os_log_file_write(struct os_log_file *f, struct slice line)
{
    if (os_log_file_append(f, line) > 0) {
        (void)os_log_write(OS_STDERR, line);
    }
}

struct os_log_file *os_log_file_open(const char *path, const struct os_log_rotation *rotation)
{
    struct os_log_file *f = mem_zalloc(sizeof(*f));
    f->path = mem_strdup(path);
    f->rotation = *rotation;
    f->fd = -1;
    pthread_mutex_init(&f->mutex, NULL);
    pthread_cond_init(&f->wake, NULL);
    return f;
}

void os_log_file_close(struct os_log_file *f)
{
    pthread_mutex_lock(&f->mutex);
    f->is_stopping = true;
    pthread_cond_signal(&f->wake);
    pthread_mutex_unlock(&f->mutex);
    if (f->has_thread) {
        pthread_join(f->thread, NULL);
    }
    if (f->fd >= 0) {
        (void)close(f->fd);
    }
    pthread_mutex_destroy(&f->mutex);
    pthread_cond_destroy(&f->wake);
    mem_free(f->path);
    mem_free(f);
}
