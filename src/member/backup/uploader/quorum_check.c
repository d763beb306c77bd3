/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares hashes before a base backup. quorum_check.h describes the design.
 *
 * Invariants: one round runs at a time, and it ends only after the local hash has completed.
 */
#include "backup/uploader/quorum_check.h"

#include "base/err.h"
#include "base/log.h"

enum { HASH_BYTES_PER_MS = 10000 }; /* a slow disk */

static void round_end(struct quorum_check *c)
{
    c->is_running = false;
    peer_hashes_reset(&c->hashes);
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
    struct member_hash votes[ARRAY_LEN(c->hashes.results) + 1] = {
        {.hash = h->hash, .compact_rev = h->compact_rev}};
    size_t count = 1;
    if (!c->is_running || c->is_local_pending) {
        return;
    }
    for (size_t i = 0; i < c->hashes.count; i++) {
        const struct peer_hash *p = &c->hashes.results[i];
        if (p->err == 0 && (p->rev != 0 || p->hash.rev == c->revision)) {
            votes[count++] = p->hash;
        } else if (p->has_no_live_key && h->depends_on_compaction) {
            votes[count++] = votes[0];
        }
    }
    bool has_own = c->local.req.err == 0 && h->rev == c->revision;
    const struct member_hash *majority = member_hash_majority(votes, count, c->voter_count);
    if (has_own && majority == NULL && c->hashes.pending > 0) {
        return;
    }
    bool is_comparable = has_own && majority != NULL && majority->compact_rev == h->compact_rev;
    bool is_agreed = is_comparable && majority->hash == h->hash;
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

static void on_peer_hash(struct peer_hashes *hashes, const struct peer_hash *result)
{
    (void)result;
    round_evaluate(container_of(hashes, struct quorum_check, hashes));
}

/* ---- requests ---- */

static void peers_request(struct quorum_check *c, uint64_t timeout_ms)
{
    const struct core *core = driver_core(c->driver);
    const struct membership *ms = core_members(core);
    ensure(c->hashes.count == 0);
    c->hashes.on_hash = on_peer_hash;
    for (const struct member *m = ms->members; m < ms->members + ms->count; m++) {
        if (m->id != core_member_id(core) && !m->is_learner) {
            (void)peer_hashes_request(&c->hashes, m, c->local.rev, timeout_ms);
        }
    }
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
