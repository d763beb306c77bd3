/* SPDX-License-Identifier: Apache-2.0
 *
 * `restore` and `rejoin`: connect restore/manual_restore.h to this machine's member and the terminal.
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
#include "ctl/machine/pki_cmd.h"
#include "ctl/service.h"
#include "os/os.h"
#include "restore/manual_restore.h"
#include "ctl/backup/backup_cmd.h"
#include "ctl/machine/commands.h"
#include "ctl/machine/restore_plan.h"

enum { ANSWER_BYTES_MAX = 256 };
enum answer { ANSWER_NONE, ANSWER_YES, ANSWER_NO };

#define STDIN_NAME "standard input"

#define FAIL(r, ...) cli_fail(&(r)->c->fail, CLI_RC_ERROR, __VA_ARGS__)
/* clang-format off */
#define SHARED_FLAGS                                                                               \
    {"no-service", 0, CLI_BOOL, NULL,                                                              \
     "do not start cairn.service, and prefer the member's settings in this command's environment to those of that unit"}, \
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
    {"backup-auth-key-file", 0, CLI_STRING, NULL,
     "comma-separated authentication keys of the backup URL in the argument (default: those of the "
     "member)"},
    {"backup-key", 0, CLI_STRING, NULL,
     "PEM private key that decrypts the backup, or - for standard input"},
    {"cancel", 0, CLI_BOOL, NULL, "cancel this machine's restore, and return to the old cluster"},
    {"drop-leases", 0, CLI_BOOL, NULL, "omit all leases and their keys, such as locks"},
    {"dry-run", 0, CLI_BOOL, NULL, "only verify the source and show the consequences"},
    {"excluded-are-off", 0, CLI_BOOL, NULL, "do not ask if the machines in --without are a quorum"},
    {"from-disk", 0, CLI_BOOL, NULL,
     "restore this member's data, or the data directory in the argument"},
    {"initial-cluster", 0, CLI_STRING, NULL,
     "without --join: the members to restore, as name=URL pairs (default: the current ones)"},
    {"resume", 0, CLI_BOOL, NULL,
     "only continue the restore that the same arguments have begun; false: begin a new one if that "
     "is committed"},
    {"show-member", 0, CLI_BOOL, NULL,
     "without --join: only print this machine's settings, as the printed commands read them"},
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
    struct backup_trust other_trust;
    struct service_unit unit;
    struct os_owner owner; /* of the data directory */
    bool has_unit_settings;
    bool is_stdin_data; /* so it has no answers */
    bool is_answered;
    struct buf answer;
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

static enum answer answer_parse(struct slice line)
{
    if (slice_equal_cstr(line, "yes") || slice_equal_cstr(line, "y")) {
        return ANSWER_YES;
    }
    return slice_equal_cstr(line, "no") || slice_equal_cstr(line, "n") ? ANSWER_NO : ANSWER_NONE;
}

static void on_answer(void *arg, struct slice line)
{
    struct restore *r = arg;
    if (!r->is_answered) {
        buf_append_slice(&r->answer, line);
    }
    on_no_answer(r, 0);
}

/* On a terminal Ctrl-C ends only the question, so that the copy of the source is removed. */
static struct slice answer_read(struct restore *r)
{
    struct os_stdin_reader *reader = NULL;
    r->is_answered = false;
    buf_clear(&r->answer);
    ctl_flush(r->c);
    if (r->is_stdin_data || !os_is_tty(OS_STDIN)) {
        if (!r->is_stdin_data && os_read_line(&r->answer, ANSWER_BYTES_MAX) != 0) {
            buf_clear(&r->answer);
        }
        on_status(r, buf_cstr(&r->answer));
    } else if (os_signal_watch(r->env, SIGINT, on_no_answer, r) == 0) {
        int err =
            os_stdin_reader_start(r->env, ANSWER_BYTES_MAX, on_answer, on_no_answer, r, &reader);
        while (err == 0 && !r->is_answered) {
            os_loop_run(r->env);
        }
        os_stdin_reader_stop(reader);
        os_signal_unwatch(r->env, SIGINT);
    }
    return gocompat_trim(slice_cstr(buf_cstr(&r->answer)));
}

