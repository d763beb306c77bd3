/* SPDX-License-Identifier: Apache-2.0
 *
 * Seeds an empty data directory from a snapshot of the source.
 *
 * All checks run before the directory is touched. The member is built in the staging directory,
 * together with its state file, and appears with one rename.
 */
#include <inttypes.h>

#include "base/log.h"
#include "standby/internal.h"

enum { PAUSE_MS = 5, PROGRESS_MS = 1000, PROGRESS_LOG_MS = 10000, RETRY_S = 300, FILE_MODE = 0600 };

/* Earlier releases can drop a delete event at a compaction revision (etcd issue 18089). */
static const struct semver VERSION_MIN = {3, 5, 16};

struct seed {
    struct standby *standby;
    const struct standby_options *options;
    struct source_call call;
    uint64_t status_ms, logged_ms;
    struct buf *error;
};

static const char *advice_for(int err)
{
    bool is_denied = err == ERR_RPC_AUTH_FAILED || err == ERR_RPC_USER_EMPTY ||
                     err == ERR_RPC_PERMISSION_DENIED || err == ERR_RPC_USER_NOT_FOUND;
    return is_denied ? "The standby needs a user with the root role: set --standby-user and "
                       "CAIRN_STANDBY_PASSWORD, or use that user's certificate"
                     : "Check that the source is healthy and reachable, and check "
                       "--standby-cacert, --standby-cert and --standby-key";
}

/* Explains `err`, unless it is 0, of the attempt to do `what`. */
static int explain(struct seed *d, int err, const char *what, const char *cause)
{
    bool has_advice = err == ERR_NET || err == ERR_TIMED_OUT || err_is_rpc(err);
    if (err != 0) {
        buf_printf(d->error, "cannot %s: %s%s%s", what, cause, has_advice ? ". " : "",
                   has_advice ? advice_for(err) : "");
    }
    return err;
}

static int call(struct seed *d, enum source_method method, const ProtobufCMessage *request,
                const char *what)
{
    for (standby_source_request(d->standby, &d->call, method, request); d->call.call != NULL;) {
        d->options->wait.pause(d->options->wait.arg, PAUSE_MS);
    }
    return explain(d, d->call.err, what, d->call.failure);
}

/* ---- checks ---- */

static int version_check(struct seed *d, struct slice text)
{
    struct semver v;
    const struct compat_rules *pin = d->standby->member->driver.pin;
    bool is_supported = semver_parse(text, &v) == 0 && semver_compare(v, VERSION_MIN) >= 0 &&
                        v.major == 3 && v.minor <= COMPAT_LATEST;
    if (is_supported && pin != NULL && pin->version.minor > v.minor) {
        buf_printf(
            d->error,
            "the source runs etcd 3.%u, which could not open a backup of version 3.%u. Remove "
            "--compatibility-version",
            (unsigned)v.minor, (unsigned)pin->version.minor);
        return ERR_UNSUPPORTED;
    }
    if (is_supported) {
        return 0;
    }
    buf_printf(d->error,
               "a member of the source runs etcd %.*s, but a standby needs a version from 3.5.16 "
               "to 3.%d. Upgrade whichever of the source and Cairn is too old",
               (int)(text.len < SEMVER_TEXT_MAX ? text.len : SEMVER_TEXT_MAX), text.data,
               (int)COMPAT_LATEST);
    return ERR_UNSUPPORTED;
}

static int login(struct seed *d)
{
    const struct standby_options *o = d->options;
    struct client_runner runner = {o->wait.run, o->wait.stop, o->wait.arg};
    struct client_error failure;
    client_error_init(&failure);
    int err =
        client_login(d->standby->client, &runner, o->user, o->password, STANDBY_CALL_MS, &failure);
    const char *connection = client_last_failure(d->standby->client);
    bool is_unreachable = failure.is_deadline && connection[0] != '\0';
    err = explain(d, err, "log in to the source",
                  is_unreachable ? connection : buf_cstr(&failure.text));
    client_error_deinit(&failure);
    return err;
}

/* The client uses its endpoints in turn, so this asks each one that is connected. A source without
 * a quorum, or a standby that does not follow, would serve a snapshot that cannot be followed. */
static int source_inspect(struct seed *d)
{
    const Etcdserverpb__RangeRequest range = standby_source_range(0);
    int err = d->options->user[0] == '\0' ? 0 : login(d);
    for (size_t i = 0; err == 0 && i < 2 * d->standby->endpoints.count; i++) {
        err = call(d, SOURCE_STATUS, NULL, "get the source's status");
        if (err == 0) {
            err = version_check(d, slice_cstr(d->call.as.status.version));
        }
        d->standby->state.cluster_id =
            standby_source_header(buf_slice(&d->call.response)).cluster_id;
    }
    if (err != 0) {
        return err;
    }
    return call(d, SOURCE_RANGE, &range.base, "make a linearizable read on the source");
}

