/* SPDX-License-Identifier: Apache-2.0
 *
 * wal/purge: the oldest segments leave the log: removed, or taken for a spare.
 *
 * Problem     A power cut that brought an older segment back without a newer one would leave a hole
 *             in the chain; and a purge and the making of a spare may run at the same time.
 * Design      Who wants a segment takes its lock, and syncs the directory before its name goes (the
 *             other one may have taken the one before it) and after.
 * Invariants  P1 the tail never goes, nor what stands behind a segment that somebody holds. P2 no
 *             byte of a segment changes while a power cut could bring its name back, nor while it has
 *             another name: a hard link is somebody's copy.
 * Thread      work lane, or the log's.
 */
#include "base/thread_role.h"
#include "base/log.h"
#include "base/strv.h"
#include "wal/internal.h"

struct listing {
    const char *dir;
    struct strv *paths;
};

static int listing_add(void *arg, const char *name)
{
    const struct listing *l = arg;
    struct wal_name parsed;
    if (wal_name_parse(name, &parsed)) {
        char *path = env_path_join(l->dir, name);
        strv_add(l->paths, slice_cstr(path));
        mem_free(path);
    }
    return 0;
}

/* *out_count: so many of the first of them are more than kept. */
static int list_surplus(struct env_disk *disk, const char *dir, unsigned max_segments,
                        struct strv *paths, size_t *out_count)
{
    struct listing l = {dir, paths};
    int err = max_segments == 0 ? 0 : disk->ops->list(disk, dir, listing_add, &l);
    *out_count = err == 0 && paths->count > max_segments ? paths->count - max_segments : 0;
    return err;
}

/* Its name becomes `to`, or none.  ERR_LOCKED: somebody still needs it. */
static int retire_segment(struct env_disk *disk, const char *dir, struct env_file *f,
                          const char *path, const char *to)
{
    int err = f->ops->lock(f, ENV_LOCK_OFD);
    err = err != 0 ? err : disk->ops->sync_dir(disk, dir);
    if (err == 0) {
        err = to != NULL ? disk->ops->rename(disk, path, to) : disk->ops->unlink(disk, path);
    }
    err = err != 0 ? err : disk->ops->sync_dir(disk, dir);
    if (err == 0) {
        log_info("purged", LOG_STR("path", path));
    }
    return err;
}

static int purge_one(struct env_disk *disk, const char *dir, const char *path)
{
    struct env_file *f;
    int err = disk->ops->open(disk, path, ENV_OPEN_WRITE | ENV_OPEN_BACKGROUND, 0600, &f);
    if (err == 0) {
        err = retire_segment(disk, dir, f, path, NULL);
        f->ops->close(f);
    }
    return err;
}

int wal_purge(struct env_disk *disk, const char *dir, unsigned max)
{
    struct strv paths = {0};
    size_t count;
    assert_thread(THREAD_WORKER | THREAD_WAL);
    int err = list_surplus(disk, dir, max, &paths, &count);
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = purge_one(disk, dir, paths.items[i]);
        if (err == ERR_LOCKED) {
            log_debug("failed to lock file", LOG_STR("path", paths.items[i]), LOG_ERR(err));
        }
        err = err == ERR_NOT_FOUND ? 0 : err; /* it is the spare now */
    }
    strv_deinit(&paths);
    return err == ERR_LOCKED ? 0 : err;
}

static struct env_file *claim_segment(struct env_disk *disk, const char *dir, const char *path,
                                      const char *to)
{
    struct env_stat st;
    struct env_file *f;
    if (disk->ops->open(disk, path, ENV_OPEN_READ | ENV_OPEN_WRITE, 0600, &f) != 0) {
        return NULL;
    }
    /* P2. Only now: as long as it has its name, somebody may still give it another. */
    if (retire_segment(disk, dir, f, path, to) != 0 || disk->ops->stat(disk, to, &st) != 0 ||
        st.is_aliased) {
        (void)disk->ops->unlink(disk, to);
        f->ops->close(f);
        return NULL;
    }
    return f;
}

struct env_file *wal_claim_oldest(struct env_disk *disk, const char *dir, unsigned max_segments,
                                  const char *to)
{
    struct strv paths = {0};
    size_t count;
    assert_thread(THREAD_WORKER | THREAD_WAL);
    bool has_one = list_surplus(disk, dir, max_segments, &paths, &count) == 0 && count > 0;
    struct env_file *f = has_one ? claim_segment(disk, dir, paths.items[0], to) : NULL;
    strv_deinit(&paths);
    return f;
}
