/* SPDX-License-Identifier: Apache-2.0
 *
 * env/env: the outside world as five small tables of function pointers: clock, rand, disk, exec,
 * net.
 *
 * Problem     A whole member must run in one thread over simulated time, disks and networks, with
 *             the same code that serves users. So nothing but src/common/os calls the kernel.
 * Design      Each table is a struct with an ops pointer, embedded first in the implementation's
 *             own struct (os/ and sim/ implement each once). Disk calls are synchronous and made on
 *             the log, backend and work threads (or at start-up); exec moves work there and back.
 * Thread      disk: any thread, one caller a file for writes, concurrent read_at allowed. exec,
 *             timers and net: the main loop only; job.run is called on the lane's thread.
 * Failure     int 0 / ERR_*. A failed sync is final for the file: the caller must not try again.
 */
#ifndef ENV_ENV_H
#define ENV_ENV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/slice.h"
#include "env/io_priority.h"

/* ---- clock ---- */

struct env_clock {
    const struct env_clock_ops *ops;
};

struct env_clock_ops {
    uint64_t (*mono_ns)(struct env_clock *c); /* never goes back; zero point unknown */
    int64_t (*wall_ns)(struct env_clock *c);  /* since the epoch, may jump */
};

/* ---- rand (secrets allowed) ---- */

struct env_rand {
    const struct env_rand_ops *ops;
};

struct env_rand_ops {
    void (*fill)(struct env_rand *r, void *out, size_t len);
};

/* ---- disk ---- */

struct env_file {
    const struct env_file_ops *ops;
};

enum env_open_flag {
    ENV_OPEN_READ = 1,
    ENV_OPEN_WRITE = 2, /* READ|WRITE for both */
    ENV_OPEN_CREATE = 4,
    ENV_OPEN_EXCL = 8, /* with CREATE: ERR_EXISTS if there */
    ENV_OPEN_TRUNC = 16,
    ENV_OPEN_DIRECT = 32, /* past the kernel's memory if it can: ENV_DIRECT_ALIGN for all writes */
    /* Much will be written, one piece behind the other: it goes to the disk in small steps, or the
     * sync at the end would keep everybody else there waiting for all of it. For the same reason
     * close frees it in small steps if it has no name any more: nobody else may have it open. */
    ENV_OPEN_BACKGROUND = 64,
    /* For directories that others can write to: ERR_INVALID if the last part of the path is a
     * symbolic link, a FIFO or a device.  Never blocks on one. */
    ENV_OPEN_REGULAR = 1024,
};

enum { ENV_DIRECT_ALIGN = 4096 }; /* of addresses, offsets and lengths */

enum env_lock {
    ENV_LOCK_OFD,      /* fcntl F_OFD_SETLK write lock over the whole file (WAL segments) */
    ENV_LOCK_FLOCK_EX, /* flock LOCK_EX (bolt file, writer) */
    ENV_LOCK_FLOCK_SH, /* flock LOCK_SH (bolt file, read-only tools) */
};

struct env_file_ops {
    /* Reads up to len bytes; *out_n < len only at the end of the file. */
    int (*read_at)(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n);
    /* read_at of what is in memory already: ERR_COLD rather than wait for the device, and also when
     * that cannot be told.  NULL: always cold. */
    int (*read_cached)(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n);
    /* Reading it again asks the device, as far as the kernel can be told so.  May be NULL. */
    void (*drop_cache)(struct env_file *f, uint64_t off, size_t len);
    /* It will be read soon: the device may begin with it.  Waits for next to nothing.  May be NULL. */
    void (*prefetch)(struct env_file *f, uint64_t off, size_t len);
    /* Writes all slices one behind the other at off (pwritev); all or an error. */
    int (*write_at)(struct env_file *f, const struct slice *parts, size_t count, uint64_t off);
    int (*sync_data)(struct env_file *f); /* fdatasync */
    int (*sync)(struct env_file *f);      /* fsync */
    int (*truncate)(struct env_file *f, uint64_t size);
    /* fallocate from 0 to size, extends the file; falls back to ftruncate where unsupported. */
    int (*preallocate)(struct env_file *f, uint64_t size);
    int (*size)(struct env_file *f, uint64_t *out_size);
    /* Does not wait: ERR_LOCKED when another holder has it. Released by close. */
    int (*lock)(struct env_file *f, enum env_lock kind);
    void (*close)(struct env_file *f);
    /* Checks that `path` (symbolic links are followed) still names this open file. Returns 0 if it does,
     * ERR_NOT_FOUND if the path is gone, ERR_EXISTS if it names another file, or the error of stat. May be NULL. */
    int (*check_path)(struct env_file *f, const char *path);
};

