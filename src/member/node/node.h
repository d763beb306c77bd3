/* SPDX-License-Identifier: Apache-2.0
 *
 * A complete member: data directory, peer transport, services, HTTP endpoints and their sockets.
 *
 * These components depend on each other, and a wrong order of startup or shutdown loses writes or
 * leaves clients waiting. The order is defined here, on any env, so that the simulator and the
 * crash tests exercise the one that the server uses.
 *
 *     OPEN            the data directory is read, the components exist       node_open
 *     LISTENING       the sockets are bound; client listeners are paused     node_listen
 *     STARTING        finds a leader, applies the log, publishes itself      node_start
 *     CHECKING        compares its data with the peers, if configured
 *     SERVING         accepts clients                                        on_serving
 *     DRAINING        transfers leadership, sends GOAWAY, finishes the       node_stop
 *                     accepted requests and commits everything
 *     DISCONNECTING   closes the peer connections; the last responses leave
 *     ENDED           nothing is in flight                                   on_ended
 *
 * Invariants:
 * - I1 Stages only advance. A stop may begin in any stage from STARTING on.
 * - I2 The transport runs until the driver has stopped, because the leadership transfer needs it.
 *   Only a fenced member stops its transport at once.
 *
 * Everything that the configuration points to must outlive the node, except what driver_config uses
 * only at startup. Functions with an `error` argument describe a failure there, in etcd's words.
 * After a later fatal error, the node calls on_fatal and stops by itself.
 *
 * Thread: main. See client-api 4.1, 4.6; cli.md 1.6-1.9; test/unit/node, sim/, test/crash.
 */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "auth/token.h"
#include "backup/repository/types.h"
#include "backup/datadir/marker.h"
#include "driver/driver.h"
#include "httpapi/httpapi.h"
#include "base/strv.h"
#include "integrity/db_resync.h"
#include "metrics/metrics.h"
#include "objstore/objstore.h"
#include "net/server.h"
#include "net/tls.h"
#include "service/service.h"

enum { NODE_URLS_MAX = 16, NODE_MARKER_POLL_MS = 500 };

struct node;
struct autopilot_change;
struct backup_agent;
struct backup_upstream;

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

/* Functions that need a real operating system. node_config.host may be NULL, as in the
 * simulator. */
struct node_host {
    struct httpapi_process process;
    void (*append_errno)(struct buf *error); /* see os_append_errno */
};

/* Callbacks. `arg` is node_config.arg. */
struct node_events {
    void (*on_serving)(void *arg); /* clients are accepted now */
    /* the node has stopped; close it after this callback returns */
    void (*on_ended)(void *arg);
    /* Only with --join: a restore marker holds this machine. Stop the node, and run the startup
     * again. */
    void (*on_marked)(void *arg);
    /* The remaining callbacks may be NULL. */
    void (*on_fatal)(void *arg, int err, const char *text); /* the node then stops */
    void (*on_removed)(void *arg); /* removed from the cluster; the node then stops */
    /* A call has arrived and may still be rejected. `msg` is the request of a unary call. */
    void (*on_call)(void *arg, struct grpc_call *call, struct slice msg);
    void (*on_handled)(void *arg, struct grpc_call *call, enum grpc_code code, uint64_t ns);
    void (*on_rtt)(void *arg, uint64_t member_id, uint64_t ns);
    /* A quorum hash has reached the backup, so it can be verified. Call node_verification_ended
     * afterwards. `timeline` is the timeline's directory, a slash, and its ID in hex. */
    void (*on_backup_verifiable)(void *arg, const char *timeline);
    /* Adds the health conditions (health/conditions.h) that only the process knows to `set`. Not
     * called on a fenced member. */
    void (*on_conditions)(void *arg, struct condition_set *set);
    /* As the leader, this member has proposed a membership change for --join. */
    void (*on_join_change)(void *arg, const struct autopilot_change *change);
    /* For tests: replaces peer_send, and may drop, duplicate and reorder messages. */
    void (*on_messages)(void *arg, const struct raft_message *messages, size_t count);
};

