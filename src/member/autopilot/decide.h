/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader's decision whether it may admit an empty machine, as a pure function.
 *
 * Thread: any. See docs/internals/join.md; test/unit/autopilot/decide_test.c.
 */
#ifndef AUTOPILOT_DECIDE_H
#define AUTOPILOT_DECIDE_H

#include "membership/member.h"

enum {
    AUTOPILOT_STABLE_MS = 5000, /* a voter counts after it has been connected for this long */
    /* Between two removals of voters, and between two of learners. The second limits the growth of
     * the list of removed IDs if a machine fails at every start. */
    AUTOPILOT_REMOVAL_PAUSE_MS = 30000,
};

/* What the leader knows when it has verified the machine. All pointers are borrowed. */
struct autopilot_facts {
    const struct membership *members;
    const char *name; /* of the empty machine */
    const char *url;  /* its peer URL */
    /* The member that had this URL before the machine was verified; 0: none. */
    uint64_t old_id;
    bool is_old_connected;
    bool is_removal_paused; /* see AUTOPILOT_REMOVAL_PAUSE_MS */
    size_t stable_voters;   /* including the leader */
    size_t max_learners;    /* the lower of the leader's and the machine's limit */
};

/* Returns the member that has the peer URL `url`, or NULL. URLs are compared as text. */
const struct member *autopilot_member_at(const struct membership *members, const char *url);

/* Returns true if the leader may remove old_id, if there is one, and then add the machine as a
 * learner. Otherwise appends the reason and the remedy to `error`. */
bool autopilot_decide(const struct autopilot_facts *f, struct buf *error);

/* Returns true if no member other than `id` is called `name`. Otherwise appends the reason and the
 * remedy to `error`. */
bool autopilot_is_name_free(const struct membership *members, const char *name, uint64_t id,
                            struct buf *error);

#endif
