/* SPDX-License-Identifier: Apache-2.0
 *
 * The command tree of cairnutl, and the commands that only map flags to a function of utl.h.
 */
#include "utl/cmds.h"

#include "base/log.h"
#include "cli/commit.h"
#include "cli/compat_mode.h"
#include "cli/failure.h"
#include "driver/v2_check.h"
#include "env/data_dir.h"
#include "utl/utl.h"
#include "os/os.h"

static struct utl *utl_of(struct cli_ctx *ctx)
{
    return ctx->user;
}

static uint64_t timeout_ms(struct cli_ctx *ctx)
{
    int64_t ns = cli_number(ctx, "timeout");
    if (ns <= 0) {
        return 0;
    }
    return ns < 1000000 ? 1 : (uint64_t)ns / 1000000;
}

static int printer_init(struct cli_ctx *ctx, struct printer *p)
{
    struct utl *u = utl_of(ctx);
    bool is_interactive = !u->is_etcd_name && os_is_tty(OS_STDOUT);
    *p = (struct printer){.rules = u->rules,
                          .out = &u->out,
                          .err = &u->fail.preamble,
                          .is_interactive = is_interactive,
                          .is_default_format = is_interactive && !cli_is_changed(ctx, "write-out")};
    return print_format_parse(cli_text(ctx, "write-out"), &p->format)
               ? 0
               : cli_fail(&u->fail, CLI_RC_BAD_FEATURE, "unsupported output format");
}

static int print_status(struct utl *u, struct printer *p, int err)
{
    if (err == 0) {
        return 0;
    }
    (void)cli_fail(&u->fail, CLI_RC_BAD_FEATURE, "%s", "");
    print_unsupported(p, &u->fail.text);
    return CLI_RC_BAD_FEATURE;
}

/* Returns the database file that the first argument names. Under Cairn's name, a data directory
 * stands for the database in it. */
static const char *db_path(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    const char *path = cli_cstr(ctx, ctx->args[0]);
    struct env_stat st;
    if (!u->is_etcd_name && u->env->disk->ops->stat(u->env->disk, path, &st) == 0 && st.is_dir) {
        char *db = data_dir_path(path, DATA_DIR_DB);
        path = env_exists(u->env->disk, db) ? cli_cstr(ctx, slice_cstr(db)) : path;
        mem_free(db);
    }
    return path;
}

int utl_run_snapshot_status(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    struct printer p;
    struct utl_status st;
    if (ctx->arg_count != 1) {
        return cli_fail(&u->fail, CLI_RC_BAD_ARGS, "snapshot status requires exactly one argument");
    }
    const char *path = db_path(ctx);
    /* A missing file is reported before a bad output format. */
    int rc = env_exists(u->env->disk, path) ? printer_init(ctx, &p) : 0;
    if (rc != 0) {
        return rc;
    }
    if (utl_status(u->env, path, &st, &u->fail.text) != 0) {
        return CLI_RC_ERROR;
    }
    bool is_plain = u->rules.has_plain_snapshots;
    const struct print_db_status shown = {.hash = st.hash,
                                          .revision = st.revision,
                                          .total_key = is_plain ? st.total_pair : st.total_key,
                                          .total_size = st.total_size,
                                          .version = is_plain ? NULL : st.version};
    return print_status(u, &p, print_db_status(&p, &shown));
}

int utl_run_snapshot_restore(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    return utl_restore_cmd(ctx, u->env, u->is_etcd_name, &u->fail.text);
}

/* Reports that the wait for the file lock timed out, usually because the member is running. */
static int fail_locked(struct utl *u, const char *path)
{
    log_at_(LOG_PANIC, NULL, "failed to open database", LOG_STR("path", path),
            LOG_STR("error", "timeout"));
    u->is_quiet = true;
    return CLI_RC_BAD_CONNECTION;
}

int utl_run_defrag(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    struct buf error = BUF_INIT;
    const char *dir = cli_cstr(ctx, cli_text(ctx, "data-dir"));
    int err = utl_defrag(u->env, dir, timeout_ms(ctx), &error);
    int rc = 0;
    if (err == ERR_TIMED_OUT) {
        rc = fail_locked(u, dir);
    } else if (err != 0) {
        rc = cli_fail(&u->fail, CLI_RC_ERROR, "Failed to defragment etcd data[%s] (%s)", dir,
                      buf_cstr(&error));
    }
    buf_deinit(&error);
    return rc;
}

