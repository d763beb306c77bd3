/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulates an administrator's mistakes with two clusters, production and staging, that share a
 * network and use --join.
 *
 *     two_clusters [--seed 1] [--count 1000] [--restores | --returns] [--log]
 *
 * A run creates both clusters and plays two accidents, while machines crash at random. Each
 * accident ends with its correction, after which both clusters must recover.
 *
 * With --restores there is only production. Administrators run `cairnctl restore`, `rejoin` and
 * `restore --cancel` in any order, while machines are wiped, or killed at any disk operation.
 *
 * With --returns, restores exclude machines, and any machine boots with the disk of any replaced
 * cluster. In between come the situations that only resemble that. T1 to T4 do not apply.
 *
 * Invariants, checked after every step:
 * - T1: The serving machines of one list belong to one cluster.
 * - T2: No machine serves the other cluster's data, or data that is older than the backup.
 * - T3: No two machines run the same member, and no member stops unless it was replaced.
 * - T4: A new cluster starts above every revision that was served before.
 * - T5: A restore deletes no old data (checked at its end).
 * - T6: Empty machines wait for a command (checked at the end of an accident).
 * - T7: A member of a replaced cluster serves nothing after it could reach the restored one.
 * - T8: No member of a current cluster stops as replaced.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/log.h"
#include "core/components.h"
#include "env/data_dir.h"
#include "mvcc/mvcc.h"
#include "sim/world/bucket.h"
#include "sim/scenarios/two_clusters.h"

struct world w;

/* ---- messages ---- */

/* NOLINTBEGIN(bugprone-signal-handler): after an abort, the seed must still be printed */
uint64_t now_ms(void)
{
    return sim_now_ns(w.sim) / 1000000;
}

_Noreturn void fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)fputs("BROKEN ", stderr);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fprintf(
        stderr,
        "\n%s, %" PRIu64 " ms\nreplay: build/sim/two_clusters --seed %" PRIu64 "%s%s --log\n",
        w.phase, now_ms(), w.seed, w.restores ? " --restores" : "", w.returns ? " --returns" : "");
    _Exit(1);
}

static void on_abort(int sig)
{
    (void)sig;
    fail("an invariant inside a member (the line above)");
}
/* NOLINTEND(bugprone-signal-handler) */

static void on_log(void *arg, const struct log_line *line)
{
    struct buf fields = BUF_INIT;
    const struct sim_host *host = sim_last_host(w.sim);
    (void)arg;
    log_fields_json(&fields, line->fields, line->count);
    (void)fprintf(stderr, "seed %" PRIu64 ", %s, %" PRIu64 " ms: %s %s %s\n", w.seed, w.phase,
                  now_ms(), host == NULL ? "" : sim_host_name(host), line->msg, buf_cstr(&fields));
    buf_deinit(&fields);
}

/* ---- machines ---- */

uint64_t draw(uint64_t count)
{
    return prng_below(&w.prng, count);
}

void list_add(struct machine *m, const char *name, const struct machine *at)
{
    size_t len = strlen(m->list);
    (void)snprintf(m->list + len, LIST_BYTES - len, "%s%s=%s", len > 0 ? "," : "", name,
                   at->peer_url);
}

void settings_reset(struct cluster *c)
{
    for (size_t i = 0; i < SIZE; i++) {
        (void)snprintf(c->machines[i].name, sizeof(c->machines[i].name), "%c%zu", c->prefix, i + 1);
    }
    for (struct machine *m = c->machines; m < c->machines + SIZE; m++) {
        m->list[0] = '\0';
        for (size_t i = 0; i < c->size; i++) {
            list_add(m, c->machines[i].name, &c->machines[i]);
        }
        m->backup_to = c->bucket;
        m->replaced_list = NULL;
    }
}

void stop(struct machine *m)
{
    m->start_ms = UINT64_MAX;
    m->must_start = m->must_not_serve = false;
    if (m->process != NULL || m->command != NULL) {
        m->host = sim_machine_crash(m->host, m->process != NULL ? m->process : m->command,
                                    draw(2) == 0, &w.prng);
        m->process = m->command = NULL;
    }
}

