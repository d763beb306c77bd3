/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulates machines with --join that lose their disks.
 *
 *     self_replace --seed 7 [--log]               one run
 *     self_replace [--seed 1] --wipes 1000        consecutive seeds, until that many wipes
 *     self_replace ... --twice                    runs each seed twice and compares the steps
 *
 * A run has three or five listed machines. Each of its phases injects faults:
 *
 *     wait          all disks are empty, and no request arrives
 *     bootstrap     requests arrive at random machines
 *     replace       a minority of the machines is wiped, in several rounds
 *     quorum loss   a majority is wiped at once, and requests arrive
 *     total loss    all are wiped; wait, bootstrap and replace follow again
 *
 * After a bootstrap and after each round, the faults stop, and every machine must become a voter.
 * Until then only a minority is wiped, because no protocol could recover from more.
 */
#include "sim/scenarios/self_replace.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "autopilot/autopilot.h"
#include "base/limits.h"
#include "base/log.h"
#include "core/components.h"
#include "sim/world/disk.h"

enum {
    ROUNDS = 4,
    POLL_MS = 20,           /* faults and writes are no events, so the clock stops this often */
    STARTUP_DISK_OPS = 150, /* more than staging and starting a member need */
    SETTLE_MS = 180000,     /* for every machine to become a voter */
    SHUTDOWN_MS = 60000,    /* for crashed processes to end */
    RETIRED_MAX = 40,       /* more would exceed SIM_HOSTS_MAX */
    NEVER_MS = INT32_MAX,   /* a down time that outlasts the run */
};

static const struct join_run *running; /* for messages */
static bool is_logging;

/* ---- messages ---- */

/* NOLINTBEGIN(bugprone-signal-handler): after an abort, the seed must still be printed */
static uint64_t join_now_ms(const struct join_run *r)
{
    return sim_now_ns(r->sim) / 1000000;
}

void join_trace(const char *format, ...)
{
    if (is_logging) {
        va_list args;
        va_start(args, format);
        (void)fprintf(stderr, "%.3f ", (double)join_now_ms(running) / 1000);
        (void)vfprintf(stderr, format, args);
        (void)fputc('\n', stderr);
        va_end(args);
    }
}

void join_fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)fputs("BROKEN ", stderr);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fprintf(
        stderr, "\ntime %" PRIu64 " ms\nreplay: build/sim/self_replace --seed %" PRIu64 " --log\n",
        join_now_ms(running), running->seed);
    _exit(1);
}

static void on_abort(int sig)
{
    (void)sig;
    join_fail("an invariant inside a member (the line above)");
}
/* NOLINTEND(bugprone-signal-handler) */

static void on_log(void *arg, const struct log_line *line)
{
    (void)arg;
    if (is_logging || line->level >= LOG_FATAL) {
        struct buf fields = BUF_INIT;
        const struct sim_host *host = sim_last_host(running->sim);
        log_fields_json(&fields, line->fields, line->count);
        (void)fprintf(stderr, "    %.3f %s %s %s\n", (double)join_now_ms(running) / 1000,
                      host == NULL ? "" : sim_host_name(host), line->msg, buf_cstr(&fields));
        buf_deinit(&fields);
    }
}

/* ---- faults ---- */

static uint64_t join_draw(struct join_run *r, uint64_t min, uint64_t max)
{
    return min + prng_below(&r->prng, max - min + 1);
}

/* Returns a time of up to `max_ms`. Short times are frequent. */
static uint64_t delay_draw(struct join_run *r, uint64_t max_ms)
{
    return join_draw(r, 0, max_ms >> join_draw(r, 0, 6));
}

static struct join_machine *any_listed(struct join_run *r)
{
    return &r->machines[prng_below(&r->prng, r->listed_count)];
}

static bool is_leader(const struct join_machine *m)
{
    return sim_process_core(m->process) != NULL && core_is_leader(sim_process_core(m->process));
}

