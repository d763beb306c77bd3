/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/timeline: see the header.
 */
#include "backup/timeline.h"

#include <inttypes.h>

#include "base/err.h"

enum {
    LATE_UPLOAD_S = 15, /* an upload that was in flight when the child listed its parent */
    HANDOVER_S = 900,   /* a second uploader of the same cluster finds the child within this time */
};
#define FENCE_STEP INT64_C(1000000000)

void backup_end_origin_set(struct backup_end *end, const struct backup_trust *trust,
                           struct slice object)
{
    char name[BACKUP_NAME_BYTES];
    if (object.len > BACKUP_ORIGIN_BYTES_MAX) {
        return;
    }
    backup_life_under(&end->life, BACKUP_ORIGIN_NAME, name);
    end->seal = backup_seal_json_verify(trust, name, object);
    /* Every origin with a nonce was written with a seal. */
    end->has_origin = end->seal.is_intact && backup_origin_parse(object, &end->origin) == 0 &&
                      (end->seal.is_sealed || end->origin.nonce == 0);
    end->id = end->has_origin ? backup_timeline_id(object) : 0;
}

static void end_extend(struct backup_end *end, int64_t revision, int64_t time_s)
{
    if (revision > end->revision || (revision == end->revision && time_s > end->time_s)) {
        end->revision = revision;
        end->time_s = time_s;
    }
}

void backup_end_measure(struct backup_end *end, const struct backup_list *l)
{
    end->revision = end->time_s = end->first_revision = end->first_time_s = 0;
    for (size_t i = l->image_count; i > 0; i--) {
        const struct backup_seen *s = &l->images[i - 1];
        if (backup_is_complete(s)) {
            end_extend(end, s->name.revision, s->name.time_s);
            end->first_revision = s->name.revision;
            end->first_time_s = s->name.time_s;
        }
    }
    if (l->log_count > 0) {
        end_extend(end, l->logs[l->log_count - 1].to, l->logs[l->log_count - 1].time_s);
    }
}

/* ---- ancestry ---- */

const struct backup_end *backup_end_parent(const struct backup_end *ends, size_t count,
                                           const struct backup_end *end)
{
    const struct backup_origin *o = &end->origin;
    /* A parent has a lower number, so forged origins cannot form a cycle. */
    for (size_t i = 0; end->has_origin && o->parent.number < end->life.number && i < count; i++) {
        const struct backup_end *e = &ends[i];
        if (backup_life_is_same(e->life, o->parent) &&
            (o->parent_id == 0 || !e->has_origin || e->id == o->parent_id)) {
            return e;
        }
    }
    return NULL;
}

bool backup_end_descends(const struct backup_end *ends, size_t count, const struct backup_end *end,
                         const struct backup_end *ancestor)
{
    while (end != NULL && end != ancestor) {
        end = backup_end_parent(ends, count, end);
    }
    return end != NULL;
}

static const struct backup_end *root_of(const struct backup_end *ends, size_t count,
                                        const struct backup_end *end)
{
    for (const struct backup_end *p; (p = backup_end_parent(ends, count, end)) != NULL;) {
        end = p;
    }
    return end;
}

/* ---- choosing ---- */

/* Did `other` receive objects after `newest` began?  A child records the end of its parent, so that
 * case needs no agreement between two clocks. */
static bool was_written_after(const struct backup_end *other, const struct backup_end *newest)
{
    const struct backup_origin *o = &newest->origin;
    if (o->is_same_cluster && newest->revision >= other->revision &&
        other->time_s <= o->time_s + HANDOVER_S) {
        return false;
    }
    if (!backup_life_is_same(other->life, o->parent) || o->parent_end_revision == 0) {
        return other->time_s > o->time_s;
    }
    bool has_grown = other->revision > o->parent_end_revision ||
                     (other->revision == o->parent_end_revision && other->time_s > o->parent_end_s);
    return has_grown &&
           (other->time_s > o->time_s || other->time_s > o->parent_end_s + LATE_UPLOAD_S);
}

static void ends_describe(const struct backup_end *ends, size_t count, struct buf *why)
{
    for (size_t i = 0; i < count; i++) {
        if (ends[i].revision > 0) {
            buf_printf(why, "; --life %" PRIu32 " ends at ", ends[i].life.number);
            backup_point_describe(why, ends[i].revision, ends[i].time_s);
        }
    }
}

