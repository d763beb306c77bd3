/* SPDX-License-Identifier: Apache-2.0
 *
 * server/audit_fields: what a request is about, for the audit log: keys, names and ids as JSON.
 *
 * Design      A table says which fields of a request may be told; a value or a password is in no
 *             row of it. Requests of KV are read by the decoders that the services use, and of a
 *             field that comes twice the last counts, as there: nobody can show one key here and
 *             change another.
 * Thread      any.   Limits  AUDIT_TEXT_BYTES a key or name.  The output is linear in the request.
 * See         test/unit/server/audit_fields_test.c, test/fuzz/audit_fields_fuzz.c
 */
#ifndef SERVER_AUDIT_FIELDS_H
#define SERVER_AUDIT_FIELDS_H

#include <stdbool.h>

#include "base/buf.h"

enum { AUDIT_TEXT_BYTES = 256 };

/* Appends `,"key":"/a"` and so on; true: the request is there to change something.  What no row
 * knows counts as a change.  service: "etcdserverpb.KV". */
bool audit_put_fields(struct buf *out, const char *service, const char *method, struct slice msg);

/* Appends a short replacement for `what`, an output of audit_put_fields: its size and, for a Txn, the number
 * of operations of each kind in all branches. */
void audit_put_summary(struct buf *out, struct slice fields);

/* `,"NAME":"TEXT"`: what is not printable ASCII becomes \xff, a backslash two; cut at
 * AUDIT_TEXT_BYTES, then "NAME_bytes" says how long it was. */
void audit_put(struct buf *out, const char *name, struct slice text);

#endif
