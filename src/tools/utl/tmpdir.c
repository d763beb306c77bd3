/* SPDX-License-Identifier: Apache-2.0 */
#include "utl/tmpdir.h"

#include <signal.h>

#include "base/error_text.h"
#include "base/strv.h"
#include "os/os.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600 };
#define LOCK_NAME "cairn-copy.lock"
#define NAME_PREFIX "cairn-copy-"

static void on_signal(void *arg, int signo)
{
    tmpdir_close(arg);
    os_die_by_signal(signo);
}

static int directory_open(struct tmpdir *s)
{
    int err = os_private_dir_open(s->dir, &s->handle);
    if (err == 0) {
        s->copy = env_path_join(s->handle.path, "copy");
    }
    return err;
}

/* Unless the directory `is_new`, returns ERR_MISMATCH if it has no lock file. */
static int lock_acquire(struct tmpdir *s, bool is_new)
{
    struct env_disk *d = s->env->disk;
    struct env_file *file;
    char *path = env_path_join(s->handle.path, LOCK_NAME);
    unsigned flags = is_new ? ENV_OPEN_CREATE | ENV_OPEN_EXCL : 0;
    int err = d->ops->open(d, path, ENV_OPEN_READ | ENV_OPEN_WRITE | flags, FILE_MODE, &file);
    mem_free(path);
    if (err != 0) {
        return err == ERR_NOT_FOUND && !is_new ? ERR_MISMATCH : err;
    }
    err = file->ops->lock(file, ENV_LOCK_FLOCK_EX);
    if (err != 0) {
        file->ops->close(file);
        return err;
    }
    s->lock_file = file;
    return 0;
}

static void release(struct tmpdir *s)
{
    if (s->lock_file != NULL) { /* unlock last, so that no other command enters in the meantime */
        struct env_disk *disk = s->env->disk;
        char *lock_path = env_path_join(s->handle.path, LOCK_NAME);
        (void)env_remove_all(disk, s->copy);
        (void)disk->ops->unlink(disk, lock_path);
        (void)disk->ops->rmdir(disk, s->dir);
        s->lock_file->ops->close(s->lock_file);
        mem_free(lock_path);
    }
    os_private_dir_close(&s->handle);
    mem_free(s->copy);
    mem_free(s->dir);
    *s = (struct tmpdir){0};
}

/* A directory without `copy` may belong to a command that is about to lock it. */
static void leftovers_remove(struct env *env, const char *parent)
{
    struct strv names = {0};
    (void)env_list_names(env->disk, parent, &names);
    for (size_t i = 0; i < names.count; i++) {
        if (slice_has_prefix(slice_cstr(names.items[i]), SLICE_LIT(NAME_PREFIX))) {
            struct tmpdir old = {.env = env, .dir = env_path_join(parent, names.items[i])};
            if (directory_open(&old) == 0 && env_exists(env->disk, old.copy)) {
                (void)lock_acquire(&old, false);
            }
            release(&old);
        }
    }
    strv_deinit(&names);
}

/* /tmp is often in memory, and our container images have neither. */
static const char *default_parent(struct env_disk *disk)
{
    const char *parent = os_getenv("TMPDIR");
    if (parent != NULL && parent[0] != '\0') {
        return parent;
    }
    return env_exists(disk, "/var/tmp") ? "/var/tmp" : ".";
}

static int directory_create(struct tmpdir *s, const char *dir)
{
    struct env_disk *disk = s->env->disk;
    if (dir[0] != '\0') {
        s->dir = mem_strdup(dir);
        return disk->ops->mkdir(disk, dir, DIR_MODE);
    }
    leftovers_remove(s->env, default_parent(disk));
    s->dir = env_path_join(default_parent(disk), NAME_PREFIX "XXXXXX");
    return os_private_dir_create(s->dir);
}

static int prepare(struct tmpdir *s, const char *dir)
{
    struct env_disk *disk = s->env->disk;
    int err = directory_create(s, dir);
    bool is_new = err == 0;
    if (!is_new && err != ERR_EXISTS) {
        return err;
    }
    err = directory_open(s);
    if (err != 0) {
        return err;
    }
    err = lock_acquire(s, is_new);
    if (err != 0) {
        return err;
    }
    err = env_remove_all(disk, s->copy);
    if (err != 0) {
        return err;
    }
    return disk->ops->mkdir(disk, s->copy, DIR_MODE);
}

int tmpdir_open(struct tmpdir *s, struct env *env, const char *dir, struct buf *error)
{
    const char *advice = dir[0] != '\0' ? "Choose another path" : "Set TMPDIR to another directory";
    *s = (struct tmpdir){.env = env};
    int err = prepare(s, dir);
    if (err == ERR_MISMATCH) {
        return error_append(error, ERR_EXISTS,
                            "%s already exists and was not created by this command, or is not "
                            "private to your user. %s",
                            s->dir, advice);
    }
    if (err == ERR_LOCKED) {
        return error_append(error, err, "another command is using %s. %s", s->dir, advice);
    }
    if (err != 0) {
        buf_printf(error, "cannot create %s: ", s->dir);
        os_append_errno(error);
        return error_append(error, err, ". %s", advice);
    }
    /* If the handlers cannot be installed, the next run cleans up. */
    (void)!os_signal_watch(env, SIGINT, on_signal, s);
    (void)!os_signal_watch(env, SIGTERM, on_signal, s);
    return 0;
}

char *tmpdir_path(const struct tmpdir *s, const char *name)
{
    return env_path_join(s->copy, name);
}

void tmpdir_close(struct tmpdir *s)
{
    if (s->lock_file != NULL) {
        os_signal_unwatch(s->env, SIGINT);
        os_signal_unwatch(s->env, SIGTERM);
    }
    release(s);
}

void tmpdir_close_early(struct tmpdir *s)
{
    struct env *env = s->env;
    bool has_handlers = s->lock_file != NULL;
    release(s);
    if (has_handlers) {
        os_loop_run_for(env, 1);
        os_signal_unwatch(env, SIGINT);
        os_signal_unwatch(env, SIGTERM);
    }
}
