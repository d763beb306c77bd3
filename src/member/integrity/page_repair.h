/* SPDX-License-Identifier: Apache-2.0
 *
 * integrity/page_repair: what this member's disk has lost comes back from the other members.
 *
 * Problem     A corrupt page that is not cached hides records from readers, although the other members have them.
 * Design      While something is lost (bolt_damage.lost): a work thread finds the leaves and the ranges of
 *             keys that they held, then the others are asked for the records, one after the other, by
 *             /cairn/records. A response is accepted only if it rebuilds the page with the checksum recorded
 *             when it was written. Ordinary commits then write the page to a new place. After a compaction
 *             has changed the range on all peers, only a whole-database resync repairs it.
 *             The page answers members only: over TLS with a verified certificate, or as peer/pages.h
 *             says. Records are everything that clients have stored.
 * Ownership   The caller's struct, zeroed, with what is marked as In.
 * Thread      main loop.
 * Limits      MEND_LOST_MAX leaves a round, one question at a time; MEND_ANSWERS_MAX answers at once, each of
 *             MEND_BYTES_MAX.
 * Failure     Nobody has it: again after MEND_AGAIN_MS.  Meanwhile a note lets the next start get a whole
 *             database (node/repair.h): no other member has the same branches.
 * See         bolt/lost.c; test/unit/node/node_test.c
 */
#ifndef INTEGRITY_PAGE_REPAIR_H
#define INTEGRITY_PAGE_REPAIR_H

#include "driver/repair.h"
#include "net/ask.h"

struct peer_request;

enum {
    MEND_LOST_MAX = 16,
    MEND_ANSWERS_MAX = 4,
    MEND_BYTES_MAX = 2 << 20,
    MEND_TICK_MS = 1000,
    MEND_AGAIN_MS = 10000,
};

struct assembly_mend {
    /* In. */
    struct driver *driver;
    const char *data_dir;
    const struct net_tls_factory *tls; /* of peers; NULL: no URL wants it */
    struct net_ask_pool *pool;         /* NULL: none is kept */
    enum repair_note noted;            /* what is on disk */
    void (*on_repaired)(
        void *arg); /* corruption was found, and none of it is unrepaired any more */
    void *arg;
    /* Private. */
    uint64_t repaired; /* bolt_damage.found at the last on_repaired */
    struct env_timer timer;
    struct env_job job;
    struct backend_view *view; /* of the job; NULL: there is none */
    struct backend *backend;   /* whose leaves these are */
    struct bolt_lost lost[MEND_LOST_MAX];
    size_t count;
    size_t at;
    size_t next_member;
    struct net_ask *ask; /* NULL: none is open */
    uint64_t mended;     /* in this round */
    uint64_t rejected;   /* responses of this round that did not match the page checksum */
    unsigned answers;    /* that are being read */
    struct env_job note;
    enum repair_note noting; /* what the job writes */
    int note_err;
    uint64_t note_retry_ms;
    bool is_noting;
    bool is_stopped;
    void (*on_ended)(void *arg);
    void *ended_arg;
};

void assembly_mend_start(struct assembly_mend *m);
/* Starts writing the note for the next start, if the state of the database has changed. */
void assembly_mend_note(struct assembly_mend *m);
/* Nobody is asked any more; on_ended once, perhaps from inside, when no thread reads for it. */
void assembly_mend_stop(struct assembly_mend *m, void (*on_ended)(void *arg), void *arg);
/* The page: answers r. */
void assembly_mend_answer(struct assembly_mend *m, struct slice body, struct peer_request *r);

#endif
