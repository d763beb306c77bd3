/* SPDX-License-Identifier: Apache-2.0
 *
 * Sorts the matches of a range plan with a heapsort, which can pause after any row.
 *
 * The index scan adds one row per match to a binary heap whose root sorts last. With a limit, the
 * root is dropped whenever there is one row too many, so memory follows the limit and not the
 * range. The heap is then sorted in place and converted to the plan's items. Ties keep key order;
 * etcd leaves their order unspecified.
 *
 * Invariant S1: rows [0, heap_len) are a heap, and the rows after them are in their final order.
 */
#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "mvcc/internal.h"

enum { ROWS_MIN = 64 };

struct plan_row {
    int64_t number; /* the sort field, unless that is the value */
    uint64_t seq;   /* position in key order */
    struct mvcc_item item;
    uint32_t value_len;
    uint32_t kv_len;
    uint8_t *data; /* the value in a sort by VALUE, then the KeyValue for keys_only; may be NULL */
};

struct plan_rows {
    struct plan_row *rows;
    size_t len;
    size_t cap;
    size_t heap_len;
};

/* ---- the heap ---- */

static bool sorts_before(const struct mvcc_plan *p, size_t i, size_t j)
{
    const struct plan_row *a = &p->rows->rows[i], *b = &p->rows->rows[j];
    int c = (a->number > b->number) - (a->number < b->number);
    if (p->sort_target == WIRE_SORT_VALUE) {
        c = slice_compare(slice_make(a->data, a->value_len), slice_make(b->data, b->value_len));
        p->store->counts.work += u64_min(a->value_len, b->value_len) / WORK_COPY_BYTES;
    }
    return c == 0 ? a->seq < b->seq : (c < 0) != p->is_descending;
}

static void rows_swap(const struct mvcc_plan *p, size_t i, size_t j)
{
    struct plan_row *rows = p->rows->rows, row = rows[i];
    rows[i] = rows[j];
    rows[j] = row;
    p->store->counts.work += WORK_VISIT;
}

/* Extends the heap by the row that follows it. */
static void heap_grow(const struct mvcc_plan *p)
{
    ensure(p->rows->heap_len < p->rows->len);
    for (size_t i = p->rows->heap_len++; i > 0 && sorts_before(p, (i - 1) / 2, i);
         i = (i - 1) / 2) {
        rows_swap(p, i, (i - 1) / 2);
    }
}

/* Moves the root to the position after the heap. */
static void heap_shrink(const struct mvcc_plan *p)
{
    ensure(p->rows->heap_len > 0);
    size_t len = --p->rows->heap_len;
    rows_swap(p, 0, len);
    for (size_t i = 0, child = 1; child < len; i = child, child = 2 * i + 1) {
        child += child + 1 < len && sorts_before(p, child, child + 1);
        if (!sorts_before(p, i, child)) {
            break;
        }
        rows_swap(p, i, child);
    }
}

/* ---- rows ---- */

static int64_t row_number(const struct mvcc_plan *p, const struct wire_kv *kv)
{
    switch (p->sort_target) {
    case WIRE_SORT_VERSION: return kv->version;
    case WIRE_SORT_CREATE: return kv->create_revision;
    case WIRE_SORT_MOD: return kv->mod_revision;
    default: return (int64_t)p->matched;
    }
}

/* Includes the item and the copy of the KeyValue that mvcc_plan_rows_sort makes. */
static uint64_t row_bytes(const struct plan_row *row)
{
    return sizeof(*row) + sizeof(row->item) + row->value_len + 2 * (uint64_t)row->kv_len;
}

int mvcc_plan_rows_add(struct mvcc_plan *plan, struct mvcc_item item, const struct wire_kv *kv,
                       struct slice value)
{
    ensure(plan->mode == MVCC_PLAN_SORTED);
    if (plan->rows == NULL) {
        plan->rows = mem_zalloc(sizeof(*plan->rows));
    }
    struct plan_rows *r = plan->rows;
    struct plan_row row = {.number = row_number(plan, kv),
                           .seq = plan->matched,
                           .item = item,
                           .value_len = (uint32_t)value.len,
                           .kv_len = plan->keys_only ? item.len : 0};
    row.data = value.len > 0 || row.kv_len > 0 ? mem_alloc(value.len + row.kv_len) : NULL;
    if (value.len > 0) {
        memcpy(row.data, value.data, value.len);
    }
    if (row.kv_len > 0) {
        wire_kv_encode(kv, row.data + value.len);
    }
    ARRAY_RESERVE(r->rows, r->len, r->cap, ROWS_MIN);
    r->rows[r->len++] = row;
    heap_grow(plan);
    uint64_t bytes = plan->charged_bytes + row_bytes(&row);
    if (plan->limit > 0 && r->len > (uint64_t)plan->limit) {
        heap_shrink(plan);
        bytes -= row_bytes(&r->rows[--r->len]);
        mem_free(r->rows[r->len].data);
    }
    return mvcc_memory_charge(plan->store, &plan->charged_bytes, bytes);
}

static void row_to_item(struct mvcc_plan *p, struct plan_row *row)
{
    mvcc_plan_items_add(p, row->item);
    p->kvs_bytes += kvs_field_bytes(row->item.len);
    if (row->kv_len > 0) {
        buf_append(&p->kv_bytes, row->data + row->value_len, row->kv_len);
    }
    mem_free(row->data);
    p->store->counts.work += WORK_VISIT + row->kv_len / WORK_COPY_BYTES;
}

int mvcc_plan_rows_sort(struct mvcc_plan *plan)
{
    struct plan_rows *r = plan->rows;
    while (plan->loaded < r->len) {
        if (step_is_spent(plan->store)) {
            return ERR_AGAIN;
        }
        if (r->heap_len > 0) {
            heap_shrink(plan);
        } else {
            row_to_item(plan, &r->rows[plan->loaded]);
        }
    }
    mvcc_plan_rows_destroy(plan);
    uint64_t bytes = plan->items_len * sizeof(*plan->items) + plan->kv_bytes.len;
    return mvcc_memory_charge(plan->store, &plan->charged_bytes, bytes);
}

void mvcc_plan_rows_destroy(struct mvcc_plan *plan)
{
    struct plan_rows *r = plan->rows;
    if (r == NULL) {
        return;
    }
    for (size_t i = plan->loaded; i < r->len; i++) {
        mem_free(r->rows[i].data);
    }
    mem_free(r->rows);
    mem_free(r);
    plan->rows = NULL;
}
