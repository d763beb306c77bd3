/* SPDX-License-Identifier: Apache-2.0
 *
 * Restores a recovery point to a temporary file and opens it.
 */
#include "ctl/backup/recovery_point.h"

#include <inttypes.h>

#include "backup/reader/fetch.h"
#include "base/err.h"
#include "base/error_text.h"
#include "base/gocompat.h"
#include "kube/state.h"
#include "wire/kv.h"

enum { FOUND = 1 };

/* Deletions under a prefix that are at most this far apart may belong to the same mistake. */
enum { SERIES_GAP_S = 60 };

/* ---- --before-delete KEY ---- */

static int on_version(void *arg, const struct backup_key_version *v)
{
    struct backup_key_version *last = arg;
    *last = *v;
    return v->rev.is_tombstone ? FOUND : 0;
}

/* The older base backups are named, not searched: a mistyped key would download all of them. */
static int fail_not_deleted(struct backup_cmd *b, struct backup_key_query query)
{
    const struct backup_timeline_info *chosen = &b->timelines[b->chosen];
    bool is_namespace = !cli_is_changed(b->ctx, "before-delete");
    buf_append_cstr(b->error, query.is_prefix ? "the prefix " : "the key ");
    gocompat_quote(b->error, query.key);
    buf_append_cstr(b->error, " was not deleted ");
    backup_cmd_describe_log_start(b, b->error);
    buf_append_cstr(b->error, ". Check the name");
    if (!query.is_prefix && !is_namespace) {
        buf_append_cstr(b->error, ". If it is a prefix, pass it to --prefix as well");
    }
    if (chosen->has_origin && chosen->origin.parent.number != 0) {
        buf_printf(b->error, ". To search the previous timeline, add --timeline %" PRIu32,
                   chosen->origin.parent.number);
    }
    if (b->log_start.older_count > 0) {
        buf_printf(
            b->error,
            ".\nIf it was deleted earlier, a base backup may hold it. %s the newest of these that "
            "precedes the deletion:\n",
            is_namespace
                ? "Add"
                : "Select the keys with --prefix or --match, and replace --before-delete with");
        backup_cmd_describe_older_bases(b, b->error);
    }
    return ERR_NOT_FOUND;
}

static int find_deletion(struct source *s, struct backup_cmd *b, struct slice key)
{
    struct backup_key_version v;
    char time[BACKUP_RFC3339_BYTES];
    const struct backup_key_query query = {.key = key};
    int err = backup_cmd_key_history(b, &query, on_version, &v);
    if (err == 0) {
        return fail_not_deleted(b, query);
    }
    if (err == FOUND) {
        s->revision = v.rev.main - 1;
        backup_time_rfc3339(v.time_s, time);
        gocompat_quote(b->out, key);
        buf_printf(b->out, " was deleted at revision %" PRId64 " (%s)\n", v.rev.main, time);
        err = 0;
    }
    return err;
}

int ctl_recovery_point_before_terminating(struct source *s, struct slice key, struct buf *error)
{
    while (s->revision >= mvcc_offline_compact_rev(s->reader)) {
        struct mvcc_offline_record r;
        int err = mvcc_offline_get(s->reader, key, s->revision, &r);
        if (err != 0) {
            gocompat_quote(error, key);
            buf_printf(error, err == ERR_NOT_FOUND ? " is already terminating in every version "
                                                     "that the source contains. Use --to instead"
                                                   : ": cannot read the restored database");
            return err;
        }
        enum kube_state state = kube_state_of(r.kv.value);
        int64_t written = r.kv.mod_revision;
        mvcc_offline_release(&r);
        if (state >= KUBE_ENCRYPTED) {
            buf_append_cstr(
                error,
                "cannot determine when the deletion began, because Kubernetes encrypts the values "
                "or stores them as CBOR. "
                "Find an earlier revision with `cairnctl backup log` or `get --rev`, and pass it "
                "to --to");
            return ERR_UNSUPPORTED;
        }
        if (state != KUBE_TERMINATING) {
            return 0;
        }
        s->revision = written - 1;
    }
    return ERR_AGAIN;
}

static int open_revision(struct source *s, struct backup_cmd *b)
{
    struct backup_point point;
    const struct backup_target t = {.kind = BACKUP_TO_REVISION, .at = s->revision};
    int err = backup_fetch_point(&b->fetch, b->timelines[b->chosen].timeline, t, s->file, &point,
                                 b->error);
    if (err != 0) {
        return err;
    }
    return source_reader_open(s, b->env->disk, "the backup", b->error);
}

