/* SPDX-License-Identifier: Apache-2.0
 *
 * Watch coalescing: many client watches share one Watch stream to the cluster. watch.c is the
 * client side.
 *
 * A thousand clients that watch the same range should cost the cluster one watch. Each must still
 * see every event once, in order, from its own start revision.
 *
 * A *feed* is one watch on the cluster. A *topic* is a range with its watch options. A client's
 * watch normally starts on its own feed, which determines the current revision. It then moves to
 * another feed of the same topic if it misses nothing by that. A slow client is detached from its
 * feed and rejoins from where it stopped.
 *
 *   join -> UNSENT -> CREATING -> ACTIVE -> merged, or its last watch leaves
 *             ^------ stream ended ---'
 *
 * Invariants:
 * - I1: a feed has received all events below its next_rev. A watch joins only if feed->next_rev <=
 *   watch->next_rev, so it misses nothing.
 * - I2: events below watch->next_rev are filtered out, so none is delivered twice.
 * - I3: no watch moves between feeds in the middle of a fragmented response.
 *
 * Ownership: the caller owns watches. A control message with `canceled` is a watch's last, and
 * upstream_leave must not be called for that watch.
 * Thread: main. See client-api 2.2; test/unit/proxy/upstream_test.c.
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
    UPSTREAM_BACKOFF_MS = 50,       /* delay before reopening a stream */
    UPSTREAM_BACKOFF_MAX_MS = 1000, /* the delay doubles up to this */
    UPSTREAM_LEADER_MS = 10000,     /* time without a stream until require-leader clients fail */
    UPSTREAM_PROGRESS_MS = 60000,   /* interval of progress requests */
    UPSTREAM_WATCH_ID_ALL = -1,
};

struct upstream;
struct upstream_feed;
struct upstream_topic;

struct upstream_watch {
    struct list_node node;      /* in its feed's list */
    struct upstream_feed *feed; /* NULL before joining and while detached */
    struct upstream_topic *topic;
    int64_t next_rev; /* first revision that the client has not seen; 0 = from now */
    bool is_created;  /* the client has received `created` */
};

struct upstream_ops {
    /* Delivers `created` or `canceled`. */
    void (*on_control)(struct upstream_watch *w, const struct wire_watch_resp *r);
    /* Delivers a WatchResponse without watch_id. Return false if the client is full, which detaches
     * the watch until it joins again. A message with `is_continued` follows a fragment and must be
     * accepted. */
    bool (*on_events)(struct upstream_watch *w, struct rcbuf *message, bool is_continued);
    /* Reports a progress notification for the whole stream; see upstream_watch_is_synced. */
    void (*on_progress)(struct upstream *h, const struct wire_watch_resp *r);
    /* The watch cannot be resumed. End its client's stream, but not from within this callback. */
    void (*on_broken)(struct upstream_watch *w);
    /* End all client streams of this upstream with the given status. */
    void (*on_failed)(struct upstream *h, enum grpc_code code, const char *text);
};

struct upstream {
    struct list_node node; /* this list and the next are for the owner */
    struct list streams;
    /* token, authorization and hasleader of the clients that share it */
    struct buf identity;
    struct grpc_metadata metadata[UPSTREAM_METADATA_MAX]; /* points into `identity` */
    size_t metadata_count;
    bool wants_leader;
    struct proxy_cluster *cluster;
    const struct upstream_ops *ops;
    struct client_call *call; /* NULL if there is no stream */
    bool is_open;             /* the stream has a connection */
    struct env_timer reconnect;
    unsigned failures; /* consecutive streams that ended without a response */
    struct env_timer leaderless;
    struct env_timer progress;
    struct list unsent, creating, active; /* feeds by state */
    size_t feed_count;
    struct map by_id;          /* active feeds by watch ID */
    struct map topics;         /* by hash of their parameters */
    struct wire_header header; /* the latest one that named the store's revision */
    uint64_t events_shared;    /* deliveries beyond the first per event (metric) */
};

/* Initializes a zeroed upstream. The caller sets node, streams, identity, metadata, metadata_count
 * and wants_leader. */
void upstream_init(struct upstream *h, struct proxy_cluster *cluster,
                   const struct upstream_ops *ops);
/* Cancels the stream and frees all state. No watch may be left. */
void upstream_deinit(struct upstream *h);

/* Initializes `w` with the range, options and start revision of `q`, whose keys already include the
 * namespace. */
void upstream_watch_init(struct upstream *h, struct upstream_watch *w,
                         const struct wire_watch_req *q);
/* Attaches `w` to a feed that delivers from w->next_rev, creating one if needed. If it joins an
 * existing feed, on_control may deliver `created` before this returns. */
void upstream_join(struct upstream *h, struct upstream_watch *w);
/* Ends `w`, and cancels its feed if no other watch uses it. */
void upstream_leave(struct upstream *h, struct upstream_watch *w);
/* Within on_progress, returns true if the client has seen everything up to `rev`. */
bool upstream_watch_is_synced(const struct upstream_watch *w, int64_t rev);
/* Sends a progress request. on_progress follows only if the cluster responds to it. */
void upstream_request_progress(struct upstream *h);

#endif