void start_soon(struct machine *m)
{
    m->start_ms = now_ms() + draw(3000);
}

void wipe(struct machine *m)
{
    stop(m);
    sim_host_disk_set(m->host, sim_disk_create());
    m->old_cluster_id = 0;
}

struct sim_disk *disk_copy(struct machine *m)
{
    stop(m);
    return sim_disk_clone(sim_host_disk(m->host));
}

void each(struct cluster *c, void (*action)(struct machine *m))
{
    for (size_t i = 0; i < c->size; i++) {
        action(&c->machines[i]);
    }
}

static void on_fatal(void *machine, int err, const char *text)
{
    const struct machine *m = machine;
    if (sim_process_is_alive(m->process)) {
        fail("T3: %s fails: %s: %s", m->peer_url, err_name(err), text);
    }
}

static void on_removed(void *machine)
{
    const struct machine *m = machine;
    if (!m->may_be_removed) {
        fail("T3: %s is removed", m->peer_url);
    }
}

static struct sim_process_config config_of(struct machine *m)
{
    static const struct sim_process_events events = {.on_fatal = on_fatal,
                                                     .on_removed = on_removed};
    const struct driver_config driver = {.name = m->name,
                                         .data_dir = "d",
                                         .wal_dir = w.wal_dir,
                                         .initial_cluster = m->list,
                                         .initial_cluster_token = "t",
                                         .is_existing_cluster = true,
                                         .advertise_peer_urls = m->peer_url,
                                         .advertise_client_urls = m->client_url,
                                         .heartbeat_ms = 500,
                                         .election_ms = 2500,
                                         .pre_vote = true,
                                         .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                                         .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                                         .max_learners = LIMIT_LEARNERS_DEFAULT,
                                         .snapshot_count = 5000,
                                         .snapshot_catchup = 5000,
                                         .wal_segment_bytes = 65536,
                                         .page_cache_bytes = 1 << 20};
    struct sim_process_config c = {.node = sim_node_config(driver),
                                   .bucket = m->cluster->cannot_upload ? NULL : m->backup_to,
                                   .restore_bucket = m->backup_to,
                                   .replaced_list = m->replaced_list,
                                   .events = &events,
                                   .arg = m};
    c.node.has_join_list = true;
    return c;
}

static void start(struct machine *m)
{
    const struct sim_process_config c = config_of(m);
    m->process = sim_process_start(&w.processes, m->host, &c);
    sim_machine_latency_set(m->host, 0, 2000000);
}

/* ---- keys ---- */

static struct wire_put_req put_of(const struct cluster *c, unsigned number, char key[KEY_BYTES])
{
    (void)snprintf(key, KEY_BYTES, "%s/%u", c->name, number);
    return (struct wire_put_req){.key = slice_cstr(key)};
}

bool has_key(const struct machine *m, const struct cluster *c, unsigned number)
{
    char key[KEY_BYTES];
    const struct wire_put_req put = put_of(c, number, key);
    /* With this much slack, a put grows the store only if its key does not exist. */
    return !mvcc_put_grows(core_store(sim_process_core(m->process)), &put, INT32_MAX);
}

struct write {
    struct core_proposal proposal;
    struct buf body;
};

static void on_written(struct core_request *request)
{
    struct write *write = container_of(request, struct write, proposal.req);
    buf_deinit(&write->body);
    mem_free(write);
}

void key_put(const struct machine *m)
{
    char key[KEY_BYTES];
    const struct wire_put_req put = put_of(m->cluster, m->cluster->written, key);
    struct write *write = mem_zalloc(sizeof(*write));
    wire_put_req_encode(&write->body, &put);
    core_request_init(&write->proposal.req, CORE_PROPOSE);
    write->proposal.req.on_reply = on_written;
    write->proposal.which = WIRE_INTERNAL_PUT;
    write->proposal.body = buf_slice(&write->body);
    driver_submit(m->process->parts->driver, &write->proposal.req);
}

/* ---- running ---- */

