/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of authentication in the service layer: caller identity, rejections before the core,
 * keeping passwords out of the Raft log, and calls that wait for their token to be applied.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "auth/password.h"
#include "base/base64.h"
#include "fixture.h"
#include "sim/world/disk.h"

static struct sim_disk *disk;
static struct backend *backend;
static struct auth_tokens *tokens;

static void store_make(void)
{
    struct buf error = BUF_INIT;
    const struct auth_tokens_options to = {.spec = "simple"};
    assert_int_equal(auth_tokens_create(&to, &error, &tokens), 0);
    buf_deinit(&error);
    disk = sim_disk_create();
    struct backend_options bo = {
        .disk = sim_disk_env(disk),
        .path = "db",
        .bucket_names = SCHEMA_BUCKET_NAMES,
        .bucket_count = SCHEMA_BUCKET_COUNT,
    };
    assert_int_equal(backend_open(&bo, &backend), 0);
    auth_store_destroy(fake.auth);
    apply_destroy(fake.apply);
    fake.auth = auth_store_create(backend, tokens);
    auth_store_activate(fake.auth);
    const struct apply_options ao = {.store = fake.store,
                                     .member_id = FAKE_SELF,
                                     .compat_version = compat_fixed(COMPAT_3_7),
                                     .auth = fake.auth,
                                     .lessor = fake.lessor};
    fake.apply = apply_create(&ao);
}

static void user_make(const char *name, const char *password)
{
    static const uint8_t salt[AUTH_SALT_BYTES];
    char hash[AUTH_HASH_LEN];
    struct buf text = BUF_INIT;
    assert_int_equal(auth_password_hash(slice_cstr(password), AUTH_BCRYPT_COST_MIN, salt, hash), 0);
    base64_encode(&text, slice_make(hash, sizeof(hash)), BASE64_STD);
    const struct auth_new_password p = {.hashed = buf_slice(&text)};
    assert_int_equal(auth_user_add(fake.auth, slice_cstr(name), false, &p), 0);
    buf_deinit(&text);
}

/* Enables authentication with the users root (password "r") and u (password "p"). */
static int setup(void **state)
{
    (void)service_fixture_setup(state);
    store_make();
    user_make("root", "r");
    user_make("u", "p");
    assert_int_equal(auth_user_grant(fake.auth, SLICE_LIT("root"), SLICE_LIT("root")), 0);
    assert_int_equal(auth_enable(fake.auth), 0);
    return 0;
}

static int teardown(void **state)
{
    (void)service_fixture_teardown(state);
    auth_tokens_destroy(tokens);
    backend_close(backend);
    sim_disk_destroy(disk);
    return 0;
}

/* Creates the token that the log entry at `index` would issue. */
static void token_make(const char *user, uint64_t index, struct buf *out)
{
    buf_clear(out);
    uint64_t now = fx.grpc.f->now_ms;
    assert_int_equal(
        auth_login(fake.auth, slice_cstr(user), SLICE_LIT("abcdefghijklmnop"), index - 1, now, out),
        0);
}

static void rpc_as(const char *method, const struct buf *msg, const char *header,
                   struct slice token)
{
    const struct grpc_metadata md = {slice_cstr(header), token};
    struct grpc_client_call_options o = {
        .path = method, .ops = &call_ops, .arg = &fx.r, .metadata = &md, .metadata_count = 1};
    buf_deinit(&fx.r.got);
    memset(&fx.r, 0, sizeof(fx.r));
    fx.call = grpc_client_start(fx.grpc.client, &o);
    grpc_client_call_send(fx.call, buf_slice(msg));
    grpc_client_call_half_close(fx.call);
    settle(&fx.grpc);
}

static void put_message(struct buf *out)
{
    const struct wire_put_req put = {.key = SLICE_LIT("k")};
    buf_clear(out);
    wire_put_req_encode(out, &put);
}

/* Lets u write the key "k". */
static void grant_write(void)
{
    assert_int_equal(auth_role_add(fake.auth, SLICE_LIT("w")), 0);
    assert_int_equal(auth_role_grant(fake.auth, SLICE_LIT("w"), SLICE_LIT("\x08\x01\x12\x01k")), 0);
    assert_int_equal(auth_user_grant(fake.auth, SLICE_LIT("u"), SLICE_LIT("w")), 0);
}

