/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates the run of a restored cluster after all members have lost their data.
 *
 * The cluster is restored from a snapshot, as `snapshot restore` does on each machine. It then goes
 * through a full run of its own. Clients must see the state at the restore point, and all other
 * checks apply as before.
 */
#include <inttypes.h>

#include "bolt/bolt.h"
#include "backup/datadir/restore.h"
#include "schema/schema.h"
#include "sim/world/disk.h"
#include "sim/run.h"

#define FILE_NAME "snapshot.db"

enum { BUMP = 1000000, FILE_MODE = 0600 };

static int write_snapshot_file(struct env_disk *disk, struct slice bytes)
{
    struct env_file *f;
    int err = disk->ops->open(disk, FILE_NAME, ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE,
                              FILE_MODE, &f);
    if (err == 0) {
        err = f->ops->write_at(f, &bytes, 1, 0);
        f->ops->close(f);
    }
    return err;
}

/* Returns false if the file cannot be read. */
static bool read_boot_state(struct env_disk *disk, const char *path, struct schema_boot *out)
{
    struct bolt_tx *tx;
    *out = (struct schema_boot){0};
    if (bolt_open_readonly(disk, path, NULL, &tx) != 0) {
        return false;
    }
    int err = schema_boot_load(tx, out);
    bolt_close_readonly(tx);
    return err == 0;
}

/* Returns the snapshot's applied index, or 0 if it cannot be read. */
static raft_index snapshot_index(struct env_disk *disk)
{
    struct schema_boot boot;
    raft_index index = read_boot_state(disk, FILE_NAME, &boot) ? boot.consistent_index : 0;
    schema_boot_deinit(&boot);
    return index;
}

/* The snapshot may omit trailing entries that changed nothing. */
static bool is_complete(const struct run *from, raft_index index)
{
    const struct model *m = from->model;
    raft_index applied = from->snapshot_applied;
    return index > 0 && index <= model_index(m) &&
           (index >= applied ||
            (model_rev_at(m, index) == model_rev_at(m, applied) &&
             model_compact_rev_at(m, index) == model_compact_rev_at(m, applied) &&
             auth_model_at(model_auth(m), index) == auth_model_at(model_auth(m), applied)));
}

/* Initializes the new model with the old cluster's entries up to `index`. */
static void replay_history(struct run *r, const struct run *from, raft_index index)
{
    for (raft_index i = 1; i <= index; i++) {
        bool is_ok = model_apply(r->model, state_checker_entry(from, i));
        ensure(is_ok);
    }
    memcpy(r->passwords, from->passwords, sizeof(r->passwords));
}

static void history_restart(struct run *r, int64_t bump)
{
    r->bump = bump;
    model_restart(r->model, r->o.members, bump);
    state_checker_restart(r, r->o.members);
}

static struct run *next_generation(const struct run *from, FILE *out)
{
    struct run_options o = from->o;
    o.generation++;
    o.saves_snapshots = false;
    struct run *r = run_create(&o, out);
    r->trace_hash = from->trace_hash;
    return r;
}

struct run *restore_begin(struct run *from, FILE *out)
{
    if (!from->o.saves_snapshots || from->snapshot.len == 0) {
        return NULL;
    }
    struct run *r = next_generation(from, out);
    buf_append_slice(&r->snapshot, buf_slice(&from->snapshot));
    struct env_disk *disk = sim_host_env(r->control)->disk;
    raft_index index =
        write_snapshot_file(disk, buf_slice(&r->snapshot)) == 0 ? snapshot_index(disk) : 0;
    trace(r, "restore a snapshot of index %" PRIu64, index);
    if (!is_complete(from, index)) {
        run_fail(r,
                 "snapshot misses applied entries: it has index %" PRIu64 ", %" PRIu64
                 " was applied when it was requested",
                 index, from->snapshot_applied);
    } else {
        replay_history(r, from, index);
        history_restart(r, run_chance(r, 50) ? BUMP : 0);
    }
    return r;
}

static void restore_snapshot_of(struct run_slot *s)
{
    struct run *r = s->run;
    struct buf reason = BUF_INIT;
    struct sim_disk *disk = sim_host_disk(s->host);
    const struct restore_conf conf = {
        .disk = sim_disk_env(disk),
        .file = FILE_NAME,
        .name = s->name,
        .initial_cluster = r->initial,
        .initial_cluster_token = "restored",
        .initial_advertise_peer_urls = s->peer_url,
        .data_dir = "d",
        .wal_dir = "",
        .bump_revision = (uint64_t)r->bump,
        .is_mark_compacted = r->bump > 0,
    };
    int err = write_snapshot_file(conf.disk, buf_slice(&r->snapshot));
    if (err == 0) {
        err = restore_snapshot(&conf, &reason);
    }
    if (err != 0) {
        run_fail(r, "cannot restore the snapshot: %s", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    /* The restore reported success, so its result must survive a power cut. */
    sim_disk_crash(disk, (enum sim_crash_policy)prng_below(&r->prng, SIM_CRASH_POLICIES_COUNT),
                   prng_next(&r->prng));
    s->has_started = true;
}

void restore_member(struct run_slot *s)
{
    if (s->run->snapshot.len > 0) {
        restore_snapshot_of(s);
    }
}
