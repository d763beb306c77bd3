/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/httpapi: what a member answers over HTTP: the JSON gateway (gateway.h), /health, /livez,
 * /readyz, /version, /metrics, /console, /debug/vars, /debug/pprof/.
 *
 * Ownership   The gateway outlives the net_server that has its handlers. Thread main loop.
 * Limits      none of its own. Failure every error is an HTTP answer.
 * See         client-api 5, 6; test/e2e/gateway_test.py, test/interop/gateway_test.py.
 */
#ifndef HTTPAPI_HTTPAPI_H
#define HTTPAPI_HTTPAPI_H

#include "base/strv.h"
#include "metrics/metrics.h"
#include "net/http.h"
#include "service/service.h"

struct httpapi;

/* What /debug/ shows of the process; only the server asks the host. */
struct httpapi_process {
    void (*command_line)(struct buf *out); /* a NUL behind each argument */
    uint64_t (*fd_limit)(void);
    void (*memory)(uint64_t *out_resident, uint64_t *out_virtual);
};

/* The page for people at /console (console/README.md). */
enum httpapi_console_mode {
    HTTPAPI_CONSOLE_OFF,
    HTTPAPI_CONSOLE_READ,
    HTTPAPI_CONSOLE_WRITE, /* with buttons that write; rights are the caller's in any case */
};

struct httpapi_options {
    struct driver *driver;
    struct service *service;
    struct metrics *metrics;
    /* For the JSON gateway; grpc NULL: there is none (--enable-grpc-gateway=false). */
    struct env *env;
    struct grpc_server *grpc;
    size_t message_bytes_max;
    /* They outlive the gateway; no item or "*": everything. */
    const struct strv *cors;
    const struct strv *host_whitelist;
    enum httpapi_console_mode console;     /* needs grpc */
    const struct httpapi_process *process; /* NULL: nothing under /debug/ */
    bool has_pprof;
    bool has_client_cert_auth;
};

struct httpapi *httpapi_create(const struct httpapi_options *opts);
void httpapi_destroy(struct httpapi *api);
/* For --listen-client-urls; and for --listen-metrics-urls, where /version is not. */
const struct net_http_handler *httpapi_handlers(struct httpapi *api, size_t *out_count);
const struct net_http_handler *httpapi_metrics_handlers(struct httpapi *api, size_t *out_count);
/* The CORS headers that every answer on a client port carries (client-api 5.1). */
const struct net_http_header *httpapi_cors_headers(void *arg, struct net_http_req *req,
                                                   size_t *out_count);
/* Before the handlers: Host check, OPTIONS anywhere, redirects to canonical paths. */
bool httpapi_filter(void *arg, struct net_http_req *req);
/* The same for --listen-metrics-urls: redirects. */
bool httpapi_metrics_filter(void *arg, struct net_http_req *req);

#endif
