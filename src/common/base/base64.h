/* SPDX-License-Identifier: Apache-2.0
 *
 * base/base64: as Go's encoding/base64 writes and reads it.
 *
 * Failure     ERR_MALFORMED; out is as long as before then, and *out_bad_at (may be NULL) is the
 *             number in Go's "illegal base64 data at input byte N".
 * Thread      any.
 * See         test/unit/base/encoding_test.c.
 */
#ifndef BASE_BASE64_H
#define BASE_BASE64_H

#include "base/buf.h"

enum base64_form {
    BASE64_STD = 0,      /* '+', '/' and padding */
    BASE64_URL = 1,      /* '-' and '_' instead */
    BASE64_RAW = 2,      /* no padding */
    BASE64_ONE_LINE = 4, /* taken: line ends are refused, which Go skips wherever they stand */
};

/* form: flags of enum base64_form. */
void base64_encode(struct buf *out, struct slice s, unsigned form);
/* Bits behind the last byte need not be 0, as in Go. */
MUST_USE int base64_decode(struct buf *out, struct slice s, unsigned form, size_t *out_bad_at);

#endif
