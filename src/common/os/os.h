/* SPDX-License-Identifier: Apache-2.0
 *
 * The Linux implementation of env/env.h, and other host services for the programs.
 *
 * An os environment is one libuv loop, owned by the thread that created it, plus the threads listed
 * in env/env.h. A batch of finished jobs wakes the loop once. All timers share one heap and one
 * libuv timer. Sockets are plain descriptors watched by uv_poll. They share one read buffer, and
 * writes are attempted immediately. Deferred calls run after the ready events of an iteration,
 * before the loop sleeps.
 *
 * Functions that can fail return 0 or a negative ERR_* code. If a system call failed,
 * os_append_errno then gives the kernel's reason.
 *
 * Thread: functions that take an env must be called on the thread that created it, unless noted.
 * See architecture.md, Threads; cli.md 1.2, 1.8, 1.9; test/unit/os.
 */
#ifndef OS_OS_H
#define OS_OS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "env/env.h"
#include "env/wait.h"

enum {
    OS_WORK_THREADS_DEFAULT = 2,
    OS_WORK_THREADS_MAX = 16,
    OS_BACKUP_STOP_MS = 1000,     /* wait for backup jobs at shutdown before abandoning them */
    OS_LISTEN_BACKLOG = 4096,     /* the kernel caps it at somaxconn */
    OS_ACCEPT_BURST = 64,         /* accepts per listener and iteration */
    OS_ACCEPT_RETRY_MS = 100,     /* pause after EMFILE, ENFILE or ENOMEM */
    OS_READ_BUFFER_BYTES = 65536, /* one per loop; the largest slice that on_data receives */
    OS_STALL_LOG_MS = 60000,      /* minimum interval between log lines about loop stalls */
    OS_READ_BURST = 4,            /* reads per connection and iteration */
    OS_LINGER_MS = 1000,          /* wait for the peer's FIN after ours, within flush_ms */
    OS_HOST_NAME_MAX = 256,
    OS_SRV_MAX = 64,                     /* records per DNS response */
    OS_SRV_CLIENTS_MAX = 2 * OS_SRV_MAX, /* TLS and plain records together */
};

struct os_options {
    unsigned work_threads; /* size of the worker pool; 0 selects the default */
    bool no_sync;          /* --unsafe-no-fsync: sync, sync_data and sync_dir do nothing */
    bool no_workers;       /* start no threads and run jobs on the loop (small tools) */
};

/* Creates an environment and starts its threads. `opts` may be NULL for the defaults. Makes the
 * process ignore SIGPIPE. */
MUST_USE int os_env_create(const struct os_options *opts, struct env **out);
/* Runs the queued jobs without calling `done`, stops the threads, closes all connections and
 * listeners without callbacks, and frees the environment.
 *
 * A backup job that hangs is abandoned with its thread and its memory, so the process should exit
 * soon. */
void os_env_destroy(struct env *env);

/* Sets the source IP address of outgoing TCP connections of the same address family. Returns
 * ERR_INVALID if `ip` is not an IP address. */
MUST_USE int os_env_source_set(struct env *env, const char *ip);

/* Runs the event loop until os_loop_stop. May be called repeatedly. */
void os_loop_run(struct env *env);
/* Makes os_loop_run return after the current iteration. Call it from a callback of this loop. */
void os_loop_stop(struct env *env);
/* Runs the event loop for at most `ms` milliseconds. For tests and short-lived tools. */
void os_loop_run_for(struct env *env, uint64_t ms);
/* Returns an env_wait that uses the three functions above. */
struct env_wait os_wait(struct env *env);
/* Makes os_loop_run return. May be called from any thread or from a signal handler. */
void os_loop_stop_async(struct env *env);

/* Statistics of loop stalls: iterations longer than LIMIT_LOOP_ITERATION_MS. */
struct os_loop_stalls {
    uint64_t stalls;
    /* stalls whose CPU time alone exceeded the limit; the others mostly waited for a core */
    uint64_t busy_stalls;
    uint64_t longest_ns;
    uint64_t cpu_ns; /* upper bound of the CPU time of the longest stall */
    /* the activity that dominated the longest stall; NULL if there was none */
    const char *label;
};
/* Returns the statistics since startup. They belong to `env`. */
const struct os_loop_stalls *os_loop_stalls(struct env *env);

/* Calls cb(arg, signo) from the event loop each time the signal arrives, replacing any earlier
 * callback for it. Returns ERR_LIMIT above 8 signals. */
