/* SPDX-License-Identifier: Apache-2.0
 *
 * utl/scratch: see the header.
 */
#include "utl/scratch.h"

#include <signal.h>

#include "os/os.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600 };
#define MARK "cairn-copy.lock"

static void on_signal(void *arg, int signo)
{
    scratch_close(arg);
    os_die_by_signal(signo);
}

static int mark_take(struct scratch *s, const char *path)
{
    struct env_disk *d = s->env->disk;
    int err = d->ops->open(d, path, ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE, FILE_MODE,
                           &s->mark);
    if (err != 0) {
        s->mark = NULL;
        return err;
    }
    err = s->mark->ops->lock(s->mark, ENV_LOCK_FLOCK_EX);
    if (err != 0) {
        s->mark->ops->close(s->mark);
        s->mark = NULL;
    }
    return err;
}

int scratch_open(struct scratch *s, struct env *env, const char *dir, struct buf *why)
{
    struct env_disk *disk = env->disk;
    *s = (struct scratch){.env = env, .dir = dir, .copy = env_path_join(dir, "copy")};
    char *mark = env_path_join(dir, MARK);
    int err = disk->ops->mkdir(disk, dir, DIR_MODE);
    if (err == ERR_EXISTS && !env_exists(disk, mark)) {
        buf_printf(why,
                   "%s is there already, and not from a command that was killed: give another "
                   "folder with --dir",
                   dir);
    } else {
        err = err == ERR_EXISTS ? 0 : err;
        err = err != 0 ? err : mark_take(s, mark);
        err = err != 0 ? err : env_remove_all(disk, s->copy);
        err = err != 0 ? err : disk->ops->mkdir(disk, s->copy, DIR_MODE);
        if (err == ERR_LOCKED) {
            buf_printf(why, "another command works in %s: give another folder with --dir", dir);
        } else if (err != 0) {
            buf_printf(why, "cannot make %s: %s", dir, disk->ops->last_text(disk));
        }
    }
    mem_free(mark);
    if (err == 0) { /* where they cannot be watched, the next run clears up */
        (void)!os_signal_watch(env, SIGINT, on_signal, s);
        (void)!os_signal_watch(env, SIGTERM, on_signal, s);
    }
    return err;
}

char *scratch_path(const struct scratch *s, const char *name)
{
    return env_path_join(s->copy, name);
}

void scratch_close(struct scratch *s)
{
    if (s->mark != NULL) { /* the lock goes last: until then nobody else is in there */
        struct env_disk *disk = s->env->disk;
        char *mark = env_path_join(s->dir, MARK);
        (void)env_remove_all(disk, s->copy);
        (void)disk->ops->unlink(disk, mark);
        (void)disk->ops->rmdir(disk, s->dir);
        s->mark->ops->close(s->mark);
        mem_free(mark);
        os_signal_unwatch(s->env, SIGINT);
        os_signal_unwatch(s->env, SIGTERM);
    }
    mem_free(s->copy);
    *s = (struct scratch){0};
}
