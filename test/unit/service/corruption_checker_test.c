/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the corruption checker (initial, periodic and compaction hash checks) and of the peer
 * HTTP handlers.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "fixture.h"
#include "service/internal.h"

static void add_two_peers(void)
{
    fake_member_add(0x22, "n2", "http://h:2", "http://c:2", false);
    fake_member_add(0x33, "n3", "http://h:3", "http://c:3", false);
}

static void local_hash(uint32_t hash, int64_t rev, int64_t compact_rev)
{
    struct core_request *r = fake_peek(CORE_HASH_KV);
    core_hash_of(r)->hash = (struct mvcc_hash_value){hash, compact_rev, rev};
    r->header_rev = rev;
    fake_reply(r, 0);
}

static void peer_hash(size_t i, const char *body)
{
    fake_peer_respond(i, 0, 200, body);
}

static void expect_alarm(uint64_t member_id)
{
    struct buf want = BUF_INIT;
    wire_append_u64(&want, 1, 1);
    wire_append_u64(&want, 2, member_id);
    wire_append_u64(&want, 3, SCHEMA_ALARM_CORRUPT);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_ALARM);
    assert_int_equal(core_proposal_of(r)->quota_cost, 0);
    assert_true(slice_equal(core_proposal_of(r)->body, buf_slice(&want)));
    buf_deinit(&want);
    fake_reply(r, 0);
}

static void periodic_check_raises_an_alarm(void **state)
{
    (void)state;
    add_two_peers();
    service_start(fx.service);
    fake_env_advance(fx.grpc.f, 999);
    assert_true(fake_is_idle());
    fake_env_advance(fx.grpc.f, 1);
    local_hash(77, 10, 5);
    assert_string_equal(fake.peer_requests[0].url, "http://h:2");
    assert_string_equal(fake.peer_requests[1].url, "http://h:3");
    assert_string_equal(fake.peer_requests[0].method, "GET");
    assert_string_equal(fake.peer_requests[0].path, "/members/hashkv");
    assert_string_equal(fake.peer_requests[0].body, "{\"revision\":10}");
    assert_int_equal(fake.peer_requests[0].timeout_ms, 7000);
    fake_env_advance(fx.grpc.f, 1000); /* due again, but deferred until this pass ends */
    assert_true(fake_is_idle());
    peer_hash(1, "{\"header\":{\"revision\":10},\"hash\":78,\"compact_revision\":5}");
    assert_true(fake_is_idle());
    peer_hash(0, "{\"header\":{\"revision\":10},\"hash\":77,\"compact_revision\":5}");
    fake_reply(fake_peek(CORE_BARRIER), 0);
    local_hash(80, 11, 5);
    expect_alarm(0x33);
    local_hash(77, 10, 5); /* the next pass, in which no peer returns a hash */
    fake_peer_respond(0, ERR_REFUSED, 0, "");
    fake_peer_respond(1, 0, 400, "mvcc: required revision has been compacted\n");
    fake_reply(fake_peek(CORE_BARRIER), ERR_RPC_TIMEOUT);
    assert_true(fake_is_idle());
    fake.status.leader = 0x22; /* only the leader checks */
    fake_env_advance(fx.grpc.f, 1000);
    assert_true(fake_is_idle());
}

/* Both checks are always due at the same time. */
static void neither_check_starves_the_other(void **state)
{
    (void)state;
    add_two_peers();
    fx.service->o.compact_hash_check_ms = 1000;
    fake.cached[0] = (struct mvcc_hash_value){30, 1, 10};
    fake.cached_count = 1;
    service_start(fx.service);
    for (int i = 0; i < 3; i++) {
        fake_env_advance(fx.grpc.f, 1000);
        local_hash(77, 12, 10);
        assert_string_equal(fake.peer_requests[0].body, "{\"revision\":12}");
        fake_peer_respond(0, ERR_REFUSED, 0, "");
        fake_peer_respond(1, ERR_REFUSED, 0, "");
        fake_reply(fake_peek(CORE_BARRIER), 0);
        local_hash(77, 12, 10);
        assert_string_equal(fake.peer_requests[0].body, "{\"revision\":10}");
        fake_peer_respond(0, ERR_REFUSED, 0, "");
        fake_peer_respond(1, ERR_REFUSED, 0, "");
        assert_true(fake_is_idle());
    }
}