static void pair_check(const struct machine *a, const struct machine *b)
{
    const struct core *x = sim_process_core(a->process), *y = sim_process_core(b->process);
    if (x == NULL || y == NULL) {
        return;
    }
    bool is_same_cluster = core_cluster_id(x) == core_cluster_id(y);
    if (is_same_cluster && core_member_id(x) == core_member_id(y)) {
        fail("T3: %s and %s run the same member", a->peer_url, b->peer_url);
    }
    if (a->cluster != b->cluster && is_same_cluster) {
        fail("T2: %s and %s are in one cluster", a->peer_url, b->peer_url);
    }
    if (a->cluster == b->cluster && !is_same_cluster) {
        fail("T1: %s and %s are in different clusters", a->peer_url, b->peer_url);
    }
}

static void revision_check(const struct machine *m)
{
    const struct core *core = sim_process_core(m->process);
    struct cluster *c = m->cluster;
    if (core_cluster_id(core) != c->served_id && core_rev(core) <= c->served_revision) {
        fail("T4: %s serves revision %" PRId64 " after %" PRId64, m->peer_url, core_rev(core),
             c->served_revision);
    }
    c->served_id = core_cluster_id(core);
    c->served_revision = core_rev(core) > c->served_revision ? core_rev(core) : c->served_revision;
}

/* Acts as systemd, and collects the result of a command. */
static void supervise(struct machine *m)
{
    if (sim_disk_is_cut(sim_host_disk(m->host))) {
        stop(m);
        start_soon(m);
    }
    if (m->command != NULL && sim_process_has_ended(m->command)) {
        log_info("command ended", LOG_STR("on", m->name),
                 LOG_STR("error", buf_cstr(&m->command->error)));
        m->has_succeeded = m->command->err == 0;
        sim_process_destroy(m->command);
        m->command = NULL;
    }
    if (m->process != NULL && sim_process_has_ended(m->process)) {
        log_info("server ended", LOG_STR("on", m->name),
                 LOG_STR("error", buf_cstr(&m->process->error)));
        sim_process_destroy(m->process);
        m->process = NULL;
        start_soon(m);
    }
    if (m->must_start && m->process == NULL) {
        start_soon(m);
    }
    m->must_start = false;
}

uint64_t cluster_id_of(const struct machine *m)
{
    const struct core *core = sim_process_core(m->process);
    return core == NULL ? 0 : core_cluster_id(core);
}

static bool is_in_old_cluster(const struct machine *m)
{
    for (size_t i = 0; i < w.rounds; i++) {
        if (cluster_id_of(m) == w.old_ids[i]) {
            return true;
        }
    }
    return false;
}

static void replacement_check(const struct machine *m)
{
    if (m->must_not_serve && sim_process_is_ready(m->process)) {
        fail("T7: %s serves a replaced cluster", m->peer_url);
    }
    if (cluster_id_of(m) != 0 && node_is_replaced(m->process->node) && !is_in_old_cluster(m)) {
        fail("T8: %s stops, although its cluster is current", m->peer_url);
    }
}

static void data_check(const struct machine *m)
{
    const struct cluster *other = m->cluster == &w.production ? &w.staging : &w.production;
    for (const struct machine *earlier = w.machines; earlier < m; earlier++) {
        pair_check(earlier, m);
    }
    if (!sim_process_is_ready(m->process)) {
        return;
    }
    revision_check(m);
    if (has_key(m, other, 1)) {
        fail("T2: %s serves the data of %s", m->peer_url, other->name);
    }
    if (m->cluster->backed_up > 0 && !has_key(m, m->cluster, m->cluster->backed_up)) {
        fail("T2: %s serves data that is older than its backup", m->peer_url);
    }
}

static void machine_poll(struct machine *m)
{
    if (w.restores || w.returns || m->command != NULL) {
        supervise(m);
    }
    if (m->process == NULL && now_ms() >= m->start_ms) {
        start(m);
    }
    if (m->process != NULL) {
        m->process->has_bootstrap_request = m->cluster->wants_bootstrap;
    }
    replacement_check(m);
    if (!w.returns) {
        data_check(m);
    }
}

