/* SPDX-License-Identifier: Apache-2.0
 *
 * base/limits: every bound of the product that is not a flag, with the reason.
 * Defaults of flags are here too, so that code and --help agree.
 */
#ifndef BASE_LIMITS_H
#define BASE_LIMITS_H

/* Client API (client-api 2.0.3). */
#define LIMIT_REQUEST_BYTES_DEFAULT 1572864
#define LIMIT_GRPC_OVERHEAD_BYTES 524288 /* receive limit = request bytes + this */
#define LIMIT_TXN_OPS_DEFAULT 128
#define LIMIT_TXN_KEYS                                                                             \
    10000000 /* that a write looks at: an election's time (mvcc/response_size.c) */
#define LIMIT_RESPONSE_BYTES 2147483647 /* gRPC send limit of etcd */
#define LIMIT_APPLY_GAP 5000            /* committed - applied above this: too many requests */
#define LIMIT_APPLY_GAP_REVOKE 10000    /* of lease revocations, gate PriorityRequest */
#define LIMIT_LEASE_TTL_S 9000000000

/* Backend (architecture.md, Storage). */
#define LIMIT_QUOTA_BYTES_DEFAULT 2147483648
#define LIMIT_QUOTA_FLOOR_BYTES (64u << 20) /* below: a test's, which means etcd's rules */
#define LIMIT_QUOTA_RESERVE_DIVISOR 16      /* in the last of so many parts of it nothing grows */
#define LIMIT_BATCH_INTERVAL_MS 100
#define LIMIT_BATCH_OPS 10000
#define LIMIT_WRITE_BUFFER_BYTES (64u << 20) /* applied but not committed to the file */
#define LIMIT_WRITE_BUFFER_BATCHES 4
#define LIMIT_BACKGROUND_OPS_DIVISOR 8        /* so little of those may be a compaction's */
#define LIMIT_COMMIT_LEAVES_BYTES (32u << 20) /* that a commit has in memory to remove records */
#define LIMIT_DEFRAG_WINDOW_MS 3600000 /* the file has room for the most in use in that time, */
#define LIMIT_DEFRAG_SLACK_BYTES (16u << 20) /* and this */
#define LIMIT_PAGE_CACHE_BYTES (32u << 20)
#define LIMIT_COMPACTION_BATCH 1000  /* --compaction-batch-limit */
#define LIMIT_COMPACTION_SLEEP_MS 10 /* --compaction-sleep-interval */

/* WAL and raft. */
#define LIMIT_WAL_SEGMENT_BYTES 64000000
#define LIMIT_RAFT_LOG_BYTES (8u << 20) /* in-memory log; older entries come from the WAL */
#define LIMIT_SNAPSHOT_COUNT_DEFAULT 10000
#define LIMIT_SNAPSHOT_CATCHUP_DEFAULT 5000
#define LIMIT_LEARNERS_DEFAULT 1         /* --max-learners */
#define LIMIT_PENDING_REQUESTS 65536     /* credits: requests between admission and reply */
#define LIMIT_PENDING_BYTES (256u << 20) /* their bytes; also of requests not complete */
/* Smaller requests are too many before they are too much. */
#define LIMIT_LARGE_REQUEST_BYTES (LIMIT_PENDING_BYTES / LIMIT_PENDING_REQUESTS)
/* Of requests not complete: of one connection, and of all of one address (http/client_quota.h). */
#define LIMIT_PENDING_BYTES_CONN (64u << 20)
#define LIMIT_PENDING_BYTES_ADDRESS (128u << 20)

/* Nothing on the main loop takes longer; what does is counted (os/loop_monitor.c). */
#define LIMIT_LOOP_ITERATION_MS 5

/* The own disk (replica/disk_stall.c). */
#define LIMIT_DISK_IDLE_MS 10000 /* without a write: then one is made, a block and a sync */
#define LIMIT_COMMIT_MS 30000    /* of a batch into the database file: above, it hangs */
#define LIMIT_STALL_LOG_MS 10000 /* between two lines */

/* Reads (architecture.md, Life of a range). */
/* One cold read job, one burst of a streamed response. */
#define LIMIT_PLAN_CHUNK_BYTES (1u << 20)
#define LIMIT_PLAN_PIN_MS 60000   /* a reader slower than this is reset */
#define LIMIT_WATCHES 4194304     /* over all streams of a member: about 250 bytes each */
#define LIMIT_WATCH_KEY_BYTES 256 /* so much of its keys counts as one watch more */
#define LIMIT_WATCHES_GUARANTEED                                                                   \
    1024 /* so few are taken while others are refused (http/client_quota.h) */
#define LIMIT_WATCH_CREATES_PER_ITER 512         /* in one turn of the loop, of all streams */
#define LIMIT_WATCH_ENDS_PER_ITER 2048           /* of streams that are over */
#define LIMIT_SESSIONS 65536                     /* calls of Lock and Election under way */
#define LIMIT_RESPONSE_BUFFER_BYTES (128u << 20) /* all response bytes waiting for windows */

/* Net. */
#define LIMIT_CONNECTIONS 65536
#define LIMIT_STREAMS 262144 /* open calls over all connections: about 1.4 KiB each */
/* Of one connection, and of all of one address: well below the sum, so that who opens them without
 * an end locks out nobody else.  A kube-apiserver has hundreds. */