/* ---- the snapshot ---- */

static void progress_report(struct seed *d)
{
    const struct download *download = &d->standby->download;
    uint64_t now = env_mono_ms(d->standby->env);
    if (now - d->status_ms < PROGRESS_MS) {
        return;
    }
    struct buf text = BUF_INIT;
    buf_printf(&text, "downloading the source's snapshot: %" PRIu64 " of %" PRIu64 " MiB",
               download->bytes >> 20, download->total_bytes >> 20);
    d->options->on_status(NULL, buf_cstr(&text));
    d->status_ms = now;
    if (now - d->logged_ms >= PROGRESS_LOG_MS) {
        d->logged_ms = now;
        log_info("downloading the source's snapshot", LOG_U64("bytes", download->bytes),
                 LOG_U64("remaining-bytes", download->total_bytes - download->bytes));
    }
    buf_deinit(&text);
}

static int snapshot_download(struct seed *d, const char *path)
{
    struct standby *s = d->standby;
    const struct download *download = &s->download;
    for (standby_download_start(s, path, true, false); download->stage != DOWNLOAD_IDLE;
         standby_download_tick(s)) {
        d->options->wait.pause(d->options->wait.arg, PAUSE_MS);
        progress_report(d);
    }
    return explain(d, download->err, "download the source's snapshot", download->failure);
}

static int directory_create(struct seed *d)
{
    struct standby_switch *to = &d->standby->replace.to;
    char *path;
    standby_replace_prepare(d->standby, 0);
    int err = restore_staging_begin(&to->staging, &path, d->error);
    if (err != 0) {
        return err;
    }
    err = snapshot_download(d, path);
    if (err == 0) {
        d->options->on_status(NULL, "building the standby from the source's snapshot");
        to->conf.file = path;
        to->backlog = d->standby->download.backlog.path;
        to->state.snapshot_s = d->standby->state.snapshot_s;
        err = standby_switch_build(to, d->error);
    }
    if (err == 0) {
        err = restore_staging_install(&to->staging, d->error);
    }
    if (err != 0) {
        struct buf ignored = BUF_INIT; /* the next start clears it too */
        standby_download_remove(d->standby);
        (void)!restore_staging_clear(&to->staging, &ignored);
        buf_deinit(&ignored);
    }
    mem_free(path);
    return err;
}

/* A supervisor restarts a failed seed at once, and each attempt costs the source a snapshot. */
static void retry_await(const struct seed *d, const char *mark)
{
    const struct standby *s = d->standby;
    struct env_stat stat = {0};
    int64_t pause_s = s->snapshot_interval_s > 0 && s->snapshot_interval_s < RETRY_S
                          ? s->snapshot_interval_s
                          : RETRY_S;
    (void)s->env->disk->ops->stat(s->env->disk, mark, &stat);
    int64_t age_s = (standby_wall_ms(s) - stat.mtime_ms) / 1000;
    age_s = age_s > 0 ? age_s : 0;
    for (int64_t n = age_s; n < pause_s && env_exists(s->env->disk, mark); n++) {
        if (n == age_s) {
            log_warn("the last seed failed, so the next one waits. This file has the cause; remove "
                     "it to start now",
                     LOG_STR("path", mark), LOG_I64("wait-seconds", pause_s - age_s));
        }
        d->options->on_status(NULL, "waiting after a failed seed; see the log");
        d->options->wait.pause(d->options->wait.arg, 1000);
    }
    (void)s->env->disk->ops->unlink(s->env->disk, mark);
}

int standby_seed(struct standby *s, const struct standby_options *o, struct buf *error)
{
    struct seed d = {.standby = s, .options = o, .logged_ms = env_mono_ms(s->env), .error = error};
    char *mark = env_path_join(s->data_dir, DATA_DIR_RESTORE_PREFIX "seed-failed");
    retry_await(&d, mark);
    int err = source_inspect(&d);
    if (err == 0) {
        err = directory_create(&d);
    }
    if (err == 0) {
        log_info("seeded the standby", LOG_HEX("source-cluster-id", s->state.cluster_id),
                 LOG_U64("bytes", s->download.bytes));
    } else if (s->download.bytes > 0) {
        (void)env_write_file(s->env->disk, mark, buf_slice(error), FILE_MODE);
    }
    mem_free(mark);
    standby_source_request_end(&d.call);
    return err;
}
