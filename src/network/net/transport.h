/* SPDX-License-Identifier: Apache-2.0
 *
 * A socket (env_conn) with optional TLS. Its owner reads and writes plaintext.
 *
 * Ownership: the struct is embedded in its owner. After a successful attach or connect, on_closed
 * runs exactly once, as the final event. The owner must stay alive until then and may free itself
 * there.
 * Thread: the event loop that owns the socket.
 */
#ifndef NET_TRANSPORT_H
#define NET_TRANSPORT_H

#include "env/env.h"
#include "http/output.h"
#include "net/tls.h"

/* More than a handshake and a small request. In 5 s, this takes 26 kbit/s. */
enum { NET_PROGRESS_BYTES = 16 << 10 };

struct net_transport;

struct net_transport_ops {
    /* The socket is connected and the TLS handshake, if any, is complete. */
    void (*on_ready)(struct net_transport *t);
    void (*on_bytes)(struct net_transport *t, struct slice bytes);
    void (*on_eof)(struct net_transport *t);
    void (*on_drain)(struct net_transport *t);
    void (*on_closed)(struct net_transport *t, int err);
    /* Offloads a handshake step. The owner passes `bytes` to tls->ops->feed on any thread, then
     * calls net_transport_handshake_done. It owns the TLS object until then, and must destroy it if
     * the transport closes first. NULL: the handshake runs inline. */
    void (*on_handshake_data)(struct net_transport *t, struct slice bytes);
    /* The handshake continues only if `ip` has one of `names`, which are borrowed. It waits for
     * net_transport_dns_check_done. Required for accepted connections. */
    void (*on_dns_check)(struct net_transport *t, const char *ip, const struct strv *names);
};

/* Scratch buffers that the transports of one event loop can share. */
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
    struct buf backlog; /* received during an offloaded step or a DNS check */
    int tls_err;        /* why TLS failed, or 0 */
    bool is_up;
    bool is_offloaded; /* the owner has the TLS object */
    bool awaits_dns_check;
    bool is_connected; /* at the TCP level */
    bool is_paused;
    bool is_closing;
    uint64_t bytes_in; /* the owner may move these two to `counted_bytes` */
    uint64_t bytes_out;
    uint64_t counted_bytes;
    uint64_t progress_bytes; /* transferred when net_transport_has_progressed last returned true */
    size_t unread_tls_bytes; /* TLS responses that were queued behind a socket backlog */
};

/* Initializes empty buffers. */
void net_scratch_init(struct net_scratch *s);
/* Frees the buffers. */
void net_scratch_deinit(struct net_scratch *s);

/* Wraps an accepted socket and takes ownership of `tls`. If `tls` is NULL, on_ready runs
 * immediately. */
void net_transport_attach(struct net_transport *t, struct env_conn *conn, struct net_tls *tls,
                          struct net_scratch *scratch, const struct net_transport_ops *ops);
/* Starts connecting. Takes ownership of `tls`, which may be NULL, even on failure. */
MUST_USE int net_transport_connect(struct net_transport *t, struct env *env, const char *addr,
                                   uint64_t timeout_ms, struct net_tls *tls,
                                   struct net_scratch *scratch,
                                   const struct net_transport_ops *ops);
/* Starts TLS on a plaintext transport, after protocol detection or a proxy tunnel. Takes ownership
 * of `tls`. */
void net_transport_start_tls(struct net_transport *t, struct net_tls *tls);
/* Processes `bytes` as if just received. Used for input read before net_transport_start_tls. */
void net_transport_feed(struct net_transport *t, struct slice bytes);
/* Delivers the results of an offloaded feed. The transport may be closing. */
void net_transport_handshake_done(struct net_transport *t, int err, struct slice plain,
                                  struct slice cipher);
/* Continues the handshake if the DNS check matched, and closes the connection otherwise. */
void net_transport_dns_check_done(struct net_transport *t, bool is_match);
/* Returns why TLS failed, or "". Also valid inside on_closed. */
const char *net_transport_tls_error(const struct net_transport *t);
/* Writes all of `out` in one call. May take over its buffers and leave it empty. */
void net_transport_write(struct net_transport *t, struct http_out *out);
/* Returns the bytes that wait in the send queue (env_conn_ops.queued), or 0 after on_closed. */
size_t net_transport_queued(const struct net_transport *t);
/* Tells a slow transfer from a dead one. Returns true if NET_PROGRESS_BYTES were received from the
 * peer or acknowledged by its kernel since this function last returned true. Call it when a timeout
 * has passed, and restart the timeout on true. */
bool net_transport_has_progressed(struct net_transport *t);
/* Returns the error for a timeout at this moment. It names the stage: lookup, connect, handshake,
 * or ERR_TIMED_OUT afterward. */
int net_transport_timeout_err(const struct net_transport *t);
/* Stops or resumes reading. */
void net_transport_pause(struct net_transport *t, bool paused);
/* Stops reading, flushes queued output for at most `flush_ms`, and closes. on_closed follows. */
void net_transport_close(struct net_transport *t, uint64_t flush_ms);
/* Ends the flush of net_transport_close, which must have been called, and discards the output. */
void net_transport_abort(struct net_transport *t);

#endif
