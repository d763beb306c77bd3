/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds a temporary data directory, and lets driver/wal_replay run an ordinary member on it.
 *
 * For a base, the WAL is written again: it starts at the base, and has no membership changes. Its
 * member is one of two voters, so it never leads, and expires no lease. The real members are derived
 * separately and stored at the end.
 */
#include "base/error_text.h"
#include "bolt/whole_file.h"
#include "env/data_dir.h"
#include "membership/cluster_update.h"
#include "membership/replay.h"
#include "rescue/internal.h"
#include "snap/snap.h"

enum { DIR_MODE = 0700, TERM = 1, VOTERS = 2, SEGMENT_BYTES = 16 << 20, CACHE_BYTES = 4 << 20 };

struct builder {
    struct rescue *r;
    const struct base *base;
    raft_index index; /* the last entry in the new directory */
    raft_index last;  /* the last entry to copy */
    struct membership voters;
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct bolt_bucket *keys;
    uint64_t records, uncommitted_bytes;
    struct wal *wal;
    uint64_t position; /* as in struct logged_entry */
};

/* ---- members ---- */

static int members_replay(const struct log_summary *log, const struct snap_file *from,
                          struct membership_sources sources, struct v2store *out)
{
    const struct wal_contents *c = &log->cluster_entries;
    size_t skipped = 0;
    while (skipped < c->count && c->entries[skipped].index <= from->meta.index) {
        skipped++;
    }
    sources.snapshot = &from->meta;
    sources.v2_json = buf_slice(&from->data);
    sources.entries = skipped < c->count ? c->entries + skipped : NULL;
    sources.entry_count = c->count - skipped;
    sources.applied = log->last;
    return from->meta.index < log->before ? ERR_GAP : membership_replay(&sources, out, NULL);
}

/* Raft's snapshot is the better source (membership/replay.h). The base's list is the last resort. */
static int members_derive(struct builder *b, const struct schema_boot *schema, struct v2store *out)
{
    const struct log_summary *log = &b->r->log;
    struct membership stored = {0};
    int err = membership_load(&stored, schema);
    if (err != 0) {
        membership_deinit(&stored);
        return err;
    }
    const struct membership_sources sources = {.schema = schema, .stored = &stored};
    char *dir = data_dir_path(b->r->conf->from.data_dir, DATA_DIR_SNAP);
    struct snap_file newest, own = {.meta.index = b->base->root.index};
    snap_file_init(&newest);
    snap_load(b->r->conf->from.disk, dir, &log->snapshot, &newest);
    v2store_encode(&own.data, &stored, schema->cluster_version);
    if (b->base->index <= log->last && (members_replay(log, &newest, sources, out) == 0 ||
                                        (membership_conf_state(&stored, &own.meta.conf) == 0 &&
                                         members_replay(log, &own, sources, out) == 0))) {
        membership_deinit(&stored);
    } else {
        *out = (struct v2store){stored, schema->cluster_version};
    }
    snap_file_deinit(&newest);
    snap_file_deinit(&own);
    mem_free(dir);
    return 0;
}

static int members_write(struct builder *b)
{
    struct schema_boot schema;
    struct v2store cluster = {0};
    int err = schema_boot_load(b->tx, &schema);
    if (err == 0) {
        err = members_derive(b, &schema, &cluster);
    }
    membership_deinit(&b->r->report->members);
    b->r->report->members = cluster.membership;
    if (err == 0 && semver_is_none(schema.cluster_version) &&
        !semver_is_none(cluster.cluster_version)) {
        err = schema_tx_put_cluster_version(b->tx, cluster.cluster_version);
    }
    schema_boot_deinit(&schema);
    if (err != 0) {
        return err;
    }
    return membership_tx_replace(b->tx, &b->voters);
}

static int members_restore(struct builder *b)
{
    return membership_tx_replace(b->tx, &b->r->report->members);
}

/* ---- the database ---- */

static int tx_begin(struct builder *b)
{
    int err = bolt_tx_begin(b->db, true, &b->tx);
    if (err != 0) {
        return err;
    }
    err = bolt_bucket_create_if_missing(b->tx, NULL, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]),
                                        &b->keys);
    if (err == 0) {
        bolt_bucket_pack(b->keys);
    }
    return err;
}

