/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the writes of `undelete` that could harm a running Kubernetes cluster. They bypass
 * kube-apiserver, so nothing else validates them. No flag overrides these rules.
 *
 * Each rule appends a reason if it applies. See docs/how-to/undelete.md#what-is-never-written.
 */
#include "cli/print_text.h"
#include "ctl/backup/undo_object.h"

#define API_SERVICES "apiregistration.k8s.io/apiservices"

static bool contains(const struct undo_name *list, const char *text)
{
    while (list != NULL && strcmp(list->text, text) != 0) {
        list = list->next;
    }
    return list != NULL;
}

static bool is_subset(const struct undo_name *part, const struct undo_name *all)
{
    while (part != NULL && contains(all, part->text)) {
        part = part->next;
    }
    return part == NULL;
}

/* ---- replacing a live object ---- */

static bool is_same_object(const struct undo_kube *k, const struct undo_object *o)
{
    if (o->uid[0] != '\0' && o->live->uid[0] != '\0') {
        return strcmp(o->uid, o->live->uid) == 0;
    }
    return o->create_rev == o->live->create_rev && !k->is_other_cluster;
}

/* These hold TTLs, history limits, conversion webhooks, API routes and address allocations. */
static bool is_never_reverted(const struct undo_object *o)
{
    return undo_object_is(o, "jobs") || undo_object_is(o, "cronjobs") ||
           undo_object_is(o, UNDO_DEFINITIONS) || undo_object_is(o, API_SERVICES) ||
           undo_object_is(o, "ranges");
}

static void revert_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    const struct undo_object *live = o->live;
    if (live == NULL) {
        return;
    }
    bool is_unreadable = o->is_unreadable || live->is_unreadable;
    bool is_storage =
        undo_object_is(o, "persistentvolumes") || undo_object_is(o, "persistentvolumeclaims");
    if (!is_same_object(k, o)) {
        buf_append_cstr(out, "it was created again, and is another object now");
    } else if (!is_subset(o->owners, live->owners)) {
        buf_append_cstr(out,
                        "it has lost an owner since then, with which Kubernetes could delete it");
    } else if (is_storage &&
               (is_unreadable || strcmp(o->claim, live->claim) != 0 ||
                strcmp(o->volume, live->volume) != 0 || (live->is_retained && !o->is_retained))) {
        buf_append_cstr(out, "its old binding or reclaim policy could delete the volume");
    } else if (undo_object_is(o, UNDO_DEFINITIONS) &&
               (is_unreadable || !is_subset(live->stored_versions, o->stored_versions))) {
        buf_append_cstr(out,
                        "its resources may be stored in a version that the old definition lacks");
    } else if (is_never_reverted(o) && !live->is_terminating) {
        buf_append_cstr(out, "an old version of this kind can delete other objects, or make them "
                             "unusable. Change it with kubectl");
    }
}

/* ---- what kube-apiserver can read ---- */

/* The other rules depend on the resource in the key. */
static void key_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    if (o->is_misplaced) {
        buf_append_cstr(out, "its key does not fit --kube-prefix. Pass the --etcd-prefix of "
                             "kube-apiserver, with its leading slash");
    } else if (o->is_junk && k->has_apiserver && o->key.name.len > 0) {
        buf_append_cstr(
            out, "it is no Kubernetes object, so kube-apiserver could not list this resource");
    }
}

/* One unreadable value fails every list of its resource, and keeps a restarted apiserver unready.
 * Keys are configured per resource, and even plaintext needs the provider `identity`. */
static void encoding_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    bool is_plain = o->encoding[0] == '\0';
    if (undo_object_seen(k, UNDO_SEEN_ENCODING, o->key.resource, o->encoding) != NULL) {
        return;
    }
    const struct undo_object *other = undo_object_seen(k, UNDO_SEEN_RESOURCE, o->key.resource, "");
    if (other != NULL) {
        buf_printf(out,
                   "it is stored as %s, but the cluster now uses %s, so kube-apiserver may be "
                   "unable to read it",
                   is_plain ? "plaintext" : o->encoding,
                   other->encoding[0] == '\0' ? "plaintext" : other->encoding);
        return;
    }
    /* Namespaces are encrypted if all resources are. */
    const struct undo_object *ns =
        undo_object_seen(k, UNDO_SEEN_RESOURCE, SLICE_LIT("namespaces"), "");
    if (!is_plain || (ns != NULL && ns->is_unreadable)) {
        buf_printf(out,
                   "no live object shows that kube-apiserver still reads %s. Create any object of "
                   "this kind, and repeat the command",
                   is_plain ? "plaintext" : o->encoding);
    }
}