MUST_USE int os_signal_watch(struct env *env, int signo, void (*cb)(void *arg, int signo),
                             void *arg);
/* Restores the signal's default action. */
void os_signal_unwatch(struct env *env, int signo);
/* Blocks or unblocks the signal in the calling thread. Threads of this module block all signals,
 * so a blocked signal stays pending and is delivered once when it is unblocked. */
void os_signal_block(int signo, bool is_blocked);
/* Makes the signal end the process immediately with status 128 + signo, until it is watched. For
 * PID 1, where the kernel discards signals that have their default action. */
void os_signal_exit_on(int signo);
/* Restores the signal's default action and raises it, so that the process dies by that signal
 * (cli.md 1.9). */
_Noreturn void os_die_by_signal(int signo);

/* ---- an event loop on its own thread ---- */

struct os_thread;

struct os_thread_options {
    const char *name; /* thread name, at most 15 bytes */
    /* Both run on the new thread: setup before its loop starts, and teardown after it stops. */
    int (*setup)(void *arg, struct env *env);
    void (*teardown)(void *arg);
    void *arg;
};

/* Starts a thread that runs its own environment, without workers. Returns after `setup` has
 * returned. On failure everything is freed and `teardown` is not called. */
MUST_USE int os_thread_start(const struct os_thread_options *opts, struct os_thread **out);
/* Stops the thread's loop after its current iteration, waits for `teardown` and the thread's exit,
 * and frees `t`. Call it on the thread that called os_thread_start. */
void os_thread_join(struct os_thread *t);
/* Runs `here` on this thread and `beside` on a new one, or afterward if none can be created. Returns
 * when both have. For the tools only. */
void os_run_both(void (*here)(void *arg), void (*beside)(void *arg), void *arg);

/* ---- errors ---- */

/* Maps a positive errno value to an ERR_* code. Unknown values become ERR_IO. */
int os_err_from_errno(int errnum);
/* Appends the reason for this module's last failure on this thread as Go prints it, such as "no
 * space left on device". Appends nothing if there was none. */
void os_append_errno(struct buf *error);

/* ---- process ---- */

struct os_usage {
    uint64_t rss_bytes;
    uint64_t anonymous_bytes; /* the part of rss_bytes that is not file-backed */
    uint64_t data_bytes;      /* address space of data and stacks */
    uint64_t virtual_bytes;
    uint64_t virtual_max_bytes; /* UINT64_MAX if unlimited */
    /* of the whole network namespace including loopback, as in Go's collector */
    uint64_t net_in_bytes;
    uint64_t net_out_bytes;
    uint64_t cpu_ns; /* user + system */
    uint64_t open_fds;
    uint64_t max_fds;
    int64_t start_time_s; /* since the Unix epoch */
    uint32_t threads;
};

/* Reads the process's resource usage. Values that /proc does not provide are 0. */
void os_usage_get(struct os_usage *out);
/* Returns the soft RLIMIT_NOFILE. */
uint64_t os_fd_limit_get(void);
/* Raises the soft RLIMIT_NOFILE to the hard limit, and returns the resulting soft limit. */
uint64_t os_fd_limit_raise(void);
/* Locks all current and future memory of the process in RAM. */
MUST_USE int os_mlockall(void);
/* Returns the process ID. */
uint32_t os_pid(void);
/* Appends the program's arguments, each followed by a NUL. Appends nothing if they are unknown. */
void os_command_line(struct buf *out);
/* Returns the number of online CPUs, at least 1. */
uint32_t os_cpu_count(void);
/* Turns this into a background process: lowest CPU and I/O priority, first choice of the OOM
 * killer, and killed when its parent exits. Best effort. Call it before starting threads, because
 * existing ones keep their priority. */
void os_lower_priority(void);
/* Returns the available memory in bytes: the lower of the machine's and the cgroup's. UINT64_MAX if
 * both are unknown. */
uint64_t os_memory_available(void);
/* Returns the total memory in bytes: the lower of the machine's and the cgroup's limit. UINT64_MAX
 * if both are unknown. */
uint64_t os_memory_total(void);
/* Returns the process's resident memory that is not file-backed, in bytes. */
uint64_t os_memory_anonymous(void);
/* Returns freed heap memory to the kernel. Threads that allocate meanwhile block, for about 1 ms
 * per few tens of MB. Thread: any. */
