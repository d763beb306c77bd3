/* SPDX-License-Identifier: Apache-2.0
 *
 * core/quota: the database may become so large; what is refused before, and the NOSPACE alarm.
 *
 * Problem     The alarm is in the log: while it stands every member refuses each put, also those
 *             with which Kubernetes begins the compaction that would make room. So nobody may come
 *             there who could have been stopped before; and whoever is told that there is no space
 *             looks for the alarm in the list, as with etcd.
 * Design      What counts is what the contents take: free pages come back by themselves. All that is
 *             kinder than etcd happens at admission, which is this member's own:
 *
 *               15/16 of the quota   growth is refused (new keys, values much longer than before);
 *                                    what makes room, or changes what is there, goes on. But a
 *                                    change is a version more until the next compaction, so it may
 *                                    take a part of what is left only: large ones end long before
 *                                    heartbeats do
 *               63/64                nothing is changed but the key with which Kubernetes begins a
 *                                    compaction
 *               the quota            as etcd: the member that refuses proposes the alarm, and whom
 *                                    it refused waits until it is raised
 *               below 7/8, 10 s      the member takes its own alarm back
 *
 *             A small quota (config.quota_floor_bytes) has none of it but the alarm. What fails is
 *             tried again with the next tick.
 * Invariants  U1 one alarm is proposed at a time; who waits here was never given to raft. U2 only
 *             an alarm that was raised because of a quota is taken back, by its member, or by the
 *             leader when that was removed.
 * See         apply/alarm.c; client-api 2.5; operations.md, Space
 */
#include "base/limits.h"
#include "base/log.h"
#include "core/internal.h"

enum {
    DISARM_DELAY_MS = 10000,  /* so long there must be room before the alarm goes */
    VALUE_GROWTH_BYTES = 512, /* a changed value may be so much longer than the one before */
    UPDATE_DIVISOR = 64,      /* of what is left, that one change may take */
};

void core_quota_init(struct core *c)
{
    list_init(&c->quota.rejected);
}

/* ---- how much there is ---- */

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

bool core_is_over_quota(const struct core *c, uint64_t cost)
{
    return cost > 0 && c->config.quota_bytes > 0 &&
           core_used_bytes(c) + cost >= (uint64_t)c->config.quota_bytes;
}

/* A quota of some pages is a test's, and means etcd's rules. */
static bool has_thresholds(const struct core *c)
{
    return c->config.quota_bytes > 0 &&
           (uint64_t)c->config.quota_bytes >= c->config.quota_floor_bytes;
}

/* What is under way counts, too: else a burst would pass the zone in one go. */
bool core_is_nearly_full(const struct core *c)
{
    uint64_t quota = has_thresholds(c) ? (uint64_t)c->config.quota_bytes : UINT64_MAX;
    return core_used_bytes(c) + core_inflight_bytes(c) >=
           quota - quota / LIMIT_QUOTA_RESERVE_DIVISOR;
}

/* ---- admission ---- */

/* How much longer a value may get; below 0: it may not even be written again. */
static int64_t allowed_growth(const struct core *c, const struct core_proposal *p)
{
    uint64_t quota = (uint64_t)c->config.quota_bytes, end = quota - quota / 64;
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
    if (p->quota_cost == 0 || !core_is_nearly_full(c)) {
        return false;
    }
    switch (p->which) {
    case WIRE_INTERNAL_PUT: return put_grows(c, p);
    case WIRE_INTERNAL_TXN: return txn_grows(c, p);
    default: return false; /* leases: who has one may need the next */
    }
}

/* ---- the alarm ---- */

/* Of whom nobody else will take the alarm back: this member's own, and for the leader those that
 * removed members have left. */
static bool is_responsible_for(const struct core *c, uint64_t id)
{
    return id == c->member_id || (replica_is_leader(c->replica) &&
                                  membership_find(state_machine_members(c->machine), id) == NULL);
}

/* False: there is none of them.  only: that member's; 0: of all that are mine. */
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

