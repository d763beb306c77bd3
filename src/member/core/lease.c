/* SPDX-License-Identifier: Apache-2.0
 *
 * Lease handling on the leader: expiry, checkpoints and renewals (client-api 2.3).
 *
 * Leases expire by the leader's clock, and a leader may have been deposed without knowing it. It
 * could then revoke a lease that its successor has extended, or wrongly report one as missing.
 * Revocations and checkpoints are therefore proposals of the leader, and are never decided while
 * applying. One that Raft did not accept while this member was leader is dropped, not forwarded.
 *
 *     renew: [leadership unconfirmed or lease unknown: ReadIndex] -> [catch up] -> renewed
 *            expired:      waits until the revocation is applied
 *            checkpointed: clears the checkpoint through the log first
 *
 * Invariants:
 * - E1 Only the leader proposes revocations and checkpoints.
 * - E2 At most LEASE_EXPIRED_MAX + CORE_CHECKPOINT_ENTRIES of them are in flight.
 */
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "core/internal.h"

/* ---- expiry ---- */

void core_leases_init(struct core *c)
{
    list_init(&c->leases.renewing);
}

static bool is_lease_entry(uint32_t which)
{
    return which == WIRE_INTERNAL_LEASE_REVOKE || which == WIRE_INTERNAL_LEASE_CHECKPOINT;
}

void core_leases_withdraw(struct core *c)
{
    if (c->leases.entries > 0 && !replica_raft_is_leader(c->replica)) {
        core_internal_withdraw(c, is_lease_entry);
    }
}

static void proposal_done(struct core *c, uint32_t which, int err)
{
    ensure(c->leases.entries > 0);
    ensure(is_lease_entry(which));
    c->leases.entries--;
    if (which != WIRE_INTERNAL_LEASE_REVOKE) {
        return;
    }
    if (err == 0) {
        c->leases.expired++;
        /* the lessor returns it again after LEASE_RETRY_MS */
    } else if (err != ERR_RPC_LEASE_NOT_FOUND) {
        log_warn("failed to revoke an expired lease; retrying", LOG_ERR(err));
    }
}

static void propose(struct core *c, uint32_t which, const struct buf *body)
{
    ensure(is_lease_entry(which));
    ensure(c->leases.entries < LEASE_EXPIRED_MAX + CORE_CHECKPOINT_ENTRIES); /* E2 */
    c->leases.entries++;
    core_propose_internal(c, which, buf_slice(body), proposal_done);
}

/* Proposes to revoke expired leases. Returns true if more may be due. */
static bool revoke_expired(struct core *c)
{
    ensure(replica_is_leader(c->replica)); /* E1 */
    ensure(c->leases.entries < LEASE_EXPIRED_MAX);
    int64_t ids[LEASE_EXPIRED_MAX];
    size_t max = LEASE_EXPIRED_MAX - c->leases.entries;
    size_t count = lessor_expired(state_machine_lessor(c->machine), c->now_ms, ids, max);
    struct buf body = BUF_INIT;
    for (size_t i = 0; i < count; i++) {
        buf_clear(&body);
        wire_append_u64(&body, 1, (uint64_t)ids[i]);
        propose(c, WIRE_INTERNAL_LEASE_REVOKE, &body);
    }
    buf_deinit(&body);
    return count == max;
}

/* Appends LeaseCheckpoint{1: id, 2: remaining TTL} as field 1 of the request. */
static void checkpoint_append(struct buf *body, int64_t id, int64_t remaining_s)
{
    struct buf one = BUF_INIT;
    wire_append_u64(&one, 1, (uint64_t)id);
    wire_append_u64(&one, 2, (uint64_t)remaining_s);
    wire_append_message(body, 1, buf_slice(&one));
    buf_deinit(&one);
}

static void write_checkpoints(struct core *c)
{
    ensure(replica_is_leader(c->replica)); /* E1 */
    struct lease_checkpoint *due = mem_alloc_array(LEASE_CHECKPOINT_BATCH, sizeof(*due));
    struct buf body = BUF_INIT;
    size_t count = LEASE_CHECKPOINT_BATCH;
    for (unsigned k = 0; k < CORE_CHECKPOINT_ENTRIES && count == LEASE_CHECKPOINT_BATCH; k++) {
        count = lessor_checkpoints(state_machine_lessor(c->machine), c->now_ms, due,
                                   LEASE_CHECKPOINT_BATCH);
        buf_clear(&body);
        for (size_t i = 0; i < count; i++) {
            checkpoint_append(&body, due[i].id, due[i].remaining_ttl_s);
        }
        if (count > 0) {
            propose(c, WIRE_INTERNAL_LEASE_CHECKPOINT, &body);
        }
    }
    buf_deinit(&body);
    mem_free(due);
}

