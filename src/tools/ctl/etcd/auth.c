/* SPDX-License-Identifier: Apache-2.0
 *
 * The `auth`, `user` and `role` commands.
 */
#include <strings.h>

#include "base/gocompat.h"
#include "ctl/etcd/call.h"
#include "ctl/kv_req.h"
#include "cli/print_text.h"
#include "ctl/member_query.h"
#include "os/os.h"
#include "wire/conditions.pb-c.h"
#include "ctl/etcd/commands.h"

enum { PASSWORD_MAX = 1 << 20 };

#define ZERO_KEY slice_make("", 1)

#define CHANGE(name, type)                                                                         \
    CTL_METHOD("Auth", name, auth_##type), .flags = CTL_NO_TIMEOUT, .show = ctl_show_change
#define QUERY(name, type)                                                                          \
    CTL_METHOD("Auth", name, auth_##type), .flags = CTL_RETRYABLE | CTL_NO_TIMEOUT

CTL_SHOW(auth_status)
CTL_SHOW(user_list)
CTL_SHOW(role_list)

/* ---- auth ---- */

static int call_header_only(struct ctl *c, struct client *client, const char *method,
                            const ProtobufCMessage *req, const ProtobufCMessageDescriptor *desc)
{
    Etcdserverpb__AuthEnableResponse resp; /* all of these responses have only a header */
    return ctl_rpc_pb(c, client, method, 0, req, desc, &resp.base, NULL);
}

static int enable(struct ctl *c, struct client *client)
{
    Etcdserverpb__AuthEnableRequest req = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    return call_header_only(c, client, "/etcdserverpb.Auth/AuthEnable", &req.base,
                            &etcdserverpb__auth_enable_response__descriptor);
}

/* Creates the root role and grants it to the root user, which `auth enable` requires. */
static int create_root_role(struct ctl *c, struct client *client)
{
    Etcdserverpb__AuthRoleAddRequest role = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    role.name = ctl_cstr(c, SLICE_LIT("root"));
    grant.user = role.name;
    grant.role = role.name;
    int rc = call_header_only(c, client, "/etcdserverpb.Auth/RoleAdd", &role.base,
                              &etcdserverpb__auth_role_add_response__descriptor);
    if (rc != 0) {
        return rc;
    }
    return call_header_only(c, client, "/etcdserverpb.Auth/UserGrantRole", &grant.base,
                            &etcdserverpb__auth_user_grant_role_response__descriptor);
}

static bool role_has_permission(struct ctl *c, struct client *client, char *name)
{
    Etcdserverpb__AuthRoleGetRequest request = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
    Etcdserverpb__AuthRoleGetResponse r;
    request.role = name;
    return strcmp(name, "root") == 0 ||
           (ctl_rpc_pb(c, client, "/etcdserverpb.Auth/RoleGet", CTL_RETRYABLE, &request.base,
                       &etcdserverpb__auth_role_get_response__descriptor, &r.base, NULL) == 0 &&
            r.n_perm > 0);
}

static bool has_permission(struct ctl *c, struct client *client, struct slice user)
{
    Etcdserverpb__AuthUserGetRequest request = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
    Etcdserverpb__AuthUserGetResponse r;
    request.name = ctl_cstr(c, user);
    int rc = ctl_rpc_pb(c, client, "/etcdserverpb.Auth/UserGet", CTL_RETRYABLE, &request.base,
                        &etcdserverpb__auth_user_get_response__descriptor, &r.base, NULL);
    for (size_t i = 0; rc == 0 && i < r.n_roles; i++) {
        if (role_has_permission(c, client, r.roles[i])) {
            return true;
        }
    }
    return false;
}

/* Prints the member's connected certificates that have no permission. Returns true if one of them is not
 * the caller's, who can go on with --user. */
static bool locked_out_print(struct ctl *c, struct client *cluster, const Etcdserverpb__Member *m)
{
    Cairnpb__HealthStatusRequest request = CAIRNPB__HEALTH_STATUS_REQUEST__INIT;
    Cairnpb__HealthStatusResponse r = {0};
    struct client *client;
    bool has_others = false;
    if (ctl_connect_member(c, m, &client) == 0) {
        (void)!ctl_rpc_pb(c, client, "/cairnpb.Health/Status", CTL_RETRYABLE, &request.base,
                          &cairnpb__health_status_response__descriptor, &r.base, NULL);
        client_destroy(client);
    }
    if (!r.judges_itself) {
        buf_printf(&c->err, "Warning: %s did not list its clients, so some may be locked out.\n",
                   m->name);
    }
    for (size_t i = 0; i < r.n_certificates; i++) {
        struct slice name = wire_pb_slice(r.certificates[i]);
        if (!slice_equal_cstr(name, "root") && !has_permission(c, cluster, name)) {
            buf_append_cstr(&c->err, "The certificate ");
            gocompat_quote(&c->err, name);
            buf_printf(&c->err, " is connected to %s, but is not a user with a permission.\n",
                       m->name);
            has_others = has_others || !slice_equal(name, wire_pb_slice(r.caller));
        }
    }
    ctl_clear_failure(c);
    return has_others;
}

static int lockout_check(struct ctl *c, struct client *client)
{
    Etcdserverpb__MemberListResponse list;
    bool locks_out = false;
    int rc = ctl_fetch_members(c, client, &list);
    for (size_t i = 0; rc == 0 && i < list.n_members; i++) {
        locks_out |=
            list.members[i]->n_clienturls > 0 && locked_out_print(c, client, list.members[i]);
    }
    return !locks_out ? rc
                      : cli_fail(&c->fail, CLI_RC_ERROR,
                                 "authentication was not enabled, because it would lock out these "
                                 "clients. For each, run "
                                 "`cairnctl user add NAME --no-password` and `cairnctl user "
                                 "grant-role NAME ROLE`; kube-apiserver needs the role root. If "
                                 "they log in with a password, add --force");
}

int ctl_run_auth_enable(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct client *client;
    int rc = ctl_require_args(c, 0, "auth enable command does not accept any arguments");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    rc = c->is_etcd_name || c->tls.context == NULL || cli_bool(ctx, "force")
             ? 0
             : lockout_check(c, client);
    if (rc == 0) {
        rc = enable(c, client);
    }
    if (rc != 0 &&
        slice_equal_cstr(buf_slice(&c->error.desc), err_text(ERR_RPC_ROOT_ROLE_NOT_EXIST))) {
        rc = create_root_role(c, client);
        if (rc == 0) {
            rc = enable(c, client);
        }
    }
    if (rc == 0) {
        buf_append_cstr(&c->out, "Authentication Enabled\n");
    }
    client_destroy(client);
    return rc;
}

const struct ctl_call ctl_auth_disable = {
    CTL_METHOD("Auth", "AuthDisable", auth_disable),
    .arg_error = "auth disable command does not accept any arguments",
    .show = ctl_show_text,
    .text = "Authentication Disabled",
};

const struct ctl_call ctl_auth_status = {
    CTL_METHOD("Auth", "AuthStatus", auth_status),
    .flags = CTL_RETRYABLE,
    .arg_error = "auth status command does not accept any arguments",
    .show = show_auth_status,
};

/* ---- passwords ---- */

static int prompt_password_twice(struct ctl *c, const char *user, char **out)
{
    struct buf first = BUF_INIT;
    struct buf second = BUF_INIT;
    struct buf prompt = BUF_INIT;
    int rc = 0;
    buf_printf(&prompt, "Password of %s: ", user);
    int err = os_read_password(buf_cstr(&prompt), &first, PASSWORD_MAX);
    if (err == 0 && first.len == 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "empty password");
    } else if (err == 0) {
        buf_clear(&prompt);
        buf_printf(&prompt, "Type password of %s again for confirmation: ", user);
        err = os_read_password(buf_cstr(&prompt), &second, PASSWORD_MAX);
        if (err == 0 && !slice_equal(buf_slice(&first), buf_slice(&second))) {
            rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "given passwords are different");
        }
    }
    if (err != 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "failed to ask password: %s",
                      err == ERR_END ? "EOF" : err_text(err));
    }
    *out = ctl_cstr(c, buf_slice(&first));
    buf_deinit(&prompt);
    buf_deinit(&first);
    buf_deinit(&second);
    return rc;
}

