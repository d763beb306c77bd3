/* SPDX-License-Identifier: Apache-2.0
 *
 * backend/write_buffer: what is applied and not yet in the file, in memory. Private to backend.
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
 * Thread      main loop. A batch has a part of the queues, which stays until write_buffer_drop; that runs
 *             after the batch is done.
 * Limits      LIMIT_WRITE_BUFFER_BYTES, by backend_is_full: apply waits then.
 */
#ifndef BACKEND_WRITE_BUFFER_H
#define BACKEND_WRITE_BUFFER_H

#include "backend/backend.h"

struct write_buffer_record {
    struct backend_rev rev;
    struct slice value;
};

enum write_buffer_op_kind { WRITE_BUFFER_PUT, WRITE_BUFFER_DELETE, WRITE_BUFFER_REMOVE_RECORD };

struct write_buffer_op {
    enum write_buffer_op_kind kind;
    unsigned bucket;
    struct slice key;
    struct slice value;
    struct backend_rev rev; /* WRITE_BUFFER_REMOVE_RECORD */
};

struct write_buffer_mark {
    uint64_t index;
    uint64_t term;
    uint64_t record_end; /* sequence numbers */
    uint64_t op_end;
    uint64_t slab_end;
    uint64_t byte_end;
    uint64_t leaf_end;
};

/* Elements of one size addressed by sequence number: [first, end), in a ring of pieces. */
struct seq_ring {
    uint8_t **chunks;
    size_t elem_size;
    size_t cap; /* pieces, power of two or 0 */
    uint64_t first;
    uint64_t end;
};

void *seq_ring_push(struct seq_ring *r);
void *seq_ring_at(const struct seq_ring *r, uint64_t seq);
/* For another thread: what is in [from, to), while it is not dropped; the ring may grow.  To be ended
 * by seq_ring_slice_deinit. */
struct seq_ring seq_ring_slice(const struct seq_ring *r, uint64_t from, uint64_t to);
void seq_ring_slice_deinit(struct seq_ring *part);

struct write_buffer_slab {
    uint8_t *data;
    size_t len;
    size_t cap;
};

struct write_buffer {
    struct seq_ring records;
    struct seq_ring ops;
    struct seq_ring marks;
    struct seq_ring slabs;
    uint8_t *spare;      /* one slab of the usual size kept to avoid a malloc */
    size_t bytes;        /* in all slabs, used part: also what was dropped and lies beside others */
    uint64_t written;    /* bytes ever */
    uint64_t dropped;    /* of those */
    uint64_t leaf_bytes; /* bytes of the file that records were to be removed from, ever */
    uint64_t leaf_bytes_dropped;
};

void write_buffer_init(struct write_buffer *t);
void write_buffer_deinit(struct write_buffer *t);
/* len bytes that do not move. */
uint8_t *write_buffer_alloc(struct write_buffer *t, size_t len);
struct slice write_buffer_copy(struct write_buffer *t, struct slice s);
/* The record at rev or NULL. */
const struct write_buffer_record *write_buffer_find(const struct write_buffer *t,
                                                    struct backend_rev rev);
/* The first record at or above rev, or NULL. */
const struct write_buffer_record *write_buffer_lower_bound(const struct write_buffer *t,
                                                           struct backend_rev rev);
/* Forgets everything up to and including this mark (a copy of it). */
void write_buffer_drop(struct write_buffer *t, const struct write_buffer_mark *upto);
void write_buffer_check(const struct write_buffer *t);

#endif
