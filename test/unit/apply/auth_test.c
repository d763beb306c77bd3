/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of authentication and RBAC in the apply pipeline: responses to auth requests, authorization
 * of every key that a request can touch, and random permissions compared with a model. A rejected
 * entry must have no effect.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "auth/record.h"
#include "auth_fixture.h"
#include "base/prng.h"

enum { LEASE = 7, KEYS = 26, ROUNDS = 60 };

static int put(struct fixture *f, const char *key)
{
    const struct wire_put_req req = {.key = slice_cstr(key), .value = SLICE_LIT("v")};
    return do_put(f, &req);
}

static int do_delete(struct fixture *f, const char *key, const char *end, bool prev_kv)
{
    struct buf body = BUF_INIT;
    const struct wire_delete_req req = {slice_cstr(key), slice_cstr(end), prev_kv};
    wire_delete_req_encode(&body, &req);
    return run(f, WIRE_INTERNAL_DELETE_RANGE, &body);
}

/* Enables auth. User "u" has role "r", which can read and write [a, c), read "r" and write "w". */
static void enable_auth(struct fixture *f)
{
    f->user = "";
    assert_int_equal(add_user(f, "root"), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "root", "root", NULL),
                     0);
    assert_int_equal(add_user(f, "u"), 0);
    assert_int_equal(add_user(f, "v"), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_ADD, "r", NULL, NULL), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "u", "r", NULL), 0);
    assert_int_equal(grant_perm(f, "r", 2, SLICE_LIT("a"), SLICE_LIT("b")), 0);
    assert_int_equal(grant_perm(f, "r", 2, SLICE_LIT("b"), SLICE_LIT("c")), 0);
    assert_int_equal(grant_perm(f, "r", 0, SLICE_LIT("r"), SLICE_NULL), 0);
    assert_int_equal(grant_perm(f, "r", 1, SLICE_LIT("w"), SLICE_NULL), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ENABLE, NULL, NULL, NULL), 0);
}

static void expect_body(const struct fixture *f, struct slice want)
{
    assert_true(slice_equal(buf_slice(&f->body), want));
}

/* ---- responses ---- */

static void auth_responses_are_encoded_correctly(void **state)
{
    struct fixture *f = *state;
    enable_auth(f);
    f->user = "root";
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_STATUS, NULL, NULL, NULL), 0);
    expect_body(f, SLICE_LIT("\x10\x01\x18\x0b"));
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_LIST, NULL, NULL, NULL), 0);
    expect_body(f, SLICE_LIT("\x12\x04root\x12\x01u\x12\x01v"));
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_LIST, NULL, NULL, NULL), 0);
    expect_body(f, SLICE_LIT("\x12\x01r"));
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GET, "u", NULL, NULL), 0);
    expect_body(f, SLICE_LIT("\x12\x01r"));
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION, "r", "a", "b"),
                     0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION, "r", "b", "c"),
                     0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_GET, "r", NULL, NULL), 0);
    expect_body(f, SLICE_LIT("\x12\x03\x12\x01r\x12\x05\x08\x01\x12\x01w"));
    /* The token ends with the index of the preceding entry. */
    f->user = "";
    uint64_t before = f->index;
    char want[64];
    assert_int_equal(
        run_string_fields(f, WIRE_INTERNAL_AUTHENTICATE, "u", NULL, "abcdefghijklmnop"), 0);
    int n = snprintf(want, sizeof(want), "abcdefghijklmnop.%llu", (unsigned long long)before);
    assert_int_equal(f->body.len, n + 2);
    assert_memory_equal(f->body.data + 2, want, (size_t)n);
    assert_int_equal(auth_tokens_count(f->tokens), 1);
    f->user = "root";
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_DELETE, "u", NULL, NULL), 0);
    assert_int_equal(auth_tokens_count(f->tokens), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_DISABLE, NULL, NULL, NULL), 0);
    assert_int_equal(
        run_string_fields(f, WIRE_INTERNAL_AUTHENTICATE, "v", NULL, "abcdefghijklmnop"),
        ERR_RPC_AUTH_NOT_ENABLED);
}

