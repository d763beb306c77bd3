/* SPDX-License-Identifier: Apache-2.0
 *
 * Gathers what the commands of restore_plan.h need.
 *
 * A server that has lost its directory starts again as a new, empty cluster; under kubeadm, as one of
 * fewer members. A member or disk that is behind the source therefore proves nothing about the old cluster.
 */
#include "ctl/machine/restore_plan.h"

#include <inttypes.h>

#include "backup/reader/restored_cluster.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "ctl/backup/recovery_point.h"
#include "ctl/member_query.h"
#include "utl/settings.h"
#include "utl/utl.h"

enum { URLS_MAX = 32, ANSWER_BYTES_MAX = 256 };

#define FAIL(p, ...) cli_fail(&(p)->c->fail, CLI_RC_ERROR, __VA_ARGS__)

static const char DISK[] = "this disk";

/* The members according to one witness, as --initial-cluster. */
struct member_list {
    const char *voters; /* NULL: unknown */
    const char *others; /* learners, and members that never started */
    const char *origin;
    int64_t revision;
};

struct plan {
    struct ctl *c;
    struct local_member member;
    const char *self; /* restore_member_entry */
    struct source source;
    struct member_list stored, current; /* of the source; of the cluster or this disk */
    struct strv urls;                   /* client URLs to ask */
    int64_t start_min;                  /* above all that is known */
    bool has_revision;                  /* something knows how far the old cluster came */
    struct initial_cluster members;
    struct restore_script script;
};

static const char *flag_of(const struct plan *p, const char *name)
{
    return ctl_cstr(p->c, cli_text(p->c->cli, name));
}

static const char *quoted(const struct plan *p, const char *text)
{
    struct buf word = BUF_INIT;
    shell_word_append(&word, text);
    const char *result = ctl_cstr(p->c, buf_slice(&word));
    buf_deinit(&word);
    return result;
}

static const char *resolved(const struct plan *p, const char *path)
{
    char *absolute = os_path_resolve(path);
    const char *result = ctl_cstr(p->c, slice_cstr(absolute));
    mem_free(absolute);
    return result;
}

/* Standard output has only the commands, so questions go to standard error. */
static int confirm(struct plan *p, const char *question, const char *flags)
{
    struct buf line = BUF_INIT;
    buf_printf(&p->c->err, "%s (yes/no) ", question);
    ctl_flush(p->c);
    (void)!os_read_line(&line, ANSWER_BYTES_MAX);
    struct slice answer = gocompat_trim(slice_cstr(buf_cstr(&line)));
    bool is_yes = slice_equal_cstr(answer, "yes") || slice_equal_cstr(answer, "y");
    buf_deinit(&line);
    buf_append_cstr(&p->c->err, os_is_tty(OS_STDIN) ? "" : "\n");
    return is_yes ? 0 : FAIL(p, "not confirmed. Answer with %s", flags);
}

static void start_raise(struct plan *p, int64_t start)
{
    p->start_min = start > p->start_min ? start : p->start_min;
}

static void revision_note(struct plan *p, uint64_t revision)
{
    start_raise(p, backup_bump_revision((int64_t)u64_min(revision, BACKUP_REV_MAX)));
}

/* ---- the source and the repository ---- */

static int point_open(struct plan *p, struct backup_cmd *b)
{
    struct cli_value *to = cli_value_find(b->ctx, "to");
    if (to->text.len == 0) {
        to->text = SLICE_LIT("latest");
    }
    int err = backup_cmd_require_one_history(b);
    if (err != 0) {
        return err;
    }
    err = ctl_recovery_point_open(&p->source, b, "", (struct backup_key_query){0});
    tmpdir_close_early(&p->source.dir);
    return err;
}

