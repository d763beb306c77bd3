/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/recovery/restored_cluster.h"
#include "backup/repository/timeline.h"

#include <inttypes.h>

#include "base/err.h"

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
