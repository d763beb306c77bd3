/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/backup/backup_cmd.h"

#include <inttypes.h>

#include "base/err.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "base/progress.h"
#include "cli/failure.h"
#include "os/os.h"
#include "tls/pki.h"
#include "utl/settings.h"
#include "utl/utl.h"

enum { PROGRESS_MS = 2000, DAY_HOURS = 24, ROUNDING_S = 3 };

/* Logs progress every PROGRESS_MS, so a fast download logs nothing. */
static void on_progress(void *arg, uint64_t done_bytes, uint64_t total_bytes)
{
    struct backup_cmd *c = arg;
    uint64_t now = env_mono_ms(c->env);
    c->progress_log_ms = c->progress_log_ms == 0 ? now : c->progress_log_ms;
    if (done_bytes == 0) {
        c->step_start_ms = now;
        return;
    }
    if (now - c->progress_log_ms < PROGRESS_MS) {
        return;
    }
    struct buf text = BUF_INIT;
    c->progress_log_ms = now;
    progress_describe(&text, done_bytes, total_bytes, now - c->step_start_ms);
    log_info("reading the backup", LOG_STR("progress", buf_cstr(&text)));
    buf_deinit(&text);
}

/* Returns a server setting of version 0.2.0: CAIRN_<name>, or else its alias ETCD_<name>. */
static const char *setting(const char *name)
{
    struct buf own = BUF_INIT, alias = BUF_INIT;
    buf_printf(&own, "CAIRN_%s", name);
    buf_printf(&alias, "ETCD_%s", name);
    const char *value = os_getenv(buf_cstr(&own));
    const char *alias_value = os_getenv(buf_cstr(&alias));
    if (value == NULL || value[0] == '\0') {
        value = alias_value;
    } else if (alias_value != NULL && alias_value[0] != '\0' && strcmp(value, alias_value) != 0) {
        log_warn("two environment variables have different values", LOG_STR("used", buf_cstr(&own)),
                 LOG_STR("ignored", buf_cstr(&alias)));
    }
    buf_deinit(&own);
    buf_deinit(&alias);
    return value;
}

const char *backup_cmd_source(struct cli_ctx *ctx)
{
    const struct cli_value *v = cli_value_find(ctx, "source");
    return v != NULL && v->is_changed ? cli_cstr(ctx, v->text) : NULL;
}

static const char *url_of(const struct backup_cmd *c, size_t url_arg_index)
{
    struct cli_ctx *ctx = c->ctx;
    if (backup_cmd_source(ctx) != NULL) {
        return backup_cmd_source(ctx);
    }
    return ctx->arg_count > url_arg_index ? cli_cstr(ctx, ctx->args[url_arg_index])
                                          : setting("BACKUP_TO");
}

bool backup_cmd_has_url_variable(void)
{
    const char *own = os_getenv("CAIRN_BACKUP_TO"), *alias = os_getenv("ETCD_BACKUP_TO");
    return (own != NULL && own[0] != '\0') || (alias != NULL && alias[0] != '\0');
}

/* Parses a Go duration, or a number of days such as "2d". */
static bool seconds_parse(struct slice text, int64_t *out_s)
{
    uint64_t days;
    int64_t ns;
    if (text.len > 1 && text.data[text.len - 1] == 'd') {
        bool is_number =
            gocompat_parse_uint(slice_make(text.data, text.len - 1), 10, 16, &days) == 0;
        *out_s = is_number ? (int64_t)days * DAY_HOURS * 3600 : 0;
        return is_number;
    }
    bool is_duration = gocompat_parse_duration(text, &ns) == 0 && ns >= 0;
    *out_s = is_duration ? ns / 1000000000 : 0;
    return is_duration;
}

