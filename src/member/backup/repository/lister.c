/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists one timeline:
 *
 *     directories of the base backups -> pieces of those that the target needs
 *     -> verify the last piece (optional) -> ranges of the change log -> records at its end
 *
 * Invariant: one request or verification is in flight, and `after` only rises within one pass over a
 * directory.
 */
#include "backup/repository/lister.h"

#include <stdio.h>

#include "base/err.h"

static void bases_step(struct backup_lister *l);

void backup_call_copy(struct objstore_call *to, const struct objstore_call *from)
{
    to->err = from->err;
    to->server_time_ms = from->server_time_ms;
    memcpy(to->error, from->error, sizeof(to->error));
}

/* ---- pages ---- */

static void page_request(struct backup_lister *l)
{
    ensure(l->read.job == NULL);
    l->call.arg = l;
    objstore_list(l->store, l->directory, l->after[0] == '\0' ? NULL : l->after, l->scope,
                  &l->call);
}

/* Adds the page to `list`. Returns false if the listing has failed and on_done was called. */
static bool page_add(struct backup_lister *l, struct backup_list *list)
{
    struct objstore_call *c = &l->call;
    for (size_t i = 0; c->err == 0 && i < c->count; i++) {
        c->err = backup_list_add(list, c->entries[i].name, c->entries[i].bytes);
        if (c->err != 0) {
            (void)snprintf(c->error, sizeof(c->error),
                           "%s/%s has more than %d objects for one recovery point; choose a target "
                           "that is closer to a base backup",
                           l->store->url, l->directory, BACKUP_LIST_MAX);
        }
    }
    if (c->err != 0) {
        l->on_done(l);
        return false;
    }
    if (c->has_more) {
        (void)snprintf(l->after, sizeof(l->after), "%s", c->entries[c->count - 1].name);
    }
    return true;
}

/* ---- the change log ---- */

static void log_start(struct backup_lister *l);

/* Skips to the current range, or after the last one to the records. */
static void log_request(struct backup_lister *l)
{
    char start[BACKUP_NAME_BYTES];
    if (l->range_at < l->range_count) {
        backup_segment_name(&l->timeline, &l->ranges[l->range_at].start, start);
    } else {
        backup_log_records_start(&l->timeline, start);
    }
    if (strcmp(start, l->after) > 0) {
        (void)snprintf(l->after, sizeof(l->after), "%s", start);
    }
    page_request(l);
}

/* Sets the ranges from what is listed so far. Returns true if they have changed. */
static bool ranges_update(struct backup_lister *l)
{
    struct backup_log_range *ranges = mem_alloc_array(l->list.base_count + 1, sizeof(*ranges));
    size_t count = 0;
    if (l->lists_after != NULL) {
        ranges[count++] = (struct backup_log_range){*l->lists_after, INT64_MAX};
    } else if (!l->skips_segments) {
        count = backup_log_ranges(&l->list, l->target, l->earlier_bases, ranges);
    }
    bool has_changed = count != l->range_count ||
                       (count > 0 && memcmp(ranges, l->ranges, count * sizeof(*ranges)) != 0);
    mem_free(l->ranges);
    l->ranges = ranges;
    l->range_count = count;
    return has_changed;
}

static void on_log_page(struct objstore_call *c)
{
    struct backup_lister *l = c->arg;
    const struct backup_list *list = &l->list;
    if (!page_add(l, &l->list)) {
        return;
    }
    while (l->range_at < l->range_count && list->segment_count > 0 &&
           backup_log_range_ends_before(&l->ranges[l->range_at],
                                        &list->segments[list->segment_count - 1])) {
        l->range_at++;
    }
    if (c->has_more) {
        log_request(l);
    } else if (ranges_update(l)) { /* an `unordered` record has widened one */
        log_start(l);
    } else {
        l->on_done(l);
    }
}

static void log_start(struct backup_lister *l)
{
    (void)ranges_update(l);
    l->range_at = 0;
    l->list.segment_count = 0;
    l->list.log_bytes = 0;
    l->list.distrust_count = 0;
    backup_timeline_path(&l->timeline, "log", l->directory);
    l->after[0] = '\0';
    l->scope = OBJSTORE_RECURSIVE;
    l->call.on_done = on_log_page;
    log_request(l);
}

/* ---- the pieces of one base backup ---- */

static void on_pieces_page(struct objstore_call *c)
{
    struct backup_lister *l = c->arg;
    if (!page_add(l, &l->pieces)) {
        return;
    }
    if (c->has_more) {
        page_request(l);
        return;
    }
    backup_list_replace_base(&l->list, l->base_at, l->pieces.bases, l->pieces.base_count);
    l->on_pieces(l);
}

static void pieces_list(struct backup_lister *l, size_t index,
                        void (*on_pieces)(struct backup_lister *l))
{
    ensure(index < l->list.base_count && backup_is_unlisted(&l->list.bases[index]));
    backup_list_deinit(&l->pieces);
    backup_list_init(&l->pieces, l->timeline);
    l->base_at = index;
    l->on_pieces = on_pieces;
    backup_base_directory(&l->timeline, &l->list.bases[index].name, l->directory);
    l->after[0] = '\0';
    l->scope = OBJSTORE_RECURSIVE;
    l->call.on_done = on_pieces_page;
    page_request(l);
}

