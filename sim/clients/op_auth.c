/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/clients/op_auth.h"

#include <inttypes.h>
#include <stdlib.h>

#include "auth/password.h"
#include "sim/clients/auth_client.h"
#include "sim/checkers/authz.h"

enum { PASSWORDS = 3, PERMS_MANY = 12, ENABLE_AT_REVISION = 20 };

/* ---- request generation ---- */

struct change {
    const char *method;
    uint32_t which;
    unsigned weight;
};

enum change_kind {
    ENABLE,
    DISABLE,
    USER_ADD,
    USER_DELETE,
    USER_GET,
    PASSWORD,
    ROLE_GRANT,
    ROLE_REVOKE,
    ROLE_ADD,
    ROLE_DELETE,
    ROLE_GET,
    PERM_GRANT,
    PERM_REVOKE,
    CHANGE_COUNT
};

#define AUTH "/etcdserverpb.Auth/"
static const struct change changes[CHANGE_COUNT] = {
    [ENABLE] = {AUTH "AuthEnable", WIRE_INTERNAL_AUTH_ENABLE, 1},
    [DISABLE] = {AUTH "AuthDisable", WIRE_INTERNAL_AUTH_DISABLE, 1},
    [USER_ADD] = {AUTH "UserAdd", WIRE_INTERNAL_AUTH_USER_ADD, 6},
    [USER_DELETE] = {AUTH "UserDelete", WIRE_INTERNAL_AUTH_USER_DELETE, 2},
    [USER_GET] = {AUTH "UserGet", WIRE_INTERNAL_AUTH_USER_GET, 2},
    [PASSWORD] = {AUTH "UserChangePassword", WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD, 4},
    [ROLE_GRANT] = {AUTH "UserGrantRole", WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, 12},
    [ROLE_REVOKE] = {AUTH "UserRevokeRole", WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE, 3},
    [ROLE_ADD] = {AUTH "RoleAdd", WIRE_INTERNAL_AUTH_ROLE_ADD, 6},
    [ROLE_DELETE] = {AUTH "RoleDelete", WIRE_INTERNAL_AUTH_ROLE_DELETE, 1},
    [ROLE_GET] = {AUTH "RoleGet", WIRE_INTERNAL_AUTH_ROLE_GET, 2},
    [PERM_GRANT] = {AUTH "RoleGrantPermission", WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION, 12},
    [PERM_REVOKE] = {AUTH "RoleRevokePermission", WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION, 6},
};

static enum change_kind change_draw(struct run *r)
{
    const struct auth_state *s = auth_model_current(model_auth(r->model));
    unsigned sum = 0, at = 0;
    /* the next step toward enabling authentication */
    if (!s->is_enabled && run_chance(r, 30)) {
        if (!s->users[0].exists) {
            return USER_ADD;
        }
        if ((s->users[0].roles & 1) == 0) {
            return ROLE_GRANT;
        }
        if (s->revision >= ENABLE_AT_REVISION) {
            return ENABLE;
        }
        return PERM_GRANT;
    }
    for (int i = 0; i < CHANGE_COUNT; i++) {
        sum += changes[i].weight;
    }
    uint64_t left = prng_below(&r->prng, sum);
    for (; left >= changes[at].weight; at++) {
        left -= changes[at].weight;
    }
    return (enum change_kind)at;
}

/* Appends the last password requested for this user, which is probably the current one. */
static void password_append(struct run *r, struct run_op *op, uint32_t field, int user)
{
    (void)snprintf(op->password, sizeof(op->password), "pass%u", r->passwords[user]);
    wire_append_bytes(&op->message, field, slice_cstr(op->password));
}

static void range_append(struct run *r, struct buf *out, uint32_t field)
{
    unsigned from = (unsigned)prng_below(&r->prng, r->o.keys);
    char key[16] = "k", end[16] = "l";
    size_t end_len = 1;
    if (run_chance(r, 60)) {
        (void)snprintf(key, sizeof(key), "k%03u", from);
        end_len = (size_t)snprintf(end, sizeof(end), "k%03u",
                                   from + 1 + (unsigned)prng_below(&r->prng, r->o.keys));
        end_len = run_chance(r, 40) ? 0 : end_len;
    } else if (run_chance(r, 30)) {
        end[0] = 0; /* unbounded range */
    }
    wire_append_bytes(out, field, slice_cstr(key));
    wire_append_bytes(out, field + 1, slice_make(end, end_len));
}

