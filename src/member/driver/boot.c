/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/boot.h"

#include <stdarg.h>

#include "apply/apply.h"
#include "base/bytes.h"
#include "base/error_text.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "base/log.h"
#include "driver/db_repair.h"
#include "driver/quota_file.h"
#include "driver/resync_marker.h"
#include "driver/pin_check.h"
#include "driver/v2_check.h"
#include "env/data_dir.h"
#include "membership/bootstrap.h"
#include "membership/cluster_update.h"
#include "membership/initial_cluster.h"
#include "snap/snap.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600 };

/* Temporary state of the startup, not needed after core_create. */
struct boot {
    struct driver *d;
    struct buf error; /* the text of the last failure */
    struct wal_contents contents;
    struct raft_snapshot_meta snap; /* newest that the WAL confirms; index 0 = none */
    struct buf v2_json;             /* of `snap`; empty if its file is unusable */
    struct wal_metadata metadata;
};

static const struct schema_boot *schema_of(const struct boot *b)
{
    ensure(b->d->db->has_schema);
    return &b->d->db->schema;
}

PRINTF_LIKE(3, 4) static int boot_fail(struct boot *b, int err, const char *fmt, ...)
{
    ensure(err != 0);
    va_list ap;
    va_start(ap, fmt);
    buf_clear(&b->error);
    buf_vprintf(&b->error, fmt, ap);
    va_end(ap);
    return err;
}

/* Maps corruption in the database file to ERR_DATABASE, which a resync can fix
 * (integrity/corrupt_db_replace.h). */
static int map_database_error(int err)
{
    bool is_corruption = err == ERR_CORRUPT || err == ERR_CHECKSUM || err == ERR_TRUNCATED ||
                         err == ERR_MALFORMED || err == ERR_IO;
    return is_corruption ? ERR_DATABASE : err;
}

/* ---- directories ---- */

/* Checks that `dir` is writable by creating a `.touch` file (storage-formats 7.2). */
static int check_writable(struct boot *b, const char *dir, const char *kind)
{
    struct env_disk *disk = b->d->env->disk;
    char *path = env_path_join(dir, ".touch");
    struct env_file *f;
    int err = disk->ops->open(disk, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, FILE_MODE, &f);
    if (err == 0) {
        f->ops->close(f);
        err = disk->ops->unlink(disk, path);
    }
    mem_free(path);
    if (err != 0) {
        err = boot_fail(b, err, "cannot write to %s directory: open %s/.touch: ", kind, dir);
        env_disk_error(disk, &b->error);
    }
    return err;
}

static int make_dirs(struct boot *b)
{
    struct driver *d = b->d;
    ensure(d->snap_dir == NULL);
    struct env_disk *disk = d->env->disk;
    char *member = data_dir_path(d->config.data_dir, DATA_DIR_MEMBER);
    d->snap_dir = data_dir_path(d->config.data_dir, DATA_DIR_SNAP);
    d->has_separate_wal_dir = d->config.wal_dir != NULL && d->config.wal_dir[0] != 0;
    d->wal_dir = data_dir_wal(d->config.data_dir, d->config.wal_dir);
    int err = env_mkdir_all(disk, d->snap_dir, DIR_MODE);
    if (err != 0) {
        err = boot_fail(b, err, "cannot access data directory: %s: ", d->snap_dir);
        env_disk_error(disk, &b->error);
    }
    if (err == 0) {
        err = check_writable(b, d->config.data_dir, "data");
    }
    if (err == 0) {
        err = check_writable(b, member, "member");
    }
    if (err == 0) {
        err = env_sync_parent(disk, d->config.data_dir);
    }
    if (err == 0) {
        err = disk->ops->sync_dir(disk, d->config.data_dir);
    }
    if (err == 0) {
        err = disk->ops->sync_dir(disk, member);
    }
    mem_free(member);
    return err;
}

