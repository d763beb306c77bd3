/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/time_marks.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/err.h"

enum {
    /* segments read on each side, because two uploaders interleave their names */
    NEIGHBORS = 3,
    DISPUTE_SLACK_S = 8,   /* the segment that holds the requested time ends after it */
    UNRECORDED_MAX_S = 60, /* a longer period without marks may be a clock jump */
};

/* ---- recording ---- */

static bool is_same_state(const struct backup_sample *a, const struct backup_sample *b)
{
    return a->revision == b->revision && a->auth_version == b->auth_version &&
           a->raft_index == b->raft_index;
}

void backup_marks_add(struct backup_mark_history *h, struct backup_sample sample)
{
    size_t n = h->count;
    ensure(n == 0 || (sample.mono_ms >= h->samples[n - 1].mono_ms &&
                      sample.revision >= h->samples[n - 1].revision));
    if (n >= 2 && is_same_state(&h->samples[n - 2], &sample)) {
        h->samples[n - 1] = sample;
        return;
    }
    if (n == BACKUP_MARK_HISTORY_MAX) {
        size_t dropped = n / 16;
        h->count -= dropped;
        memmove(h->samples, h->samples + dropped, h->count * sizeof(*h->samples));
    }
    ARRAY_RESERVE(h->samples, h->count, h->cap, 16);
    h->samples[h->count++] = sample;
}

void backup_marks_deinit(struct backup_mark_history *h)
{
    mem_free(h->samples);
    *h = (struct backup_mark_history){0};
}

/* Returns the index of the last sample that the repository already covers, both by time and by
 * revision. */
static size_t first_sample(const struct backup_mark_history *h, uint64_t sent_ms, int64_t from)
{
    size_t i = h->count;
    while (i > 1 && (h->samples[i - 1].mono_ms > sent_ms || h->samples[i - 1].revision > from)) {
        i--;
    }
    return i == 0 ? 0 : i - 1;
}

uint64_t backup_marks_resume_ms(const struct backup_mark_history *h, uint64_t estimate_ms,
                                int64_t revision)
{
    size_t i = h->count;
    while (i > 0 && h->samples[i - 1].revision >= revision) {
        i--;
    }
    if (i == 0 || h->samples[i - 1].mono_ms <= estimate_ms + BACKUP_CLOCK_TOLERANCE_S * 1000) {
        return estimate_ms;
    }
    return h->samples[i < h->count ? i : i - 1].mono_ms;
}

uint64_t backup_marks_fill(const struct backup_mark_history *h, uint64_t sent_ms, int64_t offset_ms,
                           int64_t *newest, struct backup_header *header)
{
    uint64_t last_ms = sent_ms;
    header->mark_count = 0;
    for (size_t i = first_sample(h, sent_ms, header->from);
         i < h->count && h->samples[i].revision <= *newest &&
         h->samples[i].raft_index <= header->index;
         i++) {
        const struct backup_sample *s = &h->samples[i];
        if (header->mark_count == BACKUP_MARKS_MAX) {
            int64_t covered = s[-1].revision;
            *newest = covered > header->from ? covered : header->from;
            break;
        }
        int64_t time_ms = (int64_t)s->mono_ms + offset_ms;
        header->marks[header->mark_count++] = (struct backup_mark){
            time_ms < 0 ? 0 : (time_ms + 999) / 1000, s->revision, s->auth_version};
        last_ms = s->mono_ms > last_ms ? s->mono_ms : last_ms;
    }
    return last_ms;
}

/* ---- resolving a time ---- */

/* Times in names rise, except where a clock was wrong.  Every place where they pass the requested
 * time is a candidate. */
static bool is_crossing(const struct backup_list *l, size_t i, int64_t time_s)
{
    bool is_after = i == l->segment_count || l->segments[i].time_s > time_s;
    return is_after && (i == 0 || l->segments[i - 1].time_s <= time_s);
}

bool backup_time_is_near(const struct backup_list *l, size_t i, int64_t time_s)
{
    size_t first = i < NEIGHBORS ? 0 : i - NEIGHBORS + 1;
    for (size_t k = first; k <= i + NEIGHBORS && k <= l->segment_count; k++) {
        if (is_crossing(l, k, time_s)) {
            return true;
        }
    }
    return false;
}

static bool is_close(const struct backup_mark *before, int64_t time_s)
{
    return time_s - before->time_s <= BACKUP_TIME_PRECISION_S;
}

/* Returns true if nothing changed between two marks, however far apart they are. */
static bool is_unchanged(const struct backup_mark *a, const struct backup_mark *b)
{
    return a->revision == b->revision && a->auth_version == b->auth_version;
}

static void bracket_add(struct backup_bracket *b, const struct backup_located_mark *m, int64_t end)
{
    /* Marks of two members differ by a fraction of a second, so their ranges overlap. */
    if (b->first.is_set && (m->mark.revision > b->end || end < b->first.mark.revision)) {
        b->conflict = m->mark.revision;
    } else if (!b->first.is_set || m->mark.revision > b->first.mark.revision) {
        b->first = *m;
        b->end = end;
    }
}

