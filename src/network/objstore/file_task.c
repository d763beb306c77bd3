/* SPDX-License-Identifier: Apache-2.0
 *
 * Put, get and remove for the file:// store; see file_task.h.
 */
#include "objstore/file_task.h"

#include <inttypes.h>

#include "objstore/internal.h"

enum { FILE_MODE = 0600, DIR_MODE = 0700 };

/* ---- errors ---- */

struct advice {
    int disk_err;
    int err;
    const char *text;
};

static const struct advice advice_table[] = {
    {ERR_NO_SPACE, ERR_NO_SPACE, "free space in the repository, or shorten --backup-retention"},
    {ERR_ACCESS, ERR_ACCESS,
     "this user needs read and write access (under systemd, add the directory to ReadWritePaths=); "
     "members with different uids need a common group that owns the directory, with mode 2770"},
    {ERR_NET, ERR_NET, "check the file server, then mount the file system again"},
    {ERR_TIMED_OUT, ERR_NET, "check the file server"},
    {ERR_REFUSED, ERR_NET, "check the file server"},
    {ERR_CLOSED, ERR_NET, "check the file server"},
};

int file_task_fail(struct file_task *t, int err, const char *action, const char *name)
{
    struct env_disk *disk = t->env->disk;
    int kind = err_is_network(err) ? ERR_NET : err;
    struct advice a = {err, ERR_IO, "check the file system, its mount and the kernel log"};
    for (size_t i = 0; i < ARRAY_LEN(advice_table); i++) {
        a = advice_table[i].disk_err == kind ? advice_table[i] : a;
    }
    struct buf cause = BUF_INIT;
    env_disk_error(disk, &cause);
    err = objstore_result_fail(&t->result, a.err, "%s: cannot %s %s: %s; %s", t->url, action,
                               name[0] == '\0' ? "the directory" : name, buf_cstr(&cause), a.text);
    buf_deinit(&cause);
    return err;
}

int file_task_root_check(struct file_task *t)
{
    struct env_stat st;
    int err = t->env->disk->ops->stat(t->env->disk, t->root, &st);
    if (err == ERR_NOT_FOUND || (err == 0 && !st.is_dir)) {
        return objstore_result_fail(&t->result, ERR_NET,
                                    "%s: directory %s does not exist; mount the file system, or "
                                    "create the directory for a new repository",
                                    t->url, t->root);
    }
    return err == 0 ? 0 : file_task_fail(t, err, "open", "");
}

/* ---- paths ---- */

const char *file_task_path(const struct file_task *t, const char *name, struct buf *out)
{
    buf_clear(out);
    buf_append_cstr(out, t->root);
    if (name[0] != '\0') {
        buf_printf(out, "/%s", name);
    }
    return buf_cstr(out);
}

int file_task_stat(const struct file_task *t, const char *path, struct env_stat *out)
{
    struct env_disk *disk = t->env->disk;
    struct env_file *f;
    int err = disk->ops->stat(disk, path, out);
    if (err != ERR_NOT_FOUND && err != ERR_INVALID) { /* ERR_INVALID: a symbolic link loop */
        return err;
    }
    /* This open does not follow a link, so it distinguishes a broken link from a missing name. */
    err = disk->ops->open(disk, path, ENV_OPEN_READ | ENV_OPEN_REGULAR, 0, &f);
    if (err == ERR_INVALID) {
        *out = (struct env_stat){.is_link = true};
        return 0;
    }
    if (err == 0) {
        f->ops->close(f);
    }
    return err == ERR_NOT_FOUND ? err : disk->ops->stat(disk, path, out); /* created meanwhile */
}

int file_task_link_check(struct file_task *t)
{
    struct buf path = BUF_INIT;
    struct env_stat st;
    int err = 0;
    for (size_t len = 1; err == 0 && t->name[len - 1] != '\0'; len++) {
        if (t->name[len] == '/' || t->name[len] == '\0') {
            buf_clear(&path);
            buf_printf(&path, "%s/%.*s", t->root, (int)len, t->name);
            if (file_task_stat(t, buf_cstr(&path), &st) != 0) {
                break; /* the operation itself reports it */
            }
            err = !st.is_link
                      ? 0
                      : objstore_result_fail(&t->result, ERR_IO,
                                             "%s: %.*s is a symbolic link, and links inside a "
                                             "repository are not followed; move its target "
                                             "there instead",
                                             t->url, (int)len, t->name);
        }
    }
    buf_deinit(&path);
    return err;
}

