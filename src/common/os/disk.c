/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements env_disk and env_file with system calls.
 *
 * Calls are retried after EINTR and after short reads and writes. A failed sync is never retried:
 * the state of the data is unknown, and a second fsync would report success for pages that the
 * kernel has already dropped.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/thread_role.h"
#include "os/internal.h"
#include "os/symptoms.h"

enum {
    IOV_BATCH = 128,
    READ_MAX_BYTES = 1 << 30,
    /* bytes per write call; bounds the time that the kernel spends allocating and copying */
    BACKGROUND_WRITE_BYTES = 64 << 10,
    BACKGROUND_FREE_STEPS = 4096, /* maximum number of truncations; shutdown waits for them */
};

struct os_file {
    struct env_file base;
    int fd;
    bool no_sync;
    bool is_background;   /* opened with ENV_OPEN_BACKGROUND */
    uint64_t flushed_off; /* background writes were handed to the disk up to this offset */
};

static struct os_file *file_of(struct env_file *f)
{
    return container_of(f, struct os_file, base);
}

/* ---- files ---- */

enum { SLOW_READ_MS = 40, SLOW_READ_BYTES_PER_MS = 20000 };

static int file_read_at(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n)
{
    uint8_t *at = dst;
    size_t done = 0;
    while (done < len) {
        size_t want = len - done < READ_MAX_BYTES ? len - done : READ_MAX_BYTES;
        uint64_t start_ns = os_mono_ns();
        ssize_t n = pread(file_of(f)->fd, at + done, want, (off_t)(off + done));
        uint64_t ms = (os_mono_ns() - start_ns) / 1000000;
        if (n > 0 && ms >= SLOW_READ_MS + (uint64_t)n / SLOW_READ_BYTES_PER_MS) {
            os_symptom_add(OS_SLOW_READ, ms, "");
        }
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return os_fail();
        }
        if (n == 0) {
            break;
        }
        done += (size_t)n;
    }
    *out_n = done;
    return 0;
}

/* Makes one non-blocking attempt. Anything but a complete read is ERR_COLD, even at the end of the
 * file. */
static int file_read_cached(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n)
{
#ifdef RWF_NOWAIT
    struct iovec iov = {dst, len};
    if (preadv2(file_of(f)->fd, &iov, 1, (off_t)off, RWF_NOWAIT) == (ssize_t)len) {
        *out_n = len;
        return 0;
    }
#endif
    (void)f, (void)dst, (void)len, (void)off, (void)out_n;
    return ERR_COLD;
}

/* Dirty pages stay cached. */
static void file_drop_cache(struct env_file *f, uint64_t off, size_t len)
{
    (void)posix_fadvise(file_of(f)->fd, (off_t)off, (off_t)len, POSIX_FADV_DONTNEED);
}

static void file_prefetch(struct env_file *f, uint64_t off, size_t len)
{
    (void)posix_fadvise(file_of(f)->fd, (off_t)off, (off_t)len, POSIX_FADV_WILLNEED);
}

/* Removes `n` written bytes from the front of `iov`. Returns the number of elements that are
 * complete. */
static size_t iov_advance(struct iovec *iov, size_t count, size_t n)
{
    size_t i = 0;
    while (i < count && n >= iov[i].iov_len) {
        n -= iov[i].iov_len;
        i++;
    }
    if (i < count) {
        iov[i].iov_base = (uint8_t *)iov[i].iov_base + n;
        iov[i].iov_len -= n;
    }
    return i;
}

static int iov_write_at(int fd, struct iovec *iov, size_t count, uint64_t *off)
{
    while (count > 0) {
        ssize_t n = pwritev(fd, iov, (int)count, (off_t)*off);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return os_fail();
        }
        if (n == 0) {
            return os_fail_with(EIO); /* no progress and no error: do not spin */
        }
        *off += (uint64_t)n;
        size_t completed = iov_advance(iov, count, (size_t)n);
        iov += completed;
        count -= completed;
    }
    return 0;
}

/* Starts to flush each complete chunk below `end`, after the one before it has reached the disk. So
 * the disk's queue has one chunk, while the caller prepares the next. Errors must be returned here,
 * because the next fsync would not report them again. */
