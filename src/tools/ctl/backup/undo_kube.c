/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/backup/undo_kube.h"

#include "cli/print_text.h"
#include "ctl/backup/undo_object.h"

enum { OWNER_DEPTH_MAX = 32, STAGE_OWNERS = 1, STAGE_ENDPOINTS = 100, STAGE_NAMESPACES = 200 };

void undo_kube_init(struct undo_kube *k, struct slice root)
{
    *k = (struct undo_kube){.root = root};
    arena_init(&k->scratch, 0);
}

void undo_kube_deinit(struct undo_kube *k)
{
    map_deinit(&k->by_uid);
    map_deinit(&k->evidence);
    map_deinit(&k->by_key);
    arena_deinit(&k->scratch);
    buf_deinit(&k->summary);
}

/* ---- order ---- */

/* In a cycle of owners, one object has to come first. */
static unsigned stage_of(const struct undo_kube *k, struct undo_object *o, unsigned depth)
{
    if (o->has_stage || depth > OWNER_DEPTH_MAX) {
        return o->stage;
    }
    o->has_stage = true;
    bool follows_service = undo_object_is(o, "endpointslices") ||
                           undo_object_is(o, "services/endpoints") ||
                           undo_object_is(o, "ipaddresses");
    if (o->is_new && undo_object_is(o, "namespaces")) {
        o->stage = STAGE_NAMESPACES;
    } else if (follows_service) {
        o->stage = STAGE_ENDPOINTS;
    } else if (o->is_owner) {
        o->stage = STAGE_OWNERS;
    } else {
        o->stage = 0;
    }
    for (const struct undo_name *n = o->owners; n != NULL; n = n->next) {
        struct undo_object *owner = undo_object_with_uid(k, n->text);
        unsigned after = owner != NULL && owner->is_written ? stage_of(k, owner, depth + 1) + 1 : 0;
        o->stage = after > o->stage ? after : o->stage;
    }
    return o->stage;
}

static bool is_replaceable(const struct undo_kube *k, const struct undo_object *o)
{
    const struct undo_object *ns = undo_object_named(k, "namespaces", o->key.ns);
    bool is_exposed = o->is_new && (ns == NULL || !ns->is_new || o->stage > ns->stage);
    for (const struct undo_name *n = o->owners; is_exposed && n != NULL; n = n->next) {
        const struct undo_object *owner = undo_object_with_uid(k, n->text);
        if (owner != NULL && owner != ns && owner->is_written) {
            return true;
        }
    }
    return false;
}

/* ---- what cannot come back ---- */

PRINTF_LIKE(3, 4)
static void loss_add(struct buf *out, const struct undo_object *o, const char *format, ...)
{
    va_list args;
    buf_printf(out, "  %s ", o->kind);
    text_escape(out, o->key.ns);
    buf_append_cstr(out, o->key.ns.len > 0 ? "/" : "");
    text_escape(out, o->key.name);
    va_start(args, format);
    buf_vprintf(out, format, args);
    va_end(args);
}

static void volume_check(const struct undo_kube *k, const struct undo_object *o, struct buf *losses)
{
    const struct undo_object *v = undo_object_named(k, "persistentvolumes", slice_cstr(o->volume));
    const char *fate = NULL;
    if (v == NULL || v->is_new) {
        fate = "was deleted, and probably its data too";
    } else if (v->is_reclaimed) {
        fate = "is being reclaimed, with its data";
    } else if (v->claim[0] != '\0' && strcmp(v->claim, o->uid) != 0) {
        fate = "belongs to another claim now";
    } else if (v->claim[0] == '\0' && !v->is_unreadable) {
        fate = "was made available again, and may be empty";
    }
    if (fate != NULL) {
        loss_add(losses, o, ": its volume %s %s\n", o->volume, fate);
    }
}

static void references_check(const struct undo_kube *k, const struct undo_object *o,
                             struct buf *losses)
{
    for (const struct undo_name *n = o->is_new ? o->addresses : NULL; n != NULL; n = n->next) {
        if (strpbrk(n->text, ".:") == NULL) {
            loss_add(losses, o,
                     ": kube-apiserver reserves its node port %s only within 3 minutes. Until "
                     "then, create no Service with a node port\n",
                     n->text);
        }
    }
    if (o->volume[0] != '\0') {
        volume_check(k, o, losses);
    }
}

/* ---- the summary ---- */

/* The steps are in key order, so the objects of a kind are adjacent. */
static void kinds_print(const struct undo_plan *p, struct buf *out)
{
    const char *kind = NULL;
    size_t counts[UNDO_KINDS] = {0};
    for (size_t i = 0; i <= p->count; i++) {
        const struct undo_object *o = i < p->count ? p->steps[i].object : NULL;
        if (kind != NULL && (i == p->count || (o != NULL && strcmp(kind, o->kind) != 0))) {
            buf_append_cstr(out, out->len == 0 ? "     ADD  REVERT  KIND\n" : "");
            buf_printf(out, "%8zu%8zu  %s\n", counts[UNDO_ADD], counts[UNDO_CHANGE], kind);
            memset(counts, 0, sizeof(counts));
        }
        if (o != NULL) {
            kind = o->kind;
            counts[p->steps[i].kind]++;
        }
    }
}

void undo_kube_finish(struct undo_kube *k, struct undo_plan *p)
{
    struct buf losses = BUF_INIT;
    undo_hazards_find(k, p);
    for (size_t i = 0; i < p->count; i++) {
        struct undo_object *o = p->steps[i].object;
        for (const struct undo_name *n = o != NULL ? o->owners : NULL; n != NULL; n = n->next) {
            struct undo_object *owner = undo_object_with_uid(k, n->text);
            if (owner != NULL) {
                owner->is_owner = true;
            }
        }
    }
    for (size_t i = 0; i < p->count; i++) {
        struct undo_object *o = p->steps[i].object;
        p->steps[i].stage = o != NULL && o->is_written ? stage_of(k, o, 0) : 0;
    }
    for (size_t i = 0; i < p->count; i++) {
        const struct undo_object *o = p->steps[i].object;
        const struct undo_object *result = o != NULL && !o->is_written ? o->live : o;
        k->terminating += result != NULL && result->is_terminating;
        if (o != NULL && o->is_written) {
            k->unreadable += o->is_unreadable;
            k->new_owners += o->is_owner && o->is_new;
            k->replaceable += is_replaceable(k, o);
            if (o->key.name.len > 0) {
                references_check(k, o, &losses);
            }
        }
    }
    kinds_print(p, &k->summary);
    buf_append_cstr(&k->summary,
                    losses.len > 0 ? "cannot come back completely, or not at once:\n" : "");
    buf_append_slice(&k->summary, buf_slice(&losses));
    buf_deinit(&losses);
}
