/* SPDX-License-Identifier: Apache-2.0 */
#include "base/rate_limiter.h"

#include "base/assert.h"
#include "base/bytes.h"

enum {
    MS_PER_S = 1000,
    NS_PER_US = 1000,
    EWMA_DIVISOR_IDLE = 8, /* a moving average moves by 1/N of the difference per step */
    /* slower while the budget is exhausted, but the disk itself may have slowed down */
    EWMA_DIVISOR_BUSY = 128
};

void rate_limiter_init(struct rate_limiter *p, uint64_t requested_max)
{
    uint64_t max_rate = requested_max == 0 ? RATE_LIMITER_MAX_BYTES
                                           : u64_max(requested_max, RATE_LIMITER_MIN_BYTES);
    *p = (struct rate_limiter){.max_rate = max_rate, .has_fixed_max = requested_max != 0};
    p->rate = max_rate < RATE_LIMITER_INITIAL_BYTES ? max_rate : RATE_LIMITER_INITIAL_BYTES;
}

static bool is_active(const struct rate_limiter *p, unsigned user)
{
    return p->users[user].has_requested &&
           p->now_ms < p->users[user].last_request_ms + RATE_LIMITER_IDLE_MS;
}

/* ---- rate adjustment ---- */

/* Returns the lowest rate at which maintenance keeps up with client writes. */
static uint64_t rate_floor(const struct rate_limiter *p)
{
    uint64_t floor = RATE_LIMITER_WRITE_FACTOR * p->client_write_rate;
    floor = floor < RATE_LIMITER_MIN_BYTES ? RATE_LIMITER_MIN_BYTES : floor;
    if (p->quota_percent > RATE_LIMITER_QUOTA_LOW) {
        uint64_t part = p->quota_percent < RATE_LIMITER_QUOTA_HIGH
                            ? p->quota_percent - RATE_LIMITER_QUOTA_LOW
                            : (uint64_t)RATE_LIMITER_QUOTA_HIGH - RATE_LIMITER_QUOTA_LOW;
        uint64_t urgent = p->max_rate * part / (RATE_LIMITER_QUOTA_HIGH - RATE_LIMITER_QUOTA_LOW);
        floor = urgent > floor ? urgent : floor;
    }
    if (is_active(p, RATE_LIMITER_COMPACTION)) {
        floor = u64_max(floor, p->compaction_rate);
    }
    return p->has_fixed_max ? u64_min(floor, p->max_rate) : floor;
}

static uint64_t moving_average(uint64_t baseline, uint64_t sample, uint64_t divisor)
{
    return sample > baseline ? baseline + (sample - baseline + divisor - 1) / divisor
                             : baseline - (baseline - sample) / divisor;
}

static bool is_sync_slow(struct rate_limiter *p)
{
    if (p->syncs == 0) {
        return false;
    }
    uint64_t mean = p->sync_us / p->syncs, baseline = p->baseline_sync_us;
    bool is_slow =
        baseline != 0 && mean > RATE_LIMITER_SYNC_FLOOR_US && mean > baseline + baseline / 2;
    p->baseline_sync_us =
        baseline == 0 ? mean
                      : moving_average(baseline, mean,
                                       p->is_exhausted ? EWMA_DIVISOR_BUSY : EWMA_DIVISOR_IDLE);
    return is_slow;
}

static void adjust_rate(struct rate_limiter *p, uint64_t elapsed_ms)
{
    /* no background I/O ran, so it caused no slowdown */
    bool was_idle = elapsed_ms > RATE_LIMITER_IDLE_MS;
    bool delayed_client = p->has_slow_loop && p->client_ms >= p->step_ms;
    bool is_congested = (is_sync_slow(p) || delayed_client) && !was_idle;
    p->client_write_rate =
        moving_average(p->client_write_rate, p->written * MS_PER_S / elapsed_ms, EWMA_DIVISOR_IDLE);
    if (is_congested) {
        p->rate /= 2;
    } else if (p->is_exhausted && !was_idle) {
        p->rate += p->rate / 10;
    }
    p->rate = u64_max(u64_min(p->rate, p->max_rate), rate_floor(p));
    p->is_exhausted = p->has_slow_loop = false;
    p->sync_us = p->syncs = p->written = 0;
}

/* ---- budget distribution ---- */

