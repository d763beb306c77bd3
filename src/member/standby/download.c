/* SPDX-License-Identifier: Apache-2.0
 *
 * Streams a snapshot of the source into a file, and the revisions of that time into another.
 *
 * While etcd sends a snapshot, it cannot reuse freed pages, and a defragmentation blocks all its
 * requests. The download therefore runs only while the source's Status shows that it is well (S8).
 * Status is polled on the snapshot's connection, because a load balancer may send the others to
 * another member. It is also polled on the others, where it does not queue behind the snapshot.
 *
 * The event loop collects data while a job writes the previous part. The last 32 bytes of the
 * snapshot are always held back, because at the end they are its SHA-256 hash.
 */
#include <inttypes.h>

#include "base/backoff.h"
#include "base/limits.h"
#include "base/log.h"
#include "standby/internal.h"

enum { FILE_MODE = 0600, STALL_MS = 60000, WRITE_BYTES = 1 << 20, RECEIVED_BYTES_MAX = 8 << 20 };
enum { STATUS_INTERVAL_MS = 200, FORECAST_MS = 5000, QUOTA_PERCENT_MAX = 90, ARENA_BYTES = 256 };
/* Before the download. The watch must not start after the snapshot, and a proxy hides its members. */
enum { STATUS_ROUNDS = 3 };
/* The sender is known if one member gives this many consecutive responses. */
enum { SENDER_ROUNDS = 8 };
/* Flow control lets less than this much of the snapshot precede a prompt response. */
enum { QUEUED_BYTES_MAX = 2 * GRPC_CLIENT_STREAM_WINDOW };

/* ---- the job ---- */

static int space_check(struct standby *s, struct buf *error)
{
    uint64_t free_bytes, needed = s->download.needed_bytes;
    if (s->env->disk->ops->free_space(s->env->disk, s->data_dir, &free_bytes) != 0 ||
        free_bytes >= needed) {
        return 0;
    }
    buf_printf(error,
               "the disk has %" PRIu64 " MiB free, but the source's snapshot needs %" PRIu64
               " MiB. Free space, for example by removing " STANDBY_OLD_PREFIX "* in %s",
               free_bytes >> 20, (needed >> 20) + 1, s->data_dir);
    return ERR_NO_SPACE;
}

static int stream_write(struct standby *s, struct download_stream *t, struct buf *error)
{
    struct env_disk *disk = s->env->disk;
    struct slice data = buf_slice(&t->writing);
    unsigned flags = ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC | ENV_OPEN_BACKGROUND;
    int err = t->file != NULL ? 0 : disk->ops->open(disk, t->path, flags, FILE_MODE, &t->file);
    if (err != 0) {
        goto out;
    }
    if (data.len != 0) {
        err = t->file->ops->write_at(t->file, &data, 1, t->written_bytes);
    }
    if (err != 0) {
        goto out;
    }
    if (s->download.is_last) {
        err = t->file->ops->sync(t->file);
    }
out:
    t->written_bytes += data.len;
    if (err != 0) {
        buf_printf(error, "cannot write %s: ", t->path);
        env_disk_error(disk, error);
    }
    return err;
}

/* Leaves the hash of the written snapshot in `digest`. */
static void files_close(struct download *d, uint8_t digest[SHA256_BYTES])
{
    struct env_file *files[] = {d->snapshot.file, d->backlog.file};
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        if (files[i] != NULL) {
            files[i]->ops->close(files[i]);
        }
    }
    if (d->sha != NULL) {
        sha256_finish(d->sha, digest);
    }
    d->sha = NULL;
    d->snapshot.file = d->backlog.file = NULL;
}

void standby_download_remove(const struct standby *s)
{
    const char *paths[] = {s->download.snapshot.path, s->download.backlog.path};
    for (size_t i = 0; i < ARRAY_LEN(paths) && paths[i] != NULL; i++) {
        (void)env_remove_large(s->env->disk, paths[i]);
    }
}

static int job_run(struct standby *s, struct buf *error)
{
    struct download *d = &s->download;
    uint8_t digest[SHA256_BYTES] = {0};
    int err = d->is_aborted ? ERR_CLOSED : space_check(s, error);
    if (err != 0) {
        goto out;
    }
    err = stream_write(s, &d->snapshot, error);
    if (err != 0) {
        goto out;
    }
    if (d->backlog.path != NULL) {
        err = stream_write(s, &d->backlog, error);
    }
out:
    sha256_update(d->sha, d->snapshot.writing.data, d->snapshot.writing.len);
    if (d->is_last) {
        files_close(d, digest);
    }
    if (err == 0 && d->is_last && memcmp(digest, d->digest, SHA256_BYTES) != 0) {
        buf_append_cstr(error, "the source's snapshot does not match its checksum");
        err = ERR_CHECKSUM;
    }
    if (err != 0 && d->is_last) {
        standby_download_remove(s);
    }
    return err;
}

