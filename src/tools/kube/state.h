/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects whether a value is a Kubernetes object that is being deleted.
 *
 * Kubernetes empties a namespace first and deletes it last, so the namespace is already empty at
 * the revision before its deletion. A user who undoes the deletion wants the state before `kubectl
 * delete`. From that moment on, the object has a deletionTimestamp. kube-apiserver stores values in
 * three forms:
 *
 *     "k8s\0" Unknown{2: object{1: metadata{9: deletionTimestamp}}}    protobuf
 *     {"metadata":{"deletionTimestamp":"2026-..."}}                    JSON
 *     k8s:enc:...                                                      encrypted
 *
 * Thread: any.
 * See test/unit/kube/state_test.c, test/fuzz/kube_fuzz.c.
 */
#ifndef KUBE_STATE_H
#define KUBE_STATE_H

#include "base/buf.h"

#define KUBE_PROTOBUF_MAGIC "k8s\0"

enum kube_state {
    KUBE_OTHER,       /* not a Kubernetes object */
    KUBE_LIVE,        /* an object without a deletionTimestamp */
    KUBE_TERMINATING, /* an object with a deletionTimestamp */
    KUBE_ENCRYPTED,   /* encrypted at rest by kube-apiserver */
    KUBE_CBOR,        /* a custom resource in an encoding that this module cannot read */
};

/* Classifies a stored value. Any input is safe; what cannot be parsed is KUBE_OTHER. */
enum kube_state kube_state_of(struct slice value);
/* Appends what kube-apiserver needs to read a value: "CBOR", or the provider and the name of the
 * encryption key, such as "k8s:enc:aescbc:v1:key1". Appends nothing for any other value. */
void kube_encoding_of(struct slice value, struct buf *out);
/* Returns true for the encodings that only kube-apiserver writes: its protobuf, and encrypted values. */
bool kube_is_native(struct slice value);

#endif