/* The URL is the argument, or else the member's own. */
static int repository_read(struct plan *p, bool is_own, bool is_source)
{
    struct ctl *c = p->c;
    struct backup_cmd b = {.env = c->env, .ctx = c->cli, .out = &c->err, .error = &c->fail.text};
    int64_t start = 0;
    int err = backup_cmd_open(&b, is_own ? c->cli->arg_count : 0);
    if (err == 0) {
        err = backup_restored_start_read(&b.fetch, b.timelines, b.timeline_count, &start, b.error);
    }
    start_raise(p, start);
    p->has_revision = p->has_revision || (err == 0 && is_own && b.timeline_count > 0);
    if (err == 0 && is_source) {
        err = point_open(p, &b);
    }
    return backup_cmd_close(&b, err);
}

static int files_open(struct plan *p, const char *path)
{
    struct ctl *c = p->c;
    struct env_stat stat = {0};
    (void)c->env->disk->ops->stat(c->env->disk, path, &stat);
    if (stat.is_dir && !cli_bool(c->cli, "from-disk")) {
        return FAIL(p, "%s is a directory. To restore a data directory, add --from-disk", path);
    }
    int rc = ctl_status_of(c, source_open(&p->source, c->env, path, "", &c->fail.text));
    if (rc == 0 && !stat.is_dir && !p->source.has_checksum &&
        !cli_bool(c->cli, "skip-hash-check")) {
        return FAIL(p,
                    "%s has no checksum. Only for a copy of member/snap/db, add --skip-hash-check",
                    path);
    }
    if (rc == 0 && p->source.has_checksum && strcmp(p->source.file, path) == 0) {
        p->script.command.file = resolved(p, path);
    }
    return rc;
}

static int source_read(struct plan *p)
{
    struct ctl *c = p->c;
    const char *argument = c->cli->arg_count > 0 ? ctl_cstr(c, c->cli->args[0]) : NULL;
    bool is_own_backup = argument == NULL && !cli_bool(c->cli, "from-disk");
    int rc = 0;
    utl_log_plainly(LOG_INFO);
    if (argument != NULL && strstr(argument, "://") != NULL) {
        rc = repository_read(p, false, true);
    } else if (!is_own_backup) {
        rc = files_open(p, argument != NULL ? argument
                                            : local_member_setting(&p->member, "ETCD_DATA_DIR"));
    }
    if (rc != 0) {
        return rc;
    }
    ctl_service_environment_adopt(c, &p->member.unit);
    if (!is_own_backup && !backup_cmd_has_url_variable()) {
        return 0;
    }
    rc = repository_read(p, true, is_own_backup);
    if (rc != 0 && !is_own_backup) {
        buf_printf(&c->err, "Warning: cannot read the member's backup: %s\n",
                   buf_cstr(&c->fail.text));
        ctl_clear_failure(c);
        return 0;
    }
    return rc;
}

static int file_provide(struct plan *p)
{
    struct ctl *c = p->c;
    struct restore_command *command = &p->script.command;
    struct buf hex = BUF_INIT;
    int err = 0;
    if (command->file == NULL) {
        command->file = ctl_format(c, "%s/%s.db", resolved(p, "."), command->token);
        buf_printf(&c->err, "Writing the snapshot %s. Delete it after the restore.\n",
                   command->file);
        ctl_flush(c);
        err = source_save(&p->source, c->env, command->file, &c->fail.text);
    }
    if (err == 0) {
        err = utl_snapshot_checksum(c->env->disk, command->file, &hex, &c->fail.text);
    }
    p->script.checksum = ctl_cstr(c, buf_slice(&hex));
    buf_deinit(&hex);
    return ctl_status_of(c, err);
}

/* ---- the witnesses ---- */

static bool has_self(const struct plan *p, const char *list)
{
    return list != NULL && initial_cluster_is_subset(p->self, list);
}