static int record_put(struct builder *b, struct slice key, struct slice value)
{
    rescue_progress(b->r, "copying records", ++b->records, 0);
    b->uncommitted_bytes += key.len + value.len;
    int err = bolt_bucket_put(b->keys, key, value);
    if (err != 0 || b->uncommitted_bytes < BOLT_COMPACT_BYTES) {
        return err;
    }
    b->uncommitted_bytes = 0;
    err = bolt_tx_commit(b->tx);
    b->tx = NULL;
    if (err != 0) {
        return err;
    }
    return tx_begin(b);
}

/* A fault may directly follow an anchor, so the walk ends at one that has a single record. */
static int on_record(void *arg, struct slice key, struct slice value,
                     const struct bolt_tree *bucket)
{
    struct builder *b = arg;
    const struct base *base = b->base;
    struct backend_rev rev;
    if (bucket != NULL || backend_rev_decode(key, &rev) != 0) {
        return ERR_CORRUPT;
    }
    if (rev.main > base->revision) {
        return ERR_END;
    }
    int err = record_put(b, key, value);
    if (err == 0 && rev.main == base->revision && rev.main == base->alignment.anchor_revision &&
        log_summary_entry(&b->r->log, base->alignment.anchor_index)->write_count == 1) {
        return ERR_END;
    }
    return err;
}

static int base_write(struct builder *b)
{
    const struct base *base = b->base;
    int err = bolt_salvage_walk(base->file, base->root.keys, on_record, b, NULL);
    if (err != 0 && err != ERR_END) {
        return err;
    }
    err = root_write(&base->root, &b->r->log, base->index, b->tx);
    if (err != 0) {
        return err;
    }
    err = schema_tx_put_index(b->tx, b->index, TERM);
    if (err != 0) {
        return err;
    }
    return members_write(b);
}

static int db_change(struct builder *b, int (*change)(struct builder *))
{
    char *path = data_dir_path(b->r->conf->to, DATA_DIR_DB);
    const struct bolt_options options = {.disk = b->r->conf->env->disk,
                                         .path = path,
                                         .create = true,
                                         .no_sync = true,
                                         .page_cache_bytes = CACHE_BYTES};
    int err = bolt_db_open(&options, &b->db);
    mem_free(path);
    if (err != 0) {
        return err;
    }
    b->tx = NULL;
    err = tx_begin(b);
    if (err == 0) {
        err = change(b);
    }
    if (err == 0) {
        err = bolt_tx_commit_twice(b->tx);
    } else if (b->tx != NULL) {
        bolt_tx_rollback(b->tx);
    }
    bolt_db_close(b->db);
    return err;
}

/* ---- the WAL ---- */

static bool is_about_members(const struct raft_entry *e)
{
    struct cluster_update u;
    cluster_update_from_entry(e, &u);
    bool is_attributes = u.kind == CLUSTER_UPDATE_ATTRIBUTES;
    cluster_update_deinit(&u);
    return is_attributes || e->type != RAFT_ENTRY_NORMAL;
}

/* Skips overwritten entries. --force-new-cluster overwrites them with the same index and term. */
static int on_wal_event(void *arg, const struct wal_event *event)
{
    struct builder *b = arg;
    const struct raft_entry *e = &event->entry;
    b->position += event->kind == WAL_EVENT_ENTRY;
    if (event->kind != WAL_EVENT_ENTRY || e->index != b->index + 1 || e->index > b->last ||
        b->position != log_summary_entry(&b->r->log, e->index)->position) {
        return 0;
    }
    const struct raft_entry copy = {
        .term = TERM, .index = ++b->index, .data = is_about_members(e) ? SLICE_NULL : e->data};
    rescue_progress(b->r, "copying the WAL's entries", b->index, b->last);
    return wal_append(b->wal, &copy, 1, NULL);
}

static int wal_fill(struct builder *b)
{
    const struct wal_options from = {.disk = b->r->conf->from.disk, .dir = b->r->wal_dir};
    struct raft_snapshot_meta snapshot = {.term = TERM, .index = b->index};
    const struct raft_hard_state state = {
        .term = TERM, .commit = u64_max(b->index, u64_min(b->r->log.commit, b->last))};
    int err = membership_conf_state(&b->voters, &snapshot.conf);
    if (err != 0) {
        return err;
    }
    err = wal_append_snapshot(b->wal, &snapshot);
    if (err != 0) {
        return err;
    }
    err = wal_salvage(&from, on_wal_event, b);
    if (err != 0) {
        return err;
    }
    return b->index < b->last ? ERR_GAP : wal_append(b->wal, NULL, 0, &state);
}

