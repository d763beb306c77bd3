/* SPDX-License-Identifier: Apache-2.0
 *
 * Interfaces to the outside world: clock, randomness, disk, threads and timers, network.
 *
 * src/common/os implements them for production and sim/ for the simulator, where a whole member
 * runs on one thread. Each implementation embeds the interface struct as its first field. Functions
 * that can fail return 0 or a negative ERR_* code.
 *
 * THREADING MODEL
 * The main thread runs the event loop and owns all in-memory state: Raft, the key index,
 * watches, leases and connections. That state needs no locks. To do anything that blocks,
 * the main thread submits an env_job to one of these queues:
 *   WAL thread      appends to the WAL and syncs it                  one thread, FIFO
 *   backend thread  commits batches to the database file             one thread, FIFO
 *   worker pool     other blocking work, such as uncached reads      2 threads, any order
 *   network thread  TLS handshake computation                        one thread, FIFO
 *   backup thread   backup I/O, which may hang indefinitely          one thread, FIFO
 * job.run executes on that thread, and job.done then executes on the main thread. In between,
 * the job owns the data that it was given. exec, timers and net are for the main thread only.
 * Any thread may use clock, rand and disk; a file allows one writer and concurrent readers.
 * Functions check their caller with assert_thread (base/thread_role.h). The os module adds
 * private threads for large socket sends, the audit log, log compression and the name lookup of the
 * trace collector.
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
#include "base/strv.h"
#include "env/io_priority.h"

/* ---- clock ---- */

struct env_clock {
    const struct env_clock_ops *ops;
};

struct env_clock_ops {
    uint64_t (*mono_ns)(struct env_clock *c); /* monotonic, with an arbitrary origin */
    int64_t (*wall_ns)(struct env_clock *c);  /* since the Unix epoch; may jump */
};

/* ---- rand (cryptographically secure) ---- */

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
    ENV_OPEN_WRITE = 2, /* READ | WRITE opens for both */
    ENV_OPEN_CREATE = 4,
    ENV_OPEN_EXCL = 8, /* with CREATE: ERR_EXISTS if the file exists */
    ENV_OPEN_TRUNC = 16,
    /* O_DIRECT where supported; all writes must be aligned to ENV_DIRECT_ALIGN */
    ENV_OPEN_DIRECT = 32,
    /* For large sequential background writes. Data is flushed in small chunks, so that the final
     * sync does not stall other users of the disk. If the file has been unlinked, close truncates
     * it in small steps for the same reason, so it must not be open anywhere else. */
    ENV_OPEN_BACKGROUND = 64,
    /* For directories that others can write to: ERR_INVALID if the last part of the path is a
     * symbolic link, a FIFO or a device.  Never blocks on one. */
    ENV_OPEN_REGULAR = 1024,
};

enum { ENV_DIRECT_ALIGN = 4096 }; /* alignment of addresses, offsets and lengths */

enum env_lock {
    ENV_LOCK_OFD,      /* fcntl F_OFD_SETLK write lock over the whole file (WAL segments) */
    ENV_LOCK_FLOCK_EX, /* flock LOCK_EX (bolt file, writer) */
    ENV_LOCK_FLOCK_SH, /* flock LOCK_SH (bolt file, read-only tools) */
};

struct env_file_ops {
    /* Reads up to `len` bytes at `off`. *out_n < len only at the end of the file. */
    int (*read_at)(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n);
    /* Like read_at, but only from the page cache. Returns ERR_COLD if the read would or might
     * block, and may do so for a range beyond the end of the file. NULL means that nothing is ever
     * cached. */
    int (*read_cached)(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n);
    /* Asks the kernel to drop the range from the page cache, so that the next read reaches the
     * device. May be NULL. */
    void (*drop_cache)(struct env_file *f, uint64_t off, size_t len);
    /* Starts reading the range into the page cache, without waiting for it. May be NULL. */
    void (*prefetch)(struct env_file *f, uint64_t off, size_t len);
    /* Writes all `parts` consecutively at `off` (pwritev). Writes everything or returns an
     * error. */
    int (*write_at)(struct env_file *f, const struct slice *parts, size_t count, uint64_t off);
    /* fdatasync; a failure is final for the file and must not be retried */
    int (*sync_data)(struct env_file *f);
    int (*sync)(struct env_file *f); /* fsync; the same applies */
    int (*truncate)(struct env_file *f, uint64_t size);
    /* Allocates the range from 0 to `size` with fallocate, extending the file. Falls back to
     * ftruncate where that is unsupported. */
    int (*preallocate)(struct env_file *f, uint64_t size);
    int (*size)(struct env_file *f, uint64_t *out_size);
    /* Locks the file until it is closed. Returns ERR_LOCKED at once if the lock is held
     * elsewhere. */
    int (*lock)(struct env_file *f, enum env_lock kind);
    void (*close)(struct env_file *f);
    /* Checks that `path` (symbolic links are followed) still names this open file. Returns 0 if it
     * does, ERR_NOT_FOUND if the path is gone, ERR_EXISTS if it names another file, or the error of
     * stat. May be NULL. */
    int (*check_path)(struct env_file *f, const char *path);
};

