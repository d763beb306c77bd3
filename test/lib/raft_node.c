/* SPDX-License-Identifier: Apache-2.0 */
#include "test/lib/raft_node.h"

#include <inttypes.h>

static struct envelope *append_message(const struct node *n, const struct raft_ready *u)
{
    struct raft_message m = {.type = (enum raft_message_type)TEXT_MSG_STORAGE_APPEND,
                             .to = TEXT_APPEND_THREAD,
                             .from = n->config.id,
                             .entries = u->entries,
                             .entry_count = u->entry_count,
                             .snapshot = u->snapshot};
    if (u->hard_changed) {
        m.term = u->hard.term;
        m.commit = u->hard.commit;
    }
    struct envelope *p = envelope_create(&m);
    p->t.vote = u->hard_changed ? u->hard.vote : 0;
    for (size_t i = 0; i < u->messages_synced_count; i++) {
        envelope_add_response(p, &u->messages_synced[i], NULL);
    }
    if (u->needs_ack) {
        m = (struct raft_message){.type = (enum raft_message_type)TEXT_MSG_STORAGE_APPEND_RESP,
                                  .to = n->config.id,
                                  .from = TEXT_APPEND_THREAD,
                                  .term = u->ack.term,
                                  .log_term = u->ack.last.term,
                                  .index = u->ack.last.index,
                                  .snapshot = u->snapshot};
        envelope_add_response(p, &m, &u->ack);
    }
    return p;
}

static struct envelope *apply_message(const struct node *n, const struct raft_ready *u)
{
    struct raft_message m = {.type = (enum raft_message_type)TEXT_MSG_STORAGE_APPLY,
                             .to = TEXT_APPLY_THREAD,
                             .from = n->config.id,
                             .entries = u->committed,
                             .entry_count = u->committed_count};
    struct envelope *p = envelope_create(&m);
    m.type = (enum raft_message_type)TEXT_MSG_STORAGE_APPLY_RESP;
    m.to = n->config.id;
    m.from = TEXT_APPLY_THREAD;
    envelope_add_response(p, &m, NULL);
    return p;
}

static void take_messages(const struct node *n, const struct raft_ready *u, struct ready *rd)
{
    for (size_t i = 0; i < u->message_count; i++) {
        envelope_queue_push(&rd->messages, envelope_create(&u->messages[i]));
    }
    if (n->is_async) {
        if (u->has_append) {
            envelope_queue_push(&rd->messages, append_message(n, u));
        }
        if (u->committed_count > 0) {
            envelope_queue_push(&rd->messages, apply_message(n, u));
        }
        return;
    }
    for (size_t i = 0; i < u->messages_synced_count; i++) {
        const struct raft_message *m = &u->messages_synced[i];
        envelope_queue_push(m->to == n->config.id ? &rd->self : &rd->messages, envelope_create(m));
    }
}

void node_take_ready(struct node *n, struct ready *rd)
{
    struct raft_ready u;
    raft_ready(n->raft, &u);
    rd->soft_changed = u.soft_changed;
    rd->role = u.role;
    rd->leader = u.leader;
    /* etcd's MustSync flag ignores snapshots. */
    rd->must_sync =
        u.entry_count > 0 || u.hard.term != n->prev_hard.term || u.hard.vote != n->prev_hard.vote;
    ensure(u.must_sync == (rd->must_sync || u.snapshot != NULL));
    n->prev_hard = u.hard;
    rd->hard_changed = u.hard_changed;
    rd->hard = u.hard;
    rd->needs_ack = u.needs_ack;
    rd->ack = u.ack;
    rd->has_snapshot = u.snapshot != NULL;
    if (rd->has_snapshot) {
        rd->snapshot = *u.snapshot;
    }
    store_entries_append(&rd->entries, u.entries, u.entry_count);
    store_entries_append(&rd->committed, u.committed, u.committed_count);
    rd->read_count = u.read_count;
    rd->reads = mem_alloc_array(u.read_count + 1, sizeof(*rd->reads));
    for (size_t i = 0; i < u.read_count; i++) {
        rd->reads[i] = u.reads[i];
    }
    for (size_t i = 0; i < u.log_read_count; i++) {
        ensure(n->read_count < NODES_MAX);
        n->reads[n->read_count++] = u.log_reads[i];
    }
    take_messages(n, &u, rd);
}

static void text_reads(struct buf *out, const struct ready *rd)
{
    buf_append_cstr(out, "ReadStates:\n");
    for (size_t i = 0; i < rd->read_count; i++) {
        buf_printf(out, "index=%" PRIu64 " ctx=%.*s\n", rd->reads[i].index,
                   rd->reads[i].context.len, (const char *)rd->reads[i].context.bytes);
    }
}

void text_ready(struct buf *out, const struct ready *rd)
{
    if (rd->soft_changed) {
        buf_printf(out, "Lead:%" PRIu64 " State:%s\n", rd->leader, raft_text_role(rd->role));
    }
    if (rd->hard_changed) {
        buf_append_cstr(out, "HardState ");
        text_hard_state(out, &rd->hard);
        buf_append_byte(out, '\n');
    }
    if (rd->read_count > 0) {
        text_reads(out, rd);
    }
    if (rd->entries.len > 0) {
        buf_append_cstr(out, "Entries:\n");
        text_entries(out, rd->entries.data, rd->entries.len);
    }
    if (rd->has_snapshot) {
        buf_append_cstr(out, "Snapshot ");
        text_snapshot(out, &rd->snapshot);
        buf_append_byte(out, '\n');
    }
    if (rd->committed.len > 0) {
        buf_append_cstr(out, "CommittedEntries:\n");
        text_entries(out, rd->committed.data, rd->committed.len);
    }
    if (rd->messages.len > 0) {
        buf_append_cstr(out, "Messages:\n");
        for (size_t i = 0; i < rd->messages.len; i++) {
            text_message(out, "", &rd->messages.items[i]->t);
            buf_append_byte(out, '\n');
        }
    }
}

void text_ready_brief(struct buf *out, uint64_t id, const struct ready *rd)
{
    for (size_t i = 0; i < rd->committed.len; i++) {
        buf_printf(out, "%" PRIu64 " applies ", id);
        text_entry(out, &rd->committed.data[i]);
        buf_append_byte(out, '\n');
    }
    for (size_t i = 0; i < rd->read_count; i++) {
        const struct raft_context *context = &rd->reads[i].context;
        buf_printf(out, "%" PRIu64 " may serve read \"%.*s\" at index %" PRIu64 "\n", id,
                   context->len, (const char *)context->bytes, rd->reads[i].index);
    }
}
