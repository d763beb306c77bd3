/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes a stored record as an Event message, with or without prev_kv.
 */
#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "mvcc/watch_internal.h"
#include "wire/watch.h"

enum { EVENTS_TAG = WIRE_WATCH_EVENTS << 3 | 2, EVENTS_MIN = 16 };

bool watch_event_add(struct watch_events *es, struct backend_rev rev, struct slice stored)
{
    struct wire_kv kv;
    ensure(rev.main > 0);
    if (wire_kv_decode(stored, &kv) != 0) {
        return false;
    }
    ARRAY_RESERVE(es->items, es->len, es->cap, EVENTS_MIN);
    es->items[es->len++] = (struct watch_event){
        .rev = rev,
        .stored = stored,
        .key = kv.key,
        .is_create = !rev.is_tombstone && kv.create_revision == kv.mod_revision,
    };
    return true;
}

void watch_events_truncate(struct watch_events *es, size_t len)
{
    ensure(len <= es->len);
    for (size_t i = len; i < es->len; i++) {
        rcbuf_unref(es->items[i].plain);
        rcbuf_unref(es->items[i].with_prev);
    }
    es->len = len;
}

void watch_events_clear(struct watch_events *es)
{
    watch_events_truncate(es, 0);
}

void watch_events_deinit(struct watch_events *es)
{
    watch_events_clear(es);
    mem_free(es->items);
    *es = (struct watch_events){.items = NULL};
}

static struct rcbuf *encode(const struct watch_event *e, const struct slice *prev)
{
    struct buf tombstone = BUF_INIT;
    struct slice kv = e->stored;
    if (e->rev.is_tombstone) {
        struct wire_kv k = {.key = e->key, .mod_revision = e->rev.main};
        buf_reserve(&tombstone, wire_kv_size(&k));
        wire_kv_encode(&k, tombstone.data);
        kv = slice_make(tombstone.data, wire_kv_size(&k));
    }
    enum wire_event_type type = e->rev.is_tombstone ? WIRE_EVENT_DELETE : WIRE_EVENT_PUT;
    size_t len = wire_event_size(type, kv.len, prev);
    struct rcbuf *b = rcbuf_create(1 + VARINT_BYTES_MAX + len);
    b->data[0] = EVENTS_TAG;
    size_t header_len = 1 + varint_put(b->data + 1, len);
    wire_event_encode(type, kv, prev, b->data + header_len);
    b->len = header_len + len;
    ensure(b->len <= b->cap);
    buf_deinit(&tombstone);
    return b;
}

struct rcbuf *watch_event_plain(const struct watch_event *e)
{
    return encode(e, NULL);
}

bool watch_event_needs_prev(const struct mvcc_store *s, struct watch_event *e)
{
    struct keystate state;
    int64_t at = e->rev.main - 1;
    if (e->prev_state == WATCH_PREV_UNKNOWN) {
        e->prev_state = WATCH_PREV_NONE;
        if (!e->is_create && at >= s->compact_rev && keyindex_get(&s->index, e->key, at, &state)) {
            e->prev_rev = (struct backend_rev){state.main, state.sub, false};
            e->prev_len = state.len;
            e->prev_state = WATCH_PREV_LOCATED;
        }
    }
    return e->prev_state == WATCH_PREV_LOCATED && e->with_prev == NULL;
}

int watch_event_set_prev(struct watch_event *e, int err, struct backend_record *record)
{
    ensure(e->with_prev == NULL);
    if (err == ERR_NOT_FOUND) {
        /* The previous value was compacted after the event was read. */
        e->prev_state = WATCH_PREV_NONE;
        return 0;
    }
    if (err == 0) {
        e->with_prev = encode(e, &record->value);
        backend_record_release(record);
    }
    return err;
}

int watch_event_encoded(const struct mvcc_store *s, struct watch_event *e, bool wants_prev,
                        struct rcbuf **out)
{
    if (wants_prev && watch_event_needs_prev(s, e)) {
        struct backend_record record;
        int err = watch_event_set_prev(e, backend_record_get(s->opts.backend, e->prev_rev, &record),
                                       &record);
        if (err != 0) {
            return err;
        }
    }
    if (wants_prev && e->with_prev != NULL) {
        *out = e->with_prev;
        return 0;
    }
    if (e->plain == NULL) {
        e->plain = encode(e, NULL);
    }
    ensure(e->plain != NULL);
    *out = e->plain;
    return 0;
}
