/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of v3lockpb.Lock and v3electionpb.Election over a fake core: their requests, which match
 * etcd's byte for byte, and the cleanup after a canceled call. test/e2e/commands/lock_test.py covers the
 * order of acquisition.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fixture.h"
#include "wire/response.h"

#define LOCK "/v3lockpb.Lock/"
#define ELECTION "/v3electionpb.Election/"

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

/* Asserts that the oldest pending request is this proposal, and returns it. */
static struct core_request *expect_proposal(uint32_t which, struct bytes want)
{
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, which);
    assert_int_equal(fake.body.len, want.len);
    assert_memory_equal(fake.body.data, want.data, want.len);
    return r;
}

static struct wire_op_resp range_response(struct wire_kv *kv)
{
    return (struct wire_op_resp){.kind = WIRE_OP_RANGE,
                                 .range = {.kvs = kv, .kv_count = kv != NULL, .count = kv != NULL}};
}

/* Completes a txn request. */
static void txn_respond(struct core_request *r, int64_t rev, bool succeeded,
                        struct wire_op_resp *responses, size_t count)
{
    const struct wire_txn_resp resp = {
        .succeeded = succeeded, .responses = responses, .response_count = count};
    wire_txn_resp_encode(
        r->kind == CORE_PROPOSE ? core_proposal_of(r)->response : core_read_of(r)->response, &resp);
    r->header_rev = rev;
    core_respond(r, 0);
}

static const struct bytes acquire_txn =
    B("\x0a\x09\x10\x01\x1a\x03n/2\x28\x00"
      "\x12\x09\x12\x07\x0a\x03n/2\x18\x02"
      "\x12\x10\x0a\x0e\x0a\x02n/\x12\x02n0\x18\x01\x28\x01\x30\x02"
      "\x1a\x07\x0a\x05\x0a\x03n/2"
      "\x1a\x10\x0a\x0e\x0a\x02n/\x12\x02n0\x18\x01\x28\x01\x30\x02");

static void lock_is_one_txn_when_free(void **state)
{
    (void)state;
    struct wire_kv own = {.key = SLICE_LIT("n/2"), .create_revision = 8};
    struct wire_op_resp rs[] = {{.kind = WIRE_OP_PUT}, range_response(&own)};
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x01n\x10\x02"));
    txn_respond(expect_proposal(WIRE_INTERNAL_TXN, acquire_txn), 8, true, rs, 2);
    expect_fields("1:{1:193 2:17 3:8 4:3} 2:n/2");
    assert_true(fake_is_idle());
}

/* The holder locks again. It writes the key, which keeps its create revision. */
static void holder_acquires_the_lock_again(void **state)
{
    (void)state;
    struct wire_kv own = {.key = SLICE_LIT("n/2"), .create_revision = 5};
    struct wire_op_resp rs[] = {range_response(&own), range_response(&own)};
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x01n\x10\x02"));
    txn_respond(expect_proposal(WIRE_INTERNAL_TXN, acquire_txn), 8, false, rs, 2);
    txn_respond(fake_peek(CORE_PROPOSE), 9, true, &(struct wire_op_resp){.kind = WIRE_OP_PUT}, 1);
    rs[0] = range_response(NULL);
    txn_respond(fake_peek(CORE_TXN_READ), 9, true, rs, 2);
    expect_fields("1:{1:193 2:17 3:9 4:3} 2:n/2");
}

static void a_lease_is_granted_when_none_is_given(void **state)
{
    (void)state;
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x01n"));
    core_respond(expect_proposal(WIRE_INTERNAL_LEASE_GRANT, (struct bytes)B("\x08\x3c\x10\x05")),
                 0);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_TXN);
    core_respond(r, ERR_RPC_LEASE_NOT_FOUND);
    expect(&fx.r, GRPC_UNKNOWN, "etcdserver: requested lease not found");
}

static void a_negative_lease_is_written_with_its_sign(void **state)
{
    (void)state;
    rpc_bytes(LOCK "Lock",
              (struct bytes)B("\x0a\x01n\x10\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01"));
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_memory_equal(fake.body.data, "\x0a\x0a\x10\x01\x1a\x04n/-2", 10);
    core_respond(r, ERR_RPC_LEASE_NOT_FOUND);
}

