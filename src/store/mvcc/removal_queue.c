/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/removal_queue.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/buf.h"

void removal_queue_deinit(struct removal_queue *q)
{
    heap_deinit(&q->heads);
    for (size_t i = 0; i * REMOVAL_QUEUE_RUN_LEN < q->len; i++) {
        mem_free(q->runs[i].revs);
        q->runs[i] = (struct removal_queue_run){.revs = NULL};
    }
    q->len = 0;
}

size_t removal_queue_capacity_left(const struct removal_queue *q)
{
    ensure(q->len <= REMOVAL_QUEUE_MAX);
    return REMOVAL_QUEUE_MAX - q->len;
}

static int rev_compare(const void *a, const void *b)
{
    const struct keyrev *x = a, *y = b;
    if (x->main != y->main) {
        return x->main < y->main ? -1 : 1;
    }
    return x->sub_tombstone == y->sub_tombstone ? 0
                                                : (x->sub_tombstone < y->sub_tombstone ? -1 : 1);
}

static void run_sort(struct removal_queue_run *run)
{
    qsort(run->revs, run->len, sizeof(run->revs[0]), rev_compare);
}

void removal_queue_add(struct removal_queue *q, const struct keyrev *rev)
{
    ensure(q->len < REMOVAL_QUEUE_MAX);
    ensure(q->heads.len == 0);
    struct removal_queue_run *run = &q->runs[q->len++ / REMOVAL_QUEUE_RUN_LEN];
    if (run->revs == NULL) {
        run->revs = mem_alloc_array(REMOVAL_QUEUE_RUN_LEN, sizeof(run->revs[0]));
    }
    run->revs[run->len++] = *rev;
    if (run->len == REMOVAL_QUEUE_RUN_LEN) {
        run_sort(run);
    }
}

static void run_next(struct removal_queue *q, struct removal_queue_run *run)
{
    if (run->at == run->len) {
        heap_remove(&q->heads, &run->node);
        mem_free(run->revs);
        run->revs = NULL;
        return;
    }
    const struct keyrev *r = &run->revs[run->at];
    heap_put(&q->heads, &run->node, (uint64_t)r->main, r->sub_tombstone);
}

void removal_queue_sort(struct removal_queue *q)
{
    ensure(q->heads.len == 0);
    if (q->len % REMOVAL_QUEUE_RUN_LEN != 0) {
        run_sort(&q->runs[q->len / REMOVAL_QUEUE_RUN_LEN]);
    }
    for (size_t i = 0; i * REMOVAL_QUEUE_RUN_LEN < q->len; i++) {
        run_next(q, &q->runs[i]);
    }
}

bool removal_queue_pop(struct removal_queue *q, struct keyrev *out)
{
    if (q->heads.len == 0) {
        removal_queue_deinit(q);
        return false;
    }
    struct removal_queue_run *run =
        container_of(q->heads.slots[0].node, struct removal_queue_run, node);
    *out = run->revs[run->at++];
    run_next(q, run);
    return true;
}
