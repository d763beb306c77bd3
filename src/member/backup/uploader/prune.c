/* SPDX-License-Identifier: Apache-2.0
 *
 * Deletes expired backups. The header describes the design and invariants I1 to I4.
 *
 * Further invariants: one run is in progress at a time (is_busy), with one request or pause in
 * flight, and it verifies each base backup at most once.
 */
#include "backup/uploader/prune.h"

#include <stdio.h>

#include "base/err.h"
#include "base/log.h"

static void step(struct backup_prune *s);

static bool is_own(const struct backup_prune *s)
{
    return s->current == &s->own;
}

static void lister_free(struct backup_lister *l)
{
    backup_lister_cancel(l);
    backup_lister_deinit(l);
}

static void finish(struct backup_prune *s)
{
    ensure(s->is_busy);
    lister_free(&s->own);
    lister_free(&s->ancestor);
    backup_read_cancel(&s->read);
    backup_catalog_cancel(&s->catalog);
    objstore_call_deinit(&s->page);
    backup_expiry_deinit(&s->expiry);
    s->is_busy = false;
}

static void finish_complete(struct backup_prune *s)
{
    s->has_failed = false;
    s->problem[0] = '\0';
    finish(s);
}

/* One transient failure delays retention only until the next base backup. */
static void finish_failed(struct backup_prune *s, const struct objstore_call *call)
{
    if (s->problem[0] == '\0') {
        log_warn("cannot delete expired backups; retrying after the next base backup",
                 LOG_STR("repository", s->repo->store->url), LOG_STR("error", call->error));
    }
    if (call->err == ERR_ACCESS || s->has_failed) {
        memcpy(s->problem, call->error, sizeof(s->problem));
    }
    s->has_failed = true;
    finish(s);
}

/* Continues after the list of base backups has changed. */
static void policy_apply(struct backup_prune *s)
{
    const struct backup_list *l = &s->current->list;
    backup_expiry_deinit(&s->expiry);
    backup_retention_apply(&s->retention, l, s->now_s, is_own(s) ? NULL : &s->child_age,
                           s->info->time_s, &s->expiry);
    step(s);
}

static void on_listed(struct backup_lister *lister)
{
    struct backup_prune *s = lister->arg;
    ensure(s->is_busy);
    if (lister->call.err != 0) {
        finish_failed(s, &lister->call);
    } else {
        policy_apply(s);
    }
}

/* ---- verifying ---- */

static void piece_read(struct backup_prune *s, uint32_t piece);

static void on_piece(struct backup_read *r)
{
    struct backup_prune *s = r->arg;
    struct backup_listed_base *base = s->verifying;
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
    } else if (s->verified_pieces < base->name.piece_count) {
        piece_read(s, s->verified_pieces + 1);
        return;
    }
    base->is_verified = true;
    policy_apply(s);
}

static void piece_read(struct backup_prune *s, uint32_t piece)
{
    ensure(!s->verifying->is_verified);
    char name[BACKUP_NAME_BYTES];
    struct backup_base base = s->verifying->name;
    base.piece = s->verified_pieces = piece;
    backup_base_name(&s->verifying_timeline, &base, name);
    s->read.repo = s->repo;
    s->read.on_done = on_piece;
    s->read.arg = s;
    backup_read_start(&s->read, name);
}

/* Returns true if base backup `i` of `l` is verified. Otherwise starts the next request for that. */
static bool base_verify(struct backup_prune *s, struct backup_lister *l, size_t i)
{
    struct backup_listed_base *base = &l->list.bases[i];
    if (base->is_verified) {
        return true;
    }
    if (backup_is_unlisted(base)) {
        backup_lister_list_pieces(l, i);
        return false;
    }
    s->verifying = base;
    s->verifying_timeline = l->timeline;
    s->read.timeline_id = l->timeline_id;
    piece_read(s, backup_is_complete(base) ? 1 : base->name.piece_count);
    return false;
}

/* Returns true if a deletion may proceed in favor of base backup `kept` of the current timeline, or
 * of none if that is base_count. Otherwise starts a request or ends the run. */