/* err: it could not be raised, and is tried again with the next tick. */
static void on_alarm_raised(struct core *c, uint32_t which, int err)
{
    ensure(which == WIRE_INTERNAL_ALARM);
    ensure(c->quota.is_proposed);
    c->quota.is_proposed = false;
    if (err == 0) {
        log_warn("the quota is reached: alarm NOSPACE raised, the cluster takes no writes",
                 LOG_U64("used-bytes", core_used_bytes(c)),
                 LOG_I64("quota-bytes", c->config.quota_bytes),
                 LOG_STR("goes", has_thresholds(c)
                                     ? "by itself, when an eighth of the quota is free"
                                     : "only by `cairnctl alarm disarm`: the quota is very small"));
        core_abort_all(c, &c->quota.rejected, ERR_RPC_NO_SPACE);
    }
}

void core_raise_nospace(struct core *c)
{
    ensure(list_is_empty(&c->quota.rejected) || !c->is_stopping);
    if (c->is_stopping || c->fatal != 0 || c->quota.is_proposed || has_nospace(c)) {
        return; /* stopping: nobody would answer it; the next write over the quota raises it */
    }
    propose(c, c->member_id, true, on_alarm_raised);
}

/* Near the quota there is no alarm that would tell of it. */
static void count_rejection(struct core *c)
{
    if (c->quota.rejections++ == 0) {
        log_warn("writes are refused for lack of space", LOG_U64("used-bytes", core_used_bytes(c)),
                 LOG_I64("quota-bytes", c->config.quota_bytes),
                 LOG_STR("next", "delete keys and compact, or `cairnctl quota --set`"));
    }
}

void core_reject_no_space(struct core *c, struct core_request *r)
{
    ensure(r->kind == CORE_PROPOSE);
    ensure(!list_node_is_linked(&r->node));
    count_rejection(c);
    if (has_nospace(c) || !core_is_over_quota(c, core_proposal_of(r)->quota_cost)) {
        core_reply(c, r, ERR_RPC_NO_SPACE); /* the latter: only nearly full */
        return;
    }
    r->stage = CORE_STAGE_WAIT_ALARM;
    list_push_back(&c->quota.rejected, &r->node);
    core_raise_nospace(c);
}

/* ---- there is room again ---- */

static void on_alarm_disarmed(struct core *c, uint32_t which, int err)
{
    ensure(which == WIRE_INTERNAL_ALARM);
    ensure(c->quota.is_proposed);
    c->quota.is_proposed = false;
    if (err == 0) {
        log_info("has room again: alarm NOSPACE taken back",
                 LOG_U64("used-bytes", core_used_bytes(c)),
                 LOG_I64("quota-bytes", c->config.quota_bytes));
    }
}

static bool is_below_disarm_limit(const struct core *c)
{
    uint64_t quota = (uint64_t)c->config.quota_bytes;
    return c->config.quota_bytes <= 0 ||
           (has_thresholds(c) && core_used_bytes(c) < quota - quota / 8);
}

bool core_is_out_of_space(const struct core *c)
{
    return core_is_nearly_full(c) || (has_nospace(c) && !is_below_disarm_limit(c));
}

static void maybe_disarm(struct core *c)
{
    struct schema_alarm alarm;
    if (c->quota.rejections > 0 && is_below_disarm_limit(c) && !has_nospace(c) &&
        !core_is_nearly_full(c)) {
        log_info("writes are no longer refused for lack of space",
                 LOG_U64("refused", c->quota.rejections),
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

/* A person had set it in the moment in which it went. */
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

/* ---- another quota, while it runs ---- */

void core_quota_change(struct core *c, struct core_quota_set *q)
{
    if (c->quota.is_saving) {
        return; /* one after the other, or the older one may be what is kept */
    }
    c->quota.is_saving = true;
    core_job_push(c, CORE_JOB_SAVE_QUOTA, &q->req)->quota_bytes = q->bytes;
}

void core_quota_changed(struct core *c, struct core_quota_set *q, int err)
{
    ensure(c->quota.is_saving);
    c->quota.is_saving = false;
    q->is_persisted = err == 0;
    c->config.quota_bytes = q->bytes == 0 ? LIMIT_QUOTA_BYTES_DEFAULT : q->bytes;
    log_info("the quota was changed", LOG_I64("quota-size-bytes", c->config.quota_bytes));
    if (err != 0) {
        log_warn("the new quota cannot be kept: the next start has the old one", LOG_ERR(err));
    }
}

/* ---- life ---- */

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
