/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves that the standby equals its source.
 *
 * It first copies the leases and users, which no hash covers. It then gets HashKV of the source's
 * newest revision, waits for that revision, and computes the same hash with the source's compact
 * revision. One corrupt member of the source must not discredit the standby, so a difference counts
 * only if no attempt has equal hashes. The client uses the source's members in turn.
 */
#include <inttypes.h>

#include "base/log.h"
#include "standby/internal.h"

enum {
    ATTEMPTS_MAX = 3,
    MISMATCHES_MIN = 2,
    HASH_MS = 3600000,
    INTERRUPTION_MS = 10000, /* the longest time without a verified watch */
    RETRY_MS = 600000,       /* of a scheduled verification without equal hashes */
};
enum { HASH_VALUE = 2, HASH_COMPACT_REVISION = 3, HASH_REVISION = 4 };

static void verify_end(struct standby *s, const char *failure)
{
    struct verify *v = &s->verify;
    standby_reason(v->failure, "%s", failure);
    source_request_end(&v->call);
    v->stage = VERIFY_IDLE;
    s->leases.copy.is_requested = s->users.copy.is_requested = false;
    if (v->failure[0] != '\0') {
        log_warn("cannot verify the standby", LOG_STR("reason", v->failure));
    }
    if (v->is_repeated) {
        v->is_repeated = false;
        verify_start(s);
    }
    standby_wake(s);
}

void verify_start(struct standby *s)
{
    struct verify *v = &s->verify;
    if (v->stage == VERIFY_IDLE) {
        uint64_t interval_ms = (uint64_t)v->interval_s * 1000;
        v->stage = VERIFY_COPYING;
        v->attempts = v->mismatches = 0;
        v->followed_ms = env_mono_ms(s->env);
        v->retry_ms = v->followed_ms + (interval_ms < RETRY_MS ? interval_ms : RETRY_MS);
        s->leases.copy.is_requested = s->users.copy.is_requested = true;
        standby_wake(s);
    } else {
        v->is_repeated = true;
    }
}

static void attempt_start(struct standby *s)
{
    s->verify.stage = VERIFY_SOURCE;
    s->verify.attempts++;
    source_request(s, &s->verify.call, SOURCE_HASH, SLICE_NULL, HASH_MS);
}

static void on_copied(struct standby *s)
{
    char failure[STANDBY_REASON_BYTES];
    const char *users = s->users.copy.problem, *leases = s->leases.copy.problem;
    if (users[0] == '\0' && leases[0] == '\0') {
        attempt_start(s);
        return;
    }
    standby_reason(failure, "cannot copy the %s: %s",
                   users[0] != '\0' ? "users and roles" : "leases",
                   users[0] != '\0' ? users : leases);
    verify_end(s, failure);
}

static void on_source_hash(struct standby *s)
{
    struct verify *v = &s->verify;
    /* etcd 3.5 has the revision only in the header. */
    int64_t revision = (int64_t)source_number(&v->call, HASH_REVISION);
    v->theirs = (struct mvcc_hash_value){
        .hash = (uint32_t)source_number(&v->call, HASH_VALUE),
        .compact_rev = (int64_t)source_number(&v->call, HASH_COMPACT_REVISION),
        .rev = revision != 0 ? revision : source_header(buf_slice(&v->call.response)).revision};
    if (v->call.failure[0] != '\0') {
        verify_end(s, v->call.failure);
    } else if (v->theirs.rev <= 0) {
        verify_end(s, "the source's hash has no revision");
    } else {
        v->stage = VERIFY_CATCHING_UP;
        standby_wake(s);
    }
}

static void local_hash_start(struct standby *s)
{
    struct verify *v = &s->verify;
    v->stage = VERIFY_LOCAL;
    core_request_init(&v->ours.as.req, CORE_HASH_KV);
    v->ours.as.hash.rev = v->theirs.rev;
    v->ours.as.hash.compact_rev = v->theirs.compact_rev > 0 ? v->theirs.compact_rev : -1;
    standby_submit(s, &v->ours);
}

