/* SPDX-License-Identifier: Apache-2.0
 *
 * `restore` and `rejoin`: connect startup/manual_restore.h to the installed member and the terminal.
 *
 * The command builds the server's configuration with the server's own code. It opens the snapshot
 * and the keys as root, and then acts as the owner of the data directory, so that a kill never
 * leaves files that the member cannot read.
 */
#include <inttypes.h>
#include <signal.h>

#include "base/gocompat.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/log.h"
#include "certificates/renewal.h"
#include "certificates/server_tls.h"
#include "ctl/pki_cmd.h"
#include "ctl/service.h"
#include "os/os.h"
#include "startup/manual_restore.h"
#include "utl/backup_cmd.h"

enum { ANSWER_BYTES_MAX = 256 };

#define FAIL(r, ...) cli_fail(&(r)->c->fail, CLI_RC_ERROR, __VA_ARGS__)
/* clang-format off */
#define SHARED_FLAGS                                                                               \
    {"no-service", 0, CLI_BOOL, NULL,                                                              \
     "do not use systemd: print when to restart the member, and read its settings from the environment if they are there"}, \
    {"wait", 0, CLI_DURATION, "1h", "how long to wait for the other machines"}
/* clang-format on */

const struct cli_flag ctl_rejoin_flags[] = {
    {"allow-older", 0, CLI_BOOL, NULL,
     "do not ask if this member's data files were removed while it ran"},
    SHARED_FLAGS,
    {.name = NULL},
};
const struct cli_flag ctl_restore_flags[] = {
    {"allow-older", 0, CLI_BOOL, NULL, "do not ask if another disk or the backup has newer data"},
    {"allow-plaintext", 0, CLI_BOOL, NULL, "accept backup objects that are not encrypted"},
    {"allow-unauthenticated", 0, CLI_BOOL, NULL,
     "accept backup objects without checking their HMAC"},
    {"backup-key", 0, CLI_STRING, NULL,
     "PEM private key that decrypts the backup (default: CAIRN_RESTORE_KEY_FILE of the member)"},
    {"cancel", 0, CLI_BOOL, NULL, "cancel this machine's restore, and return to the old cluster"},
    {"dry-run", 0, CLI_BOOL, NULL, "only verify the source and show the consequences"},
    {"excluded-are-off", 0, CLI_BOOL, NULL, "do not ask if the machines in --without are a quorum"},
    {"from-disk", 0, CLI_BOOL, NULL,
     "restore this member's data, or the data directory in the argument"},
    {"skip-hash-check", 0, CLI_BOOL, NULL,
     "accept a file without a checksum, such as a copy of a database file"},
    {"start-revision", 0, CLI_UINT64, NULL,
     "first revision of the new cluster; required if the repository is unavailable"},
    BACKUP_CMD_TIMELINE_FLAG,
    {"to", 0, CLI_STRING, NULL, BACKUP_CMD_TO_HELP},
    {"without", 0, CLI_STRINGS, NULL,
     "comma-separated names or peer URLs of machines that are lost"},
    {"yes", 0, CLI_BOOL, NULL, "do not ask before the restore begins"},
    SHARED_FLAGS,
    {.name = NULL},
};

struct restore {
    struct ctl *c;
    struct env *env; /* has workers, so that a hung repository times out */
    struct flags flags;
    struct config config;
    struct server_tls tls;
    struct server_tls_watch tls_watch; /* a restore may outlast the certificate */
    struct cms_key *key;
    char *owned_dir; /* the data directory, or its nearest existing ancestor */
    bool uses_service;
    bool is_answered, is_confirmed;
    struct manual_restore_options options;
};

static const char *flag_of(const struct restore *r, const char *name)
{
    return ctl_cstr(r->c, cli_text(r->c->cli, name));
}

/* ---- the terminal and the service ---- */

static void on_status(void *arg, const char *text)
{
    const struct restore *r = arg;
    buf_printf(&r->c->out, "%s\n", text);
    ctl_flush(r->c);
}

static void on_no_answer(void *arg, int cause)
{
    struct restore *r = arg;
    (void)cause;
    r->is_answered = true;
    os_loop_stop(r->env);
}

static bool is_yes(struct slice line)
{
    return slice_equal_cstr(gocompat_trim(line), "yes") ||
           slice_equal_cstr(gocompat_trim(line), "y");
}

static void on_answer(void *arg, struct slice line)
{
    struct restore *r = arg;
    r->is_confirmed = r->is_answered ? r->is_confirmed : is_yes(line);
    on_no_answer(r, 0);
}

