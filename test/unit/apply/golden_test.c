/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the golden scripts for authorization in test/data/auth. test/data/README.md has the
 * commands.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>

#include "auth_fixture.h"
#include "test/lib/script_requests.h"

struct script_state {
    struct fixture *f;
    struct arena arena;
};

static void print_result(struct buf *out, int err)
{
    if (err != 0) {
        buf_printf(out, "error: %s\n", err_text(err));
    }
}

/* Prints the revision too, which shows that a rejected write changed nothing. */
static void print_write(const struct fixture *f, struct buf *out, int err)
{
    buf_printf(out, "rev=%" PRId64 "%s", mvcc_rev(f->store), err == 0 ? "\n" : " ");
    print_result(out, err);
}

/* ---- users and roles ---- */

static void cmd_as(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    const char *user = strcmp(cmd->args[0].key, "anonymous") == 0 ? "" : cmd->args[0].key;
    (void)out;
    s->f->user = arena_strndup(&s->arena, user, strlen(user));
    s->f->is_stale = script_has(cmd, "stale");
}

/* The requests whose fields are the command's arguments. */
static void cmd_names(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    static const char *const names[] = {
        "auth-enable", "auth-disable", "user-get", "user-delete", "grant-role",
        "revoke-role", "role-add",     "role-get", "role-delete", NULL};
    static const uint32_t requests[] = {
        WIRE_INTERNAL_AUTH_ENABLE,          WIRE_INTERNAL_AUTH_DISABLE,
        WIRE_INTERNAL_AUTH_USER_GET,        WIRE_INTERNAL_AUTH_USER_DELETE,
        WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE,
        WIRE_INTERNAL_AUTH_ROLE_ADD,        WIRE_INTERNAL_AUTH_ROLE_GET,
        WIRE_INTERNAL_AUTH_ROLE_DELETE};
    struct script_state *s = arg;
    print_result(out, run_string_fields(s->f, requests[script_choice(cmd, cmd->name, names)],
                                        cmd->arg_count > 0 ? cmd->args[0].key : NULL,
                                        cmd->arg_count > 1 ? cmd->args[1].key : NULL, NULL));
}

static void cmd_user_add(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    print_result(out, add_user(s->f, cmd->args[0].key));
}

static void cmd_grant_permission(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    static const char *const types[] = {"read", "write", "readwrite", NULL};
    struct script_state *s = arg;
    struct slice key = slice_cstr(cmd->args[2].key);
    print_result(out,
                 grant_perm(s->f, cmd->args[0].key, script_choice(cmd, cmd->args[1].key, types),
                            key, script_parse_end(&s->arena, cmd, key)));
}

static void cmd_revoke_permission(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    struct slice end = script_parse_end(&s->arena, cmd, slice_cstr(cmd->args[1].key));
    print_result(out, run_string_fields(s->f, WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION,
                                        cmd->args[0].key, cmd->args[1].key,
                                        arena_strndup(&s->arena, end.data, end.len)));
}

static void cmd_setup(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct fixture *f = ((struct script_state *)arg)->f;
    (void)cmd;
    print_result(out, add_user(f, "root"));
    print_result(out, add_user(f, "alice"));
    print_result(out, run_string_fields(f, WIRE_INTERNAL_AUTH_ROLE_ADD, "app", NULL, NULL));
    print_result(out,
                 run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "root", "root", NULL));
    print_result(out,
                 run_string_fields(f, WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "alice", "app", NULL));
    print_result(out, run_string_fields(f, WIRE_INTERNAL_AUTH_ENABLE, NULL, NULL, NULL));
    f->user = "root";
}

/* ---- keys and leases ---- */

/* A read is not a log entry. This is the check that core/read.c makes. */
static void cmd_get(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    const struct wire_range_req req = script_parse_get(&s->arena, cmd);
    bool is_known = s->f->user[0] != '\0';
    const struct auth_info caller = {slice_cstr(s->f->user),
                                     is_known ? auth_revision(s->f->auth) - s->f->is_stale : 0,
                                     is_known};
    print_result(out, auth_check_read(s->f->auth, &caller, req.key, req.range_end));
}

static void cmd_put(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    const struct wire_put_req req = script_parse_put(cmd);
    print_write(s->f, out, do_put(s->f, &req));
}

static void cmd_del(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    const struct wire_delete_req req = script_parse_del(&s->arena, cmd);
    struct buf body = BUF_INIT;
    wire_delete_req_encode(&body, &req);
    print_write(s->f, out, run(s->f, WIRE_INTERNAL_DELETE_RANGE, &body));
}

static void cmd_txn(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    const struct wire_txn_req req = script_parse_txn(&s->arena, cmd);
    print_write(s->f, out, do_txn(s->f, &req));
}

static void cmd_grant(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, (uint64_t)script_option(cmd, "ttl"));
    wire_append_u64(&body, 2, (uint64_t)script_number(cmd, cmd->args[0].key));
    print_result(out, run(s->f, WIRE_INTERNAL_LEASE_GRANT, &body));
}

static void cmd_revoke(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct script_state *s = arg;
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, (uint64_t)script_number(cmd, cmd->args[0].key));
    print_write(s->f, out, run(s->f, WIRE_INTERNAL_LEASE_REVOKE, &body));
}

static void handle(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    static const struct script_command commands[] = {
        {"setup", 0, "", cmd_setup},
        {"as", 1, "stale", cmd_as},
        {"auth-enable", 0, "", cmd_names},
        {"auth-disable", 0, "", cmd_names},
        {"user-add", 1, "", cmd_user_add},
        {"user-get", 1, "", cmd_names},
        {"user-delete", 1, "", cmd_names},
        {"grant-role", 2, "", cmd_names},
        {"revoke-role", 2, "", cmd_names},
        {"role-add", 1, "", cmd_names},
        {"role-get", 1, "", cmd_names},
        {"role-delete", 1, "", cmd_names},
        {"grant-permission", 3, "end prefix", cmd_grant_permission},
        {"revoke-permission", 2, "end prefix", cmd_revoke_permission},
        {"get", 1, "end prefix", cmd_get},
        {"put", 2, "lease prev-kv", cmd_put},
        {"del", 1, "end prefix prev-kv", cmd_del},
        {"txn", 0, "", cmd_txn},
        {"grant", 1, "ttl", cmd_grant},
        {"revoke", 1, "", cmd_revoke},
        {0},
    };
    script_dispatch(commands, arg, cmd, out);
}

static int run_script(const char *path, bool may_rewrite)
{
    void *fixture;
    (void)setup(&fixture);
    struct script_state s = {.f = fixture};
    arena_init(&s.arena, 0);
    int failures = script_run(path, may_rewrite, handle, &s);
    (void)teardown(&fixture);
    arena_deinit(&s.arena);
    return failures;
}

static void authorization_scripts(void **state)
{
    (void)state;
    assert_true(script_run_directory(SOURCE_ROOT "/test/data/auth", 7, true, run_script));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(authorization_scripts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
