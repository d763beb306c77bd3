/* SPDX-License-Identifier: Apache-2.0
 *
 * node/node: a whole member out of its parts: data directory, peers, services, pages and
 * their sockets, started and ended in one order.
 *
 * Problem     A member is a dozen parts that need each other, and loses writes or leaves its
 *             clients waiting when they come or go in the wrong order.  An order that only the
 *             program knows is an order that no simulated power cut ever meets.
 * Design      One order, over any env: the server, the simulator and the crash tests have the same.
 *
 *                 OPEN       the directory is read, the parts are there     node_open
 *                 LISTENING  sockets are bound; clients wait at the door    node_listen
 *                 STARTING   finds a leader, applies its log, is published  node_start
 *                 CHECKING   compares its data with the others', if asked
 *                 SERVING    clients come in                                on_serving
 *                 LEAVING    leadership is handed over; no new clients,     node_stop
 *                            the others are told which request is their
 *                            last one; what was accepted is finished, and
 *                            all of it is in the files
 *                 PARTING    connections with the other members end; the
 *                            last clients get their answers
 *                 ENDED      nothing is under way                           on_ended
 *
 * Invariants  I1 stages only go forward (asserted); a stop may come in any of them from STARTING
 *             on. I2 the transport outlives the driver's run: leadership is handed over by it.
 * Ownership   node_open .. node_close; what config points to outlives it, but for what
 *             driver_config names for the start only.
 * Thread      the loop of env.
 * Limits      NODE_URLS_MAX a list; those of the parts.
 * Failure     open, listen: ERR_* and etcd's text.  Later on_fatal, and it stops by itself.
 * See         client-api 4.1, 4.6; cli.md 1.6-1.9; test/unit/node, sim/, test/crash.
 */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "auth/token.h"
#include "backup/retention.h"
#include "driver/driver.h"
#include "httpapi/httpapi.h"
#include "base/strv.h"
#include "metrics/metrics.h"
#include "objstore/objstore.h"
#include "net/server.h"
#include "net/tls.h"
#include "service/service.h"

enum { NODE_URLS_MAX = 16 };

struct node;
struct node_backup;

enum node_stage {
    NODE_OPEN,
    NODE_LISTENING,
    NODE_STARTING,
    NODE_CHECKING,
    NODE_SERVING,
    NODE_DRAINING,
    NODE_DISCONNECTING,
    NODE_ENDED,
};

struct node_urls {
    const char *items[NODE_URLS_MAX]; /* "http://127.0.0.1:2379", "unix:///run/x.sock" */
    size_t count;
};

/* What only a real machine can say; NULL in simulated worlds. */
struct node_host {
    struct httpapi_process process;
    const char *(*error_text)(void); /* of the last system call that failed */
    bool (*address_has_name)(const char *address, const char *names, size_t names_len);
};

/* arg is config.arg. */
struct node_events {
    void (*on_serving)(void *arg); /* clients come in */
    void (*on_ended)(void *arg);   /* after a stop, also one of its own: destroy it, later */
    /* Each of these may be NULL. */
    void (*on_fatal)(void *arg, int err, const char *text); /* it stops */
    void (*on_removed)(void *arg);                          /* from the cluster: it stops */
    /* Comes in, and may be refused yet; msg: of a unary one. */
    void (*on_call)(void *arg, struct grpc_call *call, struct slice msg);
    void (*on_handled)(void *arg, struct grpc_call *call, enum grpc_code code, uint64_t ns);
    void (*on_rtt)(void *arg, uint64_t member_id, uint64_t ns);
    /* The hash of a majority of the members is in the backup, so it can be verified; then call
     * node_verification_ended.  `life` is the timeline's directory, a slash, and its ID in hex. */
    void (*on_backup_verifiable)(void *arg, const char *timeline);
    /* Raises the conditions that only the process knows. */
    void (*on_conditions)(void *arg, struct condition_set *set);
    /* Instead of peer_send: it may lose, double and reorder them (tests). */
    void (*on_messages)(void *arg, const struct raft_message *messages, size_t count);
};