static int flush_up_to(struct os_file *f, uint64_t end)
{
    while (end >= f->flushed_off + ENV_BACKGROUND_CHUNK_BYTES) {
        uint64_t from = f->flushed_off - u64_min(f->flushed_off, ENV_BACKGROUND_CHUNK_BYTES);
        f->flushed_off += ENV_BACKGROUND_CHUNK_BYTES;
        int rc = sync_file_range(f->fd, (off_t)from, (off_t)(f->flushed_off - from),
                                 SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE);
        if (rc != 0 && errno != EINTR && errno != ESPIPE && errno != ENOSYS) {
            return os_fail();
        }
    }
    return 0;
}

static int write_background(struct os_file *f, const struct slice *parts, size_t count,
                            uint64_t off)
{
    int err = 0;
    for (size_t i = 0; i < count; i++) {
        for (size_t at = 0; err == 0 && at < parts[i].len; at += BACKGROUND_WRITE_BYTES) {
            struct iovec iov = {(void *)(uintptr_t)(parts[i].data + at),
                                (size_t)u64_min(parts[i].len - at, BACKGROUND_WRITE_BYTES)};
            err = iov_write_at(f->fd, &iov, 1, &off);
            if (err == 0) {
                err = flush_up_to(f, off);
            }
            thread_yield();
        }
    }
    return err;
}

