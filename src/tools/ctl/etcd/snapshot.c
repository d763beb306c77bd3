/* SPDX-License-Identifier: Apache-2.0
 *
 * `snapshot save`, and the `snapshot status` and `snapshot restore` of etcdctl 3.5.
 *
 * `save` writes the stream to FILE.part. Once the size shows that the checksum has arrived, it
 * syncs and renames the file, so FILE appears atomically. As cairnctl, it verifies the pages first.
 *
 * With several endpoints, it uses one that confirms that it is current, and prefers a follower. If
 * the transfer fails, it restarts from the beginning with the next endpoint.
 */
#include <inttypes.h>

#include "base/gocompat.h"
#include "base/log.h"
#include "base/progress.h"
#include "bolt/bolt.h"
#include "bolt/whole_file.h"
#include "ctl/endpoint_select.h"
#include "utl/utl.h"
#include "os/os.h"
#include "ctl/etcd/commands.h"

enum { SHA_BYTES = 32, SECTOR_BYTES = 512, PROGRESS_AFTER_MS = 2000, PROGRESS_EVERY_MS = 500 };

struct save {
    struct ctl *c;
    const char *path;
    char *part;
    const char *endpoint;
    struct env_file *file;
    uint64_t size;
    uint64_t start_ms;
    uint64_t shown_ms; /* time of the last progress line, or 0 */
    bool has_begun;
    bool may_be_stale;
    bool is_final;    /* another endpoint would fail too */
    char version[32]; /* storage version; "" before 3.6 */
};

static int fail_io(struct ctl *c, const char *what)
{
    int rc = cli_fail(&c->fail, CLI_RC_INTERRUPTED, "%s: ", what);
    os_append_errno(&c->fail.text);
    return rc;
}

/* Only as cairnctl, and only on a terminal. */
static void show_progress(struct save *s, uint64_t remaining)
{
    uint64_t now = env_mono_ms(s->c->env);
    if (s->c->is_etcd_name || !os_is_tty(OS_STDERR) || now - s->start_ms < PROGRESS_AFTER_MS ||
        now - s->shown_ms < PROGRESS_EVERY_MS) {
        return;
    }
    struct buf line = BUF_INIT;
    s->shown_ms = now;
    buf_append_cstr(&line, "\r\033[K");
    progress_describe(&line, s->size, s->size + remaining, now - s->start_ms);
    (void)!os_write(OS_STDERR, buf_slice(&line));
    buf_deinit(&line);
}

static void end_progress(struct save *s)
{
    if (s->shown_ms != 0) {
        (void)!os_write(OS_STDERR, SLICE_LIT("\r\033[K"));
    }
}

static int on_chunk(void *arg, struct slice msg)
{
    struct save *s = arg;
    struct wire_scan scan;
    struct slice blob = SLICE_NULL;
    uint64_t remaining = 0;
    wire_scan_init(&scan, msg);
    while (wire_scan_next(&scan)) {
        if (scan.field == 2 && scan.type == WIRE_VARINT) {
            remaining = scan.number;
        } else if (scan.field == 3 && scan.type == WIRE_LEN) {
            blob = scan.bytes;
        } else if (scan.field == 4 && scan.type == WIRE_LEN &&
                   scan.bytes.len < sizeof(s->version)) {
            memcpy(s->version, scan.bytes.data, scan.bytes.len);
            s->version[scan.bytes.len] = '\0';
        }
    }
    if (scan.err != 0) {
        return scan.err;
    }
    if (!s->has_begun) {
        s->has_begun = true;
        log_info("fetching snapshot", LOG_STR("endpoint", s->endpoint));
    }
    int err = blob.len == 0 ? 0 : s->file->ops->write_at(s->file, &blob, 1, s->size);
    s->size += blob.len;
    show_progress(s, remaining);
    return err;
}

