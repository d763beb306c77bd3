/* SPDX-License-Identifier: Apache-2.0
 *
 * Reference model of users, roles and permissions, computed from committed entries only.
 *
 * It is a deliberately simple second implementation of src/store/auth. Names come from fixed lists.
 * The whole state is one flat struct, and a copy is kept for every change, so a response can be
 * checked at any log index. A token is represented by the index of its login. It is valid until its
 * user is deleted, the password changes or authentication is disabled. The model also records the
 * outcome of every client entry (struct auth_outcome).
 *
 * The model copies its inputs and owns the states that it returns. A role has at most
 * AUTH_MODEL_PERMS permissions. Errors are ERR_RPC_* as in client-api 2.6.
 *
 * Thread: single-threaded. Tests: test/unit/sim/auth_model_test.c.
 */
#ifndef SIM_CHECKERS_AUTH_MODEL_H
#define SIM_CHECKERS_AUTH_MODEL_H

#include "base/err.h"
#include "raft/types.h"
#include "wire/kv.h"

enum { AUTH_MODEL_USERS = 4, AUTH_MODEL_ROLES = 4, AUTH_MODEL_PERMS = 32, AUTH_MODEL_NONE = -1 };

/* The known names, in byte order. Index 0 is root. */
extern const char *const AUTH_MODEL_USER[AUTH_MODEL_USERS];
extern const char *const AUTH_MODEL_ROLE[AUTH_MODEL_ROLES];

enum auth_model_access { AUTH_MODEL_READ = 0, AUTH_MODEL_WRITE = 1, AUTH_MODEL_READWRITE = 2 };

struct auth_model_perm {
    int64_t type;
    struct slice key, end; /* `end` is a range_end as in requests */
};

/* Users and roles at one log index. */
struct auth_state {
    raft_index index; /* entry that produced this state */
    uint64_t revision;
    bool is_enabled;
    raft_index tokens_revoked_index; /* tokens from logins up to this index are invalid */
    struct auth_model_user {
        bool exists, has_no_password;
        struct slice hash;
        unsigned roles;                  /* bit mask of role numbers */
        raft_index tokens_revoked_index; /* the same, for this user only */
    } users[AUTH_MODEL_USERS];
    struct auth_model_role {
        bool exists;
        size_t perm_count;
        struct auth_model_perm perms[AUTH_MODEL_PERMS]; /* sorted by key */
    } roles[AUTH_MODEL_ROLES];
};

/* An authenticated user and the auth revision at which it was authenticated. */
struct auth_model_identity {
    int user; /* or AUTH_MODEL_NONE */
    uint64_t revision;
};

struct auth_token {
    int user;         /* AUTH_MODEL_NONE if no token is sent */
    raft_index login; /* index of the login entry */
};

/* The result of applying one client entry. */
struct auth_outcome {
    raft_index index;
    uint32_t which;
    int user;
    uint64_t digest; /* auth_model_digest of the request */
    int err;         /* 0, or the authentication or authorization error */
};

struct auth_model;
/* Creates a model without users, with authentication disabled. */
struct auth_model *auth_model_create(void);
/* Frees the model and all of its states. */
void auth_model_destroy(struct auth_model *a);

/* Carries the current state into a restored cluster whose log starts with `index` bootstrap
 * entries. Drops the history and invalidates all tokens. */
void auth_model_restart(struct auth_model *a, raft_index index);

/* Returns the latest state. */
const struct auth_state *auth_model_current(const struct auth_model *a);
/* Returns the number of states, including the initial one. */
size_t auth_model_count(const struct auth_model *a);
/* Returns state `i`, in log order. */
const struct auth_state *auth_model_state(const struct auth_model *a, size_t i);
/* Returns the state after the entry at `index`. */
const struct auth_state *auth_model_at(const struct auth_model *a, raft_index index);

/* Returns the number of a user name, or AUTH_MODEL_NONE. */
int auth_model_user(struct slice name);
/* Returns the number of a role name, or AUTH_MODEL_NONE. */
int auth_model_role(struct slice name);

/* Applies the auth request in the entry at `index`; `which` is an enum wire_internal_field. Returns
 * 0, ERR_RPC_*, or ERR_INVALID for an unknown name or request type. */
MUST_USE int auth_model_change(struct auth_model *a, raft_index index, uint32_t which,
                               struct slice body);

/* ---- checks: 0 or ERR_RPC_*; all pass while authentication is disabled ---- */

/* Resolves a token to an identity. Returns ERR_RPC_INVALID_AUTH_TOKEN if it was revoked. */
MUST_USE int auth_state_identify(const struct auth_state *s, struct auth_token token,
                                 struct auth_model_identity *out);
/* Requires the root role. */
MUST_USE int auth_state_check_root(const struct auth_state *s, struct auth_model_identity identity);
/* Requires any authenticated user. */
MUST_USE int auth_state_check_authenticated(const struct auth_state *s,
                                            struct auth_model_identity identity);
/* Requires `access` to the whole range. An empty `end` means the single key. */
MUST_USE int auth_state_check_range(const struct auth_state *s, struct auth_model_identity identity,
                                    enum auth_model_access access, struct slice key,
                                    struct slice end);
/* Authorizes an auth request (AuthEnable to RoleRevokePermission). Root is required, except to log
 * in or to read the user's own record and roles. */
MUST_USE int auth_state_check_admin(const struct auth_state *s, struct auth_model_identity identity,
                                    uint32_t which, struct slice body);

/* ---- recorded outcomes ---- */

/* Hashes a request body. For requests that contain a password or token, hashes only the name. */
uint64_t auth_model_digest(uint32_t which, struct slice body);
/* Records an outcome. Call in log order. */
void auth_model_record_outcome(struct auth_model *a, const struct auth_outcome *o);
/* Returns the first outcome after index `from` that equals `pattern` except for its index, or
 * NULL. */
const struct auth_outcome *auth_model_find(const struct auth_model *a, raft_index from,
                                           const struct auth_outcome *pattern);

#endif