struct node_config {
    struct env *env;
    struct driver_config driver;       /* env, tokens, on_* and arg are set here */
    struct service_options service;    /* the same: driver, peers, and what driver_config has */
    struct auth_tokens_options tokens; /* the same: disk */
    struct node_urls client_urls;
    struct node_urls client_http_urls; /* not empty: client_urls speak gRPC only */
    struct node_urls metrics_urls;
    struct node_urls peer_urls;
    struct env_listen_options net;   /* of all sockets */
    uint64_t client_connections_max; /* with pages; 0: LIMIT_CONNECTIONS */
    uint64_t peer_connections_max;
    uint64_t memory_max; /* of the process: what clients hold is a part of it; 0: the defaults */
    uint32_t max_concurrent_streams; /* 0: not announced */
    uint64_t ping_min_ms;
    uint64_t ping_interval_ms;
    uint64_t ping_timeout_ms;
    uint64_t peer_read_ms; /* of connections to and from peers; at least 5 s */
    uint64_t peer_write_ms;
    bool has_initial_corrupt_check;
    uint64_t
        divergence_pause_ms; /* between two divergence checks; 0 = default, tests take short ones */
    bool repairs_without_quorum; /* R4 of driver/db_replace.h is waived */
    bool has_json_gateway;
    bool has_pprof;
    enum httpapi_console_mode console;
    const struct strv *cors; /* NULL: everybody, as host_whitelist */
    const struct strv *host_whitelist;
    /* TLS; NULL: no URL wants it. */
    const struct net_tls_factory *client_tls;      /* https:// of client_urls */
    const struct net_tls_factory *client_http_tls; /* of client_http_urls */
    const struct net_tls_factory *metrics_tls;     /* of metrics_urls */
    const struct net_tls_factory *peer_tls;        /* of peer_urls: accepted connections */
    const struct net_tls_factory *peer_dial_tls;   /* https:// URLs of other members */
    struct objstore_options backup_to;             /* url NULL or "": nowhere; env is set here */
    struct objstore *backup_store; /* instead of that (simulated worlds); the member's then */
    uint64_t backup_interval_ms;
    int64_t backup_base_age_s;   /* 0: a new image each day */
    uint32_t backup_piece_bytes; /* of one; 0: as many as it may have */
    struct backup_retention backup_retention;
    bool allows_insecure_extensions;   /* members ask each other about it over http:// too */
    const char *backup_auth_key_files; /* comma separated; NULL or "": no authentication */
    const char *backup_encrypt_to;     /* certificates, comma separated; NULL or "": plain */
    const struct node_host *host;
    const struct node_events *events;
    void *arg;
};

/* For who looks: metrics, checks, tests.  Borrowed, until node_close. */
struct node_parts {
    struct auth_tokens *tokens;
    struct driver *driver;
    struct peer_transport *transport;
    const struct node_backup *backup;
    const struct divergence_check *divergence;
    struct service *service;
    struct metrics *metrics; /* served by the pages, filled by the program */
    struct grpc_server *grpc;
    struct net_server *net; /* of the clients */
};

/* 0 when every address can be bound now, before the data directory is touched; else etcd's text. */
MUST_USE int node_probe_ports(const struct node_config *config, char text[DRIVER_TEXT_BYTES]);

/* The sockets of a member that is not there yet: one page for the other members, some for who looks
 * whether it lives.  net is closed before node_listen.  Failure as of node_listen. */
MUST_USE int node_listen_early(const struct node_config *config, struct net_server *net,
                               const struct net_http_handler *peer_handler,
                               const struct net_http_handler *checks, size_t check_count,
                               char text[DRIVER_TEXT_BYTES]);

MUST_USE int node_open(const struct node_config *config, struct node **out,
                       char text[DRIVER_TEXT_BYTES]);
/* After a failure only node_close may follow. */
MUST_USE int node_listen(struct node *n, char text[DRIVER_TEXT_BYTES]);
void node_start(struct node *n);
/* Once or more often; on_ended comes later. */
void node_stop(struct node *n);
/* The check that on_backup_verifiable began: its result is in the store. */
void node_verification_ended(struct node *n, const char *problem); /* "": it has a result */
/* ENDED, or never started. */
void node_close(struct node *n);

enum node_stage node_stage(const struct node *n);
/* It stops, or has ended, because it could not go on. */
bool node_has_failed(const struct node *n);
const struct node_parts *node_parts(const struct node *n);

#endif
