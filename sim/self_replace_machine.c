/* SPDX-License-Identifier: Apache-2.0
 *
 * A machine with --join. Its process makes the same calls as src/programs/server/auto_restore.c:
 * auto_restore_run if the disk is empty, and then node_open with the result.
 */
#include <inttypes.h>

#include "autopilot/autopilot.h"
#include "base/thread_role.h"
#include "sim/disk.h"
#include "sim/self_replace.h"
#include "sim/task.h"

enum {
    REQUEST_TIMEOUT_MS = 7000,
    STARTUP_DISK_OPS = 150, /* more than staging and starting a member need */
};

/* ---- the member ---- */

/* Errors are expected after a crash, and between a power cut and its detection. */
static bool is_alive(const struct join_process *p)
{
    return !p->is_retired && !sim_disk_is_cut(sim_host_disk(p->host));
}

static void on_ignored(void *arg)
{
    (void)arg;
}

static void on_fatal(void *arg, int err, const char *text)
{
    const struct join_process *p = arg;
    if (is_alive(p)) {
        join_fail("%s failed: %s: %s", p->machine->name, err_name(err), text);
    }
}

static void on_removed(void *arg)
{
    const struct join_process *p = arg;
    if (is_alive(p)) {
        join_fail("J2: %s has its disk, but learns that it was removed", p->machine->name);
    }
}

static void on_join_change(void *arg, const struct autopilot_change *change)
{
    const struct join_process *p = arg;
    if (!is_alive(p)) {
        return;
    }
    if (change->op == CORE_MEMBER_REMOVE) {
        join_check_quorum(p->machine, change->member_id);
    }
    join_fault_aim(p->machine);
}

static void member_start(struct join_process *p)
{
    if (p->result.member_id != 0) {
        p->config.driver.issued_member_id = p->result.member_id;
        p->config.driver.existing_cluster_id = p->result.cluster_id;
        p->config.driver.new_compat_version = p->result.compat_version;
    }
    unsigned before = thread_role_set(THREAD_ALL);
    p->err = node_open(&p->config, &p->node, &p->error);
    if (p->err == 0) {
        int err = node_listen(p->node, &p->error);
        ensure(err == 0); /* the startup has closed its listeners */
        node_start(p->node);
        join_check_start(p->machine);
        join_fault_aim(p->machine);
    }
    (void)thread_role_set(before);
}

struct core *join_machine_core(const struct join_machine *m)
{
    const struct node *node = m->process == NULL ? NULL : m->process->node;
    return node == NULL ? NULL : driver_core(node_parts(node)->driver);
}

/* ---- the startup ---- */

static void startup_run(void *arg)
{
    struct join_process *p = arg;
    if (auto_restore_is_needed(&p->options.staging, true)) {
        if (p->machine->cluster_id != 0 && is_alive(p)) {
            join_fail("J2: %s has a member's disk, but considers it empty", p->machine->name);
        }
        p->err = auto_restore_run(&p->options, &p->result, &p->error);
    }
}

static void on_status(void *arg, const char *text)
{
    const struct join_process *p = arg;
    join_trace("%s: %s", sim_host_name(p->host), text);
}

static bool is_canceled(void *arg)
{
    const struct join_process *p = arg;
    return p->is_retired;
}

static bool is_bootstrap_requested(void *arg)
{
    struct join_process *p = arg;
    bool has_request = p->has_request;
    p->has_request = false;
    return has_request;
}

static void process_configure(struct join_process *p)
{
    static const struct node_events events = {.on_serving = on_ignored,
                                              .on_ended = on_ignored,
                                              .on_fatal = on_fatal,
                                              .on_removed = on_removed,
                                              .on_join_change = on_join_change};
    const struct join_machine *m = p->machine;
    struct env *env = sim_host_env(p->host);
    p->config = (struct node_config){.env = env,
                                     .driver = m->run->driver,
                                     .service = {.request_timeout_ms = REQUEST_TIMEOUT_MS},
                                     .tokens = {.spec = "simple"},
                                     .client_urls = {{"http://0.0.0.0:2379"}, 1},
                                     .peer_urls = {{"http://0.0.0.0:2380"}, 1},
                                     .has_join = true,
                                     .allows_insecure_extensions = true,
                                     .events = &events,
                                     .arg = p};
    p->config.driver.name = m->name;
    p->config.driver.advertise_peer_urls = m->peer_url;
    p->config.driver.advertise_client_urls = m->client_url;
    strv_add(&p->peer_urls, slice_cstr(m->peer_url));
    p->options = (struct auto_restore_options){
        .config = &p->config,
        .peer_urls = &p->peer_urls,
        .staging = {.disk = env->disk, .data_dir = p->config.driver.data_dir, .wal_dir = ""},
        .source = {.disk = env->disk, .key_setting = "", .wait = sim_task_wait(p->task)},
        .restore = "",
        .without = "",
        .key_file = "",
        .on_status = on_status,
        .is_canceled = is_canceled,
        .is_bootstrap_requested = is_bootstrap_requested,
        .arg = p,
    };
}

