/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/run.h"

#include <inttypes.h>
#include <stdarg.h>

#include "core/internal.h"
#include "sim/world/disk.h"

struct run *run_create(const struct run_options *o, FILE *out)
{
    struct run *r = mem_zalloc(sizeof(*r));
    r->o = *o;
    r->trace = out;
    r->trace_hash = UINT64_C(0xcbf29ce484222325);
    uint64_t seed = o->seed ^ (uint64_t)o->generation << 32;
    prng_init(&r->prng, seed);
    r->sim = sim_create(seed ^ UINT64_C(0x9e3779b97f4a7c15));
    sim_order_set(r->sim, SIM_ORDER_SEED);
    struct sim_net_options net = {
        .latency_min_ns = o->net_min_ns, .latency_max_ns = o->net_max_ns, .split = o->split};
    sim_net_options_set(r->sim, &net);
    r->control = sim_host_add(r->sim, "control");
    state_checker_init(r);
    return r;
}

void run_fail(struct run *r, const char *fmt, ...)
{
    if (r->is_failed) {
        return;
    }
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(r->failure, sizeof(r->failure), fmt, args);
    va_end(args);
    r->is_failed = true;
    trace(r, "BROKEN %s", r->failure);
    slots_trace(r);
}

uint64_t run_now_ms(const struct run *r)
{
    return sim_now_ns(r->sim) / 1000000;
}

/* ---- main loop ---- */

static bool step(struct run *r, uint64_t end_ns)
{
    if (!sim_step(r->sim)) {
        return sim_advance_next(r->sim, end_ns);
    }
    trace_step(r);
    struct sim_host *host = sim_last_host(r->sim);
    if (host == NULL) {
        return true;
    }
    struct run_slot *s = slot_of_host(r, host);
    if (s != NULL && s->member != NULL && !r->is_forked) {
        state_checker_check(r, s);
    }
    slots_reap(r, host);
    return true;
}

bool run_until(struct run *r, bool (*pred)(struct run *r), uint64_t ms)
{
    uint64_t end_ns = sim_now_ns(r->sim) + ms * 1000000;
    uint64_t next_check_ns = 0;
    while (!r->is_failed) {
        uint64_t now = sim_now_ns(r->sim);
        if (now >= next_check_ns) { /* predicates are too expensive to evaluate at every step */
            if (pred(r)) {
                return true;
            }
            next_check_ns = now + 5000000;
        }
        if (!step(r, end_ns)) {
            return false;
        }
    }
    return false;
}

static bool always_false(struct run *r)
{
    (void)r;
    return false;
}

void run_for(struct run *r, uint64_t ms)
{
    (void)run_until(r, always_false, ms);
}

static bool is_step_limit_reached(struct run *r)
{
    return r->o.steps_max != 0 && r->steps >= r->o.steps_max;
}

/* ---- conditions ---- */

static bool is_up(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (s->is_used && (s->has_started || s->has_join_list) &&
            (!sim_process_is_ready(s->member) ||
             (s->has_join_list && core_is_learner(slot_core(s))) ||
             slot_core(s)->is_short_of_space)) {
            return false;
        }
    }
    return slot_leader(r) != NULL;
}

static bool is_idle(struct run *r)
{
    for (unsigned i = 0; i < r->o.clients; i++) {
        if (!run_client_is_idle(r->clients[i])) {
            return false;
        }
    }
    return r->requests_in_flight == 0;
}

/* Returns true if every member has applied its whole log and is at the model's index. */
static bool is_settled(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (!s->is_used || s->member == NULL) {
            continue;
        }
        const struct core *c = slot_core(s);
        if (core_applied_index(c) != raft_log_last_index(replica_raft(c->replica)) ||
            core_applied_index(c) != model_index(r->model) || state_machine_is_frozen(c->machine)) {
            return false;
        }
    }
    return true;
}

static bool are_watches_complete(struct run *r)
{
    for (unsigned i = 0; i < r->o.watchers; i++) {
        if (!watch_is_complete(r->watches[i], model_rev(r->model))) {
            return false;
        }
    }
    return true;
}

static bool are_leases_gone(struct run *r)
{
    for (size_t i = 0; i < model_lease_count(r->model); i++) {
        if (model_lease_at(r->model, i)->is_alive) {
            return false;
        }
    }
    return true;
}

/* ---- phases ---- */

