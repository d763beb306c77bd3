/* SPDX-License-Identifier: Apache-2.0
 *
 * The status that a machine without data publishes on its peer port. Other empty machines read it
 * to agree on a new cluster, and the leader reads it before it admits the machine.
 *
 * The HTTP status 200 means "I am empty". A running member and a machine with a restore marker
 * respond with MACHINE_STATUS_NOT_EMPTY.
 *
 * Thread: any. See test/unit/startup/machine_status_test.c, test/fuzz/machine_status_fuzz.c.
 */
#ifndef MEMBERSHIP_MACHINE_STATUS_H
#define MEMBERSHIP_MACHINE_STATUS_H

#include "membership/member.h"

#define MACHINE_STATUS_PATH "/cairn/restore"

enum { MACHINE_STATUS_BYTES_MAX = 64 << 10, MACHINE_STATUS_NOT_EMPTY = 409 };

/* The cluster that a machine has staged and waits for. */
struct bootstrap_plan {
    uint64_t cluster_id;  /* of the new cluster; 0: not known yet */
    struct slice members; /* in the format of --initial-cluster */
};

/* How far the data of a machine reaches. cluster_id is 0 if it has none, or cannot read all of it. */
struct restore_position {
    uint64_t cluster_id;
    uint64_t revision;     /* of its database */
    uint64_t unapplied;    /* log entries after that revision */
    uint64_t term, index;  /* of its last log entry; 0 while it runs */
    uint64_t auth_version; /* backup_auth_version of its database; 0: unknown */
};

/* The room for a restored member in a data directory. */
struct restore_space {
    uint64_t free_bytes;
    uint64_t overhead_bytes; /* needed beside the database; 0: the free space is unknown */
};

/* The facts that decide whether a machine can take part in a restore. */
struct restore_machine {
    struct slice data_dir;  /* absolute, without links */
    struct slice join_list; /* in the format of --initial-cluster; empty without --join */
    bool has_standby_source;
    uint64_t quota_bytes; /* of a new member there; UINT64_MAX: none */
    struct restore_space space;
};

/* Returns false for a server of version 0.4.0. While its member runs, it also ignores a new marker. */
static inline bool restore_machine_is_reported(const struct restore_machine *m)
{
    return m->data_dir.len > 0;
}

/* The body of /cairn/restore. The same text is the plan file, which survives a restart. */
struct machine_status {
    struct slice name;
    struct bootstrap_plan plan;
    uint64_t request_nonce; /* of the machine's pending request for /cairn/join; 0: none */
    /* For a bootstrap (startup/bootstrap.c). Until the machine has staged a cluster,
     * plan.members is its list. */
    uint64_t nonce;       /* of the waiting process; 0 in an unattended restore of 0.4.0 */
    struct slice token;   /* of the staged new cluster; empty: none */
    struct slice problem; /* why the machine must not be part of a new cluster; empty: it may */
    struct slice markers; /* backup/datadir/marker.h */
    /* With MACHINE_STATUS_NOT_EMPTY. plan.members is the list of a marked machine. */
    bool is_marked; /* a marker keeps its member from running */
    bool has_data;
    bool has_lost_files; /* its data exists only until its process ends */
    struct restore_position position;
    struct slice voters, learners; /* from machine_status_members_append */
    struct restore_machine machine;
    /* Only if `machine` is reported. */
    struct slice replacement;        /* backup/datadir/replacement.h */
    bool is_replaced;                /* that record has stopped its member */
    bool is_unusable;                /* its member cannot run on its data */
    bool accepts_writes;             /* its member has a leader, and no CORRUPT alarm */
    uint64_t member_id, leased_keys; /* of its running member */
};

/* Appends the members that have a name, each as NAME=URL, separated by commas. */
void machine_status_members_append(const struct membership *members, struct buf *voters,
                                   struct buf *learners);

/* Appends the status as lines of the form "key value". */
void machine_status_encode(const struct machine_status *p, struct buf *out);
/* Parses a status and skips unknown keys. The slices of *out borrow from `text`. Returns 0 or
 * ERR_MALFORMED. */
MUST_USE int machine_status_decode(struct slice text, struct machine_status *out);

#endif
