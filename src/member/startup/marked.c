/* SPDX-License-Identifier: Apache-2.0
 *
 * The server's part of `cairnctl restore`: it obeys, publishes and updates the restore marker.
 *
 * Invariants (docs/internals/restore.md):
 * - A marker is durable before it is published, and the old member does not open after that,
 *   unless the coordinator has canceled the restore.
 * - Only a machine without data marks itself.
 */
#include <inttypes.h>

#include "backup/datadir/offline_member.h"
#include "backup/datadir/replacement.h"
#include "backup/repository/change_log.h"
#include "base/log.h"
#include "startup/internal.h"
#include "wal/wal.h"

struct restore_staging startup_manual_staging(const struct startup *st)
{
    struct restore_staging dirs = st->staging;
    dirs.name = DATA_DIR_RESTORE_PREFIX "new";
    dirs.keeps_member = true;
    return dirs;
}

/* ---- the disk ---- */

static bool markers_equal(const struct restore_markers *a, const struct restore_markers *b)
{
    return a->count == b->count && memcmp(a->items, b->items, a->count * sizeof(a->items[0])) == 0;
}

struct wal_metadata startup_stored_ids(const struct restore_staging *dirs)
{
    char *wal = data_dir_wal(dirs->data_dir, dirs->wal_dir);
    struct buf ignored = BUF_INIT;
    const struct wal_options options = {.disk = dirs->disk, .dir = wal, .error = &ignored};
    struct wal_metadata ids;
    int err = wal_read_metadata(&options, &ids);
    buf_deinit(&ignored);
    mem_free(wal);
    return err == 0 ? ids : (struct wal_metadata){0};
}

void startup_position_read(struct startup *st)
{
    const struct offline_member_dirs dirs = {st->staging.disk, st->staging.data_dir,
                                             st->staging.wal_dir};
    struct offline_member m;
    struct buf cause = BUF_INIT;
    st->position = (struct restore_position){0};
    buf_clear(&st->voters);
    buf_clear(&st->learners);
    if (offline_member_open(&dirs, &m, &cause) == 0) {
        st->position = (struct restore_position){.cluster_id = m.ids.cluster_id,
                                                 .unapplied = m.last.index - m.index,
                                                 .term = m.last.term,
                                                 .index = m.last.index};
        if (backup_auth_version_read(m.lock, &st->position.auth_version) != 0) {
            st->position.cluster_id = 0;
        }
    } else if (startup_has_data(st->facts.state)) {
        log_warn("cannot read the data that the restore will replace",
                 LOG_STR("error", buf_cstr(&cause)));
    }
    /* The database may be readable although the WAL is not. */
    st->position.revision = (uint64_t)m.revision;
    struct backup_origin origin;
    if (m.revision == 0 && backup_origin_load(dirs.disk, dirs.data_dir, &origin) == 0) {
        st->position.revision = (uint64_t)origin.start_revision; /* of an earlier restore */
    }
    machine_status_members_append(&m.members, &st->voters, &st->learners);
    struct replacement_record record;
    replacement_load(dirs.disk, dirs.data_dir, &record);
    buf_clear(&st->replacement);
    replacement_encode(&record, &st->replacement);
    offline_member_close(&m);
    buf_deinit(&cause);
}

/* If this fails, the marker stays in force in memory, and the next inspection tries again. */
static void marker_rewrite(struct startup *st, struct restore_markers *found)
{
    struct env_file *lock = NULL;
    struct buf cause = BUF_INIT;
    int err = restore_markers_lock(&st->staging, &lock, &cause);
    if (err == 0) {
        err = restore_markers_load(&st->staging, found, &cause);
    }
    restore_markers_put(found, &st->marker);
    if (err == 0 && restore_markers_save(&st->staging, found, &cause) == 0) {
        log_warn("wrote the restore marker again; a volume was probably mounted over it");
    } else {
        log_error("the restore marker has vanished; do not restart this member",
                  LOG_STR("error", buf_cstr(&cause)));
    }
    restore_markers_unlock(&st->staging, &lock);
    buf_deinit(&cause);
}

static int markers_reload(struct startup *st)
{
    struct env_disk *disk = st->staging.disk;
    struct restore_markers found;
    int err = restore_markers_load(&st->staging, &found, st->error);
    if (err == 0 && st->marker.cluster_id != 0 &&
        restore_markers_find(&found, st->marker.cluster_id) == NULL) {
        marker_rewrite(st, &found);
    }
    if (err != 0 || markers_equal(&found, &st->markers)) {
        return err;
    }
    st->markers = found;
    st->facts.is_observed = st->facts.is_marker_outdated = false;
    /* The writer may have been killed before its own sync. */
    if (found.count > 0 && (err = disk->ops->sync_dir(disk, st->staging.data_dir)) != 0) {
        buf_printf(st->error, "cannot sync %s: ", st->staging.data_dir);
        env_disk_error(disk, st->error);
    }
    return err;
}