void os_memory_trim(void);
/* Returns the CPU time of this process in nanoseconds. */
uint64_t os_cpu_ns(void);
/* Limits the data segment (RLIMIT_DATA). Allocations beyond the limit fail, which normally
 * aborts the process. */
void os_memory_set_limit(uint64_t bytes);
/* Makes `to` a copy-on-write clone (reflink) of `from`, which takes almost no time or space. Both
 * must be files of an os environment. Returns ERR_UNSUPPORTED on any failure, such as no file
 * system support or different file systems. */
MUST_USE int os_file_clone(struct env_file *from, struct env_file *to);
/* Gets the space available to unprivileged users on the file system that contains `path`. */
MUST_USE int os_disk_free(const char *path, uint64_t *out_bytes);
/* Returns true if a file system is mounted at exactly the directory `path`. */
bool os_is_mount_point(const char *path);
/* Returns the absolute form of `path`, without links, as far as it exists. The caller frees it. */
char *os_path_resolve(const char *path);
/* Writes the host name to `out`, or "" if it is unknown. */
void os_hostname(char *out, size_t cap);
/* Returns the working directory, or "." if it is unknown. The caller frees the result. */
char *os_getcwd(void);
/* Returns the value of an environment variable, or NULL. */
const char *os_getenv(const char *name);
/* Calls `fn` for each environment variable, in order. A nonzero result stops the iteration and is
 * returned. */
int os_getenv_each(int (*fn)(void *arg, const char *name, const char *value), void *arg);
/* Sets an environment variable. Call it before starting threads. */
void os_setenv(const char *name, const char *value);

struct os_owner {
    uint32_t uid, gid;
    bool is_root_only; /* no other user can change or replace any part of the path */
};
/* Gets the owner of `path`, or of its nearest existing ancestor. Returns ERR_MISMATCH if the path
 * has a symbolic link of a user other than root, and does not end at something of that user. The
 * user could otherwise choose as whom root acts. */
MUST_USE int os_path_owner(const char *path, struct os_owner *out);
/* In a process of root, makes `owner` the effective user, with that user's groups and HOME. The
 * user 0 returns to root. Does nothing for other users. */
MUST_USE int os_act_as(struct os_owner owner);
/* Removes an environment variable. */
void os_unsetenv(const char *name);
/* Sends `state`, such as "READY=1", to systemd's NOTIFY_SOCKET. Returns ERR_NOT_FOUND if that
 * variable is not set. */
MUST_USE int os_sd_notify(const char *state);
/* Writes the local IP address of the default route to `out`, preferring IPv4. Returns ERR_NOT_FOUND
 * if there is none (cli.md 1.2: "detected default host for advertise"). */
MUST_USE int os_default_host(char *out, size_t cap);
/* Writes the local IP address from which this machine connects to `host`. For a name, which is not
 * resolved, that is the address of the default route. Fails if there is no route. */
MUST_USE int os_source_address(const char *host, char *out, size_t cap);

/* Resolves "name:port" and appends "ip:port", preferring IPv4. Returns ERR_NO_HOST, ERR_LOOKUP, or
 * ERR_INVALID for a malformed address or a Unix socket. Blocks on DNS, so use it only at startup. */
MUST_USE int os_resolve(const char *host_port, struct buf *out);
/* After os_resolve has failed, appends Go's error text: "lookup m1.example on 127.0.0.1:53: no such
 * host". */
void os_lookup_error(const char *host_port, struct buf *error);

struct os_srv {
    uint16_t priority;
    uint16_t weight;
    uint16_t port;
    char target[OS_HOST_NAME_MAX]; /* with a trailing dot */
};

struct os_srv_list {
    size_t count;
    struct os_srv items[OS_SRV_MAX];
};

/* Looks up the SRV records of _service._tcp.domain. On success there is at least one, and they are
 * ordered by priority, then randomly by weight. On failure appends Go's error text to `error`.
 * Blocks on DNS, so use it only at startup. */
MUST_USE int os_lookup_srv(const char *service, const char *domain, struct os_srv_list *out,
                           struct buf *error);

typedef void os_srv_found(void *arg, bool is_secure, const struct os_srv *srv);
/* Calls `found` for each SRV record of _etcd-client-ssl, then of _etcd-client. A nonempty `suffix`
 * is appended to the service as "-suffix". Returns false if both lookups fail; `error` then has the
 * reasons. On success, ignore any text in `error`. Blocks on DNS. */
MUST_USE bool os_lookup_clients(const char *domain, const char *suffix, os_srv_found *found,
                                void *arg, struct buf *error);

