/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the base, and judges the result.
 */
#include <inttypes.h>

#include "base/error_text.h"
#include "env/data_dir.h"
#include "rescue/internal.h"
#include "snap/snap.h"

enum { PROGRESS_CALLS = 256, CONFIRMING_RECORDS = 8 };

#define SEE_PAGE "\nSee docs/how-to/rescue.md"

void rescue_progress(struct rescue *r, const char *step, uint64_t done, uint64_t total)
{
    if (++r->progress_calls % PROGRESS_CALLS != 0) {
        return;
    }
    if (r->conf->poll != NULL) {
        r->conf->poll(r->conf->arg);
    }
    if (r->conf->on_progress != NULL) {
        r->conf->on_progress(r->conf->arg, step, done, total);
    }
}

/* ---- refusing ---- */

/* Completes the message that r->error has begun, with what a snapshot would have to be. */
static int refuse(struct rescue *r, int err)
{
    const struct log_summary *log = &r->log;
    buf_append_cstr(r->error,
                    ".\nUse another member's disk, or give --base a snapshot of this cluster");
    if (log->before > 0) {
        buf_printf(r->error, " that has entry %" PRIu64 ", the last one that the WAL lacks",
                   log->before);
    } else if (!log->starts_empty) {
        buf_append_cstr(r->error, " that was saved after its last restore");
    }
    buf_append_cstr(r->error,
                    ". An older snapshot can still be restored, without the later writes.");
    if (log->damaged_segment != NULL) {
        buf_printf(r->error, "\nThe WAL is damaged at offset %" PRIu64 " of %s.",
                   log->damaged_offset, log->damaged_segment);
    }
    buf_append_cstr(r->error, SEE_PAGE);
    return err;
}

static void damage_describe(const struct rescue *r)
{
    buf_printf(r->error, "the database in %s cannot be used: %s", r->conf->from.data_dir,
               buf_cstr(&r->report->damage));
}

static int refuse_rebuild(struct rescue *r, const char *reason)
{
    damage_describe(r);
    buf_printf(r->error, ".\nIt cannot be rebuilt: %s", reason);
    return refuse(r, ERR_CORRUPT);
}

static int refuse_snapshot(struct rescue *r, const char *reason)
{
    buf_printf(r->error, "the snapshot does not fit this member: %s", reason);
    if (r->report->damage.len == 0) {
        return error_append(r->error, ERR_MISMATCH,
                            ". The member's own database is usable, so omit --base");
    }
    buf_append_cstr(r->error, ". Also try without --base");
    return refuse(r, ERR_MISMATCH);
}

/* ---- judging the result ---- */

struct key_count {
    struct rescue *r;
    int64_t verified_from;
    struct map leases;
    struct map counters; /* for each live key, the one that has counted it */
    uint64_t verified, unverified, without_lease;
};

static int on_result_record(void *arg, struct slice key, struct slice value)
{
    struct key_count *c = arg;
    struct backend_rev rev;
    struct wire_kv kv;
    if (backend_rev_decode(key, &rev) != 0 || wire_kv_decode(value, &kv) != 0) {
        return ERR_CORRUPT;
    }
    rescue_progress(c->r, "counting keys", c->counters.len, 0);
    uint64_t *counter = map_remove(&c->counters, map_key_of(kv.key));
    if (counter != NULL) {
        --*counter;
    }
    if (rev.is_tombstone || value.len == 0) {
        return 0;
    }
    counter = rev.main >= c->verified_from ? &c->verified : &c->unverified;
    if (c->r->report->base == RESCUE_BASE_INTACT_START && kv.lease != 0 &&
        map_get(&c->leases, (uint64_t)kv.lease) == NULL) {
        counter = &c->without_lease;
    }
    ++*counter;
    (void)map_put(&c->counters, map_key_of(kv.key), counter);
    return 0;
}

static int result_count(struct rescue *r, struct bolt_tx *tx, int64_t verified_from)
{
    struct key_count c = {.r = r, .verified_from = verified_from};
    struct schema_boot schema;
    membership_deinit(&r->report->members);
    membership_init(&r->report->members);
    int err = schema_boot_load(tx, &schema);
    if (err != 0) {
        goto out;
    }
    err = membership_load(&r->report->members, &schema);
    if (err != 0) {
        goto out;
    }
    for (size_t i = 0; i < schema.lease_count; i++) {
        (void)map_put(&c.leases, (uint64_t)schema.leases[i].id, &c);
    }
    err = schema_bucket_walk(tx, SCHEMA_KEY, on_result_record, &c);
    r->report->keys = c.counters.len;
    r->report->unverified_keys = c.unverified;
out:
    schema_boot_deinit(&schema);
    map_deinit(&c.leases);
    map_deinit(&c.counters);
    if (err != 0) {
        return error_append(r->error, err, "cannot read the temporary copy in %s: %s", r->conf->to,
                            err_text(err));
    }
    return c.without_lease > 0 ? refuse_rebuild(r, "some of its leases are lost") : 0;
}

