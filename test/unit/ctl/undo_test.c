/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the undo planner: the step for each key, the order of steps, and conflict detection
 * after a failed transaction.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "ctl/backup/undo.h"

static void glob_patterns_match(void **state)
{
    static const struct {
        const char *pattern, *key;
        bool matches;
    } rows[] = {
        {"/registry/*/prod/*", "/registry/pods/prod/web", true},
        {"/registry/*/prod/*", "/registry/services/specs/prod/web", true},
        {"/registry/*/prod/*", "/registry/pods/production/web", false},
        {"/registry/*/prod/*", "/registry/namespaces/prod", false},
        {"*", "", true},
        {"*", "anything", true},
        {"", "", true},
        {"", "a", false},
        {"a?c", "abc", true},
        {"a?c", "ac", false},
        {"*a*b", "xaxbxb", true},
        {"*a*b", "xaxbxbx", false},
        {"a**", "a", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        bool matches = undo_match(slice_cstr(rows[i].pattern), slice_cstr(rows[i].key));
        assert_int_equal(matches, rows[i].matches);
    }
    assert_true(slice_equal_cstr(undo_match_prefix(SLICE_LIT("/a/*/b")), "/a/"));
    assert_true(slice_equal_cstr(undo_match_prefix(SLICE_LIT("plain")), "plain"));
}

static struct wire_kv kv(const char *key, const char *value, int64_t created, int64_t mod)
{
    return (struct wire_kv){.key = slice_cstr(key),
                            .value = slice_cstr(value),
                            .create_revision = created,
                            .mod_revision = mod,
                            .version = 1};
}

/* A NULL `now` means that the key no longer exists. */
static void compare(struct undo_plan *p, const char *key, const char *then, const char *now,
                    int64_t created, int64_t lease)
{
    struct wire_kv a = kv(key, then, created, created + 1);
    struct wire_kv b = kv(key, now == NULL ? "" : now, created, 100 + created);
    a.lease = lease;
    undo_compare(p, &a, now == NULL ? NULL : &b);
}

static void fill(struct undo_plan *p)
{
    compare(p, "a", "1", NULL, 9, 0); /* deleted */
    compare(p, "b", "1", "1", 8, 0);
    compare(p, "c", "1", "2", 7, 0);  /* changed */
    compare(p, "f", "1", NULL, 4, 3); /* with a lease */
    compare(p, "g", "1", NULL, 7, 0); /* created in the same transaction as c */
    undo_plan_sort(p);
}

static void expect(const struct undo_plan *p, const char *want)
{
    struct buf got = BUF_INIT;
    for (size_t i = 0; i < p->count; i++) {
        undo_step_format(&p->steps[i], &got);
    }
    assert_string_equal(buf_cstr(&got), want);
    buf_deinit(&got);
}

static void plan_orders_and_prints_steps(void **state)
{
    struct undo_plan p;
    (void)state;
    undo_plan_init(&p, UNDO_MISSING);
    fill(&p);
    expect(&p, "+ g  1 bytes\n+ a  1 bytes\n! c  skipped: it exists with a different value\n");
    assert_int_equal(undo_plan_writes(&p), 2);
    undo_plan_deinit(&p);
    undo_plan_init(&p, UNDO_CHANGED);
    fill(&p);
    expect(&p, "~ c  1 bytes\n+ g  1 bytes\n+ a  1 bytes\n");
    assert_int_equal(p.unchanged, 1);
    assert_int_equal(p.leased, 1);
    assert_int_equal(p.steps[0].expected_mod_rev, 107);
    assert_int_equal(p.steps[1].expected_mod_rev, 0);
    undo_plan_deinit(&p);
    undo_plan_init(&p, UNDO_MISSING); /* keys that need quoting on a terminal */
    compare(&p, "a b", "1", NULL, 1, 0);
    compare(&p, "c\x1b[31m", "1", NULL, 2, 0);
    expect(&p, "+ \"a b\"  1 bytes\n+ \"c\\x1b[31m\"  1 bytes\n");
    undo_plan_deinit(&p);
}

static void batches_respect_txn_limits(void **state)
{
    struct undo_step steps[UNDO_TXN_OPS + 5] = {{.bytes = 1}};
    (void)state;
    for (size_t i = 0; i < UNDO_TXN_OPS + 5; i++) {
        steps[i].bytes = 10;
    }
    assert_int_equal(undo_batch_size(steps, UNDO_TXN_OPS + 5), UNDO_TXN_OPS);
    assert_int_equal(undo_batch_size(steps, 3), 3);
    steps[2].bytes = UNDO_TXN_BYTES;
    assert_int_equal(undo_batch_size(steps, 5), 2);
    assert_int_equal(undo_batch_size(steps + 2, 3), 1);
    steps[2].bytes = 2 * UNDO_TXN_BYTES; /* an oversized step forms its own batch */
    assert_int_equal(undo_batch_size(steps + 2, 3), 1);
}

static void txn_detects_concurrent_changes(void **state)
{
    struct undo_step steps[] = {
        {.kind = UNDO_CHANGE, .key = SLICE_LIT("c"), .expected_mod_rev = 107},
        {.kind = UNDO_ADD, .key = SLICE_LIT("g")},
        {.kind = UNDO_CHANGE, .key = SLICE_LIT("d"), .expected_mod_rev = 106},
    };
    const struct slice values[] = {SLICE_LIT("1"), SLICE_LIT("2"), SLICE_LIT("3")};
    struct wire_txn_req txn;
    struct buf raw = BUF_INIT;
    struct arena arena;
    (void)state;
    arena_init(&arena, 0);
    undo_txn_encode(steps, values, 3, &raw);
    assert_int_equal(wire_txn_req_decode(buf_slice(&raw), &arena, &txn), 0);
    assert_int_equal(txn.compare_count, 3);
    assert_int_equal(txn.compares[0].target, WIRE_COMPARE_MOD);
    assert_int_equal(txn.compares[0].number, 107);
    assert_int_equal(txn.compares[1].number, 0);
    assert_int_equal(txn.success[1].kind, WIRE_OP_PUT);
    assert_true(slice_equal(txn.success[1].put.value, values[1]));
    /* Another client has created g in the meantime. */
    struct wire_kv current[] = {kv("c", "", 7, 107), kv("g", "", 200, 200), kv("d", "", 6, 106)};
    struct wire_op_resp ops[3];
    for (size_t i = 0; i < 3; i++) {
        ops[i] = (struct wire_op_resp){.kind = WIRE_OP_RANGE,
                                       .range = {.kvs = &current[i], .kv_count = 1}};
    }
    struct wire_txn_resp resp = {.responses = ops, .response_count = 3};
    size_t left;
    assert_int_equal(undo_partition_conflicts(steps, 3, &resp, &left), 0);
    assert_int_equal(left, 2);
    assert_true(slice_equal_cstr(steps[1].key, "d"));
    assert_true(slice_equal_cstr(steps[2].key, "g"));
    /* A failure response that shows no conflict is an error. Retrying it would loop forever. */
    ops[1] = ops[2];
    resp.response_count = 2;
    assert_int_equal(undo_partition_conflicts(steps, 2, &resp, &left), ERR_MALFORMED);
    assert_int_equal(undo_partition_conflicts(steps, 3, &resp, &left), ERR_MALFORMED);
    buf_deinit(&raw);
    arena_deinit(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(glob_patterns_match),
        cmocka_unit_test(plan_orders_and_prints_steps),
        cmocka_unit_test(batches_respect_txn_limits),
        cmocka_unit_test(txn_detects_concurrent_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
