/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/backup/source_flag.h"

#include <inttypes.h>

#include "base/gocompat.h"
#include "ctl/backup/backup.h"
#include "kube/state.h"
#include "utl/utl.h"

const struct cli_flag ctl_source_flags[] = {
    {"source", 0, CLI_STRING, NULL, CTL_SOURCE_HELP, .is_cairn_only = true},
    {"to", 0, CLI_STRING, "latest", "with a backup URL, the " BACKUP_CMD_TO_HELP,
     .is_cairn_only = true},
    BACKUP_CMD_TIMELINE_FLAG,
    BACKUP_CMD_FLAGS,
    {.name = NULL},
};

bool ctl_source_is_local(struct ctl *c)
{
    const char *source = backup_cmd_source(c->cli);
    return source != NULL && strstr(source, "://") == NULL;
}

static int on_key(void *count, struct slice key)
{
    (void)key;
    ++*(size_t *)count;
    return 0;
}

static size_t keys_count(const struct source *s, struct slice prefix, int64_t revision)
{
    size_t count = 0;
    (void)mvcc_offline_scan(s->reader, prefix, revision, on_key, &count);
    return count;
}

const char *ctl_source_describe(struct ctl *c, const struct source *s)
{
    return ctl_format(c, "%s: revision %" PRId64 ", %zu keys, %s",
                      ctl_source_is_local(c) ? backup_cmd_source(c->cli) : "the backup",
                      s->revision, keys_count(s, SLICE_LIT(""), s->revision), s->verification);
}

static int local_open(struct ctl *c, struct source *s, const char *tmp)
{
    utl_log_plainly(LOG_INFO);
    return ctl_status_of(c, source_open(s, c->env, backup_cmd_source(c->cli), tmp, &c->fail.text));
}

static int backup_open(struct ctl *c, struct source *s)
{
    struct backup_cmd b = {.env = c->env, .ctx = c->cli, .out = &c->err, .error = &c->fail.text};
    int rc = ctl_backup_prepare(c, 0);
    if (rc != 0) {
        return rc;
    }
    int err = backup_cmd_open(&b, 0);
    if (err == 0) {
        b.fetch.has_history = true;
        err = ctl_recovery_point_open(s, &b, "", (struct backup_key_query){0});
    }
    tmpdir_close_early(&s->dir); /* as in source_open */
    return backup_cmd_close(&b, err);
}

int ctl_source_open(struct ctl *c, struct source *s)
{
    bool has_source = backup_cmd_source(c->cli) != NULL;
    bool is_backup = has_source && !ctl_source_is_local(c);
    if (!c->is_etcd_name && !is_backup &&
        (cli_is_changed(c->cli, "to") || cli_is_changed(c->cli, "timeline"))) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "--to and --timeline need a backup URL in --source. To read an earlier "
                        "revision, use `get --rev`");
    }
    if (!has_source) {
        return 0;
    }
    int rc = ctl_apply_env(c);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_select_format(c);
    if (rc != 0) {
        return rc;
    }
    rc = is_backup ? backup_open(c, s) : local_open(c, s, "");
    if (rc == 0) {
        buf_printf(&c->err, "%s\n", ctl_source_describe(c, s));
    }
    return rc;
}

/* ---- the moment before a deletion ---- */

struct deletions {
    struct backup_key_query query;
    int64_t first_rev, last_rev; /* 0: there is none */
    size_t last_count;
};

static void on_deletion(void *arg, struct slice key, int64_t rev)
{
    struct deletions *d = arg;
    if (d->query.is_prefix ? slice_has_prefix(key, d->query.key) : slice_equal(key, d->query.key)) {
        d->first_rev = d->first_rev != 0 ? d->first_rev : rev;
        d->last_count = rev == d->last_rev ? d->last_count + 1 : 1;
        d->last_rev = rev;
    }
}

static int64_t first_revision(const struct source *s)
{
    int64_t compacted = mvcc_offline_compact_rev(s->reader);
    return compacted > 0 ? compacted : 1;
}

static int fail_absent(struct ctl *c, const struct source *s, struct slice key)
{
    gocompat_quote(&c->fail.text, key);
    buf_printf(&c->fail.text,
               " is not in the source, or its deletion began before revision %" PRId64
               ", where the history begins. Check the name, or use an older snapshot",
               first_revision(s));
    return CLI_RC_ERROR;
}

/* A snapshot has no times, so only a deletion of the whole prefix at once is clearly the accident.
 * If the prefix has keys again, the accident may be later than the snapshot. */
