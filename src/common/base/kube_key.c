/* SPDX-License-Identifier: Apache-2.0 */
#include "base/kube_key.h"

/* Removes the first component and its slash. Returns an empty slice if there is no slash. */
static struct slice component_take(struct slice *rest)
{
    const uint8_t *slash = rest->len > 0 ? memchr(rest->data, '/', rest->len) : NULL;
    struct slice first = slice_make(rest->data, slash == NULL ? 0 : (size_t)(slash - rest->data));
    *rest = slice_skip(*rest, slash == NULL ? 0 : first.len + 1);
    return first;
}

struct kube_key kube_key_parse(struct slice root, struct slice key)
{
    struct kube_key k = {.name =
                             slice_has_prefix(key, root) ? slice_skip(key, root.len) : SLICE_NULL};
    k.resource = component_take(&k.name);
    if (slice_contains_cstr(k.resource, ".") || slice_equal_cstr(k.resource, "services")) {
        size_t plural = component_take(&k.name).len;
        k.resource.len += plural > 0 ? plural + 1 : 0;
    }
    k.ns = component_take(&k.name);
    return k.resource.len > 0 && k.name.len > 0 ? k : (struct kube_key){0};
}
