/* SPDX-License-Identifier: Apache-2.0
 *
 * Observes the newest recovery point. The header describes the design.
 *
 * Invariant: one poll runs at a time (is_busy), with one request in flight.
 */
#include "backup/uploader/observer.h"

#include <stdio.h>

#include "backup/repository/timeline.h"
#include "base/bytes.h"
#include "base/err.h"

enum {
    REFRESH_MS = 150,       /* between polls that clients cause */
    REFRESH_FULL_MS = 1000, /* between such full polls */
    TIMEOUT_MS = 10000,     /* of a request, plus the transfer time of a segment at this rate */
    MIN_BYTES_PER_MS = 64,
    FUTURE_S = 10, /* a name this far ahead of the uploader's newest one had a wrong clock */
};

static uint64_t now_ms(const struct backup_observer *o)
{
    return env_mono_ms(o->repo->env);
}

/* ---- the lag ---- */

/* Returns the first read whose result the repository lacks, or NULL. *out_held is the read before
 * it, or NULL. */
static const struct backup_sample *first_missing(const struct backup_observer *o,
                                                 const struct backup_sample **out_held)
{
    const struct backup_mark_history *h = backup_uploader_reads(o->uploader);
    size_t held = o->error[0] != '\0' ? 0 : h->count;
    while (held > 0 && (h->samples[held - 1].revision > o->revision ||
                        h->samples[held - 1].raft_index > o->raft_index)) {
        held--;
    }
    *out_held = held > 0 ? &h->samples[held - 1] : NULL;
    return held < h->count ? &h->samples[held] : NULL;
}

/* `held` is the newest read whose result the repository holds, or NULL. */
static uint64_t lag_since(const struct backup_observer *o, const struct backup_sample *held)
{
    return now_ms(o) - (held != NULL ? held->start_ms : o->since_ms);
}

struct backup_observation backup_observer_result(const struct backup_observer *o)
{
    const struct backup_sample *held;
    const struct backup_sample *missing = first_missing(o, &held);
    return (struct backup_observation){.timeline = o->timeline.number,
                                       .revision = o->revision,
                                       .time_s = o->time_s,
                                       .lag_ms = lag_since(o, held),
                                       .is_confirmed = held != NULL,
                                       .is_late = missing != NULL &&
                                                  u64_max(missing->mono_ms, o->since_ms) +
                                                          BACKUP_LATE_INTERVALS * o->interval_ms <
                                                      o->seen_ms,
                                       .error = slice_cstr(o->error)};
}

uint64_t backup_observer_age_ms(const struct backup_observer *o)
{
    return o->timeline.number == 0 ? 0 : now_ms(o) - (o->full_ms != 0 ? o->full_ms : o->since_ms);
}

/* ---- one poll ---- */

void backup_observer_cancel(struct backup_observer *o)
{
    backup_lister_cancel(&o->lister);
    backup_lister_deinit(&o->lister);
    backup_read_cancel(&o->read);
    o->is_busy = false;
}

/* Ends the poll. `error` is why `latest` cannot be restored, "" if it can, or NULL if a request
 * failed. The last result then stays, and only ages. */
static void poll_end(struct backup_observer *o, const char *error)
{
    ensure(o->is_busy);
    if (error != NULL) {
        (void)snprintf(o->error, sizeof(o->error), "%s", error);
        o->seen_ms = o->start_ms;
    }
    o->full_ms = o->is_full ? o->start_ms : o->full_ms;
    backup_observer_cancel(o);
}

static bool is_listed(const struct backup_observer *o, const struct backup_segment *segment)
{
    const struct backup_list *l = &o->lister.list;
    size_t i = l->segment_count;
    while (i > 0 && backup_segment_compare(&l->segments[i - 1], segment) > 0) {
        i--;
    }
    return i > 0 && backup_segment_compare(&l->segments[i - 1], segment) == 0;
}

static void on_head(struct backup_read *r)
{
    struct backup_observer *o = r->arg;
    struct backup_timeline timeline;
    struct backup_segment segment;
    ensure(backup_segment_parse(r->name, &timeline, &segment));
    if (r->call.err != 0) {
        o->rejected = backup_read_is_rejected(r) ? segment : o->rejected;
        poll_end(o, backup_read_is_rejected(r) ? r->call.error : NULL);
        return;
    }
    /* With two uploaders or a wrong clock, the last name of a revision may not be the newest. */
    bool is_older = segment.to == o->revision && r->seal.raft_index < o->raft_index &&
                    (!o->is_full || is_listed(o, &o->head));
    o->raft_index = is_older ? o->raft_index : r->seal.raft_index;
    o->rejected = (struct backup_segment){0};
    o->head = segment;
    o->revision = segment.to;
    o->time_s = segment.time_s;
    poll_end(o, "");
}

/* Returns the newest segment that follows `revision` without a gap, or NULL. */
static const struct backup_segment *head_find(const struct backup_observer *o, int64_t revision)
{
    const struct backup_list *l = &o->lister.list;
    const struct backup_segment *head = NULL;
    for (const struct backup_segment *s = l->segments; s < l->segments + l->segment_count; s++) {
        bool is_future =
            o->is_full && o->uploader_time_s != 0 && s->time_s > o->uploader_time_s + FUTURE_S;
        if (s->from <= revision && s->to >= revision &&
            !(is_future && head != NULL && s->to == revision)) {
            head = s;
            revision = s->to;
        }
    }
    return head;
}

