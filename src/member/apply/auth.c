/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies requests about users, roles and authentication (client-api 2.6.2, peer-protocol 4.8).
 */
#include "apply/internal.h"

enum { FIELDS_MAX = 5 };

/* The length-delimited fields (strings and nested messages) of any auth request. */
struct auth_req {
    /* indexed by field number; data is NULL if the field is absent */
    struct slice field[FIELDS_MAX];
};

static int req_decode(struct slice in, struct auth_req *out)
{
    struct auth_req r = {{SLICE_NULL}};
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field < FIELDS_MAX) {
            /* An empty field still counts as present. */
            r.field[s.field] = s.bytes.data != NULL ? s.bytes : SLICE_LIT("");
        }
    }
    if (s.err == 0) {
        *out = r;
    }
    return s.err;
}

bool apply_is_auth_request(uint32_t which)
{
    return which >= WIRE_INTERNAL_AUTH_ENABLE && which <= WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION;
}

struct auth_info apply_entry_identity(const struct apply *a)
{
    ensure(!a->is_v2);
    return (struct auth_info){.user = a->req.username,
                              .revision = a->req.auth_revision,
                              .is_authenticated = a->req.username.len > 0};
}

static bool has_no_password(struct slice options)
{
    struct wire_scan s;
    bool no_password = false;
    for (wire_scan_init(&s, options); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field == 1) {
            no_password = s.number != 0;
        }
    }
    return no_password;
}

static int login(struct apply *a, const struct auth_req *r, const struct apply_context *ctx,
                 struct buf *body)
{
    ensure(ctx->index > 0);
    struct buf token = BUF_INIT;
    /* The token ends with the previous entry's index, which is etcd's consistent index at this
     * point. */
    int err = auth_login(a->o.auth, r->field[1], r->field[3], ctx->index - 1, ctx->now_ms, &token);
    if (err == 0 && body != NULL) {
        wire_append_bytes(body, 2, buf_slice(&token));
    }
    buf_deinit(&token);
    return err;
}

static int status(const struct apply *a, struct buf *body)
{
    ensure(a->req.which == WIRE_INTERNAL_AUTH_STATUS);
    if (body != NULL) {
        wire_append_u64(body, 2, auth_is_enabled(a->o.auth));
        wire_append_u64(body, 3, auth_revision(a->o.auth));
    }
    return 0;
}

static int list_users(const struct apply *a, struct buf *body)
{
    ensure(a->req.which == WIRE_INTERNAL_AUTH_USER_LIST);
    for (size_t i = 0; body != NULL && i < auth_user_count(a->o.auth); i++) {
        wire_append_message(body, 2, auth_user_name_at(a->o.auth, i));
    }
    return 0;
}

static int list_roles(const struct apply *a, struct buf *body)
{
    ensure(a->req.which == WIRE_INTERNAL_AUTH_ROLE_LIST);
    for (size_t i = 0; body != NULL && i < auth_role_count(a->o.auth); i++) {
        wire_append_message(body, 2, auth_role_name_at(a->o.auth, i));
    }
    return 0;
}

int apply_authorize_auth_get(struct apply *a, const struct auth_info *identity, uint32_t which,
                             struct slice body)
{
    struct auth_req r;
    int err = auth_check_root(a->o.auth, identity);
    if (err == 0 || req_decode(body, &r) != 0) {
        return 0; /* apply_auth_request reports a malformed entry */
    }
    if (which == WIRE_INTERNAL_AUTH_USER_GET) {
        return slice_equal(r.field[1], identity->user)
                   ? auth_user_get(a->o.auth, identity->user, NULL)
                   : err;
    }
    ensure(which == WIRE_INTERNAL_AUTH_ROLE_GET);
    return auth_has_role(a->o.auth, identity->user, r.field[1]) ? 0 : err;
}

static int run_user(struct apply *a, const struct auth_req *r, struct buf *body)
{
    struct auth_store *s = a->o.auth;
    ensure(apply_is_auth_request(a->req.which));
    switch (a->req.which) {
    case WIRE_INTERNAL_AUTH_USER_ADD:
        return auth_user_add(s, r->field[1], has_no_password(r->field[3]),
                             &(struct auth_new_password){r->field[4], r->field[2]});
    case WIRE_INTERNAL_AUTH_USER_DELETE: return auth_user_delete(s, r->field[1]);
    case WIRE_INTERNAL_AUTH_USER_GET: return auth_user_get(s, r->field[1], body);
    case WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD:
        return auth_user_change_password(s, r->field[1],
                                         &(struct auth_new_password){r->field[3], r->field[2]});
    case WIRE_INTERNAL_AUTH_USER_GRANT_ROLE: return auth_user_grant(s, r->field[1], r->field[2]);
    case WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE: return auth_user_revoke(s, r->field[1], r->field[2]);
    case WIRE_INTERNAL_AUTH_USER_LIST: return list_users(a, body);
    default: return list_roles(a, body);
    }
}

static int run_role(struct apply *a, const struct auth_req *r, struct buf *body)
{
    struct auth_store *s = a->o.auth;
    ensure(apply_is_auth_request(a->req.which));
    switch (a->req.which) {
    case WIRE_INTERNAL_AUTH_ROLE_ADD: return auth_role_add(s, r->field[1]);
    case WIRE_INTERNAL_AUTH_ROLE_DELETE: return auth_role_delete(s, r->field[1]);
    case WIRE_INTERNAL_AUTH_ROLE_GET:
        return auth_role_get(s, r->field[1], a->o.compat_version->rules->root_role_as_stored, body);
    case WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION:
        return auth_role_grant(s, r->field[1], r->field[2]);
    default: return auth_role_revoke(s, r->field[1], r->field[2], r->field[3]);
    }
}

int apply_auth_request(struct apply *a, const struct apply_context *ctx, struct buf *body)
{
    ensure(apply_is_auth_request(a->req.which));
    struct auth_req r;
    int err = req_decode(a->req.body, &r);
    if (err != 0) {
        return err;
    }
    switch (a->req.which) {
    case WIRE_INTERNAL_AUTH_ENABLE: return auth_enable(a->o.auth);
    case WIRE_INTERNAL_AUTH_DISABLE: auth_disable(a->o.auth); return 0;
    case WIRE_INTERNAL_AUTHENTICATE: return login(a, &r, ctx, body);
    case WIRE_INTERNAL_AUTH_STATUS: return status(a, body);
    default:
        return a->req.which < WIRE_INTERNAL_AUTH_ROLE_ADD ? run_user(a, &r, body)
                                                          : run_role(a, &r, body);
    }
}
