/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts member states, reports and the backup status to and from api/backup.proto.
 */
#include "backup/uploader/status.h"

#include "backup/repository/object_name.h"
#include "base/err.h"
#include "wire/backup.pb-c.h"
#include "wire/pb.h"

enum { INTERVAL_MAX_MS = 86400000 };

static bool is_revision(int64_t revision)
{
    return revision >= 0 && revision <= BACKUP_REV_MAX;
}

/* Callers convert times to milliseconds. */
static bool is_time(int64_t time_s)
{
    return time_s >= 0 && time_s <= INT64_MAX / 1000;
}

/* ---- member states ---- */

static Cairnpb__BackupMemberState state_to_pb(const struct backup_member_state *w)
{
    return (Cairnpb__BackupMemberState){
        .base = PROTOBUF_C_MESSAGE_INIT(&cairnpb__backup_member_state__descriptor),
        .member_id = w->member_id,
        .repo_id = w->repo_id,
        .is_eligible = w->is_eligible,
        .is_failing = w->is_failing,
        .is_uploading = w->is_uploading,
        .is_leader = w->is_leader,
        .timeline = w->timeline,
        .revision = w->revision,
        .history_rev = w->history_rev,
        .point_s = w->point_s,
        .lag_ms = w->lag_ms,
        .has_point = w->has_point,
        .verified_revision = w->verification.revision,
        .verified_s = w->verification.time_s,
        .verified_result = w->verification.outcome,
        .pieces = w->pieces,
        .pieces_total = w->pieces_total,
        .timeline_id = w->timeline_id,
        .timeline_revision = w->timeline_revision,
        .run_id = w->run_id,
        .auth_key_id = w->auth_key_id,
        .recipients_id = w->recipients_id,
    };
}

static int state_from_pb(const Cairnpb__BackupMemberState *m, struct backup_member_state *out)
{
    if (m->member_id == 0 || m->timeline > BACKUP_TIMELINES_MAX || !is_revision(m->revision) ||
        m->history_rev < 0 || !is_time(m->point_s) || !is_revision(m->verified_revision) ||
        !is_time(m->verified_s) || m->verified_result > BACKUP_INTACT ||
        m->pieces_total > BACKUP_PIECES_MAX || m->pieces > m->pieces_total ||
        !is_revision(m->timeline_revision)) {
        return ERR_MALFORMED;
    }
    *out = (struct backup_member_state){
        .member_id = m->member_id,
        .repo_id = m->repo_id,
        .is_eligible = m->is_eligible,
        .is_failing = m->is_failing,
        .is_uploading = m->is_uploading,
        .is_leader = m->is_leader,
        .timeline = (uint32_t)m->timeline,
        .revision = m->revision,
        .history_rev = m->history_rev,
        .point_s = m->point_s,
        .lag_ms = m->lag_ms,
        .has_point = m->has_point,
        .verification = {m->verified_revision, m->verified_s,
                         (enum backup_verify_outcome)m->verified_result},
        .pieces = (uint32_t)m->pieces,
        .pieces_total = (uint32_t)m->pieces_total,
        .timeline_id = m->timeline_id,
        .timeline_revision = m->timeline_revision,
        .run_id = m->run_id,
        .auth_key_id = m->auth_key_id,
        .recipients_id = m->recipients_id,
    };
    return 0;
}

/* ---- reports ---- */

void backup_report_encode(const struct backup_report *r, struct buf *out)
{
    Cairnpb__BackupMemberState state = state_to_pb(&r->state);
    Cairnpb__BackupProblem problems[BACKUP_CAUSE_COUNT], *list[BACKUP_CAUSE_COUNT];
    Cairnpb__BackupReport m = {
        .base = PROTOBUF_C_MESSAGE_INIT(&cairnpb__backup_report__descriptor),
        .state = &state,
        .name = wire_pb_bytes(r->name),
        .url = wire_pb_bytes(r->url),
        .interval_ms = r->interval_ms,
        .access_age_ms = r->access_age_ms,
        .results_age_ms = r->results_age_ms,
        .base_s = r->base_s,
        .problems = list,
        .location = wire_pb_bytes(r->location),
        .oldest_s = r->oldest_s,
        .timeline = r->observed.timeline,
        .revision = r->observed.revision,
        .time_s = r->observed.time_s,
        .lag_ms = r->observed.lag_ms,
        .is_confirmed = r->observed.is_confirmed,
        .is_late = r->observed.is_late,
        .error = wire_pb_bytes(r->observed.error),
        .needs_distrust = r->needs_distrust,
        .origin = wire_pb_bytes(r->origin),
    };
    for (enum backup_cause_id id = 0; id < BACKUP_CAUSE_COUNT; id++) {
        if (backup_report_has(r, id)) {
            cairnpb__backup_problem__init(&problems[id]);
            problems[id].name = wire_pb_bytes(slice_cstr(backup_causes[id].name));
            problems[id].detail = wire_pb_bytes(r->details[id]);
            list[m.n_problems++] = &problems[id];
        }
    }
    wire_pb_append(out, &m.base);
}

static void problem_add(struct backup_report *r, const Cairnpb__BackupProblem *m)
{
    for (enum backup_cause_id id = 0; id < BACKUP_CAUSE_COUNT; id++) {
        if (slice_equal_cstr(wire_pb_slice(m->name), backup_causes[id].name)) {
            backup_report_add(r, id, wire_pb_slice(m->detail));
            return;
        }
    }
    backup_report_add(r, BACKUP_CAUSE_UNKNOWN, wire_pb_slice(m->name));
}

