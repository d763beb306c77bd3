/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements the interface of tls.h with src/network/tls. There is one profile per listener or kind
 * of outgoing connection.
 *
 * A failed handshake on an accepted connection logs one line, as in etcd: "rejected connection on
 * client endpoint", with remote-addr, server-name, the certificate's names and the error.
 *
 * Ownership: the caller owns the profile and its context. The profile must outlive all users of its
 * factory. Each connection takes its own reference to the context.
 * Thread: factory.create only reads the profile and may run on any event loop.
 */
#ifndef NET_TLS_PROFILE_H
#define NET_TLS_PROFILE_H

#include <stdatomic.h>

#include "net/tls.h"
#include "tls/conn.h"

struct net_tls_profile {
    struct net_tls_factory factory; /* pass its address to listeners and channels */
    struct tls_context *context;
    const char *alpn; /* "h2", "http/1.1" or NULL */
    bool is_peer;     /* server: logged as "peer endpoint" */
    /* server: the certificate must match the remote address, as in etcd */
    bool checks_address;
    void (*on_expired)(
        const char *address); /* server: a certificate was rejected as expired; may be NULL */
    /* Peer listener: true if it also accepts the certificates of clients, so a verified certificate
     * does not prove that the sender is a member. A reload may change this from any thread. */
    atomic_bool admits_clients;
};

/* Zeroes the profile and sets its factory and context. The caller then sets the other fields. The
 * profile must not move. */
void net_tls_profile_init(struct net_tls_profile *s, struct tls_context *context);

#endif
