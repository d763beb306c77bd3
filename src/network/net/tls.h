/* SPDX-License-Identifier: Apache-2.0
 *
 * Abstract TLS interface for connections. It works on memory buffers and has no sockets.
 *
 * tls_profile.h implements it with src/network/tls. A factory creates one struct net_tls per
 * connection, and the connection destroys it. After a negative result, the connection writes `out`
 * (an alert) and closes.
 *
 * Thread: one at a time per object. A server runs handshake steps on the network thread.
 */
#ifndef NET_TLS_H
#define NET_TLS_H

#include "base/buf.h"
#include "base/strv.h"

struct net_tls;

struct net_tls_ops {
    /* Consumes ciphertext. Appends plaintext to `in` and bytes to send to `out`. ERR_END means that
     * the peer closed cleanly after the data in `in`. */
    int (*feed)(struct net_tls *t, struct slice bytes, struct buf *in, struct buf *out);
    /* Appends the encrypted parts to `out`. Requires is_ready. */
    int (*encrypt)(struct net_tls *t, const struct slice *parts, size_t count, struct buf *out);
    /* Appends close_notify to `out`, best effort. */
    void (*shutdown)(struct net_tls *t, struct buf *out);
    bool (*is_ready)(const struct net_tls *t);
    /* Returns "h2", "http/1.1", or "" if no protocol was selected. Requires is_ready. */
    const char *(*alpn)(const struct net_tls *t);
    /* Returns the common name of the verified peer certificate, or "". */
    const char *(*peer_common_name)(const struct net_tls *t);
    /* Returns whether the peer presented a certificate that was verified. NULL: always false. */
    bool (*is_verified)(const struct net_tls *t);
    /* See net_http_peer_may_be_client and net_http_peer_is_valid_for.  Required with is_verified. */
    bool (*may_be_client)(const struct net_tls *t);
    bool (*is_valid_for)(const struct net_tls *t, const char *address);
    /* Returns the expiry of the peer's certificate in Unix seconds, or 0 if there is none. May be
     * NULL. */
    int64_t (*peer_cert_expiry_s)(const struct net_tls *t);
    /* Returns why the last call failed, for the log. */
    const char *(*error_text)(const struct net_tls *t);
    /* Server only: logs that the handshake has failed or is abandoned, at most once. */
    void (*reject)(struct net_tls *t, const char *reason);
    /* Server only: returns true if the handshake only needs a reverse DNS check that the address
     * *host has one of `names`. May be NULL. */
    bool (*needs_dns_check)(const struct net_tls *t, const char **host, struct strv *names);
    /* Reports the result of that check. After a match the object is ready, and the next feed, even
     * an empty one, processes buffered input. Otherwise it has failed. */
    void (*dns_check_done)(struct net_tls *t, bool is_match);
    void (*destroy)(struct net_tls *t);
};

struct net_tls {
    const struct net_tls_ops *ops;
};

/* Creates the TLS object for a new connection, or returns NULL to reject it. `peer` is the remote
 * address. A client object produces its ClientHello on the first feed, which has no bytes. */
struct net_tls_factory {
    struct net_tls *(*create)(void *arg, const char *peer);
    void *arg;
};

#endif
