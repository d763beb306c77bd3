/* SPDX-License-Identifier: Apache-2.0
 *
 * The peer transport: Raft messages and snapshots over HTTP/1.1, compatible with etcd's rafthttp.
 *
 * A member has one transport and serves peer_handlers() on its peer listeners. Each stream is
 * dialed by the *receiver* of its messages. Between the local member L and a peer P, and likewise
 * in reverse:
 *
 *   L --- GET /raft/stream/message/<L> ---> P    the response carries P's messages
 *   L --- GET /raft/stream/msgapp/<L>  ---> P    the response carries P's MsgApp
 *   L --- POST /raft                   ---> P    one message, if no stream is attached
 *   L --- POST /raft/snapshot          ---> P    MsgSnap and the database
 *   L --- GET /raft/probing            ---> P    every 4 s
 *
 * A slow, silent or malicious peer costs bounded resources (LIMIT_PEER_* in base/limits.h).
 * peer_send encodes messages into per-peer queues, where heartbeats, votes and acknowledgments
 * overtake data. As in etcd, a message that does not fit is dropped and the peer is reported
 * unreachable.
 *
 * Callbacks: on_message, on_snapshot and on_rtt run from socket events and job completions. The
 * other reports run at the end of the loop iteration, and are discarded after a stop. No function
 * here calls struct peer_events synchronously.
 * Ownership: the transport copies its arguments, except where noted.
 * Errors: none is fatal. Failures are logged, counted and retried. An invalid message closes its
 * connection.
 * Thread: main. See peer-protocol 2, 3; src/member/peer/README.md; test/unit/peer.
 */
#ifndef PEER_PEER_H
#define PEER_PEER_H

#include "env/env.h"
#include "membership/member.h"
#include "raft/types.h"
#include "net/http.h"
#include "net/tls.h"
#include "schema/compat_version.h"

struct peer_transport;

/* A received snapshot. Its database is complete and synced at `path` (<snap_dir>/%016x.snap.db).
 * All fields are borrowed for the call. */
struct peer_snapshot_in {
    const struct raft_message *message; /* RAFT_MSG_SNAP; its snapshot's handle is NULL */
    struct slice v2_json;               /* the sender's v2 store; empty from etcd 3.7 */
    const char *path;
};

/* Callbacks to the member, with peer_config.arg as `arg`. All are required unless noted. */
struct peer_events {
    /* Delivers a message that is addressed to this member and not from a removed one. Returning
     * ERR_MALFORMED closes its connection. Other errors only drop the message, though a POST may
     * get a 500. */
    int (*on_message)(void *arg, const struct raft_message *m);
    /* Delivers a saved snapshot. An error makes the sender report a failure. */
    int (*on_snapshot)(void *arg, const struct peer_snapshot_in *in);
    bool (*is_removed)(void *arg, uint64_t id);
    /* Reports for Raft. Unreachable means that a message to `id` was dropped or may be lost. */
    void (*on_unreachable)(void *arg, uint64_t id);
    void (*on_snapshot_status)(void *arg, uint64_t id, bool has_failed);
    /* Called on each change. Peers start inactive. */
    void (*on_active)(void *arg, uint64_t id, bool is_active);
    /* The peer's process appears to have exited: it closed all streams and refuses connections.
     * Called once until a stream opens again. May be NULL. */
    void (*on_peer_down)(void *arg, uint64_t id);
    /* Reports the round-trip time of a probe. May be NULL. */
    void (*on_rtt)(void *arg, uint64_t id, uint64_t ns);
    /* A peer reports that this member was removed, so it must stop. Called once. */
    void (*on_removed)(void *arg);
};

struct peer_endpoints; /* see peer/endpoints.h */

struct peer_config {
    struct env *env;
    uint64_t local_id;
    uint64_t cluster_id;
    const struct compat_state *compat; /* compatibility version; outlives the transport */
    const struct strv *urls;           /* advertised peer URLs, sorted; copied */
    const char *snap_dir;              /* copied */
    uint32_t election_ms;              /* dial timeout = 1 s + this */
    uint64_t read_ms;                  /* --raft-read-timeout; raised to at least 5 s */
    uint64_t write_ms;                 /* --raft-write-timeout; raised to at least 5 s */
    /* Verifies and corrects a received database on the worker pool, before on_snapshot. An error
     * rejects the snapshot and, except for ERR_LOCKED, deletes the file. May be NULL. */
    int (*snapshot_prepare)(struct env_disk *disk, const char *path,
                            const struct raft_snapshot_meta *meta, struct slice v2_json,
                            struct semver sender);
    /* for https:// and unixs://; if NULL, such URLs fail */
    const struct net_tls_factory *tls;
    const struct peer_events *events;
    const struct peer_endpoints *endpoints; /* non-Raft paths; NULL: they return 404 */
    bool allows_insecure;                   /* allow /cairn/ without TLS from other machines */
    /* The member is waiting for a replacement database. It accepts only a resync snapshot, and its
     * endpoints return 503. */
    bool is_resyncing;
    void *arg; /* passed to events and endpoints */
};

/* Creates a transport without peers. The env, TLS factory and callback tables must outlive it. */
struct peer_transport *peer_transport_create(const struct peer_config *config);
/* Ends all streams, requests and transfers, and rejects new ones. Call it before stopping the
 * listener, which attached streams would keep open. Idempotent. */
void peer_transport_stop(struct peer_transport *t);
/* After a stop, calls `on_idle` once, possibly immediately, when no snapshot job is running. Views
 * passed to peer_send_snapshot must stay open until then. */
