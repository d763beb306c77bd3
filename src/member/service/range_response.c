/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the results of range plans: at once if they are small, otherwise through a source that
 * HTTP/2 pulls.
 *
 * A plan knows its length before the first byte. Cached records are copied from the write buffer or
 * the page cache into the HTTP/2 output. At an uncached record, the next slice of the plan is read
 * on the worker pool (mvcc_fragment), and only this stream waits. A slice that hits a missing page
 * is retried until another member has supplied the records.
 *
 *     source: [header][mvcc_plan_next ... ERR_COLD -> slice job -> its bytes ...]
 *
 * RangeStream uses the same source, split into messages by mvcc_plan_chunk. So does a large response
 * to a Txn or a write, which the store leaves as a plan.
 *
 * Slices grow up to LIMIT_PLAN_CHUNK_BYTES and count against the client's quota of unsent bytes
 * (http/client_quota.h). The first ones are small, so that many barely read responses cost little.
 * A stream whose client is over that quota waits.
 * A stream that makes no progress for LIMIT_PLAN_HOLD_MS is reset, so that a stalled reader cannot
 * block compaction.
 */
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "http/client_quota.h"
#include "mvcc/plan_memory.h"
#include "service/internal.h"

enum { SLICE_FIRST_BYTES = 64 << 10, QUOTA_WAIT_MS = 10, QUOTA_WAIT_MAX_MS = 320 };

struct range_source {
    struct grpc_source source;
    struct service_call *sc;
    struct grpc_call *call; /* NULL once closed */
    struct buf head;        /* the header, and the output before the first uncached page */
    size_t head_offset;
    bool is_kvs_done; /* all key-value pairs of this message are written */
    uint8_t trailer[MVCC_TRAILER_MAX];
    size_t trailer_len;
    size_t trailer_offset;
    struct mvcc_fragment *slice; /* in flight or ready to send */
    size_t slice_offset;
    size_t slice_max;     /* byte limit of the next slice */
    size_t charged;       /* bytes charged to the client's quota */
    size_t request_bytes; /* of a large unary request, charged as in flight */
    struct pinned_user pin;
    uint64_t auth_epoch; /* of the last permission check */
    struct backend_view *view;
    struct env_job job;
    struct env_timer hold_timer;
    struct env_timer retry_timer;
    uint64_t quota_wait_ms; /* the last pause for the quota; 0: it does not wait */
    unsigned attempts;      /* to read this slice */
    int job_err;            /* ERR_AGAIN while a retry is pending */
    bool is_reading;
    bool has_source; /* gRPC holds the source and will call close */
    bool is_plan_ended;
    bool is_last; /* RangeStream: the current chunk is the last */
};

/* ---- uncached slices ---- */

/* The call must still be open. */
static void quota_release(struct range_source *rs)
{
    client_quota_release(grpc_call_quota(rs->call), CLIENT_QUOTA_UNSENT_BYTES, rs->charged);
    rs->charged = 0;
}

static void quota_acquire(struct range_source *rs, size_t bytes)
{
    rs->charged += bytes;
    (void)client_quota_acquire(grpc_call_quota(rs->call), CLIENT_QUOTA_UNSENT_BYTES, bytes);
}

/* Charges what the plan has loaded since it was built. */
static int plan_charge(struct range_source *rs)
{
    struct mvcc_plan *plan = &rs->sc->plan;
    uint64_t before = plan->charged_bytes;
    int err = mvcc_plan_charge(plan);
    quota_acquire(rs, plan->charged_bytes - before);
    return err;
}

/* Returns true if the next slice may be read. Otherwise schedules another pull. */
static bool quota_await(struct range_source *rs)
{
    struct client_quota *share = grpc_call_quota(rs->call);
    struct env_exec *exec = driver_env(rs->sc->service->driver)->exec;
    quota_release(rs); /* or the streams of a client would wait for each other's plans */
    if (client_quota_is_exhausted(share, CLIENT_QUOTA_UNSENT_BYTES)) {
        rs->slice_max = SLICE_FIRST_BYTES;
    }
    if (client_quota_check(share, CLIENT_QUOTA_UNSENT_BYTES) == CLIENT_QUOTA_OK) {
        rs->quota_wait_ms = 0;
        exec->ops->timer_stop(exec, &rs->retry_timer);
        return true;
    }
    rs->quota_wait_ms = u64_min(u64_max(2 * rs->quota_wait_ms, QUOTA_WAIT_MS), QUOTA_WAIT_MAX_MS);
    exec->ops->timer_start(exec, &rs->retry_timer, rs->quota_wait_ms);
    return false;
}

static void slice_run(struct env_job *job)
{
    struct range_source *rs = container_of(job, struct range_source, job);
    rs->job_err = mvcc_fragment_read(rs->slice, rs->view);
}

