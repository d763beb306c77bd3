/* SPDX-License-Identifier: Apache-2.0
 *
 * usage/usage: who costs what: requests, bytes and the main loop's time by method, client and group
 * of keys; and the slowest requests of the last minutes.
 *
 * Problem     One greedy client makes everybody slow, and nobody can see who it is.
 * Design      Each answered request adds to three rows. What the loop did for it alone was measured
 *             by whoever did it; what a turn does for many at once (applying, writing to
 *             connections) is shared out each second, by the weight of what was answered
 *             meanwhile: a request, and each USAGE_WEIGHT_BYTES of it.
 * Invariants  U1 without displaced names the rows of a table add up to the loop's whole time, but
 *             for what it did while nobody was answered (unattributed_ns).
 * Ownership   usage_create .. usage_destroy.   Thread  main loop.   Time comes as an argument.
 * Limits      USAGE_*: all room is taken at the start; below 200 instructions a put
 *             (docs/performance.md).
 * See         test/unit/usage; service/usage.c fills it, cairnctl top shows it.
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
    USAGE_SLOW_MAX = 12, /* of a minute */
    USAGE_SHARE_MS = 1000,
};

/* Where the time of a request went, in this order. */
enum usage_stage {
    USAGE_QUEUE, /* until it was in the log: its own bytes, its turn, an election */
    USAGE_WAL,   /* until this member's disk had it */
    USAGE_PEERS, /* until a majority had it; of a read: until the leader was known to lead */
    USAGE_APPLY, /* until it was carried out, or read */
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
    struct usage_slow slow[USAGE_SLOW_MAX]; /* in no order */
};

struct usage {
    struct sketch_row methods[USAGE_METHODS_MAX]; /* by number; without names */
    struct sketch clients;
    struct sketch groups;
    uint64_t share_at_ns; /* of now_ns: shared out again then */
    uint64_t shared_ns;   /* of loop_ns: up to there */
    uint64_t measured_ns; /* measured since then */
    uint64_t unattributed_ns;
    uint64_t minute_end_ns;
    uint64_t slow_threshold_ns; /* what takes less is none of the slowest of this minute */
    size_t minute;
    struct usage_minute minutes[USAGE_SLOW_MINUTES];
};

struct usage *usage_create(void);
void usage_destroy(struct usage *u);

static inline void usage_add(struct sketch_row *r, const struct usage_work *w, uint32_t weight)
{
    r->work.requests += w->requests;
    r->work.in_bytes += w->in_bytes;
    r->work.out_bytes += w->out_bytes;
    r->work.busy_ns += w->busy_ns;
    r->weight += weight;
}

static inline uint32_t usage_weight(const struct usage_work *w)
{
    return 1 + (uint32_t)((w->in_bytes + w->out_bytes) / USAGE_WEIGHT_BYTES);
}

/* The group of this key; *mark: what was given for this connection last. */
struct sketch_row *usage_group_row(struct usage *u, struct slice key, uint64_t *last_row_id);

static inline bool usage_is_due(const struct usage *u, uint64_t now_ns)
{
    return now_ns >= u->share_at_ns;
}

/* loop_ns: how long the loop has worked in all. */
void usage_share(struct usage *u, uint64_t now_ns, uint64_t loop_ns);

static inline bool usage_is_slow(const struct usage *u, uint64_t took_ns)
{
    return took_ns > u->slow_threshold_ns;
}

/* Room for one that is slow: the caller fills it in.  Names and keys are cut there. */
struct usage_slow *usage_slow_add(struct usage *u, uint64_t took_ns);

#endif
