/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns requests into Raft entries, and matches applied entries to their waiters.
 *
 * One loop iteration can carry thousands of writes, so a write costs neither its own allocation nor
 * its own Raft step. An entry is an InternalRaftRequest around the client's bytes (architecture.md, Write path), and many entries share one slab.
 *
 * Queued proposals go to Raft in batches while a leader is reachable and less than
 * CORE_PROPOSED_BYTES_MAX is outstanding. The limit provides backpressure: an accepted entry delays
 * all later ones and stays in memory even if its client has gone.
 *
 *     queue (QUEUED) -> accepted by Raft: pending, by_id (PROPOSED) -> applied
 *
 * A client's write is bound to the current term if the leader allows that (raft/propose.c). If the
 * term ends without it, it returns to the queue (see settle).
 *
 * Invariants:
 * - Q1 A request is in by_id if and only if it is in pending or conf_pending.
 * - Q2 Each request ID is used once.
 * - Q3 The entries of one client are proposed in arrival order.
 * - Q4 Nothing is proposed while a write that is bound to an earlier term is pending.
 */
#include "base/bytes.h"
#include "base/limits.h"
#include "core/internal.h"

void core_proposals_init(struct core *c)
{
    list_init(&c->proposals.pending);
    list_init(&c->proposals.conf_pending);
    map_init(&c->proposals.by_id);
}

void core_proposals_deinit(struct core *c)
{
    map_deinit(&c->proposals.by_id);
    rcbuf_unref(c->proposals.slab);
}

/* ---- admission ---- */

static uint64_t apply_gap_max(const struct core *c, uint32_t which)
{
    bool has_priority = c->config.prioritize_revokes && which == WIRE_INTERNAL_LEASE_REVOKE;
    return has_priority ? LIMIT_APPLY_GAP_REVOKE : LIMIT_APPLY_GAP;
}

/* Checks a proposal in etcd's order (client-api 2.0.1 step 3 and 2.0.3). Returns 0 or the RPC
 * error. */
static int admit(const struct core *c, const struct core_proposal *p, size_t entry_bytes)
{
    ensure(state_machine_applied(c->machine) <= state_machine_committed(c->machine));
    if (core_exceeds_reserve(c, p->quota_cost)) {
        return ERR_RPC_NO_SPACE;
    }
    if (p->reject_err != 0) {
        return p->reject_err;
    }
    if (core_is_growth_rejected(c, p)) {
        return ERR_RPC_NO_SPACE;
    }
    /* As with the quota, deletes and compactions are admitted as long as they fit themselves. */
    int err = core_disk_admit(c, p);
    if (err != 0) {
        return err;
    }
    if (entry_bytes > c->config.request_bytes_max && p->which != WIRE_INTERNAL_STANDBY) {
        return ERR_RPC_REQUEST_TOO_LARGE;
    }
    if (state_machine_committed(c->machine) >
        state_machine_applied(c->machine) + apply_gap_max(c, p->which)) {
        return ERR_RPC_TOO_MANY_REQUESTS;
    }
    return 0;
}

/* ---- entries ---- */

/* Allocates from the current slab without taking a reference. Returns NULL if memory is
 * exhausted. */
static uint8_t *slab_alloc(struct core_proposals *all, size_t bytes)
{
    if (all->slab == NULL || all->slab->cap - all->slab->len < bytes) {
        size_t cap = bytes > CORE_SLAB_BYTES ? bytes : CORE_SLAB_BYTES;
        struct rcbuf *slab = rcbuf_try_create(cap);
        if (slab == NULL) {
            return NULL;
        }
        rcbuf_unref(all->slab); /* its entries hold references of their own */
        all->slab = slab;
    }
    uint8_t *p = all->slab->data + all->slab->len;
    all->slab->len += bytes;
    ensure(all->slab->len <= all->slab->cap);
    return p;
}

static uint8_t *entry_alloc(struct core *c, struct core_request *r, size_t bytes)
{
    ensure(r->entry.owner == NULL);
    uint8_t *data = slab_alloc(&c->proposals, bytes);
    if (data != NULL) {
        r->entry.data = slice_make(data, bytes);
        r->entry.owner = rcbuf_ref(c->proposals.slab);
    }
    return data;
}

