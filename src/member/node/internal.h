/* SPDX-License-Identifier: Apache-2.0
 *
 * node/internal: the member's parts.  Private to assembly.
 */
#ifndef NODE_INTERNAL_H
#define NODE_INTERNAL_H

#include "node/node.h"
#include "node/backup.h"
#include "integrity/divergence_check.h"
#include "integrity/page_repair.h"
#include "net/http_request.h"
#include "peer/endpoints.h"
#include "peer/peer.h"
#include "net/server.h"

enum {
    NODE_VERSION_REQUESTS_MAX = 2 * RAFT_MEMBERS_MAX,
    NODE_LISTENERS_MAX = 2 * NODE_URLS_MAX,
};

/* A question of the version round. */
struct node_version_request {
    struct node *owner;
    struct net_request_handle *request; /* NULL: answered */
    struct core_member_version version;
};

struct node {
    struct node_config config;
    struct node_parts parts;
    enum node_stage stage;
    bool has_failed;
    bool is_clients_ended;
    bool is_peers_ended;
    bool is_backup_stopping;
    bool is_backup_ended;
    bool is_repair_ended;
    bool is_divergence_ended;
    struct node_backup backup;
    struct page_repair page_repair;
    struct divergence_check divergence;

    /* Clients. */
    struct httpapi *httpapi;
    struct net_listener *listeners[NODE_LISTENERS_MAX]; /* where they wait until they are served */
    size_t listener_count;

    /* Peers: an net_server of their own, served before clients are and while they are drained. */
    struct net_server *peer_server;
    struct net_conn_pool *pool;       /* of the service's questions */
    struct service_peers peer_client; /* the service's way to ask */
    struct node_version_request version_requests[NODE_VERSION_REQUESTS_MAX];
    size_t version_count; /* of the version round */
    size_t versions_pending;
    uint64_t peers_changed_ms; /* the start, or when a peer last connected or disconnected */
    void (*on_peers_ended)(void *arg); /* of node_peers_stop */
};

/* listen.c */
MUST_USE int node_listen_peers(const struct node_config *c, struct net_server *net,
                               const struct peer_transport *transport, char *text);
void node_listeners_pause(struct node *n, bool is_paused);
/* "serving client traffic ...", for each of them. */
void node_listeners_log(const struct node *n);

/* peers.c: the driver's hooks; their arg is the assembly. */
void node_hooks_set(struct driver_config *dc);
/* What follows from the configuration alone. */
struct peer_config node_peer_config(const struct node_config *c);
struct net_server *node_peer_server_create(const struct node_config *c);
/* The driver is open. */
void node_peers_open(struct node *n);
/* on_ended(assembly) once, later. */
void node_peers_stop(struct node *n, void (*on_ended)(void *arg));
void node_peers_close(struct node *n);

/* conditions.c: for service_options; arg is the assembly. */
void node_conditions(void *arg, struct condition_set *set);

/* peer_handlers.c: for peer_config; the same arg. */
extern const struct peer_endpoints node_peer_handlers;

#endif