static void perm_grant_draw(struct run *r, struct run_op *op)
{
    struct buf perm = BUF_INIT;
    wire_append_u64(&perm, 1, prng_below(&r->prng, 3));
    range_append(r, &perm, 2);
    wire_append_message(&op->message, 2, buf_slice(&perm));
    buf_deinit(&perm);
}

/* Chooses one of the role's permissions, if it has any. */
static void perm_revoke_draw(struct run *r, struct run_op *op, const struct auth_model_role *role)
{
    if (role->perm_count == 0) {
        range_append(r, &op->message, 2);
        return;
    }
    const struct auth_model_perm *p = &role->perms[prng_below(&r->prng, role->perm_count)];
    wire_append_bytes(&op->message, 2, p->key);
    wire_append_bytes(&op->message, 3, p->end);
}

static void role_change_draw(struct run *r, struct run_op *op, enum change_kind kind)
{
    size_t at = prng_below(&r->prng, AUTH_MODEL_ROLES);
    const struct auth_model_role *role = &auth_model_current(model_auth(r->model))->roles[at];
    wire_append_bytes(&op->message, 1, slice_cstr(AUTH_MODEL_ROLE[at]));
    if (kind == PERM_GRANT && role->perm_count < PERMS_MANY) {
        perm_grant_draw(r, op);
    } else if (kind == PERM_GRANT || kind == PERM_REVOKE) {
        op->method = changes[PERM_REVOKE].method;
        op->which = changes[PERM_REVOKE].which;
        perm_revoke_draw(r, op, role);
    }
}

static void user_change_draw(struct run *r, struct run_op *op, enum change_kind kind)
{
    const struct auth_state *s = auth_model_current(model_auth(r->model));
    bool is_root = !s->is_enabled && run_chance(r, 60);
    size_t user = is_root ? 0 : prng_below(&r->prng, AUTH_MODEL_USERS);
    size_t role = is_root ? 0 : prng_below(&r->prng, AUTH_MODEL_ROLES);
    wire_append_bytes(&op->message, 1, slice_cstr(AUTH_MODEL_USER[user]));
    if (kind == ROLE_GRANT || kind == ROLE_REVOKE) {
        wire_append_bytes(&op->message, 2, slice_cstr(AUTH_MODEL_ROLE[role]));
    } else if (kind == USER_ADD || kind == PASSWORD) {
        r->passwords[user] = (unsigned)prng_below(&r->prng, PASSWORDS);
        password_append(r, op, 2, (int)user);
    }
}

void auth_op_draw(struct run *r, struct run_op *op)
{
    enum change_kind kind = change_draw(r);
    op->method = changes[kind].method;
    op->which = changes[kind].which;
    if (kind >= ROLE_ADD) {
        role_change_draw(r, op, kind);
    } else if (kind > DISABLE) {
        user_change_draw(r, op, kind);
    }
}

/* Favors root, so that the workload can keep changing users and roles. */
void login_draw(struct run *r, struct run_op *op)
{
    op->auth.token = (struct run_token){.info = {.user = AUTH_MODEL_NONE}};
    op->user = run_chance(r, 40) ? 0 : (int)prng_below(&r->prng, AUTH_MODEL_USERS);
    op->method = AUTH "Authenticate";
    op->which = WIRE_INTERNAL_AUTHENTICATE;
    wire_append_bytes(&op->message, 1, slice_cstr(AUTH_MODEL_USER[op->user]));
    password_append(r, op, 2, op->user);
}

/* ---- response checks ---- */

static void fail_check(struct run *r, const struct run_op *op, const char *what, int err)
{
    const struct auth_state *s = auth_model_current(model_auth(r->model));
    int user = op->auth.token.info.user;
    run_fail(r,
             "auth: %s %u of client %u (key %s end %s) as %s: %s: %s (sent at index %" PRIu64
             ", now %" PRIu64 "; token of %" PRIu64 "; auth revision %" PRIu64 ", %s)",
             op_name(op->kind), op->number, op->client, op->key, op->end,
             user == AUTH_MODEL_NONE ? "(none)" : AUTH_MODEL_USER[user], what, err_text(err),
             op->auth.commit_index, model_index(r->model), op->auth.token.info.login, s->revision,
             s->is_enabled ? "on" : "off");
}

