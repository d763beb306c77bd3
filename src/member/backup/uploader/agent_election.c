/* SPDX-License-Identifier: Apache-2.0
 *
 * The election of the backup uploader. uploader_election.h describes the design.
 *
 * Invariants: a poll refers to its entry of `peers`, so entries move only while no poll is in
 * flight. A token is never reused. The member resigns before it stops polling.
 */
#include "backup/uploader/agent_election.h"

#include "backup/repository/cms.h"
#include "backup/uploader/agent.h"
#include "base/limits.h"
#include "base/log.h"
#include "core/conditions.h"
#include "core/db_access.h"

enum {
    POLL_INTERVAL_MS = 2000,
    RESPONSE_DUE_MS = 1500, /* a later response counts as a miss */
    /* A poll that times out closes its connection. On overloaded machines, a TLS handshake for
     * each poll would keep them overloaded, so a late poll stays in flight. */
    POLL_TIMEOUT_MS = RESPONSE_DUE_MS + LIMIT_TLS_HANDSHAKE_MS,
    FORWARD_INTERVAL_MS = 100, /* minimum time between polls that clients cause */
    MISSES_MAX = 2,
    FAILING_MIN_MS = 5000, /* shorter failures do not justify a change of uploader */
    HOLDOFF_FIRST_MS = 10000,
    HOLDOFF_MAX_MS = 60000,
};

static struct core *core_of(const struct agent_election *e)
{
    return driver_core(e->driver);
}

static uint64_t now_ms(const struct agent_election *e)
{
    return env_mono_ms(driver_env(e->driver));
}

/* ---- this member's state ---- */

static bool is_healthy(const struct agent_election *e)
{
    struct core *core = core_of(e);
    struct core_status st;
    core_status(core, &st);
    return st.leader != 0 && !e->is_resigning && !core_is_learner(core) &&
           !distrust_has_wrong_data(e->distrust) &&
           !apply_has_alarm(core_apply(core), SCHEMA_ALARM_CORRUPT);
}

/* A new machine may lack the setting. A peer that has gone silent counts with its last report. */
static bool lacks_encryption(const struct agent_election *e)
{
    bool is_required = false;
    for (const struct election_peer *p = e->peers; p < e->peers + e->peer_count; p++) {
        is_required |= p->state.recipients_id != 0 && p->state.recipients_id != e->recipients_id;
    }
    return is_required && e->recipients_id == cms_recipients_id(NULL);
}

void agent_election_state(const struct agent_election *e, struct backup_member_state *out)
{
    struct core *core = core_of(e);
    struct backup_uploader_stats st;
    /* -1: the whole history is available */
    int64_t history = core_history_rev(core);
    backup_uploader_stats(e->uploader, &st);
    bool is_broken = st.is_uploading && st.failing_ms >= FAILING_MIN_MS;
    *out = (struct backup_member_state){
        .member_id = core_member_id(core),
        .repo_id = e->monitor->probe.repo_id,
        .is_eligible = st.is_current && is_healthy(e) && !lacks_encryption(e),
        .is_failing = e->monitor->probe.is_failing || is_broken || now_ms(e) < e->holdoff_until_ms,
        .is_uploading = st.is_uploading,
        .is_leader = core_is_leader(core),
        .timeline = e->monitor->observer.timeline.number,
        .revision = e->monitor->observer.revision,
        .history_rev = history < 0 ? 0 : history,
        .point_s = e->monitor->observer.time_s,
        .lag_ms = st.lag_ms,
        .has_point = st.is_uploading && st.has_point,
        .pieces = st.pieces,
        .pieces_total = st.pieces_total,
        .auth_key_id = e->auth_key_id,
        .recipients_id = e->recipients_id,
        .timeline_id = st.known_id,
        .timeline_revision = st.known_revision,
        .run_id = st.run_id,
    };
    if (st.is_uploading && st.has_point) {
        out->timeline = st.timeline;
        out->revision = st.revision;
        out->point_s = st.point_s;
        out->verification = e->monitor->presence_check.newest;
    }
}

/* ---- the decision ---- */

/* Collects the states of the members that use the same repository, this member first. Returns their
 * number. */
static size_t collect_states(const struct agent_election *e,
                             struct backup_member_state states[RAFT_MEMBERS_MAX + 1])
{
    ensure(e->peer_count <= RAFT_MEMBERS_MAX);
    size_t n = 1;
    agent_election_state(e, &states[0]);
    for (size_t i = 0; i < e->peer_count; i++) {
        const struct election_peer *p = &e->peers[i];
        if (p->has_state && !p->has_other_repo) {
            states[n] = p->state;
            states[n++].lag_ms += now_ms(e) - p->response_ms;
        }
    }
    return n;
}

