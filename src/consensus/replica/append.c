/* SPDX-License-Identifier: Apache-2.0
 *
 * Queue of storage writes, and of the messages that must wait for them.
 *
 * Votes and acknowledgements may be sent only when the state they refer to is durable. Each Ready
 * therefore becomes an append that holds entries, hard state and those messages. The WAL thread
 * writes and syncs it. On completion, messages to this member are stepped immediately, and messages
 * to peers are returned with the next work. Append objects are pooled.
 *
 * Invariants:
 * A1  Entries are synced before they are acknowledged.
 * A2  The `synced` array returned in one step is not modified until the next step.
 * A3  An append is in at most one list, and in none while it is being written.
 */
#include "base/array.h"
#include "base/bytes.h"
#include "replica/internal.h"

enum { VOTE_WAIT_MAX_MS = 10000 };

void replica_appends_init(struct replica *r, raft_index durable)
{
    list_init(&r->appends.queued);
    list_init(&r->appends.free);
    r->appends.durable = durable;
}

static bool has_reference(const struct replica_append *a, size_t i)
{
    return i == 0 || a->entries[i - 1].owner != a->entries[i].owner;
}

static void entries_drop(struct replica_append *a)
{
    for (size_t i = a->entry_count; i-- > 0;) {
        if (has_reference(a, i)) {
            rcbuf_unref(a->entries[i].owner);
        }
    }
    a->entry_count = 0;
}

static void append_free(struct replica_append *a)
{
    ensure(!list_node_is_linked(&a->node));
    entries_drop(a);
    if (a->install != NULL) {
        replica_install_free(a->install);
    }
    mem_free(a->entries);
    mem_free(a->messages);
    mem_free(a);
}

static void free_all(struct list *l)
{
    LIST_FOREACH (l, n) {
        list_remove(n);
        append_free(LIST_ENTRY(n, struct replica_append, node));
    }
}

void replica_appends_deinit(struct replica *r)
{
    free_all(&r->appends.queued);
    free_all(&r->appends.free);
    mem_free(r->appends.synced);
}

void replica_appends_begin(struct replica *r)
{
    ensure(r->appends.synced_count <= r->appends.synced_cap);
    if (r->appends.synced_taken) {
        r->appends.synced_taken = false;
        r->appends.synced_count = 0;
    }
}

static struct replica_append *append_new(struct replica_appends *appends)
{
    struct list_node *n = list_first(&appends->free);
    if (n == NULL) {
        struct replica_append *a = mem_zalloc(sizeof(*a));
        list_node_init(&a->node);
        return a;
    }
    ensure(appends->free_count > 0);
    list_remove(n);
    appends->free_count--;
    return LIST_ENTRY(n, struct replica_append, node);
}

static void append_recycle(struct replica_appends *appends, struct replica_append *a)
{
    ensure(!list_node_is_linked(&a->node)); /* A3 */
    if (HAS_ASAN || appends->free_count >= REPLICA_FREE_APPENDS_MAX) {
        append_free(a);
        return;
    }
    entries_drop(a);
    a->message_count = 0;
    if (a->install != NULL) { /* the write failed */
        replica_install_free(a->install);
        a->install = NULL;
    }
    list_push_back(&appends->free, &a->node);
    appends->free_count++;
}

static void append_begin(struct replica *r, struct replica_append *a)
{
    ensure(!list_node_is_linked(&a->node));
    if (r->appends.in_flight++ == 0) {
        r->appends.progress_ms = r->now_ms;
    }
    list_push_back(&r->appends.queued, &a->node);
}

void replica_append_push(struct replica *r, const struct raft_ready *ready,
                         struct replica_install *install)
{
    struct replica_append *a = append_new(&r->appends);
    ensure(ready->has_append);
    ensure(ready->must_sync || ready->entry_count == 0); /* A1 */
    ensure(a->entry_count == 0);
    if (ready->entry_count > a->entry_cap) {
        a->entry_cap = ready->entry_count * 2;
        a->entries = mem_realloc(a->entries, a->entry_cap * sizeof(*a->entries));
    }
    for (size_t i = 0; i < ready->entry_count; i++) {
        a->entries[i] = ready->entries[i];
        if (has_reference(a, i)) {
            (void)rcbuf_ref(a->entries[i].owner);
        }
    }
    a->entry_count = ready->entry_count;
    if (ready->messages_synced_count > a->message_cap) {
        a->message_cap = ready->messages_synced_count;
        a->messages = mem_realloc(a->messages, a->message_cap * sizeof(*a->messages));
    }
    for (size_t i = 0; i < ready->messages_synced_count; i++) {
        a->messages[i] = ready->messages_synced[i];
    }
    a->message_count = ready->messages_synced_count;
    a->hard = ready->hard;
    a->has_hard = ready->hard_changed;
    a->must_sync = ready->must_sync;
    a->is_probe = false;
    a->needs_ack = ready->needs_ack;
    a->ack = ready->ack;
    a->install = install;
    append_begin(r, a);
}

