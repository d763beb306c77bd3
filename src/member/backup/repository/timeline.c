/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/timeline.h"

#include <inttypes.h>

#include "base/err.h"

enum {
    LATE_UPLOAD_S = 15, /* an upload that was in flight when the child listed its parent */
    HANDOVER_S = 900,   /* a second uploader of the same cluster finds the child within this time */
};

void backup_timeline_set_origin(struct backup_timeline_info *info, const struct backup_trust *trust,
                                struct slice object)
{
    char name[BACKUP_NAME_BYTES];
    if (object.len > BACKUP_ORIGIN_BYTES_MAX) {
        return;
    }
    backup_timeline_path(&info->timeline, BACKUP_ORIGIN_NAME, name);
    info->seal = backup_seal_json_verify(trust, name, object);
    /* Every origin with a nonce was written with a seal. */
    info->has_origin = info->seal.is_intact && backup_origin_parse(object, &info->origin) == 0 &&
                       (info->seal.is_sealed || info->origin.nonce == 0);
    info->id = info->has_origin ? backup_timeline_id(object) : 0;
}

static void end_extend(struct backup_timeline_info *info, int64_t revision, int64_t time_s)
{
    if (revision > info->revision || (revision == info->revision && time_s > info->time_s)) {
        info->revision = revision;
        info->time_s = time_s;
    }
}

static int64_t earliest_s(const struct backup_timeline_info *info)
{
    return info->first_time_s - info->setback_s;
}

static void setback_extend(struct backup_timeline_info *info, int64_t revision, int64_t time_s)
{
    if (revision > info->first_revision && time_s < earliest_s(info)) {
        info->setback_s = info->first_time_s - time_s;
    }
}

void backup_timeline_set_bounds(struct backup_timeline_info *info, const struct backup_list *l)
{
    info->revision = info->time_s = info->first_revision = info->first_time_s = info->setback_s = 0;
    for (size_t i = l->base_count; i > 0; i--) {
        const struct backup_listed_base *s = &l->bases[i - 1];
        if (backup_is_complete(s)) {
            end_extend(info, s->name.revision, s->name.time_s);
            info->first_revision = s->name.revision;
            info->first_time_s = s->name.time_s;
        }
    }
    for (size_t i = 0; i < l->base_count; i++) {
        setback_extend(info, l->bases[i].name.revision, l->bases[i].name.time_s);
    }
    for (size_t i = 0; i < l->segment_count; i++) {
        setback_extend(info, l->segments[i].to, l->segments[i].time_s);
    }
    if (l->segment_count > 0) {
        end_extend(info, l->segments[l->segment_count - 1].to,
                   l->segments[l->segment_count - 1].time_s);
    }
}

/* ---- ancestry ---- */

const struct backup_timeline_info *
backup_timeline_parent(const struct backup_timeline_info *timelines, size_t count,
                       const struct backup_timeline_info *info)
{
    const struct backup_origin *o = &info->origin;
    /* A parent has a lower number, so forged origins cannot form a cycle. */
    for (size_t i = 0; info->has_origin && o->parent.number < info->timeline.number && i < count;
         i++) {
        const struct backup_timeline_info *e = &timelines[i];
        if (backup_timeline_is_same(e->timeline, o->parent) &&
            (o->parent_id == 0 || !e->has_origin || e->id == o->parent_id)) {
            return e;
        }
    }
    return NULL;
}

bool backup_timeline_descends(const struct backup_timeline_info *timelines, size_t count,
                              const struct backup_timeline_info *info,
                              const struct backup_timeline_info *ancestor)
{
    while (info != NULL && info != ancestor) {
        info = backup_timeline_parent(timelines, count, info);
    }
    return info != NULL;
}

static const struct backup_timeline_info *root_of(const struct backup_timeline_info *timelines,
                                                  size_t count,
                                                  const struct backup_timeline_info *info)
{
    for (const struct backup_timeline_info *p;
         (p = backup_timeline_parent(timelines, count, info)) != NULL;) {
        info = p;
    }
    return info;
}

/* ---- choosing ---- */

static bool has_grown(const struct backup_timeline_info *parent, const struct backup_origin *child)
{
    return parent->revision > child->parent_end_revision ||
           (parent->revision == child->parent_end_revision && parent->time_s > child->parent_end_s);
}

/* Returns true if `other` received objects after `newest` began. A child records the end of its
 * parent, so that case does not depend on two clocks agreeing. */
