/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans and encodes the transactions of `undelete`.
 */
#include "ctl/backup/undo.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/err.h"
#include "base/gocompat.h"

enum { COMPARE_MOD_FIELD = 6 }; /* field number in etcdserverpb.Compare */

/* ---- key patterns ---- */

bool undo_match(struct slice pattern, struct slice key)
{
    size_t p = 0, k = 0;
    /* position after the last '*', which matches the key up to `from` */
    size_t star = SIZE_MAX;
    size_t from = 0;
    while (k < key.len) {
        if (p < pattern.len && pattern.data[p] == '*') {
            star = ++p;
            from = k;
        } else if (p < pattern.len && (pattern.data[p] == '?' || pattern.data[p] == key.data[k])) {
            p++;
            k++;
        } else if (star != SIZE_MAX) {
            p = star;
            k = ++from;
        } else {
            return false;
        }
    }
    while (p < pattern.len && pattern.data[p] == '*') {
        p++;
    }
    return p == pattern.len;
}

struct slice undo_match_prefix(struct slice pattern)
{
    size_t n = 0;
    while (n < pattern.len && pattern.data[n] != '*' && pattern.data[n] != '?') {
        n++;
    }
    return slice_make(pattern.data, n);
}

/* ---- the plan ---- */

void undo_plan_init(struct undo_plan *p, enum undo_scope scope)
{
    *p = (struct undo_plan){.scope = scope};
    arena_init(&p->arena, 0);
}

void undo_plan_deinit(struct undo_plan *p)
{
    mem_free(p->steps);
    arena_deinit(&p->arena);
    *p = (struct undo_plan){0};
}

static void step_add(struct undo_plan *p, enum undo_kind kind, const struct wire_kv *kv,
                     int64_t expected_mod_rev)
{
    ARRAY_RESERVE(p->steps, p->count, p->cap, 64);
    p->steps[p->count++] = (struct undo_step){
        .kind = kind,
        .key = slice_make(arena_strndup(&p->arena, kv->key.data, kv->key.len), kv->key.len),
        .create_rev = kv->create_revision,
        .expected_mod_rev = expected_mod_rev,
        .bytes = kv->key.len + kv->value.len,
    };
    p->kind_counts[kind]++;
}

void undo_compare(struct undo_plan *p, const struct wire_kv *old, const struct wire_kv *current)
{
    ensure(current == NULL || slice_equal(old->key, current->key));
    if (current != NULL && slice_equal(old->value, current->value)) {
        p->unchanged++;
    } else if (old->lease != 0 || (current != NULL && current->lease != 0)) {
        p->leased++;
    } else if (current == NULL) {
        step_add(p, UNDO_ADD, old, 0);
    } else {
        step_add(p, p->scope == UNDO_MISSING ? UNDO_KEEP : UNDO_CHANGE, old, current->mod_revision);
    }
}

static int compare_steps(const void *a, const void *b)
{
    const struct undo_step *x = a, *y = b;
    if ((x->kind < UNDO_KEEP) != (y->kind < UNDO_KEEP)) {
        return x->kind < UNDO_KEEP ? -1 : 1;
    }
    if (x->stage != y->stage) {
        return x->stage < y->stage ? -1 : 1;
    }
    if (x->create_rev != y->create_rev) {
        return x->create_rev < y->create_rev ? -1 : 1;
    }
    return slice_compare(x->key, y->key);
}

void undo_plan_sort(struct undo_plan *p)
{
    if (p->count > 0) {
        qsort(p->steps, p->count, sizeof(*p->steps), compare_steps);
    }
}

size_t undo_plan_writes(const struct undo_plan *p)
{
    return p->count - p->kind_counts[UNDO_KEEP] - p->kind_counts[UNDO_BLOCKED];
}

void undo_step_format(const struct undo_step *s, struct buf *out)
{
    static const char signs[UNDO_KINDS] = {'+', '~', '!', '!'};
    struct buf quoted = BUF_INIT;
    gocompat_quote(&quoted, s->key);
    bool is_plain = quoted.len == s->key.len + 2 && memchr(s->key.data, ' ', s->key.len) == NULL;
    buf_printf(out, "%c ", signs[s->kind]);
    buf_append_slice(out, is_plain ? s->key : buf_slice(&quoted));
    if (s->hazard != NULL) {
        buf_printf(out, "  skipped: %s", s->hazard);
    } else if (s->kind == UNDO_KEEP) {
        buf_append_cstr(out, "  skipped: it exists with a different value");
    } else {
        buf_printf(out, "  %zu bytes", s->bytes - s->key.len);
    }
    buf_append_byte(out, '\n');
    buf_deinit(&quoted);
}

/* ---- transactions ---- */

size_t undo_batch_size(const struct undo_step *steps, size_t count)
{
    size_t n = 0;
    size_t bytes = 0;
    while (n < count && n < UNDO_TXN_OPS &&
           (n == 0 || (steps[0].object == NULL && steps[n].object == NULL &&
                       bytes + steps[n].bytes <= UNDO_TXN_BYTES))) {
        bytes += steps[n++].bytes;
    }
    return n;
}

void undo_txn_encode(const struct undo_step *steps, const struct slice *values, size_t count,
                     struct buf *out)
{
    struct wire_compare compares[UNDO_TXN_OPS];
    struct wire_op success[UNDO_TXN_OPS];
    struct wire_op failure[UNDO_TXN_OPS];
    ensure(count <= UNDO_TXN_OPS);
    for (size_t i = 0; i < count; i++) {
        struct slice key = steps[i].key;
        ensure(steps[i].kind < UNDO_KEEP);
        compares[i] = (struct wire_compare){.result = WIRE_EQUAL,
                                            .target = WIRE_COMPARE_MOD,
                                            .key = key,
                                            .operand_field = COMPARE_MOD_FIELD,
                                            .number = steps[i].expected_mod_rev};
        success[i] = (struct wire_op){.kind = WIRE_OP_PUT, .put = {.key = key, .value = values[i]}};
        failure[i] =
            (struct wire_op){.kind = WIRE_OP_RANGE, .range = {.key = key, .keys_only = true}};
    }
    wire_txn_req_encode(out, &(struct wire_txn_req){.compares = compares,
                                                    .success = success,
                                                    .failure = failure,
                                                    .compare_count = count,
                                                    .success_count = count,
                                                    .failure_count = count});
}

int undo_partition_conflicts(struct undo_step *steps, size_t count,
                             const struct wire_txn_resp *resp, size_t *out_remaining)
{
    struct undo_step conflicts[UNDO_TXN_OPS];
    size_t remaining = 0, conflict_count = 0;
    ensure(count <= UNDO_TXN_OPS);
    if (resp->response_count != count) {
        return ERR_MALFORMED;
    }
    for (size_t i = 0; i < count; i++) {
        const struct wire_op_resp *r = &resp->responses[i];
        bool exists = r->kind == WIRE_OP_RANGE && r->range.kv_count > 0;
        if ((exists ? r->range.kvs[0].mod_revision : 0) == steps[i].expected_mod_rev) {
            steps[remaining++] = steps[i];
        } else {
            conflicts[conflict_count++] = steps[i];
        }
    }
    memcpy(steps + remaining, conflicts, conflict_count * sizeof(*conflicts));
    *out_remaining = remaining;
    return conflict_count > 0 ? 0 : ERR_MALFORMED; /* a failed Txn must have a conflict */
}
