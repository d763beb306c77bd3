/* SPDX-License-Identifier: Apache-2.0
 *
 * `cairnctl restore`, `restore --cancel` and `rejoin`. They run beside the server of a machine with
 * --join, with its settings and as its user. cairnctl and the simulator both call them.
 *
 * Each function may be killed at any point, and resumes when it is called again. It returns 0, or
 * ERR_* with the cause and the next step in `error`, which must be empty.
 *
 * Invariants, all asserted:
 * - M1: Markers are written only under the lock, and never in a dry run.
 * - M2: The coordinator marks itself only after its source is verified and confirmed.
 * - M3: The source becomes final only when every machine that is not excluded is marked.
 * - M4: It commits only a staged member, whose start revision is above all that it has seen and is
 *   recorded on every marked machine.
 * - M5: Only an undecided restore is committed or canceled, and only by its coordinator.
 *
 * Thread: main, outside any callback. The calls run the event loop.
 * See docs/internals/restore.md; sim/scenarios/two_clusters.c.
 */
#ifndef RESTORE_MANUAL_RESTORE_H
#define RESTORE_MANUAL_RESTORE_H

#include "backup/datadir/offline_member.h"
#include "startup/startup.h"

enum restore_source { RESTORE_FROM_SNAPSHOT, RESTORE_FROM_BACKUP, RESTORE_FROM_DISK };

enum restore_question {
    RESTORE_ASK_START,
    RESTORE_ASK_QUORUM,  /* the excluded machines could run the old cluster */
    RESTORE_ASK_OLDER,   /* the source is not the newest data */
    RESTORE_ASK_DISCARD, /* this machine's member has its data only in open files */
    RESTORE_ASK_RESUME,  /* the same arguments have already committed a restore */
    RESTORE_QUESTIONS,
};

/* All pointers are borrowed for the call. Unset strings are "". Callbacks receive member.arg. */
struct manual_restore_options {
    /* Its on_status prints a line. The functions that open a member are ignored. */
    struct startup_options member;
    const char *without; /* comma-separated names or peer URLs of lost machines */
    uint64_t wait_ms;    /* limit of each wait for other machines */
    /* Starts this machine's server, unless it runs. Need not wait for it. */
    int (*start)(void *arg, struct buf *error);
    /* Asks a question, after the facts were printed. Returns 0 for yes, ERR_REJECTED for no, and
     * another error if there is no answer. */
    int (*confirm)(void *arg, enum restore_question question, struct buf *error);

    /* Only for manual_restore_run. */
    /* Asks which of the printed timelines to restore. Returns 0 and a number above 0, or an error. */
    int (*ask_timeline)(void *arg, uint32_t *out, struct buf *error);
    enum restore_source source;
    const char *path; /* of the snapshot; or of a data directory, if not the member's own */
    struct env_file *snapshot; /* NULL: it comes from read_input */
    restore_read_fn *read_input;
    /* A backup other than the member's own, with its keys; NULL: none. It is only read. */
    struct objstore *other_store;
    const struct backup_trust *other_trust;
    struct backup_target target;
    uint32_t timeline;         /* 0: automatic */
    const struct cms_key *key; /* may be NULL */
    uint64_t request_hash;     /* equal for a repeated command, and only for that */
    bool only_resumes;         /* fail instead of beginning a restore */
    bool skips_hash_check, drops_leases, is_dry_run;
    bool allows_plaintext, allows_unauthenticated;
    int64_t start_revision;                                  /* of the new cluster; 0: automatic */
    offline_clone_fn *clone;                                 /* may be NULL */
    int (*disk_free)(const char *path, uint64_t *out_bytes); /* as in struct backup_fetch */
};

/* Coordinates a restore, until all machines vote in the new cluster. */
MUST_USE int manual_restore_run(const struct manual_restore_options *o, struct buf *error);
/* Cancels the restore that this machine coordinates, unless it is committed. */
MUST_USE int manual_restore_cancel(const struct manual_restore_options *o, struct buf *error);
/* Marks this machine for the restore `cluster_id`. Waits for its vote only if that cluster runs. */
MUST_USE int manual_restore_rejoin(const struct manual_restore_options *o, uint64_t cluster_id,
                                   struct buf *error);

#endif
