/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of etcdserverpb.Lease: proposals, local and forwarded renewals and TTL queries, and the
 * keep-alive stream.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fixture.h"
#include "lease/lessor.h"
#include "schema/schema.h"
#include "service/internal.h"

#define LEASE "/etcdserverpb.Lease/"
#define HEADER "1:{1:193 2:17 3:7 4:3}"

enum { ID = 77, LEADER = 0x22, PAUSE_MS = 50 };

static void rpc_numbers(const char *method, uint64_t one, uint64_t two)
{
    struct buf msg = BUF_INIT;
    wire_append_u64(&msg, 1, one);
    wire_append_u64(&msg, 2, two);
    rpc(method, &msg);
    buf_deinit(&msg);
}

static void lease_make(int64_t id, int64_t ttl_s)
{
    uint8_t key[SCHEMA_LEASE_KEY_BYTES];
    struct buf row = BUF_INIT;
    const struct schema_lease l = {id, ttl_s, 0};
    store_be64(key, (uint64_t)id);
    schema_lease_encode(&row, &l);
    assert_int_equal(lessor_load(fake.lessor, slice_make(key, sizeof(key)), buf_slice(&row)), 0);
    buf_deinit(&row);
    lessor_promote(fake.lessor, env_mono_ms(fake.env), 0);
}

static void become_follower(void)
{
    fake_member_add(LEADER, "n2", "http://h:2", "http://c:2", false);
    fake.status.leader = LEADER;
    lessor_demote(fake.lessor);
}

/* ---- proposals ---- */

static void expect_proposal(uint32_t which, uint64_t one, uint64_t two, uint64_t cost)
{
    struct buf want = BUF_INIT;
    wire_append_u64(&want, 1, one);
    wire_append_u64(&want, 2, two);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, which);
    assert_int_equal(core_proposal_of(r)->quota_cost, cost);
    assert_true(slice_equal(core_proposal_of(r)->body, buf_slice(&want)));
    buf_deinit(&want);
    core_respond(r, ERR_RPC_LEASE_EXISTS);
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: lease already exists");
}

static void grants_and_revocations_are_proposed(void **state)
{
    (void)state;
    rpc_numbers(LEASE "LeaseGrant", 60, ID);
    expect_proposal(WIRE_INTERNAL_LEASE_GRANT, 60, ID, 64);
    rpc_numbers(LEASE "LeaseGrant", (uint64_t)-5, (uint64_t)-1);
    expect_proposal(WIRE_INTERNAL_LEASE_GRANT, (uint64_t)-5, (uint64_t)-1, 64);
    rpc_numbers(LEASE "LeaseGrant", 60, 0); /* a generated ID is positive */
    expect_proposal(WIRE_INTERNAL_LEASE_GRANT, 60, 5, 64);
    rpc_numbers(LEASE "LeaseRevoke", ID, 9);
    expect_proposal(WIRE_INTERNAL_LEASE_REVOKE, ID, 0, 0);
}

static void malformed_requests_are_rejected(void **state)
{
    (void)state;
    static const char *const methods[] = {"LeaseGrant", "LeaseRevoke", "LeaseTimeToLive",
                                          "LeaseLeases"};
    struct buf bad = BUF_INIT;
    buf_append_cstr(&bad, "\x0a\x7f");
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        char path[64];
        (void)snprintf(path, sizeof(path), LEASE "%s", methods[i]);
        rpc(path, &bad);
        assert_int_equal(fx.r.code, GRPC_INTERNAL);
    }
    buf_deinit(&bad);
    assert_true(fake_is_idle());
}

/* ---- TTL queries ---- */