void run_for(uint64_t ms)
{
    for (uint64_t end_ms = now_ms() + ms; now_ms() < end_ms;) {
        for (size_t i = 0; i < MACHINES; i++) {
            machine_poll(&w.machines[i]);
        }
        sim_processes_poll(&w.processes);
        uint64_t next_ns = (now_ms() + POLL_MS) * 1000000;
        if (!sim_step(w.sim)) {
            (void)sim_advance_next(w.sim, next_ns);
        }
    }
}

/* Lets the accident take its course. Meanwhile running machines crash and restart. */
static void endure(void)
{
    for (uint64_t crashes = draw(4); crashes > 0; crashes--) {
        struct machine *m = &w.machines[draw(MACHINES)];
        run_for(draw(ACCIDENT_MS / 4));
        if (m->process != NULL) {
            stop(m);
            start_soon(m);
        }
    }
    run_for(ACCIDENT_MS);
}

void settle(struct cluster *c)
{
    uint64_t end_ms = now_ms() + SETTLE_MS;
    c->written++;
    for (size_t i = 0; i < c->size;) {
        const struct machine *m = &c->machines[i];
        bool is_voter = sim_process_is_ready(m->process) && !node_is_joining(m->process->node);
        if (is_voter && has_key(m, c, c->written)) {
            i++;
            continue;
        }
        if (now_ms() >= end_ms) {
            fail("liveness: %s is no current voter. %s", m->peer_url,
                 m->process == NULL ? "" : buf_cstr(&m->process->error));
        }
        if (is_voter) {
            key_put(m);
        }
        run_for(1000);
    }
    c->wants_bootstrap = false;
}

void settle_and_back_up(struct cluster *c)
{
    settle(c);
    run_for(UPLOAD_MS);
    c->backed_up = c->written;
}

void restart_with_correct_settings(struct cluster *c)
{
    each(c, stop);
    settings_reset(c);
    each(c, start_soon);
}

/* ---- cairnctl restore ---- */

static struct machine *machine_of(void *process)
{
    return ((struct sim_process *)process)->config.arg;
}

static void on_output(void *process, const char *text)
{
    log_info(text, LOG_STR("on", machine_of(process)->name));
}

static int on_start(void *process, struct buf *error)
{
    (void)error;
    machine_of(process)->must_start |= sim_process_is_alive(process);
    return 0;
}

/* The disk of a learner may hold no data yet. */
static int on_question(void *process, enum restore_question question, struct buf *error)
{
    (void)error;
    if (question == RESTORE_ASK_RESUME) {
        return draw(4) == 0 ? ERR_REJECTED : 0;
    }
    return question == RESTORE_ASK_OLDER &&
                   machine_of(process)->options.source == RESTORE_FROM_DISK && !w.returns
               ? ERR_REJECTED
               : 0;
}

static int on_timeline_question(void *process, uint32_t *out, struct buf *error)
{
    (void)error;
    if (!w.returns) {
        fail("T1: %s finds two histories in the backup", machine_of(process)->name);
    }
    *out = 1;
    return 0;
}

static int command_run(const struct startup_options *settings, struct buf *error)
{
    const struct machine *m = machine_of(settings->arg);
    struct manual_restore_options o = m->options;
    o.member = *settings;
    o.member.on_status = on_output;
    if (m->verb == RESTORE) {
        return manual_restore_run(&o, error);
    }
    if (m->verb == CANCEL) {
        return manual_restore_cancel(&o, error);
    }
    return manual_restore_rejoin(&o, m->rejoin_id, error);
}

