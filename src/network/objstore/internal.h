/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/internal: what the stores of this folder share: a call from its verb to its answer.
 *
 * A store puts a struct objstore_pending into whatever it keeps for a call.  The answer is detached
 * first, then the store cleans up, and on_done is the last thing it does: the store may be gone
 * when it returns.
 */
#ifndef OBJSTORE_INTERNAL_H
#define OBJSTORE_INTERNAL_H

#include "objstore/objstore.h"

struct objstore_pending {
    struct objstore_call *call; /* NULL: answered or cancelled */
    struct env *env;
    struct env_timer timer;
    void (*on_timeout)(struct objstore_pending *p); /* the time is up; the call is still there */
};

void objstore_pending_begin(struct objstore_pending *p, struct env *env, struct objstore_call *c,
                            uint64_t timeout_ms, void (*on_timeout)(struct objstore_pending *p));
/* The call is the caller's again; NULL if it was before. */
struct objstore_call *objstore_pending_detach(struct objstore_pending *p);

/* Moves the answer that was gathered in `from` to c. */
void objstore_result_move(struct objstore_call *c, struct objstore_call *from);
/* err and why; returns err. */
PRINTF_LIKE(3, 4)
int objstore_result_fail(struct objstore_call *c, int err, const char *fmt, ...);
/* One name more, copied; false: the answer is full, and is_more. */
bool objstore_result_add_entry(struct objstore_call *c, const char *name, uint64_t bytes);

/* Of o->variable; NULL: not set, or empty. */
const char *objstore_getenv(const struct objstore_options *o, const char *name);

/* ---- file.c, s3.c ---- */

/* path: what stands behind "file://"; ERR_INVALID and *why. */
MUST_USE int objstore_file_open(struct env *env, const char *path, struct objstore **out,
                                struct buf *error);

/* o->url begins with "s3://"; the same. */
MUST_USE int objstore_s3_open(const struct objstore_options *o, struct objstore **out,
                              struct buf *error);

#endif
