/* SPDX-License-Identifier: Apache-2.0
 *
 * What `undelete` knows about the Kubernetes objects of both states. Private to undo_kube.h.
 */
#ifndef CTL_BACKUP_UNDO_OBJECT_H
#define CTL_BACKUP_UNDO_OBJECT_H

#include "base/kube_key.h"
#include "ctl/backup/undo_kube.h"

#define UNDO_DEFINITIONS "apiextensions.k8s.io/customresourcedefinitions"

struct undo_name {
    const char *text;
    struct undo_name *next;
};

/* Lives in the plan's arena. Strings are escaped for a terminal, and empty if they do not apply. */
struct undo_object {
    struct kube_key key;
    const struct undo_object *live; /* of an old object: the one that has its key now, or NULL */
    int64_t create_rev;
    const char *kind, *uid, *api_version;
    const char *encoding; /* see kube_encoding_of */
    const char *volume;   /* of a claim */
    const char *claim;    /* the UID for which a volume is reserved */
    struct undo_name *owners, *owner_names, *addresses;
    struct undo_name *stored_versions; /* of a CustomResourceDefinition */
    const char *defined_kind;          /* the same */
    const char *storage;               /* the handle or path of a volume */
    struct undo_name *labels; /* of a pod, or those that a workload selects, as NAME=VALUE */
    bool is_terminating, is_unreadable;
    bool is_junk;      /* no object at all */
    bool is_misplaced; /* kube-apiserver wrote it, but its key does not fit the root */
    bool defines_namespaced;
    bool evicts;         /* a Node with a NoExecute taint */
    bool is_retained;    /* a volume that keeps its data without a claim */
    bool is_reclaimed;   /* a volume whose deletion has begun */
    bool deletes_claims; /* a StatefulSet that deletes the claims above its replicas */
    bool is_written, is_new, is_owner, has_stage;
    unsigned stage;
};

/* What a live object proves. The comments name the text that identifies it. */
enum undo_evidence {
    UNDO_SEEN_RESOURCE,   /* of a resource; none */
    UNDO_SEEN_ENCODING,   /* of a resource; the encoding */
    UNDO_SEEN_DEPENDENT,  /* of a resource; its owner's UID */
    UNDO_SEEN_ADDRESS,    /* of a resource; a cluster IP or node port */
    UNDO_SEEN_VERSION,    /* the apiVersion */
    UNDO_SEEN_UNREADABLE, /* the name */
    UNDO_SEEN_STORAGE,    /* the storage of a volume */
    UNDO_SEEN_BARE_POD,   /* of a namespace; none, and each label of a pod without an owner */
    UNDO_SEEN_SELECTOR,   /* of a namespace; one label that a workload requires, or none */
    UNDO_SEEN_CLAIM,      /* of a namespace; none */
};

static inline bool undo_object_is(const struct undo_object *o, const char *resource)
{
    return slice_equal_cstr(o->key.resource, resource);
}

static inline bool undo_object_adopts_pods(const struct undo_object *o)
{
    return undo_object_is(o, "replicasets") || undo_object_is(o, "controllers") ||
           undo_object_is(o, "daemonsets") || undo_object_is(o, "statefulsets");
}

/* Returns the object with this UID as it will be after the plan, or NULL. */
struct undo_object *undo_object_with_uid(const struct undo_kube *k, const char *uid);
/* Returns a cluster-scoped object as it will be after the plan, or NULL. */
const struct undo_object *undo_object_named(const struct undo_kube *k, const char *resource,
                                            struct slice name);
/* Returns a live object with this evidence, or NULL. `scope` is the resource or namespace, or empty. */
const struct undo_object *undo_object_seen(const struct undo_kube *k, enum undo_evidence kind,
                                           struct slice scope, const char *text);
/* Sets the hazards of the steps, and blocks those writes. */
void undo_hazards_find(struct undo_kube *k, struct undo_plan *p);

#endif