static void start_cluster(struct run *r)
{
    for (unsigned i = 0; i < r->o.members; i++) {
        struct run_slot *s = slot_add(r);
        size_t n = strlen(r->initial);
        (void)snprintf(r->initial + n, sizeof(r->initial) - n, "%s%s=%s", i > 0 ? "," : "", s->name,
                       s->peer_url);
    }
    for (unsigned i = 0; i < r->o.members; i++) {
        restore_member(&r->slots[i]);
    }
    for (unsigned i = 0; i < r->o.members && !r->is_failed; i++) {
        slot_start(&r->slots[i]);
    }
    bool has_started = run_until(r, is_up, RUN_START_MS);
    /* The administrator adds --join to the settings of the running cluster. By then all members know
     * the first backup timeline. If its only witness were wiped, the next one would be unrelated. */
    if (r->o.has_join_list) {
        run_for(r, RUN_FIRST_BACKUP_MS);
    }
    for (unsigned i = 0; r->o.has_join_list && has_started && i < r->o.members; i++) {
        r->slots[i].has_join_list = true;
        slot_crash(&r->slots[i], false, 0);
        slot_start(&r->slots[i]);
        has_started = run_until(r, is_up, RUN_START_MS);
    }
    if (!has_started) {
        run_fail(r, "progress: a new cluster is up within %d simulated seconds",
                 RUN_START_MS / 1000);
    }
}

static void start_clients(struct run *r)
{
    for (unsigned i = 0; i < r->o.clients; i++) {
        r->clients[i] = run_client_start(r, i);
    }
    for (unsigned i = 0; i < r->o.watchers; i++) {
        r->watches[i] = watch_start(r, i);
    }
    for (unsigned i = 0; i < r->o.greedy; i++) {
        r->greedy[i] = greedy_start(r, i);
    }
    r->snapshot_client = r->o.saves_snapshots ? snapshot_client_start(r) : NULL;
}

static void final_put(struct run_slot *s);

/* With the slowest disk and a commit per entry, a backlog can outlast several request timeouts.
 * RUN_HEAL_MS still bounds it. */
static bool has_backlog(const struct run_slot *s)
{
    struct core_status st;
    core_status(slot_core(s), &st);
    return st.applied < st.committed;
}

/* As in etcd, a write is lost if it was forwarded to a deposed leader or over a dead connection. It
 * is also rejected if the member proposed it before learning that authentication was enabled.
 * Without pre-vote and with clock drift, two members may need longer than one request timeout to
 * elect a leader. */
static bool is_retryable(const struct run_request *q)
{
    int err = q->req.err;
    bool is_lost = err == ERR_RPC_TIMEOUT_LEADER_FAIL || err == ERR_RPC_TIMEOUT_CONN_LOST ||
                   err == ERR_RPC_TIMEOUT || err == ERR_RPC_CONTEXT_DEADLINE ||
                   err == ERR_RPC_AUTH_OLD_REVISION || err == ERR_RPC_USER_EMPTY;
    return is_lost && q->slot->member == q->member &&
           (q->slot->final_puts < RUN_FINAL_PUTS || has_backlog(q->slot));
}

/* Returns true if the member has been removed from the cluster. */
static bool is_leaving(const struct run_slot *s)
{
    return s->is_removed ||
           (s->member != NULL && membership_is_removed(core_members(slot_core(s)), s->id));
}

/* After healing, every member must accept and acknowledge a write. */
static void on_final_put_done(struct run_request *q)
{
    q->run->requests_in_flight--;
    trace(q->run, "last put of %s: %s", q->slot->name,
          q->req.err == 0 ? "done" : err_name(q->req.err));
    if (is_retryable(q)) {
        final_put(q->slot);
    } else if (q->req.err != 0 && !is_leaving(q->slot)) {
        run_fail(q->run, "progress: %s rejects a write after healing: %s", q->slot->name,
                 err_text(q->req.err));
    }
}

/* Disables authentication, so that every watch can resume. Returns true when that is done. */
static bool is_auth_off(struct run *r)
{
    if (!auth_model_current(model_auth(r->model))->is_enabled) {
        return r->requests_in_flight == 0;
    }
    admin_propose(r, WIRE_INTERNAL_AUTH_DISABLE, SLICE_NULL);
    return false;
}

static void final_put(struct run_slot *s)
{
    struct run_request *q = admin_request_new(s, CORE_PROPOSE, on_final_put_done);
    struct wire_put_req put = {.key = slice_cstr("k000"), .value = slice_cstr("last")};
    wire_put_req_encode(&q->body, &put);
    q->as.proposal.which = WIRE_INTERNAL_PUT;
    s->final_puts++;
    s->run->requests_in_flight++;
    admin_request_submit(q);
}

static void final_puts(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        if (s->is_used && s->member != NULL && !core_is_learner(slot_core(s))) {
            final_put(s);
        }
    }
}

