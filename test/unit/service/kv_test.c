/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of etcdserverpb.KV: the encoding of writes in the Raft log, and reads with an empty
 * range_end.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fixture.h"

#define KV "/etcdserverpb.KV/"

struct bytes {
    const char *data;
    size_t len;
};

#define B(s)                                                                                       \
    {                                                                                              \
        s, sizeof(s) - 1                                                                           \
    }

static void rpc_bytes(const char *method, struct bytes b)
{
    struct buf msg = BUF_INIT;
    buf_append(&msg, b.data, b.len);
    rpc(method, &msg);
    buf_deinit(&msg);
}

/* A request in etcd's own encoding is logged unchanged. Other encodings are normalized. */
static void writes_are_normalized(void **state)
{
    (void)state;
    static const struct {
        const char *method;
        struct bytes sent, logged;
    } rows[] = {
        {KV "Put", B("\x0a\x01k\x12\x01v"), B("\x0a\x01k\x12\x01v")},
        /* field order is preserved */
        {KV "Put", B("\x12\x01v\x0a\x01k"), B("\x12\x01v\x0a\x01k")},
        {KV "Put", B("\x0a\x01k\x12\x00\x18\x00"), B("\x0a\x01k")},
        {KV "Put", B("\x0a\x01j\x0a\x01k"), B("\x0a\x01k")},
        /* wrong wire type; unknown field */
        {KV "Put", B("\x0a\x01k\x08\x05\x38\x01"), B("\x0a\x01k")},
        {KV "DeleteRange", B("\x0a\x01k\x12\x00"), B("\x0a\x01k")},
        {KV "Compact", B("\x08\x85\x00"), B("\x08\x05")},
        {KV "Txn", B("\x12\x07\x1a\x05\x0a\x01k\x12\x00"), B("\x12\x05\x1a\x03\x0a\x01k")},
        {KV "Txn", B("\x0a\x06\x1a\x01k\x82\x04\x00\x12\x05\x12\x03\x0a\x01k"),
         B("\x0a\x03\x1a\x01k\x12\x05\x12\x03\x0a\x01k")},
        /* a put split over two fields */
        {KV "Txn", B("\x12\x0a\x12\x03\x0a\x01k\x12\x03\x12\x01v"),
         B("\x12\x08\x12\x06\x0a\x01k\x12\x01v")},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        rpc_bytes(rows[i].method, rows[i].sent);
        struct core_request *r = fake_peek(CORE_PROPOSE);
        assert_int_equal(fake.body.len, rows[i].logged.len);
        assert_memory_equal(fake.body.data, rows[i].logged.data, rows[i].logged.len);
        core_respond(r, ERR_RPC_NO_SPACE);
    }
}

/* Its memory is estimated from the index, which must be current. */
static void range_delete_waits_for_a_read_index(void **state)
{
    (void)state;
    const struct bytes request = B("\x0a\x01k\x12\x01l");
    rpc_bytes(KV "DeleteRange", request);
    fake_reply(fake_peek(CORE_BARRIER), ERR_RPC_LEADER_CHANGED);
    fake_reply(fake_peek(CORE_BARRIER), 0);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_true(slice_equal(buf_slice(&fake.body), slice_make(request.data, request.len)));
    core_respond(r, ERR_RPC_NO_SPACE);
}

/* etcd 3.6.17 read up to the last key, which 3.6.18 has fixed. */
static void empty_range_end_selects_one_key(void **state)
{
    (void)state;
    for (enum compat_version l = COMPAT_3_5; l <= COMPAT_3_7; l++) {
        fake.compat_version = l;
        rpc_bytes(KV "Range", (struct bytes)B("\x0a\x01k\x12\x00"));
        struct core_request *r = fake_peek(CORE_RANGE);
        assert_int_equal(core_read_of(r)->range->range_end.len, 0);
        core_respond(r, ERR_RPC_NO_SPACE);
        rpc_bytes(KV "Range", (struct bytes)B("\x0a\x01k"));
        r = fake_peek(CORE_RANGE);
        assert_int_equal(core_read_of(r)->range->range_end.len, 0);
        core_respond(r, ERR_RPC_NO_SPACE);
        rpc_bytes(KV "Txn", (struct bytes)B("\x0a\x06\x1a\x01k\x82\x04\x00"
                                            "\x12\x07\x0a\x05\x0a\x01k\x12\x00"
                                            "\x1a\x07\x0a\x05\x0a\x01k\x12\x00"));
        r = fake_peek(CORE_TXN_READ);
        assert_int_equal(core_read_of(r)->txn->compares[0].range_end.len, 0);
        assert_int_equal(core_read_of(r)->txn->success[0].range.range_end.len, 0);
        assert_int_equal(core_read_of(r)->txn->failure[0].range.range_end.len, 0);
        core_respond(r, ERR_RPC_NO_SPACE);
    }
}

static void count_end(void *arg)
{
    ++*(unsigned *)arg;
}

/* The last client cancels right after its request. The service must outlive the core's reply. */
static void shutdown_waits_for_pending_replies(void **state)
{
    (void)state;
    unsigned ends = 0;
    rpc_bytes(KV "Put", (struct bytes)B("\x0a\x01k"));
    struct core_request *r = fake_peek(CORE_PROPOSE);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    service_drain(fx.service, count_end, &ends);
    assert_int_equal(ends, 0);
    core_respond(r, ERR_RPC_STOPPED);
    assert_int_equal(ends, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(writes_are_normalized, service_fixture_setup,
                                        service_fixture_teardown),
        cmocka_unit_test_setup_teardown(range_delete_waits_for_a_read_index, service_fixture_setup,
                                        service_fixture_teardown),
        cmocka_unit_test_setup_teardown(empty_range_end_selects_one_key, service_fixture_setup,
                                        service_fixture_teardown),
        cmocka_unit_test_setup_teardown(shutdown_waits_for_pending_replies, service_fixture_setup,
                                        service_fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