static bool is_voter(const struct join_machine *m)
{
    const struct core *c = sim_process_core(m->process);
    const struct member *self =
        c == NULL ? NULL : membership_find(core_members(c), core_member_id(c));
    return self != NULL && !self->is_learner;
}

/* Prefers the leader and the wiped machines. */
static struct join_machine *victim_draw(struct join_run *r)
{
    struct join_machine *m = any_listed(r);
    for (int tries = 0; tries < 2 && !is_leader(m) && !m->is_wiped; tries++) {
        m = any_listed(r);
    }
    return m;
}

static void machine_crash(struct join_machine *m, bool is_power_loss, uint64_t down_ms)
{
    m->start_ms = join_now_ms(m->run) + down_ms;
    if (m->process != NULL) {
        join_trace("%s %s", sim_host_name(m->host), is_power_loss ? "loses power" : "is killed");
        m->host = sim_machine_crash(m->host, m->process, is_power_loss, &m->run->prng);
        m->process = NULL;
    }
}

static void machine_wipe(struct join_machine *m, bool is_power_loss, uint64_t down_ms)
{
    machine_crash(m, is_power_loss, down_ms);
    join_trace("%s is wiped", sim_host_name(m->host));
    sim_host_disk_set(m->host, sim_disk_create());
    join_record_wipe(m);
}

static void wipe_if_minority(struct join_machine *m)
{
    struct join_run *r = m->run;
    size_t others = 0;
    for (size_t i = 0; i < r->listed_count; i++) {
        others += r->machines[i].is_wiped && &r->machines[i] != m;
    }
    if (others >= r->listed_count / 2) {
        return;
    }
    if (m->cluster_id != 0) {
        r->totals->wipes++;
        r->totals->leader_wipes += is_leader(m);
        r->totals->learner_wipes += sim_process_core(m->process) != NULL && !is_voter(m);
        r->totals->second_wipes += others > 0;
    }
    bool is_power_loss = prng_chance(&r->prng, 1, 2);
    machine_wipe(m, is_power_loss, delay_draw(r, 8000));
}

static void crash(struct join_machine *m)
{
    bool is_power_loss = prng_chance(&m->run->prng, 1, 2);
    m->run->totals->crashes += m->process != NULL;
    machine_crash(m, is_power_loss, delay_draw(m->run, 16000));
}

/* Cuts the links from the machines in the bit set `side` to the others. 0 heals all links. */
static void partition_set(struct join_run *r, uint64_t side, bool is_one_way)
{
    join_trace("partition %#" PRIx64 "%s", side, is_one_way ? ", one way" : "");
    r->totals->partitions += side != 0;
    for (size_t a = 0; a <= r->listed_count; a++) {
        for (size_t b = 0; b <= r->listed_count; b++) {
            bool is_a = (side >> a & 1) != 0, is_b = (side >> b & 1) != 0;
            sim_net_cut_one_way(r->machines[a].host, r->machines[b].host,
                                is_a != is_b && (is_a || !is_one_way));
        }
    }
}

static void duplicate_start(struct join_run *r)
{
    struct join_machine *m = &r->machines[r->listed_count];
    r->totals->duplicates += m->process == NULL;
    m->start_ms = 0;
}

static void fault_inject(struct join_run *r)
{
    struct join_machine *m = r->victim != NULL ? r->victim : victim_draw(r);
    uint64_t kind = prng_below(&r->prng, r->victim != NULL ? 7 : 13);
    bool is_one_way = prng_chance(&r->prng, 1, 4);
    r->victim = NULL;
    if (kind < 3) {
        wipe_if_minority(m);
    } else if (kind < 6) {
        crash(m);
    } else if (kind == 6) {
        partition_set(r, UINT64_C(1) << (m - r->machines), is_one_way);
    } else if (kind == 7) {
        partition_set(r, join_draw(r, 1, (UINT64_C(1) << r->listed_count) - 2), is_one_way);
    } else if (kind == 8) {
        duplicate_start(r);
    } else if (kind == 9 && prng_chance(&r->prng, 1, 4)) {
        for (size_t i = 0; i < r->listed_count; i++) {
            crash(&r->machines[i]);
        }
    } else {
        partition_set(r, 0, false);
    }
}

