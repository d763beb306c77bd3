/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/look: looks at every member of a cluster: what `doctor` judges.
 *
 * Design      The endpoints that were given are asked first; one of them knows the members, and
 *             those that have not spoken yet are asked at their client URLs. Each that answers is
 *             asked again at the end: who has not yet applied by then what another had applied
 *             before is behind. Nothing that fails ends the look; it is a fact that is missing, or
 *             a finding.
 * Ownership   struct ctl_look lives in the command; texts and pages in the cli's arena.
 * Thread      main.
 * Limits      LOOK_TIMEOUT_MS a question; members one after the other.
 */
#ifndef CTL_LOOK_H
#define CTL_LOOK_H

#include "ctl/ctl.h"
#include "ctl/doctor.h"

/* One place where something was asked. */
struct ctl_seen {
    const char *endpoint;
    struct client *client;                      /* NULL: none could be made */
    const Etcdserverpb__StatusResponse *status; /* NULL: no answer */
    const char *failure;                        /* "" with a status */
    const char *advice;
    struct slice page; /* of /metrics; empty: none */
    double ahead_s;    /* its clock before ours; NAN: not known */
    bool is_tls;
};

struct ctl_look {
    struct ctl *c;
    struct ctl_seen *seen;
    size_t seen_count;
    struct slice member_list; /* as it came; empty: nobody told it */
    struct doctor_member *members;
    struct doctor_state state;
};

/* Settings done.  Non-zero: exit status with fail set, for what is wrong with the command itself.
 */
MUST_USE int ctl_look_init(struct ctl_look *l, struct ctl *c);
void ctl_look_deinit(struct ctl_look *l);

#endif
