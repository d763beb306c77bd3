/* SPDX-License-Identifier: Apache-2.0
 *
 * Serializes a range plan by copying stored records into the response, without re-encoding.
 *
 * The plan tracks a byte offset within the current item, so a sink may have any size. If the next
 * record is not cached, the caller takes a fragment: the next items at their final offsets, with
 * values from memory copied in and gaps left for the worker pool to fill.
 *
 * Invariants:
 * - N1: the output is exactly body_bytes long, or sending fails with ERR_CORRUPT.
 * - N2: a fragment's bytes are returned only after all gaps are filled.
 */
#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "mvcc/internal.h"

enum { TAG_KVS = 0x12, TAG_PREV_KVS = 0x1a, TAG_MORE = 0x18, TAG_COUNT = 0x20 };
enum { ITEM_HEADER_MAX = 1 + VARINT_BYTES_MAX, ITEMS_MIN = 16, FRAGMENT_ITEMS_MAX = 65536 };
/* the hardware prefetcher handles the rest of a longer value */
enum { PREFETCH_ITEMS = 2, PREFETCH_BYTES = 1088 };

/* ---- items ---- */

void mvcc_plan_items_add(struct mvcc_plan *plan, struct mvcc_item item)
{
    ensure(plan->items != &plan->inline_item);
    ARRAY_RESERVE(plan->items, plan->items_len, plan->items_cap, ITEMS_MIN);
    plan->items[plan->items_len++] = item;
    plan->loaded++;
}

uint32_t mvcc_plan_kv_append(struct mvcc_plan *plan, struct wire_kv kv)
{
    size_t len = wire_kv_size(&kv);
    wire_kv_encode(&kv, buf_extend(&plan->kv_bytes, len));
    return (uint32_t)len;
}

static bool is_literal(const struct mvcc_item *item)
{
    return item->main == 0;
}

/* Returns true if the item's bytes are in kv_bytes. */
static bool is_buffered(const struct mvcc_plan *p, const struct mvcc_item *item)
{
    return p->keys_only || is_literal(item);
}

static size_t item_header(const struct mvcc_plan *p, const struct mvcc_item *item,
                          uint8_t out[ITEM_HEADER_MAX])
{
    if (is_literal(item)) {
        return 0;
    }
    out[0] = p->is_prev_kvs ? TAG_PREV_KVS : TAG_KVS;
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

void mvcc_plan_totals_set(struct mvcc_plan *plan)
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
    size_t capacity = sink->cap - sink->len;
    size_t n = len - *offset < capacity ? len - *offset : capacity;
    if (n > 0) {
        memcpy(sink->data + sink->len, src + *offset, n);
    }
    sink->len += n;
    *offset += n;
}

/* Returns the bytes of the current item; release *out_ref afterwards. `cached` is the record from
 * lookup_batch, or NULL. */
static int item_bytes(const struct mvcc_plan *p, const struct mvcc_item *item,
                      struct backend_record *cached, struct backend_record *out_ref)
{
    int err = 0;
    if (is_buffered(p, item)) {
        ensure(p->kv_at + item->len <= p->kv_bytes.len);
        *out_ref = (struct backend_record){.value = {p->kv_bytes.data + p->kv_at, item->len}};
    } else if (cached != NULL && cached->value.data != NULL) {
        *out_ref = *cached;
        *cached = (struct backend_record){0};
    } else {
        err = mvcc_record_get(p->store, *item, out_ref);
    }
    if (err == 0 && out_ref->value.len != item->len) {
        backend_record_release(out_ref);
        err = ERR_CORRUPT;
    }
    return err;
}

static void item_done(struct mvcc_plan *p)
{
    ensure(p->item_at < p->items_len);
    const struct mvcc_item *item = &p->items[p->item_at];
    if (is_buffered(p, item)) {
        p->kv_at += item->len;
        p->is_prev_kvs = is_literal(item) && item->sub != 0;
    }
    p->item_at++;
    p->emitted++;
    p->item_offset = 0;
}