static int open_before_delete(struct source *s, struct backup_cmd *b, struct slice key)
{
    int err = find_deletion(s, b, key);
    b->fetch.has_history = true;
    while (err == 0) {
        err = open_revision(s, b);
        if (err == 0) {
            err = ctl_recovery_point_before_terminating(s, key, b->error);
        }
        if (err != ERR_AGAIN) {
            return err;
        }
        source_reader_close(s);
        err = b->env->disk->ops->unlink(b->env->disk, s->file);
    }
    return err;
}

/* ---- --before-delete PREFIX ---- */

/* The newest deletion under a prefix, and those that lead up to it. */
struct series {
    struct backup_key_query query;
    int64_t first_revision;
    int64_t first_s;
    int64_t last_revision;
    int64_t last_s;
    size_t count;      /* deleted keys */
    size_t last_count; /* of those, in last_revision */
};

static bool is_terminating(const struct backup_key_version *v)
{
    struct wire_kv kv;
    return wire_kv_decode(v->record, &kv) == 0 && kube_state_of(kv.value) == KUBE_TERMINATING;
}

static int on_prefix_version(void *arg, const struct backup_key_version *v)
{
    struct series *d = arg;
    if (v->time_s < d->query.since_s) {
        return FOUND;
    }
    /* Kubernetes begins a graceful deletion by writing a deletionTimestamp. */
    if (!v->rev.is_tombstone && (d->count == 0 || !is_terminating(v))) {
        return 0;
    }
    if (d->count == 0) {
        d->last_revision = v->rev.main;
        d->last_s = v->time_s;
    }
    d->first_revision = v->rev.main;
    d->first_s = v->time_s;
    d->count += v->rev.is_tombstone;
    d->last_count += v->rev.is_tombstone && v->rev.main == d->last_revision;
    d->query.since_s = v->time_s - SERIES_GAP_S;
    return 0;
}

static int fail_series(struct backup_cmd *b, const struct series *d)
{
    char first[BACKUP_RFC3339_BYTES], last[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(d->first_s, first);
    backup_time_rfc3339(d->last_s, last);
    buf_append_cstr(b->error, "the keys with the prefix ");
    gocompat_quote(b->error, d->query.key);
    buf_printf(b->error,
               " were deleted in several steps, from %s to %s. Select them with --prefix or "
               "--match, and replace --before-delete with one of:\n"
               "  --to %" PRId64 "  before the first step (%zu deleted since)\n"
               "  --to %" PRId64 "  before the last step (%zu deleted since)\n"
               "`cairnctl backup log` lists the steps",
               first, last, d->first_revision - 1, d->count, d->last_revision - 1, d->last_count);
    return ERR_INVALID;
}

static int open_before_prefix_delete(struct source *s, struct backup_cmd *b,
                                     struct backup_key_query query)
{
    struct series d = {.query = query};
    char time[BACKUP_RFC3339_BYTES];
    int err = backup_cmd_key_history(b, &d.query, on_prefix_version, &d);
    if (err != 0 && err != FOUND) {
        return err;
    }
    if (d.count == 0) {
        return fail_not_deleted(b, query);
    }
    if (d.first_revision != d.last_revision) {
        return fail_series(b, &d);
    }
    backup_time_rfc3339(d.last_s, time);
    buf_printf(b->out,
               "the newest deletion under this prefix removed %zu %s at revision %" PRId64
               " (%s)\nto undo an earlier one, find it with `cairnctl backup log` and use --to\n",
               d.count, d.count == 1 ? "key" : "keys", d.last_revision, time);
    s->revision = d.last_revision - 1;
    return open_revision(s, b);
}

static int directory_open(struct source *s, struct backup_cmd *b, const char *dir)
{
    *s = (struct source){.verification = "checksums verified"};
    int err = tmpdir_open(&s->dir, b->env, dir, b->error);
    s->file = err == 0 ? tmpdir_path(&s->dir, "point.db") : NULL;
    b->fetch.overrides.no_auth = true; /* only keys are read, so unknown users do not matter */
    return err;
}

int ctl_recovery_point_open_at(struct source *s, struct backup_cmd *b, const char *dir,
                               int64_t revision)
{
    int err = directory_open(s, b, dir);
    s->revision = revision;
    if (err != 0) {
        return err;
    }
    return open_revision(s, b);
}

int ctl_recovery_point_open(struct source *s, struct backup_cmd *b, const char *dir,
                            struct backup_key_query deleted)
{
    struct backup_point point;
    int err = directory_open(s, b, dir);
    if (err != 0) {
        return err;
    }
    if (deleted.key.len > 0) {
        return deleted.is_prefix ? open_before_prefix_delete(s, b, deleted)
                                 : open_before_delete(s, b, deleted.key);
    }
    err = backup_cmd_fetch_point(b, s->file, &point);
    s->revision = point.revision;
    if (err != 0) {
        return err;
    }
    return source_reader_open(s, b->env->disk, "the backup", b->error);
}
