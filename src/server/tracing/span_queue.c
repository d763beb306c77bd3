/* SPDX-License-Identifier: Apache-2.0 */
#include "tracing/span_queue.h"

/* The spans of one call. */
struct entry {
    struct list_node node;
    size_t count;
    size_t len;
    uint8_t data[];
};

struct client {
    struct list_node node;
    struct list entries; /* never empty */
    uint64_t id;
    size_t bytes;
};

/* Each entry is also charged for a client, because it may be that client's only one. */
static size_t entry_cost(size_t len)
{
    return sizeof(struct client) + sizeof(struct entry) + len;
}

void span_queue_init(struct span_queue *q)
{
    q->bytes = 0;
    list_init(&q->clients);
    map_init(&q->clients_by_id);
}

void span_queue_deinit(struct span_queue *q)
{
    struct buf discarded = BUF_INIT;
    while (q->bytes > 0) {
        buf_clear(&discarded);
        (void)span_queue_take(q, 1, &discarded);
    }
    buf_deinit(&discarded);
    map_deinit(&q->clients_by_id);
}

static struct client *client_add(struct span_queue *q, uint64_t id)
{
    struct client *c = mem_zalloc(sizeof(*c));
    c->id = id;
    list_node_init(&c->node);
    list_init(&c->entries);
    list_push_back(&q->clients, &c->node);
    (void)map_put(&q->clients_by_id, id, c);
    return c;
}

bool span_queue_push(struct span_queue *q, uint64_t client_id, struct slice spans, size_t count)
{
    struct client *c = map_get(&q->clients_by_id, client_id);
    size_t cost = entry_cost(spans.len);
    bool is_within_share = (c == NULL ? 0 : c->bytes) + cost <= SPAN_QUEUE_SHARE_BYTES;
    ensure(spans.len > 0);
    if (q->bytes + cost > (is_within_share ? SPAN_QUEUE_BYTES_MAX : SPAN_QUEUE_BYTES_MAX / 2)) {
        return false;
    }
    c = c != NULL ? c : client_add(q, client_id);
    struct entry *e = mem_alloc(sizeof(*e) + spans.len);
    list_node_init(&e->node);
    e->count = count;
    e->len = spans.len;
    memcpy(e->data, spans.data, spans.len);
    list_push_back(&c->entries, &e->node);
    c->bytes += cost;
    q->bytes += cost;
    ensure(q->bytes <= SPAN_QUEUE_BYTES_MAX); /* Q1 */
    return true;
}

size_t span_queue_take(struct span_queue *q, size_t bytes, struct buf *out)
{
    size_t count = 0;
    while (q->bytes > 0 && out->len < bytes) {
        struct client *c = LIST_ENTRY(list_first(&q->clients), struct client, node);
        struct entry *e = LIST_ENTRY(list_first(&c->entries), struct entry, node);
        buf_append(out, e->data, e->len);
        count += e->count;
        c->bytes -= entry_cost(e->len);
        q->bytes -= entry_cost(e->len);
        list_remove(&e->node);
        mem_free(e);
        list_remove(&c->node);
        if (c->bytes > 0) {
            list_push_back(&q->clients, &c->node);
        } else {
            (void)map_remove(&q->clients_by_id, c->id);
            mem_free(c);
        }
    }
    return count;
}
