/* SPDX-License-Identifier: Apache-2.0
 *
 * net/tls_profile: the TLS seam of tls.h filled by src/network/tls: one source a listener or kind
 * of dialling.
 *
 * Ownership   The source is the caller's and outlives everything that was given its factory; the
 *             context stays the caller's too (connections count it).
 * Thread      factory.create: any net thread; the source is read only.
 * Failure     A failed handshake of an accepted connection is one log line, as etcd's: "rejected
 *             connection on client endpoint" with remote-addr, server-name, names of the
 *             certificate and error.
 */
#ifndef NET_TLS_PROFILE_H
#define NET_TLS_PROFILE_H

#include <stdatomic.h>

#include "net/tls.h"
#include "tls/conn.h"

struct net_tls_profile {
    struct net_tls_factory factory; /* &source->factory goes to listeners and channels */
    struct tls_context *context;
    const char *alpn;    /* "h2", "http/1.1" or NULL */
    bool is_peer;        /* accepted connections: "peer endpoint" in the log */
    bool checks_address; /* accepted: etcd's check of the certificate's addresses */
    /* Peer listener: client certificates pass its context.  A reload changes it, on any thread. */
    atomic_bool admits_clients;
};

/* Sets factory; everything else is the caller's to fill. */
void net_tls_profile_init(struct net_tls_profile *s, struct tls_context *context);

#endif