static uint64_t add_saturating(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}

size_t agent_election_reports(const struct agent_election *e, struct backup_report *out)
{
    size_t n = 0;
    for (size_t i = 0; i < e->peer_count; i++) {
        const struct election_peer *p = &e->peers[i];
        const struct member *m = membership_find(core_members(core_of(e)), p->id);
        struct backup_report *r = &out[n];
        if (m == NULL) {
            continue; /* removed since the last poll */
        }
        if (p->has_state && backup_report_decode(buf_slice(&p->report), r) == 0) {
            uint64_t age_ms = now_ms(e) - p->response_ms;
            r->state.lag_ms = add_saturating(r->state.lag_ms, age_ms);
            r->observed.lag_ms = add_saturating(r->observed.lag_ms, age_ms);
            r->access_age_ms = add_saturating(r->access_age_ms, age_ms);
            r->results_age_ms = add_saturating(r->results_age_ms, age_ms);
        } else {
            *r = (struct backup_report){.state.member_id = p->id};
            backup_report_add(r, p->missing_reason, SLICE_NULL);
        }
        r->name = slice_cstr(m->name);
        n++;
    }
    return n;
}

static bool is_elected(const struct agent_election *e)
{
    struct backup_member_state states[RAFT_MEMBERS_MAX + 1];
    for (size_t i = 0; i < e->peer_count; i++) {
        if (!e->peers[i].was_polled && e->token == 0) {
            return false; /* that peer may be uploading */
        }
        if (e->peers[i].is_forbidden) {
            return core_is_leader(core_of(e)) && !distrust_has_wrong_data(e->distrust);
        }
    }
    if (e->token == 0 && e->distrust->is_pending) {
        return false; /* the record explains why the timeline may differ from this member */
    }
    bool has_probed = e->monitor->probe.repo_id != 0 || e->monitor->probe.is_failing;
    size_t n = collect_states(e, states);
    return has_probed && backup_elect_uploader(states, n) == 0;
}

/* Starts or extends the holdoff while this member's uploads fail, and clears it after a success. */
static void update_holdoff(struct agent_election *e)
{
    struct backup_uploader_stats st;
    backup_uploader_stats(e->uploader, &st);
    if (!st.is_uploading) {
        return;
    }
    if (st.failing_ms >= FAILING_MIN_MS) {
        if (now_ms(e) >= e->holdoff_until_ms) {
            e->holdoff_ms = e->holdoff_ms == 0 ? HOLDOFF_FIRST_MS : 2 * e->holdoff_ms;
            e->holdoff_ms = e->holdoff_ms < HOLDOFF_MAX_MS ? e->holdoff_ms : HOLDOFF_MAX_MS;
            e->holdoff_until_ms = now_ms(e) + e->holdoff_ms;
            e->monitor->probe.due_ms = 0;
        }
    } else if (st.failing_ms == 0 && st.has_point) {
        e->holdoff_ms = 0;
        e->holdoff_until_ms = 0;
    }
}

void agent_election_follow(struct agent_election *e)
{
    struct backup_member_state states[RAFT_MEMBERS_MAX + 1];
    const struct backup_member_state *uploader = NULL;
    for (size_t i = 0, n = collect_states(e, states); i < n; i++) {
        if (states[i].has_point &&
            (uploader == NULL || (states[i].is_eligible && !uploader->is_eligible))) {
            uploader = &states[i];
        }
    }
    const struct backup_timeline_info *own = backup_probe_own_timeline(&e->monitor->probe);
    if (uploader != NULL) {
        const struct backup_timeline timeline = {uploader->timeline, e->monitor->probe.cluster_id};
        backup_observer_follow(&e->monitor->observer, timeline, uploader->timeline_id,
                               uploader->point_s);
    } else if (own != NULL && own->has_origin &&
               own->timeline.number > e->monitor->observer.timeline.number) {
        backup_observer_follow(&e->monitor->observer, own->timeline, own->id, 0);
    }
}

static void decide(struct agent_election *e)
{
    ensure(e->token == 0 || e->token == e->last_token);
    update_holdoff(e); /* first, because losing the election resets the uploader's failure state */
    bool was_uploader = e->token != 0;
    bool is_uploader = is_elected(e);
    if (is_uploader != was_uploader) {
        e->token = is_uploader ? ++e->last_token : 0;
        log_debug("backup uploader role changed", LOG_BOOL("is-uploader", is_uploader));
    }
    agent_election_follow(e);
}

