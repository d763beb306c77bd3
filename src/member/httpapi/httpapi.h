/* SPDX-License-Identifier: Apache-2.0
 *
 * A member's HTTP API: the JSON gateway (gateway.h), /health, /livez, /readyz, /version, /metrics,
 * /console/history, /debug/vars and /debug/pprof/.
 *
 * Create the object, then pass its handlers, filter and CORS callback to a net_server. The object
 * must outlive that server. All errors are reported as HTTP responses.
 *
 * Thread: main. Source: client-api 5, 6. Tests: test/e2e/protocol/gateway_test.py,
 * test/interop/gateway_comparison_test.py.
 */
#ifndef HTTPAPI_HTTPAPI_H
#define HTTPAPI_HTTPAPI_H

#include "base/strv.h"
#include "metrics/metrics.h"
#include "net/http.h"
#include "service/service.h"

struct httpapi;

/* Process information for /debug/. The server provides it, so this module makes no system calls.
 * Memory sizes are in bytes. */
struct httpapi_process {
    void (*command_line)(struct buf *out); /* appends each argument followed by a NUL */
    uint64_t (*fd_limit)(void);
    void (*memory)(uint64_t *out_resident, uint64_t *out_virtual);
};

struct httpapi_options {
    struct driver *driver;
    struct service *service;
    struct metrics *metrics;
    /* For the JSON gateway, which is disabled if `grpc` is NULL (--enable-grpc-gateway=false). */
    struct env *env;
    struct grpc_server *grpc;
    size_t message_bytes_max;
    /* --cors and --host-whitelist. Borrowed for the object's lifetime. An empty list or "*" allows
     * everything. */
    const struct strv *cors;
    const struct strv *host_whitelist;
    /* Instead, an empty list allows no other origin, and only hosts that cannot be rebound. */
    bool rejects_other_sites;
    const struct httpapi_process *process; /* NULL disables /debug/ */
    bool has_pprof;
    bool has_client_cert_auth;
};

/* Creates the API and its handler tables. Copies the options and borrows what they point to. */
struct httpapi *httpapi_create(const struct httpapi_options *opts);
/* Starts sampling for the console's charts. Call it once, when the member begins to serve. */
void httpapi_start(struct httpapi *api);
/* Stops sampling and frees the API. */
void httpapi_destroy(struct httpapi *api);
/* Returns the handlers for --listen-client-urls. The array belongs to `api`. */
const struct net_http_handler *httpapi_handlers(struct httpapi *api, size_t *out_count);
/* Returns the handlers for --listen-metrics-urls: /metrics and the health endpoints. The array
 * belongs to `api`. */
const struct net_http_handler *httpapi_metrics_handlers(struct httpapi *api, size_t *out_count);
/* Returns the CORS headers for a response on a client port, or NULL if none apply (client-api 5.1).
 * `arg` is the struct httpapi, which owns the headers. */
const struct net_http_header *httpapi_cors_headers(void *arg, struct net_http_req *req,
                                                   size_t *out_count);
/* Returns whether --cors names `origin`, so that its pages may use the credentials that a browser
 * adds by itself. `arg` is the struct httpapi. */
bool httpapi_is_trusted_origin(void *arg, struct slice origin);
/* Filter that runs before the handlers of a client port. Checks the Host and Origin headers, answers OPTIONS on
 * any path, and redirects to canonical paths. With authentication and client certificate
 * authentication enabled, it also rejects a request under /v3/ whose certificate has a common name,
 * as etcd does. Returns true if it has responded. `arg` is the struct httpapi. */
bool httpapi_filter(void *arg, struct net_http_req *req);
/* Like httpapi_filter, for --listen-metrics-urls. It only redirects. */
bool httpapi_metrics_filter(void *arg, struct net_http_req *req);

#endif
