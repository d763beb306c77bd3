/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/op_auth.h"

#include <inttypes.h>
#include <stdlib.h>

#include "auth/password.h"
#include "sim/asker.h"
#include "sim/permit.h"

enum { PASSWORDS = 3, PERMS_MANY = 12, ENABLE_AT_REVISION = 20 };

/* ---- draw ---- */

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
    ROLE_GIVE,
    ROLE_TAKE,
    ROLE_ADD,
    ROLE_DELETE,
    ROLE_GET,
    PERM_GIVE,
    PERM_TAKE,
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
    [ROLE_GIVE] = {AUTH "UserGrantRole", WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, 12},
    [ROLE_TAKE] = {AUTH "UserRevokeRole", WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE, 3},
    [ROLE_ADD] = {AUTH "RoleAdd", WIRE_INTERNAL_AUTH_ROLE_ADD, 6},
    [ROLE_DELETE] = {AUTH "RoleDelete", WIRE_INTERNAL_AUTH_ROLE_DELETE, 1},
    [ROLE_GET] = {AUTH "RoleGet", WIRE_INTERNAL_AUTH_ROLE_GET, 2},
    [PERM_GIVE] = {AUTH "RoleGrantPermission", WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION, 12},
    [PERM_TAKE] = {AUTH "RoleRevokePermission", WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION, 6},
};

static enum change_kind change_draw(struct run *r)
{
    const struct auth_state *s = auth_model_now(model_auth(r->model));
    unsigned sum = 0, at = 0;
    if (!s->is_enabled && run_chance(r, 30)) { /* what is still missing */
        return !s->users[0].is_there               ? USER_ADD
               : (s->users[0].roles & 1) == 0      ? ROLE_GIVE
               : s->revision >= ENABLE_AT_REVISION ? ENABLE
                                                   : PERM_GIVE;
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

/* As it will most likely be: what was asked for last. */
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
        end[0] = 0; /* and all that follow */
    }
    wire_append_bytes(out, field, slice_cstr(key));
    wire_append_bytes(out, field + 1, slice_make(end, end_len));
}

static void perm_give_draw(struct run *r, struct run_op *op)
{
    struct buf perm = BUF_INIT;
    wire_append_u64(&perm, 1, prng_below(&r->prng, 3));
    range_append(r, &perm, 2);
    wire_append_message(&op->message, 2, buf_slice(&perm));
    buf_deinit(&perm);
}

/* One that the role has, if it has any. */
static void perm_take_draw(struct run *r, struct run_op *op, const struct auth_model_role *role)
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
    const struct auth_model_role *role = &auth_model_now(model_auth(r->model))->roles[at];
    wire_append_bytes(&op->message, 1, slice_cstr(AUTH_MODEL_ROLE[at]));
    if (kind == PERM_GIVE && role->perm_count < PERMS_MANY) {
        perm_give_draw(r, op);
    } else if (kind == PERM_GIVE || kind == PERM_TAKE) {
        op->method = changes[PERM_TAKE].method;
        op->which = changes[PERM_TAKE].which;
        perm_take_draw(r, op, role);
    }
}

static void user_change_draw(struct run *r, struct run_op *op, enum change_kind kind)
{
    const struct auth_state *s = auth_model_now(model_auth(r->model));
    bool is_root = !s->is_enabled && run_chance(r, 60);
    size_t user = is_root ? 0 : prng_below(&r->prng, AUTH_MODEL_USERS);
    size_t role = is_root ? 0 : prng_below(&r->prng, AUTH_MODEL_ROLES);
    wire_append_bytes(&op->message, 1, slice_cstr(AUTH_MODEL_USER[user]));
    if (kind == ROLE_GIVE || kind == ROLE_TAKE) {
        wire_append_bytes(&op->message, 2, slice_cstr(AUTH_MODEL_ROLE[role]));
    } else if (kind == USER_ADD || kind == PASSWORD) {
        r->passwords[user] = (unsigned)prng_below(&r->prng, PASSWORDS);
        password_append(r, op, 2, (int)user);
    }
}

void auth_draw(struct run *r, struct run_op *op)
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

/* Root half of the time: somebody must go on. */
void login_draw(struct run *r, struct run_op *op)
{
    op->asker.token = (struct run_token){.of = {.user = AUTH_NOBODY}};
    op->user = run_chance(r, 40) ? 0 : (int)prng_below(&r->prng, AUTH_MODEL_USERS);
    op->method = AUTH "Authenticate";
    op->which = WIRE_INTERNAL_AUTHENTICATE;
    wire_append_bytes(&op->message, 1, slice_cstr(AUTH_MODEL_USER[op->user]));
    password_append(r, op, 2, op->user);
}

