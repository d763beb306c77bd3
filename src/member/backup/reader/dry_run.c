/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the steps of `cairnctl restore` that read the repository, and discards the result.
 *
 * The target by time is after the newest base backup, so the cost does not grow with the
 * repository's age.
 *
 * Thread: as in backup/reader/fetch.h; the calls block.
 * See test/e2e/backup/backup_check_test.py.
 */
#include <inttypes.h>

#include "backup/reader/restored_cluster.h"
#include "backup/datadir/new_cluster.h"
#include "backup/repository/timeline.h"
#include "base/error_text.h"
#include "base/log.h"
#include "bolt/whole_file.h"

static int file_check(struct env_disk *disk, const char *path, struct buf *error)
{
    struct buf members = BUF_INIT;
    int err = restore_members_read(disk, path, &members, error);
    buf_deinit(&members);
    if (err != 0) {
        return err;
    }
    struct bolt_tx *tx;
    err = bolt_open_readonly(disk, path, error, &tx);
    if (err != 0) {
        return err;
    }
    err = bolt_check(tx, NULL, NULL);
    bolt_close_readonly(tx);
    if (err != 0) {
        return error_append(error, err, "the restored database is not intact: %s", err_text(err));
    }
    return 0;
}

/* Checks and removes the file of `point`. */
static int point_check(const struct backup_dry_run *d, const char *target,
                       const struct backup_point *point, struct buf *error)
{
    uint64_t bump;
    int err = file_check(d->fetch->disk, d->path, error);
    (void)env_remove_large(d->fetch->disk, d->path);
    if (err != 0) {
        return err;
    }
    err = backup_restored_bump(point, d->start_revision, &bump, error);
    if (err != 0) {
        return err;
    }
    buf_printf(d->report, "test restore to %s: revision %" PRId64 "\n", target, point->revision);
    return 0;
}

/* A healthy backup may lack a time, for example because the cluster was stopped. That is
 * ERR_CORRUPT if the search also met an invalid object before the verified base backup. A time that two
 * timelines cover (ERR_INVALID) fails the check, unless a later one remains to be tried. */
static int time_try(const struct backup_dry_run *d, int64_t from_s, int64_t to_s, struct buf *error)
{
    /* The last second of the change log may not be recorded yet. */
    const int64_t times_s[] = {from_s + (to_s - from_s) / 2, to_s - 1, from_s};
    for (size_t i = 0; i < ARRAY_LEN(times_s); i++) {
        const struct backup_target target = {BACKUP_TO_TIME, times_s[i]};
        struct backup_point point;
        char time[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339(target.at, time);
        size_t chosen;
        int err = backup_fetch_target(d->fetch, d->timelines, d->timeline_count, d->number, target,
                                      d->path, &chosen, &point, error);
        if (err == 0) {
            return point_check(d, time, &point, error);
        }
        bool can_skip =
            err == ERR_NOT_FOUND || err == ERR_CORRUPT || (err == ERR_INVALID && i == 0);
        if (!can_skip) {
            return error_append(error, err, " (in the test restore to %s)", time);
        }
        buf_printf(d->report, "test restore to %s: skipped, because %s\n", time, buf_cstr(error));
        buf_clear(error);
    }
    log_warn("no restore by time was tested; repeat the check after more uploads");
    return 0;
}

/* Takes the steps that need no decryption key. */
static int encrypted_try(const struct backup_dry_run *d, const struct backup_verify_result *v,
                         struct buf *error)
{
    const struct backup_point point = {.last_record = v->revision};
    const struct backup_target target = {BACKUP_TO_TIME, v->base_time_s};
    struct backup_list list;
    uint64_t bump;
    size_t chosen = d->chosen;
    const struct backup_target end = {BACKUP_TO_TIME, d->timelines[chosen].time_s};
    int err = d->number != 0 ? 0
                             : backup_timeline_for_target(d->timelines, d->timeline_count, end,
                                                          &chosen, error);
    if (err != 0) {
        return error_append(error, err, " (in the test restore to the newest time)");
    }
    err = backup_fetch_list(d->fetch, d->timelines[d->chosen].timeline, target, &list, error);
    if (err != 0) {
        return err;
    }
    backup_list_deinit(&list);
    return backup_restored_bump(&point, d->start_revision, &bump, error);
}

int backup_dry_run(const struct backup_dry_run *d, const struct backup_verify_result *v,
                   struct buf *error)
{
    ensure(v->outcome != BACKUP_DIFFERS);
    if (v->outcome == BACKUP_INTACT) {
        return encrypted_try(d, v, error);
    }
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    struct backup_point point;
    int err = backup_fetch_point(d->fetch, d->timelines[d->chosen].timeline, latest, d->path,
                                 &point, error);
    if (err != 0) {
        return err;
    }
    err = point_check(d, "latest", &point, error);
    if (err != 0) {
        return err;
    }
    return time_try(d, v->base_time_s, point.time_s, error);
}
