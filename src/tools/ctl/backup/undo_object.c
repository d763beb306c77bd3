/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/backup/undo_object.h"

#include "cli/print_text.h"
#include "kube/object.h"
#include "kube/state.h"

/* ---- reading an object ---- */

static const char *escaped(struct undo_plan *p, struct slice s)
{
    if (s.len == 0) {
        return "";
    }
    struct buf text = BUF_INIT;
    text_escape(&text, s);
    const char *copy = arena_strndup(&p->arena, text.data, text.len);
    buf_deinit(&text);
    return copy;
}

/* Adds the text at `path` in each item of a list. A headless Service has the address "None". */
static void names_add(struct undo_plan *p, struct undo_name **names, struct kube_node *item,
                      const char *path)
{
    for (; item != NULL; item = item->next) {
        struct slice text = kube_text(item, path);
        if (text.len > 0 && !slice_equal_cstr(text, "None")) {
            struct undo_name *n = arena_alloc(&p->arena, sizeof(*n));
            *n = (struct undo_name){escaped(p, text), *names};
            *names = n;
        }
    }
}

static bool has_text(struct kube_node *n, const char *path, const char *text)
{
    return slice_equal_cstr(kube_text(n, path), text);
}

static void labels_read(struct undo_plan *p, struct undo_object *o, struct kube_node *n)
{
    const char *path =
        undo_object_is(o, "controllers") ? "spec.selector" : "spec.selector.matchLabels";
    struct buf text = BUF_INIT;
    for (n = kube_first(n, undo_object_is(o, "pods") ? "metadata.labels" : path); n != NULL;
         n = n->next) {
        struct undo_name *label = arena_alloc(&p->arena, sizeof(*label));
        buf_clear(&text);
        buf_append_slice(&text, n->name);
        buf_append_byte(&text, '=');
        buf_append_slice(&text, n->text);
        *label = (struct undo_name){escaped(p, buf_slice(&text)), o->labels};
        o->labels = label;
    }
    buf_deinit(&text);
}

/* All volumes of other types count as the same storage. */
static struct slice storage_of(struct kube_node *n)
{
    static const char *const paths[] = {"spec.csi.volumeHandle", "spec.hostPath.path",
                                        "spec.local.path", "spec.nfs.path"};
    struct slice text = SLICE_NULL;
    for (size_t i = 0; i < ARRAY_LEN(paths) && text.len == 0; i++) {
        text = kube_text(n, paths[i]);
    }
    return text;
}

/* Other programs also store JSON with metadata, but without managed fields. */
static bool is_misplaced(const struct undo_object *o, struct slice value, struct kube_node *n)
{
    if (!kube_is_native(value) && kube_find(n, "metadata.managedFields") == NULL) {
        return false;
    }
    return o->key.name.len == 0 || (kube_text(n, "metadata.name").len > 0 &&
                                    !slice_equal(kube_text(n, "metadata.namespace"), o->key.ns));
}

static void spec_read(struct undo_plan *p, struct undo_object *o, struct kube_node *n)
{
    o->volume = o->claim = o->storage = o->defined_kind = "";
    if (undo_object_is(o, "persistentvolumeclaims")) {
        o->volume = escaped(p, kube_text(n, "spec.volumeName"));
    } else if (undo_object_is(o, "persistentvolumes")) {
        o->claim = escaped(p, kube_text(n, "spec.claimRef.uid"));
        o->storage = escaped(p, storage_of(n));
        o->is_retained = has_text(n, "spec.persistentVolumeReclaimPolicy", "Retain");
        o->is_reclaimed =
            o->is_terminating || (has_text(n, "status.phase", "Released") && !o->is_retained);
    } else if (undo_object_is(o, "statefulsets")) {
        o->deletes_claims =
            has_text(n, "spec.persistentVolumeClaimRetentionPolicy.whenScaled", "Delete");
    } else if (undo_object_is(o, "services/specs")) {
        names_add(p, &o->addresses, kube_first(n, "spec.clusterIPs"), "");
        names_add(p, &o->addresses, kube_first(n, "spec.ports"), "nodePort");
    } else if (undo_object_is(o, "minions")) {
        for (struct kube_node *taint = kube_first(n, "spec.taints"); taint != NULL;
             taint = taint->next) {
            o->evicts |= has_text(taint, "effect", "NoExecute");
        }
    } else if (undo_object_is(o, UNDO_DEFINITIONS)) {
        o->defined_kind = escaped(p, kube_text(n, "spec.names.kind"));
        o->defines_namespaced = !has_text(n, "spec.scope", "Cluster");
        names_add(p, &o->stored_versions, kube_first(n, "status.storedVersions"), "");
    }
}

static struct undo_object *object_read(struct undo_kube *k, struct undo_plan *p,
                                       const struct wire_kv *kv)
{
    const char *problem;
    struct buf encoding = BUF_INIT;
    struct undo_object *o = arena_zalloc(&p->arena, sizeof(*o));
    arena_reset(&k->scratch);
    struct kube_node *n = kube_decode(&k->scratch, kv->value, 0, &problem);
    const char *key = arena_strndup(&p->arena, kv->key.data, kv->key.len);
    o->key = kube_key_parse(k->root, slice_make(key, kv->key.len));
    o->create_rev = kv->create_revision;
    o->is_unreadable = n == NULL && o->key.name.len > 0;
    o->is_terminating = kube_state_of(kv->value) == KUBE_TERMINATING;
    o->kind = escaped(p, kube_text(n, "kind").len > 0 ? kube_text(n, "kind") : o->key.resource);
    o->uid = escaped(p, kube_text(n, "metadata.uid"));
    o->api_version = escaped(p, kube_text(n, "apiVersion"));
    kube_encoding_of(kv->value, &encoding);
    o->encoding = escaped(p, buf_slice(&encoding));
    buf_deinit(&encoding);
    names_add(p, &o->owners, kube_first(n, "metadata.ownerReferences"), "uid");
    names_add(p, &o->owner_names, kube_first(n, "metadata.ownerReferences"), "name");
    o->is_junk = kube_state_of(kv->value) == KUBE_OTHER;
    o->is_misplaced = is_misplaced(o, kv->value, n);
    if (undo_object_adopts_pods(o) || (undo_object_is(o, "pods") && o->owners == NULL)) {
        labels_read(p, o, n);
    }
    spec_read(p, o, n);
    return o;
}