/* ---- judge ---- */

static void wrong(struct run *r, const struct run_op *op, const char *what, int err)
{
    const struct auth_state *s = auth_model_now(model_auth(r->model));
    int user = op->asker.token.of.user;
    run_fail(r,
             "rights: %s %u of client %u (key %s end %s) as %s: %s: %s (asked at index %" PRIu64
             ", now %" PRIu64 "; token of %" PRIu64 "; auth revision %" PRIu64 ", %s)",
             op_name(op->kind), op->number, op->client, op->key, op->end,
             user == AUTH_NOBODY ? "nobody" : AUTH_MODEL_USER[user], what, err_text(err),
             op->asker.from, model_index(r->model), op->asker.token.of.login, s->revision,
             s->is_enabled ? "on" : "off");
}

/* The entry of the request, in the asker's name, that came to err. */
static const struct auth_outcome *entry_of(const struct run *r, const struct run_op *op, int err)
{
    const struct auth_model *m = model_auth(r->model);
    struct auth_outcome like = {.which = op->which,
                                .user = op->asker.token.of.user,
                                .digest = auth_model_digest(op->which, buf_slice(&op->message)),
                                .err = err};
    const struct auth_outcome *o = auth_model_find(m, op->asker.from, &like);
    if (o == NULL) { /* whoever proposed it had not seen it switched on, or had seen it off */
        like.user = AUTH_NOBODY;
        o = auth_model_find(m, op->asker.from, &like);
    }
    return o;
}

/* What a member judges by itself, at a state of its own. */
static int judge(void *arg, const struct auth_state *s, struct auth_asker who)
{
    const struct run_op *op = arg;
    const struct permit p = {op->run->model, s, who, 0};
    switch (op->kind) {
    case OP_GET:
        return auth_state_keys(s, who, AUTH_MODEL_READ, slice_cstr(op->key), slice_cstr(op->end));
    case OP_TXN: return permit_txn(&p, &op->txn);
    case OP_COMPACT: return auth_state_root(s, who);
    case OP_GRANT:
    case OP_REVOKE:
    case OP_KEEPALIVE: return auth_state_known(s, who);
    case OP_LOGIN:
    case OP_PUT:
    case OP_DELETE:
    case OP_AUTH:
    case OP_COUNT:
    default: return 0;
    }
}

static bool can_hear(const struct run *r, struct run_op *op, int64_t rev, int err)
{
    bool is_read = op->kind == OP_GET || (op->kind == OP_TXN && op->which == 0);
    const struct asker_question q = {
        .judge = judge,
        .arg = op,
        .from = is_read && !op->is_serializable ? op->asker.from : asker_place(&op->asker),
        .rev = rev};
    return asker_can_hear(r, &op->asker, &q, err);
}

/* Of reads, and of what is refused before it is proposed. */
static bool has_own_judge(const struct run_op *op)
{
    return op->which == 0 || op->kind == OP_COMPACT || op->kind == OP_GRANT ||
           op->kind == OP_REVOKE;
}

void permit_judge(struct run *r, struct run_op *op, int64_t rev)
{
    if (op->which != 0 && entry_of(r, op, 0) == NULL) {
        wrong(r, op, "it is said to be done, and no entry did it", 0);
    }
    if (has_own_judge(op) && !can_hear(r, op, rev, 0)) {
        wrong(r, op, "it is answered, and nothing permits it", 0);
    }
}

static bool is_auth_err(int err)
{
    return (err <= ERR_RPC_ROOT_USER_NOT_EXIST && err >= ERR_RPC_AUTH_OLD_REVISION) ||
           err == ERR_RPC_NO_PASSWORD_USER;
}

/* ---- logins: the password is looked at, then the login goes through the log ---- */

/* bcrypt takes its time, and most states that an answer can be about have the same hash. */
static bool is_password(struct run_op *op, struct slice hash)
{
    if (op->hash.data != hash.data) {
        op->hash = hash;
        op->is_password = auth_password_verify(hash, slice_cstr(op->password));
    }
    return op->is_password;
}