struct env_stat {
    bool is_dir;
    bool is_link;    /* this name is a symbolic link; the other fields describe its target */
    bool is_aliased; /* of a file: it has a hard link, or this name is a symbolic one */
    uint32_t mode;   /* permission bits */
    uint64_t size;
    int64_t mtime_ms; /* by the clock of who keeps it (a share: the server's); 0: not known */
};

struct env_disk {
    const struct env_disk_ops *ops;
    struct io_priority io_priority; /* of the log, before all else that is written */
};

/* Paths are NUL-terminated; relative ones are relative to the working directory. */
struct env_disk_ops {
    int (*open)(struct env_disk *d, const char *path, unsigned flags, uint32_t mode,
                struct env_file **out);
    int (*mkdir)(struct env_disk *d, const char *path, uint32_t mode); /* ERR_EXISTS if there */
    int (*rename)(struct env_disk *d, const char *from, const char *to);
    int (*unlink)(struct env_disk *d, const char *path);
    int (*rmdir)(struct env_disk *d, const char *path);
    int (*stat)(struct env_disk *d, const char *path, struct env_stat *out);
    /* Names sorted bytewise, without . and ..; on_name returning non-zero stops with that value. */
    int (*list)(struct env_disk *d, const char *path, int (*on_name)(void *arg, const char *name),
                void *arg);
    int (*sync_dir)(struct env_disk *d, const char *path);
    /* Gives `path` the group and the group permissions of the directory `like`, and no access for
     * others.  If the group cannot be set, it gets no group permissions either.  What root created
     * also gets that directory's owner.  Does not follow a symbolic link at `path`.  NULL: the disk has no groups. */
    int (*inherit_group)(struct env_disk *d, const char *path, const char *like);
    /* Bytes that can still be written where path is.  NULL: nobody knows. */
    int (*free_space)(struct env_disk *d, const char *path, uint64_t *out_bytes);
    /* Why the last failed call on this thread failed, for people: "No space left on device". */
    const char *(*last_error_text)(struct env_disk *d);
};

/* mkdir -p with this mode for the directories it makes, durably; existing ones are fine. */
int env_mkdir_all(struct env_disk *d, const char *path, uint32_t mode);
/* Makes the name of path durable.  A parent that may be written to but not read cannot be synced,
 * which is no error: it is the administrator's, not ours. */
int env_sync_parent(struct env_disk *d, const char *path);
/* env_sync_parent for copies: backup repositories and saved snapshots.  Succeeds on file systems
 * that cannot sync a directory (some SMB mounts return EINVAL).  Never for a data directory. */
int env_sync_parent_of_copy(struct env_disk *d, const char *path);
/* The whole file into out (appended); ERR_TOO_LARGE above max. */
int env_read_file(struct env_disk *d, const char *path, size_t max, struct buf *out);
/* Writes tmp, syncs, renames over path, syncs the directory: the file appears whole or not at all.
 */
int env_write_file(struct env_disk *d, const char *path, struct slice content, uint32_t mode);
bool env_exists(struct env_disk *d, const char *path);
struct strv;
/* What is in a directory, added to *out. */
int env_list_names(struct env_disk *d, const char *path, struct strv *out);
/* A file that may be large and that nobody else has open: freed in small steps, as ENV_OPEN_BACKGROUND says.
 * Gigabytes take seconds: not on the main loop, nor on the log's lane. */
