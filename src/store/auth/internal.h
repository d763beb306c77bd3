/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state of the auth store.
 */
#ifndef AUTH_INTERNAL_H
#define AUTH_INTERNAL_H

#include "auth/auth.h"
#include "auth/ranges.h"
#include "auth/record.h"

/* A user and the cached key ranges that it may read and write. */
struct auth_account {
    struct auth_user user;
    struct auth_ranges read;
    struct auth_ranges write;
    uint64_t ranges_generation; /* store generation of the cache; 0 = not built */
};

struct auth_store {
    struct backend *backend;
    struct auth_tokens *tokens;
    struct auth_account **accounts; /* sorted by name */
    size_t account_count;
    struct auth_role **roles; /* sorted by name */
    size_t role_count;
    uint64_t generation; /* starts at 1 and increases with every change */
    uint64_t revision;
    bool is_enabled;
};

/* Returns the user with this name, or NULL. */
struct auth_account *auth_account_find(const struct auth_store *a, struct slice name);
/* Returns the role with this name, or NULL. */
struct auth_role *auth_role_find(const struct auth_store *a, struct slice name);
/* Inserts a user whose name is not in use. Takes ownership of the memory that `u` points to. */
struct auth_account *auth_account_insert(struct auth_store *a, const struct auth_user *u);
/* Inserts a role whose name is not in use. Takes ownership of the memory that `r` points to. */
struct auth_role *auth_role_insert(struct auth_store *a, const struct auth_role *r);
/* Writes a user to the database. */
void auth_user_put(const struct auth_store *a, const struct auth_user *u);
/* Writes a role to the database. */
void auth_role_put(const struct auth_store *a, const struct auth_role *r);
/* Removes and frees a user. */
void auth_account_remove(struct auth_store *a, struct auth_account *account);
/* Removes and frees a role. */
void auth_role_remove(struct auth_store *a, struct auth_role *role);

#endif
