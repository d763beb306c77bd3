/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the memory limit that control groups impose on this process.
 */
#ifndef OS_CGROUP_H
#define OS_CGROUP_H

#include <stdint.h>

/* Both are UINT64_MAX, or far above any machine's memory, if there is no limit. */
struct os_cgroup_memory {
    uint64_t limit_bytes; /* the lowest limit of the process's cgroup and its ancestors */
    /* the smallest headroom under any of those limits; inactive page cache counts as free */
    uint64_t available_bytes;
};

/* Reads the limits of cgroup v1 and v2, wherever they are mounted. A file that is missing or
 * unreadable means no limit.
 *
 * root: prefix of all paths; "" except in tests.
 * Thread: any. Source: the kernel's admin-guide/cgroup-v2 and admin-guide/cgroup-v1/memory. */
struct os_cgroup_memory os_cgroup_memory(const char *root);

#endif