static int ask_timeline(void *arg, uint32_t *out, struct buf *error)
{
    struct restore *r = arg;
    uint64_t number;
    buf_append_cstr(&r->c->out, "Which timeline do you want to restore? (number) ");
    if (gocompat_parse_uint(answer_read(r), 10, 32, &number) != 0 || number == 0) {
        buf_append_cstr(error,
                        "no timeline was chosen. In a script, answer with --timeline=NUMBER");
        return ERR_CLOSED;
    }
    *out = (uint32_t)number;
    return 0;
}

static int confirm(void *arg, enum restore_question question, struct buf *error)
{
    static const struct {
        const char *text, *flag;
    } questions[RESTORE_QUESTIONS] = {
        [RESTORE_ASK_START] = {"Continue?", "yes"},
        [RESTORE_ASK_QUORUM] = {"Are they off, and will they stay off?", "excluded-are-off"},
        [RESTORE_ASK_OLDER] = {"Continue with the older data?", "allow-older"},
        [RESTORE_ASK_DISCARD] = {"Is it saved, or no longer needed?", "allow-older"},
        [RESTORE_ASK_RESUME] = {"Resume it, instead of beginning a new restore?", "resume"}};
    struct restore *r = arg;
    const char *flag = questions[question].flag;
    bool is_choice = question == RESTORE_ASK_RESUME;
    if (cli_bool(r->c->cli, flag)) {
        return 0;
    }
    if (is_choice && cli_is_changed(r->c->cli, flag)) {
        return ERR_REJECTED;
    }
    buf_printf(&r->c->out, "%s (yes/no) ", questions[question].text);
    enum answer answer = answer_parse(answer_read(r));
    if (answer == ANSWER_YES) {
        return 0;
    }
    buf_printf(error, "not confirmed. %s, answer with --%s%s",
               r->is_stdin_data ? "With data on standard input" : "In a script", flag,
               is_choice ? " or --resume=false" : "");
    return answer == ANSWER_NO ? ERR_REJECTED : ERR_CLOSED;
}

static int input_read(void *arg, struct buf *out, struct buf *error)
{
    (void)arg;
    int err = os_read_stdin_some(out);
    if (err != 0) {
        buf_append_cstr(error, "cannot read " STDIN_NAME ": ");
        os_append_errno(error);
    }
    return err;
}

static int user_switch(struct restore *r, struct os_owner user)
{
    if (os_act_as(user) == 0) {
        return 0;
    }
    int rc = FAIL(r, "cannot act as the user %" PRIu32 ": ", user.uid);
    os_append_errno(&r->c->fail.text);
    return rc;
}

static int server_start(void *arg, struct buf *error)
{
    struct restore *r = arg;
    ensure(error == &r->c->fail.text);
    if (!r->has_unit_settings || cli_bool(r->c->cli, "no-service")) {
        on_status(
            r,
            "This machine's server does not respond. Start it now, unless it is already starting.");
        return 0;
    }
    if (user_switch(r, (struct os_owner){0}) != 0) {
        return ERR_IO;
    }
    int rc = ctl_command_run(r->c, "systemctl start --no-block cairn");
    return user_switch(r, r->owner) == 0 && rc == 0 ? 0 : ERR_IO;
}

/* ---- the member's settings ---- */

/* The command is a peer of its own machine too, whose name may resolve to a loopback address. */
static int tls_open(struct restore *r, struct buf *error)
{
    const char *hosts = flag_text(&r->flags, FLAG_ID_PKI_EXTRA_HOSTS);
    int err = flag_text(&r->flags, FLAG_ID_PKI_DIR)[0] == '\0'
                  ? 0
                  : flag_set(&r->flags, FLAG_ID_PKI_EXTRA_HOSTS,
                             ctl_format(r->c, "127.0.0.1%s%s", hosts[0] != '\0' ? "," : "", hosts),
                             FLAG_BY_COMMAND, error);
    if (err != 0) {
        goto out;
    }
    err = cert_renewal_create(r->env, &r->config, &r->tls.pki, error);
    if (err == 0 && server_tls_open_peer(&r->tls, r->env, &r->config, error) != SERVER_TLS_OK) {
        err = ERR_INVALID;
    }
    if (err == 0 && r->tls.pki != NULL) {
        server_tls_watch_start(&r->tls_watch, r->env, &r->tls);
    }
out:
    config_infer_local_address(&r->config);
    if (err != 0 || r->config.local_address[0] == '\0') {
        return err;
    }
    return os_env_source_set(r->env, r->config.local_address);
}