static int reject_partial_restore(struct boot *b)
{
    const struct driver *d = b->d;
    char *path = data_dir_db_from_snap(d->snap_dir);
    bool is_reserved = snap_is_placeholder(d->env->disk, path);
    mem_free(path);
    if (!is_reserved) {
        return 0;
    }
    return boot_fail(b, ERR_CORRUPT,
                     "a `snapshot restore` into %s did not finish; if it is no longer running, "
                     "empty this directory and the --wal-dir directory, and restore again",
                     d->config.data_dir);
}

/* ---- raft snapshot and WAL ---- */

static struct wal_options wal_options_of(struct driver *d, struct buf *error)
{
    ensure(d->wal_dir != NULL);
    ensure(d->compat.rules != NULL);
    return (struct wal_options){
        .disk = d->env->disk,
        .dir = d->wal_dir,
        .segment_bytes = d->config.wal_segment_bytes,
        .encoding = d->compat.rules->encoding,
        .no_sync = d->config.no_sync,
        .zero_segments = true,
        .marks_syncs = true,
        .max_segments = d->config.max_wals,
        .error = error,
    };
}

static int find_snapshot(struct boot *b)
{
    ensure(b->snap.index == 0);
    struct buf cause = BUF_INIT;
    struct wal_options o = wal_options_of(b->d, &cause);
    int err = wal_newest_snapshot(&o, &b->snap);
    if (err != 0) {
        error_facts_set(CAUSE_WAL_UNREADABLE, "");
        err = boot_fail(b, err, "cannot read the WAL: %s", buf_cstr(&cause));
    }
    buf_deinit(&cause);
    return err;
}

/* Installs a received database if a crash interrupted its installation (storage-formats 8, case
 * F4). */
static int catch_up_database(struct boot *b)
{
    if (b->snap.index <= schema_of(b)->consistent_index) {
        return 0;
    }
    struct driver *d = b->d;
    ensure(d->core == NULL); /* the file is not in use yet */
    ensure(d->db->store == NULL);
    raft_index db_index = schema_of(b)->consistent_index;
    log_info("Recovering from snapshot backend", LOG_U64("consistent-index", db_index),
             LOG_U64("snapshot-index", b->snap.index));
    db_generation_close(d->db);
    int err = snap_db_install(d->env->disk, d->snap_dir, b->snap.index);
    if (err == 0) {
        err = db_generation_open(d->db, &b->error);
    }
    if (err == 0 && schema_of(b)->consistent_index >= b->snap.index) {
        return 0;
    }
    error_facts_set(CAUSE_DATABASE_UNUSABLE, "");
    /* The message for a missing file is etcd's, because scripts match it. */
    return boot_fail(b, err == 0 || err == ERR_NOT_FOUND ? ERR_DATABASE : map_database_error(err),
                     "database file (%s/db index %llu) does not match with snapshot (index %llu): "
                     "%s",
                     d->snap_dir, (unsigned long long)db_index, (unsigned long long)b->snap.index,
                     err == ERR_NOT_FOUND ? "failed to find database snapshot file (snap: snapshot "
                                            "file doesn't exist)"
                                          : err_text(err == 0 ? ERR_MISMATCH : err));
}

static void drop_stale_tail(struct boot *b)
{
    raft_index from = wal_contents_drop_stale(&b->contents, b->snap.term);
    if (from != 0) {
        log_info("dropping entries that the snapshot has replaced", LOG_U64("index", from));
    }
}

static int read_wal(struct boot *b)
{
    struct driver *d = b->d;
    ensure(d->wal == NULL);
    struct buf cause = BUF_INIT;
    struct wal_options o = wal_options_of(d, &cause);
    struct raft_entry_id at = {b->snap.term, b->snap.index};
    o.applied = schema_of(b)->consistent_index;
    o.keep = cluster_update_filter;
    int err = wal_recover(&o, at, &d->wal, &b->contents);
    if (err == ERR_LOCKED) {
        err = boot_fail(b, err, "the WAL in %s is in use by another process: %s", d->wal_dir,
                        buf_cstr(&cause));
    } else if (err == ERR_NO_SPACE) {
        err = boot_fail(b, err, "cannot write to %s: %s", d->wal_dir, buf_cstr(&cause));
    } else if (err != 0) {
        error_facts_set(CAUSE_WAL_UNREADABLE, "");
        err = boot_fail(b, err, "cannot read the WAL: %s", buf_cstr(&cause));
    }
    buf_deinit(&cause);
    if (err != 0) {
        return err;
    }
    b->metadata = b->contents.metadata;
    d->stats.has_removed_wal_records = b->contents.may_lack_records;
    return 0;
}