static void leader_serves_ttl_locally(void **state)
{
    (void)state;
    lease_make(ID, 60);
    assert_true(lessor_attach(fake.lessor, ID, SLICE_LIT("b")));
    assert_true(lessor_attach(fake.lessor, ID, SLICE_LIT("a")));
    fake_env_advance(fx.grpc.f, 1500);
    rpc_numbers(LEASE "LeaseTimeToLive", ID, 0);
    core_respond(fake_peek(CORE_CATCH_UP), 0);
    expect_fields(HEADER " 2:77 3:58 4:60");
    rpc_numbers(LEASE "LeaseTimeToLive", ID, 1);
    core_respond(fake_peek(CORE_CATCH_UP), 0);
    expect_fields(HEADER " 2:77 3:58 4:60 5:a 5:b");
    rpc_numbers(LEASE "LeaseTimeToLive", ID + 1, 1);
    core_respond(fake_peek(CORE_CATCH_UP), 0);
    expect_fields(HEADER " 2:78 3:18446744073709551615");
    rpc_numbers(LEASE "LeaseTimeToLive", ID, 1);
    lessor_demote(fake.lessor);
    core_respond(fake_peek(CORE_CATCH_UP), 0);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: leader changed");
}

static void follower_forwards_ttl_to_the_leader(void **state)
{
    (void)state;
    lease_make(ID, 60);
    assert_true(lessor_attach(fake.lessor, ID, SLICE_LIT("zz")));
    become_follower();
    rpc_numbers(LEASE "LeaseTimeToLive", ID, 1);
    assert_string_equal(fake.peer_requests[0].url, "http://h:2");
    assert_string_equal(fake.peer_requests[0].method, "POST");
    assert_string_equal(fake.peer_requests[0].path, "/leases/internal");
    assert_string_equal(fake.peer_requests[0].body, "\x0a\x02\x08\x4d");
    fake_peer_respond(0, 0, 200, "\x0a\x06\x10\x4d\x18\x05\x20\x3c");
    core_respond(fake_peek(CORE_BARRIER), 0); /* the keys are read locally */
    expect_fields(HEADER " 2:77 3:5 4:60 5:zz");
    rpc_numbers(LEASE "LeaseTimeToLive", ID, 0);
    fake_peer_respond(0, 0, 404, "lease not found");
    settle(&fx.grpc);
    expect_fields(HEADER " 2:77 3:18446744073709551615");
}

/* A malformed response, a wrong lease ID and a timeout are each retried until the deadline. */
static void forwarded_ttl_retries_until_timeout(void **state)
{
    (void)state;
    become_follower();
    rpc_numbers(LEASE "LeaseTimeToLive", ID, 0);
    fake_peer_respond(0, 0, 200, "\x0a\x7f");
    fake_env_advance(fx.grpc.f, PAUSE_MS);
    fake_peer_respond(0, 0, 200, "\x0a\x04\x10\x4e\x18\x05");
    fake_env_advance(fx.grpc.f, PAUSE_MS);
    fake_peer_respond(0, ERR_TIMED_OUT, 0, "");
    fake_env_advance(fx.grpc.f, 7000);
    settle(&fx.grpc);
    assert_true(fx.r.is_done || fake.peer_requests[0].is_open);
    if (fake.peer_requests[0].is_open) {
        fake_peer_respond(0, ERR_TIMED_OUT, 0, "");
        fake_env_advance(fx.grpc.f, PAUSE_MS);
        settle(&fx.grpc);
    }
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: request timed out");
}

static void ttl_fails_without_a_leader(void **state)
{
    (void)state;
    fake.status.leader = 0;
    rpc_numbers(LEASE "LeaseTimeToLive", ID, 0);
    for (unsigned i = 0; i < 7000 / PAUSE_MS + 2; i++) {
        fake_env_advance(fx.grpc.f, PAUSE_MS);
    }
    settle(&fx.grpc);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: no leader");
    rpc_empty(LEASE "LeaseLeases");
    expect_fields(HEADER);
}

static void all_leases_are_listed(void **state)
{
    (void)state;
    lease_make(5, 100);
    lease_make(9, 50);
    rpc_empty(LEASE "LeaseLeases");
    expect_fields(HEADER " 2:{1:9} 2:{1:5}");
}

