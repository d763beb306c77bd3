/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates the self-signed certificate for --auto-tls and --peer-auto-tls, as etcd does.
 *
 * The files are <dir>/cert.pem (mode 0644) and <dir>/key.pem (mode 0600). The key is ECDSA P-521,
 * the organization is "etcd", and the hosts are subject alternative names. As in etcd, an existing
 * pair is kept even if it has expired. Remove the files to get a new one.
 *
 * Thread: any, at startup.
 * See cli.md 1.3; test/unit/tls/selfcert_test.c.
 */
#ifndef TLS_SELFCERT_H
#define TLS_SELFCERT_H

#include "env/env.h"

struct tls_selfcert_options {
    const char *dir;
    const char *const *hosts; /* listen addresses, such as "127.0.0.1:2379" */
    size_t host_count;
    unsigned years; /* validity period; must be positive */
    bool is_client; /* also valid for client authentication */
};

/* Creates and logs the pair unless both files exist. Returns 0 and the two paths, which the caller
 * frees, or an ERR_* with the reason appended to `error`. */
MUST_USE int tls_selfcert(struct env *env, const struct tls_selfcert_options *opts, char **out_cert,
                          char **out_key, struct buf *error);

#endif
