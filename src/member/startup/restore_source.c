/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the source of `cairnctl restore` into a verified database file in the staging directory.
 *
 * `latest` and this machine's own disk keep changing while the old cluster runs. They are read
 * again, and compared with the other copies of the data, when all machines are marked.
 */
#include <inttypes.h>

#include "backup/restore/new_cluster.h"
#include "base/error_text.h"
#include "bolt/whole_file.h"
#include "driver/wal_replay.h"
#include "mvcc/hash.h"
#include "startup/manual_restore_internal.h"

static bool is_latest(const struct manual_restore_options *o)
{
    return o->source == RESTORE_FROM_BACKUP && o->target.kind == BACKUP_LATEST && o->timeline == 0;
}

static bool is_own_disk(const struct manual_restore_options *o)
{
    return o->source == RESTORE_FROM_DISK && o->path[0] == '\0';
}

struct backup_timeline_info manual_backup_end(const struct manual_restore *m)
{
    for (size_t i = m->st->timeline_count; i-- > 0;) {
        if (m->st->timelines[i].revision > 0) {
            return m->st->timelines[i];
        }
    }
    return (struct backup_timeline_info){0};
}

static int file_reset(struct manual_restore *m)
{
    mem_free(m->file);
    m->file = NULL;
    return restore_staging_begin(&m->st->staging, &m->file, m->st->error);
}

/* ---- the sources ---- */

static int snapshot_read(struct manual_restore *m)
{
    const struct manual_restore_options *o = m->options;
    const struct startup *st = m->st;
    struct restore_conf conf =
        restore_conf_make(st->staging.disk, st->staging.append_errno, NULL, "");
    uint64_t bytes = 0;
    conf.file = o->path;
    conf.is_skip_hash_check = o->skips_hash_check;
    (void)o->snapshot->ops->size(o->snapshot, &bytes); /* the copy reports an error */
    int err = manual_space_check(m, bytes);
    err = err != 0 ? err : restore_snapshot_copy(conf, o->snapshot, m->file, st->error);
    if (err == ERR_CHECKSUM || err == ERR_INVALID) {
        buf_clear(st->error);
        buf_printf(
            st->error,
            "%s is truncated or corrupt: its checksum is missing or wrong. Copy it again, or use "
            "another snapshot. "
            "Only for a copy of member/snap/db, which has no checksum, add --skip-hash-check",
            o->path);
    }
    return err;
}

static int encryption_require(const struct startup *st)
{
    if (st->options.allows_plaintext || st->fetch.trust.requires_encryption) {
        return 0;
    }
    buf_append_cstr(
        st->error,
        "the restored cluster would upload its data unencrypted. Set "
        "CAIRN_BACKUP_ENCRYPT_TO on every machine and restart it, or add --allow-plaintext");
    return ERR_INVALID;
}

static int backup_read(struct manual_restore *m)
{
    struct startup *st = m->st;
    size_t chosen;
    if (st->fetch.store == NULL) {
        buf_append_cstr(st->error,
                        "--to needs a continuous backup, but this member has no CAIRN_BACKUP_TO");
        return ERR_INVALID;
    }
    if (st->fetch.key != NULL && encryption_require(st) != 0) {
        return ERR_INVALID;
    }
    m->backup_end = manual_backup_end(m);
    return backup_fetch_target(&st->fetch, st->timelines, st->timeline_count, m->options->timeline,
                               m->options->target, m->file, &chosen, &m->point, st->error);
}

static void on_replay_progress(void *startup, raft_index applied, raft_index last)
{
    struct startup *st = startup;
    buf_clear(&st->status);
    buf_printf(&st->status, "replaying the WAL, entry %" PRIu64 " of %" PRIu64, applied, last);
    (void)startup_status_report(st, "");
}

static int disk_replay(struct manual_restore *m, const struct offline_member_dirs *from,
                       const struct offline_member *member)
{
    struct startup *st = m->st;
    char *copy = restore_staging_data_dir(&st->staging), *db = data_dir_path(copy, DATA_DIR_DB);
    const struct wal_replay_config replay = {.env = st->env,
                                             .data_dir = copy,
                                             .name = offline_member_name(member),
                                             .wait = st->options.wait,
                                             .on_progress = on_replay_progress,
                                             .arg = st};
    struct wal_replay_result result;
    int err =
        offline_member_copy(st->env, from, copy, member->log_bytes, m->options->clone, st->error);
    err = err != 0 ? err : wal_replay_run(&replay, &result, st->error);
    if (err == 0 && ((err = from->disk->ops->rename(from->disk, db, m->file)) != 0 ||
                     (err = env_remove_all(from->disk, copy)) != 0)) {
        buf_printf(st->error, "cannot write %s: ", m->file);
        env_disk_error(from->disk, st->error);
    }
    mem_free(db);
    mem_free(copy);
    return err;
}

