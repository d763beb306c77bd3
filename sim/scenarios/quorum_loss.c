/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks recovery from permanent quorum loss.
 *
 * In the middle of the fault phase all members lose power and a minority of the disks is lost.
 * `cairnutl recover` then uses the surviving disk whose last entry has the highest term and index.
 * That disk must yield every committed entry, and the revision that it reports as certain must
 * match the model.
 *
 * The check works on copies of the disks in a separate simulated world, so it does not affect the
 * run.
 *
 * See driver/wal_replay.h and backup/datadir/offline_member.h.
 */
#include <inttypes.h>

#include "driver/wal_replay.h"
#include "backup/datadir/offline_member.h"
#include "sim/world/disk.h"
#include "sim/run.h"

enum { REPLAY_MS = 600000 };

/* The most up-to-date disk found so far. */
struct best {
    struct sim_disk *disk;
    const char *name;
    struct raft_entry_id last;
};

/* After membership changes it is unclear which disks form a majority, so none is dropped. */
static bool has_initial_membership(const struct run *r)
{
    bool is_same = r->slot_count == r->o.members && r->requests_in_flight == 0 && r->change == NULL;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        is_same = is_same && s->is_used && !s->is_joiner && !s->is_removed;
    }
    return is_same;
}

static bool has_no_corruption(const struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_unstartable || r->slots[i].corrupt_file[0] != '\0') {
            return false; /* covered by corruption.c */
        }
    }
    return true;
}

static bool is_better(struct raft_entry_id a, struct raft_entry_id b)
{
    return a.term > b.term || (a.term == b.term && a.index > b.index);
}

/* Takes ownership of `disk`. */
static void consider_disk(struct run *r, struct best *best, struct sim_disk *disk, const char *name)
{
    const struct offline_member_dirs place = {sim_disk_env(disk), "d", ""};
    struct offline_member s;
    struct buf error = BUF_INIT;
    int err = offline_member_open(&place, &s, &error);
    struct raft_entry_id last = s.last;
    offline_member_close(&s);
    /* those two mean that it was never initialized */
    if (err != 0 && err != ERR_NOT_FOUND && err != ERR_INVALID) {
        run_fail(r, "the disk of %s is unreadable: %s", name, buf_cstr(&error));
    }
    buf_deinit(&error);
    if (err == 0 && is_better(last, best->last)) {
        struct sim_disk *old = best->disk;
        *best = (struct best){disk, name, last};
        disk = old;
    }
    if (disk != NULL) {
        sim_disk_destroy(disk);
    }
}

/* ---- WAL replay ---- */

struct loop {
    struct env *sim;
    bool is_over;
};

static bool is_over(void *arg)
{
    return ((struct loop *)arg)->is_over;
}

static void loop_run(void *arg)
{
    struct loop *l = arg;
    bool is_done = sim_run_until(sim_of(l->sim), is_over, l, REPLAY_MS);
    ensure(is_done); /* driver/wal_replay times out earlier */
}

static void loop_stop(void *arg)
{
    ((struct loop *)arg)->is_over = true;
}

static void check_recovered(struct run *r, const struct best *best,
                            const struct wal_replay_result *got)
{
    raft_index committed = model_index(r->model);
    trace(r, "recover from %s: certain to %" PRIu64 ", all to %" PRIu64 " of %" PRIu64, best->name,
          got->committed.index, got->all.index, committed);
    if (got->all.index < committed || got->all.revision < model_rev(r->model)) {
        run_fail(r,
                 "recovery lost committed entries: %s ends at %" PRIu64 " with revision %" PRId64
                 ", committed are %" PRIu64 " and %" PRId64,
                 best->name, got->all.index, got->all.revision, committed, model_rev(r->model));
    } else if (got->committed.index <= committed &&
               got->committed.revision != model_rev_at(r->model, got->committed.index)) {
        run_fail(r, "recovery reports a wrong certain revision %" PRId64 " at %" PRIu64,
                 got->committed.revision, got->committed.index);
    }
}

static void salvage(struct run *r, const struct best *best)
{
    struct buf error = BUF_INIT;
    struct wal_replay_result result;
    struct loop loop = {.sim = sim_env_create(r->o.seed)};
    struct env env = *loop.sim;
    env.disk = sim_disk_env(best->disk);
    const struct wal_replay_config conf = {.env = &env,
                                           .data_dir = "d",
                                           .name = best->name,
                                           .wait = {loop_run, loop_stop, NULL, &loop}};
    int err = wal_replay_run(&conf, &result, &error);
    if (err == 0) {
        check_recovered(r, best, &result);
    } else {
        run_fail(r, "cannot replay the WAL of %s: %s", best->name, buf_cstr(&error));
        buf_deinit(&error);
    }
    sim_env_destroy(loop.sim);
}

void quorum_loss_check(struct run *r)
{
    struct prng prng; /* separate, so that the rest of the run is unaffected */
    struct best best = {.disk = NULL};
    if (!has_no_corruption(r)) {
        return;
    }
    prng_init(&prng, r->o.seed + r->o.generation);
    unsigned lost_disks = has_initial_membership(r) ? (r->o.members - 1) / 2 : 0;
    unsigned first = (unsigned)prng_below(&prng, r->slot_count);
    for (unsigned i = lost_disks; i < r->slot_count && !r->is_failed; i++) {
        const struct run_slot *s = &r->slots[(first + i) % r->slot_count];
        if (s->is_used && s->has_started) {
            struct sim_disk *copy = sim_disk_clone(sim_host_disk(s->host));
            /* An operator would free space on a full disk first. */
            sim_disk_capacity_set(copy, UINT64_MAX);
            sim_disk_crash(copy, (enum sim_crash_policy)prng_below(&prng, SIM_CRASH_POLICIES_COUNT),
                           prng_next(&prng));
            consider_disk(r, &best, copy, s->name);
        }
    }
    if (best.disk != NULL && !r->is_failed) {
        salvage(r, &best);
    }
    if (best.disk != NULL) {
        sim_disk_destroy(best.disk);
    }
}