/* Prefers the unit, because a shell may still have the variables of another cluster. */
static int environment_choose(struct restore *r)
{
    struct ctl *c = r->c;
    bool has_own = os_getenv("CAIRN_JOIN") != NULL || os_getenv("ETCD_CONFIG_FILE") != NULL;
    if ((has_own && (cli_bool(c->cli, "no-service") || !ctl_is_root())) ||
        !ctl_service_find(SERVICE_NAME, &r->unit)) {
        return 0;
    }
    int rc = ctl_service_load(c, &r->unit);
    if (rc != 0) {
        buf_append_cstr(&c->advice, "  To ignore the unit, export the member's ETCD_* and CAIRN_* "
                                    "settings, and add --no-service.\n");
        return rc;
    }
    r->has_unit_settings = !has_own ||
                           ctl_service_value(&r->unit.variables, "CAIRN_JOIN")[0] != '\0' ||
                           ctl_service_value(&r->unit.variables, "ETCD_CONFIG_FILE")[0] != '\0';
    if (!r->has_unit_settings) {
        return 0;
    }
    if (has_own) {
        on_status(
            r,
            "Using the settings of cairn.service. For those in the environment, add --no-service.");
    }
    if (r->options.other_store != NULL) {
        ctl_variables_remove("AWS_"); /* they were meant for that backup */
    }
    ctl_service_environment_adopt(c, &r->unit);
    return 0;
}

static int settings_load(struct restore *r)
{
    static const struct node_host host = {.append_errno = os_append_errno};
    struct node_config *member = &r->config.server.member;
    int rc = environment_choose(r);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_service_config_build(r->c, &r->flags, &r->config);
    if (rc != 0) {
        return rc;
    }
    if (!member->has_join_list) {
        return FAIL(
            r, RESTORE_NO_JOIN_TEXT
            ". Run "
            "the command on a member of a cluster with --join. Without systemd, first export "
            "its flags as variables, such as ETCD_NAME, ETCD_DATA_DIR and CAIRN_JOIN. For "
            "other clusters, see docs/how-to/etcd-commands.md");
    }
    const char *wal_dir = member->driver.wal_dir;
    if (r->has_unit_settings &&
        (r->config.data_dir[0] != '/' || (wal_dir[0] != '\0' && wal_dir[0] != '/'))) {
        return FAIL(
            r, "the data or WAL directory of cairn.service is a relative path. Make it absolute");
    }
    rc =
        ctl_directory_owner(r->c, r->config.data_dir, &r->owner); /* --peer-auto-tls writes there */
    if (rc != 0) {
        return rc;
    }
    member->env = r->env;
    member->host = &host;
    return ctl_status_of(r->c, tls_open(r, &r->c->fail.text));
}

static int restore_open(struct restore *r, struct ctl *c)
{
    *r = (struct restore){.c = c};
    log_level_set(LOG_FATAL); /* the output is the result and the next step */
    flags_init(&r->flags);
    if (cli_is_changed(c->cli, "endpoints")) {
        return FAIL(r, "this command acts on this machine's member. Remove --endpoints");
    }
    if (os_env_create(NULL, &r->env) != 0) {
        return FAIL(r, "cannot start the event loop");
    }
    r->options =
        (struct manual_restore_options){.member = {.config = &r->config.server.member,
                                                   .peer_urls = &r->config.advertise_peer_urls,
                                                   .wait = os_wait(r->env),
                                                   .on_status = on_status,
                                                   .arg = r},
                                        .wait_ms = (uint64_t)cli_number(c->cli, "wait") / 1000000,
                                        .without = "",
                                        .disk_free = os_disk_free,
                                        .start = server_start,
                                        .read_input = input_read,
                                        .other_trust = &r->other_trust,
                                        .clone = os_file_clone,
                                        .ask_timeline = ask_timeline,
                                        .confirm = confirm};
    return 0;
}