/* ---- polling peers ---- */

static void compare_repository(struct agent_election *e, struct election_peer *p)
{
    bool has_other_repo = p->state.repo_id != 0 && e->monitor->probe.repo_id != 0 &&
                          p->state.repo_id != e->monitor->probe.repo_id;
    if (has_other_repo && !p->has_other_repo) {
        log_error(
            "another member uses a different backup repository; each member uploads a separate "
            "backup. Give all members the same bucket or network file system in --backup-to",
            LOG_STR("repository", e->monitor->probe.store->url), LOG_HEX("remote-peer-id", p->id));
    }
    p->has_other_repo = has_other_repo;
}

static enum backup_cause_id missing_reason_of(const struct net_response *a)
{
    if (a->status != 403 && a->status != 404) {
        return BACKUP_CAUSE_NO_RESPONSE;
    }
    if (a->status == 403) {
        return BACKUP_CAUSE_STATUS_DENIED;
    }
    if (slice_has_prefix(a->body, SLICE_LIT(ELECTION_NOT_CONFIGURED))) {
        return BACKUP_CAUSE_NOT_CONFIGURED;
    }
    return BACKUP_CAUSE_NOT_SUPPORTED;
}

static void count_miss(struct election_peer *p)
{
    p->misses++;
    if (p->misses >= MISSES_MAX) {
        p->was_polled = true;
        p->is_forbidden = false;
        p->has_state = false;
        p->missing_reason = BACKUP_CAUSE_NO_RESPONSE;
    }
}

/* A restored member may meet a leftover of the old cluster under the same cluster ID. A peer's
 * uploads are this cluster's only if both members complete linearizable reads. */
static void timeline_learn(struct agent_election *e, const struct backup_member_state *peer)
{
    struct backup_uploader_stats st;
    backup_uploader_stats(e->uploader, &st);
    bool is_witness = st.is_current && peer->is_eligible;
    backup_uploader_learn_timeline(e->uploader, peer->timeline_id,
                                   is_witness ? peer->timeline_revision : 0,
                                   is_witness ? peer->run_id : 0, peer->has_point);
}

static void on_response(void *arg, const struct net_response *a)
{
    struct election_peer *p = arg;
    struct agent_election *e = p->owner;
    ensure(p->request != NULL && p < e->peers + e->peer_count);
    struct backup_report report;
    p->request = NULL;
    if (a->err != 0) {
        count_miss(p);
        decide(e);
        return;
    }
    p->misses = 0;
    p->was_polled = true;
    p->is_forbidden = a->status == 403;
    if (a->status == 200 && backup_report_decode(a->body, &report) == 0 &&
        report.state.member_id == p->id) {
        p->has_state = true;
        p->state = report.state;
        buf_clear(&p->report);
        buf_append_slice(&p->report, a->body);
        p->response_ms = now_ms(e);
        compare_repository(e, p);
        if (!p->has_other_repo) {
            timeline_learn(e, &p->state);
            backup_uploader_learn_origin(e->uploader, report.origin);
        }
        p->was_distrusted = report.needs_distrust && !p->has_other_repo &&
                            (p->was_distrusted || distrust_member(e->distrust, p->id));
    } else {
        p->has_state = false;
        p->missing_reason = missing_reason_of(a);
    }
    decide(e);
}

static void poll_peer(struct agent_election *e, struct election_peer *p, const struct member *m)
{
    const struct net_request q = {
        .env = driver_env(e->driver),
        .pool = e->pool,
        .tls = e->tls,
        .urls = &m->peer_urls,
        .method = "GET",
        .path = "/cairn/backup",
        .body = slice_make(&p->requests, 1), /* any body requests a full report */
        .cluster_id = core_cluster_id(core_of(e)),
        /* An unreachable URL must not keep the poll from the next one. */
        .url_timeout_ms = m->peer_urls.count == 1 ? POLL_TIMEOUT_MS : RESPONSE_DUE_MS,
        .accepts_any_status = true,
        .on_response = on_response,
        .arg = p,
    };
    if (p->request == NULL) {
        p->request = net_request_start(&q);
        p->polled_ms = now_ms(e);
        p->requests = 0;
    }
}

