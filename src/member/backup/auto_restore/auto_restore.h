/* SPDX-License-Identifier: Apache-2.0
 *
 * Automatic restore (disaster recovery): decides whether a machine without data starts normally,
 * restores a backup, or must not start.
 *
 * After a disaster all machines start empty, in any order, without an operator. On every other day
 * the same settings must do no harm. Call auto_restore_is_needed before opening the member, and
 * auto_restore_run if it returns true. The decisions are in backup/auto_restore/restore_barrier.h,
 * and the staging directory is in backup/restore/staging.h.
 *
 * Invariants:
 * - I1: If a restore is requested, no new empty cluster is created, except by an administrator's
 *   bootstrap request while the repository is readable and empty.
 * - I2: The staged directory is activated only after its reservation is written
 *   (backup/recovery/reservation.c), unless the operator chose the start revision. A restore that
 *   fails or is still waiting reserves nothing.
 *
 * See docs/how-to/restore-lost-cluster.md; test/e2e/auto_restore_test.py,
 * test/e2e/restore_guard_test.py,
 * sim/disaster_recovery.c.
 */
#ifndef BACKUP_AUTO_RESTORE_AUTO_RESTORE_H
#define BACKUP_AUTO_RESTORE_AUTO_RESTORE_H

#include "node/node.h"
#include "backup/recovery/fetch.h"
#include "backup/restore/staging.h"

/* All pointers are borrowed for the call.  Unset strings are "". */
struct auto_restore_options {
    const struct node_config *config; /* of the future member: env, name, listeners, TLS */
    const struct strv *peer_urls;     /* --initial-advertise-peer-urls */
    struct restore_staging staging;   /* the member's directories */

    /* How to read the repository to restore from; `store` is NULL if none is configured. `wait`
     * must have all three functions. auto_restore_run sets key, on_progress and arg in its own
     * copy. */
    struct backup_fetch source;
    bool has_restore_from; /* the new members are those of --initial-cluster */
    bool is_clone;         /* the source is not --backup-to, and its cluster may be running */
    struct objstore *destination; /* --backup-to of a clone; otherwise NULL */

    const char *restore;    /* --restore */
    const char *without;    /* --restore-without */
    const char *key_file;   /* --restore-key-file */
    uint64_t abandon;       /* --restore-abandon */
    int64_t start_revision; /* --restore-start-revision */

    /* Each may be NULL.  on_status reports progress at most every 10 s.  is_canceled is polled
     * while waiting for the peers; true ends the call and keeps the staged directory. */
    void (*on_status)(void *arg, const char *text);
    bool (*is_canceled)(void *arg);
    /* For simulations: polled once per second, and true acts like a call of cairnpb.Bootstrap/Start. */
    bool (*is_bootstrap_requested)(void *arg);
    void *arg;
};

struct auto_restore_result {
    bool is_restored;       /* or bootstrapped; false: start as a new or joining member */
    uint64_t cluster_id;    /* if restored or admitted */
    int64_t revision;       /* of the recovery point */
    int64_t start_revision; /* first revision of the restored cluster */
    /* With --join, either is_restored or one of the next two is set. */
    bool has_found_data;                /* the member's data appeared while the machine waited */
    uint64_t member_id;                 /* the leader has admitted the machine under this ID */
    enum compat_version compat_version; /* of the cluster that admitted it */
};

/* Returns true if the member has no data, so that auto_restore_run must be called. Otherwise
 * removes what an earlier restore left in the data directory. With `has_join`, a database without entries and without a WAL is not data. Blocks on the disk. */
bool auto_restore_is_needed(const struct restore_staging *b, bool has_join);

/* Runs the automatic restore. Blocks until all peers agree, without a time limit. With --join it also blocks in the cases in which it would otherwise fail or start a new cluster, until the leader admits the machine (join.c).
 *
 * Returns 0 if the member may start. Otherwise it must not: ERR_EXISTS for a refusal, ERR_CLOSED if
 * canceled, ERR_INVALID for a bad setting, an error of backup_timeline_choose or
 * backup_fetch_point, or the error of the repository, the disk or a listener. `error` describes the
 * remedy. A failed download or build leaves nothing in the data directory.
 *
 * Thread: main, outside any callback. The call runs the event loop, and builds the directory on the
 * worker pool. */
MUST_USE int auto_restore_run(const struct auto_restore_options *options,
                              struct auto_restore_result *out, struct buf *error);

#endif
