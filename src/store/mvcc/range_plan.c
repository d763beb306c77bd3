/* SPDX-License-Identifier: Apache-2.0
 *
 * Range plans: request validation and the index scan that computes count, `more` and the response
 * size.
 *
 * A gRPC message starts with its length, so the size must be known before the first byte is sent. A
 * list of a million keys must neither be held in memory nor block the main thread. There are three
 * modes:
 * - SINGLE: one lookup.
 * - LAZY (key order): the scan keeps the items that fit its buffer and only counts the rest, which
 *   are reloaded when needed. At the newest revision, without filters and within the limit, the
 *   tree's totals replace the scan. A keys_only plan with leases keeps the lease of each such item,
 *   because a later put would remove it from the index.
 * - SORTED: all matches become rows (range_sort.c).
 *
 * Invariants:
 * - P1: the plan's revision is not compacted, so reloading finds exactly the items that were counted.
 * - P2: loaded <= item_count, and `emitted` never decreases.
 * - P3: a plan is ended once.
 *
 * The caller enforces LIMIT_PLAN_HOLD_MS.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "mvcc/internal.h"
#include "mvcc/plan_memory.h"
#include "schema/compat_version.h"

enum {
    REFILL_KEY_BYTES = 16 << 10, /* a keys_only plan buffers this much, plus one key */
    UNCHARGED_BYTES = 2 << 10,   /* so that a list with ordinary keys never waits for memory */
};

/* ---- validation ---- */

int mvcc_range_validate(const struct wire_range_req *req, const struct compat_rules *rules,
                        bool is_stream)
{
    if (req->key.len == 0) {
        return ERR_RPC_EMPTY_KEY;
    }
    bool is_order_known = req->sort_order >= WIRE_SORT_NONE && req->sort_order <= WIRE_SORT_DESCEND;
    /* An unknown target crashes etcd 3.5 (client-api 8.1), so every compatibility version rejects
     * it. */
    if ((!is_order_known && !rules->accepts_unknown_sort_order) ||
        req->sort_target < WIRE_SORT_KEY || req->sort_target > WIRE_SORT_VALUE) {
        return ERR_RPC_INVALID_SORT_OPTION;
    }
    if (!is_stream) {
        return 0;
    }
    if (req->sort_order != WIRE_SORT_NONE &&
        !(req->sort_order == WIRE_SORT_ASCEND && req->sort_target == WIRE_SORT_KEY)) {
        return ERR_RPC_STREAM_SORT;
    }
    if (req->min_mod_revision != 0 || req->max_mod_revision != 0 || req->min_create_revision != 0 ||
        req->max_create_revision != 0) {
        return ERR_RPC_STREAM_FILTERS;
    }
    return 0;
}

int mvcc_put_validate(const struct wire_put_req *req)
{
    if (req->key.len == 0) {
        return ERR_RPC_EMPTY_KEY;
    }
    if (req->ignore_value && req->value.len != 0) {
        return ERR_RPC_VALUE_PROVIDED;
    }
    if (req->ignore_lease && req->lease != 0) {
        return ERR_RPC_LEASE_PROVIDED;
    }
    return 0;
}

int mvcc_delete_validate(const struct wire_delete_req *req)
{
    return req->key.len == 0 ? ERR_RPC_EMPTY_KEY : 0;
}

void mvcc_range_stream_normalize(struct wire_range_req *req)
{
    req->revision = req->revision < 0 ? 0 : req->revision;
    req->limit = req->limit < 0 ? 0 : req->limit;
}

/* ---- begin ---- */

static bool has_filters(const struct mvcc_plan *p)
{
    return p->max_mod != 0 || p->min_mod != 0 || p->max_create != 0 || p->min_create != 0;
}

static bool passes_filters(const struct mvcc_plan *p, const struct keystate *s)
{
    return (p->max_mod == 0 || s->main <= p->max_mod) &&
           (p->min_mod == 0 || s->main >= p->min_mod) &&
           (p->max_create == 0 || s->create_rev <= p->max_create) &&
           (p->min_create == 0 || s->create_rev >= p->min_create);
}

