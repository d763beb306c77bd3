/* SPDX-License-Identifier: Apache-2.0
 *
 * A fixed-size ring of counter samples, from which the console draws the last hour.
 *
 * The samples hold only values that /metrics also exports. They are not stored on disk.
 *
 * Thread: main. No I/O. Tests: test/unit/httpapi/history_test.c.
 */
#ifndef HTTPAPI_HISTORY_H
#define HTTPAPI_HISTORY_H

#include "base/buf.h"

enum { HISTORY_INTERVAL_MS = 10000, HISTORY_SAMPLES_MAX = 360 /* one hour */ };

/* Cumulative counters at one moment. */
struct history_sample {
    uint64_t mono_ms;
    uint64_t writes; /* puts and deletes */
    uint64_t reads;  /* ranges */
    uint64_t fsyncs; /* of the WAL */
    uint64_t fsync_us;
};

/* Zero-initialize it. */
struct history {
    struct history_sample samples[HISTORY_SAMPLES_MAX];
    uint64_t added; /* sample i is at index i % HISTORY_SAMPLES_MAX */
};

/* Adds a sample. If the ring is full, it replaces the oldest one. */
void history_add(struct history *h, const struct history_sample *sample);

/* Appends all samples, oldest first, followed by `now`, which must not be older than any of them:
 *
 *     {"samples":[[age_ms,writes,reads,fsyncs,fsync_us],...]}
 *
 * Ages are relative to `now`, so the browser's clock need not match the member's. */
void history_write_json(const struct history *h, const struct history_sample *now, struct buf *out);

#endif
