/* SPDX-License-Identifier: Apache-2.0 */
#include "standby/switch.h"

#include <inttypes.h>

#include "backup/repository/timeline_origin.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/strv.h"
#include "bolt/whole_file.h"
#include "mvcc/mvcc.h"
#include "schema/compat_pin.h"
#include "schema/schema.h"

/* In an old directory. It proves that a switch created the directory. */
#define RETIRED_FILE "cairn/retired"

enum { FILE_MODE = 0600, COPY_BYTES = 1 << 20, CARRIED_BYTES_MAX = 1 << 16 };

static int disk_failed(struct env_disk *disk, int err, const char *what, const char *path,
                       struct buf *error)
{
    if (err != 0) {
        buf_printf(error, "cannot %s %s: ", what, path);
        env_disk_error(disk, error);
    }
    return err;
}

/* ---- old directories ---- */

static void old_remove(struct env_disk *disk, const char *data_dir)
{
    struct strv names = {0};
    int err = env_list_names(disk, data_dir, &names);
    for (size_t i = 0; err == 0 && i < names.count; i++) {
        char *path = env_path_join(data_dir, names.items[i]),
             *marker = env_path_join(path, RETIRED_FILE);
        if (slice_has_prefix(slice_cstr(names.items[i]), SLICE_LIT(STANDBY_OLD_PREFIX)) &&
            env_exists(disk, marker)) {
            log_info("removing data of the standby from before an earlier reseed",
                     LOG_STR("path", path));
            err = env_remove_all(disk, path);
        }
        mem_free(path);
        mem_free(marker);
    }
    if (err != 0) {
        log_warn("cannot remove the standby's old directories", LOG_STR("path", data_dir),
                 LOG_ERR(err));
    }
    strv_deinit(&names);
}

int standby_switch_make_room(struct env_disk *disk, const char *data_dir, struct buf *error)
{
    char *db = data_dir_path(data_dir, DATA_DIR_DB);
    struct env_stat stat = {0};
    (void)disk->ops->stat(disk, db, &stat); /* the copy reports an error */
    mem_free(db);
    uint64_t needed = stat.size + STANDBY_RESERVE_BYTES, free_bytes;
    if (disk->ops->free_space(disk, data_dir, &free_bytes) == 0 && free_bytes < needed) {
        old_remove(disk, data_dir);
    }
    if (disk->ops->free_space(disk, data_dir, &free_bytes) != 0 || free_bytes >= needed) {
        return 0;
    }
    buf_printf(error,
               "the disk of %s has %" PRIu64 " MiB free, but the copy needs %" PRIu64
               " MiB. Free space, or enlarge the disk",
               data_dir, free_bytes >> 20, needed >> 20);
    return ERR_NO_SPACE;
}

/* ---- the database ---- */

static int pages_copy(struct standby_switch *w, struct env_file *to, struct buf *error)
{
    uint64_t total = bolt_tx_size_bytes(w->tx);
    uint8_t *chunk = mem_alloc(COPY_BYTES);
    struct bolt_scrub scrub;
    int err = 0;
    bolt_scrub_init(&scrub);
    for (uint64_t at = 0; err == 0 && at < total; at += COPY_BYTES) {
        struct slice part = slice_make(chunk, total - at < COPY_BYTES ? total - at : COPY_BYTES);
        err = atomic_load(&w->is_canceled)
                  ? ERR_CLOSED
                  : bolt_copy_read_verified(w->tx, &scrub, at, chunk, part.len);
        if (err != 0) {
            buf_printf(error, "cannot read the standby's database: %s", err_text(err));
        } else {
            err = disk_failed(w->staging.disk, to->ops->write_at(to, &part, 1, at), "write",
                              w->conf.file, error);
        }
        atomic_store(&w->copied_bytes, at + part.len);
    }
    bolt_scrub_deinit(&scrub);
    mem_free(chunk);
    return err;
}

static int placeholder_count(void *count, struct slice key, struct slice value)
{
    struct schema_lease lease;
    (void)key;
    int err = schema_lease_decode(value, &lease);
    *(int64_t *)count += err == 0 && lease.ttl_s == MVCC_PLACEHOLDER_TTL_S;
    return err;
}

