/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulates a standby and its source.
 *
 *     standby --seed 7 [--log]          one run
 *     standby [--seed 1] --count 200    consecutive seeds
 *     standby ... --twice               runs each seed twice and compares the steps
 *
 * In each round, the source takes writes and compactions while both machines crash and their link
 * is cut. The faults then stop, and the standby must catch up and verify itself. A run ends with a
 * restore of the source, or with a planned or forced promotion among crashes.
 */
#include "sim/scenarios/standby.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/log.h"
#include "core/db_access.h"
#include "sim/world/disk.h"

enum {
    DISK_OPS_MAX = 400, /* a seed or a switch needs fewer */
    ROUNDS = 2,
    POLL_MS = 5,          /* the end of a task's pause is no event, so the clock stops this often */
    SETTLE_MS = 900000,   /* longer than the longest backoff */
    RETIRED_MAX = 40,     /* more would exceed SIM_HOSTS_MAX */
    NEVER_MS = INT32_MAX, /* a down time that outlasts the run */
    LEASES = 4,
    LEASE_TTL_MAX_S = 8,
};

static const struct site_run *running; /* for messages */
static bool is_logging;

/* ---- messages ---- */

/* NOLINTBEGIN(bugprone-signal-handler): after an abort, the seed must still be printed */
static uint64_t site_now_ms(const struct site_run *r)
{
    return sim_now_ns(r->sim) / 1000000;
}

void site_trace(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (is_logging) {
        (void)fprintf(stderr, "%.3f ", (double)site_now_ms(running) / 1000);
        (void)vfprintf(stderr, format, args);
        (void)fputc('\n', stderr);
    }
    va_end(args);
}

void site_fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)fputs("BROKEN ", stderr);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fprintf(stderr,
                  "\ntime %" PRIu64 " ms\nreplay: build/sim/standby --seed %" PRIu64 " --log\n",
                  site_now_ms(running), running->seed);
    _exit(1);
}

static void on_abort(int sig)
{
    (void)sig;
    site_fail("an invariant inside a member (the line above)");
}
/* NOLINTEND(bugprone-signal-handler) */

static void on_log(void *arg, const struct log_line *line)
{
    struct buf fields = BUF_INIT;
    const struct sim_host *host = sim_last_host(running->sim);
    (void)arg;
    log_fields_json(&fields, line->fields, line->count);
    if (is_logging || line->level >= LOG_FATAL) {
        (void)fprintf(stderr, "    %s %s %s\n", host == NULL ? "" : sim_host_name(host), line->msg,
                      buf_cstr(&fields));
    }
    buf_deinit(&fields);
}

/* ---- writes ---- */

static uint64_t site_draw(struct site_run *r, uint64_t min, uint64_t max)
{
    return min + prng_below(&r->prng, max - min + 1);
}

struct slice site_key_name(size_t i)
{
    return slice_make(&"abcdefghijklmnopq"[i], 1);
}

/* Puts up to six keys, and may delete the ones after them. */
static void txn_encode(struct site_run *r, struct buf *out)
{
    struct wire_op ops[8];
    struct buf value = BUF_INIT;
    size_t first = site_draw(r, 0, SITE_KEYS - 7), count = site_draw(r, 1, 6);
    int64_t lease =
        !r->is_plain && prng_chance(&r->prng, 1, 5) ? (int64_t)site_draw(r, 1, LEASES) : 0;
    buf_printf(&value, "%0*" PRIu64, (int)site_draw(r, 1, 300), ++r->write_count);
    for (size_t i = 0; i < count; i++) {
        ops[i] = (struct wire_op){.kind = WIRE_OP_PUT,
                                  .put = {site_key_name(first + i), buf_slice(&value), lease}};
    }
    if (prng_chance(&r->prng, 1, 4)) {
        ops[count] =
            (struct wire_op){.kind = WIRE_OP_DELETE,
                             .del = {site_key_name(first + count), site_key_name(SITE_KEYS)}};
        count++;
    }
    wire_txn_req_encode(out, &(struct wire_txn_req){.success = ops, .success_count = count});
    buf_deinit(&value);
}

static void write_one(struct site_run *r)
{
    struct buf body = BUF_INIT;
    uint64_t kind = r->is_plain ? 0 : site_draw(r, 0, 59);
    struct site *m = kind == 1 && !r->was_promoted ? &r->standby : &r->source;
    uint32_t which = WIRE_INTERNAL_COMPACTION;
    if (kind < 54) {
        which = WIRE_INTERNAL_TXN;
    } else if (kind < 59) {
        which = WIRE_INTERNAL_LEASE_GRANT;
    }
    if (which == WIRE_INTERNAL_TXN) {
        txn_encode(r, &body);
    } else if (which == WIRE_INTERNAL_LEASE_GRANT) {
        wire_append_u64(&body, 1, site_draw(r, 2, LEASE_TTL_MAX_S));
        wire_append_u64(&body, 2, site_draw(r, 1, LEASES));
    } else {
        int64_t revision = r->history_rev - (int64_t)(site_draw(r, 0, 100) >> site_draw(r, 0, 7));
        wire_append_u64(&body, 1, revision > 1 ? (uint64_t)revision : 1);
    }
    if (site_is_serving(m)) {
        site_propose(m, which, buf_slice(&body));
    }
    buf_deinit(&body);
}