int backup_cmd_resolve_time(struct env *env, struct cli_ctx *ctx, struct buf *error)
{
    struct cli_value *to = cli_value_find(ctx, "to");
    int64_t now_s = env->clock->ops->wall_ns(env->clock) / 1000000000;
    char time[BACKUP_RFC3339_BYTES];
    int64_t ago_s;
    if (to == NULL || !slice_has_prefix(to->text, SLICE_LIT("-"))) {
        return 0;
    }
    if (!seconds_parse(slice_skip(to->text, 1), &ago_s) || ago_s > now_s) {
        buf_printf(error,
                   "--to %s is not a relative time: use a form such as -90s, -10m, -1h30m or -2d",
                   cli_cstr(ctx, to->text));
        return ERR_INVALID;
    }
    backup_time_rfc3339(now_s - ago_s, time);
    log_info("resolved a relative time with this machine's clock; pass the result to --to to "
             "select the same recovery point again",
             LOG_SLICE("to", to->text), LOG_STR("time", time));
    to->text = slice_cstr(cli_cstr(ctx, slice_cstr(time)));
    return 0;
}

static void pki_key_find(struct env_disk *disk, const char *dir, struct buf *out)
{
    char *path = env_path_join(dir, PKI_BACKUP_KEY_FILE);
    buf_append_cstr(out, dir[0] != '\0' && env_exists(disk, path) ? path : "");
    mem_free(path);
}

/* Appends the key files of the member on this machine, if there is one and it has any. */
static void member_key_find(struct env_disk *disk, struct buf *out)
{
    struct buf settings = BUF_INIT, dir = BUF_INIT;
    member_settings_read(disk, MEMBER_SETTINGS_FILE, &settings);
    buf_append_slice(out, member_settings_find(buf_slice(&settings), "CAIRN_BACKUP_AUTH_KEY_FILE"));
    buf_append_slice(&dir, member_settings_find(buf_slice(&settings), "CAIRN_PKI_DIR"));
    if (out->len == 0) {
        pki_key_find(disk, buf_cstr(&dir), out);
    }
    buf_wipe(&settings);
    buf_deinit(&dir);
}

static const char *flag_or_setting(struct cli_ctx *ctx, const char *flag, const char *variable)
{
    const struct cli_value *given = cli_value_find(ctx, flag); /* `restore` has no --pki-dir */
    const char *value = given != NULL ? cli_cstr(ctx, given->text) : "";
    value = value[0] != '\0' ? value : os_getenv(variable);
    return value != NULL ? value : "";
}

bool backup_cmd_has_auth_key_setting(struct cli_ctx *ctx)
{
    return flag_or_setting(ctx, "backup-auth-key-file", "CAIRN_BACKUP_AUTH_KEY_FILE")[0] != '\0' ||
           flag_or_setting(ctx, "pki-dir", "CAIRN_PKI_DIR")[0] != '\0';
}

static void auth_key_find(struct backup_cmd *c, struct buf *out)
{
    const char *files =
        flag_or_setting(c->ctx, "backup-auth-key-file", "CAIRN_BACKUP_AUTH_KEY_FILE");
    const char *dir = flag_or_setting(c->ctx, "pki-dir", "CAIRN_PKI_DIR");
    if (files[0] != '\0') {
        buf_append_cstr(out, files);
    } else if (dir[0] != '\0') {
        pki_key_find(c->env->disk, dir, out);
    } else {
        member_key_find(c->env->disk, out);
    }
}

static int trust_load(struct backup_cmd *c)
{
    static const struct backup_setting_names names = {
        "--backup-auth-key-file", "--allow-unauthenticated", "--allow-plaintext"};
    struct buf files = BUF_INIT;
    auth_key_find(c, &files);
    c->fetch.setting_names = &names;
    c->fetch.allows_plaintext = cli_bool(c->ctx, "allow-plaintext");
    c->fetch.trust.allows_unauthenticated = cli_bool(c->ctx, "allow-unauthenticated");
    int err = backup_trust_load(&c->fetch.trust, c->env->disk, buf_cstr(&files), c->error);
    buf_deinit(&files);
    return err;
}

