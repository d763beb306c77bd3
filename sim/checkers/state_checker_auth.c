/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a member's users, roles and auth revision match the model at its applied index,
 * whether it applied the entries, installed a snapshot or loaded them at startup.
 */
#include <inttypes.h>

#include "auth/auth.h"
#include "core/internal.h"
#include "core/components.h"
#include "sim/run.h"

static bool bytes_equal(const struct buf *a, const struct buf *b)
{
    return slice_equal(buf_slice(a), buf_slice(b));
}

static bool user_equal(const struct auth_store *a, const struct auth_state *s, int i)
{
    const struct auth_model_user *u = &s->users[i];
    struct slice name = slice_cstr(AUTH_MODEL_USER[i]), hash;
    struct buf got = BUF_INIT, want = BUF_INIT;
    for (int k = 0; k < AUTH_MODEL_ROLES; k++) {
        if ((u->roles >> k & 1) != 0) {
            wire_append_message(&want, 2, slice_cstr(AUTH_MODEL_ROLE[k]));
        }
    }
    bool exists = auth_user_get(a, name, &got) == 0;
    bool is_equal = exists == u->exists && bytes_equal(&got, &want);
    if (is_equal && exists && s->is_enabled && !u->has_no_password) {
        is_equal = auth_get_password_hash(a, name, &hash) == 0 && slice_equal(hash, u->hash);
    }
    buf_deinit(&got);
    buf_deinit(&want);
    return is_equal;
}

static bool role_equal(const struct auth_store *a, const struct auth_state *s, int i)
{
    const struct auth_model_role *r = &s->roles[i];
    struct buf got = BUF_INIT, want = BUF_INIT, one = BUF_INIT;
    bool exists = auth_role_get(a, slice_cstr(AUTH_MODEL_ROLE[i]), true, &got) == 0;
    for (size_t k = 0; k < r->perm_count; k++) {
        buf_clear(&one);
        wire_append_u64(&one, 1, (uint64_t)r->perms[k].type);
        wire_append_bytes(&one, 2, r->perms[k].key);
        wire_append_bytes(&one, 3, r->perms[k].end);
        wire_append_message(&want, 2, buf_slice(&one));
    }
    bool is_equal = exists == r->exists && bytes_equal(&got, &want);
    buf_deinit(&got);
    buf_deinit(&want);
    buf_deinit(&one);
    return is_equal;
}

static size_t count_users_and_roles(const struct auth_state *s, size_t *roles)
{
    size_t users = 0;
    *roles = 0;
    for (int i = 0; i < AUTH_MODEL_USERS; i++) {
        users += s->users[i].exists;
    }
    for (int i = 0; i < AUTH_MODEL_ROLES; i++) {
        *roles += s->roles[i].exists;
    }
    return users;
}

static const char *difference(const struct auth_store *a, const struct auth_state *s)
{
    size_t roles, users = count_users_and_roles(s, &roles);
    if (auth_user_count(a) != users || auth_role_count(a) != roles) {
        return "wrong number of users or roles";
    }
    for (int i = 0; i < AUTH_MODEL_USERS; i++) {
        if (!user_equal(a, s, i)) {
            return AUTH_MODEL_USER[i];
        }
    }
    for (int i = 0; i < AUTH_MODEL_ROLES; i++) {
        if (!role_equal(a, s, i)) {
            return AUTH_MODEL_ROLE[i];
        }
    }
    return NULL;
}

void state_checker_check_auth(struct run *r, struct run_slot *s)
{
    struct core *c = slot_core(s);
    const struct auth_store *a = core_auth(c);
    const struct auth_state *want = auth_model_at(model_auth(r->model), core_applied_index(c));
    const char *what = NULL;
    if (auth_revision(a) != want->revision || auth_is_enabled(a) != want->is_enabled) {
        what = "revision or enabled flag";
    } else if (s->auth_seen != want) {
        what = difference(a, want);
    }
    s->auth_seen = want;
    if (what != NULL) {
        run_fail(r,
                 "auth state differs from model: %s at index %" PRIu64 ": auth revision "
                 "%" PRIu64 " (%s), expected %" PRIu64 " (%s): %s",
                 s->name, core_applied_index(c), auth_revision(a),
                 auth_is_enabled(a) ? "on" : "off", want->revision, want->is_enabled ? "on" : "off",
                 what);
    }
}
