/* SPDX-License-Identifier: Apache-2.0
 *
 * Disk rollback: a member restarts from an older copy of its disk (a machine image or volume
 * snapshot) and has lost writes that it acknowledged.
 *
 * The run copies all disks, writes more, and then tests two cases:
 * - One member is rolled back. It either reports that and exits, or the leader catches it up. The
 *   others continue and lose nothing.
 * - A majority is rolled back and writes a second history. The witness, the member that still has
 *   the first history, must report the conflict and exit without serving a linearizable read.
 *
 * Invariant: the second history writes only in terms that the first never used. Otherwise two
 * different entries could have the same term and index, and no follower could tell them apart.
 *
 * See docs/how-to/disaster-recovery.md, "Recover from a rolled-back disk".
 */
#include <inttypes.h>

#include "core/internal.h"
#include "sim/world/disk.h"
#include "sim/run.h"

enum { ROUNDS_MAX = 100, PUTS_MAX = 40 };

static void expect(struct run *r, bool (*pred)(struct run *r), const char *what)
{
    if (!r->is_failed && !run_until(r, pred, RUN_HEAL_MS)) {
        run_fail(r, "disk rollback: %s", what);
    }
}

/* Returns true if there is a leader and all members that should run are serving. */
static bool are_ready(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (s->is_used && !s->is_unstartable && s != r->witness && !slot_is_ready(s)) {
            return false;
        }
    }
    return slot_leader(r) != NULL;
}

void disk_rollback_copy(struct run *r)
{
    run_for(r, r->o.duration_ms / 2);
    if (r->is_failed) {
        return;
    }
    faults_end(r);
    expect(r, are_ready, "all members are up when the copies are taken");
    for (unsigned i = 0; i < r->slot_count && !r->is_failed; i++) {
        struct run_slot *s = &r->slots[i];
        s->old_disk = sim_disk_clone(sim_host_disk(s->host));
        sim_disk_crash(s->old_disk,
                       (enum sim_crash_policy)prng_below(&r->prng, SIM_CRASH_POLICIES_COUNT),
                       prng_next(&r->prng));
        trace(r, "%s: its disk is copied at %" PRIu64, s->name, core_applied_index(slot_core(s)));
    }
}

void disk_rollback_free(struct run_slot *s)
{
    if (s->old_disk != NULL) {
        sim_disk_destroy(s->old_disk);
        s->old_disk = NULL;
    }
}

static void roll_back(struct run *r, struct run_slot *s)
{
    trace(r, "%s gets the older copy of its disk", s->name);
    sim_host_disk_set(s->host, sim_disk_clone(s->old_disk));
    state_checker_forget_acks(r, s);
    s->is_rolled_back = true;
    s->is_unstartable = false;
}

bool disk_rollback_on_fatal(struct run_slot *s, const char *text)
{
    if (!s->is_rolled_back) {
        return false;
    }
    s->is_unstartable = true; /* it is not restarted */
    trace(s->run, "%s: %s", s->name, text);
    if (strstr(text, "rolled back to") == NULL) {
        run_fail(s->run, "disk rollback: %s reports the wrong cause: %s", s->name, text);
    }
    return true;
}

/* ---- one member ---- */

static bool is_settled(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (!s->is_unstartable &&
            (!slot_is_ready(s) || core_applied_index(slot_core(s)) != model_index(r->model))) {
            return false;
        }
    }
    return slot_leader(r) != NULL;
}

void disk_rollback_one(struct run *r)
{
    struct run_slot *s = &r->slots[prng_below(&r->prng, r->slot_count)];
    slot_crash(s, false, 1);
    roll_back(r, s);
    expect(r, is_settled, "the member exits or catches up, and the others continue");
    if (!r->is_failed) {
        (void)state_checker_compare(r);
    }
}

/* ---- a majority ---- */

static void put(struct run *r)
{
    admin_put(r, "another history");
    expect(r, admin_is_idle, "a write completes");
}

static raft_term term_of(const struct run_slot *s)
{
    return core_term(slot_core(s));
}

/* Restarts the rolled-back members until their term exceeds `before`, then writes to them. */
static void write_second_history(struct run *r, raft_term before)
{
    for (unsigned round = 0; !r->is_failed; round++) {
        for (unsigned i = 0; i < r->slot_count; i++) {
            if (&r->slots[i] != r->witness && !r->is_failed) {
                slot_start(&r->slots[i]);
            }
        }
        expect(r, are_ready, "the majority elects a leader");
        if (r->is_failed || term_of(slot_leader(r)) > before) {
            break;
        }
        if (round == ROUNDS_MAX) {
            run_fail(r, "disk rollback: no new term in %u elections", round);
        }
        for (unsigned i = 0; i < r->slot_count; i++) {
            if (&r->slots[i] != r->witness) {
                slot_crash(&r->slots[i], false, 1);
            }
        }
    }
    for (uint64_t puts = run_draw(r, 0, PUTS_MAX); puts > 0 && !r->is_failed; puts--) {
        put(r);
    }
}

/* The witness gets linearizable reads for as long as it runs. All of them must fail. */
static void on_read_done(struct run_request *q)
{
    struct run *r = q->run;
    struct run_slot *s = q->slot;
    r->requests_in_flight--;
    if (q->req.err == 0) {
        run_fail(r, "split brain: %s served a linearizable read from another history", s->name);
    }
}

static bool has_witness_failed(struct run *r)
{
    struct run_slot *s = r->witness;
    if (s->member != NULL && !s->has_failed && r->requests_in_flight == 0) {
        r->requests_in_flight++;
        admin_request_submit(admin_request_new(s, CORE_BARRIER, on_read_done));
    }
    return s->is_unstartable && s->member == NULL && r->requests_in_flight == 0;
}

static bool have_ended(struct run *r)
{
    return slots_all_ended(r);
}

void disk_rollback_majority(struct run *r)
{
    raft_term before = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        before = s->acked_term > before ? s->acked_term : before;
        r->witness = s->is_rolled_back ? r->witness : s;
    }
    r->is_forked = true;
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (&r->slots[i] != r->witness) {
            roll_back(r, &r->slots[i]);
        }
    }
    write_second_history(r, before);
    if (!r->is_failed) {
        r->witness->is_rolled_back = true;
        slot_start(r->witness);
    }
    expect(r, has_witness_failed, "the witness reports the conflict");
    for (unsigned i = 0; i < r->slot_count && !r->is_failed; i++) {
        slot_stop(&r->slots[i]);
    }
    expect(r, have_ended, "all members shut down");
}