/* The core is stepped at every tick, so a longer gap means that the process did not run. Renewals
 * may be waiting in its sockets, so the excess does not count against any lease. The rest does, so
 * that leases still expire if the process is paused again and again. A leader may also
 * have been deposed. For one election timeout, its renewals need confirmation by a quorum. */
void core_leases_time_passes(struct core *c, uint64_t now_ms)
{
    uint64_t gap_ms = now_ms - c->now_ms;
    uint64_t normal_ms = CORE_ACTIVE_TICKS * (uint64_t)c->config.replica.heartbeat_ms;
    if (gap_ms > normal_ms && replica_is_leader(c->replica)) {
        lessor_credit(state_machine_lessor(c->machine), gap_ms - normal_ms);
        c->leases.confirm_until_ms = now_ms + replica_election_timeout_ms(c->replica);
    }
}

void core_leases_tick(struct core *c)
{
    ensure(c->leases.entries <= LEASE_EXPIRED_MAX + CORE_CHECKPOINT_ENTRIES); /* E2 */
    bool may_propose = replica_is_leader(c->replica) && !c->is_stopping && c->fatal == 0 &&
                       !c->is_disk_exhausted && !replica_is_stepping_down(c->replica);
    if (!may_propose || c->now_ms < c->leases.scan_ms || c->leases.entries >= LEASE_EXPIRED_MAX) {
        return;
    }
    /* If the in-flight limit cut the scan short, the next tick continues it. */
    c->leases.scan_ms = revoke_expired(c) ? c->now_ms : c->now_ms + LEASE_SCAN_MS;
    write_checkpoints(c);
}

/* ---- renewal ---- */

/* Maps the error for a local client, so that its renewal is forwarded to the leader. */
static int as_not_leader(const struct core_renewal *renewal, int err)
{
    return err == ERR_RPC_NOT_PRIMARY_LESSOR && !renewal->is_from_peer ? ERR_RPC_NOT_LEADER : err;
}

/* Proposes to clear the lease's checkpoint. The renewal resumes when that entry is applied. */
static void clear_checkpoint(struct core *c, struct core_renewal *renewal)
{
    ensure(renewal->clears != 0);
    struct buf body = BUF_INIT;
    checkpoint_append(&body, renewal->lease_id, 0);
    const struct core_proposal p = {.which = WIRE_INTERNAL_LEASE_CHECKPOINT,
                                    .body = buf_slice(&body),
                                    .auth_revision = renewal->auth_revision};
    renewal->req.deadline_ms = c->now_ms + core_request_timeout_ms(c);
    renewal->req.resume = core_lease_renew_now;
    int err = core_propose_as(c, &renewal->req, &p);
    if (err != 0) {
        core_reply(c, &renewal->req, err);
    }
    buf_deinit(&body);
}

static int authorize(struct core *c, struct core_renewal *renewal)
{
    struct auth_info identity;
    if (renewal->caller == NULL) {
        return 0;
    }
    int err =
        state_machine_identify(c->machine, renewal->caller, &identity, &renewal->auth_revision);
    if (err == 0) {
        err = auth_check_authenticated(state_machine_auth(c->machine), &identity);
    }
    if (err != 0) {
        return err;
    }
    return apply_authorize_lease_write(state_machine_applier(c->machine), &identity,
                                       renewal->lease_id);
}

/* `r` must be in no list, and all entries that may affect its lease must be applied. */
void core_lease_renew_now(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    struct core_renewal *renewal = core_renewal_of(r);
    int err = authorize(c, renewal);
    if (err != 0) {
        core_reply(c, r, err);
        return;
    }
    FAILPOINT(beforeCheckpointInLeaseRenew);
    err = lessor_renew(state_machine_lessor(c->machine), renewal->lease_id, c->now_ms,
                       &renewal->ttl_s, &renewal->clears);
    if (err == ERR_AGAIN) {
        r->stage = CORE_STAGE_RENEW;
        r->deadline_ms = UINT64_MAX;
        list_push_back(&c->leases.renewing, &r->node);
    } else if (err == 0 && renewal->clears != 0) {
        clear_checkpoint(c, renewal);
    } else {
        c->leases.renewed += err == 0;
        core_reply(c, r, as_not_leader(renewal, err));
    }
}