static int copy_prepare(struct standby_switch *w, struct buf *error)
{
    int64_t last = 0;
    w->state.placeholder_leases = 0;
    int err = schema_last_revision(w->tx, &last);
    if (err == 0) {
        err = schema_bucket_walk(w->tx, SCHEMA_LEASE, placeholder_count,
                                 &w->state.placeholder_leases);
    }
    if (err != 0) {
        buf_printf(error, "cannot read the standby's database: %s", err_text(err));
    } else if (w->state.start_rev == 0 && last > w->old_rev) {
        w->state.last_rev = w->old_rev = last; /* a lease expired before the view was taken */
    } else if (w->state.start_rev != 0) {
        ensure(w->state.start_rev > last); /* S7 */
        w->conf.bump_revision = (uint64_t)(w->state.start_rev - last);
        w->conf.is_mark_compacted = true;
    }
    return err;
}

static int database_copy(struct standby_switch *w, struct buf *error)
{
    struct env_disk *disk = w->staging.disk;
    struct env_file *to;
    int err = copy_prepare(w, error);
    if (err != 0) {
        return err;
    }
    err = disk->ops->open(disk, w->conf.file, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL,
                          FILE_MODE, &to);
    err = disk_failed(disk, err, "create", w->conf.file, error);
    if (err != 0) {
        return err;
    }
    err = pages_copy(w, to, error);
    if (err == 0) {
        err = disk_failed(disk, to->ops->sync(to), "sync", w->conf.file, error);
    }
    to->ops->close(to);
    return err;
}

/* A lagging member of the source may have served the snapshot. */
static int snapshot_check(const struct standby_switch *w, struct buf *error)
{
    struct env_disk *disk = w->staging.disk;
    struct semver version = compat_db_version_read(disk, w->conf.file).version;
    struct bolt_tx *tx;
    int64_t last = 0;
    int err = bolt_open_readonly(disk, w->conf.file, NULL, &tx);
    if (err == 0) {
        err = bolt_check(tx, NULL, NULL);
        if (err == 0) {
            err = schema_last_revision(tx, &last);
        }
        bolt_close_readonly(tx);
    }
    if (err != 0) {
        buf_printf(error, "cannot read the source's snapshot: %s", err_text(err));
    } else if (version.major > 3 || version.minor > COMPAT_LATEST) {
        buf_append_cstr(error, "the source runs a version that is too new. Upgrade Cairn");
        err = ERR_UNSUPPORTED;
    } else if (last < w->min_rev && w->min_rev > 1) { /* revision 1 has no record */
        buf_printf(error,
                   "the source's snapshot ends at revision %" PRId64
                   ", before the standby. Try again",
                   last);
        err = ERR_INVALID;
    }
    return err;
}

/* ---- building ---- */

/* A missing file is skipped. */
static int file_carry(const struct standby_switch *w, const char *staged, enum data_dir_entry entry)
{
    struct buf content = BUF_INIT;
    char *from = data_dir_path(w->staging.data_dir, entry), *to = data_dir_path(staged, entry);
    int err = env_read_file(w->staging.disk, from, CARRIED_BYTES_MAX, &content);
    if (err == 0) {
        err = env_write_file(w->staging.disk, to, buf_slice(&content), FILE_MODE);
    } else if (err == ERR_NOT_FOUND) {
        err = 0;
    }
    buf_deinit(&content);
    mem_free(from);
    mem_free(to);
    return err;
}

/* The origin and the list of timelines make the new backup timeline a child of the old one. */
static int files_write(const struct standby_switch *w, struct buf *error)
{
    struct env_disk *disk = w->staging.disk;
    struct backup_origin origin = {.parent = w->parent, .revision = w->old_rev};
    /* A member without a timeline of its own passes on its parent. */
    if (origin.parent.number == 0 && backup_origin_load(disk, w->staging.data_dir, &origin) != 0) {
        origin.parent.number = 0;
    }
    origin.start_revision = w->state.start_rev;
    char *staged = restore_staging_data_dir(&w->staging);
    char *backlog = data_dir_path(staged, DATA_DIR_BACKLOG);
    int err = standby_state_save(disk, staged, &w->state);
    if (err != 0) {
        goto out;
    }
    if (w->backlog != NULL) {
        err = disk->ops->rename(disk, w->backlog, backlog);
    }
    if (err != 0) {
        goto out;
    }
    err = env_sync_parent(disk, backlog);
    if (err != 0) {
        goto out;
    }
    err = file_carry(w, staged, DATA_DIR_QUOTA);
    if (err != 0) {
        goto out;
    }
    err = file_carry(w, staged, DATA_DIR_BACKUP_TIMELINES);
    if (err != 0) {
        goto out;
    }
    if (origin.parent.number != 0) {
        err = backup_origin_save(disk, staged, &origin);
    }
out:
    err = disk_failed(disk, err, "write to", staged, error);
    mem_free(backlog);
    mem_free(staged);
    return err;
}

