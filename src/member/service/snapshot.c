/* SPDX-License-Identifier: Apache-2.0
 *
 * Maintenance.Snapshot: streams the database file (storage-formats 5.1).
 *
 * The call acquires a view of all applied entries. The worker pool reads the file in chunks
 * (bolt_copy_read). The main thread sends each chunk by reference, in messages of 32 KiB, while a
 * second job adds it to the SHA-256 digest. At most two chunks are in memory: one is hashed and
 * drained while the next is read.
 *
 *     view -> [read chunk -> hash and send it]* -> digest
 *
 * While other requests arrive, each chunk is followed by a pause of twice its read and hash time.
 * The digest uses most of one core, and the client that saves the file uses another.
 *
 * Pages are verified against their checksums. The call is rejected if corruption is known.
 * Corruption found during the transfer ends the stream before the digest, because such a file could
 * not be restored.
 *
 * Each stream charges SNAPSHOT_HELD_BYTES to the client's quota of unsent bytes
 * (http/client_quota.h). A chunk that the client does not read within LIMIT_PLAN_HOLD_MS ends the
 * stream, because the view blocks the reuse of free pages and makes the file grow.
 */
#include <assert.h>

#include "base/gocompat.h"
#include "base/hash.h"
#include "base/limits.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "http/client_quota.h"
#include "service/internal.h"

enum {
    SNAPSHOT_MESSAGE_BYTES = 32768,
    SNAPSHOT_CHUNK_BYTES = 16 * SNAPSHOT_MESSAGE_BYTES,
    SNAPSHOT_HELD_BYTES = 2 * SNAPSHOT_CHUNK_BYTES,
    SNAPSHOT_PAUSE_FACTOR = 2,     /* pause as a multiple of the work on a chunk */
    SNAPSHOT_CHUNK_MS = 50,        /* cap on the read time; the excess was CPU or disk wait */
    SNAPSHOT_BUSY_WINDOW_MS = 100, /* the member counts as busy this long after a request */
};
static_assert(SNAPSHOT_CHUNK_BYTES >= GRPC_CALL_OUT_BYTES + SNAPSHOT_MESSAGE_BYTES,
              "queued data spans at most one earlier chunk");

struct snapshot {
    struct service *service;
    struct grpc_call *call; /* NULL after the client has disconnected */
    struct backend_view *view;
    struct pinned_user pin;
    uint64_t auth_epoch; /* of the last permission check */
    struct bolt_scrub scrub;
    struct sha256 *sha;
    /* being read or sent; the stream may still reference the previous one */
    struct rcbuf *chunk;
    size_t chunk_offset;
    struct rcbuf *hashing; /* the chunk of hash_job; NULL: that job is idle */
    struct env_job hash_job;
    uint64_t hash_started_ms, hash_ms; /* hash_ms: duration of the last one */
    bool awaits_hash;                  /* `chunk` is read, and hash_job has not begun with it */
    uint64_t total;
    uint64_t read_offset;
    uint64_t sent;
    struct env_job job;
    struct env_timer stall_timer; /* started when a chunk has been read */
    struct env_timer pause_timer;
    uint64_t started_ms;
    uint64_t read_started_ms;
    uint64_t next_read_ms;       /* earliest start of the next read */
    uint64_t calls_seen;         /* service.calls_started at the last check */
    uint64_t last_busy_ms;       /* when that counter last changed */
    uint64_t corruptions_before; /* count at the start of the transfer */
    int err;
    bool is_reading;
};

static void snapshot_free_if_idle(struct snapshot *sn)
{
    uint8_t digest[SHA256_BYTES];
    if (sn->is_reading || sn->hashing != NULL) {
        return;
    }
    if (sn->sha != NULL) {
        sha256_finish(sn->sha, digest);
    }
    bolt_scrub_deinit(&sn->scrub);
    backend_view_release(sn->view);
    rcbuf_unref(sn->chunk);
    buf_deinit(&sn->pin.name);
    mem_free(sn);
}

static struct env_exec *exec_of(const struct snapshot *sn)
{
    return driver_env(sn->service->driver)->exec;
}

/* Must be called before the call ends, on every path. */
static void snapshot_end(struct snapshot *sn)
{
    exec_of(sn)->ops->timer_stop(exec_of(sn), &sn->stall_timer);
    exec_of(sn)->ops->timer_stop(exec_of(sn), &sn->pause_timer);
    client_quota_release(grpc_call_quota(sn->call), CLIENT_QUOTA_UNSENT_BYTES, SNAPSHOT_HELD_BYTES);
    ((void **)grpc_call_user(sn->call))[1] = NULL;
    sn->call = NULL;
    snapshot_free_if_idle(sn);
}