/* Best effort: on SMB the mount options decide.  A member that lacks access reports that itself. */
static void grant_group_access(const struct file_task *t, const char *path)
{
    struct env_disk *disk = t->env->disk;
    if (disk->ops->inherit_group != NULL) {
        (void)disk->ops->inherit_group(disk, path, t->root);
    }
}

/* Existing directories too: the root's permissions may have changed since they were created. */
static void dirs_grant_group_access(const struct file_task *t)
{
    struct buf path = BUF_INIT;
    for (const char *at = t->name; (at = strchr(at, '/')) != NULL; at++) {
        buf_clear(&path);
        buf_printf(&path, "%s/%.*s", t->root, (int)(at - t->name), t->name);
        grant_group_access(t, buf_cstr(&path));
    }
    buf_deinit(&path);
}

/* Creates the parent directories of t->name below the root. */
static int dirs_create(struct file_task *t)
{
    struct env_disk *disk = t->env->disk;
    int err = file_task_root_check(t);
    struct buf path = BUF_INIT;
    for (const char *at = t->name; err == 0 && (at = strchr(at, '/')) != NULL; at++) {
        buf_clear(&path);
        buf_printf(&path, "%s/%.*s", t->root, (int)(at - t->name), t->name);
        err = disk->ops->mkdir(disk, buf_cstr(&path), DIR_MODE);
        if (err == 0) {
            grant_group_access(
                t, buf_cstr(&path)); /* first, so that the next level inherits the group */
            err = env_sync_parent_of_copy(disk, buf_cstr(&path));
        }
        err = err == 0 || err == ERR_EXISTS
                  ? 0
                  : file_task_fail(t, err, "create the directory for", t->name);
    }
    buf_deinit(&path);
    return err;
}

/* ---- put ---- */

static int file_write(struct file_task *t, const char *path, struct slice body)
{
    struct env_disk *disk = t->env->disk;
    struct env_file *f;
    int err = disk->ops->open(
        disk, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL | ENV_OPEN_BACKGROUND,
        FILE_MODE, &f);
    if (err != 0) {
        return err;
    }
    grant_group_access(t, path);
    err = body.len == 0 ? 0 : f->ops->write_at(f, &body, 1, 0);
    if (err == 0) {
        err = f->ops->sync(f);
    }
    f->ops->close(f);
    return err;
}

/* Renames the file into place and syncs the directory. If the sync fails, removes the file again,
 * so that a retry does not find a name that is not durable. */
static int file_publish(struct file_task *t, const char *tmp, const char *path)
{
    struct env_disk *disk = t->env->disk;
    struct env_stat st;
    /* Another member may have stored this name while the file was being synced. */
    int err =
        disk->ops->stat(disk, path, &st) == 0 ? ERR_EXISTS : disk->ops->rename(disk, tmp, path);
    if (err != 0) {
        return err;
    }
    err = env_sync_parent_of_copy(disk, path);
    if (err != 0) {
        (void)disk->ops->unlink(disk, path);
    }
    return err;
}

static int put_as(struct file_task *t, const char *tmp, const char *path)
{
    struct env_disk *disk = t->env->disk;
    dirs_grant_group_access(t);
    int err = file_write(t, tmp, rcbuf_slice(t->body));
    if (err == ERR_NOT_FOUND) {
        err = dirs_create(t);
        if (err != 0) {
            return err;
        }
        err = file_write(t, tmp, rcbuf_slice(t->body));
    }
    if (err == 0 && !atomic_load(&t->is_abandoned)) {
        err = file_publish(t, tmp, path);
    }
    if (err == ERR_EXISTS) {
        (void)objstore_result_fail(&t->result, err, "%s: %s already exists", t->url, t->name);
    } else if (err != 0) {
        err = file_task_fail(t, err, "write", t->name);
    }
    (void)disk->ops->unlink(disk, tmp); /* already renamed on success */
    return err;
}

/* As on S3, a caller without write access gets that error, not ERR_EXISTS.  Members rely on it to
 * test their access. */
