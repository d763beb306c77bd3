/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of etcdserverpb.Cluster: requests to the core, forwarding to the leader, and error
 * messages.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fixture.h"

#define ADD "/etcdserverpb.Cluster/MemberAdd"
#define REMOVE "/etcdserverpb.Cluster/MemberRemove"
#define UPDATE "/etcdserverpb.Cluster/MemberUpdate"
#define LIST "/etcdserverpb.Cluster/MemberList"
#define PROMOTE "/etcdserverpb.Cluster/MemberPromote"

#define HEADER "1:{1:193 2:17 4:3}"
#define SELF "{1:17 2:n1 3:http://10.0.0.1:2380 4:http://10.0.0.1:2379}"

static void rpc_add(const char *const *urls, bool is_learner)
{
    struct buf msg = BUF_INIT;
    for (; *urls != NULL; urls++) {
        wire_append_message(&msg, 1, slice_cstr(*urls)); /* also encodes an empty URL */
    }
    wire_append_u64(&msg, 2, is_learner);
    rpc(ADD, &msg);
    buf_deinit(&msg);
}

static void rpc_id(const char *method, uint64_t id, const char *url)
{
    struct buf msg = BUF_INIT;
    wire_append_u64(&msg, 1, id);
    if (url != NULL) {
        wire_append_message(&msg, 2, slice_cstr(url));
    }
    rpc(method, &msg);
    buf_deinit(&msg);
}

/* ---- add ---- */

static void add_a_voter(void **state)
{
    (void)state;
    rpc_add((const char *const[]){" http://10.0.0.3:2380", "HTTP://10.0.0.2:2380", NULL}, false);
    struct core_request *r = fake_peek(CORE_CONF_CHANGE);
    assert_int_equal(core_member_change_of(r)->op, CORE_MEMBER_ADD);
    assert_int_equal(core_member_change_of(r)->unix_s, 1136214245);
    assert_int_equal(core_member_change_of(r)->peer_urls->count, 2);
    /* sorted and normalized */
    assert_string_equal(core_member_change_of(r)->peer_urls->items[0], "http://10.0.0.2:2380");
    assert_string_equal(core_member_change_of(r)->peer_urls->items[1], "http://10.0.0.3:2380");
    core_member_change_of(r)->member_id = 0x22;
    fake_member_add(0x22, "", "http://10.0.0.2:2380", "", false);
    r->header_rev = 7;
    core_respond(r, 0);
    expect_fields(HEADER " 2:{1:34 3:http://10.0.0.2:2380 3:http://10.0.0.3:2380} 3:" SELF
                         " 3:{1:34 3:http://10.0.0.2:2380}");
}

static void add_a_learner(void **state)
{
    (void)state;
    rpc_add((const char *const[]){"http://10.0.0.2:2380", NULL}, true);
    struct core_request *r = fake_peek(CORE_CONF_CHANGE);
    assert_int_equal(core_member_change_of(r)->op, CORE_MEMBER_ADD_LEARNER);
    core_member_change_of(r)->member_id = 0x22;
    core_respond(r, 0);
    expect_fields(HEADER " 2:{1:34 3:http://10.0.0.2:2380 5:1} 3:" SELF);
}