/* Encodes the request into the slab, which copies the borrowed body, and queues it. */
static int encode_and_enqueue(struct core *c, struct core_request *r,
                              const struct wire_internal *in, size_t bytes)
{
    uint8_t *data = entry_alloc(c, r, bytes);
    if (data == NULL) {
        return ERR_RPC_TOO_MANY_REQUESTS;
    }
    wire_internal_encode(in, data);
    core_queue_push(c, r);
    return 0;
}

int core_propose_as(struct core *c, struct core_request *r, const struct core_proposal *p)
{
    ensure(r->stage != CORE_STAGE_QUEUED);
    r->id = core_new_id(c);
    const struct wire_internal in = {.id = r->id,
                                     .username = p->username,
                                     .auth_revision = p->auth_revision,
                                     .which = p->which,
                                     .body = p->body};
    size_t bytes = wire_internal_size(&in);
    int err = admit(c, p, bytes);
    if (err != 0) {
        return err;
    }
    return encode_and_enqueue(c, r, &in, bytes);
}

int core_propose_change(struct core *c, struct core_request *r, struct slice change)
{
    ensure(r->kind == CORE_CONF_CHANGE);
    ensure(change.len > 0);
    uint8_t *data = entry_alloc(c, r, change.len);
    if (data == NULL) {
        return ERR_RPC_TOO_MANY_REQUESTS;
    }
    memcpy(data, change.data, change.len);
    r->entry.is_conf_change = true;
    core_queue_push(c, r);
    return 0;
}

void core_propose_internal(struct core *c, uint32_t which, struct slice body,
                           void (*on_done)(struct core *c, uint32_t which, int err))
{
    ensure(!c->is_stopping); /* nothing would complete it */
    struct core_internal *o = mem_alloc(sizeof(*o));
    core_request_init(&o->req, CORE_INTERNAL);
    core_internal_admit(c, o);
    o->which = which;
    o->on_done = on_done;
    o->req.id = core_new_id(c);
    struct wire_internal in = {.id = o->req.id, .which = which, .body = body};
    const struct auth_store *auth = state_machine_auth(c->machine);
    if (which == WIRE_INTERNAL_LEASE_REVOKE && auth_is_enabled(auth)) {
        /* root may delete any keys attached to the lease */
        in.username = SLICE_LIT(AUTH_ROOT);
        in.auth_revision = auth_revision(auth);
    }
    int err = encode_and_enqueue(c, &o->req, &in, wire_internal_size(&in));
    if (err != 0) {
        core_waiter_done(c, &o->req, err);
    }
}

/* A peer's bound proposal waits here only during a leadership transfer. It must not outlive the
 * term, because its sender then proposes it again. */
static void forwarded_drop_stale(struct core *c)
{
    struct core_proposals *all = &c->proposals;
    if (all->forwarded_term == 0 ||
        (all->forwarded_term == core_term(c) && replica_raft_is_leader(c->replica))) {
        return;
    }
    all->forwarded_term = 0;
    const struct list *queue = core_queue_next(c, NULL);
    LIST_FOREACH (queue, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        if (r->kind == CORE_FORWARDED && r->proposed_term != 0) {
            core_abort_request(c, r, ERR_DROPPED);
        }
    }
}

bool core_propose_forwarded(struct core *c, const struct raft_message *m)
{
    ensure(c->proposals.forwarded_count <= CORE_FORWARDED_MAX);
    if (c->is_stopping || m->entry_count > CORE_FORWARDED_MAX - c->proposals.forwarded_count) {
        return false;
    }
    forwarded_drop_stale(c);
    c->proposals.forwarded_term = m->log_term != 0 ? m->log_term : c->proposals.forwarded_term;
    for (size_t i = 0; i < m->entry_count; i++) {
        const struct raft_entry *e = &m->entries[i];
        struct core_request *r = mem_alloc(sizeof(*r));
        core_request_init(r, CORE_FORWARDED);
        r->entry = (struct core_entry){.data = e->data,
                                       .owner = e->owner != NULL ? rcbuf_ref(e->owner) : NULL,
                                       .is_conf_change = e->type != RAFT_ENTRY_NORMAL};
        r->deadline_ms = c->now_ms + core_request_timeout_ms(c);
        r->proposed_term = m->log_term;
        c->proposals.forwarded_count++;
        core_queue_push(c, r);
    }
    return true;
}

