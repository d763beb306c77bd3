/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies the state of a read tx, either byte for byte (storage-formats 1.9) or rewritten without
 * free pages (storage-formats 7.4).
 */
#include "base/thread_role.h"
#include "bolt/internal.h"
#include "bolt/pager.h"

enum { COPY_CHUNK_BYTES = 1 << 20 };

/* ---- byte copy ---- */

/* Generates bytes [off, off + len) of meta page `id` for the copy. */
static void copy_meta(struct bolt_tx *tx, uint64_t id, uint64_t off, uint8_t *dst, size_t len)
{
    uint8_t page[META_EXT_BYTES] = {0};
    struct meta m = tx->meta;
    ensure(id < 2);
    ensure(off + len <= tx->db->page_size);
    /* Meta page 0 gets txid T and meta page 1 gets T-1. Both describe the same state. */
    m.txid -= m.txid > 0 ? id : 0;
    meta_encode(&m, id, page);
    meta_ext_encode(&m.ext, page);
    memset(dst, 0, len);
    if (off < sizeof(page)) {
        size_t n = sizeof(page) - (size_t)off;
        memcpy(dst, page + off, n < len ? n : len);
    }
}

int bolt_copy_read(struct bolt_tx *tx, uint64_t off, void *dst, size_t len)
{
    ensure(!tx->is_writable);
    ensure(off + len <= bolt_tx_size_bytes(tx));
    uint64_t page_size = tx->db->page_size;
    uint8_t *p = dst;
    while (len > 0 && off < 2 * page_size) {
        uint64_t id = off / page_size;
        uint64_t in_page = off % page_size;
        size_t n = (size_t)(page_size - in_page) < len ? (size_t)(page_size - in_page) : len;
        copy_meta(tx, id, in_page, p, n);
        p += n;
        off += n;
        len -= n;
    }
    if (len == 0) {
        return 0;
    }
    int err = pager_read_bytes(tx->db, p, len, off);
    if (err != 0) {
        return db_report(tx->db, tx, err, "reading %zu bytes at offset %llu: %s", len,
                         (unsigned long long)off, err_text(err));
    }
    return 0;
}

int bolt_copy_read_verified(struct bolt_tx *tx, struct bolt_scrub *progress, uint64_t off,
                            void *dst, size_t len)
{
    bool is_last = off + len == bolt_tx_size_bytes(tx);
    int err = bolt_copy_read(tx, off, dst, len);
    if (err != 0 || progress->is_complete) {
        return err;
    }
    progress->is_for_copy = progress->uses_page_cache = true;
    err = bolt_scrub_step(tx, progress, is_last ? UINT64_MAX : len);
    ensure(err != 0 || !is_last);
    progress->is_complete = err == ERR_END;
    return err == ERR_END ? 0 : err;
}

/* ---- compacting copy ---- */

struct compact {
    struct bolt_tx *src;
    struct bolt_db *dst_db;
    struct bolt_tx *dst;
    uint32_t pairs_max;
    uint32_t pairs;
    size_t bytes;
    /* names of the enclosing buckets; cursors keep their bytes */
    struct slice path[BOLT_NEST_MAX];
    unsigned depth;
};

static int open_path(struct compact *c, struct bolt_bucket **out)
{
    struct bolt_bucket *b = NULL;
    ensure(c->depth <= BOLT_NEST_MAX);
    for (unsigned i = 0; i < c->depth; i++) {
        int err = bolt_bucket_open(c->dst, b, 0, c->path[i], &b);
        if (err != 0) {
            return err;
        }
        bolt_bucket_pack(b);
    }
    *out = b;
    return 0;
}

static int begin_dst(struct compact *c)
{
    ensure(c->dst == NULL);
    c->pairs = 0;
    c->bytes = 0;
    return bolt_tx_begin(c->dst_db, true, &c->dst);
}

/* Commits and begins a new tx if a limit is reached, and reopens the current bucket in *b. */
static int commit_maybe(struct compact *c, struct bolt_bucket **b)
{
    ensure(c->dst != NULL);
    if (c->pairs < c->pairs_max && c->bytes < BOLT_COMPACT_BYTES) {
        return 0;
    }
    struct bolt_tx *full = c->dst;
    c->dst = NULL;
    int err = bolt_tx_commit(full);
    if (err == 0) {
        err = begin_dst(c);
    }
    if (err != 0) {
        return err;
    }
    return open_path(c, b);
}

static int copy_bucket(struct compact *c, struct bolt_bucket *src);

static int copy_child(struct compact *c, struct bolt_bucket *src, struct bolt_bucket *dst,
                      struct slice name)
{
    struct bolt_bucket *from, *to;
    ensure(c->dst != NULL);
    if (c->depth == BOLT_NEST_MAX) {
        return ERR_LIMIT;
    }
    int err = bolt_bucket_open(c->src, src, BOLT_READ_SCAN, name, &from);
    if (err == 0) {
        err = bolt_bucket_create(c->dst, dst, name, &to);
    }
    if (err == 0 && bolt_bucket_sequence(from) != 0) {
        err = bolt_bucket_sequence_set(to, bolt_bucket_sequence(from));
    }
    if (err == 0) {
        c->path[c->depth++] = name;
        err = copy_bucket(c, from);
        c->depth--;
    }
    return err;
}

/* Copies all items of `src` (NULL: the root) into the bucket at c->path. */
static int copy_bucket(struct compact *c, struct bolt_bucket *src)
{
    struct bolt_cursor cur;
    struct bolt_item item;
    struct bolt_bucket *dst;
    bolt_cursor_init(&cur, c->src, src, BOLT_READ_SCAN);
    int err = open_path(c, &dst);
    int move = err;
    if (move == 0) {
        move = bolt_cursor_first(&cur, &item);
    }
    while (move == 0) {
        if (item.is_bucket) {
            err = copy_child(c, src, dst, item.key);
            if (err == 0) {
                err = open_path(c, &dst); /* the nested copy may have committed */
            }
        } else if (dst == NULL) {
            err = db_report(c->src->db, c->src, ERR_CORRUPT,
                            "the root bucket contains a key that is not a bucket");
        } else {
            err = bolt_bucket_put(dst, item.key, item.value);
            c->pairs++;
            c->bytes += item.key.len + item.value.len;
            if (err == 0) {
                err = commit_maybe(c, &dst);
            }
        }
        move = err;
        if (move == 0) {
            move = bolt_cursor_next(&cur, &item);
        }
    }
    bolt_cursor_release(&cur);
    return move == ERR_END ? 0 : move;
}

int bolt_compact_to(struct bolt_tx *src, struct bolt_db *dst, uint32_t pairs_per_commit)
{
    ensure(!src->is_writable);
    ensure(pairs_per_commit > 0);
    struct compact c = {.src = src, .dst_db = dst, .pairs_max = pairs_per_commit};
    int err = begin_dst(&c);
    if (err != 0) {
        return err;
    }
    err = copy_bucket(&c, NULL);
    if (err == 0) {
        /* a partial copy must not remain as the fallback state */
        return bolt_tx_commit_twice(c.dst);
    }
    if (c.dst != NULL) {
        bolt_tx_rollback(c.dst);
    }
    return err;
}