int backup_cmd_open(struct backup_cmd *c, size_t url_arg_index)
{
    const struct objstore_options o = {
        .env = c->env,
        .url = url_of(c, url_arg_index),
        .credentials_file = setting("BACKUP_CREDENTIALS_FILE"),
        .ca_file = setting("BACKUP_CA_FILE"),
        .get_env = os_getenv,
    };
    if (o.url == NULL || o.url[0] == '\0') {
        buf_append_cstr(c->error, "no backup repository specified: pass a file:///... or s3://... "
                                  "URL, or set CAIRN_BACKUP_TO");
        return ERR_INVALID;
    }
    c->url = o.url;
    utl_log_plainly(LOG_INFO);
    int err = backup_cmd_resolve_time(c->env, c->ctx, c->error);
    if (err == 0) {
        err = objstore_open(&o, &c->fetch.store, c->error);
    }
    if (err == 0) {
        err = trust_load(c);
    }
    const char *key = cli_cstr(c->ctx, cli_text(c->ctx, "backup-key"));
    if (err == 0 && key[0] != '\0') {
        err = cms_key_load(c->env->disk, key, &c->key, c->error);
    }
    if (err != 0) {
        return err;
    }
    c->fetch.key = c->key;
    c->fetch.key_setting = "--backup-key";
    c->fetch.disk = c->env->disk;
    c->fetch.wait = os_wait(c->env);
    c->fetch.on_progress = on_progress;
    c->fetch.disk_free = os_disk_free;
    c->fetch.arg = c;
    return backup_fetch_timelines(&c->fetch, &c->timelines, &c->timeline_count, c->error);
}

int backup_cmd_choose_timeline(struct backup_cmd *c)
{
    uint32_t number = (uint32_t)cli_number(c->ctx, "timeline");
    return backup_timeline_choose(c->timelines, c->timeline_count, number, &c->chosen, c->error);
}

int backup_cmd_fetch_point(struct backup_cmd *c, const char *path, struct backup_point *out)
{
    struct backup_target target;
    int err = backup_target_parse(cli_cstr(c->ctx, cli_text(c->ctx, "to")), &target, c->error);
    if (err != 0) {
        buf_append_cstr(c->error, ", or a relative time such as -10m");
        return err;
    }
    return backup_fetch_target(&c->fetch, c->timelines, c->timeline_count,
                               (uint32_t)cli_number(c->ctx, "timeline"), target, path, &c->chosen,
                               out, c->error);
}

void backup_cmd_print_point(struct backup_cmd *c, const struct backup_point *p, const char *where)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(p->time_s, time);
    buf_printf(c->out, "restored revision %" PRId64 " (%s) to %s\n", p->revision, time, where);
    int64_t age_s = c->env->clock->ops->wall_ns(c->env->clock) / 1000000000 - p->time_s;
    buf_printf(c->out, "this recovery point is from timeline %" PRIu32 " and is ",
               p->timeline.number);
    if (age_s < -ROUNDING_S) {
        buf_append_cstr(
            c->out, "dated in the future; its age is unknown, because a clock is or was wrong\n");
        return;
    }
    age_s = age_s < 0 ? 0 : age_s;
    if (age_s >= DAY_HOURS * 3600) {
        buf_printf(c->out, "%" PRId64 "d", age_s / 3600 / DAY_HOURS);
    }
    log_duration(c->out, age_s % (DAY_HOURS * 3600) * 1000000000);
    buf_append_cstr(c->out, " old\n");
}

int backup_cmd_close(struct backup_cmd *c, int err)
{
    backup_fetch_deinit(&c->fetch);
    if (c->fetch.store != NULL) {
        objstore_close(c->fetch.store);
    }
    cms_key_free(c->key);
    mem_free(c->timelines);
    if (err == 0) {
        return CLI_RC_OK;
    }
    return err == ERR_INVALID ? CLI_RC_BAD_ARGS : CLI_RC_ERROR;
}