/* Before the first chunk, etcd's client returns the raw gRPC error instead of its own text. */
static int fail_fetch(struct ctl *c, bool has_begun)
{
    struct client_error *e = &c->error;
    if (has_begun || e->is_deadline || e->code == GRPC_DEADLINE_EXCEEDED) {
        return cli_fail(&c->fail, CLI_RC_INTERRUPTED, "%s%s",
                        has_begun ? "could not write snapshot: " : "", buf_cstr(&e->text));
    }
    return cli_fail(&c->fail, CLI_RC_INTERRUPTED, "rpc error: code = %s desc = %s",
                    client_code_name(e->code), buf_cstr(&e->desc));
}

/* A member serves a snapshot even without a quorum, which is a way to recover. A linearizable read
 * shows that it has all acknowledged writes. It also bounds the wait for the connection. */
static int confirm_current(struct save *s, struct client *client)
{
    struct ctl *c = s->c;
    struct buf reply = BUF_INIT;
    const struct client_request req = {
        .method = "/etcdserverpb.KV/Range",
        .body = SLICE_LIT("\x0a\x01\x00\x48\x01"), /* counts one key */
        .is_read = true,
        .timeout_ms = (uint64_t)cli_number(c->cli, "dial-timeout") / 1000000};
    int err = client_sync_call(client, &c->runner, &req, &reply, &c->error);
    buf_deinit(&reply);
    if (err != 0 && !client_endpoint_at(client, 0).is_up) {
        ctl_explain_error(c, client, req.method);
        return cli_fail(&c->fail, CLI_RC_INTERRUPTED, "%s", buf_cstr(&c->error.text));
    }
    s->may_be_stale = err != 0;
    return 0;
}

static int fetch(struct save *s, struct client *client)
{
    struct ctl *c = s->c;
    /* No timeout unless the flag is set, because a snapshot can take arbitrarily long. */
    struct client_request req = {
        .method = "/etcdserverpb.Maintenance/Snapshot",
        .is_read = true,
        .no_wait = true,
        .timeout_ms = cli_is_changed(c->cli, "command-timeout") ? ctl_timeout_ms(c) : 0};
    log_info("opened snapshot stream; downloading");
    int err = client_sync_stream(client, &c->runner, &req, on_chunk, s, &c->error);
    end_progress(s);
    if (err == 0) {
        log_info("completed snapshot read; closing");
        return 0;
    }
    if (c->error.code != GRPC_OK) {
        s->is_final = c->error.is_deadline;
        if (!c->is_etcd_name && !s->has_begun && c->error.code == GRPC_UNAVAILABLE) {
            ctl_explain_error(c, client, req.method);
            return cli_fail(&c->fail, CLI_RC_INTERRUPTED, "%s", buf_cstr(&c->error.text));
        }
        if (c->error.code == GRPC_FAILED_PRECONDITION || c->error.code == GRPC_PERMISSION_DENIED) {
            /* adds advice for a caller without the root role */
            ctl_explain_error(c, client, req.method);
        }
        return fail_fetch(c, s->has_begun);
    }
    s->is_final = true;
    int rc =
        cli_fail(&c->fail, CLI_RC_INTERRUPTED, "could not write snapshot: write %s: ", s->part);
    if (err == ERR_MALFORMED || err == ERR_TRUNCATED) {
        buf_append_cstr(&c->fail.text, err_text(err));
    } else {
        os_append_errno(&c->fail.text);
    }
    return rc;
}

/* The stream's checksum covers only what the member read, which may include corruption that it has
 * not detected yet. */
static int verify_pages(struct save *s)
{
    struct buf cause = BUF_INIT;
    struct bolt_tx *tx;
    int err = bolt_open_readonly(s->c->env->disk, s->part, &cause, &tx);
    if (err == 0) {
        err = bolt_scrub_all(tx);
        bolt_tx_error(tx, &cause);
        bolt_close_readonly(tx);
    }
    int rc = 0;
    if (err == ERR_CORRUPT) { /* other errors do not prove corruption */
        buf_append_cstr(&s->c->advice,
                        "  Save the snapshot from another member, and check this member's disk.\n");
        rc = cli_fail(&s->c->fail, CLI_RC_INTERRUPTED,
                      "the database of %s is corrupt, so the snapshot would not be restorable: %s",
                      s->endpoint, buf_cstr(&cause));
    }
    buf_deinit(&cause);
    return rc;
}

