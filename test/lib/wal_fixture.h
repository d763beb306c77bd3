/* SPDX-License-Identifier: Apache-2.0
 *
 * Test fixture for one WAL on an in-memory file system (memfs). Unexpected errors abort.
 */
#ifndef TEST_WAL_FIXTURE_H
#define TEST_WAL_FIXTURE_H

#include "memfs.h"
#include "wal/wal.h"

#define WAL_DIR "/m/wal"
#define WAL_SEG0 WAL_DIR "/0000000000000000-0000000000000000.wal"

enum { WAL_NODE_ID = 0x23b0bf6132eca7, WAL_CLUSTER_ID = 0x2db9640c56 };

struct wal_fixture {
    struct memfs *fs;
    struct wal_options opts;
    struct buf error; /* of the last wal_fixture_recover */
    struct wal *wal;
    struct wal_contents contents;
};

/* Creates the file system and the WAL options, but no WAL. */
void wal_fixture_init(struct wal_fixture *f);
/* Closes the WAL and frees the file system. */
void wal_fixture_deinit(struct wal_fixture *f);
/* Creates a WAL with the given segment size and leaves it open for appending. */
void wal_fixture_create(struct wal_fixture *f, uint64_t segment_bytes);
/* Appends and syncs one batch of `count` entries starting at index `from`, each with `len` bytes
 * from wal_fixture_data. Unless `commit` is 0, also writes the hard state {term, vote 1,
 * commit}. */
void wal_fixture_append(struct wal_fixture *f, raft_index from, size_t count, raft_term term,
                        size_t len, raft_index commit);
/* Replaces the contents of `out` with the deterministic payload of the entry (index, term). */
void wal_fixture_data(struct buf *out, raft_index index, raft_term term, size_t len);
/* Closes the WAL if it is open, and frees `contents`. */
void wal_fixture_close(struct wal_fixture *f);
/* Closes the WAL if it is open, and reopens it for writing from the snapshot (index, term). Returns
 * the result of wal_recover. */
int wal_fixture_recover(struct wal_fixture *f, raft_index index, raft_term term);
/* Asserts that `c`, from position `at` on, holds the entries that wal_fixture_append writes for
 * these arguments. */
void wal_fixture_expect(const struct wal_contents *c, size_t at, raft_index from, size_t count,
                        raft_term term, size_t len);

#endif
