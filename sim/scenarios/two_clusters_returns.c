/* SPDX-License-Identifier: Apache-2.0
 *
 * `two_clusters --returns`: machines return with the data of a replaced cluster, or only seem to.
 * two_clusters.c states the invariants T7 and T8.
 */
#include "sim/scenarios/two_clusters.h"

/* ---- machines that return ---- */

/* Cuts the machines whose bit is set in `side` off from all others. 0 heals the network. */
static void partition(unsigned side)
{
    for (size_t a = 0; a < MACHINES; a++) {
        for (size_t b = 0; b < a; b++) {
            sim_net_cut(w.sim, sim_host_name(w.machines[a].host), sim_host_name(w.machines[b].host),
                        (side >> a & 1) != (side >> b & 1));
        }
    }
}

static unsigned bit_of(const struct machine *m)
{
    return 1U << (m - w.machines);
}

static void each_of(unsigned set, void (*action)(struct machine *m))
{
    for (struct machine *m = w.machines; m < w.machines + MACHINES; m++) {
        if ((set & bit_of(m)) != 0) {
            action(m);
        }
    }
}

/* Restores on `m`, and rejoins the machines of its cluster that are not in `excluded`. */
static void restore_without(struct machine *m, uint64_t source, unsigned excluded)
{
    struct buf without = BUF_INIT;
    uint64_t end_ms = now_ms() + SETTLE_MS;
    for (const struct machine *o = w.machines; o < w.machines + MACHINES; o++) {
        if ((excluded & bit_of(o)) != 0) {
            buf_printf(&without, "%s%s", without.len > 0 ? "," : "", o->peer_url);
        }
    }
    command_start(m, RESTORE, source, buf_cstr(&without));
    m->options.wait_ms = SETTLE_MS;
    m->options.request_hash = now_ms();
    while (m->command != NULL && now_ms() < end_ms) {
        struct machine *o = &m->cluster->machines[draw(m->cluster->size)];
        if (o != m && (excluded & bit_of(o)) == 0 && marker_of(m) != 0) {
            rejoin(o, m);
        }
        run_for(500);
    }
    if (!m->has_succeeded) {
        fail("liveness: the restore on %s does not succeed", m->name);
    }
    each(m->cluster, command_await);
    buf_deinit(&without);
}

static void write_attempt(struct machine *m)
{
    if (cluster_id_of(m) != 0) {
        key_put(m);
    }
}

static void stopped_check(struct machine *m)
{
    if (cluster_id_of(m) == 0 || !node_is_replaced(m->process->node) ||
        has_key(m, m->cluster, m->cluster->written)) {
        fail("T7: %s has not stopped, or is not up", m->peer_url);
    }
}

static void restart(struct machine *m)
{
    stop(m);
    start_soon(m);
}

static void restart_without_serving(struct machine *m)
{
    restart(m);
    m->must_not_serve = true;
}

/* The machines of `old` have replaced data. They boot within reach of the others, or behind a
 * partition that ends later. Then they boot once more, out of reach. */
static void old_machines_boot(unsigned old)
{
    bool is_cut = draw(2) == 0;
    partition(is_cut ? old : 0);
    each_of(old, is_cut ? restart : restart_without_serving);
    run_for(NOTICE_MS + draw(NOTICE_MS));
    each_of(old, write_attempt);
    run_for(draw(NOTICE_MS));
    partition(0);
    run_for(NOTICE_MS);
    w.production.written++;
    each_of(old, write_attempt);
    run_for(1000);
    each_of(old, stopped_check);
    partition(old);
    each_of(old, restart_without_serving);
    run_for(NOTICE_MS);
    each_of(old, stopped_check);
    each_of(old, restart);
    partition(0);
    run_for(NOTICE_MS);
}