/* Sources 0 and 1 lack the newest key. A short wait stands for Ctrl-C. */
void command_start(struct machine *m, enum verb verb, uint64_t source, const char *without)
{
    static const enum restore_source sources[] = {RESTORE_FROM_SNAPSHOT, RESTORE_FROM_BACKUP,
                                                  RESTORE_FROM_BACKUP, RESTORE_FROM_DISK};
    struct sim_process_config c = config_of(m);
    if (m->command != NULL) {
        return;
    }
    m->verb = verb;
    m->has_succeeded = false;
    m->options =
        (struct manual_restore_options){.wait_ms = draw(ACCIDENT_MS / 2),
                                        .without = without,
                                        .start = on_start,
                                        .source = sources[source],
                                        .path = "",
                                        .snapshot = w.snapshot,
                                        .target = {source == 1 ? BACKUP_TO_REVISION : BACKUP_LATEST,
                                                   source == 1 ? w.snapshot_revision : 0},
                                        .request_hash = source,
                                        .skips_hash_check = true,
                                        .drops_leases = draw(4) == 0,
                                        .ask_timeline = on_timeline_question,
                                        .confirm = on_question};
    c.command = command_run;
    m->command = sim_process_start(&w.processes, m->host, &c);
}

uint64_t marker_of(const struct machine *m)
{
    const struct restore_staging dirs = {.disk = sim_host_env(m->host)->disk, .data_dir = "d"};
    struct restore_markers list = {0};
    struct buf ignored = BUF_INIT;
    (void)!restore_markers_load(&dirs, &list, &ignored);
    buf_deinit(&ignored);
    return restore_markers_current(&list).cluster_id;
}

void rejoin(struct machine *m, const struct machine *to)
{
    if (m->command == NULL) {
        m->rejoin_id = marker_of(to) != 0 ? marker_of(to) : m->cluster->served_id;
        command_start(m, REJOIN, 0, "");
    }
}

static void administer_at_random(bool wipes)
{
    struct machine *m = &w.machines[draw(SIZE)];
    struct sim_disk *disk = sim_host_disk(m->host);
    uint64_t kind = draw(20);
    if (kind < 5) {
        command_start(m, RESTORE, draw(4), "");
    } else if (kind < 14) {
        rejoin(m, &w.machines[draw(SIZE)]);
    } else if (kind < 16) {
        command_start(m, CANCEL, 0, "");
    } else if (kind < 19) {
        sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + draw(draw(2) == 0 ? 20 : 150));
    } else if (wipes) {
        wipe(m);
        start_soon(m);
    }
    run_for(draw(3) == 0 ? 0 : draw(3000));
}

void cancel(struct machine *m)
{
    command_start(m, CANCEL, 0, "");
}

void command_await(struct machine *m)
{
    while (m->command != NULL) { /* its waits are bounded */
        run_for(1000);
    }
}

/* Follows the documented procedure, perhaps without one machine, and checks the data. */
static void restore_as_documented(unsigned lost_key)
{
    uint64_t first = draw(SIZE), source = draw(2), end_ms = now_ms() + SETTLE_MS;
    struct machine *m = &w.machines[first], *second = &w.machines[(first + 1) % SIZE],
                   *third = &w.machines[(first + 2) % SIZE];
    bool excludes = draw(3) == 0;
    if (excludes) {
        stop(third);
    }
    for (m->has_succeeded = false; !m->has_succeeded; run_for(1000)) {
        if (now_ms() >= end_ms) {
            fail("liveness: the restore on %s does not succeed", m->name);
        }
        /* A lost learner blocks other joins until the administrator starts or removes it. */
        struct core *core = m->process == NULL ? NULL : sim_process_core(m->process);
        const struct membership *list = core == NULL ? NULL : core_members(core);
        excludes &= list == NULL || membership_voter_count(list) == list->count ||
                    now_ms() < end_ms - SETTLE_MS / 2;
        command_start(m, RESTORE, source, excludes ? third->name : "");
        if (marker_of(m) != 0) {
            rejoin(excludes || draw(2) == 0 ? second : third, m);
        }
    }
    rejoin(third, m);
    settle(m->cluster);
    if (has_key(m, m->cluster, lost_key)) {
        fail("T2: the restore has kept a later write");
    }
}

static bool holds_old_data(const struct machine *m, const char *dir, const char *wal_dir)
{
    const struct offline_member_dirs dirs = {sim_host_env(m->host)->disk, dir, wal_dir};
    struct offline_member found;
    struct buf ignored = BUF_INIT;
    bool holds = offline_member_open(&dirs, &found, &ignored) == 0 &&
                 found.ids.cluster_id == m->old_cluster_id && found.revision > w.snapshot_revision;
    offline_member_close(&found);
    buf_deinit(&ignored);
    return holds;
}

