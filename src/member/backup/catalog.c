/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/catalog: see the header.
 */
#include "backup/catalog.h"

#include <stdio.h>

#include "base/array.h"
#include "base/err.h"

static void timeline_next(struct backup_catalog *c);

static void on_look(struct backup_look *look)
{
    struct backup_catalog *c = look->arg;
    backup_call_copy(&c->call, &look->call);
    backup_end_measure(&c->ends[c->next++], &look->list);
    backup_look_deinit(look);
    timeline_next(c);
}

static void on_origin(struct object_call *call)
{
    struct backup_catalog *c = call->arg;
    struct backup_end *end = &c->ends[c->next];
    if (call->err == 0) {
        backup_end_origin_set(end, c->trust, rcbuf_slice(call->bytes));
    } else if (call->err == ERR_NOT_FOUND || call->err == ERR_TOO_LARGE) {
        call->err = 0;
    }
    if (call->err != 0 || c->is_origins_only) {
        c->next++;
        timeline_next(c);
        return;
    }
    c->look = (struct backup_look){.store = c->store,
                                   .life = end->life,
                                   .target = {.kind = BACKUP_LATEST},
                                   .call.timeout_ms = call->timeout_ms,
                                   .on_done = on_look,
                                   .arg = c};
    backup_look_start(&c->look);
}

static void timeline_next(struct backup_catalog *c)
{
    char name[BACKUP_NAME_BYTES];
    if (c->call.err != 0 || c->next == c->count) {
        c->on_done(c);
        return;
    }
    backup_life_under(&c->ends[c->next].life, BACKUP_ORIGIN_NAME, name);
    c->call.on_done = on_origin;
    object_get(c->store, name, &c->call);
}

static void on_directories(struct object_call *call)
{
    struct backup_catalog *c = call->arg;
    for (size_t i = 0; call->err == 0 && i < call->count; i++) {
        struct backup_life life;
        if (c->count == BACKUP_CATALOG_MAX) {
            call->err = ERR_LIMIT;
            (void)snprintf(call->why, sizeof(call->why), "%s has more than %d timelines",
                           c->store->url, BACKUP_CATALOG_MAX);
        } else if (backup_life_parse(call->names[i].name, &life)) {
            ARRAY_ROOM(c->ends, c->count, c->cap, 4);
            c->ends[c->count++] = (struct backup_end){.life = life};
        }
    }
    if (call->err == 0 && call->is_more && call->count > 0) {
        char *after = mem_strdup(call->names[call->count - 1].name);
        object_list(c->store, "", after, true, call);
        mem_free(after);
        return;
    }
    timeline_next(c);
}

void backup_catalog_start(struct backup_catalog *c)
{
    c->count = 0;
    c->next = 0;
    c->call.on_done = on_directories;
    c->call.arg = c;
    object_list(c->store, "", NULL, true, &c->call);
}

void backup_catalog_cancel(struct backup_catalog *c)
{
    if (c->store != NULL) {
        object_cancel(c->store, &c->call);
    }
    backup_look_cancel(&c->look);
    backup_look_deinit(&c->look);
    object_call_deinit(&c->call);
    mem_free(c->ends);
    c->ends = NULL;
    c->count = c->cap = 0;
}
