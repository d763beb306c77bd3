/* SPDX-License-Identifier: Apache-2.0
 *
 * Space usage: the largest prefixes, namespaces and keys, and whether a write would grow the store.
 *
 * An operator with a full database needs the largest prefixes immediately, and the main thread
 * cannot scan all keys. The index can find the key at any byte offset and total any interval in
 * O(log n). Keys are therefore sampled at even byte distances, and each sampled prefix is totaled
 * exactly. Every prefix larger than the sampling distance is found.
 */
#include "base/gocompat.h"
#include "base/kube_key.h"
#include "mvcc/internal.h"
#include "mvcc/txn.h"

enum {
    SAMPLES = 128,
    SLASHES = 3,        /* as in "/registry/events/" */
    PREFIX_BYTES = 256, /* slashes beyond this offset are ignored */
    NAMESPACES_MAX = 10,
    RESOURCES_MAX = 16,
};

/* Returns the name of the group of a key. It is empty for a key without a namespace. */
static struct slice group_of(enum mvcc_grouping by, struct slice key)
{
    const struct slice root = SLICE_LIT(KUBE_KEY_ROOT);
    key.len = key.len < PREFIX_BYTES ? key.len : PREFIX_BYTES;
    const struct kube_key parts = kube_key_parse(root, key);
    if (by != MVCC_BY_PREFIX) {
        return by == MVCC_BY_KEY ? key : parts.ns;
    }
    size_t end = 0;
    for (size_t i = 0, slashes = 0; i < key.len && slashes < SLASHES; i++) {
        slashes += key.data[i] == '/';
        end = key.data[i] == '/' ? i + 1 : end;
    }
    return slice_make(key.data, parts.name.len > 0 ? root.len + parts.resource.len + 1 : end);
}

/* Totals the keys with a prefix that is empty or ends with '/', optionally only in one namespace. */
static struct keysum sum_below(const struct keytree *t, struct slice prefix, struct slice ns)
{
    uint8_t key[2 * PREFIX_BYTES + 1];
    size_t len = prefix.len + ns.len + (ns.len > 0);
    ensure(len <= sizeof(key));
    if (prefix.len == 0) {
        return t->live;
    }
    memcpy(key, prefix.data, prefix.len);
    memcpy(key + prefix.len, ns.data, ns.len);
    key[len - 1] = '/';
    struct keysum before = keytree_rank(t, slice_make(key, len));
    key[len - 1]++;
    return keysum_sub(keytree_rank(t, slice_make(key, len)), before);
}

/* `bytes` includes a few bytes of framing per key, which must not make it exceed the total. */
static struct mvcc_usage usage_of(struct slice name, struct keysum sum)
{
    return (struct mvcc_usage){name, sum.count, sum.bytes, u64_max(sum.stored_bytes, sum.bytes)};
}

static bool is_larger(const void *a, const void *b)
{
    return ((const struct mvcc_usage *)a)->stored_bytes >
           ((const struct mvcc_usage *)b)->stored_bytes;
}

/* Writes the groups of the sampled keys to `out`, largest first, and returns their number. A namespace
 * is not one interval, so its stored_bytes is only its number of samples. */
static size_t groups_sample(const struct keytree *t, enum mvcc_grouping by, struct buf *storage,
                            struct mvcc_usage out[SAMPLES])
{
    const uint64_t total = t->live.stored_bytes;
    struct buf key = BUF_INIT;
    size_t count = 0;
    for (uint64_t i = 0; i < SAMPLES && total > 0; i++) {
        struct keyview view;
        keytree_at_byte(t, total / SAMPLES * i + total % SAMPLES * i / SAMPLES, &view);
        struct slice name = group_of(by, keyview_key(&view, &key));
        size_t at = 0;
        while (at < count && !slice_equal(out[at].name, name)) {
            at++;
        }
        if (at < count) {
            out[at].stored_bytes += by == MVCC_BY_NAMESPACE;
        } else if (name.len > 0 || by == MVCC_BY_PREFIX) {
            buf_append_slice(storage, name);
            name.data = storage->data + storage->len - name.len;
            struct keysum sum = (struct keysum){0};
            if (by == MVCC_BY_PREFIX) {
                sum = sum_below(t, name, SLICE_LIT(""));
            } else if (by == MVCC_BY_KEY) {
                sum = keyview_sum(&view);
            }
            out[count++] = usage_of(name, sum);
        }
    }
    buf_deinit(&key);
    gocompat_sort(out, count, sizeof(*out), is_larger);
    return count;
}

static void namespaces_total(const struct keytree *t, struct buf *storage, struct mvcc_usage *all,
                             size_t count)
{
    const struct slice root = SLICE_LIT(KUBE_KEY_ROOT);
    struct mvcc_usage resources[SAMPLES];
    size_t resource_count = groups_sample(t, MVCC_BY_PREFIX, storage, resources);
    for (size_t i = 0; i < count; i++) {
        struct keysum sum = {0};
        for (size_t k = 0; k < resource_count && k < RESOURCES_MAX; k++) {
            if (resources[k].name.len > root.len && slice_has_prefix(resources[k].name, root)) {
                sum = keysum_add(sum, sum_below(t, resources[k].name, all[i].name));
            }
        }
        all[i] = usage_of(all[i].name, sum);
    }
    gocompat_sort(all, count, sizeof(*all), is_larger);
}

size_t mvcc_largest(const struct mvcc_store *s, enum mvcc_grouping by, struct buf *storage,
                    struct mvcc_usage *out, size_t max)
{
    struct mvcc_usage all[SAMPLES];
    buf_clear(storage);
    /* the results point into it, so it must not be reallocated */
    buf_reserve(storage, (size_t)2 * SAMPLES * PREFIX_BYTES);
    size_t count = groups_sample(&s->index.tree, by, storage, all);
    if (by == MVCC_BY_NAMESPACE && count > 0) {
        count = count < NAMESPACES_MAX ? count : NAMESPACES_MAX;
        namespaces_total(&s->index.tree, storage, all, count);
    }
    /* A smaller group was sampled by chance, and need not be among the largest. */
    while (by != MVCC_BY_PREFIX && count > 0 &&
           all[count - 1].stored_bytes < s->index.tree.live.stored_bytes / SAMPLES) {
        count--;
    }
    max = max < MVCC_LARGEST_MAX ? max : MVCC_LARGEST_MAX;
    count = count < max ? count : max;
    memcpy(out, all, count * sizeof(*out));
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
    enum txn_branch branch = mvcc_txn_branch(s, req, budget);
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