static void rpc_as_root(const char *method, const struct buf *msg)
{
    struct buf token = BUF_INIT;
    token_make("root", 5, &token);
    rpc_as(method, msg, "token", buf_slice(&token));
    buf_deinit(&token);
}

/* ---- caller identity ---- */

static void write_is_proposed_as_the_caller(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT, token = BUF_INIT, bearer = BUF_INIT;
    put_message(&msg);
    grant_write();
    token_make("u", 5, &token);
    buf_append_cstr(&bearer, "Bearer ");
    buf_append_slice(&bearer, buf_slice(&token));
    for (int i = 0; i < 2; i++) {
        rpc_as("/etcdserverpb.KV/Put", &msg, i == 0 ? "token" : "authorization",
               buf_slice(i == 0 ? &token : &bearer));
        struct core_request *r = fake_peek(CORE_PROPOSE);
        assert_int_equal(core_proposal_of(r)->auth_revision, auth_revision(fake.auth));
        core_respond(r, ERR_RPC_PERMISSION_DENIED);
        expect(&fx.r, GRPC_PERMISSION_DENIED, "etcdserver: permission denied");
    }
    rpc("/etcdserverpb.KV/Put", &msg); /* anonymous: never proposed */
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
    rpc_as("/etcdserverpb.KV/Put", &msg, "token", SLICE_LIT("no.1"));
    expect(&fx.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
    assert_true(fake_is_idle());
    buf_deinit(&msg);
    buf_deinit(&token);
    buf_deinit(&bearer);
}

static void a_lagging_member_confirms_before_it_rejects(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT, token = BUF_INIT, txn = BUF_INIT;
    put_message(&msg);
    token_make("u", 5, &token);
    rpc_as("/etcdserverpb.KV/Put", &msg, "token", buf_slice(&token));
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect(&fx.r, GRPC_PERMISSION_DENIED, "etcdserver: permission denied");
    rpc_as("/etcdserverpb.KV/Put", &msg, "token", buf_slice(&token));
    core_respond(fake_peek(CORE_BARRIER), ERR_RPC_TIMEOUT); /* no quorum: no verdict */
    assert_int_equal(fx.r.code, GRPC_UNAVAILABLE);

    buf_append_slice(&txn, SLICE_LIT("\x12\x05\x12\x03\x0a\x01k")); /* success: put k */
    rpc_as("/etcdserverpb.KV/Txn", &txn, "token", buf_slice(&token));
    grant_write(); /* applied while the request waits */
    core_respond(fake_peek(CORE_BARRIER), 0);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_true(slice_equal(core_proposal_of(r)->body, buf_slice(&txn)));
    assert_int_equal(core_proposal_of(r)->auth_revision, auth_revision(fake.auth));
    core_respond(r, ERR_RPC_TIMEOUT);

    rpc("/etcdserverpb.KV/Put", &msg);
    auth_disable(fake.auth);
    core_respond(fake_peek(CORE_BARRIER), 0);
    core_respond(fake_peek(CORE_PROPOSE), ERR_RPC_TIMEOUT);
    buf_deinit(&msg);
    buf_deinit(&token);
    buf_deinit(&txn);
}

static void a_large_anonymous_txn_is_not_decoded(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    memset(buf_extend(&msg, 70000), 0xff, 70000);
    rpc("/etcdserverpb.KV/Txn", &msg);
    struct core_request *r = fake_peek(CORE_BARRIER);
    assert_non_null(core_read_of(r)->caller);
    core_respond(r, ERR_RPC_USER_EMPTY);
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
    rpc("/etcdserverpb.KV/Txn", &msg);
    auth_disable(fake.auth);
    core_respond(fake_peek(CORE_BARRIER), 0);
    assert_int_equal(fx.r.code, GRPC_INTERNAL); /* now it is decoded, and malformed */
    buf_deinit(&msg);
}

static void a_client_may_leave_while_its_rejection_is_confirmed(void **state)
{
    (void)state;
    static const char *const methods[] = {"/etcdserverpb.KV/Put", "/v3lockpb.Lock/Lock",
                                          "/v3lockpb.Lock/Unlock", "/etcdserverpb.Auth/UserAdd"};
    struct buf msg = BUF_INIT;
    buf_append_slice(&msg, SLICE_LIT("\x0a\x01k\x10\x07")); /* a key or name; Lock: lease 7 */
    fx.grpc.f->is_worker_held[ENV_THREAD_WORKER] = true;    /* no password may be hashed first */
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        rpc(methods[i], &msg);
        struct core_request *r = fake_peek(CORE_BARRIER);
        grpc_client_call_cancel(fx.call);
        settle(&fx.grpc);
        core_respond(r, 0);
        assert_true(fake_is_idle());
    }
    buf_deinit(&msg);
}

