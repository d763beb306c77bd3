/* SPDX-License-Identifier: Apache-2.0
 *
 * Has its own file, because the kernel's struct tcp_info conflicts with glibc's shorter one, which libuv includes.
 */
#include <linux/tcp.h>
#include <netinet/in.h>

#include "os/symptoms.h"

bool os_tcp_counters(int fd, uint32_t *out_segments, uint32_t *out_retransmits)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    bool is_known = getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0;
    *out_segments = info.tcpi_segs_out;
    *out_retransmits = info.tcpi_total_retrans;
    return is_known;
}
