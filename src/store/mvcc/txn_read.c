/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/txn_read.h"

#include "base/err.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "mvcc/internal.h"
#include "mvcc/txn.h"

enum {
    FETCH_VALUES_MAX = 1024,      /* values read per fetch job */
    STEP_RESPONSE_BYTES = 1 << 20 /* response bytes written per step */
};

struct mvcc_txn_read {
    struct mvcc_store *store;
    const struct wire_txn_req *req;
    struct buf *response;
    size_t response_at; /* length of `response` at begin */
    struct mvcc_values *values;
    struct mvcc_hold hold;
    int64_t rev;
    int64_t compact_rev; /* at begin */

    /* The compare in progress. */
    size_t compare_at;
    bool is_comparing;
    bool has_key;
    struct buf cursor; /* where the compare resumes */

    /* The chosen branch. */
    bool is_chosen;
    const struct wire_op *ops;
    size_t op_count;
    struct mvcc_plan *plans; /* one per operation; `store` is NULL unless the plan is open */
    size_t built;
    size_t sent;
    uint64_t sent_bytes; /* of the plan being written */
    bool has_op_header;  /* the start of its ResponseOp is written */
};

/* Lowers `rev` to the oldest revision that `ops` read and that is not compacted. */
static int64_t oldest_read(const struct mvcc_txn_read *t, const struct wire_op *ops, size_t count,
                           int64_t rev)
{
    for (size_t i = 0; i < count; i++) {
        ensure(ops[i].kind == WIRE_OP_RANGE);
        int64_t wanted = ops[i].range.revision;
        rev = wanted > 0 && wanted >= t->compact_rev && wanted < rev ? wanted : rev;
    }
    return rev;
}

struct mvcc_txn_read *mvcc_txn_read_begin(struct mvcc_store *s, const struct wire_txn_req *req,
                                          struct buf *response)
{
    assert_thread(THREAD_MAIN);
    ensure(s->txn_main == 0 || s->steps.is_suspended);
    struct mvcc_txn_read *t = mem_zalloc(sizeof(*t));
    t->store = s;
    t->req = req;
    t->response = response;
    t->response_at = response->len;
    t->values = mvcc_values_create(s);
    t->rev = s->current_rev;
    t->compact_rev = s->compact_rev;
    /* The branch is chosen several steps later, so both must stay readable (I1). */
    int64_t oldest = oldest_read(t, req->success, req->success_count, t->rev);
    mvcc_hold_add(s, &t->hold, oldest_read(t, req->failure, req->failure_count, oldest));
    return t;
}

void mvcc_txn_read_end(struct mvcc_txn_read *t)
{
    if (t == NULL) {
        return;
    }
    for (size_t i = 0; i < t->op_count && t->plans != NULL; i++) {
        if (t->plans[i].store != NULL) {
            mvcc_plan_end(&t->plans[i]);
        }
    }
    mvcc_hold_remove(&t->hold);
    mvcc_values_destroy(t->values);
    buf_deinit(&t->cursor);
    mem_free(t->plans);
    mem_free(t);
}

int64_t mvcc_txn_read_rev(const struct mvcc_txn_read *t)
{
    return t->rev;
}

struct mvcc_values *mvcc_txn_read_values(const struct mvcc_txn_read *t)
{
    return t->values;
}

struct mvcc_plan *mvcc_txn_read_sort(const struct mvcc_txn_read *t)
{
    bool is_building = t->is_chosen && t->built < t->op_count;
    return is_building && t->plans[t->built].needs_sort ? &t->plans[t->built] : NULL;
}

/* ---- compares ---- */

/* Returns true if the compare needs the record. The index has only the newest lease. */
static bool needs_value(const struct wire_compare *c, const struct keyview *key,
                        const struct keystate *s)
{
    return c->target == WIRE_COMPARE_VALUE ||
           (c->target == WIRE_COMPARE_LEASE && !plan_is_newest(key, s));
}

