/* SPDX-License-Identifier: Apache-2.0
 *
 * The decisions by which the empty machines of a lost cluster agree on one restored cluster,
 * without a leader.
 *
 * A machine that starts without data may be new, may have lost only its own disk, or may belong to
 * a cluster that is gone. A wrong guess starts a second history next to a running cluster, forgets
 * Raft votes, or starts empty although a backup exists. Two pure functions decide from what the
 * machine has observed:
 *
 * - restore_startup_decide runs before anything is changed. It chooses a normal start, a restore,
 *   or an exit. A running peer takes precedence over the repository's content.
 * - restore_barrier_evaluate runs while the restored data directory is staged. The member may start
 *   when every other machine waits with the same plan. It may also start as soon as one peer runs
 *   in the restored cluster, because that peer has seen all machines wait.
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
 * See test/unit/backup/restore_barrier_test.c, test/fuzz/restore_barrier_fuzz.c.
 */
#ifndef BACKUP_AUTO_RESTORE_RESTORE_BARRIER_H
#define BACKUP_AUTO_RESTORE_RESTORE_BARRIER_H

#include "backup/repository/types.h"
#include "membership/barrier_status.h"

enum { BARRIER_MEMBERS_MAX = 64 };

/* ---- the startup decision ---- */

/* Precedes any advice to restore when a machine that is set to join reaches no member. */
#define RESTORE_JOIN_ADVICE                                                                        \
    "This member is set to join a running cluster, so first check that it can reach the peer "     \
    "URLs in --initial-cluster"

/* The value of --restore: `ask` (refuse to start next to a backup), `none`, or a recovery
 * target. */
enum restore_mode { RESTORE_MODE_REFUSE, RESTORE_MODE_NONE, RESTORE_MODE_RESTORE };

enum restore_repo_state {
    RESTORE_REPO_EMPTY,
    RESTORE_REPO_HAS_BACKUP,  /* has a recovery point */
    RESTORE_REPO_UNREACHABLE, /* cannot be read */
    RESTORE_REPO_UNUSABLE,    /* has objects, but no recovery point */
};

/* What a running member reports about its cluster and about this machine. */
struct restore_live_peer {
    const char *url;            /* of the responding member; NULL: none is running */
    uint64_t cluster_id;        /* of the responding member */
    uint64_t member_id;         /* its member with our peer URLs; 0: none */
    bool is_started;            /* that member has a name: it is an initial member or has started */
    bool is_learner;            /* that member is a learner */
    bool is_published;          /* that member has client URLs, so it has served */
    bool is_serving;            /* some member has client URLs, so the cluster has had a quorum */
    const char *added_settings; /* from join_added_settings; NULL: `member add` has not named us */
};

/* The inputs of the startup decision. All pointers are borrowed. */
struct restore_startup {
    enum restore_mode mode;
    enum restore_repo_state repo_state;
    const char *repo_url;
    const char *repo_detail; /* UNREACHABLE: the error; UNUSABLE: the name of an object */
    const char *newest;      /* HAS_BACKUP: description of the newest recovery point */
    struct restore_live_peer live_peer;
    const char *restoring_url; /* of a peer that is restoring; NULL: none */
    uint64_t cluster_id;       /* derived from this machine's flags */
    bool is_existing;          /* --initial-cluster-state=existing */
    const char *name;
    const char *peer_urls; /* comma-separated */
};

enum restore_action { RESTORE_ACTION_START, RESTORE_ACTION_RESTORE, RESTORE_ACTION_EXIT };

/* Decides how a machine without data starts. For RESTORE_ACTION_EXIT, the problem and its remedy
 * are appended to `error`. */
enum restore_action restore_startup_decide(const struct restore_startup *s, struct buf *error);

/* ---- the barrier ---- */

enum restore_barrier_peer_state {
    BARRIER_PEER_UNREACHABLE,
    BARRIER_PEER_FORBIDDEN, /* is restoring, but does not accept this machine as a member */
    BARRIER_PEER_WAITING,   /* is restoring or has staged its plan, and has not started */
    BARRIER_PEER_RUNNING,   /* is a running member of plan.cluster_id */
};

struct restore_barrier_peer {
    const char *name;
    const char *url;
    bool is_excluded; /* listed in --restore-without */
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

/* Returns true if every machine that is not excluded has a plan, and the plans differ. No machine
 * can start in that state, so it is safe to replace the local plan. */
bool restore_barrier_is_split(const struct restore_barrier *r);

/* Returns the plan with the newest recovery point among the waiting machines, or NULL if none is
 * newer than the local plan. */
const struct restore_barrier_plan *restore_barrier_newer_plan(const struct restore_barrier *r);

#endif
