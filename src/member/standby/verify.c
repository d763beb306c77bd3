/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves that the standby equals its source.
 *
 * It first copies the leases and users, which no hash covers. It then asks each endpoint in turn for
 * HashKV of its newest revision, waits for that revision, and computes the same hash. The standby is
 * equal if a majority of the endpoints agrees, and otherwise differs if any disagrees. Only a hash
 * that a compaction has made incomparable is requested again.
 */
#include <inttypes.h>

#include "base/log.h"
#include "standby/internal.h"

enum {
    ATTEMPTS_MAX = 3,
    INTERRUPTION_MS = 10000, /* the longest time without a verified watch */
    RECORD_MS = 20000,       /* until a difference is recorded in the repository */
    RETRY_MS = 600000,       /* of a scheduled verification that reached no endpoint */
};

static void stage_set(struct standby *s, enum verify_stage stage)
{
    s->verify.stage = stage;
    s->verify.stage_ms = env_mono_ms(s->env);
    standby_wake(s);
}

/* Only a command may take a snapshot for the users. */
static void begin(struct standby *s, bool is_command)
{
    struct verify *v = &s->verify;
    uint64_t now = env_mono_ms(s->env);
    *v = (struct verify){.interval_s = v->interval_s,
                         .followed_ms = now,
                         .is_command = is_command,
                         .retry_ms = now + u64_min((uint64_t)v->interval_s * 1000, RETRY_MS)};
    s->leases.copy.is_requested = true;
    s->users.copy.is_requested = is_command;
    stage_set(s, VERIFY_COPYING);
}

void standby_verify_start(struct standby *s)
{
    if (s->verify.stage == VERIFY_IDLE) {
        begin(s, true);
    } else {
        s->verify.is_repeated = true;
    }
}

static void verify_end(struct standby *s)
{
    struct verify *v = &s->verify;
    standby_source_request_end(&v->call);
    standby_source_disconnect(&v->client);
    stage_set(s, VERIFY_IDLE);
    s->leases.copy.is_requested = s->users.copy.is_requested = false;
    if (v->failure[0] != '\0') {
        log_warn("cannot verify the standby", LOG_STR("reason", v->failure));
    }
    if (v->is_repeated) {
        begin(s, true);
    }
}

static void hash_request(struct standby *s)
{
    struct verify *v = &s->verify;
    v->client = v->client != NULL ? v->client : standby_source_connect(s, v->endpoint, 1);
    v->attempts++;
    stage_set(s, VERIFY_SOURCE);
    standby_source_request(s, &v->call, SOURCE_HASH, NULL);
}

static void conclude(struct standby *s)
{
    struct verify *v = &s->verify;
    v->is_equal = v->matches > s->endpoints.count / 2;
    if (v->is_equal) {
        s->state.difference[0] = '\0';
        s->state.equal_s = standby_wall_ms(s) / 1000;
        s->state.equal_rev = v->matched_rev;
        log_info("the standby equals its source", LOG_I64("revision", s->state.equal_rev));
        standby_save(s);
    }
    if (v->is_equal && v->mismatch[0] != '\0') {
        standby_reason(v->failure,
                       "the standby equals the majority, but a member of the source is corrupt: %s",
                       v->mismatch);
    } else if (v->mismatch[0] != '\0') {
        standby_distrust(s, s->state.equal_rev, v->mismatch);
    }
    stage_set(s, VERIFY_RECORDING);
}

/* `failure` is NULL if the endpoint's hash was compared. */
static void endpoint_end(struct standby *s, const char *failure)
{
    struct verify *v = &s->verify;
    if (failure != NULL && v->failure[0] == '\0') {
        standby_reason(v->failure, "%s: %s", s->endpoints.items[v->endpoint], failure);
    }
    standby_source_disconnect(&v->client);
    v->attempts = 0;
    (++v->endpoint < s->endpoints.count ? hash_request : conclude)(s);
}

static void on_copied(struct standby *s)
{
    const char *users = s->verify.is_command ? s->users.copy.problem : "",
               *leases = s->leases.copy.problem;
    s->verify.has_copied = users[0] == '\0' && leases[0] == '\0';
    if (!s->verify.has_copied) {
        standby_reason(s->verify.failure, "cannot copy the %s: %s",
                       users[0] != '\0' ? "users and roles" : "leases",
                       users[0] != '\0' ? users : leases);
    }
    hash_request(s);
}

