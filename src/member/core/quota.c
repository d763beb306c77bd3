/* SPDX-License-Identifier: Apache-2.0
 *
 * Enforces the space quota, and raises and clears the NOSPACE alarm.
 *
 * The alarm is replicated. While it is raised, every member rejects every put, including the one
 * with which Kubernetes starts the compaction that would free space. At the quota, this file
 * therefore rejects only growth, and the alarm is at the end of a reserve above the quota. Only
 * used bytes count, not free pages. Every difference from etcd is local to the member:
 *
 *     the quota            Growth is rejected: new keys and much longer values. Deletes and
 *                          updates continue. An update adds a version until the next
 *                          compaction, so it may use only a fraction of the remaining
 *                          reserve. Large updates thus stop long before heartbeats do.
 *     3/4 of the reserve   Only the key that starts a Kubernetes compaction may change.
 *     the whole reserve    As in etcd, the rejecting member proposes the alarm. The reply
 *                          waits for it, so the client finds it in `alarm list`.
 *     7/8 of the quota     After 10 s below this, the member disarms its own alarm.
 *
 * A failed alarm proposal is retried on the next tick.
 *
 * Invariants:
 * - U1 At most one alarm proposal is in flight. Requests that wait here never reached Raft.
 * - U2 Only an alarm that a quota raised is disarmed automatically: by its member, or by the leader
 *   if that member was removed.
 *
 * See apply/alarm.c; client-api 2.5; docs/how-to/quota.md.
 */
#include "base/bytes.h"
#include "base/log.h"
#include "core/internal.h"

enum {
    RESERVE_DIVISOR = 16,     /* the reserve is 1/16 of the quota */
    DISARM_DELAY_MS = 10000,  /* usage must stay low this long before the alarm is disarmed */
    VALUE_GROWTH_BYTES = 512, /* an update may lengthen a value by this much */
    UPDATE_DIVISOR = 64,      /* one update may use 1/64 of the remaining space */
};

void core_quota_init(struct core *c)
{
    list_init(&c->quota.rejected);
}

/* ---- usage ---- */

uint64_t core_used_bytes(const struct core *c)
{
    return backend_used_bytes(state_machine_backend(c->machine));
}

unsigned core_quota_percent(const struct core *c)
{
    uint64_t quota = c->config.quota_bytes > 0 ? (uint64_t)c->config.quota_bytes : UINT64_MAX;
    uint64_t used = core_used_bytes(c);
    return used < quota ? (unsigned)(used / (quota / 100 + 1)) : 100;
}

int64_t core_alarm_bytes(const struct core *c)
{
    if (c->config.quota_bytes <= 0) {
        return 0;
    }
    uint64_t quota = (uint64_t)c->config.quota_bytes;
    return (int64_t)u64_min(quota + quota / RESERVE_DIVISOR, INT64_MAX);
}

bool core_exceeds_reserve(const struct core *c, uint64_t cost)
{
    return cost > 0 && c->config.quota_bytes > 0 &&
           core_used_bytes(c) + cost >= (uint64_t)core_alarm_bytes(c);
}

/* In-flight proposals count, or a burst would cross all thresholds at once. */
static bool is_at_quota_without(const struct core *c, uint64_t own_bytes)
{
    return c->config.quota_bytes > 0 && core_used_bytes(c) + core_inflight_bytes(c) >=
                                            (uint64_t)c->config.quota_bytes + own_bytes;
}

bool core_is_at_quota(const struct core *c)
{
    return is_at_quota_without(c, 0);
}

/* ---- admission ---- */

/* Returns how many bytes a value may grow. MVCC_ANY_PUT_GROWS (negative) forbids even rewriting
 * it. */
static int64_t allowed_growth(const struct core *c, const struct core_proposal *p)
{
    uint64_t quota = (uint64_t)c->config.quota_bytes, end = quota + quota / RESERVE_DIVISOR / 4 * 3;
    uint64_t used = core_used_bytes(c) + core_inflight_bytes(c);
    uint64_t left = used < end ? end - used : 0;
    return p->quota_cost <= left / UPDATE_DIVISOR ? VALUE_GROWTH_BYTES : MVCC_ANY_PUT_GROWS;
}

/* A caller that may write a key but not read it must not learn from the response whether the key
 * exists or how long its value is. All its puts count as growth. */