/* `m` has completed a step of a join or a bootstrap. The next fault may hit it within
 * milliseconds, which faults at random times would rarely do. */
static void fault_aim(struct join_machine *m)
{
    struct join_run *r = m->run;
    if (r->has_faults && m != &r->machines[r->listed_count] && prng_chance(&r->prng, 1, 4)) {
        r->victim = m;
        r->fault_ms = join_now_ms(r) + delay_draw(r, 100);
    }
}

/* ---- machines ---- */

static void on_open(void *machine)
{
    join_check_start(machine);
    fault_aim(machine);
}

static void on_fatal(void *machine, int err, const char *text)
{
    const struct join_machine *m = machine;
    if (sim_process_is_alive(m->process)) {
        join_fail("%s failed: %s: %s", m->name, err_name(err), text);
    }
}

static void on_removed(void *machine)
{
    const struct join_machine *m = machine;
    if (sim_process_is_alive(m->process)) {
        join_fail("J2: %s has its disk, but learns that it was removed", m->name);
    }
}

static void on_join_change(void *machine, const struct autopilot_change *change)
{
    if (change->op == CORE_MEMBER_REMOVE) {
        join_check_quorum(machine, change->member_id);
    }
    fault_aim(machine);
}

static void machine_start(struct join_machine *m)
{
    static const struct sim_process_events events = {.on_open = on_open,
                                                     .on_fatal = on_fatal,
                                                     .on_removed = on_removed,
                                                     .on_join_change = on_join_change};
    struct join_run *r = m->run;
    struct sim_disk *disk = sim_host_disk(m->host);
    struct sim_process_config c = {.node = sim_node_config(r->driver), .events = &events, .arg = m};
    c.node.has_join_list = true;
    c.node.driver.name = m->name;
    c.node.driver.advertise_peer_urls = m->peer_url;
    c.node.driver.advertise_client_urls = m->client_url;
    join_trace("%s starts", sim_host_name(m->host));
    m->process = sim_process_start(&r->processes, m->host, &c);
    m->checked_index = 0;
    sim_machine_latency_set(m->host, 0, r->disk_max_ns);
    if (r->has_faults && prng_chance(&r->prng, 1, 5)) {
        sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + join_draw(r, 0, STARTUP_DISK_OPS));
    }
}

static void machines_poll(struct join_run *r)
{
    for (struct join_machine *m = r->machines; m <= r->machines + r->listed_count; m++) {
        if (m->process == NULL && join_now_ms(r) >= m->start_ms) {
            machine_start(m);
        }
        sim_processes_poll(&r->processes);
        struct sim_process *p = m->process;
        if (p == NULL) {
            continue;
        }
        if (!sim_process_is_alive(p)) {
            r->totals->crashes++;
            machine_crash(m, true, join_draw(r, 1, 3000));
        } else if (p->err != 0) {
            join_fail("%s cannot start: %s", m->name, buf_cstr(&p->error));
        } else if (m->cluster_id != 0 && p->node == NULL && !p->result.has_data) {
            join_fail("J2: %s has a member's disk, but considers it empty", m->name);
        } else if (p->node != NULL) {
            join_check_members(m);
        }
    }
}

/* ---- the main loop ---- */

/* Like `cairnctl bootstrap`, which repeats its request. */
static void request_send(struct join_machine *m)
{
    if (m->process != NULL && m->process->node == NULL) {
        join_trace("%s receives a bootstrap request", m->name);
        m->process->has_bootstrap_request = m->run->was_requested = true;
    }
}