static void only_root_manages_users_and_roles(void **state)
{
    struct fixture *f = *state;
    static const uint32_t root_only[] = {
        WIRE_INTERNAL_AUTH_ENABLE,
        WIRE_INTERNAL_AUTH_DISABLE,
        WIRE_INTERNAL_AUTH_USER_ADD,
        WIRE_INTERNAL_AUTH_USER_DELETE,
        WIRE_INTERNAL_AUTH_USER_GRANT_ROLE,
        WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE,
        WIRE_INTERNAL_AUTH_USER_LIST,
        WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD,
        WIRE_INTERNAL_AUTH_ROLE_LIST,
        WIRE_INTERNAL_AUTH_ROLE_ADD,
        WIRE_INTERNAL_AUTH_ROLE_DELETE,
        WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION,
        WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION,
    };
    enable_auth(f);
    uint64_t rev = auth_revision(f->auth);
    for (size_t i = 0; i < ARRAY_LEN(root_only); i++) {
        f->user = "";
        assert_int_equal(run_string_fields(f, root_only[i], "u", "r", NULL), ERR_RPC_USER_EMPTY);
        f->user = "u";
        assert_int_equal(run_string_fields(f, root_only[i], "u", "r", NULL),
                         ERR_RPC_PERMISSION_DENIED);
        f->user = "x";
        assert_int_equal(run_string_fields(f, root_only[i], "u", "r", NULL),
                         ERR_RPC_USER_NOT_FOUND);
    }
    assert_int_equal(auth_revision(f->auth), rev);
    f->user = "u"; /* can get its own user and roles */
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GET, "u", NULL, NULL), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GET, "v", NULL, NULL),
                     ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_GET, "r", NULL, NULL), 0);
    f->user = "v";
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_GET, "r", NULL, NULL),
                     ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_STATUS, NULL, NULL, NULL), 0);
    f->compat = *compat_fixed(COMPAT_3_6); /* root only before 3.7 */
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_STATUS, NULL, NULL, NULL),
                     ERR_RPC_PERMISSION_DENIED);
    f->user = "root";
    f->is_stale = true; /* not checked for this request */
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_LIST, NULL, NULL, NULL), 0);
}

/* ---- keys ---- */

