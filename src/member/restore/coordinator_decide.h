/* SPDX-License-Identifier: Apache-2.0
 *
 * The decision of the machine that coordinates a restore: its next step toward the commit.
 *
 * Thread: any. No I/O. See docs/internals/restore.md; test/unit/startup/decide_test.c.
 */
#ifndef RESTORE_COORDINATOR_DECIDE_H
#define RESTORE_COORDINATOR_DECIDE_H

#include <stdbool.h>

struct coordinator_facts {
    /* What this run of the command has done. */
    bool is_verified, is_confirmed, is_resolved, is_staged;
    bool lacks_newest_data; /* and the administrator has not accepted that */

    /* The machines, valid only if is_observed. */
    bool is_observed;
    bool has_competitor;
    bool is_excluded_serving;
    bool excludes_quorum;      /* and the administrator has not accepted that */
    bool is_marker_current;    /* this machine's marker is written, with all that the others need */
    bool are_all_marked;       /* all that are not excluded report the marker, including this one */
    bool is_revision_too_low;  /* a machine knows revisions that the chosen one does not exceed */
    bool is_revision_recorded; /* in all those markers */
};

enum coordinator_step {
    COORDINATOR_OBSERVE,
    COORDINATOR_REFUSE,
    COORDINATOR_VERIFY,
    COORDINATOR_ASK_START,
    COORDINATOR_ASK_QUORUM,
    COORDINATOR_ASK_OLDER,
    COORDINATOR_MARK,
    COORDINATOR_WAIT,
    COORDINATOR_RESOLVE, /* read the source as it is after the last write */
    COORDINATOR_STAGE,   /* choose the first revision, and build the member */
    COORDINATOR_COMMIT,
};

/* Returns the next step. */
enum coordinator_step coordinator_decide(const struct coordinator_facts *f);

#endif