static raft_index *revocation_slot(struct core *c, uint64_t lease_id)
{
    return &c->leases.revoked_at[lease_id % ARRAY_LEN(c->leases.revoked_at)];
}

static void note_revocation(struct core *c, const struct raft_entry *e)
{
    struct wire_internal request;
    struct wire_scan s;
    if (e->type != RAFT_ENTRY_NORMAL || wire_internal_decode(e->data, &request) != 0 ||
        request.which != WIRE_INTERNAL_LEASE_REVOKE) {
        return;
    }
    for (wire_scan_init(&s, request.body); wire_scan_next(&s);) {
        if (s.field == 1 && s.type == WIRE_VARINT) {
            *revocation_slot(c, s.number) = e->index;
        }
    }
}

/* A leader with a slow disk applies entries later than its followers, which may already have
 * acknowledged a revocation. Each committed entry is examined at most once. */
static bool may_be_revoked(struct core *c, int64_t lease_id)
{
    struct raft_status st;
    replica_status(c->replica, &st);
    raft_index applied = state_machine_applied(c->machine);
    raft_index from = u64_max(applied, c->leases.examined);
    raft_index to = u64_min(st.hard.commit, from + CORE_REVOCATION_SCAN_MAX);
    const struct raft_entry *entries =
        from < to ? raft_log_entries(replica_raft(c->replica), from + 1, to + 1) : NULL;
    for (size_t i = 0; entries != NULL && i < to - from; i++) {
        note_revocation(c, &entries[i]);
    }
    c->leases.examined = entries != NULL ? to : from;
    return c->leases.examined < st.hard.commit || *revocation_slot(c, (uint64_t)lease_id) > applied;
}

/* Waits for the leader's disk only if the lease's grant or revocation may not be applied yet. */
static void renew_known(struct core *c, struct core_renewal *renewal)
{
    ensure(!list_node_is_linked(&renewal->req.node));
    if (c->config.fast_keep_alive &&
        lessor_has(state_machine_lessor(c->machine), renewal->lease_id) &&
        !may_be_revoked(c, renewal->lease_id)) {
        core_lease_renew_now(c, &renewal->req);
    } else {
        core_catch_up(c, &renewal->req, core_lease_renew_now);
    }
}

/* Continues a renewal after its ReadIndex round. */
static void on_leadership_confirmed(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    if (replica_is_leader(c->replica)) {
        renew_known(c, core_renewal_of(r));
    } else {
        core_reply(c, r, ERR_RPC_NOT_PRIMARY_LESSOR);
    }
}

void core_lease_renew(struct core *c, struct core_request *r)
{
    ensure(r->stage == CORE_STAGE_NONE);
    struct core_renewal *renewal = core_renewal_of(r);
    bool is_confirmed = c->now_ms >= c->leases.confirm_until_ms;
    if (!renewal->is_from_peer && !replica_is_leader(c->replica)) {
        core_reply(c, r, ERR_RPC_NOT_LEADER);
    } else if (is_confirmed && lessor_has(state_machine_lessor(c->machine), renewal->lease_id)) {
        renew_known(c, renewal);
    } else {
        /* A client abandons a lease that is reported as missing, so a deposed leader must not
         * report that. */
        core_read_index(c, r, on_leadership_confirmed);
    }
}

void core_leases_changed(struct core *c)
{
    c->leases.has_changed = true;
}

static void renew_waiting(struct core *c)
{
    struct list waiting;
    list_init(&waiting);
    list_splice_back(&waiting, &c->leases.renewing);
    LIST_FOREACH (&waiting, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_RENEW);
        list_remove(n);
        core_lease_renew_now(c, r);
    }
}

bool core_leases_run(struct core *c)
{
    if (c->leases.has_changed) {
        c->leases.has_changed = false;
        renew_waiting(c);
    }
    return replica_is_leader(c->replica) && lessor_promote_step(state_machine_lessor(c->machine));
}

void core_leases_applied(struct core *c, const struct apply_result *res)
{
    c->leases.has_changed = c->leases.has_changed || res->lease_removed;
    c->leases.granted += res->lease_granted;
    c->leases.revoked += res->lease_removed;
}

void core_leases_stop(struct core *c)
{
    ensure(c->is_stopping);
    core_abort_all(c, &c->leases.renewing, ERR_RPC_STOPPED);
    ensure(list_is_empty(&c->leases.renewing));
}

void core_leases_status(const struct core *c, struct core_status *out)
{
    out->leases_expired = c->leases.expired;
    out->leases_renewed = c->leases.renewed;
    out->leases_granted = c->leases.granted;
    out->leases_revoked = c->leases.revoked;
}
