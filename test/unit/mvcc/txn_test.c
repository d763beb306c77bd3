/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of Txn execution: compares, the precheck, evaluation order and response revisions. The
 * responses to random txns are compared with the model byte for byte.
 */
#include "store_model.h"

#include <stdio.h>
#include <string.h>

#include "mvcc/internal.h"
#include "txn_parse.h"

/* ---- compares ---- */

static void put(struct world *w, const char *key, const char *value, int64_t lease)
{
    struct wire_put_req r = {.key = slice_cstr(key), .value = slice_cstr(value), .lease = lease};
    assert_int_equal(world_put(w, &r), 0);
}

static bool holds(struct world *w, struct wire_compare c)
{
    struct wire_txn_req t = {.compares = &c, .compare_count = 1};
    struct wire_txn_resp resp;
    int64_t rev;
    assert_int_equal(world_txn(w, &t, &rev), 0);
    assert_int_equal(rev, mvcc_rev(w->store));
    arena_reset(&w->arena);
    assert_int_equal(wire_txn_resp_decode(buf_slice(&w->body), &w->arena, &resp), 0);
    return resp.succeeded;
}

struct compare_row {
    const char *key;
    const char *end;
    int32_t target;
    int32_t result;
    uint32_t field;
    int64_t number;
    const char *value;
    bool holds;
};

/* The store has "a" (create 2, mod 3, version 2, value "v2", lease 7) and "b" (create 4, mod 4,
 * version 1, value "w"). "z" does not exist. */
static const struct compare_row compare_rows[] = {
    {"a", "", WIRE_COMPARE_VERSION, WIRE_EQUAL, 4, 2, "", true},
    {"a", "", WIRE_COMPARE_VERSION, WIRE_GREATER, 4, 1, "", true},
    {"a", "", WIRE_COMPARE_VERSION, WIRE_GREATER, 4, 2, "", false},
    {"a", "", WIRE_COMPARE_VERSION, WIRE_LESS, 4, 3, "", true},
    {"a", "", WIRE_COMPARE_VERSION, WIRE_NOT_EQUAL, 4, 2, "", false},
    {"a", "", WIRE_COMPARE_CREATE, WIRE_EQUAL, 5, 2, "", true},
    {"a", "", WIRE_COMPARE_MOD, WIRE_EQUAL, 6, 3, "", true},
    {"a", "", WIRE_COMPARE_LEASE, WIRE_EQUAL, 8, 7, "", true},
    {"b", "", WIRE_COMPARE_LEASE, WIRE_EQUAL, 8, 0, "", true},
    {"a", "", WIRE_COMPARE_VALUE, WIRE_EQUAL, 7, 0, "v2", true},
    {"a", "", WIRE_COMPARE_VALUE, WIRE_LESS, 7, 0, "v3", true},
    {"a", "", WIRE_COMPARE_VALUE, WIRE_GREATER, 7, 0, "v", true},
    {"a", "", WIRE_COMPARE_VALUE, WIRE_NOT_EQUAL, 7, 0, "v2", false},
    /* For a missing key, numbers are 0 and a VALUE compare is always false. */
    {"z", "", WIRE_COMPARE_VERSION, WIRE_EQUAL, 4, 0, "", true},
    {"z", "", WIRE_COMPARE_CREATE, WIRE_EQUAL, 5, 0, "", true},
    {"z", "", WIRE_COMPARE_MOD, WIRE_LESS, 6, 1, "", true},
    {"z", "", WIRE_COMPARE_LEASE, WIRE_EQUAL, 8, 0, "", true},
    {"z", "", WIRE_COMPARE_VALUE, WIRE_EQUAL, 7, 0, "", false},
    {"z", "", WIRE_COMPARE_VALUE, WIRE_NOT_EQUAL, 7, 0, "x", false},
    {"z", "", WIRE_COMPARE_VALUE, 9, 7, 0, "", false},
    /* A range compare must hold for every key. An empty range acts like a missing key. */
    {"a", "c", WIRE_COMPARE_VERSION, WIRE_GREATER, 4, 0, "", true},
    {"a", "c", WIRE_COMPARE_VERSION, WIRE_EQUAL, 4, 2, "", false},
    {"a", "c", WIRE_COMPARE_VALUE, WIRE_GREATER, 7, 0, "u", true},
    {"a", "c", WIRE_COMPARE_VALUE, WIRE_GREATER, 7, 0, "v3", false},
    {"c", "d", WIRE_COMPARE_VERSION, WIRE_EQUAL, 4, 0, "", true},
    {"c", "d", WIRE_COMPARE_VALUE, WIRE_NOT_EQUAL, 7, 0, "x", false},
    {"a", "0", WIRE_COMPARE_CREATE, WIRE_GREATER, 5, 1, "", true},
    {"b", "0", WIRE_COMPARE_CREATE, WIRE_GREATER, 5, 3, "", true},
    {"b", "a", WIRE_COMPARE_VERSION, WIRE_EQUAL, 4, 0, "", true},
    /* An operand that does not match the target counts as 0 or empty. */
    {"a", "", WIRE_COMPARE_VERSION, WIRE_EQUAL, 6, 2, "", false},
    {"a", "", WIRE_COMPARE_VERSION, WIRE_GREATER, 0, 99, "", true},
    {"a", "", WIRE_COMPARE_VALUE, WIRE_GREATER, 4, 9, "zzz", true},
    /* Unknown enum values. */
    {"a", "", WIRE_COMPARE_VERSION, 17, 4, 5, "", true},
    {"a", "", 17, WIRE_EQUAL, 4, 5, "", true},
    {"a", "", 17, WIRE_NOT_EQUAL, 4, 5, "", false},
};

