/* SPDX-License-Identifier: Apache-2.0
 *
 * Seeds an empty data directory from a snapshot of the source.
 *
 * All checks run before the directory is touched. The member is built in the staging directory,
 * together with its state file, and appears with one rename.
 */
#include <inttypes.h>

#include "base/limits.h"
#include "base/log.h"
#include "standby/internal.h"

enum { PAUSE_MS = 5, PROGRESS_MS = 1000, PROGRESS_LOG_MS = 10000 };
enum { STATUS_VERSION = 2, STATUS_DB_SIZE = 3, STATUS_DB_SIZE_IN_USE = 9 };

/* Earlier releases can drop a delete event at a compaction revision (etcd issue 18089). */
static const struct semver VERSION_MIN = {3, 5, 16};

struct seed {
    struct standby *standby;
    const struct standby_options *options;
    struct client_runner runner;
    struct client_error failure; /* of the last call */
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

/* Explains the failure of a call, which tried to do `what`. */
static int call_failed(struct seed *d, int err, const char *what)
{
    const char *connection = client_last_failure(d->standby->client);
    bool is_unreachable = d->failure.is_deadline && connection[0] != '\0';
    buf_printf(d->error, "cannot %s: %s. %s", what,
               is_unreachable ? connection : buf_cstr(&d->failure.text), advice_for(err));
    return err;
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

/* Free pages do not count against the quota. */
static int quota_check(struct seed *d, uint64_t used_bytes)
{
    int64_t flag = d->standby->member->driver.quota_bytes;
    uint64_t quota = flag == 0 ? LIMIT_QUOTA_BYTES_DEFAULT : (uint64_t)flag;
    if (flag < 0 || used_bytes < quota - quota / LIMIT_QUOTA_RESERVE_DIVISOR) {
        return 0;
    }
    buf_printf(d->error,
               "the source's database holds %" PRIu64 " bytes, too much for the quota of %" PRIu64
               " bytes. Set --quota-backend-bytes to the source's quota, or to %" PRIu64,
               used_bytes, quota, 2 * used_bytes);
    return ERR_LIMIT;
}

static int status_check(struct seed *d, struct slice response)
{
    struct standby_state *state = &d->standby->state;
    uint64_t cluster_id = source_header(response).cluster_id, used_bytes = 0;
    struct slice version = SLICE_LIT("?");
    struct wire_scan s;
    for (wire_scan_init(&s, response); wire_scan_next(&s);) {
        if (s.field == STATUS_VERSION && s.type == WIRE_LEN) {
            version = s.bytes;
        } else if (s.field == STATUS_DB_SIZE || s.field == STATUS_DB_SIZE_IN_USE) {
            used_bytes = s.number;
        }
    }
    int err = version_check(d, version);
    if (err == 0 &&
        (cluster_id == 0 || (state->cluster_id != 0 && state->cluster_id != cluster_id))) {
        buf_append_cstr(d->error, "the endpoints belong to different clusters. List the members of "
                                  "one cluster");
        err = ERR_INVALID;
    }
    state->cluster_id = cluster_id;
    return err != 0 ? err : quota_check(d, used_bytes);
}

/* A source without a quorum, or a standby that does not follow, would serve a snapshot that cannot be followed. */
static int read_check(struct seed *d)
{
    struct buf body = BUF_INIT, response = BUF_INIT;
    wire_range_req_encode(&body,
                          &(struct wire_range_req){.key = SLICE_LIT("/"), .count_only = true});
    const struct client_request range = {.method = source_method_path(SOURCE_RANGE),
                                         .body = buf_slice(&body),
                                         .is_read = true,
                                         .timeout_ms = STANDBY_CALL_MS};
    int err = client_sync_call(d->standby->client, &d->runner, &range, &response, &d->failure);
    buf_deinit(&body);
    buf_deinit(&response);
    return err == 0 ? 0 : call_failed(d, err, "make a linearizable read on the source");
}

/* The client uses its endpoints in turn, so this asks each one that is connected. */
static int source_inspect(struct seed *d)
{
    struct client *client = d->standby->client;
    const struct standby_options *o = d->options;
    const struct client_request status = {.method = source_method_path(SOURCE_STATUS),
                                          .is_read = true,
                                          .timeout_ms = STANDBY_CALL_MS};
    struct buf response = BUF_INIT;
    int err = o->user[0] == '\0' ? 0
                                 : client_login(client, &d->runner, o->user, o->password,
                                                STANDBY_CALL_MS, &d->failure);
    err = err == 0 ? 0 : call_failed(d, err, "log in to the source");
    for (size_t i = 0; err == 0 && i < 2 * o->endpoints->count; i++) {
        err = client_sync_call(client, &d->runner, &status, &response, &d->failure);
        err = err == 0 ? status_check(d, buf_slice(&response))
                       : call_failed(d, err, "get the source's status");
    }
    buf_deinit(&response);
    return err != 0 ? err : read_check(d);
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
    for (download_start(s, path); download->is_active; download_tick(s)) {
        d->options->wait.pause(d->options->wait.arg, PAUSE_MS);
        progress_report(d);
    }
    if (download->err == ERR_NET || download->err == ERR_TIMED_OUT || err_is_rpc(download->err)) {
        buf_printf(d->error, "cannot download the source's snapshot: %s. %s", download->failure,
                   advice_for(download->err));
    } else {
        buf_append_cstr(d->error, download->failure);
    }
    return download->err;
}

static int directory_create(struct seed *d)
{
    struct standby_switch *to = &d->standby->replace.to;
    char *path;
    replace_prepare(d->standby, 0);
    int err = restore_staging_begin(&to->staging, &path, d->error);
    if (err != 0) {
        return err;
    }
    err = snapshot_download(d, path);
    if (err == 0) {
        d->options->on_status(NULL, "building the standby from the source's snapshot");
        to->conf.file = path;
        err = standby_switch_build(to, d->error);
    }
    err = err != 0 ? err : restore_staging_install(&to->staging, d->error);
    if (err != 0) {
        struct buf ignored = BUF_INIT; /* the next start clears it too */
        (void)!restore_staging_clear(&to->staging, &ignored);
        buf_deinit(&ignored);
    }
    mem_free(path);
    return err;
}

int standby_seed(struct standby *s, const struct standby_options *o, struct buf *error)
{
    struct seed d = {.standby = s,
                     .options = o,
                     .runner = {o->wait.run, o->wait.stop, o->wait.arg},
                     .logged_ms = env_mono_ms(s->env),
                     .error = error};
    client_error_init(&d.failure);
    int err = source_inspect(&d);
    err = err != 0 ? err : directory_create(&d);
    if (err == 0) {
        log_info("seeded the standby", LOG_HEX("source-cluster-id", s->state.cluster_id),
                 LOG_U64("bytes", s->download.bytes));
    }
    client_error_deinit(&d.failure);
    return err;
}