/* Sets order, target and mode (client-api 2.1.1). Unknown values do not sort, like an unknown order
 * in etcd 3.5. */
static void sort_set(struct mvcc_plan *p, const struct wire_range_req *req)
{
    bool is_known = req->sort_order >= WIRE_SORT_NONE && req->sort_order <= WIRE_SORT_DESCEND &&
                    req->sort_target >= WIRE_SORT_KEY && req->sort_target <= WIRE_SORT_VALUE;
    p->sort_target = is_known ? req->sort_target : WIRE_SORT_KEY;
    p->is_descending = is_known && req->sort_order == WIRE_SORT_DESCEND;
    bool is_sorted = p->sort_target != WIRE_SORT_KEY || p->is_descending;
    p->keys_only = req->keys_only;
    p->keeps_lease = p->keys_only && (p->store->opts.compat->rules->keys_only_keeps_lease ||
                                      p->sort_target == WIRE_SORT_VALUE);
    p->mode = is_sorted ? MVCC_PLAN_SORTED : MVCC_PLAN_LAZY;
    p->is_limit_first = !is_sorted || (req->sort_order == WIRE_SORT_NONE && !has_filters(p));
}

/* Plans a single key. Returns false if its lease must be read from the record. */
static bool single_build(struct mvcc_plan *p, struct slice key)
{
    struct keystate state;
    struct keyindex_pos pos;
    keyindex_find(&p->store->index, key, &pos);
    ensure(!p->is_built);
    ensure(p->items == NULL);
    if (!pos.is_found || !keyview_state_at(&pos.view, p->rev, &state)) {
        p->is_built = true;
        mvcc_plan_totals_set(p);
        return true;
    }
    if (p->keeps_lease && key_needs_record(&pos.view, &state, FIELDS_LEASE)) {
        return false;
    }
    p->is_built = true;
    p->count = 1;
    if (p->count_only || !passes_filters(p, &state)) {
        mvcc_plan_totals_set(p);
        return true;
    }
    struct mvcc_item item = item_of(&state);
    if (p->keys_only) {
        int64_t lease = p->keeps_lease ? pos.view.lease : 0;
        item.len = mvcc_plan_kv_append(p, kv_of(key, &state, lease));
    }
    p->inline_item = item;
    p->items = &p->inline_item;
    p->items_len = 1;
    p->items_cap = 1;
    p->item_count = 1;
    p->loaded = 1;
    p->kvs_bytes = kvs_field_bytes(item.len);
    mvcc_plan_totals_set(p);
    return true;
}

static void interval_begin(struct mvcc_plan *p, const struct keyrange *r)
{
    ensure(!p->is_built);
    p->is_open_end = r->is_open_end;
    buf_append_slice(&p->range_end, r->end);
    buf_append_slice(&p->scan_key, r->key);
    buf_append_slice(&p->load_key, r->key);
    if (p->rev < store_index_rev(p->store)) {
        return;
    }
    struct keysum sum = keyindex_sum(&p->store->index, r);
    p->is_count_known = true;
    p->count = (int64_t)sum.count;
    bool needs_no_scan = p->mode == MVCC_PLAN_LAZY && !p->keys_only && !has_filters(p) &&
                         (p->limit == 0 || sum.count <= (uint64_t)p->limit);
    if (needs_no_scan || p->count_only || sum.count == 0) {
        p->is_built = true;
        p->item_count = p->count_only ? 0 : sum.count;
        p->kvs_bytes = p->count_only ? 0 : sum.bytes;
        mvcc_plan_totals_set(p);
    }
}