static int check_wal_covers_database(struct boot *b)
{
    raft_index last = b->contents.last;
    if (schema_of(b)->consistent_index > last) {
        error_facts_set(CAUSE_DATABASE_UNUSABLE, "");
        return boot_fail(
            b, ERR_CORRUPT,
            "the database holds entry %llu but the WAL in %s ends at %llu: WAL files are "
            "missing or damaged; " DB_GENERATION_RECOVERY_HINT,
            (unsigned long long)schema_of(b)->consistent_index, b->d->wal_dir,
            (unsigned long long)last);
    }
    return 0;
}

/* Completes the WAL's snapshot record from the `.snap` file and the log. */
static int load_snapshot(struct boot *b)
{
    struct snap_file file;
    snap_file_init(&file);
    snap_load(b->d->env->disk, b->d->snap_dir, &b->snap, &file);
    b->snap = file.meta;
    b->v2_json = file.data;
    struct wal_options o = wal_options_of(b->d, NULL);
    int err = wal_snapshot_fill_term(&o, &b->snap);
    if (err != 0) {
        error_facts_set(CAUSE_DATABASE_UNUSABLE, "");
        return boot_fail(b, err,
                         "the Raft snapshot at index %llu has no term, and its entry in the WAL "
                         "cannot be read: %s; " DB_GENERATION_RECOVERY_HINT,
                         (unsigned long long)b->snap.index, err_text(err));
    }
    return 0;
}

/* ---- compatibility version ---- */

static bool has_v2_entries(const struct boot *b)
{
    struct wire_v2_request v2;
    for (size_t i = 0; i < b->contents.count; i++) {
        if (b->contents.entries[i].type == RAFT_ENTRY_NORMAL &&
            wire_v2_request_decode(b->contents.entries[i].data, &v2)) {
            return true;
        }
    }
    return false;
}

static int detect_compat_version(struct boot *b, struct semver cluster)
{
    struct semver none = {0};
    struct semver storage =
        schema_of(b)->has_storage_version ? schema_of(b)->storage_version : none;
    enum compat_version compat_version;
    int err = compat_detect(storage, cluster, &compat_version);
    /* no version was stored yet, so infer it from the WAL entries */
    if (err == ERR_NOT_FOUND) {
        compat_version = has_v2_entries(b) ? COMPAT_3_5 : COMPAT_LATEST;
        err = 0;
    }
    if (err == 0) {
        /* The core raises a lower version to the pin, as in a rolling upgrade. */
        const struct compat_rules *pin = b->d->compat.pin;
        b->d->compat.rules = pin != NULL && pin->compat_version < compat_version
                                 ? pin
                                 : compat_rules(compat_version);
        return 0;
    }
    char text[SEMVER_TEXT_MAX];
    semver_format(semver_is_none(storage) ? cluster : storage, text);
    return boot_fail(b, err, "version \"%s\" is not supported", text);
}

/* ---- the database's copies of Raft's state ---- */

static int write_repair(struct boot *b, const struct db_repair *repair)
{
    struct driver *d = b->d;
    struct buf cause = BUF_INIT;
    char *path = data_dir_db_from_snap(d->snap_dir);
    db_generation_close(d->db);
    int err = db_repair_write(repair, d->env->disk, path, &cause);
    if (err == 0) {
        err = db_generation_open(d->db, &b->error);
    } else {
        err =
            boot_fail(b, err, "cannot correct the database %s: %s", path, error_cstr(&cause, err));
    }
    mem_free(path);
    buf_deinit(&cause);
    return map_database_error(err);
}