/* Unless it `replays`, it only checks the files and the space, and accepts a running member. */
static int disk_read(struct manual_restore *m, bool replays)
{
    struct startup *st = m->st;
    struct offline_member_dirs from = {st->staging.disk, st->staging.data_dir, st->staging.wal_dir};
    char *separate_wal = data_dir_path(m->options->path, DATA_DIR_SEPARATE_WAL);
    struct offline_member member;
    struct env_stat stat = {0};
    if (!is_own_disk(m->options)) {
        from.data_dir = m->options->path;
        from.wal_dir = env_exists(from.disk, separate_wal) ? separate_wal : "";
    }
    int err = offline_member_open(&from, &member, st->error);
    buf_append_cstr(st->error,
                    offline_member_is_corruption(err) ? OFFLINE_MEMBER_CORRUPT_ADVICE : "");
    if (err == ERR_LOCKED && !replays) {
        buf_clear(st->error);
        err = 0;
    }
    if (err == 0 && member.may_lack_writes) {
        manual_print(m, "Warning: the end of the WAL is damaged. Unless a power cut was the cause, "
                        "the last writes may be missing.");
    }
    char *db = data_dir_path(from.data_dir, DATA_DIR_DB);
    (void)from.disk->ops->stat(from.disk, db, &stat);
    m->marker.data_bytes = stat.size;
    err = err != 0 ? err : manual_space_check(m, stat.size + member.log_bytes);
    err = err != 0 || !replays ? err : disk_replay(m, &from, &member);
    offline_member_close(&member);
    mem_free(db);
    mem_free(separate_wal);
    return err;
}

/* ---- checking the file ---- */

static int file_scan(struct manual_restore *m, struct bolt_tx *tx, struct mvcc_file_status *out)
{
    struct schema_boot boot;
    int err = schema_boot_load(tx, &boot);
    err = err != 0 ? err : bolt_check(tx, NULL, NULL);
    err = err != 0 ? err : mvcc_file_status(tx, out);
    err = err != 0 ? err : schema_last_revision(tx, &m->point.last_record);
    if (err == 0 && m->options->source != RESTORE_FROM_BACKUP) {
        /* Compaction may have removed the newest records. */
        m->point.revision = m->point.last_record > boot.scheduled_compact_rev
                                ? m->point.last_record
                                : boot.scheduled_compact_rev;
    }
    m->marker.data_bytes = bolt_tx_size_bytes(tx);
    schema_boot_deinit(&boot);
    return err;
}

static int file_check(struct manual_restore *m, const char *name)
{
    struct buf cause = BUF_INIT;
    struct mvcc_file_status status = {0};
    struct bolt_tx *tx;
    char time[BACKUP_RFC3339_BYTES] = "";
    int err = bolt_open_readonly(m->st->staging.disk, m->file, &cause, &tx);
    if (err == 0) {
        err = file_scan(m, tx, &status);
        bolt_close_readonly(tx);
    }
    if (m->point.time_s != 0) {
        backup_time_rfc3339(m->point.time_s, time);
    }
    if (err == 0) {
        manual_print(m, "Verified %s: revision %" PRId64 "%s%s, %" PRIu64 " keys.", name,
                     m->point.revision, time[0] != '\0' ? " of " : "", time,
                     status.key_count - status.has_empty_key);
    } else {
        buf_printf(m->st->error, "%s holds no intact database: %s. Use another source", name,
                   error_cstr(&cause, err));
    }
    buf_deinit(&cause);
    return err;
}

static int source_read(struct manual_restore *m)
{
    const struct manual_restore_options *o = m->options;
    const char *name = o->source == RESTORE_FROM_BACKUP ? "the backup"
                       : is_own_disk(o)                 ? m->st->staging.data_dir
                                                        : o->path;
    manual_print(m, "Reading %s.", name);
    m->st->reported_ms = env_mono_ms(m->st->env);
    int err = file_reset(m);
    if (err == 0) {
        err = o->source == RESTORE_FROM_SNAPSHOT ? snapshot_read(m)
              : o->source == RESTORE_FROM_BACKUP ? backup_read(m)
                                                 : disk_read(m, true);
    }
    err = err != 0 ? err : manual_space_check(m, 0);
    err = err != 0 ? err : file_check(m, name);
    return err != 0 ? err : startup_pin_check(m->st, m->file);
}

/* ---- before the question ---- */

