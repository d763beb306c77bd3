/* SPDX-License-Identifier: Apache-2.0
 *
 * Evaluates the members' reports and formats the findings. status_wire.c has the protobuf messages.
 */
#include "backup/status.h"

#include <inttypes.h>

#include "base/err.h"

enum {
    DAY_S = 86400,
    BASE_OLD_S = 2 * DAY_S,
    VERIFICATION_OLD_S = 3 * DAY_S,
    /* An idle cluster uploads every third interval.  With the default interval the limits are one
     * minute and five minutes. */
    IDLE_INTERVALS = 3,
    INTERVAL_DEFAULT_MS = 4000,
    LATE_MS = 48000,
    STOPPED_MS = 288000,
};

_Static_assert(BACKUP_PROBLEM_COUNT <= 64, "backup_report.problems has one bit per problem");

const struct backup_problem backup_problems[BACKUP_PROBLEM_COUNT] = {
#define PROBLEM(id, name, area, severity, summary, advice)                                         \
    {name, BACKUP_AREA_##area, BACKUP_##severity, summary, advice},
#include "backup/problems.def"
#undef PROBLEM
};

const char *backup_severity_name(enum backup_severity severity)
{
    static const char *const names[] = {"ok", "note", "warning", "critical"};
    return names[severity];
}

void backup_report_add(struct backup_report *r, enum backup_problem_id id, struct slice detail)
{
    r->problems |= UINT64_C(1) << id;
    r->details[id] = detail;
    r->details[id].len = detail.len < BACKUP_DETAIL_BYTES ? detail.len : BACKUP_DETAIL_BYTES;
}

/* ---- evaluation ---- */

static void finding_add(struct backup_status *s, enum backup_problem_id id,
                        const struct backup_report *member)
{
    const struct backup_problem *p = &backup_problems[id];
    size_t at = s->count;
    s->severity = p->severity > s->severity ? p->severity : s->severity;
    s->areas[p->area] = p->severity > s->areas[p->area] ? p->severity : s->areas[p->area];
    while (at > 0 && backup_problems[s->findings[at - 1].id].severity < p->severity) {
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
        unsigned rank = (w->repo_id == repository ? 4U : 0) | (w->is_failing ? 0 : 2U) |
                        (w->has_point ? 1U : 0);
        if (w->is_uploading && (best == NULL || rank > best_rank ||
                                (rank == best_rank && w->member_id < best->state.member_id))) {
            best = &s->reports[i];
            best_rank = rank;
        }
    }
    return best;
}

/* All times are by the repository's clock. */
static void evaluate_uploader(struct backup_status *s, const struct backup_report *r)
{
    const struct backup_member_state *w = &r->state;
    uint64_t idle_ms =
        IDLE_INTERVALS * (r->interval_ms != 0 ? r->interval_ms : INTERVAL_DEFAULT_MS);
    if (w->lag_ms > idle_ms + STOPPED_MS) {
        finding_add(s, BACKUP_PROBLEM_LOG_STOPPED, r);
    } else if (w->lag_ms > idle_ms + LATE_MS) {
        finding_add(s, BACKUP_PROBLEM_LOG_LATE, r);
    }
    if (!w->has_point) {
        finding_add(s, BACKUP_PROBLEM_NO_POINT, r);
    } else if (r->base_s > 0 && w->point_s - r->base_s > BASE_OLD_S) {
        finding_add(s, BACKUP_PROBLEM_BASE_OLD, r);
    }
    if (w->verification.time_s > 0 && w->verification.outcome == BACKUP_DIFFERS) {
        finding_add(s, BACKUP_PROBLEM_VERIFICATION_FAILED, r);
    } else if (w->verification.time_s > 0 &&
               w->point_s - w->verification.time_s > VERIFICATION_OLD_S) {
        finding_add(s, BACKUP_PROBLEM_VERIFICATION_OLD, r);
    }
}

/* Every member that reads the repository reports these; one finding is enough. */
static bool is_shared(enum backup_problem_id id)
{
    return id == BACKUP_PROBLEM_SUPERSEDED || id == BACKUP_PROBLEM_NO_CONDITIONS;
}

static bool is_repeated(const struct backup_status *s, enum backup_problem_id id)
{
    for (size_t i = 0; is_shared(id) && i < s->count; i++) {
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
    for (size_t i = 0; i < count; i++) {
        const struct backup_report *r = &reports[i];
        for (enum backup_problem_id id = 0; id < BACKUP_PROBLEM_COUNT; id++) {
            if (backup_report_has(r, id) && !is_repeated(out, id)) {
                finding_add(out, id, is_shared(id) ? NULL : r);
            }
        }
        if (r->state.repo_id != 0 && r->state.repo_id != repository) {
            finding_add(out, BACKUP_PROBLEM_OTHER_REPOSITORY, r);
        }
        sees_all = sees_all && !backup_report_has(r, BACKUP_PROBLEM_STATUS_DENIED);
    }
    if (out->uploader != NULL) {
        evaluate_uploader(out, out->uploader);
    } else if (sees_all || is_final) {
        finding_add(out, BACKUP_PROBLEM_NO_UPLOADER, NULL);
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
    struct slice detail = f->id == BACKUP_PROBLEM_OTHER_REPOSITORY ? r->url : r->details[f->id];
    if (detail.len > 0) {
        buf_append_cstr(out, ": ");
        append_printable(out, detail);
    } else if (f->id == BACKUP_PROBLEM_LOG_LATE || f->id == BACKUP_PROBLEM_LOG_STOPPED) {
        buf_printf(out, ": no new recovery point for %" PRIu64 " s", r->state.lag_ms / 1000);
    } else if (f->id == BACKUP_PROBLEM_NO_POINT && r->state.pieces_total > 0) {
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
    buf_append_cstr(out, backup_problems[f->id].summary);
    if (f->member != NULL) {
        append_detail(f, out);
    }
}
