/* SPDX-License-Identifier: Apache-2.0
 *
 * Blocking-style waiting on an event loop.
 *
 * Tools and member startup run long sequences of asynchronous steps, such as reading a backup
 * repository, while nothing else needs the loop. Instead of chaining callbacks, they start a step
 * and call `run`, which handles events until a callback calls `stop`.
 *
 * os_wait() provides the production implementation. The simulator's version also runs the rest of
 * the simulation meanwhile.
 *
 * Thread: the loop's own. Do not call `run` or `pause` from an event callback.
 */
#ifndef ENV_WAIT_H
#define ENV_WAIT_H

#include <stdint.h>

struct env_wait {
    /* Handles events until `stop` is called. May return early, so the caller must recheck its
     * condition. */
    void (*run)(void *arg);
    void (*stop)(void *arg); /* called from an event callback */
    /* Handles events for `ms` milliseconds. If NULL, the caller does not pause. */
    void (*pause)(void *arg, uint64_t ms);
    void *arg;
};

#endif
