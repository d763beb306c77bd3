/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/machine.h"

#include "auth/auth.h"
#include "auth/password.h"
#include "core/components.h"
#include "backup/uploader/agent_internal.h"
#include "core/internal.h"
#include "mvcc/watch_internal.h"
#include "peer/peer.h"
#include "sim/world/bucket.h"
#include "sim/world/disk.h"
#include "sim/world/task.h"
#include "standby/switch.h"

enum {
    REQUEST_TIMEOUT_MS = 7000,
    WATCH_PROGRESS_MS = 2000,
    BACKUP_MS = 4000,
    DIVERGENCE_CHECK_MS = 5000,
    BASE_BACKUP_AGE_S = 60,
    BACKUP_RETENTION_S = 86400,
    STANDBY_VERIFY_S = 7,
    SEND_MAX = 512, /* capacity for one batch of filtered messages */
};

/* ---- events of the member ---- */

#define REPORTS(p, event) (!(p)->is_retired && (p)->config.events->event != NULL)

static void on_restart(void *process)
{
    sim_process_stop(process);
}

static void on_serving(void *process)
{
    struct sim_process *p = process;
    if (p->standby != NULL) {
        p->is_following = true;
        standby_start(p->standby, p->node, on_restart, p);
    }
    if (REPORTS(p, on_ready)) {
        p->config.events->on_ready(p->config.arg);
    }
}

static void on_drained(void *process)
{
    ((struct sim_process *)process)->is_drained = true;
}

static void on_ended(void *process)
{
    struct sim_process *p = process;
    if (p->standby != NULL) {
        standby_drain(p->standby, on_drained, p);
    } else {
        on_drained(p);
    }
}

static void on_fatal(void *process, int err, const char *text)
{
    const struct sim_process *p = process;
    if (REPORTS(p, on_fatal)) {
        p->config.events->on_fatal(p->config.arg, err, text);
    }
}

static void on_removed(void *process)
{
    const struct sim_process *p = process;
    if (REPORTS(p, on_removed)) {
        p->config.events->on_removed(p->config.arg);
    }
}

static void on_join_change(void *process, const struct autopilot_change *change)
{
    const struct sim_process *p = process;
    if (REPORTS(p, on_join_change) && sim_process_is_alive(p)) {
        p->config.events->on_join_change(p->config.arg, change);
    }
}

static void on_messages(void *process, const struct raft_message *messages, size_t count)
{
    const struct sim_process *p = process;
    /* too large for the stack; safe with one thread */
    static struct raft_message out[SEND_MAX];
    if (REPORTS(p, on_send) && count <= SEND_MAX / 2) {
        count = p->config.events->on_send(p->config.arg, messages, count, out, SEND_MAX);
        messages = out;
    }
    peer_send(p->parts->transport, messages, count);
}

/* ---- S3: the index at startup, loaded or rebuilt, matches the records ---- */

struct record_reader {
    struct mvcc_source records;
    int err; /* last read result; may be an injected disk error */
};

static int next_record(void *arg, struct slice *key, struct slice *value)
{
    struct record_reader *r = arg;
    r->err = r->records.next(r->records.arg, key, value);
    return r->err;
}

static void check_index_at_start(const struct sim_process *p)
{
    struct core *c = driver_core(p->parts->driver);
    struct backend_view *v = backend_view_acquire(core_backend(c));
    struct mvcc_tx_source *src;
    if (mvcc_tx_source_open(backend_view_tx(v), &src) == 0) {
        struct record_reader r = {.records = mvcc_tx_source_of(src)};
        const struct mvcc_source records = {next_record, &r};
        ensure(mvcc_check_records(core_store(c), &records) || r.err != ERR_END);
        mvcc_tx_source_close(src);
    }
    backend_view_release(v);
}

/* ---- the startup ---- */

static int open_member(void *process, struct buf *error)
{
    struct sim_process *p = process;
    struct node_config *config = &p->config.node;
    if (!sim_process_is_alive(p)) {
        return ERR_CLOSED;
    }
    struct sim_bucket *bucket = p->config.bucket;
    config->backup_store = bucket == NULL ? NULL : sim_bucket_open(bucket, config->env, false);
    int err = node_open(config, &p->node, error);
    if (err != 0) {
        if (config->backup_store != NULL) {
            objstore_close(config->backup_store);
        }
        return err;
    }
    p->parts = node_parts(p->node);
    if (p->config.watch_scans_max != 0) {
        driver_watch_hub(p->parts->driver)->visits_max = p->config.watch_scans_max;
    }
    check_index_at_start(p);
    ensure(node_listen(p->node, error) == 0); /* the startup has closed its listeners */
    node_start(p->node);
    if (REPORTS(p, on_open)) {
        p->config.events->on_open(p->config.arg);
    }
    return 0;
}

