/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/private: what the stores of this folder share: a call from its verb to its answer.
 *
 * A store puts a struct object_pending into whatever it keeps for a call.  The answer is detached
 * first, then the store cleans up, and on_done is the last thing it does: the store may be gone
 * when it returns.
 */
#ifndef OBJSTORE_PRIVATE_H
#define OBJSTORE_PRIVATE_H

#include "objstore/objstore.h"

struct object_pending {
    struct object_call *call; /* NULL: answered or cancelled */
    struct env *env;
    struct env_timer timer;
    void (*on_late)(struct object_pending *p); /* the time is up; the call is still there */
};

void object_pending_begin(struct object_pending *p, struct env *env, struct object_call *c,
                          uint64_t timeout_ms, void (*on_late)(struct object_pending *p));
/* The call is the caller's again; NULL if it was before. */
struct object_call *object_pending_detach(struct object_pending *p);

/* Moves the answer that was gathered in `from` to c. */
void object_answer_move(struct object_call *c, struct object_call *from);
/* err and why; returns err. */
PRINTF_LIKE(3, 4)
int object_answer_fail(struct object_call *c, int err, const char *fmt, ...);
/* One name more, copied; false: the answer is full, and is_more. */
bool object_answer_name(struct object_call *c, const char *name, uint64_t bytes);

/* Of o->variable; NULL: not set, or empty. */
const char *object_variable(const struct object_options *o, const char *name);

/* ---- file.c, s3.c ---- */

/* path: what stands behind "file://"; ERR_INVALID and *why. */
MUST_USE int object_file_open(struct env *env, const char *path, struct object_store **out,
                              struct buf *why);

/* o->url begins with "s3://"; the same. */
MUST_USE int object_s3_open(const struct object_options *o, struct object_store **out,
                            struct buf *why);

#endif