bool core_has_forwarded(const struct core *c)
{
    return c->proposals.forwarded_count > 0;
}

static void forwarded_free(struct core *c, struct core_request *r)
{
    ensure(c->proposals.forwarded_count > 0);
    ensure(!list_node_is_linked(&r->node));
    c->proposals.forwarded_count--;
    core_entry_release(r);
    mem_free(r);
}

/* ---- passing proposals to Raft ---- */

/* Fills `entries` from the front of the list and returns their number. Raft takes its own
 * references. A batch has either only clients' writes or none, because only those are bound. */
static size_t batch_fill(const struct list *from, bool has_writes, struct raft_entry *entries)
{
    size_t count = 0, bytes = 0;
    LIST_FOREACH (from, n) {
        const struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_QUEUED);
        if (count == CORE_PROPOSE_ENTRIES || bytes >= CORE_PROPOSE_BYTES ||
            (r->kind == CORE_PROPOSE) != has_writes) {
            break;
        }
        entries[count++] = (struct raft_entry){
            .type = r->entry.is_conf_change ? RAFT_ENTRY_CONF_CHANGE : RAFT_ENTRY_NORMAL,
            .data = r->entry.data,
            .owner = r->entry.owner,
        };
        bytes += r->entry.data.len;
    }
    return count;
}

/* Starts a new backpressure window. Earlier proposals may be lost, so they must not block new
 * ones. */
static void start_new_window(struct core_proposals *all)
{
    all->window++;
    all->proposed_bytes = 0;
}

void core_proposals_peer_reset(struct core *c, uint64_t peer)
{
    if (peer == replica_leader(c->replica)) {
        start_new_window(&c->proposals);
    }
}

static void mark_proposed(struct core *c, struct core_request *r, const struct raft_status *status)
{
    struct core_proposals *all = &c->proposals;
    ensure(!list_node_is_linked(&r->node));
    if (r->kind == CORE_FORWARDED) {
        forwarded_free(c, r);
        return;
    }
    r->is_bound = r->kind == CORE_PROPOSE && status->can_bind;
    if (r->is_bound) {
        ensure(all->bound_count == 0 || all->bound_term == status->hard.term); /* Q4 */
        all->bound_count++;
        all->bound_term = status->hard.term;
    } else {
        core_entry_release(r);
    }
    r->proposed_to = status->leader;
    r->proposed_term = status->hard.term;
    r->stage = CORE_STAGE_PROPOSED;
    const void *other = map_put(&all->by_id, r->id, r);
    ensure(other == NULL); /* Q2 */
    list_push_back(r->kind == CORE_CONF_CHANGE ? &all->conf_pending : &all->pending, &r->node);
    all->pending_count++;
    if (r->proposed_term != all->window_term) {
        /* proposals sent to an older leader no longer count */
        all->window_term = r->proposed_term;
        start_new_window(all);
    }
    r->wait = all->window;
    all->proposed_bytes += r->entry.data.len;
}

/* Fails a proposal that Raft has rejected permanently. */
static void fail_dropped(struct core *c, struct core_request *r, int err)
{
    ensure(err != 0);
    if (r->kind == CORE_FORWARDED) {
        forwarded_free(c, r);
        return;
    }
    core_entry_release(r);
    c->proposals.failed += r->kind != CORE_INTERNAL && !err_is_rpc(err);
    core_waiter_done(c, r, err == ERR_DROPPED ? ERR_RPC_RAFT_DROPPED : err);
}

