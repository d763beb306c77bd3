/* SPDX-License-Identifier: Apache-2.0
 *
 * Space usage: the largest key prefixes, and whether a write would grow the store.
 *
 * An operator with a full database needs the largest prefixes immediately, and the main thread
 * cannot scan all keys. The index can find the key at any byte offset and total any interval in
 * O(log n). Keys are therefore sampled at even byte distances, and each sampled prefix is totaled
 * exactly. Every prefix larger than the sampling distance is found, and no extra state is
 * maintained.
 */
#include "mvcc/internal.h"
#include "mvcc/txn.h"

enum {
    SAMPLES = 128,
    SLASHES = 3,        /* as in "/registry/events/" */
    PREFIX_BYTES = 256, /* slashes beyond this offset are ignored */
};

/* Returns the key up to its third '/', or its last one. *out_is_max_depth is set if there is no
 * longer prefix to report. */
static struct slice prefix_of(struct slice key, bool *out_is_max_depth)
{
    unsigned slashes = 0;
    size_t end = 0;
    for (size_t i = 0; i < key.len && i < PREFIX_BYTES && slashes < SLASHES; i++) {
        if (key.data[i] == '/') {
            slashes++;
            end = i + 1;
        }
    }
    *out_is_max_depth = slashes == SLASHES;
    return slice_make(key.data, end);
}

/* Returns the range of keys with `prefix`. `end` is a buffer of PREFIX_BYTES. */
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

static bool contains(const struct mvcc_prefix *all, size_t count, struct slice prefix)
{
    size_t i = 0;
    while (i < count && !slice_equal(all[i].prefix, prefix)) {
        i++;
    }
    return i < count;
}

/* Inserts in descending order of size, evicting the smallest entry if full. Returns the new
 * count. */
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

size_t mvcc_largest_prefixes(const struct mvcc_store *s, struct buf *storage,
                             struct mvcc_prefix *out, size_t max)
{
    struct buf key = BUF_INIT;
    const struct keytree *t = &s->index.tree;
    const uint64_t total = t->live.bytes;
    /* samples below this offset are in a prefix that is already counted */
    uint64_t covered_bytes = 0;
    size_t count = 0;
    max = max < MVCC_PREFIXES_MAX ? max : MVCC_PREFIXES_MAX;
    buf_clear(storage);
    /* the results point into it, so it must not be reallocated */
    buf_reserve(storage, (size_t)SAMPLES * PREFIX_BYTES);
    for (uint64_t i = 0; i < SAMPLES && total > 0; i++) {
        uint64_t offset = total / SAMPLES * i + total % SAMPLES * i / SAMPLES;
        if (offset < covered_bytes) {
            continue;
        }
        bool is_max_depth;
        uint8_t end[PREFIX_BYTES];
        struct keyview view;
        keytree_at_byte(t, offset, &view);
        struct slice prefix = prefix_of(keyview_key(&view, &key), &is_max_depth);
        if (contains(out, count, prefix)) {
            continue;
        }
        buf_append_slice(storage, prefix);
        prefix.data = storage->data + storage->len - prefix.len;
        struct keyrange range = range_of(prefix, end);
        struct keysum sum = keyindex_sum(&s->index, &range);
        ensure(sum.count > 0);
        count = insert(out, count, max, (struct mvcc_prefix){prefix, sum.count, sum.bytes});
        covered_bytes = is_max_depth ? keytree_rank(t, range.end).bytes : covered_bytes;
    }
    buf_deinit(&key);
    return count;
}

uint64_t mvcc_live_bytes(const struct mvcc_store *s)
{
    return s->index.tree.live.bytes;
}

/* ---- growth estimates ---- */

/* kube-apiserver writes this key, creating it the first time, before each compaction. */
static bool is_kube_compaction(const struct wire_put_req *req)
{
    enum { VALUE_MAX = 32 };
    return slice_equal_cstr(req->key, "compact_rev_key") && req->value.len <= VALUE_MAX;
}

bool mvcc_put_grows(const struct mvcc_store *s, const struct wire_put_req *req, int64_t slack_bytes)
{
    struct keystate now;
    if (is_kube_compaction(req)) {
        return false;
    }
    if (slack_bytes == MVCC_ANY_PUT_GROWS) {
        return true;
    }
    if (req->ignore_value) {
        return false;
    }
    /* The old record also has up to 50 bytes of metadata, which errs in the client's favor. */
    return !keyindex_get(&s->index, req->key, KEYINDEX_NEWEST, &now) ||
           (int64_t)(req->key.len + req->value.len) > (int64_t)now.len + slack_bytes;
}

static bool txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t slack_bytes,
                      uint64_t *budget);

static bool ops_grow(struct mvcc_store *s, const struct wire_op *ops, size_t count,
                     int64_t slack_bytes, uint64_t *budget)
{
    for (size_t i = 0; i < count; i++) {
        if ((ops[i].kind == WIRE_OP_PUT && mvcc_put_grows(s, &ops[i].put, slack_bytes)) ||
            (ops[i].kind == WIRE_OP_TXN && txn_grows(s, ops[i].txn, slack_bytes, budget))) {
            return true;
        }
    }
    return false;
}

static bool txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t slack_bytes,
                      uint64_t *budget)
{
    enum txn_branch branch = txn_branch(s, req, budget);
    return (branch != TXN_FAILURE &&
            ops_grow(s, req->success, req->success_count, slack_bytes, budget)) ||
           (branch != TXN_SUCCESS &&
            ops_grow(s, req->failure, req->failure_count, slack_bytes, budget));
}

bool mvcc_txn_grows(struct mvcc_store *s, const struct wire_txn_req *req, int64_t slack_bytes)
{
    uint64_t budget = TXN_BRANCH_BUDGET;
    return txn_grows(s, req, slack_bytes, &budget);
}
