/* SPDX-License-Identifier: Apache-2.0
 *
 * The node's state and the functions that its files share. Private to the node module.
 */
#ifndef NODE_INTERNAL_H
#define NODE_INTERNAL_H

#include "node/node.h"
#include "autopilot/autopilot.h"
#include "backup/datadir/replacement.h"
#include "backup/uploader/agent.h"
#include "integrity/hash_check_runner.h"
#include "integrity/divergence_check.h"
#include "integrity/page_repair.h"
#include "membership/initial_cluster.h"
#include "net/http_request.h"
#include "peer/endpoints.h"
#include "peer/peer.h"
#include "net/server.h"

enum {
    NODE_VERSION_REQUESTS_MAX = 2 * RAFT_MEMBERS_MAX,
    NODE_LISTENERS_MAX = 2 * NODE_URLS_MAX,
};

/* One /version request to a peer. */
struct node_version_request {
    struct node *owner;
    struct net_request_handle *request; /* NULL: completed */
    struct core_member_version version;
};

struct marker_watch {
    struct env_timer timer;
    struct env_job job;
    bool is_busy;
    uint64_t known_id; /* of the marker in force at the last poll; 0: none */
    struct restore_space space;
    /* The job owns these while it is busy. */
    uint64_t found_id;
    struct restore_space found_space;
};

struct replacement_watch {
    struct replacement_record record;
    bool is_unsaved;
    struct env_timer poll_timer, fence_timer;
    struct initial_cluster list;
    struct listed_machine *machines;
    size_t machine_count;
};

struct node {
    struct node_config config;
    struct node_parts parts;
    enum node_stage stage;
    bool has_failed;
    bool is_isolated;
    bool is_clients_ended;
    bool is_peers_ended;
    bool is_backup_stopping;
    bool is_backup_ended;
    bool is_repair_ended;
    bool is_divergence_ended;
    struct autopilot *autopilot; /* NULL without --join */
    struct hash_check_runner *checker;
    struct page_repair page_repair;
    struct divergence_check divergence;
    struct marker_watch marker_watch;
    struct replacement_watch replacement;

    /* Clients. */
    struct httpapi *httpapi;
    struct net_listener *listeners[NODE_LISTENERS_MAX]; /* paused until the member serves */
    size_t listener_count;
    struct env_timer withdrawal_timer; /* runs while clients are turned away for a passing reason */

    /* Peers have their own net_server, which runs before clients are served and while they
     * drain. */
    struct net_server *peer_server;
    struct net_conn_pool *pool;       /* connections for HTTP requests to peers */
    struct service_peers peer_client; /* lets the service send requests to peers */
    struct node_version_request version_requests[NODE_VERSION_REQUESTS_MAX];
    size_t version_count; /* in the current round */
    size_t versions_pending;
    uint64_t peers_changed_ms; /* the start, or when a peer last connected or disconnected */
    void (*on_peers_ended)(void *arg); /* from node_peers_stop */
};

/* Ends the node if all of its components have stopped. */
void node_maybe_end(struct node *n);

/* Ends the member's work for clients, peers and the backup, for good. Its calls fail with `err`, and
 * the others count it as down. Only the first call has an effect. */
void node_isolate(struct node *n, int err);

/* replacement_watch.c */
/* Stops the member at once if its record or the startup's answers demand it, and starts polling. */
void node_replacement_watch_start(struct node *n);
/* Stops polling, and cancels the requests. */
void node_replacement_watch_stop(struct node *n);

/* marker_watch.c */
/* Starts polling the restore marker, if the member has --join. */
void node_marker_watch_start(struct node *n);
/* Stops polling. A job that still runs calls node_maybe_end. */
void node_marker_watch_stop(struct node *n);

/* listen.c */
/* Binds the peer URLs on `net`, with the transport's handlers. An error is described in `error`. */
MUST_USE int node_listen_peers(const struct node_config *c, struct net_server *net,
                               const struct peer_transport *transport, struct buf *error);
/* Pauses or resumes accepting client connections. */
void node_listeners_pause(struct node *n, bool is_paused);
/* Logs "serving client traffic ..." for each client listener. */
void node_listeners_log(const struct node *n);

/* Sets the driver's transport callbacks. Their argument must be the node. */
void node_hooks_set(struct driver_config *dc);
/* Creates the transport and the peer server. The driver must be open. */
void node_peers_open(struct node *n);
/* Logs that the cluster has removed this member, and stops the node. `arg` is the node. */
void node_on_removed(void *arg);
/* Closes all peer connections, and later calls on_ended(node) once. */
void node_peers_stop(struct node *n, void (*on_ended)(void *arg));
/* Frees the transport, the connection pool and the peer server. */
void node_peers_close(struct node *n);

/* Collects the active health conditions; a callback of service_options. `arg` is the node. */
void node_conditions(void *arg, struct condition_set *set);

/* The handlers of the peer port, for peer_config. Their argument is the node. */
extern const struct peer_endpoints node_peer_handlers;

#endif
