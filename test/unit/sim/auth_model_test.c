/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests the auth reference model against hand-computed results (client-api 2.6).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "sim/checkers/auth_model.h"
#include "test/unit/sim/tests.h"

#define HASH "JDJhJDA0JA==" /* base64 of "$2a$04$" */

static struct auth_model *model;
static raft_index next;

static int setup(void **state)
{
    (void)state;
    model = auth_model_create();
    next = 1;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    auth_model_destroy(model);
    return 0;
}

/* Applies a request whose fields 1, 2 and 4 are name, role and password hash. */
static int change(uint32_t which, const char *name, const char *role, const char *hash)
{
    struct buf body = BUF_INIT;
    wire_append_bytes(&body, 1, slice_cstr(name));
    wire_append_bytes(&body, 2, slice_cstr(role));
    wire_append_bytes(&body, 4, slice_cstr(hash));
    int err = auth_model_change(model, next++, which, buf_slice(&body));
    buf_deinit(&body);
    return err;
}

static int grant(const char *role, uint64_t type, const char *key, struct slice range_end)
{
    struct buf body = BUF_INIT, perm = BUF_INIT;
    wire_append_u64(&perm, 1, type);
    wire_append_bytes(&perm, 2, slice_cstr(key));
    wire_append_bytes(&perm, 3, range_end);
    wire_append_bytes(&body, 1, slice_cstr(role));
    wire_append_message(&body, 2, buf_slice(&perm));
    int err = auth_model_change(model, next++, WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION,
                                buf_slice(&body));
    buf_deinit(&body);
    buf_deinit(&perm);
    return err;
}

static void enable_auth(void)
{
    assert_int_equal(change(WIRE_INTERNAL_AUTH_ENABLE, "", "", ""), ERR_RPC_ROOT_USER_NOT_EXIST);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_ADD, "root", "", HASH), 0);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_ENABLE, "", "", ""), ERR_RPC_ROOT_ROLE_NOT_EXIST);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "root", "root", ""), 0);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_ENABLE, "", "", ""), 0);
    assert_int_equal(auth_model_current(model)->revision, 3);
}

static int check_read(const char *key, const char *range_end)
{
    const struct auth_state *s = auth_model_current(model);
    const struct auth_model_identity sue = {1, s->revision};
    return auth_state_check_range(s, sue, AUTH_MODEL_READ, slice_cstr(key), slice_cstr(range_end));
}

static void adjacent_permissions_cover_a_range(void **state)
{
    (void)state;
    enable_auth();
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_ADD, "sue", "", HASH), 0);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_ROLE_ADD, "see", "", ""), 0);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "sue", "see", ""), 0);
    assert_int_equal(check_read("b", ""), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(grant("see", AUTH_MODEL_READ, "b", SLICE_LIT("d")), 0);
    assert_int_equal(grant("see", AUTH_MODEL_READWRITE, "d", SLICE_LIT("f")), 0);
    assert_int_equal(grant("see", AUTH_MODEL_WRITE, "f", SLICE_LIT("h")), 0);
    assert_int_equal(grant("see", AUTH_MODEL_READ, "x", SLICE_NULL), 0);
    assert_int_equal(check_read("b", "f"), 0);
    assert_int_equal(check_read("c", "e"), 0);
    assert_int_equal(check_read("b", "g"), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(check_read("a", "c"), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(check_read("x", ""), 0);
    assert_int_equal(check_read("x", "y"), ERR_RPC_PERMISSION_DENIED);
    assert_int_equal(grant("see", AUTH_MODEL_READ, "x", SLICE_LIT("\0")), 0);
    assert_int_equal(check_read("x", "y"), 0);
}

static void disable_and_password_change_revoke_tokens(void **state)
{
    (void)state;
    enable_auth();
    const struct auth_token t = {0, next++};
    struct auth_model_identity identity;
    assert_int_equal(auth_state_identify(auth_model_current(model), t, &identity), 0);
    assert_int_equal(identity.user, 0);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_DISABLE, "", "", ""), 0);
    assert_int_equal(auth_state_identify(auth_model_current(model), t, &identity), 0);
    assert_int_equal(identity.user, AUTH_MODEL_NONE);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_ENABLE, "", "", ""), 0);
    assert_int_equal(auth_state_identify(auth_model_current(model), t, &identity),
                     ERR_RPC_INVALID_AUTH_TOKEN);
    assert_int_equal(auth_state_identify(auth_model_at(model, t.login), t, &identity), 0);
    const struct auth_token later = {0, next++};
    assert_int_equal(auth_state_identify(auth_model_current(model), later, &identity), 0);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD, "root", "", ""), 0);
    assert_int_equal(auth_state_identify(auth_model_current(model), later, &identity),
                     ERR_RPC_INVALID_AUTH_TOKEN);
}

static void rejected_requests_change_nothing(void **state)
{
    (void)state;
    enable_auth();
    size_t count = auth_model_count(model);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_DELETE, "root", "", ""),
                     ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE, "root", "root", ""),
                     ERR_RPC_INVALID_AUTH_MGMT);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_ADD, "root", "", HASH), ERR_RPC_USER_EXISTS);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "root", "see", ""),
                     ERR_RPC_ROLE_NOT_FOUND);
    assert_int_equal(change(WIRE_INTERNAL_AUTH_USER_ADD, "x", "", HASH), ERR_INVALID);
    assert_int_equal(auth_model_count(model), count);
}

int sim_auth_model_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(adjacent_permissions_cover_a_range, setup, teardown),
        cmocka_unit_test_setup_teardown(disable_and_password_change_revoke_tokens, setup, teardown),
        cmocka_unit_test_setup_teardown(rejected_requests_change_nothing, setup, teardown),
    };
    return cmocka_run_group_tests_name("auth_model", tests, NULL, NULL);
}
