/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/doctor_collect: looks at every member of a cluster: what `doctor` judges.
 *
 * Design      The endpoints that were given are asked first; one of them knows the members, and
 *             those that have not spoken yet are asked at their client URLs. Each that answers is
 *             asked again at the end: who has not yet applied by then what another had applied
 *             before is behind. Nothing that fails ends the look; it is a fact that is missing, or
 *             a finding.
 * Ownership   struct doctor_collector lives in the command; texts and pages in the cli's arena.
 * Thread      main.
 * Limits      PROBE_TIMEOUT_MS a question; members one after the other.
 */
#ifndef CTL_DOCTOR_COLLECT_H
#define CTL_DOCTOR_COLLECT_H

#include "ctl/ctl.h"
#include "ctl/doctor.h"

/* One place where something was asked. */
struct doctor_probe {
    const char *endpoint;
    struct client *client;                      /* NULL: none could be made */
    const Etcdserverpb__StatusResponse *status; /* NULL: no answer */
    const char *failure;                        /* "" with a status */
    const char *advice;
    struct slice metrics;  /* of /metrics; empty: none */
    double clock_offset_s; /* its clock before ours; NAN: not known */
    bool is_tls;
};

struct doctor_collector {
    struct ctl *c;
    struct doctor_probe *probes;
    size_t probe_count;
    struct slice member_list; /* as it came; empty: nobody told it */
    struct doctor_member *members;
    struct doctor_state state;
};

/* Settings done.  Non-zero: exit status with fail set, for what is wrong with the command itself.
 */
MUST_USE int doctor_collect(struct doctor_collector *col, struct ctl *c);
void doctor_collector_deinit(struct doctor_collector *col);

#endif