/* Passes all but the last `kept` received bytes to the job. */
static void stream_flush(struct download_stream *t, size_t kept)
{
    struct buf spare = t->writing;
    t->writing = t->received;
    t->received = spare;
    buf_clear(&t->received);
    if (kept > 0) {
        t->writing.len -= kept;
        buf_append(&t->received, t->writing.data + t->writing.len, kept);
    }
    if (t->call != NULL) {
        client_call_resume(t->call);
    }
}

static void job_start(struct standby *s, enum download_stage stage)
{
    struct download *d = &s->download;
    const struct buf *received = &d->snapshot.received;
    size_t kept = received->len < SHA256_BYTES ? received->len : SHA256_BYTES;
    d->stage = stage;
    d->is_aborted = d->err != 0;
    d->is_last = stage == DOWNLOAD_CLOSING;
    d->needed_bytes =
        d->total_bytes - d->snapshot.written_bytes + (s->node != NULL ? STANDBY_RESERVE_BYTES : 0);
    if (kept > 0) {
        memcpy(d->digest, received->data + received->len - kept, kept);
    }
    stream_flush(&d->snapshot, kept);
    stream_flush(&d->backlog, 0);
    standby_job_run(s, &d->job, job_run);
}

/* ---- the streams ---- */

/* Ends all calls. `err` is 0 if the snapshot is complete. The first error counts. */
static void receive_end(struct standby *s, int err, const char *reason)
{
    struct download *d = &s->download;
    if (d->err == 0) {
        d->err = err;
        standby_reason(d->failure, "%s", reason);
    }
    d->stage = d->stage < DOWNLOAD_RECEIVED ? DOWNLOAD_RECEIVED : d->stage;
    if (d->snapshot.call != NULL) {
        client_call_cancel(d->snapshot.call);
    }
    if (d->backlog.call != NULL) {
        client_call_cancel(d->backlog.call);
    }
    standby_source_request_end(&d->status);
    standby_source_request_end(&d->sender.status);
    standby_wake(s);
}

static void on_received(struct standby *s, struct download_stream *t)
{
    if (t->received.len >= RECEIVED_BYTES_MAX) {
        client_call_pause(t->call);
    }
    if (t->received.len >= WRITE_BYTES && !s->download.job.is_busy) {
        standby_wake(s);
    }
}

static void on_chunk(void *standby, struct slice response)
{
    struct standby *s = standby;
    struct download *d = &s->download;
    Etcdserverpb__SnapshotResponse r;
    struct arena arena;
    arena_init(&arena, ARENA_BYTES);
    int err = wire_pb_unpack_borrowed(&etcdserverpb__snapshot_response__descriptor, response,
                                      &arena, &r.base);
    if (err == 0 && d->bytes == 0 && r.remaining_bytes <= INT64_MAX) {
        d->total_bytes = r.blob.len + r.remaining_bytes + SHA256_BYTES;
    }
    if (err != 0 || r.blob.len > d->total_bytes - d->bytes) {
        receive_end(s, ERR_MALFORMED,
                    "the source's snapshot is malformed, or longer than announced");
    } else if (r.blob.len > 0) {
        buf_append_slice(&d->snapshot.received, wire_pb_slice(r.blob));
        d->bytes += r.blob.len;
        d->progress_ms = env_mono_ms(s->env);
        on_received(s, &d->snapshot);
    }
    arena_deinit(&arena);
}

static void on_snapshot_done(void *standby, const struct client_status *status)
{
    struct standby *s = standby;
    char reason[STANDBY_REASON_BYTES] = "";
    s->download.snapshot.call = NULL;
    if (standby_source_error(status) != 0) {
        standby_source_failure(s, status, reason);
    }
    receive_end(s, standby_source_error(status), reason);
}

static int on_revision(void *standby, int64_t revision, struct buf *body)
{
    struct standby *s = standby;
    s->download.watch_rev = revision;
    s->download.watch_count = 0;
    wire_append_message(&s->download.backlog.received, 1, buf_slice(body));
    on_received(s, &s->download.backlog);
    return 0;
}

