/* SPDX-License-Identifier: Apache-2.0
 *
 * Memory of the process: how much is available, returning it to the kernel, and a hard limit.
 *
 * A background process needs a memory limit as well as a low priority. With memory.oom.group, which
 * Kubernetes sets, the kernel kills the whole container when any of its processes is too large.
 */
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/asan.h"
#include "os/cgroup.h"
#include "os/internal.h"

enum { TEXT_BYTES = 4096 };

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
    if (!HAS_ASAN) { /* its shadow memory exceeds any limit */
        (void)setrlimit(RLIMIT_DATA, &data);
    }
}
