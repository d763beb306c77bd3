/* SPDX-License-Identifier: Apache-2.0
 *
 * The auth store: replicated users, roles and permissions (RBAC), and the checks based on them.
 *
 * All users and roles are in memory, sorted by name. Changes come from applied entries and are
 * written through the backend in etcd's encoding, so every member reaches the same state and auth
 * revision. A user's permissions are merged into intervals (auth/ranges) on the first check after a
 * change.
 *
 * Checks take a struct auth_info, which auth_identify() derives from a token or a client
 * certificate. For a write, it is stored in the entry's header. Tokens (auth/token) are local to
 * the member. The store notifies them of logins, password changes, deleted users, and auth being
 * enabled or disabled.
 *
 * Invariants:
 * I1  The revision increases by one with each change of users, roles or permissions.
 * I2  A rejected change writes nothing.
 *
 * Ownership: names are copied. Returned slices are valid until the next change.
 * Errors: the ERR_RPC_* codes of client-api 2.6.2.
 * Thread: main, except auth_store_load().
 * See client-api 2.6; peer-protocol 4.8, 4.9; storage-formats 2.1; test/unit/auth.
 */
#ifndef AUTH_AUTH_H
#define AUTH_AUTH_H

#include "auth/token.h"
#include "backend/backend.h"
#include "schema/schema.h"

#define AUTH_ROOT "root" /* name of the root user and of the root role */

struct auth_store;

/* Creates an empty store. `tokens` must outlive it. If `tokens` is NULL, every login fails. */
struct auth_store *auth_store_create(struct backend *backend, struct auth_tokens *tokens);
/* Frees the store, but not its backend or tokens. */
void auth_store_destroy(struct auth_store *a);
/* Loads the users, roles, revision and enabled flag from `tx` into an empty store. On failure, such
 * as ERR_CORRUPT, `*out_bucket` names the bucket. Thread: any, before the store is activated. */
MUST_USE int auth_store_load(struct auth_store *a, struct bolt_tx *tx, const char **out_bucket);
/* Puts a loaded store into service. Invalidates all simple tokens. If the database has no auth
 * revision, writes the initial one, as etcd does at startup. */
void auth_store_activate(struct auth_store *a);

/* Returns true if authentication is enabled. */
bool auth_is_enabled(const struct auth_store *a);
/* Returns the auth revision. */
uint64_t auth_revision(const struct auth_store *a);
/* Returns the token provider, or NULL if there is none. */
struct auth_tokens *auth_store_tokens(const struct auth_store *a);

/* ---- authentication ---- */

/* Credentials that came with a request. A slice with NULL data is absent. */
struct auth_credentials {
    struct slice token; /* may have the prefix "Bearer " */
    /* CN of the verified client certificate, if it applies (client-api 2.6.3); may be "". */
    struct slice common_name;
    int64_t wall_ms; /* arrival time, Unix milliseconds */
};

/* The user that makes a request, and the auth revision at which it was authenticated. */
struct auth_info {
    struct slice user;     /* borrowed from the credentials or the token table */
    uint64_t revision;     /* 0 = anonymous */
    bool is_authenticated; /* identified by a token or a certificate */
};

/* Returns the token without its "Bearer " prefix. Its data is NULL if there is no token. */
struct slice auth_bare_token(const struct auth_credentials *creds);
/* Determines the user from the token if auth is enabled and there is one, and otherwise from the
 * certificate's CN. Without either, or if `creds` is NULL, the user is anonymous. `now_ms` is
 * monotonic.
 *
 * Returns ERR_RPC_INVALID_AUTH_TOKEN for an invalid or expired token. */
MUST_USE int auth_identify(const struct auth_store *a, const struct auth_credentials *creds,
                           uint64_t now_ms, struct auth_info *out);

/* ---- authorization: each check returns 0 if permitted or if auth is disabled ---- */

/* Requires the root role. Returns ERR_RPC_USER_EMPTY, ERR_RPC_USER_NOT_FOUND or
 * ERR_RPC_PERMISSION_DENIED. */