static void deadlines_keep_their_code(void **state)
{
    (void)state;
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x01n\x10\x02"));
    core_respond(fake_peek(CORE_PROPOSE), ERR_RPC_CONTEXT_DEADLINE);
    expect(&fx.r, GRPC_DEADLINE_EXCEEDED, "context deadline exceeded");
}

/* Runs a call until it queries for an earlier holder's key. Returns that pending read. */
static struct core_request *contended(const char *method)
{
    struct wire_kv first = {.key = SLICE_LIT("n/1"), .create_revision = 4};
    struct wire_op_resp rs[] = {{.kind = WIRE_OP_PUT}, range_response(&first)};
    rpc_bytes(method, (struct bytes)B("\x0a\x01n\x10\x02"));
    txn_respond(fake_peek(CORE_PROPOSE), 8, true, rs, strcmp(method, LOCK "Lock") == 0 ? 2 : 1);
    struct core_request *r = fake_peek(CORE_TXN_READ);
    const struct wire_range_req *q = &core_read_of(r)->txn->success[0].range;
    assert_true(core_read_of(r)->txn->success_count == 2 &&
                core_read_of(r)->txn->compare_count == 0);
    assert_true(slice_equal_cstr(q->key, "n/") && slice_equal_cstr(q->range_end, "n0"));
    assert_true(q->limit == 1 && q->sort_order == WIRE_SORT_DESCEND);
    assert_true(q->sort_target == WIRE_SORT_CREATE && q->max_create_revision == 7);
    assert_false(core_read_of(r)->is_serializable);
    return r;
}

static const struct bytes resign_txn = B("\x0a\x09\x10\x02\x1a\x03n/2\x30\x08"
                                         "\x12\x07\x1a\x05\x0a\x03n/2");

static void a_winner_needs_its_own_key(void **state)
{
    (void)state;
    struct wire_kv own = {.key = SLICE_LIT("n/2"), .create_revision = 8};
    struct wire_kv newer = {.key = SLICE_LIT("n/2"), .create_revision = 9};
    struct wire_op_resp none = range_response(NULL);
    struct wire_op_resp lost[][2] = {{none, none}, {none, range_response(&newer)}};
    for (size_t i = 0; i < ARRAY_LEN(lost); i++) {
        txn_respond(contended(LOCK "Lock"), 9, true, lost[i], 2);
        expect(&fx.r, GRPC_UNKNOWN, "mutex: session is expired");
        txn_respond(contended(ELECTION "Campaign"), 9, true, lost[i], 2);
        expect(&fx.r, GRPC_UNKNOWN, "election: session is expired");
    }
    struct wire_op_resp won[] = {none, range_response(&own)};
    txn_respond(contended(LOCK "Lock"), 11, true, won, 2);
    expect_fields("1:{1:193 2:17 3:11 4:3} 2:n/2");
}

static void a_failed_wait_deletes_the_key(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        core_respond(contended(i == 0 ? LOCK "Lock" : ELECTION "Campaign"), ERR_RPC_LEADER_CHANGED);
        core_respond(fake_peek(CORE_TXN_READ), ERR_RPC_TIMEOUT);
        expect(&fx.r, GRPC_UNKNOWN, "etcdserver: request timed out");
        core_respond(expect_proposal(WIRE_INTERNAL_TXN, resign_txn), 0);
    }
}

static void client_cancel(void)
{
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
}

static void cancel_while_waiting_deletes_the_key(void **state)
{
    (void)state;
    struct core_request *r = contended(LOCK "Lock");
    client_cancel();
    assert_int_equal(fake.canceled, 1);
    fake_reply(r, ERR_RPC_CONTEXT_CANCELED);
    core_respond(expect_proposal(WIRE_INTERNAL_TXN, resign_txn), 0);
    r = contended(ELECTION "Campaign");
    client_cancel();
    fake_reply(r, ERR_RPC_CONTEXT_CANCELED);
    core_respond(expect_proposal(WIRE_INTERNAL_TXN, resign_txn), 0);
    assert_true(fake_is_idle());
}

