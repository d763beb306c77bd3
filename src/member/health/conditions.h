/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of problems that a member can know about itself (conditions.def).
 *
 * /health, /livez, /readyz, the errors of Status, `doctor`, the console and the alerts all read one
 * condition_set. It is collected on demand from the modules that own the state, so nothing has to
 * be cleared and the outputs cannot disagree.
 *
 * Thread: any; a set belongs to its caller. See README.md; test/e2e/server/conditions_test.py triggers
 * every row.
 */
#ifndef HEALTH_CONDITIONS_H
#define HEALTH_CONDITIONS_H

#include <stdbool.h>

#include "base/buf.h"

enum { CONDITION_DETAIL_BYTES = 320 };

/* The limits by which a member judges itself, and by which `doctor` judges an etcd member. */
enum {
    HEALTH_FSYNC_MS = 100,
    HEALTH_ROUND_TRIP_MS = 150,
    HEALTH_QUOTA_PERCENT = 80,
    HEALTH_LEADER_CHANGES = 3,
    HEALTH_CERTIFICATE_S = 21 * 86400, /* a third of it is urgent */
};

enum condition_id {
#define CONDITION(id, ...) CONDITION_##id,
#include "health/conditions.def"
#undef CONDITION
    CONDITION_COUNT
};

/* The numbers are sent by cairnpb.Health and are the exit status of `doctor`. */
enum condition_severity { CONDITION_NOTE, CONDITION_WARNING, CONDITION_CRITICAL };

enum condition_probe {
    PROBE_LIVEZ = 1,  /* only if a restart helps, and is safe on several members at once */
    PROBE_READYZ = 2, /* only if this member cannot serve */
    PROBE_HEALTH = 4, /* likewise */
    PROBE_STATUS = 8, /* the errors of Maintenance.Status, which fail `endpoint health` */
    PROBE_UNAVAILABLE = PROBE_READYZ | PROBE_HEALTH | PROBE_STATUS,
};

struct condition {
    const char *name; /* stable: the metric's label, and the identifier that `doctor` prints */
    enum condition_severity severity;
    unsigned probes;     /* enum condition_probe bits */
    const char *summary; /* a clause without a final period */
    const char *action;  /* the operator's next step, in full sentences */
    const char *reason;  /* with PROBE_HEALTH: the "reason" of /health */
    const char *check;   /* with PROBE_LIVEZ or PROBE_READYZ: the line's name, also for ?exclude= */
    const char *check_text; /* etcd's text for that line; NULL: condition_text */
    const char *alarm;      /* etcd's name for /health?exclude=; or NULL */
    bool is_etcd;           /* etcd defines it, and the probes treat it exactly as etcd does */
    bool needs_quorum;      /* for `action` */
    bool is_cluster_wide;   /* several members report the same problem; `doctor` prints it once */
};

extern const struct condition conditions[CONDITION_COUNT];

/* The conditions that are active at one moment. Zero-initialize it. */
struct condition_set {
    bool is_active[CONDITION_COUNT];
    char detail[CONDITION_COUNT][CONDITION_DETAIL_BYTES]; /* "" if there is none */
};

/* Marks `id` as active if `is_active` is true, without a detail. */
void condition_raise_if(struct condition_set *set, enum condition_id id, bool is_active);

/* Marks `id` as active, with a printf-formatted detail that is truncated to CONDITION_DETAIL_BYTES.
 * Does nothing if `id` is already active, even without a detail. Probes show details without
 * authentication, so include no secret. */
__attribute__((format(printf, 3, 4))) void
condition_raise(struct condition_set *set, enum condition_id id, const char *format, ...);

/* Appends "cairn: SUMMARY" or "cairn: SUMMARY: DETAIL" to `out`. */
void condition_text(const struct condition_set *set, enum condition_id id, struct buf *out);

/* Appends a rounded duration, such as "1.5 s" or "36 hours". */
void condition_duration_text(struct buf *out, double s);
/* Appends "expires in 5 days", or for a negative time, "expired 13 s ago". */
void condition_expiry_text(struct buf *out, double left_s);

/* Returns "note", "warning" or "critical". */
const char *condition_severity_name(enum condition_severity severity);

#endif