/* Returns the first word of the next line of stdin. */
static char *word_from_stdin(struct ctl *c)
{
    struct buf line = BUF_INIT;
    (void)!os_read_line(&line, PASSWORD_MAX); /* end of input gives an empty password */
    struct slice word = gocompat_trim(buf_slice(&line));
    size_t n = 0;
    while (n < word.len && !gocompat_is_space(word.data[n])) {
        n++;
    }
    char *s = ctl_cstr(c, slice_make(word.data, n));
    buf_deinit(&line);
    return s;
}

static int read_password(struct ctl *c, const char *user, char **out)
{
    if (!cli_bool(c->cli, "interactive")) {
        *out = word_from_stdin(c);
        return 0;
    }
    return prompt_password_twice(c, user, out);
}

/* ---- users ---- */

/* Determines the name and password for `user add`, with the precedence of cli.md 2.4. */
static int add_credentials(struct ctl *c, char **user, char **password)
{
    struct slice arg = c->cli->args[0];
    struct slice flag = cli_text(c->cli, "new-user-password");
    const uint8_t *colon = arg.len == 0 ? NULL : memchr(arg.data, ':', arg.len);
    *user = ctl_cstr(c, arg);
    *password = ctl_cstr(c, flag);
    if (cli_bool(c->cli, "no-password")) {
        *password = ctl_cstr(c, SLICE_NULL);
        return 0;
    }
    if (flag.len > 0) {
        return 0;
    }
    if (colon == NULL) {
        return read_password(c, *user, password);
    }
    size_t n = (size_t)(colon - arg.data);
    *user = ctl_cstr(c, slice_make(arg.data, n));
    *password = ctl_cstr(c, slice_skip(arg, n + 1));
    return n > 0 ? 0 : cli_fail(&c->fail, CLI_RC_BAD_ARGS, "empty user name is not allowed");
}

