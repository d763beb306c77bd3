/* SPDX-License-Identifier: Apache-2.0
 *
 * Selects an HTTP proxy from HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
 *
 * The variables are read as Go's net/http reads them, in upper or lower case. NO_PROXY is a
 * comma-separated list of "*", domains (with their subdomains; ".example.com" matches only those),
 * IP addresses and CIDR blocks. Each name or address may have a port. Unlike in Go, a loopback
 * server is reached through a proxy that is itself on loopback.
 *
 * Thread: any; no I/O.
 * See test/unit/objstore/s3_config_test.c.
 */
#ifndef OBJSTORE_PROXY_H
#define OBJSTORE_PROXY_H

#include "net/http_client.h"
#include "objstore/objstore.h"

enum {
    OBJSTORE_IDLE_MAX = 32, /* idle connections to one server */
    /* After this idle time, a middlebox may have silently dropped the connection. */
    OBJSTORE_IDLE_MS = 15000,
};

struct objstore_proxy {
    char *addr;          /* "host:port"; NULL: connect directly */
    char *authorization; /* value of Proxy-Authorization, a secret; NULL: none */
};

/* Selects the proxy for the server at `addr` ("host:port"). Returns 0, or ERR_INVALID with the
 * reason appended to `error`, which never repeats the variable's value. *out is always
 * initialized. */
MUST_USE int objstore_proxy_select(const struct objstore_options *o, const char *addr, bool is_tls,
                                   struct objstore_proxy *out, struct buf *error);
/* Returns the options for a connection through `p` to `addr`, with `host` as the Host header. `tls`
 * is NULL for plaintext. The result borrows all arguments. */
static inline struct net_http_client_options objstore_proxy_route(const struct objstore_proxy *p,
                                                                  struct env *env, const char *addr,
                                                                  const char *host,
                                                                  const struct net_tls_factory *tls)
{
    return (struct net_http_client_options){.env = env,
                                            .addr = addr,
                                            .host = host,
                                            .tls = tls,
                                            .proxy_addr = p->addr,
                                            .proxy_authorization = p->authorization};
}
/* Frees the strings and resets *p to a direct connection. */
void objstore_proxy_deinit(struct objstore_proxy *p);

#endif
