/* SPDX-License-Identifier: Apache-2.0
 *
 * Linearizable reads with ReadIndex (Raft thesis 6.4), and the stepwise execution of all reads.
 *
 * All reads that arrive between two Readys share one ReadIndex round (architecture.md, Read path). A response confirms its own round and all earlier ones. An unconfirmed round is sent
 * again with a new ID after CORE_READ_RETRY_TICKS.
 *
 * A round's context has two parts. Its ID comes from the request ID generator, so it differs from
 * those of other members. The second part is random for each start. Without it, after the wall
 * clock was set back, a late response from before a restart would confirm all new rounds.
 *
 * A long read runs in bounded steps, so that it does not block other requests.
 *
 *     in_round -> wait_applied -> executing (in steps or in a job) -> reply
 *
 * A read that lacks memory releases what it has, so that no two reads wait for each other. It starts
 * again when enough is free.
 *
 * Invariants:
 * - R1 Nothing is read before the read index is applied.
 * - R2 A round is open, sent or dropped, and never two of these.
 * - R3 A partially executed read uses the current database. It restarts if that is replaced.
 */
#include "base/bytes.h"
#include "core/internal.h"

enum {
    ROUND_BYTES = 16,
    MEMORY_WAIT_MS = 60000, /* unless the client gives up earlier */
    STEPS_LONG_MAX = 2,     /* unfinished steps of running reads per Ready */
    STARTS_LONG_MAX = 4,    /* the same limit, including the first steps of new reads */
};

void core_reads_init(struct core *c)
{
    list_init(&c->reads.in_round);
    list_init(&c->reads.wait_applied);
    list_init(&c->reads.executing);
    list_init(&c->reads.wait_memory);
    list_init(&c->reads.catching_up);
}

/* ---- ReadIndex rounds ---- */

void core_read_local(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    r->stage = CORE_STAGE_WAIT_APPLIED;
    r->wait = 0;
    list_push_front(&c->reads.wait_applied, &r->node);
}

void core_read_index(struct core *c, struct core_request *r,
                     void (*resume)(struct core *c, struct core_request *r))
{
    ensure(!list_node_is_linked(&r->node));
    struct core_reads *all = &c->reads;
    if (!all->is_round_open && !all->is_round_dropped) {
        all->round = core_new_id(c);
        all->is_round_open = true;
    }
    r->resume = resume;
    r->stage = CORE_STAGE_READ_INDEX;
    r->wait = all->round;
    list_push_back(&all->in_round, &r->node);
}

bool core_wants_round(const struct core *c)
{
    return c->reads.is_round_open;
}

void core_reads_send_round(struct core *c)
{
    struct core_reads *all = &c->reads;
    if (!all->is_round_open) {
        return;
    }
    ensure(all->round != all->round_sent);
    struct raft_context context = {.len = ROUND_BYTES};
    store_be64(context.bytes, all->round);
    store_be64(context.bytes + 8, c->config.replica.raft_seed);
    all->is_round_open = false;
    all->round_ticks = 0;
    all->is_round_dropped = replica_read_index(c->replica, &context) != 0;
    if (!all->is_round_dropped) {
        all->round_sent = all->round;
    }
}

static void reopen_round(struct core *c)
{
    ensure(!c->reads.is_round_open);
    c->reads.round = core_new_id(c);
    c->reads.is_round_open = true;
    c->reads.is_round_dropped = false;
}

void core_reads_tick(struct core *c)
{
    struct core_reads *all = &c->reads;
    ensure(!all->is_round_open || !all->is_round_dropped); /* R2 */
    bool is_waiting = all->is_round_dropped || !list_is_empty(&all->in_round);
    if (is_waiting && !all->is_round_open && ++all->round_ticks >= CORE_READ_RETRY_TICKS) {
        reopen_round(c);
    }
}

void core_reads_expire(struct core *c)
{
    struct core_request *r;
    while ((r = core_first_expired(c, &c->reads.catching_up)) != NULL) {
        core_reply(c, r, ERR_RPC_TIMEOUT_WAIT_APPLIED);
    }
    while ((r = core_first_expired(c, &c->reads.in_round)) != NULL) {
        c->reads.slow++;
        core_reply(c, r, ERR_RPC_TIMEOUT);
    }
    while ((r = core_first_expired(c, &c->reads.wait_applied)) != NULL) {
        core_reply(c, r, ERR_RPC_TIMEOUT);
    }
    LIST_FOREACH (&c->reads.wait_memory, n) {
        r = LIST_ENTRY(n, struct core_request, node);
        if (r->deadline_ms <= c->now_ms) {
            core_reply(c, r, ERR_RPC_TOO_MANY_REQUESTS);
        }
    }
}