static int fill_user_add(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__AuthUserAddRequest *req = x->req;
    req->options = arena_alloc(&c->cli->arena, sizeof(*req->options));
    authpb__user_add_options__init(req->options);
    req->options->no_password = cli_bool(c->cli, "no-password");
    return add_credentials(c, &req->name, &req->password);
}

const struct ctl_call ctl_user_add = {
    CHANGE("UserAdd", user_add),
    .arg_count = 1,
    .arg_error = "user add command requires user name as its argument",
    .fill = fill_user_add,
    .text = "User $1 created",
};

const struct ctl_call ctl_user_delete = {
    CHANGE("UserDelete", user_delete),
    .arg_count = 1,
    .arg_error = "user delete command requires user name as its argument",
    .text = "User $1 deleted",
};

static int fetch_role(struct ctl *c, struct client *client, char *role, struct buf *raw,
                      Etcdserverpb__AuthRoleGetResponse *resp)
{
    Etcdserverpb__AuthRoleGetRequest req = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
    req.role = role;
    return ctl_rpc_pb(c, client, "/etcdserverpb.Auth/RoleGet", CTL_RETRYABLE | CTL_NO_TIMEOUT,
                      &req.base, &etcdserverpb__auth_role_get_response__descriptor, &resp->base,
                      raw);
}

