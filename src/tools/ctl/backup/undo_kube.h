/* SPDX-License-Identifier: Apache-2.0
 *
 * Orders the steps of an undo plan for Kubernetes, and finds what cannot come back. It does no I/O.
 *
 * Controllers react to each object as it appears, so the objects are written in stages:
 *
 * 1. Objects that own nothing and have no owner in the plan, such as Secrets and volume claims.
 * 2. Owners, and then each level of dependents. The garbage collector deletes an object whose owner
 *    it has not seen.
 * 3. Endpoints, EndpointSlices and IPAddresses. Their controllers would remove them while the pods or
 *    the Service are missing.
 * 4. Namespaces. Until a namespace exists, kube-apiserver rejects every create and update in it, so no
 *    controller can replace a dependent that is still to come.
 * 5. Objects that such a namespace owns.
 *
 * Thread: any. Tests: test/e2e/backup/backup_undo_test.py, test/interop/kube_undelete_test.py.
 */
#ifndef CTL_BACKUP_UNDO_KUBE_H
#define CTL_BACKUP_UNDO_KUBE_H

#include "base/map.h"
#include "ctl/backup/undo.h"

struct undo_kube {
    struct slice root;     /* see kube_key_parse */
    bool is_other_cluster; /* set by the caller: the revisions of both states are unrelated */
    bool has_apiserver;    /* set by the caller: kube-apiserver reads the keys below `root` */
    /* Set by undo_kube_add. */
    bool needs_all_objects; /* a step is below `root` */
    /* Set by undo_kube_finish. */
    size_t terminating; /* differing keys that will have a deletionTimestamp afterward */
    size_t hazards;     /* steps that have one */
    size_t unreadable;  /* objects to write whose owners are unknown */
    size_t replaceable; /* dependents that a running controller could create first */
    size_t new_owners;  /* owners that are added */
    struct buf summary; /* lines: the counts by kind, and what cannot come back */
    /* Private. */
    struct map by_uid, by_key, evidence;
    struct arena scratch;
};

/* Initializes `k`. It borrows `root`. */
void undo_kube_init(struct undo_kube *k, struct slice root);
/* Frees the state. */
void undo_kube_deinit(struct undo_kube *k);
/* Records an object of the running cluster, and returns it. Returns NULL for any other value. */
struct undo_object *undo_kube_add_live(struct undo_kube *k, struct undo_plan *p,
                                       const struct wire_kv *kv);
/* Records the old value of `step`. `live` is the cluster's object with that key, or NULL. */
void undo_kube_add(struct undo_kube *k, struct undo_plan *p, const struct wire_kv *old,
                   const struct undo_object *live, struct undo_step *step);
/* Sets the stage and the hazard of every step, and turns a write with a hazard into UNDO_BLOCKED.
 * With k->needs_all_objects, all live objects must have been added. Call it once, before
 * undo_plan_sort. */
void undo_kube_finish(struct undo_kube *k, struct undo_plan *p);

#endif
