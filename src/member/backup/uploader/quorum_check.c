/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares hashes before a base backup. quorum_check.h describes the design.
 *
 * Invariants: one round runs at a time, and it ends only after the local hash has completed.
 */
#include "backup/uploader/quorum_check.h"

#include "base/err.h"
#include "base/log.h"
#include "membership/peer_body.h"

enum { HASH_BYTES_PER_MS = 10000 }; /* a slow disk */

static bool is_same(const struct backup_quorum_hash *a, const struct backup_quorum_hash *b)
{
    return a->revision == b->revision && a->compact_revision == b->compact_revision &&
           a->hash == b->hash;
}

bool backup_quorum_hash_find(const struct backup_quorum_hash *responses, size_t count,
                             size_t member_count, struct backup_quorum_hash *out)
{
    for (size_t i = 0; i < count; i++) {
        size_t votes = 0;
        for (size_t j = 0; j < count; j++) {
            votes += is_same(&responses[i], &responses[j]) ? 1 : 0;
        }
        if (2 * votes > member_count) {
            *out = responses[i];
            return true;
        }
    }
    return false;
}

static void round_end(struct quorum_check *c)
{
    c->is_running = false;
    for (size_t i = 0; i < ARRAY_LEN(c->requests); i++) {
        if (c->requests[i].handle != NULL) {
            c->peers->cancel(c->peers->arg, c->requests[i].handle);
        }
        c->requests[i] = (struct quorum_check_request){0};
    }
}

/* ---- responses ---- */

/* One contradiction may come from a race with a compaction on etcd members. */
static void contradiction_record(struct quorum_check *c, bool is_contradicted)
{
    if (is_contradicted && c->was_contradicted) {
        c->is_outvoted = true;
        log_error("a majority of the members has another hash than this member, so it stops "
                  "uploading the backup; run `cairnctl doctor`",
                  LOG_I64("revision", c->revision));
    }
    c->was_contradicted = is_contradicted;
}

static void round_evaluate(struct quorum_check *c)
{
    const struct mvcc_hash_value *h = &c->local.hash;
    const struct backup_quorum_hash own = {c->revision, h->compact_rev, h->hash};
    struct backup_quorum_hash votes[RAFT_MEMBERS_MAX + 1] = {own};
    struct backup_quorum_hash majority;
    size_t count = 1;
    bool is_pending = false;
    if (!c->is_running || c->is_local_pending) {
        return;
    }
    for (const struct quorum_check_request *a = c->requests; a < c->requests + RAFT_MEMBERS_MAX;
         a++) {
        is_pending = is_pending || a->handle != NULL;
        if (a->hash.revision == c->revision || (a->has_no_live_key && h->depends_on_compaction)) {
            votes[count++] = a->has_no_live_key ? own : a->hash;
        }
    }
    bool has_own = c->local.req.err == 0 && h->rev == c->revision;
    bool has_majority = has_own && backup_quorum_hash_find(votes, count, c->voter_count, &majority);
    if (has_own && !has_majority && is_pending) {
        return;
    }
    bool is_comparable = has_majority && majority.compact_revision == own.compact_revision;
    bool is_agreed = is_comparable && majority.hash == own.hash;
    if (is_comparable && !h->depends_on_compaction) {
        contradiction_record(c, !is_agreed);
    }
    round_end(c);
    backup_uploader_hash_done(c->uploader, is_agreed ? &own : NULL);
}

static void on_local_hash(struct core_request *r)
{
    struct quorum_check *c = container_of(r, struct quorum_check, local.req);
    ensure(c->is_local_pending);
    c->is_local_pending = false;
    if (c->on_ended != NULL) {
        c->on_ended(c->ended_arg);
    } else {
        round_evaluate(c);
    }
}

static void on_peer_hash(void *user, const struct service_peer_response *r)
{
    struct quorum_check_request *a = user;
    struct quorum_check *c = a->owner;
    ensure(a->handle != NULL);
    struct member_hash h = {0};
    a->handle = NULL;
    int err = r->err != 0 ? r->err : member_hash_response_parse(r->status, r->body, &h);
    if (err == 0) {
        a->hash = (struct backup_quorum_hash){c->local.rev != 0 ? c->revision : h.rev,
                                              h.compact_rev, h.hash};
    }
    a->has_no_live_key = r->err == 0 && err == ERR_AGAIN;
    round_evaluate(c);
}

/* ---- requests ---- */

static void peers_request(struct quorum_check *c, uint64_t timeout_ms)
{
    const struct core *core = driver_core(c->driver);
    const struct membership *ms = core_members(core);
    struct quorum_check_request *a = c->requests;
    struct buf body = BUF_INIT;
    member_hash_request_json(&body, c->local.rev);
    for (size_t i = 0; c->peers != NULL && i < ms->count && a < c->requests + RAFT_MEMBERS_MAX;
         i++) {
        const struct member *m = &ms->members[i];
        const struct service_peer_request q = {.urls = &m->peer_urls,
                                               .method = "GET",
                                               .path = "/members/hashkv",
                                               .body = buf_slice(&body),
                                               .timeout_ms = timeout_ms,
                                               .accepts_any_status = true};
        if (m->id != core_member_id(core) && !m->is_learner && m->peer_urls.count > 0) {
            a->owner = c;
            a->handle = c->peers->send(c->peers->arg, &q, on_peer_hash, a);
            a++;
        }
    }
    buf_deinit(&body);
}

bool quorum_check_begin(struct quorum_check *c, int64_t revision)
{
    struct core_status st;
    if (c->is_running || c->is_stopped) {
        return false;
    }
    core_status(driver_core(c->driver), &st);
    c->is_running = c->is_local_pending = true;
    c->revision = revision;
    c->voter_count = membership_voter_count(core_members(driver_core(c->driver)));
    core_request_init(&c->local.req, CORE_HASH_KV);
    /* For the compacted revision, members return the cached hash from before the compaction. 0
     * requests the current revision, which is the same one on an idle cluster. */
    c->local.rev = revision == st.compact_rev ? 0 : revision;
    c->local.req.on_reply = on_local_hash;
    peers_request(c, c->timeout_ms + st.db_size / HASH_BYTES_PER_MS);
    driver_submit(c->driver, &c->local.req);
    return true;
}

/* ---- lifecycle ---- */

void quorum_check_stop(struct quorum_check *c)
{
    c->is_stopped = true;
    round_end(c);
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
