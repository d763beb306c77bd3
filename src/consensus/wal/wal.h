/* SPDX-License-Identifier: Apache-2.0
 *
 * The write-ahead log (WAL), in the on-disk format of etcd 3.5, 3.6 and 3.7.
 *
 * The WAL is a directory of segment files. Each contains framed records with a rolling CRC. A batch
 * of records is encoded into one buffer, written with one call and made durable with one wal_sync()
 * (group commit). The next segment is preallocated on another thread.
 *
 *   0..0-0..0.wal        0..1-0..46.wal (active)    0.tmp
 *   crc meta snap e e e  crc meta state e e ...     (preallocated, locked)
 *                                           ^ offset
 *
 * Invariants:
 * I1  `offset` is the end of the last complete record and a multiple of 8.
 * I2  The active segment contains only zeros after `offset`.
 * I3  Every segment of a writable WAL holds an OFD lock. The last one is active.
 * I4  Nothing is written after a failed write or sync; later writes return the same error.
 *
 * Errors: ERR_TRUNCATED, ERR_CHECKSUM, ERR_MALFORMED and ERR_CORRUPT (corruption);
 * ERR_GAP (missing segment or entries); ERR_MISMATCH (conflicting snapshot or metadata);
 * ERR_NOT_FOUND; ERR_LOCKED; or a disk error. The message, with file and offset, comes from
 * wal_error(), or is appended to `opts->error`.
 *
 * Limits: LIMIT_WAL_SEGMENT_BYTES. The caller bounds the size of a batch.
 * Thread: a struct wal belongs to the WAL thread. Exceptions are noted per function.
 * See storage-formats 3; test/unit/wal/.
 */
#ifndef WAL_WAL_H
#define WAL_WAL_H

#include "env/env.h"
#include "raft/types.h"
#include "raft/raftpb.h"

struct wal;

struct wal_options {
    struct env_disk *disk;
    const char *dir;        /* directory that contains the segments; copied */
    uint64_t segment_bytes; /* 0 = LIMIT_WAL_SEGMENT_BYTES */
    enum raftpb_encoding encoding;
    bool no_sync;       /* --unsafe-no-fsync */
    bool zero_segments; /* also zero-fill new segments, which speeds up later syncs */
    bool marks_syncs;   /* write sync marks (record.h), which etcd does not */
    raft_index applied; /* for opening: an entry that is known to have been synced; 0: none */
    /* For opening: selects the entries to keep in memory (struct wal_contents). It sees every entry
     * after the snapshot, also those that are overwritten later. NULL keeps the whole log. */
    bool (*keep)(void *arg, const struct raft_entry *e);
    void *keep_arg;
    /* With zero_segments, recycle the oldest segment if there are more than this; 0 = never. */
    unsigned max_segments;
    struct buf *error; /* for failures of the call that takes these options; may be NULL */
};

/* ---- lifecycle ---- */

/* Returns true if `dir` contains a name that ends in ".wal", or exists and cannot be listed. */
bool wal_exists(struct env_disk *disk, const char *dir);

/* Returns the path of the segment that wal_create() creates. The caller frees it. Any thread. */
char *wal_first_path(const char *dir);

/* Creates a WAL and opens it for appending. Creates the directory if needed. An existing directory
 * may be a symbolic link or a mount point.
 *
 * Returns ERR_EXISTS if it contains a WAL and ERR_NOT_EMPTY if it contains unrelated files. */
MUST_USE int wal_create(const struct wal_options *opts, const struct wal_metadata *metadata,
                        struct wal **out);

/* Records read from a WAL. Each entry with a payload holds a reference to its owner.
 *
 * A replay returns an outline of the log: the entries that wal_options.keep selects, and the first
 * entry of each term. The latter has no payload unless it was selected too. */
struct wal_contents {
    struct wal_metadata metadata;
    struct raft_hard_state hard_state;
    struct raft_entry *entries; /* in ascending order, after the snapshot */
    size_t count;
    size_t cap;
    raft_index last;        /* of the replayed log; the snapshot's index if no entry follows it */
    uint64_t payload_bytes; /* of all replayed entries, including overwritten ones */
    bool has_metadata;
    bool has_snapshot; /* the record of the starting snapshot was found */
    /* Records follow an unreadable one, and nothing shows whether they had been synced. Also true
     * while a file *.wal.removed-N from an earlier start exists. */
    bool may_lack_records;
    bool is_torn; /* the last segment ends with an unreadable record */
};

