/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses JSON strings and integers as Go does: strictly like protojson (etcd 3.6 and later), or
 * leniently like encoding/json (etcd 3.5).
 *
 * Thread: any. Tests: test/unit/httpapi/json_text_test.c.
 */
#ifndef HTTPAPI_JSON_TEXT_H
#define HTTPAPI_JSON_TEXT_H

#include "base/buf.h"

/* Appends the unescaped contents of a string to `out`, like protojson.
 *
 * raw   the string with its quotes; must have passed json_scan.
 * rest  `raw` and all input after it, where protojson looks for the second surrogate.
 *
 * Returns false for invalid UTF-8 or an unpaired surrogate. It then appends Go's message, without a
 * position, to `error`, and sets *is_eof if the message is "unexpected EOF". */
MUST_USE bool json_unquote_strict(struct slice raw, struct slice rest, struct buf *out,
                                  struct buf *error, bool *is_eof);
/* Like json_unquote_strict, but replaces invalid UTF-8 and unpaired surrogates with U+FFFD. */
void json_unquote_lenient(struct slice raw, struct buf *out);

/* Returns the length of the number at the start of `s` by protojson's rules, or 0 if there is
 * none. */
size_t json_number_length(struct slice s);
/* Parses a number in any notation, such as 1.5e1, as a signed integer of `bits` bits. Returns false
 * if it is not an integer or is out of range. */
MUST_USE bool json_number_int(struct slice number, int bits, int64_t *out);
/* Like json_number_int, for unsigned integers. */
MUST_USE bool json_number_uint(struct slice number, int bits, uint64_t *out);

#endif