static void actions_run(struct join_run *r)
{
    uint64_t now_ms = join_now_ms(r);
    if (r->has_faults && now_ms >= r->fault_ms && r->processes.retired_count < RETIRED_MAX) {
        r->fault_ms = now_ms + join_draw(r, 0, 6000);
        fault_inject(r);
    }
    if (now_ms >= r->request_ms) {
        r->request_ms = now_ms + join_draw(r, 500, 3000);
        for (uint64_t n = join_draw(r, 1, 2); n > 0; n--) {
            request_send(any_listed(r));
        }
    }
    if (now_ms >= r->write_ms) {
        struct join_machine *m = any_listed(r);
        r->write_ms = now_ms + join_draw(r, 1, 600);
        if (is_voter(m) && sim_process_is_ready(m->process)) {
            join_write(m);
        }
    }
}

/* Runs for `ms`, or until `is_done` returns true. It may be NULL. Returns its last result. */
static bool run_until(struct join_run *r, bool (*is_done)(const struct join_run *r), uint64_t ms)
{
    uint64_t end_ms = join_now_ms(r) + ms;
    while (join_now_ms(r) < end_ms) {
        machines_poll(r);
        actions_run(r);
        if (sim_step(r->sim)) {
            r->hash = (r->hash ^ sim_now_ns(r->sim)) * UINT64_C(0x100000001b3);
        } else if (is_done != NULL && is_done(r)) {
            return true;
        } else {
            (void)sim_advance_next(r->sim, sim_now_ns(r->sim) + POLL_MS * UINT64_C(1000000));
        }
    }
    return false;
}

/* ---- phases ---- */

static void faults_run(struct join_run *r, const char *phase, uint64_t max_ms)
{
    join_trace("phase: %s", phase);
    r->has_faults = true;
    (void)run_until(r, NULL, join_draw(r, max_ms / 8, max_ms));
    r->has_faults = false;
    r->victim = NULL;
    machines_poll(r); /* completes a power cut that has begun */
    for (size_t i = 0; i <= r->listed_count; i++) {
        sim_disk_power_cut_after(sim_host_disk(r->machines[i].host), UINT64_MAX);
    }
    partition_set(r, 0, false);
}

static bool is_complete(const struct join_run *r)
{
    for (size_t i = 0; i < r->listed_count; i++) {
        const struct join_machine *m = &r->machines[i];
        if (!is_voter(m) || !sim_process_is_ready(m->process)) {
            return false;
        }
        const struct membership *members = core_members(sim_process_core(m->process));
        if (members->count != r->listed_count ||
            membership_voter_count(members) != members->count) {
            return false;
        }
    }
    return true;
}

/* A power cut can undo a promotion that is applied but not saved, until a leader reports its commit
 * again. Source: docs/internals/join.md, "Deliberate limits". */
static bool is_complete_and_saved(const struct join_run *r)
{
    bool is_saved = is_complete(r), has_leader = false;
    for (size_t i = 0; is_saved && i < r->listed_count; i++) {
        struct core *core = sim_process_core(r->machines[i].process);
        const struct backend *db = core_backend(core);
        struct core_log_positions log = core_log_positions(core);
        is_saved = log.applied == log.last && !backend_is_dirty(db) && !backend_is_busy(db) &&
                   log.applied == core_applied_index(sim_process_core(r->machines[0].process));
        has_leader = has_leader || is_leader(&r->machines[i]);
    }
    return is_saved && has_leader;
}

/* Liveness: without faults, every machine becomes a voter, even while the duplicate runs. */
static void settle(struct join_run *r)
{
    join_trace("phase: settle");
    bool is_settled = run_until(r, is_complete, SETTLE_MS);
    r->write_ms = r->request_ms = UINT64_MAX;
    if (!is_settled || !run_until(r, is_complete_and_saved, SETTLE_MS)) {
        join_fail("liveness: not every machine is a current voter %d s after the last fault",
                  SETTLE_MS / 1000);
    }
    for (size_t i = 0; i < r->listed_count; i++) {
        join_check_writes(&r->machines[i]);
        r->machines[i].is_wiped = false;
    }
    machine_crash(&r->machines[r->listed_count], false, NEVER_MS);
    r->write_ms = 0;
}

