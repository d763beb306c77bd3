/* SPDX-License-Identifier: Apache-2.0
 *
 * The queue of committed entries, which are applied in order as fast as the backend accepts them.
 *
 * The queue is a ring. Its front entry is applied when the write buffer has space. An entry that
 * needs much work, or values from the disk, stays at the front for several steps. No seal includes
 * its changes before the last step. The next few entries are prefetched
 * into the CPU cache together (mvcc/prefetch.c).
 *
 * Adjacent entries with the same owner buffer share one reference.
 *
 * Invariants: I1 and I3 of state_machine.h; applied <= newest <= committed while entries are
 * queued.
 */
#include "base/bytes.h"
#include "state_machine/internal.h"

enum { QUEUE_CAP_MIN = 256, PREFETCH_BYTES = 512 /* per entry */ };

void state_machine_queue_init(struct state_machine *m, raft_index applied, raft_index committed)
{
    ensure(applied <= committed);
    m->queue.applied = applied;
    m->queue.applied_term = m->generation->schema.term;
    m->queue.committed = committed;
}

size_t state_machine_queue_len(const struct state_machine *m)
{
    ensure(m->queue.first <= m->queue.end);
    return (size_t)(m->queue.end - m->queue.first);
}

static struct raft_entry *entry_at(const struct state_machine_queue *q, uint64_t seq)
{
    ensure(seq - q->first < q->cap);
    return &q->entries[(size_t)seq & (q->cap - 1)];
}

static void queue_grow(struct state_machine_queue *q)
{
    ensure(q->end - q->first == q->cap); /* full */
    size_t cap = q->cap == 0 ? QUEUE_CAP_MIN : q->cap * 2;
    struct raft_entry *entries = mem_alloc_array(cap, sizeof(*entries));
    for (uint64_t s = q->first; s < q->end; s++) {
        entries[(size_t)s & (cap - 1)] = *entry_at(q, s);
    }
    mem_free(q->entries);
    q->entries = entries;
    q->cap = cap;
}

void state_machine_push(struct state_machine *m, const struct raft_entry *entries, size_t count)
{
    struct state_machine_queue *q = &m->queue;
    ensure(q->newest <= q->committed);
    for (size_t i = 0; i < count; i++) {
        ensure(entries[i].index == q->newest + 1 || q->newest == 0);
        if (state_machine_queue_len(m) == q->cap) {
            queue_grow(q);
        }
        if (q->first == q->end || entry_at(q, q->end - 1)->owner != entries[i].owner) {
            (void)rcbuf_ref(entries[i].owner);
        }
        struct raft_entry *e = entry_at(q, q->end++);
        *e = entries[i];
        q->newest = e->index;
    }
    state_machine_commit_to(m, q->newest);
}

void state_machine_commit_to(struct state_machine *m, raft_index index)
{
    m->queue.committed = u64_max(m->queue.committed, index);
}

static void pop(struct state_machine_queue *q)
{
    ensure(q->first < q->end);
    struct rcbuf *owner = entry_at(q, q->first)->owner;
    q->first++;
    if (q->first == q->end || entry_at(q, q->first)->owner != owner) {
        rcbuf_unref(owner);
    }
}

void state_machine_queue_drop(struct state_machine *m, raft_index index)
{
    struct state_machine_queue *q = &m->queue;
    while (q->first < q->end) {
        pop(q);
    }
    q->newest = index;
    state_machine_commit_to(m, index);
}

void state_machine_queue_deinit(struct state_machine *m)
{
    state_machine_queue_drop(m, 0);
    mem_free(m->queue.entries);
}

void state_machine_queue_restart(struct state_machine *m, raft_index applied, raft_term term)
{
    ensure(applied > m->queue.applied);
    ensure(applied <= m->queue.committed);
    m->queue.applied = applied;
    m->queue.applied_term = term;
}

const struct raft_entry *state_machine_next(const struct state_machine *m)
{
    ensure(m->queue.applied <= m->queue.committed);
    bool can_apply =
        state_machine_queue_len(m) > 0 && !m->queue.is_fetching && !m->is_frozen &&
        (!backend_is_full(m->generation->backend) || mvcc_write_is_suspended(m->generation->store));
    return can_apply ? entry_at(&m->queue, m->queue.first) : NULL;
}

