/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the cluster-related methods of etcdserverpb.Maintenance (Status, MoveLeader, Downgrade,
 * Alarm), the admission checks of every call, and cairnpb.Upgrade.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "fixture.h"

#define MAINTENANCE "/etcdserverpb.Maintenance/"
#define HEADER "1:{1:193 2:17 3:7 4:3}"

static void rpc_number(const char *method, uint64_t n)
{
    struct buf msg = BUF_INIT;
    wire_append_u64(&msg, 1, n);
    rpc(method, &msg);
    buf_deinit(&msg);
}

static void rpc_downgrade(uint64_t action, const char *version)
{
    struct buf msg = BUF_INIT;
    wire_append_u64(&msg, 1, action);
    wire_append_bytes(&msg, 2, slice_cstr(version));
    rpc(MAINTENANCE "Downgrade", &msg);
    buf_deinit(&msg);
}

static void set_version(enum compat_version version)
{
    fake.compat_version = fake.status.compat_version = version;
    fake.cluster_version = compat_rules(version)->version;
    fake.storage_version = version >= COMPAT_3_6 ? fake.cluster_version : (struct semver){0};
}

/* ---- Status ---- */

static void status_fields_depend_on_the_version(void **state)
{
    (void)state;
    fake.downgrade = (struct schema_downgrade){.enabled = true, .target = "3.6.0"};
    rpc_empty(MAINTENANCE "Status");
    expect_fields(HEADER " 2:3.7.1 3:24576 4:17 5:9 6:3 7:8 9:16384 11:3.7.0 12:2147483648 "
                         "13:{1:1 2:3.6.0}");
    fake.downgrade = (struct schema_downgrade){.enabled = false};
    set_version(COMPAT_3_5);
    fake.status.leader = 0;
    fake.is_learner = fake.status.raft.is_learner = true;
    rpc_empty(MAINTENANCE "Status");
    struct buf want = BUF_INIT;
    buf_printf(&want, HEADER " 2:%s 3:24576 5:9 6:3 7:8 8:etcdserver: no leader 9:16384 10:1",
               compat_rules(COMPAT_3_5)->server_version);
    expect_fields(buf_cstr(&want));
    buf_deinit(&want);
}

static void status_lists_alarms(void **state)
{
    (void)state;
    apply_alarm_load(fake.apply, (struct schema_alarm){123, SCHEMA_ALARM_CORRUPT});
    rpc_empty(MAINTENANCE "Status");
    expect_fields(HEADER " 2:3.7.1 3:24576 4:17 5:9 6:3 7:8 8:memberID:123 alarm:CORRUPT 9:16384 "
                         "11:3.7.0 12:2147483648 13:{}");
    set_version(COMPAT_3_6);
    fake.status.quota = -1;
    rpc_empty(MAINTENANCE "Status");
    struct buf want = BUF_INIT;
    buf_printf(&want,
               HEADER " 2:%s 3:24576 4:17 5:9 6:3 7:8 8:memberID:123 alarm:CORRUPT  9:16384 "
                      "11:3.6.0 12:18446744073709551615 13:{}",
               compat_rules(COMPAT_3_6)->server_version);
    expect_fields(buf_cstr(&want));
    buf_deinit(&want);
}

/* ---- Alarm ---- */

static void alarm_requests_are_validated(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    rpc_number(MAINTENANCE "Alarm", 3); /* crashes etcd */
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: unknown alarm action");
    rpc_number(MAINTENANCE "Alarm", UINT64_MAX);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: unknown alarm action");
    wire_append_u64(&msg, 1, 1);
    wire_append_u64(&msg, 3, 3);
    set_version(COMPAT_3_5); /* crashes etcd 3.5; later versions store any type */
    rpc(MAINTENANCE "Alarm", &msg);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: unknown alarm type");
    set_version(COMPAT_3_7);
    assert_true(fake_is_idle());
    buf_clear(&msg);
    wire_append_u64(&msg, 1, 1);
    wire_append_u64(&msg, 2, 5);
    wire_append_u64(&msg, 3, SCHEMA_ALARM_CORRUPT);
    rpc(MAINTENANCE "Alarm", &msg);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_ALARM);
    assert_true(slice_equal(buf_slice(&fake.body), buf_slice(&msg)));
    r->header_rev = 7;
    core_respond(r, 0);
    expect_fields(HEADER);
    buf_deinit(&msg);
}

/* ---- MoveLeader ---- */

