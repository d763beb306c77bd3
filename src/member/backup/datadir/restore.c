/* SPDX-License-Identifier: Apache-2.0
 *
 * Snapshot restore: builds the database, WAL and .snap file of a new cluster's member.
 *
 * The members of the new cluster are restored independently from the same file and must start with
 * equal databases and logs. etcd 3.5 to 3.7 must accept the result. The steps are:
 * 1. Validate the arguments and the directories.
 * 2. Copy the database and verify its hash.
 * 3. Rewrite the members, the optional revision bump and the consistent index in one transaction.
 *    meta/confState keeps the old cluster's value, as with etcd.
 * 4. Write the WAL with one ConfChange per member, the .snap file, and the WAL's snapshot record.
 *
 * On failure, everything created is removed. For crashes, see target_dir.h.
 * See storage-formats 5.4-5.6; test/unit/utl/utl_test.c.
 */
#include "backup/datadir/restore.h"

#include <inttypes.h>

#include "backend/backend.h"
#include "base/error_text.h"
#include "base/gocompat.h"
#include "base/hash.h"
#include "base/log.h"
#include "membership/bootstrap.h"
#include "membership/initial_cluster.h"
#include "membership/v2store.h"
#include "backup/datadir/target_dir.h"
#include "schema/compat_pin.h"
#include "schema/schema.h"
#include "snap/snap.h"
#include "wal/wal.h"
#include "backup/datadir/snapshot_file.h"
#include "base/bytes.h"

enum { COPY_BYTES = 8 << 20, SECTOR_BYTES = 512, DB_MODE = 0600 };
enum { TERM = 1 }; /* of a new cluster's initial entries and snapshot */

struct restore {
    const struct restore_conf *conf;
    struct buf *error;
    struct restore_target_dir dir;
    struct membership members;
    uint64_t cluster_id;
    uint64_t local_id;
    enum raftpb_encoding emission;
};

/* ---- errors ---- */

static int fail_os(struct restore *r, int err, const char *op, const char *path)
{
    return restore_target_dir_fail(&r->dir, r->error, err, op, path);
}

static int fail_err(struct restore *r, int err, const char *what)
{
    buf_printf(r->error, "%s: %s", what, err_text(err));
    return err;
}

/* ---- arguments ---- */

struct restore_conf restore_conf_make(struct env_disk *disk,
                                      void (*append_errno)(struct buf *error),
                                      const struct compat_rules *pin, const char *name)
{
    return (struct restore_conf){.disk = disk,
                                 .append_errno = append_errno,
                                 .pin = pin,
                                 .name = name,
                                 .file = "",
                                 .initial_cluster = "",
                                 .initial_cluster_token = "",
                                 .initial_advertise_peer_urls = "",
                                 .data_dir = "",
                                 .wal_dir = ""};
}

/* Builds the new cluster's membership from the flags. */
static int read_cluster(struct restore *r)
{
    const struct restore_conf *conf = r->conf;
    struct strv given = {0};
    struct strv urls = {0};
    struct initial_cluster ic = {0};
    strv_split(&given, conf->initial_advertise_peer_urls, ',');
    int err = urls_check(&given, &urls, r->error);
    if (err != 0) {
        goto out;
    }
    err = initial_cluster_parse(conf->initial_cluster, &ic, r->error);
    if (err != 0) {
        goto out;
    }
    err = initial_cluster_verify_bootstrap(&ic, conf->name, &urls, false, NULL, r->error);
    if (err != 0) {
        goto out;
    }
    err = initial_cluster_members(&ic, conf->initial_cluster_token, &r->members, r->error);
    for (size_t i = 0; err == 0 && i < r->members.count; i++) {
        if (strcmp(r->members.members[i].name, conf->name) == 0) {
            r->local_id = r->members.members[i].id;
        }
    }
    if (err == 0) {
        r->cluster_id = membership_cluster_id(&r->members);
    }
out:
    initial_cluster_deinit(&ic);
    strv_deinit(&urls);
    strv_deinit(&given);
    return err;
}

/* A restored cluster has no older members, so it may skip minor versions, as it does with etcd. */
static int check_pin(struct restore *r)
{
    const struct restore_conf *conf = r->conf;
    if (conf->pin == NULL) {
        return 0;
    }
    struct semver version = compat_db_version_read(conf->disk, conf->file).version;
    return compat_pin_check_snapshot(conf->pin, version, "the snapshot", r->error);
}

