/* SPDX-License-Identifier: Apache-2.0
 *
 * Version strings that the programs report.
 *
 * Under etcd's program names, the version is VERSION_ETCD. cairnctl and cairnutl report
 * VERSION_CAIRN instead. `cairn --version` prints both, VERSION_ETCD first. A pinned
 * compatibility version (schema/compat_pin.h) replaces VERSION_ETCD.
 */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

#define VERSION_CAIRN "0.5.0"
#define VERSION_ETCD "3.7.1"
#define VERSION_GIT_SHA "Not provided (Cairn " VERSION_CAIRN ")"
#define VERSION_GO "none (C17)"
#if defined(__aarch64__)
#define VERSION_ARCH "arm64"
#else
#define VERSION_ARCH "amd64"
#endif

#endif