/* Any machines but `witness` boot with any earlier disk, and later get their own back. */
static void old_disks_return(const struct machine *witness)
{
    struct sim_disk *own[SIZE] = {0};
    unsigned old = (unsigned)draw(1 << SIZE) & ~bit_of(witness);
    for (size_t i = 0; i < SIZE; i++) {
        if ((old >> i & 1) != 0) {
            own[i] = disk_copy(&w.machines[i]);
            sim_host_disk_set(w.machines[i].host, sim_disk_clone(w.old_disks[draw(w.rounds)][i]));
        }
    }
    old_machines_boot(old);
    for (size_t i = 0; i < SIZE; i++) {
        if (own[i] != NULL) {
            restart(&w.machines[i]);
            sim_host_disk_set(w.machines[i].host, own[i]);
        }
    }
    settle(&w.production);
}

/* Declares the cluster of `m` replaced, and keeps a copy of each disk. */
static void round_begin(const struct machine *m)
{
    for (size_t i = 0; i < SIZE; i++) {
        w.old_disks[w.rounds][i] = sim_disk_clone(sim_host_disk(w.machines[i].host));
    }
    w.old_ids[w.rounds++] = cluster_id_of(m);
}

static void rejoin_current(struct machine *m)
{
    m->rejoin_id = m->cluster->served_id;
    command_start(m, REJOIN, 0, "");
    m->options.wait_ms = SETTLE_MS;
    command_await(m);
}

/* The excluded machines are off, or keep running behind a partition. */
static void excluded_machines_return(void)
{
    struct cluster *c = &w.production;
    struct machine *m = &w.machines[draw(SIZE)], *other = &w.machines[draw(SIZE)];
    unsigned others = ((1U << SIZE) - 1) & ~bit_of(m);
    unsigned excluded = draw(2) == 0 ? others : others & (unsigned)draw(1 << SIZE);
    bool is_empty = draw(3) == 0;
    round_begin(m);
    partition(excluded);
    each_of(draw(2) == 0 ? excluded : 0, stop);
    if (is_empty && excluded == others) {
        wipe(m);
    }
    uint64_t source = draw(2) == 0 ? SOURCE_SNAPSHOT : SOURCE_LATEST;
    restore_without(m, !is_empty && excluded == others && draw(2) == 0 ? SOURCE_DISK : source,
                    excluded);
    old_machines_boot(excluded);
    if ((excluded & bit_of(other)) != 0 && w.rounds < ROUNDS) {
        round_begin(m);
        restore_without(other, SOURCE_DISK, 0);
    } else {
        c->served_id = cluster_id_of(m);
        each_of(excluded, rejoin_current);
    }
    settle_and_back_up(c);
    old_disks_return(&w.machines[draw(SIZE)]);
}

/* ---- false alarms ---- */

/* Production keeps the first staging machine in its list. That machine becomes a clone, or restores
 * production's own backup and declares production lost. */
static void retired_machine(void)
{
    struct machine *m = &w.staging.machines[0];
    bool is_clone = draw(2) == 0;
    w.staging.size = 1;
    w.staging.prefix = 's';
    w.staging.cannot_upload = true;
    w.staging.wants_bootstrap = false;
    settings_reset(&w.staging);
    m->backup_to = is_clone ? NULL : w.production.bucket;
    partition(bit_of(m));
    restore_without(m, is_clone ? SOURCE_SNAPSHOT : SOURCE_LATEST, (1U << SIZE) - 1);
    partition(0);
    for (size_t i = 0; i < SIZE; i++) {
        restart(&w.machines[i]);
        list_add(&w.machines[i], m->name, m);
    }
    settle_and_back_up(&w.production);
    wipe(m);
    restart_with_correct_settings(&w.production);
}

/* Staging has production's names and data, and is restored twice. Production lists one of its
 * addresses by mistake. */