void peer_transport_when_idle(struct peer_transport *t, void (*on_idle)(void *arg), void *arg);
/* Stops and frees the transport, which may be NULL. Its handlers must be unreachable by now. Do not
 * call it from a callback. */
void peer_transport_destroy(struct peer_transport *t);

/* Returns the handlers for net_listen_options, valid until the transport is destroyed. */
const struct net_http_handler *peer_handlers(const struct peer_transport *t, size_t *out_count);
/* Sets this member's advertised peer URLs, after a MemberUpdate. */
void peer_urls_set(struct peer_transport *t, const struct strv *urls);

/* ---- members ---- */

/* Adds a peer and dials its streams. A known ID gets the new URLs, and a remote becomes a full
 * peer. `id` must not be the local ID, and the URLs should have passed urls_check. */
void peer_add(struct peer_transport *t, uint64_t id, const struct strv *urls);
/* Adds a *remote*: a member that is not in the applied configuration yet and is reached by POST
 * only. A joining or lagging member needs this. Does nothing if `id` is known or LIMIT_PEER_REMOTES
 * is reached. */
void peer_remote_add(struct peer_transport *t, uint64_t id, const struct strv *urls);
/* Replaces the URLs of a known peer. */
void peer_update(struct peer_transport *t, uint64_t id, const struct strv *urls);
/* Closes all connections to a peer and forgets it. Ignores an unknown ID. */
void peer_remove(struct peer_transport *t, uint64_t id);
/* Makes the peers equal to the other members of `ms`. Remotes that are not in `ms` stay. */
void peer_members_set(struct peer_transport *t, const struct membership *ms);

/* ---- sending ---- */

/* Queues and sends messages, preserving their order within a channel. Drops MsgSnap, messages to
 * unknown IDs, and a MsgAppResp that the next message supersedes. Never blocks. */
void peer_send(struct peer_transport *t, const struct raft_message *messages, size_t count);

/* A MsgSnap with its database. */
struct peer_snapshot {
    const struct raft_message *message; /* borrowed for the call */
    /* The snapshot's metadata: the index and term applied in the database. */
    const struct raft_snapshot_meta *meta; /* borrowed for the call */
    struct slice v2_json;                  /* borrowed for the call; required by etcd 3.5 and 3.6 */
    uint64_t db_bytes;
    /* Sends to the resync endpoint. On the normal one, Raft would take the sender for the
     * leader. */
    bool is_for_resync;
    /* Reads `len` bytes of the database at `off`. Runs on the worker pool, one call at a time. */
    int (*read)(void *arg, uint64_t off, void *dst, size_t len);
    /* Called exactly once on the main thread when the transport no longer needs the database. */
    void (*release)(void *arg);
    void *arg;
};

/* Starts sending a snapshot. Unless the transport stops first, the result arrives through
 * on_snapshot_status, and a failure also through on_unreachable. If the transfer cannot start,
 * s->release is called before this function returns. */
void peer_send_snapshot(struct peer_transport *t, const struct peer_snapshot *s);

/* Fails the snapshots that Raft sent before `term`. Their receiver would ignore them, and each
 * election would add a transfer that competes for its link and disk. Thread: main. */
void peer_cancel_old_snapshots(struct peer_transport *t, raft_term term);

/* ---- queries ---- */

enum peer_channel { PEER_CHANNEL_MESSAGE, PEER_CHANNEL_MSGAPP, PEER_CHANNEL_COUNT };

struct peer_stats {
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t sent_messages;
    uint64_t received_messages;
    uint64_t sent_failures; /* messages dropped or not delivered */
    uint64_t snapshots_sent;
    uint64_t snapshots_failed;
    uint64_t snapshots_received;
    uint64_t disconnects; /* transitions from active to inactive */
};

struct peer_status {
    uint64_t id;
    bool is_remote;
    bool is_active;
    uint64_t active_since_ms;             /* env_mono_ms; 0 if inactive */
    struct semver version;                /* last X-Server-Version received; unset if none */
    bool can_send[PEER_CHANNEL_COUNT];    /* the peer's stream request is attached */
    bool can_receive[PEER_CHANNEL_COUNT]; /* our stream request is open */
    uint64_t rtt_ns;                      /* of the last probe; 0 if none */
    uint64_t snapshot_since_ms;           /* start of the snapshot that is being sent to it, or 0 */
    bool is_probe_ok;
    const char *last_error; /* why it is inactive, or ""; valid for this loop iteration */
    struct peer_stats stats;
};

/* Returns the status of one peer, or ERR_NOT_FOUND. */
MUST_USE int peer_status(const struct peer_transport *t, uint64_t id, struct peer_status *out);
/* Writes up to `max` statuses in ascending ID order. Returns the total number of peers. */
size_t peer_statuses(const struct peer_transport *t, struct peer_status *out, size_t max);
/* Returns true while a snapshot is being received or verified, and sets *out_bytes to the bytes
 * received. */
bool peer_is_receiving(const struct peer_transport *t, uint64_t *out_bytes);
/* Returns the error with which saving or verifying a received snapshot last failed. Returns 0 if
 * none failed, or if `applied`, the member's applied index, has reached that snapshot since. */
int peer_snapshot_save_error(const struct peer_transport *t, raft_index applied);
/* Returns the ID of another cluster whose member has dialed this one, or has responded at a peer's
 * URL, in the last 10 s. Returns 0 if there is none. */
uint64_t peer_other_cluster(const struct peer_transport *t);
/* Returns the peer's URLs, or NULL if `id` is unknown. They are borrowed until the peer is updated
 * or removed. */
const struct strv *peer_urls(const struct peer_transport *t, uint64_t id);

/* Asserts all invariants. */
void peer_transport_check(const struct peer_transport *t);

#endif
