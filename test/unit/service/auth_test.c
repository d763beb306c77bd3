/* SPDX-License-Identifier: Apache-2.0
 *
 * service/auth, login, caller, hold: in whose name calls are made, what is refused before the core
 * sees it, passwords that do not reach the log, and calls that wait for their token.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "auth/password.h"
#include "base/base64.h"
#include "bed.h"
#include "sim/disk.h"

static struct sim_disk *disk;
static struct backend *backend;
static struct auth_tokens *tokens;

static void store_make(void)
{
    struct buf why = BUF_INIT;
    const struct auth_tokens_options to = {.spec = "simple"};
    assert_int_equal(auth_tokens_create(&to, &why, &tokens), 0);
    buf_deinit(&why);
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
    auth_store_begin(fake.auth);
    const struct apply_options ao = {.store = fake.store,
                                     .member_id = FAKE_SELF,
                                     .level = level_fixed(LEVEL_3_7),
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
    base64_put(&text, slice_make(hash, sizeof(hash)), BASE64_STD);
    const struct auth_new_password p = {.hashed = buf_slice(&text)};
    assert_int_equal(auth_user_add(fake.auth, slice_cstr(name), false, &p), 0);
    buf_deinit(&text);
}

/* On; root and u, whose passwords are "r" and "p". */
static int setup(void **state)
{
    (void)service_bed_setup(state);
    store_make();
    user_make("root", "r");
    user_make("u", "p");
    assert_int_equal(auth_user_grant(fake.auth, SLICE_LIT("root"), SLICE_LIT("root")), 0);
    assert_int_equal(auth_enable(fake.auth), 0);
    return 0;
}

static int teardown(void **state)
{
    (void)service_bed_teardown(state);
    auth_tokens_destroy(tokens);
    backend_close(backend);
    sim_disk_destroy(disk);
    return 0;
}

/* A token of the entry at this index. */
static void token_make(const char *user, uint64_t index, struct buf *out)
{
    buf_clear(out);
    uint64_t now = sb.bed.f->now_ms;
    assert_int_equal(
        auth_login(fake.auth, slice_cstr(user), SLICE_LIT("abcdefghijklmnop"), index - 1, now, out),
        0);
}

