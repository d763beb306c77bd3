/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/revive: disaster recovery with ETCD_RESTORE=latest on every machine.  Members of a healthy
 * cluster lose their disks and boot empty, in any order.  Each runs the shipped automatic restore
 * (sim/revive_machine.h) and is restarted when it exits.  This file only injects faults and checks
 * the results.
 *
 *     FIRE       all disks are lost at once
 *     SCATTERED  one after the other, and some members only reboot first
 *     MISLED     one disk is lost; the other members run but are unreachable, and the operator has
 *                declared them lost
 *
 * Machines also lose power while they restore, and boot without their repository mounted.
 * Afterwards one disk or all disks are lost again, before the restored cluster has uploaded anything.
 *
 *   B4 a second restore starts above the revisions of the first
 *   B5 a cluster ID belongs to one recovery point, and each of its members is restored once; no
 *      machine starts an empty cluster
 *   B6 no machine starts while a member of the old cluster has its disk
 *      FIRE: what was written 10 s before the loss is restored
 *
 * The restored cluster is then checked against the model in a run of its own: restore.c.
 */
#include <inttypes.h>

#include "base/array.h"
#include "sim/bucket.h"
#include "sim/disk.h"
#include "sim/revive_machine.h"

enum {
    POLL_MS = 20,
    FAULT_MS = 300,      /* between two rounds of faults and writes */
    OUTBREAK_MS = 15000, /* before the first disk is lost */
    SAFE_MS = 10000,     /* a write of this age is in the repository */
    SCATTER_MS = 120000,
    OFF_MAX_MS = 60000,
    MISLED_MS = 100000,
    LATE_MS = 5000,
    RESTART_MS = 5000,    /* after the server has exited */
    START_MAX_MS = 15000, /* from the end of the restore until the member listens */
    POWER_CUTS_MAX = 3,
    POWER_CUT_ONE_IN = 200, /* rounds */
    /* A request whose response is lost costs a minute, and each machine reads everything. */
    DAY_MS = 3600000,
    AGAIN_MS = 120000,
};

enum kind { FIRE, SCATTERED, MISLED, KINDS_COUNT };

enum disk_state { DISK_OLD, DISK_EMPTY, DISK_RESTORED };

struct machine {
    struct run_slot *slot;
    enum disk_state disk;
    struct revive_process *process; /* NULL: not running */
    struct sim_member *member;      /* of the restored cluster; NULL: not running */
    struct revive_result result;    /* DISK_RESTORED */
    struct sim_disk *restored;      /* a copy of the disk before the member's first start */
    uint64_t reboots_ms;            /* DISK_OLD; 0: never */
    uint64_t burns_ms;
    uint64_t starts_ms; /* the next process or member starts then */
    uint64_t misled_ms; /* until then it is partitioned from all others; 0: it is not */
    bool is_unmounted;  /* its next start sees an empty repository */
    bool has_staged;    /* has begun a staged directory on this disk */
    bool was_refused;   /* while the restored cluster was running */
};

struct restored {
    unsigned slot;
    struct revive_result result;
};

struct day {
    struct run *r;
    enum kind kind;
    struct machine machines[RUN_SLOTS_MAX];
    unsigned count;
    char others[RUN_SLOTS_MAX * 8]; /* MISLED: the names of all but the first machine */
    struct sim_bucket *mount_point; /* stays empty */
    int64_t safe_rev;
    uint64_t last_ms; /* the last disk of the old cluster is lost then */
    uint64_t fault_ms;
    unsigned power_cuts;
    bool is_late;
    struct restored *history; /* every successful restore */
    size_t history_count, history_cap;
    struct revive_process **killed; /* that have not exited yet */
    size_t killed_count, killed_cap;
};

static unsigned members_running(const struct day *d)
{
    unsigned n = 0;
    for (unsigned i = 0; i < d->count; i++) {
        n += d->machines[i].member != NULL ? 1 : 0;
    }
    return n;
}

/* ---- checks ---- */