/* Only the members of this machine's cluster are asked. */
static struct member_list list_of(struct plan *p, const struct membership *ms, const char *origin,
                                  int64_t revision)
{
    struct member_list list = {"", "", origin, revision};
    for (size_t i = 0; i < ms->count; i++) {
        const struct member *m = &ms->members[i];
        const char **to = member_is_started(m) && !m->is_learner ? &list.voters : &list.others;
        for (size_t u = 0; u < m->peer_urls.count; u++) {
            *to = ctl_format(p->c, "%s%s%s=%s", *to, **to != '\0' ? "," : "", m->name,
                             m->peer_urls.items[u]);
        }
    }
    for (size_t i = 0; i < ms->count && p->urls.count < URLS_MAX && has_self(p, list.voters); i++) {
        const struct strv *urls = &ms->members[i].client_urls;
        if (urls->count > 0 && !strv_contains(&p->urls, urls->items[0])) {
            strv_add(&p->urls, slice_cstr(urls->items[0]));
        }
    }
    return list;
}

static int stored_list_read(struct plan *p)
{
    struct schema_boot schema;
    struct membership ms = {0};
    int err = schema_boot_load(p->source.tx, &schema);
    if (err == 0) {
        err = membership_load(&ms, &schema);
    }
    p->stored = list_of(p, &ms, "the source", p->source.revision);
    revision_note(p, (uint64_t)p->source.revision);
    membership_deinit(&ms);
    schema_boot_deinit(&schema);
    return err == 0 ? 0 : FAIL(p, "cannot read the source's metadata: %s", err_text(err));
}

static void witness_note(struct plan *p, struct member_list list)
{
    revision_note(p, (uint64_t)list.revision);
    bool is_better = list.revision >= p->current.revision ||
                     (p->current.origin == DISK && list.revision >= p->source.revision);
    if (has_self(p, list.voters) && is_better) {
        p->current = list;
        p->has_revision = p->has_revision || list.revision >= p->source.revision;
    }
}

static void disk_ask(struct plan *p)
{
    const struct offline_member_dirs dirs = {p->c->env->disk,
                                             local_member_setting(&p->member, "ETCD_DATA_DIR"),
                                             local_member_setting(&p->member, "ETCD_WAL_DIR")};
    struct offline_member disk;
    struct buf ignored = BUF_INIT, state = BUF_INIT;
    uint64_t earlier;
    if (offline_member_open(&dirs, &disk, &ignored) == 0) {
        /* An entry adds at most one revision. */
        uint64_t revision = (uint64_t)disk.revision + (disk.last.index - disk.index);
        witness_note(p, list_of(p, &disk.members, DISK, (int64_t)revision));
    }
    offline_member_close(&disk);
    member_settings_read(dirs.disk, RESTORE_STATE_FILE, &state);
    if (gocompat_parse_uint(member_settings_find(buf_slice(&state), "START_REVISION"), 10, 64,
                            &earlier) == 0) {
        revision_note(p, earlier);
    }
    buf_deinit(&ignored);
    buf_deinit(&state);
}

static void response_note(struct plan *p, const Etcdserverpb__MemberListResponse *list,
                          int64_t revision)
{
    struct membership ms = {0};
    for (size_t i = 0; i < list->n_members; i++) {
        const Etcdserverpb__Member *from = list->members[i];
        struct member m = {
            .id = i + 1, .name = mem_strdup(from->name), .is_learner = from->islearner};
        for (size_t u = 0; u < from->n_peerurls; u++) {
            strv_add(&m.peer_urls, slice_cstr(from->peerurls[u]));
        }
        for (size_t u = 0; u < from->n_clienturls; u++) {
            strv_add(&m.client_urls, slice_cstr(from->clienturls[u]));
        }
        (void)membership_add(&ms, &m);
    }
    witness_note(p, list_of(p, &ms, "the cluster", revision));
    membership_deinit(&ms);
}

static int member_ask(struct plan *p, struct slice url)
{
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__StatusResponse status = ETCDSERVERPB__STATUS_RESPONSE__INIT;
    Etcdserverpb__MemberListResponse list = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;
    struct client *client;
    int rc = ctl_connect_to(p->c, &url, 1, &client);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_rpc_pb(p->c, client, "/etcdserverpb.Maintenance/Status", CTL_RETRYABLE, &request.base,
                    status.base.descriptor, &status.base, NULL);
    if (rc == 0) {
        rc = ctl_fetch_local_members(p->c, client, &list, NULL);
    }
    if (rc == 0 && status.header != NULL) {
        response_note(p, &list, status.header->revision);
    }
    client_destroy(client);
    return rc;
}