/* A fenced member holds the last open copy of its database, which a restart would destroy. */
static void fail_corrupt(const struct service *s, struct grpc_call *call)
{
    if (s->fence_err == ERR_RPC_DATA_FILES_LOST) {
        grpc_call_fail_code(call, GRPC_UNAVAILABLE,
                            "cairn: the database of this member is corrupt, and its data files "
                            "were removed or replaced. Do not stop or restart the member: it holds "
                            "the last open copy. First copy the database from /proc/PID/fd on its "
                            "machine, where `ls -l` shows it as member/snap/db");
    } else {
        grpc_call_fail(call, ERR_RPC_DAMAGED, NULL);
    }
}

static void on_stall(struct env_timer *t)
{
    struct snapshot *sn = container_of(t, struct snapshot, stall_timer);
    struct grpc_call *call = sn->call;
    log_warn("aborted a snapshot transfer because the client reads too slowly; the database file "
             "grows while a transfer is open",
             LOG_STR("remote-address", grpc_call_peer(call)), LOG_U64("sent-bytes", sn->sent),
             LOG_U64("total-bytes", sn->total));
    snapshot_end(sn);
    grpc_call_fail(call, ERR_RPC_READ_HOLD_EXPIRED, NULL);
}

static void chunk_run(struct env_job *job)
{
    struct snapshot *sn = container_of(job, struct snapshot, job);
    struct rcbuf *chunk = sn->chunk;
    uint64_t remaining = sn->total - sn->read_offset;
    chunk->len =
        remaining < SNAPSHOT_CHUNK_BYTES ? (size_t)remaining : (size_t)SNAPSHOT_CHUNK_BYTES;
    sn->chunk_offset = 0;
    sn->err = bolt_copy_read_verified(backend_view_tx(sn->view), &sn->scrub, sn->read_offset,
                                      chunk->data, chunk->len);
    if (sn->err == 0) {
        sn->read_offset += chunk->len;
    }
}

static void send_some(struct snapshot *sn);

static void hash_run(struct env_job *job)
{
    struct snapshot *sn = container_of(job, struct snapshot, hash_job);
    sha256_update(sn->sha, sn->hashing->data, sn->hashing->len);
}

static void hash_done(struct env_job *job)
{
    struct snapshot *sn = container_of(job, struct snapshot, hash_job);
    struct service *s = sn->service;
    rcbuf_unref(sn->hashing);
    sn->hashing = NULL;
    sn->hash_ms = env_mono_ms(driver_env(s->driver)) - sn->hash_started_ms;
    if (sn->call == NULL) {
        snapshot_free_if_idle(sn);
    } else if (!sn->is_reading) {
        send_some(sn);
    }
    service_job_end(s);
}

static void hash_start(struct snapshot *sn)
{
    sn->awaits_hash = false;
    sn->hashing = rcbuf_ref(sn->chunk);
    sn->hash_started_ms = env_mono_ms(driver_env(sn->service->driver));
    sn->hash_job.run = hash_run;
    sn->hash_job.done = hash_done;
    service_job_start(sn->service, &sn->hash_job);
}

static void schedule_next_read(struct snapshot *sn)
{
    uint64_t now = env_mono_ms(driver_env(sn->service->driver));
    if (sn->calls_seen != sn->service->calls_started) {
        sn->calls_seen = sn->service->calls_started;
        sn->last_busy_ms = now;
    }
    uint64_t took = now - sn->read_started_ms + sn->hash_ms;
    took = took < SNAPSHOT_CHUNK_MS ? took : SNAPSHOT_CHUNK_MS;
    bool is_busy = now - sn->last_busy_ms < SNAPSHOT_BUSY_WINDOW_MS;
    sn->next_read_ms =
        is_busy ? now + u64_min(sn->hash_ms, took) + SNAPSHOT_PAUSE_FACTOR * took : now;
}

