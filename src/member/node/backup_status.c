/* SPDX-License-Identifier: Apache-2.0
 *
 * node/backup_status: collects this member's backup report and the cluster's status
 * (backup/status.h) for other members, clients and metrics.
 */
#include "node/backup.h"

#include <stdio.h>

/* An uploader that has seen no verification result for this long reports it.  Verification reads
 * about 20 MB/s, so a large database takes hours. */
enum { UNVERIFIED_MS = 6 * 3600 * 1000 };

static void add_if(struct backup_report *r, enum backup_problem_id id, const char *reason)
{
    if (reason[0] != '\0') {
        backup_report_add(r, id, slice_cstr(reason));
    }
}

static void add_uploader_problems(const struct assembly_backup *b,
                                  const struct backup_ship_stats *st, struct backup_report *r)
{
    bool is_verified_since = r->word.check.time_s > b->check_problem_s;
    add_if(r, BACKUP_PROBLEM_LOG_FAILING, st->log_error);
    add_if(r, BACKUP_PROBLEM_BASE_FAILING, st->base_error);
    add_if(r, BACKUP_PROBLEM_VERIFICATION_BLOCKED, is_verified_since ? "" : b->check_problem);
    add_if(r, BACKUP_PROBLEM_UNRESTORABLE, b->audit.damage);
    add_if(r, BACKUP_PROBLEM_TIMELINE_CONFLICT, b->audit.conflict);
    add_if(r, BACKUP_PROBLEM_OBJECT_REJECTED, b->audit.rejected);
    if (st->lacks_key) {
        backup_report_add(r, BACKUP_PROBLEM_KEY_MISSING, SLICE_NULL);
    }
    if (b->prove.lacks_majority) {
        add_if(r, BACKUP_PROBLEM_VERIFICATION_BLOCKED,
               "no majority of the members returned the same hash");
    }
    if (st->has_point && r->word.check.time_s == 0 && st->uploading_ms > UNVERIFIED_MS) {
        add_if(r, BACKUP_PROBLEM_VERIFICATION_OLD, "it was never verified");
    }
}

static void add_key_mismatch(const struct assembly_backup *b, struct backup_report *r)
{
    for (size_t i = 0; i < b->turn.peer_count; i++) {
        const struct turn_peer *p = &b->turn.peers[i];
        if (p->has_word && p->word.recipients_id != 0 &&
            p->word.recipients_id != b->turn.recipients_id) {
            add_if(r, BACKUP_PROBLEM_ENCRYPTION_MISMATCH,
                   b->readers == NULL ? "this member uploads plaintext"
                                      : "the certificates differ");
        }
        if (p->has_word && !backup_trust_accepts(&b->trust, p->word.auth_key_id)) {
            add_if(r, BACKUP_PROBLEM_KEY_MISMATCH,
                   p->word.auth_key_id == 0 ? "that member has no authentication key"
                                            : "that member signs with a key that this one lacks");
        }
    }
}

static void own_report(const struct assembly_backup *b, struct backup_report *r)
{
    const struct core *core = driver_core(b->driver);
    const struct member *m = membership_find(core_members(core), core_member_id(core));
    struct backup_ship_stats st;
    backup_ship_stats(b->ship, &st);
    *r = (struct backup_report){.name = slice_cstr(m != NULL ? m->name : ""),
                                .url = slice_cstr(b->store->url),
                                .interval_ms = b->interval_ms,
                                .access_age_ms = backup_survey_age_ms(&b->survey),
                                .base_s = st.image_s};
    r->location = b->store->location != NULL ? slice_cstr(b->store->location) : r->url;
    assembly_turn_word(&b->turn, &r->word);
    if (st.is_shipping) {
        /* The uploader notices a swap only with its next tick. */
        if (b->survey.swaps > 0 &&
            env_mono_ms(b->survey.env) - b->survey.swap_ms < st.uploading_ms) {
            r->word.has_point = false;
        }
        add_uploader_problems(b, &st, r);
    } else if (r->word.is_failing && !b->survey.is_failing) {
        /* It passes the access check, but has just handed over because its uploads failed. */
        backup_report_add(r, BACKUP_PROBLEM_NO_ACCESS,
                          slice_cstr(st.log_error[0] != '\0' ? st.log_error : st.base_error));
    }
    if (b->survey.is_failing) {
        backup_report_add(r, BACKUP_PROBLEM_NO_ACCESS, slice_cstr(b->survey.error));
    }
    if (b->store->lacks_conditions || b->survey.probes_stored > 1) {
        backup_report_add(r, BACKUP_PROBLEM_NO_CONDITIONS, SLICE_NULL);
    }
    add_key_mismatch(b, r);
    add_if(r, BACKUP_PROBLEM_NEW_TIMELINE, st.timeline_note);
    if (st.has_vanished) {
        backup_report_add(r, BACKUP_PROBLEM_TIMELINE_VANISHED, SLICE_NULL);
    }
    if (b->survey.is_superseded) {
        backup_report_add(r, BACKUP_PROBLEM_SUPERSEDED, SLICE_NULL);
    }
}

