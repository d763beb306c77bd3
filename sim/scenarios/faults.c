/* SPDX-License-Identifier: Apache-2.0
 *
 * The nemesis, which injects faults at random intervals, and the supervisor, which ends them and
 * restarts members.
 */
#include <inttypes.h>

#include "core/internal.h"

#include "sim/world/disk.h"
#include "sim/run.h"

enum {
    DOWN_MAX_MS = 6000,
    DOWN_SHORT_MS = 60, /* restarts within the same term */
    DOWN_SINGLE_FAULT_MS = 1000,
    FAULT_DURATION_MAX_MS = 5000,
    POWER_OPS_MAX = 40,
    SUPERVISOR_MS = 50,
    DRIFT_PPM = 50000,
    CHANGE_MS = 10000,
    FAULTS_CRASHING = 1 << FAULT_POWER | 1 << FAULT_KILL | 1 << FAULT_DISK_ERROR |
                      1 << FAULT_DISK_FULL | 1 << FAULT_CORRUPTION
};

static const char *const names[FAULT_COUNT] = {
    "power",   "kill",           "stop",  "pause",    "isolate",   "split",
    "one-way", "slow-link",      "reset", "messages", "slow-disk", "hang",
    "error",   "full",           "drift", "jump",     "members",   "transfer",
    "defrag",  "compat-version", "rot",   "sign",
};

const char *fault_name(enum run_fault f)
{
    return names[f];
}

/* ---- temporary faults ---- */

static void undo_later(struct run *r, enum run_fault f, unsigned a, unsigned b)
{
    if (r->undo_count < RUN_UNDO_MAX) {
        uint64_t ms = run_draw(r, 1, FAULT_DURATION_MAX_MS);
        r->undo[r->undo_count++] = (struct run_undo){sim_now_ns(r->sim) + ms * 1000000, f, a, b};
    }
}

static void cut(struct run *r, unsigned a, unsigned b, bool is_cut, bool both)
{
    struct run_slot *x = &r->slots[a], *y = &r->slots[b];
    if (x->is_used && y->is_used && a != b) {
        sim_net_cut_one_way(x->host, y->host, is_cut);
        if (both) {
            sim_net_cut_one_way(y->host, x->host, is_cut);
        }
    }
}

static void links_heal(struct run *r)
{
    for (unsigned a = 0; a < r->slot_count; a++) {
        for (unsigned b = 0; b < r->slot_count; b++) {
            cut(r, a, b, false, false);
            if (r->slots[a].is_used && r->slots[b].is_used && a != b) {
                sim_net_latency_set(r->slots[a].host, r->slots[b].host, 0, 0);
            }
        }
    }
}

static void disk_heal(struct run_slot *s)
{
    const struct run_options *o = &s->run->o;
    struct env *env = sim_host_env(s->host);
    sim_worker_hold(env, ENV_THREAD_WAL, false);
    sim_worker_latency_set(env, ENV_THREAD_WAL, o->disk_min_ns, o->disk_max_ns);
    sim_disk_capacity_set(sim_host_disk(s->host), UINT64_MAX);
}

static void undo(struct run *r, const struct run_undo *u)
{
    struct run_slot *s = &r->slots[u->a];
    if (u->fault == FAULT_ISOLATE || u->fault == FAULT_SPLIT || u->fault == FAULT_ONE_WAY ||
        u->fault == FAULT_SLOW_LINK) {
        links_heal(r);
    } else if (u->fault == FAULT_MESSAGES) {
        r->loss_permille = r->duplicate_permille = r->reorder_permille = 0;
    } else if (!s->is_used) {
        return;
    } else if (u->fault == FAULT_PAUSE) {
        sim_host_pause(s->host, false);
    } else {
        disk_heal(s);
    }
    trace(r, "%s ends (%s)", fault_name(u->fault), s->name);
}

static void undo_due(struct run *r, uint64_t now)
{
    for (size_t i = 0; i < r->undo_count;) {
        if (r->undo[i].at_ns <= now) {
            struct run_undo u = r->undo[i];
            r->undo[i] = r->undo[--r->undo_count];
            undo(r, &u);
            r->undone_ns = sim_now_ns(r->sim);
        } else {
            i++;
        }
    }
}

