/* SPDX-License-Identifier: Apache-2.0
 *
 * bench/slow_disk: a disk that does one thing after the other, put under a program: LD_PRELOAD=libcairn_slow_disk.so
 *
 * On a machine that others use, a real disk says more about them than about the program.  Here files lie in memory
 * (TMPDIR=/dev/shm), and each sync takes as long as what stands in the queue of one disk: WRITE_NS for each place that was
 * written, BYTE_NS for each byte, and then the flush, which takes along what others have written.  So a put waits for what
 * the program itself does, and for nothing else.  Reads cost nothing.
 *
 * SLOW_DISK_SYNC_MS=200: a bad disk that others use, too; each sync takes up to so much longer, now and then.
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
static uint64_t idle_at_ns;            /* when the queue is empty */
static uint64_t pending_ns[FILES_MAX]; /* ns that a file's bytes will take */
static uint64_t unflushed_bytes;       /* of all files */

static uint64_t now_ns(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

/* Behind all that is in the queue. */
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

/* Most are short: a square of even chances. */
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
