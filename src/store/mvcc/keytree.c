/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/keytree.h"

enum {
    FANOUT = KEYTREE_FANOUT,
    MERGE_BELOW = FANOUT / 4,     /* a node with fewer entries tries to merge with a neighbor */
    MERGE_UP_TO = FANOUT * 3 / 4, /* maximum size of a merged node */
};

struct keyinner {
    struct keynode node; /* heads[0] is not used */
    struct keynode *children[FANOUT];
    struct keysum sums[FANOUT];
    struct slice seps[FANOUT]; /* owned; seps[0] is empty */
};

static struct keyleaf *leaf_of(struct keynode *n)
{
    ensure(n->is_leaf);
    return (struct keyleaf *)(void *)n;
}

static struct keyinner *inner_of(struct keynode *n)
{
    ensure(!n->is_leaf);
    return (struct keyinner *)(void *)n;
}

/* ---- heads of inner nodes ---- */

static struct slice sep_at(const struct keynode *n, unsigned i)
{
    ensure(i > 0);
    ensure(i < n->count);
    return ((const struct keyinner *)(const void *)n)->seps[i];
}

static void heads_rebuild(struct keynode *n)
{
    ensure(n->count <= FANOUT);
    if (n->count <= 1) {
        n->prefix_len = 0;
        return;
    }
    n->prefix_len = common_prefix_len(sep_at(n, 1), sep_at(n, n->count - 1u));
    for (unsigned i = 1; i < n->count; i++) {
        n->heads[i] = keyhead_of(sep_at(n, i), n->prefix_len);
    }
}

/* Updates the heads after a separator was inserted at slot i. */
static void head_added(struct keynode *n, unsigned i)
{
    struct slice sep = sep_at(n, i);
    ensure(i < n->count);
    if (n->count == 2 || common_prefix_len(sep, sep_at(n, i == 1 ? 2 : 1)) < n->prefix_len) {
        heads_rebuild(n);
    } else {
        n->heads[i] = keyhead_of(sep, n->prefix_len);
    }
}

/* ---- search ---- */

/* Returns 0 if `key` has the node's prefix, otherwise < 0 or > 0 as it sorts before or after it. */
static int prefix_compare(const struct keynode *n, struct slice first, struct slice key)
{
    if (key.len < n->prefix_len) {
        return slice_compare(key, slice_make(first.data, n->prefix_len));
    }
    return n->prefix_len == 0 ? 0 : memcmp(key.data, first.data, n->prefix_len);
}