static void test_compares(void **state)
{
    (void)state;
    struct world w;
    int64_t ttl;
    world_init(&w, 1);
    assert_int_equal(lessor_grant(w.lessor, 7, 10, 0, &ttl), 0);
    put(&w, "a", "v1", 0);
    put(&w, "a", "v2", 7);
    put(&w, "b", "w", 0);
    for (int uncached = 0; uncached <= 100; uncached += 50) {
        fake_backend_uncached_set(w.backend, (unsigned)uncached, 100, 1);
        for (size_t i = 0; i < ARRAY_LEN(compare_rows); i++) {
            const struct compare_row *r = &compare_rows[i];
            struct wire_compare c = {r->result, r->target, slice_cstr(r->key),  slice_cstr(r->end),
                                     r->field,  r->number, slice_cstr(r->value)};
            if (strcmp(r->end, "0") == 0) {
                c.range_end = slice_make("", 1);
            }
            if (holds(&w, c) != r->holds) {
                fail_msg("row %zu", i);
            }
        }
    }
    world_deinit(&w);
}

/* ---- precheck and order ---- */

static int run(struct world *w, const char *success)
{
    struct arena a;
    arena_init(&a, 0);
    int64_t rev = -7;
    int err = world_txn(w, txn_make(&a, success, ""), &rev);
    assert_true(err == 0 || rev == -7);
    arena_deinit(&a);
    return err;
}

static void test_precheck(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    put(&w, "a", "1", 0);
    put(&w, "a", "2", 0);
    w.rev = 3;
    assert_int_equal(run(&w, "pb ic"), ERR_RPC_KEY_NOT_FOUND);
    /* checked against the state before the txn */
    assert_int_equal(run(&w, "pc ic"), ERR_RPC_KEY_NOT_FOUND);
    assert_int_equal(run(&w, "pb lc9"), ERR_RPC_LEASE_NOT_FOUND);
    assert_int_equal(run(&w, "lc9 ic"), ERR_RPC_LEASE_NOT_FOUND); /* op by op */
    assert_int_equal(run(&w, "ic lc9"), ERR_RPC_KEY_NOT_FOUND);
    assert_int_equal(run(&w, "t[t[pb ic|]|]"), ERR_RPC_KEY_NOT_FOUND);
    assert_int_equal(mvcc_rev(w.store), 3);
    assert_int_equal(run(&w, "t[|t[ic|]] pb"), 0); /* branch not taken */
    assert_int_equal(mvcc_rev(w.store), 4);
    assert_int_equal(run(&w, "ia"), 0);

    struct wire_op op = {.kind = WIRE_OP_RANGE, .range = {.key = SLICE_LIT("a")}};
    struct wire_txn_req t = {.success = &op, .success_count = 1};
    int64_t rev;
    op.range.revision = 6;
    assert_int_equal(world_txn(&w, &t, &rev), ERR_RPC_FUTURE_REV);
    op.range.revision = -1; /* valid only before the first compaction */
    assert_int_equal(world_txn(&w, &t, &rev), 0);
    op.range.revision = -2;
    assert_int_equal(world_txn(&w, &t, &rev), ERR_RPC_COMPACTED);
    w.rev = 5;
    world_compact(&w, 3);
    op.range.revision = 2;
    assert_int_equal(world_txn(&w, &t, &rev), ERR_RPC_COMPACTED);
    op.range.revision = -1;
    assert_int_equal(world_txn(&w, &t, &rev), ERR_RPC_COMPACTED);
    op.range.revision = 3;
    assert_int_equal(world_txn(&w, &t, &rev), 0);
    world_deinit(&w);
}

/* Which error is reported first depends on the version. Since 3.6, ops are checked in order. Since
 * 3.7, a put's lease is checked before its key. */
static void test_precheck_order_by_version(void **state)
{
    (void)state;
    static const struct {
        enum compat_version level;
        int range_then_put, key_and_lease;
    } rows[] = {
        {COMPAT_3_5, ERR_RPC_KEY_NOT_FOUND, ERR_RPC_KEY_NOT_FOUND},
        {COMPAT_3_6, ERR_RPC_FUTURE_REV, ERR_RPC_KEY_NOT_FOUND},
        {COMPAT_3_7, ERR_RPC_FUTURE_REV, ERR_RPC_LEASE_NOT_FOUND},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct world w;
        world_init_level(&w, 1, rows[i].level);
        struct wire_put_req put = {.key = SLICE_LIT("b"), .ignore_value = true};
        struct wire_op ops[] = {
            {.kind = WIRE_OP_RANGE, .range = {.key = SLICE_LIT("a"), .revision = 9}},
            {.kind = WIRE_OP_PUT, .put = put},
        };
        struct wire_txn_req t = {.success = ops, .success_count = 2};
        int64_t rev;
        assert_int_equal(world_txn(&w, &t, &rev), rows[i].range_then_put);
        ops[1].put.lease = 9;
        t.success = &ops[1];
        t.success_count = 1;
        assert_int_equal(world_txn(&w, &t, &rev), rows[i].key_and_lease);
        /* A standalone put checks the lease first in every version. */
        put.lease = 9;
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), ERR_RPC_LEASE_NOT_FOUND);
        world_deinit(&w);
    }
}

