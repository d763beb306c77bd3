/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of mvcc_apply_revision: a copy of a random history, and revisions that do not fit.
 */
#include "store_model.h"
#include "wire/watch.h"

static void event_append(struct buf *events, const struct change *c)
{
    struct buf event = BUF_INIT;
    struct wire_kv kv = {.key = world_key(c->key), .mod_revision = c->main};
    if (!c->is_delete) {
        kv = (struct wire_kv){kv.key,     c->create_rev,        c->main,
                              c->version, slice_cstr(c->value), c->lease};
    }
    wire_append_u64(&event, 1, c->is_delete);
    wire_append_kv(&event, 2, &kv);
    wire_append_message(events, WIRE_WATCH_EVENTS, buf_slice(&event));
    buf_deinit(&event);
}

/* Applies `count` changes as one revision, and checks that it stays invisible between the steps. */
static int revision_apply(struct world *w, const struct change *changes, size_t count)
{
    struct buf events = BUF_INIT;
    int64_t before = mvcc_rev(w->store);
    int err;
    for (size_t i = 0; i < count; i++) {
        event_append(&events, &changes[i]);
    }
    while ((err = mvcc_apply_revision(w->store, changes[0].main, buf_slice(&events), 0)) ==
           ERR_AGAIN) {
        assert_int_equal(mvcc_rev(w->store), before);
        w->partial_writes++;
    }
    assert_int_equal(mvcc_rev(w->store), before + (err == 0));
    buf_deinit(&events);
    return err;
}

static void test_copy_has_the_same_hash(void **state)
{
    size_t partial_writes = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct world source, copy;
        world_init(&source, seed);
        world_init(&copy, seed);
        for (int n = 0; n < 150; n++) {
            size_t first = source.changes_len;
            world_random_step(&source);
            if (source.changes_len > first) {
                assert_int_equal(
                    revision_apply(&copy, source.changes + first, source.changes_len - first), 0);
            }
            if (n % 50 == 49) {
                copy.rev = source.rev;
                world_check(&copy);
                world_restart(&copy);
            }
        }
        assert_int_equal(world_hash(&copy, 0).hash, world_hash(&source, 0).hash);
        assert_true(lessor_count(copy.lessor) <= lessor_count(source.lessor));
        partial_writes += copy.partial_writes;
        world_deinit(&source);
        world_deinit(&copy);
    }
    assert_true(partial_writes > 0);
}

#define PUT(rev, k, created, v)                                                                    \
    {                                                                                              \
        .main = (rev), .key = (k), .create_rev = (created), .version = (v)                         \
    }
#define DEL(rev, k)                                                                                \
    {                                                                                              \
        .main = (rev), .key = (k), .is_delete = true                                               \
    }

static void test_misfit_changes_nothing(void **state)
{
    static const struct {
        struct change changes[3];
        size_t count;
        int err;
    } cases[] = {
        {{PUT(2, 1, 2, 1)}, 1, ERR_RPC_REVISION_NOT_NEXT},
        {{PUT(4, 1, 4, 1)}, 1, ERR_RPC_REVISION_NOT_NEXT},
        {{PUT(3, 1, 3, 1), PUT(4, 2, 4, 1)}, 2, ERR_RPC_HISTORY_DIFFERS},
        {{PUT(3, 1, 3, 1), PUT(3, 0, 2, 3)}, 2, ERR_RPC_HISTORY_DIFFERS},
        {{PUT(3, 1, 3, 1), PUT(3, 0, 3, 2)}, 2, ERR_RPC_HISTORY_DIFFERS},
        {{PUT(3, 1, 3, 1), DEL(3, 2)}, 2, ERR_RPC_HISTORY_DIFFERS},
        {{DEL(3, 0), DEL(3, 0)}, 2, ERR_RPC_HISTORY_DIFFERS},
        {{DEL(3, 0), PUT(3, 0, 2, 2)}, 2, ERR_RPC_HISTORY_DIFFERS},
        {{PUT(3, 0, 2, 2), DEL(3, 0), PUT(3, 0, 3, 1)}, 3, 0},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct world w;
        world_init(&w, i);
        assert_int_equal(revision_apply(&w, &(struct change)PUT(2, 0, 2, 1), 1), 0);
        uint32_t hash = world_hash(&w, 0).hash;
        assert_int_equal(revision_apply(&w, cases[i].changes, cases[i].count), cases[i].err);
        assert_true((world_hash(&w, 0).hash == hash) == (cases[i].err != 0));
        world_check(&w);
        world_deinit(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_copy_has_the_same_hash),
        cmocka_unit_test(test_misfit_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