static void add_errors_map_to_grpc_status(void **state)
{
    (void)state;
    static const struct {
        int err;
        enum grpc_code code;
        const char *text;
    } rows[] = {
        {ERR_RPC_MEMBER_NOT_ENOUGH_STARTED, GRPC_UNKNOWN,
         "etcdserver: re-configuration failed due to not enough started members"},
        {ERR_RPC_UNHEALTHY, GRPC_UNAVAILABLE, "etcdserver: unhealthy cluster"},
        {ERR_RPC_MEMBER_NOT_FOUND, GRPC_NOT_FOUND, "etcdserver: member not found"},
        {ERR_RPC_MEMBER_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: member ID already exist"},
        {ERR_RPC_PEER_URL_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: Peer URLs already exists"},
        {ERR_RPC_TOO_MANY_LEARNERS, GRPC_FAILED_PRECONDITION,
         "etcdserver: too many learner members in cluster"},
        {ERR_RPC_STOPPED, GRPC_UNAVAILABLE, "etcdserver: server stopped"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        rpc_add((const char *const[]){"http://10.0.0.2:2380", NULL}, false);
        core_respond(fake_peek(CORE_CONF_CHANGE), rows[i].err);
        expect(&fx.r, rows[i].code, rows[i].text);
    }
}

static const char *const bad_urls[] = {"",
                                       "bogus",
                                       "http://10.0.0.2",
                                       "http://10.0.0.2:2380/x",
                                       "ftp://10.0.0.2:2380",
                                       "http://10.0.0.2:x",
                                       "http://:2380:1",
                                       "\x01http://h:1"};

static void invalid_urls_are_rejected_locally(void **state)
{
    (void)state;
    static const char text[] = "etcdserver: given member URLs are invalid";
    for (size_t i = 0; i < ARRAY_LEN(bad_urls); i++) {
        rpc_add((const char *const[]){"http://10.0.0.2:2380", bad_urls[i], NULL}, false);
        expect(&fx.r, GRPC_INVALID_ARGUMENT, text);
        rpc_id(UPDATE, FAKE_SELF, bad_urls[i]);
        expect(&fx.r, GRPC_INVALID_ARGUMENT, text);
    }
    rpc_empty(ADD);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, text);
    rpc_id(UPDATE, FAKE_SELF, NULL); /* this would crash the etcd members */
    expect(&fx.r, GRPC_INVALID_ARGUMENT, text);
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, SLICE_LIT("http://h:1\0x"));
    rpc(ADD, &msg);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, text);
    buf_clear(&msg);
    for (int i = 0; i <= MEMBER_URLS_MAX + 1; i++) {
        wire_append_bytes(&msg, 1, SLICE_LIT("http://h:1"));
    }
    rpc(ADD, &msg);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, text);
    buf_deinit(&msg);
    assert_true(fake_is_idle());
}

static void malformed_requests_are_rejected(void **state)
{
    (void)state;
    static const char *const methods[] = {ADD, REMOVE, UPDATE, LIST, PROMOTE};
    struct buf msg = BUF_INIT;
    buf_append(&msg, "\x0a\xff\xff\xff\xff\xff\xff", 7);
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        rpc(methods[i], &msg);
        assert_int_equal(fx.r.code, GRPC_INTERNAL);
    }
    buf_deinit(&msg);
    assert_true(fake_is_idle());
}

/* ---- remove, update, list ---- */

static void remove_and_update(void **state)
{
    (void)state;
    rpc_id(REMOVE, 0x22, NULL);
    struct core_request *r = fake_peek(CORE_CONF_CHANGE);
    assert_int_equal(core_member_change_of(r)->op, CORE_MEMBER_REMOVE);
    assert_int_equal(core_member_change_of(r)->member_id, 0x22);
    core_respond(r, 0);
    expect_fields(HEADER " 2:" SELF);
    rpc_id(REMOVE, 0x22, NULL);
    core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_MEMBER_NOT_FOUND);
    expect(&fx.r, GRPC_NOT_FOUND, "etcdserver: member not found");
    rpc_id(UPDATE, 0x22, "https://h:2");
    r = fake_peek(CORE_CONF_CHANGE);
    assert_int_equal(core_member_change_of(r)->op, CORE_MEMBER_UPDATE);
    assert_int_equal(core_member_change_of(r)->member_id, 0x22);
    assert_string_equal(core_member_change_of(r)->peer_urls->items[0], "https://h:2");
    core_respond(r, 0);
    expect_fields(HEADER " 2:" SELF);
}

static void list_honors_linearizable(void **state)
{
    (void)state;
    fake_member_add(0x22, "", "http://10.0.0.2:2380", "", true);
    rpc_id(LIST, 1, NULL);
    struct core_request *r = fake_peek(CORE_BARRIER);
    assert_false(core_read_of(r)->is_serializable);
    r->header_rev = 9;
    core_respond(r, 0);
    expect_fields(HEADER " 2:" SELF " 2:{1:34 3:http://10.0.0.2:2380 5:1}");
    rpc_empty(LIST);
    r = fake_peek(CORE_BARRIER);
    assert_true(core_read_of(r)->is_serializable);
    core_respond(r, ERR_RPC_TIMEOUT);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: request timed out");
}