/* ---- membership changes ---- */

static void change_done(struct run_request *q)
{
    trace(q->run, "change %d of %" PRIx64 ": %s", (int)q->as.change.op, q->as.change.member_id,
          q->req.err == 0 ? "done" : err_name(q->req.err));
    q->run->requests_in_flight--;
    q->run->change = NULL;
}

/* As in etcd, a membership change has no server-side timeout. The client cancels it. */
static void change_start(struct run_request *q)
{
    struct run *r = q->run;
    r->requests_in_flight++;
    r->change = q;
    r->change_end_ns = sim_now_ns(r->sim) + CHANGE_MS * UINT64_C(1000000);
    admin_request_submit(q);
}

static void cancel_expired_change(struct run *r)
{
    struct run_request *q = r->change;
    if (q != NULL && sim_now_ns(r->sim) >= r->change_end_ns && q->slot->member == q->member) {
        r->change_end_ns = UINT64_MAX;
        driver_cancel(q->member->parts->driver, &q->req);
    }
}

/* Gives a joiner the member list that it would get from GET /members. */
static void existing_fill(struct run_slot *s, const struct core *from)
{
    const struct membership *ms = core_members(from);
    s->initial[0] = 0;
    s->cluster_id = core_cluster_id(from);
    for (size_t k = 0; k < ms->count; k++) {
        struct member copy;
        member_copy(&copy, &ms->members[k]);
        size_t n = strlen(s->initial);
        /* A member that has not started yet has no name in the list. */
        const struct run_slot *known = slot_of_id(s->run, copy.id);
        (void)snprintf(s->initial + n, sizeof(s->initial) - n, "%s%s=%s", k > 0 ? "," : "",
                       known != NULL ? known->name : copy.name, copy.peer_urls.items[0]);
        (void)membership_add(&s->existing, &copy);
    }
}

static void joiner_begin(struct run_slot *s, uint64_t id, const struct core *from)
{
    struct run *r = s->run;
    s->is_joiner = true;
    s->id = id;
    existing_fill(s, from);
    s->start_ns = sim_now_ns(r->sim) + run_draw(r, 1, 2000) * 1000000;
}

/* After any other error, the change may have been applied or may still be. */
static bool is_definite_failure(int err)
{
    return err == ERR_RPC_MEMBER_EXISTS || err == ERR_RPC_PEER_URL_EXISTS ||
           err == ERR_RPC_TOO_MANY_LEARNERS || err == ERR_RPC_MEMBER_NOT_ENOUGH_STARTED ||
           err == ERR_RPC_UNHEALTHY || err == ERR_RPC_TOO_MANY_REQUESTS;
}

static void on_add_done(struct run_request *q)
{
    struct run_slot *s = &q->run->slots[q->number];
    change_done(q);
    if (q->req.err == 0) {
        joiner_begin(s, q->as.change.member_id, slot_core(q->slot));
    } else if (is_definite_failure(q->req.err)) {
        slot_clear(s);
    } else {
        s->is_add_unconfirmed = true;
    }
}

/* Looks up the member list after a MemberAdd with an unknown outcome. If the member was added, it
 * must be started, because the quorum may depend on it. */
static void resolve_unconfirmed_add(struct run_slot *s)
{
    struct run *r = s->run;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *by = &r->slots[i];
        if (!by->is_used || by->member == NULL || !by->has_started ||
            core_applied_index(slot_core(by)) < s->add_applied_index) {
            continue;
        }
        const struct membership *ms = core_members(slot_core(by));
        for (size_t k = 0; k < ms->count; k++) {
            if (strcmp(ms->members[k].peer_urls.items[0], s->peer_url) == 0) {
                trace(r, "%s was added, says %s", s->name, by->name);
                s->is_add_unconfirmed = false;
                joiner_begin(s, ms->members[k].id, slot_core(by));
                return;
            }
        }
    }
}

