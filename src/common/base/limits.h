/* SPDX-License-Identifier: Apache-2.0
 *
 * Compile-time limits of the product, and the defaults of flags.
 *
 * The defaults are defined here so that the code and --help agree.
 */
#ifndef BASE_LIMITS_H
#define BASE_LIMITS_H

/* Client API (client-api 2.0.3). */
#define LIMIT_REQUEST_BYTES_DEFAULT 1572864
#define LIMIT_GRPC_OVERHEAD_BYTES 524288 /* receive limit = request limit + this */
#define LIMIT_TXN_OPS_DEFAULT 128
/* keys that one write may scan, sized to an election timeout (mvcc/write_cost.c) */
#define LIMIT_TXN_KEYS 10000000
#define LIMIT_RESPONSE_BYTES 2147483647 /* etcd's gRPC send limit */
/* committed minus applied index; above it, "too many requests" */
#define LIMIT_APPLY_GAP 5000
/* the same for lease revocations (feature gate PriorityRequest) */
#define LIMIT_APPLY_GAP_REVOKE 10000
#define LIMIT_LEASE_TTL_S 9000000000

/* Backend (docs/internals/storage.md). */
#define LIMIT_QUOTA_BYTES_DEFAULT 2147483648
#define LIMIT_BATCH_INTERVAL_MS 100
#define LIMIT_BATCH_OPS 10000
#define LIMIT_WRITE_BUFFER_BYTES (64u << 20) /* applied, but not yet committed to the file */
#define LIMIT_WRITE_BUFFER_BATCHES 4
/* compaction may use 1/N of the write buffer's operations */
#define LIMIT_BACKGROUND_OPS_DIVISOR 8
/* leaf pages that a commit holds in memory to delete records */
#define LIMIT_COMMIT_LEAVES_BYTES (32u << 20)
/* the file is sized for the peak usage in this window */
#define LIMIT_DEFRAG_WINDOW_MS 3600000
#define LIMIT_DEFRAG_SLACK_BYTES (16u << 20) /* free space kept on top of that peak */
#define LIMIT_PAGE_CACHE_BYTES (32u << 20)
#define LIMIT_COMPACTION_BATCH 1000  /* --compaction-batch-limit */
#define LIMIT_COMPACTION_SLEEP_MS 10 /* --compaction-sleep-interval */

/* WAL and Raft. */
#define LIMIT_WAL_SEGMENT_BYTES 64000000
/* in-memory log; older entries are read from the WAL */
#define LIMIT_RAFT_LOG_BYTES (8u << 20)
#define LIMIT_SNAPSHOT_COUNT_DEFAULT 10000
#define LIMIT_SNAPSHOT_CATCHUP_DEFAULT 5000
#define LIMIT_LEARNERS_DEFAULT 1     /* --max-learners */
#define LIMIT_PENDING_REQUESTS 65536 /* requests between admission and response */
/* their total size; also bounds partly received requests */
#define LIMIT_PENDING_BYTES (256u << 20)
/* Requests below this size reach LIMIT_PENDING_REQUESTS before LIMIT_PENDING_BYTES. */
#define LIMIT_LARGE_REQUEST_BYTES (LIMIT_PENDING_BYTES / LIMIT_PENDING_REQUESTS)
/* Bytes of partly received requests, per connection and per client address
 * (http/client_quota.h). */
#define LIMIT_PENDING_BYTES_CONN (64u << 20)
#define LIMIT_PENDING_BYTES_ADDRESS (128u << 20)

/* Time budget of one event loop iteration. Longer ones are counted as stalls
 * (os/loop_monitor.c). */
#define LIMIT_LOOP_ITERATION_MS 5

/* Disk stall detection (replica/disk_stall.c). An idle disk is probed with one synced block. */
#define LIMIT_DISK_IDLE_MS 10000 /* idle time before a probe */
#define LIMIT_COMMIT_MS 30000    /* a backend commit that takes longer counts as stalled */
#define LIMIT_STALL_LOG_MS 10000 /* minimum interval between log lines about a stall */

/* Reads (architecture.md, Read path). */
/* Size of one uncached read job, and of one burst of a streamed response. */
#define LIMIT_PLAN_CHUNK_BYTES (1u << 20)
#define LIMIT_PLAN_HOLD_MS 60000  /* a reader that takes longer is reset */
#define LIMIT_WATCHES 4194304     /* across all streams of a member; about 250 bytes each */
#define LIMIT_WATCH_KEY_BYTES 256 /* this many key bytes count as one more watch */
/* per connection, even under memory pressure (http/client_quota.h) */
#define LIMIT_WATCHES_GUARANTEED 1024
#define LIMIT_WATCH_CREATES_PER_ITER 512 /* per loop iteration, across all streams */
/* watches of closed streams that are removed per loop iteration */
#define LIMIT_WATCH_ENDS_PER_ITER 2048
#define LIMIT_SESSIONS 65536 /* in-flight Lock and Election calls */
/* all response bytes waiting for flow control windows */
#define LIMIT_RESPONSE_BUFFER_BYTES (128u << 20)

/* Network. */
#define LIMIT_CONNECTIONS 65536
#define LIMIT_STREAMS 262144 /* open calls across all connections; about 1.4 KiB each */
/* Open calls per connection and per client address. Both are well below the total, so one client
 * cannot lock out the others. A kube-apiserver has hundreds. */
#define LIMIT_STREAMS_CONN 32768
#define LIMIT_STREAMS_ADDRESS 131072
/* per connection, even under memory pressure (http/client_quota.h) */
#define LIMIT_STREAMS_GUARANTEED 1024
/* Calls that the gRPC proxy forwards. They can all be on one connection to a member, so the total
 * stays below LIMIT_STREAMS_CONN, with room for overcommitment and the proxy's own calls. */
