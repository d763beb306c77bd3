/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a MsgSnap and its database by POST /raft/snapshot.
 *
 *   write message -> (read a chunk on the worker pool -> write it)* -> end request -> 204
 *
 * The result is reported as soon as it is known. The struct lives until its last read completes.
 */
#include "base/bytes.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "peer/internal.h"

enum { REASON_BYTES = 200 };

struct snap_out {
    struct list_node node;
    struct peer_transport *transport;
    struct peer *peer;              /* NULL once the transfer has ended */
    struct net_http_client *client; /* NULL once the transfer has ended */
    struct peer_snapshot source;    /* its borrowed fields are invalid after the start */
    size_t url;
    raft_index index;
    raft_term term; /* of the message */
    uint8_t *chunk;
    size_t chunk_len;
    uint64_t at; /* database bytes read so far */
    struct env_job job;
    int read_err;
    int status;
    char reason[REASON_BYTES]; /* the start of the response body */
    uint64_t progress_ms;
    bool is_reading;
    bool is_canceled; /* by a new term */
    bool is_sent;     /* the whole body was passed to the connection */
};

static void send_more(struct snap_out *out);

static uint64_t now_of(const struct snap_out *out)
{
    return env_mono_ms(out->transport->env);
}

/* ---- completion ---- */

static void out_free(struct snap_out *out)
{
    ensure(!out->is_reading && out->client == NULL);
    list_remove(&out->node);
    out->transport->snaps_out_count--;
    out->source.release(out->source.arg);
    mem_free(out->chunk);
    mem_free(out);
}

/* A running job owns read_err. */
static bool has_read_failed(const struct snap_out *out)
{
    return !out->is_reading && out->read_err != 0;
}

static const char *failure_text(struct snap_out *out, int err)
{
    if (out->status == 0) {
        if (out->is_canceled) {
            return "a new term has started";
        }
        if (has_read_failed(out)) {
            return err_text(err);
        }
        return peer_no_response_reason(out->peer, out->client, err);
    }
    out->reason[strcspn(out->reason, "\r\n")] = 0;
    return out->reason[0] != 0 ? out->reason : "the peer rejected the snapshot";
}

static void finish(struct snap_out *out, int err)
{
    struct peer_transport *t = out->transport;
    struct peer *p = out->peer;
    if (out->client == NULL) {
        return;
    }
    struct buf size = BUF_INIT;
    gocompat_size(&size, out->at);
    if (err == 0) {
        log_info("sent database snapshot", LOG_U64("snapshot-index", out->index),
                 LOG_STR("remote-peer-id", p->hex), LOG_U64("bytes", out->at),
                 LOG_STR("size", buf_cstr(&size)));
        p->stats.snapshots_sent++;
        peer_activate(p);
        peer_report_add(t, p->id, PEER_REPORT_SNAPSHOT_OK);
    } else {
        log_warn("failed to send database snapshot", LOG_U64("snapshot-index", out->index),
                 LOG_STR("remote-peer-id", p->hex), LOG_U64("bytes", out->at),
                 LOG_STR("size", buf_cstr(&size)), LOG_I64("status", out->status),
                 LOG_STR("error", failure_text(out, err)));
        p->stats.snapshots_failed++;
        /* A 500 shows that the URL works. */
        if (out->status != 500 && !has_read_failed(out) && !out->is_canceled) {
            peer_url_failed(p, out->url);
            peer_deactivate_with_reason(p, "post", err, failure_text(out, err));
        }
        peer_report_add(t, p->id, PEER_REPORT_UNREACHABLE);
        peer_report_add(t, p->id, PEER_REPORT_SNAPSHOT_FAILED);
    }
    buf_deinit(&size);
    net_http_client_destroy(out->client);
    out->client = NULL;
    out->peer->snapshot_since_ms = 0;
    out->peer = NULL;
    if (!out->is_reading) {
        out_free(out);
    }
}

/* ---- connection events ---- */

static void on_response(void *arg, const struct h1_head *header)
{
    struct snap_out *out = arg;
    out->status = header->status;
}

static void on_body(void *arg, struct slice bytes)
{
    struct snap_out *out = arg;
    size_t len = strlen(out->reason);
    size_t n = (size_t)u64_min(bytes.len, sizeof(out->reason) - 1 - len);
    if (n > 0) {
        memcpy(out->reason + len, bytes.data, n);
    }
}

static void on_end(void *arg)
{
    struct snap_out *out = arg;
    if (out->client == NULL) {
        return;
    }
    if (out->status == 403) {
        peer_report_add(out->transport, out->peer->id, PEER_REPORT_REMOVED);
    }
    finish(out, out->status == 204 && out->is_sent ? 0 : ERR_REJECTED);
}

static void on_writable(void *arg)
{
    struct snap_out *out = arg;
    if (out->client != NULL) {
        send_more(out);
    }
}

static void on_down(void *arg, int err)
{
    finish(arg, err);
}

static const struct net_http_client_events events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_writable = on_writable,
    .on_down = on_down,
};

/* ---- chunks ---- */

static void chunk_run(struct env_job *job)
{
    struct snap_out *out = container_of(job, struct snap_out, job);
    out->read_err = out->source.read(out->source.arg, out->at, out->chunk, out->chunk_len);
}

static void chunk_done(struct env_job *job)
{
    struct snap_out *out = container_of(job, struct snap_out, job);
    struct peer_transport *t = out->transport;
    out->is_reading = false;
    if (out->client == NULL) {
        out_free(out);
    } else if (out->read_err != 0) {
        log_error("failed to read the database for a snapshot", LOG_ERR(out->read_err));
        finish(out, out->read_err);
    } else {
        out->at += out->chunk_len;
        net_http_client_write(out->client, slice_make(out->chunk, out->chunk_len));
        out->peer->stats.sent_bytes += out->chunk_len;
        send_more(out);
    }
    peer_transport_release(t);
}