static void on_watch_response(void *standby, struct slice response)
{
    struct standby *s = standby;
    struct download *d = &s->download;
    struct wire_watch_resp r = {0};
    int err = wire_watch_resp_decode(response, NULL, &r);
    if (err == 0 && r.header.cluster_id == s->state.cluster_id) {
        err = standby_assembler_add(&d->assembler, response, false);
    }
    if (err != 0 || r.canceled) {
        d->watch_rev = r.compact_revision > 0 && r.compact_revision < BACKUP_REV_MAX
                           ? r.compact_revision
                           : d->watch_rev;
        (void)client_token_renew(d->client);
        client_call_cancel(d->backlog.call);
    }
}

static void on_watch_done(void *standby, const struct client_status *status)
{
    (void)status;
    ((struct standby *)standby)->download.backlog.call = NULL;
}

static void streams_start(struct standby *s)
{
    struct download *d = &s->download;
    log_info("requesting a snapshot of the source", LOG_U64("bytes", d->total_bytes));
    d->stage = DOWNLOAD_RECEIVING;
    d->start_ms = d->progress_ms = env_mono_ms(s->env);
    d->snapshot.call =
        standby_source_start(d->client, SOURCE_SNAPSHOT, NULL,
                             (struct client_call_options){
                                 .on_message = on_chunk, .on_done = on_snapshot_done, .arg = s});
    standby_wake(s);
}

static void watch_start(struct standby *s)
{
    struct download *d = &s->download;
    log_info("watching the source during the download", LOG_I64("revision", d->watch_rev));
    d->watch_ms = env_mono_ms(s->env) + backoff_ms(++d->watch_count, STANDBY_TICK_MS, STALL_MS);
    standby_assembler_deinit(&d->assembler);
    d->assembler = (struct assembler){.overlap_rev = d->watch_rev,
                                      .bytes_max = STANDBY_REVISION_BYTES_MAX,
                                      .on_revision = on_revision,
                                      .arg = s};
    d->backlog.call = standby_source_watch(
        d->client, d->watch_rev, WATCH_ALL,
        (struct client_call_options){
            .on_message = on_watch_response, .on_done = on_watch_done, .arg = s});
}

/* ---- the source's health ---- */

/* The file grows only when its free pages are used up, or are too fragmented. The response may
 * be `age_ms` old, and the next one may take as long. */
static void status_assess(struct standby *s, const struct source_call *status, uint64_t age_ms)
{
    const Etcdserverpb__StatusResponse *r = &status->as.status;
    struct download *d = &s->download;
    char reason[STANDBY_REASON_BYTES];
    int64_t setting = r->dbsizequota != 0 ? r->dbsizequota : s->member->driver.quota_bytes;
    uint64_t quota = setting == 0 ? LIMIT_QUOTA_BYTES_DEFAULT : (uint64_t)setting;
    uint64_t file = (uint64_t)r->dbsize, used = (uint64_t)r->dbsizeinuse;
    if (d->stage < DOWNLOAD_RECEIVING) {
        int64_t revision = standby_source_header(buf_slice(&status->response)).revision;
        d->total_bytes = d->file_bytes = u64_max(d->file_bytes, file);
        d->used_bytes = u64_max(d->used_bytes, used);
        d->watch_rev = revision < d->watch_rev ? revision : d->watch_rev;
    }
    uint64_t elapsed_ms =
        u64_max(env_mono_ms(s->env) - d->start_ms, age_ms + FORECAST_MS / 4) - age_ms;
    uint64_t growth =
        (u64_max(used, d->used_bytes) - d->used_bytes) / elapsed_ms * (FORECAST_MS + 2 * age_ms);
    if (u64_max(used + growth, file > d->file_bytes ? file : 0) >=
        quota / 100 * QUOTA_PERCENT_MAX) {
        standby_reason(
            reason,
            "the source uses %" PRIu64 " of %" PRIu64 " MiB, and grows during a snapshot. %s"
            "Raise its quota, or try again with fewer writes or a faster link",
            used >> 20, quota >> 20,
            r->dbsizequota != 0 ? "" : "Set --quota-backend-bytes to the source's value. ");
        receive_end(s, ERR_LIMIT, reason);
    }
}

static void status_fail(struct standby *s, int err, const char *failure)
{
    char reason[STANDBY_REASON_BYTES];
    standby_reason(reason, "canceled to protect the source, which does not report its status: %s",
                   failure);
    receive_end(s, err, reason);
}

