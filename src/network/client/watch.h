/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches that resume on another endpoint after a connection failure.
 *
 * All watches of a watcher share one Watch stream. Create requests are sent one at a time, so each
 * `created` response belongs to the pending watch. When the stream ends with a transient status
 * (UNAVAILABLE, INTERNAL, OK), every watch is created again at the revision after the last one that
 * it saw.
 *
 *     NEW -> CREATING -> ACTIVE      when the stream ends: back to NEW, or a final response
 *
 * The caller pulls responses from a queue. At CLIENT_WATCH_QUEUE_MAX responses the stream is
 * paused, so a slow reader applies backpressure to the server instead of filling memory.
 *
 * Invariants:
 * - I1 Every event is delivered once, in revision order.
 * - I2 A watch is freed as soon as its response with is_end is queued.
 *
 * Thread: the client's event loop. See client-api 3; cli.md 2.4 watch; test/e2e/commands/ctl_watch_test.py.
 */
#ifndef CLIENT_WATCH_H
#define CLIENT_WATCH_H

#include "client/client.h"
#include "wire/watch.h"

enum {
    CLIENT_WATCH_QUEUE_MAX = 64,
    CLIENT_WATCH_BACKOFF_MS = 50,
    CLIENT_WATCH_BACKOFF_MAX_MS = 1000
};

struct client_watcher;
struct client_watch;

struct client_watch_options {
    struct slice key; /* copied, like range_end */
    struct slice range_end;
    int64_t revision; /* first revision to watch; 0 watches from now on */
    bool prev_kv;
    bool progress_notify;
    void *arg; /* identifies the watch in its responses; must be unique per watcher */
};

struct client_watch_response {
    struct list_node node;
    void *arg;                   /* the watch's `arg` */
    struct wire_watch_resp resp; /* points into `raw` and `arena` */
    struct buf raw;              /* the encoded response */
    struct arena arena;
    struct buf error; /* with is_end: why the watch ended */
    bool is_end;
};

/* Creates a watcher. on_ready is called from the event loop each time a response is queued. */
struct client_watcher *client_watcher_create(struct client *c, struct env *env,
                                             void (*on_ready)(void *arg), void *arg);
/* Frees the watcher with its watches and queued responses. Call it before destroying the client.
 * Accepts NULL. */
void client_watcher_destroy(struct client_watcher *w);

/* Starts a watch, which the watcher owns. Failures arrive as a response with is_end. */
struct client_watch *client_watch_start(struct client_watcher *w,
                                        const struct client_watch_options *opts);
/* Cancels and frees a watch that has not ended, and discards its queued responses. */
void client_watch_stop(struct client_watch *watch);
/* Requests a progress notification, which all watches receive. */
void client_watcher_request_progress(struct client_watcher *w);

/* Removes and returns the oldest response, or NULL. The caller owns it. `created` responses are not
 * delivered. */
struct client_watch_response *client_watcher_pop(struct client_watcher *w);
/* Frees a response. Accepts NULL. */
void client_watch_response_free(struct client_watch_response *a);
/* Returns whether the response is a progress notification. */
bool client_watch_is_progress(const struct client_watch_response *a);

#endif