static void staging_is_restored(void)
{
    struct cluster *c = &w.staging;
    struct machine *m = &w.machines[0];
    c->size = SIZE;
    c->prefix = w.production.prefix;
    c->cannot_upload = c->wants_bootstrap = false;
    restart_with_correct_settings(c);
    restart(m);
    m->list[0] = '\0';
    for (size_t i = 0; i < SIZE; i++) {
        list_add(m, w.machines[i].name, i == 1 ? &c->machines[i] : &w.machines[i]);
    }
    for (int n = 0; n < 2; n++) {
        restore_without(&c->machines[draw(SIZE)], SOURCE_SNAPSHOT, 0);
    }
    run_for(NOTICE_MS);
    each(c, wipe);
    restart_with_correct_settings(&w.production);
}

/* The excluded machine returns before the restore is canceled. */
static void canceled_restore(void)
{
    struct machine *m = &w.machines[0], *excluded = &w.machines[1];
    stop(excluded);
    command_start(m, RESTORE, SOURCE_SNAPSHOT, excluded->name);
    command_await(m);
    start_soon(excluded);
    run_for(NOTICE_MS);
    cancel(m);
    command_await(m);
}

/* Runs etcd's `snapshot restore` on w.snapshot. The token, and so the cluster ID, is always the same. */
static void snapshot_restore(struct machine *m)
{
    wipe(m);
    struct env_disk *disk = sim_disk_env(sim_host_disk(m->host));
    struct restore_conf conf = restore_conf_make(disk, NULL, NULL, m->name);
    struct env_file *copy;
    struct buf error = BUF_INIT;
    ensure(disk->ops->open(disk, "snapshot", ENV_OPEN_WRITE | ENV_OPEN_CREATE, 0600, &copy) == 0);
    ensure(env_file_copy(w.snapshot, copy, NULL, NULL) == 0);
    copy->ops->close(copy);
    conf.file = "snapshot";
    conf.data_dir = "d";
    conf.wal_dir = w.wal_dir;
    conf.initial_cluster = m->list;
    conf.initial_cluster_token = "old";
    conf.initial_advertise_peer_urls = m->peer_url;
    conf.is_skip_hash_check = true;
    if (restore_snapshot(&conf, &error) != 0) {
        fail("snapshot restore: %s", buf_cstr(&error));
    }
    buf_deinit(&error);
    start_soon(m);
}

/* A cluster ID returns on two machines, while the third still runs the cluster that has replaced it. */
static void old_token(void)
{
    struct machine *m = &w.machines[draw(SIZE)];
    each(&w.production, snapshot_restore);
    settle_and_back_up(&w.production);
    restore_without(m, SOURCE_SNAPSHOT, 0);
    partition(draw(2) == 0 ? bit_of(m) : 0);
    each_of(((1U << SIZE) - 1) & ~bit_of(m), snapshot_restore);
    run_for(draw(2 * (uint64_t)NOTICE_MS));
    partition(0);
    run_for(NOTICE_MS);
    snapshot_restore(m);
}

void returns_run(void)
{
    static void (*const false_alarms[])(void) = {retired_machine, staging_is_restored,
                                                 canceled_restore, old_token};
    struct sim_disk *saved = sim_disk_clone(sim_host_disk(w.machines[0].host));
    struct env_disk *disk = sim_disk_env(saved);
    ensure(disk->ops->open(disk, "d/member/snap/db", ENV_OPEN_READ, 0, &w.snapshot) == 0);
    for (uint64_t step = 0, false_step = draw(3); step < 3; step++) {
        w.phase = step == false_step ? "false alarm" : "returns";
        if (step == false_step) {
            false_alarms[draw(ARRAY_LEN(false_alarms))]();
            settle_and_back_up(&w.production);
        } else {
            excluded_machines_return();
        }
    }
    each(&w.production, stop);
    for (; w.rounds > 0; w.rounds--) {
        for (size_t i = 0; i < SIZE; i++) {
            sim_disk_destroy(w.old_disks[w.rounds - 1][i]);
        }
    }
    w.snapshot->ops->close(w.snapshot);
    sim_disk_destroy(saved);
}
