/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/marks.h"

static bool is_equal(const struct core_reach *a, const struct core_reach *b)
{
    return a->last == b->last && a->durable == b->durable && a->committed == b->committed &&
           a->applied == b->applied;
}

void marks_add(struct marks *m, uint64_t now_ns, struct core_reach reach)
{
    struct mark *last = &m->ring[(m->count - 1) % MARKS_MAX];
    if (m->count > 0 && is_equal(&last->reach, &reach)) {
        return;
    }
    /* The one before the last is far enough from this one: the last gives way. */
    const struct mark *older = &m->ring[(m->count - 2) % MARKS_MAX];
    if (m->count > 1 && now_ns - older->ns < MARKS_NS_MIN) {
        *last = (struct mark){now_ns, reach};
        return;
    }
    m->ring[m->count++ % MARKS_MAX] = (struct mark){now_ns, reach};
}

/* Marks from the newest on: the times of the oldest ones that are at or behind the entry. */
struct core_reach marks_of(const struct marks *m, uint64_t index)
{
    struct core_reach at = {0};
    uint64_t left = m->count < MARKS_MAX ? m->count : MARKS_MAX;
    for (uint64_t i = m->count; left > 0; left--) {
        const struct mark *k = &m->ring[--i % MARKS_MAX];
        if (k->reach.last < index) {
            return at;
        }
        at.last = k->ns;
        at.durable = k->reach.durable >= index ? k->ns : at.durable;
        at.committed = k->reach.committed >= index ? k->ns : at.committed;
        at.applied = k->reach.applied >= index ? k->ns : at.applied;
    }
    at.last = 0; /* it may have been there for long */
    return at;
}
