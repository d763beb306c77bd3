/* SPDX-License-Identifier: Apache-2.0 */
#include "service/compaction_schedule.h"

#include "base/array.h"

enum { NS_PER_MS = 1000000, HOUR_MS = 3600 * 1000, ROUNDS_PER_INTERVAL = 10 };

void compaction_schedule_init(struct compaction_schedule *r, enum service_compaction mode,
                              int64_t keep, uint64_t now_ms)
{
    bool is_period = mode == SERVICE_COMPACT_PERIODIC;
    *r = (struct compaction_schedule){.mode = mode, .keep = keep, .done_ms = now_ms};
    if (is_period) {
        r->keep = keep < ROUNDS_PER_INTERVAL * NS_PER_MS ? ROUNDS_PER_INTERVAL : keep / NS_PER_MS;
    }
    r->min_interval_ms = is_period ? (uint64_t)r->keep : 0;
}

void compaction_schedule_deinit(struct compaction_schedule *r)
{
    mem_free(r->samples);
    r->samples = NULL;
}

static uint64_t interval_ms(const struct compaction_schedule *r)
{
    return r->keep > HOUR_MS ? HOUR_MS : (uint64_t)r->keep;
}

static void add_sample(struct compaction_schedule *r, int64_t rev)
{
    size_t max = (size_t)r->keep / (interval_ms(r) / ROUNDS_PER_INTERVAL) + 1;
    if (r->sample_count == max) {
        memmove(r->samples, r->samples + 1, (max - 1) * sizeof(*r->samples));
        r->sample_count--;
    }
    ARRAY_RESERVE(r->samples, r->sample_count, r->sample_cap, ROUNDS_PER_INTERVAL + 1);
    r->samples[r->sample_count++] = rev;
}

uint64_t compaction_schedule_wait(struct compaction_schedule *r, int64_t rev)
{
    if (r->mode == SERVICE_COMPACT_REVISION) {
        return COMPACTION_REVISION_INTERVAL_MS;
    }
    add_sample(r, rev);
    return interval_ms(r) / ROUNDS_PER_INTERVAL;
}

static bool is_due_periodic(struct compaction_schedule *r, uint64_t now_ms, int64_t *out_rev)
{
    int64_t target = r->samples[0];
    if (now_ms - r->done_ms < r->min_interval_ms || target == r->done_rev) {
        return false;
    }
    r->min_interval_ms = interval_ms(r);
    *out_rev = target;
    return true;
}

bool compaction_schedule_is_due(struct compaction_schedule *r, uint64_t now_ms, int64_t rev,
                                bool is_leader, int64_t *out_rev)
{
    if (!is_leader) {
        return false;
    }
    if (r->mode == SERVICE_COMPACT_PERIODIC) {
        return is_due_periodic(r, now_ms, out_rev);
    }
    if (rev <= r->keep || rev - r->keep == r->done_rev) {
        return false;
    }
    *out_rev = rev - r->keep;
    return true;
}

void compaction_schedule_done(struct compaction_schedule *r, uint64_t now_ms, int64_t rev)
{
    r->done_rev = rev;
    r->done_ms = now_ms;
}
