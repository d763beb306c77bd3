/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/backup/undo_kube.h"

#include "base/kube_key.h"
#include "kube/object.h"
#include "kube/state.h"

enum { OWNER_DEPTH_MAX = 32, STAGE_OWNERS = 1, STAGE_ENDPOINTS = 100, STAGE_NAMESPACES = 200 };

struct name {
    const char *text;
    struct name *next;
};

/* Lives in the plan's arena. Strings are empty if they do not apply. */
struct undo_object {
    struct kube_key key;
    const char *kind, *uid;
    const char *volume; /* of a claim */
    const char *claim;  /* the UID for which a volume is reserved */
    struct name *owners, *addresses;
    bool is_reclaimed; /* a volume whose deletion has begun */
    bool is_written, is_new, is_owner, has_stage, is_unreadable;
    unsigned stage;
};

void undo_kube_init(struct undo_kube *k, struct slice root)
{
    *k = (struct undo_kube){.root = root};
    arena_init(&k->scratch, 0);
}

void undo_kube_deinit(struct undo_kube *k)
{
    map_deinit(&k->by_uid);
    map_deinit(&k->by_address);
    map_deinit(&k->by_key);
    arena_deinit(&k->scratch);
    buf_deinit(&k->summary);
}

/* ---- facts ---- */

static const char *copy_of(struct undo_plan *p, struct slice s)
{
    return s.len == 0 ? "" : arena_strndup(&p->arena, s.data, s.len);
}

/* Adds the text at `path` in each item of a list. A headless Service has the address "None". */
static void names_add(struct undo_plan *p, struct name **names, struct kube_node *item,
                      const char *path)
{
    for (; item != NULL; item = item->next) {
        struct slice text = kube_text(item, path);
        if (text.len > 0 && !slice_equal_cstr(text, "None")) {
            struct name *n = arena_alloc(&p->arena, sizeof(*n));
            *n = (struct name){copy_of(p, text), *names};
            *names = n;
        }
    }
}

static bool is_resource(const struct undo_object *o, const char *resource)
{
    return slice_equal_cstr(o->key.resource, resource);
}

static void facts_read(struct undo_plan *p, struct undo_object *o, struct kube_node *n)
{
    o->is_unreadable = n == NULL && o->key.name.len > 0;
    o->kind = copy_of(p, kube_text(n, "kind").len > 0 ? kube_text(n, "kind") : o->key.resource);
    o->uid = copy_of(p, kube_text(n, "metadata.uid"));
    o->volume =
        is_resource(o, "persistentvolumeclaims") ? copy_of(p, kube_text(n, "spec.volumeName")) : "";
    o->claim = copy_of(p, kube_text(n, "spec.claimRef.uid"));
    o->is_reclaimed =
        kube_find(n, "metadata.deletionTimestamp") != NULL ||
        (slice_equal_cstr(kube_text(n, "status.phase"), "Released") &&
         !slice_equal_cstr(kube_text(n, "spec.persistentVolumeReclaimPolicy"), "Retain"));
    names_add(p, &o->owners, kube_first(n, "metadata.ownerReferences"), "uid");
    if (is_resource(o, "services/specs")) {
        names_add(p, &o->addresses, kube_first(n, "spec.clusterIPs"), "");
        names_add(p, &o->addresses, kube_first(n, "spec.ports"), "nodePort");
    }
}

static struct undo_object *find(const struct map *m, const char *text)
{
    return map_get(m, map_key_of(slice_cstr(text)));
}

/* Identifies a cluster-scoped object. */
static uint64_t id_of(struct slice resource, struct slice name)
{
    return map_key_of(resource) * 3 + map_key_of(name);
}

void undo_kube_add(struct undo_kube *k, struct undo_plan *p, const struct wire_kv *kv,
                   struct undo_step *step)
{
    const char *problem;
    if (kv->lease != 0 || kube_state_of(kv->value) == KUBE_OTHER) {
        return;
    }
    struct undo_object *o = arena_zalloc(&p->arena, sizeof(*o));
    o->key = kube_key_parse(k->root, slice_make(copy_of(p, kv->key), kv->key.len));
    arena_reset(&k->scratch);
    facts_read(p, o, kube_decode(&k->scratch, kv->value, 0, &problem));
    if (step != NULL) {
        step->object = o;
        o->is_written = true;
        o->is_new = step->kind == UNDO_ADD;
    }
    map_put(&k->by_uid, map_key_of(slice_cstr(o->uid)), o);
    map_put(&k->by_key, id_of(o->key.resource, o->key.name), o);
    for (const struct name *a = o->addresses; step == NULL && a != NULL; a = a->next) {
        map_put(&k->by_address, map_key_of(slice_cstr(a->text)), o);
    }
}

/* ---- order ---- */