static void batch_end(struct core *c, const struct list *from, size_t count,
                      const struct raft_status *st, int err)
{
    for (size_t i = 0; i < count; i++) { /* removing the last request may free the list */
        struct list_node *n = list_first(from);
        ensure(n != NULL);
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        core_queue_remove(c, r);
        if (err == 0) {
            mark_proposed(c, r, st);
        } else {
            fail_dropped(c, r, err);
        }
    }
}

/* Returns true if a leader is reachable and the backpressure limit is not reached. New writes
 * wait for the fate of those of an earlier term, so that they cannot overtake them. */
static bool raft_wants_more(const struct core *c)
{
    const struct core_proposals *all = &c->proposals;
    return replica_can_reach_leader(c->replica) &&
           (all->bound_count == 0 || all->bound_term == core_term(c)) &&
           (all->proposed_bytes < CORE_PROPOSED_BYTES_MAX || all->window_term != core_term(c));
}

void core_propose_flush(struct core *c)
{
    struct raft_entry entries[CORE_PROPOSE_ENTRIES];
    c->proposals.is_paused = false;
    forwarded_drop_stale(c);
    while (!core_queue_is_empty(c) && raft_wants_more(c)) {
        const struct list *from = core_queue_select(c);
        bool has_writes =
            LIST_ENTRY(list_first(from), struct core_request, node)->kind == CORE_PROPOSE;
        size_t count = batch_fill(from, has_writes, entries);
        struct raft_status st;
        ensure(count > 0);
        replica_status(c->replica, &st);
        int err = replica_propose(c->replica, entries, count, has_writes && st.can_bind);
        if (err == ERR_AGAIN) {
            c->proposals.is_paused = true;
            return;
        }
        batch_end(c, from, count, &st, err);
    }
}

bool core_can_propose(const struct core *c)
{
    return !core_queue_is_empty(c) && raft_wants_more(c) && !c->proposals.is_paused;
}

void core_internal_withdraw(struct core *c, bool (*matches)(uint32_t which))
{
    /* internal proposals are always in the shared queue */
    const struct list *queue = core_queue_next(c, NULL);
    LIST_FOREACH (queue, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_QUEUED);
        if (r->kind == CORE_INTERNAL && matches(core_internal_of(r)->which)) {
            core_queue_remove(c, r);
            core_waiter_done(c, r, ERR_DROPPED);
        }
    }
}

static void unbind(struct core *c, struct core_request *r)
{
    ensure(!r->is_bound || c->proposals.bound_count > 0);
    c->proposals.bound_count -= r->is_bound;
    r->is_bound = false;
}

void core_internal_abandon(struct core *c)
{
    LIST_FOREACH (&c->proposals.conf_pending, n) {
        LIST_ENTRY(n, struct core_request, node)->proposed_to = 0;
    }
    LIST_FOREACH (&c->proposals.pending, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_PROPOSED);
        if (r->kind == CORE_INTERNAL) {
            core_abort_request(c, r, ERR_RPC_TIMEOUT);
        } else if (r->is_bound || r->proposed_to == c->member_id) {
            unbind(c, r);
            r->proposed_to = 0; /* the snapshot may contain it, so settle() cannot call it lost */
        }
    }
}

/* ---- leader changes ---- */

/*
 * Called when an entry of `term` is applied. Terms never fall within a log, so a proposal that could
 * only become an entry of an older term, and was not applied, can never commit. That holds for a
 * bound write, which moves to `lost` and is proposed again. It also holds for anything else that this
 * member appended as the leader, which fails.
 *
 * Any other forwarded write may still be in a socket buffer or in the old leader's queue, and may
 * reach the new leader at any time. It waits for its timeout, as in etcd.
 *
 * The member's own proposals have no client and are safe to repeat, so they end here.
 */
static void settle(struct core *c, struct list *l, raft_term term, struct list *lost)
{
    LIST_FOREACH (l, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_PROPOSED);
        if (r->proposed_term >= term) {
            return; /* all later requests are at least as new */
        }
        if (r->is_bound && !r->is_canceled) {
            (void)core_waiter_remove(c, r->id);
            list_push_front(lost, &r->node);
        } else if (r->is_bound || r->proposed_to == c->member_id || r->kind == CORE_INTERNAL) {
            c->proposals.failed++;
            core_abort_request(c, r, ERR_RPC_TIMEOUT_LEADER_FAIL);
        } else {
            r->proposed_to = 0;
        }
    }
}