#define LIMIT_FORWARDED_CALLS (LIMIT_STREAMS_CONN / 4 * 3)
#define LIMIT_REJECTION_LOG_MS 10000 /* minimum interval between log lines about rejections */
/* Timeouts for clients that make no progress. */
#define LIMIT_FIRST_BYTE_MS 60000 /* from accept to the first byte */
/* a partly received request is stalled if, in this time, */
#define LIMIT_REQUEST_STALL_MS 60000
#define LIMIT_REQUEST_PROGRESS_BYTES 4096 /* it grows by less than this */
#define LIMIT_WITHDRAWN_HOLD_MS 2000      /* for the first HTTP/2 request to a withdrawn server */
#define LIMIT_DRAIN_MS 1000               /* wait for a client to acknowledge our shutdown */
/* from opening a streaming call to its first message */
#define LIMIT_FIRST_MESSAGE_MS 3600000
/* Unsent bytes per connection above which HTTP handlers and outgoing connections stop writing. */
#define LIMIT_CONN_OUT_BYTES (1u << 20)
#define LIMIT_SENDER_BYTES                                                                         \
    (1u << 20) /* offloaded to the send thread; the main thread sends the rest itself */
/* Response bytes waiting for slow clients (http/client_quota.h, net/eviction.c). */
#define LIMIT_RESPONSE_BUFFER_BYTES_MIN (1u << 20) /* so that /metrics fits any --memory-limit */
#define LIMIT_UNSENT_GUARANTEED (4u << 20)
#define LIMIT_UNSENT_BACKPRESSURE                                                                  \
    (1u << 20) /* per connection; above it, responses are produced only as it drains */
#define LIMIT_UNSENT_SOCKET (64u << 10) /* per socket; above it, writing and reading pause */
/* a connection that accepts nothing for this long may be evicted */
#define LIMIT_UNSENT_STALL_MS 10000
#define LIMIT_GUNZIP_BYTES_PER_ITER (256u << 10) /* gzip output per loop iteration */
/* time for writing per loop iteration; other connections wait for the next */
#define LIMIT_FLUSH_MS_PER_ITER 2
#define LIMIT_CONN_IN_BYTES (4u << 20)     /* request bytes buffered per connection */
#define LIMIT_HEADER_LIST_BYTES (1u << 20) /* as on etcd's TLS port */
#define LIMIT_HTTP1_HEADER_BYTES (1u << 20)
#define LIMIT_TARGET_BYTES 4096 /* path and query of an HTTP request; also a whole redirect */
#define LIMIT_ECHO_BYTES 256    /* of one piece of input that an error or a log line repeats */
#define LIMIT_HTTP1_BODY_BYTES (4u << 20)
#define LIMIT_HEADER_TIMEOUT_MS 300000 /* for request headers; 5 minutes, as in etcd */

/* TLS. */
#define LIMIT_TLS_HANDSHAKE_MS 10000 /* as in etcd; then the connection is closed */
#define LIMIT_TLS_HANDSHAKES 4096    /* in progress per loop; above it, the oldest is closed */
/* handshake jobs on the network thread: one running, one queued */
#define LIMIT_TLS_FLIGHTS 2
#define LIMIT_TLS_FILE_BYTES (4u << 20)
/* certificates of connected peers that a reload checks again */
#define LIMIT_TLS_TRACKED_CERTS 1024
#define LIMIT_TLS_RELOAD_MS 1000 /* interval between checks for changed files */

/* Peers (peer-protocol 2). */
#define LIMIT_PEER_FRAME_BYTES (512u << 20) /* one received message, as on etcd's streams */
/* data queued per stream; etcd queues 4096 messages */
#define LIMIT_PEER_STREAM_BYTES (64u << 20)
/* additional space for heartbeats, votes and acknowledgments */
#define LIMIT_PEER_URGENT_BYTES (1u << 20)
#define LIMIT_PEER_POSTS 64 /* messages queued for POST, as in etcd's pipeline */
/* their total size; also one message received by POST */
#define LIMIT_PEER_POST_BYTES (64u << 20)
#define LIMIT_PEER_BODIES_BYTES (128u << 20) /* all messages being received by POST */
#define LIMIT_PEER_SNAPSHOTS 16 /* concurrent sends (as in etcd), and concurrent receives */
#define LIMIT_PEER_SNAPSHOT_HEAD (64u << 20) /* a received MsgSnap, as in etcd 3.6 */
/* database chunk in memory; two per transfer */
#define LIMIT_PEER_SNAPSHOT_CHUNK (512u << 10)
#define LIMIT_PEER_REMOTES 64 /* peers known from headers only */
#define LIMIT_HTTP_RESPONSE_BYTES                                                                  \
    (4u << 20)                   /* a peer's response to /members and similar requests */
#define LIMIT_HTTP_IDLE_CONNS 64 /* pooled idle connections for requests to peers */
/* body of /leases and similar requests, as in etcd */
#define LIMIT_PEER_SMALL_BODY_BYTES (64u << 10)

/* Object storage (objstore/objstore.h). */
#define LIMIT_OBJECT_BYTES (64u << 20) /* an object is held in memory whole */
#define LIMIT_OBJECT_NAME_BYTES 200
#define LIMIT_OBJECT_NAMES 1000            /* per list response, as in S3 */
#define LIMIT_OBJECT_LIST_BYTES (4u << 20) /* size of a list response body */
#define LIMIT_OBJECT_CALLS 64              /* concurrent calls per object store */
#define LIMIT_OBJECT_CALL_MS 60000

#endif