/* Returns true, with the reason in `why`, if `newest` is not a safe default because of `other`. */
static bool is_rival(const struct backup_end *ends, size_t count, const struct backup_end *other,
                     const struct backup_end *newest, struct buf *why)
{
    if (other->life.number == newest->life.number ||
        root_of(ends, count, other) != root_of(ends, count, newest)) {
        buf_printf(why, "timelines %" PRIu32 " and %" PRIu32 " are unrelated", other->life.number,
                   newest->life.number);
        return true;
    }
    if (was_written_after(other, newest)) {
        buf_printf(why,
                   "timeline %" PRIu32 " was written after timeline %" PRIu32
                   " began, as in a restore drill",
                   other->life.number, newest->life.number);
        return true;
    }
    return false;
}

int backup_end_choose(const struct backup_end *ends, size_t count, uint32_t number, size_t *out,
                      struct buf *why)
{
    size_t newest = count;
    size_t matches = 0;
    for (size_t i = 0; i < count; i++) {
        if (ends[i].revision > 0 && (number == 0 || ends[i].life.number == number)) {
            newest = i;
            matches++;
        }
    }
    if (newest == count) {
        buf_append_cstr(why, number == 0 ? "this repository has no recovery point yet"
                                         : "that timeline has no recovery point here");
        ends_describe(ends, count, why);
        return ERR_NOT_FOUND;
    }
    if (number != 0 && matches > 1) {
        buf_printf(why,
                   "two clusters created timeline %" PRIu32 " at the same time. Copy the directory "
                   "of the one that you need into an empty repository",
                   number);
        return ERR_INVALID;
    }
    for (size_t i = 0; number == 0 && i < newest; i++) {
        if (ends[i].revision > 0 && is_rival(ends, count, &ends[i], &ends[newest], why)) {
            buf_append_cstr(why, ", so there is no default. Choose a timeline");
            ends_describe(ends, count, why);
            return ERR_INVALID;
        }
    }
    *out = newest;
    return 0;
}

static bool belongs_to_parent(const struct backup_end *child, const struct backup_end *parent,
                              struct backup_target t)
{
    bool has_base = child->first_revision != 0;
    if (t.kind == BACKUP_TO_TIME) {
        return (!has_base || t.at < child->first_time_s) && t.at <= parent->time_s;
    }
    /* After a revision bump no revision number is used twice.  Without one, only the revisions that
     * both timelines share are unambiguous. */
    int64_t last = child->origin.fence != 0 ? child->origin.fence - 1 : child->origin.revision;
    return t.kind == BACKUP_TO_REVISION && (!has_base || t.at < child->first_revision) &&
           t.at <= last;
}

/* Two uploaders of one cluster overlap in time, and agree. */
static bool is_claimed_twice(const struct backup_end *child, const struct backup_end *parent,
                             struct backup_target t)
{
    return t.kind == BACKUP_TO_TIME && !child->origin.is_same_cluster &&
           child->first_revision != 0 && t.at >= child->first_time_s && t.at <= parent->time_s;
}

int backup_end_for_target(const struct backup_end *ends, size_t count, struct backup_target target,
                          size_t *chosen, struct buf *why)
{
    const struct backup_end *end = &ends[*chosen];
    for (const struct backup_end *child = end, *parent;
         (parent = backup_end_parent(ends, count, child)) != NULL; child = parent) {
        if (parent->revision == 0 && target.kind == BACKUP_TO_TIME) {
            continue; /* it has no data; its own parent may */
        }
        if (is_claimed_twice(child, parent, target)) {
            buf_printf(why,
                       "timelines %" PRIu32 " and %" PRIu32
                       " both cover that time, because a clock was wrong. Choose a timeline",
                       parent->life.number, child->life.number);
            ends_describe(ends, count, why);
            return ERR_INVALID;
        }
        if (target.kind == BACKUP_TO_TIME && target.at > parent->time_s &&
            target.at < child->first_time_s) {
            buf_printf(why, "that time is between two timelines: timeline %" PRIu32 " ends at ",
                       parent->life.number);
            backup_point_describe(why, parent->revision, parent->time_s);
            buf_printf(why, ", and timeline %" PRIu32 " begins at ", child->life.number);
            backup_point_describe(why, child->first_revision, child->first_time_s);
            return ERR_NOT_FOUND;
        }
        if (!belongs_to_parent(child, parent, target)) {
            break;
        }
        end = parent;
    }
    *chosen = (size_t)(end - ends);
    return 0;
}

int64_t backup_fence(int64_t highest)
{
    return (highest / FENCE_STEP + 2) * FENCE_STEP;
}

int64_t backup_fence_behind(const struct backup_end *ends, size_t count)
{
    int64_t highest = 0;
    for (size_t i = 0; i < count; i++) {
        highest = ends[i].revision > highest ? ends[i].revision : highest;
    }
    return backup_fence(highest);
}
