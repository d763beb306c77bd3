/* SPDX-License-Identifier: Apache-2.0
 *
 * Crashes on purpose, for test/e2e/server/crash_report_test.py.
 *
 * usage: crasher main|worker fault|overflow|assertion
 */
#include "os/crash.h"
#include "os/internal.h"

static volatile int *volatile nowhere;

static __attribute__((noinline)) int crash_here(const char *how)
{
    volatile int depth = 0; /* prevents a tail call */
    ensure(strcmp(how, "assertion") != 0);
    depth = strcmp(how, "fault") == 0 ? *nowhere : crash_here(how);
    return depth;
}

static void *run(void *how)
{
    return crash_here(how) == 0 ? NULL : how;
}

int main(int argc, char **argv)
{
    pthread_t thread;
    ensure(argc == 3);
    os_crash_init();
    if (strcmp(argv[1], "main") == 0) {
        return run(argv[2]) != NULL;
    }
    ensure(os_pthread_create(&thread, "worker", run, argv[2]) == 0);
    return pthread_join(thread, NULL);
}