static bool was_written_after(const struct backup_timeline_info *other,
                              const struct backup_timeline_info *newest)
{
    const struct backup_origin *o = &newest->origin;
    if (o->is_same_cluster && newest->revision >= other->revision &&
        other->time_s <= o->time_s + HANDOVER_S) {
        return false;
    }
    if (!backup_timeline_is_same(other->timeline, o->parent) || o->parent_end_revision == 0) {
        return other->time_s > o->time_s;
    }
    return has_grown(other, o) &&
           (other->time_s > o->time_s || other->time_s > o->parent_end_s + LATE_UPLOAD_S);
}

/* Returns true if `other` is an ancestor of `newest`, and still ends where its child found it. Its
 * last time may have been wrong. */
static bool has_ended_at_child(const struct backup_timeline_info *timelines, size_t count,
                               const struct backup_timeline_info *other,
                               const struct backup_timeline_info *newest)
{
    for (const struct backup_timeline_info *child = newest, *parent;
         (parent = backup_timeline_parent(timelines, count, child)) != NULL; child = parent) {
        if (parent == other) {
            return child->origin.parent_end_revision != 0 && !has_grown(parent, &child->origin);
        }
    }
    return false;
}

static void timelines_describe(const struct backup_timeline_info *timelines, size_t count,
                               struct buf *error)
{
    for (size_t i = 0; i < count; i++) {
        if (timelines[i].revision > 0) {
            buf_printf(error, "; --timeline %" PRIu32 " ends at ", timelines[i].timeline.number);
            backup_point_describe(error, timelines[i].revision, timelines[i].time_s);
        }
    }
}

/* Returns true, with the reason in `error`, if `newest` is not a safe default because of
 * `other`. */
static bool is_conflicting(const struct backup_timeline_info *timelines, size_t count,
                           const struct backup_timeline_info *other,
                           const struct backup_timeline_info *newest, struct buf *error)
{
    if (other->timeline.number == newest->timeline.number ||
        root_of(timelines, count, other) != root_of(timelines, count, newest)) {
        buf_printf(error, "timelines %" PRIu32 " and %" PRIu32 " are unrelated",
                   other->timeline.number, newest->timeline.number);
        return true;
    }
    if (was_written_after(other, newest) && !has_ended_at_child(timelines, count, other, newest)) {
        buf_printf(error,
                   "timeline %" PRIu32 " was written after timeline %" PRIu32
                   " began, as happens after a test restore",
                   other->timeline.number, newest->timeline.number);
        return true;
    }
    return false;
}

/* Returns the timeline with which the cluster of `info` began, if a restore has reserved it. */
static const struct backup_timeline_info *restore_of(const struct backup_timeline_info *timelines,
                                                     size_t count,
                                                     const struct backup_timeline_info *info)
{
    for (const struct backup_timeline_info *e = info;
         e != NULL && e->timeline.cluster_id == info->timeline.cluster_id;
         e = backup_timeline_parent(timelines, count, e)) {
        if (e->has_origin && e->origin.start_revision != 0) {
            return e;
        }
    }
    return NULL;
}

/* Returns true if `restore`, which may be NULL, has replaced the cluster that wrote `other`. */
static bool has_replaced(const struct backup_timeline_info *timelines, size_t count,
                         const struct backup_timeline_info *restore,
                         const struct backup_timeline_info *other)
{
    return restore != NULL && other->timeline.cluster_id != restore->timeline.cluster_id &&
           other->revision < restore->origin.start_revision &&
           root_of(timelines, count, other) == root_of(timelines, count, restore);
}

/* Finds the timeline that was written last. Returns true if it conflicts only with clusters that it
 * has replaced, and those have stopped uploading. */
static bool survivor_find(const struct backup_timeline_info *timelines, size_t count, size_t *out)
{
    size_t at = 0;
    for (size_t i = 1; i < count; i++) {
        at = timelines[i].time_s >= timelines[at].time_s ? i : at;
    }
    const struct backup_timeline_info *last = &timelines[at],
                                      *restore = restore_of(timelines, count, last);
    struct buf ignored = BUF_INIT;
    bool is_alone = true;
    for (const struct backup_timeline_info *e = timelines; is_alone && e < timelines + count; e++) {
        bool is_outlived =
            has_replaced(timelines, count, restore, e) && e->time_s + LATE_UPLOAD_S < last->time_s;
        is_alone = e == last || e->revision == 0 || is_outlived ||
                   (e < last && !is_conflicting(timelines, count, e, last, &ignored));
    }
    buf_deinit(&ignored);
    *out = is_alone ? at : *out;
    return is_alone;
}