/* Finds the entry of this request and user that had the result `err`. */
static const struct auth_outcome *find_outcome(const struct run *r, const struct run_op *op,
                                               int err)
{
    const struct auth_model *m = model_auth(r->model);
    struct auth_outcome pattern = {.which = op->which,
                                   .user = op->auth.token.info.user,
                                   .digest = auth_model_digest(op->which, buf_slice(&op->message)),
                                   .err = err};
    const struct auth_outcome *o = auth_model_find(m, op->auth.commit_index, &pattern);
    if (o == NULL) { /* the proposer may have seen authentication as disabled */
        pattern.user = AUTH_MODEL_NONE;
        o = auth_model_find(m, op->auth.commit_index, &pattern);
    }
    return o;
}

/* The authorization that a member performs against its local state. */
static int authorize_locally(void *arg, const struct auth_state *s,
                             struct auth_model_identity identity)
{
    const struct run_op *op = arg;
    const struct authz p = {op->run->model, s, identity, 0};
    switch (op->kind) {
    case OP_GET:
        return auth_state_check_range(s, identity, AUTH_MODEL_READ, slice_cstr(op->key),
                                      slice_cstr(op->end));
    case OP_TXN: return authz_txn(&p, &op->txn);
    case OP_COMPACT: return auth_state_check_root(s, identity);
    case OP_GRANT:
    case OP_REVOKE:
    case OP_KEEPALIVE: return auth_state_check_authenticated(s, identity);
    case OP_LOGIN:
    case OP_PUT:
    case OP_DELETE:
    case OP_AUTH:
    case OP_COUNT:
    default: return 0;
    }
}

static bool is_valid_local_result(const struct run *r, struct run_op *op, int64_t rev, int err)
{
    bool is_read = op->kind == OP_GET || (op->kind == OP_TXN && op->which == 0);
    const struct auth_client_query q = {.authorize = authorize_locally,
                                        .arg = op,
                                        .min_index = is_read && !op->is_serializable
                                                         ? op->auth.commit_index
                                                         : auth_client_applied_index(&op->auth),
                                        .rev = rev};
    return auth_client_result_is_valid(r, &op->auth, &q, err);
}

/* True for reads, and for requests that are also authorized before they are proposed. */
static bool is_authorized_locally(const struct run_op *op)
{
    return op->which == 0 || op->kind == OP_COMPACT || op->kind == OP_GRANT ||
           op->kind == OP_REVOKE;
}

void auth_op_check_success(struct run *r, struct run_op *op, int64_t rev)
{
    if (op->which != 0 && find_outcome(r, op, 0) == NULL) {
        fail_check(r, op, "acknowledged without a matching entry", 0);
    }
    if (is_authorized_locally(op) && !is_valid_local_result(r, op, rev, 0)) {
        fail_check(r, op, "succeeded without permission", 0);
    }
}

static bool is_auth_err(int err)
{
    return (err <= ERR_RPC_ROOT_USER_NOT_EXIST && err >= ERR_RPC_AUTH_OLD_REVISION) ||
           err == ERR_RPC_NO_PASSWORD_USER;
}

/* ---- logins: the password is verified first, then the login is proposed ---- */

/* Caches the result: bcrypt is slow, and most candidate states have the same hash. */
static bool password_matches(struct run_op *op, struct slice hash)
{
    if (op->hash.data != hash.data) {
        op->hash = hash;
        op->password_matches = auth_password_verify(hash, slice_cstr(op->password));
    }
    return op->password_matches;
}

static int authenticate(void *arg, const struct auth_state *s, struct auth_model_identity identity)
{
    struct run_op *op = arg;
    const struct auth_model_user *u = &s->users[op->user];
    (void)identity;
    if (!s->is_enabled) {
        return ERR_RPC_AUTH_NOT_ENABLED;
    }
    if (!u->exists) {
        return ERR_RPC_AUTH_FAILED;
    }
    if (u->has_no_password) {
        return ERR_RPC_NO_PASSWORD_USER;
    }
    return password_matches(op, u->hash) ? 0 : ERR_RPC_AUTH_FAILED;
}

