/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a stopped member's data directory. See offline_member.h.
 */
#include "backup/datadir/offline_member.h"

#include <inttypes.h>

#include "bolt/bolt.h"
#include "env/data_dir.h"
#include "membership/cluster_update.h"
#include "membership/replay.h"
#include "snap/snap.h"
#include "wal/wal.h"
#include "base/error_text.h"

struct dir_reader {
    const struct offline_member_dirs *dirs;
    struct offline_member *out;
    struct buf *error;
    char *snap_dir;
    char *db_path;
    char *wal_dir;
    struct schema_boot schema;      /* of the database that `out` describes */
    struct raft_snapshot_meta snap; /* the newest snapshot; index 0: none */
};

char *offline_member_wal_dir(const struct offline_member_dirs *dirs)
{
    return data_dir_wal(dirs->data_dir, dirs->wal_dir);
}

/* ---- data directory ---- */

static int check_data_dir(struct dir_reader *r)
{
    struct env_disk *disk = r->dirs->disk;
    const char *dir = r->dirs->data_dir;
    struct env_stat st;
    if (disk->ops->stat(disk, dir, &st) != 0) {
        buf_printf(r->error, "cannot read %s: ", dir);
        env_disk_error(disk, r->error);
        return ERR_NOT_FOUND;
    }
    int err = disk->ops->stat(disk, r->db_path, &st);
    if (err == ERR_ACCESS) {
        buf_printf(r->error, "cannot read %s: ", r->db_path);
        env_disk_error(disk, r->error);
        return err;
    }
    if (err != 0) {
        char *inner = env_path_join(dir, "snap/db");
        buf_printf(r->error, "%s is not a member's data directory: %s does not exist%s", dir,
                   r->db_path, env_exists(disk, inner) ? "; use the parent directory" : "");
        mem_free(inner);
        return ERR_INVALID;
    }
    if (snap_is_placeholder(disk, r->db_path)) {
        buf_printf(r->error,
                   "a `snapshot restore` into %s did not finish. Remove the directory's contents "
                   "and restore again",
                   dir);
        return ERR_INVALID;
    }
    return 0;
}

/* ---- database ---- */

static int db_open_readonly(struct dir_reader *r, const char *path, struct bolt_tx **out)
{
    struct buf cause = BUF_INIT;
    struct env_disk *disk = r->dirs->disk;
    int err = bolt_open_readonly(disk, path, &cause, out);
    if (err == ERR_LOCKED) {
        buf_printf(r->error, "%s is in use by a running member. Stop the member first",
                   r->dirs->data_dir);
    } else if (err != 0) {
        buf_printf(r->error, "cannot read the database %s: %s", path, error_cstr(&cause, err));
    }
    buf_deinit(&cause);
    return err;
}

static int db_read(struct dir_reader *r, struct bolt_tx *tx, const char *path)
{
    struct offline_member *s = r->out;
    struct schema_boot *boot = &r->schema;
    schema_boot_deinit(boot);
    int err = schema_boot_load(tx, boot);
    membership_deinit(&s->members);
    membership_init(&s->members);
    if (err != 0) {
        goto out;
    }
    err = membership_load(&s->members, boot);
    if (err != 0) {
        goto out;
    }
    err = schema_last_revision(tx, &s->revision);
out:
    if (err == 0) {
        s->index = boot->consistent_index;
        /* Compaction may have removed the newest records. */
        s->revision =
            s->revision > boot->scheduled_compact_rev ? s->revision : boot->scheduled_compact_rev;
    } else {
        buf_printf(r->error, "cannot read the database %s: %s", path, err_text(err));
    }
    return err;
}

/* Reads a database that was received from the leader but not installed before the member
 * stopped. */
