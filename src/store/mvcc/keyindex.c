/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/keyindex.h"

#include <limits.h>

#include "base/assert.h"

void keyindex_init(struct keyindex *x)
{
    keytree_init(&x->tree);
}

void keyindex_deinit(struct keyindex *x)
{
    keytree_deinit(&x->tree);
}

struct keyrange keyrange_make(struct slice key, struct slice range_end)
{
    bool is_open_end = range_end.len == 1 && range_end.data[0] == 0;
    return (struct keyrange){key, range_end, range_end.len == 0, is_open_end};
}

bool keyindex_get(const struct keyindex *x, struct slice key, int64_t at, struct keystate *out)
{
    struct keyindex_pos pos;
    keyindex_find(x, key, &pos);
    return pos.is_found && keyview_state_at(&pos.view, at, out);
}

static bool pos_view(struct keyindex_pos *pos, bool is_found)
{
    pos->is_found = is_found;
    if (is_found) {
        keytree_view(&pos->path, &pos->view);
    }
    return is_found;
}

void keyindex_find(const struct keyindex *x, struct slice key, struct keyindex_pos *out)
{
    out->is_found = keytree_find(&x->tree, key, &out->path, &out->view);
}

bool keyindex_seek(const struct keyindex *x, struct slice key, struct keyindex_pos *out)
{
    return pos_view(out, keytree_seek(&x->tree, key, &out->path));
}

bool keyindex_next(const struct keyindex *x, struct keyindex_pos *pos)
{
    return pos_view(pos, keytree_next(&x->tree, &pos->path));
}

void keyindex_to_history(struct keyindex *x, struct keyindex_pos *pos)
{
    ensure(pos->is_found);
    if (pos->view.history == NULL) {
        keyview_to_history(&pos->view);
        keytree_replace(&x->tree, &pos->path, &pos->view, keyview_sum(&pos->view));
        keyview_from_history(&pos->view, pos->view.history);
    }
}

static void insert_first(struct keyindex *x, struct keyindex_pos *pos, struct slice key,
                         const struct keystate *first, int64_t lease)
{
    keyview_init(&pos->view, key, first, lease);
    keytree_insert(&x->tree, &pos->path, &pos->view);
}

void keyindex_put(struct keyindex *x, struct keyindex_pos *pos, struct slice key, int64_t main,
                  int64_t sub, uint32_t len, int64_t lease)
{
    if (!pos->is_found) {
        const struct keystate first = {main, sub, main, 1, len};
        insert_first(x, pos, key, &first, lease);
        return;
    }
    struct keysum before = keyview_sum(&pos->view);
    keyview_put(&pos->view, main, sub, len, lease);
    ensure(keyview_is_live(&pos->view));
    keytree_replace(&x->tree, &pos->path, &pos->view, before);
}

void keyindex_tombstone(struct keyindex *x, struct keyindex_pos *pos, int64_t main, int64_t sub,
                        uint32_t len)
{
    ensure(pos->is_found);
    ensure(keyview_is_live(&pos->view));
    struct keysum before = keyview_sum(&pos->view);
    keyview_tombstone(&pos->view, main, sub, len);
    keytree_replace(&x->tree, &pos->path, &pos->view, before);
}

/* Returns true if (main, sub) is newer than the key's last revision. */
static bool can_follow(const struct keyview *v, int64_t main, int64_t sub)
{
    const struct keyrev *last = keyview_last(v);
    return main > last->main || (main == last->main && sub > keyrev_sub(last));
}

bool keyindex_has_rev(const struct keyindex *x, struct slice key, int64_t main, int64_t sub)
{
    struct keyindex_pos pos;
    keyindex_find(x, key, &pos);
    return pos.is_found && !can_follow(&pos.view, main, sub);
}

enum keyindex_restored keyindex_restore_put(struct keyindex *x, struct slice key,
                                            const struct keystate *state, int64_t lease)
{
    struct keyindex_pos pos;
    keyindex_find(x, key, &pos);
    if (pos.is_found) {
        if (!can_follow(&pos.view, state->main, state->sub)) {
            return KEYINDEX_INVALID;
        }
        keyindex_put(x, &pos, key, state->main, state->sub, state->len, lease);
        return KEYINDEX_RESTORED;
    }
    /* The marker of `snapshot restore --bump-revision` has create revision and version 0. */
    struct keystate first = *state;
    if (first.create_rev < 0 || first.create_rev > first.main || first.version < 0) {
        return KEYINDEX_INVALID;
    }
    first.version = first.version == 0 ? 1 : first.version;
    insert_first(x, &pos, key, &first, lease);
    return KEYINDEX_RESTORED;
}