static int report_from_pb(const Cairnpb__BackupReport *m, struct backup_report *out)
{
    if (m->interval_ms > INTERVAL_MAX_MS || !is_time(m->base_s) || !is_time(m->oldest_s) ||
        !is_time(m->time_s) || m->timeline > BACKUP_TIMELINES_MAX || !is_revision(m->revision)) {
        return ERR_MALFORMED;
    }
    *out = (struct backup_report){
        .observed = {(uint32_t)m->timeline, m->revision, m->time_s, m->lag_ms, m->is_confirmed,
                     m->is_late, wire_pb_slice(m->error)},
        .needs_distrust = m->needs_distrust,
        .origin = wire_pb_slice(m->origin),
        .name = wire_pb_slice(m->name),
        .url = wire_pb_slice(m->url),
        .location = wire_pb_slice(m->location),
        .interval_ms = m->interval_ms,
        .access_age_ms = m->access_age_ms,
        .results_age_ms = m->results_age_ms,
        .base_s = m->base_s,
        .oldest_s = m->oldest_s,
    };
    for (size_t i = 0; i < m->n_problems; i++) {
        problem_add(out, m->problems[i]);
    }
    return state_from_pb(m->state, &out->state);
}

int backup_report_decode(struct slice in, struct backup_report *out)
{
    Cairnpb__BackupReport m;
    struct backup_report r = {0};
    struct arena a;
    arena_init(&a, 0);
    int err = in.len > BACKUP_REPORT_BYTES_MAX
                  ? ERR_TOO_LARGE
                  : wire_pb_unpack_borrowed(&cairnpb__backup_report__descriptor, in, &a, &m.base);
    if (err == 0) {
        err = m.state != NULL ? report_from_pb(&m, &r) : ERR_MALFORMED;
    }
    arena_deinit(&a);
    if (err != 0) {
        return ERR_MALFORMED;
    }
    *out = r;
    return 0;
}

/* ---- the status ---- */

static Cairnpb__BackupFinding *finding_to_pb(struct arena *a, const struct backup_finding *f)
{
    const struct backup_cause *p = &backup_causes[f->id];
    Cairnpb__BackupFinding *m = arena_alloc(a, sizeof(*m));
    struct buf text = BUF_INIT;
    backup_finding_text(f, &text);
    cairnpb__backup_finding__init(m);
    m->problem = wire_pb_string(a, slice_cstr(p->problem->name));
    m->severity = wire_pb_string(a, slice_cstr(backup_severity_name(p->severity)));
    m->text = wire_pb_string(a, buf_slice(&text));
    m->advice = wire_pb_string(a, slice_cstr(p->problem->advice));
    buf_deinit(&text);
    return m;
}

void backup_status_encode(const struct backup_status *s, struct buf *out)
{
    const struct backup_report *r = s->uploader != NULL ? s->uploader : &s->reports[0];
    const struct backup_observation *observed = &s->observer->observed;
    struct buf report = BUF_INIT;
    struct arena a;
    arena_init(&a, 0);
    Cairnpb__BackupStatusResponse m = {
        .base = PROTOBUF_C_MESSAGE_INIT(&cairnpb__backup_status_response__descriptor),
        .repository = wire_pb_string(&a, s->reports[0].url),
        .timeline = observed->timeline,
        .revision = observed->revision,
        .point_s = observed->time_s,
        .lag_ms = observed->lag_ms,
        .uploader = wire_pb_string(&a, s->uploader != NULL ? r->name : SLICE_NULL),
        .is_failing = r->state.is_failing || !r->state.has_point,
        .verified_revision = r->state.verification.revision,
        .verified_s = r->state.verification.time_s,
        .verified_result = r->state.verification.outcome,
        .pieces = r->state.pieces,
        .pieces_of = r->state.pieces_total,
        .reports = arena_alloc(&a, s->report_count * sizeof(*m.reports)),
        .findings = arena_alloc(&a, s->count * sizeof(*m.findings)),
        .base_s = r->base_s,
        .oldest_s = r->oldest_s,
    };
    for (; m.n_reports < s->report_count; m.n_reports++) {
        buf_clear(&report);
        backup_report_encode(&s->reports[m.n_reports], &report);
        m.reports[m.n_reports] =
            wire_pb_bytes(slice_make(arena_strndup(&a, report.data, report.len), report.len));
    }
    for (; m.n_findings < s->count; m.n_findings++) {
        m.findings[m.n_findings] = finding_to_pb(&a, &s->findings[m.n_findings]);
    }
    wire_pb_append(out, &m.base);
    buf_deinit(&report);
    arena_deinit(&a);
}

int backup_status_decode(struct slice in, struct backup_report *out, size_t max, size_t *out_count,
                         int64_t *out_revision)
{
    Cairnpb__BackupStatusResponse m;
    struct arena a;
    ensure(max > 0);
    arena_init(&a, 0);
    int err =
        wire_pb_unpack_borrowed(&cairnpb__backup_status_response__descriptor, in, &a, &m.base);
    if (err != 0 || m.n_reports == 0 || m.n_reports > max) {
        err = ERR_MALFORMED;
    }
    for (size_t i = 0; err == 0 && i < m.n_reports; i++) {
        err = backup_report_decode(wire_pb_slice(m.reports[i]), &out[i]);
    }
    if (err == 0) {
        *out_count = m.n_reports;
        *out_revision = m.cluster_revision;
    }
    arena_deinit(&a);
    return err;
}
