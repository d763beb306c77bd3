/* SPDX-License-Identifier: Apache-2.0
 *
 * Estimates when the database will reach its quota, and warns in advance.
 *
 * The used size is sampled every SAMPLE_INTERVAL_MS, and the samples of the last hour give the
 * growth rate. From 80 % of the quota, one warning per hour logs the estimate and the largest key
 * prefixes.
 */
#include "base/gocompat.h"
#include "base/log.h"
#include "core/internal.h"

enum {
    SAMPLE_INTERVAL_MS = 300000,
    WARN_INTERVAL_MS = 3600000,
    RATE_WINDOW_MIN_MS = 60000, /* a shorter window cannot predict hours */
    TOP_PREFIXES = 5,
};

static void add_sample(struct core_forecast *f, uint64_t now_ms, uint64_t used)
{
    const struct core_usage_sample *newest =
        &f->samples[(f->count + CORE_FORECAST_SAMPLES - 1) % CORE_FORECAST_SAMPLES];
    if (f->count == 0 || now_ms >= newest->ms + SAMPLE_INTERVAL_MS) {
        f->samples[f->count++ % CORE_FORECAST_SAMPLES] = (struct core_usage_sample){now_ms, used};
    }
}

static const struct core_usage_sample *oldest(const struct core_forecast *f)
{
    return &f->samples[f->count < CORE_FORECAST_SAMPLES ? 0 : f->count % CORE_FORECAST_SAMPLES];
}

uint64_t core_time_to_quota_ms(const struct core *c)
{
    const struct core_forecast *f = &c->forecast;
    uint64_t used = core_used_bytes(c), quota = (uint64_t)c->config.quota_bytes;
    if (c->config.quota_bytes <= 0 || f->count == 0) {
        return UINT64_MAX;
    }
    const struct core_usage_sample *first = oldest(f);
    uint64_t elapsed_ms = c->now_ms - first->ms;
    if (elapsed_ms < RATE_WINDOW_MIN_MS || used <= first->used) {
        return UINT64_MAX;
    }
    uint64_t left = quota > used ? quota - used : 0;
    double ms = (double)left * (double)elapsed_ms / (double)(used - first->used);
    return ms < 1e15 ? (uint64_t)ms : UINT64_MAX;
}

/* Appends text such as "/registry/events/ 3.1 GB in 1204311 keys, ...". */
static void format_largest_prefixes(const struct core *c, struct buf *out)
{
    struct buf texts = BUF_INIT;
    struct mvcc_usage largest[TOP_PREFIXES];
    size_t count = mvcc_largest(state_machine_store(c->machine), MVCC_BY_PREFIX, &texts, largest,
                                TOP_PREFIXES);
    for (size_t i = 0; i < count; i++) {
        buf_append_cstr(out, i == 0 ? "" : ", ");
        buf_append(out, largest[i].name.data, largest[i].name.len);
        buf_append_cstr(out, largest[i].name.len == 0 ? "all keys " : " ");
        gocompat_size(out, largest[i].stored_bytes);
        buf_printf(out, " in %llu keys", (unsigned long long)largest[i].keys);
    }
    buf_deinit(&texts);
}

static void warn(const struct core *c, uint64_t used)
{
    struct buf largest = BUF_INIT, when = BUF_INIT;
    uint64_t left_ms = core_time_to_quota_ms(c), quota = (uint64_t)c->config.quota_bytes;
    format_largest_prefixes(c, &largest);
    if (c->now_ms - oldest(&c->forecast)->ms < RATE_WINDOW_MIN_MS) {
        buf_append_cstr(&when, "unknown; this member has just started");
    } else if (left_ms == UINT64_MAX) {
        buf_append_cstr(&when, "never, at the growth rate of the last hour");
    } else {
        buf_printf(&when, "about %llu h", (unsigned long long)(left_ms / 3600000));
    }
    /* Used bytes beyond the newest values are old revisions, which a compaction frees. */
    log_warn("the database is approaching its storage quota", LOG_U64("used-bytes", used),
             LOG_U64("quota-bytes", quota), LOG_U64("used-percent", used / (quota / 100 + 1)),
             LOG_STR("time-to-quota", buf_cstr(&when)),
             LOG_U64("live-bytes", mvcc_live_bytes(state_machine_store(c->machine))),
             LOG_SLICE("largest-prefixes", buf_slice(&largest)));
    buf_deinit(&largest);
    buf_deinit(&when);
}

void core_forecast_tick(struct core *c)
{
    struct core_forecast *f = &c->forecast;
    uint64_t used = core_used_bytes(c), quota = (uint64_t)c->config.quota_bytes;
    add_sample(f, c->now_ms, used);
    if (c->config.quota_bytes > 0 && used >= quota - quota / 5 && c->now_ms >= f->warn_ms) {
        f->warn_ms = c->now_ms + WARN_INTERVAL_MS;
        warn(c, used);
    }
}
