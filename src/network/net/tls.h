/* SPDX-License-Identifier: Apache-2.0
 *
 * net/tls: the seam between a connection and a TLS implementation: bytes in, bytes out, no sockets.
 *
 * src/network/tls (or what wraps it) fills struct net_tls_ops; the connection feeds it what came
 * from the socket and writes what it gives.  One struct net_tls per connection.
 *
 * Ownership   net_tls is created by the factory for one connection and destroyed by it.
 * Thread      net.
 * Failure     a negative return ends the connection after `out` (an alert) was written.
 * See         tls_profile.h: the seam filled by src/network/tls.
 */
#ifndef NET_TLS_H
#define NET_TLS_H

#include "base/buf.h"

struct net_tls;

struct net_tls_ops {
    /* Takes ciphertext; appends plaintext to in and what must be sent to out.  ERR_END: the other
     * side has closed in order; what is in `in` came before. */
    int (*feed)(struct net_tls *t, struct slice bytes, struct buf *in, struct buf *out);
    /* Encrypts; appends to out.  Only after is_ready. */
    int (*encrypt)(struct net_tls *t, const struct slice *parts, size_t count, struct buf *out);
    /* close_notify, best effort. */
    void (*shutdown)(struct net_tls *t, struct buf *out);
    bool (*is_ready)(const struct net_tls *t);
    /* "h2", "http/1.1" or "" when nothing was selected; after is_ready. */
    const char *(*alpn)(const struct net_tls *t);
    /* Common name of the verified peer certificate or "". */
    const char *(*peer_common_name)(const struct net_tls *t);
    /* The other side has shown a certificate, and it was verified.  NULL: never. */
    bool (*is_verified)(const struct net_tls *t);
    /* See net_http_peer_may_be_client and net_http_peer_is_valid_for.  Required with is_verified. */
    bool (*may_be_client)(const struct net_tls *t);
    bool (*is_valid_for)(const struct net_tls *t, const char *address);
    /* When the certificate ends that the other side has shown, in seconds since the epoch; 0: none.
     * NULL: never. */
    int64_t (*peer_cert_expiry_s)(const struct net_tls *t);
    /* Why the last call failed, for the log. */
    const char *(*error_text)(const struct net_tls *t);
    /* Accepted side: the handshake is given up, say so in the log. */
    void (*reject)(struct net_tls *t, const char *reason);
    /* Accepted side: the handshake is over but for a question that blocks: has host, an address,
     * one of names (NUL behind each)?  NULL: never. */
    bool (*needs_dns_check)(const struct net_tls *t, const char **host, struct buf *names);
    /* Yes: is_ready; the next feed goes on, also with no bytes.  No: failed. */
    void (*dns_check_done)(struct net_tls *t, bool is_match);
    void (*destroy)(struct net_tls *t);
};

struct net_tls {
    const struct net_tls_ops *ops;
};

/* Makes the TLS side of one new connection; peer is env_conn's peer_name.  For clients: appends the
 * ClientHello when first fed with no bytes. NULL refuses the connection. */
struct net_tls_factory {
    struct net_tls *(*create)(void *arg, const char *peer);
    void *arg;
};

#endif
