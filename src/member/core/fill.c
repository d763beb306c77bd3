/* SPDX-License-Identifier: Apache-2.0
 *
 * core/fill: says in time that the database comes near its quota: when it will be there, and who
 * fills it.
 *
 * Design      What is used is looked at every FILL_STEP_MS and remembered for an hour; that gives the
 *             rate. From four fifths of the quota on one line an hour tells it.
 */
#include "base/gotext.h"
#include "base/log.h"
#include "core/internal.h"

enum {
    FILL_STEP_MS = 300000,
    FILL_WARN_MS = 3600000,
    FILL_RATE_MIN_MS = 60000, /* a shorter time says nothing of the next hours */
    FILL_PREFIXES = 5,
};

static void remember(struct core_fill *f, uint64_t now_ms, uint64_t used)
{
    const struct core_fill_mark *newest =
        &f->marks[(f->count + CORE_FILL_MARKS - 1) % CORE_FILL_MARKS];
    if (f->count == 0 || now_ms >= newest->ms + FILL_STEP_MS) {
        f->marks[f->count++ % CORE_FILL_MARKS] = (struct core_fill_mark){now_ms, used};
    }
}

static const struct core_fill_mark *oldest(const struct core_fill *f)
{
    return &f->marks[f->count < CORE_FILL_MARKS ? 0 : f->count % CORE_FILL_MARKS];
}

uint64_t core_full_in_ms(const struct core *c)
{
    const struct core_fill *f = &c->fill;
    uint64_t used = core_used_bytes(c), quota = (uint64_t)c->config.quota_bytes;
    if (c->config.quota_bytes <= 0 || f->count == 0) {
        return UINT64_MAX;
    }
    const struct core_fill_mark *then = oldest(f);
    uint64_t took_ms = c->now_ms - then->ms;
    if (took_ms < FILL_RATE_MIN_MS || used <= then->used) {
        return UINT64_MAX;
    }
    uint64_t left = quota > used ? quota - used : 0;
    double ms = (double)left * (double)took_ms / (double)(used - then->used);
    return ms < 1e15 ? (uint64_t)ms : UINT64_MAX;
}

/* "/registry/events/ 3.1 GB in 1204311 keys, ..." */
static void heavy_text(const struct core *c, struct buf *out)
{
    struct buf texts = BUF_INIT;
    struct mvcc_prefix heavy[FILL_PREFIXES];
    size_t count = mvcc_heavy_prefixes(machine_store(c->machine), &texts, heavy, FILL_PREFIXES);
    for (size_t i = 0; i < count; i++) {
        buf_append_cstr(out, i == 0 ? "" : ", ");
        buf_append(out, heavy[i].prefix.data, heavy[i].prefix.len);
        buf_append_cstr(out, heavy[i].prefix.len == 0 ? "all keys " : " ");
        gotext_size(out, heavy[i].bytes);
        buf_printf(out, " in %llu keys", (unsigned long long)heavy[i].keys);
    }
    buf_deinit(&texts);
}

static void warn(const struct core *c, uint64_t used)
{
    struct buf heavy = BUF_INIT, when = BUF_INIT;
    uint64_t left_ms = core_full_in_ms(c), quota = (uint64_t)c->config.quota_bytes;
    heavy_text(c, &heavy);
    if (c->now_ms - oldest(&c->fill)->ms < FILL_RATE_MIN_MS) {
        buf_append_cstr(&when, "not known yet: this member has just started");
    } else if (left_ms == UINT64_MAX) {
        buf_append_cstr(&when, "not at the last hour's rate");
    } else {
        buf_printf(&when, "about %llu h", (unsigned long long)(left_ms / 3600000));
    }
    /* What the newest values do not need is older revisions: a compaction gives it back. */
    log_warn("the database comes near its quota", LOG_U64("used-bytes", used),
             LOG_U64("quota-bytes", quota), LOG_U64("used-percent", used / (quota / 100 + 1)),
             LOG_STR("full-in", buf_cstr(&when)),
             LOG_U64("newest-values-bytes", mvcc_live_bytes(machine_store(c->machine))),
             LOG_SLICE("largest", buf_slice(&heavy)));
    buf_deinit(&heavy);
    buf_deinit(&when);
}

void core_fill_tick(struct core *c)
{
    struct core_fill *f = &c->fill;
    uint64_t used = core_used_bytes(c), quota = (uint64_t)c->config.quota_bytes;
    remember(f, c->now_ms, used);
    if (c->config.quota_bytes > 0 && used >= quota - quota / 5 && c->now_ms >= f->warn_ms) {
        f->warn_ms = c->now_ms + FILL_WARN_MS;
        warn(c, used);
    }
}
