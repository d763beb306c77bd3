/* SPDX-License-Identifier: Apache-2.0
 *
 * Base64 encoding and decoding, compatible with Go's encoding/base64.
 *
 * Thread: any. Tests: test/unit/base/encoding_test.c.
 */
#ifndef BASE_BASE64_H
#define BASE_BASE64_H

#include "base/buf.h"

enum base64_form {
    BASE64_STD = 0,      /* '+', '/' and padding */
    BASE64_URL = 1,      /* '-' and '_' instead */
    BASE64_RAW = 2,      /* no padding */
    BASE64_ONE_LINE = 4, /* when decoding, reject CR and LF; Go skips them anywhere */
};

/* Appends the encoding of `s` to `out`. `form` is a bitwise OR of enum base64_form values. */
void base64_encode(struct buf *out, struct slice s, unsigned form);
/* Appends the decoded bytes of `s` to `out`. As in Go, unused trailing bits need not be zero.
 *
 * Returns 0 or ERR_MALFORMED. On failure `out` keeps its length, and *out_bad_at (may be NULL) is
 * the N of Go's "illegal base64 data at input byte N". */
MUST_USE int base64_decode(struct buf *out, struct slice s, unsigned form, size_t *out_bad_at);

#endif
