/* SPDX-License-Identifier: Apache-2.0
 *
 * Disaster recovery with ETCD_RESTORE=latest on every machine.
 *
 * Members of a healthy cluster lose their disks and boot empty, in any order. Each runs the
 * shipped startup (sim/machine.h) and is restarted when it exits. This file
 * only injects faults and checks the results. There are three kinds of disaster:
 *
 *     SIMULTANEOUS   all disks are lost at once
 *     STAGGERED      one after the other, and some members reboot first
 *     MISCONFIGURED  one disk is lost; the other members run but are unreachable,
 *                    and the operator has wrongly declared them lost
 *
 * Machines also lose power while they restore, and boot without their repository mounted.
 * Afterwards one disk or all disks may be lost again, before the restored cluster has uploaded
 * anything.
 *
 * Checks:
 * - B4: a second restore starts above the revisions of the first.
 * - B5: a cluster ID belongs to one recovery point, and each of its members is restored once. No
 *   machine starts an empty cluster.
 * - B6: no machine starts while a member of the old cluster has its disk.
 * - SIMULTANEOUS: writes from at least 10 s before the loss are restored.
 *
 * restore.c then checks the restored cluster against the model in a separate run.
 */
#include <inttypes.h>

#include "base/array.h"
#include "sim/bucket.h"
#include "sim/disk.h"
#include "sim/run.h"

enum {
    POLL_MS = 20,
    FAULT_MS = 300,     /* between two rounds of faults and writes */
    LEAD_IN_MS = 15000, /* before the first disk is lost */
    SAFE_MS = 10000,    /* a write of this age is in the repository */
    STAGGER_MS = 120000,
    OFF_MAX_MS = 60000,
    MISCONFIGURED_MS = 100000,
    LATE_MS = 5000,
    RESTART_MS = 5000,    /* after the server has exited */
    START_MAX_MS = 15000, /* from the end of the restore until the member listens */
    POWER_CUTS_MAX = 3,
    POWER_CUT_ONE_IN = 200, /* rounds */
    /* A request whose response is lost costs a minute, and each machine reads everything. */
    RECOVERY_MAX_MS = 3600000,
    SECOND_LOSS_MS = 120000,
};

enum kind { SIMULTANEOUS, STAGGERED, MISCONFIGURED, KINDS_COUNT };

enum disk_state { DISK_OLD, DISK_EMPTY, DISK_RESTORED };

struct state_machine {
    struct disaster *disaster;
    struct run_slot *slot;
    enum disk_state disk;
    struct sim_process *process;  /* NULL if not running */
    struct startup_result result; /* valid in DISK_RESTORED */
    struct sim_disk *restored;    /* a copy of the disk before the member's first start */
    uint64_t reboots_ms;          /* in DISK_OLD: time of a reboot; 0: never */
    uint64_t disk_loss_ms;
    uint64_t starts_ms;            /* start time of the next process or member */
    uint64_t partitioned_until_ms; /* 0 if not partitioned */
    bool is_unmounted;             /* its next start sees an empty repository */
    bool has_staged;               /* has begun a staged directory on this disk */
    bool was_rejected; /* its restore was rejected because the restored cluster was running */
};

struct restored {
    unsigned slot;
    struct startup_result result;
};

struct disaster {
    struct run *r;
    enum kind kind;
    struct state_machine machines[RUN_SLOTS_MAX];
    unsigned count;
    /* MISCONFIGURED: the names of all but the first machine */
    char others[RUN_SLOTS_MAX * 8];
    struct sim_bucket *empty_mount; /* what a machine sees without its repository mounted */
    int64_t safe_rev;
    uint64_t last_ms; /* time at which the old cluster loses its last disk */
    uint64_t fault_ms;
    unsigned power_cuts;
    bool is_late;
    struct restored *history; /* every successful restore */
    size_t history_count, history_cap;
};

static unsigned members_running(const struct disaster *d)
{
    unsigned n = 0;
    for (unsigned i = 0; i < d->count; i++) {
        n += sim_process_core(d->machines[i].process) != NULL;
    }
    return n;
}

/* ---- checks ---- */