/* Verifies, syncs, closes and renames the file. */
static int finish(struct save *s)
{
    struct ctl *c = s->c;
    struct env_disk *disk = c->env->disk;
    if (s->size % SECTOR_BYTES != SHA_BYTES) {
        return cli_fail(&c->fail, CLI_RC_INTERRUPTED,
                        "sha256 checksum not found [bytes: %" PRIu64 "]", s->size);
    }
    if (!c->is_etcd_name && verify_pages(s) != 0) {
        return CLI_RC_INTERRUPTED;
    }
    s->is_final = true; /* later errors are local */
    if (s->file->ops->sync(s->file) != 0) {
        return fail_io(c, "could not fsync snapshot");
    }
    s->file->ops->close(s->file);
    s->file = NULL;
    struct env_stat st;
    if (disk->ops->stat(disk, s->part, &st) == 0 && st.size != s->size) {
        return cli_fail(&c->fail, CLI_RC_INTERRUPTED,
                        "another process has replaced %s. Save only one snapshot at a time to %s",
                        s->part, s->path);
    }
    struct buf size = BUF_INIT;
    gocompat_size(&size, s->size);
    log_info("fetched snapshot", LOG_STR("endpoint", s->endpoint), LOG_STR("size", buf_cstr(&size)),
             LOG_NS("took", (env_mono_ms(c->env) - s->start_ms) * 1000000),
             LOG_STR("etcd-version", s->version));
    buf_deinit(&size);
    if (disk->ops->rename(disk, s->part, s->path) != 0) {
        struct buf cause = BUF_INIT;
        os_append_errno(&cause);
        bool is_dir = disk->ops->stat(disk, s->path, &st) == 0 && st.is_dir;
        int rc =
            cli_fail(&c->fail, CLI_RC_INTERRUPTED, "could not rename %s to %s (rename %s %s: %s)",
                     s->part, s->path, s->part, s->path, is_dir ? "file exists" : buf_cstr(&cause));
        buf_deinit(&cause);
        return rc;
    }
    if (env_sync_parent_of_copy(disk, s->path) != 0) {
        return fail_io(c, "could not fsync directory");
    }
    log_info("saved", LOG_STR("path", s->path));
    return 0;
}

static int save_to(struct save *s, struct client *client)
{
    struct ctl *c = s->c;
    struct env_disk *disk = c->env->disk;
    (void)disk->ops->unlink(disk, s->part); /* it may be a link, or another user's file */
    int err = disk->ops->open(
        disk, s->part, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL | ENV_OPEN_BACKGROUND, 0600,
        &s->file);
    s->size = s->shown_ms = 0;
    s->has_begun = false;
    s->version[0] = '\0';
    if (err != 0) {
        s->is_final = true;
        (void)cli_fail(&c->fail, CLI_RC_INTERRUPTED, "could not open %s (open %s: ", s->part,
                       s->part);
        os_append_errno(&c->fail.text);
        buf_append_byte(&c->fail.text, ')');
        return CLI_RC_INTERRUPTED;
    }
    log_info("created temporary db file", LOG_STR("path", s->part));
    s->start_ms = env_mono_ms(c->env);
    int rc = confirm_current(s, client);
    if (rc != 0) {
        goto out;
    }
    rc = fetch(s, client);
    if (rc != 0) {
        goto out;
    }
    rc = finish(s);
out:
    if (s->file != NULL) {
        s->file->ops->close(s->file);
    }
    if (rc != 0) {
        (void)disk->ops->unlink(disk, s->part);
    }
    return rc;
}

/* etcdctl accepted several endpoints up to 3.3 and rejects them since. Accepting them keeps scripts
 * that list all members working. */