static enum rescue_verdict verdict_of(const struct rescue *r, const struct base *base,
                                      const struct cross_check *check)
{
    const struct log_summary *log = &r->log;
    bool is_confirmed = base->alignment.is_confirmed ||
                        check->base.equal + check->replayed.equal >= CONFIRMING_RECORDS;
    if (r->report->base == RESCUE_BASE_SNAPSHOT &&
        (!is_confirmed || check->base.different + check->replayed.different > 0)) {
        return RESCUE_UNCONFIRMED;
    }
    if (log->has_damaged_end || check->has_newer || u64_max(base->index, log->commit) > log->last) {
        return RESCUE_MAY_LACK_WRITES;
    }
    if (base->has_checksums) {
        return RESCUE_EXACT;
    }
    return base->root.has_unchecked_users && log->changes_users ? RESCUE_USERS_UNVERIFIED
                                                                : RESCUE_NO_LOSS_DETECTED;
}

/* A few different records are more damage. Many show that the base is not this member's. */
static int result_judge(struct rescue *r, const struct base *base)
{
    struct rescue_report *report = r->report;
    struct cross_check check = {0};
    struct bolt_tx *tx;
    struct bolt_bucket *keys;
    int err = result_open(r, &tx, &keys);
    if (err != 0) {
        return err;
    }
    if (report->base != RESCUE_BASE_DATABASE) {
        check = free_pages_compare(r, keys, base->revision, report->replayed.all.revision);
    }
    report->verdict = verdict_of(r, base, &check);
    /* An anchor that only repeats an old value shifts all later revisions. */
    bool is_shifted =
        check.has_newer && report->base == RESCUE_BASE_INTACT_START && !r->log.has_damaged_end;
    if (!is_shifted && check.base.different <= check.base.equal &&
        check.replayed.different <= check.replayed.equal) {
        int64_t from = base->alignment.verified_from;
        from = from > base->revision ? base->revision + 1 : from;
        err = result_count(r, tx, base->has_checksums ? 0 : from);
    } else if (report->base == RESCUE_BASE_SNAPSHOT) {
        err = refuse_snapshot(r, "the member's database has other records");
    } else {
        err = refuse_rebuild(r, "replaying the WAL gives other records than its pages have");
    }
    bolt_close_readonly(tx);
    return err;
}

/* ---- the bases ---- */

static int rebuild(struct rescue *r, enum rescue_base kind, const struct base *base)
{
    r->report->base = kind;
    int err = base_replay(r, base, r->log.last);
    if (err != 0) {
        return err;
    }
    return result_judge(r, base);
}

/* Like base_verify, but damage only fills `fault`. A base must also reach the WAL. */
static int file_verify(struct rescue *r, struct bolt_salvage *file, struct base *out,
                       struct buf *fault)
{
    int err = base_verify(r, file, out, fault);
    if (err == 0 && out->index < r->log.before) {
        buf_printf(fault, "it ends at entry %" PRIu64 ", and the WAL continues only with %" PRIu64,
                   out->index, r->log.before + 1);
    }
    return fault->len > 0 ? 0 : err;
}

static int file_open(struct rescue *r, struct bolt_salvage *file, const char *path)
{
    int err = bolt_salvage_open(file, r->conf->from.disk, path);
    if (err == 0 || err == ERR_NOT_FOUND) {
        return 0;
    }
    return error_append(r->error, err, "cannot read %s: %s", path, err_text(err));
}

static int snapshot_use(struct rescue *r)
{
    struct bolt_salvage file;
    struct base base = {0};
    struct buf fault = BUF_INIT;
    int err = file_open(r, &file, r->conf->base);
    if (err == 0) {
        err = file_verify(r, &file, &base, &fault);
    }
    if (fault.len > 0) {
        err = refuse_snapshot(r, buf_cstr(&fault));
    } else if (err == 0 && base.index > r->log.last) {
        err = refuse_snapshot(r, "it is newer than the WAL, or from another cluster");
    } else if (err == 0) {
        base.has_checksums = true;
        err = rebuild(r, RESCUE_BASE_SNAPSHOT, &base);
    }
    buf_deinit(&fault);
    root_deinit(&base.root);
    bolt_salvage_close(&file);
    return err;
}

static int repair(struct rescue *r)
{
    struct base base = {.revision = 1, .has_checksums = true};
    struct buf fault = BUF_INIT;
    if (r->log.starts_empty && r->log.last > 0) {
        return rebuild(r, RESCUE_BASE_EMPTY, &base);
    }
    int err = base_find_intact_start(r, &base, &fault);
    if (err == 0) {
        err = rebuild(r, RESCUE_BASE_INTACT_START, &base);
    } else {
        err = refuse_rebuild(r, buf_cstr(&fault));
    }
    root_deinit(&base.root);
    buf_deinit(&fault);
    return err;
}

