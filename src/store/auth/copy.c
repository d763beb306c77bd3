/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies all users and roles from another cluster's database, for a standby.
 *
 *     {1: authentication is enabled, 2: auth revision, 3: repeated User, 4: repeated Role}
 */
#include "auth/internal.h"
#include "wire/kv.h"

enum { FIELD_ENABLED = 1, FIELD_REVISION = 2, FIELD_USER = 3, FIELD_ROLE = 4 };

static void store_encode(const struct auth_store *a, struct buf *out)
{
    struct buf row = BUF_INIT;
    wire_append_u64(out, FIELD_ENABLED, a->is_enabled);
    wire_append_u64(out, FIELD_REVISION,
                    a->revision == 0 ? SCHEMA_AUTH_REVISION_FIRST : a->revision);
    for (size_t i = 0; i < a->account_count; i++) {
        buf_clear(&row);
        auth_user_encode(&a->accounts[i]->user, &row);
        wire_append_message(out, FIELD_USER, buf_slice(&row));
    }
    for (size_t i = 0; i < a->role_count; i++) {
        buf_clear(&row);
        auth_role_encode(a->roles[i], &row);
        wire_append_message(out, FIELD_ROLE, buf_slice(&row));
    }
    buf_deinit(&row);
}

int auth_export(struct bolt_tx *tx, struct buf *out)
{
    struct auth_store *a = auth_store_create(NULL, NULL);
    const char *bucket;
    int err = auth_store_load(a, tx, &bucket);
    if (err == 0) {
        store_encode(a, out);
    }
    auth_store_destroy(a);
    return err;
}

static bool is_valid_name(struct slice name)
{
    return name.len > 0 && name.len <= AUTH_NAME_BYTES_MAX;
}

static bool user_insert(struct auth_store *a, struct slice row)
{
    struct auth_user u;
    if (auth_user_decode(row, &u) != 0) {
        return false;
    }
    if (!is_valid_name(u.name) || auth_account_find(a, u.name) != NULL) {
        auth_user_deinit(&u);
        return false;
    }
    (void)auth_account_insert(a, &u);
    return true;
}

static bool role_insert(struct auth_store *a, struct slice row)
{
    struct auth_role r;
    if (auth_role_decode(row, &r) != 0) {
        return false;
    }
    if (!is_valid_name(r.name) || auth_role_find(a, r.name) != NULL) {
        auth_role_deinit(&r);
        return false;
    }
    (void)auth_role_insert(a, &r);
    return true;
}

static bool store_decode(struct slice in, struct auth_store *out)
{
    struct wire_scan s;
    bool is_valid = true;
    for (wire_scan_init(&s, in); is_valid && wire_scan_next(&s);) {
        is_valid = s.type == (s.field < FIELD_USER ? WIRE_VARINT : WIRE_LEN);
        switch (is_valid ? s.field : 0) {
        case FIELD_ENABLED: out->is_enabled = s.number != 0; break;
        case FIELD_REVISION: out->revision = s.number; break;
        case FIELD_USER: is_valid = user_insert(out, s.bytes); break;
        case FIELD_ROLE: is_valid = role_insert(out, s.bytes); break;
        default: is_valid = false; break;
        }
    }
    return is_valid && s.err == 0 && out->revision > 0;
}

static void old_rows_remove(const struct auth_store *old, const struct auth_store *next)
{
    for (size_t i = 0; i < old->account_count; i++) {
        const struct auth_user *u = &old->accounts[i]->user;
        const struct auth_account *kept = auth_account_find(next, u->name);
        if (kept == NULL) {
            schema_delete_user(old->backend, u->name);
        }
        if (old->tokens != NULL &&
            (kept == NULL || !slice_equal(kept->user.password, u->password))) {
            auth_tokens_invalidate_user(old->tokens, u->name);
        }
    }
    for (size_t i = 0; i < old->role_count; i++) {
        if (auth_role_find(next, old->roles[i]->name) == NULL) {
            schema_delete_role(old->backend, old->roles[i]->name);
        }
    }
}

static void rows_put(const struct auth_store *a)
{
    for (size_t i = 0; i < a->account_count; i++) {
        auth_user_put(a, &a->accounts[i]->user);
    }
    for (size_t i = 0; i < a->role_count; i++) {
        auth_role_put(a, a->roles[i]);
    }
    schema_put_auth_revision(a->backend, a->revision);
    schema_put_auth_enabled(a->backend, a->is_enabled);
}

int auth_replace(struct auth_store *a, struct slice exported)
{
    struct auth_store *other = auth_store_create(a->backend, a->tokens);
    bool is_valid = store_decode(exported, other);
    if (is_valid) {
        struct auth_store old = *a;
        old_rows_remove(a, other);
        *a = *other;
        *other = old;
        a->generation = old.generation + 1;
        rows_put(a);
        if (a->tokens != NULL && a->is_enabled != old.is_enabled) {
            (a->is_enabled ? auth_tokens_enable : auth_tokens_disable)(a->tokens);
        }
    }
    auth_store_destroy(other);
    return is_valid ? 0 : ERR_MALFORMED;
}
