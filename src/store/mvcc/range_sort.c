/* SPDX-License-Identifier: Apache-2.0
 *
 * Sorting of range plans.
 *
 * The index scan produces one row per match. The rows are sorted, truncated to the limit and
 * converted to the plan's items. Ties keep key order; etcd leaves their order unspecified.
 *
 * Sorting by VALUE needs all values in memory, so their total size is limited. At compatibility
 * versions where keys_only returns leases, the lease of an older revision must also be read from
 * its record. Such plans use rows even in key order.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "mvcc/internal.h"

enum {
    ROWS_MIN = 64,
    ROWS_INLINE_MAX = 2048, /* more rows are sorted on the worker pool */
};

struct plan_row {
    int64_t number; /* version, create or mod revision */
    uint64_t seq;   /* position in key order */
    struct slice value;
    struct mvcc_item item;
    size_t kv_at;      /* keys_only: offset in plan_rows.kv */
    bool needs_record; /* the stored record must be read */
};

struct plan_rows {
    struct plan_row *rows;
    size_t len;
    size_t cap;
    size_t record_count; /* rows with needs_record */
    uint64_t record_bytes;
    struct buf kv;
    struct arena values; /* record copies for a sort on the worker pool */
};

static int64_t row_number(const struct mvcc_plan *p, const struct keystate *s)
{
    switch (p->sort_target) {
    case WIRE_SORT_VERSION: return s->version;
    case WIRE_SORT_CREATE: return s->create_rev;
    case WIRE_SORT_MOD: return s->main;
    default: return 0;
    }
}

int plan_rows_add(struct mvcc_plan *plan, const struct keyview *key, const struct keystate *state)
{
    ensure(plan->mode == MVCC_PLAN_SORTED);
    if (plan->rows == NULL) {
        plan->rows = mem_zalloc(sizeof(*plan->rows));
        arena_init(&plan->rows->values, 0);
    }
    struct plan_rows *r = plan->rows;
    ARRAY_RESERVE(r->rows, r->len, r->cap, ROWS_MIN);
    struct plan_row *row = &r->rows[r->len];
    *row = (struct plan_row){.number = row_number(plan, state),
                             .seq = r->len,
                             .item = {state->main, (uint32_t)state->sub, state->len},
                             .kv_at = r->kv.len};
    r->len++;
    row->needs_record =
        plan->sort_target == WIRE_SORT_VALUE || (plan->keeps_lease && !plan_is_newest(key, state));
    if (row->needs_record) {
        r->record_count++;
        r->record_bytes += state->len;
    } else if (plan->keys_only) {
        int64_t lease = plan->keeps_lease ? key->lease : 0;
        struct slice joined_key = keyview_key(key, &plan->store->key_buf);
        row->item.len = (uint32_t)plan_kv_append(&r->kv, joined_key, state, lease);
    }
    return r->record_bytes > LIMIT_RESPONSE_BYTES ? ERR_RPC_RESPONSE_TOO_LARGE : 0;
}

bool plan_is_newest(const struct keyview *key, const struct keystate *state)
{
    const struct keyrev *last = keyview_last(key);
    return keyview_is_live(key) && last->main == state->main && keyrev_sub(last) == state->sub;
}

bool plan_sort_is_large(const struct mvcc_plan *plan)
{
    return plan->rows != NULL && plan->rows->len > ROWS_INLINE_MAX;
}

bool plan_rows_need_values(const struct mvcc_plan *plan)
{
    return plan->rows != NULL && plan->rows->record_count > 0;
}

void plan_rows_destroy(struct mvcc_plan *plan)
{
    if (plan->rows != NULL) {
        mem_free(plan->rows->rows);
        buf_deinit(&plan->rows->kv);
        arena_deinit(&plan->rows->values);
        mem_free(plan->rows);
        plan->rows = NULL;
    }
}

static int by_seq(const struct plan_row *a, const struct plan_row *b)
{
    return a->seq < b->seq ? -1 : 1;
}

static int by_number(const void *x, const void *y)
{
    const struct plan_row *a = x;
    const struct plan_row *b = y;
    return a->number != b->number ? (a->number < b->number ? -1 : 1) : by_seq(a, b);
}

static int by_number_desc(const void *x, const void *y)
{
    const struct plan_row *a = x;
    const struct plan_row *b = y;
    return a->number != b->number ? (a->number > b->number ? -1 : 1) : by_seq(a, b);
}

static int by_value(const void *x, const void *y)
{
    const struct plan_row *a = x;
    const struct plan_row *b = y;
    int c = slice_compare(a->value, b->value);
    return c != 0 ? c : by_seq(a, b);
}

static int by_value_desc(const void *x, const void *y)
{
    const struct plan_row *a = x;
    const struct plan_row *b = y;
    int c = slice_compare(b->value, a->value);
    return c != 0 ? c : by_seq(a, b);
}

static int by_key_desc(const void *x, const void *y)
{
    return -by_seq(x, y);
}

static void rows_sort(const struct mvcc_plan *p, struct plan_rows *r)
{
    ensure(r->len > 0);
    int (*order)(const void *, const void *) = p->is_descending ? by_number_desc : by_number;
    if (p->sort_target == WIRE_SORT_KEY && !p->is_descending) {
        return; /* rows exist only for their leases and are already in order */
    }
    if (p->sort_target == WIRE_SORT_KEY) {
        order = by_key_desc;
    } else if (p->sort_target == WIRE_SORT_VALUE) {
        order = p->is_descending ? by_value_desc : by_value;
    }
    qsort(r->rows, r->len, sizeof(*r->rows), order);
}

