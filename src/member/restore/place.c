/* SPDX-License-Identifier: Apache-2.0
 *
 * restore/place: see place.h.
 */
#include "restore/place.h"

#include "base/gotext.h"
#include "snap/snap.h"
#include "wal/wal.h"

enum { DIR_MODE = 0700 };

int restore_place_fail(const struct restore_place *p, struct buf *reason, int err, const char *op,
                       const char *path)
{
    buf_printf(reason, "%s %s: %s", op, path,
               p->disk_error != NULL ? p->disk_error() : err_text(err));
    return err;
}

void restore_place_init(struct restore_place *p, const struct restore_conf *conf)
{
    struct buf name = BUF_INIT;
    buf_printf(&name, "%s.etcd", conf->name);
    const char *data_dir = conf->data_dir[0] != '\0' ? conf->data_dir : buf_cstr(&name);
    char *member = env_path_join(data_dir, "member");
    *p = (struct restore_place){
        .disk = conf->disk,
        .disk_error = conf->disk_error,
        .data_dir = mem_strdup(data_dir),
        .wal_dir = wal_dir_of(data_dir, conf->wal_dir),
        .snap_dir = env_path_join(member, "snap"),
    };
    p->db_path = env_path_join(p->snap_dir, "db");
    p->new_path = env_path_join(p->snap_dir, "db.tmp.restored"); /* start-up removes db.tmp.* */
    mem_free(member);
    buf_deinit(&name);
}

void restore_place_deinit(struct restore_place *p)
{
    mem_free(p->data_dir);
    mem_free(p->wal_dir);
    mem_free(p->snap_dir);
    mem_free(p->db_path);
    mem_free(p->new_path);
}

/* ---- is it free? ---- */

/* What may be there already, as directories: somebody's mount points. */
static const char *const homes[][2] = {{"member", NULL}, {"snap", "wal"}, {NULL, NULL}};
enum { LEVEL_DATA = 0, LEVEL_LAST = 2 };

struct vacancy {
    struct env_disk *disk;
    const char *dir;
    unsigned level;
};

static int check_vacant(struct env_disk *disk, const char *dir, unsigned level);

static int check_name(void *arg, const char *name)
{
    const struct vacancy *v = arg;
    if (strcmp(name, "lost+found") == 0) {
        return 0;
    }
    for (size_t i = 0; i < ARRAY_LEN(homes[0]); i++) {
        const char *home = homes[v->level][i];
        if (home != NULL && strcmp(name, home) == 0) {
            char *path = env_path_join(v->dir, name);
            int err = check_vacant(v->disk, path, v->level + 1);
            mem_free(path);
            return err;
        }
    }
    return ERR_NOT_EMPTY;
}

static int check_vacant(struct env_disk *disk, const char *dir, unsigned level)
{
    struct vacancy v = {disk, dir, level};
    return env_exists(disk, dir) ? disk->ops->list(disk, dir, check_name, &v) : 0;
}

/* ---- directories that come and go at once ---- */

/* The length of the topmost part of path that is missing. */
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

/* Empty directories from path up to the one that ends at top_len; others stay. */
static void remove_up(struct env_disk *disk, const char *path, size_t top_len)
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

/* db_path while it is not in its place: the part that was missing has another name. */
struct aside {
    char *top;
    char *tmp;  /* top under its other name */
    char *deep; /* db_path under it */
};

static void aside_init(struct aside *a, const struct restore_place *p)
{
    struct buf text = BUF_INIT;
    a->top = mem_strndup(p->db_path, p->made_len);
    buf_printf(&text, "%s.restoring", a->top);
    a->tmp = mem_strdup(buf_cstr(&text));
    buf_append_cstr(&text, p->db_path + p->made_len);
    a->deep = mem_strdup(buf_cstr(&text));
    buf_deinit(&text);
}

static void aside_deinit(struct aside *a)
{
    mem_free(a->top);
    mem_free(a->tmp);
    mem_free(a->deep);
}

/* What stands under the other name, if it is ours: the reservation, be it half written, and empty
 * directories.  A database is larger. */
static void aside_remove(struct env_disk *disk, const struct aside *a)
{
    struct env_stat st;
    if (disk->ops->stat(disk, a->deep, &st) == 0 && !st.is_dir &&
        st.size <= SNAP_RESERVATION_BYTES_MAX) {
        (void)disk->ops->unlink(disk, a->deep);
    }
    remove_up(disk, a->deep, strlen(a->tmp));
}

