/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/checkers/auth_model.h"

#include "auth/auth.h"
#include "base/arena.h"
#include "base/array.h"
#include "base/base64.h"
#include "base/gocompat.h"
#include "base/hash.h"

enum { ARENA_BYTES = 1 << 14, FIELDS = 5 };

const char *const AUTH_MODEL_USER[AUTH_MODEL_USERS] = {"root", "sue", "tom", "uma"};
const char *const AUTH_MODEL_ROLE[AUTH_MODEL_ROLES] = {"root", "see", "team", "write"};

struct auth_model {
    struct arena arena;
    struct auth_state **states;
    size_t state_count, state_cap;
    struct auth_outcome *outcomes;
    size_t outcome_count, outcome_cap;
};

/* Appends a copy of the latest state and returns it. */
static struct auth_state *state_push(struct auth_model *a)
{
    struct auth_state *s = mem_zalloc(sizeof(*s));
    if (a->state_count > 0) {
        *s = *a->states[a->state_count - 1];
    }
    ARRAY_RESERVE(a->states, a->state_count, a->state_cap, 64);
    a->states[a->state_count++] = s;
    return s;
}

struct auth_model *auth_model_create(void)
{
    struct auth_model *a = mem_zalloc(sizeof(*a));
    arena_init(&a->arena, ARENA_BYTES);
    state_push(a)->revision = 1;
    return a;
}

void auth_model_destroy(struct auth_model *a)
{
    for (size_t i = 0; i < a->state_count; i++) {
        mem_free(a->states[i]);
    }
    mem_free(a->states);
    mem_free(a->outcomes);
    arena_deinit(&a->arena);
    mem_free(a);
}

void auth_model_restart(struct auth_model *a, raft_index index)
{
    struct auth_state *s = a->states[a->state_count - 1];
    a->outcome_count = 0;
    if (a->state_count == 1) {
        return;
    }
    while (a->state_count > 2) {
        mem_free(a->states[--a->state_count - 1]);
    }
    a->states[1] = s;
    s->index = s->tokens_revoked_index = index;
    for (int i = 0; i < AUTH_MODEL_USERS; i++) {
        s->users[i].tokens_revoked_index = index;
    }
}

const struct auth_state *auth_model_current(const struct auth_model *a)
{
    return a->states[a->state_count - 1];
}

size_t auth_model_count(const struct auth_model *a)
{
    return a->state_count;
}

const struct auth_state *auth_model_state(const struct auth_model *a, size_t i)
{
    return a->states[i];
}

const struct auth_state *auth_model_at(const struct auth_model *a, raft_index index)
{
    size_t i = a->state_count - 1;
    while (a->states[i]->index > index) { /* the initial state has index 0 */
        i--;
    }
    return a->states[i];
}

/* ---- names and protobuf fields ---- */

static int number_of(struct slice name, const char *const *names, int count)
{
    for (int i = 0; i < count; i++) {
        if (slice_equal_cstr(name, names[i])) {
            return i;
        }
    }
    return AUTH_MODEL_NONE;
}

int auth_model_user(struct slice name)
{
    return number_of(name, AUTH_MODEL_USER, AUTH_MODEL_USERS);
}

int auth_model_role(struct slice name)
{
    return number_of(name, AUTH_MODEL_ROLE, AUTH_MODEL_ROLES);
}

static struct slice copy_slice(struct auth_model *a, struct slice s)
{
    return s.len == 0 ? SLICE_NULL : slice_make(arena_strndup(&a->arena, s.data, s.len), s.len);
}

/* Stores each length-delimited field of `body` in out[field number]. */
static void parse_fields(struct slice body, struct slice out[FIELDS])
{
    struct wire_scan s;
    memset(out, 0, FIELDS * sizeof(out[0]));
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field < FIELDS) {
            out[s.field] = s.bytes;
        }
    }
}

static int64_t parse_varint_field(struct slice body, uint32_t field)
{
    struct wire_scan s;
    int64_t n = 0;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        n = s.type == WIRE_VARINT && s.field == field ? (int64_t)s.number : n;
    }
    return n;
}

