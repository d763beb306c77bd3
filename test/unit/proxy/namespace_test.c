/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of key namespacing in the proxy: adding the prefix to requests and removing it from
 * responses.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "base/err.h"
#include "proxy/namespace.h"

static const struct slice prefix = SLICE_LIT("ns/");

static struct slice text(const char *s)
{
    return slice_cstr(s);
}

static void assert_text(struct slice got, const char *want)
{
    assert_true(slice_equal_cstr(got, want));
}

static struct wire_range_req range_through(const char *key, struct slice end)
{
    static struct buf in, out;
    struct wire_range_req r = {.key = text(key), .range_end = end, .limit = 7}, got;
    buf_clear(&in);
    buf_clear(&out);
    wire_range_req_encode(&in, &r);
    assert_int_equal(namespace_add_prefix(prefix, namespace_range_req, buf_slice(&in), &out), 0);
    assert_int_equal(wire_range_req_decode(buf_slice(&out), &got), 0);
    assert_int_equal(got.limit, 7);
    return got;
}

static void ranges_stay_inside_the_namespace(void **state)
{
    (void)state;
    assert_text(range_through("a", SLICE_NULL).key, "ns/a");
    assert_int_equal(range_through("a", SLICE_NULL).range_end.len, 0);
    assert_text(range_through("a", text("b")).range_end, "ns/b");
    /* to the end of the namespace */
    assert_text(range_through("a", SLICE_LIT("\0")).range_end, "ns0");
    /* an empty key stays invalid */
    assert_int_equal(range_through("", SLICE_LIT("\0")).key.len, 0);
}

static void prefix_may_end_in_0xff(void **state)
{
    (void)state;
    struct buf out = BUF_INIT;
    namespace_range_end(SLICE_LIT("a\xff"), SLICE_LIT("\0"), &out);
    assert_text(buf_slice(&out), "b");
    buf_clear(&out);
    namespace_range_end(SLICE_LIT("\xff\xff"), SLICE_LIT("\0"), &out);
    assert_int_equal(out.len, 1);
    assert_int_equal(out.data[0], 0);
    buf_deinit(&out);
}

static void nested_transactions_are_rewritten(void **state)
{
    (void)state;
    struct wire_op inner_op = {.kind = WIRE_OP_DELETE,
                               .del = {.key = text("d"), .range_end = text("e")}};
    struct wire_txn_req inner = {.success = &inner_op, .success_count = 1};
    struct wire_op ops[] = {
        {.kind = WIRE_OP_PUT, .put = {.key = text("p"), .value = text("ns/p stays")}},
        {.kind = WIRE_OP_TXN, .txn = &inner}};
    struct wire_compare compare = {.key = text("c"), .range_end = text("d")};
    struct wire_txn_req txn = {.compares = &compare,
                               .compare_count = 1,
                               .success = ops,
                               .success_count = 1,
                               .failure = ops + 1,
                               .failure_count = 1};
    struct wire_txn_req got;
    struct buf in = BUF_INIT, out = BUF_INIT;
    struct arena a;
    arena_init(&a, 0);
    wire_txn_req_encode(&in, &txn);
    assert_int_equal(namespace_add_prefix(prefix, namespace_txn_req, buf_slice(&in), &out), 0);
    assert_int_equal(wire_txn_req_decode(buf_slice(&out), &a, &got), 0);
    assert_text(got.compares[0].key, "ns/c");
    assert_text(got.compares[0].range_end, "ns/d");
    assert_text(got.success[0].put.key, "ns/p");
    assert_text(got.success[0].put.value, "ns/p stays");
    assert_text(got.failure[0].txn->success[0].del.key, "ns/d");
    assert_text(got.failure[0].txn->success[0].del.range_end, "ns/e");
    arena_deinit(&a);
    buf_deinit(&in);
    buf_deinit(&out);
}

static void kv_append(struct buf *out, uint32_t field, const char *key)
{
    struct wire_kv kv = {.key = text(key), .value = text("v"), .mod_revision = 9};
    wire_append_message_head(out, field, wire_kv_size(&kv));
    wire_kv_encode(&kv, buf_extend(out, wire_kv_size(&kv)));
}

static void prefix_is_removed_from_responses(void **state)
{
    (void)state;
    struct buf in = BUF_INIT, out = BUF_INIT;
    struct wire_scan s;
    struct wire_kv kv;
    wire_append_u64(&in, 4, 1);
    kv_append(&in, 2, "ns/key");
    assert_int_equal(namespace_strip_prefix(prefix, namespace_range_resp, buf_slice(&in), &out), 0);
    wire_scan_init(&s, buf_slice(&out));
    assert_true(wire_scan_next(&s));
    assert_int_equal(s.number, 1);
    assert_true(wire_scan_next(&s));
    assert_int_equal(wire_kv_decode(s.bytes, &kv), 0);
    assert_text(kv.key, "key");
    assert_text(kv.value, "v");
    assert_false(wire_scan_next(&s));
    buf_deinit(&in);
    buf_deinit(&out);
}

static void lease_keys_are_filtered_by_namespace(void **state)
{
    (void)state;
    struct buf in = BUF_INIT, out = BUF_INIT;
    struct wire_scan s;
    wire_append_bytes(&in, 5, text("other"));
    wire_append_bytes(&in, 5, text("ns/mine"));
    assert_int_equal(namespace_strip_prefix(prefix, namespace_ttl_resp, buf_slice(&in), &out), 0);
    wire_scan_init(&s, buf_slice(&out));
    assert_true(wire_scan_next(&s));
    assert_text(s.bytes, "mine");
    assert_false(wire_scan_next(&s));
    buf_deinit(&in);
    buf_deinit(&out);
}

static void truncated_messages_are_rejected(void **state)
{
    (void)state;
    struct buf out = BUF_INIT;
    assert_int_not_equal(
        namespace_add_prefix(prefix, namespace_put_req, SLICE_LIT("\x0a\x05k"), &out), 0);
    assert_int_not_equal(
        namespace_add_prefix(prefix, namespace_txn_req, SLICE_LIT("\x12\x03\x12\x05k"), &out), 0);
    buf_deinit(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ranges_stay_inside_the_namespace),
        cmocka_unit_test(prefix_may_end_in_0xff),
        cmocka_unit_test(nested_transactions_are_rewritten),
        cmocka_unit_test(prefix_is_removed_from_responses),
        cmocka_unit_test(lease_keys_are_filtered_by_namespace),
        cmocka_unit_test(truncated_messages_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
