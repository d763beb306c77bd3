/* SPDX-License-Identifier: Apache-2.0
 *
 * Completes the arguments of the commands that read a repository, which defaults to the
 * cluster's. With a URL, they need no cluster.
 */
#include "ctl/backup/backup.h"

#include "ctl/backup/backup_cmd.h"
#include "utl/utl.h"
#include "os/os.h"

enum { UPLOAD_WAIT_MS = 5000 };

/* --key is a deprecated name of --backup-key. It also names the TLS key, but that is useless
 * without a certificate, so there is no ambiguity. */
static void adopt_key_flag(struct cli_ctx *ctx)
{
    const char *cert = os_getenv("ETCDCTL_CERT");
    if (cli_is_changed(ctx, "key") && !cli_is_changed(ctx, "cert") &&
        !cli_is_changed(ctx, "backup-key") && (cert == NULL || cert[0] == '\0')) {
        struct cli_value *key = cli_value_find(ctx, "key");
        *cli_value_find(ctx, "backup-key") = (struct cli_value){
            .flag = cli_value(ctx, "backup-key")->flag, .is_changed = true, .text = key->text};
        *key = (struct cli_value){.flag = key->flag};
    }
}

static void append_argument(struct cli_ctx *ctx, struct slice text)
{
    struct slice *args = arena_alloc(&ctx->arena, (ctx->arg_count + 1) * sizeof(*args));
    for (size_t i = 0; i < ctx->arg_count; i++) {
        args[i] = ctx->args[i];
    }
    args[ctx->arg_count++] = slice_cstr(cli_cstr(ctx, text));
    ctx->args = args;
}

static int use_cluster_repository(struct ctl *c, struct ctl_backup *b, bool needs_newest)
{
    const struct backup_status *s = &b->status;
    int rc = ctl_backup_poll(b, false, 0);
    if (rc != 0) {
        return rc;
    }
    /* One member may have a mistyped path. The uploader's path is the one that most members use. */
    const struct backup_report *r =
        s->uploader != NULL && s->uploader->url.len > 0 ? s->uploader : &s->reports[0];
    if (r->location.len == 0 && !slice_has_prefix(r->url, SLICE_LIT("file://"))) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "the member did not report its repository's endpoint");
    }
    append_argument(c->cli, r->location.len > 0 ? r->location : r->url);
    /* A recent time can be restored only after the next upload. If that fails, the restore plan
     * reports it. */
    if (needs_newest) {
        (void)!ctl_backup_await(b, 0, UPLOAD_WAIT_MS);
        c->fail.rc = 0;
        buf_clear(&c->fail.text);
    }
    return 0;
}

int ctl_backup_prepare(struct ctl *c, size_t url_index)
{
    struct client *client;
    const struct cli_value *to = cli_value_find(c->cli, "to");
    bool is_relative = to != NULL && slice_has_prefix(to->text, SLICE_LIT("-"));
    const struct cli_value *diff = cli_value_find(c->cli, "diff");
    adopt_key_flag(c->cli);
    int rc = ctl_apply_env(c);
    utl_log_plainly(LOG_INFO);
    if (rc == 0 && backup_cmd_resolve_time(c->env, c->cli, &c->fail.text) != 0) {
        rc = CLI_RC_BAD_ARGS;
    }
    if (rc == 0 && !backup_cmd_has_auth_key_setting(c->cli)) {
        rc = ctl_apply_config_backup_key(c);
    }
    if (rc != 0 || c->cli->arg_count != url_index || backup_cmd_has_url_variable() ||
        backup_cmd_source(c->cli) != NULL) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc == 0) {
        struct ctl_backup *b = ctl_backup_create(c, client, true);
        rc = use_cluster_repository(c, b, is_relative || (diff != NULL && diff->bool_value));
        ctl_backup_destroy(b);
        client_destroy(client);
    }
    if (rc != 0) {
        buf_append_cstr(&c->advice, "  If the cluster is unavailable, pass the repository URL as "
                                    "an argument: file:///... or s3://...\n");
    }
    return rc;
}