/* ---- the indexes ---- */

static uint64_t id_of(struct slice scope, struct slice name)
{
    return map_key_of(scope) * 3 + map_key_of(name);
}

static void evidence_add(struct undo_kube *k, enum undo_evidence kind, struct slice scope,
                         const char *text, struct undo_object *o)
{
    map_put(&k->evidence, id_of(scope, slice_cstr(text)) + kind, o);
}

const struct undo_object *undo_object_seen(const struct undo_kube *k, enum undo_evidence kind,
                                           struct slice scope, const char *text)
{
    return map_get(&k->evidence, id_of(scope, slice_cstr(text)) + kind);
}

struct undo_object *undo_object_with_uid(const struct undo_kube *k, const char *uid)
{
    struct undo_object *o = map_get(&k->by_uid, map_key_of(slice_cstr(uid)));
    return o != NULL && (o->is_written || !o->is_new) ? o : NULL;
}

const struct undo_object *undo_object_named(const struct undo_kube *k, const char *resource,
                                            struct slice name)
{
    const struct undo_object *o = map_get(&k->by_key, id_of(slice_cstr(resource), name));
    if (o != NULL && !o->is_written && (o->is_new || o->live != NULL)) {
        return o->live;
    }
    return o;
}

/* An old object follows the live one with its key, and replaces it in the indexes. */
static void index_add(struct undo_kube *k, struct undo_object *o)
{
    if (o->uid[0] != '\0' && (o->live == NULL || strcmp(o->uid, o->live->uid) == 0)) {
        map_put(&k->by_uid, map_key_of(slice_cstr(o->uid)), o);
    }
    map_put(&k->by_key, id_of(o->key.resource, o->key.name), o);
}

struct undo_object *undo_kube_add_live(struct undo_kube *k, struct undo_plan *p,
                                       const struct wire_kv *kv)
{
    if (kv->lease != 0 || kube_state_of(kv->value) == KUBE_OTHER) {
        return NULL;
    }
    struct undo_object *o = object_read(k, p, kv);
    index_add(k, o);
    evidence_add(k, UNDO_SEEN_RESOURCE, o->key.resource, "", o);
    evidence_add(k, UNDO_SEEN_ENCODING, o->key.resource, o->encoding, o);
    evidence_add(k, UNDO_SEEN_VERSION, SLICE_LIT(""), o->api_version, o);
    if (o->is_unreadable) {
        evidence_add(k, UNDO_SEEN_UNREADABLE, SLICE_LIT(""), escaped(p, o->key.name), o);
    }
    if (undo_object_is(o, "persistentvolumeclaims")) {
        evidence_add(k, UNDO_SEEN_CLAIM, o->key.ns, "", o);
    } else if (undo_object_is(o, "persistentvolumes")) {
        evidence_add(k, UNDO_SEEN_STORAGE, SLICE_LIT(""), o->storage, o);
    } else if (undo_object_adopts_pods(o) && !o->is_unreadable) {
        evidence_add(k, UNDO_SEEN_SELECTOR, o->key.ns, o->labels != NULL ? o->labels->text : "", o);
    } else if (undo_object_is(o, "pods") && o->labels != NULL) {
        evidence_add(k, UNDO_SEEN_BARE_POD, o->key.ns, "", o);
        for (const struct undo_name *n = o->labels; n != NULL; n = n->next) {
            evidence_add(k, UNDO_SEEN_BARE_POD, o->key.ns, n->text, o);
        }
    }
    for (const struct undo_name *n = o->owners; n != NULL; n = n->next) {
        evidence_add(k, UNDO_SEEN_DEPENDENT, o->key.resource, n->text, o);
    }
    for (const struct undo_name *n = o->addresses; n != NULL; n = n->next) {
        evidence_add(k, UNDO_SEEN_ADDRESS, o->key.resource, n->text, o);
    }
    return o;
}

void undo_kube_add(struct undo_kube *k, struct undo_plan *p, const struct wire_kv *old,
                   const struct undo_object *live, struct undo_step *step)
{
    bool must_be_object = k->has_apiserver && kube_key_parse(k->root, old->key).name.len > 0;
    if (live == NULL && !must_be_object && kube_state_of(old->value) == KUBE_OTHER) {
        return;
    }
    struct undo_object *o = object_read(k, p, old);
    o->live = live;
    o->is_written = step->kind != UNDO_KEEP;
    o->is_new = step->kind == UNDO_ADD;
    step->object = o;
    k->needs_all_objects |= o->key.name.len > 0;
    index_add(k, o);
    if (o->is_unreadable && o->is_new) { /* it may be the owner of another step */
        evidence_add(k, UNDO_SEEN_UNREADABLE, SLICE_LIT(""), escaped(p, o->key.name), o);
    }
}
