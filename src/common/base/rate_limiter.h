/* SPDX-License-Identifier: Apache-2.0
 *
 * base/rate_limiter: how much upkeep may write now, so that nobody feels it.
 *
 * Problem     Compactions, pages that move, the index file and the scrub use the disk that the log is
 *             synced to. At a fixed speed that is too much for one disk and too little for another: 100 MB
 *             a second made a put wait for seconds, and a thousandth of it never ends.
 * Design      One budget of bytes a second for all upkeep. While it is used up and nobody feels it, it
 *             rises by a tenth each RATE_LIMITER_STEP_MS; it is halved when the log's syncs take half as
 *             long again as they usually do, or a turn of the main loop took long. It never
 *             falls below what keeps upkeep going: a least, twice what clients write (all of
 *             it is garbage one day), and near the quota more, up to all.
 *             Who is first in rate_limiter_user gets three quarters while others want something, too.
 * Invariants  P1 whoever goes on asking gets something within RATE_LIMITER_STEP_MS and a share of it. P2 in no second
 *             more than the most and one step's worth is given. The same events give the same answers.
 * Thread      one (main loop).    Limits  PACE_*
 * See         architecture.md, Storage; test/unit/base/rate_limiter_test.c
 */
#ifndef BASE_RATE_LIMITER_H
#define BASE_RATE_LIMITER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    RATE_LIMITER_STEP_MS = 100,
    RATE_LIMITER_IDLE_MS = 1000,       /* who has not asked for so long wants nothing */
    RATE_LIMITER_MAX_BYTES = 64 << 20, /* a second: --background-io-mb */
    RATE_LIMITER_MIN_BYTES = 1 << 20,
    RATE_LIMITER_INITIAL_BYTES = 4 << 20, /* a second, before anything is known */
    RATE_LIMITER_SLOW_LOOP_US = 2000,     /* of the main loop: longer ones are felt */
    RATE_LIMITER_SYNC_FLOOR_US = 300,     /* shorter syncs are not, whatever is usual */
    RATE_LIMITER_FAST_SYNC_US = 5000,     /* up to here many syncs cost little time */
    RATE_LIMITER_QUOTA_LOW = 75,          /* percent of the quota: the least rises from here ... */
    RATE_LIMITER_QUOTA_HIGH = 94,         /* ... to the most */
};

/* A compaction may wait for the index file; the scrub only reads. */
enum rate_limiter_user {
    RATE_LIMITER_COMPACTION,
    RATE_LIMITER_INDEX,
    RATE_LIMITER_DEFRAG,
    RATE_LIMITER_SCRUB,
    RATE_LIMITER_USERS
};

struct rate_limiter {
    uint64_t max_rate; /* bytes a second */
    uint64_t rate;
    uint64_t now_ms;
    uint64_t step_ms; /* when the rate was looked at */
    struct {
        uint64_t budget; /* bytes */
        uint64_t last_request_ms;
        bool has_requested;
    } users[RATE_LIMITER_USERS];
    /* Since the last step. */
    bool is_exhausted; /* somebody wanted more */
    bool has_slow_loop;
    uint64_t sync_us;
    uint64_t syncs;
    uint64_t written;
    /* Of long. */
    uint64_t baseline_sync_us;
    uint64_t last_sync_us;      /* mean of the last step that had some */
    uint64_t client_write_rate; /* bytes a second */
    unsigned quota_percent;
};

/* 0 is taken for the least. */
void rate_limiter_init(struct rate_limiter *p, uint64_t requested_max);

/* How many of want things of so many bytes may be written now; ask again for the rest.  p NULL: all. */
uint64_t rate_limiter_request(struct rate_limiter *p, enum rate_limiter_user user, uint64_t want,
                              uint64_t item_bytes, uint64_t now_ms);
/* So many bytes of it were not written after all. */
void rate_limiter_refund(struct rate_limiter *p, enum rate_limiter_user user, uint64_t bytes);

/* What happens: the log was synced; a turn of the main loop is over; clients wrote; so much of the quota is
 * used. */
void rate_limiter_on_wal_sync(struct rate_limiter *p, uint64_t ns);
void rate_limiter_on_loop_time(struct rate_limiter *p, uint64_t ns);
void rate_limiter_on_client_write(struct rate_limiter *p, uint64_t bytes);
void rate_limiter_on_quota_usage(struct rate_limiter *p, unsigned percent);
/* Room comes before what clients feel.  p NULL: no. */
bool rate_limiter_is_urgent(const struct rate_limiter *p);
/* p NULL, or nothing is known yet: no. */
bool rate_limiter_is_disk_fast(const struct rate_limiter *p);

#endif
