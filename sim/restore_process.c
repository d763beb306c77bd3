/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the automatic restore and the restored member on a simulated host.
 */
#include "sim/restore_process.h"

#include "base/thread_role.h"
#include "sim/bucket.h"
#include "sim/disk.h"
#include "sim/task.h"

enum { BACKUP_INTERVAL_MS = 4000 }; /* as in sim/member.c */

/* ---- the restore ---- */

static void process_run(void *arg)
{
    struct restore_process *p = arg;
    p->err = auto_restore_run(&p->options, &p->result, &p->error);
}

static bool is_killed(void *arg)
{
    const struct restore_process *p = arg;
    return p->is_killed;
}

struct restore_process *restore_process_start(struct run_slot *s, struct sim_bucket *bucket,
                                              const char *without)
{
    struct restore_process *p = mem_zalloc(sizeof(*p));
    struct env *env = sim_host_env(s->host);
    sim_host_power(s->host, true);
    p->host = s->host;
    p->task = sim_task_create(s->run->sim, process_run, p);
    p->config = (struct node_config){.env = env,
                                     .driver = slot_driver_config(s),
                                     .client_urls = {{"http://0.0.0.0:2379"}, 1},
                                     .peer_urls = {{"http://0.0.0.0:2380"}, 1},
                                     .backup_interval_ms = BACKUP_INTERVAL_MS,
                                     .allows_insecure_extensions = true};
    strv_add(&p->peer_urls, slice_cstr(s->peer_url));
    p->options = (struct auto_restore_options){
        .config = &p->config,
        .peer_urls = &p->peer_urls,
        .staging = {.disk = env->disk, .data_dir = p->config.driver.data_dir, .wal_dir = ""},
        .source = {.disk = env->disk,
                   .store = sim_bucket_open(bucket, env, false),
                   .key_setting = "",
                   .wait = sim_task_wait(p->task)},
        .restore = "latest",
        .without = without,
        .key_file = "",
        .is_canceled = is_killed,
        .arg = p,
    };
    return p;
}

bool restore_process_poll(struct restore_process *p)
{
    return sim_task_poll(p->task);
}

void restore_process_kill(struct restore_process *p, struct run_slot *s)
{
    struct prng *prng = &s->run->prng;
    enum sim_crash_policy policy =
        (enum sim_crash_policy)prng_below(prng, SIM_CRASH_POLICIES_COUNT);
    trace(s->run, "%s loses power while it restores", s->name);
    p->is_killed = true;
    sim_bucket_cut(p->options.source.store, true);
    s->host = sim_host_replace(p->host, true);
    sim_disk_crash(sim_host_disk(s->host), policy, prng_next(prng));
}

void restore_process_destroy(struct restore_process *p)
{
    sim_task_destroy(p->task);
    objstore_close(p->options.source.store);
    if (p->is_killed) {
        sim_host_remove(p->host);
    }
    strv_deinit(&p->peer_urls);
    buf_deinit(&p->error);
    mem_free(p);
}

/* ---- the restored member ---- */

static void on_ready(void *arg)
{
    const struct run_slot *s = arg;
    trace(s->run, "%s serves in the restored cluster", s->name);
}

static void on_fatal(void *arg, int err, const char *text)
{
    const struct run_slot *s = arg;
    run_fail(s->run, "restored member %s failed: %s: %s", s->name, err_name(err), text);
}

static void on_removed(void *arg)
{
    const struct run_slot *s = arg;
    run_fail(s->run, "restored member %s was removed", s->name);
}

static size_t on_send(void *arg, const struct raft_message *messages, size_t count,
                      struct raft_message *out, size_t max)
{
    (void)arg;
    ensure(count <= max);
    for (size_t i = 0; i < count; i++) {
        out[i] = messages[i];
    }
    return count;
}

struct sim_member *restored_member_start(struct run_slot *s)
{
    static const struct sim_member_events events = {on_ready, on_fatal, on_removed, on_send};
    const struct sim_member_config config = {.host = s->host,
                                             .driver = slot_driver_config(s),
                                             .is_hidden = true,
                                             .events = &events,
                                             .arg = s};
    struct buf error = BUF_INIT;
    struct sim_member *m;
    sim_host_power(s->host, true);
    unsigned before = thread_role_set(THREAD_ALL);
    int err = sim_member_create(&config, &m, &error);
    (void)thread_role_set(before);
    if (err != 0) {
        run_fail(s->run, "%s cannot start on its restored directory: %s", s->name,
                 buf_cstr(&error));
        buf_deinit(&error);
        return NULL;
    }
    return m;
}

void restored_member_kill(struct sim_member *m, struct run_slot *s)
{
    ensure(s->member == NULL);
    s->member = m; /* so that slot_crash retires it */
    slot_crash(s, true, 0);
    s->start_ns = 0;
}
