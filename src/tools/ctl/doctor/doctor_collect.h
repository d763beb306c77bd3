/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the facts about every member of a cluster that `doctor` evaluates.
 *
 * It queries the given endpoints, gets the member list from one of them, and queries the remaining
 * members at their client URLs. At the end it queries each member again: one that has not yet
 * applied what another had applied earlier is lagging. Members are queried one at a time, most
 * requests with a timeout of 2 s. A failed request becomes an unknown fact or a finding, and does
 * not stop the collection.
 *
 * The facts are about one cluster: the one to which most of the given endpoints belong, or in a tie
 * the first. An endpoint of another cluster counts as having no status.
 *
 * No request adds a Raft entry, except the login that --user needs when authentication is enabled.
 *
 * Strings and responses live in the CLI's arena.
 *
 * Thread: main.
 */
#ifndef CTL_DOCTOR_DOCTOR_COLLECT_H
#define CTL_DOCTOR_DOCTOR_COLLECT_H

#include "ctl/ctl.h"
#include "ctl/doctor/doctor.h"
#include "ctl/peer_port.h"

/* Result of querying one endpoint. */
struct doctor_probe {
    const char *endpoint;
    struct client *client;                      /* NULL if it could not be created */
    const Etcdserverpb__StatusResponse *status; /* NULL if there was no response */
    enum doctor_absence absence;                /* why `status` is NULL */
    const char *failure;                        /* "" if `status` is set */
    const char *advice;
    int connect_cause;
    struct slice metrics;  /* body of /metrics; empty if unavailable */
    double metrics_at_s;   /* local Unix time at which they were requested */
    double clock_offset_s; /* positive if its clock is ahead; NAN if unknown */
    bool is_tls;
    bool is_denying_etcd; /* it runs etcd, and denied the status request */
};

struct doctor_collector {
    struct ctl *c;
    struct doctor_probe *probes;
    size_t probe_count;
    uint64_t cluster_id;      /* 0 if no endpoint responded */
    struct slice member_list; /* encoded MemberListResponse; empty if unavailable */
    struct doctor_member *members;
    struct doctor_state state;
};

/* Initializes the collector and fills its `state`. The settings must be loaded. Returns an exit
 * status, with ctl.fail set, only for invalid flags or files. */
MUST_USE int doctor_collect(struct doctor_collector *col, struct ctl *c);
/* Adds the facts for the verdict on a migration, and enables it if a member runs etcd. */
void doctor_collect_migration(struct doctor_collector *col);
/* Requests `path` from the probe's endpoint, like ctl_http_get. The status is 0 without a response. */
struct net_response doctor_http_get(struct ctl *c, struct doctor_probe *s, const char *path);
/* Closes the clients. Also required after a failure. */
void doctor_collector_deinit(struct doctor_collector *col);

/* ---- comparing the members' data (doctor_data.c); call these after doctor_collect ---- */

/* Sets state.data. Each member reads its whole database, usually once and at most four times. Unless
 * `is_forced`, it skips a cluster without etcd members, and does not hash a large database. */
void doctor_compare_data(struct doctor_collector *col, bool is_forced);

/* The last comparison of a caller that polls. Zero-initialize it. */
struct doctor_data_cache {
    uint64_t at_ms, fingerprint;
    bool differs;
    char detail[1024];
};

/* Like doctor_compare_data, but at most every 10 minutes. After a change of the members or the leader
 * the limit is 1 minute, and an earlier pass no longer counts. state.data may point into `cache`. */
void doctor_compare_data_cached(struct doctor_collector *col, struct doctor_data_cache *cache);

/* ---- shared with doctor_member_lists.c and doctor_data.c ---- */

/* Returns the probe to which this member responded, or NULL. */
struct doctor_probe *doctor_probe_of(struct doctor_collector *col, uint64_t id);
/* Returns the endpoint's status, or NULL if the request failed. */
const Etcdserverpb__StatusResponse *doctor_fetch_status(struct ctl *c, struct client *client);
/* Returns a description of how the member lists of the probed endpoints differ, or NULL if they are
 * equal. Takes about 1 s longer if they differ. */
const char *doctor_compare_member_lists(struct doctor_collector *col);

#endif