/* The client uses the endpoints in turn. */
static void status_tick(struct standby *s)
{
    struct download *d = &s->download;
    uint64_t now = env_mono_ms(s->env);
    if (d->status.err != 0) {
        status_fail(s, d->status.err, d->status.failure);
    } else if (d->status.response.len > 0) {
        d->status_count++;
        status_assess(s, &d->status, 0);
        standby_source_request_end(&d->status);
    }
    if (d->err == 0 && (d->status_count % s->endpoints.count != 0 || now >= d->status_ms)) {
        d->status_ms = now + STATUS_INTERVAL_MS;
        standby_source_request(s, &d->status, SOURCE_STATUS, NULL);
    }
}

/* ---- the member that sends the snapshot ---- */

/* Connects to the first reachable endpoint from `first` on. Returns false if there is none. */
static bool sender_select(struct standby *s, size_t first)
{
    struct download *d = &s->download;
    for (size_t i = first; i < s->endpoints.count; i++) {
        if (client_endpoint_at(s->client, i).is_up) {
            standby_source_request_end(&d->sender.status);
            standby_source_disconnect(&d->client);
            d->sender = (struct download_sender){.endpoint = i};
            d->client = standby_source_connect(s, i, 1);
            standby_wake(s);
            return true;
        }
    }
    return false;
}

/* The ID changes if a proxy routes each call separately, or a new connection leads elsewhere. */
static void sender_identify(struct standby *s, uint64_t member_id)
{
    struct download *d = &s->download;
    if (d->sender.status_count++ == 0) {
        d->sender.member_id = member_id;
    }
    if (member_id == d->sender.member_id || d->sender.is_unknown) {
        return;
    }
    if (d->stage != DOWNLOAD_IDENTIFYING) {
        receive_end(s, ERR_NET,
                    "canceled to protect the source: a load balancer switched to another member. "
                    "List the members' own URLs in --standby-of");
    } else if (d->is_automatic) {
        receive_end(
            s, ERR_UNSUPPORTED,
            "a proxy hides which member would send the snapshot. List the members' own URLs in "
            "--standby-of, or accept the risk to its quota with `cairnctl standby reseed`");
    } else {
        d->sender.is_unknown = true;
        log_warn(
            "a proxy hides which member sends the snapshot, so that member may reach its quota "
            "unnoticed. List the members' own URLs in --standby-of",
            LOG_U64("bytes", d->total_bytes));
    }
}

static void sender_tick(struct standby *s)
{
    struct download *d = &s->download;
    struct source_call *status = &d->sender.status;
    uint64_t now = env_mono_ms(s->env), age_ms = now - d->sender.asked_ms;
    /* Later calls can queue behind the snapshot, so they have no fixed timeout. */
    bool is_identifying = d->sender.status_count + 1 < SENDER_ROUNDS;
    if (status->call != NULL) {
        if (age_ms >= STANDBY_STATUS_MS && d->bytes - d->sender.asked_bytes > QUEUED_BYTES_MAX) {
            status_fail(s, ERR_TIMED_OUT, "the member that sends the snapshot does not respond");
        }
        return;
    }
    bool is_unfit =
        status->err != 0 || status->as.status.islearner || status->as.status.n_errors > 0;
    if (is_identifying && is_unfit && sender_select(s, d->sender.endpoint + 1)) {
        return;
    }
    if (status->err != 0) {
        status_fail(s, status->err, status->failure);
    } else if (status->response.len > 0) {
        uint64_t member_id = standby_source_header(buf_slice(&status->response)).member_id;
        status_assess(s, status, age_ms);
        sender_identify(s, member_id);
        standby_source_request_end(status);
    }
    if (d->err == 0 && (is_identifying || age_ms >= STATUS_INTERVAL_MS)) {
        d->sender.asked_ms = now;
        d->sender.asked_bytes = d->bytes;
        standby_source_request_on(s, d->client, is_identifying ? STANDBY_STATUS_MS : 0, status,
                                  SOURCE_STATUS, NULL);
    }
}

/* ---- lifecycle ---- */

bool standby_download_is_allowed(const struct standby *s)
{
    return s->snapshot_interval_s > 0 &&
           standby_wall_ms(s) / 1000 - s->state.snapshot_s > s->snapshot_interval_s;
}

