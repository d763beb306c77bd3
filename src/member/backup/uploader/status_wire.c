/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes and decodes reports and the backup status as protobuf messages (api/backup.proto).
 */
#include "backup/uploader/status.h"
#include "backup/uploader/uploader_election.h"

#include "base/err.h"
#include "wire/kv.h"

/* A report is the election state as a sub-message, under a field number that 0.2.0 never used. */
enum report_field {
    R_STATE = 32,
    R_NAME,
    R_URL,
    R_INTERVAL,
    R_ACCESS_AGE,
    R_BASE,
    R_PROBLEM,
    R_LOCATION,
    R_OLDEST,
    R_TIMELINE, /* of the observation */
    R_REVISION,
    R_TIME,
    R_LAG,
    R_IS_CONFIRMED,
    R_IS_LATE,
    R_ERROR,
    R_NEEDS_DISTRUST,
    R_COUNT,
};
enum problem_field { P_NAME = 1, P_DETAIL };
enum finding_field { F_PROBLEM = 1, F_SEVERITY, F_TEXT, F_ADVICE };
enum status_field {
    S_URL = 1,
    S_TIMELINE,
    S_REVISION,
    S_POINT,
    S_LAG,
    S_UPLOADER,
    S_IS_FAILING,
    S_CLUSTER_REVISION,
    S_CHECK_REVISION,
    S_CHECK_TIME,
    S_CHECK_FOUND,
    S_PIECES,
    S_PIECES_TOTAL,
    S_REPORT,
    S_FINDING,
    S_BASE,
    S_OLDEST,
};

enum { INTERVAL_MAX_MS = 86400000 };

/* ---- reports ---- */

void backup_report_encode(const struct backup_report *r, struct buf *out)
{
    size_t start = out->len;
    backup_member_state_encode(&r->state, out);
    wire_close_message(out, start, R_STATE);
    wire_append_bytes(out, R_NAME, r->name);
    wire_append_bytes(out, R_URL, r->url);
    wire_append_bytes(out, R_LOCATION, r->location);
    wire_append_u64(out, R_INTERVAL, r->interval_ms);
    wire_append_u64(out, R_ACCESS_AGE, r->access_age_ms);
    wire_append_u64(out, R_BASE, (uint64_t)r->base_s);
    wire_append_u64(out, R_OLDEST, (uint64_t)r->oldest_s);
    wire_append_u64(out, R_TIMELINE, r->observed.timeline);
    wire_append_u64(out, R_REVISION, (uint64_t)r->observed.revision);
    wire_append_u64(out, R_TIME, (uint64_t)r->observed.time_s);
    wire_append_u64(out, R_LAG, r->observed.lag_ms);
    wire_append_u64(out, R_IS_CONFIRMED, r->observed.is_confirmed);
    wire_append_u64(out, R_IS_LATE, r->observed.is_late);
    wire_append_bytes(out, R_ERROR, r->observed.error);
    wire_append_u64(out, R_NEEDS_DISTRUST, r->needs_distrust);
    for (enum backup_problem_id id = 0; id < BACKUP_PROBLEM_COUNT; id++) {
        if (backup_report_has(r, id)) {
            start = out->len;
            wire_append_bytes(out, P_NAME, slice_cstr(backup_problems[id].name));
            wire_append_bytes(out, P_DETAIL, r->details[id]);
            wire_close_message(out, start, R_PROBLEM);
        }
    }
}

static int problem_decode(struct slice in, struct backup_report *r)
{
    struct slice name = SLICE_NULL, detail = SLICE_NULL;
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        name = s.type == WIRE_LEN && s.field == P_NAME ? s.bytes : name;
        detail = s.type == WIRE_LEN && s.field == P_DETAIL ? s.bytes : detail;
    }
    for (enum backup_problem_id id = 0; id < BACKUP_PROBLEM_COUNT; id++) {
        if (slice_equal_cstr(name, backup_problems[id].name)) {
            backup_report_add(r, id, detail);
            return s.err;
        }
    }
    backup_report_add(r, BACKUP_PROBLEM_UNKNOWN, name);
    return s.err;
}

