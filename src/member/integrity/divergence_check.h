/* SPDX-License-Identifier: Apache-2.0
 *
 * The background divergence check: each member compares its stored records with those of the
 * majority.
 *
 * A pass reads the database in chunks of 1 MiB (mvcc/digest.h), at most four per second. For each
 * chunk, the member requests the digest from one voter after another until a majority agrees with
 * it or all have been asked:
 *
 *     a majority agrees, or all comparable peers do    next chunk
 *     a majority agrees on another digest              on_diverged
 *     some differ, without a majority                  disputed; retry with backoff
 *     no peer is comparable                            retry with backoff
 *
 * A peer is not counted if it lags, is at another compaction, or lacks the endpoint (etcd, Cairn
 * 0.2.0). A diverged member rejects digest requests, so it is not counted either. A dispute also
 * ends when all members that differed have been removed from the cluster.
 *
 * A pass runs after startup, after every repair, with every base backup, and then after pauses of 1
 * to 20 minutes. At 1 GB it takes about 5 minutes, so a difference is found within about 30.
 *
 * The caller owns the struct. Zero it, set the input fields and call divergence_check_start.
 *
 * Invariants: a member judges only itself. Nothing is proposed and no alarm is raised. At most one
 * local chunk and DIVERGENCE_CHECK_RESPONSES_MAX chunks for peers are read at a time.
 *
 * Thread: main; workers read the digests. See test/unit/node/integrity_test.c,
 * test/e2e/storage/divergence_test.py.
 */
#ifndef INTEGRITY_DIVERGENCE_CHECK_H
#define INTEGRITY_DIVERGENCE_CHECK_H

#include "driver/driver.h"
#include "membership/record_body.h"
#include "net/http_request.h"

struct peer_request;

enum {
    DIVERGENCE_CHECK_FIRST_MS = 10000, /* from the start to the first pass */
    DIVERGENCE_CHECK_CHUNK_MS = 250,   /* between two chunks */
    DIVERGENCE_CHECK_PAUSE_MIN_MS = 60000,
    DIVERGENCE_CHECK_PAUSE_MAX_MS = 20 * 60000,
    DIVERGENCE_CHECK_RESPONSES_MAX = 8,
};

struct divergence_check {
    /* Input. */
    struct driver *driver;
    const struct net_tls_factory *tls; /* for dialing peers; NULL: no URL needs TLS */
    struct net_conn_pool *pool;        /* NULL: connections are not reused */
    uint64_t pause_ms;              /* between two passes; 0: derived from the length of a pass */
    void (*on_diverged)(void *arg); /* at most once */
    void *arg;
    /* Output. */
    uint64_t passes;  /* completed */
    bool is_disputed; /* a peer holds other data, and no majority decides which is right */
    /* Private: the pass. */
    struct env_timer timer;
    struct digest_request chunk; /* from_main 0: no pass is running */
    uint64_t began_ms;
    unsigned failures; /* consecutive attempts at this chunk */
    bool wants_pass;   /* start another pass without a pause */
    /* Private: the chunk. */
    struct digest_response own;
    struct backend_rev next;
    uint64_t voters[RAFT_MEMBERS_MAX]; /* excluding this member */
    size_t voter_count;
    size_t majority;
    size_t first; /* offset of the voter that is requested first */
    size_t requested;
    size_t agreeing; /* includes this member, if it votes */
    bool has_agreeing_peer;
    /* the digest or revision of each contradicting voter */
    uint64_t differing[RAFT_MEMBERS_MAX];
    size_t differing_count;
    uint64_t opponents[RAFT_MEMBERS_MAX]; /* IDs of the voters that differed in any attempt */
    size_t opponent_count;
    struct net_request_handle *request; /* NULL: no request is in flight */
    /* Private: lifecycle. */
    bool is_reading;
    unsigned responses; /* being read for peers */
    bool is_stopped;
    void (*on_ended)(void *arg);
};

/* Schedules the first pass, after pause_ms if that is set, otherwise after
 * DIVERGENCE_CHECK_FIRST_MS. */
void divergence_check_start(struct divergence_check *c);
/* Starts a pass after DIVERGENCE_CHECK_CHUNK_MS, or that long after the running one. Call it after
 * a repair, and before a base backup. */
void divergence_check_soon(struct divergence_check *c);
/* Stops the check. Calls on_ended(c->arg) once when its jobs have finished, possibly before
 * returning. `on_ended` may be NULL. */
void divergence_check_stop(struct divergence_check *c, void (*on_ended)(void *arg));
/* Handles a peer's request and completes `r`, now or later. `body` is borrowed for the call. Fails
 * `r` with ERR_BUSY when stopped or at DIVERGENCE_CHECK_RESPONSES_MAX, and with ERR_RPC_DAMAGED on
 * a diverged member. */
void divergence_check_respond(struct divergence_check *c, struct slice body,
                              struct peer_request *r);

#endif