static void writes_require_permission(void **state)
{
    struct fixture *f = *state;
    enable_auth(f);
    assert_int_equal(put(f, "a"), ERR_RPC_USER_EMPTY);
    f->user = "u";
    assert_int_equal(put(f, "a"), 0);
    assert_int_equal(put(f, "w"), 0);
    assert_int_equal(put(f, "r"), ERR_RPC_PERMISSION_DENIED);
    const struct wire_put_req seen = {.key = SLICE_LIT("w"), .prev_kv = true};
    assert_int_equal(do_put(f, &seen), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(do_delete(f, "a", "c", true), 0);
    assert_int_equal(do_delete(f, "a", "d", false), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(do_delete(f, "w", "", true), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(do_delete(f, "w", "", false), 0);
    f->is_stale = true;
    assert_int_equal(put(f, "a"), ERR_RPC_AUTH_OLD_REVISION);
    f->is_stale = false;
    f->user = "x";
    assert_int_equal(put(f, "a"), ERR_RPC_PERMISSION_DENIED);
    f->user = "root";
    assert_int_equal(put(f, "zz"), 0);
}

static void lease_requires_access_to_its_keys(void **state)
{
    struct fixture *f = *state;
    const struct wire_put_req mine = {.key = SLICE_LIT("a"), .lease = LEASE};
    const struct wire_put_req roots = {.key = SLICE_LIT("zz"), .lease = LEASE};
    struct buf body = BUF_INIT;
    enable_auth(f);
    f->user = "u";
    wire_append_u64(&body, 1, 100);
    wire_append_u64(&body, 2, LEASE);
    assert_int_equal(run(f, WIRE_INTERNAL_LEASE_GRANT, &body), 0);
    assert_int_equal(do_put(f, &mine), 0);
    f->user = "root";
    assert_int_equal(do_put(f, &roots), 0);
    f->user = "u"; /* can no longer revoke the lease */
    assert_int_equal(do_put(f, &mine), ERR_RPC_PERMISSION_DENIED);
    struct wire_op puts[] = {{.kind = WIRE_OP_PUT, .put = {mine.key, .lease = LEASE + 1}},
                             {.kind = WIRE_OP_PUT, .put = mine}};
    const struct wire_txn_req t = {
        .success = puts, .success_count = 1, .failure = puts + 1, .failure_count = 1};
    assert_int_equal(do_txn(f, &t), ERR_RPC_PERMISSION_DENIED); /* each lease is checked */
    wire_append_u64(&body, 1, LEASE);
    assert_int_equal(run(f, WIRE_INTERNAL_LEASE_REVOKE, &body), ERR_RPC_PERMISSION_DENIED);
    assert_true(lessor_has(f->lessor, LEASE));
    f->user = "root";
    wire_append_u64(&body, 1, LEASE);
    assert_int_equal(run(f, WIRE_INTERNAL_LEASE_REVOKE, &body), 0);
    f->user = "u"; /* an unknown lease has no keys */
    wire_append_u64(&body, 1, LEASE);
    assert_int_equal(run(f, WIRE_INTERNAL_LEASE_REVOKE, &body), ERR_RPC_LEASE_NOT_FOUND);
}

/* Authorization covers both branches and nested txns, regardless of which branch runs. */
static void txn_requires_access_to_all_keys(void **state)
{
    struct fixture *f = *state;
    static const struct wire_op denied[] = {
        {.kind = WIRE_OP_PUT, .put = {.key = {(const uint8_t *)"r", 1}}},
        {.kind = WIRE_OP_PUT, .put = {.key = {(const uint8_t *)"w", 1}, .prev_kv = true}},
        {.kind = WIRE_OP_RANGE, .range = {.key = {(const uint8_t *)"w", 1}}},
        {.kind = WIRE_OP_DELETE, .del = {.key = {(const uint8_t *)"w", 1}, .prev_kv = true}},
        {.kind = WIRE_OP_DELETE,
         .del = {.key = {(const uint8_t *)"a", 1}, .range_end = {(const uint8_t *)"d", 1}}},
    };
    enable_auth(f);
    f->user = "u";
    struct wire_op good = {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("a")}};
    struct wire_compare seen = {.key = SLICE_LIT("r"), .target = WIRE_COMPARE_MOD};
    struct wire_txn_req t = {.compares = &seen, .compare_count = 1, .success = &good};
    t.success_count = 1;
    assert_int_equal(do_txn(f, &t), 0);
    int64_t rev = mvcc_rev(f->store);
    seen.key = SLICE_LIT("w"); /* a compare needs read permission */
    assert_int_equal(do_txn(f, &t), ERR_RPC_PERMISSION_DENIED);
    seen.key = SLICE_LIT("a");
    seen.range_end = SLICE_LIT("d");
    assert_int_equal(do_txn(f, &t), ERR_RPC_PERMISSION_DENIED);
    seen.range_end = SLICE_NULL;
    for (size_t i = 0; i < ARRAY_LEN(denied); i++) {
        struct wire_op bad = denied[i];
        t.failure = &bad;
        t.failure_count = 1;
        assert_int_equal(do_txn(f, &t), ERR_RPC_PERMISSION_DENIED);
        struct wire_txn_req inner = {.failure = &bad, .failure_count = 1};
        struct wire_op nested = {.kind = WIRE_OP_TXN, .txn = &inner};
        t.failure = &nested;
        assert_int_equal(do_txn(f, &t), ERR_RPC_PERMISSION_DENIED);
        t.failure_count = 0;
    }
    assert_int_equal(mvcc_rev(f->store), rev); /* rejected txns had no effect */
    f->user = "root";
    assert_int_equal(do_txn(f, &t), 0);
}

/* Some etcd releases apply these transactions (peer-protocol 4.11). Cairn rejects them at every
 * compatibility version, whichever member proposed them. */
static void txns_that_etcd_releases_disagree_on_are_rejected(void **state)
{
    struct fixture *f = *state;
    static const enum compat_version versions[] = {COMPAT_3_5, COMPAT_3_6, COMPAT_3_7};
    struct wire_op forbidden_put = {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("r")}};
    struct wire_txn_req inner = {.success = &forbidden_put, .success_count = 1};
    const struct {
        struct wire_op op;
        int err;
    } cases[] = {
        {{.kind = WIRE_OP_TXN, .txn = &inner}, ERR_RPC_PERMISSION_DENIED},
        {{.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("w"), .prev_kv = true}},
         ERR_RPC_PERMISSION_DENIED},
        {{.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("b"), .lease = LEASE}},
         ERR_RPC_PERMISSION_DENIED},
        {{.kind = WIRE_OP_RANGE, .range = {.key = SLICE_LIT("w")}}, ERR_RPC_PERMISSION_DENIED},
        {{.kind = WIRE_OP_RANGE, .range = {.key = SLICE_LIT("r"), .revision = 99}},
         ERR_RPC_FUTURE_REV},
    };
    int64_t ttl = 0;
    assert_int_equal(lessor_grant(f->lessor, LEASE, 100, NOW_MS, &ttl), 0);
    assert_int_equal(do_put(f, &(struct wire_put_req){.key = SLICE_LIT("zz"), .lease = LEASE}), 0);
    enable_auth(f);
    f->user = "u";
    int64_t rev = mvcc_rev(f->store);
    for (size_t round = 0; round < 2 * ARRAY_LEN(versions); round++) {
        f->compat = *compat_fixed(versions[round / 2]);
        f->is_remote = round % 2 == 1;
        for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
            struct wire_op ops[] = {{.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("a")}},
                                    cases[i].op};
            const struct wire_txn_req t = {.success = ops, .success_count = ARRAY_LEN(ops)};
            assert_int_equal(do_txn(f, &t), cases[i].err);
        }
    }
    assert_int_equal(mvcc_rev(f->store), rev);
}

