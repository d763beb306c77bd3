/* SPDX-License-Identifier: Apache-2.0
 *
 * Index file: a saved copy of the key index, so that startup need not read every record.
 *
 * Ten million keys take 8 GB of records but only 0.3 GB of index. A committed database state refers
 * to its index file by ID and revision R (struct bolt_index_ref). The file is written block by
 * block while writes continue, so each key includes at least all changes up to R. At startup
 * mvcc_restore_tx replays the records above R and skips those that a key already has.
 *
 *   header: "cairnidx" | version u32 | id 16 | R i64 | CRC-32C
 *   block:  length u32 | CRC-32C, chained from the previous one | leaves (keyleaf_save)
 *   end:    length u32 = 8 with the top bit set | CRC-32C | key count u64
 *
 * To write a file, call begin, alternate pack and write until is_done, then call end. A file that
 * cannot be read completely is ignored, and the index is rebuilt from the records.
 *
 * Invariants:
 * - X1: while a database state refers to index R, no record above R has been removed from it.
 *   Otherwise a key deleted after R would reappear once its tombstone is gone.
 * - X2: a file appears atomically and never changes.
 * - X3: no compaction drops revisions from the index while a file is written. Their records would
 *   be unknown after a restart and never removed.
 *
 * Ownership: the caller owns a struct mvcc_index_file from begin to end.
 * Thread: begin and pack on the main thread, write on the worker pool, never concurrently; load on
 * any thread.
 * See docs/internals/storage.md; state_machine/index_file.c; test/unit/mvcc/index_file_test.c.
 */
#ifndef MVCC_INDEX_FILE_H
#define MVCC_INDEX_FILE_H

#include "mvcc/mvcc.h"

struct mvcc_index_file;
struct keyindex;

/* Starts an index file for the store's current revision. Does no I/O; the first write creates `dir`
 * if needed. No write may be in progress, and mvcc_compact_has_dropped must be false (X3). */
struct mvcc_index_file *mvcc_index_file_begin(struct mvcc_store *s, struct env_disk *disk,
                                              const char *dir,
                                              const uint8_t id[BOLT_INDEX_ID_BYTES]);
enum {
    /* packed in 0.1 ms; fits one write even with its last leaf */
    MVCC_INDEX_BLOCK_BYTES = 60 << 10,
    MVCC_INDEX_WRITE_BYTES = 64 << 10,
    /* longer histories are packed this many revisions at a time */
    MVCC_INDEX_LONG_REVS = 1 << 14,
};
/* Serializes the next block of about `bytes` bytes into memory. Does nothing while the previous
 * block is not fully written.
 *
 * Returns false if the block ends in a very long history that is incomplete; call again before
 * writing. */
MUST_USE bool mvcc_index_file_pack(struct mvcc_index_file *f, const struct mvcc_store *s,
                                   size_t bytes);
/* Writes and syncs up to MVCC_INDEX_WRITE_BYTES of the packed block. After the last block it
 * renames the file into place. Returns 0, an I/O error or ERR_TOO_LARGE. */
MUST_USE int mvcc_index_file_write(struct mvcc_index_file *f);
/* Returns true once the file is complete and durable. */
bool mvcc_index_file_is_done(const struct mvcc_index_file *f);
/* Returns the number of bytes written so far. */
uint64_t mvcc_index_file_bytes(const struct mvcc_index_file *f);
/* Returns the ID and revision by which the database refers to this file. */
struct bolt_index_ref mvcc_index_file_id(const struct mvcc_index_file *f);
/* Frees `f`, which may be NULL. An unfinished file leaves a temporary file that the next one
 * overwrites. */
void mvcc_index_file_end(struct mvcc_index_file *f);

/* Loads the file for `index` into the empty index `x`. On error (ERR_NOT_FOUND, ERR_TRUNCATED,
 * ERR_CORRUPT, ERR_CHECKSUM, ERR_NOMEM, I/O errors, or ERR_VERSION if the header does not match
 * `index` and this format) `x` is empty again. */
MUST_USE int mvcc_index_file_load(struct env_disk *disk, const char *dir,
                                  const struct bolt_index_ref *index, struct keyindex *x);
/* Appends the leaves of one block to `x`. Returns ERR_CORRUPT if they are invalid or out of
 * order. */
MUST_USE int mvcc_index_block_load(struct slice block, struct keyindex *x);
/* Returns the path of the file for `index`. The caller frees it. */
char *mvcc_index_file_path(const char *dir, const struct bolt_index_ref *index);
/* Deletes all index files in `dir` except `keep`; all of them if keep->rev is 0. Ignores errors. */
void mvcc_index_file_prune(struct env_disk *disk, const char *dir,
                           const struct bolt_index_ref *keep);

#endif
