/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/internal: shared by the pages.  Private to web.
 */
#ifndef HTTPAPI_INTERNAL_H
#define HTTPAPI_INTERNAL_H

#include "net/page_cache.h"
#include "httpapi/call.h"
#include "httpapi/httpapi.h"

enum { WEB_HANDLERS_MAX = 14 };

/* The CORS headers of one allowed origin. */
struct web_origin {
    struct net_http_header headers[3];
};

/* The health checks that wait for one read of the store. */
struct web_probe {
    struct list waiters; /* of struct check_run (health.c); at most one per open request */
    size_t waiter_count;
    bool is_in_flight;
};

struct web {
    struct web_options o;
    struct web_calls *calls; /* NULL: no JSON gateway */
    struct web_origin *origins;
    size_t origin_count;
    bool is_any_origin;
    struct net_http_handler handlers[WEB_HANDLERS_MAX];
    size_t handler_count;
    struct net_http_handler metrics_handlers[WEB_HANDLERS_MAX];
    size_t metrics_handler_count;
    struct net_page_cache metrics_page;
    struct web_probe serializable_probe, linearizable_probe;
};

/* 405 with Allow: GET unless the method is GET; true when it has answered. */
bool web_get_only(struct net_http_req *req);
/* text/plain; charset=utf-8, with nosniff for errors as Go's http.Error does. */
void web_text(struct net_http_req *req, int status, struct slice body, bool is_error);
void web_not_found(struct net_http_req *req);
/* True when a query parameter name has this value (repeatable). */
bool web_query_has(struct net_http_req *req, const char *name, const char *value);

/* health.c */
void web_health(void *arg, struct net_http_req *req);
void web_livez(void *arg, struct net_http_req *req);
void web_readyz(void *arg, struct net_http_req *req);
void web_health_gone(void *arg, struct net_http_req *req);

/* access.c */
void web_cors_init(struct web *g);

/* True when the name in Host may be asked for the console: no name that somebody else can point
 * here. */
bool web_is_host_own(const struct web *g, struct net_http_req *req);

/* console.c */
void web_console(void *arg, struct net_http_req *req);
bool web_is_console(struct net_http_req *req);

/* debug.c */
void web_vars(void *arg, struct net_http_req *req);
void web_pprof(void *arg, struct net_http_req *req);

#endif
