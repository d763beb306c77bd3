/* SPDX-License-Identifier: Apache-2.0
 *
 * etcdserverpb.Auth (client-api 2.6.2), except for the methods that need bcrypt (login.c).
 *
 * Every authorized request, including reads, goes through the Raft log in the caller's name and is
 * checked again when it is applied. Requests are re-encoded as in etcd; see kv.c. Strings that are
 * not UTF-8 are rejected, because applying them crashes an etcd 3.7 member.
 */
#include "base/utf8.h"
#include "service/internal.h"

enum { FIELDS_MAX = 4 };
enum field_kind { FIELD_NONE, FIELD_TEXT, FIELD_BYTES, FIELD_PERM };

struct auth_rpc {
    const char *name;
    uint32_t entry_field;
    enum field_kind fields[FIELDS_MAX]; /* fields[i] describes field number i + 1 */
};

static const struct auth_rpc rpcs[] = {
    {"AuthEnable", WIRE_INTERNAL_AUTH_ENABLE, {FIELD_NONE}},
    {"AuthDisable", WIRE_INTERNAL_AUTH_DISABLE, {FIELD_NONE}},
    {"AuthStatus", WIRE_INTERNAL_AUTH_STATUS, {FIELD_NONE}},
    {"UserDelete", WIRE_INTERNAL_AUTH_USER_DELETE, {FIELD_TEXT}},
    {"UserGet", WIRE_INTERNAL_AUTH_USER_GET, {FIELD_TEXT}},
    {"UserGrantRole", WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, {FIELD_TEXT, FIELD_TEXT}},
    {"UserRevokeRole", WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE, {FIELD_TEXT, FIELD_TEXT}},
    {"UserList", WIRE_INTERNAL_AUTH_USER_LIST, {FIELD_NONE}},
    {"RoleList", WIRE_INTERNAL_AUTH_ROLE_LIST, {FIELD_NONE}},
    {"RoleAdd", WIRE_INTERNAL_AUTH_ROLE_ADD, {FIELD_TEXT}},
    {"RoleDelete", WIRE_INTERNAL_AUTH_ROLE_DELETE, {FIELD_TEXT}},
    {"RoleGet", WIRE_INTERNAL_AUTH_ROLE_GET, {FIELD_TEXT}},
    {"RoleGrantPermission", WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION, {FIELD_TEXT, FIELD_PERM}},
    {"RoleRevokePermission",
     WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION,
     {FIELD_TEXT, FIELD_BYTES, FIELD_BYTES}},
};

static const struct auth_rpc *rpc_of(const struct grpc_call *call)
{
    const char *name = grpc_call_method(call)->name;
    for (size_t i = 0; i < ARRAY_LEN(rpcs); i++) {
        if (strcmp(rpcs[i].name, name) == 0) {
            return &rpcs[i];
        }
    }
    ensure(false);
    return NULL;
}

/* ---- requests ---- */

/* The last value of each field of a request. */
struct fields {
    struct slice text[FIELDS_MAX]; /* data is NULL if the field is absent */
    struct buf perm; /* all occurrences of the permission, concatenated to merge them */
};

static int field_store(const struct auth_rpc *rpc, const struct wire_scan *s, struct fields *f)
{
    enum field_kind kind = rpc->fields[s->field - 1];
    if (kind == FIELD_TEXT && !utf8_valid(s->bytes.data, s->bytes.len)) {
        return ERR_MALFORMED;
    }
    f->text[s->field - 1] = s->bytes.data != NULL ? s->bytes : SLICE_LIT("");
    if (kind == FIELD_PERM) {
        buf_append_slice(&f->perm, s->bytes);
    }
    return 0;
}

static int fields_decode(const struct auth_rpc *rpc, struct slice msg, struct fields *f)
{
    struct wire_scan s;
    int err = 0;
    for (wire_scan_init(&s, msg); err == 0 && wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field >= 1 && s.field <= FIELDS_MAX) {
            err = field_store(rpc, &s, f);
        }
    }
    if (err != 0) {
        return err;
    }
    return s.err;
}

static int fields_encode(const struct auth_rpc *rpc, const struct fields *f, struct buf *out)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < FIELDS_MAX; i++) {
        if (rpc->fields[i] == FIELD_TEXT || rpc->fields[i] == FIELD_BYTES) {
            wire_append_bytes(out, i + 1, f->text[i]);
        } else if (rpc->fields[i] == FIELD_PERM && f->text[i].data != NULL) {
            size_t start = out->len;
            err = auth_perm_canonicalize(buf_slice(&f->perm), out);
            wire_close_message(out, start, i + 1);
        }
    }
    return err;
}

