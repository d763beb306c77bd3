/* SPDX-License-Identifier: Apache-2.0
 *
 * In-process gRPC calls.
 *
 * A call is freed once the service has finished it, the caller has received on_end or canceled, its
 * source is closed, and no callback is running.
 */
#include "grpc/local.h"

#include <string.h>

#include "base/bytes.h"
#include "base/limits.h"
#include "base/trim.h"
#include "grpc/internal.h"

enum {
    LOCAL_CHUNK_BYTES = 64 << 10,
};

struct grpc_local {
    struct grpc_server *server;
    struct grpc_conn conn; /* placeholder connection for all calls; only `server` is set */
    struct list pumps;     /* calls with work for the end of the loop iteration */
    bool is_deferred;
    bool is_destroyed; /* the pending pump_all frees this object */
    size_t open;
    uint8_t *chunk; /* LOCAL_CHUNK_BYTES buffer for pulling sources */
};

/* FIFO of messages, each stored as a u32 length and its bytes. */
struct message_queue {
    struct buf bytes;
    size_t offset;
};

struct grpc_local_call {
    struct grpc_call call; /* must be first: see local_of */
    struct grpc_local *local;
    const struct grpc_local_ops *ops;
    void *arg;
    char *peer;
    bool is_verified;
    struct message_queue backlog;      /* requests buffered while the service has paused the call */
    struct message_queue out;          /* responses for the caller */
    struct message_queue after_source; /* responses queued while a source is active */
    struct grpc_source *source;
    uint64_t source_left;
    struct list_node pump_node;
    struct env_timer quota_timer; /* active while the service waits for the client's quota */
    enum grpc_code code;
    struct buf text;
    int callback_depth;         /* running callbacks of the service or the caller */
    bool is_delivering;         /* sink_unpause is delivering the backlog */
    bool is_source_begun;       /* on_message was called for the source */
    bool is_ended;              /* `code` and `text` are final */
    bool is_detached;           /* the caller gets no more callbacks */
    bool is_full;               /* on_bytes returned false */
    bool is_half_closed;        /* by the caller */
    bool is_half_close_pending; /* on_half_close waits for the backlog to drain */
    bool is_send_blocked;       /* grpc_local_can_send returned false */
};

static const struct grpc_response_sink local_sink;

static struct grpc_local_call *local_of(struct grpc_call *call)
{
    return (struct grpc_local_call *)(void *)call;
}

/* ---- message queue ---- */

static void message_queue_push(struct message_queue *m, struct slice s)
{
    uint8_t *p = buf_extend(&m->bytes, 4);
    store_le32(p, (uint32_t)s.len);
    buf_append_slice(&m->bytes, s);
}

static bool message_queue_is_empty(const struct message_queue *m)
{
    return m->offset == m->bytes.len;
}

static struct slice message_queue_pop(struct message_queue *m)
{
    size_t len = load_le32(m->bytes.data + m->offset);
    struct slice s = slice_make(m->bytes.data + m->offset + 4, len);
    m->offset += 4 + len;
    return s;
}

/* Invalidates the messages that were popped. */
static void message_queue_trim(struct message_queue *m)
{
    buf_trim_consumed(&m->bytes, &m->offset);
}

static void message_queue_drop(struct message_queue *m)
{
    buf_deinit(&m->bytes);
    m->offset = 0;
}

/* ---- lifecycle ---- */

struct grpc_local *grpc_local_create(struct grpc_server *s)
{
    struct grpc_local *l = mem_zalloc(sizeof(*l));
    l->server = s;
    l->conn.server = s;
    l->chunk = mem_alloc(LOCAL_CHUNK_BYTES);
    list_init(&l->pumps);
    return l;
}

void grpc_local_destroy(struct grpc_local *l)
{
    ensure(l->open == 0);
    if (l->is_deferred) {
        l->is_destroyed = true; /* a deferred call cannot be canceled */
        return;
    }
    mem_free(l->chunk);
    mem_free(l);
}

/* Removes `n` bytes from the queued-output accounting. */
static void count_dequeued(struct grpc_local_call *lc, size_t n)
{
    ensure(lc->call.queued >= n);
    lc->call.queued -= n;
    lc->local->server->stats.response_bytes_queued -= n;
    client_quota_release(lc->call.quota, CLIENT_QUOTA_UNSENT_BYTES, n);
}

