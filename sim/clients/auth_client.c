/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/clients/auth_client.h"

enum { ROOT_TRIES = 6 };

void auth_client_draw(struct run *r, const struct run_slot *s, bool wants_root,
                      struct run_auth_client *out)
{
    *out = (struct run_auth_client){
        .token = {.info = {.user = AUTH_MODEL_NONE}},
        .slot = s,
        .start_count = s->start_count,
        .applied = s->member != NULL ? core_applied_index(slot_core(s)) : 0,
        .commit_index = model_index(r->model),
    };
    if (r->token_count == 0 || run_chance(r, 3)) {
        return;
    }
    for (int i = 0; i < (wants_root ? ROOT_TRIES : 1); i++) {
        out->token = r->tokens[prng_below(&r->prng, r->token_count)];
        if (out->token.info.user == 0) {
            return;
        }
    }
}

raft_index auth_client_applied_index(const struct run_auth_client *a)
{
    return a->start_count == a->slot->start_count ? a->applied : 0;
}

/* Tokens are held only in memory, by members that applied the login since their last start or
 * snapshot install. */
static bool may_be_unknown(const struct run_auth_client *a)
{
    raft_index login = a->token.info.login;
    return auth_client_applied_index(a) < login || a->slot->base_index >= login;
}

/* Returns true if the request may have been authorized at some index in [lo, hi]. */
static bool is_possible(const struct run *r, const struct auth_client_query *q, raft_index lo,
                        raft_index hi)
{
    lo = lo > q->min_index ? lo : q->min_index;
    if (lo > hi) {
        return false;
    }
    return q->rev == 0 ||
           (model_rev_at(r->model, lo) <= q->rev && model_rev_at(r->model, hi) >= q->rev);
}

bool auth_client_result_is_valid(const struct run *r, const struct run_auth_client *a,
                                 const struct auth_client_query *q, int err)
{
    const struct auth_model *m = model_auth(r->model);
    raft_index hi = model_index(r->model);
    if (err == ERR_RPC_INVALID_AUTH_TOKEN && may_be_unknown(a)) {
        return true;
    }
    if (err == ERR_RPC_AUTH_OLD_REVISION) { /* valid if the auth state has changed since */
        return auth_model_current(m)->index > q->min_index;
    }
    for (size_t i = auth_model_count(m); i > 0 && hi >= q->min_index; i--) {
        const struct auth_state *s = auth_model_state(m, i - 1);
        struct auth_model_identity identity;
        if (is_possible(r, q, s->index, hi)) {
            int result = auth_state_identify(s, a->token.info, &identity);
            if (result == 0) {
                result = q->authorize(q->arg, s, identity);
            }
            if (result == err) {
                return true;
            }
        }
        if (s->index == 0) {
            break;
        }
        hi = s->index - 1;
    }
    return false;
}

void tokens_add(struct run *r, const struct run_token *t)
{
    size_t at =
        r->token_count < RUN_TOKENS_MAX ? r->token_count++ : prng_below(&r->prng, RUN_TOKENS_MAX);
    r->tokens[at] = *t;
}

void tokens_drop(struct run *r, const struct run_token *t)
{
    for (size_t i = 0; i < r->token_count; i++) {
        if (strcmp(r->tokens[i].text, t->text) == 0) {
            r->tokens[i] = r->tokens[--r->token_count];
            return;
        }
    }
}
