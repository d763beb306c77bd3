/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the service functions behind the peer HTTP endpoints.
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
    fake.compat_version = COMPAT_3_6;
    service_peer_version(fx.service, &handler_output);
    struct buf want = BUF_INIT;
    buf_printf(&want, "{\"etcdserver\":\"%s\",\"etcdcluster\":\"3.7.0\",\"storage\":\"3.7.0\"}",
               compat_rules(COMPAT_3_6)->server_version);
    assert_string_equal(buf_cstr(&handler_output), buf_cstr(&want));
    buf_deinit(&want);
    service_peer_promote(fx.service, 5, SLICE_LIT("tok"), false, on_json, NULL);
    fake_reply(fake_peek(CORE_CONF_CHANGE), ERR_RPC_LEARNER_NOT_READY);
    assert_int_equal(handler_err, ERR_RPC_LEARNER_NOT_READY);
    service_peer_promote(fx.service, 5, SLICE_LIT("tok"), false, on_json, NULL);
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
    service_peer_promote(fx.service, 5, SLICE_LIT("tok"), false, on_json, NULL);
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
        TEST(peer_handlers_respond),
        TEST(peer_promote_is_forwarded_to_the_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