/* A database from the leader supersedes the member's, if a crash prevented its installation. */
static int database_verify(struct rescue *r, struct base *out)
{
    char *dir = data_dir_path(r->conf->from.data_dir, DATA_DIR_SNAP);
    raft_index index = r->log.snapshot.index;
    char *paths[] = {data_dir_db_from_snap(dir), index > 0 ? snap_db_path(dir, index) : NULL};
    size_t count = index > 0 && env_exists(r->conf->from.disk, paths[1]) ? 2 : 1;
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        bolt_salvage_close(&r->db);
        root_deinit(&out->root);
        buf_clear(&r->report->damage);
        err = file_open(r, &r->db, paths[i]);
        if (err == 0) {
            err = file_verify(r, &r->db, out, &r->report->damage);
        }
        if (r->report->damage.len == 0 && out->index >= index) {
            break;
        }
    }
    mem_free(paths[0]);
    mem_free(paths[1]);
    mem_free(dir);
    return err;
}

/* `member` is NULL unless a server could read the directory. A server also needs parts of the file
 * that hold no data, and stops at damage in the WAL. */
static int database_use(struct rescue *r, const struct base *base,
                        const struct offline_member *member)
{
    size_t error_len = r->error->len;
    if (member == NULL || member->last.index != r->log.last) {
        return rebuild(r, RESCUE_BASE_DATABASE, base);
    }
    r->log.has_damaged_end = r->log.has_damaged_end || member->may_lack_writes;
    int err = member_replay(r, member);
    if (err == ERR_DATABASE) {
        r->error->len = error_len;
        return rebuild(r, RESCUE_BASE_DATABASE, base);
    }
    if (err != 0) {
        return err;
    }
    return result_judge(r, base);
}

static int base_choose(struct rescue *r, const struct base *own,
                       const struct offline_member *member)
{
    const struct rescue_config *conf = r->conf;
    if (conf->base != NULL) {
        return snapshot_use(r);
    }
    if (r->report->damage.len == 0) {
        return conf->to == NULL ? 0 : database_use(r, own, member);
    }
    if (conf->repairs) {
        return repair(r);
    }
    damage_describe(r);
    return error_append(r->error, ERR_CORRUPT, ".%s", OFFLINE_MEMBER_CORRUPT_ADVICE);
}

/* Any other failure of offline_member_open may be damage. */
static bool is_wrong_directory(const struct rescue *r, int err)
{
    struct env_disk *disk = r->conf->from.disk;
    char *db = data_dir_path(r->conf->from.data_dir, DATA_DIR_DB);
    bool is_wrong = err == ERR_LOCKED || err == ERR_ACCESS || !wal_exists(disk, r->wal_dir) ||
                    !env_exists(disk, r->conf->from.data_dir) || snap_is_placeholder(disk, db);
    mem_free(db);
    return is_wrong;
}

int rescue_run(const struct rescue_config *conf, struct rescue_report *out, struct buf *error)
{
    ensure(conf->repairs ? conf->to != NULL : conf->base == NULL);
    struct rescue r = {.conf = conf,
                       .report = out,
                       .error = error,
                       .wal_dir = offline_member_wal_dir(&conf->from)};
    struct offline_member member;
    struct base own = {0};
    size_t error_len = error->len;
    *out = (struct rescue_report){0};
    int err = offline_member_open(&conf->from, &member, error);
    bool is_readable = err == 0;
    if (!is_readable && is_wrong_directory(&r, err)) {
        goto out;
    }
    if (!is_readable && !conf->repairs) {
        buf_append_cstr(error, OFFLINE_MEMBER_CORRUPT_ADVICE);
        goto out;
    }
    error->len = error_len;
    err = log_summary_read(&r);
    if (err != 0) {
        goto out;
    }
    out->last_write_ms = member.last_write_ms;
    out->ids = r.log.ids;
    out->last_term = r.log.last > r.log.before ? log_summary_entry(&r.log, r.log.last)->term : 0;
    err = database_verify(&r, &own);
    if (err != 0) {
        goto out;
    }
    err = base_choose(&r, &own, is_readable ? &member : NULL);
out:
    root_deinit(&own.root);
    bolt_salvage_close(&r.db);
    log_summary_deinit(&r.log);
    offline_member_close(&member);
    mem_free(r.wal_dir);
    return err;
}

void rescue_report_deinit(struct rescue_report *report)
{
    buf_deinit(&report->damage);
    membership_deinit(&report->members);
}

const char *rescue_verdict_text(enum rescue_verdict verdict)
{
    static const char *const texts[] = {
        [RESCUE_EXACT] = "exact",
        [RESCUE_NO_LOSS_DETECTED] = "rebuilt, no loss detected",
        [RESCUE_USERS_UNVERIFIED] =
            "rebuilt, but the last changes of users and roles may be missing",
        [RESCUE_UNCONFIRMED] = "rebuilt, but the snapshot may be from another cluster",
        [RESCUE_MAY_LACK_WRITES] =
            "rebuilt, but the WAL is damaged: the last writes may be missing",
    };
    return texts[verdict];
}