/* A grant replaces only the first permission with its key. In etcd, the 13th permission reverses
 * the two that start at "b". The last grant therefore replaces the write permission, where a stable
 * sort would add a permission and leave the range writable. */
static void regrant_in_a_large_role_matches_etcd(void **state)
{
    struct fixture *f = *state;
    enable_auth(f);
    f->user = "root";
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_ADD, "s", NULL, NULL), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "v", "s", NULL), 0);
    assert_int_equal(grant_perm(f, "s", AUTH_PERM_READ, SLICE_LIT("b"), SLICE_NULL), 0);
    assert_int_equal(grant_perm(f, "s", AUTH_PERM_READWRITE, SLICE_LIT("b"), SLICE_LIT("c")), 0);
    for (const char *key = "cdefghijkla"; *key != '\0'; key++) {
        assert_int_equal(grant_perm(f, "s", AUTH_PERM_READ, slice_make(key, 1), SLICE_NULL), 0);
    }
    f->user = "v";
    assert_int_equal(put(f, "b1"), 0);
    f->user = "root";
    assert_int_equal(grant_perm(f, "s", AUTH_PERM_READ, SLICE_LIT("b"), SLICE_LIT("c")), 0);
    f->user = "v";
    assert_int_equal(put(f, "b1"), ERR_RPC_PERMISSION_DENIED);
}

/* ---- random permissions ---- */

/* Authorizes user "v" for a lease with the keys [from, to) attached. */
static int authorize_lease_with_keys(struct fixture *f, unsigned from, unsigned to)
{
    int64_t ttl = 0;
    const struct auth_info v = {
        .user = SLICE_LIT("v"), .revision = auth_revision(f->auth), .is_authenticated = true};
    assert_int_equal(lessor_grant(f->lessor, LEASE, 100, NOW_MS, &ttl), 0);
    for (unsigned k = from; k < to; k++) {
        const char key = (char)('a' + k);
        assert_true(lessor_attach(f->lessor, LEASE, slice_make(&key, 1)));
    }
    int err = apply_authorize_lease_write(f->a, &v, LEASE);
    assert_int_equal(lessor_remove(f->lessor, LEASE), 0);
    return err;
}

static void random_permissions_match_model(void **state)
{
    struct fixture *f = *state;
    struct prng p;
    prng_init(&p, 11);
    enable_auth(f);
    f->user = "root";
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_ADD, "s", NULL, NULL), 0);
    assert_int_equal(run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "v", "s", NULL), 0);
    bool is_writable[KEYS] = {false};
    for (unsigned round = 0; round < ROUNDS; round++) {
        uint8_t lo = (uint8_t)('a' + prng_below(&p, KEYS));
        uint8_t hi = (uint8_t)(lo + 1 + prng_below(&p, 3));
        bool is_grant = prng_chance(&p, 1, 3);
        f->user = "root";
        if (is_grant) {
            assert_int_equal(grant_perm(f, "s", 1, slice_make(&lo, 1), slice_make(&hi, 1)), 0);
            for (unsigned k = lo; k < hi && k - 'a' < KEYS; k++) {
                is_writable[k - 'a'] = true;
            }
        }
        f->user = "v";
        for (unsigned k = 0; k < KEYS; k++) {
            char key[2] = {(char)('a' + k), 0};
            assert_int_equal(put(f, key), is_writable[k] ? 0 : ERR_RPC_PERMISSION_DENIED);
        }
        unsigned from = (unsigned)prng_below(&p, KEYS), to = (unsigned)prng_below(&p, KEYS + 1);
        bool is_all = true;
        for (unsigned k = from; k < to; k++) {
            is_all = is_all && is_writable[k];
        }
        assert_int_equal(authorize_lease_with_keys(f, from, to),
                         is_all ? 0 : ERR_RPC_PERMISSION_DENIED);
        if (from < to) {
            char key[2] = {(char)('a' + from), 0}, end[2] = {(char)('a' + to), 0};
            assert_int_equal(do_delete(f, key, end, false), is_all ? 0 : ERR_RPC_PERMISSION_DENIED);
        }
    }
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(auth_responses_are_encoded_correctly),
        TEST(only_root_manages_users_and_roles),
        TEST(writes_require_permission),
        TEST(lease_requires_access_to_its_keys),
        TEST(txn_requires_access_to_all_keys),
        TEST(txns_that_etcd_releases_disagree_on_are_rejected),
        TEST(regrant_in_a_large_role_matches_etcd),
        TEST(random_permissions_match_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