/* A txn changes a key, then reads it with keys_only at an old revision. The old lease must come
 * from the stored record. */
static void test_keys_only_lease(void **state)
{
    (void)state;
    struct world w;
    world_init_level(&w, 1, COMPAT_3_6);
    int64_t ttl_s;
    assert_int_equal(lessor_grant(w.lessor, 7, 100, 0, &ttl_s), 0);
    put(&w, "a", "1", 7);
    fake_backend_uncached_set(w.backend, 100, 1000, 1);
    struct wire_op ops[] = {
        {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("a")}},
        {.kind = WIRE_OP_RANGE, .range = {.key = SLICE_LIT("a"), .revision = 2, .keys_only = true}},
        {.kind = WIRE_OP_RANGE, .range = {.key = SLICE_LIT("a"), .keys_only = true}},
    };
    struct wire_txn_req t = {.success = ops, .success_count = 3};
    int64_t rev;
    assert_int_equal(world_txn(&w, &t, &rev), 0);
    struct wire_txn_resp resp;
    assert_int_equal(wire_txn_resp_decode(buf_slice(&w.body), &w.arena, &resp), 0);
    assert_int_equal(resp.responses[1].range.kvs[0].lease, 7);
    assert_int_equal(resp.responses[1].range.kvs[0].value.len, 0);
    assert_int_equal(resp.responses[2].range.kvs[0].lease, 0);
    world_deinit(&w);
}

/* A delete with range_end "\0" bypasses etcd's overlap check, so a put with ignore_value can find its
 * key missing. etcd panics; Cairn stores an empty value. */
static void test_ignore_value_of_deleted(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    put(&w, "m", "1", 0);
    put(&w, "z", "2", 0);
    assert_int_equal(run(&w, "dm-0 iz"), 0);
    assert_int_equal(mvcc_key_count(w.store), 1);
    mvcc_check(w.store);
    world_deinit(&w);
}

static uint64_t work_of(const struct world *w, const struct wire_txn_req *t, bool has_unreadable)
{
    return mvcc_txn_cost(w->store, t, has_unreadable).work;
}

/* No form of a request may hide a walk over many keys from the estimate. */
static void test_cost_covers_all_scans(void **state)
{
    (void)state;
    enum { KEYS = 5000 };
    struct world w;
    world_init(&w, 1);
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "a/%05d", i);
        put(&w, key, "v", 0);
    }
    const struct slice lo = SLICE_LIT("a/"), hi = SLICE_LIT("a0");
    const struct wire_range_req walks[] = {
        {.key = lo, .range_end = hi},
        {.key = lo, .range_end = hi, .count_only = true, .revision = 2},
        {.key = lo, .range_end = hi, .limit = 1, .min_mod_revision = 1000000},
        {.key = lo, .range_end = hi, .limit = 1, .sort_target = WIRE_SORT_CREATE},
    };
    struct wire_op op = {.kind = WIRE_OP_RANGE};
    struct wire_compare never = {
        .key = SLICE_LIT("b"), .target = WIRE_COMPARE_VERSION, .operand_field = 4, .number = 1};
    struct wire_txn_req t = {
        .compares = &never, .compare_count = 1, .success = &op, .success_count = 1};
    for (size_t i = 0; i < ARRAY_LEN(walks); i++) { /* in a branch that would not be taken now */
        op.range = walks[i];
        assert_true(work_of(&w, &t, false) >= KEYS);
    }
    op.range = (struct wire_range_req){.key = lo, .range_end = hi, .limit = 1};
    assert_true(work_of(&w, &t, false) < 100);

    /* The budget for predicting branches is shared by all nested transactions. */
    struct wire_compare wide = {
        .key = lo, .range_end = SLICE_LIT("a/03000"), .result = WIRE_GREATER};
    const struct wire_txn_req guess = {.compares = &wide, .compare_count = 1};
    uint64_t budget = TXN_BRANCH_BUDGET;
    assert_int_equal(mvcc_txn_branch(w.store, &guess, &budget), TXN_SUCCESS);
    assert_int_equal(mvcc_txn_branch(w.store, &guess, &budget), TXN_EITHER);

    /* Deleted keys are visited until they are compacted. */
    struct wire_delete_req del = {.key = lo, .range_end = hi};
    assert_int_equal(world_delete(&w, &del), 0);
    assert_true(work_of(&w, &t, false) >= KEYS);
    assert_true(work_of(&w, &guess, false) >= 3000);

    /* A caller that may not read a range learns nothing about it. */
    op = (struct wire_op){.kind = WIRE_OP_DELETE, .del = del};
    uint64_t full = work_of(&w, &t, true);
    op.del.key = SLICE_LIT("a/9");
    assert_int_equal(work_of(&w, &t, true), full);
    assert_true(work_of(&w, &t, false) < 100);
    world_deinit(&w);
}

