/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects this member's backup report and the cluster's backup status (backup/uploader/status.h)
 * for peers, clients and metrics.
 */
#include "backup/uploader/agent_internal.h"

#include <stdio.h>

/* An uploader that has seen no verification result for this long reports it.  Verification reads
 * about 20 MB/s, so a large database takes hours. */
enum { UNVERIFIED_MS = 6 * 3600 * 1000 };

static void add_if(struct backup_report *r, enum backup_cause_id id, const char *reason)
{
    if (reason[0] != '\0') {
        backup_report_add(r, id, slice_cstr(reason));
    }
}

static void add_uploader_problems(const struct backup_agent *b,
                                  const struct backup_uploader_stats *st, struct backup_report *r)
{
    bool is_verified_since = r->state.verification.time_s > b->check_problem_s;
    add_if(r, BACKUP_CAUSE_LOG_FAILING, st->log_error);
    add_if(r, BACKUP_CAUSE_BASE_FAILING, st->base_error);
    add_if(r, BACKUP_CAUSE_VERIFICATION_BLOCKED, is_verified_since ? "" : b->check_problem);
    add_if(r, BACKUP_CAUSE_UNRESTORABLE, b->monitor.presence_check.corruption);
    add_if(r, BACKUP_CAUSE_TIMELINE_CONFLICT, b->monitor.presence_check.conflict);
    add_if(r, BACKUP_CAUSE_OBJECT_REJECTED, b->monitor.presence_check.rejected);
    add_if(r, BACKUP_CAUSE_RETENTION_OVERDUE, b->prune.problem);
    if (b->repo.clock_skew_s != 0) {
        add_if(r, BACKUP_CAUSE_CLOCK_SKEW,
               b->repo.clock_skew_s > 0 ? "the repository's clock is the later one"
                                        : "the repository's clock is the earlier one");
    }
    if (st->lacks_key) {
        backup_report_add(r, BACKUP_CAUSE_KEY_MISSING, SLICE_NULL);
    }
    if (st->has_point && r->state.verification.time_s == 0 && st->uploading_ms > UNVERIFIED_MS) {
        add_if(r, BACKUP_CAUSE_VERIFICATION_OLD, "it has never been verified");
    }
}

static void add_key_mismatch(const struct backup_agent *b, struct backup_report *r)
{
    for (size_t i = 0; i < b->election.peer_count; i++) {
        const struct election_peer *p = &b->election.peers[i];
        if (p->has_state && p->state.recipients_id != 0 &&
            p->state.recipients_id != b->election.recipients_id) {
            add_if(r, BACKUP_CAUSE_ENCRYPTION_MISMATCH,
                   b->recipients == NULL ? "this member uploads plaintext"
                                         : "the encryption certificates differ");
        }
        if (p->has_state && !backup_trust_accepts(&b->trust, p->state.auth_key_id)) {
            add_if(r, BACKUP_CAUSE_KEY_MISMATCH,
                   p->state.auth_key_id == 0
                       ? "that member has no authentication key"
                       : "that member uses an authentication key that this member lacks");
        }
    }
}

static void add_standby_problems(const struct backup_upstream *upstream, struct backup_report *r)
{
    if (upstream != NULL) {
        const char *problem = upstream->problem(upstream->arg);
        add_if(r, BACKUP_CAUSE_NOT_FOLLOWING, problem != NULL ? problem : "");
        const char *staleness = upstream->staleness(upstream->arg);
        add_if(r, BACKUP_CAUSE_STALE_STATE, staleness != NULL ? staleness : "");
    }
}

static void own_report(const struct backup_agent *b, struct backup_report *r)
{
    const struct core *core = driver_core(b->options.driver);
    const struct member *m = membership_find(core_members(core), core_member_id(core));
    struct backup_uploader_stats st;
    backup_uploader_stats(b->uploader, &st);
    *r = (struct backup_report){.name = slice_cstr(m != NULL ? m->name : ""),
                                .url = slice_cstr(b->store->url),
                                .interval_ms = b->options.interval_ms,
                                .base_s = st.base_s};
    r->location = b->store->location != NULL ? slice_cstr(b->store->location) : r->url;
    r->needs_distrust = b->distrust.is_own && b->distrust.is_pending;
    agent_election_state(&b->election, &r->state);
    backup_monitor_report(&b->monitor, r);
    if (st.is_uploading) {
        if (b->monitor.presence_check.run.position.timeline.number == st.timeline) {
            r->oldest_s = b->monitor.presence_check.oldest_s;
        }
        add_uploader_problems(b, &st, r);
    } else if (r->state.is_failing && !b->monitor.probe.is_failing) {
        /* It passes the access check, but has just handed over because its uploads failed. */
        const char *reason = "its uploads have stalled";
        if (st.log_error[0] != '\0') {
            reason = st.log_error;
        } else if (st.base_error[0] != '\0') {
            reason = st.base_error;
        }
        backup_report_add(r, BACKUP_CAUSE_NO_ACCESS, slice_cstr(reason));
    }
    if (b->monitor.probe.is_failing) {
        backup_report_add(r, BACKUP_CAUSE_NO_ACCESS, slice_cstr(b->monitor.probe.error));
    }
    if (b->store->lacks_conditional_put || b->monitor.probe.probes_stored > 1) {
        backup_report_add(r, BACKUP_CAUSE_NO_CONDITIONS, SLICE_NULL);
    }
    add_key_mismatch(b, r);
    add_standby_problems(b->options.upstream, r);
    if (distrust_needs_warning(&b->distrust)) {
        backup_report_add(r, BACKUP_CAUSE_DATA_DIFFERS, SLICE_NULL);
    }
    add_if(r, st.lacks_parent_writes ? BACKUP_CAUSE_WRITES_MISSING : BACKUP_CAUSE_NEW_TIMELINE,
           st.timeline_note);
    if (st.has_vanished) {
        backup_report_add(r, BACKUP_CAUSE_TIMELINE_VANISHED, SLICE_NULL);
    }
    if (b->monitor.probe.is_superseded) {
        backup_report_add(r, BACKUP_CAUSE_SUPERSEDED, SLICE_NULL);
    }
}