static int privileges_drop(struct restore *r)
{
    const char *dir = r->config.data_dir;
    const char *user = r->has_unit_settings ? ctl_service_value(&r->unit.properties, "User") : "";
    bool needs_user = user[0] != '\0' && strcmp(user, "root") != 0 && strcmp(user, "0") != 0;
    int rc = 0;
    if (needs_user && slice_has_prefix(slice_cstr(dir), SLICE_LIT(SERVICE_STATE_DIR))) {
        /* As StateDirectory= does at the next start. */
        rc = ctl_command_run(r->c,
                             ctl_format(r->c, "install -d -m 0700 -o %s " SERVICE_STATE_DIR, user));
    }
    if (rc != 0) {
        return rc;
    }
    rc = ctl_directory_owner(r->c, dir, &r->owner);
    if (rc != 0) {
        return rc;
    }
    if (needs_user && r->owner.uid == 0) {
        return FAIL(
            r,
            "%s is missing or belongs to root. Check its mount, and run `mkdir -p -m 0700 %s "
            "&& chown -h %s: %s`",
            dir, dir, user, dir);
    }
    return user_switch(r, r->owner);
}

static void restore_close(struct restore *r)
{
    if (r->options.snapshot != NULL) {
        r->options.snapshot->ops->close(r->options.snapshot);
    }
    if (r->options.other_store != NULL) {
        objstore_close(r->options.other_store);
    }
    if (r->env != NULL) {
        server_tls_watch_join(&r->tls_watch);
        os_env_destroy(r->env);
    }
    buf_deinit(&r->answer);
    cms_key_free(r->key);
    config_deinit(&r->config);
    server_tls_close(&r->tls);
    flags_deinit(&r->flags);
    ctl_service_deinit(&r->unit);
}

/* ---- the source ---- */

static bool has_url(const struct cli_ctx *cli)
{
    return cli->arg_count > 0 && memmem(cli->args[0].data, cli->args[0].len, "://", 3) != NULL;
}

static int stdin_claim(struct restore *r)
{
    if (r->is_stdin_data) {
        return FAIL(r, "the snapshot and --backup-key cannot both come from " STDIN_NAME);
    }
    if (os_is_tty(OS_STDIN)) {
        return FAIL(
            r, STDIN_NAME
            " is a terminal. Redirect a file to it; with `kubectl exec`, use -i without -t");
    }
    r->is_stdin_data = true;
    return 0;
}

static int key_receive(struct restore *r)
{
    struct buf pem = BUF_INIT;
    int rc = stdin_claim(r);
    if (rc != 0) {
        return rc;
    }
    if (os_read_stdin(&pem, CMS_FILE_BYTES_MAX) != 0 || pem.len == 0) {
        rc = FAIL(r, STDIN_NAME
                  " is empty, unreadable or too large for a key. With `kubectl exec`, add -i");
    } else {
        rc = ctl_status_of(r->c,
                           cms_key_parse(STDIN_NAME, buf_slice(&pem), &r->key, &r->c->fail.text));
    }
    buf_wipe(&pem);
    return rc;
}

static int key_load(struct restore *r)
{
    const char *path = flag_of(r, "backup-key");
    if (strcmp(path, "-") == 0) {
        return key_receive(r);
    }
    if (path[0] == '\0') {
        return 0;
    }
    return ctl_status_of(r->c, cms_key_load(r->env->disk, path, &r->key, &r->c->fail.text));
}

/* Runs before the member's settings replace the environment, so it has the caller's credentials. */
static int other_store_open(struct restore *r)
{
    const struct objstore_options o = {.env = r->env,
                                       .url = ctl_cstr(r->c, r->c->cli->args[0]),
                                       .credentials_file =
                                           os_getenv("CAIRN_BACKUP_CREDENTIALS_FILE"),
                                       .ca_file = os_getenv("CAIRN_BACKUP_CA_FILE"),
                                       .get_env = os_getenv};
    return ctl_status_of(r->c, objstore_open(&o, &r->options.other_store, &r->c->fail.text));
}

static const char *full_url(const struct objstore *store)
{
    return store->location != NULL ? store->location : store->url;
}

static bool is_own_repository(const struct restore *r, const struct objstore *store)
{
    struct objstore_options o = r->config.server.member.backup_to;
    struct objstore *own;
    struct buf ignored = BUF_INIT;
    bool is_own = strcmp(o.url, r->options.path) == 0;
    o.env = r->env;
    if (!is_own && o.url[0] != '\0' && objstore_open(&o, &own, &ignored) == 0) {
        is_own = strcmp(full_url(own), full_url(store)) == 0;
        objstore_close(own);
    }
    buf_deinit(&ignored);
    return is_own;
}