int utl_run_migrate(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    struct utl_migrate_conf conf = {.env = u->env,
                                    .data_dir = cli_cstr(ctx, cli_text(ctx, "data-dir")),
                                    .is_forced = cli_bool(ctx, "force"),
                                    .lock_timeout_ms = timeout_ms(ctx)};
    if (utl_migrate_target(cli_text(ctx, "target-version"), &conf.target, &u->fail.text) != 0) {
        return CLI_RC_BAD_ARGS;
    }
    int err = utl_migrate(&conf, &u->fail.text);
    if (err == ERR_TIMED_OUT) {
        return fail_locked(u, conf.data_dir);
    }
    return err != 0 ? CLI_RC_ERROR : 0;
}

int utl_run_hashkv(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    struct printer p;
    struct print_db_hashkv h;
    const char *path = db_path(ctx);
    int rc = printer_init(ctx, &p);
    if (rc != 0) {
        return rc;
    }
    int err = utl_hashkv(u->env, path, cli_number(ctx, "rev"), timeout_ms(ctx), &h, &u->fail.text);
    if (err == ERR_TIMED_OUT) {
        return fail_locked(u, path);
    }
    return err != 0 ? CLI_RC_ERROR : print_status(u, &p, print_db_hashkv(&p, &h));
}

/* `check v2store` of etcdutl 3.5: runs the server's startup check for v2 data. That check passes
 * unreadable files, so the directory is read first. */
static int run_check_v2store(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    const struct driver_config config = {.env = u->env,
                                         .data_dir = cli_cstr(ctx, cli_text(ctx, "data-dir")),
                                         .wal_dir = cli_cstr(ctx, cli_text(ctx, "wal-dir"))};
    const struct offline_member_dirs dirs = {u->env->disk, config.data_dir, config.wal_dir};
    struct offline_member member;
    int err = offline_member_open(&dirs, &member, &u->fail.text);
    offline_member_close(&member);
    if (err != 0 || v2_check_directory(&config, &u->fail.text) != 0) {
        return CLI_RC_ERROR;
    }
    buf_append_cstr(&u->out, "No custom content found in both v2store and WAL records.\n");
    return 0;
}

int utl_run_version(struct cli_ctx *ctx)
{
    struct utl *u = utl_of(ctx);
    int err =
        compat_mode_version(ctx->app->name, u->is_etcd_name, os_getenv, &u->out, &u->fail.text);
    if (err != 0) {
        return CLI_RC_ERROR;
    }
    if (!u->is_etcd_name) {
        cli_commit_line(&u->out);
    }
    return 0;
}

int utl_run_completion(struct cli_ctx *ctx)
{
    bool is_known = cli_completion(ctx->app, ctx->args[0], &utl_of(ctx)->out);
    ensure(is_known); /* the parser has checked the name */
    return 0;
}

static const struct cli_flag defrag_flags[] = {
    {"data-dir", 0, CLI_STRING, NULL, "data directory of a stopped member", .is_required = true},
    {.name = NULL},
};

static const struct cli_flag migrate_flags[] = {
    {"data-dir", 0, CLI_STRING, NULL, "data directory of a stopped member", .is_required = true},
    {"target-version", 0, CLI_STRING, NULL,
     "etcd version that will open the data directory, such as 3.6 (minimum 3.5)",
     .is_required = true},
    {"force", 0, CLI_BOOL, NULL, "set the storage version even if the migration checks fail"},
    {.name = NULL},
};

static const struct cli_flag v2store_flags[] = {
    {"data-dir", 0, CLI_STRING, NULL, "data directory of a stopped member", .is_required = true},
    {"wal-dir", 0, CLI_STRING, NULL, "WAL directory (default: inside the data directory)"},
    {.name = NULL},
};

static const struct cli_flag hashkv_flags[] = {
    {"rev", 0, CLI_INT64, NULL, "highest revision to hash (default: the latest revision)"},
    {.name = NULL},
};

static const struct cli_flag root_flags[] = {
    {"timeout", 0, CLI_DURATION, "10s",
     "how long to wait for the database file lock; 0 waits indefinitely"},
    {"write-out", 'w', CLI_STRING, "simple",
     "output format (fields, json, protobuf, simple, table)",
     .choices = "fields json protobuf simple table"},
    {.name = NULL},
};

