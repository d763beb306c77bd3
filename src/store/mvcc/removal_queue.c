/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/removal_queue.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/buf.h"

struct removal_queue_run {
    struct heap_node node;
    uint32_t at;
    uint32_t len;
    struct keyrev revs[REMOVAL_QUEUE_RUN_LEN];
};

static struct removal_queue_run *run_at(const struct removal_queue *q, size_t slot)
{
    return container_of(q->heads.slots[slot].node, struct removal_queue_run, node);
}

void removal_queue_deinit(struct removal_queue *q)
{
    while (q->heads.len > 0) {
        struct removal_queue_run *run = run_at(q, q->heads.len - 1);
        heap_remove(&q->heads, &run->node);
        mem_free(run);
    }
    heap_deinit(&q->heads);
    mem_free(q->open);
    *q = (struct removal_queue){0};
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
    if (x->sub_tombstone == y->sub_tombstone) {
        return 0;
    }
    return x->sub_tombstone < y->sub_tombstone ? -1 : 1;
}

/* Files the run under its smallest remaining revision, or frees it if none remains. */
static void run_file(struct removal_queue *q, struct removal_queue_run *run)
{
    if (run->at == run->len) {
        heap_remove(&q->heads, &run->node);
        mem_free(run);
        return;
    }
    const struct keyrev *r = &run->revs[run->at];
    heap_put(&q->heads, &run->node, (uint64_t)r->main, r->sub_tombstone);
}

void removal_queue_sort(struct removal_queue *q)
{
    if (q->open != NULL) {
        qsort(q->open->revs, q->open->len, sizeof(q->open->revs[0]), rev_compare);
        run_file(q, q->open);
        q->open = NULL;
    }
}

void removal_queue_add(struct removal_queue *q, const struct keyrev *rev)
{
    ensure(q->len < REMOVAL_QUEUE_MAX);
    if (q->open == NULL) {
        q->open = mem_zalloc(sizeof(*q->open));
    }
    q->open->revs[q->open->len++] = *rev;
    q->len++;
    if (q->open->len == REMOVAL_QUEUE_RUN_LEN) {
        removal_queue_sort(q);
    }
}

bool removal_queue_pop(struct removal_queue *q, struct keyrev *out)
{
    ensure(q->open == NULL);
    if (q->heads.len == 0) {
        removal_queue_deinit(q);
        return false;
    }
    struct removal_queue_run *run = run_at(q, 0);
    *out = run->revs[run->at++];
    run_file(q, run);
    return true;
}
