/* SPDX-License-Identifier: Apache-2.0
 *
 * Adaptive rate limiter for background I/O: compaction, defragmentation, the index file and the
 * scrub.
 *
 * Background I/O shares the disk with the WAL, and no fixed rate suits every disk. At 100 MB/s a
 * put waited for seconds on one disk, and at a thousandth of that the work never finishes.
 *
 * All users share one token bucket, whose rate is adjusted every RATE_LIMITER_STEP_MS:
 * - It is halved if WAL fsync latency exceeded 1.5 times its baseline, or if an event loop
 *   iteration was slow while a client was active.
 * - Otherwise it grows by 10 % if a request could not be granted in full.
 * - It never falls below a floor that lets maintenance keep up. The floor is the largest of
 *   RATE_LIMITER_MIN_BYTES, RATE_LIMITER_WRITE_FACTOR times the client write rate, and a value that
 *   rises to the maximum as the quota fills. It overrides the default maximum, but not the
 *   operator's.
 * - While a compaction runs, the floor also lets it finish in half of the time since the one before,
 *   up to the maximum. The divergence check works only between compactions.
 *
 * Each active user receives three quarters of what the users before it leave, and the last one
 * receives the rest.
 *
 * A member without a request or a log entry for RATE_LIMITER_CLIENT_MS has no client to protect.
 * Its background I/O is not limited at all, unless the operator has set a maximum.
 *
 * Invariants:
 * - P1 A user that keeps requesting receives a share of the budget within RATE_LIMITER_STEP_MS.
 * - P2 While limited, no second grants more than the maximum rate or the floor, plus one step's
 *   worth per user.
 *
 * The limiter is deterministic. Thread: main.
 * See docs/internals/storage.md; test/unit/base/rate_limiter_test.c.
 */
#ifndef BASE_RATE_LIMITER_H
#define BASE_RATE_LIMITER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    RATE_LIMITER_STEP_MS = 100,
    RATE_LIMITER_IDLE_MS = 1000, /* a user with no request for this long is inactive */
    /* How long a request keeps the limit in force. Health probes and the backup uploader send one
     * request per second, and must not do so all the time. */
    RATE_LIMITER_CLIENT_MS = 250,
    RATE_LIMITER_MAX_BYTES = 64 << 20, /* default maximum, per second: --background-io-mb */
    RATE_LIMITER_MIN_BYTES = 1 << 20,
    /* Every written byte is later read twice, for the hash and the removal of a compaction. The
     * file grows until that is done, so it should take at most half of the time. */
    RATE_LIMITER_WRITE_FACTOR = 4,
    RATE_LIMITER_FIRST_INTERVAL_MS =
        300000,                           /* of compactions until it is known, as in Kubernetes */
    RATE_LIMITER_INITIAL_BYTES = 4 << 20, /* initial rate, per second */
    RATE_LIMITER_SLOW_LOOP_US = 2000,     /* a longer loop iteration halves the rate */
    RATE_LIMITER_SYNC_FLOOR_US = 300, /* shorter syncs never count as slow, whatever the baseline */
    RATE_LIMITER_QUOTA_LOW = 75,      /* percent of the quota at which the floor starts to rise */
    RATE_LIMITER_QUOTA_HIGH = 94, /* percent of the quota at which the floor reaches the maximum */
};

/* Users in order of priority. A compaction may have to wait for the index file. The scrub only
 * reads. */
enum rate_limiter_user {
    RATE_LIMITER_COMPACTION,
    RATE_LIMITER_INDEX,
    RATE_LIMITER_DEFRAG,
    RATE_LIMITER_SCRUB,
    RATE_LIMITER_USERS
};

struct rate_limiter {
    uint64_t max_rate; /* bytes per second, like `rate` */
    uint64_t rate;
    bool has_fixed_max; /* max_rate applies without clients too */
    uint64_t client_ms; /* time of the last request or log entry */
    uint64_t now_ms;
    uint64_t step_ms; /* time of the last rate adjustment */
    struct {
        uint64_t budget; /* bytes available */
        uint64_t last_request_ms;
        bool has_requested;
    } users[RATE_LIMITER_USERS];
    /* Measured since the last adjustment. */
    bool is_exhausted; /* a request was not granted in full */
    bool has_slow_loop;
    uint64_t sync_us;
    uint64_t syncs;
    uint64_t written;
    /* Long-term estimates. */
    uint64_t baseline_sync_us;
    uint64_t client_write_rate; /* moving average, bytes per second */
    unsigned quota_percent;
    uint64_t compaction_ms;   /* time of the last one; 0: none */
    uint64_t compaction_rate; /* the floor for it */
};

/* Initializes the limiter. `requested_max` is in bytes per second and is raised to at least
 * RATE_LIMITER_MIN_BYTES. 0 selects RATE_LIMITER_MAX_BYTES, and no limit without clients. */
void rate_limiter_init(struct rate_limiter *p, uint64_t requested_max);

/* Requests budget for `want` items of `item_bytes` each (more than 0). `now_ms` is the monotonic
 * clock.
 *
 * Returns how many items may be processed now, possibly 0. The caller requests the rest later.
 * Never blocks. A NULL limiter grants everything. An item larger than one step's budget, about 100
 * KiB at the minimum rate, is not granted until the rate has grown. */
uint64_t rate_limiter_request(struct rate_limiter *p, enum rate_limiter_user user, uint64_t want,
                              uint64_t item_bytes, uint64_t now_ms);
/* Returns granted bytes that were not used. `p` may be NULL. */
void rate_limiter_refund(struct rate_limiter *p, enum rate_limiter_user user, uint64_t bytes);

/* Returns true if nothing is limited at `now_ms`, because no client is active. False if `p` is
 * NULL. */
bool rate_limiter_is_off(const struct rate_limiter *p, uint64_t now_ms);

/* Records a request or a log entry, whichever member the client is connected to. */
static inline void rate_limiter_on_client(struct rate_limiter *p, uint64_t now_ms)
{
    p->client_ms = now_ms;
}
/* Records a WAL sync that took `ns` nanoseconds. */
void rate_limiter_on_wal_sync(struct rate_limiter *p, uint64_t ns);
/* Records an event loop iteration that took `ns` nanoseconds. */
void rate_limiter_on_loop_time(struct rate_limiter *p, uint64_t ns);
/* Records bytes written by clients. `p` may be NULL. */
void rate_limiter_on_client_write(struct rate_limiter *p, uint64_t bytes);
/* Records that a compaction of a database with `in_use_bytes` was requested. `p` may be NULL. */
void rate_limiter_on_compaction(struct rate_limiter *p, uint64_t in_use_bytes, uint64_t now_ms);
/* Records how much of the backend quota is in use. */
void rate_limiter_on_quota_usage(struct rate_limiter *p, unsigned percent);
/* Returns whether the quota is so full that freeing space matters more than client latency. False
 * if `p` is NULL. */
bool rate_limiter_is_urgent(const struct rate_limiter *p);

#endif
