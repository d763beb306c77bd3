/* SPDX-License-Identifier: Apache-2.0
 *
 * backend/tail: what is applied and not yet in the file, in memory. Private to backend.
 *
 * Problem     What was applied is read a moment later (a get, prev_kv, a watch), by revision; and
 *             it leaves in order, a batch at a time, while new changes come in behind it.
 * Design      Three queues that only grow at the back and shrink at the front, addressed by
 *             sequence numbers that never repeat: records (revision order, so found by binary
 *             search), operations on other buckets (in order of making), and marks (segment
 *             boundaries: which raft index the sequence numbers below belong to). Bytes live in
 *             slabs, which never move: a slice stays valid until its record is dropped. Elements do
 *             not move either, so that a batch reads them where they are, and one entry with millions
 *             of records makes no pause.
 * Invariants  T1 records ascend by revision, marks by index and by both sequence numbers. T2 a
 *             number in [first, end) has its element (asserted at each access). T3 bytes is the
 *             sum over the slabs.
 * Thread      main loop. A batch has a part of the queues, which stays until tail_drop; that runs
 *             after the batch is done.
 * Limits      LIMIT_TAIL_BYTES, by backend_is_full: apply waits then.
 */
#ifndef BACKEND_TAIL_H
#define BACKEND_TAIL_H

#include "backend/backend.h"

struct tail_record {
    struct backend_rev rev;
    struct slice value;
};

enum tail_op_kind { TAIL_PUT, TAIL_DELETE, TAIL_REMOVE_RECORD };

struct tail_op {
    enum tail_op_kind kind;
    unsigned bucket;
    struct slice key;
    struct slice value;
    struct backend_rev rev; /* TAIL_REMOVE_RECORD */
};

struct tail_mark {
    uint64_t index;
    uint64_t term;
    uint64_t record_end; /* sequence numbers */
    uint64_t op_end;
    uint64_t slab_end;
    uint64_t byte_end;
    uint64_t leaf_end;
};

/* Elements of one size addressed by sequence number: [first, end), in a ring of pieces. */
struct tail_ring {
    uint8_t **pieces;
    size_t elem;
    size_t cap; /* pieces, power of two or 0 */
    uint64_t first;
    uint64_t end;
};

void *tail_ring_push(struct tail_ring *r);
void *tail_ring_at(const struct tail_ring *r, uint64_t seq);
/* For another thread: what is in [from, to), while it is not dropped; the ring may grow.  To be ended
 * by tail_part_deinit. */
struct tail_ring tail_part(const struct tail_ring *r, uint64_t from, uint64_t to);
void tail_part_deinit(struct tail_ring *part);

struct tail_slab {
    uint8_t *data;
    size_t len;
    size_t cap;
};

struct tail {
    struct tail_ring records;
    struct tail_ring ops;
    struct tail_ring marks;
    struct tail_ring slabs;
    uint8_t *spare;   /* one slab of the usual size kept to avoid a malloc */
    size_t bytes;     /* in all slabs, used part: also what was dropped and lies beside others */
    uint64_t written; /* bytes ever */
    uint64_t dropped; /* of those */
    uint64_t leaves;  /* bytes of the file that records were to be removed from, ever */
    uint64_t leaves_dropped;
};

void tail_init(struct tail *t);
void tail_deinit(struct tail *t);
/* len bytes that do not move. */
uint8_t *tail_bytes(struct tail *t, size_t len);
struct slice tail_copy(struct tail *t, struct slice s);
/* The record at rev or NULL. */
const struct tail_record *tail_find(const struct tail *t, struct backend_rev rev);
/* The first record at or above rev, or NULL. */
const struct tail_record *tail_from(const struct tail *t, struct backend_rev rev);
/* Forgets everything up to and including this mark (a copy of it). */
void tail_drop(struct tail *t, const struct tail_mark *upto);
void tail_check(const struct tail *t);

#endif
