/* SPDX-License-Identifier: Apache-2.0
 *
 * Private structs of the transport.
 *
 *   peer_transport --- peer --- writer x 2   streams that the peer dials: messages to it
 *                  |       |--- reader x 2   streams that we dial: messages from it
 *                  |       |--- pipeline     POST /raft, up to PEER_PIPES connections
 *                  |       '--- probe        GET /raft/probing
 *                  |--- post_in, peer_request, snap_in    incoming requests
 *                  '--- snap_out             POST /raft/snapshot
 *
 * A peer may be removed from inside one of its own callbacks. It therefore stays in `stopped_peers`
 * until the end of the loop iteration.
 */
#ifndef PEER_INTERNAL_H
#define PEER_INTERNAL_H

#include "base/limits.h"
#include "http/h1.h"
#include "peer/access.h"
#include "peer/frame.h"
#include "peer/message.h"
#include "peer/endpoints.h"
#include "peer/peer.h"
#include "peer/queue.h"
#include "net/http_client.h"
#include "snap/snap.h"

enum {
    PEER_PIPES = 4,     /* connections per pipeline */
    PEER_TICK_MS = 500, /* granularity of the timeouts below, except redialing */
    PEER_LINK_HEARTBEAT_MS = 1600,
    PEER_IO_MIN_MS = 5000,     /* minimum of read_ms and write_ms, as in etcd */
    PEER_READ_GRACE_MS = 3000, /* added to read_ms before a silent stream is closed */
    PEER_REDIAL_MIN_MS = 100,  /* as in etcd */
    PEER_REDIAL_MAX_MS = 800,
    PEER_OTHER_CLUSTER_MS = 10000,
    PEER_DIAL_EXTRA_MS = 1000, /* dial timeout = this + election timeout */
    PEER_PROBE_MS = 4000,
    PEER_POST_TIMEOUT_MS = 10000,
    PEER_PIPE_IDLE_MS = 2000,           /* Go listeners close idle connections after 5 s */
    PEER_SNAPSHOT_STALL_MS = 30000,     /* without progress, on either side */
    PEER_SNAPSHOT_RESPONSE_MS = 300000, /* the receiver syncs the file before it responds */
    /* It also verifies the file, so the wait grows with the size at this rate: 20 MB/s. */
    PEER_SNAPSHOT_VERIFY_BYTES_PER_MS = 20000,
    PEER_CLOCK_DIFF_MS = 1000,
    PEER_HEX_MAX = 17,
    PEER_HEADERS_MAX = 8,
};

struct peer;

/* ---- stream_writer.c ---- */

struct peer_writer {
    struct peer *peer;
    enum peer_channel channel;
    struct net_http_req *req; /* the peer's GET; NULL if not attached */
    struct peer_position pos;
    struct peer_queue urgent; /* whole frames; message channel only */
    struct peer_queue bulk;
    uint64_t heartbeat_ms; /* time of the last link heartbeat */
    /* when the connection last accepted bytes or the queues were empty */
    uint64_t progress_ms;
};

/* Initializes a detached writer. */
void peer_writer_init(struct peer_writer *w, struct peer *p, enum peer_channel channel);
/* Frees the queues of a detached writer. */
void peer_writer_deinit(struct peer_writer *w);
/* Starts the response to the peer's GET, ending any previous stream. */
void peer_writer_attach(struct peer_writer *w, struct net_http_req *req);
/* Forgets the request and drops queued frames; if there were any, it reports the peer unreachable.
 * `must_finish` also ends the response. */
void peer_writer_detach(struct peer_writer *w, bool must_finish);
/* Queues a message on an attached writer. Returns false if it was dropped because the queue is
 * full. */
bool peer_writer_push(struct peer_writer *w, const struct raft_message *m);
/* Writes queued frames while the connection accepts them. */
void peer_writer_flush(struct peer_writer *w);
/* Sends link heartbeats and aborts a stalled stream. */
void peer_writer_tick(struct peer_writer *w, uint64_t now_ms);

/* ---- stream_reader.c ---- */

struct peer_reader {
    struct peer *peer;
    enum peer_channel channel;
    struct net_http_client *client; /* NULL between attempts */
    struct peer_decoder decoder;
    struct env_timer timer; /* starts the next attempt */
    uint64_t dial_ms;       /* time of the last attempt */
    size_t url;             /* index of the URL of the last attempt */
    uint64_t last_read_ms;  /* when the last byte arrived */
    unsigned failures;      /* consecutive failed attempts */
    int last_status;        /* HTTP status of the last response; 0 before the first */
    bool is_open;           /* the peer responded with 200 */
};