static void restore_check(struct day *d, const struct machine *m)
{
    const struct revive_result *now = &m->result;
    for (unsigned i = 0; i < d->count; i++) {
        if (d->machines[i].disk == DISK_OLD) {
            run_fail(d->r, "B6: %s starts, and %s of the old cluster has its disk", m->slot->name,
                     d->machines[i].slot->name);
        } else if (members_running(d) == 0 && !d->machines[i].has_staged) {
            run_fail(d->r, "B5: %s starts without waiting for %s", m->slot->name,
                     d->machines[i].slot->name);
        }
    }
    for (size_t i = 0; i < d->history_count; i++) {
        const struct revive_result *was = &d->history[i].result;
        bool is_same_cluster = was->cluster_id == now->cluster_id;
        if (is_same_cluster && (was->revision != now->revision || was->fence != now->fence)) {
            run_fail(d->r, "B5: two different restores have cluster ID %" PRIx64, now->cluster_id);
        } else if (is_same_cluster && d->history[i].slot == m->slot->at) {
            run_fail(d->r, "B5: a raft id begins once: %s was in that cluster", m->slot->name);
        } else if (!is_same_cluster && was->fence == now->fence) {
            run_fail(d->r, "B4: two restored clusters start at revision %" PRId64, now->fence);
        }
    }
    for (unsigned i = 0; i < d->count; i++) {
        const struct machine *o = &d->machines[i];
        if (o->disk == DISK_RESTORED && o->result.cluster_id != now->cluster_id) {
            run_fail(d->r, "B5: %s and %s are in different clusters", m->slot->name, o->slot->name);
        }
    }
    ARRAY_ROOM(d->history, d->history_count, d->history_cap, 8);
    d->history[d->history_count++] = (struct restored){m->slot->at, *now};
}

/* ---- one machine ---- */

static void restored_set(struct machine *m, struct sim_disk *copy)
{
    if (m->restored != NULL) {
        sim_disk_destroy(m->restored);
    }
    m->restored = copy;
}

static void process_exited(struct day *d, struct machine *m)
{
    struct run *r = d->r;
    struct revive_process *p = m->process;
    m->process = NULL;
    m->starts_ms = run_now_ms(r) + RESTART_MS;
    if (p->err != 0) {
        trace(r, "%s exits: %s", m->slot->name, buf_cstr(&p->why));
        m->was_refused = p->err == ERR_EXISTS && members_running(d) > 0;
    } else if (!p->result.is_restored) {
        run_fail(r, "B5: %s starts an empty cluster instead of the backup", m->slot->name);
    } else {
        trace(r, "%s is a member of %" PRIx64, m->slot->name, p->result.cluster_id);
        m->result = p->result;
        m->disk = DISK_RESTORED;
        m->starts_ms = run_now_ms(r) + run_draw(r, 1, START_MAX_MS);
        restored_set(m, sim_disk_clone(sim_host_disk(m->slot->host)));
        restore_check(d, m);
    }
    revive_process_destroy(p);
}

static void machine_poll(struct day *d, struct machine *m)
{
    bool is_due = m->process == NULL && m->member == NULL && run_now_ms(d->r) >= m->starts_ms;
    if (is_due && m->disk == DISK_RESTORED) {
        m->member = revive_member_start(m->slot);
    } else if (is_due && m->disk == DISK_EMPTY) {
        m->process = revive_process_start(m->slot, m->is_unmounted ? d->mount_point : d->r->bucket,
                                          m->misled_ms != 0 ? d->others : "");
        m->is_unmounted = false;
    }
    if (m->process == NULL) {
        return;
    }
    m->has_staged =
        m->has_staged || env_exists(m->process->options.beside.disk, "d/" RESTORE_BESIDE_DIR);
    if (revive_process_poll(m->process)) {
        process_exited(d, m);
    }
}

static void power_cut(struct day *d, struct machine *m, uint64_t off_ms)
{
    if (m->process != NULL) {
        revive_process_kill(m->process, m->slot);
        ARRAY_ROOM(d->killed, d->killed_count, d->killed_cap, 8);
        d->killed[d->killed_count++] = m->process;
    } else {
        revive_member_kill(m->member, m->slot);
    }
    m->process = NULL;
    m->member = NULL;
    m->starts_ms = run_now_ms(d->r) + off_ms;
}

static void killed_poll(struct day *d)
{
    for (size_t i = d->killed_count; i > 0; i--) {
        if (revive_process_poll(d->killed[i - 1])) {
            revive_process_destroy(d->killed[i - 1]);
            d->killed[i - 1] = d->killed[--d->killed_count];
        }
    }
}

