/* SPDX-License-Identifier: Apache-2.0
 *
 * Pre-encoded blocks of events for large history chunks.
 *
 * One delete may produce a million events, and a revision is never split. Matching and encoding
 * them for each watcher would block the main thread for a second. The job that reads a large chunk
 * therefore also encodes it in blocks of BLOCK_EVENTS and records each block's key range. A watcher
 * receives or skips whole blocks, and single events are checked only where a block matches partly.
 * Watchers that need prev_kv or individual events cannot receive blocks.
 */
#include "mvcc/watch_internal.h"

enum { BLOCK_EVENTS = 256 };

void watch_blocks_clear(struct watch_chunk *c)
{
    for (size_t i = 0; i < c->block_count; i++) {
        rcbuf_unref(c->blocks[i].plain);
    }
    mem_free(c->blocks);
    c->blocks = NULL;
    c->block_count = 0;
}

static void block_include(struct watch_block *b, const struct watch_event *e)
{
    b->min_key = slice_compare(e->key, b->min_key) < 0 ? e->key : b->min_key;
    b->max_key = slice_compare(e->key, b->max_key) > 0 ? e->key : b->max_key;
    b->has_deletes = b->has_deletes || e->rev.is_tombstone;
    b->has_puts = b->has_puts || !e->rev.is_tombstone;
}

void watch_blocks_make(struct watch_chunk *c)
{
    ensure(c->block_count == 0);
    struct buf encoded = BUF_INIT;
    size_t count = (c->events.len + BLOCK_EVENTS - 1) / BLOCK_EVENTS;
    c->blocks = mem_alloc_array(count, sizeof(*c->blocks));
    for (size_t from = 0; from < c->events.len; from += BLOCK_EVENTS) {
        size_t to = from + BLOCK_EVENTS < c->events.len ? from + BLOCK_EVENTS : c->events.len;
        struct slice key = c->events.items[from].key;
        struct watch_block b = {
            .from = (uint32_t)from, .to = (uint32_t)to, .min_key = key, .max_key = key};
        buf_clear(&encoded);
        for (size_t i = from; i < to; i++) {
            struct rcbuf *one = watch_event_plain(&c->events.items[i]);
            buf_append_slice(&encoded, rcbuf_slice(one));
            rcbuf_unref(one);
            block_include(&b, &c->events.items[i]);
        }
        b.plain = rcbuf_from(buf_slice(&encoded));
        c->blocks[c->block_count++] = b;
    }
    ensure(c->block_count == count);
    buf_deinit(&encoded);
}

enum watch_cover watch_block_cover(const struct watch_chunk *c, const struct watch_block *b,
                                   const struct watcher *w)
{
    /* the first event is the oldest */
    bool has_started = w->next_rev <= c->events.items[b->from].rev.main;
    ensure(b->from < b->to);
    if (watch_interval_is_disjoint(w->interval, b->min_key, b->max_key)) {
        return WATCH_COVERS_NONE;
    }
    bool matches_all = watch_interval_contains(w->interval, b->min_key) &&
                       watch_interval_contains(w->interval, b->max_key) &&
                       !(b->has_puts && w->no_put) && !(b->has_deletes && w->no_delete);
    return matches_all && has_started && w->accepts_blocks && !w->wants_prev ? WATCH_COVERS_ALL
                                                                             : WATCH_COVERS_SOME;
}