static int file_write_at(struct env_file *f, const struct slice *parts, size_t count, uint64_t off)
{
    struct iovec iov[IOV_BATCH];
    if (file_of(f)->is_background) {
        return write_background(file_of(f), parts, count, off);
    }
    for (size_t i = 0; i < count;) {
        size_t n = 0;
        for (; i < count && n < IOV_BATCH; i++) {
            if (parts[i].len > 0) {
                iov[n++] = (struct iovec){(void *)(uintptr_t)parts[i].data, parts[i].len};
            }
        }
        int err = iov_write_at(file_of(f)->fd, iov, n, &off);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static int fd_sync(int fd, int (*call)(int fd))
{
    int rc;
    do {
        rc = call(fd);
    } while (rc != 0 && errno == EINTR);
    return rc == 0 ? 0 : os_fail();
}

static int file_sync_data(struct env_file *f)
{
    return file_of(f)->no_sync ? 0 : fd_sync(file_of(f)->fd, fdatasync);
}

static int file_sync(struct env_file *f)
{
    return file_of(f)->no_sync ? 0 : fd_sync(file_of(f)->fd, fsync);
}

static int file_truncate(struct env_file *f, uint64_t size)
{
    int rc;
    do {
        rc = ftruncate(file_of(f)->fd, (off_t)size);
    } while (rc != 0 && errno == EINTR);
    return rc == 0 ? 0 : os_fail();
}

static int file_size(struct env_file *f, uint64_t *out_size)
{
    struct stat st;
    if (fstat(file_of(f)->fd, &st) != 0) {
        return os_fail();
    }
    *out_size = (uint64_t)st.st_size;
    return 0;
}

static int file_preallocate(struct env_file *f, uint64_t size)
{
    int rc;
    if (size == 0) {
        return 0;
    }
    do {
        rc = fallocate(file_of(f)->fd, 0, 0, (off_t)size);
    } while (rc != 0 && errno == EINTR);
    if (rc == 0) {
        return 0;
    }
    if (errno != EOPNOTSUPP && errno != ENOSYS) {
        return os_fail();
    }
    uint64_t now = 0;
    int err = file_size(f, &now);
    if (err != 0 || now >= size) {
        return err;
    }
    return file_truncate(f, size);
}

static int lock_ofd(int fd)
{
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int rc;
    do {
        rc = fcntl(fd, F_OFD_SETLK, &whole);
    } while (rc != 0 && errno == EINTR);
    return rc;
}

static int file_lock(struct env_file *f, enum env_lock kind)
{
    int fd = file_of(f)->fd, rc;
    if (kind == ENV_LOCK_OFD) {
        rc = lock_ofd(fd);
    } else {
        do {
            rc = flock(fd, (kind == ENV_LOCK_FLOCK_EX ? LOCK_EX : LOCK_SH) | LOCK_NB);
        } while (rc != 0 && errno == EINTR);
    }
    if (rc == 0) {
        return 0;
    }
    bool is_held = errno == EWOULDBLOCK || errno == EACCES;
    int err = os_fail();
    return is_held ? ERR_LOCKED : err;
}

/* Frees an unlinked file in steps. The file system would otherwise free it in one journal commit,
 * which stalls other syncs. */
static void truncate_incrementally(int fd)
{
    struct stat st;
    if (fstat(fd, &st) != 0 || st.st_nlink > 0) {
        return;
    }
    uint64_t size = (uint64_t)st.st_size;
    uint64_t step = u64_max(size / BACKGROUND_FREE_STEPS, ENV_BACKGROUND_CHUNK_BYTES);
    while (size > step) {
        size -= step;
        if (ftruncate(fd, (off_t)size) != 0 || fsync(fd) != 0) {
            return;
        }
    }
}

static void file_close(struct env_file *f)
{
    if (file_of(f)->is_background) {
        truncate_incrementally(file_of(f)->fd);
    }
    /* Linux releases the descriptor even if close fails, including with EINTR. */
    (void)close(file_of(f)->fd);
    mem_free(file_of(f));
}

/* Like fstatat, but sets only st_dev and st_ino. Since Linux 6.13, a file whose times were queried
 * gets new ones with its next write, and the sync that follows would write the inode too. */
static int stat_identity(int dir_fd, const char *path, int flags, struct stat *out)
{
    struct statx found;
    if (statx(dir_fd, path, flags, STATX_INO, &found) != 0) {
        return fstatat(dir_fd, path, out, flags); /* some seccomp profiles deny statx */
    }
    out->st_dev = makedev(found.stx_dev_major, found.stx_dev_minor);
    out->st_ino = found.stx_ino;
    return 0;
}

static int file_check_path(struct env_file *f, const char *path)
{
    struct stat opened, named;
    if (stat_identity(file_of(f)->fd, "", AT_EMPTY_PATH, &opened) != 0 ||
        stat_identity(AT_FDCWD, path, 0, &named) != 0) {
        /* ESTALE: another NFS client removed the file. */
        return errno == ENOTDIR || errno == ESTALE ? os_fail_with(ENOENT) : os_fail();
    }
    return opened.st_ino == named.st_ino && opened.st_dev == named.st_dev ? 0 : ERR_EXISTS;
}

static const struct env_file_ops file_ops = {
    .read_at = file_read_at,
    .read_cached = file_read_cached,
    .drop_cache = file_drop_cache,
    .prefetch = file_prefetch,
    .write_at = file_write_at,
    .sync_data = file_sync_data,
    .sync = file_sync,
    .truncate = file_truncate,
    .preallocate = file_preallocate,
    .size = file_size,
    .lock = file_lock,
    .close = file_close,
    .check_path = file_check_path,
};

/* Every failure is ERR_UNSUPPORTED. The caller falls back to a plain copy, which reports any real
 * error. */
int os_file_clone(struct env_file *from, struct env_file *to)
{
    ensure(from->ops == &file_ops && to->ops == &file_ops);
    return ioctl(file_of(to)->fd, FICLONE, file_of(from)->fd) == 0 ? 0 : ERR_UNSUPPORTED;
}

/* ---- paths ---- */

static int open_flags(unsigned flags)
{
    bool has_write = (flags & ENV_OPEN_WRITE) != 0;
    int out = O_RDONLY;
    if (has_write) {
        out = (flags & ENV_OPEN_READ) != 0 ? O_RDWR : O_WRONLY;
    }
    out |= (flags & ENV_OPEN_CREATE) != 0 ? O_CREAT : 0;
    out |= (flags & ENV_OPEN_EXCL) != 0 ? O_EXCL : 0;
    out |= (flags & ENV_OPEN_TRUNC) != 0 ? O_TRUNC : 0;
    out |= (flags & ENV_OPEN_DIRECT) != 0 ? O_DIRECT : 0;
    out |= (flags & ENV_OPEN_REGULAR) != 0 ? O_NOFOLLOW | O_NONBLOCK | O_NOCTTY : 0;
    return out | O_CLOEXEC;
}

static int open_retrying(const char *path, int flags, uint32_t mode)
{
    int fd;
    do {
        fd = open(path, flags, (mode_t)mode);
    } while (fd < 0 && errno == EINTR);
    return fd;
}

static int disk_open(struct env_disk *d, const char *path, unsigned flags, uint32_t mode,
                     struct env_file **out)
{
    int fd = open_retrying(path, open_flags(flags), mode);
    if (fd < 0 && errno == EINVAL && (flags & ENV_OPEN_DIRECT) != 0) {
        fd = open_retrying(path, open_flags(flags & ~(unsigned)ENV_OPEN_DIRECT), mode);
    }
    if (fd < 0) {
        return os_fail_path(path);
    }
    struct stat st;
    if (fstat(fd, &st) != 0 || S_ISDIR(st.st_mode)) {
        int err = os_fail_with(EISDIR);
        (void)close(fd);
        return err;
    }
    if ((flags & ENV_OPEN_REGULAR) != 0 && !S_ISREG(st.st_mode)) {
        (void)close(fd);
        return os_fail_with(EINVAL);
    }
    struct os_file *f = mem_alloc(sizeof(*f));
    bool no_sync = container_of(d, struct os_disk, base)->no_sync;
    *f = (struct os_file){.base = {&file_ops},
                          .fd = fd,
                          .no_sync = no_sync,
                          .is_background = (flags & ENV_OPEN_BACKGROUND) != 0 && !no_sync};
    *out = &f->base;
    return 0;
}

static int disk_mkdir(struct env_disk *d, const char *path, uint32_t mode)
{
    (void)d;
    return mkdir(path, (mode_t)mode) == 0 ? 0 : os_fail_path(path);
}

static int disk_rename(struct env_disk *d, const char *from, const char *to)
{
    (void)d;
    return rename(from, to) == 0 ? 0 : os_fail();
}

static int disk_unlink(struct env_disk *d, const char *path)
{
    (void)d;
    return unlink(path) == 0 ? 0 : os_fail_path(path);
}

static int disk_rmdir(struct env_disk *d, const char *path)
{
    (void)d;
    return rmdir(path) == 0 ? 0 : os_fail_path(path);
}

static int disk_stat(struct env_disk *d, const char *path, struct env_stat *out)
{
    (void)d;
    struct stat st;
    if (lstat(path, &st) != 0) {
        return os_fail_path(path);
    }
    bool is_link = S_ISLNK(st.st_mode);
    if (is_link && stat(path, &st) != 0) {
        return os_fail_path(path);
    }
    *out = (struct env_stat){.is_dir = S_ISDIR(st.st_mode),
                             .is_link = is_link,
                             .is_aliased = is_link || st.st_nlink > 1,
                             .mode = (uint32_t)st.st_mode & 07777,
                             .size = (uint64_t)st.st_size,
                             .mtime_ms =
                                 (int64_t)st.st_mtim.tv_sec * 1000 + st.st_mtim.tv_nsec / 1000000};
    return 0;
}

struct name_list {
    char **items;
    size_t len;
    size_t cap;
};

static int name_list_add(void *arg, const char *name)
{
    struct name_list *l = arg;
    ARRAY_RESERVE(l->items, l->len, l->cap, 16);
    l->items[l->len++] = mem_strdup(name);
    return 0;
}

static void name_list_free(struct name_list *l)
{
    for (size_t i = 0; i < l->len; i++) {
        mem_free(l->items[i]);
    }
    mem_free(l->items);
}

static int name_compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static int disk_scan(struct env_disk *d, const char *path,
                     int (*on_name)(void *arg, const char *name), void *arg)
{
    (void)d;
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return os_fail_path(path);
    }
    int err = 0;
    while (err == 0) {
        errno = 0;
        const struct dirent *e = readdir(dir);
        if (e == NULL) {
            err = errno == 0 ? 0 : os_fail_path(path);
            break;
        }
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0) {
            err = on_name(arg, e->d_name);
        }
    }
    (void)closedir(dir);
    return err;
}

