/* SPDX-License-Identifier: Apache-2.0
 *
 * Listings, recovery targets and restore plans. The header describes the design.
 *
 * Invariant: whatever the listing contains, the applied parts of a returned plan lead from its base
 * backup to its revision without a gap.
 */
#include "backup/repository/restore_plan.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/err.h"

/* ---- the list ---- */

void backup_list_init(struct backup_list *l, struct backup_timeline timeline)
{
    *l = (struct backup_list){.timeline = timeline};
}

void backup_list_deinit(struct backup_list *l)
{
    mem_free(l->bases);
    mem_free(l->segments);
    mem_free(l->distrusts);
    mem_free(l->unordered);
    *l = (struct backup_list){.timeline = l->timeline};
}

static int grow(void **items, size_t count, size_t *cap, size_t size)
{
    ensure(count <= *cap);
    if (count < *cap) {
        return 0;
    }
    if (count >= BACKUP_LIST_MAX) {
        return ERR_LIMIT;
    }
    *cap = *cap == 0 ? 64 : 2 * *cap;
    *items = mem_realloc(*items, *cap * size);
    return 0;
}

static int piece_add(struct backup_list *l, const struct backup_base *i, uint64_t bytes)
{
    struct backup_listed_base *last = l->base_count == 0 ? NULL : &l->bases[l->base_count - 1];
    if (last != NULL && last->name.revision == i->revision && last->name.time_s == i->time_s &&
        last->name.random == i->random && last->name.piece_count == i->piece_count) {
        last->name.piece++;
        last->bytes += (int64_t)bytes;
        return 0;
    }
    int err = grow((void **)&l->bases, l->base_count, &l->base_cap, sizeof(*l->bases));
    if (err == 0) {
        ensure(l->bases != NULL);
        struct backup_listed_base *s = &l->bases[l->base_count++];
        *s = (struct backup_listed_base){*i, (int64_t)bytes};
        s->name.piece = backup_is_unlisted(s) ? 0 : 1;
    }
    return err;
}

void backup_list_replace_base(struct backup_list *l, size_t index,
                              const struct backup_listed_base *bases, size_t count)
{
    ensure(index < l->base_count);
    size_t later = l->base_count - index - 1;
    l->base_count = index + count + later;
    if (l->base_count > l->base_cap) {
        l->base_cap = l->base_count;
        l->bases = mem_realloc(l->bases, l->base_cap * sizeof(*bases));
    }
    memmove(l->bases + index + count, l->bases + index + 1, later * sizeof(*bases));
    for (size_t i = 0; i < count; i++) {
        l->bases[index + i] = bases[i];
    }
}

static int unordered_add(struct backup_list *l, int64_t revision)
{
    int err = grow((void **)&l->unordered, l->unordered_count, &l->unordered_cap, sizeof(revision));
    if (err == 0) {
        l->unordered[l->unordered_count++] = revision;
    }
    return err;
}

bool backup_list_is_unordered(const struct backup_list *l, int64_t revision)
{
    for (size_t i = 0; i < l->unordered_count; i++) {
        if (l->unordered[i] == revision) {
            return true;
        }
    }
    return false;
}

static int distrust_add(struct backup_list *l, const struct backup_distrust *d)
{
    int err = grow((void **)&l->distrusts, l->distrust_count, &l->distrust_cap, sizeof(*d));
    if (err == 0) {
        l->distrusts[l->distrust_count++] = *d;
    }
    return err;
}

static bool base_precedes(const struct backup_base *base, const struct backup_distrust *d)
{
    return base->revision <= d->to && base->time_s <= d->time_s;
}

const struct backup_distrust *backup_base_distrust(const struct backup_list *l, uint64_t member_id,
                                                   const struct backup_base *base)
{
    for (size_t i = 0; i < l->distrust_count; i++) {
        const struct backup_distrust *d = &l->distrusts[i];
        if (d->member_id == member_id && base->revision >= d->from && base_precedes(base, d)) {
            return d;
        }
    }
    return NULL;
}

const struct backup_distrust *backup_segment_distrust(const struct backup_list *l,
                                                      uint64_t member_id,
                                                      const struct backup_segment *segment,
                                                      int64_t revision)
{
    for (size_t i = 0; i < l->distrust_count; i++) {
        const struct backup_distrust *d = &l->distrusts[i];
        if (d->member_id == member_id && segment->to > d->from && segment->to <= d->to &&
            revision > d->from) {
            return d;
        }
    }
    return NULL;
}