static void on_status(void *arg, const char *text)
{
    (void)arg;
    (void)text; /* it is logged too */
}

static int open_standby(void *process, bool has_data, struct buf *error)
{
    struct sim_process *p = process;
    const struct restore_staging dirs = startup_directories(&p->config.node);
    struct strv endpoints = {0};
    bool has_switched;
    strv_add(&endpoints, slice_cstr(p->config.standby_of));
    const struct standby_options o = {.wait = sim_task_wait(p->task),
                                      .endpoints = &endpoints,
                                      .cert = "",
                                      .key = "",
                                      .ca = "",
                                      .user = "",
                                      .password = "",
                                      .verify_interval_s = STANDBY_VERIFY_S,
                                      .snapshot_interval_s = STANDBY_VERIFY_S,
                                      .tls = &p->standby_tls,
                                      .has_data = has_data,
                                      .on_status = on_status};
    int err = standby_switch_finish(&dirs, &has_switched, error);
    if (err == 0) {
        err = standby_open(&o, &p->config.node, &p->standby, error);
    }
    strv_deinit(&endpoints);
    return err;
}

static bool is_canceled(void *process)
{
    return ((const struct sim_process *)process)->is_retired;
}

static bool is_bootstrap_requested(void *process)
{
    struct sim_process *p = process;
    bool has_request = p->has_bootstrap_request;
    p->has_bootstrap_request = false;
    return has_request;
}

static void process_run(void *process)
{
    struct sim_process *p = process;
    const struct sim_process_config *c = &p->config;
    struct strv peer_urls = {0};
    strv_add(&peer_urls, slice_cstr(c->node.driver.advertise_peer_urls));
    const struct startup_options o = {.config = &p->config.node,
                                      .peer_urls = &peer_urls,
                                      .wait = sim_task_wait(p->task),
                                      .replaced_list =
                                          c->replaced_list == NULL ? "" : c->replaced_list,
                                      .repairs = c->repairs,
                                      .open_member = open_member,
                                      .open_standby = open_standby,
                                      .is_canceled = is_canceled,
                                      .is_bootstrap_requested = is_bootstrap_requested,
                                      .store = p->restore_store,
                                      .arg = p};
    p->err =
        c->command != NULL ? c->command(&o, &p->error) : startup_run(&o, &p->result, &p->error);
    strv_deinit(&peer_urls);
}

/* ---- processes ---- */

struct node_config sim_node_config(struct driver_config driver)
{
    static const struct node_events events = {.on_serving = on_serving,
                                              .on_ended = on_ended,
                                              .on_marked = on_restart,
                                              .on_fatal = on_fatal,
                                              .on_removed = on_removed,
                                              .on_join_change = on_join_change,
                                              .on_messages = on_messages};
    return (struct node_config){.driver = driver,
                                .service = {.request_timeout_ms = REQUEST_TIMEOUT_MS,
                                            .watch_progress_ms = WATCH_PROGRESS_MS,
                                            .bcrypt_cost = AUTH_BCRYPT_COST_MIN},
                                .tokens = {.spec = "simple"},
                                .client_urls = {{"http://0.0.0.0:2379"}, 1},
                                .peer_urls = {{"http://0.0.0.0:2380"}, 1},
                                .backup_interval_ms = BACKUP_MS,
                                .backup_base_age_s = BASE_BACKUP_AGE_S,
                                .backup_retention = {.points_s = BACKUP_RETENTION_S},
                                .allows_insecure_extensions = true,
                                .divergence_pause_ms = DIVERGENCE_CHECK_MS,
                                .events = &events};
}