static void range_source_free(struct range_source *rs)
{
    struct env_exec *exec = driver_env(rs->sc->service->driver)->exec;
    exec->ops->timer_stop(exec, &rs->hold_timer);
    exec->ops->timer_stop(exec, &rs->retry_timer);
    if (rs->slice != NULL) {
        mvcc_fragment_destroy(rs->slice);
    }
    if (!rs->is_plan_ended) {
        mvcc_plan_end(&rs->sc->plan);
    }
    buf_deinit(&rs->head);
    buf_deinit(&rs->pin.name);
    service_call_end(rs->sc);
    mem_free(rs);
}

static void slice_done(struct env_job *job)
{
    struct range_source *rs = container_of(job, struct range_source, job);
    struct service *s = rs->sc->service;
    rs->is_reading = false;
    backend_view_release(rs->view);
    rs->view = NULL;
    if (rs->call == NULL) {
        ensure(!rs->has_source); /* it was closed with the call */
        range_source_free(rs);
    } else if (driver_waits_for_page(s->driver, rs->job_err, rs->attempts++)) {
        struct env_exec *exec = driver_env(s->driver)->exec;
        rs->job_err = ERR_AGAIN;
        exec->ops->timer_start(exec, &rs->retry_timer, DRIVER_REPAIR_WAIT_MS);
    } else {
        grpc_call_resume(rs->call);
    }
    service_job_end(s);
}

static void slice_submit(struct range_source *rs)
{
    rs->view = backend_view_acquire(mvcc_plan_backend(&rs->sc->plan));
    rs->is_reading = true;
    rs->job.run = slice_run;
    rs->job.done = slice_done;
    service_job_start(rs->sc->service, &rs->job);
}

static void on_retry_timer(struct env_timer *t)
{
    struct range_source *rs = container_of(t, struct range_source, retry_timer);
    if (rs->is_plan_ended) {
        return;
    }
    if (rs->quota_wait_ms == 0) {
        slice_submit(rs);
    } else if (rs->call != NULL && rs->has_source) {
        grpc_call_resume(rs->call);
    }
}

static int slice_start(struct range_source *rs)
{
    if (!quota_await(rs)) {
        return ERR_AGAIN;
    }
    int err = mvcc_plan_fragment(&rs->sc->plan, rs->slice_max, &rs->slice);
    if (err != 0) {
        return err;
    }
    quota_acquire(rs, mvcc_fragment_size(rs->slice));
    rs->slice_max = rs->slice_max < LIMIT_PLAN_CHUNK_BYTES ? 2 * rs->slice_max : rs->slice_max;
    rs->slice_offset = 0;
    rs->attempts = 0;
    slice_submit(rs);
    return ERR_AGAIN;
}

/* ---- pulling ---- */

static size_t copy_some(struct mvcc_sink *out, const uint8_t *data, size_t len)
{
    size_t available = out->cap - out->len;
    size_t n = len < available ? len : available;
    memcpy(out->data + out->len, data, n);
    out->len += n;
    return n;
}

static void pull_slice(struct range_source *rs, struct mvcc_sink *out)
{
    struct slice bytes = mvcc_fragment_bytes(rs->slice);
    rs->slice_offset += copy_some(out, bytes.data + rs->slice_offset, bytes.len - rs->slice_offset);
    if (rs->slice_offset == bytes.len) {
        mvcc_fragment_destroy(rs->slice);
        rs->slice = NULL;
        quota_release(rs);
    }
}

/* Returns ERR_AGAIN if it waits for a slice. */
static int pull_plan(struct range_source *rs, struct mvcc_sink *out)
{
    while (!rs->is_kvs_done && out->len < out->cap) {
        if (rs->slice != NULL) {
            pull_slice(rs, out);
            continue;
        }
        int err = mvcc_plan_next(&rs->sc->plan, out);
        if (err == 0) {
            rs->is_kvs_done = true;
        } else if (err == ERR_COLD) {
            return slice_start(rs);
        } else if (err != ERR_AGAIN) {
            return err;
        }
    }
    return 0;
}

static void hold_timer_restart(struct range_source *rs)
{
    struct env_exec *exec = driver_env(rs->sc->service->driver)->exec;
    exec->ops->timer_start(exec, &rs->hold_timer, LIMIT_PLAN_HOLD_MS);
}

/* The reader is too slow. Releases the held revision and ends the stream. */
static void on_hold_timer(struct env_timer *t)
{
    struct range_source *rs = container_of(t, struct range_source, hold_timer);
    if (!rs->is_plan_ended) {
        rs->is_plan_ended = true;
        mvcc_plan_end(&rs->sc->plan);
        /* without flow control window, no pull would notice */
        if (rs->call != NULL && rs->has_source) {
            grpc_call_expire(rs->call);
        }
    }
}

