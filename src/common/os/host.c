/* SPDX-License-Identifier: Apache-2.0
 *
 * Information about the host and the process: resource usage, limits, environment variables,
 * systemd, the default route and local time.
 */
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "os/net_internal.h"

enum {
    PROC_STAT_BYTES = 1024,
    PROC_CMDLINE_BYTES = 64 << 10,
    PROC_NET_BYTES = 16 << 10,
    NET_SENT_FIELD = 8
};

/* ---- usage ---- */

size_t os_small_file_read(const char *path, char *out, size_t cap)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        out[0] = 0;
        return 0;
    }
    ssize_t n = read(fd, out, cap - 1);
    (void)close(fd);
    out[n > 0 ? n : 0] = 0;
    return n > 0 ? (size_t)n : 0;
}

uint64_t os_open_fds(void)
{
    DIR *dir = opendir("/proc/self/fd");
    if (dir == NULL) {
        return 0;
    }
    uint64_t count = 0;
    for (const struct dirent *e; (e = readdir(dir)) != NULL;) {
        count += e->d_name[0] != '.';
    }
    (void)closedir(dir);
    return count > 0 ? count - 1 : 0; /* exclude the descriptor of `dir` */
}

static int64_t boot_time_s(void)
{
    char text[65536]; /* btime follows one line per CPU and the interrupt counters */
    os_small_file_read("/proc/stat", text, sizeof(text));
    const char *at = strstr(text, "\nbtime ");
    return at == NULL ? 0 : strtoll(at + 7, NULL, 10);
}

/* Returns field `n` of /proc/self/stat, numbered as in proc(5). Requires n >= 3. */
static uint64_t stat_field(const char *stat, int n)
{
    /* The command name (field 2) may contain spaces and parentheses, so count from its last ')'. */
    const char *at = strrchr(stat, ')');
    for (int i = 2; at != NULL && i < n; i++) {
        at = strchr(at + 1, ' ');
    }
    return at == NULL ? 0 : strtoull(at, NULL, 10);
}

/* Returns the n-th of several space-separated numbers, counting from 0, or 0 if there is none. */
static uint64_t number_at(const char *at, unsigned n)
{
    char *end = (char *)(uintptr_t)at;
    uint64_t value = 0;
    for (unsigned i = 0; i <= n; i++) {
        value = strtoull(end, &end, 10);
    }
    return value;
}

/* Sums all interfaces in /proc/self/net/dev. Each line has 8 receive and 8 transmit counters, with
 * bytes first. */
static void net_usage(struct os_usage *out)
{
    char text[PROC_NET_BYTES];
    os_small_file_read("/proc/self/net/dev", text, sizeof(text));
    for (const char *at = strchr(text, ':'); at != NULL; at = strchr(at + 1, ':')) {
        out->net_in_bytes += number_at(at + 1, 0);
        out->net_out_bytes += number_at(at + 1, NET_SENT_FIELD);
    }
}

static uint64_t virtual_limit(void)
{
    struct rlimit lim;
    bool is_limited = getrlimit(RLIMIT_AS, &lim) == 0 && lim.rlim_cur != RLIM_INFINITY;
    return is_limited ? (uint64_t)lim.rlim_cur : UINT64_MAX;
}

/* /proc/self/statm lists, in pages: size resident shared text lib data dt. */
static void memory_usage(struct os_usage *out)
{
    char text[PROC_STAT_BYTES];
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    os_small_file_read("/proc/self/statm", text, sizeof(text));
    uint64_t resident = number_at(text, 1), shared = number_at(text, 2);
    out->anonymous_bytes = resident > shared ? (resident - shared) * page : 0;
    out->data_bytes = number_at(text, 5) * page;
}

uint64_t os_memory_anonymous(void)
{
    struct os_usage u = {0};
    memory_usage(&u);
    return u.anonymous_bytes;
}

uint64_t os_cpu_ns(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t); /* cannot fail */
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

