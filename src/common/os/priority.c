/* SPDX-License-Identifier: Apache-2.0
 *
 * Scheduling: the time slice of a thread, and the priority of a background process.
 */
#include <assert.h>
#include <fcntl.h>
#include <linux/ioprio.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "os/internal.h"

/* The first version of struct sched_attr (sched_setattr(2)). Only recent C libraries declare it. */
struct sched_attr_v0 {
    uint32_t size;
    uint32_t policy;
    uint64_t flags;
    int32_t niceness;
    uint32_t priority;
    uint64_t slice_ns; /* 0 selects the kernel's default */
    uint64_t deadline_ns;
    uint64_t period_ns;
};
static_assert(sizeof(struct sched_attr_v0) == 48, "matches the kernel's layout");

void os_thread_slice_set(uint64_t ns)
{
    struct sched_attr_v0 s = {.size = sizeof(s)};
    if (syscall(SYS_sched_getattr, 0, &s, sizeof(s), 0) == 0 && s.policy == SCHED_OTHER) {
        s.slice_ns = s.niceness == OS_NICE_MAX ? OS_SLICE_DEFAULT : ns;
        (void)syscall(SYS_sched_setattr, 0, &s, 0);
    }
}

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