void standby_download_start(struct standby *s, const char *path, bool watches, bool is_automatic)
{
    struct download *d = &s->download;
    ensure(d->stage == DOWNLOAD_IDLE); /* S8 */
    standby_download_deinit(d);
    d->stage = DOWNLOAD_CHECKING;
    d->is_automatic = is_automatic;
    d->sha = sha256_create();
    d->snapshot.path =
        path != NULL ? mem_strdup(path) : data_dir_path(s->data_dir, DATA_DIR_SOURCE_COPY);
    d->backlog.path = watches ? data_dir_path(s->data_dir, DATA_DIR_NEW_BACKLOG) : NULL;
    d->watch_rev = INT64_MAX;
    standby_wake(s);
}

static void streams_free(struct download *d)
{
    standby_source_disconnect(&d->client);
    buf_deinit(&d->snapshot.received);
    buf_deinit(&d->snapshot.writing);
    buf_deinit(&d->backlog.received);
    buf_deinit(&d->backlog.writing);
    standby_assembler_deinit(&d->assembler);
}

static void stage_continue(struct standby *s)
{
    struct download *d = &s->download;
    if (d->stage == DOWNLOAD_CHECKING && d->status_count >= STATUS_ROUNDS * s->endpoints.count) {
        d->stage = DOWNLOAD_IDENTIFYING;
        if (!sender_select(s, 0)) {
            status_fail(s, ERR_NET, "the connection was lost");
        }
    } else if (d->stage == DOWNLOAD_IDENTIFYING && d->sender.status_count >= SENDER_ROUNDS) {
        job_start(s, DOWNLOAD_CREATING);
    } else if (d->stage == DOWNLOAD_CREATING) {
        d->stage = DOWNLOAD_RECORDING; /* first, so that a crash loop cannot repeat the snapshot */
        s->state.snapshot_s = standby_wall_ms(s) / 1000;
        standby_save(s);
    } else if (d->stage == DOWNLOAD_RECORDING && !s->save.is_busy && s->save.err != 0) {
        receive_end(s, s->save.err, "cannot write member/cairn/standby. Check the disk");
    } else if (d->stage == DOWNLOAD_RECORDING && !s->save.is_busy) {
        streams_start(s);
    } else if (d->stage == DOWNLOAD_RECEIVING &&
               d->snapshot.received.len + d->backlog.received.len >= WRITE_BYTES) {
        job_start(s, DOWNLOAD_RECEIVING);
    } else if (d->stage == DOWNLOAD_RECEIVED) {
        job_start(s, DOWNLOAD_CLOSING);
    } else if (d->stage == DOWNLOAD_CLOSING) {
        d->stage = DOWNLOAD_IDLE;
        streams_free(d);
    }
}

void standby_download_tick(struct standby *s)
{
    struct download *d = &s->download;
    if (d->stage == DOWNLOAD_IDLE) {
        return;
    }
    if (!d->job.is_busy && d->job.err != 0) {
        receive_end(s, d->job.err, buf_cstr(&d->job.error));
    } else if (d->stage == DOWNLOAD_RECEIVING && env_mono_ms(s->env) - d->progress_ms >= STALL_MS) {
        receive_end(s, ERR_TIMED_OUT, "the download has made no progress for 60 s");
    } else if (d->stage <= DOWNLOAD_RECEIVING && d->stage != DOWNLOAD_IDENTIFYING &&
               d->status.call == NULL) {
        /* Not while identifying: two alternating polls could hide a round-robin proxy. */
        status_tick(s);
    }
    if (d->stage >= DOWNLOAD_IDENTIFYING && d->stage <= DOWNLOAD_RECEIVING) {
        sender_tick(s);
    }
    if (d->stage == DOWNLOAD_RECEIVING && d->backlog.path != NULL && d->backlog.call == NULL &&
        env_mono_ms(s->env) >= d->watch_ms) {
        watch_start(s);
    }
    if (!d->job.is_busy) {
        stage_continue(s);
    }
}

void standby_download_cancel(struct standby *s)
{
    if (s->download.stage != DOWNLOAD_IDLE && s->download.stage <= DOWNLOAD_RECEIVING) {
        receive_end(s, ERR_CLOSED, "the download was canceled");
    }
}

void standby_download_deinit(struct download *d)
{
    ensure(!d->job.is_busy && d->snapshot.call == NULL);
    files_close(d, d->digest);
    streams_free(d);
    buf_deinit(&d->job.error);
    mem_free(d->snapshot.path);
    mem_free(d->backlog.path);
    *d = (struct download){0};
}