void login_check_response(struct run *r, struct run_op *op, struct slice response)
{
    struct run_token t = {.info = {.user = op->user}};
    const struct auth_outcome *o = find_outcome(r, op, 0);
    struct wire_scan s;
    for (wire_scan_init(&s, response); wire_scan_next(&s);) {
        if (s.field == 2 && s.type == WIRE_LEN && s.bytes.len < sizeof(t.text)) {
            memcpy(t.text, s.bytes.data, s.bytes.len);
        }
    }
    const char *dot = strchr(t.text, '.');
    t.info.login = dot != NULL ? strtoull(dot + 1, NULL, 10) + 1 : 0;
    if (o == NULL || t.info.login < o->index || t.info.login > model_index(r->model)) {
        fail_check(r, op, "token without a login entry", 0);
        return;
    }
    const struct auth_state *at = auth_model_at(model_auth(r->model), t.info.login);
    int err = authenticate(op, at, (struct auth_model_identity){AUTH_MODEL_NONE, 0});
    if (err != 0) {
        fail_check(r, op, "token issued despite", err);
    }
    tokens_add(r, &t);
}

/* ---- rejections ---- */

/* The lease's keys at that time are unknown, so any user except root may be denied. */
static int deny_unless_root(void *arg, const struct auth_state *s,
                            struct auth_model_identity identity)
{
    (void)arg;
    return auth_state_check_root(s, identity) != 0 ? ERR_RPC_PERMISSION_DENIED : 0;
}

struct proposal_query {
    const struct run_op *op;
    int lease_verdict;
};

static int authorize_proposal(void *arg, const struct auth_state *s,
                              struct auth_model_identity identity)
{
    const struct proposal_query *q = arg;
    const struct authz p = {NULL, s, identity, q->lease_verdict};
    const struct wire_internal req = {.which = q->op->which, .body = buf_slice(&q->op->message)};
    struct arena scratch;
    arena_init(&scratch, 0);
    int err = authz_request(&p, &scratch, &req);
    arena_deinit(&scratch);
    if (err != 0) {
        return err;
    }
    return auth_state_check_authenticated(s, identity);
}

/* A proposal may be rejected without an entry only in a state that is at least as new as the
 * request: a lagging member must not reject what was granted earlier. The keys of a lease at that
 * time are unknown, so both results of the lease check are tried. */
static bool is_rejected_linearizably(const struct run *r, const struct run_op *op, int err)
{
    struct proposal_query query = {.op = op};
    const struct auth_client_query q = {
        .authorize = authorize_proposal, .arg = &query, .min_index = op->auth.commit_index};
    if (auth_client_result_is_valid(r, &op->auth, &q, err)) {
        return true;
    }
    query.lease_verdict = ERR_RPC_PERMISSION_DENIED;
    return auth_client_result_is_valid(r, &op->auth, &q, err);
}

static bool is_valid_rejection(const struct run *r, struct run_op *op, int err)
{
    struct auth_client_query q = {
        .authorize = authenticate, .arg = op, .min_index = op->auth.commit_index};
    if (op->which != 0 && find_outcome(r, op, err) != NULL) {
        return true;
    }
    if (op->which != 0 && op->kind != OP_LOGIN && is_rejected_linearizably(r, op, err)) {
        return true;
    }
    if (op->kind == OP_KEEPALIVE && err == ERR_RPC_PERMISSION_DENIED) {
        q.authorize = deny_unless_root;
        q.min_index = auth_client_applied_index(&op->auth);
    } else if (op->kind != OP_LOGIN) {
        bool is_early = err == ERR_RPC_INVALID_AUTH_TOKEN; /* checked before any proposal */
        return (is_early || is_authorized_locally(op)) && is_valid_local_result(r, op, 0, err);
    }
    return auth_client_result_is_valid(r, &op->auth, &q, err);
}

bool auth_op_check_error(struct run *r, struct run_op *op, int err)
{
    if (!is_auth_err(err)) {
        return false;
    }
    /* Usually keep the token, to check that other members reject it too. */
    if (err == ERR_RPC_INVALID_AUTH_TOKEN && run_chance(r, 5)) {
        tokens_drop(r, &op->auth.token);
    }
    r->stats.rejected++;
    if (!is_valid_rejection(r, op, err)) {
        fail_check(r, op, "unjustified rejection", err);
    }
    return true;
}