static void expect(struct run *r, bool (*pred)(struct run *r), uint64_t ms, const char *what)
{
    if (!r->is_failed && !run_until(r, pred, ms)) {
        run_fail(r, "progress: %s within %" PRIu64 " simulated seconds", what, ms / 1000);
    }
}

static void heal(struct run *r)
{
    trace(r, "heal");
    faults_end(r);
    expect(r, corruption_is_repaired, RUN_HEAL_MS, "a corrupt database is repaired or replaced");
    expect(r, is_up, RUN_HEAL_MS, "all members are up when the faults have ended");
    expect(r, compat_version_is_settled, RUN_HEAL_MS, "a downgrade completes");
    r->is_quiet = true;
    expect(r, is_idle, RUN_HEAL_MS, "all requests end");
    expect(r, quota_has_free_space, RUN_HEAL_MS, "space is freed and alarms are disarmed");
    if (!r->is_failed) {
        final_puts(r);
    }
    expect(r, is_idle, RUN_HEAL_MS, "every member accepts a write");
    expect(r, are_leases_gone, RUN_HEAL_MS, "every lease expires");
    expect(r, is_auth_off, RUN_HEAL_MS, "root can disable authentication");
    expect(r, are_watches_complete, RUN_SETTLE_MS, "every watch gets every event");
    expect(r, db_checker_compactions_are_done, RUN_HEAL_MS, "every compaction completes");
    expect(r, db_checker_files_are_small, RUN_HEAL_MS, "every database file shrinks");
    expect(r, is_settled, RUN_SETTLE_MS, "all members reach the same index");
    if (!r->is_failed) {
        (void)state_checker_compare(r);
    }
    backup_checker_run(r);
}

static bool no_member_is_stopping(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (s->is_used && s->member != NULL && node_stage(s->member->node) >= NODE_DRAINING) {
            return false;
        }
    }
    return true;
}

static void stop_cluster(struct run *r)
{
    trace(r, "end");
    r->is_quiet = true;
    for (unsigned i = 0; i < r->o.watchers; i++) {
        watch_stop(r->watches[i]);
    }
    struct env_exec *x = sim_host_env(r->control)->exec;
    x->ops->timer_stop(x, &r->supervisor_timer);
    /* stop the leader first, so that it can transfer leadership */
    if (slot_leader(r) != NULL) {
        slot_stop(slot_leader(r));
        expect(r, no_member_is_stopping, RUN_STOP_MS, "the leader shuts down");
    }
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used) {
            slot_stop(&r->slots[i]);
        }
    }
    expect(r, slots_all_ended, RUN_STOP_MS, "all members shut down");
    for (unsigned i = 0; i < r->slot_count && !r->is_failed; i++) {
        if (r->slots[i].is_used && r->slots[i].has_started) {
            state_checker_check_files(r, &r->slots[i]);
        }
    }
}

bool run_execute(struct run *r)
{
    if (r->o.has_backup) {
        backup_checker_open(r);
    }
    if (!r->is_failed) { /* restore_begin may already have failed the run */
        start_cluster(r);
    }
    if (!r->is_failed) {
        start_clients(r);
        faults_start(r);
        if (r->o.rolls_back_disks) {
            disk_rollback_copy(r);
        }
        (void)run_until(r, is_step_limit_reached, r->o.duration_ms);
    }
    if (!r->is_failed) {
        quorum_loss_check(r);
    }
    if (!r->is_failed) {
        heal(r);
    }
    if (!r->is_failed && r->o.rolls_back_disks) {
        disk_rollback_one(r);
    }
    if (!r->is_failed) {
        stop_cluster(r);
    }
    if (!r->is_failed && r->o.rolls_back_disks) {
        disk_rollback_majority(r);
    }
    return !r->is_failed;
}

void run_destroy(struct run *r)
{
    for (unsigned i = 0; i < r->o.clients; i++) {
        run_client_free(r->clients[i]);
    }
    for (unsigned i = 0; i < r->o.watchers; i++) {
        watch_free(r->watches[i]);
    }
    for (unsigned i = 0; i < r->o.greedy && r->greedy[i] != NULL; i++) {
        greedy_free(r->greedy[i]);
    }
    snapshot_client_free(r->snapshot_client);
    buf_deinit(&r->snapshot);
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used) {
            membership_deinit(&r->slots[i].existing);
            mem_free(r->slots[i].terms);
            disk_rollback_free(&r->slots[i]);
        }
    }
    sim_advance_ms(r->sim, 1000); /* lets channels close */
    backup_checker_close(r);
    state_checker_deinit(r);
    sim_destroy(r->sim);
    mem_free(r);
}
