/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a client uses TLS, and loads its certificates.
 *
 * As in etcd's client, the scheme of the first endpoint applies to all endpoints. If it has no
 * scheme, the TLS options decide.
 *
 * Thread: the event loop of `env`. See cli.md 2.7.
 */
#ifndef CLIENT_DIAL_TLS_H
#define CLIENT_DIAL_TLS_H

#include "env/env.h"
#include "net/tls_profile.h"

/* Owned by the caller and initially zeroed. Must outlive every client that uses its factory. */
struct client_tls {
    struct tls_context *context;
    struct net_tls_profile profile;
};

struct client_tls_options {
    struct slice endpoint; /* the first endpoint, in the syntax of endpoint.h */
    const char *cert;      /* file paths; "" for none */
    const char *key;
    const char *ca;
    /* name expected in the server's certificate; "" for the dialed host */
    const char *server_name;
    bool skips_verify;
    bool is_insecure; /* use plain text unless another option or the endpoint requires TLS */
};

/* Sets *out to the factory for client_conf.tls, or to NULL for plain text. Files that are given are
 * loaded in both cases, so an invalid one fails immediately. An already open `t` is reused.
 *
 * On failure returns an ERR_* code and appends the text of etcd's client to `error`. */
MUST_USE int client_tls_open(struct client_tls *t, struct env *env,
                             const struct client_tls_options *o, const struct net_tls_factory **out,
                             struct buf *error);
/* Releases the TLS context, if there is one. */
void client_tls_close(struct client_tls *t);

#endif