/* ---- users ---- */

static struct slice copy_hash(struct auth_model *a, struct slice base64)
{
    struct buf hash = BUF_INIT;
    int err = base64_decode(&hash, base64, BASE64_STD, NULL);
    struct slice kept = err == 0 ? copy_slice(a, buf_slice(&hash)) : SLICE_NULL;
    buf_deinit(&hash);
    return kept;
}

static int user_add(struct auth_model *a, struct auth_state *s, int user, const struct slice *f)
{
    struct auth_model_user *u = &s->users[user];
    if (u->exists) {
        return ERR_RPC_USER_EXISTS;
    }
    const struct auth_model_user added = {.exists = true,
                                          .has_no_password = parse_varint_field(f[3], 1) != 0,
                                          .tokens_revoked_index = u->tokens_revoked_index};
    *u = added;
    u->hash = u->has_no_password ? SLICE_NULL : copy_hash(a, f[4]);
    return 0;
}

static int user_delete(struct auth_state *s, int user)
{
    if (s->is_enabled && user == 0) {
        return ERR_RPC_INVALID_AUTH_MGMT;
    }
    if (!s->users[user].exists) {
        return ERR_RPC_USER_NOT_FOUND;
    }
    s->users[user] = (struct auth_model_user){.tokens_revoked_index = s->index};
    return 0;
}

static int password_change(struct auth_model *a, struct auth_state *s, int user,
                           const struct slice *f)
{
    struct auth_model_user *u = &s->users[user];
    if (!u->exists) {
        return ERR_RPC_USER_NOT_FOUND;
    }
    u->hash = u->has_no_password ? SLICE_NULL : copy_hash(a, f[3]);
    u->tokens_revoked_index = s->index;
    return 0;
}

static int grant_role(struct auth_state *s, int user, int role)
{
    struct auth_model_user *u = &s->users[user];
    if (!u->exists) {
        return ERR_RPC_USER_NOT_FOUND;
    }
    if (role != 0 && !s->roles[role].exists) {
        return ERR_RPC_ROLE_NOT_FOUND;
    }
    s->revision -= (u->roles >> role & 1) != 0; /* already granted: the revision stays */
    u->roles |= 1u << role;
    return 0;
}

static int revoke_role(struct auth_state *s, int user, int role)
{
    struct auth_model_user *u = &s->users[user];
    if (s->is_enabled && user == 0 && role == 0) {
        return ERR_RPC_INVALID_AUTH_MGMT;
    }
    if (!u->exists) {
        return ERR_RPC_USER_NOT_FOUND;
    }
    if ((u->roles >> role & 1) == 0) {
        return ERR_RPC_ROLE_NOT_GRANTED;
    }
    u->roles &= ~(1u << role);
    return 0;
}

/* ---- roles ---- */

static int role_add(struct auth_state *s, int role)
{
    if (s->roles[role].exists) {
        return ERR_RPC_ROLE_EXISTS;
    }
    s->roles[role] = (struct auth_model_role){.exists = true};
    return 0;
}

static int role_delete(struct auth_state *s, int role)
{
    if (s->is_enabled && role == 0) {
        return ERR_RPC_INVALID_AUTH_MGMT;
    }
    if (!s->roles[role].exists) {
        return ERR_RPC_ROLE_NOT_FOUND;
    }
    s->roles[role] = (struct auth_model_role){.exists = false};
    for (int i = 0; i < AUTH_MODEL_USERS; i++) {
        s->users[i].roles &= ~(1u << role);
    }
    return 0;
}

/* If the first permission with this key also has the same end, updates its type. Otherwise inserts
 * a new one after those with this key. As in etcd, the same range can therefore occur twice. */
static bool is_perm_key_less(const void *a, const void *b)
{
    const struct auth_model_perm *x = a, *y = b;
    return slice_compare(x->key, y->key) < 0;
}