void backup_time_search_add(struct backup_time_search *s, const struct backup_segment *object,
                            const struct backup_header *header)
{
    s->has_clock_skew = s->has_clock_skew || header->has_clock_skew;
    for (size_t i = 0; i < header->mark_count && header->marks[i].revision <= object->to; i++) {
        const struct backup_located_mark m = {header->marks[i], *object, true};
        const struct backup_mark *next = i + 1 < header->mark_count ? &header->marks[i + 1] : NULL;
        const struct backup_mark *before = &s->before.mark;
        if (m.mark.revision == 0) {
            continue; /* forged: an empty database has revision 1 */
        }
        if (m.mark.time_s > s->time_s) {
            s->after = !s->after.is_set || m.mark.time_s < s->after.mark.time_s ? m : s->after;
            if (m.mark.time_s > s->time_s + BACKUP_TIME_PRECISION_S &&
                (s->lowest_later == 0 || m.mark.revision < s->lowest_later)) {
                s->lowest_later = m.mark.revision;
            }
            continue;
        }
        if (!s->before.is_set || m.mark.time_s > before->time_s ||
            (m.mark.time_s == before->time_s && m.mark.revision > before->revision)) {
            s->before = m;
        }
        if (next != NULL && next->time_s > s->time_s &&
            (is_close(&m.mark, s->time_s) || is_unchanged(&m.mark, next))) {
            bracket_add(&s->bracket, &m, next->revision);
            if (!header->has_clock_skew) {
                bracket_add(&s->agreed, &m, next->revision);
            }
        }
    }
}

/* Returns the index of the first name that claims a revision above `revision` before `time_s`, or
 * segment_count. */
static size_t overtaking_find(const struct backup_list *l, int64_t revision, int64_t time_s)
{
    size_t i = 0;
    while (i < l->segment_count &&
           (l->segments[i].to <= revision || l->segments[i].time_s >= time_s)) {
        i++;
    }
    return i;
}

static bool is_overtaken(const struct backup_list *l, int64_t revision, int64_t time_s)
{
    return overtaking_find(l, revision, time_s) < l->segment_count;
}

/* Returns true if a segment after `jump` comes close to `time_s`, or passes it. Segments of the same
 * revision sort by time, so they may be from before the jump. */
static bool is_reached_again(const struct backup_list *l, size_t jump, int64_t time_s)
{
    for (size_t i = jump; i < l->segment_count; i++) {
        if (l->segments[i].to > l->segments[jump].to &&
            l->segments[i].time_s >= time_s - BACKUP_CLOCK_TOLERANCE_S) {
            return true;
        }
    }
    return false;
}

/* Returns true if the times before segment `jump`, where a clock went backward, can be trusted:
 * most segments of the disputed period precede it. A simple majority suffices, because wrong times
 * on this side make a restore early, never late. */
static bool outvotes_later(const struct backup_list *l, size_t jump)
{
    size_t earlier = 0;
    size_t later = 0;
    int64_t disputed_until_s = 0;
    for (size_t i = 0; i < l->segment_count; i++) {
        int64_t time_s = l->segments[i].time_s;
        if (i < jump && time_s > l->segments[jump].time_s) {
            earlier++;
            disputed_until_s = time_s > disputed_until_s ? time_s : disputed_until_s;
        } else if (i >= jump && time_s < disputed_until_s) {
            later++;
        }
    }
    return earlier > later;
}

/* Returns true if a base backup below `revision` is clearly later than the requested time. */
static bool follows_later_base(const struct backup_time_search *s, const struct backup_list *l,
                               int64_t revision)
{
    for (size_t i = 0; i < l->base_count && l->bases[i].name.revision < revision; i++) {
        if (l->bases[i].name.time_s > s->time_s + BACKUP_CLOCK_TOLERANCE_S) {
            return true;
        }
    }
    return false;
}

/* Returns true if a lower revision is recorded for a later time and the objects up to `revision`
 * cannot be trusted. A clock went backward, so either the earlier or the later segments have the
 * wrong time. The later ones are trusted only if clearly more of them were written in the disputed
 * period. */
static bool is_outvoted(const struct backup_time_search *s, const struct backup_list *l,
                        int64_t revision)
{
    size_t earlier = 0;
    size_t later = 0;
    int64_t disputed_until_s = 0;
    if (s->has_clock_skew && follows_later_base(s, l, revision)) {
        return true;
    }
    if (s->lowest_later == 0 || s->lowest_later >= revision) {
        return false;
    }
    for (size_t i = 0; i < l->segment_count; i++) {
        const struct backup_segment *segment = &l->segments[i];
        if (segment->from < revision && segment->time_s > s->time_s + DISPUTE_SLACK_S) {
            earlier++;
            disputed_until_s =
                segment->time_s > disputed_until_s ? segment->time_s : disputed_until_s;
        } else if (segment->time_s < disputed_until_s) {
            later++;
        }
    }
    return later < 2 * earlier + 1;
}

