/* SPDX-License-Identifier: Apache-2.0
 *
 * The gRPC server object: routing table, allocation of calls, and call accessors.
 */
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/limits.h"
#include "grpc/internal.h"

static void deadline_due(void *arg, struct grpc_deadline_node *node)
{
    (void)arg;
    struct grpc_call *call = container_of(node, struct grpc_call, deadline);
    grpc_call_abort(call, ERR_RPC_CONTEXT_DEADLINE, GRPC_DEADLINE_EXCEEDED,
                    err_text(ERR_RPC_CONTEXT_DEADLINE));
}

static uint64_t or_default(uint64_t v, uint64_t dflt)
{
    return v != 0 ? v : dflt;
}

struct grpc_server *grpc_server_create(struct env *env, const struct grpc_server_options *opts)
{
    struct grpc_server *s = mem_zalloc(sizeof(*s));
    s->env = env;
    s->opts = *opts;
    s->opts.recv_bytes_max = (size_t)or_default(
        opts->recv_bytes_max, LIMIT_REQUEST_BYTES_DEFAULT + LIMIT_GRPC_OVERHEAD_BYTES);
    s->opts.ping_min_interval_ms = or_default(opts->ping_min_interval_ms, 5000);
    s->opts.ping_interval_ms = or_default(opts->ping_interval_ms, 2 * 3600 * 1000);
    s->opts.ping_timeout_ms = or_default(opts->ping_timeout_ms, 20000);
    s->opts.response_bytes_max =
        (size_t)or_default(opts->response_bytes_max, LIMIT_RESPONSE_BUFFER_BYTES);
    s->pool = pool_create();
    list_init(&s->free_calls);
    grpc_deadlines_init(&s->deadlines, env, deadline_due, s);
    grpc_idle_tracker_init(&s->idle_tracker, env);
    grpc_decompressor_init(&s->decompressor, env);
    return s;
}

static void call_free(struct grpc_server *s, struct grpc_call *call)
{
    buf_deinit(&call->headers.meta);
    buf_deinit(&call->backlog);
    buf_deinit(&call->copy);
    buf_deinit(&call->message_text);
    pool_free(s->pool, call);
}

void grpc_server_destroy(struct grpc_server *s)
{
    if (s == NULL) {
        return;
    }
    ensure(s->stats.streams_open == 0);
    while (!list_is_empty(&s->free_calls)) {
        struct grpc_call *call =
            LIST_ENTRY(list_first(&s->free_calls), struct grpc_call, free_node);
        list_remove(&call->free_node);
        call_free(s, call);
    }
    for (size_t i = 0; i < s->entry_count; i++) {
        mem_free((void *)(uintptr_t)s->entries[i]->path.data);
        mem_free(s->entries[i]);
    }
    mem_free(s->entries);
    grpc_deadlines_deinit(&s->deadlines);
    grpc_idle_tracker_deinit(&s->idle_tracker);
    grpc_decompressor_deinit(&s->decompressor);
    pool_destroy(s->pool);
    mem_free(s);
}

/* ---- routing ---- */

static size_t path_bucket(struct slice path)
{
    uint32_t h = 2166136261u;
    for (size_t i = 0; i < path.len; i++) {
        h = (h ^ path.data[i]) * 16777619u;
    }
    return (h ^ h >> 16) % GRPC_ROUTE_BUCKETS;
}

struct grpc_route *grpc_server_route(struct grpc_server *s, struct slice path)
{
    size_t i = s->routes[path_bucket(path)];
    while (i != 0) {
        struct grpc_route *e = s->entries[i - 1];
        if (slice_equal(e->path, path)) {
            return e;
        }
        i = e->next;
    }
    return NULL;
}

static void entry_add(struct grpc_server *s, const struct grpc_method *m, void *service)
{
    ensure(m->on_message != NULL);
    struct buf path = BUF_INIT;
    buf_printf(&path, "/%s/%s", m->service, m->name);
    struct grpc_route *e = mem_zalloc(sizeof(*e));
    *e = (struct grpc_route){
        .method = m, .service = service, .path = buf_slice(&path), .index = s->entry_count};
    ensure(grpc_server_route(s, e->path) == NULL);
    size_t bucket = path_bucket(e->path);
    e->next = s->routes[bucket];
    s->entries = mem_realloc(s->entries, (s->entry_count + 1) * sizeof(struct grpc_route *));
    s->entries[s->entry_count++] = e;
    s->routes[bucket] = s->entry_count;
}

void grpc_server_add(struct grpc_server *s, const struct grpc_method *methods, size_t count,
                     void *service_arg)
{
    for (size_t i = 0; i < count; i++) {
        entry_add(s, &methods[i], service_arg);
    }
}

bool grpc_server_has_service(const struct grpc_server *s, struct slice service)
{
    for (size_t i = 0; i < s->entry_count; i++) {
        if (slice_equal_cstr(service, s->entries[i]->method->service)) {
            return true;
        }
    }
    return false;
}

size_t grpc_server_method_count(const struct grpc_server *s)
{
    return s->entry_count;
}

const struct grpc_method *grpc_server_method_at(const struct grpc_server *s, size_t i)
{
    ensure(i < s->entry_count);
    return s->entries[i]->method;
}

const struct grpc_method_stats *grpc_server_method_stats(const struct grpc_server *s, size_t i)
{
    ensure(i < s->entry_count);
    return &s->entries[i]->stats;
}

const struct grpc_server_stats *grpc_server_stats(const struct grpc_server *s)
{
    return &s->stats;
}

/* ---- calls ---- */

static struct grpc_call *call_alloc(struct grpc_server *s)
{
    struct grpc_call *call = pool_zalloc(s->pool, sizeof(*call));
    ensure(call != NULL);
    list_node_init(&call->free_node);
    return call;
}