void os_usage_get(struct os_usage *out)
{
    char stat[PROC_STAT_BYTES];
    struct rusage ru;
    *out = (struct os_usage){0};
    out->max_fds = os_fd_limit_get();
    out->open_fds = os_open_fds();
    out->virtual_max_bytes = virtual_limit();
    net_usage(out);
    memory_usage(out);
    if (getrusage(RUSAGE_SELF, &ru) == 0) {
        out->cpu_ns = ((uint64_t)ru.ru_utime.tv_sec + (uint64_t)ru.ru_stime.tv_sec) * 1000000000 +
                      ((uint64_t)ru.ru_utime.tv_usec + (uint64_t)ru.ru_stime.tv_usec) * 1000;
    }
    if (os_small_file_read("/proc/self/stat", stat, sizeof(stat)) == 0) {
        return;
    }
    out->threads = (uint32_t)stat_field(stat, 20);
    int64_t ticks = (int64_t)stat_field(stat, 22);
    long tick_rate = sysconf(_SC_CLK_TCK);
    out->start_time_s = boot_time_s() + (tick_rate > 0 ? ticks / tick_rate : 0);
    out->virtual_bytes = stat_field(stat, 23);
    out->rss_bytes = stat_field(stat, 24) * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* ---- limits ---- */

uint64_t os_fd_limit_get(void)
{
    struct rlimit lim;
    return getrlimit(RLIMIT_NOFILE, &lim) == 0 ? (uint64_t)lim.rlim_cur : 0;
}

uint64_t os_fd_limit_raise(void)
{
    struct rlimit lim;
    if (getrlimit(RLIMIT_NOFILE, &lim) == 0 && lim.rlim_cur < lim.rlim_max) {
        lim.rlim_cur = lim.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &lim);
    }
    return os_fd_limit_get();
}

int os_mlockall(void)
{
    return mlockall(MCL_CURRENT | MCL_FUTURE) == 0 ? 0 : os_fail();
}

void os_command_line(struct buf *out)
{
    char text[PROC_CMDLINE_BYTES];
    size_t n = os_small_file_read("/proc/self/cmdline", text, sizeof(text));
    buf_append(out, text, n);
}

uint32_t os_pid(void)
{
    return (uint32_t)getpid();
}

uint32_t os_cpu_count(void)
{
    long n = sysconf(_SC_NPROCESSORS_ONLN);
    return n > 0 ? (uint32_t)n : 1;
}

/* ---- names ---- */

void os_hostname(char *out, size_t cap)
{
    ensure(cap > 0);
    if (gethostname(out, cap) != 0) {
        out[0] = 0;
    }
    out[cap - 1] = 0;
}

char *os_getcwd(void)
{
    char path[PATH_MAX];
    return mem_strdup(getcwd(path, sizeof(path)) == NULL ? "." : path);
}

/* ---- environment ---- */

const char *os_getenv(const char *name)
{
    return getenv(name);
}

int os_getenv_each(int (*fn)(void *arg, const char *name, const char *value), void *arg)
{
    int rc = 0;
    for (char **at = environ; rc == 0 && at != NULL && *at != NULL; at++) {
        const char *eq = strchr(*at, '=');
        if (eq == NULL) {
            continue;
        }
        char *name = mem_strndup(*at, (size_t)(eq - *at));
        rc = fn(arg, name, eq + 1);
        mem_free(name);
    }
    return rc;
}

void os_setenv(const char *name, const char *value)
{
    (void)setenv(name, value, 1);
}

void os_unsetenv(const char *name)
{
    (void)unsetenv(name);
}

/* ---- systemd ---- */