static int item_send(struct mvcc_plan *p, struct mvcc_sink *sink, struct backend_record *cached)
{
    ensure(p->item_at < p->items_len);
    const struct mvcc_item *item = &p->items[p->item_at];
    uint8_t header[ITEM_HEADER_MAX];
    size_t header_len = item_header(p, item, header);
    struct backend_record ref;
    int err = item_bytes(p, item, cached, &ref);
    if (err != 0) {
        return err;
    }
    if (p->item_offset < header_len) {
        sink_put(sink, header, header_len, &p->item_offset);
    }
    if (p->item_offset >= header_len) {
        size_t at = p->item_offset - header_len;
        sink_put(sink, ref.value.data, item->len, &at);
        p->item_offset = header_len + at;
    }
    backend_record_release(&ref);
    if (p->item_offset < header_len + item->len) {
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
    mvcc_plan_load(p, 1);
    ensure(p->item_at < p->items_len);
    return true;
}

struct mvcc_item mvcc_plan_take_item(struct mvcc_plan *plan)
{
    ensure(has_item(plan));
    struct mvcc_item item = plan->items[plan->item_at];
    item_done(plan);
    return item;
}

/* Looks up the records of the next items that fit into `capacity` bytes, as one batch. */
static size_t lookup_batch(const struct mvcc_plan *p, size_t capacity, struct backend_record *out)
{
    struct backend_rev revs[BOLT_MULTI_GET_MAX];
    size_t count = 0, bytes = 0;
    if (p->items_len - p->item_at < 2 || p->keys_only || p->store->offline_records != NULL) {
        return 0;
    }
    for (size_t i = p->item_at; i < p->items_len && count < BOLT_MULTI_GET_MAX &&
                                bytes < capacity && !is_literal(&p->items[i]);
         i++) {
        revs[count++] = (struct backend_rev){p->items[i].main, p->items[i].sub, false};
        bytes += p->items[i].len;
    }
    if (count > 0) {
        backend_record_multi_get(p->store->opts.backend, revs, count, out);
    }
    return count;
}

/* Prefetches value i into the CPU cache while earlier ones are copied. */
static void value_prefetch(const struct backend_record *cached, size_t count, size_t i)
{
    if (i < count) {
        bytes_prefetch(cached[i].value.data, u64_min(cached[i].value.len, PREFETCH_BYTES));
    }
}

static int items_send(struct mvcc_plan *p, struct mvcc_sink *sink)
{
    struct backend_record cached[BOLT_MULTI_GET_MAX];
    size_t count = lookup_batch(p, sink->cap - sink->len, cached);
    int err = count == 0 ? item_send(p, sink, NULL) : 0;
    for (size_t i = 0; i < PREFETCH_ITEMS; i++) {
        value_prefetch(cached, count, i);
    }
    for (size_t i = 0; i < count; i++) {
        value_prefetch(cached, count, i + PREFETCH_ITEMS);
        if (err == 0 && has_item(p)) {
            err = item_send(p, sink, &cached[i]);
        }
        backend_record_release(&cached[i]);
    }
    return err;
}

int mvcc_plan_next(struct mvcc_plan *plan, struct mvcc_sink *sink)
{
    ensure(plan->is_built);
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

/* ---- fragments ---- */

struct gap {
    int64_t main;
    uint32_t sub;
    uint32_t len;
    size_t at;
};

struct mvcc_fragment {
    struct buf bytes;
    struct gap *gaps;
    size_t gaps_len;
    size_t gaps_cap;
    size_t gaps_filled;
    size_t skip; /* bytes of the first item that were already sent */
};

static void gap_add(struct mvcc_fragment *s, const struct mvcc_item *item)
{
    ensure(s->gaps_filled == 0);
    ARRAY_RESERVE(s->gaps, s->gaps_len, s->gaps_cap, ITEMS_MIN);
    s->gaps[s->gaps_len++] = (struct gap){item->main, item->sub, item->len, s->bytes.len};
    (void)buf_extend(&s->bytes, item->len);
}

/* After one uncached record, the worker reads all that come from the file. Even a read that fails
 * at once starts disk I/O, and hundreds of them would stall the event loop. */
static bool is_left_to_worker(const struct mvcc_plan *p, const struct mvcc_fragment *s,
                              const struct mvcc_item *item)
{
    return s->gaps_len > 0 && !is_literal(item) &&
           item->main < backend_buffer_first_rev(p->store->opts.backend);
}

static int fragment_add_item(struct mvcc_plan *p, struct mvcc_fragment *s)
{
    const struct mvcc_item *item = &p->items[p->item_at];
    uint8_t header[ITEM_HEADER_MAX];
    struct backend_record ref;
    int err = is_left_to_worker(p, s, item) ? ERR_COLD : item_bytes(p, item, NULL, &ref);
    ensure(p->item_at < p->items_len);
    if (err != 0 && err != ERR_COLD) {
        return err;
    }
    buf_append(&s->bytes, header, item_header(p, item, header));
    if (err == ERR_COLD) {
        gap_add(s, item);
    } else {
        buf_append_slice(&s->bytes, ref.value);
        backend_record_release(&ref);
    }
    item_done(p);
    return 0;
}

int mvcc_plan_fragment(struct mvcc_plan *plan, size_t bytes_max, struct mvcc_fragment **out)
{
    ensure(plan->is_built);
    if (!has_item(plan)) {
        return ERR_END;
    }
    struct mvcc_fragment *s = mem_zalloc(sizeof(*s));
    s->skip = plan->item_offset;
    size_t count = 0;
    while (count < FRAGMENT_ITEMS_MAX && has_item(plan)) {
        size_t len = (size_t)plan->items[plan->item_at].len + ITEM_HEADER_MAX;
        if (count > 0 && s->bytes.len + len > bytes_max) {
            break;
        }
        int err = fragment_add_item(plan, s);
        if (err != 0) {
            mvcc_fragment_destroy(s);
            return err;
        }
        count++;
    }
    *out = s;
    return 0;
}

int mvcc_fragment_read(struct mvcc_fragment *fragment, struct backend_view *view)
{
    assert_thread(THREAD_WORKER);
    for (size_t i = fragment->gaps_filled + 1; i < fragment->gaps_len; i++) {
        const struct gap *h = &fragment->gaps[i];
        backend_view_record_prefetch(view, (struct backend_rev){h->main, h->sub, false});
    }
    for (; fragment->gaps_filled < fragment->gaps_len; fragment->gaps_filled++) {
        const struct gap *h = &fragment->gaps[fragment->gaps_filled];
        struct backend_record record;
        int err =
            backend_view_record_get(view, (struct backend_rev){h->main, h->sub, false}, &record);
        if (err != 0) {
            return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
        }
        bool has_expected_len = record.value.len == h->len;
        if (has_expected_len && h->len > 0) {
            memcpy(fragment->bytes.data + h->at, record.value.data, h->len);
        }
        backend_record_release(&record);
        if (!has_expected_len) {
            return ERR_CORRUPT;
        }
    }
    return 0;
}

size_t mvcc_fragment_size(const struct mvcc_fragment *fragment)
{
    return fragment->bytes.len;
}

struct slice mvcc_fragment_bytes(const struct mvcc_fragment *fragment)
{
    ensure(fragment->gaps_filled == fragment->gaps_len);
    return slice_skip(buf_slice(&fragment->bytes), fragment->skip);
}

void mvcc_fragment_destroy(struct mvcc_fragment *fragment)
{
    if (fragment != NULL) {
        buf_deinit(&fragment->bytes);
        mem_free(fragment->gaps);
        mem_free(fragment);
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
    ensure(plan->item_offset == 0);
    uint64_t left = plan->item_count - plan->emitted;
    uint64_t count = left < plan->stream_limit ? left : plan->stream_limit;
    mvcc_plan_load(plan, count);
    ensure(plan->items_len - plan->item_at >= count);
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < count; i++) {
        const struct mvcc_item *item = &plan->items[plan->item_at + i];
        bytes += kvs_field_bytes(item->len);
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