static void output_discard(struct grpc_local_call *lc)
{
    count_dequeued(lc, lc->call.queued);
    message_queue_drop(&lc->out);
    message_queue_drop(&lc->after_source);
}

static void call_free(struct grpc_local_call *lc)
{
    struct grpc_local *l = lc->local;
    if (list_node_is_linked(&lc->pump_node)) {
        list_remove(&lc->pump_node);
    }
    l->server->env->exec->ops->timer_stop(l->server->env->exec, &lc->quota_timer);
    output_discard(lc);
    message_queue_drop(&lc->backlog);
    grpc_server_call_end(l->server, &lc->call);
    buf_deinit(&lc->call.headers.meta);
    buf_deinit(&lc->call.copy);
    buf_deinit(&lc->call.message_text);
    buf_deinit(&lc->text);
    mem_free(lc->peer);
    mem_free(lc);
    l->open--;
}

static void maybe_free(struct grpc_local_call *lc)
{
    if (lc->call.is_finished && lc->is_detached && lc->source == NULL && lc->callback_depth == 0) {
        call_free(lc);
    }
}

struct grpc_local_call *grpc_local_open(struct grpc_local *l, const struct grpc_local_options *o,
                                        struct grpc_error *e)
{
    struct grpc_route *entry = grpc_server_route(l->server, o->path);
    if (entry == NULL) {
        grpc_request_path_error(l->server, o->path, e);
        return NULL;
    }
    struct grpc_local_call *lc = mem_zalloc(sizeof(*lc));
    grpc_server_call_begin(l->server, &lc->call);
    lc->local = l;
    lc->ops = o->ops;
    lc->arg = o->arg;
    lc->is_verified = o->is_verified;
    lc->peer = mem_strdup(o->peer);
    lc->call.conn = &l->conn;
    lc->call.sink = &local_sink;
    lc->call.peer = lc->peer;
    lc->call.quota = o->quota;
    lc->call.method = entry->method;
    lc->call.stats = &entry->stats;
    lc->call.service = entry->service;
    list_node_init(&lc->pump_node);
    if (o->deadline_ms != 0) {
        grpc_deadlines_add(&l->server->deadlines, &lc->call.deadline, o->deadline_ms);
    }
    l->open++;
    return lc;
}

void grpc_local_metadata(struct grpc_local_call *lc, struct slice name, struct slice value)
{
    ensure(!lc->call.is_started);
    grpc_call_metadata_add(&lc->call, name, value);
    lc->call.header_count++;
}

size_t grpc_local_input_bytes(const struct grpc_local_call *lc)
{
    return lc->call.headers.meta.cap + lc->backlog.bytes.cap;
}

bool grpc_local_is_verified(struct grpc_call *call)
{
    return call->sink == &local_sink && local_of(call)->is_verified;
}

/* ---- to the service ---- */

/* Corresponds to start() in request.c. */
void grpc_local_start(struct grpc_local_call *lc)
{
    struct grpc_call *call = &lc->call;
    struct grpc_server *s = lc->local->server;
    call->is_started = call->has_headers = true;
    call->stats->started++;
    if (s->opts.on_handled != NULL) {
        call->start_ns = s->env->clock->ops->mono_ns(s->env->clock);
    }
    lc->callback_depth++;
    bool is_unary = call->method->kind == GRPC_KIND_UNARY;
    if (call->header_count > GRPC_HEADERS_MAX) {
        grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED, "grpc: too many header fields");
    } else if ((is_unary || grpc_request_admit(call, SLICE_NULL)) &&
               call->method->on_start != NULL) {
        call->method->on_start(call);
    }
    lc->callback_depth--;
}

static void deliver(struct grpc_local_call *lc, struct slice msg)
{
    struct grpc_call *call = &lc->call;
    if (call->is_finished) {
        return;
    }
    call->stats->msg_received++;
    lc->local->server->stats.bytes_received += msg.len;
    bool is_unary = call->method->kind == GRPC_KIND_UNARY;
    if (!grpc_request_charge(call, msg) || (is_unary && !grpc_request_admit(call, msg))) {
        return;
    }
    call->message = msg;
    call->method->on_message(call, msg);
    call->message = SLICE_NULL;
    grpc_call_count_received(call, msg.len);
}