/* ---- copying the database ---- */

struct copy {
    struct restore *r;
    struct env_file *from;
    struct env_file *to;
    uint64_t size; /* of the database, without the trailing hash */
    bool has_hash; /* the source ends with a SHA-256 hash */
    uint8_t want[SHA256_BYTES];
    uint8_t got[SHA256_BYTES];
};

static int copy_create(struct copy *c, const char *path)
{
    struct env_disk *disk = c->r->conf->disk;
    int err = disk->ops->open(disk, path,
                              ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL |
                                  ENV_OPEN_BACKGROUND,
                              DB_MODE, &c->to);
    return err == 0 ? 0 : fail_os(c->r, err, "open", path);
}

static int copy_open(struct copy *c)
{
    struct restore *r = c->r;
    struct env_disk *disk = r->conf->disk;
    uint64_t size;
    size_t n;
    int err = disk->ops->open(disk, r->conf->file, ENV_OPEN_READ, 0, &c->from);
    if (err != 0) {
        return fail_os(r, err, "open", r->conf->file);
    }
    err = snapshot_file_inspect(c->from, r->conf->file, &c->has_hash, r->error);
    if (err != 0) {
        return err;
    }
    err = c->from->ops->size(c->from, &size);
    if (err == 0) {
        err = c->from->ops->read_at(c->from, c->want, SHA256_BYTES, size - SHA256_BYTES, &n);
    }
    if (err != 0) {
        return fail_os(r, err, "read", r->conf->file);
    }
    c->size = c->has_hash ? size - SHA256_BYTES : size;
    err = r->conf->moves_file ? 0 : restore_target_dir_reserve(&r->dir, r->error);
    if (err != 0) {
        return err;
    }
    return copy_create(c, r->dir.tmp_db_path);
}

/* While `current` is hashed, it is also written, and `next` is read. */
struct pipeline {
    struct copy *c;
    struct sha256 *sha;
    struct buf current, next;
    uint64_t offset; /* of `current` */
    int err;
};

static void pipeline_hash(void *arg)
{
    const struct pipeline *p = arg;
    sha256_update(p->sha, p->current.data, p->current.len);
}

static void pipeline_transfer(void *arg)
{
    struct pipeline *p = arg;
    const struct copy *c = p->c;
    const struct slice part = buf_slice(&p->current);
    uint64_t at = p->offset + part.len;
    size_t len = (size_t)u64_min(c->size - at, COPY_BYTES);
    buf_clear(&p->next);
    p->err = part.len == 0 ? 0 : c->to->ops->write_at(c->to, &part, 1, p->offset);
    if (p->err != 0 || len == 0) {
        return;
    }
    buf_reserve(&p->next, len);
    p->err = c->from->ops->read_at(c->from, p->next.data, len, at, &p->next.len);
    if (p->err == 0 && p->next.len == 0) {
        p->err = ERR_TRUNCATED;
    }
}

static int copy_bytes(struct copy *c)
{
    const struct restore_conf *conf = c->r->conf;
    struct pipeline p = {.c = c, .sha = sha256_create()};
    while (p.err == 0 && p.offset < c->size) {
        if (conf->run_both != NULL) {
            conf->run_both(pipeline_transfer, pipeline_hash, &p);
        } else {
            pipeline_hash(&p);
            pipeline_transfer(&p);
        }
        const struct buf done = p.current;
        p.offset += done.len;
        p.current = p.next;
        p.next = done;
        if (conf->on_progress != NULL) {
            conf->on_progress(conf->progress_arg, p.offset, c->size);
        }
    }
    sha256_finish(p.sha, c->got);
    buf_deinit(&p.current);
    buf_deinit(&p.next);
    return p.err == 0 ? 0 : fail_os(c->r, p.err, "copy", conf->file);
}

static void append_hash(struct buf *out, const uint8_t *sum)
{
    buf_append_byte(out, '[');
    for (size_t i = 0; i < SHA256_BYTES; i++) {
        buf_printf(out, i > 0 ? " %u" : "%u", sum[i]);
    }
    buf_append_byte(out, ']');
}