/* Initializes an idle reader. */
void peer_reader_init(struct peer_reader *r, struct peer *p, enum peer_channel channel);
/* Frees a stopped reader. */
void peer_reader_deinit(struct peer_reader *r);
/* Dials as soon as the redial interval allows. */
void peer_reader_start(struct peer_reader *r);
/* Closes the connection and cancels redialing. */
void peer_reader_stop(struct peer_reader *r);
/* Resets the redial backoff, because the peer is known to be up. */
void peer_reader_reset_backoff(struct peer_reader *r);
/* Closes and redials a silent stream. */
void peer_reader_tick(struct peer_reader *r, uint64_t now_ms);

/* ---- pipeline.c ---- */

struct peer_post {
    struct list_node node;
    struct buf body;
};

struct peer_pipe {
    struct peer *peer;
    struct net_http_client *client;
    size_t url;             /* index of the URL of `client` */
    struct peer_post *post; /* the message in flight */
    uint64_t used_ms;
    int status;
    const char *rejection; /* peer_rejection_reason of the response; static */
    /* a response has arrived on this connection, so the peer accepts our certificate */
    bool has_response;
};

struct peer_pipeline {
    struct list urgent;
    struct list bulk;
    size_t count;
    size_t bytes;
    uint64_t retry_ms; /* messages are dropped until this time after a failure */
    struct peer_pipe pipes[PEER_PIPES];
};

/* Initializes an empty pipeline. */
void peer_pipeline_init(struct peer *p);
/* Drops queued messages and closes all connections. */
void peer_pipeline_deinit(struct peer *p);
/* Queues a message. Returns false if the queue is full or the pipeline is backing off. */
bool peer_pipeline_push(struct peer *p, const struct raft_message *m);
/* Times out requests and closes idle connections. */
void peer_pipeline_tick(struct peer *p, uint64_t now_ms);

/* ---- probe.c ---- */

struct peer_probe {
    struct peer *peer;
    struct net_http_client *client;
    size_t url;       /* index of the URL of `client` */
    uint64_t sent_ns; /* monotonic; 0 if no probe is in flight */
    int64_t sent_wall_ns;
    uint64_t next_ms;
    uint64_t rtt_ns;
    int status;
    struct buf body;
    bool is_ok;
    bool was_failure_logged; /* a run of failures is logged once */
    bool was_drift_logged;
};

/* Initializes the prober. */
void peer_probe_init(struct peer_probe *b, struct peer *p);
/* Closes its connection and frees its buffer. */
void peer_probe_deinit(struct peer_probe *b);
/* Sends a probe every PEER_PROBE_MS, except to a remote. */
void peer_probe_tick(struct peer_probe *b, uint64_t now_ms);
/* Parses the peer's wall clock time from a probe response. Returns ERR_MALFORMED if it is
 * invalid. */
MUST_USE int peer_probe_parse(struct slice body, int64_t *out_wall_ns);

/* ---- failure_detector.c ---- */

struct peer_failure_detector {
    unsigned closed;  /* bit per peer_channel: the peer closed that incoming stream */
    uint32_t refused; /* bit per URL: a connection was refused since a stream last opened */
    bool is_reported;
};

/* Records that an incoming stream was opened. */
void peer_detector_on_open(struct peer *p, enum peer_channel channel);
/* Records that an incoming stream ended. `by_peer` is false for a timeout or a local close. */
void peer_detector_on_close(struct peer *p, enum peer_channel channel, bool by_peer);
/* Records that the URL with index `url` refused a connection. */
void peer_detector_on_refused(struct peer *p, size_t url);
/* Reports the peer as down if all conditions hold. Call it when an outgoing stream ends. */
void peer_detector_check(struct peer *p);

/* ---- peer.c ---- */

struct peer {
    struct list_node node; /* in peer_transport.peers, sorted by ID, or in stopped_peers */
    struct peer_transport *transport;
    uint64_t id;
    char hex[PEER_HEX_MAX];
    struct strv urls;
    size_t url; /* index of the current URL */
    bool is_remote;
    bool is_stopped;
    uint64_t active_since_ms;
    uint64_t snapshot_since_ms; /* see peer_status */
    bool was_inactive_logged;
    char *last_error; /* NULL if active or never tried */
    struct semver version;
    struct peer_writer writers[PEER_CHANNEL_COUNT];
    struct peer_reader readers[PEER_CHANNEL_COUNT];
    struct peer_pipeline pipeline;
    struct peer_probe probe;
    struct peer_failure_detector detector;
    struct peer_stats stats;
};

/* Allocates a peer without dialing. A remote (`is_remote`) is reached by POST only. */
struct peer *peer_create(struct peer_transport *t, uint64_t id, const struct strv *urls,
                         bool is_remote);
