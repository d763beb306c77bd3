/* SPDX-License-Identifier: Apache-2.0
 *
 * `recover`: turns a stopped member's directory into a snapshot, after damage or the loss of a quorum.
 *
 * Given only a data directory, it reports how far the member's log reaches, so that the operator
 * can choose the best disk. Given a file name too, it writes the result of rescue/rescue.h as a
 * snapshot that etcdutl also accepts. The original is never modified. The new cluster has different
 * IDs, so remaining members of the old one cannot rejoin.
 */
#include <inttypes.h>

#include "base/error_text.h"
#include "base/json.h"
#include "base/log.h"
#include "cli/failure.h"
#include "env/data_dir.h"
#include "utl/utl.h"
#include "utl/cmds.h"
#include "membership/initial_cluster.h"
#include "os/os.h"
#include "backup/datadir/new_cluster.h"
#include "utl/tmpdir.h"
#include "utl/source.h"
#include "utl/restore_command.h"

enum {
    /* above any revision that a client can have seen; see
     * docs/how-to/disaster-recovery.md */
    REVISION_BUMP = 1000000000,
    TIME_BYTES = 40,
    SECONDS_END = 19, /* offsets in 2026-01-02T03:04:05.678901Z */
    ZONE_AT = 26,
};

const struct cli_flag utl_recover_flags[] = {
    {"base", 0, CLI_STRING, NULL, "an older snapshot of this cluster, to replay the WAL onto"},
    {"wal-dir", 0, CLI_STRING, NULL, "WAL directory (default: inside the data directory)"},
    {.name = NULL},
};

struct recover {
    struct utl *u;
    struct buf *error;
    struct offline_member_dirs paths;
    struct offline_member member; /* only to inspect */
    const char *file;             /* the snapshot to write; NULL: only inspect */
    const char *base;             /* --base */
    struct rescue_report report;
    bool is_json;
};

/* ---- formatting ---- */

static void put_string(struct buf *out, const char *key, const char *value)
{
    buf_printf(out, "\"%s\":", key);
    json_put_go_string(out, slice_cstr(value));
}

static const char *name_of(const struct recover *r)
{
    const char *name = offline_member_name(&r->member);
    return name[0] != '\0' ? name : "this member";
}

static void put_time(struct buf *out, int64_t time_ms)
{
    char text[TIME_BYTES];
    size_t n = os_time_format(time_ms * 1000000, text, sizeof(text));
    ensure(n > ZONE_AT);
    buf_printf(out, "%.*s%s", SECONDS_END, text, text + ZONE_AT);
}

/* Lists the members sorted by name instead of by ID. */
static void put_members(struct buf *out, const struct membership *ms)
{
    struct strv names = {0};
    for (size_t i = 0; i < ms->count; i++) {
        const struct member *m = &ms->members[i];
        struct buf text = BUF_INIT;
        buf_printf(&text, "%s%s", member_is_started(m) ? m->name : "(not started)",
                   m->is_learner ? " (learner)" : "");
        strv_add(&names, buf_slice(&text));
        buf_deinit(&text);
    }
    strv_sort(&names);
    strv_join(out, &names, ", ");
    strv_deinit(&names);
}

/* ---- inspecting ---- */

static void show_json(struct recover *r)
{
    const struct offline_member *s = &r->member;
    struct buf *out = &r->u->out;
    buf_append_byte(out, '{');
    put_string(out, "name", offline_member_name(s));
    buf_printf(out, ",\"member_id\":%" PRIu64 ",\"cluster_id\":%" PRIu64 ",\"members\":[",
               s->ids.node_id, s->ids.cluster_id);
    for (size_t i = 0; i < s->members.count; i++) {
        buf_append_cstr(out, i > 0 ? "," : "");
        member_json(out, &s->members.members[i]);
    }
    buf_printf(out,
               "],\"term\":%" PRIu64 ",\"index\":%" PRIu64 ",\"committed\":%" PRIu64
               ",\"revision\":%" PRId64 ",\"revision_index\":%" PRIu64,
               s->last.term, s->last.index, s->committed, s->revision, s->index);
    buf_printf(out, ",\"may_lack_writes\":%s", s->may_lack_writes ? "true" : "false");
    if (s->last_write_ms > 0) {
        struct buf time = BUF_INIT;
        put_time(&time, s->last_write_ms);
        buf_append_byte(out, ',');
        put_string(out, "last_write", buf_cstr(&time));
        buf_deinit(&time);
    }
    buf_append_cstr(out, "}\n");
}