int env_remove_large(struct env_disk *d, const char *path);
/* rm -r: of a link the link goes, and not what it points to.  Nothing there is fine. */
int env_remove_all(struct env_disk *d, const char *path);
/* All of from into an empty file; not synced.  Its room is taken first: a disk that is too small is
 * told before anything is written.  on_bytes (may be NULL): so much more is done. */
int env_file_copy(struct env_file *from, struct env_file *to, void (*on_bytes)(void *arg, size_t n),
                  void *arg);
/* Before upkeep reads it: on a quick disk the kernel is to fetch that and no more.  The half megabyte that
 * it reads ahead takes longer than all of a put there, and once it has begun it goes on by itself. */
void env_prefetch(struct env_disk *d, struct env_file *f, uint64_t off, size_t len);
/* read_at so, in steps of env/io_priority, between which others have the core. */
int env_read_background(struct env_disk *d, struct env_file *f, void *dst, size_t len, uint64_t off,
                        size_t *out_n);
/* a/b joined with one slash, freed by the caller. */
char *env_path_join(const char *a, const char *b);
/* Everything before the last slash ("." if none), freed by the caller. */
char *env_path_dir(const char *path);

/* ---- exec: threads, jobs, timers ---- */

enum env_thread {
    ENV_THREAD_WAL,     /* WAL append and sync: one at a time, in order */
    ENV_THREAD_BACKEND, /* bolt commits: one thread, in order */
    ENV_THREAD_WORKER,  /* anything else that blocks: a few threads, any order */
    ENV_THREAD_NET,     /* arithmetic that connections wait for: one thread, in order, no waits */
    ENV_THREAD_BACKUP, /* one thread that yields to all others, in order; may hang, even at the end */
    ENV_THREAD_COUNT,
};

/* Embedded in the caller's struct; owned by exec between submit and done. */
struct env_job {
    struct list_node node;
    void (*run)(struct env_job *job);  /* on the lane's thread */
    void (*done)(struct env_job *job); /* on the main loop; may free or submit the job again */
};

struct env_timer {
    struct list_node node;             /* of the implementation */
    void (*fire)(struct env_timer *t); /* on the main loop */
    struct heap_node heap;             /* of the implementation */
    bool is_active;
};

struct env_exec {
    const struct env_exec_ops *ops;
};

/* A piece of the main loop's work. */
struct env_lap {
    uint64_t now_ns;     /* where it ends */
    uint64_t elapsed_ns; /* 0 where nobody counts */
};

struct env_exec_ops {
    /* Never blocks and never fails: the callers bound the number of their jobs. */
    void (*submit)(struct env_exec *e, enum env_thread thread, struct env_job *job);
    /* One shot, delay_ms from now; starting an active timer moves it. */
    void (*timer_start)(struct env_exec *e, struct env_timer *t, uint64_t delay_ms);
    void (*timer_stop)(struct env_exec *e, struct env_timer *t);
    /* fn(arg) once, on the main loop, after the events that are ready now have been handled
     * (the end of this turn): where a batch is stepped and written. */
    void (*defer)(struct env_exec *e, void (*fn)(void *arg), void *arg);
    /* May be NULL; see env_record_lap. */
    struct env_lap (*lap)(struct env_exec *e, const char *label);
    /* May be NULL; see env_busy_ns. */
    uint64_t (*busy_ns)(struct env_exec *e);
};

/* ---- net: byte streams ---- */

struct env_conn;
struct env_listener;

struct env_conn_events {
    /* Bytes are borrowed until the call returns. */
    void (*on_data)(void *arg, struct slice bytes);
    /* The peer half-closed its side (no more data). */
    void (*on_eof)(void *arg);
    /* All queued bytes have been handed to the kernel. */
    void (*on_drain)(void *arg);
    /* Last event, always exactly once after conn_close or an error; err 0 for our own close.
     * The conn is gone when this returns. */
    void (*on_close)(void *arg, int err);
};

