/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/authz: what whole requests need of users and roles (client-api 2.6.4), by the model's store
 * and one of its auth states.
 *
 * Ownership   None.  Thread one.
 * Failure     0, or why not: ERR_RPC_*.
 * See         sim/auth_model.h, sim/model.h.
 */
#ifndef SIM_AUTHZ_H
#define SIM_AUTHZ_H

#include "sim/auth_model.h"
#include "sim/model.h"

struct authz {
    const struct model *model; /* which keys a lease has: as of now */
    const struct auth_state *auth;
    struct auth_model_identity identity;
    int lease_verdict; /* with model NULL: the result of every lease check for a user other than root */
};

MUST_USE int authz_txn(const struct authz *p, const struct wire_txn_req *txn);
/* Whoever puts a key under it, ends it or keeps it alive must be able to write what it has. */
MUST_USE int authz_lease(const struct authz *p, int64_t id);

/* A request as it would appear in an entry. */
MUST_USE int authz_request(const struct authz *p, struct arena *scratch,
                           const struct wire_internal *req);

/* An entry in the name that stands in it: refused, or done as far as it is about users and roles;
 * what became of it is written down.  ERR_INVALID: it is none that a client asks for. */
MUST_USE int authz_apply(const struct model *m, struct auth_model *auth, struct arena *scratch,
                         raft_index index, const struct wire_internal *req);

#endif
