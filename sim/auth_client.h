/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/auth_client: who asks, with which token, and whether a member's answer about his rights is right.
 *
 * Problem     A right is judged by some member at some index: of a read, not before what was
 *             committed when it was asked; of what a member answers by itself, not before what
 *             that one had applied.  Nobody tells the client which index it was.
 * Design      An answer is right when there is a state, among those that it can be about, in
 *             which a dumb function comes to the same.  Writes need no such search: what became of
 *             their entry is known (auth_model_find).
 * Thread      One.
 * See         client-api 2.6.3-2.6.5; docs/simulator.md.
 */
#ifndef SIM_AUTH_CLIENT_H
#define SIM_AUTH_CLIENT_H

#include "sim/run.h"

struct auth_client_query {
    /* 0, or why not, in this state. */
    int (*authorize)(void *arg, const struct auth_state *s, struct auth_model_identity identity);
    void *arg;
    raft_index min_index; /* no state before it */
    int64_t rev;          /* of the store, that the answer is about; 0: not known */
};

/* A token by chance, perhaps none; wants_root: one of root's, if there is one. */
void auth_client_draw(struct run *r, const struct run_slot *s, bool wants_root,
                      struct run_auth_client *out);
/* Of what the member answers by itself: its applied index when it was asked. */
raft_index auth_client_applied_index(const struct run_auth_client *a);
/* Could he be told that (0: permitted)? */
bool auth_client_result_is_valid(const struct run *r, const struct run_auth_client *a,
                                 const struct auth_client_query *q, int err);

void tokens_add(struct run *r, const struct run_token *t);
/* Nobody shows it any more. */
void tokens_drop(struct run *r, const struct run_token *t);

#endif
