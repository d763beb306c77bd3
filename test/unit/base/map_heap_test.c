/* SPDX-License-Identifier: Apache-2.0
 *
 * Model tests of base/map and base/heap. The models are arrays with linear search.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/assert.h"
#include "base/heap.h"
#include "base/map.h"
#include "base/prng.h"

enum { KEYS = 400, NODES = 150, STEPS = 30000 };

/* Returns keys that are likely to collide: adjacent values, and values that differ only in their
 * high bits. */
static uint64_t key_of(size_t i)
{
    return i % 2 == 0 ? i : (uint64_t)i << 52;
}

/* Version 0.3.0 multiplied keys by the inverse of this number, and put all of these in one slot. */
static void chosen_keys_do_not_collide(void **state)
{
    (void)state;
    struct map m = {0};
    for (uint64_t i = 1; i <= 10000; i++) {
        assert_null(map_put(&m, (i << 32 | i) * UINT64_C(0xf1de83e19937733d), &m));
    }
    for (size_t i = 0, run = 0; i < m.cap; i++) {
        run = m.slots[i].value != NULL ? run + 1 : 0;
        assert_in_range(run, 0, 1000);
    }
    map_deinit(&m);
}

static void map_matches_model(void **state)
{
    (void)state;
    static char values[8];
    void *model[KEYS] = {0};
    size_t count = 0;
    struct map m;
    struct prng p;
    prng_init(&p, 5);
    map_init(&m);
    assert_null(map_get(&m, 1));
    assert_null(map_remove(&m, 1));
    for (int step = 0; step < STEPS; step++) {
        size_t i = (size_t)prng_below(&p, KEYS);
        /* Alternate between phases that fill the map and phases that drain it. */
        bool is_put = prng_chance(&p, step / 3000 % 2 == 0 ? 4 : 1, 5);
        void *value = is_put ? &values[prng_below(&p, sizeof(values))] : NULL;
        void *old = is_put ? map_put(&m, key_of(i), value) : map_remove(&m, key_of(i));
        assert_ptr_equal(old, model[i]);
        count += (size_t)(value != NULL) - (size_t)(old != NULL);
        model[i] = value;
        assert_int_equal(m.len, count);
        size_t other = (size_t)prng_below(&p, KEYS);
        assert_ptr_equal(map_get(&m, key_of(other)), model[other]);
    }
    for (size_t i = 0; i < KEYS; i++) {
        assert_ptr_equal(map_get(&m, key_of(i)), model[i]);
    }
    map_deinit(&m);
}

struct item {
    struct heap_node node;
    uint64_t key, tie;
};

static struct item *model_min(struct item *items)
{
    struct item *first = NULL;
    for (size_t i = 0; i < NODES; i++) {
        struct item *x = &items[i];
        if (heap_contains(&x->node) && (first == NULL || x->key < first->key ||
                                        (x->key == first->key && x->tie < first->tie))) {
            first = x;
        }
    }
    return first;
}

static void heap_matches_model(void **state)
{
    (void)state;
    static struct item items[NODES];
    struct heap h = {0};
    struct prng p;
    prng_init(&p, 6);
    for (uint64_t step = 0; step < STEPS; step++) {
        struct item *x = &items[prng_below(&p, NODES)];
        if (prng_chance(&p, 2, 3)) {
            x->key = prng_below(&p, 40);
            x->tie = step;
            heap_put(&h, &x->node, x->key, x->tie);
        } else {
            heap_remove(&h, &x->node); /* also valid for a node that is not in the heap */
            assert_false(heap_contains(&x->node));
        }
        const struct item *first = model_min(items);
        assert_int_equal(h.len == 0, first == NULL);
        assert_true(first == NULL || h.slots[0].node == &first->node);
        if (step % 100 == 0) {
            heap_check(&h);
        }
    }
    uint64_t last = 0;
    for (; h.len > 10; heap_remove(&h, h.slots[0].node)) {
        assert_true(h.slots[0].key >= last);
        last = h.slots[0].key;
    }
    heap_deinit(&h);
    assert_null(model_min(items));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(chosen_keys_do_not_collide),
        cmocka_unit_test(map_matches_model),
        cmocka_unit_test(heap_matches_model),
    };
    return cmocka_run_group_tests_name("base/map_heap", tests, NULL, NULL);
}