struct env_stat {
    bool is_dir;
    bool is_link; /* this name is a symbolic link; the other fields describe its target */
    /* for a file: it has several hard links, or this name is a symbolic link */
    bool is_aliased;
    uint32_t mode; /* permission bits */
    uint64_t size;
    /* by the file system's clock (for NFS, the server's); 0 if unknown */
    int64_t mtime_ms;
};

/* Background work flushes, zeroes and truncates files in chunks of this size, so that a WAL sync
 * waits for at most one chunk in the disk's queue. */
enum { ENV_BACKGROUND_CHUNK_BYTES = 256 << 10 };

struct env_disk {
    const struct env_disk_ops *ops;
    struct io_priority io_priority; /* gives the WAL priority over other writes to this disk */
};

/* Paths are NUL-terminated. Relative paths start at the working directory. */
struct env_disk_ops {
    int (*open)(struct env_disk *d, const char *path, unsigned flags, uint32_t mode,
                struct env_file **out);
    /* ERR_EXISTS if it exists */
    int (*mkdir)(struct env_disk *d, const char *path, uint32_t mode);
    int (*rename)(struct env_disk *d, const char *from, const char *to);
    int (*unlink)(struct env_disk *d, const char *path);
    int (*rmdir)(struct env_disk *d, const char *path);
    int (*stat)(struct env_disk *d, const char *path, struct env_stat *out);
    /* Calls on_name for each entry except . and .., in byte order. A nonzero result stops the
     * listing and is returned. */
    int (*list)(struct env_disk *d, const char *path, int (*on_name)(void *arg, const char *name),
                void *arg);
    /* The same in any order and with constant memory, for very large directories. */
    int (*scan)(struct env_disk *d, const char *path, int (*on_name)(void *arg, const char *name),
                void *arg);
    int (*sync_dir)(struct env_disk *d, const char *path);
    /* Gives `path` the group and the group permissions of the directory `like`, and no access for
     * others. If the group cannot be set, it gets no group permissions either. A file that root
     * created also gets that directory's owner. Does not follow a symbolic link at `path`. NULL if
     * the disk has no groups. */
    int (*inherit_group)(struct env_disk *d, const char *path, const char *like);
    /* Gets the free space of the file system that contains `path`. NULL if unknown. */
    int (*free_space)(struct env_disk *d, const char *path, uint64_t *out_bytes);
    /* Called through env_disk_error. NULL if the disk gives no reasons. */
    void (*append_error)(struct env_disk *d, struct buf *error);
};

/* Appends the reason for this thread's last failed call on `d` or one of its files, such as "No
 * space left on device". Appends nothing if it is unknown. `error` may be NULL. */
static inline void env_disk_error(struct env_disk *d, struct buf *error)
{
    if (error != NULL && d->ops->append_error != NULL) {
        d->ops->append_error(d, error);
    }
}

/* Like mkdir -p, and syncs the parent of each new directory. `mode` applies only to new
 * directories. Returns ERR_NOT_DIR if a component is a file. */
int env_mkdir_all(struct env_disk *d, const char *path, uint32_t mode);
/* Syncs the parent directory, which makes the name `path` durable. A parent that is writable but
 * not readable cannot be synced. That is the administrator's choice and not an error. */
int env_sync_parent(struct env_disk *d, const char *path);
/* env_sync_parent for copies: backup repositories and saved snapshots.  Succeeds on file systems
 * that cannot sync a directory (some SMB mounts return EINVAL).  Never for a data directory. */
int env_sync_parent_of_copy(struct env_disk *d, const char *path);
/* Appends the whole file to `out`. Returns ERR_TOO_LARGE if it exceeds `max` bytes. */
int env_read_file(struct env_disk *d, const char *path, size_t max, struct buf *out);
/* Replaces a file atomically and durably: writes and syncs PATH.tmp, renames it, and syncs the
 * directory. */
int env_write_file(struct env_disk *d, const char *path, struct slice content, uint32_t mode);
/* Returns whether stat succeeds on `path`. */
bool env_exists(struct env_disk *d, const char *path);
struct strv;
/* Appends the names of a directory's entries to `out`, in byte order. */
int env_list_names(struct env_disk *d, const char *path, struct strv *out);
/* Removes a large file that is not open anywhere, freeing it in small steps (see
 * ENV_OPEN_BACKGROUND). Gigabytes take seconds, so do not call it on the main thread or the WAL
 * thread. */
