/* SPDX-License-Identifier: Apache-2.0
 *
 * The health of a standby. Its conditions, metrics, backup findings, log lines and cairnpb.Standby
 * all derive from the functions at the top, so they cannot disagree.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "standby/internal.h"
#include "wire/standby.pb-c.h"

enum { PROBLEM_LOG_MS = 60000, STALE_MS = 3 * STANDBY_POLL_MS };

/* ---- following ---- */

const char *standby_status_problem(const struct standby *s)
{
    const struct poll *p = &s->poll;
    if (s->state.stopped[0] != '\0') {
        return s->state.stopped;
    }
    if (s->client == NULL) {
        return "it was started without --standby-of";
    }
    if (s->replace.cause[0] != '\0') {
        return s->replace.cause;
    }
    if (standby_follow_is_off(s)) {
        if (standby_replace_is_promoting(s)) {
            return "it is being promoted";
        }
        return s->is_stopping ? "it is stopping" : "it is being reseeded";
    }
    if (p->current_ms != 0 && env_mono_ms(s->env) - p->current_ms <= STANDBY_CURRENT_MS) {
        return NULL;
    }
    if (p->failure[0] != '\0' || s->follow.failure[0] != '\0') {
        return p->failure[0] != '\0' ? p->failure : s->follow.failure;
    }
    return p->source_rev == 0 ? "it has not reached the source yet" : "it is catching up";
}

/* Appends standby_status_problem, and the progress or the failure of a reseed. */
static void problem_append(const struct standby *s, struct buf *out)
{
    const struct replace *r = &s->replace;
    const char *problem = standby_status_problem(s);
    buf_append_cstr(out, problem != NULL ? problem : "");
    if (r->stage != REPLACE_IDLE && r->kind == REPLACE_RESEED) {
        buf_append_cstr(out, "; reseeding: ");
        standby_replace_describe(s, out);
    } else if (problem == r->cause && r->failure[0] != '\0') {
        buf_printf(out, "; the reseed failed: %s", r->failure);
    } else if (problem == r->cause) {
        buf_append_cstr(out, "; it needs `cairnctl standby reseed`");
    }
}

const char *standby_status_backup_problem(void *standby)
{
    const struct standby *s = standby;
    return s->state.difference[0] != '\0' ? s->state.difference : standby_status_problem(s);
}

int64_t standby_status_trusted_rev(void *standby)
{
    const struct standby_state *state = &((const struct standby *)standby)->state;
    if (state->difference[0] == '\0') {
        return INT64_MAX;
    }
    return state->trusted_rev > 0 ? state->trusted_rev : 1;
}

/* Returns -1 if it is unknown. */
static int64_t lag_ms(const struct standby *s)
{
    return s->poll.current_ms == 0 ? -1 : (int64_t)(env_mono_ms(s->env) - s->poll.current_ms);
}

static int64_t lag_revisions(const struct standby *s)
{
    return s->poll.source_rev > standby_rev(s) ? s->poll.source_rev - standby_rev(s) : 0;
}

/* ---- leases and users ---- */

bool standby_copy_begin(struct standby *s, struct copy *c, uint64_t interval_ms)
{
    uint64_t now = env_mono_ms(s->env);
    if (now < s->denied_until_ms || (now < c->due_ms && !c->is_requested)) {
        return false;
    }
    c->start_ms = now;
    c->due_ms = now + interval_ms;
    c->is_forced = c->is_requested;
    c->is_requested = false;
    return true;
}

void standby_copy_end(struct standby *s, struct copy *c, const char *problem)
{
    standby_reason(c->problem, "%s", problem != NULL ? problem : "");
    c->is_forced = false;
    if (problem == NULL) {
        c->matched_ms = c->start_ms;
    } else {
        c->due_ms = env_mono_ms(s->env) + STANDBY_RETRY_MS;
    }
    standby_wake(s);
}