/* The store is empty, but entries that are not applied yet could fill any range. */
static void test_cost_limits_the_overlap_of_compares(void **state)
{
    (void)state;
    enum { COUNT = 1000 };
    static char keys[COUNT + 1][8];
    static struct wire_compare compares[COUNT];
    struct wire_txn_req t = {.compares = compares, .compare_count = COUNT};
    struct world w;
    world_init(&w, 1);
    for (int i = 0; i <= COUNT; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "%04d", i);
    }
    for (int width = 256; width <= 257; width++) {
        for (int i = 0; i < COUNT; i++) {
            const char *end = keys[i + width < COUNT ? i + width : COUNT];
            compares[i] =
                (struct wire_compare){.key = slice_cstr(keys[i]), .range_end = slice_cstr(end)};
        }
        assert_int_equal(work_of(&w, &t, false) == UINT64_MAX, width == 257);
    }
    for (int distinct = 3; distinct <= 4; distinct++) {
        for (int i = 0; i < COUNT; i++) {
            compares[i] = (struct wire_compare){.key = slice_cstr(keys[i % distinct]),
                                                .target = WIRE_COMPARE_VALUE};
        }
        assert_int_equal(work_of(&w, &t, false) == UINT64_MAX, distinct == 3);
    }
    world_deinit(&w);
}

/* Applies a Txn, or the rest of it, for which no client waits. */
static int apply_unanswered(struct world *w, const struct wire_txn_req *t)
{
    int err;
    do {
        err = mvcc_apply_txn(w->store, t, NULL);
    } while (world_write_continues(w, err));
    return err;
}

static void test_apply_without_response(void **state)
{
    (void)state;
    struct world w;
    struct arena a;
    arena_init(&a, 0);
    world_init(&w, 1);
    put(&w, "a", "1", 0);
    fake_backend_uncached_set(w.backend, 100, 2, 1);
    struct wire_txn_req *t = txn_make(&a, "ra da pb t[rb|]", "");
    t->success[1].del.prev_kv = true;
    assert_int_equal(apply_unanswered(&w, t), 0);
    assert_int_equal(mvcc_rev(w.store), 3);
    assert_int_equal(w.fetches, 0);
    /* Ranges are prechecked even without a response (peer-protocol 4.11; compatibility version
     * 3.7). */
    t = txn_make(&a, "ra pb", "");
    t->success[0].range.revision = 9;
    assert_int_equal(apply_unanswered(&w, t), ERR_RPC_FUTURE_REV);
    arena_deinit(&a);
    world_deinit(&w);
}

/* ---- uncached values, steps and memory ---- */

/* The put moves "a" behind "b", so the state before the Txn does not show that "b" is needed. */
static void test_write_changes_which_value_is_read(void **state)
{
    (void)state;
    struct world w;
    struct wire_txn_resp resp;
    int64_t rev;
    world_init(&w, 1);
    put(&w, "c", "1", 0);
    put(&w, "a", "2", 0);
    put(&w, "b", "3", 0);
    fake_backend_uncached_set(w.backend, 100, 4, 1);
    struct wire_txn_req *t = txn_make(&w.arena, "pa ra-z", "");
    t->success[1].range.limit = 1;
    t->success[1].range.sort_target = WIRE_SORT_MOD;
    assert_int_equal(world_txn(&w, t, &rev), 0);
    assert_int_equal(wire_txn_resp_decode(buf_slice(&w.body), &w.arena, &resp), 0);
    assert_true(slice_equal_cstr(resp.responses[1].range.kvs[0].value, "3"));
    world_deinit(&w);
}

/* Writes `count` uncached keys between "k" and "l", with values of 1,000 bytes. */
static void world_init_filled(struct world *w, int count)
{
    char key[16], value[1001];
    world_init(w, 1);
    for (int i = 0; i < count; i++) {
        (void)snprintf(key, sizeof(key), "k%05d", i);
        (void)snprintf(value, sizeof(value), "%01000d", count - i);
        put(w, key, value, 0);
    }
    fake_backend_uncached_set(w->backend, 100, mvcc_rev(w->store), 1);
}

/* After each step in turn, the client leaves, or a snapshot replaces the store. */
static void test_interrupted_write(void **state)
{
    (void)state;
    for (int i = 0; i < 24; i++) {
        struct world w;
        world_init_filled(&w, 10);
        struct wire_txn_req *t = txn_make(&w.arena, "pa t[rk-l dk-l|] pb", "");
        t->success[1].txn->success[1].del.prev_kv = true;
        for (int step = 0; step <= i / 2; step++) {
            assert_true(world_write_continues(&w, mvcc_apply_txn(w.store, t, &w.body)));
        }
        assert_false(mvcc_has_holds(w.store));
        if (i % 2 == 0) {
            buf_deinit(&w.body);
            assert_int_equal(apply_unanswered(&w, t), 0);
            assert_int_equal(mvcc_key_count(w.store), 2);
            assert_int_equal(w.body.len, 0);
        }
        world_deinit(&w);
    }
}