int env_remove_large(struct env_disk *d, const char *path);
/* Like rm -rf: does not follow symbolic links, and succeeds if `path` does not exist. */
int env_remove_all(struct env_disk *d, const char *path);
/* Copies `from` into the empty file `to`, without syncing. Preallocates first, so a full disk fails
 * before any write. on_bytes (may be NULL) receives the size of each copied chunk. */
int env_file_copy(struct env_file *from, struct env_file *to, void (*on_bytes)(void *arg, size_t n),
                  void *arg);
/* Joins two paths with one slash. The caller frees the result with mem_free. */
char *env_path_join(const char *a, const char *b);
/* Returns the parent directory of `path`, or "." if it has no slash. The caller frees the result
 * with mem_free. */
char *env_path_dir(const char *path);
/* Returns `path` or its nearest existing ancestor. The caller frees it. */
char *env_path_existing(struct env_disk *d, const char *path);

/* ---- exec: threads, jobs, timers ---- */

/* The thread or pool that runs a job. See the threading model above. */
enum env_thread {
    ENV_THREAD_WAL,     /* WAL appends and syncs */
    ENV_THREAD_BACKEND, /* database commits */
    ENV_THREAD_WORKER,  /* all other blocking work */
    ENV_THREAD_NET,     /* computation that connections wait for; must not block */
    ENV_THREAD_BACKUP,  /* backup I/O; a job may hang, even at shutdown */
    ENV_THREAD_COUNT,
};

/* A background job, embedded in the caller's struct. exec owns it from submit until `done` is
 * called. */
struct env_job {
    struct list_node node;
    void (*run)(struct env_job *job); /* called on the selected thread */
    /* called on the main thread; may free or resubmit the job */
    void (*done)(struct env_job *job);
};

/* A one-shot timer, embedded in the caller's struct. Zero it and set `fire` before use. */
struct env_timer {
    struct list_node node;             /* private to the implementation */
    void (*fire)(struct env_timer *t); /* called on the main thread */
    struct heap_node heap;             /* private to the implementation */
    bool is_active;
};

struct env_exec {
    const struct env_exec_ops *ops;
};

/* Timing of one piece of work on the main thread. */
struct env_lap {
    uint64_t now_ns;     /* monotonic time at its end */
    uint64_t elapsed_ns; /* 0 if the implementation does not measure */
};

struct env_exec_ops {
    /* Queues a job. Never blocks or fails, so callers must bound their number of jobs. */
    void (*submit)(struct env_exec *e, enum env_thread thread, struct env_job *job);
    /* Fires `t` once after `delay_ms`. Starting an active timer reschedules it. */
    void (*timer_start)(struct env_exec *e, struct env_timer *t, uint64_t delay_ms);
    void (*timer_stop)(struct env_exec *e, struct env_timer *t);
    /* Calls fn(arg) once on the main thread at the end of this loop iteration, after all ready
     * events. This is how work is batched. A call deferred from a deferred call runs in the next
     * iteration. It cannot be canceled. */
    void (*defer)(struct env_exec *e, void (*fn)(void *arg), void *arg);
    /* May be NULL. See env_record_lap. */
    struct env_lap (*lap)(struct env_exec *e, const char *label);
    /* May be NULL. See env_busy_ns. */
    uint64_t (*busy_ns)(struct env_exec *e);
};

/* ---- net: byte streams ---- */

struct env_conn;
struct env_listener;

struct env_conn_events {
    /* Data has arrived. `bytes` is valid only during the call. */
    void (*on_data)(void *arg, struct slice bytes);
    /* The peer has half-closed the connection and sends no more data. */
    void (*on_eof)(void *arg);
    /* `queued` has dropped to 0. Need not follow a write that the kernel accepted at once. */
    void (*on_drain)(void *arg);
    /* The last event, delivered exactly once after close or an error. `err` is 0 after a local
     * close. The connection is freed when this returns. */
    void (*on_close)(void *arg, int err);
};

struct env_conn {
    const struct env_conn_ops *ops;
    /* set by the owner on accept; may be replaced later (TLS) */
    const struct env_conn_events *events;
    void *arg;
    /* While connecting: the error that a timeout would give now, which names the stage. */
    int timeout_err;
    bool is_monitored; /* set by the owner: lost packets are a symptom (os/symptoms.h) */
};

/* Keeps the bytes of a zero-copy write valid. `release` is called on the main thread when they are
 * no longer needed. */
struct env_lent_buf {
    void (*release)(struct env_lent_buf *k);
};

