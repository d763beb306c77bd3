/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/plan_send: carrying a plan out: stored bytes behind tag and length, nothing is encoded
 * again.
 *
 * Problem     A sink takes as many bytes as its window has, and the next record may be on the disk
 *             only.
 * Design      The plan stands at a byte of an item, so any sink size goes. When the next record is
 *             not in memory a slice is cut: the bytes of the next items at their final places,
 *             what is warm copied at once, what is cold left as holes for a work thread.
 * Invariants  N1 what is sent is as long as body_bytes said, or it ends with ERR_CORRUPT. N2 a
 *             slice is given out when it has no hole left.
 */
#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/lane.h"
#include "base/limits.h"
#include "mvcc/store.h"

enum { TAG_KVS = 0x12, TAG_MORE = 0x18, TAG_COUNT = 0x20 };
enum { ITEM_HEAD_MAX = 1 + VARINT_BYTES_MAX, ITEMS_MIN = 16, SLICE_ITEMS_MAX = 65536 };
enum { AHEAD_ITEMS = 2, AHEAD_BYTES = 1088 }; /* in a longer value the CPU looks ahead by itself */

/* ---- items ---- */

void plan_items_add(struct mvcc_plan *plan, struct mvcc_item item)
{
    ensure(plan->items != &plan->inline_item);
    ARRAY_ROOM(plan->items, plan->items_len, plan->items_cap, ITEMS_MIN);
    plan->items[plan->items_len++] = item;
}

static struct wire_kv key_kv(struct slice key, const struct keyrec_state *s, int64_t lease)
{
    return (struct wire_kv){key, s->create_rev, s->main, s->version, SLICE_NULL, lease};
}

size_t plan_kv_size(struct slice key, const struct keyrec_state *state)
{
    struct wire_kv kv = key_kv(key, state, 0);
    return wire_kv_size(&kv);
}

size_t plan_kv_append(struct buf *out, struct slice key, const struct keyrec_state *state,
                      int64_t lease)
{
    struct wire_kv kv = key_kv(key, state, lease);
    size_t len = wire_kv_size(&kv);
    ensure(len <= UINT32_MAX);
    wire_kv_encode(&kv, buf_extend(out, len));
    return len;
}

static size_t item_head(const struct mvcc_item *item, uint8_t out[ITEM_HEAD_MAX])
{
    out[0] = TAG_KVS;
    return 1 + varint_put(out + 1, item->len);
}

size_t mvcc_plan_trailer(const struct mvcc_plan *plan, uint8_t out[MVCC_TRAILER_MAX])
{
    size_t n = 0;
    if (plan->more) {
        out[n++] = TAG_MORE;
        out[n++] = 1;
    }
    if (plan->count > 0) {
        out[n++] = TAG_COUNT;
        n += varint_put(out + n, (uint64_t)plan->count);
    }
    ensure(n <= MVCC_TRAILER_MAX);
    return n;
}

void plan_totals_set(struct mvcc_plan *plan)
{
    uint8_t trailer[MVCC_TRAILER_MAX];
    ensure(!plan->count_only || plan->kvs_bytes == 0);
    plan->body_bytes = plan->kvs_bytes + mvcc_plan_trailer(plan, trailer);
}

/* ---- sending ---- */

static void sink_put(struct mvcc_sink *sink, const uint8_t *src, size_t len, size_t *offset)
{
    ensure(sink->len <= sink->cap);
    ensure(*offset <= len);
    size_t room = sink->cap - sink->len;
    size_t n = len - *offset < room ? len - *offset : room;
    if (n > 0) {
        memcpy(sink->data + sink->len, src + *offset, n);
    }
    sink->len += n;
    *offset += n;
}

/* The bytes of the item being sent; out_ref is to be released.  warm: what look_ahead has, or NULL. */
static int item_bytes(const struct mvcc_plan *p, const struct mvcc_item *item,
                      struct backend_record *warm, struct value_ref *out_ref)
{
    int err = 0;
    ensure(!p->keys_only || p->kv_at + item->len <= p->kv_bytes.len);
    if (p->keys_only) {
        *out_ref = (struct value_ref){.bytes = {p->kv_bytes.data + p->kv_at, item->len}};
    } else if (warm != NULL && warm->value.data != NULL) {
        *out_ref = (struct value_ref){.bytes = warm->value, .record = *warm};
        *warm = (struct backend_record){0};
    } else {
        err = value_get(p->store, p->values, item->main, item->sub, out_ref);
    }
    if (err == 0 && out_ref->bytes.len != item->len) {
        value_release(out_ref);
        err = ERR_CORRUPT;
    }
    return err;
}

