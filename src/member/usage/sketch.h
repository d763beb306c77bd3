/* SPDX-License-Identifier: Apache-2.0
 *
 * usage/sketch: what the busiest of many names have cost, in fixed room.
 *
 * Problem     Clients and prefixes come without a bound, and each request must be counted for less
 *             than a hundredth of what it costs.
 * Design      Sets of SKETCH_WAYS rows; a name belongs to one set. A hit gives its row credit, a
 *             name that finds its set full takes some from each row there, and the place of one
 *             that has none left: who is busy stays, who was busy once goes. What a row has
 *             counted is exact from the moment on at which it got its place, and its id says which
 *             stay that is: whoever looks twice subtracts only rows of the same id.
 * Invariants  S1 a name has one row at most. S2 ids are never given twice; the row of an id is
 *             found by its number alone.
 * Ownership   All in one allocation.   Thread  one at a time.
 * Limits      SKETCH_NAME_MAX: the caller cuts longer names.
 * Failure     No place: NULL, and the name is not counted.
 */
#ifndef USAGE_SKETCH_H
#define USAGE_SKETCH_H

#include "base/slice.h"

enum {
    SKETCH_WAYS = 8,
    SKETCH_NAME_MAX = 117,
    SKETCH_CREDIT_MAX = 4096, /* so many strangers make the busiest row of a set go */
};

struct usage_work {
    uint64_t requests;
    uint64_t in_bytes;
    uint64_t out_bytes;
    uint64_t busy_ns; /* of the main loop */
};

struct sketch_row {
    uint64_t id; /* 0: free */
    struct usage_work work;
    uint32_t weight; /* in what was worked on for many since the last look (usage.c) */
    uint16_t credit;
    bool is_complete; /* the caller's */
    uint8_t name_len;
    uint8_t name[SKETCH_NAME_MAX];
};

struct sketch {
    struct sketch_row *rows;
    uint32_t *hashes;    /* one a row */
    size_t count;        /* a power of two */
    uint64_t insertions; /* that were begun */
};

/* count: a power of two, at least SKETCH_WAYS. */
void sketch_init(struct sketch *s, size_t count);
void sketch_deinit(struct sketch *s);
/* The row of a name, made when there is room for it; NULL: it is none of the busiest. */
struct sketch_row *sketch_find(struct sketch *s, struct slice name);

/* The row of a stay; NULL: that is over. */
static inline struct sketch_row *sketch_row_of(const struct sketch *s, uint64_t id)
{
    struct sketch_row *r = &s->rows[id & (s->count - 1)];
    return id != 0 && r->id == id ? r : NULL;
}

static inline void sketch_row_hit(struct sketch_row *r)
{
    r->credit = (uint16_t)(r->credit + (r->credit < SKETCH_CREDIT_MAX));
}

static inline struct slice sketch_row_name(const struct sketch_row *r)
{
    return slice_make(r->name, r->name_len);
}

#endif