/* Evaluates the compare for one key. Returns ERR_COLD if its record is not cached. */
static int key_holds(const struct mvcc_txn_read *t, const struct wire_compare *c,
                     const struct keyview *key, const struct keystate *s, bool *out)
{
    if (!needs_value(c, key, s)) {
        *out = txn_index_holds(c, key->lease, s);
        return 0;
    }
    struct value_ref ref;
    struct wire_kv kv;
    int err = value_get(t->store, t->values, s->main, s->sub, &ref);
    if (err != 0) {
        return err;
    }
    if (wire_kv_decode(ref.bytes, &kv) != 0) {
        err = ERR_CORRUPT;
    } else {
        *out = c->target == WIRE_COMPARE_VALUE ? txn_value_holds(c, kv.value)
                                               : txn_index_holds(c, kv.lease, s);
    }
    value_release(&ref);
    return err;
}

/* Prefetches values from `key` onward for one fetch job, and makes the compare resume at `key`. */
static int compare_prefetch(struct mvcc_txn_read *t, const struct wire_compare *c,
                            struct keyindex_iter *it, struct keyview key)
{
    struct keystate s;
    keyview_copy_key(&key, &t->cursor);
    mvcc_values_clear(t->values);
    values_begin(t->values);
    bool has_key = true;
    for (int i = 0; i < FETCH_VALUES_MAX && has_key; i++) {
        bool exists = keyview_state_at(&key, t->rev, &s);
        int err =
            exists && needs_value(c, &key, &s) ? values_prefetch(t->values, s.main, s.sub) : 0;
        if (err != 0) {
            return err;
        }
        has_key = it != NULL && keyindex_iter_next_entry(it, &key);
    }
    int err = values_end(t->values);
    return err == 0 ? ERR_AGAIN : err; /* the values were cached in the meantime */
}

static int compare_single(struct mvcc_txn_read *t, const struct wire_compare *c, bool *out)
{
    struct keyindex_pos pos;
    struct keystate s;
    keyindex_find(&t->store->index, c->key, &pos);
    if (!pos.is_found || !keyview_state_at(&pos.view, t->rev, &s)) {
        *out = txn_missing_holds(c);
        return 0;
    }
    int err = key_holds(t, c, &pos.view, &s, out);
    return err == ERR_COLD ? compare_prefetch(t, c, NULL, pos.view) : err;
}

static int compare_range(struct mvcc_txn_read *t, const struct wire_compare *c,
                         const struct keyrange *range, uint64_t *keys_left, bool *out)
{
    struct keyindex_iter it;
    struct keyview key;
    keyindex_iter_init(&it, &t->store->index, buf_slice(&t->cursor), range->end, range->is_open_end,
                       t->rev);
    while (*keys_left > 0 && keyindex_iter_next_entry(&it, &key)) {
        struct keystate s;
        (*keys_left)--;
        if (!keyview_state_at(&key, t->rev, &s)) {
            continue;
        }
        t->has_key = true;
        int err = key_holds(t, c, &key, &s, out);
        if (err != 0) {
            return err == ERR_COLD ? compare_prefetch(t, c, &it, key) : err;
        }
        if (!*out) {
            return 0;
        }
    }
    if (*keys_left == 0 && keyindex_iter_save(&it, &t->cursor)) {
        return ERR_AGAIN;
    }
    *out = t->has_key || txn_missing_holds(c);
    return 0;
}

static int compare_step(struct mvcc_txn_read *t, uint64_t *keys_left, bool *out)
{
    const struct wire_compare *c = &t->req->compares[t->compare_at];
    struct keyrange range = keyrange_make(c->key, c->range_end);
    if (!t->is_comparing) {
        t->is_comparing = true;
        t->has_key = false;
        t->store->counts.ranges++; /* etcd implements a compare as a range */
        buf_clear(&t->cursor);
        buf_append_slice(&t->cursor, range.key);
    }
    int err =
        range.is_single ? compare_single(t, c, out) : compare_range(t, c, &range, keys_left, out);
    if (err == 0) {
        t->is_comparing = false;
        t->compare_at++;
    }
    return err;
}

/* ---- plans ---- */

static int plans_begin(struct mvcc_txn_read *t)
{
    const struct read_snapshot now = {t->rev, t->compact_rev};
    int err = 0;
    for (size_t i = 0; err == 0 && i < t->op_count; i++) {
        err = txn_range_check(&now, &t->ops[i].range);
    }
    for (size_t i = 0; err == 0 && i < t->op_count; i++) {
        t->store->counts.ranges++;
        err = plan_begin_at(t->store, &t->ops[i].range, &now, &t->plans[i]);
        t->plans[i].may_defer_sort = true;
    }
    t->store->counts.txns += t->op_count > 1;
    return err;
}