/* Version 0.2.0 observes nothing, so the uploader's own report stands in for an observation. */
static struct backup_observation old_observation(const struct backup_member_state *w)
{
    return (struct backup_observation){w->timeline, w->revision, w->point_s, w->lag_ms,
                                       w->has_point};
}

/* Version 0.2.0 has one flag for all failures, and no reason. */
static void old_report_complete(struct backup_report *r)
{
    const struct backup_member_state *w = &r->state;
    if (w->is_uploading) {
        r->observed = old_observation(w);
    }
    if (w->is_failing) {
        backup_report_add(
            r, w->is_uploading ? BACKUP_PROBLEM_LOG_FAILING : BACKUP_PROBLEM_NO_ACCESS, SLICE_NULL);
    }
}

static int numbers_decode(const uint64_t n[R_COUNT], struct backup_report *r)
{
    r->interval_ms = n[R_INTERVAL];
    r->needs_distrust = n[R_NEEDS_DISTRUST] != 0;
    r->access_age_ms = n[R_ACCESS_AGE];
    r->base_s = (int64_t)n[R_BASE];
    r->oldest_s = (int64_t)n[R_OLDEST];
    r->observed = (struct backup_observation){
        (uint32_t)n[R_TIMELINE], (int64_t)n[R_REVISION], (int64_t)n[R_TIME], n[R_LAG],
        n[R_IS_CONFIRMED] != 0,  n[R_IS_LATE] != 0,      r->observed.error};
    bool is_valid = n[R_INTERVAL] <= INTERVAL_MAX_MS && n[R_BASE] <= INT64_MAX / 1000 &&
                    n[R_OLDEST] <= INT64_MAX / 1000 && n[R_TIME] <= INT64_MAX / 1000 &&
                    n[R_TIMELINE] <= BACKUP_TIMELINES_MAX &&
                    n[R_REVISION] <= (uint64_t)BACKUP_REV_MAX;
    return is_valid ? 0 : ERR_MALFORMED;
}

int backup_report_decode(struct slice in, struct backup_report *out)
{
    struct backup_report r = {0};
    uint64_t n[R_COUNT] = {0};
    struct slice state = in;
    struct wire_scan s;
    int err = in.len > BACKUP_REPORT_BYTES_MAX ? ERR_MALFORMED : 0;
    for (wire_scan_init(&s, in); err == 0 && wire_scan_next(&s);) {
        if (s.type == WIRE_LEN) {
            state = s.field == R_STATE ? s.bytes : state;
            r.name = s.field == R_NAME ? s.bytes : r.name;
            r.url = s.field == R_URL ? s.bytes : r.url;
            r.location = s.field == R_LOCATION ? s.bytes : r.location;
            r.observed.error = s.field == R_ERROR ? s.bytes : r.observed.error;
            err = s.field == R_PROBLEM ? problem_decode(s.bytes, &r) : 0;
        } else if (s.type == WIRE_VARINT && s.field < R_COUNT) {
            n[s.field] = s.number;
        }
    }
    if (err != 0 || s.err != 0 || backup_member_state_decode(state, &r.state) != 0 ||
        numbers_decode(n, &r) != 0) {
        return ERR_MALFORMED;
    }
    if (state.data == in.data) {
        old_report_complete(&r);
    }
    *out = r;
    return 0;
}

/* ---- the status ---- */

static void finding_encode(const struct backup_finding *f, struct buf *out)
{
    const struct backup_problem *p = &backup_problems[f->id];
    size_t start = out->len;
    wire_append_bytes(out, F_PROBLEM, slice_cstr(p->name));
    wire_append_bytes(out, F_SEVERITY, slice_cstr(backup_severity_name(p->severity)));
    size_t text = out->len;
    backup_finding_text(f, out);
    wire_close_message(out, text, F_TEXT);
    wire_append_bytes(out, F_ADVICE, slice_cstr(p->advice));
    wire_close_message(out, start, S_FINDING);
}