static void show_damage(struct recover *r)
{
    if (r->member.may_lack_writes) {
        buf_append_cstr(
            &r->u->out,
            "damaged WAL  the records from an unreadable one on are not included. If the cause\n"
            "             was not a power cut, acknowledged writes may be missing.\n");
    }
}

static void show_summary(struct recover *r)
{
    const struct offline_member *s = &r->member;
    struct buf *out = &r->u->out;
    buf_printf(out, "member       %s (%" PRIx64 ") of cluster %" PRIx64 ": ", name_of(r),
               s->ids.node_id, s->ids.cluster_id);
    put_members(out, &s->members);
    buf_printf(out,
               "\nlast entry   term %" PRIu64 ", index %" PRIu64
               "\ncommitted    up to index %" PRIu64 ", as known to this member\n"
               "revision     %" PRId64 " in the database, applied up to index %" PRIu64 "\n",
               s->last.term, s->last.index, s->committed, s->revision, s->index);
    if (s->last_write_ms > 0) {
        buf_append_cstr(out, "last write   ");
        put_time(out, s->last_write_ms);
        buf_append_byte(out, '\n');
    }
    show_damage(r);
}

static void show_next_steps(struct recover *r)
{
    struct buf *out = &r->u->out;
    size_t voters = membership_voter_count(&r->member.members);
    buf_append_cstr(
        out, "\nNothing was changed. This summary does not replay the WAL, so it can miss\n"
             "corruption. Keep the other disks and backups until the recovery has succeeded.\n\n");
    if (voters == 1) {
        buf_append_cstr(out, "This is the only voting member, so it can start without the others.\n"
                             "If it does not start, write its data to a snapshot file:\n\n");
    } else {
        if (voters > 1) {
            buf_printf(out,
                       "If the data directories of %zu of the %zu members are intact, stop here\n"
                       "and start those members. No data is lost in that case.\n%s\n",
                       voters / 2 + 1, voters,
                       r->member.may_lack_writes ? "Do not count this directory as intact.\n" : "");
        }
        buf_append_cstr(
            out,
            "To recover, run this command on every surviving member. Choose the member whose last "
            "entry has the\n"
            "highest term; if terms are equal, choose the highest index. Run the command that is\n"
            "printed on that member. For this member, it is:\n\n");
    }
    buf_printf(out, "  %s recover", r->u->cli->app->name);
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): cli_fail never returns 0. */
    if (r->paths.wal_dir[0] != '\0') {
        shell_flag_append(out, "--wal-dir", r->paths.wal_dir);
    }
    buf_append_byte(out, ' ');
    shell_word_append(out, r->paths.data_dir);
    buf_append_cstr(out, " recovered.db\n");
}

/* ---- the restore commands ---- */

/* Only the survivor's directories are known. The command of another member takes them from shell
 * variables, and fails if they are not set. */
static void put_directories(const struct recover *r, const char *name, struct buf *out)
{
    bool has_wal_dir = r->paths.wal_dir[0] != '\0';
    const struct member *self = membership_find(&r->report.members, r->report.ids.node_id);
    if (self == NULL || strcmp(name, self->name) != 0) {
        buf_append_cstr(out,
                        " --data-dir \"${DATA_DIR:?set it to the data directory of this member}\"");
        if (has_wal_dir) {
            buf_append_cstr(out,
                            " --wal-dir \"${WAL_DIR?set it to the WAL directory of this member}\"");
        }
        return;
    }
    shell_flag_append(out, "--data-dir", r->paths.data_dir);
    if (has_wal_dir) {
        shell_flag_append(out, "--wal-dir", r->paths.wal_dir);
    }
}

/* Appends the `snapshot restore` command for one member. All commands produce the same new
 * cluster. */
