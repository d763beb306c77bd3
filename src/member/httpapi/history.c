/* SPDX-License-Identifier: Apache-2.0 */
#include "httpapi/history.h"

#include <inttypes.h>

void history_add(struct history *h, const struct history_sample *sample)
{
    h->samples[h->added++ % HISTORY_SAMPLES_MAX] = *sample;
}

static void append_sample(struct buf *out, const struct history_sample *s, uint64_t now_ms)
{
    ensure(s->mono_ms <= now_ms);
    buf_printf(out, "[%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 "]",
               now_ms - s->mono_ms, s->writes, s->reads, s->fsyncs, s->fsync_us);
}

void history_write_json(const struct history *h, const struct history_sample *now, struct buf *out)
{
    uint64_t first = h->added > HISTORY_SAMPLES_MAX ? h->added - HISTORY_SAMPLES_MAX : 0;
    buf_append_cstr(out, "{\"samples\":[");
    for (uint64_t i = first; i < h->added; i++) {
        append_sample(out, &h->samples[i % HISTORY_SAMPLES_MAX], now->mono_ms);
        buf_append_byte(out, ',');
    }
    append_sample(out, now, now->mono_ms);
    buf_append_cstr(out, "]}");
}