/* Returns true if a machine has reported a member list that is at least as new as the backup's. */
static bool is_backup_covered(const struct startup *st, const struct backup_timeline_info *end)
{
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct restore_position *at = &st->peers[i].status.position;
        if (at->cluster_id == end->timeline.cluster_id && at->revision >= (uint64_t)end->revision) {
            return true;
        }
    }
    return end->revision == 0;
}

/* A damaged backup must not prevent the restore of another source. */
static int backup_members_read(struct manual_restore *m)
{
    struct startup *st = m->st;
    const struct backup_timeline_info end = manual_backup_end(m);
    struct backup_point point;
    struct buf cause = BUF_INIT;
    int err = manual_poll(m); /* after the listing, so that a running member is not behind it */
    if (err != 0 || is_backup_covered(st, &end) || (err = file_reset(m)) != 0) {
        return err;
    }
    manual_print(m, "Reading the member list of the newest backup.");
    st->reported_ms = env_mono_ms(st->env);
    if (backup_fetch_point(&st->fetch, end.timeline, (struct backup_target){BACKUP_LATEST, 0},
                           m->file, &point, &cause) != 0 ||
        restore_members_read(st->staging.disk, m->file, &m->backup_members, &cause) != 0) {
        manual_print(m,
                     "Warning: cannot read it: %s. Check that CAIRN_JOIN lists every machine of "
                     "the cluster.",
                     buf_cstr(&cause));
    }
    buf_deinit(&cause);
    return file_reset(m);
}

int manual_source_verify(struct manual_restore *m)
{
    int err = is_latest(m->options) ? 0 : backup_members_read(m);
    err = err != 0 || !m->st->fetch.has_found_encrypted ? err : encryption_require(m->st);
    err = err != 0 ? err : is_own_disk(m->options) ? disk_read(m, false) : source_read(m);
    if (err == 0 && is_latest(m->options)) {
        err = restore_members_read(m->st->staging.disk, m->file, &m->backup_members, m->st->error);
    }
    return err;
}

/* ---- after the last write ---- */

/* Raft's comparison of two logs applies only within one cluster (Ongaro 2014, 3.6.1). */
static bool is_disk_newer(const struct manual_restore *m, const struct restore_position *at)
{
    const struct restore_position *own = &m->st->peers[0].status.position;
    if (is_own_disk(m->options) && at->cluster_id == own->cluster_id) {
        return at->term != own->term ? at->term > own->term : at->index > own->index;
    }
    return at->revision + at->unapplied > (uint64_t)m->point.revision;
}

/* The fence restarts every member, and one that has lost its files has no old data to move aside. */
void manual_last_copy_check(struct manual_restore *m)
{
    const struct startup *st = m->st;
    uint64_t kept = u64_max((uint64_t)m->point.revision, (uint64_t)manual_backup_end(m).revision);
    for (size_t i = 0; i < st->peer_count; i++) {
        kept = u64_max(kept, st->peers[i].status.position.revision);
    }
    m->checked_unlinked_revision = m->unlinked_revision;
    if (m->unlinked_revision > kept) {
        m->facts.lacks_newest_data = true;
        manual_last_copy_warn(m, m->unlinked_revision);
    }
}

static void newer_data_report(struct manual_restore *m)
{
    int64_t backed_up = manual_backup_end(m).revision;
    for (size_t i = 0; i < m->st->peer_count; i++) {
        const struct startup_peer *p = &m->st->peers[i];
        const struct restore_position *at = &p->status.position;
        if (p->status.has_data && at->cluster_id == 0) {
            manual_print(
                m, "Warning: the data of %s is unreadable, so it is unknown whether it is newer.",
                p->name);
        } else if (is_disk_newer(m, at)) {
            manual_print(
                m,
                "The disk of %s is newer: revision %" PRIu64 " and %" PRIu64
                " more log entries (term %" PRIu64 ", index %" PRIu64 "). "
                "To keep that, cancel this restore, and run `cairnctl restore --from-disk` there.",
                p->name, at->revision, at->unapplied, at->term, at->index);
            m->facts.lacks_newest_data = true;
        }
    }
    if (backed_up > m->point.revision) {
        manual_print(m,
                     "The backup is newer: revision %" PRId64
                     ". To keep that, answer no, and run `cairnctl restore --to latest`.",
                     backed_up);
        m->facts.lacks_newest_data = true;
    }
}

int manual_source_resolve(struct manual_restore *m)
{
    const struct backup_timeline_info end = manual_backup_end(m);
    if (!is_own_disk(m->options) && !is_latest(m->options)) {
        return 0;
    }
    int err = is_latest(m->options) && backup_timeline_same_end(&end, &m->backup_end)
                  ? 0
                  : source_read(m);
    if (err == 0) {
        newer_data_report(m);
    }
    return err;
}