/* ---- keep-alive stream ---- */

static void renew_send(int64_t id)
{
    struct buf msg = BUF_INIT;
    wire_append_u64(&msg, 1, (uint64_t)id);
    grpc_client_call_send(fx.call, buf_slice(&msg));
    settle(&fx.grpc);
    buf_deinit(&msg);
}

static void stream_start(void)
{
    fx.call = start(&fx.grpc, LEASE "LeaseKeepAlive", &fx.r, 0);
    settle(&fx.grpc);
}

/* Checks the number of responses, and the ID and TTL in the last one. */
static void expect_renewed(int messages, int64_t id, uint64_t ttl_s)
{
    struct buf want = BUF_INIT;
    wire_append_u64(&want, 2, (uint64_t)id);
    wire_append_u64(&want, 3, ttl_s);
    assert_int_equal(fx.r.messages, messages);
    assert_true(fx.r.got.len >= want.len);
    assert_memory_equal(fx.r.got.data + fx.r.got.len - want.len, want.data, want.len);
    buf_deinit(&want);
}

static void renewals_are_in_order(void **state)
{
    (void)state;
    stream_start();
    renew_send(ID);
    renew_send(ID + 1); /* waits for the first renewal */
    struct core_request *r = fake_peek(CORE_LEASE_RENEW);
    assert_ptr_equal(list_last(&fake.requests), &r->node);
    assert_int_equal(core_renewal_of(r)->lease_id, ID);
    assert_false(core_renewal_of(r)->is_from_peer);
    core_renewal_of(r)->ttl_s = 60;
    core_respond(r, 0);
    expect_renewed(1, ID, 60);
    core_respond(fake_peek(CORE_LEASE_RENEW), ERR_RPC_LEASE_NOT_FOUND);
    expect_renewed(2, ID + 1, 0);
    grpc_client_call_half_close(fx.call);
    settle(&fx.grpc);
    assert_true(fx.r.is_done);
    assert_int_equal(fx.r.code, GRPC_OK);
}

static void half_close_waits_for_the_response(void **state)
{
    (void)state;
    stream_start();
    renew_send(ID);
    grpc_client_call_half_close(fx.call);
    settle(&fx.grpc);
    assert_false(fx.r.is_done);
    struct core_request *r = fake_peek(CORE_LEASE_RENEW);
    core_renewal_of(r)->ttl_s = 9;
    core_respond(r, 0);
    expect_renewed(1, ID, 9);
    assert_true(fx.r.is_done);
    assert_int_equal(fx.r.code, GRPC_OK);
}

static void leadership_in_doubt_ends_the_stream(void **state)
{
    (void)state;
    stream_start();
    renew_send(ID);
    core_respond(fake_peek(CORE_LEASE_RENEW), ERR_RPC_LEADER_CHANGED);
    assert_int_equal(fx.r.messages, 0);
    assert_int_equal(fx.r.code, GRPC_UNKNOWN);
    assert_string_equal(fx.r.text, "not a primary lessor");
}

static void a_renewal_leaves_a_silent_leader(void **state)
{
    (void)state;
    become_follower();
    stream_start();
    renew_send(ID);
    fake_member_add(LEADER + 1, "n3", "http://h:3", "http://c:3", false);
    fake.status.leader = LEADER + 1;
    fake_env_advance(fx.grpc.f, 200);
    assert_int_equal(fake.peer_requests_canceled, 1);
    assert_string_equal(fake.peer_requests[0].url, "http://h:3");
    fake_peer_respond(0, 0, 200, "\x10\x4d\x18\x05");
    settle(&fx.grpc);
    expect_renewed(1, ID, 5);
}