/* Determines the members, the versions and the term at the database's index, and corrects the
 * database if it differs. */
static int repair_database(struct boot *b)
{
    struct driver *d = b->d;
    ensure(d->db->store == NULL);
    raft_index applied = schema_of(b)->consistent_index;
    const struct membership_sources sources = {
        .snapshot = &b->snap,
        .v2_json = buf_slice(&b->v2_json),
        .entries = b->contents.entries,
        .entry_count = b->contents.count,
        .applied = applied,
        .schema = schema_of(b),
        .stored = &d->db->members,
    };
    struct db_repair repair = {
        .applied = {wal_contents_term(&b->contents, applied, b->snap.term), applied}};
    struct buf cause = BUF_INIT;
    int err = membership_replay(&sources, &repair.cluster, &cause);
    if (err != 0) {
        error_facts_set(CAUSE_DATABASE_UNUSABLE, "");
        err = boot_fail(b, err,
                        "cannot determine the cluster's members from %s: %s. Nothing was changed. "
                        "To continue, " DB_GENERATION_RECOVERY_HINT,
                        d->config.data_dir, buf_cstr(&cause));
    } else {
        /* The file of an unsupported version must not be written. */
        err = detect_compat_version(b, repair.cluster.cluster_version);
    }
    if (err == 0 && db_repair_report(&repair, schema_of(b), &d->db->members)) {
        err = write_repair(b, &repair);
    }
    membership_deinit(&repair.cluster.membership);
    buf_deinit(&cause);
    return err;
}

/* ---- store ---- */

static int make_store(struct boot *b)
{
    struct driver *d = b->d;
    ensure(d->db->store == NULL);
    return map_database_error(db_generation_load(d->db, driver_random(d), &b->error));
}

/* ---- core ---- */

static struct raft_hard_state hard_state(const struct boot *b)
{
    struct raft_hard_state hard = b->contents.hard_state;
    if (hard.commit < schema_of(b)->consistent_index) {
        hard.commit = schema_of(b)->consistent_index; /* applied implies committed (R2) */
    }
    if (hard.commit < b->snap.index) {
        hard.commit = b->snap.index;
    }
    return hard;
}

static int64_t quota_of(const struct driver *d)
{
    const struct driver_config *dc = &d->config;
    int64_t quota = quota_file_load(d->env->disk, dc->data_dir, dc->quota_bytes);
    return quota == 0 ? LIMIT_QUOTA_BYTES_DEFAULT : quota;
}

static struct replica_config replica_config_of(const struct boot *b)
{
    const struct driver_config *dc = &b->d->config;
    return (struct replica_config){
        .member_id = b->metadata.node_id,
        .heartbeat_ms = dc->heartbeat_ms,
        .election_ticks = dc->election_ms / dc->heartbeat_ms,
        .snapshot_count =
            dc->snapshot_count == 0 ? LIMIT_SNAPSHOT_COUNT_DEFAULT : dc->snapshot_count,
        .snapshot_catchup = dc->snapshot_catchup,
        .raft_seed = driver_random(b->d),
        .log_bytes_max = dc->log_bytes_max,
        .backlog_bytes_max = dc->backlog_bytes_max,
        .message_bytes_max = dc->message_bytes_max,
        .advance_ticks = !dc->no_initial_tick_advance,
        .pre_vote = dc->pre_vote,
    };
}