static void member_add(struct run *r, struct run_slot *by)
{
    struct run_slot *s = slot_add(r);
    if (s == NULL) {
        return;
    }
    bool is_learner = run_chance(r, 60);
    struct run_request *q = admin_request_new(by, CORE_CONF_CHANGE, on_add_done);
    q->as.change.op = is_learner ? CORE_MEMBER_ADD_LEARNER : CORE_MEMBER_ADD;
    q->as.change.unix_s = 1700000000 + (int64_t)(sim_now_ns(r->sim) / 1000000);
    q->number = s->index;
    s->add_applied_index = core_applied_index(slot_core(by));
    strv_add(&q->urls, slice_cstr(s->peer_url));
    trace(r, "add %s %s by %s", is_learner ? "learner" : "voter", s->name, by->name);
    change_start(q);
}

static void member_change(struct run *r, struct run_slot *by, enum core_member_op op)
{
    const struct membership *ms = core_members(slot_core(by));
    uint64_t ids[RUN_SLOTS_MAX * 2];
    size_t n = 0;
    for (size_t i = 0; i < ms->count && n < ARRAY_LEN(ids); i++) {
        if ((op == CORE_MEMBER_PROMOTE) == ms->members[i].is_learner || op == CORE_MEMBER_REMOVE) {
            ids[n++] = ms->members[i].id;
        }
    }
    /* As in etcd, the last of two members loses its quorum permanently if it crashes before it has
     * persisted the removal. */
    unsigned voters_min = (r->o.faults & FAULTS_CRASHING) != 0 ? 2 : 1;
    if (n == 0 || (op == CORE_MEMBER_REMOVE && membership_voter_count(ms) <= voters_min)) {
        return;
    }
    struct run_request *q = admin_request_new(by, CORE_CONF_CHANGE, change_done);
    q->as.change.op = op;
    q->as.change.member_id = ids[prng_below(&r->prng, n)];
    trace(r, "%s %" PRIx64 " by %s", op == CORE_MEMBER_REMOVE ? "remove" : "promote",
          q->as.change.member_id, by->name);
    change_start(q);
}

static void members_fault(struct run *r)
{
    struct run_slot *by = slot_leader(r);
    if (by == NULL || r->requests_in_flight > 0 || !sim_process_is_ready(by->member) ||
        corruption_exists(r)) {
        return;
    }
    switch (prng_below(&r->prng, 4)) {
    case 0: member_change(r, by, CORE_MEMBER_REMOVE); break;
    case 1: member_add(r, by); break;
    default: member_change(r, by, CORE_MEMBER_PROMOTE); break;
    }
}

/* A member with a corrupt file or without a vote counts as lost too. */
static void wipe_if_minority(struct run *r, struct run_slot *s)
{
    unsigned lost = 1;
    for (const struct run_slot *o = r->slots; o < r->slots + r->slot_count; o++) {
        lost += o != s &&
                (!slot_is_ready(o) || core_is_learner(slot_core(o)) || o->corrupt_file[0] != 0);
    }
    if (2 * lost < r->slot_count && r->requests_in_flight == 0) {
        slot_wipe(s);
    }
}

static void on_replace_removed(struct run_request *q)
{
    struct run *r = q->run;
    struct run_slot *s = &r->slots[q->number];
    change_done(q);
    /* "Not found" means that an earlier attempt succeeded and its response was lost. */
    if (q->req.err == 0 || q->req.err == ERR_RPC_MEMBER_NOT_FOUND) {
        slot_clear(s);
        if (slot_leader(r) != NULL) { /* otherwise the cluster stays smaller */
            member_add(r, slot_leader(r));
        }
    }
}

void member_replace(struct run *r, struct run_slot *s)
{
    if (s->has_join_list) {
        wipe_if_minority(r, s);
        return;
    }
    struct run_slot *by = slot_leader(r);
    if (by == NULL || r->requests_in_flight > 0 || !sim_process_is_ready(by->member)) {
        return;
    }
    struct run_request *q = admin_request_new(by, CORE_CONF_CHANGE, on_replace_removed);
    q->as.change.op = CORE_MEMBER_REMOVE;
    q->as.change.member_id = s->id;
    q->number = s->index;
    trace(r, "replace %s by %s", s->name, by->name);
    change_start(q);
}

/* ---- other requests ---- */

static void on_request_done(struct run_request *q)
{
    trace(q->run, "request %d of %s: %s", (int)q->req.kind, q->slot->name,
          q->req.err == 0 ? "done" : err_name(q->req.err));
}