bool backup_list_lacks_trusted_base(const struct backup_list *l, const struct backup_base *base,
                                    int64_t revision)
{
    for (size_t i = 0; i < l->distrust_count; i++) {
        const struct backup_distrust *d = &l->distrusts[i];
        if (base_precedes(base, d) || (base->revision < d->to && base->revision < revision)) {
            return true;
        }
    }
    return false;
}

int backup_list_add(struct backup_list *l, const char *name, uint64_t bytes)
{
    struct backup_timeline timeline;
    struct backup_base base;
    struct backup_segment segment;
    struct backup_distrust distrust;
    if (backup_distrust_parse(name, &distrust)) {
        return distrust_add(l, &distrust);
    }
    int64_t revision;
    if (backup_unordered_parse(name, &revision)) {
        return unordered_add(l, revision);
    }
    bool is_piece = backup_base_parse(name, &timeline, &base) ||
                    backup_base_directory_parse(name, &timeline, &base);
    if (!is_piece && !backup_segment_parse(name, &timeline, &segment)) {
        return 0;
    }
    if (timeline.number != l->timeline.number || timeline.cluster_id != l->timeline.cluster_id) {
        return 0;
    }
    if (is_piece) {
        return piece_add(l, &base, bytes);
    }
    if (l->segment_count > 0 &&
        backup_segment_compare(&l->segments[l->segment_count - 1], &segment) >= 0) {
        return 0; /* the listing repeats a name */
    }
    segment.bytes = bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
    int err = grow((void **)&l->segments, l->segment_count, &l->segment_cap, sizeof(*l->segments));
    if (err == 0) {
        l->segments[l->segment_count++] = segment;
        l->log_bytes += bytes;
    }
    return err;
}

/* ---- the target ---- */

static const char *parse_digits(const char *at, int count, int64_t *out)
{
    *out = 0;
    for (int i = 0; at != NULL && i < count; i++, at++) {
        if (*at < '0' || *at > '9') {
            return NULL;
        }
        *out = *out * 10 + (*at - '0');
    }
    return at;
}

static const char *parse_separator(const char *at, char c, bool is_short)
{
    if (at == NULL || is_short) {
        return at;
    }
    return *at == c ? at + 1 : NULL;
}

/* Parses "Z" or "+hh:mm" into seconds east of UTC. */
static const char *parse_zone(const char *at, int64_t *out)
{
    int64_t hours;
    int64_t minutes;
    *out = 0;
    if (at == NULL || *at == 'Z') {
        return at == NULL ? NULL : at + 1;
    }
    if (*at != '+' && *at != '-') {
        return NULL;
    }
    bool is_west = *at == '-';
    at = parse_digits(parse_separator(parse_digits(at + 1, 2, &hours), ':', false), 2, &minutes);
    *out = (hours * 60 + minutes) * (is_west ? -60 : 60);
    return at != NULL && hours < 24 && minutes < 60 ? at : NULL;
}

static bool time_parse(const char *text, int64_t *out)
{
    int64_t n[6];
    int64_t east;
    int64_t day;
    bool is_short = parse_digits(text, 8, &day) != NULL;
    const char *at = parse_separator(parse_digits(text, 4, &n[0]), '-', is_short);
    at = parse_separator(parse_digits(at, 2, &n[1]), '-', is_short);
    at = parse_digits(at, 2, &n[2]);
    at = at != NULL && (*at == 'T' || *at == ' ') ? at + 1 : NULL;
    at = parse_separator(parse_digits(at, 2, &n[3]), ':', is_short);
    at = parse_separator(parse_digits(at, 2, &n[4]), ':', is_short);
    at = parse_zone(parse_digits(at, 2, &n[5]), &east);
    if (at == NULL || *at != '\0') {
        return false;
    }
    return backup_time_from_parts(n, out) && (*out -= east) >= 0;
}

int backup_target_parse(const char *text, struct backup_target *out, struct buf *error)
{
    if (strcmp(text, "latest") == 0) {
        *out = (struct backup_target){BACKUP_LATEST, 0};
        return 0;
    }
    size_t len = strlen(text);
    int64_t n;
    const char *end = len > 0 && len <= 18 ? parse_digits(text, (int)len, &n) : NULL;
    if (end != NULL && n > 0 && n <= BACKUP_REV_MAX) {
        *out = (struct backup_target){BACKUP_TO_REVISION, n};
        return 0;
    }
    if (time_parse(text, &n)) {
        *out = (struct backup_target){BACKUP_TO_TIME, n};
        return 0;
    }
    buf_printf(error,
               "\"%s\" is not a valid recovery target: use latest, a revision, or a time such as "
               "2026-12-19T22:44:03Z",
               text);
    return ERR_INVALID;
}

