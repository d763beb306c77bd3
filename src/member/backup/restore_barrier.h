/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/restore_barrier: empty machines of a lost cluster agree, without a leader, on one new cluster.
 *
 * Problem     Who comes up without data may be new, may have lost only its own disk, or may be one
 *             of a cluster that is gone.  Taken for the wrong one it begins a second history beside
 *             a living one, forgets votes that it gave, or starts empty beside a backup.
 * Design      Two questions, each answered by a function of what was seen.
 *
 *             restore_startup_decide, before anything is touched: an ordinary first start, a restore, or
 *             neither.  Whoever lives decides; the store only where nobody does.
 *
 *             restore_barrier_evaluate, with the restored member waiting beside its place: go, when every
 *             other machine waits for the same cluster or lives in it.  One that has gone is
 *             followed at once: it has seen all of us wait.
 *
 *                 page /cairn/restore of each machine: what it waits for
 *
 * Invariants  I1 a plan is on the disk before it is on the page, and is gone when the member is in
 *             its place: who has none while the new cluster lives, or has served there, has lost
 *             his disk again.  So a raft id begins once.
 *             I2 nobody goes while a member with other data answers, or the old cluster may ship.
 * Thread      any.  No I/O.
 * Limits      BARRIER_STATUS_BYTES_MAX, BARRIER_MEMBERS_MAX.
 * See         test/unit/backup/restore_barrier_test.c, test/fuzz/restore_barrier_fuzz.c
 */
#ifndef BACKUP_RESTORE_BARRIER_H
#define BACKUP_RESTORE_BARRIER_H

#include "backup/timeline.h"

enum { BARRIER_STATUS_BYTES_MAX = 64 << 10, BARRIER_MEMBERS_MAX = 64 };

/* ---- the first question ---- */

enum restore_mode { RESTORE_MODE_REFUSE, RESTORE_MODE_NONE, RESTORE_MODE_RESTORE };

enum restore_repo_state {
    RESTORE_REPO_EMPTY,
    RESTORE_REPO_HAS_BACKUP,  /* has a recovery point */
    RESTORE_REPO_UNREACHABLE, /* cannot be read */
    RESTORE_REPO_UNUSABLE,    /* has objects, but no recovery point */
};

/* What a living member says of the cluster and of this machine. */
struct restore_live_peer {
    const char *url;     /* who answered; NULL: nobody lives */
    uint64_t cluster_id; /* its own */
    uint64_t member_id;  /* who has our peer URLs there; 0: nobody */
    bool is_started;     /* he has a name: was in it from the beginning, or has been started */
    bool is_published;   /* he has client URLs: has served */
    bool is_serving;     /* some member has client URLs, so the cluster has had a quorum */
};

struct restore_startup {
    enum restore_mode mode;
    enum restore_repo_state repo_state;
    const char *repo_url;
    const char *repo_detail; /* AWAY: the error; UNUSABLE: the name of an object */
    const char *newest;      /* FULL: its newest point, in words */
    struct restore_live_peer live_peer;
    const char *restoring_url; /* of a peer that is restoring; NULL: none */
    uint64_t cluster_id;       /* that the flags make */
    bool is_existing;          /* --initial-cluster-state=existing */
    const char *name;
    const char *peer_urls; /* with commas */
};

enum restore_action { RESTORE_ACTION_START, RESTORE_ACTION_RESTORE, RESTORE_ACTION_EXIT };

/* STOP: *why says what is wrong and what to do. */
enum restore_action restore_startup_decide(const struct restore_startup *s, struct buf *why);

/* ---- the roll call ---- */

/* What a machine waits for. */
struct restore_barrier_plan {
    uint64_t cluster_id; /* of the new cluster; 0: not known yet */
    int64_t revision;
    int64_t time_s;
    struct slice members; /* as --initial-cluster has them */
    /* restore_state_hash, or 0.  If set, it is compared instead of time_s, which keeps advancing
     * while the source of a clone is idle. */
    uint64_t state_hash;
};

enum restore_barrier_peer_state {
    BARRIER_PEER_UNREACHABLE,
    BARRIER_PEER_FORBIDDEN, /* restores, but does not take us for a member */
    BARRIER_PEER_WAITING,   /* restores, or has restored, and is not a member yet */
    BARRIER_PEER_RUNNING,   /* is a member: plan.cluster_id */
};

struct restore_barrier_peer {
    const char *name;
    const char *url;
    bool is_excluded; /* --restore-without names it */
    enum restore_barrier_peer_state state;
    bool has_seen_us_serve; /* LIVES: this machine has been a member there already */
    struct restore_barrier_plan plan;
    uint64_t objects_done; /* objects read, of so many */
    uint64_t objects_total;
};

struct restore_barrier {
    struct restore_barrier_plan plan; /* ours, on the disk */
    const struct restore_barrier_peer *peers;
    size_t count;
    uint64_t quiet_ms; /* nothing new came into the old cluster's life for so long */
    uint64_t quiet_min_ms;
};

enum restore_barrier_decision { BARRIER_WAIT, BARRIER_PROCEED, BARRIER_REFUSE };

/* WAIT, REFUSE: *say is the sentence, with whom it is about and what ends it. */
enum restore_barrier_decision restore_barrier_evaluate(const struct restore_barrier *r,
                                                       struct buf *reason);

/* The newest point was wanted, and the old cluster has written since, or the store showed less than
 * it had: it must be made anew.  made_from, end: of that life, before it was read and now. */
bool restore_barrier_is_outdated(const struct restore_barrier_plan *p,
                                 const struct backup_timeline_info *end_at_download,
                                 const struct backup_timeline_info *end);

/* Returns true if every machine that is not left out has a plan, and the plans differ.  No machine
 * can start in that state, so it is safe to replace the local plan. */
bool restore_barrier_is_split(const struct restore_barrier *r);

/* Returns the plan with the newest recovery point among the waiting machines, or NULL if none is
 * newer than the local plan. */
const struct restore_barrier_plan *restore_barrier_newer_plan(const struct restore_barrier *r);

/* ---- the page ---- */

/* Also the file in which a plan outlives a start. */
struct restore_barrier_status {
    struct slice name;
    struct slice settings; /* the settings that it comes from */
    uint32_t timeline;
    struct restore_barrier_plan plan;
    uint64_t objects_done;
    uint64_t objects_total;
    uint64_t start_revision; /* first revision of the new cluster; 0 in plans of version 0.2.0 */
    uint64_t attempt;        /* for the reservation (backup/reservation.h) */
};

void restore_barrier_status_encode(const struct restore_barrier_status *p, struct buf *out);
/* Slices into text.  ERR_MALFORMED. */
MUST_USE int restore_barrier_status_decode(struct slice text, struct restore_barrier_status *out);

/* What the ids of the restored cluster are made of: the same by hand and by itself. */
void restore_barrier_id_seed(struct backup_timeline timeline, int64_t revision,
                             int64_t start_revision, struct buf *out);

#endif