struct env_conn_ops {
    /* Sends what the kernel accepts now and copies the rest. Errors are reported through on_close.
     * Pass all output of a loop iteration in one call, which costs one system call. */
    void (*write)(struct env_conn *c, const struct slice *parts, size_t count);
    /* Like write, but without copying, for large data. The bytes and the `parts` array must stay
     * valid until `lent` is released, which may happen before this returns. May be NULL. */
    void (*write_zero_copy)(struct env_conn *c, const struct slice *parts, size_t count,
                            struct env_lent_buf *lent);
    /* Returns the bytes queued after the data that is being sent. The caller must bound them
     * (LIMIT_CONN_OUT_BYTES). */
    size_t (*queued)(struct env_conn *c);
    /* Returns the written bytes that the peer's kernel has not acknowledged. May be NULL. */
    size_t (*undelivered)(struct env_conn *c);
    void (*read_pause)(struct env_conn *c);
    void (*read_resume)(struct env_conn *c);
    /* Shuts down the sending side after the queued data. Reading continues, and close must still be
     * called. */
    void (*half_close)(struct env_conn *c);
    /* Flushes queued data for at most `flush_ms`, then closes. on_close follows. A second call
     * with 0 ends the flush. */
    void (*close)(struct env_conn *c, uint64_t flush_ms);
    /* Returns "127.0.0.1:34567", "[::1]:1", or "@" for a Unix socket. Valid as long as the
     * connection. */
    const char *(*peer_name)(struct env_conn *c);
};

struct env_listener {
    const struct env_listener_ops *ops;
};

struct env_listener_ops {
    void (*close)(struct env_listener *l);
    /* Returns the bound host:port, with port 0 resolved, or the socket's path. */
    const char *(*local_name)(struct env_listener *l);
    /* Pauses or resumes accepting. While paused, new connections wait in the backlog. */
    void (*set_paused)(struct env_listener *l, bool is_paused);
};

struct env_net {
    const struct env_net_ops *ops;
};

struct env_listen_options {
    bool reuse_port;
    bool reuse_address; /* ignored by the os module, which always sets SO_REUSEADDR */
    bool is_ipv6_only;
};

/* A check whether an IP address belongs to a DNS name. The caller owns it and sets on_done. */
struct env_name_check {
    void (*on_done)(struct env_name_check *c, bool is_match);
    void *state; /* not NULL while the check runs */
};

struct env_net_ops {
    /* Listens on `addr`: "127.0.0.1:2379", "[::1]:2379", "localhost:0" or "unix:/path". The socket
     * is listening on return. on_accept must set `events` and `arg` of each new connection. On
     * EMFILE, accepting pauses and resumes later. */
    int (*listen)(struct env_net *n, const char *addr, const struct env_listen_options *opts,
                  void (*on_accept)(void *arg, struct env_conn *conn), void *arg,
                  struct env_listener **out);
    /* Resolves `addr` and connects asynchronously, both within `timeout_ms`. The first event is
     * on_drain on success and on_close on failure. If this returns an error, no events follow. */
    int (*connect)(struct env_net *n, const char *addr, uint64_t timeout_ms,
                   const struct env_conn_events *events, void *arg, struct env_conn **out);
    /* Checks by forward and reverse lookup whether `ip` has one of `names`. Both are copied. "*.x"
     * matches any reverse name under x. Unless this returns an error, on_done follows from the loop.
     * May be NULL if there is no DNS. */
    int (*name_check_start)(struct env_net *n, const char *ip, const struct strv *names,
                            struct env_name_check *c);
    /* Ends a running check without calling on_done. */
    void (*name_check_cancel)(struct env_net *n, struct env_name_check *c);
};

/* ---- the complete environment ---- */

struct env {
    struct env_clock *clock;
    struct env_rand *rand;
    struct env_disk *disk;
    struct env_exec *exec;
    struct env_net *net;
};

/* Attributes the main thread's time since the previous call, or since it woke up, to `label`, and
 * returns that time. Used to explain loop stalls and to account for the cost of each client.
 *
 * `label` must be a string constant. With NULL the lap is measured, but attributed to the next
 * label. */
static inline struct env_lap env_record_lap(const struct env *e, const char *label)
{
    if (e->exec->ops->lap != NULL) {
        return e->exec->ops->lap(e->exec, label);
    }
    return (struct env_lap){.now_ns = e->clock->ops->mono_ns(e->clock)};
}

/* Returns the total time that the event loop has been busy, or 0 if the implementation does not
 * measure it. */
static inline uint64_t env_busy_ns(const struct env *e)
{
    return e->exec->ops->busy_ns != NULL ? e->exec->ops->busy_ns(e->exec) : 0;
}

/* Returns the monotonic clock in milliseconds. */
static inline uint64_t env_mono_ms(struct env *e)
{
    return e->clock->ops->mono_ns(e->clock) / 1000000;
}

#endif