static int make_core(struct boot *b)
{
    struct driver *d = b->d;
    const struct driver_config *dc = &d->config;
    ensure(d->core == NULL);
    ensure(d->db->store != NULL);
    ensure(dc->heartbeat_ms > 0);
    struct strv client_urls = {0};
    int err = urls_parse_list(dc->advertise_client_urls, &client_urls, NULL);
    d->quota_bytes = quota_of(d);
    struct core_config cc = {
        .replica = replica_config_of(b),
        .cluster_id = b->metadata.cluster_id,
        .name = dc->name,
        .client_urls = (const char *const *)client_urls.items,
        .client_url_count = client_urls.count,
        .compat = &d->compat,
        .auto_upgrade = dc->auto_upgrade,
        .has_inherited_version = pin_check_is_version_inherited(&b->snap, &b->contents),
        .request_bytes_max = dc->request_bytes_max,
        .txn_ops_max = dc->txn_ops_max,
        /* a standby must hold all that its source does */
        .quota_bytes = dc->is_standby ? -1 : d->quota_bytes,
        .compaction_batch =
            dc->compaction_batch == 0 ? LIMIT_COMPACTION_BATCH : dc->compaction_batch,
        .compaction_sleep_ms = dc->compaction_sleep_ms,
        .compact_hash_check = dc->compact_hash_check,
        .request_id_seed_ms = (uint64_t)(d->env->clock->ops->wall_ns(d->env->clock) / 1000000),
        .max_learners = dc->max_learners,
        .ignore_unknown_members = dc->ignore_unknown_members,
        .leader_priority = (uint32_t)(CORE_LEADER_PRIORITY_DEFAULT + dc->leader_priority_offset),
        .strict_reconfig_check = !dc->no_strict_reconfig_check,
        .fast_keep_alive = !dc->no_fast_keep_alive,
        .prioritize_revokes = dc->prioritize_revokes,
        .has_persisted_checkpoints = dc->lease_checkpoints_persist,
        .is_read_only = dc->is_read_only,
        .is_standby = dc->is_standby,
        .discards_v2_data = dc->discards_v2_data,
    };
    struct raft_boot rb = {
        .hard = hard_state(b),
        .base = {b->snap.term, b->snap.index},
        .entries = b->contents.entries,
        .entry_count = b->contents.count,
        .outline_last = b->contents.last,
        .applied = schema_of(b)->consistent_index,
        .snapshot = {.meta = b->snap},
    };
    if (err == 0) {
        err = membership_conf_state(&d->db->members, &rb.conf);
    }
    struct core_boot boot = {
        .db = d->db,
        .raft = &rb,
        .snapshot_index = b->snap.index,
    };
    if (err == 0) {
        err = core_create(&cc, &boot, &d->core);
    }
    strv_deinit(&client_urls);
    return err == 0 ? 0
                    : boot_fail(b, err, "cannot start raft from this directory: %s", err_text(err));
}

/* ---- bootstrap and join ---- */

/* Computes the members and their IDs from the flags. Errors are described in b->error. */
static int initial_members(struct boot *b, struct membership *out)
{
    const struct driver_config *dc = &b->d->config;
    struct initial_cluster ic = {0};
    struct strv advertised = {0};
    struct buf error = BUF_INIT;
    int err = initial_cluster_parse(dc->initial_cluster, &ic, &error);
    if (err == 0) {
        err = urls_parse_list(dc->advertise_peer_urls, &advertised, &error);
    }
    if (err == 0) {
        err = initial_cluster_verify_bootstrap(&ic, dc->name, &advertised, false, dc->resolver,
                                               &error);
    }
    if (err == 0) {
        err = initial_cluster_members(&ic, dc->initial_cluster_token, out, &error);
    }
    if (err != 0) {
        err = boot_fail(b, err, "%s", buf_cstr(&error));
    }
    initial_cluster_deinit(&ic);
    strv_deinit(&advertised);
    buf_deinit(&error);
    return err;
}

/* Builds the first entries of a new cluster, and the member and cluster IDs, from the flags. */
static int first_entries(struct boot *b, struct member_bootstrap *mb, struct wal_metadata *ids)
{
    ensure(mb->count == 0);
    struct membership ms;
    membership_init(&ms);
    int err = initial_members(b, &ms);
    if (err == 0) {
        err = member_bootstrap_build(&ms, b->d->compat.rules->encoding, false, mb);
    }
    if (err == 0) {
        *ids = (struct wal_metadata){
            .node_id = membership_find_name(&ms, b->d->config.name)->id,
            .cluster_id = membership_cluster_id(&ms),
        };
    }
    membership_deinit(&ms);
    return err;
}

