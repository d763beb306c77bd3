/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads of the applied state: authentication, and incremental ranges and read-only transactions.
 */
#include "state_machine/internal.h"
#include "mvcc/txn_read.h"

int state_machine_identify(struct state_machine *m, const struct auth_credentials *caller,
                           struct auth_info *identity, uint64_t *out_revision)
{
    int err = auth_identify(m->generation->auth, caller, m->now_ms, identity);
    if (err == 0) {
        *out_revision = identity->revision;
    }
    return err;
}

bool state_machine_is_auth_stale(const struct state_machine *m, uint64_t revision)
{
    return revision != 0 && revision != auth_revision(m->generation->auth);
}

static struct mvcc_values *values_of(struct state_machine *m, struct mvcc_values **values)
{
    if (*values == NULL) {
        *values = mvcc_values_create(m->generation->store);
    }
    return *values;
}

int state_machine_range_step(struct state_machine *m, struct mvcc_plan *plan,
                             struct mvcc_values **values)
{
    int err = 0;
    if (!plan->is_built) {
        err = mvcc_plan_build(plan, STATE_MACHINE_PLAN_KEYS);
        if (err != 0) {
            return err;
        }
    }
    ensure(plan->is_built);
    if (plan->needs_sort) { /* the sort runs on a worker thread */
        err = mvcc_plan_sort_begin(plan);
        if (err != 0) {
            mvcc_plan_end(plan);
        }
        return err;
    }
    if (plan->needs_values) {
        err = mvcc_plan_values(plan, values_of(m, values));
        if (err == ERR_COLD) {
            return err;
        }
        if (err == 0) {
            err = mvcc_plan_sort_values(plan, *values);
        }
        if (err != 0) {
            mvcc_plan_end(plan);
        }
    }
    return err;
}

int state_machine_txn_read(struct state_machine *m, const struct wire_txn_req *txn,
                           struct mvcc_txn_read **read, struct buf *response, int64_t *out_rev)
{
    if (*read == NULL) {
        *read = mvcc_txn_read_begin(m->generation->store, txn, response);
    }
    ensure(*read != NULL);
    *out_rev = mvcc_txn_read_rev(*read);
    return mvcc_txn_read_step(*read, STATE_MACHINE_PLAN_KEYS);
}
