/* SPDX-License-Identifier: Apache-2.0 */
#include "base/error_text.h"

int error_append(struct buf *error, int err, const char *fmt, ...)
{
    ensure(err < 0);
    if (error != NULL) {
        va_list ap;
        va_start(ap, fmt);
        buf_vprintf(error, fmt, ap);
        va_end(ap);
    }
    return err;
}

const char *error_cstr(struct buf *error, int err)
{
    return error->len > 0 ? buf_cstr(error) : err_text(err);
}