static void ask_as(const char *method, const struct buf *msg, const char *header,
                   struct slice token)
{
    const struct grpc_metadata md = {slice_cstr(header), token};
    struct grpc_client_call_options o = {
        .path = method, .ops = &call_ops, .arg = &sb.r, .metadata = &md, .metadata_count = 1};
    buf_deinit(&sb.r.got);
    memset(&sb.r, 0, sizeof(sb.r));
    sb.call = grpc_client_start(sb.bed.client, &o);
    grpc_client_call_send(sb.call, buf_slice(msg));
    grpc_client_call_half_close(sb.call);
    settle(&sb.bed);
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

static void ask_as_root(const char *method, const struct buf *msg)
{
    struct buf token = BUF_INIT;
    token_make("root", 5, &token);
    ask_as(method, msg, "token", buf_slice(&token));
    buf_deinit(&token);
}

/* ---- whose call it is ---- */

static void a_write_goes_in_the_callers_name(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT, token = BUF_INIT, bearer = BUF_INIT;
    put_message(&msg);
    grant_write();
    token_make("u", 5, &token);
    buf_append_cstr(&bearer, "Bearer ");
    buf_append_slice(&bearer, buf_slice(&token));
    for (int i = 0; i < 2; i++) {
        ask_as("/etcdserverpb.KV/Put", &msg, i == 0 ? "token" : "authorization",
               buf_slice(i == 0 ? &token : &bearer));
        struct core_request *r = fake_take(CORE_PROPOSE);
        assert_int_equal(core_proposal_of(r)->auth_revision, auth_revision(fake.auth));
        answered(r, ERR_RPC_PERMISSION_DENIED);
        expect(&sb.r, GRPC_PERMISSION_DENIED, "etcdserver: permission denied");
    }
    ask("/etcdserverpb.KV/Put", &msg); /* anonymous: never proposed */
    answered(fake_take(CORE_BARRIER), 0);
    expect(&sb.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
    ask_as("/etcdserverpb.KV/Put", &msg, "token", SLICE_LIT("no.1"));
    expect(&sb.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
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
    ask_as("/etcdserverpb.KV/Put", &msg, "token", buf_slice(&token));
    answered(fake_take(CORE_BARRIER), 0);
    expect(&sb.r, GRPC_PERMISSION_DENIED, "etcdserver: permission denied");
    ask_as("/etcdserverpb.KV/Put", &msg, "token", buf_slice(&token));
    answered(fake_take(CORE_BARRIER), ERR_RPC_TIMEOUT); /* no quorum: no verdict */
    assert_int_equal(sb.r.code, GRPC_UNAVAILABLE);

    buf_append_slice(&txn, SLICE_LIT("\x12\x05\x12\x03\x0a\x01k")); /* success: put k */
    ask_as("/etcdserverpb.KV/Txn", &txn, "token", buf_slice(&token));
    grant_write(); /* applied while the request waits */
    answered(fake_take(CORE_BARRIER), 0);
    struct core_request *r = fake_take(CORE_PROPOSE);
    assert_true(slice_equal(core_proposal_of(r)->body, buf_slice(&txn)));
    assert_int_equal(core_proposal_of(r)->auth_revision, auth_revision(fake.auth));
    answered(r, ERR_RPC_TIMEOUT);

    ask("/etcdserverpb.KV/Put", &msg);
    auth_disable(fake.auth);
    answered(fake_take(CORE_BARRIER), 0);
    answered(fake_take(CORE_PROPOSE), ERR_RPC_TIMEOUT);
    buf_deinit(&msg);
    buf_deinit(&token);
    buf_deinit(&txn);
}

static void a_large_anonymous_txn_is_not_decoded(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    memset(buf_extend(&msg, 70000), 0xff, 70000);
    ask("/etcdserverpb.KV/Txn", &msg);
    struct core_request *r = fake_take(CORE_BARRIER);
    assert_non_null(core_read_of(r)->caller);
    answered(r, ERR_RPC_USER_EMPTY);
    expect(&sb.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
    ask("/etcdserverpb.KV/Txn", &msg);
    auth_disable(fake.auth);
    answered(fake_take(CORE_BARRIER), 0);
    assert_int_equal(sb.r.code, GRPC_INTERNAL); /* now it is decoded, and malformed */
    buf_deinit(&msg);
}

static void a_client_may_leave_while_its_rejection_is_confirmed(void **state)
{
    (void)state;
    static const char *const methods[] = {"/etcdserverpb.KV/Put", "/v3lockpb.Lock/Lock",
                                          "/v3lockpb.Lock/Unlock", "/etcdserverpb.Auth/UserAdd"};
    struct buf msg = BUF_INIT;
    buf_append_slice(&msg, SLICE_LIT("\x0a\x01k\x10\x07")); /* a key or name; Lock: lease 7 */
    sb.bed.f->holds_lane[ENV_LANE_WORK] = true;             /* no password may be hashed first */
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        ask(methods[i], &msg);
        struct core_request *r = fake_take(CORE_BARRIER);
        grpc_client_call_cancel(sb.call);
        settle(&sb.bed);
        answered(r, 0);
        assert_true(fake_is_idle());
    }
    buf_deinit(&msg);
}

static void a_read_brings_its_caller(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    const struct wire_range_req range = {.key = SLICE_LIT("k")};
    wire_range_req_encode(&msg, &range);
    ask_as("/etcdserverpb.KV/Range", &msg, "token", SLICE_LIT("whatever.1"));
    struct core_request *r = fake_take(CORE_RANGE);
    assert_true(slice_equal_cstr(core_read_of(r)->caller->token, "whatever.1"));
    assert_null(core_read_of(r)->caller->common_name.data);
    answered(r, ERR_RPC_INVALID_AUTH_TOKEN);
    expect(&sb.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
    buf_deinit(&msg);
}

static void what_this_member_answers_itself(void **state)
{
    (void)state;
    static const struct {
        const char *method;
        bool is_roots;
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
        {"/cairnpb.Upgrade/Status", false},
        {"/cairnpb.Health/Status", false},
    };
    struct buf token = BUF_INIT, none = BUF_INIT;
    token_make("u", 5, &token);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        ask_empty(cases[i].method);
        expect(&sb.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
        ask_as(cases[i].method, &none, "token", SLICE_LIT("no.1"));
        expect(&sb.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
        ask_as(cases[i].method, &none, "token", buf_slice(&token));
        if (cases[i].is_roots) {
            expect(&sb.r, GRPC_PERMISSION_DENIED, "etcdserver: permission denied");
        } else {
            expect(&sb.r, GRPC_OK, "");
        }
    }
    assert_true(fake_is_idle());
    buf_deinit(&token);
    buf_deinit(&none);
}

static void a_3_5_member_says_it_its_own_way(void **state)
{
    (void)state;
    fake.level = LEVEL_3_5;
    ask_empty("/etcdserverpb.Maintenance/Hash");
    expect(&sb.r, GRPC_UNKNOWN, "auth: user name is empty");
    ask_empty("/etcdserverpb.Maintenance/MoveLeader");
    expect(&sb.r, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty");
}

/* ---- logins ---- */

static void ask_login(const char *password)
{
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, SLICE_LIT("u"));
    wire_append_bytes(&msg, 2, slice_cstr(password));
    ask("/etcdserverpb.Auth/Authenticate", &msg);
    buf_deinit(&msg);
}

/* Name, and the random part of a token. */
static struct core_request *take_login(void)
{
    struct core_request *r = fake_take(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_AUTHENTICATE);
    assert_int_equal(core_proposal_of(r)->body.len, 3 + 2 + AUTH_TOKEN_PREFIX_LEN);
    assert_memory_equal(core_proposal_of(r)->body.data, "\x0a\x01u\x1a\x10", 5);
    return r;
}

static void a_login(void **state)
{
    (void)state;
    ask_login("wrong");
    answered(fake_take(CORE_BARRIER), 0);
    expect(&sb.r, GRPC_INVALID_ARGUMENT,
           "etcdserver: authentication failed, invalid user ID or password");
    fake_env_advance(sb.bed.f, 1000); /* the delay after a wrong password */
    ask_login("p");
    answered(fake_take(CORE_BARRIER), 0);
    struct core_request *r = take_login();
    wire_append_bytes(core_proposal_of(r)->response, 2, SLICE_LIT("token"));
    answered(r, 0);
    expect_fields("1:{1:193 2:17 4:3} 2:token");
}

static void a_password_is_checked_once(void **state)
{
    (void)state;
    ask_login("p");
    answered(fake_take(CORE_BARRIER), 0);
    answered(take_login(), ERR_RPC_TIMEOUT);
    sb.bed.f->holds_lane[ENV_LANE_WORK] = true; /* bcrypt would wait here */
    ask_login("p");
    answered(fake_take(CORE_BARRIER), 0);
    answered(take_login(), ERR_RPC_TIMEOUT);
    assert_int_equal(auth_role_add(fake.auth, SLICE_LIT("x")), 0); /* any change: again */
    ask_login("p");
    answered(fake_take(CORE_BARRIER), 0);
    assert_true(fake_is_idle());
    sb.bed.f->holds_lane[ENV_LANE_WORK] = false;
    settle(&sb.bed);
    answered(take_login(), ERR_RPC_TIMEOUT);
}

/* Otherwise the cache would answer guesses faster than bcrypt does. */
static void a_cached_password_waits_in_the_queue_too(void **state)
{
    (void)state;
    ask_login("p");
    answered(fake_take(CORE_BARRIER), 0);
    answered(take_login(), ERR_RPC_TIMEOUT);
    sb.bed.f->holds_lane[ENV_LANE_WORK] = true;
    ask_login("wrong");
    answered(fake_take(CORE_BARRIER), 0);
    grpc_client_call_cancel(sb.call);
    settle(&sb.bed);
    ask_login("p");
    answered(fake_take(CORE_BARRIER), 0);
    assert_true(fake_is_idle());
    sb.bed.f->holds_lane[ENV_LANE_WORK] = false;
    fake_env_advance(sb.bed.f, 1000);
    settle(&sb.bed);
    answered(take_login(), ERR_RPC_TIMEOUT);
}

/* The password may be another one by now. */
static void a_change_meanwhile_is_noticed(void **state)
{
    (void)state;
    ask_login("p");
    answered(fake_take(CORE_BARRIER), 0);
    struct core_request *r = take_login();
    assert_int_equal(auth_user_delete(fake.auth, SLICE_LIT("u")), 0);
    answered(r, 0);
    expect(&sb.r, GRPC_INVALID_ARGUMENT,
           "etcdserver: authentication failed, invalid user ID or password");
}

static void no_password_reaches_the_log(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, SLICE_LIT("n"));
    wire_append_bytes(&msg, 2, SLICE_LIT("secret"));
    ask_as_root("/etcdserverpb.Auth/UserAdd", &msg);
    struct core_request *r = fake_take(CORE_PROPOSE);
    assert_int_equal(core_proposal_of(r)->which, WIRE_INTERNAL_AUTH_USER_ADD);
    assert_int_equal(core_proposal_of(r)->body.len, 3 + 2 + 80); /* the hash in base64 */
    assert_memory_equal(core_proposal_of(r)->body.data, "\x0a\x01n\x22\x50", 5);
    assert_null(memmem(core_proposal_of(r)->body.data, core_proposal_of(r)->body.len, "secret", 6));
    answered(r, ERR_RPC_USER_EMPTY);
    wire_append_bytes(&msg, 3, SLICE_LIT("\x08\x01")); /* no_password: what is given is dropped */
    ask_as_root("/etcdserverpb.Auth/UserAdd", &msg);
    r = fake_take(CORE_PROPOSE);
    assert_true(slice_equal(core_proposal_of(r)->body, SLICE_LIT("\x0a\x01n\x1a\x02\x08\x01")));
    answered(r, ERR_RPC_USER_EMPTY);
    buf_clear(&msg);
    uint8_t *long_one = buf_extend(&msg, 2 + AUTH_PASSWORD_MAX + 1);
    memset(long_one, 'x', msg.len);
    long_one[0] = 0x12;
    long_one[1] = AUTH_PASSWORD_MAX + 1;
    ask_as_root("/etcdserverpb.Auth/UserAdd", &msg);
    expect(&sb.r, GRPC_UNKNOWN, "bcrypt: password length exceeds 72 bytes");
    buf_deinit(&msg);
}

static void requests_are_in_etcds_form(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    wire_append_bytes(&msg, 1, SLICE_LIT("old"));
    wire_append_bytes(&msg, 1, SLICE_LIT("r"));
    wire_append_message(&msg, 2, SLICE_LIT("\x12\x01k")); /* in two pieces */
    wire_append_message(&msg, 2, SLICE_LIT("\x08\x01\x1a\x00"));
    wire_append_u64(&msg, 9, 1);
    ask_as_root("/etcdserverpb.Auth/RoleGrantPermission", &msg);
    struct core_request *r = fake_take(CORE_PROPOSE);
    assert_true(
        slice_equal(core_proposal_of(r)->body, SLICE_LIT("\x0a\x01r\x12\x05\x08\x01\x12\x01k")));
    answered(r, ERR_RPC_USER_EMPTY);
    buf_clear(&msg);
    wire_append_bytes(&msg, 1, SLICE_LIT("\xff"));
    ask("/etcdserverpb.Auth/RoleAdd", &msg); /* would end a 3.7 member */
    assert_int_equal(sb.r.code, GRPC_INTERNAL);
    buf_deinit(&msg);
}

/* ---- tokens of the future ---- */

static void a_call_waits_for_its_token(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT, token = BUF_INIT;
    put_message(&msg);
    grant_write();
    token_make("u", 20, &token);
    fake.status.applied = 19;
    ask_as("/etcdserverpb.KV/Put", &msg, "token", buf_slice(&token));
    assert_true(fake_is_idle() && !sb.r.is_done);
    fake.status.applied = 20;
    fake_env_advance(sb.bed.f, 10);
    settle(&sb.bed);
    answered(fake_take(CORE_PROPOSE), ERR_RPC_TIMEOUT);
    assert_true(sb.r.is_done);
    /* One that never comes is judged in the end; a client that goes does not wait. */
    ask_as("/etcdserverpb.KV/Put", &msg, "token", SLICE_LIT("no.18446744073709551614"));
    assert_false(sb.r.is_done);
    fake_env_advance(sb.bed.f, 2000);
    settle(&sb.bed);
    expect(&sb.r, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
    ask_as("/etcdserverpb.Lease/LeaseLeases", &msg, "token", SLICE_LIT("no.99"));
    grpc_client_call_cancel(sb.call);
    settle(&sb.bed);
    fake_env_advance(sb.bed.f, 2000);
    settle(&sb.bed);
    assert_true(fake_is_idle());
    buf_deinit(&msg);
    buf_deinit(&token);
}

/* Its timer would run on behind the end. */
static void nobody_waits_at_a_member_that_stops(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT;
    put_message(&msg);
    fake.status.applied = 19;
    ask_empty("/etcdserverpb.Maintenance/Status"); /* the connection is there */
    service_stop(sb.service);
    ask_as("/etcdserverpb.KV/Put", &msg, "token", SLICE_LIT("no.99"));
    assert_true(sb.r.is_done);
    buf_deinit(&msg);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_write_goes_in_the_callers_name),
        TEST(a_lagging_member_confirms_before_it_rejects),
        TEST(a_large_anonymous_txn_is_not_decoded),
        TEST(a_client_may_leave_while_its_rejection_is_confirmed),
        TEST(a_read_brings_its_caller),
        TEST(what_this_member_answers_itself),
        TEST(a_3_5_member_says_it_its_own_way),
        TEST(a_login),
        TEST(a_password_is_checked_once),
        TEST(a_cached_password_waits_in_the_queue_too),
        TEST(a_change_meanwhile_is_noticed),
        TEST(no_password_reaches_the_log),
        TEST(requests_are_in_etcds_form),
        TEST(a_call_waits_for_its_token),
        TEST(nobody_waits_at_a_member_that_stops),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
