/* SPDX-License-Identifier: Apache-2.0
 *
 * Repairs corrupt leaf pages of the database with records from the other members.
 *
 * While pages are unrepaired (bolt_corruption.missing), a worker finds the affected leaves and
 * their key ranges. The member then requests each range from one peer after another
 * (/cairn/records). A response is accepted only if it rebuilds the page with the checksum that was
 * recorded when the page was written. Ordinary commits then write the page to a new place.
 *
 * A round covers at most PAGE_REPAIR_LEAVES_MAX leaves, with one request at a time. If it repairs
 * nothing, the next one starts after PAGE_REPAIR_RETRY_MS. Peers cannot repair a branch page, or a
 * range that a compaction has changed on all of them. For those cases, a marker makes the next
 * start resync the whole database (integrity/db_resync.h).
 *
 * Records contain client data, so the endpoint serves only members: over TLS with a verified
 * certificate, or as peer/access.h allows.
 *
 * The caller owns the struct. Zero it, set the input fields and call page_repair_start.
 *
 * Thread: main. See bolt/leaf_repair.c; test/unit/node/node_test.c.
 */
#ifndef INTEGRITY_PAGE_REPAIR_H
#define INTEGRITY_PAGE_REPAIR_H

#include "bolt/whole_file.h"
#include "driver/driver.h"
#include "driver/resync_marker.h"
#include "net/http_request.h"

struct peer_request;

enum {
    PAGE_REPAIR_LEAVES_MAX = 16,
    PAGE_REPAIR_RESPONSES_MAX = 4,
    PAGE_REPAIR_BYTES_MAX = 2 << 20,
    PAGE_REPAIR_TICK_MS = 1000,
    PAGE_REPAIR_RETRY_MS = 10000,
};

struct page_repair {
    /* Input. */
    struct driver *driver;
    const char *data_dir;
    const struct net_tls_factory *tls; /* for dialing peers; NULL: no URL needs TLS */
    struct net_conn_pool *pool;        /* NULL: connections are not reused */
    enum resync_marker marker;         /* the resync marker that is on disk */
    void (*on_repaired)(void *arg);    /* all corruption found so far is repaired */
    void *arg;
    /* Private. */
    uint64_t last_found; /* bolt_corruption.detected at the last on_repaired */
    struct env_timer timer;
    struct env_job job;
    struct backend_view *view; /* acquired for the job; NULL: it is not running */
    uintptr_t db_identity;     /* the database that `leaves` belong to */
    struct bolt_missing_page leaves[PAGE_REPAIR_LEAVES_MAX];
    size_t count;
    size_t current;
    size_t next_member;
    struct net_request_handle *request; /* NULL: no request is in flight */
    uint64_t repaired_count;            /* in this round */
    uint64_t rejected;  /* responses of this round that did not match the page checksum */
    unsigned responses; /* being read for peers */
    struct env_job marker_job;
    enum resync_marker pending_marker; /* what marker_job is writing */
    int marker_err;
    uint64_t marker_retry_ms;
    bool is_writing_marker;
    bool is_stopped;
    void (*on_ended)(void *arg);
    void *ended_arg;
};

/* Starts polling for unrepaired pages every PAGE_REPAIR_TICK_MS. */
void page_repair_start(struct page_repair *p);
/* Starts to write or remove the resync marker if the state of the database has changed. */
void page_repair_update_marker(struct page_repair *p);
/* Cancels the request in flight and updates the resync marker. Calls on_ended(arg) once when all
 * jobs have finished, possibly before returning. */
void page_repair_stop(struct page_repair *p, void (*on_ended)(void *arg), void *arg);
/* Handles a peer's /cairn/records request and completes `r`, now or later. `body` is copied. Fails
 * `r` with ERR_BUSY when stopped or at PAGE_REPAIR_RESPONSES_MAX, and with ERR_TOO_LARGE above
 * PAGE_REPAIR_BYTES_MAX. */
void page_repair_respond(struct page_repair *p, struct slice body, struct peer_request *r);

#endif