/* Returns the last child whose separator is <= `key`. */
static unsigned child_of(const struct keynode *n, struct slice key)
{
    if (n->count <= 1) {
        return 0;
    }
    int side = prefix_compare(n, sep_at(n, 1), key);
    if (side != 0) {
        return side < 0 ? 0 : n->count - 1u;
    }
    uint32_t head = keyhead_of(key, n->prefix_len);
    unsigned lo = 1 + keyheads_lower_bound(n->heads + 1, n->count - 1u, head);
    unsigned hi = lo;
    while (hi < n->count && n->heads[hi] == head) {
        hi++;
    }
    while (lo < hi) {
        unsigned mid = lo + (hi - lo) / 2;
        if (slice_compare(sep_at(n, mid), key) <= 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo - 1;
}

/* Like child_of, but skips the prefix comparison, which would cost a cache miss. The result is
 * correct if the key has the prefix; otherwise it leads to a leaf where the key is not found. */
static unsigned child_guess(const struct keynode *n, struct slice key)
{
    uint32_t head = keyhead_of(key, n->prefix_len);
    unsigned i = n->count <= 1 ? 1 : 1 + keyheads_lower_bound(n->heads + 1, n->count - 1u, head);
    while (i < n->count && n->heads[i] == head && slice_compare(sep_at(n, i), key) <= 0) {
        i++;
    }
    return i - 1;
}

static void descend(const struct keytree *t, struct slice key, struct keytree_path *out)
{
    struct keynode *n = t->root;
    for (unsigned i = 0; i < t->height; i++) {
        unsigned c = child_of(n, key);
        ensure(c < n->count);
        out->inner[i] = n;
        out->child[i] = (uint8_t)c;
        n = inner_of(n)->children[c];
    }
    out->leaf = leaf_of(n);
    out->at = keyleaf_lower_bound(out->leaf, key);
}

/* Descends with child_guess and returns the leaf without reading it. */
static struct keynode *descend_optimistic(const struct keytree *t, struct slice key,
                                          struct keytree_path *out)
{
    struct keynode *n = t->root;
    for (unsigned i = 0; i < t->height; i++) {
        unsigned c = child_guess(n, key);
        out->inner[i] = n;
        out->child[i] = (uint8_t)c;
        n = inner_of(n)->children[c];
    }
    return n;
}

void keytree_prefetch_leaves(const struct keytree *t, const struct slice *keys, size_t count,
                             const struct keynode **out)
{
    for (size_t i = 0; i < count; i++) {
        out[i] = t->root;
    }
    for (unsigned h = t->height; h > 0; h--) {
        for (size_t i = 0; i < count; i++) {
            const struct keyinner *n = (const struct keyinner *)(const void *)out[i];
            unsigned c = child_guess(&n->node, keys[i]);
            bytes_prefetch(&n->sums[c], 1);
            out[i] = n->children[c];
            bytes_prefetch(out[i], h > 1 ? sizeof(struct keynode) : KEYLEAF_HEAD_BYTES);
        }
    }
}

bool keytree_find(const struct keytree *t, struct slice key, struct keytree_path *out,
                  struct keyview *out_view)
{
    out->leaf = leaf_of(descend_optimistic(t, key, out));
    if (keyleaf_find(out->leaf, key, &out->at, out_view)) {
        return true;
    }
    descend(t, key, out);
    if (out->at == out->leaf->node.count) {
        return false;
    }
    keytree_view(out, out_view);
    return keyview_compare(out_view, key) == 0;
}

/* Moves to the first key of the next leaf. */
static bool next_leaf(const struct keytree *t, struct keytree_path *p)
{
    unsigned i = t->height;
    while (i > 0 && p->child[i - 1] + 1u >= p->inner[i - 1]->count) {
        i--;
    }
    if (i == 0) {
        return false;
    }
    struct keynode *n = inner_of(p->inner[i - 1])->children[++p->child[i - 1]];
    for (; i < t->height; i++) {
        p->inner[i] = n;
        p->child[i] = 0;
        n = inner_of(n)->children[0];
    }
    p->leaf = leaf_of(n);
    ensure(n->count > 0); /* I3 */
    p->at = 0;
    return true;
}

bool keytree_seek(const struct keytree *t, struct slice key, struct keytree_path *out)
{
    descend(t, key, out);
    return out->at < out->leaf->node.count || next_leaf(t, out);
}

bool keytree_next(const struct keytree *t, struct keytree_path *path)
{
    ensure(path->at < path->leaf->node.count);
    return ++path->at < path->leaf->node.count || next_leaf(t, path);
}

bool keytree_leaf_is_below(const struct keytree_path *path, struct slice end)
{
    struct keyview last;
    ensure(path->leaf->node.count > 0);
    keyleaf_view(path->leaf, path->leaf->node.count - 1u, &last);
    return keyview_compare(&last, end) < 0;
}

struct keysum keytree_rank(const struct keytree *t, struct slice key)
{
    struct keysum sum = {0};
    struct keytree_path p;
    descend(t, key, &p);
    for (unsigned h = 0; h < t->height; h++) {
        for (unsigned i = 0; i < p.child[h]; i++) {
            sum = keysum_add(sum, inner_of(p.inner[h])->sums[i]);
        }
    }
    return keysum_add(sum, keyleaf_sum(p.leaf, p.at));
}

void keytree_at_byte(const struct keytree *t, uint64_t offset, struct keyview *out)
{
    struct keynode *n = t->root;
    ensure(offset < t->live.stored_bytes);
    for (unsigned h = t->height; h > 0; h--) {
        unsigned c = 0;
        for (; offset >= inner_of(n)->sums[c].stored_bytes; c++) {
            offset -= inner_of(n)->sums[c].stored_bytes;
            ensure(c + 1u < n->count); /* I2 */
        }
        n = inner_of(n)->children[c];
    }
    unsigned at = 0;
    for (keyleaf_view(leaf_of(n), at, out); offset >= keyview_sum(out).stored_bytes;) {
        offset -= keyview_sum(out).stored_bytes;
        keyleaf_view(leaf_of(n), ++at, out);
    }
}

/* ---- changes ---- */

static struct keyinner *inner_create(void)
{
    struct keyinner *n = mem_alloc(sizeof(*n));
    n->node.prefix_len = 0;
    n->node.count = 0;
    n->node.is_leaf = false;
    return n;
}

void keytree_init(struct keytree *t)
{
    *t = (struct keytree){&keyleaf_create()->node, 0, 0, {0, 0}};
}

static void node_destroy(struct keynode *n)
{
    ensure(n->count <= FANOUT);
    if (n->is_leaf) {
        keyleaf_destroy(leaf_of(n));
        return;
    }
    for (unsigned i = 0; i < n->count; i++) {
        mem_free((void *)(uintptr_t)inner_of(n)->seps[i].data);
        node_destroy(inner_of(n)->children[i]);
    }
    mem_free(n);
}

void keytree_deinit(struct keytree *t)
{
    if (t->root != NULL) {
        node_destroy(t->root);
    }
    *t = (struct keytree){0};
}

static struct keysum node_sum(struct keynode *n)
{
    struct keysum sum = {0};
    if (n->is_leaf) {
        return keyleaf_sum(leaf_of(n), n->count);
    }
    for (unsigned i = 0; i < n->count; i++) {
        sum = keysum_add(sum, inner_of(n)->sums[i]);
    }
    return sum;
}

/* Replaces `before` by `after` in all totals along `path`. */
static void sums_change(struct keytree *t, const struct keytree_path *path, struct keysum before,
                        struct keysum after)
{
    ensure(t->live.count + after.count >= before.count);
    ensure(t->live.bytes + after.bytes >= before.bytes);
    const struct keysum change = keysum_sub(after, before);
    for (unsigned i = 0; i < t->height; i++) {
        struct keysum *s = &inner_of(path->inner[i])->sums[path->child[i]];
        *s = keysum_add(*s, change);
    }
    t->live = keysum_add(t->live, change);
}

/* Updates the path and the parent after the leaf was reallocated. */
static void leaf_moved(struct keytree *t, struct keytree_path *path, struct keyleaf *leaf)
{
    path->leaf = leaf;
    if (t->height == 0) {
        t->root = &leaf->node;
    } else {
        unsigned last = t->height - 1;
        inner_of(path->inner[last])->children[path->child[last]] = &leaf->node;
    }
}

void keytree_replace(struct keytree *t, struct keytree_path *path, struct keyview *v,
                     struct keysum before)
{
    struct keysum after = keyview_sum(v);
    ensure(path->at < path->leaf->node.count);
    leaf_moved(t, path, keyleaf_replace(path->leaf, path->at, v));
    sums_change(t, path, before, after);
}

static struct slice sep_copy(struct slice s)
{
    return slice_make(mem_strndup(s.data, s.len), s.len);
}

/* Returns the shortest prefix of right's first key that is greater than left's last key. */
static struct slice sep_between(const struct keyleaf *left, const struct keyleaf *right)
{
    struct keyview v;
    struct buf last = BUF_INIT;
    struct buf first = BUF_INIT;
    keyleaf_view(left, left->node.count - 1u, &v);
    keyview_copy_key(&v, &last);
    keyleaf_view(right, 0, &v);
    keyview_copy_key(&v, &first);
    ensure(slice_compare(buf_slice(&last), buf_slice(&first)) < 0);
    size_t len = common_prefix_len(buf_slice(&last), buf_slice(&first)) + 1u;
    struct slice sep = sep_copy(slice_make(first.data, len));
    buf_deinit(&last);
    buf_deinit(&first);
    return sep;
}

static void inner_insert(struct keyinner *n, unsigned at, struct slice sep, struct keynode *child,
                         struct keysum sum)
{
    ensure(at > 0);
    ensure(at <= n->node.count);
    ensure(n->node.count < FANOUT);
    unsigned moved = n->node.count - at;
    memmove(&n->children[at + 1], &n->children[at], moved * sizeof(n->children[0]));
    memmove(&n->sums[at + 1], &n->sums[at], moved * sizeof(n->sums[0]));
    memmove(&n->seps[at + 1], &n->seps[at], moved * sizeof(n->seps[0]));
    memmove(&n->node.heads[at + 1], &n->node.heads[at], moved * sizeof(n->node.heads[0]));
    n->children[at] = child;
    n->sums[at] = sum;
    n->seps[at] = sep;
    n->node.count++;
    head_added(&n->node, at);
}

/* Moves slots [from, count) into a new node. *out_sep receives the separator between the halves. */
static struct keyinner *inner_split(struct keyinner *n, unsigned from, struct slice *out_sep)
{
    ensure(from > 0);
    ensure(from < n->node.count);
    struct keyinner *r = inner_create();
    unsigned moved = n->node.count - from;
    memcpy(r->children, &n->children[from], moved * sizeof(r->children[0]));
    memcpy(r->sums, &n->sums[from], moved * sizeof(r->sums[0]));
    memcpy(r->seps, &n->seps[from], moved * sizeof(r->seps[0]));
    *out_sep = r->seps[0];
    r->seps[0] = SLICE_NULL;
    r->node.count = (uint16_t)moved;
    n->node.count = (uint16_t)from;
    heads_rebuild(&n->node);
    heads_rebuild(&r->node);
    return r;
}

static void root_grow(struct keytree *t, struct slice sep, struct keynode *right)
{
    ensure(t->height < KEYTREE_HEIGHT_MAX);
    struct keyinner *root = inner_create();
    root->children[0] = t->root;
    root->sums[0] = node_sum(t->root);
    root->seps[0] = SLICE_NULL;
    root->node.count = 1;
    inner_insert(root, 1, sep, right, node_sum(right));
    t->root = &root->node;
    t->height++;
}

/* Inserts `right` after the path's leaf, splitting ancestors as needed. `sum` is right's total,
 * which the totals along the path already include. */
static void split_up(struct keytree *t, struct keytree_path *path, struct slice sep,
                     struct keynode *right, struct keysum sum)
{
    ensure(right->count > 0);
    for (unsigned i = t->height; i > 0; i--) {
        struct keyinner *n = inner_of(path->inner[i - 1]);
        unsigned at = path->child[i - 1] + 1u;
        n->sums[at - 1] = keysum_sub(n->sums[at - 1], sum);
        if (n->node.count < FANOUT) {
            inner_insert(n, at, sep, right, sum);
            return;
        }
        if (at == FANOUT) {
            /* Ascending inserts: leave the full node full. */
            struct keyinner *r = inner_create();
            r->children[0] = right;
            r->sums[0] = sum;
            r->seps[0] = SLICE_NULL;
            r->node.count = 1;
            right = &r->node;
            continue;
        }
        struct slice up;
        struct keyinner *r = inner_split(n, FANOUT / 2, &up);
        if (at <= FANOUT / 2) {
            inner_insert(n, at, sep, right, sum);
        } else {
            inner_insert(r, at - FANOUT / 2, sep, right, sum);
        }
        sep = up;
        right = &r->node;
        sum = node_sum(right);
    }
    root_grow(t, sep, right);
}

void keytree_insert(struct keytree *t, struct keytree_path *path, struct keyview *v)
{
    struct keyleaf *l = path->leaf;
    unsigned at = path->at;
    ensure(at <= l->node.count);
    t->key_count++;
    sums_change(t, path, (struct keysum){0}, keyview_sum(v));
    if (l->node.count < FANOUT) {
        leaf_moved(t, path, keyleaf_insert(l, at, v));
        return;
    }
    struct keyleaf *r;
    unsigned half = at == FANOUT ? FANOUT : FANOUT / 2;
    l = keyleaf_split(l, half, &r);
    if (at < half || (at == half && half < FANOUT)) {
        l = keyleaf_insert(l, at, v);
    } else {
        r = keyleaf_insert(r, at - half, v);
    }
    leaf_moved(t, path, l);
    split_up(t, path, sep_between(l, r), &r->node, node_sum(&r->node));
}

static bool leaves_are_ordered(const struct keyleaf *left, const struct keyleaf *right)
{
    struct keyview last;
    struct keyview first;
    struct buf key_buf = BUF_INIT;
    keyleaf_view(left, left->node.count - 1u, &last);
    keyleaf_view(right, 0, &first);
    bool is_less = keyview_compare(&first, keyview_key(&last, &key_buf)) > 0;
    buf_deinit(&key_buf);
    return is_less;
}

bool keytree_append(struct keytree *t, struct keyleaf *leaf)
{
    struct keytree_path path;
    struct keynode *n = t->root;
    ensure(leaf->node.count > 0);
    for (unsigned i = 0; i < t->height; i++) {
        path.inner[i] = n;
        path.child[i] = (uint8_t)(n->count - 1u);
        n = inner_of(n)->children[path.child[i]];
    }
    path.leaf = leaf_of(n);
    if (n->count > 0 && !leaves_are_ordered(path.leaf, leaf)) {
        return false;
    }
    t->key_count += leaf->node.count;
    struct keysum sum = node_sum(&leaf->node);
    sums_change(t, &path, (struct keysum){0}, sum);
    if (n->count == 0) { /* the tree is empty */
        keyleaf_destroy(path.leaf);
        leaf_moved(t, &path, leaf);
    } else {
        split_up(t, &path, sep_between(path.leaf, leaf), &leaf->node, sum);
    }
    return true;
}

/* ---- removal ---- */

static void inner_remove(struct keyinner *n, unsigned at)
{
    ensure(at < n->node.count);
    unsigned moved = n->node.count - at - 1u;
    mem_free((void *)(uintptr_t)n->seps[at].data);
    memmove(&n->children[at], &n->children[at + 1], moved * sizeof(n->children[0]));
    memmove(&n->sums[at], &n->sums[at + 1], moved * sizeof(n->sums[0]));
    memmove(&n->seps[at], &n->seps[at + 1], moved * sizeof(n->seps[0]));
    n->node.count--;
    if (at == 0 && n->node.count > 0) {
        mem_free((void *)(uintptr_t)n->seps[0].data);
        n->seps[0] = SLICE_NULL;
    }
    heads_rebuild(&n->node);
}

/* Appends `r` to `l` and frees `r`. `sep` is their separator in the parent. */
static void inner_merge(struct keyinner *l, struct keyinner *r, struct slice sep)
{
    unsigned at = l->node.count;
    ensure(at + r->node.count <= FANOUT);
    memcpy(&l->children[at], r->children, r->node.count * sizeof(r->children[0]));
    memcpy(&l->sums[at], r->sums, r->node.count * sizeof(r->sums[0]));
    memcpy(&l->seps[at], r->seps, r->node.count * sizeof(r->seps[0]));
    l->seps[at] = sep_copy(sep);
    l->node.count = (uint16_t)(at + r->node.count);
    heads_rebuild(&l->node);
    mem_free(r);
}

/* Merges children `left` and `left + 1` if the result is small enough. */
static bool maybe_merge(struct keyinner *p, unsigned left)
{
    ensure(left + 1u < p->node.count);
    struct keynode *l = p->children[left];
    struct keynode *r = p->children[left + 1];
    if (l->count + r->count > MERGE_UP_TO) {
        return false;
    }
    if (l->is_leaf) {
        p->children[left] = &keyleaf_merge(leaf_of(l), leaf_of(r))->node;
    } else {
        inner_merge(inner_of(l), inner_of(r), p->seps[left + 1]);
    }
    p->sums[left] = keysum_add(p->sums[left], p->sums[left + 1]);
    inner_remove(p, left + 1);
    return true;
}

static void shrink_up(struct keytree *t, struct keytree_path *path)
{
    for (unsigned i = t->height; i > 0; i--) {
        struct keyinner *p = inner_of(path->inner[i - 1]);
        unsigned at = path->child[i - 1];
        ensure(at < p->node.count);
        struct keynode *n = p->children[at];
        if (n->count == 0) {
            mem_free(n);
            inner_remove(p, at);
        } else if (n->count < MERGE_BELOW) {
            bool is_merged = at + 1u < p->node.count && maybe_merge(p, at);
            if (!is_merged && at > 0) {
                (void)maybe_merge(p, at - 1);
            }
        }
    }
    while (t->height > 0 && t->root->count <= 1) {
        struct keyinner *root = inner_of(t->root);
        if (root->node.count == 0) {
            t->root = &keyleaf_create()->node;
            t->height = 0;
        } else {
            t->root = root->children[0];
            t->height--;
        }
        mem_free(root);
    }
}

void keytree_remove(struct keytree *t, struct keytree_path *path, struct keysum before)
{
    ensure(t->key_count > 0);
    sums_change(t, path, before, (struct keysum){0});
    keyleaf_remove(path->leaf, path->at);
    t->key_count--;
    shrink_up(t, path);
}

/* ---- consistency check ---- */

struct check {
    struct buf last; /* greatest key so far */
    bool has_last;
    uint64_t key_count;
};

static void heads_check(const struct keynode *n)
{
    for (unsigned i = 1; i < n->count; i++) {
        struct slice sep = sep_at(n, i);
        ensure(slice_has_prefix(sep, slice_make(sep_at(n, 1).data, n->prefix_len)));
        ensure(n->heads[i] == keyhead_of(sep, n->prefix_len));
    }
}

static struct keysum leaf_check(const struct keyleaf *l, struct check *c)
{
    struct keyview v;
    keyleaf_check(l);
    if (l->node.count > 0) {
        keyleaf_view(l, 0, &v);
        ensure(!c->has_last || keyview_compare(&v, buf_slice(&c->last)) > 0);
        keyleaf_view(l, l->node.count - 1u, &v);
        keyview_copy_key(&v, &c->last);
        c->has_last = true;
    }
    c->key_count += l->node.count;
    return keyleaf_sum(l, l->node.count);
}

static void child_check(const struct keyinner *in, unsigned i, const struct check *c)
{
    ensure(i == 0 || slice_compare(buf_slice(&c->last), in->seps[i]) < 0);
    ensure(in->children[i]->count > 0);
    if (i > 0 && in->children[i]->is_leaf) {
        struct keyview first;
        keyleaf_view(leaf_of(in->children[i]), 0, &first);
        ensure(keyview_compare(&first, in->seps[i]) >= 0);
    }
}

static struct keysum node_check(struct keynode *n, unsigned height, struct check *c)
{
    ensure(n->is_leaf == (height == 0));
    ensure(n->count <= FANOUT);
    if (n->is_leaf) {
        return leaf_check(leaf_of(n), c);
    }
    struct keyinner *in = inner_of(n);
    heads_check(n);
    ensure(n->count > 0);
    ensure(in->seps[0].data == NULL);
    for (unsigned i = 0; i < n->count; i++) {
        child_check(in, i, c);
        struct keysum sum = node_check(in->children[i], height - 1, c);
        ensure(memcmp(&sum, &in->sums[i], sizeof(sum)) == 0);
    }
    return node_sum(n);
}

void keytree_check(const struct keytree *t)
{
    struct check c = {BUF_INIT, false, 0};
    struct keysum sum = node_check(t->root, t->height, &c);
    ensure(memcmp(&sum, &t->live, sizeof(sum)) == 0);
    ensure(c.key_count == t->key_count);
    buf_deinit(&c.last);
}
