/* SPDX-License-Identifier: Apache-2.0
 *
 * utl/kube: is a value an object of Kubernetes that somebody has begun to delete?
 *
 * Problem     A namespace is emptied first and deleted last: right before it went there was nothing
 *             in it any more.  What its user wants back is how it was before `kubectl delete`.
 * Design      Since then the object has a deletionTimestamp.  Values of kube-apiserver are:
 *
 *                 "k8s\0" Unknown{2: object{1: metadata{9: deletionTimestamp}}}    protobuf
 *                 {"metadata":{"deletionTimestamp":"2026-..."}}                    JSON
 *                 k8s:enc:...                                                      encrypted
 *
 * Thread      any.  Never fails: what cannot be read is KUBE_OTHER.
 * See         test/unit/utl/kube_test.c, test/fuzz/kube_fuzz.c
 */
#ifndef UTL_KUBE_H
#define UTL_KUBE_H

#include "base/slice.h"

enum kube_state {
    KUBE_OTHER,       /* no object of Kubernetes */
    KUBE_LIVE,        /* an object */
    KUBE_TERMINATING, /* an object that is being deleted */
    KUBE_ENCRYPTED,   /* only its apiservers can read it */
};

enum kube_state kube_state_of(struct slice value);

#endif
