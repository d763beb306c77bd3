/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/db_repair.h"

#include <inttypes.h>

#include "auth/auth.h"
#include "base/log.h"
#include "base/thread_role.h"
#include "bolt/whole_file.h"
#include "driver/driver.h"

/* ---- comparing ---- */

/* Logs the two texts if they differ, and clears them. Returns true if they differ. */
static bool report(const char *what, struct buf *stored, struct buf *correct)
{
    bool differs = !slice_equal(buf_slice(stored), buf_slice(correct));
    if (differs) {
        log_warn(DB_REPAIR_MESSAGE, LOG_STR("value", what), LOG_STR("stored", buf_cstr(stored)),
                 LOG_STR("correct", buf_cstr(correct)));
    }
    buf_deinit(stored);
    buf_deinit(correct);
    return differs;
}

static bool report_number(const char *what, uint64_t stored, uint64_t correct)
{
    struct buf a = BUF_INIT, b = BUF_INIT;
    buf_printf(&a, "%" PRIu64, stored);
    buf_printf(&b, "%" PRIu64, correct);
    return report(what, &a, &b);
}

static bool report_version(struct semver stored, struct semver correct)
{
    struct buf a = BUF_INIT, b = BUF_INIT;
    buf_printf(&a, "%" PRIu32 ".%" PRIu32, stored.major, stored.minor);
    buf_printf(&b, "%" PRIu32 ".%" PRIu32, correct.major, correct.minor);
    return report("cluster version", &a, &b);
}

static void put_member(struct buf *out, const struct membership *ms, uint64_t id)
{
    const struct member *m = membership_find(ms, id);
    if (m != NULL) {
        member_json(out, m);
    } else {
        buf_append_cstr(out, membership_is_removed(ms, id) ? "removed" : "absent");
    }
}

static bool report_member(const struct membership *stored, const struct membership *correct,
                          uint64_t id)
{
    struct buf what = BUF_INIT, a = BUF_INIT, b = BUF_INIT;
    buf_printf(&what, "member %" PRIx64, id);
    put_member(&a, stored, id);
    put_member(&b, correct, id);
    bool differs = report(buf_cstr(&what), &a, &b);
    buf_deinit(&what);
    return differs;
}

/* Returns the ID at position `i` of the members followed by the removed members. */
static uint64_t id_at(const struct membership *ms, size_t i)
{
    return i < ms->count ? ms->members[i].id : ms->removed[i - ms->count];
}

static bool report_members(const struct membership *stored, const struct membership *correct)
{
    bool differs = false;
    for (size_t i = 0; i < correct->count + correct->removed_count; i++) {
        differs |= report_member(stored, correct, id_at(correct, i));
    }
    for (size_t i = 0; i < stored->count + stored->removed_count; i++) {
        uint64_t id = id_at(stored, i);
        if (membership_find(correct, id) == NULL && !membership_is_removed(correct, id)) {
            differs |= report_member(stored, correct, id);
        }
    }
    return differs;
}

bool db_repair_report(const struct db_repair *repair, const struct schema_boot *schema,
                      const struct membership *members)
{
    bool differs = report_members(members, &repair->cluster.membership);
    differs |= report_version(schema->cluster_version, repair->cluster.cluster_version);
    differs |= report_number("consistent index", schema->consistent_index, repair->applied.index);
    /* The term has no meaning without an index. */
    if (repair->applied.index > 0) {
        differs |= report_number("term", schema->term, repair->applied.term);
    }
    return differs;
}

/* ---- writing ---- */

static int put_all(struct bolt_tx *tx, const struct db_repair *repair)
{
    int err = membership_tx_replace(tx, &repair->cluster.membership);
    if (err == 0 && repair->applied.index > 0) {
        err = schema_tx_put_index(tx, repair->applied.index, repair->applied.term);
    }
    if (err == 0 && !semver_is_none(repair->cluster.cluster_version)) {
        err = schema_tx_put_cluster_version(tx, repair->cluster.cluster_version);
    }
    return err;
}