/* Prefetches the index nodes for the next few entries, and the bytes of the entries after them. */
static void prefetch_entries(struct state_machine *m)
{
    struct state_machine_queue *q = &m->queue;
    struct slice keys[MVCC_PREFETCH_KEYS_MAX];
    size_t count = 0;
    for (; q->first + count < q->end && count < MVCC_PREFETCH_KEYS_MAX; count++) {
        keys[count] = apply_first_key(entry_at(q, q->first + count)->data);
    }
    mvcc_prefetch_index(m->generation->store, keys, count);
    q->prefetched_end = q->first + count;
    for (uint64_t at = q->prefetched_end;
         at < q->end && at < q->prefetched_end + MVCC_PREFETCH_KEYS_MAX; at++) {
        struct slice data = entry_at(q, at)->data;
        bytes_prefetch(data.data, data.len < PREFETCH_BYTES ? data.len : PREFETCH_BYTES);
    }
}

int state_machine_apply_begin(struct state_machine *m, const struct raft_entry *e, uint64_t *out_id)
{
    ensure(e->index == m->queue.applied + 1); /* I1 */
    if (m->queue.first >= m->queue.prefetched_end && state_machine_queue_len(m) > 1) {
        prefetch_entries(m);
    }
    return apply_begin(m->applier, e->data, out_id);
}

int state_machine_apply(struct state_machine *m, const struct raft_entry *e, int64_t quota_bytes,
                        struct buf *body, struct apply_result *out)
{
    ensure(!m->is_frozen); /* I3 */
    ensure(!m->queue.is_fetching);
    const struct apply_context ctx = {.index = e->index,
                                      .now_ms = m->now_ms,
                                      .used_bytes = backend_used_bytes(m->generation->backend),
                                      .quota_bytes = quota_bytes};
    int err = apply_run(m->applier, &ctx, body, out);
    m->queue.is_fetching = err == ERR_COLD;
    return err;
}

void state_machine_fetch_done(struct state_machine *m)
{
    ensure(m->queue.is_fetching);
    m->queue.is_fetching = false;
}

bool state_machine_is_fetching(const struct state_machine *m)
{
    return m->queue.is_fetching;
}

/* Writes a membership change to the backend. */
static void persist_member_change(struct state_machine *m, uint64_t id, enum member_effect effect)
{
    switch (effect) {
    case MEMBER_EFFECT_NONE: return;
    case MEMBER_EFFECT_ADDED:
    case MEMBER_EFFECT_PROMOTED:
    case MEMBER_EFFECT_UPDATED:
        member_put(m->generation->backend, membership_find(&m->generation->members, id));
        break;
    case MEMBER_EFFECT_REMOVED: schema_remove_member(m->generation->backend, id); break;
    }
    /* Commit immediately. If a power failure made a member forget that its only peer was removed,
     * it would request that peer's vote forever. */
    state_machine_commit_soon(m);
}

int state_machine_change_members(struct state_machine *m, const struct raft_conf_change *cc,
                                 enum member_effect *out)
{
    ensure(!m->is_frozen);
    struct membership *members = &m->generation->members;
    *out = MEMBER_EFFECT_NONE;
    int err = membership_conf_change_check(members, cc, m->config.max_learners);
    if (err == 0) {
        err = membership_conf_change_apply(members, cc, out);
    }
    if (err == 0) {
        persist_member_change(m, cc->node_id, *out);
    }
    return err;
}

void state_machine_advance(struct state_machine *m)
{
    const struct raft_entry *e = entry_at(&m->queue, m->queue.first);
    ensure(state_machine_queue_len(m) > 0);
    ensure(e->index == m->queue.applied + 1); /* I1 */
    m->queue.applied = e->index;
    m->queue.applied_term = e->term;
    pop(&m->queue);
}

void state_machine_seal(struct state_machine *m)
{
    ensure(!m->is_frozen); /* I3 */
    backend_seal(m->generation->backend, m->queue.applied, m->queue.applied_term, m->now_ms);
}

raft_index state_machine_applied(const struct state_machine *m)
{
    return m->queue.applied;
}

raft_term state_machine_applied_term(const struct state_machine *m)
{
    return m->queue.applied_term;
}

raft_index state_machine_committed(const struct state_machine *m)
{
    return m->queue.committed;
}