static void silence_report(struct plan *p, const char *who)
{
    struct ctl *c = p->c;
    buf_printf(&c->err, "Cannot ask %s: %s\n", who, quoted(p, buf_cstr(&c->fail.text)));
    ctl_clear_failure(c);
    ctl_flush(c);
}

/* The shell may still have the variables of another cluster. */
static void members_ask(struct plan *p)
{
    struct ctl *c = p->c;
    ctl_variables_remove("ETCDCTL_");
    os_setenv("CAIRNCTL_CONFIG", "none");
    if (ctl_use_local_member(c, &p->member) != 0 || ctl_load_settings(c) != 0) {
        silence_report(p, "the members");
        return;
    }
    if (!strv_contains(&p->urls, ctl_cstr(c, c->endpoints[0]))) {
        strv_add(&p->urls, c->endpoints[0]);
    }
    for (size_t i = 0; i < p->urls.count; i++) { /* responses add more */
        if (member_ask(p, slice_cstr(p->urls.items[i])) != 0) {
            silence_report(p, quoted(p, p->urls.items[i]));
        }
    }
}

/* ---- the decisions ---- */

static int members_adopt(struct plan *p, const char *list)
{
    struct buf text = BUF_INIT;
    int rc = 0;
    if (initial_cluster_parse(list, &p->members, &text) != 0 || !has_self(p, list) ||
        initial_cluster_has_duplicate_url(&p->members)) {
        rc =
            FAIL(p,
                 "the member list %s is invalid, or lacks this machine's member %s of %s. Give the "
                 "members with --initial-cluster",
                 quoted(p, list), quoted(p, p->self), p->member.origin);
    } else {
        initial_cluster_format(&text, &p->members);
        p->script.command.members = ctl_cstr(p->c, buf_slice(&text));
    }
    buf_deinit(&text);
    return rc;
}

/* Omitted members that run would go on serving the old cluster. */
static int members_accept(struct plan *p, const char *list)
{
    const char *known = p->current.voters != NULL ? p->current.voters : p->stored.voters;
    int rc = members_adopt(p, list);
    if (rc != 0 || !has_self(p, known) || initial_cluster_is_subset(known, list) ||
        cli_bool(p->c->cli, "excluded-are-off")) {
        return rc;
    }
    buf_printf(&p->c->err, "--initial-cluster omits some of the members %s\n", quoted(p, known));
    return confirm(p, "Are those off, and will they stay off?", "--excluded-are-off");
}

static int members_choose(struct plan *p)
{
    struct buf *err = &p->c->err;
    if (cli_is_changed(p->c->cli, "initial-cluster")) {
        return members_accept(p, flag_of(p, "initial-cluster"));
    }
    if (p->current.voters != NULL && has_self(p, p->stored.voters) &&
        !initial_cluster_is_subset(p->stored.voters, p->current.voters)) {
        return FAIL(
            p,
            "%s lacks members of the source. They were removed, or a server without data has "
            "created a new cluster. Choose one list:\n  --initial-cluster=%s  (%s, revision "
            "%" PRId64 ")\n  --initial-cluster=%s  (the source, revision %" PRId64 ")",
            p->current.origin, quoted(p, p->current.voters), p->current.origin, p->current.revision,
            quoted(p, p->stored.voters), p->stored.revision);
    }
    const struct member_list *list = p->current.voters != NULL ? &p->current : &p->stored;
    int rc = members_adopt(p, list->voters);
    if (rc != 0) {
        return rc;
    }
    buf_printf(err, "Members, from %s: %s\n", list->origin, quoted(p, p->script.command.members));
    if (list->others[0] != '\0') {
        buf_printf(err, "Stop these learners or unstarted members, and add them again later: %s\n",
                   quoted(p, list->others));
    }
    if (!has_self(p, p->stored.voters)) {
        buf_printf(err, "Warning: the source may be from another cluster. Its members are %s\n",
                   quoted(p, p->stored.voters));
    }
    if ((list == &p->current && list->revision >= p->source.revision) ||
        cli_bool(p->c->cli, "yes")) {
        return 0;
    }
    return confirm(p, "Are these all of the current members?", "--yes or --initial-cluster");
}

