/* SPDX-License-Identifier: Apache-2.0
 *
 * Handler for POST /raft/snapshot: receives a MsgSnap and its database.
 *
 *   length, message -> validate -> write chunks -> sync, rename -> on_snapshot -> 204
 *
 * The body is double-buffered in chunks of LIMIT_PEER_SNAPSHOT_CHUNK. The socket fills one buffer
 * while the worker pool writes the other, and reading pauses while both are full.
 *
 * A failure gets etcd's response and removes the temporary file. The struct lives until its last
 * job completes, which may be long after the request has ended.
 */
#include "base/bytes.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "peer/internal.h"

enum { LEN_BYTES = 8, TMP_STEP = 7919 };

struct snap_in {
    struct list_node node;
    struct peer_transport *transport;
    struct net_http_req *req; /* NULL after the response or a disconnect */
    struct buf header;        /* length and message; `message` borrows from it */
    struct peer_decoded message;
    bool has_message;
    struct semver sender; /* its release; none if it is unknown */
    struct buf filling;
    struct buf writing; /* owned by the job while it runs */
    struct snap_db_writer writer;
    struct env_job job;
    uint64_t tmp_random;
    uint64_t total;
    uint64_t started_ms; /* when the message was decoded */
    uint64_t last_read_ms;
    int err;
    bool is_begun;    /* the temporary file exists; written by the job */
    bool must_commit; /* this and must_abort are the job's instructions */
    bool must_abort;
    bool is_running;  /* the job or on_snapshot is running */
    bool is_complete; /* the whole body has arrived */
    bool is_committed;
    bool is_paused;
    bool is_finished;
};

static void advance(struct snap_in *in);

/* ---- worker pool job ---- */

static int write_chunk(struct snap_in *in)
{
    struct peer_transport *t = in->transport;
    int err = 0;
    if (!in->is_begun) {
        err = snap_db_begin(&in->writer, t->env->disk, t->snap_dir, in->tmp_random);
        in->is_begun = err == 0;
    }
    if (err != 0) {
        return err;
    }
    return snap_db_write(&in->writer, buf_slice(&in->writing));
}

static void commit(struct snap_in *in)
{
    const struct peer_transport *t = in->transport;
    raft_index index = in->message.snapshot.meta.index;
    in->err = snap_db_commit(&in->writer, index);
    in->is_begun = false;
    if (in->err == 0 && t->snapshot_prepare != NULL) {
        char *path = snap_db_path(t->snap_dir, index);
        in->err = t->snapshot_prepare(t->env->disk, path, &in->message.snapshot.meta,
                                      in->message.v2_json, in->sender);
        /* A locked file belongs to another transfer of the same snapshot. */
        if (in->err != 0 && in->err != ERR_LOCKED) {
            (void)t->env->disk->ops->unlink(t->env->disk, path);
        }
        mem_free(path);
    }
    in->is_committed = in->err == 0;
}

static void job_run(struct env_job *job)
{
    struct snap_in *in = container_of(job, struct snap_in, job);
    if (!in->must_abort) {
        in->err = write_chunk(in);
    }
    if (in->is_begun && (in->must_abort || in->err != 0)) {
        snap_db_abort(&in->writer);
        in->is_begun = false;
    } else if (in->must_commit && in->err == 0) {
        commit(in);
    }
}

static void job_done(struct env_job *job)
{
    struct snap_in *in = container_of(job, struct snap_in, job);
    struct peer_transport *t = in->transport;
    in->is_running = false;
    buf_clear(&in->writing);
    advance(in);
    peer_transport_release(t);
}

static void job_start(struct snap_in *in)
{
    struct env_exec *x = in->transport->env->exec;
    in->is_running = true;
    in->job.run = job_run;
    in->job.done = job_done;
    peer_transport_hold(in->transport);
    x->ops->submit(x, ENV_THREAD_WORKER, &in->job);
}

/* ---- completion ---- */

static void in_free(struct snap_in *in)
{
    ensure(!in->is_running && !in->is_begun && in->req == NULL);
    list_remove(&in->node);
    in->transport->snaps_in_count--;
    peer_decoded_deinit(&in->message);
    buf_deinit(&in->header);
    buf_deinit(&in->filling);
    buf_deinit(&in->writing);
    mem_free(in);
}

static void reject(struct snap_in *in, int status, const char *text, const char *reason)
{
    struct net_http_req *req = in->req;
    struct buf all = BUF_INIT;
    in->is_finished = true;
    if (req == NULL) {
        return;
    }
    in->req = NULL;
    buf_printf(&all, reason != NULL ? "%s (%s)" : "%s", text, reason);
    const char *message = "failed to receive a snapshot";
    if (peer_access_may_log(&in->transport->access, req, message)) {
        log_warn(message, LOG_STR("remote-addr", net_http_peer(req)),
                 LOG_STR("reason", buf_cstr(&all)), LOG_U64("bytes", in->total));
    }
    peer_respond_text(in->transport, req, status, buf_cstr(&all), true);
    buf_deinit(&all);
}

