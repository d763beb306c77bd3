/* SPDX-License-Identifier: Apache-2.0
 *
 * Deletes expired backups. The header describes the design and invariants I1 to I3.
 *
 * Further invariants: one run is in progress at a time (is_busy), and it verifies each base backup
 * at most once.
 */
#include "backup/uploader/prune.h"

#include <stdio.h>

#include "base/err.h"
#include "base/log.h"

enum { DAY_S = 24 * 3600, CLOCK_STEPS = 8 };

static void timeline_begin(struct backup_prune *s);
static void policy_apply(struct backup_prune *s);
static bool is_own(const struct backup_prune *s);
static const struct backup_listed_base *newest_kept(const struct backup_list *l);

static void timeline_free(struct backup_prune *s)
{
    backup_lister_cancel(&s->lister);
    backup_lister_deinit(&s->lister);
    backup_read_cancel(&s->read);
    mem_free(s->expired);
    mem_free(s->verified);
    s->expired = s->verified = NULL;
}

static void finish(struct backup_prune *s)
{
    ensure(s->is_busy);
    timeline_free(s);
    backup_catalog_cancel(&s->catalog);
    s->is_busy = false;
}

static void finish_failed(struct backup_prune *s, const struct objstore_call *call)
{
    if (call->err != ERR_ACCESS || !s->was_denied) {
        log_warn("cannot delete expired backups; retrying after the next base backup",
                 LOG_STR("repository", s->repo->store->url), LOG_STR("error", call->error));
    }
    s->was_denied = s->was_denied || call->err == ERR_ACCESS;
    finish(s);
}

static void pause_begin(struct backup_prune *s)
{
    ensure(s->is_busy && !s->timer.is_active);
    s->repo->env->exec->ops->timer_start(s->repo->env->exec, &s->timer, BACKUP_PRUNE_PAUSE_MS);
}

/* ---- deleting ---- */

static bool segment_is_expired(const struct backup_prune *s, const struct backup_segment *segment)
{
    return segment->to < s->log_to ||
           (segment->to == s->log_to && segment->time_s < s->log_before_s);
}

/* Writes the next name to delete. Returns false when this timeline is done. */
static bool next_name(struct backup_prune *s, char name[BACKUP_NAME_BYTES])
{
    struct backup_list *l = &s->lister.list;
    while (l->segment_count > 0) {
        if (segment_is_expired(s, &l->segments[--l->segment_count])) {
            backup_segment_name(&l->timeline, &l->segments[l->segment_count], name);
            return true;
        }
    }
    while (s->base_at < l->base_count && !s->expired[s->base_at]) {
        s->base_at++;
    }
    if (s->base_at == l->base_count) {
        return false;
    }
    struct backup_base base = l->bases[s->base_at].name;
    base.piece = s->piece_at == 0 ? base.piece_count : s->piece_at;
    backup_base_name(&l->timeline, &base, name);
    s->piece_at = base.piece - 1;
    s->base_at += s->piece_at == 0 ? 1 : 0;
    return true;
}

static void on_removed(struct objstore_call *c)
{
    struct backup_prune *s = c->arg;
    if (c->err != 0) {
        finish_failed(s, c);
        return;
    }
    s->removed++;
    pause_begin(s);
}

/* Version 0.2.0 also recorded a parent when an unrelated cluster had the same ID. */
static const struct backup_timeline_info *ancestor_next(const struct backup_prune *s)
{
    const struct backup_timeline_info *e = s->current;
    bool is_verified = e->seal.is_accepted && (e->seal.is_sealed || e->origin.start_revision != 0);
    return s->includes_ancestors && is_verified
               ? backup_timeline_parent(s->catalog.timelines, s->catalog.count, e)
               : NULL;
}

static void on_timer(struct env_timer *t)
{
    struct backup_prune *s = container_of(t, struct backup_prune, timer);
    ensure(backup_timeline_is_same(s->lister.list.timeline, s->current->timeline)); /* I1 */
    ensure(!is_own(s) || newest_kept(&s->lister.list) != NULL);                     /* I2 */
    ensure(is_own(s) || s->includes_ancestors);                                     /* I3 */
    char name[BACKUP_NAME_BYTES];
    if (next_name(s, name)) {
        s->call.on_done = on_removed;
        objstore_remove(s->repo->store, name, &s->call);
        return;
    }
    timeline_free(s);
    s->current = ancestor_next(s);
    timeline_begin(s);
}