static void read_carries_its_credentials(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    const struct wire_range_req range = {.key = SLICE_LIT("k")};
    wire_range_req_encode(&msg, &range);
    rpc_as("/etcdserverpb.KV/Range", &msg, "token", SLICE_LIT("whatever.1"));
    struct core_request *r = fake_peek(CORE_RANGE);
    assert_true(slice_equal_cstr(core_read_of(r)->caller->token, "whatever.1"));
    assert_null(core_read_of(r)->caller->common_name.data);
    core_respond(r, ERR_RPC_INVALID_AUTH_TOKEN);
    expect(&fx.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
    buf_deinit(&msg);
}

static void locally_served_methods_check_credentials(void **state)
{
    (void)state;
    static const struct {
        const char *method;
        bool needs_root;
    } cases[] = {
        {"/etcdserverpb.Maintenance/Status", false},
        {"/etcdserverpb.Lease/LeaseLeases", false},
        {"/etcdserverpb.Maintenance/Defragment", true},
        {"/etcdserverpb.Maintenance/Hash", true},
        {"/etcdserverpb.Maintenance/HashKV", true},
        {"/etcdserverpb.Maintenance/MoveLeader", true},
        {"/etcdserverpb.Maintenance/Snapshot", true},
        {"/etcdserverpb.KV/Compact", true},
        {"/etcdserverpb.Cluster/MemberRemove", true},
        {"/etcdserverpb.Cluster/MemberPromote", true},
        {"/cairnpb.Standby/Verify", true},
        {"/cairnpb.Standby/Promote", true},
        {"/cairnpb.Upgrade/Status", false},
        {"/cairnpb.Health/Status", false},
    };
    struct buf token = BUF_INIT, none = BUF_INIT;
    token_make("u", 5, &token);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        rpc_empty(cases[i].method);
        expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
        rpc_as(cases[i].method, &none, "token", SLICE_LIT("no.1"));
        expect(&fx.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
        rpc_as(cases[i].method, &none, "token", buf_slice(&token));
        if (cases[i].needs_root) {
            expect(&fx.r, GRPC_PERMISSION_DENIED, "etcdserver: permission denied");
        } else {
            expect(&fx.r, GRPC_OK, "");
        }
    }
    assert_true(fake_is_idle());
    buf_deinit(&token);
    buf_deinit(&none);
}

static void auth_errors_match_3_5(void **state)
{
    (void)state;
    fake.compat_version = COMPAT_3_5;
    rpc_empty("/etcdserverpb.Maintenance/Hash");
    expect(&fx.r, GRPC_UNKNOWN, "auth: user name is empty");
    rpc_empty("/etcdserverpb.Maintenance/MoveLeader");
    expect(&fx.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
}

/* ---- logins ---- */

static void rpc_login(const char *password)
{
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, SLICE_LIT("u"));
    wire_append_bytes(&msg, 2, slice_cstr(password));
    rpc("/etcdserverpb.Auth/Authenticate", &msg);
    buf_deinit(&msg);
}

/* Expects a login proposal that holds only the user name and the random part of a token. */
static struct core_request *expect_login_proposal(void)
{
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_AUTHENTICATE);
    assert_int_equal(core_proposal_of(r)->body.len, 3 + 2 + AUTH_TOKEN_PREFIX_LEN);
    assert_memory_equal(core_proposal_of(r)->body.data, "\x0a\x01u\x1a\x10", 5);
    return r;
}