MUST_USE int auth_check_root(const struct auth_store *a, const struct auth_info *info);
/* Requires an authenticated user. Returns ERR_RPC_USER_EMPTY. */
MUST_USE int auth_check_authenticated(const struct auth_store *a, const struct auth_info *info);
/* Requires read permission for all of [key, range_end). An empty `range_end` means the single key,
 * and "\0" means no upper bound.
 *
 * Returns ERR_RPC_USER_EMPTY, ERR_RPC_AUTH_OLD_REVISION or ERR_RPC_PERMISSION_DENIED. */
MUST_USE int auth_check_read(struct auth_store *a, const struct auth_info *info, struct slice key,
                             struct slice range_end);
/* Like auth_check_read(), for write permission. */
MUST_USE int auth_check_write(struct auth_store *a, const struct auth_info *info, struct slice key,
                              struct slice range_end);

/* ---- queries ---- */

/* Returns the number of users. */
size_t auth_user_count(const struct auth_store *a);
/* Returns the name of user `i` in byte order. */
struct slice auth_user_name_at(const struct auth_store *a, size_t i);
/* Returns the number of roles. */
size_t auth_role_count(const struct auth_store *a);
/* Returns the name of role `i` in byte order. */
struct slice auth_role_name_at(const struct auth_store *a, size_t i);
/* Returns true if `user` exists and has `role`. */
bool auth_has_role(const struct auth_store *a, struct slice user, struct slice role);
/* Appends the user's roles to `out` as field 2 of an AuthUserGetResponse. If `out` is NULL, only
 * checks that the user exists. Returns ERR_RPC_USER_NOT_FOUND. */
MUST_USE int auth_user_get(const struct auth_store *a, struct slice name, struct buf *out);
/* Appends the role's permissions to `out` (may be NULL) as field 2 of an AuthRoleGetResponse. The
 * root role reports read-write access to all keys unless `root_as_stored` is set. Returns
 * ERR_RPC_ROLE_NOT_FOUND. */
MUST_USE int auth_role_get(const struct auth_store *a, struct slice name, bool root_as_stored,
                           struct buf *out);

/* Returns the bcrypt hash to verify a login against. Fails with ERR_RPC_AUTH_NOT_ENABLED,
 * ERR_RPC_AUTH_FAILED (unknown user) or ERR_RPC_NO_PASSWORD_USER. */
MUST_USE int auth_get_password_hash(const struct auth_store *a, struct slice name,
                                    struct slice *out_hash);

/* ---- changes made by applied entries; errors are checked in etcd's order ---- */

/* Enables authentication. Returns ERR_RPC_ROOT_USER_NOT_EXIST, or ERR_RPC_ROOT_ROLE_NOT_EXIST if
 * the root user lacks the root role. */
MUST_USE int auth_enable(struct auth_store *a);
/* Disables authentication, increments the auth revision and invalidates all simple tokens. Does
 * nothing if it is already disabled. */
void auth_disable(struct auth_store *a);
/* Applies a login whose password the proposing member has verified. `prefix` is from
 * auth_tokens_prefix(), `index` is the entry's index minus 1, and `now_ms` is monotonic. Appends
 * the simple token to `out`. With JWT it appends nothing, because the member that received the
 * request signs the token.
 *
 * Returns ERR_RPC_AUTH_NOT_ENABLED or ERR_RPC_AUTH_FAILED. */
MUST_USE int auth_login(struct auth_store *a, struct slice name, struct slice prefix,
                        uint64_t index, uint64_t now_ms, struct buf *out);

/* The password in an entry: `hashed` is a base64-encoded bcrypt hash. Entries from before etcd 3.5
 * have `plain` instead, which is hashed when the entry is applied. */
struct auth_new_password {
    struct slice hashed;
    struct slice plain;
};

/* The name of a user or role is a database key. etcd accepts a longer one, and then every member
 * panics. */
enum { AUTH_NAME_BYTES_MAX = 32768 };

/* Adds a user. `p` is ignored if `no_password` is set. Returns ERR_RPC_USER_EMPTY,
 * ERR_RPC_INVALID_AUTH_MGMT (the name is too long), ERR_RPC_USER_EXISTS, or ERR_RPC_NO_PASSWORD_USER if `p` is unusable. */