/* Appends the output of a response's plan to w->body, in small parts. */
static void response_send(struct world *w, struct mvcc_plan *plan)
{
    size_t end = w->body.len + plan->body_bytes;
    for (int err = ERR_AGAIN; err != 0;) {
        uint8_t part[333];
        struct mvcc_sink sink = {.data = part, .cap = sizeof(part)};
        struct mvcc_fragment *fragment;
        err = mvcc_plan_next(plan, &sink);
        buf_append(&w->body, part, sink.len);
        assert_true(err == 0 || err == ERR_AGAIN || err == ERR_COLD);
        if (err == ERR_COLD) {
            struct backend_view *view = backend_view_acquire(w->backend);
            assert_int_equal(mvcc_plan_fragment(plan, 3000, &fragment), 0);
            assert_int_equal(mvcc_fragment_read(fragment, view), 0);
            buf_append_slice(&w->body, mvcc_fragment_bytes(fragment));
            mvcc_fragment_destroy(fragment);
            backend_view_release(view);
        }
    }
    assert_int_equal(w->body.len, end);
    mvcc_plan_end(plan);
}

/* Makes each put and delete return the previous values, and varies the ranges. */
static void ops_vary(struct wire_txn_req *t, struct prng *p)
{
    for (struct wire_op *op = t->success; op < t->success + t->success_count; op++) {
        switch (op->kind) {
        case WIRE_OP_TXN: ops_vary(op->txn, p); break;
        case WIRE_OP_DELETE: op->del.prev_kv = true; break;
        case WIRE_OP_PUT:
            op->put.key = prng_chance(p, 1, 2) ? SLICE_LIT("k00007") : op->put.key;
            op->put.prev_kv = true;
            break;
        case WIRE_OP_NONE: break;
        case WIRE_OP_RANGE:
            op->range.keys_only = prng_chance(p, 1, 4) != 0;
            op->range.limit = (int64_t)prng_below(p, 4);
            op->range.revision = (int64_t)prng_below(p, 2) * 20;
            op->range.sort_order = prng_chance(p, 1, 2) ? WIRE_SORT_DESCEND : WIRE_SORT_NONE;
        }
    }
}

static void test_streamed_responses_equal_copied_ones(void **state)
{
    static const char *const forms[] = {"rk-l pa dk-l rk-l",
                                        "t[t[rk-l|] t[|] pa rk-l|] t[pb t[dk-l|]|] rk-l",
                                        "t[t[t[dk-l|]|] rk-l|] pa t[ra|]"};
    (void)state;
    for (uint64_t seed = 0; seed < 150; seed++) {
        struct world copied, streamed;
        struct mvcc_plan plan = {0};
        struct prng p;
        int64_t rev;
        prng_init(&p, seed);
        world_init_filled(&copied, 40);
        world_init_filled(&streamed, 40);
        fake_backend_uncached_set(streamed.backend, (unsigned)(seed % 5) * 25, 41, seed);
        struct wire_txn_req *t = txn_make(&copied.arena, forms[seed % ARRAY_LEN(forms)], "");
        ops_vary(t, &p);
        mvcc_write_stream_to(streamed.store, &plan);
        assert_int_equal(world_txn(&copied, t, &rev), 0);
        assert_int_equal(world_txn(&streamed, t, &rev), 0);
        assert_true(mvcc_plan_is_open(&plan) && plan.hold.rev < rev);
        assert_in_range(streamed.store->charged_bytes, 1, copied.body.len / 4);
        response_send(&streamed, &plan);
        assert_true(slice_equal(buf_slice(&streamed.body), buf_slice(&copied.body)));
        assert_int_equal(streamed.store->charged_bytes, 0);
        world_deinit(&copied);
        world_deinit(&streamed);
    }
}

static void test_dropped_response_keeps_the_effect(void **state)
{
    (void)state;
    struct world w;
    world_init_filled(&w, 100);
    w.store->opts.request_memory_max = 50000;
    assert_int_equal(run(&w, "pa t[rk-l|] pb"), ERR_RPC_RESPONSE_DROPPED);
    assert_int_equal(mvcc_key_count(w.store), 102);
    struct wire_delete_req del = {SLICE_LIT("k"), SLICE_LIT("l"), .prev_kv = true};
    assert_int_equal(world_delete(&w, &del), ERR_RPC_RESPONSE_DROPPED);
    assert_int_equal(mvcc_key_count(w.store), 2);
    assert_int_equal(w.fetches, 0);
    assert_int_equal(run(&w, "pa ra-z"), 0);
    world_deinit(&w);
}

static void test_reads_share_their_memory(void **state)
{
    (void)state;
    struct world w;
    struct buf body = BUF_INIT;
    struct mvcc_fetch fetch = {0};
    struct mvcc_plan plan;
    world_init_filled(&w, 1000);
    w.store->opts.request_memory_max = 300000;
    struct wire_range_req sorted = {SLICE_LIT("k"), SLICE_LIT("l"), .sort_order = WIRE_SORT_ASCEND,
                                    .sort_target = WIRE_SORT_VALUE};
    assert_int_equal(world_plan(&w, &sorted, &plan), ERR_RPC_RESPONSE_NEEDS_MEMORY);
    struct wire_txn_req *t = txn_make(&w.arena, "rk-l", "");
    t->success[0].range.limit = sorted.limit = 200;
    struct mvcc_txn *other = mvcc_txn_read_create(w.store, t, &body, NULL);
    assert_int_equal(mvcc_txn_read_step(other, &fetch, MVCC_STEP_WORK), ERR_COLD);
    assert_int_equal(world_plan(&w, &sorted, &plan), ERR_RPC_TOO_MANY_REQUESTS);
    mvcc_txn_destroy(other);
    assert_int_equal(world_plan(&w, &sorted, &plan), 0); /* a sort keeps only `limit` rows */
    assert_int_equal(plan.items[0].main, mvcc_rev(w.store));
    mvcc_plan_end(&plan);
    mvcc_fetch_clear(&fetch);
    buf_deinit(&body);
    world_deinit(&w);
}

