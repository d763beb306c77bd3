/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses a client endpoint into the address to connect to (cli.md 2.7). Thread: any.
 */
#ifndef CLIENT_ENDPOINT_H
#define CLIENT_ENDPOINT_H

#include <stdbool.h>

#include "base/err.h"
#include "base/slice.h"

enum client_tls_mode {
    CLIENT_TLS_OPTIONAL, /* host:port or unix:, where the TLS options decide */
    CLIENT_TLS_DISABLED, /* http:// */
    CLIENT_TLS_REQUIRED, /* https://, unixs: */
};

struct client_endpoint {
    char *addr;      /* for env_net: "host:port" or "unix:path" */
    char *authority; /* the HTTP/2 :authority of requests */
    enum client_tls_mode tls;
};

/* Parses host:port, http://host:port, https://host:port, unix:path or unixs:path. Returns
 * ERR_INVALID if the address is empty or contains a NUL. On success, free *out with
 * client_endpoint_deinit. */
MUST_USE int client_endpoint_parse(struct slice text, struct client_endpoint *out);
/* Frees the endpoint's strings. */
void client_endpoint_deinit(struct client_endpoint *e);

#endif
