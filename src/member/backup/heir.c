/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/heir: see the header.
 */
#include "backup/heir.h"

#include <inttypes.h>

#include "backup/rollcall.h"
#include "base/err.h"
#include "base/log.h"

enum { RESERVE_TRIES_MAX = 16 };

static int64_t higher(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

int64_t backup_heir_fence(const struct backup_end *ends, size_t count, int64_t reserved)
{
    int64_t used = reserved;
    /* A restored cluster may have served clients without completing a base backup. */
    for (size_t i = 0; i < count; i++) {
        used = higher(used, ends[i].has_origin ? ends[i].origin.fence : 0);
    }
    return higher(backup_fence_behind(ends, count), backup_fence(used));
}

static bool continues_point(const struct backup_end *e, struct backup_life from,
                            const struct backup_point *point, bool is_latest)
{
    if (!e->has_origin) {
        return e->life.number > from.number;
    }
    const struct backup_origin *o = &e->origin;
    bool is_child = o->parent.number == from.number && o->parent.cluster_id == from.cluster_id;
    /* Late uploads can extend the parent after the restore, so its latest revision may differ. */
    return is_child && (o->revision == point->revision ||
                        (is_latest && higher(e->time_s, o->time_s) >= point->time_s));
}

const struct backup_end *backup_heir_find_existing(const struct backup_end *ends, size_t count,
                                                   size_t from, const struct backup_point *point,
                                                   bool is_latest, uint32_t abandoned)
{
    const struct backup_end *found = NULL;
    ensure(from < count);
    for (size_t i = 0; i < count; i++) {
        uint32_t above = found == NULL ? abandoned : found->life.number;
        if (ends[i].life.number > above &&
            continues_point(&ends[i], ends[from].life, point, is_latest)) {
            found = &ends[i];
        }
    }
    return found;
}

int backup_heir_make(const struct backup_heir_spec *spec, int64_t fence, struct backup_heir *out,
                     struct buf *why)
{
    const struct backup_point *point = spec->point;
    struct buf text = BUF_INIT;
    *out = (struct backup_heir){.fence = fence};
    if (point->last_record >= fence) {
        buf_append_cstr(why, "the backup contains higher revisions than its object names show; it "
                             "was not written by this cluster");
        return ERR_CORRUPT;
    }
    if (fence > BACKUP_REV_MAX / 2) {
        buf_printf(why,
                   "the restored cluster would start at revision %" PRId64
                   ", which is too high. Check the repository for forged timelines and forged "
                   "\"" BACKUP_RESERVATION_PREFIX "\" objects",
                   fence);
        return ERR_CORRUPT;
    }
    out->bump = (uint64_t)(fence - point->last_record);
    out->origin = (struct backup_origin){.parent = spec->from,
                                         .parent_id = point->timeline_id,
                                         .revision = point->revision,
                                         .fence = fence,
                                         .time_s = point->time_s};
    rollcall_point_text(spec->from, point->revision, fence, &text);
    int err = restore_successor_make(spec->members, buf_cstr(&text), spec->name, &out->next, why);
    buf_deinit(&text);
    return err;
}

/* ---- reserving ---- */

static int claim_for(const struct backup_fetch *f, const struct backup_heir *h,
                     struct backup_reservation *claim, struct buf *why)
{
    claim->fence = h->fence;
    claim->cluster_id = h->next.cluster_id;
    return backup_reservation_claim(f, claim, why);
}

static int reserve_at(const struct backup_fetch *f, const struct backup_heir_spec *spec,
                      int64_t start, struct backup_reservation *claim, struct backup_heir *out,
                      struct buf *why)
{
    struct buf text = BUF_INIT;
    int err = backup_heir_make(spec, start, out, why);
    int claim_err = err != 0 ? 0 : claim_for(f, out, claim, &text);
    if (claim_err == ERR_EXISTS) {
        buf_printf(why, "--start-revision %" PRId64 " was used before: %s. Choose a higher one",
                   start, buf_cstr(&text));
        err = claim_err;
    } else if (claim_err != 0) {
        log_warn("cannot record the restore in the repository; use a higher --start-revision for "
                 "the next restore",
                 LOG_STR("error", buf_cstr(&text)));
    }
    buf_deinit(&text);
    return err;
}

static int reserve_from(const struct backup_fetch *f, const struct backup_heir_spec *spec,
                        int64_t fence, struct backup_reservation *claim, struct backup_heir *out,
                        struct buf *why)
{
    struct buf text = BUF_INIT;
    int claim_err = ERR_EXISTS;
    int err = 0;
    for (unsigned n = 0; err == 0 && claim_err == ERR_EXISTS && n < RESERVE_TRIES_MAX; n++) {
        backup_heir_deinit(out);
        buf_clear(&text);
        err = backup_heir_make(spec, fence, out, why);
        claim_err = err != 0 ? 0 : claim_for(f, out, claim, &text);
        fence = backup_fence(fence);
    }
    if (claim_err != 0) {
        buf_printf(why,
                   "cannot record the restore in the repository: %s. A later restore could then "
                   "reuse its revisions and cluster ID. Allow writing, or pass the same "
                   "--start-revision on every machine: at least %" PRId64
                   ", and above every revision of earlier restores",
                   buf_cstr(&text), out->fence);
        err = claim_err;
    }
    buf_deinit(&text);
    return err;
}

int backup_heir_reserve(const struct backup_fetch *f, const struct backup_heir_spec *spec,
                        int64_t lowest, int64_t start, struct backup_reservation *claim,
                        struct backup_heir *out, struct buf *why)
{
    int64_t reserved;
    *out = (struct backup_heir){0};
    claim->member = spec->name;
    int err = backup_reservation_highest(f, &reserved, why);
    if (err != 0) {
        return err;
    }
    int64_t unused = higher(lowest, backup_fence(reserved));
    int64_t first = reserved >= lowest ? reserved : unused;
    if (start == 0) {
        err = reserve_from(f, spec, first, claim, out, why);
    } else if (start == first || start >= unused) {
        err = reserve_at(f, spec, start, claim, out, why);
    } else {
        buf_printf(why,
                   "--start-revision %" PRId64 " is too low: clients may have seen such "
                   "revisions. Use at least %" PRId64,
                   start, unused);
        err = ERR_EXISTS;
    }
    if (err != 0) {
        backup_heir_deinit(out);
        *out = (struct backup_heir){0};
    }
    return err;
}

void backup_heir_deinit(struct backup_heir *h)
{
    restore_successor_deinit(&h->next);
}

struct restore_conf backup_heir_conf(struct backup_heir *h, const char *name, const char *file)
{
    return (struct restore_conf){
        .file = file,
        .name = name,
        .initial_cluster = buf_cstr(&h->next.members),
        .initial_cluster_token = buf_cstr(&h->next.token),
        .initial_advertise_peer_urls = buf_cstr(&h->next.urls),
        .bump_revision = h->bump,
        .is_mark_compacted = true,
        .is_skip_hash_check = true, /* its pieces had one */
        .takes_file = true,
    };
}