static void chunk_start(struct snap_out *out)
{
    struct env_exec *x = out->transport->env->exec;
    uint64_t left = out->source.db_bytes - out->at;
    out->chunk_len = left < LIMIT_PEER_SNAPSHOT_CHUNK ? (size_t)left : LIMIT_PEER_SNAPSHOT_CHUNK;
    out->is_reading = true;
    out->job.run = chunk_run;
    out->job.done = chunk_done;
    peer_transport_hold(out->transport);
    x->ops->submit(x, ENV_THREAD_WORKER, &out->job);
}

static void send_more(struct snap_out *out)
{
    if (out->is_reading || out->is_sent || !net_http_client_can_write(out->client)) {
        return;
    }
    out->progress_ms = now_of(out);
    if (out->at < out->source.db_bytes) {
        chunk_start(out);
        return;
    }
    out->is_sent = true;
    net_http_client_finish(out->client);
}

/* ---- start ---- */

static void header_write(struct snap_out *out, const struct peer_snapshot *s)
{
    struct peer *p = out->peer;
    struct h1_header headers[PEER_HEADERS_MAX];
    size_t n = peer_request_headers(p, headers);
    headers[n++] =
        (struct h1_header){SLICE_LIT("Content-Type"), SLICE_LIT("application/octet-stream")};
    net_http_client_begin(out->client, "POST",
                          s->is_for_resync ? PEER_RESYNC_PATH : "/raft/snapshot", headers, n,
                          H1_BODY_CHUNKED);
    struct buf header = BUF_INIT;
    const struct peer_snapshot_part part = {.meta = s->meta, .v2_json = s->v2_json};
    (void)buf_extend(&header, 8);
    peer_message_encode(&header, s->message, &part, out->transport->compat->rules);
    store_be64(header.data, header.len - 8);
    net_http_client_write(out->client, buf_slice(&header));
    p->stats.sent_bytes += header.len;
    buf_deinit(&header);
}

static void fail_to_start(struct peer_transport *t, const struct peer_snapshot *s)
{
    peer_report_add(t, s->message->to, PEER_REPORT_UNREACHABLE);
    peer_report_add(t, s->message->to, PEER_REPORT_SNAPSHOT_FAILED);
    s->release(s->arg);
}

void peer_send_snapshot(struct peer_transport *t, const struct peer_snapshot *s)
{
    ensure(s->message->type == RAFT_MSG_SNAP);
    struct peer *p = peer_find(t, s->message->to);
    if (p == NULL || t->snaps_out_count == LIMIT_PEER_SNAPSHOTS) {
        fail_to_start(t, s);
        return;
    }
    struct snap_out *out = mem_zalloc(sizeof(*out));
    out->transport = t;
    out->peer = p;
    out->source = *s;
    out->index = s->meta->index;
    out->term = s->message->term;
    int err = peer_client_open(p, &events, out, &out->client, &out->url);
    if (err != 0) {
        peer_url_failed(p, out->url);
        mem_free(out);
        peer_deactivate(p, "dial", err);
        fail_to_start(t, s);
        return;
    }
    list_push_back(&t->snaps_out, &out->node);
    t->snaps_out_count++;
    p->snapshot_since_ms = now_of(out);
    out->chunk = mem_alloc(LIMIT_PEER_SNAPSHOT_CHUNK);
    out->progress_ms = now_of(out);
    struct buf size = BUF_INIT;
    gocompat_size(&size, s->db_bytes);
    log_info("sending database snapshot", LOG_U64("snapshot-index", out->index),
             LOG_STR("remote-peer-id", p->hex), LOG_U64("bytes", s->db_bytes),
             LOG_STR("size", buf_cstr(&size)));
    buf_deinit(&size);
    header_write(out, s);
    send_more(out);
}

/* ---- timeouts ---- */

void peer_snaps_out_tick(struct peer_transport *t, uint64_t now_ms)
{
    LIST_FOREACH (&t->snaps_out, n) {
        struct snap_out *out = LIST_ENTRY(n, struct snap_out, node);
        uint64_t verify_ms = out->source.db_bytes / PEER_SNAPSHOT_VERIFY_BYTES_PER_MS;
        uint64_t max =
            out->is_sent ? PEER_SNAPSHOT_RESPONSE_MS + verify_ms : PEER_SNAPSHOT_STALL_MS;
        if (net_http_client_has_progressed(out->client)) {
            out->progress_ms = now_ms;
        } else if (!out->is_reading && now_ms - out->progress_ms >= max) {
            finish(out, net_http_client_timeout_err(out->client));
        }
    }
}

void peer_cancel_old_snapshots(struct peer_transport *t, raft_term term)
{
    LIST_FOREACH (&t->snaps_out, n) {
        struct snap_out *out = LIST_ENTRY(n, struct snap_out, node);
        if (out->term < term && !out->source.is_for_resync) {
            out->is_canceled = true;
            finish(out, ERR_CLOSED);
        }
    }
}

void peer_snaps_out_stop(struct peer_transport *t, uint64_t id)
{
    LIST_FOREACH (&t->snaps_out, n) {
        struct snap_out *out = LIST_ENTRY(n, struct snap_out, node);
        if (out->peer != NULL && (id == 0 || out->peer->id == id)) {
            finish(out, ERR_CLOSED);
        }
    }
}
