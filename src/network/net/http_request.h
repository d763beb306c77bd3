/* SPDX-License-Identifier: Apache-2.0
 *
 * net/http_request: one HTTP question to another member over its peer URLs: /members, /version, /leases,
 * /members/promote, /members/hashkv (peer-protocol 2.13, 6.2).
 *
 * Design      The URLs are tried in order, each for at most url_timeout_ms, until one gives an
 *             answer that is wanted: status 200, or one of the statuses that end the asking. With a
 *             pool a connection may have been used before; when it turns out to be closed before a
 *             byte of the answer came, the same URL is asked once more over a new one. So only
 *             questions that may be asked twice have a pool.
 * Ownership   The asker holds the ask until on_answer; cancel ends it without on_answer.
 * Thread      the loop of env. Limits LIMIT_HTTP_RESPONSE_BYTES.
 * Failure     on_answer with err != 0: no URL answered; the last reason.
 */
#ifndef NET_HTTP_REQUEST_H
#define NET_HTTP_REQUEST_H

#include "env/env.h"
#include "base/strv.h"
#include "net/conn_pool.h"
#include "net/tls.h"

struct net_request_handle;

struct net_response {
    int err; /* 0: there is a status */
    int status;
    uint64_t cluster_id; /* X-Etcd-Cluster-Id; 0: none or unreadable */
    struct slice body;   /* borrowed */
    struct slice date;   /* the header Date, borrowed; empty: none */
    size_t url_index;    /* which of the URLs answered */
};

struct net_request {
    struct env *env;
    struct net_conn_pool *pool; /* NULL: a connection of its own */
    const struct net_tls_factory *tls;
    const struct strv *urls;  /* copied */
    const char *method;       /* "GET", "POST": static */
    const char *path;         /* copied */
    struct slice body;        /* copied */
    const char *content_type; /* static; NULL: none */
    uint64_t cluster_id;      /* sent when not 0 */
    struct slice token;       /* Authorization; copied; empty: none */
    uint64_t url_timeout_ms;
    bool accepts_any_status; /* the first answer counts; else only 200, 404 and 412 */
    void (*on_response)(void *arg, const struct net_response *a); /* from a call of its own */
    void *arg;
};

struct net_request_handle *net_request_start(const struct net_request *request);
void net_request_cancel(struct net_request_handle *a);

#endif
