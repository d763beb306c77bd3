/* SPDX-License-Identifier: Apache-2.0 */
#include "test/lib/raft_envelope.h"

struct envelope *envelope_create(const struct raft_message *m)
{
    struct envelope *p = mem_zalloc(sizeof(*p));
    p->t.m = *m;
    store_entries_append(&p->entries, m->entries, m->entry_count);
    p->t.m.entries = p->entries.data;
    if (m->snapshot != NULL) {
        p->snapshot = *m->snapshot;
        p->t.m.snapshot = &p->snapshot;
    }
    return p;
}

void envelope_destroy(struct envelope *p)
{
    if (p == NULL) {
        return;
    }
    store_entries_deinit(&p->entries);
    for (size_t i = 0; p->responses != NULL && i < p->t.response_count; i++) {
        store_entries_deinit(&p->responses[i].entries);
    }
    mem_free(p->responses);
    mem_free(p->response_texts);
    mem_free(p);
}

void envelope_add_response(struct envelope *p, const struct raft_message *m,
                           const struct raft_append_ack *ack)
{
    size_t n = p->t.response_count++;
    p->responses = mem_realloc(p->responses, (n + 1) * sizeof(*p->responses));
    p->response_texts = mem_realloc(p->response_texts, (n + 1) * sizeof(*p->response_texts));
    struct envelope *copy = envelope_create(m);
    p->responses[n] = *copy;
    mem_free(copy);
    if (ack != NULL) {
        p->responses[n].ack = *ack;
    }
    for (size_t i = 0; i <= n; i++) { /* realloc may have moved the array */
        struct envelope *r = &p->responses[i];
        r->t.m.snapshot = r->t.m.snapshot != NULL ? &r->snapshot : NULL;
        p->response_texts[i] = r->t;
    }
    p->t.responses = p->response_texts;
}

void envelope_queue_push(struct envelope_queue *q, struct envelope *p)
{
    ensure(q->len < ENVELOPE_QUEUE_MAX);
    q->items[q->len++] = p;
}

struct envelope *envelope_queue_take(struct envelope_queue *q, size_t i)
{
    struct envelope *p = q->items[i];
    q->len--;
    memmove(&q->items[i], &q->items[i + 1], (q->len - i) * sizeof(q->items[0]));
    return p;
}

void envelope_queue_deinit(struct envelope_queue *q)
{
    while (q->len > 0) {
        envelope_destroy(envelope_queue_take(q, 0));
    }
}
