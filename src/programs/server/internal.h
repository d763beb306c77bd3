/* SPDX-License-Identifier: Apache-2.0
 *
 * server/internal: the server's parts.  Private to server.
 */
#ifndef SERVER_INTERNAL_H
#define SERVER_INTERNAL_H

#include "grpc/server.h"
#include "backup/object_name.h"
#include "base/url.h"
#include "metrics/grpc.h"
#include "server/audit.h"
#include "server/memory.h"
#include "server/server.h"
#include "server/status_notify.h"
#include "server/tls.h"

enum {
    SERVER_METHODS_MAX = 128,
    SERVER_API_VERSION_MAX = 64, /* longer ones are cut in metrics */
    SERVER_REQUEST_NAME_MAX = 64,
    SERVER_KNOWN_MAX = 64, /* members shown */
    SERVER_OPS_MAX = 32,   /* kinds of applied requests */
    SERVER_TIME_BYTES = 40,
};

/* For driver_config.resolver and join_options.resolver; one start. */
struct server_resolver {
    struct url_resolver base;
    struct env *env;
    int tries;
};

/* metrics_calls.c: series of one method, by success; NULL: not yet seen. */
struct server_call_series {
    struct metric_series *request[2];
    struct metric_series *range[2];
    bool is_untimed;
};

struct server_client_cache {
    char version[SERVER_API_VERSION_MAX];
    struct metric_series *series[2]; /* unary, stream; NULL: not yet seen */
};

/* backup_verify.c */
struct server_verifier {
    struct env *env; /* NULL: nothing was ever checked */
    const struct node_config *config;
    struct node *member;
    struct env_timer timer;
    int pid; /* 0: none is under way */
    char *file;
    char timeline[BACKUP_NAME_BYTES];
};

struct server {
    struct server_config config;
    struct server_audit audit;
    struct node *member;
    const struct node_parts *parts; /* of the member */
    struct server_tls_watch tls_watch;
    struct server_verifier verifier;
    struct server_memory memory;
    struct status_notify status;
    struct metrics_grpc_method grpc_metrics[SERVER_METHODS_MAX];
    struct metric_series *cluster_version_series;
    struct metric_series *disk_series;                       /* NULL: it never hung */
    struct metric_series *used_series;                       /* NULL: the quota was never near */
    struct metric_series *stage_series[DRIVER_STAGE_COUNT];  /* NULL: there was none */
    struct metric_series *condition_series[CONDITION_COUNT]; /* NULL: never seen active */
    struct server_call_series call_series[SERVER_METHODS_MAX];
    struct metric_series *apply_series[SERVER_OPS_MAX][2]; /* by success; NULL: not yet seen */
    struct server_client_cache client_cache;
    struct metric_series *known[SERVER_KNOWN_MAX];
    size_t known_count;
    struct metric_series *alarms[SERVER_KNOWN_MAX];
    size_t alarm_count;
    struct core_quota_set quota; /* of a flag that has changed */
    bool is_setting_quota;
    struct {
        uint64_t since_ms;
        uint64_t count;
    } slow; /* requests, in this second */
    void (*on_end)(void *arg, int rc);
    void *arg;
};

/* backup_verify.c: for node_events; and at the end. */
void server_verifier_start(void *arg, const char *timeline);
void server_verifier_stop(struct server_verifier *c);
/* conditions.c: for node_events. */
void server_conditions(void *arg, struct condition_set *set);
/* resolve.c */
void server_resolver_init(struct server_resolver *r, struct env *env);
/* metrics.c */
void server_metrics_init(struct server *s);
/* metrics_calls.c: for node_events. */
void server_call_started(void *arg, struct grpc_call *call, struct slice msg);
/* "2026-12-20T14:03:05.123456Z" */
void server_format_time(int64_t wall_ns, char out[SERVER_TIME_BYTES]);
/* request_stats.c: one line of a slow call, or at level debug of any. */
void server_request_stats(struct server *s, const struct grpc_call *call, uint64_t duration_ns);
void server_call_handled(void *arg, struct grpc_call *call, enum grpc_code code,
                         uint64_t duration_ns);
/* metrics_apply.c: for driver_applied_hook. */
void server_applied(void *arg, const struct core_apply_count *kinds, size_t count, uint64_t ns);
/* metrics_peers.c */
void server_metrics_collect_peers(struct server *s, struct metrics *m);
void server_metrics_rtt(void *arg, uint64_t id, uint64_t ns);

#endif
