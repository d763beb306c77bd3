/* SPDX-License-Identifier: Apache-2.0 */
#include "base/progress.h"

#include <inttypes.h>

#include "base/bytes.h"
#include "base/gocompat.h"

void progress_describe(struct buf *out, uint64_t done_bytes, uint64_t total_bytes,
                       uint64_t elapsed_ms)
{
    uint64_t rate = done_bytes * 1000 / u64_max(elapsed_ms, 1);
    gocompat_size(out, done_bytes);
    if (total_bytes > 0) {
        buf_append_cstr(out, " of ");
        gocompat_size(out, total_bytes);
    }
    buf_append_cstr(out, ", ");
    gocompat_size(out, rate);
    buf_append_cstr(out, "/s");
    if (rate > 0 && total_bytes > done_bytes) {
        buf_printf(out, ", %" PRIu64 " s left", (total_bytes - done_bytes - 1) / rate + 1);
    }
}