int standby_switch_build(struct standby_switch *w, struct buf *error)
{
    char *copy = NULL;
    /* A seed has begun the staging itself, to download into it. */
    int err = w->old_rev == 0 ? 0 : restore_staging_begin(&w->staging, &copy, error);
    if (err == 0 && w->tx != NULL) {
        w->conf.file = copy;
        err = database_copy(w, error);
    } else if (err == 0) {
        err = snapshot_check(w, error);
    }
    w->conf.moves_file = w->conf.is_skip_hash_check = true;
    if (err != 0) {
        goto out;
    }
    err = restore_staging_build(&w->staging, &w->conf, error);
    if (err != 0) {
        goto out;
    }
    err = files_write(w, error);
out:
    w->conf.file = "";
    mem_free(copy);
    return err;
}

int standby_switch_commit(const struct standby_switch *w, struct buf *error)
{
    struct buf plan = BUF_INIT;
    buf_printf(&plan, RESTORE_PLAN_STANDBY_SWITCH "%" PRId64, w->old_rev);
    int err = restore_staging_write_plan(&w->staging, buf_slice(&plan), error);
    buf_deinit(&plan);
    return err;
}

/* ---- finishing ---- */

static char *old_path(const struct restore_staging *b, const char *revision)
{
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s/" STANDBY_OLD_PREFIX "%.20s", b->data_dir, revision);
    for (size_t len = path.len, n = 2; env_exists(b->disk, buf_cstr(&path)); n++) {
        path.len = len;
        buf_printf(&path, "-%zu", n);
    }
    char *result = mem_strdup(buf_cstr(&path));
    buf_deinit(&path);
    return result;
}

static int member_rename(const struct restore_staging *b, const char *revision, struct buf *error)
{
    struct env_disk *disk = b->disk;
    old_remove(disk, b->data_dir);
    char *member = data_dir_path(b->data_dir, DATA_DIR_MEMBER);
    char *marker = env_path_join(member, RETIRED_FILE), *old = old_path(b, revision);
    int err = env_write_file(disk, marker, SLICE_NULL, FILE_MODE);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->rename(disk, member, old);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->sync_dir(disk, b->data_dir);
out:
    if (disk_failed(disk, err, "move the standby's previous data to", old, error) == 0) {
        log_info("kept the standby's previous data", LOG_STR("path", old));
    }
    mem_free(member);
    mem_free(marker);
    mem_free(old);
    return err;
}

/* The process that committed the switch may still be stopping. */
static int member_retire(const struct restore_staging *b, const char *revision, struct buf *error)
{
    struct env_file *db;
    char *path = data_dir_path(b->data_dir, DATA_DIR_DB);
    int err = b->disk->ops->open(b->disk, path, ENV_OPEN_READ, 0, &db);
    if (disk_failed(b->disk, err, "open", path, error) == 0) {
        err = db->ops->lock(db, ENV_LOCK_FLOCK_EX);
        if (err != 0) {
            buf_printf(error, "another process uses %s. Stop it first", path);
        }
        if (err == 0) {
            err = member_rename(b, revision, error);
        }
        db->ops->close(db);
    }
    mem_free(path);
    return err;
}

int standby_switch_finish(const struct restore_staging *b, bool *out_has_switched,
                          struct buf *error)
{
    struct buf plan = BUF_INIT;
    bool is_standby = standby_state_exists(b->disk, b->data_dir, DATA_DIR_STANDBY);
    *out_has_switched = false;
    if (!is_standby && standby_state_exists(b->disk, b->data_dir, DATA_DIR_MEMBER)) {
        return 0;
    }
    int err = restore_staging_read_plan(b, &plan);
    if (err == 0 && slice_has_prefix(buf_slice(&plan), SLICE_LIT(RESTORE_PLAN_STANDBY_SWITCH))) {
        err = is_standby
                  ? member_retire(b, buf_cstr(&plan) + strlen(RESTORE_PLAN_STANDBY_SWITCH), error)
                  : 0;
        if (err == 0) {
            err = restore_staging_install(b, error);
        }
        *out_has_switched = err == 0;
    } else {
        err = disk_failed(b->disk, err == ERR_NOT_FOUND ? 0 : err,
                          "read " RESTORE_STAGING_DIR " in", b->data_dir, error);
    }
    buf_deinit(&plan);
    return err;
}