void plan_rows_finish(struct mvcc_plan *plan)
{
    struct plan_rows *r = plan->rows;
    if (r == NULL) {
        return;
    }
    rows_sort(plan, r);
    size_t count = plan->more ? (size_t)plan->limit : r->len;
    ensure(count <= r->len);
    for (size_t i = 0; i < count; i++) {
        const struct plan_row *row = &r->rows[i];
        plan_items_add(plan, row->item);
        plan->kvs_bytes += 1 + varint_len(row->item.len) + row->item.len;
        if (r->kv.len > 0) {
            buf_append(&plan->kv_bytes, r->kv.data + row->kv_at, row->item.len);
        }
    }
    plan->item_count = count;
    plan->loaded = count;
    plan_rows_destroy(plan);
}

/* ---- sorting with values ---- */

int plan_rows_prefetch(const struct mvcc_plan *plan, struct mvcc_values *v)
{
    int err = 0;
    for (size_t i = 0; err == 0 && plan->rows != NULL && i < plan->rows->len; i++) {
        const struct plan_row *row = &plan->rows->rows[i];
        err = row->needs_record ? values_prefetch(v, row->item.main, row->item.sub) : 0;
    }
    return err;
}

int mvcc_plan_values(struct mvcc_plan *plan, struct mvcc_values *v)
{
    values_begin(v);
    int err = plan_rows_prefetch(plan, v);
    return err != 0 ? err : values_end(v);
}

/* Encodes the KeyValue without its value but with its lease, for keys_only. */
static void row_strip_value(struct plan_rows *r, struct plan_row *row, struct wire_kv *kv)
{
    ensure(row->needs_record);
    kv->value = SLICE_NULL;
    size_t len = wire_kv_size(kv);
    row->kv_at = r->kv.len;
    row->item.len = (uint32_t)len;
    wire_kv_encode(kv, buf_extend(&r->kv, len));
}

/* Sets the row's value from its record, which stays borrowed. */
static int row_set_value(struct plan_rows *r, struct plan_row *row, struct slice stored,
                         bool strips_value)
{
    struct wire_kv kv;
    if (stored.len != row->item.len || wire_kv_decode(stored, &kv) != 0) {
        return ERR_CORRUPT;
    }
    row->value = kv.value;
    if (strips_value) {
        row_strip_value(r, row, &kv);
    }
    return 0;
}

static int sorted_finish(struct mvcc_plan *plan, bool strips_value)
{
    plan->needs_values = false;
    plan->needs_sort = false;
    plan->keys_only = strips_value;
    plan_rows_finish(plan);
    plan_totals_set(plan);
    return plan->body_bytes > LIMIT_RESPONSE_BYTES ? ERR_RPC_RESPONSE_TOO_LARGE : 0;
}

int mvcc_plan_sort_values(struct mvcc_plan *plan, struct mvcc_values *v)
{
    ensure(plan->needs_values);
    struct plan_rows *r = plan->rows;
    ensure(r != NULL);
    bool strips_value = plan->strips_values || plan->keys_only;
    for (size_t i = 0; i < r->len; i++) {
        struct plan_row *row = &r->rows[i];
        int err = row->needs_record
                      ? row_set_value(r, row, values_get_present(v, row->item.main, row->item.sub),
                                      strips_value)
                      : 0;
        if (err != 0) {
            return err;
        }
    }
    return sorted_finish(plan, strips_value);
}

/* ---- sorting on the worker pool ---- */

static int copy(struct plan_rows *r, struct slice bytes, struct slice *out)
{
    uint8_t *p = arena_try_alloc(&r->values, bytes.len);
    if (p == NULL) {
        return ERR_NOMEM;
    }
    if (bytes.len > 0) {
        memcpy(p, bytes.data, bytes.len);
    }
    *out = slice_make(p, bytes.len);
    return 0;
}

static struct backend_rev row_rev(const struct plan_row *row)
{
    return (struct backend_rev){row->item.main, row->item.sub, false};
}

int mvcc_plan_sort_begin(struct mvcc_plan *plan)
{
    struct plan_rows *r = plan->rows;
    struct backend *b = plan->store->opts.backend;
    int64_t buffered_from = r->record_count > 0 ? backend_buffer_first_rev(b) : INT64_MAX;
    int err = 0;
    ensure(plan->needs_sort);
    for (size_t i = 0; err == 0 && buffered_from != INT64_MAX && i < r->len; i++) {
        struct plan_row *row = &r->rows[i];
        struct backend_record record;
        if (!row->needs_record || row->item.main < buffered_from) {
            continue;
        }
        err = backend_record_get(b, row_rev(row), &record);
        if (err == 0) {
            err = copy(r, record.value, &row->value);
            backend_record_release(&record);
        }
    }
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

static int row_read(struct plan_rows *r, struct plan_row *row, struct backend_view *view)
{
    struct backend_record record;
    int err = backend_view_record_get(view, row_rev(row), &record);
    if (err != 0) {
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    }
    err = copy(r, record.value, &row->value);
    backend_record_release(&record);
    return err;
}

int mvcc_plan_sort_run(struct mvcc_plan *plan, struct backend_view *view)
{
    struct plan_rows *r = plan->rows;
    bool strips_value = plan->strips_values || plan->keys_only;
    int err = 0;
    assert_thread(THREAD_WORKER);
    for (size_t i = 0; err == 0 && r->record_count > 0 && i < r->len; i++) {
        struct plan_row *row = &r->rows[i];
        if (!row->needs_record) {
            continue;
        }
        err = row->value.data == NULL ? row_read(r, row, view) : 0;
        err = err != 0 ? err : row_set_value(r, row, row->value, strips_value);
    }
    return err != 0 ? err : sorted_finish(plan, strips_value);
}