static void log_received(const struct snap_in *in)
{
    const struct peer_transport *t = in->transport;
    struct buf size = BUF_INIT;
    gocompat_size(&size, in->total);
    log_info("received and saved database snapshot", LOG_STR("local-member-id", t->local_hex),
             LOG_HEX("remote-snapshot-sender-id", in->message.m.from),
             LOG_U64("incoming-snapshot-index", in->message.snapshot.meta.index),
             LOG_U64("incoming-snapshot-size-bytes", in->total),
             LOG_STR("incoming-snapshot-size", buf_cstr(&size)),
             LOG_NS("download-took", (env_mono_ms(t->env) - in->started_ms) * 1000000));
    buf_deinit(&size);
}

static void deliver(struct snap_in *in)
{
    struct peer_transport *t = in->transport;
    struct net_http_req *req = in->req;
    char *path = snap_db_path(t->snap_dir, in->message.snapshot.meta.index);
    struct peer_snapshot_in arrived = {
        .message = &in->message.m, .v2_json = in->message.v2_json, .path = path};
    struct peer *p = peer_find(t, in->message.m.from);
    if (p != NULL) {
        p->stats.snapshots_received++;
    }
    log_received(in);
    in->is_running = true; /* keeps a stop during the callback from freeing `in` */
    int err = t->is_stopped ? ERR_CLOSED : t->events->on_snapshot(t->arg, &arrived);
    in->is_running = false;
    mem_free(path);
    if (err != 0) {
        reject(in, 500, "failed to process raft message", err_text(err));
        return;
    }
    in->is_finished = true;
    if (req != NULL && in->req == req) {
        const struct net_http_header cluster = {"X-Etcd-Cluster-Id", slice_cstr(t->cluster_hex)};
        in->req = NULL;
        net_http_respond(req, 204, &cluster, 1, SLICE_NULL);
    }
}

/* ---- state machine ---- */

static void cleanup(struct snap_in *in)
{
    if (in->is_running) {
        return; /* job_done calls this again */
    }
    if (in->is_begun) {
        in->must_abort = true;
        job_start(in);
        return;
    }
    in_free(in);
}

static void chunk_start(struct snap_in *in)
{
    struct buf full = in->filling;
    in->filling = in->writing;
    in->writing = full;
    in->must_commit = in->is_complete;
    job_start(in);
}

static void advance(struct snap_in *in)
{
    if (in->is_running) {
        return;
    }
    if (in->err != 0) {
        in->transport->snap_in_err = in->err;
        in->transport->snap_in_err_index = in->message.snapshot.meta.index;
        reject(in, 500, "failed to save KV snapshot", err_text(in->err));
    } else if (in->is_committed && !in->is_finished) {
        deliver(in);
    }
    if (in->is_finished) {
        cleanup(in);
        return;
    }
    if (in->is_complete || in->filling.len >= LIMIT_PEER_SNAPSHOT_CHUNK) {
        chunk_start(in);
        if (in->is_paused) {
            in->is_paused = false;
            in->last_read_ms = env_mono_ms(in->transport->env);
            net_http_body_resume(in->req); /* may deliver more of the body synchronously */
        }
    }
}

/* ---- message header ---- */

static const char *header_check(struct snap_in *in)
{
    const struct peer_transport *t = in->transport;
    const struct raft_message *m = &in->message.m;
    if (m->to != t->local_id) {
        return "cannot process message to mismatch member";
    }
    if (t->events->is_removed(t->arg, m->from)) {
        return "cannot process message from removed member";
    }
    return NULL;
}

static void header_decode(struct snap_in *in)
{
    int err = peer_message_decode(slice_skip(buf_slice(&in->header), LEN_BYTES), &in->message);
    if (err == ERR_UNSUPPORTED || (err == 0 && in->message.m.type != RAFT_MSG_SNAP)) {
        reject(in, 400, "wrong raft message type", NULL);
        return;
    }
    if (err == 0 && (in->message.snapshot.meta.index == 0 || in->message.snapshot.meta.term == 0)) {
        err = ERR_MALFORMED;
    }
    if (err != 0) {
        reject(in, 400, "failed to decode raft message",
               err == ERR_MALFORMED ? "unexpected EOF" : err_text(err));
        return;
    }
    const char *reason = header_check(in);
    if (reason != NULL) {
        reject(in, 500, "failed to process raft message", reason);
        return;
    }
    in->has_message = true;
    in->started_ms = env_mono_ms(in->transport->env);
    struct buf size = BUF_INIT;
    gocompat_size(&size, in->header.len - LEN_BYTES);
    log_info("receiving database snapshot", LOG_STR("local-member-id", in->transport->local_hex),
             LOG_HEX("remote-snapshot-sender-id", in->message.m.from),
             LOG_U64("incoming-snapshot-index", in->message.snapshot.meta.index),
             LOG_U64("incoming-snapshot-message-size-bytes", in->header.len - LEN_BYTES),
             LOG_STR("incoming-snapshot-message-size", buf_cstr(&size)));
    buf_deinit(&size);
}

