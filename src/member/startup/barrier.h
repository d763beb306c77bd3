/* SPDX-License-Identifier: Apache-2.0
 *
 * The barrier by which empty machines agree on one restored or new cluster, without a leader.
 *
 * A staged member may start when every other machine waits with the same plan. It may also start as
 * soon as one peer runs in the planned cluster, because that peer has seen all machines wait.
 *
 * Each machine publishes its plan at the endpoint /cairn/restore (membership/barrier_status.h).
 *
 * Invariants:
 * - I1: A plan is on disk before it is published, and is removed when the member is activated. A
 *   machine that has no plan while the new cluster runs, or that has already served in it, has lost
 *   its disk again. A Raft ID therefore starts only once.
 * - I2: No machine starts while a member of another cluster responds, or while the old cluster may
 *   still upload.
 *
 * Thread: any. No I/O.
 * See test/unit/startup/barrier_test.c, test/fuzz/restore_barrier_fuzz.c.
 */
#ifndef STARTUP_BARRIER_H
#define STARTUP_BARRIER_H

#include "backup/repository/types.h"
#include "membership/barrier_status.h"

enum { BARRIER_MEMBERS_MAX = 64 };

enum restore_barrier_peer_state {
    BARRIER_PEER_UNREACHABLE,
    BARRIER_PEER_FORBIDDEN, /* is restoring, but does not accept this machine as a member */
    BARRIER_PEER_WAITING,   /* is restoring or has staged its plan, and has not started */
    BARRIER_PEER_RUNNING,   /* is a running member of plan.cluster_id */
    BARRIER_PEER_MARKED,    /* takes part in a `cairnctl restore` */
};

/* What a machine must answer before the member may start. */
enum restore_barrier_role {
    BARRIER_ROLE_PLANNED, /* a member of the plan: the same plan */
    BARRIER_ROLE_LISTED,  /* only in --join: that it has no data */
    BARRIER_ROLE_OTHER,   /* in --restore-without, or only in --initial-cluster: nothing */
};

struct restore_barrier_peer {
    const char *name;
    const char *url;
    enum restore_barrier_role role;
    enum restore_barrier_peer_state state;
    bool has_seen_us_serve; /* RUNNING: this machine has already served in that cluster */
    struct restore_barrier_plan plan;
    uint64_t objects_done; /* download progress */
    uint64_t objects_total;
};

struct restore_barrier {
    struct restore_barrier_plan plan; /* the local plan, which is on disk */
    const struct restore_barrier_peer *peers;
    size_t count;
    uint64_t quiet_ms; /* time for which the old cluster has uploaded nothing */
    /* Required quiet_ms before the member may start. */
    uint64_t quiet_min_ms;
};

enum restore_barrier_decision { BARRIER_WAIT, BARRIER_PROCEED, BARRIER_REFUSE };

/* Decides whether the staged member may start. `error` must be empty. For BARRIER_WAIT and
 * BARRIER_REFUSE it receives the peers concerned and the remedy. */
enum restore_barrier_decision restore_barrier_evaluate(const struct restore_barrier *r,
                                                       struct buf *error);

/* Returns true if a plan for `latest` must be rebuilt, because the old cluster has uploaded since
 * or the listing was incomplete. `end_at_download` and `end` describe the timeline before the
 * download and now. */
bool restore_barrier_is_outdated(const struct restore_barrier_plan *p,
                                 const struct backup_timeline_info *end_at_download,
                                 const struct backup_timeline_info *end);

/* Returns true if every planned machine has a plan, and the plans differ. No machine
 * can start in that state, so it is safe to replace the local plan. */
bool restore_barrier_is_split(const struct restore_barrier *r);

/* Returns the plan with the newest recovery point among the waiting machines, or NULL if none is
 * newer than the local plan. */
const struct restore_barrier_plan *restore_barrier_newer_plan(const struct restore_barrier *r);

#endif