static void handle_requests(struct backup_agent *b, uint64_t requests)
{
    if (b->is_draining) {
        return;
    }
    if ((requests & BACKUP_REQUEST_UPLOAD) != 0) {
        backup_uploader_flush(b->uploader);
    }
    if (requests != 0) {
        agent_election_follow(&b->election);
        backup_monitor_refresh(&b->monitor, (requests & BACKUP_REQUEST_ACCESS) != 0);
    }
}

bool backup_agent_peer_report(struct backup_agent *b, struct slice request, struct buf *out)
{
    struct backup_report r;
    if (b->uploader == NULL) {
        buf_append_cstr(out, ELECTION_NOT_CONFIGURED);
        return false;
    }
    struct buf origin = BUF_INIT;
    backup_origin_write(backup_uploader_origin(b->uploader), &origin);
    own_report(b, &r);
    r.origin = buf_slice(&origin);
    backup_report_encode(&r, out);
    buf_deinit(&origin);
    handle_requests(b, request.len > 0 ? request.data[0] : 0);
    return true;
}

bool backup_agent_evaluate(const struct backup_agent *b, struct backup_agent_status *out)
{
    if (b->uploader == NULL) {
        return false;
    }
    own_report(b, &out->reports[0]);
    size_t count = 1 + agent_election_reports(&b->election, out->reports + 1);
    backup_status_evaluate(out->reports, count, false, &out->status);
    return true;
}

bool backup_agent_status(struct backup_agent *b, uint64_t requests, struct buf *out)
{
    if (b->uploader == NULL) {
        return false;
    }
    struct backup_agent_status *s = mem_alloc(sizeof(*s));
    (void)backup_agent_evaluate(b, s);
    backup_status_encode(&s->status, out);
    mem_free(s);
    handle_requests(b, requests);
    if (requests != 0 && !b->is_draining) {
        agent_election_forward(&b->election, requests);
    }
    return true;
}

void backup_agent_verified(struct backup_agent *b, const char *problem)
{
    struct backup_uploader_stats st;
    if (b->uploader != NULL) {
        backup_uploader_stats(b->uploader, &st);
        (void)snprintf(b->check_problem, sizeof(b->check_problem), "%s", problem);
        b->check_problem_s = st.point_s;
        b->monitor.presence_check.wants_results = true;
    }
}

void backup_agent_collect_status(const struct backup_agent *b, struct metrics *m)
{
    struct backup_agent_status *s = mem_alloc(sizeof(*s));
    if (backup_agent_evaluate(b, s)) {
        const struct backup_observation *point = &s->status.observer->observed;
        const char *store[] = {b->store->url};
        metric_set(metrics_with(m, METRIC_BACKUP_LAG_SECONDS, store), (double)point->lag_ms / 1e3);
        metric_set(metrics_with(m, METRIC_BACKUP_REVISION, store), (double)point->revision);
        for (size_t id = 0; id < BACKUP_CAUSE_COUNT; id++) {
            const struct backup_cause *p = &backup_causes[id];
            size_t count = 0;
            for (size_t i = 0; i < s->status.count; i++) {
                const struct backup_cause *found = &backup_causes[s->status.findings[i].id];
                count += found->problem == p->problem && found->severity == p->severity ? 1 : 0;
            }
            const char *labels[] = {p->problem->name, backup_severity_name(p->severity),
                                    b->store->url};
            metric_set(metrics_with(m, METRIC_BACKUP_PROBLEMS, labels), (double)count);
        }
    }
    mem_free(s);
}

bool backup_agent_needs_distrust(const struct backup_agent *b)
{
    return b->uploader != NULL && distrust_is_unrecorded(&b->distrust);
}

bool backup_agent_is_outvoted(const struct backup_agent *b)
{
    return b->quorum_check.is_outvoted;
}

uint32_t backup_agent_timeline(const struct backup_agent *b)
{
    struct backup_uploader_stats st = {0};
    if (b->uploader != NULL) {
        backup_uploader_stats(b->uploader, &st);
    }
    return st.timeline;
}
