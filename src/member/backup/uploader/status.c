/* SPDX-License-Identifier: Apache-2.0
 *
 * Evaluates the members' reports and formats the findings. status_wire.c has the protobuf messages.
 */
#include "backup/uploader/status.h"

#include <inttypes.h>

#include "base/err.h"

enum {
    DAY_S = 86400,
    BASE_OLD_S = 2 * DAY_S,
    VERIFICATION_OLD_S = 3 * DAY_S,
    STOPPED_MS = 288000,  /* in addition to the limit of `log-late`: five minutes by default */
    REPORT_AGE_MS = 2500, /* members poll each other's reports every 2 s */
};

_Static_assert(BACKUP_CAUSE_COUNT <= 64, "backup_report.problems has one bit per problem");

#define PROBLEM(variable, name, advice)                                                            \
    static const struct backup_problem variable = {name, advice};
#define CAUSE(...)
#include "backup/uploader/problems.def"

const struct backup_cause backup_causes[BACKUP_CAUSE_COUNT] = {
#define PROBLEM(...)
#define CAUSE(id, name, problem, area, severity, summary)                                          \
    {name, &(problem), BACKUP_AREA_##area, BACKUP_##severity, summary},
#include "backup/uploader/problems.def"
};

const char *backup_severity_name(enum backup_severity severity)
{
    static const char *const names[] = {"ok", "note", "warning", "critical"};
    return names[severity];
}

void backup_report_add(struct backup_report *r, enum backup_cause_id id, struct slice detail)
{
    r->problems |= UINT64_C(1) << id;
    r->details[id] = detail;
    r->details[id].len = detail.len < BACKUP_DETAIL_BYTES ? detail.len : BACKUP_DETAIL_BYTES;
}

/* ---- evaluation ---- */

static void finding_add(struct backup_status *s, enum backup_cause_id id,
                        const struct backup_report *member)
{
    const struct backup_cause *p = &backup_causes[id];
    size_t at = s->count;
    s->severity = p->severity > s->severity ? p->severity : s->severity;
    s->areas[p->area] = p->severity > s->areas[p->area] ? p->severity : s->areas[p->area];
    while (at > 0 && backup_causes[s->findings[at - 1].id].severity < p->severity) {
        at--;
    }
    if (at < BACKUP_FINDINGS_MAX) {
        s->count += s->count < BACKUP_FINDINGS_MAX ? 1 : 0;
        memmove(s->findings + at + 1, s->findings + at,
                (s->count - 1 - at) * sizeof(s->findings[0]));
        s->findings[at] = (struct backup_finding){id, member};
    }
}

/* The repository that most members use.  A tie goes to the lowest ID, so that all members agree. */
static uint64_t common_repository(const struct backup_status *s)
{
    uint64_t best = 0;
    size_t best_users = 0;
    for (size_t i = 0; i < s->report_count; i++) {
        uint64_t id = s->reports[i].state.repo_id;
        size_t users = 0;
        for (size_t k = 0; id != 0 && k < s->report_count; k++) {
            users += s->reports[k].state.repo_id == id ? 1 : 0;
        }
        if (users > best_users || (users == best_users && id < best)) {
            best = id;
            best_users = users;
        }
    }
    return best;
}

/* Several members upload during a handover, and when they use different repositories. */
static const struct backup_report *find_uploader(const struct backup_status *s, uint64_t repository)
{
    const struct backup_report *best = NULL;
    unsigned best_rank = 0;
    for (size_t i = 0; i < s->report_count; i++) {
        const struct backup_member_state *w = &s->reports[i].state;
        unsigned rank = (w->repo_id == repository ? 8U : 0) | (w->is_eligible ? 4U : 0) |
                        (w->is_failing ? 0 : 2U) | (w->has_point ? 1U : 0);
        if (w->is_uploading && (best == NULL || rank > best_rank ||
                                (rank == best_rank && w->member_id < best->state.member_id))) {
            best = &s->reports[i];
            best_rank = rank;
        }
    }
    return best;
}

/* Returns true if `r` has observed the timeline that the uploader writes. */
static bool observes_uploader(const struct backup_status *s, const struct backup_report *r)
{
    return s->uploader == NULL || (r->observed.timeline == s->uploader->state.timeline &&
                                   r->state.repo_id == s->uploader->state.repo_id);
}

/* Another member's confirmation is preferred, because the uploader may see objects that no other
 * machine can read. */
static unsigned observer_rank(const struct backup_status *s, const struct backup_report *r)
{
    bool is_witness = r != s->uploader && r->state.is_eligible && !r->state.is_failing;
    if (!observes_uploader(s, r) || r->observed.revision == 0) {
        return r == s->uploader ? 1 : 0;
    }
    if (!r->observed.is_confirmed || s->uploader == NULL) {
        return 2;
    }
    if (is_witness) {
        return 5;
    }
    if (r == s->uploader) {
        return 4;
    }
    return 3;
}

static const struct backup_report *find_observer(const struct backup_status *s)
{
    const struct backup_report *best = s->reports;
    for (const struct backup_report *r = s->reports; r < s->reports + s->report_count; r++) {
        const struct backup_observation *a = &r->observed, *b = &best->observed;
        bool is_newer;
        if (a->timeline != b->timeline) {
            is_newer = a->timeline > b->timeline;
        } else if (a->revision != b->revision) {
            is_newer = a->revision > b->revision;
        } else {
            is_newer = a->lag_ms < b->lag_ms;
        }
        if (observer_rank(s, r) > observer_rank(s, best) ||
            (observer_rank(s, r) == observer_rank(s, best) && is_newer)) {
            best = r;
        }
    }
    return best;
}

static void evaluate_lag(struct backup_status *s, bool is_final)
{
    const struct backup_report *r = s->observer;
    if (backup_report_has(r, BACKUP_CAUSE_NOT_FOLLOWING)) {
        return; /* that is the cause of any lag */
    }
    uint64_t late_ms = BACKUP_LATE_INTERVALS * r->interval_ms;
    late_ms += is_final || r == s->reports ? 0 : REPORT_AGE_MS;
    if (r->observed.lag_ms > late_ms + STOPPED_MS) {
        finding_add(s, BACKUP_CAUSE_LOG_STOPPED, r);
        return;
    }
    bool is_late =
        !r->observed.is_confirmed || !observes_uploader(s, r) || r->observed.lag_ms > late_ms;
    /* One member alone may see an outdated copy of the repository. */
    for (size_t i = 0; !is_late && i < s->report_count; i++) {
        r = &s->reports[i];
        is_late = r->observed.is_late && observes_uploader(s, r) && !r->state.is_failing;
    }
    if (is_late && s->uploader->state.has_point) {
        finding_add(s, BACKUP_CAUSE_LOG_LATE, r);
    }
}

/* All times are by the repository's clock. */
static void evaluate_uploader(struct backup_status *s, const struct backup_report *r)
{
    const struct backup_member_state *w = &r->state;
    if (!w->has_point) {
        finding_add(s, BACKUP_CAUSE_NO_POINT, r);
    } else if (r->base_s > 0 && w->point_s - r->base_s > BASE_OLD_S) {
        finding_add(s, BACKUP_CAUSE_BASE_OLD, r);
    }
    if (w->verification.time_s > 0 && w->verification.outcome == BACKUP_DIFFERS) {
        finding_add(s, BACKUP_CAUSE_VERIFICATION_FAILED, r);
    } else if (w->verification.time_s > 0 &&
               w->point_s - w->verification.time_s > VERIFICATION_OLD_S) {
        finding_add(s, BACKUP_CAUSE_VERIFICATION_OLD, r);
    }
}

/* Every member that reads the repository reports these; one finding is enough. */
static bool is_shared(enum backup_cause_id id)
{
    return id == BACKUP_CAUSE_SUPERSEDED || id == BACKUP_CAUSE_NO_CONDITIONS ||
           id == BACKUP_CAUSE_DATA_DIFFERS;
}

bool backup_status_has_finding(const struct backup_status *s, enum backup_cause_id id)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->findings[i].id == id) {
            return true;
        }
    }
    return false;
}