/* On a terminal Ctrl-C means no, so that the copy of the source is removed. */
static bool answer_read(struct restore *r)
{
    struct os_stdin_reader *reader = NULL;
    struct buf line = BUF_INIT;
    r->is_answered = r->is_confirmed = false;
    if (!os_is_tty(OS_STDIN)) {
        r->is_confirmed = os_read_line(&line, ANSWER_BYTES_MAX) == 0 && is_yes(buf_slice(&line));
        on_status(r, buf_cstr(&line));
    } else if (os_signal_watch(r->env, SIGINT, on_no_answer, r) == 0) {
        int err =
            os_stdin_reader_start(r->env, ANSWER_BYTES_MAX, on_answer, on_no_answer, r, &reader);
        while (err == 0 && !r->is_answered) {
            os_loop_run(r->env);
        }
        os_stdin_reader_stop(reader);
        os_signal_unwatch(r->env, SIGINT);
    }
    buf_deinit(&line);
    return r->is_confirmed;
}

static int confirm(void *arg, enum restore_question question, struct buf *error)
{
    static const struct {
        const char *text, *flag;
    } questions[RESTORE_QUESTIONS] = {
        [RESTORE_ASK_START] = {"Continue?", "yes"},
        [RESTORE_ASK_QUORUM] = {"Are they off, and will they stay off?", "excluded-are-off"},
        [RESTORE_ASK_OLDER] = {"Continue with the older data?", "allow-older"},
        [RESTORE_ASK_DISCARD] = {"Is it saved, or no longer needed?", "allow-older"}};
    struct restore *r = arg;
    if (cli_bool(r->c->cli, questions[question].flag)) {
        return 0;
    }
    buf_printf(&r->c->out, "%s (yes/no) ", questions[question].text);
    ctl_flush(r->c);
    if (answer_read(r)) {
        return 0;
    }
    buf_printf(error, "not confirmed. In a script, answer with --%s", questions[question].flag);
    return ERR_REJECTED;
}

static int user_switch(struct restore *r, const char *path)
{
    if (os_act_as_owner(path) == 0) {
        return 0;
    }
    int rc = FAIL(r, "cannot act as the owner of %s: ", r->owned_dir);
    os_append_errno(&r->c->fail.text);
    return rc;
}

static int restart(void *arg, struct buf *error)
{
    struct restore *r = arg;
    ensure(error == &r->c->fail.text);
    if (!r->uses_service) {
        on_status(r, "Stop this machine's member now, and start it again with the same settings.");
        return 0;
    }
    int rc = user_switch(r, NULL);
    rc = rc != 0 ? rc : ctl_command_run(r->c, "systemctl restart --no-block cairn");
    return user_switch(r, r->owned_dir) == 0 && rc == 0 ? 0 : ERR_IO;
}

/* ---- the member's settings ---- */

/* The command is a peer of its own machine too, whose name may resolve to a loopback address. */
static int tls_open(struct restore *r, struct buf *error)
{
    const char *hosts = flag_text(&r->flags, FLAG_ID_PKI_EXTRA_HOSTS);
    int err =
        flag_text(&r->flags, FLAG_ID_PKI_DIR)[0] == '\0'
            ? 0
            : flag_set(&r->flags, FLAG_ID_PKI_EXTRA_HOSTS,
                       ctl_pki_path(r->c, "127.0.0.1%s%s", hosts[0] != '\0' ? "," : "", hosts),
                       FLAG_BY_COMMAND, error);
    err = err != 0 ? err : cert_renewal_create(r->env, &r->config, &r->tls.pki, error);
    if (err == 0 && server_tls_open_peer(&r->tls, r->env, &r->config, error) != SERVER_TLS_OK) {
        err = ERR_INVALID;
    }
    if (err == 0 && r->tls.pki != NULL) {
        server_tls_watch_start(&r->tls_watch, r->env, &r->tls);
    }
    config_infer_local_address(&r->config);
    return err != 0 || r->config.local_address[0] == '\0'
               ? err
               : os_env_source_set(r->env, r->config.local_address);
}