static int backup_open(struct restore *r)
{
    struct manual_restore_options *o = &r->options;
    struct node_config *member = &r->config.server.member;
    struct buf *error = &r->c->fail.text;
    const char *keys = flag_of(r, "backup-auth-key-file");
    keys = keys[0] != '\0' ? keys : member->backup_auth_key_files;
    if (o->other_store != NULL && is_own_repository(r, o->other_store)) {
        objstore_close(o->other_store);
        o->other_store = NULL;
        member->backup_auth_key_files = keys;
    }
    r->other_trust.allows_unauthenticated = o->allows_unauthenticated;
    int err =
        o->other_store == NULL ? 0 : backup_trust_load(&r->other_trust, r->env->disk, keys, error);
    if (err != 0 || !cli_is_changed(r->c->cli, "to")) {
        return err;
    }
    err = backup_cmd_resolve_time(r->env, r->c->cli, error);
    if (err != 0) {
        return err;
    }
    return backup_target_parse(flag_of(r, "to"), &o->target, error);
}

static int snapshot_open(struct restore *r, const struct env_stat *stat)
{
    struct manual_restore_options *o = &r->options;
    struct env_disk *disk = r->env->disk;
    if (strcmp(o->path, "-") == 0) {
        if (o->only_resumes) {
            return FAIL(r, "--resume cannot tell whether " STDIN_NAME " has the same snapshot. A "
                           "committed restore finishes without this command. To restore this "
                           "snapshot, use --resume=false");
        }
        o->path = STDIN_NAME;
        return stdin_claim(r);
    }
    if (stat->is_dir) {
        return FAIL(r, "%s is a directory. To restore a data directory, add --from-disk", o->path);
    }
    int err = disk->ops->open(disk, o->path, ENV_OPEN_READ, 0, &o->snapshot);
    if (err != 0) {
        buf_append_cstr(&r->c->advice, "  For a point in the continuous backup, use --to.\n");
        return ctl_status_of(r->c, pki_file_error(disk, "read", o->path, err, &r->c->fail.text));
    }
    if (stat->size == 0) {
        return FAIL(r, "%s is empty or not a regular file. To read a pipe, give - as the file",
                    o->path);
    }
    return 0;
}

static int source_open(struct restore *r)
{
    struct manual_restore_options *o = &r->options;
    struct cli_ctx *cli = r->c->cli;
    struct env_stat stat = {0};
    o->path = cli->arg_count > 0 ? ctl_cstr(r->c, cli->args[0]) : "";
    o->timeline = (uint32_t)cli_number(cli, "timeline");
    (void)r->env->disk->ops->stat(r->env->disk, o->path, &stat);
    const char *request = ctl_format(r->c, "%s %" PRIu64 " %" PRId64 " %s %" PRIu32, o->path,
                                     stat.size, stat.mtime_ms, flag_of(r, "to"), o->timeline);
    o->request_hash = fnv1a64(request, strlen(request));
    if (cli_bool(cli, "from-disk")) {
        o->source = RESTORE_FROM_DISK;
        return 0;
    }
    if (cli->arg_count > 0 && !has_url(cli)) {
        o->source = RESTORE_FROM_SNAPSHOT;
        return snapshot_open(r, &stat);
    }
    o->source = RESTORE_FROM_BACKUP;
    return ctl_status_of(r->c, backup_open(r));
}

static void options_read(struct restore *r)
{
    struct manual_restore_options *o = &r->options;
    struct cli_ctx *cli = r->c->cli;
    const struct cli_value *without = cli_value(cli, "without");
    for (size_t i = 0; i < without->list_count; i++) {
        o->without = ctl_format(r->c, "%s%s%s", o->without, i > 0 ? "," : "",
                                ctl_cstr(r->c, without->list[i]));
    }
    o->start_revision = cli_number(cli, "start-revision");
    o->allows_plaintext = cli_bool(cli, "allow-plaintext");
    o->allows_unauthenticated = cli_bool(cli, "allow-unauthenticated");
    o->skips_hash_check = cli_bool(cli, "skip-hash-check");
    o->drops_leases = cli_bool(cli, "drop-leases");
    o->only_resumes = cli_bool(cli, "resume");
    o->is_dry_run = cli_bool(cli, "dry-run");
}