static void result_equal(struct standby *s)
{
    s->state.difference[0] = '\0';
    s->state.equal_s = standby_wall_ms(s) / 1000;
    s->state.equal_rev = s->verify.theirs.rev;
    log_info("the standby equals its source", LOG_I64("revision", s->state.equal_rev),
             LOG_U64("hash", s->verify.theirs.hash));
    standby_save(s);
    verify_end(s, "");
}

static void result_different(struct standby *s)
{
    const struct condition *c = &conditions[CONDITION_STANDBY_DIFFERS];
    standby_reason(s->state.difference, "%s", s->verify.mismatch);
    log_error(c->summary, LOG_STR("reason", s->state.difference), LOG_STR("next", c->action));
    standby_save(s);
    verify_end(s, "");
}

static void on_local_hash(struct standby *s)
{
    struct verify *v = &s->verify;
    const struct core_hash *h = &v->ours.as.hash;
    /* The standby may have compacted further than the member that responded. */
    bool is_comparable = h->req.err == 0 &&
                         (h->hash.compact_rev <= 0 || h->hash.compact_rev == v->theirs.compact_rev);
    if (h->req.err != 0 && h->req.err != ERR_RPC_COMPACTED) {
        verify_end(s, err_text(h->req.err));
        return;
    }
    if (is_comparable && h->hash.hash == v->theirs.hash) {
        result_equal(s);
        return;
    }
    if (is_comparable && !h->hash.depends_on_compaction) {
        v->mismatches++;
        standby_reason(v->mismatch,
                       "at revision %" PRId64 ", its hash is %" PRIu32
                       " and that of the source's member %" PRIx64 " is %" PRIu32,
                       v->theirs.rev, h->hash.hash,
                       source_header(buf_slice(&v->call.response)).member_id, v->theirs.hash);
    }
    if (v->attempts < ATTEMPTS_MAX) {
        attempt_start(s);
    } else if (v->mismatches >= MISMATCHES_MIN) {
        result_different(s);
    } else {
        verify_end(s, "the hashes were not comparable during a compaction; try again");
    }
}

static bool is_due(const struct standby *s)
{
    const struct verify *v = &s->verify;
    int64_t age_s = standby_wall_ms(s) / 1000 - s->state.equal_s;
    return v->interval_s > 0 && (age_s >= v->interval_s || age_s < 0) &&
           env_mono_ms(s->env) >= v->retry_ms && status_problem(s) == NULL;
}

static bool is_copying(const struct copy *c)
{
    return c->is_requested || c->is_forced;
}

void verify_tick(struct standby *s)
{
    struct verify *v = &s->verify;
    uint64_t now = env_mono_ms(s->env);
    v->followed_ms = s->follow.is_verified && s->poll.failure[0] == '\0' ? now : v->followed_ms;
    if (v->stage == VERIFY_IDLE && is_due(s)) {
        verify_start(s);
    } else if (v->stage == VERIFY_IDLE || v->ours.is_busy) {
        return;
    } else if (follow_is_off(s) || now - v->followed_ms >= INTERRUPTION_MS) {
        const char *problem = status_problem(s);
        verify_end(s, problem != NULL ? problem : "the connection to the source was lost");
    } else if (v->stage == VERIFY_COPYING && !is_copying(&s->users.copy) &&
               !is_copying(&s->leases.copy)) {
        on_copied(s);
    } else if (v->stage == VERIFY_SOURCE && v->call.call == NULL) {
        on_source_hash(s);
    } else if (v->stage == VERIFY_CATCHING_UP && standby_rev(s) >= v->theirs.rev) {
        local_hash_start(s);
    } else if (v->stage == VERIFY_LOCAL) {
        on_local_hash(s);
    }
}
