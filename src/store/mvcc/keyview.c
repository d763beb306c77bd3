/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/keyview.h"

#include "base/bytes.h"

struct keysum keyview_sum(const struct keyview *v)
{
    struct keysum sum = keyview_is_live(v)
                            ? keysum_of(v->prefix.len + v->suffix.len, keyview_last(v)->len)
                            : (struct keysum){0};
    sum.stored_bytes =
        v->history != NULL ? v->history->stored_bytes : keyrevs_bytes(v->revs, v->count);
    return sum;
}

/* ---- key ---- */

void keyview_copy_key(const struct keyview *v, struct buf *buf)
{
    buf_clear(buf);
    buf_append_slice(buf, v->prefix);
    buf_append_slice(buf, v->suffix);
}

struct slice keyview_key(const struct keyview *v, struct buf *buf)
{
    if (v->prefix.len == 0) {
        return v->suffix;
    }
    keyview_copy_key(v, buf);
    return buf_slice(buf);
}

int keyview_compare(const struct keyview *v, struct slice key)
{
    if (v->prefix.len == 0) {
        return slice_compare(v->suffix, key);
    }
    size_t n = v->prefix.len < key.len ? v->prefix.len : key.len;
    int c = slice_compare(v->prefix, slice_make(key.data, n));
    return c != 0 ? c : slice_compare(v->suffix, slice_make(key.data + n, key.len - n));
}

/* ---- revisions ---- */

void keyview_from_history(struct keyview *out, struct keyhistory *history)
{
    out->prefix = SLICE_NULL;
    out->suffix = keyhistory_key(history);
    out->history = history;
    out->lease = history->lease;
    out->create_rev = history->create_rev;
    out->version = history->version;
    out->count = history->count;
}

/* Returns the number of inline revisions with main <= at. */
static uint32_t revs_up_to(const struct keyview *v, int64_t at)
{
    uint32_t n = v->count;
    ensure(v->history == NULL);
    while (n > 0 && v->revs[n - 1].main > at) {
        n--;
    }
    return n;
}

bool keyview_state_at_slow(const struct keyview *v, int64_t at, struct keystate *out)
{
    if (v->history != NULL) {
        return keyhistory_state_at(v->history, at, out);
    }
    uint32_t n = revs_up_to(v, at);
    if (n == 0) {
        return false;
    }
    const struct keyrev *r = &v->revs[n - 1];
    *out = (struct keystate){r->main, keyrev_sub(r), v->create_rev,
                             v->version - (int64_t)(v->count - n), r->len};
    return true;
}

uint32_t keyview_drop_count(const struct keyview *v, int64_t c)
{
    if (v->history != NULL) {
        return keyhistory_drop_count(v->history, c);
    }
    uint32_t n = v->count == 1 ? 0 : revs_up_to(v, c);
    return n == 0 ? 0 : n - 1;
}

bool keyview_keep_rev(const struct keyview *v, int64_t at, struct keyrev *out, bool *out_any)
{
    if (v->history != NULL) {
        return keyhistory_keep_rev(v->history, at, out, out_any);
    }
    uint32_t n = revs_up_to(v, at);
    if (n == 0) {
        return false;
    }
    *out = v->revs[n - 1];
    *out_any = true;
    return true;
}

/* ---- changes ---- */

void keyview_to_history(struct keyview *v)
{
    if (v->history == NULL) {
        const struct keyhistory fields = {.count = v->count,
                                          .lease = v->lease,
                                          .create_rev = v->create_rev,
                                          .version = v->version};
        v->history = keyhistory_create(v->prefix, v->suffix, &fields, v->revs);
    }
}

void keyview_init(struct keyview *v, struct slice key, const struct keystate *first, int64_t lease)
{
    ensure(first->version > 0);
    v->prefix = SLICE_NULL;
    v->suffix = key;
    v->history = NULL;
    v->lease = lease;
    v->create_rev = first->create_rev;
    v->version = first->version;
    v->count = 1;
    v->revs[0] = keyrev_make(first->main, first->sub, false, first->len);
}

void keyview_put(struct keyview *v, int64_t main, int64_t sub, uint32_t len, int64_t lease)
{
    if (v->history != NULL) {
        keyview_from_history(v, keyhistory_put(v->history, main, sub, len, lease));
        return;
    }
    ensure(v->count <= KEYVIEW_REVS_MAX);
    struct keyrev rev = keyrev_make(main, sub, false, len);
    ensure(keyrev_is_before(&v->revs[v->count - 1], &rev));
    v->revs[v->count++] = rev;
    v->version++;
    v->lease = lease;
    if (v->count > KEYVIEW_REVS_MAX) {
        keyview_to_history(v);
    }
}

void keyview_tombstone(struct keyview *v, int64_t main, int64_t sub, uint32_t len)
{
    keyview_to_history(v);
    keyview_from_history(v, keyhistory_tombstone(v->history, main, sub, len));
}

void keyview_drop(struct keyview *v, uint32_t n, struct keyhistory **out_old)
{
    ensure(n < v->count);
    *out_old = NULL;
    if (v->history != NULL) {
        struct keyhistory *history = keyhistory_drop(v->history, n);
        keyview_from_history(v, history);
        if (v->count <= KEYVIEW_REVS_REPACK && !history->has_tombstone) {
            memcpy(v->revs, keyhistory_revs(history), v->count * sizeof(*v->revs));
            v->history = NULL;
            *out_old = history;
        }
        return;
    }
    v->count -= n;
    memmove(v->revs, v->revs + n, v->count * sizeof(*v->revs));
}
