/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state of the WAL.
 *
 * `mode` selects what is allowed: READ and REPLAY decode, and APPEND writes. `offset` covers the
 * records written to the file, whether synced or not. `crc` and `last_index` also cover buffered
 * records. `is_dirty` means that a power failure could lose something.
 *
 * Invariants, in addition to I1-I4 of wal.h:
 * - A preallocated segment has a path, and none exists while a preallocation is in flight.
 *
 * Thread: WAL thread. A preallocation job has its own copy of every field that may change.
 */
#ifndef WAL_INTERNAL_H
#define WAL_INTERNAL_H

#include "base/limits.h"
#include "wal/decoder.h"
#include "wal/wal.h"

enum wal_mode {
    WAL_MODE_READ,   /* opened read-only */
    WAL_MODE_REPLAY, /* opened for writing, but not yet read to the end */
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
    bool marks_syncs;
    unsigned max_segments;
    int failed; /* first write or sync error (I4) */

    struct wal_source *segments; /* oldest first; the last one is active */
    size_t segment_count;
    size_t segment_cap;
    struct raft_entry_id start; /* snapshot at which the WAL was opened */
    raft_index applied;         /* see wal_options, also for the next two */
    bool (*keep)(void *arg, const struct raft_entry *e);
    void *keep_arg;

    struct buf metadata; /* encoded metadata record, repeated in every segment */
    struct raft_hard_state hard_state;
    raft_index last_index;
    uint64_t offset;     /* end of the last record written to the active segment */
    uint64_t padded_to;  /* end of the last page that was padded with zeros */
    bool tail_is_zeroed; /* every block of the active segment was written before */
    uint32_t crc;
    struct buf write_buf; /* encoded records that are not written yet; reused */
    bool is_dirty;
    bool wants_sync_mark; /* nothing was buffered since the last fdatasync */
    struct {
        uint64_t offset;
        uint8_t bytes[24]; /* length, type and CRC of its first record */
        size_t len;        /* 0 = nothing written since the WAL was opened */
    } last_write;

    struct env_file *prealloc_file;
    char *prealloc_path;
    unsigned prealloc_count; /* segments preallocated so far; selects the file name */
    bool prealloc_in_flight;
    _Atomic bool is_closing;
    int prealloc_err;         /* result of the last attempt */
    uint64_t keep_free_bytes; /* see wal_keep_free_set() */
    bool is_short_of_space;
    bool is_out_of_space; /* implies is_short_of_space */

    uint64_t bytes_written;
    struct buf error; /* see wal_error */
};

/* Allocates a WAL without segments. */
struct wal *wal_new(const struct wal_options *opts, enum wal_mode mode);
/* Closes the files and frees `w` without writing or syncing. */
void wal_free(struct wal *w);
/* Writes the buffered records to `f` at `offset` and advances `offset`. */
MUST_USE int wal_write_buffer(struct wal *w, struct env_file *f);
/* Marks the WAL as permanently failed, unless it already is. Returns `err`. */
MUST_USE COLD int wal_fail(struct wal *w, int err, const char *what);
/* Adds `s` as the new active segment. */
void wal_segment_push(struct wal *w, struct wal_source s);
/* Buffers a snapshot record. */
void wal_put_snapshot(struct wal *w, const struct raft_snapshot_meta *snap);
/* Switches to the next segment. Returns 0 without switching if none is available yet. */
MUST_USE int wal_cut(struct wal *w);
/* Returns true if `path` no longer names the open file. It then stores the result of check_path in
 * `*out_err`, which may be NULL. */
bool wal_is_unlinked(struct env_file *f, const char *path, int *out_err);
/* Closes and removes the preallocated segment, if there is one. */
void wal_prealloc_discard(struct wal *w);
/* Durably renames the segment that wal_purge() would remove first to `to`. Returns it locked and
 * writable, and the caller closes it. Returns NULL if no segment can be recycled. */
struct env_file *wal_claim_oldest(struct env_disk *disk, const char *dir, unsigned max_segments,
                                  const char *to);

/* The bytes of the last segment between its last readable record and its trailing zeros. */
struct wal_remains {
    uint64_t start;
    uint64_t end;     /* equals `start` if there are none */
    bool has_records; /* other records follow the unreadable one */
    bool was_synced;  /* one of them is a sync mark */
};

/* Completes `r`, whose `start` and `end` are set to an offset in `tail`. Returns a disk error. */
MUST_USE int wal_remains_scan(const struct wal_source *tail, struct wal_remains *r);
/* Examines the last segment from `offset` on. `last` is the index of the last readable entry.
 * Returns 0, ERR_CORRUPT if a synced record is unreadable, or a disk error. */
MUST_USE int wal_remains_inspect(struct wal *w, raft_index last, struct wal_remains *out);
/* Saves and zeroes the remains, and allocates the rest of the segment. Returns 0 or a disk
 * error. */
MUST_USE int wal_remains_remove(struct wal *w, const struct wal_remains *r);
/* Returns true if `dir` holds a file in which wal_remains_remove() has saved records. */
bool wal_has_removed_records(struct env_disk *disk, const char *dir);

/* Returns the active segment. */
static inline struct wal_source *wal_tail(const struct wal *w)
{
    ensure(w->segment_count > 0);
    return &w->segments[w->segment_count - 1];
}

#endif