static int choose_branch(struct mvcc_txn_read *t, uint64_t *keys_left)
{
    bool all = true;
    while (all && t->compare_at < t->req->compare_count) {
        if (*keys_left == 0) {
            return ERR_AGAIN;
        }
        int err = compare_step(t, keys_left, &all);
        if (err != 0) {
            return err;
        }
    }
    t->is_chosen = true;
    t->ops = all ? t->req->success : t->req->failure;
    t->op_count = all ? t->req->success_count : t->req->failure_count;
    t->plans = mem_zalloc((t->op_count + 1) * sizeof(*t->plans));
    txn_succeeded_append(t->response, all);
    mvcc_values_clear(t->values);
    return plans_begin(t);
}

static int plan_complete(struct mvcc_txn_read *t, struct mvcc_plan *p, uint64_t *keys_left)
{
    int err = plan_build(p, keys_left);
    if (err != 0) {
        return err;
    }
    if (p->needs_sort) {
        err = mvcc_plan_sort_begin(p);
        return err == 0 ? ERR_COLD : err;
    }
    if (p->needs_values) {
        err = mvcc_plan_values(p, t->values);
        err = err == 0 ? mvcc_plan_sort_values(p, t->values) : err;
    }
    return err;
}

static int build_plans(struct mvcc_txn_read *t, uint64_t *keys_left)
{
    for (; t->built < t->op_count; t->built++) {
        if (*keys_left == 0) {
            return ERR_AGAIN;
        }
        int err = plan_complete(t, &t->plans[t->built], keys_left);
        if (err != 0) {
            return err;
        }
        mvcc_values_clear(t->values);
    }
    return 0;
}

/* ---- response ---- */

static int items_prefetch(struct mvcc_txn_read *t, struct mvcc_plan *p)
{
    mvcc_values_clear(t->values);
    values_begin(t->values);
    plan_load(p, FETCH_VALUES_MAX);
    for (size_t i = p->item_at; i < p->items_len && i < p->item_at + FETCH_VALUES_MAX; i++) {
        int err = values_prefetch(t->values, p->items[i].main, p->items[i].sub);
        if (err != 0) {
            return err;
        }
    }
    int err = values_end(t->values);
    return err == 0 ? ERR_AGAIN : err;
}

static int plan_write(struct mvcc_txn_read *t, struct mvcc_plan *p, uint64_t *bytes)
{
    if (!t->has_op_header) {
        if (!txn_op_begin(t->response, WIRE_OP_RANGE, t->rev, p->body_bytes)) {
            return ERR_RPC_RESPONSE_TOO_LARGE;
        }
        t->has_op_header = true;
        t->sent_bytes = 0;
        p->values = t->values;
    }
    uint64_t remaining = p->body_bytes - t->sent_bytes;
    struct mvcc_sink sink = {.data = t->response->data + t->response->len,
                             .cap = (size_t)(remaining < *bytes ? remaining : *bytes)};
    int err = mvcc_plan_next(p, &sink);
    t->response->len += sink.len;
    t->sent_bytes += sink.len;
    *bytes -= sink.len;
    ensure(err != 0 || t->sent_bytes == p->body_bytes);
    return err == ERR_COLD ? items_prefetch(t, p) : err;
}

static int write_response(struct mvcc_txn_read *t)
{
    uint64_t bytes = STEP_RESPONSE_BYTES;
    for (; t->sent < t->op_count; t->sent++) {
        struct mvcc_plan *p = &t->plans[t->sent];
        int err = plan_write(t, p, &bytes);
        if (err != 0) {
            return err;
        }
        t->has_op_header = false;
        mvcc_plan_end(p);
        mvcc_values_clear(t->values);
    }
    return 0;
}

int mvcc_txn_read_step(struct mvcc_txn_read *t, uint64_t keys_max)
{
    uint64_t keys_left = keys_max;
    assert_thread(THREAD_MAIN);
    ensure(keys_max > 0);
    int err = t->is_chosen ? 0 : choose_branch(t, &keys_left);
    err = err == 0 ? build_plans(t, &keys_left) : err;
    err = err == 0 ? write_response(t) : err;
    if (err != 0 && err != ERR_AGAIN && err != ERR_COLD) {
        t->response->len = t->response_at;
    }
    return err;
}