/* ---- verifying ---- */

static void piece_read(struct backup_prune *s, uint32_t piece);

static void on_piece(struct backup_read *r)
{
    struct backup_prune *s = r->arg;
    struct backup_listed_base *base = &s->lister.list.bases[s->base_at];
    if (r->call.err != 0 && !backup_read_is_rejected(r)) {
        finish_failed(s, &r->call);
        return;
    }
    if (!backup_is_complete(base)) {
        /* Pieces are uploaded in order.  With the last one there, the listing may be wrong. */
        base->is_rejected = r->call.err != ERR_NOT_FOUND;
    } else if (r->call.err != 0 || (s->requires_encryption && !r->seal.is_encrypted)) {
        log_warn("a base backup failed verification; older backups are not deleted in its favor",
                 LOG_STR("object", r->name),
                 LOG_STR("error", r->call.err != 0 ? r->call.error : "it is not encrypted"));
        base->is_rejected = true;
    } else if (s->piece_at < base->name.piece_count) {
        piece_read(s, s->piece_at + 1);
        return;
    }
    s->verified[s->base_at] = true;
    policy_apply(s);
}

static void piece_read(struct backup_prune *s, uint32_t piece)
{
    ensure(s->base_at < s->lister.list.base_count && !s->verified[s->base_at]);
    char name[BACKUP_NAME_BYTES];
    struct backup_base base = s->lister.list.bases[s->base_at].name;
    base.piece = s->piece_at = piece;
    backup_base_name(&s->current->timeline, &base, name);
    s->read.repo = s->repo;
    s->read.timeline_id = s->current->id;
    s->read.on_done = on_piece;
    s->read.arg = s;
    backup_read_start(&s->read, name);
}

static bool is_own(const struct backup_prune *s)
{
    return s->current->id == s->own_id;
}

/* Returns the index of the first base backup that must be verified before anything is deleted, or
 * base_count. */
static size_t unverified_find(const struct backup_prune *s, bool deletes_here)
{
    const struct backup_list *l = &s->lister.list;
    bool follows_deletion = false;
    size_t newer = 0;
    bool needs_newest = is_own(s) && (deletes_here || ancestor_next(s) != NULL);
    for (size_t i = l->base_count; needs_newest && i > 0 && newer < BACKUP_RETAINED_BASES_MIN;
         i--) {
        if (backup_is_usable(&l->bases[i - 1]) && !s->verified[i - 1]) {
            return i - 1;
        }
        newer += backup_is_usable(&l->bases[i - 1]) ? 1 : 0;
    }
    for (size_t i = 0; deletes_here && i < l->base_count; i++) {
        const struct backup_listed_base *base = &l->bases[i];
        bool is_kept = backup_is_usable(base) && !s->expired[i];
        bool is_needed = is_kept ? follows_deletion || base->name.revision == s->log_to
                                 : s->expired[i] && !backup_is_complete(base);
        if (is_needed && !s->verified[i]) {
            return i;
        }
        follows_deletion =
            !is_kept && (follows_deletion || (s->expired[i] && backup_is_usable(base)));
    }
    return l->base_count;
}

/* ---- applying the policy ---- */

/* Returns the oldest of the newest BACKUP_RETAINED_BASES_MIN usable base backups, or NULL. */
static const struct backup_listed_base *newest_kept(const struct backup_list *l)
{
    size_t newer = 0;
    for (size_t i = l->base_count; i > 0; i--) {
        if (backup_is_usable(&l->bases[i - 1]) && ++newer == BACKUP_RETAINED_BASES_MIN) {
            return &l->bases[i - 1];
        }
    }
    return NULL;
}

static int64_t clamp(int64_t value, int64_t highest)
{
    return value < 0 ? 0 : value > highest ? highest : value;
}

/* A clock that jumps ahead must not expire everything.  There is a base backup each day, so time is
 * counted along the last few of them, and no step counts for much more than a day. */
static int64_t time_limit(const struct backup_list *l, int64_t now_s)
{
    int64_t later_s = now_s;
    int64_t elapsed_s = 0;
    size_t steps = 0;
    for (size_t i = l->base_count; i > 0 && steps < CLOCK_STEPS; i--) {
        const struct backup_listed_base *base = &l->bases[i - 1];
        if (backup_is_usable(base)) {
            elapsed_s += clamp(later_s - base->name.time_s, steps++ == 0 ? DAY_S : 2 * DAY_S);
            later_s = base->name.time_s;
        }
    }
    return later_s + elapsed_s < now_s ? later_s + elapsed_s : now_s;
}

