/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash test of the startup. One start is killed, loses power or gets an I/O error at each of its
 * disk operations. The next start must end as an undisturbed one does: serving, and with the
 * source's key if and only if it is a standby.
 *
 * Usage: startup_crash create | bootstrap | seed | lost-data-disk | removed
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/log.h"
#include "core/components.h"
#include "mvcc/mvcc.h"
#include "sim/world/bucket.h"
#include "sim/world/disk.h"
#include "sim/world/machine.h"
#include "wal/wal.h"

enum { START_MS = 120000, WRITE_MS = 15000, PUTS = 12 };
enum fault { KILL, POWER_CUT, IO_ERROR, FAULTS };

static const char *scenario;
static const struct wire_put_req put = {.key = {(const uint8_t *)"k", 1}};

struct world {
    struct sim *sim;
    struct prng prng;
    struct sim_processes processes;
    struct sim_bucket *bucket;
    struct sim_host *host;
    struct sim_process *process;
    const char *wal_dir;
};

static bool is(const char *name)
{
    return strcmp(scenario, name) == 0;
}

static bool has_settled(const struct world *w)
{
    const struct sim_process *p = w->process;
    return p == NULL
               ? w->processes.retired_count == 0
               : sim_process_is_ready(p) || sim_process_has_ended(p) || !sim_process_is_alive(p);
}

static void run(struct world *w, bool (*is_done)(const struct world *w), uint64_t ms)
{
    uint64_t end_ns = sim_now_ns(w->sim) + ms * 1000000;
    do {
        if (w->process != NULL) {
            w->process->has_bootstrap_request = true;
        }
        sim_processes_poll(&w->processes);
    } while ((is_done == NULL || !is_done(w)) &&
             (sim_step(w->sim) || sim_advance_next(w->sim, end_ns)));
}

static struct sim_process_config config_of(const struct world *w)
{
    static const struct sim_process_events none;
    const struct driver_config driver = {.name = "m1",
                                         .data_dir = "d",
                                         .wal_dir = w->wal_dir,
                                         .initial_cluster = "m1=http://m1:2380",
                                         .initial_cluster_token = "t",
                                         .advertise_peer_urls = "http://m1:2380",
                                         .advertise_client_urls = "http://m1:2379",
                                         .heartbeat_ms = 100,
                                         .election_ms = 1000,
                                         .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                                         .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                                         .snapshot_count = 5,
                                         .snapshot_catchup = 5,
                                         .wal_segment_bytes = 65536,
                                         .page_cache_bytes = 1 << 20};
    return (struct sim_process_config){.node = sim_node_config(driver),
                                       .restore_bucket = w->bucket,
                                       .repairs = true,
                                       .events = &none};
}

static void start(struct world *w)
{
    struct sim_process_config c = config_of(w);
    c.node.has_join_list = c.node.driver.is_existing_cluster = !is("create") && !is("seed");
    c.standby_of = is("seed") ? "http://source:2379" : NULL;
    w->process = sim_process_start(&w->processes, w->host, &c);
    run(w, has_settled, START_MS);
}

static void crash(struct world *w, bool is_power_loss)
{
    w->host = sim_machine_crash(w->host, w->process, is_power_loss, &w->prng);
    w->process = NULL;
    run(w, has_settled, START_MS);
}

static void on_reply(struct core_request *r)
{
    ensure(r->err == 0);
}

/* Starts a member on w->host, and writes the key. */
static void member_make(struct world *w)
{
    static struct core_proposal proposals[PUTS];
    struct sim_process_config c = config_of(w);
    struct buf body = BUF_INIT;
    w->process = sim_process_start(&w->processes, w->host, &c);
    run(w, has_settled, START_MS);
    wire_put_req_encode(&body, &put);
    for (struct core_proposal *p = proposals; p < proposals + PUTS; p++) {
        core_request_init(&p->req, CORE_PROPOSE);
        p->req.on_reply = on_reply;
        p->which = WIRE_INTERNAL_PUT;
        p->body = buf_slice(&body);
        driver_submit(w->process->parts->driver, &p->req);
    }
    run(w, NULL, WRITE_MS);
    buf_deinit(&body);
}