static int put_command(struct recover *r, struct slice members, const char *name, struct buf *out)
{
    struct restore_new_cluster next;
    struct buf point = BUF_INIT;
    const struct rescue_report *s = &r->report;
    buf_printf(&point, "recovered %" PRIx64 " %" PRIu64 " %" PRIu64, s->ids.cluster_id,
               s->last_term, s->replayed.all.index);
    int err = restore_new_cluster_init(members, buf_cstr(&point), name, &next, r->error);
    buf_deinit(&point);
    if (err != 0) {
        return err;
    }
    const struct restore_command command = {r->u->cli->app->name, r->file, buf_cstr(&next.members),
                                            buf_cstr(&next.token), REVISION_BUMP};
    struct buf flags = BUF_INIT;
    shell_flag_append(&flags, "--name", name);
    put_directories(r, name, &flags);
    shell_flag_append(&flags, "--initial-advertise-peer-urls", buf_cstr(&next.urls));
    restore_command_append(out, &command, buf_cstr(&flags));
    buf_deinit(&flags);
    restore_new_cluster_deinit(&next);
    return 0;
}

/* Appends the command of every member. */
static int put_commands(struct recover *r, struct buf *out)
{
    struct initial_cluster ic = {0};
    struct buf members = BUF_INIT;
    int err = restore_members_read(r->u->env->disk, r->file, &members, r->error);
    if (err == 0) {
        err = initial_cluster_parse(buf_cstr(&members), &ic, r->error);
    }
    buf_clear(&members);
    initial_cluster_format(&members, &ic); /* sorted by name */
    for (size_t i = 0; err == 0 && i < ic.count; i++) {
        struct buf command = BUF_INIT;
        const char *name = ic.items[i].name;
        err = put_command(r, buf_slice(&members), name, &command);
        if (r->is_json) {
            buf_append_cstr(out, i > 0 ? ",{" : "{");
            put_string(out, "name", name);
            buf_append_byte(out, ',');
            put_string(out, "command", buf_cstr(&command));
            buf_append_byte(out, '}');
        } else {
            buf_append_cstr(out, "on ");
            shell_word_append(out, name);
            buf_printf(out, ":\n  %s\n", buf_cstr(&command));
        }
        buf_deinit(&command);
    }
    initial_cluster_deinit(&ic);
    buf_deinit(&members);
    return err;
}

static const struct {
    const char *id, *text;
} bases[] = {
    [RESCUE_BASE_DATABASE] = {"database", "the member's database and WAL"},
    [RESCUE_BASE_SNAPSHOT] = {"snapshot",
                              "the snapshot, which must be from this cluster, and the WAL"},
    [RESCUE_BASE_EMPTY] = {"empty", "the WAL, which reaches back to the empty cluster"},
    [RESCUE_BASE_INTACT_START] = {"intact-start", "the intact start of the database, and the WAL"},
};

static const char *const verdict_ids[] = {
    [RESCUE_EXACT] = "exact",
    [RESCUE_NO_LOSS_DETECTED] = "no-loss-detected",
    [RESCUE_USERS_UNVERIFIED] = "users-unverified",
    [RESCUE_UNCONFIRMED] = "unconfirmed",
    [RESCUE_MAY_LACK_WRITES] = "may-lack-writes",
};

static void show_verdict(struct recover *r)
{
    struct rescue_report *report = &r->report;
    struct buf *out = &r->u->out;
    buf_printf(out, "Wrote %s: revision %" PRId64 ", %" PRIu64 " keys.\n", r->file,
               report->replayed.all.revision, report->keys);
    if (report->damage.len > 0) {
        buf_printf(out, "database     damaged: %s\n", buf_cstr(&report->damage));
    }
    buf_printf(out, "built from   %s\nresult       %s%s up to entry %" PRIu64 "\n",
               bases[report->base].text, rescue_verdict_text(report->verdict),
               report->verdict == RESCUE_EXACT ? "" : ";", report->replayed.all.index);
    if (report->unverified_keys > 0) {
        buf_printf(out,
                   "unverified   %" PRIu64 " keys are older than the WAL and have no checksum. To "
                   "avoid that, give\n             --base a recent snapshot.\n",
                   report->unverified_keys);
    }
}

