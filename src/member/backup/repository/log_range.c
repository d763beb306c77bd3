/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/log_range.h"

/* Returns the range from base backup `i` to the end of the log. */
static struct backup_log_range range_from(const struct backup_list *l, size_t i)
{
    const struct backup_base *base = &l->bases[i].name;
    struct backup_log_range range = {.start.to = base->revision, .last_revision = INT64_MAX};
    size_t first = i;
    while (first > 0 && l->bases[first - 1].name.revision == base->revision) {
        first--;
    }
    int64_t start_s = base->time_s - BACKUP_CLOCK_TOLERANCE_S;
    bool was_idle = l->bases[first].name.time_s < start_s;
    if (was_idle && !backup_list_is_unordered(l, base->revision)) {
        range.start.from = base->revision;
        range.start.time_s = start_s;
    }
    return range;
}

static void range_end_at(struct backup_log_range *range, const struct backup_list *l,
                         int64_t revision, int64_t time_s)
{
    range->last_revision = revision;
    range->last_s =
        backup_list_is_unordered(l, revision) ? INT64_MAX : time_s + BACKUP_CLOCK_TOLERANCE_S;
}

bool backup_log_range_ends_before(const struct backup_log_range *range,
                                  const struct backup_segment *segment)
{
    return segment->from >= range->last_revision &&
           (segment->to > range->last_revision || segment->time_s > range->last_s);
}

/* ---- finding a time ---- */

static bool is_near(int64_t time_s, int64_t first_s, int64_t last_s)
{
    return time_s >= first_s - BACKUP_CLOCK_TOLERANCE_S &&
           time_s <= last_s + BACKUP_CLOCK_TOLERANCE_S;
}

/* Returns true if `time_s` follows a base backup, and the clock ran normally after that. */
static bool is_in_regular_interval(const struct backup_list *l, int64_t time_s)
{
    for (size_t i = 0; i < l->base_count; i++) {
        int64_t first_s = l->bases[i].name.time_s;
        int64_t last_s =
            i + 1 < l->base_count ? l->bases[i + 1].name.time_s : first_s + BACKUP_BASE_STEP_MAX_S;
        if (backup_step_is_regular(first_s, last_s) && time_s >= first_s && time_s <= last_s) {
            return true;
        }
    }
    return false;
}

/* Returns true if the segments between the base backups `i` and `i + 1` can record `time_s`, or
 * contradict those that do. `has_regular` is the result of is_in_regular_interval. */
static bool interval_is_relevant(const struct backup_list *l, size_t i, int64_t time_s,
                                 bool has_regular)
{
    int64_t first_s = l->bases[i].name.time_s;
    int64_t last_s = l->bases[i + 1].name.time_s;
    /* The clock can have reached any time of that day and gone back. A time outside it makes the
     * uploader take the next base backup. */
    if (is_near(time_s, first_s, first_s + BACKUP_DAY_S)) {
        return true;
    }
    if (backup_step_is_regular(first_s, last_s)) {
        return is_near(time_s, first_s, last_s);
    }
    /* The clock jumped somewhere in between, or base backups have failed for days. */
    if (is_near(time_s, last_s - BACKUP_BASE_STEP_MAX_S, last_s)) {
        return true;
    }
    if (first_s < last_s) {
        return !has_regular && is_near(time_s, first_s, last_s);
    }
    /* Times that the clock has not reached again contradict nothing. */
    int64_t newest_s = l->bases[l->base_count - 1].name.time_s;
    return first_s <= newest_s && is_near(time_s, last_s, first_s);
}

static size_t time_ranges(const struct backup_list *l, int64_t time_s, struct backup_log_range *out)
{
    bool has_regular = is_in_regular_interval(l, time_s);
    size_t count = 0;
    for (size_t i = 0; i + 1 < l->base_count; i++) {
        if (interval_is_relevant(l, i, time_s, has_regular)) {
            const struct backup_base *next = &l->bases[i + 1].name;
            out[count] = range_from(l, i);
            range_end_at(&out[count++], l, next->revision, next->time_s);
        }
    }
    /* No later base backup shows what the clock did after the newest one. */
    out[count++] = range_from(l, l->base_count - 1);
    return count;
}

/* ---- targets ---- */

size_t backup_log_ranges(const struct backup_list *l, struct backup_target target,
                         size_t earlier_bases, struct backup_log_range *out)
{
    /* Without a base backup, only the log shows that the timeline had data. */
    *out = (struct backup_log_range){.last_revision = INT64_MAX};
    if (backup_target_is_unresolved(target)) {
        return l->base_count == 0 ? 1 : time_ranges(l, target.at, out);
    }
    const struct backup_listed_base *base = backup_list_base(l, target);
    if (base != NULL && (size_t)(base - l->bases) >= earlier_bases) {
        *out = range_from(l, (size_t)(base - l->bases) - earlier_bases);
    }
    if (target.kind == BACKUP_TO_REVISION) {
        out->last_revision = target.at;
    } else if (target.kind == BACKUP_TO_TIME && target.mark_object.to == 0) {
        out->last_revision = target.revision;
    } else if (target.kind == BACKUP_TO_TIME) {
        range_end_at(out, l, target.mark_object.to, target.mark_object.time_s);
    }
    return 1;
}