static bool put_grows(const struct core *c, const struct core_proposal *p)
{
    const struct auth_info identity = {.user = p->username, .revision = p->auth_revision};
    struct wire_put_req put;
    if (wire_put_req_decode(p->body, &put) != 0) {
        return false;
    }
    bool can_read =
        auth_check_read(state_machine_auth(c->machine), &identity, put.key, SLICE_NULL) == 0;
    return mvcc_put_grows(state_machine_store(c->machine), &put,
                          can_read ? allowed_growth(c, p) : MVCC_ANY_PUT_GROWS);
}

static bool txn_grows(const struct core *c, const struct core_proposal *p)
{
    const struct auth_info identity = {.user = p->username, .revision = p->auth_revision};
    struct arena arena;
    struct wire_txn_req txn;
    bool grows = false;
    arena_init(&arena, 4096);
    if (wire_txn_req_decode(p->body, &arena, &txn) == 0) {
        bool can_read =
            !apply_writes_unreadable(state_machine_applier(c->machine), &identity, &txn);
        grows = mvcc_txn_grows(state_machine_store(c->machine), &txn,
                               can_read ? allowed_growth(c, p) : MVCC_ANY_PUT_GROWS);
    }
    arena_deinit(&arena);
    return grows;
}

bool core_is_growth_rejected(const struct core *c, const struct core_proposal *p)
{
    /* The write that crosses the quota is admitted. Otherwise the usage would stay below the quota,
     * and the member would report good health while it rejects writes. */
    if (p->quota_cost == 0 || !is_at_quota_without(c, p->counted_bytes)) {
        return false;
    }
    switch (p->which) {
    case WIRE_INTERNAL_PUT: return put_grows(c, p);
    case WIRE_INTERNAL_TXN: return txn_grows(c, p);
    /* lease grants are admitted, because clients depend on replacing their leases */
    default: return false;
    }
}

/* ---- the alarm ---- */

/* Returns true if this member must disarm the alarm of member `id`: its own, or as leader that of a
 * removed member. */
static bool is_responsible_for(const struct core *c, uint64_t id)
{
    return id == c->member_id || (replica_is_leader(c->replica) &&
                                  membership_find(state_machine_members(c->machine), id) == NULL);
}

/* Finds the NOSPACE alarm of member `only`. With `only` 0, finds any that this member may disarm.
 * Returns false if there is none. */
static bool find_alarm(const struct core *c, uint64_t only, struct schema_alarm *out)
{
    const struct apply *state = state_machine_applier(c->machine);
    for (size_t i = 0; i < apply_alarm_count(state); i++) {
        *out = apply_alarm_at(state, i);
        bool matches = only != 0
                           ? out->member_id == only
                           : out->is_by_quota && is_responsible_for(c, out->member_id); /* U2 */
        if (matches && out->type == SCHEMA_ALARM_NOSPACE) {
            return true;
        }
    }
    return false;
}

static bool has_nospace(const struct core *c)
{
    struct schema_alarm alarm;
    return find_alarm(c, c->member_id, &alarm);
}

static void propose(struct core *c, uint64_t id, bool is_on,
                    void (*on_done)(struct core *c, uint32_t which, int err))
{
    ensure(!c->quota.is_proposed); /* U1 */
    c->quota.is_proposed = true;
    struct buf body = BUF_INIT;
    apply_encode_quota_alarm(&body, id, is_on);
    core_propose_internal(c, WIRE_INTERNAL_ALARM, buf_slice(&body), on_done);
    buf_deinit(&body);
}

/* After an error, the next tick proposes the alarm again. */
static void on_alarm_raised(struct core *c, uint32_t which, int err)
{
    ensure(which == WIRE_INTERNAL_ALARM);
    ensure(c->quota.is_proposed);
    c->quota.is_proposed = false;
    if (err == 0) {
        log_warn("storage quota reached; raised the NOSPACE alarm, and the cluster rejects writes",
                 LOG_U64("used-bytes", core_used_bytes(c)),
                 LOG_I64("quota-bytes", c->config.quota_bytes),
                 LOG_STR("disarmed", "automatically, when 1/8 of the quota is free"));
        core_abort_all(c, &c->quota.rejected, ERR_RPC_NO_SPACE);
    }
}