int mvcc_plan_begin_at(struct mvcc_store *s, const struct wire_range_req *req,
                       const struct read_snapshot *now, struct mvcc_plan *plan)
{
    assert_thread(THREAD_MAIN);
    int64_t current = now->rev;
    if (req->revision > current) {
        return ERR_RPC_FUTURE_REV;
    }
    int64_t rev = req->revision <= 0 ? current : req->revision;
    if (rev < now->compact_rev) {
        return ERR_RPC_COMPACTED;
    }
    *plan = (struct mvcc_plan){
        .header_rev = current,
        .store = s,
        .rev = rev,
        .limit = req->limit > 0 ? req->limit : 0,
        .max_mod = req->max_mod_revision,
        .min_mod = req->min_mod_revision,
        .max_create = req->max_create_revision,
        .min_create = req->min_create_revision,
        .count_only = req->count_only,
        .stop_at = UINT64_MAX,
        .stream_limit = MVCC_STREAM_CHUNK_FIRST,
    };
    sort_set(plan, req);
    ensure(rev >= mvcc_history_rev(s)); /* otherwise keys would be missing from the result */
    list_node_init(&plan->hold.node);
    struct keyrange r = keyrange_make(req->key, req->range_end);
    if (r.is_single && single_build(plan, req->key)) {
        plan->mode = MVCC_PLAN_SINGLE;
        return 0;
    }
    struct buf end = BUF_INIT;
    if (r.is_single) {
        /* keys_only needs the record here, so plan the interval [key, key\0). */
        buf_append_slice(&end, req->key);
        buf_append_byte(&end, 0);
        r.end = buf_slice(&end);
    }
    interval_begin(plan, &r);
    buf_deinit(&end);
    if (plan->is_built && plan->body_bytes > LIMIT_RESPONSE_BYTES) {
        mvcc_plan_end(plan);
        return ERR_RPC_RESPONSE_TOO_LARGE;
    }
    return 0;
}

int mvcc_plan_begin(struct mvcc_store *s, const struct wire_range_req *req, struct mvcc_plan *plan)
{
    const struct read_snapshot now = {s->current_rev, s->compact_rev};
    int err = mvcc_plan_begin_at(s, req, &now, plan);
    if (err == 0) {
        mvcc_hold_add(s, &plan->hold, plan->rev);
        s->counts.ranges++;
    }
    return err;
}

void mvcc_plan_end(struct mvcc_plan *plan)
{
    ensure(plan->store != NULL);
    mvcc_hold_remove(&plan->hold);
    if (plan->items != &plan->inline_item) {
        mem_free(plan->items);
    }
    buf_deinit(&plan->kv_bytes);
    buf_deinit(&plan->leases);
    buf_deinit(&plan->range_end);
    buf_deinit(&plan->scan_key);
    buf_deinit(&plan->load_key);
    mvcc_plan_rows_destroy(plan);
    memory_release(plan->store, &plan->charged_bytes);
    plan->store = NULL; /* makes a second mvcc_plan_end fail its assertion */
    plan->items = NULL;
}

/* ---- memory ---- */

static int charge_at_least(struct mvcc_plan *p, uint64_t bytes)
{
    if (bytes <= p->charged_bytes) {
        return 0;
    }
    return mvcc_memory_charge(p->store, &p->charged_bytes, bytes);
}

int mvcc_plan_charge(struct mvcc_plan *plan)
{
    if (plan->mode == MVCC_PLAN_SINGLE || plan->mode == MVCC_PLAN_RESPONSE) {
        return 0;
    }
    uint64_t bytes =
        plan->kv_bytes.len + plan->leases.len + plan->scan_key.len + plan->load_key.len;
    if (plan->items_len > MVCC_REFILL_ITEMS) {
        bytes += plan->items_len * sizeof(*plan->items);
    }
    if (bytes <= plan->charged_bytes + UNCHARGED_BYTES) {
        return 0;
    }
    return charge_at_least(plan, bytes);
}

static bool is_buffer_full(const struct mvcc_plan *p)
{
    return p->items_len >= p->store->opts.refill_items || p->kv_bytes.len >= REFILL_KEY_BYTES;
}

/* ---- build ---- */

static enum key_fields fields_of(const struct mvcc_plan *p)
{
    if (p->sort_target == WIRE_SORT_VALUE) {
        return FIELDS_VALUE;
    }
    return p->keeps_lease ? FIELDS_LEASE : FIELDS_REVISIONS;
}