/* Only the txn's response shows whether this call created the key. */
static void cancel_during_the_txn_deletes_only_a_new_key(void **state)
{
    (void)state;
    struct wire_kv own = {.key = SLICE_LIT("n/2"), .create_revision = 5};
    struct wire_op_resp made[] = {{.kind = WIRE_OP_PUT}, range_response(&own)};
    struct wire_op_resp had[] = {range_response(&own), range_response(&own)};
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x01n\x10\x02"));
    client_cancel();
    assert_int_equal(fake.canceled, 0);
    txn_respond(fake_peek(CORE_PROPOSE), 8, true, made, 2);
    core_respond(expect_proposal(WIRE_INTERNAL_TXN, resign_txn), 0);
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x01n\x10\x02"));
    client_cancel();
    txn_respond(fake_peek(CORE_PROPOSE), 8, false, had, 2); /* the key already existed */
    assert_true(fake_is_idle());
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x01n\x10\x02"));
    client_cancel();
    core_respond(fake_peek(CORE_PROPOSE), ERR_RPC_TIMEOUT);
    assert_true(fake_is_idle());
}

static void a_campaign_with_another_value_proclaims(void **state)
{
    (void)state;
    struct wire_kv own = {.key = SLICE_LIT("n/2"), .value = SLICE_LIT("old"), .create_revision = 5};
    struct wire_op_resp had = range_response(&own), put = {.kind = WIRE_OP_PUT},
                        none = range_response(NULL);
    rpc_bytes(ELECTION "Campaign", (struct bytes)B("\x0a\x01n\x10\x02\x1a\x03new"));
    txn_respond(fake_peek(CORE_PROPOSE), 8, false, &had, 1);
    txn_respond(
        expect_proposal(WIRE_INTERNAL_TXN, (struct bytes)B("\x0a\x09\x10\x01\x1a\x03n/2\x28\x05"
                                                           "\x12\x0e\x12\x0c\x0a\x03n/2\x12\x03new"
                                                           "\x18\x02")),
        9, true, &put, 1);
    txn_respond(fake_peek(CORE_TXN_READ), 9, true, (struct wire_op_resp[]){none, had}, 2);
    expect_fields("1:{1:193 2:17 3:8 4:3} 2:{1:n 2:n/2 3:5 4:2}");
}

/* The core reports the empty key, because the quota check comes first. */
static void expect_no_key(void)
{
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->reject_err, ERR_RPC_EMPTY_KEY);
    core_respond(r, core_proposal_of(r)->reject_err);
    expect(&fx.r, GRPC_UNKNOWN, "etcdserver: key is not provided");
}

static void missing_fields_are_rejected(void **state)
{
    (void)state;
    static const char *const methods[] = {ELECTION "Proclaim", ELECTION "Resign"};
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        rpc_empty(methods[i]);
        expect(&fx.r, GRPC_UNKNOWN, "\"leader\" field must be provided");
        rpc_bytes(methods[i], (struct bytes)B("\x0a\x02\x20\x02"));
        expect_no_key();
    }
    rpc_empty(LOCK "Unlock");
    expect(&fx.r, GRPC_UNKNOWN, "etcdserver: key is not provided");
    rpc_bytes(LOCK "Lock", (struct bytes)B("\x0a\x05n"));
    expect(&fx.r, GRPC_INTERNAL,
           "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data");
    assert_true(fake_is_idle());
}

#define TEST(fn)                                                                                   \
    cmocka_unit_test_setup_teardown(fn, service_fixture_setup, service_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(lock_is_one_txn_when_free),
        TEST(holder_acquires_the_lock_again),
        TEST(a_lease_is_granted_when_none_is_given),
        TEST(a_negative_lease_is_written_with_its_sign),
        TEST(deadlines_keep_their_code),
        TEST(a_winner_needs_its_own_key),
        TEST(a_failed_wait_deletes_the_key),
        TEST(cancel_while_waiting_deletes_the_key),
        TEST(cancel_during_the_txn_deletes_only_a_new_key),
        TEST(a_campaign_with_another_value_proclaims),
        TEST(missing_fields_are_rejected),

    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