static void directory_lose(struct world *w, const char *path)
{
    ensure(env_remove_all(sim_disk_env(sim_host_disk(w->host)), path) == 0);
    sim_disk_sync_all(sim_host_disk(w->host));
}

static void removal_mark(struct world *w)
{
    struct env_disk *disk = sim_disk_env(sim_host_disk(w->host));
    ensure(env_mkdir_all(disk, "d/member/cairn", 0700) == 0);
    ensure(env_write_file(disk, "d/member/cairn/removed", SLICE_NULL, 0600) == 0);
}

static bool has_kept_wal(const struct world *w)
{
    return wal_exists(sim_disk_env(sim_host_disk(w->host)),
                      w->wal_dir[0] == '\0' ? "d/member.removed-1/wal"
                                            : "d/member.removed-1/separate-wal");
}

/* Returns false if the first start has fewer than `op` disk operations. */
static bool try_fault(const char *wal_dir, enum fault fault, uint64_t op)
{
    struct world w = {.sim = sim_create(op), .wal_dir = wal_dir}, source = {0};
    bool has_old_member = !is("create") && !is("bootstrap");
    prng_init(&w.prng, op);
    w.bucket = sim_bucket_create(w.sim, op);
    w.host = sim_host_add(w.sim, is("seed") ? "source" : "m1");
    if (has_old_member) {
        member_make(&w);
    }
    if (is("seed")) {
        source = w;
        w.host = sim_host_add(w.sim, "m1");
    } else if (is("removed")) {
        crash(&w, true);
        removal_mark(&w);
    } else if (has_old_member) {
        crash(&w, true);
        directory_lose(&w, "d");
    }
    struct sim_disk *disk = sim_host_disk(w.host);
    uint64_t at = sim_disk_op_count(disk) + op;
    if (fault == IO_ERROR) {
        sim_disk_fail_op(disk, at, ERR_IO);
    } else {
        sim_disk_power_cut_after(disk, at - 1);
    }
    start(&w);
    bool was_hit = sim_disk_is_cut(disk) || sim_disk_op_count(disk) >= at;
    crash(&w, fault == POWER_CUT);
    directory_lose(&w, is("lost-data-disk") ? "w" : "none"); /* the administrator moves it aside */
    start(&w);
    /* With this much slack, a put grows the store only if its key does not exist. */
    if (!sim_process_is_ready(w.process) || has_kept_wal(&w) != is("removed") ||
        mvcc_put_grows(core_store(sim_process_core(w.process)), &put, INT32_MAX) == is("seed")) {
        (void)printf("%s, --wal-dir=%s, fault %d at operation %llu: %s\n", scenario, wal_dir, fault,
                     (unsigned long long)op,
                     sim_process_is_ready(w.process) ? "wrong data" : buf_cstr(&w.process->error));
        exit(1);
    }
    crash(&w, false);
    if (source.host != NULL) {
        w.host = source.host;
        w.process = source.process;
        crash(&w, false);
    }
    sim_bucket_destroy(w.bucket);
    sim_destroy(w.sim);
    return was_hit;
}

int main(int argc, char **argv)
{
    scenario = argc == 2 ? argv[1] : "";
    ensure(is("create") || is("bootstrap") || is("seed") || is("lost-data-disk") || is("removed"));
    log_level_set(LOG_FATAL);
    uint64_t count = 0;
    for (int is_separate = is("lost-data-disk"); is_separate <= !is("seed"); is_separate++) {
        for (enum fault fault = 0; fault < FAULTS; fault++) {
            for (uint64_t op = 1; try_fault(is_separate ? "w" : "", fault, op); op++) {
                count++;
            }
        }
    }
    (void)printf("%s: %llu faults\n%d passed, %d failed\n", scenario, (unsigned long long)count,
                 count > 0, count == 0);
    return count == 0;
}