/* The machine must be off. */
static void disk_lose(struct day *d, struct machine *m)
{
    trace(d->r, "%s loses its disk", m->slot->name);
    sim_host_disk_set(m->slot->host, sim_disk_create());
    m->disk = DISK_EMPTY;
    m->was_refused = false;
    m->has_staged = false;
    m->is_unmounted = run_chance(d->r, 20);
}

/* ---- faults ---- */

static void partition_set(struct day *d, const struct machine *m, bool is_cut)
{
    for (unsigned i = 0; i < d->count; i++) {
        if (&d->machines[i] != m) {
            sim_net_cut(d->r->sim, m->slot->name, d->machines[i].slot->name, is_cut);
        }
    }
}

static void burn(struct day *d, struct machine *m)
{
    static const struct sim_bucket_faults bad = {.refused = 5,
                                                 .late = 50,
                                                 .late_ms = 60000,
                                                 .answer_min_ms = 1,
                                                 .answer_max_ms = 300,
                                                 .list_lag_ms = 3000};
    struct run *r = d->r;
    slot_crash(m->slot, true, 0);
    m->slot->start_ns = 0;
    m->slot->has_started = false;
    m->starts_ms = run_now_ms(r) + run_draw(r, 1, OFF_MAX_MS);
    disk_lose(d, m);
    if (m->misled_ms != 0) {
        partition_set(d, m, true);
    } else if (d->kind != MISLED) {
        sim_bucket_faults_set(r->bucket, &bad);
    }
}

static void machine_faults(struct day *d, struct machine *m)
{
    struct run *r = d->r;
    uint64_t now = run_now_ms(r);
    if (m->disk == DISK_OLD && now >= m->burns_ms) {
        burn(d, m);
    } else if (m->disk == DISK_OLD && m->reboots_ms != 0 && now >= m->reboots_ms) {
        m->reboots_ms = 0;
        slot_crash(m->slot, true, run_draw(r, 1, OFF_MAX_MS));
    } else if (d->kind == FIRE && m->disk == DISK_OLD && now + SAFE_MS < m->burns_ms) {
        d->safe_rev = model_rev(r->model);
    } else if (m->misled_ms != 0 && now >= m->misled_ms) { /* the operator corrects the setting */
        m->misled_ms = 0;
        power_cut(d, m, RESTART_MS);
        partition_set(d, m, false);
    } else if (m->process != NULL && d->power_cuts < POWER_CUTS_MAX &&
               prng_chance(&r->prng, 1, POWER_CUT_ONE_IN)) {
        d->power_cuts++;
        power_cut(d, m, run_draw(r, 1, OFF_MAX_MS));
    }
}

static void faults(struct day *d)
{
    /* The old cluster's last uploads arrive after some machines have restored without them. */
    static const struct sim_bucket_faults late = {.late = 1000, .late_ms = 90000};
    struct run *r = d->r;
    if (d->kind != MISLED && !d->is_late && run_now_ms(r) + LATE_MS >= d->last_ms) {
        d->is_late = true;
        sim_bucket_faults_set(r->bucket, &late);
    }
    for (unsigned i = 0; i < d->count; i++) {
        machine_faults(d, &d->machines[i]);
    }
    if (slot_leader(r) != NULL) {
        ask_put(r, "before the end");
    }
}

static void plan_day(struct day *d)
{
    struct run *r = d->r;
    uint64_t now = run_now_ms(r) + OUTBREAK_MS;
    d->kind = (enum kind)prng_below(&r->prng, KINDS_COUNT);
    d->count = r->slot_count;
    trace(r, "the worst day, kind %d", (int)d->kind);
    for (unsigned i = 0; i < d->count; i++) {
        struct machine *m = &d->machines[i];
        *m = (struct machine){.slot = &r->slots[i], .burns_ms = now};
        if (d->kind == SCATTERED) {
            m->burns_ms += run_draw(r, 0, SCATTER_MS);
            m->reboots_ms = run_chance(r, 40) ? now + run_draw(r, 0, SCATTER_MS) : 0;
        } else if (d->kind == MISLED && i > 0) {
            size_t n = strlen(d->others);
            m->burns_ms += MISLED_MS + OFF_MAX_MS;
            (void)snprintf(d->others + n, sizeof(d->others) - n, "%s%s", n > 0 ? "," : "",
                           m->slot->name);
        } else if (d->kind == MISLED) {
            m->misled_ms = now + MISLED_MS;
        }
        d->last_ms = m->burns_ms > d->last_ms ? m->burns_ms : d->last_ms;
    }
}

