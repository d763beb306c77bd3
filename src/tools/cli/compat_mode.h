/* SPDX-License-Identifier: Apache-2.0
 *
 * Selects etcd compatibility mode from the name under which the program was started.
 *
 * Scripts depend on the exact output and exit codes of etcd's programs. As etcd, etcdctl or
 * etcdutl, a program reproduces them. As cairn, cairnctl or cairnutl, it explains errors and
 * suggests fixes, and its output stays parseable in a pipe.
 */
#ifndef CLI_COMPAT_MODE_H
#define CLI_COMPAT_MODE_H

#include <stdbool.h>

#include "base/buf.h"
#include "schema/compat_version.h"

/* Returns true if the base name of argv[0] starts with "etcd". Thread: any. */
bool compat_mode_is_etcd(int argc, char *const *argv);

/* Reads the pinned compatibility version from CAIRN_COMPATIBILITY_VERSION. `lookup` returns a
 * variable's value or NULL. *out is NULL if it is not
 * set. Returns ERR_INVALID, with a message in `error`, for an invalid or empty value.
 * Thread: any. */
MUST_USE int compat_mode_pin(const char *(*lookup)(const char *name),
                             const struct compat_rules **out, struct buf *error);

/* Appends the output of `etcdctl version` or `etcdutl version`, which shows the pinned version if
 * there is one. Arguments and errors are those of compat_mode_pin. Thread: any. */
MUST_USE int compat_mode_version(const char *program, bool is_etcd,
                                 const char *(*lookup)(const char *name), struct buf *out,
                                 struct buf *error);

#endif
