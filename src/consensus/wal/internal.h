/* SPDX-License-Identifier: Apache-2.0
 *
 * wal/internal: struct wal itself, shared by the files of this folder only.
 *
 * Problem     An append, a cut and a spare that arrives from another thread meet in the same few
 *             fields; one of them wrong, and the next start reads a log that ends too early.
 * Design      `mode` says what may be done: READ and REPLAY decode, APPEND writes. offset, chain
 *             and last_index are those behind the last record that was written, not synced;
 *             is_dirty and needs_sync say what a power cut could still take. `failed` is set once
 *             and stops all writing.
 * Invariants  I1 to I4 of wal.h; needs_sync implies is_dirty; a spare has a path, and none is
 *             there while one is under way.
 * Thread      log lane; a spare's job holds copies of all that may change.
 */
#ifndef WAL_INTERNAL_H
#define WAL_INTERNAL_H

#include "base/limits.h"
#include "wal/decoder.h"
#include "wal/wal.h"

enum wal_mode {
    WAL_MODE_READ,   /* opened read-only */
    WAL_MODE_REPLAY, /* opened for writing, not yet read to its end */
    WAL_MODE_APPEND,
};

struct wal {
    struct env_disk *disk;
    char *dir;
    uint64_t segment_bytes;
    enum raftpb_encoding encoding;
    enum wal_mode mode;
    bool no_sync;
    bool zero_segments;
    unsigned max_segments;
    int failed; /* first error of a write or sync; nothing is written after it */

    struct wal_source *segments; /* ascending; the last is the tail */
    size_t segment_count;
    size_t segment_cap;
    struct raft_entry_id start; /* where it was opened */

    struct buf metadata; /* the record's bytes, repeated at every cut */
    struct raft_hard_state hard_state;
    raft_index last_index;
    uint64_t offset;     /* behind the last record that was written to the tail */
    uint64_t padded_to;  /* pages of the tail up to here were written, the last one to its end */
    bool tail_is_zeroed; /* all its blocks were written once */
    uint32_t crc;
    struct buf write_buf; /* records that wait for a write; kept warm */
    bool is_dirty;
    bool needs_sync;
    struct {
        uint64_t offset;
        uint8_t bytes[24]; /* length, type and checksum of its first record */
        size_t len;        /* 0: nothing was written since the WAL was opened */
    } last_write;

    struct env_file *prealloc_file;
    char *prealloc_path;
    unsigned prealloc_count; /* of files made so far: names alternate */
    bool prealloc_in_flight;
    _Atomic bool is_closing;
    int prealloc_err;         /* of the last attempt */
    uint64_t keep_free_bytes; /* wal_keep_free_set */
    bool is_short_of_space;
    bool is_out_of_space; /* implies it */

    uint64_t bytes_written;
    uint64_t sync_count;
    struct wal_error_text detail;
};

struct wal *wal_new(const struct wal_options *opts, enum wal_mode mode);
/* Closes the files without another word to the disk. */
void wal_free(struct wal *w);
/* w->out goes into f at offset, which moves behind it. */
MUST_USE int wal_write_buffer(struct wal *w, struct env_file *f);
MUST_USE COLD int wal_fail(struct wal *w, int err, const char *what);
void wal_segment_push(struct wal *w, struct wal_source s);
void wal_put_snapshot(struct wal *w, const struct raft_snapshot_meta *snap);
MUST_USE int wal_cut(struct wal *w);
/* True if `path` no longer names the open file; *out_err (may be NULL) is then as of check_path. */
bool wal_is_unlinked(struct env_file *f, const char *path, int *out_err);
void wal_prealloc_discard(struct wal *w);
/* The segment that wal_purge would remove first is named `to` instead, durably: locked, and the
 * caller's to write and to close.  NULL: there is none, or it cannot be had. */
struct env_file *wal_claim_oldest(struct env_disk *disk, const char *dir, unsigned max_segments,
                                  const char *to);

static inline struct wal_source *wal_tail(const struct wal *w)
{
    ensure(w->segment_count > 0);
    return &w->segments[w->segment_count - 1];
}

#endif