static int recheck(struct range_source *rs)
{
    struct service_call *sc = rs->sc;
    struct auth_info identity;
    /* Any other request has completed, and a write must not lose its result. */
    if (rs->auth_epoch == sc->service->rechecks.epoch || sc->req.kind != CORE_RANGE) {
        return 0;
    }
    rs->auth_epoch = sc->service->rechecks.epoch;
    int err = service_identify_pinned(rs->call, &rs->pin, &identity);
    if (err != 0) {
        return err;
    }
    return core_auth_check_read(sc->service->core, &identity, sc->range.key, sc->range.range_end);
}

static int source_pull(struct grpc_source *src, uint8_t *dst, size_t max, size_t *out_n)
{
    struct range_source *rs = container_of(src, struct range_source, source);
    struct mvcc_sink out = {.data = dst, .cap = max};
    int err;
    if (rs->is_reading) {
        err = ERR_AGAIN;
    } else if (rs->is_plan_ended) {
        err = ERR_RPC_READ_HOLD_EXPIRED;
    } else {
        err = rs->job_err;
    }
    if (err != 0) {
        goto out;
    }
    err = recheck(rs);
    if (err != 0) {
        goto out;
    }
    rs->head_offset +=
        copy_some(&out, rs->head.data + rs->head_offset, rs->head.len - rs->head_offset);
    err = pull_plan(rs, &out);
    int charge_err = plan_charge(rs);
    if (charge_err != 0) {
        err = charge_err;
        goto out;
    }
    if (err == 0 && rs->is_kvs_done) {
        rs->trailer_offset +=
            copy_some(&out, rs->trailer + rs->trailer_offset, rs->trailer_len - rs->trailer_offset);
    }
out:
    if (out.len > 0) {
        hold_timer_restart(rs);
    }
    *out_n = out.len;
    return err;
}

static struct range_source *source_new(struct service_call *sc, const struct grpc_source_ops *ops)
{
    struct range_source *rs = mem_zalloc(sizeof(*rs));
    rs->source.ops = ops;
    rs->sc = sc;
    rs->call = sc->call;
    rs->auth_epoch = sc->service->rechecks.epoch;
    (void)service_pin(rs->call, &rs->pin);
    rs->slice_max = SLICE_FIRST_BYTES;
    rs->hold_timer.fire = on_hold_timer;
    rs->retry_timer.fire = on_retry_timer;
    hold_timer_restart(rs);
    quota_acquire(rs, sc->plan.charged_bytes); /* so that a stalled client is evicted */
    return rs;
}

/* ---- unary ---- */

/* gRPC stops charging for a request when its call finishes, but the source still holds it. */
static void request_charge(struct range_source *rs)
{
    const struct service_call *sc = rs->sc;
    size_t bytes = (sc->msg != NULL ? sc->msg->len : 0) + (sc->has_arena ? sc->arena.used : 0);
    if (bytes >= LIMIT_LARGE_REQUEST_BYTES) {
        rs->request_bytes = bytes;
        (void)client_quota_acquire(grpc_call_quota(rs->call), CLIENT_QUOTA_INFLIGHT_BYTES, bytes);
    }
}

static void unary_close(struct grpc_source *src)
{
    struct range_source *rs = container_of(src, struct range_source, source);
    client_quota_release(grpc_call_quota(rs->call), CLIENT_QUOTA_INFLIGHT_BYTES, rs->request_bytes);
    quota_release(rs);
    rs->call = NULL;
    rs->has_source = false;
    if (!rs->is_reading) {
        range_source_free(rs);
    }
}

static const struct grpc_source_ops unary_ops = {.pull = source_pull, .close = unary_close};

/* Writes the header and the cached part of the result. Returns 0 if that is everything. */
static int response_begin(struct service_call *sc, const struct wire_header *h, size_t total,
                          struct buf *out)
{
    wire_append_header(out, h);
    buf_append_slice(out, buf_slice(&sc->response));
    buf_reserve(out, total - out->len);
    struct mvcc_sink sink = {.data = out->data, .len = out->len, .cap = total};
    int err = mvcc_plan_next(&sc->plan, &sink);
    out->len = sink.len;
    return err;
}

