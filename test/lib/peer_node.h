/* SPDX-License-Identifier: Apache-2.0
 *
 * Minimal member for transport tests: Raft and the peer transport on any env, without a key-value
 * store. Unit tests run it on the simulated network, and interoperability tests on real sockets
 * against etcd.
 *
 * Log writes count as durable immediately. The state machine is a count and a hash of the applied
 * entries. A snapshot's database consists of those two numbers plus padding.
 */
#ifndef TEST_LIB_PEER_NODE_H
#define TEST_LIB_PEER_NODE_H

#include "peer/endpoints.h"
#include "peer/peer.h"
#include "raft/raft.h"
#include "net/server.h"
#include "test/lib/raft_store.h"

struct peer_node_options {
    struct env *env;
    uint64_t id;
    uint64_t cluster_id;
    enum compat_version level;
    const char *listen; /* listen address, e.g. "m1:2380" */
    const char *url;    /* advertised peer URL */
    const char *snap_dir;
    uint32_t heartbeat_ms;
    const struct peer_endpoints *endpoints; /* may be NULL */
    size_t snapshot_bytes;                  /* size of the snapshot databases that it sends */
    /* uncompacted log to restart from after a crash, or NULL */
    const struct raft_store *store;
    /* Called once for each applied entry, in order. May be NULL. */
    void (*on_apply)(void *arg, const struct raft_entry *e);
    void *arg; /* for on_apply and the endpoints */
};

struct peer_node {
    struct peer_node_options o;
    struct raft *raft;
    struct peer_transport *transport;
    struct net_server *net;
    struct net_listener *listener;
    struct raft_store store;
    struct raft_snapshot app; /* applied index, term and configuration */
    uint64_t hash;            /* of all applied data */
    uint64_t count;           /* applied normal entries with data */
    struct env_timer tick;
    uint64_t leader;
    uint64_t removed[16];
    size_t removed_count;
    unsigned unreachables, snapshots_ok, snapshots_failed, snapshots_in, removal_reports,
        active_reports, inactive_reports;
    bool is_deferred;
    bool is_stopped;
    bool net_stopped;
};

/* Creates and starts a node. If `conf` is NULL, the node joins a cluster and learns the
 * configuration from the replicated log. */
struct peer_node *peer_node_create(const struct peer_node_options *o,
                                   const struct raft_conf_state *conf);
/* Stops the transport and the listener. Keep running the env until `net_stopped` is set. */
void peer_node_stop(struct peer_node *n);
/* Frees a node that has stopped completely. */
void peer_node_destroy(struct peer_node *n);
/* Proposes a copy of `data`. Returns 0 or the error of raft_step. */
int peer_node_propose(struct peer_node *n, struct slice data);
/* Proposes a configuration change. Returns 0 or the error of raft_step. */
int peer_node_propose_conf(struct peer_node *n, const struct raft_conf_change *cc);
/* Passes an event to Raft and schedules Ready processing. Returns ERR_CLOSED after a stop. */
int peer_node_step(struct peer_node *n, const struct raft_event *ev);
/* Adds a peer to the transport. */
void peer_node_peer_add(struct peer_node *n, uint64_t id, const char *url);
/* Compacts the log, keeping the last `keep` applied entries. Followers that lag further receive a
 * snapshot. */
void peer_node_compact(struct peer_node *n, raft_index keep);
/* Returns whether the node considers itself the leader. */
bool peer_node_is_leader(const struct peer_node *n);

#endif