void core_proposals_settle(struct core *c, raft_term term)
{
    struct list lost; /* the newest first */
    list_init(&lost);
    settle(c, &c->proposals.pending, term, &lost);
    settle(c, &c->proposals.conf_pending, term, &lost);
    LIST_FOREACH (&lost, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        list_remove(n);
        r->proposed_term = 0;
        core_queue_push_front(c, r);
    }
}

/* ---- waiters ---- */

struct core_request *core_waiter(const struct core *c, uint64_t id)
{
    struct core_request *r = map_get(&c->proposals.by_id, id);
    ensure(r == NULL || r->stage == CORE_STAGE_PROPOSED); /* Q1 */
    return r;
}

struct core_request *core_waiter_remove(struct core *c, uint64_t id)
{
    struct core_request *r = map_remove(&c->proposals.by_id, id);
    if (r != NULL) {
        struct core_proposals *all = &c->proposals;
        ensure(all->pending_count > 0);
        bytes_prefetch(r->node.next, sizeof(*r)); /* usually the next one to be applied */
        list_remove(&r->node);
        unbind(c, r);
        all->pending_count--;
        if (r->wait == all->window) {
            ensure(all->proposed_bytes >= r->entry.data.len);
            all->proposed_bytes -= r->entry.data.len;
        }
    }
    return r;
}

void core_waiter_done(struct core *c, struct core_request *r, int err)
{
    ensure(!list_node_is_linked(&r->node));
    if (r->kind != CORE_INTERNAL) {
        core_reply(c, r, err);
        return;
    }
    struct core_internal *o = core_internal_of(r);
    uint32_t which = o->which;
    void (*on_done)(struct core * c, uint32_t which, int err) = o->on_done;
    core_internal_free(c, o);
    if (on_done != NULL) {
        on_done(c, which, err);
    }
}

void core_abort_request(struct core *c, struct core_request *r, int err)
{
    ensure(r->has_job || list_node_is_linked(&r->node));
    if (r->has_job) {
        r->is_canceled = true;
    } else if (r->kind == CORE_FORWARDED) {
        core_queue_remove(c, r);
        forwarded_free(c, r);
    } else if (r->stage == CORE_STAGE_PROPOSED) {
        (void)core_waiter_remove(c, r->id);
        core_waiter_done(c, r, err);
    } else if (r->stage == CORE_STAGE_QUEUED) {
        core_queue_remove(c, r);
        core_waiter_done(c, r, err);
    } else {
        core_reply(c, r, err);
    }
}

void core_abort_all(struct core *c, struct list *l, int err)
{
    LIST_FOREACH (l, n) {
        core_abort_request(c, LIST_ENTRY(n, struct core_request, node), err);
    }
}

/* The other members may still commit these. After an early error the client would move on, and the
 * failed write could then overwrite a newer one. */
static void park(struct core *c, struct list *mark_proposed, struct list *parked)
{
    LIST_FOREACH (mark_proposed, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        if (r->kind == CORE_INTERNAL || r->has_job || core_waiter_remove(c, r->id) == NULL) {
            continue;
        }
        if (r->deadline_ms == UINT64_MAX) {
            r->deadline_ms = c->now_ms + core_request_timeout_ms(c);
        }
        r->stage = CORE_STAGE_PARKED;
        list_push_back(parked, &r->node);
    }
}

void core_proposals_park(struct core *c, struct list *parked)
{
    park(c, &c->proposals.pending, parked);
    park(c, &c->proposals.conf_pending, parked);
}