static void old_data_check(struct machine *m)
{
    struct strv names = {0};
    if (marker_of(m) != 0) {
        fail("liveness: the voter %s has a marker", m->name);
    }
    stop(m);
    bool is_kept = m->old_cluster_id == 0 || holds_old_data(m, "d", w.wal_dir);
    ensure(env_list_names(sim_host_env(m->host)->disk, "d", &names) == 0);
    for (size_t i = 0; i < names.count; i++) {
        char *dir = env_path_join("d", names.items[i]),
             *wal = data_dir_path(dir, DATA_DIR_SEPARATE_WAL);
        is_kept |= holds_old_data(m, dir, w.wal_dir[0] != '\0' ? wal : "");
        mem_free(wal);
        mem_free(dir);
    }
    strv_deinit(&names);
    if (!is_kept) {
        fail("T5: the old data of %s is lost", m->name);
    }
}

static void restores(void)
{
    struct cluster *c = &w.production;
    struct sim_disk *saved = sim_disk_clone(sim_host_disk(w.machines[0].host));
    struct env_disk *disk = sim_disk_env(saved);
    bool wipes = draw(2) == 0;
    ensure(disk->ops->open(disk, "d/member/snap/db", ENV_OPEN_READ, 0, &w.snapshot) == 0);
    w.snapshot_revision = c->served_revision;
    settle(c);
    run_for(UPLOAD_MS);
    for (size_t i = 0; i < SIZE; i++) {
        w.machines[i].old_cluster_id = c->served_id;
    }
    w.phase = "random commands";
    for (uint64_t n = draw(COMMANDS_MAX); n > 0; n--) {
        administer_at_random(wipes);
    }
    w.phase = "recovery";
    restart_with_correct_settings(c);
    for (size_t i = 0; i < SIZE; i++) {
        sim_disk_power_cut_after(sim_host_disk(w.machines[i].host), UINT64_MAX);
    }
    each(c, cancel);
    each(c, command_await);
    if (wipes) {
        restore_as_documented(c->written);
    }
    each(c, command_await);
    settle_and_back_up(c);
    each(c, old_data_check);
    w.snapshot->ops->close(w.snapshot);
    sim_disk_destroy(saved);
}

/* ---- accidents ---- */

static void waiting_check(struct machine *m)
{
    if (sim_process_core(m->process) != NULL) {
        fail("T6: %s runs a member that no command has created", m->peer_url);
    }
}

/* Follows the advice that the empty machines print. */
static void restore_latest(struct cluster *c)
{
    struct machine *m = &c->machines[draw(SIZE)];
    uint64_t end_ms = now_ms() + SETTLE_MS;
    restart_with_correct_settings(c);
    for (; sim_process_core(m->process) == NULL; run_for(1000)) {
        if (now_ms() >= end_ms) {
            fail("liveness: the restore on %s does not succeed", m->name);
        }
        command_start(m, RESTORE, SOURCE_LATEST, "");
    }
    command_await(m);
}

/* The first restored cluster uploads nothing, so only its reservation shows that it has existed. */
static void lost_twice(void)
{
    struct cluster *c = &w.production;
    each(c, wipe);
    c->cannot_upload = true;
    restore_latest(c);
    settle(c);
    each(c, wipe);
    c->cannot_upload = false;
    restore_latest(c);
}

/* Staging has production's names and repository. Both clusters are lost, and staging returns first. */
static void copied_backup(void)
{
    each(&w.production, wipe);
    each(&w.staging, wipe);
    char prefix = w.staging.prefix;
    w.staging.prefix = w.production.prefix;
    settings_reset(&w.staging);
    w.staging.prefix = prefix;
    for (size_t i = 0; i < SIZE; i++) {
        w.staging.machines[i].backup_to = w.production.bucket;
    }
    each(&w.staging, start_soon);
    endure();
    each(&w.staging, waiting_check);
    restore_latest(&w.staging);
    restore_latest(&w.production);
}