MUST_USE int auth_user_add(struct auth_store *a, struct slice name, bool no_password,
                           const struct auth_new_password *p);
/* Deletes a user and its simple tokens. Returns ERR_RPC_INVALID_AUTH_MGMT (root while auth is
 * enabled) or ERR_RPC_USER_NOT_FOUND. */
MUST_USE int auth_user_delete(struct auth_store *a, struct slice name);
/* Replaces a user's password and invalidates its simple tokens. `p` is ignored for a user that was
 * added with `no_password`. Returns ERR_RPC_USER_NOT_FOUND, or ERR_RPC_NO_PASSWORD_USER if `p` is
 * unusable. */
MUST_USE int auth_user_change_password(struct auth_store *a, struct slice name,
                                       const struct auth_new_password *p);
/* Grants `role` to a user. The root role need not exist. Changes nothing if the user already has
 * the role. Returns ERR_RPC_USER_NOT_FOUND or ERR_RPC_ROLE_NOT_FOUND. */
MUST_USE int auth_user_grant(struct auth_store *a, struct slice name, struct slice role);
/* Revokes `role` from a user. Returns ERR_RPC_INVALID_AUTH_MGMT (root from root while auth is
 * enabled), ERR_RPC_USER_NOT_FOUND or ERR_RPC_ROLE_NOT_GRANTED. */
MUST_USE int auth_user_revoke(struct auth_store *a, struct slice name, struct slice role);
/* Adds a role without permissions. Returns ERR_RPC_ROLE_EMPTY, ERR_RPC_INVALID_AUTH_MGMT (the name is too long) or ERR_RPC_ROLE_EXISTS. */
MUST_USE int auth_role_add(struct auth_store *a, struct slice name);
/* Deletes a role and revokes it from all users. Returns ERR_RPC_INVALID_AUTH_MGMT (root while auth
 * is enabled) or ERR_RPC_ROLE_NOT_FOUND. */
MUST_USE int auth_role_delete(struct auth_store *a, struct slice name);

/* Grants `perm`, an encoded authpb.Permission, to a role. Returns ERR_RPC_PERMISSION_NOT_GIVEN
 * (SLICE_NULL), a decoding error, ERR_RPC_INVALID_AUTH_MGMT (invalid range) or
 * ERR_RPC_ROLE_NOT_FOUND. */
MUST_USE int auth_role_grant(struct auth_store *a, struct slice name, struct slice perm);
/* Returns true if auth_role_grant would succeed, but leave the role with more access to that range
 * than `perm`. This bug of etcd is replicated state, so it is avoided before proposing. */
bool auth_is_grant_shadowed(const struct auth_store *a, struct slice name, struct slice perm);
/* Revokes the permissions with exactly this key and range end. Returns ERR_RPC_ROLE_NOT_FOUND or
 * ERR_RPC_PERMISSION_NOT_GRANTED. */
MUST_USE int auth_role_revoke(struct auth_store *a, struct slice name, struct slice key,
                              struct slice range_end);

/* ---- copying to a standby (copy.c) ---- */

/* Appends the users, roles, revision and enabled flag of the database `tx` to `out`, for
 * auth_replace. Returns ERR_CORRUPT or a read error. Thread: any. */
MUST_USE int auth_export(struct bolt_tx *tx, struct buf *out);
/* Replaces the store's contents with the output of auth_export. The revision becomes the exported
 * one, as an exception to I1. Invalidates the simple tokens of users that were deleted or have
 * another password. Returns ERR_MALFORMED, and then changes nothing. */
MUST_USE int auth_replace(struct auth_store *a, struct slice exported);

/* Re-encodes an authpb.Permission as etcd would and appends it to `out`. Fails if `perm` is
 * malformed. */
MUST_USE int auth_perm_canonicalize(struct slice perm, struct buf *out);

/* Asserts that the tables are sorted and the cached ranges are valid. */
void auth_store_check(const struct auth_store *a);

#endif
