/* SPDX-License-Identifier: Apache-2.0
 *
 * `snapshot restore`: maps its flags to the settings of backup/datadir/restore.h.
 */
#include "backup/repository/snapshot_fingerprints.h"
#include "env/data_dir.h"
#include "base/log.h"
#include "bolt/bolt.h"
#include "cli/compat_mode.h"
#include "cli/failure.h"
#include "utl/utl.h"
#include "os/os.h"
#include "backup/datadir/restore.h"
#include "schema/schema.h"
#include "wire/kv.h"
#include "utl/settings.h"

const struct cli_flag utl_restore_flags[] = {
    {"data-dir", 0, CLI_STRING, NULL, "data directory to create (default: <name>.etcd)"},
    {"wal-dir", 0, CLI_STRING, NULL, "WAL directory (default: inside the data directory)"},
    {"initial-cluster", 0, CLI_STRING, "default=http://localhost:2380",
     "members of the new cluster, as comma-separated name=URL pairs"},
    {"initial-cluster-token", 0, CLI_STRING, "etcd-cluster",
     "token from which the new cluster ID and member IDs are derived"},
    {"initial-advertise-peer-urls", 0, CLI_STRING, "http://localhost:2380",
     "comma-separated peer URLs of this member"},
    {"name", 0, CLI_STRING, "default", "name of this member"},
    {"skip-hash-check", 0, CLI_BOOL, NULL,
     "accept a file without a checksum, such as a copy of a database file"},
    {"initial-memory-map-size", 0, CLI_UINT64, "10737418240",
     "accepted for compatibility with etcdutl; has no effect"},
    {"bump-revision", 0, CLI_UINT64, NULL,
     "amount to add to the latest revision; use 1000000000 for Kubernetes (requires "
     "--mark-compacted)"},
    {"mark-compacted", 0, CLI_BOOL, NULL,
     "mark all revisions up to the bumped one as compacted (requires --bump-revision)"},
    {.name = NULL},
};

static const char *flag_cstr(struct cli_ctx *ctx, const char *flag)
{
    struct slice s = cli_text(ctx, flag);
    return arena_strndup(&ctx->arena, s.len == 0 ? "" : (const char *)s.data, s.len);
}

/* The members and their peer URLs are in the data directory now, so those flags are not needed. */
static void next_step_print(const struct restore_conf *conf)
{
    struct buf text = BUF_INIT;
    buf_append_cstr(&text, "The data directory is ready. Make the member's user its owner, and "
                           "start the service, or: cairn");
    if (conf->data_dir[0] != '\0') {
        buf_printf(&text, " --data-dir %s", conf->data_dir);
    }
    if (strcmp(conf->name, "default") != 0) {
        buf_printf(&text, " --name %s", conf->name);
    }
    buf_append_byte(&text, '\n');
    (void)!os_write(OS_STDERR, buf_slice(&text));
    buf_deinit(&text);
}

enum { FOUND = 1 };

static int find_registry_key(void *arg, struct slice revision, struct slice record)
{
    struct wire_kv kv;
    (void)arg;
    (void)revision;
    bool is_found =
        wire_kv_decode(record, &kv) == 0 && slice_has_prefix(kv.key, SLICE_LIT("/registry/"));
    return is_found ? FOUND : 0;
}

/* The installed member would simply go on with its old data. */
static void warn_if_other_directory(struct cli_ctx *ctx, struct env_disk *disk,
                                    const char *data_dir)
{
    struct buf text = BUF_INIT;
    member_settings_read(disk, MEMBER_SETTINGS_FILE, &text);
    const char *setting = cli_cstr(ctx, member_settings_find(buf_slice(&text), "ETCD_DATA_DIR"));
    char *own = os_path_resolve(setting[0] != '\0' ? setting : MEMBER_DEFAULT_DATA_DIR);
    char *restored = os_path_resolve(data_dir);
    if (member_settings_find(buf_slice(&text), "CAIRN_JOIN").len > 0 &&
        strcmp(own, restored) != 0) {
        log_warn("this is not the directory of this machine's member, which keeps its old data",
                 LOG_STR("restored", restored), LOG_STR("member", own),
                 LOG_STR("next", "to restore its cluster, run `cairnctl restore FILE`"));
    }
    mem_free(own);
    mem_free(restored);
    buf_wipe(&text);
}