/* Returns true if `old` got writes after the cluster of `current` had replaced it. An idle cluster
 * uploads too, but its revision stays. */
static bool has_late_writes(const struct backup_timeline_info *timelines, size_t count,
                            const struct backup_timeline_info *old,
                            const struct backup_timeline_info *current)
{
    const struct backup_timeline_info *restore = restore_of(timelines, count, current);
    if (old->revision == 0 || current->revision == 0 ||
        !has_replaced(timelines, count, restore, old)) {
        return false;
    }
    const struct backup_origin *o = &restore->origin;
    if (backup_timeline_is_same(old->timeline, o->parent) && o->parent_end_revision != 0) {
        return old->revision > o->parent_end_revision;
    }
    return old > restore || old->time_s > o->time_s;
}

int backup_timeline_check_sole_history(const struct backup_timeline_info *timelines, size_t count,
                                       size_t chosen, struct buf *error)
{
    const struct backup_timeline_info *c = &timelines[chosen];
    for (const struct backup_timeline_info *e = timelines; e < timelines + count; e++) {
        /* A replaced cluster that could not continue its timeline has begun the newest one. */
        bool is_chosen_old = c->origin.is_same_cluster &&
                             c->origin.parent.number < e->timeline.number &&
                             has_late_writes(timelines, count, c, e);
        if (is_chosen_old || has_late_writes(timelines, count, e, c)) {
            buf_printf(
                error,
                "timeline %" PRIu32 " got writes after the restored cluster of timeline %" PRIu32
                " had replaced it, so there is no default. Choose a timeline",
                (is_chosen_old ? c : e)->timeline.number, (is_chosen_old ? e : c)->timeline.number);
            timelines_describe(timelines, count, error);
            return ERR_INVALID;
        }
    }
    return 0;
}

int backup_timeline_choose(const struct backup_timeline_info *timelines, size_t count,
                           uint32_t number, size_t *out, struct buf *error)
{
    size_t newest = count;
    size_t matches = 0;
    for (size_t i = 0; i < count; i++) {
        if (timelines[i].revision > 0 && (number == 0 || timelines[i].timeline.number == number)) {
            newest = i;
            matches++;
        }
    }
    if (newest == count) {
        buf_append_cstr(error, number == 0
                                   ? "this repository has no recovery point yet"
                                   : "that timeline has no recovery point in this repository");
        timelines_describe(timelines, count, error);
        return ERR_NOT_FOUND;
    }
    if (number != 0 && matches > 1) {
        buf_printf(error,
                   "two clusters created timeline %" PRIu32 " at the same time. Copy the directory "
                   "of the one that you need into an empty repository",
                   number);
        return ERR_INVALID;
    }
    size_t error_len = error->len;
    for (size_t i = 0; number == 0 && i < newest; i++) {
        if (timelines[i].revision > 0 &&
            is_conflicting(timelines, count, &timelines[i], &timelines[newest], error)) {
            if (survivor_find(timelines, count, out)) {
                error->len = error_len;
                return 0;
            }
            buf_append_cstr(error, ", so there is no default. Choose a timeline");
            timelines_describe(timelines, count, error);
            return ERR_INVALID;
        }
    }
    *out = newest;
    return 0;
}

int backup_timeline_choose_latest(const struct backup_timeline_info *timelines, size_t count,
                                  uint32_t number, size_t *out, struct buf *error)
{
    int err = backup_timeline_choose(timelines, count, number, out, error);
    if (err != 0 || number != 0) {
        return err;
    }
    return backup_timeline_check_sole_history(timelines, count, *out, error);
}

static bool belongs_to_parent(const struct backup_timeline_info *child,
                              const struct backup_timeline_info *parent, struct backup_target t)
{
    bool has_base = child->first_revision != 0;
    if (t.kind == BACKUP_TO_TIME) {
        return (!has_base || t.at < earliest_s(child)) && t.at <= parent->time_s;
    }
    /* After a revision bump no revision number is used twice.  Without one, only the revisions that
     * both timelines share are unambiguous. */
    int64_t last = child->origin.start_revision != 0 ? child->origin.start_revision - 1
                                                     : child->origin.revision;
    return t.kind == BACKUP_TO_REVISION && (!has_base || t.at < child->first_revision) &&
           t.at <= last;
}

/* Two uploaders of one cluster overlap in time, and agree. */
static bool is_claimed_twice(const struct backup_timeline_info *child,
                             const struct backup_timeline_info *parent, struct backup_target t)
{
    return t.kind == BACKUP_TO_TIME && !child->origin.is_same_cluster &&
           child->first_revision != 0 && t.at >= earliest_s(child) && t.at <= parent->time_s;
}

