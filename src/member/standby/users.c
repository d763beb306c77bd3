/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies the source's users and roles.
 *
 * No method returns password hashes, so they come from a snapshot. It is downloaded only after
 * AuthStatus has shown a change, and only on a command or within --standby-snapshot-interval.
 * Until then, clients get no keys (S9).
 *
 * A source that was restored while the watch was down may have other users at the same auth revision.
 * The first `standby verify` after each start of the watch therefore copies them in any case.
 */
#include "auth/auth.h"
#include "backup/repository/change_log.h"
#include "core/db_access.h"
#include "standby/internal.h"

enum {
    INTERVAL_MS = 10000 /* etcd writes each AuthStatus to its log */,
    EXPORTED_BYTES_MAX = 16 << 20
};

void standby_users_set_stale(struct standby *s, bool is_stale)
{
    if (standby_is_running(s) && s->state.has_stale_users != is_stale) {
        s->service.withholds_keys = s->state.has_stale_users = is_stale;
        s->users.copy.due_ms = 0;
        service_on_auth_changed(node_parts(s->node)->service);
        standby_save(s);
    }
}

static void users_end(struct standby *s, const char *problem)
{
    s->users.stage = USERS_IDLE;
    s->users.has_downloaded = false;
    buf_deinit(&s->users.exported);
    standby_copy_end(s, &s->users.copy, problem);
}

static void check_start(struct standby *s)
{
    s->users.stage = USERS_CHECKING;
    standby_source_request(s, &s->users.status, SOURCE_AUTH_STATUS, NULL);
}

static void on_status(struct standby *s, const Etcdserverpb__AuthStatusResponse *r)
{
    struct users *u = &s->users;
    struct core *core = driver_core(s->driver);
    if (u->status.err != 0) {
        users_end(s, u->status.failure);
        return;
    }
    u->version = backup_auth_version(r->authrevision, r->enabled);
    bool is_same =
        u->version == backup_auth_version(core_auth_revision(core), core_auth_is_enabled(core));
    bool has_never_changed = core_auth_revision(core) == SCHEMA_AUTH_REVISION_FIRST;
    standby_users_set_stale(s, r->enabled && !is_same);
    if (is_same && (!u->copy.is_forced || u->is_proven || has_never_changed)) {
        users_end(s, NULL);
    } else if (standby_follow_is_off(s) || u->has_downloaded ||
               !(u->copy.is_forced || standby_download_is_allowed(s))) {
        users_end(s,
                  standby_follow_is_off(s)
                      ? "they have changed on the source"
                      : "they have changed on the source; `cairnctl standby verify` copies them");
    } else {
        standby_reason(u->copy.problem, "%s",
                       is_same ? "" : "they have changed, and are being copied");
        u->stage = USERS_DOWNLOADING;
        standby_download_start(s, NULL, false, !u->copy.is_forced);
    }
}

static int snapshot_read(struct standby *s, struct buf *error)
{
    struct users *u = &s->users;
    struct bolt_tx *tx;
    uint64_t version = 0;
    int err = bolt_open_readonly(s->env->disk, s->download.snapshot.path, NULL, &tx);
    if (err == 0) {
        err = backup_auth_version_read(tx, &version);
        if (err == 0) {
            err = auth_export(tx, &u->exported);
        }
        bolt_close_readonly(tx);
    }
    standby_download_remove(s);
    if (err == 0 && u->exported.len > EXPORTED_BYTES_MAX) {
        err = ERR_TOO_LARGE;
    }
    if (err != 0) {
        buf_printf(error, "cannot read them from the source's snapshot: %s", err_text(err));
    } else if (version < u->version) {
        buf_append_cstr(error, "a lagging member of the source sent its snapshot");
        err = ERR_AGAIN;
    }
    return err;
}

static void on_downloaded(struct standby *s)
{
    struct users *u = &s->users;
    if (s->download.err != 0) {
        users_end(s, s->download.failure);
    } else {
        u->stage = USERS_READING;
        standby_job_run(s, &u->job, snapshot_read);
    }
}

static void on_read(struct standby *s)
{
    struct users *u = &s->users;
    if (u->job.err != 0) {
        users_end(s, buf_cstr(&u->job.error));
    } else if (!s->follow.is_verified) { /* the source may be a restored one (S3) */
        users_end(s, "the connection to the source was lost");
    } else {
        u->stage = USERS_STORING;
        u->is_proven = u->has_downloaded = true;
        s->copies++;
        standby_propose(s, &u->entry, &(struct wire_standby){.users = buf_slice(&u->exported)});
    }
}

void standby_users_tick(struct standby *s)
{
    struct users *u = &s->users;
    /* A standby that waits for a reseed still serves its old data. A restored source's users
     * say nothing about that data. */
    bool may_ask =
        s->follow.is_verified || (standby_follow_is_off(s) && s->follow.stage != FOLLOW_ENDED);
    if (u->stage == USERS_IDLE && may_ask && standby_copy_begin(s, &u->copy, INTERVAL_MS)) {
        check_start(s);
    } else if (u->stage == USERS_CHECKING && u->status.call == NULL) {
        on_status(s, &u->status.as.auth);
    } else if (u->stage == USERS_DOWNLOADING && s->download.stage == DOWNLOAD_IDLE) {
        on_downloaded(s);
    } else if (u->stage == USERS_DOWNLOADING && standby_follow_is_off(s)) {
        standby_download_cancel(s);
    } else if (u->stage == USERS_READING && !u->job.is_busy) {
        on_read(s);
    } else if (u->stage == USERS_STORING && !u->entry.is_busy && u->entry.as.req.err != 0) {
        users_end(s, err_text(u->entry.as.req.err));
    } else if (u->stage == USERS_STORING && !u->entry.is_busy) {
        check_start(s); /* they may have changed during the download */
    }
}
