/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks when the certificates of a server's clients expire.
 *
 * A certificate counts while its connection is open, and for TLS_CLIENT_RECENT_S afterward. That
 * period ends early if a later connection has the same common name and host.
 *
 * Renewal is due in the last fifth of the lifetime, and at most TLS_CLIENT_NOTICE_S before the
 * expiry. A connection does not show a renewal, and usually outlasts a short-lived certificate.
 * Such a certificate is therefore judged at the time of its handshake.
 *
 * Thread: any. All times are Unix seconds.
 * See docs/how-to/monitoring.md; test/unit/tls/client_expiry_test.c.
 */
#ifndef TLS_CLIENT_EXPIRY_H
#define TLS_CLIENT_EXPIRY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    TLS_CLIENT_NOTICE_S = 21 * 86400,
    TLS_CLIENT_SHORT_LIFETIME_S = 31 * 86400,
    TLS_CLIENT_RECENT_S = 3600,
    TLS_CLIENT_TEXT_BYTES = 65,
    TLS_CLIENT_REPORTED_MAX = 64,
    TLS_CLIENT_CLOSED_MAX = 128,
    TLS_CLIENT_CLOSED_PER_NAME_MAX = 8,
};

struct tls_context;
struct tls_clients;
struct tls_client;

struct tls_client_cert {
    char name[TLS_CLIENT_TEXT_BYTES]; /* the common name, truncated and not escaped; may be "" */
    char host[TLS_CLIENT_TEXT_BYTES];
    int64_t not_before_s, not_after_s;
    bool is_due; /* for renewal; set in reports */
};

/* The most urgent certificate of each name: those that are due first, then by expiry. */
struct tls_client_report {
    size_t count;
    struct tls_client_cert certs[TLS_CLIENT_REPORTED_MAX];
};

/* Creates an empty tracker. */
struct tls_clients *tls_clients_create(void);
/* Frees a tracker that has no open connection. */
void tls_clients_destroy(struct tls_clients *t);
/* Records a connection with a verified certificate. Pass the result to tls_clients_close. */
struct tls_client *tls_clients_open(struct tls_clients *t, const struct tls_client_cert *cert,
                                    int64_t now_s);
/* Records the end of the connection, and frees `c`. */
void tls_clients_close(struct tls_clients *t, struct tls_client *c, int64_t now_s);
/* Fills `out`. That visits every connection, so calls with the same `now_s` share one result. */
void tls_clients_report(struct tls_clients *t, int64_t now_s, struct tls_client_report *out);

/* Returns the tracker of the connections that `c` has accepted. It belongs to `c`. */
struct tls_clients *tls_context_clients(struct tls_context *c);

#endif
