/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers for the `struct buf *error` parameter, through which a function returns the text of a
 * failure (docs/style.md, "Errors"). Thread: any.
 */
#ifndef BASE_ERROR_TEXT_H
#define BASE_ERROR_TEXT_H

#include "base/buf.h"
#include "base/err.h"

/* Appends text formatted as by printf, unless `error` is NULL. Returns `err`, a negative ERR_*. */
PRINTF_LIKE(3, 4) COLD int error_append(struct buf *error, int err, const char *fmt, ...);
/* Returns the text in `error`, or err_text(err) if it is empty. Valid until `error` changes. */
const char *error_cstr(struct buf *error, int err);

#endif