/* In a cycle of owners, one object has to come first. */
static unsigned stage_of(const struct undo_kube *k, struct undo_object *o, unsigned depth)
{
    if (o->has_stage || depth > OWNER_DEPTH_MAX) {
        return o->stage;
    }
    o->has_stage = true;
    bool follows_service = is_resource(o, "endpointslices") ||
                           is_resource(o, "services/endpoints") || is_resource(o, "ipaddresses");
    if (o->is_new && is_resource(o, "namespaces")) {
        o->stage = STAGE_NAMESPACES;
    } else if (follows_service) {
        o->stage = STAGE_ENDPOINTS;
    } else if (o->is_owner) {
        o->stage = STAGE_OWNERS;
    } else {
        o->stage = 0;
    }
    for (const struct name *n = o->owners; n != NULL; n = n->next) {
        struct undo_object *owner = find(&k->by_uid, n->text);
        unsigned after = owner != NULL && owner->is_written ? stage_of(k, owner, depth + 1) + 1 : 0;
        o->stage = after > o->stage ? after : o->stage;
    }
    return o->stage;
}

static bool is_replaceable(const struct undo_kube *k, const struct undo_object *o)
{
    const struct undo_object *ns = map_get(&k->by_key, id_of(SLICE_LIT("namespaces"), o->key.ns));
    bool is_exposed = o->is_new && (ns == NULL || !ns->is_new || o->stage > ns->stage);
    for (const struct name *n = o->owners; is_exposed && n != NULL; n = n->next) {
        const struct undo_object *owner = find(&k->by_uid, n->text);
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
    buf_append_slice(out, o->key.ns);
    buf_append_cstr(out, o->key.ns.len > 0 ? "/" : "");
    buf_append_slice(out, o->key.name);
    va_start(args, format);
    buf_vprintf(out, format, args);
    va_end(args);
}

static bool is_blocked(const struct undo_kube *k, const struct undo_object *o, struct buf *losses)
{
    for (const struct name *a = o->addresses; a != NULL; a = a->next) {
        const struct undo_object *other = find(&k->by_address, a->text);
        if (other != NULL) { /* its key ends with NAMESPACE/NAME */
            loss_add(losses, o, ": the Service %s now has its address or node port %s\n",
                     (const char *)other->key.ns.data, a->text);
            return true;
        }
    }
    return false;
}

static void volume_check(const struct undo_kube *k, const struct undo_object *o, struct buf *losses)
{
    const struct undo_object *v =
        map_get(&k->by_key, id_of(SLICE_LIT("persistentvolumes"), slice_cstr(o->volume)));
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

/* The resource example.com/widgets is defined by widgets.example.com. */
static void definition_check(const struct undo_kube *k, const struct undo_object *o,
                             struct buf *losses)
{
    const char *group = (const char *)o->key.resource.data;
    int length = (int)strcspn(group, "/"), plural = (int)o->key.resource.len - length - 1;
    struct buf name = BUF_INIT;
    buf_printf(&name, "%.*s.%.*s", plural, group + length + 1, length, group);
    if (map_get(&k->by_key, id_of(SLICE_LIT("apiextensions.k8s.io/customresourcedefinitions"),
                                  buf_slice(&name))) == NULL) {
        loss_add(losses, o,
                 ": it stays invisible until the CustomResourceDefinition %s exists again\n",
                 buf_cstr(&name));
    }
    buf_deinit(&name);
}

static void references_check(const struct undo_kube *k, const struct undo_object *o,
                             struct buf *losses)
{
    const struct name *n = o->owners;
    while (n != NULL && find(&k->by_uid, n->text) == NULL) {
        n = n->next;
    }
    if (o->owners != NULL && n == NULL) {
        loss_add(losses, o,
                 ": its owner %s was not found. Without it, Kubernetes deletes this object again\n",
                 o->owners->text);
    }
    for (n = o->is_new ? o->addresses : NULL; n != NULL; n = n->next) {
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
    if (o->key.ns.len > 0 && slice_contains_cstr(o->key.resource, ".")) {
        definition_check(k, o, losses);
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

void undo_kube_finish(struct undo_kube *k, struct undo_plan *p, bool is_complete)
{
    struct buf losses = BUF_INIT;
    for (size_t i = 0; i < p->count; i++) {
        struct undo_object *o = p->steps[i].object;
        if (o != NULL && is_blocked(k, o, &losses)) {
            p->kind_counts[p->steps[i].kind]--;
            p->kind_counts[p->steps[i].kind = UNDO_BLOCKED]++;
            o->is_written = false;
        }
        for (const struct name *n = o != NULL ? o->owners : NULL; n != NULL; n = n->next) {
            struct undo_object *owner = find(&k->by_uid, n->text);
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
        if (o != NULL && o->is_written) {
            k->unreadable += o->is_unreadable;
            k->new_owners += o->is_owner && o->is_new;
            k->replaceable += is_replaceable(k, o);
            if (is_complete) {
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
