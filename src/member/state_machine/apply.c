/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/apply: the queue of committed entries, applied in order, as far as the file keeps up.
 *
 * Problem     Entries come faster than the file takes their effects, and one may need values that
 *             are on the disk only.
 * Design      A ring. The front is applied when the tail of the file has room; when it needs
 *             values it stays there until a work thread has read them, and begins anew. Nothing
 *             has changed then. A few entries at a time are looked at ahead (mvcc/warm.c): what
 *             each needs would have to come from memory alone.
 *             One that deletes very many keys stays there for several steps, too, and a seal takes
 *             nothing of it before the last one.
 * Ownership   Neighbours in the ring with the same owner share one reference.
 * Invariants  I1 and I3 of state_machine.h; applied <= newest in the ring <= committed.
 */
#include "base/bytes.h"
#include "state_machine/internal.h"

enum { MACHINE_QUEUE_MIN = 256, WARM_BYTES = 512 /* of an entry */ };

void machine_queue_init(struct machine *m, raft_index applied, raft_index committed)
{
    ensure(applied <= committed);
    m->queue.applied = applied;
    m->queue.applied_term = m->epoch->schema.term;
    m->queue.committed = committed;
    m->queue.values = mvcc_values_create(m->epoch->store);
}

size_t machine_waiting(const struct machine *m)
{
    ensure(m->queue.first <= m->queue.end);
    return (size_t)(m->queue.end - m->queue.first);
}

static struct raft_entry *entry_at(const struct machine_queue *q, uint64_t seq)
{
    ensure(seq - q->first < q->cap);
    return &q->entries[(size_t)seq & (q->cap - 1)];
}

static void queue_grow(struct machine_queue *q)
{
    ensure(q->end - q->first == q->cap); /* full */
    size_t cap = q->cap == 0 ? MACHINE_QUEUE_MIN : q->cap * 2;
    struct raft_entry *entries = mem_alloc_array(cap, sizeof(*entries));
    for (uint64_t s = q->first; s < q->end; s++) {
        entries[(size_t)s & (cap - 1)] = *entry_at(q, s);
    }
    mem_free(q->entries);
    q->entries = entries;
    q->cap = cap;
}

void machine_push(struct machine *m, const struct raft_entry *entries, size_t count)
{
    struct machine_queue *q = &m->queue;
    ensure(q->newest <= q->committed);
    for (size_t i = 0; i < count; i++) {
        ensure(entries[i].index == q->newest + 1 || q->newest == 0);
        if (machine_waiting(m) == q->cap) {
            queue_grow(q);
        }
        if (q->first == q->end || entry_at(q, q->end - 1)->owner != entries[i].owner) {
            (void)rcbuf_ref(entries[i].owner);
        }
        struct raft_entry *e = entry_at(q, q->end++);
        *e = entries[i];
        q->newest = e->index;
    }
    if (q->committed < q->newest) {
        q->committed = q->newest;
    }
}

static void pop(struct machine_queue *q)
{
    ensure(q->first < q->end);
    struct rcbuf *owner = entry_at(q, q->first)->owner;
    q->first++;
    if (q->first == q->end || entry_at(q, q->first)->owner != owner) {
        rcbuf_unref(owner);
    }
}

void machine_queue_drop(struct machine *m, raft_index index)
{
    struct machine_queue *q = &m->queue;
    while (q->first < q->end) {
        pop(q);
    }
    q->newest = index;
    if (q->committed < index) {
        q->committed = index;
    }
}

void machine_queue_deinit(struct machine *m)
{
    machine_queue_drop(m, 0);
    mvcc_values_destroy(m->queue.values);
    mem_free(m->queue.entries);
}

void machine_queue_restart(struct machine *m, raft_index applied, raft_term term)
{
    ensure(applied > m->queue.applied);
    ensure(applied <= m->queue.committed);
    mvcc_values_destroy(m->queue.values);
    m->queue.values = mvcc_values_create(m->epoch->store);
    m->queue.applied = applied;
    m->queue.applied_term = term;
}

const struct raft_entry *machine_next(const struct machine *m)
{
    ensure(m->queue.applied <= m->queue.committed);
    bool can_apply = machine_waiting(m) > 0 && !m->queue.is_fetching && !m->is_frozen &&
                     (!backend_is_full(m->epoch->backend) || mvcc_is_half_written(m->epoch->store));
    return can_apply ? entry_at(&m->queue, m->queue.first) : NULL;
}

