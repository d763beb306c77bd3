/* SPDX-License-Identifier: Apache-2.0
 *
 * Evaluates facts about a cluster and reports its problems, each with a remedy. It does no I/O.
 *
 * The input is a struct doctor_state, and the output is a list of findings. Each check is a row of
 * the table in doctor_checks.c, with a measurement, a threshold, a message and a remedy. An unknown
 * fact is NAN and produces no finding. Among rows with the same name, only the first match counts
 * for a member, so the more severe row comes first. The conditions that members report about
 * themselves are added unless a check has found the same problem. A finding that another one explains is
 * folded into it. Without a quorum, a remedy that needs one is withheld.
 *
 * With `judges_migration`, the checks in doctor_migration.c run too, and the report ends
 * with a verdict on the migration to Cairn.
 *
 * Every finding has an identifier, which is the heading of its entry in DOCTOR_PAGE. A check that
 * finds the same problem as a condition uses the condition's name.
 *
 * The caller owns all strings, which must outlive the findings. Findings beyond DOCTOR_FINDINGS_MAX
 * are dropped.
 *
 * Thread: any. Tests: test/unit/ctl/doctor_test.c, test/e2e/commands/doctor_test.py.
 */
#ifndef CTL_DOCTOR_DOCTOR_H
#define CTL_DOCTOR_DOCTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "health/conditions.h"

#define DOCTOR_PAGE "docs/troubleshooting/doctor.md"

enum { DOCTOR_FINDINGS_MAX = 256 };

enum doctor_severity { DOCTOR_NOTE, DOCTOR_WARNING, DOCTOR_CRITICAL };

/* Whether a cluster can migrate from etcd to Cairn. The highest value among the findings wins. */
enum doctor_migration {
    DOCTOR_MIGRATION_POSSIBLE, /* no obstacle among the facts that etcd reports */
    DOCTOR_MIGRATION_UNVERIFIED,
    DOCTOR_MIGRATION_BLOCKED,
};

struct doctor_check;

enum doctor_alarm { DOCTOR_NOSPACE = 1, DOCTOR_CORRUPT = 2 };

/* Why a member or an endpoint has no status. */
enum doctor_absence {
    DOCTOR_UNREACHABLE,
    DOCTOR_RESTORING,     /* it takes part in a restore */
    DOCTOR_UNUSABLE,      /* it has --join, and its member cannot run on its data */
    DOCTOR_JOINING,       /* it has --join and no data, and waits */
    DOCTOR_OTHER_CLUSTER, /* it responded with another cluster ID */
    DOCTOR_REPLACED,      /* the same, and a restore has replaced that cluster */
};

/* Facts about one member. Unknown numbers are NAN. */
struct doctor_member {
    uint64_t id;          /* 0 for an endpoint whose member is unknown */
    const char *name;     /* "" before its first start */
    const char *endpoint; /* where it was queried */
    const char *peer_url; /* its first peer URL, or "" */
    const char *failure;  /* details of `absence`, or "" */
    const char *advice;   /* remedy for `failure` */
    int connect_cause;    /* the ERR_* code of a failed connection, or 0 */
    const char *version;  /* as reported, such as "3.7.1" */
    bool is_started;      /* it has published its client URLs, or it responded */
    bool is_learner;
    bool has_status;             /* it responded to Status */
    enum doctor_absence absence; /* only meaningful without has_status */
    unsigned alarms;             /* mask of enum doctor_alarm, for this member */
    uint64_t leader;             /* as seen by this member; 0 for none */
    double minor;                /* X of the highest version 3.X that its binary supports */
    double patch;                /* Y of `version` 3.X.Y */
    double lag; /* entries by which it trails another member's earlier applied index */
    double db_bytes;
    double in_use_bytes;
    double quota_bytes;
    uint64_t used_bytes, full_in_s; /* see api/conditions.proto; 0 if not reported */
    double clock_offset_s;          /* positive if its clock is ahead of the local one */
    double fsync_p99_s;             /* WAL fsync latency */
    double round_trip_p99_s;        /* to the slowest peer */
    double fd_usage;                /* open file descriptors as a fraction of the limit */
    double elections_per_hour;
    double certificate_left_s; /* until its server certificate expires */
    bool has_metrics;          /* its /metrics was readable */
    /* The conditions that the member reports as active (health/conditions.def), each as a check. */
    const struct doctor_check *conditions;
    size_t condition_count;
    struct slice ca_digests;             /* identifies the CAs of its --pki-dir; empty if unknown */
    bool judges_itself, replaces_itself; /* see api/conditions.proto */
    bool has_unread_conditions;          /* it implements cairnpb.Health, but the call failed */
    bool is_etcd; /* known to run etcd; the remaining fields are only set for etcd */
    bool serves_v2;
    bool has_v2_keys;
    /* The flags on its command line that Cairn rejects: "" for none, NULL if unknown. */
    const char *rejected_flags;
};

/* The result of comparing the members' keys and values. */
struct doctor_data {
    bool differs;
    const char *detail; /* the difference, or else what was not compared; NULL for neither */
};

