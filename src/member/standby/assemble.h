/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the events of a watch into whole revisions.
 *
 * A response may hold many revisions, and fragments may split one. A revision is complete when an
 * event of the next one arrives, or when a response without `fragment` ends.
 *
 * Thread: any, one at a time. No I/O. See test/unit/standby/assemble_test.c.
 */
#ifndef STANDBY_ASSEMBLE_H
#define STANDBY_ASSEMBLE_H

#include "base/buf.h"
#include "wire/watch.h"

enum { STANDBY_REVISION_BYTES_MAX = 128 << 20 };

/* Set the inputs and zero the rest. */
struct assembler {
    /* Input. The watch starts at this revision, which the standby already has. */
    int64_t overlap_rev;
    bool is_last_only; /* the digest covers only the last event of that revision */
    size_t bytes_max;  /* per revision */
    /* Called once, before any revision, with the standby_assembler_digest of the events at overlap_rev.
     * May be NULL. Either callback may end standby_assembler_add with an error. */
    int (*on_overlap)(void *arg, uint64_t digest);
    /* `body` is a struct wire_standby, encoded. The callback may take over its memory. */
    int (*on_revision)(void *arg, int64_t revision, struct buf *body);
    /* Called for each put with a lease, before its revision is complete. May be NULL. */
    void (*on_lease)(void *arg, const struct wire_kv *kv);
    /* Called with the last event of each revision, after the revision was accepted. May be NULL. */
    void (*on_last_event)(void *arg, const struct wire_event *e);
    void *arg;

    int64_t complete_rev;   /* the last revision that was passed on; 0: none */
    bool is_open;           /* the next revision has begun */
    struct wire_event last; /* points into the response that is being added */
    uint64_t digest;
    struct buf body;
};

/* Adds the events of an encoded WatchResponse. After an error, only standby_assembler_deinit may follow.
 *
 * Returns ERR_MALFORMED, ERR_TOO_LARGE, a callback's error, or ERR_RPC_REVISION_NOT_NEXT if a
 * revision is missing or repeated. */
MUST_USE int standby_assembler_add(struct assembler *a, struct slice response, bool is_fragment);
/* Discards the incomplete revision. */
void standby_assembler_deinit(struct assembler *a);
/* Returns `digest`, which starts as 0, with one more change. Of a delete only the key counts. */
uint64_t standby_assembler_digest(uint64_t digest, bool is_delete, const struct wire_kv *kv);

#endif
