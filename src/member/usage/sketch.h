/* SPDX-License-Identifier: Apache-2.0
 *
 * A fixed-size table of the costs of the most frequent names (heavy hitters).
 *
 * The number of clients and prefixes is unbounded, and counting a request must cost less than 1 %
 * of serving it. The table is therefore set-associative, with SKETCH_WAYS rows per set. A hit adds
 * one credit to its row. A miss in a full set takes one credit from every row, and replaces a row
 * that has none left. Busy names stay, and idle ones are evicted.
 *
 * A row's counters are exact since its insertion. Each insertion gets a new ID, so a reader that
 * computes rates must subtract only rows with the same ID.
 *
 * Invariants:
 * - S1 A name has at most one row.
 * - S2 IDs are never reused, and an ID determines its row's position.
 *
 * Thread: one at a time.
 */
#ifndef USAGE_SKETCH_H
#define USAGE_SKETCH_H

#include "base/slice.h"

enum {
    SKETCH_WAYS = 8,
    SKETCH_NAME_MAX = 117,
    SKETCH_CREDIT_MAX = 4096, /* this many misses in a set evict even its busiest row */
};

struct usage_work {
    uint64_t requests;
    uint64_t in_bytes;
    uint64_t out_bytes;
    uint64_t busy_ns; /* main thread time */
};

struct sketch_row {
    uint64_t id; /* 0: unused */
    struct usage_work work;
    uint32_t weight; /* its part of the shared work since the last usage_share */
    uint16_t credit;
    bool is_complete; /* for the caller's use */
    uint8_t name_len;
    uint8_t name[SKETCH_NAME_MAX];
};

struct sketch {
    struct sketch_row *rows;
    uint32_t *hashes;    /* one per row */
    size_t count;        /* rows; a power of two */
    uint64_t insertions; /* so far; used to generate IDs */
};

/* Allocates `count` rows. `count` must be a power of two and at least SKETCH_WAYS. */
void sketch_init(struct sketch *s, size_t count);
/* Frees the rows. */
void sketch_deinit(struct sketch *s);
/* Returns the row of `name`, inserting it if possible. Returns NULL if its set is full of busier
 * names. The caller must truncate `name` to SKETCH_NAME_MAX bytes. */
struct sketch_row *sketch_find(struct sketch *s, struct slice name);

/* Returns the row with this ID, or NULL if it was evicted. */
static inline struct sketch_row *sketch_row_of(const struct sketch *s, uint64_t id)
{
    struct sketch_row *r = &s->rows[id & (s->count - 1)];
    return id != 0 && r->id == id ? r : NULL;
}

/* Adds one credit to the row. */
static inline void sketch_row_hit(struct sketch_row *r)
{
    r->credit = (uint16_t)(r->credit + (r->credit < SKETCH_CREDIT_MAX));
}

/* Returns the row's name; borrowed. */
static inline struct slice sketch_row_name(const struct sketch_row *r)
{
    return slice_make(r->name, r->name_len);
}

#endif