/* ---- processes ---- */

static void process_start(struct join_machine *m)
{
    struct join_run *r = m->run;
    struct sim_disk *disk = sim_host_disk(m->host);
    struct join_process *p = m->process = mem_zalloc(sizeof(*p));
    join_trace("%s starts", sim_host_name(m->host));
    p->machine = m;
    p->host = m->host;
    p->task = sim_task_create(r->sim, startup_run, p);
    process_configure(p);
    sim_host_power(m->host, true);
    sim_worker_latency_set(p->config.env, ENV_THREAD_WAL, 0, r->disk_max_ns);
    sim_worker_latency_set(p->config.env, ENV_THREAD_BACKEND, 0, 4 * r->disk_max_ns);
    sim_worker_latency_set(p->config.env, ENV_THREAD_WORKER, 0, 4 * r->disk_max_ns);
    if (r->has_faults && prng_chance(&r->prng, 1, 5)) {
        sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + join_draw(r, 0, STARTUP_DISK_OPS));
    }
}

static void machine_poll(struct join_machine *m)
{
    if (m->process == NULL && join_now_ms(m->run) >= m->start_ms) {
        process_start(m);
    }
    struct join_process *p = m->process;
    if (p == NULL) {
        return;
    }
    if (sim_task_reap(&p->task) && p->err == 0 && is_alive(p)) {
        member_start(p);
    }
    if (!is_alive(p)) {
        m->run->totals->crashes++;
        join_machine_crash(m, true, join_draw(m->run, 1, 3000));
    } else if (p->err != 0) {
        join_fail("%s cannot start: %s", m->name, buf_cstr(&p->error));
    } else if (p->node != NULL) {
        join_check_members(m);
    }
}

/* Returns true if the process has ended, and frees it then. */
static bool retired_poll(struct join_process *p)
{
    (void)sim_task_reap(&p->task);
    if (p->task != NULL || (p->node != NULL && node_stage(p->node) != NODE_ENDED)) {
        return false;
    }
    if (p->node != NULL) {
        node_close(p->node);
    }
    sim_host_remove(p->host);
    strv_deinit(&p->peer_urls);
    buf_deinit(&p->error);
    mem_free(p);
    return true;
}

void join_machines_poll(struct join_run *r)
{
    for (size_t i = 0; i <= r->listed_count; i++) {
        machine_poll(&r->machines[i]);
    }
    for (size_t i = r->retired_count; i-- > 0;) {
        if (retired_poll(r->retired[i])) {
            r->retired[i] = r->retired[--r->retired_count];
        }
    }
}

void join_machine_crash(struct join_machine *m, bool is_power_loss, uint64_t down_ms)
{
    struct join_run *r = m->run;
    struct join_process *p = m->process;
    m->start_ms = join_now_ms(r) + down_ms;
    if (p == NULL) {
        return;
    }
    join_trace("%s %s", sim_host_name(m->host), is_power_loss ? "loses power" : "is killed");
    m->process = NULL;
    m->host = sim_host_replace(p->host, is_power_loss);
    if (is_power_loss) {
        uint64_t policy = prng_below(&r->prng, SIM_CRASH_POLICIES_COUNT);
        sim_disk_crash(sim_host_disk(m->host), (enum sim_crash_policy)policy, prng_next(&r->prng));
    }
    p->is_retired = true;
    r->retired[r->retired_count++] = p;
    if (p->node != NULL) {
        node_stop(p->node);
    }
}

void join_machine_wipe(struct join_machine *m, bool is_power_loss, uint64_t down_ms)
{
    join_machine_crash(m, is_power_loss, down_ms);
    join_trace("%s is wiped", sim_host_name(m->host));
    sim_host_disk_set(m->host, sim_disk_create());
    join_record_wipe(m);
}
