/* SPDX-License-Identifier: Apache-2.0
 *
 * The machine of the source or of the standby. The standby's process makes the same calls as
 * src/programs/server/standby.c and server.c.
 */
#include "base/limits.h"
#include "base/thread_role.h"
#include "sim/disk.h"
#include "sim/standby.h"
#include "sim/task.h"
#include "wal/wal.h"

enum { REQUEST_TIMEOUT_MS = 7000, DISK_OPS_MAX = 400 /* a seed or a switch needs fewer */ };

/* Errors are expected after a crash, and between a power cut and its detection. */
static bool is_alive(const struct site_process *p)
{
    return !p->is_retired && !sim_disk_is_cut(sim_host_disk(p->host));
}

struct core *site_core(const struct site *m)
{
    const struct node *node = m->process == NULL ? NULL : m->process->node;
    return node == NULL || !is_alive(m->process) ? NULL : driver_core(node_parts(node)->driver);
}

bool site_is_serving(const struct site *m)
{
    return site_core(m) != NULL && node_stage(m->process->node) == NODE_SERVING;
}

/* ---- the member ---- */

static void member_stop(void *process)
{
    struct site_process *p = process;
    if (p->standby != NULL && p->is_started) {
        standby_stop(p->standby);
    }
    node_stop(p->node);
}

static void on_switched(void *process)
{
    const struct site_process *p = process;
    p->site->run->totals->reseeds += p->standby->replace.kind == REPLACE_RESEED;
    member_stop(process);
}

static void on_serving(void *process)
{
    struct site_process *p = process;
    if (p->standby != NULL) {
        p->is_started = true;
        standby_start(p->standby, p->node, on_switched, p);
    }
}

static void on_drained(void *process)
{
    ((struct site_process *)process)->is_drained = true;
}

static void on_ended(void *process)
{
    struct site_process *p = process;
    if (p->standby != NULL) {
        standby_drain(p->standby, on_drained, p);
    } else {
        on_drained(p);
    }
}

static void on_fatal(void *process, int err, const char *text)
{
    const struct site_process *p = process;
    if (is_alive(p)) {
        site_fail("%s failed: %s: %s", p->site->name, err_name(err), text);
    }
}

static void member_start(struct site_process *p)
{
    unsigned before = thread_role_set(THREAD_ALL);
    p->err = node_open(&p->config, &p->node, &p->error);
    if (p->err == 0) {
        ensure(node_listen(p->node, &p->error) == 0);
        node_start(p->node);
    } else if (is_alive(p)) {
        site_fail("%s cannot start: %s", p->site->name, buf_cstr(&p->error));
    }
    (void)thread_role_set(before);
}

/* ---- the startup ---- */

static void on_status(void *arg, const char *text)
{
    (void)arg;
    site_trace("standby: %s", text);
}

static void startup_run(void *process)
{
    struct site_process *p = process;
    const struct restore_staging staging = {p->config.env->disk, NULL, "d", "", false};
    struct strv endpoints = {0};
    bool has_switched;
    if (p->site == &p->site->run->source) {
        return;
    }
    unsigned before = thread_role_set(THREAD_ALL);
    strv_add(&endpoints, SLICE_LIT("http://source:2379"));
    p->err = standby_switch_finish(&staging, &has_switched, &p->error);
    const struct standby_options o = {.wait = sim_task_wait(p->task),
                                      .endpoints = &endpoints,
                                      .cert = "",
                                      .key = "",
                                      .ca = "",
                                      .user = "",
                                      .password = "",
                                      .verify_interval_s = 7,
                                      .tls = &p->tls,
                                      .has_data = wal_exists(staging.disk, "d/member/wal"),
                                      .on_status = on_status};
    bool has_data = o.has_data || p->err != 0;
    p->err = p->err != 0 ? p->err : standby_open(&o, &p->config, &p->standby, &p->error);
    p->err = p->err != 0 ? p->err : restore_staging_clear(&staging, &p->error);
    if (is_alive(p) &&
        ((has_data && p->err != 0) || (!has_data && p->site->run->served_rev != 0))) {
        site_fail("S6: the standby's directory is unusable: %s", buf_cstr(&p->error));
    }
    strv_deinit(&endpoints);
    (void)thread_role_set(before);
}