/* An etcd member can propose a Txn that no estimate has seen. */
static void test_repeated_deletes_take_linear_work_in_steps(void **state)
{
    (void)state;
    enum { KEYS = 5000, DELETES = 1000 };
    struct world w;
    world_init_filled(&w, KEYS);
    w.store->opts.write_keys = 1000;
    struct wire_txn_req *t = txn_make(&w.arena, "t[dk-l|]", "");
    struct wire_op *ops = arena_alloc(&w.arena, DELETES * sizeof(*ops));
    for (size_t i = 0; i < DELETES; i++) {
        ops[i] = t->success[0];
    }
    t->success = ops;
    t->success_count = DELETES;
    assert_int_equal(apply_unanswered(&w, t), 0);
    assert_int_equal(mvcc_key_count(w.store), 0);
    assert_in_range(w.partial_writes, KEYS / 1000, 2 * KEYS / 1000);
    world_deinit(&w);
}

/* ---- random txns, byte for byte ---- */

struct expect {
    struct world *w;
    int64_t before; /* revision before the txn */
    int64_t sub;
};

static int64_t now_rev(const struct expect *e)
{
    return e->sub > 0 ? e->before + 1 : e->before;
}

static struct wire_kv change_kv(const struct change *c)
{
    return (struct wire_kv){world_key(c->key), c->create_rev,        c->main,
                            c->version,        slice_cstr(c->value), c->lease};
}

static void header_set(struct wire_header *h, bool *has, int64_t rev)
{
    *h = (struct wire_header){.revision = rev};
    *has = true;
}

static int key_index(struct slice key)
{
    int i = 0;
    while (i < WORLD_KEYS && slice_compare(world_key(i), key) < 0) {
        i++;
    }
    return i;
}

static void range_bounds(struct slice key, struct slice end, int *from, int *to)
{
    *from = key_index(key);
    *to = end.len == 0 ? *from + 1 : (end.data[0] == 0 ? WORLD_KEYS : key_index(end));
}

static void expect_range(struct expect *e, const struct wire_range_req *r,
                         struct wire_range_resp *out)
{
    const struct change *found[WORLD_KEYS];
    int from;
    int to;
    range_bounds(r->key, r->range_end, &from, &to);
    size_t n = model_range(e->w, from, to, r->revision > 0 ? r->revision : INT64_MAX, found);
    *out = (struct wire_range_resp){.count = (int64_t)n};
    header_set(&out->header, &out->has_header, now_rev(e));
    if (r->sort_target == WIRE_SORT_VALUE) {
        for (size_t i = 1; i < n; i++) {
            const struct change *x = found[i];
            size_t j = i;
            for (; j > 0 && strcmp(found[j - 1]->value, x->value) > 0; j--) {
                found[j] = found[j - 1];
            }
            found[j] = x;
        }
    }
    out->more = r->limit > 0 && (int64_t)n > r->limit;
    out->kv_count = out->more ? (size_t)r->limit : n;
    out->kvs = arena_alloc(&e->w->arena, (out->kv_count + 1) * sizeof(*out->kvs));
    bool keeps_lease = e->w->level->rules->keys_only_keeps_lease ||
                       r->sort_target == WIRE_SORT_VALUE || !r->keys_only;
    for (size_t i = 0; i < out->kv_count; i++) {
        out->kvs[i] = change_kv(found[i]);
        out->kvs[i].value = r->keys_only ? SLICE_NULL : out->kvs[i].value;
        out->kvs[i].lease = keeps_lease ? out->kvs[i].lease : 0;
    }
}

static void expect_put(struct expect *e, const struct wire_put_req *r, struct wire_put_resp *out)
{
    int key = key_index(r->key);
    const struct change *old = model_at(e->w, key, INT64_MAX);
    *out = (struct wire_put_resp){.has_prev_kv = r->prev_kv && old != NULL};
    header_set(&out->header, &out->has_header, e->before + 1);
    char value[WORLD_VALUE_MAX] = "";
    if (r->ignore_value) {
        (void)snprintf(value, sizeof(value), "%s", old != NULL ? old->value : "");
    } else {
        memcpy(value, r->value.data, r->value.len);
    }
    if (out->has_prev_kv) {
        struct change *copy = arena_alloc(&e->w->arena, sizeof(*copy));
        *copy = *old;
        out->prev_kv = change_kv(copy);
    }
    model_add(e->w, e->before + 1, &e->sub, key, false, value, r->lease);
}