void agent_election_forward(struct agent_election *e, uint64_t requests)
{
    for (size_t i = 0; i < e->peer_count; i++) {
        struct election_peer *p = &e->peers[i];
        const struct member *m = membership_find(core_members(core_of(e)), p->id);
        p->requests |= (uint8_t)requests;
        /* Extra polls must not use up MISSES_MAX faster than the timer does. */
        if (m != NULL && p->misses == 0 && now_ms(e) - p->polled_ms >= FORWARD_INTERVAL_MS) {
            poll_peer(e, p, m);
        }
    }
}

static void cancel_polls(struct agent_election *e)
{
    for (size_t i = 0; i < e->peer_count; i++) {
        if (e->peers[i].request != NULL) {
            net_request_cancel(e->peers[i].request);
            e->peers[i].request = NULL;
        }
    }
}

/* Takes over the report of a known peer. */
static struct election_peer peer_known(struct agent_election *e, struct election_peer *old,
                                       size_t count, uint64_t id)
{
    for (size_t i = 0; i < count; i++) {
        if (old[i].id == id) {
            ensure(old[i].request == NULL);
            struct election_peer known = old[i];
            old[i].report = (struct buf)BUF_INIT;
            return known;
        }
    }
    return (struct election_peer){.owner = e, .id = id, .missing_reason = BACKUP_CAUSE_NO_RESPONSE};
}

/* Rebuilds the peer list from the membership, and keeps the state of known peers. */
static void peers_set(struct agent_election *e, const struct membership *ms, uint64_t own)
{
    struct election_peer old[RAFT_MEMBERS_MAX];
    size_t old_count = e->peer_count;
    cancel_polls(e);
    memcpy(old, e->peers, old_count * sizeof(old[0]));
    e->peer_count = 0;
    for (size_t i = 0; i < ms->count && e->peer_count < RAFT_MEMBERS_MAX; i++) {
        if (ms->members[i].id != own) {
            e->peers[e->peer_count++] = peer_known(e, old, old_count, ms->members[i].id);
        }
    }
    for (size_t i = 0; i < old_count; i++) {
        buf_deinit(&old[i].report);
    }
}

static void poll_peers(struct agent_election *e)
{
    const struct membership *ms = core_members(core_of(e));
    uint64_t own = core_member_id(core_of(e));
    size_t n = 0;
    bool is_same = true;
    for (size_t i = 0; i < ms->count; i++) {
        if (ms->members[i].id != own) {
            is_same = is_same && n < e->peer_count && e->peers[n].id == ms->members[i].id;
            n++;
        }
    }
    if (!is_same || n != e->peer_count) {
        peers_set(e, ms, own);
    }
    for (size_t i = 0; i < e->peer_count; i++) {
        struct election_peer *p = &e->peers[i];
        const struct member *m = membership_find(ms, p->id);
        if (p->request != NULL &&
            now_ms(e) - p->polled_ms >= RESPONSE_DUE_MS * m->peer_urls.count) {
            count_miss(p);
        }
        poll_peer(e, p, m);
    }
}

/* ---- lifecycle ---- */

static bool has_no_timeline(const struct agent_election *e)
{
    const struct backup_monitor *m = e->monitor;
    const struct backup_timeline_info *own = backup_probe_own_timeline(&m->probe);
    return m->observer.timeline.number == 0 && m->probe.has_listed && !m->probe.is_failing &&
           (own == NULL || !own->has_origin);
}

static void on_timer(struct env_timer *timer)
{
    struct agent_election *e = container_of(timer, struct agent_election, timer);
    struct env_exec *exec = driver_env(e->driver)->exec;
    distrust_update(e->distrust, has_no_timeline(e));
    /* The record needs the observer, which has missed a timeline that was written only briefly. */
    if (e->distrust->is_pending && has_no_timeline(e)) {
        e->monitor->probe.due_ms = 0;
    }
    poll_peers(e);
    decide(e);
    exec->ops->timer_start(exec, timer, POLL_INTERVAL_MS);
}

void agent_election_start(struct agent_election *e)
{
    ensure(!e->timer.is_active);
    struct env_exec *exec = driver_env(e->driver)->exec;
    e->timer.fire = on_timer;
    exec->ops->timer_start(exec, &e->timer, 0);
}

void agent_election_resign(struct agent_election *e)
{
    e->is_resigning = true;
    distrust_update(e->distrust, has_no_timeline(e));
}

void agent_election_stop(struct agent_election *e)
{
    ensure(e->is_resigning);
    struct env_exec *exec = driver_env(e->driver)->exec;
    exec->ops->timer_stop(exec, &e->timer);
    cancel_polls(e);
    for (size_t i = 0; i < e->peer_count; i++) {
        buf_deinit(&e->peers[i].report);
    }
    e->peer_count = 0;
}