/* The resource example.com/widgets is defined by widgets.example.com. */
static void definition_check(const struct undo_kube *k, const struct undo_object *o,
                             const char *version, struct buf *out)
{
    const uint8_t *slash = memchr(o->key.resource.data, '/', o->key.resource.len);
    if (slash == NULL) {
        return;
    }
    struct slice group = slice_make(o->key.resource.data, (size_t)(slash - o->key.resource.data));
    struct buf name = BUF_INIT;
    text_escape(&name, slice_skip(o->key.resource, group.len + 1));
    buf_append_byte(&name, '.');
    text_escape(&name, group);
    const struct undo_object *definition = undo_object_named(k, UNDO_DEFINITIONS, buf_slice(&name));
    bool is_readable = definition != NULL && !definition->is_unreadable && !o->is_unreadable;
    if (definition == NULL) {
        buf_printf(out, "the CustomResourceDefinition %s is missing. Undelete that first",
                   buf_cstr(&name));
    } else if (is_readable && (strcmp(definition->defined_kind, o->kind) != 0 ||
                               definition->defines_namespaced != (o->key.ns.len > 0))) {
        buf_printf(out, "the CustomResourceDefinition %s has another kind or scope now",
                   buf_cstr(&name));
    } else if (is_readable && !contains(definition->stored_versions, version)) {
        buf_printf(out, "the CustomResourceDefinition %s no longer stores the version %s",
                   buf_cstr(&name), version);
    }
    buf_deinit(&name);
}

/* Kubernetes removes alpha and beta versions, but stores these two resources in one permanently. */
static void version_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    const char *slash = strrchr(o->api_version, '/');
    const char *version = slash != NULL ? slash + 1 : o->api_version;
    if (undo_object_is(o, UNDO_DEFINITIONS) || undo_object_is(o, API_SERVICES)) {
        return;
    }
    if (slice_contains_cstr(o->key.resource, ".")) {
        definition_check(k, o, version, out);
    } else if ((strstr(version, "alpha") != NULL || strstr(version, "beta") != NULL) &&
               undo_object_seen(k, UNDO_SEEN_VERSION, SLICE_LIT(""), o->api_version) == NULL) {
        buf_printf(out, "no live object shows that kube-apiserver still reads %s", o->api_version);
    }
}

/* ---- what the controllers would do ---- */

static void deletion_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    bool holds_data = o->key.name.len > 0 && (o->key.ns.len == 0 || o->volume[0] != '\0');
    if (o->is_terminating && (o->live != NULL || holds_data)) {
        buf_append_cstr(out, "its deletion had begun, and would continue. Choose an earlier --to");
    } else if (o->is_new && undo_object_is(o, "persistentvolumes") && !o->is_retained &&
               (o->is_unreadable ||
                (o->claim[0] != '\0' && undo_object_with_uid(k, o->claim) == NULL))) {
        buf_append_cstr(out, "without its claim, Kubernetes would delete the data of this volume");
    } else if (o->is_new && undo_object_is(o, "persistentvolumes") && !o->is_retained &&
               undo_object_seen(k, UNDO_SEEN_STORAGE, SLICE_LIT(""), o->storage) != NULL) {
        buf_append_cstr(out, "a live volume may use the same storage, which this one could delete");
    } else if (o->evicts) {
        buf_append_cstr(out, "its old taints would evict live pods");
    } else if (o->deletes_claims && undo_object_seen(k, UNDO_SEEN_CLAIM, o->key.ns, "") != NULL) {
        const struct undo_object *ns = undo_object_named(k, "namespaces", o->key.ns);
        if (ns == NULL || !ns->is_new) { /* otherwise an interrupted run has written the claims */
            buf_append_cstr(
                out,
                "with `whenScaled: Delete`, its old number of replicas could delete live claims");
        }
    }
}

/* Before it is collected, such an object can adopt live ones or bind a volume, and take them along. */
static void owner_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    if (o->owners == NULL || o->key.name.len == 0) {
        return;
    }
    for (const struct undo_name *n = o->owners; n != NULL; n = n->next) {
        if (undo_object_with_uid(k, n->text) != NULL) {
            return;
        }
    }
    for (const struct undo_name *n = o->owner_names; n != NULL; n = n->next) {
        const struct undo_object *owner =
            undo_object_seen(k, UNDO_SEEN_UNREADABLE, SLICE_LIT(""), n->text);
        if (owner != NULL && (owner->is_written || !owner->is_new)) {
            return;
        }
    }
    buf_printf(out, "its owner %s was not found, so Kubernetes would delete it again",
               o->owners->text);
}

