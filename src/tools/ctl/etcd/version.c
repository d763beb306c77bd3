/* SPDX-License-Identifier: Apache-2.0
 *
 * `version`, `completion` and `options`.
 */
#include "ctl/ctl.h"
#include "cli/commit.h"
#include "cli/compat_mode.h"
#include "os/os.h"
#include "ctl/etcd/commands.h"

int ctl_run_version(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    int err =
        compat_mode_version(ctx->app->name, c->is_etcd_name, os_getenv, &c->out, &c->fail.text);
    if (err != 0) {
        return CLI_RC_ERROR;
    }
    if (!c->is_etcd_name) {
        cli_commit_line(&c->out);
    }
    return 0;
}

int ctl_run_completion(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    bool is_known = cli_completion(ctx->app, ctx->args[0], &c->out);
    ensure(is_known); /* the parser has validated the shell name */
    return 0;
}

int ctl_run_options(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    buf_append_cstr(&c->out, "The following options can be passed to any command:\n\n");
    cli_root_flags(ctx->app, &c->out);
    return 0;
}