static void restore_check(struct disaster *d, const struct state_machine *m)
{
    const struct startup_result *now = &m->result;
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
        const struct startup_result *was = &d->history[i].result;
        bool is_same_cluster = was->cluster_id == now->cluster_id;
        if (is_same_cluster &&
            (was->revision != now->revision || was->start_revision != now->start_revision)) {
            run_fail(d->r, "B5: two different restores have cluster ID %" PRIx64, now->cluster_id);
        } else if (is_same_cluster && d->history[i].slot == m->slot->index) {
            run_fail(d->r, "B5: a Raft ID is reused: %s was in that cluster", m->slot->name);
        } else if (!is_same_cluster && was->start_revision == now->start_revision) {
            run_fail(d->r, "B4: two restored clusters start at revision %" PRId64,
                     now->start_revision);
        }
    }
    for (unsigned i = 0; i < d->count; i++) {
        const struct state_machine *o = &d->machines[i];
        if (o->disk == DISK_RESTORED && o->result.cluster_id != now->cluster_id) {
            run_fail(d->r, "B5: %s and %s are in different clusters", m->slot->name, o->slot->name);
        }
    }
    ARRAY_RESERVE(d->history, d->history_count, d->history_cap, 8);
    d->history[d->history_count++] = (struct restored){m->slot->index, *now};
}

/* ---- one machine ---- */

static uint64_t before_open(void *machine)
{
    struct state_machine *m = machine;
    struct run *r = m->disaster->r;
    if (!m->process->result.has_data) {
        run_fail(r, "B5: %s starts an empty cluster instead of the backup", m->slot->name);
    }
    if (!m->process->result.is_restored) {
        return 0;
    }
    m->result = m->process->result;
    m->disk = DISK_RESTORED;
    trace(r, "%s is a member of %" PRIx64, m->slot->name, m->result.cluster_id);
    sim_disk_destroy(m->restored);
    m->restored = sim_disk_clone(sim_host_disk(m->slot->host));
    restore_check(m->disaster, m);
    return run_draw(r, 1, START_MAX_MS);
}

static void on_fatal(void *machine, int err, const char *text)
{
    const struct run_slot *s = ((const struct state_machine *)machine)->slot;
    run_fail(s->run, "restored member %s failed: %s: %s", s->name, err_name(err), text);
}

static void on_removed(void *machine)
{
    on_fatal(machine, ERR_NOT_FOUND, "it was removed");
}

/* The restored member is hidden from the run's clients and model, and cannot upload. */
static void machine_start(struct disaster *d, struct state_machine *m)
{
    static const struct sim_process_events events = {
        .before_open = before_open, .on_fatal = on_fatal, .on_removed = on_removed};
    struct sim_process_config c = {.node = sim_node_config(slot_driver_config(m->slot)),
                                   .restore_bucket =
                                       m->is_unmounted ? d->empty_mount : d->r->bucket,
                                   .restore = "latest",
                                   .without = m->partitioned_until_ms != 0 ? d->others : "",
                                   .events = &events,
                                   .arg = m};
    c.node.client_urls.items[0] = "http://0.0.0.0:12379";
    m->process = sim_process_start(&d->r->processes, m->slot->host, &c);
    m->is_unmounted = false;
}

static void machine_poll(struct disaster *d, struct state_machine *m)
{
    struct run *r = d->r;
    if (m->process == NULL && m->disk != DISK_OLD && run_now_ms(r) >= m->starts_ms) {
        machine_start(d, m);
    }
    if (m->process == NULL) {
        return;
    }
    m->has_staged |= env_exists(m->process->config.node.env->disk, "d/" RESTORE_STAGING_DIR);
    if (sim_process_has_ended(m->process)) {
        trace(r, "%s exits: %s", m->slot->name, buf_cstr(&m->process->error));
        if (m->disk == DISK_RESTORED) {
            on_fatal(m, m->process->err, buf_cstr(&m->process->error));
        }
        m->was_rejected = m->process->err == ERR_EXISTS && members_running(d) > 0;
        m->starts_ms = run_now_ms(r) + RESTART_MS;
        sim_process_destroy(m->process);
        m->process = NULL;
    }
}

static void power_cut(struct disaster *d, struct state_machine *m, uint64_t off_ms)
{
    trace(d->r, "%s loses power", m->slot->name);
    m->slot->host = sim_machine_crash(m->slot->host, m->process, true, &d->r->prng);
    m->process = NULL;
    m->starts_ms = run_now_ms(d->r) + off_ms;
}