static void expect_delete(struct expect *e, const struct wire_delete_req *r,
                          struct wire_delete_resp *out)
{
    const struct change *found[WORLD_KEYS];
    int from;
    int to;
    range_bounds(r->key, r->range_end, &from, &to);
    size_t n = model_range(e->w, from, to, INT64_MAX, found);
    *out = (struct wire_delete_resp){.deleted = (int64_t)n};
    out->prev_kvs = arena_alloc(&e->w->arena, (n + 1) * sizeof(*out->prev_kvs));
    struct change *copies = arena_alloc(&e->w->arena, (n + 1) * sizeof(*copies));
    for (size_t i = 0; i < n; i++) {
        copies[i] = *found[i];
        if (r->prev_kv) {
            out->prev_kvs[out->prev_kv_count++] = change_kv(&copies[i]);
        }
    }
    for (size_t i = 0; i < n; i++) {
        model_add(e->w, e->before + 1, &e->sub, copies[i].key, true, "", 0);
    }
    header_set(&out->header, &out->has_header, now_rev(e));
}

static bool compare_naive(const struct expect *e, const struct wire_compare *c)
{
    /* random_txn generates only single-key compares: VERSION > n and VALUE < v. */
    const struct change *x = model_at(e->w, key_index(c->key), e->before);
    if (c->target == WIRE_COMPARE_VALUE) {
        return x != NULL && slice_compare(slice_cstr(x->value), c->value) < 0;
    }
    return (x != NULL ? x->version : 0) > c->number;
}

static bool path_naive(const struct expect *e, const struct wire_txn_req *t)
{
    for (size_t i = 0; i < t->compare_count; i++) {
        if (!compare_naive(e, &t->compares[i])) {
            return false;
        }
    }
    return true;
}