/* Initializes empty contents. */
void wal_contents_init(struct wal_contents *c);
/* Releases the entries and leaves `c` empty. */
void wal_contents_deinit(struct wal_contents *c);
/* Removes the entries after index `last`. */
void wal_contents_truncate(struct wal_contents *c, raft_index last);
/* Appends `e`, which must follow the last entry, and takes a reference to its owner. */
void wal_contents_push(struct wal_contents *c, const struct raft_entry *e);
/* Returns the term at `index`, which is between the snapshot's index and c->last. */
raft_term wal_contents_term(const struct wal_contents *c, raft_index index,
                            raft_term snapshot_term);
/* Truncates the entries where the term first decreases, starting from the snapshot's `term`. After
 * a snapshot was received, the WAL may still contain uncommitted entries from an earlier leader.
 * Returns the first removed index, or 0. */
raft_index wal_contents_drop_stale(struct wal_contents *c, raft_term term);

/* Opens the segments from the one that contains `snapshot` on. With `write`, also locks them
 * (ERR_LOCKED). Call wal_read_all() before appending. */
MUST_USE int wal_open(const struct wal_options *opts, struct raft_entry_id snapshot, bool write,
                      struct wal **out);
/* Replays the WAL into `out`, which the caller releases with wal_contents_deinit(). On an error
 * `out` is unchanged, except as noted below.
 *
 * A torn record in the last segment counts as the end. It returns ERR_CORRUPT instead if there is
 * evidence that it had been synced (tail.c).
 *
 * A writable WAL is then zeroed after its last record and is ready for appending. Intact records in
 * that part are first saved as <segment>.removed-N. A missing snapshot record is not an error; check
 * `has_snapshot`.
 *
 * In a read-only WAL a missing snapshot record returns ERR_NOT_FOUND, but `out` is still filled. */
MUST_USE int wal_read_all(struct wal *w, struct wal_contents *out);
/* Opens the WAL for writing and replays it into `contents`, with the errors of wal_open() and
 * wal_read_all(). */
MUST_USE int wal_recover(const struct wal_options *opts, struct raft_entry_id snapshot,
                         struct wal **out, struct wal_contents *contents);
/* Announces that wal_close() follows soon. This stops the zero-filling of preallocated segments,
 * which can take seconds on a busy disk. Appending still works. Any thread. */
void wal_prepare_close(struct wal *w);
/* Syncs, removes the preallocated segment, unlocks and frees `w`, even on failure. Returns the sync
 * error or an earlier failure. No preallocation may be in flight. Accepts NULL. */
int wal_close(struct wal *w);

/* ---- appending ---- */

/* Buffers `entries`, followed by `hs` unless it is NULL or empty. Calls wal_write() if the buffer
 * exceeds 1 MiB. */
MUST_USE int wal_append(struct wal *w, const struct raft_entry *entries, size_t count,
                        const struct raft_hard_state *hs);
/* Writes all buffered records with one call. Starts a new segment, which syncs the old one, if the
 * active one is full or if it was not zero-filled and a zero-filled one is ready (cut.c). The
 * records are not durable until wal_sync() succeeds. */
MUST_USE int wal_write(struct wal *w);
/* Calls wal_write(), then overwrites a few zeros after the last record with zeros, so that the next
 * wal_sync() reaches the disk. Used to detect disk stalls. A full disk is not a stall and returns
 * 0. */
MUST_USE int wal_touch(struct wal *w);
/* Calls wal_write(), then fdatasync if anything was written since the last sync. */
MUST_USE int wal_sync(struct wal *w);
/* Writes and syncs a snapshot record. Raises the saved commit index to `snap->index` if it is
 * lower, but only if a hard state with a term of at least `snap->term` was saved before.
 * `snap->conf` must have a voter unless the index is 0. The backend and the `.snap` file must
 * already be durable (storage-formats 4.2). */
MUST_USE int wal_append_snapshot(struct wal *w, const struct raft_snapshot_meta *snap);
/* Sets the encoding of future records, after the compatibility version has changed. */
void wal_set_encoding(struct wal *w, enum raftpb_encoding encoding);

/* Checks that a restart would find the active segment. Costs two stat calls and one small read.
 *
 * Returns 0, ERR_NOT_FOUND (removed or renamed), ERR_EXISTS (replaced by another file) or
 * ERR_MISMATCH (truncated or overwritten in place). An I/O error during the check returns 0. */
MUST_USE int wal_verify_active(struct wal *w);
/* Returns true if an older segment that a restart still needs was removed or replaced. */
bool wal_has_lost_segment(const struct wal *w);

/* ---- preallocation of the next segment ---- */