static int copy_check(struct copy *c)
{
    struct buf *error = c->r->error;
    if (c->r->conf->is_skip_hash_check) {
        return 0;
    }
    if (!c->has_hash) {
        buf_append_cstr(error, "snapshot missing hash but --skip-hash-check=false");
        return ERR_CHECKSUM;
    }
    if (memcmp(c->want, c->got, SHA256_BYTES) == 0) {
        return 0;
    }
    buf_append_cstr(error, "expected sha256 ");
    append_hash(error, c->want);
    buf_append_cstr(error, ", got ");
    append_hash(error, c->got);
    return ERR_CHECKSUM;
}

static int copy_db(struct restore *r)
{
    struct copy c = {.r = r};
    int err = copy_open(&c);
    if (err != 0) {
        goto out;
    }
    err = copy_bytes(&c);
    if (err != 0) {
        goto out;
    }
    err = copy_check(&c);
    if (err != 0) {
        goto out;
    }
    err = c.to->ops->sync(c.to);
    if (err != 0) {
        err = fail_os(r, err, "fsync", r->dir.tmp_db_path);
    }
out:
    if (c.from != NULL) {
        c.from->ops->close(c.from);
    }
    if (c.to != NULL) {
        c.to->ops->close(c.to);
    }
    return err;
}

static int move_or_copy_db(struct restore *r)
{
    struct env_disk *disk = r->conf->disk;
    if (r->conf->moves_file) {
        int err = restore_target_dir_reserve(&r->dir, r->error);
        if (err != 0 || disk->ops->rename(disk, r->conf->file, r->dir.tmp_db_path) == 0) {
            return err;
        }
    }
    return copy_db(r);
}

/* The size is unknown, but a database is a number of whole sectors. What remains is the hash. */
static int copy_stream(struct copy *c, restore_read_fn *read, void *arg, const char *to)
{
    struct sha256 *sha = sha256_create();
    struct buf pending = BUF_INIT;
    size_t rest = 0;
    int err;
    while ((err = read(arg, &pending, c->r->error)) == 0 && pending.len > rest) {
        rest = pending.len % SECTOR_BYTES;
        const struct slice sectors = slice_make(pending.data, pending.len - rest);
        if (sectors.len == 0) {
            continue;
        }
        err = c->to->ops->write_at(c->to, &sectors, 1, c->size);
        if (err != 0) {
            err = fail_os(c->r, err, "write", to);
            break;
        }
        sha256_update(sha, sectors.data, sectors.len);
        c->size += sectors.len;
        memmove(pending.data, pending.data + sectors.len, rest);
        pending.len = rest;
    }
    if (err == 0 && c->size == 0 && pending.len > 0) { /* so that it is not reported as empty */
        const struct slice all = buf_slice(&pending);
        (void)c->to->ops->write_at(c->to, &all, 1, 0);
    }
    c->has_hash = pending.len == SHA256_BYTES;
    if (c->has_hash) {
        memcpy(c->want, pending.data, SHA256_BYTES);
    }
    sha256_finish(sha, c->got);
    buf_deinit(&pending);
    return err;
}

/* Like copy_check, with our own texts. The copy lacks the checksum. */
static int stream_check(struct copy *c)
{
    const struct restore_conf *conf = c->r->conf;
    bool unused;
    int err = snapshot_file_inspect(c->to, conf->file, &unused, c->r->error);
    if (err != 0 || conf->is_skip_hash_check) {
        return err;
    }
    if (!c->has_hash) {
        return error_append(c->r->error, ERR_CHECKSUM,
                            "%s has no checksum, or is truncated inside it. Only for a copy of "
                            "member/snap/db, add --skip-hash-check",
                            conf->file);
    }
    return memcmp(c->want, c->got, SHA256_BYTES) == 0
               ? 0
               : snapshot_file_fail_checksum(conf->file, c->r->error);
}

int restore_snapshot_copy(const struct restore_conf *conf, restore_read_fn *read, void *arg,
                          const char *to, struct buf *error)
{
    struct restore r = {.conf = conf, .error = error, .dir.append_errno = conf->append_errno};
    struct copy c = {.r = &r};
    int err = copy_create(&c, to);
    if (err != 0) {
        return err;
    }
    err = copy_stream(&c, read, arg, to);
    if (err != 0) {
        goto out;
    }
    err = stream_check(&c);
    if (err != 0) {
        goto out;
    }
    err = c.to->ops->sync(c.to);
    if (err != 0) {
        err = fail_os(&r, err, "fsync", to);
    }
out:
    c.to->ops->close(c.to);
    return err;
}

