/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/watch_index.h"

#include "base/buf.h"

enum { WATCH_INDEX_SEED = 5 };

void watch_index_init(struct watch_index *x)
{
    *x = (struct watch_index){.generation = 1}; /* a new interval has generation 0 */
    prng_init(&x->prng, WATCH_INDEX_SEED);
}

static struct slice key_of(const struct watch_interval *i)
{
    return slice_make(i->bytes, i->key_len);
}

static struct slice end_of(const struct watch_interval *i)
{
    ensure(!i->is_open_end);
    return i->is_single ? key_of(i) : slice_make(i->bytes + i->key_len, i->end_len);
}

/* Compares interval ends. A single key ends just after itself, and an open end after all keys. */
static int end_order(const struct watch_interval *a, const struct watch_interval *b)
{
    if (a->is_open_end || b->is_open_end) {
        return (int)a->is_open_end - (int)b->is_open_end;
    }
    int c = slice_compare(end_of(a), end_of(b));
    return c != 0 ? c : (int)a->is_single - (int)b->is_single;
}

static bool is_below_end(const struct watch_interval *i, struct slice key)
{
    return i->is_open_end || slice_compare(key, end_of(i)) < (int)i->is_single;
}

static int order(const struct watch_interval *a, const struct watch_interval *b)
{
    int c = slice_compare(key_of(a), key_of(b));
    return c != 0 ? c : end_order(a, b);
}

static void max_end_update(struct watch_interval *i)
{
    i->max_end = i;
    if (i->left != NULL && end_order(i->left->max_end, i->max_end) > 0) {
        i->max_end = i->left->max_end;
    }
    if (i->right != NULL && end_order(i->right->max_end, i->max_end) > 0) {
        i->max_end = i->right->max_end;
    }
}

static struct watch_interval *merge(struct watch_interval *a, struct watch_interval *b)
{
    if (a == NULL || b == NULL) {
        return a != NULL ? a : b;
    }
    ensure(a != b);
    if (a->priority >= b->priority) {
        a->right = merge(a->right, b);
        max_end_update(a);
        return a;
    }
    b->left = merge(a, b->left);
    max_end_update(b);
    return b;
}

/* Splits the treap into the intervals before `at` and the rest. */
static void split(struct watch_interval *i, const struct watch_interval *at,
                  struct watch_interval **below, struct watch_interval **rest)
{
    if (i == NULL) {
        *below = *rest = NULL;
        return;
    }
    if (order(i, at) < 0) {
        split(i->right, at, &i->right, rest);
        *below = i;
    } else {
        split(i->left, at, below, &i->left);
        *rest = i;
    }
    max_end_update(i);
}

static struct watch_interval *insert(struct watch_interval *at, struct watch_interval *i)
{
    ensure(i->left == NULL);
    ensure(i->right == NULL);
    if (at == NULL || i->priority > at->priority) {
        split(at, i, &i->left, &i->right);
        max_end_update(i);
        return i;
    }
    if (order(i, at) < 0) {
        at->left = insert(at->left, i);
    } else {
        at->right = insert(at->right, i);
    }
    max_end_update(at);
    return at;
}

struct watch_interval *watch_interval_create(struct watch_index *x, struct slice key,
                                             struct slice end, bool is_single, bool is_open_end)
{
    ensure(!(is_single && is_open_end));
    size_t end_len = is_single || is_open_end ? 0 : end.len;
    struct watch_interval *i = mem_zalloc(sizeof(*i) + key.len + end_len);
    list_init(&i->watchers);
    i->refs = 1;
    i->priority = (uint32_t)prng_next(&x->prng);
    i->key_len = (uint32_t)key.len;
    i->end_len = (uint32_t)end_len;
    i->is_single = is_single;
    i->is_open_end = is_open_end;
    memcpy(i->bytes, key.data, key.len);
    if (end_len > 0) {
        memcpy(i->bytes + key.len, end.data, end_len);
    }
    return i;
}

