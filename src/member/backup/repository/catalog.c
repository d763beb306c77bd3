/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the timeline directories, then reads the origin and the bounds of one timeline at a time.
 *
 * Invariant: timelines[next] is the one being read, and those before it are complete.
 */
#include "backup/repository/catalog.h"

#include <stdio.h>

#include "base/array.h"
#include "base/err.h"

static void timeline_next(struct backup_catalog *c);

static void on_listed(struct backup_lister *lister)
{
    struct backup_catalog *c = lister->arg;
    ensure(c->next < c->count);
    backup_call_copy(&c->call, &lister->call);
    backup_timeline_set_bounds(&c->timelines[c->next++], &lister->list);
    backup_lister_deinit(lister);
    timeline_next(c);
}

static void on_origin(struct objstore_call *call)
{
    struct backup_catalog *c = call->arg;
    ensure(c->next < c->count);
    struct backup_timeline_info *info = &c->timelines[c->next];
    if (call->err == 0) {
        backup_timeline_set_origin(info, c->trust, rcbuf_slice(call->bytes));
    } else if (call->err == ERR_NOT_FOUND || call->err == ERR_TOO_LARGE) {
        call->err = 0;
    }
    if (call->err != 0 || c->is_origins_only) {
        c->next++;
        timeline_next(c);
        return;
    }
    c->lister = (struct backup_lister){.store = c->store,
                                       .timeline = info->timeline,
                                       .target = {.kind = BACKUP_LATEST},
                                       .call.timeout_ms = call->timeout_ms,
                                       .on_done = on_listed,
                                       .arg = c};
    backup_lister_start(&c->lister);
}

static void timeline_next(struct backup_catalog *c)
{
    ensure(c->next <= c->count);
    char name[BACKUP_NAME_BYTES];
    while (c->next < c->count && c->next < c->known_count && c->known[c->next].has_origin &&
           backup_timeline_is_same(c->known[c->next].timeline, c->timelines[c->next].timeline)) {
        c->timelines[c->next] = c->known[c->next];
        c->next++;
    }
    if (c->call.err != 0 || c->next == c->count) {
        c->on_done(c);
        return;
    }
    backup_timeline_path(&c->timelines[c->next].timeline, BACKUP_ORIGIN_NAME, name);
    c->call.on_done = on_origin;
    objstore_get(c->store, name, &c->call);
}

static void on_directories(struct objstore_call *call)
{
    struct backup_catalog *c = call->arg;
    ensure(c->next == 0 && c->count <= BACKUP_CATALOG_MAX);
    for (size_t i = 0; call->err == 0 && i < call->count; i++) {
        struct backup_timeline timeline;
        if (c->count == BACKUP_CATALOG_MAX) {
            call->err = ERR_LIMIT;
            (void)snprintf(call->error, sizeof(call->error), "%s has more than %d timelines",
                           c->store->url, BACKUP_CATALOG_MAX);
        } else if (backup_timeline_parse(call->entries[i].name, &timeline)) {
            ARRAY_RESERVE(c->timelines, c->count, c->cap, 4);
            c->timelines[c->count++] = (struct backup_timeline_info){.timeline = timeline};
        }
    }
    if (call->err == 0 && call->has_more) {
        char *after = mem_strdup(call->entries[call->count - 1].name);
        objstore_list(c->store, "", after, OBJSTORE_DIRS, call);
        mem_free(after);
        return;
    }
    timeline_next(c);
}

void backup_catalog_start(struct backup_catalog *c)
{
    ensure(c->known_count == 0 || c->is_origins_only);
    c->count = 0;
    c->next = 0;
    c->call.on_done = on_directories;
    c->call.arg = c;
    objstore_list(c->store, "", NULL, OBJSTORE_DIRS, &c->call);
}

void backup_catalog_cancel(struct backup_catalog *c)
{
    if (c->store != NULL) {
        objstore_cancel(c->store, &c->call);
    }
    backup_lister_cancel(&c->lister);
    backup_lister_deinit(&c->lister);
    objstore_call_deinit(&c->call);
    mem_free(c->timelines);
    c->timelines = NULL;
    c->count = c->cap = 0;
}