struct node_config {
    struct env *env;
    struct driver_config driver; /* the node sets env, tokens, the callbacks and arg */
    /* the node sets driver, peers, backup, conditions and the values from driver_config */
    struct service_options service;
    struct auth_tokens_options tokens; /* the node sets disk */
    struct node_urls client_urls;
    struct node_urls client_http_urls; /* if not empty, client_urls serve only gRPC */
    struct node_urls metrics_urls;
    struct node_urls peer_urls;
    struct env_listen_options net;   /* for all sockets */
    uint64_t client_connections_max; /* including HTTP; 0: LIMIT_CONNECTIONS */
    uint64_t peer_connections_max;
    /* process limit in bytes, which bounds client buffers; 0: defaults */
    uint64_t memory_max;
    uint32_t max_concurrent_streams; /* 0: not advertised */
    uint64_t ping_min_ms;
    uint64_t ping_interval_ms;
    uint64_t ping_timeout_ms;
    uint64_t peer_read_ms; /* timeout of peer connections; at least 5 s */
    uint64_t peer_write_ms;
    bool has_initial_corrupt_check;
    uint64_t corrupt_check_ms; /* see hash_check_runner_options, also for the next field */
    uint64_t compact_hash_check_ms;
    uint64_t divergence_pause_ms; /* between divergence checks; 0 = default */
    bool repairs_without_quorum;  /* waives R4 of integrity/corrupt_db_replace.h */
    bool
        has_join_list; /* --join; driver.initial_cluster is its list, and driver.is_existing_cluster is set */
    struct restore_markers markers; /* as the startup has read them */
    /* What the listed machines have just answered at /cairn/restore, or NULL. Valid until node_start. */
    const struct strv *startup_answers;
    bool has_standby_source;   /* --standby-of */
    const char *real_data_dir; /* driver.data_dir, absolute and without links; may be NULL */
    bool has_json_gateway;
    bool has_pprof;
    const struct strv *cors; /* NULL allows all, as for host_whitelist */
    const struct strv *host_whitelist;
    bool rejects_other_sites; /* as in httpapi_options */
    /* TLS. Each is NULL if no URL needs it. */
    const struct net_tls_factory *client_tls;      /* for https:// in client_urls */
    const struct net_tls_factory *client_http_tls; /* for client_http_urls */
    const struct net_tls_factory *metrics_tls;     /* for metrics_urls */
    const struct net_tls_factory *peer_tls;        /* for connections accepted on peer_urls */
    /* for dialing other members' https:// URLs */
    const struct net_tls_factory *peer_dial_tls;
    struct objstore_options backup_to; /* url NULL or "": no backup; the node sets env */
    /* for simulations: replaces backup_to; the node takes ownership */
    struct objstore *backup_store;
    uint64_t backup_interval_ms;
    int64_t backup_base_age_s;   /* between base backups; 0: one day */
    uint32_t backup_piece_bytes; /* per piece of a base backup; 0: the maximum */
    struct backup_retention backup_retention;
    bool allows_insecure_extensions;   /* serve Cairn's own peer endpoints over http:// too */
    const char *backup_auth_key_files; /* comma-separated; NULL or "": no authentication */
    /* certificate files, comma-separated; NULL or "": no encryption */
    const char *backup_encrypt_to;
    const struct backup_upstream *backup_upstream; /* NULL unless the member is a standby */
    const struct node_host *host;
    const struct node_events *events;
    void *arg;
};

/* The components, for metrics, checks and tests. Borrowed until node_close. */
struct node_parts {
    struct auth_tokens *tokens;
    struct driver *driver;
    struct peer_transport *transport;
    struct backup_agent *backup;
    const struct divergence_check *divergence;
    struct service *service;
    struct metrics *metrics; /* served by the endpoints, filled by the program */
    struct grpc_server *grpc;
    struct net_server *net; /* the client server */
};

/* Returns what a machine with this configuration reports to `cairnctl restore`. Borrows from `c`. */
struct restore_machine node_restore_machine(const struct node_config *c,
                                            struct restore_space space);

/* Binds and releases every listen address, to detect conflicts before the data directory is
 * touched. Returns 0 or the listen error. */
MUST_USE int node_probe_ports(const struct node_config *config, struct buf *error);

/* Listens on `net` before the member exists. The peer URLs serve `peer_handler`, and all other URLs
 * serve the health handlers `checks`. Close `net` before node_listen. Returns 0 or the listen
 * error. */
MUST_USE int node_listen_early(const struct node_config *config, struct net_server *net,
                               const struct net_http_handler *peer_handler,
                               const struct net_http_handler *checks, size_t check_count,
                               struct buf *error);

/* Replaces a corrupt database with another member's, before node_open. `config` must outlive the
 * resync. Results and errors are those of db_resync_start. */
MUST_USE int node_resync_start(const struct node_config *config, db_resync_fn on_ended, void *arg,
                               struct buf *error);

/* Opens the data directory and creates all components. Blocks. Returns 0, an error of driver_open,
 * or an error for invalid token or backup settings. Free the node with node_close. */
MUST_USE int node_open(const struct node_config *config, struct node **out, struct buf *error);
/* Binds all sockets. After an error, only node_close may follow. */
MUST_USE int node_listen(struct node *n, struct buf *error);
/* Starts the member after node_listen. on_serving follows when it is ready. */
void node_start(struct node *n);
/* Starts a graceful shutdown; on_ended follows later. Idempotent. The node must have been
 * started. */
void node_stop(struct node *n);
/* Returns true if the member has stopped because a restore has replaced its cluster. */
bool node_is_replaced(const struct node *n);
/* Appends the revision of such a member, and the two commands that end its state. */
void node_replacement_describe(const struct node *n, struct buf *out);
/* Reports the end of the verification that on_backup_verifiable started. `problem` is why it has no
 * result, or "" if the result is in the repository. */
void node_verification_ended(struct node *n, const char *problem);
/* Closes the files and frees the node. It must have ended or never have been started. */
void node_close(struct node *n);

/* Returns true while a member with --join does not vote. */
bool node_is_joining(const struct node *n);
/* Returns the current stage. */
enum node_stage node_stage(const struct node *n);
/* Returns true if the node is stopping, or has stopped, because of a fatal error or a failed
 * initial corruption check. */
bool node_has_failed(const struct node *n);
/* Returns the components; borrowed until node_close. */
const struct node_parts *node_parts(const struct node *n);

#endif
