/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/rollcall: empty machines of a lost cluster agree, without a leader, on one new cluster.
 *
 * Problem     Who comes up without data may be new, may have lost only its own disk, or may be one
 *             of a cluster that is gone.  Taken for the wrong one it begins a second history beside
 *             a living one, forgets votes that it gave, or starts empty beside a backup.
 * Design      Two questions, each answered by a function of what was seen.
 *
 *             rollcall_first, before anything is touched: an ordinary first start, a restore, or
 *             neither.  Whoever lives decides; the store only where nobody does.
 *
 *             rollcall_judge, with the restored member waiting beside its place: go, when every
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
 * Limits      ROLLCALL_PAGE_BYTES_MAX, ROLLCALL_MEMBERS_MAX.
 * See         test/unit/backup/rollcall_test.c, test/fuzz/rollcall_fuzz.c
 */
#ifndef BACKUP_ROLLCALL_H
#define BACKUP_ROLLCALL_H

#include "backup/timeline.h"

enum { ROLLCALL_PAGE_BYTES_MAX = 64 << 10, ROLLCALL_MEMBERS_MAX = 64 };

/* ---- the first question ---- */

enum rollcall_setting { ROLLCALL_ASK, ROLLCALL_NONE, ROLLCALL_RESTORE };

enum rollcall_store {
    ROLLCALL_STORE_EMPTY,
    ROLLCALL_STORE_FULL,     /* has a recovery point */
    ROLLCALL_STORE_AWAY,     /* cannot be read */
    ROLLCALL_STORE_UNUSABLE, /* has objects, but no recovery point */
};

/* What a living member says of the cluster and of this machine. */
struct rollcall_living {
    const char *url;     /* who answered; NULL: nobody lives */
    uint64_t cluster_id; /* its own */
    uint64_t member_id;  /* who has our peer URLs there; 0: nobody */
    bool is_named;       /* he has a name: was in it from the beginning, or has been started */
    bool is_published;   /* he has client URLs: has served */
    bool is_serving;     /* some member has client URLs, so the cluster has had a quorum */
};

struct rollcall_start {
    enum rollcall_setting setting;
    enum rollcall_store store;
    const char *store_url;
    const char *store_why; /* AWAY: the error; UNUSABLE: the name of an object */
    const char *newest;    /* FULL: its newest point, in words */
    struct rollcall_living living;
    const char *restoring_url; /* of a peer that is restoring; NULL: none */
    uint64_t cluster_id;       /* that the flags make */
    bool is_existing;          /* --initial-cluster-state=existing */
    const char *name;
    const char *peer_urls; /* with commas */
};

enum rollcall_way { ROLLCALL_START, ROLLCALL_RESTORES, ROLLCALL_STOP };

/* STOP: *why says what is wrong and what to do. */
enum rollcall_way rollcall_first(const struct rollcall_start *s, struct buf *why);

/* ---- the roll call ---- */

/* What a machine waits for. */
struct rollcall_plan {
    uint64_t cluster_id; /* of the new cluster; 0: not known yet */
    int64_t revision;
    int64_t time_s;
    struct slice members; /* as --initial-cluster has them */
    /* restore_state_hash, or 0.  If set, it is compared instead of time_s, which keeps advancing
     * while the source of a clone is idle. */
    uint64_t state_hash;
};

enum rollcall_state {
    ROLLCALL_SILENT,
    ROLLCALL_CLOSED, /* restores, but does not take us for a member */
    ROLLCALL_WAITS,  /* restores, or has restored, and is not a member yet */
    ROLLCALL_LIVES,  /* is a member: plan.cluster_id */
};

struct rollcall_other {
    const char *name;
    const char *url;
    bool is_left_out; /* --restore-without names it */
    enum rollcall_state state;
    bool has_served_us; /* LIVES: this machine has been a member there already */
    struct rollcall_plan plan;
    uint64_t done; /* objects read, of so many */
    uint64_t of;
};

struct rollcall {
    struct rollcall_plan plan; /* ours, on the disk */
    const struct rollcall_other *others;
    size_t count;
    uint64_t quiet_ms; /* nothing new came into the old cluster's life for so long */
    uint64_t quiet_min_ms;
};

enum rollcall_word { ROLLCALL_WAIT, ROLLCALL_GO, ROLLCALL_REFUSE };

/* WAIT, REFUSE: *say is the sentence, with whom it is about and what ends it. */
enum rollcall_word rollcall_judge(const struct rollcall *r, struct buf *say);

/* The newest point was wanted, and the old cluster has written since, or the store showed less than
 * it had: it must be made anew.  made_from, end: of that life, before it was read and now. */
bool rollcall_is_outdated(const struct rollcall_plan *p, const struct backup_end *made_from,
                          const struct backup_end *end);

/* Returns true if every machine that is not left out has a plan, and the plans differ.  No machine
 * can start in that state, so it is safe to replace the local plan. */
bool rollcall_is_split(const struct rollcall *r);

/* Returns the plan with the newest recovery point among the waiting machines, or NULL if none is
 * newer than the local plan. */
const struct rollcall_plan *rollcall_newer_plan(const struct rollcall *r);

/* ---- the page ---- */

/* Also the file in which a plan outlives a start. */
struct rollcall_page {
    struct slice name;
    struct slice asked; /* the settings that it comes from */
    uint32_t life;
    struct rollcall_plan plan;
    uint64_t done;
    uint64_t of;
    uint64_t fence;   /* first revision of the new cluster; 0 in plans of version 0.2.0 */
    uint64_t attempt; /* for the reservation (backup/reservation.h) */
};

void rollcall_page_write(const struct rollcall_page *p, struct buf *out);
/* Slices into text.  ERR_MALFORMED. */
MUST_USE int rollcall_page_read(struct slice text, struct rollcall_page *out);

/* What the ids of the restored cluster are made of: the same by hand and by itself. */
void rollcall_point_text(struct backup_life life, int64_t revision, int64_t fence, struct buf *out);

#endif