static void chunk_done(struct env_job *job)
{
    struct snapshot *sn = container_of(job, struct snapshot, job);
    struct service *s = sn->service;
    sn->is_reading = false;
    if (sn->call == NULL) {
        snapshot_free_if_idle(sn);
    } else if (sn->err != 0) {
        struct grpc_call *call = sn->call;
        bool is_corrupt = sn->err == ERR_CORRUPT;
        log_error("failed to read the database for a snapshot", LOG_ERR(sn->err));
        snapshot_end(sn);
        if (is_corrupt) {
            fail_corrupt(s, call);
        } else {
            grpc_call_fail(call, ERR_RPC_INTERNAL, NULL);
        }
    } else {
        exec_of(sn)->ops->timer_start(exec_of(sn), &sn->stall_timer, LIMIT_PLAN_HOLD_MS);
        schedule_next_read(sn);
        sn->awaits_hash = true;
        send_some(sn);
    }
    service_job_end(s);
}

static void chunk_start(struct snapshot *sn)
{
    rcbuf_unref(sn->chunk);
    sn->chunk = rcbuf_create(SNAPSHOT_CHUNK_BYTES);
    exec_of(sn)->ops->timer_stop(exec_of(sn), &sn->stall_timer);
    sn->read_started_ms = env_mono_ms(driver_env(sn->service->driver));
    sn->is_reading = true;
    sn->job.run = chunk_run;
    sn->job.done = chunk_done;
    service_job_start(sn->service, &sn->job);
}

static void on_pause_over(struct env_timer *t)
{
    chunk_start(container_of(t, struct snapshot, pause_timer));
}

static void chunk_next(struct snapshot *sn)
{
    uint64_t now = env_mono_ms(driver_env(sn->service->driver));
    if (now < sn->next_read_ms) {
        exec_of(sn)->ops->timer_start(exec_of(sn), &sn->pause_timer, sn->next_read_ms - now);
    } else {
        exec_of(sn)->ops->timer_stop(exec_of(sn), &sn->pause_timer);
        chunk_start(sn);
    }
}

/* SnapshotResponse{2: remaining_bytes, 3: blob, 4: version}; no header. */
static void send_message(struct snapshot *sn, struct slice blob, struct rcbuf *owner,
                         uint64_t remaining)
{
    struct buf *out = service_scratch(sn->service);
    char storage[SEMVER_TEXT_MAX];
    wire_append_u64(out, 2, remaining);
    wire_append_message_head(out, 3, blob.len);
    size_t head_len = out->len;
    wire_append_bytes(out, 4, service_storage_version(sn->service, storage));
    const struct grpc_part parts[] = {{slice_make(out->data, head_len), NULL},
                                      {blob, rcbuf_ref(owner)},
                                      {slice_skip(buf_slice(out), head_len), NULL}};
    grpc_call_send_parts(sn->call, parts, ARRAY_LEN(parts));
}

static void log_transfer(const struct snapshot *sn, const char *message)
{
    struct buf size = BUF_INIT;
    char storage[SEMVER_TEXT_MAX];
    struct slice version = service_storage_version(sn->service, storage);
    gocompat_size(&size, sn->total);
    log_info(
        message, LOG_U64("total-bytes", sn->total), LOG_STR("size", buf_cstr(&size)),
        LOG_NS("took", (env_mono_ms(driver_env(sn->service->driver)) - sn->started_ms) * 1000000),
        LOG_SLICE("storage-version", version));
    buf_deinit(&size);
}

static void send_digest(struct snapshot *sn)
{
    struct grpc_call *call = sn->call;
    if (bolt_tx_corruption(backend_view_tx(sn->view)).detected > sn->corruptions_before) {
        const struct service *s = sn->service;
        snapshot_end(sn);
        fail_corrupt(s, call);
        return;
    }
    uint8_t digest[SHA256_BYTES];
    sha256_finish(sn->sha, digest);
    sn->sha = NULL;
    send_message(sn, slice_make(digest, sizeof(digest)), NULL, 0);
    log_transfer(sn, "successfully sent database snapshot to client");
    snapshot_end(sn);
    grpc_call_finish(call);
}

static int recheck(struct snapshot *sn)
{
    struct core *core = sn->service->core;
    struct auth_info identity;
    if (sn->auth_epoch == sn->service->rechecks.epoch) {
        return 0;
    }
    sn->auth_epoch = sn->service->rechecks.epoch;
    int err = service_identify_pinned(sn->call, &sn->pin, &identity);
    if (err != 0) {
        return err;
    }
    return core_auth_check_root(core, &identity);
}

