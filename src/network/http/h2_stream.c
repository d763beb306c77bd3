/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP/2 streams: lookup by ID, lifecycle, operations for their owners, and the body sink.
 */
#include <string.h>

#include "base/err.h"
#include "http/h2_internal.h"

/* ---- lookup by ID ---- */

/* IDs are ascending, so binary search works, and a peer cannot choose IDs that make it slow. New
 * IDs and the oldest stream are the common cases and return early. */
static struct h2_slot *slot_of(const struct h2_session *s, int32_t id)
{
    uint32_t lo = s->slot_first, hi = s->slot_len;
    if (id > s->last_id) {
        return NULL;
    }
    while (lo < hi && s->slots[lo].id < id) {
        uint32_t mid = lo + (hi - lo) / 2;
        if (s->slots[mid].id < id) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo < s->slot_len && s->slots[lo].id == id ? &s->slots[lo] : NULL;
}

struct h2_stream *h2_stream_find(struct h2_session *s, int32_t id)
{
    if (s->last != NULL && s->last->id == id) {
        return s->last;
    }
    const struct h2_slot *slot = slot_of(s, id);
    s->last = slot == NULL ? s->last : slot->stream;
    return slot == NULL ? NULL : slot->stream;
}

/* Makes space for one more slot by compacting the array. Also doubles it if more than half is in
 * use. */
static void slots_reserve(struct h2_session *s)
{
    uint32_t live = 0, total = s->slot_len - s->slot_first;
    if (s->slot_len < s->slot_cap) {
        return;
    }
    if (total - s->slot_holes > s->slot_cap / 2 || s->slot_cap == 0) {
        s->slot_cap = s->slot_cap == 0 ? 8 : s->slot_cap * 2;
        s->slots = mem_realloc_array(s->slots, s->slot_cap, sizeof(s->slots[0]));
    }
    for (uint32_t i = s->slot_first; i < s->slot_len; i++) {
        if (s->slots[i].stream != NULL) {
            s->slots[live++] = s->slots[i];
        }
    }
    s->slot_first = s->slot_holes = 0;
    s->slot_len = live;
}

static void slot_add(struct h2_session *s, struct h2_stream *st)
{
    slots_reserve(s);
    ensure(s->slot_len == s->slot_first || s->slots[s->slot_len - 1].id < st->id);
    s->slots[s->slot_len++] = (struct h2_slot){st->id, st};
}

static void slot_remove(struct h2_session *s, int32_t id)
{
    struct h2_slot *slot = slot_of(s, id);
    ensure(slot != NULL && slot->stream != NULL);
    slot->stream = NULL;
    s->slot_holes++;
    while (s->slot_first < s->slot_len && s->slots[s->slot_first].stream == NULL) {
        s->slot_first++;
        s->slot_holes--;
    }
    while (s->slot_first < s->slot_len && s->slots[s->slot_len - 1].stream == NULL) {
        s->slot_len--;
        s->slot_holes--;
    }
    if (s->slot_first == s->slot_len) {
        s->slot_first = s->slot_len = 0;
    }
}

/* ---- lifecycle ---- */

struct h2_stream *h2_stream_create(struct h2_session *s, int32_t id)
{
    struct h2_stream *st = pool_zalloc(s->pool, sizeof(*st));
    if (st == NULL) {
        return NULL;
    }
    st->session = s;
    list_node_init(&st->queue_node);
    list_push_back(&s->streams, &st->node);
    s->stream_count++;
    if (id != 0) {
        h2_stream_assign_id(st, id);
    }
    return st;
}

void h2_stream_assign_id(struct h2_stream *st, int32_t id)
{
    struct h2_session *s = st->session;
    st->id = id;
    s->last_id = id;
    s->opened++;
    slot_add(s, st);
}

void h2_stream_close(struct h2_stream *st, uint32_t code)
{
    struct h2_session *s = st->session;
    if (st->ops != NULL) {
        st->ops->on_close(st->user, st, code);
    }
    if (s->last == st) {
        s->last = NULL;
    }
    if (s->block_stream == st) {
        s->block_stream = NULL;
    }
    if (st->id != 0) {
        slot_remove(s, st->id);
        s->opened--;
    }
    list_remove(&st->node);
    list_remove(&st->queue_node);
    ensure(s->stream_count > 0);
    s->stream_count--;
    client_quota_release(s->quota, CLIENT_QUOTA_STREAMS, 1);
    pool_free(s->pool, st->request);
    pool_free(s->pool, st);
}

void h2_stream_set_ops(struct h2_stream *st, const struct h2_stream_ops *ops, void *user)
{
    st->ops = ops;
    st->user = user;
}

void h2_stream_replay_header(struct h2_stream *st, struct slice name, struct slice value)
{
    st->ops->on_header(st->user, st, name, value);
}

void h2_stream_replay_headers_end(struct h2_stream *st, bool is_end)
{
    st->ops->on_headers_end(st->user, st, is_end);
}

/* ---- operations ---- */

void h2_stream_make_ready(struct h2_stream *st)
{
    struct h2_session *s = st->session;
    ensure(!list_node_is_linked(&st->queue_node));
    st->is_blocked = h2_stream_send_window(st) <= 0;
    list_push_back(st->is_blocked ? &s->blocked : &s->ready, &st->queue_node);
}

int64_t h2_stream_send_window(const struct h2_stream *st)
{
    return st->session->peer_window + st->send_delta;
}

void h2_stream_mark_end_sent(struct h2_stream *st)
{
    st->has_sent_end = true;
    list_remove(&st->queue_node);
    list_push_back(&st->session->closing, &st->queue_node);
}

int h2_stream_respond(struct h2_stream *st, const struct h2_header *headers, size_t count,
                      bool has_body)
{
    struct h2_session *s = st->session;
    if (st->is_resetting || s->is_terminated) {
        return 0; /* dropped; on_close follows */
    }
    if (st->has_sent_headers) {
        return ERR_EXISTS;
    }
    st->has_sent_headers = true;
    h2_put_headers(s, st->id, headers, count, !has_body);
    if (has_body) {
        h2_stream_make_ready(st);
    } else {
        h2_stream_mark_end_sent(st);
    }
    return 0;
}

int h2_stream_trailers(struct h2_stream *st, const struct h2_header *headers, size_t count)
{
    struct h2_session *s = st->session;
    if (st->is_resetting || s->is_terminated) {
        return 0;
    }
    if (st->has_sent_end) {
        return ERR_EXISTS;
    }
    h2_put_headers(s, st->id, headers, count, true);
    st->has_trailers = true;
    if (s->pulled != st) { /* otherwise pull_one does this after the current frame */
        h2_stream_mark_end_sent(st);
    }
    return 0;
}

void h2_stream_resume(struct h2_stream *st)
{
    if (st->is_idle && !st->is_resetting && !st->has_sent_end) {
        st->is_idle = false;
        h2_stream_make_ready(st);
    }
}

void h2_stream_reset(struct h2_stream *st, uint32_t code)
{
    struct h2_session *s = st->session;
    if (st->is_resetting) {
        return;
    }
    st->is_resetting = true;
    st->close_code = code;
    if (st->id != 0 && !s->is_terminated) {
        h2_put_reset(s, st->id, code);
    }
    list_remove(&st->queue_node);
    list_push_back(&s->closing, &st->queue_node);
}

void h2_stream_consume(struct h2_stream *st, size_t n)
{
    struct h2_session *s = st->session;
    if (st->is_ended || st->is_resetting || s->is_terminated) {
        return;
    }
    st->consumed += (uint32_t)n;
    if (st->consumed > 0 && st->consumed >= s->stream_window / 2) {
        h2_put_u32(s, H2_WINDOW_UPDATE, st->id, st->consumed);
        st->recv_delta += st->consumed;
        st->consumed = 0;
    }
}

/* ---- sink ---- */

uint8_t *h2_sink_reserve(struct h2_sink *s, size_t n)
{
    ensure(n <= s->max);
    s->max -= n;
    s->used += n;
    return http_out_reserve(s->out, n);
}

void h2_sink_shrink(struct h2_sink *s, size_t n)
{
    ensure(n <= s->used);
    s->max += n;
    s->used -= n;
    http_out_shrink(s->out, n);
}

void h2_sink_append(struct h2_sink *s, struct slice b)
{
    if (b.len > 0) {
        memcpy(h2_sink_reserve(s, b.len), b.data, b.len);
    }
}

void h2_sink_append_ref(struct h2_sink *s, struct slice b, struct rcbuf *owner)
{
    ensure(b.len <= s->max);
    s->max -= b.len;
    s->used += b.len;
    http_out_append_ref(s->out, b, owner);
}