static void client_cancel_reaches_the_core(void **state)
{
    (void)state;
    rpc_add((const char *const[]){"http://10.0.0.2:2380", NULL}, false);
    struct core_request *r = fake_peek(CORE_CONF_CHANGE);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    assert_int_equal(fake.canceled, 1);
    /* valid until the core replies */
    assert_int_equal(core_member_change_of(r)->peer_urls->count, 1);
    fake_reply(r, ERR_RPC_CONTEXT_CANCELED);
}

/* ---- promote ---- */

static void promote_on_the_leader(void **state)
{
    (void)state;
    static const struct {
        int err;
        enum grpc_code code;
        const char *text;
    } rows[] = {
        {ERR_RPC_MEMBER_NOT_FOUND, GRPC_NOT_FOUND, "etcdserver: member not found"},
        {ERR_RPC_MEMBER_NOT_LEARNER, GRPC_FAILED_PRECONDITION,
         "etcdserver: can only promote a learner member"},
        {ERR_RPC_LEARNER_NOT_READY, GRPC_FAILED_PRECONDITION,
         "etcdserver: can only promote a learner member which is in sync with leader"},
        {ERR_RPC_TIMEOUT_WAIT_APPLIED, GRPC_UNAVAILABLE,
         "etcdserver: request timed out, waiting for the applied index took too long"},
    };
    rpc_id(PROMOTE, 0x22, NULL);
    struct core_request *r = fake_peek(CORE_CONF_CHANGE);
    assert_int_equal(core_member_change_of(r)->op, CORE_MEMBER_PROMOTE);
    assert_int_equal(core_member_change_of(r)->member_id, 0x22);
    core_respond(r, 0);
    expect_fields(HEADER " 2:" SELF);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        rpc_id(PROMOTE, 0x22, NULL);
        core_respond(fake_peek(CORE_CONF_CHANGE), rows[i].err);
        expect(&fx.r, rows[i].code, rows[i].text);
    }
}

/* Makes 0x22 the leader. */
static void become_follower(void)
{
    fake_member_add(0x22, "n2", "http://10.0.0.2:2380", "http://10.0.0.2:2379", false);
    fake.status.leader = 0x22;
}

static void promote_is_forwarded_to_the_leader(void **state)
{
    (void)state;
    become_follower();
    rpc_id(PROMOTE, 0x33, NULL);
    core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
    assert_string_equal(fake.peer_requests[0].url, "http://10.0.0.2:2380");
    assert_string_equal(fake.peer_requests[0].method, "POST");
    assert_string_equal(fake.peer_requests[0].path, "/members/promote/51");
    assert_string_equal(fake.peer_requests[0].body, "");
    assert_int_equal(fake.peer_requests[0].timeout_ms, 7000);
    fake_peer_respond(0, 0, 200, "[{\"id\":51,\"peerURLs\":[\"http://h:3\"],\"name\":\"n3\"}]\n");
    settle(&fx.grpc);
    expect_fields(HEADER " 2:{1:51 2:n3 3:http://h:3}");
}