static const struct cli_cmd snapshot_cmds[] = {
    {.use = "restore <filename> --data-dir {output dir} [options]",
     .brief = "Create a member's data directory from a snapshot file",
     .example = "# Restore a single member\n"
                "@ snapshot restore snapshot.db --data-dir /var/lib/cairn/default\n"
                "# Restore member m1 of a Kubernetes cluster; repeat for m2 and m3\n"
                "@ snapshot restore snapshot.db --name m1 --data-dir /var/lib/cairn/default "
                "--initial-cluster m1=https://m1:2380,m2=https://m2:2380,m3=https://m3:2380 "
                "--initial-advertise-peer-urls https://m1:2380 --bump-revision 1000000000 "
                "--mark-compacted",
     .flags = utl_restore_flags,
     .run = utl_run_snapshot_restore},
    {.use = "status <filename>",
     .brief = "Show the hash, revision, key count and size of a snapshot file",
     .example = "@ snapshot status snapshot.db -w table",
     .detail = "The simple format prints comma-separated values: hash, revision, total keys, total "
               "size and storage version.",
     .run = utl_run_snapshot_status},
    {.use = NULL},
};

static const struct cli_cmd check_cmds[] = {
    {.use = "v2store",
     .brief = "Check that a stopped member has no data of API v2",
     .flags = v2store_flags,
     .run = run_check_v2store},
    {.use = NULL},
};

static const struct cli_cmd root_cmds[] = {
    {.use = "recover <data-dir> [filename]",
     .brief = "Rescue the data of a stopped member after a power cut or quorum loss",
     .detail = "Without a filename, shows the last Raft entry of a stopped member, so that you can "
               "find the member with the newest data.\n\n"
               "With a filename, writes the member's data to a snapshot file and prints the "
               "restore command for each machine. The snapshot includes entries that are not known "
               "to be committed. A damaged database is rebuilt from the WAL, and the output says "
               "how far the result is verified.\n\n"
               "The data directory is never modified.",
     .example = "# Show the last Raft entry of this member\n"
                "@ recover /var/lib/cairn/default\n"
                "# Write its data to a snapshot file\n"
                "@ recover /var/lib/cairn/default recovered.db\n"
                "# Replay etcd's WAL onto last night's snapshot\n"
                "@ recover /var/lib/etcd recovered.db --base snapshot.db",
     .flags = utl_recover_flags,
     .run = utl_run_recover,
     .is_cairn_only = true},
    {.use = "check <subcommand>",
     .brief = "Check a data directory",
     .subs = check_cmds,
     .is_3_5_only = true},
    {.use = "defrag",
     .brief = "Defragment the database of a stopped member to release unused disk space",
     .example = "@ defrag --data-dir /var/lib/cairn/default",
     .flags = defrag_flags,
     .run = utl_run_defrag},
    {.use = "snapshot <subcommand>",
     .brief = "Inspect and restore snapshot files",
     .example = "@ snapshot status snapshot.db",
     .subs = snapshot_cmds},
    {.use = "hashkv <filename>",
     .brief = "Print the hash of the key-value history in a database file",
     .example = "@ hashkv /var/lib/cairn/default/member/snap/db",
     .flags = hashkv_flags,
     .run = utl_run_hashkv,
     .args = CLI_ARGS_ONE},
    {.use = "migrate",
     .brief = "Migrate the data directory of a stopped member to another etcd version",
     .example = "@ migrate --data-dir /var/lib/cairn/default --target-version 3.6",
     .flags = migrate_flags,
     .run = utl_run_migrate},
    {.use = "version",
     .brief = "Print the version of @",
     .example = "@ version",
     .run = utl_run_version},
    {.use = "completion [bash|zsh|fish|powershell]",
     .brief = "Print a shell completion script",
     .example = "@ completion bash > /etc/bash_completion.d/@",
     .run = utl_run_completion,
     .args = CLI_ARGS_SHELL,
     .is_after_3_5 = true,
     .is_without_flags = true},
    {.use = "help [command]",
     .brief = "Help about any command",
     .example = "@ help snapshot restore",
     .is_help = true},
    {.use = NULL},
};

const struct cli_cmd utl_root = {
    .use = "@",
    .brief = "Offline administration of snapshot files and data directories.",
    .persistent = root_flags,
    .subs = root_cmds,
};
