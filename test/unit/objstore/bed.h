/* SPDX-License-Identifier: Apache-2.0
 *
 * Test bed for object stores: a store on a simulated host, with synchronous wrappers for its
 * operations.
 */
#ifndef OBJSTORE_BED_H
#define OBJSTORE_BED_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "objstore/objstore.h"
#include "sim/world/disk.h"
#include "sim/world/sim.h"

struct bed {
    struct env *env;
    struct objstore *store;
    struct objstore_call call; /* result of the last operation */
    bool is_done;
    struct buf text; /* names from the last listing: "a b/ c ..." */
};

/* Creates a simulated host. The test must set `store`. */
struct bed *bed_create(void);
/* Closes the store and frees the bed. */
void bed_destroy(struct bed *b);

/* Writes an object. This and the next three functions wait for completion and return the
 * operation's error code. */
int bed_put(struct bed *b, const char *name, const char *content);
/* Reads an object into `call.bytes`. */
int bed_get(struct bed *b, const char *name);
/* Lists names into `call.names` and `text`. The arguments are those of objstore_list. */
int bed_list(struct bed *b, const char *dir, const char *after, bool directories);
/* Deletes an object. */
int bed_remove(struct bed *b, const char *name);
/* Waits for an operation that the test has started with `call`, and returns its error code. */
int bed_wait(struct bed *b);
/* Completion callback of `call`. */
void bed_on_done(struct objstore_call *c);

/* Runs the conformance checks that every store implementation must pass. The store must be empty,
 * and is left empty. */
void bed_check_store(struct bed *b);

#endif