static int save_from_any(struct save *s)
{
    struct ctl *c = s->c;
    struct ctl_endpoint_selector selector;
    int rc = ctl_endpoint_select(&selector, c);
    for (size_t i = 0; i < selector.count; i++) {
        const struct ctl_candidate *from = &selector.rows[i];
        /* The status of a member with a hung disk can look like that of any follower. */
        while (from->rank < CTL_RANK_UNTRUSTED &&
               (confirm_current(s, from->client) != 0 || s->may_be_stale)) {
            log_warn("endpoint could not confirm that it is current",
                     LOG_STR("endpoint", from->endpoint));
            ctl_endpoint_distrust(&selector, i);
        }
        log_at_(from->rank <= CTL_RANK_LEADER ? LOG_INFO : LOG_WARN, NULL,
                "selected one of several endpoints for the snapshot",
                LOG_STR("endpoint", from->endpoint),
                LOG_STR("role", ctl_endpoint_rank_text(from->rank)));
        s->endpoint = from->endpoint;
        rc = save_to(s, from->client);
        if (rc == 0 || s->is_final) {
            break;
        }
        log_warn("snapshot download failed; restarting it from the next endpoint",
                 LOG_STR("endpoint", from->endpoint), LOG_STR("error", buf_cstr(&c->fail.text)));
    }
    ctl_endpoint_selector_deinit(&selector);
    return rc;
}

static int save_from_one(struct save *s)
{
    struct client *client;
    int rc = ctl_connect(s->c, &client);
    if (rc == 0) {
        s->endpoint = ctl_cstr(s->c, s->c->endpoints[0]);
        rc = save_to(s, client);
        client_destroy(client);
    }
    return rc;
}

int ctl_run_snapshot_save(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    int rc = ctl_require_args(c, 1,
                              c->printer.rules.has_plain_snapshots
                                  ? "snapshot save expects one argument"
                                  : "snapshot save expects one argument <filename>");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    struct save s = {.c = c, .path = ctl_cstr(c, ctx->args[0])};
    struct buf part = BUF_INIT;
    buf_printf(&part, "%s.part", s.path);
    s.part = ctl_cstr(c, buf_slice(&part));
    buf_deinit(&part);
    if (!c->is_etcd_name && !cli_bool(ctx, "debug")) {
        utl_log_plainly(LOG_WARN);
    }
    rc = c->endpoint_count > 1 ? save_from_any(&s) : save_from_one(&s);
    if (rc == CLI_RC_BAD_CONNECTION || rc == CLI_RC_ERROR) {
        return c->fail.rc = CLI_RC_INTERRUPTED;
    }
    if (rc == 0 && s.may_be_stale) {
        log_warn(
            "the snapshot may lack recent writes: its member could not confirm that it is "
            "current. It may have no leader, lag, or be a learner. If a quorum is running, save "
            "the snapshot again with all members in --endpoints",
            LOG_STR("endpoint", s.endpoint));
    }
    if (rc != 0) {
        return rc;
    }
    buf_printf(&c->out, "Snapshot saved at %s\n", s.path);
    if (s.version[0] != '\0' && !c->printer.rules.has_plain_snapshots) {
        buf_printf(&c->out, "Server version %s\n", s.version);
    }
    return rc;
}

/* ---- offline commands of etcdctl 3.5 ---- */

static void deprecated(struct ctl *c, const char *what)
{
    buf_printf(&c->err, "Deprecated: Use `%s snapshot %s` instead.\n\n",
               c->is_etcd_name ? "etcdutl" : "cairnutl", what);
    ctl_flush(c);
}

int ctl_run_snapshot_status(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct utl_status st;
    deprecated(c, "status");
    if (!print_format_parse(cli_text(ctx, "write-out"), &c->printer.format)) {
        return cli_fail(&c->fail, CLI_RC_BAD_FEATURE, "unsupported output format");
    }
    int rc = ctl_require_args(c, 1, "snapshot status requires exactly one argument");
    if (rc != 0) {
        return rc;
    }
    if (utl_status(c->env, ctl_cstr(c, ctx->args[0]), &st, &c->fail.text) != 0) {
        return CLI_RC_ERROR;
    }
    return ctl_print_status(
        c, print_db_status(&c->printer, &(struct print_db_status){.hash = st.hash,
                                                                  .revision = st.revision,
                                                                  .total_key = st.total_pair,
                                                                  .total_size = st.total_size}));
}

int ctl_run_snapshot_restore(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    deprecated(c, "restore");
    return utl_restore_cmd(ctx, c->env, c->is_etcd_name, &c->fail.text);
}