static int grant_permission(struct auth_model *a, struct auth_state *s, int role, struct slice perm)
{
    struct auth_model_role *r = &s->roles[role];
    struct slice f[FIELDS];
    size_t at = 0;
    parse_fields(perm, f);
    if (!r->exists) {
        return ERR_RPC_ROLE_NOT_FOUND;
    }
    while (at < r->perm_count && slice_compare(r->perms[at].key, f[2]) < 0) {
        at++;
    }
    if (at < r->perm_count && slice_equal(r->perms[at].key, f[2]) &&
        slice_equal(r->perms[at].end, f[3])) {
        r->perms[at].type = parse_varint_field(perm, 1);
        return 0;
    }
    ensure(r->perm_count < AUTH_MODEL_PERMS);
    r->perms[r->perm_count++] = (struct auth_model_perm){parse_varint_field(perm, 1),
                                                         copy_slice(a, f[2]), copy_slice(a, f[3])};
    gocompat_sort(r->perms, r->perm_count, sizeof(r->perms[0]), is_perm_key_less);
    return 0;
}

static int revoke_permission(struct auth_state *s, int role, struct slice key, struct slice end)
{
    struct auth_model_role *r = &s->roles[role];
    size_t left = 0;
    if (!r->exists) {
        return ERR_RPC_ROLE_NOT_FOUND;
    }
    for (size_t i = 0; i < r->perm_count; i++) {
        if (!slice_equal(r->perms[i].key, key) || !slice_equal(r->perms[i].end, end)) {
            r->perms[left++] = r->perms[i];
        }
    }
    bool was_revoked = left < r->perm_count;
    r->perm_count = left;
    return was_revoked ? 0 : ERR_RPC_PERMISSION_NOT_GRANTED;
}

/* ---- changes ---- */

static int enable(struct auth_state *s)
{
    if (!s->is_enabled && !s->users[0].exists) {
        return ERR_RPC_ROOT_USER_NOT_EXIST;
    }
    if (!s->is_enabled && (s->users[0].roles & 1) == 0) {
        return ERR_RPC_ROOT_ROLE_NOT_EXIST;
    }
    s->is_enabled = true;
    s->revision--; /* the only change that does not increment the revision */
    return 0;
}

static int disable(struct auth_state *s)
{
    s->revision -= !s->is_enabled;
    s->tokens_revoked_index = s->is_enabled ? s->index : s->tokens_revoked_index;
    s->is_enabled = false;
    return 0;
}

static int change(struct auth_model *a, struct auth_state *s, uint32_t which, const struct slice *f)
{
    int user = auth_model_user(f[1]), role = auth_model_role(f[1]);
    if ((which >= WIRE_INTERNAL_AUTH_ROLE_ADD ? role : user) == AUTH_MODEL_NONE) {
        return ERR_INVALID;
    }
    switch (which) {
    case WIRE_INTERNAL_AUTH_USER_ADD: return user_add(a, s, user, f);
    case WIRE_INTERNAL_AUTH_USER_DELETE: return user_delete(s, user);
    case WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD: return password_change(a, s, user, f);
    case WIRE_INTERNAL_AUTH_USER_GRANT_ROLE: return grant_role(s, user, auth_model_role(f[2]));
    case WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE: return revoke_role(s, user, auth_model_role(f[2]));
    case WIRE_INTERNAL_AUTH_ROLE_ADD: return role_add(s, role);
    case WIRE_INTERNAL_AUTH_ROLE_DELETE: return role_delete(s, role);
    case WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION: return grant_permission(a, s, role, f[2]);
    case WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION: return revoke_permission(s, role, f[2], f[3]);
    default: return ERR_INVALID;
    }
}

