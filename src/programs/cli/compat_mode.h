/* SPDX-License-Identifier: Apache-2.0
 *
 * cli/compat_mode: who speaks.  The one place that decides it.
 *
 * Problem     Scripts know etcd's programs byte for byte: output, texts, exit statuses. People
 *             want to be told what is wrong and what to do about it.
 * Design      The name under which a program was started says whom it talks to: etcd, etcdctl and
 *             etcdutl are etcd's in all that they print and do; cairn, cairnctl and cairnutl speak
 *             to a person, and stay parseable in a pipe.
 * Thread      any.
 */
#ifndef CLI_COMPAT_MODE_H
#define CLI_COMPAT_MODE_H

#include <stdbool.h>

/* The program goes by one of etcd's names. */
bool compat_mode_is_etcd(int argc, char *const *argv);

#endif