/* ---- planning ---- */

/* Compares in name order. Two base backups may have the same revision. */
static bool is_before(const struct backup_base *a, const struct backup_base *b)
{
    if (a->revision != b->revision) {
        return a->revision < b->revision;
    }
    if (a->time_s != b->time_s) {
        return a->time_s < b->time_s;
    }
    return a->random < b->random;
}

/* Users and roles have no revision, so a base backup at the target's revision must not be newer. */
static bool is_at_or_before(const struct backup_base *base, const struct backup_target *t)
{
    if (t->kind != BACKUP_TO_TIME) {
        return t->kind == BACKUP_LATEST || base->revision <= t->at;
    }
    return base->revision < t->revision || (base->revision == t->revision && base->time_s <= t->at);
}

const struct backup_listed_base *backup_list_base(const struct backup_list *l,
                                                  struct backup_target t)
{
    for (size_t i = l->base_count; i > 0; i--) {
        const struct backup_listed_base *s = &l->bases[i - 1];
        bool is_wanted = t.before_base.revision == 0 || is_before(&s->name, &t.before_base);
        if (is_wanted && backup_is_usable(s) && is_at_or_before(&s->name, &t)) {
            return s;
        }
    }
    return NULL;
}

void backup_point_describe(struct buf *out, int64_t revision, int64_t time_s)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(time_s, time);
    buf_printf(out, "revision %" PRId64 " (%s)", revision, time);
}

static void target_describe(struct buf *error, struct backup_target t)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(t.at, time);
    if (t.kind == BACKUP_TO_REVISION) {
        buf_printf(error, "revision %" PRId64, t.at);
    } else {
        buf_append_cstr(error, t.kind == BACKUP_LATEST ? "the latest recovery point" : time);
    }
}

/* The oldest usable base backup above `revision`, or NULL. */
static const struct backup_listed_base *base_after(const struct backup_list *l, int64_t revision)
{
    for (size_t i = 0; i < l->base_count; i++) {
        if (l->bases[i].name.revision > revision && backup_is_usable(&l->bases[i])) {
            return &l->bases[i];
        }
    }
    return NULL;
}

static int fail_before_start(const struct backup_list *l, struct backup_target t, struct buf *error)
{
    const struct backup_listed_base *first = base_after(l, -1);
    if (first == NULL || t.before_base.revision != 0) {
        buf_printf(error, "timeline %" PRIu32 " has no %s base backup", l->timeline.number,
                   t.before_base.revision != 0 ? "earlier" : "complete");
        return ERR_NOT_FOUND;
    }
    target_describe(error, t);
    buf_append_cstr(error, " is not in the backup: its first recovery point is ");
    backup_point_describe(error, first->name.revision, first->name.time_s);
    return ERR_NOT_FOUND;
}

/* Returns the highest revision that a segment or a complete base backup claims, valid or not. */
static int64_t highest_revision(const struct backup_list *l)
{
    int64_t highest = l->segment_count == 0 ? 0 : l->segments[l->segment_count - 1].to;
    for (size_t i = 0; i < l->base_count; i++) {
        const struct backup_listed_base *s = &l->bases[i];
        highest = backup_is_complete(s) && s->name.revision > highest ? s->name.revision : highest;
    }
    return highest;
}

/* The first revision after `reached` that the log continues from, or `highest`. */
static int64_t gap_end(const struct backup_list *l, int64_t reached, int64_t highest)
{
    int64_t end = highest;
    for (size_t i = 0; i < l->segment_count; i++) {
        end =
            l->segments[i].from > reached && l->segments[i].from < end ? l->segments[i].from : end;
    }
    return end;
}

