/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the auth store: validation in etcd's order, stored rows and permission checks. Random
 * changes are compared with a naive model, with a second store and with a reloaded store.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "auth/auth.h"
#include "auth/password.h"
#include "base/prng.h"
#include "fakedb.h"
#include "wire/kv.h"

#define HASH "JDJhJDA0JA==" /* base64 of "$2a$04$" */

struct fixture {
    struct fakedb *db;
    struct auth_tokens *tokens;
    struct auth_store *a;
};

static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof(*f));
    struct buf error = BUF_INIT;
    const struct auth_tokens_options o = {.spec = "simple"};
    f->db = fakedb_create(SCHEMA_BUCKET_NAMES, SCHEMA_BUCKET_COUNT);
    assert_int_equal(auth_tokens_create(&o, &error, &f->tokens), 0);
    f->a = auth_store_create(fakedb_backend(f->db), f->tokens);
    auth_store_activate(f->a);
    buf_deinit(&error);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    auth_store_check(f->a);
    auth_store_destroy(f->a);
    auth_tokens_destroy(f->tokens);
    fakedb_destroy(f->db);
    mem_free(f);
    return 0;
}

/* ---- helpers ---- */

static int user_add(struct fixture *f, const char *name)
{
    const struct auth_new_password p = {.hashed = SLICE_LIT(HASH)};
    return auth_user_add(f->a, slice_cstr(name), false, &p);
}

static int grant_role(struct fixture *f, const char *user, const char *role)
{
    return auth_user_grant(f->a, slice_cstr(user), slice_cstr(role));
}

static int grant_perm(struct fixture *f, const char *role, int type, struct slice key,
                      struct slice end)
{
    struct buf b = BUF_INIT;
    wire_append_u64(&b, 1, (uint64_t)type);
    wire_append_bytes(&b, 2, key);
    wire_append_bytes(&b, 3, end);
    struct slice perm = b.data == NULL ? SLICE_LIT("") : buf_slice(&b);
    int err = auth_role_grant(f->a, slice_cstr(role), perm);
    buf_deinit(&b);
    return err;
}

static void expect_row(struct fixture *f, const char *bucket, const char *key, struct slice want)
{
    struct slice got = fakedb_get(f->db, bucket, slice_cstr(key));
    assert_true(slice_equal(got, want));
}

static struct auth_info identity_of(struct fixture *f, const char *user)
{
    return (struct auth_info){slice_cstr(user), auth_revision(f->a), true};
}

static void enable_auth(struct fixture *f)
{
    assert_int_equal(user_add(f, "root"), 0);
    assert_int_equal(grant_role(f, "root", "root"), 0);
    assert_int_equal(auth_enable(f->a), 0);
}

/* ---- single operations ---- */

static void new_store_starts_at_revision_1(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(auth_revision(f->a), 1);
    expect_row(f, "auth", "authRevision", slice_make("\0\0\0\0\0\0\0\1", 8));
    assert_null(fakedb_get(f->db, "auth", SLICE_LIT("authEnabled")).data);
    auth_store_activate(f->a);
    assert_int_equal(auth_revision(f->a), 1);
}