static const char *copy_problem(const struct standby *s, const struct copy *c)
{
    if (c->problem[0] != '\0') {
        return c->problem;
    }
    if (c == &s->users.copy && s->state.has_stale_users) {
        return "the source has not confirmed them";
    }
    bool is_old =
        env_mono_ms(s->env) - (c->matched_ms != 0 ? c->matched_ms : s->start_ms) > STALE_MS;
    return is_old ? "they have not been compared with the source for 3 minutes" : NULL;
}

/* A standby that does not follow reports only that. */
const char *standby_status_staleness(void *standby)
{
    const struct standby *s = standby;
    if (standby_status_problem(s) != NULL) {
        return NULL;
    }
    const char *users = copy_problem(s, &s->users.copy);
    return users != NULL ? users : copy_problem(s, &s->leases.copy);
}

/* ---- conditions, the log and metrics ---- */

static enum condition_id condition_of(const struct standby *s)
{
    return s->state.stopped[0] != '\0' || s->replace.cause[0] != '\0'
               ? CONDITION_STANDBY_STOPPED
               : CONDITION_STANDBY_NOT_FOLLOWING;
}

void standby_conditions(const struct standby *s, struct condition_set *set)
{
    if (s->is_promoted) {
        return;
    }
    struct buf problem = BUF_INIT;
    const char *staleness = standby_status_staleness(s->upstream.arg);
    problem_append(s, &problem);
    if (problem.len > 0) {
        condition_raise(set, condition_of(s), "%s", buf_cstr(&problem));
    }
    if (s->state.difference[0] != '\0') {
        condition_raise(set, CONDITION_STANDBY_DIFFERS, "%s", s->state.difference);
    }
    if (staleness != NULL) {
        condition_raise(set, CONDITION_STANDBY_STALE, "%s", staleness);
    }
    if (lag_ms(s) >= 0) {
        condition_raise(set, CONDITION_STANDBY,
                        "its lag is %" PRId64 " revisions and at most %.1f s", lag_revisions(s),
                        (double)lag_ms(s) / 1000);
    }
    condition_raise_if(set, CONDITION_STANDBY, true);
    buf_deinit(&problem);
}

void standby_status_log(struct standby *s)
{
    bool is_following = standby_status_problem(s) == NULL;
    uint64_t now = env_mono_ms(s->env);
    if (is_following && !s->was_following) {
        s->log_ms = 0;
        log_info("the standby follows its source", LOG_I64("revision", standby_rev(s)));
    } else if (!is_following && now >= s->log_ms && !standby_replace_is_promoting(s)) {
        const struct condition *c = &conditions[condition_of(s)];
        struct buf problem = BUF_INIT;
        problem_append(s, &problem);
        s->log_ms = now + PROBLEM_LOG_MS;
        log_error(c->summary, LOG_STR("reason", buf_cstr(&problem)), LOG_STR("next", c->action),
                  LOG_I64("revision", standby_rev(s)),
                  LOG_I64("source-revision", s->poll.source_rev));
        buf_deinit(&problem);
    }
    s->was_following = is_following;
}

void standby_collect(const struct standby *s, struct metrics *m)
{
    char id[24];
    const char *labels[] = {id};
    if (s->is_promoted) {
        return;
    }
    (void)snprintf(id, sizeof(id), "%" PRIx64, s->state.cluster_id);
    metric_set(metrics_with(m, METRIC_STANDBY_FOLLOWING, labels),
               standby_status_problem(s) == NULL);
    metric_set(metrics_with(m, METRIC_STANDBY_VERIFIED_TIMESTAMP_SECONDS, labels),
               (double)s->state.equal_s);
    if (s->poll.source_rev != 0) {
        metric_set(metrics_with(m, METRIC_STANDBY_LAG_REVISIONS, labels), (double)lag_revisions(s));
    }
    if (lag_ms(s) >= 0) {
        metric_set(metrics_with(m, METRIC_STANDBY_LAG_SECONDS, labels), (double)lag_ms(s) / 1000);
    }
}