/* Decides without a bracket. The neighbors then come from different segments, because of a restart or
 * the end of the log. */
static bool neighbors_are_usable(const struct backup_time_search *s, const struct backup_list *l)
{
    const struct backup_mark *before = &s->before.mark;
    const struct backup_mark *after = &s->after.mark;
    if (!s->before.is_set || is_overtaken(l, before->revision, before->time_s)) {
        return false;
    }
    if (s->after.is_set && after->revision < before->revision) {
        return false;
    }
    if (is_close(before, s->time_s)) {
        return s->after.is_set || s->before.object.time_s >= s->time_s;
    }
    return s->after.is_set && is_unchanged(before, after) &&
           !is_overtaken(l, before->revision, after->time_s);
}

/* Returns true if the time lies in a long period for which this timeline has no reliable marks. A
 * clock may have jumped over that period, and another timeline then has the real state. */
static bool may_belong_elsewhere(const struct backup_time_search *s)
{
    return s->has_other_timelines && !s->agreed.first.is_set && s->after.is_set &&
           !is_close(&s->before.mark, s->time_s) &&
           s->after.mark.time_s - s->before.mark.time_s > UNRECORDED_MAX_S;
}

/* Completes the neighbors for an error message with the base backups. */
static void neighbors_describe(const struct backup_time_search *s, const struct backup_list *l,
                               struct buf *error)
{
    struct backup_mark before = s->before.mark;
    struct backup_mark after = s->after.mark;
    for (size_t i = 0; i < l->base_count; i++) {
        const struct backup_base *base = &l->bases[i].name;
        const struct backup_mark m = {base->time_s, base->revision};
        if (!backup_is_complete(&l->bases[i])) {
            continue;
        }
        if (m.time_s <= s->time_s) {
            before = m.time_s > before.time_s ? m : before;
        } else if (after.revision == 0 || m.time_s < after.time_s) {
            after = m;
        }
    }
    if (before.revision == 0 && after.revision == 0) {
        buf_append_cstr(error, "this timeline has no recovery point");
        return;
    }
    const char *introduction = "the nearest recovery points are ";
    if (before.revision == 0) {
        introduction = "its first recovery point is ";
    } else if (after.revision == 0) {
        introduction = "its newest recovery point by time is ";
    }
    buf_append_cstr(error, introduction);
    if (before.revision != 0) {
        backup_point_describe(error, before.revision, before.time_s);
        buf_append_cstr(error, after.revision != 0 ? " and " : "");
    }
    if (after.revision != 0) {
        backup_point_describe(error, after.revision, after.time_s);
    }
}

int backup_time_search_finish(const struct backup_time_search *s, const struct backup_list *l,
                              struct backup_located_mark *out, struct buf *error)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(s->time_s, time);
    /* A time on which two clocks agreed outweighs any number of segments on which they did not. */
    if (s->has_clock_skew && s->agreed.first.is_set && s->agreed.conflict == 0) {
        *out = s->agreed.first;
        return 0;
    }
    if (s->bracket.conflict != 0) {
        buf_printf(error,
                   "%s is ambiguous because a clock was wrong: both revision %" PRId64
                   " and revision %" PRId64 " are recorded for it. Restore by revision",
                   time, s->bracket.first.mark.revision, s->bracket.conflict);
        return ERR_NOT_FOUND;
    }
    /* A higher revision well before this time means that one of the two clocks was wrong. */
    size_t jump = overtaking_find(l, s->bracket.end, s->time_s - BACKUP_TIME_PRECISION_S);
    bool has_bracket = s->bracket.first.is_set &&
                       (!is_reached_again(l, jump, s->time_s) || outvotes_later(l, jump));
    if (has_bracket || (!s->bracket.first.is_set && neighbors_are_usable(s, l))) {
        *out = has_bracket ? s->bracket.first : s->before;
        if (may_belong_elsewhere(s)) {
            buf_printf(error,
                       "cannot tell which timeline was in use at %s, because a clock was wrong "
                       "or the cluster was stopped: ",
                       time);
            neighbors_describe(s, l, error);
            buf_append_cstr(error, ". Choose a timeline with --timeline, or restore by revision");
            return ERR_NOT_FOUND;
        }
        if (!is_outvoted(s, l, out->mark.revision)) {
            return 0;
        }
        buf_printf(error, "a clock went backward around %s; ", time);
    }
    buf_printf(error, "the backup does not record the state at %s: ", time);
    neighbors_describe(s, l, error);
    buf_append_cstr(error, ". Choose another time, or restore by revision");
    return ERR_NOT_FOUND;
}