static void put_existing(struct file_task *t, const char *tmp, const char *path, bool is_dir)
{
    struct env_disk *disk = t->env->disk;
    struct env_stat st;
    int err = is_dir ? 0 : file_write(t, tmp, SLICE_NULL);
    if (is_dir) {
        (void)objstore_result_fail(&t->result, ERR_IO, "%s: cannot write %s: it is a directory",
                                   t->url, t->name);
    } else if (err != 0) {
        (void)file_task_fail(t, err, "write", t->name);
    } else {
        (void)objstore_result_fail(&t->result, ERR_EXISTS, "%s: %s already exists", t->url,
                                   t->name);
        t->result.server_time_ms = disk->ops->stat(disk, tmp, &st) == 0 ? st.mtime_ms : 0;
    }
    (void)disk->ops->unlink(disk, tmp);
    (void)env_sync_parent(disk, path); /* an earlier put may have ended before this step */
}

void file_task_put(struct file_task *t)
{
    struct env_disk *disk = t->env->disk;
    struct buf path = BUF_INIT, tmp = BUF_INIT;
    (void)file_task_path(t, t->name, &path);
    char *dir = env_path_dir(buf_cstr(&path));
    buf_printf(&tmp, "%s/.%016" PRIx64 ".tmp", dir, t->temp_id);
    struct env_stat st;
    if (disk->ops->stat(disk, buf_cstr(&path), &st) == 0) {
        put_existing(t, buf_cstr(&tmp), buf_cstr(&path), st.is_dir);
    } else if (put_as(t, buf_cstr(&tmp), buf_cstr(&path)) == 0 &&
               disk->ops->stat(disk, buf_cstr(&path), &st) == 0) {
        t->result.server_time_ms = st.mtime_ms;
    }
    mem_free(dir);
    buf_deinit(&path);
    buf_deinit(&tmp);
}

/* ---- get, remove ---- */

static int file_read(struct file_task *t, struct env_file *f)
{
    uint64_t size;
    int err = f->ops->size(f, &size);
    if (err != 0) {
        return file_task_fail(t, err, "read", t->name);
    }
    if (size > LIMIT_OBJECT_BYTES) {
        return objstore_result_fail(&t->result, ERR_TOO_LARGE,
                                    "%s: %s has %" PRIu64
                                    " bytes, which exceeds the object size limit of %u",
                                    t->url, t->name, size, LIMIT_OBJECT_BYTES);
    }
    struct rcbuf *bytes = rcbuf_try_create((size_t)size);
    if (bytes == NULL) {
        return objstore_result_fail(&t->result, ERR_IO,
                                    "%s: cannot allocate %" PRIu64 " bytes to read %s", t->url,
                                    size, t->name);
    }
    err = f->ops->read_at(f, bytes->data, (size_t)size, 0, &bytes->len);
    if (err != 0) {
        rcbuf_unref(bytes);
        return file_task_fail(t, err, "read", t->name);
    }
    t->result.bytes = bytes;
    return 0;
}

void file_task_get(struct file_task *t)
{
    struct env_disk *disk = t->env->disk;
    struct buf path = BUF_INIT;
    struct env_file *f;
    int err = disk->ops->open(disk, file_task_path(t, t->name, &path),
                              ENV_OPEN_READ | ENV_OPEN_REGULAR, 0, &f);
    if (err == 0) {
        (void)file_read(t, f);
        f->ops->close(f);
    } else if (err != ERR_NOT_FOUND) {
        (void)file_task_fail(t, err, "read", t->name);
    } else if (file_task_root_check(t) == 0) {
        (void)objstore_result_fail(&t->result, ERR_NOT_FOUND, "%s: %s does not exist", t->url,
                                   t->name);
    }
    buf_deinit(&path);
}

/* Removes empty parent directories, stopping at the root or the first non-empty one. */
static void dirs_prune(struct file_task *t, const char *path)
{
    struct env_disk *disk = t->env->disk;
    char *dir = env_path_dir(path);
    while (strlen(dir) > strlen(t->root) && disk->ops->rmdir(disk, dir) == 0) {
        char *parent = env_path_dir(dir);
        mem_free(dir);
        dir = parent;
    }
    mem_free(dir);
}

void file_task_remove(struct file_task *t)
{
    struct env_disk *disk = t->env->disk;
    struct buf path = BUF_INIT;
    int err = disk->ops->unlink(disk, file_task_path(t, t->name, &path));
    if (err == 0) {
        err = env_sync_parent_of_copy(disk, buf_cstr(&path));
        dirs_prune(t, buf_cstr(&path));
    }
    if (err == ERR_NOT_FOUND) {
        (void)file_task_root_check(t);
    } else if (err != 0) {
        (void)file_task_fail(t, err, "remove", t->name);
    }
    buf_deinit(&path);
}
