/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/index_file: the index of the keys in a file beside the database, so that a start does not
 * have to read all records for it.
 *
 * Problem     Ten million keys are 8 GB of records and 0.3 GB of index; and the file is written
 *             while everything changes.
 * Design      A state of the database names its index file by id and revision R (bolt_index_ref).  The
 *             leaves are packed one block after the other, each key as it is at that moment: it has
 *             at least what happened up to R.  What came later is in the records above R, which a
 *             start reads (mvcc_restore_tx) and a key that has them already skips.
 *
 *               head:   "cairnidx" | version u32 | id 16 | R i64 | CRC-32C
 *               block:  bytes u32 | CRC-32C, going on from the one before | leaves (keyleaf_save)
 *               end:    bytes u32 = 8 with the highest bit set | CRC-32C | number of keys u64
 *
 * Invariants  X1 as long as a state names index R, no record with a revision above R has ever been
 *             removed from it: else a key that was deleted behind R, and whose tombstone is gone,
 *             would live again. X2 a file is there whole or not at all, and never changes.  X3 while
 *             it is written, no compaction takes revisions out of the index: they would be in
 *             neither, and their records would stay for ever.
 * Ownership   struct mvcc_index_file is the caller's from begin to end.
 * Thread      pack: main loop; write: a work thread, never both at once. load: any.
 * Failure     A file that cannot be read whole is as good as none: the records are there.
 * See         docs/architecture.md, Storage; state_machine/index.c; test/unit/mvcc/index_file_test.c
 */
#ifndef MVCC_INDEX_FILE_H
#define MVCC_INDEX_FILE_H

#include "mvcc/mvcc.h"

struct mvcc_index_file;
struct keyindex;

/* Begins a file for what the store holds now; dir is made when it is needed. */
struct mvcc_index_file *mvcc_index_file_begin(struct mvcc_store *s, struct env_disk *disk,
                                              const char *dir,
                                              const uint8_t id[BOLT_INDEX_ID_BYTES]);
enum {
    MVCC_INDEX_BLOCK_BYTES = 60 << 10, /* a tenth of a millisecond; with its last leaf one write */
    MVCC_INDEX_WRITE_BYTES = 64 << 10,
    MVCC_INDEX_LONG_REVS = 1 << 14, /* keys with more come in pieces of that */
};
/* The next block, of about so many bytes: a megabyte takes a fraction of a millisecond.  False: a key with a
 * very long history is in it, which goes on with the next call.  Does nothing while there is something to write. */
MUST_USE bool mvcc_index_file_pack(struct mvcc_index_file *f, const struct mvcc_store *s,
                                   size_t bytes);
/* Writes a piece of it, MVCC_INDEX_WRITE_BYTES at most, and syncs that.  When mvcc_index_file_is_done then,
 * the file is there and durable. */
MUST_USE int mvcc_index_file_write(struct mvcc_index_file *f);
bool mvcc_index_file_is_done(const struct mvcc_index_file *f);
/* Written so far. */
uint64_t mvcc_index_file_bytes(const struct mvcc_index_file *f);
struct bolt_index_ref mvcc_index_file_id(const struct mvcc_index_file *f);
/* Of one that is not done nothing is left but what the next one writes over. */
void mvcc_index_file_end(struct mvcc_index_file *f);

/* Into an empty index.  ERR_NOT_FOUND, ERR_CORRUPT, ERR_CHECKSUM, ERR_VERSION ...: it is empty again.
 */
MUST_USE int mvcc_index_file_load(struct env_disk *disk, const char *dir,
                                  const struct bolt_index_ref *index, struct keyindex *x);
/* The leaves of one block, behind what is in the index. */
MUST_USE int mvcc_index_block_load(struct slice block, struct keyindex *x);
/* Where it is; freed by the caller. */
char *mvcc_index_file_path(const char *dir, const struct bolt_index_ref *index);
/* Deletes all others; keep: rev 0, none is kept. */
void mvcc_index_file_prune(struct env_disk *disk, const char *dir,
                           const struct bolt_index_ref *keep);

#endif