/* Returns the result of a request that does not change users or roles. */
static int apply_read_only(const struct auth_state *s, uint32_t which, struct slice name)
{
    int user = auth_model_user(name), role = auth_model_role(name);
    switch (which) {
    case WIRE_INTERNAL_AUTHENTICATE:
        if (!s->is_enabled) {
            return ERR_RPC_AUTH_NOT_ENABLED;
        }
        return user != AUTH_MODEL_NONE && s->users[user].exists && !s->users[user].has_no_password
                   ? 0
                   : ERR_RPC_AUTH_FAILED;
    case WIRE_INTERNAL_AUTH_USER_GET:
        return user != AUTH_MODEL_NONE && s->users[user].exists ? 0 : ERR_RPC_USER_NOT_FOUND;
    case WIRE_INTERNAL_AUTH_ROLE_GET:
        return role != AUTH_MODEL_NONE && s->roles[role].exists ? 0 : ERR_RPC_ROLE_NOT_FOUND;
    default: return 0;
    }
}

static bool is_read_only(uint32_t which)
{
    return which == WIRE_INTERNAL_AUTHENTICATE || which == WIRE_INTERNAL_AUTH_STATUS ||
           which == WIRE_INTERNAL_AUTH_USER_GET || which == WIRE_INTERNAL_AUTH_ROLE_GET ||
           which == WIRE_INTERNAL_AUTH_USER_LIST || which == WIRE_INTERNAL_AUTH_ROLE_LIST;
}

int auth_model_change(struct auth_model *a, raft_index index, uint32_t which, struct slice body)
{
    struct slice f[FIELDS];
    parse_fields(body, f);
    if (is_read_only(which)) {
        return apply_read_only(auth_model_current(a), which, f[1]);
    }
    const struct auth_state *before = auth_model_current(a);
    struct auth_state *s = state_push(a);
    s->index = index;
    s->revision++;
    int err;
    if (which == WIRE_INTERNAL_AUTH_ENABLE) {
        err = enable(s);
    } else if (which == WIRE_INTERNAL_AUTH_DISABLE) {
        err = disable(s);
    } else {
        err = change(a, s, which, f);
    }
    bool is_same = s->revision == before->revision && s->is_enabled == before->is_enabled;
    if (err != 0 || is_same) {
        mem_free(a->states[--a->state_count]);
    }
    return err;
}

/* ---- authorization checks ---- */

int auth_state_identify(const struct auth_state *s, struct auth_token token,
                        struct auth_model_identity *out)
{
    *out = (struct auth_model_identity){AUTH_MODEL_NONE, 0};
    if (!s->is_enabled || token.user == AUTH_MODEL_NONE) {
        return 0;
    }
    if (token.login <= s->tokens_revoked_index ||
        token.login <= s->users[token.user].tokens_revoked_index) {
        return ERR_RPC_INVALID_AUTH_TOKEN;
    }
    *out = (struct auth_model_identity){token.user, s->revision};
    return 0;
}

int auth_state_check_root(const struct auth_state *s, struct auth_model_identity identity)
{
    if (!s->is_enabled) {
        return 0;
    }
    if (identity.user == AUTH_MODEL_NONE) {
        return ERR_RPC_USER_EMPTY;
    }
    if (!s->users[identity.user].exists) {
        return ERR_RPC_USER_NOT_FOUND;
    }
    return (s->users[identity.user].roles & 1) != 0 ? 0 : ERR_RPC_PERMISSION_DENIED;
}

int auth_state_check_authenticated(const struct auth_state *s, struct auth_model_identity identity)
{
    return s->is_enabled && identity.user == AUTH_MODEL_NONE ? ERR_RPC_USER_EMPTY : 0;
}

static bool is_unbounded(struct slice end)
{
    return end.len == 1 && end.data[0] == 0;
}

