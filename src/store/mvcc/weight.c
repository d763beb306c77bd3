/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/weight: which keys take the room: prefixes by the bytes of what is below them; and which
 * writes would take more of it.
 *
 * Problem     Whoever has a full database wants to know who filled it, now, among any number of
 *             keys, and the main loop has no time to look at each.
 * Design      The index can say which key lies at a given byte of the whole, and what an interval
 *             weighs. So keys are drawn at even distances of bytes: whoever has more than one such
 *             distance is among them, and is then weighed exactly. No key is walked over, and
 *             nothing is kept up to date for it.
 */
#include "mvcc/store.h"
#include "mvcc/txn.h"

enum {
    SAMPLES = 128,
    SLASHES = 3,        /* "/registry/events/" */
    PREFIX_BYTES = 256, /* a '/' behind them does not count */
};

/* Up to the third '/', or the last one; *out_is_deep: nothing below it is a prefix of its own. */
static struct slice prefix_of(struct slice key, bool *out_is_deep)
{
    unsigned slashes = 0;
    size_t end = 0;
    for (size_t i = 0; i < key.len && i < PREFIX_BYTES && slashes < SLASHES; i++) {
        if (key.data[i] == '/') {
            slashes++;
            end = i + 1;
        }
    }
    *out_is_deep = slashes == SLASHES;
    return slice_make(key.data, end);
}

/* The keys below it; end: PREFIX_BYTES. */
static struct keyrange range_of(struct slice prefix, uint8_t *end)
{
    ensure(prefix.len <= PREFIX_BYTES);
    if (prefix.len == 0) {
        return (struct keyrange){.key = SLICE_NULL, .is_open_end = true};
    }
    ensure(prefix.data[prefix.len - 1] == '/');
    memcpy(end, prefix.data, prefix.len);
    end[prefix.len - 1]++;
    return (struct keyrange){.key = prefix, .end = slice_make(end, prefix.len)};
}

static bool is_among(const struct mvcc_prefix *all, size_t count, struct slice prefix)
{
    size_t i = 0;
    while (i < count && !slice_equal(all[i].prefix, prefix)) {
        i++;
    }
    return i < count;
}

/* In its place; the lightest one leaves when there are too many. */
static size_t insert(struct mvcc_prefix *all, size_t count, size_t max, struct mvcc_prefix one)
{
    size_t at = count;
    while (at > 0 && all[at - 1].bytes < one.bytes) {
        at--;
    }
    if (at == max) {
        return count;
    }
    count = count < max ? count + 1 : max;
    memmove(&all[at + 1], &all[at], (count - at - 1) * sizeof(*all));
    all[at] = one;
    return count;
}

size_t mvcc_heavy_prefixes(const struct mvcc_store *s, struct buf *texts, struct mvcc_prefix *out,
                           size_t max)
{
    struct buf key = BUF_INIT;
    const struct keytree *t = &s->index.tree;
    const uint64_t total = t->live.bytes;
    uint64_t weighed = 0; /* bytes up to here need no further look */
    size_t count = 0;
    max = max < MVCC_PREFIXES_MAX ? max : MVCC_PREFIXES_MAX;
    buf_clear(texts);
    buf_reserve(texts, (size_t)SAMPLES * PREFIX_BYTES); /* so that nothing moves */
    for (uint64_t i = 0; i < SAMPLES && total > 0; i++) {
        uint64_t offset = total / SAMPLES * i + total % SAMPLES * i / SAMPLES;
        if (offset < weighed) {
            continue;
        }
        bool is_deep;
        uint8_t end[PREFIX_BYTES];
        struct keyview view;
        keytree_at_byte(t, offset, &view);
        struct slice prefix = prefix_of(keyview_key(&view, &key), &is_deep);
        if (is_among(out, count, prefix)) {
            continue;
        }
        buf_append_slice(texts, prefix);
        prefix.data = texts->data + texts->len - prefix.len;
        struct keyrange range = range_of(prefix, end);
        struct keysum sum = keyindex_sum(&s->index, &range);
        ensure(sum.count > 0);
        count = insert(out, count, max, (struct mvcc_prefix){prefix, sum.count, sum.bytes});
        weighed = is_deep ? keytree_rank(t, range.end).bytes : weighed;
    }
    buf_deinit(&key);
    return count;
}

uint64_t mvcc_live_bytes(const struct mvcc_store *s)
{
    return s->index.tree.live.bytes;
}

/* ---- what would take more ---- */

uint64_t mvcc_tombstone_bytes(const struct mvcc_store *s, const struct wire_delete_req *req)
{
    /* The index sums whole records. A key is at most as long as its record, and seldom longer than this. */
    enum { KEY_BYTES = 96, OVERHEAD_BYTES = 40 };
    struct keyrange range = keyrange_make(req->key, req->range_end);
    struct keysum sum = write_range_sum(s, &range);
    uint64_t keys = sum.count * KEY_BYTES;
    return (sum.bytes < keys ? sum.bytes : keys) + sum.count * OVERHEAD_BYTES;
}

/* kube-apiserver writes the revision here before it compacts, and the first time makes the key. */
static bool is_kube_compaction(const struct wire_put_req *req)
{
    enum { VALUE_MAX = 32 };
    return slice_equal_cstr(req->key, "compact_rev_key") && req->value.len <= VALUE_MAX;
}

bool mvcc_put_grows(const struct mvcc_store *s, const struct wire_put_req *req, int64_t spare)
{
    struct keyrec_state now;
    if (is_kube_compaction(req)) {
        return false;
    }
    if (spare == MVCC_NO_CHANGE) {
        return true;
    }
    if (req->ignore_value) {
        return false;
    }
    /* The record also has numbers, up to 50 bytes: to the writer's good. */
    return !keyindex_get(&s->index, req->key, KEYINDEX_NEWEST, &now) ||
           (int64_t)(req->key.len + req->value.len) > (int64_t)now.len + spare;
}

static bool txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t spare,
                      uint64_t *budget);

static bool ops_grow(struct mvcc_store *s, const struct wire_op *ops, size_t count, int64_t spare,
                     uint64_t *budget)
{
    for (size_t i = 0; i < count; i++) {
        if ((ops[i].kind == WIRE_OP_PUT && mvcc_put_grows(s, &ops[i].put, spare)) ||
            (ops[i].kind == WIRE_OP_TXN && txn_grows(s, ops[i].txn, spare, budget))) {
            return true;
        }
    }
    return false;
}

static bool txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t spare,
                      uint64_t *budget)
{
    enum txn_branch branch = txn_branch(s, req, budget);
    return (branch != TXN_FAILURE &&
            ops_grow(s, req->success, req->success_count, spare, budget)) ||
           (branch != TXN_SUCCESS && ops_grow(s, req->failure, req->failure_count, spare, budget));
}

bool mvcc_txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t spare)
{
    uint64_t budget = TXN_BRANCH_BUDGET;
    return txn_grows(s, req, spare, &budget);
}