void core_raise_nospace(struct core *c)
{
    ensure(list_is_empty(&c->quota.rejected) || !c->is_stopping);
    if (c->is_stopping || c->fatal != 0 || c->quota.is_proposed || has_nospace(c)) {
        /* a stopping member could not complete it; the next write over the quota raises it */
        return;
    }
    propose(c, c->member_id, true, on_alarm_raised);
}

/* Logs the first rejection, because no alarm reports those within the reserve. */
static void count_rejection(struct core *c)
{
    if (c->quota.rejections++ == 0) {
        log_warn("writes are rejected because the storage quota is used up",
                 LOG_U64("used-bytes", core_used_bytes(c)),
                 LOG_I64("quota-bytes", c->config.quota_bytes),
                 LOG_STR("next",
                         "delete keys and compact, or raise --quota-backend-bytes and restart the "
                         "members one at a time"));
    }
}

void core_reject_no_space(struct core *c, struct core_request *r)
{
    ensure(r->kind == CORE_PROPOSE);
    ensure(!list_node_is_linked(&r->node));
    count_rejection(c);
    if (has_nospace(c) || !core_exceeds_reserve(c, core_proposal_of(r)->quota_cost)) {
        /* the alarm is already raised, or the reserve is not used up */
        core_reply(c, r, ERR_RPC_NO_SPACE);
        return;
    }
    r->stage = CORE_STAGE_WAIT_ALARM;
    list_push_back(&c->quota.rejected, &r->node);
    core_raise_nospace(c);
}

/* ---- disarming ---- */

static void on_alarm_disarmed(struct core *c, uint32_t which, int err)
{
    ensure(which == WIRE_INTERNAL_ALARM);
    ensure(c->quota.is_proposed);
    c->quota.is_proposed = false;
    if (err == 0) {
        log_info("usage is below the storage quota again; disarmed the NOSPACE alarm",
                 LOG_U64("used-bytes", core_used_bytes(c)),
                 LOG_I64("quota-bytes", c->config.quota_bytes));
    }
}

static bool is_below_disarm_limit(const struct core *c)
{
    uint64_t quota = (uint64_t)c->config.quota_bytes;
    return c->config.quota_bytes <= 0 || core_used_bytes(c) < quota - quota / 8;
}

static void maybe_disarm(struct core *c)
{
    struct schema_alarm alarm;
    if (c->quota.rejections > 0 && is_below_disarm_limit(c) && !has_nospace(c) &&
        !core_is_at_quota(c)) {
        log_info("writes are no longer rejected by the storage quota",
                 LOG_U64("rejected-requests", c->quota.rejections),
                 LOG_U64("used-bytes", core_used_bytes(c)));
        c->quota.rejections = 0;
    }
    if (c->quota.is_proposed || !find_alarm(c, 0, &alarm) || !is_below_disarm_limit(c)) {
        c->quota.below_since_ms = 0;
    } else if (c->quota.below_since_ms == 0) {
        c->quota.below_since_ms = c->now_ms;
    } else if (c->now_ms >= c->quota.below_since_ms + DISARM_DELAY_MS) {
        propose(c, alarm.member_id, false, on_alarm_disarmed);
    }
}

/* An operator raised the alarm just as it was disarmed automatically. */
void core_restore_manual_alarm(struct core *c)
{
    struct buf body = BUF_INIT;
    if (c->is_stopping) {
        return;
    }
    apply_encode_manual_alarm(
        &body, (struct schema_alarm){.member_id = c->member_id, .type = SCHEMA_ALARM_NOSPACE},
        true);
    core_propose_internal(c, WIRE_INTERNAL_ALARM, buf_slice(&body), NULL);
    buf_deinit(&body);
}

/* ---- lifecycle ---- */

void core_quota_tick(struct core *c)
{
    struct core_request *r;
    while ((r = core_first_expired(c, &c->quota.rejected)) != NULL) {
        core_reply(c, r, ERR_RPC_TIMEOUT);
    }
    if (!list_is_empty(&c->quota.rejected)) {
        core_raise_nospace(c);
    }
    if (!c->is_stopping && c->fatal == 0 && !c->config.is_read_only) {
        maybe_disarm(c);
    }
}

void core_quota_stop(struct core *c)
{
    ensure(c->is_stopping);
    core_abort_all(c, &c->quota.rejected, ERR_RPC_STOPPED);
    ensure(list_is_empty(&c->quota.rejected));
}