/* State of one preallocation, passed through wal_prealloc_begin(), _run() and _end(). */
struct wal_prealloc_job {
    struct env_disk *disk;
    const char *dir; /* borrowed from the WAL */
    char *path;
    uint64_t bytes;
    uint64_t keep_free_bytes;
    bool zero;
    const _Atomic bool *is_closing; /* set by wal_prepare_close() */
    unsigned max_segments;
    struct env_file *file;
    int err;
    bool is_out_of_space; /* result: not even a fraction of a segment is free */
};

/* Makes preallocation fail with ERR_NO_SPACE unless it leaves `bytes` free on the disk. */
void wal_keep_free_set(struct wal *w, uint64_t bytes);
/* Initializes `job`. Returns false if a segment is already preallocated or in flight, or if the WAL
 * is not writable. */
bool wal_prealloc_begin(struct wal *w, struct wal_prealloc_job *job);
/* Recycles an old segment or creates a file, then locks, allocates and optionally zero-fills it.
 * Blocks. Thread: worker pool or WAL thread. */
void wal_prealloc_run(struct wal_prealloc_job *job);
/* Completes `job` and takes its file. Must follow every successful wal_prealloc_begin().
 *
 * Returns the job's error, which does not fail the WAL. ERR_NO_SPACE means that the active segment
 * is the last one and the member must stop accepting writes (architecture.md, Failure handling). */
int wal_prealloc_end(struct wal *w, struct wal_prealloc_job *job);
/* Returns true from a preallocation that failed with ERR_NO_SPACE until one succeeds. */
bool wal_is_short_of_space(const struct wal *w);
/* Returns true if the WAL is short of space and either the disk or the active segment is nearly
 * full, so that even small writes must stop. */
bool wal_is_out_of_space(const struct wal *w);

/* ---- old segments ---- */

/* Closes and unlocks the segments that a snapshot at `index` makes unnecessary. */
void wal_release_to(struct wal *w, raft_index index);
/* Deletes the oldest segments until `max` remain or a locked one is reached. 0 keeps all. Thread:
 * worker pool or WAL thread. */
MUST_USE int wal_purge(struct env_disk *disk, const char *dir, unsigned max);

/* ---- concurrent readers ---- */

/* Reads the member ID and the cluster ID from the start of the newest segment, without a lock.
 * Thread: any. */
MUST_USE int wal_read_metadata(const struct wal_options *opts, struct wal_metadata *out);

/* Finds the newest snapshot record that the last hard state commits. `out->index` is 0 if there is
 * none. Reads segments from the newest backward, only as far as needed. Thread: worker pool or WAL
 * thread. */
MUST_USE int wal_newest_snapshot(const struct wal_options *opts, struct raft_snapshot_meta *out);

/* Position where a read ended, so that the next read need not rescan the segment. Initialize with
 * zeros. */
struct wal_cursor {
    uint64_t seq;
    uint64_t offset;
    uint32_t crc;
    raft_index next_index; /* 0 = position unknown */
    /* No entry from this position up to this index is overwritten later in the WAL, so reading them
     * needs no look-ahead. The caller clears it if entries may have been overwritten since. */
    raft_index final_index;
};

/* Appends entries [lo, hi) to `out`, which must end before `lo`. Reads at least one and stops once their payloads reach
 * `max_bytes`. `cursor` may be NULL.
 *
 * The entries must be durable and part of the current log. The scan continues until a hard state
 * commits them or the WAL ends, so an overwritten entry is never returned.
 *
 * Returns ERR_NOT_FOUND if `lo` is not in the WAL or its segment was purged during the read. On an
 * error nothing is appended. Thread: worker pool. */
MUST_USE int wal_read_range(const struct wal_options *opts, raft_index lo, raft_index hi,
                            size_t max_bytes, struct wal_cursor *cursor, struct wal_contents *out);
/* Sets snapshot->term from the entry at snapshot->index if the record has term 0, which Cairn 0.2.0
 * wrote after it took over a database of etcd 3.4. Errors and thread: as for wal_read_range. */
MUST_USE int wal_snapshot_fill_term(const struct wal_options *opts,
                                    struct raft_snapshot_meta *snapshot);

/* ---- queries ---- */

/* Appends the message for the last failure, if there was one. `error` may be NULL. */
void wal_error(const struct wal *w, struct buf *error);
/* Returns the sequence number of the active segment. */
uint64_t wal_seq(const struct wal *w);
/* Returns the record bytes written since the WAL was opened. */
uint64_t wal_bytes_written(const struct wal *w);
/* Asserts the invariants that can be checked in memory. */
void wal_check(const struct wal *w);

#endif
