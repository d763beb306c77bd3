/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands `backup ls`, `log`, `get` and `check`. They read the repository that a server with
 * --backup-to has written. Only `check` writes to it, to record its result.
 */
#include <inttypes.h>

#include "backup/reader/fetch.h"
#include "backup/reader/restored_cluster.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "ctl/backup/backup.h"
#include "ctl/backup/backup_cmd.h"
#include "ctl/decode.h"
#include "kube/state.h"
#include "utl/utl.h"
#include "wire/kv.h"
#include "utl/tmpdir.h"

const struct cli_flag ctl_backup_get_flags[] = {
    {"to", 0, CLI_STRING, "latest", BACKUP_CMD_TO_HELP},
    BACKUP_CMD_TIMELINE_FLAG,
    {"without-auth", 0, CLI_BOOL, NULL, "disable authentication in the snapshot file"},
    {.name = NULL},
};

const struct cli_flag ctl_backup_log_flags[] = {
    BACKUP_CMD_TIMELINE_FLAG,
    {"prefix", 0, CLI_BOOL, NULL,
     "show all keys that start with the argument; implied if it ends with /"},
    {"deletions", 0, CLI_BOOL, NULL, "show only deletions"},
    {"limit", 0, CLI_INT, "20", "maximum number of changes to show"},
    {"diff", 0, CLI_BOOL, NULL, "show what each change did, with Kubernetes objects as YAML"},
    {"show-secrets", 0, CLI_BOOL, NULL, "with --diff, show the data of Secrets"},
    {"show-managed-fields", 0, CLI_BOOL, NULL, "with --diff, show metadata.managedFields"},
    {.name = NULL},
};

const struct cli_flag ctl_backup_check_flags[] = {
    BACKUP_CMD_TIMELINE_FLAG,
    {"file", 0, CLI_STRING, NULL,
     "temporary path for the restored database; removed afterward (default: in TMPDIR or "
     "/var/tmp)"},
    {.name = NULL},
};

static int cmd_open(struct backup_cmd *c, struct cli_ctx *ctx, size_t url_arg_index)
{
    struct ctl *ctl = ctl_of(ctx);
    *c = (struct backup_cmd){
        .env = ctl->env, .ctx = ctx, .out = &ctl->out, .error = &ctl->fail.text};
    return backup_cmd_open(c, url_arg_index);
}

/* ---- ls ---- */

enum { LS_LABEL_WIDTH = 11, LOG_LABEL_WIDTH = 6 };

static void print_point(struct buf *out, const char *label, int label_width, int64_t revision,
                        int64_t time_s)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(time_s, time);
    buf_printf(out, "  %-*s  %s  revision %" PRId64, label_width, label, time, revision);
}

static void print_newest(struct buf *out, const struct backup_list *l)
{
    int64_t revision, time_s;
    struct buf error = BUF_INIT;
    if (backup_list_newest(l, &revision, &time_s, &error) == 0) {
        print_point(out, "newest", LS_LABEL_WIDTH, revision, time_s);
    } else {
        buf_printf(out, "  %s", buf_cstr(&error));
    }
    buf_append_byte(out, '\n');
    buf_deinit(&error);
}

static int print_timeline(struct backup_cmd *c, const struct backup_timeline_info *info)
{
    struct buf *out = c->out;
    struct backup_list l;
    char name[BACKUP_NAME_BYTES];
    int err = backup_fetch_list_bases(&c->fetch, info->timeline, &l, c->error);
    if (err != 0) {
        return err;
    }
    backup_timeline_name(&info->timeline, name);
    buf_printf(out, "timeline %" PRIu32 " (%s)\n", info->timeline.number, name);
    if (info->has_origin && info->origin.parent.number != 0) {
        backup_timeline_name(&info->origin.parent, name);
        buf_printf(out, "  parent       %s", name);
        if (info->origin.revision != 0) {
            buf_printf(out, " at revision %" PRId64, info->origin.revision);
        }
        buf_append_byte(out, '\n');
    }
    for (size_t i = 0; i < l.base_count; i++) {
        const struct backup_base *base = &l.bases[i].name;
        print_point(out, "base backup", LS_LABEL_WIDTH, base->revision, base->time_s);
        buf_printf(out, ", %" PRId64 " bytes", l.bases[i].bytes);
        if (base->piece < base->piece_count) {
            buf_printf(out, ", incomplete: %u of %u parts", base->piece, base->piece_count);
        }
        buf_append_byte(out, '\n');
    }
    if (info->revision > 0) {
        print_newest(out, &l);
    }
    backup_list_deinit(&l);
    return 0;
}