static int before_prefix_deletion(struct ctl *c, struct source *s, const struct deletions *d)
{
    if (d->last_rev == 0) {
        return keys_count(s, d->query.key, s->revision) > 0 ? 0 : fail_absent(c, s, d->query.key);
    }
    if (keys_count(s, d->query.key, s->revision) == 0 && d->last_count > 1) {
        s->revision = d->last_rev - 1;
        return 0;
    }
    return cli_fail(
        &c->fail, CLI_RC_ERROR,
        "the source's history does not show which deletion under this prefix was the accident. "
        "Select the keys with --prefix or --match, and replace --before-delete with one of:\n"
        "  --to %" PRId64 "  before its first deletion\n"
        "  --to %" PRId64 "  before its last deletion\n"
        "  --to latest  if the source is older than the accident",
        d->first_rev - 1, d->last_rev - 1);
}

/* If the key exists again at the end, the accident can be before or after the snapshot. */
static int before_key_deletion(struct ctl *c, struct source *s, const struct deletions *d)
{
    struct mvcc_offline_record r;
    bool exists = mvcc_offline_get(s->reader, d->query.key, s->revision, &r) == 0;
    bool is_terminating = exists && kube_state_of(r.kv.value) == KUBE_TERMINATING;
    if (exists) {
        mvcc_offline_release(&r);
    }
    if (!is_terminating && d->last_rev == 0) {
        return exists ? 0 : fail_absent(c, s, d->query.key);
    }
    if (!is_terminating) {
        s->revision = d->last_rev - 1;
    }
    int err = ctl_recovery_point_before_terminating(s, d->query.key, &c->fail.text);
    if (err != 0) {
        return err == ERR_AGAIN ? fail_absent(c, s, d->query.key) : CLI_RC_ERROR;
    }
    if (!exists || is_terminating) {
        return 0;
    }
    gocompat_quote(&c->fail.text, d->query.key);
    buf_printf(&c->fail.text,
               " was deleted and created again in the source's history. %s one of:\n"
               "  --to %" PRId64 "  if that deletion was the accident\n"
               "  --to latest  if the source is older than the accident",
               cli_is_changed(c->cli, "before-delete")
                   ? "Select the keys with --prefix or --match, and replace --before-delete with"
                   : "Add",
               s->revision);
    return CLI_RC_ERROR;
}

static int target_select(struct ctl *c, struct source *s)
{
    struct slice to = cli_text(c->cli, "to");
    int64_t first = first_revision(s);
    uint64_t revision;
    if (slice_equal_cstr(to, "latest")) {
        return 0;
    }
    if (gocompat_parse_uint(to, 10, 64, &revision) != 0 || revision < (uint64_t)first ||
        revision > (uint64_t)s->revision) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "for this source, --to must be `latest` or a revision from %" PRId64
                        " to %" PRId64,
                        first, s->revision);
    }
    s->revision = (int64_t)revision;
    return 0;
}

static int point_select(struct ctl *c, struct source *s, struct backup_key_query deleted)
{
    struct deletions d = {.query = deleted};
    if (deleted.key.len == 0) {
        return target_select(c, s);
    }
    int err = mvcc_offline_deletions(s->reader, on_deletion, &d);
    if (err != 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR, "cannot read the source's history: %s",
                        err_text(err));
    }
    return deleted.is_prefix ? before_prefix_deletion(c, s, &d) : before_key_deletion(c, s, &d);
}

int ctl_source_open_before(struct ctl *c, struct source *s, struct backup_key_query deleted)
{
    int rc = local_open(c, s, ctl_cstr(c, cli_text(c->cli, "dir")));
    if (rc != 0) {
        return rc;
    }
    int64_t end = s->revision;
    buf_printf(&c->out, "%s\n", ctl_source_describe(c, s));
    rc = point_select(c, s, deleted);
    if (rc == 0 && s->revision == end) {
        char time[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339(s->modified_s, time);
        buf_printf(&c->out,
                   "the objects are as old as the snapshot, whose file is dated %s; later changes "
                   "do not return\n",
                   time);
        buf_printf(&c->out,
                   "for objects that were deleted before it, use --to with a revision from %" PRId64
                   ", or an older snapshot\n",
                   first_revision(s));
    } else if (rc == 0 && deleted.key.len > 0) {
        buf_printf(&c->out, "its history has the deletion, which began at revision %" PRId64 "\n",
                   s->revision + 1);
    }
    return rc;
}
