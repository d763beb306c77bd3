/* SPDX-License-Identifier: Apache-2.0
 *
 * client/dial_tls: TLS towards a cluster as etcd's client decides about it: the scheme of the first
 * endpoint for all of them, files and switches where it says nothing.
 *
 * Ownership   struct client_tls is the caller's and outlives every client that got its factory.
 * Thread      the loop of env.
 * Failure     ERR_* with the text of etcd's client appended to *error.
 * See         cli.md 2.7.
 */
#ifndef CLIENT_DIAL_TLS_H
#define CLIENT_DIAL_TLS_H

#include "env/env.h"
#include "net/tls_profile.h"

/* Zeroed: not open. */
struct client_tls {
    struct tls_context *context;
    struct net_tls_profile profile;
};

struct client_tls_options {
    struct slice endpoint; /* the first one, as users write it */
    const char *cert;      /* "" = none */
    const char *key;
    const char *ca;
    const char *server_name; /* in the certificates; "" = the host that is dialled */
    bool skips_verify;
    bool is_insecure; /* no TLS unless a file or an endpoint asks for it */
};

/* *out is NULL when plain text is spoken.  Files, if any is given, are read in both cases: a bad
 * one is told at once.  What is open already stays. */
MUST_USE int client_tls_open(struct client_tls *t, struct env *env,
                             const struct client_tls_options *o, const struct net_tls_factory **out,
                             struct buf *error);
void client_tls_close(struct client_tls *t);

#endif