static int settings_load(struct restore *r)
{
    static const struct node_host host = {.append_errno = os_append_errno};
    struct ctl *c = r->c;
    if (cli_is_changed(c->cli, "endpoints")) {
        return FAIL(r, "this command acts on this machine's member. Remove --endpoints");
    }
    if (r->uses_service && !ctl_is_root()) {
        return FAIL(r, "this command restarts cairn.service. Run it as root");
    }
    bool has_own = !r->uses_service &&
                   (os_getenv("CAIRN_JOIN") != NULL || os_getenv("ETCD_CONFIG_FILE") != NULL);
    if (!has_own && ctl_service_environment_adopt(c) != 0) {
        buf_append_cstr(&c->advice, "  With another supervisor, export the member's ETCD_* and "
                                    "CAIRN_* settings, and add --no-service.\n");
        return CLI_RC_ERROR;
    }
    int rc = ctl_service_config_build(c, &r->flags, &r->config);
    if (rc == 0 && !r->config.server.member.has_join_list) {
        rc = FAIL(r,
                  "CAIRN_JOIN is not set for this machine's member. Run the command on a member of "
                  "a cluster with --join. For other clusters, see docs/how-to/etcd-commands.md");
    }
    if (rc == 0 && os_env_create(NULL, &r->env) != 0) {
        rc = FAIL(r, "cannot start the event loop");
    }
    r->config.server.member.env = r->env;
    r->config.server.member.host = &host;
    return rc != 0 ? rc : ctl_pki_status(c, tls_open(r, &c->fail.text));
}

static int restore_open(struct restore *r, struct ctl *c)
{
    *r = (struct restore){.c = c, .uses_service = !cli_bool(c->cli, "no-service")};
    log_level_set(LOG_FATAL); /* the output is the result and the next step */
    flags_init(&r->flags);
    int rc = settings_load(r);
    r->options =
        (struct manual_restore_options){.member = {.config = &r->config.server.member,
                                                   .peer_urls = &r->config.advertise_peer_urls,
                                                   .wait = os_wait(r->env),
                                                   .without = "",
                                                   .on_status = on_status,
                                                   .disk_free = os_disk_free,
                                                   .arg = r},
                                        .wait_ms = (uint64_t)cli_number(c->cli, "wait") / 1000000,
                                        .restart = restart,
                                        .clone = os_file_clone,
                                        .confirm = confirm};
    return rc;
}

static int privileges_drop(struct restore *r)
{
    struct env_disk *disk = r->env->disk;
    int rc = r->uses_service
                 ? ctl_command_run(r->c, "install -d -m 0700 -o cairn -g cairn " SERVICE_STATE_DIR)
                 : 0;
    r->owned_dir = mem_strdup(r->config.data_dir);
    while (strlen(r->owned_dir) > 1 && !env_exists(disk, r->owned_dir)) {
        char *parent = env_path_dir(r->owned_dir);
        mem_free(r->owned_dir);
        r->owned_dir = parent;
    }
    rc = rc != 0 ? rc : user_switch(r, r->owned_dir);
    if (rc == 0 && r->uses_service && ctl_is_root()) {
        rc = FAIL(r,
                  "%s is missing or belongs to root. Check its mount, and run `install -d -m 0700 "
                  "-o cairn -g cairn %s`",
                  r->config.data_dir, r->config.data_dir);
    }
    return rc;
}

static void restore_close(struct restore *r)
{
    if (r->options.snapshot != NULL) {
        r->options.snapshot->ops->close(r->options.snapshot);
    }
    if (r->env != NULL) {
        server_tls_watch_join(&r->tls_watch);
        os_env_destroy(r->env);
    }
    cms_key_free(r->key);
    config_deinit(&r->config);
    server_tls_close(&r->tls);
    flags_deinit(&r->flags);
    mem_free(r->owned_dir);
}

/* ---- the source ---- */

/* The member's own key file need not exist until a restore needs it. */
static int key_load(struct restore *r)
{
    const char *given = flag_of(r, "backup-key");
    const char *path = given[0] != '\0' ? given : flag_text(&r->flags, FLAG_ID_RESTORE_KEY_FILE);
    int err = given[0] == '\0' && !env_exists(r->env->disk, path)
                  ? 0
                  : cms_key_load(r->env->disk, path, &r->key, &r->c->fail.text);
    r->options.key = r->key;
    return err;
}