/* The one service plays both roles. The second lease is revoked before the barrier ends. */
static void a_renewal_takes_the_raft_stream(void **state)
{
    (void)state;
    become_follower();
    stream_start();
    for (int i = 0; i < 2; i++) {
        renew_send(ID + i);
        fake_env_advance(fx.grpc.f, i == 0 ? 200 : 0); /* only the first waits for its POST */
        struct raft_message request = fake.message, echo = request;
        assert_int_equal(request.to, LEADER);
        echo.type = RAFT_MSG_READ_INDEX_RESP; /* as etcd responds */
        assert_false(service_on_peer_message(fx.service, &echo));
        assert_true(service_on_peer_message(fx.service, &request));
        struct core_request *r = fake_peek(CORE_LEASE_RENEW);
        assert_int_equal(core_renewal_of(r)->lease_id, ID + i);
        core_renewal_of(r)->ttl_s = 60;
        core_respond(r, i == 0 ? 0 : ERR_RPC_LEASE_NOT_FOUND);
        assert_true(service_on_peer_message(fx.service, &fake.message));
        assert_true(service_on_peer_message(fx.service, &fake.message)); /* a duplicate */
        settle(&fx.grpc);
        expect_renewed(i + 1, ID + i, i == 0 ? 60 : 0);
    }
    assert_int_equal(fake.peer_requests_canceled, 1);
    renew_send(ID); /* the stream does not respond any longer */
    fake_env_advance(fx.grpc.f, 200);
    fake_peer_respond(0, 0, 200, "\x10\x4d\x18\x05");
    settle(&fx.grpc);
    expect_renewed(3, ID, 5);
}

/* After a leader change, the renewal is retried on the new leader. */
static void a_renewal_follows_the_leader(void **state)
{
    (void)state;
    stream_start();
    renew_send(ID);
    struct core_request *r = fake_peek(CORE_LEASE_RENEW);
    become_follower();
    core_respond(r, ERR_RPC_NOT_LEADER);
    fake_env_advance(fx.grpc.f, PAUSE_MS);
    assert_string_equal(fake.peer_requests[0].path, "/leases");
    assert_string_equal(fake.peer_requests[0].body, "\x08\x4d");
    fake_peer_respond(0, 0, 400, "not a primary lessor");
    fake.status.leader = FAKE_SELF;
    fake_env_advance(fx.grpc.f, PAUSE_MS);
    r = fake_peek(CORE_LEASE_RENEW);
    core_renewal_of(r)->ttl_s = 30;
    core_respond(r, 0);
    expect_renewed(1, ID, 30);
    fake.status.leader = LEADER;
    renew_send(ID);
    fake_peer_respond(0, 0, 200, "\x10\x4d\x18\x05");
    settle(&fx.grpc);
    expect_renewed(2, ID, 5);
    renew_send(ID);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    assert_int_equal(fake.peer_requests_canceled, 1);
}

static void require_leader_stream_start(const char *require_leader)
{
    const struct grpc_metadata h = {SLICE_LIT("hasleader"), slice_cstr(require_leader)};
    struct grpc_client_call_options o = {.path = LEASE "LeaseKeepAlive",
                                         .ops = &call_ops,
                                         .arg = &fx.r,
                                         .metadata = &h,
                                         .metadata_count = 1};
    fx.call = grpc_client_start(fx.grpc.client, &o);
    settle(&fx.grpc);
}

static void run_leader_checks(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        fake_env_advance(fx.grpc.f, fx.service->o.election_ms);
        settle(&fx.grpc);
    }
}