static int start_choose(struct plan *p)
{
    int64_t given = cli_number(p->c->cli, "start-revision"), last_record;
    int64_t start = given != 0 ? given : p->start_min;
    if (start < p->start_min) {
        return FAIL(p, "--start-revision must be at least %" PRId64, p->start_min);
    }
    if (schema_last_revision(p->source.tx, &last_record) != 0 || start > BACKUP_REV_MAX) {
        return FAIL(p, "the source or a member has an invalid revision");
    }
    p->script.start_revision = start;
    p->script.command.revision_bump = (uint64_t)(start - last_record);
    buf_printf(&p->c->err, "The restored cluster starts at revision %" PRId64 ".\n", start);
    if (given != 0 || p->has_revision) {
        return 0;
    }
    return confirm(
        p,
        "No member, disk or backup knows the last revision of the old cluster. It was "
        "lower, unless the cluster was restored\nsince the source was saved. Was it lower?",
        ctl_format(p->c, "--start-revision=%" PRId64 " or a higher number", start));
}

/* ---- the command ---- */

static int flags_check(struct plan *p)
{
    static const char *const flags[] = {"cancel", "drop-leases", "dry-run", "resume", "without"};
    struct cli_ctx *cli = p->c->cli;
    for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
        if (cli_is_changed(cli, flags[i])) {
            return FAIL(p,
                        "--%s needs a cluster with --join. Here the command only prints what to "
                        "run, for the members in --initial-cluster or else for all",
                        flags[i]);
        }
    }
    if (cli->arg_count > 0 && slice_equal_cstr(cli->args[0], "-")) {
        return FAIL(p, "every machine needs the snapshot. Save it to a file first");
    }
    return 0;
}

static int plan_make(struct plan *p)
{
    int rc = flags_check(p);
    if (rc != 0) {
        return rc;
    }
    rc = source_read(p);
    if (rc != 0) {
        return rc;
    }
    log_level_set(LOG_FATAL);
    buf_printf(&p->c->err, "The source has revision %" PRId64 " and %" PRIu64 " keys: %s.\n",
               p->source.revision, mvcc_key_count(mvcc_offline_store(p->source.reader)),
               p->source.verification);
    rc = stored_list_read(p);
    if (rc != 0) {
        return rc;
    }
    disk_ask(p);
    members_ask(p);
    rc = members_choose(p);
    if (rc != 0) {
        return rc;
    }
    rc = start_choose(p);
    if (rc != 0) {
        return rc;
    }
    return file_provide(p);
}

int restore_plan_run(struct ctl *c)
{
    struct plan p = {.c = c};
    struct buf variables = BUF_INIT;
    uint64_t random;
    c->env->rand->ops->fill(c->env->rand, &random, sizeof(random));
    p.script.command.token = ctl_format(c, "restored-%016" PRIx64, random);
    p.script.command.program = resolved(&p, "/proc/self/exe");
    p.script.members = &p.members;
    int rc = restore_member_load(c, &p.member, &variables);
    if (rc == 0) {
        p.self = restore_member_entry(c, &p.member);
        p.script.is_static_pod = p.member.kind == LOCAL_STATIC_POD;
        rc = plan_make(&p);
    }
    if (rc == 0) {
        restore_script_append(&c->out, &p.script);
        c->is_quiet = true;
        c->fail.rc = rc = CLI_RC_COMMANDS_PRINTED;
    }
    buf_clear(&c->config_note);
    buf_deinit(&variables);
    initial_cluster_deinit(&p.members);
    strv_deinit(&p.urls);
    source_close(&p.source);
    local_member_deinit(&p.member);
    return rc;
}