static bool deletion_justify(struct backup_prune *s, size_t kept)
{
    const struct backup_list *own = &s->own.list;
    size_t verified = 0;
    for (size_t i = own->base_count; i > 0 && verified < BACKUP_RETAINED_BASES_MIN; i--) {
        if (!backup_is_usable(&own->bases[i - 1])) {
            continue;
        }
        if (!base_verify(s, &s->own, i - 1)) {
            return false;
        }
        verified++;
    }
    if (verified < BACKUP_RETAINED_BASES_MIN) { /* I2 */
        finish_complete(s);
        return false;
    }
    return kept == s->current->list.base_count || base_verify(s, s->current, kept);
}

/* ---- deleting ---- */

static void on_timer(struct env_timer *t)
{
    step(container_of(t, struct backup_prune, timer));
}

static void on_removed(struct objstore_call *c)
{
    struct backup_prune *s = c->arg;
    if (c->err != 0) {
        finish_failed(s, c);
        return;
    }
    s->removed++;
    s->problem[0] = '\0';
    s->repo->env->exec->ops->timer_start(s->repo->env->exec, &s->timer, BACKUP_PRUNE_PAUSE_MS);
}

static void object_remove(struct backup_prune *s, const char *name)
{
    ensure(backup_timeline_is_same(s->current->timeline, s->info->timeline)); /* I1 */
    ensure(is_own(s) || s->includes_ancestors);                               /* I3 */
    ensure(s->repo->clock_skew_s == 0);                                       /* I4 */
    s->call.on_done = on_removed;
    s->call.arg = s;
    objstore_remove(s->repo->store, name, &s->call);
}

static void on_page(struct objstore_call *c)
{
    struct backup_prune *s = c->arg;
    if (c->err != 0) {
        finish_failed(s, c);
    } else {
        step(s);
    }
}

static void page_request(struct backup_prune *s)
{
    char directory[BACKUP_NAME_BYTES];
    char *after = s->has_page ? mem_strdup(s->page.entries[s->page.count - 1].name) : NULL;
    backup_timeline_path(&s->info->timeline, "log", directory);
    s->has_page = true;
    s->page_at = 0;
    s->page.on_done = on_page;
    s->page.arg = s;
    objstore_list(s->repo->store, directory, after, OBJSTORE_RECURSIVE, &s->page);
    mem_free(after);
}

/* Takes the next step toward deleting the oldest segment. Returns false if it has not expired. */
static bool log_step(struct backup_prune *s)
{
    if (s->expiry.log_to == 0) {
        return false;
    }
    for (; s->has_page && s->page_at < s->page.count; s->page_at++) {
        const char *name = s->page.entries[s->page_at].name;
        struct backup_timeline timeline;
        struct backup_segment segment;
        if (!backup_segment_parse(name, &timeline, &segment)) {
            continue;
        }
        if (!backup_expiry_has_segment(&s->expiry, &segment)) {
            return false;
        }
        if (deletion_justify(s, s->expiry.log_base)) {
            s->page_at++;
            object_remove(s, name);
        }
        return true;
    }
    if (s->has_page && !s->page.has_more) {
        return false;
    }
    page_request(s);
    return true;
}

static size_t next_kept(const struct backup_prune *s, size_t i)
{
    const struct backup_list *l = &s->current->list;
    while (i < l->base_count && (s->expiry.bases[i] || !backup_is_usable(&l->bases[i]))) {
        i++;
    }
    return i;
}

/* Takes the next step toward deleting base backup `i`, which has expired. */
static void base_delete_step(struct backup_prune *s, size_t i)
{
    struct backup_list *l = &s->current->list;
    bool is_complete = backup_is_complete(&l->bases[i]);
    if (!is_complete && !base_verify(s, s->current, i)) {
        return;
    }
    if (!deletion_justify(s, is_complete ? next_kept(s, i) : l->base_count)) {
        return;
    }
    s->deleting = l->bases[i].name;
    s->deleting.piece = s->deleting.piece_count;
    backup_list_replace_base(l, i, NULL, 0);
    policy_apply(s);
}

/* Only its pieces show that a base backup was abandoned. They are listed in the day after it could
 * first expire for that reason, which has at least one run. */