/* ---- machines ---- */

struct core *site_core(const struct site *m)
{
    return m->process != NULL && sim_process_is_alive(m->process) ? sim_process_core(m->process)
                                                                  : NULL;
}

bool site_is_serving(const struct site *m)
{
    return site_core(m) != NULL && sim_process_is_ready(m->process);
}

static void on_fatal(void *site, int err, const char *text)
{
    const struct site *m = site;
    if (sim_process_is_alive(m->process)) {
        site_fail("%s failed: %s: %s", m->name, err_name(err), text);
    }
}

static void site_start(struct site *m)
{
    static const struct sim_process_events events = {.on_fatal = on_fatal};
    static const struct driver_config driver = {.name = "m",
                                                .data_dir = "d",
                                                .wal_dir = "",
                                                .initial_cluster = "m=http://localhost:2380",
                                                .initial_cluster_token = "t",
                                                .advertise_peer_urls = "http://localhost:2380",
                                                .advertise_client_urls = "http://localhost:2379",
                                                .heartbeat_ms = 100,
                                                .election_ms = 1000,
                                                .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                                                .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                                                .snapshot_count = 50,
                                                .snapshot_catchup = 50,
                                                .max_snapshots = 5,
                                                .max_wals = 5,
                                                .wal_segment_bytes = 65536,
                                                .page_cache_bytes = 1 << 20,
                                                .write_keys = 2};
    struct site_run *r = m->run;
    struct sim_disk *disk = sim_host_disk(m->host);
    struct sim_process_config c = {.node = sim_node_config(driver),
                                   .standby_of = m == &r->standby ? "http://source:2379" : NULL,
                                   .events = &events,
                                   .arg = m};
    c.node.service.watch_progress_ms = 600000;
    site_trace("%s starts", m->name);
    m->checked_rev = m->read_rev = 0;
    m->process = sim_process_start(&r->processes, m->host, &c);
    sim_machine_latency_set(m->host, 0, r->disk_max_ns);
    if (r->has_faults && m == &r->standby && prng_chance(&r->prng, 1, 4)) {
        sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + site_draw(r, 0, DISK_OPS_MAX));
    }
}

static void site_crash(struct site *m, bool is_power_loss, uint64_t down_ms)
{
    m->start_ms = site_now_ms(m->run) + down_ms;
    if (m->process != NULL) {
        site_trace("%s %s", m->name, is_power_loss ? "loses power" : "ends");
        m->run->totals->crashes += !m->process->is_drained;
        m->host = sim_machine_crash(m->host, m->process, is_power_loss, &m->run->prng);
        m->process = NULL;
    }
}

static void site_poll(struct site *m)
{
    struct site_run *r = m->run;
    if (m->process == NULL && site_now_ms(r) >= m->start_ms) {
        site_start(m);
    }
    sim_processes_poll(&r->processes);
    struct sim_process *p = m->process;
    if (p == NULL) {
        return;
    }
    bool has_served = m == &r->source || r->served_rev != 0;
    if (!sim_process_is_alive(p)) {
        site_crash(m, true, site_draw(r, 1, 3000));
    } else if (has_served && p->node == NULL) {
        site_fail("S6: the directory of the %s is unusable: %s", m->name, buf_cstr(&p->error));
    } else if (sim_process_has_ended(p)) { /* it has switched, or its seed has failed */
        r->totals->reseeds += p->err == 0 && p->standby->replace.kind == REPLACE_RESEED;
        site_crash(m, false, p->err == 0 ? 0 : 1000);
    }
}

static void sites_poll(struct site_run *r)
{
    site_poll(&r->source);
    site_poll(&r->standby);
}

/* ---- the main loop ---- */

static void link_cut(struct site_run *r, bool is_cut)
{
    site_trace("the link is %s", is_cut ? "cut" : "up");
    r->totals->partitions += is_cut;
    sim_net_cut(r->sim, r->source.name, r->standby.name, is_cut);
}

