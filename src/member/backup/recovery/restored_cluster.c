/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/recovery/restored_cluster.h"
#include "backup/repository/timeline.h"

#include <inttypes.h>

#include "base/err.h"
#include "base/log.h"
#include "membership/initial_cluster.h"

enum { RESERVE_TRIES_MAX = 16 };

static int64_t max_i64(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

int64_t backup_restored_start_revision(const struct backup_timeline_info *timelines, size_t count,
                                       int64_t reserved)
{
    int64_t used = reserved;
    /* A restored cluster may have served clients without completing a base backup. */
    for (size_t i = 0; i < count; i++) {
        used = max_i64(used, timelines[i].has_origin ? timelines[i].origin.start_revision : 0);
    }
    return max_i64(backup_bump_above_timelines(timelines, count), backup_bump_revision(used));
}

static bool continues_point(const struct backup_timeline_info *e, struct backup_timeline from,
                            const struct backup_point *point, bool is_latest)
{
    if (!e->has_origin) {
        return e->timeline.number > from.number;
    }
    const struct backup_origin *o = &e->origin;
    bool is_child = o->parent.number == from.number && o->parent.cluster_id == from.cluster_id;
    /* Late uploads can extend the parent after the restore, so its latest revision may differ. */
    return is_child && (o->revision == point->revision ||
                        (is_latest && max_i64(e->time_s, o->time_s) >= point->time_s));
}

const struct backup_timeline_info *
backup_restored_find_existing(const struct backup_timeline_info *timelines, size_t count,
                              size_t from, const struct backup_point *point, bool is_latest,
                              uint32_t abandoned)
{
    const struct backup_timeline_info *found = NULL;
    ensure(from < count);
    for (size_t i = 0; i < count; i++) {
        uint32_t above = found == NULL ? abandoned : found->timeline.number;
        if (timelines[i].timeline.number > above &&
            continues_point(&timelines[i], timelines[from].timeline, point, is_latest)) {
            found = &timelines[i];
        }
    }
    return found;
}

/* Appends the text from which the restored cluster's IDs are derived. */
static void id_seed(struct backup_timeline timeline, int64_t revision, int64_t start_revision,
                    struct buf *out)
{
    char name[BACKUP_NAME_BYTES];
    backup_timeline_name(&timeline, name);
    buf_printf(out, "%s %" PRId64 " %" PRId64, name, revision, start_revision);
}

int backup_restored_init(const struct backup_restored_spec *spec, int64_t start_revision,
                         struct backup_restored_cluster *out, struct buf *error)
{
    const struct backup_point *point = spec->point;
    struct buf text = BUF_INIT;
    *out = (struct backup_restored_cluster){.start_revision = start_revision};
    if (point->last_record >= start_revision) {
        buf_append_cstr(error,
                        "the backup contains higher revisions than its object names show; it "
                        "was not written by this cluster");
        return ERR_CORRUPT;
    }
    if (start_revision > BACKUP_REV_MAX / 2) {
        buf_printf(error,
                   "the restored cluster would start at revision %" PRId64
                   ", which is too high. Check the repository for forged timelines and forged "
                   "\"" BACKUP_RESERVATION_PREFIX "\" objects",
                   start_revision);
        return ERR_CORRUPT;
    }
    out->bump = (uint64_t)(start_revision - point->last_record);
    out->origin = (struct backup_origin){.parent = spec->from,
                                         .parent_id = point->timeline_id,
                                         .revision = point->revision,
                                         .start_revision = start_revision,
                                         .time_s = point->time_s};
    id_seed(spec->from, point->revision, start_revision, &text);
    int err =
        restore_new_cluster_init(spec->members, buf_cstr(&text), spec->name, &out->cluster, error);
    buf_deinit(&text);
    return err;
}

/* ---- reserving ---- */

static int claim_for(const struct backup_fetch *f, const struct backup_restored_cluster *h,
                     struct backup_reservation *claim, struct buf *error)
{
    claim->start_revision = h->start_revision;
    claim->cluster_id = h->cluster.cluster_id;
    return backup_reservation_claim(f, claim, error);
}

static int reserve_at(const struct backup_fetch *f, const struct backup_restored_spec *spec,
                      int64_t start, struct backup_reservation *claim,
                      struct backup_restored_cluster *out, struct buf *error)
{
    struct buf text = BUF_INIT;
    int err = backup_restored_init(spec, start, out, error);
    int claim_err = err != 0 ? 0 : claim_for(f, out, claim, &text);
    if (claim_err == ERR_EXISTS || claim_err == ERR_LOCKED) {
        buf_printf(
            error,
            "--start-revision %" PRId64
            " was used by an earlier restore: %s. To start over, use --start-revision=%" PRId64
            " on every machine",
            start, buf_cstr(&text), backup_bump_revision(start));
        err = ERR_EXISTS;
    } else if (claim_err != 0) {
        log_warn("cannot record the restore in the repository; use a higher --start-revision for "
                 "the next restore",
                 LOG_STR("error", buf_cstr(&text)));
    }
    buf_deinit(&text);
    return err;
}

/* Returns true if every member of `cluster` has been restored, so that a repetition is a new restore. */
static bool is_complete(const struct backup_fetch *f, struct backup_restored_cluster *cluster)
{
    struct initial_cluster ic = {0};
    struct buf ignored = BUF_INIT;
    bool has_all = initial_cluster_parse(buf_cstr(&cluster->cluster.members), &ic, NULL) == 0;
    for (size_t i = 0; has_all && i < ic.count; i++) {
        int64_t reserved;
        has_all = backup_reservation_highest(f, ic.items[i].name, &reserved, &ignored) == 0 &&
                  reserved >= cluster->start_revision;
    }
    initial_cluster_deinit(&ic);
    buf_deinit(&ignored);
    return has_all;
}

static int reserve_from(const struct backup_fetch *f, const struct backup_restored_spec *spec,
                        int64_t start_revision, struct backup_reservation *claim,
                        struct backup_restored_cluster *out, struct buf *error)
{
    struct buf text = BUF_INIT;
    int claim_err = ERR_EXISTS;
    int err = 0;
    for (unsigned n = 0; err == 0 && claim_err == ERR_EXISTS && n < RESERVE_TRIES_MAX; n++) {
        backup_restored_deinit(out);
        buf_clear(&text);
        err = backup_restored_init(spec, start_revision, out, error);
        claim_err = err != 0 ? 0 : claim_for(f, out, claim, &text);
        claim_err = claim_err == ERR_LOCKED && is_complete(f, out) ? ERR_EXISTS : claim_err;
        start_revision = backup_bump_revision(start_revision);
    }
    if (claim_err == ERR_LOCKED) {
        buf_printf(error,
                   "%s was already restored for the cluster %" PRIx64
                   ", and a member ID must not start twice. Use the directory of that restore. "
                   "To start over, move the data aside on every machine, and restore each with "
                   "--start-revision=%" PRId64,
                   spec->name, out->cluster.cluster_id, start_revision);
        err = claim_err;
    } else if (claim_err != 0) {
        buf_printf(error,
                   "cannot record the restore in the repository: %s. A later restore could then "
                   "reuse its revisions and cluster ID. Grant write access, or pass the same "
                   "--start-revision on every machine: at least %" PRId64
                   ", and above every revision of earlier restores",
                   buf_cstr(&text), out->start_revision);
        err = claim_err;
    }
    buf_deinit(&text);
    return err;
}

int backup_restored_reserve(const struct backup_fetch *f, const struct backup_restored_spec *spec,
                            int64_t lowest, int64_t start, struct backup_reservation *claim,
                            struct backup_restored_cluster *out, struct buf *error)
{
    int64_t reserved;
    *out = (struct backup_restored_cluster){0};
    claim->member = spec->name;
    int err = backup_reservation_highest(f, NULL, &reserved, error);
    if (err != 0) {
        return err;
    }
    int64_t unused = max_i64(lowest, backup_bump_revision(reserved));
    int64_t first = reserved >= lowest ? reserved : unused;
    if (start == 0) {
        err = reserve_from(f, spec, first, claim, out, error);
    } else if (start == first || start >= unused) {
        err = reserve_at(f, spec, start, claim, out, error);
    } else {
        buf_printf(error,
                   "--start-revision %" PRId64 " is too low: clients may have seen such "
                   "revisions. Use at least %" PRId64,
                   start, unused);
        err = ERR_EXISTS;
    }
    if (err != 0) {
        backup_restored_deinit(out);
        *out = (struct backup_restored_cluster){0};
    }
    return err;
}

void backup_restored_deinit(struct backup_restored_cluster *h)
{
    restore_new_cluster_deinit(&h->cluster);
}

void backup_restored_apply(struct backup_restored_cluster *h, const char *file,
                           struct restore_conf *conf)
{
    conf->file = file;
    conf->initial_cluster = buf_cstr(&h->cluster.members);
    conf->initial_cluster_token = buf_cstr(&h->cluster.token);
    conf->initial_advertise_peer_urls = buf_cstr(&h->cluster.urls);
    conf->bump_revision = h->bump;
    conf->is_mark_compacted = true;
    conf->is_skip_hash_check = true; /* verified when the pieces were joined */
    conf->moves_file = true;
}
