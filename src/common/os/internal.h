/* SPDX-License-Identifier: Apache-2.0
 *
 * The structs behind an os environment, and the functions that its files share. Private to
 * src/common/os.
 */
#ifndef OS_INTERNAL_H
#define OS_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <uv.h>

#include "base/buf.h"
#include "env/env.h"
#include "env/timer_heap.h"
#include "os/os.h"

enum { OS_SIGNALS_MAX = 8 };

/* ---- errors.c ---- */

/* Records errno for os_append_errno and returns the matching ERR_* code. */
COLD int os_fail(void);
/* Like os_fail, for the given errno value. */
int os_fail_with(int errnum);
/* Like os_fail, for the status of getaddrinfo. */
int os_fail_lookup(int status);
/* Returns the recorded errno value: 0 if there is none, negative for a DNS failure. */
int os_last_errno(void);
/* Like os_fail, and records `path` as the subject (base/error_text.h). */
int os_fail_path(const char *path);
/* Counts the open file descriptors. */
uint64_t os_open_fds(void);
/* Like os_append_errno, but keeps libc's capital first letter. */
void os_append_strerror(struct buf *error);

/* ---- thread.c ---- */

/* Scheduler time slices. On a busy machine, a thread with a shorter slice runs sooner after it
 * wakes, and gets the same CPU share. A write wakes threads five times on its way through three
 * members, and each wakeup would otherwise wait for the full slices of other threads. */
enum { OS_SLICE_SHORT_NS = 100000, OS_SLICE_DEFAULT = 0, OS_NICE_MAX = 19 };
/* Requests a time slice for this thread. Has no effect before Linux 6.12 or if the kernel rejects
 * it. A thread at the lowest priority (os_lower_priority) keeps the default. */
void os_thread_slice_set(uint64_t ns);

/* Starts a named thread that blocks all signals except faults, so the main thread receives them. */
MUST_USE int os_pthread_create(pthread_t *out, const char *name, void *(*run)(void *arg),
                               void *arg);

/* ---- disk.c ---- */

struct os_disk {
    struct env_disk base;
    bool no_sync;
};

/* Initializes the disk interface. With `no_sync`, all syncs do nothing. */
void os_disk_init(struct os_disk *d, bool no_sync);

/* ---- dns_srv.c ---- */

/* Parses a complete DNS response. Returns ERR_MALFORMED, ERR_INVALID if a target is not a host
 * name, ERR_LIMIT above OS_SRV_MAX records, or ERR_NOT_FOUND if there are none. */
MUST_USE int os_srv_parse(struct slice response, struct os_srv_list *out);
/* Sorts records by priority, and shuffles those of equal priority by weight (RFC 2782). */
void os_srv_order(struct os_srv_list *l, uint64_t seed);

/* ---- exec.c ---- */

struct os_env;

/* Extends enum env_thread with the thread that sends large writes (send_queue.c). */
enum { OS_THREAD_SEND = ENV_THREAD_COUNT, OS_THREAD_COUNT };

/* A job queue, served by one thread or, for the worker pool, by several. */
struct os_job_queue {
    struct os_env *env;
    pthread_mutex_t mutex;
    pthread_cond_t wake;
    struct list jobs;
    unsigned idle; /* number of waiting threads */
    bool is_stopping;
    bool is_abandoned; /* backup thread only: a job hung during shutdown */
    pthread_t threads[OS_WORK_THREADS_MAX];
    unsigned thread_count;
};

/* Finished jobs of all queues, waiting for their `done` callback. */
struct os_completions {
    pthread_mutex_t mutex;
    struct list jobs;
};

struct os_deferred {
    void (*fn)(void *arg);
    void *arg;
};

struct os_deferred_list {
    struct os_deferred *items;
    size_t len;
    size_t cap;
};

struct os_exec {
    struct env_exec base;
    bool has_workers;
    bool is_abandoned; /* a hung thread may still access this memory, so it is never freed */
    struct os_job_queue queues[OS_THREAD_COUNT];
    struct os_completions done;
    int done_fd; /* eventfd that signals completions */
    uv_poll_t done_poll;
    struct timer_heap timers;
    uv_timer_t timer;
    uint64_t timer_armed_ns; /* deadline for which `timer` is armed, or UINT64_MAX */
    uv_check_t check;
    uv_idle_t idle; /* active while calls are deferred, so that the poll does not sleep */
    struct os_deferred_list deferred;
    struct os_deferred_list running;
    struct list inline_jobs; /* with no_workers: jobs to run on the main thread */
};

/* Initializes timers, deferred calls and job queues, and starts the threads. */
MUST_USE int os_exec_init(struct os_env *env, const struct os_options *opts);
/* Runs the queued jobs and stops the threads. libuv handles are closed later, with the loop. */
void os_exec_stop(struct os_env *env);
/* Frees the remaining resources after the loop has been closed. */
void os_exec_deinit(struct os_env *env);