static void process_configure(struct site_process *p)
{
    static const struct node_events events = {
        .on_serving = on_serving, .on_ended = on_ended, .on_fatal = on_fatal};
    p->config = (struct node_config){.env = sim_host_env(p->host),
                                     .driver = {.name = "m",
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
                                                .write_keys = 2},
                                     .service = {.request_timeout_ms = REQUEST_TIMEOUT_MS,
                                                 .election_ms = 1000,
                                                 .watch_progress_ms = 600000},
                                     .tokens = {.spec = "simple"},
                                     .client_urls = {{"http://0.0.0.0:2379"}, 1},
                                     .peer_urls = {{"http://0.0.0.0:2380"}, 1},
                                     .events = &events,
                                     .arg = p};
}

/* ---- processes ---- */

static void process_start(struct site *m)
{
    struct site_run *r = m->run;
    struct sim_disk *disk = sim_host_disk(m->host);
    struct site_process *p = m->process = mem_zalloc(sizeof(*p));
    site_trace("%s starts", m->name);
    m->checked_rev = 0;
    p->site = m;
    p->host = m->host;
    p->task = sim_task_create(r->sim, startup_run, p);
    process_configure(p);
    sim_host_power(m->host, true);
    sim_worker_latency_set(p->config.env, ENV_THREAD_WAL, 0, r->disk_max_ns);
    sim_worker_latency_set(p->config.env, ENV_THREAD_BACKEND, 0, 4 * r->disk_max_ns);
    sim_worker_latency_set(p->config.env, ENV_THREAD_WORKER, 0, 4 * r->disk_max_ns);
    if (r->has_faults && m == &r->standby && prng_chance(&r->prng, 1, 4)) {
        sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + site_draw(r, 0, DISK_OPS_MAX));
    }
}

static void machine_poll(struct site *m)
{
    if (m->process == NULL && site_now_ms(m->run) >= m->start_ms) {
        process_start(m);
    }
    struct site_process *p = m->process;
    if (p == NULL) {
        return;
    }
    if (sim_task_reap(&p->task) && p->err == 0 && is_alive(p)) {
        member_start(p);
    }
    if (!is_alive(p)) {
        site_crash(m, true, site_draw(m->run, 1, 3000));
    } else if (p->is_drained || (p->task == NULL && p->err != 0)) {
        site_crash(m, false, p->is_drained ? 0 : 1000); /* it has switched, or its seed failed */
    }
}

/* Returns true if the process has ended, and frees it then. */
static bool retired_poll(struct site_process *p)
{
    (void)sim_task_reap(&p->task);
    if (p->task != NULL || (p->node != NULL && !p->is_drained)) {
        return false;
    }
    if (p->node != NULL) {
        node_close(p->node);
    }
    standby_close(p->standby);
    sim_host_remove(p->host);
    buf_deinit(&p->error);
    mem_free(p);
    return true;
}

void sites_poll(struct site_run *r)
{
    machine_poll(&r->source);
    machine_poll(&r->standby);
    for (size_t i = r->retired_count; i-- > 0;) {
        if (retired_poll(r->retired[i])) {
            r->retired[i] = r->retired[--r->retired_count];
        }
    }
}

void site_crash(struct site *m, bool is_power_loss, uint64_t down_ms)
{
    struct site_run *r = m->run;
    struct site_process *p = m->process;
    m->start_ms = site_now_ms(r) + down_ms;
    if (p == NULL) {
        return;
    }
    site_trace("%s %s", m->name, is_power_loss ? "loses power" : "ends");
    r->totals->crashes += !p->is_drained;
    m->process = NULL;
    m->host = sim_host_replace(p->host, is_power_loss);
    if (is_power_loss) {
        uint64_t policy = prng_below(&r->prng, SIM_CRASH_POLICIES_COUNT);
        sim_disk_crash(sim_host_disk(m->host), (enum sim_crash_policy)policy, prng_next(&r->prng));
    }
    p->is_retired = true;
    r->retired[r->retired_count++] = p;
    if (p->node != NULL) {
        member_stop(p);
    }
}