/* Describes a change log that ends at p->revision, before the target. */
static int fail_after_end(const struct backup_list *l, struct backup_target t,
                          const struct backup_plan *p, struct buf *error)
{
    const struct backup_listed_base *next =
        t.kind == BACKUP_LATEST ? NULL : base_after(l, p->revision);
    int64_t highest = highest_revision(l);
    target_describe(error, t);
    if (highest <= p->revision) {
        buf_append_cstr(error, " is not in the backup: its newest recovery point is ");
        backup_point_describe(error, p->revision, p->time_s);
        return ERR_NOT_FOUND;
    }
    buf_printf(error,
               " cannot be restored: the change log has a gap from revision %" PRId64 " to %" PRId64
               ". The nearest recovery %s ",
               p->revision + 1, gap_end(l, p->revision, highest),
               next == NULL ? "point is" : "points are");
    backup_point_describe(error, p->revision, p->time_s);
    if (next != NULL) {
        buf_append_cstr(error, " and ");
        backup_point_describe(error, next->name.revision, next->name.time_s);
    }
    buf_printf(error, ". To accept an earlier state, restore revision %" PRId64 " explicitly",
               p->revision);
    return ERR_NOT_FOUND;
}

static bool is_needed(const struct backup_plan *p, int64_t wanted,
                      const struct backup_segment *segment)
{
    if (segment->to < p->base.revision) {
        return false;
    }
    if (p->kind == BACKUP_LATEST || (p->has_mark_object && segment->to <= p->mark_object.to)) {
        return true;
    }
    return wanted > p->base.revision && segment->from < wanted;
}

static void segments_select(const struct backup_list *l, int64_t wanted, struct backup_plan *p)
{
    for (size_t i = 0; i < l->segment_count; i++) {
        const struct backup_segment *segment = &l->segments[i];
        if (!is_needed(p, wanted, segment)) {
            continue;
        }
        bool is_next = segment->from <= p->revision && segment->to > p->revision;
        p->parts[p->part_count++] =
            (struct backup_plan_segment){*segment, is_next ? p->revision : INT64_MAX};
        if (is_next || (segment->to == p->revision && segment->time_s > p->time_s)) {
            p->revision = segment->to;
            p->time_s = segment->time_s;
        }
    }
    int64_t lowest = INT64_MAX;
    for (size_t i = p->part_count; i > 0; i--) {
        struct backup_plan_segment *part = &p->parts[i - 1];
        part->overlap_after = lowest;
        lowest = part->name.from < lowest ? part->name.from : lowest;
    }
}

static void assert_contiguous(const struct backup_plan *p)
{
    int64_t reached = p->base.revision;
    for (size_t i = 0; i < p->part_count; i++) {
        const struct backup_plan_segment *part = &p->parts[i];
        if (part->after != INT64_MAX) {
            ensure(part->after == reached && part->name.from <= reached && reached < part->name.to);
            reached = part->name.to;
        }
    }
    ensure(p->base.revision <= p->revision && p->revision <= reached);
}

int backup_plan_make(const struct backup_list *l, struct backup_target t, struct backup_plan *out,
                     struct buf *error)
{
    ensure(t.kind != BACKUP_TO_TIME || t.revision > 0);
    const struct backup_listed_base *base = backup_list_base(l, t);
    if (base == NULL) {
        return fail_before_start(l, t, error);
    }
    int64_t wanted;
    if (t.kind == BACKUP_LATEST) {
        wanted = highest_revision(l);
    } else if (t.kind == BACKUP_TO_REVISION) {
        wanted = t.at;
    } else {
        wanted = t.revision;
    }
    struct backup_plan p = {.kind = t.kind,
                            .timeline = l->timeline,
                            .base = base->name,
                            .base_bytes = (uint64_t)base->bytes,
                            .revision = base->name.revision,
                            .time_s = base->name.time_s,
                            .has_mark_object = t.kind == BACKUP_TO_TIME && t.mark_object.to != 0,
                            .mark_object = t.mark_object};
    p.base.piece = 0;
    p.parts = mem_alloc_array(l->segment_count + 1, sizeof(*p.parts));
    segments_select(l, wanted, &p);
    if (p.revision < wanted) {
        int err = fail_after_end(l, t, &p, error);
        backup_plan_deinit(&p);
        return err;
    }
    p.revision = wanted;
    p.time_s = t.kind == BACKUP_TO_TIME ? t.at : p.time_s;
    assert_contiguous(&p);
    *out = p;
    return 0;
}

void backup_plan_deinit(struct backup_plan *p)
{
    mem_free(p->parts);
    p->parts = NULL;
    p->part_count = 0;
}

int backup_list_newest(const struct backup_list *l, int64_t *out_revision, int64_t *out_time_s,
                       struct buf *error)
{
    struct backup_plan plan;
    int err = backup_plan_make(l, (struct backup_target){.kind = BACKUP_LATEST}, &plan, error);
    if (err == 0) {
        *out_revision = plan.revision;
        *out_time_s = plan.time_s;
        backup_plan_deinit(&plan);
    }
    return err;
}