static int wal_build(struct builder *b)
{
    char *dir = data_dir_path(b->r->conf->to, DATA_DIR_DEFAULT_WAL);
    const struct wal_options options = {
        .disk = b->r->conf->env->disk, .dir = dir, .segment_bytes = SEGMENT_BYTES, .no_sync = true};
    const struct wal_metadata ids = {.node_id = 1, .cluster_id = 1};
    int err = wal_create(&options, &ids, &b->wal);
    mem_free(dir);
    if (err != 0) {
        return err;
    }
    err = wal_fill(b);
    int close_err = wal_close(b->wal);
    return err == 0 ? close_err : err;
}

/* ---- running ---- */

static int fail_write(const struct rescue *r, int err)
{
    return error_append(r->error, err, "cannot write the temporary copy in %s: %s", r->conf->to,
                        err_text(err));
}

static int directory_reset(const struct rescue *r)
{
    struct env_disk *disk = r->conf->env->disk;
    char *member = data_dir_path(r->conf->to, DATA_DIR_MEMBER);
    char *snap = data_dir_path(r->conf->to, DATA_DIR_SNAP);
    int err = env_exists(disk, member) ? env_remove_all(disk, member) : 0;
    if (err == 0) {
        err = env_mkdir_all(disk, snap, DIR_MODE);
    }
    mem_free(snap);
    mem_free(member);
    return err == 0 ? 0 : fail_write(r, err);
}

static void on_applied(void *arg, raft_index applied, raft_index last)
{
    const struct rescue_config *conf = ((struct rescue *)arg)->conf;
    if (conf->on_progress != NULL) {
        conf->on_progress(conf->arg, "replaying the WAL's entries", applied, last);
    }
}

static int member_run(struct rescue *r, const char *name)
{
    const struct wal_replay_config conf = {.env = r->conf->env,
                                           .data_dir = r->conf->to,
                                           .name = name,
                                           .wait = r->conf->wait,
                                           .on_progress = on_applied,
                                           .arg = r};
    struct buf cause = BUF_INIT;
    int err = wal_replay_run(&conf, &r->report->replayed, &cause);
    if (err != 0) {
        buf_printf(r->error, "cannot replay the WAL on the temporary copy in %s: %s", r->conf->to,
                   error_cstr(&cause, err));
    }
    buf_deinit(&cause);
    return err;
}

static int build_and_run(struct builder *b)
{
    int err = directory_reset(b->r);
    if (err != 0) {
        return err;
    }
    err = db_change(b, base_write);
    if (err == 0) {
        err = wal_build(b);
    }
    if (err != 0) {
        return fail_write(b->r, err);
    }
    err = member_run(b->r, "temporary");
    if (err != 0) {
        return err;
    }
    err = db_change(b, members_restore);
    return err == 0 ? 0 : fail_write(b->r, err);
}

int base_replay(struct rescue *r, const struct base *base, raft_index last)
{
    static const char *const urls[VOTERS] = {"http://one.invalid:2380", "http://two.invalid:2380"};
    ensure(base->index >= r->log.before && last <= r->log.last); /* R2 */
    /* A Raft snapshot needs an index, and entry 1 only adds a member. */
    struct builder b = {.r = r, .base = base, .index = u64_max(base->index, 1), .last = last};
    for (size_t i = 0; i < VOTERS; i++) {
        struct member voter;
        member_init(&voter);
        voter.id = i + 1;
        strv_add(&voter.peer_urls, slice_cstr(urls[i]));
        (void)membership_add(&b.voters, &voter);
    }
    int err = build_and_run(&b);
    if (membership_voter_count(&r->report->members) == 1) {
        r->report->replayed.committed = r->report->replayed.all;
    }
    membership_deinit(&b.voters);
    return err;
}

int member_replay(struct rescue *r, const struct offline_member *member)
{
    const struct rescue_config *conf = r->conf;
    int err = directory_reset(r);
    if (err != 0) {
        return err;
    }
    err = offline_member_copy(conf->env, &conf->from, conf->to, member->log_bytes, conf->clone,
                              r->error);
    if (err != 0) {
        return err;
    }
    return member_run(r, offline_member_name(member));
}

int result_open(struct rescue *r, struct bolt_tx **out, struct bolt_bucket **out_keys)
{
    char *path = data_dir_path(r->conf->to, DATA_DIR_DB);
    int err = bolt_open_readonly(r->conf->env->disk, path, r->error, out);
    mem_free(path);
    if (err != 0) {
        return err;
    }
    err = bolt_bucket_open(*out, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]), out_keys);
    if (err != 0) {
        bolt_close_readonly(*out);
        (void)fail_write(r, err);
    }
    return err;
}
