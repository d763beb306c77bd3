/* SPDX-License-Identifier: Apache-2.0
 *
 * test/unit/objstore/bed: a store on a simulated host, asked one question after the other.
 */
#ifndef OBJSTORE_BED_H
#define OBJSTORE_BED_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "objstore/objstore.h"
#include "sim/disk.h"
#include "sim/sim.h"

struct bed {
    struct env *env;
    struct objstore *store;
    struct objstore_call call; /* the answer of the last question */
    bool is_done;
    struct buf text; /* names of the last list: "a b/ c ..." */
};

/* The store is the test's to set. */
struct bed *bed_create(void);
void bed_destroy(struct bed *b);

/* These wait for the answer and return its err. */
int bed_put(struct bed *b, const char *name, const char *content);
int bed_get(struct bed *b, const char *name); /* call.bytes */
int bed_list(struct bed *b, const char *dir, const char *after, bool directories);
int bed_remove(struct bed *b, const char *name);
/* Until the answer of a question that the test has begun with this call and on_done. */
int bed_wait(struct bed *b);
void bed_on_done(struct objstore_call *c);

/* What every store must do, whatever it is made of; it is empty before and behind. */
void bed_check_store(struct bed *b);

#endif
