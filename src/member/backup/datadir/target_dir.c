/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash-safe handling of a restore's directories. See target_dir.h.
 *
 * Invariant: the steps run once each, in the order check, reserve, wal_begin, wal_created, finish.
 * The WAL is therefore written only while the reservation file blocks a start.
 */
#include "backup/datadir/target_dir.h"

#include "base/gocompat.h"
#include "env/data_dir.h"
#include "snap/snap.h"
#include "wal/wal.h"

enum { DIR_MODE = 0700 };

int restore_target_dir_fail(const struct restore_target_dir *p, struct buf *error, int err,
                            const char *op, const char *path)
{
    buf_printf(error, "%s %s: ", op, path);
    if (p->append_errno != NULL) {
        p->append_errno(error);
    } else {
        buf_append_cstr(error, err_text(err));
    }
    return err;
}

void restore_target_dir_init(struct restore_target_dir *p, const struct restore_conf *conf)
{
    struct buf name = BUF_INIT;
    buf_printf(&name, "%s.etcd", conf->name);
    const char *data_dir = conf->data_dir[0] != '\0' ? conf->data_dir : buf_cstr(&name);
    *p = (struct restore_target_dir){
        .disk = conf->disk,
        .append_errno = conf->append_errno,
        .data_dir = mem_strdup(data_dir),
        .wal_dir = data_dir_wal(data_dir, conf->wal_dir),
        .snap_dir = data_dir_path(data_dir, DATA_DIR_SNAP),
    };
    p->db_path = data_dir_db_from_snap(p->snap_dir);
    /* startup removes db.tmp.* */
    p->tmp_db_path = env_path_join(p->snap_dir, "db.tmp.restored");
    buf_deinit(&name);
}

void restore_target_dir_deinit(struct restore_target_dir *p)
{
    mem_free(p->data_dir);
    mem_free(p->wal_dir);
    mem_free(p->snap_dir);
    mem_free(p->db_path);
    mem_free(p->tmp_db_path);
}

/* ---- checking that the directories are empty ---- */

/* Subdirectories that may already exist, by level, because they can be mount points. */
static const char *const allowed_subdirs[][2] = {{"member", NULL}, {"snap", "wal"}, {NULL, NULL}};
enum { LEVEL_DATA = 0, LEVEL_LAST = 2 };

struct empty_check {
    struct env_disk *disk;
    const char *dir;
    unsigned level;
};

static int check_empty(struct env_disk *disk, const char *dir, unsigned level);

static int check_name(void *arg, const char *name)
{
    const struct empty_check *v = arg;
    ensure(v->level <= LEVEL_LAST);
    if (strcmp(name, "lost+found") == 0) {
        return 0;
    }
    for (size_t i = 0; i < ARRAY_LEN(allowed_subdirs[0]); i++) {
        const char *subdir = allowed_subdirs[v->level][i];
        if (subdir != NULL && strcmp(name, subdir) == 0) {
            char *path = env_path_join(v->dir, name);
            int err = check_empty(v->disk, path, v->level + 1);
            mem_free(path);
            return err;
        }
    }
    return ERR_NOT_EMPTY;
}

static int check_empty(struct env_disk *disk, const char *dir, unsigned level)
{
    struct empty_check v = {disk, dir, level};
    return env_exists(disk, dir) ? disk->ops->list(disk, dir, check_name, &v) : 0;
}

/* ---- creating and removing directories atomically ---- */

/* Returns the length of the shortest prefix of `path` that does not exist. */
static size_t missing_len(struct env_disk *disk, const char *path)
{
    size_t len = strlen(path);
    for (;;) {
        char *part = mem_strndup(path, len);
        char *parent = env_path_dir(part);
        size_t up = strlen(parent);
        bool is_top = up >= len || env_exists(disk, parent);
        mem_free(parent);
        mem_free(part);
        if (is_top) {
            return len;
        }
        len = up;
    }
}

/* Removes empty directories from `path` upwards, as far as the prefix of length `top_len`. */
static void remove_empty_dirs(struct env_disk *disk, const char *path, size_t top_len)
{
    for (size_t len = strlen(path); len >= top_len && len > 0;) {
        char *part = mem_strndup(path, len);
        char *parent = env_path_dir(part);
        (void)disk->ops->rmdir(disk, part);
        size_t up = strlen(parent);
        mem_free(parent);
        mem_free(part);
        len = up < len ? up : 0;
    }
}

/* The missing part of db_path under a temporary name. `top` is its first component's final path. */
struct tmp_tree {
    char *top;
    char *tmp;     /* `top` with the temporary suffix */
    char *db_path; /* the database's path below `tmp` */
};

static void tmp_tree_init(struct tmp_tree *a, const struct restore_target_dir *p)
{
    ensure(p->created_len > 0 && p->created_len <= strlen(p->db_path));
    struct buf text = BUF_INIT;
    a->top = mem_strndup(p->db_path, p->created_len);
    buf_printf(&text, "%s.restoring", a->top);
    a->tmp = mem_strdup(buf_cstr(&text));
    buf_append_cstr(&text, p->db_path + p->created_len);
    a->db_path = mem_strdup(buf_cstr(&text));
    buf_deinit(&text);
}

static void tmp_tree_deinit(struct tmp_tree *a)
{
    mem_free(a->top);
    mem_free(a->tmp);
    mem_free(a->db_path);
}

/* Removes the temporary tree if it holds only a reservation file, even a partial one, and empty
 * directories. A real database is larger and is kept. */