/* ---- cairnpb.Standby ---- */

static ProtobufCBinaryData text_of(const char *text)
{
    return wire_pb_bytes(slice_cstr(text != NULL ? text : ""));
}

static Cairnpb__StandbyCopy copy_status(const struct standby *s, const struct copy *c)
{
    Cairnpb__StandbyCopy out = CAIRNPB__STANDBY_COPY__INIT;
    out.age_ms = c->matched_ms == 0 ? -1 : (int64_t)(env_mono_ms(s->env) - c->matched_ms);
    out.problem = text_of(copy_problem(s, c));
    return out;
}

static Cairnpb__StandbyVerification verification_status(const struct standby *s)
{
    Cairnpb__StandbyVerification out = CAIRNPB__STANDBY_VERIFICATION__INIT;
    out.is_running = s->verify.stage != VERIFY_IDLE;
    out.failure = text_of(s->verify.failure);
    out.difference = text_of(s->state.difference);
    out.equal_s = s->state.equal_s;
    out.equal_revision = s->state.equal_rev;
    return out;
}

static void standby_status_append(const struct standby *s, Cairnpb__StandbyStatus status,
                                  struct buf *out)
{
    Cairnpb__StandbyCopy leases = copy_status(s, &s->leases.copy),
                         users = copy_status(s, &s->users.copy);
    Cairnpb__StandbyVerification verification = verification_status(s);
    struct buf problem = BUF_INIT, stage = BUF_INIT;
    problem_append(s, &problem);
    if (standby_replace_is_promoting(s) || s->replace.stage != REPLACE_IDLE) {
        standby_replace_describe(s, &stage);
    }
    status.source_revision = s->poll.source_rev;
    status.lag_ms = lag_ms(s);
    status.problem = wire_pb_bytes(buf_slice(&problem));
    status.leases = &leases;
    status.users = &users;
    status.verification = &verification;
    *(standby_replace_is_promoting(s) ? &status.promotion->stage : &status.reseed_stage) =
        wire_pb_bytes(buf_slice(&stage));
    status.has_stale_users = s->state.has_stale_users;
    status.reseed_failure = text_of(s->replace.failure);
    status.cluster_id = core_cluster_id(driver_core(s->driver));
    status.promotion->failure = text_of(s->replace.promotion_failure);
    wire_pb_append(out, &status.base);
    buf_deinit(&problem);
    buf_deinit(&stage);
}

void standby_status_handle(void *standby, enum service_standby_method method, bool is_forced,
                           struct buf *out)
{
    struct standby *s = standby;
    Cairnpb__StandbyStatus status = CAIRNPB__STANDBY_STATUS__INIT;
    Cairnpb__StandbyPromotion promotion = CAIRNPB__STANDBY_PROMOTION__INIT;
    status.source = wire_pb_bytes(buf_slice(&s->state.source));
    status.source_cluster_id = s->state.cluster_id;
    status.revision = standby_rev(s);
    status.promotion = &promotion;
    status.start_id = s->start_id;
    if (s->is_promoted) {
        promotion.last_revision = s->state.last_rev;
        promotion.start_revision = s->state.start_rev;
        promotion.placeholder_leases = (uint64_t)s->state.placeholder_leases;
        promotion.voters = membership_voter_count(core_members(driver_core(s->driver)));
        wire_pb_append(out, &status.base);
        return;
    }
    if (method == SERVICE_STANDBY_VERIFY) {
        standby_verify_start(s);
    } else if (method == SERVICE_STANDBY_PROMOTE) {
        standby_replace_start(s, is_forced ? REPLACE_FORCED : REPLACE_PLANNED);
    } else if (method == SERVICE_STANDBY_RESEED) {
        s->replace.is_automatic = false;
        standby_replace_start(s, REPLACE_RESEED);
    }
    standby_status_append(s, status, out);
}
