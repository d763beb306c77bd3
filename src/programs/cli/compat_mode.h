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

/* Returns true if the base name of argv[0] starts with "etcd". Thread: any. */
bool compat_mode_is_etcd(int argc, char *const *argv);

#endif