static void move_leader_validates_the_transferee(void **state)
{
    (void)state;
    fake_member_add(0x22, "n2", "http://h:2", "", false);
    fake_member_add(0x33, "n3", "http://h:3", "", true);
    rpc_number(MAINTENANCE "MoveLeader", 0x99);
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: bad leader transferee");
    rpc_number(MAINTENANCE "MoveLeader", 0x33);
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: bad leader transferee");
    rpc_empty(MAINTENANCE "MoveLeader");
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: bad leader transferee");
    rpc_number(MAINTENANCE "MoveLeader", FAKE_SELF);
    expect_fields("");
    assert_true(fake_is_idle());
    rpc_number(MAINTENANCE "MoveLeader", 0x22);
    struct core_request *r = fake_peek(CORE_TRANSFER_LEADER);
    assert_int_equal(core_transfer_of(r)->member_id, 0x22);
    core_respond(r, 0);
    expect_fields("");
    rpc_number(MAINTENANCE "MoveLeader", 0x22);
    core_respond(fake_peek(CORE_TRANSFER_LEADER), ERR_RPC_TIMEOUT_LEADER_TRANSFER);
    expect(&fx.r, GRPC_UNKNOWN, "etcdserver: request timed out, leader transfer took too long");
    fake.status.leader = 0x22;
    rpc_number(MAINTENANCE "MoveLeader", 0x99); /* leadership is checked first, as in etcd */
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: not leader");
}

/* ---- Downgrade ---- */

enum { VALIDATE, ENABLE, CANCEL };

static void invalid_downgrade_is_rejected(void **state)
{
    (void)state;
    rpc_downgrade(3, "3.6");
    expect(&fx.r, GRPC_UNKNOWN, "etcdserver: unknown method");
    static const char *const bad[] = {"", "3", "x.y", "v3.6", "3.6.x"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        rpc_downgrade(i % 2 == 0 ? VALIDATE : ENABLE, bad[i]);
        expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: wrong downgrade target version format");
    }
    rpc_downgrade(VALIDATE, "2.6");
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: invalid downgrade target version");
    assert_true(fake_is_idle());
    rpc_downgrade(ENABLE, "3.5.0");
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: invalid downgrade target version");
    fake.downgrade = (struct schema_downgrade){.enabled = true, .target = "3.6.0"};
    rpc_downgrade(ENABLE, "3.6.0");
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: cluster has a downgrade job in progress");
    rpc_downgrade(VALIDATE, "3.6");
    core_respond(fake_peek(CORE_BARRIER), ERR_RPC_TIMEOUT);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: request timed out");
}

static void downgrade_is_enabled_and_canceled(void **state)
{
    (void)state;
    rpc_downgrade(VALIDATE, "3.6");
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect_fields(HEADER " 2:3.7");
    rpc_downgrade(ENABLE, "3.6.5");
    core_respond(fake_peek(CORE_BARRIER), 0);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_DOWNGRADE_INFO_SET);
    assert_true(slice_equal(core_proposal_of(r)->body, SLICE_LIT("\x08\x01\x12\x05"
                                                                 "3.6.0")));
    core_respond(r, 0);
    expect_fields(HEADER " 2:3.7");
    fake.downgrade = (struct schema_downgrade){.enabled = true, .target = "3.6.0"};
    rpc_downgrade(CANCEL, "");
    core_respond(fake_peek(CORE_BARRIER), 0);
    assert_int_equal(core_proposal_of(fake_peek(CORE_PROPOSE))->body.len, 0);
    core_respond(fake_peek(CORE_PROPOSE), 0);
    expect_fields(HEADER " 2:3.7");
    rpc_downgrade(CANCEL, "rubbish"); /* the version is ignored */
    core_respond(fake_peek(CORE_BARRIER), 0);
    core_respond(fake_peek(CORE_PROPOSE), ERR_RPC_TIMEOUT);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: request timed out");
}

static void cancel_without_a_downgrade_depends_on_the_version(void **state)
{
    (void)state;
    rpc_downgrade(CANCEL, "");
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect_fields(HEADER " 2:3.7");
    set_version(COMPAT_3_5);
    rpc_downgrade(CANCEL, "");
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: no inflight downgrade job");
    rpc_downgrade(VALIDATE, "3.4");
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: invalid downgrade target version");
}

/* ---- admission checks ---- */

static void learner_rejects_most_methods(void **state)
{
    (void)state;
    static const char text[] = "etcdserver: rpc not supported for learner";
    static const char *const rejected[] = {MAINTENANCE "HashKV",
                                           MAINTENANCE "Hash",
                                           MAINTENANCE "Alarm",
                                           MAINTENANCE "Defragment",
                                           MAINTENANCE "MoveLeader",
                                           MAINTENANCE "Downgrade",
                                           "/etcdserverpb.KV/Range",
                                           "/etcdserverpb.KV/Put",
                                           "/etcdserverpb.KV/Txn",
                                           "/etcdserverpb.KV/Compact",
                                           "/etcdserverpb.KV/RangeStream",
                                           "/etcdserverpb.Cluster/MemberList",
                                           "/etcdserverpb.Cluster/MemberAdd",
                                           "/grpc.health.v1.Health/Check",
                                           "/grpc.health.v1.Health/Watch"};
    fake.is_learner = true;
    for (size_t i = 0; i < ARRAY_LEN(rejected); i++) {
        rpc_empty(rejected[i]);
        expect(&fx.r, GRPC_FAILED_PRECONDITION, text);
    }
    assert_true(fake_is_idle());
    rpc_empty(MAINTENANCE "Status");
    assert_int_equal(fx.r.code, GRPC_OK);
    struct buf msg = BUF_INIT;
    struct wire_range_req range = {.key = SLICE_LIT("k"), .serializable = true};
    wire_range_req_encode(&msg, &range);
    rpc("/etcdserverpb.KV/Range", &msg);
    core_respond(fake_peek(CORE_RANGE), ERR_RPC_TIMEOUT);
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: request timed out");
    buf_deinit(&msg);
    set_version(COMPAT_3_5);
    rpc_empty("/grpc.health.v1.Health/List");
    expect(&fx.r, GRPC_UNAVAILABLE, text);
}