static bool deletes_anything(const struct backup_prune *s)
{
    const struct backup_list *l = &s->lister.list;
    for (size_t i = 0; i < l->base_count; i++) {
        if (s->expired[i]) {
            return true;
        }
    }
    return l->segment_count > 0 && segment_is_expired(s, &l->segments[0]);
}

static void policy_apply(struct backup_prune *s)
{
    const struct backup_list *l = &s->lister.list;
    const struct backup_listed_base *kept = newest_kept(l);
    if (is_own(s) && kept == NULL) {
        finish(s); /* I2 */
        return;
    }
    s->now_s = is_own(s) ? time_limit(l, s->now_s) : s->now_s;
    bool is_in_window = is_own(s) || s->current->time_s > s->now_s - s->retention.points_s;
    backup_retention_apply(&s->retention, l, s->now_s, is_in_window, s->expired, &s->log_to);
    s->log_before_s = INT64_MAX;
    for (size_t i = l->base_count; i > 0; i--) {
        const struct backup_listed_base *base = &l->bases[i - 1];
        if (base->name.revision == s->log_to && backup_is_usable(base) && !s->expired[i - 1]) {
            s->log_before_s = base->name.time_s;
        }
    }
    s->base_at = unverified_find(s, deletes_anything(s));
    if (s->base_at < l->base_count) {
        const struct backup_listed_base *base = &l->bases[s->base_at];
        piece_read(s, backup_is_complete(base) ? 1 : base->name.piece_count);
        return;
    }
    s->base_at = 0;
    s->piece_at = 0;
    pause_begin(s);
}

static void on_listed(struct backup_lister *lister)
{
    struct backup_prune *s = lister->arg;
    ensure(s->is_busy && s->expired == NULL);
    if (lister->call.err != 0) {
        finish_failed(s, &lister->call);
        return;
    }
    s->expired = mem_zalloc(lister->list.base_count + 1);
    s->verified = mem_zalloc(lister->list.base_count + 1);
    policy_apply(s);
}

static void timeline_begin(struct backup_prune *s)
{
    if (s->current == NULL) {
        finish(s);
        return;
    }
    s->lister = (struct backup_lister){.store = s->repo->store,
                                       .timeline = s->current->timeline,
                                       .target = {.kind = BACKUP_LATEST},
                                       .lists_whole_log = true,
                                       .on_done = on_listed,
                                       .arg = s};
    backup_lister_start(&s->lister);
}

static void on_catalog(struct backup_catalog *c)
{
    struct backup_prune *s = c->arg;
    ensure(s->is_busy);
    struct buf error = BUF_INIT;
    size_t chosen;
    if (c->call.err != 0) {
        finish_failed(s, &c->call);
        return;
    }
    s->current = NULL;
    for (size_t i = 0; i < c->count; i++) {
        s->current = c->timelines[i].id == s->own_id ? &c->timelines[i] : s->current;
    }
    s->includes_ancestors =
        backup_timeline_choose(c->timelines, c->count, 0, &chosen, &error) == 0 &&
        &c->timelines[chosen] == s->current &&
        backup_timeline_check_sole_history(c->timelines, c->count, chosen, &error) == 0;
    buf_deinit(&error);
    timeline_begin(s);
}

void backup_prune_start(struct backup_prune *s, uint64_t timeline_id, int64_t now_s)
{
    if (s->is_busy || s->retention.points_s == 0 || timeline_id == 0) {
        return;
    }
    s->own_id = timeline_id;
    s->now_s = now_s;
    s->is_busy = true;
    s->timer.fire = on_timer;
    s->call.arg = s;
    s->catalog = (struct backup_catalog){
        .store = s->repo->store, .trust = &s->repo->trust, .on_done = on_catalog, .arg = s};
    backup_catalog_start(&s->catalog);
}

void backup_prune_stop(struct backup_prune *s)
{
    if (s->is_busy) {
        s->repo->env->exec->ops->timer_stop(s->repo->env->exec, &s->timer);
        objstore_cancel(s->repo->store, &s->call);
        finish(s);
    }
    objstore_call_deinit(&s->call);
}