static int check_naive(const struct expect *e, const struct wire_txn_req *t, bool has_ranges)
{
    bool yes = path_naive(e, t);
    size_t n = yes ? t->success_count : t->failure_count;
    const struct wire_op *ops = yes ? t->success : t->failure;
    for (size_t i = 0; i < n; i++) {
        int err = 0;
        if (ops[i].kind == WIRE_OP_RANGE && has_ranges && ops[i].range.revision > e->before) {
            err = ERR_RPC_FUTURE_REV;
        } else if (ops[i].kind == WIRE_OP_PUT && ops[i].put.ignore_value &&
                   model_at(e->w, key_index(ops[i].put.key), e->before) == NULL) {
            err = ERR_RPC_KEY_NOT_FOUND;
        } else if (ops[i].kind == WIRE_OP_TXN) {
            err = check_naive(e, ops[i].txn, has_ranges);
        }
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static void expect_txn(struct expect *e, const struct wire_txn_req *t, struct wire_txn_resp *out)
{
    out->succeeded = path_naive(e, t);
    const struct wire_op *ops = out->succeeded ? t->success : t->failure;
    out->response_count = out->succeeded ? t->success_count : t->failure_count;
    out->responses =
        arena_zalloc(&e->w->arena, (out->response_count + 1) * sizeof(*out->responses));
    for (size_t i = 0; i < out->response_count; i++) {
        struct wire_op_resp *r = &out->responses[i];
        r->kind = ops[i].kind;
        if (r->kind == WIRE_OP_RANGE) {
            expect_range(e, &ops[i].range, &r->range);
        } else if (r->kind == WIRE_OP_PUT) {
            expect_put(e, &ops[i].put, &r->put);
        } else if (r->kind == WIRE_OP_DELETE) {
            expect_delete(e, &ops[i].del, &r->del);
        } else {
            r->txn = arena_zalloc(&e->w->arena, sizeof(*r->txn));
            r->txn->has_header = true;
            expect_txn(e, ops[i].txn, r->txn);
        }
    }
}

static void random_op(struct world *w, struct arena *a, struct wire_op *op, int depth);

static struct wire_txn_req *random_txn(struct world *w, struct arena *a, int depth)
{
    struct wire_txn_req *t = arena_zalloc(a, sizeof(*t));
    t->compare_count = prng_below(&w->prng, 3);
    t->compares = arena_zalloc(a, 3 * sizeof(*t->compares));
    for (size_t i = 0; i < t->compare_count; i++) {
        struct wire_compare *c = &t->compares[i];
        c->key = world_key((int)prng_below(&w->prng, WORLD_KEYS));
        c->result = WIRE_GREATER;
        c->operand_field = 4;
        c->number = (int64_t)prng_below(&w->prng, 3) - 1;
        if (prng_chance(&w->prng, 1, 3)) {
            c->target = WIRE_COMPARE_VALUE;
            c->result = WIRE_LESS;
            c->operand_field = 7;
            c->value = SLICE_LIT("v6");
        }
    }
    t->success_count = prng_below(&w->prng, 5);
    t->failure_count = prng_below(&w->prng, 5);
    t->success = arena_zalloc(a, 5 * sizeof(*t->success));
    t->failure = arena_zalloc(a, 5 * sizeof(*t->failure));
    for (size_t i = 0; i < 5; i++) {
        random_op(w, a, &t->success[i], depth);
        random_op(w, a, &t->failure[i], depth);
    }
    return t;
}

static void random_range(struct world *w, struct wire_range_req *r, struct slice key,
                         struct slice end)
{
    *r = (struct wire_range_req){.key = key, .range_end = end};
    r->limit = prng_chance(&w->prng, 1, 2) ? (int64_t)prng_below(&w->prng, 5) : 0;
    r->keys_only = prng_chance(&w->prng, 1, 3) != 0;
    if (prng_chance(&w->prng, 1, 4)) {
        r->sort_target = WIRE_SORT_VALUE;
        r->sort_order = WIRE_SORT_ASCEND;
    }
    if (prng_chance(&w->prng, 1, 8)) {
        r->revision = w->rev + (prng_chance(&w->prng, 1, 4) ? 1 : 0);
    }
}

static void random_op(struct world *w, struct arena *a, struct wire_op *op, int depth)
{
    int from = (int)prng_below(&w->prng, WORLD_KEYS - 6);
    struct slice key = world_key(from);
    struct slice end =
        prng_chance(&w->prng, 1, 2) ? world_key(from + (int)prng_below(&w->prng, 6)) : SLICE_NULL;
    uint64_t r = prng_below(&w->prng, depth > 0 ? 11 : 9);
    *op = (struct wire_op){0};
    if (r < 3) {
        op->kind = WIRE_OP_RANGE;
        random_range(w, &op->range, key, end);
    } else if (r < 7) {
        op->kind = WIRE_OP_PUT;
        op->put = (struct wire_put_req){.key = key};
        op->put.value = slice_cstr(arena_strndup(a, &"v0123456789"[prng_below(&w->prng, 9)], 2));
        op->put.prev_kv = prng_chance(&w->prng, 1, 3) != 0;
        if (prng_chance(&w->prng, 1, 10)) {
            op->put.ignore_value = true;
            op->put.value = SLICE_NULL;
        }
    } else if (r < 9) {
        op->kind = WIRE_OP_DELETE;
        op->del = (struct wire_delete_req){.key = key, .range_end = end};
        op->del.prev_kv = prng_chance(&w->prng, 1, 2) != 0;
    } else {
        op->kind = WIRE_OP_TXN;
        op->txn = random_txn(w, a, depth - 1);
    }
}

static void one_random(struct world *w, struct arena *a, unsigned *ran, unsigned *rejected)
{
    arena_reset(a);
    arena_reset(&w->arena);
    struct wire_txn_req *t = random_txn(w, a, 2);
    if (mvcc_txn_validate(t, compat_rules(COMPAT_LATEST), 128, a) != 0) {
        return;
    }
    struct expect e = {.w = w, .before = w->rev};
    int want = w->level->rules->txn_puts_first ? check_naive(&e, t, false) : 0;
    if (want == 0) {
        want = check_naive(&e, t, true);
    }
    int64_t rev;
    size_t events = w->events;
    int got = world_txn(w, t, &rev);
    assert_int_equal(got, want);
    if (want != 0) {
        assert_int_equal(mvcc_rev(w->store), w->rev);
        assert_int_equal(w->events, events);
        (*rejected)++;
        return;
    }
    struct wire_txn_resp resp = {0};
    expect_txn(&e, t, &resp);
    struct buf expected = BUF_INIT;
    wire_txn_resp_encode(&expected, &resp);
    assert_int_equal(w->body.len, expected.len);
    assert_memory_equal(w->body.data, expected.data, expected.len);
    buf_deinit(&expected);
    w->rev = now_rev(&e);
    assert_int_equal(rev, w->rev);
    assert_int_equal(mvcc_rev(w->store), w->rev);
    assert_int_equal(w->events - events, e.sub);
    (*ran)++;
}

static void test_random_matches_model(void **state)
{
    (void)state;
    struct arena a;
    arena_init(&a, 1 << 16);
    unsigned ran = 0;
    unsigned rejected = 0;
    for (uint64_t seed = 1; seed <= 24; seed++) {
        struct world w;
        world_init_level(&w, seed, COMPAT_3_5 + seed % 3);
        for (int n = 0; n < 120; n++) {
            fake_backend_uncached_set(w.backend, (unsigned)(seed % 4) * 33, w.rev - 4, seed);
            w.store->opts.write_keys = 1u << (n % 8);
            one_random(&w, &a, &ran, &rejected);
            if (n % 40 == 39) {
                world_check(&w);
            }
        }
        world_deinit(&w);
    }
    assert_true(ran > 800 && rejected > 50);
    arena_deinit(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_compares),
        cmocka_unit_test(test_precheck),
        cmocka_unit_test(test_precheck_order_by_version),
        cmocka_unit_test(test_keys_only_lease),
        cmocka_unit_test(test_ignore_value_of_deleted),
        cmocka_unit_test(test_cost_limits_the_overlap_of_compares),
        cmocka_unit_test(test_streamed_responses_equal_copied_ones),
        cmocka_unit_test(test_cost_covers_all_scans),
        cmocka_unit_test(test_apply_without_response),
        cmocka_unit_test(test_write_changes_which_value_is_read),
        cmocka_unit_test(test_interrupted_write),
        cmocka_unit_test(test_dropped_response_keeps_the_effect),
        cmocka_unit_test(test_reads_share_their_memory),
        cmocka_unit_test(test_repeated_deletes_take_linear_work_in_steps),
        cmocka_unit_test(test_random_matches_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
