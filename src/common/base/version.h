/* SPDX-License-Identifier: Apache-2.0
 *
 * Version strings that the programs report.
 *
 * Where tools expect etcd's version, VERSION_ETCD comes first and Cairn's own version follows it.
 */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

#define VERSION_CAIRN "0.3.0"
#define VERSION_ETCD "3.7.1"
#define VERSION_API "3.7"
#define VERSION_GIT_SHA "Not provided (Cairn " VERSION_CAIRN ")"
#define VERSION_GO "none (C17)"
#if defined(__aarch64__)
#define VERSION_ARCH "arm64"
#else
#define VERSION_ARCH "amd64"
#endif

#endif