void backup_status_encode(const struct backup_status *s, struct buf *out)
{
    const struct backup_report *r = s->uploader != NULL ? s->uploader : &s->reports[0];
    const struct backup_member_state *w = &r->state;
    wire_append_bytes(out, S_URL, s->reports[0].url);
    wire_append_u64(out, S_TIMELINE, s->observer->observed.timeline);
    wire_append_u64(out, S_REVISION, (uint64_t)s->observer->observed.revision);
    wire_append_u64(out, S_POINT, (uint64_t)s->observer->observed.time_s);
    wire_append_u64(out, S_LAG, s->observer->observed.lag_ms);
    wire_append_bytes(out, S_UPLOADER, s->uploader != NULL ? r->name : SLICE_NULL);
    wire_append_u64(out, S_IS_FAILING, w->is_failing || !w->has_point);
    wire_append_u64(out, S_CHECK_REVISION, (uint64_t)w->verification.revision);
    wire_append_u64(out, S_CHECK_TIME, (uint64_t)w->verification.time_s);
    wire_append_u64(out, S_CHECK_FOUND, w->verification.outcome);
    wire_append_u64(out, S_PIECES, w->pieces);
    wire_append_u64(out, S_PIECES_TOTAL, w->pieces_total);
    for (size_t i = 0; i < s->report_count; i++) {
        size_t start = out->len;
        backup_report_encode(&s->reports[i], out);
        wire_close_message(out, start, S_REPORT);
    }
    for (size_t i = 0; i < s->count; i++) {
        finding_encode(&s->findings[i], out);
    }
    wire_append_u64(out, S_BASE, (uint64_t)r->base_s);
    wire_append_u64(out, S_OLDEST, (uint64_t)r->oldest_s);
}

/* A 0.2.0 member sends only a summary of the uploader's state. */
static int old_status_decode(const uint64_t n[S_REPORT], struct slice url, struct slice uploader,
                             struct backup_report *out)
{
    if (n[S_REVISION] > (uint64_t)BACKUP_REV_MAX || n[S_POINT] > INT64_MAX / 1000 ||
        n[S_CHECK_TIME] > INT64_MAX / 1000 || n[S_CHECK_FOUND] > BACKUP_INTACT) {
        return ERR_MALFORMED;
    }
    *out = (struct backup_report){
        .state = {.member_id = 1,
                  .is_uploading = uploader.len > 0,
                  .timeline = (uint32_t)n[S_TIMELINE],
                  .revision = (int64_t)n[S_REVISION],
                  .point_s = (int64_t)n[S_POINT],
                  .lag_ms = n[S_LAG],
                  .has_point = n[S_IS_FAILING] == 0,
                  .verification = {(int64_t)n[S_CHECK_REVISION], (int64_t)n[S_CHECK_TIME],
                                   (enum backup_verify_outcome)n[S_CHECK_FOUND]},
                  .pieces = (uint32_t)n[S_PIECES],
                  .pieces_total = (uint32_t)n[S_PIECES_TOTAL]},
        .name = uploader,
        .url = url,
    };
    out->observed = old_observation(&out->state);
    return 0;
}

int backup_status_decode(struct slice in, struct backup_report *out, size_t max, size_t *out_count,
                         int64_t *out_revision)
{
    uint64_t n[S_REPORT] = {0};
    struct slice url = SLICE_NULL, uploader = SLICE_NULL;
    struct wire_scan s;
    size_t count = 0;
    int err = 0;
    ensure(max > 0);
    for (wire_scan_init(&s, in); err == 0 && wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < S_REPORT) {
            n[s.field] = s.number;
        } else if (s.type == WIRE_LEN && s.field == S_REPORT) {
            err = count < max ? backup_report_decode(s.bytes, &out[count++]) : ERR_MALFORMED;
        } else if (s.type == WIRE_LEN) {
            url = s.field == S_URL ? s.bytes : url;
            uploader = s.field == S_UPLOADER ? s.bytes : uploader;
        }
    }
    if (err == 0 && count == 0) {
        err = old_status_decode(n, url, uploader, &out[count++]);
    }
    if (err != 0 || s.err != 0) {
        return ERR_MALFORMED;
    }
    *out_count = count;
    *out_revision = (int64_t)n[S_CLUSTER_REVISION];
    return 0;
}
