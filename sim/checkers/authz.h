/* SPDX-License-Identifier: Apache-2.0
 *
 * Reference model of request authorization (client-api 2.6.4).
 *
 * Each function evaluates a whole request against one auth state. It returns 0 if the request is
 * permitted, otherwise ERR_RPC_*. All arguments are borrowed.
 *
 * Thread: single-threaded. See sim/checkers/auth_model.h and sim/checkers/model.h.
 */
#ifndef SIM_CHECKERS_AUTHZ_H
#define SIM_CHECKERS_AUTHZ_H

#include "sim/checkers/auth_model.h"
#include "sim/checkers/model.h"

struct authz {
    const struct model *model; /* provides the current keys of each lease; may be NULL */
    const struct auth_state *auth;
    struct auth_model_identity identity;
    int lease_verdict; /* with model NULL: the result of every lease check for a user other than root */
};

/* Checks the compares and both branches of a transaction. */
MUST_USE int authz_txn(const struct authz *p, const struct wire_txn_req *txn);
/* Attaching a key to a lease, revoking it or renewing it requires write access to all of its
 * keys. */
MUST_USE int authz_lease(const struct authz *p, int64_t id);

/* Checks a request in its log entry form. May reset `scratch`. Returns ERR_INVALID if the body is
 * malformed. */
MUST_USE int authz_request(const struct authz *p, struct arena *scratch,
                           const struct wire_internal *req);

/* Authorizes an entry as the user that it names, applies it to `auth` if it is an auth request, and
 * records the outcome. Returns ERR_INVALID if no client could have sent it. */
MUST_USE int authz_apply(const struct model *m, struct auth_model *auth, struct arena *scratch,
                         raft_index index, const struct wire_internal *req);

#endif