static int login_state(void *arg, const struct auth_state *s, struct auth_asker who)
{
    struct run_op *op = arg;
    const struct auth_model_user *u = &s->users[op->user];
    (void)who;
    if (!s->is_enabled) {
        return ERR_RPC_AUTH_NOT_ENABLED;
    }
    if (!u->is_there) {
        return ERR_RPC_AUTH_FAILED;
    }
    if (u->has_no_password) {
        return ERR_RPC_NO_PASSWORD_USER;
    }
    return is_password(op, u->hash) ? 0 : ERR_RPC_AUTH_FAILED;
}

void login_judge(struct run *r, struct run_op *op, struct slice answer)
{
    struct run_token t = {.of = {.user = op->user}};
    const struct auth_outcome *o = entry_of(r, op, 0);
    struct wire_scan s;
    for (wire_scan_init(&s, answer); wire_scan_next(&s);) {
        if (s.field == 2 && s.type == WIRE_LEN && s.bytes.len < sizeof(t.text)) {
            memcpy(t.text, s.bytes.data, s.bytes.len);
        }
    }
    const char *dot = strchr(t.text, '.');
    t.of.login = dot != NULL ? strtoull(dot + 1, NULL, 10) + 1 : 0;
    if (o == NULL || t.of.login < o->index || t.of.login > model_index(r->model)) {
        wrong(r, op, "a token of no login", 0);
        return;
    }
    const struct auth_state *at = auth_model_at(model_auth(r->model), t.of.login);
    int err = login_state(op, at, (struct auth_asker){AUTH_NOBODY, 0});
    if (err != 0) {
        wrong(r, op, "a token, though", err);
    }
    tokens_add(r, &t);
}

/* ---- refusals ---- */

/* Which keys the lease had then nobody knows any more: whoever is not root may be refused. */
static int not_root(void *arg, const struct auth_state *s, struct auth_asker who)
{
    (void)arg;
    return auth_state_root(s, who) != 0 ? ERR_RPC_PERMISSION_DENIED : 0;
}

struct proposal_question {
    const struct run_op *op;
    int lease_verdict;
};

static int judge_proposal(void *arg, const struct auth_state *s, struct auth_asker who)
{
    const struct proposal_question *q = arg;
    const struct permit p = {NULL, s, who, q->lease_verdict};
    const struct wire_internal req = {.which = q->op->which, .body = buf_slice(&q->op->message)};
    struct arena scratch;
    arena_init(&scratch, 0);
    int err = permit_request(&p, &scratch, &req);
    arena_deinit(&scratch);
    return err != 0 ? err : auth_state_known(s, who);
}

/* A proposal may be rejected without an entry only in a state that is not older than the request: a
 * lagging member must not reject what was granted before. The keys of a lease at that time are not
 * known, so both results of the lease check are tried. */
static bool is_rejected_linearizably(const struct run *r, const struct run_op *op, int err)
{
    struct proposal_question asked = {.op = op};
    const struct asker_question q = {
        .judge = judge_proposal, .arg = &asked, .from = op->asker.from};
    if (asker_can_hear(r, &op->asker, &q, err)) {
        return true;
    }
    asked.lease_verdict = ERR_RPC_PERMISSION_DENIED;
    return asker_can_hear(r, &op->asker, &q, err);
}

static bool is_right_refusal(const struct run *r, struct run_op *op, int err)
{
    struct asker_question q = {.judge = login_state, .arg = op, .from = op->asker.from};
    if (op->which != 0 && entry_of(r, op, err) != NULL) {
        return true;
    }
    if (op->which != 0 && op->kind != OP_LOGIN && is_rejected_linearizably(r, op, err)) {
        return true;
    }
    if (op->kind == OP_KEEPALIVE && err == ERR_RPC_PERMISSION_DENIED) {
        q.judge = not_root;
        q.from = asker_place(&op->asker);
    } else if (op->kind != OP_LOGIN) {
        bool is_early = err == ERR_RPC_INVALID_AUTH_TOKEN; /* before anything is proposed */
        return (is_early || has_own_judge(op)) && can_hear(r, op, 0, err);
    }
    return asker_can_hear(r, &op->asker, &q, err);
}

bool refusal_judge(struct run *r, struct run_op *op, int err)
{
    if (!is_auth_err(err)) {
        return false;
    }
    /* Others must not take it either. */
    if (err == ERR_RPC_INVALID_AUTH_TOKEN && run_chance(r, 5)) {
        tokens_drop(r, &op->asker.token);
    }
    r->stats.refused++;
    if (!is_right_refusal(r, op, err)) {
        wrong(r, op, "nothing refuses it", err);
    }
    return true;
}
