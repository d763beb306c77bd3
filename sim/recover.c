/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/recover: the quorum is lost for good, in the middle of everything: all lose their power, some
 * disks burn, and `cairnutl recover` goes on with the one of the others whose last entry has the
 * highest term and index.
 *
 * Design      With copies of the disks, in a world of their own: the run does not notice.
 * Invariants  What that disk gives has every entry that was ever committed, and the revision that
 *             is called certain is the one that the model has there.
 * See         driver/salvage.h, restore/survivor.h
 */
#include <inttypes.h>

#include "driver/salvage.h"
#include "restore/survivor.h"
#include "sim/disk.h"
#include "sim/run.h"

enum { SALVAGE_MS = 600000 };

/* The best disk that was looked at. */
struct best {
    struct sim_disk *disk;
    const char *name;
    struct raft_entry_id last;
};

/* Members came and went: which disks are most of a quorum is another question. */
static bool is_as_begun(const struct run *r)
{
    bool is_same = r->slot_count == r->o.members && r->changes_open == 0 && r->change == NULL;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        is_same = is_same && s->is_used && !s->is_joiner && !s->is_removed;
    }
    return is_same;
}

static bool is_sound(const struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_damaged || r->slots[i].rotten[0] != '\0') {
            return false; /* rot.c sees to that */
        }
    }
    return true;
}

static bool is_better(struct raft_entry_id a, struct raft_entry_id b)
{
    return a.term > b.term || (a.term == b.term && a.index > b.index);
}

/* Takes the disk. */
static void disk_look(struct run *r, struct best *best, struct sim_disk *disk, const char *name)
{
    const struct survivor_place place = {sim_disk_env(disk), "d", ""};
    struct survivor s;
    struct buf why = BUF_INIT;
    int err = survivor_open(&place, &s, &why);
    struct raft_entry_id last = s.last;
    survivor_close(&s);
    if (err != 0 && err != ERR_NOT_FOUND && err != ERR_INVALID) { /* those were never begun */
        run_fail(r, "the disk of %s can be looked into: %s", name, buf_cstr(&why));
    }
    buf_deinit(&why);
    if (err == 0 && is_better(last, best->last)) {
        struct sim_disk *old = best->disk;
        *best = (struct best){disk, name, last};
        disk = old;
    }
    if (disk != NULL) {
        sim_disk_destroy(disk);
    }
}

/* ---- salvaging ---- */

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
    bool is_done = sim_run_until(sim_of(l->sim), is_over, l, SALVAGE_MS);
    ensure(is_done); /* driver/salvage gives up before */
}

static void loop_stop(void *arg)
{
    ((struct loop *)arg)->is_over = true;
}

static void judge(struct run *r, const struct best *best, const struct salvage *got)
{
    raft_index committed = model_index(r->model);
    trace(r, "recover from %s: certain to %" PRIu64 ", all to %" PRIu64 " of %" PRIu64, best->name,
          got->certain.index, got->all.index, committed);
    if (got->all.index < committed || got->all.revision < model_rev(r->model)) {
        run_fail(r,
                 "the best disk gives all that was committed: %s ends at %" PRIu64
                 " with revision %" PRId64 ", committed are %" PRIu64 " and %" PRId64,
                 best->name, got->all.index, got->all.revision, committed, model_rev(r->model));
    } else if (got->certain.index <= committed &&
               got->certain.revision != model_rev_at(r->model, got->certain.index)) {
        run_fail(r, "what is certain is what was committed: revision %" PRId64 " at %" PRIu64,
                 got->certain.revision, got->certain.index);
    }
}

static void salvage(struct run *r, const struct best *best)
{
    char text[DRIVER_TEXT_BYTES] = "";
    struct salvage got;
    struct loop loop = {.sim = sim_env_create(r->o.seed)};
    struct env env = *loop.sim;
    env.disk = sim_disk_env(best->disk);
    const struct salvage_conf conf = {.env = &env,
                                      .data_dir = "d",
                                      .name = best->name,
                                      .wait = {loop_run, loop_stop, NULL, &loop}};
    int err = salvage_run(&conf, &got, text);
    if (err == 0) {
        judge(r, best, &got);
    } else {
        run_fail(r, "the log of %s comes into its database: %s", best->name, text);
    }
    sim_env_destroy(loop.sim);
}

void recover_try(struct run *r)
{
    struct prng prng; /* of its own: the run goes on as without it */
    struct best best = {.disk = NULL};
    if (!is_sound(r)) {
        return;
    }
    prng_init(&prng, r->o.seed + r->o.life);
    unsigned burnt = is_as_begun(r) ? (r->o.members - 1) / 2 : 0;
    unsigned first = (unsigned)prng_below(&prng, r->slot_count);
    for (unsigned i = burnt; i < r->slot_count && !r->is_failed; i++) {
        const struct run_slot *s = &r->slots[(first + i) % r->slot_count];
        if (s->is_used && s->has_started) {
            struct sim_disk *copy = sim_disk_clone(sim_host_disk(s->host));
            /* Whoever recovers out of a full disk makes room first. */
            sim_disk_capacity_set(copy, UINT64_MAX);
            sim_disk_crash(copy, (enum sim_crash_policy)prng_below(&prng, SIM_CRASH_POLICIES_COUNT),
                           prng_next(&prng));
            disk_look(r, &best, copy, s->name);
        }
    }
    if (best.disk != NULL && !r->is_failed) {
        salvage(r, &best);
    }
    if (best.disk != NULL) {
        sim_disk_destroy(best.disk);
    }
}