void watch_interval_unref(struct watch_interval *i)
{
    ensure(i->refs > 0);
    if (--i->refs == 0) {
        ensure(list_is_empty(&i->watchers));
        mem_free(i);
    }
}

bool watch_interval_contains(const struct watch_interval *i, struct slice key)
{
    return slice_compare(key_of(i), key) <= 0 && is_below_end(i, key);
}

bool watch_interval_is_disjoint(const struct watch_interval *i, struct slice min_key,
                                struct slice max_key)
{
    return slice_compare(key_of(i), max_key) > 0 || !is_below_end(i, min_key);
}

static struct watch_interval *find_equal(const struct watch_index *x,
                                         const struct watch_interval *i)
{
    struct watch_interval *at = x->root;
    while (at != NULL) {
        int c = order(i, at);
        if (c == 0) {
            break;
        }
        at = c < 0 ? at->left : at->right;
    }
    return at;
}

struct watch_interval *watch_index_join(struct watch_index *x, struct watch_interval *i)
{
    if (watch_index_contains(x, i)) {
        return i;
    }
    struct watch_interval *joined = find_equal(x, i);
    if (joined != NULL) {
        joined->refs++;
        watch_interval_unref(i);
        return joined;
    }
    joined = i;
    if (!list_is_empty(&i->watchers)) {
        struct slice end = slice_make(i->bytes + i->key_len, i->end_len);
        joined = watch_interval_create(x, key_of(i), end, i->is_single, i->is_open_end);
        watch_interval_unref(i);
    }
    joined->left = joined->right = NULL;
    joined->generation = x->generation;
    x->root = insert(x->root, joined);
    x->count++;
    return joined;
}

static struct watch_interval *remove_node(struct watch_interval *at, const struct watch_interval *i)
{
    ensure(at != NULL);
    if (at == i) {
        return merge(at->left, at->right);
    }
    if (order(i, at) < 0) {
        at->left = remove_node(at->left, i);
    } else {
        at->right = remove_node(at->right, i);
    }
    max_end_update(at);
    return at;
}

void watch_index_leave(struct watch_index *x, struct watch_interval *i)
{
    if (watch_index_contains(x, i) && list_is_empty(&i->watchers)) {
        ensure(x->count > 0);
        x->root = remove_node(x->root, i);
        x->count--;
        i->generation = 0;
    }
}

void watch_index_clear(struct watch_index *x)
{
    x->root = NULL;
    x->count = 0;
    x->generation++;
}

static bool find(struct watch_interval *i, struct slice key,
                 bool (*fn)(void *arg, struct watch_interval *i), void *arg)
{
    while (i != NULL && is_below_end(i->max_end, key)) {
        if (!find(i->left, key, fn, arg)) {
            return false;
        }
        if (slice_compare(key_of(i), key) > 0) {
            return true;
        }
        if (is_below_end(i, key) && !fn(arg, i)) {
            return false;
        }
        i = i->right;
    }
    return true;
}

bool watch_index_find(const struct watch_index *x, struct slice key,
                      bool (*fn)(void *arg, struct watch_interval *i), void *arg)
{
    return find(x->root, key, fn, arg);
}

static size_t check(const struct watch_interval *i)
{
    if (i == NULL) {
        return 0;
    }
    ensure(!list_is_empty(&i->watchers));
    ensure(i->left == NULL || (order(i->left, i) < 0 && i->left->priority <= i->priority &&
                               end_order(i->left->max_end, i->max_end) <= 0));
    ensure(i->right == NULL || (order(i->right, i) > 0 && i->right->priority <= i->priority &&
                                end_order(i->right->max_end, i->max_end) <= 0));
    ensure(end_order(i, i->max_end) <= 0);
    return 1 + check(i->left) + check(i->right);
}

void watch_index_check(const struct watch_index *x)
{
    ensure(check(x->root) == x->count);
}