/* The lists of the empty staging machines have one address of production. */
static void copied_address(void)
{
    struct machine *s = w.staging.machines, *p = &w.production.machines[draw(SIZE)];
    each(&w.staging, wipe);
    for (size_t i = 0; i < SIZE - 1; i++) {
        s[i].list[0] = '\0';
        for (size_t k = 0; k < SIZE; k++) {
            list_add(&s[i], s[k].name, k < SIZE - 1 ? &s[k] : p);
        }
        start_soon(&s[i]);
    }
    endure();
    restore_latest(&w.staging);
}

/* A retired member of production is set up for staging, but keeps its old --join. */
static void stale_list(void)
{
    struct machine *m = &w.staging.machines[0];
    wipe(m);
    (void)snprintf(m->name, sizeof(m->name), "m4");
    memcpy(m->list, w.production.machines[0].list, LIST_BYTES);
    list_add(m, m->name, m);
    m->replaced_list = w.staging.machines[1].list;
    start_soon(m);
    endure();
    restart_with_correct_settings(&w.staging);
}

/* One machine gets a copy of another's disk, or the two swap their disks. */
static void wrong_disk(void)
{
    size_t first = draw(SIZE);
    struct machine *a = &w.production.machines[first],
                   *b = &w.production.machines[(first + 1) % SIZE];
    struct sim_disk *of_a = disk_copy(a), *of_b = disk_copy(b);
    bool is_swap = draw(2) == 0;
    sim_host_disk_set(b->host, sim_disk_clone(of_a));
    if (is_swap) {
        sim_host_disk_set(a->host, sim_disk_clone(of_b));
    }
    start_soon(a);
    start_soon(b);
    endure();
    if (sim_process_core(b->process) != NULL) {
        fail("T3: %s runs the member of %s", b->peer_url, a->peer_url);
    }
    wipe(b);
    if (is_swap) {
        stop(a);
        sim_host_disk_set(a->host, sim_disk_clone(of_a));
        sim_host_disk_set(b->host, sim_disk_clone(of_b));
        start_soon(a);
    }
    start_soon(b);
    sim_disk_destroy(of_a);
    sim_disk_destroy(of_b);
}

/* Restarts production on `disks`, and leaves the previous disks in that array. */
static void disks_exchange(struct sim_disk *disks[SIZE])
{
    for (size_t i = 0; i < SIZE; i++) {
        struct machine *m = &w.production.machines[i];
        struct sim_disk *previous = disk_copy(m);
        sim_host_disk_set(m->host, disks[i]);
        disks[i] = previous;
        start_soon(m);
    }
}

/* All machines boot without their volumes. */
static void late_mounts(void)
{
    struct sim_disk *other[SIZE] = {sim_disk_create(), sim_disk_create(), sim_disk_create()};
    disks_exchange(other);
    endure();
    each(&w.production, waiting_check);
    disks_exchange(other);
    for (size_t i = 0; i < SIZE; i++) {
        sim_disk_destroy(other[i]);
    }
    restart_with_correct_settings(&w.production);
}

/* One volume is missing for a while. If its member was replaced meanwhile, it is wiped. */
static void late_mount(void)
{
    struct machine *m = &w.production.machines[draw(SIZE)];
    struct sim_disk *volume = disk_copy(m);
    wipe(m);
    start_soon(m);
    run_for(draw(MOUNT_MS));
    stop(m);
    sim_host_disk_set(m->host, volume);
    m->may_be_removed = true;
    start_soon(m);
    endure();
    if (m->process != NULL && sim_process_has_ended(m->process)) {
        wipe(m);
        start_soon(m);
    }
    m->may_be_removed = false;
}

/* Production grows from one member while its repository is away. After a power cut, that member
 * returns first, and empty. */
static void growth_without_backup(void)
{
    struct cluster *c = &w.production;
    sim_bucket_down_set(c->bucket, true);
    c->size = SIZE;
    restart_with_correct_settings(c);
    settle(c);
    each(c, stop);
    sim_bucket_down_set(c->bucket, false);
    wipe(&c->machines[0]);
    start_soon(&c->machines[0]);
    endure();
    start_soon(&c->machines[1]);
    start_soon(&c->machines[2]);
}

