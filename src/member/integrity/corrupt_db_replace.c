/* SPDX-License-Identifier: Apache-2.0 */
#include "integrity/corrupt_db_replace.h"

#include <inttypes.h>

#include "base/thread_role.h"
#include "driver/resync_marker.h"
#include "env/data_dir.h"
#include "membership/cluster_update.h"
#include "snap/snap.h"

enum { DIR_MODE = 0700 };

/* ---- database metadata ---- */

struct db_info {
    raft_index index;
    enum compat_version compat_version;
};

static int read_db_info(struct env_disk *disk, const char *path, struct db_info *out)
{
    const struct semver none = {0};
    struct bolt_tx *tx;
    struct schema_boot schema;
    int err = bolt_open_readonly(disk, path, NULL, &tx);
    if (err != 0) {
        return err;
    }
    err = schema_boot_load(tx, &schema);
    if (err == 0) {
        out->index = schema.consistent_index;
        if (compat_detect(schema.has_storage_version ? schema.storage_version : none,
                          schema.cluster_version, &out->compat_version) != 0) {
            out->compat_version = COMPAT_LATEST;
        }
    }
    schema_boot_deinit(&schema);
    bolt_close_readonly(tx);
    return err;
}

/* ---- the WAL ---- */

static int read_wal(struct db_replace *l, const struct driver_config *dc,
                    struct raft_snapshot_meta *snap, struct buf *error)
{
    char *dir = data_dir_wal(dc->data_dir, dc->wal_dir);
    struct buf cause = BUF_INIT;
    const struct wal_options o = {.disk = l->disk,
                                  .dir = dir,
                                  .segment_bytes = dc->wal_segment_bytes,
                                  .encoding = compat_rules(COMPAT_LATEST)->encoding,
                                  .no_sync = dc->no_sync,
                                  .keep = cluster_update_filter,
                                  .error = &cause};
    int err = wal_newest_snapshot(&o, snap);
    if (err == 0) {
        err =
            wal_recover(&o, (struct raft_entry_id){snap->term, snap->index}, &l->wal, &l->contents);
    }
    if (err != 0) {
        buf_printf(error, "the WAL is also unreadable: %s: %s", err_text(err), buf_cstr(&cause));
    }
    buf_deinit(&cause);
    mem_free(dir);
    return err;
}

/* Also true if there once were others. Every member, including the first, was added by one
 * entry. */
static bool has_other_members(const struct db_replace *l, const struct raft_conf_state *conf)
{
    size_t count = conf->voters.count + conf->learners.count;
    for (size_t i = 0; i < l->contents.count; i++) {
        count += l->contents.entries[i].type != RAFT_ENTRY_NORMAL;
    }
    return count != 1;
}

/* Checks R3, if the corrupt file is still readable enough. */
static int check_db_not_ahead(struct db_replace *l, struct buf *error)
{
    struct db_info corrupt = {.index = 0};
    raft_index last = l->contents.last;
    char *path = data_dir_db_from_snap(l->snap_dir);
    l->is_blank = read_db_info(l->disk, path, &corrupt) == 0 && corrupt.index == 0;
    l->is_wal_confirmed = corrupt.index > 0;
    bool is_ahead = corrupt.index > last;
    mem_free(path);
    if (is_ahead) {
        buf_printf(error,
                   "the WAL is also truncated: it has entries up to %" PRIu64
                   ", the database up to %" PRIu64,
                   last, corrupt.index);
    }
    return is_ahead ? ERR_CORRUPT : 0;
}

int db_replace_open(const struct driver_config *config, struct db_replace *out, struct buf *error)
{
    struct db_replace l = {.disk = config->env->disk, .data_dir = config->data_dir};
    struct raft_snapshot_meta snap = {0};
    unsigned before = thread_role_set(THREAD_ALL); /* no other thread uses the directory */
    l.snap_dir = data_dir_path(config->data_dir, DATA_DIR_SNAP);
    wal_contents_init(&l.contents);
    int err = read_wal(&l, config, &snap, error);
    l.min_index = snap.index;
    l.min_term = snap.term;
    l.ids = l.contents.metadata;
    if (err == 0 && !has_other_members(&l, &snap.conf)) {
        buf_printf(error, "this is the only member");
        err = ERR_NOT_FOUND;
    }
    if (err == 0) {
        err = check_db_not_ahead(&l, error);
    }
    (void)thread_role_set(before);
    if (err != 0) {
        db_replace_close(&l);
        return err;
    }
    *out = l;
    return 0;
}