/* Three consecutive checks without a leader end the stream, but only if it requires a leader. */
static void leader_loss_ends_require_leader_streams(void **state)
{
    (void)state;
    fx.service->o.election_ms = 1000;
    require_leader_stream_start("true");
    renew_send(ID);
    fake.status.leader = 0;
    run_leader_checks(2);
    fake.status.leader = FAKE_SELF;
    run_leader_checks(1);
    fake.status.leader = 0;
    fake.status.is_replacing_leader = true; /* etcd would still report the old leader */
    run_leader_checks(1);
    fake.status.is_replacing_leader = false;
    run_leader_checks(2);
    assert_false(fx.r.is_done);
    struct core_request *r = fake_peek(CORE_LEASE_RENEW);
    run_leader_checks(1);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: no leader");
    fake_reply(r, 0); /* the call has already ended */
    fake.status.leader = FAKE_SELF;
    memset(&fx.r, 0, sizeof(fx.r));
    require_leader_stream_start("no");
    renew_send(ID);
    fake.status.leader = 0;
    run_leader_checks(5);
    assert_false(fx.r.is_done);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    fake_reply(fake_peek(CORE_LEASE_RENEW), 0);
}

static void client_cancel_reaches_the_core(void **state)
{
    (void)state;
    stream_start();
    renew_send(ID);
    struct core_request *r = fake_peek(CORE_LEASE_RENEW);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    assert_int_equal(fake.canceled, 1);
    fake_reply(r, ERR_RPC_CONTEXT_CANCELED);
}

/* ---- peer handlers ---- */

static int handler_err;
static struct service_lease handler_lease;
static size_t handler_count;

static void on_handler_done(void *arg, int err, const struct service_lease *l)
{
    (void)arg;
    handler_count++;
    handler_err = err;
    handler_lease = err == 0 ? *l : (struct service_lease){0};
}

static void peer_handlers_serve_renew_and_ttl(void **state)
{
    (void)state;
    lease_make(ID, 60);
    handler_count = 0;
    service_peer_lease(fx.service, ID, true, false, on_handler_done, NULL);
    struct core_request *r = fake_peek(CORE_LEASE_RENEW);
    assert_true(core_renewal_of(r)->is_from_peer);
    core_renewal_of(r)->ttl_s = 60;
    fake_reply(r, 0);
    assert_int_equal(handler_lease.ttl_s, 60);
    service_peer_lease(fx.service, ID, true, false, on_handler_done, NULL);
    fake_reply(fake_peek(CORE_LEASE_RENEW), ERR_RPC_TIMEOUT_WAIT_APPLIED);
    assert_int_equal(handler_err, ERR_TIMED_OUT);
    service_peer_lease(fx.service, ID, false, true, on_handler_done, NULL);
    fake_reply(fake_peek(CORE_CATCH_UP), 0);
    assert_int_equal(handler_err, 0);
    assert_int_equal(handler_lease.granted_ttl_s, 60);
    lessor_demote(fake.lessor);
    service_peer_lease(fx.service, ID, false, true, on_handler_done, NULL);
    fake_reply(fake_peek(CORE_CATCH_UP), 0);
    assert_int_equal(handler_err, ERR_RPC_NOT_PRIMARY_LESSOR);
    service_peer_lease(fx.service, ID + 1, false, true, on_handler_done, NULL);
    fake_reply(fake_peek(CORE_CATCH_UP), 0);
    assert_int_equal(handler_err, ERR_RPC_LEASE_NOT_FOUND);
    assert_int_equal(handler_count, 5);
}

#define TEST(fn)                                                                                   \
    cmocka_unit_test_setup_teardown(fn, service_fixture_setup, service_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(grants_and_revocations_are_proposed),
        TEST(malformed_requests_are_rejected),
        TEST(leader_serves_ttl_locally),
        TEST(follower_forwards_ttl_to_the_leader),
        TEST(forwarded_ttl_retries_until_timeout),
        TEST(ttl_fails_without_a_leader),
        TEST(all_leases_are_listed),
        TEST(renewals_are_in_order),
        TEST(half_close_waits_for_the_response),
        TEST(leadership_in_doubt_ends_the_stream),
        TEST(a_renewal_leaves_a_silent_leader),
        TEST(a_renewal_takes_the_raft_stream),
        TEST(a_renewal_follows_the_leader),
        TEST(leader_loss_ends_require_leader_streams),
        TEST(client_cancel_reaches_the_core),
        TEST(peer_handlers_serve_renew_and_ttl),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