void backup_lister_list_pieces(struct backup_lister *l, size_t index)
{
    pieces_list(l, index, l->on_done);
}

/* ---- the base backups ---- */

static void on_last_piece(struct backup_read *r)
{
    struct backup_lister *l = r->arg;
    struct backup_listed_base *base = &l->list.bases[l->base_at];
    if (r->call.err == 0 && r->seal.bytes_before + r->bytes != (uint64_t)base->bytes) {
        r->call.err = ERR_CORRUPT;
        (void)snprintf(r->call.error, sizeof(r->call.error),
                       "%s: an earlier part of this base backup has the wrong size", r->name);
    }
    if (r->call.err == 0) {
        l->base_seal = r->seal;
        log_start(l);
    } else if (backup_read_is_rejected(r)) {
        if (l->rejected[0] == '\0') {
            memcpy(l->rejected, r->call.error, sizeof(l->rejected));
        }
        base->is_rejected = true;
        bases_step(l);
    } else {
        backup_call_copy(&l->call, &r->call);
        l->on_done(l);
    }
}

static void base_verify(struct backup_lister *l, size_t index)
{
    char name[BACKUP_NAME_BYTES];
    backup_base_name(&l->timeline, &l->list.bases[index].name, name);
    l->base_at = index;
    l->read.repo = l->repo;
    l->read.timeline_id = l->timeline_id;
    l->read.on_done = on_last_piece;
    l->read.arg = l;
    backup_read_start(&l->read, name);
}

/* Returns true if the target lies between two consecutive usable base backups. `chosen` is the one
 * that it is built on, or NULL. */
static bool is_target_between(const struct backup_lister *l,
                              const struct backup_listed_base *chosen,
                              const struct backup_listed_base *a,
                              const struct backup_listed_base *b)
{
    if (backup_target_is_unresolved(l->target)) {
        return a->name.time_s <= l->target.at && l->target.at <= b->name.time_s;
    }
    return a == chosen;
}

/* Returns a base backup whose pieces must still be listed, or NULL. Plans and error messages rely on
 * the oldest usable one, the newest, and those on both sides of the target. */
static const struct backup_listed_base *unlisted_find(const struct backup_lister *l)
{
    const struct backup_listed_base *chosen = backup_list_base(&l->list, l->target);
    const struct backup_listed_base *previous = NULL;
    for (size_t i = 0; i < l->list.base_count; i++) {
        const struct backup_listed_base *base = &l->list.bases[i];
        if (!backup_is_usable(base)) {
            continue;
        }
        bool is_next = previous != NULL && is_target_between(l, chosen, previous, base);
        if (is_next && backup_is_unlisted(previous)) {
            return previous;
        }
        if ((is_next || previous == NULL) && backup_is_unlisted(base)) {
            return base;
        }
        previous = base;
    }
    return previous != NULL && backup_is_unlisted(previous) ? previous : NULL;
}

static void bases_step(struct backup_lister *l)
{
    const struct backup_listed_base *unlisted = unlisted_find(l);
    const struct backup_listed_base *chosen = backup_list_base(&l->list, l->target);
    if (unlisted != NULL) {
        pieces_list(l, (size_t)(unlisted - l->list.bases), bases_step);
    } else if (l->repo != NULL && chosen != NULL) {
        base_verify(l, (size_t)(chosen - l->list.bases));
    } else {
        log_start(l);
    }
}

static void on_bases_page(struct objstore_call *c)
{
    struct backup_lister *l = c->arg;
    if (!page_add(l, &l->list)) {
        return;
    }
    if (c->has_more) {
        page_request(l);
    } else {
        bases_step(l);
    }
}

/* ---- lifecycle ---- */

void backup_lister_start(struct backup_lister *l)
{
    ensure(l->list.base_count == 0 && l->list.segment_count == 0);
    backup_list_init(&l->list, l->timeline);
    if (l->lists_after != NULL) {
        log_start(l);
        return;
    }
    backup_timeline_path(&l->timeline, "image", l->directory);
    l->after[0] = '\0';
    l->scope = l->lists_all_pieces ? OBJSTORE_RECURSIVE : OBJSTORE_DIRS;
    l->call.on_done = on_bases_page;
    page_request(l);
}

void backup_lister_cancel(struct backup_lister *l)
{
    if (l->store != NULL) {
        objstore_cancel(l->store, &l->call);
    }
    backup_read_cancel(&l->read);
}

void backup_lister_deinit(struct backup_lister *l)
{
    ensure(l->read.job == NULL);
    objstore_call_deinit(&l->call);
    objstore_call_deinit(&l->read.call);
    backup_list_deinit(&l->list);
    backup_list_deinit(&l->pieces);
    mem_free(l->ranges);
    l->ranges = NULL;
    l->range_count = 0;
}
