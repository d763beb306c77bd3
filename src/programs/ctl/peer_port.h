/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects that an endpoint is a member's peer port, so that the error can name the client port.
 */
#ifndef CTL_PEER_PORT_H
#define CTL_PEER_PORT_H

#include "ctl/ctl.h"

/* Requests /members from `addr` ("host:port"), which only a peer port serves. The request uses the
 * same transport as the failed connection, given by `tls` (NULL for plain text), and carries no
 * password or token.
 *
 * Returns the comma-separated client URLs of the member at `addr`, or those of all members if no
 * peer URL matches `addr`. The string lives in the CLI's arena. Returns NULL if the request fails
 * or the response is not a member list with client URLs.
 * Thread: the event loop's, but not from a callback. Blocks for up to 1 s. */
const char *ctl_peer_port_probe(struct ctl *c, const char *addr, const struct net_tls_factory *tls);

#endif
