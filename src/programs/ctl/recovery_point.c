/* SPDX-License-Identifier: Apache-2.0
 *
 * Restores a recovery point to a temporary file and opens it.
 */
#include "ctl/recovery_point.h"

#include <inttypes.h>

#include "backup/fetch.h"
#include "base/err.h"
#include "base/error_text.h"
#include "base/gocompat.h"
#include "utl/kube.h"

enum { FOUND = 1 };

static void file_close(struct ctl_recovery_point *s)
{
    if (s->reader != NULL) {
        mvcc_offline_close(s->reader);
        s->reader = NULL;
    }
    if (s->tx != NULL) {
        bolt_close_readonly(s->tx);
        s->tx = NULL;
    }
}

void ctl_recovery_point_deinit(struct ctl_recovery_point *s)
{
    file_close(s);
    tmpdir_close(&s->dir);
    mem_free(s->file);
    s->file = NULL;
}

static int file_open(struct ctl_recovery_point *s, struct backup_cmd *b)
{
    struct buf cause = BUF_INIT;
    int err = bolt_open_readonly(b->env->disk, s->file, &cause, &s->tx);
    if (err != 0) {
        s->tx = NULL;
    } else {
        err = mvcc_offline_open(s->tx, &s->reader);
        s->reader = err == 0 ? s->reader : NULL;
    }
    if (err != 0) {
        buf_printf(b->error, "cannot read the restored database: %s", error_cstr(&cause, err));
        buf_deinit(&cause);
    }
    return err;
}

/* ---- --before-delete ---- */

static int on_version(void *arg, const struct backup_key_version *v)
{
    struct backup_key_version *last = arg;
    *last = *v;
    return v->rev.is_tombstone ? FOUND : 0;
}

static int find_deletion(struct ctl_recovery_point *s, struct backup_cmd *b, struct slice key)
{
    struct backup_key_version v;
    char time[BACKUP_RFC3339_BYTES];
    int err = backup_key_history(&b->fetch, b->timelines[b->chosen].timeline, key, on_version, &v,
                                 b->error);
    if (err == 0) {
        gocompat_quote(b->error, key);
        buf_append_cstr(b->error, " was not deleted in the period that this timeline covers. Check "
                                  "the key with `cairnctl backup log`");
        return ERR_NOT_FOUND;
    }
    if (err == FOUND) {
        s->revision = v.rev.main - 1;
        backup_time_rfc3339(v.time_s, time);
        buf_printf(b->out, "the key was deleted at revision %" PRId64 " (%s)\n", v.rev.main, time);
        err = 0;
    }
    return err;
}

/* Steps back through the key's versions. Returns ERR_AGAIN if it needs an older revision than this
 * file has. */
static int find_version_before_deletion(struct ctl_recovery_point *s, struct backup_cmd *b,
                                        struct slice key)
{
    while (s->revision >= mvcc_offline_compact_rev(s->reader)) {
        struct mvcc_offline_record r;
        int err = mvcc_offline_get(s->reader, key, s->revision, &r);
        if (err != 0) {
            gocompat_quote(b->error, key);
            buf_printf(b->error, err == ERR_NOT_FOUND ? " is already terminating in every version "
                                                        "that the backup contains. Use --to instead"
                                                      : ": cannot read the restored database");
            return err;
        }
        enum kube_state state = kube_state_of(r.kv.value);
        int64_t written = r.kv.mod_revision;
        mvcc_offline_release(&r);
        if (state == KUBE_ENCRYPTED) {
            buf_append_cstr(
                b->error,
                "cannot determine when the deletion began, because Kubernetes encrypts the values. "
                "Find an earlier revision with `cairnctl backup log` and pass it to --to");
            return ERR_UNSUPPORTED;
        }
        if (state != KUBE_TERMINATING) {
            return 0;
        }
        s->revision = written - 1;
    }
    return ERR_AGAIN;
}

static int open_before_delete(struct ctl_recovery_point *s, struct backup_cmd *b, struct slice key)
{
    int err = backup_cmd_choose_timeline(b);
    err = err != 0 ? err : find_deletion(s, b, key);
    b->fetch.has_history = true;
    while (err == 0) {
        struct backup_point point;
        const struct backup_target t = {.kind = BACKUP_TO_REVISION, .at = s->revision};
        err = backup_fetch_point(&b->fetch, b->timelines[b->chosen].timeline, t, s->file, &point,
                                 b->error);
        err = err != 0 ? err : file_open(s, b);
        err = err != 0 ? err : find_version_before_deletion(s, b, key);
        if (err != ERR_AGAIN) {
            return err;
        }
        file_close(s);
        err = b->env->disk->ops->unlink(b->env->disk, s->file);
    }
    return err;
}

int ctl_recovery_point_open(struct ctl_recovery_point *s, struct backup_cmd *b, const char *dir,
                            struct slice key)
{
    struct backup_point point;
    *s = (struct ctl_recovery_point){0};
    int err = tmpdir_open(&s->dir, b->env, dir, b->error);
    if (err != 0) {
        return err;
    }
    s->file = tmpdir_path(&s->dir, "point.db");
    b->fetch.overrides.no_auth = true; /* only keys are read, so unknown users do not matter */
    if (key.len > 0) {
        return open_before_delete(s, b, key);
    }
    err = backup_cmd_fetch_point(b, s->file, &point);
    s->revision = point.revision;
    return err != 0 ? err : file_open(s, b);
}