static void on_source_hash(struct standby *s, const Etcdserverpb__HashKVResponse *r)
{
    struct verify *v = &s->verify;
    struct core_hash *h = &v->ours.as.hash;
    if (v->call.err != 0) {
        endpoint_end(s, v->call.failure);
        return;
    }
    v->retry_ms = env_mono_ms(s->env) + (uint64_t)v->interval_s * 1000;
    core_request_init(&h->req, CORE_HASH_KV);
    /* etcd 3.5 has the revision only in the header. */
    h->rev = v->revision = r->hash_revision != 0 ? r->hash_revision : r->header->revision;
    h->compact_rev = r->compact_revision > 0 ? r->compact_revision : -1;
    if (h->rev <= 0 || h->compact_rev > h->rev) {
        endpoint_end(s, "its hash has no valid revision");
    } else {
        stage_set(s, VERIFY_CATCHING_UP);
    }
}

static void on_local_hash(struct standby *s, const Etcdserverpb__HashKVResponse *theirs)
{
    struct verify *v = &s->verify;
    const struct core_hash *h = &v->ours.as.hash;
    /* The standby may have compacted further than the member that responded. */
    bool is_comparable = h->req.err == 0 && (h->hash.compact_rev <= 0 ||
                                             h->hash.compact_rev == theirs->compact_revision);
    if (h->req.err != 0 && h->req.err != ERR_RPC_COMPACTED) {
        endpoint_end(s, err_text(h->req.err));
    } else if (is_comparable && h->hash.hash == theirs->hash) {
        v->matched_rev =
            v->matches++ == 0 || v->revision < v->matched_rev ? v->revision : v->matched_rev;
        endpoint_end(s, NULL);
    } else if (is_comparable && !h->hash.depends_on_compaction) {
        standby_reason(v->mismatch,
                       "at revision %" PRId64 ", its hash is %" PRIu32
                       " and that of the source's member %" PRIx64 " is %" PRIu32,
                       v->revision, h->hash.hash, theirs->header->member_id, theirs->hash);
        endpoint_end(s, NULL);
    } else if (v->attempts < ATTEMPTS_MAX) {
        hash_request(s);
    } else {
        endpoint_end(s, "the hashes were not comparable during a compaction; try again");
    }
}

static bool is_due(const struct standby *s)
{
    const struct verify *v = &s->verify;
    int64_t age_s = standby_wall_ms(s) / 1000 - s->state.equal_s;
    return v->interval_s > 0 && (age_s >= v->interval_s || age_s < 0) &&
           env_mono_ms(s->env) >= v->retry_ms && standby_status_problem(s) == NULL &&
           s->replace.stage == REPLACE_IDLE;
}

static bool is_copying(const struct copy *c)
{
    return c->is_requested || c->is_forced;
}

void standby_verify_tick(struct standby *s)
{
    struct verify *v = &s->verify;
    uint64_t now = env_mono_ms(s->env);
    v->followed_ms = s->follow.is_verified && s->poll.failure[0] == '\0' ? now : v->followed_ms;
    if (v->stage == VERIFY_IDLE && is_due(s)) {
        begin(s, false);
    } else if (v->stage == VERIFY_IDLE || v->ours.is_busy) {
        return;
    } else if (standby_follow_is_off(s) || now - v->followed_ms >= INTERRUPTION_MS) {
        const char *problem = standby_status_problem(s);
        standby_reason(v->failure, "%s",
                       problem != NULL ? problem : "the connection to the source was lost");
        verify_end(s);
    } else if (v->stage == VERIFY_COPYING && !is_copying(&s->users.copy) &&
               !is_copying(&s->leases.copy)) {
        on_copied(s);
    } else if (v->stage == VERIFY_SOURCE && v->call.call == NULL) {
        on_source_hash(s, &v->call.as.hash);
    } else if (v->stage == VERIFY_CATCHING_UP &&
               (standby_rev(s) >= v->revision || s->poll.current_ms > v->stage_ms)) {
        v->stage = VERIFY_LOCAL;
        standby_submit(s, &v->ours);
    } else if (v->stage == VERIFY_LOCAL) {
        on_local_hash(s, &v->call.as.hash);
    } else if (v->stage == VERIFY_RECORDING && !s->save.is_busy &&
               (!backup_agent_needs_distrust(node_parts(s->node)->backup) ||
                now - v->stage_ms >= RECORD_MS)) {
        verify_end(s);
    }
}