void core_proposals_stop(struct core *c)
{
    struct core_request *r;
    ensure(c->is_stopping);
    while ((r = core_queue_first(c)) != NULL) {
        core_abort_request(c, r, ERR_RPC_STOPPED);
    }
    core_abort_all(c, &c->proposals.pending, ERR_RPC_STOPPED);
    core_abort_all(c, &c->proposals.conf_pending, ERR_RPC_STOPPED);
    ensure(c->proposals.pending_count == 0);
    ensure(c->proposals.forwarded_count == 0);
}

/* ---- timeouts ---- */

struct core_request *core_first_expired(const struct core *c, const struct list *l)
{
    LIST_FOREACH (l, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        if (r->deadline_ms != UINT64_MAX) {
            return r->deadline_ms <= c->now_ms ? r : NULL;
        }
    }
    return NULL;
}

/* Chooses the timeout error as etcd does (client-api 2.0.4). */
static int timeout_reason(const struct core *c, const struct core_request *r)
{
    ensure(r->deadline_ms != UINT64_MAX);
    if (r->proposed_to == 0) {
        return ERR_RPC_TIMEOUT_LEADER_FAIL;
    }
    uint64_t start = r->deadline_ms - core_request_timeout_ms(c);
    uint64_t elections = 2 * replica_election_timeout_ms(c->replica);
    uint64_t elected = replica_elected_ms(c->replica), leader = replica_leader(c->replica);
    if (start < elected && start + elections > elected) {
        return ERR_RPC_TIMEOUT_LEADER_FAIL;
    }
    bool is_connected = true;
    if (replica_is_leader(c->replica)) {
        is_connected = replica_connected_voters(c->replica, start) >=
                       replica_conf(c->replica)->voters.count / 2 + 1;
    } else if (leader != 0) {
        uint64_t since = replica_active_since_ms(c->replica, leader);
        is_connected = since != 0 && since < start;
    }
    return is_connected ? ERR_RPC_TIMEOUT : ERR_RPC_TIMEOUT_CONN_LOST;
}

static struct core_request *expired_in_queue(const struct core *c)
{
    struct core_request *r = NULL;
    for (const struct list *l = NULL; r == NULL && (l = core_queue_next(c, l)) != NULL;) {
        r = core_first_expired(c, l);
    }
    return r;
}

void core_proposals_expire(struct core *c)
{
    struct core_request *r;
    while ((r = expired_in_queue(c)) != NULL) {
        c->proposals.failed++;
        core_abort_request(c, r, ERR_RPC_CONTEXT_DEADLINE);
    }
    while ((r = core_first_expired(c, &c->proposals.pending)) != NULL) {
        c->proposals.failed++;
        core_abort_request(c, r, timeout_reason(c, r));
    }
}

void core_proposals_status(const struct core *c, struct core_status *out)
{
    out->pending_proposals = c->proposals.pending_count;
    out->proposals_failed = c->proposals.failed;
}

static bool has_external(const struct list *l)
{
    LIST_FOREACH (l, n) {
        if (LIST_ENTRY(n, struct core_request, node)->kind != CORE_INTERNAL) {
            return true;
        }
    }
    return false;
}

bool core_has_proposals(const struct core *c)
{
    ensure(c->proposals.pending_count > 0 || list_is_empty(&c->proposals.pending));
    for (const struct list *l = NULL; (l = core_queue_next(c, l)) != NULL;) {
        if (has_external(l)) {
            return true;
        }
    }
    return has_external(&c->proposals.pending) || has_external(&c->proposals.conf_pending);
}

void core_proposals_check(const struct core *c)
{
    const struct core_proposals *all = &c->proposals;
    size_t pending = 0, forwarded = 0, bound = 0;
    LIST_FOREACH (&all->pending, n) {
        bound += LIST_ENTRY(n, struct core_request, node)->is_bound;
        pending++;
    }
    LIST_FOREACH (&all->conf_pending, n) {
        pending++;
    }
    const struct list *queue = core_queue_next(c, NULL);
    LIST_FOREACH (queue, n) {
        forwarded += LIST_ENTRY(n, struct core_request, node)->kind == CORE_FORWARDED;
    }
    ensure(pending == all->pending_count && forwarded == all->forwarded_count &&
           bound == all->bound_count);
}
