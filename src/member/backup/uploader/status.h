/* SPDX-License-Identifier: Apache-2.0
 *
 * The backup status of a cluster, derived from one report per member.
 *
 * Each member describes its own part in a report: its election state
 * (backup/uploader/uploader_election.h), its access to the repository, the recovery point that it
 * sees there and, on the uploader, the state of base backups, the change log and verification.
 * backup_status_evaluate turns the reports into findings. `backup status`, `doctor`, the console,
 * metrics and alerts all show its result, so they cannot disagree. problems.def lists the possible
 * findings. Beyond BACKUP_FINDINGS_MAX, the least severe are dropped.
 *
 * Ownership: reports borrow their texts, and a status borrows its reports.
 * Thread: any. No I/O.
 * See api/backup.proto; test/unit/backup/status_test.c, test/fuzz/backup_status_fuzz.c.
 */
#ifndef BACKUP_UPLOADER_STATUS_H
#define BACKUP_UPLOADER_STATUS_H

#include "backup/repository/types.h"

enum { BACKUP_DETAIL_BYTES = 512, BACKUP_REPORT_BYTES_MAX = 32768, BACKUP_FINDINGS_MAX = 128 };
/* The status is green only while the lag is at most this many upload intervals. */
enum { BACKUP_LATE_INTERVALS = 3 };

enum backup_severity { BACKUP_OK, BACKUP_NOTE, BACKUP_WARNING, BACKUP_CRITICAL };

enum backup_area {
    BACKUP_AREA_LOG,
    BACKUP_AREA_BASE,
    BACKUP_AREA_VERIFICATION,
    BACKUP_AREA_REPOSITORY,
    BACKUP_AREA_COUNT,
};

enum backup_cause_id {
#define PROBLEM(...)
#define CAUSE(id, ...) BACKUP_CAUSE_##id,
#include "backup/uploader/problems.def"
    BACKUP_CAUSE_COUNT,
};

struct backup_problem {
    const char *name;
    const char *advice;
};

struct backup_cause {
    const char *name;
    const struct backup_problem *problem;
    enum backup_area area;
    enum backup_severity severity;
    const char *summary;
};

extern const struct backup_cause backup_causes[BACKUP_CAUSE_COUNT];

/* Returns "ok", "note", "warning" or "critical". */
const char *backup_severity_name(enum backup_severity severity);

/* Bits of a status request.  A member acts on each at most once per second. */
enum backup_request {
    BACKUP_REQUEST_UPLOAD = 1, /* upload pending changes without waiting for the interval */
    BACKUP_REQUEST_ACCESS = 2, /* check access to the repository now */
};

/* ---- one member ---- */

/* The backup state that one member publishes to its peers. */
struct backup_member_state {
    uint64_t member_id;
    uint64_t repo_id;    /* of its repository; 0: not read yet */
    bool is_eligible;    /* completes linearizable reads, and is not corrupt */
    bool is_failing;     /* its requests to the repository fail */
    bool is_uploading;   /* is the current uploader */
    bool is_leader;      /* is the Raft leader */
    uint32_t timeline;   /* number of the newest timeline that it knows; 0: none */
    int64_t revision;    /* the repository is complete up to here in that timeline */
    int64_t history_rev; /* compaction has removed no record above this revision */
    int64_t point_s;     /* time of `revision`, by the repository's clock */
    uint64_t lag_ms;     /* uploader only: since it read its newest recovery point */
    bool has_point;      /* uploader only: there is a recovery point */
    struct backup_verify_record
        verification; /* uploader only: the newest result; time_s 0: none yet */
    uint32_t pieces;  /* uploader only: as in struct backup_uploader_stats */
    uint32_t pieces_total;
    uint64_t timeline_id;      /* of the timeline that this cluster wrote last; 0: unknown */
    uint64_t run_id;           /* as in struct backup_seal; 0: none */
    uint64_t auth_key_id;      /* backup_trust_key_id */
    uint64_t recipients_id;    /* cms_recipients_id */
    int64_t timeline_revision; /* that timeline was written up to here; 0: unknown */
};

/* The newest recovery point, as one member has found it in the repository
 * (backup/uploader/observer.h). */