static void login_returns_a_token(void **state)
{
    (void)state;
    rpc_login("wrong");
    core_respond(fake_peek(CORE_BARRIER), 0);
    expect(&fx.r, GRPC_INVALID_ARGUMENT,
           "etcdserver: authentication failed, invalid user ID or password");
    fake_env_advance(fx.grpc.f, 1000); /* the delay after a wrong password */
    rpc_login("p");
    core_respond(fake_peek(CORE_BARRIER), 0);
    struct core_request *r = expect_login_proposal();
    wire_append_bytes(core_proposal_of(r)->response, 2, SLICE_LIT("token"));
    core_respond(r, 0);
    expect_fields("1:{1:193 2:17 4:3} 2:token");
}

static void verified_password_is_cached(void **state)
{
    (void)state;
    rpc_login("p");
    core_respond(fake_peek(CORE_BARRIER), 0);
    core_respond(expect_login_proposal(), ERR_RPC_TIMEOUT);
    fx.grpc.f->is_worker_held[ENV_THREAD_WORKER] = true; /* bcrypt would wait here */
    rpc_login("p");
    core_respond(fake_peek(CORE_BARRIER), 0);
    core_respond(expect_login_proposal(), ERR_RPC_TIMEOUT);
    /* any auth change clears the cache */
    assert_int_equal(auth_role_add(fake.auth, SLICE_LIT("x")), 0);
    rpc_login("p");
    core_respond(fake_peek(CORE_BARRIER), 0);
    assert_true(fake_is_idle());
    fx.grpc.f->is_worker_held[ENV_THREAD_WORKER] = false;
    settle(&fx.grpc);
    core_respond(expect_login_proposal(), ERR_RPC_TIMEOUT);
}

/* Otherwise the cache would let an attacker test guesses faster than bcrypt allows. */
static void a_cached_password_waits_in_the_queue_too(void **state)
{
    (void)state;
    rpc_login("p");
    core_respond(fake_peek(CORE_BARRIER), 0);
    core_respond(expect_login_proposal(), ERR_RPC_TIMEOUT);
    fx.grpc.f->is_worker_held[ENV_THREAD_WORKER] = true;
    rpc_login("wrong");
    core_respond(fake_peek(CORE_BARRIER), 0);
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    rpc_login("p");
    core_respond(fake_peek(CORE_BARRIER), 0);
    assert_true(fake_is_idle());
    fx.grpc.f->is_worker_held[ENV_THREAD_WORKER] = false;
    fake_env_advance(fx.grpc.f, 1000);
    settle(&fx.grpc);
    core_respond(expect_login_proposal(), ERR_RPC_TIMEOUT);
}

/* The password may have changed since it was verified. */
static void login_detects_a_concurrent_auth_change(void **state)
{
    (void)state;
    rpc_login("p");
    core_respond(fake_peek(CORE_BARRIER), 0);
    struct core_request *r = expect_login_proposal();
    assert_int_equal(auth_user_delete(fake.auth, SLICE_LIT("u")), 0);
    core_respond(r, 0);
    expect(&fx.r, GRPC_INVALID_ARGUMENT,
           "etcdserver: authentication failed, invalid user ID or password");
}

static void no_password_reaches_the_log(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, SLICE_LIT("n"));
    wire_append_bytes(&msg, 2, SLICE_LIT("secret"));
    rpc_as_root("/etcdserverpb.Auth/UserAdd", &msg);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_AUTH_USER_ADD);
    assert_int_equal(core_proposal_of(r)->body.len, 3 + 2 + 80); /* the hash in base64 */
    assert_memory_equal(core_proposal_of(r)->body.data, "\x0a\x01n\x22\x50", 5);
    assert_null(memmem(core_proposal_of(r)->body.data, core_proposal_of(r)->body.len, "secret", 6));
    core_respond(r, ERR_RPC_USER_EMPTY);
    /* no_password drops the given password */
    wire_append_bytes(&msg, 3, SLICE_LIT("\x08\x01"));
    rpc_as_root("/etcdserverpb.Auth/UserAdd", &msg);
    r = fake_peek(CORE_PROPOSE);
    assert_true(slice_equal(core_proposal_of(r)->body, SLICE_LIT("\x0a\x01n\x1a\x02\x08\x01")));
    core_respond(r, ERR_RPC_USER_EMPTY);
    buf_clear(&msg);
    uint8_t *long_one = buf_extend(&msg, 2 + AUTH_PASSWORD_MAX + 1);
    memset(long_one, 'x', msg.len);
    long_one[0] = 0x12;
    long_one[1] = AUTH_PASSWORD_MAX + 1;
    rpc_as_root("/etcdserverpb.Auth/UserAdd", &msg);
    expect(&fx.r, GRPC_UNKNOWN, "bcrypt: password length exceeds 72 bytes");
    buf_deinit(&msg);
}

