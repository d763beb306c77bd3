/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers shared by the store implementations: tracking a call and building its result.
 *
 * A store embeds a struct objstore_pending in its per-call state. To complete a call, it detaches
 * the call, cleans up, and runs on_done last, because the callback may close the store.
 */
#ifndef OBJSTORE_INTERNAL_H
#define OBJSTORE_INTERNAL_H

#include "objstore/objstore.h"

struct objstore_pending {
    struct objstore_call *call; /* NULL: completed or canceled */
    struct env *env;
    struct env_timer timer;
    void (*on_timeout)(struct objstore_pending *p); /* the call is still attached */
};

/* Attaches the call and starts its timeout. */
void objstore_pending_begin(struct objstore_pending *p, struct env *env, struct objstore_call *c,
                            uint64_t timeout_ms, void (*on_timeout)(struct objstore_pending *p));
/* Stops the timeout and returns the call, or NULL if it was already detached. */
struct objstore_call *objstore_pending_detach(struct objstore_pending *p);

/* Moves the result from `from` to `c`. Drops the entries of a failed listing. */
void objstore_result_move(struct objstore_call *c, struct objstore_call *from);
/* Sets the error code and the formatted message. Returns `err`. */
PRINTF_LIKE(3, 4)
int objstore_result_fail(struct objstore_call *c, int err, const char *fmt, ...);
/* Appends an entry with a copy of `name`. If the listing is full, sets has_more and returns
 * false. */
bool objstore_result_add_entry(struct objstore_call *c, const char *name, uint64_t bytes);
/* Inserts an entry in name order, unless it is present. A full listing keeps the lowest names, and
 * has_more is set. */
void objstore_result_insert_entry(struct objstore_call *c, const char *name, uint64_t bytes);
/* Leaves the last of at least two entries to the next page, and sets has_more. */
void objstore_result_defer_last(struct objstore_call *c);

/* Returns an environment variable, or NULL if it is unset or empty. */
const char *objstore_getenv(const struct objstore_options *o, const char *name);

/* ---- file.c, s3.c ---- */

/* Opens a file:// store. `path` is the URL without the scheme. Errors are those of
 * objstore_open. */
MUST_USE int objstore_file_open(struct env *env, const char *path, struct objstore **out,
                                struct buf *error);

/* Opens an s3:// store. Errors are those of objstore_open. */
MUST_USE int objstore_s3_open(const struct objstore_options *o, struct objstore **out,
                              struct buf *error);

#endif
