/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/look: see the header.
 */
#include "backup/look.h"

#include <stdio.h>

#include "base/err.h"

static void on_names(struct object_call *c);

static void ask(struct backup_look *l)
{
    char under[BACKUP_NAME_BYTES];
    backup_life_under(&l->life, l->is_in_log ? "log" : "image", under);
    l->call.on_done = on_names;
    l->call.arg = l;
    object_list(l->store, under, l->after[0] == '\0' ? NULL : l->after, false, &l->call);
}

void backup_call_copy(struct object_call *to, const struct object_call *from)
{
    to->err = from->err;
    to->store_ms = from->store_ms;
    memcpy(to->why, from->why, sizeof(to->why));
}

/* Without a base backup the whole log is listed: it shows that the timeline had data. */
static void begin_log(struct backup_look *l)
{
    const struct backup_seen *base = backup_list_base(&l->list, l->target);
    l->is_in_log = true;
    backup_log_before(&l->life, base == NULL || l->lists_whole_log ? 0 : base->name.revision,
                      l->after);
    ask(l);
}

static void base_verify(struct backup_look *l);

static void on_last_piece(struct backup_read *r)
{
    struct backup_look *l = r->arg;
    struct backup_seen *base =
        l->list.images + (backup_list_base(&l->list, l->target) - l->list.images);
    if (r->call.err == 0 && r->seal.is_chained &&
        r->seal.bytes_before + r->bytes != (uint64_t)base->bytes) {
        r->call.err = ERR_CORRUPT;
        (void)snprintf(r->call.why, sizeof(r->call.why),
                       "%s: an earlier piece of this base backup has the wrong size", r->name);
    }
    if (r->call.err == 0) {
        l->base_seal = r->seal;
        begin_log(l);
    } else if (backup_read_is_rejected(r)) {
        if (l->rejected[0] == '\0') {
            memcpy(l->rejected, r->call.why, sizeof(l->rejected));
        }
        base->is_rejected = true;
        base_verify(l);
    } else {
        backup_call_copy(&l->call, &r->call);
        l->on_done(l);
    }
}

static void base_verify(struct backup_look *l)
{
    char name[BACKUP_NAME_BYTES];
    const struct backup_seen *base = backup_list_base(&l->list, l->target);
    if (l->repo == NULL || base == NULL) {
        begin_log(l);
        return;
    }
    backup_image_name(&l->life, &base->name, name);
    l->read.repo = l->repo;
    l->read.timeline_id = l->timeline_id;
    l->read.on_done = on_last_piece;
    l->read.arg = l;
    backup_read_start(&l->read, name);
}

static bool is_enough(const struct backup_look *l)
{
    /* Objects that overlap the target follow closely, so a page that starts after it is the last. */
    return l->is_in_log && !l->lists_whole_log && l->target.kind == BACKUP_TO_REVISION &&
           l->list.log_count > LIMIT_OBJECT_NAMES &&
           l->list.logs[l->list.log_count - LIMIT_OBJECT_NAMES].from > l->target.at;
}

static void on_names(struct object_call *c)
{
    struct backup_look *l = c->arg;
    for (size_t i = 0; c->err == 0 && i < c->count; i++) {
        c->err = backup_list_add(&l->list, c->names[i].name, c->names[i].bytes);
        if (c->err != 0) {
            (void)snprintf(c->why, sizeof(c->why), "too many objects in the backup");
        }
    }
    if (c->err != 0) {
        l->on_done(l);
        return;
    }
    if (c->is_more && c->count > 0 && !is_enough(l)) {
        const char *last = c->names[c->count - 1].name;
        (void)snprintf(l->after, sizeof(l->after), "%s", last);
        if (strlen(last) < sizeof(l->after)) {
            ask(l);
            return;
        }
        (void)snprintf(c->why, sizeof(c->why), "an object with a name that is not ours: %s", last);
        c->err = ERR_MALFORMED;
    }
    if (c->err != 0 || l->is_in_log) {
        l->on_done(l);
    } else {
        base_verify(l);
    }
}

void backup_look_start(struct backup_look *l)
{
    backup_list_init(&l->list, l->life);
    l->is_in_log = false;
    l->after[0] = '\0';
    ask(l);
}

void backup_look_cancel(struct backup_look *l)
{
    if (l->store != NULL) {
        object_cancel(l->store, &l->call);
    }
    backup_read_cancel(&l->read);
}

void backup_look_deinit(struct backup_look *l)
{
    object_call_deinit(&l->call);
    object_call_deinit(&l->read.call);
    backup_list_deinit(&l->list);
}
