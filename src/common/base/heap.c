/* SPDX-License-Identifier: Apache-2.0
 *
 * Intrusive binary min-heap. See heap.h for the design and the invariants.
 */
#include "base/heap.h"

#include "base/array.h"

enum { HEAP_CAP_FIRST = 64 };

static bool is_before(const struct heap_slot *a, const struct heap_slot *b)
{
    return a->key != b->key ? a->key < b->key : a->tie < b->tie;
}

static size_t index_of(const struct heap *h, const struct heap_node *n)
{
    size_t at = n->position - 1;
    ensure(at < h->len && h->slots[at].node == n);
    return at;
}

static void set_slot(struct heap *h, size_t at, struct heap_slot slot)
{
    h->slots[at] = slot;
    slot.node->position = at + 1;
}

static size_t sift_up(struct heap *h, size_t at)
{
    struct heap_slot slot = h->slots[at];
    while (at > 0 && is_before(&slot, &h->slots[(at - 1) / 2])) {
        set_slot(h, at, h->slots[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    set_slot(h, at, slot);
    return at;
}

static void sift_down(struct heap *h, size_t at)
{
    struct heap_slot slot = h->slots[at];
    for (size_t child; (child = 2 * at + 1) < h->len; at = child) {
        if (child + 1 < h->len && is_before(&h->slots[child + 1], &h->slots[child])) {
            child++;
        }
        if (!is_before(&h->slots[child], &slot)) {
            break;
        }
        set_slot(h, at, h->slots[child]);
    }
    set_slot(h, at, slot);
}

void heap_clear(struct heap *h)
{
    for (size_t i = 0; i < h->len; i++) {
        h->slots[i].node->position = 0;
    }
    h->len = 0;
}

void heap_deinit(struct heap *h)
{
    heap_clear(h);
    mem_free(h->slots);
    *h = (struct heap){0};
}

void heap_put(struct heap *h, struct heap_node *n, uint64_t key, uint64_t tie)
{
    size_t at = h->len;
    if (heap_contains(n)) {
        at = index_of(h, n);
    } else {
        ARRAY_RESERVE(h->slots, h->len, h->cap, HEAP_CAP_FIRST);
        h->len++;
    }
    h->slots[at] = (struct heap_slot){key, tie, n};
    sift_down(h, sift_up(h, at));
}

void heap_remove(struct heap *h, struct heap_node *n)
{
    if (!heap_contains(n)) {
        return;
    }
    size_t at = index_of(h, n);
    struct heap_slot last = h->slots[--h->len];
    if (at < h->len) {
        h->slots[at] = last;
        sift_down(h, sift_up(h, at));
    }
    n->position = 0;
}

void heap_check(const struct heap *h)
{
    for (size_t i = 0; i < h->len; i++) {
        ensure(index_of(h, h->slots[i].node) == i);
        ensure(i == 0 || !is_before(&h->slots[i], &h->slots[(i - 1) / 2]));
    }
}
