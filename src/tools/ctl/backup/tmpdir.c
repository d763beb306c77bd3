/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/backup/tmpdir.h"

#include <signal.h>

#include "os/os.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600 };
#define LOCK_NAME "cairn-copy.lock"

static void on_signal(void *arg, int signo)
{
    tmpdir_close(arg);
    os_die_by_signal(signo);
}

static int lock_acquire(struct tmpdir *s, const char *path)
{
    struct env_disk *d = s->env->disk;
    int err = d->ops->open(d, path, ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE, FILE_MODE,
                           &s->lock_file);
    if (err != 0) {
        s->lock_file = NULL;
        return err;
    }
    err = s->lock_file->ops->lock(s->lock_file, ENV_LOCK_FLOCK_EX);
    if (err != 0) {
        s->lock_file->ops->close(s->lock_file);
        s->lock_file = NULL;
    }
    return err;
}

int tmpdir_open(struct tmpdir *s, struct env *env, const char *dir, struct buf *error)
{
    struct env_disk *disk = env->disk;
    *s = (struct tmpdir){.env = env, .dir = dir, .copy = env_path_join(dir, "copy")};
    char *lock_path = env_path_join(dir, LOCK_NAME);
    int err = disk->ops->mkdir(disk, dir, DIR_MODE);
    if (err == ERR_EXISTS && !env_exists(disk, lock_path)) {
        buf_printf(error,
                   "%s already exists and was not created by this command. Choose another "
                   "directory with --dir",
                   dir);
    } else {
        err = err == ERR_EXISTS ? 0 : err;
        if (err == 0) {
            err = lock_acquire(s, lock_path);
        }
        if (err == 0) {
            err = env_remove_all(disk, s->copy);
        }
        if (err == 0) {
            err = disk->ops->mkdir(disk, s->copy, DIR_MODE);
        }
        if (err == ERR_LOCKED) {
            buf_printf(error, "another command is using %s. Choose another directory with --dir",
                       dir);
        } else if (err != 0) {
            buf_printf(error, "cannot create %s: ", dir);
            env_disk_error(disk, error);
        }
    }
    mem_free(lock_path);
    if (err != 0) {
        return err;
    }
    /* If the handlers cannot be installed, the next run cleans up. */
    (void)!os_signal_watch(env, SIGINT, on_signal, s);
    (void)!os_signal_watch(env, SIGTERM, on_signal, s);
    return err;
}

char *tmpdir_path(const struct tmpdir *s, const char *name)
{
    return env_path_join(s->copy, name);
}

void tmpdir_close(struct tmpdir *s)
{
    if (s->lock_file != NULL) { /* unlock last, so that no other command enters in the meantime */
        struct env_disk *disk = s->env->disk;
        char *lock_path = env_path_join(s->dir, LOCK_NAME);
        (void)env_remove_all(disk, s->copy);
        (void)disk->ops->unlink(disk, lock_path);
        (void)disk->ops->rmdir(disk, s->dir);
        s->lock_file->ops->close(s->lock_file);
        mem_free(lock_path);
        os_signal_unwatch(s->env, SIGINT);
        os_signal_unwatch(s->env, SIGTERM);
    }
    mem_free(s->copy);
    *s = (struct tmpdir){0};
}