static void auth_requests_are_normalized(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, SLICE_LIT("old"));
    wire_append_bytes(&msg, 1, SLICE_LIT("r"));
    /* one message split over two fields */
    wire_append_message(&msg, 2, SLICE_LIT("\x12\x01k"));
    wire_append_message(&msg, 2, SLICE_LIT("\x08\x01\x1a\x00"));
    wire_append_u64(&msg, 9, 1);
    rpc_as_root("/etcdserverpb.Auth/RoleGrantPermission", &msg);
    core_respond(fake_peek(CORE_BARRIER), 0);
    struct core_request *r = fake_peek(CORE_PROPOSE);
    assert_true(
        slice_equal(core_proposal_of(r)->body, SLICE_LIT("\x0a\x01r\x12\x05\x08\x01\x12\x01k")));
    core_respond(r, ERR_RPC_USER_EMPTY);
    buf_clear(&msg);
    wire_append_bytes(&msg, 1, SLICE_LIT("\xff"));
    /* invalid UTF-8 would crash an etcd 3.7 member */
    rpc("/etcdserverpb.Auth/RoleAdd", &msg);
    assert_int_equal(fx.r.code, GRPC_INTERNAL);
    buf_deinit(&msg);
}

/* ---- tokens that are not applied yet ---- */

static void a_call_waits_for_its_token(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT, token = BUF_INIT;
    put_message(&msg);
    grant_write();
    token_make("u", 20, &token);
    fake.status.applied = 19;
    rpc_as("/etcdserverpb.KV/Put", &msg, "token", buf_slice(&token));
    assert_true(fake_is_idle() && !fx.r.is_done);
    fake.status.applied = 20;
    fake_env_advance(fx.grpc.f, 10);
    settle(&fx.grpc);
    core_respond(fake_peek(CORE_PROPOSE), ERR_RPC_TIMEOUT);
    assert_true(fx.r.is_done);
    /* A token that is never applied is rejected after a timeout. A canceled call stops waiting. */
    rpc_as("/etcdserverpb.KV/Put", &msg, "token", SLICE_LIT("no.18446744073709551614"));
    assert_false(fx.r.is_done);
    fake_env_advance(fx.grpc.f, 2000);
    settle(&fx.grpc);
    expect(&fx.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
    rpc_as("/etcdserverpb.Lease/LeaseLeases", &msg, "token", SLICE_LIT("no.99"));
    grpc_client_call_cancel(fx.call);
    settle(&fx.grpc);
    fake_env_advance(fx.grpc.f, 2000);
    settle(&fx.grpc);
    assert_true(fake_is_idle());
    buf_deinit(&msg);
    buf_deinit(&token);
}

/* The wait's timer would outlive the service. */
static void stopping_member_does_not_wait_for_a_token(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    put_message(&msg);
    fake.status.applied = 19;
    rpc_empty("/etcdserverpb.Maintenance/Status"); /* establishes the connection */
    service_stop(fx.service);
    rpc_as("/etcdserverpb.KV/Put", &msg, "token", SLICE_LIT("no.99"));
    assert_true(fx.r.is_done);
    buf_deinit(&msg);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(write_is_proposed_as_the_caller),
        TEST(a_lagging_member_confirms_before_it_rejects),
        TEST(a_large_anonymous_txn_is_not_decoded),
        TEST(a_client_may_leave_while_its_rejection_is_confirmed),
        TEST(read_carries_its_credentials),
        TEST(locally_served_methods_check_credentials),
        TEST(auth_errors_match_3_5),
        TEST(login_returns_a_token),
        TEST(verified_password_is_cached),
        TEST(a_cached_password_waits_in_the_queue_too),
        TEST(login_detects_a_concurrent_auth_change),
        TEST(no_password_reaches_the_log),
        TEST(auth_requests_are_normalized),
        TEST(a_call_waits_for_its_token),
        TEST(stopping_member_does_not_wait_for_a_token),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