void core_reads_leader_changed(struct core *c)
{
    LIST_FOREACH (&c->reads.in_round, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_READ_INDEX);
        if (r->wait > c->reads.round_sent) {
            break;
        }
        c->reads.failed++;
        core_reply(c, r, ERR_RPC_LEADER_CHANGED);
    }
    if (c->reads.is_round_dropped) {
        reopen_round(c); /* no leader saw this round, so its reads need not fail */
    }
}

static void confirm_round(struct core *c, uint64_t round, raft_index index)
{
    LIST_FOREACH (&c->reads.in_round, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_READ_INDEX);
        if (r->wait > round) {
            break;
        }
        list_remove(n);
        r->stage = CORE_STAGE_WAIT_APPLIED;
        r->wait = index;
        list_push_back(&c->reads.wait_applied, n);
    }
}

void core_reads_confirmed(struct core *c, const struct raft_read_state *reads, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct raft_context *context = &reads[i].context;
        if (context->len == ROUND_BYTES &&
            load_be64(context->bytes + 8) == c->config.replica.raft_seed) {
            confirm_round(c, load_be64(context->bytes), reads[i].index);
        }
    }
}

/* Waits for the commit index even if it is not locally durable yet, because a follower may have
 * applied it and replied to a client. */
void core_catch_up(struct core *c, struct core_request *r,
                   void (*resume)(struct core *c, struct core_request *r))
{
    ensure(!list_node_is_linked(&r->node));
    struct raft_status st;
    replica_status(c->replica, &st);
    ensure(st.hard.commit >= state_machine_applied(c->machine));
    r->resume = resume;
    r->stage = CORE_STAGE_CATCH_UP;
    r->wait = st.hard.commit;
    r->deadline_ms = c->now_ms + CORE_CATCH_UP_MS;
    list_push_back(&c->reads.catching_up, &r->node);
}

static void finish_catch_ups(struct core *c)
{
    LIST_FOREACH (&c->reads.catching_up, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_CATCH_UP);
        if (r->wait > state_machine_applied(c->machine)) {
            return;
        }
        if (r->resume != NULL) {
            list_remove(n);
            core_resume(c, r);
        } else {
            core_reply_with_rev(c, r, 0);
        }
    }
}

/* ---- reading ---- */

static int authorize(struct core *c, struct core_read *q)
{
    ensure(q->req.stage == CORE_STAGE_READING);
    struct auth_info identity;
    struct auth_store *auth = state_machine_auth(c->machine);
    if (q->caller == NULL) {
        return 0;
    }
    int err = state_machine_identify(c->machine, q->caller, &identity, &q->auth_revision);
    if (err != 0) {
        return err;
    }
    if (q->req.kind == CORE_RANGE) {
        return auth_check_read(auth, &identity, q->range->key, q->range->range_end);
    }
    return q->req.kind == CORE_TXN_READ
               ? apply_authorize_txn(state_machine_applier(c->machine), &identity, q->txn)
               : auth_check_authenticated(auth, &identity);
}

static int range_step(struct core *c, struct core_read *q)
{
    ensure(q->plan != NULL);
    int err = q->plan->is_built ? 0 : mvcc_plan_build(q->plan, &q->fetch, MVCC_STEP_WORK);
    if (err == 0 && state_machine_is_auth_stale(c->machine, q->auth_revision)) {
        mvcc_plan_end(q->plan);
        err = ERR_RPC_AUTH_OLD_REVISION;
    }
    q->req.header_rev = err == 0 ? q->plan->header_rev : state_machine_rev(c->machine);
    return err;
}

static int txn_step(struct core *c, struct core_read *q)
{
    ensure(q->response != NULL);
    if (q->txn_read == NULL) {
        q->txn_read =
            mvcc_txn_read_create(state_machine_store(c->machine), q->txn, q->response, q->plan);
        q->req.header_rev = state_machine_rev(c->machine);
    }
    int err = mvcc_txn_read_step(q->txn_read, &q->fetch, MVCC_STEP_WORK);
    if (err == 0 && state_machine_is_auth_stale(c->machine, q->auth_revision)) {
        if (q->plan != NULL && mvcc_plan_is_open(q->plan)) {
            mvcc_plan_end(q->plan);
        }
        buf_clear(q->response);
        err = ERR_RPC_AUTH_OLD_REVISION;
    }
    return err;
}

