/* SPDX-License-Identifier: Apache-2.0
 *
 * HashKV and compaction hashes (storage-formats 6.5).
 */
#include "mvcc/hash.h"

#include <stdatomic.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/thread_role.h"
#include "mvcc/revset.h"
#include "mvcc/internal.h"

struct mvcc_hash {
    struct mvcc_store *store;
    struct mvcc_hold hold;
    uint32_t crc;
    int64_t rev;
    int64_t compact_rev;
    struct revset keep; /* only main <= compact_rev; newer records are never tested */
    struct buf key;     /* where collection resumes */
    bool is_compaction;
    /* etcd's full keep set, including revisions above compact_rev, is empty */
    bool is_keep_empty;
    bool has_live_key; /* some key is live at `rev` */
    bool is_collected;
    bool is_attached;
    bool is_running;
    bool is_done;
    _Atomic bool is_canceled;
};

static struct mvcc_hash *hash_create(struct mvcc_store *s, int64_t rev, int64_t compact_rev)
{
    struct mvcc_hash *h = mem_zalloc(sizeof(*h));
    h->store = s;
    h->crc = crc32c(0, "key", 3);
    h->rev = rev;
    h->compact_rev = compact_rev;
    h->is_keep_empty = true;
    h->is_collected = compact_rev < 0; /* no record will be tested against the set */
    mvcc_hold_add(s, &h->hold, rev);
    s->unattached_hashes++;
    return h;
}

static const struct mvcc_hash_value *cache_find(const struct mvcc_store *s, int64_t rev)
{
    for (size_t i = 0; i < s->hashes_len; i++) {
        if (s->hashes[i].rev == rev) {
            return &s->hashes[i];
        }
    }
    return NULL;
}

int mvcc_hash_begin(struct mvcc_store *s, int64_t rev, struct mvcc_hash_value *cached,
                    struct mvcc_hash **out)
{
    const struct mvcc_hash_value *known = cached != NULL ? cache_find(s, rev) : NULL;
    assert_thread(THREAD_MAIN);
    if (known != NULL) {
        *cached = *known;
        return 1;
    }
    if (rev > 0 && rev < s->compact_rev) {
        return ERR_RPC_COMPACTED;
    }
    if (rev > s->current_rev) {
        return ERR_RPC_FUTURE_REV;
    }
    *out = hash_create(s, rev == 0 ? s->current_rev : rev, s->compact_rev);
    return 0;
}

void mvcc_hash_assume_compaction(struct mvcc_hash *h, int64_t compact_rev)
{
    ensure(h->key.len == 0 && !h->is_running);
    if (compact_rev > 0 && compact_rev > h->compact_rev) {
        h->compact_rev = compact_rev;
        h->is_collected = false;
    }
}

struct mvcc_hash *mvcc_compact_hash_begin(struct mvcc_store *s)
{
    ensure(mvcc_compact_state(s) == MVCC_COMPACT_HASH);
    struct mvcc_hash *h = hash_create(s, s->compaction.target, s->compaction.prev);
    h->is_compaction = true;
    return h;
}

bool mvcc_compact_hash_is_pending(const struct mvcc_store *s, int64_t rev)
{
    const struct mvcc_compaction *c = &s->compaction;
    return rev > 0 && ((rev == c->target && c->needs_hash) || rev == c->next);
}

void mvcc_hash_cancel(struct mvcc_hash *h)
{
    atomic_store(&h->is_canceled, true);
}

/* Adds a key's revision to the keep set.
 *
 * etcd skips records outside the keep set. If the set is empty, it hashes all records, including
 * those that a running compaction has not removed yet. Cairn always hashes what a finished
 * compaction leaves: while the set is empty, it collects the revisions that were live at
 * compact_rev instead. */
static void key_collect(struct mvcc_hash *h, const struct keyview *key)
{
    struct keyrev rev;
    bool any = false;
    ensure(!h->is_collected);
    bool is_kept = keyview_keep_rev(key, h->rev, &rev, &any);
    h->has_live_key = h->has_live_key || is_kept;
    if (h->is_keep_empty && (is_kept || (any && h->is_compaction))) {
        h->is_keep_empty = false;
        revset_deinit(&h->keep);
    }
    if (h->is_keep_empty) {
        is_kept = keyview_keep_rev(key, h->compact_rev, &rev, &any);
    }
    if (is_kept && rev.main <= h->compact_rev) {
        revset_add(&h->keep, rev.main, keyrev_sub(&rev));
    }
}