static void reject_oversized(struct grpc_local_call *lc, size_t len)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "grpc: received message larger than max (%zu vs. %zu)", len,
               lc->local->server->opts.recv_bytes_max);
    grpc_call_abort(&lc->call, ERR_TOO_LARGE, GRPC_RESOURCE_EXHAUSTED, buf_cstr(&text));
    buf_deinit(&text);
}

void grpc_local_send(struct grpc_local_call *lc, struct slice msg)
{
    ensure(!lc->is_half_closed);
    lc->callback_depth++;
    if (msg.len > lc->local->server->opts.recv_bytes_max) {
        reject_oversized(lc, msg.len);
    } else if (lc->call.is_paused && !lc->call.is_finished) {
        message_queue_push(&lc->backlog, msg);
    } else {
        deliver(lc, msg);
    }
    lc->callback_depth--;
}

bool grpc_local_can_send(struct grpc_local_call *lc)
{
    if (lc->backlog.bytes.len - lc->backlog.offset < GRPC_LOCAL_BACKLOG_BYTES) {
        return true;
    }
    lc->is_send_blocked = true;
    return false;
}

static void half_close(struct grpc_local_call *lc)
{
    const struct grpc_call *call = &lc->call;
    lc->is_half_close_pending = false;
    if (!call->is_finished && call->method->kind != GRPC_KIND_UNARY &&
        call->method->on_half_close != NULL) {
        call->method->on_half_close(&lc->call);
    }
}

void grpc_local_half_close(struct grpc_local_call *lc)
{
    ensure(!lc->is_half_closed);
    lc->is_half_closed = lc->is_half_close_pending = true;
    lc->callback_depth++;
    if (!lc->call.is_paused || lc->call.is_finished) {
        half_close(lc);
    }
    lc->callback_depth--;
}

static void pump_soon(struct grpc_local_call *lc);

static void sink_unpause(struct grpc_call *call)
{
    struct grpc_local_call *lc = local_of(call);
    call->is_paused = false;
    if (lc->is_delivering) {
        return; /* the running loop continues, and its message points into the backlog */
    }
    lc->callback_depth++;
    lc->is_delivering = true;
    /* The service may pause again, but cannot add messages. */
    while (!call->is_paused && !message_queue_is_empty(&lc->backlog)) {
        deliver(lc, message_queue_pop(&lc->backlog));
    }
    lc->is_delivering = false;
    message_queue_trim(&lc->backlog);
    if (!call->is_paused && lc->is_half_close_pending) {
        half_close(lc);
    }
    lc->callback_depth--;
    if (lc->is_send_blocked) {
        pump_soon(lc);
    }
}

void grpc_local_cancel(struct grpc_local_call *lc)
{
    struct grpc_call *call = &lc->call;
    lc->callback_depth++;
    lc->is_detached = true;
    if (!call->is_finished && call->is_started && call->method->on_cancel != NULL) {
        call->method->on_cancel(call, ERR_RPC_CONTEXT_CANCELED);
    }
    if (lc->source != NULL) {
        struct grpc_source *src = lc->source;
        lc->source = NULL;
        src->ops->close(src);
    }
    if (!call->is_finished) {
        grpc_call_mark_finished(call, GRPC_CANCELLED);
    }
    lc->callback_depth--;
    maybe_free(lc);
}

/* ---- from the service ---- */

static void pump_all(void *arg);

static void pump_soon(struct grpc_local_call *lc)
{
    struct grpc_local *l = lc->local;
    if (!list_node_is_linked(&lc->pump_node)) {
        list_push_back(&l->pumps, &lc->pump_node);
    }
    if (!l->is_deferred) {
        l->is_deferred = true;
        l->server->env->exec->ops->defer(l->server->env->exec, pump_all, l);
    }
}