static void tmp_tree_remove(struct env_disk *disk, const struct tmp_tree *a)
{
    struct env_stat st;
    if (disk->ops->stat(disk, a->db_path, &st) == 0 && !st.is_dir &&
        st.size <= SNAP_PLACEHOLDER_BYTES_MAX) {
        (void)disk->ops->unlink(disk, a->db_path);
    }
    remove_empty_dirs(disk, a->db_path, strlen(a->tmp));
}

/* Cleans up after a restore that was killed before its first rename. */
static void leftovers_remove(struct restore_target_dir *p)
{
    struct tmp_tree a;
    p->created_len = missing_len(p->disk, p->db_path);
    tmp_tree_init(&a, p);
    tmp_tree_remove(p->disk, &a);
    tmp_tree_deinit(&a);
    p->created_len = 0;
}

int restore_target_dir_check(struct restore_target_dir *p, struct buf *error)
{
    ensure(p->created_len == 0);
    leftovers_remove(p);
    if (check_empty(p->disk, p->data_dir, LEVEL_DATA) != 0) {
        buf_append_cstr(error, "data-dir ");
        gocompat_quote(error, slice_cstr(p->data_dir));
        buf_append_cstr(error, " not empty or could not be read");
        if (snap_is_placeholder(p->disk, p->db_path)) {
            buf_append_cstr(
                error,
                ": an earlier restore into it did not finish. If no restore is running, remove the "
                "contents of the data directory and the WAL directory, then restore again");
        }
        return ERR_NOT_EMPTY;
    }
    if (check_empty(p->disk, p->wal_dir, LEVEL_LAST) != 0) {
        buf_append_cstr(error, "wal-dir ");
        gocompat_quote(error, slice_cstr(p->wal_dir));
        buf_append_cstr(error, " exists");
        return ERR_EXISTS;
    }
    return 0;
}

static int tmp_tree_create(struct env_disk *disk, const struct tmp_tree *a)
{
    int err = 0;
    if (strcmp(a->tmp, a->db_path) != 0) {
        char *dir = env_path_dir(a->db_path);
        /* fails if it exists, because it is then not ours */
        err = disk->ops->mkdir(disk, a->tmp, DIR_MODE);
        if (err == 0) {
            err = env_mkdir_all(disk, dir, DIR_MODE);
        }
        mem_free(dir);
    }
    if (err != 0) {
        return err;
    }
    err = snap_create_placeholder(disk, a->db_path);
    if (err != 0) {
        return err;
    }
    return env_sync_parent(disk, a->db_path);
}

int restore_target_dir_reserve(struct restore_target_dir *p, struct buf *error)
{
    ensure(p->created_len == 0 && !p->has_wal);
    struct tmp_tree a;
    struct env_disk *disk = p->disk;
    p->created_len = missing_len(disk, p->db_path);
    tmp_tree_init(&a, p);
    int err = tmp_tree_create(disk, &a);
    if (err == 0) {
        err = disk->ops->rename(disk, a.tmp, a.top);
    }
    if (err != 0) {
        err = restore_target_dir_fail(p, error, err, "create", a.db_path);
        tmp_tree_remove(disk, &a);
        p->created_len = 0;
    } else if ((err = env_sync_parent(disk, a.top)) != 0) {
        err = restore_target_dir_fail(p, error, err, "fsync", a.top); /* the caller rolls back */
    }
    tmp_tree_deinit(&a);
    return err;
}

/* ---- finishing and rolling back ---- */

void restore_target_dir_wal_begin(struct restore_target_dir *p)
{
    ensure(p->created_len > 0 && !p->has_wal);
    p->wal_created_len = env_exists(p->disk, p->wal_dir) ? 0 : missing_len(p->disk, p->wal_dir);
}

void restore_target_dir_wal_created(struct restore_target_dir *p)
{
    ensure(p->created_len > 0 && !p->has_wal);
    p->has_wal = true;
}

int restore_target_dir_finish(struct restore_target_dir *p, struct buf *error)
{
    ensure(p->created_len > 0 && p->has_wal);
    int err = p->disk->ops->rename(p->disk, p->tmp_db_path, p->db_path);
    if (err != 0) {
        return restore_target_dir_fail(p, error, err, "rename", p->tmp_db_path);
    }
    p->created_len = 0; /* the restore is complete and must not be rolled back */
    p->wal_created_len = 0;
    p->has_wal = false;
    err = env_sync_parent(p->disk, p->db_path);
    return err == 0 ? 0 : restore_target_dir_fail(p, error, err, "fsync", p->snap_dir);
}

static void unlink_and_free(struct env_disk *disk, char *path)
{
    (void)disk->ops->unlink(disk, path);
    mem_free(path);
}

void restore_target_dir_rollback(struct restore_target_dir *p, raft_term term, raft_index index)
{
    struct env_disk *disk = p->disk;
    if (p->has_wal) {
        unlink_and_free(disk, wal_first_path(p->wal_dir));
    }
    if (p->wal_created_len > 0) {
        remove_empty_dirs(disk, p->wal_dir, p->wal_created_len);
    }
    if (p->created_len == 0) {
        return;
    }
    struct buf name = BUF_INIT;
    struct tmp_tree a;
    snap_name(&name, term, index);
    unlink_and_free(disk, env_path_join(p->snap_dir, buf_cstr(&name)));
    (void)disk->ops->unlink(disk, p->tmp_db_path);
    buf_deinit(&name);
    tmp_tree_init(&a, p);
    if (disk->ops->rename(disk, a.top, a.tmp) == 0) {
        tmp_tree_remove(disk, &a);
    }
    tmp_tree_deinit(&a);
}
