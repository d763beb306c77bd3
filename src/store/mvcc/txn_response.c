/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/txn_response.h"

#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"

enum { FIELD_RESPONSES = 3 };

int mvcc_txn_response_reserve(struct txn_response *r, uint64_t copied_bytes,
                              struct keysum referenced)
{
    uint64_t body_bytes = r->body->len + copied_bytes;
    if (body_bytes + r->referenced_bytes + referenced.bytes > LIMIT_RESPONSE_BYTES) {
        return ERR_RPC_RESPONSE_TOO_LARGE;
    }
    uint64_t item_bytes = (r->item_count + referenced.count) * sizeof(*r->items);
    int err = mvcc_memory_charge(r->store, &r->charged_bytes, body_bytes + item_bytes);
    if (err != 0) {
        return err;
    }
    return buf_try_reserve(r->body, copied_bytes) == 0 ? 0 : ERR_RPC_RESPONSE_NEEDS_MEMORY;
}

static void item_add(struct txn_response *r, struct mvcc_item item)
{
    ARRAY_RESERVE(r->items, r->item_count, r->item_cap, 4);
    r->items[r->item_count++] = item;
}

static void literal_end(struct txn_response *r, bool precedes_prev_kvs)
{
    if (r->body->len > r->literal_at) {
        item_add(r, (struct mvcc_item){.sub = precedes_prev_kvs,
                                       .len = (uint32_t)(r->body->len - r->literal_at)});
        r->literal_at = r->body->len;
    }
}

void mvcc_txn_response_reference(struct txn_response *r, struct mvcc_item item, bool is_prev_kvs)
{
    ensure(r->stream != NULL && item.main > 0);
    literal_end(r, is_prev_kvs);
    item_add(r, item);
    r->referenced_bytes += kvs_field_bytes(item.len);
}

struct txn_response_mark mvcc_txn_response_nested_begin(struct txn_response *r)
{
    return (struct txn_response_mark){r->body->len, r->item_count, r->referenced_bytes};
}

void mvcc_txn_response_nested_end(struct txn_response *r, const struct txn_response_mark *mark)
{
    struct buf *body = r->body;
    size_t at = mark->body_at;
    ensure(at < body->len);
    size_t moved = body->len - at;
    size_t inner = moved + (r->referenced_bytes - mark->referenced_bytes);
    size_t arm = 1 + varint_len(inner) + inner;
    size_t head = 1 + varint_len(arm) + 1 + varint_len(inner);
    (void)buf_extend(body, head);
    memmove(body->data + at + head, body->data + at, moved);
    struct buf before = {body->data, at, body->cap};
    wire_append_message_head(&before, FIELD_RESPONSES, arm);
    wire_append_message_head(&before, WIRE_OP_TXN, inner);
    ensure(before.len == at + head);
    if (r->item_count > mark->item_at) { /* the literal that holds the mark has ended */
        ensure(r->items[mark->item_at].main == 0);
        r->items[mark->item_at].len += (uint32_t)head;
        r->literal_at += head;
    }
    r->store->counts.work += moved / WORK_COPY_BYTES;
}

void mvcc_txn_response_finish(struct txn_response *r)
{
    if (r->stream == NULL || (r->item_count == 0 && r->body->len <= MVCC_RESPONSE_INLINE_BYTES)) {
        return;
    }
    literal_end(r, false);
    struct mvcc_plan *p = r->stream;
    *p = (struct mvcc_plan){
        .is_built = true,
        .item_count = r->item_count,
        .body_bytes = r->body->len - r->head_len + r->referenced_bytes,
        .mode = MVCC_PLAN_RESPONSE,
        .store = r->store,
        .loaded = r->item_count,
        .stop_at = UINT64_MAX,
        .items_len = r->item_count,
        .items_cap = r->item_cap,
        .items = r->items,
        .kv_bytes = *r->body,
        .kv_at = r->head_len,
        .charged_bytes = r->charged_bytes,
    };
    list_node_init(&p->hold.node);
    mvcc_hold_add(r->store, &p->hold, r->oldest_rev);
    *r->body = BUF_INIT;
    buf_append(r->body, p->kv_bytes.data, r->head_len);
    r->items = NULL;
    r->charged_bytes = 0;
}

void mvcc_txn_response_release(struct txn_response *r)
{
    memory_release(r->store, &r->charged_bytes);
    if (r->item_count > 0) {
        mem_free(r->items);
        r->items = NULL;
        r->item_count = r->item_cap = 0;
    }
}
