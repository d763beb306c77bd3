/* SPDX-License-Identifier: Apache-2.0
 *
 * State and helpers shared by the HTTP handlers. Private to httpapi.
 */
#ifndef HTTPAPI_INTERNAL_H
#define HTTPAPI_INTERNAL_H

#include "net/response_cache.h"
#include "httpapi/gateway.h"
#include "httpapi/history.h"
#include "httpapi/httpapi.h"

enum { HTTPAPI_HANDLERS_MAX = 14 };

/* The CORS headers of one allowed origin. */
struct httpapi_origin {
    struct net_http_header headers[3];
};

/* One read of the store, shared by all health checks that wait for it. */
struct httpapi_probe {
    struct list waiters; /* struct check_run (health.c); at most one per open request */
    size_t waiter_count;
    bool is_in_flight;
};

struct httpapi {
    struct httpapi_options o;
    struct httpapi_gateway *gateway; /* NULL if the JSON gateway is disabled */
    struct httpapi_origin *origins;
    size_t origin_count;
    bool is_any_origin;
    struct net_http_handler handlers[HTTPAPI_HANDLERS_MAX];
    size_t handler_count;
    struct net_http_handler metrics_handlers[HTTPAPI_HANDLERS_MAX];
    size_t metrics_handler_count;
    struct net_response_cache metrics_cache;
    struct httpapi_probe serializable_probe, linearizable_probe;
    struct history history;
    struct env_timer history_timer;
};

/* Responds with 405 and returns true unless the method is GET. */
bool httpapi_reject_non_get(struct net_http_req *req);
/* Responds with text/plain. Errors also get the nosniff header, as with Go's http.Error. */
void httpapi_respond_text(struct net_http_req *req, int status, struct slice body, bool is_error);
/* Responds with Go's "404 page not found". */
void httpapi_respond_not_found(struct net_http_req *req);
/* Returns true if any query parameter `name` has this value. A NULL `value` matches every value. */
bool httpapi_query_has(struct net_http_req *req, const char *name, const char *value);

/* Handles /health. */
void httpapi_health(void *arg, struct net_http_req *req);
/* Handles /livez and /livez/CHECK. */
void httpapi_livez(void *arg, struct net_http_req *req);
/* Handles /readyz and /readyz/CHECK. */
void httpapi_readyz(void *arg, struct net_http_req *req);
/* Cancels a health request whose client has disconnected. */
void httpapi_health_on_gone(void *arg, struct net_http_req *req);

/* Builds the CORS headers for each allowed origin. */
void httpapi_cors_init(struct httpapi *api);

/* Handles /console/history. */
void httpapi_history(void *arg, struct net_http_req *req);

/* Handles /debug/vars. */
void httpapi_debug_vars(void *arg, struct net_http_req *req);
/* Handles /debug/pprof/. */
void httpapi_debug_pprof(void *arg, struct net_http_req *req);

#endif
