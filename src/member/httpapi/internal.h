/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/internal: shared by the pages.  Private to web.
 */
#ifndef HTTPAPI_INTERNAL_H
#define HTTPAPI_INTERNAL_H

#include "net/page_cache.h"
#include "httpapi/gateway.h"
#include "httpapi/httpapi.h"

enum { HTTPAPI_HANDLERS_MAX = 14 };

/* The CORS headers of one allowed origin. */
struct httpapi_origin {
    struct net_http_header headers[3];
};

/* The health checks that wait for one read of the store. */
struct httpapi_probe {
    struct list waiters; /* of struct check_run (health.c); at most one per open request */
    size_t waiter_count;
    bool is_in_flight;
};

struct httpapi {
    struct httpapi_options o;
    struct httpapi_gateway *gateway; /* NULL: no JSON gateway */
    struct httpapi_origin *origins;
    size_t origin_count;
    bool is_any_origin;
    struct net_http_handler handlers[HTTPAPI_HANDLERS_MAX];
    size_t handler_count;
    struct net_http_handler metrics_handlers[HTTPAPI_HANDLERS_MAX];
    size_t metrics_handler_count;
    struct net_page_cache metrics_cache;
    struct httpapi_probe serializable_probe, linearizable_probe;
};

/* 405 with Allow: GET unless the method is GET; true when it has answered. */
bool httpapi_reject_non_get(struct net_http_req *req);
/* text/plain; charset=utf-8, with nosniff for errors as Go's http.Error does. */
void httpapi_respond_text(struct net_http_req *req, int status, struct slice body, bool is_error);
void httpapi_respond_not_found(struct net_http_req *req);
/* True when a query parameter name has this value (repeatable). */
bool httpapi_query_has(struct net_http_req *req, const char *name, const char *value);

/* health.c */
void httpapi_health(void *arg, struct net_http_req *req);
void httpapi_livez(void *arg, struct net_http_req *req);
void httpapi_readyz(void *arg, struct net_http_req *req);
void httpapi_health_on_gone(void *arg, struct net_http_req *req);

/* access.c */
void httpapi_cors_init(struct httpapi *api);

/* True when the name in Host may be asked for the console: no name that somebody else can point
 * here. */
bool httpapi_is_trusted_host(const struct httpapi *api, struct net_http_req *req);

/* console.c */
void httpapi_console(void *arg, struct net_http_req *req);
bool httpapi_is_console(struct net_http_req *req);

/* debug.c */
void httpapi_debug_vars(void *arg, struct net_http_req *req);
void httpapi_debug_pprof(void *arg, struct net_http_req *req);

#endif
