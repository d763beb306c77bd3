/* SPDX-License-Identifier: Apache-2.0
 *
 * Interprets the HTTP responses of an etcd member for doctor's migration checks. It does no I/O.
 *
 * Thread: any. Tests: test/interop/doctor_migration_test.py, test/fuzz/ctl_doctor_etcd_fuzz.c.
 */
#ifndef CTL_DOCTOR_DOCTOR_ETCD_H
#define CTL_DOCTOR_DOCTOR_ETCD_H

#include <stdbool.h>

#include "base/buf.h"

/* Checks the command line in a response of /debug/vars with the server's own flag parser, and
 * appends the names of the flags that it rejects to `out`, separated by commas. Values are never
 * appended, because they may be secrets.
 *
 * Returns ERR_MALFORMED, and appends nothing, unless `vars` is a JSON object with a command line.
 * Source: the variable "cmdline" of Go's package expvar. */
MUST_USE int doctor_etcd_rejected_flags(struct slice vars, struct buf *out);

/* Returns true if a response of GET /v2/keys/ lists a key or directory. Returns false for any other
 * input. Source: etcd 3.5's v2 API, {"node":{"nodes":[...]}}. */
bool doctor_etcd_lists_v2_keys(struct slice response);

#endif