static void item_done(struct mvcc_plan *p)
{
    ensure(p->item_at < p->items_len);
    if (p->keys_only) {
        p->kv_at += p->items[p->item_at].len;
    }
    p->item_at++;
    p->emitted++;
    p->item_offset = 0;
}

static int item_send(struct mvcc_plan *p, struct mvcc_sink *sink, struct backend_record *warm)
{
    ensure(p->item_at < p->items_len);
    const struct mvcc_item *item = &p->items[p->item_at];
    uint8_t head[ITEM_HEAD_MAX];
    size_t head_len = item_head(item, head);
    struct value_ref ref;
    int err = item_bytes(p, item, warm, &ref);
    if (err != 0) {
        return err;
    }
    if (p->item_offset < head_len) {
        sink_put(sink, head, head_len, &p->item_offset);
    }
    if (p->item_offset >= head_len) {
        size_t at = p->item_offset - head_len;
        sink_put(sink, ref.bytes.data, item->len, &at);
        p->item_offset = head_len + at;
    }
    value_release(&ref);
    if (p->item_offset < head_len + item->len) {
        return ERR_AGAIN;
    }
    item_done(p);
    return 0;
}

static bool has_item(struct mvcc_plan *p)
{
    if (p->emitted >= p->item_count || p->emitted >= p->stop_at) {
        return false;
    }
    plan_load(p, 1);
    ensure(p->item_at < p->items_len);
    return true;
}

/* The records of the next items that fit into room, looked up together. */
static size_t look_ahead(const struct mvcc_plan *p, size_t room, struct backend_record *out)
{
    struct backend_rev revs[BOLT_WARM_MAX];
    size_t count = 0, bytes = 0;
    if (p->items_len - p->item_at < 2 || p->keys_only || p->values != NULL) {
        return 0;
    }
    for (size_t i = p->item_at; i < p->items_len && count < BOLT_WARM_MAX && bytes < room; i++) {
        revs[count++] = (struct backend_rev){p->items[i].main, p->items[i].sub, false};
        bytes += p->items[i].len;
    }
    if (count > 0) {
        backend_records_warm(p->store->opts.backend, revs, count, out);
    }
    return count;
}

/* From memory while those before it are copied. */
static void value_fetch(const struct backend_record *warm, size_t count, size_t i)
{
    if (i < count) {
        bytes_fetch(warm[i].value.data, u64_min(warm[i].value.len, AHEAD_BYTES));
    }
}

static int items_send(struct mvcc_plan *p, struct mvcc_sink *sink)
{
    struct backend_record warm[BOLT_WARM_MAX];
    size_t count = look_ahead(p, sink->cap - sink->len, warm);
    int err = count == 0 ? item_send(p, sink, NULL) : 0;
    for (size_t i = 0; i < AHEAD_ITEMS; i++) {
        value_fetch(warm, count, i);
    }
    for (size_t i = 0; i < count; i++) {
        value_fetch(warm, count, i + AHEAD_ITEMS);
        err = err == 0 && has_item(p) ? item_send(p, sink, &warm[i]) : err;
        backend_record_release(&warm[i]);
    }
    return err;
}

int mvcc_plan_next(struct mvcc_plan *plan, struct mvcc_sink *sink)
{
    ensure(plan->is_built);
    ensure(!plan->needs_values);
    while (has_item(plan)) {
        int err = items_send(plan, sink);
        if (err != 0) {
            return err;
        }
    }
    if (plan->is_chunked) {
        return 0;
    }
    uint8_t trailer[MVCC_TRAILER_MAX];
    size_t len = mvcc_plan_trailer(plan, trailer);
    sink_put(sink, trailer, len, &plan->trailer_at);
    return plan->trailer_at < len ? ERR_AGAIN : 0;
}

/* ---- slices ---- */

struct hole {
    int64_t main;
    uint32_t sub;
    uint32_t len;
    size_t at;
};

struct mvcc_slice {
    struct buf bytes;
    struct hole *holes;
    size_t holes_len;
    size_t holes_cap;
    size_t holes_done;
    size_t skip; /* bytes of the first item that were sent before */
};

