/* SPDX-License-Identifier: Apache-2.0
 *
 * Standard streams, the terminal and child processes.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include "os/internal.h"

enum { STDIN_CHUNK_BYTES = 65536 };

bool os_is_tty(enum os_stream s)
{
    return isatty((int)s) == 1;
}

bool os_tty_size(enum os_stream s, unsigned *out_columns, unsigned *out_lines)
{
    struct winsize size;
    if (ioctl((int)s, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0) {
        return false;
    }
    *out_columns = size.ws_col;
    *out_lines = size.ws_row;
    return true;
}

/* Returns whether a failed call should be retried. After EAGAIN it first waits for `fd`, which
 * another process may have made non-blocking. */
static bool wait_ready(int fd, short events)
{
    struct pollfd p = {.fd = fd, .events = events};
    return errno == EINTR || (errno == EAGAIN && (poll(&p, 1, -1) >= 0 || errno == EINTR));
}

int os_write(enum os_stream s, struct slice bytes)
{
    while (bytes.len > 0) {
        ssize_t n = write((int)s, bytes.data, bytes.len);
        if (n < 0 && !wait_ready((int)s, POLLOUT)) {
            return os_fail();
        }
        bytes = n > 0 ? slice_skip(bytes, (size_t)n) : bytes;
    }
    return 0;
}

/* Returns the number of bytes read, 0 at the end of the input, or -1 with errno set. */
static ssize_t read_retrying(int fd, void *dst, size_t len)
{
    ssize_t n;
    do {
        n = read(fd, dst, len);
    } while (n < 0 && wait_ready(fd, POLLIN));
    return n;
}

static int read_some(int fd, struct buf *out)
{
    buf_reserve(out, STDIN_CHUNK_BYTES);
    ssize_t n = read_retrying(fd, out->data + out->len, STDIN_CHUNK_BYTES);
    if (n < 0) {
        return os_fail();
    }
    out->len += (size_t)n;
    return 0;
}

static int read_all(int fd, struct buf *out, size_t max)
{
    for (size_t start = out->len; out->len - start <= max;) {
        size_t before = out->len;
        int err = read_some(fd, out);
        if (err != 0 || out->len == before) {
            return err;
        }
    }
    return ERR_TOO_LARGE;
}

int os_read_stdin_some(struct buf *out)
{
    return read_some(OS_STDIN, out);
}

int os_read_stdin(struct buf *out, size_t max)
{
    return read_all(OS_STDIN, out, max);
}

int os_read_line(struct buf *out, size_t max)
{
    for (size_t len = 0;; len++) {
        uint8_t byte;
        ssize_t n = read_retrying(OS_STDIN, &byte, 1);
        if (n < 0) {
            return os_fail();
        }
        if (n == 0) {
            return len == 0 ? ERR_END : 0;
        }
        if (byte == '\n') {
            return 0;
        }
        if (len == max) {
            return ERR_TOO_LARGE;
        }
        buf_append_byte(out, byte);
    }
}

int os_read_password(const char *prompt, struct buf *out, size_t max)
{
    struct termios old, quiet;
    bool has_terminal = tcgetattr(OS_STDIN, &old) == 0;
    int err = os_write(OS_STDOUT, slice_cstr(prompt));
    if (err != 0) {
        return err;
    }
    if (has_terminal) {
        quiet = old;
        quiet.c_lflag &= ~(tcflag_t)(ECHO | ECHOE | ECHOK | ECHONL);
        quiet.c_lflag |= ICANON | ISIG;
        quiet.c_iflag |= ICRNL;
        (void)tcsetattr(OS_STDIN, TCSAFLUSH, &quiet);
    }
    err = os_read_line(out, max);
    if (has_terminal) {
        (void)tcsetattr(OS_STDIN, TCSAFLUSH, &old);
    }
    int err2 = os_write(OS_STDOUT, SLICE_LIT("\n"));
    if (err != 0) {
        return err;
    }
    return err2;
}

/* ---- child processes ---- */

static size_t strings_count(const char *const *strings)
{
    size_t n = 0;
    while (strings[n] != NULL) {
        n++;
    }
    return n;
}

static bool has_same_name(const char *a, const char *b)
{
    size_t n = strcspn(a, "=");
    return strncmp(a, b, n + 1) == 0 && a[n] == '=';
}

/* Returns the environment overridden by `extra`, as an allocated, NULL-terminated array of borrowed
 * strings. */
