/* SPDX-License-Identifier: Apache-2.0
 *
 * backend/sums: what was put, as one number at each 4,096th revision: members that differ find out within
 * seconds, and where.
 *
 * Problem     A hash of all keys reads all keys. Members begin at different revisions and have compacted
 *             differently, so what they hold cannot be compared, but what they were given can.
 * Design      Commits count their records anyway (bolt_records); marks are taken on the way. Two marks that
 *             two members have differ by the records between, whatever was before.
 * Thread      main loop; sums_begin, record, end: backend lane.
 */
#include "backend/internal.h"
#include "base/array.h"

void sums_begin(struct sums_work *w, const struct bolt_records *all)
{
    ensure(w->count == 0);
    w->total = 0 - all->sum; /* what follows is relative to here */
}

void sums_record(struct sums_work *w, int64_t rev, const struct bolt_records *all)
{
    int64_t step = rev / BACKEND_SUM_EACH;
    /* The first record behind a start lies anywhere between two marks. */
    if (step <= w->step || rev % BACKEND_SUM_EACH != 0) {
        return;
    }
    w->step = step;
    ARRAY_ROOM(w->marks, w->count, w->cap, 4);
    w->marks[w->count++] = (struct backend_sum){step * BACKEND_SUM_EACH, w->total + all->sum};
}

void sums_end(struct sums_work *w, const struct bolt_records *all)
{
    w->total += all->sum;
    w->is_known = all->is_known;
}

void sums_done(struct sums *s, struct sums_work *w)
{
    for (size_t i = 0; i < w->count; i++) {
        s->ring[s->count++ % BACKEND_SUMS_MAX] =
            (struct backend_sum){w->marks[i].rev, s->total + w->marks[i].sum};
    }
    s->total += w->total;
    s->step = w->step;
    if (!w->is_known) {
        s->count = 0;
    }
}

size_t backend_sums(const struct backend *b, struct backend_sum out[BACKEND_SUMS_MAX])
{
    const struct sums *s = &b->sums;
    size_t count = s->count < BACKEND_SUMS_MAX ? (size_t)s->count : (size_t)BACKEND_SUMS_MAX;
    for (size_t i = 0; i < count; i++) {
        out[i] = s->ring[(s->count - count + i) % BACKEND_SUMS_MAX];
    }
    return count;
}
