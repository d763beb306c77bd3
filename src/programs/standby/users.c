/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies the source's users and roles.
 *
 * No method returns password hashes, so they come from a snapshot. It is downloaded only after
 * AuthStatus has shown a change, and the pause between downloads grows with its size.
 *
 * A source that was restored while the watch was down may have other users at the same auth revision.
 * The first verification after each start of the watch therefore copies them in any case.
 */
#include "auth/auth.h"
#include "backup/repository/change_log.h"
#include "core/db_access.h"
#include "standby/internal.h"

enum { STATUS_ENABLED = 2, STATUS_REVISION = 3, EXPORTED_BYTES_MAX = 16 << 20 };
enum { PAUSE_BYTES_PER_MS = 2000, PAUSE_MAX_MS = 600000 };

static void users_end(struct standby *s, const char *problem)
{
    s->users.stage = USERS_IDLE;
    buf_deinit(&s->users.exported);
    copy_end(s, &s->users.copy, problem);
}

static void on_status(struct standby *s)
{
    struct users *u = &s->users;
    struct core *core = driver_core(s->driver);
    u->version = backup_auth_version(source_number(&u->status, STATUS_REVISION),
                                     source_number(&u->status, STATUS_ENABLED) != 0);
    bool is_same =
        u->version == backup_auth_version(core_auth_revision(core), core_auth_is_enabled(core));
    bool has_never_changed = core_auth_revision(core) == SCHEMA_AUTH_REVISION_FIRST;
    if (u->status.failure[0] != '\0') {
        users_end(s, u->status.failure);
    } else if (is_same && (!u->copy.is_forced || u->is_proven || has_never_changed)) {
        users_end(s, NULL);
    } else if (env_mono_ms(s->env) < u->download_ms && !u->copy.is_forced) {
        users_end(s, "they have changed again; the next copy follows within 10 minutes");
        u->copy.due_ms = u->download_ms;
    } else if (follow_is_off(s)) {
        users_end(s, "the standby does not follow its source");
    } else {
        standby_reason(u->copy.problem, "%s",
                       is_same ? "" : "they have changed, and are being copied");
        u->stage = USERS_DOWNLOADING;
        download_start_copy(s);
    }
}

static int snapshot_read(struct standby *s, struct buf *error)
{
    struct users *u = &s->users;
    struct bolt_tx *tx;
    uint64_t version = 0;
    int err = bolt_open_readonly(s->env->disk, s->download.path, NULL, &tx);
    if (err == 0) {
        err = backup_auth_version_read(tx, &version);
        err = err != 0 ? err : auth_export(tx, &u->exported);
        bolt_close_readonly(tx);
    }
    (void)env_remove_large(s->env->disk, s->download.path);
    err = err == 0 && u->exported.len > EXPORTED_BYTES_MAX ? ERR_TOO_LARGE : err;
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
    uint64_t pause_ms = s->download.bytes / PAUSE_BYTES_PER_MS;
    u->download_ms = env_mono_ms(s->env) + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
    if (s->download.err != 0) {
        users_end(s, s->download.failure);
        u->copy.due_ms = u->download_ms > u->copy.due_ms ? u->download_ms : u->copy.due_ms;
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
        u->is_proven = true;
        s->copies++;
        standby_propose(s, &u->entry, &(struct wire_standby){.users = buf_slice(&u->exported)});
    }
}

void users_tick(struct standby *s)
{
    struct users *u = &s->users;
    if (u->stage == USERS_IDLE && copy_begin(s, &u->copy)) {
        u->stage = USERS_CHECKING;
        source_request(s, &u->status, SOURCE_AUTH_STATUS, SLICE_NULL, STANDBY_CALL_MS);
    } else if (u->stage == USERS_CHECKING && u->status.call == NULL) {
        on_status(s);
    } else if (u->stage == USERS_DOWNLOADING && !s->download.is_active) {
        on_downloaded(s);
    } else if (u->stage == USERS_DOWNLOADING && follow_is_off(s)) {
        download_cancel(s);
    } else if (u->stage == USERS_READING && !u->job.is_busy) {
        on_read(s);
    } else if (u->stage == USERS_STORING && !u->entry.is_busy) {
        users_end(s, u->entry.as.req.err == 0 ? NULL : err_text(u->entry.as.req.err));
    }
}