/* Finds this member's ID in an existing cluster by its peer URLs, unless the leader issued one. */
static int joining_ids(struct boot *b, struct wal_metadata *ids)
{
    const struct driver_config *dc = &b->d->config;
    if (dc->issued_member_id != 0) {
        *ids = (struct wal_metadata){.node_id = dc->issued_member_id,
                                     .cluster_id = dc->existing_cluster_id};
        return 0;
    }
    ensure(dc->existing != NULL);
    struct initial_cluster ic = {0};
    struct membership ms;
    struct buf error = BUF_INIT;
    membership_init(&ms);
    int err = initial_cluster_parse(dc->initial_cluster, &ic, &error);
    if (err == 0) {
        err = initial_cluster_verify_join(&ic, dc->name, false, &error);
    }
    if (err == 0) {
        err = initial_cluster_members(&ic, dc->initial_cluster_token, &ms, &error);
    }
    if (err == 0) {
        err = membership_match_existing(&ms, dc->existing, dc->resolver, &error);
    }
    const struct member *self = err == 0 ? membership_find_name(&ms, dc->name) : NULL;
    if (err == 0 && self == NULL) {
        err = ERR_INVALID;
        buf_append_cstr(&error, "this member's name is not unique in --initial-cluster");
    }
    if (err == 0) {
        *ids = (struct wal_metadata){.node_id = self->id, .cluster_id = dc->existing_cluster_id};
    } else {
        err = boot_fail(b, err, "%s", buf_cstr(&error));
    }
    membership_deinit(&ms);
    initial_cluster_deinit(&ic);
    buf_deinit(&error);
    return err;
}

/* Continues a first start that was interrupted after creating the WAL and before writing its first
 * entry. */
static int resume_bootstrap(struct boot *b)
{
    ensure(b->d->core != NULL);
    struct member_bootstrap mb = {0};
    struct wal_metadata ids;
    int err = first_entries(b, &mb, &ids);
    if (err == 0 &&
        (ids.node_id != b->metadata.node_id || ids.cluster_id != b->metadata.cluster_id)) {
        err = boot_fail(
            b, ERR_MISMATCH,
            "the first start was interrupted, and its member ID (%llx) differs from the ID that "
            "the current flags produce (%llx); use the original flags, or remove %s",
            (unsigned long long)b->metadata.node_id, (unsigned long long)ids.node_id,
            b->d->config.data_dir);
    }
    if (err == 0) {
        err = core_bootstrap(b->d->core, mb.entries, mb.count);
    }
    member_bootstrap_deinit(&mb);
    return err;
}

/* Returns true if the WAL never had an entry: the first start was interrupted, or the member is
 * still joining. */
static bool is_untouched(const struct boot *b)
{
    return b->contents.last == 0 && schema_of(b)->consistent_index == 0 &&
           raft_hard_state_is_empty(&b->contents.hard_state);
}

/* ---- --force-new-cluster (storage-formats 7.6) ---- */

/* Discards the uncommitted entries, then appends and commits entries that remove all other
 * members. */
static int force_new_cluster(struct boot *b)
{
    struct driver *d = b->d;
    ensure(d->core == NULL); /* the core starts from what is written here */
    struct wal_contents *c = &b->contents;
    raft_index commit = hard_state(b).commit;
    if (c->last > commit) {
        log_info("discarding uncommitted WAL entries", LOG_U64("entry-index", commit + 1),
                 LOG_U64("commit-index-from-wal", commit),
                 LOG_U64("number-of-discarded-entries", c->last - commit));
        wal_contents_truncate(c, commit);
    }
    struct member_bootstrap mb = {0};
    int err =
        member_bootstrap_force_new(&b->snap.conf, c->entries, c->count, b->metadata.node_id,
                                   c->hard_state.term, c->last, d->compat.rules->encoding, &mb);
    if (err == 0) {
        err = wal_append(d->wal, mb.entries, mb.count, NULL);
    }
    if (err == 0) {
        err = wal_sync(d->wal);
    }
    if (err == 0) {
        for (size_t i = 0; i < mb.count; i++) {
            wal_contents_push(c, &mb.entries[i]);
        }
        c->hard_state.commit = c->last;
        log_info("forced a new cluster with this member as its only member",
                 LOG_HEX("local-member-id", b->metadata.node_id),
                 LOG_U64("commit-index", c->hard_state.commit));
    }
    member_bootstrap_deinit(&mb);
    return err == 0 ? 0 : boot_fail(b, err, "cannot force a new cluster: %s", err_text(err));
}