static void act(struct assembly_backup *b, uint64_t requests)
{
    if (b->is_leaving) {
        return;
    }
    if ((requests & BACKUP_REQUEST_UPLOAD) != 0) {
        backup_ship_hurry(b->ship);
    }
    if ((requests & BACKUP_REQUEST_ACCESS) != 0) {
        backup_survey_refresh(&b->survey);
    }
}

bool assembly_backup_word(struct assembly_backup *b, struct slice request, struct buf *out)
{
    struct backup_report r;
    if (b->ship == NULL) {
        buf_append_cstr(out, TURN_NOT_CONFIGURED);
        return false;
    }
    own_report(b, &r);
    if (request.len == 0) { /* 0.2.0 rejects anything longer than the election state */
        backup_word_encode(&r.word, out);
    } else {
        backup_report_encode(&r, out);
        act(b, request.data[0]);
    }
    return true;
}

bool assembly_backup_evaluate(const struct assembly_backup *b, struct assembly_backup_status *out)
{
    if (b->ship == NULL) {
        return false;
    }
    own_report(b, &out->reports[0]);
    size_t count = 1 + assembly_turn_reports(&b->turn, out->reports + 1);
    backup_status_evaluate(out->reports, count, false, &out->status);
    return true;
}

bool assembly_backup_status(struct assembly_backup *b, uint64_t requests, struct buf *out)
{
    if (b->ship == NULL) {
        return false;
    }
    struct assembly_backup_status *s = mem_alloc(sizeof(*s));
    (void)assembly_backup_evaluate(b, s);
    backup_status_encode(&s->status, out);
    mem_free(s);
    act(b, requests);
    if (requests != 0 && !b->is_leaving) {
        assembly_turn_forward(&b->turn, requests);
    }
    return true;
}

void assembly_backup_checked(struct assembly_backup *b, const char *problem)
{
    struct backup_ship_stats st;
    if (b->ship != NULL) {
        backup_ship_stats(b->ship, &st);
        (void)snprintf(b->check_problem, sizeof(b->check_problem), "%s", problem);
        b->check_problem_s = st.point_s;
        backup_audit_hurry(&b->audit);
    }
}

void assembly_backup_collect_problems(const struct assembly_backup *b, struct metrics *m)
{
    struct assembly_backup_status *s = mem_alloc(sizeof(*s));
    size_t counts[BACKUP_PROBLEM_COUNT] = {0};
    if (assembly_backup_evaluate(b, s)) {
        for (size_t i = 0; i < s->status.count; i++) {
            counts[s->status.findings[i].id]++;
        }
        for (size_t id = 0; id < BACKUP_PROBLEM_COUNT; id++) {
            const struct backup_problem *p = &backup_problems[id];
            const char *labels[] = {p->name, backup_severity_name(p->severity), b->store->url};
            metric_set(metrics_with(m, METRIC_BACKUP_PROBLEMS, labels), (double)counts[id]);
        }
    }
    mem_free(s);
}
