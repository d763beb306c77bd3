/* SPDX-License-Identifier: Apache-2.0
 *
 * Extracts the key from the first bytes of a request, and maps a key to its group.
 *
 * The input is untrusted and may be arbitrary. Results point into it.
 *
 * Thread: any. See test/unit/usage, test/fuzz/usage_key_fuzz.c.
 */
#ifndef USAGE_KEY_H
#define USAGE_KEY_H

#include "base/slice.h"

enum { USAGE_GROUP_MAX = 64 };

enum usage_form {
    USAGE_FORM_NONE, /* no key */
    USAGE_FORM_KEY,  /* field 1: Put, Range, DeleteRange */
    USAGE_FORM_TXN,  /* the key of the first comparison, or else of the first operation */
};

/* Returns the key in `head`, the start of a protobuf request. The key is truncated if `head` ends
 * inside it. Returns an empty slice if there is none. */
struct slice usage_key(enum usage_form form, struct slice head);

/* Returns the prefix that `key` shares with similar keys, at most USAGE_GROUP_MAX bytes:
 * "/registry/pods/" for "/registry/pods/default/web-1", "job:" for "job:17", "key" for "key0017". A
 * second component with a digit near its start is taken for an ID and left out.
 *
 * `*out_is_complete` is set if every key with this prefix belongs to the same group. */
struct slice usage_group(struct slice key, bool *out_is_complete);

#endif
