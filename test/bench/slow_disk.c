/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated disk with a single FIFO queue. Load it with LD_PRELOAD=libcairn_slow_disk.so.
 *
 * On a shared machine, the latency of a real disk mostly reflects other tenants. With this library
 * the files stay in memory (TMPDIR=/dev/shm), and each sync waits in a modeled queue: WRITE_NS per
 * write and BYTE_NS per byte of the file, followed by a cache flush that also covers the writes to
 * other files. A put therefore waits only for the program's own I/O. Reads are free.
 *
 * SLOW_DISK_SYNC_MS=200 models a contended disk: each sync gets a random extra delay of up to 200
 * ms.
 */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { WRITE_NS = 60000, BYTE_NS = 2, FLUSH_NS = 150000, FLUSH_BYTE_NS = 1, FILES_MAX = 65536 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static uint64_t idle_at_ns; /* time at which the queue becomes empty */
/* by descriptor: cost of the writes since the last sync */
static uint64_t pending_ns[FILES_MAX];
static uint64_t unflushed_bytes; /* across all files */

static uint64_t now_ns(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

/* Appends `ns` of work to the queue and sleeps until it is done. */
static void wait_in_queue(uint64_t ns)
{
    (void)pthread_mutex_lock(&mutex);
    uint64_t now = now_ns();
    idle_at_ns = (idle_at_ns < now ? now : idle_at_ns) + ns;
    struct timespec until = {.tv_sec = (time_t)(idle_at_ns / 1000000000),
                             .tv_nsec = (long)(idle_at_ns % 1000000000)};
    (void)pthread_mutex_unlock(&mutex);
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL) == EINTR) {
    }
}

ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t off)
{
    static ssize_t (*real)(int, const struct iovec *, int, off_t);
    if (real == NULL) {
        real = (ssize_t(*)(int, const struct iovec *, int, off_t))dlsym(RTLD_NEXT, "pwritev");
    }
    ssize_t n = real(fd, parts, count, off);
    if (n > 0 && fd < FILES_MAX) {
        (void)pthread_mutex_lock(&mutex);
        pending_ns[fd] += WRITE_NS + (uint64_t)n * BYTE_NS;
        unflushed_bytes += (uint64_t)n;
        (void)pthread_mutex_unlock(&mutex);
    }
    return n;
}

/* Applies SLOW_DISK_SYNC_MS. The delay is the square of a uniform variable, so most delays are
 * short. */
static void add_random_delay(void)
{
    static _Thread_local unsigned rng_state = 1;
    const char *max_ms = getenv("SLOW_DISK_SYNC_MS");
    if (max_ms == NULL) {
        return;
    }
    rng_state = rng_state * 1103515245 + 12345 + (unsigned)now_ns();
    uint64_t permille = (rng_state >> 16) % 1000;
    wait_in_queue((uint64_t)atoi(max_ms) * permille * permille);
}

int fdatasync(int fd)
{
    add_random_delay();
    (void)pthread_mutex_lock(&mutex);
    uint64_t ns = fd < FILES_MAX ? pending_ns[fd] : 0;
    if (fd < FILES_MAX) {
        pending_ns[fd] = 0;
    }
    (void)pthread_mutex_unlock(&mutex);
    if (ns > 0) {
        wait_in_queue(ns);
    }
    (void)pthread_mutex_lock(&mutex);
    uint64_t bytes = unflushed_bytes;
    unflushed_bytes = 0;
    (void)pthread_mutex_unlock(&mutex);
    wait_in_queue(FLUSH_NS + bytes * FLUSH_BYTE_NS);
    return 0;
}

int fsync(int fd)
{
    return fdatasync(fd);
}
