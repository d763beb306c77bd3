/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts requests, bytes and main thread time by method, client and key group, and keeps the
 * slowest requests of the last minutes.
 *
 * Each completed request adds to three rows. The caller measures the time spent on that request
 * alone. Work that serves many requests at once (applying, writing to connections) is divided once
 * per second among the requests completed meanwhile. A request has weight 1, plus 1 per
 * USAGE_WEIGHT_BYTES.
 *
 * All memory is allocated at creation. Counting a put takes fewer than 200 instructions
 * (`make instructions`).
 *
 * Invariant U1: without evictions, the rows of each table add up to the main thread's busy time,
 * minus unattributed_ns.
 *
 * Thread: main. See test/unit/usage. service/usage.c feeds it, and `cairnctl top` displays it.
 */
#ifndef USAGE_USAGE_H
#define USAGE_USAGE_H

#include "base/buf.h"
#include "usage/sketch.h"

enum {
    USAGE_CLIENTS = 256,
    USAGE_GROUPS = 512,
    USAGE_METHODS_MAX = 128,
    USAGE_WEIGHT_BYTES = 4096,
    USAGE_SLOW_MINUTES = 10,
    USAGE_SLOW_MAX = 12, /* per minute */
    USAGE_SHARE_MS = 1000,
};

/* The stages of a request's latency, in order. */
enum usage_stage {
    USAGE_QUEUE, /* until it was in the log: receiving, queueing, elections */
    USAGE_WAL,   /* until it was locally durable */
    USAGE_PEERS, /* until it was committed; for a read, until leadership was confirmed */
    USAGE_APPLY, /* until it was applied or read */
    USAGE_RESPONSE,
    USAGE_STAGES,
};

struct usage_slow {
    uint64_t end_ns;
    uint64_t took_ns;
    uint64_t stage_ns[USAGE_STAGES];
    size_t method;
    unsigned code;
    uint8_t key_len;
    uint8_t client_len;
    uint8_t key[SKETCH_NAME_MAX];
    uint8_t client[SKETCH_NAME_MAX];
};

struct usage_minute {
    size_t count;
    struct usage_slow slow[USAGE_SLOW_MAX]; /* unordered */
};

struct usage {
    struct sketch_row methods[USAGE_METHODS_MAX]; /* by method index; without names */
    struct sketch clients;
    struct sketch groups;
    uint64_t share_at_ns; /* when the next usage_share is due */
    uint64_t shared_ns;   /* loop_ns at the last usage_share */
    uint64_t measured_ns; /* time charged to single requests since then */
    /* Busy time during which no request completed. */
    uint64_t unattributed_ns;
    uint64_t minute_end_ns;
    uint64_t slow_threshold_ns; /* faster requests are not among this minute's slowest */
    size_t minute;
    struct usage_minute minutes[USAGE_SLOW_MINUTES];
};

/* Allocates empty tables. Free them with usage_destroy. */
struct usage *usage_create(void);
/* Frees the tables. */
void usage_destroy(struct usage *u);

/* Adds `w` and `weight` (usage_weight) to a row. */
static inline void usage_add(struct sketch_row *r, const struct usage_work *w, uint32_t weight)
{
    r->work.requests += w->requests;
    r->work.in_bytes += w->in_bytes;
    r->work.out_bytes += w->out_bytes;
    r->work.busy_ns += w->busy_ns;
    r->weight += weight;
}

/* Returns a request's weight in the division of shared work. */
static inline uint32_t usage_weight(const struct usage_work *w)
{
    return 1 + (uint32_t)((w->in_bytes + w->out_bytes) / USAGE_WEIGHT_BYTES);
}

/* Returns the row of the key's group, or NULL if it has none. `*last_row_id` caches the
 * connection's previous row; initialize it to 0. */
struct sketch_row *usage_group_row(struct usage *u, struct slice key, uint64_t *last_row_id);

/* Returns true if usage_share should be called. `now_ns` is monotonic. */
static inline bool usage_is_due(const struct usage *u, uint64_t now_ns)
{
    return now_ns >= u->share_at_ns;
}

/* Divides the shared work since the last call among the rows, and starts a new minute when it is
 * due. `loop_ns` is the main thread's total busy time and must not decrease. */
void usage_share(struct usage *u, uint64_t now_ns, uint64_t loop_ns);

/* Returns true if a request of this duration is among this minute's slowest. */
static inline bool usage_is_slow(const struct usage *u, uint64_t took_ns)
{
    return took_ns > u->slow_threshold_ns;
}

/* Returns a slot for a request for which usage_is_slow is true, replacing the fastest one if
 * necessary. The caller fills it in, truncating the key and the client name. */
struct usage_slow *usage_slow_add(struct usage *u, uint64_t took_ns);

#endif