/* Reads the snapshot and the WAL, and makes the database agree with them. */
static int recover_storage(struct boot *b)
{
    int err = find_snapshot(b);
    if (err != 0) {
        return err;
    }
    err = catch_up_database(b);
    if (err != 0) {
        return err;
    }
    err = read_wal(b);
    if (err != 0) {
        return err;
    }
    err = load_snapshot(b);
    if (err != 0) {
        return err;
    }
    drop_stale_tail(b);
    err = check_wal_covers_database(b);
    if (err != 0) {
        return err;
    }
    return repair_database(b);
}

static int open_existing(struct boot *b)
{
    struct driver *d = b->d;
    int err = recover_storage(b);
    if (err == 0) {
        wal_set_encoding(d->wal, d->compat.rules->encoding);
        backend_committed_index_init(d->db->backend, schema_of(b)->consistent_index,
                                     schema_of(b)->term);
        err = boot_defrag(d);
        if (err != 0) {
            err = boot_fail(b, err, "cannot defragment %s/db: %s", d->snap_dir, err_text(err));
        }
    }
    if (err == 0) {
        err = make_store(b);
    }
    if (err == 0 && d->config.force_new_cluster) {
        err = force_new_cluster(b);
    }
    if (err == 0) {
        err = make_core(b);
    }
    if (err == 0 && is_untouched(b) && !d->config.is_existing_cluster) {
        err = resume_bootstrap(b);
    }
    if (err == 0) {
        log_info("restarting local member", LOG_HEX("local-member-id", b->metadata.node_id),
                 LOG_HEX("cluster-id", b->metadata.cluster_id),
                 LOG_U64("commit-index", b->contents.hard_state.commit));
    }
    return err;
}

/* Creates the WAL, the store and the core of a new member. Its bootstrap entries are committed at
 * once. Without any, it waits for the leader. */
static int start_new(struct boot *b, const struct member_bootstrap *mb)
{
    struct driver *d = b->d;
    ensure(d->wal == NULL);
    struct buf cause = BUF_INIT;
    struct wal_options o = wal_options_of(d, &cause);
    int err = boot_defrag(d);
    if (err == 0) {
        err = make_store(b);
    }
    if (err == 0) {
        err = wal_create(&o, &b->metadata, &d->wal);
        if (err != 0) {
            err = boot_fail(b, err, "cannot create the WAL: %s", buf_cstr(&cause));
            buf_deinit(&cause);
        }
    }
    if (err == 0) {
        err = make_core(b);
    }
    if (err == 0 && mb->count > 0) {
        err = core_bootstrap(d->core, mb->entries, mb->count);
    }
    if (err == 0) {
        log_info("starting local member", LOG_HEX("local-member-id", b->metadata.node_id),
                 LOG_HEX("cluster-id", b->metadata.cluster_id));
    }
    return err;
}