static struct core_read *first_memory_waiter(const struct core *c)
{
    struct list_node *n = list_first(&c->reads.wait_memory);
    return n == NULL ? NULL : core_read_of(LIST_ENTRY(n, struct core_request, node));
}

static void wait_for_memory(struct core *c, struct core_read *q)
{
    const struct mvcc_store *store = state_machine_store(c->machine);
    const struct core_read *first = first_memory_waiter(c);
    core_values_release(q);
    if (q->wanted_bytes == 0) {
        q->req.deadline_ms = c->now_ms + MEMORY_WAIT_MS;
    }
    q->wanted_bytes = u64_max(q->wanted_bytes, mvcc_memory_wanted(store));
    q->req.stage = CORE_STAGE_WAIT_MEMORY;
    /* It does not wait for the whole burst of another client. */
    if (first != NULL && first->req.client != q->req.client) {
        list_push_front(&c->reads.wait_memory, &q->req.node);
    } else {
        list_push_back(&c->reads.wait_memory, &q->req.node);
    }
}

static void memory_waiters_resume(struct core *c)
{
    uint64_t promised = 0;
    for (struct core_read *q; (q = first_memory_waiter(c)) != NULL;) {
        promised += q->wanted_bytes;
        if (promised > mvcc_memory_available(state_machine_store(c->machine))) {
            return;
        }
        list_remove(&q->req.node);
        core_read_local(c, &q->req);
    }
}

/* Runs one step of a read whose read index is applied. The request must be in no list. */
static void read_step(struct core *c, struct core_read *q)
{
    ensure(q->req.stage == CORE_STAGE_READING);
    ensure(q->db_generation == state_machine_generation(c->machine)); /* R3 */
    ensure(!list_node_is_linked(&q->req.node));
    int err = 0;
    if (q->req.kind == CORE_RANGE) {
        err = range_step(c, q);
    } else if (q->req.kind == CORE_TXN_READ) {
        err = txn_step(c, q);
    } else {
        q->req.header_rev = state_machine_rev(c->machine);
    }
    if (err == ERR_AGAIN) {
        c->reads.long_steps++;
        list_push_back(&c->reads.executing, &q->req.node);
    } else if (err == ERR_COLD) {
        core_job_push(c, CORE_JOB_FETCH, &q->req)->fetch = &q->fetch;
    } else if (err == ERR_RPC_TOO_MANY_REQUESTS) {
        wait_for_memory(c, q);
    } else if (err != 0 && !err_is_rpc(err)) {
        core_fail(c, err, "reading");
        core_reply(c, &q->req, ERR_RPC_INTERNAL);
    } else {
        core_reply(c, &q->req, err);
    }
}

static void start(struct core *c, struct core_request *r)
{
    ensure(r->stage == CORE_STAGE_WAIT_APPLIED);
    ensure(r->wait <= state_machine_applied(c->machine)); /* R1 */
    list_remove(&r->node);
    if (r->resume != NULL) {
        core_resume(c, r);
        return;
    }
    struct core_read *q = core_read_of(r);
    r->stage = CORE_STAGE_READING;
    r->read_start_ms = c->now_ms;
    q->db_generation = state_machine_generation(c->machine);
    int err = authorize(c, q);
    if (err == 0 && r->kind == CORE_RANGE) {
        err = mvcc_plan_begin(state_machine_store(c->machine), q->range, q->plan);
    }
    if (err != 0) {
        core_reply_with_rev(c, r, err);
        return;
    }
    bool may_be_long = r->kind == CORE_TXN_READ || (r->kind == CORE_RANGE && !q->plan->is_built);
    if (may_be_long && c->reads.long_steps >= STARTS_LONG_MAX) {
        /* most reads need one step, so it goes first */
        list_push_front(&c->reads.executing, &r->node);
        return;
    }
    read_step(c, q);
}

