/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the corruption checker (initial, periodic and compaction hash checks).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "../service/fixture.h"
#include "integrity/hash_check_runner.h"
#include "service/internal.h"

static struct hash_check_runner_options options;
static struct hash_check_runner *created;

/* Creates the checker at its first use, so that a test can change the options before. */
static struct hash_check_runner *checker(void)
{
    if (created == NULL) {
        created = hash_check_runner_create(&options);
    }
    return created;
}

static int setup(void **state)
{
    int err = service_fixture_setup(state);
    created = NULL;
    options = (struct hash_check_runner_options){.driver = service_fixture_options.driver,
                                                 .peers = &fake_peers,
                                                 .request_timeout_ms = 7000,
                                                 .corrupt_check_ms = 1000,
                                                 .compact_hash_check_ms = 60000};
    return err;
}

static int teardown(void **state)
{
    hash_check_runner_stop(checker());
    int err = service_fixture_teardown(state);
    hash_check_runner_destroy(created);
    return err;
}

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
    hash_check_runner_start(checker());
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
    options.compact_hash_check_ms = 1000;
    fake.cached[0] = (struct mvcc_hash_value){30, 1, 10};
    fake.cached_count = 1;
    hash_check_runner_start(checker());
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
    options.corrupt_check_ms = 0;
    hash_check_runner_start(checker());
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
    hash_check_runner_run_initial(checker(), on_initial, NULL);
    local_hash(77, 10, 5);
    peer_hash(0, "{\"header\":{\"revision\":10},\"hash\":77,\"compact_revision\":5}");
    fake_peer_respond(1, ERR_REFUSED, 0, "");
    assert_int_equal(initial_err, 0);
    hash_check_runner_run_initial(checker(), on_initial, NULL);
    local_hash(77, 10, 5);
    peer_hash(0, "{\"header\":{\"revision\":10},\"hash\":76,\"compact_revision\":5}");
    fake_peer_respond(1, ERR_REFUSED, 0, "");
    assert_int_equal(initial_err, ERR_CORRUPT);
    assert_string_equal(initial_text, "11 found data inconsistency with peers");
    hash_check_runner_run_initial(checker(), on_initial, NULL);
    fake_reply(fake_peek(CORE_HASH_KV), ERR_IO);
    assert_int_equal(initial_err, ERR_IO);
    assert_string_equal(initial_text, "11 failed to fetch hash (input/output error)");
}

static void initial_check_passes_without_peers(void **state)
{
    (void)state;
    add_two_peers();
    options.peers = NULL;
    initial_err = 1;
    hash_check_runner_run_initial(checker(), on_initial, NULL);
    local_hash(77, 10, 5);
    assert_int_equal(initial_err, 0);
}

static void stop_cancels_peer_requests(void **state)
{
    (void)state;
    add_two_peers();
    hash_check_runner_start(checker());
    fake_env_advance(fx.grpc.f, 1000);
    local_hash(77, 10, 5);
    peer_hash(0, "{\"header\":{\"revision\":10},\"hash\":77,\"compact_revision\":5}");
    hash_check_runner_stop(checker());
    assert_int_equal(fake.peer_requests_canceled, 1);
    fake_env_advance(fx.grpc.f, 10000);
    assert_true(fake_is_idle());
}

static void stop_during_the_local_hash_ends_the_check(void **state)
{
    (void)state;
    hash_check_runner_start(checker());
    fake_env_advance(fx.grpc.f, 1000);
    hash_check_runner_stop(checker());
    local_hash(77, 10, 5); /* the core still replies */
    assert_true(fake_is_idle());
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