/* Resets a call but keeps its reusable buffers. */
static void call_reset(struct grpc_call *call)
{
    struct buf meta = call->headers.meta;
    struct buf copy = call->copy;
    struct buf text = call->message_text;
    memset(call, 0, sizeof(*call));
    buf_clear(&meta);
    buf_clear(&copy);
    buf_clear(&text);
    call->headers.meta = meta;
    call->copy = copy;
    call->message_text = text;
    list_node_init(&call->free_node);
    list_node_init(&call->ready_node);
    list_node_init(&call->partial_node);
    list_node_init(&call->window_wait_node);
    list_node_init(&call->idle_node);
    list_node_init(&call->decompress_node);
    call->parts = call->inline_parts;
    call->part_cap = GRPC_INLINE_PARTS;
    call->header_error_status = 200;
    call->headers.timeout_ms = UINT64_MAX;
}

void grpc_server_call_begin(struct grpc_server *s, struct grpc_call *call)
{
    call_reset(call);
    call->deframer.bytes_max = s->opts.recv_bytes_max;
    s->stats.streams_open++;
}

struct grpc_call *grpc_server_call_acquire(struct grpc_server *s)
{
    struct grpc_call *call;
    if (list_is_empty(&s->free_calls)) {
        call = call_alloc(s);
    } else {
        call = LIST_ENTRY(list_first(&s->free_calls), struct grpc_call, free_node);
        list_remove(&call->free_node);
        s->free_count--;
        if (s->free_count > 0) { /* requests arrive in bursts: prefetch the next free call */
            bytes_prefetch(LIST_ENTRY(list_first(&s->free_calls), struct grpc_call, free_node),
                           sizeof(*call));
        }
    }
    grpc_server_call_begin(s, call);
    return call;
}

static void buf_trim(struct buf *b)
{
    if (b->cap > GRPC_RETAINED_BYTES) {
        buf_deinit(b);
    }
}

void grpc_server_call_end(struct grpc_server *s, struct grpc_call *call)
{
    ensure(call->queued == 0 && call->part_count == 0 && !heap_contains(&call->deadline.heap));
    ensure(s->stats.streams_open > 0);
    s->stats.streams_open--;
    grpc_deframer_deinit(&call->deframer);
    if (call->parts != call->inline_parts) {
        mem_free(call->parts);
        call->parts = call->inline_parts;
    }
    buf_deinit(&call->backlog);
    mem_free(call->header_error);
    call->header_error = NULL;
    buf_trim(&call->headers.meta);
    buf_trim(&call->copy);
    buf_trim(&call->message_text);
}

void grpc_server_call_release(struct grpc_server *s, struct grpc_call *call)
{
    grpc_server_call_end(s, call);
    if (HAS_ASAN || s->free_count >= GRPC_FREE_CALLS_MAX) {
        call_free(s, call);
        return;
    }
    list_push_front(&s->free_calls, &call->free_node);
    s->free_count++;
}

/* ---- call properties ---- */

const struct grpc_summary *grpc_call_summary(const struct grpc_call *call)
{
    return &call->summary;
}

uint64_t *grpc_call_conn_hook_state(const struct grpc_call *call)
{
    return call->sink != NULL ? NULL : call->conn->hook_state;
}

void **grpc_call_hook_data(struct grpc_call *call)
{
    return &call->hook_data;
}

struct slice grpc_call_status_message(const struct grpc_call *call)
{
    return buf_slice(&call->message_text);
}

const struct grpc_method *grpc_call_method(const struct grpc_call *call)
{
    return call->method;
}

size_t grpc_call_method_index(const struct grpc_call *call)
{
    return container_of(call->stats, struct grpc_route, stats)->index;
}

void *grpc_call_service(const struct grpc_call *call)
{
    return call->service;
}

void *grpc_call_user(struct grpc_call *call)
{
    return call->user;
}

uint64_t grpc_call_deadline_ms(const struct grpc_call *call)
{
    return heap_contains(&call->deadline.heap) ? call->deadline.at_ms : 0;
}

struct client_quota *grpc_call_quota(const struct grpc_call *call)
{
    return call->quota;
}

const char *grpc_call_peer(const struct grpc_call *call)
{
    return call->peer;
}

const char *grpc_call_peer_common_name(const struct grpc_call *call)
{
    return call->conn->common_name;
}

void grpc_call_metadata_add(struct grpc_call *call, struct slice name, struct slice value)
{
    uint8_t *p = buf_extend(&call->headers.meta, 8 + name.len + value.len);
    store_le32(p, (uint32_t)name.len);
    store_le32(p + 4, (uint32_t)value.len);
    memcpy(p + 8, name.data, name.len);
    if (value.len > 0) {
        memcpy(p + 8 + name.len, value.data, value.len);
    }
    call->headers.name_bits |= grpc_name_bit(name);
}

uint64_t grpc_call_name_bits(const struct grpc_call *call)
{
    return call->headers.name_bits;
}

struct slice grpc_call_metadata_find(const struct grpc_call *call, struct slice name)
{
    struct slice n, v;
    for (size_t at = 0; grpc_call_metadata_next(call, &at, &n, &v);) {
        if (slice_equal(n, name)) {
            return v;
        }
    }
    return SLICE_NULL;
}

bool grpc_call_metadata_each(const struct grpc_call *call, size_t *cursor, struct slice *out_name,
                             struct slice *out_value)
{
    while (grpc_call_metadata_next(call, cursor, out_name, out_value)) {
        if (out_name->len == 0 || out_name->data[0] != ':') {
            return true;
        }
    }
    return false;
}
