/* SPDX-License-Identifier: Apache-2.0
 *
 * File system helpers built on the disk interface: whole files, directory trees and paths.
 */
#include "env/env.h"

#include <string.h>

#include "base/bytes.h"
#include "base/strv.h"

enum { COPY_BYTES = 1 << 20 };

char *env_path_join(const char *a, const char *b)
{
    struct buf out = BUF_INIT;
    buf_append_cstr(&out, a);
    if (out.len > 0 && out.data[out.len - 1] != '/') {
        buf_append_byte(&out, '/');
    }
    buf_append_cstr(&out, b);
    return (char *)(uintptr_t)buf_cstr(&out);
}

char *env_path_dir(const char *path)
{
    size_t n = strlen(path);
    while (n > 1 && path[n - 1] == '/') {
        n--;
    }
    while (n > 0 && path[n - 1] != '/') {
        n--;
    }
    if (n == 0) {
        return mem_strdup(".");
    }
    while (n > 1 && path[n - 1] == '/') {
        n--;
    }
    return mem_strndup(path, n);
}

bool env_exists(struct env_disk *d, const char *path)
{
    struct env_stat st;
    return d->ops->stat(d, path, &st) == 0;
}

int env_mkdir_all(struct env_disk *d, const char *path, uint32_t mode)
{
    struct env_stat st;
    if (d->ops->stat(d, path, &st) == 0) {
        return st.is_dir ? 0 : ERR_NOT_DIR;
    }
    char *parent = env_path_dir(path);
    int err = 0;
    if (strcmp(parent, path) != 0) {
        err = env_mkdir_all(d, parent, mode);
    }
    if (err == 0) {
        err = d->ops->mkdir(d, path, mode);
        if (err == 0) {
            err = env_sync_parent(d, path);
        }
    }
    mem_free(parent);
    return err == ERR_EXISTS ? 0 : err;
}

int env_sync_parent(struct env_disk *d, const char *path)
{
    char *parent = env_path_dir(path);
    int err = d->ops->sync_dir(d, parent);
    mem_free(parent);
    return err == ERR_ACCESS ? 0 : err;
}

int env_sync_parent_of_copy(struct env_disk *d, const char *path)
{
    int err = env_sync_parent(d, path);
    return err == ERR_INVALID || err == ERR_UNSUPPORTED ? 0 : err;
}

int env_read_file(struct env_disk *d, const char *path, size_t max, struct buf *out)
{
    struct env_file *f;
    int err = d->ops->open(d, path, ENV_OPEN_READ, 0, &f);
    if (err != 0) {
        return err;
    }
    uint64_t size;
    err = f->ops->size(f, &size);
    if (err == 0 && size > max) {
        err = ERR_TOO_LARGE;
    }
    if (err == 0) {
        err = buf_try_reserve(out, (size_t)size);
    }
    size_t n = 0;
    if (err == 0) {
        err = f->ops->read_at(f, out->data + out->len, (size_t)size, 0, &n);
    }
    if (err == 0) {
        out->len += n;
    }
    f->ops->close(f);
    return err;
}

/* Never reuses an existing entry, which may be a link or have another owner or mode. */
static int create_new(struct env_disk *d, const char *path, uint32_t mode, struct env_file **out)
{
    const unsigned flags = ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL;
    int err = d->ops->open(d, path, flags, mode, out);
    if (err == ERR_EXISTS) {
        err = d->ops->unlink(d, path);
        if (err != 0) {
            return err;
        }
        err = d->ops->open(d, path, flags, mode, out);
    }
    return err;
}

int env_write_file(struct env_disk *d, const char *path, struct slice content, uint32_t mode)
{
    struct buf tmp = BUF_INIT;
    buf_printf(&tmp, "%s.tmp", path);
    struct env_file *f;
    int err = create_new(d, buf_cstr(&tmp), mode, &f);
    if (err != 0) {
        buf_deinit(&tmp);
        return err;
    }
    err = content.len == 0 ? 0 : f->ops->write_at(f, &content, 1, 0);
    if (err == 0) {
        err = f->ops->sync(f);
    }
    f->ops->close(f);
    if (err == 0) {
        err = d->ops->rename(d, buf_cstr(&tmp), path);
    }
    if (err == 0) {
        char *dir = env_path_dir(path);
        err = d->ops->sync_dir(d, dir);
        mem_free(dir);
    } else {
        (void)d->ops->unlink(d, buf_cstr(&tmp));
    }
    buf_deinit(&tmp);
    return err;
}

static int name_add(void *arg, const char *name)
{
    strv_add(arg, slice_cstr(name));
    return 0;
}

int env_list_names(struct env_disk *disk, const char *path, struct strv *out)
{
    return disk->ops->list(disk, path, name_add, out);
}

int env_remove_large(struct env_disk *disk, const char *path)
{
    struct env_file *f;
    bool is_open = disk->ops->open(disk, path, ENV_OPEN_WRITE | ENV_OPEN_BACKGROUND, 0, &f) == 0;
    int err = disk->ops->unlink(disk, path);
    if (is_open) {
        f->ops->close(f);
    }
    return err;
}

int env_remove_all(struct env_disk *disk, const char *path)
{
    struct strv names = {0};
    if (disk->ops->unlink(disk, path) == 0) {
        return 0;
    }
    int err = env_list_names(disk, path, &names);
    for (size_t i = 0; err == 0 && i < names.count; i++) {
        char *child = env_path_join(path, names.items[i]);
        err = env_remove_all(disk, child);
        mem_free(child);
    }
    strv_deinit(&names);
    if (err == 0) {
        err = disk->ops->rmdir(disk, path);
    }
    return err == ERR_NOT_FOUND ? 0 : err;
}

int env_file_copy(struct env_file *from, struct env_file *to, void (*on_bytes)(void *arg, size_t n),
                  void *arg)
{
    uint8_t *chunk = mem_alloc(COPY_BYTES);
    uint64_t size = 0;
    size_t n = 0;
    int err = from->ops->size(from, &size);
    if (err == 0) {
        err = to->ops->preallocate(to, size);
    }
    for (uint64_t at = 0; err == 0 && at < size; at += n) {
        err = from->ops->read_at(from, chunk, COPY_BYTES, at, &n);
        if (err == 0 && n == 0) {
            err = ERR_TRUNCATED;
        }
        const struct slice part = slice_make(chunk, n);
        /* The copy already reads as zeros in the unwritten part of a preallocated file. */
        if (err == 0 && !slice_is_zero(slice_make(chunk, n))) {
            err = to->ops->write_at(to, &part, 1, at);
        }
        if (err == 0 && on_bytes != NULL) {
            on_bytes(arg, n);
        }
    }
    mem_free(chunk);
    return err;
}

char *env_path_existing(struct env_disk *d, const char *path)
{
    char *found = mem_strdup(path);
    while (strlen(found) > 1 && !env_exists(d, found)) {
        char *parent = env_path_dir(found);
        mem_free(found);
        found = parent;
    }
    return found;
}
