/* SPDX-License-Identifier: Apache-2.0
 *
 * integrity/page_repair: what this member's disk has lost comes back from the other members.
 *
 * Problem     A corrupt page that is not cached hides records from readers, although the other members have them.
 * Design      While something is lost (bolt_corruption.lost): a work thread finds the leaves and the ranges of
 *             keys that they held, then the others are asked for the records, one after the other, by
 *             /cairn/records. A response is accepted only if it rebuilds the page with the checksum recorded
 *             when it was written. Ordinary commits then write the page to a new place. After a compaction
 *             has changed the range on all peers, only a whole-database resync repairs it.
 *             The page answers members only: over TLS with a verified certificate, or as peer/endpoints.h
 *             says. Records are everything that clients have stored.
 * Ownership   The caller's struct, zeroed, with what is marked as In.
 * Thread      main loop.
 * Limits      PAGE_REPAIR_LEAVES_MAX leaves a round, one question at a time; PAGE_REPAIR_RESPONSES_MAX answers at once, each of
 *             PAGE_REPAIR_BYTES_MAX.
 * Failure     Nobody has it: again after MEND_AGAIN_MS.  Meanwhile a note lets the next start get a whole
 *             database (node/db_resync.h): no other member has the same branches.
 * See         bolt/missing_pages.c; test/unit/node/node_test.c
 */
#ifndef INTEGRITY_PAGE_REPAIR_H
#define INTEGRITY_PAGE_REPAIR_H

#include "driver/db_replace.h"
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
    /* In. */
    struct driver *driver;
    const char *data_dir;
    const struct net_tls_factory *tls; /* of peers; NULL: no URL wants it */
    struct net_conn_pool *pool;        /* NULL: none is kept */
    enum resync_marker marker;         /* what is on disk */
    void (*on_repaired)(
        void *arg); /* corruption was found, and none of it is unrepaired any more */
    void *arg;
    /* Private. */
    uint64_t last_found; /* bolt_corruption.found at the last on_repaired */
    struct env_timer timer;
    struct env_job job;
    struct backend_view *view; /* of the job; NULL: there is none */
    struct backend *backend;   /* whose leaves these are */
    struct bolt_missing_page leaves[PAGE_REPAIR_LEAVES_MAX];
    size_t count;
    size_t current;
    size_t next_member;
    struct net_request_handle *request; /* NULL: none is open */
    uint64_t repaired_count;            /* in this round */
    uint64_t rejected;  /* responses of this round that did not match the page checksum */
    unsigned responses; /* that are being read */
    struct env_job marker_job;
    enum resync_marker pending_marker; /* what the job writes */
    int marker_err;
    uint64_t marker_retry_ms;
    bool is_writing_marker;
    bool is_stopped;
    void (*on_ended)(void *arg);
    void *ended_arg;
};

void page_repair_start(struct page_repair *p);
/* Starts writing the note for the next start, if the state of the database has changed. */
void page_repair_update_marker(struct page_repair *p);
/* Nobody is asked any more; on_ended once, perhaps from inside, when no thread reads for it. */
void page_repair_stop(struct page_repair *p, void (*on_ended)(void *arg), void *arg);
/* The page: answers r. */
void page_repair_respond(struct page_repair *p, struct slice body, struct peer_request *r);

#endif
