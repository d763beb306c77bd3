/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/checkers/range_sort.h"

void range_sort_draw(struct run *r, struct wire_range_req *req)
{
    int64_t rev = r->acked_rev;
    if (run_chance(r, 20)) {
        req->sort_order = (int32_t)run_draw(r, WIRE_SORT_ASCEND, WIRE_SORT_DESCEND);
        req->sort_target = (int32_t)run_draw(r, WIRE_SORT_KEY, WIRE_SORT_VALUE);
    }
    if (rev > 0 && run_chance(r, 10)) {
        int64_t *bounds[] = {&req->min_mod_revision, &req->max_mod_revision,
                             &req->min_create_revision, &req->max_create_revision};
        *bounds[prng_below(&r->prng, ARRAY_LEN(bounds))] = (int64_t)run_draw(r, 1, (uint64_t)rev);
    }
}

static bool is_within(int64_t rev, int64_t min, int64_t max)
{
    return (min == 0 || rev >= min) && (max == 0 || rev <= max);
}

static int compare(const struct wire_range_req *req, const struct wire_kv *a,
                   const struct wire_kv *b)
{
    switch (req->sort_target) {
    case WIRE_SORT_VERSION: return model_sign(a->version, b->version);
    case WIRE_SORT_CREATE: return model_sign(a->create_revision, b->create_revision);
    case WIRE_SORT_MOD: return model_sign(a->mod_revision, b->mod_revision);
    case WIRE_SORT_VALUE: return slice_compare(a->value, b->value);
    default: return slice_compare(a->key, b->key);
    }
}

size_t range_sort_apply(const struct wire_range_req *req, const struct model_record **records,
                        size_t n)
{
    int sign = req->sort_order == WIRE_SORT_DESCEND ? -1 : 1;
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) {
        const struct model_record *rec = records[i];
        if (!is_within(rec->kv.mod_revision, req->min_mod_revision, req->max_mod_revision) ||
            !is_within(rec->kv.create_revision, req->min_create_revision,
                       req->max_create_revision)) {
            continue;
        }
        /* Stable insertion sort: ties stay in key order. */
        size_t at = kept++;
        for (; at > 0 && sign * compare(req, &records[at - 1]->kv, &rec->kv) > 0; at--) {
            records[at] = records[at - 1];
        }
        records[at] = rec;
    }
    return kept;
}