static int lazy_add(struct mvcc_plan *p, const struct keyview *v, struct mvcc_item item,
                    const struct wire_kv *kv)
{
    p->kvs_bytes += kvs_field_bytes(item.len);
    if (!is_buffer_full(p)) {
        mvcc_plan_items_add(p, item);
        if (p->keys_only) {
            wire_kv_encode(kv, buf_extend(&p->kv_bytes, item.len));
        }
        return 0;
    }
    if (p->matched == p->loaded) {
        keyview_copy_key(v, &p->load_key);
    }
    if (!p->keys_only) {
        return 0;
    }
    if (p->keeps_lease) {
        buf_append_varint(&p->leases, (uint64_t)kv->lease);
    }
    /* Reserves what a reload needs, while the read can still wait. The buffer grows by doubling, and
     * load_key holds another key. */
    uint64_t buffered = u64_min(p->kvs_bytes, REFILL_KEY_BYTES + (uint64_t)item.len);
    return charge_at_least(p, p->leases.len + 2 * buffered + item.len);
}

/* Adds a match. `stored` has its lease and value, if the plan needs them. */
static int match_add(struct mvcc_plan *p, const struct keyview *v, const struct keystate *s,
                     const struct wire_kv *stored)
{
    struct mvcc_item item = item_of(s);
    struct wire_kv kv = kv_of(SLICE_NULL, s, p->keeps_lease ? stored->lease : 0);
    if (p->keys_only) {
        kv.key = keyview_key(v, &p->store->key_buf);
        item.len = (uint32_t)wire_kv_size(&kv);
        p->store->counts.work += item.len / WORK_COPY_BYTES;
    }
    if (p->mode == MVCC_PLAN_LAZY) {
        return lazy_add(p, v, item, &kv);
    }
    return mvcc_plan_rows_add(p, item, &kv,
                              fields_of(p) == FIELDS_VALUE ? stored->value : SLICE_NULL);
}

static int match_read(struct mvcc_plan *p, const struct keyview *v, const struct keystate *s)
{
    struct wire_kv stored = {.lease = v->lease};
    if (!key_needs_record(v, s, fields_of(p))) {
        return match_add(p, v, s, &stored);
    }
    struct backend_record record;
    int err = mvcc_record_decode(p->store, s, &record, &stored);
    if (err == 0) {
        err = match_add(p, v, s, &stored);
        backend_record_release(&record);
    }
    return err;
}

/* Returns true if later matches are only counted. As in etcd, a sort sees one match more than a
 * limit that applies first. */
static bool is_limit_reached(const struct mvcc_plan *p)
{
    return p->is_limit_first && p->limit > 0 &&
           p->matched >= (uint64_t)p->limit + (p->mode == MVCC_PLAN_SORTED);
}

/* Visits one index entry. ERR_COLD leaves the plan unchanged. */
static int scan_visit(struct mvcc_plan *p, const struct keyview *v)
{
    struct keystate state;
    if (!keyview_state_at(v, p->rev, &state)) {
        return 0;
    }
    if (!p->count_only && passes_filters(p, &state)) {
        int err = is_limit_reached(p) ? 0 : match_read(p, v, &state);
        if (err != 0) {
            return err;
        }
        p->matched++;
        p->more = p->limit > 0 && p->matched > (uint64_t)p->limit;
    }
    p->count += !p->is_count_known;
    return 0;
}

static int scan(struct mvcc_plan *p)
{
    struct keyindex_iter it;
    struct keyview key;
    bool stops_at_limit = p->is_count_known && p->is_limit_first;
    keyindex_iter_init(&it, &p->store->index, buf_slice(&p->scan_key), buf_slice(&p->range_end),
                       p->is_open_end, p->rev);
    while (!(p->more && stops_at_limit) && keyindex_iter_next_entry(&it, &key)) {
        int err = step_is_spent(p->store) ? ERR_AGAIN : scan_visit(p, &key);
        if (err == ERR_COLD) {
            mvcc_fetch_add_scan(p->store, &it, fields_of(p));
        }
        if (err != 0) {
            keyview_copy_key(&key, &p->scan_key);
            return err;
        }
        p->store->counts.work += WORK_VISIT;
    }
    p->is_scanned = true;
    buf_deinit(&p->scan_key);
    return 0;
}

