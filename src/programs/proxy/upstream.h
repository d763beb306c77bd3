/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/upstream: one Watch stream to the cluster for many clients, and one watch on it for all who
 * watch the same.  Private to src/programs/proxy; watch.c is the clients' side.
 *
 * Problem     A thousand clients that watch one range must cost the cluster one watch; each must
 *             still see every event once and in order, from the revision that it asked for.
 * Design      A feed is a watch of the cluster.  A client's watch has a feed of its own first, and
 *             so learns which revision is "now"; then it moves to one that is there for the same
 *             range and options (a topic), if it misses nothing by that.  A client that is slow is
 *             taken off its feed; when it has room again it gets one from where it stopped.
 *
 *                 join -> FRESH -> ASKED -> ACTIVE -> merged into another, or the last one leaves
 *                           ^--- the stream ended ---'
 *
 * Invariants  I1  all events below feed->next have come on it; watch->next is what its client lacks
 *                 first.  feed->next <= watch->next when a watch joins: nothing is missed.
 *             I2  events below watch->next are cut out for it: nothing comes twice.
 *             I3  no watch leaves or joins a feed between two fragments.
 * Ownership   Watches are their owner's; a control message with `canceled` is the last of one.
 * Thread      the loop of the proxy.
 * See         client-api 2.2; test/unit/proxy/upstream_test.c.
 */
#ifndef PROXY_UPSTREAM_H
#define PROXY_UPSTREAM_H

#include "base/map.h"
#include "base/rcbuf.h"
#include "proxy/cluster.h"
#include "wire/watch.h"
#include "wire/watch_req.h"

enum {
    UPSTREAM_METADATA_MAX = 3,
    UPSTREAM_BACKOFF_MS = 50,       /* before a stream that ended is opened again */
    UPSTREAM_BACKOFF_MAX_MS = 1000, /* the pause doubles up to this */
    UPSTREAM_LEADER_MS =
        10000, /* without a stream: who wants a leader is told that there is none */
    UPSTREAM_PROGRESS_MS = 60000, /* between two questions how far everything is */
    UPSTREAM_WATCH_ID_ALL = -1,
};

struct upstream;
struct upstream_feed;
struct upstream_topic;

struct upstream_watch {
    struct list_node node;      /* of its feed */
    struct upstream_feed *feed; /* NULL: behind, or not joined yet */
    struct upstream_topic *topic;
    int64_t next_rev; /* first revision that its client has not seen; 0: from now on */
    bool is_created;  /* its client knows */
};

struct upstream_ops {
    /* created, or its end: canceled. */
    void (*on_control)(struct upstream_watch *w, const struct wire_watch_resp *r);
    /* A message without watch_id.  False: no room; the watch is behind until it joins again.
     * is_continued: its client has the beginning of this revision, and must get the rest. */
    bool (*on_events)(struct upstream_watch *w, struct rcbuf *message, bool is_continued);
    /* Everything up to the header's revision has been told: see upstream_watch_is_synced. */
    void (*on_progress)(struct upstream *h, const struct wire_watch_resp *r);
    /* What its client has seen cannot be continued: end its stream, later. */
    void (*on_broken)(struct upstream_watch *w);
    /* The same for all streams of the upstream, with this status. */
    void (*on_failed)(struct upstream *h, enum grpc_code code, const char *text);
};

struct upstream {
    struct list_node node; /* of the owner */
    struct list streams;   /* of the owner */
    struct buf identity;   /* token, authorization, hasleader: who shares it */
    struct grpc_metadata metadata[UPSTREAM_METADATA_MAX]; /* inside identity */
    size_t metadata_count;
    bool wants_leader;
    struct proxy_cluster *cluster;
    const struct upstream_ops *ops;
    struct client_call *call; /* NULL: no stream */
    bool is_open;             /* it is on a connection */
    struct env_timer reconnect;
    unsigned failures; /* consecutive streams that ended without a response */
    struct env_timer leaderless;
    struct env_timer progress;
    struct list unsent, creating, active; /* feeds */
    size_t feed_count;
    struct map by_id;  /* ACTIVE */
    struct map topics; /* by hash */
    uint64_t seed;
    struct wire_header header; /* of the newest message */
    uint64_t events_shared;    /* sent to one client more than to the first */
};

/* All but node, streams, identity and metadata. */
void upstream_init(struct upstream *h, struct proxy_cluster *cluster,
                   const struct upstream_ops *ops);
/* No watch is left. */
void upstream_deinit(struct upstream *h);

/* What w watches: range and options of q, whose keys are the cluster's. */
void upstream_watch_init(struct upstream *h, struct upstream_watch *w,
                         const struct wire_watch_req *q);
/* From w->next on. */
void upstream_join(struct upstream *h, struct upstream_watch *w);
void upstream_leave(struct upstream *h, struct upstream_watch *w);
/* Inside on_progress: its client has seen everything up to rev. */
bool upstream_watch_is_synced(const struct upstream_watch *w, int64_t rev);
/* on_progress follows when the cluster has sent everything, or never. */
void upstream_request_progress(struct upstream *h);

#endif
