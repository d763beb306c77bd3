/* SPDX-License-Identifier: Apache-2.0
 *
 * os/internal: the struct behind an os env and what its files call of each other; private to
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

/* Remembers errno for os_last_error_text and maps it. */
COLD int os_fail(void);
int os_fail_with(int errnum);
/* The same for libuv's and getaddrinfo's numbers (negative). */
int os_fail_uv(int status);

/* ---- thread.c ---- */

/* For how long this thread wants to run when it is woken (Linux 6.12; before, and where it is
 * refused, nothing happens).  Who wants less has its turn sooner on a busy machine, with the same
 * share of it: a write wakes threads five times on its way through three members, and each time
 * waited behind the full slices of whoever computes. */
enum { OS_SLICE_SHORT_NS = 100000, OS_SLICE_DEFAULT = 0, OS_NICE_MAX = 19 };
/* Who yields to all others (os_lower_priority) keeps the default. */
void os_thread_slice_set(uint64_t ns);
/* 0: unknown. */
uint64_t os_thread_slice(void);

/* With all signals blocked: they belong to the main loop's thread. */
MUST_USE int os_pthread_create(pthread_t *out, const char *name, void *(*run)(void *arg),
                               void *arg);

/* ---- disk.c ---- */

struct os_disk {
    struct env_disk base;
    bool no_sync;
};

void os_disk_init(struct os_disk *d, bool no_sync);

/* ---- srv.c ---- */

/* A whole answer of a name server.  ERR_MALFORMED, ERR_INVALID for a target that is no host name,
 * ERR_LIMIT, ERR_NOT_FOUND without records. */
MUST_USE int os_srv_parse(struct slice response, struct os_srv_list *out);
void os_srv_order(struct os_srv_list *l, uint64_t seed);

/* ---- workers.c ---- */

struct os_env;

/* Behind those of env: what connections have to send, if it is much (os/send_queue). */
enum { OS_THREAD_SEND = ENV_THREAD_COUNT, OS_THREAD_COUNT };

/* One queue, served by one thread (LOG, BACKEND) or several (WORK). */
struct os_job_queue {
    struct os_env *env;
    pthread_mutex_t mutex;
    pthread_cond_t wake;
    struct list jobs;
    unsigned idle; /* threads that wait */
    bool is_stopping;
    bool is_abandoned; /* BACKUP: a job hung at the end */
    pthread_t threads[OS_WORK_THREADS_MAX];
    unsigned thread_count;
};

/* Finished jobs on their way back, filled by all lanes. */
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
    bool is_abandoned; /* a thread hangs and may come back to this memory at any time */
    struct os_job_queue queues[OS_THREAD_COUNT];
    struct os_completions done;
    int done_fd; /* eventfd: done has jobs */
    uv_poll_t done_poll;
    struct timer_heap timers;
    uv_timer_t timer;
    uint64_t timer_armed_ns; /* UINT64_MAX: not */
    uv_check_t check;
    uv_idle_t idle; /* active while something is deferred: the poll must not sleep */
    struct os_deferred_list deferred;
    struct os_deferred_list running;
    struct list inline_jobs; /* no_lanes */
};

MUST_USE int os_exec_init(struct os_env *env, const struct os_options *opts);
/* Ends the threads after their queued jobs; handles are closed with the loop. */
void os_exec_stop(struct os_env *env);
void os_exec_deinit(struct os_env *env);

/* ---- workers.c ---- */
MUST_USE int os_workers_start(struct os_env *env, unsigned work_threads);
/* False: the thread of BACKUP hangs and was left behind. */
bool os_workers_stop(struct os_env *env);
void os_worker_submit(struct os_job_queue *queue, struct env_job *job);

/* ---- host.c ---- */

/* What fits, with a NUL behind it; "" when it cannot be read. */
size_t os_small_file_read(const char *path, char *out, size_t cap);

/* ---- loop_monitor.c ---- */

struct os_loop_monitor {
    uv_prepare_t prepare;
    uint64_t start_ns;          /* of this turn; 0: the loop sleeps */
    uint64_t section_start_ns;  /* what comes now began then */
    uint64_t lap_start_ns;      /* the same of its part under way */
    uint64_t busy_ns;           /* of all turns before this one */
    uint64_t cpu_ns;            /* of the loop's thread, when ... */
    uint64_t cpu_sampled_at_ns; /* ... it had worked for so long */
    int polls_left;             /* until the next look at that */
    uint64_t longest_ns;
    const char *longest_label;      /* piece of this turn */
    struct os_loop_stalls total;    /* since the start */
    struct os_loop_stalls unlogged; /* since the last line */
    uint64_t last_log_ns;
};

void os_loop_monitor_init(struct os_env *env);
/* First thing in each callback of the loop: the turn has begun. */
void os_loop_monitor_begin(struct os_env *env);
/* env_exec_ops.spent */
struct env_lap os_loop_monitor_sample(struct os_env *env, const char *label);
/* env_exec_ops.worked_ns */
uint64_t os_loop_monitor_busy_ns(const struct os_env *env);

/* ---- net ---- */

struct os_net {
    struct env_net base;
    struct list conns;
    struct list listeners;
    struct list postponed; /* may_wait, have sent something, and the turn had no time for them */
    struct env_timer postponed_timer;
    uint8_t *read_buffer;           /* OS_READ_BUFFER_BYTES */
    struct sockaddr_storage source; /* of outgoing connections; AF_UNSPEC: the kernel's choice */
    size_t offloaded_bytes;         /* with the thread that sends (os/send_queue) */
    bool is_closing;                /* no callbacks any more */
};

void os_net_init(struct os_env *env);
/* Closes everything without callbacks; the loop must run until the handles are closed. */
void os_net_close_all(struct os_env *env);
void os_net_deinit(struct os_env *env);

/* ---- env.c ---- */

void os_rand_fill(void *out, size_t len);

struct os_signal {
    uv_signal_t handle; /* first: handles are found by it */
    struct os_env *env;
    int signo; /* 0: free */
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
    uv_timer_t run_timer; /* os_loop_run_for */
    bool is_stopping;
    pthread_t owner;
    struct os_signal signals[OS_SIGNALS_MAX];
};

static inline struct os_env *os_env_of(struct env *env)
{
    return container_of(env, struct os_env, base);
}

static inline struct os_env *os_env_of_exec(struct env_exec *e)
{
    return container_of(e, struct os_env, exec.base);
}

static inline struct os_env *os_env_of_net(struct env_net *n)
{
    return container_of(n, struct os_env, net.base);
}

static inline void os_assert_owner(const struct os_env *env)
{
    ensure(pthread_equal(pthread_self(), env->owner));
}

uint64_t os_mono_ns(void);

#endif