static void fingerprints_save(const struct restore_conf *conf, const char *data_dir)
{
    int err = backup_fingerprints_save(conf->disk, conf->file, data_dir);
    if (err != 0) {
        char *member = data_dir_path(data_dir, DATA_DIR_MEMBER);
        log_warn("cannot record where the snapshot ends; a continuous backup may not recognize its "
                 "earlier timeline",
                 LOG_STR("path", member), LOG_ERR(err));
        mem_free(member);
    }
}

/* The log goes to standard error, so etcd's standard output and exit status are unchanged. */
static void warn_if_kubernetes(const struct restore_conf *conf)
{
    struct bolt_tx *tx;
    if (bolt_open_readonly(conf->disk, conf->file, NULL, &tx) != 0) {
        return;
    }
    bool has_registry = schema_bucket_walk(tx, SCHEMA_KEY, find_registry_key, NULL) == FOUND;
    bolt_close_readonly(tx);
    if (has_registry) {
        log_warn("restored Kubernetes data (/registry/) without a revision bump; running API "
                 "servers, controllers and kubelets will keep stale caches",
                 LOG_STR("next",
                         "remove the data directory and restore again with --bump-revision "
                         "1000000000 --mark-compacted, or restart all of these components"));
    }
}

/* Fills *out even if the pin is invalid. */
static int conf_init(struct cli_ctx *ctx, struct env *env, struct restore_conf *out,
                     struct buf *error)
{
    const struct compat_rules *pin = NULL;
    int err = compat_mode_pin(os_getenv, &pin, error);
    *out = restore_conf_make(env->disk, os_append_errno, pin, flag_cstr(ctx, "name"));
    out->data_dir = flag_cstr(ctx, "data-dir");
    out->wal_dir = flag_cstr(ctx, "wal-dir");
    return err;
}

int utl_restore_cmd(struct cli_ctx *ctx, struct env *env, bool is_etcd_name, struct buf *error)
{
    uint64_t bump_by = (uint64_t)cli_number(ctx, "bump-revision");
    bool is_mark_compacted = cli_bool(ctx, "mark-compacted");
    if (ctx->arg_count != 1) {
        buf_append_cstr(error, "snapshot restore requires exactly one argument");
        return CLI_RC_BAD_ARGS;
    }
    if ((bump_by > 0) != is_mark_compacted) {
        buf_append_cstr(error, is_etcd_name
                                   ? "--mark-compacted required if --revision-bump > 0"
                                   : "--bump-revision and --mark-compacted must be used together. "
                                     "Set both if clients watch keys, as Kubernetes does");
        return CLI_RC_BAD_ARGS;
    }
    if (!is_etcd_name) {
        utl_log_plainly(LOG_WARN);
    }
    struct restore_conf conf;
    int err = conf_init(ctx, env, &conf, error);
    conf.file = cli_cstr(ctx, ctx->args[0]);
    conf.initial_cluster = flag_cstr(ctx, "initial-cluster");
    conf.initial_cluster_token = flag_cstr(ctx, "initial-cluster-token");
    conf.initial_advertise_peer_urls = flag_cstr(ctx, "initial-advertise-peer-urls");
    struct utl_progress progress = utl_progress_start(env, "restoring");
    conf.on_progress = is_etcd_name ? NULL : utl_progress_show;
    conf.progress_arg = &progress;
    conf.run_both = os_run_both;
    conf.bump_revision = bump_by;
    conf.map_size = (uint64_t)cli_number(ctx, "initial-memory-map-size");
    conf.is_mark_compacted = is_mark_compacted;
    conf.is_skip_hash_check = cli_bool(ctx, "skip-hash-check");
    if (err == 0) {
        err = restore_snapshot(&conf, error);
    }
    if (err == ERR_NOT_EMPTY && !is_etcd_name) {
        buf_append_cstr(error, "\n  Restore into a new or empty directory: --data-dir=NEW");
    }
    if (err != 0) {
        return CLI_RC_ERROR;
    }
    if (!is_etcd_name) {
        next_step_print(&conf);
    }
    struct buf data_dir = BUF_INIT;
    bool is_default = conf.data_dir[0] == '\0';
    buf_printf(&data_dir, is_default ? "%s.etcd" : "%s", is_default ? conf.name : conf.data_dir);
    warn_if_other_directory(ctx, env->disk, buf_cstr(&data_dir));
    if (bump_by == 0) {
        warn_if_kubernetes(&conf);
    } else {
        fingerprints_save(&conf, buf_cstr(&data_dir));
    }
    buf_deinit(&data_dir);
    return CLI_RC_OK;
}