/* A restore that was killed before its directory appeared. */
static void leftovers_remove(struct restore_place *p)
{
    struct aside a;
    p->made_len = missing_len(p->disk, p->db_path);
    aside_init(&a, p);
    aside_remove(p->disk, &a);
    aside_deinit(&a);
    p->made_len = 0;
}

int restore_place_check(struct restore_place *p, struct buf *reason)
{
    leftovers_remove(p);
    if (check_vacant(p->disk, p->data_dir, LEVEL_DATA) != 0) {
        buf_append_cstr(reason, "data-dir ");
        gotext_quote(reason, slice_cstr(p->data_dir));
        buf_append_cstr(reason, " not empty or could not be read");
        if (snap_is_reserved(p->disk, p->db_path)) {
            buf_append_cstr(reason, ": a restore into it has not come to its end; if none is "
                                    "running any more, remove what is in it and in the wal-dir, "
                                    "and restore again");
        }
        return ERR_NOT_EMPTY;
    }
    if (check_vacant(p->disk, p->wal_dir, LEVEL_LAST) != 0) {
        buf_append_cstr(reason, "wal-dir ");
        gotext_quote(reason, slice_cstr(p->wal_dir));
        buf_append_cstr(reason, " exists");
        return ERR_EXISTS;
    }
    return 0;
}

static int aside_make(struct env_disk *disk, const struct aside *a)
{
    int err = 0;
    if (strcmp(a->tmp, a->deep) != 0) {
        char *dir = env_path_dir(a->deep);
        err = disk->ops->mkdir(disk, a->tmp, DIR_MODE); /* must be new: else it is somebody's */
        err = err == 0 ? env_mkdir_all(disk, dir, DIR_MODE) : err;
        mem_free(dir);
    }
    err = err == 0 ? snap_reserve(disk, a->deep) : err;
    return err == 0 ? env_sync_parent(disk, a->deep) : err;
}

int restore_place_reserve(struct restore_place *p, struct buf *reason)
{
    struct aside a;
    struct env_disk *disk = p->disk;
    p->made_len = missing_len(disk, p->db_path);
    aside_init(&a, p);
    int err = aside_make(disk, &a);
    err = err == 0 ? disk->ops->rename(disk, a.tmp, a.top) : err;
    if (err != 0) {
        err = restore_place_fail(p, reason, err, "create", a.deep);
        aside_remove(disk, &a);
        p->made_len = 0;
    } else if ((err = env_sync_parent(disk, a.top)) != 0) {
        err = restore_place_fail(p, reason, err, "fsync", a.top); /* cleared by the caller */
    }
    aside_deinit(&a);
    return err;
}

/* ---- the rest ---- */

void restore_place_log_begin(struct restore_place *p)
{
    p->wal_made_len = env_exists(p->disk, p->wal_dir) ? 0 : missing_len(p->disk, p->wal_dir);
}

void restore_place_log_made(struct restore_place *p)
{
    p->has_log = true;
}

int restore_place_finish(struct restore_place *p, struct buf *reason)
{
    int err = p->disk->ops->rename(p->disk, p->new_path, p->db_path);
    if (err != 0) {
        return restore_place_fail(p, reason, err, "rename", p->new_path);
    }
    p->made_len = 0; /* whole from here on: nothing is taken back */
    p->wal_made_len = 0;
    p->has_log = false;
    err = env_sync_parent(p->disk, p->db_path);
    return err == 0 ? 0 : restore_place_fail(p, reason, err, "fsync", p->snap_dir);
}

static void unlink_free(struct env_disk *disk, char *path)
{
    (void)disk->ops->unlink(disk, path);
    mem_free(path);
}

void restore_place_clear(struct restore_place *p, raft_term term, raft_index index)
{
    struct env_disk *disk = p->disk;
    if (p->has_log) {
        unlink_free(disk, wal_first_path(p->wal_dir));
    }
    if (p->wal_made_len > 0) {
        remove_up(disk, p->wal_dir, p->wal_made_len);
    }
    if (p->made_len == 0) {
        return;
    }
    struct buf name = BUF_INIT;
    struct aside a;
    snap_name(&name, term, index);
    unlink_free(disk, env_path_join(p->snap_dir, buf_cstr(&name)));
    (void)disk->ops->unlink(disk, p->new_path);
    buf_deinit(&name);
    aside_init(&a, p);
    if (disk->ops->rename(disk, a.top, a.tmp) == 0) {
        aside_remove(disk, &a);
    }
    aside_deinit(&a);
}
