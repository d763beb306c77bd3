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
#include "net/ask.h"
#include "peer/pages.h"
#include "peer/peer.h"
#include "net/server.h"

enum {
    ASSEMBLY_ASKS_MAX = 2 * RAFT_MEMBERS_MAX,
    ASSEMBLY_DOORS_MAX = 2 * ASSEMBLY_URLS_MAX,
};

/* A question of the version round. */
struct assembly_version_ask {
    struct assembly *owner;
    struct net_ask *ask; /* NULL: answered */
    struct core_version version;
};

struct assembly {
    struct assembly_config config;
    struct assembly_parts parts;
    enum assembly_stage stage;
    bool has_failed;
    bool is_clients_ended;
    bool is_peers_ended;
    bool is_backup_stopping;
    bool is_backup_ended;
    bool is_mend_ended;
    bool is_compare_ended;
    struct assembly_backup backup;
    struct assembly_mend mend;
    struct assembly_compare compare;

    /* Clients. */
    struct web *web;
    struct net_listener *doors[ASSEMBLY_DOORS_MAX]; /* where they wait until they are served */
    size_t door_count;

    /* Peers: an net_server of their own, served before clients are and while they are drained. */
    struct net_server *peer_rpc;
    struct net_ask_pool *pool;  /* of the service's questions */
    struct service_peers asker; /* the service's way to ask */
    struct assembly_version_ask asks[ASSEMBLY_ASKS_MAX];
    size_t ask_count; /* of the version round */
    size_t asks_open;
    uint64_t peers_changed_ms; /* the start, or when a peer last connected or disconnected */
    void (*on_peers_ended)(void *arg); /* of assembly_peers_stop */
};

/* listen.c */
MUST_USE int assembly_listen_peers(const struct assembly_config *c, struct net_server *net,
                                   const struct peer_transport *transport, char *text);
void assembly_doors_hold(struct assembly *a, bool is_held);
/* "serving client traffic ...", for each of them. */
void assembly_doors_tell(const struct assembly *a);

/* peers.c: the driver's hooks; their arg is the assembly. */
void assembly_hooks_set(struct driver_config *dc);
/* What follows from the configuration alone. */
struct peer_config assembly_peer_config(const struct assembly_config *c);
struct net_server *assembly_peer_server_create(const struct assembly_config *c);
/* The driver is open. */
void assembly_peers_open(struct assembly *a);
/* on_ended(assembly) once, later. */
void assembly_peers_stop(struct assembly *a, void (*on_ended)(void *arg));
void assembly_peers_close(struct assembly *a);

/* conditions.c: for service_options; arg is the assembly. */
void assembly_conditions(void *arg, struct condition_set *set);

/* pages.c: for peer_config; the same arg. */
extern const struct peer_pages assembly_pages;

#endif