static void show_certainty(struct recover *r)
{
    struct buf *out = &r->u->out;
    int64_t certain = r->report.replayed.committed.revision, all = r->report.replayed.all.revision;
    if (certain == all) {
        buf_append_cstr(out, "committed    all revisions\n");
        return;
    }
    buf_printf(out,
               "committed    up to revision %" PRId64
               "\nunconfirmed  later revisions. They may or may not have reached a majority. They "
               "are included\n"
               "             because clients may have received an acknowledgment.\n",
               certain);
}

static void show_preparation(struct recover *r)
{
    struct buf *out = &r->u->out;
    bool has_wal_dir = r->paths.wal_dir[0] != '\0';
    buf_append_cstr(out,
                    "\nWith systemd or kubeadm, continue as root with:\n\n  cairnctl restore ");
    shell_word_append(out, r->file);
    buf_printf(out,
               "\n\nOtherwise copy %s to the same path on every machine. On each one, stop the "
               "member and\n"
               "move its old data directory%s aside.\n",
               r->file, has_wal_dir ? " and WAL directory" : "");
    if (r->report.members.count > 1) {
        buf_printf(
            out,
            "This disk does not record the directories of the other members. On each of them, "
            "first\n"
            "set the shell variable DATA_DIR to its --data-dir (ETCD_DATA_DIR).\n%s.\n",
            has_wal_dir
                ? "Set WAL_DIR to its --wal-dir, or to an empty string if it has none"
                : "If it has a --wal-dir, move that aside too and add the flag to its command");
    }
    buf_append_cstr(out, "Then create the new data directories:\n\n");
}

static int show_result(struct recover *r)
{
    struct buf *out = &r->u->out;
    if (r->is_json) {
        buf_append_byte(out, '{');
        struct rescue_report *report = &r->report;
        put_string(out, "file", r->file);
        buf_append_byte(out, ',');
        put_string(out, "damage", buf_cstr(&report->damage));
        buf_printf(out,
                   ",\"base\":\"%s\",\"result\":\"%s\",\"index\":%" PRIu64 ",\"keys\":%" PRIu64
                   ",\"unverified_keys\":%" PRIu64 ",\"revision\":%" PRId64
                   ",\"certain_revision\":%" PRId64 ",\"may_lack_writes\":%s,\"restore\":[",
                   bases[report->base].id, verdict_ids[report->verdict], report->replayed.all.index,
                   report->keys, report->unverified_keys, report->replayed.all.revision,
                   report->replayed.committed.revision,
                   report->verdict >= RESCUE_UNCONFIRMED ? "true" : "false");
        int err = put_commands(r, out);
        buf_append_cstr(out, "]}\n");
        return err;
    }
    show_verdict(r);
    show_certainty(r);
    buf_append_cstr(
        out, "\nIf this member was behind, a continuous backup may be newer. Compare with\n"
             "`cairnctl backup ls URL`, and restore the backup if its revision is higher.\n");
    show_preparation(r);
    int err = put_commands(r, out);
    buf_append_cstr(out, "\nThen make the members' user the owner of the new directories, and "
                         "start all members. Revisions\n"
                         "continue far above the old ones, so watchers must list again. Members of "
                         "the old cluster cannot join.\n");
    return err;
}

/* ---- recovering ---- */

/* Turns the copy's database into the snapshot file. */
static int snapshot_create(struct recover *r, const char *dir)
{
    struct env_disk *disk = r->u->env->disk;
    char *db = data_dir_path(dir, DATA_DIR_DB);
    int err = utl_db_append_checksum(r->u->env, db, r->error);
    if (err == 0) {
        err = disk->ops->rename(disk, db, r->file);
        if (err == 0) {
            err = env_sync_parent_of_copy(disk, r->file);
        }
        if (err != 0) {
            buf_printf(r->error, "cannot write %s: ", r->file);
            os_append_errno(r->error);
        }
    }
    mem_free(db);
    return err;
}

/* Compares the paths as text and does not resolve symbolic links. */
static bool is_inside(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    while (n > 1 && dir[n - 1] == '/') {
        n--;
    }
    return strncmp(path, dir, n) == 0 && path[n] == '/';
}

