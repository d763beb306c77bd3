/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the source of `cairnctl restore` into a verified database file in the staging directory.
 *
 * `latest` and this machine's own disk keep changing while the old cluster runs. They are read
 * again, and compared with the other copies of the data, when all machines are marked. Of `latest`,
 * only the new segments are read then, if that gives the same result.
 */
#include <inttypes.h>

#include "backup/datadir/new_cluster.h"
#include "backup/repository/change_log.h"
#include "base/error_text.h"
#include "bolt/whole_file.h"
#include "rescue/rescue.h"
#include "restore/manual_restore_internal.h"
#include "backup/datadir/snapshot_file.h"

bool manual_is_own_backup(const struct manual_restore_options *o)
{
    return o->source == RESTORE_FROM_BACKUP && o->other_store == NULL;
}

static bool is_latest(const struct manual_restore_options *o)
{
    return manual_is_own_backup(o) && o->target.kind == BACKUP_LATEST && o->timeline == 0;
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

/* ---- the confirmed point ---- */

/* Returns true if an earlier run with the same arguments has fixed the point. */
static bool is_point_fixed(const struct manual_restore *m)
{
    return m->confirmed.cluster_id != 0 && m->confirmed.request_hash == m->options->request_hash &&
           m->options->source == RESTORE_FROM_BACKUP && !is_latest(m->options);
}

/* A time stays a time, because users and leases can change without a new revision. */
static struct backup_target target_of(const struct manual_restore *m)
{
    if (!is_point_fixed(m)) {
        return m->options->target;
    }
    if (m->confirmed.target_s != 0) {
        return (struct backup_target){BACKUP_TO_TIME, (int64_t)m->confirmed.target_s};
    }
    return (struct backup_target){BACKUP_TO_REVISION, (int64_t)m->confirmed.revision};
}

struct restore_point manual_source_point(const struct manual_restore *m)
{
    const struct backup_target target = target_of(m);
    return (struct restore_point){.cluster_id = m->marker.cluster_id,
                                  .request_hash = m->options->request_hash,
                                  .revision = (uint64_t)m->point.revision,
                                  .drops_leases = m->options->drops_leases,
                                  .time_s = (uint64_t)m->point.time_s,
                                  .timeline = m->point.timeline.number,
                                  .target_s =
                                      target.kind == BACKUP_TO_TIME ? (uint64_t)target.at : 0};
}

void manual_point_describe(const struct restore_point *p, struct buf *out)
{
    if (p->revision == 0) {
        buf_append_cstr(out, "an unknown revision");
        return;
    }
    buf_printf(out, "revision %" PRIu64, p->revision);
    if (p->time_s != 0) {
        char time[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339((int64_t)p->time_s, time);
        buf_printf(out, " of %s", time);
    }
}

/* Prints how the verified source relates to the point of an interrupted run. */
static int confirmed_point_compare(const struct manual_restore *m)
{
    const struct restore_point *old = &m->confirmed;
    bool is_same_request = old->request_hash == m->options->request_hash;
    if (old->revision == 0 ||
        (is_same_request && (is_latest(m->options) || is_own_disk(m->options)))) {
        return 0;
    }
    struct buf text = BUF_INIT;
    int err = 0;
    manual_point_describe(old, &text);
    if (is_same_request && old->revision == (uint64_t)m->point.revision) {
        manual_print(m, "Continuing with %s, which was confirmed before.", buf_cstr(&text));
    } else if (is_point_fixed(m)) {
        err = error_append(m->st->error, ERR_MISMATCH,
                           "%s was confirmed, but the backup now has another revision for that "
                           "time. Use --to=%" PRIu64,
                           buf_cstr(&text), old->revision);
    } else {
        manual_print(m, "Warning: this replaces %s, which was confirmed before.", buf_cstr(&text));
    }
    buf_deinit(&text);
    return err;
}

/* ---- the sources ---- */

struct snapshot_reader {
    struct manual_restore *m;
    struct snapshot_stream stream;
    uint64_t offset;
};

/* A stream of unknown size must not fill the disk of the running member. */
static int chunk_read(void *reader, struct buf *out, struct buf *error)
{
    struct snapshot_reader *r = reader;
    struct startup *st = r->m->st;
    size_t before = out->len;
    int err = snapshot_stream_read(&r->stream, out, error);
    if (err != 0) {
        return err;
    }
    r->offset += out->len - before;
    buf_clear(&st->status);
    buf_printf(&st->status, "read %" PRIu64 " MiB of the snapshot", r->offset >> 20);
    (void)startup_status_report(st, "");
    return manual_space_check(r->m, out->len);
}

static int snapshot_read(struct manual_restore *m)
{
    const struct manual_restore_options *o = m->options;
    const struct startup *st = m->st;
    struct restore_conf conf =
        restore_conf_make(st->staging.disk, st->staging.append_errno, NULL, "");
    uint64_t bytes = 0;
    conf.is_skip_hash_check = o->skips_hash_check;
    if (o->snapshot != NULL) {
        (void)o->snapshot->ops->size(o->snapshot, &bytes); /* the copy reports an error */
    }
    int err = manual_space_check(m, bytes);
    if (err != 0) {
        return err;
    }
    struct snapshot_reader reader = {
        .m = m,
        .stream = {
            .name = o->path, .file = o->snapshot, .read = o->read_input, .arg = st->options.arg}};
    conf.file = o->path;
    err = restore_snapshot_copy(&conf, chunk_read, &reader, m->file, st->error);
    if (err == ERR_INVALID && reader.offset == 0 && o->snapshot == NULL) {
        buf_append_cstr(st->error, ". With `kubectl exec`, add -i");
    }
    snapshot_stream_deinit(&reader.stream);
    return err;
}

static int encryption_require(const struct startup *st)
{
    if (st->fetch.store == NULL || st->fetch.allows_plaintext ||
        st->fetch.trust.requires_encryption) {
        return 0;
    }
    buf_append_cstr(
        st->error,
        "the restored cluster would upload its data unencrypted. Set "
        "CAIRN_BACKUP_ENCRYPT_TO on every machine and restart it, or add --allow-plaintext");
    return ERR_INVALID;
}

/* Asks for the timeline if `latest` could mean several histories. */
static int history_choose(struct manual_restore *m, const struct backup_timeline_info *timelines,
                          size_t count)
{
    struct buf reason = BUF_INIT;
    size_t chosen;
    bool is_ambiguous =
        backup_timeline_choose_latest(timelines, count, 0, &chosen, &reason) == ERR_INVALID;
    if (is_ambiguous) {
        manual_print(m, "The backup has several histories: %s.", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return is_ambiguous
               ? m->options->ask_timeline(m->st->options.arg, &m->answered_timeline, m->st->error)
               : 0;
}

static int point_fetch(struct manual_restore *m, struct backup_fetch *fetch,
                       const struct backup_timeline_info *timelines, size_t count)
{
    uint32_t timeline = is_point_fixed(m) ? (uint32_t)m->confirmed.timeline : m->options->timeline;
    if (timeline == 0 && m->options->target.kind == BACKUP_LATEST) {
        int err = m->answered_timeline != 0 ? 0 : history_choose(m, timelines, count);
        if (err != 0) {
            return err;
        }
        timeline = m->answered_timeline;
    }
    size_t chosen;
    return backup_fetch_target(fetch, timelines, count, timeline, target_of(m), m->file, &chosen,
                               &m->point, m->st->error);
}

/* Returns ERR_NET for any failure that the last request has caused, and that may pass. */
static int fetch_result(const struct backup_fetch *fetch, int err)
{
    return err != 0 && (fetch->call.err == ERR_NET || fetch->call.err == ERR_IO) ? ERR_NET : err;
}

static int other_backup_read(struct manual_restore *m)
{
    static const struct backup_setting_names names = {
        "--backup-auth-key-file", "--allow-unauthenticated", "--allow-plaintext"};
    struct startup *st = m->st;
    struct backup_fetch fetch = st->fetch;
    struct backup_timeline_info *timelines = NULL;
    size_t count = 0;
    fetch.call = (struct objstore_call){0};
    fetch.store = m->options->other_store;
    fetch.key = m->options->key;
    fetch.trust = *m->options->other_trust;
    fetch.setting_names = &names;
    int err = backup_fetch_timelines(&fetch, &timelines, &count, st->error);
    if (err == 0) {
        err = point_fetch(m, &fetch, timelines, count);
    }
    err = fetch_result(&fetch, err);
    mem_free(timelines);
    backup_fetch_deinit(&fetch);
    return err;
}

static int backup_read(struct manual_restore *m)
{
    struct startup *st = m->st;
    if (m->options->key != NULL && encryption_require(st) != 0) {
        return ERR_INVALID;
    }
    if (m->options->other_store != NULL) {
        return other_backup_read(m);
    }
    if (st->fetch.store == NULL) {
        buf_append_cstr(st->error, "--to needs a continuous backup, but this member has no "
                                   "CAIRN_BACKUP_TO. Give the backup's URL as the argument");
        return ERR_INVALID;
    }
    m->backup_end = manual_backup_end(m);
    st->fetch.keeps_replay = is_latest(m->options);
    return fetch_result(&st->fetch, point_fetch(m, &st->fetch, st->timelines, st->timeline_count));
}

static void on_rescue_progress(void *startup, const char *step, uint64_t done, uint64_t total)
{
    struct startup *st = startup;
    buf_clear(&st->status);
    buf_printf(&st->status, "%s: %" PRIu64, step, done);
    if (total > 0) {
        buf_printf(&st->status, " of %" PRIu64, total);
    }
    (void)startup_status_report(st, "");
}

/* `copy` is as rescue_config.to. */
static int disk_verify(struct manual_restore *m, const struct offline_member_dirs *from,
                       const char *copy)
{
    struct startup *st = m->st;
    const struct rescue_config conf = {.env = st->env,
                                       .from = *from,
                                       .to = copy,
                                       .clone = m->options->clone,
                                       .wait = st->options.wait,
                                       .on_progress = on_rescue_progress,
                                       .arg = st};
    struct rescue_report report;
    int err = rescue_run(&conf, &report, st->error);
    if (err == 0 && report.unverified_keys > 0) {
        manual_print(m, "%" PRIu64 " keys are older than the WAL and have no checksum.",
                     report.unverified_keys);
    }
    rescue_report_deinit(&report);
    return err;
}

static int disk_replay(struct manual_restore *m, const struct offline_member_dirs *from)
{
    struct startup *st = m->st;
    char *copy = restore_staging_data_dir(&st->staging), *db = data_dir_path(copy, DATA_DIR_DB);
    int err = disk_verify(m, from, copy);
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
    struct offline_member member = {0};
    struct env_stat stat = {0};
    if (!is_own_disk(m->options)) {
        from.data_dir = m->options->path;
        from.wal_dir = env_exists(from.disk, separate_wal) ? separate_wal : "";
    }
    int err = disk_verify(m, &from, NULL);
    if (err == 0) {
        err = offline_member_open(&from, &member, st->error);
    }
    if (err == ERR_LOCKED && !replays) {
        buf_clear(st->error);
        m->keys.leased = st->peers[0].status.leased_keys;
        err = 0;
    } else if (err == 0 && !replays && (err = manual_keys_count(member.lock, &m->keys)) != 0) {
        buf_printf(st->error, "cannot read the keys in %s: %s" OFFLINE_MEMBER_CORRUPT_ADVICE,
                   from.data_dir, err_text(err));
    }
    m->disk_cluster_id = is_own_disk(m->options) ? startup_stored_ids(&st->staging).cluster_id
                                                 : member.ids.cluster_id;
    if (err == 0 && member.may_lack_writes) {
        manual_print(m, "Warning: the end of the WAL is damaged. Unless a power cut was the cause, "
                        "the last writes may be missing.");
    }
    char *db = data_dir_path(from.data_dir, DATA_DIR_DB);
    (void)from.disk->ops->stat(from.disk, db, &stat);
    m->marker.data_bytes = stat.size;
    if (err != 0) {
        goto out;
    }
    err = manual_space_check(m, stat.size + member.log_bytes);
    if (err != 0) {
        goto out;
    }
    if (replays) {
        err = disk_replay(m, &from);
    }
out:
    offline_member_close(&member);
    mem_free(db);
    mem_free(separate_wal);
    return err;
}

/* ---- checking the file ---- */

static int file_scan(struct manual_restore *m, struct bolt_tx *tx, bool counts_keys)
{
    struct schema_boot boot;
    int err = schema_boot_load(tx, &boot);
    if (err != 0) {
        goto out;
    }
    err = bolt_check(tx, NULL, NULL);
    if (err != 0) {
        goto out;
    }
    err = counts_keys ? manual_keys_count(tx, &m->keys) : 0;
    if (err != 0) {
        goto out;
    }
    err = backup_auth_version_read(tx, &m->auth_version);
    if (err != 0) {
        goto out;
    }
    err = schema_last_revision(tx, &m->point.last_record);
    if (err == 0 && m->options->source != RESTORE_FROM_BACKUP) {
        /* Compaction may have removed the newest records. */
        m->point.revision = m->point.last_record > boot.scheduled_compact_rev
                                ? m->point.last_record
                                : boot.scheduled_compact_rev;
    }
out:
    m->marker.data_bytes = bolt_tx_size_bytes(tx);
    schema_boot_deinit(&boot);
    return err;
}

static int file_check(struct manual_restore *m, const char *name, bool counts_keys)
{
    struct buf cause = BUF_INIT;
    struct bolt_tx *tx;
    char time[BACKUP_RFC3339_BYTES] = "";
    int err = bolt_open_readonly(m->st->staging.disk, m->file, &cause, &tx);
    if (err == 0) {
        err = file_scan(m, tx, counts_keys);
        bolt_close_readonly(tx);
    }
    if (m->point.time_s != 0) {
        backup_time_rfc3339(m->point.time_s, time);
    }
    if (err == 0 && !counts_keys) {
        manual_print(m, "Verified %s: revision %" PRId64 " of %s.", name, m->point.revision, time);
    } else if (err == 0) {
        manual_print(m, "Verified %s: revision %" PRId64 "%s%s, %" PRIu64 " keys.", name,
                     m->point.revision, time[0] != '\0' ? " of " : "", time, m->keys.all);
    } else {
        buf_printf(m->st->error, "%s holds no intact database: %s. Use another source", name,
                   error_cstr(&cause, err));
    }
    buf_deinit(&cause);
    return err;
}

static int file_accept(struct manual_restore *m, const char *name, bool counts_keys)
{
    int err = manual_space_check(m, 0);
    if (err != 0) {
        return err;
    }
    err = file_check(m, name, counts_keys);
    if (err != 0) {
        return err;
    }
    return startup_pin_check(m->st, m->file);
}

static int source_copy(struct manual_restore *m)
{
    int err = file_reset(m);
    if (err != 0) {
        return err;
    }
    switch (m->options->source) {
    case RESTORE_FROM_SNAPSHOT: return snapshot_read(m);
    case RESTORE_FROM_BACKUP: return backup_read(m);
    case RESTORE_FROM_DISK: break;
    }
    return disk_read(m, true);
}

/* A snapshot may come from a stream, which can be read only once. */
static bool is_transient(const struct manual_restore_options *o, int err)
{
    return o->source != RESTORE_FROM_SNAPSHOT && (err == ERR_NET || err == ERR_NO_SPACE);
}

static int source_read(struct manual_restore *m)
{
    const struct manual_restore_options *o = m->options;
    const char *name = is_own_disk(o) ? m->st->staging.data_dir : o->path;
    if (o->source == RESTORE_FROM_BACKUP) {
        name = o->other_store != NULL ? o->other_store->url : "the backup";
    }
    manual_print(m, "Reading %s.", name);
    m->st->reported_ms = env_mono_ms(m->st->env);
    int err;
    do {
        err = source_copy(m);
    } while (is_transient(o, err) && manual_should_retry(m));
    if (err != 0) {
        return err;
    }
    return file_accept(m, name, true);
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
    if (err != 0) {
        return err;
    }
    if (m->st->fetch.has_found_encrypted) {
        err = encryption_require(m->st);
    }
    if (err != 0) {
        return err;
    }
    err = is_own_disk(m->options) ? disk_read(m, false) : source_read(m);
    if (err == 0 && is_latest(m->options)) {
        err = restore_members_read(m->st->staging.disk, m->file, &m->backup_members, m->st->error);
    }
    if (err != 0) {
        return err;
    }
    return confirmed_point_compare(m);
}

/* Such a member can still save a snapshot, but would not start again after a cancel. */
int manual_running_wal_check(const struct manual_restore *m)
{
    const struct startup *st = m->st;
    if (!is_own_disk(m->options) || st->peers[0].state != STARTUP_PEER_RUNNING) {
        return 0;
    }
    char *dir = data_dir_wal(st->staging.data_dir, st->staging.wal_dir);
    struct buf cause = BUF_INIT;
    const struct wal_options o = {.disk = st->staging.disk, .dir = dir, .error = &cause};
    struct raft_snapshot_meta ignored;
    struct wal_metadata ids;
    int err = wal_read_metadata(&o, &ids);
    if (err == 0) {
        err = wal_newest_snapshot(&o, &ignored);
    }
    if (err != 0) {
        buf_printf(st->error,
                   "cannot read the WAL in %s: %s. Do not stop this member. Run `cairnctl snapshot "
                   "save FILE`, and restore that file",
                   dir, error_cstr(&cause, err));
    }
    buf_deinit(&cause);
    mem_free(dir);
    return err;
}

/* ---- after the last write ---- */

/* A change of users or roles does not advance the revision. */
static bool has_newer_users(const struct manual_restore *m, const struct restore_position *at)
{
    uint64_t initial = backup_auth_version(SCHEMA_AUTH_REVISION_FIRST, false);
    return at->revision >= (uint64_t)m->point.last_record &&
           at->auth_version > u64_max(m->auth_version, initial);
}

/* Raft's comparison of two logs applies only within one cluster (Ongaro 2014, 3.6.1). */
static bool is_disk_newer(const struct manual_restore *m, const struct restore_position *at)
{
    const struct restore_position *own = &m->st->peers[0].status.position;
    if (is_own_disk(m->options) && at->cluster_id == own->cluster_id) {
        return at->term != own->term ? at->term > own->term : at->index > own->index;
    }
    return at->revision + at->unapplied > (uint64_t)m->point.revision || has_newer_users(m, at);
}

/* The fence restarts every member, and one that has lost its files has no old data to move aside. */
void manual_last_copy_check(struct manual_restore *m)
{
    const struct startup *st = m->st;
    int64_t restored = m->options->other_store == NULL ? m->point.revision : 0;
    uint64_t kept = u64_max((uint64_t)restored, (uint64_t)manual_backup_end(m).revision);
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
            manual_print(m,
                         "The disk of %s is newer: revision %" PRIu64 " and %" PRIu64
                         " more log entries (term %" PRIu64 ", index %" PRIu64 ")%s. "
                         "To keep that, answer no, and run `cairnctl restore --cancel`. If the old "
                         "cluster then "
                         "has no quorum, run `cairnctl restore --from-disk` there.",
                         p->name, at->revision, at->unapplied, at->term, at->index,
                         has_newer_users(m, at) ? ", with changed users or roles" : "");
            m->facts.lacks_newest_data = true;
        }
    }
    if (backed_up > m->point.revision && m->answered_timeline == 0) {
        manual_print(m,
                     "The backup is newer: revision %" PRId64
                     ". To keep that, answer no, and run `cairnctl restore --to latest`.",
                     backed_up);
        m->facts.lacks_newest_data = true;
    }
}

/* Adds what the old cluster has uploaded since the first read. Only a full read may reject it. */
static int latest_update(struct manual_restore *m)
{
    struct startup *st = m->st;
    const struct backup_timeline_info end = manual_backup_end(m);
    if (m->answered_timeline == 0 && backup_timeline_same_end(&end, &m->backup_end)) {
        return 0;
    }
    manual_print(m, "Reading the newest changes in the backup.");
    st->reported_ms = env_mono_ms(st->env);
    int err = backup_fetch_continue(&st->fetch, st->timelines, st->timeline_count,
                                    m->answered_timeline, m->file, &m->point, st->error);
    if (err != 0) {
        manual_print(m, "The whole backup must be read again: %s.", buf_cstr(st->error));
        buf_clear(st->error);
        return source_read(m);
    }
    m->backup_end = end;
    /* Counting reads every record twice, and only --drop-leases still needs the result. */
    return file_accept(m, "the backup", m->options->drops_leases);
}

int manual_source_resolve(struct manual_restore *m)
{
    if (!is_own_disk(m->options) && !is_latest(m->options)) {
        return 0;
    }
    int err = is_latest(m->options) ? latest_update(m) : source_read(m);
    if (err == 0) {
        newer_data_report(m);
    }
    return err;
}
