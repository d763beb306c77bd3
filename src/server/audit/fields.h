/* SPDX-License-Identifier: Apache-2.0
 *
 * Extracts the keys, names and IDs of a request as JSON fields for the audit log.
 *
 * An allowlist determines which fields are recorded, so values and passwords never are. KV requests
 * are parsed by the decoders that the services use. As there, the last occurrence of a repeated
 * field wins, so a client cannot log one key and change another.
 *
 * Keys and names are truncated to AUDIT_TEXT_BYTES, and the output is linear in the size of the
 * request.
 *
 * Thread: any. See test/unit/audit/fields_test.c, test/fuzz/audit_fields_fuzz.c.
 */
#ifndef AUDIT_FIELDS_H
#define AUDIT_FIELDS_H

#include <stdbool.h>

#include "base/buf.h"

enum { AUDIT_TEXT_BYTES = 256 };

/* Appends the fields of the request `msg`, such as `,"key":"/a"`. `service` is a full name such as
 * "etcdserverpb.KV". Returns true if the request is a write. Methods of an unknown service count
 * as writes. An unknown method of a known service gets that service's default, which may be a read
 * (Lease and Maintenance, for example). */
bool audit_put_fields(struct buf *out, const char *service, const char *method, struct slice msg);

/* Appends a short replacement for `fields`, an output of audit_put_fields: its size and, for a Txn,
 * the number of operations of each kind in all branches. */
void audit_put_summary(struct buf *out, struct slice fields);

/* Appends `,"NAME":"TEXT"`. Bytes outside printable ASCII become \xff escapes, and a backslash
 * is doubled. Text over AUDIT_TEXT_BYTES is truncated, and a field "NAME_bytes" gives its full
 * length. */
void audit_put(struct buf *out, const char *name, struct slice text);

#endif
