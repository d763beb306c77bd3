/* SPDX-License-Identifier: Apache-2.0 */
#include "integrity/hash_check.h"

#include <inttypes.h>

#include "base/log.h"

static void evaluate(struct hash_check *c);

/* ---- lifecycle ---- */

void hash_check_begin(struct hash_check *c, enum hash_check_kind kind, uint64_t local_id,
                      const struct membership *ms)
{
    *c = (struct hash_check){.kind = kind, .step = HASH_CHECK_NEED_LOCAL, .local_id = local_id};
    for (size_t i = 0; i < ms->count && c->peer_count < HASH_CHECK_PEERS_MAX; i++) {
        const struct member *m = &ms->members[i];
        if (m->id != local_id && m->peer_urls.count > 0) {
            c->peers[c->peer_count++] = (struct hash_check_peer){.id = m->id};
        }
    }
    if (kind == HASH_CHECK_COMPACT) {
        c->step = HASH_CHECK_DONE; /* until hash_check_set_hashes */
    }
}

static void insert_newest_first(struct hash_check *c, const struct member_hash *h)
{
    size_t at = c->hash_count++;
    while (at > 0 && c->hashes[at - 1].hash_rev < h->hash_rev) {
        c->hashes[at] = c->hashes[at - 1];
        at--;
    }
    c->hashes[at] = *h;
}

void hash_check_set_hashes(struct hash_check *c, const struct member_hash *hashes, size_t count,
                           int64_t checked_rev)
{
    ensure(c->kind == HASH_CHECK_COMPACT);
    c->verdict.checked_rev = checked_rev;
    for (size_t i = 0; i < count && c->hash_count < HASH_CHECK_HASHES_MAX; i++) {
        if (hashes[i].hash_rev > checked_rev && !hashes[i].depends_on_compaction) {
            insert_newest_first(c, &hashes[i]);
        }
    }
    c->step = c->hash_count > 0 && c->peer_count > 0 ? HASH_CHECK_NEED_PEERS : HASH_CHECK_DONE;
}

enum hash_check_step hash_check_step(const struct hash_check *c, int64_t *out_rev)
{
    if (c->step == HASH_CHECK_NEED_PEERS) {
        *out_rev =
            c->kind == HASH_CHECK_COMPACT ? c->hashes[c->hash_at].hash_rev : c->first.hash_rev;
    }
    return c->step;
}

static void finish(struct hash_check *c, int err)
{
    c->verdict.err = err;
    c->step = HASH_CHECK_DONE;
}

/* ---- results ---- */

void hash_check_on_local(struct hash_check *c, int err, const struct member_hash *hash)
{
    ensure(c->step == HASH_CHECK_NEED_LOCAL);
    if (err != 0) {
        finish(c, err);
    } else if (c->has_first) {
        c->second = *hash;
        evaluate(c);
    } else {
        c->first = *hash;
        c->has_first = true;
        c->step = HASH_CHECK_NEED_PEERS;
        if (c->peer_count == 0) {
            evaluate(c);
        }
    }
}

static bool all_responded(const struct hash_check *c)
{
    for (size_t i = 0; i < c->peer_count; i++) {
        if (!c->peers[i].has_responded) {
            return false;
        }
    }
    return true;
}

void hash_check_on_peer(struct hash_check *c, uint64_t id, int err, const struct member_hash *hash)
{
    size_t i = 0;
    while (i < c->peer_count && c->peers[i].id != id) {
        i++;
    }
    if (c->step != HASH_CHECK_NEED_PEERS || i == c->peer_count || c->peers[i].has_responded) {
        return;
    }
    c->peers[i].has_responded = true;
    c->peers[i].err = err;
    if (err == 0) {
        c->peers[i].hash = *hash;
    }
    if (all_responded(c)) {
        evaluate(c);
    }
}

void hash_check_on_read(struct hash_check *c, int err)
{
    ensure(c->step == HASH_CHECK_NEED_READ);
    if (err != 0) {
        finish(c, err);
    } else {
        c->step = HASH_CHECK_NEED_LOCAL;
    }
}

/* ---- initial ---- */

static void log_initial(const struct hash_check *c, const struct hash_check_peer *p,
                        const char *message)
{
    log_warn(message, LOG_HEX("local-member-id", c->local_id),
             LOG_I64("local-member-revision", c->first.hash_rev),
             LOG_I64("local-member-compact-revision", c->first.compact_rev),
             LOG_U64("local-member-hash", c->first.hash), LOG_HEX("remote-peer-id", p->id),
             LOG_I64("remote-peer-revision", p->hash.rev),
             LOG_I64("remote-peer-compact-revision", p->hash.compact_rev),
             LOG_U64("remote-peer-hash", p->hash.hash), LOG_ERR(p->err));
}