/* Closes all connections. The struct stays valid until peer_free. */
void peer_stop(struct peer *p);
/* Frees a stopped peer. */
void peer_free(struct peer *p);
/* Starts dialing both streams, which makes a remote a full peer. */
void peer_streams_start(struct peer *p);
/* Sets the peer's URLs. If they changed, the first one becomes current. */
void peer_urls_replace(struct peer *p, const struct strv *urls);
/* Runs the periodic work of streams, pipeline and prober. */
void peer_tick(struct peer *p, uint64_t now_ms);
/* Encodes a message into the queue of the channel that etcd would choose. */
void peer_route(struct peer *p, const struct raft_message *m);
/* Flushes both writers. */
void peer_flush(struct peer *p);
/* Marks the peer active, and reports and logs a change. */
void peer_activate(struct peer *p);
/* Marks the peer inactive because `action` failed, and reports and logs a change. */
void peer_deactivate(struct peer *p, const char *action, int err);
/* Like peer_deactivate, but a nonempty `reason` replaces the text of `err`. */
void peer_deactivate_with_reason(struct peer *p, const char *action, int err, const char *reason);
/* Explains why `client` failed with `err` before a response arrived. The text is valid while
 * `client` is. */
const char *peer_no_response_reason(const struct peer *p, const struct net_http_client *client,
                                    int err);
/* Returns true if the response is a rejection by a member of another cluster. */
bool peer_is_cluster_mismatch(const struct peer *p, const struct h1_head *head);
/* Explains a response that rejects a Raft request, or returns "" if there is nothing to add to
 * ERR_REJECTED. The text is static. */
const char *peer_rejection_reason(const struct peer *p, const struct h1_head *head);
/* Switches to the next URL if the one with the index `url` is still the current one. Several
 * connections report the same failure, and must not undo each other's switch. */
void peer_url_failed(struct peer *p, size_t url);
/* Records an X-Server-Version header, if it is valid. */
void peer_set_version(struct peer *p, struct slice text);

/* Dials the current URL. Sets `out_url` to its index, also on failure. */
MUST_USE int peer_client_open(struct peer *p, const struct net_http_client_events *events,
                              void *arg, struct net_http_client **out, size_t *out_url);
/* Fills in the headers of stream, message and snapshot requests (peer-protocol 2.3) and returns
 * their number. Probes do not send them. */
size_t peer_request_headers(const struct peer *p, struct h1_header out[PEER_HEADERS_MAX]);

/* ---- reports ---- */

enum peer_report_kind {
    PEER_REPORT_UNREACHABLE,
    PEER_REPORT_SNAPSHOT_OK,
    PEER_REPORT_SNAPSHOT_FAILED,
    PEER_REPORT_REMOVED,
    PEER_REPORT_ACTIVE,
    PEER_REPORT_INACTIVE,
    PEER_REPORT_DOWN,
};

struct peer_report {
    uint64_t id;
    enum peer_report_kind kind;
};

/* ---- transport.c ---- */

enum { PEER_HANDLERS = 13 };

#define PEER_RESYNC_PATH "/cairn/repair"

struct peer_transport {
    struct env *env;
    uint64_t local_id;
    uint64_t cluster_id;
    char local_hex[PEER_HEX_MAX];
    char cluster_hex[PEER_HEX_MAX];
    const struct compat_state *compat;
    struct buf urls_text; /* this member's peer URLs, comma-separated */
    char *snap_dir;
    uint64_t dial_timeout_ms;
    uint64_t read_ms;  /* timeout for a silent incoming stream */
    uint64_t write_ms; /* timeout for a stalled outgoing stream */
    int (*snapshot_prepare)(struct env_disk *disk, const char *path,
                            const struct raft_snapshot_meta *meta, struct slice v2_json,
                            struct semver sender);
    const struct net_tls_factory *tls;
    const struct peer_events *events;
    const struct peer_endpoints *endpoints;
    struct peer_access access;
    void *arg;

    bool is_resyncing;
    struct net_http_handler handlers[PEER_HANDLERS];
    struct list peers;
    size_t remote_count;
    struct list stopped_peers;
    struct list posts_in;
    struct list endpoint_requests;
    struct list snaps_in;
    size_t snaps_in_count;
    int snap_in_err; /* error of the last snapshot that could not be saved, or 0 */
    raft_index snap_in_err_index;
    uint64_t other_cluster_id; /* see peer_other_cluster */
    uint64_t other_cluster_end_ms;
    struct list snaps_out;
    size_t snaps_out_count;
    void (*on_idle)(void *arg);
    void *idle_arg;
    size_t bodies_bytes;  /* total body size of posts_in */
    uint64_t tmp_counter; /* source of temporary file names */