static void transfer(struct run *r)
{
    struct run_slot *by = slot_leader(r), *to = slot_any_running(r);
    if (by != NULL && to != by && sim_process_is_ready(by->member)) {
        struct run_request *q = admin_request_new(by, CORE_TRANSFER_LEADER, on_request_done);
        q->as.transfer.member_id = to->id;
        admin_request_submit(q);
    }
}

/* ---- fault injection ---- */

static void network_fault(struct run *r, enum run_fault f)
{
    unsigned a = (unsigned)prng_below(&r->prng, r->slot_count);
    unsigned b = (unsigned)prng_below(&r->prng, r->slot_count);
    uint64_t mask = prng_next(&r->prng);
    for (unsigned i = 0; i < r->slot_count; i++) {
        for (unsigned k = 0; k < r->slot_count; k++) {
            bool is_split = (mask >> i & 1) != (mask >> k & 1);
            if ((f == FAULT_ISOLATE && i == a) || (f == FAULT_SPLIT && is_split)) {
                cut(r, i, k, true, true);
            }
        }
    }
    if (f == FAULT_ONE_WAY) {
        cut(r, a, b, true, false);
    } else if (a != b && r->slots[a].is_used && r->slots[b].is_used) {
        struct sim_host *x = r->slots[a].host, *y = r->slots[b].host;
        if (f == FAULT_SLOW_LINK) {
            sim_net_latency_set(x, y, 50000000, run_draw(r, 51, 800) * 1000000);
        } else if (f == FAULT_RESET) {
            sim_net_reset_between(x, y);
        }
    }
    if (f != FAULT_RESET) {
        undo_later(r, f, a, b);
    }
}

static void disk_error(struct run *r, struct run_slot *s)
{
    static const unsigned kinds[] = {
        SIM_OP_BIT(SIM_OP_READ),
        SIM_OP_BIT(SIM_OP_WRITE),
        SIM_OP_ANY_SYNC,
        SIM_OP_BIT(SIM_OP_RENAME) | SIM_OP_BIT(SIM_OP_CREATE),
    };
    s->has_disk_fault = true;
    sim_disk_faults_clear(sim_host_disk(s->host));
    sim_disk_fail_match(sim_host_disk(s->host), kinds[prng_below(&r->prng, ARRAY_LEN(kinds))],
                        r->o.error_file_pattern,
                        run_draw(r, 1, r->o.error_file_pattern != NULL ? 2 : 20), false, ERR_IO);
}

static void disk_fault(struct run *r, struct run_slot *s, enum run_fault f)
{
    struct env *env = sim_host_env(s->host);
    struct sim_disk *d = sim_host_disk(s->host);
    if (f == FAULT_SLOW_DISK) {
        sim_worker_latency_set(env, ENV_THREAD_WAL, 10000000, run_draw(r, 11, 600) * 1000000);
    } else if (f == FAULT_DISK_STALL) {
        sim_worker_hold(env, ENV_THREAD_WAL, true);
    } else if (f == FAULT_DISK_FULL) {
        s->has_disk_fault = true;
        sim_disk_capacity_set(d, sim_disk_used_bytes(d) + prng_below(&r->prng, 200000));
    } else {
        disk_error(r, s);
        return;
    }
    undo_later(r, f, s->index, s->index);
}

void fault_pause(struct run *r, struct run_slot *s)
{
    sim_host_pause(s->host, true);
    undo_later(r, FAULT_PAUSE, s->index, s->index);
}

static void process_fault(struct run *r, struct run_slot *s, enum run_fault f)
{
    uint64_t down_ms = run_draw(r, 1, run_chance(r, 40) ? DOWN_SHORT_MS : DOWN_MAX_MS);
    struct sim_disk *d = sim_host_disk(s->host);
    down_ms += r->o.is_single_fault ? DOWN_SINGLE_FAULT_MS : 0;
    if (f == FAULT_POWER && run_chance(r, 30)) {
        slot_crash(s, true, down_ms);
    } else if (f == FAULT_POWER) { /* during upcoming disk I/O */
        sim_disk_power_cut_after(d, sim_disk_op_count(d) + run_draw(r, 1, POWER_OPS_MAX));
    } else if (f == FAULT_KILL) {
        failover_on_kill(s);
        slot_crash(s, false, down_ms);
    } else if (f == FAULT_STOP) {
        s->start_ns = sim_now_ns(r->sim) + down_ms * 1000000;
        slot_stop(s);
    } else {
        fault_pause(r, s);
    }
}

