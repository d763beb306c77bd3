/* SPDX-License-Identifier: Apache-2.0
 *
 * usage/key: which key a request is about, by its first bytes, and the group that a key belongs to.
 *
 * Thread      any.  Bytes are a client's: anything may stand there.
 * See         test/unit/usage, test/fuzz/usage_key_fuzz.c
 */
#ifndef USAGE_KEY_H
#define USAGE_KEY_H

#include "base/slice.h"

enum { USAGE_GROUP_MAX = 64 };

enum usage_form {
    USAGE_FORM_NONE, /* no key */
    USAGE_FORM_KEY,  /* field 1: Put, Range, DeleteRange */
    USAGE_FORM_TXN,  /* that of the first comparison, or else of the first operation */
};

/* head: of the message, perhaps not all of it: then the key may be cut.  Empty: none was found. */
struct slice usage_key(enum usage_form form, struct slice head);

/* What a key has in common with its kind: "/registry/pods/" of "/registry/pods/default/web-1",
 * "job:" of "job:17", "key" of "key0017".  A part with digits at its begin is somebody's number, and
 * no kind.  *out_is_whole: all keys that begin with it belong to it. */
struct slice usage_group(struct slice key, bool *out_is_complete);

#endif
