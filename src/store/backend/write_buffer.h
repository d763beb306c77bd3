/* SPDX-License-Identifier: Apache-2.0
 *
 * Write buffer: the changes that are applied but not yet committed. Private to the backend module.
 *
 * Recent changes are read by revision (gets, prev_kv, watches) and leave in order, one batch at a
 * time, while new ones are appended. The buffer has three FIFO queues, addressed by sequence
 * numbers that never repeat:
 * - records, in revision order, found by binary search;
 * - operations on other buckets and record removals, in the order in which they were made;
 * - marks: segment boundaries, which map sequence numbers to a Raft index.
 *
 * Bytes are stored in slabs that never move, so a slice is valid until its record is dropped. Queue
 * elements do not move either. A batch can therefore read them in place, and an entry with millions
 * of records causes no reallocation pause.
 *
 * Invariants:
 * - T1: Records ascend by revision; marks ascend by index and by both sequence numbers.
 * - T2: Every sequence number in [first, end) has an element (asserted on each access).
 * - T3: `bytes` is the sum of the slabs' lengths.
 *
 * Thread: main. A batch borrows a slice of the queues; write_buffer_drop runs only after the batch
 * is finished.
 * Limits: LIMIT_WRITE_BUFFER_BYTES, enforced through backend_is_full.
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
    struct backend_rev rev; /* for WRITE_BUFFER_REMOVE_RECORD */
};

/* The end of a segment: all changes before these positions belong to entries up to `index`. */
struct write_buffer_mark {
    uint64_t index;
    uint64_t term;
    uint64_t record_end; /* sequence numbers, like the next two fields */
    uint64_t op_end;
    uint64_t slab_end;
    /* write_buffer.written and write_buffer.leaf_bytes at the mark. */
    uint64_t byte_end;
    uint64_t leaf_end;
};

/* A FIFO of fixed-size elements with sequence numbers [first, end), stored in a ring of chunks. */
struct seq_ring {
    uint8_t **chunks;
    size_t elem_size;
    size_t cap; /* in chunks; a power of two, or 0 */
    uint64_t first;
    uint64_t end;
};

/* Appends an uninitialized element and returns it. */
void *seq_ring_push(struct seq_ring *r);
/* Returns the element with sequence number `seq`. */
void *seq_ring_at(const struct seq_ring *r, uint64_t seq);
/* Returns a ring that shares the elements [from, to), for use on another thread. It stays valid
 * while `r` grows, until those elements are dropped. */
struct seq_ring seq_ring_slice(const struct seq_ring *r, uint64_t from, uint64_t to);
/* Frees a ring from seq_ring_slice, but not the shared elements. */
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
    uint8_t *spare; /* one free slab of the standard size, kept to avoid a malloc */
    /* used bytes of all slabs, including dropped data in slabs that are still live */
    size_t bytes;
    uint64_t written;    /* total bytes ever allocated */
    uint64_t dropped;    /* the part of `written` that was dropped */
    uint64_t leaf_bytes; /* total size of the leaf pages that record removals have touched */
    uint64_t leaf_bytes_dropped;
};

/* Initializes an empty buffer. */
void write_buffer_init(struct write_buffer *t);
/* Frees the buffer and its contents. */
void write_buffer_deinit(struct write_buffer *t);
/* Allocates `len` bytes at a stable address. */
uint8_t *write_buffer_alloc(struct write_buffer *t, size_t len);
/* Copies `s` into the buffer. */
struct slice write_buffer_copy(struct write_buffer *t, struct slice s);
/* Returns the record at `rev`, or NULL. */
const struct write_buffer_record *write_buffer_find(const struct write_buffer *t,
                                                    struct backend_rev rev);
/* Returns the first record at or above `rev`, or NULL. */
const struct write_buffer_record *write_buffer_lower_bound(const struct write_buffer *t,
                                                           struct backend_rev rev);
/* Drops everything up to and including the mark `upto`, which may be a copy. */
void write_buffer_drop(struct write_buffer *t, const struct write_buffer_mark *upto);
/* Asserts T1. */
void write_buffer_check(const struct write_buffer *t);

#endif
