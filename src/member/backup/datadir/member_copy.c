/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies the files of a stopped member, so that recovery can run on the copy and leave the original
 * unchanged.
 */
#include "base/gocompat.h"
#include "base/log.h"
#include "env/data_dir.h"
#include "backup/datadir/offline_member.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600, PROGRESS_MS = 2000 };

struct member_copy {
    struct env *env;
    offline_clone_fn *clone;
    struct buf *error;
    struct strv from; /* source paths; `to` has the destination at the same index */
    struct strv to;
    const char *from_dir; /* the directory being listed */
    const char *to_dir;
    uint64_t bytes;
    uint64_t done;
    uint64_t extra_bytes;
    uint64_t progress_log_ms;
    bool is_space_checked;
};

static int fail(struct member_copy *c, int err, const char *what, const char *path)
{
    buf_printf(c->error, "cannot %s %s: ", what, path);
    env_disk_error(c->env->disk, c->error);
    return err;
}

/* ---- selecting files ---- */

static bool has_suffix(const char *name, const char *suffix)
{
    size_t n = strlen(name), len = strlen(suffix);
    return n >= len && strcmp(name + n - len, suffix) == 0;
}

static int on_name(void *arg, const char *name)
{
    struct member_copy *c = arg;
    struct env_disk *disk = c->env->disk;
    struct env_stat st;
    bool is_wanted = strcmp(name, "db") == 0 || has_suffix(name, ".snap") ||
                     has_suffix(name, ".snap.db") || has_suffix(name, ".wal");
    if (!is_wanted) {
        return 0;
    }
    char *from = env_path_join(c->from_dir, name);
    char *to = env_path_join(c->to_dir, name);
    int err = disk->ops->stat(disk, from, &st);
    if (err != 0) {
        err = fail(c, err, "read", from);
    } else if (!st.is_dir) {
        strv_add(&c->from, slice_cstr(from));
        strv_add(&c->to, slice_cstr(to));
        c->bytes += st.size;
    }
    mem_free(from);
    mem_free(to);
    return err;
}

/* Adds the files of directory `from`, and creates the directory `to`. */
static int directory_add(struct member_copy *c, const char *from, const char *to)
{
    struct env_disk *disk = c->env->disk;
    c->from_dir = from;
    c->to_dir = to;
    int err = env_mkdir_all(disk, to, DIR_MODE);
    if (err != 0) {
        return fail(c, err, "create", to);
    }
    err = disk->ops->list(disk, from, on_name, c);
    return err != 0 && c->error->len == 0 ? fail(c, err, "read", from) : err;
}

/* ---- copying ---- */

static int free_space_check(struct member_copy *c, const char *path)
{
    uint64_t needed = c->bytes - c->done + c->extra_bytes;
    uint64_t free_bytes;
    struct env_disk *disk = c->env->disk;
    c->is_space_checked = true;
    if (disk->ops->free_space == NULL || disk->ops->free_space(disk, path, &free_bytes) != 0 ||
        free_bytes >= needed) {
        return 0; /* if the free space is unknown, a write fails later */
    }
    char *dir = env_path_dir(path);
    buf_append_cstr(c->error,
                    "not enough disk space: a temporary copy of the member's files needs ");
    gocompat_size(c->error, needed);
    buf_printf(c->error, " in %s, but only ", dir);
    gocompat_size(c->error, free_bytes);
    buf_append_cstr(c->error, " are free");
    mem_free(dir);
    return ERR_NO_SPACE;
}

static void on_bytes(void *arg, size_t n)
{
    struct member_copy *c = arg;
    uint64_t now = env_mono_ms(c->env);
    c->done += n;
    if (now - c->progress_log_ms >= PROGRESS_MS) {
        c->progress_log_ms = now;
        log_info("copying the member's files", LOG_U64("copied-bytes", c->done),
                 LOG_U64("total-bytes", c->bytes));
    }
}

static int bytes_copy(struct member_copy *c, struct env_file *from, struct env_file *to,
                      const char *path)
{
    uint64_t size;
    if (c->clone != NULL && c->clone(from, to) == 0) {
        int err = from->ops->size(from, &size);
        c->done += err == 0 ? size : 0;
        return err;
    }
    int err = c->is_space_checked ? 0 : free_space_check(c, path);
    if (err != 0) {
        return err;
    }
    return env_file_copy(from, to, on_bytes, c);
}

static int file_copy(struct member_copy *c, const char *from_path, const char *to_path)
{
    struct env_disk *disk = c->env->disk;
    struct env_file *from;
    struct env_file *to;
    int err = disk->ops->open(disk, from_path, ENV_OPEN_READ, 0, &from);
    if (err != 0) {
        return fail(c, err, "read", from_path);
    }
    err = disk->ops->open(disk, to_path,
                          ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL | ENV_OPEN_BACKGROUND,
                          FILE_MODE, &to);
    if (err == 0) {
        err = bytes_copy(c, from, to, to_path);
        to->ops->close(to);
    }
    from->ops->close(from);
    return err != 0 && c->error->len == 0 ? fail(c, err, "write", to_path) : err;
}

int offline_member_copy(struct env *env, const struct offline_member_dirs *from, const char *to,
                        uint64_t extra_bytes, offline_clone_fn *clone, struct buf *error)
{
    struct member_copy c = {.env = env,
                            .clone = clone,
                            .error = error,
                            .extra_bytes = extra_bytes,
                            .progress_log_ms = env_mono_ms(env)};
    char *snap = data_dir_path(from->data_dir, DATA_DIR_SNAP);
    char *wal = offline_member_wal_dir(from);
    char *to_snap = data_dir_path(to, DATA_DIR_SNAP);
    char *to_wal = data_dir_path(to, DATA_DIR_DEFAULT_WAL);
    int err = directory_add(&c, snap, to_snap);
    if (err == 0) {
        err = directory_add(&c, wal, to_wal);
    }
    for (size_t i = 0; err == 0 && i < c.from.count; i++) {
        err = file_copy(&c, c.from.items[i], c.to.items[i]);
    }
    strv_deinit(&c.from);
    strv_deinit(&c.to);
    mem_free(snap);
    mem_free(wal);
    mem_free(to_snap);
    mem_free(to_wal);
    return err;
}