/* ---- a run ---- */

static void cluster_create(struct cluster *c)
{
    c->bucket = sim_bucket_create(w.sim, prng_next(&w.prng));
    c->wants_bootstrap = true;
    for (size_t i = 0; i < SIZE; i++) {
        struct machine *m = &c->machines[i];
        char host[16];
        (void)snprintf(host, sizeof(host), "%s%zu", c->name, i + 1);
        *m = (struct machine){
            .cluster = c, .host = sim_host_add(w.sim, host), .start_ms = UINT64_MAX};
        (void)snprintf(m->peer_url, sizeof(m->peer_url), "http://%s:2380", host);
        (void)snprintf(m->client_url, sizeof(m->client_url), "http://%s:2379", host);
    }
    restart_with_correct_settings(c);
}

static void play(const char *name, void (*accident)(void))
{
    w.phase = name;
    if (accident != NULL) {
        accident();
    }
    settle(&w.staging);
    settle_and_back_up(&w.production);
    w.staging.backed_up = w.staging.written;
}

static void run_seed(void)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } accidents[] = {{"copied backup", copied_backup}, {"copied address", copied_address},
                     {"stale list", stale_list},       {"wrong disk", wrong_disk},
                     {"late mounts", late_mounts},     {"late mount", late_mount},
                     {"lost twice", lost_twice}};
    bool has_accidents = !w.restores && !w.returns;
    w.sim = sim_create(w.seed);
    sim_order_set(w.sim, SIM_ORDER_SEED);
    prng_init(&w.prng, w.seed);
    w.production = (struct cluster){.name = "production",
                                    .prefix = 'm',
                                    .machines = w.machines,
                                    .size = draw(5) == 0 && has_accidents ? 1 : SIZE};
    w.staging = (struct cluster){.name = "staging",
                                 .prefix = draw(2) == 0 ? 'm' : 's',
                                 .machines = w.machines + SIZE,
                                 .size = has_accidents ? SIZE : 0};
    w.wal_dir = !has_accidents && draw(2) == 0 ? "w" : "";
    cluster_create(&w.production);
    cluster_create(&w.staging);
    play("bootstrap", NULL);
    if (w.restores) {
        restores();
    } else if (w.returns) {
        returns_run();
    }
    for (int i = 0; has_accidents && i < ACCIDENTS; i++) {
        size_t at = draw(ARRAY_LEN(accidents));
        if (w.production.size < SIZE) {
            play("growth without backup", growth_without_backup);
        } else {
            play(accidents[at].name, accidents[at].run);
        }
    }
    each(&w.production, stop);
    each(&w.staging, stop);
    for (uint64_t ms = 0; w.processes.count > 0 && ms < SETTLE_MS; ms += 1000) {
        run_for(1000);
    }
    ensure(w.processes.count == 0);
    sim_bucket_destroy(w.production.bucket);
    sim_bucket_destroy(w.staging.bucket);
    sim_destroy(w.sim);
}

int main(int argc, char **argv)
{
    uint64_t first = 1, count = 1;
    enum log_level level = LOG_FATAL;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--log") == 0) {
            level = LOG_INFO;
        } else if (strcmp(argv[i], "--restores") == 0) {
            w.restores = true;
        } else if (strcmp(argv[i], "--returns") == 0) {
            w.returns = true;
        } else if (strcmp(argv[i], "--seed") == 0 && i + 1 < argc) {
            first = strtoull(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--count") == 0 && i + 1 < argc) {
            count = strtoull(argv[++i], NULL, 10);
        } else {
            (void)fputs(
                "usage: two_clusters [--seed n] [--count n] [--restores | --returns] [--log]\n",
                stderr);
            return 2;
        }
    }
    (void)signal(SIGABRT, on_abort);
    log_sink_set(on_log, NULL);
    log_level_set(level);
    for (w.seed = first; w.seed < first + count; w.seed++) {
        run_seed();
    }
    (void)printf("%" PRIu64 " passed, 0 failed\n", count);
    return 0;
}