/* ---- the commands ---- */

/* Loads the member's settings, and becomes its user. */
static int member_enter(struct restore *r)
{
    int rc = settings_load(r);
    if (rc != 0) {
        return rc;
    }
    return privileges_drop(r);
}

/* Like member_enter, but opens the source and its keys while it still is root. */
static int member_enter_with_source(struct restore *r)
{
    int rc = has_url(r->c->cli) ? other_store_open(r) : 0;
    if (rc != 0) {
        return rc;
    }
    rc = settings_load(r);
    if (rc != 0) {
        return rc;
    }
    options_read(r);
    rc = source_open(r);
    if (rc != 0) {
        return rc;
    }
    rc = key_load(r);
    if (rc != 0) {
        return rc;
    }
    r->options.key = r->key;
    return privileges_drop(r);
}

static bool has_join(const struct local_member *m)
{
    return local_member_setting(m, "CAIRN_JOIN")[0] != '\0';
}

/* A cairn.service that cannot be read counts too, so that its error is reported. */
static bool may_have_join(struct ctl *c)
{
    struct local_member m = {0};
    if (os_getenv("CAIRN_JOIN") != NULL || os_getenv("ETCD_CONFIG_FILE") != NULL) {
        return true;
    }
    bool is_etcd = ctl_is_root() && local_member_find(c, true, &m) == 0 &&
                   (m.kind == LOCAL_STATIC_POD ||
                    (m.kind == LOCAL_UNIT && strcmp(m.origin, SERVICE_NAME) != 0));
    local_member_deinit(&m);
    m.kind = LOCAL_UNIT;
    bool may_have = !is_etcd && ctl_service_find(SERVICE_NAME, &m.unit) &&
                    (local_member_load(c, &m) != 0 || has_join(&m));
    local_member_deinit(&m);
    ctl_clear_failure(c);
    return may_have;
}

static int restore_run(struct ctl *c, bool cancels)
{
    struct restore r;
    if (!cli_is_changed(c->cli, "endpoints") && !may_have_join(c)) {
        return restore_plan_run(c);
    }
    int rc = restore_open(&r, c);
    if (rc == 0 && cli_is_changed(c->cli, "initial-cluster")) {
        rc = FAIL(&r, "with --join, that list has the members. To omit some, use --without");
    }
    if (rc == 0) {
        rc = cancels ? member_enter(&r) : member_enter_with_source(&r);
    }
    if (rc == 0) {
        rc = ctl_status_of(
            c, (cancels ? manual_restore_cancel : manual_restore_run)(&r.options, &c->fail.text));
    }
    restore_close(&r);
    return rc;
}

int ctl_run_restore(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    if (cli_bool(ctx, "show-member")) {
        return restore_member_show(c);
    }
    bool cancels = cli_bool(ctx, "cancel"), has_backup = cli_is_changed(ctx, "to") || has_url(ctx);
    bool has_files = cli_bool(ctx, "from-disk") || (ctx->arg_count > 0 && !has_url(ctx));
    if (cancels + has_backup + has_files != 1 || ctx->arg_count > 1 ||
        (ctx->arg_count == 1 && ctx->args[0].len == 0)) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "restore needs exactly one of: a snapshot file, --to TIME|REVISION|latest, "
                        "a backup URL with or without --to, "
                        "--from-disk with at most one directory, or --cancel");
    }
    if ((cancels && cli_bool(ctx, "dry-run")) || (!has_backup && cli_is_changed(ctx, "timeline")) ||
        (!has_url(ctx) && cli_is_changed(ctx, "backup-auth-key-file"))) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "--cancel has no --dry-run, --timeline needs --to, and "
                        "--backup-auth-key-file needs a URL");
    }
    if ((uint64_t)cli_number(ctx, "start-revision") > BACKUP_REV_MAX / 2) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--start-revision is too high");
    }
    return restore_run(c, cancels);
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
    if (rc != 0) {
        goto out;
    }
    rc = member_enter(&r);
    if (rc != 0) {
        goto out;
    }
    rc = ctl_status_of(c, manual_restore_rejoin(&r.options, id, &c->fail.text));
out:
    restore_close(&r);
    return rc;
}