enum keyindex_restored keyindex_restore_tombstone(struct keyindex *x, struct slice key,
                                                  int64_t main, int64_t sub, uint32_t len)
{
    struct keyindex_pos pos;
    keyindex_find(x, key, &pos);
    if (!pos.is_found) {
        keyview_from_history(&pos.view, keyhistory_create_tombstone(key, main, sub, len));
        keytree_insert(&x->tree, &pos.path, &pos.view);
        return KEYINDEX_RESTORED;
    }
    if (!can_follow(&pos.view, main, sub)) {
        return KEYINDEX_INVALID;
    }
    if (!keyview_is_live(&pos.view)) {
        return KEYINDEX_IGNORED;
    }
    keyindex_tombstone(x, &pos, main, sub, len);
    return KEYINDEX_RESTORED;
}

/* ---- ranges ---- */

static void iter_enter_leaf(struct keyindex_iter *it)
{
    ensure(it->has_next);
    it->is_leaf_inside = it->is_open_end || keytree_leaf_is_below(&it->path, it->end);
}

void keyindex_iter_init(struct keyindex_iter *it, const struct keyindex *x, struct slice from,
                        struct slice end, bool is_open_end, int64_t at)
{
    it->x = x;
    it->end = end;
    it->is_open_end = is_open_end;
    it->at = at;
    it->has_next = keytree_seek(&x->tree, from, &it->path);
    if (it->has_next) {
        iter_enter_leaf(it);
    }
}

bool keyindex_iter_next_entry(struct keyindex_iter *it, struct keyview *key)
{
    if (!it->has_next) {
        return false;
    }
    keytree_view(&it->path, key);
    if (!it->is_leaf_inside && keyview_compare(key, it->end) >= 0) {
        it->has_next = false;
        return false;
    }
    it->has_next = keytree_next(&it->x->tree, &it->path);
    if (it->has_next && it->path.at == 0) {
        iter_enter_leaf(it);
    }
    return true;
}

bool keyindex_iter_next(struct keyindex_iter *it, struct keyview *key, struct keystate *out)
{
    while (keyindex_iter_next_entry(it, key)) {
        if (keyview_state_at(key, it->at, out)) {
            return true;
        }
    }
    return false;
}

bool keyindex_iter_save(const struct keyindex_iter *it, struct buf *key)
{
    struct keyview next;
    if (it->has_next) {
        keytree_view(&it->path, &next);
        keyview_copy_key(&next, key);
    }
    return it->has_next;
}

struct keysum keyindex_sum(const struct keyindex *x, const struct keyrange *r)
{
    struct keysum from = keytree_rank(&x->tree, r->key);
    struct keysum to = r->is_open_end ? x->tree.live : keytree_rank(&x->tree, r->end);
    if (to.count <= from.count) {
        return (struct keysum){0};
    }
    ensure(to.bytes > from.bytes);
    return keysum_sub(to, from);
}

uint64_t keyindex_span(const struct keyindex *x, const struct keyrange *r, uint64_t max)
{
    ensure(!r->is_single);
    struct keytree_path path;
    uint64_t count = 0;
    bool has_key = keytree_seek(&x->tree, r->key, &path);
    while (has_key && count <= max && (r->is_open_end || keytree_leaf_is_below(&path, r->end))) {
        count += path.leaf->node.count - path.at;
        path.at = path.leaf->node.count - 1u;
        has_key = keytree_next(&x->tree, &path);
    }
    for (; has_key && count <= max; has_key = keytree_next(&x->tree, &path)) {
        struct keyview key;
        keytree_view(&path, &key);
        if (keyview_compare(&key, r->end) >= 0) {
            break;
        }
        count++;
    }
    return count;
}

bool keyindex_drop(struct keyindex *x, struct keyindex_pos *pos, uint32_t n)
{
    ensure(pos->is_found);
    ensure(n <= pos->view.count);
    struct keysum before = keyview_sum(&pos->view);
    if (n == pos->view.count) {
        struct keyhistory *history = pos->view.history;
        keytree_remove(&x->tree, &pos->path, before);
        keyhistory_destroy(history);
        pos->is_found = false;
        return false;
    }
    struct keyhistory *old;
    keyview_drop(&pos->view, n, &old);
    keytree_replace(&x->tree, &pos->path, &pos->view, before);
    keyhistory_destroy(old);
    return pos_view(pos, true);
}

