/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes the storage version of a stopped member, so that an older etcd can open it without a
 * running cluster.
 *
 * The rule is the same as in a server (schema/compat_version): one minor version at a time, and a
 * downgrade only if the WAL holds no newer entries. All steps are in one transaction.
 *
 * See storage-formats 2.6; cli.md 3.4.
 */
#include <stdio.h>

#include "base/gocompat.h"
#include "base/log.h"
#include "env/data_dir.h"
#include "utl/utl.h"
#include "schema/schema.h"
#include "wal/wal.h"

int utl_migrate_target(struct slice text, struct semver *out, struct buf *error)
{
    const uint8_t *dot = text.len == 0 ? NULL : memchr(text.data, '.', text.len);
    size_t at = dot == NULL ? 0 : (size_t)(dot - text.data);
    if (dot == NULL || memchr(dot + 1, '.', text.len - at - 1) != NULL) {
        buf_append_cstr(error, "wrong target version format, expected \"X.Y\", got ");
        gocompat_quote(error, text);
        return ERR_MALFORMED;
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '-' || text.data[i] == '+') {
            buf_printf(error, "failed to parse target version: %.*s is not in dotted-tri format",
                       (int)i, (const char *)text.data);
            return ERR_MALFORMED;
        }
    }
    const struct slice parts[] = {slice_make(text.data, at), slice_skip(text, at + 1)};
    int64_t numbers[2];
    for (size_t i = 0; i < 2; i++) {
        int err = gocompat_parse_int(parts[i], 10, 32, &numbers[i]);
        if (err != 0) {
            buf_append_cstr(error, "failed to parse target version: ");
            gocompat_num_error(error, "ParseInt", parts[i], err);
            return err;
        }
    }
    *out = (struct semver){(uint32_t)numbers[0], (uint32_t)numbers[1], 0};
    if (semver_compare(*out, (struct semver){3, COMPAT_3_5, 0}) < 0) {
        buf_printf(error, "target version \"%u.%u\" not supported. Minimal \"3.5\"", out->major,
                   out->minor);
        return ERR_VERSION;
    }
    return 0;
}

/* ---- the WAL ---- */

static bool has_min_version(void *arg, const struct raft_entry *e)
{
    (void)arg;
    return e->type == RAFT_ENTRY_NORMAL && !semver_is_none(compat_entry_min_version(e->data));
}

/* Returns the oldest etcd version that can read the entries after the newest snapshot. 0.0.0 means
 * any. */
static struct semver entries_min_version(const struct wal_contents *c)
{
    struct semver min = {0, 0, 0};
    for (size_t i = 0; i < c->count; i++) {
        struct semver v = compat_entry_min_version(c->entries[i].data);
        min = semver_compare(min, v) < 0 ? v : min;
    }
    return min;
}

static int read_entries(const struct wal_options *o, struct raft_entry_id at,
                        struct semver *out_min, struct buf *error)
{
    struct wal *w;
    struct wal_contents contents;
    int err = wal_open(o, at, false, &w);
    if (err != 0) {
        buf_printf(error, "failed to open wal: %s", buf_cstr(o->error));
        return err;
    }
    wal_contents_init(&contents);
    err = wal_read_all(w, &contents);
    if (err != 0) {
        buf_append_cstr(error, "failed to read wal: ");
        wal_error(w, error);
    } else {
        *out_min = entries_min_version(&contents);
    }
    wal_contents_deinit(&contents);
    (void)wal_close(w); /* opened read-only */
    return err;
}

static int wal_min_version(struct env *env, const char *data_dir, struct semver *out_min,
                           struct buf *error)
{
    struct buf cause = BUF_INIT;
    char *dir = data_dir_path(data_dir, DATA_DIR_DEFAULT_WAL);
    const struct wal_options o = {
        .disk = env->disk, .dir = dir, .keep = has_min_version, .error = &cause};
    struct raft_snapshot_meta snap;
    int err = wal_newest_snapshot(&o, &snap);
    if (err != 0) {
        buf_printf(error, "failed to get the lastest snapshot: %s", buf_cstr(&cause));
    } else {
        struct raft_entry_id at = {.term = snap.term, .index = snap.index};
        err = read_entries(&o, at, out_min, error);
    }
    buf_deinit(&cause);
    mem_free(dir);
    return err;
}

/* ---- the steps ---- */

/* Formats a version as "3.6". */
static void format_minor(struct semver v, char out[SEMVER_TEXT_MAX])
{
    (void)snprintf(out, SEMVER_TEXT_MAX, "%u.%u", v.major, v.minor);
}