/* Returns why the names show that `latest` cannot be restored, or NULL. `revision` is the end of
 * the change log up to its first gap. */
static const char *names_check(struct backup_observer *o, int64_t revision)
{
    const struct backup_list *l = &o->lister.list;
    if (distrust_replace_base(o->distrust, l, &o->base, revision)) {
        return "a member held wrong data, so a new base backup is needed; if none helps, remove "
               "the wrong log/distrust-* object";
    }
    bool has_gap = l->segment_count > 0 && l->segments[l->segment_count - 1].to > revision;
    return has_gap ? "the change log has a gap" : NULL;
}

static void on_listed(struct backup_lister *lister)
{
    struct backup_observer *o = lister->arg;
    ensure(o->is_busy && backup_timeline_is_same(lister->timeline, o->timeline));
    const struct backup_listed_base *base = backup_list_base(&lister->list, lister->target);
    char name[BACKUP_NAME_BYTES];
    if (lister->call.err == 0 && o->is_full) {
        distrust_store(o->distrust, &lister->list);
    }
    if (lister->call.err != 0 || (o->is_full && base == NULL)) {
        poll_end(o, lister->call.err != 0 ? NULL : "the timeline has no complete base backup");
        return;
    }
    o->base = o->is_full ? base->name : o->base;
    int64_t start = o->is_full ? o->base.revision : o->revision;
    const struct backup_segment *head = head_find(o, start);
    const char *error = names_check(o, head != NULL ? head->to : start);
    if (is_listed(o, &o->rejected) && !backup_segment_precedes(&o->rejected, &o->base)) {
        head = &o->rejected;
    }
    if (error == NULL && head != NULL && backup_segment_compare(head, &o->head) != 0) {
        backup_segment_name(&o->timeline, head, name);
        o->read =
            (struct backup_read){.repo = o->repo,
                                 .timeline_id = o->timeline_id,
                                 .on_done = on_head,
                                 .arg = o,
                                 .call.timeout_ms = TIMEOUT_MS + head->bytes / MIN_BYTES_PER_MS};
        backup_read_start(&o->read, name);
        return;
    }
    if (head == NULL && o->is_full) { /* the base backup is the recovery point */
        o->raft_index = start < o->revision ? 0 : o->raft_index;
        o->revision = start;
        o->time_s = base->name.time_s;
        o->head = (struct backup_segment){0};
    }
    poll_end(o, error != NULL ? error : "");
}

static void poll_start(struct backup_observer *o, bool is_full)
{
    ensure(!o->is_busy && o->timeline.number != 0);
    o->is_busy = true;
    o->is_full = is_full || o->error[0] != '\0' || o->head.to == 0 || o->distrust->is_pending;
    o->start_ms = now_ms(o);
    o->lister = (struct backup_lister){.store = o->repo->store,
                                       .timeline = o->timeline,
                                       .target = {.kind = BACKUP_LATEST},
                                       .lists_after = o->is_full ? NULL : &o->head,
                                       .call.timeout_ms = TIMEOUT_MS,
                                       .on_done = on_listed,
                                       .arg = o};
    backup_lister_start(&o->lister);
}

/* ---- scheduling ---- */

void backup_observer_step(struct backup_observer *o)
{
    if (o->is_busy || o->timeline.number == 0) {
        return;
    }
    const struct backup_sample *held;
    const struct backup_sample *missing = first_missing(o, &held);
    uint64_t lag_ms = lag_since(o, held);
    uint64_t late_ms = BACKUP_LATE_INTERVALS * o->interval_ms;
    uint64_t pause_ms = 2 * lag_ms >= 3 * o->interval_ms ? o->interval_ms / 4 : late_ms;
    pause_ms = held == NULL ? u64_min(lag_ms, o->interval_ms) / 4 : pause_ms;
    pause_ms = lag_ms > late_ms ? o->interval_ms : pause_ms; /* polling faster does not help */
    pause_ms = o->distrust->is_pending ? u64_min(pause_ms, REFRESH_FULL_MS) : pause_ms;
    /* After a clock went backward, a new segment of the same revision sorts before the head. */
    bool may_be_hidden = missing != NULL && missing->revision == o->revision &&
                         lag_ms > 2 * o->interval_ms && backup_observer_age_ms(o) > o->interval_ms;
    if (o->full_ms == 0 || now_ms(o) - o->start_ms >= pause_ms) {
        poll_start(o, may_be_hidden);
    }
}

void backup_observer_follow(struct backup_observer *o, struct backup_timeline timeline, uint64_t id,
                            int64_t uploader_time_s)
{
    o->uploader_time_s = uploader_time_s;
    if (!backup_timeline_is_same(timeline, o->timeline) || id != o->timeline_id) {
        backup_observer_cancel(o);
        o->timeline = timeline;
        o->timeline_id = id;
        o->revision = o->time_s = 0;
        o->raft_index = o->full_ms = 0;
        o->head = o->rejected = (struct backup_segment){0};
        o->base = (struct backup_base){0};
        o->error[0] = '\0';
        o->since_ms = now_ms(o);
    }
}

void backup_observer_refresh(struct backup_observer *o, bool is_full)
{
    bool is_due = is_full ? o->full_ms == 0 || backup_observer_age_ms(o) >= REFRESH_FULL_MS
                          : now_ms(o) - o->start_ms >= REFRESH_MS;
    if (is_due && !o->is_busy && o->timeline.number != 0) {
        poll_start(o, is_full);
    }
}