static void send_some(struct snapshot *sn)
{
    struct rcbuf *chunk = sn->chunk;
    int err = recheck(sn);
    if (err != 0) {
        struct grpc_call *call = sn->call;
        snapshot_end(sn);
        service_reject(call, err);
        return;
    }
    if (sn->awaits_hash) {
        if (sn->hashing != NULL) {
            return; /* continues in hash_done */
        }
        hash_start(sn);
    }
    while (sn->chunk_offset < chunk->len && grpc_call_can_send(sn->call)) {
        size_t n = chunk->len - sn->chunk_offset;
        n = n < SNAPSHOT_MESSAGE_BYTES ? n : (size_t)SNAPSHOT_MESSAGE_BYTES;
        sn->sent += n;
        send_message(sn, slice_make(chunk->data + sn->chunk_offset, n), chunk,
                     sn->total - sn->sent);
        sn->chunk_offset += n;
    }
    if (sn->chunk_offset < chunk->len) {
        return; /* continues in on_writable */
    }
    if (sn->sent < sn->total) {
        chunk_next(sn);
    } else if (sn->hashing == NULL) {
        send_digest(sn);
    }
}

static bool quota_acquire(const struct service *s, struct grpc_call *call)
{
    struct client_quota *share = grpc_call_quota(call);
    enum client_quota_status over =
        client_quota_acquire(share, CLIENT_QUOTA_UNSENT_BYTES, SNAPSHOT_HELD_BYTES);
    if (over != CLIENT_QUOTA_OK) {
        client_quota_release(share, CLIENT_QUOTA_UNSENT_BYTES, SNAPSHOT_HELD_BYTES);
        client_quota_log_rejection(share, CLIENT_QUOTA_UNSENT_BYTES, over,
                                   env_mono_ms(driver_env(s->driver)));
    }
    return over == CLIENT_QUOTA_OK;
}

/* Returns 0 if the transfer may start. The quota is then acquired. */
static int admit(const struct service_call *sc)
{
    if (bolt_corruption_is_on_disk(bolt_tx_corruption(backend_view_tx(sc->view.view)))) {
        return ERR_RPC_DAMAGED;
    }
    return quota_acquire(sc->service, sc->call) ? 0 : ERR_RPC_TOO_MANY_REQUESTS;
}

static void on_view(struct service_call *sc)
{
    struct grpc_call *call = sc->call;
    struct service *s = sc->service;
    void **slots = grpc_call_user(call);
    if (sc->req.err == 0) {
        sc->req.err = admit(sc);
        if (sc->req.err != 0) {
            backend_view_release(sc->view.view);
        }
    }
    if (sc->req.err != 0) {
        if (sc->req.err == ERR_RPC_DAMAGED) {
            fail_corrupt(s, call);
        } else {
            service_reject(call, sc->req.err);
        }
        service_call_end(sc);
        return;
    }
    struct snapshot *sn = mem_zalloc(sizeof(*sn));
    sn->service = s;
    sn->call = call;
    sn->view = sc->view.view;
    sn->auth_epoch = sc->method_data;
    (void)service_pin(call, &sn->pin);
    bolt_scrub_init(&sn->scrub);
    sn->sha = sha256_create();
    sn->stall_timer.fire = on_stall;
    sn->pause_timer.fire = on_pause_over;
    sn->calls_seen = s->calls_started;
    sn->corruptions_before = bolt_tx_corruption(backend_view_tx(sn->view)).detected;
    sn->total = bolt_tx_size_bytes(backend_view_tx(sn->view));
    slots[0] = NULL;
    slots[1] = sn;
    service_call_end(sc);
    sn->started_ms = env_mono_ms(driver_env(s->driver));
    log_transfer(sn, "sending database snapshot to client");
    chunk_start(sn);
}

void snapshot_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    if (standby_check_keys(grpc_call_service(call)) != 0) {
        service_reject(call, ERR_RPC_STANDBY_USERS);
    } else if (service_authorize_root_raw(call)) {
        struct service_call *sc =
            service_call_begin(grpc_call_service(call), call, CORE_VIEW, on_view);
        sc->method_data = sc->service->rechecks.epoch;
        service_call_submit(sc);
    }
}

void snapshot_on_writable(struct grpc_call *call)
{
    struct snapshot *sn = ((void **)grpc_call_user(call))[1];
    if (sn != NULL && !sn->is_reading) {
        send_some(sn);
    }
}

void snapshot_on_cancel(struct grpc_call *call, int err)
{
    struct snapshot *sn = ((void **)grpc_call_user(call))[1];
    if (sn == NULL) {
        service_on_cancel(call, err);
        return;
    }
    snapshot_end(sn);
}