static int output_path_check(struct recover *r)
{
    struct env_disk *disk = r->u->env->disk;
    if (is_inside(r->file, r->paths.data_dir)) {
        buf_printf(
            r->error,
            "%s is inside the data directory, which must not be modified. Choose another path",
            r->file);
        return ERR_INVALID;
    }
    if (env_exists(disk, r->file)) {
        buf_printf(r->error, "%s already exists. Choose another file name, or move the file",
                   r->file);
        return ERR_EXISTS;
    }
    return 0;
}

static int recover_in(struct recover *r, struct tmpdir *dir)
{
    struct rescue_config conf = {
        .env = r->u->env, .from = r->paths, .to = dir->copy, .repairs = true};
    struct source base = {0};
    int err = 0;
    if (r->base[0] != '\0') {
        err = source_snapshot_open(&base, conf.env, r->base, dir, r->error);
        source_reader_close(&base);
        conf.base = base.file;
    }
    if (err == 0) {
        err = utl_rescue(conf, &r->report, r->error);
    }
    source_close(&base);
    if (err != 0) {
        buf_append_cstr(r->error,
                        err == ERR_NO_SPACE ? ". Choose an output file on another disk" : "");
        return err;
    }
    return snapshot_create(r, dir->copy);
}

static int recover(struct recover *r)
{
    int err = output_path_check(r);
    if (err != 0) {
        return err;
    }
    struct buf name = BUF_INIT;
    struct tmpdir dir;
    buf_printf(&name, "%s.part", r->file);
    err = tmpdir_open(&dir, r->u->env, buf_cstr(&name), r->error);
    if (err == 0) {
        err = recover_in(r, &dir);
    }
    tmpdir_close(&dir);
    buf_deinit(&name);
    if (err != 0) {
        return err;
    }
    return show_result(r);
}

static int inspect(struct recover *r)
{
    int err = utl_rescue((struct rescue_config){.env = r->u->env, .from = r->paths}, &r->report,
                         r->error);
    if (err != 0) {
        return err;
    }
    err = offline_member_open(&r->paths, &r->member, r->error);
    if (err == 0 && r->is_json) {
        show_json(r);
    } else if (err == 0) {
        show_summary(r);
        show_next_steps(r);
    }
    offline_member_close(&r->member);
    return err;
}

/* ---- the command ---- */

static int settings_read(struct recover *r, struct cli_ctx *ctx)
{
    struct utl *u = r->u;
    struct printer p = {.out = &u->out};
    if (ctx->arg_count == 0 || ctx->arg_count > 2) {
        return cli_fail(
            &u->fail, CLI_RC_BAD_ARGS,
            "recover requires the data directory of a stopped member, such as "
            "/var/lib/cairn/default, and optionally the name of a snapshot file to create");
    }
    if (!print_format_parse(cli_text(ctx, "write-out"), &p.format)) {
        return cli_fail(&u->fail, CLI_RC_BAD_FEATURE, "unsupported output format");
    }
    if (p.format != PRINT_SIMPLE && p.format != PRINT_JSON) {
        print_unsupported(&p, r->error);
        return CLI_RC_BAD_FEATURE;
    }
    r->is_json = p.format == PRINT_JSON;
    r->paths = (struct offline_member_dirs){.disk = u->env->disk,
                                            .data_dir = cli_cstr(ctx, ctx->args[0]),
                                            .wal_dir = cli_cstr(ctx, cli_text(ctx, "wal-dir"))};
    r->file = ctx->arg_count == 2 ? cli_cstr(ctx, ctx->args[1]) : NULL;
    r->base = cli_cstr(ctx, cli_text(ctx, "base"));
    if (r->base[0] != '\0' && r->file == NULL) {
        return cli_fail(
            &u->fail, CLI_RC_BAD_ARGS,
            "--base requires the name of a snapshot file to create, after the directory");
    }
    return 0;
}

int utl_run_recover(struct cli_ctx *ctx)
{
    struct utl *u = ctx->user;
    struct recover r = {.u = u, .error = &u->fail.text};
    utl_log_plainly(LOG_INFO);
    int rc = settings_read(&r, ctx);
    if (rc != 0) {
        return rc;
    }
    int err = r.file != NULL ? recover(&r) : inspect(&r);
    rescue_report_deinit(&r.report);
    return err == 0 ? CLI_RC_OK : CLI_RC_ERROR;
}