static enum startup_marker marker_effect(const struct restore_staging *dirs,
                                         const struct restore_marker *m)
{
    struct buf plan = BUF_INIT;
    bool is_staged = m->phase == RESTORE_COMMITTED && restore_staging_is_ready(dirs, &plan);
    buf_deinit(&plan);
    if (is_staged) {
        return STARTUP_MARKED_COMMITTED;
    }
    return m->cluster_id == 0 || startup_stored_ids(dirs).cluster_id == m->cluster_id
               ? STARTUP_UNMARKED
               : STARTUP_MARKED;
}

int startup_marker_inspect(struct startup *st)
{
    struct startup_facts *f = &st->facts;
    const struct restore_staging dirs = startup_manual_staging(st);
    bool was_marked = f->marker != STARTUP_UNMARKED;
    int err = markers_reload(st);
    if (err != 0) {
        return err;
    }
    st->marker = restore_markers_current(&st->markers);
    f->marker = marker_effect(&dirs, &st->marker);
    if (f->marker == STARTUP_UNMARKED) {
        st->marker = (struct restore_marker){0};
        st->must_repeat = was_marked;
        return 0;
    }
    enum startup_state before = f->state;
    f->state = startup_inspect(&dirs);
    st->is_staged = st->result->has_data = false;
    if (!was_marked || f->state != before) {
        startup_position_read(st);
    }
    return 0;
}

/* ---- the other machines ---- */

struct restore_marker startup_marker_of_coordinator(const struct startup_peer *peer)
{
    struct restore_marker m = restore_markers_current(&peer->markers);
    bool is_coordinator =
        peer->state == STARTUP_PEER_MARKED && strcmp(m.coordinator, peer->name) == 0;
    return is_coordinator ? m : (struct restore_marker){0};
}

static bool may_mark_itself(const struct startup *st, const struct restore_marker *offered)
{
    bool is_coordinator = strcmp(st->marker.coordinator, st->member->name) == 0;
    return st->facts.has_join_list && !startup_has_data(st->facts.state) && !is_coordinator &&
           (st->marker.cluster_id == 0 || st->marker.cluster_id == offered->supersedes);
}

bool startup_markers_follow(const struct startup *st, struct restore_markers *out)
{
    *out = st->markers;
    for (size_t i = 0; i < st->peer_count && markers_equal(out, &st->markers); i++) {
        const struct restore_marker *same =
            restore_markers_find(&st->peers[i].markers, st->marker.cluster_id);
        const struct restore_marker offered = startup_marker_of_coordinator(&st->peers[i]);
        if (same != NULL && same->phase == RESTORE_CANCELED) {
            restore_markers_remove(out, same->cluster_id);
        } else if (offered.cluster_id != 0 &&
                   (offered.cluster_id == st->marker.cluster_id || may_mark_itself(st, &offered))) {
            struct restore_marker own =
                restore_marker_make(offered.cluster_id, offered.coordinator);
            own.start_revision = offered.start_revision;
            restore_markers_put(out, &own);
        }
    }
    return !markers_equal(out, &st->markers);
}

/* ---- actions ---- */

static int marker_update(struct startup *st)
{
    struct restore_markers next;
    if (!startup_markers_follow(st, &next)) {
        return 0;
    }
    if (st->marker.cluster_id != 0 && restore_markers_find(&next, st->marker.cluster_id) == NULL) {
        log_warn("the restore was canceled", LOG_HEX("restore-id", st->marker.cluster_id));
        st->must_repeat = true;
    }
    return restore_markers_save(&st->staging, &next, st->error);
}

static int data_replace(struct startup *st, bool installs)
{
    const struct restore_staging dirs = startup_manual_staging(st);
    struct buf prefix = BUF_INIT;
    buf_printf(&prefix, STARTUP_OLD_DATA_PREFIX "%" PRIx64 "-", st->marker.cluster_id);
    int err = startup_has_data(st->facts.state)
                  ? startup_set_aside(&dirs, buf_cstr(&prefix), "/member", st->error)
                  : 0;
    buf_deinit(&prefix);
    if (err == 0 && installs) {
        err = startup_leftovers_remove(&dirs, st->error);
        if (err != 0) {
            return err;
        }
        err = restore_staging_install(&dirs, st->error);
    }
    return err;
}

int startup_marker_act(struct startup *st, enum startup_action action)
{
    struct env_file *lock = NULL;
    struct restore_markers found;
    st->facts.is_marker_outdated = false;
    if (restore_markers_lock(&st->staging, &lock, &st->reason) != 0) {
        return ERR_LOCKED;
    }
    int err = restore_markers_load(&st->staging, &found, st->error);
    if (err == 0 && !markers_equal(&found, &st->markers)) {
        buf_append_cstr(&st->reason, "the restore marker has changed");
        err = ERR_LOCKED;
    } else if (err == 0) {
        err = action == STARTUP_UPDATE_MARKER ? marker_update(st)
                                              : data_replace(st, action == STARTUP_INSTALL_RESTORE);
    }
    restore_markers_unlock(&st->staging, &lock);
    return err;
}