/* The machine must be off. */
static void disk_lose(struct disaster *d, struct state_machine *m)
{
    trace(d->r, "%s loses its disk", m->slot->name);
    sim_host_disk_set(m->slot->host, sim_disk_create());
    m->disk = DISK_EMPTY;
    m->was_rejected = false;
    m->has_staged = false;
    m->is_unmounted = run_chance(d->r, 20);
}

/* ---- faults ---- */

static void partition_set(struct disaster *d, const struct state_machine *m, bool is_cut)
{
    for (unsigned i = 0; i < d->count; i++) {
        if (&d->machines[i] != m) {
            sim_net_cut(d->r->sim, m->slot->name, d->machines[i].slot->name, is_cut);
        }
    }
}

static void destroy_old_member(struct disaster *d, struct state_machine *m)
{
    static const struct sim_bucket_faults bad = {.rejected = 5,
                                                 .late = 50,
                                                 .late_ms = 60000,
                                                 .latency_min_ms = 1,
                                                 .latency_max_ms = 300,
                                                 .list_lag_ms = 3000};
    struct run *r = d->r;
    slot_crash(m->slot, true, 0);
    m->slot->start_ns = 0;
    m->slot->has_started = false;
    m->starts_ms = run_now_ms(r) + run_draw(r, 1, OFF_MAX_MS);
    disk_lose(d, m);
    if (m->partitioned_until_ms != 0) {
        partition_set(d, m, true);
    } else if (d->kind != MISCONFIGURED) {
        sim_bucket_faults_set(r->bucket, &bad);
    }
}

static void machine_faults(struct disaster *d, struct state_machine *m)
{
    struct run *r = d->r;
    uint64_t now = run_now_ms(r);
    if (m->disk == DISK_OLD && now >= m->disk_loss_ms) {
        destroy_old_member(d, m);
    } else if (m->disk == DISK_OLD && m->reboots_ms != 0 && now >= m->reboots_ms) {
        m->reboots_ms = 0;
        slot_crash(m->slot, true, run_draw(r, 1, OFF_MAX_MS));
    } else if (d->kind == SIMULTANEOUS && m->disk == DISK_OLD && now + SAFE_MS < m->disk_loss_ms) {
        d->safe_rev = model_rev(r->model);
    } else if (m->partitioned_until_ms != 0 &&
               now >= m->partitioned_until_ms) { /* the operator corrects the setting */
        m->partitioned_until_ms = 0;
        power_cut(d, m, RESTART_MS);
        partition_set(d, m, false);
    } else if (m->process != NULL && m->disk == DISK_EMPTY && d->power_cuts < POWER_CUTS_MAX &&
               prng_chance(&r->prng, 1, POWER_CUT_ONE_IN)) {
        d->power_cuts++;
        power_cut(d, m, run_draw(r, 1, OFF_MAX_MS));
    }
}

static void faults(struct disaster *d)
{
    /* The old cluster's last uploads arrive after some machines have restored without them. */
    static const struct sim_bucket_faults late = {.late = 1000, .late_ms = 90000};
    struct run *r = d->r;
    if (d->kind != MISCONFIGURED && !d->is_late && run_now_ms(r) + LATE_MS >= d->last_ms) {
        d->is_late = true;
        sim_bucket_faults_set(r->bucket, &late);
    }
    for (unsigned i = 0; i < d->count; i++) {
        machine_faults(d, &d->machines[i]);
    }
    if (slot_leader(r) != NULL) {
        admin_put(r, "before the end");
    }
}

static void plan_disaster(struct disaster *d)
{
    struct run *r = d->r;
    uint64_t now = run_now_ms(r) + LEAD_IN_MS;
    d->kind = (enum kind)prng_below(&r->prng, KINDS_COUNT);
    d->count = r->slot_count;
    trace(r, "the worst day, kind %d", (int)d->kind);
    for (unsigned i = 0; i < d->count; i++) {
        struct state_machine *m = &d->machines[i];
        *m = (struct state_machine){.disaster = d, .slot = &r->slots[i], .disk_loss_ms = now};
        if (d->kind == STAGGERED) {
            m->disk_loss_ms += run_draw(r, 0, STAGGER_MS);
            m->reboots_ms = run_chance(r, 40) ? now + run_draw(r, 0, STAGGER_MS) : 0;
        } else if (d->kind == MISCONFIGURED && i > 0) {
            size_t n = strlen(d->others);
            m->disk_loss_ms += MISCONFIGURED_MS + OFF_MAX_MS;
            (void)snprintf(d->others + n, sizeof(d->others) - n, "%s%s", n > 0 ? "," : "",
                           m->slot->name);
        } else if (d->kind == MISCONFIGURED) {
            m->partitioned_until_ms = now + MISCONFIGURED_MS;
        }
        d->last_ms = m->disk_loss_ms > d->last_ms ? m->disk_loss_ms : d->last_ms;
    }
}

