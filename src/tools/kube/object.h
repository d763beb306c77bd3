/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes a stored Kubernetes object into a tree of JSON values, and prints it as kubectl does.
 *
 * Nodes live in the caller's arena, and may point into the decoded value. Any input is safe.
 *
 * Thread: any. Source: "Kubernetes API Concepts", section "Kubernetes Protobuf encoding".
 */
#ifndef KUBE_OBJECT_H
#define KUBE_OBJECT_H

#include "base/arena.h"
#include "base/json.h"

struct kube_node {
    enum json_kind kind;
    struct slice name;                     /* in an object */
    struct slice text;                     /* of a scalar; valid UTF-8, without quotes or escapes */
    struct kube_node *first, *last, *next; /* the children, and the next sibling */
};

/* Decodes `value`. A field that the schema lacks is named by its number. If `revision` is not 0, it
 * becomes metadata.resourceVersion. A value that is no Kubernetes object becomes a string, in Go's
 * quotes unless it is UTF-8.
 * Returns NULL, with the reason in *out_problem, if the object is encrypted, malformed or too large. */
struct kube_node *kube_decode(struct arena *a, struct slice value, int64_t revision,
                              const char **out_problem);

/* Returns the node at a path such as "metadata.uid", or NULL. `n` may be NULL. */
struct kube_node *kube_find(struct kube_node *n, const char *path);
/* Returns the text at `path`, or an empty slice. */
struct slice kube_text(struct kube_node *n, const char *path);
/* Returns the first child of the node at `path`, or NULL. */
struct kube_node *kube_first(struct kube_node *n, const char *path);

/* What to print although it is normally hidden. */
struct kube_shown {
    bool secrets;
    bool managed_fields;
};

/* Removes the managed fields, and replaces a Secret's data, in two versions of an object. Data that
 * differs from `before` is marked as changed. Either version may be NULL. */
void kube_hide(struct kube_node *before, struct kube_node *after, struct kube_shown shown);
/* Appends a YAML document with sorted keys. */
void kube_print_yaml(const struct kube_node *n, struct buf *out);
/* Appends JSON without line breaks. */
void kube_print_json(const struct kube_node *n, struct buf *out);
/* Appends the lines of YAML that differ, after "- " or "+ ", and the lines that enclose them, after
 * two spaces. Either version may be NULL. Appends nothing if they are equal. */
void kube_print_diff(const struct kube_node *before, const struct kube_node *after,
                     struct buf *out);

#endif
