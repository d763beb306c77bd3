/* SPDX-License-Identifier: Apache-2.0
 *
 * The server's state and the functions that its files share. Private to the server module.
 */
#ifndef PROCESS_INTERNAL_H
#define PROCESS_INTERNAL_H

#include "certificates/expiry_metrics.h"
#include "tls/client_expiry.h"
#include "grpc/server.h"
#include "backup/repository/types.h"
#include "base/url.h"
#include "metrics/grpc.h"
#include "audit/audit.h"
#include "process/memory.h"
#include "process/server.h"
#include "process/status_notify.h"
#include "certificates/server_tls.h"
#include "standby/standby.h"
#include "tracing/tracer.h"

enum {
    SERVER_METHODS_MAX = 128,
    SERVER_API_VERSION_MAX = 64, /* longer versions are truncated in metrics */
    SERVER_REQUEST_NAME_MAX = 64,
    SERVER_KNOWN_MAX = 64, /* members, and alarms, exported as metrics */
    SERVER_OPS_MAX = 32,   /* types of applied requests */
};

/* The resolver for driver_config and cluster_query_options. Its retry budget covers one startup. */
struct server_resolver {
    struct url_resolver base;
    struct env *env;
    int tries;
};

/* The cached metric series of one method, indexed by success. NULL: not created yet. */
struct server_call_series {
    struct metric_series *request[2];
    struct metric_series *range[2];
    bool is_untimed;
};

struct server_client_cache {
    char version[SERVER_API_VERSION_MAX];
    struct metric_series *series[2]; /* unary, stream; NULL: not created yet */
};

/* The child process that verifies the backup (backup_verify.c). */
struct server_verifier {
    struct env *env; /* NULL: no verification was ever started */
    const struct node_config *config;
    struct node *member;
    struct env_timer timer;
    uint64_t retry_ms; /* the pause after the next failure */
    int pid;           /* 0: no child is running */
    char *file;
    char timeline[BACKUP_NAME_BYTES];
};

struct server {
    struct server_config config;
    struct audit audit;
    struct tracer *tracing; /* NULL: tracing is off */
    struct node_events events;
    struct node *member;
    const struct node_parts *parts; /* the node's components */
    struct server_tls_watch tls_watch;
    struct server_verifier verifier;
    struct server_memory memory;
    struct status_notify status;
    struct metrics_grpc_method grpc_metrics[SERVER_METHODS_MAX];
    struct metric_series *cluster_version_series;
    struct metric_series *disk_series; /* NULL: the disk has never stalled */
    struct metric_series *used_series; /* NULL: usage has never reached 80 % of the quota */
    struct metric_series *stage_series[DRIVER_STAGE_COUNT];  /* NULL: not observed yet */
    struct metric_series *condition_series[CONDITION_COUNT]; /* NULL: never active */
    struct server_call_series call_series[SERVER_METHODS_MAX];
    /* indexed by success; NULL: not created yet */
    struct metric_series *apply_series[SERVER_OPS_MAX][2];
    struct server_client_cache client_cache;
    struct metric_series *known[SERVER_KNOWN_MAX];
    size_t known_count;
    struct metric_series *alarms[SERVER_KNOWN_MAX];
    size_t alarm_count;
    uint64_t denied_auth_revision; /* at the last OS_CLIENT_DENIED */
    int failure_err;               /* this and the next: see server_failure */
    struct buf failure;
    bool must_restart;
    bool is_removed;
    /* slow requests in the current second */
    struct {
        uint64_t since_ms;
        uint64_t count;
    } slow;
    void (*on_end)(void *arg, int rc);
    void *arg;
};

/* Starts to verify the backup of `timeline`, unless a verification is running. A callback of
 * node_events. */
void server_verifier_start(void *arg, const char *timeline);
/* Kills a running verification and removes its temporary file. */
void server_verifier_stop(struct server_verifier *c);
/* Raises the health conditions of the process. A callback of node_events. */
void server_conditions(void *arg, struct condition_set *set);
/* resolve.c */
void server_resolver_init(struct server_resolver *r, struct env *env);
/* metrics.c */
void server_metrics_init(struct server *s);
/* Counts a new gRPC call and starts its audit record. A callback of node_events. */
void server_call_started(void *arg, struct grpc_call *call, struct slice msg);
/* Logs a slow unary call, or any unary call at level debug. */
void server_request_stats(struct server *s, const struct grpc_call *call, uint64_t duration_ns);
/* Records a finished call in the metrics, the log and the audit log. A callback of node_events. */
void server_call_handled(void *arg, struct grpc_call *call, enum grpc_code code,
                         uint64_t duration_ns);
/* Observes the apply duration of one Ready. The callback for driver_applied_hook. */
void server_applied(void *arg, const struct core_apply_count *kinds, size_t count, uint64_t ns);
/* metrics_peers.c */
void server_metrics_collect_peers(struct server *s, struct metrics *m);
/* Observes a round-trip time to peer `id`. A callback of node_events. */
void server_metrics_rtt(void *arg, uint64_t id, uint64_t ns);

enum { SERVER_CERTIFICATE_ROLES = SERVER_TLS_CONTEXTS + 1 };
/* Lists the TLS contexts of the process. */
void server_certificate_roles(const struct server *s,
                              struct certificate_role roles[SERVER_CERTIFICATE_ROLES]);
/* Reports the certificates of recent clients of the client and metrics ports. */
void server_client_certificates(const struct server *s, struct tls_client_report *out);
/* Implements service_options.append_health. */
void server_health_append(void *arg, struct grpc_call *call, struct buf *out);

#endif
