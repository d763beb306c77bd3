/* A preloaded library that shifts the wall clock of one process and delays its syncs. Monotonic
 * clocks are unchanged, as they are when NTP sets the time. shim.go compiles and controls it. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S INT64_C(1000000000)

/* The content of the file that CHAOS_SHIM_FILE names. */
struct controls {
    _Atomic int64_t offset_ns;
    _Atomic int64_t reads; /* shows the test that the process uses this library */
    _Atomic int64_t sync_delay_ns;
};

static struct controls *shared;
static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void attach(void)
{
    *(void **)&real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    const char *path = getenv("CHAOS_SHIM_FILE");
    int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (real_clock_gettime == NULL || shared == MAP_FAILED) {
        abort();
    }
    close(fd);
}

int clock_gettime(clockid_t id, struct timespec *out)
{
    if (shared == NULL) { /* called from another library's constructor */
        attach();
    }
    int result = real_clock_gettime(id, out);
    if (result == 0 && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) {
        int64_t ns = out->tv_sec * NS_PER_S + out->tv_nsec + shared->offset_ns;
        *out = (struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
        shared->reads++;
    }
    return result;
}

/* OpenSSL uses this function to check the validity of certificates. */
time_t time(time_t *out)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (out != NULL) {
        *out = now.tv_sec;
    }
    return now.tv_sec;
}

static int delayed_sync(long call, int fd)
{
    int64_t ns = shared->sync_delay_ns;
    if (ns > 0) {
        (void)nanosleep(&(struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S},
                        NULL);
    }
    return (int)syscall(call, fd);
}

int fsync(int fd)
{
    return delayed_sync(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    return delayed_sync(SYS_fdatasync, fd);
}