/* A controller with too many dependents deletes some, and prefers the newer ones. */
static void surplus_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    const struct undo_object *ns = undo_object_named(k, "namespaces", o->key.ns);
    bool is_counted = undo_object_is(o, "pods") || undo_object_is(o, "replicasets") ||
                      undo_object_is(o, "endpointslices") || undo_object_is(o, "jobs");
    if (!o->is_new || !is_counted || (ns != NULL && ns->is_new)) {
        return;
    }
    for (const struct undo_name *n = o->owners; n != NULL; n = n->next) {
        if (undo_object_seen(k, UNDO_SEEN_DEPENDENT, o->key.resource, n->text) != NULL) {
            buf_append_cstr(out, "its owner has others now, and could delete one of them instead");
            return;
        }
    }
}

/* A workload adopts the pods without an owner that it selects, and then deletes any surplus. */
static void adoption_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    const struct undo_object *ns = undo_object_named(k, "namespaces", o->key.ns);
    if (o->is_unreadable || (ns != NULL && ns->is_new) ||
        (o->live != NULL && o->live->is_terminating)) {
        return;
    }
    bool adopts = o->is_new && undo_object_adopts_pods(o) &&
                  undo_object_seen(k, UNDO_SEEN_BARE_POD, o->key.ns, "") != NULL;
    bool is_selected = undo_object_seen(k, UNDO_SEEN_SELECTOR, o->key.ns, "") != NULL;
    for (const struct undo_name *n = o->labels; n != NULL; n = n->next) {
        adopts &= undo_object_seen(k, UNDO_SEEN_BARE_POD, o->key.ns, n->text) != NULL;
        is_selected |= undo_object_seen(k, UNDO_SEEN_SELECTOR, o->key.ns, n->text) != NULL;
    }
    if (adopts) {
        buf_append_cstr(out, "it could adopt live pods, and delete some of them");
    } else if (is_selected && undo_object_is(o, "pods") && o->labels != NULL) {
        buf_append_cstr(out, "a live workload could adopt it, and delete another pod instead");
    }
}

static void address_check(const struct undo_kube *k, const struct undo_object *o, struct buf *out)
{
    for (const struct undo_name *a = o->addresses; a != NULL; a = a->next) {
        const struct undo_object *other =
            undo_object_seen(k, UNDO_SEEN_ADDRESS, o->key.resource, a->text);
        if (other != NULL && other != o->live) {
            buf_append_cstr(out, "the Service ");
            text_escape(out, other->key.ns);
            buf_append_byte(out, '/');
            text_escape(out, other->key.name);
            buf_printf(out, " now has its address or node port %s", a->text);
            return;
        }
    }
}

/* ---- the plan ---- */

static void (*const rules[])(const struct undo_kube *k, const struct undo_object *o,
                             struct buf *out) = {
    revert_check, key_check,     encoding_check, version_check, deletion_check,
    owner_check,  surplus_check, adoption_check, address_check,
};

static void step_check(struct undo_kube *k, struct undo_plan *p, struct undo_step *s)
{
    struct buf hazard = BUF_INIT;
    for (size_t i = 0; i < ARRAY_LEN(rules) && hazard.len == 0; i++) {
        rules[i](k, s->object, &hazard);
    }
    if (hazard.len == 0) {
        return;
    }
    s->hazard = arena_strndup(&p->arena, hazard.data, hazard.len);
    buf_deinit(&hazard);
    k->hazards++;
    if (s->kind != UNDO_KEEP) {
        p->kind_counts[s->kind]--;
        p->kind_counts[UNDO_BLOCKED]++;
        s->kind = UNDO_BLOCKED;
        s->object->is_written = false;
    }
}

/* A blocked object can block its dependents, so this repeats until a pass finds nothing. */
void undo_hazards_find(struct undo_kube *k, struct undo_plan *p)
{
    size_t known;
    do {
        known = k->hazards;
        for (struct undo_step *s = p->steps; s != NULL && s < p->steps + p->count; s++) {
            if (s->object != NULL && s->hazard == NULL) {
                step_check(k, p, s);
            }
        }
    } while (k->hazards > known);
}