static int source_open(struct restore *r)
{
    struct manual_restore_options *o = &r->options;
    struct cli_ctx *cli = r->c->cli;
    struct env_disk *disk = r->env->disk;
    struct buf *error = &r->c->fail.text;
    struct env_stat stat = {0};
    int err = 0;
    o->path = cli->arg_count > 0 ? ctl_cstr(r->c, cli->args[0]) : "";
    o->source = cli_bool(cli, "from-disk") ? RESTORE_FROM_DISK
                : cli->arg_count > 0       ? RESTORE_FROM_SNAPSHOT
                                           : RESTORE_FROM_BACKUP;
    o->timeline = (uint32_t)cli_number(cli, "timeline");
    (void)disk->ops->stat(disk, o->path, &stat);
    const char *request = ctl_pki_path(r->c, "%s %" PRIu64 " %" PRId64 " %s %" PRIu32, o->path,
                                       stat.size, stat.mtime_ms, flag_of(r, "to"), o->timeline);
    o->request_hash = fnv1a64(request, strlen(request));
    if (o->source == RESTORE_FROM_BACKUP) {
        err = backup_cmd_resolve_time(r->env, cli, error);
        err = err != 0 ? err : backup_target_parse(flag_of(r, "to"), &o->target, error);
    } else if (o->source == RESTORE_FROM_SNAPSHOT && stat.is_dir) {
        return FAIL(r, "%s is a directory. To restore a data directory, add --from-disk", o->path);
    } else if (o->source == RESTORE_FROM_SNAPSHOT &&
               (err = disk->ops->open(disk, o->path, ENV_OPEN_READ, 0, &o->snapshot)) != 0) {
        err = pki_file_error(disk, "read", o->path, err, error);
        buf_append_cstr(&r->c->advice, "  For a point in the continuous backup, use --to.\n");
    } else if (o->source == RESTORE_FROM_SNAPSHOT && stat.size == 0) {
        return FAIL(r, "%s is empty or not a regular file. Save the snapshot to a file", o->path);
    }
    return ctl_pki_status(r->c, err != 0 ? err : key_load(r));
}

static void options_read(struct restore *r)
{
    struct manual_restore_options *o = &r->options;
    struct cli_ctx *cli = r->c->cli;
    const struct cli_value *without = cli_value(cli, "without");
    for (size_t i = 0; i < without->list_count; i++) {
        o->member.without = ctl_pki_path(r->c, "%s%s%s", o->member.without, i > 0 ? "," : "",
                                         ctl_cstr(r->c, without->list[i]));
    }
    o->member.start_revision = cli_number(cli, "start-revision");
    o->member.allows_plaintext = cli_bool(cli, "allow-plaintext");
    o->member.allows_unauthenticated = cli_bool(cli, "allow-unauthenticated");
    o->skips_hash_check = cli_bool(cli, "skip-hash-check");
    o->is_dry_run = cli_bool(cli, "dry-run");
}

/* ---- the commands ---- */

int ctl_run_restore(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct restore r;
    bool cancels = cli_bool(ctx, "cancel"), has_target = cli_is_changed(ctx, "to");
    if (cancels + has_target + (cli_bool(ctx, "from-disk") || ctx->arg_count > 0) != 1 ||
        ctx->arg_count > 1 || (ctx->arg_count == 1 && ctx->args[0].len == 0)) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "restore needs exactly one of: a snapshot file, --to TIME|REVISION|latest, "
                        "--from-disk with at most one directory, or --cancel");
    }
    if ((cancels && cli_bool(ctx, "dry-run")) || (!has_target && cli_is_changed(ctx, "timeline"))) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "--cancel has no --dry-run, and --timeline needs --to");
    }
    if ((uint64_t)cli_number(ctx, "start-revision") > BACKUP_REV_MAX / 2) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--start-revision is too high");
    }
    int rc = restore_open(&r, c);
    options_read(&r);
    rc = rc != 0 || cancels ? rc : source_open(&r);
    rc = rc != 0 ? rc : privileges_drop(&r);
    if (rc == 0) {
        rc = ctl_pki_status(
            c, (cancels ? manual_restore_cancel : manual_restore_run)(&r.options, &c->fail.text));
    }
    restore_close(&r);
    return rc;
}

int ctl_run_rejoin(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct restore r;
    uint64_t id = 0;
    if (ctx->arg_count != 1 || hex_parse(ctx->args[0], &id) != 0 || id == 0) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "rejoin needs the hexadecimal ID that `cairnctl restore` has printed");
    }
    int rc = restore_open(&r, c);
    rc = rc != 0 ? rc : privileges_drop(&r);
    rc = rc != 0 ? rc : ctl_pki_status(c, manual_restore_rejoin(&r.options, id, &c->fail.text));
    restore_close(&r);
    return rc;
}