    struct peer_report *reports;
    size_t report_count;
    size_t report_cap;
    struct env_timer tick;
    unsigned jobs_in_flight; /* worker pool jobs that keep the transport alive */
    bool is_deferred;
    bool is_removal_reported;
    bool is_stopped;
    bool is_destroyed;
};

/* Returns the peer or remote with `id`, or NULL. */
struct peer *peer_find(const struct peer_transport *t, uint64_t id);
/* Queues a report for the end of the loop iteration. */
void peer_report_add(struct peer_transport *t, uint64_t id, enum peer_report_kind kind);
/* Returns true if the message's sender and recipient are acceptable. Works for unsupported types
 * too. */
bool peer_is_for_us(struct peer_transport *t, const struct raft_message *m);
/* Passes a received message to on_message. Returns ERR_MISMATCH if peer_is_for_us rejects it, or
 * ERR_CLOSED after a stop. */
MUST_USE int peer_deliver(struct peer_transport *t, const struct raft_message *m);
/* Keeps the transport alive for a job. */
void peer_transport_hold(struct peer_transport *t);
/* Ends a hold. May call on_idle or free the transport. */
void peer_transport_release(struct peer_transport *t);

/* ---- handlers.c and the request handlers ---- */

/* Builds the route table. */
void peer_handlers_init(struct peer_transport *t);
/* Responds with `text` and a newline as text/plain, optionally with the cluster ID header. */
void peer_respond_text(struct peer_transport *t, struct net_http_req *req, int status,
                       const char *text, bool has_cluster_id);
/* Responds with 500 and closes the connection without ending the body, as etcd does for a rejected
 * message. */
void peer_respond_truncated(struct peer_transport *t, struct net_http_req *req, const char *text);
/* Responds with 405 and an Allow header. */
void peer_respond_bad_method(struct net_http_req *req, const char *allowed);
/* Checks method, version and cluster ID. If it returns false, it has ended the request. */
bool peer_request_check(struct peer_transport *t, struct net_http_req *req, const char *method);
/* Adds an unknown sender as a remote, unless it is a removed member. For a known one, records its
 * version and resets the redial backoff. */
void peer_remote_from_headers(struct peer_transport *t, struct net_http_req *req);

/* pipeline_recv.c */
/* Starts a POST /raft. */
void peer_post_in_request(void *arg, struct net_http_req *req);
/* Buffers the body, within the size limits. */
void peer_post_in_body(void *arg, struct net_http_req *req, struct slice bytes);
/* Decodes and delivers the message, then responds. */
void peer_post_in_end(void *arg, struct net_http_req *req);
/* Frees the request's state after a disconnect. */
void peer_post_in_gone(void *arg, struct net_http_req *req);
/* Rejects all incoming POST requests. */
void peer_posts_in_stop(struct peer_transport *t);

/* snapshot_recv.c */
/* Starts receiving a snapshot. */
void peer_snap_in_request(void *arg, struct net_http_req *req);
/* Parses the message and writes the database in chunks. */
void peer_snap_in_body(void *arg, struct net_http_req *req, struct slice bytes);
/* Commits the database and delivers the snapshot. */
void peer_snap_in_end(void *arg, struct net_http_req *req);
/* Aborts the transfer after a disconnect, unless its body is complete. */
void peer_snap_in_gone(void *arg, struct net_http_req *req);
/* Times out silent senders. */
void peer_snaps_in_tick(struct peer_transport *t, uint64_t now_ms);
/* Aborts all incoming snapshots. */
void peer_snaps_in_stop(struct peer_transport *t);

/* snapshot_send.c */
/* Times out stalled outgoing snapshots. */
void peer_snaps_out_tick(struct peer_transport *t, uint64_t now_ms);
/* Aborts the snapshots being sent to `id`, or all of them if it is 0. */
void peer_snaps_out_stop(struct peer_transport *t, uint64_t id);

/* endpoints.c */
/* Checks access, method and cluster ID, and starts an endpoint request. */
void peer_endpoint_request(void *arg, struct net_http_req *req);
/* Buffers the body, up to LIMIT_PEER_SMALL_BODY_BYTES. */
void peer_endpoint_body(void *arg, struct net_http_req *req, struct slice bytes);
/* Parses the body and calls the member's callback. */
void peer_endpoint_end(void *arg, struct net_http_req *req);
/* Detaches the request after a disconnect. */
void peer_endpoint_gone(void *arg, struct net_http_req *req);
/* Aborts all endpoint requests. Dispatched ones stay valid until the member responds. */
void peer_endpoints_stop(struct peer_transport *t);

/* Records contact with a member of the cluster whose ID, in hex, is `cluster`. */
void peer_other_cluster_record(struct peer_transport *t, struct slice cluster);

#endif