int mvcc_plan_build_step(struct mvcc_plan *plan)
{
    if (plan->is_built) {
        return 0;
    }
    int err = plan->is_scanned ? 0 : scan(plan);
    if (err != 0 && err != ERR_AGAIN && err != ERR_COLD) {
        return err;
    }
    int charge_err = mvcc_plan_charge(plan);
    if (charge_err != 0) {
        return charge_err;
    }
    if (err != 0) {
        return err;
    }
    if (plan->rows != NULL) {
        err = mvcc_plan_rows_sort(plan);
    }
    if (err != 0) {
        return err;
    }
    plan->is_built = true;
    plan->item_count = plan->more ? (uint64_t)plan->limit : plan->matched;
    mvcc_plan_totals_set(plan);
    return plan->body_bytes > LIMIT_RESPONSE_BYTES ? ERR_RPC_RESPONSE_TOO_LARGE : 0;
}

int mvcc_plan_build(struct mvcc_plan *plan, struct mvcc_fetch *fetch, uint64_t work)
{
    mvcc_step_begin(plan->store, fetch, work);
    int err = mvcc_step_end(plan->store, mvcc_plan_build_step(plan));
    if (err != 0 && err != ERR_AGAIN && err != ERR_COLD) {
        mvcc_plan_end(plan);
    }
    return err;
}

/* ---- reloading items ---- */

/* Discards the items that were sent. */
static void items_shift(struct mvcc_plan *p)
{
    ensure(p->item_at <= p->items_len);
    if (p->item_at == 0) {
        return;
    }
    memmove(p->items, p->items + p->item_at, (p->items_len - p->item_at) * sizeof(*p->items));
    p->items_len -= p->item_at;
    p->item_at = 0;
    if (p->keys_only) {
        buf_consume(&p->kv_bytes, p->kv_at);
        p->kv_at = 0;
    }
}

static int64_t lease_next(struct mvcc_plan *p)
{
    uint64_t lease = 0;
    if (p->keeps_lease) {
        ensure(p->lease_at < p->leases.len);
        p->lease_at +=
            varint_get(p->leases.data + p->lease_at, p->leases.len - p->lease_at, &lease);
    }
    return (int64_t)lease;
}

void mvcc_plan_load(struct mvcc_plan *plan, uint64_t want)
{
    ensure(plan->is_built);
    ensure(plan->loaded <= plan->item_count);
    uint64_t left = plan->item_count - plan->loaded;
    size_t have = plan->items_len - plan->item_at;
    if (plan->mode != MVCC_PLAN_LAZY || left == 0 || have >= want) {
        return;
    }
    items_shift(plan);
    struct keyindex_iter it;
    keyindex_iter_init(&it, &plan->store->index, buf_slice(&plan->load_key),
                       buf_slice(&plan->range_end), plan->is_open_end, plan->rev);
    while (left > 0 && (plan->items_len < want || !is_buffer_full(plan))) {
        struct keystate state;
        struct keyview key;
        bool has_key = keyindex_iter_next_entry(&it, &key);
        ensure(has_key); /* the hold preserves what was counted (P1) */
        plan->store->counts.work += WORK_VISIT;
        if (!keyview_state_at(&key, plan->rev, &state) || !passes_filters(plan, &state)) {
            continue;
        }
        struct mvcc_item item = item_of(&state);
        if (plan->keys_only) {
            struct slice joined_key = keyview_key(&key, &plan->store->key_buf);
            item.len = mvcc_plan_kv_append(plan, kv_of(joined_key, &state, lease_next(plan)));
        }
        mvcc_plan_items_add(plan, item);
        left--;
    }
    if (left > 0) {
        bool has_more = keyindex_iter_save(&it, &plan->load_key);
        ensure(has_more);
    }
}
