/* SPDX-License-Identifier: Apache-2.0
 *
 * Failpoints: named code locations where a test can inject a crash, a delay or an error.
 *
 * They let a test crash a member exactly between two steps. etcd's fault injection tools request
 * them by name (github.com/etcd-io/gofail).
 *
 * failpoint.def lists the names. While no handler is installed, a failpoint costs one relaxed
 * atomic load. The handler decides what happens: os/failpoint.h provides the server's, and the
 * simulator has its own. It is global to the process, because code deep inside a module has no
 * context that could carry it.
 *
 * Thread: any. The handler runs on the thread that reached the failpoint.
 * See docs/internals/failpoints.md and test/unit/os/failpoint_test.c.
 */
#ifndef BASE_FAILPOINT_H
#define BASE_FAILPOINT_H

#include <stdatomic.h>
#include <stdbool.h>

enum failpoint {
#define FAILPOINT_DEF(name) FAILPOINT_##name,
#include "base/failpoint.def"
#undef FAILPOINT_DEF
    FAILPOINT_COUNT,
};

/* Called at each failpoint. It may sleep or terminate the process. Returning true (gofail's
 * "return") makes the call site fail, and *out_text is then the error message, which must stay
 * valid until the process exits. */
typedef bool failpoint_handler(void *arg, enum failpoint id, const char **out_text);

/* true while a handler is installed; read by the macros */
extern atomic_bool failpoint_is_armed;

/* Calls the handler and returns its result. Use the macros below instead. */
bool failpoint_hit(enum failpoint id);

/* Evaluates to true if the call site must fail. */
#define FAILPOINT_FIRES(name)                                                                      \
    (__builtin_expect(atomic_load_explicit(&failpoint_is_armed, memory_order_relaxed), 0) &&       \
     failpoint_hit(FAILPOINT_##name))
/* Evaluates to 0 or ERR_FAILPOINT. The test supplies the error's text. */
#define FAILPOINT_ERR(name) (FAILPOINT_FIRES(name) ? ERR_FAILPOINT : 0)
/* A failpoint that can only crash or delay. */
#define FAILPOINT(name) ((void)FAILPOINT_FIRES(name))

/* Returns the name as written in failpoint.def. */
const char *failpoint_name(enum failpoint id);
/* Returns the error message of the failpoint that fired last. */
const char *failpoint_last_message(void);
/* Installs the handler, or removes it if NULL. No other thread may reach a failpoint during the
 * call. */
void failpoint_install(failpoint_handler *handler, void *arg);

#endif