static void hole_add(struct mvcc_slice *s, const struct mvcc_item *item)
{
    ensure(s->holes_done == 0);
    ARRAY_ROOM(s->holes, s->holes_len, s->holes_cap, ITEMS_MIN);
    s->holes[s->holes_len++] = (struct hole){item->main, item->sub, item->len, s->bytes.len};
    (void)buf_extend(&s->bytes, item->len);
}

static int slice_take(struct mvcc_plan *p, struct mvcc_slice *s)
{
    const struct mvcc_item *item = &p->items[p->item_at];
    uint8_t head[ITEM_HEAD_MAX];
    struct value_ref ref;
    int err = item_bytes(p, item, NULL, &ref);
    ensure(p->item_at < p->items_len);
    if (err != 0 && err != ERR_COLD) {
        return err;
    }
    buf_append(&s->bytes, head, item_head(item, head));
    if (err == ERR_COLD) {
        hole_add(s, item);
    } else {
        buf_append_slice(&s->bytes, ref.bytes);
        value_release(&ref);
    }
    item_done(p);
    return 0;
}

int mvcc_plan_slice(struct mvcc_plan *plan, size_t bytes_max, struct mvcc_slice **out)
{
    ensure(plan->is_built);
    ensure(!plan->needs_values);
    if (!has_item(plan)) {
        return ERR_END;
    }
    struct mvcc_slice *s = mem_zalloc(sizeof(*s));
    s->skip = plan->item_offset;
    size_t count = 0;
    while (count < SLICE_ITEMS_MAX && has_item(plan)) {
        size_t len = (size_t)plan->items[plan->item_at].len + ITEM_HEAD_MAX;
        if (count > 0 && s->bytes.len + len > bytes_max) {
            break;
        }
        int err = slice_take(plan, s);
        if (err != 0) {
            mvcc_slice_destroy(s);
            return err;
        }
        count++;
    }
    *out = s;
    return 0;
}

int mvcc_slice_read(struct mvcc_slice *slice, struct backend_view *view)
{
    ensure_lane(LANE_WORK);
    for (; slice->holes_done < slice->holes_len; slice->holes_done++) {
        const struct hole *h = &slice->holes[slice->holes_done];
        struct backend_record record;
        int err =
            backend_view_record_get(view, (struct backend_rev){h->main, h->sub, false}, &record);
        if (err != 0) {
            return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
        }
        bool is_right = record.value.len == h->len;
        if (is_right && h->len > 0) {
            memcpy(slice->bytes.data + h->at, record.value.data, h->len);
        }
        backend_record_release(&record);
        if (!is_right) {
            return ERR_CORRUPT;
        }
    }
    return 0;
}

struct slice mvcc_slice_bytes(const struct mvcc_slice *slice)
{
    ensure(slice->holes_done == slice->holes_len);
    return slice_skip(buf_slice(&slice->bytes), slice->skip);
}

void mvcc_slice_destroy(struct mvcc_slice *slice)
{
    if (slice != NULL) {
        buf_deinit(&slice->bytes);
        mem_free(slice->holes);
        mem_free(slice);
    }
}

/* ---- RangeStream ---- */

static uint64_t stream_limit_next(uint64_t limit, uint64_t chunk_bytes, uint64_t target)
{
    ensure(limit > 0);
    if (chunk_bytes < target / 2) {
        limit *= 2;
    } else if (chunk_bytes > target * 2) {
        limit /= 2;
    }
    limit = limit < 1 ? 1 : limit;
    return limit > MVCC_STREAM_ITEMS_MAX ? MVCC_STREAM_ITEMS_MAX : limit;
}

void mvcc_plan_chunk(struct mvcc_plan *plan, uint64_t max_request_bytes, struct mvcc_chunk *out)
{
    ensure(plan->is_built);
    ensure(!plan->needs_values);
    ensure(plan->item_offset == 0);
    uint64_t left = plan->item_count - plan->emitted;
    uint64_t count = left < plan->stream_limit ? left : plan->stream_limit;
    plan_load(plan, count);
    ensure(plan->items_len - plan->item_at >= count);
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < count; i++) {
        const struct mvcc_item *item = &plan->items[plan->item_at + i];
        bytes += 1 + varint_len(item->len) + item->len;
    }
    plan->is_chunked = true;
    plan->stop_at = plan->emitted + count;
    plan->stream_limit = stream_limit_next(plan->stream_limit, bytes, max_request_bytes);
    *out = (struct mvcc_chunk){count, bytes, count == left};
}

struct backend *mvcc_plan_backend(const struct mvcc_plan *plan)
{
    return plan->store->opts.backend;
}
