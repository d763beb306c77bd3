/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/sweep: see the header.
 */
#include "backup/sweep.h"

#include <stdio.h>

#include "base/err.h"
#include "base/log.h"

enum { DAY_S = 24 * 3600, CLOCK_STEPS = 8 };

static void timeline_begin(struct backup_sweep *s);
static void judge(struct backup_sweep *s);

static void timeline_forget(struct backup_sweep *s)
{
    backup_look_cancel(&s->look);
    backup_look_deinit(&s->look);
    backup_read_cancel(&s->read);
    mem_free(s->gone);
    mem_free(s->verified);
    s->gone = s->verified = NULL;
}

static void end(struct backup_sweep *s)
{
    timeline_forget(s);
    backup_catalog_cancel(&s->catalog);
    s->is_busy = false;
}

static void failed(struct backup_sweep *s, const struct object_call *call)
{
    if (call->err != ERR_ACCESS || !s->was_refused) {
        log_warn("cannot delete expired backups; retrying after the next base backup",
                 LOG_STR("store", s->repo->store->url), LOG_STR("error", call->why));
    }
    s->was_refused = s->was_refused || call->err == ERR_ACCESS;
    end(s);
}

static void pause_begin(struct backup_sweep *s)
{
    s->repo->env->exec->ops->timer_start(s->repo->env->exec, &s->timer, SWEEP_EACH_MS);
}

/* ---- deleting ---- */

static bool log_is_expired(const struct backup_sweep *s, const struct backup_log *log)
{
    return log->to < s->log_to || (log->to == s->log_to && log->time_s < s->log_before_s);
}

/* The next name to delete; false: this timeline is done. */
static bool next_name(struct backup_sweep *s, char name[BACKUP_NAME_BYTES])
{
    struct backup_list *l = &s->look.list;
    while (l->log_count > 0) {
        if (log_is_expired(s, &l->logs[--l->log_count])) {
            backup_log_name(&l->life, &l->logs[l->log_count], name);
            return true;
        }
    }
    while (s->image_at < l->image_count && !s->gone[s->image_at]) {
        s->image_at++;
    }
    if (s->image_at == l->image_count) {
        return false;
    }
    struct backup_image image = l->images[s->image_at].name;
    image.piece = s->piece_at == 0 ? image.of : s->piece_at;
    backup_image_name(&l->life, &image, name);
    s->piece_at = image.piece - 1;
    s->image_at += s->piece_at == 0 ? 1 : 0;
    return true;
}

static void on_removed(struct object_call *c)
{
    struct backup_sweep *s = c->arg;
    if (c->err != 0) {
        failed(s, c);
        return;
    }
    s->removed++;
    pause_begin(s);
}

/* Version 0.2.0 also recorded a parent when an unrelated cluster had the same ID. */
static const struct backup_end *ancestor_next(const struct backup_sweep *s)
{
    const struct backup_end *e = s->end;
    bool is_verified = e->seal.is_accepted && (e->seal.is_sealed || e->origin.fence != 0);
    return s->includes_ancestors && is_verified
               ? backup_end_parent(s->catalog.ends, s->catalog.count, e)
               : NULL;
}

static void on_timer(struct env_timer *t)
{
    struct backup_sweep *s = container_of(t, struct backup_sweep, timer);
    char name[BACKUP_NAME_BYTES];
    if (next_name(s, name)) {
        s->call.on_done = on_removed;
        object_remove(s->repo->store, name, &s->call);
        return;
    }
    timeline_forget(s);
    s->end = ancestor_next(s);
    timeline_begin(s);
}

/* ---- verifying ---- */

static void piece_read(struct backup_sweep *s, uint32_t piece);

static void on_piece(struct backup_read *r)
{
    struct backup_sweep *s = r->arg;
    struct backup_seen *image = &s->look.list.images[s->image_at];
    if (r->call.err != 0 && !backup_read_is_rejected(r)) {
        failed(s, &r->call);
        return;
    }
    if (!backup_is_complete(image)) {
        /* Pieces are uploaded in order.  With the last one there, the listing may be wrong. */
        image->is_rejected = r->call.err != ERR_NOT_FOUND;
    } else if (r->call.err != 0 || (s->requires_encryption && !r->seal.is_encrypted)) {
        log_warn("a base backup failed verification, so it justifies no deletion",
                 LOG_STR("object", r->name),
                 LOG_STR("error", r->call.err != 0 ? r->call.why : "it is not encrypted"));
        image->is_rejected = true;
    } else if (s->piece_at < image->name.of) {
        piece_read(s, s->piece_at + 1);
        return;
    }
    s->verified[s->image_at] = true;
    judge(s);
}

static void piece_read(struct backup_sweep *s, uint32_t piece)
{
    char name[BACKUP_NAME_BYTES];
    struct backup_image image = s->look.list.images[s->image_at].name;
    image.piece = s->piece_at = piece;
    backup_image_name(&s->end->life, &image, name);
    s->read.repo = s->repo;
    s->read.timeline_id = s->end->id;
    s->read.on_done = on_piece;
    s->read.arg = s;
    backup_read_start(&s->read, name);
}

static bool is_own(const struct backup_sweep *s)
{
    return s->end->id == s->own_id;
}