struct backup_key_query backup_cmd_key_query(struct slice key, bool is_prefix)
{
    bool is_directory = key.len > 0 && key.data[key.len - 1] == '/';
    return (struct backup_key_query){.key = key, .is_prefix = is_prefix || is_directory};
}

int backup_cmd_log_query(struct cli_ctx *ctx, struct backup_key_query *out, struct buf *error)
{
    if (ctx->arg_count == 0 || ctx->args[0].len == 0 || cli_number(ctx, "limit") <= 0) {
        buf_append_cstr(error, "backup log requires a key, and --limit must be greater than 0");
        return ERR_INVALID;
    }
    *out = backup_cmd_key_query(ctx->args[0], cli_bool(ctx, "prefix"));
    return 0;
}

int backup_cmd_key_history(struct backup_cmd *c, const struct backup_key_query *query,
                           int (*callback)(void *arg, const struct backup_key_version *v),
                           void *arg)
{
    int err = backup_cmd_choose_timeline(c);
    if (err != 0) {
        return err;
    }
    return backup_key_history(&c->fetch, c->timelines[c->chosen].timeline, query, callback, arg,
                              &c->log_start, c->error);
}

void backup_cmd_describe_log_start(const struct backup_cmd *c, struct buf *out)
{
    if (c->log_start.revision == 0) {
        buf_append_cstr(out, "in any recovery point: this timeline has no complete base backup");
        return;
    }
    buf_append_cstr(out, "since ");
    backup_point_describe(out, c->log_start.revision, c->log_start.time_s);
    buf_append_cstr(out, ", where the change log begins");
}

void backup_cmd_describe_older_bases(const struct backup_cmd *c, struct buf *out)
{
    for (size_t i = 0; i < c->log_start.older_count; i++) {
        char time[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339(c->log_start.older[i].time_s, time);
        buf_printf(out, "  --to %" PRId64 "  base backup of %s\n", c->log_start.older[i].revision,
                   time);
    }
    buf_append_cstr(out, "`cairnctl backup ls` lists all base backups");
}

void backup_cmd_log_end(struct backup_cmd *c, const struct backup_key_query *query, int64_t count)
{
    const struct backup_timeline_info *chosen = &c->timelines[c->chosen];
    if (count == cli_number(c->ctx, "limit")) {
        buf_append_cstr(c->out, "to see earlier changes, raise --limit\n");
        return;
    }
    buf_printf(c->out, "no %s%s this %s ", count > 0 ? "other " : "",
               cli_bool(c->ctx, "deletions") ? "deletions of" : "changes to",
               query->is_prefix ? "prefix" : "key");
    backup_cmd_describe_log_start(c, c->out);
    buf_append_byte(c->out, '\n');
    if (c->log_start.older_count > 0) {
        buf_append_cstr(
            c->out,
            "base backups hold earlier states; pass one to `undelete` or `backup serve`:\n");
        backup_cmd_describe_older_bases(c, c->out);
        buf_append_byte(c->out, '\n');
    }
    if (count == 0 && !query->is_prefix) {
        buf_append_cstr(c->out, "to search all keys that start with this text, add --prefix\n");
    }
    if (chosen->has_origin && chosen->origin.parent.number != 0) {
        buf_printf(c->out,
                   "this covers only timeline %" PRIu32
                   "; for earlier changes, add --timeline %" PRIu32 "\n",
                   chosen->timeline.number, chosen->origin.parent.number);
    }
}

int backup_cmd_require_one_history(struct backup_cmd *c)
{
    const struct cli_value *to = cli_value_find(c->ctx, "to");
    if (to != NULL && !slice_equal_cstr(to->text, "latest")) {
        return 0;
    }
    uint32_t number = (uint32_t)cli_number(c->ctx, "timeline");
    return backup_timeline_choose_latest(c->timelines, c->timeline_count, number, &c->chosen,
                                         c->error);
}