static void fault_inject(struct site_run *r)
{
    uint64_t kind = site_draw(r, 0, 9);
    bool is_power_loss = prng_chance(&r->prng, 1, 2);
    if (kind < 4 && (kind < 3 || r->source.start_ms < NEVER_MS)) {
        uint64_t down_ms = site_draw(r, 0, 8000 >> site_draw(r, 0, 6));
        site_crash(kind < 3 ? &r->standby : &r->source, is_power_loss, down_ms);
    } else if (kind == 4) {
        sim_net_reset_between(r->source.host, r->standby.host);
    } else {
        link_cut(r, kind == 5);
    }
}

static void actions_run(struct site_run *r)
{
    uint64_t now_ms = site_now_ms(r);
    if (r->has_faults && now_ms >= r->fault_ms && r->processes.retired_count < RETIRED_MAX) {
        r->fault_ms = now_ms + site_draw(r, 0, 6000);
        fault_inject(r);
    }
    if (r->has_writes && now_ms >= r->write_ms) {
        r->write_ms = now_ms + site_draw(r, 0, 1000 >> site_draw(r, 0, 10));
        write_one(r);
        site_read(r);
    }
}

/* Runs for `ms`, or until `is_done` returns true. It may be NULL. Returns its last result. */
static bool run_until(struct site_run *r, bool (*is_done)(struct site_run *r), uint64_t ms)
{
    for (uint64_t end_ms = site_now_ms(r) + ms; site_now_ms(r) < end_ms;) {
        sites_poll(r);
        sites_check(r);
        actions_run(r);
        if (sim_step(r->sim)) {
            r->hash = (r->hash ^ sim_now_ns(r->sim)) * UINT64_C(0x100000001b3);
        } else if (is_done != NULL && is_done(r)) {
            return true;
        } else if (!sim_step(r->sim)) { /* `is_done` may have started something */
            (void)sim_advance_next(r->sim, sim_now_ns(r->sim) + POLL_MS * UINT64_C(1000000));
        }
    }
    return false;
}

static void await(struct site_run *r, bool (*is_done)(struct site_run *r), const char *what)
{
    site_trace("waiting until %s", what);
    if (!run_until(r, is_done, SETTLE_MS)) {
        site_fail("liveness: timed out waiting until %s", what);
    }
}

/* ---- phases ---- */

static void faults_end(struct site_run *r)
{
    r->has_faults = r->has_writes = false;
    sites_poll(r); /* completes a power cut that has begun */
    sim_disk_power_cut_after(sim_host_disk(r->standby.host), UINT64_MAX);
    link_cut(r, false);
}

static bool has_same_leases(struct core *source, struct core *c)
{
    for (int64_t id = 1; id <= LEASES; id++) {
        struct lease_info theirs = {0}, ours = {0};
        if (core_lease_info(source, id, 0, &theirs) != core_lease_info(c, id, 0, &ours) ||
            theirs.granted_ttl_s != ours.granted_ttl_s) {
            return false;
        }
    }
    return true;
}

static bool is_verified(struct site_run *r)
{
    return site_is_serving(&r->source) && site_is_serving(&r->standby) &&
           r->standby.process->standby->state.equal_rev == r->history_rev &&
           standby_status_problem(r->standby.process->standby) == NULL &&
           has_same_leases(site_core(&r->source), site_core(&r->standby));
}

static bool is_quiet(struct site_run *r)
{
    return is_verified(r) && core_lease_count(site_core(&r->source)) == 0;
}

static void round_run(struct site_run *r, bool has_faults)
{
    r->has_faults = has_faults;
    r->has_writes = true;
    (void)run_until(r, NULL, site_draw(r, 2000, has_faults ? 40000 : 5000));
    faults_end(r);
    (void)run_until(r, NULL, 1000);
    await(r, is_verified, "the standby has verified itself");
}

static bool has_stopped(struct site_run *r)
{
    return site_is_serving(&r->standby) && r->standby.process->standby->state.stopped[0] != '\0';
}

/* The source returns to an earlier state with the same cluster ID, and then takes other writes. */
static void restore_run(struct site_run *r)
{
    site_crash(&r->source, false, 0);
    struct sim_disk *old = sim_disk_clone(sim_host_disk(r->source.host));
    r->is_plain = true;
    for (int64_t old_rev = r->history_rev; r->history_rev == old_rev;) {
        round_run(r, false);
    }
    r->frozen_rev = r->history_rev;
    r->totals->restores++;
    link_cut(r, true);
    site_crash(&r->source, false, 0);
    sim_host_disk_set(r->source.host, old);
    r->has_writes = true;
    (void)run_until(r, NULL, site_draw(r, 0, 10000));
    r->has_faults = true;
    (void)run_until(r, NULL, site_draw(r, 0, 10000));
    faults_end(r);
    await(r, has_stopped, "the standby has stopped following");
}