static int print_detail(struct ctl *c, struct client *client, const char *user,
                        const Etcdserverpb__AuthUserGetResponse *resp)
{
    int rc = 0;
    buf_printf(&c->out, "User: %s\n", user);
    for (size_t i = 0; i < resp->n_roles && rc == 0; i++) {
        struct buf raw = BUF_INIT;
        Etcdserverpb__AuthRoleGetResponse role;
        buf_append_byte(&c->out, '\n');
        rc = fetch_role(c, client, resp->roles[i], &raw, &role);
        if (rc == 0) {
            rc = ctl_print_status(
                c, print_role_get(&c->printer, buf_slice(&raw), resp->roles[i], &role));
        }
        buf_deinit(&raw);
    }
    return rc;
}

static int show_user_get(struct ctl *c, struct ctl_exchange *x)
{
    const Etcdserverpb__AuthUserGetRequest *req = x->req;
    return cli_bool(c->cli, "detail")
               ? print_detail(c, x->client, req->name, x->reply)
               : ctl_print_status(
                     c, print_user_get(&c->printer, buf_slice(&x->raw), req->name, x->reply));
}

const struct ctl_call ctl_user_get = {
    QUERY("UserGet", user_get),
    .arg_count = 1,
    .arg_error = "user get command requires user name as its argument",
    .show = show_user_get,
};

const struct ctl_call ctl_user_list = {
    QUERY("UserList", user_list),
    .arg_error = "user list command requires no arguments",
    .show = show_user_list,
};

static int fill_user_passwd(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__AuthUserChangePasswordRequest *req = x->req;
    return read_password(c, req->name, &req->password);
}

const struct ctl_call ctl_user_passwd = {
    CHANGE("UserChangePassword", user_change_password),
    .arg_count = 1,
    .arg_error = "user passwd command requires user name as its argument",
    .fill = fill_user_passwd,
    .text = "Password updated",
};

const struct ctl_call ctl_user_grant_role = {
    CHANGE("UserGrantRole", user_grant_role),
    .arg_count = 2,
    .arg_error = "user grant command requires user name and role name as its argument",
    .text = "Role $2 is granted to user $1",
};

const struct ctl_call ctl_user_revoke_role = {
    CHANGE("UserRevokeRole", user_revoke_role),
    .arg_count = 2,
    .arg_error = "user revoke-role requires user name and role name as its argument",
    .text = "Role $2 is revoked from user $1",
};

/* ---- roles ---- */

const struct ctl_call ctl_role_add = {
    CHANGE("RoleAdd", role_add),
    .arg_count = 1,
    .arg_error = "role add command requires role name as its argument",
    .text = "Role $1 created",
};

const struct ctl_call ctl_role_delete = {
    CHANGE("RoleDelete", role_delete),
    .arg_count = 1,
    .arg_error = "role delete command requires role name as its argument",
    .text = "Role $1 deleted",
};

static int show_role_get(struct ctl *c, struct ctl_exchange *x)
{
    const Etcdserverpb__AuthRoleGetRequest *req = x->req;
    return ctl_print_status(c,
                            print_role_get(&c->printer, buf_slice(&x->raw), req->role, x->reply));
}

const struct ctl_call ctl_role_get = {
    QUERY("RoleGet", role_get),
    .arg_count = 1,
    .arg_error = "role get command requires role name as its argument",
    .show = show_role_get,
};

const struct ctl_call ctl_role_list = {
    QUERY("RoleList", role_list),
    .arg_error = "role list command requires no arguments",
    .show = show_role_list,
};

/* Parses KEY [END] of grant-permission and revoke-permission. */
static int permission_range(struct ctl *c, const struct slice *args, size_t count,
                            struct slice *key, struct slice *end)
{
    bool is_prefix = cli_bool(c->cli, "prefix");
    bool is_from = cli_bool(c->cli, "from-key");
    *key = args[0];
    *end = SLICE_NULL;
    if (is_prefix && is_from && (count == 1 || key->len == 0)) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "--from-key and --prefix flags are mutually exclusive");
    }
    if (key->len == 0) {
        *key = ZERO_KEY;
        *end = is_prefix || is_from ? ZERO_KEY : SLICE_NULL;
    } else if (count > 1 && (is_prefix || is_from)) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "unexpected endkey argument with --%s flag",
                        is_prefix ? "prefix" : "from-key");
    } else if (count > 1) {
        *end = args[1];
    } else if (is_prefix) {
        *end = ctl_prefix_end(&c->cli->arena, *key);
    } else if (is_from) {
        *end = ZERO_KEY;
    }
    return 0;
}

