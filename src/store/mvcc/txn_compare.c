/* SPDX-License-Identifier: Apache-2.0
 *
 * Evaluates the compares of a Txn (client-api 2.1.5), one key at a time.
 */
#include "base/err.h"
#include "mvcc/internal.h"
#include "mvcc/txn.h"

static bool result_holds(int32_t result, int c)
{
    switch (result) {
    case WIRE_EQUAL: return c == 0;
    case WIRE_GREATER: return c > 0;
    case WIRE_LESS: return c < 0;
    case WIRE_NOT_EQUAL: return c != 0;
    default: return true;
    }
}

enum { OPERAND_VERSION = 4, OPERAND_CREATE, OPERAND_MOD, OPERAND_VALUE, OPERAND_LEASE };

static bool number_holds(const struct wire_compare *c, uint32_t operand, int64_t actual)
{
    int64_t operand_value = c->operand_field == operand ? c->number : 0;
    return result_holds(c->result, (actual > operand_value) - (actual < operand_value));
}

static bool kv_holds(const struct wire_compare *c, const struct wire_kv *kv)
{
    switch (c->target) {
    case WIRE_COMPARE_VERSION: return number_holds(c, OPERAND_VERSION, kv->version);
    case WIRE_COMPARE_CREATE: return number_holds(c, OPERAND_CREATE, kv->create_revision);
    case WIRE_COMPARE_MOD: return number_holds(c, OPERAND_MOD, kv->mod_revision);
    case WIRE_COMPARE_LEASE: return number_holds(c, OPERAND_LEASE, kv->lease);
    case WIRE_COMPARE_VALUE: {
        struct slice operand = c->operand_field == OPERAND_VALUE ? c->value : SLICE_NULL;
        return result_holds(c->result, slice_compare(kv->value, operand));
    }
    default: return result_holds(c->result, 0);
    }
}

static bool missing_holds(const struct wire_compare *c)
{
    return c->target != WIRE_COMPARE_VALUE && kv_holds(c, &(struct wire_kv){0});
}

static enum key_fields fields_of(const struct wire_compare *c)
{
    if (c->target == WIRE_COMPARE_VALUE) {
        return FIELDS_VALUE;
    }
    return c->target == WIRE_COMPARE_LEASE ? FIELDS_LEASE : FIELDS_REVISIONS;
}

static int key_holds(struct mvcc_store *s, const struct wire_compare *c, const struct keyview *key,
                     const struct keystate *state, bool *out)
{
    struct wire_kv kv = kv_of(SLICE_NULL, state, key->lease);
    if (!key_needs_record(key, state, fields_of(c))) {
        *out = kv_holds(c, &kv);
        return 0;
    }
    struct backend_record record;
    int err = mvcc_record_decode(s, state, &record, &kv);
    if (err == 0) {
        *out = kv_holds(c, &kv);
        backend_record_release(&record);
    }
    return err;
}

static int compare_single(struct mvcc_store *s, const struct wire_compare *c, int64_t rev,
                          bool *out)
{
    struct keyindex_pos pos;
    struct keystate state;
    keyindex_find(&s->index, c->key, &pos);
    if (!pos.is_found || !keyview_state_at(&pos.view, rev, &state)) {
        *out = missing_holds(c);
        return 0;
    }
    return key_holds(s, c, &pos.view, &state, out);
}

static int compare_range(struct mvcc_store *s, const struct wire_compare *c, int64_t rev,
                         struct compare_cursor *cursor, bool *out)
{
    struct keyrange range = keyrange_make(c->key, c->range_end);
    struct keyindex_iter it;
    struct keyview key;
    struct keystate state;
    bool holds = true;
    keyindex_iter_init(&it, &s->index, cursor->key.len > 0 ? buf_slice(&cursor->key) : range.key,
                       range.end, range.is_open_end, rev);
    while (holds && keyindex_iter_next_entry(&it, &key)) {
        int err = step_is_spent(s) ? ERR_AGAIN : 0;
        if (err == 0 && keyview_state_at(&key, rev, &state)) {
            cursor->has_match = true;
            err = key_holds(s, c, &key, &state, &holds);
        }
        if (err == ERR_COLD) {
            mvcc_fetch_add_scan(s, &it, fields_of(c));
        }
        if (err != 0) {
            keyview_copy_key(&key, &cursor->key);
            return err;
        }
        s->counts.work += WORK_VISIT;
    }
    *out = cursor->has_match ? holds : missing_holds(c);
    cursor->has_match = false;
    buf_deinit(&cursor->key);
    return 0;
}

static int compare_one(struct mvcc_store *s, const struct wire_compare *c, int64_t rev,
                       struct compare_cursor *cursor, bool *out)
{
    if (step_is_spent(s)) {
        return ERR_AGAIN;
    }
    int err = c->range_end.len == 0 ? compare_single(s, c, rev, out)
                                    : compare_range(s, c, rev, cursor, out);
    s->counts.work += WORK_LOOKUP;
    return err;
}

static void compares_hint(struct mvcc_store *s, const struct wire_txn_req *req, size_t from,
                          int64_t rev)
{
    for (size_t i = from; i < req->compare_count && i < from + FETCH_HINT_OPS; i++) {
        if (req->compares[i].target == WIRE_COMPARE_VALUE) {
            mvcc_fetch_add_key(s, req->compares[i].key, rev);
        }
    }
}

int mvcc_txn_compares_hold(struct mvcc_store *s, const struct wire_txn_req *req, int64_t rev,
                           struct compare_cursor *cursor, bool *out)
{
    bool holds = true;
    for (; holds && cursor->at < req->compare_count; cursor->at++) {
        int err = compare_one(s, &req->compares[cursor->at], rev, cursor, &holds);
        if (err == ERR_COLD) {
            compares_hint(s, req, cursor->at + 1, rev);
        }
        if (err != 0) {
            return err;
        }
        s->counts.ranges++; /* etcd implements a compare as a range */
    }
    cursor->at = 0;
    *out = holds;
    return 0;
}

enum txn_branch mvcc_txn_branch(struct mvcc_store *s, const struct wire_txn_req *req,
                                uint64_t *budget)
{
    struct compare_cursor cursor = {0};
    struct mvcc_fetch fetch = {0};
    bool holds = true;
    int err = 0;
    mvcc_step_begin(s, &fetch, *budget);
    for (size_t i = 0; err == 0 && holds && i < req->compare_count; i++) {
        const struct wire_compare *c = &req->compares[i];
        err = c->target == WIRE_COMPARE_VALUE ? ERR_AGAIN
                                              : compare_one(s, c, KEYINDEX_NEWEST, &cursor, &holds);
    }
    *budget = step_is_spent(s) ? 0 : s->step.work_end - s->counts.work;
    buf_deinit(&cursor.key);
    if (mvcc_step_end(s, err) != 0) {
        return TXN_EITHER;
    }
    return holds ? TXN_SUCCESS : TXN_FAILURE;
}