static void bootstrap(struct join_run *r)
{
    faults_run(r, "wait", 20000);
    for (size_t i = 0; i < r->listed_count; i++) {
        r->machines[i].is_wiped = false;
    }
    r->request_ms = 0;
    faults_run(r, "bootstrap", 24000);
    settle(r);
}

static void replace(struct join_run *r)
{
    (void)run_until(r, NULL, delay_draw(r, 8000));
    wipe_if_minority(victim_draw(r));
    r->request_ms = prng_chance(&r->prng, 1, 4) ? 0 : UINT64_MAX; /* they must have no effect */
    faults_run(r, "replace", 40000);
    settle(r);
}

/* The survivors must remove no member, and the others must not form a cluster. */
static void quorum_lose(struct join_run *r)
{
    size_t first = prng_below(&r->prng, r->listed_count);
    (void)run_until(r, NULL, join_draw(r, 0, 40000)); /* often beyond the pause between removals */
    r->totals->quorum_losses++;
    for (size_t i = 0; i <= r->listed_count / 2; i++) {
        bool is_power_loss = prng_chance(&r->prng, 1, 2);
        machine_wipe(&r->machines[(first + i) % r->listed_count], is_power_loss,
                     delay_draw(r, 4000));
    }
    r->request_ms = 0;
    r->fault_ms = join_now_ms(r) + join_draw(r, 0, 3000);
    faults_run(r, "quorum loss", 30000);
}

static void all_lose(struct join_run *r)
{
    r->totals->total_losses++;
    for (size_t i = 0; i < r->listed_count; i++) {
        machine_wipe(&r->machines[i], true, delay_draw(r, 8000));
    }
    r->request_ms = UINT64_MAX;
    r->was_requested = false;
    r->write_count = 0;
    memset(r->is_acknowledged, 0, sizeof(r->is_acknowledged));
}

/* ---- a run ---- */

static void machines_add(struct join_run *r)
{
    for (size_t i = 0; i <= r->listed_count; i++) {
        struct join_machine *m = &r->machines[i];
        bool is_listed = i < r->listed_count;
        unsigned number = (unsigned)(is_listed ? i : prng_below(&r->prng, r->listed_count)) + 1;
        (void)snprintf(m->name, sizeof(m->name), "m%u", number);
        (void)snprintf(m->peer_url, sizeof(m->peer_url), "http://m%u:2380", number);
        (void)snprintf(m->client_url, sizeof(m->client_url), "http://m%u:2379", number);
        m->run = r;
        m->host = sim_host_add(r->sim, is_listed ? m->name : "duplicate");
        m->start_ms = is_listed ? join_draw(r, 0, 5000) : NEVER_MS;
        if (is_listed) {
            buf_printf(&r->list, "%s%s=%s", i > 0 ? "," : "", m->name, m->peer_url);
        }
    }
}

static struct join_run *run_create(uint64_t seed, struct join_totals *totals)
{
    struct join_run *r = mem_zalloc(sizeof(*r));
    r->seed = seed;
    r->totals = totals;
    r->sim = sim_create(seed);
    prng_init(&r->prng, seed ^ UINT64_C(0x10117));
    sim_order_set(r->sim, SIM_ORDER_SEED);
    const struct sim_net_options net = {.latency_min_ns = 100000,
                                        .latency_max_ns = UINT64_C(200000) << join_draw(r, 0, 7)};
    sim_net_options_set(r->sim, &net);
    r->disk_max_ns = UINT64_C(100000) << join_draw(r, 0, 8);
    r->listed_count = prng_chance(&r->prng, 2, 3) ? 3 : 5;
    r->request_ms = UINT64_MAX;
    machines_add(r);
    r->driver = (struct driver_config){.data_dir = "d",
                                       .wal_dir = "",
                                       .initial_cluster = buf_cstr(&r->list),
                                       .initial_cluster_token = "t",
                                       .is_existing_cluster = true,
                                       .heartbeat_ms = 100,
                                       .election_ms = 1000,
                                       .pre_vote = true,
                                       .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                                       .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                                       .max_learners = LIMIT_LEARNERS_DEFAULT,
                                       .max_snapshots = 5,
                                       .max_wals = 5,
                                       .wal_segment_bytes = 65536,
                                       .page_cache_bytes = 1 << 20};
    r->driver.snapshot_count = r->driver.snapshot_catchup = prng_chance(&r->prng, 1, 2) ? 20 : 5000;
    r->driver.no_strict_reconfig_check = prng_chance(&r->prng, 1, 3);
    return r;
}

