/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses auth tokens for simulated clients and checks the authorization results they receive.
 *
 * A member authorizes a request at some log index that the client does not learn. For a
 * linearizable read, that index is at least the commit index when the request was sent. For a
 * request that the member handles locally, it is at least that member's applied index. A result is
 * valid if the reference model gives the same result in at least one possible state. Writes need no
 * such search, because the outcome of their entry is recorded (auth_model_find).
 *
 * Thread: single-threaded. See client-api 2.6.3-2.6.5 and docs/internals/simulator.md.
 */
#ifndef SIM_CLIENTS_AUTH_CLIENT_H
#define SIM_CLIENTS_AUTH_CLIENT_H

#include "sim/run.h"

/* An authorization check and the range of states in which a member may have evaluated it. */
struct auth_client_query {
    /* Returns 0 if the request is permitted in state `s`, otherwise ERR_RPC_*. */
    int (*authorize)(void *arg, const struct auth_state *s, struct auth_model_identity identity);
    void *arg;
    raft_index min_index; /* earliest possible log index */
    int64_t rev;          /* store revision of the response; 0 if unknown */
};

/* Initializes `out` for a request to `s`, with a random token or occasionally none. `wants_root`
 * makes a token of root more likely. */
void auth_client_draw(struct run *r, const struct run_slot *s, bool wants_root,
                      struct run_auth_client *out);
/* Returns the target's applied index when the request was sent, or 0 if it has restarted since. */
raft_index auth_client_applied_index(const struct run_auth_client *a);
/* Returns true if `err` (0 for success) is a correct result in at least one possible state. */
bool auth_client_result_is_valid(const struct run *r, const struct run_auth_client *a,
                                 const struct auth_client_query *q, int err);

/* Adds a token to the run's pool. If the pool is full, it replaces a random one. */
void tokens_add(struct run *r, const struct run_token *t);
/* Removes a token from the pool. */
void tokens_drop(struct run *r, const struct run_token *t);

#endif
