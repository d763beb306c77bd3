/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/revset.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/buf.h"
#include "base/bytes.h"

struct revset_rev {
    uint64_t main;
    uint64_t sub;
};

/* A sorted run. Each revision is two varints: the delta of main, and sub. */
struct run {
    struct heap_node node;
    size_t at;
    size_t len;
    uint8_t bytes[];
};

static struct run *min_run(const struct revset *s)
{
    return container_of(s->runs.slots[0].node, struct run, node);
}

void revset_deinit(struct revset *s)
{
    while (s->runs.len > 0) {
        struct run *run = container_of(s->runs.slots[s->runs.len - 1].node, struct run, node);
        heap_remove(&s->runs, &run->node);
        mem_free(run);
    }
    heap_deinit(&s->runs);
    mem_free(s->unsorted);
    *s = (struct revset){.unsorted = NULL};
}

static int rev_compare(const void *a, const void *b)
{
    const struct revset_rev *x = a, *y = b;
    if (x->main != y->main) {
        return x->main < y->main ? -1 : 1;
    }
    if (x->sub == y->sub) {
        return 0;
    }
    return x->sub < y->sub ? -1 : 1;
}

static uint64_t run_read_varint(struct run *run)
{
    uint64_t v = 0;
    size_t n = varint_get(run->bytes + run->at, run->len - run->at, &v);
    ensure(n > 0);
    run->at += n;
    return v;
}

/* Advances the run, freeing it at its end. `main` is that of its previous revision. */
static void run_next(struct revset *s, struct run *run, uint64_t main)
{
    if (run->at == run->len) {
        heap_remove(&s->runs, &run->node);
        mem_free(run);
        return;
    }
    main += run_read_varint(run);
    heap_put(&s->runs, &run->node, main, run_read_varint(run));
}

static void run_flush(struct revset *s)
{
    struct buf bytes = BUF_INIT;
    qsort(s->unsorted, s->unsorted_len, sizeof(*s->unsorted), rev_compare);
    for (size_t i = 0; i < s->unsorted_len; i++) {
        buf_append_varint(&bytes, s->unsorted[i].main - (i > 0 ? s->unsorted[i - 1].main : 0));
        buf_append_varint(&bytes, s->unsorted[i].sub);
    }
    s->unsorted_len = 0;
    struct run *run = mem_zalloc(sizeof(*run) + bytes.len);
    run->len = bytes.len;
    memcpy(run->bytes, bytes.data, bytes.len);
    buf_deinit(&bytes);
    run_next(s, run, 0);
}

void revset_add(struct revset *s, int64_t main, int64_t sub)
{
    ensure(main >= 0 && sub >= 0);
    if (s->unsorted == NULL) {
        s->unsorted = mem_alloc_array(REVSET_RUN, sizeof(*s->unsorted));
    }
    s->unsorted[s->unsorted_len++] = (struct revset_rev){(uint64_t)main, (uint64_t)sub};
    if (s->unsorted_len == REVSET_RUN) {
        run_flush(s);
    }
}

bool revset_has(struct revset *s, int64_t main, int64_t sub)
{
    const struct revset_rev wanted = {(uint64_t)main, (uint64_t)sub};
    if (main < 0 || sub < 0) {
        return false;
    }
    if (s->unsorted_len > 0) {
        run_flush(s);
    }
    while (s->runs.len > 0) {
        const struct revset_rev smallest = {s->runs.slots[0].key, s->runs.slots[0].tie};
        int order = rev_compare(&smallest, &wanted);
        if (order >= 0) {
            return order == 0;
        }
        run_next(s, min_run(s), smallest.main);
    }
    return false;
}
