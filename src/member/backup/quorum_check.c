/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects quorum hashes for backup verification. quorum_check.h describes the design.
 *
 * Invariants: one round runs at a time. Each of its requests completes once, and no response is
 * recorded after a stop.
 */
#include "backup/quorum_check.h"

#include "base/err.h"
#include "base/log.h"
#include "membership/peer_body.h"
#include "membership/peer_body.h"

static struct env *env_of(const struct quorum_check *c)
{
    return driver_env(c->driver);
}

/* ---- responses ---- */

static void finish_round(struct quorum_check *c)
{
    ensure(!c->is_local_pending && c->pending_count == 0);
    uint64_t now = env_mono_ms(env_of(c));
    struct backup_quorum_hash hash;
    struct backup_uploader_stats st;
    backup_uploader_stats(c->uploader, &st);
    if (c->local.req.err == ERR_RPC_COMPACTED) {
        c->next_ms = now + QUORUM_CHECK_COMPACTED_MS;
        return;
    }
    c->lacks_majority = !backup_quorum_hash_find(c->hashes, c->hash_count, c->member_count, &hash);
    if (c->lacks_majority) {
        log_warn("cannot record a hash for backup verification: the members did not return a "
                 "majority of equal hashes; retrying",
                 LOG_I64("revision", c->revision), LOG_U64("responses", c->hash_count),
                 LOG_U64("members", c->member_count));
        c->next_ms = now + QUORUM_CHECK_RETRY_MS;
        return;
    }
    c->base_backups = st.bases;
    c->next_ms = now + QUORUM_CHECK_RETRY_MS; /* a change of uploader may lose the hash */
    backup_uploader_set_quorum_hash(c->uploader, &hash);
}

static void record_response(struct quorum_check *c, int err, const struct backup_quorum_hash *hash)
{
    ensure(c->pending_count > 0 && c->hash_count < ARRAY_LEN(c->hashes) && !c->is_stopped);
    if (err == 0) {
        c->hashes[c->hash_count++] = *hash;
    }
    c->pending_count--;
    if (c->pending_count == 0) {
        finish_round(c);
    }
}

static void on_local_hash(struct core_request *r)
{
    struct quorum_check *c = container_of(r, struct quorum_check, local.req);
    ensure(c->is_local_pending);
    const struct mvcc_hash_value *h = &c->local.hash;
    c->is_local_pending = false;
    if (c->on_ended != NULL) {
        c->on_ended(c->ended_arg);
    } else if (!c->is_stopped) {
        const struct backup_quorum_hash hash = {c->revision, h->compact_rev, h->hash};
        record_response(c, r->err != 0 ? r->err : h->depends_on_compaction ? ERR_AGAIN : 0, &hash);
    }
}

static void on_peer_hash(void *user, const struct service_peer_response *r)
{
    struct quorum_check_request *a = user;
    ensure(a->handle != NULL);
    struct member_hash h = {0};
    a->handle = NULL;
    int err = r->err != 0 ? r->err : member_hash_response_parse(r->status, r->body, &h);
    const struct backup_quorum_hash hash = {a->owner->revision, h.compact_rev, h.hash};
    record_response(a->owner, err, &hash);
}

/* ---- requests ---- */

static void request_peer_hash(struct quorum_check *c, struct quorum_check_request *a,
                              const struct member *to, struct slice body)
{
    ensure(a->handle == NULL);
    const struct service_peer_request q = {
        .urls = &to->peer_urls,
        .method = "GET",
        .path = "/members/hashkv",
        .body = body,
        .timeout_ms = c->timeout_ms,
        .accepts_any_status = true,
    };
    *a = (struct quorum_check_request){.owner = c};
    a->handle = c->peers->send(c->peers->arg, &q, on_peer_hash, a);
    c->pending_count += a->handle != NULL ? 1 : 0;
}