void core_reads_serve(struct core *c)
{
    ensure(c->fatal == 0);
    /* Running reads go first, round-robin, with at most one step each per Ready. */
    struct list runnable;
    list_init(&runnable);
    list_splice_back(&runnable, &c->reads.executing);
    c->reads.long_steps = 0;
    while (!list_is_empty(&runnable) && c->reads.long_steps < STEPS_LONG_MAX) {
        struct list_node *n = list_first(&runnable);
        list_remove(n);
        read_step(c, core_read_of(LIST_ENTRY(n, struct core_request, node)));
    }
    /* reads that got no step go first next time */
    list_splice_back(&runnable, &c->reads.executing);
    list_splice_back(&c->reads.executing, &runnable);
    memory_waiters_resume(c);
    LIST_FOREACH (&c->reads.wait_applied, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        if (r->wait > state_machine_applied(c->machine)) {
            break;
        }
        start(c, r);
    }
    finish_catch_ups(c);
}

bool core_has_partial_reads(const struct core *c)
{
    return !list_is_empty(&c->reads.executing);
}

/* Releases the read's plan, values and partial response. */
static void release_read(struct core_read *q)
{
    ensure(!q->req.has_job);
    if (q->req.kind == CORE_RANGE) {
        mvcc_plan_end(q->plan);
    } else if (q->req.kind == CORE_TXN_READ) {
        buf_deinit(q->response);
    }
    core_values_release(q);
}

/* Restarts a read on the current database. */
static void restart_read(struct core *c, struct core_read *q)
{
    release_read(q);
    core_read_local(c, &q->req);
}

void core_reads_restart(struct core *c)
{
    LIST_FOREACH (&c->reads.executing, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_READING);
        list_remove(n);
        restart_read(c, core_read_of(r));
    }
}

void core_read_job_done(struct core *c, struct core_job *job)
{
    struct core_read *q = core_read_of(job->request);
    struct core_request *r = &q->req;
    ensure(r->stage == CORE_STAGE_READING);
    ensure(!list_node_is_linked(&r->node));
    bool is_stopped = c->is_stopping || c->fatal != 0; /* no later Ready would serve it */
    if (!r->is_canceled && !is_stopped &&
        q->db_generation != state_machine_generation(c->machine)) {
        restart_read(c, q);
    } else if (job->err == 0 && !r->is_canceled && !is_stopped) {
        read_step(c, q);
    } else {
        int err = is_stopped ? ERR_RPC_STOPPED : ERR_RPC_INTERNAL;
        release_read(q);
        core_reply(c, r, r->is_canceled ? ERR_RPC_CONTEXT_CANCELED : err);
    }
}

void core_read_cancel(struct core *c, struct core_request *r, int err)
{
    ensure(!r->has_job);
    if (r->stage == CORE_STAGE_READING) {
        release_read(core_read_of(r));
    }
    core_reply(c, r, err);
}

void core_reads_stop(struct core *c)
{
    ensure(c->is_stopping);
    core_abort_all(c, &c->reads.in_round, ERR_RPC_STOPPED);
    core_abort_all(c, &c->reads.wait_applied, ERR_RPC_STOPPED);
    core_abort_all(c, &c->reads.wait_memory, ERR_RPC_STOPPED);
    LIST_FOREACH (&c->reads.executing, n) {
        core_read_cancel(c, LIST_ENTRY(n, struct core_request, node), ERR_RPC_STOPPED);
    }
    core_abort_all(c, &c->reads.catching_up, ERR_RPC_STOPPED);
    ensure(list_is_empty(&c->reads.in_round));
    ensure(list_is_empty(&c->reads.wait_applied));
    ensure(list_is_empty(&c->reads.executing));
    ensure(list_is_empty(&c->reads.catching_up));
}

void core_reads_status(const struct core *c, struct core_status *out)
{
    out->slow_reads = c->reads.slow;
    out->failed_reads = c->reads.failed;
}

bool core_has_reads(const struct core *c)
{
    return !list_is_empty(&c->reads.in_round) || !list_is_empty(&c->reads.wait_applied) ||
           !list_is_empty(&c->reads.executing) || !list_is_empty(&c->reads.wait_memory);
}

void core_reads_check(const struct core *c)
{
    uint64_t before = 0;
    LIST_FOREACH (&c->reads.in_round, n) {
        const struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_READ_INDEX && r->wait >= before && r->wait <= c->reads.round);
        before = r->wait;
    }
}
