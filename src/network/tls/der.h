/* SPDX-License-Identifier: Apache-2.0
 *
 * A minimal, strict DER reader. It accepts only definite lengths in their shortest form.
 *
 * The cursor is a slice that advances with each read. After a failed read, parsing should stop.
 * Certificates are parsed by OpenSSL; the only user is backup/repository/cms.c.
 *
 * Thread: any.
 */
#ifndef TLS_DER_H
#define TLS_DER_H

#include "base/err.h"
#include "base/slice.h"

enum {
    DER_INTEGER = 0x02,
    DER_OCTETS = 0x04,
    DER_OID = 0x06,
    DER_SEQUENCE = 0x30,
    DER_SET = 0x31,
    DER_CONTEXT = 0x80,
    DER_CONSTRUCTED = 0x20,
};

/* Reads one element with this tag and points *out at its contents. Returns false, leaving the
 * cursor unchanged, for another tag or malformed input. */
MUST_USE bool der_read(struct slice *cursor, uint8_t tag, struct slice *out);
/* Reads a non-negative integer that fits in 63 bits. */
MUST_USE bool der_number(struct slice *cursor, int64_t *out);
/* Reads an object identifier.  out borrows its encoded contents. */
MUST_USE bool der_oid(struct slice *cursor, struct slice *out);

#endif