int ctl_run_backup_ls(struct cli_ctx *ctx)
{
    struct backup_cmd c;
    int rc = ctl_backup_prepare(ctl_of(ctx), 0);
    if (rc != 0) {
        return rc;
    }
    int err = cmd_open(&c, ctx, 0);
    for (size_t i = 0; err == 0 && i < c.timeline_count; i++) {
        err = print_timeline(&c, &c.timelines[i]);
    }
    if (err == 0 && c.timeline_count == 0) {
        buf_append_cstr(c.out, "the repository contains no backup\n");
    }
    return backup_cmd_close(&c, err);
}

/* ---- log ---- */

enum { LIMIT_REACHED = 1 };

struct key_log {
    struct backup_cmd c;
    struct backup_key_query query;
    bool shows_puts;
    int64_t lines;
    int64_t limit;
    /* Deletions in one revision share a line, which stays open until the next version. */
    int64_t deleted_revision;
    size_t deleted_count;
};

static void end_deletion_line(struct key_log *l)
{
    if (l->deleted_count > 1) {
        buf_printf(l->c.out, " and %zu more", l->deleted_count - 1);
    }
    buf_append_cstr(l->c.out, l->deleted_count > 0 ? "\n" : "");
    l->deleted_count = 0;
}

static int print_version(struct key_log *l, const struct backup_key_version *v)
{
    static const char *const notes[] = {
        [KUBE_OTHER] = "",
        [KUBE_LIVE] = "",
        [KUBE_TERMINATING] = ", terminating",
        [KUBE_ENCRYPTED] = ", encrypted by Kubernetes",
        [KUBE_CBOR] = "",
    };
    struct buf *out = l->c.out;
    struct wire_kv kv;
    int err = wire_kv_decode(v->record, &kv);
    if (err != 0) {
        return err;
    }
    print_point(out, v->rev.is_tombstone ? "delete" : "put", LOG_LABEL_WIDTH, v->rev.main,
                v->time_s);
    if (l->query.is_prefix) {
        buf_append_cstr(out, ", ");
        gocompat_quote(out, kv.key);
    }
    if (v->rev.is_tombstone) {
        l->deleted_revision = v->rev.main;
        l->deleted_count = 1;
    } else {
        buf_printf(out, ", version %" PRId64 ", %zu bytes%s\n", kv.version, kv.value.len,
                   notes[kube_state_of(kv.value)]);
    }
    l->lines++;
    return 0;
}

static int on_version(void *arg, const struct backup_key_version *v)
{
    struct key_log *l = arg;
    if (!v->rev.is_tombstone && !l->shows_puts) {
        return 0;
    }
    if (v->rev.is_tombstone && l->deleted_count > 0 && v->rev.main == l->deleted_revision) {
        l->deleted_count++;
        return 0;
    }
    end_deletion_line(l);
    int err = l->lines < l->limit ? print_version(l, v) : LIMIT_REACHED;
    bool can_line_grow = l->query.is_prefix && l->deleted_count > 0;
    if (err == 0 && l->lines == l->limit && !can_line_grow) {
        return LIMIT_REACHED;
    }
    return err;
}

int ctl_run_backup_log(struct cli_ctx *ctx)
{
    struct key_log l = {.limit = cli_number(ctx, "limit"),
                        .shows_puts = !cli_bool(ctx, "deletions")};
    int rc = ctl_backup_prepare(ctl_of(ctx), 1);
    if (rc != 0) {
        return rc;
    }
    if (cli_bool(ctx, "diff")) {
        return ctl_backup_diff(ctl_of(ctx));
    }
    if (backup_cmd_log_query(ctx, &l.query, &ctl_of(ctx)->fail.text) != 0) {
        return CLI_RC_BAD_ARGS;
    }
    int err = cmd_open(&l.c, ctx, 1);
    if (err != 0) {
        return backup_cmd_close(&l.c, err);
    }
    err = backup_cmd_key_history(&l.c, &l.query, on_version, &l);
    end_deletion_line(&l);
    if (err == 0 || err == LIMIT_REACHED) {
        backup_cmd_log_end(&l.c, &l.query, l.lines);
    }
    return backup_cmd_close(&l.c, err == LIMIT_REACHED ? 0 : err);
}

/* ---- get ---- */