/* The first base backup that must be read before anything is deleted; the count if none. */
static size_t unverified_find(const struct backup_sweep *s, bool deletes_here)
{
    const struct backup_list *l = &s->look.list;
    bool follows_deletion = false;
    size_t newer = 0;
    bool needs_newest = is_own(s) && (deletes_here || ancestor_next(s) != NULL);
    for (size_t i = l->image_count; needs_newest && i > 0 && newer < BACKUP_KEEP_NEWEST; i--) {
        if (backup_is_usable(&l->images[i - 1]) && !s->verified[i - 1]) {
            return i - 1;
        }
        newer += backup_is_usable(&l->images[i - 1]) ? 1 : 0;
    }
    for (size_t i = 0; deletes_here && i < l->image_count; i++) {
        const struct backup_seen *image = &l->images[i];
        bool is_kept = backup_is_usable(image) && !s->gone[i];
        bool is_needed = is_kept ? follows_deletion || image->name.revision == s->log_to
                                 : s->gone[i] && !backup_is_complete(image);
        if (is_needed && !s->verified[i]) {
            return i;
        }
        follows_deletion =
            !is_kept && (follows_deletion || (s->gone[i] && backup_is_usable(image)));
    }
    return l->image_count;
}

/* ---- judging ---- */

/* Returns the oldest of the newest BACKUP_KEEP_NEWEST usable base backups, or NULL. */
static const struct backup_seen *newest_kept(const struct backup_list *l)
{
    size_t newer = 0;
    for (size_t i = l->image_count; i > 0; i--) {
        if (backup_is_usable(&l->images[i - 1]) && ++newer == BACKUP_KEEP_NEWEST) {
            return &l->images[i - 1];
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
    for (size_t i = l->image_count; i > 0 && steps < CLOCK_STEPS; i--) {
        const struct backup_seen *image = &l->images[i - 1];
        if (backup_is_usable(image)) {
            elapsed_s += clamp(later_s - image->name.time_s, steps++ == 0 ? DAY_S : 2 * DAY_S);
            later_s = image->name.time_s;
        }
    }
    return later_s + elapsed_s < now_s ? later_s + elapsed_s : now_s;
}

static bool deletes_anything(const struct backup_sweep *s)
{
    const struct backup_list *l = &s->look.list;
    for (size_t i = 0; i < l->image_count; i++) {
        if (s->gone[i]) {
            return true;
        }
    }
    return l->log_count > 0 && log_is_expired(s, &l->logs[0]);
}

static void judge(struct backup_sweep *s)
{
    const struct backup_list *l = &s->look.list;
    const struct backup_seen *kept = newest_kept(l);
    if (is_own(s) && kept == NULL) {
        end(s); /* I2 */
        return;
    }
    s->now_s = is_own(s) ? time_limit(l, s->now_s) : s->now_s;
    bool is_in_window = is_own(s) || s->end->time_s > s->now_s - s->keep.points_s;
    backup_keep_judge(&s->keep, l, s->now_s, is_in_window, s->gone, &s->log_to);
    s->log_before_s = INT64_MAX;
    for (size_t i = l->image_count; i > 0; i--) {
        const struct backup_seen *image = &l->images[i - 1];
        if (image->name.revision == s->log_to && backup_is_usable(image) && !s->gone[i - 1]) {
            s->log_before_s = image->name.time_s;
        }
    }
    s->image_at = unverified_find(s, deletes_anything(s));
    if (s->image_at < l->image_count) {
        const struct backup_seen *image = &l->images[s->image_at];
        piece_read(s, backup_is_complete(image) ? 1 : image->name.of);
        return;
    }
    s->image_at = 0;
    s->piece_at = 0;
    pause_begin(s);
}

static void on_look(struct backup_look *look)
{
    struct backup_sweep *s = look->arg;
    if (look->call.err != 0) {
        failed(s, &look->call);
        return;
    }
    s->gone = mem_zalloc(look->list.image_count + 1);
    s->verified = mem_zalloc(look->list.image_count + 1);
    judge(s);
}

static void timeline_begin(struct backup_sweep *s)
{
    if (s->end == NULL) {
        end(s);
        return;
    }
    s->look = (struct backup_look){.store = s->repo->store,
                                   .life = s->end->life,
                                   .target = {.kind = BACKUP_LATEST},
                                   .lists_whole_log = true,
                                   .on_done = on_look,
                                   .arg = s};
    backup_look_start(&s->look);
}

static void on_catalog(struct backup_catalog *c)
{
    struct backup_sweep *s = c->arg;
    struct buf why = BUF_INIT;
    size_t chosen;
    if (c->call.err != 0) {
        failed(s, &c->call);
        return;
    }
    s->end = NULL;
    for (size_t i = 0; i < c->count; i++) {
        s->end = c->ends[i].id == s->own_id ? &c->ends[i] : s->end;
    }
    s->includes_ancestors =
        backup_end_choose(c->ends, c->count, 0, &chosen, &why) == 0 && &c->ends[chosen] == s->end;
    buf_deinit(&why);
    timeline_begin(s);
}

void backup_sweep_start(struct backup_sweep *s, uint64_t timeline_id, int64_t now_s)
{
    if (s->is_busy || s->keep.points_s == 0 || timeline_id == 0) {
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

void backup_sweep_stop(struct backup_sweep *s)
{
    if (s->is_busy) {
        s->repo->env->exec->ops->timer_stop(s->repo->env->exec, &s->timer);
        object_cancel(s->repo->store, &s->call);
        end(s);
    }
    object_call_deinit(&s->call);
}