void db_replace_close(struct db_replace *l)
{
    unsigned before = thread_role_set(THREAD_ALL);
    if (l->wal != NULL) {
        (void)wal_close(l->wal); /* everything that matters is already synced */
    }
    (void)thread_role_set(before);
    wal_contents_deinit(&l->contents);
    mem_free(l->snap_dir);
}

/* ---- the received database ---- */

int db_replace_check(const struct db_replace *l, const struct raft_message *m)
{
    const struct raft_snapshot_meta *meta = &m->snapshot->meta;
    const struct wal_contents *c = &l->contents;
    if (meta->term == 0 || meta->term > m->term || m->from == 0 || meta->conf.voters.count == 0) {
        return ERR_MALFORMED;
    }
    if (meta->index < l->min_index) {
        return ERR_GAP;
    }
    if (meta->index > c->last ||
        (meta->index > l->min_index && meta->index > c->hard_state.commit)) {
        return 0;
    }
    return wal_contents_term(c, meta->index, l->min_term) == meta->term ? 0 : ERR_MISMATCH;
}

/* Writes the sender's term before the snapshot record, so that a leader of an older term never sees
 * entries here that it lacks. The vote in that term goes to the sender, which is harmless and
 * prevents a second vote (R4). */
static int record_in_wal(struct db_replace *l, const struct raft_message *m, struct slice v2_json,
                         enum raftpb_encoding emission)
{
    const struct raft_hard_state *old = &l->contents.hard_state;
    const struct raft_hard_state hard = {.term = m->term, .vote = m->from, .commit = old->commit};
    wal_set_encoding(l->wal, emission);
    int err = snap_save(l->disk, l->snap_dir, v2_json, &m->snapshot->meta, emission);
    if (err == 0 && (m->term > old->term || (m->term == old->term && old->vote == 0))) {
        err = wal_append(l->wal, NULL, 0, &hard);
    }
    if (err != 0) {
        return err;
    }
    return wal_append_snapshot(l->wal, &m->snapshot->meta);
}

static int keep_old_file(const struct db_replace *l)
{
    char *from = data_dir_db_from_snap(l->snap_dir),
         *to = data_dir_path(l->data_dir, DATA_DIR_OLD_DB);
    char *dir = env_path_dir(to);
    int err = env_mkdir_all(l->disk, dir, DIR_MODE);
    if (err == 0 && env_exists(l->disk, from) && !(l->is_blank && env_exists(l->disk, to))) {
        err = l->disk->ops->rename(l->disk, from, to);
    }
    if (err == 0) {
        err = l->disk->ops->sync_dir(l->disk, dir);
    }
    mem_free(dir);
    mem_free(to);
    mem_free(from);
    return err;
}

int db_replace_install(struct db_replace *l, const struct raft_message *m, struct slice v2_json)
{
    const struct raft_snapshot_meta *meta = &m->snapshot->meta;
    assert_thread(THREAD_WAL);
    ensure(meta->index >= l->min_index);
    struct db_info received;
    char *path = snap_db_path(l->snap_dir, meta->index);
    int err = read_db_info(l->disk, path, &received);
    mem_free(path);
    if (err == 0) {
        err = record_in_wal(l, m, v2_json, compat_rules(received.compat_version)->encoding);
    }
    if (err != 0) {
        return err;
    }
    err = keep_old_file(l);
    if (err != 0) {
        return err;
    }
    err = resync_marker_set(l->disk, l->data_dir, RESYNC_MARKER_NONE);
    if (err != 0) {
        return err;
    }
    err = snap_db_install(l->disk, l->snap_dir, meta->index);
    if (err != 0) {
        return err;
    }
    return snap_release_dbs(l->disk, l->snap_dir, meta->index);
}