static bool may_be_abandoned(const struct backup_prune *s, const struct backup_listed_base *base)
{
    int64_t age_s = s->now_s - base->name.time_s;
    return age_s > BACKUP_ABANDONED_S &&
           age_s <= BACKUP_ABANDONED_S + BACKUP_DAY_S + BACKUP_CLOCK_TOLERANCE_S;
}

/* Like log_step, for the base backups. */
static bool bases_step(struct backup_prune *s)
{
    const struct backup_list *l = &s->current->list;
    if (s->deleting.piece > 0) {
        char name[BACKUP_NAME_BYTES];
        backup_base_name(&l->timeline, &s->deleting, name);
        s->deleting.piece--;
        object_remove(s, name);
        return true;
    }
    for (size_t i = 0; i < l->base_count; i++) {
        const struct backup_listed_base *base = &l->bases[i];
        if (backup_is_unlisted(base) && (s->expiry.bases[i] || may_be_abandoned(s, base))) {
            backup_lister_list_pieces(s->current, i);
            return true;
        }
        if (s->expiry.bases[i]) {
            base_delete_step(s, i);
            return true;
        }
    }
    return false;
}

/* ---- timelines ---- */

static void timeline_begin(struct backup_prune *s, struct backup_lister *l,
                           const struct backup_timeline_info *info)
{
    if (info == NULL) {
        finish_complete(s);
        return;
    }
    lister_free(l);
    s->current = l;
    s->info = info;
    s->has_page = false;
    *l = (struct backup_lister){.store = s->repo->store,
                                .timeline = info->timeline,
                                .timeline_id = info->id,
                                .target = {.kind = BACKUP_LATEST},
                                .skips_segments = true,
                                .on_done = on_listed,
                                .arg = s};
    backup_lister_start(l);
}

/* Version 0.2.0 also recorded a parent when an unrelated cluster had the same ID. */
static const struct backup_timeline_info *ancestor_next(const struct backup_prune *s)
{
    const struct backup_timeline_info *e = s->info;
    bool is_verified = e->seal.is_accepted && (e->seal.is_sealed || e->origin.start_revision != 0);
    return s->includes_ancestors && is_verified
               ? backup_timeline_parent(s->catalog.timelines, s->catalog.count, e)
               : NULL;
}

static void step(struct backup_prune *s)
{
    ensure(s->is_busy && !s->timer.is_active);
    if (s->repo->clock_skew_s != 0) {
        finish(s);
    } else if (!log_step(s) && !bases_step(s)) {
        s->child_age = s->expiry.oldest;
        timeline_begin(s, &s->ancestor, ancestor_next(s));
    }
}

static void on_catalog(struct backup_catalog *c)
{
    struct backup_prune *s = c->arg;
    ensure(s->is_busy);
    const struct backup_timeline_info *own = NULL;
    struct buf error = BUF_INIT;
    size_t chosen;
    if (c->call.err != 0) {
        finish_failed(s, &c->call);
        return;
    }
    for (size_t i = 0; i < c->count; i++) {
        own = c->timelines[i].id == s->own_id ? &c->timelines[i] : own;
    }
    s->includes_ancestors =
        backup_timeline_choose_latest(c->timelines, c->count, 0, &chosen, &error) == 0 &&
        &c->timelines[chosen] == own;
    buf_deinit(&error);
    timeline_begin(s, &s->own, own);
}

void backup_prune_start(struct backup_prune *s, uint64_t timeline_id, int64_t now_s)
{
    if (s->is_busy || s->retention.points_s == 0 || timeline_id == 0 ||
        s->repo->clock_skew_s != 0) {
        return;
    }
    s->own_id = timeline_id;
    s->now_s = now_s;
    s->is_busy = true;
    s->deleting.piece = 0;
    s->timer.fire = on_timer;
    s->catalog = (struct backup_catalog){
        .store = s->repo->store, .trust = &s->repo->trust, .on_done = on_catalog, .arg = s};
    backup_catalog_start(&s->catalog);
}

void backup_prune_stop(struct backup_prune *s)
{
    if (s->is_busy) {
        s->repo->env->exec->ops->timer_stop(s->repo->env->exec, &s->timer);
        objstore_cancel(s->repo->store, &s->call);
        objstore_cancel(s->repo->store, &s->page);
        finish(s);
    }
    objstore_call_deinit(&s->call);
}