static void queue(struct grpc_local_call *lc, struct slice msg)
{
    struct grpc_server *s = lc->local->server;
    grpc_call_count_sent(&lc->call, msg.len);
    if (lc->is_detached) {
        return;
    }
    lc->call.queued += msg.len;
    s->stats.response_bytes_queued += msg.len;
    (void)client_quota_acquire(lc->call.quota, CLIENT_QUOTA_UNSENT_BYTES, msg.len);
    message_queue_push(lc->source != NULL ? &lc->after_source : &lc->out, msg);
    pump_soon(lc);
}

static void sink_end(struct grpc_call *call, enum grpc_code code, struct slice text)
{
    struct grpc_local_call *lc = local_of(call);
    buf_append_slice(&lc->text, text);
    grpc_message_encode(&call->message_text, text);
    lc->code = code;
    lc->is_ended = true;
    grpc_call_mark_finished(call, code);
    pump_soon(lc);
}

static void sink_message(struct grpc_call *call, const struct grpc_part *parts, size_t count)
{
    struct buf joined = BUF_INIT;
    struct slice msg = parts[0].bytes;
    if (count > 1) {
        for (size_t i = 0; i < count; i++) {
            buf_append_slice(&joined, parts[i].bytes);
        }
        msg = buf_slice(&joined);
    }
    queue(local_of(call), msg);
    for (size_t i = 0; i < count; i++) {
        rcbuf_unref(parts[i].owner);
    }
    buf_deinit(&joined);
}

static void sink_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src)
{
    struct grpc_local_call *lc = local_of(call);
    ensure(lc->source == NULL);
    grpc_call_count_sent(call, total_len);
    if (lc->is_detached) {
        src->ops->close(src);
    } else {
        lc->source = src;
        lc->source_left = total_len;
        lc->is_source_begun = false;
        call->source_count = 1;
        call->is_source_waiting = false;
        call->is_blocked = true;
    }
    pump_soon(lc);
}

static void sink_resume(struct grpc_call *call)
{
    call->is_resumed = true;
    call->is_source_waiting = false;
    pump_soon(local_of(call));
}

static void on_quota_timer(struct env_timer *t);

static void sink_wait_for_quota(struct grpc_call *call)
{
    struct grpc_local_call *lc = local_of(call);
    struct env_exec *exec = lc->local->server->env->exec;
    lc->quota_timer.fire = on_quota_timer;
    exec->ops->timer_start(exec, &lc->quota_timer, GRPC_QUOTA_POLL_MS);
}

static void on_quota_timer(struct env_timer *t)
{
    struct grpc_local_call *lc = container_of(t, struct grpc_local_call, quota_timer);
    if (!lc->call.is_finished && grpc_call_is_over_response_quota(&lc->call)) {
        sink_wait_for_quota(&lc->call);
    } else {
        pump_soon(lc);
    }
}

/* ---- to the caller ---- */

static void source_close(struct grpc_local_call *lc)
{
    struct grpc_source *src = lc->source;
    lc->source = NULL;
    lc->call.source_count = 0;
    src->ops->close(src);
    if (message_queue_is_empty(&lc->out)) {
        struct message_queue old = lc->out;
        lc->out = lc->after_source;
        lc->after_source = old;
        message_queue_trim(&lc->after_source);
    }
}

static void sink_drop_output(struct grpc_call *call)
{
    struct grpc_local_call *lc = local_of(call);
    output_discard(lc);
    if (lc->source != NULL) {
        source_close(lc);
    }
}

static void source_fail(struct grpc_local_call *lc)
{
    source_close(lc);
    if (!lc->call.is_finished) {
        if (lc->call.method->on_cancel != NULL) {
            lc->call.method->on_cancel(&lc->call, ERR_RPC_CONTEXT_CANCELED);
        }
        if (!lc->call.is_finished) { /* the service may have responded inside on_cancel */
            grpc_call_mark_finished(&lc->call, GRPC_INTERNAL);
        }
    }
    output_discard(lc);
    lc->code = GRPC_INTERNAL;
    lc->is_ended = true;
}