int ctl_run_backup_get(struct cli_ctx *ctx)
{
    struct backup_cmd c;
    struct backup_point point;
    if (ctx->arg_count == 0) {
        return cli_fail(&ctl_of(ctx)->fail, CLI_RC_BAD_ARGS,
                        "backup get requires the name of the snapshot file to create");
    }
    const char *path = cli_cstr(ctx, ctx->args[0]);
    int rc = ctl_backup_prepare(ctl_of(ctx), 1);
    if (rc != 0) {
        return rc;
    }
    int err = cmd_open(&c, ctx, 1);
    c.fetch.overrides.no_auth = cli_bool(ctx, "without-auth");
    if (err != 0) {
        return backup_cmd_close(&c, err);
    }
    err = backup_cmd_require_one_history(&c);
    if (err == 0) {
        err = backup_cmd_fetch_point(&c, path, &point);
    }
    if (err != 0) {
        return backup_cmd_close(&c, err);
    }
    err = utl_db_append_checksum(c.env, path, c.error);
    if (err == 0) {
        backup_cmd_print_point(&c, &point, path);
    }
    return backup_cmd_close(&c, err);
}

/* ---- check ---- */

static int verify_report(struct backup_cmd *c, const struct backup_verify_result *v)
{
    struct buf text = BUF_INIT;
    int64_t now_s = c->env->clock->ops->wall_ns(c->env->clock) / 1000000000;
    const struct backup_timeline_info *info = &c->timelines[c->chosen];
    if (v->outcome == BACKUP_DIFFERS && info->has_origin && !info->seal.is_accepted) {
        return ERR_CORRUPT; /* the key is wrong, so do not record a failure */
    }
    int err = backup_verify_publish(&c->fetch, info->timeline, v, now_s, &text);
    if (err != 0) { /* a user with read-only access still gets the result */
        log_warn(
            "cannot write the verification result to the repository; the members' status and "
            "metrics will not show it. `cairnctl restore` needs write access, and fails without it",
            LOG_STR("error", buf_cstr(&text)));
    }
    buf_deinit(&text);
    if (v->outcome == BACKUP_EQUAL) {
        buf_printf(c->out,
                   "backup verified: the hash at revision %" PRId64
                   " matches a majority of the members, and the change log is valid up to revision "
                   "%" PRId64 "\n",
                   v->quorum_hash.revision, v->revision);
    } else if (v->outcome == BACKUP_INTACT) {
        buf_printf(c->out,
                   "all objects up to revision %" PRId64
                   " are present and unchanged. Their content is encrypted and was not verified; "
                   "add --backup-key to compare it with the members' hash\n",
                   v->revision);
    } else if (info->seal.has_hmac && c->fetch.trust.key_count == 0) {
        buf_append_cstr(
            c->error,
            "; the members ignore this result, so repeat the check with the authentication key");
    } else {
        buf_append_cstr(c->error, err == 0 ? "; a running cluster reads this result within 10 "
                                             "minutes and starts a new base backup"
                                           : "");
    }
    return v->outcome == BACKUP_DIFFERS ? ERR_CORRUPT : 0;
}

/* Also accepts a single timeline without a complete base backup, so that verification can report
 * what is missing. */
static int check_choose(struct backup_cmd *c)
{
    int err = backup_cmd_require_one_history(c);
    if (err == ERR_NOT_FOUND && c->timeline_count == 1 && c->timelines[0].revision == 0) {
        buf_clear(c->error);
        c->chosen = 0;
        err = 0;
    }
    return err;
}

static int check_run(struct backup_cmd *c, const char *path)
{
    struct backup_verify_result v;
    int err = check_choose(c);
    if (err != 0) {
        return err;
    }
    struct backup_dry_run run = {.fetch = &c->fetch,
                                 .timelines = c->timelines,
                                 .timeline_count = c->timeline_count,
                                 .number = (uint32_t)cli_number(c->ctx, "timeline"),
                                 .chosen = c->chosen,
                                 .path = path,
                                 .report = c->out};
    err = backup_restored_start_read(&c->fetch, c->timelines, c->timeline_count,
                                     &run.start_revision, c->error);
    if (err != 0) {
        return err;
    }
    err = backup_verify(&c->fetch, c->timelines[c->chosen].timeline, run.path, &v, c->error);
    if (err != 0) {
        return err;
    }
    if (v.outcome != BACKUP_DIFFERS) {
        err = backup_dry_run(&run, &v, c->error);
        if (err != 0) {
            return err;
        }
    }
    return verify_report(c, &v);
}

int ctl_run_backup_check(struct cli_ctx *ctx)
{
    struct backup_cmd c;
    int rc = ctl_backup_prepare(ctl_of(ctx), 0);
    if (rc != 0) {
        return rc;
    }
    int err = cmd_open(&c, ctx, 0);
    if (err != 0) {
        return backup_cmd_close(&c, err);
    }
    struct tmpdir dir;
    err = tmpdir_open(&dir, c.env, cli_cstr(ctx, cli_text(ctx, "file")), c.error);
    if (err == 0) {
        char *path = tmpdir_path(&dir, "point.db");
        err = check_run(&c, path);
        mem_free(path);
    }
    tmpdir_close(&dir);
    return backup_cmd_close(&c, err);
}
