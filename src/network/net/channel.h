/* SPDX-License-Identifier: Apache-2.0
 *
 * A gRPC channel: one connection to one endpoint, with a gRPC client session on it.
 *
 * A channel goes through connect, TLS, up and down exactly once. To reconnect, open a new one.
 * Calls may be started before it is up. They are sent once it connects, or end with UNAVAILABLE.
 * Writing pauses while LIMIT_CONN_OUT_BYTES are queued on the socket.
 *
 * Ownership: the caller owns the channel and must destroy it, also after on_down.
 * Thread: the event loop of `env`.
 */
#ifndef NET_CHANNEL_H
#define NET_CHANNEL_H

#include "env/env.h"
#include "grpc/client.h"
#include "net/tls.h"

struct net_channel;

struct net_channel_events {
    /* The first bytes from the server have arrived. May be NULL. */
    void (*on_up)(void *arg);
    /* The server sent GOAWAY, or the stream IDs are used up. Running calls continue, but new ones
     * need a new channel. May be NULL. */
    void (*on_goaway)(void *arg);
    /* The final event, after on_done of all calls. `err` is an ERR_* value. `text` is in grpc-go's
     * format, such as `connection error: desc = "transport: ..."`. */
    void (*on_down)(void *arg, int err, const char *text);
};

struct net_channel_options {
    struct env *env;
    const char *addr;                  /* "host:port" or "unix:/path" */
    const char *authority;             /* NULL: addr */
    const char *user_agent;            /* NULL: default */
    const struct net_tls_factory *tls; /* NULL: plaintext */
    /* covers DNS, TCP, TLS and the server's first bytes; 0: 20 s */
    uint64_t connect_timeout_ms;
    uint64_t ping_interval_ms; /* keepalive; 0: none */
    uint64_t ping_timeout_ms;  /* 0: 20 s */
    bool ping_without_stream;
    size_t recv_bytes_max; /* per message; 0: 2^31-1 */
    size_t send_bytes_max; /* per message; 0: 2^31-1 */
    /* more input in one second closes the channel with ERR_LIMIT; 0: no limit */
    size_t input_bytes_per_s_max;
    const struct net_channel_events *events;
    void *arg;
};

/* Starts connecting. If this returns an error, such as for an invalid address, no events follow. */
int net_channel_open(const struct net_channel_options *opts, struct net_channel **out);
/* For on_down with its `err`: returns the cause as an ERR_* code, and appends the innermost part of `text`. */
int net_channel_failure(const struct net_channel *ch, int err, struct buf *error);
/* Closes and frees the channel, which may be NULL, without calling on_down. Open calls end with
 * UNAVAILABLE "grpc: the client connection is closing", at the latest when the current callback
 * returns.
 *
 * May be called from on_down and from callbacks caused by received data. From an on_done caused by
 * a deadline or a cancellation, defer it to the end of the loop iteration. */
void net_channel_destroy(struct net_channel *ch);
/* Returns the client for grpc_client_start and grpc_client_request, or NULL once the channel is
 * down. */
struct grpc_client *net_channel_client(struct net_channel *ch);
/* See net_transport_timeout_err. */
int net_channel_timeout_err(const struct net_channel *ch);
/* Returns whether the server has responded and the channel is not down yet. */
bool net_channel_is_up(const struct net_channel *ch);
/* Returns the expiry of the server's certificate in Unix seconds, or 0 if it presented none or
 * the channel is down. */
int64_t net_channel_peer_cert_expiry_s(const struct net_channel *ch);

#endif
