/* SPDX-License-Identifier: Apache-2.0 */
#include "startup/inspect.h"

#include "bolt/whole_file.h"
#include "env/data_dir.h"
#include "schema/compat_pin.h"
#include "schema/schema.h"
#include "snap/snap.h"
#include "wal/wal.h"

/* Returns true unless the file certainly has no bytes. A directory that cannot be searched may hold
 * data, such as a restore before its chown. */
static bool may_have_bytes(struct env_disk *disk, const char *path)
{
    struct env_stat stat;
    int err = disk->ops->stat(disk, path, &stat);
    return err == 0 ? stat.size > 0 : err != ERR_NOT_FOUND && err != ERR_NOT_DIR;
}

static bool may_have_entries(struct env_disk *disk, const char *db)
{
    if (!may_have_bytes(disk, db)) {
        return false;
    }
    struct compat_db_version found = compat_db_version_read(disk, db);
    return !found.is_readable || found.consistent_index > 0;
}

static enum startup_state member_files_inspect(const struct restore_staging *dirs)
{
    char *wal = data_dir_wal(dirs->data_dir, dirs->wal_dir);
    char *db = data_dir_path(dirs->data_dir, DATA_DIR_DB);
    enum startup_state state = STARTUP_EMPTY;
    /* A restore copies the WAL to --wal-dir before it activates the member. */
    bool has_wal = wal_exists(dirs->disk, wal);
    if (has_wal && !restore_staging_owns_wal(dirs)) {
        state = may_have_bytes(dirs->disk, db) ? STARTUP_MEMBER : STARTUP_WAL_ONLY;
    } else if (may_have_entries(dirs->disk, db)) {
        state = has_wal ? STARTUP_MEMBER : STARTUP_DATABASE_ONLY;
    }
    mem_free(wal);
    mem_free(db);
    return state;
}

static bool has_entry(const struct restore_staging *dirs, enum data_dir_entry entry)
{
    char *path = data_dir_path(dirs->data_dir, entry);
    bool exists = env_exists(dirs->disk, path);
    mem_free(path);
    return exists;
}

enum startup_state startup_inspect(const struct restore_staging *dirs)
{
    enum startup_state state = member_files_inspect(dirs);
    if (has_entry(dirs, DATA_DIR_STANDBY) || has_entry(dirs, DATA_DIR_PROMOTED)) {
        return STARTUP_STANDBY; /* even without data, because a new member would inherit the mark */
    }
    if (state != STARTUP_EMPTY) {
        return state;
    }
    if (has_entry(dirs, DATA_DIR_SEPARATE_WAL)) {
        return STARTUP_WAL_ONLY; /* startup_set_aside was interrupted */
    }
    struct buf plan = BUF_INIT;
    if (restore_staging_read_plan(dirs, &plan) != ERR_NOT_FOUND) {
        bool is_switch = slice_has_prefix(buf_slice(&plan), SLICE_LIT(RESTORE_PLAN_STANDBY_SWITCH));
        state = is_switch ? STARTUP_STANDBY : STARTUP_STAGED;
    }
    buf_deinit(&plan);
    return state;
}

/* ---- leftovers ---- */

static bool is_blank(struct env_disk *disk, const char *db)
{
    struct bolt_tx *tx;
    int64_t last = 0;
    if (!may_have_bytes(disk, db)) {
        return true;
    }
    if (may_have_entries(disk, db) || bolt_open_readonly(disk, db, NULL, &tx) != 0) {
        return false;
    }
    int err = schema_last_revision(tx, &last);
    bolt_close_readonly(tx);
    return err == 0 && last <= 1;
}

static int blank_database_remove(struct env_disk *disk, const char *db, struct buf *error)
{
    struct env_file *file = NULL;
    int err = disk->ops->open(disk, db, ENV_OPEN_READ, 0, &file);
    if (err == ERR_NOT_FOUND || err == ERR_NOT_DIR) {
        return 0;
    }
    if (err == 0 && (!is_blank(disk, db) || file->ops->lock(file, ENV_LOCK_FLOCK_EX) != 0)) {
        buf_printf(error,
                   "%s has no WAL, but it is in use or not empty. Check --wal-dir, or move the "
                   "directory `member` aside",
                   db);
        err = ERR_EXISTS;
    } else if (err != 0 || (err = disk->ops->unlink(disk, db)) != 0) {
        buf_printf(error, "cannot remove the empty database %s: ", db);
        env_disk_error(disk, error);
    }
    if (file != NULL) {
        file->ops->close(file);
    }
    return err;
}

/* If a temporary file stays, the staging reports that `member` is not empty. */
int startup_leftovers_remove(const struct restore_staging *dirs, struct buf *error)
{
    static const char *const temporary[] = {"member/.touch", "member/wal/0.tmp"};
    char *snap = data_dir_path(dirs->data_dir, DATA_DIR_SNAP);
    char *db = data_dir_db_from_snap(snap);
    int err = blank_database_remove(dirs->disk, db, error);
    if (err == 0 && env_exists(dirs->disk, snap)) {
        (void)!snap_clean(dirs->disk, snap);
    }
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(temporary); i++) {
        char *path = env_path_join(dirs->data_dir, temporary[i]);
        (void)!env_remove_all(dirs->disk, path);
        mem_free(path);
    }
    mem_free(db);
    mem_free(snap);
    return err;
}
