/* SPDX-License-Identifier: Apache-2.0 */
#include "base/assert.h"

#include <stdio.h>
#include <stdlib.h>

void ensure_failed(const char *expr, const char *file, int line)
{
    /* Use only stdio: the rest of the process state can no longer be trusted. */
    fprintf(stderr,
            "cairn: assertion failed: %s (%s:%d); the process exits and its data is kept. Please "
            "report this bug\n",
            expr, file, line);
    abort();
}