static bool has_ended(const struct join_run *r)
{
    return r->processes.retired_count == 0;
}

static void run_destroy(struct join_run *r)
{
    for (size_t i = 0; i <= r->listed_count; i++) {
        machine_crash(&r->machines[i], false, NEVER_MS);
    }
    if (!run_until(r, has_ended, SHUTDOWN_MS)) {
        join_fail("a process does not end");
    }
    r->totals->simulated_ms += join_now_ms(r);
    sim_destroy(r->sim);
    buf_deinit(&r->list);
    mem_free(r);
}

/* Returns a hash of all steps. If `expected_hash` is not 0, the two must be equal. */
static uint64_t run_seed(uint64_t seed, struct join_totals *totals, uint64_t expected_hash)
{
    struct join_run *r = run_create(seed, totals);
    running = r;
    bootstrap(r);
    for (int i = 0; i < ROUNDS; i++) {
        replace(r);
    }
    if (prng_chance(&r->prng, 2, 3)) {
        quorum_lose(r);
    }
    all_lose(r);
    bootstrap(r);
    replace(r);
    uint64_t hash = r->hash;
    if (expected_hash != 0 && hash != expected_hash) {
        join_fail("two runs of this seed differ");
    }
    run_destroy(r);
    return hash;
}

static void totals_print(const struct join_totals *t, uint64_t seeds)
{
    (void)printf("%" PRIu64 " wipes (%" PRIu64 " of a leader, %" PRIu64 " of a learner, %" PRIu64
                 " of a second machine), %" PRIu64 " quorum losses, %" PRIu64 " total losses\n",
                 t->wipes, t->leader_wipes, t->learner_wipes, t->second_wipes, t->quorum_losses,
                 t->total_losses);
    (void)printf("%" PRIu64 " crashes, %" PRIu64 " partitions, %" PRIu64 " duplicates, %" PRIu64
                 " clusters, %" PRIu64 " removals, %" PRIu64 " acknowledged writes, %" PRIu64
                 " s simulated\n",
                 t->crashes, t->partitions, t->duplicates, t->clusters, t->removals, t->writes,
                 t->simulated_ms / 1000);
    (void)printf("%" PRIu64 " passed, 0 failed\n", seeds);
}

int main(int argc, char **argv)
{
    struct join_totals totals = {0}, ignored = {0};
    uint64_t first = 1, wipes = 0, seeds = 0;
    bool is_twice = false;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--log") == 0) {
            is_logging = true;
        } else if (strcmp(argv[i], "--twice") == 0) {
            is_twice = true;
        } else if (strcmp(argv[i], "--seed") == 0 && i + 1 < argc) {
            first = strtoull(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--wipes") == 0 && i + 1 < argc) {
            wipes = strtoull(argv[++i], NULL, 10);
        } else {
            (void)fputs("usage: self_replace [--seed n] [--wipes n] [--twice] [--log]\n", stderr);
            return 2;
        }
    }
    (void)signal(SIGABRT, on_abort);
    log_sink_set(on_log, NULL);
    log_level_set(is_logging ? LOG_INFO : LOG_WARN);
    do {
        uint64_t hash = run_seed(first + seeds, &totals, 0);
        if (is_twice) {
            (void)run_seed(first + seeds, &ignored, hash);
        }
        seeds++;
    } while (totals.wipes < wipes);
    totals_print(&totals, seeds);
    return 0;
}