/* Returns true if the target is after the end of the parent and before the child's first base
 * backup. A revision that belongs to the parent is reported by the parent's restore plan. */
static bool is_between(const struct backup_timeline_info *child,
                       const struct backup_timeline_info *parent, struct backup_target t)
{
    if (t.kind == BACKUP_TO_TIME) {
        return t.at > parent->time_s && t.at < earliest_s(child);
    }
    return t.kind == BACKUP_TO_REVISION && parent->revision != 0 && t.at > parent->revision &&
           t.at < child->first_revision && !belongs_to_parent(child, parent, t);
}

/* Returns true if `t` is between the first base backup and the end. Gaps are not detected. */
static bool covers_target(const struct backup_timeline_info *info, struct backup_target t)
{
    if (info->first_revision == 0) {
        return false;
    }
    if (t.kind == BACKUP_TO_TIME) {
        return t.at >= earliest_s(info) && t.at <= info->time_s;
    }
    return t.kind == BACKUP_TO_REVISION && t.at >= info->first_revision && t.at <= info->revision;
}

static bool is_covered(const struct backup_timeline_info *timelines, size_t count,
                       struct backup_target t)
{
    for (size_t i = 0; i < count; i++) {
        if (covers_target(&timelines[i], t)) {
            return true;
        }
    }
    return false;
}

void backup_timeline_suggest(const struct backup_timeline_info *timelines, size_t count,
                             size_t tried, struct backup_target target, struct buf *error)
{
    bool is_time = target.kind == BACKUP_TO_TIME;
    for (size_t i = 0; i < count; i++) {
        uint32_t number = timelines[i].timeline.number;
        if (i != tried && target.kind == BACKUP_LATEST && timelines[i].first_revision != 0) {
            buf_printf(error, ". Timeline %" PRIu32 " ends at ", number);
            backup_point_describe(error, timelines[i].revision, timelines[i].time_s);
            buf_printf(error, "; to restore that, use --timeline %" PRIu32, number);
        }
        if (i == tried || !covers_target(&timelines[i], target)) {
            continue;
        }
        buf_printf(error,
                   ". Timeline %" PRIu32
                   " covers that %s; to restore it from there, use --timeline %" PRIu32,
                   number, is_time ? "time" : "revision", number);
    }
}

int backup_timeline_for_target(const struct backup_timeline_info *timelines, size_t count,
                               struct backup_target target, size_t *chosen, struct buf *error)
{
    const struct backup_timeline_info *info = &timelines[*chosen];
    for (const struct backup_timeline_info *child = info, *parent;
         (parent = backup_timeline_parent(timelines, count, child)) != NULL; child = parent) {
        if (parent->revision == 0 && target.kind == BACKUP_TO_TIME) {
            continue; /* it has no data; its own parent may */
        }
        if (is_claimed_twice(child, parent, target)) {
            buf_printf(error,
                       "timelines %" PRIu32 " and %" PRIu32
                       " both cover that time, because a clock was wrong or both clusters ran. "
                       "Choose a timeline",
                       parent->timeline.number, child->timeline.number);
            timelines_describe(timelines, count, error);
            return ERR_INVALID;
        }
        if (is_between(child, parent, target)) {
            buf_printf(error, "that %s is between two timelines: timeline %" PRIu32 " ends at ",
                       target.kind == BACKUP_TO_TIME ? "time" : "revision",
                       parent->timeline.number);
            backup_point_describe(error, parent->revision, parent->time_s);
            buf_printf(error, ", and timeline %" PRIu32 " begins at ", child->timeline.number);
            backup_point_describe(error, child->first_revision, child->first_time_s);
            if (!is_covered(timelines, count, target)) {
                buf_append_cstr(error, ". Restore one of these revisions");
            }
            return ERR_NOT_FOUND;
        }
        if (!belongs_to_parent(child, parent, target)) {
            break;
        }
        info = parent;
    }
    *chosen = (size_t)(info - timelines);
    return 0;
}

int64_t backup_bump_revision(int64_t highest)
{
    return (highest / BACKUP_BUMP_STEP + 2) * BACKUP_BUMP_STEP;
}

int64_t backup_bump_above_timelines(const struct backup_timeline_info *timelines, size_t count)
{
    int64_t highest = 0;
    for (size_t i = 0; i < count; i++) {
        highest = timelines[i].revision > highest ? timelines[i].revision : highest;
    }
    return backup_bump_revision(highest);
}