static int fill_role_grant(struct ctl *c, struct ctl_exchange *x)
{
    static const char *const types[] = {"READ", "WRITE", "READWRITE"};
    const struct cli_ctx *cli = c->cli;
    Etcdserverpb__AuthRoleGrantPermissionRequest *req = x->req;
    struct slice key, end;
    if (cli->arg_count < 3) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "role grant command requires role name, permission type, and key [endkey] "
                        "as its argument");
    }
    const char *type = ctl_cstr(c, cli->args[1]);
    size_t i = 0;
    while (i < ARRAY_LEN(types) && strcasecmp(types[i], type) != 0) {
        i++;
    }
    if (i == ARRAY_LEN(types)) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "invalid permission type: %s", type);
    }
    int rc = permission_range(c, cli->args + 2, cli->arg_count - 2, &key, &end);
    if (rc != 0) {
        return rc;
    }
    req->name = ctl_cstr(c, cli->args[0]);
    req->perm = arena_alloc(&c->cli->arena, sizeof(*req->perm));
    authpb__permission__init(req->perm);
    req->perm->permtype = (Authpb__Permission__Type)i;
    req->perm->key = wire_pb_bytes(key);
    req->perm->range_end = wire_pb_bytes(end);
    return 0;
}

const struct ctl_call ctl_role_grant = {
    CHANGE("RoleGrantPermission", role_grant_permission),
    .fill = fill_role_grant,
    .text = "Role $1 updated",
};

static int fill_role_revoke(struct ctl *c, struct ctl_exchange *x)
{
    const struct cli_ctx *cli = c->cli;
    Etcdserverpb__AuthRoleRevokePermissionRequest *req = x->req;
    struct slice key, end;
    if (cli->arg_count < 2) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "role revoke-permission command requires role name and key [endkey] as its "
                        "argument");
    }
    int rc = permission_range(c, cli->args + 1, cli->arg_count - 1, &key, &end);
    if (rc == 0) {
        req->role = ctl_cstr(c, cli->args[0]);
        req->key = wire_pb_bytes(key);
        req->range_end = wire_pb_bytes(end);
    }
    return rc;
}

static int show_role_revoke(struct ctl *c, struct ctl_exchange *x)
{
    const Etcdserverpb__AuthRoleRevokePermissionRequest *req = x->req;
    const Etcdserverpb__AuthRoleRevokePermissionResponse *r = x->reply;
    struct slice end = wire_pb_slice(req->range_end);
    struct buf text = BUF_INIT;
    buf_append_cstr(&text, end.len == 0 ? "Permission of key " : "Permission of range [");
    buf_append_slice(&text, c->cli->args[1]);
    if (slice_equal(end, ZERO_KEY)) {
        buf_append_cstr(&text, ", <open ended>");
    } else if (end.len > 0) {
        buf_append_cstr(&text, ", ");
        buf_append_slice(&text, end);
        buf_append_byte(&text, ')');
    }
    buf_printf(&text, " is revoked from role %s", req->role);
    int err = print_change(&c->printer, buf_slice(&x->raw), &r->base, r->header, buf_cstr(&text));
    buf_deinit(&text);
    return ctl_print_status(c, err);
}

const struct ctl_call ctl_role_revoke = {
    CTL_METHOD("Auth", "RoleRevokePermission", auth_role_revoke_permission),
    .flags = CTL_NO_TIMEOUT,
    .fill = fill_role_revoke,
    .show = show_role_revoke,
};