/* ---- details for error messages ---- */

/* Appends the process that listens on a TCP port: "process 812 (etcd)", or "another process" if
 * this user may not see it. Scans /proc, which is slow, so use it only at startup. */
void os_port_owner(unsigned port, struct buf *out);
/* Appends the effective user's name, or its numeric ID, in a form that chown(1) accepts. */
void os_user_name(struct buf *out);

/* ---- terminal and standard streams ---- */

enum os_stream {
    OS_STDIN = 0,
    OS_STDOUT = 1,
    OS_STDERR = 2,
};

/* Returns whether the stream is a terminal. */
bool os_is_tty(enum os_stream s);
/* Gets the terminal's size. Returns false if the stream is not a terminal or reports no size. */
bool os_tty_size(enum os_stream s, unsigned *out_columns, unsigned *out_lines);
/* Writes all bytes, blocking if necessary. Once SIGPIPE is ignored (os_env_create), a closed pipe
 * returns ERR_CLOSED. */
MUST_USE int os_write(enum os_stream s, struct slice bytes);
/* Blocks until stdin has bytes, and appends up to 64 KiB. Appends nothing at its end. */
MUST_USE int os_read_stdin_some(struct buf *out);
/* Appends all of stdin to `out`. Returns ERR_TOO_LARGE above `max` bytes. */
MUST_USE int os_read_stdin(struct buf *out, size_t max);
/* Appends one line of stdin without its newline. Unbuffered, so it consumes nothing after the
 * newline. An unterminated last line counts as a line. Returns ERR_END if no input is left, or
 * ERR_TOO_LARGE above `max` bytes. */
MUST_USE int os_read_line(struct buf *out, size_t max);
struct os_stdin_reader;

/* Delivers lines of stdin as loop events, without their newlines. Do not combine it with the
 * functions above.
 *
 * on_end is called once: with ERR_END at the end of the input (an unterminated last line is
 * dropped), ERR_TOO_LARGE for a line above `max` bytes, or a read error. */
MUST_USE int os_stdin_reader_start(struct env *env, size_t max,
                                   void (*on_line)(void *arg, struct slice line),
                                   void (*on_end)(void *arg, int err), void *arg,
                                   struct os_stdin_reader **out);
/* Stops and frees the reader. Must not be called from its callbacks. Accepts NULL. */
void os_stdin_reader_stop(struct os_stdin_reader *l);

/* Prints `prompt` on stdout, reads one line like os_read_line, and prints a newline. Echo is off
 * meanwhile if stdin is a terminal. */
MUST_USE int os_read_password(const char *prompt, struct buf *out, size_t max);

/* ---- time formatting ---- */

/* Formats `wall_ns` in local time, as "2026-01-02T03:04:05.678901Z" or "...+0100". Requires cap >=
 * 40. Returns the length. */
size_t os_time_format(int64_t wall_ns, char *out, size_t cap);

/* ---- child processes (watch -- CMD, lock NAME CMD) ---- */

struct os_exit {
    int code;  /* exit status, if it exited normally */
    int signo; /* the signal that killed it, or 0 */
    bool has_core;
};

/* Starts argv[0], searching PATH. `env_extra` is NULL or a NULL-terminated array of "K=V" strings
 * that override the environment. The child reads /dev/null and inherits stdout and stderr. Call
 * os_child_wait, or os_child_try_wait on each SIGCHLD. */
MUST_USE int os_spawn(char *const argv[], const char *const env_extra[], int *out_pid);
/* Runs a program like os_spawn until it exits, and appends its stdout and stderr to `output`. Returns
 * ERR_TOO_LARGE above `output_max` bytes. */
MUST_USE int os_run(char *const argv[], size_t output_max, struct buf *output, struct os_exit *out);
/* Replaces this process with a new run of its program. Returns only on failure. */
void os_exec_self(char *const argv[]);
/* Blocks until the child exits, and reaps it. */
MUST_USE int os_child_wait(int pid, struct os_exit *out);
/* Reaps the child if it has exited. Returns false if it is still running, or if `pid` is not a
 * child. */
bool os_child_try_wait(int pid, struct os_exit *out);
/* Appends the exit status as Go prints it: "exit status 7", "signal: killed". */
void os_exit_text(const struct os_exit *e, struct buf *out);
/* Sends a signal to the child. Does nothing if pid <= 0. */
void os_child_kill(int pid, int signo);

#endif