static void status_reply(struct service_call *sc)
{
    struct core *core = sc->service->core;
    wire_append_u64(&sc->response, 2, core_auth_is_enabled(core));
    wire_append_u64(&sc->response, 3, core_auth_revision(core));
    service_respond(sc);
}

/* Since etcd 3.7, AuthStatus needs no credentials. A linearizable read gives the same response as a
 * proposal, and anonymous callers cannot write to the log with it. */
static bool is_anonymous_status(struct grpc_call *call, const struct auth_rpc *rpc)
{
    return rpc->entry_field == WIRE_INTERNAL_AUTH_STATUS &&
           service_rules(grpc_call_service(call))->compat_version >= COMPAT_3_7 &&
           service_check_access(call, SERVICE_ANY_USER) == ERR_RPC_USER_EMPTY;
}

static int check_grant(struct service_call *sc, const struct auth_info *identity)
{
    struct slice role = SLICE_NULL, perm = SLICE_NULL;
    (void)identity;
    bool is_shadowed = service_bytes_field(sc->proposal.body, 1, &role) == 0 &&
                       service_bytes_field(sc->proposal.body, 2, &perm) == 0 &&
                       core_auth_is_grant_shadowed(sc->service->core, role, perm);
    return is_shadowed ? ERR_RPC_GRANT_SHADOWED : 0;
}

static void auth_on_message(struct grpc_call *call, struct slice msg)
{
    const struct auth_rpc *rpc = rpc_of(call);
    struct fields f = {{SLICE_NULL}};
    struct buf body = BUF_INIT;
    int err = fields_decode(rpc, msg, &f);
    if (err == 0) {
        err = fields_encode(rpc, &f, &body);
    }
    if (err != 0) {
        service_reject_malformed(call, err);
    } else if (rpc->entry_field == WIRE_INTERNAL_AUTH_ROLE_ADD &&
               f.text[0].len > AUTH_NAME_BYTES_MAX) {
        grpc_call_fail_code(call, GRPC_INVALID_ARGUMENT,
                            "role name is too long: use at most 32768 bytes");
    } else if (is_anonymous_status(call, rpc)) {
        service_call_submit(
            service_call_begin(grpc_call_service(call), call, CORE_BARRIER, status_reply));
    } else {
        struct service_call *sc =
            service_call_begin(grpc_call_service(call), call, CORE_PROPOSE, service_respond);
        sc->proposal.which = rpc->entry_field;
        sc->proposal.body = buf_slice(&body);
        sc->needs_read_index = rpc->entry_field == WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION;
        sc->check_cost = sc->needs_read_index ? check_grant : NULL;
        service_call_propose(sc); /* copies the body */
    }
    buf_deinit(&f.perm);
    buf_deinit(&body);
}

/* ---- methods ---- */

#define UNARY(name, message, cancel) SERVICE_UNARY("etcdserverpb.Auth", name, message, cancel)
#define PROPOSED(n) UNARY(n, auth_on_message, service_on_cancel)

static const struct grpc_method auth_methods[] = {
    PROPOSED("AuthEnable"),
    PROPOSED("AuthDisable"),
    PROPOSED("AuthStatus"),
    {.service = "etcdserverpb.Auth", /* any token is ignored */
     .name = "Authenticate",
     .kind = GRPC_KIND_UNARY,
     .on_message = authenticate_on_message,
     .on_cancel = login_on_cancel},
    UNARY("UserAdd", user_add_on_message, login_on_cancel),
    PROPOSED("UserGet"),
    PROPOSED("UserList"),
    PROPOSED("UserDelete"),
    UNARY("UserChangePassword", change_password_on_message, login_on_cancel),
    PROPOSED("UserGrantRole"),
    PROPOSED("UserRevokeRole"),
    PROPOSED("RoleAdd"),
    PROPOSED("RoleGet"),
    PROPOSED("RoleList"),
    PROPOSED("RoleDelete"),
    PROPOSED("RoleGrantPermission"),
    PROPOSED("RoleRevokePermission"),
};

void auth_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, auth_methods, ARRAY_LEN(auth_methods), s);
}