/* Returns true if the peer's data differs. */
static bool initial_differs(const struct hash_check *c, const struct hash_check_peer *p)
{
    if (p->err == ERR_RPC_FUTURE_REV) {
        log_initial(c, p, "cannot fetch hash from slow remote peer");
    } else if (p->err == ERR_RPC_COMPACTED) {
        log_initial(c, p, "cannot fetch hash from remote peer; local member is behind");
    } else if (p->err == ERR_RPC_CLUSTER_ID_MISMATCH) {
        log_initial(c, p, "cluster ID mismatch");
    }
    if (p->err != 0 || c->first.depends_on_compaction || p->hash.hash == c->first.hash) {
        return false;
    }
    if (p->hash.compact_rev != c->first.compact_rev) {
        log_initial(c, p, "found different compact revision values from remote peer");
        return false;
    }
    log_initial(c, p, "found different hash values from remote peer");
    return true;
}

static void evaluate_initial(struct hash_check *c)
{
    bool is_corrupt = false;
    for (size_t i = 0; i < c->peer_count; i++) {
        is_corrupt = initial_differs(c, &c->peers[i]) || is_corrupt;
    }
    if (!is_corrupt) {
        log_info("initial corruption checking passed; no corruption",
                 LOG_HEX("local-member-id", c->local_id));
    }
    finish(c, is_corrupt ? ERR_CORRUPT : 0);
}

/* ---- periodic ---- */

static void alarm(struct hash_check *c, uint64_t id)
{
    struct hash_check_verdict *v = &c->verdict;
    if (v->alarm_count <= HASH_CHECK_PEERS_MAX) {
        v->alarms[v->alarm_count++] = id;
    }
}

/* Raises at most one alarm per check. Further mismatches are only logged. */
static void alarm_once(struct hash_check *c, uint64_t id)
{
    if (c->verdict.alarm_count == 0) {
        alarm(c, id);
    }
}

static void periodic_self(struct hash_check *c)
{
    const struct member_hash *a = &c->first, *b = &c->second;
    if (!a->depends_on_compaction && a->hash != b->hash && a->hash_rev == b->hash_rev &&
        a->compact_rev == b->compact_rev) {
        log_warn("found hash mismatch", LOG_I64("revision-1", a->hash_rev),
                 LOG_I64("compact-revision-1", a->compact_rev), LOG_U64("hash-1", a->hash),
                 LOG_I64("revision-2", b->hash_rev), LOG_I64("compact-revision-2", b->compact_rev),
                 LOG_U64("hash-2", b->hash));
        alarm_once(c, c->local_id);
    }
}

static void periodic_peer(struct hash_check *c, const struct hash_check_peer *p)
{
    if (p->hash.rev > c->second.rev) {
        log_warn("revision from follower must be less than or equal to leader's",
                 LOG_I64("leader-revision", c->second.rev),
                 LOG_I64("follower-revision", p->hash.rev), LOG_HEX("follower-peer-id", p->id));
        alarm_once(c, p->id);
    }
    if (p->hash.compact_rev > c->second.compact_rev) {
        log_warn("compact revision from follower must be less than or equal to leader's",
                 LOG_I64("leader-compact-revision", c->second.compact_rev),
                 LOG_I64("follower-compact-revision", p->hash.compact_rev),
                 LOG_HEX("follower-peer-id", p->id));
        alarm_once(c, p->id);
    }
    if (!c->first.depends_on_compaction && p->hash.compact_rev == c->first.compact_rev &&
        p->hash.hash != c->first.hash) {
        log_warn("same compact revision then hashes must match",
                 LOG_I64("leader-compact-revision", c->second.compact_rev),
                 LOG_U64("leader-hash", c->first.hash),
                 LOG_I64("follower-compact-revision", p->hash.compact_rev),
                 LOG_U64("follower-hash", p->hash.hash), LOG_HEX("follower-peer-id", p->id));
        alarm_once(c, p->id);
    }
}

/* Runs once both local hashes and all peer responses have arrived. */
static void evaluate_periodic(struct hash_check *c)
{
    size_t checked = 0;
    periodic_self(c);
    for (size_t i = 0; i < c->peer_count; i++) {
        if (c->peers[i].err == 0) {
            checked++;
            periodic_peer(c, &c->peers[i]);
        }
    }
    log_info("finished peer corruption check", LOG_U64("number-of-peers-checked", checked));
    finish(c, 0);
}

/* ---- compact ---- */

/* Returns true if the peer's hash can be compared with the leader's; otherwise logs why not. */
static bool is_comparable(const struct hash_check *c, const struct hash_check_peer *p)
{
    const struct member_hash *leader = &c->hashes[c->hash_at];
    struct buf reason = BUF_INIT;
    if (p->err == 0 && p->hash.compact_rev == leader->compact_rev) {
        return true;
    }
    if (p->err != 0) {
        buf_append_cstr(&reason, "no response");
    } else {
        buf_printf(&reason,
                   "the peer's CompactRevision %" PRId64
                   " doesn't match leader's CompactRevision %" PRId64,
                   p->hash.compact_rev, leader->compact_rev);
    }
    log_warn("Skipped peer's hash", LOG_U64("number-of-peers", c->peer_count),
             LOG_HEX("leader-id", c->local_id), LOG_HEX("peer-id", p->id),
             LOG_STR("reason", buf_cstr(&reason)));
    buf_deinit(&reason);
    return false;
}