/* ---- rewriting the database ---- */

static int bump_revision(struct restore *r, struct bolt_tx *tx)
{
    int64_t latest;
    int64_t bumped;
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    int err = schema_last_revision(tx, &latest);
    if (err != 0) {
        return fail_err(r, err, "cannot find the latest revision");
    }
    if (__builtin_add_overflow(latest, r->conf->bump_revision, &bumped)) {
        buf_append_cstr(r->error, "--bump-revision is too large");
        return ERR_TOO_LARGE;
    }
    log_info("bumping latest revision", LOG_I64("latest-revision", latest),
             LOG_I64("bump-amount", r->conf->bump_revision),
             LOG_I64("new-latest-revision", bumped));
    log_info("marking revision compacted", LOG_I64("revision", bumped));
    size_t n = backend_rev_encode((struct backend_rev){.main = bumped}, key);
    err = schema_tx_put(tx, SCHEMA_KEY, slice_make(key, n), SLICE_NULL);
    if (err == 0) {
        err = schema_tx_put_scheduled_compact(tx, bumped);
    }
    return err == 0 ? 0 : fail_err(r, err, "cannot bump the revision");
}

/* Chooses the protobuf encoding of the WAL from the snapshot's storage version: etcd 3.7 omits zero
 * fields, older versions write them. */
static int emission_of(struct bolt_tx *tx, enum raftpb_encoding *out)
{
    struct schema_boot boot;
    int err = schema_boot_load(tx, &boot);
    struct semver v37 = {3, 7, 0};
    if (err == 0) {
        bool is_37 = boot.has_storage_version && semver_compare(boot.storage_version, v37) >= 0;
        *out = is_37 ? RAFTPB_SPARSE : RAFTPB_ZEROS;
    }
    schema_boot_deinit(&boot);
    return err;
}

static void log_added(const struct restore *r, const struct member *m)
{
    char local[SCHEMA_ID_KEY_MAX];
    (void)schema_id_key(0, local);
    log_info("added member", LOG_HEX("cluster-id", r->cluster_id),
             LOG_STR("local-member-id", local), LOG_HEX("added-peer-id", m->id),
             LOG_STRS("added-peer-peer-urls", m->peer_urls.items, m->peer_urls.count),
             LOG_BOOL("added-peer-is-learner", m->is_learner));
}

static int put_members(struct restore *r, struct bolt_tx *tx)
{
    int err = membership_tx_replace(tx, &r->members);
    for (size_t i = 0; err == 0 && i < r->members.count; i++) {
        log_added(r, &r->members.members[i]);
    }
    return err == 0 ? 0 : fail_err(r, err, "cannot write the members");
}

static int change_db(struct restore *r, struct bolt_tx *tx)
{
    int err = emission_of(tx, &r->emission);
    if (err != 0) {
        return fail_err(r, err, "cannot read the snapshot's metadata");
    }
    log_info("Trimming membership information from the backend...");
    err = schema_tx_clear_alarms(tx);
    if (err == 0) {
        err = schema_tx_create_buckets(tx);
    }
    if (err != 0) {
        return fail_err(r, err, "cannot remove the old alarms");
    }
    if (r->conf->bump_revision > 0) {
        err = bump_revision(r, tx);
    }
    if (err != 0) {
        return err;
    }
    err = put_members(r, tx);
    if (err != 0) {
        return err;
    }
    err = schema_tx_put_index(tx, r->members.count, TERM);
    if (err != 0) {
        err = fail_err(r, err, "cannot write the consistent index");
    }
    return err;
}

static int write_db(struct restore *r)
{
    ensure(r->dir.created_len > 0 && !r->dir.has_wal);
    struct buf cause = BUF_INIT;
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct bolt_options opts = {.disk = r->conf->disk,
                                .path = r->dir.tmp_db_path,
                                .create = r->conf->is_new_database,
                                .error = &cause};
    int err = bolt_db_open(&opts, &db);
    if (err != 0) {
        buf_printf(r->error, "failed to open database: %s", error_cstr(&cause, err));
        buf_deinit(&cause);
        return err;
    }
    err = bolt_tx_begin(db, true, &tx);
    if (err == 0) {
        err = change_db(r, tx);
        if (err != 0) {
            bolt_tx_rollback(tx);
        } else if ((err = bolt_tx_commit_twice(tx)) != 0) {
            bolt_db_error(db, &cause);
            err = fail_err(r, err, buf_cstr(&cause));
            buf_deinit(&cause);
        }
    } else {
        err = fail_err(r, err, "cannot modify the database");
    }
    bolt_db_close(db);
    return err;
}