static void clock_fault(struct run *r, struct run_slot *s, enum run_fault f)
{
    int64_t by = (int64_t)run_draw(r, 0, 2 * DRIFT_PPM) - DRIFT_PPM;
    if (f == FAULT_CLOCK_DRIFT) {
        sim_host_drift_set(s->host, by);
    } else {
        sim_wall_offset_set(sim_host_env(s->host), by * 10000000);
    }
}

void fault_inject(struct run *r, enum run_fault f)
{
    struct run_slot *s = slot_any_running(r);
    if (s == NULL) {
        return;
    }
    r->stats.faults[f]++;
    trace(r, "fault %s (%s)", fault_name(f), s->name);
    if (f <= FAULT_PAUSE) {
        process_fault(r, s, f);
    } else if (f <= FAULT_RESET) {
        network_fault(r, f);
    } else if (f == FAULT_MESSAGES) {
        r->loss_permille = (unsigned)prng_below(&r->prng, 300);
        r->duplicate_permille = (unsigned)prng_below(&r->prng, 200);
        r->reorder_permille = (unsigned)prng_below(&r->prng, 200);
        undo_later(r, f, s->index, s->index);
    } else if (f <= FAULT_DISK_FULL) {
        disk_fault(r, s, f);
    } else if (f <= FAULT_CLOCK_JUMP) {
        clock_fault(r, s, f);
    } else if (f == FAULT_MEMBERSHIP && r->o.has_join_list) {
        wipe_if_minority(r, s);
    } else if (f == FAULT_MEMBERSHIP) {
        members_fault(r);
    } else if (f == FAULT_TRANSFER) {
        transfer(r);
    } else if (f == FAULT_DEFRAG) {
        admin_request_submit(admin_request_new(s, CORE_DEFRAG, on_request_done));
    } else if (f == FAULT_COMPAT_VERSION) {
        compat_version_change(r);
    } else if (f == FAULT_FALSE_PEER_DOWN) {
        failover_inject_peer_down(r);
    } else {
        corruption_inject(r, s);
    }
}

/* ---- Raft messages ---- */

size_t faults_messages(struct run *r, struct run_slot *s, const struct raft_message *in,
                       size_t count, struct raft_message *out, size_t max)
{
    size_t n = 0;
    (void)s;
    for (size_t i = 0; i < count; i++) {
        if (r->loss_permille > 0 && prng_chance(&r->prng, r->loss_permille, 1000)) {
            continue;
        }
        out[n++] = in[i];
        /* A duplicated proposal would be appended twice, so no transport may duplicate one. */
        if (r->duplicate_permille > 0 && in[i].type != RAFT_MSG_PROP && n + (count - i) < max &&
            prng_chance(&r->prng, r->duplicate_permille, 1000)) {
            out[n++] = in[i];
        }
        if (r->reorder_permille > 0 && n > 1 && prng_chance(&r->prng, r->reorder_permille, 1000)) {
            struct raft_message m = out[n - 1];
            out[n - 1] = out[n - 2];
            out[n - 2] = m;
        }
    }
    return n;
}

/* ---- timers ---- */

static void timer_restart(struct run *r, struct env_timer *t, uint64_t ms)
{
    struct env_exec *x = sim_host_env(r->control)->exec;
    x->ops->timer_start(x, t, ms);
}

static void on_fault(struct env_timer *t)
{
    struct run *r = container_of(t, struct run, fault_timer);
    enum run_fault enabled[FAULT_COUNT];
    unsigned n = 0;
    for (int f = 0; f < FAULT_COUNT; f++) {
        if ((r->o.faults >> f & 1) != 0) {
            enabled[n++] = (enum run_fault)f;
        }
    }
    if (r->has_faults && n > 0) {
        if (failover_allows_fault(r)) {
            fault_inject(r, enabled[prng_below(&r->prng, n)]);
        }
        timer_restart(r, t, run_draw(r, r->o.fault_min_ms, r->o.fault_max_ms));
    }
}

