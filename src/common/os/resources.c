/* SPDX-License-Identifier: Apache-2.0
 *
 * Process resources: memory queries, tuning and limits, background priority, and free disk space.
 *
 * A background process needs a memory limit as well as a low priority. With memory.oom.group, which
 * Kubernetes sets, the kernel kills the whole container when any of its processes is too large.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/ioprio.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "os/cgroup.h"
#include "os/internal.h"

enum { TEXT_BYTES = 4096 };

/* ---- memory ---- */

static const char *text_read(const char *path, char text[TEXT_BYTES])
{
    (void)os_small_file_read(path, text, TEXT_BYTES);
    return text;
}

/* Returns the number that follows `key`, or `missing` if `key` is not found. */
static uint64_t number_after(const char *text, const char *key, uint64_t missing)
{
    const char *at = strstr(text, key);
    return at == NULL ? missing : strtoull(at + strlen(key), NULL, 10);
}

static uint64_t machine_memory(const char *key)
{
    char text[TEXT_BYTES];
    uint64_t kib = number_after(text_read("/proc/meminfo", text), key, UINT64_MAX);
    return kib > UINT64_MAX / 1024 ? UINT64_MAX : kib * 1024;
}

uint64_t os_memory_available(void)
{
    uint64_t machine = machine_memory("MemAvailable:"),
             group = os_cgroup_memory("").available_bytes;
    return group < machine ? group : machine;
}

uint64_t os_memory_total(void)
{
    uint64_t machine = machine_memory("MemTotal:"), group = os_cgroup_memory("").limit_bytes;
    return group < machine ? group : machine;
}

void os_memory_trim(void)
{
    (void)malloc_trim(0);
}

void os_memory_set_limit(uint64_t bytes)
{
    const struct rlimit data = {bytes, bytes};
    const struct rlimit none = {0, 0};
    (void)setrlimit(RLIMIT_DATA, &data);
    /* hitting the limit aborts the process, and needs no core dump */
    (void)setrlimit(RLIMIT_CORE, &none);
}

/* ---- priority and disk space ---- */

void os_lower_priority(void)
{
    /* Each step is best effort. */
    (void)setpriority(PRIO_PROCESS, 0, OS_NICE_MAX);
    /* undo the short slice inherited from the parent */
    os_thread_slice_set(OS_SLICE_DEFAULT);
    (void)syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, IOPRIO_PRIO_VALUE(IOPRIO_CLASS_IDLE, 0));
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t n = write(fd, "1000", 4);
        (void)n;
        (void)close(fd);
    }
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