static uint64_t step_bytes(const struct rate_limiter *p)
{
    return p->rate * RATE_LIMITER_STEP_MS / MS_PER_S;
}

static void distribute(struct rate_limiter *p, uint64_t bytes)
{
    unsigned active = 0;
    for (unsigned i = 0; i < RATE_LIMITER_USERS; i++) {
        active += is_active(p, i);
    }
    for (unsigned i = 0; i < RATE_LIMITER_USERS && active > 0; i++) {
        if (is_active(p, i)) {
            uint64_t part = --active > 0 ? bytes - bytes / 4 : bytes;
            uint64_t budget = p->users[i].budget + part;
            p->users[i].budget = budget < step_bytes(p) ? budget : step_bytes(p);
            bytes -= part;
        }
    }
}

static void refill(struct rate_limiter *p, uint64_t now_ms)
{
    uint64_t elapsed_ms = now_ms > p->now_ms ? now_ms - p->now_ms : 0;
    p->now_ms += elapsed_ms;
    distribute(p, p->rate *
                      (elapsed_ms < RATE_LIMITER_STEP_MS ? elapsed_ms : RATE_LIMITER_STEP_MS) /
                      MS_PER_S);
    if (p->now_ms >= p->step_ms + RATE_LIMITER_STEP_MS) {
        adjust_rate(p, p->now_ms - p->step_ms);
        p->step_ms = p->now_ms;
    }
}

bool rate_limiter_is_off(const struct rate_limiter *p, uint64_t now_ms)
{
    return p != NULL && !p->has_fixed_max && now_ms >= p->client_ms + RATE_LIMITER_CLIENT_MS;
}

uint64_t rate_limiter_request(struct rate_limiter *p, enum rate_limiter_user user, uint64_t want,
                              uint64_t item_bytes, uint64_t now_ms)
{
    if (p == NULL || rate_limiter_is_off(p, now_ms)) {
        return want;
    }
    ensure(user < RATE_LIMITER_USERS);
    ensure(item_bytes > 0);
    refill(p, now_ms);
    /* a newly active user gets one step's budget, so small jobs never wait */
    if (!is_active(p, user)) {
        p->users[user].budget = step_bytes(p);
        p->users[user].has_requested = true;
    }
    p->users[user].last_request_ms = p->now_ms;
    uint64_t granted = p->users[user].budget / item_bytes;
    p->is_exhausted = p->is_exhausted || granted < want;
    granted = granted < want ? granted : want;
    p->users[user].budget -= granted * item_bytes;
    return granted;
}

void rate_limiter_refund(struct rate_limiter *p, enum rate_limiter_user user, uint64_t bytes)
{
    if (p != NULL) {
        p->users[user].budget += bytes;
    }
}

/* ---- measurements ---- */

void rate_limiter_on_wal_sync(struct rate_limiter *p, uint64_t ns)
{
    p->sync_us += ns / NS_PER_US;
    p->syncs++;
}

void rate_limiter_on_loop_time(struct rate_limiter *p, uint64_t ns)
{
    p->has_slow_loop = p->has_slow_loop || ns / NS_PER_US > RATE_LIMITER_SLOW_LOOP_US;
}

void rate_limiter_on_client_write(struct rate_limiter *p, uint64_t bytes)
{
    if (p != NULL) {
        p->written += bytes;
    }
}

/* It hashes the database, and may rewrite all of it. Other users can take a quarter of the rate. */
void rate_limiter_on_compaction(struct rate_limiter *p, uint64_t in_use_bytes, uint64_t now_ms)
{
    if (p == NULL) {
        return;
    }
    uint64_t interval_ms =
        p->compaction_ms == 0 ? RATE_LIMITER_FIRST_INTERVAL_MS : now_ms - p->compaction_ms;
    uint64_t own_rate = 2 * in_use_bytes * MS_PER_S / u64_max(interval_ms / 2, 1);
    p->compaction_rate = u64_min(own_rate + own_rate / 3, p->max_rate);
    p->compaction_ms = now_ms;
}

void rate_limiter_on_quota_usage(struct rate_limiter *p, unsigned percent)
{
    p->quota_percent = percent;
}

bool rate_limiter_is_urgent(const struct rate_limiter *p)
{
    return p != NULL && p->quota_percent > RATE_LIMITER_QUOTA_LOW;
}