struct doctor_state {
    const struct doctor_member *members;
    size_t count;
    double certificate_left_s;          /* until the client's own certificate expires */
    double cluster_minor;               /* X of the cluster version 3.X */
    double possible_minor;              /* highest X that all members support */
    const char *downgrade;              /* target of a downgrade in progress, or "" */
    const char *member_list_difference; /* how the members' lists differ; NULL if they are equal */
    bool is_member_list_missing;        /* `members` has only the given endpoints */
    bool is_auth_on;                    /* only determined if is_plain_text */
    bool is_plain_text;                 /* a non-local endpoint has no TLS */
    bool is_kubeadm;                    /* kubeadm has created the CA */
    bool judges_migration;              /* requires an etcd member */
    struct doctor_data data;
    /* Findings that were evaluated elsewhere (backup/uploader/status.h), as rows with
     * is_verbatim. */
    const struct doctor_check *reported;
    size_t reported_count;
};

struct doctor_finding {
    const struct doctor_check *check;
    const struct doctor_member *member; /* NULL for the whole cluster */
    double value;
    const char *cause; /* the identifier of the finding that explains it, or NULL */
};

struct doctor_findings {
    size_t count;
    struct doctor_finding items[DOCTOR_FINDINGS_MAX]; /* each cause precedes its consequences */
};

/* Runs all checks on `s`. The findings point into `s` and into the table. */
void doctor_evaluate(const struct doctor_state *s, struct doctor_findings *out);
/* Returns 0 for no findings or only notes, 1 for warnings, and 2 for critical findings. */
int doctor_exit_status(const struct doctor_findings *f);

/* Appends the findings as text, at most 100 columns wide. */
void doctor_print(const struct doctor_state *s, const struct doctor_findings *f, struct buf *out);
/* Appends the findings as one line of JSON. */
void doctor_print_json(const struct doctor_state *s, const struct doctor_findings *f,
                       struct buf *out);

/* ---- the table of checks ---- */

enum doctor_unit { DOCTOR_COUNT, DOCTOR_FRACTION, DOCTOR_SECONDS };

struct doctor_check {
    const char *name; /* `check` in JSON; rows may share it */
    enum doctor_severity severity;
    const char *identifier; /* stable: the heading in DOCTOR_PAGE */
    /* Exactly one of the two is set. A value above `limit` is a finding. */
    double (*measure_member)(const struct doctor_state *s, const struct doctor_member *m);
    double (*measure_cluster)(const struct doctor_state *s);
    double limit;
    bool is_below; /* a value below `limit` is a finding instead */
    enum doctor_unit unit;
    /* Templates. $V is the value, $R why the member did not respond, $A the advice for that, $L the
     * advice for a lost disk, $Z how to replace the member, $N the member's name (its ID if it has none), $I its ID, $E its
     * endpoint, $P its peer URL, $W its version, $X the newest version, and $D the downgrade target.
     * $T is the value as an expiry: "expires in 5 days" or "expired 13 s ago". $F is the member's
     * rejected flags, $U the etcd patch release that it should
     * reach, $Q the flag that sets the largest quota in the cluster, and $M the difference between the member lists.
     * $C is the detail of the data comparison. */
    const char *message;
    const char *remedy;   /* NULL: that of the condition with this identifier */
    bool is_verbatim;     /* the two texts are not templates */
    bool is_fallback;     /* only for a member that does not judge itself */
    bool needs_quorum;    /* for `remedy` */
    bool is_cluster_wide; /* a condition that is printed once for all members */
    /* The effect on a migration. A critical check that does not set it blocks the migration. */
    enum doctor_migration migration;
};

extern const struct doctor_check doctor_checks[];
extern const size_t doctor_check_count;

/* Returns X of the highest version 3.X that any member supports, or NAN if it is unknown. */
double doctor_newest_minor(const struct doctor_state *s);
/* Returns the number of voters, and in *out_responding how many of them responded. */
size_t doctor_voters(const struct doctor_state *s, size_t *out_responding);

/* ---- advice that depends on the setup (doctor_advice.c) ---- */

/* Returns whether advice for `m`, or with NULL for the cluster, must work with etcd. A member that
 * did not respond counts as Cairn only if others did, and all of those run Cairn. */
bool doctor_may_be_etcd(const struct doctor_state *s, const struct doctor_member *m);
/* Returns the remedy for this setup, in the form of doctor_check.remedy. */
const char *doctor_remedy(const struct doctor_state *s, const struct doctor_finding *f);
/* Returns the advice for a member or an endpoint that did not respond. */
const char *doctor_connection_advice(const struct doctor_state *s, const struct doctor_member *m);

/* ---- migration from etcd (doctor_migration.c) ---- */

/* These checks run only with `judges_migration`. */
extern const struct doctor_check doctor_migration_checks[];
extern const size_t doctor_migration_check_count;

/* Returns the number of members that are known to run etcd. */
size_t doctor_etcd_count(const struct doctor_state *s);
/* Returns the verdict for the findings of a cluster that has an etcd member. */
enum doctor_migration doctor_migration_verdict(const struct doctor_findings *f);
/* Appends the next step of the migration, as sentences on one line. */
void doctor_migration_next_step(const struct doctor_state *s, const struct doctor_findings *f,
                                struct buf *out);
/* Appends the oldest etcd release of the member's minor version that applies entries as Cairn does,
 * such as "3.5.33". Appends nothing if Cairn does not support that minor version. */
void doctor_put_recommended_release(const struct doctor_member *m, struct buf *out);
/* Returns 1 if another member is known to have a larger quota, otherwise 0. */
double doctor_has_smaller_quota(const struct doctor_state *s, const struct doctor_member *m);
/* Appends --quota-backend-bytes with the largest quota of any member, or without a value if no quota
 * is known. */
void doctor_put_quota_setting(const struct doctor_state *s, struct buf *out);

#endif
