/* SPDX-License-Identifier: Apache-2.0
 *
 * The server's failpoint handler, configured in gofail's syntax.
 *
 *     terms  = term { "->" term }             the first term whose conditions hold runs
 *     term   = { int "*" | float "%" } action [ "(" value ")" ]
 *     action = "off" | "return" | "sleep" | "panic" | "print"
 *     value  = int | "text" | true | false | nothing
 *
 * sleep(100) is in milliseconds, and sleep("3s") takes a Go duration. panic exits immediately like
 * a crash, without flushing or closing anything. gofail's "break" (gdb) is rejected.
 *
 * Errors: ERR_NOT_FOUND for an unknown name, ERR_INVALID for invalid terms, and ERR_AGAIN if the
 * failpoint is not armed.
 *
 * Thread: any, but no other thread may reach a failpoint during create or destroy.
 * See docs/internals/failpoints.md; github.com/etcd-io/gofail, runtime/terms.go; test/unit/os.
 */
#ifndef OS_FAILPOINT_H
#define OS_FAILPOINT_H

#include <stdint.h>

#include "base/assert.h"
#include "base/buf.h"
#include "base/failpoint.h"
#include "base/slice.h"

enum {
    /* Terms per failpoint, conditions per term, and bytes of text per failpoint. */
    FAILPOINT_TERMS_MAX = 16,
    FAILPOINT_MODS_MAX = 4,
    FAILPOINT_TEXT_MAX = 4096,
    FAILPOINT_MESSAGES_MAX = 256, /* distinct "return" messages per process */
};

struct os_failpoints;
struct failpoint_terms;

/* Installs the process's handler (base/failpoint.h) with no failpoint armed. `seed` seeds the "%"
 * conditions. */
struct os_failpoints *os_failpoints_create(uint64_t seed);
/* Removes and frees the handler. */
void os_failpoints_destroy(struct os_failpoints *f);

/* Calls `fn` for each item of "name=terms;name=terms". A nonzero result stops the iteration and is
 * returned.
 *
 * The list is validated first. If an item is malformed, returns ERR_INVALID with that item in
 * *out_bad. */
MUST_USE int os_failpoints_each(struct slice text,
                                int (*fn)(void *arg, struct slice name, struct slice terms),
                                void *arg, struct slice *out_bad);
/* Arms a failpoint with a copy of `terms`, replacing any earlier terms. */
MUST_USE int os_failpoint_arm(struct os_failpoints *f, struct slice name, struct slice terms);
/* Returns what os_failpoint_arm would return, without arming anything. */
MUST_USE int os_failpoint_check(struct slice name, struct slice terms);
/* Disarms a failpoint. */
MUST_USE int os_failpoint_disarm(struct os_failpoints *f, struct slice name);
/* Appends the failpoint's terms to `out`, and sets *out_count to the number of times that one has
 * run. */
MUST_USE int os_failpoint_get(struct os_failpoints *f, struct slice name, struct buf *out,
                              uint64_t *out_count);

/* Returns gofail's message for an error of these functions. */
const char *os_failpoint_error_text(int err);

/* Parses terms (failpoint_terms.c). Returns NULL if they are invalid. Free the result with
 * mem_free. */
struct failpoint_terms *failpoint_terms_parse(struct slice text);

#endif
