/* SPDX-License-Identifier: Apache-2.0
 *
 * Readable Kubernetes objects: `get --decode` and `backup log --diff`.
 *
 * Thread: main. Tests: test/e2e/commands/kube_decode_test.py.
 */
#ifndef CTL_DECODE_H
#define CTL_DECODE_H

#include "ctl/ctl.h"
#include "kube/object.h"

/* Prints the values of a Range as YAML or JSON, after their keys if `has_keys` is set. Returns the
 * exit status, which is 1 if a value cannot be decoded; the others are still printed. */
MUST_USE int ctl_print_decoded(struct ctl *c, const struct wire_range_resp *resp, bool has_keys);
/* Appends the difference between two values, or the reason why there is none to show. A value
 * whose `data` is NULL does not exist. */
void ctl_diff_values(struct slice before, struct slice after, struct kube_shown shown,
                     struct buf *out);
/* Returns what --show-secrets and --show-managed-fields ask for. */
struct kube_shown ctl_shown_fields(struct ctl *c);

#endif