static char **environ_with(const char *const extra[])
{
    size_t base = environ == NULL ? 0 : strings_count((const char *const *)environ);
    size_t more = extra == NULL ? 0 : strings_count(extra), n = 0;
    char **out = mem_alloc_array(base + more + 1, sizeof(char *));
    for (size_t i = 0; i < base; i++) {
        bool is_replaced = false;
        for (size_t j = 0; j < more && !is_replaced; j++) {
            is_replaced = has_same_name(extra[j], environ[i]);
        }
        if (!is_replaced) {
            out[n++] = environ[i];
        }
    }
    for (size_t j = 0; j < more; j++) {
        out[n++] = (char *)(uintptr_t)extra[j];
    }
    out[n] = NULL;
    return out;
}

void os_exec_self(char *const argv[])
{
    /* The original path keeps the process's name. The file may have been moved since. */
    const char *path = (const char *)getauxval(AT_EXECFN);
    if (path != NULL) {
        (void)execv(path, argv);
    }
    (void)execv("/proc/self/exe", argv);
    (void)os_fail();
}

/* `output_fd` replaces stdout and stderr, unless it is negative. */
static int spawn(char *const argv[], const char *const env_extra[], int output_fd, int *out_pid)
{
    posix_spawnattr_t attr;
    posix_spawn_file_actions_t files;
    sigset_t none, defaults;
    sigemptyset(&none);
    sigemptyset(&defaults);
    /* this process ignores SIGPIPE, but the child must not inherit that */
    sigaddset(&defaults, SIGPIPE);
    posix_spawnattr_init(&attr);
    posix_spawnattr_setsigmask(&attr, &none);
    posix_spawnattr_setsigdefault(&attr, &defaults);
    posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    char **envp = environ_with(env_extra);
    pid_t pid;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, OS_STDIN, "/dev/null", O_RDONLY, 0);
    if (output_fd >= 0) {
        posix_spawn_file_actions_adddup2(&files, output_fd, OS_STDOUT);
        posix_spawn_file_actions_adddup2(&files, output_fd, OS_STDERR);
    }
    int rc = posix_spawnp(&pid, argv[0], &files, &attr, argv, envp);
    mem_free(envp);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attr);
    if (rc != 0) {
        return os_fail_with(rc);
    }
    *out_pid = (int)pid;
    return 0;
}

int os_spawn(char *const argv[], const char *const env_extra[], int *out_pid)
{
    return spawn(argv, env_extra, -1, out_pid);
}

int os_run(char *const argv[], size_t output_max, struct buf *output, struct os_exit *out)
{
    int ends[2], pid = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return os_fail();
    }
    int err = spawn(argv, NULL, ends[1], &pid);
    (void)close(ends[1]);
    if (err == 0) {
        err = read_all(ends[0], output, output_max);
    }
    (void)close(ends[0]);
    int wait_err = pid > 0 ? os_child_wait(pid, out) : 0;
    if (err != 0) {
        return err;
    }
    return wait_err;
}

static void exit_of(int status, struct os_exit *out)
{
    *out = WIFSIGNALED(status)
               ? (struct os_exit){.signo = WTERMSIG(status), .has_core = WCOREDUMP(status) != 0}
               : (struct os_exit){.code = WEXITSTATUS(status)};
}

int os_child_wait(int pid, struct os_exit *out)
{
    int status;
    pid_t rc;
    do {
        rc = waitpid((pid_t)pid, &status, 0);
    } while (rc < 0 && errno == EINTR);
    if (rc < 0) {
        return os_fail();
    }
    exit_of(status, out);
    return 0;
}

bool os_child_try_wait(int pid, struct os_exit *out)
{
    int status;
    if (waitpid((pid_t)pid, &status, WNOHANG) != (pid_t)pid) {
        return false;
    }
    exit_of(status, out);
    return true;
}

void os_exit_text(const struct os_exit *e, struct buf *out)
{
    if (e->signo == 0) {
        buf_printf(out, "exit status %d", e->code);
        return;
    }
    const char *name = strsignal(e->signo);
    buf_printf(out, "signal: %c%s%s", tolower((unsigned char)name[0]), name + 1,
               e->has_core ? " (core dumped)" : "");
}

void os_child_kill(int pid, int signo)
{
    if (pid > 0) {
        (void)kill((pid_t)pid, signo);
    }
}