struct sim_process *sim_process_start(struct sim_processes *all, struct sim_host *host,
                                      const struct sim_process_config *config)
{
    struct env *env = sim_host_env(host);
    struct sim_process *p = mem_alloc(sizeof(*p));
    *p = (struct sim_process){.owner = all, .host = host, .config = *config};
    p->config.node.env = env;
    p->config.node.arg = p;
    p->config.node.has_standby_source = config->standby_of != NULL;
    if (config->restore_bucket != NULL) {
        p->restore_store = sim_bucket_open(config->restore_bucket, env, false);
    }
    p->task = sim_task_create(env, process_run, p);
    sim_host_power(host, true);
    ensure(all->count < ARRAY_LEN(all->all));
    all->all[all->count++] = p;
    return p;
}

static bool is_in_use(const struct sim_processes *all, const struct sim_host *host)
{
    for (size_t i = 0; i < all->count; i++) {
        if (all->all[i]->host == host) {
            return true;
        }
    }
    return false;
}

void sim_processes_poll(struct sim_processes *all)
{
    for (size_t i = all->count; i-- > 0;) {
        struct sim_process *p = all->all[i];
        sim_task_poll(&p->task);
        if (p->is_retired && sim_process_has_ended(p)) {
            struct sim_host *host = p->host;
            all->retired_count--;
            sim_process_destroy(p);
            if (!is_in_use(all, host)) {
                sim_host_remove(host);
            }
        }
    }
}

void sim_process_stop(struct sim_process *p)
{
    if (p->is_following) {
        standby_stop(p->standby);
    }
    node_stop(p->node);
}

void sim_process_destroy(struct sim_process *p)
{
    struct sim_processes *all = p->owner;
    size_t at = 0;
    ensure(sim_process_has_ended(p));
    while (all->all[at] != p) {
        at++;
    }
    all->all[at] = all->all[--all->count];
    if (p->node != NULL) {
        node_close(p->node);
    }
    if (p->restore_store != NULL) {
        objstore_close(p->restore_store);
    }
    standby_close(p->standby);
    buf_deinit(&p->error);
    mem_free(p);
}

static void retire(struct sim_process *p)
{
    p->is_retired = true;
    p->owner->retired_count++;
    if (p->restore_store != NULL) {
        sim_bucket_cut(p->restore_store, true);
    }
    if (p->node != NULL && p->parts->backup->store != NULL) {
        sim_bucket_cut(p->parts->backup->store, true);
    }
    if (p->node != NULL) {
        sim_process_stop(p);
    }
}

struct sim_host *sim_machine_crash(struct sim_host *host, struct sim_process *p, bool is_power_loss,
                                   struct prng *prng)
{
    uint64_t policy = prng_below(prng, SIM_CRASH_POLICIES_COUNT);
    struct sim_host *next = sim_host_replace(host, is_power_loss);
    if (is_power_loss) {
        sim_disk_crash(sim_host_disk(next), (enum sim_crash_policy)policy, prng_next(prng));
    }
    for (size_t i = 0; p != NULL && i < p->owner->count; i++) {
        if (p->owner->all[i]->host == host) {
            retire(p->owner->all[i]);
        }
    }
    if (p == NULL) {
        sim_host_remove(host);
    }
    return next;
}

void sim_machine_latency_set(struct sim_host *host, uint64_t min_ns, uint64_t max_ns)
{
    struct env *env = sim_host_env(host);
    sim_worker_latency_set(env, ENV_THREAD_WAL, min_ns, max_ns);
    sim_worker_latency_set(env, ENV_THREAD_BACKEND, min_ns * 2, max_ns * 4);
    sim_worker_latency_set(env, ENV_THREAD_WORKER, min_ns / 2, max_ns);
}

/* ---- queries ---- */

bool sim_process_has_ended(const struct sim_process *p)
{
    return p->task == NULL && (p->node == NULL || p->is_drained);
}

bool sim_process_is_alive(const struct sim_process *p)
{
    return !p->is_retired && !sim_disk_is_cut(sim_host_disk(p->host));
}

struct core *sim_process_core(const struct sim_process *p)
{
    return p == NULL || p->node == NULL ? NULL : driver_core(p->parts->driver);
}

void sim_process_check(const struct sim_process *p)
{
    struct core *c = driver_core(p->parts->driver);
    core_check(c);
    mvcc_check(core_store(c));
    backend_check(core_backend(c));
    lessor_check(core_lessor(c));
    auth_store_check(core_auth(c));
    auth_tokens_check(p->parts->tokens);
    membership_check(core_members(c));
    watchable_check(driver_watch_hub(p->parts->driver));
    peer_transport_check(p->parts->transport);
}
