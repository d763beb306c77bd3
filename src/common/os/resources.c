/* SPDX-License-Identifier: Apache-2.0
 *
 * os/resources: work that must not be felt by whoever else is on the machine.
 *
 * Design      Memory is bounded, too: where memory.oom.group is set, as Kubernetes does it, the
 *             kernel ends all of a container together, whoever was too large.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/ioprio.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "os/cgroup.h"
#include "os/internal.h"

enum { TEXT_BYTES = 4096 };

/* ---- memory ---- */

static const char *text_read(const char *path, char text[TEXT_BYTES])
{
    (void)os_small_file_read(path, text, TEXT_BYTES);
    return text;
}

/* The number behind a word; none when that is not there. */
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

/* Who moves the end of the heap touches what is new while all others wait for the allocator: seldom, then. */
static void set_heap_growth_step(void)
{
    enum { STEP_BYTES = 64 << 20 };
    (void)mallopt(M_TOP_PAD, STEP_BYTES);
}

void os_memory_prefault(void)
{
    enum { PROBE_BYTES = 1 << 20, PREFAULT_BYTES = 6 << 20 };
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, set_heap_growth_step);
    /* It lies where the used part ends; or in a hole, which others will fill before they need more. */
    void *probe = mem_try_alloc(PROBE_BYTES);
    uintptr_t from = (uintptr_t)probe / (uintptr_t)getpagesize() * (uintptr_t)getpagesize();
    uintptr_t end = (uintptr_t)sbrk(0);
    mem_free(probe);
    if (from != 0 && from < end) {
        (void)madvise((void *)from, u64_min(PREFAULT_BYTES, end - from), MADV_POPULATE_WRITE);
    }
}

void os_memory_set_limit(uint64_t bytes)
{
    const struct rlimit data = {bytes, bytes};
    const struct rlimit none = {0, 0};
    (void)setrlimit(RLIMIT_DATA, &data);
    (void)setrlimit(RLIMIT_CORE, &none); /* who meets the bound ends, and that is no riddle */
}

/* ---- the rest ---- */

void os_lower_priority(void)
{
    /* Each of them may be refused: then it is done without. */
    (void)setpriority(PRIO_PROCESS, 0, OS_NICE_MAX);
    os_thread_slice_set(OS_SLICE_DEFAULT); /* its parent's is short */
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
