/* SPDX-License-Identifier: Apache-2.0
 *
 * Ranks the endpoints for a command that can use any single member, such as `snapshot save`. It
 * requests the status of all endpoints in parallel.
 *
 * Thread: main.
 */
#ifndef CTL_ENDPOINT_SELECT_H
#define CTL_ENDPOINT_SELECT_H

#include "ctl/ctl.h"

/* Best first. */
enum ctl_endpoint_rank {
    CTL_RANK_FOLLOWER, /* preferred, to keep load off the leader */
    CTL_RANK_LEADER,
    CTL_RANK_LAGGING,   /* a learner, or a follower that is far behind */
    CTL_RANK_UNTRUSTED, /* has no leader, failed a linearizable read, or has a CORRUPT alarm */
    CTL_RANK_UNREACHABLE,
};

struct ctl_candidate {
    const char *endpoint;
    struct client *client; /* for this endpoint only, logged in; NULL if that failed */
    enum ctl_endpoint_rank rank;
    uint64_t cluster_id; /* 0 if it did not respond */
    /* Private. */
    struct ctl_endpoint_selector *selector;
    struct buf error;
    bool has_status;
    bool is_corrupt;
    uint64_t applied;
};

struct ctl_endpoint_selector {
    struct ctl *c;
    struct ctl_candidate *rows; /* best first; the first `count` have responded */
    size_t count;
    size_t row_count;
    size_t in_flight; /* status requests */
};

/* Initializes the selector and ranks the cluster's endpoints. The settings must be loaded. Waits up
 * to --command-timeout, and logs each endpoint that does not respond. Returns exit status 1, with
 * ctl.fail set, if none responds. Invalid settings return their own exit status. */
MUST_USE int ctl_endpoint_select(struct ctl_endpoint_selector *p, struct ctl *c);
/* Ranks rows[index] as untrusted, and sorts the rows from `index` on again. */
void ctl_endpoint_distrust(struct ctl_endpoint_selector *p, size_t index);
/* Closes the clients. Also required after a failure. */
void ctl_endpoint_selector_deinit(struct ctl_endpoint_selector *p);
/* Returns true if the status lists this alarm for this member. The entries look like "memberID:123
 * alarm:CORRUPT", with one or two spaces. */
bool ctl_has_alarm(const Etcdserverpb__StatusResponse *st, uint64_t member, const char *alarm);
/* Returns a description such as "follower". */
const char *ctl_endpoint_rank_text(enum ctl_endpoint_rank rank);

#endif