static int read_received_snapshot(struct dir_reader *r)
{
    char *path = snap_db_path(r->snap_dir, r->snap.index);
    struct bolt_tx *tx;
    int err = db_open_readonly(r, path, &tx);
    if (err == 0) {
        err = db_read(r, tx, path);
        bolt_close_readonly(tx);
    }
    mem_free(path);
    return err;
}

/* ---- WAL ---- */

static int report_wal_error(struct dir_reader *r, int err, const char *text)
{
    buf_printf(r->error, "cannot read the WAL in %s: %s", r->wal_dir,
               text[0] != '\0' ? text : err_text(err));
    return err;
}

static int snapshot_find(struct dir_reader *r)
{
    struct buf cause = BUF_INIT;
    const struct wal_options o = {.disk = r->dirs->disk, .dir = r->wal_dir, .error = &cause};
    if (!wal_exists(o.disk, o.dir)) {
        buf_printf(r->error,
                   "no WAL found in %s. Set --wal-dir to its directory. If the WAL is lost, "
                   "restore the database alone with `snapshot restore --skip-hash-check %s`",
                   r->wal_dir, r->db_path);
        return ERR_NOT_FOUND;
    }
    int err = wal_newest_snapshot(&o, &r->snap);
    err = err == 0 ? 0 : report_wal_error(r, err, buf_cstr(&cause));
    buf_deinit(&cause);
    return err;
}

static void summarize_wal(struct offline_member *s, const struct wal_contents *c,
                          const struct raft_snapshot_meta *snap)
{
    s->ids = c->metadata;
    s->may_lack_writes = c->may_lack_records || c->is_torn;
    s->last = (struct raft_entry_id){wal_contents_term(c, c->last, snap->term), c->last};
    s->log_bytes = c->payload_bytes;
    s->committed = c->hard_state.commit > snap->index ? c->hard_state.commit : snap->index;
    /* an applied entry is committed */
    s->committed = s->committed > s->index ? s->committed : s->index;
}

/* Replaces the database's member list with Raft's at the same index. */
static int replay_members(struct dir_reader *r, const struct wal_contents *c,
                          const struct snap_file *snap)
{
    struct offline_member *s = r->out;
    struct v2store cluster;
    struct buf cause = BUF_INIT;
    /* etcd 3.4 stores no index before the first key. read_all reports an index beyond the log. */
    if (s->index == 0 || s->index < snap->meta.index || s->index > s->last.index) {
        return 0;
    }
    const struct membership_sources sources = {.snapshot = &snap->meta,
                                               .v2_json = buf_slice(&snap->data),
                                               .entries = c->entries,
                                               .entry_count = c->count,
                                               .applied = s->index,
                                               .schema = &r->schema,
                                               .stored = &s->members};
    int err = membership_replay(&sources, &cluster, &cause);
    if (err == 0) {
        membership_deinit(&s->members);
        s->members = cluster.membership;
    } else {
        buf_printf(r->error,
                   "cannot determine the cluster's members from %s: %s. Use another member's disk, "
                   "or restore the database alone with `snapshot restore --skip-hash-check %s`",
                   r->dirs->data_dir, buf_cstr(&cause), r->db_path);
    }
    buf_deinit(&cause);
    return err;
}

static int read_log(struct dir_reader *r, const struct wal_options *o, struct wal_contents *c)
{
    struct snap_file snap;
    snap_file_init(&snap);
    snap_load(o->disk, r->snap_dir, &r->snap, &snap);
    int err = wal_snapshot_fill_term(o, &snap.meta);
    if (err == 0) {
        (void)wal_contents_drop_stale(c, snap.meta.term);
        summarize_wal(r->out, c, &snap.meta);
        err = replay_members(r, c, &snap);
    } else {
        err = report_wal_error(r, err, "the term of its snapshot is unknown");
    }
    snap_file_deinit(&snap);
    return err;
}