static void forwarded_promote_reports_rejections(void **state)
{
    (void)state;
    become_follower();
    static const struct {
        unsigned status;
        const char *body;
        enum grpc_code code;
        const char *text;
    } rows[] = {
        {404, "membership: ID not found\n", GRPC_NOT_FOUND, "etcdserver: member not found"},
        {412, "membership: can only promote a learner member\n", GRPC_FAILED_PRECONDITION,
         "etcdserver: can only promote a learner member"},
        {412, "etcdserver: can only promote a learner member which is in sync with leader\n",
         GRPC_FAILED_PRECONDITION,
         "etcdserver: can only promote a learner member which is in sync with leader"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        rpc_id(PROMOTE, 0x33, NULL);
        core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
        fake_peer_respond(0, 0, rows[i].status, rows[i].body);
        settle(&fx.grpc);
        expect(&fx.r, rows[i].code, rows[i].text);
    }
}

/* The leader fails, disappears, returns and is unreachable. The request then times out. */
static void forwarded_promote_retries_until_timeout(void **state)
{
    (void)state;
    become_follower();
    rpc_id(PROMOTE, 0x33, NULL);
    core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
    fake_peer_respond(0, 0, 500, "{\"message\":\"Internal Server Error\"}");
    assert_false(fake.peer_requests[0].is_open);
    fake.status.leader = 0;
    fake_env_advance(fx.grpc.f, 300);
    assert_false(fake.peer_requests[0].is_open);
    fake.status.leader = 0x22;
    fake_env_advance(fx.grpc.f, 100);
    assert_true(fake.peer_requests[0].is_open);
    fake_peer_respond(0, ERR_REFUSED, 0, "");
    assert_false(fx.r.is_done);
    fake.status.leader = 0;
    fake_env_advance(fx.grpc.f, 7000);
    settle(&fx.grpc);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: request timed out");
}

static void promote_returns_to_the_core_of_a_new_leader(void **state)
{
    (void)state;
    fake.status.leader = 0;
    rpc_id(PROMOTE, 0x33, NULL);
    core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
    fake_env_advance(fx.grpc.f, 300);
    assert_true(fake_is_idle());
    fake.status.leader = FAKE_SELF;
    fake_env_advance(fx.grpc.f, 100);
    struct core_request *r = fake_peek(CORE_CONF_CHANGE);
    assert_int_equal(core_member_change_of(r)->op, CORE_MEMBER_PROMOTE);
    assert_int_equal(core_member_change_of(r)->member_id, 0x33);
    core_respond(r, 0);
    expect_fields(HEADER " 2:" SELF);
}

static void resubmitted_promote_keeps_its_deadline(void **state)
{
    (void)state;
    rpc_id(PROMOTE, 0x33, NULL);
    for (unsigned ms = 0; ms < 7000; ms += 100) {
        core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
        assert_true(fake_is_idle()); /* no retry without a pause */
        fake_env_advance(fx.grpc.f, 100);
    }
    settle(&fx.grpc);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: request timed out");
}

static void promote_is_canceled_at_any_stage(void **state)
{
    (void)state;
    become_follower();
    rpc_id(PROMOTE, 0x33, NULL); /* canceled in the core */
    struct core_request *r = fake_peek(CORE_CONF_CHANGE);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    assert_int_equal(fake.canceled, 1);
    fake_reply(r, ERR_RPC_NOT_LEADER);
    assert_false(fake.peer_requests[0].is_open); /* a canceled call is not forwarded */
    rpc_id(PROMOTE, 0x33, NULL);                 /* canceled while forwarded */
    core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    assert_int_equal(fake.peer_requests_canceled, 1);
    rpc_id(PROMOTE, 0x33, NULL); /* the member stops */
    core_respond(fake_peek(CORE_CONF_CHANGE), ERR_RPC_NOT_LEADER);
    service_stop(fx.service);
    settle(&fx.grpc);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: server stopped");
    assert_int_equal(fake.peer_requests_canceled, 2);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, service_fixture_setup, service_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(add_a_voter),
        TEST(add_a_learner),
        TEST(add_errors_map_to_grpc_status),
        TEST(invalid_urls_are_rejected_locally),
        TEST(malformed_requests_are_rejected),
        TEST(remove_and_update),
        TEST(list_honors_linearizable),
        TEST(client_cancel_reaches_the_core),
        TEST(promote_on_the_leader),
        TEST(promote_is_forwarded_to_the_leader),
        TEST(forwarded_promote_reports_rejections),
        TEST(forwarded_promote_retries_until_timeout),
        TEST(promote_returns_to_the_core_of_a_new_leader),
        TEST(resubmitted_promote_keeps_its_deadline),
        TEST(promote_is_canceled_at_any_stage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
