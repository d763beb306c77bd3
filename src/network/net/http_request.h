/* SPDX-License-Identifier: Apache-2.0
 *
 * One HTTP request to another member, with failover across its peer URLs.
 *
 * Used for /members, /version, /leases, /members/promote and /members/hashkv (peer-protocol 2.13,
 * 6.2). The URLs are tried in order until one returns an acceptable status. Each has
 * url_timeout_ms, which restarts while a large body is still moving. The response body is limited to LIMIT_HTTP_RESPONSE_BYTES.
 *
 * Each attempt is one exchange (net/http_exchange.h), which uses the pool only if it is idempotent.
 * The last URL first waits for net_conn_pool_admit, for up to half of url_timeout_ms.
 *
 * Thread: the event loop of `env`.
 */
#ifndef NET_HTTP_REQUEST_H
#define NET_HTTP_REQUEST_H

#include "env/env.h"
#include "env/wait.h"
#include "base/arena.h"
#include "base/strv.h"
#include "net/conn_pool.h"
#include "net/tls.h"

/* Idle time for a pool of connections to members: above the 2 s between backup status polls, and
 * below the 5 s after which etcd closes an idle peer connection. */
enum { NET_REQUEST_IDLE_MS = 2500 };

struct net_request_handle;

struct net_response {
    /* 0, or the last attempt's error if all URLs failed: ERR_REJECTED for an unacceptable
     * status, a timeout, ERR_TOO_LARGE for the body, or another error of the connection */
    int err;
    int status;
    uint64_t cluster_id;   /* X-Etcd-Cluster-Id; 0: absent or invalid */
    struct slice body;     /* valid during the callback */
    int64_t date_s;        /* Date header in Unix seconds; 0: absent */
    const char *tls_error; /* why TLS failed, or ""; valid during the callback */
    size_t url_index;      /* the URL that responded */
};

struct net_request {
    struct env *env;
    struct net_conn_pool *pool; /* keyed by URL; must outlive the request; NULL: none */
    const struct net_tls_factory *tls;
    const struct strv *urls;  /* copied */
    const char *method;       /* static string: "GET" or "POST" */
    bool is_idempotent;       /* for POST: the peer may receive the request twice */
    const char *path;         /* copied */
    struct slice body;        /* copied */
    const char *content_type; /* static string; NULL: none */
    uint64_t cluster_id;      /* sent unless 0 */
    struct slice token;       /* Authorization header; copied; empty: none */
    uint64_t url_timeout_ms;
    bool accepts_any_status; /* otherwise only 200, 404 and 412 end the failover */
    /* never called from net_request_start */
    void (*on_response)(void *arg, const struct net_response *a);
    void *arg;
};

/* Starts a request. on_response runs exactly once unless the request is canceled, and the handle is
 * freed when it returns. Without URLs the error is ERR_NOT_FOUND. */
struct net_request_handle *net_request_start(const struct net_request *request);
/* Cancels the request and frees the handle, which may be NULL. on_response is not called. Must not
 * be called from on_response. */
void net_request_cancel(struct net_request_handle *a);

/* Sends the request to `url`, and runs the loop until it has ended. request.urls and the callback
 * are ignored. The response's strings live in `arena`. Call it outside any callback. */
struct net_response net_request_run(struct net_request request, const char *url,
                                    struct env_wait wait, struct arena *arena);

#endif
