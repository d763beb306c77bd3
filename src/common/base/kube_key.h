/* SPDX-License-Identifier: Apache-2.0
 *
 * The layout of kube-apiserver's keys. A cluster-scoped object has no NAMESPACE component.
 *
 *     /registry/pods/NAMESPACE/NAME
 *     /registry/services/specs/NAMESPACE/NAME          also services/endpoints
 *     /registry/example.com/widgets/NAMESPACE/NAME     the group of a custom resource has a dot
 *
 * Thread: any.
 */
#ifndef BASE_KUBE_KEY_H
#define BASE_KUBE_KEY_H

#include "base/slice.h"

#define KUBE_KEY_ROOT "/registry/"

/* The parts point into the key. */
struct kube_key {
    struct slice resource; /* "pods", "services/specs" or "example.com/widgets" */
    struct slice ns;       /* the namespace; empty for a cluster-scoped object */
    struct slice name;
};

/* Splits a key. `root` is the apiserver's --etcd-prefix with a final slash. All parts are empty if
 * the key has another layout. */
struct kube_key kube_key_parse(struct slice root, struct slice key);

#endif