/* What the next few entries need: their place in the index, and the bytes of those behind them. */
static void warm(struct machine *m)
{
    struct machine_queue *q = &m->queue;
    struct slice keys[MVCC_WARM_MAX];
    size_t count = 0;
    for (; q->first + count < q->end && count < MVCC_WARM_MAX; count++) {
        keys[count] = apply_first_key(entry_at(q, q->first + count)->data);
    }
    mvcc_warm(m->epoch->store, keys, count);
    q->warm_end = q->first + count;
    for (uint64_t at = q->warm_end; at < q->end && at < q->warm_end + MVCC_WARM_MAX; at++) {
        struct slice data = entry_at(q, at)->data;
        bytes_fetch(data.data, data.len < WARM_BYTES ? data.len : WARM_BYTES);
    }
}

int machine_apply_begin(struct machine *m, const struct raft_entry *e, uint64_t *out_id)
{
    ensure(e->index == m->queue.applied + 1); /* I1 */
    if (m->queue.first >= m->queue.warm_end && machine_waiting(m) > 1) {
        warm(m);
    }
    return apply_begin(m->state, e->data, out_id);
}

int machine_apply(struct machine *m, const struct raft_entry *e, int64_t quota_bytes,
                  struct buf *body, struct apply_result *out)
{
    ensure(!m->is_frozen); /* I3 */
    ensure(!m->queue.is_fetching);
    struct mvcc_values *values = m->queue.values;
    int err = apply_prefetch(m->state, body != NULL, values);
    if (err == ERR_COLD) {
        return err;
    }
    if (err == 0) {
        const struct apply_now now = {.index = e->index,
                                      .now_ms = m->now_ms,
                                      .used_bytes = backend_used_bytes(m->epoch->backend),
                                      .quota_bytes = quota_bytes};
        err = apply_run(m->state, values, &now, body, out);
    }
    if (err != ERR_AGAIN) {
        mvcc_values_clear(values);
    }
    return err;
}

struct mvcc_fetch *machine_fetch(struct machine *m)
{
    ensure(!m->queue.is_fetching);
    m->queue.is_fetching = true;
    return mvcc_fetch_create(m->queue.values);
}

void machine_fetched(struct machine *m, struct mvcc_fetch *fetch, int err)
{
    ensure(m->queue.is_fetching);
    m->queue.is_fetching = false;
    mvcc_fetch_finish(fetch, err == 0 ? m->queue.values : NULL);
}

bool machine_is_fetching(const struct machine *m)
{
    return m->queue.is_fetching;
}

/* What the change did to the list, into the file. */
static void store_effect(struct machine *m, uint64_t id, enum member_effect effect)
{
    switch (effect) {
    case MEMBER_EFFECT_NONE: return;
    case MEMBER_EFFECT_ADDED:
    case MEMBER_EFFECT_PROMOTED:
    case MEMBER_EFFECT_UPDATED:
        member_put(m->epoch->backend, membership_find(&m->epoch->members, id));
        break;
    case MEMBER_EFFECT_REMOVED: schema_remove_member(m->epoch->backend, id); break;
    }
    /* Into the file at once: a member that forgets in a power cut that the only other one was
     * removed asks it for its vote for ever. */
    machine_commit_soon(m);
}

int machine_change_members(struct machine *m, const struct raft_conf_change *cc,
                           enum member_effect *out)
{
    ensure(!m->is_frozen);
    struct membership *members = &m->epoch->members;
    *out = MEMBER_EFFECT_NONE;
    int err = membership_conf_change_check(members, cc, m->config.max_learners);
    if (err == 0) {
        err = membership_conf_change_apply(members, cc, out);
    }
    if (err == 0) {
        store_effect(m, cc->node_id, *out);
    }
    return err;
}

void machine_advance(struct machine *m)
{
    const struct raft_entry *e = entry_at(&m->queue, m->queue.first);
    ensure(machine_waiting(m) > 0);
    ensure(e->index == m->queue.applied + 1); /* I1 */
    m->queue.applied = e->index;
    m->queue.applied_term = e->term;
    pop(&m->queue);
}

void machine_seal(struct machine *m)
{
    ensure(!m->is_frozen); /* I3 */
    backend_seal(m->epoch->backend, m->queue.applied, m->queue.applied_term, m->now_ms);
}

raft_index machine_applied(const struct machine *m)
{
    return m->queue.applied;
}

raft_term machine_applied_term(const struct machine *m)
{
    return m->queue.applied_term;
}

raft_index machine_committed(const struct machine *m)
{
    return m->queue.committed;
}