static int open_new(struct boot *b)
{
    struct driver *d = b->d;
    ensure(d->core == NULL);
    if (schema_of(b)->consistent_index > 0) {
        error_facts_set(CAUSE_WAL_MISSING, "");
        return boot_fail(b, ERR_CORRUPT,
                         "%s/db holds entries up to %llu, but there is no WAL in %s; check "
                         "--wal-dir, or restore the member from a snapshot",
                         d->snap_dir, (unsigned long long)schema_of(b)->consistent_index,
                         d->wal_dir);
    }
    if (d->config.must_exist) {
        return boot_fail(b, ERR_CORRUPT,
                         "the member's data in %s has vanished during the start; check the mounts",
                         d->config.data_dir);
    }
    if (d->config.is_existing_cluster && d->config.existing == NULL &&
        d->config.issued_member_id == 0) {
        return boot_fail(b, ERR_INVALID,
                         "cannot join without the member list of the existing cluster");
    }
    /* The database is empty, so a resync marker belongs to an earlier member in this directory. */
    if (resync_marker_get(d->env->disk, d->config.data_dir) != RESYNC_MARKER_NONE) {
        int err = resync_marker_set(d->env->disk, d->config.data_dir, RESYNC_MARKER_NONE);
        if (err != 0) {
            return boot_fail(b, err, "cannot remove %s/member/cairn/repair-wanted: %s",
                             d->config.data_dir, err_text(err));
        }
    }
    enum compat_version version =
        d->config.new_compat_version == 0 ? COMPAT_LATEST : d->config.new_compat_version;
    d->compat.rules = d->compat.pin != NULL ? d->compat.pin : compat_rules(version);
    struct member_bootstrap mb = {0};
    int err = d->config.is_existing_cluster ? joining_ids(b, &b->metadata)
                                            : first_entries(b, &mb, &b->metadata);
    if (err == 0) {
        err = start_new(b, &mb);
    }
    member_bootstrap_deinit(&mb);
    return err;
}

/* A complete WAL rebuilds the database silently, but the operator should know that the file
 * vanished. */
static void warn_if_database_missing(const struct driver *d)
{
    char *path = data_dir_db_from_snap(d->snap_dir);
    if (!env_exists(d->env->disk, path) && wal_exists(d->env->disk, d->wal_dir)) {
        log_warn("the database file is missing although the WAL exists; unless it was removed on "
                 "purpose, check the disk",
                 LOG_STR("path", path));
    }
    mem_free(path);
}

int boot_open(struct driver *d, struct buf *error)
{
    assert_thread(THREAD_MAIN);
    ensure(d->db == NULL);
    struct boot b = {.d = d};
    wal_contents_init(&b.contents);
    d->db = mem_alloc(sizeof(*d->db));
    db_generation_init(d->db, &d->db_options);
    d->compat.rules = compat_rules(COMPAT_LATEST); /* until it is detected */
    d->compat.pin = d->config.pin;
    int err = pin_check_directory(&d->config, &b.error);
    if (err == 0) {
        err = v2_check_directory(&d->config, &b.error);
    }
    if (err == 0) {
        err = make_dirs(&b);
        driver_db_options_init(d);
    }
    if (err == 0) {
        err = reject_partial_restore(&b);
    }
    if (err == 0) {
        err = snap_clean(d->env->disk, d->snap_dir);
    }
    if (err == 0) {
        warn_if_database_missing(d);
        err = map_database_error(db_generation_open(d->db, &b.error));
    }
    if (err == 0) {
        bool is_new = !wal_exists(d->env->disk, d->wal_dir);
        err = is_new ? open_new(&b) : open_existing(&b);
    }
    wal_contents_deinit(&b.contents);
    buf_deinit(&b.v2_json);
    db_generation_schema_drop(d->db);
    if (err != 0) {
        if (b.error.len == 0) {
            (void)boot_fail(&b, err, "cannot open the data directory %s: %s", d->config.data_dir,
                            err_text(err));
        }
        buf_append_cstr(error, buf_cstr(&b.error));
        boot_close(d);
    }
    buf_deinit(&b.error);
    return err;
}

void boot_close(struct driver *d)
{
    if (d->core != NULL) {
        core_destroy(d->core);
    }
    LIST_FOREACH (&d->old_dbs, n) {
        struct db_generation *e = LIST_ENTRY(n, struct db_generation, node);
        list_remove(n);
        db_generation_close(e);
        mem_free(e);
    }
    db_generation_close(d->db);
    mem_free(d->db);
    if (d->wal != NULL) {
        (void)wal_close(d->wal); /* everything acknowledged is already synced */
    }
    buf_deinit(&d->conf_written);
    mem_free(d->snap_dir);
    mem_free(d->wal_dir);
}
