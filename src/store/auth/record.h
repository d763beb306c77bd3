/* SPDX-License-Identifier: Apache-2.0
 *
 * User and role records, and their protobuf encoding in the authUsers and authRoles buckets.
 * Private to auth.
 *
 *   User        1 name, 2 password (bcrypt hash), 3 roles (repeated, sorted),
 *               4 options {1 no_password}
 *   Role        1 name, 2 permissions (repeated, sorted by key)
 *   Permission  1 type, 2 key, 3 range_end
 *
 * Invariant I1: encoders produce etcd's bytes. Fields are in ascending order and empty ones are
 * omitted. `options` is present, possibly empty, for every user created by etcd 3.4 or later.
 *
 * Records own their strings, which are allocated by auth_slice_dup(). Decoders return ERR_MALFORMED
 * or ERR_TRUNCATED and then free what they decoded. Their memory use is linear in the input size.
 *
 * Thread: any.
 * See storage-formats 2.1; test/unit/auth/record_test.c, test/fuzz/auth_record_fuzz.c.
 */
#ifndef AUTH_RECORD_H
#define AUTH_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/slice.h"

enum auth_perm_type { AUTH_PERM_READ = 0, AUTH_PERM_WRITE = 1, AUTH_PERM_READWRITE = 2 };

struct auth_perm {
    int32_t type; /* enum auth_perm_type; an unknown value is kept and grants nothing */
    struct slice key;
    struct slice range_end; /* empty = the single key; "\0" = no upper bound */
};

struct auth_role {
    struct slice name;
    struct auth_perm *perms;
    size_t perm_count;
};

struct auth_user {
    struct slice name;
    struct slice password;
    struct slice *roles;
    size_t role_count;
    bool has_options;
    bool no_password;
};

/* Returns a heap copy of `s`, followed by a NUL byte that is not counted in its length. */
struct slice auth_slice_dup(struct slice s);
/* Frees a copy made by auth_slice_dup() and sets `*s` to SLICE_NULL. */
void auth_slice_free(struct slice *s);

/* Appends `u` as an authpb.User. */
void auth_user_encode(const struct auth_user *u, struct buf *out);
/* Decodes an authpb.User. Release it with auth_user_deinit(). */
MUST_USE int auth_user_decode(struct slice in, struct auth_user *out);
/* Frees the user's strings and role list. */
void auth_user_deinit(struct auth_user *u);
/* Returns the position of `role` in the sorted list, or where it would be inserted. */
size_t auth_user_role_position(const struct auth_user *u, struct slice role);
/* Returns true if the user has `role`. */
bool auth_user_has_role(const struct auth_user *u, struct slice role);
/* Inserts a copy of `role` in sorted order. */
void auth_user_role_add(struct auth_user *u, struct slice role);
/* Removes every occurrence of `role` and returns how many there were. */
size_t auth_user_role_remove(struct auth_user *u, struct slice role);

/* Appends `r` as an authpb.Role. */
void auth_role_encode(const struct auth_role *r, struct buf *out);
/* Decodes an authpb.Role. Release it with auth_role_deinit(). */
MUST_USE int auth_role_decode(struct slice in, struct auth_role *out);
/* Frees the role's name and permissions. */
void auth_role_deinit(struct auth_role *r);
/* Adds a copy of `p`. Like etcd, it examines only the first permission with the same key. If that
 * has the same range end, its type is replaced. Otherwise `p` is appended, and the permissions are
 * sorted by key with Go's unstable sort. The order of equal keys decides which permission a later
 * grant replaces, so it must be the same as on an etcd member (peer-protocol 4.12). */
void auth_role_perm_add(struct auth_role *r, const struct auth_perm *p);
/* Returns true if auth_role_perm_add would leave a permission for the same range that allows
 * something which `p` does not. */
bool auth_role_perm_is_shadowed(const struct auth_role *r, const struct auth_perm *p);
/* Removes the permissions with this key and range end and returns how many there were. */
size_t auth_role_perm_remove(struct auth_role *r, struct slice key, struct slice range_end);

/* Appends `p` as an authpb.Permission. */
void auth_perm_encode(const struct auth_perm *p, struct buf *out);
/* Decodes an authpb.Permission. Its slices point into `in`. */
MUST_USE int auth_perm_decode(struct slice in, struct auth_perm *out);

#endif
