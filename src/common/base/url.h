/* SPDX-License-Identifier: Apache-2.0
 *
 * Validation, normalization and comparison of peer and client URLs.
 *
 * Validation fails with ERR_INVALID and appends etcd's error text to `error`, which may be NULL.
 * The accessors expect a URL that has been validated.
 *
 * Thread: any. See cli.md 1.1, 1.6; Go's net/url; test/unit/base/url_test.c.
 */
#ifndef BASE_URL_H
#define BASE_URL_H

#include "base/strv.h"

enum url_scheme { URL_HTTP, URL_HTTPS, URL_UNIX, URL_UNIXS };

/* Validates one URL and appends it to `out`, trimmed and with its scheme in lowercase. */
MUST_USE int url_check(struct slice text, struct buf *out, struct buf *error);
/* Validates all URLs of `in` and initializes `out` with the sorted results. Empty input fails with
 * "no valid URLs given". */
MUST_USE int urls_check(const struct strv *in, struct strv *out, struct buf *error);
/* Like urls_check for a comma-separated flag value. Also removes duplicates. */
MUST_USE int urls_parse_list(const char *text, struct strv *out, struct buf *error);

/* Returns the scheme. */
enum url_scheme url_scheme_of(const char *url);
/* Returns the "host:port" or the socket path, as a slice of `url`. */
struct slice url_address(const char *url);
/* Returns whether the scheme is unix or unixs. */
bool url_is_unix(const char *url);
/* Returns whether the scheme is https or unixs. */
bool url_is_secure(const char *url);
/* Returns whether the URL is a Unix socket or its host is "localhost", "[::1]" or an IPv4 address
 * in 127.0.0.0/8. */
bool url_is_local(const char *url);
/* Appends the address in the form that env_net accepts: "host:port" or "unix:/path". */
void url_net_address(const char *url, struct buf *out);

/* DNS resolver. `resolve` appends "ip:port" to `out` and returns 0, or appends the reason and
 * returns an error. */
struct url_resolver {
    int (*resolve)(void *arg, const char *host_port, struct buf *out);
    void *arg;
};

/* Returns 0 if both lists name the same addresses, in any order. With a NULL `resolver` it compares
 * only the text.
 *
 * Otherwise returns ERR_MISMATCH or the resolver's error, and appends etcd's text to `error`:
 * `len(..) != len(..)` or `resolved urls: "a" != "b"` for a mismatch, and `failed to resolve ..`
 * otherwise. localhost and Unix sockets are never resolved. */
MUST_USE int urls_equal(const struct strv *a, const struct strv *b,
                        const struct url_resolver *resolver, struct buf *error);

#endif
