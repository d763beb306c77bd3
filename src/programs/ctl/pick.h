/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/pick: which of several endpoints a command takes that is about one member alone and can
 * do with any: it asks all at once how they are.
 *
 * Ownership   struct ctl_pick lives in the command; ctl_pick_deinit gives the clients back.
 * Thread      main.
 * Failure     who does not answer is left out, with a line on stderr.
 */
#ifndef CTL_PICK_H
#define CTL_PICK_H

#include "ctl/ctl.h"

/* The better first. */
enum ctl_fitness {
    CTL_FOLLOWER, /* the leader has enough to do */
    CTL_LEADER,
    CTL_BEHIND,    /* a learner, or a follower that has much to catch up with */
    CTL_UNTRUSTED, /* has no leader, so that its data may be old, or is said to be corrupt */
    CTL_SILENT,    /* no answer */
};

struct ctl_picked {
    const char *endpoint;
    struct client *client; /* of this endpoint alone, logged in; NULL when that failed */
    enum ctl_fitness fitness;
    /* While asking: */
    struct ctl_pick *all;
    struct buf error;
    bool has_status;
    bool is_corrupt;
    uint64_t applied;
};

struct ctl_pick {
    struct ctl *c;
    struct ctl_picked *rows; /* the best first, count of them answered */
    size_t count;
    size_t row_count;
    size_t asked; /* and not over yet */
};

/* Asks the endpoints of the cluster (settings done).  Takes --command-timeout at most for those
 * that are silent.  0, or exit status 1 with fail set when nobody answers. */
MUST_USE int ctl_pick_init(struct ctl_pick *p, struct ctl *c);
void ctl_pick_deinit(struct ctl_pick *p);
/* A status tells of this alarm of this member.  Its errors read "memberID:123 alarm:CORRUPT", with
 * one blank or two. */
bool ctl_has_alarm(const Etcdserverpb__StatusResponse *st, uint64_t member, const char *alarm);
/* "follower" */
const char *ctl_fitness_text(enum ctl_fitness f);

#endif
