/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes half of the non-blocking reads miss the kernel's page cache. Load it with
 * LD_PRELOAD=libcairn_cold_reads.so. With --page-cache=1, any committed value may then be uncached
 * at any moment, even directly after it was read.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/uio.h>

ssize_t preadv2(int fd, const struct iovec *parts, int count, off_t off, int flags)
{
    static _Thread_local unsigned seed = 1;
    if ((flags & RWF_NOWAIT) != 0 && rand_r(&seed) % 2 == 0) {
        errno = EAGAIN;
        return -1;
    }
    return preadv(fd, parts, count, off);
}
