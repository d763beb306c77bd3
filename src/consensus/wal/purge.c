/* SPDX-License-Identifier: Apache-2.0
 *
 * Deletes or recycles the oldest WAL segments.
 *
 * A purge and a preallocation may run concurrently, so each locks a segment before taking it. The
 * directory is synced before and after each removal. Otherwise a power failure could restore an
 * older segment without a newer one and leave a gap.
 *
 * Invariants:
 * P1  The active segment is never removed, nor is any segment after a locked one.
 * P2  A segment is not modified while a power failure could restore its name, or while it has
 *     another hard link, which may be an administrator's copy.
 *
 * Thread: worker pool or WAL thread.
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

/* Lists all segments, oldest first. `*out_count` is how many exceed `max_segments`. */
static int list_surplus(struct env_disk *disk, const char *dir, unsigned max_segments,
                        struct strv *paths, size_t *out_count)
{
    struct listing l = {dir, paths};
    int err = max_segments == 0 ? 0 : disk->ops->list(disk, dir, listing_add, &l);
    *out_count = err == 0 && paths->count > max_segments ? paths->count - max_segments : 0;
    return err;
}

/* Durably renames the segment to `to`, or unlinks it if `to` is NULL. Returns ERR_LOCKED if it is
 * still in use. */
static int retire_segment(struct env_disk *disk, const char *dir, struct env_file *f,
                          const char *path, const char *to)
{
    int err = f->ops->lock(f, ENV_LOCK_OFD);
    if (err != 0) {
        return err;
    }
    err = disk->ops->sync_dir(disk, dir);
    if (err == 0) {
        err = to != NULL ? disk->ops->rename(disk, path, to) : disk->ops->unlink(disk, path);
    }
    if (err != 0) {
        return err;
    }
    err = disk->ops->sync_dir(disk, dir);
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
            log_debug("kept a WAL segment that is still in use", LOG_STR("path", paths.items[i]));
        }
        err = err == ERR_NOT_FOUND ? 0 : err; /* it was recycled concurrently */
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
    /* P2. Check for other links after the rename, because one could be created until then. */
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