static int read_wal(struct dir_reader *r)
{
    struct buf cause = BUF_INIT;
    const struct wal_options o = {
        .disk = r->dirs->disk, .dir = r->wal_dir, .keep = cluster_update_filter, .error = &cause};
    struct wal_contents c;
    struct wal *w;
    int err = wal_open(&o, (struct raft_entry_id){r->snap.term, r->snap.index}, false, &w);
    if (err != 0) {
        err = report_wal_error(r, err, buf_cstr(&cause));
        buf_deinit(&cause);
        return err;
    }
    wal_contents_init(&c);
    err = wal_read_all(w, &c);
    /* a missing snapshot record is acceptable */
    err = err == ERR_NOT_FOUND && c.has_metadata ? 0 : err;
    if (err != 0) {
        wal_error(w, &cause);
        err = report_wal_error(r, err, buf_cstr(&cause));
    } else if (!c.has_metadata) {
        err = report_wal_error(r, ERR_CORRUPT, "it contains no member ID");
    } else {
        err = read_log(r, &o, &c);
    }
    buf_deinit(&cause);
    wal_contents_deinit(&c);
    (void)wal_close(w); /* it was only read */
    return err;
}

static int on_segment(void *arg, const char *name)
{
    struct dir_reader *r = arg;
    struct env_disk *disk = r->dirs->disk;
    struct env_stat st;
    char *path = env_path_join(r->wal_dir, name);
    if (disk->ops->stat(disk, path, &st) == 0 && st.mtime_ms > r->out->last_write_ms) {
        r->out->last_write_ms = st.mtime_ms;
    }
    mem_free(path);
    return 0;
}

/* ---- entry points ---- */

static int read_all(struct dir_reader *r)
{
    struct offline_member *s = r->out;
    struct env_disk *disk = r->dirs->disk;
    int err = check_data_dir(r);
    if (err != 0) {
        return err;
    }
    err = db_open_readonly(r, r->db_path, &s->lock);
    if (err != 0) {
        return err;
    }
    err = db_read(r, s->lock, r->db_path);
    if (err != 0) {
        return err;
    }
    err = snapshot_find(r);
    if (err == 0 && r->snap.index > s->index) {
        err = read_received_snapshot(r);
    }
    if (err != 0) {
        return err;
    }
    err = read_wal(r);
    if (err != 0) {
        return err;
    }
    /* on failure, last_write_ms stays unknown */
    (void)disk->ops->list(disk, r->wal_dir, on_segment, r);
    if (err == 0 && s->last.index < s->index) {
        buf_printf(r->error,
                   "the database has applied entry %" PRIu64
                   ", but the WAL in %s ends at entry %" PRIu64
                   ": WAL files are missing or damaged",
                   s->index, r->wal_dir, s->last.index);
        err = ERR_CORRUPT;
    }
    return err;
}

int offline_member_open(const struct offline_member_dirs *dirs, struct offline_member *out,
                        struct buf *error)
{
    struct dir_reader r = {.dirs = dirs, .out = out, .error = error};
    *out = (struct offline_member){.lock = NULL};
    membership_init(&out->members);
    r.snap_dir = data_dir_path(dirs->data_dir, DATA_DIR_SNAP);
    r.db_path = data_dir_db_from_snap(r.snap_dir);
    r.wal_dir = offline_member_wal_dir(dirs);
    int err = read_all(&r);
    ensure(err != 0 || (out->index <= out->committed && out->index <= out->last.index));
    schema_boot_deinit(&r.schema);
    mem_free(r.snap_dir);
    mem_free(r.db_path);
    mem_free(r.wal_dir);
    return err;
}

void offline_member_close(struct offline_member *s)
{
    if (s->lock != NULL) {
        bolt_close_readonly(s->lock);
    }
    membership_deinit(&s->members);
    *s = (struct offline_member){.lock = NULL};
}

const char *offline_member_name(const struct offline_member *s)
{
    const struct member *self = membership_find(&s->members, s->ids.node_id);
    return self != NULL ? self->name : "";
}