static void enable_and_disable(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(auth_enable(f->a), ERR_RPC_ROOT_USER_NOT_EXIST);
    assert_int_equal(user_add(f, "root"), 0);
    assert_int_equal(auth_enable(f->a), ERR_RPC_ROOT_ROLE_NOT_EXIST);
    assert_int_equal(grant_role(f, "root", "root"), 0); /* the role need not exist */
    auth_disable(f->a);                                 /* already disabled */
    assert_int_equal(auth_revision(f->a), 3);
    assert_int_equal(auth_enable(f->a), 0);
    assert_int_equal(auth_enable(f->a), 0);
    assert_int_equal(auth_revision(f->a), 3); /* enabling keeps the revision */
    expect_row(f, "auth", "authEnabled", SLICE_LIT("\x01"));
    assert_int_equal(auth_user_delete(f->a, SLICE_LIT("root")), ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(auth_user_revoke(f->a, SLICE_LIT("root"), SLICE_LIT("root")),
                     ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(auth_role_delete(f->a, SLICE_LIT("root")), ERR_RPC_INVALID_AUTH_MGMT);
    auth_disable(f->a);
    assert_int_equal(auth_revision(f->a), 4); /* disabling increments it */
    expect_row(f, "auth", "authEnabled", slice_make("\0", 1));
    assert_int_equal(auth_user_delete(f->a, SLICE_LIT("root")), 0);
}

static void user_requests_are_validated(void **state)
{
    struct fixture *f = *state;
    const struct auth_new_password bad = {.hashed = SLICE_LIT("!")};
    assert_int_equal(user_add(f, ""), ERR_RPC_USER_EMPTY);
    assert_int_equal(user_add(f, "u"), 0);
    assert_int_equal(user_add(f, "u"), ERR_RPC_USER_EXISTS);
    expect_row(f, "authUsers", "u", SLICE_LIT("\x0a\x01u\x12\x07$2a$04$\x22\x00"));
    assert_int_equal(auth_user_add(f->a, SLICE_LIT("v"), false, &bad), ERR_RPC_NO_PASSWORD_USER);
    assert_int_equal(auth_user_add(f->a, SLICE_LIT("n"), true, &bad), 0);
    expect_row(f, "authUsers", "n", SLICE_LIT("\x0a\x01n\x22\x02\x08\x01"));
    /* still has no password */
    assert_int_equal(auth_user_change_password(f->a, SLICE_LIT("n"), &bad), 0);
    expect_row(f, "authUsers", "n", SLICE_LIT("\x0a\x01n\x22\x02\x08\x01"));
    assert_int_equal(auth_user_change_password(f->a, SLICE_LIT("u"), &bad),
                     ERR_RPC_NO_PASSWORD_USER);
    assert_int_equal(auth_user_change_password(f->a, SLICE_LIT("v"), &bad), ERR_RPC_USER_NOT_FOUND);
    assert_int_equal(auth_user_delete(f->a, SLICE_LIT("v")), ERR_RPC_USER_NOT_FOUND);
    assert_int_equal(auth_user_get(f->a, SLICE_LIT("v"), NULL), ERR_RPC_USER_NOT_FOUND);
    assert_int_equal(auth_revision(f->a), 4);
    assert_int_equal(auth_user_delete(f->a, SLICE_LIT("u")), 0);
    assert_null(fakedb_get(f->db, "authUsers", SLICE_LIT("u")).data);
}

static void role_requests_are_validated(void **state)
{
    struct fixture *f = *state;
    struct slice k = SLICE_LIT("k"), none = SLICE_NULL, open = SLICE_LIT("\0");
    assert_int_equal(auth_role_add(f->a, SLICE_LIT("")), ERR_RPC_ROLE_EMPTY);
    static const uint8_t long_name[AUTH_NAME_BYTES_MAX + 1];
    struct slice too_long = slice_make(long_name, sizeof(long_name));
    assert_int_equal(auth_role_add(f->a, too_long), ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(auth_user_add(f->a, too_long, true, NULL), ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(auth_role_add(f->a, SLICE_LIT("r")), 0);
    assert_int_equal(auth_role_add(f->a, SLICE_LIT("r")), ERR_RPC_ROLE_EXISTS);
    assert_int_equal(user_add(f, "u"), 0);
    assert_int_equal(grant_role(f, "v", "r"), ERR_RPC_USER_NOT_FOUND);
    assert_int_equal(grant_role(f, "u", "s"), ERR_RPC_ROLE_NOT_FOUND);
    assert_int_equal(grant_role(f, "u", "r"), 0);
    uint64_t rev = auth_revision(f->a);
    assert_int_equal(grant_role(f, "u", "r"), 0);
    assert_int_equal(auth_revision(f->a), rev); /* already granted */
    assert_int_equal(auth_role_grant(f->a, SLICE_LIT("r"), SLICE_NULL),
                     ERR_RPC_PERMISSION_NOT_GIVEN);
    assert_int_equal(grant_perm(f, "r", 0, none, none), ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(grant_perm(f, "r", 0, k, SLICE_LIT("k")), ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(grant_perm(f, "r", 0, k, SLICE_LIT("a")), ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(grant_perm(f, "s", 0, k, none), ERR_RPC_ROLE_NOT_FOUND);
    assert_int_equal(auth_role_grant(f->a, SLICE_LIT("r"), SLICE_LIT("\x12\x09")), ERR_TRUNCATED);
    assert_int_equal(auth_revision(f->a), rev);
    assert_int_equal(grant_perm(f, "r", 1, k, none), 0);
    assert_int_equal(grant_perm(f, "r", 0, k, open), 0);
    assert_int_equal(auth_revision(f->a), rev + 2);
    assert_int_equal(auth_role_revoke(f->a, SLICE_LIT("s"), k, none), ERR_RPC_ROLE_NOT_FOUND);
    assert_int_equal(auth_role_revoke(f->a, SLICE_LIT("r"), SLICE_LIT("j"), none),
                     ERR_RPC_PERMISSION_NOT_GRANTED);
    assert_int_equal(auth_role_revoke(f->a, SLICE_LIT("r"), k, none), 0);
    assert_int_equal(auth_user_revoke(f->a, SLICE_LIT("u"), SLICE_LIT("s")),
                     ERR_RPC_ROLE_NOT_GRANTED);
    assert_int_equal(auth_role_delete(f->a, SLICE_LIT("s")), ERR_RPC_ROLE_NOT_FOUND);
    assert_int_equal(auth_role_delete(f->a, SLICE_LIT("r")), 0);
    assert_false(auth_has_role(f->a, SLICE_LIT("u"), SLICE_LIT("r")));
    expect_row(f, "authUsers", "u", SLICE_LIT("\x0a\x01u\x12\x07$2a$04$\x22\x00"));
}

static void role_get_of_root(void **state)
{
    struct fixture *f = *state;
    struct buf out = BUF_INIT;
    assert_int_equal(auth_role_get(f->a, SLICE_LIT("root"), false, &out), ERR_RPC_ROLE_NOT_FOUND);
    assert_int_equal(auth_role_add(f->a, SLICE_LIT("root")), 0);
    assert_int_equal(auth_role_get(f->a, SLICE_LIT("root"), false, &out), 0);
    /* READWRITE on all keys */
    assert_true(slice_equal(buf_slice(&out), slice_make("\x12\x05\x08\x02\x1a\x01\x00", 7)));
    buf_clear(&out);
    assert_int_equal(auth_role_get(f->a, SLICE_LIT("root"), true, &out), 0);
    assert_int_equal(out.len, 0);
    buf_deinit(&out);
}

/* ---- authorization ---- */

static void root_check(void **state)
{
    struct fixture *f = *state;
    struct auth_info anonymous = {.user = SLICE_NULL}, root = identity_of(f, "root"),
                     u = identity_of(f, "u");
    assert_int_equal(auth_check_root(f->a, &anonymous), 0); /* auth is disabled */
    enable_auth(f);
    assert_int_equal(user_add(f, "u"), 0);
    assert_int_equal(auth_check_root(f->a, &anonymous), ERR_RPC_USER_EMPTY);
    assert_int_equal(auth_check_authenticated(f->a, &anonymous), ERR_RPC_USER_EMPTY);
    assert_int_equal(auth_check_root(f->a, &u), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(auth_check_authenticated(f->a, &u), 0);
    u.user = SLICE_LIT("x");
    assert_int_equal(auth_check_root(f->a, &u), ERR_RPC_USER_NOT_FOUND);
    assert_int_equal(auth_check_root(f->a, &root), 0); /* the auth revision is not checked */
    assert_int_equal(auth_check_read(f->a, &root, SLICE_LIT("k"), SLICE_NULL),
                     ERR_RPC_AUTH_OLD_REVISION);
}

static void key_permission_checks(void **state)
{
    struct fixture *f = *state;
    struct slice k = SLICE_LIT("k"), l = SLICE_LIT("l"), none = SLICE_NULL;
    struct auth_info u = identity_of(f, "u");
    assert_int_equal(auth_check_write(f->a, &u, k, none), 0);
    enable_auth(f);
    assert_int_equal(user_add(f, "u"), 0);
    assert_int_equal(auth_role_add(f->a, SLICE_LIT("r")), 0);
    assert_int_equal(grant_role(f, "u", "r"), 0);
    assert_int_equal(grant_perm(f, "r", 0, k, l), 0);
    u = identity_of(f, "u");
    assert_int_equal(auth_check_read(f->a, &u, k, l), 0);
    assert_int_equal(auth_check_read(f->a, &u, l, none), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(auth_check_write(f->a, &u, k, none), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(grant_perm(f, "r", 2, k, l), 0);
    assert_int_equal(auth_check_write(f->a, &u, k, none), ERR_RPC_AUTH_OLD_REVISION);
    u = identity_of(f, "u");
    assert_int_equal(auth_check_write(f->a, &u, k, none), 0);
    u.user = SLICE_LIT("x");
    assert_int_equal(auth_check_write(f->a, &u, k, none), ERR_RPC_PERMISSION_DENIED);
    u.revision = 0;
    assert_int_equal(auth_check_write(f->a, &u, k, none), ERR_RPC_USER_EMPTY);
    struct auth_info root = identity_of(f, "root");
    assert_int_equal(auth_check_write(f->a, &root, SLICE_LIT("z"), SLICE_LIT("\0")), 0);
}

/* ---- logins ---- */

static int identify(struct fixture *f, struct slice token, const char *name, uint64_t now_ms,
                    struct auth_info *out)
{
    const struct auth_credentials c = {.token = token,
                                       .common_name = name != NULL ? slice_cstr(name) : SLICE_NULL};
    return auth_identify(f->a, &c, now_ms, out);
}

static int login(struct fixture *f, const char *user, struct buf *token)
{
    buf_clear(token);
    return auth_login(f->a, slice_cstr(user), SLICE_LIT("abcdefghijklmnop"), 41, 1000, token);
}

static void login_issues_a_token(void **state)
{
    struct fixture *f = *state;
    struct buf token = BUF_INIT, bearer = BUF_INIT;
    struct auth_info identity;
    assert_int_equal(login(f, "root", &token), ERR_RPC_AUTH_NOT_ENABLED);
    enable_auth(f);
    assert_int_equal(auth_user_add(f->a, SLICE_LIT("n"), true, &(struct auth_new_password){0}), 0);
    assert_int_equal(login(f, "x", &token), ERR_RPC_AUTH_FAILED);
    assert_int_equal(login(f, "n", &token), ERR_RPC_AUTH_FAILED);
    assert_int_equal(login(f, "root", &token), 0);
    assert_true(slice_equal_cstr(buf_slice(&token), "abcdefghijklmnop.41"));
    assert_int_equal(identify(f, buf_slice(&token), NULL, 1000, &identity), 0);
    assert_true(slice_equal_cstr(identity.user, "root") &&
                identity.revision == auth_revision(f->a));
    buf_append_cstr(&bearer, "Bearer ");
    buf_append_slice(&bearer, buf_slice(&token));
    assert_int_equal(identify(f, buf_slice(&bearer), NULL, 1000, &identity), 0);
    /* An invalid token is rejected even with a valid certificate. A certificate alone is
     * sufficient. */
    assert_int_equal(identify(f, SLICE_LIT("x.1"), "root", 1000, &identity),
                     ERR_RPC_INVALID_AUTH_TOKEN);
    assert_int_equal(identify(f, SLICE_NULL, "cn", 1000, &identity), 0);
    assert_true(slice_equal_cstr(identity.user, "cn") && identity.is_authenticated);
    assert_int_equal(identify(f, SLICE_NULL, NULL, 1000, &identity), 0);
    assert_true(identity.revision == 0 && !identity.is_authenticated);
    const struct auth_new_password p = {.hashed = SLICE_LIT(HASH)};
    assert_int_equal(auth_user_change_password(f->a, SLICE_LIT("root"), &p), 0);
    assert_int_equal(identify(f, buf_slice(&token), NULL, 1000, &identity),
                     ERR_RPC_INVALID_AUTH_TOKEN);
    assert_int_equal(login(f, "root", &token), 0);
    auth_disable(f->a);
    /* the token is ignored */
    assert_int_equal(identify(f, buf_slice(&token), NULL, 1000, &identity), 0);
    assert_false(identity.is_authenticated);
    assert_int_equal(auth_enable(f->a), 0);
    assert_int_equal(identify(f, buf_slice(&token), NULL, 1000, &identity),
                     ERR_RPC_INVALID_AUTH_TOKEN);
    buf_deinit(&token);
    buf_deinit(&bearer);
}

/* A snapshot can cover entries, never applied here, that deleted users or changed passwords. */
static void snapshot_invalidates_tokens(void **state)
{
    struct fixture *f = *state;
    struct buf token = BUF_INIT;
    struct auth_info identity;
    enable_auth(f);
    assert_int_equal(login(f, "root", &token), 0);
    assert_int_equal(identify(f, buf_slice(&token), NULL, 1000, &identity), 0);
    auth_store_activate(f->a);
    assert_int_equal(identify(f, buf_slice(&token), NULL, 1000, &identity),
                     ERR_RPC_INVALID_AUTH_TOKEN);
    assert_int_equal(login(f, "root", &token), 0);
    assert_int_equal(identify(f, buf_slice(&token), NULL, 1000, &identity), 0);
    buf_deinit(&token);
}

static void password_hash_lookup(void **state)
{
    struct fixture *f = *state;
    struct slice hash;
    assert_int_equal(auth_get_password_hash(f->a, SLICE_LIT("root"), &hash),
                     ERR_RPC_AUTH_NOT_ENABLED);
    enable_auth(f);
    assert_int_equal(auth_user_add(f->a, SLICE_LIT("n"), true, &(struct auth_new_password){0}), 0);
    assert_int_equal(auth_get_password_hash(f->a, SLICE_LIT("n"), &hash), ERR_RPC_NO_PASSWORD_USER);
    assert_int_equal(auth_get_password_hash(f->a, SLICE_LIT(""), &hash), ERR_RPC_AUTH_FAILED);
    assert_int_equal(auth_get_password_hash(f->a, SLICE_LIT("root"), &hash), 0);
    assert_true(slice_equal_cstr(hash, "$2a$04$"));
}

/* ---- random changes ---- */

enum { NAMES = 6, STEPS = 4000 };

static const char *const user_names[NAMES] = {"root", "a", "b", "c", "d", "e"};
static const char *const role_names[NAMES] = {"root", "p", "q", "r", "s", "t"};

struct model {
    bool has_user[NAMES];
    bool has_role[NAMES];
    bool is_granted[NAMES][NAMES]; /* [user][role] */
    bool is_on;
    uint64_t revision;
};

static int model_user(struct model *m, bool is_add, size_t u)
{
    if (is_add ? m->has_user[u] : m->is_on && u == 0) {
        return is_add ? ERR_RPC_USER_EXISTS : ERR_RPC_INVALID_AUTH_MGMT;
    }
    if (!is_add && !m->has_user[u]) {
        return ERR_RPC_USER_NOT_FOUND;
    }
    m->has_user[u] = is_add;
    memset(m->is_granted[u], 0, sizeof(m->is_granted[u]));
    m->revision++;
    return 0;
}

static int model_role(struct model *m, bool is_add, size_t r)
{
    if (is_add ? m->has_role[r] : m->is_on && r == 0) {
        return is_add ? ERR_RPC_ROLE_EXISTS : ERR_RPC_INVALID_AUTH_MGMT;
    }
    if (!is_add && !m->has_role[r]) {
        return ERR_RPC_ROLE_NOT_FOUND;
    }
    m->has_role[r] = is_add;
    for (size_t u = 0; !is_add && u < NAMES; u++) {
        m->is_granted[u][r] = false;
    }
    m->revision++;
    return 0;
}

static int model_grant(struct model *m, size_t u, size_t r)
{
    if (!m->has_user[u]) {
        return ERR_RPC_USER_NOT_FOUND;
    }
    if (r != 0 && !m->has_role[r]) {
        return ERR_RPC_ROLE_NOT_FOUND;
    }
    m->revision += !m->is_granted[u][r];
    m->is_granted[u][r] = true;
    return 0;
}

static int model_revoke(struct model *m, size_t u, size_t r)
{
    if (m->is_on && u == 0 && r == 0) {
        return ERR_RPC_INVALID_AUTH_MGMT;
    }
    if (!m->has_user[u] || !m->is_granted[u][r]) {
        return m->has_user[u] ? ERR_RPC_ROLE_NOT_GRANTED : ERR_RPC_USER_NOT_FOUND;
    }
    m->is_granted[u][r] = false;
    m->revision++;
    return 0;
}

static int model_switch(struct model *m, bool is_on)
{
    if (is_on && !m->is_on && !m->is_granted[0][0]) {
        return m->has_user[0] ? ERR_RPC_ROOT_ROLE_NOT_EXIST : ERR_RPC_ROOT_USER_NOT_EXIST;
    }
    m->revision += !is_on && m->is_on;
    m->is_on = is_on;
    return 0;
}

static int model_step(struct model *m, unsigned op, size_t u, size_t r)
{
    switch (op) {
    case 0:
    case 1: return model_user(m, op == 0, u);
    case 2:
    case 3: return model_role(m, op == 2, r);
    case 4: return model_grant(m, u, r);
    case 5: return model_revoke(m, u, r);
    default: return model_switch(m, op == 6);
    }
}

static int store_step(struct fixture *f, unsigned op, size_t u, size_t r)
{
    struct slice user = slice_cstr(user_names[u]), role = slice_cstr(role_names[r]);
    switch (op) {
    case 0: return user_add(f, user_names[u]);
    case 1: return auth_user_delete(f->a, user);
    case 2: return auth_role_add(f->a, role);
    case 3: return auth_role_delete(f->a, role);
    case 4: return auth_user_grant(f->a, user, role);
    case 5: return auth_user_revoke(f->a, user, role);
    case 6: return auth_enable(f->a);
    default: auth_disable(f->a); return 0;
    }
}

static void expect_model(const struct auth_store *a, const struct model *m)
{
    size_t users = 0, roles = 0;
    for (size_t u = 0; u < NAMES; u++) {
        users += m->has_user[u];
        roles += m->has_role[u];
        for (size_t r = 0; r < NAMES; r++) {
            assert_int_equal(auth_has_role(a, slice_cstr(user_names[u]), slice_cstr(role_names[r])),
                             m->is_granted[u][r]);
        }
    }
    assert_int_equal(auth_user_count(a), users);
    assert_int_equal(auth_role_count(a), roles);
    assert_int_equal(auth_revision(a), m->revision);
    assert_int_equal(auth_is_enabled(a), m->is_on);
    auth_store_check(a);
}

static void expect_reload(struct fixture *f, const struct model *m)
{
    const char *bucket;
    struct auth_store *again = auth_store_create(fakedb_backend(f->db), NULL);
    assert_int_equal(auth_store_load(again, fakedb_tx(f->db), &bucket), 0);
    expect_model(again, m);
    auth_store_destroy(again);
}

static void random_changes_match_model(void **state)
{
    struct fixture *f = *state, *twin;
    struct model m = {.revision = 1};
    struct prng p;
    void *twin_state = NULL;
    prng_init(&p, 3);
    (void)setup(&twin_state);
    twin = twin_state;
    for (unsigned i = 0; i < STEPS; i++) {
        unsigned op = (unsigned)prng_below(&p, 8);
        size_t u = prng_below(&p, NAMES), r = prng_below(&p, NAMES);
        int want = model_step(&m, op, u, r);
        assert_int_equal(store_step(f, op, u, r), want);
        assert_int_equal(store_step(twin, op, u, r), want);
        expect_model(f->a, &m);
        if (i % 97 == 0) {
            expect_reload(f, &m);
        }
    }
    for (size_t u = 0; u < NAMES; u++) {
        struct slice name = slice_cstr(user_names[u]);
        assert_true(slice_equal(fakedb_get(f->db, "authUsers", name),
                                fakedb_get(twin->db, "authUsers", name)));
    }
    (void)teardown(&twin_state);
}

static void corrupt_records_are_reported(void **state)
{
    (void)state;
    static const struct {
        const char *bucket;
        const char *key;
        const char *value;
    } bad[] = {
        {"auth", "authRevision", "1"},   {"authUsers", "u", "\x0a\x05u"},
        {"authUsers", "u", "\x0a\x01v"}, {"authRoles", "r", "\xff"},
        {"authRoles", "r", "\x0a\x01s"},
    };
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        struct fakedb *db = fakedb_create(SCHEMA_BUCKET_NAMES, SCHEMA_BUCKET_COUNT);
        struct auth_store *a = auth_store_create(NULL, NULL);
        const char *bucket = "";
        fakedb_put(db, bad[i].bucket, slice_cstr(bad[i].key), slice_cstr(bad[i].value));
        assert_int_equal(auth_store_load(a, fakedb_tx(db), &bucket), ERR_CORRUPT);
        assert_string_equal(bucket, bad[i].bucket);
        auth_store_destroy(a);
        fakedb_destroy(db);
    }
}

/* Entries from before 3.5 carry the plaintext password. All Cairn members must derive the same
 * hash, whenever they apply the entry. */
static void plaintext_hash_is_deterministic(void **state)
{
    struct fixture *f = *state;
    const struct auth_new_password p = {.plain = SLICE_LIT("secret")};
    struct slice hash;
    assert_int_equal(auth_user_add(f->a, SLICE_LIT("a"), false, &p), 0);
    assert_int_equal(auth_user_add(f->a, SLICE_LIT("b"), false, &p), 0);
    enable_auth(f);
    assert_int_equal(auth_get_password_hash(f->a, SLICE_LIT("a"), &hash), 0);
    assert_true(auth_password_verify(hash, SLICE_LIT("secret")));
    assert_false(auth_password_verify(hash, SLICE_LIT("secrex")));
    struct slice other;
    assert_int_equal(auth_get_password_hash(f->a, SLICE_LIT("b"), &other), 0);
    assert_true(slice_equal(hash, other));
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(new_store_starts_at_revision_1),
        TEST(enable_and_disable),
        TEST(user_requests_are_validated),
        TEST(role_requests_are_validated),
        TEST(role_get_of_root),
        TEST(root_check),
        TEST(key_permission_checks),
        TEST(login_issues_a_token),
        TEST(snapshot_invalidates_tokens),
        TEST(password_hash_lookup),
        TEST(random_changes_match_model),
        TEST(plaintext_hash_is_deterministic),
        cmocka_unit_test(corrupt_records_are_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
