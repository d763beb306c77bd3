/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists one timeline: base backups -> verify the last piece (optional) -> change log.
 *
 * Invariants: these phases run in that order, with one request or verification in flight.
 */
#include "backup/repository/lister.h"

#include <stdio.h>

#include "base/err.h"

static void on_names(struct objstore_call *c);

static void list_next_page(struct backup_lister *l)
{
    ensure(l->read.job == NULL);
    char prefix[BACKUP_NAME_BYTES];
    backup_timeline_path(&l->timeline, l->is_in_log ? "log" : "image", prefix);
    l->call.on_done = on_names;
    l->call.arg = l;
    objstore_list(l->store, prefix, l->after[0] == '\0' ? NULL : l->after, false, &l->call);
}

void backup_call_copy(struct objstore_call *to, const struct objstore_call *from)
{
    to->err = from->err;
    to->server_time_ms = from->server_time_ms;
    memcpy(to->error, from->error, sizeof(to->error));
}

/* Without a base backup the whole log is listed, because it shows that the timeline had data. */
static void log_list_start(struct backup_lister *l)
{
    ensure(!l->is_in_log);
    const struct backup_listed_base *base = backup_list_base(&l->list, l->target);
    l->is_in_log = true;
    backup_segment_list_start(
        &l->timeline, base == NULL || l->lists_whole_log ? 0 : base->name.revision, l->after);
    list_next_page(l);
}

static void base_verify(struct backup_lister *l);

static void on_last_piece(struct backup_read *r)
{
    struct backup_lister *l = r->arg;
    struct backup_listed_base *base =
        l->list.bases + (backup_list_base(&l->list, l->target) - l->list.bases);
    if (r->call.err == 0 && r->seal.bytes_before + r->bytes != (uint64_t)base->bytes) {
        r->call.err = ERR_CORRUPT;
        (void)snprintf(r->call.error, sizeof(r->call.error),
                       "%s: an earlier part of this base backup has the wrong size", r->name);
    }
    if (r->call.err == 0) {
        l->base_seal = r->seal;
        log_list_start(l);
    } else if (backup_read_is_rejected(r)) {
        if (l->rejected[0] == '\0') {
            memcpy(l->rejected, r->call.error, sizeof(l->rejected));
        }
        base->is_rejected = true;
        base_verify(l);
    } else {
        backup_call_copy(&l->call, &r->call);
        l->on_done(l);
    }
}

static void base_verify(struct backup_lister *l)
{
    ensure(!l->is_in_log);
    char name[BACKUP_NAME_BYTES];
    const struct backup_listed_base *base = backup_list_base(&l->list, l->target);
    if (l->repo == NULL || base == NULL) {
        log_list_start(l);
        return;
    }
    backup_base_name(&l->timeline, &base->name, name);
    l->read.repo = l->repo;
    l->read.timeline_id = l->timeline_id;
    l->read.on_done = on_last_piece;
    l->read.arg = l;
    backup_read_start(&l->read, name);
}

static void on_names(struct objstore_call *c)
{
    struct backup_lister *l = c->arg;
    for (size_t i = 0; c->err == 0 && i < c->count; i++) {
        c->err = backup_list_add(&l->list, c->entries[i].name, c->entries[i].bytes);
        if (c->err != 0) {
            (void)snprintf(c->error, sizeof(c->error),
                           "the repository contains too many objects to list");
        }
    }
    if (c->err != 0) {
        l->on_done(l);
        return;
    }
    if (c->has_more) {
        const char *last = c->entries[c->count - 1].name;
        (void)snprintf(l->after, sizeof(l->after), "%s", last);
        if (strlen(last) < sizeof(l->after)) {
            list_next_page(l);
            return;
        }
        (void)snprintf(c->error, sizeof(c->error),
                       "the repository contains an object with an unrecognized name: %s", last);
        c->err = ERR_MALFORMED;
    }
    if (c->err != 0 || l->is_in_log) {
        l->on_done(l);
    } else {
        base_verify(l);
    }
}

void backup_lister_start(struct backup_lister *l)
{
    ensure(l->list.base_count == 0 && l->list.segment_count == 0);
    backup_list_init(&l->list, l->timeline);
    l->is_in_log = l->lists_after != NULL;
    l->after[0] = '\0';
    if (l->is_in_log) {
        backup_segment_name(&l->timeline, l->lists_after, l->after);
    }
    list_next_page(l);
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
}