static void compaction_hash_check_raises_an_alarm(void **state)
{
    (void)state;
    add_two_peers();
    fake.cached[0] = (struct mvcc_hash_value){30, 1, 10};
    fake.cached[1] = (struct mvcc_hash_value){31, 10, 20};
    fake.cached_count = 2;
    fx.service->o.corrupt_check_ms = 0;
    service_start(fx.service);
    fake_env_advance(fx.grpc.f, 60000);
    assert_string_equal(fake.peer_requests[0].body, "{\"revision\":20}");
    peer_hash(0, "{\"header\":{\"revision\":40},\"hash\":31,\"compact_revision\":10}");
    peer_hash(1, "{\"header\":{\"revision\":40},\"hash\":99,\"compact_revision\":10}");
    expect_alarm(0x33);
    fake_env_advance(fx.grpc.f, 60000); /* checked again after a mismatch */
    assert_string_equal(fake.peer_requests[0].body, "{\"revision\":20}");
    peer_hash(0, "{\"header\":{\"revision\":40},\"hash\":31,\"compact_revision\":10}");
    peer_hash(1, "{\"header\":{\"revision\":40},\"hash\":31,\"compact_revision\":10}");
    fake_env_advance(fx.grpc.f, 60000); /* no new compaction to check */
    assert_false(fake.peer_requests[0].is_open);
    assert_true(fake_is_idle());
}

static int initial_err;
static char initial_text[128];

static void on_initial(void *arg, int err, const char *text)
{
    (void)arg;
    initial_err = err;
    (void)snprintf(initial_text, sizeof(initial_text), "%s", text);
}

static void initial_check_reports_a_mismatch(void **state)
{
    (void)state;
    add_two_peers();
    initial_err = 1;
    service_check_initial(fx.service, on_initial, NULL);
    local_hash(77, 10, 5);
    peer_hash(0, "{\"header\":{\"revision\":10},\"hash\":77,\"compact_revision\":5}");
    fake_peer_respond(1, ERR_REFUSED, 0, "");
    assert_int_equal(initial_err, 0);
    service_check_initial(fx.service, on_initial, NULL);
    local_hash(77, 10, 5);
    peer_hash(0, "{\"header\":{\"revision\":10},\"hash\":76,\"compact_revision\":5}");
    fake_peer_respond(1, ERR_REFUSED, 0, "");
    assert_int_equal(initial_err, ERR_CORRUPT);
    assert_string_equal(initial_text, "11 found data inconsistency with peers");
    service_check_initial(fx.service, on_initial, NULL);
    fake_reply(fake_peek(CORE_HASH_KV), ERR_IO);
    assert_int_equal(initial_err, ERR_IO);
    assert_string_equal(initial_text, "11 failed to fetch hash (input/output error)");
}

static void initial_check_passes_without_peers(void **state)
{
    (void)state;
    add_two_peers();
    fx.service->o.peers = NULL;
    initial_err = 1;
    service_check_initial(fx.service, on_initial, NULL);
    local_hash(77, 10, 5);
    assert_int_equal(initial_err, 0);
}

static void stop_cancels_peer_requests(void **state)
{
    (void)state;
    add_two_peers();
    service_start(fx.service);
    fake_env_advance(fx.grpc.f, 1000);
    local_hash(77, 10, 5);
    peer_hash(0, "{\"header\":{\"revision\":10},\"hash\":77,\"compact_revision\":5}");
    service_stop(fx.service);
    assert_int_equal(fake.peer_requests_canceled, 1);
    fake_env_advance(fx.grpc.f, 10000);
    assert_true(fake_is_idle());
}

static void stop_during_the_local_hash_ends_the_check(void **state)
{
    (void)state;
    service_start(fx.service);
    fake_env_advance(fx.grpc.f, 1000);
    service_stop(fx.service);
    local_hash(77, 10, 5); /* the core still replies */
    assert_true(fake_is_idle());
}

/* ---- peer handlers ---- */

static struct buf handler_output;
static int handler_err;

static void on_json(void *arg, int err, struct slice json)
{
    (void)arg;
    handler_err = err;
    buf_clear(&handler_output);
    buf_append_slice(&handler_output, json);
}

static void on_hash(void *arg, int err, const struct service_hash *h)
{
    (void)arg;
    handler_err = err;
    buf_clear(&handler_output);
    buf_printf(&handler_output, "%lld %u %lld %lld", (long long)h->rev, h->value.hash,
               (long long)h->value.compact_rev, (long long)h->value.rev);
}