static void step_error_describe(int err, struct semver from, struct semver to,
                                struct semver wal_min, struct buf *error)
{
    char a[SEMVER_TEXT_MAX], b[SEMVER_TEXT_MAX];
    if (err == ERR_AGAIN) {
        semver_format(to, a);
        semver_format(wal_min, b);
        buf_printf(error,
                   "cannot downgrade storage, WAL contains newer entries, as the target version "
                   "(%s) is lower than the version (%s) detected from WAL logs",
                   a, b);
    } else if (from.major != to.major) {
        buf_append_cstr(error, "cannot create migration plan: changing major storage version is "
                               "not supported");
    } else {
        /* Name the first unsupported version on the path. */
        bool is_up = semver_compare(from, to) < 0;
        if (is_up) {
            from.minor = from.minor > COMPAT_LATEST ? from.minor + 1 : COMPAT_LATEST + 1;
        }
        semver_format((struct semver){from.major, from.minor, 0}, a);
        buf_printf(error, "cannot create migration plan: version \"%s\" is not supported", a);
    }
}

static int steps_apply(struct bolt_tx *tx, struct semver from, struct semver to,
                       struct semver wal_min, struct buf *error)
{
    char text[SEMVER_TEXT_MAX];
    for (;;) {
        struct compat_storage_step step;
        int err = compat_storage_next(from, to, wal_min, &step);
        if (err != 0) {
            step_error_describe(err, from, to, wal_min, error);
            return err;
        }
        if (step.action == COMPAT_STORAGE_KEEP) {
            return 0;
        }
        bool has_key = step.action == COMPAT_STORAGE_SET;
        err = schema_tx_put_storage_version(tx, has_key ? step.version : (struct semver){0, 0, 0});
        if (err != 0) {
            buf_append_cstr(error, err_text(err));
            return err;
        }
        from = step.version;
        semver_format(from, text);
        log_info("updated storage version", LOG_STR("new-storage-version", text));
    }
}

/* Sets the version regardless of the database and the WAL. */
static int version_force(struct bolt_tx *tx, struct semver to, struct buf *error)
{
    char text[SEMVER_TEXT_MAX];
    log_info("normal migrate failed, trying with force", LOG_STR("error", buf_cstr(error)));
    buf_clear(error);
    bool has_key = to.major > 3 || to.minor >= COMPAT_3_6;
    int err = schema_tx_put_storage_version(tx, has_key ? to : (struct semver){0, 0, 0});
    if (err != 0) {
        buf_append_cstr(error, err_text(err));
    } else if (has_key) {
        format_minor(to, text);
        log_warn("forcefully set storage version", LOG_STR("storage-version", text));
    } else {
        log_warn("forcefully cleared storage version");
    }
    return err;
}

static int migrate(const struct utl_migrate_conf *conf, struct bolt_tx *tx, struct buf *error)
{
    char text[SEMVER_TEXT_MAX];
    struct schema_boot boot;
    struct semver wal_min = {0, 0, 0};
    int err = schema_boot_load(tx, &boot);
    struct semver from = boot.storage_version;
    if (err != 0) {
        buf_printf(error, "cannot read the bucket %s: %s", boot.failed_bucket, err_text(err));
    }
    schema_boot_deinit(&boot);
    if (err != 0) {
        return err;
    }
    if (semver_is_none(from)) {
        buf_append_cstr(error, "missing term information");
        return ERR_NOT_FOUND;
    }
    if (semver_compare(from, conf->target) == 0) {
        format_minor(from, text);
        log_info("storage version up-to-date", LOG_STR("storage-version", text));
        return 0;
    }
    err = wal_min_version(conf->env, conf->data_dir, &wal_min, error);
    if (err != 0) {
        return err;
    }
    err = steps_apply(tx, from, conf->target, wal_min, error);
    return err != 0 && conf->is_forced ? version_force(tx, conf->target, error) : err;
}

int utl_migrate(const struct utl_migrate_conf *conf, struct buf *error)
{
    char *path = data_dir_path(conf->data_dir, DATA_DIR_DB);
    struct bolt_db *db;
    struct bolt_tx *tx;
    int err = utl_db_open(conf->env, path, false, conf->lock_timeout_ms, &db, error);
    mem_free(path);
    if (err != 0) {
        return err;
    }
    err = bolt_tx_begin(db, true, &tx);
    if (err != 0) {
        buf_append_cstr(error, err_text(err));
    } else if ((err = migrate(conf, tx, error)) != 0) {
        bolt_tx_rollback(tx);
    } else if ((err = bolt_tx_commit_twice(tx)) != 0) {
        buf_append_cstr(error, err_text(err));
    }
    bolt_db_close(db);
    return err;
}