/* ---- workers.c ---- */
/* Starts `work_threads` threads for the worker pool and one for every other queue. */
MUST_USE int os_workers_start(struct os_env *env, unsigned work_threads);
/* Drains the queues and joins the threads. Returns false if the backup thread hung and was
 * abandoned. */
bool os_workers_stop(struct os_env *env);
/* Makes the loop call the job's `done`. Thread: any. */
void os_job_complete(struct os_env *env, struct env_job *job);
/* Appends a job to the queue and wakes one of its threads. */
void os_worker_submit(struct os_job_queue *queue, struct env_job *job);

/* ---- host.c ---- */

/* Reads up to cap - 1 bytes of a file and appends a NUL. Returns the length, or 0 on failure. */
size_t os_small_file_read(const char *path, char *out, size_t cap);

/* ---- loop_monitor.c ---- */

struct os_loop_monitor {
    uv_prepare_t prepare;
    uint64_t start_ns;          /* start of this iteration; 0 while the loop sleeps */
    uint64_t section_start_ns;  /* time of the last labeled sample */
    uint64_t lap_start_ns;      /* time of the last sample, labeled or not */
    uint64_t busy_ns;           /* total duration of all earlier iterations */
    uint64_t cpu_ns;            /* the thread's CPU time when it was last read */
    uint64_t cpu_sampled_at_ns; /* value of busy_ns at that moment */
    int polls_left;             /* until the CPU time is read again */
    uint64_t longest_ns;
    const char *longest_label;      /* label of this iteration's longest section */
    struct os_loop_stalls total;    /* since startup */
    struct os_loop_stalls unlogged; /* since the last log line */
    uint64_t last_log_ns;
};

/* Starts monitoring the loop. */
void os_loop_monitor_init(struct os_env *env);
/* Marks the start of an iteration, unless already marked. Loop callbacks call it first. */
void os_loop_monitor_begin(struct os_env *env);
/* Implements env_exec_ops.lap. */
struct env_lap os_loop_monitor_sample(struct os_env *env, const char *label);
/* Implements env_exec_ops.busy_ns. */
uint64_t os_loop_monitor_busy_ns(const struct os_env *env);

/* ---- net ---- */

struct os_net {
    struct env_net base;
    struct list conns;
    struct list listeners;
    struct list postponed; /* readable connections for which the iteration had no time left */
    struct env_timer postponed_timer;
    uint8_t *read_buffer; /* OS_READ_BUFFER_BYTES */
    /* local address of outgoing connections; AF_UNSPEC lets the kernel choose */
    struct sockaddr_storage source;
    socklen_t source_len;
    struct list names;      /* of struct os_name */
    size_t offloaded_bytes; /* bytes handed to the send thread (send_queue.c) */
    bool is_closing;        /* shutting down: callbacks are suppressed */
};

/* Initializes the network interface. */
void os_net_init(struct os_env *env);
/* Closes all connections and listeners without callbacks. The loop must then run until their
 * handles are closed. */
void os_net_close_all(struct os_env *env);
/* Frees the read buffer and the names. Everything must be closed. */
void os_net_deinit(struct os_env *env);

/* ---- env.c ---- */

/* Fills `out` from getrandom(2). Aborts on failure. */
void os_rand_fill(void *out, size_t len);

struct os_signal {
    uv_signal_t handle; /* first field, so that a handle leads to its struct */
    struct os_env *env;
    int signo; /* 0 marks a free slot */
    bool is_closing;
    void (*cb)(void *arg, int signo);
    void *arg;
};

struct os_env {
    struct env base;
    struct env_clock clock;
    struct env_rand rand;
    struct os_disk disk;
    struct os_exec exec;
    struct os_loop_monitor monitor;
    struct os_net net;
    uv_loop_t loop;
    uv_async_t stop_async;
    uv_timer_t run_timer; /* for os_loop_run_for */
    uint64_t sampled_ms;  /* by os_symptoms_sample */
    bool is_stopping;
    pthread_t owner;
    struct os_signal signals[OS_SIGNALS_MAX];
};

/* Returns the os_env that contains this env. */
static inline struct os_env *os_env_of(struct env *env)
{
    return container_of(env, struct os_env, base);
}

/* Returns the os_env that contains this exec interface. */
static inline struct os_env *os_env_of_exec(struct env_exec *e)
{
    return container_of(e, struct os_env, exec.base);
}

/* Returns the os_env that contains this net interface. */
static inline struct os_env *os_env_of_net(struct env_net *n)
{
    return container_of(n, struct os_env, net.base);
}

/* Asserts that the caller is the thread that created `env`. */
static inline void os_assert_owner(const struct os_env *env)
{
    ensure(pthread_equal(pthread_self(), env->owner));
}

/* Returns CLOCK_MONOTONIC in nanoseconds. */
uint64_t os_mono_ns(void);

#endif