struct env_conn {
    const struct env_conn_ops *ops;
    const struct env_conn_events *events; /* set by the owner at accept, may be changed (TLS) */
    void *arg;
};

/* Bytes that stay where they are until whoever took them lets them go: on the main loop, always. */
struct env_pinned_buf {
    void (*release)(struct env_pinned_buf *k);
};

struct env_conn_ops {
    /* Takes the bytes (writes at once what the kernel takes, copies the rest); after an error the
     * conn reports on_close.  Call with everything a turn produced: one call, one system call. */
    void (*write)(struct env_conn *c, const struct slice *parts, size_t count);
    /* The same without a copy, for much: parts, too, stay until kept is dropped, which may be at once.
     * NULL: there is only write. */
    void (*write_zero_copy)(struct env_conn *c, const struct slice *parts, size_t count,
                            struct env_pinned_buf *pinned);
    /* Bytes that wait behind what is being sent: the caller's bound (LIMIT_CONN_OUT_BYTES). */
    size_t (*queued)(struct env_conn *c);
    void (*read_pause)(struct env_conn *c);
    void (*read_resume)(struct env_conn *c);
    /* We send no more: the other side sees the end behind what was written.  Reading goes on, and
     * close is owed as ever. */
    void (*half_close)(struct env_conn *c);
    /* Flushes what is queued (for at most flush_ms), then closes; on_close follows. */
    void (*close)(struct env_conn *c, uint64_t flush_ms);
    /* "127.0.0.1:34567", "[::1]:1", "@" for unix; valid while the conn is. */
    const char *(*peer_name)(struct env_conn *c);
};

struct env_listener {
    const struct env_listener_ops *ops;
};

struct env_listener_ops {
    void (*close)(struct env_listener *l);
    /* host:port really bound (port 0 resolved), or the socket's path. */
    const char *(*local_name)(struct env_listener *l);
    /* While held nothing is accepted: who connects waits, and is served when it is let go. */
    void (*set_paused)(struct env_listener *l, bool is_paused);
};

struct env_net {
    const struct env_net_ops *ops;
};

struct env_listen_options {
    bool reuse_port;
    bool reuse_address;
    bool is_ipv6_only;
};

struct env_net_ops {
    /* addr: "127.0.0.1:2379", "[::1]:2379", "localhost:0", "unix:/path". The socket is bound and
     * listening at return; accepts start with on_accept, which sets events and arg of the new conn.
     * EMFILE while accepting is survived: accepting pauses and goes on later. */
    int (*listen)(struct env_net *n, const char *addr, const struct env_listen_options *opts,
                  void (*on_accept)(void *arg, struct env_conn *conn), void *arg,
                  struct env_listener **out);
    /* Resolves and connects; events->on_drain is the first event when connected, on_close when it
     * failed.  timeout_ms bounds both. */
    int (*connect)(struct env_net *n, const char *addr, uint64_t timeout_ms,
                   const struct env_conn_events *events, void *arg, struct env_conn **out);
};

/* ---- all of it ---- */

struct env {
    struct env_clock *clock;
    struct env_rand *rand;
    struct env_disk *disk;
    struct env_exec *exec;
    struct env_net *net;
};

/* Says what the main loop has done since the last call, or since it woke up: for whoever looks for
 * long turns, and for whoever counts what each client costs.  what lives for ever; NULL: a part of
 * something that is said later. */
static inline struct env_lap env_record_lap(const struct env *e, const char *label)
{
    if (e->exec->ops->lap != NULL) {
        return e->exec->ops->lap(e->exec, label);
    }
    return (struct env_lap){.now_ns = e->clock->ops->mono_ns(e->clock)};
}

/* How long the main loop has worked since its start; 0 where nobody counts. */
static inline uint64_t env_busy_ns(const struct env *e)
{
    return e->exec->ops->busy_ns != NULL ? e->exec->ops->busy_ns(e->exec) : 0;
}

static inline uint64_t env_mono_ms(struct env *e)
{
    return e->clock->ops->mono_ns(e->clock) / 1000000;
}

#endif