/* ---- WAL and snapshot ---- */

static int save_snap(struct restore *r, const struct member_bootstrap *b)
{
    struct buf json = BUF_INIT;
    v2store_encode(&json, &r->members, (struct semver){0});
    int err =
        snap_save(r->conf->disk, r->dir.snap_dir, buf_slice(&json), &b->snapshot, r->emission);
    buf_deinit(&json);
    return err;
}

static int wal_fill(struct restore *r, struct wal *w, struct member_bootstrap *b)
{
    int err = wal_append(w, b->entries, b->count, &b->hard_state);
    if (err != 0) {
        return err;
    }
    err = wal_sync(w);
    if (err != 0) {
        return err;
    }
    err = save_snap(r, b);
    if (err != 0) {
        return err;
    }
    return wal_append_snapshot(w, &b->snapshot);
}

static int write_wal(struct restore *r)
{
    struct buf cause = BUF_INIT;
    struct wal_options opts = {
        .disk = r->conf->disk, .dir = r->dir.wal_dir, .encoding = r->emission, .error = &cause};
    struct wal_metadata metadata = {.node_id = r->local_id, .cluster_id = r->cluster_id};
    struct member_bootstrap b;
    struct wal *w;
    int err = member_bootstrap_build(&r->members, r->emission, true, &b);
    if (err != 0) {
        return fail_err(r, err, "too many members");
    }
    /* The log must end at the consistent index that change_db has written. */
    ensure(b.snapshot.term == TERM && b.snapshot.index == r->members.count);
    ensure(b.count == b.snapshot.index && b.hard_state.commit == b.snapshot.index);
    restore_target_dir_wal_begin(&r->dir);
    err = wal_create(&opts, &metadata, &w);
    if (err == 0) {
        restore_target_dir_wal_created(&r->dir);
        err = wal_fill(r, w, &b);
        int closed = wal_close(w);
        if (err == 0) {
            err = closed;
        }
    }
    member_bootstrap_deinit(&b);
    if (err != 0) {
        buf_printf(r->error, "cannot write the WAL: %s", error_cstr(&cause, err));
        buf_deinit(&cause);
    }
    return err;
}

/* ---- entry point ---- */

static void log_restore(const struct restore *r, const char *msg)
{
    log_info(msg, LOG_STR("path", r->conf->file), LOG_STR("wal-dir", r->dir.wal_dir),
             LOG_STR("data-dir", r->dir.data_dir), LOG_STR("snap-dir", r->dir.snap_dir),
             LOG_U64("initial-memory-map-size", r->conf->map_size));
}

static int files_write(struct restore *r)
{
    int err = move_or_copy_db(r);
    if (err != 0) {
        return err;
    }
    err = write_db(r);
    if (err != 0) {
        return err;
    }
    err = write_wal(r);
    if (err != 0) {
        return err;
    }
    return restore_target_dir_finish(&r->dir, r->error);
}

int restore_snapshot(const struct restore_conf *conf, struct buf *error)
{
    struct restore r = {.conf = conf, .error = error};
    restore_target_dir_init(&r.dir, conf);
    membership_init(&r.members);
    int err = read_cluster(&r);
    if (err != 0) {
        goto out;
    }
    err = restore_target_dir_check(&r.dir, error);
    if (err != 0) {
        goto out;
    }
    err = check_pin(&r);
    if (err != 0) {
        goto out;
    }
    log_restore(&r, "restoring snapshot");
    err = files_write(&r);
    if (err == 0) {
        log_restore(&r, "restored snapshot");
    } else {
        /* so that the command can be run again */
        restore_target_dir_rollback(&r.dir, TERM, r.members.count);
    }
out:
    membership_deinit(&r.members);
    restore_target_dir_deinit(&r.dir);
    return err;
}