/* Consumes the bytes that belong to the length or the message, and returns the rest. */
static struct slice header_feed(struct snap_in *in, struct slice bytes)
{
    size_t header_len = LEN_BYTES;
    if (in->header.len >= LEN_BYTES) {
        header_len += (size_t)load_be64(in->header.data);
    }
    size_t n = header_len - in->header.len < bytes.len ? header_len - in->header.len : bytes.len;
    if (buf_try_reserve(&in->header, n) != 0) {
        reject(in, 400, "failed to decode raft message", err_text(ERR_NOMEM));
        return SLICE_NULL;
    }
    buf_append(&in->header, bytes.data, n);
    if (in->header.len == LEN_BYTES && header_len == LEN_BYTES &&
        load_be64(in->header.data) > LIMIT_PEER_SNAPSHOT_HEAD) {
        reject(in, 400, "failed to decode raft message", "rafthttp: error limit exceeded");
        return SLICE_NULL;
    }
    if (in->header.len >= LEN_BYTES && in->header.len == LEN_BYTES + load_be64(in->header.data)) {
        header_decode(in);
    }
    return slice_skip(bytes, n);
}

/* ---- request handlers ---- */

void peer_snap_in_request(void *arg, struct net_http_req *req)
{
    struct peer_transport *t = arg;
    if ((t->is_resyncing && !peer_access_check(&t->access, req)) ||
        !peer_request_check(t, req, "POST")) {
        return;
    }
    if (t->is_resyncing) {
        peer_access_log_transfer(req);
    }
    peer_remote_from_headers(t, req);
    if (t->is_stopped || t->snaps_in_count == LIMIT_PEER_SNAPSHOTS) {
        peer_respond_text(t, req, 500, "failed to save KV snapshot (too many snapshots)", true);
        return;
    }
    struct snap_in *in = mem_zalloc(sizeof(*in));
    in->transport = t;
    in->req = req;
    (void)!semver_parse(net_http_header(req, "X-Server-Version"), &in->sender);
    in->last_read_ms = env_mono_ms(t->env);
    t->tmp_counter += TMP_STEP;
    in->tmp_random = t->tmp_counter;
    peer_decoded_init(&in->message);
    list_push_back(&t->snaps_in, &in->node);
    t->snaps_in_count++;
    net_http_set_user(req, in);
}

void peer_snap_in_body(void *arg, struct net_http_req *req, struct slice bytes)
{
    struct peer_transport *t = arg;
    struct snap_in *in = net_http_user(req);
    in->last_read_ms = env_mono_ms(t->env);
    while (bytes.len > 0 && !in->has_message && !in->is_finished) {
        bytes = header_feed(in, bytes);
    }
    if (in->is_finished) {
        cleanup(in);
        return;
    }
    in->total += bytes.len;
    buf_append_slice(&in->filling, bytes);
    if (in->filling.len < LIMIT_PEER_SNAPSHOT_CHUNK) {
        return;
    }
    if (in->is_running) {
        in->is_paused = true;
        net_http_body_pause(req);
    } else {
        advance(in);
    }
}

void peer_snap_in_end(void *arg, struct net_http_req *req)
{
    struct snap_in *in = net_http_user(req);
    (void)arg;
    if (!in->has_message) {
        reject(in, 400, "failed to decode raft message",
               in->header.len == 0 ? "EOF" : "unexpected EOF");
        cleanup(in);
        return;
    }
    in->is_complete = true;
    if (in->total == 0) {
        reject(in, 500, "failed to save KV snapshot", "unexpected EOF");
        cleanup(in);
        return;
    }
    advance(in);
}

void peer_snap_in_gone(void *arg, struct net_http_req *req)
{
    struct snap_in *in = net_http_user(req);
    (void)arg;
    in->req = NULL;
    if (in->is_complete) {
        return; /* the body is complete, so the snapshot is still saved */
    }
    in->is_finished = true;
    cleanup(in);
}

bool peer_is_receiving(const struct peer_transport *t, uint64_t *out_bytes)
{
    const struct list_node *first = list_first(&t->snaps_in);
    if (first != NULL) {
        *out_bytes = LIST_ENTRY(first, struct snap_in, node)->total;
    }
    return first != NULL;
}

int peer_snapshot_save_error(const struct peer_transport *t, raft_index applied)
{
    return applied < t->snap_in_err_index ? t->snap_in_err : 0;
}

void peer_snaps_in_tick(struct peer_transport *t, uint64_t now_ms)
{
    LIST_FOREACH (&t->snaps_in, n) {
        struct snap_in *in = LIST_ENTRY(n, struct snap_in, node);
        bool is_waiting = !in->is_complete && !in->is_paused && !in->is_finished;
        if (is_waiting &&
            now_ms - in->last_read_ms >= u64_max(t->read_ms, PEER_SNAPSHOT_STALL_MS)) {
            reject(in, 500, "failed to save KV snapshot", "i/o timeout");
            cleanup(in);
        }
    }
}

void peer_snaps_in_stop(struct peer_transport *t)
{
    LIST_FOREACH (&t->snaps_in, n) {
        struct snap_in *in = LIST_ENTRY(n, struct snap_in, node);
        reject(in, 500, "failed to save KV snapshot", "server stopped");
        cleanup(in);
    }
}