static void unknown_cluster_version_rejects_calls(void **state)
{
    (void)state;
    fake.cluster_version = (struct semver){0};
    rpc_empty(MAINTENANCE "Status");
    expect(&fx.r, GRPC_FAILED_PRECONDITION, "etcdserver: not capable");
    fake.compat_version = COMPAT_3_5;
    rpc_empty(MAINTENANCE "Status");
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: not capable");
}

static void rpc_with(const char *name, const char *value)
{
    const struct grpc_metadata h = {slice_cstr(name), slice_cstr(value)};
    struct grpc_client_call_options o = {.path = MAINTENANCE "Status",
                                         .ops = &call_ops,
                                         .arg = &fx.r,
                                         .metadata = &h,
                                         .metadata_count = 1};
    buf_deinit(&fx.r.got);
    memset(&fx.r, 0, sizeof(fx.r));
    struct grpc_client_call *call = grpc_client_start(fx.grpc.client, &o);
    grpc_client_call_send(call, SLICE_NULL);
    grpc_client_call_half_close(call);
    settle(&fx.grpc);
}

static void request_metadata_is_checked(void **state)
{
    (void)state;
    rpc_with("hasleader", "true");
    assert_int_equal(fx.r.code, GRPC_OK);
    fake.status.leader = 0;
    rpc_with("hasleader", "true");
    expect(&fx.r, GRPC_UNAVAILABLE, "etcdserver: no leader");
    fake.status.is_replacing_leader = true;
    rpc_with("hasleader", "true");
    assert_int_equal(fx.r.code, GRPC_OK);
    fake.status.is_replacing_leader = false;
    rpc_with("hasleader", "True"); /* the value is case-sensitive */
    assert_int_equal(fx.r.code, GRPC_OK);
    rpc_with("client-api-version", "\xff\xfe");
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: invalid client api version");
    set_version(COMPAT_3_5);
    rpc_with("client-api-version", "\xff\xfe");
    assert_int_equal(fx.r.code, GRPC_OK);
}

/* ---- Upgrade ---- */

static void rpc_raise(const char *to)
{
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, slice_cstr(to));
    rpc("/cairnpb.Upgrade/Raise", &msg);
    buf_deinit(&msg);
}

static void upgrade_raises_one_version_at_a_time(void **state)
{
    (void)state;
    set_version(COMPAT_3_5);
    fake.is_learner = true; /* learners upgrade too */
    rpc_empty("/cairnpb.Upgrade/Status");
    expect_fields("1:3.5 2:3.7 3:3.5");
    static const char *const bad[] = {"", "3.8", "4.0", "x"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        rpc_raise(bad[i]);
        expect(&fx.r, GRPC_INVALID_ARGUMENT, err_text(ERR_RPC_UPGRADE_VERSION));
    }
    rpc_raise("3.7");
    expect(&fx.r, GRPC_FAILED_PRECONDITION, err_text(ERR_RPC_UPGRADE_STEP));
    rpc_raise("3.5");
    expect_fields("1:3.5 2:3.7 3:3.5");
    fake.downgrade = (struct schema_downgrade){.enabled = true, .target = "3.4.0"};
    rpc_raise("3.6");
    expect(&fx.r, GRPC_FAILED_PRECONDITION, err_text(ERR_RPC_DOWNGRADE_IN_PROGRESS));
    fake.downgrade.enabled = false;
    assert_true(fake_is_idle());
    rpc_raise("3.6");
    fake.compat_version = COMPAT_3_6;
    core_respond(fake_peek(CORE_RAISE_COMPAT_VERSION), 0);
    expect_fields("1:3.6 2:3.7 3:3.5");
    rpc_raise("3.7"); /* two versions above the cluster's 3.5 */
    expect(&fx.r, GRPC_FAILED_PRECONDITION, err_text(ERR_RPC_UPGRADE_STEP));
    rpc_raise("3.6"); /* idempotent */
    expect_fields("1:3.6 2:3.7 3:3.5");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, service_fixture_setup, service_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(status_fields_depend_on_the_version),
        TEST(status_lists_alarms),
        TEST(alarm_requests_are_validated),
        TEST(move_leader_validates_the_transferee),
        TEST(invalid_downgrade_is_rejected),
        TEST(downgrade_is_enabled_and_canceled),
        TEST(cancel_without_a_downgrade_depends_on_the_version),
        TEST(learner_rejects_most_methods),
        TEST(unknown_cluster_version_rejects_calls),
        TEST(request_metadata_is_checked),
        TEST(upgrade_raises_one_version_at_a_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
