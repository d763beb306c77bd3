/* SPDX-License-Identifier: Apache-2.0
 *
 * net/transport: one env_conn with or without TLS on it: plain bytes in, plain slices out.
 *
 * Ownership   Embedded in its owner's struct.  on_closed is the last event, exactly once after
 *             attach; the owner may die in it, and must live until it.
 * Thread      net.
 */
#ifndef NET_TRANSPORT_H
#define NET_TRANSPORT_H

#include "env/env.h"
#include "http/output.h"
#include "net/tls.h"

struct net_transport;

struct net_transport_ops {
    /* Connected, and the TLS handshake, if any, is over. */
    void (*on_ready)(struct net_transport *t);
    void (*on_bytes)(struct net_transport *t, struct slice bytes);
    void (*on_eof)(struct net_transport *t);
    void (*on_drain)(struct net_transport *t);
    void (*on_closed)(struct net_transport *t, int err);
    /* Bytes of a handshake are there for tls->ops->feed, on any thread; net_transport_handshake_done brings back
     * what came of it.  Until then the TLS object is the callee's, for good when the link is closed
     * meanwhile.  NULL: the link does it at once. */
    void (*on_handshake_data)(struct net_transport *t, struct slice bytes);
    /* The handshake waits for net_transport_dns_check_done to tls->ops->asks.  NULL: the answer is no. */
    void (*on_dns_check)(struct net_transport *t);
};

/* Shared by the links of one loop. */
struct net_scratch {
    struct http_out out;
    struct buf plain;
    struct buf cipher;
};

struct net_transport {
    struct env_conn *conn;
    struct net_tls *tls;
    const struct net_transport_ops *ops;
    struct net_scratch *scratch;
    struct buf backlog; /* came while a flight or a question was out; nothing is read meanwhile */
    bool is_up;
    bool is_offloaded; /* tls is not ours */
    bool awaits_dns_check;
    bool is_connected; /* TCP */
    bool is_paused;
    bool is_closing;
    uint64_t bytes_in;
    uint64_t bytes_out;
};

void net_scratch_init(struct net_scratch *s);
void net_scratch_deinit(struct net_scratch *s);

/* An accepted connection; tls NULL or the server side, taken over.  on_ready comes at once without
 * TLS. */
void net_transport_attach(struct net_transport *t, struct env_conn *conn, struct net_tls *tls,
                          struct net_scratch *scratch, const struct net_transport_ops *ops);
/* Begins to connect; tls is taken over, also on failure. */
MUST_USE int net_transport_connect(struct net_transport *t, struct env *env, const char *addr,
                                   uint64_t timeout_ms, struct net_tls *tls,
                                   struct net_scratch *scratch,
                                   const struct net_transport_ops *ops);
/* TLS after the first bytes told so (ports that serve both). */
void net_transport_start_tls(struct net_transport *t, struct net_tls *tls);
/* For start_tls: bytes that came before. */
void net_transport_feed(struct net_transport *t, struct slice bytes);
/* The results of feed, after on_handshake_data; the link may be closing. */
void net_transport_handshake_done(struct net_transport *t, int err, struct slice plain,
                                  struct slice cipher);
/* Yes: the connection goes on; no: it is closed.  Not from inside on_dns_check. */
void net_transport_dns_check_done(struct net_transport *t, bool is_match);
/* Why TLS has failed, "" when it has not; also from inside on_closed. */
const char *net_transport_tls_error(const struct net_transport *t);
/* Everything in out, in one write; out may be empty afterwards. */
void net_transport_write(struct net_transport *t, struct http_out *out);
size_t net_transport_queued(const struct net_transport *t);
void net_transport_pause(struct net_transport *t, bool paused);
/* No more on_bytes; what was written is flushed for at most flush_ms. */
void net_transport_close(struct net_transport *t, uint64_t flush_ms);

#endif