/* ---- the phases ---- */

/* A machine that has no plan when the others start is told to join by hand. */
static bool is_over(const struct day *d)
{
    unsigned refused = 0;
    for (unsigned i = 0; i < d->count; i++) {
        refused += d->machines[i].disk == DISK_EMPTY && d->machines[i].was_refused ? 1 : 0;
    }
    return members_running(d) > 0 && members_running(d) + refused == d->count;
}

static bool never(const struct day *d)
{
    (void)d;
    return false;
}

static void run_day(struct day *d, bool (*is_done)(const struct day *d), uint64_t ms)
{
    struct run *r = d->r;
    uint64_t end = run_now_ms(r) + ms;
    while (!r->is_failed && !is_done(d) && run_now_ms(r) < end) {
        run_for(r, POLL_MS);
        if (run_now_ms(r) >= d->fault_ms) {
            d->fault_ms = run_now_ms(r) + FAULT_MS;
            faults(d);
        }
        for (unsigned i = 0; i < d->count; i++) {
            machine_poll(d, &d->machines[i]);
        }
        killed_poll(d);
    }
}

/* Returns true if every machine is a member of the restored cluster. */
static bool recover(struct day *d)
{
    struct run *r = d->r;
    const struct revive_result *result = &d->machines[0].result;
    run_day(d, is_over, DAY_MS);
    bool is_whole = members_running(d) == d->count;
    if (!is_over(d)) {
        run_fail(r, "progress: a lost cluster is back within %d simulated minutes", DAY_MS / 60000);
    } else if (is_whole && result->revision < d->safe_rev) {
        run_fail(r,
                 "what was written %d s before the end comes back: revision %" PRId64
                 ", and it was %" PRId64,
                 SAFE_MS / 1000, result->revision, d->safe_rev);
    }
    return is_whole && !r->is_failed;
}

/* The power fails, and one machine boots first, without its disk.  restore_check fails if it joins
 * the cluster again or starts another one. */
static void lost_again(struct day *d)
{
    struct machine *m = &d->machines[prng_below(&d->r->prng, d->count)];
    for (unsigned i = 0; i < d->count; i++) {
        power_cut(d, &d->machines[i], &d->machines[i] == m ? 0 : AGAIN_MS / 2);
    }
    disk_lose(d, m);
    run_day(d, never, AGAIN_MS);
}

/* The restored cluster has not uploaded anything, so only the reservation shows that it existed. */
static bool all_lost_again(struct day *d)
{
    for (unsigned i = 0; i < d->count; i++) {
        power_cut(d, &d->machines[i], run_draw(d->r, 1, OFF_MAX_MS));
        disk_lose(d, &d->machines[i]);
    }
    return recover(d);
}

/* Stops everything, and leaves the restored disks on the hosts for the next run. */
static void day_end(struct day *d)
{
    struct run *r = d->r;
    for (unsigned i = 0; i < d->count; i++) {
        struct machine *m = &d->machines[i];
        if (m->disk != DISK_OLD) {
            power_cut(d, m, 0);
        }
        if (m->restored != NULL) {
            sim_host_disk_set(m->slot->host, m->restored);
            m->slot->has_started = true;
        }
    }
    for (uint64_t ms = 0; d->killed_count > 0; ms += FAULT_MS) {
        ensure(ms < DAY_MS);
        if (r->is_failed) {
            sim_advance_ms(r->sim, FAULT_MS);
        } else {
            run_for(r, FAULT_MS);
        }
        killed_poll(d);
    }
}

void revive_day(struct run *r)
{
    struct day *d = mem_zalloc(sizeof(*d));
    d->r = r;
    d->mount_point = sim_bucket_create(r->sim, r->o.seed);
    plan_day(d);
    bool is_whole = recover(d);
    if (is_whole && run_chance(r, 30)) {
        is_whole = all_lost_again(d);
    }
    r->revival.is_done = is_whole;
    r->revival.revision = d->machines[0].result.revision;
    r->revival.fence = d->machines[0].result.fence;
    if (is_whole && run_chance(r, 40)) {
        lost_again(d);
    }
    day_end(d);
    sim_bucket_destroy(d->mount_point);
    mem_free(d->history);
    mem_free(d->killed);
    mem_free(d);
}
