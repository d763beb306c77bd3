/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/endpoint_select: which of several endpoints a command takes that is about one member alone and can
 * do with any: it asks all at once how they are.
 *
 * Ownership   struct ctl_endpoint_selector lives in the command; ctl_endpoint_selector_deinit gives the clients back.
 * Thread      main.
 * Failure     who does not answer is left out, with a line on stderr.
 */
#ifndef CTL_ENDPOINT_SELECT_H
#define CTL_ENDPOINT_SELECT_H

#include "ctl/ctl.h"

/* The better first. */
enum ctl_endpoint_rank {
    CTL_RANK_FOLLOWER, /* the leader has enough to do */
    CTL_RANK_LEADER,
    CTL_RANK_LAGGING,     /* a learner, or a follower that has much to catch up with */
    CTL_RANK_UNTRUSTED,   /* has no leader, so that its data may be old, or is said to be corrupt */
    CTL_RANK_UNREACHABLE, /* no answer */
};

struct ctl_candidate {
    const char *endpoint;
    struct client *client; /* of this endpoint alone, logged in; NULL when that failed */
    enum ctl_endpoint_rank rank;
    /* While asking: */
    struct ctl_endpoint_selector *selector;
    struct buf error;
    bool has_status;
    bool is_corrupt;
    uint64_t applied;
};

struct ctl_endpoint_selector {
    struct ctl *c;
    struct ctl_candidate *rows; /* the best first, count of them answered */
    size_t count;
    size_t row_count;
    size_t in_flight; /* and not over yet */
};

/* Asks the endpoints of the cluster (settings done).  Takes --command-timeout at most for those
 * that are silent.  0, or exit status 1 with fail set when nobody answers. */
MUST_USE int ctl_endpoint_select(struct ctl_endpoint_selector *p, struct ctl *c);
void ctl_endpoint_selector_deinit(struct ctl_endpoint_selector *p);
/* A status tells of this alarm of this member.  Its errors read "memberID:123 alarm:CORRUPT", with
 * one blank or two. */
bool ctl_has_alarm(const Etcdserverpb__StatusResponse *st, uint64_t member, const char *alarm);
/* "follower" */
const char *ctl_endpoint_rank_text(enum ctl_endpoint_rank rank);

#endif