void keyindex_check(const struct keyindex *x)
{
    keytree_check(&x->tree);
}

unsigned keyindex_skip(const struct keyindex *x, struct keyindex_pos *pos, enum keyindex_kind kind,
                       unsigned leaves_max)
{
    unsigned bits = kind == KEYINDEX_LEASED ? PACKED_MAY_HAVE_LEASE : PACKED_HAS_HISTORY;
    unsigned leaves = 0;
    for (; pos->is_found && leaves < leaves_max; leaves++) {
        const struct keyleaf *l = pos->path.leaf;
        pos->path.at = keyleaf_next_flagged(l, pos->path.at, bits);
        if (pos->path.at < l->node.count) {
            (void)pos_view(pos, true);
            return leaves;
        }
        pos->path.at--;
        (void)keyindex_next(x, pos);
    }
    return leaves;
}

static bool find_history(const struct keyindex *x, struct keyindex_pos *pos)
{
    (void)keyindex_skip(x, pos, KEYINDEX_HISTORY, UINT_MAX);
    return pos->is_found;
}

void keyindex_compact(struct keyindex *x, int64_t c)
{
    struct keyindex_pos pos;
    struct buf key = BUF_INIT;
    (void)keyindex_seek(x, SLICE_NULL, &pos);
    while (find_history(x, &pos)) {
        uint32_t n = keyview_drop_count(&pos.view, c);
        if (n == pos.view.count) {
            keyview_copy_key(&pos.view, &key);
        }
        if (n > 0 && !keyindex_drop(x, &pos, n)) {
            (void)keyindex_seek(x, buf_slice(&key), &pos);
        } else {
            (void)keyindex_next(x, &pos);
        }
    }
    buf_deinit(&key);
}

/* Advances to the next key that survives compaction at `c`. *out_drop is the number of revisions
 * that it loses. */
static bool next_surviving(const struct keyindex *x, struct keyindex_pos *pos, int64_t c,
                           uint32_t *out_drop)
{
    for (; pos->is_found; (void)keyindex_next(x, pos)) {
        *out_drop = c < 0 ? 0 : keyview_drop_count(&pos->view, c);
        if (*out_drop < pos->view.count) {
            return true;
        }
    }
    return false;
}

/* Returns true if both keys have the same state at revision `at`. */
static bool is_same_at(const struct keyview *a, const struct keyview *b, int64_t at)
{
    struct keystate sa = {0};
    struct keystate sb = {0};
    return keyview_state_at(a, at, &sa) == keyview_state_at(b, at, &sb) && sa.main == sb.main &&
           sa.sub == sb.sub && sa.create_rev == sb.create_rev && sa.version == sb.version &&
           sa.len == sb.len;
}

static bool is_same_after_drop(const struct keyview *a, uint32_t drop_a, const struct keyview *b,
                               uint32_t drop_b)
{
    const struct keyrev *ra = keyview_revs(a) + drop_a;
    const struct keyrev *rb = keyview_revs(b) + drop_b;
    uint32_t count = a->count - drop_a;
    struct buf key_buf = BUF_INIT;
    bool is_same = count == b->count - drop_b && a->lease == b->lease &&
                   keyview_compare(a, keyview_key(b, &key_buf)) == 0 &&
                   memcmp(ra, rb, count * sizeof(*ra)) == 0;
    for (uint32_t i = 0; is_same && i < count; i++) {
        is_same = is_same_at(a, b, ra[i].main);
    }
    buf_deinit(&key_buf);
    return is_same;
}

bool keyindex_equal(const struct keyindex *a, const struct keyindex *b, int64_t c)
{
    struct keyindex_pos pa;
    struct keyindex_pos pb;
    uint32_t drop_a;
    uint32_t drop_b;
    (void)keyindex_seek(a, SLICE_NULL, &pa);
    (void)keyindex_seek(b, SLICE_NULL, &pb);
    bool has_a = next_surviving(a, &pa, c, &drop_a);
    bool has_b = next_surviving(b, &pb, c, &drop_b);
    while (has_a && has_b && is_same_after_drop(&pa.view, drop_a, &pb.view, drop_b)) {
        (void)keyindex_next(a, &pa);
        (void)keyindex_next(b, &pb);
        has_a = next_surviving(a, &pa, c, &drop_a);
        has_b = next_surviving(b, &pb, c, &drop_b);
    }
    return !has_a && !has_b;
}