void replica_append_probe(struct replica *r, uint64_t idle_ms)
{
    struct replica_appends *appends = &r->appends;
    if (appends->progress_ms == 0) {
        appends->progress_ms = r->now_ms; /* first call: start the idle timer */
    } else if (appends->in_flight == 0 && !r->is_stopping &&
               r->now_ms >= appends->progress_ms + idle_ms) {
        struct replica_append *a = append_new(appends);
        ensure(a->entry_count == 0);
        ensure(a->message_count == 0);
        a->has_hard = a->needs_ack = false;
        a->must_sync = a->is_probe = true;
        append_begin(r, a);
    }
}

void replica_appends_take(struct replica *r, struct replica_work *out)
{
    ensure(!r->appends.synced_taken); /* once per step */
    list_init(&out->appends);
    list_splice_back(&out->appends, &r->appends.queued);
    out->synced = r->appends.synced;
    out->synced_count = r->appends.synced_count;
    r->appends.synced_taken = true;
}

/* Delivers a message whose write is durable. */
static void deliver(struct replica *r, const struct raft_message *m)
{
    struct replica_appends *appends = &r->appends;
    if (m->to == r->config.member_id) {
        struct raft_event ev = {.type = RAFT_EV_MESSAGE, .message = m};
        int step = raft_step(r->raft, &ev);
        ensure(step == 0 || step == ERR_DROPPED || step == ERR_NOT_FOUND);
        return;
    }
    ensure(!appends->synced_taken); /* A2 */
    ARRAY_RESERVE(appends->synced, appends->synced_count, appends->synced_cap, 16);
    appends->synced[appends->synced_count++] = *m;
}

static bool is_write_slow(const struct replica *r)
{
    return r->appends.in_flight > 0 && r->now_ms > r->appends.progress_ms + r->config.heartbeat_ms;
}

bool replica_votes_are_slow(const struct replica *r)
{
    return is_write_slow(r) || r->now_ms < r->appends.slow_until_ms;
}

static void append_completed(struct replica *r)
{
    ensure(r->appends.in_flight > 0);
    if (is_write_slow(r) && replica_leader(r) == 0) {
        uint64_t wait_ms = 2 * (r->now_ms - r->appends.progress_ms);
        r->appends.slow_until_ms = r->now_ms + u64_min(wait_ms, VOTE_WAIT_MAX_MS);
    }
    r->appends.in_flight--;
    r->appends.progress_ms = r->now_ms;
}

struct replica_install *replica_appended(struct replica *r, struct replica_append *a)
{
    struct replica_install *install = a->install;
    ensure(!replica_has_messages(r));
    append_completed(r);
    if (install != NULL) {
        a->install = NULL;
        if (r->appends.durable < install->meta.index) {
            r->appends.durable = install->meta.index;
        }
    }
    if (a->entry_count > 0) {
        r->appends.durable = a->entries[a->entry_count - 1].index;
    }
    for (size_t i = 0; i < a->message_count; i++) {
        deliver(r, &a->messages[i]);
    }
    if (a->needs_ack) {
        struct raft_event ev = {.type = RAFT_EV_APPENDED, .ack = a->ack};
        int step = raft_step(r->raft, &ev);
        ensure(step == 0);
    }
    append_recycle(&r->appends, a);
    return install;
}

void replica_append_failed(struct replica *r, struct replica_append *a)
{
    append_completed(r);
    append_recycle(&r->appends, a);
}

raft_index replica_durable_index(const struct replica *r)
{
    return r->appends.durable;
}

size_t replica_appends_in_flight(const struct replica *r)
{
    return r->appends.in_flight;
}

uint64_t replica_appends_since_ms(const struct replica *r)
{
    return r->appends.in_flight > 0 ? r->appends.progress_ms : UINT64_MAX;
}

void replica_appends_pause(struct replica *r, uint64_t pause_ms)
{
    ensure(r->appends.progress_ms <= r->now_ms);
    uint64_t shifted_ms = r->appends.progress_ms + pause_ms;
    r->appends.progress_ms = shifted_ms < r->now_ms ? shifted_ms : r->now_ms;
}