static int disk_list(struct env_disk *d, const char *path,
                     int (*on_name)(void *arg, const char *name), void *arg)
{
    struct name_list names = {NULL, 0, 0};
    int err = disk_scan(d, path, name_list_add, &names);
    if (err == 0 && names.len > 1) {
        qsort(names.items, names.len, sizeof(names.items[0]), name_compare);
    }
    for (size_t i = 0; err == 0 && i < names.len; i++) {
        err = on_name(arg, names.items[i]);
    }
    name_list_free(&names);
    return err;
}

static int disk_sync_dir(struct env_disk *d, const char *path)
{
    if (container_of(d, struct os_disk, base)->no_sync) {
        return 0;
    }
    int fd = open_retrying(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    if (fd < 0) {
        return os_fail();
    }
    int err = fd_sync(fd, fsync);
    (void)close(fd);
    return err;
}

static bool is_own_group(gid_t group)
{
    int count = getgroups(0, NULL);
    gid_t *groups = mem_alloc_array(count > 0 ? (size_t)count : 1, sizeof(*groups));
    bool is_own = geteuid() == 0 || getegid() == group;
    count = count > 0 ? getgroups(count, groups) : 0;
    for (int i = 0; i < count; i++) {
        is_own = is_own || groups[i] == group;
    }
    mem_free(groups);
    return is_own;
}

static int fd_inherit_group(int fd, const struct stat *like)
{
    struct stat st;
    if (fstat(fd, &st) != 0) {
        return os_fail();
    }
    mode_t group = like->st_mode & (S_ISDIR(st.st_mode) ? S_IRWXG | S_ISGID : S_IRGRP | S_IWGRP);
    if (geteuid() == 0 && st.st_uid == 0 && like->st_uid != 0) {
        (void)!fchown(fd, like->st_uid,
                      (gid_t)-1); /* a command run with sudo must not lock members out */
    }
    /* A seccomp filter may kill the process for chown, so it is only called when it can succeed. */
    if (group != 0 && st.st_gid != like->st_gid &&
        (!is_own_group(like->st_gid) || fchown(fd, (uid_t)-1, like->st_gid) != 0)) {
        group = 0;
    }
    mode_t mode = (st.st_mode & S_IRWXU) | group;
    if (mode == (st.st_mode & 07777) || fchmod(fd, mode) == 0) {
        return 0;
    }
    /* systemd's RestrictSUIDSGID= rejects the setgid bit. */
    return fchmod(fd, mode & ~(mode_t)S_ISGID) == 0 ? 0 : os_fail();
}

static int disk_inherit_group(struct env_disk *d, const char *path, const char *like)
{
    struct stat st;
    (void)d;
    int fd = stat(like, &st) != 0 ? -1 : open_retrying(path, open_flags(ENV_OPEN_REGULAR), 0);
    if (fd < 0) {
        return os_fail();
    }
    int err = fd_inherit_group(fd, &st);
    (void)close(fd);
    return err;
}

static int disk_free_space(struct env_disk *d, const char *path, uint64_t *out_bytes)
{
    (void)d;
    struct statvfs st;
    if (statvfs(path, &st) != 0) {
        return os_fail();
    }
    if (st.f_blocks == 0) {
        return ERR_UNSUPPORTED; /* ramfs and some FUSE file systems report no size */
    }
    *out_bytes = (uint64_t)(geteuid() == 0 ? st.f_bfree : st.f_bavail) * st.f_frsize;
    return 0;
}

static void disk_append_error(struct env_disk *d, struct buf *error)
{
    (void)d;
    os_append_strerror(error);
}

static const struct env_disk_ops disk_ops = {
    .open = disk_open,
    .mkdir = disk_mkdir,
    .rename = disk_rename,
    .unlink = disk_unlink,
    .rmdir = disk_rmdir,
    .stat = disk_stat,
    .list = disk_list,
    .scan = disk_scan,
    .sync_dir = disk_sync_dir,
    .inherit_group = disk_inherit_group,
    .free_space = disk_free_space,
    .append_error = disk_append_error,
};

void os_disk_init(struct os_disk *d, bool no_sync)
{
    d->base.ops = &disk_ops;
    d->no_sync = no_sync;
}

int os_disk_free(const char *path, uint64_t *out_bytes)
{
    struct statvfs st;
    if (statvfs(path, &st) != 0) {
        return os_fail();
    }
    *out_bytes = (uint64_t)st.f_bavail * st.f_frsize;
    return 0;
}

char *os_path_resolve(const char *path)
{
    char real[PATH_MAX];
    if (realpath(path, real) != NULL) {
        return mem_strdup(real);
    }
    char *for_dir = mem_strdup(path), *for_name = mem_strdup(path);
    const char *dir = dirname(for_dir);
    char *parent = strcmp(dir, path) == 0 ? mem_strdup(dir) : os_path_resolve(dir);
    char *resolved = env_path_join(parent, basename(for_name));
    mem_free(parent);
    mem_free(for_name);
    mem_free(for_dir);
    return resolved;
}

/* Device numbers miss a bind mount, and mistake a Btrfs subvolume. They serve before Linux 5.8. */
bool os_is_mount_point(const char *path)
{
    struct statx dir, parent;
    int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC); /* triggers an automount */
    if (fd < 0) {
        return false;
    }
    bool exists = statx(fd, ".", 0, 0, &dir) == 0 && statx(fd, "..", 0, 0, &parent) == 0;
    (void)close(fd);
    if (!exists) {
        return false;
    }
    if ((dir.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) != 0) {
        return (dir.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    }
    return dir.stx_dev_major != parent.stx_dev_major || dir.stx_dev_minor != parent.stx_dev_minor;
}
