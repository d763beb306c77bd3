/* SPDX-License-Identifier: Apache-2.0
 *
 * The cause of an ERR_CORRUPT, as text. Validation fills it in, and the pager adds the path, page
 * and offset.
 */
#ifndef BOLT_ERROR_H
#define BOLT_ERROR_H

#include "base/err.h"

enum { BOLT_ERROR_DETAIL_BYTES = 160 };

struct bolt_error {
    char text[BOLT_ERROR_DETAIL_BYTES];
};

/* Formats the cause into `detail`, truncating it if necessary, and returns ERR_CORRUPT. */
PRINTF_LIKE(2, 3) COLD int bolt_error_set(struct bolt_error *detail, const char *fmt, ...);

#endif