/* Like an operator who repeats the command. */
static bool is_promoted(struct site_run *r)
{
    struct standby *s = site_is_serving(&r->standby) ? r->standby.process->standby : NULL;
    if (s != NULL && !s->is_promoted && !standby_replace_is_promoting(s) &&
        prng_chance(&r->prng, 1, 100)) {
        standby_replace_start(s, r->source.start_ms >= NEVER_MS ? REPLACE_FORCED : REPLACE_PLANNED);
        struct sim_disk *disk = sim_host_disk(r->standby.host);
        if (r->has_faults && prng_chance(&r->prng, 1, 2)) {
            sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + site_draw(r, 0, 150));
        }
    }
    return s != NULL && s->is_promoted;
}

static void promotion_run(struct site_run *r, bool is_forced)
{
    r->has_faults = true;
    *(is_forced ? &r->totals->forced : &r->totals->planned) += 1;
    if (is_forced) {
        r->has_writes = true;
        (void)run_until(r, NULL, site_draw(r, 0, 15000));
        r->has_writes = false;
        site_crash(&r->source, true, NEVER_MS);
    }
    (void)run_until(r, is_promoted, 30000);
    faults_end(r);
    await(r, is_promoted, "the standby is promoted");
    site_crash(&r->standby, true, 0);
    await(r, is_promoted, "the promoted member has restarted");
}

/* ---- a run ---- */

static bool has_ended(struct site_run *r)
{
    return r->processes.retired_count == 0;
}

static struct site_run *run_create(uint64_t seed, struct site_totals *totals)
{
    struct site_run *r = mem_zalloc(sizeof(*r));
    r->seed = seed;
    r->totals = totals;
    r->sim = sim_create(seed);
    prng_init(&r->prng, seed ^ UINT64_C(0x57a4db1));
    sim_order_set(r->sim, SIM_ORDER_SEED);
    const struct sim_net_options net = {.latency_min_ns = 100000,
                                        .latency_max_ns = UINT64_C(200000) << site_draw(r, 0, 8)};
    sim_net_options_set(r->sim, &net);
    r->disk_max_ns = UINT64_C(100000) << site_draw(r, 0, 8);
    r->source = (struct site){r, "source", sim_host_add(r->sim, "source"), NULL, 0, 0};
    r->standby = (struct site){
        r, "standby", sim_host_add(r->sim, "standby"), NULL, site_draw(r, 0, 5000), 0};
    return r;
}

/* Returns a hash of all steps. */
static uint64_t run_seed(uint64_t seed, struct site_totals *totals, uint64_t expected_hash)
{
    struct site_run *r = run_create(seed, totals);
    running = r;
    for (int i = 0; i < ROUNDS; i++) {
        round_run(r, true);
    }
    await(r, is_quiet, "the leases have expired");
    if (prng_chance(&r->prng, 1, 2)) {
        restore_run(r);
    } else {
        promotion_run(r, prng_chance(&r->prng, 1, 2));
    }
    uint64_t hash = r->hash;
    if (expected_hash != 0 && hash != expected_hash) {
        site_fail("two runs of this seed differ");
    }
    site_crash(&r->source, false, NEVER_MS);
    site_crash(&r->standby, false, NEVER_MS);
    await(r, has_ended, "the processes have ended");
    sim_destroy(r->sim);
    mem_free(r);
    return hash;
}

int main(int argc, char **argv)
{
    struct site_totals t = {0}, ignored = {0};
    uint64_t first = 1, count = 1;
    bool is_twice = false;
    for (int i = 1; i < argc; i++) {
        bool is_seed = strcmp(argv[i], "--seed") == 0;
        if ((is_seed || strcmp(argv[i], "--count") == 0) && i + 1 < argc) {
            *(is_seed ? &first : &count) = strtoull(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--log") == 0) {
            is_logging = true;
        } else if (strcmp(argv[i], "--twice") == 0) {
            is_twice = true;
        } else {
            (void)fputs("usage: standby [--seed n] [--count n] [--twice] [--log]\n", stderr);
            return 2;
        }
    }
    (void)signal(SIGABRT, on_abort);
    log_sink_set(on_log, NULL);
    log_level_set(is_logging ? LOG_INFO : LOG_FATAL);
    for (uint64_t seed = first; seed < first + count; seed++) {
        uint64_t hash = run_seed(seed, &t, 0);
        if (is_twice) {
            (void)run_seed(seed, &ignored, hash);
        }
    }
    (void)printf("%" PRIu64 " revisions, %" PRIu64 " linearizable reads, %" PRIu64
                 " crashes, %" PRIu64 " partitions, %" PRIu64 " reseeds, %" PRIu64
                 " restored sources, %" PRIu64 " planned and %" PRIu64 " forced promotions\n",
                 t.revisions, t.reads, t.crashes, t.partitions, t.reseeds, t.restores, t.planned,
                 t.forced);
    (void)printf("%" PRIu64 " passed, 0 failed\n", count);
    return 0;
}