static int write_file(const struct db_repair *repair, struct env_disk *disk, const char *path,
                      struct buf *error)
{
    const struct bolt_options options = {.disk = disk,
                                         .path = path,
                                         .record_bucket = SCHEMA_BUCKET_NAMES[SCHEMA_KEY],
                                         .error = error};
    struct bolt_db *db;
    struct bolt_tx *tx;
    int err = bolt_db_open(&options, &db);
    if (err != 0) {
        return err;
    }
    err = bolt_tx_begin(db, true, &tx);
    if (err == 0) {
        err = put_all(tx, repair);
        if (err == 0) {
            err = bolt_tx_commit_twice(tx);
        } else {
            bolt_tx_rollback(tx);
        }
    }
    if (err != 0) {
        bolt_db_error(db, error);
    }
    bolt_db_close(db);
    return err;
}

int db_repair_write(const struct db_repair *repair, struct env_disk *disk, const char *path,
                    struct buf *error)
{
    unsigned before = thread_role_set(THREAD_ALL); /* no other thread has this file */
    int err = write_file(repair, disk, path, error);
    (void)thread_role_set(before);
    return err;
}

/* ---- received snapshots ---- */

/* Before 3.5.5, etcd 3.5 does not always advance the stored index for an entry that writes nothing, such as
 * `alarm list` (etcd pull request 14429). Its database is complete nevertheless. */
static bool is_index_valid(const struct schema_boot *schema, raft_index index, struct semver sender)
{
    bool may_lag = sender.major == 3 && sender.minor == 5 && sender.patch < 5;
    return schema->consistent_index == index ||
           (may_lag && schema->consistent_index > 0 && schema->consistent_index < index);
}

static int check_contents(struct bolt_tx *tx)
{
    struct auth_store *auth = auth_store_create(NULL, NULL);
    const char *bucket;
    int err = auth_store_load(auth, tx, &bucket);
    auth_store_destroy(auth);
    /* Verify every page. The sender may not know of its own corruption, and installing this file
     * destroys the local database. */
    if (err != 0) {
        return err;
    }
    return bolt_scrub_all(tx);
}

/* Verifies a received database and fills repair->cluster. */
static int inspect(struct bolt_tx *tx, struct membership_sources sources, struct semver sender,
                   struct db_repair *repair, bool *out_differs, struct buf *error)
{
    struct schema_boot schema;
    struct membership stored = {0};
    int err = schema_boot_load(tx, &schema);
    if (err == 0 && !is_index_valid(&schema, repair->applied.index, sender)) {
        buf_printf(error, "the database is at index %" PRIu64, schema.consistent_index);
        err = ERR_MISMATCH;
    }
    if (err == 0) {
        err = membership_load(&stored, &schema);
    }
    if (err == 0) {
        err = check_contents(tx);
    }
    sources.stored = &stored;
    sources.schema = &schema;
    if (err == 0) {
        err = membership_replay(&sources, &repair->cluster, error);
    }
    /* The sender has just committed its database, so the version there is current. */
    repair->cluster.cluster_version = schema.cluster_version;
    *out_differs = err == 0 && db_repair_report(repair, &schema, &stored);
    membership_deinit(&stored);
    schema_boot_deinit(&schema);
    return err;
}

int driver_snapshot_prepare(struct env_disk *disk, const char *path,
                            const struct raft_snapshot_meta *meta, struct slice v2_json,
                            struct semver sender)
{
    const struct membership_sources sources = {.snapshot = meta, .v2_json = v2_json};
    struct db_repair repair = {.applied = {meta->term, meta->index}};
    struct buf error = BUF_INIT;
    struct bolt_tx *tx;
    bool differs = false;
    int err = bolt_open_readonly(disk, path, &error, &tx);
    if (err == 0) {
        err = inspect(tx, sources, sender, &repair, &differs, &error);
        bolt_close_readonly(tx);
    }
    if (differs) {
        err = db_repair_write(&repair, disk, path, &error);
    }
    if (err != 0 && error.len > 0) {
        log_warn("cannot use a received database", LOG_U64("snapshot-index", meta->index),
                 LOG_ERR(err), LOG_STR("detail", buf_cstr(&error)));
    }
    membership_deinit(&repair.cluster.membership);
    buf_deinit(&error);
    return err;
}
