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

/* For each revision: how far main is above the one before, and sub. */
struct run {
    struct heap_node node;
    size_t at;
    size_t len;
    uint8_t bytes[];
};

static struct run *least_run(const struct revset *s)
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
    mem_free(s->open);
    *s = (struct revset){.open = NULL};
}

static int rev_compare(const void *a, const void *b)
{
    const struct revset_rev *x = a, *y = b;
    if (x->main != y->main) {
        return x->main < y->main ? -1 : 1;
    }
    return x->sub == y->sub ? 0 : (x->sub < y->sub ? -1 : 1);
}

static uint64_t run_take(struct run *run)
{
    uint64_t v = 0;
    size_t n = varint_get(run->bytes + run->at, run->len - run->at, &v);
    ensure(n > 0);
    run->at += n;
    return v;
}

/* main: of the revision that it has given last. */
static void run_next(struct revset *s, struct run *run, uint64_t main)
{
    if (run->at == run->len) {
        heap_remove(&s->runs, &run->node);
        mem_free(run);
        return;
    }
    main += run_take(run);
    heap_put(&s->runs, &run->node, main, run_take(run));
}

static void run_make(struct revset *s)
{
    struct buf bytes = BUF_INIT;
    qsort(s->open, s->open_len, sizeof(*s->open), rev_compare);
    for (size_t i = 0; i < s->open_len; i++) {
        buf_append_varint(&bytes, s->open[i].main - (i > 0 ? s->open[i - 1].main : 0));
        buf_append_varint(&bytes, s->open[i].sub);
    }
    s->open_len = 0;
    struct run *run = mem_zalloc(sizeof(*run) + bytes.len);
    run->len = bytes.len;
    memcpy(run->bytes, bytes.data, bytes.len);
    buf_deinit(&bytes);
    run_next(s, run, 0);
}

void revset_add(struct revset *s, int64_t main, int64_t sub)
{
    ensure(main >= 0 && sub >= 0);
    if (s->open == NULL) {
        s->open = mem_alloc_array(REVSET_RUN, sizeof(*s->open));
    }
    s->open[s->open_len++] = (struct revset_rev){(uint64_t)main, (uint64_t)sub};
    if (s->open_len == REVSET_RUN) {
        run_make(s);
    }
}

bool revset_has(struct revset *s, int64_t main, int64_t sub)
{
    const struct revset_rev wanted = {(uint64_t)main, (uint64_t)sub};
    if (main < 0 || sub < 0) {
        return false;
    }
    if (s->open_len > 0) {
        run_make(s);
    }
    while (s->runs.len > 0) {
        const struct revset_rev least = {s->runs.slots[0].key, s->runs.slots[0].tie};
        int order = rev_compare(&least, &wanted);
        if (order >= 0) {
            return order == 0;
        }
        run_next(s, least_run(s), least.main);
    }
    return false;
}