static void on_downgrade(void *arg, int err, bool is_enabled)
{
    (void)arg;
    handler_err = err;
    buf_clear(&handler_output);
    buf_append_cstr(&handler_output, is_enabled ? "true" : "false");
}

static void peer_handlers_respond(void **state)
{
    (void)state;
    service_peer_members(fx.service, &handler_output);
    assert_string_equal(buf_cstr(&handler_output),
                        "[{\"id\":17,\"peerURLs\":[\"http://10.0.0.1:2380\"],\"name\":\"n1\","
                        "\"clientURLs\":[\"http://10.0.0.1:2379\"]}]");
    buf_clear(&handler_output);
    fake.level = COMPAT_3_6;
    service_peer_version(fx.service, &handler_output);
    struct buf want = BUF_INIT;
    buf_printf(&want, "{\"etcdserver\":\"%s\",\"etcdcluster\":\"3.7.0\",\"storage\":\"3.7.0\"}",
               compat_rules(COMPAT_3_6)->server_version);
    assert_string_equal(buf_cstr(&handler_output), buf_cstr(&want));
    buf_deinit(&want);
    service_peer_promote(fx.service, 5, SLICE_LIT("tok"), on_json, NULL);
    fake_reply(fake_peek(CORE_CONF_CHANGE), ERR_RPC_LEARNER_NOT_READY);
    assert_int_equal(handler_err, ERR_RPC_LEARNER_NOT_READY);
    service_peer_promote(fx.service, 5, SLICE_LIT("tok"), on_json, NULL);
    fake_reply(fake_peek(CORE_CONF_CHANGE), 0);
    assert_int_equal(handler_err, 0);
    assert_non_null(strstr(buf_cstr(&handler_output), "\"id\":17"));
    service_peer_hash(fx.service, 9, on_hash, NULL);
    assert_int_equal(core_hash_of(fake_peek(CORE_HASH_KV))->rev, 9);
    local_hash(5, 9, -1);
    assert_string_equal(buf_cstr(&handler_output), "9 5 -1 9");
    service_peer_hash(fx.service, 9, on_hash, NULL);
    fake_reply(fake_peek(CORE_HASH_KV), ERR_RPC_FUTURE_REV);
    assert_int_equal(handler_err, ERR_RPC_FUTURE_REV);
    service_peer_hash(fx.service, 9, on_hash, NULL);
    struct core_request *r = fake_peek(CORE_HASH_KV);
    core_hash_of(r)->hash.depends_on_compaction = true;
    fake_reply(r, 0);
    assert_int_equal(handler_err, ERR_AGAIN); /* the peer would compare an incomparable hash */
    fake.downgrade.enabled = true;
    service_peer_downgrade(fx.service, on_downgrade, NULL);
    fake_reply(fake_peek(CORE_BARRIER), 0);
    assert_string_equal(buf_cstr(&handler_output), "true");
    service_peer_downgrade(fx.service, on_downgrade, NULL);
    fake_reply(fake_peek(CORE_BARRIER), ERR_RPC_TIMEOUT);
    assert_string_equal(buf_cstr(&handler_output), "false");
    assert_int_equal(handler_err, ERR_RPC_TIMEOUT);
    buf_deinit(&handler_output);
}

/* A follower forwards a promotion that it receives on the peer port. */
static void peer_promote_is_forwarded_to_the_leader(void **state)
{
    (void)state;
    add_two_peers();
    fake.status.leader = 0x33;
    service_peer_promote(fx.service, 5, SLICE_LIT("tok"), on_json, NULL);
    fake_reply(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
    assert_string_equal(fake.peer_requests[0].url, "http://h:3");
    assert_string_equal(fake.peer_requests[0].token, "tok");
    fake_peer_respond(0, 0, 404, "membership: ID not found\n");
    assert_int_equal(handler_err, ERR_RPC_MEMBER_NOT_FOUND);
    buf_deinit(&handler_output);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, service_fixture_setup, service_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(periodic_check_raises_an_alarm),
        TEST(neither_check_starves_the_other),
        TEST(compaction_hash_check_raises_an_alarm),
        TEST(initial_check_reports_a_mismatch),
        TEST(initial_check_passes_without_peers),
        TEST(stop_cancels_peer_requests),
        TEST(stop_during_the_local_hash_ends_the_check),
        TEST(peer_handlers_respond),
        TEST(peer_promote_is_forwarded_to_the_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