int mvcc_hash_collect(struct mvcc_hash *h, size_t keys_max)
{
    ensure(!h->is_running);
    if (h->is_collected) {
        return 0;
    }
    const struct keyindex *x = &h->store->index;
    struct keyindex_pos pos;
    (void)keyindex_seek(x, buf_slice(&h->key), &pos);
    for (size_t i = 0; pos.is_found; i++) {
        if (i == keys_max) {
            keyview_copy_key(&pos.view, &h->key);
            return ERR_AGAIN;
        }
        key_collect(h, &pos.view);
        (void)keyindex_next(x, &pos);
    }
    h->is_collected = true;
    return 0;
}

void mvcc_hash_attach(struct mvcc_hash *h)
{
    ensure(!h->is_attached);
    ensure(h->store->unattached_hashes > 0);
    h->is_attached = true;
    h->store->unattached_hashes--;
}

/* Hashes the next record unless it is compacted. Returns ERR_END if it is above the hash's
 * revision, or ERR_MALFORMED for an invalid revision key. */
static int record_add(struct mvcc_hash *h, struct slice key, struct slice value)
{
    struct backend_rev rev;
    int err = backend_rev_decode(key, &rev);
    if (err != 0) {
        return err;
    }
    if (rev.main > h->rev) {
        return ERR_END;
    }
    bool is_skipped = (rev.main <= h->compact_rev && !revset_has(&h->keep, rev.main, rev.sub)) ||
                      (rev.main == h->compact_rev && rev.is_tombstone);
    if (!is_skipped) {
        h->crc = crc32c(h->crc, key.data, key.len);
        h->crc = crc32c(h->crc, value.data, value.len);
    }
    return 0;
}

int mvcc_hash_run(struct mvcc_hash *h, const struct mvcc_source *records, size_t records_max)
{
    ensure(!h->is_done);
    ensure(h->is_collected);
    h->is_running = true;
    if (atomic_load(&h->is_canceled)) {
        return ERR_CLOSED;
    }
    for (size_t i = 0; i < records_max; i++) {
        struct slice key;
        struct slice value;
        int err = records->next(records->arg, &key, &value);
        if (err == 0) {
            err = record_add(h, key, value);
        }
        if (err == ERR_END) {
            h->is_done = true;
            return 0;
        }
        if (err != 0) {
            return err;
        }
    }
    return ERR_AGAIN;
}

struct mvcc_hash_value mvcc_hash_result(const struct mvcc_hash *h)
{
    return (struct mvcc_hash_value){.hash = h->crc,
                                    .compact_rev = h->compact_rev,
                                    .rev = h->rev,
                                    .depends_on_compaction =
                                        h->compact_rev > 0 && !h->has_live_key};
}

void mvcc_hashes_add(struct mvcc_store *s, struct mvcc_hash_value value)
{
    size_t at = s->hashes_len;
    ensure(s->hashes_len <= MVCC_HASHES_MAX);
    while (at > 0 && s->hashes[at - 1].rev > value.rev) {
        at--;
    }
    if (s->hashes_len == MVCC_HASHES_MAX) {
        if (at == 0) {
            return;
        }
        memmove(&s->hashes[0], &s->hashes[1], (at - 1) * sizeof(s->hashes[0]));
        s->hashes[at - 1] = value;
        return;
    }
    memmove(&s->hashes[at + 1], &s->hashes[at], (s->hashes_len - at) * sizeof(s->hashes[0]));
    s->hashes[at] = value;
    s->hashes_len++;
}

size_t mvcc_hash_list_cached(const struct mvcc_store *s,
                             struct mvcc_hash_value out[MVCC_HASHES_MAX])
{
    ensure(s->hashes_len <= MVCC_HASHES_MAX);
    memcpy(out, s->hashes, s->hashes_len * sizeof(s->hashes[0]));
    return s->hashes_len;
}

void mvcc_compact_hash_skip(struct mvcc_store *s)
{
    ensure(s->compaction.target >= 0 || !s->compaction.needs_hash);
    s->compaction.needs_hash = false;
}

void mvcc_hash_end(struct mvcc_hash *h, bool is_ok)
{
    struct mvcc_store *s = h->store;
    if (!h->is_attached) {
        ensure(s->unattached_hashes > 0);
        s->unattached_hashes--;
    }
    mvcc_hold_remove(&h->hold);
    if (h->is_compaction && s->compaction.target == h->rev) {
        s->compaction.needs_hash = false;
        if (is_ok && h->is_done) {
            mvcc_hashes_add(s, mvcc_hash_result(h));
        }
    }
    revset_deinit(&h->keep);
    buf_deinit(&h->key);
    mem_free(h);
}