/* Pulls and delivers one chunk. Returns false if the source is waiting or closed. */
static bool pull_chunk(struct grpc_local_call *lc)
{
    size_t max = lc->source_left < LOCAL_CHUNK_BYTES ? (size_t)lc->source_left : LOCAL_CHUNK_BYTES;
    size_t got = 0;
    lc->call.is_resumed = false;
    int err = lc->source->ops->pull(lc->source, lc->local->chunk, max, &got);
    ensure(got <= max && (got > 0 || err != 0));
    lc->source_left -= got;
    if (got > 0) {
        lc->is_full = !lc->ops->on_bytes(lc->arg, slice_make(lc->local->chunk, got));
    }
    if (lc->source == NULL) { /* the caller canceled */
        return false;
    }
    if (err == ERR_AGAIN && lc->source_left > 0) {
        lc->call.is_source_waiting = !lc->call.is_resumed;
        return lc->call.is_resumed;
    }
    if (err != 0 && err != ERR_AGAIN) {
        source_fail(lc);
        return false;
    }
    return true;
}

static void pump_source(struct grpc_local_call *lc)
{
    if (!lc->is_source_begun) {
        lc->is_source_begun = true;
        lc->ops->on_message(lc->arg, lc->source_left);
    }
    while (lc->source != NULL && lc->source_left > 0 && !lc->is_full &&
           !lc->call.is_source_waiting && pull_chunk(lc)) {
    }
    if (lc->source != NULL && lc->source_left == 0) {
        source_close(lc);
    }
}

static void pump_messages(struct grpc_local_call *lc)
{
    while (!lc->is_full && !lc->is_detached && !message_queue_is_empty(&lc->out)) {
        struct slice msg = message_queue_pop(&lc->out);
        count_dequeued(lc, msg.len);
        lc->ops->on_message(lc->arg, msg.len);
        if (!lc->is_detached && msg.len > 0) {
            lc->is_full = !lc->ops->on_bytes(lc->arg, msg);
        }
    }
    message_queue_trim(&lc->out);
}

static void notify_writable(struct grpc_local_call *lc)
{
    struct grpc_call *call = &lc->call;
    if (call->is_finished || !call->is_blocked || lc->quota_timer.is_active ||
        !grpc_call_has_capacity(call)) {
        return;
    }
    call->is_blocked = false;
    if (call->method->on_writable != NULL) {
        call->method->on_writable(call);
    }
}

static void notify_sendable(struct grpc_local_call *lc)
{
    if (lc->is_send_blocked && !lc->is_detached && grpc_local_can_send(lc)) {
        lc->is_send_blocked = false;
        if (lc->ops->on_sendable != NULL) {
            lc->ops->on_sendable(lc->arg);
        }
    }
}

static bool has_output(const struct grpc_local_call *lc)
{
    return lc->source != NULL || !message_queue_is_empty(&lc->out) ||
           !message_queue_is_empty(&lc->after_source);
}

static void pump(struct grpc_local_call *lc)
{
    lc->callback_depth++;
    pump_messages(lc);
    if (lc->source != NULL && message_queue_is_empty(&lc->out) && !lc->is_detached &&
        !lc->is_full) {
        pump_source(lc);
        pump_messages(lc);
    }
    notify_writable(lc);
    notify_sendable(lc);
    if (lc->is_ended && !lc->is_detached && !has_output(lc)) {
        lc->is_detached = true;
        lc->ops->on_end(lc->arg, lc->code, buf_slice(&lc->text));
    }
    lc->callback_depth--;
    maybe_free(lc);
}

static void pump_all(void *arg)
{
    struct grpc_local *l = arg;
    struct list batch;
    list_init(&batch);
    l->is_deferred = false;
    if (l->is_destroyed) {
        grpc_local_destroy(l);
        return;
    }
    list_splice_back(&batch, &l->pumps);
    for (struct list_node *n; (n = list_first(&batch)) != NULL;) {
        list_remove(n);
        pump(LIST_ENTRY(n, struct grpc_local_call, pump_node));
    }
}

void grpc_local_resume(struct grpc_local_call *lc)
{
    if (lc->is_full) {
        lc->is_full = false;
        pump_soon(lc);
    }
}

static const struct grpc_response_sink local_sink = {
    .send = sink_message,
    .source = sink_source,
    .end = sink_end,
    .resume = sink_resume,
    .unpause = sink_unpause,
    .wait_for_quota = sink_wait_for_quota,
    .drop_output = sink_drop_output,
};