/* ---- phases ---- */

/* A machine that has no plan when the others start is rejected and must join manually. */
static bool is_over(const struct disaster *d)
{
    unsigned rejected = 0;
    for (unsigned i = 0; i < d->count; i++) {
        rejected += d->machines[i].disk == DISK_EMPTY && d->machines[i].was_rejected ? 1 : 0;
    }
    return members_running(d) > 0 && members_running(d) + rejected == d->count;
}

static bool never(const struct disaster *d)
{
    (void)d;
    return false;
}

static void run_phase(struct disaster *d, bool (*is_done)(const struct disaster *d), uint64_t ms)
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
    }
}

/* Returns true if every machine is a member of the restored cluster. */
static bool recover(struct disaster *d)
{
    struct run *r = d->r;
    const struct startup_result *result = &d->machines[0].result;
    run_phase(d, is_over, RECOVERY_MAX_MS);
    bool is_complete = members_running(d) == d->count;
    if (!is_over(d)) {
        run_fail(r, "progress: a lost cluster is restored within %d simulated minutes",
                 RECOVERY_MAX_MS / 60000);
    } else if (is_complete && result->revision < d->safe_rev) {
        run_fail(r,
                 "writes from %d s before the disaster are lost: revision %" PRId64
                 ", expected %" PRId64,
                 SAFE_MS / 1000, result->revision, d->safe_rev);
    }
    return is_complete && !r->is_failed;
}

/* The power fails, and one machine boots first, without its disk.  restore_check fails if it joins
 * the cluster again or starts another one. */
static void lose_one_disk_again(struct disaster *d)
{
    struct state_machine *m = &d->machines[prng_below(&d->r->prng, d->count)];
    for (unsigned i = 0; i < d->count; i++) {
        power_cut(d, &d->machines[i], &d->machines[i] == m ? 0 : SECOND_LOSS_MS / 2);
    }
    disk_lose(d, m);
    run_phase(d, never, SECOND_LOSS_MS);
}

/* The restored cluster has not uploaded anything, so only the reservation shows that it existed. */
static bool lose_all_disks_again(struct disaster *d)
{
    for (unsigned i = 0; i < d->count; i++) {
        power_cut(d, &d->machines[i], run_draw(d->r, 1, OFF_MAX_MS));
        disk_lose(d, &d->machines[i]);
    }
    return recover(d);
}

static bool have_crashed_processes_ended(struct run *r)
{
    return r->processes.retired_count == 0;
}

/* Stops everything, and leaves the restored disks on the hosts for the next run. */
static void disaster_end(struct disaster *d)
{
    struct run *r = d->r;
    for (unsigned i = 0; i < d->count; i++) {
        struct state_machine *m = &d->machines[i];
        if (m->disk != DISK_OLD) {
            power_cut(d, m, 0);
        }
        if (m->restored != NULL) {
            sim_host_disk_set(m->slot->host, m->restored);
            m->slot->has_started = true;
        }
    }
    (void)run_until(r, have_crashed_processes_ended, RECOVERY_MAX_MS);
}

void disaster_recovery_run(struct run *r)
{
    struct disaster *d = mem_zalloc(sizeof(*d));
    d->r = r;
    d->empty_mount = sim_bucket_create(r->sim, r->o.seed);
    plan_disaster(d);
    bool is_complete = recover(d);
    if (is_complete && run_chance(r, 30)) {
        is_complete = lose_all_disks_again(d);
    }
    r->disaster.is_done = is_complete;
    r->disaster.revision = d->machines[0].result.revision;
    r->disaster.bumped_revision = d->machines[0].result.start_revision;
    if (is_complete && run_chance(r, 40)) {
        lose_one_disk_again(d);
    }
    disaster_end(d);
    sim_bucket_destroy(d->empty_mount);
    mem_free(d->history);
    mem_free(d);
}
