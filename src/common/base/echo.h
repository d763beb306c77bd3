/* SPDX-License-Identifier: Apache-2.0
 *
 * Limits the remote input that an error message or a log line repeats. Escaping multiplies its
 * size, so unlimited input would let a client amplify memory use and CPU time.
 */
#ifndef BASE_ECHO_H
#define BASE_ECHO_H

#include "base/limits.h"
#include "base/slice.h"

/* Returns the first LIMIT_ECHO_BYTES of `input`, which it borrows. The result can end inside a
 * UTF-8 sequence, so the caller must escape it like any other input. */
static inline struct slice echo_truncate(struct slice input)
{
    input.len = input.len < LIMIT_ECHO_BYTES ? input.len : LIMIT_ECHO_BYTES;
    return input;
}

#endif