void range_respond(struct service_call *sc)
{
    if (sc->req.err != 0) {
        service_reject(sc->call, sc->req.err);
        service_call_end(sc);
        return;
    }
    struct wire_header h = service_header(sc->service, sc->req.header_rev);
    uint64_t head = 1 + varint_len(wire_header_size(&h)) + wire_header_size(&h);
    uint64_t total = head + sc->response.len + sc->plan.body_bytes;
    struct buf *out = service_scratch(sc->service);
    bool is_small = total <= (grpc_call_has_response_backlog(sc->call) ? GRPC_RESPONSE_TINY
                                                                       : SERVICE_INLINE_BYTES);
    if (is_small && response_begin(sc, &h, (size_t)total, out) == 0) {
        ensure(out->len == total);
        grpc_call_finish_unary(sc->call, buf_slice(out));
        mvcc_plan_end(&sc->plan);
        service_call_end(sc);
        return;
    }
    struct range_source *rs = source_new(sc, &unary_ops);
    request_charge(rs);
    if (is_small) {
        buf_append_slice(&rs->head, buf_slice(out));
    } else {
        wire_append_header(&rs->head, &h);
        buf_append_slice(&rs->head, buf_slice(&sc->response));
    }
    rs->has_source = true;
    if (sc->req.kind == CORE_PROPOSE) {
        grpc_call_finish_source(sc->call, total, &rs->source);
    } else {
        grpc_call_respond_source(sc->call, total, &rs->source);
    }
}

void kv_respond(struct service_call *sc)
{
    if (mvcc_plan_is_open(&sc->plan)) {
        ensure(sc->req.err == 0);
        range_respond(sc);
    } else {
        service_respond(sc);
    }
}

/* ---- RangeStream ---- */

static void stream_maybe_free(struct range_source *rs)
{
    if (rs->call == NULL && !rs->is_reading && !rs->has_source) {
        range_source_free(rs);
    }
}

/* Called when a message has been sent (see next_chunk) or the call was just canceled. */
static void stream_close(struct grpc_source *src)
{
    struct range_source *rs = container_of(src, struct range_source, source);
    rs->has_source = false;
    stream_maybe_free(rs);
}

static const struct grpc_source_ops stream_ops = {.pull = source_pull, .close = stream_close};

static void stream_free(struct range_source *rs)
{
    quota_release(rs);
    rs->call = NULL;
    stream_maybe_free(rs);
}

/* RangeStreamResponse{1: RangeResponse{1: header (last chunk), 2: kvs, 3: more, 4: count (last)}}
 */
static void next_chunk(struct range_source *rs)
{
    struct service *s = rs->sc->service;
    struct mvcc_chunk chunk;
    FAILPOINT(beforeRangeStreamChunk);
    mvcc_plan_chunk(&rs->sc->plan, s->o.request_bytes_max, &chunk);
    int err = plan_charge(rs);
    if (err != 0) {
        service_reject(rs->call, err);
        stream_free(rs);
        return;
    }
    struct buf inner = BUF_INIT;
    buf_clear(&rs->head);
    rs->head_offset = 0;
    rs->trailer_len = rs->trailer_offset = 0;
    if (chunk.is_last) {
        struct wire_header h = service_header(s, rs->sc->req.header_rev);
        wire_append_header(&inner, &h);
        rs->trailer_len = mvcc_plan_trailer(&rs->sc->plan, rs->trailer);
    }
    uint64_t inner_len = inner.len + chunk.kvs_bytes + rs->trailer_len;
    buf_append_byte(&rs->head, 0x0a);
    buf_append_varint(&rs->head, inner_len);
    buf_append_slice(&rs->head, buf_slice(&inner));
    rs->is_kvs_done = chunk.item_count == 0;
    rs->is_last = chunk.is_last;
    uint64_t total = rs->head.len - inner.len + inner_len;
    buf_deinit(&inner);
    rs->has_source = true;
    grpc_call_send_source(rs->call, total, &rs->source);
}

void range_stream_respond(struct service_call *sc)
{
    if (sc->req.err != 0) {
        service_reject(sc->call, sc->req.err);
        service_call_end(sc);
        return;
    }
    struct range_source *rs = source_new(sc, &stream_ops);
    /* The source now owns the call. on_cancel and on_writable find it in user slot 1. */
    void **slots = grpc_call_user(sc->call);
    slots[0] = NULL;
    slots[1] = rs;
    next_chunk(rs);
}

void range_stream_on_writable(struct grpc_call *call)
{
    struct range_source *rs = ((void **)grpc_call_user(call))[1];
    if (rs == NULL || rs->is_reading) {
        return;
    }
    if (rs->is_plan_ended && !rs->is_last) { /* the hold expired between two chunks */
        service_reject(call, ERR_RPC_READ_HOLD_EXPIRED);
        stream_free(rs);
        return;
    }
    if (!rs->is_last) {
        next_chunk(rs);
        return;
    }
    grpc_call_finish(call);
    stream_free(rs);
}

void range_stream_on_cancel(struct grpc_call *call, int err)
{
    struct range_source *rs = ((void **)grpc_call_user(call))[1];
    if (rs == NULL) {
        service_on_cancel(call, err);
        return;
    }
    stream_free(rs);
}