static void start_round(struct quorum_check *c, int64_t revision)
{
    ensure(c->pending_count == 0 && !c->is_local_pending && !c->is_stopped);
    const struct core *core = driver_core(c->driver);
    const struct membership *ms = core_members(core);
    struct buf body = BUF_INIT;
    size_t requested = 0;
    c->revision = revision;
    c->hash_count = 0;
    c->member_count = ms->count;
    c->pending_count = 1;
    member_hash_request_json(&body, revision);
    for (size_t i = 0; c->peers != NULL && i < ms->count && requested < QUORUM_CHECK_PEERS_MAX;
         i++) {
        const struct member *m = &ms->members[i];
        if (m->id != core_member_id(core) && m->peer_urls.count > 0) {
            request_peer_hash(c, &c->requests[requested++], m, buf_slice(&body));
        }
    }
    buf_deinit(&body);
    core_request_init(&c->local.req, CORE_HASH_KV);
    c->local.rev = revision;
    c->local.req.on_reply = on_local_hash;
    c->is_local_pending = true;
    driver_submit(c->driver, &c->local.req);
}

/* The change log must extend past the base backup, so that the hashed revision can be restored from
 * it. */
static bool is_due(const struct quorum_check *c, const struct backup_uploader_stats *st,
                   struct backup_uploader_position *claim)
{
    const struct backup_presence_check *a = c->presence_check;
    uint64_t now = env_mono_ms(env_of(c));
    bool has_new_base = st->bases != c->base_backups;
    bool is_overdue =
        a->has_results && (a->newest.time_s + QUORUM_CHECK_PERIOD_MS / 1000 < st->base_s ||
                           (a->has_failed && a->newest.time_s < st->base_s));
    uint64_t interval_ms = a->has_failed ? QUORUM_CHECK_FAILED_MS : QUORUM_CHECK_PERIOD_MS;
    bool is_interval_over = c->stored_ms == 0 || now - c->stored_ms >= interval_ms;
    return c->pending_count == 0 && !c->is_local_pending && (has_new_base || is_overdue) &&
           is_interval_over && now >= c->next_ms &&
           backup_uploader_get_position(c->uploader, claim) && st->point_s > st->base_s;
}

static void on_tick(struct env_timer *t)
{
    struct quorum_check *c = container_of(t, struct quorum_check, timer);
    struct backup_uploader_position claim;
    struct backup_uploader_stats st;
    backup_uploader_stats(c->uploader, &st);
    if (st.quorum_hashes != c->stored_count) {
        c->stored_count = st.quorum_hashes;
        c->stored_ms = env_mono_ms(env_of(c));
        if (c->on_stored != NULL) {
            c->on_stored(c->arg);
        }
    }
    if (st.has_point && !c->presence_check->has_results &&
        st.uploading_ms < PRESENCE_CHECK_SETTLE_MS) {
        /* keeps a failed verification visible after a change of uploader */
        backup_presence_check_refresh(c->presence_check);
    }
    c->lacks_majority = c->lacks_majority && st.is_uploading;
    if (is_due(c, &st, &claim)) {
        start_round(c, claim.revision);
    }
    env_of(c)->exec->ops->timer_start(env_of(c)->exec, t, QUORUM_CHECK_TICK_MS);
}

/* ---- lifecycle ---- */

void quorum_check_start(struct quorum_check *c)
{
    ensure(!c->timer.is_active);
    c->timer.fire = on_tick;
    env_of(c)->exec->ops->timer_start(env_of(c)->exec, &c->timer, QUORUM_CHECK_TICK_MS);
}

void quorum_check_stop(struct quorum_check *c)
{
    if (c->is_stopped) {
        return;
    }
    c->is_stopped = true;
    env_of(c)->exec->ops->timer_stop(env_of(c)->exec, &c->timer);
    for (size_t i = 0; i < QUORUM_CHECK_PEERS_MAX; i++) {
        if (c->requests[i].handle != NULL) {
            c->peers->cancel(c->peers->arg, c->requests[i].handle);
            c->requests[i].handle = NULL;
        }
    }
}

void quorum_check_drain(struct quorum_check *c, void (*on_ended)(void *arg), void *arg)
{
    ensure(c->on_ended == NULL);
    quorum_check_stop(c);
    if (c->is_local_pending) {
        c->on_ended = on_ended;
        c->ended_arg = arg;
    } else {
        on_ended(arg);
    }
}