/* Returns true for a joiner that was removed before any member contacted it. It will never learn of
 * its removal, so the operator has to stop it. */
static bool is_orphan(struct run *r, struct run_slot *s)
{
    const struct run_slot *leader = slot_leader(r);
    if (leader == NULL || !s->is_joiner || s->id == 0) {
        return false;
    }
    bool is_new = s->member == NULL ? !s->has_started : core_applied_index(slot_core(s)) == 0;
    return is_new && membership_is_removed(core_members(slot_core(leader)), s->id);
}

static void orphan_remove(struct run_slot *s)
{
    trace(s->run, "%s is removed, and nobody told it", s->name);
    s->is_removed = true;
    if (s->member != NULL) {
        slot_stop(s);
    } else {
        slot_clear(s);
    }
}

/* Ends expired faults, runs the simulated operators and restarts members that are due. */
static void on_supervisor_tick(struct env_timer *t)
{
    struct run *r = container_of(t, struct run, supervisor_timer);
    uint64_t now = sim_now_ns(r->sim);
    undo_due(r, now);
    cancel_expired_change(r);
    corruption_tick(r);
    quota_admin_tick(r);
    failover_tick(r);
    for (unsigned i = 0; i < r->slot_count && !r->is_failed; i++) {
        struct run_slot *s = &r->slots[i];
        /* killed while shutting down */
        if (s->is_used && s->is_removed && s->member == NULL) {
            slot_clear(s);
        }
        if (s->is_used && s->is_add_unconfirmed) {
            resolve_unconfirmed_add(s);
        }
        if (s->is_used && !s->is_removed && is_orphan(r, s)) {
            orphan_remove(s);
        }
        if (s->is_used && s->process == NULL && !s->is_unstartable && s->start_ns != 0 &&
            s->start_ns <= now) {
            slot_start(s);
        }
    }
    timer_restart(r, t, SUPERVISOR_MS);
}

/* Reproduces Figure 8 of the Raft paper (section 5.4.2). Members that have entries of the new term
 * can no longer send to the others, and after an election their messages in flight are lost.
 * Leaders thus leave entries that only they have, and entries of old terms reach a quorum without
 * an entry of the current term. */
void faults_isolate_leader(struct run *r, const struct run_slot *leader, raft_term term,
                           bool is_elected)
{
    uint64_t now = sim_now_ns(r->sim);
    if (!r->o.isolates_leaders || !r->has_faults || leader == NULL || now < r->next_isolation_ns ||
        (is_elected && run_chance(r, 50))) {
        return;
    }
    r->next_isolation_ns = now + r->o.election_ms * 500000;
    trace(r, "%s, leader of term %" PRIu64 ", is not heard any more", leader->name, term);
    for (unsigned i = 0; i < r->slot_count; i++) {
        for (unsigned k = 0; k < r->slot_count; k++) {
            bool is_new = i == leader->index || r->slots[i].last_term == term;
            if (is_new && k != leader->index && r->slots[k].last_term != term) {
                cut(r, i, k, true, false);
                if (is_elected) {
                    sim_net_reset_between(r->slots[i].host, r->slots[k].host);
                }
            }
        }
    }
    undo_later(r, FAULT_ONE_WAY, leader->index, leader->index);
}

void faults_start(struct run *r)
{
    r->fault_timer.fire = on_fault;
    r->supervisor_timer.fire = on_supervisor_tick;
    r->has_faults = true;
    timer_restart(r, &r->fault_timer, run_draw(r, r->o.fault_min_ms, r->o.fault_max_ms));
    timer_restart(r, &r->supervisor_timer, SUPERVISOR_MS);
}

void faults_end(struct run *r)
{
    r->has_faults = false;
    undo_due(r, UINT64_MAX);
    links_heal(r);
    r->loss_permille = r->duplicate_permille = r->reorder_permille = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        if (s->is_used) {
            sim_host_pause(s->host, false);
            sim_disk_faults_clear(sim_host_disk(s->host));
            sim_disk_power_cut_after(sim_host_disk(s->host), UINT64_MAX);
            sim_host_drift_set(s->host, 0);
            disk_heal(s);
            if (s->process == NULL && s->has_started && s->start_ns == 0) {
                s->start_ns = 1;
            }
        }
    }
}
