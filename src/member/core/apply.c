/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies committed entries to the state machine and delivers the results to their waiters.
 *
 * Applying blocks the main thread, so one Ready applies at most CORE_APPLY_BURST entries, and starts
 * none after BURST_WORK. They are sealed as one segment of the write buffer. Applying pauses while
 * the write buffer is full, or while a worker fetches values that an entry needs. Raft continues
 * meanwhile. An expensive entry spans several Readys.
 *
 * Invariants: I1 and I2 of core.h. A waiter is in no list when it completes.
 */
#include "base/failpoint.h"
#include "core/internal.h"
#include "core/v2_data.h"
#include "membership/v2store.h"

enum { BURST_WORK = 2 * MVCC_STEP_WORK };

/* Completes the waiter of an applied entry. A physical compaction first waits until its records are
 * removed. */
static void reply_applied(struct core *c, struct core_request *r, const struct apply_result *res,
                          raft_index index)
{
    ensure(!list_node_is_linked(&r->node));
    bool is_physical = r->kind == CORE_PROPOSE && core_proposal_of(r)->wants_physical &&
                       (res->is_compaction || res->err == ERR_RPC_COMPACTED);
    r->header_rev = res->rev;
    if (is_physical) {
        core_wait_physical(c, core_proposal_of(r), res->err);
    } else if (r->resume != NULL && res->err == 0) {
        core_resume(c, r);
    } else {
        r->log_index = index;
        core_waiter_done(c, r, res->err);
    }
}

static void count_applied(struct core *c, const struct apply_result *res)
{
    ensure(c->apply_stats.len <= CORE_KINDS_MAX);
    for (size_t i = c->apply_stats.len; i-- > 0;) { /* usually the last one matches */
        if (c->apply_stats.counts[i].which == res->which &&
            c->apply_stats.counts[i].is_ok == (res->err == 0)) {
            c->apply_stats.counts[i].count++;
            return;
        }
    }
    if (c->apply_stats.len < CORE_KINDS_MAX) {
        c->apply_stats.counts[c->apply_stats.len++] =
            (struct core_apply_count){.which = res->which, .count = 1, .is_ok = res->err == 0};
    }
}

const struct core_apply_count *core_apply_counts(const struct core *c, size_t *out_count)
{
    *out_count = c->apply_stats.len;
    return c->apply_stats.counts;
}

void core_apply_counts_reset(struct core *c)
{
    c->apply_stats.len = 0;
}

void core_observe_applied(struct core *c, core_applied_fn fn, void *arg)
{
    c->apply_stats.observer = fn;
    c->apply_stats.observer_arg = arg;
}

void core_report_applied(struct core *c, uint64_t id, const struct apply_result *result)
{
    if (c->apply_stats.observer != NULL) {
        c->apply_stats.observer(c->apply_stats.observer_arg, id, result);
    }
}

/* Returns true for the requests that may scan all users, tokens or alarms. They count no work. */
static bool may_scan_a_table(uint32_t which)
{
    return which == WIRE_INTERNAL_ALARM ||
           (apply_is_auth_request(which) && which != WIRE_INTERNAL_AUTHENTICATE);
}

static int apply_normal(struct core *c, const struct raft_entry *e, bool *out_ends_burst)
{
    uint64_t id;
    int err = state_machine_apply_begin(c->machine, e, &id);
    if (err != 0) {
        return err;
    }
    struct core_request *r = core_waiter(c, id);
    struct buf *body = NULL;
    if (r != NULL && r->kind == CORE_PROPOSE) {
        body = core_proposal_of(r)->response;
        mvcc_write_stream_to(state_machine_store(c->machine), core_proposal_of(r)->plan);
    }
    struct apply_result res;
    int64_t rev_before = state_machine_rev(c->machine);
    err = state_machine_apply(c->machine, e, core_alarm_bytes(c), body, &res);
    if (err == ERR_COLD) {
        struct core_job *job = core_job_push(c, CORE_JOB_FETCH, NULL);
        job->fetch = mvcc_write_fetch(state_machine_store(c->machine));
    }
    if (err != 0) {
        return err;
    }
    /* A gap would make watchers and the backup miss a revision that other members have. */
    int64_t advance = state_machine_rev(c->machine) - rev_before;
    ensure(advance == 0 || advance == 1);
    if (res.is_v2 && v2store_is_user_write(e->data) && v2_check_stop(c, e->index)) {
        return ERR_UNSUPPORTED;
    }
    *out_ends_burst = may_scan_a_table(res.which);
    count_applied(c, &res);
    core_report_applied(c, id, &res);
    core_applied_result(c, r, &res);
    if (r != NULL) {
        (void)core_waiter_remove(c, id);
        reply_applied(c, r, &res, e->index);
    }
    return 0;
}

static int apply_entry(struct core *c, const struct raft_entry *e, bool *out_ends_burst)
{
    ensure(e->index == state_machine_applied(c->machine) + 1); /* I1 of core.h */
    if (e->type != RAFT_ENTRY_NORMAL) {
        FAILPOINT(beforeApplyOneConfChange);
        core_conf_change(c, e);
        return c->fatal;
    }
    FAILPOINT(beforeApplyOneEntryNormal);
    if (e->data.len == 0) {
        /* a membership change that the leader dropped is empty too, which is harmless */
        core_term_started(c);
        core_proposals_settle(c, e->term);
        return 0;
    }
    return apply_normal(c, e, out_ends_burst);
}

bool core_apply_some(struct core *c)
{
    uint32_t count = 0;
    bool is_partial = false, is_spent = false;
    const struct mvcc_counts *counts = mvcc_counts(state_machine_store(c->machine));
    uint64_t work_end = counts->work + BURST_WORK;
    const struct raft_entry *e;
    while (!is_spent && (e = state_machine_next(c->machine)) != NULL) {
        int err = apply_entry(c, e, &is_spent);
        is_partial = err == ERR_AGAIN;
        if (err == ERR_COLD || is_partial) {
            break;
        }
        if (err != 0) {
            core_fail(c, err, "applying a committed entry");
            return false;
        }
        state_machine_advance(c->machine);
        is_spent = ++count == CORE_APPLY_BURST || is_spent || counts->work >= work_end;
    }
    if (count > 0) {
        ensure(state_machine_applied(c->machine) <=
               replica_durable_index(c->replica)); /* I2 of core.h */
#ifdef CAIRN_MUTANT_SEAL_PAST_DURABLE              /* test/crash must detect this mutant */
        struct raft_status st;
        replica_status(c->replica, &st);
        backend_seal(state_machine_backend(c->machine), st.last_index,
                     state_machine_applied_term(c->machine), c->now_ms);
#else
        state_machine_seal(c->machine);
#endif
        replica_applied(c->replica, state_machine_applied(c->machine));
    }
    return is_partial || (is_spent && state_machine_queue_len(c->machine) > 0);
}
