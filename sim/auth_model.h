/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/auth_model: what users, roles and permissions must be, from the committed entries alone: the
 * dumb second implementation of src/store/auth and of what a request needs.
 *
 * Problem     An answer is judged at some place in the log, and users and roles may be others just
 *             before and behind it.
 * Design      A fixed list of names (AUTH_MODEL_*); the whole state is one flat struct, and a copy
 *             of it is kept for each change, so that it can be asked for at any index.  A token is
 *             the place of its login in the log: it is good until its user is deleted, gets
 *             another password, or authentication is switched off.  What became of each entry
 *             that a client can have asked for is written down (struct auth_outcome).
 * Ownership   auth_model_create .. auth_model_destroy; everything is copied in.  Thread one.
 * Limits      AUTH_MODEL_PERMS a role.
 * Failure     ERR_RPC_* as client-api 2.6; auth_model_change: ERR_INVALID, a name that is none.
 * See         client-api 2.6; test/unit/sim/auth_model_test.c.
 */
#ifndef SIM_AUTH_MODEL_H
#define SIM_AUTH_MODEL_H

#include "base/err.h"
#include "raft/types.h"
#include "wire/kv.h"

enum { AUTH_MODEL_USERS = 4, AUTH_MODEL_ROLES = 4, AUTH_MODEL_PERMS = 32, AUTH_MODEL_NONE = -1 };

/* In byte order; [0] is root. */
extern const char *const AUTH_MODEL_USER[AUTH_MODEL_USERS];
extern const char *const AUTH_MODEL_ROLE[AUTH_MODEL_ROLES];

enum auth_model_access { AUTH_MODEL_READ = 0, AUTH_MODEL_WRITE = 1, AUTH_MODEL_READWRITE = 2 };

struct auth_model_perm {
    int64_t type;
    struct slice key, end; /* end as in requests */
};

struct auth_state {
    raft_index index; /* of the entry that made it */
    uint64_t revision;
    bool is_enabled;
    raft_index tokens_revoked_index; /* tokens of logins up to here are gone */
    struct auth_model_user {
        bool exists, has_no_password;
        struct slice hash;
        unsigned roles;                  /* bits */
        raft_index tokens_revoked_index; /* the same, his alone */
    } users[AUTH_MODEL_USERS];
    struct auth_model_role {
        bool exists;
        size_t perm_count;
        struct auth_model_perm perms[AUTH_MODEL_PERMS]; /* by key */
    } roles[AUTH_MODEL_ROLES];
};

/* Who asks at a state: in an entry a name and a revision, at a member a token. */
struct auth_model_identity {
    int user; /* AUTH_MODEL_NONE */
    uint64_t revision;
};

struct auth_token {
    int user;         /* AUTH_MODEL_NONE: none is sent */
    raft_index login; /* the entry's */
};

struct auth_outcome {
    raft_index index;
    uint32_t which;
    int user;
    uint64_t digest; /* of what was asked for */
    int err;         /* 0, or what users and roles had against it */
};

struct auth_model;
struct auth_model *auth_model_create(void);
void auth_model_destroy(struct auth_model *a);

/* What there is now, made by the first entries of another log, up to index. */
void auth_model_restart(struct auth_model *a, raft_index index);

const struct auth_state *auth_model_current(const struct auth_model *a);
/* All there were, in order; the first is that of the beginning. */
size_t auth_model_count(const struct auth_model *a);
const struct auth_state *auth_model_state(const struct auth_model *a, size_t i);
/* Behind the entry at index. */
const struct auth_state *auth_model_at(const struct auth_model *a, raft_index index);

/* The number of a name, or AUTH_MODEL_NONE. */
int auth_model_user(struct slice name);
int auth_model_role(struct slice name);

/* What an entry about users and roles does: 0, or ERR_RPC_*. */
MUST_USE int auth_model_change(struct auth_model *a, raft_index index, uint32_t which,
                               struct slice body);

/* ---- may he? ---- */

/* ERR_RPC_INVALID_AUTH_TOKEN; everybody is welcome while it is off. */
MUST_USE int auth_state_identify(const struct auth_state *s, struct auth_token token,
                                 struct auth_model_identity *out);
MUST_USE int auth_state_check_root(const struct auth_state *s, struct auth_model_identity identity);
MUST_USE int auth_state_check_authenticated(const struct auth_state *s,
                                            struct auth_model_identity identity);
MUST_USE int auth_state_check_range(const struct auth_state *s, struct auth_model_identity identity,
                                    enum auth_model_access access, struct slice key,
                                    struct slice end);
/* AuthEnable .. RoleRevokePermission: the check before any change. */
MUST_USE int auth_state_check_admin(const struct auth_state *s, struct auth_model_identity identity,
                                    uint32_t which, struct slice body);

/* ---- what became of requests ---- */

/* The whole body; of what has a password or a token in it, the name alone. */
uint64_t auth_model_digest(uint32_t which, struct slice body);
void auth_model_record_outcome(struct auth_model *a, const struct auth_outcome *o);
/* The first one behind `from` that is equal but for its index; NULL: there is none. */
const struct auth_outcome *auth_model_find(const struct auth_model *a, raft_index from,
                                           const struct auth_outcome *pattern);

#endif