void backup_status_evaluate(const struct backup_report *reports, size_t count, bool is_final,
                            struct backup_status *out)
{
    ensure(count > 0);
    *out = (struct backup_status){.reports = reports, .report_count = count};
    uint64_t repository = common_repository(out);
    bool sees_all = true;
    out->uploader = find_uploader(out, repository);
    out->observer = find_observer(out);
    for (size_t i = 0; i < count; i++) {
        const struct backup_report *r = &reports[i];
        for (enum backup_cause_id id = 0; id < BACKUP_CAUSE_COUNT; id++) {
            if (backup_report_has(r, id) &&
                !(is_shared(id) && backup_status_has_finding(out, id))) {
                finding_add(out, id, is_shared(id) ? NULL : r);
            }
        }
        if (r->state.repo_id != 0 && r->state.repo_id != repository) {
            finding_add(out, BACKUP_CAUSE_OTHER_REPOSITORY, r);
        }
        sees_all = sees_all && !backup_report_has(r, BACKUP_CAUSE_STATUS_DENIED);
    }
    if (out->uploader != NULL) {
        evaluate_lag(out, is_final);
        evaluate_uploader(out, out->uploader);
    } else if (sees_all || is_final) {
        finding_add(out, BACKUP_CAUSE_NO_UPLOADER, NULL);
    }
}

/* ---- text ---- */

static void append_printable(struct buf *out, struct slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        buf_append_byte(out, text.data[i] < ' ' || text.data[i] == 0x7f ? ' ' : text.data[i]);
    }
}

static void append_detail(const struct backup_finding *f, struct buf *out)
{
    const struct backup_report *r = f->member;
    bool is_lag = f->id == BACKUP_CAUSE_LOG_LATE || f->id == BACKUP_CAUSE_LOG_STOPPED;
    struct slice detail;
    if (f->id == BACKUP_CAUSE_OTHER_REPOSITORY) {
        detail = r->url;
    } else if (is_lag) {
        detail = r->observed.error;
    } else {
        detail = r->details[f->id];
    }
    if (detail.len > 0) {
        buf_append_cstr(out, ": ");
        append_printable(out, detail);
    } else if (is_lag) {
        buf_printf(out, ": %s for %" PRIu64 " s",
                   r->observed.is_confirmed ? "no new recovery point"
                                            : "no current recovery point found",
                   r->observed.lag_ms / 1000);
    } else if (f->id == BACKUP_CAUSE_NO_POINT && r->state.pieces_total > 0) {
        buf_printf(out, ": %" PRIu32 " of %" PRIu32 " parts of the base backup are uploaded",
                   r->state.pieces, r->state.pieces_total);
    }
}

void backup_finding_text(const struct backup_finding *f, struct buf *out)
{
    if (f->member != NULL && f->member->name.len > 0) {
        append_printable(out, f->member->name);
        buf_append_cstr(out, ": ");
    } else if (f->member != NULL) {
        buf_printf(out, "member %" PRIx64 ": ", f->member->state.member_id);
    }
    buf_append_cstr(out, backup_causes[f->id].summary);
    if (f->member != NULL) {
        append_detail(f, out);
    }
}