/* Returns the permission that contains key `at` and extends farthest, or NULL. */
static const struct auth_model_perm *farthest(const struct auth_state *s, unsigned roles,
                                              enum auth_model_access access, struct slice at)
{
    const struct auth_model_perm *best = NULL;
    for (int i = 0; i < AUTH_MODEL_ROLES; i++) {
        for (size_t k = 0; (roles >> i & 1) != 0 && k < s->roles[i].perm_count; k++) {
            const struct auth_model_perm *p = &s->roles[i].perms[k];
            bool contains = p->end.len == 0
                                ? slice_equal(p->key, at)
                                : slice_compare(p->key, at) <= 0 &&
                                      (is_unbounded(p->end) || slice_compare(at, p->end) < 0);
            if ((p->type != (int64_t)access && p->type != AUTH_MODEL_READWRITE) || !contains) {
                continue;
            }
            if (best == NULL || is_unbounded(p->end) ||
                (!is_unbounded(best->end) && slice_compare(p->end, best->end) > 0)) {
                best = p;
            }
        }
    }
    return best;
}

/* Returns true if a chain of adjacent or overlapping permissions covers the range. */
static bool covers(const struct auth_state *s, unsigned roles, enum auth_model_access access,
                   struct slice key, struct slice end)
{
    const struct auth_model_perm *p = farthest(s, roles, access, key);
    if (end.len == 0) {
        return p != NULL;
    }
    while (p != NULL && !is_unbounded(p->end)) {
        /* A single-key permission ends at the key plus a zero byte, which arena_strndup has
         * appended. */
        struct slice next = p->end.len > 0 ? p->end : slice_make(p->key.data, p->key.len + 1);
        if (!is_unbounded(end) && slice_compare(end, next) <= 0) {
            return true;
        }
        p = farthest(s, roles, access, next);
    }
    return p != NULL;
}

int auth_state_check_range(const struct auth_state *s, struct auth_model_identity identity,
                           enum auth_model_access access, struct slice key, struct slice end)
{
    if (!s->is_enabled) {
        return 0;
    }
    if (identity.revision == 0) {
        return ERR_RPC_USER_EMPTY;
    }
    if (identity.revision < s->revision) {
        return ERR_RPC_AUTH_OLD_REVISION;
    }
    const struct auth_model_user *u = &s->users[identity.user];
    bool is_permitted = u->exists && ((u->roles & 1) != 0 || covers(s, u->roles, access, key, end));
    return is_permitted ? 0 : ERR_RPC_PERMISSION_DENIED;
}

int auth_state_check_admin(const struct auth_state *s, struct auth_model_identity identity,
                           uint32_t which, struct slice body)
{
    struct slice f[FIELDS];
    parse_fields(body, f);
    int err = auth_state_check_root(s, identity);
    int user = auth_model_user(f[1]), role = auth_model_role(f[1]);
    bool is_own = (which == WIRE_INTERNAL_AUTH_USER_GET && user == identity.user) ||
                  (which == WIRE_INTERNAL_AUTH_ROLE_GET && identity.user != AUTH_MODEL_NONE &&
                   role != AUTH_MODEL_NONE && (s->users[identity.user].roles >> role & 1) != 0);
    return which == WIRE_INTERNAL_AUTHENTICATE || is_own ? 0 : err;
}

/* ---- recorded outcomes ---- */

uint64_t auth_model_digest(uint32_t which, struct slice body)
{
    struct slice f[FIELDS];
    if (which == WIRE_INTERNAL_AUTHENTICATE || which == WIRE_INTERNAL_AUTH_USER_ADD ||
        which == WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD) {
        parse_fields(body, f);
        body = f[1];
    }
    return fnv1a64(body.data, body.len);
}

void auth_model_record_outcome(struct auth_model *a, const struct auth_outcome *o)
{
    ARRAY_RESERVE(a->outcomes, a->outcome_count, a->outcome_cap, 64);
    a->outcomes[a->outcome_count++] = *o;
}

const struct auth_outcome *auth_model_find(const struct auth_model *a, raft_index from,
                                           const struct auth_outcome *pattern)
{
    const struct auth_outcome *first = NULL;
    for (size_t i = a->outcome_count; i > 0 && a->outcomes[i - 1].index > from; i--) {
        const struct auth_outcome *o = &a->outcomes[i - 1];
        if (o->which == pattern->which && o->user == pattern->user &&
            o->digest == pattern->digest && o->err == pattern->err) {
            first = o;
        }
    }
    return first;
}