#define LIMIT_STREAMS_CONN 32768
#define LIMIT_STREAMS_ADDRESS 131072
#define LIMIT_STREAMS_GUARANTEED                                                                   \
    1024 /* so few are taken while others are refused (http/client_quota.h) */
#define LIMIT_REJECTION_LOG_MS 10000 /* between two lines of what was refused */
/* What was begun must go on. */
#define LIMIT_FIRST_BYTE_MS 60000         /* an accepted connection without a byte */
#define LIMIT_REQUEST_STALL_MS 60000      /* a request of which nothing more comes, */
#define LIMIT_REQUEST_PROGRESS_BYTES 4096 /* or less than this */
#define LIMIT_DRAIN_MS 1000               /* a client that does not answer that we stop */
#define LIMIT_FIRST_MESSAGE_MS 3600000    /* a stream of many messages before the first one */
#define LIMIT_IDLE_MS 60000 /* a connection without a request may go then, if room is needed */
/* Unsent, before a connection is not read any more. */
#define LIMIT_CONN_OUT_BYTES (1u << 20)
#define LIMIT_SENDER_BYTES                                                                         \
    (1u << 20) /* with the thread that sends; the rest the loop sends itself */
/* Of answers that wait for their clients (http/client_quota.h, net/eviction.c). */
#define LIMIT_UNSENT_GUARANTEED (4u << 20)
#define LIMIT_UNSENT_BACKPRESSURE                                                                  \
    (1u << 20) /* of a connection: above it answers are made as it takes them */
#define LIMIT_UNSENT_SOCKET (64u << 10) /* for one socket: above it no more is written, nor read */
#define LIMIT_UNSENT_STALL_MS 10000     /* without taking anything: may be closed for the others */
#define LIMIT_GUNZIP_BYTES_PER_ITER (256u << 10) /* out of gzip, in one turn of the loop */
#define LIMIT_FLUSH_MS_PER_ITER                                                                    \
    2 /* writing in one turn of the loop: the others wait for the next */
#define LIMIT_CONN_IN_BYTES (4u << 20)     /* request bytes held for one connection */
#define LIMIT_HEADER_LIST_BYTES (1u << 20) /* as etcd's TLS port */
#define LIMIT_HTTP1_HEADER_BYTES (1u << 20)
#define LIMIT_HTTP1_BODY_BYTES (4u << 20)
#define LIMIT_HEADER_TIMEOUT_MS 300000 /* request headers, as etcd: 5 min */

/* TLS. */
#define LIMIT_TLS_HANDSHAKE_MS 10000 /* as etcd; then the connection is closed */
#define LIMIT_TLS_HANDSHAKES 4096    /* under way at once on a loop: above, the oldest is closed */
#define LIMIT_TLS_FLIGHTS 2          /* on the net lane: one is worked on, one is next */
#define LIMIT_TLS_FILE_BYTES (4u << 20)
#define LIMIT_TLS_TRACKED_CERTS 1024 /* certificates of live peers that a reload looks at */
#define LIMIT_TLS_RELOAD_MS 1000     /* between looks at the files */

/* Peers (peer-protocol 2). */
#define LIMIT_PEER_FRAME_BYTES (512u << 20)  /* one message received, as etcd's streams */
#define LIMIT_PEER_STREAM_BYTES (64u << 20)  /* data waiting for one stream; etcd: 4096 messages */
#define LIMIT_PEER_URGENT_BYTES (1u << 20)   /* heartbeats, votes, acknowledgements, beside it */
#define LIMIT_PEER_POSTS 64                  /* messages waiting for a POST, as etcd's pipeline */
#define LIMIT_PEER_POST_BYTES (64u << 20)    /* their bytes; and one message received by POST */
#define LIMIT_PEER_BODIES_BYTES (128u << 20) /* of all messages being received by POST */
#define LIMIT_PEER_SNAPSHOTS 16              /* being sent, as etcd; being received */
#define LIMIT_PEER_SNAPSHOT_HEAD (64u << 20) /* a received MsgSnap, as etcd 3.6 */
#define LIMIT_PEER_SNAPSHOT_CHUNK (512u << 10)  /* of a database, in memory, two a transfer */
#define LIMIT_PEER_REMOTES 64                   /* peers known from headers only */
#define LIMIT_HTTP_RESPONSE_BYTES (4u << 20)    /* of /members and the like, asked of a peer */
#define LIMIT_HTTP_IDLE_CONNS 8                 /* idle connections of questions to peers */
#define LIMIT_PEER_SMALL_BODY_BYTES (64u << 10) /* of /leases and the like, as etcd */

/* Stores outside the cluster (objstore/objstore.h). */
#define LIMIT_OBJECT_BYTES (64u << 20) /* in memory as a whole */
#define LIMIT_OBJECT_NAME_BYTES 200
#define LIMIT_OBJECT_NAMES 1000            /* of one answer, as S3 */
#define LIMIT_OBJECT_LIST_BYTES (4u << 20) /* of such an answer as text */
#define LIMIT_OBJECT_CALLS 64              /* open at once in a store */
#define LIMIT_OBJECT_CALL_MS 60000

#endif