int os_sd_notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    if (path == NULL || path[0] == 0) {
        return ERR_NOT_FOUND;
    }
    struct sockaddr_un un = {.sun_family = AF_UNIX};
    size_t len = strlen(path);
    if (len >= sizeof(un.sun_path)) {
        return os_fail_with(ENAMETOOLONG);
    }
    memcpy(un.sun_path, path, len);
    if (path[0] == '@') {
        un.sun_path[0] = 0; /* abstract socket namespace */
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return os_fail();
    }
    ssize_t n;
    do {
        n = sendto(fd, state, strlen(state), MSG_NOSIGNAL, (const void *)&un,
                   (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
    } while (n < 0 && errno == EINTR);
    int err = n < 0 ? os_fail() : 0;
    (void)close(fd);
    return err;
}

/* ---- default route ---- */

/* Finds the source address for a route. Connecting a UDP socket consults the routing table and
 * sends nothing. */
static int route_source(int family, const void *target, socklen_t target_len, char *out, size_t cap)
{
    int fd = socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return os_fail();
    }
    struct sockaddr_storage sa;
    socklen_t len = sizeof(sa);
    memset(&sa, 0, sizeof(sa));
    int err = 0;
    if (connect(fd, target, target_len) != 0 || getsockname(fd, (void *)&sa, &len) != 0) {
        err = os_fail();
    }
    (void)close(fd);
    if (err != 0) {
        return err;
    }
    const void *any = &sa;
    const void *host = family == AF_INET
                           ? (const void *)&((const struct sockaddr_in *)any)->sin_addr
                           : (const void *)&((const struct sockaddr_in6 *)any)->sin6_addr;
    return inet_ntop(family, host, out, (socklen_t)cap) != NULL ? 0 : os_fail();
}

/* The targets are documentation addresses (RFC 5737, RFC 3849). */
int os_default_host(char *out, size_t cap)
{
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_port = htons(9)};
    struct sockaddr_in6 in6 = {.sin6_family = AF_INET6, .sin6_port = htons(9)};
    char text[INET6_ADDRSTRLEN];
    ensure(inet_pton(AF_INET, "203.0.113.1", &in.sin_addr) == 1);
    ensure(inet_pton(AF_INET6, "2001:db8::1", &in6.sin6_addr) == 1);
    int err = route_source(AF_INET, &in, sizeof(in), text, sizeof(text));
    if (err != 0 || strncmp(text, "127.", 4) == 0) {
        err = route_source(AF_INET6, &in6, sizeof(in6), text, sizeof(text));
    }
    if (err != 0 || strcmp(text, "::1") == 0 || strlen(text) >= cap) {
        return ERR_NOT_FOUND;
    }
    memcpy(out, text, strlen(text) + 1);
    return 0;
}

int os_source_address(const char *host, char *out, size_t cap)
{
    struct sockaddr_storage target;
    socklen_t len;
    return os_ip_parse(host, "9", &target, &len) == 0
               ? route_source(target.ss_family, &target, len, out, cap)
               : os_default_host(out, cap);
}

/* ---- time formatting ---- */

size_t os_time_format(int64_t wall_ns, char *out, size_t cap)
{
    ensure(cap >= 40);
    int64_t rest_ns = wall_ns % 1000000000;
    time_t seconds = (time_t)(wall_ns / 1000000000);
    if (rest_ns < 0) {
        rest_ns += 1000000000;
        seconds--;
    }
    struct tm tm;
    if (localtime_r(&seconds, &tm) == NULL) {
        memset(&tm, 0, sizeof(tm));
    }
    int n = snprintf(out, cap, "%04d-%02d-%02dT%02d:%02d:%02d.%06" PRId64, tm.tm_year + 1900,
                     tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec, rest_ns / 1000);
    long minutes = tm.tm_gmtoff / 60;
    int m = minutes == 0
                ? snprintf(out + n, cap - (size_t)n, "Z")
                : snprintf(out + n, cap - (size_t)n, "%c%02ld%02ld", minutes < 0 ? '-' : '+',
                           labs(minutes) / 60, labs(minutes) % 60);
    return (size_t)n + (size_t)m;
}