struct backup_observation {
    uint32_t timeline; /* 0: none */
    int64_t revision;  /* 0: none */
    int64_t time_s;
    uint64_t lag_ms;    /* the point has every write that is older than this, if is_confirmed */
    bool is_confirmed;  /* otherwise lag_ms is the time for which the member has tried */
    bool is_late;       /* a poll missed a write that was BACKUP_LATE_INTERVALS old */
    struct slice error; /* why `latest` cannot be restored; may be empty */
};

struct backup_report {
    struct backup_member_state state;
    struct backup_observation observed;
    bool needs_distrust;    /* the member held wrong data, and could not record that yet */
    struct slice origin;    /* for peers: backup_uploader_origin as JSON; may be empty */
    struct slice name;      /* of the member */
    struct slice url;       /* of its repository */
    struct slice location;  /* the same with its parameters, for objstore_open; empty: unknown */
    uint64_t interval_ms;   /* --backup-interval; 0: no report was received */
    uint64_t access_age_ms; /* since its last completed access check began; UINT64_MAX: none yet */
    /* Since the member made this report. With a recovery point, since the uploader began its last
     * completed read of the verification records. */
    uint64_t results_age_ms;
    int64_t base_s;    /* uploader: time of the newest base backup; 0: unknown */
    int64_t oldest_s;  /* uploader: time of the oldest recovery point; 0: unknown */
    uint64_t problems; /* bit i: enum backup_cause_id i */
    struct slice details[BACKUP_CAUSE_COUNT];
};

/* Records a problem.  `detail` is the reason, such as the server's error; it is borrowed, may be
 * empty, and is cut to BACKUP_DETAIL_BYTES. */
void backup_report_add(struct backup_report *r, enum backup_cause_id id, struct slice detail);

/* Returns true if the report contains this problem. */
static inline bool backup_report_has(const struct backup_report *r, enum backup_cause_id id)
{
    return (r->problems >> id & 1) != 0;
}

/* Appends the report as a cairnpb.BackupReport. */
void backup_report_encode(const struct backup_report *r, struct buf *out);
/* Decodes a report.  *out borrows from `in`.
 * Returns 0 or ERR_MALFORMED. */
MUST_USE int backup_report_decode(struct slice in, struct backup_report *out);

/* ---- the cluster ---- */

struct backup_finding {
    enum backup_cause_id id;
    const struct backup_report *member; /* NULL: the whole cluster */
};

struct backup_status {
    /* the first is from the member that received the request */
    const struct backup_report *reports;
    size_t report_count;
    const struct backup_report *uploader; /* NULL: none is known */
    const struct backup_report *observer; /* whose observation gives the lag; never NULL */
    enum backup_severity severity;        /* of the worst finding */
    enum backup_severity areas[BACKUP_AREA_COUNT];
    struct backup_finding findings[BACKUP_FINDINGS_MAX]; /* the most severe first */
    size_t count;
};

/* Derives the status from `count` reports, at least one.
 *
 * is_final  false on a member.  If other members deny it their status, one of them may be the
 *           uploader, so an unknown uploader is not a finding.  True for a client that has tried
 *           those members directly. */
void backup_status_evaluate(const struct backup_report *reports, size_t count, bool is_final,
                            struct backup_status *out);
/* Returns true if `s` has a finding for this problem. */
bool backup_status_has_finding(const struct backup_status *s, enum backup_cause_id id);

/* Appends one line without a newline: "m2: cannot use the backup repository: <reason>".
 * Control characters from other machines are replaced. */
void backup_finding_text(const struct backup_finding *f, struct buf *out);

/* Appends cairnpb.BackupStatusResponse, without the cluster's revision. */
void backup_status_encode(const struct backup_status *s, struct buf *out);
/* Decodes up to `max` reports (at least one) from that message.  They
 * borrow from `in`.  *out_revision is the cluster's revision, or 0. Returns ERR_MALFORMED if the
 * message is invalid or has more than `max` reports. */
MUST_USE int backup_status_decode(struct slice in, struct backup_report *out, size_t max,
                                  size_t *out_count, int64_t *out_revision);

#endif
