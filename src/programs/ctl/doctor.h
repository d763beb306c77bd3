/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/doctor: what is wrong with a cluster, and the command that mends it.
 *
 * Design      Collected facts in (struct doctor_state), findings out. A check is a row of one
 *             table (doctor_checks.c): what is measured, from which value on it is a finding, what
 *             is said and what helps. A fact that nobody could find out is NAN and no finding. Of
 *             several rows of one name the first that applies counts for a member: the worse one
 *             stands first. The conditions that members report about themselves are added, unless a
 *             finding of at least the same severity covers them.
 * Ownership   All texts are the caller's and outlive the findings.
 * Thread      any.
 * Limits      DOCTOR_FINDINGS_MAX: further findings are not kept.
 * See         doctor_cmd.c, which collects; test/unit/ctl/doctor_test.c, test/e2e/doctor_test.py
 */
#ifndef CTL_DOCTOR_H
#define CTL_DOCTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

enum { DOCTOR_FINDINGS_MAX = 256 };

enum doctor_severity { DOCTOR_NOTE, DOCTOR_WARNING, DOCTOR_CRITICAL };

struct doctor_check;

enum doctor_alarm { DOCTOR_NOSPACE = 1, DOCTOR_CORRUPT = 2 };

/* Numbers are NAN when nobody could find them out. */
struct doctor_member {
    uint64_t id;          /* 0: an endpoint that nobody knows the member of */
    const char *name;     /* "" before its first start */
    const char *endpoint; /* where it was asked */
    const char *failure;  /* why it did not answer; "": it did */
    const char *advice;   /* what helps against that */
    const char *version;  /* that it reports, "3.7.1" */
    bool is_started;      /* it has told its client URLs */
    bool is_learner;
    bool has_status; /* it has answered */
    unsigned alarms; /* enum doctor_alarm, those about itself */
    uint64_t leader; /* that it knows; 0: none */
    double minor;    /* 3.X, that its program can be */
    double lag;      /* entries that it has not applied, though another had earlier */
    double db_bytes;
    double in_use_bytes;
    double quota_bytes;
    double quota_used_bytes;   /* against the quota, when it is not the whole file: a Cairn's */
    double clock_offset_s;     /* its clock before ours */
    double certificate_left_s; /* until its certificate ends */
    double fsync_p99_s;        /* 99 of 100 syncs of its log are faster */
    double round_trip_p99_s;   /* 99 of 100 round trips to the slowest peer are faster */
    double stalled_s;          /* nothing written has become durable for so long */
    double corrupt_extents;    /* of pages, that its disk did not return, since its start */
    double unrepaired_extents; /* of them, that have not come back */
    double fd_usage;           /* open of allowed */
    double elections_per_hour;
    bool has_metrics; /* its /metrics could be read */
    /* The conditions that the member reports as active (health/conditions.def), each as a check. */
    const struct doctor_check *conditions;
    size_t condition_count;
    bool has_unread_conditions; /* it has cairnpb.Health, but the call failed */
};

struct doctor_state {
    const struct doctor_member *members;
    size_t count;
    double certificate_left_s;   /* until our own certificate ends */
    double cluster_minor;        /* of the cluster's version, 3.X */
    double possible_minor;       /* that all members can be */
    const char *downgrade;       /* target of a downgrade that is under way; "": none */
    bool is_member_list_missing; /* `members` has only the given endpoints */
    bool is_auth_on;
    bool is_plain_text; /* passwords go over a network without TLS */
    /* Findings that were evaluated elsewhere (backup/status.h), as rows with is_verbatim. */
    const struct doctor_check *reported;
    size_t reported_count;
};

struct doctor_finding {
    const struct doctor_check *check;
    const struct doctor_member *member; /* NULL: about the whole cluster */
    double value;
};

struct doctor_findings {
    size_t count;
    struct doctor_finding
        items[DOCTOR_FINDINGS_MAX]; /* the worst first, then in order of the table */
};

void doctor_evaluate(const struct doctor_state *s, struct doctor_findings *out);
/* 0 for nothing and notes, 1 for warnings, 2 for what is critical. */
int doctor_exit_status(const struct doctor_findings *f);

/* For people: at most 100 columns wide. */
void doctor_print(const struct doctor_state *s, const struct doctor_findings *f, struct buf *out);
/* One object in one line. */
void doctor_print_json(const struct doctor_state *s, const struct doctor_findings *f,
                       struct buf *out);

/* ---- the table ---- */

enum doctor_unit { DOCTOR_COUNT, DOCTOR_FRACTION, DOCTOR_SECONDS };

struct doctor_check {
    const char *name;
    enum doctor_severity severity;
    /* One of the two.  A finding is what lies above the limit. */
    double (*measure_member)(const struct doctor_state *s, const struct doctor_member *m);
    double (*measure_cluster)(const struct doctor_state *s);
    double limit;
    bool is_below; /* a finding is what lies below the limit */
    enum doctor_unit unit;
    /* $V the value, $R why it did not answer, $A what helps against that, $N the member's name, $I its id, $E
     * its endpoint, $W its version, $X the newest version, $D the target of a downgrade */
    const char *message;
    const char *remedy;
    bool is_verbatim; /* '$' in the two texts is an ordinary character */
    /* A finding of this check makes conditions redundant whose names start with this; or NULL. */
    const char *covers;
    bool is_cluster_wide; /* of a condition: printed once, whichever members report it */
};

extern const struct doctor_check doctor_checks[];
extern const size_t doctor_check_count;

/* The highest that a member can be: 3.X; NAN: nobody knows. */
double doctor_newest_minor(const struct doctor_state *s);
/* Members with a vote, and those of them that answer. */
size_t doctor_voters(const struct doctor_state *s, size_t *out_responding);

#endif