static void log_minority(const struct hash_check *c, uint64_t id, uint32_t hash, bool has_quorum)
{
    const struct member_hash *leader = &c->hashes[c->hash_at];
    log_error("Detected compaction hash mismatch", LOG_HEX("leader-id", c->local_id),
              LOG_I64("leader-revision", leader->hash_rev),
              LOG_I64("leader-compact-revision", leader->compact_rev),
              LOG_U64("leader-hash", leader->hash), LOG_U64("peer-hash", hash),
              LOG_HEX("peer-ids", id), LOG_BOOL("quorum-exist", has_quorum));
}

static void raise_minority(struct hash_check *c, const bool *is_included,
                           const struct member_hash *majority)
{
    const struct member_hash *leader = &c->hashes[c->hash_at];
    bool has_quorum = majority != NULL;
    if (!has_quorum) {
        log_error("Detected compaction hash mismatch but cannot identify the corrupted members, so "
                  "intentionally set the memberID as 0",
                  LOG_HEX("leader-id", c->local_id), LOG_I64("leader-revision", leader->hash_rev),
                  LOG_I64("leader-compact-revision", leader->compact_rev),
                  LOG_U64("leader-hash", leader->hash));
        alarm(c, 0);
    }
    if (has_quorum && leader->hash != majority->hash) {
        log_minority(c, c->local_id, leader->hash, has_quorum);
        alarm(c, c->local_id);
    }
    for (size_t i = 0; i < c->peer_count; i++) {
        const struct hash_check_peer *p = &c->peers[i];
        if (is_included[i] && (!has_quorum || p->hash.hash != majority->hash)) {
            log_minority(c, p->id, p->hash.hash, has_quorum);
            if (has_quorum) {
                alarm(c, p->id);
            }
        }
    }
}

static void finish_compact(struct hash_check *c, size_t hashes_checked)
{
    log_info("finished compaction hash check", LOG_U64("number-of-hashes-checked", hashes_checked));
    finish(c, 0);
}

/* Some peer could not be compared, so tries the next older compaction. */
static void next_hash(struct hash_check *c, size_t checked)
{
    const struct member_hash *leader = &c->hashes[c->hash_at];
    log_warn("skipped revision in compaction hash check; was not able to check all peers",
             LOG_U64("number-of-peers-checked", checked), LOG_U64("number-of-peers", c->peer_count),
             LOG_I64("revision", leader->hash_rev),
             LOG_I64("compactRevision", leader->compact_rev));
    if (++c->hash_at == c->hash_count) {
        finish_compact(c, c->hash_count);
        return;
    }
    for (size_t i = 0; i < c->peer_count; i++) {
        c->peers[i] = (struct hash_check_peer){.id = c->peers[i].id};
    }
}

static void evaluate_compact(struct hash_check *c)
{
    const struct member_hash *leader = &c->hashes[c->hash_at];
    bool is_included[HASH_CHECK_PEERS_MAX] = {0};
    struct member_hash votes[HASH_CHECK_PEERS_MAX + 1] = {*leader};
    bool differs = false;
    size_t checked = 0;
    for (size_t i = 0; i < c->peer_count; i++) {
        is_included[i] = is_comparable(c, &c->peers[i]);
        if (is_included[i]) {
            votes[++checked] = c->peers[i].hash;
            differs |= votes[checked].hash != leader->hash;
        }
    }
    if (differs) {
        raise_minority(c, is_included, member_hash_majority(votes, checked + 1, c->peer_count + 1));
        finish_compact(c, c->hash_at + 1);
    } else if (checked < c->peer_count) {
        next_hash(c, checked);
    } else {
        log_info("successfully checked hash on whole cluster",
                 LOG_U64("number-of-peers-checked", checked), LOG_I64("revision", leader->hash_rev),
                 LOG_I64("compactRevision", leader->compact_rev));
        c->verdict.checked_rev = leader->hash_rev;
        finish_compact(c, c->hash_at + 1);
    }
}

/* Runs when the current step has all its results. */
static void evaluate(struct hash_check *c)
{
    switch (c->kind) {
    case HASH_CHECK_INITIAL: evaluate_initial(c); break;
    case HASH_CHECK_PERIODIC:
        if (c->step == HASH_CHECK_NEED_PEERS) {
            c->step = HASH_CHECK_NEED_READ;
        } else {
            evaluate_periodic(c);
        }
        break;
    case HASH_CHECK_COMPACT: evaluate_compact(c); break;
    }
}
