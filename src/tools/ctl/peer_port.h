/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds a member's client URLs through its peer port: for the error about an endpoint that is a peer
 * port, and for `doctor`.
 */
#ifndef CTL_PEER_PORT_H
#define CTL_PEER_PORT_H

#include "ctl/ctl.h"
#include "net/http_request.h"

/* Requests /members from `addr` ("host:port"), which only a peer port serves. The request uses the
 * same transport as the failed connection, given by `tls` (NULL for plain text), and carries no
 * password or token.
 *
 * Returns the comma-separated client URLs of the member at `addr`, or those of all members if no
 * peer URL matches `addr`. The string lives in the CLI's arena. Returns NULL if the request fails
 * or the response is not a member list with client URLs.
 * Thread: the event loop's, but not from a callback. Blocks for up to 1 s. */
const char *ctl_peer_port_probe(struct ctl *c, const char *addr, const struct net_tls_factory *tls);
/* Appends the client URLs that the member at `peer_url` has in its own member list. Appends nothing
 * if it has none, or if the peer port does not accept the client's certificate. Thread and duration:
 * as for ctl_peer_port_probe. */
void ctl_peer_port_client_urls(struct ctl *c, const char *peer_url, struct strv *out);
/* Returns the URL for the address of a client endpoint, in the CLI's arena. */
const char *ctl_http_url(struct ctl *c, const char *addr, bool is_tls);
/* Sends a GET with the command's TLS settings, and waits. The status is 0 without a response. The
 * body lives as long as the command. */
struct net_response ctl_http_get(struct ctl *c, const char *url, const char *path,
                                 uint64_t timeout_ms);

#endif
