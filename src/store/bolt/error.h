/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/error: the sentence that goes with ERR_CORRUPT.
 *
 * Validation returns a code and fills a struct why; the pager adds path, page and offset.
 */
#ifndef BOLT_ERROR_H
#define BOLT_ERROR_H

#include "base/err.h"

enum { BOLT_ERROR_DETAIL_BYTES = 160 };

struct bolt_error {
    char text[BOLT_ERROR_DETAIL_BYTES];
};

/* Fills why (cut to fit) and returns ERR_CORRUPT. */
PRINTF_LIKE(2, 3) COLD int bolt_error_set(struct bolt_error *detail, const char *fmt, ...);

#endif
